//! Picks the operation and the node to blame for a failed run, so that reports can show that reply and that node's log.

use quipu_sim::Endpoint;

use crate::check::{CauseKind, Checked, FindingName, Validity};
use crate::history::{MistakeKind, Operation, Options, Run, StderrTail};

/// The index of an operation whose reply, or lack of one, fails a check. It comes from the first failed check that
/// names one. The checks in `checked.reads` come last, and count only in a strict run or as the goal of a challenge.
pub(crate) fn wrong_reply(options: &Options, run: &Run, checked: &Checked) -> Option<usize> {
    let first = |is_wrong: &dyn Fn(&Operation) -> bool| run.history.iter().position(is_wrong);
    let never_succeeds = |op: &Operation| checked.stats.by_function[op.action.name()].ok == 0;
    let mut failed = checked
        .findings
        .iter()
        .filter(|finding| finding.validity == Validity::Invalid);
    let of_finding = failed.find_map(|finding| match finding.name {
        FindingName::Stats => first(&never_succeeds),
        FindingName::Availability => first(&|op| !op.is_ok()),
        _ => finding.wrong_reply,
    });

    let mut decisive_checks = checked
        .reads
        .iter()
        .filter(|check| options.strict || checked.has_goal(check.name));
    of_finding.or_else(|| decisive_checks.find_map(|check| Some(check.examples.first()?.operation)))
}

/// The stderr log to show for a failed run: that of the node at fault, even if it is empty, or else the first log.
/// `None` if the run is valid, if no node wrote anything, or if one has exited: that mistake has its stderr.
pub(crate) fn log(options: &Options, run: &Run, checked: &Checked) -> Option<StderrTail> {
    let has_exit = run.mistakes.iter().any(|it| it.kind == MistakeKind::Exited);
    if checked.verdict == Validity::Valid || has_exit {
        return None;
    }

    let first = run.stderr_tails.first()?;
    let node = node_at_fault(options, run, checked).unwrap_or_else(|| first.node.clone());
    let written = run.stderr_tails.iter().find(|tail| tail.node == node);
    Some(written.cloned().unwrap_or(StderrTail {
        node,
        lines: Vec::new(),
    }))
}

/// The name of the node at fault: that of the first cause, of a protocol mistake, or of a wrong operation.
fn node_at_fault(options: &Options, run: &Run, checked: &Checked) -> Option<String> {
    let node_name =
        |operation: usize| Some(Endpoint::Node(run.history.get(operation)?.node).to_string());
    let of_cause = checked.causes.first().and_then(|cause| {
        let decisive = run
            .trace
            .iter()
            .find(|event| Some(event.id) == cause.message);
        let mut ends = decisive.into_iter().flat_map(|event| match cause.kind {
            // A merge is the mistake of the receiver.
            CauseKind::TotalsMerged => [event.to, event.from],
            _ => [event.from, event.to],
        });
        let node = ends.find(|end| matches!(end, Endpoint::Node(_)));
        node.map(|node| node.to_string())
            .or_else(|| node_name(cause.operation?))
    });

    let of_mistake = || run.mistakes.first().map(|mistake| mistake.node.clone());
    of_cause
        .or_else(of_mistake)
        .or_else(|| node_name(wrong_operation(options, run, checked)?))
}

/// The index of the operation to blame. In order of preference, it is a wrong final read, a wrong reply, a part of a
/// contradiction, or the first operation that did not succeed.
pub(super) fn wrong_operation(options: &Options, run: &Run, checked: &Checked) -> Option<usize> {
    let wrong_finals = &checked.workload().wrong_finals;
    let is_wrong_final = |op: &Operation| op.is_final && wrong_finals.contains(&op.process);
    let wrong_final = run.history.iter().position(is_wrong_final);
    wrong_final
        .or_else(|| wrong_reply(options, run, checked))
        .or_else(|| {
            checked
                .findings
                .iter()
                .find_map(|finding| finding.blamed.first().copied())
        })
        .or_else(|| run.history.iter().position(|op| !op.is_ok()))
}
