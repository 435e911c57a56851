//! A counter that sends on a slow tick, and one that also sends at once.

use std::time::Duration;

use quipu_harness::history::Options;

use crate::lab::{Lab, LessonError, describe, short_test, toy};
use crate::report::Report;
use crate::toys::{Gossiping, PerNode};

const TICK: Duration = Duration::from_secs(10);

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let soon = short_test();
    let late = Options {
        quiet_time: 11.0,
        ..short_test()
    };
    let ticking = toy(|| Gossiping::in_rounds(PerNode::default(), TICK));
    let eager = toy(|| Gossiping::at_once(PerNode::default(), TICK));

    let stale = lab.test("tick only, 1 second after the last add", &ticking, &soon)?;
    let converged = lab.test("tick only, 11 seconds after it", &ticking, &late)?;
    let fresh = lab.test("also at once, 1 second after it", &eager, &soon)?;

    let setup = format!(
        "{}. It then reads each node, and fails if one of them lacks an add.",
        describe(&soon)
    );
    Ok(Report::new(setup)
        .fails(&stale.rate)
        .passes(&converged.rate)
        .passes(&fresh.rate)
        .conclude("The tick loses nothing. It is only slow."))
}
