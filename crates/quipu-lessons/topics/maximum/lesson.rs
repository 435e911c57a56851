//! One shared number and one count per node, both merged by maximum.

use crate::lab::{Lab, LessonError, WRONG_SUM, describe, short_test, toy};
use crate::report::Report;
use crate::toys::{Gossiping, OneNumber, PerNode, ROUND};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = short_test();
    let one = toy(|| Gossiping::in_rounds(OneNumber::default(), ROUND));
    let each = toy(|| Gossiping::in_rounds(PerNode::default(), ROUND));

    let shared = lab.test("one number, keep the larger", &one, &options)?;
    let separate = lab.test("one count per node (G-Counter)", &each, &options)?;

    Ok(Report::new(format!(
        "{}, without any fault. {WRONG_SUM}",
        describe(&options)
    ))
    .fails(&shared.rate)
    .passes(&separate.rate))
}
