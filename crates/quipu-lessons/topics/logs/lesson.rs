//! Three ways to append to a log.

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::BuiltIn;

use crate::lab::{Lab, LessonError, built_in, describe, short_test};
use crate::report::Report;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::Kafka,
        latency: 5,
        ..short_test()
    };
    let written = lab.test(
        "read the log, and write it back",
        &built_in(BuiltIn::LossyKafka),
        &options,
    )?;
    let swapped = lab.test("compare-and-swap", &built_in(BuiltIn::Kafka), &options)?;
    let owned = lab.test(
        "one node owns each log",
        &built_in(BuiltIn::OwnedKafka),
        &options,
    )?;

    let setup = format!(
        "{}. It fails if a confirmed message is lost, or if two messages get one offset.",
        describe(&options)
    );
    let costs = format!(
        "An owner decides without asking the store. It needed {:.1} messages per request, and compare-and-swap {:.1}.",
        owned.messages(),
        swapped.messages()
    );
    Ok(Report::new(setup)
        .fails(&written.rate)
        .passes(&swapped.rate)
        .passes(&owned.rate)
        .conclude(costs)
        .claim(
            "an owner needs fewer messages than compare-and-swap",
            owned.messages() < swapped.messages(),
        ))
}
