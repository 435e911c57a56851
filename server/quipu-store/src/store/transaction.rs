//! The running transaction, if it has an [id](crate::types::transaction).
//!
//! Its changes and its id go into one frame, so a crash keeps all of them or none.

use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::Store;
use crate::protocol::{Output, Recording, Replies, Reply, elements_of, play, split_replies};
use crate::types::transaction::{Amounts, CountFingerprint, IdHash, RunChange, StoredOutcome};
use crate::types::{AnyChange, Change};

/// The errors that say nothing about the data, so that a retry can succeed.
const TRANSIENT_ERRORS: [&str; 4] = ["NOSCRIPT", "NOPERM", "OOM", "MISCONF"];

/// The progress of a transaction with an id.
#[derive(Default)]
pub(crate) enum OnceStage {
    #[default]
    Idle,
    /// The next command is `QUIPU.ONCE`. A decision has only the first fingerprint, and a count the second.
    Announced {
        fingerprint: IdHash,
        increments: CountFingerprint,
    },
    /// A count with a new id runs, and has made these increments.
    Count(RunningId, Amounts, CountFingerprint),
    /// A decision with a new id runs. Its outcome has no reply yet.
    Decision(RunningId, Box<StoredOutcome>),
    /// A count with a known id runs, whose writes are skipped.
    RepeatedCount,
    /// The id belongs to a decision with this reply. No further command may run.
    RepeatedDecision(Vec<u8>),
}

/// The id of the running transaction.
pub(crate) struct RunningId {
    key: SmallVec<[u8; 64]>,
    id: IdHash,
    /// The number of this site's latest change before the transaction.
    before: u64,
}

impl OnceStage {
    /// Returns true while the open frame must not be sealed.
    pub(crate) const fn is_writing(&self) -> bool {
        matches!(self, Self::Count(..) | Self::Decision(..))
    }
}

impl Store {
    /// Begins a run or a correction of a count.
    pub(crate) fn begin_count(&mut self, key: &[u8], id: IdHash, fingerprint: CountFingerprint) {
        self.once = OnceStage::Count(self.new_id(key, id), Amounts::default(), fingerprint);
    }

    /// Begins a decision whose id is forgotten at the time `until`, or else after the retention time.
    pub(crate) fn begin_decision(
        &mut self,
        key: &[u8],
        id: IdHash,
        fingerprint: IdHash,
        until: Option<u64>,
    ) {
        let outcome = Box::new(StoredOutcome {
            fingerprint,
            until,
            reply: Vec::new(),
        });
        self.once = OnceStage::Decision(self.new_id(key, id), outcome);
    }

    /// Ends a transaction, and records its id if that is new. `reply` is its recorded reply, which only a decision
    /// needs. Returns the reply for the client.
    pub(crate) fn end_transaction(&mut self, reply: Vec<u8>) -> Vec<u8> {
        match self.take_stage() {
            OnceStage::Count(new, amounts, fingerprint) => {
                self.record_run(&new, amounts, Some(fingerprint));
            }
            OnceStage::Decision(RunningId { key, id, before }, mut outcome)
                if self.last_number() > before || !has_transient_error(&reply) =>
            {
                outcome.reply = as_repetition(&reply);
                self.change_id(&key, RunChange::Decide { id, outcome });
            }
            OnceStage::RepeatedDecision(first) => return first,
            _ => {}
        }
        reply
    }

    /// Ends the increments since [`Self::begin_count`] as a correction.
    pub(crate) fn end_correction(&mut self) {
        if let OnceStage::Count(new, amounts, _) = self.take_stage() {
            self.record_run(&new, amounts, None);
        }
    }

    /// Changes a transaction id under a key. Readers do not see ids, so no client is notified.
    pub(crate) fn change_id(&mut self, key: &[u8], change: RunChange) {
        self.change_silently(&Change::Part {
            key: Bytes::new(key),
            change: AnyChange::Runs(change),
        });
    }

    fn new_id(&mut self, key: &[u8], id: IdHash) -> RunningId {
        self.number_pending();
        RunningId {
            key: SmallVec::from_slice(key),
            id,
            before: self.last_number(),
        }
    }

    fn take_stage(&mut self) -> OnceStage {
        if self.once.is_writing() {
            self.number_pending();
        }
        std::mem::take(&mut self.once)
    }

    /// Ends a run. A correction has no fingerprint.
    fn record_run(
        &mut self,
        new: &RunningId,
        amounts: Amounts,
        fingerprint: Option<CountFingerprint>,
    ) {
        let span = self.last_number() - new.before;
        debug_assert!(
            span <= self.pending_frames.count(),
            "a run spans two frames"
        );

        let id = new.id;
        let change = match fingerprint {
            Some(fingerprint) => RunChange::CheckedCount {
                id,
                span,
                fingerprint,
                amounts,
            },
            None => RunChange::Count {
                id,
                span,
                is_correction: true,
                amounts,
            },
        };
        self.change_id(&new.key, change);
    }

    /// Puts all pending increments into the open frame, so that no change combines those of a transaction with others.
    fn number_pending(&mut self) {
        while let Some((cell, before)) = self.keys.pop_pending() {
            self.number_increments(cell, &before);
        }
    }
}

/// Returns a transaction's recorded reply with 0 as the reply of `QUIPU.ONCE`.
fn as_repetition(reply: &[u8]) -> Vec<u8> {
    let Some(elements) = elements_of(reply) else {
        return reply.to_vec();
    };
    let header = &reply[..reply.len() - elements.len()];
    let first = split_replies(elements).next().unwrap_or_default();

    let mut zero = Recording::default();
    zero.integer(0);
    [header, &zero.0, &elements[first.len()..]].concat()
}

fn has_transient_error(reply: &[u8]) -> bool {
    let mut replies = Replies::default();
    play(elements_of(reply).unwrap_or(reply), &mut replies);
    replies.take().iter().any(|reply| {
        matches!(reply, Reply::Error(text) if TRANSIENT_ERRORS.iter().any(|code| text.starts_with(code)))
    })
}
