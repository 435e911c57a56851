//! Finds the answers of a service from which a node computed a read of a counter or register, and whether they were
//! stale.
//!
//! Times such as `received` and `replied` are moments in the trace. An RPC's `held` is the key's value in the state
//! from which it was served, and `latest` is the value in the newest state.

use std::collections::BTreeMap;

use quipu_node::{KvRequest, Service, Value};

use super::reading::{Extractor, number};
use super::timeline::{ServedRpc, Timeline, quoted};
use super::{Cause, CauseKind, Support};

/// Maximum length of a value in a sentence, in characters.
const VALUE_CHARS: usize = 40;

/// Maximum number of combinations of answers that are tried for a sum.
const MAX_CHOICES: usize = 256;

/// A key of a service.
pub(super) type Key<'a> = (Service, &'a Value);

/// The answers from which a node computed a read.
#[derive(Clone, Debug)]
pub(super) struct ReadBasis<'a> {
    /// The answers that produce the value read.
    answers: Vec<ServedRpc<'a>>,
    /// The value that the newest state would have produced.
    pub(super) newest: i128,
    /// True if the node did not ask during the read, but repeated a value that was current when it got it.
    from_memory: bool,
}

impl<'a> ReadBasis<'a> {
    /// Finds the answers that explain the value of a successful read: one that shows it, several keys that add up to
    /// it, or, if no RPC was both served and answered during the read, the node's last answer.
    pub(super) fn find(timeline: &Timeline<'a>, operation: usize) -> Option<Self> {
        let read = &timeline.run.history[operation];
        let value = read.counter()?;
        let op_messages = timeline.operations[operation];
        let received = op_messages.received?;
        let (_, replied) = op_messages.reply?;

        let has_arrived = |rpc: &&ServedRpc<'a>| {
            timeline
                .answer_received_at(rpc)
                .is_some_and(|arrived_at| arrived_at < replied)
        };
        let served = timeline.rpcs.partition_point(|it| it.served_at < replied);
        let mut own = timeline.rpcs[..served]
            .iter()
            .rev()
            .filter(|it| it.node == read.node)
            .filter(has_arrived)
            .peekable();
        if own.peek().is_some_and(|last| last.served_at < received) {
            return own
                .next()
                .and_then(|last| Self::from_last_answer(timeline, value, last, replied));
        }

        let during: Vec<_> = own
            .take_while(|it| it.served_at > received)
            .copied()
            .collect();
        let single = |rpc: &ServedRpc<'a>| {
            let (shown, latest) = shown_and_latest(rpc)?;
            let newest = Extractor::find(value, shown)?.extract(latest)?;
            Some(Self {
                answers: vec![*rpc],
                newest,
                from_memory: false,
            })
        };

        let single = during.iter().find_map(single);
        let sum = Self::from_sum(value, &during);
        // One up-to-date key can equal the whole sum while the other keys were read as a stale 0. Prefer the
        // explanation that involves a stale answer.
        let is_stale = |basis: &Self| basis.newest != value;
        if sum.as_ref().is_some_and(is_stale) && !single.as_ref().is_some_and(is_stale) {
            return sum;
        }
        single.or(sum)
    }

    /// The basis of a read that was answered from memory: `last`, the node's last answer from the service, if it shows
    /// `value`. The newest value is the key's value when the node replied.
    fn from_last_answer(
        timeline: &Timeline<'a>,
        value: i128,
        last: &ServedRpc<'a>,
        replied: usize,
    ) -> Option<Self> {
        let extractor = Extractor::find(value, shown_and_latest(last)?.0)?;
        let key = key_of(last)?;
        let newest = last_change(timeline, (last.service, key), replied)
            .map_or(Some(value), |change| {
                extractor.extract(change.written_value())
            });
        Some(Self {
            answers: vec![*last],
            newest: newest?,
            from_memory: last.observation.held == last.observation.latest,
        })
    }

    /// Chooses one answer for each of two or more keys, such that they add up to `value`. Concurrent reads at one node
    /// ask for the same keys, so there may be a choice. `during` has the newest answers first, and these are preferred.
    fn from_sum(value: i128, during: &[ServedRpc<'a>]) -> Option<Self> {
        let mut by_key: BTreeMap<Key<'a>, Vec<ServedRpc<'a>>> = BTreeMap::new();
        for rpc in during {
            if let KvRequest::Read { key } = &rpc.observation.request {
                let answers = by_key.entry((rpc.service, key)).or_default();
                if answers
                    .iter()
                    .all(|newer| newer.observation.held != rpc.observation.held)
                {
                    answers.push(*rpc);
                }
            }
        }

        let mut choices = vec![Vec::new()];
        for answers in by_key.values() {
            let extended = answers.iter().flat_map(|answer| {
                choices.iter().map(move |chosen: &Vec<ServedRpc<'a>>| {
                    [chosen.as_slice(), &[*answer]].concat()
                })
            });
            choices = extended.take(MAX_CHOICES).collect();
        }

        let sum = |answers: &[ServedRpc<'a>], of: fn(&ServedRpc<'a>) -> Option<&'a Value>| {
            answers
                .iter()
                .map(|rpc| number(of(rpc)))
                .sum::<Option<i128>>()
        };
        let answers = choices
            .into_iter()
            .find(|it| sum(it, |answer| answer.observation.held.as_ref()) == Some(value))?;
        let newest = sum(&answers, |answer| answer.observation.latest.as_ref())?;
        (answers.len() > 1).then_some(Self {
            answers,
            newest,
            from_memory: false,
        })
    }

    /// The keys that were read.
    pub(super) fn keys(&self) -> Vec<Key<'a>> {
        self.answers
            .iter()
            .filter_map(|rpc| Some((rpc.service, key_of(rpc)?)))
            .collect()
    }

    /// Returns a cause if the store's newest state would have produced another value: a stale answer, or `NeverSent`
    /// for a read from memory. It has a proof as its `support` only if that other value is the correct one.
    pub(super) fn stale_cause(
        &self,
        timeline: &Timeline<'a>,
        operation: usize,
        support: Support,
    ) -> Option<Cause> {
        let read = &timeline.run.history[operation];
        let value = read.counter().filter(|value| *value != self.newest)?;
        let (answer, kind, mut sentence) =
            self.misleading_answer(timeline, read.node, value, operation)?;

        let idle_fence = idle_write_before(timeline, operation, answer);
        if let Some(key) = idle_fence.as_ref().and_then(key_of) {
            sentence = format!(
                "{sentence}. The write to key {key} before it changed nothing, so it was no fence"
            );
        }
        let lesson = match &answer.observation.request {
            _ if idle_fence.is_some() => "fences",
            KvRequest::CompareAndSwap { .. } if !self.from_memory => "fences",
            _ if self.answers.len() > 1 => "key-per-node",
            _ => "stale-reads",
        };

        let op_messages = timeline.operations[operation];
        let until = op_messages
            .reply
            .map_or(answer.served_at, |(_, replied)| replied);
        let before = if self.from_memory {
            until
        } else {
            answer.served_at
        };
        let newer = last_change(timeline, (answer.service, key_of(answer)?), before);
        let mut evidence: Vec<u64> = newer
            .map(ServedRpc::messages)
            .into_iter()
            .flatten()
            .collect();
        evidence.push(op_messages.request);
        evidence.extend(idle_fence.iter().flat_map(ServedRpc::messages));
        evidence.extend(self.answers.iter().flat_map(ServedRpc::messages));
        evidence.extend(op_messages.reply.map(|(id, _)| id));

        let message = if self.from_memory {
            op_messages.reply.map(|(id, _)| id)
        } else {
            answer.answer
        };
        Some(Cause {
            kind,
            sentence,
            support,
            lesson,
            operation: Some(operation),
            message,
            evidence,
            requests: Vec::new(),
            delivered_at: None,
        })
    }

    /// Returns the outdated answer that the read is based on, with the kind of the cause and its sentence.
    fn misleading_answer(
        &self,
        timeline: &Timeline<'a>,
        node: u16,
        value: i128,
        operation: usize,
    ) -> Option<(&ServedRpc<'a>, CauseKind, String)> {
        if self.from_memory {
            let last = self.answers.first()?;
            let key = key_of(last)?;
            let (_, replied) = timeline.operations[operation].reply?;
            let change = last_change(timeline, (last.service, key), replied)?;
            let sentence = format!(
                "n{node} answered {value} from memory, although n{} had set key {key} to {} in {} since then",
                change.node,
                change.written_value()?,
                last.service
            );
            return Some((last, CauseKind::NeverSent, sentence));
        }

        let old = self
            .answers
            .iter()
            .find(|rpc| rpc.observation.held != rpc.observation.latest)?;
        Some((old, CauseKind::StaleAnswer, describe_stale_read(old)?))
    }
}

/// The node's last write before the `stale` answer during an operation, if it left the store unchanged.
fn idle_write_before<'a>(
    timeline: &Timeline<'a>,
    operation: usize,
    stale: &ServedRpc<'a>,
) -> Option<ServedRpc<'a>> {
    timeline
        .answers_during(operation)
        .into_iter()
        .filter(|it| it.served_at < stale.served_at && it.service == stale.service)
        .rfind(|it| matches!(it.observation.request, KvRequest::Write { .. }))
        .filter(|write| !write.observation.changed)
}

/// Explains the first of the wrong, non-final `reads` that is based on a stale answer. The acceptable values of such a
/// read are unknown, so the cause is unverified.
pub(super) fn explain_stale_reads(
    timeline: &Timeline<'_>,
    reads: impl IntoIterator<Item = usize>,
) -> Option<Cause> {
    reads.into_iter().find_map(|read| {
        ReadBasis::find(timeline, read)?.stale_cause(timeline, read, Support::Seen)
    })
}

/// The value of the key as an answer reveals it, and as the newest state has it. An inner `None` is a missing key.
/// Returns `None` if the answer reveals no value.
fn shown_and_latest<'a>(rpc: &ServedRpc<'a>) -> Option<(Option<&'a Value>, Option<&'a Value>)> {
    let observation = rpc.observation;
    match &observation.request {
        KvRequest::Read { .. } => Some((observation.held.as_ref(), observation.latest.as_ref())),
        KvRequest::Write { value, .. } => Some((Some(value), Some(value))),
        KvRequest::CompareAndSwap { to, .. } if observation.changed => Some((Some(to), Some(to))),
        // Swapping a value for itself succeeds on an old state, and thus reveals that state.
        KvRequest::CompareAndSwap { from, to, .. }
            if from == to && observation.held.as_ref() == Some(from) =>
        {
            Some((Some(to), observation.latest.as_ref()))
        }
        KvRequest::CompareAndSwap { .. } | KvRequest::Timestamp => None,
    }
}

/// The key of an RPC; `None` for a request for a timestamp.
pub(super) fn key_of<'a>(rpc: &ServedRpc<'a>) -> Option<&'a Value> {
    match &rpc.observation.request {
        KvRequest::Read { key }
        | KvRequest::Write { key, .. }
        | KvRequest::CompareAndSwap { key, .. } => Some(key),
        KvRequest::Timestamp => None,
    }
}

/// The last change of a key before a moment in the trace.
pub(super) fn last_change<'t, 'a>(
    timeline: &'t Timeline<'a>,
    key: Key<'_>,
    before: usize,
) -> Option<&'t ServedRpc<'a>> {
    let earlier = timeline.rpcs.partition_point(|rpc| rpc.served_at < before);
    let changes = timeline.rpcs[..earlier]
        .iter()
        .rev()
        .filter(|rpc| rpc.observation.changed);
    changes
        .into_iter()
        .find(|rpc| (rpc.service, key_of(rpc)) == (key.0, Some(key.1)))
}

/// Describes a stale answer: `Stale read: seq-kv gave n1 the old value 2 for key n2, although n2 had already set it to 3`.
pub(super) fn describe_stale_read(old: &ServedRpc<'_>) -> Option<String> {
    let key = key_of(old)?;
    let ServedRpc { service, node, .. } = *old;
    let short =
        |value: &Value| Some(value.to_string()).filter(|text| text.chars().count() <= VALUE_CHARS);

    // If very many changes were missed, only the newest are listed.
    let writer = old
        .observation
        .missed
        .iter()
        .rfind(|change| change.key == *key);
    let writer = writer.map_or_else(|| "a node".into(), |change| change.by.to_string());
    let latest = old.observation.latest.as_ref().and_then(short);
    let changed = |it: &str| match &latest {
        Some(latest) => format!("{writer} had already set{it} to {latest}"),
        None => format!("{writer} had already changed{it}"),
    };

    let what = match &old.observation.held {
        None if old.is_read() => {
            format!(
                "told n{node} that key {key} has no value, although {}",
                changed(" it")
            )
        }
        Some(held) if old.is_read() => {
            let value = short(held).map_or_else(
                || "an old value".into(),
                |held| format!("the old value {held}"),
            );
            format!(
                "gave n{node} {value} for key {key}, although {}",
                changed(" it")
            )
        }
        _ => format!(
            "accepted n{node}'s {} on an old value of key {key}, which {}",
            quoted(&old.observation.request),
            changed("")
        ),
    };
    Some(format!("Stale read: {service} {what}"))
}
