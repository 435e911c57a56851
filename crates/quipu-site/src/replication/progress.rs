//! The selection of frames to send to each peer.
//!
//! Every site keeps a WAL: the frames that it made or received, in the order in which it learned them. This order is
//! causal, so a site sends its WAL to each peer in order and leaves out what the peer has. Two rules apply:
//!
//! - **A site's own frames go out at once**, to every peer.
//! - **Frames of others are passed on only if the peer still lacks them after a while.** Normally their authors deliver
//!   them. If a link is cut, they arrive through a third site.
//!
//! A frame can therefore arrive before one that its author had seen. The receiver keeps it until the missing one arrives.
//! Peers report regularly what they have, and which heartbeat they last received. Frames that a peer lacks although it has
//! received a later heartbeat were lost, and are sent again. Duplicates are ignored.

use quipu_crdt::{Lattice, NodeName, ReplicaId, VersionVector};
use quipu_store::Frame;

use crate::wal::{Entry, Wal};

/// Time that a peer has to get a frame from its author before others pass it on, in milliseconds.
const PASS_ON_AFTER: u64 = 300;

/// Time without progress of a peer after which everything that it lacks is sent again, in milliseconds.
const AGAIN_AFTER: u64 = 1500;

/// Bytes in flight that add a millisecond to [`AGAIN_AFTER`]. A peer confirms a frame only once it has applied and written it.
const BYTES_PER_MS: u64 = 10_000;

/// Number of bytes in flight to a peer at which sending pauses.
const WINDOW: usize = 4 << 20;

/// Maximum number of frames that one call reads, so that the caller can do other work.
const STEPS: usize = 1000;

/// The frames that one peer has, and those that were sent to it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    /// The id that the peer writes as. It changes at each start of the peer.
    incarnation: Option<ReplicaId>,
    version: VersionVector,
    /// The peer has every frame before this position.
    known: u64,
    /// Own frames before this position were sent.
    own: u64,
    /// Frames of others before this position were sent, or the peer had them.
    others: u64,
    on_the_way: usize,
    /// The time of the peer's last progress.
    heard: u64,
    /// The time at which frames were last sent.
    sent: u64,
    /// Frames can only be lost if a heartbeat that was sent after this time has arrived.
    in_transit: u64,
    /// The time of the latest heartbeat that has arrived at the peer.
    arrived: u64,
    /// The latest call of [`Progress::next`] has read [`STEPS`] frames, and there may be more to send.
    is_reading: bool,
    /// The first frame that the peer lacked at the latest look.
    lacked: Option<Lacked>,
}

/// The header of a frame in the WAL. Every heartbeat is compared with it, and a large frame would take long to read again.
#[derive(Clone, Debug)]
struct Lacked {
    position: u64,
    next: u64,
    last: (ReplicaId, u64),
    /// The changes that the frame builds on.
    needs: Vec<(ReplicaId, u64)>,
}

impl Progress {
    /// Records the version that the peer reports at the time `now`, in milliseconds. `incarnation` is the id that it writes
    /// as. `arrived` is the time of this site's latest heartbeat that had arrived there, or 0. The clock of this site
    /// measures all times, and never goes back.
    pub(crate) fn has(&mut self, incarnation: ReplicaId, version: &VersionVector, arrived: u64, now: u64) {
        if self.incarnation != Some(incarnation) {
            // After a start the peer may have less than before.
            *self = Self { incarnation: Some(incarnation), ..Self::default() };
        }
        self.arrived = self.arrived.max(arrived);
        if !self.version.includes(version) {
            self.version.join(version);
            self.heard = now;
            self.on_the_way = 0;
            self.in_transit = self.sent;
        }
    }

    /// Prepares for a new connection to the peer. What was on its way over the previous one may be lost.
    pub(crate) const fn reconnect(&mut self) {
        (self.own, self.others, self.on_the_way) = (self.known, self.known, 0);
    }

    /// Notes that frames still wait in the link. Heartbeats overtake them, and so do not show that they are lost.
    pub(crate) const fn note_queued(&mut self, now: u64) {
        (self.sent, self.in_transit, self.heard) = (now, now, now);
    }

    /// Returns all changes that the peer has reported.
    pub(crate) const fn version(&self) -> &VersionVector {
        &self.version
    }

    /// Notes that the peer has every frame before a position.
    pub(crate) fn pass(&mut self, position: u64) {
        self.known = self.known.max(position);
    }

    /// The peer has every frame before this position.
    pub(crate) const fn known(&self) -> u64 {
        self.known
    }

    /// Returns true if the next call of [`Progress::next`] should not wait for news.
    pub(crate) const fn is_reading(&self) -> bool {
        self.is_reading
    }

    /// Passes the frames to `send` that are to be sent now: at most `limit` bytes and one frame more. `me` is the name of
    /// this site, whose own frames may be sent up to the position `until`. Returns the size of these frames.
    ///
    /// # Errors
    /// [`Forgotten`] if the peer lacks a frame that the WAL no longer has.
    pub(crate) fn next(
        &mut self,
        wal: &mut impl Wal,
        me: (NodeName, u64),
        now: u64,
        limit: usize,
        send: &mut impl FnMut(&Frame),
    ) -> Result<usize, Forgotten> {
        let mut steps = self.pass_known(wal)?;
        let timeout = AGAIN_AFTER + self.on_the_way as u64 / BYTES_PER_MS;
        if self.known == wal.end() {
            self.heard = now;
        } else if now.saturating_sub(self.heard) >= timeout && self.arrived > self.in_transit {
            (self.own, self.others, self.on_the_way, self.heard) = (self.known, self.known, 0, now);
        }
        self.own = self.own.max(self.known);
        self.others = self.others.max(self.known);
        let mut size = 0;
        while size < limit && self.on_the_way + size < WINDOW {
            let Some(frame) = self.next_frame(wal, me, now, &mut steps)? else { break };
            size += frame.bytes.len();
            send(frame);
        }
        if size > 0 {
            if self.on_the_way == 0 {
                self.in_transit = now;
            }
            self.sent = now;
        }
        self.on_the_way += size;
        self.is_reading = steps == 0;
        if self.is_reading && size == 0 {
            // The peer cannot make progress before something is found. Beginning again would then never end.
            self.heard = now;
        }
        Ok(size)
    }

    /// Notes the frames that the peer has. Returns the number of frames that can still be read.
    ///
    /// # Errors
    /// [`Forgotten`] if the peer lacks a frame that the WAL no longer has.
    pub(crate) fn pass_known(&mut self, wal: &mut impl Wal) -> Result<usize, Forgotten> {
        self.known = self.known.max(wal.begin());
        let mut steps = STEPS;
        while steps > 0
            && let Some(after) = self.after_known(wal)?
        {
            self.known = after;
            steps -= 1;
        }
        Ok(steps)
    }

    fn next_frame<'a>(
        &mut self,
        wal: &'a mut impl Wal,
        (me, until): (NodeName, u64),
        now: u64,
        steps: &mut usize,
    ) -> Result<Option<&'a Frame>, Forgotten> {
        while self.others < wal.end() && *steps > 0 {
            *steps -= 1;
            let (at, Entry { frame, since, next }) = (self.others, wal.read(self.others).ok_or(Forgotten)?);
            let is_wanted = frame.incarnation.node != me && !self.has_frame(frame);
            if is_wanted && now.saturating_sub(since) < PASS_ON_AFTER {
                break;
            }
            self.others = next;
            if is_wanted {
                return Ok(wal.read(at).map(|entry| entry.frame));
            }
        }
        while self.own < until && *steps > 0 {
            *steps -= 1;
            let (at, Entry { frame, next, .. }) = (self.own, wal.read(self.own).ok_or(Forgotten)?);
            self.own = next;
            if frame.incarnation.node == me && !self.has_frame(frame) {
                return Ok(wal.read(at).map(|entry| entry.frame));
            }
        }
        Ok(None)
    }

    /// Returns the position after the frame at `known`, if the peer has that frame.
    fn after_known(&mut self, wal: &mut impl Wal) -> Result<Option<u64>, Forgotten> {
        let position = self.known;
        if position >= wal.end() {
            return Ok(None);
        }
        if let Some(lacked) = self.lacked.as_ref().filter(|lacked| lacked.position == position) {
            return Ok((!self.lacks(&lacked.last)).then_some(lacked.next));
        }
        let Entry { frame, next, .. } = wal.read(position).ok_or(Forgotten)?;
        if self.has_frame(frame) {
            return Ok(Some(next));
        }
        // The WAL holds only valid frames.
        let mut needs = frame.seen().unwrap_or_default();
        needs.push((frame.incarnation, frame.first - 1));
        self.lacked = Some(Lacked { position, next, last: (frame.incarnation, frame.last), needs });
        Ok(None)
    }

    /// True if the peer lacks a change from before the WAL's beginning. The peer cannot apply later changes until it
    /// gets that one from another site. `version` is the version of everything up to the WAL's end.
    pub(crate) fn lacks_forgotten(&self, wal: &impl Wal, version: &VersionVector) -> bool {
        if self.incarnation.is_none() {
            return false;
        }
        if self.known >= wal.end() {
            return !self.version.includes(version);
        }
        // The peer has all earlier frames of the WAL, so whatever else this frame builds on is older.
        self.lacked.as_ref().is_some_and(|Lacked { position, last, needs, .. }| {
            *position == self.known && self.lacks(last) && needs.iter().any(|change| self.lacks(change))
        })
    }

    fn lacks(&self, (incarnation, number): &(ReplicaId, u64)) -> bool {
        self.version.of(*incarnation) < *number
    }

    fn has_frame(&self, frame: &Frame) -> bool {
        self.version.of(frame.incarnation) >= frame.last
    }
}

/// A frame that a peer may lack cannot be read from the WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Forgotten;

#[cfg(test)]
mod tests {
    use quipu_store::{Replies, Store};

    use super::*;

    /// A WAL in memory, which counts how often it is read.
    struct Frames {
        frames: Vec<Frame>,
        reads: usize,
    }

    impl Frames {
        /// Returns the WAL of a store with one frame for each number.
        fn new(me: NodeName, count: usize) -> Self {
            let mut store = Store::new(ReplicaId::new(me, 1), 7);
            let mut frame = || {
                store.execute(&[b"INCR", b"k"], &mut Replies::default());
                store.take_frames().next().unwrap()
            };
            Self { frames: (0..count).map(|_| frame()).collect(), reads: 0 }
        }
    }

    impl Wal for Frames {
        fn begin(&self) -> u64 {
            0
        }

        fn end(&self) -> u64 {
            self.frames.len() as u64
        }

        fn read(&mut self, position: u64) -> Option<Entry<'_>> {
            self.reads += 1;
            Some(Entry {
                frame: self.frames.get(usize::try_from(position).ok()?)?,
                since: 0,
                next: position + 1,
            })
        }

        fn append(&mut self, frame: Frame, _: u64) {
            self.frames.push(frame);
        }
    }

    fn sent(peer: &mut Progress, wal: &mut Frames, me: NodeName, now: u64) -> usize {
        let mut sent = 0;
        peer.next(wal, (me, wal.end()), now, usize::MAX, &mut |_| sent += 1).unwrap();
        sent
    }

    #[test]
    fn a_frame_is_sent_once_however_long_it_takes_and_again_if_it_was_lost() {
        let (me, other) = (NodeName::new("paris"), ReplicaId::new(NodeName::new("tokyo"), 1));
        let mut wal = Frames::new(me, 1);
        let (mut peer, nothing) = (Progress::default(), VersionVector::default());
        let mut call = |now: u64, arrived: u64| {
            peer.has(other, &nothing, arrived, now);
            sent(&mut peer, &mut wal, me, now)
        };
        // Heartbeats that were sent after the frame arrive after it.
        let sent: usize = (1..600).map(|tenth| call(100 * tenth, 100)).sum();
        assert_eq!(sent, 1);
        assert_eq!(call(60_000, 59_900), 1);
    }

    #[test]
    fn a_frame_that_heartbeats_overtake_is_neither_sent_nor_read_again() {
        let (me, other) = (NodeName::new("paris"), ReplicaId::new(NodeName::new("tokyo"), 1));
        let (mut wal, mut peer, nothing) =
            (Frames::new(me, 1), Progress::default(), VersionVector::default());
        peer.has(other, &nothing, 0, 100);
        assert_eq!(sent(&mut peer, &mut wal, me, 100), 1);
        wal.reads = 0;
        for now in (200..=60_000).step_by(100) {
            peer.note_queued(now);
            peer.has(other, &nothing, now, now);
            peer.pass_known(&mut wal).unwrap();
        }
        assert_eq!((sent(&mut peer, &mut wal, me, 70_000), wal.reads), (0, 0));
    }

    #[test]
    fn a_long_wal_is_read_in_parts_without_waiting_between_them() {
        let (me, other) = (NodeName::new("paris"), ReplicaId::new(NodeName::new("tokyo"), 1));
        let mut wal = Frames::new(me, 3 * STEPS);
        let last = wal.frames[3 * STEPS - 1].clone();
        let dot = quipu_crdt::Dot::new(last.incarnation, std::num::NonZeroU64::new(last.last).unwrap());
        let mut peer = Progress::default();
        peer.has(other, &VersionVector::up_to(dot), 0, 1);
        let mut calls = 1;
        while sent(&mut peer, &mut wal, me, 1) > 0 || peer.is_reading() {
            calls += 1;
        }
        assert_eq!((peer.known(), calls), (wal.end(), 4));
        assert!(wal.reads < 4 * STEPS, "{} reads", wal.reads);
    }

    #[test]
    fn a_slow_search_of_a_long_wal_does_not_begin_again() {
        let (me, other) = (NodeName::new("paris"), ReplicaId::new(NodeName::new("tokyo"), 1));
        let (mut wal, mut peer) = (Frames::new(me, 20 * STEPS), Progress::default());
        let mut calls = (1..100).map(|call| {
            peer.has(other, &VersionVector::default(), 200 * call, 200 * call);
            sent(&mut peer, &mut wal, me, 200 * call)
        });
        assert!(calls.any(|sent| sent > 0));
    }

    #[test]
    fn after_a_new_connection_only_frames_that_the_peer_may_lack_are_read() {
        let (me, other) = (NodeName::new("paris"), ReplicaId::new(NodeName::new("tokyo"), 1));
        let mut wal = Frames::new(me, 100);
        let last = wal.frames[89].clone();
        let dot = quipu_crdt::Dot::new(last.incarnation, std::num::NonZeroU64::new(last.last).unwrap());
        let version = VersionVector::up_to(dot);
        let mut peer = Progress::default();
        peer.has(other, &version, 0, 1);
        assert_eq!(sent(&mut peer, &mut wal, me, 1), 10);
        wal.reads = 0;
        peer.reconnect();
        peer.has(other, &version, 0, 2);
        assert_eq!(sent(&mut peer, &mut wal, me, 2), 10);
        assert!(wal.reads < 50, "{} reads", wal.reads);
    }
}
