//! The *layout* of a sharded cluster: its number of ranges, the ranges that are assigned to each machine, and the state
//! of its latest split. NATS stores it as one JSON document.
//!
//! The layout has an entry for each machine, and in it a [share](RangeShare) for each process: the ranges that it
//! *wants*, and those that it *holds*. To move a range, the new process begins to want it and the old one stops, but
//! holds it until the new one has the data. A running machine finds its entry by the id of its start, and each process
//! writes its own share. Flags and directories count only at a start, which has a new id and must find the entry
//! without it.
//!
//! The layout says who should hold a range. Clients are routed by announcements, which say who serves it now.
//!
//! - `machine.rs`: the entry of a machine. `registration.rs`: the entry and the ranges of a start.
//! - `split.rs`: the change of the number of ranges.

mod machine;
mod registration;
mod split;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use machine::MachineEntry;
pub use registration::MachineStart;
pub(super) use registration::distribute;
use split::SplitRecord;
pub use split::{RangeData, children};

/// The numbers of some ranges.
pub type RangeSet = BTreeSet<u16>;

/// The stored document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// The number of ranges, or 0 without sharding. It changes once all ranges are split.
    pub count: u16,
    machines: Vec<MachineEntry>,
    split: Option<SplitRecord>,
}

/// The ranges of a process or a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RangeShare {
    /// The ranges that are assigned to it.
    pub(super) wanted: RangeSet,
    /// Those, and the ranges that it keeps until another server has taken them.
    pub(super) held: RangeSet,
}

impl Layout {
    /// Creates a layout without machines.
    pub fn new(count: u16) -> Self {
        Self {
            count,
            ..Self::default()
        }
    }

    /// Sets the ranges of a process. A machine without any leaves the layout.
    pub(super) fn set_share(&mut self, start: &MachineStart, index: usize, share: RangeShare) {
        debug_assert!(
            share.wanted.is_subset(&share.held),
            "a wanted range is held"
        );
        *self.entry_mut(start).process_mut(index) = share;
        self.remove_empty();
    }

    /// Takes a range from a site that is no longer a member of it.
    pub(super) fn forget(&mut self, site: &str, range: u16) {
        let machines = self
            .machines
            .iter_mut()
            .filter(|machine| machine.site.as_deref() == Some(site));
        for share in machines.flat_map(|machine| &mut machine.processes) {
            share.wanted.remove(&range);
            share.held.remove(&range);
        }
        self.remove_empty();
    }

    /// Returns the ranges of all processes of a running machine.
    pub fn held_by(&self, start: u64) -> RangeSet {
        self.position_of(start)
            .map(|at| self.machines[at].share().held)
            .unwrap_or_default()
    }

    /// Returns the names of the machines that should serve one of these ranges.
    pub fn machines_of(&self, ranges: &RangeSet) -> BTreeSet<&str> {
        let machines = self
            .machines
            .iter()
            .filter(|machine| !machine.share().held.is_disjoint(ranges));
        machines
            .map(|machine| machine.site.as_deref().unwrap_or(&machine.address))
            .collect()
    }

    /// Returns the ranges that are assigned to a process of a running machine.
    pub(super) fn wanted_by(&self, start: u64, index: usize) -> RangeSet {
        self.position_of(start)
            .and_then(|at| self.machines[at].processes.get(index))
            .map(|share| share.wanted.clone())
            .unwrap_or_default()
    }

    /// Returns true if a range has holders on other machines than `start`, and all of them are giving it up.
    pub(super) fn is_abandoned_by_others(&self, start: u64, range: u16) -> bool {
        let mut shares = self.others(start).flat_map(|machine| &machine.processes);
        shares.clone().any(|share| share.held.contains(&range))
            && shares.all(|share| !share.wanted.contains(&range))
    }

    /// Returns whether the process at an address wants a range, or `None` if no machine other than `start` has such a
    /// process. The processes of a machine have consecutive ports.
    pub(super) fn is_wanted_at(&self, address: &str, range: u16, start: u64) -> Option<bool> {
        let (host, port) = endpoint(address);
        let mut is_wanted = None;

        // A machine can have taken the address of an earlier one.
        for machine in self.others(start).rev() {
            match endpoint(&machine.address) {
                (other, _) if other != host => {}
                // The system has chosen its port, so it can be any process on that host.
                (_, 0) => is_wanted = is_wanted.max(Some(machine.share().wanted.contains(&range))),
                (_, first) => {
                    let index = port.checked_sub(first).map(usize::from);
                    if let Some(share) = index.and_then(|index| machine.processes.get(index)) {
                        return Some(share.wanted.contains(&range));
                    }
                }
            }
        }
        is_wanted
    }

    fn others(&self, start: u64) -> impl DoubleEndedIterator<Item = &MachineEntry> + Clone {
        self.machines
            .iter()
            .filter(move |machine| machine.start != start)
    }

    fn position_of(&self, start: u64) -> Option<usize> {
        self.machines
            .iter()
            .position(|machine| machine.start == start)
    }

    /// Returns the entry of a running machine, and adds an empty one if NATS has lost it.
    fn entry_mut(&mut self, start: &MachineStart) -> &mut MachineEntry {
        let at = self.position_of(start.id).unwrap_or_else(|| {
            self.machines.push(MachineEntry::new(start, self.count));
            self.machines.len() - 1
        });
        &mut self.machines[at]
    }

    fn remove_empty(&mut self) {
        self.machines
            .retain(|machine| machine.share() != RangeShare::default());
    }
}

/// Returns `ranges` with the additions and removals that lead from `before` to `after`.
pub(super) fn apply_change(ranges: &RangeSet, before: &RangeSet, after: &RangeSet) -> RangeSet {
    &(ranges | &(after - before)) - &(before - after)
}

/// Formats range numbers as the comma-separated list that `--hold` takes.
pub fn format_ranges<'a>(ranges: impl IntoIterator<Item = &'a u16>) -> String {
    ranges
        .into_iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(",")
}

/// Returns the host and the port of an address. An IPv6 host may have brackets or not.
pub(super) fn endpoint(address: &str) -> (&str, u16) {
    let (host, port) = crate::address::split_address(address);
    (host, port.unwrap_or_default())
}
