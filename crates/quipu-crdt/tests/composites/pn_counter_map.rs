//! `PnCounterMap`: tombstones, ranges, overflow, and the size of a synchronization.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::RangeBounds;

use quipu_crdt::{Lattice, Overflow, PnCounterMap, Versioned, wire};

use crate::replica;

#[test]
fn a_purge_frees_removed_keys_at_all_replicas() -> Result<(), Overflow> {
    let alice = replica("alice");
    let mut at_alice = PnCounterMap::new();
    for day in 0..300 {
        at_alice.add(alice, day, 2)?;
        at_alice.remove(alice, &(day - 1))?;
    }
    let mut at_bob = at_alice.clone();
    let stale = at_alice.clone();

    at_bob.join(&at_alice.purge());
    at_bob.join(&stale);
    assert_eq!(at_bob, at_alice);
    assert!(at_bob.iter().eq([(&299, 2)]));
    assert!(wire::encode(&at_bob).len() < 50);
    Ok(())
}

#[test]
fn a_late_removal_takes_nothing_from_changes_after_a_purge() -> Result<(), Overflow> {
    let [alice, bob] = ["alice", "bob"].map(replica);
    let mut at_alice = PnCounterMap::new();
    let late = at_alice.add(alice, "home", 7)?.remove(bob, "home")?;

    at_alice.remove(alice, "home")?;
    at_alice.purge();
    at_alice.add(alice, "home", 2)?;
    at_alice.join(&late);
    assert_eq!(at_alice.get("home"), 2);
    Ok(())
}

#[test]
fn an_overflow_changes_nothing() -> Result<(), Overflow> {
    let alice = replica("alice");
    let mut counts = PnCounterMap::new();
    for change in [i64::MAX, i64::MAX, 1, i64::MIN] {
        counts.add(alice, "home", change)?;
    }

    let before = counts.clone();
    assert_eq!(counts.add(alice, "home", 1), Err(Overflow));
    assert_eq!(counts.add(alice, "home", i64::MIN), Err(Overflow));
    assert_eq!(counts, before);
    assert_eq!(counts.get("home"), i64::MAX.into());
    Ok(())
}

#[test]
fn one_change_among_many_keys_synchronizes_in_a_few_bytes() -> Result<(), Overflow> {
    let alice = replica("alice");
    let mut counts = PnCounterMap::new();
    for page in 0..2000 {
        counts.add(alice, page, 1)?;
    }
    let version = counts.version();
    counts.add(alice, 700, 1)?;

    assert!(wire::encode(&version).len() < 60);
    assert!(wire::encode(&counts.since(&version)).len() < 60);
    Ok(())
}

#[test]
fn a_writer_drops_only_the_tombstones_that_none_of_its_totals_needs() -> Result<(), Overflow> {
    let [alice, bob] = ["alice", "bob"].map(replica);
    let mut at_bob = PnCounterMap::new();
    for key in ["removed", "changed"] {
        at_bob.add(bob, key, 7)?;
    }
    let mut at_alice = at_bob.clone();
    let removal = at_alice.clear(alice)?;
    assert!(
        at_alice
            .spent_tombstones(&removal, &|id| id == alice)
            .is_bottom()
    );

    at_bob.add(bob, "changed", 1)?;
    at_bob.join(&removal);
    at_bob.join(&at_bob.spent_tombstones(&removal, &|id| id == bob));
    assert!(at_bob.iter().eq([(&"changed", 1)]));
    assert!(!format!("{at_bob:?}").contains("removed"));
    Ok(())
}

#[test]
fn a_range_has_the_keys_that_its_bounds_contain() -> Result<(), Overflow> {
    let alice = replica("alice");
    for keys in [5, 200] {
        let mut counts = PnCounterMap::new();
        for key in 0..keys {
            counts.add(alice, key, 1)?;
        }
        counts.remove(alice, &3)?;

        let bounds = || (0..7).flat_map(|key| [Included(key), Excluded(key), Unbounded]);
        for range in bounds().flat_map(|start| bounds().map(move |end| (start, end))) {
            let expected = counts.iter().filter(|(key, _)| range.contains(*key));
            assert!(counts.range(range).eq(expected), "{range:?}");
        }
    }
    Ok(())
}

#[test]
fn a_failed_transaction_changes_nothing() {
    let mut map = PnCounterMap::new();
    let result = map.transact(replica("ada"), |map, id| {
        (0..3).try_for_each(|_| map.add(id, 7_i64, i64::MAX).map(drop))
    });
    assert_eq!((result, map), (Err(Overflow), PnCounterMap::new()));
}
