//! Replicas that are replaced, by the same release or by one with a new variant.

use std::fs;

use quipu_crdt::{
    BoundedCounter, GSet, MvRegisterState, OrSetState, fresh_replica_id, lattice, wire,
};
use quipu_crdt::{Lattice, Overflow};
use quipu_replica::{CallError, Error, Replica};
use serde::{Deserialize, Serialize};
use tempfile::tempdir;

use crate::{Likes, like, open, sync};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum OldPlan {
    Free,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum NewPlan {
    Free,
    Team,
}

lattice! { struct Old { usage: Likes, plan: MvRegisterState<OldPlan>, .. } }
lattice! { struct New { usage: Likes, plan: MvRegisterState<NewPlan>, .. } }
lattice! { struct Shop { usage: Likes, stock: BoundedCounter, .. } }

#[test]
fn a_replica_that_refuses_a_variant_delivers_its_own_changes() {
    for does_old_call in [true, false] {
        let root = tempdir().unwrap();
        let (old, new) = (open::<Old>(&root, "old"), open::<New>(&root, "new"));
        new.sync_with("old", |request| old.answer(request)).unwrap();
        new.update(|shop, me| shop.plan.set(me, NewPlan::Team))
            .unwrap();
        for key in 0..8 {
            old.update(|shop, me| shop.usage.add(me, format!("{key:50000}"), 1))
                .unwrap();
        }

        let result = if does_old_call {
            old.sync_with("new", |request| new.answer(request))
        } else {
            new.sync_with("old", |request| old.answer(request))
        };
        let error = result.unwrap_err();
        assert!(error.to_string().contains("the variant `Team`"), "{error}");
        assert_eq!(new.read(|shop| shop.usage.len()).unwrap(), 8);

        if does_old_call {
            let peer = &old.status().unwrap().peers["new"];
            assert_eq!((peer.lacks, peer.is_ahead), (Some(0), true));
        }
        old.leave("new", |request| new.answer(request)).unwrap();
    }
}

#[test]
fn a_version_with_an_unknown_variant_gets_the_whole_state() {
    let root = tempdir().unwrap();
    let (old, new) = (
        open::<GSet<OldPlan>>(&root, "old"),
        open::<GSet<NewPlan>>(&root, "new"),
    );
    old.update(|plans, _| Ok::<_, Overflow>(plans.add(OldPlan::Free)))
        .unwrap();
    new.update(|plans, _| Ok::<_, Overflow>(plans.add(NewPlan::Team)))
        .unwrap();

    let result = old.sync_with("new", |request| new.answer(request));
    assert!(matches!(
        result,
        Err(CallError::Replica(Error::UnknownVariant(_)))
    ));
    assert_eq!(new.read(GSet::len).unwrap(), 2);
}

#[test]
fn the_status_shows_what_each_peer_lacks() {
    let root = tempdir().unwrap();
    let (paris, tokyo) = (open(&root, "paris"), open(&root, "tokyo"));
    let name = "http://unreachable.example:7001/sync";
    assert!(paris.sync_with(name, |_| Err::<Vec<u8>, _>(())).is_err());
    assert!(!paris.status().unwrap().is_caught_up);

    like(&tokyo, 1);
    sync(&paris, &tokyo);
    like(&paris, 1);
    like(&paris, 1);
    let status = paris.status().unwrap();
    assert!(status.is_caught_up && !status.peers["tokyo"].is_ahead);
    assert_eq!(
        (status.peers["tokyo"].lacks, status.peers[name].lacks),
        (Some(2), None)
    );
}

#[test]
fn replaced_replicas_keep_the_size_and_sell_the_stock() {
    let root = tempdir().unwrap();
    let sell = |pod: &Replica<Shop>| {
        pod.update(|shop, me| shop.usage.add(me, "ada".into(), 1))
            .unwrap();
        pod.update(|shop, me| shop.stock.decrement(me, 1)).unwrap();
    };
    let mut pods = ["a", "b"].map(|name| open::<Shop>(&root, name));
    for pod in &pods {
        pod.update(|shop, me| shop.stock.increment(me, 50)).unwrap();
    }

    let mut sizes = Vec::new();
    for turn in 0..10 {
        let [old, peer] = pods;
        sell(&old);
        old.leave("peer", |request| peer.answer(request)).unwrap();

        // A process that is killed keeps the ID that it has inherited.
        let name = format!("pod{turn}");
        sync(&open(&root, &name), &peer);
        let new = open::<Shop>(&root, &name);
        assert_eq!(new.id() == old.id(), cfg!(target_os = "linux"));
        if new.id() != old.id() {
            return;
        }
        sizes.push(new.read(wire::encode).unwrap().len());
        pods = [peer, new];
    }
    assert_eq!(sizes[2], sizes[9]);
}

#[test]
fn a_removed_key_goes_away_without_losing_a_count() {
    let root = tempdir().unwrap();
    let [paris, tokyo, ended] = ["paris", "tokyo", "ended"].map(|name| open::<Likes>(&root, name));
    for replica in [&paris, &tokyo, &ended] {
        for key in ["ada@example.org", "post"] {
            replica
                .update(|likes, me| likes.add(me, key.into(), 1000))
                .unwrap();
        }
        sync(&paris, replica);
    }
    paris.update(Likes::clear).unwrap();
    like(&tokyo, 1);

    // The heir of an ID drops its tombstones.
    ended
        .leave("tokyo", |request| tokyo.answer(request))
        .unwrap();
    sync(&paris, &tokyo);
    sync(&open(&root, "new"), &paris);

    let log = fs::read(root.path().join("new/log")).unwrap();
    assert!(!log.windows(3).any(|bytes| bytes == b"ada"));
    assert_eq!([&paris, &tokyo].map(crate::likes), [1, 1]);
}

#[test]
fn an_update_costs_the_same_after_many_ids_and_when_it_is_undone() {
    let costs = [100, 3000].map(|ids| {
        let mut history = (OrSetState::new(), Likes::new());
        for number in 0..ids {
            let id = fresh_replica_id!("pod");
            history.0.add(id, number).unwrap();
            history.1.add(id, number.to_string(), 1).unwrap();
        }

        let root = tempdir().unwrap();
        let pod = open::<(OrSetState<u32>, Likes)>(&root, "pod");
        pod.update(|state, _| {
            state.join(&history);
            Ok::<_, Overflow>(())
        })
        .unwrap();
        let update = |result: Result<(), Overflow>| {
            pod.update(|(set, likes), me| {
                set.add(me, 7)?;
                likes.add(me, "7".into(), 1)?;
                result
            })
        };
        (0..3).for_each(|_| update(Ok(())).unwrap());

        let allocations = allocation_counter::measure(|| {
            update(Err(Overflow)).unwrap_err();
            update(Ok(())).unwrap();
        });
        assert_eq!(pod.read(|(_, likes)| likes.get("7")).unwrap(), 5);
        allocations.bytes_total
    });
    assert!(costs[1] < 2 * costs[0], "{costs:?}");
}
