//! Checks a run: checks its history and finds the causes of a failure.

use super::find;
use crate::check::{Checked, ReadCheck, Validity};
use crate::history::{Options, Run};
use crate::workload::{check, check_goals, rules};

/// Checks a run. Finds causes only if the trace was recorded.
pub fn check_run(options: &Options, run: &Run) -> Checked {
    let mut checked = if run.interrupted {
        unfinished(options, run)
    } else {
        check(options, &run.history, &run.faults)
    };
    check_goals(options, run, &mut checked);
    checked.causes = find(options, run, &checked);
    checked
}

/// Checks an interrupted run. It is never valid. It is invalid only through violations that later operations could not
/// have repaired: a wrong final read, a duplicate identifier, a wrong echo, a register that is not linearizable, an
/// anomaly of transactions or, under `strict`, a wrong read.
fn unfinished(options: &Options, run: &Run) -> Checked {
    let has_final_reads = rules(options.workload).has_final_reads();
    let mut checked = check(options, &run.history, &run.faults);
    let was_read = !has_final_reads || run.history.iter().any(|op| op.is_final && op.is_ok());
    for finding in checked
        .findings
        .iter_mut()
        .filter(|finding| finding.name != "workload" || !was_read)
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

    let wrong_read =
        |check: &ReadCheck| check.violations > 0 && check.name != "final-reads-present";
    let strict = options.strict && checked.reads.iter().any(wrong_read);
    checked.verdict = if strict {
        Validity::Invalid
    } else {
        checked.maelstrom
    };
    if checked.verdict != Validity::Invalid {
        checked.kinds.clear();
    }
    checked
}
