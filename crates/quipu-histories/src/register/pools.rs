//! The indeterminate operations of a search, indexed by their values.
//!
//! They never complete, so their number grows with the history. No step of the search may visit them all.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Index, IndexMut};

use super::Action;

/// Indeterminate operations with the same action. They never complete, so they are interchangeable.
pub(super) struct Pool {
    pub(super) action: Action,
    /// The operations invoked so far that can still take effect in some configuration.
    pub(super) ops: VecDeque<usize>,
}

/// All pools, numbered in the order of their first invocation.
#[derive(Default)]
pub(super) struct Pools {
    list: Vec<Pool>,
    by_action: BTreeMap<Action, usize>,
    by_result: BTreeMap<Option<i64>, Vec<usize>>,
    by_expected: BTreeMap<Option<i64>, Vec<usize>>,
}

impl Pools {
    /// Adds an operation to the pool of its action.
    pub(super) fn add(&mut self, action: Action, op: usize) {
        let pool = *self.by_action.entry(action).or_insert(self.list.len());
        if pool == self.list.len() {
            self.list.push(Pool {
                action,
                ops: VecDeque::new(),
            });
            self.by_result
                .entry(action.value_after())
                .or_default()
                .push(pool);
            if let Some(expected) = action.expected_value() {
                self.by_expected.entry(expected).or_default().push(pool);
            }
        }
        self.list[pool].ops.push_back(op);
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(super) fn contains(&self, action: Action) -> bool {
        self.by_action.contains_key(&action)
    }

    /// The pools of the swaps that expect a value.
    pub(super) fn expecting(&self, value: Option<i64>) -> &[usize] {
        self.by_expected.get(&value).map_or(&[], Vec::as_slice)
    }

    /// The pools that can produce one of `values`, directly or through further indeterminate swaps, in ascending order.
    pub(super) fn leading_to(&self, mut values: Vec<Option<i64>>) -> Vec<usize> {
        let mut visited = BTreeSet::new();
        let mut found = Vec::new();
        while let Some(value) = values.pop() {
            if !visited.insert(value) {
                continue;
            }
            let producers = self.by_result.get(&value).into_iter().flatten();
            for &pool in producers.filter(|pool| !self.list[**pool].ops.is_empty()) {
                found.push(pool);
                values.extend(self.list[pool].action.expected_value());
            }
        }
        found.sort_unstable();
        found
    }
}

impl Index<usize> for Pools {
    type Output = Pool;

    fn index(&self, pool: usize) -> &Pool {
        &self.list[pool]
    }
}

impl IndexMut<usize> for Pools {
    fn index_mut(&mut self, pool: usize) -> &mut Pool {
        &mut self.list[pool]
    }
}
