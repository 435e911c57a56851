//! The prefixes that are to get an elected home as soon as there are enough voters.
//!
//! Each has a field in the reserved key, from the bootstrap of its cluster or from the loss of the third voter,
//! until its home is elected or an operator asks for a fixed one.

/// The prefix of a field's name. The key prefix follows. Format 6 has only the field for all keys.
pub(super) const FIELD: &[u8] = b"\0elects";

/// The reason for which a prefix waits for voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AwaitedElection {
    /// The cluster was bootstrapped to elect its home.
    First,
    /// The home was elected until too few sites were left.
    Suspended,
}

impl AwaitedElection {
    /// Returns the value that is stored in the prefix's field.
    pub(super) const fn value(self) -> &'static [u8] {
        match self {
            Self::First => b"1",
            Self::Suspended => b"suspended",
        }
    }
}
