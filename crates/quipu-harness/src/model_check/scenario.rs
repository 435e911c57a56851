//! The clients' operations in each search, which tries their orders and timings.
//!
//! Nodes differ only in their names, so scenarios that differ by a permutation of the nodes are included once.

use super::spec::{Limits, Spec};
use crate::history::{Action, Workload};

/// Operations with their nodes. Those of one node begin in this order, but may overlap.
type Operations = Vec<(u16, Action)>;

/// The operations of some executions.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Scenario {
    pub(super) operations: Operations,
    /// Its rank among the levels of a search, to which each fault and each delay adds one.
    pub(super) depth: usize,
}

impl Scenario {
    /// The operation of `node` that follows its first `done` ones.
    pub(super) fn next(&self, node: u16, done: usize) -> Option<&Action> {
        self.of_node(node).nth(done)
    }

    pub(super) fn of_node(&self, node: u16) -> impl Iterator<Item = &Action> {
        let own = self.operations.iter().filter(move |(at, _)| *at == node);
        own.map(|(_, action)| action)
    }

    /// True if no scenario has a lower depth.
    pub(super) const fn is_short(&self) -> bool {
        self.depth <= 2
    }

    pub(super) fn updates(&self) -> impl Iterator<Item = &(u16, Action)> {
        let all = self.operations.iter();
        all.filter(|(_, action)| *action != Action::Read)
    }

    /// The operations in words: `add 1 at n0, read at n1`.
    pub(super) fn describe(&self) -> String {
        let words = self.operations.iter().map(|(node, action)| match action {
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
    let nodes = spec.options.node_count;
    if spec.is_log() {
        return within(of_log(nodes), spec, limits);
    }
    if !spec.is_counter() {
        return of_replicas(spec, limits);
    }

    // A lone read finds a store without keys. Further reads add nothing to that.
    let patterns = (1..=limits.operations).flat_map(|size| patterns(nodes, size));
    let patterns = patterns.filter(|pattern| pattern.len() == 1 || adds(pattern) > 0);
    let all = patterns.flat_map(|pattern| with_each_amount(&pattern, spec));

    let rank = |operations: Operations| {
        // A read matters less than an add, unless it must show the add of another node.
        let has_one_node = operations.iter().all(|(node, _)| *node == 0);
        let depth = match (operations.len(), adds(&operations)) {
            (..=2, _) => 2,
            (3, 1) if spec.current_reads && !has_one_node => 2,
            (3, 3) => 3,
            (size, _) => size + 1,
        };
        Scenario { operations, depth }
    };
    all.map(rank).collect()
}

/// All scenarios of this size with both adds and reads. The amounts are powers of three, so that no sum of some adds
/// equals a sum in which one counts twice.
pub(super) fn of_adds_and_reads(nodes: u16, size: usize) -> Vec<Scenario> {
    let all = patterns(nodes, size).into_iter();
    all.filter(|pattern| (1..size).contains(&adds(pattern)))
        .map(|pattern| Scenario {
            operations: with_amounts(&pattern, |index| 3_i64.pow(index)),
            depth: size,
        })
        .collect()
}

/// The scenarios for replicas, the shortest first. The third node only passes on what it has heard.
pub(super) fn of_replicas(spec: &Spec, limits: Limits) -> Vec<Scenario> {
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
        _ => (1..=3)
            .flat_map(|size| patterns(2, size))
            .filter(|pattern| adds(pattern) == pattern.len())
            // A third add at the same node shows nothing new about merges.
            .filter(|pattern| pattern.get(2).is_none_or(|(node, _)| *node > 0))
            .flat_map(|pattern| with_each_amount(&pattern, spec))
            .collect(),
    };
    within(all, spec, limits)
}

/// Every way to give `size` reads and adds to the nodes. The adds have no amounts yet.
fn patterns(nodes: u16, size: usize) -> Vec<Operations> {
    let mut all = Vec::new();
    for shares in shares(size, nodes, size) {
        for bits in 0..1_u32 << size {
            let mut are_reads = (0..size).map(|bit| bits >> bit & 1 == 1);
            let of_node = |share: &usize| are_reads.by_ref().take(*share).collect();
            let kinds: Vec<Vec<bool>> = shares.iter().map(of_node).collect();
            if !kinds.is_sorted_by(|one, next| one.len() > next.len() || one <= next) {
                continue;
            }

            let action = |is_read| {
                if is_read {
                    Action::Read
                } else {
                    Action::Add(0)
                }
            };
            let mut pattern = Vec::new();
            for (node, kinds) in (0..).zip(kinds) {
                pattern.extend(kinds.into_iter().map(|is_read| (node, action(is_read))));
            }
            all.push(pattern);
        }
    }
    all.sort_by_key(|pattern| size - adds(pattern));
    all
}

/// Every way to divide `size` operations among `nodes`, as descending lists of shares of at most `largest`.
fn shares(size: usize, nodes: u16, largest: usize) -> Vec<Vec<usize>> {
    if size == 0 {
        return vec![Vec::new()];
    }
    let Some(others) = nodes.checked_sub(1) else {
        return Vec::new();
    };

    let mut all = Vec::new();
    for first in 1..=size.min(largest) {
        for rest in shares(size - first, others, first) {
            all.push([vec![first], rest].concat());
        }
    }
    all
}

fn adds(operations: &Operations) -> usize {
    let is_add = |(_, action): &&(u16, Action)| matches!(action, Action::Add(_));
    operations.iter().filter(is_add).count()
}

/// A pattern with each sequence of amounts. Powers of two show in a wrong sum which add is missing. A pair of adds also
/// gets equal and opposite amounts, because a node may mistake an equal sum for an equal state.
fn with_each_amount(pattern: &Operations, spec: &Spec) -> Vec<Operations> {
    let mut bases: &[i64] = match spec.options.workload {
        Workload::PnCounter => &[-2, 1, -1],
        _ => &[2, 1],
    };
    if (pattern.len(), adds(pattern)) != (2, 2) {
        bases = &bases[..1];
    }
    let with_powers = |base: &i64| with_amounts(pattern, |index| base.pow(index));
    bases.iter().map(with_powers).collect()
}

fn with_amounts(pattern: &Operations, amount: impl Fn(u32) -> i64) -> Operations {
    let mut operations = pattern.clone();
    let adds = operations.iter_mut().filter(|(_, it)| *it != Action::Read);
    for (index, (_, add)) in (0..).zip(adds) {
        *add = Action::Add(amount(index));
    }
    operations
}

/// Up to three sends to one log, alone and with a poll.
fn of_log(nodes: u16) -> Vec<Operations> {
    let mut all = Vec::new();
    for shares in (1..=3).flat_map(|size| shares(size, nodes, size)) {
        let senders = (0..)
            .zip(shares)
            .flat_map(|(node, share)| vec![node; share]);
        let sends = (1..).map(|message| Action::Send { key: 0, message });
        let mut operations: Operations = senders.zip(sends).collect();
        if operations.len() < 3 {
            all.push(operations.clone());
        }
        operations.push((nodes - 1, Action::PollAll([(0, 0)].into())));
        all.push(operations);
    }
    all
}

/// The scenarios of a type in which `remove` undoes the adds that its node has seen.
fn with_removal(add: &Action, remove: &Action) -> Vec<Operations> {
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

fn of_cart() -> Vec<Operations> {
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
fn within(all: Vec<Operations>, spec: &Spec, limits: Limits) -> Vec<Scenario> {
    let fits = |operations: &Operations| {
        operations.len() <= limits.operations
            && operations
                .iter()
                .all(|(node, _)| *node < spec.options.node_count)
    };
    let rank = |operations: Operations| Scenario {
        depth: operations.len().clamp(2, 3),
        operations,
    };
    all.into_iter().filter(fits).map(rank).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_are_distinct_and_have_the_requested_size() {
        // With two operations: both at one node in either order, or one at each node.
        let counts = [2, 3, 4, 5].map(|size| of_adds_and_reads(2, size).len());
        assert_eq!(counts, [3, 12, 36, 90]);

        let all = of_adds_and_reads(3, 4);
        for (index, scenario) in all.iter().enumerate() {
            assert_eq!(scenario.operations.len(), 4);
            assert!(!all[..index].contains(scenario), "{scenario:?} twice");
        }
    }
}
