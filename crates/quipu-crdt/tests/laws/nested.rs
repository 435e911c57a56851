//! A counter in a [`Nested`] in a map. An increment is lost if two lives of a key share an inner replica id.

use std::collections::BTreeMap;

use quipu_crdt::{GCounter, Nested, OrMapState, ReplicaId};
use quipu_laws::{OperationId, Operations, Past};

use crate::kind::{Args, Command, Kind, number, unknown};
use crate::store::check_dots_agree;

/// The increments that count: each one that was not replaced, and all that its author had counted.
fn counted(past: Past<'_, Command>, known: &mut BTreeMap<OperationId, Operations>) -> Operations {
    let mut all = Operations::NONE;
    for id in past.standing(|_, _| true).iter() {
        if past.record(id).operation.0[0] == "increment" {
            let before = known
                .get(&id)
                .copied()
                .unwrap_or_else(|| counted(past.before(id), known));
            known.insert(id, before);
            all = all.union(before).union(Operations::one(id));
        }
    }
    all
}

impl Kind for OrMapState<String, Nested<GCounter>> {
    type View = u128;

    const ALWAYS_JOINS: bool = false;

    fn commands() -> Vec<Command> {
        Command::all("increment hits 1, remove hits, increment hits 10")
    }

    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        match args {
            ["increment", key, by, _] => self
                .edit(replica, key.into(), |hits, id| {
                    hits.increment(id, number(by))
                })
                .ok(),
            ["remove", key, ..] => Some(self.delete(replica, key)),
            _ => unknown(args),
        }
    }

    fn view(&self) -> u128 {
        self.get("hits").map_or(0, |hits| hits.value().value())
    }

    fn specification(past: Past<'_, Command>) -> u128 {
        let increments = counted(past, &mut BTreeMap::new());
        increments
            .iter()
            .map(|id| number::<u128>(past.record(id).operation.0[2]))
            .sum()
    }

    fn own_laws(&self, other: &Self) -> Result<(), String> {
        check_dots_agree(self, other)
    }
}

tests!(nested_counters: OrMapState<String, Nested<GCounter>>, script "nested");
