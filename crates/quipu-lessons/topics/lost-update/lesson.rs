//! One node reads, adds and writes, under a light and a heavy load.

use quipu_harness::history::Options;
use quipu_harness::workload::is_lost_add;
use quipu_node::nodes::BuiltIn;

use crate::lab::{Lab, LessonError, built_in, short_test, toy};
use crate::report::Report;
use crate::toys::{Gossiping, OneNumber, ROUND};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let busy = Options {
        node_count: 1,
        latency: 5,
        ..short_test()
    };
    let quiet = Options {
        rate: 2.0,
        ..busy.clone()
    };
    let lossy = built_in(BuiltIn::Lossy);
    let in_memory = toy(|| Gossiping::in_rounds(OneNumber::default(), ROUND));

    let rarely = lab.test("read, add, write: 2 requests a second", &lossy, &quiet)?;
    let often = lab.test("read, add, write: 50 requests a second", &lossy, &busy)?;
    let atomic = lab.test("atomic add: 50 requests a second", &in_memory, &busy)?;

    let setup = format!(
        "Each test simulates one node for {} seconds, with a store that is {} ms away. It fails if an add is lost.",
        busy.time_limit, busy.latency
    );
    Ok(Report::new(setup)
        .rate(&rarely.rate)
        .fails(&often.rate)
        .passes(&atomic.rate)
        .conclude("Under a light load, two adds seldom overlap. So the bug passes your own tests, and appears when the site gets busy.")
        .claim("every failure is a lost update", often.fails_only_by(is_lost_add))
        .claim("a heavy load fails more often than a light one", often.rate.hits > rarely.rate.hits))
}
