//! Consistency models: the anomalies that each one forbids.

use std::fmt;
use std::str::FromStr;

use super::anomaly::{Anomaly, Cycle, Order};

/// A consistency model, under any name that Maelstrom accepts.
///
/// | names | forbidden cycles | also forbidden |
/// |---|---|---|
/// | read-uncommitted (PL-1) | G0 | |
/// | read-committed (PL-2), monotonic-view (PL-2L), monotonic-snapshot-read (PL-MSR), monotonic-atomic-view | G1c | G1a, G1b |
/// | cursor-stability (PL-CS) | G1c | + lost updates |
/// | read-atomic, causal-cerone, prefix | G1c | + internal |
/// | update-atomic, parallel-snapshot-isolation | G1c | + internal, lost updates |
/// | consistent-view (PL-2+), forward-consistent-view (PL-FCV), update-serializable (PL-3U) | G-single | + lost updates |
/// | repeatable-read (PL-2.99) | G2-item | + lost updates |
/// | snapshot-isolation (PL-SI) | G-nonadjacent | + internal, lost updates |
/// | serializable, conflict-serializable (PL-3), view-serializable, 1SR | G2-item | + internal, lost updates |
/// | strict-serializable, strong-serializable (PL-SS) | the same with real-time order | |
///
/// The second column names the mildest forbidden [`Cycle`]; worse kinds are forbidden too. A `+` means in addition to
/// G1a and G1b. A name with `strong-session-` also counts the order of each process as a dependency, one with `strong-`
/// the real-time order.
///
/// All models in the table also forbid duplicate elements and reads of unwritten values. Those that forbid G1a also
/// forbid future reads, dirty updates and incompatible orders.
///
/// `linearizable`, `sequential`, `causal`, `writes-follow-reads`, `PRAM`, `monotonic-reads`, `monotonic-writes` and
/// `read-your-writes` are models of single operations. They are accepted, but forbid nothing that this checker finds,
/// as in Maelstrom.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsistencyModel {
    name: &'static str,
    /// The mildest forbidden kind of cycle.
    cycles: Option<Cycle>,
    order: Order,
    /// True if [`Anomaly::Internal`] is forbidden.
    internal: bool,
    /// True if [`Anomaly::LostUpdate`] is forbidden.
    lost_update: bool,
}

/// An unknown name of a consistency model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownModel(String);

/// Creates a model of transactions. `also` says whether it forbids internal anomalies, and whether it forbids lost
/// updates.
const fn model(
    name: &'static str,
    cycles: Cycle,
    order: Order,
    also: [bool; 2],
) -> ConsistencyModel {
    let [internal, lost_update] = also;
    ConsistencyModel {
        name,
        cycles: Some(cycles),
        order,
        internal,
        lost_update,
    }
}

/// Creates a model of single operations, for which this checker forbids nothing.
const fn single(name: &'static str) -> ConsistencyModel {
    ConsistencyModel {
        name,
        cycles: None,
        order: Data,
        internal: false,
        lost_update: false,
    }
}

const NEITHER: [bool; 2] = [false, false];
const INTERNAL: [bool; 2] = [true, false];
const LOST_UPDATE: [bool; 2] = [false, true];
const BOTH: [bool; 2] = [true, true];

use Cycle::{G0, G1c, G2Item, GNonadjacent, GSingle};
use Order::{Data, RealTime, Session};

const MODELS: [ConsistencyModel; 54] = [
    model("read-uncommitted", G0, Data, NEITHER),
    model("PL-1", G0, Data, NEITHER),
    model("strong-session-read-uncommitted", G0, Session, NEITHER),
    model("strong-session-PL-1", G0, Session, NEITHER),
    model("strong-read-uncommitted", G0, RealTime, NEITHER),
    model("strong-PL-1", G0, RealTime, NEITHER),
    model("read-committed", G1c, Data, NEITHER),
    model("PL-2", G1c, Data, NEITHER),
    model("strong-session-read-committed", G1c, Session, NEITHER),
    model("strong-session-PL-2", G1c, Session, NEITHER),
    model("strong-read-committed", G1c, RealTime, NEITHER),
    model("strong-PL-2", G1c, RealTime, NEITHER),
    model("monotonic-view", G1c, Data, NEITHER),
    model("PL-2L", G1c, Data, NEITHER),
    model("monotonic-snapshot-read", G1c, Data, NEITHER),
    model("PL-MSR", G1c, Data, NEITHER),
    model("monotonic-atomic-view", G1c, Data, NEITHER),
    model("cursor-stability", G1c, Data, LOST_UPDATE),
    model("PL-CS", G1c, Data, LOST_UPDATE),
    model("read-atomic", G1c, Data, INTERNAL),
    model("causal-cerone", G1c, Data, INTERNAL),
    model("prefix", G1c, Data, INTERNAL),
    model("update-atomic", G1c, Data, BOTH),
    model("parallel-snapshot-isolation", G1c, Data, BOTH),
    model("consistent-view", GSingle, Data, LOST_UPDATE),
    model("PL-2+", GSingle, Data, LOST_UPDATE),
    model("forward-consistent-view", GSingle, Data, LOST_UPDATE),
    model("PL-FCV", GSingle, Data, LOST_UPDATE),
    model("update-serializable", GSingle, Data, LOST_UPDATE),
    model("PL-3U", GSingle, Data, LOST_UPDATE),
    model("repeatable-read", G2Item, Data, LOST_UPDATE),
    model("PL-2.99", G2Item, Data, LOST_UPDATE),
    model("snapshot-isolation", GNonadjacent, Data, BOTH),
    model("PL-SI", GNonadjacent, Data, BOTH),
    model(
        "strong-session-snapshot-isolation",
        GNonadjacent,
        Session,
        BOTH,
    ),
    model("strong-snapshot-isolation", GNonadjacent, RealTime, BOTH),
    model("serializable", G2Item, Data, BOTH),
    model("conflict-serializable", G2Item, Data, BOTH),
    model("PL-3", G2Item, Data, BOTH),
    model("view-serializable", G2Item, Data, BOTH),
    model("1SR", G2Item, Data, BOTH),
    model("session-serializable", G2Item, Session, BOTH),
    model("strong-session-serializable", G2Item, Session, BOTH),
    model("strict-serializable", G2Item, RealTime, BOTH),
    model("strong-serializable", G2Item, RealTime, BOTH),
    model("PL-SS", G2Item, RealTime, BOTH),
    single("linearizable"),
    single("sequential"),
    single("causal"),
    single("writes-follow-reads"),
    single("PRAM"),
    single("monotonic-reads"),
    single("monotonic-writes"),
    single("read-your-writes"),
];

impl ConsistencyModel {
    /// Strict serializability, the strongest model and Maelstrom's default.
    pub const STRICT_SERIALIZABLE: Self = model("strict-serializable", G2Item, RealTime, BOTH);

    /// The weakest model of transactions. It forbids only write cycles, duplicate elements and reads of unwritten
    /// values.
    pub(super) const READ_UNCOMMITTED: Self = MODELS[0];

    /// All models by name.
    pub fn all() -> impl Iterator<Item = Self> {
        MODELS.into_iter()
    }

    /// The name with which it was chosen.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// The mildest kind of cycle that the model forbids; all worse kinds are forbidden too. `None` for a model of
    /// single operations.
    pub const fn cycles(&self) -> Option<Cycle> {
        self.cycles
    }

    /// The order that counts as a dependency.
    pub const fn order(&self) -> Order {
        self.order
    }

    /// All anomalies that violate the model.
    pub fn forbidden(&self) -> Vec<Anomaly> {
        Anomaly::all()
            .filter(|anomaly| self.forbids(*anomaly))
            .collect()
    }

    /// True if a history with this anomaly violates the model.
    pub fn forbids(&self, anomaly: Anomaly) -> bool {
        match anomaly {
            Anomaly::Cycle(cycle, order) => Some(cycle) <= self.cycles && order <= self.order,
            Anomaly::DuplicateElement | Anomaly::UnwrittenRead => self.cycles.is_some(),
            Anomaly::AbortedRead
            | Anomaly::IntermediateRead
            | Anomaly::FutureRead
            | Anomaly::DirtyUpdate
            | Anomaly::IncompatibleOrder => self.cycles >= Some(G1c),
            Anomaly::Internal => self.internal,
            Anomaly::LostUpdate => self.lost_update,
        }
    }
}

impl FromStr for ConsistencyModel {
    type Err = UnknownModel;

    fn from_str(name: &str) -> Result<Self, UnknownModel> {
        Self::all()
            .find(|model| model.name == name)
            .ok_or_else(|| UnknownModel(name.to_owned()))
    }
}

impl fmt::Display for ConsistencyModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl fmt::Display for UnknownModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = ConsistencyModel::all().map(|model| model.name).collect();
        write!(
            f,
            "unknown consistency model {:?}; known are {}",
            self.0,
            names.join(", ")
        )
    }
}

impl std::error::Error for UnknownModel {}
