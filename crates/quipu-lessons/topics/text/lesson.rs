//! Edits that name a position, and edits that name a character.

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::{BuiltIn, Safeguard, Settings};

use crate::lab::{Lab, LessonError, built_in, built_in_with, describe, short_test};
use crate::report::Report;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::Text,
        rate: 20.0,
        latency: 20,
        quiet_time: 5.0,
        ..short_test()
    };
    let by_position = built_in_with(
        BuiltIn::Text,
        Settings {
            without: Some(Safeguard::Origins),
            ..Settings::default()
        },
    );

    let positions = lab.test("edits by position", &by_position, &options)?;
    let ids = lab.test(
        "a tree of characters with IDs",
        &built_in(BuiltIn::Text),
        &options,
    )?;

    let setup = format!(
        "{}, and a message takes {} ms. It fails if the nodes end with different texts, or if a character is not where its author put it.",
        describe(&options),
        options.latency
    );
    Ok(Report::new(setup).fails(&positions.rate).passes(&ids.rate))
}
