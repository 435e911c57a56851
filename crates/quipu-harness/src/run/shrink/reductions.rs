//! Removes operations, faults and waiting time from a failing run.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Search;
use crate::history::{Action, LatencyDistribution, Operation, Outcome, Script, Workload};

/// The interval between operations that need not overlap.
const INTERVAL: Duration = Duration::from_millis(20);

/// The interval between operations that must overlap.
const RACE_INTERVAL: Duration = Duration::from_millis(1);

/// A pause that is long enough for a round of typical gossip.
const GOSSIP_PAUSE: Duration = Duration::from_millis(300);

/// The number of pieces into which the first pass splits a list at most. Finer cuts of a long run cost too much.
const MAX_PIECES: usize = 32;

/// The number of keys that are tried alone.
const MAX_KEYS: usize = 4;

impl Search<'_> {
    /// Applies all reductions until none of them makes the run smaller. Those that make later runs cheaper come first,
    /// and those that make a failure rarer come last.
    pub(super) fn minimize(&mut self) {
        while !self.is_exhausted() {
            let before = self.best.clone();
            self.drop_ineffective_operations();
            self.keep_one_key();
            self.try_options_change(|options| (options.loss, options.duplicate) = (0.0, 0.0));
            self.drop_nodes();
            self.shorten_pauses();
            self.drop_operations();
            self.drop_faults();
            self.drop_final_reads();
            self.replace_last_poll();
            self.shorten_operations();
            self.simplify_amounts();

            if self.best.script.operations.len() == before.script.operations.len() {
                self.simplify_network();
                self.simplify_times();
            }
            if self.best == before {
                break;
            }
        }
    }

    /// Drops all operations that changed nothing at once: with the reads, or else without them.
    fn drop_ineffective_operations(&mut self) {
        let ineffective: Vec<bool> = self.history.iter().map(is_ineffective).collect();
        for keeps_reads in [false, true] {
            let mut ineffective = ineffective.iter();
            let is_dropped = self.try_script_change(|script| {
                script.operations.retain(|op| {
                    ineffective.next() != Some(&true)
                        && op.action != Action::Add(0)
                        && (keeps_reads || op.action != Action::Read)
                });
            });
            if is_dropped {
                return;
            }
        }
    }

    /// Drops the operations on all keys but one. Tries the busiest keys.
    fn keep_one_key(&mut self) {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for key in self
            .best
            .script
            .operations
            .iter()
            .filter_map(|op| key_of(&op.action))
        {
            *counts.entry(key).or_default() += 1;
        }
        let mut keys: Vec<_> = counts.into_iter().filter(|(_, count)| *count > 1).collect();
        keys.sort_by_key(|(_, count)| Reverse(*count));

        for (key, _) in keys.into_iter().take(MAX_KEYS) {
            let is_kept = |action: &Action| key_of(action).is_none_or(|other| other == key);
            if self.try_script_change(|script| script.operations.retain(|op| is_kept(&op.action))) {
                return;
            }
        }
    }

    /// Shortens the pauses between operations and faults, and keeps their order.
    fn shorten_pauses(&mut self) {
        for longest in [INTERVAL, GOSSIP_PAUSE] {
            self.try_script_change(|script| limit_pauses(script, longest));
        }
    }

    fn drop_faults(&mut self) {
        self.drop_from(
            |script| script.faults.len(),
            |script, from, to| drop(script.faults.drain(from..to)),
        );
    }

    /// Drops final reads. Sets and broadcasts keep one, because their last read decides the verdict, and a read during
    /// the load may come too early to show everything.
    fn drop_final_reads(&mut self) {
        let options = self.best.options.clone();
        let mut nodes = BTreeSet::new();
        self.try_script_change(|script| {
            script
                .final_reads
                .retain(|reader| nodes.insert(options.node_of(*reader)));
        });

        if matches!(
            self.best.options.workload,
            Workload::GSet | Workload::Broadcast
        ) {
            return self.drop_from(
                |script| script.final_reads.len().saturating_sub(1),
                |script, from, to| drop(script.final_reads.drain(from + 1..=to)),
            );
        }

        self.drop_from(
            |script| script.final_reads.len(),
            |script, from, to| drop(script.final_reads.drain(from..to)),
        );
    }

    fn drop_operations(&mut self) {
        self.drop_from(
            |script| script.operations.len(),
            |script, from, to| drop(script.operations.drain(from..to)),
        );

        // An operation may be needed only for its effect on the timing of a narrow race. Widen the race instead.
        if self.tries > 1 {
            self.drop_from(
                |script| script.operations.len(),
                |script, from, to| {
                    script.operations.drain(from..to);
                    limit_pauses(script, RACE_INTERVAL);
                },
            );
        }
    }

    /// Delta debugging: drops ever smaller pieces of a list, from its end, while the rest still fails.
    fn drop_from(&mut self, len: fn(&Script) -> usize, drop_range: fn(&mut Script, usize, usize)) {
        let mut piece = len(&self.best.script);
        let max_pieces = MAX_PIECES * self.tries as usize;
        while piece > len(&self.best.script) / max_pieces && !self.is_exhausted() {
            let mut end = len(&self.best.script);
            while end > 0 {
                let start = end.saturating_sub(piece);
                self.try_script_change(|script| drop_range(script, start, end));
                end = start;
            }
            piece = (piece / 2).min(len(&self.best.script).div_ceil(2));
        }
    }

    /// Replaces the last operation by a final read, if it is a poll of Kafka-style logs. A final read needs no
    /// assigned logs, so earlier operations may become unnecessary.
    fn replace_last_poll(&mut self) {
        let last = self.best.script.operations.last();
        if let Some(worker) = last
            .filter(|last| last.action == Action::Poll)
            .map(|last| last.worker)
        {
            self.try_script_change(|script| {
                script.operations.pop();
                script.final_reads = vec![worker];
            });
        }
    }

    /// Drops single operations of transactions, and single logs that a client reads.
    fn shorten_operations(&mut self) {
        for index in 0..self.best.script.operations.len() {
            let parts = match &self.best.script.operations[index].action {
                Action::Transact(parts) => parts.len(),
                Action::Assign { keys, .. } => keys.len(),
                _ => continue,
            };
            for part in (0..parts).rev() {
                self.try_script_change(|script| match &mut script.operations[index].action {
                    Action::Transact(parts) if parts.len() > 1 => drop(parts.remove(part)),
                    Action::Assign { keys, .. } if keys.len() > 1 => drop(keys.remove(part)),
                    _ => {}
                });
            }
        }
    }

    /// Turns off message loss, duplication and latency.
    fn simplify_network(&mut self) {
        self.try_options_change(|options| options.loss = 0.0);
        self.try_options_change(|options| options.duplicate = 0.0);
        self.try_options_change(|options| {
            options.latency = 0;
            options.latency_dist = LatencyDistribution::Constant;
        });
    }

    /// Tries equal intervals between operations, and a shorter time limit.
    fn simplify_times(&mut self) {
        if self.best.script.faults.is_empty() {
            self.try_script_change(|script| {
                for (operation, index) in script.operations.iter_mut().zip(0..) {
                    operation.at = INTERVAL * index;
                }
            });
        }

        let script = &self.best.script;
        let last_operation = script.operations.last().map(|last| last.at);
        let last_fault = script.faults.last().map(|last| last.at);
        let seconds = last_operation.max(last_fault).unwrap_or_default().as_secs() + 1;
        if seconds < self.best.options.time_limit {
            self.try_options_change(|options| options.time_limit = seconds);
        }
    }
}

/// Shortens each pause between operations and faults to at most `longest`.
fn limit_pauses(script: &mut Script, longest: Duration) {
    let mut times: Vec<_> = script.operations.iter_mut().map(|op| &mut op.at).collect();
    times.extend(script.faults.iter_mut().map(|timed| &mut timed.at));
    times.sort();

    let mut old = Duration::ZERO;
    let mut new = Duration::ZERO;
    for at in times {
        new += at.saturating_sub(old).min(longest);
        old = std::mem::replace(at, new);
    }
}

/// True if an operation was refused, or found nothing to remove.
fn is_ineffective(op: &Operation) -> bool {
    let is_removal = matches!(op.action, Action::RemoveElement(_) | Action::RemoveItem(_));
    matches!(op.outcome, Outcome::Fail(_))
        || is_removal && op.change().is_some_and(|change| change.removed.is_empty())
}

/// The element, product, register, counter or log of an action that concerns only one.
fn key_of(action: &Action) -> Option<String> {
    match action {
        Action::AddElement(key)
        | Action::RemoveElement(key)
        | Action::ReadKey(key)
        | Action::WriteKey { key, .. }
        | Action::SwapKey { key, .. }
        | Action::Send { key, .. }
        | Action::Count { key, .. } => Some(key.to_string()),
        Action::AddItem { product, .. }
        | Action::SetQuantity { product, .. }
        | Action::RemoveItem(product) => Some(product.clone()),
        _ => None,
    }
}
