//! The content of a run's *page*, its HTML report, as plain data, independent of how the run was made.

use std::collections::BTreeMap;

use serde::Serialize;

/// The content of the page of one run.
///
/// Times are nanoseconds on the run's own clock. The page shows them relative to [`PageData::began`]. Lists may be as
/// long as the run: [`render`](super::render) embeds only a limited part, and the page states how much.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PageData {
    /// The challenge or the workload, and the node, e.g. `g-counter on cas`.
    pub title: String,
    /// The node: the name of a built-in one, or the program.
    pub node: String,
    /// The command line that repeats the run.
    pub command: String,
    /// The seed of every random choice, if it is known.
    pub seed: Option<u64>,
    /// True if time was simulated.
    pub virtual_time: bool,
    /// True if the times show only the order of events.
    pub lacks_times: bool,
    /// The beginning of the load.
    pub began: u64,
    /// The end of the load, when faults were healed.
    pub healed: u64,
    /// The end of the last operation.
    pub ended: u64,
    /// The final verdict.
    pub verdict: Verdict,
    /// The verdict of Maelstrom's checks alone.
    pub maelstrom: Verdict,
    /// True if the checks of every read decide the verdict too.
    pub strict: bool,
    /// The main checks, most of which are Maelstrom's.
    pub findings: Vec<PageFinding>,
    /// The additional checks of every read.
    pub reads: Vec<PageReadCheck>,
    /// The acceptable final values as text (`3, 5 to 7`); empty if the workload has none.
    pub acceptable: String,
    /// The results of the final `read` operations, but not of polls or dequeues.
    pub finals: Vec<FinalRead>,
    /// Additional metrics of the summary. Others are computed from the operations.
    #[serde(rename = "figures")]
    pub metrics: Vec<Metric>,
    /// Protocol mistakes of nodes.
    pub mistakes: Vec<PageMistake>,
    /// Every operation, in the order of invocation.
    pub operations: Vec<PageOperation>,
    /// The faults as time intervals.
    pub faults: Vec<PageFault>,
    /// A sentence about a requested fault that had no effect.
    #[serde(skip)]
    pub fault_remark: Option<String>,
    /// The recorded messages, in the order of sending.
    pub messages: Vec<PageMessage>,
    /// Other events at nodes and services.
    pub events: Vec<PageEvent>,
    /// Number of messages sent in the whole run.
    pub messages_total: u64,
    /// The causes of a failure.
    pub causes: Vec<PageCause>,
    /// The log of the node at fault, or else the first log.
    pub log: Option<PageLog>,
    /// The goals of the run's challenge.
    pub goals: Vec<PageGoal>,
    /// The smallest contradictions in the history.
    pub proofs: Vec<PageProof>,
    /// The run, told in sentences; empty for long runs.
    pub story: Vec<String>,
    /// The index of the sentence in `story` whose step goes wrong.
    #[serde(skip)]
    pub marked: Option<usize>,
    /// The stderr in the steps of the story, by the index of their sentence.
    #[serde(skip)]
    pub story_stderr: BTreeMap<usize, PageLog>,
    /// The paths of the other result files, which the page lists as text.
    pub files: Vec<String>,
}

/// Valid, unknown or invalid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// No check found a violation.
    Valid,
    /// Too little is known for a verdict.
    #[default]
    Unknown,
    /// A check found a violation.
    Invalid,
}

impl PageData {
    /// True if the message is the [decisive one](PageCause::message) of a cause.
    pub(super) fn is_decisive(&self, message: u64) -> bool {
        self.causes
            .iter()
            .any(|cause| cause.message == Some(message))
    }
}

impl Verdict {
    /// The verdict in one word.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Valid => "Valid",
            Self::Unknown => "Unknown",
            Self::Invalid => "Invalid",
        }
    }

    /// The verdict as a CSS class.
    pub(super) const fn class(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Unknown => "unknown",
            Self::Invalid => "invalid",
        }
    }
}

/// The result of one of the main checks.
#[derive(Clone, Debug, Serialize)]
pub struct PageFinding {
    /// Its name in the results.
    pub name: String,
    /// Its verdict.
    pub verdict: Verdict,
    /// A sentence for people about the finding.
    pub sentence: Option<String>,
    /// The main details as text, for a finding without a sentence.
    pub details: String,
}

/// One of the additional checks of every read.
#[derive(Clone, Debug, Serialize)]
pub struct PageReadCheck {
    /// Its name in the results.
    pub name: String,
    /// False if the history lacks what the check needs.
    pub is_recorded: bool,
    /// Number of reads checked.
    pub checked: u64,
    /// Number of violations.
    pub violations: u64,
    /// Descriptions of the first few violations.
    pub examples: Vec<String>,
}

/// The result of one final read.
#[derive(Clone, Debug, Serialize)]
pub struct FinalRead {
    /// The worker that read.
    pub worker: u32,
    /// The node that was asked.
    pub node: String,
    /// The value read, or the reason why there is none.
    pub value: String,
    /// False if the value is wrong or missing.
    pub right: bool,
}

/// A cause of a failed run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PageCause {
    /// The cause in a sentence.
    pub sentence: String,
    /// False if it is only a possible cause.
    pub sure: bool,
    /// The name of the lesson that explains it; empty if there is none.
    pub lesson: String,
    /// The id of the *decisive* message, in which the mistake shows.
    pub message: Option<u64>,
    /// The messages that show the cause, as sentences.
    pub story: Vec<String>,
    /// The same messages as a diagram.
    pub picture: Option<String>,
}

/// The last lines that a node wrote on stderr.
#[derive(Clone, Debug, Serialize)]
pub struct PageLog {
    /// The node's name.
    pub node: String,
    /// The lines; empty if only other nodes wrote something.
    pub lines: Vec<String>,
}

/// One goal of a challenge.
#[derive(Clone, Debug, Serialize)]
pub struct PageGoal {
    /// The demand in words.
    pub demand: String,
    /// The measurement in words.
    pub measured: String,
    /// Valid if the goal is met. `None` if the value is only reported.
    pub verdict: Option<Verdict>,
    /// True if Maelstrom does not check it.
    pub is_beyond_maelstrom: bool,
}

/// A few operations that contradict each other.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PageProof {
    /// The contradiction in a sentence.
    pub sentence: String,
    /// The operations, one sentence each.
    pub story: Vec<String>,
    /// The operations as a picture, if there are few enough.
    pub picture: Option<String>,
    /// An explanation of the picture.
    pub caption: String,
}

/// One metric of the summary.
#[derive(Clone, Debug, Serialize)]
pub struct Metric {
    /// Its name.
    pub name: String,
    /// Its value with its unit.
    pub value: String,
    /// A short explanation; may be empty.
    pub note: String,
}

/// The mistakes of one kind that a node made.
#[derive(Clone, Debug, Serialize)]
pub struct PageMistake {
    /// The node's name.
    pub node: String,
    /// The mistake as a verb phrase whose subject is the node.
    #[serde(rename = "words")]
    pub description: String,
    /// Number of occurrences.
    pub count: u64,
    /// The first few occurrences, one sentence each.
    pub examples: Vec<String>,
}

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum PageOutcome {
    /// It happened.
    Ok,
    /// It may have happened.
    Info,
    /// It did not happen.
    Fail,
}

/// One operation.
#[derive(Clone, Debug, Serialize)]
pub struct PageOperation {
    /// The worker that ran it.
    pub worker: u32,
    /// The logical process.
    pub process: u32,
    /// The node that was asked.
    pub node: String,
    /// The function: add, read, ...
    pub function: String,
    /// Its argument as text; may be empty.
    pub argument: String,
    /// The value returned, or the error.
    pub result: String,
    /// The outcome.
    pub outcome: PageOutcome,
    /// The time of invocation.
    pub invoked: u64,
    /// The time of completion.
    pub completed: u64,
    /// True for a final read.
    pub is_final: bool,
    /// The violation that a check found in it.
    pub wrong: Option<String>,
}

/// A fault from its start to its end.
#[derive(Clone, Debug, Serialize)]
pub struct PageFault {
    /// partition, store-partition, kill, pause or slow.
    pub kind: String,
    /// A description of the fault.
    pub text: String,
    /// The beginning.
    pub from: u64,
    /// The end.
    pub to: u64,
}

/// One message.
#[derive(Clone, Debug, Serialize)]
pub struct PageMessage {
    /// Its id. Later messages have higher ids.
    pub id: u64,
    /// The sender: n0, c7, seq-kv.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// The time of sending.
    pub sent: u64,
    /// The times of arrival: several if it was duplicated, none if it was lost or is still in transit.
    pub received: Vec<u64>,
    /// The reason why it was lost.
    pub lost: Option<String>,
    /// A short description.
    pub label: String,
    /// True if it contains an old state.
    pub stale: bool,
    /// The number of the sentence in the story that describes it, from 1.
    pub step: Option<u32>,
}

/// An event at a node or service that is not a message.
#[derive(Clone, Debug, Serialize)]
pub struct PageEvent {
    /// The time.
    pub at: u64,
    /// The node or service: n0, seq-kv.
    #[serde(rename = "place")]
    pub participant: String,
    /// The kind of event.
    pub kind: PageEventKind,
    /// A short description.
    pub text: String,
}

/// Kinds of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum PageEventKind {
    /// A node crashed.
    Crashed,
    /// A node restarted.
    Restarted,
    /// A node was paused.
    Paused,
    /// A paused node resumed.
    Resumed,
    /// A service changed, or showed its newest state.
    Observed,
    /// A service showed an old state.
    Stale,
}
