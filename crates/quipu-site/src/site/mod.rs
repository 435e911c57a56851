//! The machine: its inputs, its effects, and what connects its parts.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_crdt::{Lattice, NodeName, VersionVector};
use quipu_store::{FrameError, Store};

use crate::clock::Clock;
use crate::home::blocked::Queue;
use crate::home::escrow::Escrow;
use crate::home::executor::Guard;
use crate::home::requests::{Outcome, Requests};
use crate::home::routing::Readiness;
use crate::maintenance::values::Asked;
use crate::replica::causal_buffer::CausalBuffer;
use crate::replica::confirmed::Confirmed;
use crate::replication::peer::Peer;
use crate::shared_log::{EngineReply, EngineRequest, ON_SHARED_LOG, SharedLog};
use crate::snapshot::Snapshots;
use crate::wal::Wal;

/// One site of a replicated store.
///
/// Commands of clients go straight to the [`store`](Site::store). The world calls [`Site::commit`] after each batch of
/// them, and [`Site::step`] with everything else that happens. It carries out the effects in their order.
pub struct Site {
    /// The content.
    pub store: Store,
    pub(crate) settings: Settings,
    pub(crate) rng: fastrand::Rng,
    pub(crate) waiting: CausalBuffer,
    pub(crate) peers: BTreeMap<NodeName, Peer>,
    /// The latest known versions of the sites that were forgotten here.
    pub(crate) forgotten: BTreeMap<NodeName, VersionVector>,
    pub(crate) snapshots: Snapshots,
    /// The reason for which some commands are refused.
    refusal: Option<Refusal>,
    /// The version that the content must reach after a snapshot replaced it.
    pub(crate) target: Option<VersionVector>,
    /// The version at the start, until the site may fold what it holds of earlier incarnations.
    pub(crate) at_start: Option<VersionVector>,
    /// The sites that may be unable to read the newest format.
    pub(crate) outdated: Vec<NodeName>,
    /// The other members at the latest tick.
    pub(crate) other_members: Vec<NodeName>,
    /// The time of the next attempt to link to other sites.
    pub(crate) next_dial: u64,
    pub(crate) confirmed: Confirmed,
    /// The requests for missing values, by key.
    pub(crate) asked: BTreeMap<Vec<u8>, Asked>,
    /// The wall clock soon after the start.
    pub(crate) started: Option<u64>,
    /// The time from which the site may ask for a snapshot of the content.
    pub(crate) next_ask: u64,
    pub(crate) requests: Requests,
    pub(crate) queue: Queue,
    pub(crate) readiness: Readiness,
    pub(crate) guard: Option<Arc<dyn Guard>>,
    pub(crate) escrow: Escrow,
    pub(crate) clock: Clock,
    /// The latest message about keys that were read here, and its number.
    pub(crate) read: (u64, Vec<u8>),
    pub(crate) shared_log: Option<SharedLog>,
}

/// The settings of a site.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The address at which other sites reach this one. One that begins with [`ON_SHARED_LOG`] makes the site use a shared log. If nothing
    /// follows, the site only reads that, and no other one knows it.
    pub address: String,
    /// The addresses of further sites to link to.
    pub peers: Vec<String>,
    /// The number of the cluster that the site founds if its directory is empty. Without one it joins the cluster of `peers`.
    pub cluster: Option<std::num::NonZeroU64>,
    /// Minimum growth of the WAL after which a snapshot of the content is saved.
    pub snapshot_after: u64,
    /// Minimum time between the beginnings of two saved snapshots, in milliseconds. A snapshot can fail if the disk is full.
    pub snapshot_every: u64,
    /// Approximate size of the chunks in which a snapshot is saved, in bytes.
    pub chunk: usize,
    /// The newest format that the site reads and writes: [`quipu_store::FORMAT`], except in a simulation of an older release.
    pub format: u8,
}

/// The content of a data directory.
pub struct Opened {
    /// The store, which writes as a new incarnation.
    pub store: Store,
    /// Frames of the WAL that still wait for others.
    pub waiting: CausalBuffer,
    /// The position up to which the newest snapshot covers the WAL.
    pub last_snapshot: u64,
}

/// Both clocks, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Now {
    /// The time since 1970. It can jump.
    pub wall: u64,
    /// The time since any moment before the start. It never goes back.
    pub steady: u64,
}

/// An event.
#[derive(Clone, Copy, Debug)]
pub enum Input<'a> {
    /// A tenth of a second has passed.
    Tick,
    /// A message has arrived from a linked site.
    Received(NodeName, &'a [u8]),
    /// The link to a site can take about this many bytes. This input comes ten times a second, and soon after a commit.
    Room(NodeName, usize),
    /// The link to a site has ended.
    Unlinked(NodeName),
    /// The disk can take a further part of a snapshot. This input is only needed while [`Site::is_snapshotting`].
    SnapshotRoom,
    /// The snapshot up to this position is durable and has this size, or could not be written.
    SnapshotSaved(u64, Option<u64>),
    /// More memory is used than allowed, or no longer.
    Full(bool),
    /// The engine of the shared log has answered, or there may be frames for it.
    SharedLog(EngineReply<'a>),
}

/// A request of the machine to its world.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send a message to a linked site. Messages arrive in order until the link ends. Sites that only read a shared log have no links. They
    /// ask others for missing values, and get published messages as [`READERS`](crate::READERS).
    Send(NodeName, Vec<u8>),
    /// End the link to a site.
    Unlink(NodeName, Reason),
    /// Try to link to the site at this address.
    Dial(String),
    /// The request with this number has ended.
    Answer(u64, Outcome),
    /// Save a part of a snapshot of the content.
    Snapshot(SnapshotStep),
    /// Every member has the WAL before this position, and a snapshot covers it.
    DropWalBefore(u64),
    /// Some site has confirmed more of the WAL.
    Confirmed,
    /// Deliver a message that a client published at another site.
    Publish {
        /// The channel.
        channel: Vec<u8>,
        /// The message.
        payload: Vec<u8>,
    },
    /// Note the numbers of subscribers at a linked site that have changed. Each has true for a pattern, the name and the number.
    Subscribers(NodeName, Vec<(bool, Vec<u8>, u64)>),
    /// Tell the operator the state of the link to a site, unless that is the latest known state.
    LinkState(NodeName, Cow<'static, str>),
    /// Ask the engine of the shared log.
    SharedLog(EngineRequest),
}

/// The state of a link over which both sites know the same.
pub const IN_SYNC: &str = "in sync";

/// The same, if the other site's host clock is wrong.
pub const CLOCKS_DIFFER: &str = "in sync, but the clocks of the two sites differ by more than 10 seconds";

/// A step of saving a snapshot of the content in the data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotStep {
    /// Begin a snapshot. An unfinished one is given up.
    Begin,
    /// Append a record.
    Part(Vec<u8>),
    /// Complete the snapshot. It covers the WAL before this position.
    End(u64),
}

/// The reason for which a link ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The text for the operator.
    pub text: String,
    /// True if the operator of the other site must know it as well.
    pub is_for_both: bool,
}

/// The reason for which a command is refused at this site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The site does not have the content of its cluster yet.
    Loading,
    /// More memory is used than allowed.
    Full,
}

impl Site {
    /// Creates the machine after its directory was read. `seed` is a secret random number. Step [`Input::Tick`] before the first
    /// client: changes can still wait for it, if the WAL has a `FLUSHALL` whose author lacked what the snapshot has.
    pub fn open(directory: Opened, settings: Settings, seed: u64) -> Self {
        let Opened { store, waiting, last_snapshot } = directory;
        let version = store.version();
        let at_start = Some(version.clone());
        let shared_log =
            settings.address.strip_prefix(ON_SHARED_LOG).map(|rest| SharedLog::new(rest.is_empty()));
        let mut site = Self {
            store,
            settings,
            rng: fastrand::Rng::with_seed(seed),
            waiting,
            peers: BTreeMap::new(),
            forgotten: BTreeMap::new(),
            snapshots: Snapshots::new(last_snapshot),
            refusal: None,
            target: None,
            at_start,
            outdated: Vec::new(),
            other_members: Vec::new(),
            next_dial: 0,
            confirmed: Confirmed::new(version),
            asked: BTreeMap::new(),
            started: None,
            next_ask: 0,
            requests: Requests::default(),
            queue: Queue::default(),
            readiness: Readiness::default(),
            guard: None,
            escrow: Escrow::default(),
            clock: Clock::default(),
            read: (0, Vec::new()),
            shared_log,
        };
        // The first tick knows more.
        site.store.allow_flush(false);
        if site.cluster() == 0 {
            match site.settings.cluster {
                Some(number) => {
                    site.found(number.get());
                    site.settle();
                }
                None => site.refusal = Some(Refusal::Loading),
            }
        }
        if !site.is_loading() {
            site.introduce();
        }
        site.begin_readiness();
        site.readiness.follows = site.store.restore_lag();
        site
    }

    /// Returns the site's name.
    pub fn name(&self) -> NodeName {
        self.store.id().node
    }

    /// Returns true while the site does not have the content of its cluster: at first, and after a snapshot replaced it.
    pub fn is_loading(&self) -> bool {
        self.refusal == Some(Refusal::Loading)
    }

    /// Returns the reason for which a command is refused, if there is one. `grows` is true if it can need more memory.
    #[inline]
    pub fn refusal(&self, grows: bool) -> Option<Refusal> {
        self.refusal.filter(|refusal| *refusal == Refusal::Loading || grows)
    }

    /// Returns the sites for which this one writes an older format than it could: they run an older release, or are not
    /// linked.
    pub fn outdated(&self) -> &[NodeName] {
        if self.store.format() < self.settings.format { &self.outdated } else { &[] }
    }

    /// Returns what is known of another site.
    pub fn peer(&self, name: NodeName) -> Option<&Peer> {
        self.peers.get(&name)
    }

    /// Returns all other sites that were linked since the start.
    pub fn peers(&self) -> impl Iterator<Item = (NodeName, &Peer)> {
        self.peers.iter().map(|(name, peer)| (*name, peer))
    }

    /// Makes the site save a snapshot as soon as it may, however short its WAL is.
    pub const fn request_snapshot(&mut self) {
        self.snapshots.want();
    }

    /// Returns the members that were not linked since the start.
    pub fn absent_since_start(&self) -> impl Iterator<Item = NodeName> {
        self.other_members.iter().copied().filter(|name| !self.peers.contains_key(name))
    }

    /// Appends the changes since the last commit to the WAL, as one frame.
    pub fn commit(&mut self, wal: &mut impl Wal, now: Now) {
        for frame in self.store.take_frames() {
            wal.append(frame, now.steady);
        }
        self.note_escrow(wal);
    }

    /// Takes an event, and adds its effects to `out`.
    pub fn step(&mut self, input: Input<'_>, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        let now = self.read_clock(now);
        let (name, result) = match input {
            Input::Tick => {
                self.tick(wal, now, out);
                self.serve_requests(wal, now, out);
                self.escrow(wal, now, out);
                self.tend_shared_log(wal, now, out);
                return self.end_requests(now, out);
            }
            Input::SnapshotRoom => return self.save_chunk(wal, now, out),
            Input::SnapshotSaved(position, size) => return self.snapshots.end(position, size),
            Input::Full(is_full) => {
                if !self.is_loading() {
                    self.refusal = is_full.then_some(Refusal::Full);
                }
                return;
            }
            Input::Unlinked(name) => return self.unlink(name),
            Input::SharedLog(reply) => {
                self.hear_shared_log(reply, wal, now, out);
                self.serve_requests(wal, now, out);
                return self.escrow(wal, now, out);
            }
            Input::Received(name, message) => {
                let result = self.receive(name, message, wal, now, out);
                self.serve_requests(wal, now, out);
                self.escrow(wal, now, out);
                (name, result)
            }
            Input::Room(name, room) => {
                self.send_clock(name, out);
                (name, self.send(name, room, wal, now, out))
            }
        };
        if let Err(reason) = result {
            out.push(Effect::Unlink(name, reason));
        }
    }

    /// Receives a frame of another site. It goes to the WAL at once, after this site's own changes so far.
    pub(crate) fn learn(&mut self, frame: Vec<u8>, wal: &mut impl Wal, now: Now) -> Result<(), FrameError> {
        let was_stuck = self.waiting.stuck().is_some();
        for frame in self.waiting.receive(&mut self.store, frame)? {
            wal.append(frame, now.steady);
        }
        if !was_stuck {
            self.free_stuck(wal, now);
        }
        Ok(())
    }

    /// Applies flushes for which the store has to apply frames again that it no longer remembers. The WAL has them, because
    /// the author of a flush lacked them.
    pub(crate) fn free_stuck(&mut self, wal: &mut impl Wal, now: Now) {
        if self.waiting.stuck().is_some() {
            self.commit(wal, now);
        }
        while let Some(flush) = self.waiting.stuck() {
            let is_unseen = self.store.is_unseen(&flush.bytes);
            let (mut unseen, mut position) = (Vec::new(), wal.begin());
            while position < wal.end()
                && let Some(entry) = wal.read(position)
            {
                position = entry.next;
                unseen.extend(is_unseen(entry.frame).then(|| entry.frame.clone()));
            }
            drop(is_unseen);
            let learned = self.waiting.free(&mut self.store, unseen);
            if learned.is_empty() {
                return;
            }
            // One of the waiting frames behind the flush can be another one.
            for frame in learned {
                wal.append(frame, now.steady);
            }
        }
    }

    /// Replaces the store with a snapshot from another site, and applies the own WAL to it. Its content is valid from the
    /// version `target` on. Keeps the old store and returns false if the new one lacks something, unless the two may be
    /// merged.
    pub(crate) fn replace_store(
        &mut self,
        mut store: Store,
        target: VersionVector,
        may_merge: bool,
        wal: &mut impl Wal,
        now: Now,
    ) -> bool {
        self.commit(wal, now);
        let (mut waiting, mut position, end) = (CausalBuffer::default(), wal.begin(), wal.end());
        while position < end
            && let Some(entry) = wal.read(position)
        {
            position = entry.next;
            // The WAL holds only valid frames.
            let _ = waiting.replay(&mut store, entry.frame.bytes.clone());
        }
        // The shared log has what a site that only reads lacks for a moment.
        if !(store.version().includes(&self.store.version()) || self.only_reads()) {
            if !may_merge {
                return false;
            }
            self.snapshots.unmerged = Some(self.store.snapshot());
        }
        store.take_place_of(&mut self.store);
        (self.store, self.waiting, self.target) = (store, waiting, Some(target));
        self.refusal = Some(Refusal::Loading);
        true
    }

    /// Lets clients use the content again.
    pub(crate) fn open_to_clients(&mut self) {
        (self.target, self.refusal, self.snapshots.is_merging) = (None, None, false);
        self.introduce();
    }
}

impl Reason {
    /// Creates a reason that both operators must know.
    pub(crate) const fn for_both(text: String) -> Self {
        Self { text, is_for_both: true }
    }
}

impl From<FrameError> for Reason {
    fn from(error: FrameError) -> Self {
        Self { text: error.to_string(), is_for_both: false }
    }
}

#[cfg(test)]
mod tests {
    use quipu_store::Replies;

    use super::*;
    use crate::MemoryWal;
    use crate::snapshot::tests::site;

    #[test]
    fn several_flushes_in_a_row_are_applied_with_the_wal() {
        let (mut paris, mut tokyo, mut wal) = (site("paris"), site("tokyo"), MemoryWal::default());
        paris.store.allow_flush(true);
        // Nothing is remembered in memory.
        tokyo.store.limit_recent(0);
        tokyo.commit(&mut wal, Now::default());
        let mut frames = Vec::new();
        for command in ["SET", "FLUSHALL", "SET", "FLUSHALL"] {
            let args: &[&[u8]] = if command == "SET" { &[b"SET", b"k", b"v"] } else { &[b"FLUSHALL"] };
            paris.store.execute(args, &mut Replies::default());
            frames.extend(paris.store.take_frames());
        }
        for frame in frames.into_iter().rev() {
            tokyo.learn(frame.bytes, &mut wal, Now::default()).unwrap();
        }
        assert!(tokyo.waiting.is_empty());
        assert!(tokyo.store.has(b"tokyo0") && !tokyo.store.has(b"paris0") && !tokyo.store.has(b"k"));
    }
}
