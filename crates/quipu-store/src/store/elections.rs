//! The prefixes that shall have an elected home as soon as there are enough voters.
//!
//! Each has a field in the reserved key, from the founding of its cluster or from the loss of the third voter,
//! until its home is elected or an operator asks for a fixed one.

use super::Store;

/// The beginning of a field. The prefix follows. Format 6 began with only the field for all keys.
const FIELD: &[u8] = b"\0elects";

/// The reason for which a prefix waits for voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AwaitedElection {
    /// The cluster was founded to elect its home.
    First,
    /// The home was elected until too few sites were left.
    Suspended,
}

impl AwaitedElection {
    const fn value(self) -> &'static [u8] {
        match self {
            Self::First => b"1",
            Self::Suspended => b"suspended",
        }
    }
}

impl Store {
    /// Returns the prefixes that wait for an elected home, in order.
    pub fn awaited_elections(&self) -> Vec<(Vec<u8>, AwaitedElection)> {
        let read = |(field, value): (Vec<u8>, Vec<u8>)| {
            let is_first = value == AwaitedElection::First.value();
            (
                field[FIELD.len()..].to_vec(),
                if is_first { AwaitedElection::First } else { AwaitedElection::Suspended },
            )
        };
        let mut all: Vec<_> = self.reserved_fields(FIELD).into_iter().map(read).collect();
        all.sort();
        all
    }

    /// Makes a prefix wait for an elected home, or ends that with `None`.
    pub fn await_election(&mut self, prefix: &[u8], reason: Option<AwaitedElection>) {
        let field = [FIELD, prefix].concat();
        match reason {
            Some(reason) => self.write_reserved(&field, reason.value()),
            None => self.remove_reserved(&field),
        }
    }
}
