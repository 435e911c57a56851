//! The clients' operations in each search. A search tries every order and timing of them.
//!
//! Amounts are powers of two, so that a wrong sum shows which add is missing. Nodes differ only in their names, so the
//! first operation always goes to n0.

use std::collections::BTreeSet;

use super::spec::{Limits, Spec};
use crate::history::{Action, Workload};

/// Operations with their nodes. Those of one node begin in this order, but may overlap.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Scenario(pub(super) Vec<(u16, Action)>);

impl Scenario {
    /// The operation of `node` that follows its first `done` ones.
    pub(super) fn next(&self, node: u16, done: usize) -> Option<&Action> {
        self.of_node(node).nth(done)
    }

    pub(super) fn of_node(&self, node: u16) -> impl Iterator<Item = &Action> {
        let own = self.0.iter().filter(move |(at, _)| *at == node);
        own.map(|(_, action)| action)
    }

    /// The rank of the scenario among the levels of a search, to which each fault adds one. It grows with the cost: each
    /// update beyond two multiplies the executions, most of all if it overlaps with another one at its node.
    pub(super) fn depth(&self) -> usize {
        let updates = self.0.iter().filter(|(_, action)| *action != Action::Read);
        let nodes: Vec<_> = updates.map(|(node, _)| *node).collect();
        if nodes.len() <= 2 {
            return self.0.len().min(2);
        }
        let distinct = nodes.iter().collect::<BTreeSet<_>>().len();
        nodes.len() + 1 + usize::from(distinct < nodes.len())
    }

    /// The operations in words: `add 1 at n0, read at n1`.
    pub(super) fn describe(&self) -> String {
        let words = self.0.iter().map(|(node, action)| match action {
            Action::Insert { at: 0, text } => format!("prepend {text} at n{node}"),
            Action::Insert { text, .. } => format!("append {text} at n{node}"),
            Action::Delete { .. } => format!("delete at n{node}"),
            _ => format!("{action} at n{node}"),
        });
        words.collect::<Vec<_>>().join(", ")
    }
}

/// The scenarios for nodes whose requests overlap, the shortest first.
pub(super) fn of_interleavings(spec: &Spec, limits: Limits) -> Vec<Scenario> {
    use Action::{Add, Read};

    if !spec.is_counter() {
        return of_replicas(spec, limits);
    }

    let second = if spec.options.workload == Workload::PnCounter {
        -2
    } else {
        2
    };
    let mut all = vec![
        vec![(0, Add(1))],
        vec![(0, Add(1)), (1, Add(second))],
        vec![(0, Add(1)), (0, Add(second))],
        // A node may mistake another's equal sum for its own.
        vec![(0, Add(1)), (1, Add(1))],
        // A read may write too.
        vec![(0, Add(1)), (1, Read)],
        vec![(0, Add(1)), (0, Read)],
    ];
    if spec.current_reads {
        all.extend([
            vec![(0, Add(1)), (1, Read), (1, Read)],
            vec![(0, Read), (0, Add(1)), (1, Read)],
        ]);
    }
    all.extend([
        vec![(0, Add(1)), (1, Add(second)), (2, Add(4))],
        vec![(0, Add(1)), (0, Add(4)), (1, Add(second))],
        vec![(0, Add(1)), (0, Add(second)), (0, Add(4))],
    ]);
    within(all, spec, limits)
}

/// The scenarios for replicas, the shortest first. The third node only passes on what it has heard.
pub(super) fn of_replicas(spec: &Spec, limits: Limits) -> Vec<Scenario> {
    use Action::Add;

    let all = match spec.options.workload {
        Workload::OrSet => with_removal(&Action::AddElement(7), &Action::RemoveElement(7)),
        Workload::Cart => of_cart(),
        Workload::MvRegister => {
            let write = |value| Action::Write {
                value,
                blind: false,
            };
            vec![
                vec![(0, write(1))],
                vec![(0, write(1)), (1, write(2))],
                vec![(0, write(1)), (0, write(3)), (1, write(2))],
            ]
        }
        Workload::Text => {
            let insert = |text: &str, at| Action::Insert {
                at,
                text: text.into(),
            };
            let (start, end) = (0, 1000);
            let delete = Action::Delete {
                at: start,
                length: 1,
            };
            let (a, b) = ((0, insert("a", start)), (1, insert("b", end)));
            vec![
                vec![a.clone()],
                vec![a.clone(), (1, insert("b", start))],
                vec![a.clone(), (1, delete.clone())],
                vec![a.clone(), (0, delete), b.clone()],
                vec![a.clone(), (0, insert("c", end)), b],
                vec![a, (0, insert("c", start)), (1, insert("b", start))],
            ]
        }
        workload => {
            let last = if workload == Workload::PnCounter {
                -4
            } else {
                4
            };
            vec![
                vec![(0, Add(1))],
                vec![(0, Add(1)), (1, Add(2))],
                vec![(0, Add(1)), (0, Add(last))],
                vec![(0, Add(1)), (0, Add(last)), (1, Add(2))],
            ]
        }
    };
    within(all, spec, limits)
}

/// The scenarios of a type in which `remove` undoes the adds that its node has seen.
fn with_removal(add: &Action, remove: &Action) -> Vec<Vec<(u16, Action)>> {
    let add = |node| (node, add.clone());
    let remove = |node| (node, remove.clone());
    vec![
        vec![add(0)],
        vec![add(0), add(1)],
        vec![add(0), remove(0)],
        vec![add(0), remove(1)],
        vec![add(0), remove(0), add(1), remove(1)],
        vec![add(0), add(0), remove(1)],
    ]
}

fn of_cart() -> Vec<Vec<(u16, Action)>> {
    let product = || "tea".to_owned();
    let add = Action::AddItem {
        product: product(),
        quantity: 1,
    };
    let set = |quantity| Action::SetQuantity {
        product: product(),
        quantity,
    };

    let mut all = with_removal(&add, &Action::RemoveItem(product()));
    let short = [
        vec![(0, add.clone()), (1, set(4))],
        vec![(0, set(2)), (1, set(4))],
        vec![(0, add), (1, Action::Checkout)],
    ];
    all.splice(4..4, short);
    all
}

/// The scenarios that fit the cluster and the limit on operations.
fn within(all: Vec<Vec<(u16, Action)>>, spec: &Spec, limits: Limits) -> Vec<Scenario> {
    let fits = |operations: &Vec<(u16, Action)>| {
        operations.len() <= limits.operations
            && operations
                .iter()
                .all(|(node, _)| *node < spec.options.node_count)
    };
    all.into_iter().filter(fits).map(Scenario).collect()
}
