//! `PnCounterMap`: purging, overflow, and the size of a synchronization.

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
fn retiring_keeps_the_counts_and_frees_the_space() -> Result<(), Overflow> {
    let ended: Vec<_> = (0..20).map(|start| replica(&start.to_string())).collect();
    let mut map = PnCounterMap::new();
    for id in &ended {
        for key in 0..20 {
            map.add(*id, key, key - 5)?;
        }
    }
    let removal = map.clone().remove(ended[0], &7)?;
    map.add(ended[1], 7, 1)?;
    map.join(&removal);

    let before = map.clone();
    let delta = map.retire(ended[2], &ended)?;
    assert!(map.iter().eq(before.iter()));
    assert!(wire::encode(&map).len() < wire::encode(&before).len() / 5);
    assert_eq!(before.joined(&delta), map);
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
