//! A back end ships the goods of concurrent checkouts once, and those of separate purchases in full.

use std::collections::BTreeSet;

use quipu_crdt::dynamic::AnyState;
use quipu_crdt::{CartError, CartState, Lattice, OrMapState, ReplicaId, wire};
use serde_json::{Value, json};

use super::decrement::changed;
use super::permutations;
use crate::replica;

type Shop = CartState<String>;

/// Fulfils all open orders, and returns the number of shipped units.
fn ship(shop: &mut Shop) -> u128 {
    let mut units = 0;
    for shipment in shop.shipments() {
        units += shipment.due.iter().map(|line| line.quantity).sum::<u128>();
        shop.fulfil(replica("shop"), &shipment).expect("it is open");
    }
    units
}

/// The carts of two devices that have both ordered the same tea. The first order has the smaller dot.
fn double_order() -> [Shop; 2] {
    let base = changed(Shop::new(), "m", "+1");
    ["a", "z"].map(|name| changed(base.clone(), name, "order"))
}

#[test]
fn the_shipped_quantity_does_not_depend_on_when_orders_arrive() {
    // The common changes, those of each device before it orders, and the units to ship.
    let cases: [(&str, &[&str], u128); 19] = [
        ("+1", &["+0", "+0", "+0"], 1),
        ("+2", &["+1", "+0"], 3),
        ("+2", &["+1", "+3", "+5"], 11),
        ("+1", &["=1", "+0"], 1),
        ("+1", &["=3", "+0"], 3),
        ("+1", &["=2 =5 =4", "=3", "+0"], 4),
        ("+1", &["=3", "+1", "+0"], 4),
        ("+1", &["+1 =1", "+0"], 1),
        ("=2", &["=3 =1", "+0"], 2),
        ("+5 =1", &["+1", "+1"], 3),
        ("+3", &["-1", "-1", "+0"], 3),
        ("+3", &["-1", "-2"], 2),
        ("+3 -2", &["+1", "+1"], 3),
        ("+1", &["+3 -1", "+3 -1"], 5),
        ("+1", &["order +1", "+0"], 2),
        ("+1 order +1", &["=1", "+0"], 2),
        ("+1 order", &["=1"], 2),
        ("+0", &["+1 =2", "+1 =2"], 4),
        ("+1", &["remove +1", "+0"], 2),
    ];

    for (start, devices, expected) in cases {
        let base = changed(Shop::new(), "m", start);
        let order = |(changes, name)| changed(base.clone(), name, &format!("{changes} order"));
        let carts: Vec<Shop> = devices.iter().zip(["z", "m", "a"]).map(order).collect();

        for arrivals in permutations(carts.len()) {
            for batch_size in 1..=carts.len() {
                let mut shop = Shop::new();
                let mut shipped = 0;
                for batch in arrivals.chunks(batch_size) {
                    for at in batch {
                        shop.join(&carts[*at]);
                    }
                    shipped += ship(&mut shop);
                }
                assert_eq!(
                    shipped, expected,
                    "{start}: {devices:?}, {arrivals:?} by {batch_size}"
                );
            }
        }
    }
}

/// Each addition has its own power of two as its quantity, so a line of an order shows which additions it has.
#[test]
fn each_ordered_addition_is_shipped_exactly_once() {
    for seed in 0..12 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut carts = [Shop::new(), Shop::new(), Shop::new(), Shop::new()];
        let mut deltas = vec![Shop::new()];
        let mut bits = 0..32;
        let mut ordered = 0;
        let mut shipped = 0;

        for _ in 0..80 {
            let at = rng.usize(..4);
            let id = replica(["a", "b", "c", "shop"][at]);
            let product = ["tea", "milk"][rng.usize(..2)];
            let peer = carts[rng.usize(..4)].clone();
            let cart = &mut carts[at];

            match rng.u8(..10) {
                0..3 => cart.join(&peer),
                3 => cart.join(&deltas[rng.usize(..deltas.len())]),
                _ if at == 3 => shipped += ship(cart),
                4 => deltas.push(cart.remove(id, product)),
                5 | 6 => {
                    ordered |= cart.lines().map(|(_, quantity)| quantity).sum::<u128>();
                    deltas.extend(cart.checkout(id));
                }
                _ => deltas.extend(cart.add(
                    id,
                    product.into(),
                    bits.next().map_or(0, |bit| 1 << bit),
                )),
            }
        }

        shipped += ship(&mut carts.iter().fold(Shop::new(), Lattice::joined));
        assert_eq!(shipped, ordered, "seed {seed}");
    }
}

#[test]
fn a_setting_that_outlives_a_known_order_is_a_new_purchase() {
    let base = changed(Shop::new(), "m", "+2");
    let mut shop = changed(base.clone(), "a", "order").joined(&changed(base, "z", "=7"));
    assert_eq!(ship(&mut shop), 2);

    let again = changed(shop.clone(), "a", "=6 =7 order");
    assert_eq!(ship(&mut changed(shop, "z", "order").joined(&again)), 7);
}

#[test]
fn a_duplicate_may_arrive_during_the_shipping() {
    let [late, mut shop] = double_order();
    let shipment = shop.shipments().remove(0);
    shop.join(&late);
    shop.fulfil(replica("shop"), &shipment).unwrap();
    assert_eq!(ship(&mut shop), 0);
}

#[test]
fn the_duplicate_of_a_cancelled_order_is_due() {
    let [late, mut shop] = double_order();
    shop.cancel(replica("shop"), shop.shipments()[0].order)
        .unwrap();
    assert_eq!(ship(&mut shop.joined(&late)), 1);
}

#[test]
fn fulfilling_all_but_one_of_the_overlapping_orders_leaves_no_overlap() {
    for fulfilled in 0..2 {
        let [one, other] = double_order();
        let mut shop = one.joined(&other);
        shop.fulfil(replica("shop"), &shop.shipments()[fulfilled])
            .unwrap();

        let rest = shop.shipments().remove(0);
        assert_eq!((rest.overlaps, rest.due.len()), (vec![], fulfilled));
    }
}

/// Returns a stored delta that closes the second order of [`double_order`], without a record of what was shipped. `receipt`
/// has the counters in which its receipt is encoded.
fn closing(receipt: &[u64]) -> Shop {
    let dot = |(index, counter)| json!([format!("\u{1}@{index}"), counter]);
    let seen: Vec<Value> = (1..).zip(receipt).map(dot).collect();
    let decrements = json!([[["shop@1", 1], { "quantity": 1, "seen": seen }]]);
    let delta = json!({
        "seen": { "shop@1": [[1, 1]], "z@1": [[1, 2]] },
        "alive": { "lines": { "tea": [{}, [], [], [{}, [], [], decrements]] }, "orders": [] },
    });
    serde_json::from_value(delta).expect("a delta")
}

#[test]
fn the_duplicate_of_a_closed_order_is_due_and_names_it_only_if_it_is_late() {
    let [late, first] = double_order();
    let id = first.shipments()[0].order;

    let before_the_duplicate =
        closing(&[72_340_692_529_119_232, 72_058_697_861_393_665, 16_842_753]);
    let after_the_duplicate = closing(&[
        72_340_692_529_119_233,
        72_340_585_154_936_833,
        72_340_174_650_016_000,
        257,
    ]);
    for (closed, overlaps) in [
        (before_the_duplicate, vec![id]),
        (after_the_duplicate, vec![]),
    ] {
        let rest = first
            .clone()
            .joined(&closed)
            .joined(&late)
            .shipments()
            .remove(0);
        assert_eq!((rest.overlaps, rest.due.len()), (overlaps, 1));
    }
}

#[test]
fn only_a_receipt_for_shipped_goods_prevents_retirement() {
    let ada = replica("ada");
    let mut cart = Shop::new();
    cart.add(ada, "tea".into(), 1).unwrap();
    cart.checkout(ada).unwrap();
    let shipment = cart.shipments().remove(0);
    assert!(cart.retire(ada, &[]).is_err(), "the order is open");

    let mut fulfilled = cart.clone();
    fulfilled.fulfil(ada, &shipment).unwrap();
    assert!(fulfilled.retire(ada, &[]).is_err());

    cart.cancel(ada, shipment.order).unwrap();
    let member = cart.version();
    assert_eq!(cart.retire(ada, &[member]), Ok(()));
    assert_eq!(cart, Shop::new());
}

#[test]
fn the_json_has_the_due_lines_of_many_orders() {
    let ada = replica("ada");
    let mut shop = Shop::new();
    for product in 0..300 {
        let mut cart = Shop::new();
        let id = ReplicaId::new(ada.node, product);
        cart.add(id, product.to_string(), 1).unwrap();
        shop.join(&cart.checkout(id).unwrap());
    }

    let state = AnyState::decode(&wire::encode(&shop)).unwrap();
    let value: Value = serde_json::from_str(&state.to_json(0)).unwrap();
    assert_eq!(value["orders"][299]["due"][0]["quantity"], 1);
}

#[test]
fn an_order_that_two_replicas_fulfil_counts_once() {
    let base = changed(Shop::new(), "m", "+1");
    let mut shop = changed(base.clone(), "a", "order");
    let closed = shop
        .clone()
        .fulfil(replica("other"), &shop.shipments()[0])
        .unwrap();
    ship(&mut shop);

    assert_eq!(
        ship(&mut shop.joined(&closed).joined(&changed(base, "z", "=3 order"))),
        2
    );
}

#[test]
fn orders_without_receipts_are_recognized() {
    let [late, mut shop] = double_order().map(|cart| {
        let mut without_receipts = json!(cart);
        without_receipts["alive"]["lines"] = json!({});
        serde_json::from_value::<Shop>(without_receipts).unwrap()
    });

    assert_eq!(ship(&mut shop), 1);
    assert_eq!(ship(&mut shop.joined(&late)), 0);
}

#[test]
fn the_json_of_a_late_order_names_the_closed_one() {
    let [late, mut shop] = double_order();
    let first = shop.shipments()[0].order.to_string();
    ship(&mut shop);

    let state = AnyState::decode(&wire::encode(&shop.joined(&late))).unwrap();
    let value: Value = serde_json::from_str(&state.to_json(0)).unwrap();
    assert_eq!(value["orders"][0]["overlaps"], json!([first]));
    assert_eq!(value["orders"][0]["due"], json!([]));
}

#[test]
#[ignore = "slow: many orders"]
fn receipts_stay_small_and_never_expire() {
    let [late, mut shop] = double_order();
    ship(&mut shop);
    shop = changed(shop, "m", "+1 order");
    let delayed = shop.shipments().remove(0);

    let mut sizes = BTreeSet::new();
    for round in 0..120 {
        shop = changed(shop, "m", "+1 remove +1 =2 order");
        let newest = shop.shipments().remove(1);
        assert_eq!(newest.due[0].quantity, 2);
        shop.fulfil(replica("shop"), &newest).unwrap();
        if round >= 50 {
            sizes.insert(wire::encode(&shop).len());
        }
    }
    assert!(
        sizes.last().unwrap() - sizes.first().unwrap() < 32,
        "{sizes:?}"
    );

    assert_eq!(shop.shipments(), [delayed]);
    assert_eq!(ship(&mut shop.joined(&late)), 1);
}

#[test]
fn a_line_that_is_set_again_and_again_stays_small() {
    let base = changed(Shop::new(), "m", "+1");
    let phone = (0..500).fold(base.clone(), |cart, _| changed(cart, "m", "+1 =1"));
    assert!(wire::encode(&phone).len() < 200);

    let mut shop = changed(phone, "m", "order").joined(&changed(base, "a", "order"));
    assert_eq!(ship(&mut shop), 1);
}

#[test]
fn a_cart_is_empty_after_a_checkout_and_after_clear() {
    let [late, mut shop] = double_order();
    assert!(shop.is_empty());
    ship(&mut shop);

    shop = changed(shop, "m", "+2");
    assert!(!shop.is_empty());
    shop.clear(replica("m"));
    assert!(shop.is_empty());
    assert_eq!(ship(&mut shop.joined(&late)), 0);
}

#[test]
fn a_map_hides_a_cart_of_receipts_and_keeps_them() -> Result<(), CartError> {
    let [phone, shop] = ["phone", "shop"].map(replica);
    let mut carts = OrMapState::<u8, quipu_crdt::Cart<u8>>::new();
    let mut at_phone = carts.modify(shop, 1, |cart, writer| cart.add(writer, 7, 1))?;
    carts.modify(shop, 1, |cart, writer| {
        cart.checkout(writer)?;
        cart.fulfil(writer, &cart.shipments()[0])
    })?;
    assert!(carts.is_empty());

    carts.join(&at_phone.modify(phone, 1, quipu_crdt::Cart::checkout)?);
    assert_eq!(carts.get(&1).unwrap().shipments()[0].due, []);
    Ok(())
}
