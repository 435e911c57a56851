//! The *layout* of a sharded cluster: its number of ranges, the ranges that are assigned to each machine, and the state
//! of its latest split. NATS stores it as one JSON document.
//!
//! The layout says who should hold a range. Clients are routed by announcements, which say who serves it now.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::LayoutError;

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

/// The assignment of one `quipu serve`, with all its processes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct MachineEntry {
    site: Option<String>,
    address: String,
    /// The [id](MachineStart::id) of its latest start.
    start: u64,
    /// Its `--hold`, and the number of ranges when that flag was first seen.
    hold: Option<(RangeSet, u16)>,
    processes: Vec<RangeShare>,
}

/// The ranges of a process or a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RangeShare {
    /// The ranges that are assigned to it.
    pub(super) wanted: RangeSet,
    /// Those, and the ranges that it keeps until another server has taken them.
    pub(super) held: RangeSet,
}

/// The latest split.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct SplitRecord {
    from: u16,
    to: u16,
    /// The ranges that must never run again, each with a digest of its final version.
    retired: BTreeMap<u16, u64>,
}

/// The settings and the data directory of a machine at its start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MachineStart {
    /// A random number, which the processes of the machine share.
    pub id: u64,
    /// Its `--site`.
    pub site: Option<String>,
    /// The address of its first process.
    pub address: String,
    /// Its `--hold`.
    pub hold: Option<RangeSet>,
    /// The ranges that have a directory.
    pub found: RangeSet,
    /// The assignment according to the data directory. It applies if the layout is unavailable, or lacks the machine.
    pub fallback: Option<RangeSet>,
}

/// The assignment.
impl Layout {
    /// Creates a layout without machines.
    pub fn new(count: u16) -> Self {
        Self {
            count,
            ..Self::default()
        }
    }

    /// Enters a machine whose processes have opened the ranges in `plan`, unless one of them has done so. Returns the
    /// ranges that the process `index` should hold.
    pub(super) fn register(
        &mut self,
        start: &MachineStart,
        plan: &[Vec<u16>],
        index: usize,
    ) -> RangeSet {
        if self.position_of(start.id).is_none() {
            let share = self.resolve(start);
            let mut entry = MachineEntry::new(start, self.count);
            for ranges in plan {
                let held: RangeSet = ranges.iter().copied().collect();
                entry.processes.push(RangeShare {
                    wanted: &held & &share.wanted,
                    held,
                });
            }

            // The plan lacks ranges if NATS was unreachable at the start.
            let missing = &share.held - &entry.share().held;
            entry.process_mut(index).wanted.extend(missing);

            if let Some(at) = self.recognize(start) {
                let previous = self.machines.remove(at);
                if previous.changed_hold(start).is_none() {
                    entry.hold = previous.hold;
                }
            }
            self.machines.push(entry);
        }
        self.entry_mut(start).process_mut(index).wanted.clone()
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

    /// Returns the ranges of a starting machine. It keeps every range that it had, at least until another server has
    /// taken it.
    pub(super) fn resolve(&self, start: &MachineStart) -> RangeShare {
        let mut share = RangeShare::default();
        if let Some(at) = self.recognize(start) {
            let machine = &self.machines[at];
            share = machine.share();
            if let Some(hold) = machine.changed_hold(start) {
                share.wanted = match machine.scaled_hold(self.count) {
                    Some(before) => apply_change(&share.wanted, &before, hold),
                    None => hold.clone(),
                };
            }
        } else {
            share.wanted = start
                .fallback
                .clone()
                .unwrap_or_else(|| self.first_assignment(start));
        }

        share.held.extend(share.wanted.iter().chain(&start.found));
        share
    }

    /// Returns the ranges that each process of a starting machine has held before.
    pub(super) fn previous_plan(&self, start: &MachineStart) -> Option<Vec<RangeSet>> {
        let processes = &self.machines[self.recognize(start)?].processes;
        Some(processes.iter().map(|share| share.held.clone()).collect())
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

    /// Returns the ranges of an unknown machine. An empty one may replace a machine with the same `--hold`, so it also
    /// gets the ranges that were moved there.
    fn first_assignment(&self, start: &MachineStart) -> RangeSet {
        let Some(hold) = &start.hold else {
            return (0..self.count).collect();
        };

        let mut ranges = hold.clone();
        for machine in &self.machines {
            if start.found.is_empty() && machine.scaled_hold(self.count).as_ref() == Some(hold) {
                ranges.extend(machine.share().wanted);
            }
        }
        ranges
    }

    /// Returns the position of a starting machine's entry. Machines with different ranges can share a site's name, and
    /// a machine without `--site` is known by its address.
    fn recognize(&self, start: &MachineStart) -> Option<usize> {
        let is_related = |machine: &MachineEntry| {
            let held = machine.share().held;
            if start.found.is_empty() {
                machine
                    .changed_hold(start)
                    .is_none_or(|hold| !hold.is_disjoint(&held))
            } else {
                !start.found.is_disjoint(&held)
            }
        };
        let find = |test: &dyn Fn(&MachineEntry) -> bool| {
            self.machines
                .iter()
                .rposition(|machine| machine.site == start.site && test(machine))
        };

        find(&|machine| machine.address == start.address)
            .or_else(|| find(&|machine| machine.site.is_some() && is_related(machine)))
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

/// Splits.
impl Layout {
    /// Records that some of `from` ranges end at the versions with these digests. With the last range, the cluster has
    /// `to` ranges, and each machine is assigned the children of its ranges.
    ///
    /// # Errors
    /// [`LayoutError`] if the cluster cannot make that split, or a range has ended at another version.
    pub fn retire(
        &mut self,
        from: u16,
        to: u16,
        digests: &BTreeMap<u16, u64>,
    ) -> Result<(), LayoutError> {
        let mut retired = self.retired(from, to)?;
        for (range, digest) in digests {
            if retired.entry(*range).or_insert(*digest) != digest {
                return Err(LayoutError::OtherVersion(*range));
            }
        }

        if self.count == from && (0..from.max(1)).all(|range| retired.contains_key(&range)) {
            self.count = to;
            for share in self
                .machines
                .iter_mut()
                .flat_map(|machine| &mut machine.processes)
            {
                share.wanted = scale(&share.wanted, from, to);
                share.held = scale(&share.held, from, to);
            }
        }
        self.split = Some(SplitRecord { from, to, retired });
        Ok(())
    }

    /// Returns the ranges that a split has [retired](Self::retire) so far.
    ///
    /// # Errors
    /// [`LayoutError`] if the cluster cannot make that split.
    pub fn retired(&self, from: u16, to: u16) -> Result<BTreeMap<u16, u64>, LayoutError> {
        match &self.split {
            Some(split) if (split.from, split.to) == (from, to) => Ok(split.retired.clone()),
            Some(split) if split.from == self.count => Err(split.unfinished()),
            _ if self.count == from => Ok(BTreeMap::new()),
            _ => Err(LayoutError::OtherCount(self.count)),
        }
    }

    /// Returns true if the ranges come from a split. None of them may then begin empty.
    pub(super) const fn was_split(&self) -> bool {
        self.split.is_some()
    }

    /// Checks that a server with `count` ranges may run the ranges `held`. One without data may wait for a log that
    /// fits, unless the cluster was split.
    ///
    /// # Errors
    /// [`LayoutError`] if it must not.
    pub fn check(&self, count: u16, held: &RangeSet, has_data: bool) -> Result<(), LayoutError> {
        match &self.split {
            Some(split) if split.from == count && (count != self.count || split.has_any(held)) => {
                Err(LayoutError::WasSplit(split.to))
            }
            _ if count == self.count => Ok(()),
            Some(split) if split.from == self.count => Err(split.unfinished()),
            None if !has_data => Ok(()),
            _ => Err(LayoutError::OtherCount(self.count)),
        }
    }
}

impl MachineEntry {
    fn new(start: &MachineStart, count: u16) -> Self {
        Self {
            site: start.site.clone(),
            address: start.address.clone(),
            start: start.id,
            hold: start.hold.clone().map(|hold| (hold, count)),
            processes: Vec::new(),
        }
    }

    fn process_mut(&mut self, index: usize) -> &mut RangeShare {
        let length = self.processes.len().max(index + 1);
        self.processes.resize_with(length, RangeShare::default);
        &mut self.processes[index]
    }

    /// Returns the ranges of all processes.
    fn share(&self) -> RangeShare {
        let mut all = RangeShare::default();
        for share in &self.processes {
            all.wanted.extend(&share.wanted);
            all.held.extend(&share.held);
        }
        all
    }

    /// Returns the `--hold` of a start, unless it has none or the same as before.
    fn changed_hold<'a>(&self, start: &'a MachineStart) -> Option<&'a RangeSet> {
        let before = self.hold.as_ref().map(|(hold, _)| hold);
        start.hold.as_ref().filter(|hold| before != Some(*hold))
    }

    /// Returns the ranges, out of `count`, that have the slots of its `--hold`.
    fn scaled_hold(&self, count: u16) -> Option<RangeSet> {
        self.hold
            .as_ref()
            .map(|(hold, then)| scale(hold, *then, count))
    }
}

impl SplitRecord {
    fn has_any(&self, ranges: &RangeSet) -> bool {
        ranges.iter().any(|range| self.retired.contains_key(range))
    }

    fn unfinished(&self) -> LayoutError {
        let remaining: RangeSet = (0..self.from)
            .filter(|range| !self.retired.contains_key(range))
            .collect();
        LayoutError::Unfinished {
            to: self.to,
            remaining: format_ranges(&remaining),
        }
    }
}

/// Returns the ranges, out of `to`, into which one out of `from` is split.
pub fn children(range: u16, from: u16, to: u16) -> std::ops::Range<u16> {
    let factor = to / from.max(1);
    let first = range.saturating_mul(factor);
    first..first.saturating_add(factor)
}

fn scale(ranges: &RangeSet, from: u16, to: u16) -> RangeSet {
    ranges
        .iter()
        .flat_map(|range| children(*range, from, to))
        .collect()
}

/// Returns `ranges` with the additions and removals that lead from `before` to `after`.
pub(super) fn apply_change(ranges: &RangeSet, before: &RangeSet, after: &RangeSet) -> RangeSet {
    &(ranges | &(after - before)) - &(before - after)
}

/// Divides a machine's ranges among its processes: as in the `previous` plan if that still fits, or else evenly.
///
/// A process cannot run without a range. If there are too few, the others borrow the next ones out of `count`.
pub(super) fn distribute(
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
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    (
        host.trim_matches(['[', ']']),
        port.parse().unwrap_or_default(),
    )
}
