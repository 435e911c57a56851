//! Nodes that lose their latest changes, and restart with the old ID or a new one.

use quipu_harness::history::{NemesisKind, Options, Workload};
use quipu_node::nodes::{BuiltIn, Safeguard, Settings};

use crate::lab::{Lab, LessonError, built_in, built_in_with, describe, short_test};
use crate::report::Report;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::OrSet,
        nemesis: vec![NemesisKind::Kill],
        nemesis_interval: 1.0,
        rate: 20.0,
        time_limit: 6,
        quiet_time: 10.0,
        loss: 0.05,
        ..short_test()
    };
    let forgetful = built_in_with(
        BuiltIn::OrSet,
        Settings {
            without: Some(Safeguard::Incarnation),
            ..Settings::default()
        },
    );

    let old = lab.test("restart with the old ID", &forgetful, &options)?;
    let new = lab.test(
        "restart with a new incarnation",
        &built_in(BuiltIn::OrSet),
        &options,
    )?;

    let setup = format!(
        "{}. The nodes keep an OR-Set. They are killed at random, and lose what had not reached their disks. The test \
         fails if their sets end up wrong.",
        describe(&options)
    );
    Ok(Report::new(setup).fails(&old.rate).passes(&new.rate))
}
