//! Two clocks. Locks expire by the *group's clock*, which is the leader's wall clock minus a lag. Timeouts use the
//! site's uptime.
//!
//! A new leader chooses its lag so that it continues the previous leader's clock. The lag must never grow within a
//! term, because voters remember the smallest lag of each term. A leader that needs a larger lag begins a new term.
//!
//! If the lag exceeds 50 ms, the leader extends the locks by it in one entry, and then sets it to zero. Otherwise lags
//! would accumulate, and local reads would see new TTLs end early. It removes a smaller lag gradually.

use std::collections::BTreeMap;

use crate::protocol::{MAX_CLOCK_SKEW, MonotonicTime, Now, WallTime};

use quipu_store::Term;

/// The number of terms whose clocks are remembered.
const MAX_TERMS: usize = 16;

/// The number of heartbeats after which older samples begin to expire, because clocks drift.
const WINDOW: u32 = 64;

/// The longest usual time between two ticks, in milliseconds.
const MAX_TICK: u64 = 150;

/// The clocks of recent leaders, relative to this site's wall clock.
///
/// A new leader's clock must not be ahead of its predecessor's, or a lock would expire early. The *lag* of a leader's
/// clock is the time by which it is behind this site's wall clock. The timestamp in a message is a lower bound on the
/// sender's clock, so each message gives an upper bound on the lag. The smallest of these bounds overestimates the
/// lag by only one message delay.
#[derive(Debug, Default)]
pub(super) struct GroupClock {
    terms: BTreeMap<Term, LagSamples>,
}

/// The smallest lags in the current and the previous window, in milliseconds.
#[derive(Debug)]
struct LagSamples {
    current: i64,
    previous: i64,
    heartbeats: u32,
}

impl GroupClock {
    /// Records that the clock of a term's leader has reached `time`.
    pub(super) fn observe(&mut self, term: Term, time: WallTime, now: Now) {
        let lag = difference(now.wall, time);
        match self.terms.get_mut(&term) {
            Some(samples) => samples.current = samples.current.min(lag),
            None => self.set(term, lag),
        }
    }

    /// Records the timestamp of a heartbeat. Other timestamps can be old, so only heartbeats make earlier samples
    /// expire.
    pub(super) fn observe_heartbeat(&mut self, term: Term, time: WallTime, now: Now) {
        if let Some(samples) = self.terms.get_mut(&term) {
            samples.heartbeats += 1;
            if samples.heartbeats == WINDOW {
                *samples = LagSamples {
                    current: i64::MAX,
                    previous: samples.current,
                    heartbeats: 0,
                };
            }
        }

        self.observe(term, time, now);
    }

    /// Replaces the samples of a term with one known lag.
    pub(super) fn set(&mut self, term: Term, lag: i64) {
        self.terms.insert(
            term,
            LagSamples {
                current: lag,
                previous: lag,
                heartbeats: 0,
            },
        );
        if self.terms.len() > MAX_TERMS {
            self.terms.pop_first();
        }
    }

    /// Returns the smallest recent bound of the lag of a term's leader, in milliseconds.
    pub(super) fn lag(&self, term: Term) -> Option<i64> {
        self.terms
            .get(&term)
            .map(|samples| samples.current.min(samples.previous))
    }

    /// Returns a lower bound of the clock of a term's leader.
    pub(super) fn time(&self, term: Term, now: Now) -> Option<WallTime> {
        self.lag(term)
            .map(|lag| WallTime(now.wall.0.saturating_add_signed(lag.saturating_neg())))
    }

    /// Returns the lag that a new leader must use if its last entry is from `term`. The lag is never negative, so the
    /// group's clock is never ahead of the leader's wall clock. It is at most `MAX_CLOCK_SKEW`, which is also the lag
    /// after a leader whose clock is unknown.
    pub(super) fn lag_after(&self, term: Term) -> u64 {
        match self.lag(term) {
            Some(lag) => u64::try_from(lag).unwrap_or(0).min(MAX_CLOCK_SKEW),
            // The log is empty, so no lock can expire early.
            None if term == Term::default() => 0,
            // Nothing is known about the previous leader's clock, so assume the worst.
            None => MAX_CLOCK_SKEW,
        }
    }
}

/// Returns `left - right` in milliseconds, saturating.
fn difference(left: WallTime, right: WallTime) -> i64 {
    left.0
        .checked_signed_diff(right.0)
        .unwrap_or(if left > right { i64::MAX } else { i64::MIN })
}

/// The time for which this site has been running, in milliseconds.
///
/// A stall of the process counts for at most `max_step`. Heartbeats wait unread during a stall, and their senders
/// must not time out because of that.
pub(super) struct Uptime {
    now: u64,
    monotonic: MonotonicTime,
    max_step: u64,
}

impl Uptime {
    pub(super) fn new(now: Now, timeout: u64) -> Self {
        Self {
            now: 0,
            monotonic: now.monotonic,
            max_step: MAX_TICK.max(timeout / 4),
        }
    }

    pub(super) fn advance(&mut self, now: Now) {
        self.now += now.monotonic.since(self.monotonic).min(self.max_step);
        self.monotonic = now.monotonic;
    }

    pub(super) const fn now(&self) -> u64 {
        self.now
    }
}
