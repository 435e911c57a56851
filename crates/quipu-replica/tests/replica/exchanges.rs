//! The cost of exchanges, long transfers, and bad packets.

use std::convert::Infallible;
use std::fs;

use quipu_crdt::{GCounter, GSet, Overflow};
use quipu_replica::{CallError, Error, MAX_PACKET_BYTES, Replica};
use tempfile::tempdir;

use crate::{Likes, like, likes, open, sync};

fn add_keys(replica: &Replica<Likes>, keys: u32) {
    let add = |likes: &mut Likes, me| {
        for key in 0..keys {
            likes.add(me, key.to_string(), 1)?;
        }
        Ok::<_, Overflow>(())
    };
    replica.update(add).unwrap();
}

#[test]
fn an_idle_exchange_costs_the_same_at_any_size() {
    let costs = [10, 1000].map(|keys| {
        let root = tempdir().unwrap();
        let (paris, tokyo) = (open(&root, "paris"), open(&root, "tokyo"));
        add_keys(&paris, keys);
        sync(&paris, &tokyo);

        let mut sizes = Vec::new();
        let allocations = allocation_counter::measure(|| sizes = sync(&paris, &tokyo));
        (sizes, allocations.bytes_total)
    });
    assert_eq!(costs[0], costs[1]);
    assert_eq!(costs[0].0.len(), 1);
}

#[test]
fn only_changes_travel_after_an_outage_or_a_restart() {
    let root = tempdir().unwrap();
    let (paris, tokyo) = (open(&root, "paris"), open(&root, "tokyo"));
    let bytes = |tokyo: &_| sync(&paris, tokyo).iter().sum::<usize>();
    add_keys(&paris, 500);
    assert!(bytes(&tokyo) > 5000);

    like(&paris, 1);
    let attempt = || match paris.sync_with("tokyo", |request| Err::<Vec<u8>, _>(request.len())) {
        Err(CallError::Closure(bytes)) => bytes,
        other => panic!("{other:?}"),
    };
    assert!(
        attempt() > attempt(),
        "an unreachable peer is sent no backlog"
    );
    assert!(bytes(&tokyo) < 400);

    drop(tokyo);
    like(&paris, 1);
    let tokyo = open(&root, "tokyo");
    assert!(bytes(&tokyo) < 600);
    assert_eq!(likes(&tokyo), 2);
}

#[test]
fn a_ring_passes_changes_on_and_falls_silent() {
    let root = tempdir().unwrap();
    let ring = ["a", "b", "c", "d"].map(|name| open(&root, name));
    let round = || [0, 1, 2, 3].map(|node| sync(&ring[node], &ring[(node + 1) % 4]));
    round();
    let idle = round();

    like(&ring[2], 1);
    assert_ne!(round(), idle);
    round();
    assert_eq!(round(), idle);
    assert_eq!(ring.each_ref().map(likes), [1; 4]);
}

#[test]
#[ignore = "slow: several megabytes"]
fn a_large_state_crosses_a_link_that_loses_every_third_reply() {
    let root = tempdir().unwrap();
    let [paris, tokyo] = ["p", "t"].map(|name| {
        let replica = open::<quipu_crdt::OrSetState<String>>(&root, name);
        replica
            .update(|set, me| set.add(me, name.repeat(3 * MAX_PACKET_BYTES)))
            .unwrap();
        replica
    });

    let mut requests = 0;
    let mut send = |request: &[u8]| {
        let reply = tokyo.answer(request).unwrap();
        assert!(request.len().max(reply.len()) <= MAX_PACKET_BYTES);
        requests += 1;
        if requests % 3 == 0 {
            Err("lost")
        } else {
            Ok(reply)
        }
    };
    assert!((0..10).any(|_| paris.sync_with("tokyo", &mut send).is_ok()));
    for replica in [paris, tokyo] {
        assert_eq!(replica.read(|set| set.len()).unwrap(), 2);
    }
}

#[test]
fn bad_requests_change_nothing() {
    let root = tempdir().unwrap();
    let (paris, tokyo) = (open(&root, "paris"), open(&root, "tokyo"));
    sync(&paris, &tokyo);
    like(&paris, 1);
    let Err(CallError::Closure(request)) =
        paris.sync_with("tokyo", |request| Err::<Vec<u8>, _>(request.to_vec()))
    else {
        panic!("the transport has failed");
    };

    let log = || fs::read(root.path().join("tokyo/log")).unwrap();
    let before = log();
    for at in 0..request.len() {
        let mut flipped = request.clone();
        flipped[at] ^= 1;
        assert!(matches!(tokyo.answer(&flipped), Err(Error::Malformed)));
        assert!(matches!(
            tokyo.answer(&request[..at]),
            Err(Error::Malformed)
        ));
    }
    assert!(matches!(
        tokyo.answer(&vec![0; MAX_PACKET_BYTES + 1]),
        Err(Error::TooLarge { .. })
    ));
    assert_eq!((likes(&tokyo), log()), (0, before));

    tokyo.answer(&request).unwrap();
    assert_eq!(likes(&tokyo), 1);
}

#[test]
fn a_wrong_peer_is_reported() {
    let root = tempdir().unwrap();
    let [paris, tokyo, lima] = ["paris", "tokyo", "lima"].map(|name| open::<GCounter>(&root, name));

    let echoed = paris.sync_with("echo", |request| Ok::<_, Infallible>(request.to_vec()));
    assert!(matches!(echoed, Err(CallError::Replica(Error::Malformed))));

    let set = open::<GSet<u8>>(&root, "set");
    let mistyped = paris.sync_with("set", |request| set.answer(request));
    assert!(matches!(
        mistyped,
        Err(CallError::Replica(Error::WrongType(_)))
    ));

    let mut balancer = [tokyo, lima].into_iter().cycle();
    let result = paris.sync_with("any", |request| balancer.next().unwrap().answer(request));
    assert!(matches!(
        result,
        Err(CallError::Replica(Error::UnstablePeer))
    ));
}

#[test]
fn an_old_reply_does_not_pass_for_a_new_one() {
    let root = tempdir().unwrap();
    let (paris, tokyo) = (open::<Likes>(&root, "paris"), open(&root, "tokyo"));
    sync(&paris, &tokyo);

    let mut first = None;
    let mut cached = |request: &[u8]| {
        tokyo
            .answer(request)
            .map(|reply| first.get_or_insert(reply).clone())
    };
    paris.sync_with("tokyo", &mut cached).unwrap();
    let result = paris.sync_with("tokyo", &mut cached);
    assert!(matches!(result, Err(CallError::Replica(Error::Malformed))));
}
