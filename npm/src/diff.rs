//! The difference between two strings: by lines, then by words, then by characters.
//!
//! The choice of the diff affects how a replicated text merges. Unchanged characters keep their ids, so concurrent
//! deletions still apply to them. Replaced characters are inserted anew, once by each replica that replaces them.
//!
//! A *passage* is a [`Hunk`] that is compared again by smaller tokens.

use std::convert::Infallible;
use std::ops::Range;

use similar::algorithms::{DiffHook, myers};

/// A replacement of part of a text. `from` and `to` are offsets in the old text, in UTF-16 units.
pub(crate) struct Replacement<'a> {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) insert: &'a str,
}

/// The longest passage that is compared by characters, in bytes.
const MAX_CHARACTERS_BYTES: usize = 4096;

/// The number of hunks up to which every common word of a passage is kept.
const FEW_HUNKS: usize = 64;

/// The replacements that turn `old` into `new`, ascending.
///
/// `caret` is the byte in `new` at which the edit ended. It decides where a repeated character was typed or
/// deleted.
pub(crate) fn difference<'a>(
    old: &str,
    new: &'a str,
    caret: Option<usize>,
) -> Vec<Replacement<'a>> {
    let mut byte = 0;
    let mut utf16_offset = 0;
    let mut advance = |to: usize| {
        utf16_offset += utf16_len(&old[byte..to]);
        byte = to;
        utf16_offset
    };
    let hunks = Pair { old, new }.hunks(caret).into_iter();
    hunks
        .filter(|hunk| !hunk.old.is_empty() || !hunk.new.is_empty())
        .map(|hunk| Replacement {
            from: advance(hunk.old.start),
            to: advance(hunk.old.end),
            insert: &new[hunk.new],
        })
        .collect()
}

pub(crate) fn utf16_len(text: &str) -> usize {
    if text.is_ascii() {
        text.len()
    } else {
        text.chars().map(char::len_utf16).sum()
    }
}

/// A byte range of the old string, and the byte range of the new string that replaces it.
#[derive(Clone)]
struct Hunk {
    old: Range<usize>,
    new: Range<usize>,
}

/// The two strings that are compared.
#[derive(Clone, Copy)]
struct Pair<'a> {
    old: &'a str,
    new: &'a str,
}

impl Pair<'_> {
    /// Returns the differences, ascending.
    fn hunks(self, caret: Option<usize>) -> Vec<Hunk> {
        let whole = Hunk {
            old: 0..self.old.len(),
            new: 0..self.new.len(),
        };

        // Fast path for a keystroke: a single insertion or deletion, preferably one that ends at the caret.
        let before_caret = caret.and_then(|caret| {
            Some(Hunk {
                old: 0..self.old.strip_suffix(&self.new[caret..])?.len(),
                new: 0..caret,
            })
        });
        let mut single = before_caret
            .iter()
            .chain([&whole])
            .map(|hunk| self.trimmed(hunk));
        if let Some(hunk) = single.find(|hunk| hunk.old.is_empty() || hunk.new.is_empty()) {
            return vec![hunk];
        }

        let mut lines = self.compare(&whole, line_len);
        // Merge hunks that no word separates. Blank lines are all equal, so they may match the wrong paragraphs.
        lines.dedup_by(|next, last| {
            let merges = !has_word(&self.old[last.old.end..next.old.start]);
            if merges {
                (last.old.end, last.new.end) = (next.old.end, next.new.end);
            }
            merges
        });
        lines
            .iter()
            .flat_map(|hunk| self.compare_words(hunk))
            .flat_map(|hunk| self.compare_characters(&hunk))
            .collect()
    }

    /// Refines a hunk by comparing words.
    ///
    /// The hunk stays whole if no word is unchanged, so that two concurrent rewrites do not interleave at its spaces.
    /// It also stays whole if it has many differences and less than a third is unchanged, as with unrelated prose.
    fn compare_words(self, passage: &Hunk) -> Vec<Hunk> {
        let hunks = self.compare(passage, word_len);
        let starts = [passage.old.start]
            .into_iter()
            .chain(hunks.iter().map(|hunk| hunk.old.end));
        let ends = hunks
            .iter()
            .map(|hunk| hunk.old.start)
            .chain([passage.old.end]);
        let unchanged = starts.zip(ends).map(|(start, end)| &self.old[start..end]);
        let kept_bytes: usize = unchanged.filter(|text| has_word(text)).map(str::len).sum();
        let is_coincidence =
            hunks.len() > FEW_HUNKS && kept_bytes * 3 < passage.old.len().min(passage.new.len());
        if kept_bytes == 0 || is_coincidence {
            vec![passage.clone()]
        } else {
            hunks
        }
    }

    /// Trims a hunk's common prefix and suffix. Refines the rest by comparing characters, if it is short and two thirds
    /// of it are unchanged. Fewer matches are likely a coincidence.
    fn compare_characters(self, passage: &Hunk) -> Vec<Hunk> {
        let passage = self.trimmed(passage);
        let size = passage.old.len() + passage.new.len();
        if size <= MAX_CHARACTERS_BYTES {
            let hunks = self.compare(&passage, char_len);
            let changed_bytes: usize = hunks
                .iter()
                .map(|hunk| hunk.old.len() + hunk.new.len())
                .sum();
            if changed_bytes * 3 <= size {
                return hunks;
            }
        }
        vec![passage]
    }

    /// The hunk without the characters that its sides have in common at their start and their end.
    fn trimmed(self, hunk: &Hunk) -> Hunk {
        let (old, new) = (&self.old[hunk.old.clone()], &self.new[hunk.new.clone()]);
        let head = old.floor_char_boundary(
            old.bytes()
                .zip(new.bytes())
                .take_while(|(a, b)| a == b)
                .count(),
        );
        let (old, new) = (&old[head..], &new[head..]);
        let tail = old
            .bytes()
            .rev()
            .zip(new.bytes().rev())
            .take_while(|(a, b)| a == b)
            .count();
        let tail = old.len() - old.ceil_char_boundary(old.len() - tail);
        let trim = |range: &Range<usize>| range.start + head..range.end - tail;
        Hunk {
            old: trim(&hunk.old),
            new: trim(&hunk.new),
        }
    }

    /// Compares the tokens of a passage. `token_len` returns the length of a string's first token.
    fn compare(self, passage: &Hunk, token_len: fn(&str) -> usize) -> Vec<Hunk> {
        if passage.old.is_empty() || passage.new.is_empty() {
            return vec![passage.clone()];
        }
        let (old, old_starts) = tokens(self.old, &passage.old, token_len);
        let (new, new_starts) = tokens(self.new, &passage.new, token_len);
        let mut matches = Matches(Vec::new());
        let Ok(()) = myers::diff(&mut matches, &old, 0..old.len(), &new, 0..new.len());

        // The hunks are the gaps between matches. `next` has the old and the new token index after the last match.
        let mut hunks = Vec::new();
        let mut next = (0, 0);
        for (old_at, new_at, count) in matches.0.into_iter().chain([(old.len(), new.len(), 0)]) {
            if next != (old_at, new_at) {
                hunks.push(Hunk {
                    old: old_starts[next.0]..old_starts[old_at],
                    new: new_starts[next.1]..new_starts[new_at],
                });
            }
            next = (old_at + count, new_at + count);
        }
        hunks
    }
}

/// Runs of equal tokens: the first index in the old and in the new tokens, and their number.
struct Matches(Vec<(usize, usize, usize)>);

impl DiffHook for Matches {
    type Error = Infallible;

    fn equal(&mut self, old: usize, new: usize, count: usize) -> Result<(), Infallible> {
        self.0.push((old, new, count));
        Ok(())
    }
}

/// The tokens in a range of bytes, and their starts followed by the end of the range.
fn tokens<'a>(
    text: &'a str,
    range: &Range<usize>,
    token_len: fn(&str) -> usize,
) -> (Vec<&'a str>, Vec<usize>) {
    let mut tokens = Vec::new();
    let mut starts = vec![range.start];
    let mut rest = &text[range.clone()];
    while !rest.is_empty() {
        let token;
        (token, rest) = rest.split_at(token_len(rest));
        tokens.push(token);
        starts.push(range.end - rest.len());
    }
    (tokens, starts)
}

fn line_len(text: &str) -> usize {
    text.find('\n').map_or(text.len(), |end| end + 1)
}

/// Returns the length in bytes of the first word, or else of the first character. Scripts from Thai (U+0E00) on are
/// mostly written without spaces, so each of their characters is a token.
fn word_len(text: &str) -> usize {
    let is_letter =
        |char: char| char.is_ascii_alphanumeric() || ('\u{c0}'..'\u{e00}').contains(&char);
    text.find(|char| !is_letter(char))
        .unwrap_or(text.len())
        .max(char_len(text))
}

fn char_len(text: &str) -> usize {
    text.chars().next().map_or(0, char::len_utf8)
}

/// Returns true if the text has an ASCII letter or digit, or any character that is not ASCII.
fn has_word(text: &str) -> bool {
    text.bytes()
        .any(|byte| byte.is_ascii_alphanumeric() || !byte.is_ascii())
}
