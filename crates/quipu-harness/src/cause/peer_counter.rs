//! Causes of wrong final reads of a counter that nodes keep without a service.

use std::collections::BTreeMap;

use quipu_sim::Endpoint;

use super::flow::{AckedChange, changes_before_crashes, explain, loss_reason, unreached};
use super::timeline::Timeline;
use super::{Cause, CauseKind, Support, first_of_suffix, totals};
use crate::check::AcceptableSums;
use crate::text::counted;

/// Maximum number of wrong reads examined. The others usually have the same cause.
const MAX_READS: usize = 5;

/// Returns at most one cause: for the first of the `wrong` final reads that a known mistake explains.
pub(super) fn find(
    timeline: &Timeline<'_>,
    acceptable: &AcceptableSums,
    wrong: &[usize],
) -> Vec<Cause> {
    let cause = |read: &usize| {
        let value = timeline.run.history[*read].counter()?;
        let received = ReceivedNumbers::find(timeline, *read, value)
            .and_then(|received| received.cause(timeline, acceptable));
        received.or_else(
            || match explain_unreached_adds(timeline, acceptable, *read, value) {
                Some(cause) if cause.support != Support::Seen => Some(cause),
                guess => totals::find(timeline, *read, value)
                    .or_else(|| explain_lost_decrements(timeline, acceptable, *read, value))
                    .or(guess)
                    .or_else(|| explain_kept_peaks(timeline, *read, value)),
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

/// Explains a read that lacks adds which cannot have reached its node. If these do not account for the value, it also
/// tries the last adds before a crash. The cause may be only a possible one.
fn explain_unreached_adds(
    timeline: &Timeline<'_>,
    acceptable: &AcceptableSums,
    read: usize,
    value: i128,
) -> Option<Cause> {
    let delta = |change: &AckedChange| {
        i128::from(timeline.run.history[change.operation].delta().unwrap_or(0))
    };
    let sum = |changes: &[AckedChange]| changes.iter().map(delta).sum::<i128>();
    let certain = unreached(timeline, read);
    let corrected = value + sum(&certain);
    let fits = |more: i128| acceptable.contains(corrected + more);

    let (missing, is_exact) = if fits(0) {
        (certain, true)
    } else {
        let longer = changes_before_crashes(timeline)
            .into_iter()
            .find_map(|last| extend_until_fits(&certain, &last, delta, fits));
        let is_exact = longer.is_some() && !certain.is_empty();
        (longer.unwrap_or(certain), is_exact)
    };

    let cause = explain(timeline, read, &missing, |changes| {
        format!("{} (sum {})", counted(changes.len(), "add"), sum(changes))
    });
    if sum(&missing) == 0 {
        return None;
    }
    cause.map(|cause| Cause {
        support: cause.support.provided(is_exact),
        ..cause
    })
}

/// Explains a read that lacks exactly the decrements: all of them, or those of the other nodes. Returns `None` unless a
/// peer sent the reader a message after the first of them, which arrived before the read was answered.
fn explain_lost_decrements(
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
    let op_messages = timeline.operations[read];
    let source = history[missing[0]].node;
    let decremented_at = first.received?;
    let (reply, replied) = op_messages.reply?;
    let (message, transmission) = timeline.transmissions.iter().find(|(_, it)| {
        let is_merged = it.received.first().is_some_and(|at| *at < replied);
        it.is_between_nodes()
            && (source == reader || it.from == Endpoint::Node(source))
            && it.to == Endpoint::Node(reader)
            && it.sent > decremented_at
            && is_merged
    })?;

    let sentence = format!(
        "Decrement lost: n{reader}'s read lacks {} (sum {}), although a later message from {} arrived; \
         the messages or the merge leave decrements out, or the merge takes the maximum of a count that went down or \
         that several nodes change",
        counted(missing.len(), "decrement"),
        sum(&missing),
        transmission.from
    );

    // Unless an increment of that node has arrived, the reader may ignore all its changes. A single decrement can be
    // missing for any reason.
    let has_increment = history
        .iter()
        .any(|op| op.node == source && op.is_ok() && op.delta() > Some(0));
    let has_losses = timeline
        .transmissions
        .values()
        .any(|it| it.lost.is_some() && it.sent > decremented_at);
    Some(Cause {
        support: Support::Sum.provided(has_increment && !has_losses && missing.len() > 1),
        operation: Some(read),
        message: Some(*message),
        evidence: vec![first.request, *message, op_messages.request, reply],
        ..Cause::possible(CauseKind::TotalsMerged, "pn-counter", sentence)
    })
}

/// Explains a read that equals the sum of each node's peak count. The peak is the count with the largest value, or with
/// the largest absolute value. This happens if nodes merge by a maximum although counts also decrease.
fn explain_kept_peaks(timeline: &Timeline<'_>, read: usize, value: i128) -> Option<Cause> {
    let history = &timeline.run.history;
    // For each node, its running count after each add, with the index of that add.
    let mut counts: BTreeMap<u16, Vec<(i128, usize)>> = BTreeMap::new();
    for (operation, op) in history.iter().enumerate().filter(|(_, op)| op.is_ok()) {
        let Some(delta) = op.delta() else { continue };
        let counts = counts.entry(op.node).or_default();
        counts.push((
            counts.last().map_or(0, |(count, _)| *count) + i128::from(delta),
            operation,
        ));
    }

    // Of counts with equal `size`, the first one is the peak.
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
    let op_messages = timeline.operations[read];
    let reply = op_messages.reply.map(|(id, _)| id);
    Some(Cause {
        operation: Some(read),
        message: reply,
        evidence: [timeline.operations[add].request, op_messages.request]
            .into_iter()
            .chain(reply)
            .collect(),
        ..Cause::possible(CauseKind::TotalsMerged, "pn-counter", sentence)
    })
}

/// Extends the `certain` losses with changes from `last`, the final ones before a crash, until `fits` accepts the sum
/// of the added ones. Returns `None` if it never does. `certain` is in the order of the history.
fn extend_until_fits(
    certain: &[AckedChange],
    last: &[AckedChange],
    delta: impl Fn(&AckedChange) -> i128,
    fits: impl Fn(i128) -> bool,
) -> Option<Vec<AckedChange>> {
    let is_new = |change: &&AckedChange| {
        certain
            .binary_search_by_key(&change.operation, |known| known.operation)
            .is_err()
    };

    let mut changes = Vec::new();
    let mut sum = 0;
    for change in last.iter().filter(is_new) {
        changes.push(*change);
        sum += delta(change);
        if fits(sum) {
            changes.extend(certain);
            changes.sort_by_key(|change| change.operation);
            return Some(changes);
        }
    }
    None
}

/// A numeric field of a kind of message: the message's type and the field's name.
type Field = (String, String);

/// The numbers that a reader received from its peers in one field of one type of message. It is used for nodes that
/// send deltas and add up whatever arrives.
#[derive(Debug)]
struct ReceivedNumbers {
    read: usize,
    value: i128,
    /// The messages that arrived, by sender and number. A message that arrived twice is listed twice.
    arrived: BTreeMap<(u16, i128), Vec<u64>>,
    /// The messages that were lost, by sender and number.
    lost: BTreeMap<(u16, i128), Vec<u64>>,
}

impl ReceivedNumbers {
    /// Finds the field whose sum over all messages, together with the node's own adds, equals the value read.
    fn find(timeline: &Timeline<'_>, read: usize, value: i128) -> Option<Self> {
        let node = timeline.run.history[read].node;
        let (_, replied) = timeline.operations[read].reply?;
        let incarnation = timeline.incarnation(node, replied);
        let in_incarnation =
            |at: &usize| *at < replied && timeline.incarnation(node, *at) == incarnation;
        let adds = timeline.run.history.iter().zip(&timeline.operations);
        let own = adds.filter(|(op, op_messages)| {
            op.node == node && op_messages.received.is_some_and(|at| in_incarnation(&at))
        });
        let own: i128 = own.filter_map(|(op, _)| op.delta()).map(i128::from).sum();

        let mut by_field: BTreeMap<Field, Self> = BTreeMap::new();
        for (id, transmission) in &timeline.transmissions {
            let Endpoint::Node(from) = transmission.from else {
                continue;
            };
            if transmission.to != Endpoint::Node(node) {
                continue;
            }
            let (kind, numbers) = timeline.run.bodies.integer_fields(*id)?;
            let arrivals = transmission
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
                if transmission.lost.is_some() {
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
        // How often each delta of each sender should have arrived.
        let mut expected: BTreeMap<(u16, i128), i128> = BTreeMap::new();
        for op in timeline
            .run
            .history
            .iter()
            .filter(|op| op.is_ok() && op.node != reader)
        {
            if let Some(delta) = op.delta().filter(|delta| *delta != 0) {
                *expected.entry((op.node, delta.into())).or_default() += 1;
            }
        }
        for key in self.arrived.keys().filter(|(_, number)| *number != 0) {
            expected.entry(*key).or_default();
        }

        let surplus =
            |key: &(u16, i128)| self.arrived.get(key).map_or(0, Vec::len) as i128 - expected[key];
        let difference: i128 = expected.keys().map(|key| surplus(key) * key.1).sum();
        if difference == 0 || !acceptable.contains(self.value - difference) {
            return None;
        }

        let total = |sign: i128| {
            expected
                .keys()
                .map(|key| (sign * surplus(key)).max(0))
                .sum::<i128>()
        };
        let missing = total(-1);
        let extra = total(1);
        let count = |number: i128| usize::try_from(number).unwrap_or(usize::MAX);
        if missing > extra {
            let lost = expected
                .keys()
                .filter(|key| surplus(key) < 0)
                .find_map(|key| self.lost.get(key)?.first())?;
            return self.message_lost(timeline, *lost, count(missing));
        }

        let twice = expected
            .keys()
            .filter(|key| surplus(key) > 0)
            .filter_map(|key| first_duplicate(timeline, self.arrived.get(key)?, expected[key]))
            .min_by_key(|(_, second)| *second)?;
        self.counted_twice(timeline, twice, count(extra))
    }

    /// Builds the cause for a lost `message`. `count` is the number of missing deltas.
    fn message_lost(&self, timeline: &Timeline<'_>, message: u64, count: usize) -> Option<Cause> {
        let transmission = timeline.transmissions.get(&message)?;
        let sentence = format!(
            "{} adds up the numbers it receives, but `{}` from {} never arrived ({}), and neither did a retry{}",
            transmission.to,
            timeline.run.trace[transmission.sent].label,
            transmission.from,
            loss_reason(transmission.lost?),
            first_of_suffix(count)
        );
        Some(self.build_cause(timeline, CauseKind::MessageLost, sentence, &[message]))
    }

    /// Builds the cause for a delta that arrived in both messages. `count` is the number of surplus deltas.
    fn counted_twice(
        &self,
        timeline: &Timeline<'_>,
        (first, second): (u64, u64),
        count: usize,
    ) -> Option<Cause> {
        let one = timeline.transmissions.get(&first)?;
        let other = timeline.transmissions.get(&second)?;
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
            first_of_suffix(count)
        );
        let delivery = other.received.get(usize::from(first == second));
        Some(Cause {
            delivered_at: delivery.map(|at| timeline.run.trace[*at].at),
            ..self.build_cause(timeline, CauseKind::DoneTwice, sentence, &[first, second])
        })
    }

    /// Builds a verified cause whose decisive message is the last of `messages`.
    fn build_cause(
        &self,
        timeline: &Timeline<'_>,
        kind: CauseKind,
        sentence: String,
        messages: &[u64],
    ) -> Cause {
        let op_messages = timeline.operations[self.read];
        let reply = op_messages.reply.map(|(id, _)| id);
        Cause {
            kind,
            sentence,
            support: Support::Sum,
            lesson: "g-counter",
            operation: Some(self.read),
            message: messages.last().copied(),
            evidence: messages
                .iter()
                .copied()
                .chain([op_messages.request])
                .chain(reply)
                .collect(),
            requests: Vec::new(),
            delivered_at: None,
        }
    }
}

/// The ids of the earliest pair of equal messages. They are the same id if the network delivered a message twice.
/// If several are `expected`, equal messages can belong to equal adds, so only such a delivery counts.
/// `messages` is in ascending order.
fn first_duplicate(
    timeline: &Timeline<'_>,
    messages: &[u64],
    expected: i128,
) -> Option<(u64, u64)> {
    let bodies = &timeline.run.bodies;
    let mut by_body = BTreeMap::new();
    let mut previous = None;
    messages.iter().find_map(|&second| {
        let body = bodies.evidence(second).filter(|_| expected <= 1);
        let equal = body.and_then(|body| by_body.insert(body, second));
        let same = previous.replace(second).filter(|first| *first == second);
        Some((equal.or(same)?, second))
    })
}
