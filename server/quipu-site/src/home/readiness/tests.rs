//! A home that starts with less than other sites have, and homes that are handed over.

use quipu_store::{Frame, Reply, Store};
use serde_bytes::Bytes;

use crate::protocol::{MonotonicTime, WallTime};
use crate::testing::{self, TestSite, write};
use crate::{Hello, HomeState, Input, Message, Now, Settings};

fn store(name: &str, incarnation: u64, frames: &[Frame]) -> Store {
    let mut store = testing::store(name, incarnation);
    for frame in frames {
        store.receive(&frame.bytes).unwrap();
    }
    store
}

/// Returns a backup of paris, the home of a cluster with these other members, and what paris wrote later.
fn history(others: &[&str]) -> (Vec<Frame>, Vec<Frame>) {
    let mut paris = store("paris", 1, &[]);
    for (name, value) in others
        .iter()
        .map(|name| (*name, *name))
        .chain([("", "1"), ("paris", "paris")])
    {
        paris.write_reserved(name.as_bytes(), value.as_bytes());
    }
    paris.set_home(b"", "paris", false);
    (write(&mut paris, "INCR n"), write(&mut paris, "INCR n"))
}

impl TestSite {
    /// Opens a site with these frames, and ticks a second later. `is_behind` marks it as restored from a backup.
    fn start(name: &str, frames: &[Frame], peers: &[&str], is_behind: bool) -> Self {
        let settings = Settings {
            peers: peers.iter().map(ToString::to_string).collect(),
            ..Settings::new(name)
        };
        let mut host = Self::open(store(name, 2, frames), settings, 7);
        if is_behind {
            host.mark_behind();
        }
        host.decides_after(1000);
        host
    }

    /// Advances the clock by `millis`, and ticks. Returns true if the site then runs decisions itself.
    fn decides_after(&mut self, millis: u64) -> bool {
        self.at((self.now.wall + millis).0).step(Input::Tick);
        self.can_run_here(&self.placement_of_key(b"k", quipu_store::Mode::Decisions))
    }

    /// Links a site, unless it is linked, and receives its heartbeat.
    fn receive_heartbeat_of(&mut self, other: &Store) {
        let hello = Hello {
            site: other.id().node.to_string(),
            incarnation: other.id(),
            ..self.hello(0, Vec::new())
        };
        self.link(&hello).unwrap();
        self.receive_heartbeat(other.id(), &other.version(), self.now.wall.0);
    }

    fn receive_frames(&mut self, frames: &[Frame]) {
        for frame in frames {
            self.receive(
                "tokyo",
                &[Message::Frame(Bytes::new(&frame.bytes)).encode()],
            );
        }
    }
}

#[test]
fn a_home_waits_for_a_linked_site_however_long_that_takes() {
    let (backup, later) = history(&["tokyo"]);
    let mut tokyo = store("tokyo", 1, &[backup.clone(), later.clone()].concat());
    let mut paris = TestSite::start("paris", &backup, &[], false);
    paris.receive_heartbeat_of(&tokyo);
    assert!(!paris.decides_after(3_600_000));
    let state = HomeState::CatchingUp {
        linked: vec!["tokyo".into()],
        absent: Vec::new(),
    };
    assert_eq!(paris.home_states()["paris"], state);
    // The end of the link changes nothing.
    paris.step(Input::Unlinked("tokyo".into()));
    assert!(!paris.decides_after(3_600_000));
    // Newer writes of the other site do not hold the home up.
    write(&mut tokyo, "INCR n");
    paris.receive_heartbeat_of(&tokyo);
    paris.receive_frames(&later);
    assert!(paris.decides_after(0));
}

#[test]
fn a_home_stops_deciding_when_a_site_with_its_lost_changes_links_late() {
    let (backup, later) = history(&["tokyo", "oslo"]);
    let mut paris = TestSite::start("paris", &backup, &[], false);
    paris.receive_heartbeat_of(&store("oslo", 1, &backup));
    assert!(!paris.decides_after(1000) && paris.decides_after(1000));
    paris.receive_heartbeat_of(&store("tokyo", 1, &[backup, later.clone()].concat()));
    assert!(paris.may_forward() && !paris.decides_after(60_000));
    paris.receive_frames(&later);
    assert!(paris.decides_after(0));
}

#[test]
fn a_restored_home_waits_for_every_member_or_for_its_operator() {
    let (backup, _) = history(&["tokyo", "oslo"]);
    let fixes: [fn(&mut TestSite, &[Frame]); 3] = [
        |paris, backup| paris.receive_heartbeat_of(&store("tokyo", 1, backup)),
        |paris, _| assert_eq!(paris.forget("tokyo"), Ok(true)),
        |paris, _| paris.store.set_home(b"", "paris", true),
    ];
    for fix in fixes {
        let mut paris = TestSite::start("paris", &backup, &[], true);
        paris.receive_heartbeat_of(&store("oslo", 1, &backup));
        assert!(!paris.decides_after(3_600_000) && paris.is_behind());
        fix(&mut paris, &backup);
        assert!(paris.decides_after(0) && !paris.is_behind());
    }
}

/// Oslo can have received lost decisions from tokyo since its heartbeat, and tokyo can have lost them.
#[test]
fn a_restored_home_does_not_rely_on_the_heartbeat_of_an_ended_link() {
    let (backup, _) = history(&["tokyo", "oslo"]);
    let mut paris = TestSite::start("paris", &backup, &[], true);
    paris.receive_heartbeat_of(&store("oslo", 1, &backup));
    paris.step(Input::Unlinked("oslo".into()));
    paris.receive_heartbeat_of(&store("tokyo", 1, &backup));
    assert!(!paris.decides_after(60_000));
    paris.receive_heartbeat_of(&store("oslo", 1, &backup));
    assert!(paris.decides_after(0));
}

#[test]
fn a_backup_from_before_other_sites_joined_waits_for_them() {
    let (backup, later) = history(&[]);
    let mut paris = TestSite::start("paris", &backup, &["tokyo"], true);
    assert!(!paris.decides_after(60_000));
    paris.receive_heartbeat_of(&store(
        "tokyo",
        1,
        &[backup.clone(), later.clone()].concat(),
    ));
    paris.receive_frames(&later);
    assert!(paris.decides_after(0));
    // Without an address, the others have time to link.
    let mut paris = TestSite::start("paris", &backup, &[], true);
    assert!(!paris.decides_after(1000) && paris.decides_after(1000));
}

#[test]
fn a_restored_site_that_has_caught_up_with_the_home_can_take_it_over() {
    let (backup, _) = history(&["tokyo", "oslo"]);
    let (mut paris, mut tokyo) = (
        store("paris", 3, &backup),
        TestSite::start("tokyo", &backup, &[], true),
    );
    tokyo.receive_heartbeat_of(&paris);
    assert!(!tokyo.decides_after(0));
    paris.set_time(tokyo.now.wall.0);
    paris.set_home(b"", "tokyo", false);
    tokyo.receive_frames(&paris.take_frames().collect::<Vec<_>>());
    assert!(tokyo.decides_after(0));
}

#[test]
fn after_a_forced_move_the_home_first_catches_up_with_linked_sites() {
    let (backup, later) = history(&["tokyo", "oslo"]);
    let mut oslo = TestSite::start("oslo", &backup, &[], false);
    oslo.decides_after(5000);
    let mut tokyo = store("tokyo", 1, &[backup, later.clone()].concat());
    write(&mut tokyo, "INCR n");
    oslo.receive_heartbeat_of(&tokyo);
    oslo.store.set_home(b"", "oslo", true);
    assert!(oslo.may_forward() && !oslo.can_decide() && !oslo.decides_after(60_000));
    oslo.receive_frames(&later);
    assert!(oslo.decides_after(0));
}

/// Lets two linked sites exchange what they know.
fn exchange(paris: &mut TestSite, tokyo: &mut TestSite) {
    for _ in 0..2 {
        paris.tick_towards(tokyo);
        tokyo.tick_towards(paris);
    }
}

#[test]
fn a_site_that_stops_right_after_it_became_the_home_passes_it_on() {
    // The clock of tokyo is ahead, so it has to wait before it decides.
    let [mut paris, mut tokyo] =
        [("paris", 10_000), ("tokyo", 13_000)].map(|(name, wall)| TestSite {
            now: Now {
                wall: WallTime(wall),
                monotonic: MonotonicTime(10_000),
            },
            ..TestSite::new(name)
        });
    paris.connect(&mut tokyo);
    exchange(&mut paris, &mut tokyo);
    paris.store.set_home(b"", "tokyo", false);
    exchange(&mut paris, &mut tokyo);
    assert!(tokyo.homes.readiness.is_clock_frozen && !tokyo.store.homes.has_others());
    assert_eq!(tokyo.site.hand_over(tokyo.now), Some("paris".into()));
    exchange(&mut paris, &mut tokyo);
    assert!(
        paris.can_decide() && !paris.store.homes.has_others() && tokyo.store.homes.has_others()
    );
    assert_eq!(paris.store.lag(), 0);
}

#[test]
fn a_new_home_extends_the_locks_by_its_lag_and_then_uses_its_own_clock() {
    let [mut paris, mut tokyo] =
        [("paris", 10_000), ("tokyo", 13_000)].map(|(name, wall)| TestSite {
            now: Now {
                wall: WallTime(wall),
                monotonic: MonotonicTime(10_000),
            },
            ..TestSite::new(name)
        });
    paris.connect(&mut tokyo);
    exchange(&mut paris, &mut tokyo);
    paris.call("SET lock me NX PXAT 20000");
    paris.call("SET plain v PXAT 20000");
    paris.store.set_home(b"", "tokyo", false);
    exchange(&mut paris, &mut tokyo);
    // Slewing takes a millisecond from the lag.
    assert_eq!((tokyo.store.lag(), tokyo.can_decide()), (2999, false));

    tokyo.now = Now {
        wall: WallTime(16_000),
        monotonic: MonotonicTime(13_000),
    };
    exchange(&mut paris, &mut tokyo);
    assert_eq!((tokyo.store.now(), tokyo.can_decide()), (16_000, true));
    assert_eq!(tokyo.call("PEXPIRETIME lock"), Reply::Integer(22_999));
    assert_eq!(tokyo.call("PEXPIRETIME plain"), Reply::Integer(20_000));
    assert!(!tokyo.store.restore_lag());
}

#[test]
fn a_home_that_was_handed_over_before_a_start_does_not_change_the_clock() {
    let mut paris = TestSite::new("paris");
    paris.at(10_000).store.pass_home(b"", "paris", 10_000);
    paris.at(60_000).step(Input::Tick);
    assert_eq!(
        (paris.store.lag(), paris.store.unconfirmed_handover()),
        (0, None)
    );
}
