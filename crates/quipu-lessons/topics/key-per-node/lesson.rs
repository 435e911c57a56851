//! One key per node, with plain reads and with a fence.

use quipu_harness::workload::is_stale_read;
use quipu_node::nodes::BuiltIn;

use crate::lab::{Lab, LessonError, WRONG_SUM, built_in, describe, short_test};
use crate::report::Report;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = short_test();
    let plain = lab.test(
        "one key per node, plain reads",
        &built_in(BuiltIn::Keys),
        &options,
    )?;
    let fenced = lab.test(
        "one key per node, with a fence",
        &built_in(BuiltIn::Slots),
        &options,
    )?;

    Ok(Report::new(format!("{}. {WRONG_SUM}", describe(&options)))
        .fails(&plain.rate)
        .passes(&fenced.rate)
        .conclude("No add was lost. Every failure was a stale read.")
        .claim(
            "every failure is a stale read",
            plain.fails_only_by(is_stale_read),
        ))
}
