//! Glob patterns of `KEYS` and `MATCH`: `*`, `?`, `[a-c]`, `[^a]`, and `\` to escape a character.

/// Returns true if a pattern of `KEYS` matches the whole text: `*`, `?`, `[a-c]`, `[^a]`, and `\` to escape a
/// character. Takes at most (pattern · text) steps for any pattern.
pub fn glob_matches(pattern: &[u8], text: &[u8]) -> bool {
    let mut at = 0;
    let mut from = 0;
    // The positions to resume from after a mismatch: after the star, one character later.
    let mut retry = None;
    while from < text.len() || at < pattern.len() {
        if pattern.get(at) == Some(&b'*') {
            retry = Some((at + 1, from + 1));
            at += 1;
            continue;
        }
        let next = text
            .get(from)
            .and_then(|character| match_element(&pattern[at..], *character));
        match (next, retry) {
            (Some(length), _) => {
                at += length;
                from += 1;
            }
            (None, Some((after_star, later))) if later <= text.len() => {
                (at, from) = (after_star, later);
                retry = Some((after_star, later + 1));
            }
            _ => return false,
        }
    }
    true
}

/// Returns the length of the first element of the pattern if it matches the character.
fn match_element(pattern: &[u8], character: u8) -> Option<usize> {
    match pattern {
        [b'?', ..] => Some(1),
        [b'\\', meant, ..] => (*meant == character).then_some(2),
        [b'[', rest @ ..] => match_class(rest, character).map(|length| length + 1),
        [plain, ..] => (*plain == character).then_some(1),
        [] => None,
    }
}

/// Matches a character against a class, after its `[`. An open class ends with the pattern, as in Redis.
fn match_class(pattern: &[u8], character: u8) -> Option<usize> {
    let (negated, mut at) = if pattern.first() == Some(&b'^') {
        (true, 1)
    } else {
        (false, 0)
    };
    let mut found = false;
    loop {
        match &pattern[at.min(pattern.len())..] {
            [] => break,
            [b']', ..] => {
                at += 1;
                break;
            }
            [b'\\', meant, ..] => {
                found |= *meant == character;
                at += 2;
            }
            [low, b'-', high, ..] => {
                found |= (*low.min(high)..=*low.max(high)).contains(&character);
                at += 3;
            }
            [plain, ..] => {
                found |= *plain == character;
                at += 1;
            }
        }
    }
    (found != negated).then_some(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_fit_what_they_do_in_redis() {
        for (pattern, text) in [
            ("*", ""),
            ("*", "abc"),
            ("h?llo", "hallo"),
            ("h*llo", "heeello"),
            ("h[ae]llo", "hello"),
            ("h[^e]llo", "hallo"),
            ("h[a-b]llo", "hbllo"),
            ("*foo*bar*", "a foo and a bar."),
            ("a\\*b", "a*b"),
            ("[\\]]", "]"),
            ("a*a*a*b", "aaaaaab"),
        ] {
            assert!(
                glob_matches(pattern.as_bytes(), text.as_bytes()),
                "{pattern} {text}"
            );
        }
        for (pattern, text) in [
            ("", "a"),
            ("?", ""),
            ("h[^e]llo", "hello"),
            ("a\\*b", "axb"),
            ("*b", "abc"),
            ("a*b", "ac"),
            ("ab", "a"),
        ] {
            assert!(
                !glob_matches(pattern.as_bytes(), text.as_bytes()),
                "{pattern} {text}"
            );
        }
    }

    #[test]
    fn many_stars_take_no_longer_than_pattern_times_text() {
        let pattern = "*a".repeat(30) + "b";
        let text = "a".repeat(5000);
        assert!(!glob_matches(pattern.as_bytes(), text.as_bytes()));
    }
}
