//! Causes of wrong final reads of a counter that nodes keep without a service.

use std::collections::BTreeMap;

use quipu_sim::Endpoint;

use super::flow::{Unreached, explain, last_before_crashes, loss_reason, unreached};
use super::timeline::Timeline;
use super::{Cause, CauseKind, first_of, totals};
use crate::check::AcceptableSums;
use crate::text::counted;

/// Maximum number of wrong reads examined. The others usually have the same cause.
const MAX_READS: usize = 5;

/// Explains the first wrong final read whose sums match.
pub(super) fn find(
    timeline: &Timeline<'_>,
    acceptable: &AcceptableSums,
    wrong: &[usize],
) -> Vec<Cause> {
    let cause = |read: &usize| {
        let value = timeline.run.history[*read].counter()?;
        let received = ReceivedNumbers::of(timeline, *read, value)
            .and_then(|received| received.cause(timeline, acceptable));
        received.or_else(
            || match never_received(timeline, acceptable, *read, value) {
                Some(cause) if cause.sure => Some(cause),
                guess => totals::find(timeline, *read, value)
                    .or_else(|| lost_decrements(timeline, acceptable, *read, value))
                    .or(guess)
                    .or_else(|| peaks_kept(timeline, *read, value)),
            },
        )
    };
    wrong
        .iter()
        .take(MAX_READS)
        .find_map(cause)
        .into_iter()
        .collect()
}

/// Explains a read that lacks adds which cannot have reached its node.
fn never_received(
    timeline: &Timeline<'_>,
    acceptable: &AcceptableSums,
    read: usize,
    value: i128,
) -> Option<Cause> {
    let delta = |change: &Unreached| {
        i128::from(timeline.run.history[change.operation].delta().unwrap_or(0))
    };
    let sum = |changes: &[Unreached]| changes.iter().map(delta).sum::<i128>();
    let certain = unreached(timeline, read);
    let fits = |changes: &[Unreached]| acceptable.contains(value + sum(changes));

    let (missing, sure) = if fits(&certain) {
        (certain, true)
    } else {
        let longer = last_before_crashes(timeline)
            .into_iter()
            .find_map(|last| extend_until_fits(&certain, &last, fits));
        let sure = longer.is_some() && !certain.is_empty();
        (longer.unwrap_or(certain), sure)
    };

    let cause = explain(timeline, read, &missing, |changes| {
        format!("{} (sum {})", counted(changes.len(), "add"), sum(changes))
    });
    if sum(&missing) == 0 {
        return None;
    }
    cause.map(|cause| Cause { sure, ..cause })
}

/// Explains a read that lacks exactly the decrements: all of them, or those of the other nodes.
fn lost_decrements(
    timeline: &Timeline<'_>,
    acceptable: &AcceptableSums,
    read: usize,
    value: i128,
) -> Option<Cause> {
    let history = &timeline.run.history;
    let reader = history[read].node;
    let delta = |operation: &usize| i128::from(history[*operation].delta().unwrap_or(0));
    let all: Vec<_> = (0..history.len())
        .filter(|it| history[*it].is_ok() && delta(it) < 0)
        .collect();
    let foreign: Vec<_> = all
        .iter()
        .copied()
        .filter(|it| history[*it].node != reader)
        .collect();
    let sum = |decrements: &[usize]| decrements.iter().map(delta).sum::<i128>();
    let missing = [foreign, all]
        .into_iter()
        .find(|it| !it.is_empty() && acceptable.contains(value + sum(it)))?;

    let first = timeline.operations[missing[0]];
    let asked = timeline.operations[read];
    let made = first.received?;
    let (reply, replied) = asked.reply?;
    let (message, passage) = timeline.passages.iter().find(|(_, it)| {
        let is_merged = it.received.first().is_some_and(|at| *at < replied);
        it.is_between_nodes() && it.to == Endpoint::Node(reader) && it.sent > made && is_merged
    })?;

    let sentence = format!(
        "Decrement lost in a merge: n{reader}'s read lacks {} (sum {}), although messages from {} kept arriving; \
         its merge leaves decrements out, or takes the maximum of a count that went down",
        counted(missing.len(), "decrement"),
        sum(&missing),
        passage.from
    );
    Some(Cause {
        sure: true,
        operation: Some(read),
        message: Some(*message),
        evidence: vec![first.request, *message, asked.request, reply],
        ..Cause::possible(CauseKind::TotalsMerged, "pn-counter", sentence)
    })
}

/// Explains a read that adds up the largest count that each node ever had, with or without its sign.
fn peaks_kept(timeline: &Timeline<'_>, read: usize, value: i128) -> Option<Cause> {
    let history = &timeline.run.history;
    let mut counts: BTreeMap<u16, Vec<(i128, usize)>> = BTreeMap::new();
    for (operation, op) in history.iter().enumerate().filter(|(_, op)| op.is_ok()) {
        let Some(delta) = op.delta() else { continue };
        let counts = counts.entry(op.node).or_default();
        counts.push((
            counts.last().map_or(0, |(count, _)| *count) + i128::from(delta),
            operation,
        ));
    }

    // Of equal counts, the first one stays.
    let peak = |counts: &[(i128, usize)], size: fn(i128) -> i128| {
        counts
            .iter()
            .map(|(count, _)| *count)
            .fold(0, |peak, count| {
                if size(count) > size(peak) {
                    count
                } else {
                    peak
                }
            })
    };
    let sizes: [fn(i128) -> i128; 2] = [std::convert::identity, i128::abs];
    let size = sizes
        .into_iter()
        .find(|size| counts.values().map(|it| peak(it, *size)).sum::<i128>() == value)?;
    let (node, peak, (last, add)) = counts.iter().find_map(|(node, counts)| {
        let peak = peak(counts, size);
        let last = *counts.last()?;
        (peak != last.0).then_some((node, peak, last))
    })?;

    let sentence = format!(
        "Older count kept in a merge: the adds of n{node} come to {last}, but the read fits its earlier count of {peak}; \
         a merge that keeps the larger count cannot tell a newer one from an older one, unless counts only grow"
    );
    let asked = timeline.operations[read];
    let reply = asked.reply.map(|(id, _)| id);
    Some(Cause {
        operation: Some(read),
        message: reply,
        evidence: [timeline.operations[add].request, asked.request]
            .into_iter()
            .chain(reply)
            .collect(),
        ..Cause::possible(CauseKind::TotalsMerged, "pn-counter", sentence)
    })
}

/// Extends the `certain` losses with changes from `last`, the final ones before a crash, until `fits` accepts the list.
/// Returns `None` if it never does.
fn extend_until_fits(
    certain: &[Unreached],
    last: &[Unreached],
    fits: impl Fn(&[Unreached]) -> bool,
) -> Option<Vec<Unreached>> {
    let mut changes = certain.to_vec();
    for change in last {
        if !certain
            .iter()
            .any(|known| known.operation == change.operation)
        {
            changes.push(*change);
        }
        if fits(&changes) {
            changes.sort_by_key(|change| change.operation);
            return Some(changes);
        }
    }
    None
}

/// A numeric field of a kind of message: the message's type and the field's name.
type Field = (String, String);

/// A read at a node that adds up numbers from other nodes, and the numbers it received.
#[derive(Debug)]
struct ReceivedNumbers {
    read: usize,
    value: i128,
    /// The messages that arrived, by sender and number. A message that arrived twice is listed twice.
    arrived: BTreeMap<(u16, i128), Vec<u64>>,
    /// The messages that were lost.
    lost: BTreeMap<(u16, i128), Vec<u64>>,
}

impl ReceivedNumbers {
    /// Finds the field whose sum over all messages, together with the node's own adds, equals the value read.
    fn of(timeline: &Timeline<'_>, read: usize, value: i128) -> Option<Self> {
        let node = timeline.run.history[read].node;
        let (_, replied) = timeline.operations[read].reply?;
        let incarnation = timeline.incarnation(node, replied);
        let in_incarnation =
            |at: &usize| *at < replied && timeline.incarnation(node, *at) == incarnation;
        let adds = timeline.run.history.iter().zip(&timeline.operations);
        let own = adds.filter(|(op, asked)| {
            op.node == node && asked.received.is_some_and(|at| in_incarnation(&at))
        });
        let own: i128 = own.filter_map(|(op, _)| op.delta()).map(i128::from).sum();

        let mut by_field: BTreeMap<Field, Self> = BTreeMap::new();
        for (id, passage) in &timeline.passages {
            let Endpoint::Node(from) = passage.from else {
                continue;
            };
            if passage.to != Endpoint::Node(node) {
                continue;
            }
            let (kind, numbers) = timeline.run.bodies.integer_fields(*id)?;
            let arrivals = passage
                .received
                .iter()
                .filter(|at| in_incarnation(at))
                .count();
            for (name, number) in numbers {
                let received = by_field
                    .entry((kind.clone(), name))
                    .or_insert_with(|| Self {
                        read,
                        value,
                        arrived: BTreeMap::new(),
                        lost: BTreeMap::new(),
                    });
                let copies = std::iter::repeat_n(*id, arrivals);
                received
                    .arrived
                    .entry((from, number))
                    .or_default()
                    .extend(copies);
                if passage.lost.is_some() {
                    received.lost.entry((from, number)).or_default().push(*id);
                }
            }
        }

        let total = |received: &Self| -> i128 {
            received
                .arrived
                .iter()
                .map(|((_, number), messages)| number * messages.len() as i128)
                .sum()
        };
        by_field
            .into_values()
            .find(|received| total(received) != 0 && own + total(received) == value)
    }

    /// Explains the read by lost or repeated messages: compares the deltas that arrived with the adds that other nodes
    /// acknowledged.
    fn cause(&self, timeline: &Timeline<'_>, acceptable: &AcceptableSums) -> Option<Cause> {
        let reader = timeline.run.history[self.read].node;
        let mut due: BTreeMap<(u16, i128), i128> = BTreeMap::new();
        for op in timeline
            .run
            .history
            .iter()
            .filter(|op| op.is_ok() && op.node != reader)
        {
            if let Some(delta) = op.delta().filter(|delta| *delta != 0) {
                *due.entry((op.node, delta.into())).or_default() += 1;
            }
        }
        for key in self.arrived.keys().filter(|(_, number)| *number != 0) {
            due.entry(*key).or_default();
        }

        let surplus =
            |key: &(u16, i128)| self.arrived.get(key).map_or(0, Vec::len) as i128 - due[key];
        let difference: i128 = due.keys().map(|key| surplus(key) * key.1).sum();
        if difference == 0 || !acceptable.contains(self.value - difference) {
            return None;
        }

        let total = |sign: i128| {
            due.keys()
                .map(|key| (sign * surplus(key)).max(0))
                .sum::<i128>()
        };
        let missing = total(-1);
        let extra = total(1);
        let count = |number: i128| usize::try_from(number).unwrap_or(usize::MAX);
        if missing > extra {
            let lost = due
                .keys()
                .filter(|key| surplus(key) < 0)
                .find_map(|key| self.lost.get(key)?.first())?;
            return self.message_lost(timeline, *lost, count(missing));
        }

        let mut often = due.keys().filter(|key| surplus(key) > 0);
        let twice = often
            .clone()
            .filter_map(|key| copies(timeline, self.arrived.get(key)?));
        match twice.min_by_key(|(_, second)| *second) {
            Some(twice) => self.counted_twice(timeline, twice, count(extra)),
            None => often
                .next()
                .and_then(|key| self.received_too_often(timeline, *key, due[key])),
        }
    }

    fn message_lost(&self, timeline: &Timeline<'_>, message: u64, count: usize) -> Option<Cause> {
        let passage = timeline.passages.get(&message)?;
        let sentence = format!(
            "{} adds up the numbers it receives, but `{}` from {} never arrived ({}) and was not sent again{}",
            passage.to,
            timeline.run.trace[passage.sent].label,
            passage.from,
            loss_reason(passage.lost?),
            first_of(count)
        );
        Some(self.found(timeline, CauseKind::MessageLost, sentence, &[message]))
    }

    fn counted_twice(
        &self,
        timeline: &Timeline<'_>,
        (first, second): (u64, u64),
        count: usize,
    ) -> Option<Cause> {
        let one = timeline.passages.get(&first)?;
        let other = timeline.passages.get(&second)?;
        let how = if first == second {
            "the network delivered it twice".to_owned()
        } else {
            format!(
                "it was sent again {:.1} s later",
                timeline.seconds(one.sent, other.sent)
            )
        };
        let label = &timeline.run.trace[one.sent].label;
        let sentence = format!(
            "{} counted `{label}` from {} twice: {how}{}",
            one.to,
            one.from,
            first_of(count)
        );
        Some(self.found(timeline, CauseKind::DoneTwice, sentence, &[first, second]))
    }

    /// Builds the cause for a delta that arrived more than `due` times, if its duplicates cannot be told from other
    /// messages.
    fn received_too_often(
        &self,
        timeline: &Timeline<'_>,
        key: (u16, i128),
        due: i128,
    ) -> Option<Cause> {
        let messages = self.arrived.get(&key)?;
        let first = timeline.passages.get(messages.first()?)?;
        let sentence = format!(
            "{} counted `{}` from {} {} times, but {} acknowledged only {}",
            first.to,
            timeline.run.trace[first.sent].label,
            first.from,
            messages.len(),
            first.from,
            counted(usize::try_from(due).unwrap_or_default(), "such add")
        );
        Some(self.found(
            timeline,
            CauseKind::DoneTwice,
            sentence,
            &messages[..messages.len().min(4)],
        ))
    }

    fn found(
        &self,
        timeline: &Timeline<'_>,
        kind: CauseKind,
        sentence: String,
        messages: &[u64],
    ) -> Cause {
        let asked = timeline.operations[self.read];
        let reply = asked.reply.map(|(id, _)| id);
        Cause {
            kind,
            sentence,
            sure: true,
            lesson: "g-counter",
            operation: Some(self.read),
            message: messages.last().copied(),
            evidence: messages
                .iter()
                .copied()
                .chain([asked.request])
                .chain(reply)
                .collect(),
            requests: Vec::new(),
        }
    }
}

/// The first two arrivals of one message, which was delivered twice or sent again unchanged.
fn copies(timeline: &Timeline<'_>, messages: &[u64]) -> Option<(u64, u64)> {
    let bodies = &timeline.run.bodies;
    let again = messages.iter().enumerate().filter_map(|(index, second)| {
        let first = messages[..index]
            .iter()
            .find(|first| bodies.are_equal(**first, *second))?;
        Some((*first, *second))
    });
    again.min_by_key(|(_, second)| *second)
}
