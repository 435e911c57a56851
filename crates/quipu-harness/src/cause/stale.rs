//! The answers of a service that a counter's read is based on, and whether they were stale.

use std::collections::BTreeMap;

use quipu_node::{KvRequest, Service, Value};

use super::reading::{Extractor, number};
use super::timeline::{Exchange, Timeline, quoted};
use super::{Cause, CauseKind};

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
    answers: Vec<Exchange<'a>>,
    /// The value that the newest state would have produced.
    pub(super) newest: i128,
    /// True if the node did not ask during the read, but repeated a value that it knew.
    from_memory: bool,
}

impl<'a> ReadBasis<'a> {
    /// Finds the answers that explain the value of a successful read: one that shows it, or several keys that add up to
    /// it.
    pub(super) fn of(timeline: &Timeline<'a>, operation: usize) -> Option<Self> {
        let read = &timeline.run.history[operation];
        let value = read.counter()?;
        let asked = timeline.operations[operation];
        let received = asked.received?;
        let (_, replied) = asked.reply?;

        let known = |exchange: &&Exchange<'a>| {
            timeline
                .answer_received_at(exchange)
                .is_some_and(|known| known < replied)
        };
        let mut own = timeline
            .exchanges
            .iter()
            .rev()
            .filter(|it| it.node == read.node)
            .filter(known)
            .peekable();
        if own.peek().is_some_and(|last| last.served < received) {
            return own
                .next()
                .and_then(|last| Self::remembered(timeline, value, last, replied));
        }

        let during: Vec<_> = own.take_while(|it| it.served > received).copied().collect();
        let single = |exchange: &Exchange<'a>| {
            let (shown, latest) = shown(exchange)?;
            let newest = Extractor::to(value, shown)?.take(latest)?;
            Some(Self {
                answers: vec![*exchange],
                newest,
                from_memory: false,
            })
        };

        let single = during.iter().find_map(single);
        let sum = Self::sum(value, &during);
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
    fn remembered(
        timeline: &Timeline<'a>,
        value: i128,
        last: &Exchange<'a>,
        replied: usize,
    ) -> Option<Self> {
        let extractor = Extractor::to(value, shown(last)?.0)?;
        let key = key_of(last)?;
        let newest = last_change(timeline, (last.service, key), replied)
            .map_or(Some(value), |change| extractor.take(change.put()));
        Some(Self {
            answers: vec![*last],
            newest: newest?,
            from_memory: true,
        })
    }

    /// One answer for each key, such that they add up to `value`. Concurrent reads at one node ask for the same keys,
    /// so there may be a choice. `during` has the newest answers first, and these are preferred.
    fn sum(value: i128, during: &[Exchange<'a>]) -> Option<Self> {
        let mut of_key: BTreeMap<Key<'a>, Vec<Exchange<'a>>> = BTreeMap::new();
        for exchange in during {
            if let KvRequest::Read { key } = &exchange.seen.request {
                let answers = of_key.entry((exchange.service, key)).or_default();
                if answers
                    .iter()
                    .all(|newer| newer.seen.held != exchange.seen.held)
                {
                    answers.push(*exchange);
                }
            }
        }

        let mut choices = vec![Vec::new()];
        for answers in of_key.values() {
            let extended = answers.iter().flat_map(|answer| {
                choices
                    .iter()
                    .map(move |chosen: &Vec<Exchange<'a>>| [chosen.as_slice(), &[*answer]].concat())
            });
            choices = extended.take(MAX_CHOICES).collect();
        }

        let sum = |answers: &[Exchange<'a>], of: fn(&Exchange<'a>) -> Option<&'a Value>| {
            answers
                .iter()
                .map(|exchange| number(of(exchange)))
                .sum::<Option<i128>>()
        };
        let answers = choices
            .into_iter()
            .find(|it| sum(it, |answer| answer.seen.held.as_ref()) == Some(value))?;
        let newest = sum(&answers, |answer| answer.seen.latest.as_ref())?;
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
            .filter_map(|exchange| Some((exchange.service, key_of(exchange)?)))
            .collect()
    }

    /// Returns a stale-read cause if the store's newest state would have produced another value. `sure` is true if that
    /// other value is the correct one.
    pub(super) fn stale(
        &self,
        timeline: &Timeline<'a>,
        operation: usize,
        sure: bool,
    ) -> Option<Cause> {
        let read = &timeline.run.history[operation];
        let value = read.counter().filter(|value| *value != self.newest)?;
        let (answer, kind, sentence) =
            self.misleading_answer(timeline, read.node, value, operation)?;
        let lesson = match &answer.seen.request {
            KvRequest::CompareAndSwap { .. } if !self.from_memory => "fences",
            _ if self.answers.len() > 1 => "key-per-node",
            _ => "stale-reads",
        };

        let asked = timeline.operations[operation];
        let until = asked.reply.map_or(answer.served, |(_, replied)| replied);
        let before = if self.from_memory {
            until
        } else {
            answer.served
        };
        let newer = last_change(timeline, (answer.service, key_of(answer)?), before);
        let mut evidence: Vec<u64> = newer
            .map(Exchange::messages)
            .into_iter()
            .flatten()
            .collect();
        evidence.push(asked.request);
        evidence.extend(self.answers.iter().flat_map(Exchange::messages));
        evidence.extend(asked.reply.map(|(id, _)| id));

        let message = if self.from_memory {
            asked.reply.map(|(id, _)| id)
        } else {
            answer.answer
        };
        Some(Cause {
            kind,
            sentence,
            sure,
            lesson,
            operation: Some(operation),
            message,
            evidence,
            requests: Vec::new(),
        })
    }

    /// The answer that misled the node, and a sentence about it.
    fn misleading_answer(
        &self,
        timeline: &Timeline<'a>,
        node: u16,
        value: i128,
        operation: usize,
    ) -> Option<(&Exchange<'a>, CauseKind, String)> {
        if self.from_memory {
            let last = self.answers.first()?;
            let key = key_of(last)?;
            let (_, replied) = timeline.operations[operation].reply?;
            let change = last_change(timeline, (last.service, key), replied)?;
            let sentence = format!(
                "n{node} answered {value} from memory, although n{} had set key {key} to {} in {} since then",
                change.node,
                change.put()?,
                last.service
            );
            return Some((last, CauseKind::NeverSent, sentence));
        }

        let old = self
            .answers
            .iter()
            .find(|exchange| exchange.seen.held != exchange.seen.latest)?;
        Some((old, CauseKind::StaleAnswer, stale_read(old)?))
    }
}

/// Explains the first of the wrong, non-final `reads` that is based on a stale answer. The acceptable values of such a
/// read are unknown, so the cause is unverified.
pub(super) fn of_old_answers(
    timeline: &Timeline<'_>,
    reads: impl IntoIterator<Item = usize>,
) -> Option<Cause> {
    reads
        .into_iter()
        .find_map(|read| ReadBasis::of(timeline, read)?.stale(timeline, read, false))
}

/// The value that an answer shows to its node, and the value that the newest state would have shown.
fn shown<'a>(exchange: &Exchange<'a>) -> Option<(Option<&'a Value>, Option<&'a Value>)> {
    let seen = exchange.seen;
    match &seen.request {
        KvRequest::Read { .. } => Some((seen.held.as_ref(), seen.latest.as_ref())),
        KvRequest::Write { value, .. } => Some((Some(value), Some(value))),
        KvRequest::CompareAndSwap { to, .. } if seen.changed => Some((Some(to), Some(to))),
        // Swapping a value for itself succeeds on an old state, and thus reveals that state.
        KvRequest::CompareAndSwap { from, to, .. }
            if from == to && seen.held.as_ref() == Some(from) =>
        {
            Some((Some(to), seen.latest.as_ref()))
        }
        KvRequest::CompareAndSwap { .. } | KvRequest::Timestamp => None,
    }
}

/// The key of an exchange.
pub(super) fn key_of<'a>(exchange: &Exchange<'a>) -> Option<&'a Value> {
    match &exchange.seen.request {
        KvRequest::Read { key }
        | KvRequest::Write { key, .. }
        | KvRequest::CompareAndSwap { key, .. } => Some(key),
        KvRequest::Timestamp => None,
    }
}

/// The last change of a key before a position in the trace.
pub(super) fn last_change<'t, 'a>(
    timeline: &'t Timeline<'a>,
    key: Key<'_>,
    before: usize,
) -> Option<&'t Exchange<'a>> {
    let earlier = timeline
        .exchanges
        .partition_point(|exchange| exchange.served < before);
    let changes = timeline.exchanges[..earlier]
        .iter()
        .rev()
        .filter(|exchange| exchange.seen.changed);
    changes
        .into_iter()
        .find(|exchange| (exchange.service, key_of(exchange)) == (key.0, Some(key.1)))
}

/// Describes an old answer: `Stale read: seq-kv gave n1 the value 227 for key n2, which n2 had already set to 231`.
pub(super) fn stale_read(old: &Exchange<'_>) -> Option<String> {
    let key = key_of(old)?;
    let Exchange { service, node, .. } = *old;
    let short =
        |value: &Value| Some(value.to_string()).filter(|text| text.chars().count() <= VALUE_CHARS);

    // If very many changes were missed, only the newest are listed.
    let writer = old.seen.missed.iter().rfind(|change| change.key == *key);
    let writer = writer.map_or_else(|| "a node".into(), |change| change.by.to_string());
    let latest = old.seen.latest.as_ref().and_then(short);
    let changed = |it: &str| match &latest {
        Some(latest) => format!("{writer} had already set{it} to {latest}"),
        None => format!("{writer} had already changed{it}"),
    };

    let what = match &old.seen.held {
        None if old.is_read() => {
            format!(
                "told n{node} that key {key} does not exist, although {}",
                changed(" it")
            )
        }
        Some(held) if old.is_read() => {
            let value = short(held)
                .map_or_else(|| "an old value".into(), |held| format!("the value {held}"));
            format!("gave n{node} {value} for key {key}, which {}", changed(""))
        }
        _ => format!(
            "accepted n{node}'s {} on an old value of key {key}, which {}",
            quoted(&old.seen.request),
            changed("")
        ),
    };
    Some(format!("Stale read: {service} {what}"))
}
