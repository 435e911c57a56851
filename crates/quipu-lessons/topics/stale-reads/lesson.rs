//! Plain reads of `seq-kv`, after a short and a long wait, and reads behind a fence.

use quipu_harness::history::Options;
use quipu_harness::workload::is_stale_read;
use quipu_node::nodes::{BuiltIn, Fence, Settings};

use crate::lab::{Lab, LessonError, WRONG_SUM, built_in, built_in_with, describe, short_test};
use crate::report::Report;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        quiet_time: 10.0,
        ..short_test()
    };
    let patient = Options {
        quiet_time: 600.0,
        ..short_test()
    };
    let plain = built_in(BuiltIn::Cas);
    let fenced = built_in_with(
        BuiltIn::Cas,
        Settings {
            fence: Fence::Fresh,
            ..Settings::default()
        },
    );

    let soon = lab.test(
        "plain read, 10 seconds after the last add",
        &plain,
        &options,
    )?;
    let late = lab.test(
        "plain read, 10 minutes after the last add",
        &plain,
        &patient,
    )?;
    let fixed = lab.test("read after a fence", &fenced, &options)?;

    Ok(Report::new(format!("{}. {WRONG_SUM}", describe(&options)))
        .fails(&soon.rate)
        .fails(&late.rate)
        .passes(&fixed.rate)
        .conclude("No add was lost in any of these tests. Waiting does not cure a stale read, and the fence does.")
        .claim("every failure is a stale read", soon.fails_only_by(is_stale_read) && late.fails_only_by(is_stale_read))
        .claim("a longer wait does not help", !soon.rate.exceeds(&late.rate)))
}
