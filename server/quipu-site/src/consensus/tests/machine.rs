//! A host with a WAL in memory. Its store is the list of applied entries, and a count of plain writes.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Position, Rope, Voter};

use crate::consensus::{Raft, RaftEntry, RaftHost, RaftLog, RaftOptions};
use crate::protocol::{MonotonicTime, Now, RaftMessage, WalOffset, WallTime};

pub(super) const TIMEOUT: u64 = 1000;

pub(super) enum Written {
    Record(Rope),
    Applied(RaftEntry),
    PlainWrites(u64),
}

pub(super) struct Machine {
    pub(super) me: Voter,
    pub(super) may_vote: bool,
    pub(super) is_loading: bool,
    pub(super) monotonic: u64,
    /// The wall clock minus the monotonic clock.
    pub(super) skew: u64,
    pub(super) sync_time: u64,
    pub(super) wal: Vec<Written>,
    pub(super) synced: usize,
    pub(super) applied: Vec<RaftEntry>,
    pub(super) plain_writes: u64,
    /// Encoded messages, each with its receiver and true for entries.
    pub(super) outbox: Vec<(NodeName, bool, Vec<u8>)>,
    /// The sites for which Raft has requested a call of `send_entries`.
    pub(super) woken: Vec<NodeName>,
    first_voters: Vec<Voter>,
    /// The start of the sync in progress, and the end of the WAL then.
    syncing: Option<(u64, usize)>,
    requested: usize,
    rng: fastrand::Rng,
}

impl Machine {
    pub(super) fn new(me: Voter, first_voters: Vec<Voter>, seed: u64) -> Self {
        Self {
            me,
            may_vote: true,
            is_loading: false,
            monotonic: 0,
            skew: 1_000_000,
            sync_time: 0,
            wal: Vec::new(),
            synced: 0,
            applied: Vec::new(),
            plain_writes: 0,
            outbox: Vec::new(),
            woken: Vec::new(),
            first_voters,
            syncing: None,
            requested: 0,
            rng: fastrand::Rng::with_seed(seed),
        }
    }

    /// Restarts the machine: drops its unsent messages, replays the WAL, and returns the new Raft instance.
    pub(super) fn start(&mut self) -> Raft {
        (self.syncing, self.requested, self.plain_writes) = (None, 0, 0);
        self.applied.clear();
        self.outbox.clear();
        let mut log = RaftLog::default();
        for written in &self.wal {
            match written {
                Written::Record(record) => log.replay(record, self.position()).unwrap(),
                Written::Applied(entry) => self.applied.push(entry.clone()),
                Written::PlainWrites(count) => self.plain_writes = *count,
            }
        }
        let options = RaftOptions {
            timeout: TIMEOUT,
            may_vote: self.may_vote,
        };
        let group = ReplicaId::new(NodeName::new("group"), 1);
        Raft::new(
            group,
            self.me,
            options,
            log,
            self.position(),
            self.voters(),
            self,
        )
    }

    /// Begins a requested sync, and completes the one in progress once it has taken `sync_time`.
    pub(super) fn run_disk(&mut self) {
        if self.syncing.is_none() && self.requested > self.synced {
            self.syncing = Some((self.monotonic, self.wal.len()));
        }
        if let Some((_, end)) = self
            .syncing
            .take_if(|(start, _)| self.monotonic - *start >= self.sync_time)
        {
            self.synced = end;
        }
    }

    pub(super) fn learn_plain_writes(&mut self, count: u64) {
        if count > self.plain_writes {
            self.plain_writes = count;
            self.wal.push(Written::PlainWrites(count));
        }
    }

    pub(super) fn position(&self) -> Position {
        self.applied
            .last()
            .map(|entry| entry.position)
            .unwrap_or_default()
    }

    pub(super) fn voters(&self) -> Vec<Voter> {
        let latest = self
            .applied
            .iter()
            .rev()
            .find_map(|entry| entry.voters.as_ref());
        latest.unwrap_or(&self.first_voters).clone()
    }
}

impl RaftHost for Machine {
    fn now(&self) -> Now {
        Now {
            wall: WallTime(self.monotonic + self.skew),
            monotonic: MonotonicTime(self.monotonic),
        }
    }

    fn random(&mut self, below: u64) -> u64 {
        self.rng.u64(..below)
    }

    fn append(&mut self, record: Rope) {
        self.wal.push(Written::Record(record));
    }

    fn sync(&mut self) -> WalOffset {
        self.requested = self.wal.len();
        WalOffset(self.requested as u64)
    }

    fn synced(&self) -> WalOffset {
        WalOffset(self.synced as u64)
    }

    /// A frame begins with the number of plain writes that its author had seen.
    fn has_past(&self, entry: &RaftEntry) -> bool {
        entry
            .frame
            .first_chunk()
            .is_some_and(|count| u64::from_le_bytes(*count) <= self.plain_writes)
    }

    fn is_loading(&self) -> bool {
        self.is_loading
    }

    fn send(&mut self, to: NodeName, message: RaftMessage<'_>) {
        self.outbox.push((
            to,
            message.is_entries(),
            postcard::to_vec(&message).unwrap(),
        ));
    }

    fn wake(&mut self, to: NodeName) {
        if !self.woken.contains(&to) {
            self.woken.push(to);
        }
    }
}
