//! Glob patterns of `KEYS` and `MATCH`: `*`, `?`, `[a-c]`, `[^a]`, and `\` to escape a character.

/// Returns true if a glob pattern matches the whole text: `*`, `?`, `[a-c]`, `[^a]`, and `\` to escape a character.
/// Takes O(pattern length · text length) for any pattern.
pub fn glob_matches(pattern: &[u8], text: &[u8]) -> bool {
    let mut pattern_at = 0;
    let mut text_at = 0;
    // The positions at which to resume after a mismatch: after the last star, and one character later in the text.
    let mut retry = None;
    while text_at < text.len() || pattern_at < pattern.len() {
        if pattern.get(pattern_at) == Some(&b'*') {
            retry = Some((pattern_at + 1, text_at + 1));
            pattern_at += 1;
            continue;
        }
        let next = text
            .get(text_at)
            .and_then(|character| match_element(&pattern[pattern_at..], *character));
        match (next, retry) {
            (Some(length), _) => {
                pattern_at += length;
                text_at += 1;
            }
            (None, Some((after_star, later))) if later <= text.len() => {
                (pattern_at, text_at) = (after_star, later);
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
        [b'\\', escaped, ..] => (*escaped == character).then_some(2),
        [b'[', rest @ ..] => match_class(rest, character).map(|length| length + 1),
        [plain, ..] => (*plain == character).then_some(1),
        [] => None,
    }
}

/// Matches a character against the class that begins after a `[`. If it matches, returns the length of the class
/// with its `]`. An unclosed class ends with the pattern, as in Redis.
fn match_class(pattern: &[u8], character: u8) -> Option<usize> {
    let (negated, mut pattern_at) = if pattern.first() == Some(&b'^') {
        (true, 1)
    } else {
        (false, 0)
    };
    let mut found = false;
    loop {
        match &pattern[pattern_at.min(pattern.len())..] {
            [] => break,
            [b']', ..] => {
                pattern_at += 1;
                break;
            }
            [b'\\', escaped, ..] => {
                found |= *escaped == character;
                pattern_at += 2;
            }
            [low, b'-', high, ..] => {
                found |= (*low.min(high)..=*low.max(high)).contains(&character);
                pattern_at += 3;
            }
            [plain, ..] => {
                found |= *plain == character;
                pattern_at += 1;
            }
        }
    }
    (found != negated).then_some(pattern_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_redis() {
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
