use quipu_store::{Replies, Reply};

use super::*;
use crate::snapshot::tests::site;
use crate::{Input, MemoryWal, SnapshotStep};

const NAMES: [&str; 4] = ["paris", "tokyo", "oslo", "rome"];

/// Sites whose WALs keep only what their members need.
struct Cluster {
    sites: Vec<(Site, MemoryWal)>,
    rng: fastrand::Rng,
    now: u64,
    merges: usize,
}

impl Cluster {
    fn call(&mut self, at: usize, line: &str) -> Reply {
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let mut replies = Replies::default();
        self.sites[at].0.store.execute(&args, &mut replies);
        replies.take().remove(0)
    }

    fn step(&mut self, at: usize, input: Input<'_>) {
        let ((site, wal), mut out) = (&mut self.sites[at], Vec::new());
        site.step(input, wal, Now { wall: self.now, steady: self.now }, &mut out);
        let index = |name: NodeName| NAMES.iter().position(|other| *other == name.as_str()).unwrap();
        for effect in out {
            match effect {
                Effect::Send(to, message) => {
                    self.step(index(to), Input::Received(NAMES[at].into(), &message));
                }
                Effect::Unlink(name, reason) => {
                    assert!(!reason.is_for_both, "{}", reason.text);
                    self.unlink(at, index(name));
                }
                Effect::Snapshot(SnapshotStep::End(position)) => {
                    self.step(at, Input::SnapshotSaved(position, Some(1)))
                }
                Effect::LinkState(_, text) => self.merges += usize::from(text.ends_with("merging")),
                _ => {}
            }
        }
    }

    fn unlink(&mut self, one: usize, other: usize) {
        self.step(one, Input::Unlinked(NAMES[other].into()));
        self.step(other, Input::Unlinked(NAMES[one].into()));
    }

    /// Runs the sites for a while. Returns the number of increments that clients have made meanwhile.
    fn run(&mut self, rounds: usize, are_linked: fn(usize, usize) -> bool, writes: bool) -> usize {
        let (count, mut increments) = (self.sites.len(), 0);
        for _ in 0..rounds * count {
            self.now += 50;
            let at = self.rng.usize(..count);
            if writes && !self.sites[at].0.is_loading() {
                self.call(at, "INCR n");
                increments += 1;
            }
            self.step(at, Input::Tick);
            (0..10).for_each(|_| self.step(at, Input::SnapshotRoom));
            for other in (0..count).filter(|other| *other != at) {
                if !are_linked(at, other) {
                    self.unlink(at, other);
                    continue;
                }
                for (here, there) in [(at, other), (other, at)] {
                    let hello = self.sites[there].0.hello(0, Vec::new());
                    let site = &mut self.sites[here].0;
                    assert!(
                        site.peer(NAMES[there].into()).is_some_and(Peer::is_linked)
                            || site.link(&hello).is_ok()
                    );
                }
                self.step(at, Input::Room(NAMES[other].into(), 500));
            }
        }
        increments
    }
}

#[test]
fn sites_that_forgot_each_other_rejoin_with_all_their_writes() {
    for seed in 0..6 {
        let sites = NAMES[..2 + seed % 3].iter().map(|name| (site(name), MemoryWal::default()));
        let mut cluster =
            Cluster { sites: sites.collect(), rng: fastrand::Rng::with_seed(seed as u64), now: 1, merges: 0 };
        let count = cluster.sites.len();
        let mut increments = cluster.run(20, |_, _| true, true);
        cluster.run(20, |_, _| true, false);
        let halves = |one: usize, other: usize| one % 2 == other % 2;
        increments += cluster.run(10, halves, true);
        for at in 0..count {
            for other in (0..count).filter(|other| !halves(at, *other)) {
                cluster.sites[at].0.forget(NAMES[other]).unwrap();
            }
            cluster.call(at, &format!("DEL paris{at}"));
            cluster.call(at, &format!("SADD set {at}"));
        }
        cluster.run(20, halves, false);
        for (_, wal) in &mut cluster.sites {
            *wal = MemoryWal { begin: wal.end(), frames: Vec::new() };
        }
        increments += cluster.run(150, |_, _| true, true);
        cluster.run(100, |_, _| true, false);
        assert_eq!(cluster.merges, 1, "seed {seed}");
        for at in 0..count {
            let site = &mut cluster.sites[at].0;
            assert_eq!((site.is_loading(), site.members().len()), (false, count), "seed {seed}");
            assert_eq!((site.store.has(b"paris0"), site.store.has(b"paris1")), (false, false));
            assert_eq!(cluster.call(at, "GET n"), Reply::Bulk(increments.to_string().into()), "seed {seed}");
            assert_eq!(cluster.call(at, "SCARD set"), Reply::Integer(count.try_into().unwrap()));
        }
    }
}

/// Oslo and rome have their content from snapshots, so only the WALs of paris and tokyo have the frames.
#[test]
fn sites_do_not_merge_while_a_member_may_have_the_frames() {
    let sites = NAMES.iter().map(|name| (site(name), MemoryWal::default()));
    let mut cluster = Cluster { sites: sites.collect(), rng: fastrand::Rng::with_seed(1), now: 1, merges: 0 };
    cluster.run(20, |_, _| true, false);
    let halves = |one: usize, other: usize| one % 2 == other % 2;
    let increments = cluster.run(10, halves, true);
    cluster.run(20, halves, false);
    for (_, wal) in &mut cluster.sites[2..] {
        *wal = MemoryWal { begin: wal.end(), frames: Vec::new() };
    }
    cluster.run(100, |one, other| one + other == 5, false);
    assert!(cluster.sites[3].0.peer("oslo".into()).is_some_and(Peer::is_diverged));
    cluster.run(50, |_, _| true, false);
    assert_eq!(cluster.merges, 0);
    for at in 0..NAMES.len() {
        assert_eq!(cluster.call(at, "GET n"), Reply::Bulk(increments.to_string().into()));
    }
}
