//! The errors of bounded counters.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::padded::padded;
use crate::{Overflow, ReplicaId};

/// The reason why a bounded counter was not changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RightsError {
    /// The replica does not hold enough rights. Ask another replica for a transfer, or send the client to that replica.
    Insufficient(InsufficientRights),
    /// A transfer from a replica to itself.
    ToItself,
    /// The two replicas passed to `inherit` are not different incarnations of one node. Their order is not checked.
    #[doc(alias = "NotAnEarlierIncarnation")]
    NotAnEarlierLife {
        /// The replica whose rights were requested.
        old: ReplicaId,
        /// The replica that requested them.
        new: ReplicaId,
    },
    /// A number of the replica would exceed 2^64 - 1.
    Overflow,
}

/// The replica does not hold enough rights, so the change cannot be decided here. All numbers are as known
/// here: others may have created, used or moved rights since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InsufficientRights {
    /// The number of rights that the change needs.
    pub asked: u64,
    /// The number of rights that the replica holds. It is less than `asked`.
    pub here: u128,
    /// The other replicas that hold rights, each with their number, the largest number first.
    pub elsewhere: Vec<(ReplicaId, u128)>,
}

impl InsufficientRights {
    /// All rights known here: the value of the counter.
    pub fn known_total(&self) -> u128 {
        self.here
            + self
                .elsewhere
                .iter()
                .map(|(_, rights)| rights)
                .sum::<u128>()
    }

    /// True if all known rights together are not enough. Asking others then helps only if somebody has
    /// created rights that are not known here. If false, others hold the missing rights.
    pub fn is_total_too_small(&self) -> bool {
        self.known_total() < u128::from(self.asked)
    }
}

impl From<InsufficientRights> for RightsError {
    fn from(answer: InsufficientRights) -> Self {
        Self::Insufficient(answer)
    }
}

impl From<Overflow> for RightsError {
    fn from(_: Overflow) -> Self {
        Self::Overflow
    }
}

impl fmt::Display for InsufficientRights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            asked,
            here,
            elsewhere,
        } = self;
        if self.is_total_too_small() {
            let known = self.known_total();
            return padded!(
                f,
                "{asked} asked, but only {known} known to exist, {here} of them here"
            );
        }

        let holders: Vec<String> = elsewhere
            .iter()
            .map(|(holder, rights)| format!("{holder} ({rights})"))
            .collect();
        let holders = holders.join(" or ");
        padded!(
            f,
            "cannot decide here: {asked} asked, rights for {here} here; ask {holders}"
        )
    }
}

impl fmt::Display for RightsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Insufficient(answer) => answer.fmt(f),
            Self::ToItself => {
                f.pad("a replica cannot transfer rights to itself; name another replica")
            }
            Self::NotAnEarlierLife { old, new } => {
                padded!(
                    f,
                    "{new} cannot inherit from {old}: they must be different incarnations of one node"
                )
            }
            Self::Overflow => Overflow.fmt(f),
        }
    }
}

impl core::error::Error for InsufficientRights {}

impl core::error::Error for RightsError {}
