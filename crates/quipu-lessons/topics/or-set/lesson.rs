//! A set that merges by union, and an OR-Set.

use quipu_harness::history::{NemesisKind, Options, Workload};
use quipu_node::nodes::{BuiltIn, Safeguard, Settings};

use crate::lab::{Lab, LessonError, built_in, built_in_with, describe, short_test};
use crate::report::Report;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::OrSet,
        nemesis: vec![NemesisKind::Partition],
        nemesis_interval: 1.0,
        quiet_time: 10.0,
        ..short_test()
    };
    let forgetful = built_in_with(
        BuiltIn::OrSet,
        Settings {
            without: Some(Safeguard::Context),
            ..Settings::default()
        },
    );

    let union = lab.test("union", &forgetful, &options)?;
    let tagged = lab.test(
        "tags and a causal context (OR-Set)",
        &built_in(BuiltIn::OrSet),
        &options,
    )?;

    let setup = format!(
        "{}, with partitions. It fails if a removed element comes back, or an added one is lost.",
        describe(&options)
    );
    Ok(Report::new(setup).fails(&union.rate).passes(&tagged.rate))
}
