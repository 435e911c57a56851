//! Counters: the value is the sum of the known changes.

use std::collections::BTreeMap;

use quipu_crdt::{
    Amount, AmountCounter, BoundedCounter, Causal, GCounter, Lattice, OrMap, PnCounter, ReplicaId,
    ResettableCounter, VersionVector, Writer,
};
use quipu_laws::{History, OperationId, Operations, Past};

use crate::decoding::Euro;
use crate::examine;
use crate::kind::{Args, Command, Kind, KindReplica, check_partial_ord, id_of, number, unknown};
use crate::store::Store;

/// The operations that a counter's delta covers: all of its replica so far, because it holds that replica's whole slot.
/// The delta of an increment of 0 is empty, and covers none.
fn covered_by_slot<T: Lattice>(
    history: &History<Command>,
    id: OperationId,
    delta: &T,
) -> Operations {
    if delta.is_bottom() {
        Operations::NONE
    } else {
        history.by_same_replica_up_to(id)
    }
}

/// The sum of the known increments minus the known decrements. `amount` parses the argument of a command.
fn sum<T: TryFrom<i128>>(past: Past<'_, Command>, amount: fn(&str) -> i128) -> T {
    let amounts = past.iter().map(|(_, record)| match record.operation.0 {
        ["decrement", taken, ..] => -amount(taken),
        [_, added, ..] => amount(added),
    });
    T::try_from(amounts.sum()).unwrap_or_else(|_| panic!("never below zero"))
}

/// Implements [`Kind`] for a counter with one slot for each replica.
macro_rules! counter {
    ($type:ty, $commands:literal, $view:ty, $value:expr, $amount:expr, $perform:expr) => {
        impl Kind for $type {
            type View = $view;

            fn commands() -> Vec<Command> {
                Command::all($commands)
            }

            fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
                let perform: fn(&mut Self, ReplicaId, Args) -> Option<Self> = $perform;
                perform(self, replica, args)
            }

            fn view(&self) -> $view {
                let value: fn(&Self) -> $view = $value;
                value(self)
            }

            fn specification(past: Past<'_, Command>) -> $view {
                sum(past, $amount)
            }

            fn covered_operations(
                history: &History<Command>,
                id: OperationId,
                delta: &Self,
            ) -> Operations {
                covered_by_slot(history, id, delta)
            }

            fn own_laws(&self, other: &Self) -> Result<(), String> {
                check_partial_ord(self, other)
            }
        }
    };
}

counter!(
    GCounter,
    "increment 1, increment 2, increment 0, increment 1000",
    u128,
    Self::value,
    number,
    |counter, replica, args| match args {
        ["increment", amount, ..] => counter.increment(replica, number(amount)).ok(),
        _ => unknown(args),
    }
);

counter!(
    PnCounter,
    "increment 1, decrement 1, increment 0, increment 3, decrement 1000",
    i128,
    Self::value,
    number,
    |counter, replica, args| match args {
        ["increment", amount, ..] => counter.increment(replica, number(amount)).ok(),
        ["decrement", amount, ..] => counter.decrement(replica, number(amount)).ok(),
        _ => unknown(args),
    }
);

counter!(
    AmountCounter<Euro>,
    "add 0.01, add -0.01, add 0, add 12.34, add -2",
    i128,
    |counter| counter.value().minor(),
    |amount| number::<Amount<Euro>>(amount).minor(),
    |counter, replica, args| match args {
        ["add", amount, ..] => counter.add(replica, number(amount)).ok(),
        _ => unknown(args),
    }
);

impl Store for ResettableCounter {
    type View = i128;

    fn commands() -> Vec<Command> {
        Command::all("add 1, reset, add -2, add 0, add 5")
    }

    /// Maps with more than eight keys have another representation.
    fn unspecified_map_commands() -> Vec<Command> {
        Command::all("add-all 11 9 1, add-all 15 9 1, remove 17")
    }

    fn perform(&mut self, writer: &mut Writer<'_>, args: Args) -> Option<Self> {
        match args {
            ["add", step, ..] => self.add(writer, number(step)).ok(),
            ["reset", ..] => Some(self.reset(writer)),
            _ => unknown(args),
        }
    }

    fn view(&self) -> i128 {
        self.value()
    }

    fn undoes(later: Args, _: Args) -> bool {
        later[0] == "reset"
    }

    /// The sum of the steps that no reset had seen. A step of 0 leaves nothing behind.
    fn expected_view(in_force: &[Args]) -> Option<i128> {
        let steps = in_force
            .iter()
            .filter(|args| args[0] == "add")
            .map(|args| number(args[1]));
        let steps: Vec<i128> = steps.filter(|step| *step != 0).collect();
        (!steps.is_empty()).then(|| steps.iter().sum())
    }
}

/// The number of known changes of each replica.
impl Kind for VersionVector {
    type View = BTreeMap<ReplicaId, u64>;

    fn commands() -> Vec<Command> {
        Command::all("next")
    }

    fn perform(&mut self, replica: ReplicaId, _: Args) -> Option<Self> {
        let dot = self.next_dot(replica).ok()?;
        assert!(self.contains(dot));
        Some(Self::up_to(dot))
    }

    fn view(&self) -> Self::View {
        self.iter().collect()
    }

    fn specification(past: Past<'_, Command>) -> Self::View {
        let mut counts = BTreeMap::new();
        past.iter()
            .for_each(|(_, record)| *counts.entry(id_of(record.replica)).or_default() += 1);
        counts
    }

    fn covered_operations(history: &History<Command>, id: OperationId, delta: &Self) -> Operations {
        covered_by_slot(history, id, delta)
    }

    fn own_laws(&self, other: &Self) -> Result<(), String> {
        check_partial_ord(self, other)
    }
}

tests!(version_vector: VersionVector, script "version-vector");
tests!(g_counter: GCounter, script "g-counter"; compare);
tests!(pn_counter: PnCounter, script "pn-counter"; compare);
tests!(amount_counter: AmountCounter<Euro>, script "amount-counter");
tests!(resettable_counter: Causal<ResettableCounter>, script "resettable-counter"; compare);
tests!(map_of_counters: Causal<OrMap<String, ResettableCounter>>; compare);

/// The `amnesia` test of `tests!` skips types with `Kind::ALWAYS_JOINS`, whose join obeys the laws even if two changes
/// have the same dot. So the counters get it here.
#[test]
fn a_replica_that_loses_changes_but_keeps_its_id_is_detected() {
    examine::amnesia::<KindReplica<GCounter>>("GCounter");
    examine::amnesia::<KindReplica<PnCounter>>("PnCounter");
    examine::amnesia::<KindReplica<BoundedCounter>>("BoundedCounter");
}
