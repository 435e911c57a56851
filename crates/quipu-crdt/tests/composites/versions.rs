//! A state that keeps its hashes has the same versions and answers as a copy that computes them anew.

use fastrand::Rng;
use quipu_crdt::{Cart, CartError, Causal, DotStore, Lattice, OrMap, OrSet, ReplicaId};

use super::seeds;
use crate::replica;

fn check<S: DotStore>(seed: u64, change: fn(&mut Causal<S>, ReplicaId, &mut Rng) -> Causal<S>) {
    let rng = &mut Rng::with_seed(seed);
    let ids = ["ada", "bob"].map(replica);
    let mut states = [Causal::new(), Causal::new()];

    for _ in 0..30 {
        let at = rng.usize(..2);
        for _ in 0..rng.u8(..12) {
            let delta = change(&mut states[at], ids[at], rng);
            if rng.bool() {
                states[1 - at].join(&delta);
            }
        }

        // Unused dots make the changes span several blocks.
        let unused = rng.u16(..400);
        let skipped = states[at].transact(ids[at], |_, writer| {
            (0..unused).try_for_each(|_| writer.dot().map(drop))
        });
        states[1 - at].join(&skipped.expect("few changes"));

        let (here, peer) = (&states[at], &states[1 - at]);
        let answer = here.since(&peer.version());
        assert!(answer == here.clone().since(&peer.clone().version()));
        assert!(peer.clone().joined(&answer) == peer.clone().joined(here));
        assert_eq!(here.version(), here.clone().version());
    }
}

#[test]
#[ignore = "slow: large states"]
fn cached_versions_follow_all_changes() {
    for seed in seeds(2, 6) {
        check::<OrSet<u16>>(seed, |set, id, rng| match rng.u8(..8) {
            0 => set
                .transact(id, |set, writer| {
                    (0..300).try_for_each(|_| set.add(writer, rng.u16(..3000)).map(drop))
                })
                .unwrap(),
            1..4 => set.remove(id, &rng.u16(..3000)),
            _ => set.add(id, rng.u16(..3000)).unwrap(),
        });

        check::<OrMap<u8, Cart<u8>>>(seed, |carts, id, rng| {
            let delta = carts.modify(id, rng.u8(..40), |cart, writer| {
                cart.add(writer, rng.u8(..3), 1)?;
                match rng.u8(..4) {
                    0 => cart.checkout(writer).map(drop),
                    1 => Err(CartError::Empty),
                    _ => Ok(()),
                }
            });
            delta.unwrap_or_else(|_| carts.reset_key(id, &rng.u8(..80)))
        });
    }
}
