//! Sites on a simulated network, and the safety properties that they must keep.

use std::collections::{BTreeMap, VecDeque};

use quipu_crdt::NodeName;
use quipu_store::{Position, Voter};

use super::machine::{Machine, Written};
use crate::consensus::{Raft, RaftEntry, RaftHost};

/// The resolution of the time, in milliseconds.
const STEP: u64 = 10;

pub(super) struct TestSite {
    pub(super) raft: Raft,
    pub(super) host: Machine,
    pub(super) is_up: bool,
    pub(super) is_stalled: bool,
}

/// One direction of a link. A silent one keeps its messages, as TCP does.
#[derive(Default)]
pub(super) struct Wire {
    pub(super) is_silent: bool,
    /// True if entries and frames are delayed, while heartbeats still arrive.
    pub(super) holds_entries: bool,
    /// Heartbeats and entries, each with its time of arrival.
    pub(super) queues: [VecDeque<(u64, Vec<u8>)>; 2],
}

pub(super) struct TestCluster {
    pub(super) sites: Vec<TestSite>,
    pub(super) wires: Vec<Vec<Wire>>,
    pub(super) members: Vec<NodeName>,
    pub(super) now: u64,
    pub(super) delay: u64,
    /// If false, sites get no ticks and no frames, and leaders propose nothing by themselves.
    pub(super) is_automatic: bool,
    pub(super) committed: Vec<RaftEntry>,
    pub(super) leaders: BTreeMap<u64, usize>,
    proposals: u64,
}

impl TestCluster {
    /// Starts one site for each character: `v` is a voter, `w` a voting witness, `s` a standby site and `x` a standby
    /// witness. The voters must come first, and there are at most six sites.
    pub(super) fn new(kinds: &str, seed: u64) -> Self {
        let site = |(kind, name): (char, &str)| Voter {
            name: NodeName::new(name),
            directory: 1,
            is_witness: "wx".contains(kind),
        };
        let all: Vec<Voter> = kinds
            .chars()
            .zip(["a", "b", "c", "d", "e", "f"])
            .map(site)
            .collect();
        let voters = &all[..kinds.matches(['v', 'w']).count()];
        let start = |(me, number): (&Voter, u64)| {
            let mut host = Machine::new(*me, voters.to_vec(), seed * 8 + number);
            TestSite {
                raft: host.start(),
                host,
                is_up: true,
                is_stalled: false,
            }
        };
        let mut cluster = Self {
            sites: all.iter().zip(0..).map(start).collect(),
            wires: all
                .iter()
                .map(|_| all.iter().map(|_| Wire::default()).collect())
                .collect(),
            members: all.iter().map(|site| site.name).collect(),
            now: 0,
            delay: STEP,
            is_automatic: true,
            committed: Vec::new(),
            leaders: BTreeMap::new(),
            proposals: 0,
        };
        (0..all.len()).for_each(|at| cluster.relink_all(at));
        cluster
    }

    /// Starts sites whose first one leads, and has committed an entry.
    pub(super) fn led(kinds: &str) -> Self {
        let mut cluster = Self::new(kinds, 1);
        cluster.campaign(0);
        cluster.run(500);
        assert_eq!(
            (cluster.leader(), cluster.committed.len().min(1)),
            (Some(0), 1)
        );
        cluster
    }

    /// Starts sites as [`led`](Self::led) does, for a test that causes every further event itself.
    pub(super) fn scripted(kinds: &str) -> Self {
        Self {
            is_automatic: false,
            ..Self::led(kinds)
        }
    }

    pub(super) fn run(&mut self, millis: u64) {
        for _ in 0..millis / STEP {
            self.now += STEP;
            for at in 0..self.sites.len() {
                self.sites[at].host.monotonic = self.now;
                if self.sites[at].is_up && !self.sites[at].is_stalled {
                    self.step(at);
                }
            }
        }
    }

    /// Runs until a condition holds, and returns the time that this took. Panics after `limit` milliseconds.
    pub(super) fn run_until(&mut self, limit: u64, condition: impl Fn(&Self) -> bool) -> u64 {
        let start = self.now;
        while !condition(self) {
            assert!(
                self.now - start < limit,
                "the condition does not hold after {limit} ms"
            );
            self.run(STEP);
        }
        self.now - start
    }

    pub(super) fn with<T>(
        &mut self,
        at: usize,
        action: impl FnOnce(&mut Raft, &mut Machine) -> T,
    ) -> T {
        let TestSite { raft, host, .. } = &mut self.sites[at];
        action(raft, host)
    }

    pub(super) fn campaign(&mut self, at: usize) {
        self.with(at, |raft, host| raft.campaign(host));
    }

    /// Lets a site campaign, and returns true if it wins.
    pub(super) fn elect(&mut self, at: usize) -> bool {
        self.campaign(at);
        self.run(100);
        self.raft(at).is_leader()
    }

    pub(super) fn propose(&mut self, at: usize) -> Position {
        self.propose_with(at, None, 0)
    }

    /// Proposes an entry at a leader, with new `voters` if given, and `padding` additional bytes. Its index can skip up
    /// to two numbers. Panics if the proposal is refused.
    pub(super) fn propose_with(
        &mut self,
        at: usize,
        voters: Option<Vec<Voter>>,
        padding: usize,
    ) -> Position {
        self.proposals += 1;
        let number = self.proposals;
        self.with(at, |raft, host| {
            let previous = raft.last_position();
            let position = Position {
                term: raft.term(),
                index: previous.index + 1 + number % 3,
            };
            let frame = [
                &host.plain_writes.to_le_bytes()[..],
                &number.to_le_bytes(),
                &vec![0; padding],
            ]
            .concat();
            let time = host.now().wall.before(raft.lag());
            assert!(raft.propose(
                RaftEntry {
                    position,
                    previous,
                    time,
                    voters,
                    frame: frame[..].into()
                },
                host
            ));
            position
        })
    }

    /// Adds a site to the voters or removes it, if the leader's rules allow a change now. Returns true if the change
    /// was proposed.
    pub(super) fn toggle_voter(&mut self, leader: usize, site: usize) -> bool {
        let (site, mut voters) = (
            self.sites[site].host.me,
            self.raft(leader).voters().to_vec(),
        );
        match voters.iter().position(|voter| voter.name == site.name) {
            Some(at) => drop(voters.remove(at)),
            None => voters.push(site),
        }
        let may_change = self.raft(leader).may_change_voters();
        if may_change {
            self.propose_with(leader, Some(voters), 0);
        }
        may_change
    }

    /// Ends a site's process, which closes its links.
    pub(super) fn kill(&mut self, at: usize) {
        self.sites[at].is_up = false;
        let name = self.name(at);
        for other in self.others(at) {
            self.wires[at][other].queues = Default::default();
            self.with(other, |raft, host| raft.unlink(name, host));
        }
    }

    /// Ends a site without a sign to the others. Its WAL loses all that is not synced.
    pub(super) fn cut_power(&mut self, at: usize) {
        let site = &mut self.sites[at];
        site.is_up = false;
        site.host.wal.truncate(site.host.synced);
    }

    pub(super) fn start(&mut self, at: usize) {
        let site = &mut self.sites[at];
        (site.raft, site.is_up) = (site.host.start(), true);
        self.relink_all(at);
    }

    /// Replaces the link between two sites, which loses its messages.
    pub(super) fn relink(&mut self, one: usize, other: usize) {
        for (from, to) in [(one, other), (other, one)] {
            self.wires[from][to].queues = Default::default();
            let name = self.name(to);
            self.with(from, |raft, host| {
                host.outbox.retain(|(receiver, ..)| *receiver != name);
                raft.unlink(name, host);
                raft.link(name, host);
            });
        }
    }

    /// Lets messages pass only within a group, and among the remaining sites.
    pub(super) fn partition(&mut self, group: &[usize]) {
        for (from, wires) in self.wires.iter_mut().enumerate() {
            for (to, wire) in wires.iter_mut().enumerate() {
                wire.is_silent = group.contains(&from) != group.contains(&to);
            }
        }
    }

    pub(super) fn heal(&mut self) {
        for wire in self.wires.iter_mut().flatten() {
            (wire.is_silent, wire.holds_entries) = (false, false);
        }
    }

    pub(super) fn lose_messages(&mut self) {
        self.wires
            .iter_mut()
            .flatten()
            .for_each(|wire| wire.queues = Default::default());
    }

    /// Gives a site the plain writes and the applied entries of another one, as ordinary frames.
    pub(super) fn pass_frames(&mut self, from: usize, to: usize) {
        let source = &self.sites[from].host;
        let missing = source
            .applied
            .get(self.sites[to].host.applied.len()..)
            .unwrap_or_default()
            .to_vec();
        let plain_writes = source.plain_writes;
        self.sites[to].host.learn_plain_writes(plain_writes);
        for entry in missing {
            self.apply(to, entry);
        }
    }

    pub(super) fn raft(&self, at: usize) -> &Raft {
        &self.sites[at].raft
    }

    pub(super) fn name(&self, at: usize) -> NodeName {
        self.sites[at].host.me.name
    }

    /// Returns the running leader with the latest term.
    pub(super) fn leader(&self) -> Option<usize> {
        let leaders =
            (0..self.sites.len()).filter(|at| self.sites[*at].is_up && self.raft(*at).is_leader());
        leaders.max_by_key(|at| self.raft(*at).term())
    }

    pub(super) fn is_committed(&self, position: Position) -> bool {
        self.committed
            .iter()
            .any(|entry| entry.position == position)
    }

    /// Returns the sorted names of a site's voters as one word.
    pub(super) fn voters(&self, at: usize) -> String {
        let mut names: Vec<&str> = self
            .raft(at)
            .voters()
            .iter()
            .map(|voter| voter.name.as_str())
            .collect();
        names.sort_unstable();
        names.concat()
    }

    fn others(&self, at: usize) -> Vec<usize> {
        (0..self.sites.len())
            .filter(|other| *other != at && self.sites[*other].is_up)
            .collect()
    }

    fn relink_all(&mut self, at: usize) {
        self.others(at)
            .into_iter()
            .for_each(|other| self.relink(at, other));
    }

    fn step(&mut self, at: usize) {
        self.sites[at].host.run_disk();
        self.with(at, |raft, host| raft.poll(host));
        // The tick comes first, which is the worst order after a stall.
        if self.is_automatic && (self.now / STEP + at as u64 * 3).is_multiple_of(10) {
            self.tick(at);
        }
        for from in 0..self.sites.len() {
            self.deliver(from, at);
        }
        self.check_leader(at);
        while let Some(entry) = self.raft(at).next_committed().cloned() {
            self.apply(at, entry);
        }
        let raft = self.raft(at);
        if self.is_automatic && raft.is_leader() && raft.last_position().term < raft.term() {
            self.propose(at);
        }
        self.transmit(at);
    }

    fn tick(&mut self, at: usize) {
        let site = &mut self.sites[at];
        site.raft.tick(&self.members, &mut site.host);
        if let Some(voters) = site.raft.next_voters() {
            self.propose_with(at, Some(voters), 0);
        }
        for from in self.others(at) {
            let wire = &self.wires[from][at];
            if !(wire.is_silent || wire.holds_entries || self.sites[at].host.me.is_witness) {
                self.pass_frames(from, at);
            }
        }
    }

    fn deliver(&mut self, from: usize, to: usize) {
        let name = self.name(from);
        let (wire, site) = (&mut self.wires[from][to], &mut self.sites[to]);
        let classes = if wire.is_silent {
            0
        } else {
            2 - usize::from(wire.holds_entries)
        };
        for queue in &mut wire.queues[..classes] {
            while let Some((_, bytes)) = queue.pop_front_if(|(arrival, _)| *arrival <= self.now) {
                site.raft
                    .receive(name, postcard::from_bytes(&bytes).unwrap(), &mut site.host);
            }
        }
    }

    fn transmit(&mut self, from: usize) {
        let site = &mut self.sites[from];
        for to in std::mem::take(&mut site.host.woken) {
            site.raft.send_entries(to, 300, &mut site.host);
        }
        for (name, is_entries, bytes) in std::mem::take(&mut site.host.outbox) {
            let to = (0..self.sites.len())
                .find(|to| self.name(*to) == name)
                .unwrap();
            if self.sites[to].is_up {
                self.wires[from][to].queues[usize::from(is_entries)]
                    .push_back((self.now + self.delay, bytes));
            }
        }
    }

    /// If the site leads, asserts that its term has no other leader. A new leader of the latest term must also have all
    /// committed entries.
    fn check_leader(&mut self, at: usize) {
        let raft = &self.sites[at].raft;
        if !raft.is_leader() {
            return;
        }
        let earlier = self.leaders.insert(raft.term().0, at);
        assert!(
            earlier.is_none_or(|earlier| earlier == at),
            "term {} has two leaders",
            raft.term()
        );
        // A leader whose votes were delayed may lack the commits of later terms.
        if earlier.is_none() && self.leaders.keys().last() == Some(&raft.term().0) {
            let mut unapplied = self
                .committed
                .iter()
                .skip(self.sites[at].host.applied.len());
            let is_complete = unapplied.all(|entry| raft.unapplied().any(|open| open == entry));
            assert!(
                is_complete,
                "the leader of term {} lacks a committed entry",
                raft.term()
            );
        }
    }

    /// Applies an entry at a site, and asserts that all sites apply the same entries in the same order.
    fn apply(&mut self, at: usize, entry: RaftEntry) {
        let TestSite { raft, host, .. } = &mut self.sites[at];
        assert!(
            host.has_past(&entry),
            "a committed entry lacks its causal past"
        );
        assert_eq!(
            entry.previous,
            host.position(),
            "an entry is applied out of order"
        );
        match self.committed.get(host.applied.len()) {
            Some(committed) => assert!(*committed == entry, "two sites apply different entries"),
            None => self.committed.push(entry.clone()),
        }
        host.applied.push(entry.clone());
        host.wal.push(Written::Applied(entry));
        raft.on_applied(host.position(), &host.voters(), host);
    }
}
