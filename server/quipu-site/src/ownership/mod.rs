//! Range ownership: which process holds which ranges of a sharded cluster, and when it may delete one.
//!
//! The [`Layout`] is a document that all machines replace by compare-and-swap. A process *wants* the ranges that are
//! assigned to it, and *holds* those and all others of which it has a shard. Both sets form its *share*. A *keeper* of a
//! range is a process of another machine that serves the range, and wants it according to the layout.
//!
//! # Invariants
//! - A process opens or releases a range only while the layout is known to have its current share.
//! - It deletes a range only if that same layout shows a keeper. Of two holders that both give a range up, the later
//!   one sees the change of the earlier one, and stays.
//! - The layout never shows a range as wanted while it is being released.
//! - A process always has a shard. It stops to give up its last one.
//!
//! An account that is [denied](LayoutFailure::Denied) the layout relies on announcements alone.
//!
//! # Files
//! - `layout/`: the document and its rules. `record.rs`: the requests that keep a share in it.
//! - `moves.rs`: acquiring and releasing ranges. `start.rs`: the ranges of a start.
//! - `members.rs`: the removal of former holders from a range.
//! - `event.rs`, `error.rs`: the interface to the runtime.

mod error;
mod event;
mod layout;
mod members;
mod moves;
mod record;
mod start;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use error::{HoldError, LayoutError, LayoutFailure};
pub use event::{
    LayoutRead, OwnershipEffect, OwnershipEvent, ProcessView, RangeAnnouncement, ShardView,
};
use layout::RangeShare;
pub use layout::{Layout, MachineStart, RangeData, RangeSet, children, format_ranges};
use moves::MoveStage;
use record::LayoutRecord;
pub use start::{InitialRanges, admits, check_can_found};

/// The facts about a process that are fixed at its start.
#[derive(Clone, Debug)]
pub struct OwnershipSettings {
    /// The number of ranges in the cluster.
    pub count: u16,
    /// The start of its machine.
    pub start: MachineStart,
    /// The ranges that each process of the machine has opened.
    pub plan: Vec<Vec<u16>>,
    /// The index of this process in `plan`.
    pub index: usize,
    /// True if the cluster has a shared log. Otherwise there is no layout, and no range can move.
    pub has_shared_log: bool,
    /// True for a witness, which has no data, and so no share in the layout.
    pub is_witness: bool,
    /// The time between two reads of an unchanged layout, or after a failure, in milliseconds.
    pub read_interval: u64,
}

impl OwnershipSettings {
    fn opened(&self) -> RangeSet {
        self.plan
            .get(self.index)
            .into_iter()
            .flatten()
            .copied()
            .collect()
    }

    const fn has_share(&self) -> bool {
        self.has_shared_log && !self.is_witness
    }
}

/// The ranges of one process, as a state machine.
#[derive(Debug)]
pub struct Ownership {
    settings: OwnershipSettings,
    wanted: RangeSet,
    /// True if an operator has asked the process to give up its last range too.
    is_draining: bool,
    /// The address of the process to which an operator is moving each range.
    successors: BTreeMap<u16, String>,
    stage: MoveStage,
    /// The range whose release has failed last, with the reason.
    failed_release: Option<(u16, String)>,
    record: LayoutRecord,
    /// The effects of the current step.
    effects: Vec<OwnershipEffect>,
}

impl Ownership {
    /// Creates the state of a process that has opened its ranges of the plan.
    pub fn new(settings: OwnershipSettings) -> Self {
        Self {
            wanted: settings.opened(),
            settings,
            is_draining: false,
            successors: BTreeMap::new(),
            stage: MoveStage::Idle,
            failed_release: None,
            record: LayoutRecord::default(),
            effects: Vec::new(),
        }
    }

    /// Handles an event. The runtime must begin the returned effects in their order.
    pub fn step(&mut self, event: OwnershipEvent, view: &ProcessView) -> Vec<OwnershipEffect> {
        match event {
            OwnershipEvent::Tick => {
                self.advance_move(view);
                self.read_if_due(view);
            }
            OwnershipEvent::Read(result) => self.on_read(result, view),
            OwnershipEvent::Written(result) => self.on_written(result, view),
            OwnershipEvent::SuccessorFound(result) => self.on_successor_found(result, view),
            OwnershipEvent::HandedOver(result) => self.on_handed_over(result, view),
        }

        self.assert_invariants(view);
        std::mem::take(&mut self.effects)
    }

    /// Sets the ranges that the process should hold. An empty set drains it.
    ///
    /// # Errors
    /// [`HoldError`] if the change is impossible, or would leave a range without a server.
    pub fn set_wanted(&mut self, wanted: RangeSet, view: &ProcessView) -> Result<(), HoldError> {
        let open = view.open();
        if self.is_drained() {
            return Err(HoldError::Drained);
        }
        if wanted.iter().any(|range| *range >= self.settings.count) {
            return Err(HoldError::NoSuchRange);
        }
        if !self.settings.has_shared_log && wanted != open {
            return Err(HoldError::NoSharedLog);
        }
        if open
            .difference(&wanted)
            .any(|range| view.servers_of(*range).next().is_none())
        {
            return Err(HoldError::LastHolder);
        }

        // A move that is called off no longer has a target.
        for range in wanted.difference(&self.wanted) {
            self.successors.remove(range);
        }
        self.is_draining = wanted.is_empty();
        self.wanted = wanted;
        self.failed_release = None;
        Ok(())
    }

    /// Names the process that should get the home and the stocks of a range.
    pub fn name_successor(&mut self, range: u16, address: String) {
        self.successors.insert(range, address);
    }

    /// Returns the ranges that the process should hold.
    pub const fn wanted(&self) -> &RangeSet {
        &self.wanted
    }

    /// Returns true if the process will stop once it has released its ranges.
    pub const fn is_draining(&self) -> bool {
        self.is_draining
    }

    /// Returns the share that the layout should have. A range that is wanted again during its release counts only
    /// afterwards, because another holder could otherwise rely on a copy that is being deleted.
    fn share(&self, view: &ProcessView) -> RangeShare {
        if self.is_drained() {
            return RangeShare::default();
        }

        let mut wanted = self.wanted.clone();
        wanted.retain(|range| Some(*range) != self.releasing());
        RangeShare {
            held: &wanted | &view.open(),
            wanted,
        }
    }

    fn assert_invariants(&self, view: &ProcessView) {
        debug_assert!(!view.shards.is_empty(), "a process always has a shard");
        debug_assert!(
            !self.is_draining || self.wanted.is_empty(),
            "a draining process wants no range"
        );
        debug_assert!(
            !self.is_drained() || self.is_draining && view.shards.len() == 1,
            "only a drain ends a process, and only with its last range"
        );
        debug_assert!(
            self.releasing()
                .is_none_or(|range| !self.record.promises(range)),
            "the layout does not show a range as wanted during its release"
        );
    }
}
