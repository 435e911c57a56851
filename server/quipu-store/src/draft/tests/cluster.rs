//! Three stores with an elected home, in which a test decides what is delivered and committed.
//!
//! Here an *open* frame is one that the draft has sealed, and that is not committed: the leader has not applied it.

use quipu_crdt::text::Offset;
use quipu_crdt::{ReplicaId, Text, wire};

use crate::store::raft_group::continue_raft_group;
use crate::testing::{frames_of, id, ok, say, store_at};
use crate::types::raft_group::Term;
use crate::{CommandSpec, Frame, Receipt, Replies, Reply, Store, Voter, draft};

pub(super) const NAMES: [&str; 3] = ["paris", "tokyo", "oslo"];

/// The time at which tests begin, in 2027.
pub(super) const START: u64 = 1_800_000_000_000;

pub(super) type Cluster = crate::testing::Cluster<Leadership>;

pub(super) struct Leadership {
    pub(super) leader: usize,
    pub(super) draft: Store,
    term: u64,
    /// The monotonic clock.
    pub(super) elapsed: u64,
    /// The time by which the clock of each site is ahead.
    pub(super) skews: [u64; 3],
}

impl Cluster {
    /// Returns a cluster in which paris leads, and has committed its first entry.
    pub(super) fn new() -> Self {
        let leadership = Leadership {
            leader: 0,
            draft: store_at("nobody", 1, 0),
            term: 0,
            elapsed: 0,
            skews: [0; 3],
        };

        let mut cluster = Self::of(&NAMES, START, leadership);
        let paris = &mut cluster.sites[0];
        for name in NAMES {
            paris.write_reserved(name.as_bytes(), b"there");
        }
        paris.set_home(b"", "paris", false);
        paris.peers.set_candidates(
            NAMES
                .map(|name| Voter {
                    name: name.into(),
                    directory: 1,
                    is_witness: false,
                })
                .into(),
        );
        assert_eq!(say(paris, "QUIPU.HOME * AUTO"), ok());

        cluster.heal();
        cluster.elect(0, 0, 0);
        cluster.commit_all();
        cluster
    }

    pub(super) fn raft_group(&self) -> ReplicaId {
        self.sites[self.model.leader]
            .homes
            .raft_group()
            .map_or_else(|| self.model.draft.id(), |group| group.id)
    }

    /// Makes a site the leader. It keeps the first `kept` open frames, and its clock lag is `lag` milliseconds.
    pub(super) fn elect(&mut self, site: usize, kept: usize, lag: u64) {
        let open: Vec<Frame> = self.open().into_iter().take(kept).collect();
        self.pass(self.model.leader, site, usize::MAX);
        let group = self.raft_group();
        let old = std::mem::replace(&mut self.model.draft, store_at("nobody", 1, 0));
        draft::end(old, &mut self.sites[self.model.leader]);

        self.model.leader = site;
        self.model.term += 1;
        self.model.draft =
            draft::new(&mut self.sites[site], group, &open, self.model.term).unwrap();
        self.model.draft.set_lag(lag);
        let wall = self.wall(site);
        self.model.draft.set_time(wall);
        let term = self.model.term;
        self.decide(|draft, _| continue_raft_group(draft, Term(term), None));
    }

    /// Calls `batch` with the draft and the leader's store, and seals the draft's frame.
    pub(super) fn decide<T>(&mut self, batch: impl FnOnce(&mut Store, &mut Store) -> T) -> T {
        let source = &mut self.sites[self.model.leader];
        draft::enter(&mut self.model.draft, source);
        let result = batch(&mut self.model.draft, source);
        frames_of(&mut self.model.draft);
        draft::leave(&mut self.model.draft, source);
        result
    }

    /// Runs a command of database 0 in the draft.
    pub(super) fn task(&mut self, line: &str) -> Reply {
        self.decide(|draft, source| run(draft, source, 0, line))
    }

    /// Runs plain commands at a site. They are separated by semicolons.
    pub(super) fn plain(&mut self, site: usize, lines: &str) -> Reply {
        lines
            .split("; ")
            .map(|line| say(&mut self.sites[site], line))
            .fold(Reply::Null, |_, last| last)
    }

    /// Returns the frames that the leader has not applied yet.
    pub(super) fn open(&mut self) -> Vec<Frame> {
        frames_of(&mut self.model.draft);
        let source = &self.sites[self.model.leader];
        let open = draft::open_frames(&self.model.draft);
        open.filter(|frame| !source.knows_change((frame.incarnation, frame.last)))
            .cloned()
            .collect()
    }

    /// Applies at most `max` open frames at the leader.
    pub(super) fn commit(&mut self, max: usize) {
        for frame in self.open().into_iter().take(max) {
            assert_eq!(self.receive(self.model.leader, &frame), Receipt::Applied);
        }
    }

    pub(super) fn commit_all(&mut self) {
        self.commit(usize::MAX);
        self.heal();
    }

    /// Lets time pass, and trims the draft.
    pub(super) fn tick(&mut self, millis: u64) {
        self.model.elapsed += millis;
        for site in 0..NAMES.len() {
            let (wall, others) = (self.wall(site), self.others(site));
            self.sites[site].set_time(wall);
            self.sites[site].update_stable(&others);
        }
        let wall = self.wall(self.model.leader);
        self.model.draft.set_time(wall);
        draft::trim(
            &mut self.model.draft,
            &mut self.sites[self.model.leader],
            self.model.elapsed,
        );
    }

    /// Commits everything, and ticks until the draft has dropped its small keys.
    pub(super) fn rest(&mut self) {
        for _ in 0..4 {
            self.commit_all();
            self.tick(100);
        }
    }

    /// Commits everything, and removes what has expired by all clocks.
    pub(super) fn purge(&mut self) {
        self.decide(|_, _| ());
        self.commit_all();
        let until = self
            .sites
            .iter()
            .map(Store::now)
            .fold(self.model.draft.now(), u64::min);
        for site in &mut self.sites {
            site.remove_expired(0, until, &site.version(), 1000);
        }
    }

    /// Replaces the store of a site with one that was loaded from its snapshot.
    pub(super) fn reload(&mut self, site: usize) {
        let mut old = self.restart(site);
        self.sites[site].take_over_from(&mut old);
    }

    /// Returns the number of keys in the draft.
    pub(super) fn copies(&self) -> usize {
        draft::memory(&self.model.draft).0
    }

    const fn wall(&self, site: usize) -> u64 {
        START + self.model.elapsed + self.model.skews[site]
    }
}

/// Splits a command at its spaces. An underscore in a script stands for a space, and `text:NAME` for the delta
/// with which a client of that name writes it into a text.
pub(super) fn split_args(line: &str) -> Vec<Vec<u8>> {
    let arg = |arg: &str| match arg.strip_prefix("text:") {
        Some(name) => wire::encode(
            &Text::default()
                .insert(id(name, 1), Offset::Chars(0), name)
                .unwrap(),
        ),
        None if arg.contains('(') => arg.replace('_', " ").into(),
        None => arg.into(),
    };
    line.split(' ').map(arg).collect()
}

/// Runs a command in a draft. Call it between `draft::enter` and `draft::leave`.
pub(super) fn run(draft: &mut Store, source: &mut Store, database: usize, line: &str) -> Reply {
    let args = split_args(line);
    let call: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
    let command = CommandSpec::find(&call).unwrap_or_else(|| panic!("{line} is unknown"));
    let mut replies = Replies::default();
    draft::run(
        draft,
        source,
        draft.database(database).unwrap(),
        command,
        &call[1..],
        &mut replies,
    );
    replies.take().remove(0)
}
