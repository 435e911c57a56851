//! A last-writer-wins register and a multi-value register.

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::BuiltIn;

use crate::lab::{Lab, LessonError, built_in, describe, short_test, toy};
use crate::report::Report;
use crate::toys::{Gossiping, LastWriter, ROUND};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::MvRegister,
        ..short_test()
    };
    let last_writer = toy(|| Gossiping::in_rounds(LastWriter::default(), ROUND));

    let last = lab.test("last writer wins", &last_writer, &options)?;
    let siblings = lab.test(
        "keep siblings (MV-Register)",
        &built_in(BuiltIn::MvRegister),
        &options,
    )?;

    let setup = format!(
        "{}, without any fault. It fails if a confirmed write disappears, although no later writer had seen it.",
        describe(&options)
    );
    Ok(Report::new(setup).fails(&last.rate).passes(&siblings.rate))
}
