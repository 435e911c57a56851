//! The back end's part of a cart: the goods that each open order still needs, and the closing of orders.
//!
//! Orders are settled product by product, the fulfilled ones first, and then the open ones in the order of their dots. Each
//! is due only those units that the orders before it do not account for.

use alloc::vec::Vec;

use super::annotation::Receipt;
use super::goods::Goods;
use super::line::Line;
use super::{Cart, CartError, Order, OrderLine};
use crate::small_map::SmallMap;
use crate::{Causal, CausalContext, Dot, DotStore, Lattice, ReplicaId, Writer};

/// The goods to ship for an open order: see [`Cart::shipments`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Shipment<K> {
    /// The dot of the order.
    pub order: Dot,
    /// The lines of the order, without the units that a fulfilled order or an earlier shipment of the list has too. It is
    /// empty if the whole order is a duplicate.
    pub due: Vec<OrderLine<K>>,
    /// The other orders with some of the same goods, ascending: the open ones, and those that were closed before this
    /// one arrived.
    pub overlaps: Vec<Dot>,
}

impl<K> Shipment<K> {
    /// Creates the argument of [`Cart::fulfil`] from a back end's own record of what it has shipped.
    pub const fn new(order: Dot, due: Vec<OrderLine<K>>) -> Self {
        Self {
            order,
            due,
            overlaps: Vec::new(),
        }
    }
}

impl<K: Clone + Ord> Cart<K> {
    /// Closes an order whose `due` lines were shipped, and returns the delta. A duplicate is not due these units again.
    ///
    /// # Errors
    /// [`CartError::NoSuchOrder`] if the order is not known here, or [`CartError::Overflow`]; then nothing is changed.
    pub fn fulfil(
        &mut self,
        writer: &mut Writer<'_>,
        shipment: &Shipment<K>,
    ) -> Result<Self, CartError> {
        self.replace_by_receipts(writer, shipment.order, true, |line| {
            let due = shipment.due.iter().find(|due| due.product == line.product);
            due.map(|due| due.quantity)
        })
    }

    /// Removes an order of which nothing was shipped, and returns the delta. A duplicate of it is then due in full.
    ///
    /// # Errors
    /// [`CartError::NoSuchOrder`] if the order is not known here; then nothing is changed.
    pub fn cancel(&mut self, writer: &mut Writer<'_>, order: Dot) -> Result<Self, CartError> {
        let cancelled = self.orders.remove(order).ok_or(CartError::NoSuchOrder)?;
        writer.forget(order);

        for OrderLine { product, .. } in &cancelled.lines {
            let Some(line) = self.lines.get(product) else {
                continue;
            };
            if let Some((dot, _)) = line
                .receipts()
                .iter()
                .find(|(_, receipt)| receipt.order == order)
            {
                self.remove_dots(writer, &line.dots(), &CausalContext::of(*dot));
            }
        }
        Ok(Self::default())
    }

    /// Removes an order that was fulfilled or withdrawn, and returns the delta.
    ///
    /// The cart does not learn which of the two it was. So a late duplicate names the order in its
    /// [`overlaps`](Shipment::overlaps), but is due in full.
    ///
    /// # Errors
    /// As for [`Cart::fulfil`].
    #[deprecated(
        since = "0.1.6",
        note = "use `fulfil` or `cancel`, which record whether the goods were shipped"
    )]
    pub fn close(&mut self, writer: &mut Writer<'_>, order: Dot) -> Result<Self, CartError> {
        self.replace_by_receipts(writer, order, false, |line| Some(line.quantity))
    }

    /// The goods to ship for each of the open [`orders`](Cart::orders). Goods that two devices have ordered are due once.
    ///
    /// ```
    /// use quipu_crdt::{CartError, CartState, Lattice, fresh_replica_id};
    ///
    /// let [phone, laptop, shop] = ["phone", "laptop", "shop"].map(|name| fresh_replica_id!(name));
    /// let mut at_phone = CartState::new();
    /// let mut at_laptop = at_phone.add(phone, "television", 1)?;
    /// at_phone.add(phone, "cable", 1)?;
    ///
    /// let mut at_shop = CartState::new();
    /// let mut shipped = Vec::new();
    /// for order in [at_laptop.checkout(laptop)?, at_phone.checkout(phone)?] {
    ///     at_shop.join(&order);
    ///     for shipment in at_shop.shipments() {
    ///         shipped.extend(shipment.due.iter().map(|line| line.product));
    ///         at_shop.fulfil(shop, &shipment)?;
    ///     }
    /// }
    /// assert_eq!(shipped, ["television", "cable"]);
    /// # Ok::<(), CartError>(())
    /// ```
    pub fn shipments(&self) -> Vec<Shipment<K>> {
        self.first_shipments(usize::MAX)
    }

    /// The shipments of as many of the first orders as `budget` pays for. An order costs its lines times the runs of
    /// dots that it took. Only one that shares goods also costs a comparison with each other order.
    pub(crate) fn first_shipments(&self, mut budget: usize) -> Vec<Shipment<K>> {
        let taken_twice = self.taken_twice();
        let mut ledgers: SmallMap<&K, Option<Ledger>> = SmallMap::default();
        let mut shipments = Vec::new();

        for (id, order) in self.orders.iter() {
            let runs = order.taken.ranges().count().max(1);
            let Some(rest) = budget.checked_sub(runs.saturating_mul(order.lines.len())) else {
                break;
            };
            budget = rest;

            let mut overlaps = CausalContext::default();
            if !order.taken.intersection(&taken_twice).is_empty() {
                overlaps = self.open_overlaps(id, order);
                budget = budget.saturating_sub(self.orders.len());
            }

            let mut due = Vec::new();
            for line in &order.lines {
                let ledger = ledgers.or_default(&line.product);
                let ledger = ledger.get_or_insert_with(|| self.ledger(&line.product));
                let goods = ledger.ordered(id, order, line);
                let quantity = ledger.settle(id, &goods, &mut overlaps, &mut budget);
                if quantity > 0 {
                    due.push(OrderLine {
                        quantity,
                        ..line.clone()
                    });
                }
            }

            let overlaps = overlaps.dots().collect();
            shipments.push(Shipment {
                order: id,
                due,
                overlaps,
            });
        }
        shipments
    }

    /// Removes an order, records `units` of each of its lines in a receipt, and returns the delta.
    fn replace_by_receipts(
        &mut self,
        writer: &mut Writer<'_>,
        id: Dot,
        is_shipped: bool,
        units: impl Fn(&OrderLine<K>) -> Option<u128>,
    ) -> Result<Self, CartError> {
        let order = self.orders.get(id).ok_or(CartError::NoSuchOrder)?;
        let known = self.open_overlaps(id, order);

        let mut recorded = Vec::new();
        for line in &order.lines {
            if let Some(units) = units(line) {
                let ledger = self.ledger(&line.product);
                let goods = ledger.ordered(id, order, line);
                recorded.push((line.product.clone(), goods.select(units, &ledger.sources)));
            }
        }

        writer.reserve(Line::DOTS_PER_RECEIPT * recorded.len() as u64)?;
        self.cancel(writer, id)?;
        self.add_receipts(writer, id, is_shipped, recorded, &known)
    }

    /// The dots that more than one open order took.
    fn taken_twice(&self) -> CausalContext {
        let mut once = CausalContext::default();
        let mut twice = CausalContext::default();
        for (_, order) in self.orders.iter() {
            twice.join(&order.taken.intersection(&once));
            once.join(&order.taken);
        }
        twice
    }

    /// The dots of the other open orders that overlap an order.
    fn open_overlaps(&self, id: Dot, order: &Order<K>) -> CausalContext {
        let mut overlaps = CausalContext::default();
        for (other_id, other) in self.orders.iter() {
            if other_id != id && order.overlaps(other) {
                overlaps.insert(other_id);
            }
        }
        overlaps
    }

    /// The ledger of a product, with only the fulfilled orders settled.
    fn ledger(&self, product: &K) -> Ledger {
        let mut ledger = Ledger::default();
        let mut fulfilled = CausalContext::default();

        for (_, receipt) in self
            .lines
            .get(product)
            .map(Line::receipts)
            .unwrap_or_default()
        {
            if self.orders.get(receipt.order).is_some() {
                ledger.open.push(receipt);
                continue;
            }
            if !receipt.is_shipped {
                ledger.closed.push(receipt);
                continue;
            }

            // An order that two replicas have fulfilled counts once.
            let sources = receipt.goods.sources();
            if !fulfilled.contains(receipt.order) || !ledger.sources.includes(&sources) {
                fulfilled.insert(receipt.order);
                ledger.sources.join(&sources);
                ledger.settled.push(receipt);
            }
        }
        ledger
    }
}

impl<K: Clone + Ord> Causal<Cart<K>> {
    /// Closes an order whose `due` lines were shipped, and returns the delta.
    ///
    /// # Errors
    /// As for [`Cart::fulfil`].
    pub fn fulfil(
        &mut self,
        replica: ReplicaId,
        shipment: &Shipment<K>,
    ) -> Result<Self, CartError> {
        self.change_unchecked(replica, |cart, writer| cart.fulfil(writer, shipment))
    }

    /// Removes an order of which nothing was shipped, and returns the delta.
    ///
    /// # Errors
    /// As for [`Cart::cancel`].
    pub fn cancel(&mut self, replica: ReplicaId, order: Dot) -> Result<Self, CartError> {
        self.change_unchecked(replica, |cart, writer| cart.cancel(writer, order))
    }
}

/// The orders of one product.
#[derive(Default)]
struct Ledger {
    /// The receipts of the open orders. They ascend by order, because a checkout writes them right after the order.
    open: Vec<Receipt>,
    /// The receipts of the orders that were closed without a record of what was shipped.
    closed: Vec<Receipt>,
    /// The goods that were shipped or are due. No unit is in two of them.
    settled: Vec<Receipt>,
    /// The sources of all settled goods.
    sources: CausalContext,
}

impl Ledger {
    /// The goods of an open order's line. An order of an earlier release has no receipt.
    fn ordered<K>(&self, id: Dot, order: &Order<K>, line: &OrderLine<K>) -> Goods {
        match self.open.binary_search_by_key(&id, |receipt| receipt.order) {
            Ok(at) if self.open[at].goods.units() == line.quantity => self.open[at].goods.clone(),
            _ => Goods::untraced(line.quantity, &order.taken),
        }
    }

    /// Settles the goods of an open order, and returns the quantity that is due. Adds the orders with the same goods to
    /// `overlaps`, and subtracts the comparisons from `budget`.
    fn settle(
        &mut self,
        order: Dot,
        goods: &Goods,
        overlaps: &mut CausalContext,
        budget: &mut usize,
    ) -> u128 {
        let sources = goods.sources();
        let mut compare = |earlier: &Receipt| {
            *budget = budget.saturating_sub(1);
            let units = earlier.goods.units_from(&sources);
            if units > 0 && !earlier.known.contains(order) {
                overlaps.insert(earlier.order);
            }
            units
        };

        for closed in &self.closed {
            compare(closed);
        }

        let shared = goods.units_from(&self.sources);
        let mut accounted_for = 0;
        if shared > 0 {
            let units = self.settled.iter().map(compare);
            accounted_for = units.fold(0, u128::saturating_add);
        }

        let due = goods.units() - shared.min(accounted_for);
        if due > 0 {
            let goods = goods.select(due, &self.sources);
            self.sources.join(&goods.sources());
            self.settled.push(Receipt {
                order,
                is_shipped: true,
                number: 0,
                known: CausalContext::default(),
                goods,
            });
        }
        due
    }
}
