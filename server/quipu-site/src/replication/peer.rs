//! The replication state of one peer. It records heartbeats, and sends either frames or a snapshot.
//!
//! In the comments of this file, "the site" is that peer.

use std::collections::BTreeMap;

use quipu_crdt::{Lattice, NodeName, ReplicaId};
use quipu_store::{Frame, Store, Version};

use super::disk_reports::DiskReports;
use super::heartbeats::{Heartbeat, Heartbeats};
use super::progress::{FrameProgress, Sender};
use super::transfer::Transfer;
use crate::protocol::{
    CLOCKS_DIFFER, CatchUp, DiskReport, Effect, Hello, IN_SYNC, LinkStatus, MAX_CLOCK_SKEW,
    Message, MonotonicTime, RESUME_TIMEOUT, Role, TransferId, TransferStatus, WalOffset,
};
use crate::replica::Cx;

/// Time for which a peer may lack changes that the WAL no longer has, before it is sent a snapshot, in milliseconds.
/// A third site may supply the changes meanwhile.
const GAP_TIMEOUT: u64 = 2000;

/// Time after which a peer that has not repeated its [`Message::Absent`] is linked to all members, in milliseconds.
const ABSENT_TTL: u64 = 1000;

/// The age from which the first frame that a newly linked peer lacks belongs to a backlog, in milliseconds.
const BACKLOG_AGE: u64 = 1000;

/// The state of another site, as far as it is known.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Peer {
    is_linked: bool,
    /// True if frames reach the site through the shared log.
    pub(super) is_on_shared_log: bool,
    /// The incarnation that the site writes as.
    incarnation: Option<ReplicaId>,
    /// The incarnation that began the link. A snapshot replaces it, maybe before slower handshakes end.
    linked_as: Option<ReplicaId>,
    newest_format: u8,
    /// The site's directory id, if the site can vote.
    voter_directory: Option<u64>,
    progress: FrameProgress,
    /// The site has every frame before this position. A change emits [`Effect::Confirmed`].
    confirmed: WalOffset,
    /// The first WAL position that the peer may lack after a power cut, or may have lacked at a `FLUSHALL`.
    needed: WalOffset,
    /// A version that the peer has reported, and its confirmed position at that time. `needed` advances to that
    /// position once the peer has that version on disk, and this site has it too, with any flush that the peer made.
    reached: Option<(Version, WalOffset)>,
    /// This site's wall clock at the peer's latest heartbeat.
    last_seen: u64,
    /// The peer's monotonic clock in its latest heartbeat on this link, or 0.
    arrived: MonotonicTime,
    /// The peer's wall clock in the heartbeat that reported `version`.
    time: u64,
    /// The version of the latest heartbeat of which all changes are known here.
    pub(super) version: Version,
    /// A later version with its time, which replaces the two above once its changes have arrived. While the peer keeps
    /// writing, each of its heartbeats is ahead of its frames.
    next_version: Option<(Version, u64)>,
    disk_reports: DiskReports,
    /// The part of `version` that both sites had on disk at the latest tick.
    pub(super) durable: Version,
    /// The state of the link's heartbeats, while there is a link.
    pub(super) heartbeats: Option<Heartbeats>,
    /// True once a heartbeat has come over this link.
    has_heartbeat: bool,
    /// The offers and requests in the peer's latest heartbeat.
    status: LinkStatus,
    /// The data that this site offers the peer.
    offer: Option<CatchUp>,
    /// The number of the latest request for a snapshot that was served on this link.
    served: u64,
    /// True if the site has linked without any data, and has not been sent any.
    is_empty: bool,
    /// True from the beginning of a link, or the site's latest snapshot, until it lacks only few or recent frames.
    is_catching_up: bool,
    was_in_sync: bool,
    /// True once this site has had all changes of a heartbeat on this link.
    has_caught_up: bool,
    is_idle: bool,
    backlog: Backlog,
    pub(super) unlinked_at: Option<u64>,
    /// The peer's latest [`Message::Absent`]: its time, and the time since which each member is absent.
    absent: (u64, BTreeMap<NodeName, u64>),
    transfer: Option<Transfer>,
    /// The time until which the transfer and the WAL are kept without a link. It is set from the beginning of a
    /// transfer until the site has caught up.
    awaited_until: Option<MonotonicTime>,
    /// The version at which the latest snapshot for the site began. No gap is detected until the site reports it.
    snapshot_version: Version,
    /// The end of the WAL when that snapshot began.
    snapshot_until: Option<WalOffset>,
    /// The time since which the site lacks changes that the WAL no longer has. 0 skips the wait for a snapshot.
    gap: Option<MonotonicTime>,
    /// An end of the WAL, and this site's version then. It reveals a gap even if the peer never has the latest frame.
    checkpoint: (WalOffset, Version),
    /// The number of the latest [`Message::ReadKeys`] that the site was sent.
    pub(super) read_keys: u64,
}

/// The [traffic classes](crate::Class) that have messages queued on a link. The site adds no messages to these
/// classes, but still sends heartbeats.
#[derive(Clone, Copy, Debug, Default)]
pub struct Backlog {
    /// True if frames or parts of a snapshot wait.
    pub has_data: bool,
    /// True if requests wait.
    pub has_requests: bool,
}

impl Peer {
    /// Returns true while the site is linked.
    pub const fn is_linked(&self) -> bool {
        self.is_linked
    }

    /// Returns the WAL position before which the site has confirmed every frame.
    pub const fn confirmed_offset(&self) -> WalOffset {
        self.confirmed
    }

    /// Returns the wall clock at the site's latest heartbeat.
    pub const fn last_seen(&self) -> u64 {
        self.last_seen
    }

    /// Returns the newest format that the site can read.
    pub const fn newest_format(&self) -> u8 {
        self.newest_format
    }

    /// Returns true if no data could be sent to the site at the latest [`Writable`](crate::Input::Writable), because
    /// there was none or the link had a backlog.
    pub const fn is_idle(&self) -> bool {
        self.is_idle
    }

    /// Returns all changes that the site has reported, once a heartbeat has come over its present link.
    pub const fn latest_report(&self) -> Option<&Version> {
        if self.is_linked && self.arrived.0 > 0 {
            Some(self.reported())
        } else {
            None
        }
    }

    /// Returns the site's directory id, if the site can vote.
    pub(crate) const fn voter_directory(&self) -> Option<u64> {
        self.voter_directory
    }

    /// Returns true if `incarnation` is the site's current one.
    pub(crate) fn writes_as(&self, incarnation: ReplicaId) -> bool {
        self.incarnation == Some(incarnation)
    }

    /// Returns true if `incarnation` belongs to this peer, and not to another process with the same name.
    pub(super) fn has_incarnation(&self, incarnation: ReplicaId) -> bool {
        self.writes_as(incarnation) || self.linked_as == Some(incarnation)
    }

    /// Returns all changes that the site has reported.
    pub(crate) const fn reported(&self) -> &Version {
        self.progress.version()
    }

    /// Returns the version of the latest heartbeat whose changes have all arrived here.
    pub(crate) const fn version(&self) -> &Version {
        &self.version
    }

    /// Returns the peer's clock at the latest heartbeat whose changes have all arrived here. The peer has hidden all
    /// keys that expired by then.
    pub(crate) const fn time(&self) -> u64 {
        self.time
    }

    /// Returns the site's monotonic clock in the latest heartbeat over this link, or 0.
    pub(crate) const fn arrived(&self) -> MonotonicTime {
        self.arrived
    }

    /// Returns true if the two sites have been in sync at some time since this site's start: a heartbeat has reported
    /// all that this site had at its start, and nothing that this site lacked.
    pub(crate) const fn was_in_sync(&self) -> bool {
        self.was_in_sync
    }

    /// Returns true if the sites [were in sync](Self::was_in_sync), and this site has caught up with the peer on their
    /// present link. During an absence, the peer may have dropped frames that this site lacked.
    pub(crate) const fn is_in_sync(&self) -> bool {
        self.was_in_sync && self.has_caught_up
    }

    /// Returns true if the site offers a backlog of frames, and this site has not caught up with it on their link.
    pub(crate) fn offers_backlog(&self) -> bool {
        !self.has_caught_up && self.status.offer == Some(CatchUp::Frames)
    }

    /// Returns the time at which the latest link ended.
    pub(crate) const fn unlinked_at(&self) -> Option<u64> {
        self.unlinked_at
    }

    /// Returns the site's latest [`Message::Absent`]: its time, and the members without a link to the site, each with
    /// the time since which the site has sent it nothing.
    pub(crate) const fn absent(&self) -> &(u64, BTreeMap<NodeName, u64>) {
        &self.absent
    }

    pub(crate) const fn backlog(&self) -> Backlog {
        self.backlog
    }

    /// Returns true while the site is sent a snapshot instead of frames.
    pub(crate) fn is_sending_snapshot(&self) -> bool {
        self.transfer.as_ref().is_some_and(Transfer::is_sending)
    }

    /// Returns the offers and requests in the site's latest heartbeat on this link.
    pub(super) fn status(&self) -> Option<LinkStatus> {
        self.has_heartbeat.then_some(self.status)
    }

    /// Returns the site's offer, if it was made after a heartbeat from later than `time` had reached the site.
    pub(super) fn offer_since(&self, time: Option<MonotonicTime>) -> Option<CatchUp> {
        self.status
            .offer
            .filter(|_| Some(self.progress.arrived()) > time)
    }

    /// Marks the site as linked.
    pub(super) fn link(&mut self, hello: &Hello, is_on_shared_log: bool) {
        // The wait for a third site goes on over a new link, because each link may be too short for it.
        if !self.writes_as(hello.incarnation) {
            self.gap = None;
            self.transfer = None;
            self.reached = None;
        }

        self.is_linked = true;
        self.is_on_shared_log = is_on_shared_log;
        self.incarnation = Some(hello.incarnation);
        self.linked_as = self.incarnation;
        self.newest_format = hello.formats.1;
        let can_vote = hello.directory != 0 && hello.role == Role::Voter;
        self.voter_directory = can_vote.then_some(hello.directory);
        self.arrived = MonotonicTime::ZERO;
        self.progress.rewind();
        self.disk_reports.start_over();

        self.is_empty = hello.cluster == 0;
        self.is_catching_up = true;
        self.heartbeats = Some(Heartbeats::new(self.is_empty));
    }

    pub(super) fn unlink(&mut self, time: u64) {
        self.is_linked = false;
        self.unlinked_at = Some(time);
        self.absent = Default::default();
        self.transfer = self.transfer.take().map(Transfer::pause);
        self.forget_snapshot();

        self.next_version = None;
        self.heartbeats = None;
        self.has_heartbeat = false;
        self.has_caught_up = false;
        self.status = LinkStatus::default();
        self.served = 0;
    }

    /// Returns true once a heartbeat has come over the current link.
    pub(crate) const fn has_heartbeat(&self) -> bool {
        self.has_heartbeat
    }

    /// Records that a frame has come from the site, which waits for its confirmation.
    pub(crate) const fn record_frame(&mut self) {
        if let Some(heartbeats) = &mut self.heartbeats {
            heartbeats.record_frame();
        }
    }

    /// Makes the next heartbeat due, for tests whose clocks stand still.
    #[cfg(test)]
    pub(crate) fn hasten_heartbeat(&mut self) {
        self.heartbeats.iter_mut().for_each(Heartbeats::hasten);
    }

    pub(crate) const fn set_backlog(&mut self, backlog: Backlog) {
        self.backlog = backlog;
    }

    /// Sets [`Self::last_seen`], as if a heartbeat had arrived at `time`.
    pub(crate) const fn mark_alive(&mut self, time: u64) {
        self.last_seen = time;
    }

    /// Discards the peer's report of absent members if its clock has jumped back. Newer reports would seem outdated.
    pub(crate) fn on_clock_reading(&mut self, time: u64) {
        if self.absent.0 > time.saturating_add(MAX_CLOCK_SKEW) {
            self.absent = Default::default();
        }
    }

    /// Stores the content of a [`Message::Absent`], unless a later one is known.
    pub(crate) fn record_absent(&mut self, time: u64, members: &[(&str, u64)]) {
        if self.absent.0 <= time {
            self.absent = (
                time,
                members
                    .iter()
                    .map(|(name, since)| (NodeName::new(name), *since))
                    .collect(),
            );
        }
    }

    /// Sends a heartbeat, if one is due. Clients wait for the site to confirm the WAL up to `awaited`.
    pub(super) fn send_heartbeat(
        &mut self,
        name: NodeName,
        request: Option<(CatchUp, u64)>,
        awaited: WalOffset,
        cx: &mut Cx<'_>,
    ) {
        if let Some(heartbeats) = &mut self.heartbeats {
            let status = LinkStatus {
                offer: self.offer,
                request,
                awaits_confirmation: self.confirmed < awaited,
            };
            heartbeats.send(name, status, self.status.awaits_confirmation, cx);
            self.disk_reports.send(name, cx);
        }
    }

    pub(crate) fn record_on_disk(&mut self, report: &DiskReport) {
        self.disk_reports.receive(report);
    }

    /// Returns true unless the site may be a restored one that has not caught up itself.
    pub(crate) fn is_up_to_date(&self) -> bool {
        self.disk_reports.is_up_to_date(self.incarnation)
    }

    /// Returns the changes that the site has on disk.
    fn on_disk(&mut self, store: &Store) -> Version {
        self.disk_reports.version_of(self.incarnation, store)
    }

    /// Recomputes the changes that both sites have on disk. `own` are those of this site.
    pub(super) fn update_durable(&mut self, name: NodeName, store: &Store, own: &Version) {
        let on_both_disks = own.intersection(&self.on_disk(store));
        let has_restarted_unseen = || {
            let mut unreported = store.version().newer_than(&self.version);
            unreported.any(|(author, _)| author.node == name && !self.writes_as(author))
        };

        // A site that has started again may have been restored.
        self.durable = if !self.is_linked && has_restarted_unseen() {
            Version::default()
        } else {
            self.version.intersection(&on_both_disks)
        };
    }

    /// Receives a heartbeat. `at_start` is the version that this site had at its start.
    pub(super) fn receive(
        &mut self,
        name: NodeName,
        heartbeat: Heartbeat,
        at_start: &Version,
        cx: &mut Cx<'_>,
    ) {
        let Heartbeat {
            incarnation,
            version,
            time,
            sent,
            arrived,
            status,
        } = heartbeat;
        self.progress.record_version(incarnation, &version, arrived);

        if !self.writes_as(incarnation) {
            // The site has loaded a snapshot.
            self.is_empty = false;
            self.is_catching_up = true;
            self.next_version = None;
            self.reached = None;
            self.restart_gap();
        }

        // A heartbeat can be overtaken by a later one.
        let mut is_known = false;
        if !self.writes_as(incarnation) || sent >= self.arrived {
            self.has_heartbeat = true;
            self.last_seen = cx.store.now();
            self.arrived = sent;
            self.incarnation = Some(incarnation);
            self.status = status;

            // Cap the time, because the peer would correct a clock that is further ahead.
            let time = time.min((cx.now.wall + MAX_CLOCK_SKEW).0);
            is_known = self.advance_version(version, time, cx.store);
        }

        // Clients in `WAIT` depend on the confirmed position. A read error is left to the next `send_frames`.
        self.skip_confirmed(cx);
        if !is_known {
            return;
        }

        self.has_caught_up = true;
        self.was_in_sync = self.was_in_sync || self.version.includes(at_start);
        let needs_snapshot = self.confirmed < cx.wal.begin();
        if !needs_snapshot && !cx.replica.is_loading() {
            let state = if cx.replica.clock().is_wrong(name) {
                CLOCKS_DIFFER
            } else {
                IN_SYNC
            };
            cx.show_link_state(name, state);
        }
    }

    /// Adopts the version and the time of the latest heartbeat whose changes have all arrived. Returns false if there
    /// is no new one.
    fn advance_version(&mut self, version: Version, time: u64, store: &Store) -> bool {
        // Until the version is here, a later expiry that was set before this time may be missing.
        if store.knows(&version) {
            (self.version, self.time) = (version, time);
            self.next_version = None;
            return true;
        }

        let reached = self
            .next_version
            .take_if(|(earlier, _)| store.knows(earlier));
        self.next_version.get_or_insert((version, time));
        let Some((earlier, earlier_time)) = reached else {
            return false;
        };
        // The peer's clock may have been set back since.
        (self.version, self.time) = (earlier, earlier_time.min(time));
        true
    }

    /// Determines what the site needs to catch up, and begins a snapshot if it has requested one.
    pub(crate) fn update_offer(&mut self, name: NodeName, cx: &mut Cx<'_>) {
        self.offer = None;
        if self.has_open_transfer() {
            // This transfer also answers a repeated request.
            if let Some((CatchUp::Snapshot, number)) = self.status.request {
                self.served = self.served.max(number);
            }
            return;
        }

        // After a snapshot, the site writes as a new incarnation, and its progress starts over.
        if let Some(until) = self.snapshot_until
            && self.has_snapshot()
        {
            self.progress.confirm_up_to(until);
        }
        if self.is_on_shared_log {
            return;
        }

        self.skip_confirmed(cx);
        let needs_snapshot = self.is_empty || self.has_heartbeat && self.update_gap(cx);
        let request = match self.status.request {
            Some((CatchUp::Snapshot, number)) if number > self.served => Some(number),
            _ => None,
        };

        if cx.replica.is_loading() || !needs_snapshot && request.is_none() {
            self.offer = self.update_backlog(cx).then_some(CatchUp::Frames);
        } else if request.is_none() {
            self.offer = Some(CatchUp::Snapshot);
        } else {
            self.served = request.unwrap_or(self.served);
            if self.is_empty {
                self.begin_transfer(cx);
            } else {
                let me = cx.name();
                let reason =
                    format!("{name} lacks changes that the write-ahead log of {me} no longer has");
                self.begin_snapshot(name, &reason, cx);
            }
        }
    }

    /// Returns true while the site is catching up, and lacks many old frames that it can apply.
    fn update_backlog(&mut self, cx: &Cx<'_>) -> bool {
        let is_candidate = self.is_catching_up && self.has_heartbeat && !self.is_empty;
        if !is_candidate || self.lacks_trimmed_changes(cx) {
            return false;
        }

        let size = cx.wal.end().since(self.progress.confirmed_offset());
        let is_recent =
            |since| since != MonotonicTime::ZERO && cx.now.monotonic.since(since) < BACKLOG_AGE;
        self.is_catching_up = size > cx.replica.settings().chunk as u64
            && !self.progress.missing_since().is_some_and(is_recent);
        self.is_catching_up
    }

    /// Returns false while frames would be wasted: it is not known which ones the site lacks, it could not apply them,
    /// or it gets them from another peer.
    fn wants_frames(&self) -> bool {
        let can_apply = self.has_heartbeat
            && !self.has_open_transfer()
            && !self.is_empty
            && self.gap.is_none_or(|since| since == MonotonicTime::ZERO);
        can_apply
            && match self.status.request {
                Some((requested, _)) => requested == CatchUp::Frames,
                None => self.offer.is_none(),
            }
    }

    /// Sends about `room` bytes of the frames that the site lacks, unless the shared log delivers them. Returns false,
    /// and begins a snapshot, if the WAL cannot be read.
    ///
    /// See [`Sender`] for `sends_group_frames`.
    pub(crate) fn send_frames(
        &mut self,
        name: NodeName,
        room: usize,
        sends_group_frames: bool,
        cx: &mut Cx<'_>,
    ) -> bool {
        let me = cx.name();
        // A voter accepts a proposal only with its causal past, so the frames of authors to which it has no link are
        // relayed at once.
        let is_current = self.time < self.absent.0.saturating_add(ABSENT_TTL);
        let urgent: Vec<NodeName> = if is_current && cx.store.homes.raft_group().is_some() {
            self.absent.1.keys().copied().collect()
        } else {
            Vec::new()
        };
        let sender = Sender {
            name: me,
            until: cx.sendable_offset(),
            sends_group_frames,
            urgent: &urgent,
        };

        self.is_idle = true;
        if self.is_on_shared_log {
            self.skip_confirmed(cx);
            return true;
        }
        if self.backlog.has_data {
            self.progress.on_queued(cx.now.monotonic);
            return true;
        }
        if !self.wants_frames() {
            return true;
        }

        let mut send = |frame: &Frame| {
            cx.out
                .push(Effect::Send(name, Message::encode_frame(&frame.bytes)));
        };
        let Ok(size) = self
            .progress
            .send_due(cx.wal, sender, cx.now.monotonic, room, &mut send)
        else {
            if self.has_snapshot() && !cx.replica.is_loading() {
                let reason = format!(
                    "the write-ahead log of {me} cannot be read, and {name} lacks a part of it"
                );
                self.begin_snapshot(name, &reason, cx);
            }
            return false;
        };

        self.is_idle = size == 0 && !self.progress.is_reading();
        self.update_confirmed(cx);
        true
    }

    /// Begins to send a snapshot, and shows both operators the reason.
    pub(crate) fn begin_snapshot(&mut self, name: NodeName, reason: &str, cx: &mut Cx<'_>) {
        let problem = format!("{reason}: it receives a full snapshot");
        cx.send(name, &Message::Problem(&problem));
        cx.show_link_state(name, problem);
        self.gap = None;
        self.begin_transfer(cx);
    }

    /// Sends about `room` bytes of the snapshot, or cancels it if its rest no longer exists.
    pub(crate) fn send_snapshot(&mut self, to: NodeName, room: usize, cx: &mut Cx<'_>) {
        self.is_idle = self.backlog.has_data;
        let Some(transfer) = self.transfer.as_mut().filter(|_| !self.is_idle) else {
            return;
        };

        match transfer.send(to, room, cx) {
            Ok(has_sent) => self.is_idle = !has_sent,
            Err(reason) => {
                cx.show_link_state(to, reason.text);
                cx.send(
                    to,
                    &Message::Transfer(transfer.id(), TransferStatus::Cancelled),
                );
                self.transfer = None;
            }
        }
    }

    /// Handles the site's report about a snapshot that it is sent.
    pub(super) fn receive_transfer_status(
        &mut self,
        name: NodeName,
        id: TransferId,
        status: TransferStatus,
        cx: &mut Cx<'_>,
    ) {
        let transfer = self.transfer.as_mut().filter(|it| it.id() == id);
        match status {
            TransferStatus::Received(offset) => {
                let can_continue = transfer.is_some_and(|it| it.acknowledge(offset));
                if !can_continue {
                    cx.send(name, &Message::Transfer(id, TransferStatus::Cancelled));
                }
            }
            _ if transfer.is_none() => {}
            TransferStatus::Completed => self.complete_transfer(),
            TransferStatus::Dropped | TransferStatus::Cancelled => self.transfer = None,
        }
    }

    /// Stops keeping a transfer and the WAL for a site that has been away for too long.
    pub(super) fn expire_transfer(&mut self, now: MonotonicTime) {
        let has_caught_up = self.is_linked && !self.is_catching_up && self.has_snapshot();
        let needs_backlog = self.is_linked && self.transfer.is_none() && !has_caught_up;
        if self.has_open_transfer() || needs_backlog {
            self.awaited_until = self.awaited_until.and(Some(now + RESUME_TIMEOUT));
        } else if has_caught_up || self.awaited_until.is_none_or(|until| until <= now) {
            self.awaited_until = None;
            self.transfer = None;
        }
    }

    /// Returns true if the site is linked, or has recently lost its link while it caught up from a snapshot.
    pub(super) const fn is_expected(&self) -> bool {
        self.is_linked || self.awaited_until.is_some()
    }

    pub(super) fn transfer_memory(&self) -> usize {
        self.transfer.as_ref().map_or(0, Transfer::memory)
    }

    /// Returns true from the beginning of a snapshot until the site has installed or dropped it, or the link ends.
    pub(crate) fn has_open_transfer(&self) -> bool {
        self.transfer.as_ref().is_some_and(Transfer::is_open)
    }

    fn begin_transfer(&mut self, cx: &mut Cx<'_>) {
        self.transfer = Some(Transfer::new(cx));
        self.awaited_until = Some(cx.now.monotonic + RESUME_TIMEOUT);
        self.is_idle = false;
        self.forget_snapshot();
    }

    /// Begins to wait until the site reports the changes of its snapshot. The WAL is kept as before: the site may
    /// refuse the snapshot, and then needs other frames.
    fn complete_transfer(&mut self) {
        if let Some((version, position)) = self.transfer.take().map(|it| it.head) {
            self.snapshot_version = version;
            self.snapshot_until = Some(position);
            self.is_empty = false;
            self.restart_gap();
        }
    }

    /// Stops waiting for the site to confirm a snapshot, so that it gets another if it lacks changes.
    pub(crate) fn forget_snapshot(&mut self) {
        self.snapshot_version = Version::default();
        self.snapshot_until = None;
    }

    /// Skips the wait for a third site, if the site lacks trimmed changes.
    pub(super) fn hasten_snapshot(&mut self) {
        self.forget_snapshot();
        self.gap = Some(MonotonicTime::ZERO);
    }

    /// Advances and returns the first WAL position that must be kept for the site.
    pub(super) fn update_needed_offset(&mut self, store: &Store) -> WalOffset {
        let (version, known) = self.reached.take().unwrap_or_else(|| {
            (
                self.progress.version().clone(),
                self.progress.confirmed_offset(),
            )
        });
        if store.knows(&version) && self.on_disk(store).includes(&version) {
            self.needed = known;
        } else {
            self.reached = Some((version, known));
        }
        self.needed_offset()
    }

    /// Returns that position as of the latest update.
    pub(super) fn needed_offset(&self) -> WalOffset {
        let transfer = self.transfer.as_ref();
        let for_transfer = transfer.map_or(WalOffset::MAX, Transfer::needed_offset);
        self.needed.min(self.confirmed).min(for_transfer)
    }

    /// Returns true if the site has reported all changes of its latest snapshot, or was sent none.
    fn has_snapshot(&self) -> bool {
        self.reported().includes(&self.snapshot_version)
    }

    /// Tracks for how long the site has lacked changes that the WAL no longer has. Returns true once no third site has
    /// supplied them for [`GAP_TIMEOUT`]. This happens if a site returns after a long time, or from an old backup.
    fn update_gap(&mut self, cx: &Cx<'_>) -> bool {
        if cx.replica.is_loading() {
            self.restart_gap();
            return false;
        }
        let is_committed = cx.store.pending_frames.uncommitted_bytes() == 0;
        if is_committed && self.reported().includes(&self.checkpoint.1) {
            self.checkpoint = (cx.wal.end(), cx.store.version());
        }
        if !self.has_snapshot() || !self.lacks_trimmed_changes(cx) && !self.lacks_checkpoint() {
            self.gap = None;
            return false;
        }

        let since = *self.gap.get_or_insert(cx.now.monotonic);
        cx.now.monotonic.since(since) >= GAP_TIMEOUT
    }

    /// Lets the wait for a third site begin anew, unless it is to be skipped.
    fn restart_gap(&mut self) {
        self.gap.take_if(|since| *since != MonotonicTime::ZERO);
    }

    /// Returns true if the site has all frames before the checkpoint, and still lacks some of its changes.
    fn lacks_checkpoint(&self) -> bool {
        let (position, version) = &self.checkpoint;
        self.progress.confirmed_offset() >= *position && !self.reported().includes(version)
    }

    fn lacks_trimmed_changes(&self, cx: &Cx<'_>) -> bool {
        self.progress
            .lacks_trimmed_changes(cx.wal, &cx.store.version())
    }

    /// Advances the position up to which the site has the WAL.
    fn skip_confirmed(&mut self, cx: &mut Cx<'_>) {
        if self.progress.skip_confirmed(cx.wal).is_ok() {
            self.update_confirmed(cx);
        }
    }

    fn update_confirmed(&mut self, cx: &mut Cx<'_>) {
        // The progress skips the trimmed frames, but `WAIT` must not count a site that lacks them.
        if self.confirmed < cx.wal.begin()
            && (!self.has_heartbeat || self.lacks_trimmed_changes(cx))
        {
            return;
        }

        if self.confirmed != self.progress.confirmed_offset() {
            self.confirmed = self.progress.confirmed_offset();
            cx.out.push(Effect::Confirmed);
        }
    }
}
