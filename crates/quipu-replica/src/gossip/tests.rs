//! Catch-ups, message by message.

use quipu_crdt::{Lattice, NodeName, PnCounterMap};

use super::*;

type Counts = PnCounterMap<u32>;

const KEYS: u32 = 400;

/// Receives a message, and returns the next one.
pub(crate) fn respond<T: State>(gossip: &mut Gossip<T>, bytes: &[u8], side: Side) -> Vec<u8> {
    let message = Message::decode(bytes).unwrap();
    let header = message.header;
    let changes = Delta::received(message.changes)
        .ok()
        .filter(|_| gossip.lacks_changes_of(&header));
    let version = wire::decode(message.version).ok();

    let content = Content {
        changes: Ok(changes),
        gift: message.gift.as_ref(),
    };
    let Received { header, .. } = gossip
        .receive(&header, content, side, &mut |_| Ok(()))
        .unwrap();
    gossip.respond(&Incoming { header, version }, side).bytes
}

fn replica(session: u64, state: &Counts) -> Gossip<Counts> {
    let limits = Limits {
        piece_bytes: 1000,
        small_bytes: 100,
        ..Limits::default()
    };
    gossip(session, limits, state)
}

pub(crate) fn gossip<T: State>(session: u64, limits: Limits, state: &T) -> Gossip<T> {
    let handover = Handover::new(
        ReplicaId::new(NodeName::new("n"), session),
        false,
        limits.peers,
    );
    let bytes = wire::encode(state).len();
    Gossip::new(
        Session(session),
        handover,
        None,
        limits,
        state.clone(),
        bytes,
    )
}

fn add(counts: &mut Counts, key: u32) -> Result<Counts, quipu_crdt::Overflow> {
    counts.add(ReplicaId::new(NodeName::new("paris"), 1), key, 1)
}

fn add_to_all(mut counts: Counts) -> Counts {
    (0..KEYS).for_each(|key| drop(add(&mut counts, key)));
    counts
}

/// One request and its reply. Returns the size of their changes.
fn round(caller: &mut Gossip<Counts>, peer: &mut Gossip<Counts>, request: &mut Vec<u8>) -> usize {
    let changes = |bytes: &[u8]| Message::decode(bytes).unwrap().changes.len();
    let reply = respond(peer, request, Side::Answering);
    let bytes = changes(request) + changes(&reply);
    *request = respond(caller, &reply, Side::Calling);
    bytes
}

#[test]
fn a_new_replica_gets_one_copy_from_four_peers_in_both_directions() {
    let state = add_to_all(Counts::default());
    let mut new = replica(0, &Counts::default());
    let mut peers = [1, 2, 3, 4].map(|session| {
        let mut peer = replica(session, &state);
        let requests = (new.begin(None).bytes, peer.begin(None).bytes);
        (peer, requests)
    });

    let mut sizes = Vec::new();
    for _ in 0..30 {
        for (peer, (ours, theirs)) in &mut peers {
            sizes.extend([round(&mut new, peer, ours), round(peer, &mut new, theirs)]);
        }
    }

    assert_eq!(new.state, state);
    assert!(sizes.iter().all(|&bytes| bytes < 4000), "{sizes:?}");
    assert!(
        sizes.iter().sum::<usize>() < wire::encode(&state).len() * 11 / 10,
        "{sizes:?}"
    );
}

#[test]
fn the_pieces_of_a_lost_peer_are_never_published() {
    let state = add_to_all(Counts::default());
    let mut new = replica(0, &Counts::default());

    for (session, theirs, rounds) in [(1, add_to_all(state.clone()), 4), (2, state.clone(), 40)] {
        assert!(new.state.is_bottom());
        let mut peer = replica(session, &theirs);
        let mut request = peer.begin(None).bytes;
        (0..rounds).for_each(|_| _ = round(&mut peer, &mut new, &mut request));
    }
    assert!(new.pieces.of(Session(1)).is_some());
    assert_eq!(new.state, state);
}

#[test]
fn an_interrupted_catch_up_continues() {
    let state = add_to_all(Counts::default());
    let (mut new, mut peer) = (replica(0, &Counts::default()), replica(1, &state));

    let mut bytes = 0;
    for rounds in [4, 40] {
        assert!(new.state.is_bottom());
        let mut request = peer.begin(None).bytes;
        (0..rounds).for_each(|_| bytes += round(&mut peer, &mut new, &mut request));
    }
    assert_eq!(new.state, state);
    assert!(bytes < wire::encode(&state).len() * 11 / 10);
}

#[test]
fn the_last_piece_does_not_count_after_the_others_were_dropped() {
    let state = add_to_all(Counts::default());
    let mut new = replica(0, &Counts::default());
    new.pieces = Pieces::new(1);

    let mut first = replica(1, &state);
    let mut last_piece = first.begin(None).bytes;
    while !matches!(
        Message::decode(&last_piece).unwrap().header.offer,
        Offer::Changes { .. }
    ) {
        round(&mut first, &mut new, &mut last_piece);
    }

    let mut second = replica(2, &state);
    let mut request = second.begin(None).bytes;
    while new.pieces.of(Session(1)).is_some() {
        round(&mut second, &mut new, &mut request);
    }
    respond(&mut new, &last_piece, Side::Answering);
    assert!(new.state.is_bottom());
}

#[test]
fn no_count_drops_during_a_catch_up_from_a_busy_peer() {
    let old = add_to_all(Counts::default());
    let mut behind = replica(0, &old);
    let mut ahead = replica(1, &add_to_all(old));

    let mut request = behind.begin(None).bytes;
    for key in (0..KEYS).rev().take(20) {
        ahead
            .update(|counts, _| add(counts, key), &mut |_| Ok(()))
            .unwrap();
        let before = behind.state.clone();
        round(&mut behind, &mut ahead, &mut request);
        assert!(
            before
                .iter()
                .all(|(key, count)| behind.state.get(key) >= count)
        );
    }
    assert_eq!(behind.state, ahead.state);
}
