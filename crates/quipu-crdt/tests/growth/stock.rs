//! Bounded counters: a sale after many transfers.

use quipu_crdt::{BoundedCounter, NodeName, ReplicaId};

use crate::table::{Growth, allocated, assert_growth, replica};

fn shop(number: u64) -> ReplicaId {
    ReplicaId::new(NodeName::new("shop"), number)
}

/// The number of bytes that one sale of `seller` allocates.
fn sale(mut stock: BoundedCounter, seller: ReplicaId) -> u64 {
    allocated(|| drop(stock.decrement(seller, 1).expect("has rights")))
}

#[test]
#[ignore = "slow: large data"]
fn a_sale_after_transfers_elsewhere() {
    assert_growth(
        "stock: a sale after n transfers among others",
        "bytes allocated",
        Growth::Flat,
        1_000,
        |count| {
            let mut stock = BoundedCounter::default();
            for number in 0..count {
                stock.increment(shop(number), 2).expect("fits");
                stock
                    .transfer(shop(number), shop(number + 1), 1)
                    .expect("held");
            }
            stock.transfer(shop(0), replica("seller"), 1).expect("held");
            sale(stock, replica("seller"))
        },
    );
}

#[test]
#[ignore = "slow: large data"]
fn a_sale_of_a_right_that_was_passed_on() {
    assert_growth(
        "stock: a sale of a right passed on n times",
        "bytes allocated",
        Growth::Flat,
        250,
        |count| {
            let mut stock = BoundedCounter::default();
            stock.increment(shop(0), 2).expect("fits");
            for number in 0..count {
                stock
                    .transfer(shop(number % 3), shop((number + 1) % 3), 2)
                    .expect("held");
            }
            sale(stock, shop(count % 3))
        },
    );

    // Each shop got the right from the previous one, so the delta of the sale has the slots of all shops.
    assert_growth(
        "the same through n different shops",
        "bytes allocated",
        Growth::Linear,
        50,
        |count| {
            let mut stock = BoundedCounter::default();
            stock.increment(shop(0), 2).expect("fits");
            (0..count).for_each(|number| {
                _ = stock
                    .transfer(shop(number), shop(number + 1), 2)
                    .expect("held");
            });
            sale(stock, shop(count))
        },
    );
}
