//! The lattice laws for every relative order of the numbers in three states.
//!
//! A join of maxima only compares numbers, each with its counterpart, so its behaviour depends only on their
//! order. Six numbers from 0 to 6 cover every weak order of six, including absent slots. So for three states
//! of two numbers each, this is a proof for all 64-bit values. The types join slot by slot, so larger shapes
//! add nothing.
//!
//! Ordinary runs take numbers from 0 to 3: all orders with up to three different numbers above 0.

use std::num::NonZeroU64;

use quipu_crdt::{BoundedCounter, Dot, GCounter, Lattice, PnCounter, VersionVector};

use crate::{assert_lattice_laws, is_long_run, replica};

/// The number of distinct values to try, counted from 0.
fn value_count() -> u64 {
    if is_long_run() { 7 } else { 4 }
}

/// Checks the laws on the states that `make` creates from two numbers each, for all orders. Returns the
/// number of cases.
fn every_order<S: Lattice + std::fmt::Debug>(make: impl Fn(u64, u64) -> S) -> u64 {
    let states: Vec<S> = (0..value_count().pow(2))
        .map(|code| make(code / value_count(), code % value_count()))
        .collect();
    let mut cases = 0;
    for a in &states {
        for b in &states {
            for c in &states {
                assert_lattice_laws(a, b, c);
                cases += 1;
            }
        }
    }
    cases
}

#[test]
fn the_laws_hold_for_every_order_of_the_counts() {
    let [n0, n1] = ["n0", "n1"].map(replica);
    let mut cases = every_order(|added, taken| PnCounter::of_slot(n0, added, taken));
    cases += every_order(|first, second| {
        PnCounter::of_slot(n0, first, 1).joined(&PnCounter::of_slot(n1, second, 0))
    });
    cases += every_order(|first, second| {
        let mut counter = GCounter::default();
        counter.increment(n0, first).expect("small");
        counter.increment(n1, second).expect("small");
        counter
    });
    cases += every_order(|first, second| {
        let up_to = |id, count| {
            let count = NonZeroU64::new(count);
            count.map_or_else(VersionVector::default, |count| {
                VersionVector::up_to(Dot::new(id, count))
            })
        };
        up_to(n0, first).joined(&up_to(n1, second))
    });
    println!("{cases} orders of the slots of counters and version vectors");
    assert_eq!(cases, 4 * value_count().pow(6));
}

/// A *row* has the rights that one replica created, consumed and gave away. This checks whole states, whose
/// differences contain the rows on which others depend. `bounded_counter/row.rs` checks single rows for all orders.
#[test]
#[ignore = "slow: exhaustive search"]
fn the_laws_hold_for_every_order_of_rights() {
    let [n0, n1, n2] = ["n0", "n1", "n2"].map(replica);
    let mut cases = every_order(|consumed, given| {
        let mut stock = BoundedCounter::default();
        stock.increment(n0, 12).expect("small");
        stock.decrement(n0, consumed).expect("held");
        stock.transfer(n0, n1, given).expect("held");
        stock
    });
    cases += every_order(|first, second| {
        let mut stock = BoundedCounter::default();
        stock.increment(n0, first).expect("small");
        stock.transfer(n0, n1, first).expect("held");
        stock.increment(n2, second).expect("small");
        stock.transfer(n2, n1, second).expect("held");
        stock.decrement(n1, first + second).expect("got");
        stock
    });
    println!("{cases} orders of the rights of a bounded counter");
    assert_eq!(cases, 2 * value_count().pow(6));
}
