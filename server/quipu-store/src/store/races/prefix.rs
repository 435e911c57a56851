//! The prefix of a key: the part that an application's code fixes, before any ids and names.
//!
//! A *word* is a run of letters and digits, and a *segment* is the text between two colons.

/// The maximum length of a prefix, in bytes.
const MAX_PREFIX_LEN: usize = 64;

/// The lengths from which a word without digits counts as an id: a hexadecimal word, and any other ASCII word.
const HEX_ID: usize = 8;
const LONG_ID: usize = 20;

/// Returns the probable prefix of a key. It is valid UTF-8 without control characters, and can be empty.
///
/// A prefix that would end inside a hash tag ends before that tag. The exception is the fixed start of a tag that begins
/// the key, as in `{user:7}:likes`, because no other prefix tells such keys from the rest.
pub(super) fn guess_prefix(key: &[u8]) -> &str {
    let prefix = fixed_part(key);
    let Some((before, tag)) = prefix.split_once('{') else {
        return prefix;
    };

    let ends_in_tag = !tag.contains('}') && key[prefix.len()..].contains(&b'}');
    let is_only_choice = before.is_empty() && !tag.is_empty();
    if ends_in_tag && !is_only_choice {
        before
    } else {
        prefix
    }
}

/// Returns the text before the first id. A key without an id is read as `prefix:name` or `prefix:name:attribute`.
fn fixed_part(key: &[u8]) -> &str {
    let text = key[..key.len().min(MAX_PREFIX_LEN)]
        .utf8_chunks()
        .next()
        .map_or("", |chunk| chunk.valid());
    let text = &text[..text.find(char::is_control).unwrap_or(text.len())];

    let id = first_id(text).or((text.len() < key.len()).then_some(text.len()));
    let Some(id) = id else {
        let colons = text.rmatch_indices(':').take(2).filter(|(at, _)| *at > 0);
        return colons.last().map_or(text, |(at, _)| &text[..=at]);
    };
    let Some(colon) = text[..id].rfind(':') else {
        return &text[..id];
    };
    // An id can contain separators, as base64 and e-mail addresses do. Only plain words before it belong to the prefix.
    let is_plain = |word: &str| word.len() > 2 && word.chars().all(char::is_lowercase);
    let is_fixed = id < text.len() && words(&text[colon..id]).all(|(_, word)| is_plain(word));
    if is_fixed && !text[colon..].contains('@') {
        &text[..id]
    } else {
        &text[..=colon]
    }
}

/// Returns the position at which the first id begins.
fn first_id(text: &str) -> Option<usize> {
    words(text).enumerate().find_map(|(index, (at, word))| {
        let digits = word.bytes().filter(u8::is_ascii_digit).count();
        let is_hex = word.len() >= HEX_ID && word.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_random = is_hex || word.len() >= LONG_ID && word.is_ascii();

        // The digit of `v2`, and that of a first word such as `oauth2:` or Django's `:1:`, is part of a name.
        let is_version = word.len() == 2 && word.starts_with(['v', 'V']);
        let is_name =
            digits == 1 && (is_version || index == 0 && text[at + word.len()..].starts_with(':'));
        if !is_random && (digits == 0 || is_name) {
            return None;
        }

        // A first word such as `user42` has its prefix without a separator.
        let stem = word.trim_end_matches(|char: char| char.is_ascii_digit());
        let has_stem = index == 0 && !is_random && stem.chars().all(char::is_alphabetic);
        Some(at + if has_stem { stem.len() } else { 0 })
    })
}

/// Returns the words of a text with their positions.
fn words(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let words = text
        .split(|char: char| !char.is_alphanumeric())
        .filter(|word| !word.is_empty());
    words.map(move |word| (word.as_ptr().addr() - text.as_ptr().addr(), word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_names_are_cut_off() {
        // A bar marks the end of the prefix.
        for marked in [
            "celery-taskset-meta-|7f9c2ba4-e88f-11eb-9a03-0242ac130003.j",
            "celery-taskset-meta-|deadbeef-e88f-11eb-9a03-0242ac130003.j",
            "shop:celery-taskset-meta-|7f9c2ba4-e88f-11eb-9a03-0242ac130003.j",
            "cron_job:|tick81734:enqueued",
            "cron_job:|daily_report:enqueued",
            "cron_job:default:|daily_report:enqueued",
            "queue:|default",
            "shop:v2:cart:|42:items",
            "oauth2:token:|QmFzZTY0",
            "sess:|Ab-x9TzK_p0",
            "session:|kqzjwmvxhrtpbnlsdgfy",
            "login:|alice.smith7@example.com",
            "ratelimit:|10.0.0.7",
            ":1:views.cache.|d41d8cd98f00b204e9800998ecf8427e",
            "{user:|7}:likes",
            "cart:|{42}:items",
            "cart:|{user:7}",
            "cart:|{shop:eu}:items",
            "bull:{mail}:|42",
            "|{42}:items",
            "no:{tag:|7",
            "user|42",
            "größe:|17",
            "leaderboard|",
            "|7f9c2ba4-e88f-11eb-9a03-0242ac130003",
            "|42",
            "bin:|ab\0cd",
            "|",
        ] {
            let (prefix, rest) = marked.split_once('|').unwrap();
            assert_eq!(
                guess_prefix([prefix, rest].concat().as_bytes()),
                prefix,
                "{marked}"
            );
        }
    }

    #[test]
    fn any_key_has_a_short_printable_prefix() {
        let parts: [&[u8]; 12] = [
            b":",
            b"-",
            b"7",
            b"v",
            b"user",
            b"@",
            b"\xff",
            b"\n",
            "é".as_bytes(),
            "→".as_bytes(),
            b"A",
            b"beef",
        ];
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..5000 {
            let key: Vec<u8> = (0..rng.usize(..40))
                .flat_map(|_| parts[rng.usize(..parts.len())])
                .copied()
                .collect();
            let prefix = guess_prefix(&key);
            assert!(
                key.starts_with(prefix.as_bytes()) && prefix.len() <= MAX_PREFIX_LEN,
                "{key:?}"
            );
            assert!(!prefix.contains(char::is_control), "{key:?}");
        }
    }
}
