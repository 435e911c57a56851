//! The operations of short runs, and the condition on which such a run ends.

use quipu_node::{MicroKind, MicroOperation, Value};

use crate::check::{Checked, ReadCheckName, Validity};
use crate::history::{Action, Workload};

/// The sender of an update.
#[derive(Clone, Copy)]
pub(crate) enum Writer {
    /// A client of the first node.
    First,
    /// Another client of the first node, so that requests overlap there.
    Overlapping,
    /// A client of the last node.
    Last,
}

/// The add that a counter must accept after a restart.
pub(crate) const ADD_AFTER_RESTART: Action = Action::Add(32);

/// The number of rounds in which clients ask for IDs.
const ID_ROUNDS: usize = 12;

/// The number of registers that transactions write: 0 to 4 in [`rounds`], and 5 to 8 in [`conflicts`].
const REGISTERS: u64 = 9;

/// The updates of a short run, in rounds of concurrent ones. Two nodes update concurrently, the first revises its
/// update, and the other builds on that. Empty for a workload without short runs.
///
/// Deltas are powers of two, so that a sum shows which adds it contains.
pub(crate) fn rounds(workload: Workload) -> Vec<Vec<(Writer, Action)>> {
    let insert = |at, text: &str| Action::Insert {
        at,
        text: text.into(),
    };
    let write_twice = |key| Action::Transact(vec![write(key, 1), write(key, 2)]);
    let add_bread = |quantity| Action::AddItem {
        product: "bread".into(),
        quantity,
    };

    let [first, concurrent, revision, last] = match workload {
        Workload::GCounter => [1, 2, 4, 16].map(Action::Add),
        Workload::PnCounter => [1, 2, -4, -16].map(Action::Add),
        Workload::Broadcast => [1, 3, 6, 8].map(Action::Broadcast),
        Workload::GSet => [1, 3, 6, 8].map(Action::AddElement),
        Workload::UniqueIds => {
            // IDs that come from a clock collide only if two requests arrive within one tick.
            let writers = [Writer::First, Writer::Overlapping, Writer::Last];
            return vec![writers.map(|writer| (writer, Action::Generate)).to_vec(); ID_ROUNDS];
        }
        Workload::MvRegister => [1, 2, 3, 4].map(|value| Action::Write {
            value,
            blind: false,
        }),
        Workload::OrSet => [
            Action::AddElement(1),
            Action::AddElement(2),
            Action::RemoveElement(1),
            Action::RemoveElement(2),
        ],
        Workload::Cart => [
            add_bread(1),
            add_bread(2),
            Action::RemoveItem("bread".into()),
            add_bread(4),
        ],
        Workload::Text => [
            insert(0, "ab"),
            insert(0, "c"),
            Action::Delete { at: 0, length: 1 },
            insert(500, "d"),
        ],
        Workload::TxnRwRegister => [0, 1, 2, 3].map(write_twice),
        _ => return Vec::new(),
    };

    // A node that mistakes the confirmation of one update for that of the next fails only if they overlap.
    let overlapping = match workload {
        Workload::GCounter | Workload::PnCounter => Some(Action::Add(8)),
        Workload::Broadcast => Some(Action::Broadcast(7)),
        Workload::GSet | Workload::OrSet => Some(Action::AddElement(4)),
        Workload::TxnRwRegister => Some(write_twice(4)),
        _ => None,
    };
    let mut second = vec![(Writer::First, revision)];
    second.extend(overlapping.map(|action| (Writer::Overlapping, action)));

    vec![
        vec![(Writer::First, first), (Writer::Last, concurrent)],
        second,
        vec![(Writer::Last, last)],
    ]
}

/// The last rounds of a short run, which follow each other before a message can arrive. Two nodes each write one
/// register, and then both. If each register ranks its writes separately, each node wins one: a write cycle.
///
/// The second transaction also writes a register of its own, so that the nodes converge only after it has spread.
pub(crate) fn conflicts(workload: Workload) -> Vec<[(Writer, Action); 2]> {
    if workload != Workload::TxnRwRegister {
        return Vec::new();
    }

    let [one, other] = [5, 6];
    let round = |first, last| {
        [
            (Writer::First, Action::Transact(first)),
            (Writer::Last, Action::Transact(last)),
        ]
    };
    let write_both = |value, own| vec![write(one, value), write(other, value), write(own, 1)];
    vec![
        round(vec![write(one, 1)], vec![write(other, 1)]),
        round(write_both(2, 7), write_both(3, 8)),
    ]
}

/// The operation that shows a node's state. `index` is its position in the history.
pub(crate) fn read(workload: Workload, index: usize) -> Action {
    match workload {
        Workload::UniqueIds => Action::Generate,
        Workload::TxnRwRegister => {
            // On a sequentially consistent store, a node that only reads may stay behind for good.
            let fence = write(REGISTERS + index as u64, 1);
            let reads = (0..REGISTERS).map(|key| MicroOperation {
                kind: MicroKind::Read,
                key: key.into(),
                value: Value::Null,
            });
            Action::Transact([fence].into_iter().chain(reads).collect())
        }
        _ => Action::Read,
    }
}

fn write(key: u64, value: u64) -> MicroOperation {
    MicroOperation {
        kind: MicroKind::Write,
        key: key.into(),
        value: value.into(),
    }
}

/// True if the answered final reads are correct, and agree.
pub(crate) fn has_converged(checked: &Checked) -> bool {
    let mut failed = checked.reads.iter().filter(|check| check.violations > 0);
    checked.workload().validity != Validity::Invalid
        && !failed.any(|check| {
            matches!(
                check.name,
                ReadCheckName::Replication
                    | ReadCheckName::WriteCycles
                    | ReadCheckName::FinalReadsAgree
            )
        })
}
