//! The changes that nodes made to a counter's keys, each matched with the add that caused it.
//!
//! A change whose size equals that of an add in progress at its node belongs to that add. If a write matches the add
//! only when computed from a value that its node had seen earlier, it overwrote the changes made since. A change that
//! matches only an add already carried out repeated that add.
//!
//! The *store* is the key-value service. Times such as `received` are moments in the trace. An add is
//! *open* while it is in progress at its node.

use std::collections::BTreeMap;

use quipu_node::KvRequest;

use super::reading::number;
use super::stale::{Key, key_of, last_change};
use super::timeline::{ServedRpc, Timeline};

/// The lost updates and repeated adds among the changes of some keys.
#[derive(Debug, Default)]
pub(super) struct WriteMistakes<'a> {
    pub(super) lost: Vec<OverwritingWrite<'a>>,
    pub(super) repeated: Vec<RepeatedAdd<'a>>,
}

/// A write that overwrote changes which its node had not seen. It may have left the value unchanged, if those changes
/// had led to the same number.
#[derive(Clone, Copy, Debug)]
pub(super) struct OverwritingWrite<'a> {
    pub(super) write: ServedRpc<'a>,
    /// The last of the changes that it overwrote.
    pub(super) overwritten: ServedRpc<'a>,
    /// The RPC that showed the writer the value that it started from. `None` if the writer lost its memory in a restart
    /// and started from 0.
    pub(super) base_rpc: Option<ServedRpc<'a>>,
    /// The value that the write started from.
    pub(super) base: i128,
    /// The sum of the changes that it overwrote. A write that undoes an earlier loss has the opposite amount.
    pub(super) amount: i128,
}

/// An add that changed the store twice.
#[derive(Clone, Copy, Debug)]
pub(super) struct RepeatedAdd<'a> {
    pub(super) operation: usize,
    pub(super) first: ServedRpc<'a>,
    pub(super) second: ServedRpc<'a>,
    pub(super) amount: i128,
    /// False if another add of the same size was in progress at the node, so that the two may be confused.
    pub(super) is_unambiguous: bool,
}

/// An add, as seen by its node.
#[derive(Clone, Copy, Debug)]
struct PendingAdd<'a> {
    operation: usize,
    delta: i128,
    received: usize,
    replied: Option<usize>,
    /// The first change of the store that was matched with this add.
    first_change: Option<ServedRpc<'a>>,
}

impl<'a> WriteMistakes<'a> {
    /// Matches the changes of `keys` with the adds of the history.
    pub(super) fn find(timeline: &Timeline<'a>, keys: &[Key<'_>]) -> Self {
        let mut adds = adds_by_node(timeline);
        let mut changes = Self::default();
        for rpc in &timeline.rpcs {
            let is_counter_key = key_of(rpc).is_some_and(|key| keys.contains(&(rpc.service, key)));
            // A write that changes nothing may be a lost add, if another add had produced the same sum.
            let is_write = matches!(rpc.observation.request, KvRequest::Write { .. });
            if is_counter_key && (rpc.observation.changed || is_write) {
                changes.match_change(timeline, rpc, adds.entry(rpc.node).or_default());
            }
        }
        changes
    }

    /// Matches one change with an add of its node, and records it if it is repeated or overwrites others.
    fn match_change(
        &mut self,
        timeline: &Timeline<'a>,
        rpc: &ServedRpc<'a>,
        adds: &mut [PendingAdd<'a>],
    ) {
        let held = rpc.observation.held.as_ref();
        let (Some(from), Some(to)) = (number(held), number(rpc.written_value().or(held))) else {
            return;
        };

        let sent_at = timeline.request_sent_at(rpc);
        let begun = adds.partition_point(|add| add.received < sent_at);
        // Few adds are in progress at a time, and they are among the last that began.
        let recent = &mut adds[begun.saturating_sub(MAX_IN_FLIGHT)..begun];
        let is_open = |add: &PendingAdd<'_>| add.replied.is_none_or(|replied| replied > sent_at);
        // An add of 0 explains only one write of an unchanged value.
        let is_spent = |add: &PendingAdd<'_>| add.delta == 0 && add.first_change.is_some();

        let is_write = matches!(rpc.observation.request, KvRequest::Write { .. });
        let is_candidate = |add: &PendingAdd<'_>| is_open(add) && !is_spent(add);
        let overwrite = overwriting_add(timeline, rpc, to, recent, |add| {
            is_write && is_candidate(add)
        });

        // A write of 2 over 1 can repeat `add 1`, but the first write for `add 2` is the simpler explanation.
        let is_first = |add: usize| recent[add].first_change.is_none();
        let exact = best_matching_add(recent, to - from, is_candidate)
            .filter(|add| is_first(*add) || !overwrite.is_some_and(|(other, _)| is_first(other)));
        if let Some(add) = exact {
            let same = recent
                .iter()
                .filter(|add| is_open(add) && add.delta == to - from)
                .count();
            let add = &mut recent[add];
            match add.first_change {
                None => add.first_change = Some(*rpc),
                Some(first) => self.repeated.push(RepeatedAdd {
                    operation: add.operation,
                    first,
                    second: *rpc,
                    amount: add.delta,
                    is_unambiguous: same == 1,
                }),
            }
            return;
        }

        if !is_write {
            return;
        }

        let key = key_of(rpc).map(|key| (rpc.service, key));
        let overwritten = key.and_then(|key| last_change(timeline, key, rpc.served_at));
        let Some(&overwritten) = overwritten else {
            return;
        };
        if let Some((add, base_rpc)) = overwrite {
            let base = to - recent[add].delta;
            recent[add].first_change.get_or_insert(*rpc);
            self.lost.push(OverwritingWrite {
                write: *rpc,
                overwritten,
                base_rpc,
                base,
                amount: from - base,
            });
        } else if let Some(Some(read)) = base_of(timeline, rpc, to, sent_at)
            && read.is_read()
            && !has_reread(timeline, &read, rpc)
        {
            // The node writes back what it has read, without an add.
            self.lost.push(OverwritingWrite {
                write: *rpc,
                overwritten,
                base_rpc: Some(read),
                base: to,
                amount: from - to,
            });
        } else if matches!(base_of(timeline, rpc, 0, sent_at), Some(None)) {
            // A restarted node resets the key, or writes what it has counted since.
            self.lost.push(OverwritingWrite {
                write: *rpc,
                overwritten,
                base_rpc: None,
                base: 0,
                amount: from,
            });
        }
    }
}

/// The number of a node's latest adds, and of its latest RPCs on a key, that are searched to explain a change.
const MAX_IN_FLIGHT: usize = 128;

/// The adds of each node in the order of arrival.
fn adds_by_node<'a>(timeline: &Timeline<'a>) -> BTreeMap<u16, Vec<PendingAdd<'a>>> {
    let mut adds: BTreeMap<u16, Vec<PendingAdd<'a>>> = BTreeMap::new();
    for (operation, (op, op_messages)) in timeline
        .run
        .history
        .iter()
        .zip(&timeline.operations)
        .enumerate()
    {
        if let (Some(delta), Some(received)) = (op.delta(), op_messages.received) {
            let replied = op_messages.reply.map(|(_, replied)| replied);
            let add = PendingAdd {
                operation,
                delta: delta.into(),
                received,
                replied,
                first_change: None,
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
        .find(|index| adds[*index].first_change.is_none());
    fresh.or_else(|| (0..adds.len()).rev().find(fits))
}

/// Returns the index of an open add that gives `written` from a value that its node has seen, and the RPC that showed that
/// value. Prefers an add that has not changed the store yet.
fn overwriting_add<'a>(
    timeline: &Timeline<'a>,
    write: &ServedRpc<'a>,
    written: i128,
    adds: &[PendingAdd<'a>],
    is_open: impl Fn(&PendingAdd<'_>) -> bool,
) -> Option<(usize, Option<ServedRpc<'a>>)> {
    let sent_at = timeline.request_sent_at(write);
    let with_base = |(index, add): (usize, &PendingAdd<'a>)| {
        let base_rpc = base_of(timeline, write, written.checked_sub(add.delta)?, sent_at)?;
        // A value from before the add is no plausible base if the node has read a newer one since.
        let is_outdated =
            |it: ServedRpc<'_>| it.served_at < add.received && has_reread(timeline, &it, write);
        (!base_rpc.is_some_and(is_outdated)).then_some((index, base_rpc))
    };

    let open = adds.iter().enumerate().filter(|(_, add)| is_open(add));
    open.filter_map(with_base)
        .min_by_key(|(index, _)| adds[*index].first_change.is_some())
}

/// Finds the RPC before `moment` from which the node of `rpc` learned that the key holds `value`: one that read or
/// wrote it. Returns `Some(None)` if `value` is 0 and the node has not used the key since its restart, and `None` if
/// nothing explains the value.
#[expect(
    clippy::option_option,
    reason = "unexplained, explained by nothing read, or by an exchange"
)]
fn base_of<'a>(
    timeline: &Timeline<'a>,
    rpc: &ServedRpc<'a>,
    value: i128,
    moment: usize,
) -> Option<Option<ServedRpc<'a>>> {
    let earlier = timeline
        .rpcs
        .partition_point(|other| other.served_at < moment);
    let own = timeline.rpcs[..earlier]
        .iter()
        .rev()
        .filter(|other| other.node == rpc.node);
    let incarnation = timeline.incarnation(rpc.node, moment);
    let in_incarnation =
        |other: &&ServedRpc<'a>| timeline.incarnation(rpc.node, other.served_at) == incarnation;
    let same_key = own
        .filter(|other| key_of(other) == key_of(rpc))
        .take_while(in_incarnation);

    let mut candidates = same_key.take(MAX_IN_FLIGHT).peekable();
    if candidates.peek().is_none() {
        return (incarnation > 0 && value == 0).then_some(None);
    }
    let shows = |other: &&ServedRpc<'a>| {
        let shown = other.written_value().or(other.observation.held.as_ref());
        number(shown) == Some(value)
            && timeline
                .answer_received_at(other)
                .is_some_and(|arrived_at| arrived_at < moment)
    };
    candidates.find(shows).copied().map(Some)
}

/// True if the writer read the key again after `base`, and got another value before it sent `write`.
fn has_reread(timeline: &Timeline<'_>, base: &ServedRpc<'_>, write: &ServedRpc<'_>) -> bool {
    let sent_at = timeline.request_sent_at(write);
    let known = base.written_value().or(base.observation.held.as_ref());
    let since = timeline
        .rpcs
        .partition_point(|it| it.served_at <= base.served_at);
    timeline.rpcs[since..]
        .iter()
        .take_while(|it| it.served_at < sent_at)
        .filter(|it| it.node == write.node && it.is_read() && key_of(it) == key_of(write))
        .filter(|it| it.observation.held.as_ref() != known)
        .any(|it| {
            timeline
                .answer_received_at(it)
                .is_some_and(|at| at < sent_at)
        })
}
