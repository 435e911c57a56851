//! The parts of a Jepsen history that Quipu's own format cannot hold.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The record of a history's conversion. It is stored in the results, so that the converted history keeps its meaning.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Import {
    /// The original keys as JSON, by the numbers that replace them.
    pub keys: BTreeMap<u64, String>,
    /// The original values as JSON, by the numbers that replace them.
    pub values: BTreeMap<u64, String>,
    /// Faults that reports show, but that no check uses, because Jepsen does not record the node of an operation.
    pub faults: Vec<ImportedFault>,
    /// The assumptions of the conversion, one sentence each.
    pub notes: Vec<String>,
    /// True if the operations use one register and name no key, as in the histories of Knossos.
    #[serde(rename = "single-register?")]
    pub is_single_register: bool,
}

/// A fault of Jepsen's nemesis.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedFault {
    /// The kind.
    pub kind: ImportedFaultKind,
    /// The function of the nemesis that began it.
    pub function: String,
    /// The result of that function as text, which may be empty.
    pub details: String,
    /// The beginning, in nanoseconds.
    pub from: u64,
    /// The end, in nanoseconds.
    pub to: u64,
}

/// The kinds of faults in Jepsen's tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ImportedFaultKind {
    /// Links are cut.
    Partition,
    /// Nodes are killed.
    Kill,
    /// Nodes are paused.
    Pause,
    /// Clocks are changed.
    Clock,
    /// Packets are delayed, lost or damaged.
    Packet,
    /// Files are damaged.
    File,
    /// Nodes join or leave.
    Membership,
    /// A fault that a test has defined for itself.
    Other,
}

impl ImportedFaultKind {
    /// The name in reports.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Partition => "partition",
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Clock => "clock",
            Self::Packet => "packet",
            Self::File => "file",
            Self::Membership => "membership",
            Self::Other => "other",
        }
    }
}
