//! Events and states, on a network that loses or repeats messages.

use quipu_harness::history::Options;

use crate::lab::{Lab, LessonError, WRONG_SUM, describe, short_test, toy};
use crate::report::Report;
use crate::toys::{DeltasOnce, Gossiping, PerNode, ROUND};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let lossy = Options {
        loss: 0.02,
        ..short_test()
    };
    let repeating = Options {
        duplicate: 0.02,
        ..short_test()
    };
    let both = Options {
        duplicate: 0.02,
        ..lossy.clone()
    };
    let events = toy(DeltasOnce::default);
    let states = toy(|| Gossiping::in_rounds(PerNode::default(), ROUND));

    let healthy = lab.test("events, on a perfect network", &events, &short_test())?;
    let lost = lab.test("events, 2 % of the messages lost", &events, &lossy)?;
    let repeated = lab.test("events, 2 % of the messages repeated", &events, &repeating)?;
    let fixed = lab.test("states, with both faults", &states, &both)?;

    Ok(Report::new(format!("{}. {WRONG_SUM}", describe(&both)))
        .passes(&healthy.rate)
        .fails(&lost.rate)
        .fails(&repeated.rate)
        .passes(&fixed.rate))
}
