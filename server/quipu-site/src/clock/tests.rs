//! Tests of sites whose host clocks jump, drift or differ.
//!
//! The *founder* is the first site, which bootstraps the cluster.

use std::num::NonZeroU64;

use quipu_store::Reply;

use super::rule::JUMP_TIMEOUT;
use super::*;
use crate::protocol::MonotonicTime;
use crate::testing::{TestSite, TestWal, store};
use crate::{CLOCKS_DIFFER, CausalBuffer, Input, Settings};

const HOUR: i64 = 3_600_000;

/// The true time at which each test begins, in milliseconds.
const BEGIN: u64 = 1_700_000_000_000;

/// Marks a cluster whose clocks are tested.
struct Clocks;

type Cluster = crate::testing::Cluster<Clocks>;

fn name(at: usize) -> NodeName {
    NodeName::new(&format!("s{at}"))
}

fn open(at: usize, incarnation: u64, wall: u64, wal: TestWal) -> TestSite {
    let mut store = store(name(at).as_str(), incarnation);
    let mut buffer = CausalBuffer::default();
    wal.memory
        .frames
        .iter()
        .for_each(|(frame, _)| buffer.replay(&mut store, frame.bytes.clone()).unwrap());
    store.set_time(wall);
    let cluster = NonZeroU64::new(1).filter(|_| at == 0);
    TestSite {
        wal,
        ..TestSite::open(
            store,
            Settings {
                cluster,
                ..Settings::new(name(at).as_str())
            },
            7,
        )
    }
}

impl Cluster {
    /// Starts sites whose clocks are ahead by these times, in turn. The first one bootstraps the cluster.
    fn with_leads(leads: &[i64]) -> Self {
        let mut cluster = Self::of(Vec::new(), BEGIN, Clocks);
        cluster.now.monotonic = MonotonicTime(1);
        for lead in leads {
            cluster.join(*lead);
        }
        cluster
    }

    /// Adds a site whose clock is `lead` ms ahead, links it to all others, and runs the cluster for two seconds.
    fn join(&mut self, lead: i64) {
        let at = self.sites.len();
        self.skews[at] = lead;
        let site = open(at, 1, self.clocks(at).wall.0, TestWal::default());
        self.sites.push(site);
        self.read(at);
        self.link_all(at).pass(2000);
        assert!(!self.sites[at].is_loading());
    }

    /// Starts a site again from its WAL, without links. Only the founder's WAL is complete.
    fn restart(&mut self, at: usize, lead: i64) {
        self.unlink_all(at);
        self.skews[at] = lead;
        let wal = std::mem::take(&mut self.sites[at].wal);
        self.sites[at] = open(at, self.now.monotonic.0, self.clocks(at).wall.0, wal);
        self.read(at);
    }

    fn link_all(&mut self, at: usize) -> &mut Self {
        (0..self.sites.len())
            .filter(|other| *other != at)
            .for_each(|other| self.link(at, other));
        self
    }

    fn unlink_all(&mut self, at: usize) {
        (0..self.sites.len())
            .filter(|other| *other != at)
            .for_each(|other| self.unlink(at, other));
    }

    /// Sets the time of a site as for a command.
    fn read(&mut self, at: usize) {
        let now = self.clocks(at);
        self.sites[at].set_time(now);
    }

    /// Runs all sites for some milliseconds.
    fn pass(&mut self, millis: u64) -> &mut Self {
        for _ in 0..millis.div_ceil(250) {
            self.advance(250);
            for at in 0..self.sites.len() {
                self.step(at, Input::Tick);
                (0..self.sites.len()).for_each(|other| self.fill_link(at, other, 1 << 20));
            }
        }
        self
    }

    fn call(&mut self, at: usize, line: &str) -> Reply {
        self.read(at);
        assert!(!self.sites[at].is_clock_unverified());
        self.sites[at].call(line)
    }

    /// Checks that the time of all sites is ahead by `lead`, within 1.5 s plus the delay of the links, and that exactly
    /// the sites in `wrong` ignore their hosts' clocks.
    #[track_caller]
    fn expect(&mut self, lead: i64, wrong: &[usize]) {
        for at in 0..self.sites.len() {
            self.read(at);
            let site = &self.sites[at];
            let error = site
                .store
                .now()
                .abs_diff(self.now.wall.0.saturating_add_signed(lead));
            assert!(
                error <= 1500 + self.delay,
                "the time of s{at} is off by {error} ms"
            );
            assert_eq!(site.clock().error.is_some(), wrong.contains(&at), "s{at}");
        }
    }
}

#[test]
fn a_jump_is_ignored_before_any_heartbeat() {
    for (sites, lead) in [(1, HOUR), (2, HOUR), (2, -HOUR), (3, 11_000), (3, -11_000)] {
        let mut cluster = Cluster::with_leads(&vec![0; sites]);
        cluster.call(0, "SET lock mine NX EX 8");
        cluster.skews[0] = lead;
        cluster.expect(0, &[0]);
        assert_eq!(cluster.call(0, "SET lock yours NX"), Reply::Null);
        cluster.pass(3000).expect(0, &[0]);
        assert_eq!(cluster.count_link_states(CLOCKS_DIFFER) > 0, sites > 1);
        cluster.skews[0] = 0;
        cluster.expect(0, &[]);
        assert_eq!(cluster.call(sites - 1, "TTL lock"), Reply::Integer(5));
        let events = cluster.sites[0].take_clock_events();
        assert_eq!(
            events,
            [Some(lead), None].map(|error| ClockState { error, faults: 1 })
        );
    }
}

#[test]
fn a_site_that_joins_takes_the_time_of_the_cluster() {
    for lead in [HOUR, -HOUR, 15_000, -15_000] {
        let mut cluster = Cluster::with_leads(&[0, lead]);
        cluster.expect(0, &[1]);
        assert!(cluster.sites[0].store.latest_write() <= cluster.now.wall.0);
        // It keeps that time without a link.
        cluster.unlink_all(1);
        cluster.pass(5000).expect(0, &[1]);
        cluster.skews[1] = 0;
        cluster.expect(0, &[]);
    }
}

#[test]
fn a_founder_is_outvoted_or_corrected() {
    for lead in [HOUR, -HOUR, 30_000] {
        Cluster::with_leads(&[lead, 0, 0]).expect(0, &[0]);
        let mut cluster = Cluster::with_leads(&[lead, 0]);
        cluster.expect(lead, &[1]);
        cluster.skews[0] = 0;
        cluster.pass(1000).expect(0, &[]);
    }
}

#[test]
fn a_site_that_restarts_waits_for_another_clock() {
    for lead in [HOUR, -HOUR] {
        let mut cluster = Cluster::with_leads(&[0, 0]);
        cluster.call(0, "SET k v EX 100");
        cluster.pass(1000);
        cluster.restart(0, lead);
        cluster.pass(1000);
        assert!(cluster.sites[0].is_clock_unverified() && !cluster.sites[0].can_decide());
        cluster.link_all(0).pass(1000).expect(0, &[0]);
        assert!(matches!(cluster.call(0, "TTL k"), Reply::Integer(96..=98)));
    }
}

#[test]
fn a_site_whose_clock_seems_ahead_waits_for_a_slow_round_trip() {
    let mut cluster = Cluster::with_leads(&[0, 0]);
    cluster.delay = 4000;
    cluster.restart(0, HOUR);
    cluster.link_all(0).pass(7000);
    assert!(cluster.sites[0].is_clock_unverified());
    cluster.pass(3000).expect(0, &[0]);
}

#[test]
fn a_site_does_not_wait_after_a_quick_restart_nor_for_long() {
    let mut cluster = Cluster::with_leads(&[0, 0]);
    cluster.restart(0, 0);
    assert!(!cluster.sites[0].is_clock_unverified());
    cluster.restart(0, HOUR);
    cluster.pass(LINK_TIMEOUT);
    assert!(!cluster.sites[0].is_clock_unverified());
    cluster.link_all(0).pass(1000).expect(0, &[0]);
}

#[test]
fn a_recovered_time_that_is_a_few_seconds_ahead_is_set_back() {
    let mut cluster = Cluster::with_leads(&[0, 0]);
    cluster.restart(0, -20_000);
    let recovered = cluster.now.wall.0 + 8000;
    cluster.sites[0].store.set_time(recovered);

    cluster.link_all(0).pass(1000).expect(0, &[0]);
}

#[test]
fn of_two_unconfirmed_times_the_earlier_wins_unless_the_wal_refutes_it() {
    for (lead, trust) in [(HOUR, Trust::Unconfirmed), (-HOUR, Trust::Suspect)] {
        let mut cluster = Cluster::with_leads(&[0, 0]);
        cluster.restart(0, lead);
        cluster.pass(5000);
        assert_eq!(
            cluster.sites[0]
                .replica
                .clock()
                .rule
                .as_ref()
                .unwrap()
                .trust,
            trust
        );
        cluster.sites[1]
            .replica
            .clock_mut()
            .rule
            .as_mut()
            .unwrap()
            .trust = Trust::Unconfirmed;
        cluster.link_all(0).pass(1000).expect(0, &[0]);
    }
}

#[test]
fn a_jump_of_all_clocks_counts_once_it_has_lasted() {
    for sites in [1, 2] {
        let mut cluster = Cluster::with_leads(&vec![0; sites]);
        cluster.skews.fill(HOUR);
        cluster.pass(JUMP_TIMEOUT - 1000).expect(0, &[0, 1]);
        cluster.pass(2000).expect(HOUR, &[]);
    }
}

#[test]
fn a_jump_of_most_clocks_or_of_an_isolated_one_never_counts() {
    let mut cluster = Cluster::with_leads(&[0, 0, 0]);
    (cluster.skews[0], cluster.skews[1]) = (HOUR, HOUR);
    cluster.unlink_all(0);
    cluster.pass(JUMP_TIMEOUT + 1000);
    cluster.link_all(0).pass(1000).expect(0, &[0, 1]);
}

#[test]
fn small_jumps_add_up() {
    for step in [-900, 900] {
        let mut cluster = Cluster::with_leads(&[0, 0]);
        for _ in 0..60 {
            cluster.skews[1] += step;
            cluster.pass(250);
        }
        cluster.expect(0, &[1]);
    }
}

#[test]
fn a_jump_of_both_clocks_stops_the_time_until_a_reading_arrives() {
    let mut cluster = Cluster::with_leads(&[0, 0]);
    cluster.delay = 250;
    cluster.pass(1000);
    (cluster.skews[0], cluster.monotonic_skews[0]) = (HOUR, HOUR.unsigned_abs());
    for _ in 0..8 {
        cluster.read(0);
        assert!(cluster.sites[0].store.now() <= cluster.now.wall.0);
        cluster.pass(250);
    }
    cluster.expect(0, &[0]);
}

#[test]
fn a_pause_or_a_slow_link_is_not_mistaken_for_a_wrong_clock() {
    let mut cluster = Cluster::with_leads(&[0, 0]);
    cluster.delay = 15_000;
    cluster.pass(20_000);
    cluster.advance(20_000);
    cluster.unlink_all(0);
    cluster.link_all(0).pass(35_000).expect(0, &[]);
    assert!(
        cluster.count_link_states(CLOCKS_DIFFER) == 0
            && cluster.sites.iter().all(|host| host.clock().faults == 0)
    );
}

#[test]
fn a_site_with_a_wrong_clock_does_not_become_the_home() {
    let mut cluster = Cluster::with_leads(&[0, 0]);
    cluster.skews[1] = HOUR;
    cluster.pass(250);
    let reply = cluster.call(0, "QUIPU.HOME * s1");
    assert!(matches!(reply, Reply::Error(error) if error.contains("clock of s1")));
    let now = cluster.clocks(0);
    assert_eq!(cluster.sites[0].hand_over(now), None);
    cluster.join(0);
    cluster.skews[0] = -HOUR;
    let now = cluster.clocks(0);
    assert_eq!(cluster.sites[0].hand_over(now), Some(name(2)));
    cluster.skews[1] = 0;
    cluster.pass(1000);
    assert_eq!(
        cluster.call(2, "QUIPU.HOME * s1"),
        Reply::Status("OK".into())
    );
}
