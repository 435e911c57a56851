//! The name of a node, in 16 bytes.
//!
//! States hold many names, compare them in every join and copy them freely. A table that maps names to small
//! numbers would save bytes, but all nodes would have to agree on it.

use core::cmp::Ordering;
use core::fmt;

const DIGITS: &[u8; 32] = b"0123456789abcdefghijklmnopqrstuv";

/// The name of a node. It takes 16 bytes, is `Copy`, and is ordered by its text.
///
/// **A name of more than 16 bytes is replaced by a hash, and prints as one**: `~` and 15 digits. Give nodes
/// short names, or keep a table of the long ones beside the states.
///
/// ```
/// use quipu_crdt::NodeName;
///
/// assert_eq!(NodeName::new("n0").to_string(), "n0");
/// let long = NodeName::new("counter-eu-west-1.example.com:7000");
/// assert_eq!(long.to_string(), "~esfagdb7juu7q36");
/// assert_eq!(NodeName::new(long.as_str()), long);
/// ```
///
/// Different names of up to 16 bytes, none of them zero, are always different. Two others get the same hash with
/// probability 2^-75; the hash gives no protection against somebody who chooses names. Do not give nodes names that
/// begin with `~`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct NodeName([u8; Self::MAX_BYTES]);

impl NodeName {
    /// The length up to which a name is stored unchanged, in bytes of UTF-8.
    pub const MAX_BYTES: usize = 16;

    /// Creates a name from `name`: the text itself up to [`NodeName::MAX_BYTES`] bytes, otherwise `~` and 15
    /// digits of its hash. A text with a zero byte is always hashed. The text of a name, [`NodeName::as_str`], gives
    /// the same name again.
    pub fn new(name: &str) -> Self {
        let mut bytes = [0; Self::MAX_BYTES];
        match bytes.get_mut(..name.len()) {
            // A zero byte would be read as the end of a shorter name.
            Some(kept) if !name.as_bytes().contains(&0) => kept.copy_from_slice(name.as_bytes()),
            _ => bytes = hashed(name),
        }
        Self(bytes)
    }

    /// Returns the name with exactly this text, or `None` if the text would be hashed.
    pub(crate) fn from_canonical(text: &str) -> Option<Self> {
        let name = Self::new(text);
        (name.as_str() == text).then_some(name)
    }

    /// The name as one number, which is passed in registers.
    #[inline]
    pub(crate) const fn word(self) -> u128 {
        u128::from_ne_bytes(self.0)
    }

    /// The inverse of [`NodeName::word`].
    #[inline]
    pub(crate) const fn from_word(word: u128) -> Self {
        Self(word.to_ne_bytes())
    }

    /// The text: the name itself, or its hash form if it was too long.
    pub fn as_str(&self) -> &str {
        let end = self
            .0
            .iter()
            .position(|byte| *byte == 0)
            .unwrap_or(Self::MAX_BYTES);
        core::str::from_utf8(&self.0[..end]).expect("made of a whole `str`, or of ASCII digits")
    }
}

impl Ord for NodeName {
    /// Orders names by their text. The bytes are compared as one 128-bit integer, first byte highest, which
    /// takes two instructions instead of a memory comparison. Joins of many replicas spend most of their time
    /// here.
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        u128::from_be_bytes(self.0).cmp(&u128::from_be_bytes(other.0))
    }
}

impl PartialOrd for NodeName {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// `~` and 75 bits of the 128-bit FNV-1a hash, 5 per digit.
fn hashed(name: &str) -> [u8; NodeName::MAX_BYTES] {
    let mut hash = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d_u128;
    for byte in name.bytes() {
        hash = (hash ^ u128::from(byte)).wrapping_mul(0x0000_0000_0100_0000_0000_0000_0000_013b);
    }

    let mut bytes = [b'~'; NodeName::MAX_BYTES];
    for digit in &mut bytes[1..] {
        *digit = DIGITS[(hash % 32) as usize];
        hash /= 32;
    }
    bytes
}

impl From<&str> for NodeName {
    fn from(name: &str) -> Self {
        Self::new(name)
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
