//! The ranges that a starting machine gets, and its new entry in the layout.
//!
//! A machine has no lasting id: it can come back with an empty disk, at another address, or with another `--hold`. A
//! start therefore continues the entry that it [resembles](Resemblance) most, and keeps the ranges that were moved
//! there. Of its `--hold`, only the change since the previous start counts. Whichever entry it continues, it holds
//! every range that has a directory, so no data is abandoned.

use serde::{Deserialize, Serialize};

use super::machine::MachineEntry;
use super::{Layout, RangeSet, RangeShare, apply_change};

/// The settings and the data directory of a machine at its start.
///
/// A supervisor passes it to its workers as JSON. It can restart a worker after an upgrade, so those names are fixed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MachineStart {
    /// A random number, which the processes of the machine share.
    pub id: u64,
    /// Its `--site`.
    pub site: Option<String>,
    /// The address of its first process.
    pub address: String,
    /// Its `--hold`.
    #[serde(rename = "hold")]
    pub hold_flag: Option<RangeSet>,
    /// The ranges that have a directory.
    #[serde(rename = "found")]
    pub on_disk: RangeSet,
    /// The ranges that it wanted according to the data directory. They apply if the layout is unavailable, or lacks
    /// the machine.
    #[serde(rename = "fallback")]
    pub wanted_before: Option<RangeSet>,
}

/// The reason to take a start for the machine of an entry with the same `--site`. The weaker one comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Resemblance {
    /// The start [fits the entry's ranges](MachineStart::fits_ranges_of). The name alone is not enough, because
    /// machines with different ranges can share it.
    NameAndRanges,
    /// Both have the same address. A machine without `--site` is known only by that.
    Address,
}

impl MachineStart {
    fn resemblance(&self, entry: &MachineEntry) -> Option<Resemblance> {
        if self.site != entry.site {
            None
        } else if self.address == entry.address {
            Some(Resemblance::Address)
        } else if self.site.is_some() && self.fits_ranges_of(entry) {
            Some(Resemblance::NameAndRanges)
        } else {
            None
        }
    }

    /// Returns true if one of the entry's ranges has a directory here. An empty machine fits unless it has a new
    /// `--hold` without any of them.
    fn fits_ranges_of(&self, entry: &MachineEntry) -> bool {
        let own = if self.on_disk.is_empty() {
            entry.changed_flag(self)
        } else {
            Some(&self.on_disk)
        };
        own.is_none_or(|own| !own.is_disjoint(&entry.share().held))
    }
}

impl Layout {
    /// Returns the ranges of a starting machine. It keeps every range that it had, at least until another server has
    /// taken it.
    pub(in crate::ownership) fn resolve(&self, start: &MachineStart) -> RangeShare {
        let (wanted, mut held) = match self.recognize(start) {
            Some(at) => {
                let entry = &self.machines[at];
                (self.wanted_by_known(start, entry), entry.share().held)
            }
            None => (self.wanted_by_unknown(start), RangeSet::new()),
        };
        held.extend(wanted.iter().chain(&start.on_disk));
        RangeShare { wanted, held }
    }

    /// Returns the ranges that each process of a starting machine has held before.
    pub(in crate::ownership) fn previous_plan(
        &self,
        start: &MachineStart,
    ) -> Option<Vec<RangeSet>> {
        let processes = &self.machines[self.recognize(start)?].processes;
        Some(processes.iter().map(|share| share.held.clone()).collect())
    }

    /// Enters a machine whose processes have opened the ranges in `plan`, unless one of them has done so. Returns the
    /// ranges that the process `index` should hold.
    pub(in crate::ownership) fn register(
        &mut self,
        start: &MachineStart,
        plan: &[Vec<u16>],
        index: usize,
    ) -> RangeSet {
        if self.position_of(start.id).is_none() {
            let mut entry = self.new_entry(start, plan, index);
            if let Some(at) = self.recognize(start) {
                let previous = self.machines.remove(at);
                if previous.changed_flag(start).is_none() {
                    entry.hold_flag = previous.hold_flag;
                }
            }
            self.machines.push(entry);
        }
        self.entry_mut(start).process_mut(index).wanted.clone()
    }

    /// Returns an entry whose processes hold the ranges in `plan`. The process `index` wants those that the plan lacks,
    /// because NATS was unreachable at the start.
    fn new_entry(&self, start: &MachineStart, plan: &[Vec<u16>], index: usize) -> MachineEntry {
        let share = self.resolve(start);
        let mut entry = MachineEntry::new(start, self.count);
        for opened in plan {
            let held: RangeSet = opened.iter().copied().collect();
            let wanted = &held & &share.wanted;
            entry.processes.push(RangeShare { wanted, held });
        }

        let missing = &share.held - &entry.share().held;
        entry.process_mut(index).wanted.extend(missing);
        entry
    }

    /// Returns the position of the entry that a start resembles most. Of several, the latest counts.
    fn recognize(&self, start: &MachineStart) -> Option<usize> {
        let entries = self.machines.iter().enumerate();
        let similar = entries.filter_map(|(at, entry)| Some((start.resemblance(entry)?, at)));
        similar.max().map(|(_, at)| at)
    }

    /// Returns the ranges that an entry wants, with the changes of the machine's `--hold`.
    fn wanted_by_known(&self, start: &MachineStart, entry: &MachineEntry) -> RangeSet {
        let wanted = entry.share().wanted;
        match (entry.scaled_flag(self.count), entry.changed_flag(start)) {
            (_, None) => wanted,
            (None, Some(flag)) => flag.clone(),
            (Some(before), Some(flag)) => apply_change(&wanted, &before, flag),
        }
    }

    /// Returns the ranges of a machine without an entry. An empty one may replace a machine with the same `--hold`, so
    /// it also gets the ranges that were moved there.
    fn wanted_by_unknown(&self, start: &MachineStart) -> RangeSet {
        if let Some(wanted) = &start.wanted_before {
            return wanted.clone();
        }
        let Some(flag) = &start.hold_flag else {
            return (0..self.count).collect();
        };

        let mut wanted = flag.clone();
        for entry in &self.machines {
            if start.on_disk.is_empty() && entry.scaled_flag(self.count).as_ref() == Some(flag) {
                wanted.extend(entry.share().wanted);
            }
        }
        wanted
    }
}

/// Divides a machine's ranges among its processes: as in the `previous` plan if that still fits, or else evenly.
///
/// A process cannot run without a range. If there are too few, the others borrow the next ones out of `count`.
pub(in crate::ownership) fn distribute(
    held: &RangeSet,
    previous: &[RangeSet],
    cores: usize,
    count: u16,
) -> Vec<Vec<u16>> {
    let mut before: Vec<u16> = previous.iter().flatten().copied().collect();
    before.sort_unstable();
    if previous.len() == cores && before.iter().eq(held) && !previous.iter().any(RangeSet::is_empty)
    {
        return previous
            .iter()
            .map(|ranges| ranges.iter().copied().collect())
            .collect();
    }

    let mut ranges: Vec<u16> = held.iter().copied().collect();
    let last = held.last().copied().unwrap_or(0);
    let others = (last..count)
        .chain(0..last)
        .filter(|range| !held.contains(range));
    ranges.extend(others.take(cores.saturating_sub(held.len())));

    let first_of = |process: usize| process * ranges.len() / cores;
    (0..cores)
        .map(|process| ranges[first_of(process)..first_of(process + 1)].to_vec())
        .collect()
}
