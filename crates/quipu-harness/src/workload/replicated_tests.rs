//! Histories of sets with removal, registers, carts and stocks, with a known verdict. The tests of texts use the
//! same builder.
//!
//! A reply *names* changes: it gives the unique ids, such as `"a"`, of the change that it made and of those that it
//! removed.

use std::sync::Arc;
use std::time::Duration;

use quipu_node::{Change, ChangeKind, Reply, Time, Value};
use quipu_sim::Fault;

use super::check;
use crate::check::{Checked, ReadCheckName, Validity};
use crate::history::{Action, Operation, Options, Outcome, Workload};

/// A history of successive operations, 10 ms apart. The last ones are final reads.
#[derive(Default)]
pub(crate) struct History {
    operations: Vec<Operation>,
    faults: Vec<(Time, Fault)>,
}

impl History {
    /// Appends an operation at `node`.
    pub(crate) fn then(mut self, node: u16, action: Action, outcome: Outcome) -> Self {
        let invoked = self.now();
        // A client without an answer gives up after 5 s. Others continue meanwhile.
        let span = if outcome == timed_out() { 5000 } else { 5 };
        self.operations.push(Operation {
            worker: u32::from(node),
            process: u32::from(node),
            node,
            action,
            is_final: false,
            invoked,
            completed: invoked + Duration::from_millis(span),
            answer: crate::history::Answer::Given,
            outcome,
        });
        self
    }

    /// Appends a final read at `node`.
    pub(crate) fn final_read(self, node: u16, returned: Reply) -> Self {
        let mut history = self.then(node, Action::Read, Outcome::Ok(returned));
        history.operations.last_mut().unwrap().is_final = true;
        history
    }

    /// Kills and restarts the node, and lets two seconds pass.
    pub(crate) fn restarts(mut self, node: u16) -> Self {
        let at = self.now();
        self.faults.extend([
            (at, Fault::Kill(vec![node])),
            (at, Fault::Restart(vec![node])),
        ]);
        self
    }

    /// The time of the next invocation. Operations that time out may still be open. Each restart takes two seconds.
    fn now(&self) -> Time {
        Time::from_millis(10 * self.operations.len() as u64 + 1000 * self.faults.len() as u64)
    }

    pub(crate) fn checked(&self, workload: Workload) -> Checked {
        let options = Options {
            workload,
            node_count: 2,
            concurrency: 2,
            ..Options::default()
        };
        check(&options, &self.operations, &self.faults)
    }

    pub(crate) fn assert_valid(&self, workload: Workload) {
        let finding = self.checked(workload).workload().clone();
        assert_eq!(
            (finding.validity, finding.kinds),
            (Validity::Valid, vec![]),
            "{:?}",
            finding.sentence
        );
    }

    pub(crate) fn assert_wrong(&self, workload: Workload, kind: &str) {
        let finding = self.checked(workload).workload().clone();
        assert_eq!(finding.validity, Validity::Invalid);
        assert!(
            finding.kinds.iter().any(|found| found.contains(kind)),
            "{:?}",
            finding.kinds
        );
    }

    /// True if every read shows the changes that its own node acknowledged.
    fn own_changes_are_shown(&self, workload: Workload) -> bool {
        let checked = self.checked(workload);
        checked
            .reads
            .iter()
            .find(|check| check.name == ReadCheckName::OwnChanges)
            .unwrap()
            .violations
            == 0
    }
}

pub(crate) fn timed_out() -> Outcome {
    Outcome::Info("no answer within 5 s".into())
}

fn refused() -> Outcome {
    Outcome::Fail("cannot decide here".into())
}

fn done() -> Outcome {
    Outcome::Ok(Reply::AddOk)
}

/// A successful reply that names the added and the removed changes.
fn changed(added: &[&str], removed: &[&str]) -> Outcome {
    let names = |names: &[&str]| names.iter().map(|name| Arc::from(*name)).collect();
    let change = Change {
        kind: ChangeKind::Add,
        added: names(added),
        removed: names(removed),
    };
    Outcome::Ok(Reply::Changed(change))
}

fn elements(elements: &[u64]) -> Reply {
    Reply::Elements(
        elements
            .iter()
            .map(|element| Value::from(*element))
            .collect(),
    )
}

#[test]
fn an_element_is_present_if_and_only_if_no_remove_saw_one_of_its_adds() {
    let add = Action::AddElement(1);
    let remove = Action::RemoveElement(1);
    let added = || History::default().then(0, add.clone(), changed(&["a"], &[]));
    added()
        .final_read(1, elements(&[1]))
        .assert_valid(Workload::OrSet);
    added()
        .final_read(1, elements(&[]))
        .assert_wrong(Workload::OrSet, "add is lost");
    added()
        .final_read(0, elements(&[1]))
        .final_read(1, elements(&[]))
        .assert_wrong(Workload::OrSet, "differ");

    let removed = |seen: &[&str]| added().then(1, remove.clone(), changed(&[], seen));
    removed(&["a"])
        .final_read(1, elements(&[]))
        .assert_valid(Workload::OrSet);
    removed(&["a"])
        .final_read(1, elements(&[1]))
        .assert_wrong(Workload::OrSet, "came back");
    removed(&[])
        .final_read(1, elements(&[1]))
        .assert_valid(Workload::OrSet);
    removed(&[])
        .final_read(1, elements(&[]))
        .assert_wrong(Workload::OrSet, "add is lost");

    added()
        .then(1, add.clone(), changed(&["a"], &[]))
        .final_read(0, elements(&[1]))
        .assert_wrong(Workload::OrSet, "same name");
    added()
        .final_read(0, elements(&[1, 2]))
        .assert_wrong(Workload::OrSet, "was never added");
}

/// Redis-compatible servers name no changes.
#[test]
fn a_removal_without_names_covers_local_adds_and_may_cover_remote_ones() {
    let removed_at = |node| {
        let added = History::default().then(0, Action::AddElement(1), done());
        added
            .then(node, Action::RemoveElement(1), done())
            .then(1, Action::AddElement(2), done())
    };
    removed_at(0)
        .final_read(0, elements(&[2]))
        .assert_valid(Workload::OrSet);
    removed_at(0)
        .final_read(0, elements(&[1, 2]))
        .assert_wrong(Workload::OrSet, "came back");
    removed_at(1)
        .final_read(0, elements(&[2]))
        .assert_valid(Workload::OrSet);
    removed_at(1)
        .final_read(0, elements(&[1, 2]))
        .assert_valid(Workload::OrSet);
    removed_at(1)
        .final_read(0, elements(&[1]))
        .assert_wrong(Workload::OrSet, "add is lost");
}

#[test]
fn an_indeterminate_set_operation_may_or_may_not_take_effect() {
    let add = Action::AddElement(1);
    let remove = Action::RemoveElement(1);
    let added = || History::default().then(0, add.clone(), changed(&["a"], &[]));
    for shown in [elements(&[1]), elements(&[])] {
        added()
            .then(1, remove.clone(), timed_out())
            .final_read(1, shown.clone())
            .assert_valid(Workload::OrSet);
        History::default()
            .then(0, add.clone(), timed_out())
            .final_read(1, shown.clone())
            .assert_valid(Workload::OrSet);
        // The add without an answer replaced "a" by "b", and the remove saw only "b".
        let replaced =
            added()
                .then(0, add.clone(), timed_out())
                .then(1, remove.clone(), changed(&[], &["b"]));
        replaced.final_read(1, shown).assert_valid(Workload::OrSet);
    }

    added()
        .then(0, add.clone(), timed_out())
        .final_read(1, elements(&[]))
        .assert_wrong(Workload::OrSet, "add is lost");
    History::default()
        .then(0, add, refused())
        .final_read(1, elements(&[1]))
        .assert_wrong(Workload::OrSet, "never added");
}

#[test]
fn a_set_must_name_the_changes_that_it_adds_and_removes() {
    let add = Action::AddElement(1);
    let remove = Action::RemoveElement(1);
    let workload = Workload::OrSet;
    let added = || History::default().then(0, add.clone(), changed(&["a"], &[]));
    added()
        .then(0, add.clone(), changed(&[], &[]))
        .final_read(0, elements(&[1]))
        .assert_wrong(workload, "does not name the new change");

    let removed = |node, seen: &[&str]| added().then(node, remove.clone(), changed(&[], seen));
    removed(0, &[])
        .final_read(0, elements(&[1]))
        .assert_wrong(workload, "was incomplete");
    removed(1, &[])
        .final_read(0, elements(&[1]))
        .assert_valid(workload);
    removed(1, &["b"])
        .final_read(0, elements(&[1]))
        .assert_wrong(workload, "cannot have been present");

    // A node must also remove what it has shown, unless somebody else may have removed it meanwhile, or the node died.
    let shown = || added().then(1, Action::Read, Outcome::Ok(elements(&[1])));
    let leaves = |history: History| {
        history
            .then(1, remove.clone(), changed(&[], &[]))
            .final_read(0, elements(&[1]))
    };
    leaves(shown()).assert_wrong(workload, "was incomplete");
    leaves(shown().restarts(1)).assert_valid(workload);
    leaves(shown().then(0, remove.clone(), timed_out())).assert_valid(workload);
}

#[test]
fn an_indeterminate_operation_cannot_outlive_its_node() {
    let add = Action::AddElement(1);
    let remove = Action::RemoveElement(1);
    let asked = || History::default().then(1, remove.clone(), timed_out());
    let added = |history: History| {
        history
            .then(0, add.clone(), changed(&["a"], &[]))
            .final_read(0, elements(&[]))
    };

    added(asked()).assert_valid(Workload::OrSet);
    added(asked().restarts(0)).assert_valid(Workload::OrSet);
    added(asked().restarts(1)).assert_wrong(Workload::OrSet, "add is lost");
    let failed = History::default().then(1, remove, Outcome::Info("Crash: who knows".into()));
    added(failed.restarts(0)).assert_wrong(Workload::OrSet, "add is lost");
}

#[test]
fn a_node_shows_what_it_has_acknowledged_itself() {
    let add = Action::AddElement(1);
    let remove = Action::RemoveElement(1);
    let read = |node, history: History, shown: &[u64]| {
        history.then(node, Action::Read, Outcome::Ok(elements(shown)))
    };
    let added = || History::default().then(0, add.clone(), changed(&["a"], &[]));
    assert!(read(0, added(), &[1]).own_changes_are_shown(Workload::OrSet));
    assert!(!read(0, added(), &[]).own_changes_are_shown(Workload::OrSet));
    assert!(
        read(1, added(), &[]).own_changes_are_shown(Workload::OrSet),
        "it need not have arrived"
    );

    let removed = || added().then(1, remove.clone(), changed(&[], &["a"]));
    assert!(!read(1, removed(), &[1]).own_changes_are_shown(Workload::OrSet));
    for shown in [&[1][..], &[]] {
        assert!(
            read(0, removed(), shown).own_changes_are_shown(Workload::OrSet),
            "the remove may have arrived"
        );
    }
}

fn siblings(values: &[u64]) -> Reply {
    let values = values.iter().map(|value| Value::from(*value)).collect();
    Reply::Siblings {
        values,
        context: Value::map([("n0@1", Value::Null)]),
    }
}

#[test]
fn only_a_writer_that_has_read_a_value_replaces_it() {
    let write = |value| Action::Write {
        value,
        blind: false,
    };
    let written = |shown: &[u64]| {
        History::default()
            .then(0, write(1), changed(&["a"], &[]))
            .then(1, Action::Read, Outcome::Ok(siblings(shown)))
            .then(1, write(2), changed(&["b"], &["a"]))
    };

    written(&[1])
        .final_read(0, siblings(&[2]))
        .assert_valid(Workload::MvRegister);
    written(&[1])
        .final_read(0, siblings(&[1, 2]))
        .assert_wrong(Workload::MvRegister, "came back");
    written(&[])
        .final_read(0, siblings(&[1, 2]))
        .assert_valid(Workload::MvRegister);
    written(&[])
        .final_read(0, siblings(&[2]))
        .assert_wrong(Workload::MvRegister, "write is lost");
    written(&[])
        .final_read(0, siblings(&[1, 2, 3]))
        .assert_wrong(Workload::MvRegister, "was never written");

    // Without a context, the reply determines what was replaced.
    let blind = |outcome| {
        let write = Action::Write {
            value: 2,
            blind: true,
        };
        History::default()
            .then(
                0,
                Action::Write {
                    value: 1,
                    blind: true,
                },
                changed(&["a"], &[]),
            )
            .then(1, write, outcome)
    };
    blind(changed(&["b"], &["a"]))
        .final_read(0, siblings(&[2]))
        .assert_valid(Workload::MvRegister);
    blind(changed(&["b"], &[]))
        .final_read(0, siblings(&[2]))
        .assert_wrong(Workload::MvRegister, "write is lost");
    for shown in [&[1][..], &[2], &[1, 2]] {
        blind(timed_out())
            .final_read(0, siblings(shown))
            .assert_valid(Workload::MvRegister);
    }
}

#[test]
fn a_write_without_a_context_replaces_what_its_node_had() {
    let workload = Workload::MvRegister;
    let write = |value| Action::Write { value, blind: true };
    let written = || History::default().then(0, write(1), changed(&["a"], &[]));
    let kept = siblings(&[1, 2]);
    written()
        .then(0, write(2), changed(&["b"], &[]))
        .final_read(0, kept.clone())
        .assert_wrong(workload, "was incomplete");
    written()
        .then(1, write(2), changed(&["b"], &[]))
        .final_read(0, kept.clone())
        .assert_valid(workload);
    let read = written().then(1, Action::Read, Outcome::Ok(siblings(&[1])));
    read.then(1, write(2), changed(&["b"], &[]))
        .final_read(0, kept)
        .assert_wrong(workload, "was incomplete");

    // A write that left no trace replaced nothing.
    written()
        .then(1, write(2), timed_out())
        .final_read(0, siblings(&[]))
        .assert_wrong(workload, "write is lost");
    let replaced =
        written()
            .then(1, write(2), timed_out())
            .then(0, write(3), changed(&["c"], &["b"]));
    replaced
        .final_read(0, siblings(&[3]))
        .assert_valid(workload);
}

#[test]
fn sales_must_not_exceed_the_stock() {
    let workload = Workload::BoundedCounter;
    let stocked = || History::default().then(0, Action::Add(3), done());
    let count = Reply::Counter;
    stocked()
        .then(1, Action::Add(-3), done())
        .final_read(0, count(0))
        .assert_valid(workload);
    stocked()
        .then(1, Action::Add(-4), refused())
        .final_read(0, count(3))
        .assert_valid(workload);
    stocked()
        .then(1, Action::Add(-3), done())
        .final_read(0, count(3))
        .assert_wrong(workload, "not the sum");

    let twice = stocked()
        .then(1, Action::Add(-2), done())
        .then(0, Action::Add(-2), done());
    twice
        .final_read(0, count(-1))
        .assert_wrong(workload, "more was sold");

    // The sale came before the stock.
    let early = History::default()
        .then(1, Action::Add(-1), done())
        .then(0, Action::Add(1), done());
    early
        .final_read(0, count(0))
        .assert_wrong(workload, "more was sold");

    let perhaps = History::default()
        .then(0, Action::Add(1), timed_out())
        .then(1, Action::Add(-1), done());
    perhaps.final_read(0, count(0)).assert_valid(workload);
    let negative = stocked().then(0, Action::Read, Outcome::Ok(count(-1)));
    negative
        .final_read(0, count(3))
        .assert_wrong(workload, "below zero");
}

fn lines(quantity: u64) -> Reply {
    let lines = (quantity > 0).then(|| (Arc::from("tea"), quantity));
    Reply::Lines(Arc::new(lines.into_iter().collect()))
}

#[test]
fn quantities_add_up_and_the_largest_setting_counts() {
    let workload = Workload::Cart;
    let product = || String::from("tea");
    let add = |quantity| Action::AddItem {
        product: product(),
        quantity,
    };
    let set = |quantity| Action::SetQuantity {
        product: product(),
        quantity,
    };

    let added = || {
        History::default()
            .then(0, add(2), changed(&["a"], &[]))
            .then(1, add(3), changed(&["b"], &[]))
    };
    added().final_read(0, lines(5)).assert_valid(workload);
    added()
        .final_read(0, lines(3))
        .assert_wrong(workload, "addition is lost");

    let removed = added().then(0, Action::RemoveItem(product()), changed(&[], &["a"]));
    removed.final_read(0, lines(3)).assert_valid(workload);
    let ordered = || added().then(0, Action::Checkout, changed(&["o"], &["a", "b"]));
    ordered().final_read(0, lines(0)).assert_valid(workload);
    ordered()
        .final_read(0, lines(2))
        .assert_wrong(workload, "came back");

    let settings = || {
        added().then(0, set(4), changed(&["s"], &["a", "b"])).then(
            1,
            set(7),
            changed(&["t"], &["a", "b"]),
        )
    };
    settings().final_read(0, lines(7)).assert_valid(workload);
    settings()
        .final_read(0, lines(11))
        .assert_wrong(workload, "counts twice");

    for quantity in [0, 2, 3, 5] {
        added()
            .then(0, Action::RemoveItem(product()), timed_out())
            .final_read(0, lines(quantity))
            .assert_valid(workload);
    }
    for quantity in [5, 9] {
        added()
            .then(0, add(4), timed_out())
            .final_read(0, lines(quantity))
            .assert_valid(workload);
    }
    added()
        .then(0, add(4), timed_out())
        .final_read(0, lines(7))
        .assert_wrong(workload, "no sum");

    // An add that works by setting: the contributions that it names as replaced are removed together with it.
    let folded = added().then(0, add(1), changed(&["c"], &["a", "b"]));
    folded
        .then(1, Action::RemoveItem(product()), changed(&[], &["c"]))
        .final_read(0, lines(0))
        .assert_valid(workload);
}

#[test]
fn a_quantity_of_zero_equals_a_missing_line() {
    let none = Reply::Lines(Arc::new([(Arc::from("tea"), 0)].into()));
    History::default()
        .final_read(0, none.clone())
        .final_read(1, lines(0))
        .assert_valid(Workload::Cart);
    let set = Action::SetQuantity {
        product: "tea".into(),
        quantity: 0,
    };
    History::default()
        .then(0, set, changed(&["a"], &[]))
        .final_read(0, none)
        .assert_valid(Workload::Cart);
}
