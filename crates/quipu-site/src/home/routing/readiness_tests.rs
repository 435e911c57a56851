//! A home that starts with less than other sites have.

use std::num::NonZeroU64;

use quipu_crdt::{NodeName, ReplicaId, VersionVector, wire};
use quipu_store::{FORMAT, Frame, RESERVED, Replies, Store};
use serde_bytes::Bytes;

use crate::{CausalBuffer, HomeState, Input, MemoryWal, Message, Now, Opened, Settings, Site};

/// A site, its WAL and its clock.
struct Running(Site, MemoryWal, u64);

fn store(name: &str, incarnation: u64, frames: &[Frame]) -> Store {
    let mut store = Store::new(ReplicaId::new(NodeName::new(name), incarnation), 7);
    for frame in frames {
        store.receive(&frame.bytes).unwrap();
    }
    store.write_format(FORMAT);
    store
}

fn write(store: &mut Store) -> Vec<Frame> {
    store.execute(&[b"INCR", b"n"], &mut Replies::default());
    store.take_frames().collect()
}

/// Returns a backup of paris, the home of a cluster with these other members, and what paris wrote later.
fn history(others: &[&str]) -> (Vec<Frame>, Vec<Frame>) {
    let mut paris = store("paris", 1, &[]);
    for (name, value) in others.iter().map(|name| (*name, *name)).chain([("", "1"), ("paris", "paris")]) {
        paris.execute(&[b"HSET", RESERVED, name.as_bytes(), value.as_bytes()], &mut Replies::default());
    }
    paris.set_home(b"", "paris", false);
    (write(&mut paris), write(&mut paris))
}

impl Running {
    fn start(name: &str, frames: &[Frame], peers: &[&str], is_behind: bool) -> Self {
        let settings = Settings {
            address: name.to_owned(),
            peers: peers.iter().map(ToString::to_string).collect(),
            cluster: Some(NonZeroU64::MIN),
            snapshot_after: u64::MAX,
            snapshot_every: 0,
            chunk: 100,
            format: FORMAT,
        };
        let opened =
            Opened { store: store(name, 2, frames), waiting: CausalBuffer::default(), last_snapshot: 0 };
        let mut running = Self(Site::open(opened, settings, 7), MemoryWal::default(), 1000);
        if is_behind {
            running.0.note_behind();
        }
        running.decides_after(0);
        running
    }

    fn step(&mut self, input: Input<'_>) {
        self.0.step(input, &mut self.1, Now { wall: self.2, steady: self.2 }, &mut Vec::new());
    }

    fn decides_after(&mut self, millis: u64) -> bool {
        self.2 += millis;
        self.step(Input::Tick);
        self.0.is_here(&self.0.place_of(b"k", true, true))
    }

    /// Links a site, unless it is linked, and receives its heartbeat.
    fn hear(&mut self, incarnation: ReplicaId, version: &VersionVector) {
        let mut hello = self.0.hello(0, Vec::new());
        (hello.site, hello.incarnation) = (incarnation.node.to_string(), incarnation);
        self.0.link(&hello).unwrap();
        let version = wire::encode(version);
        let heartbeat = Message::Heartbeat {
            incarnation,
            version: Bytes::new(&version),
            time: self.2,
            sent: self.2,
            arrived: 0,
        };
        self.step(Input::Received(incarnation.node, &heartbeat.encode()));
    }

    fn hear_of(&mut self, other: &Store) {
        self.hear(other.id(), &other.version());
    }

    fn receive(&mut self, frames: &[Frame]) {
        for frame in frames {
            self.step(Input::Received("tokyo".into(), &Message::Frame(Bytes::new(&frame.bytes)).encode()));
        }
    }
}

#[test]
fn a_home_waits_for_a_linked_site_however_long_that_takes() {
    let (backup, later) = history(&["tokyo"]);
    let mut tokyo = store("tokyo", 1, &[backup.clone(), later.clone()].concat());
    let mut paris = Running::start("paris", &backup, &[], false);
    paris.hear_of(&tokyo);
    assert!(!paris.decides_after(3_600_000));
    let state = HomeState::CatchingUp { linked: vec!["tokyo".into()], absent: Vec::new() };
    assert_eq!(paris.0.home_states()["paris"], state);
    // The end of the link changes nothing.
    paris.step(Input::Unlinked("tokyo".into()));
    assert!(!paris.decides_after(3_600_000));
    // Newer writes of the other site do not hold the home up.
    write(&mut tokyo);
    paris.hear_of(&tokyo);
    paris.receive(&later);
    assert!(paris.decides_after(0));
}

#[test]
fn a_home_stops_deciding_when_a_site_with_its_lost_changes_links_late() {
    let (backup, later) = history(&["tokyo", "oslo"]);
    let mut paris = Running::start("paris", &backup, &[], false);
    paris.hear_of(&store("oslo", 1, &backup));
    assert!(!paris.decides_after(1000) && paris.decides_after(1000));
    paris.hear_of(&store("tokyo", 1, &[backup, later.clone()].concat()));
    assert!(paris.0.may_forward() && !paris.decides_after(60_000));
    paris.receive(&later);
    assert!(paris.decides_after(0));
}

#[test]
fn a_restored_home_waits_for_every_member_or_for_its_operator() {
    let (backup, _) = history(&["tokyo", "oslo"]);
    let cures: [fn(&mut Running, &[Frame]); 3] = [
        |paris, backup| paris.hear_of(&store("tokyo", 1, backup)),
        |paris, _| assert_eq!(paris.0.forget("tokyo"), Ok(true)),
        |paris, _| paris.0.store.set_home(b"", "paris", true),
    ];
    for cure in cures {
        let mut paris = Running::start("paris", &backup, &[], true);
        paris.hear_of(&store("oslo", 1, &backup));
        assert!(!paris.decides_after(3_600_000) && paris.0.is_behind());
        cure(&mut paris, &backup);
        assert!(paris.decides_after(0) && !paris.0.is_behind());
    }
}

/// Oslo can have received lost decisions from tokyo since its heartbeat, and tokyo can have lost them.
#[test]
fn a_restored_home_does_not_rely_on_the_heartbeat_of_an_ended_link() {
    let (backup, _) = history(&["tokyo", "oslo"]);
    let mut paris = Running::start("paris", &backup, &[], true);
    paris.hear_of(&store("oslo", 1, &backup));
    paris.step(Input::Unlinked("oslo".into()));
    paris.hear_of(&store("tokyo", 1, &backup));
    assert!(!paris.decides_after(60_000));
    paris.hear_of(&store("oslo", 1, &backup));
    assert!(paris.decides_after(0));
}

#[test]
fn a_backup_from_before_other_sites_joined_waits_for_them() {
    let (backup, later) = history(&[]);
    let mut paris = Running::start("paris", &backup, &["tokyo"], true);
    assert!(!paris.decides_after(60_000));
    paris.hear_of(&store("tokyo", 1, &[backup.clone(), later.clone()].concat()));
    paris.receive(&later);
    assert!(paris.decides_after(0));
    // Without an address, the others have time to link.
    let mut paris = Running::start("paris", &backup, &[], true);
    assert!(!paris.decides_after(1000) && paris.decides_after(1000));
}

#[test]
fn a_restored_site_that_has_caught_up_with_the_home_can_take_it_over() {
    let (backup, _) = history(&["tokyo", "oslo"]);
    let (mut paris, mut tokyo) = (store("paris", 3, &backup), Running::start("tokyo", &backup, &[], true));
    tokyo.hear_of(&paris);
    assert!(!tokyo.decides_after(0));
    paris.set_time(tokyo.2);
    paris.set_home(b"", "tokyo", false);
    tokyo.receive(&paris.take_frames().collect::<Vec<_>>());
    assert!(tokyo.decides_after(0));
}

#[test]
fn a_home_by_force_first_gets_what_linked_sites_have_of_the_old_one() {
    let (backup, later) = history(&["tokyo", "oslo"]);
    let mut oslo = Running::start("oslo", &backup, &[], false);
    oslo.decides_after(5000);
    let mut tokyo = store("tokyo", 1, &[backup, later.clone()].concat());
    write(&mut tokyo);
    oslo.hear_of(&tokyo);
    oslo.0.store.set_home(b"", "oslo", true);
    assert!(oslo.0.may_forward() && !oslo.0.decides() && !oslo.decides_after(60_000));
    oslo.receive(&later);
    assert!(oslo.decides_after(0));
}
