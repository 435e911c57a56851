//! Peers and directories of release 0.1.8: messages of format 2, and data without a name.

use quipu_crdt::GCounter;

use super::*;
use crate::message::{Message, Offer};
use crate::transfer::{Accepted, Responder};

/// Opens a replica of format 2 if `dataset` has no name.
fn open(
    disk: &MemoryDisk,
    incarnation: u64,
    name: Option<&str>,
    accepts_unnamed: Option<bool>,
) -> Replica<GCounter> {
    let limits = Limits {
        format: if name.is_some() { FORMAT } else { 2 },
        piece_bytes: 1,
        pause: Duration::ZERO,
        ..Limits::default()
    };
    let dataset = Dataset {
        name: name.map(String::from),
        accepts_unnamed,
    };
    let id = ReplicaId::new(NodeName::new("n"), incarnation);
    Replica::on_disk(Box::new(disk.clone()), id, dataset, limits).unwrap()
}

fn increment(replica: &Replica<GCounter>) {
    replica.update(|count, me| count.increment(me, 1)).unwrap();
}

fn count(replica: &Replica<GCounter>) -> u128 {
    replica.read(GCounter::value).unwrap()
}

#[test]
fn a_rolling_deploy_can_introduce_a_name() {
    let [used, empty, old_disk] = [(); 3].map(|()| MemoryDisk::default());
    drop(open(&used, 1, None, None));
    let old = open(&old_disk, 2, None, None);

    let cases = [
        (&used, None, true),
        (&used, Some(false), false),
        (&empty, None, false),
        (&empty, Some(true), true),
    ];
    for (session, (disk, accepts_unnamed, do_merge)) in (3..).zip(cases) {
        let new = open(disk, session, Some("shop"), accepts_unnamed);
        increment(&old);
        for (caller, peer) in [(&new, &old), (&old, &new)] {
            let result = caller.sync_with("peer", |request| peer.answer(request));
            assert_eq!(result.is_ok(), do_merge);
        }
        assert_eq!(count(&new) == count(&old), do_merge);
    }
}

#[test]
fn a_peer_of_format_2_gets_the_changes_of_a_leaving_replica_but_no_id() {
    let old = open(&MemoryDisk::default(), 1, None, None);
    let new = open(&MemoryDisk::default(), 2, Some("shop"), Some(true));
    increment(&new);

    let left = new.leave("old", |request| old.answer(request));
    assert!(matches!(left, Err(CallError::Replica(Error::NoHeir))));
    assert_eq!(count(&old), 1);
}

#[test]
fn a_peer_that_drops_whole_messages_delivers_its_changes_first() {
    let old = open(&MemoryDisk::default(), 1, None, None);
    let new = open(&MemoryDisk::default(), 2, Some("shop"), Some(true));
    increment(&old);
    new.sync_with("old", |request| old.answer(request)).unwrap();
    increment(&new);
    (0..20).for_each(|_| increment(&old));

    let send = |request: &[u8]| {
        let Ok(Accepted::Message(bytes)) = Responder::new(usize::MAX).accept(request) else {
            panic!("the message has one part");
        };
        let message = Message::decode(&bytes).unwrap();
        if matches!(message.header.offer, Offer::Changes { .. }) && !message.changes.is_empty() {
            return Err(Error::Malformed);
        }
        old.answer(request)
    };
    for _ in 0..2 {
        assert!(new.sync_with("old", send).is_err());
    }
    assert_eq!(count(&new), 22);
}
