//! The inner ids of [`Nested`] states: they are kept where that is safe, and never elsewhere.

use std::ops::Range;

use fastrand::Rng;
use quipu_crdt::{
    DocumentState, GCounter, GSet, HybridClock, Lattice, LwwRegister, MvRegister, Nested,
    OrMapState, Overflow, ReplicaId, path, wire,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::assert_round_trips;
use crate::replica;

/// A count of edits, and their unique numbers. The two disagree if an inner id was reused after a loss.
type Edits = (GCounter, GSet<u32>);
type Map = OrMapState<u8, Nested<Edits>>;
type Counts = OrMapState<u8, Nested<GCounter>>;

const NAMES: [&str; 3] = ["alice", "bob", "carol"];

fn record((count, numbers): &mut Edits, id: ReplicaId, number: u32) -> Result<GCounter, Overflow> {
    numbers.add(number);
    count.increment(id, 1)
}

fn increment(counts: &mut Counts, name: &str) -> Counts {
    counts
        .edit(replica(name), 1, |count, id| count.increment(id, 1))
        .expect("few edits")
}

fn incarnation(number: u64) -> ReplicaId {
    ReplicaId::new(replica("alice").node, number)
}

fn recoded<T: DeserializeOwned>(state: &impl Serialize) -> T {
    postcard::from_bytes(&postcard::to_vec(state).expect("encodes")).expect("decodes")
}

/// Edits the map as a register of snapshots, without claims. Stored maps can have such edits.
fn edit_without_claim(map: &Map, by: ReplicaId, number: u32) -> Map {
    #[derive(Clone, PartialEq, Serialize, Deserialize)]
    struct Snapshot {
        since: u64,
        state: Edits,
    }

    let mut snapshots: OrMapState<u8, MvRegister<Snapshot>> = recoded(map);
    let delta = snapshots.update(by, 1, |copies, writer| {
        let own = copies.siblings().find(|(dot, _)| dot.replica == by);
        let since = own.map_or(writer.next_dot()?.counter.get(), |(_, copy)| copy.since);
        let origin = u128::from(by.incarnation) << 64 | u128::from(since);
        let id = ReplicaId::new(by.node, xxh3_64(&origin.to_le_bytes()));

        let mut state = Edits::default();
        copies
            .siblings()
            .for_each(|(_, copy)| state.join(&copy.state));
        assert_eq!(state, *map.get(&1).map(Nested::value).unwrap_or_default());
        record(&mut state, id, number)?;
        copies.set(writer, Snapshot { since, state })
    });
    recoded(&delta.expect("few edits"))
}

#[test]
fn no_edit_is_lost_in_a_few_executions() {
    assert_no_edit_is_lost(0..10);
}

#[test]
#[ignore = "slow: many random cases"]
fn no_edit_is_lost() {
    assert_no_edit_is_lost(10..200);
}

/// Mixes edits with removals, late deltas and edits without claims.
fn assert_no_edit_is_lost(seeds: Range<u64>) {
    for seed in seeds {
        let mut rng = Rng::with_seed(seed);
        let ids = match seed % 2 {
            0 => NAMES.map(replica),
            _ => [1, 2, 3].map(incarnation),
        };
        let mut replicas = ids.map(|id| (id, Map::new()));
        let mut deltas = Vec::new();
        let mut all = Edits::default();

        for number in 0..40 {
            let (id, map) = &mut replicas[rng.usize(..3)];
            deltas.push(match rng.u8(..10) {
                0..3 => map.delete(*id, &1),
                3 => edit_without_claim(map, *id, number),
                _ => map
                    .edit(*id, 1, |edits, id| record(edits, id, number))
                    .expect("the edit succeeds"),
            });
            map.join(deltas.last().expect("a delta was just added"));
            map.values().for_each(|edits| all.join(&edits.value()));

            for delta in deltas.iter().rev().take(5).filter(|_| rng.bool()) {
                map.join(delta);
            }
            assert!(
                map.values().all(|edits| !edits.value().is_bottom()),
                "seed {seed}"
            );
        }
        assert_eq!(all.0.value(), all.1.len() as u128, "seed {seed}");
    }
}

#[test]
fn replicas_keep_their_ids_through_concurrent_edits_late_deltas_and_restarts() {
    let mut rng = Rng::with_seed(1);
    let mut maps = NAMES.map(|_| Counts::new());

    for _life in 0..3 {
        let mut deltas = Vec::new();
        for _ in 0..100 {
            let turn = rng.usize(..3);
            deltas.push(increment(&mut maps[turn], NAMES[turn]));
            for delta in deltas.iter().rev().take(8).filter(|_| rng.bool()) {
                maps[turn].join(delta);
            }
            maps[turn] = wire::decode(&wire::encode(&maps[turn])).unwrap();
        }

        let mut all = deltas.iter().fold(Counts::new(), Lattice::joined);
        let count = all.get(&1).unwrap().value().into_owned();
        assert_eq!((count.value(), count.iter().count()), (100, 3));
        assert!(deltas.iter().all(|delta| wire::encode(delta).len() < 250));

        all.delete(replica("alice"), &1);
        for map in &mut maps {
            map.join(&all);
        }
    }
}

#[test]
fn a_removal_that_has_seen_only_the_last_edit_leaves_nothing() {
    let mut counts = Counts::new();
    increment(&mut counts, "alice");
    let mut at_carol = increment(&mut counts, "bob");

    counts.join(&at_carol.delete(replica("carol"), &1));
    assert_eq!(counts.store(), Counts::new().store());
}

#[test]
fn a_claim_without_its_snapshot_is_hidden() {
    let mut at_alice = Counts::new();
    let mut at_bob = increment(&mut at_alice, "alice");
    let late = increment(&mut at_alice, "alice");
    at_alice.join(&increment(&mut at_bob, "bob"));

    // Only the late delta removes Alice's first claim.
    at_bob.join(&at_alice.delete(replica("alice"), &1));
    assert!(at_bob.is_empty() && at_bob.get(&1).is_none());
    assert_ne!(at_bob.store(), at_alice.store());
    assert_round_trips(&at_bob);

    assert_eq!(at_bob.joined(&late), at_alice);
}

#[test]
fn an_edit_that_overwrites_the_state_ends_the_ids_of_the_others() {
    let mut counts = Counts::new();
    let mut at_carol = increment(&mut counts, "alice");
    let overwrite = |count: &mut GCounter, _| Ok::<_, Overflow>(std::mem::take(count));
    counts.edit(replica("bob"), 1, overwrite).unwrap();

    increment(&mut counts, "alice");
    counts.join(&increment(&mut at_carol, "carol"));
    assert_eq!(counts.get(&1).unwrap().value().value(), 3);
}

#[test]
fn a_claim_does_not_prevent_retirement() {
    let [alice, bob] = ["alice", "bob"].map(replica);
    let mut counts = Counts::new();
    let before = increment(&mut counts, "alice");
    increment(&mut counts, "bob");
    let member = counts.clone();

    assert!(counts.since(&member.version()).is_bottom());
    assert!(counts.retire(bob, &[]).is_err());
    assert!(counts.retire(alice, &[before.version()]).is_err());
    for _ in 0..2 {
        assert_eq!(counts.retire(alice, &[member.version()]), Ok(()));
    }

    assert_eq!(counts.context().largest(alice), 0);
    assert_round_trips(&counts);
    increment(&mut counts, "bob");
    assert_eq!(counts.joined(&member).get(&1).unwrap().value().value(), 3);
}

#[test]
fn restarts_do_not_grow_a_delta_whose_state_has_no_entries_for_them() {
    let mut todos = OrMapState::<u8, Nested<(LwwRegister<u8>, GCounter)>>::new();
    todos
        .edit(replica("bob"), 1, |(_, likes), id| likes.increment(id, 1))
        .unwrap();

    let mut clock = HybridClock::new(1000);
    let mut sizes = Vec::new();
    for start in 1..50 {
        let id = incarnation(start);
        let delta = todos.edit(id, 1, |(title, _), id| title.set(id, &mut clock, start, 7));
        sizes.push(wire::encode(&delta.unwrap()).len());
    }
    assert!(sizes[48] <= sizes[1] + 4, "{sizes:?}");
}

#[test]
fn restarts_add_nothing_to_a_delta_but_the_entries_of_its_state() {
    let mut counts = Counts::new();
    increment(&mut counts, "bob");

    let mut overheads = Vec::new();
    for start in 1..=100 {
        let delta = counts.edit(incarnation(start), 1, |count, id| count.increment(id, 1));
        let state = wire::encode(&*counts.get(&1).unwrap().value());
        overheads.push(wire::encode(&delta.unwrap()).len() - state.len());
    }
    assert!(overheads[99] <= overheads[1] + 4, "{overheads:?}");

    counts.delete(replica("bob"), &1);
    assert_eq!(counts.store(), Counts::new().store());
}

#[test]
fn running_replicas_of_one_name_take_at_most_two_ids_each() {
    for seed in super::seeds(4, 100) {
        let mut rng = Rng::with_seed(seed);
        let mut replicas = [1, 2, 3, 4, 5].map(|number| (incarnation(number), Counts::new()));
        for _ in 0..150 {
            let peer = replicas[rng.usize(..5)].1.clone();
            let (id, counts) = &mut replicas[rng.usize(..5)];
            counts.join(&peer);
            counts
                .edit(*id, 1, |count, id| count.increment(id, 1))
                .unwrap();
        }

        let states = replicas.iter().map(|(_, counts)| counts);
        let all = states.fold(Counts::new(), Lattice::joined);
        let count = all.get(&1).unwrap().value();
        assert_eq!(count.value(), 150);
        assert!(count.iter().count() <= 10, "{count:?}");
    }
}

#[test]
fn a_nested_document_is_gone_or_whole() {
    let [alice, bob] = ["alice", "bob"].map(replica);
    let mut at_alice = OrMapState::<u8, Nested<DocumentState>>::new();
    let mut at_bob = at_alice
        .edit(alice, 1, |mail, id| mail.set(id, &path!["from"], "Ada"))
        .unwrap();

    at_alice.delete(alice, &1);
    let starred = at_bob.edit(bob, 1, |mail, id| mail.set(id, &path!["starred"], true));
    at_alice.join(&starred.unwrap());

    let mail = at_alice.get(&1).unwrap().value();
    assert_eq!(mail.get(&path!["from"]), Some("Ada".into()));
}
