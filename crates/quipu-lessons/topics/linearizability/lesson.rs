//! Registers in a sequentially consistent store and in a linearizable one.

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::BuiltIn;

use crate::lab::{Lab, LessonError, built_in, describe, short_test};
use crate::report::{Extension, Report};

const EXTENSION: Extension = Extension {
    task: "Forward the requests `read`, `write` and `cas` of the workload `lin-kv` to `seq-kv`. Then make these \
           registers linearizable. That is easy with the store `lin-kv`, and needs versions with `seq-kv`.",
    test_args: "-w lin-kv --node-count 3 --rate 100 --time-limit 5",
};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::LinKv,
        ..short_test()
    };
    let stale = lab.test(
        "sequentially consistent store",
        &built_in(BuiltIn::StaleKv),
        &options,
    )?;
    let current = lab.test("linearizable store", &built_in(BuiltIn::LinKv), &options)?;

    let setup = format!(
        "{}. It fails if no order of the requests fits both their times and their values.",
        describe(&options)
    );
    Ok(Report::new(setup)
        .fails(&stale.rate)
        .passes(&current.rate)
        .extend(EXTENSION))
}
