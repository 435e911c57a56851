//! The entry point for checking a finished or interrupted run.

use super::find;
use crate::check::{Checked, FindingName, ReadCheck, ReadCheckName, Validity};
use crate::history::{Options, Run};
use crate::workload::{check, check_goals, rules};

/// Checks a run's history and the goals of its challenge. Also finds the causes of a failure if the trace was recorded.
pub fn check_run(options: &Options, run: &Run) -> Checked {
    let mut checked = if run.interrupted {
        check_interrupted(options, run)
    } else {
        check(options, &run.history, &run.faults)
    };
    check_goals(options, run, &mut checked);
    checked.causes = find(options, run, &checked);
    checked
}

/// Checks an interrupted run. It is never valid. It is invalid if the workload's own check fails, provided that a final
/// read has succeeded or the workload has none. Under `strict`, it is also invalid if any read check fails, except the
/// one for missing final reads.
fn check_interrupted(options: &Options, run: &Run) -> Checked {
    let has_final_reads = rules(options.workload).has_final_reads();
    let mut checked = check(options, &run.history, &run.faults);
    let has_final_state =
        !has_final_reads || run.history.iter().any(|op| op.is_final && op.is_ok());
    for finding in checked
        .findings
        .iter_mut()
        .filter(|finding| finding.name != FindingName::Workload || !has_final_state)
    {
        finding.validity = Validity::Unknown;
        finding.sentence = None;
    }

    let worst = checked
        .findings
        .iter()
        .map(|finding| finding.validity)
        .max();
    checked.maelstrom = worst.unwrap_or(Validity::Unknown).max(Validity::Unknown);

    let has_wrong_read =
        |check: &ReadCheck| check.violations > 0 && check.name != ReadCheckName::FinalReadsPresent;
    let fails_strict = options.strict && checked.reads.iter().any(has_wrong_read);
    checked.verdict = if fails_strict {
        Validity::Invalid
    } else {
        checked.maelstrom
    };
    if checked.verdict != Validity::Invalid {
        checked.kinds.clear();
    }
    checked
}
