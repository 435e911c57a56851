//! A counter that sends nothing, alone and in a cluster.

use quipu_harness::history::Options;

use crate::lab::{Lab, LessonError, WRONG_SUM, short_test, toy};
use crate::report::Report;
use crate::toys::{Gossiping, PerNode, ROUND, Receivers};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = short_test();
    let one_node = Options {
        node_count: 1,
        ..short_test()
    };
    let silent = toy(|| Gossiping::in_rounds(PerNode::default(), ROUND).to(Receivers::Nobody));
    let replicated = toy(|| Gossiping::in_rounds(PerNode::default(), ROUND));

    let alone = lab.test("own count only, one node", &silent, &one_node)?;
    let sharded = lab.test("own count only, three nodes", &silent, &options)?;
    let copied = lab.test("copies of all counts, three nodes", &replicated, &options)?;

    let setup = format!(
        "Each test simulates {} requests a second for {} seconds. {WRONG_SUM}",
        options.rate, options.time_limit
    );
    Ok(Report::new(setup)
        .passes(&alone.rate)
        .fails(&sharded.rate)
        .passes(&copied.rate)
        .conclude("No number of tests with one node finds this mistake."))
}
