//! `cart`: a gossiped shopping cart that every node can fill.

use std::sync::Arc;

use quipu_crdt::{Cart, CartError, Causal};

use super::replica::{Records, Replica, change_of};
use super::settings::{Safeguard, Settings};
use crate::message::{ChangeKind, ErrorKind};
use crate::{Cx, Event, Node, Reply, Request};

/// A cart that every node can fill, change and empty, even in a partition: a [`Cart`] spread by [`crate::Gossip`].
///
/// Additions add up. Setting a quantity, removing a product and checking out remove only what this node has seen in the
/// cart. Replies list the ids of the changes that were made and removed. Acknowledged changes are durable.
///
/// *Without [`Safeguard::Additions`]*, a node adds by reading the quantity and setting a larger one. One of two
/// concurrent additions is lost.
#[derive(Debug)]
pub struct CartNode {
    cart: Replica<Causal<Cart<Arc<str>>>>,
    /// False without [`Safeguard::Additions`].
    has_separate_additions: bool,
}

impl CartNode {
    /// Creates an empty cart.
    pub fn new(settings: &Settings) -> Self {
        Self {
            cart: Replica::new(settings, Records::Own),
            has_separate_additions: settings.has(Safeguard::Additions),
        }
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, request: Request) -> Reply {
        let changed = match request {
            Request::AddItem { product, quantity } => self.add(cx, product, quantity),
            Request::SetQuantity { product, quantity } => {
                self.set(cx, ChangeKind::SetQuantity, product, quantity)
            }
            Request::RemoveItem(product) => {
                self.change(cx, ChangeKind::RemoveItem, |cart, writer| {
                    Ok(cart.remove(writer, &product))
                })
            }
            Request::Checkout => {
                self.change(cx, ChangeKind::Checkout, Cart::checkout_without_receipts)
            }
            Request::Read => return self.read(),
            other => return Reply::not_served(&other),
        };
        changed.unwrap_or_else(error_reply)
    }

    fn read(&self) -> Reply {
        let saturated = |quantity: u128| u64::try_from(quantity).unwrap_or(u64::MAX);
        let lines = self.cart.state().lines();
        let lines = lines.map(|(product, quantity)| (Arc::clone(product), saturated(quantity)));
        Reply::Lines(Arc::new(lines.collect()))
    }

    fn add(
        &mut self,
        cx: &mut Cx<'_>,
        product: Arc<str>,
        quantity: u64,
    ) -> Result<Reply, RequestError> {
        if !self.has_separate_additions {
            // The bug that the safeguard prevents: read, add, write.
            let seen = self.cart.state().quantity(&product);
            let sum = u64::try_from(seen)
                .unwrap_or(u64::MAX)
                .saturating_add(quantity);
            return self.set(cx, ChangeKind::AddItem, product, sum);
        }

        let quantity = checked_quantity(quantity)?;
        self.change(cx, ChangeKind::AddItem, |cart, writer| {
            cart.add(writer, product, quantity)
        })
    }

    /// Sets the quantity of a product. `kind` is the request type that the reply reports.
    fn set(
        &mut self,
        cx: &mut Cx<'_>,
        kind: ChangeKind,
        product: Arc<str>,
        quantity: u64,
    ) -> Result<Reply, RequestError> {
        let quantity = checked_quantity(quantity)?;
        self.change(cx, kind, |cart, writer| {
            // A reply names one new change. The setting of an empty line needs no second one to record what it replaces.
            writer.reserve(1)?;
            cart.remove(writer, &product);
            cart.set_quantity(writer, product, quantity)
        })
    }

    /// Applies and persists a change, and returns the reply that lists the dots that it added and removed.
    fn change(
        &mut self,
        cx: &mut Cx<'_>,
        kind: ChangeKind,
        change: impl FnOnce(
            &mut Cart<Arc<str>>,
            &mut quipu_crdt::Writer<'_>,
        ) -> Result<Cart<Arc<str>>, CartError>,
    ) -> Result<Reply, RequestError> {
        let delta = self
            .cart
            .change(cx, |cart, me| cart.change_unchecked(me, change))
            .map_err(RequestError::Cart)?;
        Ok(Reply::Changed(change_of(kind, &delta)))
    }
}

/// The reason why a request was not carried out.
#[derive(Clone, Copy)]
enum RequestError {
    Cart(CartError),
    /// The quantity does not fit into 32 bits.
    TooMany(u64),
}

fn checked_quantity(quantity: u64) -> Result<u32, RequestError> {
    u32::try_from(quantity).map_err(|_| RequestError::TooMany(quantity))
}

fn error_reply(error: RequestError) -> Reply {
    match error {
        RequestError::Cart(CartError::Empty) => {
            Reply::error(ErrorKind::PreconditionFailed, CartError::Empty.to_string())
        }
        RequestError::Cart(error) => Reply::error(ErrorKind::Abort, error.to_string()),
        RequestError::TooMany(quantity) => Reply::error(
            ErrorKind::Malformed,
            format!(
                "the quantity {quantity} is too large; the limit is {}",
                u32::MAX
            ),
        ),
    }
}

impl Node for CartNode {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request { from, request } => {
                let reply = self.on_request(cx, request);
                cx.reply(from, reply);
            }
            other => self.cart.step(cx, other),
        }
        self.cart.end_step(cx);
    }
}
