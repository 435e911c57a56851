//! The shopping cart: an [`OrMap`] from products to lines, and the orders beside it.

mod annotation;
mod goods;
mod line;
mod shipment;

use alloc::string::String;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;
use core::hash::{Hash, Hasher};

use annotation::{Receipt, Status};
use goods::Goods;
use line::{Line, OpenOrders};
pub use shipment::Shipment;

use crate::{
    Causal, CausalContext, Dot, DotFun, DotStore, Lattice, OrMap, Overflow, ReplicaId, Writer,
};

/// A shopping cart: quantities that add up, notes, and orders. The state is `Causal<Cart<K>>`, where `K`
/// names a product.
///
/// Each change of a line has a unique tag, called a *dot*. A join keeps the changes of both sides, except those that
/// the other side has seen and removed. So concurrent additions add up, and a removal or a checkout takes only what its
/// replica had seen.
///
/// ```
/// use quipu_crdt::{Cart, CartError, Causal, Lattice, fresh_replica_id};
///
/// let [phone, laptop] = ["phone", "laptop"].map(|name| fresh_replica_id!(name));
/// let mut at_phone: Causal<Cart<String>> = Causal::default();
/// at_phone.add(phone, "tea".into(), 2)?;
/// let mut at_laptop = at_phone.clone();
///
/// let order = at_phone.checkout(phone)?;
/// let more_tea = at_laptop.add(laptop, "tea".into(), 1)?;
/// at_phone.join(&more_tea);
/// at_laptop.join(&order);
/// assert_eq!(at_laptop.quantity("tea"), 1);
/// let (_, order) = at_laptop.orders().next().expect("one order");
/// assert_eq!(order.lines()[0].quantity, 2);
/// assert_eq!(at_phone, at_laptop);
/// # Ok::<(), CartError>(())
/// ```
///
/// # Concurrent changes
/// | from 2 bottles, at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice adds 1, Bob adds 3 | 6: additions add up |
/// | Alice sets 5, Bob adds 3 | 8: the setting had not seen the addition |
/// | Alice sets 5, Bob sets 7 | 7: the larger one, until somebody who has seen both sets again |
/// | Alice removes them, Bob adds 3 | 3: no addition is lost |
/// | Alice removes them, Bob sets 7 | 7 |
/// | Alice orders, Bob adds 3 | an order for 2, and 3 in the cart |
/// | Alice decrements by 1, Bob decrements by 1 | 0: decrements add up, but never to less than 0 |
/// | Alice decrements by 1, Bob adds 3 | 4 |
/// | Alice decrements by 1, Bob orders | an order for 2, and an empty cart |
/// | Alice decrements by 1, Bob removes them and adds 3 | 3: the decrement had not seen this addition |
/// | Alice sets 4 and decrements by 2, Bob sets 3 | 3: the larger result |
/// | Alice orders, Bob orders | two orders for 2, of which only one is [due](Cart::shipments) |
///
/// *Rule:* take the additions and settings that no setting, removal or checkout of the product had seen. The
/// quantity is the sum of these additions plus the largest of these settings. A decrement subtracts only from those of
/// them that it had seen, before the settings are compared.
///
/// # Checkout
/// [`Causal::checkout`] moves the lines that it has seen from the cart into an order. Two replicas may order
/// the same lines at the same time. No cart can prevent that without coordination, so both orders stand.
/// One back end reads the [`shipments`](Cart::shipments), records each with [`fulfil`](Cart::fulfil), and then ships it. The
/// cart keeps a receipt for each product of the order, so a duplicate is recognized however late it arrives.
///
/// # Cost
/// A line keeps history until it is set, removed or ordered.
///
/// For n products in the cart, a checkout visits all of them, and other changes take O(log n). Products of earlier orders
/// take only space. Each addition takes about 100 bytes
/// until the line is next set, removed or ordered, and a decrement stays as long. Reading a line with decrements takes
/// O(c log c) for its c changes. A product keeps up to 18 receipts of fulfilled orders, and as many of other closed ones.
/// The oldest stands for all before it, with one entry for each replica. It also keeps those of the last 4 cancelled orders.
///
/// # Limits
/// Prices and stock are left out: see [`Amount`](crate::Amount) and
/// [`BoundedCounter`](crate::BoundedCounter).
///
/// *Source:* `DeCandia` et al., *Dynamo*, 2007, for the cart that loses no addition.
#[derive(Clone, PartialEq, Eq)]
pub struct Cart<K> {
    /// The lines that have only receipts are hidden.
    lines: OrMap<K, Line>,
    orders: DotFun<Order<K>>,
}

/// An order: the lines that a checkout took from the cart.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(
    feature = "serde",
    serde(deny_unknown_fields, bound(deserialize = "K: serde::Deserialize<'de>"))
)]
pub struct Order<K> {
    #[cfg_attr(
        feature = "serde",
        serde(deserialize_with = "crate::encoding::untrusted_vec::list")
    )]
    lines: Vec<OrderLine<K>>,
    taken: CausalContext,
}

/// One product of an order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(deny_unknown_fields))]
pub struct OrderLine<K> {
    /// The product.
    pub product: K,
    /// The quantity, at least 1.
    #[cfg_attr(feature = "serde", serde(with = "crate::encoding::number"))]
    pub quantity: u128,
    /// The notes, in ascending order.
    #[cfg_attr(
        feature = "serde",
        serde(deserialize_with = "crate::encoding::untrusted_vec::list")
    )]
    pub notes: Vec<String>,
}

/// The reason why a cart was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CartError {
    /// The replica has made 2^64 - 1 changes.
    Overflow,
    /// The product is not in the cart, as far as known here.
    NotInCart,
    /// The cart is empty, as far as known here.
    Empty,
    /// The order is not known here. It was closed, or has not arrived yet.
    NoSuchOrder,
}

impl<K: Clone + Ord> Cart<K> {
    /// Adds `quantity` of a product and returns the delta. Adding 0 changes nothing.
    ///
    /// # Errors
    /// [`CartError::Overflow`]; then nothing is changed.
    pub fn add(
        &mut self,
        writer: &mut Writer<'_>,
        product: K,
        quantity: u32,
    ) -> Result<Self, CartError> {
        self.update_line(writer, product, |line, writer| line.add(writer, quantity))
    }

    /// Lowers the quantity of a product by `quantity` and returns the delta. If none is left, the product is removed.
    ///
    /// Use this method for a "minus" button. Unlike [`Cart::set_quantity`], it does not put the product back after a
    /// concurrent checkout or removal.
    ///
    /// # Errors
    /// [`CartError::Overflow`]; then nothing is changed.
    pub fn decrement(
        &mut self,
        writer: &mut Writer<'_>,
        product: K,
        quantity: u32,
    ) -> Result<Self, CartError> {
        if quantity == 0 {
            return Ok(Self::default());
        }
        if self.quantity(&product) <= quantity.into() {
            return Ok(self.remove(writer, &product));
        }

        self.update_line(writer, product, |line, writer| {
            line.decrement(writer, quantity)
        })
    }

    /// Replaces the known quantity of a product and returns the delta. Setting 0 removes the product.
    ///
    /// # Errors
    /// [`CartError::Overflow`]; then nothing is changed.
    pub fn set_quantity(
        &mut self,
        writer: &mut Writer<'_>,
        product: K,
        quantity: u32,
    ) -> Result<Self, CartError> {
        if quantity == 0 {
            return Ok(self.remove(writer, &product));
        }

        self.update_line(writer, product, |line, writer| {
            line.set_quantity(writer, quantity)
        })
    }

    /// Replaces the known notes of a product, such as an engraving or a size, and returns the delta.
    ///
    /// # Errors
    /// [`CartError::NotInCart`] if the product is not in the cart, or [`CartError::Overflow`]; then nothing is changed.
    pub fn set_note(
        &mut self,
        writer: &mut Writer<'_>,
        product: K,
        note: String,
    ) -> Result<Self, CartError> {
        if self.quantity(&product) == 0 {
            return Err(CartError::NotInCart);
        }

        self.update_line(writer, product, |line, writer| line.set_note(writer, note))
    }

    /// Removes a product and returns the delta. Additions that are not known here stay.
    pub fn remove<Q: Ord + ?Sized>(&mut self, writer: &mut Writer<'_>, product: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        if let Some(line) = self.lines.get(product) {
            self.remove_dots(writer, &line.dots(), &line.content_dots());
        }
        Self::default()
    }

    /// Removes all products and returns the delta. The orders stay, and so do additions that are not known here.
    pub fn clear(&mut self, writer: &mut Writer<'_>) -> Self {
        let mut live = CausalContext::default();
        for line in self.lines.values() {
            live.join(&line.dots());
        }
        self.remove_dots(writer, &live, &self.content_dots());
        Self::default()
    }

    /// Moves all lines known here from the cart into an order, and returns the delta, which holds the order.
    ///
    /// # Errors
    /// [`CartError::Empty`] if there is nothing to order, or [`CartError::Overflow`]; then nothing is changed.
    pub fn checkout(&mut self, writer: &mut Writer<'_>) -> Result<Self, CartError> {
        writer.reserve(1 + Line::DOTS_PER_RECEIPT * self.lines.len() as u64)?;
        let id = writer.next_dot()?;
        let goods = self.goods();

        let Self { orders, .. } = self.checkout_without_receipts(writer)?;
        let Self { lines, .. } = self.add_receipts(
            writer,
            id,
            Status::Ordered,
            goods,
            &CausalContext::default(),
        )?;
        Ok(Self { lines, orders })
    }

    /// Like [`Cart::checkout`], but writes only the order, under a single dot. A duplicate is still recognized. If
    /// both orders are of this kind, all products that they have in common count as duplicates.
    ///
    /// # Errors
    /// As for [`Cart::checkout`].
    pub fn checkout_without_receipts(
        &mut self,
        writer: &mut Writer<'_>,
    ) -> Result<Self, CartError> {
        let mut taken = CausalContext::default();
        let mut lines = Vec::new();
        for (product, goods) in self.goods() {
            if let Some(line) = self.lines.get(&product) {
                taken.join(&line.quantity_dots().joined(&goods.sources()));
            }
            let notes = self.notes(&product).into_iter().map(String::from).collect();
            lines.push(OrderLine {
                quantity: self.quantity(&product),
                product,
                notes,
            });
        }
        if lines.is_empty() {
            return Err(CartError::Empty);
        }

        let dot = writer.dot()?;
        self.clear(writer);
        let order = Order { lines, taken };
        self.orders.insert(dot, order.clone());
        Ok(Self {
            lines: OrMap::default(),
            orders: DotFun::of(dot, order),
        })
    }

    /// True if no product is in the cart. It may still have [`orders`](Cart::orders) and receipts, which
    /// [`DotStore::is_empty`] counts.
    pub fn is_empty(&self) -> bool {
        self.lines().next().is_none()
    }

    /// The quantity of a product in the cart.
    pub fn quantity<Q: Ord + ?Sized>(&self, product: &Q) -> u128
    where
        K: Borrow<Q>,
    {
        self.lines.get(product).map_or(0, Line::quantity)
    }

    /// The notes of a product in ascending order. There is more than one if several were written at the same
    /// time.
    pub fn notes<Q: Ord + ?Sized>(&self, product: &Q) -> Vec<&str>
    where
        K: Borrow<Q>,
    {
        let line = self.lines.get(product).filter(|line| line.quantity() > 0);
        line.map(Line::notes).unwrap_or_default()
    }

    /// The products in the cart, in order, each with its quantity of at least 1.
    pub fn lines(&self) -> impl Iterator<Item = (&K, u128)> + '_ {
        let lines = self
            .lines
            .iter()
            .map(|(product, line)| (product, line.quantity()));
        lines.filter(|(_, quantity)| *quantity > 0)
    }

    /// The open orders, each under the dot of its checkout, in the order of dots.
    pub fn orders(&self) -> impl Iterator<Item = (Dot, &Order<K>)> + '_ {
        self.orders.iter()
    }

    /// The dots of the products in the cart, without orders and receipts.
    fn content_dots(&self) -> CausalContext {
        let mut content = CausalContext::default();
        for line in self.lines.values() {
            content.join(&line.content_dots());
        }
        content
    }

    /// The receipts of all products, each with its dot.
    fn receipts(&self) -> impl Iterator<Item = (Dot, Receipt)> {
        let lines = self.lines.stored_entries();
        lines.flat_map(|(_, line)| line.receipts())
    }

    /// The products in the cart, each with the sources of its units.
    fn goods(&self) -> Vec<(K, Goods)> {
        let open = self.open_orders();
        let lines = self.lines.iter().filter(|(_, line)| line.quantity() > 0);
        lines
            .map(|(product, line)| (product.clone(), line.goods(&open)))
            .collect()
    }

    fn open_orders(&self) -> OpenOrders {
        let mut taken = CausalContext::default();
        for (_, order) in self.orders.iter() {
            taken.join(&order.taken);
        }
        OpenOrders {
            ids: self.orders.dots(),
            taken,
        }
    }

    /// Records the goods of an order by product, and returns the delta. The caller reserves the dots.
    fn add_receipts(
        &mut self,
        writer: &mut Writer<'_>,
        order: Dot,
        status: Status,
        goods: Vec<(K, Goods)>,
        known: &CausalContext,
    ) -> Result<Self, CartError> {
        let open = self.open_orders();
        let mut delta = Self::default();

        for (product, goods) in goods {
            let changed = self.update_line(writer, product, |line, writer| {
                line.add_receipt(writer, order, status, goods, known.clone(), &open)
            })?;
            for (product, line) in changed.lines.stored_entries() {
                delta.lines.insert_new(product.clone(), line.clone());
            }
        }
        Ok(delta)
    }

    /// Removes some dots from the lines. `live` has all dots of the lines that this affects.
    fn remove_dots(
        &mut self,
        writer: &mut Writer<'_>,
        live: &CausalContext,
        removed: &CausalContext,
    ) {
        self.lines.join(live, &OrMap::default(), removed);
        writer.forget_all(removed);
    }

    /// Changes the line of a product and returns the delta.
    fn update_line(
        &mut self,
        writer: &mut Writer<'_>,
        product: K,
        change: impl FnOnce(&mut Line, &mut Writer<'_>) -> Result<Line, Overflow>,
    ) -> Result<Self, CartError> {
        let lines = self.lines.update_unchecked(writer, product, change)?;
        Ok(Self {
            lines,
            orders: DotFun::default(),
        })
    }
}

impl<K> Order<K> {
    /// The lines of the order, in the order of the products.
    pub fn lines(&self) -> &[OrderLine<K>] {
        &self.lines
    }

    /// The dots of the additions and settings that this order took, and of those that these settings had replaced.
    pub const fn taken(&self) -> &CausalContext {
        &self.taken
    }

    /// True if both orders took some of the same quantities. They were then made concurrently. Each may also have
    /// quantities that the other lacks. [`Cart::shipments`] computes these, and also knows the closed orders.
    pub fn overlaps(&self, other: &Self) -> bool {
        !self.taken.intersection(&other.taken).is_empty()
    }
}

impl<K: Clone + Ord> Causal<Cart<K>> {
    /// Adds `quantity` of a product in the name of `replica`, which must be the caller's own id, and returns
    /// the delta.
    ///
    /// # Errors
    /// As for [`Cart::add`].
    pub fn add(
        &mut self,
        replica: ReplicaId,
        product: K,
        quantity: u32,
    ) -> Result<Self, CartError> {
        self.change_unchecked(replica, |cart, writer| cart.add(writer, product, quantity))
    }

    /// Lowers the quantity of a product and returns the delta. If none is left, the product is removed.
    ///
    /// # Errors
    /// As for [`Cart::decrement`].
    pub fn decrement(
        &mut self,
        replica: ReplicaId,
        product: K,
        quantity: u32,
    ) -> Result<Self, CartError> {
        self.change_unchecked(replica, |cart, writer| {
            cart.decrement(writer, product, quantity)
        })
    }

    /// Replaces the known quantity of a product and returns the delta. Setting 0 removes the product.
    ///
    /// # Errors
    /// As for [`Cart::set_quantity`].
    pub fn set_quantity(
        &mut self,
        replica: ReplicaId,
        product: K,
        quantity: u32,
    ) -> Result<Self, CartError> {
        self.change_unchecked(replica, |cart, writer| {
            cart.set_quantity(writer, product, quantity)
        })
    }

    /// Replaces the known notes of a product and returns the delta.
    ///
    /// # Errors
    /// As for [`Cart::set_note`].
    pub fn set_note(
        &mut self,
        replica: ReplicaId,
        product: K,
        note: String,
    ) -> Result<Self, CartError> {
        self.change_unchecked(replica, |cart, writer| cart.set_note(writer, product, note))
    }

    /// Removes a product and returns the delta. Additions that are not known here stay.
    pub fn remove<Q: Ord + ?Sized>(&mut self, replica: ReplicaId, product: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        self.remove_unchecked(replica, |cart, writer| cart.remove(writer, product))
    }

    /// Removes all products and returns the delta. The orders stay, and so do additions that are not known here.
    pub fn clear(&mut self, replica: ReplicaId) -> Self {
        self.remove_unchecked(replica, Cart::clear)
    }

    /// Moves all lines known here from the cart into an order, and returns the delta, which holds the order.
    ///
    /// # Errors
    /// As for [`Cart::checkout`].
    pub fn checkout(&mut self, replica: ReplicaId) -> Result<Self, CartError> {
        self.change_unchecked(replica, Cart::checkout)
    }
}

impl<K: Clone + Ord> DotStore for Cart<K> {
    crate::__dot_store_by_parts! { @dots lines orders }

    /// A map hides a cart of which only receipts are left.
    fn shows_value(&self) -> bool {
        !self.orders.is_empty() || self.lines.values().any(Line::has_content)
    }

    /// Orders and receipts outlive a deletion. Otherwise goods would ship never, or twice.
    fn deletable_dots(&self) -> Option<CausalContext> {
        Some(self.content_dots())
    }

    /// The receipts of ordered goods. Those of shipped goods stay, because a duplicate would be due without them.
    fn metadata_dots(&self) -> CausalContext {
        let mut dots = CausalContext::default();
        for (dot, receipt) in self.receipts() {
            if receipt.status != Status::Shipped {
                dots.insert(dot);
            }
        }
        dots
    }
}

impl<K: Hash + Ord> Hash for Cart<K> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let lines = self.lines.stored_entries();
        lines.len().hash(state);
        lines.for_each(|line| line.hash(state));
        self.orders.hash(state);
    }
}

impl<K> Default for Cart<K> {
    fn default() -> Self {
        Self {
            lines: OrMap::default(),
            orders: DotFun::default(),
        }
    }
}

impl<K: fmt::Debug> fmt::Debug for Cart<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cart")
            .field("lines", &self.lines)
            .field("orders", &self.orders)
            .finish()
    }
}

impl From<Overflow> for CartError {
    fn from(_: Overflow) -> Self {
        Self::Overflow
    }
}

impl fmt::Display for CartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Overflow => Overflow.fmt(f),
            Self::NotInCart => f.pad("the product is not in the cart as known here: add it first"),
            Self::Empty => f.pad("the cart as known here is empty: there is nothing to order"),
            Self::NoSuchOrder => {
                f.pad("the order is not known here: it was closed, or has not arrived yet")
            }
        }
    }
}

impl core::error::Error for CartError {}

#[cfg(feature = "serde")]
mod wire {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Cart, Line, Order, OrderLine};
    use crate::{DotFun, DotStore, OrMap};

    #[derive(Serialize)]
    #[serde(rename = "Cart", bound = "K: Serialize + Ord")]
    struct Parts<'a, K> {
        #[serde(serialize_with = "OrMap::serialize_sorted")]
        lines: &'a OrMap<K, Line>,
        orders: &'a DotFun<Order<K>>,
    }

    #[derive(Deserialize)]
    #[serde(
        rename = "Cart",
        deny_unknown_fields,
        bound = "K: Deserialize<'de> + Clone + Ord"
    )]
    struct OwnedParts<K> {
        lines: OrMap<K, Line>,
        orders: DotFun<Order<K>>,
    }

    impl<K: Serialize + Ord> Serialize for Cart<K> {
        /// Serializes as `{"lines": {product: [added, set, notes]}, "orders": [[dot, order]]}`.
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            Parts {
                lines: &self.lines,
                orders: &self.orders,
            }
            .serialize(serializer)
        }
    }

    impl<'de, K: Deserialize<'de> + Clone + Ord> Deserialize<'de> for Cart<K> {
        /// Rejects carts that no replica writes: invalid lines, empty orders, or a dot in two places.
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let OwnedParts { lines, orders } = OwnedParts::deserialize(deserializer)?;

            if !orders.iter().all(|(_, order)| is_valid_order(order)) {
                return Err(D::Error::custom(
                    "an order has no lines, a line of 0, or products out of order",
                ));
            }
            if !lines.dots_within(&orders.dots()).is_empty() {
                return Err(D::Error::custom("an order has the dot of a line"));
            }

            Ok(Self { lines, orders })
        }
    }

    /// True if the order has lines, no quantity is 0, and its products and notes ascend without duplicates.
    fn is_valid_order<K: Ord>(order: &Order<K>) -> bool {
        let is_valid_line =
            |line: &OrderLine<K>| line.quantity > 0 && line.notes.is_sorted_by(|a, b| a < b);
        !order.lines.is_empty()
            && order.lines.iter().all(is_valid_line)
            && order.lines.is_sorted_by(|a, b| a.product < b.product)
    }
}
