//! The ways in which a program gets its replica id.

use std::collections::BTreeSet;

use quipu_crdt::{NodeName, ReplicaId, fresh_replica_id};

#[test]
fn fresh_ids_differ() {
    let ids: BTreeSet<_> = (0..100).map(|_| fresh_replica_id!("paris")).collect();
    assert_eq!(ids.len(), 100);
}

#[test]
fn random_bits_at_any_position_give_different_short_ids() {
    let node = NodeName::new("");
    for shift in 0..=56 {
        let ids: BTreeSet<_> = (0..256)
            .map(|byte| ReplicaId::from_entropy(node, byte << shift))
            .collect();
        assert_eq!(ids.len(), 256, "shifted by {shift}");
        assert!(ids.iter().all(|id| id.incarnation < 1 << 49));
    }
}
