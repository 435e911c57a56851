//! The entry of one machine in the layout.

use serde::{Deserialize, Serialize};

use super::split::scale;
use super::{MachineStart, RangeSet, RangeShare};

/// The assignment of one `quipu serve`, with all its processes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MachineEntry {
    pub(super) site: Option<String>,
    /// The address of its first process. The others have the following ports.
    pub(super) address: String,
    /// The [id](MachineStart::id) of its latest start.
    pub(super) start: u64,
    #[serde(rename = "hold")]
    pub(super) hold_flag: Option<HoldFlag>,
    pub(super) processes: Vec<RangeShare>,
}

/// The `--hold` of a machine. It is stored so that a start can tell whether the operator has changed it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(RangeSet, u16)", into = "(RangeSet, u16)")]
pub(super) struct HoldFlag {
    ranges: RangeSet,
    /// The number of ranges in the cluster when the flag was first seen.
    count: u16,
}

impl MachineEntry {
    /// Creates an entry without processes, in a cluster of `count` ranges.
    pub(super) fn new(start: &MachineStart, count: u16) -> Self {
        let hold_flag = start.hold_flag.clone();
        Self {
            site: start.site.clone(),
            address: start.address.clone(),
            start: start.id,
            hold_flag: hold_flag.map(|ranges| HoldFlag { ranges, count }),
            processes: Vec::new(),
        }
    }

    pub(super) fn process_mut(&mut self, index: usize) -> &mut RangeShare {
        let length = self.processes.len().max(index + 1);
        self.processes.resize_with(length, RangeShare::default);
        &mut self.processes[index]
    }

    /// Returns the ranges of all processes.
    pub(super) fn share(&self) -> RangeShare {
        let mut all = RangeShare::default();
        for share in &self.processes {
            all.wanted.extend(&share.wanted);
            all.held.extend(&share.held);
        }
        all
    }

    /// Returns the `--hold` of a start, unless it has none or the same as before.
    pub(super) fn changed_flag<'a>(&self, start: &'a MachineStart) -> Option<&'a RangeSet> {
        let before = self.hold_flag.as_ref().map(|flag| &flag.ranges);
        start.hold_flag.as_ref().filter(|now| before != Some(*now))
    }

    /// Returns the ranges, out of `count`, that have the slots of its `--hold`.
    pub(super) fn scaled_flag(&self, count: u16) -> Option<RangeSet> {
        let flag = self.hold_flag.as_ref()?;
        Some(scale(&flag.ranges, flag.count, count))
    }
}

impl From<(RangeSet, u16)> for HoldFlag {
    fn from((ranges, count): (RangeSet, u16)) -> Self {
        Self { ranges, count }
    }
}

impl From<HoldFlag> for (RangeSet, u16) {
    fn from(flag: HoldFlag) -> Self {
        (flag.ranges, flag.count)
    }
}
