//! Acquiring and releasing ranges, one at a time.

use super::{Ownership, OwnershipEffect, ProcessView, RangeAnnouncement};
use crate::protocol::MonotonicTime;

/// The longest wait for a preferred successor, in milliseconds. A new holder announces a range before it has links.
const SUCCESSOR_TIMEOUT: u64 = 3000;

/// The time for which a range is served again after a failed release, in milliseconds.
const RETRY_DELAY: u64 = 1000;

/// The longest time that a drained process waits until the layout shows that, in milliseconds.
const RECORD_TIMEOUT: u64 = 5000;

/// The progress of the current move. Numbers are those of ranges, and times are deadlines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MoveStage {
    Idle,
    CatchingUp(u16),
    AwaitingSuccessor(u16, MonotonicTime),
    HandingOver(u16),
    /// A release has failed.
    BackingOff(MonotonicTime),
    Closing(u16),
    /// A keeper has taken the last range.
    Drained(u16, MonotonicTime),
    Stopping(u16),
}

impl Ownership {
    /// Returns the range that is being given up. It must accept no writes even if its other holders fail, because its
    /// files will be deleted.
    #[inline]
    pub const fn releasing(&self) -> Option<u16> {
        match self.stage {
            MoveStage::HandingOver(range)
            | MoveStage::Closing(range)
            | MoveStage::Drained(range, _)
            | MoveStage::Stopping(range) => Some(range),
            _ => None,
        }
    }

    /// Returns true once other servers have taken all ranges.
    pub const fn is_drained(&self) -> bool {
        matches!(self.stage, MoveStage::Drained(..) | MoveStage::Stopping(_))
    }

    /// Returns the reason why an unwanted range is still here, if its release has failed or lacks a keeper.
    pub fn release_problem(&self, view: &ProcessView) -> Option<String> {
        let mut surplus = view
            .shards
            .keys()
            .filter(|range| self.is_surplus(**range, view));
        surplus.find_map(|range| match &self.failed_release {
            Some((failed, reason)) if failed == range => Some(reason.clone()),
            _ if self.has_keeper(*range, view) => None,
            _ => Some(format!("no other running server keeps range {range}")),
        })
    }

    /// Returns the ranges that the process should announce as served, and as held. An announcement without a range
    /// makes the others remove the process from that range's members.
    pub fn announcement(&self, view: &ProcessView) -> (Vec<u16>, Vec<u16>) {
        let held = view.shards.keys().copied().filter(|_| !self.is_drained());
        let is_served =
            |range: &u16| view.shards[range].has_caught_up && Some(*range) != self.releasing();
        (held.clone().filter(is_served).collect(), held.collect())
    }

    /// Returns true if the process at an address should get the home and the stocks of a range. That is the target of a
    /// move, or else any holder in this region. For a release, it must be a keeper.
    pub fn is_successor(&self, address: &str, range: u16, view: &ProcessView) -> bool {
        let is_preferred = |other: &RangeAnnouncement| match self.successors.get(&range) {
            Some(target) => other.is_at(target),
            None => other.is_in_region,
        };
        view.servers_of(range)
            .any(|other| other.is_at(address) && is_preferred(other))
            && (self.wanted.contains(&range) || self.is_keeper(address, range, view))
    }

    /// Returns true if the process at an address serves a range, and will keep it.
    fn is_keeper(&self, address: &str, range: u16, view: &ProcessView) -> bool {
        if !view.servers_of(range).any(|other| other.is_at(address)) {
            return false;
        }
        if self.lacks_access() {
            return true;
        }

        // A process that the layout lacks has been drained or has just started.
        self.layout()
            .and_then(|layout| layout.is_wanted_at(address, range, self.settings.start.id))
            .unwrap_or(false)
    }

    pub(super) fn advance_move(&mut self, view: &ProcessView) {
        match self.stage {
            MoveStage::Idle => self.begin_move(view),
            MoveStage::CatchingUp(range) => self.await_catch_up(range, view),
            MoveStage::AwaitingSuccessor(range, _) => {
                self.effects.push(OwnershipEffect::FindSuccessor(range));
            }
            MoveStage::BackingOff(deadline) if view.now >= deadline => self.stage = MoveStage::Idle,
            MoveStage::Closing(range) if !view.shards.contains_key(&range) => {
                self.successors.remove(&range);
                self.stage = MoveStage::Idle;
            }
            MoveStage::Drained(range, deadline)
                if self.is_recorded(view) || view.now >= deadline =>
            {
                self.stage = MoveStage::Stopping(range);
                self.effects.push(OwnershipEffect::Stop);
            }
            _ => {}
        }
    }

    /// Begins the hand-over, unless it is bound to fail. Any keeper will do if no preferred one is ready in time.
    pub(super) fn on_successor_found(&mut self, result: Result<bool, String>, view: &ProcessView) {
        let MoveStage::AwaitingSuccessor(range, deadline) = self.stage else {
            return;
        };

        match result {
            _ if !self.may_release(range, view) => self.stage = MoveStage::Idle,
            Ok(false) | Err(_) if view.now < deadline => {}
            Ok(_) => {
                self.stage = MoveStage::HandingOver(range);
                self.effects.push(OwnershipEffect::HandOver(range));
            }
            Err(reason) => {
                self.record_attempt(range, Err(reason));
                self.stage = MoveStage::Idle;
            }
        }
    }

    /// Deletes a range that was handed over, if its release is still allowed. Otherwise serves it again.
    pub(super) fn on_handed_over(&mut self, result: Result<(), String>, view: &ProcessView) {
        debug_assert!(
            matches!(self.stage, MoveStage::HandingOver(_)),
            "a hand-over is open"
        );
        let MoveStage::HandingOver(range) = self.stage else {
            return;
        };

        self.record_attempt(range, result);
        if self.failed_release.is_some() || !self.may_release(range, view) {
            self.stage = MoveStage::BackingOff(view.now + RETRY_DELAY);
            self.effects.push(OwnershipEffect::Resume(range));
        } else if view.shards.len() > 1 {
            self.stage = MoveStage::Closing(range);
            self.effects.push(OwnershipEffect::Close(range));
        } else {
            self.stage = MoveStage::Drained(range, view.now + RECORD_TIMEOUT);
        }
    }

    /// Keeps the result of an attempt to release a range, and logs a new failure.
    fn record_attempt(&mut self, range: u16, result: Result<(), String>) {
        let failure = result.err().map(|reason| (range, reason));
        if let Some((_, reason)) = &failure
            && failure != self.failed_release
        {
            self.effects.push(OwnershipEffect::Warn(format!(
                "cannot release range {range} yet: {reason}"
            )));
        }
        self.failed_release = failure;
    }

    /// Begins the next move towards the wanted ranges, acquisitions first.
    fn begin_move(&mut self, view: &ProcessView) {
        let open = view.open();
        if let Some(range) = self.wanted.difference(&open).next().copied() {
            if self.is_recorded(view) {
                self.stage = MoveStage::CatchingUp(range);
                self.effects.push(OwnershipEffect::Open(range));
            }
            return;
        }

        // Ranges take turns, so that one whose release keeps failing does not block the others.
        let failed = self.failed_release.as_ref().map(|(range, _)| *range);
        let releasable = open
            .into_iter()
            .filter(|range| self.may_release(*range, view));
        if let Some(range) = releasable.min_by_key(|range| Some(*range) <= failed) {
            self.stage = MoveStage::AwaitingSuccessor(range, view.now + SUCCESSOR_TIMEOUT);
            self.effects.push(OwnershipEffect::FindSuccessor(range));
        }
    }

    fn await_catch_up(&mut self, range: u16, view: &ProcessView) {
        match view.shards.get(&range) {
            None => _ = self.wanted.remove(&range),
            Some(shard) if shard.has_caught_up => {
                self.effects.push(OwnershipEffect::Acquired(range));
            }
            Some(_) if self.wanted.contains(&range) => return,
            Some(_) => {}
        }
        self.stage = MoveStage::Idle;
    }

    /// Returns true if the layout shows that this process gives a range up, and that another one keeps it.
    fn may_release(&self, range: u16, view: &ProcessView) -> bool {
        self.is_surplus(range, view) && self.is_recorded(view) && self.has_keeper(range, view)
    }

    /// Returns true if an open range should be released. Only a drain releases the last one.
    fn is_surplus(&self, range: u16, view: &ProcessView) -> bool {
        !self.wanted.contains(&range) && (view.shards.len() > 1 || self.is_draining)
    }

    fn has_keeper(&self, range: u16, view: &ProcessView) -> bool {
        view.servers_of(range)
            .any(|other| self.is_keeper(&other.address, range, view))
    }
}
