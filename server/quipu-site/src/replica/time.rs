//! Connects the [`Clock`] to the store: passes it readings, and sets the store's time when it chooses another clock.
//!
//! A *reading* is the value of a site's clocks, which linked sites exchange. The time is *unverified* while the site
//! waits for a peer's reading. A [`Due`] means that the caller must call [`Replica::decide_time`].

use quipu_crdt::NodeName;
use quipu_store::Store;

use super::{Replica, members};
use crate::clock::{Clock, ClockState, Due};
use crate::protocol::{MAX_CLOCK_SKEW, Now, Reading, WallTime};

/// The consequences of a decision about the time for the higher layers.
#[derive(Default)]
pub(crate) struct TimeChange {
    /// True if the time went back and the site is not loading. A restart would otherwise resume from the wrong time in
    /// the latest snapshot.
    pub(crate) needs_snapshot: bool,
    /// True if the time has jumped or was just verified, so that earlier timestamps are not comparable with later ones.
    pub(crate) has_jumped: bool,
}

impl Replica {
    /// Begins to check the host's clock.
    #[cold]
    pub(crate) fn start_clock(&mut self, store: &Store, now: Now) {
        let voters = self.comparable_clocks(members::others(store).len());
        self.clock
            .start(now, voters, WallTime(store.latest_write()), self.is_new());
    }

    /// Takes a reading of the host's clocks.
    #[inline]
    pub(crate) fn read_clock(&mut self, now: Now) -> Option<Due> {
        self.clock.read(now)
    }

    /// Records the number of other members. Returns whether the site has just begun to wait for a peer's clock and
    /// should dial at once, and the pending decision about the time.
    pub(crate) fn tick_clock(&mut self, members: usize) -> (bool, Option<Due>) {
        let awaits_clocks = self.clock.set_members(self.comparable_clocks(members));
        let due = self.clock.tick(self.is_new());
        (awaits_clocks, due)
    }

    /// Returns the reading to send to a linked site, if one is due.
    pub(crate) fn next_reading(&mut self, name: NodeName) -> Option<Reading> {
        self.clock.next_reading(name)
    }

    pub(crate) fn receive_reading(&mut self, name: NodeName, reading: Reading) -> Option<Due> {
        self.clock.receive(name, reading)
    }

    /// Records whether a connection to another site exists. If so, an unverified clock waits longer for a reading.
    pub(crate) const fn set_link_expected(&mut self, is_connected: bool) {
        self.clock.set_link_expected(is_connected);
    }

    pub(crate) fn unlink(&mut self, name: NodeName) {
        self.clock.unlink(name);
    }

    pub(crate) fn take_clock_events(&mut self) -> Vec<ClockState> {
        self.clock.take_events()
    }

    /// Chooses the site's time, and sets the store's clock if the time has jumped or has just been verified. In the
    /// latter case, it also registers the site as a member. If the store's clock is ahead, it is set back: always
    /// when the time has just been verified, and otherwise only if it is more than [`MAX_CLOCK_SKEW`] ahead.
    pub(crate) fn decide_time(
        &mut self,
        store: &mut Store,
        due: Due,
        has_links: bool,
    ) -> TimeChange {
        let was_unverified = self.clock.is_unverified();
        if was_unverified {
            self.clock.verify(
                self.is_loading(),
                members::others(store).is_empty(),
                has_links,
            );
        }
        let Some((WallTime(now), has_jumped)) = self.clock.decide(due) else {
            return TimeChange::default();
        };

        // An unverified time can come from the WAL of a process whose clock was wrong, so it gets no tolerance.
        let tolerance = if was_unverified { 0 } else { MAX_CLOCK_SKEW };
        let is_ahead = store.now() > now.saturating_add(tolerance);
        if is_ahead {
            store.set_time_back(now);
        }
        let has_jumped = has_jumped || was_unverified;
        if has_jumped {
            store.set_time(now);
        }
        if was_unverified {
            self.register(store);
        }

        TimeChange {
            needs_snapshot: is_ahead && !self.is_loading(),
            has_jumped,
        }
    }

    #[inline]
    pub(crate) const fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Returns the number of members whose clocks count. A read replica has no links to them.
    const fn comparable_clocks(&self, members: usize) -> usize {
        if self.is_read_only { 0 } else { members }
    }

    /// Returns true for a site that is loading and is not a read replica, such as one that is joining.
    fn is_new(&self) -> bool {
        self.is_loading() && !self.is_read_only
    }

    #[cfg(test)]
    pub(crate) const fn clock_mut(&mut self) -> &mut Clock {
        &mut self.clock
    }
}
