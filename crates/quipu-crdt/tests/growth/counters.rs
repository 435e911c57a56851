//! Counters that can be reset, alone and in maps.

use quipu_crdt::{Cart, Causal, OrMap, ResettableCounter};

use crate::table::{Growth, allocated, assert_growth, replica};

type Counters = Causal<OrMap<u64, ResettableCounter>>;

#[test]
fn different_steps_of_one_counter() {
    assert_growth(
        "counter: n different steps",
        "bytes allocated",
        Growth::Linear,
        1_000,
        |steps| {
            let mut counter = Causal::<ResettableCounter>::default();
            allocated(|| {
                for step in 1..=steps {
                    counter
                        .add(replica("a"), i64::try_from(step).expect("few"))
                        .expect("fits");
                }
            })
        },
    );
}

#[test]
#[ignore = "slow: large data"]
fn steps_of_counters_in_a_map() {
    for keys in [2, 100] {
        let work = format!("map of counters: n steps, {keys} keys in turn");
        assert_growth(&work, "bytes allocated", Growth::Linear, 1_000, |steps| {
            let mut map = Counters::default();
            allocated(|| {
                for step in 0..steps {
                    let add = map.update(replica("a"), step % keys, |counter, writer| {
                        counter.add(writer, 1)
                    });
                    add.expect("fits");
                }
            })
        });
    }
}

#[test]
#[ignore = "slow: large data"]
fn additions_to_a_cart() {
    assert_growth(
        "cart: n additions, two products in turn",
        "bytes allocated",
        Growth::Linear,
        1_000,
        |steps| {
            let mut cart = Causal::<Cart<u64>>::default();
            allocated(|| {
                for step in 0..steps {
                    cart.add(replica("a"), step % 2, 1).expect("fits");
                }
            })
        },
    );
}

#[test]
fn an_order_after_many_other_products() {
    assert_growth(
        "cart: one order after n other products",
        "bytes allocated",
        Growth::Flat,
        50,
        |products| {
            let me = replica("a");
            let mut cart = Causal::<Cart<u64>>::default();
            let mut order = |product| {
                cart.add(me, product, 1).expect("fits");
                assert_eq!(cart.lines().count(), 1);
                cart.checkout(me).expect("not empty");
                for shipment in cart.shipments() {
                    cart.fulfil(me, &shipment).expect("open");
                }
            };
            (1..=products).for_each(&mut order);
            allocated(|| order(0))
        },
    );
}
