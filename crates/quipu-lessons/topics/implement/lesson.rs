//! The node before and after its three functions are written.

use quipu_harness::history::Options;

use crate::lab::{Lab, LessonError, WRONG_SUM, describe, short_test, toy};
use crate::report::Report;
use crate::toys::{Empty, Gossiping, PerNode, ROUND};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        loss: 0.05,
        duplicate: 0.05,
        ..short_test()
    };
    let empty = toy(|| Gossiping::in_rounds(Empty, ROUND));
    let complete = toy(|| Gossiping::in_rounds(PerNode::default(), ROUND));

    let before = lab.test("three empty functions", &empty, &options)?;
    let after = lab.test(
        "update, merge and value of a G-Counter",
        &complete,
        &options,
    )?;

    let setup = format!(
        "{}, and loses or repeats some messages. {WRONG_SUM}",
        describe(&options)
    );
    Ok(Report::new(setup)
        .fails(&before.rate)
        .passes(&after.rate)
        .conclude("Both nodes have the same networking code. Only the data type differs."))
}
