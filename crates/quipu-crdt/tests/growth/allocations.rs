//! Checks that common operations of counters allocate nothing.

use quipu_crdt::{GCounter, Lattice, NodeName, PnCounter, ReplicaId, VersionVector};

/// The additional memory that `work` holds at its peak, in bytes.
fn peak_bytes<S>(prepare: impl Fn() -> S, work: impl Fn(&mut S)) -> u64 {
    let mut state = prepare();
    allocation_counter::measure(|| work(&mut state)).bytes_max
}

#[test]
fn a_change_a_delta_and_a_join_of_known_replicas_allocate_nothing() {
    let ids: Vec<ReplicaId> = (0..100)
        .map(|node| ReplicaId::new(NodeName::new(&format!("n{node}")), 1))
        .collect();
    let nothing = || {
        (
            GCounter::default(),
            PnCounter::default(),
            VersionVector::default(),
        )
    };
    let alone = peak_bytes(nothing, |(up, both, known)| {
        up.increment(ids[7], 1).expect("fits");
        both.add(ids[7], -1).expect("fits");
        known.next_dot(ids[7]).expect("there is one");
    });
    assert_eq!(alone, 0, "a counter with one slot has it inline");

    let mut up = GCounter::default();
    let mut both = PnCounter::default();
    let first = up.increment(ids[7], 1).expect("fits");
    for id in &ids {
        up.increment(*id, 5).expect("fits");
        both.add(*id, -5).expect("fits");
    }
    let twice = || ((up.clone(), both.clone()), (up.clone(), both.clone()));
    let known_replicas = peak_bytes(twice, |((up, both), (up_elsewhere, both_elsewhere))| {
        for id in &ids {
            up_elsewhere.join(&up.increment(*id, 1).expect("fits"));
            both_elsewhere.join(&both.add(*id, 1).expect("fits"));
        }
        up_elsewhere.join(up);
        up.join(&first);
        both_elsewhere.join(both);
        assert_eq!((&*up, &*both), (&*up_elsewhere, &*both_elsewhere));
        assert_eq!(up.value(), 1 + 100 * 6);
    });
    assert_eq!(known_replicas, 0, "all replicas are known");
}
