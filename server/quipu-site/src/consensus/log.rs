//! The persistent state of a voter: its term, its vote and the unapplied entries.
//!
//! A *position* is the term and the index of an entry. The index is the number of the last change in the entry's frame,
//! so indexes grow but are not consecutive. A *record* is a change of this state, encoded for the WAL.
//!
//! Raft's records share the write-ahead log (WAL) with frames, so one fsync covers an entry and its causal past. A
//! leader takes no requests while 64 MB of entries are pending.
//!
//! A site with a restored directory counts as a new voter, because it may have forgotten its votes. So does a site
//! whose WAL ends before its latest fsync. A site whose WAL has only a torn, unsynced end keeps its vote. A power
//! failure can tear that end at all sites, and no voter would remain otherwise.

use std::collections::VecDeque;
use std::collections::vec_deque::Iter;

use quipu_crdt::ReplicaId;
use quipu_store::{FrameError, Position, Rope, Term, Voter};

use crate::protocol::WallTime;
use tracing::debug;

use super::clock::GroupClock;
use super::record::{RaftRecord, RecordBody, RecordOwner};

/// The memory used by an entry without its frame, in bytes.
const ENTRY_OVERHEAD: usize = 128;

/// A frame of the Raft group that a leader has proposed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RaftEntry {
    pub(crate) position: Position,
    pub(crate) previous: Position,
    /// The leader's clock when the entry was made.
    pub(crate) time: WallTime,
    /// The new voters, if the entry changes them.
    pub(crate) voters: Option<Vec<Voter>>,
    pub(crate) frame: Rope,
}

impl RaftEntry {
    /// Returns true if the entry can follow its predecessor. A log of such entries is sorted by position.
    pub(super) fn is_well_formed(&self) -> bool {
        self.position.index > self.previous.index
            && self.position.term >= self.previous.term
            && self.voters.as_ref().is_none_or(|voters| !voters.is_empty())
    }

    pub(super) fn bytes(&self) -> usize {
        self.frame.len() + ENTRY_OVERHEAD
    }
}

/// A voter's persistent state, as rebuilt from the Raft records in the WAL.
///
/// A method that changes persistent state returns the record that the caller must append. It asserts Raft's
/// invariants first: a voter that crashes is harmless, but a voter that violates them is not. Callers must have
/// validated all input from peers.
#[derive(Debug, Default)]
pub struct RaftLog {
    owner: Option<RecordOwner>,
    term: Term,
    voted_for: Option<Voter>,
    /// The last entry that the store has applied, and the voter configuration as of that entry. The store persists
    /// both.
    applied: Position,
    applied_voters: Vec<Voter>,
    /// The entries after `applied`. Each is the predecessor of the next.
    unapplied: VecDeque<RaftEntry>,
    unapplied_bytes: usize,
    /// The unapplied entries that change the voters, by index.
    voter_changes: Vec<(u64, Vec<Voter>)>,
    /// The index up to which the unapplied entries are known to be committed.
    commit_index: u64,
    /// The position that a witness stores instead of entries.
    witnessed: Position,
    clock: GroupClock,
}

impl RaftLog {
    /// Replays the next Raft record of the WAL. `applied` is the store's latest entry at that point of the replay.
    pub fn replay(&mut self, record: &[u8], applied: Position) -> Result<(), FrameError> {
        let (RaftRecord { owner, lag, body }, frame) = RaftRecord::decode(record)?;
        self.claim(owner);

        match body {
            RecordBody::Vote { term, voted_for } => {
                self.term = term;
                self.voted_for = voted_for;
            }
            RecordBody::Witnessed(position) => self.witnessed = position,
            RecordBody::Entry {
                position,
                previous,
                time,
                voters,
            } => {
                let entry = RaftEntry {
                    position,
                    previous,
                    time,
                    voters,
                    frame: frame.into(),
                };
                if !entry.is_well_formed() {
                    return Err(FrameError::Malformed { at: 0 });
                }
                // A checkpoint repeats entries, and a snapshot can be ahead of the records that follow it.
                if position.index > applied.index && !self.contains(position) {
                    self.push(entry);
                }
            }
        }

        if let Some((term, lag)) = lag {
            self.clock.set(term, lag);
        }
        self.remove_up_to(applied.index);
        Ok(())
    }

    /// Returns records that make all earlier Raft records redundant. They must be on disk before the earlier records
    /// are deleted.
    pub fn checkpoint(&self) -> Vec<Rope> {
        if self.owner.is_none() {
            return Vec::new();
        }

        let mut records = vec![self.vote_record()];
        if self.witnessed != Position::default() {
            records.push(self.record(RecordBody::Witnessed(self.witnessed)));
        }
        records.extend(self.unapplied.iter().map(|entry| self.entry_record(entry)));
        records
    }

    /// Returns the frames of the entries that were not applied at the latest record.
    pub(crate) fn unapplied_frames(&self) -> impl Iterator<Item = &Rope> {
        self.unapplied.iter().map(|entry| &entry.frame)
    }

    /// Returns the Raft group of the latest record.
    pub fn raft_group(&self) -> Option<ReplicaId> {
        self.owner.map(|owner| owner.group)
    }

    /// Finishes the replay, and attaches the unapplied entries to the last entry that the store has applied. Discards
    /// the replayed state if it belongs to another Raft group or directory id.
    pub(super) fn resume(
        &mut self,
        group: ReplicaId,
        directory: u64,
        applied: Position,
        voters: Vec<Voter>,
    ) {
        self.claim(RecordOwner { group, directory });
        self.applied_voters = voters;
        // The predecessor of the first unapplied entry was applied before the restart, so it is committed, even if
        // its frame still waits for its causal past.
        self.commit(
            self.unapplied
                .front()
                .map_or(applied, |first| first.previous),
        );
        self.set_applied(applied);
    }

    /// Sets the current term, and the vote in it.
    #[must_use]
    pub(super) fn set_vote(&mut self, term: Term, voted_for: Option<Voter>) -> Rope {
        assert!(
            term >= self.term,
            "the term goes back from {} to {term}",
            self.term
        );
        let is_free = term > self.term || self.voted_for.is_none() || self.voted_for == voted_for;
        assert!(
            is_free,
            "a second vote in term {term}: for {voted_for:?} after {:?}",
            self.voted_for
        );

        self.term = term;
        self.voted_for = voted_for;
        self.vote_record()
    }

    /// Stores the position that this site acknowledges as a witness.
    #[must_use]
    pub(super) fn set_witnessed(&mut self, position: Position) -> Rope {
        assert!(
            position > self.last(),
            "a witness goes back from {:?} to {position:?}",
            self.last()
        );
        self.witnessed = position;
        self.record(RecordBody::Witnessed(position))
    }

    /// Appends a new entry after its predecessor, which the log must contain.
    #[must_use]
    pub(super) fn append(&mut self, entry: RaftEntry) -> Rope {
        let RaftEntry {
            position, previous, ..
        } = entry;
        assert!(
            entry.is_well_formed(),
            "the entry {position:?} cannot follow {previous:?}"
        );
        assert!(
            position.term <= self.term,
            "the entry {position:?} is from after term {}",
            self.term
        );
        assert!(
            self.contains(previous),
            "the log lacks {previous:?}, the predecessor of {position:?}"
        );
        assert!(
            previous.index >= self.commit_index,
            "the entry {position:?} replaces a committed one"
        );

        if let Some(voters) = &entry.voters {
            let names: Vec<&str> = voters.iter().map(|voter| voter.name.as_str()).collect();
            debug!(%position, voters = names.join(","), "changing the voters");
        }
        let record = self.entry_record(&entry);
        self.push(entry);
        record
    }

    /// Records that the log is committed up to one of its entries.
    pub(super) fn commit(&mut self, position: Position) {
        self.commit_index = self.commit_index.max(position.index);
    }

    /// Removes the entries up to `applied`, which is committed, and all entries that conflict with it.
    pub(super) fn set_applied(&mut self, applied: Position) {
        assert!(
            applied.index >= self.applied.index,
            "{applied:?} is applied after {:?}",
            self.applied
        );

        self.applied = applied;
        self.remove_up_to(applied.index);

        // An entry that does not descend from the committed entry can never be committed.
        let conflicts = self
            .unapplied
            .front()
            .is_some_and(|next| next.previous != applied);
        if conflicts && !self.has_gap() {
            self.remove_after(0);
        }

        self.commit(applied);
    }

    pub(super) fn set_applied_voters(&mut self, voters: &[Voter]) {
        voters.clone_into(&mut self.applied_voters);
    }

    pub(super) const fn clock_mut(&mut self) -> &mut GroupClock {
        &mut self.clock
    }

    pub(super) const fn clock(&self) -> &GroupClock {
        &self.clock
    }

    pub(super) const fn term(&self) -> Term {
        self.term
    }

    pub(super) const fn voted_for(&self) -> Option<Voter> {
        self.voted_for
    }

    pub(super) const fn applied(&self) -> Position {
        self.applied
    }

    pub(super) const fn commit_index(&self) -> u64 {
        self.commit_index
    }

    pub(super) const fn unapplied_bytes(&self) -> usize {
        self.unapplied_bytes
    }

    /// Returns the last position of the log. Elections compare logs by it.
    pub(super) fn last(&self) -> Position {
        self.unapplied
            .back()
            .map_or(self.applied.max(self.witnessed), |entry| entry.position)
    }

    /// Returns true if the store lacks committed entries that precede the unapplied entries. This happens after a
    /// restart, while replayed frames wait for their causal past. The site keeps what it has acknowledged, but
    /// neither commits nor leads.
    pub(super) fn has_gap(&self) -> bool {
        self.unapplied
            .front()
            .is_some_and(|next| next.previous.index > self.applied.index)
    }

    /// Returns true if a position is that of an unapplied entry, or of the latest applied one.
    pub(super) fn contains(&self, position: Position) -> bool {
        position == self.applied || self.latest_implied_by(position) == Some(position)
    }

    /// Returns the latest unapplied entry that is certain to be in every log that contains `position`. That is the
    /// latest entry of the same term at or before `position`, because the entries of a term come from one leader,
    /// which only appends.
    pub(super) fn latest_implied_by(&self, position: Position) -> Option<Position> {
        let count = self
            .unapplied
            .partition_point(|entry| entry.position <= position);
        let latest = self.unapplied.get(count.checked_sub(1)?)?.position;
        (latest.term == position.term).then_some(latest)
    }

    /// Returns the unapplied entries after an index.
    pub(super) fn after(&self, index: u64) -> Iter<'_, RaftEntry> {
        let start = self
            .unapplied
            .partition_point(|entry| entry.position.index <= index);
        self.unapplied.range(start..)
    }

    /// Returns the latest voters, whether their entry is committed or not.
    pub(super) fn voters(&self) -> &[Voter] {
        self.voters_at(u64::MAX)
    }

    /// Returns the voters of whom a majority must acknowledge the unapplied entry at `index`.
    pub(super) fn voters_at(&self, index: u64) -> &[Voter] {
        let change = self.voter_changes.iter().rfind(|(at, _)| *at <= index);
        change.map_or(&self.applied_voters, |(_, voters)| voters)
    }

    /// Returns the voters as of the last applied entry.
    pub(super) fn applied_voters(&self) -> &[Voter] {
        &self.applied_voters
    }

    pub(super) const fn is_changing_voters(&self) -> bool {
        !self.voter_changes.is_empty()
    }

    /// Sets the owner of the log. Discards the state if it belongs to another Raft group, or to the data directory
    /// from which this directory was copied.
    fn claim(&mut self, owner: RecordOwner) {
        if self.owner != Some(owner) {
            *self = Self {
                owner: Some(owner),
                ..Self::default()
            };
        }
    }

    /// Adds an entry after its predecessor, and truncates the entries that conflict with it.
    fn push(&mut self, entry: RaftEntry) {
        // The entries after the predecessor are those of a deposed leader.
        self.remove_after(entry.previous.index);
        // Only in a replay: the predecessor arrived as a committed frame, and replaced the unapplied entries.
        if self
            .unapplied
            .back()
            .is_some_and(|last| last.position != entry.previous)
        {
            self.remove_after(0);
        }

        if let Some(voters) = &entry.voters {
            self.voter_changes
                .push((entry.position.index, voters.clone()));
        }
        self.unapplied_bytes += entry.bytes();
        self.unapplied.push_back(entry);
    }

    fn remove_up_to(&mut self, index: u64) {
        while let Some(entry) = self
            .unapplied
            .pop_front_if(|entry| entry.position.index <= index)
        {
            self.unapplied_bytes -= entry.bytes();
        }
        self.voter_changes.retain(|(at, _)| *at > index);
    }

    fn remove_after(&mut self, index: u64) {
        if let Some(first) = self.after(index).next() {
            debug!(from = %first.position, to = %self.last(), "discarding entries of a deposed leader");
        }

        while let Some(entry) = self
            .unapplied
            .pop_back_if(|entry| entry.position.index > index)
        {
            self.unapplied_bytes -= entry.bytes();
        }
        self.voter_changes.retain(|(at, _)| *at <= index);
    }

    fn vote_record(&self) -> Rope {
        self.record(RecordBody::Vote {
            term: self.term,
            voted_for: self.voted_for,
        })
    }

    fn entry_record(&self, entry: &RaftEntry) -> Rope {
        let RaftEntry {
            position,
            previous,
            time,
            ..
        } = *entry;
        let mut record = self.record(RecordBody::Entry {
            position,
            previous,
            time,
            voters: entry.voters.clone(),
        });
        record.append(&entry.frame);
        record
    }

    /// Encodes a record. The clock lag is piggybacked on every record instead of having its own, so an idle cluster
    /// writes nothing.
    fn record(&self, body: RecordBody) -> Rope {
        let term = match body {
            RecordBody::Entry { position, .. } => position.term,
            _ => self.last().term,
        };
        let lag = self.clock.lag(term).map(|lag| (term, lag));

        self.owner
            .map(|owner| RaftRecord { owner, lag, body }.encode())
            .unwrap_or_default()
    }
}
