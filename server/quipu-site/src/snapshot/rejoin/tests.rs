//! Tests of sites that diverge during a partition, and merge their snapshots or avoid the merge.

use quipu_store::Reply;

use super::*;
use crate::testing::{TestSite, store};
use crate::{Effect, Input, MemoryWal, Settings, Wal};

const NAMES: [&str; 4] = ["paris", "tokyo", "oslo", "rome"];
/// A partition: only the sites whose indexes have the same parity are linked.
const HALVES: fn(usize, usize) -> bool = |one, other| one % 2 == other % 2;

/// Chooses the site that runs next.
struct Schedule(fastrand::Rng);

/// Sites whose WALs keep only what their members need.
type Cluster = crate::testing::Cluster<Schedule>;

impl Cluster {
    fn new(count: usize, seed: u64) -> Self {
        let sites = NAMES[..count].iter().copied().map(TestSite::new).collect();
        Self::of(sites, 1, Schedule(fastrand::Rng::with_seed(seed)))
    }

    /// Runs `rounds` ticks per site, each at a random site. `are_linked` chooses the links by the indexes of their
    /// sites. With `writes`, a site that is not loading increments `n` before its tick. Returns the number of
    /// increments that clients have made meanwhile.
    fn run(&mut self, rounds: usize, are_linked: fn(usize, usize) -> bool, writes: bool) -> usize {
        let count = self.sites.len();
        let mut increments = 0;
        for _ in 0..rounds * count {
            self.advance(50);
            let at = self.model.0.usize(..count);
            if writes && !self.sites[at].is_loading() {
                self.sites[at].call("INCR n");
                increments += 1;
            }
            let now = self.now.wall.0;
            self.sites[at].at(now);
            self.step(at, Input::Tick);
            for other in (0..count).filter(|other| *other != at) {
                if !are_linked(at, other) {
                    self.unlink(at, other);
                    continue;
                }
                self.link(at, other);
                self.fill_link(at, other, 500);
            }
        }
        let has_ended = |(_, effect): &(usize, Effect)| matches!(effect, Effect::Unlink(..));
        assert!(!self.effects.iter().any(has_ended));
        increments
    }
}

/// Drops the whole WAL of a site, as after a snapshot.
fn drop_wal(host: &mut TestSite) {
    let end = host.wal.end();
    host.step(Input::SnapshotSaved(end, Some(0)));
    host.wal.memory = MemoryWal {
        begin: end,
        frames: Vec::new(),
    };
}

#[test]
#[ignore = "slow: many seeds"]
fn sites_that_forgot_each_other_rejoin_with_all_their_writes() {
    for seed in 0..6 {
        let count = 2 + seed % 3;
        let mut cluster = Cluster::new(count, seed as u64);
        let mut increments = cluster.run(20, |_, _| true, true);
        cluster.run(20, |_, _| true, false);
        increments += cluster.run(10, HALVES, true);
        for (at, site) in cluster.sites.iter_mut().enumerate() {
            for other in (0..count).filter(|other| !HALVES(at, *other)) {
                site.forget(NAMES[other]).unwrap();
            }
            site.call(&format!("DEL paris{at}"));
            site.call(&format!("SADD set {at}"));
        }
        cluster.run(20, HALVES, false);
        for host in &mut cluster.sites {
            drop_wal(host);
        }
        increments += cluster.run(150, |_, _| true, true);
        cluster.run(100, |_, _| true, false);
        assert_eq!(cluster.count_link_states(MERGING), 1, "seed {seed}");
        for site in &mut cluster.sites {
            assert_eq!(
                (site.is_loading(), site.members().len()),
                (false, count),
                "seed {seed}"
            );
            assert_eq!(
                (site.store.has(b"paris0"), site.store.has(b"paris1")),
                (false, false)
            );
            assert_eq!(
                site.call("GET n"),
                Reply::Bulk(increments.to_string().into()),
                "seed {seed}"
            );
            assert_eq!(
                site.call("SCARD set"),
                Reply::Integer(count.try_into().unwrap())
            );
        }
    }
}

/// Oslo and rome have their content from snapshots, so only the WALs of paris and tokyo have the frames.
#[test]
#[ignore = "slow: long simulation"]
fn sites_do_not_merge_while_a_member_may_have_the_frames() {
    let mut cluster = Cluster::new(4, 1);
    cluster.run(20, |_, _| true, false);
    let increments = cluster.run(10, HALVES, true);
    cluster.run(20, HALVES, false);
    for host in &mut cluster.sites[2..] {
        drop_wal(host);
    }
    cluster.run(100, |one, other| one + other == 5, false);
    assert!(
        cluster.sites[3]
            .snapshots
            .rejoin
            .diverged(&cluster.sites[3].peers)
            .eq(["oslo".into()])
    );
    cluster.run(50, |_, _| true, false);
    assert_eq!(cluster.count_link_states(MERGING), 0);
    for site in &mut cluster.sites {
        assert_eq!(
            site.call("GET n"),
            Reply::Bulk(increments.to_string().into())
        );
    }
}

#[test]
fn a_site_that_has_joined_goes_on_serving_when_the_snapshot_of_a_slower_peer_arrives() {
    let mut cluster = Cluster::new(2, 0);
    let mut total = cluster.run(20, |_, _| true, true);
    let mut oslo = TestSite::open(
        store("oslo", 1),
        Settings {
            cluster: None,
            ..Settings::new("oslo")
        },
        7,
    );
    cluster
        .sites
        .iter_mut()
        .for_each(|site| site.connect(&mut oslo));
    cluster.sites.push(oslo);
    for _ in 0..10 {
        for (from, to) in [(0, 2), (2, 0)] {
            cluster.step(from, Input::Tick);
            cluster.step(from, Input::Writable(NAMES[to].into(), 1 << 20));
        }
    }
    assert!(!cluster.sites[2].is_loading());
    let incarnation = cluster.sites[2].store.id();

    total += cluster.run(20, |_, _| true, true);
    cluster.run(40, |_, _| true, false);

    assert_eq!(
        cluster.sites[2].store.id(),
        incarnation,
        "the content was replaced"
    );
    assert_eq!(
        cluster.sites[2].call("GET n"),
        Reply::Bulk(total.to_string().into())
    );
}
