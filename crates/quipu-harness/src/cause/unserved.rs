//! Selects the request that explains a run in which nodes answered late, with errors, or not at all.

use quipu_sim::{Endpoint, TraceKind};

use super::timeline::Timeline;
use super::wait::Wait;
use super::{Cause, Support, culprit};
use crate::check::{Checked, FindingName, ReadCheckName, Validity};
use crate::history::{Answer, MistakeKind, Operation, Options};

/// Explains a request whose error or missing answer has made a check fail, or has left its verdict unknown.
pub(super) fn explain_failed_check(
    options: &Options,
    timeline: &Timeline<'_>,
    checked: &Checked,
) -> Option<Cause> {
    let history = &timeline.run.history;
    let indices_where = |wanted: &dyn Fn(&Operation) -> bool| {
        (0..history.len())
            .filter(|it| wanted(&history[*it]))
            .collect()
    };

    let mut suspects: Vec<usize> = Vec::new();
    for finding in checked
        .findings
        .iter()
        .filter(|finding| finding.validity != Validity::Valid)
    {
        suspects.extend::<Vec<usize>>(match finding.name {
            FindingName::Stats => {
                indices_where(&|op| checked.stats.by_function[op.action.name()].ok == 0)
            }
            FindingName::Availability => indices_where(&|op| !op.is_ok()),
            FindingName::NodeAvailability => finding.blamed.clone(),
            _ => Vec::new(),
        });
    }

    let final_reads_count = options.strict || checked.has_goal(ReadCheckName::FinalReadsPresent);
    if final_reads_count || checked.workload().validity == Validity::Unknown {
        suspects.extend(indices_where(&|op| op.is_final && !op.is_ok()));
    }
    let wrong = culprit::wrong_reply(options, timeline.run, checked);
    suspects.extend(wrong.filter(|operation| history[*operation].answer == Answer::Missing));
    explain_first_wait(timeline, suspects)
}

/// Explains the first suitable request without an answer. It need not be the reason for the verdict, so the cause is
/// unverified.
pub(super) fn explain_unanswered_request(timeline: &Timeline<'_>) -> Option<Cause> {
    let history = &timeline.run.history;
    let cause = explain_first_wait(
        timeline,
        (0..history.len()).filter(|it| history[*it].answer == Answer::Missing),
    )?;
    Some(Cause {
        support: Support::Seen,
        ..cause
    })
}

/// Explains the first of `suspects` that reached its node, and that neither an outage nor [`is_explained`] accounts
/// for. If unanswered requests to the same node directly precede it, explains the earliest suitable one instead.
fn explain_first_wait(
    timeline: &Timeline<'_>,
    suspects: impl IntoIterator<Item = usize>,
) -> Option<Cause> {
    let outages = outages(timeline);
    let wait = |operation: usize| {
        let wait = Wait::new(timeline, operation)?;
        let is_down = |(node, from, to): &Outage| {
            *node == wait.op.node && *from < wait.end && wait.start < *to
        };
        (!outages.iter().any(is_down) && !is_explained(timeline, wait.op)).then_some(wait)
    };
    let suspect = suspects.into_iter().find_map(wait)?;

    // A node that is stuck ignores all later requests. The first one shows why.
    let history = &timeline.run.history;
    let earlier = (0..suspect.operation)
        .rev()
        .filter(|it| history[*it].node == suspect.op.node);
    let first = earlier
        .take_while(|it| history[*it].answer == Answer::Missing)
        .filter_map(wait)
        .last();
    Some(first.unwrap_or(suspect).cause())
}

/// True if the end of the run or a protocol mistake explains the operation. The summary reports these separately. A
/// mistake of its node at any time counts, except for lateness, flooding and silence, which are only symptoms.
fn is_explained(timeline: &Timeline<'_>, op: &Operation) -> bool {
    let node = Endpoint::Node(op.node).to_string();
    let is_symptom = |kind| {
        matches!(
            kind,
            MistakeKind::LateReply | MistakeKind::Flood | MistakeKind::Silent
        )
    };
    op.is_interrupted()
        || op.answer == Answer::Malformed
        || timeline
            .run
            .mistakes
            .iter()
            .any(|mistake| mistake.node == node && !is_symptom(mistake.kind))
}

/// A node, and the moments in the trace between which it was killed or paused. The end is `usize::MAX` if it never
/// came back.
type Outage = (u16, usize, usize);

fn outages(timeline: &Timeline<'_>) -> Vec<Outage> {
    let mut outages: Vec<Outage> = Vec::new();
    for (at, event) in timeline.run.trace.iter().enumerate() {
        match (&event.kind, event.from) {
            (TraceKind::Crashed | TraceKind::Paused, Endpoint::Node(node)) => {
                outages.push((node, at, usize::MAX));
            }
            (TraceKind::Restarted | TraceKind::Resumed, Endpoint::Node(node)) => {
                for (_, _, to) in outages.iter_mut().filter(|(other, ..)| *other == node) {
                    *to = at.min(*to);
                }
            }
            _ => {}
        }
    }
    outages
}
