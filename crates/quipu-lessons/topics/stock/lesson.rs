//! Sales that check the local count, and sales from escrow.

use quipu_harness::history::{NemesisKind, Options, Workload};
use quipu_node::nodes::{BuiltIn, Safeguard, Settings};

use crate::lab::{Lab, LessonError, built_in, built_in_with, describe, short_test};
use crate::report::{Extension, Report};

const EXTENSION: Extension = Extension {
    task: "Refuse a negative delta, with error 22, if it could take the total below zero. Give each node the rights \
           to sell what was added there, and transfer rights when a node has none left.",
    test_args: "-w bounded-counter --node-count 3 --rate 50 --time-limit 5 --quiet-time 5 --nemesis partition",
};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::BoundedCounter,
        time_limit: 4,
        nemesis: vec![NemesisKind::Partition],
        nemesis_interval: 1.0,
        quiet_time: 10.0,
        ..short_test()
    };
    let unguarded = built_in_with(
        BuiltIn::BoundedCounter,
        Settings {
            without: Some(Safeguard::Escrow),
            ..Settings::default()
        },
    );

    let checked = lab.test(
        "check the node's own copy of the stock",
        &unguarded,
        &options,
    )?;
    let escrow = lab.test("escrow", &built_in(BuiltIn::BoundedCounter), &options)?;

    let setup = format!(
        "{}, with partitions. It fails if more is sold than was in stock.",
        describe(&options)
    );
    Ok(Report::new(setup)
        .fails(&checked.rate)
        .passes(&escrow.rate)
        .extend(EXTENSION))
}
