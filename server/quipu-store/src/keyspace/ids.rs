//! The keys that remember the ids of increments or transactions, and the removal of old ids.
//!
//! An id makes an increment idempotent. If two sites have counted the same id, the duplicate is *excluded*: it stays
//! in its sum, and reads subtract it. A *sum* is one entry of a counter: consecutive increments of one incarnation.

use std::borrow::Cow;

use super::Keyspace;
use super::content::{Content, View};
use super::contested::{ContestedId, ContestedIds};
use super::entry::KeyEntry;
use super::object::Object;
use crate::causal::{Dot, History};
use crate::collections::Cells;
use crate::frame::Increment;
use crate::number::parse_integer;
use crate::types::counter::ids::{BYTES_PER_FEW_ID, Digest, IdChange};
use crate::types::counter::retention::{IdBudget, IdRetention};
use crate::types::{
    AnyChange, Change, CounterWithIds, Fields, Ids, Part, Scalar, TransactionIds, Typed, Visible,
};

/// Maximum number of passes over all ids within their retention time.
const PASSES: u64 = 16;

/// The keys that remember ids.
#[derive(Default)]
pub(super) struct KeysWithIds {
    cells: Cells,
    /// The position of the running pass, if there is one.
    pass: Option<PassCursor>,
    /// The time at which the latest pass began, in milliseconds.
    pass_began: u64,
    /// The keys with [unsettled](TransactionIds::is_unsettled) transactions, and the cell of the next one to examine.
    unsettled: Cells,
    next_unsettled: u32,
    /// The number of ids that have arrived since [`Keyspace::forget_ids`].
    new_ids: usize,
    /// The memory of all ids, in bytes.
    bytes: usize,
    pub(super) contested: ContestedIds,
}

/// The cell of a key, and the cells of the next ids of its increments and of its transactions.
#[derive(Clone, Copy, Default)]
struct PassCursor {
    key: u32,
    increment: u32,
    transaction: u32,
}

impl KeysWithIds {
    /// Updates the indexes after a change of an object, whose ids took this many bytes before.
    #[inline]
    pub(super) fn record(&mut self, cell: u32, object: &mut Object, bytes_before: usize) {
        self.release(bytes_before);
        if !Content::from(&*object).has_ids() {
            return;
        }

        self.bytes += Content::from(&*object).id_bytes();
        self.cells.insert(cell);
        object.change_transaction_ids(|ids| {
            if ids.is_unsettled() {
                self.unsettled.insert(cell);
            }
            for id in ids.take_contested() {
                self.contested
                    .update(ContestedId { cell, id }, ids.get(id).as_deref());
            }
        });
    }

    /// Records that ids of this many bytes are gone.
    #[inline]
    pub(super) const fn release(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_sub(bytes);
    }

    /// Counts a change if it has an id.
    pub(super) fn count(&mut self, change: &Change<'_>) {
        self.new_ids += usize::from(matches!(
            change,
            Change::Sale { .. }
                | Change::Part {
                    change: AnyChange::Ids(_) | AnyChange::Runs(_),
                    ..
                }
        ));
    }
}

impl Keyspace {
    /// Returns true if some keys remember ids.
    pub const fn has_ids(&self) -> bool {
        self.with_ids.cells.len() > 0
    }

    /// Returns the memory of the ids of all increments and transactions, in bytes.
    pub const fn id_bytes(&self) -> usize {
        self.with_ids.bytes
    }

    /// Settles transactions, and forgets old ids. The work is proportional to the number of ids since the last call.
    pub(crate) fn forget_ids(&mut self, retention: &IdRetention<'_>) {
        let mut budget = IdBudget::after(std::mem::take(&mut self.with_ids.new_ids));
        self.settle_transactions(retention, budget);

        let index = &mut self.with_ids;
        if index.pass.is_none() && self.now.abs_diff(index.pass_began) >= retention.time / PASSES {
            index.pass = Some(PassCursor::default());
            index.pass_began = self.now;
        }
        while let Some(cursor) = self.with_ids.pass
            && budget.spend(IdBudget::READ)
        {
            self.with_ids.pass = self.forget_in_next_key(cursor, retention, &mut budget);
        }
    }

    /// Applies an increment with a new id to a compact counter with ids. Returns `None` if the general path is needed.
    pub(super) fn count_with_id(&mut self, cell: u32, change: &IdChange, dot: Dot) -> Option<()> {
        let entry = self.table.value_at(cell)?;
        if !matches!(entry, KeyEntry::CounterWithIds(_, counter) if counter.can_add(&change.id)) {
            return None;
        }

        let total = change.total.as_integer()?;
        let before = total.checked_sub(change.by)?;
        self.set_sum(
            cell,
            &Increment {
                key: &[],
                total,
                before,
            },
            dot,
        )?;

        if let Some(KeyEntry::CounterWithIds(_, counter)) = self.table.at_mut(cell) {
            counter.add(change, dot);
        }
        self.with_ids.new_ids += 1;
        self.with_ids.bytes += BYTES_PER_FEW_ID;
        Some(())
    }

    fn settle_transactions(&mut self, retention: &IdRetention<'_>, mut budget: IdBudget) {
        while budget.spend(IdBudget::CHANGE) {
            let index = &mut self.with_ids;
            let next = index.unsettled.from(index.next_unsettled).next();
            index.next_unsettled = next.map_or(0, |cell| cell + 1);
            let Some(cell) = next else { return };

            // The change adds the key again if it has further work.
            index.unsettled.remove(cell);
            self.change_object(cell, &mut |object| {
                object.change_transaction_ids(|ids| ids.settle(retention, &mut budget));
                object.tidy();
            });
        }
    }

    /// Continues a pass in one key. Returns the next position, or `None` at the end.
    fn forget_in_next_key(
        &mut self,
        mut cursor: PassCursor,
        retention: &IdRetention<'_>,
        budget: &mut IdBudget,
    ) -> Option<PassCursor> {
        let cell = self.with_ids.cells.from(cursor.key).next()?;
        cursor.key = cell;

        let may_have_old = self
            .content_at(cell)
            .is_some_and(|content| match content.view {
                View::CounterWithIds(counter) => {
                    budget.spend(IdBudget::READ * counter.dots().len());
                    counter.dots().any(|dot| retention.is_over(dot))
                }
                _ => content.has_ids(),
            });
        let mut is_done = true;
        if may_have_old {
            budget.spend(IdBudget::CHANGE);
            self.change_object(cell, &mut |object| {
                is_done = object.forget_ids(&mut cursor, retention, budget);
            });
        }

        if !self.content_at(cell).is_some_and(Content::has_ids) {
            self.with_ids.cells.remove(cell);
        } else if !is_done {
            return Some(cursor);
        }
        Some(PassCursor {
            key: cell + 1,
            ..PassCursor::default()
        })
    }
}

impl Content<'_> {
    /// Returns true if the key remembers ids of increments or transactions.
    #[inline]
    pub(crate) fn has_ids(self) -> bool {
        match self.view {
            View::Object(object) => object.ids().is_some() || object.transaction_ids().is_some(),
            view => matches!(view, View::CounterWithIds(_)),
        }
    }

    /// Returns the memory of the key's ids, in bytes. It is the same in each encoding, and takes constant time.
    #[inline]
    pub(super) fn id_bytes(self) -> usize {
        match self.view {
            View::Object(object) => {
                object.ids().map_or(0, Ids::bytes)
                    + object.transaction_ids().map_or(0, |ids| ids.memory(0))
            }
            View::CounterWithIds(counter) => BYTES_PER_FEW_ID * counter.dots().len(),
            _ => 0,
        }
    }

    /// Returns the amount of the increment with an id, or `None` if the id is unknown.
    pub(crate) fn amount_of_id(self, id: &Digest) -> Option<i64> {
        match self.view {
            View::CounterWithIds(counter) => counter.get(id),
            _ => self.object()?.ids()?.get(id),
        }
    }
}

impl Object {
    pub(super) fn of_counter_with_ids(counter: &CounterWithIds) -> Self {
        Self {
            scalar: Scalar::of_partials(&counter.sums),
            ..Self::of_part(counter.to_ids())
        }
    }

    /// Returns the known ids of transactions, even if the key has expired.
    pub(crate) fn transaction_ids(&self) -> Option<&TransactionIds> {
        self.all_parts().find_map(TransactionIds::of)
    }

    fn change_transaction_ids(&mut self, mut change: impl FnMut(&mut TransactionIds)) {
        self.change_all_parts(|part| {
            if let Some(ids) = TransactionIds::of_mut(part) {
                change(ids);
            }
        });
    }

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
                oldest_sum_with(dot, shares.iter().map(|(field, sums)| (&**field, &**sums)))?;
            (field == share).then_some(first)
        });
        excluded.as_integer().map_or(0, i64::saturating_neg)
    }

    /// Returns the name of the stock's share that records a sale, or `None` if the sale is unknown or removed.
    pub(crate) fn share_of_sale(&self, id: &Digest) -> Option<Vec<u8>> {
        let sale = self.ids()?.counted(id)?;
        let shares: Vec<_> = self.part::<Fields>()?.counters().collect();
        let sums = shares.iter().map(|(field, sums)| (&**field, &**sums));
        oldest_sum_with(sale, sums).map(|(field, _)| field.to_vec())
    }

    /// Appends a stock with its refunds as RDB, and returns the type byte. Returns `None` if there
    /// are no refunds.
    pub(super) fn put_refunded(&self, bytes: &mut Vec<u8>, history: &History) -> Option<u8> {
        if !self.ids()?.has_exclusions() {
            return None;
        }
        let fields = Fields::of(self.visible_part()?)?;

        let refunded = fields.pairs(history).map(|(field, value)| {
            let units =
                parse_integer(&value).map(|units| units.saturating_add(self.refund(&field)));
            let value = units.map_or(value, |units| units.to_string().into_bytes().into());
            (field, value)
        });
        Some(fields.put_pairs(bytes, &refunded.collect::<Vec<_>>()))
    }

    /// Forgets old ids, and advances the cursor. Returns false if the budget has ended before the last id.
    fn forget_ids(
        &mut self,
        cursor: &mut PassCursor,
        retention: &IdRetention<'_>,
        budget: &mut IdBudget,
    ) -> bool {
        // The ids of a stock belong to the increments of its shares.
        let shares = self
            .with_expired()
            .filter(|_| self.ids().is_some_and(Ids::has_exclusions))
            .filter_map(Self::part)
            .flat_map(Fields::counters);

        let strings: Vec<_> = self
            .strings()
            .cloned()
            .chain(shares.map(|(_, share)| share.into_owned()))
            .collect();
        let sum_of = |dot| oldest_sum_with(dot, (0..).zip(&strings));

        let (mut increment, mut transaction) = (None, None);
        self.change_all_parts(|part| {
            if let Some(ids) = Ids::of_mut(part) {
                increment = ids.forget(
                    cursor.increment,
                    &|dot| retention.is_over(dot),
                    &sum_of,
                    budget,
                );
            } else if let Some(ids) = TransactionIds::of_mut(part) {
                transaction = ids.forget(cursor.transaction, retention, budget);
            }
        });
        self.tidy();

        cursor.increment = increment.unwrap_or(u32::MAX);
        cursor.transaction = transaction.unwrap_or(u32::MAX);
        increment.or(transaction).is_none()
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
