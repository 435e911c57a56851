//! Checks of every read of a set, which Maelstrom lacks.
//!
//! Reads show hundreds of elements each, so the elements are numbered once. A read is then a list of flags, one for
//! each element.

use std::collections::{BTreeMap, BTreeSet};

use quipu_maelstrom::to_json;
use quipu_node::{Time, Value};

use crate::check::reads::agreement;
use crate::check::{ReadCheck, ReadCheckName};
use crate::history::Operation;
use crate::workload::element_of;

/// A time that is never reached.
const NEVER: Time = Time::from_nanos(u64::MAX);

/// The checks of every read of a set.
pub(in crate::workload) fn check(history: &[Operation]) -> Vec<ReadCheck> {
    let mut bounds = ReadCheck::new(ReadCheckName::Bounds);
    let mut own_writes = ReadCheck::new(ReadCheckName::ReadYourWrites);
    let mut monotonic = ReadCheck::new(ReadCheckName::Monotonic);
    let mut refusals = ReadCheck::new(ReadCheckName::Refusals);
    let reads = Read::all(history);
    let elements = Elements::new(history, &reads);

    // The end of the first read that showed each element, by node.
    let mut seen: BTreeMap<u16, Vec<Time>> = BTreeMap::new();
    // The indeterminate elements that each final read shows. A read that lacks an acknowledged element is left out,
    // because it is wrong anyway.
    let mut finals = Vec::new();
    for read in &reads {
        let Read { index, op, .. } = *read;
        let is_shown = elements.presence_flags(&read.ids);
        bounds.record(index, elements.describe_unexpected(read));

        let shown_refused = elements
            .refused
            .iter()
            .find(|(position, _)| is_shown[**position]);
        refusals.record(
            index,
            shown_refused.map(|(position, by)| {
                format!(
                    "n{} shows {}, which n{by} had refused",
                    op.node, elements.ids[*position]
                )
            }),
        );

        let own = elements
            .acknowledged
            .get(&op.node)
            .map_or(&[][..], Vec::as_slice);
        let mut own = own.iter().take_while(|(at, _)| *at < op.invoked);
        let missing = own
            .find(|(_, position)| !is_shown[*position])
            .map(|(_, position)| elements.ids[*position]);
        own_writes.record(
            index,
            missing.map(|id| {
                format!(
                    "a read at n{} lacks element {id}, which it had acknowledged",
                    op.node
                )
            }),
        );

        let seen = seen
            .entry(op.node)
            .or_insert_with(|| vec![NEVER; elements.ids.len()]);
        let gone = seen
            .iter()
            .zip(&is_shown)
            .position(|(at, is_shown)| *at < op.invoked && !is_shown);
        monotonic.record(
            index,
            gone.map(|position| {
                format!(
                    "a read at n{} lacks element {}, which an earlier read there returned",
                    op.node, elements.ids[position]
                )
            }),
        );
        for (at, _) in seen
            .iter_mut()
            .zip(&is_shown)
            .filter(|(_, is_shown)| **is_shown)
        {
            *at = op.completed.min(*at);
        }

        let has_all_acknowledged = || {
            elements
                .indeterminate
                .iter()
                .zip(&is_shown)
                .all(|(indeterminate, shown)| *indeterminate || *shown)
        };
        if op.is_final && has_all_acknowledged() {
            let indeterminate = (0..is_shown.len())
                .filter(|position| is_shown[*position] && elements.indeterminate[*position]);
            finals.push((index, op.node, indeterminate.collect::<Vec<_>>()));
        }
    }

    let all_finals: Vec<_> = reads
        .iter()
        .filter(|read| read.op.is_final)
        .map(|read| &read.ids)
        .collect();
    [bounds, own_writes, refusals, monotonic]
        .into_iter()
        .chain(agreement(finals, &all_finals))
        .collect()
}

/// A successful read.
struct Read<'a> {
    index: usize,
    op: &'a Operation,
    shown: &'a [Value],
    /// The shown elements in ascending order, each once.
    ids: Vec<u64>,
}

impl<'a> Read<'a> {
    /// All successful reads in the order of their invocations.
    fn all(history: &'a [Operation]) -> Vec<Self> {
        let read = |(index, op): (usize, &'a Operation)| {
            let shown = op.elements()?;
            Some(Self {
                index,
                op,
                shown,
                ids: ids(shown),
            })
        };
        let mut reads: Vec<_> = history.iter().enumerate().filter_map(read).collect();
        reads.sort_by_key(|read| read.op.invoked);
        reads
    }
}

/// The elements among the shown values, in ascending order, each once.
pub(super) fn ids(shown: &[Value]) -> Vec<u64> {
    let mut ids: Vec<_> = shown.iter().filter_map(element_of).collect();
    ids.sort_unstable();
    ids.dedup();
    ids
}

/// The elements of a history, each with a position in the lists.
struct Elements {
    /// In ascending order.
    ids: Vec<u64>,
    /// The invocation of each element's add; `NEVER` if there was none.
    invoked: Vec<Time>,
    /// True if no add of the element was acknowledged.
    indeterminate: Vec<bool>,
    /// The positions of refused elements, with the node that refused each.
    refused: BTreeMap<usize, u16>,
    /// For each node, the positions of the elements that it acknowledged, in order of time.
    acknowledged: BTreeMap<u16, Vec<(Time, usize)>>,
}

impl Elements {
    fn new(history: &[Operation], reads: &[Read<'_>]) -> Self {
        let mut adds: Vec<_> = history
            .iter()
            .filter_map(|op| op.element().map(|id| (op, id)))
            .collect();
        adds.sort_by_key(|(op, _)| op.completed);
        let added: BTreeSet<u64> = adds.iter().map(|(_, id)| *id).collect();
        let mut ids: Vec<u64> = added.into_iter().collect();

        let unknown = reads.iter().flat_map(|read| {
            positions(&ids, &read.ids)
                .zip(&read.ids)
                .filter(|(position, _)| position.is_none())
                .map(|(_, id)| *id)
        });
        let unknown: BTreeSet<u64> = unknown.collect();
        ids.extend(unknown);
        ids.sort_unstable();

        let mut elements = Self {
            invoked: vec![NEVER; ids.len()],
            indeterminate: vec![true; ids.len()],
            refused: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            ids,
        };
        for (op, id) in adds {
            let Ok(position) = elements.ids.binary_search(&id) else {
                continue;
            };
            elements.invoked[position] = op.invoked;
            if op.is_rejected() {
                elements.refused.insert(position, op.node);
            }
            if op.is_ok() {
                elements.indeterminate[position] = false;
                elements
                    .acknowledged
                    .entry(op.node)
                    .or_default()
                    .push((op.completed, position));
            }
        }
        elements
    }

    /// For each element, true if it is among `ids`.
    fn presence_flags(&self, ids: &[u64]) -> Vec<bool> {
        let mut flags = vec![false; self.ids.len()];
        positions(&self.ids, ids)
            .flatten()
            .for_each(|position| flags[position] = true);
        flags
    }

    /// Finds a value that the read shows twice, or that nobody had added by then.
    fn describe_unexpected(&self, read: &Read<'_>) -> Option<String> {
        let is_known = |position: usize| self.invoked[position] <= read.op.completed;
        // Nothing was left out of the ids, so every value is an element and is shown once.
        let is_plain = read.ids.len() == read.shown.len();
        if is_plain && positions(&self.ids, &read.ids).flatten().all(is_known) {
            return None;
        }

        let mut sorted: Vec<&Value> = read.shown.iter().collect();
        sorted.sort();
        if let Some([twice, _]) = sorted.array_windows().find(|[one, next]| one == next) {
            return Some(format!("n{} shows {} twice", read.op.node, to_json(twice)));
        }

        let is_unknown = |value: &&Value| {
            let position = element_of(value).and_then(|id| self.ids.binary_search(&id).ok());
            !position.is_some_and(is_known)
        };
        let unknown = read.shown.iter().find(is_unknown)?;
        Some(format!(
            "n{} shows {}, which had not been added by then",
            read.op.node,
            to_json(unknown)
        ))
    }
}

/// The position in `all` of each of `ids`, if it is there. Both must be sorted, so that one pass through `all` is
/// enough.
fn positions(all: &[u64], ids: &[u64]) -> impl Iterator<Item = Option<usize>> {
    let mut position = 0;
    ids.iter().map(move |id| {
        while all.get(position).is_some_and(|next| next < id) {
            position += 1;
        }
        (all.get(position) == Some(id)).then_some(position)
    })
}
