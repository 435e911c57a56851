//! Removes nodes from a failing run.

use std::collections::{BTreeMap, BTreeSet};

use quipu_sim::Fault;

use super::{ScriptedRun, Search};
use crate::history::Options;
use crate::run::fault_nodes::{nodes_of, renumbered};

impl Search<'_> {
    /// Removes the nodes without a client, and then others, down to two.
    pub(super) fn drop_nodes(&mut self) {
        let ScriptedRun {
            options, script, ..
        } = &self.best;
        let idle = options.idle_nodes;
        let workers = script.operations.iter().map(|op| op.worker);
        let workers = workers.chain(script.final_reads.iter().copied());
        let used = workers.map(|worker| options.node_of(worker)).collect();
        self.try_nodes(used);
        self.try_nodes(BTreeSet::from([idle, idle + 1]));

        for node in (idle..self.best.options.node_count).rev() {
            let count = self.best.options.node_count;
            if count > idle + 2 {
                self.try_nodes((idle..count).filter(|other| *other != node).collect());
            }
        }
    }

    /// Tries the run on the idle nodes and the `kept` ones, which take over the operations of the others. No node gets
    /// further clients, because overlapping requests could expose a different bug.
    fn try_nodes(&mut self, mut kept: BTreeSet<u16>) {
        let options = &self.best.options;
        let idle = options.idle_nodes;
        kept.extend(0..idle);
        let count = u16::try_from(kept.len()).unwrap_or(u16::MAX).max(idle + 1);
        if count >= options.node_count {
            return;
        }

        // The j-th worker of a node becomes the j-th worker of its successor.
        let numbers: BTreeMap<u16, u16> = kept.into_iter().zip(0..).collect();
        let [old_count, new_count] =
            [options.node_count, count].map(|nodes| u32::from(nodes - idle));
        let mut concurrency = new_count;
        let mut renumber = |worker: &mut u32| {
            let node = options.node_of(*worker);
            let successor = u32::from(numbers.get(&node).unwrap_or(&node) - idle) % new_count;
            *worker = successor + *worker / old_count * new_count;
            concurrency = concurrency.max(*worker + 1);
        };

        let mut script = self.best.script.clone();
        for op in &mut script.operations {
            renumber(&mut op.worker);
        }
        script.final_reads.iter_mut().for_each(renumber);
        let mut readers = BTreeSet::new();
        script.final_reads.retain(|reader| readers.insert(*reader));

        script.faults.retain_mut(|timed| {
            let is_global = nodes_of(&timed.fault).is_empty();
            timed.fault = renumbered(&timed.fault, &numbers);
            match &timed.fault {
                Fault::Partition(partition) => partition.cuts().next().is_some(),
                fault => is_global || !nodes_of(fault).is_empty(),
            }
        });

        let options = Options {
            node_count: count,
            concurrency,
            ..options.clone()
        };
        self.try_candidate(options, script);
    }
}
