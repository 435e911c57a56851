//! Tests of sending and receiving snapshots.

use quipu_store::{Database, RESERVED};
use serde_bytes::Bytes;

use super::*;
use crate::protocol::{CatchUp, RESUME_TIMEOUT, SnapshotPart};
use crate::testing::{Cluster, TestSite, call, store, write};
use crate::{Input, Message, Settings, Wal};

/// Gives paris a snapshot of tokyo.
fn fill(paris: &mut TestSite) {
    let mut tokyo = TestSite::new("tokyo");
    tokyo.link_to("paris", 0);
    paris.link_to("tokyo", 1);
    (0..3).for_each(|_| paris.receive("tokyo", &tokyo.send("paris", usize::MAX)));
    assert!(paris.is_loading());
}

const PARIS: usize = 0;
const OSLO: usize = 1;

/// Marks a cluster in which paris sends its snapshot to the new site oslo.
struct Transferring;

type Joining = Cluster<Transferring>;

impl Joining {
    /// Runs a transfer until its first keys have arrived.
    fn begin() -> Self {
        let settings = Settings {
            cluster: None,
            ..Settings::new("oslo")
        };
        // The reserved key comes after these, and a flush moves it.
        let mut keys = store("paris", 1);
        for key in 0..20 {
            call(
                &mut keys,
                Database::STORED,
                &format!("SET paris{key} value"),
            );
        }
        let paris = TestSite::open(keys, Settings::new("paris"), 7);

        let mut pair = Self::of(
            vec![paris, TestSite::open(store("oslo", 1), settings, 8)],
            0,
            Transferring,
        );
        pair.link(PARIS, OSLO);
        pair.sites[PARIS].step(Input::Tick);
        assert!((0..20).any(|_| {
            pair.exchange();
            pair.sites[OSLO]
                .incoming_stores()
                .any(|store| store.has(b"paris3"))
        }));
        pair
    }

    /// Lets each site fill its link once, and delivers all messages and their answers.
    fn exchange(&mut self) {
        self.fill_link(OSLO, PARIS, 100);
        self.fill_link(PARIS, OSLO, 100);
    }

    fn run(&mut self) {
        (0..50).for_each(|_| self.exchange());
    }

    /// Ends the link, with a message on its way.
    fn break_link(&mut self) {
        self.sites[PARIS].send("oslo", 100);
        self.unlink(PARIS, OSLO);
    }
}

/// After a `FLUSHALL` the keys are elsewhere, so the rest of the snapshot would not be the missing part.
#[test]
fn a_snapshot_begins_again_after_a_flush() {
    let mut pair = Joining::begin();
    pair.sites[PARIS].call("FLUSHALL");
    pair.run();
    assert!(pair.sites[OSLO].store.has(RESERVED) && !pair.sites[OSLO].store.has(b"paris3"));
}

/// The new store orders its keys anew, so the rest of the snapshot would not be the missing part.
#[test]
fn a_snapshot_ends_when_the_store_that_it_comes_from_is_replaced() {
    let mut pair = Joining::begin();
    fill(&mut pair.sites[PARIS]);
    // The site has the snapshot, and what only its own WAL had.
    assert!(pair.sites[PARIS].store.has(b"tokyo0") && pair.sites[PARIS].store.has(b"paris0"));

    pair.exchange();
    assert!(!pair.sites[OSLO].is_receiving_snapshot());
}

#[test]
fn a_transfer_resumes_with_the_writes_that_were_made_meanwhile() {
    let mut pair = Joining::begin();
    let copy = pair.sites[OSLO].incoming_stores().next().unwrap().id();
    for key in 0..3 {
        pair.break_link();
        pair.sites[PARIS].call(&format!("DEL paris{key}"));
        pair.link(PARIS, OSLO);
        (0..2).for_each(|_| pair.exchange());
    }

    pair.run();
    assert_eq!(pair.sites[OSLO].id(), copy);
    assert!(pair.sites[OSLO].store.has(b"paris19") && !pair.sites[OSLO].store.has(b"paris0"));
    assert_eq!(pair.sites[PARIS].transfer_memory(), 0);
}

#[test]
fn both_ends_free_a_transfer_that_does_not_resume() {
    let mut pair = Joining::begin();
    pair.break_link();
    for now in (0..=RESUME_TIMEOUT).step_by(1000) {
        pair.sites[PARIS].at(now).step(Input::Tick);
        pair.sites[OSLO].at(now).step(Input::Tick);
        let are_kept = [
            pair.sites[OSLO].is_receiving_snapshot(),
            pair.sites[PARIS].transfer_memory() > 0,
            pair.sites[PARIS].peers.needed_by_linked() < WalOffset::MAX,
        ];
        assert_eq!(are_kept, [now < RESUME_TIMEOUT; 3], "at {now}");
    }
}

#[test]
fn a_sender_pauses_without_acknowledgements() {
    let mut paris = TestSite::new("paris");
    paris.store.recent.set_max_bytes(0);
    (0..1000).for_each(|key| _ = paris.call(&format!("SET k{key} {:050}", 0)));
    paris.link_to("oslo", 0);
    let sent = (0..1000)
        .flat_map(|_| paris.send("oslo", 100))
        .flatten()
        .count();
    assert!((3000..6000).contains(&sent), "{sent}");
}

#[test]
fn a_snapshot_is_complete_only_once_its_results_are_durable_at_the_sender() {
    let mut pair = Joining::begin();
    pair.sites[PARIS].wal.written = Some(WalOffset::ZERO);
    pair.sites[PARIS].cx().hold_back_results();
    pair.run();
    assert_eq!(pair.sites[OSLO].cluster(), 0);

    pair.sites[PARIS].wal.written = None;
    pair.run();
    assert_eq!(pair.sites[OSLO].cluster(), 1);
}

#[test]
fn a_corrupt_transfer_does_not_resume() {
    let mut paris = TestSite::new("paris");
    let tokyo = paris.link_to("tokyo", 1).node;
    let part = SnapshotPart {
        transfer: 1,
        offset: 0,
        ends_record: true,
        bytes: Bytes::new(b"\x02\x01?"),
    };
    let effects = paris.step(Input::Received(
        tokyo,
        &Message::SnapshotPart(part).encode(),
    ));
    assert!(matches!(effects.last(), Some(Effect::Unlink(..))));
    assert!(!paris.is_receiving_snapshot());
}

#[test]
fn a_received_snapshot_is_saved_at_a_new_position_although_the_wal_has_not_grown() {
    let mut paris = TestSite::new("paris");
    paris.cx().commit();
    let before = paris.wal.end();
    paris.step(Input::SnapshotSaved(before, Some(1)));
    fill(&mut paris);
    assert!(paris.snapshots.begun > Some(before));
}

/// The other site can have everything already.
#[test]
fn a_site_whose_wal_cannot_be_read_sends_all_content_once_and_goes_on() {
    for has_all in [false, true] {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(TestSite::new);
        paris.wal.corrupt = Some(0);
        if has_all {
            paris.cx().commit();
            tokyo.learn(
                paris
                    .wal
                    .memory
                    .frames
                    .iter()
                    .map(|(frame, _)| frame.clone()),
            );
        }
        paris.connect(&mut tokyo);
        let mut messages = Vec::new();
        for round in 1..20 {
            if !has_all {
                paris.call("INCR rounds");
            }
            tokyo.at(1000 * round);
            // A site can have room again before it receives a message from the other one.
            messages.extend(paris.at(1000 * round).tick_towards(&mut tokyo));
            messages.extend(paris.tick_towards(&mut tokyo));
            messages.extend(tokyo.tick_towards(&mut paris));
        }
        assert_eq!(
            (paris.store.version(), tokyo.store.has(b"paris19")),
            (tokyo.store.version(), true)
        );
        messages.retain(|message| {
            matches!(
                Message::decode(message),
                Some(Message::SnapshotPart(SnapshotPart { offset: 0, .. }))
            )
        });
        assert_eq!(messages.len(), 1);
    }
}

/// The peer's latest frame always ends the WAL, so its heartbeats never confirm all of that.
#[test]
fn a_peer_that_keeps_writing_is_offered_a_snapshot_for_its_gap() {
    let mut paris = TestSite::new("paris");
    paris.step(Input::Tick);
    let id = paris.link_to("tokyo", 1);
    let mut tokyo = Store::restore(id, 7, &paris.store.snapshot_head()).unwrap();
    // The frame of this change is not in the WAL.
    write(&mut paris.store, "SET trimmed 1");

    let is_offer = |message: &Vec<u8>| matches!(Message::decode(message), Some(Message::DeltaHeartbeat(it)) if it.status.offer == Some(CatchUp::Snapshot));
    assert!((100..5000).step_by(100).any(|time| {
        let reported = tokyo.version();
        paris.at(time).receive_heartbeat(id, &reported, time);
        paris.learn(write(&mut tokyo, "INCR n"));
        paris.send("tokyo", 1 << 20).iter().any(is_offer)
    }));
}
