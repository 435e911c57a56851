//! The graph of the writes that each write replaced or may have replaced, indexed so that a search skips the distant past.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// The writes that a vertex stands for, given its index in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    /// The write at the index.
    One,
    /// The writes without an answer up to the index.
    Indeterminate,
    /// All writes up to the index.
    All,
}

/// An index in the history, and the writes that it stands for. Vertices for many writes keep the number of edges linear.
pub(super) type Vertex = (usize, Scope);

/// The successors of each vertex.
pub(super) type Edges = BTreeMap<Vertex, Vec<Vertex>>;

/// The graph. It can have cycles, because concurrent writes may each have replaced the other.
pub(super) struct Replacements {
    edges: Edges,
    /// The latest write that each vertex leads to.
    latest: BTreeMap<Vertex, usize>,
    /// The latest index with [`Scope::All`] that each vertex leads to.
    covered: BTreeMap<Vertex, usize>,
}

impl Replacements {
    /// Indexes a graph that has an entry for each vertex.
    pub(super) fn new(edges: Edges) -> Self {
        let mut reversed = Edges::new();
        for (from, successors) in &edges {
            for to in successors {
                reversed.entry(*to).or_default().push(*from);
            }
        }

        let latest_with = |scope| {
            let mut latest = BTreeMap::new();
            for target in edges.keys().rev().filter(|vertex| vertex.1 == scope) {
                let mut open = vec![*target];
                while let Some(vertex) = open.pop() {
                    if let Entry::Vacant(entry) = latest.entry(vertex) {
                        entry.insert(target.0);
                        open.extend(reversed.get(&vertex).into_iter().flatten());
                    }
                }
            }
            latest
        };
        Self {
            latest: latest_with(Scope::One),
            covered: latest_with(Scope::All),
            edges,
        }
    }

    /// The index up to which one of these writes may have replaced every write, directly or through others.
    pub(super) fn covered_by(&self, writes: &[usize]) -> Option<usize> {
        let covered = |write: &usize| self.covered.get(&(*write, Scope::One)).copied();
        writes.iter().filter_map(covered).max()
    }

    /// The writes that these lead to, with themselves, roughly the latest first. Those before `earliest` may be left out.
    pub(super) fn reachable(
        &self,
        writes: &[usize],
        earliest: usize,
    ) -> impl Iterator<Item = usize> {
        let mut open: BTreeSet<_> = writes.iter().map(|write| (*write, Scope::One)).collect();
        let mut seen = open.clone();
        let vertices = std::iter::from_fn(move || {
            let vertex = open.pop_last()?;
            for next in self.edges.get(&vertex).into_iter().flatten() {
                if self.latest.get(next) >= Some(&earliest) && seen.insert(*next) {
                    open.insert(*next);
                }
            }
            Some(vertex)
        });
        vertices.filter_map(|(index, scope)| (scope == Scope::One).then_some(index))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A thousand writes, each of which replaced the one before.
    fn chain() -> Edges {
        let edge = |index: usize| {
            (
                (index, Scope::One),
                vec![(index.saturating_sub(1), Scope::One)],
            )
        };
        (0..1000).map(edge).collect()
    }

    #[test]
    fn a_search_ends_at_the_earliest_write_of_interest() {
        let graph = Replacements::new(chain());
        assert!(graph.reachable(&[900], 898).eq([900, 899, 898]));
    }

    #[test]
    fn a_search_passes_through_an_earlier_write_that_replaced_a_later_one() {
        let mut edges = chain();
        edges.insert((890, Scope::One), vec![(950, Scope::One), (7, Scope::All)]);
        edges.insert((7, Scope::All), Vec::new());

        let graph = Replacements::new(edges);
        assert!(graph.reachable(&[900], 950).any(|write| write == 950));
        assert_eq!(graph.covered_by(&[900]), Some(7));
        assert_eq!(graph.covered_by(&[889]), None);
    }
}
