//! The changes that nodes made to a counter's keys, each matched with the add that caused it.
//!
//! A change whose size equals that of an add in progress at its node belongs to that add. If a write matches the add
//! only when computed from a value that its node had seen earlier, it overwrote the changes made since. A change that
//! matches only an add already carried out repeated that add.

use std::collections::BTreeMap;

use quipu_node::KvRequest;

use super::reading::number;
use super::stale::{Key, key_of, last_change};
use super::timeline::{Exchange, Timeline};

/// The mistakes among the changes of some keys.
#[derive(Debug, Default)]
pub(super) struct Changes<'a> {
    pub(super) lost: Vec<Lost<'a>>,
    pub(super) again: Vec<RepeatedAdd<'a>>,
}

/// A write that replaced changes unknown to its node, or that repeated the value they had led to.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lost<'a> {
    pub(super) write: Exchange<'a>,
    /// The last of the changes that it overwrote.
    pub(super) victim: Exchange<'a>,
    /// The exchange that showed the writer the value that it started from. None if the writer lost its memory in a
    /// restart and started from 0.
    pub(super) seen: Option<Exchange<'a>>,
    /// The value that the write started from.
    pub(super) base: i128,
    /// The sum of the changes that it overwrote.
    pub(super) amount: i128,
}

/// An add that changed the store twice.
#[derive(Clone, Copy, Debug)]
pub(super) struct RepeatedAdd<'a> {
    pub(super) operation: usize,
    pub(super) first: Exchange<'a>,
    pub(super) second: Exchange<'a>,
    pub(super) amount: i128,
    /// False if another add of the same size was in progress at the node, so that the two may be confused.
    pub(super) clear: bool,
}

/// An add, as seen by its node.
#[derive(Clone, Copy, Debug)]
struct PendingAdd<'a> {
    operation: usize,
    delta: i128,
    received: usize,
    replied: Option<usize>,
    done: Option<Exchange<'a>>,
}

impl<'a> Changes<'a> {
    /// Matches the changes of `keys` with the adds of the history.
    pub(super) fn of(timeline: &Timeline<'a>, keys: &[Key<'_>]) -> Self {
        let mut adds = adds(timeline);
        let mut changes = Self::default();
        for exchange in &timeline.exchanges {
            let is_meant =
                key_of(exchange).is_some_and(|key| keys.contains(&(exchange.service, key)));
            // A write that changes nothing may be a lost add, if another add had produced the same sum.
            let is_write = matches!(exchange.seen.request, KvRequest::Write { .. });
            if is_meant && (exchange.seen.changed || is_write) {
                changes.match_change(timeline, exchange, adds.entry(exchange.node).or_default());
            }
        }
        changes
    }

    /// Matches one change with an add of its node, and records it if it is repeated or overwrites others.
    fn match_change(
        &mut self,
        timeline: &Timeline<'a>,
        exchange: &Exchange<'a>,
        adds: &mut [PendingAdd<'a>],
    ) {
        let held = exchange.seen.held.as_ref();
        let (Some(from), Some(to)) = (number(held), number(exchange.put().or(held))) else {
            return;
        };

        let asked = timeline.request_sent_at(exchange);
        let begun = adds.partition_point(|add| add.received < asked);
        // Few adds are in progress at a time, and they are among the last that began.
        let recent = &mut adds[begun.saturating_sub(MAX_IN_FLIGHT)..begun];
        let is_open = |add: &PendingAdd<'_>| add.replied.is_none_or(|replied| replied > asked);
        // An add of 0 explains only one write of an unchanged value.
        let is_spent = |add: &PendingAdd<'_>| add.delta == 0 && add.done.is_some();

        if let Some(add) =
            best_matching_add(recent, to - from, |add| is_open(add) && !is_spent(add))
        {
            let same = recent
                .iter()
                .filter(|add| is_open(add) && add.delta == to - from)
                .count();
            let add = &mut recent[add];
            match add.done {
                None => add.done = Some(*exchange),
                Some(first) => self.again.push(RepeatedAdd {
                    operation: add.operation,
                    first,
                    second: *exchange,
                    amount: add.delta,
                    clear: same == 1,
                }),
            }
            return;
        }

        if !matches!(exchange.seen.request, KvRequest::Write { .. }) {
            return;
        }
        let known = recent
            .iter_mut()
            .filter(|add| is_open(add) && !is_spent(add))
            .find_map(|add| {
                let base = to - add.delta;
                Some((add, base, base_of(timeline, exchange, base, asked)?))
            });

        let key = key_of(exchange).map(|key| (exchange.service, key));
        let victim = key.and_then(|key| last_change(timeline, key, exchange.served));
        let Some(&victim) = victim else { return };
        if let Some((add, base, seen)) = known {
            add.done.get_or_insert(*exchange);
            self.lost.push(Lost {
                write: *exchange,
                victim,
                seen,
                base,
                amount: from - base,
            });
        } else if matches!(base_of(timeline, exchange, 0, asked), Some(None)) {
            // A restarted node resets the key, or writes what it has counted since.
            self.lost.push(Lost {
                write: *exchange,
                victim,
                seen: None,
                base: 0,
                amount: from,
            });
        }
    }
}

/// Maximum number of adds in progress at one node that are considered.
const MAX_IN_FLIGHT: usize = 128;

/// The adds of each node in the order of arrival.
fn adds<'a>(timeline: &Timeline<'a>) -> BTreeMap<u16, Vec<PendingAdd<'a>>> {
    let mut adds: BTreeMap<u16, Vec<PendingAdd<'a>>> = BTreeMap::new();
    for (operation, (op, asked)) in timeline
        .run
        .history
        .iter()
        .zip(&timeline.operations)
        .enumerate()
    {
        if let (Some(delta), Some(received)) = (op.delta(), asked.received) {
            let replied = asked.reply.map(|(_, replied)| replied);
            let add = PendingAdd {
                operation,
                delta: delta.into(),
                received,
                replied,
                done: None,
            };
            adds.entry(op.node).or_default().push(add);
        }
    }
    for adds in adds.values_mut() {
        adds.sort_by_key(|add| add.received);
    }
    adds
}

/// Returns the index of the open add of `delta` that best explains a change: the first that has not changed the store
/// yet, or else the last that has.
fn best_matching_add(
    adds: &[PendingAdd<'_>],
    delta: i128,
    is_open: impl Fn(&PendingAdd<'_>) -> bool,
) -> Option<usize> {
    let fits = |index: &usize| is_open(&adds[*index]) && adds[*index].delta == delta;
    let fresh = (0..adds.len())
        .filter(fits)
        .find(|index| adds[*index].done.is_none());
    fresh.or_else(|| (0..adds.len()).rev().find(fits))
}

/// The exchange from which a node took `value` as the content of the key: one that showed it or wrote it. `Some(None)`
/// if `value` is 0 and the node has restarted since it last asked for the key. `None` if nothing explains the value.
#[expect(
    clippy::option_option,
    reason = "unexplained, explained by nothing read, or by an exchange"
)]
fn base_of<'a>(
    timeline: &Timeline<'a>,
    exchange: &Exchange<'a>,
    value: i128,
    moment: usize,
) -> Option<Option<Exchange<'a>>> {
    let earlier = timeline
        .exchanges
        .partition_point(|other| other.served < moment);
    let own = timeline.exchanges[..earlier]
        .iter()
        .rev()
        .filter(|other| other.node == exchange.node);
    let incarnation = timeline.incarnation(exchange.node, moment);
    let in_incarnation =
        |other: &&Exchange<'a>| timeline.incarnation(exchange.node, other.served) == incarnation;
    let same_key = own
        .filter(|other| key_of(other) == key_of(exchange))
        .take_while(in_incarnation);

    let mut known = same_key.take(MAX_IN_FLIGHT).peekable();
    if known.peek().is_none() {
        return (incarnation > 0 && value == 0).then_some(None);
    }
    let shows = |other: &&Exchange<'a>| {
        let shown = other.put().or(other.seen.held.as_ref());
        number(shown) == Some(value)
            && timeline
                .answer_received_at(other)
                .is_some_and(|known| known < moment)
    };
    known.find(shows).copied().map(Some)
}
