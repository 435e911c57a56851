//! Goods ship once by the documented procedure, with a queue, crashes, cancellations and late duplicates.

use fastrand::Rng;
use quipu_crdt::{Cart, CartError, CartState, Lattice, OrMapState, ReplicaId, Shipment};

use super::decrement::changed;
use super::seeds;
use crate::replica;

type Shop = CartState<String>;

/// A back end whose parcels are durable. A crash loses the changes of its cart that the server lacks.
struct BackEnd {
    id: ReplicaId,
    cart: Shop,
    parcels: Vec<Shipment<String>>,
}

impl BackEnd {
    /// Stores a parcel for the first order, with at most `stock` units. Returns false if there is no order.
    fn take_order(&mut self, stock: u128) -> bool {
        let Some(mut parcel) = self.cart.shipments().into_iter().next() else {
            return false;
        };
        for line in &mut parcel.due {
            line.quantity = line.quantity.min(stock);
        }

        let before = self.cart.clone();
        let delta = self.cart.fulfil(self.id, &parcel).expect("it is open");
        assert_eq!(before.joined(&delta), self.cart);
        self.parcels.push(parcel);
        true
    }

    fn restart(&mut self, server: &Shop) {
        self.id.incarnation += 1;
        self.cart = server.clone();
        for parcel in &self.parcels {
            let result = self.cart.fulfil(self.id, parcel);
            assert!(matches!(result, Ok(_) | Err(CartError::NoSuchOrder)));
        }
    }
}

#[test]
fn goods_ship_once() {
    for seed in seeds(30, 1_000) {
        let rng = &mut Rng::with_seed(seed);
        let base = changed(Shop::new(), "m", "+3");
        let mut late = ["a", "n", "x", "z"]
            .map(|name| changed(base.clone(), name, "order"))
            .to_vec();
        rng.shuffle(&mut late);

        let mut server = Shop::new();
        let mut shop = BackEnd {
            id: replica("shop"),
            cart: Shop::new(),
            parcels: Vec::new(),
        };

        // The last duplicate is never cancelled, so all goods are wanted.
        while !late.is_empty() {
            match rng.u8(..8) {
                0 => server.join(&late.remove(0)),
                1 | 2 => shop.cart.join(&server),
                3 => shop.restart(&server),
                4 => {
                    if let Some(open) = rng.choice(server.shipments()) {
                        server.cancel(replica("customer"), open.order).unwrap();
                    }
                }
                _ => {
                    shop.take_order(rng.u128(0..=4));
                    if rng.bool() {
                        shop.restart(&server);
                    }
                    // It takes the next order only once this one is saved.
                    server.join(&shop.cart);
                }
            }
        }

        shop.cart.join(&server);
        while shop.take_order(rng.u128(1..=4)) {}
        let lines = shop.parcels.iter().flat_map(|parcel| &parcel.due);
        assert_eq!(lines.map(|line| line.quantity).sum::<u128>(), 3);
    }
}

#[test]
fn deleting_a_cart_keeps_its_orders_and_receipts() -> Result<(), CartError> {
    let [phone, shop] = ["phone", "shop"].map(replica);
    let mut carts = OrMapState::<u8, Cart<u8>>::new();
    let mut at_phone = carts.modify(shop, 1, |cart, writer| cart.add(writer, 7, 1))?;
    carts.modify(shop, 1, Cart::checkout)?;
    carts.modify(shop, 1, |cart, writer| cart.add(writer, 8, 1))?;

    let peer = carts.clone().joined(&carts.delete(shop, &1));
    assert_eq!(peer, carts);
    carts.modify(shop, 1, |cart, writer| {
        cart.fulfil(writer, &cart.shipments()[0])
    })?;
    assert!(carts.is_empty());

    carts.delete_all(shop);
    carts.join(&at_phone.modify(phone, 1, Cart::checkout)?);
    assert_eq!(carts.get(&1).unwrap().shipments()[0].due, []);
    Ok(())
}
