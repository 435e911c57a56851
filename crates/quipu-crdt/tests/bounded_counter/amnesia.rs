//! A bounded counter whose replica loses changes: it oversells under its old id, and not under a new incarnation.

use quipu_crdt::{BoundedCounter, Lattice, RightsError};

use crate::bounded_counter::replica_id;
use crate::replica;

#[test]
fn a_replica_that_forgot_a_sale_sells_again() {
    let n0 = replica("n0");
    let mut shop = BoundedCounter::default();
    shop.increment(n0, 10).expect("fits");
    let backup = shop.clone();
    let mut elsewhere = BoundedCounter::default();
    elsewhere.join(&shop.decrement(n0, 6).expect("10 are held"));

    let mut restored = backup.clone();
    elsewhere.join(
        &restored
            .decrement(n0, 6)
            .expect("possible under the old id, although it is wrong"),
    );
    assert_eq!(
        (elsewhere.value(), elsewhere.oversold()),
        (4, 0),
        "12 of 10 are sold, and nobody sees it"
    );

    let new_incarnation = replica_id("n0", 2);
    let mut restored = backup;
    let Err(RightsError::Insufficient(answer)) = restored.decrement(new_incarnation, 6) else {
        panic!("a new incarnation has no rights")
    };
    assert_eq!(
        (answer.here, &answer.elsewhere[..]),
        (0, &[(n0, 10)][..]),
        "unused, but not usable"
    );
}

#[test]
fn rights_both_transferred_and_consumed_are_reported_as_oversold() {
    let [n0, n1] = ["n0", "n1"].map(replica);
    let mut shop = BoundedCounter::default();
    shop.increment(n0, 10).expect("fits");

    let mut restored = shop.clone();
    let mut elsewhere = shop.clone();
    elsewhere.join(&shop.transfer(n0, n1, 6).expect("10 are held"));
    elsewhere.join(&restored.decrement(n0, 6).expect("and again"));

    assert_eq!(elsewhere.oversold(), 2, "16 of 10");
    assert_eq!(
        (
            elsewhere.value(),
            elsewhere.rights(n0),
            elsewhere.rights(n1)
        ),
        (4, 0, 6)
    );
    assert!(
        elsewhere.difference(&BoundedCounter::default()) == elsewhere,
        "it can still be passed on"
    );

    let text = serde_json::to_string(&elsewhere).expect("serializes to JSON");
    let read =
        serde_json::from_str::<BoundedCounter>(&text).expect("what a join accepts is read back");
    assert_eq!((read.oversold(), &read), (2, &elsewhere), "with the alarm");
}

#[test]
fn a_new_incarnation_inherits_the_rights_of_the_old_one_repeatedly() {
    let [n1, old, new] = [
        replica_id("n1", 1),
        replica_id("n0", 1),
        replica_id("n0", 2),
    ];
    let mut at_n0 = BoundedCounter::default();
    at_n0.increment(old, 10).expect("fits");
    at_n0.decrement(old, 3).expect("held");
    let mut at_n1 = at_n0.clone();

    let delta = at_n0
        .inherit(old, new)
        .expect("two incarnations of one node");
    assert_eq!(
        (at_n0.rights(old), at_n0.rights(new), at_n0.value()),
        (0, 7, 7)
    );
    assert_eq!(
        at_n0.inherit(old, new),
        Ok(BoundedCounter::default()),
        "there is nothing left"
    );
    at_n0.decrement(new, 7).expect("inherited");

    // n1 does not know the new incarnation yet, and gives to the old one.
    at_n1.increment(n1, 2).expect("fits");
    at_n0.join(&at_n1.transfer(n1, old, 2).expect("held"));
    at_n0
        .inherit(old, new)
        .expect("two incarnations of one node");
    assert_eq!((at_n0.rights(new), at_n0.value()), (2, 2));
    at_n1.join(&delta);
    at_n1.join(&at_n0);
    assert_eq!(at_n1, at_n0);

    for (old, new) in [(n1, new), (new, new)] {
        assert_eq!(
            at_n0.inherit(old, new),
            Err(RightsError::NotAnEarlierLife { old, new })
        );
    }
}
