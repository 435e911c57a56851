//! The counters that know ids, and the removal of old ones.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::Keyspace;
use super::object::Object;
use crate::causal::{Dot, History};
use crate::types::{Fields, Ids, Typed, Visible};

/// Maximum number of counters that are examined at a time.
const EXAMINED: usize = 100;

/// The cells of the counters that know ids.
#[derive(Default)]
pub(super) struct CountersWithIds {
    cells: BTreeSet<u32>,
    /// The next one to examine.
    next: u32,
}

impl CountersWithIds {
    #[inline]
    pub(super) fn note(&mut self, cell: u32, object: &Object) {
        if object.ids().is_some() {
            self.cells.insert(cell);
        }
    }
}

impl Keyspace {
    /// Returns true if some counters know ids.
    pub fn has_ids(&self) -> bool {
        !self.with_ids.cells.is_empty()
    }

    /// Forgets some ids whose increments satisfy `is_over`. Ids are examined repeatedly within their `time`.
    pub(crate) fn forget_ids(&mut self, time: u64, is_over: &dyn Fn(Dot) -> bool) {
        let cells: Vec<u32> =
            self.with_ids.cells.range(self.with_ids.next..).take(EXAMINED).copied().collect();
        self.with_ids.next = match cells.last() {
            Some(last) if cells.len() == EXAMINED => last + 1,
            _ => 0,
        };
        for cell in cells {
            let are_due = |keys: &Self| Some(keys.at(cell)?.1.object()?.ids()?.are_due(keys.now, time));
            if are_due(self) == Some(true) {
                let now = self.now;
                self.change(cell, &mut |object| object.forget_ids(now, is_over));
            }
            if are_due(self).is_none() {
                self.with_ids.cells.remove(&cell);
            }
        }
    }
}

impl Object {
    /// Returns the known ids. They are never hidden, even if they were set aside at an earlier expiry.
    pub(crate) fn ids(&self) -> Option<&Ids> {
        self.all_parts().find_map(Ids::of)
    }

    #[inline]
    pub(crate) fn visible(&self, history: &History) -> Visible<'_> {
        self.without_excluded(self.scalar.visible(history))
    }

    /// Returns the string's concurrent values, each as readers see it if it is the latest. The first wins.
    pub(crate) fn candidates(&self, history: &History) -> Vec<Cow<'_, [u8]>> {
        let visible = self.scalar.candidates(history).into_iter();
        visible.filter_map(|visible| self.without_excluded(visible).to_bytes()).collect()
    }

    /// Subtracts the increments that do not count.
    fn without_excluded<'a>(&self, visible: Visible<'a>) -> Visible<'a> {
        if let Visible::Sum(sum) = &visible
            && let Some(ids) = self.ids()
            && ids.excludes()
        {
            return Visible::Sum(sum.minus(&ids.excluded(|dot| self.scalar.sum_with(dot))));
        }
        visible
    }

    pub(crate) fn forget_ids(&mut self, now: u64, is_over: &dyn Fn(Dot) -> bool) {
        // The ids of a stock belong to the increments of its shares.
        let shares = self.with_expired().filter_map(Self::part).flat_map(Fields::counters);
        let strings: Vec<_> =
            self.strings().cloned().chain(shares.map(|(_, share)| share.into_owned())).collect();
        let sum_of = |dot| (0..).zip(&strings).find_map(|(at, string)| Some((at, string.sum_with(dot)?)));
        self.change_all_parts(|part| {
            if let Some(ids) = Ids::of_mut(part) {
                ids.forget(now, is_over, &sum_of);
            }
        });
        self.tidy();
    }
}
