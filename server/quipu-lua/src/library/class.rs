//! The character classes of patterns, such as `.`, `%d` and `[^,]`.

use memchr::memchr;

/// The letters that name a class after `%`. The capital letter names the complement.
const LETTERS: &[u8] = b"acdlpsuwxz";

/// For each byte, a bit for each of the [`LETTERS`] whose class contains it.
static MEMBERSHIPS: [u16; 256] = {
    let mut table = [0; 256];
    let mut at = 0;
    while at < 256 * LETTERS.len() {
        let byte = at % 256;
        let letter = at / 256;
        table[byte] |= (is_member(byte as u8, LETTERS[letter]) as u16) << letter;
        at += 1;
    }
    table
};

/// For each byte, its bit in [`MEMBERSHIPS`] if it is one of the [`LETTERS`], in either case.
static BITS: [u16; 256] = {
    let mut table = [0; 256];
    let mut letter = 0;
    while letter < LETTERS.len() {
        table[LETTERS[letter] as usize] = 1 << letter;
        table[LETTERS[letter].to_ascii_uppercase() as usize] = 1 << letter;
        letter += 1;
    }
    table
};

/// A set of bytes.
#[derive(Clone, Copy)]
pub(super) enum Class<'a> {
    Any,
    Byte(u8),
    /// A class with a letter: its bit in [`MEMBERSHIPS`], and true for the complement.
    Named(u16, bool),
    /// The text between brackets, and true for the complement.
    Set(&'a [u8], bool),
}

impl<'a> Class<'a> {
    /// Reads the part of a pattern that is one class.
    #[inline]
    pub(super) fn new(text: &'a [u8]) -> Self {
        match text {
            [] | [b'.'] => Self::Any,
            [b'%', letter] => Self::escaped(*letter),
            [b'[', b'^', set @ .., _] => Self::Set(set, true),
            [b'[', set @ .., _] => Self::Set(set, false),
            [byte, ..] => Self::Byte(*byte),
        }
    }

    /// Returns the class of `%` and a byte.
    #[inline]
    fn escaped(letter: u8) -> Self {
        match BITS[usize::from(letter)] {
            0 => Self::Byte(letter),
            bit => Self::Named(bit, letter.is_ascii_uppercase()),
        }
    }

    /// Returns the cost of testing a byte, in comparisons.
    pub(super) const fn cost(self) -> usize {
        if let Self::Set(set, _) = self {
            1 + set.len()
        } else {
            1
        }
    }

    #[inline]
    pub(super) fn contains(self, byte: u8) -> bool {
        match self {
            Self::Any => true,
            Self::Byte(own) => own == byte,
            Self::Named(bit, is_complement) => {
                (MEMBERSHIPS[usize::from(byte)] & bit == 0) == is_complement
            }
            Self::Set(set, is_complement) => is_in_set(byte, set) != is_complement,
        }
    }

    /// Returns the length of the longest prefix whose bytes are all `inside` the class, or all outside it.
    #[inline]
    pub(super) fn prefix_len(self, text: &[u8], inside: bool) -> usize {
        // The frequent variants have loops of their own, which do not test the variant for each byte.
        let found = match self {
            Self::Any => (!inside).then_some(0),
            Self::Byte(own) if !inside => memchr(own, text),
            Self::Set([own], true) if inside => memchr(*own, text),
            Self::Byte(own) => text.iter().position(|byte| (*byte == own) != inside),
            Self::Named(..) => text.iter().position(|byte| self.contains(*byte) != inside),
            Self::Set(set, is_complement) => text
                .iter()
                .position(|byte| (is_in_set(*byte, set) == is_complement) == inside),
        };
        found.unwrap_or(text.len())
    }
}

/// Returns true if a byte matches `set`, the text between the brackets of a class.
fn is_in_set(byte: u8, mut set: &[u8]) -> bool {
    let mut is_in = false;
    while !is_in {
        (is_in, set) = match set {
            [] => break,
            [b'%', letter, rest @ ..] => (Class::escaped(*letter).contains(byte), rest),
            [first, b'-', last, rest @ ..] => ((*first..=*last).contains(&byte), rest),
            [single, rest @ ..] => (*single == byte, rest),
        };
    }
    is_in
}

/// Returns true if a byte is in the class that a lowercase letter names.
const fn is_member(byte: u8, letter: u8) -> bool {
    match letter {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => byte.is_ascii_whitespace() || byte == 11,
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        _ => byte == 0,
    }
}
