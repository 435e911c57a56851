//! A PN-Counter that merges only its increments, alone and in a cluster.

use quipu_harness::history::{Options, Workload};

use crate::lab::{Lab, LessonError, WRONG_SUM, short_test, toy};
use crate::report::Report;
use crate::toys::{Gossiping, Halves, ROUND};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::PnCounter,
        ..short_test()
    };
    let one_node = Options {
        node_count: 1,
        ..options.clone()
    };
    let half = toy(|| Gossiping::in_rounds(Halves::merging_increments_only(), ROUND));
    let whole = toy(|| Gossiping::in_rounds(Halves::merging_both(), ROUND));

    let alone = lab.test("only `up` is merged, one node", &half, &one_node)?;
    let forgotten = lab.test("only `up` is merged, three nodes", &half, &options)?;
    let complete = lab.test("both halves are merged, three nodes", &whole, &options)?;

    let setup = format!(
        "Each test simulates {} requests a second for {} seconds. {WRONG_SUM}",
        options.rate, options.time_limit
    );
    Ok(Report::new(setup)
        .passes(&alone.rate)
        .fails(&forgotten.rate)
        .passes(&complete.rate)
        .conclude("A single node never merges, so its tests cannot find this mistake."))
}
