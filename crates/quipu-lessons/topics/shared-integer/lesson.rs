//! Nodes that copy each other's sum, under a light and a heavy load.

use std::time::Duration;

use quipu_harness::history::Options;

use crate::lab::{Lab, LessonError, WRONG_SUM, short_test, toy};
use crate::report::Report;
use crate::toys::{Gossiping, PerNode, SharedInteger};

/// So long that a node sends only after an add.
const NO_ROUNDS: Duration = Duration::from_hours(24 * 365);

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let busy = Options {
        latency: 20,
        ..short_test()
    };
    let quiet = Options {
        rate: 2.0,
        ..busy.clone()
    };
    let shared = toy(|| Gossiping::at_once(SharedInteger::default(), NO_ROUNDS));
    let separate = toy(|| Gossiping::at_once(PerNode::default(), NO_ROUNDS));

    let rarely = lab.test("shared sum: 2 requests a second", &shared, &quiet)?;
    let often = lab.test("shared sum: 50 requests a second", &shared, &busy)?;
    let fixed = lab.test("one count per node: 50 requests a second", &separate, &busy)?;

    let setup = format!(
        "Each test simulates {} nodes for {} seconds, and a message takes {} ms. {WRONG_SUM}",
        busy.node_count, busy.time_limit, busy.latency
    );
    Ok(Report::new(setup)
        .rate(&rarely.rate)
        .fails(&often.rate)
        .passes(&fixed.rate)
        .conclude("The shared sum works for as long as users take turns.")
        .claim(
            "a heavy load fails more often than a light one",
            often.rate.hits > rarely.rate.hits,
        ))
}
