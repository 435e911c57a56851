//! The annotations of a line, with which a back end recognizes a duplicate order.
//!
//! A setting records what it has replaced, so that an order can be traced to the additions behind it. A checkout leaves
//! a receipt, which outlives the order. Both are bounded by the number of replicas.

use alloc::vec::Vec;

use super::{Decrement, Line};
use crate::cart::annotation::{Annotation, Receipt, Replaced, Status};
use crate::cart::goods::{Goods, Lot};
use crate::{CausalContext, Dot, DotStore, Lattice, Overflow, Writer};

/// The number of closed orders of a product that keep their own receipts. Older receipts are merged into one. Shipped
/// goods are counted and merged apart from ordered ones.
const EXACT_RECEIPTS: usize = 16;

/// The number of cancelled orders of a product that keep their receipts. Each is needed only until the back end has
/// recorded the one order that it is working on.
const CANCELLED_RECEIPTS: usize = 4;

/// The number of oldest, and of newest, runs of one replica's dots that a setting keeps as its origins. An order that
/// took a run in between has the oldest ones too.
const KEPT_RUNS: usize = 4;

/// The dots of a cart's open orders, and the dots that they took.
pub(in crate::cart) struct OpenOrders {
    pub(in crate::cart) ids: CausalContext,
    pub(in crate::cart) taken: CausalContext,
}

impl Line {
    /// The largest number of dots that [`Line::add_receipt`] creates.
    pub(in crate::cart) const DOTS_PER_RECEIPT: u64 = 2;

    /// Records the goods of an order, and returns the delta. The caller reserves the dots.
    pub(in crate::cart) fn add_receipt(
        &mut self,
        writer: &mut Writer<'_>,
        order: Dot,
        status: Status,
        goods: Goods,
        known: CausalContext,
        open: &OpenOrders,
    ) -> Result<Self, Overflow> {
        let mut delta = Self::default();
        let mut receipts = self.receipts();
        let newest = receipts.iter().map(|(_, receipt)| receipt.number).max();
        let number = newest.map_or(0, |newest| newest.saturating_add(1));

        receipts
            .retain(|(_, receipt)| receipt.status == status && !open.ids.contains(receipt.order));
        if status == Status::Cancelled {
            while receipts.len() >= CANCELLED_RECEIPTS {
                let (dot, _) = take_oldest(&mut receipts);
                self.remove_annotation(writer, dot);
            }
        } else if receipts.len() > EXACT_RECEIPTS + 1 {
            let (first_dot, mut merged) = take_oldest(&mut receipts);
            self.remove_annotation(writer, first_dot);

            let pending = self.quantity_dots().joined(&open.taken);
            while receipts.len() > EXACT_RECEIPTS {
                let (dot, next) = take_oldest(&mut receipts);
                self.remove_annotation(writer, dot);
                merged = merge(&merged, &next, &pending);
            }
            self.annotate(writer, &Annotation::Receipt(merged), &mut delta)?;
        }

        let receipt = Receipt {
            order,
            status,
            number,
            known,
            goods,
        };
        self.annotate(writer, &Annotation::Receipt(receipt), &mut delta)?;
        Ok(delta)
    }

    /// Stores an annotation under a new dot, here and in `delta`.
    pub(super) fn annotate(
        &mut self,
        writer: &mut Writer<'_>,
        annotation: &Annotation,
        delta: &mut Self,
    ) -> Result<(), Overflow> {
        let dot = writer.dot()?;
        let carrier = Decrement {
            quantity: 1,
            seen: annotation.to_dots(),
        };

        self.decrements.insert(dot, carrier.clone());
        delta.decrements.insert(dot, carrier);
        Ok(())
    }

    /// The receipts, each with the dot of its annotation.
    pub(in crate::cart) fn receipts(&self) -> Vec<(Dot, Receipt)> {
        let mut receipts = Vec::new();
        for (dot, carrier) in self.decrements.iter() {
            if let Some(Annotation::Receipt(receipt)) = Annotation::from_dots(&carrier.seen) {
                receipts.push((dot, receipt));
            }
        }
        receipts
    }

    /// True if the line holds more than annotations.
    pub(in crate::cart) fn has_content(&self) -> bool {
        !self.added.is_empty()
            || !self.set.is_empty()
            || !self.notes.is_empty()
            || self.real_decrements().next().is_some()
    }

    /// The dots that a removal of the product takes: all but those of the receipts.
    pub(in crate::cart) fn content_dots(&self) -> CausalContext {
        let mut receipts = CausalContext::default();
        for (dot, _) in self.receipts() {
            receipts.insert(dot);
        }
        self.dots().difference(&receipts)
    }

    /// The units of the line, with their sources.
    ///
    /// A setting can outlive a concurrent order. A user who has seen that order and checks out again buys more, so the
    /// sources of known orders are left out.
    pub(in crate::cart) fn goods(&self, open: &OpenOrders) -> Goods {
        let covered = self.covered_dots();
        let mut exact = Lot::of(0);
        let mut adjusted = Lot::of(0);

        for ((replica, first, last), step) in self.added.spans() {
            let each = step.unsigned_abs();
            let newest_covered = covered.largest(replica);
            if first <= newest_covered {
                adjusted.add_source((replica, first, last.min(newest_covered)), each);
            }
            if newest_covered < last {
                let first = first.max(newest_covered + 1);
                let units = u128::from(last - first + 1) * u128::from(each);
                exact.add_source((replica, first, last), each);
                exact.units = exact.units.saturating_add(units);
            }
        }

        let mut replaced = CausalContext::default();
        for (setting, _) in self.set.siblings() {
            let Replaced { origins, settings } = self.replaced_by(setting).unwrap_or_default();
            replaced.join(&origins.joined(&settings));
        }
        let replaced = self.not_ordered(&replaced).difference(&open.taken);
        adjusted.add_unlimited_sources(&replaced.joined(&self.set.dots()));
        adjusted.units = self.quantity().saturating_sub(exact.units);

        let mut goods = Goods::default();
        goods.push(exact);
        goods.push(adjusted);
        goods
    }

    /// The changes that a new setting would replace. `None` if there are none.
    pub(super) fn replaced_by_next_setting(&self) -> Option<Replaced> {
        let mut origins = self.added.dots();
        let mut settings = CausalContext::default();

        for (setting, _) in self.set.siblings() {
            let inherited = self.replaced_by(setting).unwrap_or_default().origins;
            let inherited = self.not_ordered(&inherited);
            if inherited.is_empty() {
                origins.insert(setting);
            } else {
                origins.join(&inherited);
                settings.insert(setting);
            }
        }

        let origins = oldest_and_newest(&origins);
        (!origins.is_empty()).then_some(Replaced { origins, settings })
    }

    fn remove_annotation(&mut self, writer: &mut Writer<'_>, dot: Dot) {
        self.decrements.remove(dot);
        writer.forget(dot);
    }

    fn replaced_by(&self, setting: Dot) -> Option<Replaced> {
        let next = Dot::new(setting.replica, setting.counter.checked_add(1)?);
        match Annotation::from_dots(&self.decrements.get(next)?.seen)? {
            Annotation::Replaced(replaced) => Some(replaced),
            Annotation::Receipt(_) => None,
        }
    }

    /// The dots that are in no order, other than a cancelled one.
    fn not_ordered(&self, dots: &CausalContext) -> CausalContext {
        let mut rest = dots.clone();
        for (_, receipt) in self.receipts() {
            if receipt.status != Status::Cancelled {
                rest = rest.difference(&receipt.goods.sources());
            }
        }
        rest
    }
}

fn take_oldest(receipts: &mut Vec<(Dot, Receipt)>) -> (Dot, Receipt) {
    let oldest = (0..receipts.len()).min_by_key(|at| receipts[*at].1.number);
    receipts.remove(oldest.expect("the caller has counted the receipts"))
}

/// Merges two receipts into one with a single run of sources for each replica, so that no duplicate is ever missed.
///
/// The dots that this adds belong to other products, or were removed. The exception is `pending`, which stays out.
fn merge(older: &Receipt, newer: &Receipt, pending: &CausalContext) -> Receipt {
    let sources = older.goods.sources().joined(&newer.goods.sources());
    let to_the_end = |(replica, first, _)| (replica, first, sources.largest(replica));
    let filled = CausalContext::of_spans(sources.ranges().map(to_the_end));
    let units = older.goods.units().saturating_add(newer.goods.units());

    Receipt {
        order: newer.order,
        status: newer.status,
        number: newer.number,
        known: CausalContext::default(),
        goods: Goods::untraced(units, &filled.difference(pending).joined(&sources)),
    }
}

/// Keeps the first and the last [`KEPT_RUNS`] runs of each replica.
fn oldest_and_newest(dots: &CausalContext) -> CausalContext {
    let mut kept = CausalContext::default();
    for (replica, _) in dots.rows() {
        let count = dots.ranges_of(replica).count();
        for (index, (first, last)) in dots.ranges_of(replica).enumerate() {
            if index < KEPT_RUNS || count - index <= KEPT_RUNS {
                kept.insert_span((replica, first, last));
            }
        }
    }
    kept
}
