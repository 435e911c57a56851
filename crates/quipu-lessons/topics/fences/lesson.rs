//! A fence and the versioned counter, on two sequentially consistent stores.

use quipu_harness::history::{Options, SeqKv};
use quipu_node::nodes::{BuiltIn, Fence, Settings};

use crate::lab::{Lab, LessonError, WRONG_SUM, built_in, built_in_with, describe, short_test};
use crate::report::Report;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let usual = short_test();
    let adversary = Options {
        seq_kv: SeqKv::Adversary,
        ..short_test()
    };
    let fenced = built_in_with(
        BuiltIn::Cas,
        Settings {
            fence: Fence::Fresh,
            ..Settings::default()
        },
    );
    let versioned = built_in(BuiltIn::Versioned);

    let trusting = lab.test("fence, the usual store", &fenced, &usual)?;
    let betrayed = lab.test("fence, the adversary", &fenced, &adversary)?;
    let competing = lab.test("versioned counter, the adversary", &versioned, &adversary)?;

    Ok(Report::new(format!("{}. {WRONG_SUM}", describe(&usual)))
        .passes(&trusting.rate)
        .fails(&betrayed.rate)
        .passes(&competing.rate)
        .conclude(
            "The first two rows run the same program, on two stores that make the same promise.",
        ))
}
