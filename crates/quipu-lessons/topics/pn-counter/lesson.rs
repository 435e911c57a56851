//! A G-Counter whose nodes lower their own entries, and a PN-Counter.

use quipu_harness::history::{Options, Workload};

use crate::lab::{Lab, LessonError, describe, short_test, toy};
use crate::report::Report;
use crate::toys::{Gossiping, Halves, PerNode, ROUND};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::PnCounter,
        ..short_test()
    };
    let one = toy(|| Gossiping::in_rounds(PerNode::default(), ROUND));
    let two = toy(|| Gossiping::in_rounds(Halves::merging_both(), ROUND));

    let lowered = lab.test("lower the node's own entry", &one, &options)?;
    let halves = lab.test("count up and down apart (PN-Counter)", &two, &options)?;

    Ok(Report::new(format!("{}. Some adds are negative. The test fails if, in the end, a node does not show their sum.", describe(&options)))
        .fails(&lowered.rate)
        .passes(&halves.rate))
}
