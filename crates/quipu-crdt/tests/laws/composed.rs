//! A state composed with `lattice!`: each field must show the result of its own commands.

use quipu_crdt::{Causal, GCounter, OrSet, ReplicaId, lattice};
use quipu_laws::{History, OperationId, Operations, Past, Record};

use crate::kind::{Args, Command, Kind};

lattice! {
    /// A set and a counter.
    #[derive(Debug)]
    struct Page {
        tags: Causal<OrSet<String>>,
        visits: GCounter,
        ..
    }
}

fn is_visit(record: &Record<Command>) -> bool {
    record.operation.0[0] == "increment"
}

impl Kind for Page {
    type View = (<Causal<OrSet<String>> as Kind>::View, u128);

    const ALWAYS_JOINS: bool = false;

    fn commands() -> Vec<Command> {
        Command::all("add 1, remove 1, increment 10, add 2, remove 2")
    }

    /// Changes one part. The delta is empty in the other one.
    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        Some(match args[0] {
            "increment" => Self {
                visits: self.visits.perform(replica, args)?,
                ..Self::default()
            },
            _ => Self {
                tags: self.tags.perform(replica, args)?,
                ..Self::default()
            },
        })
    }

    fn view(&self) -> Self::View {
        (self.tags.view(), self.visits.view())
    }

    fn specification(past: Past<'_, Command>) -> Self::View {
        let tags = past.filter(|record| !is_visit(record));
        (
            Causal::<OrSet<String>>::specification(tags),
            GCounter::specification(past.filter(is_visit)),
        )
    }

    /// The delta of a visit holds the earlier visits of its replica, and no tags.
    fn covered_operations(history: &History<Command>, id: OperationId, _: &Self) -> Operations {
        if !is_visit(history.record(id)) {
            return Operations::one(id);
        }
        let before = history.by_same_replica_up_to(id);
        before
            .iter()
            .filter(|before| is_visit(history.record(*before)))
            .collect()
    }
}

tests!(page: Page, script "struct");
