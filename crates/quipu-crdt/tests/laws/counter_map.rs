//! Counts by key: a count is the sum of the changes that no removal had seen.

use std::collections::BTreeMap;

use quipu_crdt::{PnCounterMap, ReplicaId};
use quipu_laws::{OperationId, Operations, Past};

use crate::kind::{Args, Command, Kind, in_force, number, unknown};

type Counts = BTreeMap<String, i128>;

impl Kind for PnCounterMap<String> {
    type View = Counts;

    const ALWAYS_JOINS: bool = false;

    fn commands() -> Vec<Command> {
        Command::all("add a 1, remove a, add a -2, add b 5, add a 0, add a 10, remove b, clear")
    }

    fn unspecified_commands() -> Vec<Command> {
        Command::all("purge, add-all 11 9 1, remove 17")
    }

    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        match args {
            ["add", key, change, _] => self.add(replica, key.into(), number(change)).ok(),
            ["remove", key, ..] => self.remove(replica, key).ok(),
            ["clear", ..] => self.clear(replica).ok(),
            ["purge", ..] => Some(self.purge()),
            _ => unknown(args),
        }
    }

    fn view(&self) -> Counts {
        let counts: Counts = self
            .into_iter()
            .map(|(key, count)| (key.clone(), count))
            .collect();
        assert_eq!(
            (self.len(), self.is_empty()),
            (counts.len(), counts.is_empty())
        );
        assert_eq!(
            self.contains_key("a").then(|| self.get("a")),
            counts.get("a").copied()
        );
        counts
    }

    fn specification(past: Past<'_, Command>) -> Counts {
        if past.is_causal() {
            return sums(in_force(past, removes));
        }

        let counted = knowledge_of(past.operations(), &deltas(past)).counted();
        sums(counted.iter().map(|id| past.record(id).operation.0))
    }
}

fn is_change(args: Args) -> bool {
    args[0] == "add" && args[2] != "0"
}

fn removes(later: Args, earlier: Args) -> bool {
    later[0] == "clear" || (later[0] == "remove" && later[1] == earlier[1])
}

fn sums(commands: impl IntoIterator<Item = Args>) -> Counts {
    let mut counts = Counts::new();
    for [_, key, change, _] in commands.into_iter().filter(|args| is_change(*args)) {
        *counts.entry(key.into()).or_default() += number::<i128>(change);
    }
    counts
}

/// The changes that some deltas report, and those that they report as removed.
#[derive(Clone, Copy, Default)]
struct Knowledge {
    made: Operations,
    removed: Operations,
}

impl Knowledge {
    fn counted(self) -> Operations {
        self.made.without(self.removed)
    }
}

fn knowledge_of(operations: Operations, deltas: &BTreeMap<OperationId, Knowledge>) -> Knowledge {
    let mut all = Knowledge::default();
    for id in operations.iter() {
        all.made = all.made.union(deltas[&id].made);
        all.removed = all.removed.union(deltas[&id].removed);
    }
    all
}

/// The content of each delta of the history. A delta has totals, so it also reports changes whose own deltas are missing.
fn deltas(past: Past<'_, Command>) -> BTreeMap<OperationId, Knowledge> {
    let args = |id| past.record(id).operation.0;
    let mut deltas: BTreeMap<OperationId, Knowledge> = BTreeMap::new();

    for (id, record) in past.whole().iter() {
        let seen = knowledge_of(record.seen, &deltas);
        let mut delta = Knowledge::default();

        if is_change(args(id)) {
            let is_own = |other: &OperationId| {
                past.record(*other).replica == record.replica && args(*other)[1] == args(id)[1]
            };
            if let Some(previous) = seen.made.iter().filter(is_own).max() {
                delta = deltas[&previous];
                // A new total shows that the previous one was removed.
                if seen.removed.contains(previous) {
                    delta.removed = delta.made;
                }
            }
            delta.made.insert(id);
        } else {
            let removed = seen
                .counted()
                .iter()
                .filter(|other| removes(args(id), args(*other)));
            delta.removed = knowledge_of(removed.collect(), &deltas).made;
        }
        deltas.insert(id, delta);
    }
    deltas
}

tests!(pn_counter_map: PnCounterMap<String>, script "pn-counter-map");
