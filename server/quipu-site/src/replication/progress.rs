//! The selection of frames to send to each peer.
//!
//! Every site keeps a WAL: the frames that it made or received, in the order in which it learned them. This
//! order is causal, so a site sends its WAL to each peer in order and skips what it has. Two rules apply:
//!
//! - **A site's own frames go out at once**, to every peer.
//! - **Frames of others are passed on only if the peer still lacks them after a while.** Normally their
//!   authors deliver them. If a link is cut, they arrive through a third site.
//!   An elected home waits for these frames, so [`Sender`] has exceptions.
//!
//! A frame can therefore arrive before one that its author had seen. The receiver keeps it until the missing
//! one arrives. Peers report regularly what they have, and which heartbeat they last received. Frames that a
//! peer lacks despite a later heartbeat were lost, and are sent again. Duplicates are ignored.

use quipu_crdt::{Lattice, NodeName, ReplicaId};
use quipu_store::{ELECTED, Frame, Version};
use tracing::debug;

use crate::protocol::{MonotonicTime, WalOffset};
use crate::wal::{Entry, Wal};

/// Time that a peer has to get a frame from its author and to report that in a regular heartbeat, before others
/// pass it on, in milliseconds.
const RELAY_AFTER: u64 = 400;

/// Time for which a peer may lack the same first frame, before everything that it lacks is sent again, in milliseconds.
const RESEND_AFTER: u64 = 1500;

/// Bytes in flight that add a millisecond to [`RESEND_AFTER`]. A peer confirms only written frames.
const BYTES_PER_MS: u64 = 10_000;

/// Number of bytes in flight to a peer at which sending pauses.
const WINDOW: usize = 4 << 20;

/// Maximum number of frames that one call reads, so that the caller can do other work.
const MAX_READS: usize = 1000;

/// A frame that is read from a file counts as one more for each this many bytes.
const BYTES_PER_READ: u64 = 4 << 10;

/// Returns the part of [`MAX_READS`] that the entry at a position uses.
fn cost_of(position: WalOffset, entry: &Entry<'_>) -> usize {
    // Only the frames in memory have a time.
    if entry.since != MonotonicTime::ZERO {
        return 1;
    }
    let bytes = entry
        .next
        .since(position)
        .max(entry.frame.bytes.len() as u64);
    usize::try_from(1 + bytes / BYTES_PER_READ).unwrap_or(MAX_READS)
}

/// The site that sends frames to a peer.
#[derive(Clone, Copy)]
pub(crate) struct Sender<'a> {
    pub(crate) name: NodeName,
    /// The WAL position up to which the site's own frames may be sent.
    pub(crate) until: WalOffset,
    /// True if the elected home's committed frames are sent at once, like own frames, because the peer does not get
    /// them as Raft entries.
    pub(crate) sends_group_frames: bool,
    /// The authors whose frames are passed on at once, because the peer has no link to them.
    pub(crate) urgent: &'a [NodeName],
}

impl Sender<'_> {
    /// Returns true if the frames of `author` are sent like this site's own.
    fn owns(&self, author: NodeName) -> bool {
        author == self.name || self.sends_group_frames && author.as_str() == ELECTED
    }
}

/// The frames that one peer has, and those that were sent to it.
#[derive(Clone, Debug, Default)]
pub(crate) struct FrameProgress {
    /// The id that the peer writes as. It changes at each start of the peer.
    incarnation: Option<ReplicaId>,
    version: Version,
    /// The peer has every frame before this position.
    confirmed: WalOffset,
    /// Own frames before this position were sent.
    next_own: WalOffset,
    /// Frames of others before this position were sent, or the peer had them.
    next_relayed: WalOffset,
    /// The bytes that were sent since the peer's version last advanced.
    in_flight: usize,
    /// The confirmed position at the latest [`FrameProgress::send_due`]. The *awaited* frame begins there.
    awaited: WalOffset,
    /// The time from which [`RESEND_AFTER`] counts for that frame. Other changes that the peer gains, such as its own
    /// writes, do not restart it.
    last_progress: MonotonicTime,
    /// True once that frame was sent, and has left the link's queue.
    is_dequeued: bool,
    /// The time at which frames were last sent.
    sent: MonotonicTime,
    /// The awaited frame counts as lost only once the peer has received a heartbeat that was sent after this time.
    in_transit: MonotonicTime,
    /// The time at which this site sent the latest heartbeat that the peer has received.
    arrived: MonotonicTime,
    /// The latest call of [`FrameProgress::send_due`] has read [`MAX_READS`] frames, and there may be more to send.
    is_reading: bool,
    /// The first frame that the peer lacked at the latest check.
    first_missing: Option<FirstMissingFrame>,
}

/// The header of a frame in the WAL. Every heartbeat is compared with it, and rereading a frame is slow.
#[derive(Clone, Debug)]
struct FirstMissingFrame {
    position: WalOffset,
    next: WalOffset,
    /// The time at which the frame was added to the WAL.
    since: MonotonicTime,
    /// The frame's author, and the sequence number of its last change.
    last: (ReplicaId, u64),
    /// The changes that the frame builds on.
    needs: Vec<(ReplicaId, u64)>,
}

impl FrameProgress {
    /// Records the version that the peer reports. `peer` is the id that it writes as. `arrived` is the time of this
    /// site's latest heartbeat that had arrived there, or 0. The clock of this site measures all times, and never goes
    /// back.
    ///
    /// A new incarnation of the peer resets all progress, including the confirmed position.
    pub(crate) fn record_version(
        &mut self,
        peer: ReplicaId,
        version: &Version,
        arrived: MonotonicTime,
    ) {
        if self.incarnation != Some(peer) {
            // After a start the peer may have less than before.
            *self = Self {
                incarnation: Some(peer),
                ..Self::default()
            };
        }

        self.arrived = self.arrived.max(arrived);
        if !self.version.includes(version) {
            self.version.join(version);
            self.in_flight = 0;
        }
    }

    /// Makes the next [`Self::send_due`] resend everything that the peer has not confirmed, as on a new link.
    pub(crate) const fn rewind(&mut self) {
        self.next_own = self.confirmed;
        self.next_relayed = self.confirmed;
        self.in_flight = 0;
        self.is_dequeued = false;
    }

    /// Records that frames are still queued on the link. Heartbeats overtake queued frames, so they do not prove a
    /// loss.
    pub(crate) const fn on_queued(&mut self, now: MonotonicTime) {
        self.sent = now;
        if !self.is_dequeued {
            self.in_transit = now;
            self.last_progress = now;
        }
    }

    /// Returns all changes that the peer has reported.
    pub(crate) const fn version(&self) -> &Version {
        &self.version
    }

    /// Returns the time at which this site sent the latest heartbeat that the peer has received.
    pub(crate) const fn arrived(&self) -> MonotonicTime {
        self.arrived
    }

    /// Returns the time at which the first frame that the peer lacks was added to the WAL, if that frame was found.
    pub(crate) fn missing_since(&self) -> Option<MonotonicTime> {
        let first = self.first_missing.as_ref()?;
        (first.position == self.confirmed).then_some(first.since)
    }

    /// Records that the peer has every frame before a position.
    pub(crate) fn confirm_up_to(&mut self, position: WalOffset) {
        self.confirmed = self.confirmed.max(position);
    }

    /// Returns the position before which the peer has every frame.
    pub(crate) const fn confirmed_offset(&self) -> WalOffset {
        self.confirmed
    }

    /// Returns true if the latest [`FrameProgress::send_due`] stopped at its read limit, so the next should follow at
    /// once.
    pub(crate) const fn is_reading(&self) -> bool {
        self.is_reading
    }

    /// Passes the frames to `send` that are to be sent now: at most `limit` bytes and one frame more. Returns
    /// their size. The link's queue must have no earlier frames.
    ///
    /// # Errors
    /// [`UnreadableFrame`] if a frame in the WAL cannot be read. Frames before the WAL's beginning are skipped.
    pub(crate) fn send_due(
        &mut self,
        wal: &mut dyn Wal,
        me: Sender<'_>,
        now: MonotonicTime,
        limit: usize,
        send: &mut impl FnMut(&Frame),
    ) -> Result<usize, UnreadableFrame> {
        let mut reads_left = self.skip_confirmed(wal)?;
        assert!(
            me.until <= wal.end(),
            "frames up to {} may be sent, but the WAL ends at {}",
            me.until,
            wal.end()
        );

        self.rewind_if_lost(wal.end(), now);
        self.next_own = self.next_own.max(self.confirmed);
        self.next_relayed = self.next_relayed.max(self.confirmed);
        self.is_dequeued = self.next_own.min(self.next_relayed) > self.confirmed;

        let mut size = 0;
        while size < limit && self.in_flight + size < WINDOW {
            let Some(frame) = self.next_frame(wal, me, now, &mut reads_left)? else {
                break;
            };
            size += frame.bytes.len();
            send(frame);
        }

        if size > 0 {
            self.on_queued(now);
        }
        self.in_flight += size;
        self.is_reading = reads_left == 0;
        if self.is_reading && size == 0 {
            // The peer cannot make progress until the scan finds a frame to send. Without this reset, the scan could
            // time out and restart forever.
            self.last_progress = now;
        }
        Ok(size)
    }

    /// Rewinds if the peer has lacked the awaited frame for too long, although a later heartbeat has reached it. The WAL
    /// ends at `end`.
    fn rewind_if_lost(&mut self, end: WalOffset, now: MonotonicTime) {
        let timeout = RESEND_AFTER + self.in_flight as u64 / BYTES_PER_MS;
        if self.awaited != self.confirmed || self.confirmed == end {
            self.awaited = self.confirmed;
            self.last_progress = now;
            self.in_transit = self.sent;
        } else if now.since(self.last_progress) >= timeout && self.arrived > self.in_transit {
            debug!(peer = ?self.incarnation, from = %self.confirmed, "resending unconfirmed frames");
            self.rewind();
            self.last_progress = now;
        }
    }

    /// Advances the confirmed position over the frames that the peer has. Returns what is left of [`MAX_READS`].
    ///
    /// Frames before the beginning of the WAL count as confirmed. See [`Self::lacks_trimmed_changes`].
    ///
    /// # Errors
    /// [`UnreadableFrame`] if the peer may lack a frame that cannot be read.
    pub(crate) fn skip_confirmed(&mut self, wal: &mut dyn Wal) -> Result<usize, UnreadableFrame> {
        self.confirmed = self.confirmed.max(wal.begin());
        let mut reads_left = MAX_READS;
        while reads_left > 0
            && let Some((after, cost)) = self.after_confirmed(wal)?
        {
            assert!(
                after > self.confirmed,
                "the frame at {} ends at {after}",
                self.confirmed
            );
            self.confirmed = after;
            reads_left = reads_left.saturating_sub(cost);
        }

        // `WAIT` counts on this position, and the WAL is deleted up to it.
        assert!(
            self.confirmed <= wal.end(),
            "a peer has the WAL up to {}, which ends at {}",
            self.confirmed,
            wal.end()
        );
        Ok(reads_left)
    }

    /// Returns the next frame to send, in the order of the WAL. Only own frames overtake those that are not overdue
    /// yet. In any other order, a backlog could fill the window with frames that wait for unsent ones.
    fn next_frame<'a>(
        &mut self,
        wal: &'a mut dyn Wal,
        me: Sender<'_>,
        now: MonotonicTime,
        reads_left: &mut usize,
    ) -> Result<Option<&'a Frame>, UnreadableFrame> {
        let mut can_relay = true;
        while *reads_left > 0 {
            let relayed = Some(self.next_relayed).filter(|at| can_relay && *at < wal.end());
            let own = Some(self.next_own).filter(|at| *at < me.until);
            let Some(at) = relayed.into_iter().chain(own).min() else {
                break;
            };

            let entry = wal.skim(at).ok_or(UnreadableFrame)?;
            *reads_left = reads_left.saturating_sub(cost_of(at, &entry));
            let Entry { frame, since, next } = entry;
            let author = frame.incarnation.node;
            let is_missing = self.lacks(&(frame.incarnation, frame.last));

            let mut is_due = false;
            if own == Some(at) {
                self.next_own = next;
                is_due = is_missing && me.owns(author);
            }
            if relayed == Some(at) {
                let is_wanted = is_missing && author != me.name && !is_due;
                if is_wanted && now.since(since) < RELAY_AFTER && !me.urgent.contains(&author) {
                    can_relay = false;
                } else {
                    self.next_relayed = next;
                    is_due |= is_wanted;
                }
            }

            if is_due {
                return Ok(Some(wal.read(at).ok_or(UnreadableFrame)?.frame));
            }
        }
        Ok(None)
    }

    /// Returns the position after the frame at `confirmed` and its [cost](cost_of), if the peer has that frame.
    /// Otherwise caches its header.
    fn after_confirmed(
        &mut self,
        wal: &mut dyn Wal,
    ) -> Result<Option<(WalOffset, usize)>, UnreadableFrame> {
        let position = self.confirmed;
        if position >= wal.end() {
            return Ok(None);
        }

        if let Some(first_missing) = &self.first_missing
            && first_missing.position == position
        {
            return Ok((!self.lacks(&first_missing.last)).then_some((first_missing.next, 1)));
        }

        let entry @ Entry { frame, since, next } = wal.skim(position).ok_or(UnreadableFrame)?;
        if !self.lacks(&(frame.incarnation, frame.last)) {
            return Ok(Some((next, cost_of(position, &entry))));
        }

        // The WAL holds only valid frames.
        let mut needs = frame.seen().unwrap_or_default();
        needs.push((frame.incarnation, frame.first - 1));
        self.first_missing = Some(FirstMissingFrame {
            position,
            next,
            since,
            last: (frame.incarnation, frame.last),
            needs,
        });
        Ok(None)
    }

    /// Returns true if the peer lacks a change from before the WAL's beginning. The peer cannot apply later changes
    /// until another site supplies that one. `version` is this site's version.
    pub(crate) fn lacks_trimmed_changes(&self, wal: &dyn Wal, version: &Version) -> bool {
        if self.incarnation.is_none() {
            return false;
        }
        if self.confirmed >= wal.end() {
            return !self.version.includes(version);
        }
        // The peer has all earlier frames of the WAL, so whatever else this frame builds on is older.
        let Some(first_missing) = &self.first_missing else {
            return false;
        };
        first_missing.position == self.confirmed
            && self.lacks(&first_missing.last)
            && first_missing.needs.iter().any(|change| self.lacks(change))
    }

    fn lacks(&self, (incarnation, number): &(ReplicaId, u64)) -> bool {
        self.version.of(*incarnation) < *number
    }
}

/// A frame that a peer may lack cannot be read from the WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnreadableFrame;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestWal, store, write};

    /// The WAL of paris, and the progress of tokyo in it.
    #[derive(Default)]
    struct Link {
        wal: TestWal,
        peer: FrameProgress,
    }

    impl Link {
        fn with_frames(count: usize) -> Self {
            let mut link = Self::default();
            let mut store = store("paris", 1);
            for _ in 0..count {
                link.wal
                    .append(write(&mut store, "INCR k").remove(0), MonotonicTime::ZERO);
            }
            link
        }

        /// Receives a heartbeat of a peer that has this many frames.
        fn receive_report(&mut self, frames: usize, arrived: u64) {
            let last = self.wal.memory.frames[..frames].last();
            let version = last
                .map(|(frame, _)| Version::up_to(frame.incarnation, frame.last))
                .unwrap_or_default();
            self.peer.record_version(
                ReplicaId::new("tokyo".into(), 1),
                &version,
                MonotonicTime(arrived),
            );
        }

        fn send(&mut self, now: u64) -> usize {
            let mut sent = 0;
            let own = Sender {
                name: "paris".into(),
                until: self.wal.end(),
                sends_group_frames: false,
                urgent: &[],
            };
            self.peer
                .send_due(
                    &mut self.wal,
                    own,
                    MonotonicTime(now),
                    usize::MAX,
                    &mut |_| {
                        sent += 1;
                    },
                )
                .unwrap();
            sent
        }
    }

    #[test]
    fn a_frame_is_sent_once_however_long_it_takes_and_again_if_it_was_lost() {
        let mut link = Link::with_frames(1);
        let mut call = |now: u64, arrived: u64| {
            link.receive_report(0, arrived);
            link.send(now)
        };
        // Heartbeats that were sent after the frame arrive after it.
        assert_eq!(
            (1..600).map(|tenth| call(100 * tenth, 100)).sum::<usize>(),
            1
        );
        assert_eq!(call(60_000, 59_900), 1);
    }

    #[test]
    fn a_lost_frame_is_sent_again_however_busy_both_sites_are() {
        for has_backlogs in [false, true] {
            let mut link = Link::default();
            let mut paris = store("paris", 1);
            let tokyo = ReplicaId::new("tokyo".into(), 1);

            let sends_again = |tick: &u64| {
                let now = MonotonicTime(100 * tick);
                let frame = write(&mut paris, "INCR k").remove(0);
                link.wal.append(frame, now);
                let own_writes = Version::up_to(tokyo, *tick);
                link.peer
                    .record_version(tokyo, &own_writes, now.before(100));

                let sent = link.send(now.0);
                if has_backlogs {
                    link.peer.on_queued(now);
                }
                sent > 1
            };
            assert_eq!((1..100).find(sends_again), Some(1 + RESEND_AFTER / 100));
        }
    }

    #[test]
    fn a_frame_that_heartbeats_overtake_is_neither_sent_nor_read_again() {
        let mut link = Link::with_frames(1);
        link.receive_report(0, 0);
        assert_eq!(link.send(100), 1);
        link.wal.reads = 0;
        for now in (200..=60_000).step_by(100) {
            link.peer.on_queued(MonotonicTime(now));
            link.receive_report(0, now);
            link.peer.skip_confirmed(&mut link.wal).unwrap();
        }
        assert_eq!((link.send(70_000), link.wal.reads), (0, 0));
    }

    #[test]
    fn a_long_wal_is_read_in_parts_without_waiting_between_them() {
        let mut link = Link::with_frames(3 * MAX_READS);
        link.receive_report(3 * MAX_READS, 0);
        let mut calls = 1;
        while link.send(1) > 0 || link.peer.is_reading() {
            calls += 1;
        }
        assert_eq!((link.peer.confirmed_offset(), calls), (link.wal.end(), 4));
        assert!(link.wal.reads < 4 * MAX_READS, "{} reads", link.wal.reads);
    }

    #[test]
    fn one_call_reads_only_a_few_megabytes_of_large_frames() {
        let mut link = Link::default();
        let mut store = store("paris", 1);
        let command = format!("SET k {}", "v".repeat(1 << 20));
        for _ in 0..10 {
            link.wal
                .append(write(&mut store, &command).remove(0), MonotonicTime::ZERO);
        }

        link.receive_report(10, 0);
        assert_eq!((link.send(1), link.wal.reads), (0, 4));
        assert!(link.peer.is_reading());
    }

    #[test]
    fn a_slow_search_of_a_long_wal_does_not_begin_again() {
        let mut link = Link::with_frames(20 * MAX_READS);
        assert!((1..100).any(|call| {
            link.receive_report(0, 200 * call);
            link.send(200 * call) > 0
        }));
    }

    #[test]
    fn after_a_new_connection_only_frames_that_the_peer_may_lack_are_read() {
        let mut link = Link::with_frames(100);
        link.receive_report(90, 0);
        assert_eq!(link.send(1), 10);
        link.wal.reads = 0;
        link.peer.rewind();
        link.receive_report(90, 0);
        assert_eq!(link.send(2), 10);
        assert!(link.wal.reads < 50, "{} reads", link.wal.reads);
    }
}
