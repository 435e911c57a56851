//! Transactions that run side by side, under two isolation levels, and transactions by compare-and-swap.

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::BuiltIn;

use crate::lab::{Lab, LessonError, built_in, describe, short_test};
use crate::report::Report;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let checked_for = |model: &str| Options {
        workload: Workload::TxnRwRegister,
        consistency_models: model.parse().expect("the harness knows this model"),
        ..short_test()
    };
    let (serializable, committed) = (checked_for("serializable"), checked_for("read-committed"));
    let uncoordinated = built_in(BuiltIn::Txn);

    let skewed = lab.test(
        "no coordination, tested as serializable",
        &uncoordinated,
        &serializable,
    )?;
    let weak = lab.test(
        "no coordination, tested as read committed",
        &uncoordinated,
        &committed,
    )?;
    let swapped = lab.test(
        "compare-and-swap, tested as serializable",
        &built_in(BuiltIn::LinTxn),
        &serializable,
    )?;

    let setup = format!(
        "{}. Each request is a transaction. The test fails if the results break the isolation level, as by a cycle of arrows.",
        describe(&serializable)
    );
    Ok(Report::new(setup)
        .fails(&skewed.rate)
        .passes(&weak.rate)
        .passes(&swapped.rate)
        .conclude("The first two rows judge the same runs. Whether a database is correct depends on what it promises."))
}
