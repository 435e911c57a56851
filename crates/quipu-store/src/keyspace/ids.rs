//! The counters that remember increment ids, and the removal of old ids.
//!
//! An id makes an increment idempotent. If two sites have counted the same id, the duplicate is *excluded*: it stays
//! in its sum, and reads subtract it. A *sum* is one entry of a counter: consecutive increments of one incarnation.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::Keyspace;
use super::object::Object;
use crate::causal::{Dot, History};
use crate::number::parse_integer;
use crate::types::{Fields, Ids, Scalar, Typed, Visible};

/// Maximum number of counters that are examined at a time.
const MAX_EXAMINED: usize = 100;

/// The cells of the counters that remember ids.
#[derive(Default)]
pub(super) struct CountersWithIds {
    cells: BTreeSet<u32>,
    /// The cell at which the next call of [`Keyspace::forget_ids`] begins.
    next: u32,
}

impl CountersWithIds {
    /// Adds the cell if its object has ids.
    #[inline]
    pub(super) fn record(&mut self, cell: u32, object: &Object) {
        if object.ids().is_some() {
            self.cells.insert(cell);
        }
    }
}

impl Keyspace {
    /// Returns true if some counters remember ids.
    pub fn has_ids(&self) -> bool {
        !self.with_ids.cells.is_empty()
    }

    /// Forgets the ids whose increments satisfy `is_over`, in the next [`MAX_EXAMINED`] counters. `time` is how long
    /// ids are retained, in milliseconds. A pass over a counter's ids begins at most once per sixteenth of that time.
    pub(crate) fn forget_ids(&mut self, time: u64, is_over: &dyn Fn(Dot) -> bool) {
        let cells: Vec<u32> = self
            .with_ids
            .cells
            .range(self.with_ids.next..)
            .take(MAX_EXAMINED)
            .copied()
            .collect();
        self.with_ids.next = match cells.last() {
            Some(last) if cells.len() == MAX_EXAMINED => last + 1,
            _ => 0,
        };

        for cell in cells {
            // `None` once the key has no ids.
            let are_due = |keys: &Self| {
                let (_, content) = keys.at(cell)?;
                Some(content.object()?.ids()?.are_due(keys.now, time))
            };
            if are_due(self) == Some(true) {
                let now = self.now;
                self.change_object(cell, &mut |object| object.forget_ids(now, is_over));
            }
            if are_due(self).is_none() {
                self.with_ids.cells.remove(&cell);
            }
        }
    }
}

impl Object {
    /// Returns the known ids. They are never hidden, even if they are stored with the key's expired content.
    pub(crate) fn ids(&self) -> Option<&Ids> {
        self.all_parts().find_map(Ids::of)
    }

    /// Returns the string as readers see it, without the excluded increments.
    #[inline]
    pub(crate) fn visible(&self, history: &History) -> Visible<'_> {
        self.without_excluded(self.scalar.visible(history))
    }

    /// Returns the string's concurrent values, each as readers see it if it is the latest. The first wins.
    pub(crate) fn candidates(&self, history: &History) -> Vec<Cow<'_, [u8]>> {
        let visible = self.scalar.candidates(history).into_iter();
        visible
            .filter_map(|visible| self.without_excluded(visible).to_bytes())
            .collect()
    }

    /// Subtracts the excluded increments, which are duplicates of an id that was already counted.
    fn without_excluded<'a>(&self, visible: Visible<'a>) -> Visible<'a> {
        if let Visible::Sum(sum) = &visible
            && let Some(ids) = self.ids()
            && ids.has_exclusions()
        {
            return Visible::Sum(sum.minus(&ids.excluded_sum(|dot| self.scalar.sum_with(dot))));
        }
        visible
    }

    /// Returns the units that are refunded to a share of a stock, because another site has made the same
    /// sales.
    pub(crate) fn refund(&self, share: &[u8]) -> i64 {
        let Some(ids) = self.ids().filter(|ids| ids.has_exclusions()) else {
            return 0;
        };
        let shares: Vec<_> = self
            .part::<Fields>()
            .into_iter()
            .flat_map(Fields::counters)
            .collect();

        let excluded = ids.excluded_sum(|dot| {
            let (field, first) =
                oldest_sum_with(dot, shares.iter().map(|(field, sums)| (*field, &**sums)))?;
            (field == share).then_some(first)
        });
        excluded.as_integer().map_or(0, i64::saturating_neg)
    }

    /// Appends a stock with its refunds as RDB, and returns the type byte. Returns `None` if there
    /// are no refunds.
    pub(super) fn put_refunded(&self, bytes: &mut Vec<u8>, history: &History) -> Option<u8> {
        if !self.ids()?.has_exclusions() {
            return None;
        }
        let fields = Fields::of(self.visible_part()?)?;

        let refunded = fields.pairs(history).map(|(field, value)| {
            let units = parse_integer(&value).map(|units| units.saturating_add(self.refund(field)));
            let value = units.map_or(value, |units| units.to_string().into_bytes().into());
            (field, value)
        });
        Some(fields.put_pairs(bytes, &refunded.collect::<Vec<_>>()))
    }

    /// Examines the next batch of ids, and forgets those whose increments all satisfy `is_over`.
    pub(crate) fn forget_ids(&mut self, now: u64, is_over: &dyn Fn(Dot) -> bool) {
        // The ids of a stock belong to the increments of its shares.
        let shares = self
            .with_expired()
            .filter_map(Self::part)
            .flat_map(Fields::counters);

        let strings: Vec<_> = self
            .strings()
            .cloned()
            .chain(shares.map(|(_, share)| share.into_owned()))
            .collect();
        let sum_of = |dot| oldest_sum_with(dot, (0..).zip(&strings));

        self.change_all_parts(|part| {
            if let Some(ids) = Ids::of_mut(part) {
                ids.forget(now, is_over, &sum_of);
            }
        });
        self.tidy();
    }
}

/// Returns the name of the counter to which an increment belongs, and the first change number of its sum there. The
/// sums of several shares of a stock can span the change number of one sale. The oldest sum then counts.
fn oldest_sum_with<'a, N>(
    dot: Dot,
    counters: impl Iterator<Item = (N, &'a Scalar)>,
) -> Option<(N, u64)> {
    counters
        .filter_map(|(name, counter)| Some((name, counter.sum_with(dot)?)))
        .min_by_key(|(_, first)| *first)
}
