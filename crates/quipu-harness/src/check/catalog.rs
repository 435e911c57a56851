//! The names of all findings, read checks and goals. Their texts are part of the saved results.

use std::fmt;

/// The name of a [`Finding`](super::Finding).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindingName {
    /// Each kind of operation succeeds at least once.
    Stats,
    /// The required share of all operations succeeds.
    Availability,
    /// Each running node serves the required share of its operations.
    NodeAvailability,
    /// The nodes follow the protocol.
    Protocol,
    /// The machine has kept up with a run in real time.
    Overload,
    /// The run meets the goals of its challenge.
    Challenge,
    /// The history passes the workload's own checker.
    Workload,
}

impl FindingName {
    /// The name in the results.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Stats => "stats",
            Self::Availability => "availability",
            Self::NodeAvailability => "node-availability",
            Self::Protocol => "protocol",
            Self::Overload => "overload",
            Self::Challenge => "challenge",
            Self::Workload => "workload",
        }
    }
}

impl fmt::Display for FindingName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The name of a [`ReadCheck`](super::ReadCheck).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadCheckName {
    /// Every final read has an answer.
    FinalReadsPresent,
    /// All nodes show the same value after the quiet time.
    FinalReadsAgree,
    /// Every node that gets a request answers at least once.
    EveryNodeAnswers,
    /// No running node refuses nearly all operations of a kind.
    RequestsServed,
    /// Clients understand every reply.
    WellFormedReplies,
    /// No read shows something that was never added.
    Bounds,
    /// A read shows the writes that its node has acknowledged.
    ReadYourWrites,
    /// A read matches the changes that its node has acknowledged, in a type with removals.
    OwnChanges,
    /// No read shows an older state than an earlier read of its node.
    Monotonic,
    /// No read shows what a node refused with a definite error.
    Refusals,
    /// Each listed offset was committed.
    CommittedOffsets,
    /// A node lists the commits that it has acknowledged.
    CommitsKept,
    /// After the quiet time, a node lists the commits that other nodes have acknowledged.
    CommitsShared,
    /// A compare-and-swap is refused only if the value differs.
    CasRefusals,
    /// A released lock can be taken again.
    ReleasedLocksAreFree,
    /// An absent register reads as null.
    AbsentRegisters,
    /// A transaction reads its own writes.
    OwnWrites,
    /// A single node keeps the writes that it has acknowledged.
    WritesKept,
    /// Transactions have no write cycle, including those that Maelstrom cannot see.
    WriteCycles,
    /// Writes reach the other nodes.
    Replication,
}

impl ReadCheckName {
    /// The name in the results.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::FinalReadsPresent => "final-reads-present",
            Self::FinalReadsAgree => "final-reads-agree",
            Self::EveryNodeAnswers => "every-node-answers",
            Self::RequestsServed => "requests-served",
            Self::WellFormedReplies => "well-formed-replies",
            Self::Bounds => "bounds",
            Self::ReadYourWrites => "read-your-writes",
            Self::OwnChanges => "own-changes",
            Self::Monotonic => "monotonic",
            Self::Refusals => "refusals",
            Self::CommittedOffsets => "committed-offsets",
            Self::CommitsKept => "commits-kept",
            Self::CommitsShared => "commits-shared",
            Self::CasRefusals => "cas-refusals",
            Self::ReleasedLocksAreFree => "released-locks-are-free",
            Self::AbsentRegisters => "absent-registers",
            Self::OwnWrites => "own-writes",
            Self::WritesKept => "writes-kept",
            Self::WriteCycles => "write-cycles",
            Self::Replication => "replication",
        }
    }
}

impl fmt::Display for ReadCheckName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The name of a [`Goal`](super::Goal).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GoalName {
    /// One of the main checks passes.
    Finding(FindingName),
    /// A read check passes, so that it counts without `--strict`.
    ReadCheck(ReadCheckName),
    /// Reads succeed during partitions.
    ReadsServed,
    /// The number of messages between nodes per operation.
    MessagesPerOperation,
    /// The median time until a value is visible on all nodes.
    MedianLatency,
    /// The longest time until a value is visible on all nodes.
    MaximumLatency,
    /// The size of the largest message between nodes.
    MessageBytes,
    /// The number of failed compare-and-swaps.
    FailedCas,
    /// The nodes use `seq-kv`, and no other store.
    SeqKvRequests,
    /// The nodes use no store.
    NoStore,
    /// A restart loses no add.
    Stateless,
    /// Overlapping adds each count once.
    OverlappingRequests,
    /// No read is stale after the quiet time.
    FreshReads,
    /// Reads stay committed when messages are reordered.
    CommittedReads,
    /// No single fault changes the result.
    SingleFault,
    /// The timing of requests does not change the result.
    Timing,
    /// The nodes serve requests after a fault.
    Recovery,
}

impl GoalName {
    /// The name in the results.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Finding(name) => name.as_str(),
            Self::ReadCheck(name) => name.as_str(),
            Self::ReadsServed => "reads-served",
            Self::MessagesPerOperation => "messages-per-operation",
            Self::MedianLatency => "median-latency",
            Self::MaximumLatency => "maximum-latency",
            Self::MessageBytes => "message-bytes",
            Self::FailedCas => "failed-cas",
            Self::SeqKvRequests => "seq-kv-requests",
            Self::NoStore => "no-store",
            Self::Stateless => "stateless",
            Self::OverlappingRequests => "overlapping-requests",
            Self::FreshReads => "fresh-reads",
            Self::CommittedReads => "committed-reads",
            Self::SingleFault => "single-fault",
            Self::Timing => "timing",
            Self::Recovery => "recovery",
        }
    }
}
