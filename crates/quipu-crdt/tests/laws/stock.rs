//! The bounded counter: the stock, the rights of each replica, and that no replica takes more than its rights.
//!
//! A *row* is one replica's slot of the counter. A *past* is the set of commands that a replica knows.

use std::collections::BTreeMap;

use quipu_crdt::{BoundedCounter, Lattice, ReplicaId, RightsError};
use quipu_laws::{History, OperationId, Operations, Past};

use crate::kind::{Args, Command, Kind, check_partial_ord, id_of, number, unknown};

/// Each replica's rights after the commands of this past that were not refused.
fn rights(past: Past<'_, Command>) -> BTreeMap<ReplicaId, i128> {
    let mut rights: BTreeMap<ReplicaId, i128> = BTreeMap::new();
    for (_, record) in past.iter().filter(|(_, record)| record.has_delta()) {
        let mine = rights.entry(id_of(record.replica)).or_default();
        match record.operation.0 {
            ["increment", amount, ..] => *mine += number::<i128>(amount),
            ["decrement", amount, ..] => *mine -= number::<i128>(amount),
            [_, to, amount, _] => {
                *mine -= number::<i128>(amount);
                *rights.entry(number(to)).or_default() += number::<i128>(amount);
            }
        }
    }
    rights
}

/// A command is refused if and only if its replica held too few rights, or transferred to itself.
fn should_be_refused(past: Past<'_, Command>, id: OperationId) -> bool {
    let record = past.record(id);
    let replica = id_of(record.replica);
    let held = rights(past.before(id))
        .get(&replica)
        .copied()
        .unwrap_or_default();
    match record.operation.0 {
        ["increment", ..] => false,
        ["decrement", amount, ..] => held < number(amount),
        [_, to, amount, _] => number::<ReplicaId>(to) == replica || held < number(amount),
    }
}

impl Kind for BoundedCounter {
    /// The value, and the rights of each replica that has any.
    type View = (u128, BTreeMap<ReplicaId, u128>);

    fn commands() -> Vec<Command> {
        Command::all(
            "increment 2, decrement 1, give n1@1 1, increment 1, decrement 3, give n0@1 1, give n2@1 2, give n0@1 3, \
             increment 5, increment 0, decrement 0, give n2@1 0",
        )
    }

    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        let (asked, answer) = match args {
            ["increment", amount, ..] => return self.increment(replica, number(amount)).ok(),
            ["decrement", amount, ..] => (amount, self.decrement(replica, number(amount))),
            ["give", to, amount, _] => (amount, self.transfer(replica, number(to), number(amount))),
            ["inherit", old, ..] => ("0", self.inherit(number(old), replica)),
            _ => unknown(args),
        };
        if let Err(RightsError::Insufficient(answer)) = &answer {
            assert_eq!(
                (answer.asked, answer.here),
                (number(asked), self.rights(replica))
            );
            let mut elsewhere = self.holders();
            elsewhere.retain(|(holder, _)| *holder != replica);
            assert_eq!(answer.elsewhere, elsewhere, "the largest first");
        }
        answer.ok()
    }

    fn view(&self) -> Self::View {
        let holders: BTreeMap<ReplicaId, u128> = self.holders().into_iter().collect();
        assert!(
            holders
                .iter()
                .all(|(replica, rights)| self.rights(*replica) == *rights)
        );
        assert_eq!(
            holders.values().sum::<u128>(),
            self.value(),
            "the value is the sum of all rights"
        );
        (self.value(), holders)
    }

    fn specification(past: Past<'_, Command>) -> Self::View {
        for (id, record) in past.iter() {
            assert_eq!(
                record.has_delta(),
                !should_be_refused(past, id),
                "{record:?}"
            );
        }
        let held = rights(past).into_iter().filter(|(_, rights)| *rights != 0);
        let held: BTreeMap<_, _> = held
            .map(|(replica, rights)| (replica, u128::try_from(rights).expect("never below zero")))
            .collect();
        (held.values().sum(), held)
    }

    /// A delta is the whole row of its replica, with the rows of others as they were known there.
    fn covered_operations(history: &History<Command>, id: OperationId, delta: &Self) -> Operations {
        let known = history.record(id).seen.union(Operations::one(id));
        let has_row = |known: &OperationId| {
            let owner = id_of(history.record(*known).replica);
            delta.replicas().any(|replica| replica == owner)
        };
        known.iter().filter(has_row).collect()
    }

    /// No state is oversold. Neither is a difference by itself, because a third replica may receive it.
    fn own_laws(&self, other: &Self) -> Result<(), String> {
        let missing = self.difference(other);
        if self.oversold() > 0 || missing.oversold() > 0 {
            return Err(format!("sold twice: {self:?}, {missing:?} for {other:?}"));
        }
        check_partial_ord(self, other)
    }
}

tests!(bounded_counter: BoundedCounter, script "bounded-counter"; compare);
