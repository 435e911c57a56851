//! The site's time: the evidence that the clock gets, and the consequences of its decisions.

use quipu_crdt::NodeName;

use super::Site;
use crate::clock::{ClockState, Due};
use crate::protocol::{MAX_CLOCK_SKEW, Now, Reading};
use crate::replica::members;

impl Site {
    /// Sets the store's time for the next commands. A world with real clocks calls this before the first step, and before each batch
    /// of commands. Until the first call, the site takes the wall clock as it is.
    #[inline]
    pub fn set_time(&mut self, now: Now) {
        if !self.replica.clock.is_started() {
            self.start_clock(now);
        }
        let now = self.read_clock(now);
        self.store.set_time(now.wall);
    }

    /// Tells the site whether its world has a connection to another one. On a slow link, the handshake alone takes seconds.
    pub const fn expect_link(&mut self, is_connected: bool) {
        self.replica.clock.expect_link(is_connected);
    }

    /// Takes the states at which the site has begun or ceased to ignore its host's clock.
    pub fn take_clock_events(&mut self) -> Vec<ClockState> {
        self.replica.clock.take_events()
    }

    /// Returns true while the site waits for the clock of another one. Its world must hold back the commands of clients.
    #[inline]
    pub const fn is_clock_unverified(&self) -> bool {
        self.replica.clock.is_unverified()
    }

    /// Returns the state of the site's clock.
    pub const fn clock(&self) -> ClockState {
        self.replica.clock.state()
    }

    /// Returns true if the host clock of a linked site is known to be wrong.
    pub fn has_wrong_clock(&self, name: NodeName) -> bool {
        self.replica.clock.is_wrong(name)
    }

    /// Takes a reading of the host's clocks, and returns it with the site's time in place of the wall clock.
    #[inline]
    pub(super) fn read_clock(&mut self, now: Now) -> Now {
        if let Some(due) = self.replica.clock.read(now) {
            self.decide_time(due);
        }
        self.replica.clock.correct(now)
    }

    pub(super) fn tick_clock(&mut self, others: &[NodeName]) {
        let is_member = !self.only_reads();
        if self.replica.clock.set_members(if is_member { others.len() } else { 0 }) {
            self.membership.dial_soon();
        }
        let is_new = is_member && self.is_loading();
        if let Some(due) = self.replica.clock.tick(is_new) {
            self.decide_time(due);
        }
    }

    pub(super) fn receive_reading(&mut self, name: NodeName, reading: Reading) {
        if let Some(due) = self.replica.clock.receive(name, reading) {
            self.peers.update(name, |peer| peer.note_time(reading.time));
            self.decide_time(due);
        }
    }

    #[cold]
    fn start_clock(&mut self, now: Now) {
        let members = if self.only_reads() { 0 } else { members::others(&self.store).len() };
        let is_new = self.is_loading() && !self.only_reads();
        self.replica.clock.start(now, members, self.store.latest_write(), is_new);
    }

    #[cold]
    fn decide_time(&mut self, due: Due) {
        let Self { store, replica, peers, snapshots, .. } = self;
        let was_unverified = replica.clock.is_unverified();
        if was_unverified {
            let is_alone = members::others(store).is_empty();
            replica.clock.verify(replica.is_loading(), is_alone, peers.linked().next().is_some());
        }
        if let Some((now, has_jumped)) = replica.clock.decide(due) {
            if store.now() > now.saturating_add(MAX_CLOCK_SKEW) {
                store.set_time_back(now);
                // The latest snapshot can have the wrong time, and a start would begin with it.
                if !replica.is_loading() {
                    snapshots.request();
                }
            }
            if has_jumped || was_unverified {
                store.set_time(now);
                peers.restart_absences(store.now());
            }
            if was_unverified {
                replica.register(store);
            }
        }
        let own = replica.clock.state().error.map(|_| store.id().node);
        store.peers.note_wrong_clocks(
            peers.linked_names().filter(|name| !replica.clock.is_right(*name)).chain(own).collect(),
        );
    }
}
