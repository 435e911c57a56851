//! Clean stops, in the phases of the server's `lifecycle/stop.rs`. A site that has drained its requests loses no
//! element, whether it is the home or not.

use quipu_site::{Host, Wal as _, WalOffset};

use crate::cluster::Cluster;

/// The time after which a stop that still waits for a linked site is a violation.
const MAX_WAIT: u64 = 60_000;

/// The longest time for which a stop waits for results while their homes are not linked.
const RELINK_TIMEOUT: u64 = 2000;

/// The longest time for which a stop waits for a successor as the leader.
const TRANSFER_TIMEOUT: u64 = 2000;

/// The progress of a clean stop.
#[derive(Clone, Copy)]
pub(super) struct CleanStop {
    phase: Phase,
    /// The time at which the phase began.
    since: u64,
    downtime: Option<u64>,
}

#[derive(Clone, Copy)]
enum Phase {
    /// The site waits for the results of its requests. One of their homes was linked at the time `last_linked`.
    Draining { last_linked: u64 },
    /// The site has handed its homes over, and waits until its peers have its WAL up to `end`.
    HandedOver { end: WalOffset, is_drained: bool },
}

impl Cluster {
    /// Begins a clean stop, after which the site stays down for `downtime` milliseconds.
    pub(crate) fn begin_stop(&mut self, at: usize, downtime: Option<u64>) {
        if self.nemesis.is_stopping(at) {
            return;
        }

        let stop = CleanStop {
            phase: Phase::Draining {
                last_linked: self.now,
            },
            since: self.now,
            downtime,
        };
        self.nemesis.stops.insert(at, stop);
        self.site(at).recall_requests();
        self.wake_links(at, 0);
        self.commit(at);
    }

    /// Continues the clean stop of a site, if it has one.
    pub(crate) fn continue_stop(&mut self, at: usize) {
        let Some(stop) = self.nemesis.stops.get(&at).copied() else {
            return;
        };
        match stop.phase {
            Phase::Draining { last_linked } => self.drain(at, stop, last_linked),
            Phase::HandedOver { end, is_drained } => self.await_peers(at, stop, end, is_drained),
        }
    }

    /// Hands the homes over, once the requests have their results or these can no longer arrive.
    fn drain(&mut self, at: usize, mut stop: CleanStop, mut last_linked: u64) {
        let is_drained = self.site(at).undrained_requests().next().is_none();
        if self
            .site(at)
            .undrained_requests()
            .any(|is_linked| is_linked)
        {
            last_linked = self.now;
        }
        if self.now >= stop.since + MAX_WAIT {
            self.fail(format!("s{at} cannot drain its requests"));
        }

        stop.phase = Phase::Draining { last_linked };
        if is_drained || self.now >= last_linked + RELINK_TIMEOUT {
            let end = self.hand_over(at);
            stop.phase = Phase::HandedOver { end, is_drained };
            stop.since = self.now;
        }
        self.nemesis.stops.insert(at, stop);
    }

    /// Passes the homes or the leadership to another site. Returns the end of the WAL with that change.
    fn hand_over(&mut self, at: usize) -> WalOffset {
        let now = self.clocks(at);
        let site = self.site(at);
        if !site.leadership().is_some_and(|(_, is_leader)| is_leader) {
            site.close_to_requests();
        }

        let successor = site.hand_over(now);
        let successor = successor.or_else(|| self.drive(at, Host::transfer_leadership));
        self.trace(|| format!("s{at} hands over to {successor:?}"));
        self.commit(at);
        self.host(at).wal.end()
    }

    /// Ends the process once its peers have its WAL, and its clients their replies.
    fn await_peers(&mut self, at: usize, stop: CleanStop, end: WalOffset, is_drained: bool) {
        let waited = self.now - stop.since;
        let is_known = self
            .site(at)
            .peers()
            .all(|(_, peer)| !peer.is_linked() || peer.confirmed_offset() >= end);
        if waited >= MAX_WAIT {
            self.fail(format!("s{at} cannot pass its changes on"));
        }

        let awaits_successor = self.leader() == Some(at) && waited < TRANSFER_TIMEOUT;
        if !is_known || awaits_successor {
            return;
        }

        self.trace(|| format!("s{at} has stopped"));
        self.sync(at);
        let killed_pops = self.home_clients.killed_pops;
        self.crash(at, false, stop.downtime);
        if is_drained {
            self.home_clients.killed_pops = killed_pops;
        }
    }
}
