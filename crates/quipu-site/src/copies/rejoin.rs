//! Sites that each lack frames which the other's log no longer has, for example because they had forgotten each other.
//!
//! Each sends the other a snapshot, and neither snapshot can replace the receiver's content. One site, chosen by name, sets its own
//! content aside, loads the snapshot as usual, and [merges](Store::merge) the two before it saves them. The other site ignores the
//! first snapshot, and later gets the merged one. A crash before the merge is saved leaves the old content in the data directory.

use quipu_crdt::{NodeName, VersionVector};
use quipu_store::Store;

use crate::Site;
use crate::log::Log;
use crate::peer::Peer;
use crate::site::{Effect, Now, Reason};

/// The first format whose releases merge snapshots.
const MERGES: u8 = 6;

impl Site {
    /// Uses a complete snapshot from a linked site, in place of the content or beside it.
    pub(super) fn accept_copy(
        &mut self,
        name: NodeName,
        (copy, target): (Store, VersionVector),
        log: &mut impl Log,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), Reason> {
        let is_merging = self.copies.unmerged.is_some();
        let is_valid = self.target.as_ref().is_none_or(|target| self.store.knows(target));
        let can_merge = self.settings.format >= MERGES && self.journal.is_none() && is_valid && !is_merging;
        // Two merges would give two versions, which would have to be merged again.
        let is_their_turn = name > self.name() && self.peer(name).is_some_and(|peer| peer.reads() >= MERGES);
        if self.replace_store(copy, target, can_merge && !is_their_turn, log, now) {
            if !is_merging && self.copies.unmerged.is_some() {
                out.push(Effect::Tell(
                    name,
                    "both sites have writes that no log has any more: merging".into(),
                ));
            }
            self.peers.entry(name).and_modify(Peer::forget_copy);
            self.copies.replace();
            self.save_if_due(log, now, out);
        } else if is_merging {
            let text = "snapshot refused: this site is still merging another one".to_owned();
            return Err(Reason { text, is_for_both: false });
        } else if !can_merge {
            return Err(Reason::for_both(format!(
                "this site and {name} each lack changes that the other's log no longer has: start one with an empty data \
                 directory and --peer"
            )));
        } else if !self.peer(name).is_some_and(Peer::awaits_copy) {
            self.fill(
                name,
                &format!("{name} receives a full snapshot, to merge it with its own content"),
                out,
            );
        }
        Ok(())
    }

    /// Merges the content that was set aside, if there is any. Returns false if that fails, and nothing may be saved.
    pub(super) fn merge_own_content(&mut self, log: &mut impl Log, now: Now, out: &mut Vec<Effect>) -> bool {
        let Some(own) = self.copies.unmerged.take() else { return true };
        self.commit(log, now);
        if self.store.merge(own).is_err() {
            self.copies.next = u64::MAX;
            let problem = "the snapshots have too many incarnations to be merged: restart this site without the other one";
            out.push(Effect::Tell(self.name(), problem.into()));
            return false;
        }
        for frame in self.waiting.retry(&mut self.store) {
            log.append(frame, now.steady);
        }
        // Every site needs the merged snapshot, whatever it has received before.
        self.peers.values_mut().for_each(Peer::hasten_copy);
        true
    }
}

#[cfg(test)]
mod tests {
    use quipu_store::{Replies, Reply};

    use super::*;
    use crate::copies::tests::site;
    use crate::{CopyStep, Input, MemoryLog};

    const NAMES: [&str; 4] = ["paris", "tokyo", "oslo", "rome"];

    /// Sites whose logs keep only what their members need.
    struct Cluster {
        sites: Vec<(Site, MemoryLog)>,
        rng: fastrand::Rng,
        now: u64,
    }

    impl Cluster {
        fn call(&mut self, at: usize, line: &str) -> Reply {
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let mut replies = Replies::default();
            self.sites[at].0.store.execute(&words, &mut replies);
            replies.take().remove(0)
        }

        fn step(&mut self, at: usize, input: Input<'_>) {
            let ((site, log), mut out) = (&mut self.sites[at], Vec::new());
            site.step(input, log, Now { wall: self.now, steady: self.now }, &mut out);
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
                    Effect::Copy(CopyStep::End(position)) => self.step(at, Input::Copied(position, Some(1))),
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
                (0..10).for_each(|_| self.step(at, Input::CopyRoom));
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
            let sites = NAMES[..2 + seed % 3].iter().map(|name| (site(name), MemoryLog::default()));
            let mut cluster =
                Cluster { sites: sites.collect(), rng: fastrand::Rng::with_seed(seed as u64), now: 1 };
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
            for (_, log) in &mut cluster.sites {
                *log = MemoryLog { begin: log.end(), frames: Vec::new() };
            }
            increments += cluster.run(150, |_, _| true, true);
            cluster.run(100, |_, _| true, false);
            for at in 0..count {
                let site = &mut cluster.sites[at].0;
                assert_eq!((site.is_loading(), site.members().len()), (false, count), "seed {seed}");
                assert_eq!((site.store.has(b"paris0"), site.store.has(b"paris1")), (false, false));
                assert_eq!(
                    cluster.call(at, "GET n"),
                    Reply::Bulk(increments.to_string().into()),
                    "seed {seed}"
                );
                assert_eq!(cluster.call(at, "SCARD set"), Reply::Integer(count.try_into().unwrap()));
            }
        }
    }
}
