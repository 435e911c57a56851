//! Checks a run: its verdict, the causes of a failure, and its story.
//!
//! A checker reports only that a result is wrong. The trace shows more: the state of the store behind each answer, lost
//! messages and crashed nodes. Most files here search the trace, as indexed by `timeline`, for one kind of mistake.
//! Each cause states its [`Support`], and is *verified* only if that is a proof. An unverified one says what was seen,
//! and is reported as a possible cause. [`crate::run::confirm`] tests a suspected fault by a rerun.
//!
//! A request that is answered late or not at all is explained by what its node sent and received meanwhile.
//!
//! The internal behaviour of nodes is not examined. If no known mistake fits a wrong reply, the cause states only what
//! the reply was based on.

mod apart;
mod check_run;
pub(crate) mod culprit;
mod flow;
mod fold;
mod ids;
mod lowered;
mod overload;
mod overtaking;
mod overwritten;
mod peer_counter;
mod reading;
mod rounding;
mod set;
mod source;
mod stale;
mod store_changes;
mod store_counter;
pub mod story;
mod swaps;
mod timeline;
mod totals;
mod transactions;
mod unserved;
mod wait;
mod words;

use std::collections::BTreeMap;

use quipu_histories::transaction::Anomaly;
use serde_json::{Value as Json, json};

use apart::explain_missed_change;

use crate::check::{Cause, CauseKind, Checked, ReadCheckName, Support, Suspect, Validity};
use crate::history::{Operation, Options, Run, Workload};
use crate::text::escaped;
pub use check_run::check_run;
use ids::explain_duplicate_ids;
pub use overload::account_for_overload;
use overwritten::{explain_lost_commits, explain_lost_messages};
use set::explain_missing_elements;
use stale::explain_stale_reads;
use story::Sentence;
use timeline::Timeline;
use transactions::{explain_anomaly, explain_dirty_read, explain_missed_write};

/// The lessons that [`Cause::lesson`] may name. Debug builds check each cause against this list, and a test of the
/// program checks that the lessons exist.
pub const LESSONS: [&str; 15] = [
    "amnesia",
    "compare-and-swap",
    "fences",
    "fixed-point",
    "g-counter",
    "gossip",
    "key-per-node",
    "linearizability",
    "logs",
    "lost-update",
    "maximum",
    "pn-counter",
    "retries",
    "stale-reads",
    "transactions",
];

/// Finds the causes of a run that is not valid, the most important first. Returns none for a valid run, if the trace was
/// not recorded, or if nothing is found. The cost is linear in the trace for each of a few wrong reads.
pub fn find(options: &Options, run: &Run, checked: &Checked) -> Vec<Cause> {
    if checked.verdict == Validity::Valid || run.trace.is_empty() {
        return Vec::new();
    }

    let timeline = Timeline::new(run, options.node_count);
    let mut causes = Vec::new();
    if checked.verdict == Validity::Invalid {
        causes = explain_by_workload(options, &timeline, checked);
    }
    doubt_loose_sums(checked, &mut causes);

    // Only counters have `acceptable`, and `explain_wrong_sums` has already looked at their refused swaps.
    let is_wrong = checked.workload().validity == Validity::Invalid;
    if is_wrong && checked.workload().acceptable.is_none() && !causes.iter().any(Cause::is_sure) {
        causes.splice(0..0, swaps::explain_ignored_refusal(&timeline));
    }

    // The order is: verified causes of a wrong result, causes of a missing result, unverified causes.
    let position = causes.iter().take_while(|cause| cause.is_sure()).count();
    causes.splice(
        position..position,
        unserved::explain_failed_check(options, &timeline, checked),
    );

    if causes.is_empty() && checked.verdict == Validity::Invalid {
        let wrong = culprit::wrong_operation(options, run, checked);
        causes.extend(wrong.and_then(|operation| source::explain_reply(&timeline, operation)));
    }
    if causes.is_empty() && !run.interrupted {
        causes.extend(unserved::explain_unanswered_request(&timeline));
    }

    for cause in &mut causes {
        debug_assert!(
            cause.lesson.is_empty() || LESSONS.contains(&cause.lesson),
            "`{}` is missing from LESSONS",
            cause.lesson
        );
        cause.sentence = escaped(&cause.sentence);
        cause.evidence.sort_unstable();
        cause.evidence.dedup();
        let requests = timeline
            .operations
            .iter()
            .map(|op_messages| op_messages.request)
            .enumerate();
        cause.requests = requests
            .filter(|(_, request)| cause.evidence.contains(request))
            .collect();
    }
    causes
}

/// The number of acceptable sums beyond which a corrected sum is likely to be among them by chance.
const MAX_ACCEPTABLE_SUMS: u128 = 32;

/// Turns proofs by a sum into observations if too many adds are indeterminate.
fn doubt_loose_sums(checked: &Checked, causes: &mut [Cause]) {
    let Some(acceptable) = &checked.workload().acceptable else {
        return;
    };
    let count: u128 = acceptable
        .intervals()
        .iter()
        .map(|(from, to)| from.abs_diff(*to) + 1)
        .sum();
    for cause in causes.iter_mut().filter(|it| it.support == Support::Sum) {
        cause.support = Support::Sum.provided(count <= MAX_ACCEPTABLE_SUMS);
    }
}

/// Searches for the typical mistakes of the run's workload.
fn explain_by_workload(
    options: &Options,
    timeline: &Timeline<'_>,
    checked: &Checked,
) -> Vec<Cause> {
    let finding = checked.workload();
    let blamed = || finding.blamed.iter().copied();
    let cause = match options.workload {
        Workload::GCounter | Workload::PnCounter | Workload::BoundedCounter => {
            return explain_wrong_sums(timeline, checked);
        }
        Workload::Broadcast | Workload::GSet => return explain_missing_elements(timeline),
        Workload::UniqueIds => return explain_duplicate_ids(timeline),
        Workload::LinKv => explain_stale_reads(timeline, blamed()).or_else(|| {
            let sources = finding
                .proofs
                .iter()
                .flat_map(|proof| &proof.sources)
                .copied();
            explain_missed_change(timeline, blamed().take(8).chain(sources), "linearizability")
        }),
        Workload::Kafka if finding.validity == Validity::Valid => {
            let examples = checked.reads.iter().flat_map(|check| &check.examples);
            explain_lost_commits(timeline, examples.map(|example| example.operation))
        }
        Workload::Kafka => explain_lost_messages(timeline, blamed()).or_else(|| {
            // A message that no poll returned contradicts the last polls.
            let last = last_polls(&timeline.run.history);
            explain_missed_change(timeline, blamed().take(8).chain(last), "logs")
        }),
        Workload::TxnListAppend | Workload::TxnRwRegister => {
            let models = options.consistency_models.list();
            let is_forbidden = models
                .iter()
                .any(|model| model.forbids(Anomaly::IntermediateRead));
            let dirty = if is_forbidden {
                explain_dirty_read(timeline, &finding.blamed)
            } else {
                None
            };
            dirty
                .or_else(|| explain_anomaly(timeline, blamed()))
                .or_else(|| explain_missed_change(timeline, blamed(), "transactions"))
                .or_else(|| {
                    let mut examples = checked.reads.iter().flat_map(|check| &check.examples);
                    examples.find_map(|example| {
                        explain_missed_write(timeline, example.operation, example.missed?)
                    })
                })
        }
        Workload::Echo
        | Workload::Counters
        | Workload::OrSet
        | Workload::MvRegister
        | Workload::Cart
        | Workload::Text
        | Workload::Queue
        | Workload::Lock => None,
    };
    cause.into_iter().collect()
}

/// The last successful final poll of each node, for at most eight nodes.
fn last_polls(history: &[Operation]) -> Vec<usize> {
    let polls = history
        .iter()
        .enumerate()
        .rev()
        .filter(|(_, op)| op.is_final && op.is_ok());
    let mut by_node: BTreeMap<u16, usize> = BTreeMap::new();
    for (index, op) in polls {
        by_node.entry(op.node).or_insert(index);
    }
    by_node.into_values().take(8).collect()
}

/// Finds the causes of wrong reads of a counter.
fn explain_wrong_sums(timeline: &Timeline<'_>, checked: &Checked) -> Vec<Cause> {
    let history = &timeline.run.history;
    let Some(acceptable) = &checked.workload().acceptable else {
        return Vec::new();
    };

    let is_wrong = |op: &Operation| {
        op.counter()
            .is_some_and(|value| !acceptable.contains(value))
    };
    let wrong_finals: Vec<usize> = (0..history.len())
        .filter(|index| history[*index].is_final && is_wrong(&history[*index]))
        .collect();
    if wrong_finals.is_empty() {
        let wrong = checked.reads.iter().flat_map(|check| &check.examples);
        let mut wrong = wrong.map(|example| example.operation);
        let first_wrong = wrong.clone().next();
        let stale = explain_stale_reads(timeline, wrong.clone());
        let rounded = || wrong.find_map(|read| rounding::explain_read(timeline, read));
        let misses_own_writes = checked
            .reads
            .iter()
            .any(|check| check.name == ReadCheckName::ReadYourWrites && check.violations > 0);
        let ignored_refusal = || {
            if misses_own_writes {
                swaps::explain_missing_adds(timeline, |_| false)
            } else {
                None
            }
        };
        return stale
            .or_else(rounded)
            .or_else(ignored_refusal)
            .or_else(|| lowered::explain(timeline, first_wrong?, |_| false))
            .into_iter()
            .collect();
    }

    let mut causes = store_counter::find(timeline, acceptable, &wrong_finals);
    if causes.is_empty() {
        causes = peer_counter::find(timeline, acceptable, &wrong_finals);
    }
    if !causes.iter().any(Cause::is_sure) {
        let first = wrong_finals[0];
        let rounded = rounding::explain_final_read(timeline, acceptable, first);
        let value = history[first].counter().unwrap_or_default();
        let fits = |amount: i128| {
            value
                .checked_add(amount)
                .is_some_and(|sum| acceptable.contains(sum))
        };
        let blames_swaps = causes
            .iter()
            .any(|cause| cause.lesson == "compare-and-swap");
        let ignored_refusal = || {
            if blames_swaps {
                None
            } else {
                swaps::explain_missing_adds(timeline, fits)
            }
        };
        let unread = || store_counter::explain_unread_keys(timeline, acceptable, first);
        causes.extend(rounded.or_else(unread).or_else(ignored_refusal));

        let is_too_low = acceptable
            .intervals()
            .last()
            .is_some_and(|(_, highest)| value < *highest);
        if is_too_low && causes.iter().all(|it| it.kind != CauseKind::LostUpdate) {
            causes.splice(0..0, lowered::explain(timeline, first, fits));
        }
        if causes.is_empty() {
            causes.extend(lowered::explain_wrong_amount(timeline, fits));
        }
        causes.sort_by_key(|cause| !cause.is_sure());
    }
    causes
}

impl Cause {
    /// The cause as it appears in `results.json`, with its story.
    pub fn to_json(&self, run: &Run) -> Json {
        let mut cause = json!(self);
        cause["story"] = json!(story::lines(&self.story(run)));
        cause
    }

    /// Describes the messages of the cause as sentences of a story.
    pub fn story(&self, run: &Run) -> Vec<Sentence> {
        story::sentences(
            run.trace
                .iter()
                .filter(|event| self.evidence.contains(&event.id)),
        )
    }
}

/// The causes as lines of a summary, followed by the lesson about the first one.
pub fn lines(causes: &[Cause]) -> Vec<String> {
    let line = |cause: &Cause| {
        format!(
            "{:<12} {}",
            if cause.is_sure() { "cause" } else { "possible" },
            cause.sentence
        )
    };
    let first = causes.first().filter(|cause| !cause.lesson.is_empty());
    let lesson = first.map(|cause| format!("lesson       quipu learn {}", cause.lesson));
    causes.iter().map(line).chain(lesson).collect()
}

/// Returns " (the first of `count` such mistakes)", or nothing if there is only one.
fn first_of_suffix(count: usize) -> String {
    if count > 1 {
        format!(" (the first of {count} such mistakes)")
    } else {
        String::new()
    }
}
