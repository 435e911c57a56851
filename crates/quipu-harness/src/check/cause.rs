//! The reason for a failed run, as far as it is known.

use quipu_node::Time;
use serde::{Serialize, Serializer};

/// The reason for a failed run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Cause {
    /// The kind of mistake.
    pub kind: CauseKind,
    /// The cause in one sentence, without a full stop.
    pub sentence: String,
    /// The grounds for the cause. The results show only whether they make it certain.
    #[serde(rename = "sure", serialize_with = "serialize_certainty")]
    pub support: Support,
    /// The lesson of `quipu learn` that explains the mistake; empty if there is none.
    pub lesson: &'static str,
    /// Index in the history of the operation that it explains.
    pub operation: Option<usize>,
    /// The id of the *decisive* message, in which the mistake shows. Reports highlight it.
    pub message: Option<u64>,
    /// The time of the decisive delivery, if it is known. A message can arrive twice.
    #[serde(skip)]
    pub delivered_at: Option<Time>,
    /// The ids of all messages that show the cause, in order.
    #[serde(skip)]
    pub evidence: Vec<u64>,
    /// The operations among these messages: the index in the history and the id of the request.
    #[serde(skip)]
    pub requests: Vec<(usize, u64)>,
}

impl Cause {
    /// True if the cause is verified. Otherwise it is reported as a possible cause.
    pub const fn is_sure(&self) -> bool {
        self.support.is_proof()
    }

    /// The sentence with its label and a full stop, as it ends a story.
    pub fn statement(&self) -> String {
        let label = if self.is_sure() {
            "Cause"
        } else {
            "Possible cause"
        };
        format!("{label}: {}.", self.sentence)
    }

    /// A cause that is not verified and has no messages yet.
    pub(crate) const fn possible(kind: CauseKind, lesson: &'static str, sentence: String) -> Self {
        Self {
            kind,
            sentence,
            support: Support::Seen,
            lesson,
            operation: None,
            message: None,
            evidence: Vec::new(),
            requests: Vec::new(),
            delivered_at: None,
        }
    }
}

/// The grounds for a cause. Only a proof makes it certain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// An observation. A program with another bug could have sent the same messages.
    Seen,
    /// The trace fits a fault, but only a rerun without it can show that the failure depends on it.
    Suspected(Suspect),
    /// Proof: undoing the mistakes in the trace turns the wrong sum into the right one.
    Sum,
    /// Proof: the trace shows the mistake, and its path to the failed operation.
    Trace,
    /// Proof: the run passes when it is repeated without the cause.
    Rerun,
}

impl Support {
    /// Returns these grounds if their premise holds, and otherwise a mere observation.
    #[must_use]
    pub const fn provided(self, premise: bool) -> Self {
        if premise { self } else { Self::Seen }
    }

    const fn is_proof(self) -> bool {
        matches!(self, Self::Sum | Self::Trace | Self::Rerun)
    }
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn serialize_certainty<S: Serializer>(support: &Support, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(support.is_proof())
}

/// A kind of fault that a cause blames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suspect {
    /// Nodes were killed.
    Kills,
    /// Messages between nodes were lost.
    PeerLoss,
    /// Messages between nodes and services were lost.
    StoreLoss,
}

/// The kinds of mistakes that are recognized.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum CauseKind {
    /// A read is based on an old state of a service.
    StaleAnswer,
    /// A write replaced a change that its node had not seen.
    LostUpdate,
    /// An add changed a stored count by another amount.
    WrongAmount,
    /// One operation was carried out twice.
    DoneTwice,
    /// A message was lost and its content never sent again.
    MessageLost,
    /// A node lost its knowledge in a restart.
    Forgotten,
    /// No message about the change was sent to the node.
    #[serde(rename = "never-told")]
    NeverSent,
    /// An operation had an effect although its node refused it.
    NotUndone,
    /// Two values that had to differ were made from the same clock.
    SameClock,
    /// A change was dropped after a service had refused its compare-and-swap.
    RefusalIgnored,
    /// A node had two compare-and-swaps of one key in flight.
    OverlappingSwaps,
    /// Nodes merged whole totals, which drops concurrent adds, or lost decrements in a merge.
    TotalsMerged,
    /// A sum or an identifier was rounded to a floating-point number.
    Rounding,
    /// A node did not read, or did not act on, the answer that it waited for.
    Blocked,
    /// A node kept asking a service until its client gave up.
    EndlessRetries,
    /// A node did not retry a refused compare-and-swap for a long time.
    Stalled,
    /// A lock was not released.
    LockHeld,
    /// A request was answered late, with an error or not at all, for another reason.
    Unserved,
    /// A transaction's write became visible before the transaction had ended.
    DirtyRead,
    /// A reply is wrong for no known reason. The sentence states what it was based on.
    Unexplained,
}
