//! The prefixes that are to get an elected home as soon as there are enough voters.
//!
//! Each has a field in the reserved key, from the bootstrap of its cluster or from the loss of the third voter,
//! until its home is elected or an operator asks for a fixed one.
//!
//! A fixed home stands in for the elected one meanwhile. Its decisions are *interim* ones. Clients expect of them what
//! they expect of an elected home, so nobody may learn of one before it is on disk.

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

/// The record of a store's interim decisions.
#[derive(Clone, Copy, Default)]
pub struct Interim {
    /// True while any prefix waits for an elected home.
    is_active: bool,
    has_decided: bool,
}

impl Interim {
    /// Returns true while decisions must be [recorded](Self::record_decision).
    #[inline]
    pub const fn is_active(self) -> bool {
        self.is_active
    }

    /// Records that the uncommitted changes include a decision, if that is an interim one.
    pub const fn record_decision(&mut self) {
        self.has_decided |= self.is_active;
    }

    /// Returns true if there was an interim decision since the last call.
    pub const fn take_decided(&mut self) -> bool {
        std::mem::replace(&mut self.has_decided, false)
    }

    pub(super) const fn set_active(&mut self, is_active: bool) {
        self.is_active = is_active;
    }
}
