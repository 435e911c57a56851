//! The state of a running process, as far as a move depends on it.

use std::collections::BTreeSet;

use quipu_server::info::ServerStatus;
use quipu_server::numbers;

use crate::error::AdminError;

/// The ranges and the resources of a process.
#[derive(Clone, Debug)]
pub(super) struct ProcessState {
    /// The address under which it was asked.
    pub(super) address: String,
    pub(super) id: String,
    /// The ID that all processes of its machine share.
    machine: String,
    /// Its setting `hold`. It may not have received all of these yet.
    pub(super) wanted: BTreeSet<u16>,
    /// The ranges of which it has data, even if it no longer should.
    pub(super) held: BTreeSet<u16>,
    /// The held ranges that it has received completely.
    caught_up: BTreeSet<u16>,
    pub(super) is_draining: bool,
    /// The memory of its keys, in bytes.
    pub(super) dataset: u64,
    pub(super) status: ServerStatus,
}

impl ProcessState {
    /// `wanted` is the setting `hold`.
    ///
    /// Fails if the status lacks a field on which a move depends.
    pub(super) fn new(
        address: String,
        id: String,
        wanted: &str,
        status: ServerStatus,
    ) -> Result<Self, AdminError> {
        let ServerStatus {
            machine_id: Some(machine),
            ranges_held: Some(held),
            ranges_caught_up: Some(caught_up),
            draining: Some(is_draining),
            used_memory_dataset: Some(dataset),
            ..
        } = status.clone()
        else {
            return Err(AdminError::NoRangeState(address));
        };

        Ok(Self {
            address,
            id,
            machine,
            wanted: numbers(wanted).into_iter().flatten().collect(),
            held,
            caught_up,
            is_draining,
            dataset,
            status,
        })
    }

    /// Returns the ranges of all processes of its machine, according to the layout. It is empty without a layout.
    pub(super) fn machine_ranges(&self) -> BTreeSet<u16> {
        self.status.machine_ranges.clone().unwrap_or_default()
    }

    /// Returns the wanted ranges that it has not received completely.
    pub(super) fn loading(&self) -> BTreeSet<u16> {
        &self.wanted - &self.caught_up
    }

    pub(super) fn has(&self, range: u16) -> bool {
        self.wanted.contains(&range) || self.held.contains(&range)
    }

    /// Returns true if both are processes of one machine.
    pub(super) fn is_beside(&self, other: &Self) -> bool {
        self.id == other.id || self.machine == other.machine
    }

    /// Returns the failure of NATS that keeps the process from moving ranges.
    pub(super) fn nats_problem(&self) -> Option<&str> {
        // Without the permission to access the layout, ranges move all the same.
        let needs_layout = self.status.assignment_denied == Some(false);
        let of_layout = self.status.assignment_problem.as_deref();
        let of_log = self.status.shared_log_problem.as_deref();
        of_log.or(of_layout.filter(|_| needs_layout))
    }
}
