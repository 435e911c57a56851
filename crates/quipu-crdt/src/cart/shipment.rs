//! The back end's part of a cart: the goods that each open order still needs, and the closing of orders.
//!
//! Orders are settled product by product, the fulfilled ones first, and then the open ones in the order of their dots. Each
//! is due only those units that the orders before it do not account for.

use alloc::string::ToString;
use alloc::vec::Vec;

use super::annotation::{Receipt, Status};
use super::goods::Goods;
use super::line::Line;
use super::{Cart, CartError, Order, OrderLine};
use crate::small_map::SmallMap;
use crate::{Causal, CausalContext, Dot, DotStore, Lattice, ReplicaId, Writer};

/// The goods of an order, by product.
type Contents<K> = Vec<(K, Goods)>;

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

impl<K: Ord> Shipment<K> {
    fn units_of(&self, product: &K) -> Option<u128> {
        let line = self.due.iter().find(|line| line.product == *product)?;
        Some(line.quantity)
    }
}

impl<K: Clone + Ord> Cart<K> {
    /// Closes an order, records its `due` lines as shipped, and returns the delta. A duplicate is not due these units again.
    ///
    /// Call it **when you decide to ship,** before you read the shipments again: see [`Cart::shipments`]. It also records
    /// an order that was cancelled meanwhile. If `due` has fewer than the due units, or none, the rest becomes a new order.
    ///
    /// # Errors
    /// [`CartError::NoSuchOrder`] if the order is unknown or already fulfilled, or [`CartError::Overflow`]; then nothing is
    /// changed.
    pub fn fulfil(
        &mut self,
        writer: &mut Writer<'_>,
        shipment: &Shipment<K>,
    ) -> Result<Self, CartError> {
        let id = shipment.order;
        let Some(order) = self.orders.get(id) else {
            return self.fulfil_cancelled(writer, shipment);
        };
        writer.reserve(1 + 2 * Line::DOTS_PER_RECEIPT * order.lines.len() as u64)?;
        let rest = self.back_order(order, shipment);

        let (result, dots) = writer.part(|writer| {
            self.replace_by_receipts(writer, shipment)?;
            if let Some((order, goods)) = rest {
                let id = writer.dot()?;
                self.orders.insert(id, order);
                self.add_receipts(
                    writer,
                    id,
                    Status::Ordered,
                    goods,
                    &CausalContext::default(),
                )?;
            }
            Ok(())
        });
        result.map(|()| self.part_within(&dots))
    }

    /// Removes an order of which nothing was shipped, and returns the delta. A duplicate of it is then due in full.
    ///
    /// # Errors
    /// [`CartError::NoSuchOrder`] if the order is not known here, or [`CartError::Overflow`]; then nothing is changed.
    pub fn cancel(&mut self, writer: &mut Writer<'_>, order: Dot) -> Result<Self, CartError> {
        let lines = &self.orders.get(order).ok_or(CartError::NoSuchOrder)?.lines;
        writer.reserve(Line::DOTS_PER_RECEIPT * lines.len() as u64)?;

        let goods = self.remove_order(writer, order);
        self.add_receipts(
            writer,
            order,
            Status::Cancelled,
            goods,
            &CausalContext::default(),
        )
    }

    /// The open or cancelled order whose dot is displayed as `name`.
    #[doc(hidden)]
    pub fn order_named(&self, name: &str) -> Option<Dot> {
        let receipts = self.receipts();
        let cancelled = receipts.filter(|(_, receipt)| receipt.status == Status::Cancelled);

        let open = self.orders().map(|(id, _)| id);
        open.chain(cancelled.map(|(_, receipt)| receipt.order))
            .find(|id| id.to_string() == name)
    }

    /// The goods to ship for each of the open [`orders`](Cart::orders). Goods that two devices have ordered are due once.
    ///
    /// Goods belong to an order only from [`Cart::fulfil`] on. Until then, a duplicate that arrives can take them over. So:
    /// 1. Store the first shipment in your queue of parcels, and call `fulfil` with it before you read the next.
    /// 2. After a restart, first repeat `fulfil` for the stored parcels. [`CartError::NoSuchOrder`] means that it was saved.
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

    /// Removes an order, records the shipped units of each of its lines in a receipt, and returns the delta.
    fn replace_by_receipts(
        &mut self,
        writer: &mut Writer<'_>,
        shipment: &Shipment<K>,
    ) -> Result<Self, CartError> {
        let id = shipment.order;
        let order = self.orders.get(id).ok_or(CartError::NoSuchOrder)?;
        let known = self.open_overlaps(id, order);

        let mut recorded = Vec::new();
        for line in &order.lines {
            if let Some(units) = shipment.units_of(&line.product) {
                let ledger = self.ledger(&line.product);
                let goods = ledger.ordered(id, order, line);
                recorded.push((line.product.clone(), goods.select(units, &ledger.sources)));
            }
        }

        writer.reserve(Line::DOTS_PER_RECEIPT * recorded.len() as u64)?;
        self.remove_order(writer, id);
        self.add_receipts(writer, id, Status::Shipped, recorded, &known)
    }

    /// Removes an open order and its receipts, and returns their goods.
    fn remove_order(&mut self, writer: &mut Writer<'_>, id: Dot) -> Contents<K> {
        let lines = self
            .orders
            .remove(id)
            .into_iter()
            .flat_map(|order| order.lines);
        writer.forget(id);
        self.take_receipts(writer, id, lines.map(|line| line.product).collect())
    }

    /// Removes the receipts of an order from these products, and returns their goods.
    fn take_receipts(&mut self, writer: &mut Writer<'_>, id: Dot, products: Vec<K>) -> Contents<K> {
        let mut contents = Vec::new();
        for product in products {
            let Some(line) = self.lines.stored(&product) else {
                continue;
            };
            let mut receipts = line.receipts();
            receipts.retain(|(_, receipt)| receipt.order == id);

            let dots = receipts.iter().map(|(dot, _)| *dot).collect();
            self.remove_dots(writer, &line.dots(), &dots);
            contents.extend(receipts.pop().map(|(_, receipt)| (product, receipt.goods)));
        }
        contents
    }

    /// Records the shipment of an order that was cancelled too late, and returns the delta.
    fn fulfil_cancelled(
        &mut self,
        writer: &mut Writer<'_>,
        shipment: &Shipment<K>,
    ) -> Result<Self, CartError> {
        let id = shipment.order;
        let mut products = Vec::new();
        for (product, line) in self.lines.stored_entries() {
            for (_, receipt) in line
                .receipts()
                .iter()
                .filter(|(_, receipt)| receipt.order == id)
            {
                match receipt.status {
                    Status::Cancelled => products.push(product.clone()),
                    Status::Shipped => return Err(CartError::NoSuchOrder),
                    Status::Ordered => {}
                }
            }
        }
        if products.is_empty() {
            return Err(CartError::NoSuchOrder);
        }
        writer.reserve(Line::DOTS_PER_RECEIPT * products.len() as u64)?;

        let mut shipped = Vec::new();
        for (product, goods) in self.take_receipts(writer, id, products) {
            if let Some(units) = shipment.units_of(&product) {
                let goods = goods.select(units, &self.ledger(&product).sources);
                shipped.push((product, goods));
            }
        }
        self.add_receipts(
            writer,
            id,
            Status::Shipped,
            shipped,
            &CausalContext::default(),
        )
    }

    /// The order for what a partial shipment leaves due. It repeats the incomplete lines, so it is due only their rest.
    ///
    /// Leaving the order itself open would make a repeated `fulfil` count twice.
    fn back_order(
        &self,
        order: &Order<K>,
        shipment: &Shipment<K>,
    ) -> Option<(Order<K>, Contents<K>)> {
        let mut lines = Vec::new();
        let mut taken = CausalContext::default();
        let mut contents = Vec::new();
        for line in &order.lines {
            let shipped = shipment.units_of(&line.product).unwrap_or(0);
            if shipped < line.quantity && shipped < self.units_due(shipment.order, &line.product) {
                let goods = self
                    .ledger(&line.product)
                    .ordered(shipment.order, order, line);
                taken.join(&goods.sources());
                contents.push((line.product.clone(), goods));
                lines.push(line.clone());
            }
        }
        (!lines.is_empty()).then_some((Order { lines, taken }, contents))
    }

    /// The units that are due for an open order with this product.
    fn units_due(&self, id: Dot, product: &K) -> u128 {
        let mut ledger = self.ledger(product);
        let mut due = 0;
        for (earlier, order) in self.orders.iter().take_while(|(earlier, _)| *earlier <= id) {
            if let Ok(at) = order
                .lines
                .binary_search_by(|line| line.product.cmp(product))
            {
                let goods = ledger.ordered(earlier, order, &order.lines[at]);
                due = ledger.settle(earlier, &goods, &mut CausalContext::default(), &mut 0);
            }
        }
        due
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
            .stored(product)
            .map(Line::receipts)
            .unwrap_or_default()
        {
            if receipt.status == Status::Cancelled {
                continue;
            }
            if self.orders.get(receipt.order).is_some() {
                ledger.open.push(receipt);
                continue;
            }
            if receipt.status == Status::Ordered {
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
    /// Closes an order, records its `due` lines as shipped, and returns the delta.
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
    /// The goods of an open order's line. An order may lack its receipts.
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
                status: Status::Shipped,
                number: 0,
                known: CausalContext::default(),
                goods,
            });
        }
        due
    }
}
