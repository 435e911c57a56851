//! The written values of a [`Scalar`](super::Scalar), each with its dot and time, and their encoding in snapshots.
//!
//! A patch changes the bytes of a value in place.

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_bytes::Bytes;

use crate::buffer::{SharedBytes, StoredBytes};
use crate::causal::{Dot, History};

/// Longest string, in bytes.
pub(crate) const MAX_STRING_LEN: usize = 512 << 20;

/// The number of low bits of a write's time that hold its author's clock. The higher bits hold the epoch of
/// the home that decided the value, or 0. A decided value therefore wins over concurrent plain writes.
pub(crate) const CLOCK_BITS: u32 = 48;

/// Returns the clock in a write's time.
pub(crate) const fn clock(at: u64) -> u64 {
    at & ((1 << CLOCK_BITS) - 1)
}

/// Maximum number of zeros that a patch can put before its bytes, so that a corrupt frame cannot
/// allocate much memory.
pub(crate) const MAX_GAP: usize = 1 << 20;

/// A growing string reserves its length divided by this as spare capacity.
const SPARE_DIVISOR: usize = 8;

/// Extends a string with zeros to at least `length` bytes.
pub(super) fn grow(string: &mut Vec<u8>, length: usize) {
    if length > string.capacity() {
        string.reserve_exact(length - string.len() + length / SPARE_DIVISOR);
    }
    string.resize(string.len().max(length), 0);
}

/// One written value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ScalarWrite {
    pub(crate) dot: Dot,
    /// The author's time in ms, with a home's epoch above its [bits](CLOCK_BITS). Orders concurrent writes.
    pub(crate) at: u64,
    pub(crate) value: Value,
}

/// The serialized representation of a write.
#[derive(Serialize, Deserialize)]
struct EncodedWrite<B> {
    dot: Dot,
    at: u64,
    value: B,
}

/// The number of low bits of the encoded `at` that hold the time. The two bits above them hold the
/// [`ValueState`].
const TIME_BITS: u32 = 62;

impl Serialize for ScalarWrite {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // All four codes are taken. `ValueState::Expiry` shares the code of a missing value, which never has bytes.
        let state = match self.value.state() {
            None => 0,
            Some(ValueState::Expiry) => ValueState::Missing as u64,
            Some(state) => state as u64,
        } << TIME_BITS;

        let value = Bytes::new(self.value.bytes());
        EncodedWrite {
            dot: self.dot,
            at: self.at | state,
            value,
        }
        .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ScalarWrite {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let EncodedWrite::<&Bytes> { dot, at, value } = EncodedWrite::deserialize(deserializer)?;
        let other = |state| Value::in_state(state, value.to_vec());
        let value = match at >> TIME_BITS {
            0 => Value::new(value),
            1 => other(ValueState::Patched),
            2 if value.is_empty() => other(ValueState::Missing),
            2 => other(ValueState::Expiry),
            _ => other(ValueState::Replaced),
        };

        Ok(Self {
            dot,
            at: at & ((1 << TIME_BITS) - 1),
            value,
        })
    }
}

/// The value of a write. The rare variants are boxed, so that it takes 16 bytes besides the string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    /// A value that some frame contains in full.
    Whole(Box<[u8]>),
    Other(Box<OtherValue>),
}

/// The rare variants of a [`Value`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OtherValue {
    /// A large whole value. Frames and snapshots share its bytes.
    Large(StoredBytes),
    InState(ValueState, Vec<u8>),
}

/// The reason why no single frame contains a value in full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueState {
    /// The frames have only patches of an earlier value.
    Patched = 1,
    /// This store could not apply the patch, because a concurrent change had replaced its base.
    Missing,
    /// A patch whose result is still missing has replaced this value. Readers keep seeing this value until
    /// the result arrives.
    Replaced,
    /// The bytes are not a value, but an annotation about the [expiries](super::expiry) of a field.
    Expiry,
}

impl Value {
    /// Creates a whole value.
    #[inline]
    pub(crate) fn new(bytes: &[u8]) -> Self {
        if bytes.len() < SharedBytes::MIN {
            Self::Whole(bytes.into())
        } else {
            Self::large(bytes)
        }
    }

    pub(crate) fn in_state(state: ValueState, bytes: Vec<u8>) -> Self {
        Self::Other(Box::new(OtherValue::InState(state, bytes)))
    }

    pub(crate) fn missing() -> Self {
        Self::in_state(ValueState::Missing, Vec::new())
    }

    #[cold]
    fn large(bytes: &[u8]) -> Self {
        Self::Other(Box::new(OtherValue::Large(StoredBytes::of(bytes))))
    }

    /// Returns `None` for an ordinary value, which some frame contains in full.
    #[inline]
    pub(crate) fn state(&self) -> Option<ValueState> {
        match self {
            Self::Whole(_) => None,
            Self::Other(other) => match **other {
                OtherValue::Large(_) => None,
                OtherValue::InState(state, _) => Some(state),
            },
        }
    }

    #[inline]
    pub(crate) fn is_missing(&self) -> bool {
        self.state() == Some(ValueState::Missing)
    }

    /// Returns true if the bytes are a value that readers can see.
    #[inline]
    pub(crate) fn is_present(&self) -> bool {
        !matches!(self.state(), Some(ValueState::Missing | ValueState::Expiry))
    }

    #[inline]
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Whole(bytes) => bytes,
            Self::Other(other) => other.bytes(),
        }
    }

    /// Returns the memory outside of this value, in bytes.
    pub(super) fn memory(&self) -> usize {
        match self {
            Self::Whole(bytes) => bytes.len(),
            Self::Other(other) => match &**other {
                OtherValue::Large(bytes) => size_of::<OtherValue>() + bytes.len(),
                OtherValue::InState(_, bytes) => size_of::<OtherValue>() + bytes.capacity(),
            },
        }
    }

    /// Replaces the value with a whole one.
    #[inline]
    pub(crate) fn set(&mut self, value: &[u8]) {
        match self {
            // Reuse the allocation.
            Self::Whole(bytes) if bytes.len() == value.len() => bytes.copy_from_slice(value),
            _ => *self = Self::new(value),
        }
    }

    fn into_vec(self) -> Vec<u8> {
        match self {
            Self::Whole(bytes) => bytes.into_vec(),
            Self::Other(other) => match *other {
                OtherValue::Large(bytes) => bytes.into_vec(),
                OtherValue::InState(_, bytes) => bytes,
            },
        }
    }

    /// Returns the value with `bytes` written at the offset `from`. Zeros fill a gap before them. The amortized
    /// cost is proportional to the bytes written.
    ///
    /// A missing value stays missing. A patch beyond [`MAX_STRING_LEN`] or [`MAX_GAP`] leaves the bytes unchanged.
    pub(crate) fn patched(self, from: usize, bytes: &[u8]) -> Self {
        if self.is_missing() {
            return self;
        }
        let mut value = self.into_vec();
        let end = from
            .checked_add(bytes.len())
            .filter(|end| *end <= MAX_STRING_LEN && from <= value.len() + MAX_GAP);
        // Only a corrupt frame exceeds these limits.
        if let Some(end) = end {
            grow(&mut value, end);
            value[from..end].copy_from_slice(bytes);
        }
        Self::in_state(ValueState::Patched, value)
    }

    /// Returns the value after a frame has delivered it in full. `whole` is that frame's copy.
    pub(crate) fn with_full_value(self, whole: &[u8]) -> Self {
        match self.state() {
            Some(ValueState::Missing) => Self::new(whole),
            Some(ValueState::Patched) if self.bytes().len() < SharedBytes::MIN => {
                Self::Whole(self.into_vec().into())
            }
            Some(ValueState::Patched) => Self::large(&SharedBytes::new(self.into_vec())),
            Some(ValueState::Replaced | ValueState::Expiry) | None => self,
        }
    }

    /// Marks this value as replaced by a missing one.
    pub(crate) fn replaced(self) -> Self {
        Self::in_state(ValueState::Replaced, self.into_vec())
    }
}

impl OtherValue {
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Large(bytes) => bytes,
            Self::InState(_, bytes) => bytes,
        }
    }
}

impl ScalarWrite {
    /// Orders concurrent writes by time, and then by author, so that all sites agree.
    pub(crate) fn rank(&self, history: &History) -> (u64, ReplicaId) {
        (self.at, history.id(self.dot.incarnation()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_patch_replaces_extends_and_fills_gaps() {
        let value = |text: &[u8]| Value::Whole(text.into());
        for (before, from, bytes, after) in [
            ("hello", 5, " you", "hello you"),
            ("hello", 0, "J", "Jello"),
            ("hello", 3, "ium", "helium"),
            ("hi", 4, "!", "hi\0\0!"),
            ("", 0, "x", "x"),
        ] {
            assert_eq!(
                value(before.as_bytes())
                    .patched(from, bytes.as_bytes())
                    .bytes(),
                after.as_bytes()
            );
        }

        assert!(Value::missing().patched(0, b"x").is_missing());
        assert_eq!(
            value(b"as it was").patched(usize::MAX, b"x").bytes(),
            b"as it was"
        );
        assert_eq!(size_of::<Value>(), 16);
    }

    #[test]
    fn many_short_patches_copy_little_and_waste_little() {
        let mut value = Value::Whole(Box::default());
        let mut moves = 0;
        for length in 0..1 << 20 {
            let before = value.bytes().as_ptr();
            value = value.patched(length, b"x");
            moves += usize::from(before != value.bytes().as_ptr());
        }

        let bytes = value.into_vec();
        let capacity = bytes.capacity();
        assert!(
            moves < 150 && capacity < bytes.len() * 9 / 8 + SPARE_DIVISOR,
            "{moves} {capacity}"
        );
    }
}
