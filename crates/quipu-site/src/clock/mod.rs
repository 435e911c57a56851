//! The site's time: its host's wall clock, unless that is wrong. `clock/rule.rs` decides which clock is wrong.
//!
//! - **Sites compare their clocks by round trips.** A reading says what the receiver's steady clock showed at least when the reading
//!   was made. The delay of a link therefore widens the bounds of a measurement, and never looks like a wrong clock.
//! - **After a start or a long pause, the time is unverified** and stands still until a linked site has told its own. The steady clock
//!   says nothing about a start, and can jump together with the wall clock.

mod rule;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use serde::{Deserialize, Serialize};

use crate::Site;
use crate::protocol::message::Message;
use crate::replication::peer::MAX_CLOCK_SKEW;
use crate::site::{Effect, Now};
use rule::{MAX_SKEW, Rule, Span, Trust, Voter, offset};

/// The first format whose releases know [`Message::Clock`].
const FORMAT: u8 = 6;

/// Longest time between two readings for a linked site, in milliseconds.
const INTERVAL: u64 = 500;

/// Longest time for which a site waits for another one's clock, in milliseconds: without a connection, with one, and after a
/// reading that is either very late or from a clock that is far behind.
const LINK_TIMEOUT: u64 = 2000;
const READING_TIMEOUT: u64 = 15_000;
const ROUND_TRIP_TIMEOUT: u64 = 30_000;

/// Maximum number of changes of the clock's state that wait for the operator's log.
const MAX_EVENTS: usize = 8;

/// The clocks of a site, for another one. Times are in milliseconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Reading {
    /// The sender's steady clock.
    sent: u64,
    /// The least that the receiver's steady clock showed at that moment, or 0 if that is unknown.
    echo: u64,
    /// The time that the sender uses, and its host's wall clock.
    time: u64,
    host: u64,
    has_jumped: bool,
    trust: Trust,
}

/// The state of a site's clock, for the operator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockState {
    /// The time by which the host's clock is ahead, in milliseconds, if the site ignores it.
    pub error: Option<i64>,
    /// The number of times that the site has begun to ignore it.
    pub faults: u64,
}

/// The site's time, and the exchange of readings.
#[derive(Debug, Default)]
pub(crate) struct Clock {
    /// `None` until the first call of [`Site::set_time`].
    rule: Option<Rule>,
    /// The time at which the site's time stands, and the steady clock since which the site waits for a reading.
    unverified: Option<Now>,
    links: BTreeMap<NodeName, Link>,
    /// True while a handshake with another site may be running.
    expects_link: bool,
    state: ClockState,
    events: Vec<ClockState>,
}

/// The exchange of readings with a linked site.
#[derive(Debug, Default)]
struct Link {
    /// The steady clocks of the other site and of this one at the latest reading that has arrived.
    heard: Option<(u64, u64)>,
    /// The steady clock at which the next reading is sent.
    due: u64,
}

impl Site {
    /// Sets the store's time for the next commands. A world with real clocks calls this before the first step, and before each batch
    /// of commands. Until the first call, the site takes the wall clock as it is.
    #[inline]
    pub fn set_time(&mut self, now: Now) {
        if self.clock.rule.is_none() {
            self.start_clock(now);
        }
        let now = self.read_clock(now);
        self.store.set_time(now.wall);
    }

    /// Returns true while the site waits for the clock of another one. Its world must hold back the commands of clients.
    #[inline]
    pub const fn is_clock_unverified(&self) -> bool {
        self.clock.unverified.is_some()
    }

    /// Tells the site whether its world has a connection to another one. On a slow link, the handshake alone takes seconds.
    pub const fn expect_link(&mut self, is_connected: bool) {
        self.clock.expects_link = is_connected;
    }

    /// Returns the state of the site's clock.
    pub const fn clock(&self) -> ClockState {
        self.clock.state
    }

    /// Takes the states at which the site has begun or ceased to ignore its host's clock.
    pub fn take_clock_events(&mut self) -> Vec<ClockState> {
        std::mem::take(&mut self.clock.events)
    }

    /// Returns true if the host clock of a linked site is known to be wrong.
    pub fn has_wrong_clock(&self, name: NodeName) -> bool {
        let is_wrong =
            |rule: &Rule| rule.peers.get(&name).is_some_and(|peer| peer.is_wrong || rule.differs(peer.time));
        self.clock.rule.as_ref().is_some_and(is_wrong)
    }

    /// Returns true if a linked site may become a home: its clock was compared, and is right.
    pub(crate) fn has_right_clock(&self, name: NodeName) -> bool {
        let is_compared = self.clock.rule.as_ref().is_none_or(|rule| rule.peers.contains_key(&name));
        is_compared && !self.has_wrong_clock(name)
    }

    /// Takes a reading of the host's clocks, and returns it with the site's time in place of the wall clock.
    #[inline]
    pub(crate) fn read_clock(&mut self, now: Now) -> Now {
        let Some(rule) = &mut self.clock.rule else { return now };
        let (steady, before) = (rule.steady, rule.offset());
        let has_moved = rule.read(now);
        if now.steady.saturating_sub(steady) > MAX_CLOCK_SKEW && rule.members > 0 {
            rule.peers.clear();
            self.clock.links.clear();
            let wall = self.clock.unverified.map_or_else(|| time(before, steady), |since| since.wall);
            self.clock.unverified = Some(Now { wall, steady: now.steady });
        }
        if has_moved || self.is_clock_unverified() {
            self.decide_time(before);
        }
        let wall = self.clock.rule.as_ref().map_or(now.wall, |rule| time(rule.offset(), now.steady));
        Now { wall: self.clock.unverified.map_or(wall, |since| since.wall), steady: now.steady }
    }

    /// Does the periodic work.
    pub(crate) fn tend_clock(&mut self, others: &[NodeName]) {
        let members = if self.only_reads() { 0 } else { others.len() };
        let is_new = self.is_loading() && self.clock.links.is_empty() && !self.only_reads();
        let Some(rule) = &mut self.clock.rule else { return };
        if std::mem::replace(&mut rule.members, members) == 0
            && members > 0
            && self.clock.unverified.is_some()
        {
            // The members have become known with the content, and clients wait for their clocks.
            self.next_dial = 0;
        }
        let before = rule.offset();
        if is_new {
            let now = Now { wall: time(before, rule.steady), steady: rule.steady };
            self.clock.unverified.get_or_insert(now);
        }
        self.decide_time(before);
    }

    /// Sends a reading to a linked site, if one is due.
    pub(crate) fn send_clock(&mut self, name: NodeName, out: &mut Vec<Effect>) {
        let reads = self.peer(name).is_some_and(|peer| peer.is_linked() && peer.reads() >= FORMAT);
        let Some(rule) = self.clock.rule.as_ref().filter(|_| reads && self.settings.format >= FORMAT) else {
            return;
        };
        let (link, sent) = (self.clock.links.entry(name).or_default(), rule.steady);
        if sent < link.due {
            return;
        }
        link.due = sent + if self.clock.unverified.is_some() { INTERVAL / 10 } else { INTERVAL };
        let reading = Reading {
            sent,
            echo: link.heard.map_or(0, |(theirs, ours)| theirs.saturating_add(sent.saturating_sub(ours))),
            time: time(rule.offset(), sent),
            host: time(rule.host, sent),
            has_jumped: rule.jumped.is_some(),
            trust: rule.trust,
        };
        out.push(Effect::Send(name, Message::Clock(reading).encode()));
    }

    /// Receives the clocks in a heartbeat. They count if the site sends no readings, and thus always uses its host clock.
    pub(crate) fn hear_time(&mut self, name: NodeName, time: u64, sent: u64, echo: u64) {
        if self.peer(name).is_some_and(|peer| peer.reads().min(self.settings.format) < FORMAT) {
            let trust = Trust::Unconfirmed;
            self.hear_clock(name, Reading { sent, echo, time, host: time, has_jumped: false, trust });
        }
    }

    /// Receives a reading of a linked site.
    pub(crate) fn hear_clock(&mut self, name: NodeName, reading: Reading) {
        let Some(rule) = &mut self.clock.rule else { return };
        let Reading { sent, echo, time, host, has_jumped, trust } = reading;
        let link = self.clock.links.entry(name).or_default();
        if link.heard.is_some_and(|(latest, _)| sent < latest) {
            return;
        }
        if link.heard.replace((sent, rule.steady)).is_none() || echo == 0 {
            link.due = 0;
        }
        // An echo can be too late, because steady clocks run at slightly different rates.
        let echo = Some(echo.min(rule.steady)).filter(|echo| *echo > 0);
        let is_fresh =
            echo.is_some_and(|echo| self.clock.unverified.is_none_or(|since| echo >= since.steady));
        let before = rule.offset();
        // Only a round trip tells a clock that is behind from a message that is late.
        if !is_fresh && offset(time, rule.steady) < before - MAX_SKEW {
            return;
        }
        let span = |time| {
            let min = offset(time, rule.steady);
            Span { min, max: echo.map_or(min + MAX_SKEW, |echo| offset(time, echo)) }
        };
        let mut voter =
            Voter { time: span(time), host: span(host), has_jumped, is_wrong: time != host, trust };
        if let Some(earlier) = rule.peers.get(&name) {
            (voter.time, voter.host) = (voter.time.within(earlier.time), voter.host.within(earlier.host));
        }
        rule.peers.insert(name, voter);
        // Later messages about absent members would seem outdated if the site's time has gone back.
        if let Some(peer) =
            self.peers.get_mut(&name).filter(|peer| peer.away.0 > time.saturating_add(MAX_CLOCK_SKEW))
        {
            peer.away = (0, BTreeMap::new());
        }
        self.decide_time(before);
    }

    /// Forgets the clocks of a site whose link has ended.
    pub(crate) fn unlink_clock(&mut self, name: NodeName) {
        self.clock.links.remove(&name);
        if let Some(rule) = &mut self.clock.rule {
            rule.peers.remove(&name);
        }
    }

    #[cold]
    fn start_clock(&mut self, now: Now) {
        let members = if self.only_reads() { 0 } else { self.others().len() };
        let (written, is_new) = (self.store.latest_write(), self.is_loading() && !self.only_reads());
        let trust = match members {
            0 if !is_new => Trust::Confirmed,
            _ if is_new || written > now.wall.saturating_add(MAX_CLOCK_SKEW) => Trust::Doubtful,
            _ => Trust::Unconfirmed,
        };
        // After a quick restart, the WAL shows that the clock has not jumped.
        let is_verified =
            trust == Trust::Confirmed || !is_new && written.abs_diff(now.wall) <= MAX_CLOCK_SKEW;
        self.clock.unverified = Some(now).filter(|_| !is_verified);
        self.clock.rule = Some(Rule::new(now, trust, members));
    }

    /// Chooses the site's time, whose offset was `before`, and draws the consequences.
    #[cold]
    fn decide_time(&mut self, before: i128) {
        let was_unverified = self.is_clock_unverified();
        self.verify_clock();
        let Some(rule) = &mut self.clock.rule else { return };
        rule.decide();
        let (now, has_moved) = (time(rule.offset(), rule.steady), (rule.offset() - before).abs() > MAX_SKEW);
        let error = rule.kept.map(|kept| saturated(rule.host - kept));
        self.clock.note(error);
        if !self.is_clock_unverified() {
            if self.store.now() > now.saturating_add(MAX_CLOCK_SKEW) {
                self.store.set_time_back(now);
                // The latest snapshot can have the wrong time, and a start would begin with it.
                if !self.is_loading() {
                    self.snapshots.want();
                }
            }
            if has_moved || was_unverified {
                self.store.set_time(now);
                self.restart_absences();
            }
            if was_unverified && !self.is_loading() {
                self.introduce();
            }
        }
        let linked = self.peers().filter(|(_, peer)| peer.is_linked()).map(|(name, _)| name);
        let unfit = linked.filter(|name| !self.has_right_clock(*name)).chain(error.map(|_| self.name()));
        self.store.note_wrong_clocks(unfit.collect());
    }

    /// Ends the wait for another site's clock if one has arrived, or none can be expected.
    fn verify_clock(&mut self) {
        if self.clock.unverified.is_none() {
            return;
        }
        let (is_loading, is_alone) = (self.is_loading(), self.others().is_empty());
        let is_linked = self.clock.expects_link || self.peers().any(|(_, peer)| peer.is_linked());
        let (Some(rule), Some(since)) = (&mut self.clock.rule, &mut self.clock.unverified) else { return };
        let timeout = match is_linked {
            true if self.clock.links.values().any(|link| link.heard.is_some()) => ROUND_TRIP_TIMEOUT,
            true => READING_TIMEOUT,
            false => LINK_TIMEOUT,
        };
        if !rule.peers.is_empty() {
            self.clock.unverified = None;
        } else if is_loading {
            since.steady = rule.steady;
        } else if is_alone {
            (rule.trust, self.clock.unverified) = (Trust::Confirmed, None);
        } else if rule.steady.saturating_sub(since.steady) >= timeout {
            self.clock.unverified = None;
        }
    }

    /// Lets the absence of members begin now, because earlier times are from another clock.
    fn restart_absences(&mut self) {
        let now = self.store.now();
        self.started = self.started.map(|_| now);
        for peer in self.peers.values_mut() {
            peer.unlinked = peer.unlinked.map(|_| now);
        }
    }
}

impl Clock {
    /// Notes the error of the host clock. The linked sites and the operator learn at once if it is ignored or used again.
    fn note(&mut self, error: Option<i64>) {
        if std::mem::replace(&mut self.state.error, error).is_some() == error.is_some() {
            return;
        }
        self.state.faults += u64::from(error.is_some());
        self.links.values_mut().for_each(|link| link.due = 0);
        if self.events.len() == MAX_EVENTS {
            self.events.remove(0);
        }
        self.events.push(self.state);
    }
}

/// Returns what a clock with this offset shows at `steady`.
#[inline]
fn time(offset: i128, steady: u64) -> u64 {
    u64::try_from((offset + i128::from(steady)).max(0)).unwrap_or(u64::MAX)
}

fn saturated(millis: i128) -> i64 {
    i64::try_from(millis).unwrap_or(if millis < 0 { i64::MIN } else { i64::MAX })
}
