//! A lock that is written and one that is swapped, beside optimistic concurrency and a CRDT.

use quipu_harness::history::Options;
use quipu_harness::workload::is_lost_add;

use crate::lab::{Lab, LessonError, describe, short_test, toy};
use crate::report::Report;
use crate::toys::{Add, Gossiping, PerNode, ROUND, stored_counter};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        rate: 20.0,
        latency: 5,
        ..short_test()
    };
    let stored = |method| toy(move || stored_counter(method));
    let replicated = toy(|| Gossiping::in_rounds(PerNode::default(), ROUND));

    let written = lab.test(
        "lock: look, then write",
        &stored(Add::UnderWrittenLock),
        &options,
    )?;
    let lock = lab.test(
        "lock: take it by compare-and-swap",
        &stored(Add::UnderSwappedLock),
        &options,
    )?;
    let optimistic = lab.test("optimistic concurrency", &stored(Add::BySwap), &options)?;
    let crdt = lab.test("CRDT", &replicated, &options)?;

    let costs = format!(
        "The three correct counters differ in cost. Averaged over adds and reads, a request took {:.1} messages with the lock, {:.1} \
         with optimistic concurrency, and {:.1} with the CRDT, which sends them in the background. \
         `quipu compare advise` predicts the costs for your own load.",
        lock.messages(),
        optimistic.messages(),
        crdt.messages()
    );
    Ok(Report::new(format!(
        "{}. It fails if an add is lost.",
        describe(&options)
    ))
    .fails(&written.rate)
    .passes(&lock.rate)
    .passes(&optimistic.rate)
    .passes(&crdt.rate)
    .conclude(costs)
    .claim(
        "every failure is a lost update",
        written.fails_only_by(is_lost_add),
    ))
}
