//! The rule that chooses a site's time.
//!
//! A *host clock* is the wall clock of a site's machine. A clock is described by its offset from this site's monotonic
//! clock. A correct clock's offset is constant.
//!
//! - **A host clock that jumps is ignored at once.** The site's time advances by the monotonic clock.
//! - **A jump is a correction if the hosts of all linked sites agree with it**, and these sites are a majority. If
//!   all of their clocks have jumped, the new time must also last for [`JUMP_TIMEOUT`].
//! - **The time of a majority wins.** Each site votes with its host clock, or with its own time after a jump.
//! - **Without a majority, the most [trusted](Trust) time wins**, then the earliest, which is safe for TTLs.
//!
//! A clock that has jumped does not count towards the majority, because hosts that share a time server jump together.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quipu_crdt::NodeName;

use crate::protocol::{MAX_CLOCK_SKEW, MonotonicTime, Now, Trust, WallTime};

/// Largest difference between two clocks that agree, in milliseconds.
pub(super) const MAX_SKEW: i128 = MAX_CLOCK_SKEW as i128;

/// Largest gap between the time of a site that ignores its host clock and the time that it follows, in ms.
const MAX_DRIFT: i128 = 1000;

/// Time after which a jump of all host clocks counts as a correction, in milliseconds.
pub(super) const JUMP_TIMEOUT: u64 = 60_000;

/// The tolerated drift of the host clock: one millisecond in this many. Faster drift adds up, and counts as a jump
/// once the sum exceeds [`MAX_SKEW`].
const SLEW: u64 = 100;

/// The lower and upper bound of an offset. They differ by the round-trip time of the measurement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) min: i128,
    pub(super) max: i128,
}

/// One site's clocks, as they count in the vote about the time. This is unrelated to Raft's voters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Voter {
    /// The time that the site uses.
    pub(super) time: Span,
    pub(super) host: Span,
    pub(super) has_jumped: bool,
    /// True if the site ignores its host clock.
    pub(super) is_wrong: bool,
    pub(super) trust: Trust,
}

/// The clocks of this site and of the linked sites.
#[derive(Debug, Default)]
pub(super) struct Vote {
    /// The monotonic clock at the latest reading.
    pub(super) monotonic: MonotonicTime,
    /// The offset of the host clock.
    pub(super) host: i128,
    /// That offset without the recent small jumps. It follows `host` at the rate [`SLEW`].
    anchor: i128,
    /// The offset of the site's time, while the host clock is ignored.
    pub(super) override_offset: Option<i128>,
    /// The monotonic clock at the host clock's latest jump, unless that was undone or accepted.
    pub(super) jumped_at: Option<MonotonicTime>,
    pub(super) trust: Trust,
    /// The number of other members.
    pub(super) members: usize,
    pub(super) peers: BTreeMap<NodeName, Voter>,
}

impl Span {
    const fn exact(offset: i128) -> Self {
        Self {
            min: offset,
            max: offset,
        }
    }

    /// Returns the least possible difference between two offsets.
    pub(super) fn distance(self, other: Self) -> i128 {
        (self.min - other.max).max(other.min - self.max).max(0)
    }

    /// Intersects this measurement with an earlier one. If they do not overlap, the clock has changed, and the
    /// earlier one is ignored.
    pub(super) fn intersect(self, earlier: Self) -> Self {
        let both = Self {
            min: self.min.max(earlier.min),
            max: self.max.min(earlier.max),
        };
        if both.min <= both.max { both } else { self }
    }
}

impl Voter {
    /// Returns the clock that the site votes for: its host's, unless that has jumped.
    const fn vote(&self) -> Span {
        if self.has_jumped {
            self.time
        } else {
            self.host
        }
    }
}

impl Vote {
    pub(super) fn new(now: Now, trust: Trust, members: usize) -> Self {
        let host = offset(now.wall, now.monotonic);
        Self {
            monotonic: now.monotonic,
            host,
            anchor: host,
            trust,
            members,
            ..Self::default()
        }
    }

    /// Records a reading of the host's clocks, and begins to ignore the wall clock if it has jumped. Returns true if it
    /// has moved noticeably, so that the time must be chosen again.
    #[inline]
    pub(super) fn read(&mut self, now: Now) -> bool {
        let slew = i128::from((now.monotonic.0 / SLEW).saturating_sub(self.monotonic.0 / SLEW));
        self.anchor += (self.host - self.anchor).clamp(-slew, slew);
        let before = std::mem::replace(&mut self.host, offset(now.wall, now.monotonic));
        self.monotonic = now.monotonic;

        let step = (self.host - before).abs();
        let sum = (self.host - self.anchor).abs();
        if step.max(sum) > MAX_SKEW {
            self.override_offset
                .get_or_insert(if step > MAX_SKEW { before } else { self.anchor });
            self.jumped_at = Some(now.monotonic);
            self.anchor = self.host;
            return true;
        }
        step > MAX_DRIFT
    }

    /// Decides whether to use the host clock, and which time to keep otherwise. The trust becomes `Confirmed` if a
    /// peer's time agrees with the result.
    pub(super) fn decide(&mut self) {
        // Hysteresis: without it, a clock near the limit would flap between used and ignored.
        let limit = if self.override_offset.is_some() {
            MAX_SKEW / 2
        } else {
            MAX_SKEW
        };

        let is_undone = self.jumped_at.is_some() && (self.host - self.offset()).abs() <= limit;
        if is_undone || self.is_corrected(limit) {
            self.jumped_at = None;
            self.override_offset = None;
        }

        let winner = self.winner(limit);
        if self.jumped_at.is_none() && winner.distance(Span::exact(self.host)) <= limit {
            self.override_offset = None;
        } else if self
            .override_offset
            .is_none_or(|used| winner.distance(Span::exact(used)) > MAX_DRIFT)
        {
            self.override_offset = Some(winner.min);
        }

        if self.peers.values().any(|peer| !self.differs(peer.time)) {
            self.trust = Trust::Confirmed;
        }
    }

    /// Returns the offset of the site's time.
    #[inline]
    pub(super) fn offset(&self) -> i128 {
        self.override_offset.unwrap_or(self.host)
    }

    /// Returns true if a clock certainly differs too much from the site's time.
    pub(super) fn differs(&self, clock: Span) -> bool {
        clock.distance(Span::exact(self.offset())) > MAX_SKEW
    }

    /// Returns true if the host clock has jumped to the right time.
    fn is_corrected(&self, limit: i128) -> bool {
        let Some(jumped_at) = self.jumped_at else {
            return false;
        };
        let agrees =
            |peer: &Voter| (peer.host.max - self.host).max(self.host - peer.host.min) <= limit;
        let has_lasted = self.monotonic.since(jumped_at) >= JUMP_TIMEOUT;
        self.peers.len() + 1 >= self.majority()
            && self.peers.values().all(agrees)
            && (has_lasted || self.peers.values().any(|peer| !peer.has_jumped))
    }

    /// Returns the time of the cluster: the time of a majority, or else the most trusted time.
    fn winner(&self, limit: i128) -> Span {
        let me = Voter {
            time: Span::exact(self.offset()),
            host: Span::exact(self.host),
            has_jumped: self.jumped_at.is_some(),
            is_wrong: self.override_offset.is_some(),
            trust: self.trust,
        };
        let voters = || std::iter::once(&me).chain(self.peers.values());
        let support = |vote: Span| {
            voters()
                .filter(|voter| voter.vote().distance(vote) <= limit)
                .count()
        };

        let elected = voters()
            .map(Voter::vote)
            .find(|vote| support(*vote) >= self.majority());
        if let Some(vote) = elected {
            return vote;
        }

        let most_trusted = voters().min_by_key(|voter| (Reverse(voter.trust), voter.time.max));
        most_trusted.unwrap_or(&me).time
    }

    /// Returns the number of votes that are a majority. A site that is joining is linked, but not a member yet.
    fn majority(&self) -> usize {
        self.members.max(self.peers.len()).div_ceil(2) + 1
    }
}

/// Returns the offset of a clock that shows `time` at `monotonic`.
#[inline]
pub(super) fn offset(time: WallTime, monotonic: MonotonicTime) -> i128 {
    i128::from(time.0) - i128::from(monotonic.0)
}
