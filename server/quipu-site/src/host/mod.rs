//! The host: it runs a [`Site`] on a WAL, and decides when a write is acknowledged. It does no I/O.
//!
//! The server and the simulator are both *runtimes* of this code. A runtime calls a method of [`Host`], and then
//! carries out the [`Action`]s in their order. One `INCR` takes these calls:
//!
//! ```text
//! runtime                                      host
//! runs INCR on the site   record_write     ─▶  notes that the reply depends on the next frame
//! has the reply           must_hold, hold  ─▶  keeps the client
//!                         commit           ─▶  appends the frame, and hands it to the disk
//! the disk has written    on_disk_progress ─▶
//! sends the reply                          ◀─  Action::Release(client)
//! ```
//!
//! The host owns the site and the WAL, and lends at most one of them mutably at a time. Whatever moves changes from the
//! site to the WAL needs both, so a runtime can commit or step only through the host, which keeps its replies and
//! limits in line with the WAL.
//!
//! - `disk.rs`: the interface to the disk. `replies.rs`, `publications.rs`: the replies and messages that wait for it.
//! - `barrier.rs`: `WAIT` and `WAITAOF`. `backpressure.rs`: the limits of unsynced changes.
//! - `tick.rs`: the periodic work. `behind.rs`: the marker file of a WAL that lacks changes.
//! - `space.rs`: the reserve of disk space. `intake.rs`: the messages that a site with a full disk accepts.
//! - `absences.rs`: the record of the members that are away. `memory.rs`: eviction, and the refusal of commands.
//! - `settling.rs`: the time after catching up in which nothing is evicted. `fetch.rs`: a first load that a kill interrupts.
//! - `invariants.rs`: the assertions that hold after each step.

mod absences;
mod backpressure;
mod barrier;
mod behind;
mod disk;
mod fetch;
mod intake;
mod invariants;
mod memory;
mod publications;
mod replies;
mod settling;
mod space;
#[cfg(test)]
mod tests;
mod tick;

use std::collections::VecDeque;

use quipu_crdt::NodeName;
use quipu_store::DirtyKeys;

use crate::protocol::{
    Effect, EngineReply, Input, Message, MonotonicTime, Now, SnapshotStep, WalOffset,
};
use crate::replication::Backlog;
use crate::site::Site;
use absences::AbsenceRecord;
pub use barrier::Barrier;
use behind::BehindMark;
pub use disk::{Disk, DiskSpace, Durability, SpacePlan};
use fetch::Fetch;
pub use intake::Intake;
pub use memory::{Evictor, MemoryStatus, Process};
pub use replies::Dependency;
use replies::HeldReply;
use space::Space;
pub use space::{SpaceLevel, SpaceSettings, SpaceStatus};
use tick::DueSync;

/// A site, its WAL, and the clients whose replies wait for that WAL. `C` is the runtime's handle of a client.
pub struct Host<D, C> {
    site: Site,
    wal: D,
    held: Vec<HeldReply<C>>,
    /// The published messages that wait, each with the end of the WAL after its request.
    publications: VecDeque<(WalOffset, Effect)>,
    last_commit: MonotonicTime,
    /// True while writes must wait for a commit or for the disk.
    is_backlogged: bool,
    /// The position up to which the WAL must be synced before the site reads on in the shared log.
    resume_reading_at: WalOffset,
    behind_mark: BehindMark,
    absences: AbsenceRecord,
    fetch: Fetch,
    due_sync: Option<DueSync>,
    space: Space,
    /// `Some` while the site counts as [catching up](Host::is_catching_up).
    settling: Option<settling::Settling>,
    /// All keys that expired up to this time were reported to tracking clients.
    expired_until: u64,
    actions: VecDeque<Action<C>>,
    /// The buffer for the site's effects, which is reused between steps.
    effects: Vec<Effect>,
}

/// The state of the runtime at a call of the host.
#[derive(Clone, Copy, Debug)]
pub struct HostContext {
    /// The machine's clocks.
    pub now: Now,
    /// True between two time slices of a script. All its changes must be in one frame, so the host then neither
    /// commits nor changes the store, and the runtime holds back its inputs.
    pub is_script_paused: bool,
    /// `maxmemory` in bytes, or 0 for no limit.
    pub max_memory: u64,
}

/// A request of the host to its runtime.
#[derive(Debug, PartialEq, Eq)]
pub enum Action<C> {
    /// Carry out an effect of the site.
    Effect(Effect),
    /// Send this client's [held](Host::hold) replies, unless it is held several times and another release is outstanding.
    Release(C),
    /// Close this client's connection, and never send its held replies. The WAL is stuck.
    Disconnect(C),
    /// Call [`Host::commit`] soon, and then [`Host::save_snapshot_chunk`] until it returns false.
    Commit,
    /// A commit has ended. Send the notifications that are collected for each commit, before the replies.
    Committed,
    /// The WAL has grown or become more durable. Wake the links, the shared log, and the clients at a [`Barrier`].
    Progress,
    /// Call [`Host::fill_link`] for this site at once, because a client waits for what the link has to send.
    WakeLink(NodeName),
    /// Do the same for all links.
    WakeAllLinks,
    /// The [backlog](Host::is_backlogged) is over. Resume the writes that wait.
    ResumeWrites,
}

impl<D: Disk, C> Host<D, C> {
    /// Creates the host of a site that was recovered from this WAL. Call [`Host::tick`] before serving clients.
    pub fn new(mut site: Site, wal: D) -> Self {
        // A site that starts on a full disk cannot sync its WAL again. Its keys can be read, because the next start finds them too.
        if wal.has_error() {
            site.store.dirty = DirtyKeys::none();
        }

        Self {
            space: Space::new(site.replica.settings().snapshot_every),
            absences: AbsenceRecord::recover(&mut site, &wal),
            fetch: Fetch::recover(&mut site, &wal),
            site,
            wal,
            held: Vec::new(),
            publications: VecDeque::new(),
            last_commit: MonotonicTime::ZERO,
            is_backlogged: false,
            resume_reading_at: WalOffset::ZERO,
            behind_mark: BehindMark::Inherited,
            due_sync: None,
            settling: None,
            expired_until: 0,
            actions: VecDeque::new(),
            effects: Vec::new(),
        }
    }

    /// Returns the site: the keyspace and its replication.
    #[inline]
    pub const fn site(&self) -> &Site {
        &self.site
    }

    /// Returns the site, to run commands on it. Their changes reach the WAL at the next [commit](Self::commit).
    #[inline]
    pub const fn site_mut(&mut self) -> &mut Site {
        &mut self.site
    }

    /// Returns the WAL.
    #[inline]
    pub const fn wal(&self) -> &D {
        &self.wal
    }

    /// Returns the WAL, for the runtime's own part of a [`Disk`]: its I/O and its statistics. The runtime must not
    /// append, free or drop frames through it.
    pub const fn wal_mut(&mut self) -> &mut D {
        &mut self.wal
    }

    /// Takes the oldest action. After each call of the host, the runtime repeats this until it returns `None`.
    pub fn next_action(&mut self) -> Option<Action<C>> {
        self.actions.pop_front()
    }

    /// Appends the changes since the last commit to the WAL as one frame, hands the WAL to the disk, and releases the
    /// replies that are already durable.
    pub fn commit(&mut self, cx: HostContext) {
        if cx.is_script_paused {
            return;
        }

        let end = self.wal.end();
        self.last_commit = cx.now.monotonic;
        self.site.commit(&mut self.wal, cx.now);
        self.site.store.dirty.on_commit(self.wal.end().0);
        if self.site.needs_poll() {
            self.run_step(Input::Poll, cx);
        }

        self.position_held_replies();
        self.write();
        self.sync_fetched();
        self.actions.push_back(Action::Committed);
        if self.wal.end() != end {
            self.actions.push_back(Action::Progress);
        }

        self.release_replies();
        self.update_backpressure(cx);
    }

    /// Passes an event to the site. The next commit writes the frames that it appends.
    pub fn step(&mut self, input: Input<'_>, cx: HostContext) {
        self.run_step(input, cx);
        self.update_catching_up();
        self.assert_invariants();

        if matches!(input, Input::SharedLog(EngineReply::Read(_))) {
            self.pace_shared_log(cx);
        }
        self.check_space_after_growth(cx);
        if self.site.syncs.is_due(&self.wal) {
            self.actions.push_back(Action::Commit);
        }
    }

    /// Resumes everything that waits for the disk. Call this after the disk has written, synced or failed.
    pub fn on_disk_progress(&mut self, cx: HostContext) {
        if self.site.leadership().is_some() && !cx.is_script_paused {
            self.step(Input::Poll, cx);
        }

        self.end_fetch_if_synced();
        self.release_replies();
        self.update_backpressure(cx);
        if self.site.snapshots.is_saving() {
            self.actions.push_back(Action::Commit);
        }

        let has_withheld = self.site.replica.take_withheld();
        if has_withheld {
            self.actions.push_back(Action::WakeAllLinks);
        }
        let was_awaited = self.site.syncs.record_progress(&self.wal);
        if was_awaited || has_withheld || self.site.replica.has_unconfirmed() {
            self.actions.push_back(Action::Progress);
        }
    }

    /// Commits, and lets the site send a peer what is due, with about `room` bytes of data. It sends no messages of the
    /// kinds that are still in the link's `backlog`. Call this every 100 ms, and soon after [`Action::Progress`].
    pub fn fill_link(&mut self, name: NodeName, room: usize, backlog: Backlog, cx: HostContext) {
        self.site
            .peers
            .update(name, |peer| peer.set_backlog(backlog));
        self.commit(cx);
        if self.absences.end_absence(name, &mut self.wal) {
            self.step(Input::Writable(name, room), cx);
        }
    }

    /// Makes a request that was just submitted or withdrawn leave for its home without delay.
    pub fn flush_request(&mut self, number: u64) {
        if let Some(next_hop) = self.site.next_hop_of_request(number) {
            self.actions.push_back(Action::WakeLink(next_hop));
        }
        if self.site.needs_poll() {
            self.actions.push_back(Action::Commit);
        }
        self.actions.push_back(Action::Progress);
    }

    /// Runs a task of this site's client that [can run here](Site::can_run_here), and returns its recorded reply. The
    /// runtime must [record the write](Self::record_write).
    pub fn run_task(&mut self, task: &crate::protocol::Task) -> Vec<u8> {
        // Nobody repeats this task, and its messages must precede those that its client publishes next.
        let mut effects = Vec::new();
        let reply = self.drive(|site, _, _| site.run_task(task, &mut effects));
        for effect in effects {
            self.handle_effect(effect);
        }
        reply
    }

    /// Runs the commands of the blocked clients whose keys have elements now.
    pub fn serve_blocked(&mut self, cx: HostContext) {
        self.drive(|site, wal, effects| site.serve_blocked(wal, cx.now, effects));
        self.actions.push_back(Action::Commit);
    }

    /// Commits, and saves about `size` bytes of the running snapshot. Returns false, and does nothing, if no snapshot
    /// is running, the disk's queue is full, or a script is paused.
    pub fn save_snapshot_chunk(&mut self, size: usize, cx: HostContext) -> bool {
        if cx.is_script_paused || !self.site.snapshots.is_saving() || !self.wal.has_room() {
            return false;
        }

        self.commit(cx);
        let size = size.max(self.site.store.min_snapshot_chunk());
        self.step(Input::SnapshotWritable(size), cx);
        true
    }

    /// Begins to transfer the leadership of an elected home to a preferred or up-to-date voter, and returns it.
    /// Returns `None` if this site is not the leader, or no voter can take over.
    pub fn transfer_leadership(&mut self, cx: HostContext) -> Option<NodeName> {
        let successor =
            self.drive(|site, wal, effects| site.transfer_leadership(wal, cx.now, effects));
        self.commit(cx);
        successor
    }

    /// Loads the bytes from [`Site::save_orphans`]. Call it before the first link. Returns false if they are corrupt.
    pub fn adopt_orphans(&mut self, bytes: &[u8]) -> bool {
        self.site.adopt_orphans(bytes, &self.wal)
    }

    /// Carries out [`Effect::DropWalBefore`].
    pub fn drop_wal_before(&mut self, position: WalOffset) {
        self.wal.drop_before(position);
    }

    /// Frees all synced frames that are cached in memory. Links can still read them from the WAL's files.
    pub fn purge_frames(&mut self) {
        self.wal.free_frames(WalOffset::MAX);
    }

    /// Returns true if writes must be refused: the disk has an error, the site is a read replica, it
    /// [lacks the shared log](Self::lacks_shared_log), or its [join is pending](Site::pending_join).
    #[inline]
    pub fn refuses_writes(&self) -> bool {
        self.wal.has_error()
            || self.lacks_shared_log()
            || self.site.is_read_replica()
            || self.site.pending_join().is_some()
    }

    /// Returns true if writes are acknowledged by the shared log, and it cannot be reached.
    #[inline]
    pub fn lacks_shared_log(&self) -> bool {
        self.wal.durability() == Durability::SharedLog
            && self.site.shared_log_confirmed_offset().is_none()
    }

    /// Hands the appended frames to the disk, and requests the sync that a sale, a decision, a vote or a barrier waits for.
    fn write(&mut self) {
        let holdback = self.site.replica.holdback();
        let is_urgent = self.has_replies_for_disk() || holdback.has_unwritten_results(&self.wal);
        self.wal.write(is_urgent);

        if holdback.awaits_sync(&self.wal) || self.site.syncs.is_due(&self.wal) {
            self.wal.request_sync();
        }
    }

    fn run_step(&mut self, input: Input<'_>, cx: HostContext) {
        self.drive(|site, wal, effects| site.step(input, wal, cx.now, effects));
    }

    /// Calls a method of the site that has effects, and turns those into actions.
    fn drive<T>(&mut self, call: impl FnOnce(&mut Site, &mut D, &mut Vec<Effect>) -> T) -> T {
        let end = self.wal.end();
        let mut effects = std::mem::take(&mut self.effects);
        let result = call(&mut self.site, &mut self.wal, &mut effects);

        if self.wal.end() != end {
            self.actions.push_back(Action::Progress);
        }
        while let Some(name) = self.site.take_link_to_wake() {
            self.actions.push_back(Action::WakeLink(name));
        }

        for effect in effects.drain(..) {
            if matches!(effect, Effect::Publish { .. }) {
                self.publish_after_results(effect);
            } else {
                self.handle_effect(effect);
            }
        }
        self.effects = effects;
        result
    }

    /// Queues an effect for the runtime, together with its consequences.
    fn handle_effect(&mut self, effect: Effect) {
        let consequence = match &effect {
            Effect::Send(name, message) if Message::is_urgent(message.piece_at(0)) => {
                Some(Action::WakeLink(*name))
            }
            Effect::Subscribers(name, _) => Some(Action::WakeLink(*name)),
            Effect::Snapshot(SnapshotStep::Begin) => Some(Action::Commit),
            Effect::Confirmed => {
                self.release_replies();
                self.free_frames();
                None
            }
            Effect::DropWalBefore(position) => {
                self.assert_droppable(*position);
                None
            }
            _ => None,
        };

        self.actions.push_back(Action::Effect(effect));
        self.actions.extend(consequence);
    }

    /// Frees the cached frames that all linked sites have. Unlinked sites later get them from the WAL's files.
    fn free_frames(&mut self) {
        let linked = self.site.peers().filter(|(_, peer)| peer.is_linked());
        let needed = linked.map(|(_, peer)| peer.confirmed_offset()).min();
        self.wal.free_frames(needed.unwrap_or(WalOffset::MAX));
    }
}
