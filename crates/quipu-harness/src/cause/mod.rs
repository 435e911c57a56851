//! Checks a run: its verdict, the causes of a failure, and its story.
//!
//! The causes follow from the answers of the services and the events in the network.
//! A checker reports that a read is wrong. The trace contains more: the state of the store behind each answer, lost
//! messages, crashed nodes. Each search looks for one kind of mistake and then checks its finding by arithmetic:
//! without the mistake, the read must be right. If it is, the cause is [`Cause::sure`]. Otherwise the sentence still
//! states only facts, and is reported as a possible cause.
//!
//! A request that is answered late or not at all is explained by what its node sent and received meanwhile.
//!
//! The internal behaviour of nodes is not examined. If none of these mistakes fits a wrong reply, the cause states only
//! what the reply was based on.

mod apart;
mod check_run;
pub(crate) mod culprit;
mod flow;
mod fold;
mod ids;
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

use std::collections::BTreeMap;

use quipu_histories::transaction::Anomaly;
use serde_json::{Value as Json, json};

use apart::of_separate_nodes;

use crate::check::{Cause, CauseKind, Checked, Validity};
use crate::history::{Operation, Options, Run, Workload};
pub use check_run::check_run;
use ids::of_duplicate_ids;
use overwritten::{of_lost_commits, of_lost_messages};
use set::of_missing_elements;
use stale::of_old_answers;
use story::Sentence;
use timeline::Timeline;
use transactions::{of_anomaly, of_dirty_read, of_missed_write};

/// Finds the causes of a run that is not valid, the most important first. Returns none for a valid run, if the trace was
/// not recorded, or if nothing is found. The cost is linear in the trace for each of a few wrong reads.
pub fn find(options: &Options, run: &Run, checked: &Checked) -> Vec<Cause> {
    if checked.verdict == Validity::Valid || run.trace.is_empty() {
        return Vec::new();
    }

    let timeline = Timeline::new(run, options.node_count);
    let mut causes = Vec::new();
    if checked.verdict == Validity::Invalid {
        causes = of_workload(options, &timeline, checked);
    }
    let is_wrong = checked.workload().validity == Validity::Invalid;
    if is_wrong && checked.workload().acceptable.is_none() && !causes.iter().any(|cause| cause.sure)
    {
        causes.splice(0..0, swaps::of_any_change(&timeline));
    }

    // The order is: verified causes of a wrong result, causes of a missing result, unverified causes.
    let position = causes.iter().take_while(|cause| cause.sure).count();
    causes.splice(
        position..position,
        unserved::of_failed_check(options, &timeline, checked),
    );

    if causes.is_empty() && checked.verdict == Validity::Invalid {
        let wrong = culprit::wrong_operation(options, run, checked);
        causes.extend(wrong.and_then(|operation| source::of_reply(&timeline, operation)));
    }
    if causes.is_empty() && !run.interrupted {
        causes.extend(unserved::of_any_request(&timeline));
    }

    for cause in &mut causes {
        cause.evidence.sort_unstable();
        cause.evidence.dedup();
        let requests = timeline
            .operations
            .iter()
            .map(|asked| asked.request)
            .enumerate();
        cause.requests = requests
            .filter(|(_, request)| cause.evidence.contains(request))
            .collect();
    }
    causes
}

/// Searches for the typical mistakes of the run's workload.
fn of_workload(options: &Options, timeline: &Timeline<'_>, checked: &Checked) -> Vec<Cause> {
    let finding = checked.workload();
    let blamed = || finding.blamed.iter().copied();
    let cause = match options.workload {
        Workload::GCounter | Workload::PnCounter | Workload::BoundedCounter => {
            return of_wrong_sums(timeline, checked);
        }
        Workload::Broadcast | Workload::GSet => return of_missing_elements(timeline),
        Workload::UniqueIds => return of_duplicate_ids(timeline),
        Workload::LinKv => of_old_answers(timeline, blamed()).or_else(|| {
            let sources = finding
                .proofs
                .iter()
                .flat_map(|proof| &proof.sources)
                .copied();
            of_separate_nodes(timeline, blamed().take(8).chain(sources), "linearizability")
        }),
        Workload::Kafka if finding.validity == Validity::Valid => {
            let examples = checked.reads.iter().flat_map(|check| &check.examples);
            of_lost_commits(timeline, examples.map(|example| example.operation))
        }
        Workload::Kafka => of_lost_messages(timeline, blamed()).or_else(|| {
            // A message that no poll returned contradicts the last polls.
            let last = last_polls(&timeline.run.history);
            of_separate_nodes(timeline, blamed().take(8).chain(last), "logs")
        }),
        Workload::TxnListAppend | Workload::TxnRwRegister => {
            let models = options.consistency_models.list();
            let is_forbidden = models
                .iter()
                .any(|model| model.forbids(Anomaly::IntermediateRead));
            let dirty = if is_forbidden {
                of_dirty_read(timeline, &finding.blamed)
            } else {
                None
            };
            dirty
                .or_else(|| of_anomaly(timeline, blamed()))
                .or_else(|| of_separate_nodes(timeline, blamed(), "transactions"))
                .or_else(|| {
                    let mut examples = checked.reads.iter().flat_map(|check| &check.examples);
                    examples.find_map(|example| {
                        of_missed_write(timeline, example.operation, example.missed?)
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

/// The last successful poll of some nodes, after the quiet time.
fn last_polls(history: &[Operation]) -> Vec<usize> {
    let polls = history
        .iter()
        .enumerate()
        .rev()
        .filter(|(_, op)| op.is_final && op.is_ok());
    let mut of_nodes: BTreeMap<u16, usize> = BTreeMap::new();
    for (index, op) in polls {
        of_nodes.entry(op.node).or_insert(index);
    }
    of_nodes.into_values().take(8).collect()
}

/// Finds the causes of wrong reads of a counter.
fn of_wrong_sums(timeline: &Timeline<'_>, checked: &Checked) -> Vec<Cause> {
    let history = &timeline.run.history;
    let Some(acceptable) = &checked.workload().acceptable else {
        return Vec::new();
    };

    let is_wrong = |op: &Operation| {
        op.counter()
            .is_some_and(|value| !acceptable.contains(value))
    };
    let finals: Vec<usize> = (0..history.len())
        .filter(|index| history[*index].is_final && is_wrong(&history[*index]))
        .collect();
    if finals.is_empty() {
        let wrong = checked.reads.iter().flat_map(|check| &check.examples);
        let mut wrong = wrong.map(|example| example.operation);
        let old = of_old_answers(timeline, wrong.clone());
        let rounded = || wrong.find_map(|read| rounding::of_read(timeline, read));
        let has_wrong_reads = checked
            .reads
            .iter()
            .any(|check| check.name == "read-your-writes" && check.violations > 0);
        let ignored = || {
            if has_wrong_reads {
                swaps::of_counter(timeline, |_| false)
            } else {
                None
            }
        };
        return old.or_else(rounded).or_else(ignored).into_iter().collect();
    }

    let mut causes = store_counter::find(timeline, acceptable, &finals);
    if causes.is_empty() {
        causes = peer_counter::find(timeline, acceptable, &finals);
    }
    if !causes.iter().any(|cause| cause.sure) {
        let first = finals[0];
        let rounded = rounding::of_final_read(timeline, acceptable, first);
        let value = history[first].counter().unwrap_or_default();
        let fits = |amount: i128| {
            value
                .checked_add(amount)
                .is_some_and(|sum| acceptable.contains(sum))
        };
        let is_named = causes
            .iter()
            .any(|cause| cause.lesson == "compare-and-swap");
        let ignored = || {
            if is_named {
                None
            } else {
                swaps::of_counter(timeline, fits)
            }
        };
        let unread = || store_counter::of_unread_keys(timeline, acceptable, first);
        causes.extend(rounded.or_else(unread).or_else(ignored));
        causes.sort_by_key(|cause| !cause.sure);
    }

    if causes.is_empty() {
        causes.extend(swaps::of_overlap(timeline));
    }
    causes
}

impl Cause {
    /// The cause as it appears in the results, with its story.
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
            if cause.sure { "cause" } else { "possible" },
            cause.sentence
        )
    };
    let first = causes.first().filter(|cause| !cause.lesson.is_empty());
    let lesson = first.map(|cause| format!("lesson       quipu learn {}", cause.lesson));
    causes.iter().map(line).chain(lesson).collect()
}

/// The suffix of a sentence that describes the first of several equal mistakes.
fn first_of(count: usize) -> String {
    if count > 1 {
        format!(" (the first of {count} such mistakes)")
    } else {
        String::new()
    }
}
