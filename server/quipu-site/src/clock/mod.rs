//! The site's time: its host's wall clock, unless that is wrong. `rule.rs` decides which clock is wrong.
//!
//! A [`Reading`] is a sample of a site's clocks, sent to a linked site. The *offset* of a clock is its time minus this
//! site's monotonic time, in milliseconds.
//!
//! - **Sites compare their clocks by round trips.** A reading carries a lower bound on the receiver's monotonic
//!   clock. Network delay therefore only widens the bounds, and is never mistaken for a wrong clock.
//! - **After a start or a long pause, the time is unverified.** It stands still until a linked site has sent its
//!   time, or the wait times out. The monotonic clock cannot help: it resets at a start, and can jump together with
//!   the wall clock. A site does not wait if it is the only member, or restarts shortly after its last write.
//!
//! A site with a wrong clock keeps serving, and uses its cluster's time. Rejecting commands would turn a wrong clock
//! into an outage. Suspending only the purge would not be enough, because a write replaces a key that seems expired.
//!
//! On Linux, the monotonic clock is `CLOCK_BOOTTIME`, so a suspend does not look like a jump.

mod rule;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use quipu_crdt::NodeName;

use crate::protocol::{MAX_CLOCK_SKEW, MonotonicTime, Now, Reading, Trust, WallTime};
use rule::{MAX_SKEW, Span, Vote, Voter, offset};

/// Longest time between two readings for a linked site, in milliseconds.
const INTERVAL: u64 = 500;

/// Longest wait for another site's clock without a connection, in milliseconds.
const LINK_TIMEOUT: u64 = 2000;

/// Longest wait for another site's clock while there is a connection, in milliseconds.
const READING_TIMEOUT: u64 = 15_000;

/// Longest wait for a round trip after a reading that is either very late or from a clock that is far behind, in
/// milliseconds.
const ROUND_TRIP_TIMEOUT: u64 = 30_000;

/// Maximum number of changes of the clock's state that wait to be logged.
const MAX_EVENTS: usize = 8;

/// The state of a site's clock, for the operator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockState {
    /// The number of milliseconds by which the host clock is ahead (or behind, if negative), while the site ignores it.
    pub error: Option<i64>,
    /// The number of times that the site has begun to ignore it.
    pub faults: u64,
}

/// The source of the site's time. A method that receives new evidence returns a [`Due`], which the caller must pass to
/// [`Clock::decide`].
#[derive(Debug, Default)]
pub(crate) struct Clock {
    /// `None` until [`Clock::start`].
    rule: Option<Vote>,
    /// While the time is unverified: the wall time at which it is frozen, and the monotonic time at which the wait
    /// for a reading began.
    unverified: Option<Now>,
    exchanges: BTreeMap<NodeName, Exchange>,
    /// True while a handshake with another site may be running.
    expects_link: bool,
    state: ClockState,
    events: Vec<ClockState>,
}

/// The exchange of readings with a linked site.
#[derive(Debug, Default)]
struct Exchange {
    /// The sender's and the receiver's monotonic clock at the latest reading that has arrived.
    received: Option<(MonotonicTime, MonotonicTime)>,
    /// The monotonic clock at which the next reading is sent.
    due: MonotonicTime,
}

/// A pending call of [`Clock::decide`], with the offset of the site's time before the new evidence.
#[derive(Clone, Copy)]
pub(crate) struct Due(i128);

impl Clock {
    /// Begins to check the host's clock. `members` is the number of other members, `last_write` is the time of the
    /// latest stored write, and `is_new` is true if the site has no data yet.
    pub(crate) fn start(&mut self, now: Now, members: usize, last_write: WallTime, is_new: bool) {
        let trust = match members {
            0 if !is_new => Trust::Confirmed,
            _ if is_new || last_write > now.wall + MAX_CLOCK_SKEW => Trust::Suspect,
            _ => Trust::Unconfirmed,
        };

        // After a quick restart, the WAL shows that the clock has not jumped.
        let is_verified = trust == Trust::Confirmed
            || !is_new && last_write.0.abs_diff(now.wall.0) <= MAX_CLOCK_SKEW;
        self.unverified = if is_verified { None } else { Some(now) };
        self.rule = Some(Vote::new(now, trust, members));
    }

    /// Records the current time of the host's clocks. Returns a [`Due`] if the wall clock has jumped, or the time is
    /// unverified. After a long pause of the process, the time becomes unverified.
    #[inline]
    pub(crate) fn read(&mut self, now: Now) -> Option<Due> {
        let rule = self.rule.as_mut()?;
        let monotonic = rule.monotonic;
        let before = rule.offset();
        let has_moved = rule.read(now);

        // After a long pause, the earlier comparisons say nothing about the clocks.
        if now.monotonic.since(monotonic) > MAX_CLOCK_SKEW && rule.members > 0 {
            rule.peers.clear();
            self.exchanges.clear();
            let wall = self
                .unverified
                .map_or_else(|| time(before, monotonic), |since| since.wall);
            self.unverified = Some(Now {
                wall,
                monotonic: now.monotonic,
            });
        }
        (has_moved || self.is_unverified()).then_some(Due(before))
    }

    /// Sets the number of other members. Returns true if there were none before, and clients must now wait for their
    /// clocks.
    pub(crate) fn set_members(&mut self, members: usize) -> bool {
        let before = self
            .rule
            .as_mut()
            .map(|rule| std::mem::replace(&mut rule.members, members));
        before == Some(0) && members > 0 && self.is_unverified()
    }

    /// Returns the periodic `Due`, or `None` before the start. Freezes the time of a new site that has no links yet.
    pub(crate) fn tick(&mut self, is_new: bool) -> Option<Due> {
        let rule = self.rule.as_ref()?;
        if is_new && self.exchanges.is_empty() {
            let wall = time(rule.offset(), rule.monotonic);
            self.unverified.get_or_insert(Now {
                wall,
                monotonic: rule.monotonic,
            });
        }
        Some(Due(rule.offset()))
    }

    /// Returns the reading to send to a linked site, if one is due.
    pub(crate) fn next_reading(&mut self, name: NodeName) -> Option<Reading> {
        let rule = self.rule.as_ref()?;
        let sent = rule.monotonic;
        let exchange = self.exchanges.entry(name).or_default();
        if sent < exchange.due {
            return None;
        }

        let interval = if self.unverified.is_some() {
            INTERVAL / 10
        } else {
            INTERVAL
        };
        exchange.due = sent + interval;
        Some(Reading {
            sent,
            echo: exchange
                .received
                .map_or(MonotonicTime::ZERO, |(theirs, ours)| {
                    theirs + sent.since(ours)
                }),
            time: time(rule.offset(), sent),
            host: time(rule.host, sent),
            has_jumped: rule.jumped_at.is_some(),
            trust: rule.trust,
        })
    }

    /// Receives a reading of a linked site. Returns `None` if it is ignored.
    pub(crate) fn receive(&mut self, name: NodeName, reading: Reading) -> Option<Due> {
        let rule = self.rule.as_mut()?;
        let Reading {
            sent,
            echo,
            time,
            host,
            has_jumped,
            trust,
        } = reading;

        let exchange = self.exchanges.entry(name).or_default();
        if exchange.received.is_some_and(|(latest, _)| sent < latest) {
            return None;
        }
        if exchange.received.replace((sent, rule.monotonic)).is_none()
            || echo == MonotonicTime::ZERO
        {
            exchange.due = MonotonicTime::ZERO;
        }

        // `echo`, the lower bound on this site's monotonic clock, can be too high, because monotonic clocks run at
        // slightly different rates.
        let echo = Some(echo.min(rule.monotonic)).filter(|echo| *echo > MonotonicTime::ZERO);
        let is_fresh =
            echo.is_some_and(|echo| self.unverified.is_none_or(|since| echo >= since.monotonic));
        // Only a round trip can distinguish a slow clock from a delayed message.
        if !is_fresh && offset(time, rule.monotonic) < rule.offset() - MAX_SKEW {
            return None;
        }

        let span = |time| {
            let min = offset(time, rule.monotonic);
            Span {
                min,
                max: echo.map_or(min + MAX_SKEW, |echo| offset(time, echo)),
            }
        };
        let mut voter = Voter {
            time: span(time),
            host: span(host),
            has_jumped,
            is_wrong: time != host,
            trust,
        };
        if let Some(earlier) = rule.peers.get(&name) {
            voter.time = voter.time.intersect(earlier.time);
            voter.host = voter.host.intersect(earlier.host);
        }

        rule.peers.insert(name, voter);
        Some(Due(rule.offset()))
    }

    /// Forgets the clocks of a site whose link has ended.
    pub(crate) fn unlink(&mut self, name: NodeName) {
        self.exchanges.remove(&name);
        if let Some(rule) = &mut self.rule {
            rule.peers.remove(&name);
        }
    }

    /// Ends the unverified state if a peer's reading has arrived, the site is the only member, or the wait has timed
    /// out. The timeout does not run while the site is loading.
    pub(crate) fn verify(&mut self, is_loading: bool, is_alone: bool, has_links: bool) {
        let (Some(rule), Some(since)) = (&mut self.rule, &mut self.unverified) else {
            return;
        };

        let timeout = if !has_links && !self.expects_link {
            LINK_TIMEOUT
        } else if self
            .exchanges
            .values()
            .any(|exchange| exchange.received.is_some())
        {
            ROUND_TRIP_TIMEOUT
        } else {
            READING_TIMEOUT
        };

        if !rule.peers.is_empty() {
            self.unverified = None;
        } else if is_loading {
            since.monotonic = rule.monotonic;
        } else if is_alone {
            rule.trust = Trust::Confirmed;
            self.unverified = None;
        } else if rule.monotonic.since(since.monotonic) >= timeout {
            self.unverified = None;
        }
    }

    /// Chooses the site's time. Returns the time and whether it has jumped, or `None` while it is unverified.
    pub(crate) fn decide(&mut self, Due(before): Due) -> Option<(WallTime, bool)> {
        let rule = self.rule.as_mut()?;
        rule.decide();
        let wall = time(rule.offset(), rule.monotonic);
        let has_jumped = (rule.offset() - before).abs() > MAX_SKEW;

        let error = rule.override_offset.map(|used| rule.host - used);
        let error = error
            .map(|lead| i64::try_from(lead).unwrap_or(if lead < 0 { i64::MIN } else { i64::MAX }));
        self.set_error(error);

        if self.is_unverified() {
            None
        } else {
            Some((wall, has_jumped))
        }
    }

    pub(crate) const fn set_link_expected(&mut self, is_connected: bool) {
        self.expects_link = is_connected;
    }

    pub(crate) fn take_events(&mut self) -> Vec<ClockState> {
        std::mem::take(&mut self.events)
    }

    /// Returns the host's clocks with the site's time in place of the wall clock.
    #[inline]
    pub(crate) fn correct(&self, now: Now) -> Now {
        let wall = self
            .rule
            .as_ref()
            .map_or(now.wall, |rule| time(rule.offset(), now.monotonic));
        Now {
            wall: self.unverified.map_or(wall, |since| since.wall),
            ..now
        }
    }

    #[inline]
    pub(crate) const fn is_started(&self) -> bool {
        self.rule.is_some()
    }

    #[inline]
    pub(crate) const fn is_unverified(&self) -> bool {
        self.unverified.is_some()
    }

    pub(crate) const fn state(&self) -> ClockState {
        self.state
    }

    /// Returns true if the host clock of a linked site is known to be wrong.
    pub(crate) fn is_wrong(&self, name: NodeName) -> bool {
        let Some(rule) = &self.rule else { return false };
        rule.peers
            .get(&name)
            .is_some_and(|peer| peer.is_wrong || rule.differs(peer.time))
    }

    /// Returns true if a linked site may become a home: its clock was compared, and is right. Before
    /// [`Clock::start`], it is true for every site.
    pub(crate) fn is_right(&self, name: NodeName) -> bool {
        self.rule
            .as_ref()
            .is_none_or(|rule| rule.peers.contains_key(&name))
            && !self.is_wrong(name)
    }

    /// Records the host clock's error. Peers and the operator learn at once if it is ignored or used again.
    fn set_error(&mut self, error: Option<i64>) {
        if std::mem::replace(&mut self.state.error, error).is_some() == error.is_some() {
            return;
        }

        self.state.faults += u64::from(error.is_some());
        for exchange in self.exchanges.values_mut() {
            exchange.due = MonotonicTime::ZERO;
        }
        if self.events.len() == MAX_EVENTS {
            self.events.remove(0);
        }
        self.events.push(self.state);
    }
}

/// Returns what a clock with this offset shows at `monotonic`.
#[inline]
fn time(offset: i128, monotonic: MonotonicTime) -> WallTime {
    WallTime(u64::try_from((offset + i128::from(monotonic.0)).max(0)).unwrap_or(u64::MAX))
}
