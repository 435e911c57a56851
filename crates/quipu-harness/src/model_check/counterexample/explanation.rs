//! Puts the mistake in a marked step into words. A step that proves no known mistake gets no cause.

use std::time::Duration;

use quipu_node::{KvRequest, Time};
use quipu_sim::{Endpoint, Observation, TraceEvent, TraceKind, key_of};

use super::mark::{Mark, Mistake};
use super::{Failure, is_stale};
use crate::check::{Cause, CauseKind, Support, Validity};
use crate::history::Action;
use crate::model_check::cluster::Call;
use crate::model_check::ending::Violation;
use crate::text::escaped;
use crate::workload::{check, value_text};

const SWAP_DOES_NOT_CREATE: &str = "The key is missing, and the swap does not ask to create it";

const STALE_READ_CURE: &str = "Reading again helps only with luck. A node is up to date only after it has changed the store, \
                               and has waited for the answer";

/// The same for a read that must include all acknowledged adds, so that an earlier write does not suffice.
const CURRENT_READ_CURE: &str = "Reading again helps only with luck. A node is up to date only if it changes the store after \
                                 the client has asked, and waits for the answer";

/// The time without a message from which a node counts as silent.
const MIN_SILENCE: Duration = Duration::from_secs(4);

impl Failure {
    /// The cause that the marked step proves.
    pub(super) fn cause(&self, mark: Mark) -> Option<Cause> {
        let (kind, lesson, sentence) = match mark.mistake? {
            Mistake::Overwrite => self.overwrite_cause(mark.at)?,
            Mistake::StaleRead(read) => self.stale_read_cause(read)?,
            Mistake::StalePoll => self.stale_poll_cause(mark.at)?,
            Mistake::Misread(read) => self.misread_cause(read)?,
            Mistake::EarlyReply(add) => self.early_reply_cause(add),
            Mistake::WrongAmount => self.wrong_amount_cause(mark.at)?,
            Mistake::Decisive => self.decisive_cause(mark.at),
            Mistake::Forgotten => forgotten_cause(),
            Mistake::AbandonedLock(call) => self.abandoned_lock_cause(call, mark.at)?,
            Mistake::UnhandledError => self.unhandled_error_cause(mark.at)?,
            Mistake::Panic(node) => panic_cause(node),
            Mistake::Exit(node) => self.exit_cause(node, mark.at),
            Mistake::MalformedReply => malformed_reply_cause(),
            Mistake::UnawaitedFence(node) => overtaken_fence_cause(node),
            Mistake::MissingKey(call) => self.missing_key_cause(call, mark.at)?,
            Mistake::DoubledAdd(amount) => self.doubled_add_cause(mark.at, amount)?,
            Mistake::EndlessRetry => self.endless_retry_cause(mark.at)?,
            Mistake::RefusedAdd(add) => self.refused_add_cause(add)?,
            Mistake::OldMessage { is_duplicate } => old_message_cause(is_duplicate),
        };
        Some(Cause {
            support: Support::Trace,
            message: mark.message,
            delivered_at: Some(mark.at),
            evidence: mark.message.into_iter().collect(),
            ..Cause::possible(kind, lesson, escaped(&sentence))
        })
    }

    /// The cause of a request without an answer, if its node has fallen silent. No step of it is wrong.
    pub(super) fn missing_reply_cause(&self) -> Option<Cause> {
        let Violation::Unanswered(call) = self.violation else {
            return None;
        };
        let Call { node, action, .. } = &self.cluster.calls[call];
        let mut sent = self
            .recording
            .trace
            .iter()
            .filter(|it| it.kind == TraceKind::Sent);
        let last = sent.rfind(|it| it.from == Endpoint::Node(*node))?;

        let sentence = format!(
            "Missing reply: n{node} falls silent before it has answered `{action}`. Each path through a handler must end \
             with a reply"
        );
        (self.cluster.now.since(last.at) >= MIN_SILENCE).then(|| Cause {
            support: Support::Trace,
            ..Cause::possible(CauseKind::Blocked, "", escaped(&sentence))
        })
    }

    /// Explains an overwrite. It names the lost add if the final sum lacks exactly one.
    fn overwrite_cause(&self, at: Time) -> Option<Explanation> {
        let (event, seen) = self.observation_at(at)?;
        let KvRequest::Write { key, value } = &seen.request else {
            return None;
        };
        let (node, old) = (event.to, seen.held.as_ref()?);

        let mut amounts = self.cluster.acknowledged(self.cluster.stamp());
        let effect = match amounts.find(|amount| self.lacks(*amount)) {
            Some(lost) => format!("so `add {lost}` is lost"),
            None => "and the result cannot be right afterwards".to_owned(),
        };
        let sentence =
            format!("Lost update: {node} overwrote {old} with {value} in key {key}, {effect}");
        Some((CauseKind::LostUpdate, "lost-update", sentence))
    }

    /// Explains the step after which the result cannot be right. Without a store or a fault, the history shows more.
    fn decisive_cause(&self, at: Time) -> Explanation {
        let is_plain = self.observations().next().is_none() && self.cluster.faults.is_empty();
        let change = self.changes().find(|call| call.invoked == at);
        let explained = match change {
            _ if !is_plain => None,
            Some(change) => self
                .conflict_cause(change)
                .or_else(|| self.ignored_change_cause(change)),
            None => self.erasing_message_cause(at),
        };
        explained.unwrap_or_else(unexplained_step_cause)
    }

    /// Explains a decisive change that is concurrent with an earlier one of another node.
    fn conflict_cause(&self, change: &Call) -> Option<Explanation> {
        let Call { node, action, .. } = change;
        let other = self.changes().find(|other| {
            other.node != *node
                && other.invoked < change.invoked
                && self.news(other, *node, change.invoked).next().is_none()
        })?;
        let sentence = format!(
            "Concurrent changes: n{node} handles `{action}` before it has heard of n{}'s `{}`, and the result of both is \
             wrong. A change must not replace what its node has not seen",
            other.node, other.action
        );
        Some((CauseKind::LostUpdate, "lost-update", sentence))
    }

    /// Explains a decisive change without which the history is right, if the last reader has heard from its node.
    fn ignored_change_cause(&self, change: &Call) -> Option<Explanation> {
        let Call { node, action, .. } = change;
        let is_wrong = self.checked().workload().validity == Validity::Invalid;
        let read = self
            .cluster
            .calls
            .last()
            .filter(|call| call.is_final && is_wrong)?;
        self.news(change, read.node, read.invoked)
            .find(|event| event.from == Endpoint::Node(*node))?;

        let mut history = self.cluster.history();
        history.retain(|op| op.invoked != change.invoked);
        let without = check(&self.cluster.spec().options, &history, &[]);
        let sentence = format!(
            "Ignored change: n{} ends as if `{action}` had never happened, although it hears from n{node} afterwards. \
             The messages must carry each change, and the merge must apply it",
            read.node
        );
        let is_shown = without.workload().validity != Validity::Invalid;
        is_shown.then_some((CauseKind::NeverSent, "gossip", sentence))
    }

    /// Explains a decisive message between nodes, if the sum lacks one of several overlapping adds and no message is lost.
    fn erasing_message_cause(&self, at: Time) -> Option<Explanation> {
        let trace = &self.recording.trace;
        let is_lost = |event: &TraceEvent| matches!(event.kind, TraceKind::Lost(_));
        let message = self.deliveries().find(|event| event.at == at)?;
        let lost = self
            .changes()
            .find(|call| matches!(call.action, Action::Add(delta) if self.lacks(delta.into())))?;
        let rival = self.changes().find(|other| {
            other.invoked != lost.invoked && !other.precedes(lost) && !lost.precedes(other)
        })?;

        let sentence = format!(
            "Lost update: `{}` overlaps with `{}`, and is lost when {} handles this message from {}. A new sum must not \
             replace one that has changed since it was read",
            lost.action, rival.action, message.to, message.from
        );
        (!trace.iter().any(is_lost)).then_some((CauseKind::LostUpdate, "lost-update", sentence))
    }

    /// The acknowledged calls other than reads.
    fn changes(&self) -> impl Iterator<Item = &Call> {
        let calls = self.cluster.calls.iter();
        calls.filter(|call| call.action != Action::Read && call.result().is_some())
    }

    /// The arrivals of messages between nodes.
    fn deliveries(&self) -> impl Iterator<Item = &TraceEvent> {
        self.recording.trace.iter().filter(|event| {
            matches!(event.kind, TraceKind::Received | TraceKind::Duplicated)
                && matches!(
                    (event.from, event.to),
                    (Endpoint::Node(_), Endpoint::Node(_))
                )
        })
    }

    /// The messages that may have told a node of a change before a time: those from other nodes that were sent after it.
    fn news(&self, change: &Call, node: u16, until: Time) -> impl Iterator<Item = &TraceEvent> {
        let trace = &self.recording.trace;
        // Messages are numbered in the order of sending.
        let first = trace
            .iter()
            .find(|event| event.kind == TraceKind::Sent && event.at >= change.invoked)
            .map_or(u64::MAX, |event| event.id);
        self.deliveries().filter(move |event| {
            event.to == Endpoint::Node(node) && event.id >= first && event.at < until
        })
    }

    fn doubled_add_cause(&self, at: Time, amount: i128) -> Option<Explanation> {
        let (event, seen) = self.observation_at(at)?;
        let (node, key) = (event.to, key_of(&seen.request)?);
        let sentence = format!(
            "Doubled add: {node} adds {amount} to key {key} again, although it has stored that amount before"
        );
        Some((CauseKind::DoneTwice, "retries", sentence))
    }

    fn endless_retry_cause(&self, at: Time) -> Option<Explanation> {
        let (event, seen) = self.observation_at(at)?;
        let (store, node) = (event.from, event.to);
        let reason = match &seen.held {
            Some(_) => "The value has changed, so each attempt must start from a new read",
            None => SWAP_DOES_NOT_CREATE,
        };

        let sentence =
            format!("Endless retry: {node} repeats a swap that {store} has refused. {reason}");
        Some((CauseKind::EndlessRetries, "compare-and-swap", sentence))
    }

    fn refused_add_cause(&self, add: usize) -> Option<Explanation> {
        let (event, seen) = self.last_refusal(add)?;
        let (store, node) = (event.from, event.to);
        let action = &self.cluster.calls[add].action;
        let reason = match &seen.held {
            Some(_) => {
                "A refused swap stores nothing, so the node must read again and retry until a swap succeeds"
            }
            None => SWAP_DOES_NOT_CREATE,
        };

        let sentence = format!(
            "Refused swap: {node} acknowledges `{action}`, although {store} has refused its swap. {reason}"
        );
        Some((CauseKind::RefusalIgnored, "compare-and-swap", sentence))
    }

    fn early_reply_cause(&self, add: usize) -> Explanation {
        let Call { node, action, .. } = &self.cluster.calls[add];
        let sentence = format!(
            "Early reply: n{node} acknowledges `{action}`, although the store does not have it. The reply must come last, \
             after the store has confirmed the add"
        );
        (CauseKind::Forgotten, "compare-and-swap", sentence)
    }

    fn wrong_amount_cause(&self, at: Time) -> Option<Explanation> {
        let (event, seen) = self.observation_at(at)?;
        let (node, key) = (event.to, key_of(&seen.request)?);
        let sentence = format!(
            "Wrong amount: {node} changes key {key} by an amount that is not that of any open adds"
        );
        Some((CauseKind::WrongAmount, "compare-and-swap", sentence))
    }

    fn abandoned_lock_cause(&self, call: usize, taken: Time) -> Option<Explanation> {
        let (event, seen) = self.observation_at(taken)?;
        let (holder, key) = (event.to, key_of(&seen.request)?);
        let waiter = self.cluster.calls[call].node;
        let sentence = format!(
            "Abandoned lock: {holder} sets key {key}, and is killed before it releases it. n{waiter} then waits for that key \
             in vain. A lock must expire, or the counter must do without one"
        );
        Some((CauseKind::LockHeld, "locks", sentence))
    }

    fn unhandled_error_cause(&self, at: Time) -> Option<Explanation> {
        let (event, seen) = self.observation_at(at)?;
        let (store, node) = (event.from, event.to);
        let (lesson, cure) = match seen.request {
            KvRequest::CompareAndSwap { .. } => ("compare-and-swap", "read again and retry"),
            _ => ("", "treat a missing key as empty"),
        };
        let sentence = format!(
            "Unhandled error: {store} answers with an error, and {node} sends nothing afterwards. It must {cure}"
        );
        Some((CauseKind::RefusalIgnored, lesson, sentence))
    }

    fn exit_cause(&self, node: u16, at: Time) -> Explanation {
        let mut step = self.recording.trace.iter().filter(|event| event.at == at);
        let input = step.find(|it| it.kind == TraceKind::Received && it.to == Endpoint::Node(node));
        let sentence = match input {
            Some(it) => format!("Exit: n{node} exits on `{}` from {}", it.label, it.from),
            None => format!("Exit: n{node} exits when a timer fires"),
        };
        (CauseKind::Unserved, "", sentence)
    }

    fn misread_cause(&self, read: usize) -> Option<Explanation> {
        let call = &self.cluster.calls[read];
        let (node, value) = (call.node, value_text(call.result()?));
        let source = match self.observations_during(read).next() {
            Some(_) => "",
            None => " from its own memory",
        };
        let sentence =
            format!("Wrong read: the store has the right sum, but n{node} answers {value}{source}");
        Some((CauseKind::Unexplained, "stale-reads", sentence))
    }

    fn stale_poll_cause(&self, at: Time) -> Option<Explanation> {
        let (event, _) = self.observation_at(at)?;
        let sentence = format!(
            "Stale read: seq-kv answered {}'s last poll from an old state. {STALE_READ_CURE}",
            event.to
        );
        Some((CauseKind::StaleAnswer, "stale-reads", sentence))
    }

    fn missing_key_cause(&self, call: usize, at: Time) -> Option<Explanation> {
        let (event, seen) = self.observation_at(at)?;
        let (store, node, key) = (event.from, event.to, key_of(&seen.request)?);
        let action = &self.cluster.calls[call].action;
        let detail = match seen.request {
            KvRequest::CompareAndSwap { .. } => ", and the swap does not ask to create it",
            _ => "",
        };

        let sentence = format!(
            "Missing key: {store} finds no key {key} yet{detail}. {node} then answers `{action}` with an error"
        );
        Some((CauseKind::Unserved, "", sentence))
    }

    /// Explains a read that missed an add, if its node got a stale answer meanwhile.
    fn stale_read_cause(&self, read: usize) -> Option<Explanation> {
        let node = Endpoint::Node(self.cluster.calls[read].node);
        let during: Vec<_> = self
            .observations_during(read)
            .map(|(_, seen)| seen)
            .collect();
        let stale = during.iter().rposition(|seen| is_stale(seen))?;

        let is_idle_fence =
            |seen: &&Observation| !matches!(seen.request, KvRequest::Read { .. }) && !seen.changed;
        let (lesson, reason) = if during[..=stale].iter().any(is_idle_fence) {
            (
                "fences",
                "Its write changed nothing in that state, so it did not bring the node up to date",
            )
        } else if self.cluster.calls[read].is_final {
            ("stale-reads", STALE_READ_CURE)
        } else {
            ("stale-reads", CURRENT_READ_CURE)
        };
        let sentence = format!("Stale read: seq-kv answered {node} from an old state. {reason}");
        Some((CauseKind::StaleAnswer, lesson, sentence))
    }
}

/// The kind of a cause, its lesson and its sentence.
type Explanation = (CauseKind, &'static str, String);

fn overtaken_fence_cause(node: u16) -> Explanation {
    let sentence = format!(
        "Stale read: n{node}'s read overtook its own write on the way to seq-kv. A write makes a read current only if \
         the node waits for the write's answer before it reads"
    );
    (CauseKind::StaleAnswer, "stale-reads", sentence)
}

fn unexplained_step_cause() -> Explanation {
    let sentence = "Decisive step: the execution can still end well before the marked step, and cannot after it. Look at what \
                    its node overwrites or forgets there";
    (CauseKind::Unexplained, "", sentence.into())
}

fn forgotten_cause() -> Explanation {
    let sentence = "Lost state: the result is right unless this node restarts, so it depends on the node's memory. A node must \
                    get all that it needs from the store";
    (CauseKind::Forgotten, "amnesia", sentence.into())
}

fn panic_cause(node: u16) -> Explanation {
    let sentence =
        format!("Panic or exception: n{node}'s handler ends with this error, and sends no reply");
    (CauseKind::Blocked, "", sentence)
}

fn malformed_reply_cause() -> Explanation {
    let sentence =
        "Malformed reply: a client accepts only the type and the fields that its workload names";
    (CauseKind::Unserved, "", sentence.into())
}

fn old_message_cause(is_duplicate: bool) -> Explanation {
    let sentence = if is_duplicate {
        "A message that arrives twice changes the result. A message that is already known must change nothing"
    } else {
        "A late message changes the result. An old message must neither undo nor repeat an update"
    };
    (CauseKind::DoneTwice, "maximum", sentence.into())
}
