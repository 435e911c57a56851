//! The types of a verdict, and the checks that several workloads share.
//!
//! A [`Checked`] holds everything known about a history. Its [`Finding`]s are the main checks, most of which Maelstrom
//! has too. Its [`ReadCheck`]s are stricter, and count only with `--strict` or as a [`Goal`] of a challenge.
//!
//! The checkers give Maelstrom's verdicts, with these additional rules:
//!
//! - Every node is read at the end, and every final read counts.
//! - What a reply claims to have added, removed or inserted is checked, not trusted.
//! - An unanswered operation excuses only the elements that it could have removed before its node was killed.
//! - The verdict is *unknown* if a failure could not have shown, as when no final read is answered or too many adds are
//!   indeterminate.
//! - `bounded-counter` fails if it rejects a buyer despite sufficient stock, and `broadcast` if it shows a rejected
//!   message.

mod acceptable;
mod catalog;
mod cause;
pub(crate) mod finals;
mod goal;
mod incarnations;
pub(crate) mod ledger;
pub(crate) mod names;
mod proof;
mod protocol;
pub(crate) mod reads;
pub(crate) mod stats;

use serde::Serialize;
use serde_json::{Map, Value as Json, json};

pub use acceptable::AcceptableSums;
pub use catalog::{FindingName, GoalName, ReadCheckName};
pub use cause::{Cause, CauseKind, Support, Suspect};
pub use finals::FINAL_READ_PREFIX;
pub use goal::Goal;
pub(crate) use proof::describe_operation;
pub use proof::{Link, Proof};
pub use reads::{ReadCheck, Violation};
pub use stats::Stats;

pub(crate) use incarnations::Incarnations;

/// The verdict of a check or of a whole run. The worst verdict among the parts decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Validity {
    /// No check found a violation.
    Valid,
    /// Too little is known for a verdict.
    Unknown,
    /// A check found a violation.
    Invalid,
}

impl Validity {
    /// Valid if `good`, otherwise invalid.
    pub const fn of(good: bool) -> Self {
        if good { Self::Valid } else { Self::Invalid }
    }

    /// The value in the results, as in Maelstrom: true, false or "unknown".
    pub fn to_json(self) -> Json {
        match self {
            Self::Valid => json!(true),
            Self::Invalid => json!(false),
            Self::Unknown => json!("unknown"),
        }
    }

    /// The verdict in one word.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Invalid => "invalid",
            Self::Unknown => "unknown",
        }
    }

    /// Maelstrom's sentence at the end of a run.
    pub const fn sentence(self) -> &'static str {
        match self {
            Self::Valid => "Everything looks good! ヽ(‘ー`)ノ",
            Self::Unknown => "Errors occurred during analysis, but no anomalies found. ಠ~ಠ",
            Self::Invalid => "Analysis invalid! (ﾉಥ益ಥ）ﾉ ┻━┻",
        }
    }
}

/// One check's verdict and its findings.
#[derive(Clone, Debug, PartialEq)]
pub struct Finding {
    /// The check's name.
    pub name: FindingName,
    /// Its verdict.
    pub validity: Validity,
    /// The verdict of Maelstrom's version of the check, or `validity` if it has none.
    pub maelstrom: Validity,
    /// The number of final reads with an answer.
    pub final_reads: usize,
    /// The processes whose final reads are wrong.
    pub wrong_finals: Vec<u32>,
    /// The operations that contradict each other, as indices into the history.
    pub blamed: Vec<usize>,
    /// The index of an operation whose reply shows the failure, if a single one does.
    pub wrong_reply: Option<usize>,
    /// The smallest contradictions in the history, if the check looks for such.
    pub proofs: Vec<Proof>,
    /// The sums that final reads may show, if the workload is a counter.
    pub acceptable: Option<AcceptableSums>,
    /// The times in milliseconds until the elements of a set were visible on all nodes, in ascending order.
    pub visible_after: Option<Vec<u64>>,
    /// Further details, written unchanged to `results.json`.
    pub details: Map<String, Json>,
    /// One sentence for people, if there is something to report.
    pub sentence: Option<String>,
    /// The kinds of failure, each in a few words, if the check distinguishes them.
    pub kinds: Vec<&'static str>,
}

impl Finding {
    /// Creates a finding on which Maelstrom would agree. Panics unless `details` is a JSON object.
    pub(crate) fn new(
        name: FindingName,
        validity: Validity,
        details: Json,
        sentence: Option<String>,
    ) -> Self {
        let Json::Object(details) = details else {
            unreachable!("details are always written as an object")
        };
        Self {
            name,
            validity,
            maelstrom: validity,
            final_reads: 0,
            wrong_finals: Vec::new(),
            blamed: Vec::new(),
            wrong_reply: None,
            proofs: Vec::new(),
            acceptable: None,
            visible_after: None,
            details,
            sentence,
            kinds: Vec::new(),
        }
    }

    /// Downgrades a valid finding to unknown if there is a reason why the check is inconclusive.
    pub(crate) fn unknown_if(self, inconclusive: Option<String>) -> Self {
        match inconclusive {
            Some(reason) if self.validity == Validity::Valid => Self {
                validity: Validity::Unknown,
                sentence: Some(reason),
                ..self
            },
            _ => self,
        }
    }

    /// The finding as it appears in the results.
    pub fn to_json(&self) -> Json {
        let mut details = self.details.clone();
        details.insert("valid?".into(), self.validity.to_json());
        Json::Object(details)
    }
}

/// All findings about a history.
#[derive(Clone, Debug)]
pub struct Checked {
    /// The main checks: Maelstrom's (operation counts, availability, the workload's own checker), and, where they
    /// apply, availability per node, protocol mistakes and the goals of a challenge. The workload's comes last.
    pub findings: Vec<Finding>,
    /// Additional checks: of every read, and for missing final reads.
    pub reads: Vec<ReadCheck>,
    /// Numbers of operations by function and outcome.
    pub stats: Stats,
    /// The verdict that Maelstrom's own checks would give on the same history.
    pub maelstrom: Validity,
    /// The final verdict: the worst of the findings and, with `strict`, of the read checks.
    pub verdict: Validity,
    /// The kinds of failure, each in a few words; empty if the verdict is not invalid.
    pub kinds: Vec<&'static str>,
    /// The causes of the failure, as far as the run's trace shows them. [`crate::cause::check_run`] fills them in.
    pub causes: Vec<Cause>,
    /// The goals of the run's challenge, if it has one.
    pub goals: Vec<Goal>,
}

impl Checked {
    /// A closing remark on a valid run: the checks of every read that failed but did not count.
    pub fn strict_only_remark(&self) -> Option<String> {
        let failed = self.reads.iter().filter(|check| check.violations > 0);
        let names: Vec<_> = failed.map(|check| check.name.as_str()).collect();
        if self.verdict != Validity::Valid || names.is_empty() {
            return None;
        }
        Some(format!(
            "These checks failed, but count only with --strict: {}.",
            names.join(", ")
        ))
    }

    /// The sentences of the checks that keep the run from being valid. With `strict`, those of every read are among them.
    pub fn reasons(&self, strict: bool) -> Vec<String> {
        let findings = self
            .findings
            .iter()
            .filter(|finding| finding.validity != Validity::Valid)
            .filter_map(|finding| finding.sentence.clone());
        let reads = self
            .reads
            .iter()
            .filter(|check| strict || self.has_goal(check.name))
            .filter_map(|check| Some(check.examples.first()?.text.clone()));
        findings.chain(reads).collect()
    }

    /// The reason for an unknown verdict.
    pub fn unknown_reason(&self) -> &str {
        let mut unknown = self
            .findings
            .iter()
            .rev()
            .filter(|finding| finding.validity == Validity::Unknown);
        unknown
            .find_map(|finding| finding.sentence.as_deref())
            .unwrap_or("no final read was answered")
    }

    /// The workload's own finding.
    pub fn workload(&self) -> &Finding {
        self.findings
            .last()
            .expect("check() always adds the workload's finding")
    }
}
