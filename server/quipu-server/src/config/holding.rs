//! The ranges with which the processes of a machine start.

use quipu_site::ownership::MachineStart;
use serde::{Deserialize, Serialize};

/// The ranges that a server holds at its start. A supervisor passes them to its workers as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Holding {
    /// The number of ranges in the cluster.
    pub count: u16,
    /// The ranges of each process on this machine. The processes use consecutive ports.
    pub processes: Vec<Vec<u16>>,
    /// The index of this process among them.
    pub index: usize,
    /// A function that gets the ranges of this process whenever they change.
    #[serde(skip)]
    pub on_change: Option<fn(&[u16])>,
    pub(crate) start: MachineStart,
}

impl Holding {
    /// Returns the ranges that a process opens at its start.
    pub(crate) fn initial_ranges(&self, process: usize) -> Vec<u16> {
        self.processes.get(process).cloned().unwrap_or_default()
    }
}

/// Returns the name of a range's directory.
pub(crate) fn directory_name(range: u16, count: u16) -> String {
    format!("range-{range}-of-{count}")
}

/// Returns the range and the number of ranges in a [directory's name](directory_name).
pub(crate) fn parse_directory_name(name: &str) -> Option<(u16, u16)> {
    let (range, count) = name.strip_prefix("range-")?.split_once("-of-")?;
    range.parse().ok().zip(count.parse().ok())
}
