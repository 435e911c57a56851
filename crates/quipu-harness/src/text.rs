//! Numbers with their nouns, and text that is safe to print.

use std::fmt::Display;

/// A number with its noun: `1 change`, `2 changes`, `2 echoes`.
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    let ending = match noun {
        _ if count == "1" => "",
        _ if noun.ends_with("echo") => "es",
        _ => "s",
    };
    format!("{count} {noun}{ending}")
}

/// A number with commas between thousands.
pub fn with_commas(number: u128) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// A share in per cent, with two decimals. It is rounded down, so that only the whole is 100.
pub fn percentage(part: u64, whole: u64) -> String {
    let hundredths = (10_000 * part).checked_div(whole).unwrap_or(10_000);
    format!("{}.{:02}", hundredths / 100, hundredths % 100)
}

/// The verb after a number of things: `1 read is`, `2 reads are`.
pub fn are(count: usize) -> &'static str {
    if count == 1 { "is" } else { "are" }
}

/// Truncates text to `max_chars` characters, with `...` appended if it was longer. Escapes control characters, which
/// would garble a terminal.
pub fn printable(text: &str, max_chars: usize) -> String {
    let mut printable: String = text
        .chars()
        .take(max_chars)
        .flat_map(escape_control)
        .collect();
    if text.chars().nth(max_chars).is_some() {
        printable.push_str("...");
    }
    printable
}

/// Escapes the control characters in text from a node, except for line feeds and tabs.
pub fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() && !matches!(character, '\n' | '\t') {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

fn escape_control(character: char) -> impl Iterator<Item = char> {
    let escaped = character.is_control().then(|| character.escape_default());
    let plain = escaped.is_none().then_some(character);
    escaped.into_iter().flatten().chain(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_thousands_separators() {
        let formatted = [0, 999, 1000, 12_345, 1_234_567].map(with_commas);
        assert_eq!(formatted, ["0", "999", "1,000", "12,345", "1,234,567"]);
    }

    #[test]
    fn only_one_is_singular() {
        let phrases = [0, 1, 2, 11].map(|count| counted(count, "echo")).join(", ");
        assert_eq!(phrases, "0 echoes, 1 echo, 2 echoes, 11 echoes");
        assert_eq!(counted(21_u64, "more run"), "21 more runs");
        assert_eq!([1, 2].map(are), ["is", "are"]);
    }
}
