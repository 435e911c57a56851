//! A swap of the sum with itself, and a swap that raises a version.

use quipu_harness::history::{Options, SeqKv};
use quipu_node::nodes::{BuiltIn, Fence, Settings};

use crate::lab::{Lab, LessonError, WRONG_SUM, built_in, built_in_with, describe, short_test};
use crate::report::Report;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let usual = short_test();
    let adversary = Options {
        seq_kv: SeqKv::Adversary,
        ..usual.clone()
    };
    let identity = built_in_with(
        BuiltIn::Cas,
        Settings {
            fence: Fence::Identity,
            ..Settings::default()
        },
    );
    let versioned = built_in(BuiltIn::Versioned);

    let unchanged = lab.test("swap of the sum with itself", &identity, &usual)?;
    let raised = lab.test("swap that raises the version", &versioned, &usual)?;
    let opposed = lab.test(
        "the same, and the store is an adversary",
        &versioned,
        &adversary,
    )?;

    Ok(Report::new(format!("{}. {WRONG_SUM}", describe(&usual)))
        .fails(&unchanged.rate)
        .passes(&raised.rate)
        .passes(&opposed.rate))
}
