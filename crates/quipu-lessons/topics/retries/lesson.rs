//! Three reactions to a swap without an answer.

use std::time::Duration;

use quipu_harness::history::Options;
use quipu_node::nodes::{BuiltIn, Fence, Settings};

use crate::lab::{Lab, LessonError, built_in, built_in_with, describe, short_test};
use crate::report::Report;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        loss: 0.02,
        quiet_time: 10.0,
        ..short_test()
    };
    // With a fence, only an add can be wrong.
    let settings = |blind_retry| Settings {
        fence: Fence::Fresh,
        blind_retry,
        question_timeout: Duration::from_millis(300),
        ..Settings::default()
    };
    let blind = built_in_with(BuiltIn::Cas, settings(true));
    let honest = built_in_with(BuiltIn::Cas, settings(false));
    let numbered = built_in(BuiltIn::Versioned);

    let again = lab.test("after a timeout, add again", &blind, &options)?;
    let unknown = lab.test("tell the client “I don't know”", &honest, &options)?;
    let idempotent = lab.test("retry with an ID", &numbered, &options)?;

    let setup = format!(
        "{}, and loses 2 % of the messages to and from the store. It fails if an add counts twice, or a confirmed one is lost.",
        describe(&options)
    );
    Ok(Report::new(setup)
        .fails(&again.rate)
        .passes(&unknown.rate)
        .passes(&idempotent.rate))
}
