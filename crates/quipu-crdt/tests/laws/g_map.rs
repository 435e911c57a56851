//! A `BTreeMap` of counters: each key must show the sum of its own commands.

use std::collections::BTreeMap;

use quipu_crdt::{GCounter, Lattice, ReplicaId};
use quipu_laws::{History, OperationId, Operations, Past};

use crate::kind::{Args, Command, Kind, number, unknown};

impl Kind for BTreeMap<String, GCounter> {
    type View = BTreeMap<String, u128>;

    /// An increment by 0 creates a key with an empty value.
    fn commands() -> Vec<Command> {
        Command::all("increment tea 1, increment milk 0, increment milk 10")
    }

    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        let ["increment", key, by, _] = args else {
            unknown(args)
        };
        let delta = self
            .entry(key.into())
            .or_default()
            .increment(replica, number(by));
        Some(Self::from([(key.into(), delta.ok()?)]))
    }

    fn view(&self) -> Self::View {
        self.iter()
            .map(|(key, count)| (key.clone(), count.value()))
            .collect()
    }

    fn specification(past: Past<'_, Command>) -> Self::View {
        let mut sums = Self::View::new();
        for (_, record) in past.iter() {
            let [_, key, by, _] = record.operation.0;
            *sums.entry(key.into()).or_default() += number::<u128>(by);
        }
        sums
    }

    /// A count includes its replica's earlier increments of the same key.
    fn covered_operations(history: &History<Command>, id: OperationId, delta: &Self) -> Operations {
        if delta.values().all(Lattice::is_bottom) {
            return Operations::one(id);
        }
        let before = history.by_same_replica_up_to(id);
        before
            .iter()
            .filter(|before| delta.contains_key(history.record(*before).operation.0[1]))
            .collect()
    }
}

tests!(counters: BTreeMap<String, GCounter>, script "g-map");
