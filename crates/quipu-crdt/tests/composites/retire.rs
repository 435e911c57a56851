//! Retired replica ids: resuming one safely, and dropping one from the causal context with `forget`.

use std::collections::BTreeSet;

use fastrand::Rng;
use quipu_crdt::{
    Causal, DocumentState, Json, Lattice, NodeName, OrSet, ReplicaId, StillAlive, Version, path,
};

use crate::replica;

type Set = Causal<OrSet<u64>>;

fn replica_id(node: usize, incarnation: u64) -> ReplicaId {
    ReplicaId::new(NodeName::new(&format!("n{node}")), incarnation)
}

/// The versions of all members but one.
fn versions_of_others(members: &[Set], but: usize) -> Vec<Version> {
    let others = members.iter().enumerate().filter(|(at, _)| *at != but);
    others.map(|(_, member)| member.version()).collect()
}

#[test]
fn only_a_replica_without_anything_alive_is_forgotten() {
    let alice = replica("alice");
    let bob = replica("bob");
    let mut at_alice = Set::default();
    at_alice.add(alice, 1).expect("fits");
    let late = at_alice.add(alice, 2).expect("fits");
    let mut at_bob = at_alice.clone();
    at_bob.add(bob, 3).expect("fits");
    at_bob.remove(bob, &1);
    at_bob.remove(bob, &2);
    let before = at_bob.clone();
    assert_eq!(
        at_bob.retire(alice, &[at_alice.version()]),
        Err(StillAlive(alice)),
        "alive elsewhere"
    );
    assert_eq!(at_bob.retire(bob, &[]), Err(StillAlive(bob)), "alive here");
    assert_eq!(at_bob, before);

    at_alice.join(&at_bob);
    at_bob
        .retire(alice, &[at_alice.version()])
        .expect("removed everywhere");
    assert_eq!(
        (at_bob.value(), at_bob.context().largest(alice)),
        (vec![&3], 0)
    );
    at_bob.join(&at_alice);
    assert_eq!(
        at_bob.context().largest(alice),
        2,
        "it comes back from a member that has not forgotten it"
    );
    for member in [&mut at_alice, &mut at_bob] {
        member
            .retire(alice, &[before.version()])
            .expect("removed everywhere");
    }
    assert_eq!(at_alice, at_bob);

    // This was too early: an older message was still on its way. Its element is back, and so is the entry,
    // which shows the mistake.
    at_bob.join(&late);
    assert_eq!(
        (at_bob.value(), at_bob.context().largest(alice)),
        (vec![&2, &3], 2)
    );
}

#[test]
fn a_saved_copy_keeps_the_writers_of_its_unchanged_values() {
    let [alice, bob] = ["alice", "bob"].map(replica);
    let form = |title: &str| Json::from_iter([("title", title), ("owner", "Ada")]);
    let mut document = DocumentState::new();
    document.set(alice, &path!["a"], form("old")).expect("fits");
    document.set(bob, &path!["a"], form("new")).expect("fits");
    assert_eq!(document.retire(alice, &[]), Err(StillAlive(alice)));

    document.remove_item(bob, &path!["a"]).expect("exists");
    document.set(bob, &path!["a"], form("new")).expect("fits");
    assert_eq!(document.retire(alice, &[]), Ok(()));
    assert_eq!(document.get(&path!["a"]), Some(form("new")));
}

#[test]
fn rewriting_all_fields_of_a_document_frees_the_writers_of_its_rules() {
    let [alice, bob] = ["alice", "bob"].map(replica);
    let list = Json::from_iter(["milk", "tea"]);
    let mut document = DocumentState::new();
    for key in ["a", "b", "c"] {
        document
            .set(alice, &path![key], list.clone())
            .expect("fits");
    }
    document.remove_item(alice, &path!["b", 0]).expect("exists");
    document.remove_item(alice, &path!["c"]).expect("exists");

    let before = document.value();
    for key in ["a", "b"] {
        let value = document.get(&path![key]).expect("exists");
        document.remove_item(bob, &path![key]).expect("exists");
        document.set(bob, &path![key], value).expect("fits");
    }
    assert_eq!(document.retire(alice, &[]), Ok(()));
    assert_eq!(document.value(), before);
}

/// Each state is compared with a copy that never forgets a replica. Both must have the same elements at all times.
#[test]
#[ignore = "slow: many seeds"]
fn forgetting_changes_no_element() {
    let mut forgotten = 0;
    let mut refused = 0;
    for seed in 0..500 {
        let mut rng = Rng::with_seed(seed);
        let mut members = vec![Set::default(); 3];
        let mut twins = vec![Set::default(); 3];
        let mut incarnations = [1_u64; 3];

        for _ in 0..60 {
            let at = rng.usize(..3);
            let id = replica_id(at, incarnations[at]);
            let element = rng.u64(..6);
            match rng.u8(..8) {
                0..3 => {
                    members[at].add(id, element).expect("fits");
                    twins[at].add(id, element).expect("fits");
                }
                3 => {
                    members[at].remove(id, &element);
                    twins[at].remove(id, &element);
                }
                // States are delivered at once, so none is on its way when a replica is forgotten.
                4 | 5 => {
                    let from = rng.usize(..3);
                    let missing = members[from].since(&members[at].version());
                    members[at].join(&missing);
                    let state = twins[from].clone();
                    twins[at].join(&state);
                }
                6 => incarnations[at] += 1,
                _ => {
                    let node = rng.usize(..3);
                    let versions = versions_of_others(&members, at);
                    for ended in 1..incarnations[node] {
                        match members[at].retire(replica_id(node, ended), &versions) {
                            Ok(()) => forgotten += 1,
                            Err(StillAlive(_)) => refused += 1,
                        }
                    }
                }
            }
            assert_eq!(members[at].store(), twins[at].store(), "seed {seed}");
        }
    }

    assert!(
        forgotten > 1_000 && refused > 1_000,
        "{forgotten} forgotten, {refused} refused"
    );
}

/// Simulates nodes that lose changes, restart as new incarnations, and later resume their first id. With `check`, a
/// node resumes only if it has all changes of that id that any member knows.
///
/// Returns the number of resumptions, and the number of elements that are lost in the join of all members.
fn simulate_restarts(seed: u64, check: bool) -> (usize, usize) {
    let mut rng = Rng::with_seed(seed);
    let mut members = vec![Set::default(); 3];
    let mut saved = members.clone();
    let mut incarnations = [1_u64; 3];
    let mut newest = [1_u64; 3];
    let mut continued = 0;

    for element in 0..80 {
        let at = rng.usize(..3);
        match rng.u8(..8) {
            0..4 => {
                _ = members[at]
                    .add(replica_id(at, incarnations[at]), element)
                    .expect("fits");
            }
            4 => saved[at] = members[at].clone(),
            5 => {
                members[at] = saved[at].clone();
                newest[at] += 1;
                incarnations[at] = newest[at];
            }
            6 => {
                let state = members[rng.usize(..3)].clone();
                members[at].join(&state);
            }
            _ => {
                let is_safe =
                    members[at].has_all_of(replica_id(at, 1), &versions_of_others(&members, at));
                if incarnations[at] > 1 && (is_safe || !check) {
                    incarnations[at] = 1;
                    continued += 1;
                }
            }
        }
    }

    let known: BTreeSet<u64> = members
        .iter()
        .flat_map(|member| member.iter().copied())
        .collect();
    let all = members.iter().fold(Set::default(), Lattice::joined);
    (continued, known.len() - all.len())
}

#[test]
#[ignore = "slow: many random cases"]
fn an_ended_id_is_continued_without_losing_an_element() {
    let total = |check| {
        (0..500)
            .map(|seed| simulate_restarts(seed, check))
            .fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
    };
    let (continued, lost) = total(true);
    assert!(
        continued > 500 && lost == 0,
        "{continued} continued, {lost} elements lost"
    );
    assert!(
        total(false).1 > 100,
        "without asking the members, elements are lost"
    );
}
