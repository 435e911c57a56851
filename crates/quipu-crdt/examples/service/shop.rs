//! The replicated state. Replace this file and the requests in `network.rs` to build another service.

use quipu_crdt::{Cart, CartError, OrMapState, PnCounterMap, ReplicaId, Versioned, lattice};

use crate::Result;

lattice! {
    /// All data of the service. A delta is a `Shop` too, which holds only a change.
    pub(crate) struct Shop {
        counts: PnCounterMap<String>,
        carts: OrMapState<String, Cart<String>>,
        ..
    }
}

pub(crate) type ShopVersion = <Shop as Versioned>::Version;

impl Shop {
    /// Changes a count, and returns the delta.
    pub(crate) fn increment(&mut self, id: ReplicaId, key: &str, amount: i64) -> Result<Self> {
        let counts = self.counts.add(id, key.into(), amount)?;
        Ok(Self {
            counts,
            ..Self::default()
        })
    }

    /// Adds a product and its note to a user's cart, and returns the delta. On an error, neither is added.
    pub(crate) fn add(
        &mut self,
        id: ReplicaId,
        user: &str,
        product: &str,
        quantity: u32,
        note: &str,
    ) -> Result<Self> {
        let carts = self.carts.modify(id, user.into(), |cart, writer| {
            cart.add(writer, product.into(), quantity)?;
            if !note.is_empty() {
                cart.set_note(writer, product.into(), note.into())?;
            }
            Ok::<_, CartError>(())
        })?;
        Ok(Self {
            carts,
            ..Self::default()
        })
    }

    /// Removes a product from a user's cart, and returns the delta. Concurrent additions stay.
    pub(crate) fn remove(&mut self, id: ReplicaId, user: &str, product: &str) -> Result<Self> {
        let carts = self.carts.modify(id, user.into(), |cart, writer| {
            cart.remove(writer, product);
            Ok::<_, CartError>(())
        })?;
        Ok(Self {
            carts,
            ..Self::default()
        })
    }

    pub(crate) fn count(&self, key: &str) -> i128 {
        self.counts.get(key)
    }

    /// Lists a user's cart, as in `1 milk, 2 tea (loose leaves)`.
    pub(crate) fn describe_cart(&self, user: &str) -> String {
        let Some(cart) = self.carts.get(user) else {
            return String::new();
        };

        let lines = cart
            .lines()
            .map(|(product, quantity)| match &cart.notes(product)[..] {
                [] => format!("{quantity} {product}"),
                notes => format!("{quantity} {product} ({})", notes.join("; ")),
            });
        lines.collect::<Vec<_>>().join(", ")
    }
}
