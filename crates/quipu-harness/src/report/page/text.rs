//! Formats text for people and for markup.

use crate::text;

/// Escapes text for use in content and in quoted attributes. Control characters other than tab and newline, and the
/// other characters that XML forbids, become `�`.
pub(super) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            '\t' | '\n' => escaped.push(character),
            control if control.is_control() || matches!(control, '\u{fffe}' | '\u{ffff}') => {
                escaped.push('\u{fffd}');
            }
            other => escaped.push(other),
        }
    }
    escaped
}

/// Shortens a text to at most `max` characters. A shortened text ends in an ellipsis.
pub(super) fn shorten(text: &str, max: usize) -> String {
    if text.chars().count() <= max {
        return text.to_owned();
    }
    let kept: String = text.chars().take(max.saturating_sub(1)).collect();
    format!("{kept}…")
}

/// Formats a duration with about three significant digits, in a suitable unit.
pub(super) fn format_duration(nanos: u64) -> String {
    let value = nanos as f64;
    let (scaled, unit) = match nanos {
        0 => return "0 s".to_owned(),
        1..1_000 => (value, "ns"),
        1_000..1_000_000 => (value / 1e3, "µs"),
        1_000_000..1_000_000_000 => (value / 1e6, "ms"),
        _ => (value / 1e9, "s"),
    };

    let digits = if scaled < 9.995 {
        2
    } else {
        usize::from(scaled < 99.95)
    };
    let number = format!("{scaled:.digits$}");
    let number = if number.contains('.') {
        number.trim_end_matches('0').trim_end_matches('.')
    } else {
        &number
    };
    format!("{number} {unit}")
}

/// Formats a number with thin spaces between thousands.
pub(super) fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut spaced = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            spaced.push('\u{202f}');
        }
        spaced.push(digit);
    }
    spaced
}

/// A number with its noun: `1 message`, `2 messages`.
pub(super) fn counted(number: u64, word: &str) -> String {
    text::counted(count(number), word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_get_a_suitable_unit() {
        let spans: Vec<_> = [0, 999, 1_500, 12_340_000, 999_700_000, 31_000_000_000]
            .map(format_duration)
            .into();
        assert_eq!(
            spans,
            ["0 s", "999 ns", "1.5 µs", "12.3 ms", "1000 ms", "31 s"]
        );
    }

    #[test]
    fn counts_are_grouped_by_thousands() {
        assert_eq!(count(999), "999");
        assert_eq!(count(1_234_567), "1\u{202f}234\u{202f}567");
    }

    #[test]
    fn escaped_text_has_no_markup_and_no_forbidden_character() {
        assert_eq!(
            escape("<a href='x'>&\"\u{0}"),
            "&lt;a href=&#39;x&#39;&gt;&amp;&quot;\u{fffd}"
        );
    }
}
