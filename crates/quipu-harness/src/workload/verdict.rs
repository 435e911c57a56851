//! The verdict on a whole history: Maelstrom's checks, the check of the workload, and those of every read.

use std::collections::BTreeSet;

use quipu_node::Time;
use quipu_sim::Fault;

use super::bounded_counter::UNSOLD;
use super::echo::MISSING_ECHO;
use super::{counter, rules};
use crate::check::{
    Checked, Finding, Incarnations, ReadCheck, ReadCheckName, Stats, Validity, reads, stats,
};
use crate::history::{Operation, Options};

const NEVER_ANSWERS: &str = "a node never answers";
const REFUSES: &str = "a node refuses nearly all requests";
const NO_FINAL_READ: &str = "a final read is missing";

/// Checks a whole history. `faults` are those of the run in order of time. They are needed because an operation without
/// an answer can take effect only while its node runs.
pub fn check(options: &Options, history: &[Operation], faults: &[(Time, Fault)]) -> Checked {
    let incarnations = Incarnations::new(options, faults);
    let rules = rules(options.workload);
    let stats = Stats::of(history);
    let of_workload = rules.check_history(&incarnations, history);

    let mut findings = vec![stats.finding(), stats::availability(options, &stats)];
    findings.extend(stats::node_availability(&incarnations, history, || {
        rules.refusable(&incarnations, history)
    }));
    findings.push(of_workload);

    let mut reads = rules.check_reads(&incarnations, history);
    reads.extend(reads::of_all_workloads(
        rules.has_final_reads(),
        &incarnations,
        history,
    ));

    let worst =
        |of: fn(&Finding) -> Validity| findings.iter().map(of).max().unwrap_or(Validity::Unknown);
    let by_default = worst(|finding| finding.validity);
    let maelstrom = worst(|finding| finding.maelstrom);
    let strict = Validity::of(reads.iter().all(|check| check.violations == 0));
    let verdict = if options.strict {
        by_default.max(strict)
    } else {
        by_default
    };

    let kinds = failure_kinds(options, &findings, &reads);
    Checked {
        findings,
        reads,
        stats,
        maelstrom,
        verdict,
        kinds,
        causes: Vec::new(),
        goals: Vec::new(),
    }
}

/// Names the failures, so that they can be counted by kind, and so that shrinking keeps the kind.
pub(crate) fn failure_kinds(
    options: &Options,
    findings: &[Finding],
    reads: &[ReadCheck],
) -> Vec<&'static str> {
    let mut kinds = Vec::new();
    for finding in findings
        .iter()
        .filter(|finding| finding.validity == Validity::Invalid)
    {
        kinds.extend(&finding.kinds);
    }

    if options.strict {
        kinds.extend(reads.iter().filter(|check| check.violations > 0).map(
            |check| match check.name {
                ReadCheckName::Bounds => "a read shows something that was never added",
                ReadCheckName::ReadYourWrites => "a read lacks its own node's acknowledged writes",
                ReadCheckName::OwnChanges => {
                    "a read does not match its own node's acknowledged changes"
                }
                ReadCheckName::Monotonic => {
                    "a read shows an older state than an earlier read of the same node"
                }
                ReadCheckName::CommittedOffsets => "a committed offset was never committed",
                ReadCheckName::CommitsKept => "a node forgets committed offsets",
                ReadCheckName::CommitsShared => "committed offsets do not reach the other nodes",
                ReadCheckName::Replication => "writes do not reach the other nodes",
                ReadCheckName::CasRefusals => {
                    "a compare-and-swap is refused although the value matched"
                }
                ReadCheckName::ReleasedLocksAreFree => "a released lock stays taken",
                ReadCheckName::Refusals => "a read shows a refused change",
                ReadCheckName::FinalReadsAgree => "final reads differ",
                ReadCheckName::EveryNodeAnswers => NEVER_ANSWERS,
                ReadCheckName::AbsentRegisters => "an absent register has a value",
                ReadCheckName::OwnWrites => "a transaction does not see its own operations",
                ReadCheckName::WriteCycles => "transactions mixed their writes (G0)",
                ReadCheckName::WritesKept => "a read misses the write of a finished transaction",
                ReadCheckName::WellFormedReplies => "a reply has the wrong form",
                ReadCheckName::RequestsServed => REFUSES,
                ReadCheckName::FinalReadsPresent => NO_FINAL_READ,
            },
        ));
    }

    let mut seen = BTreeSet::new();
    kinds.retain(|kind| seen.insert(*kind));
    kinds
}

/// True if a kind of failure means only that requests were not served. Faults can cause that in a correct node.
pub fn is_unavailability(kind: &str) -> bool {
    stats::KINDS.contains(&kind)
        || [NEVER_ANSWERS, REFUSES, NO_FINAL_READ, MISSING_ECHO, UNSOLD].contains(&kind)
}

/// Returns the first kind of failure that is more than unavailability, or else the first one.
pub fn worst_kind(found: &[&'static str]) -> Option<&'static str> {
    found
        .iter()
        .copied()
        .min_by_key(|kind| is_unavailability(kind))
}

/// Returns the kind of failure among `found` that equals `wanted`, or else one that is more specific.
pub fn same_kind(found: &[&'static str], wanted: &str) -> Option<&'static str> {
    let exact = found.iter().find(|kind| **kind == wanted);
    exact
        .or_else(|| found.iter().find(|kind| counter::is_narrower(kind, wanted)))
        .copied()
}
