//! Adds by a write and by compare-and-swap, on a store that is never stale.

use quipu_harness::history::Options;
use quipu_harness::workload::is_lost_add;

use crate::lab::{Lab, LessonError, describe, short_test, toy};
use crate::report::Report;
use crate::toys::{Add, stored_counter};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        latency: 5,
        ..short_test()
    };
    let write = toy(|| stored_counter(Add::ByWrite));
    let swap = toy(|| stored_counter(Add::BySwap));

    let written = lab.test("read, add, write", &write, &options)?;
    let swapped = lab.test("compare-and-swap, with retries", &swap, &options)?;

    let setup = format!(
        "{}, on the store `lin-kv`. It fails if an add is lost.",
        describe(&options)
    );
    let cost = format!(
        "The retries are the price. Averaged over adds and reads, a request took {:.1} messages instead of {:.1}.",
        swapped.messages(),
        written.messages()
    );
    Ok(Report::new(setup)
        .fails(&written.rate)
        .passes(&swapped.rate)
        .conclude(cost)
        .claim(
            "every failure is a lost update",
            written.fails_only_by(is_lost_add),
        )
        .claim(
            "retries cost messages",
            swapped.messages() > written.messages(),
        ))
}
