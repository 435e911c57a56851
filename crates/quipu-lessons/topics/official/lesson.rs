//! The official test of challenge 4, on a flaky counter and two correct ones.

use quipu_harness::history::{NemesisKind, Options};
use quipu_node::nodes::{BuiltIn, Fence, Settings};

use crate::lab::{Lab, LessonError, WRONG_SUM, built_in, built_in_with, describe, short_test};
use crate::report::Report;
use crate::stats::percent;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let lab = lab.by_default(100);
    let options = Options {
        rate: 10.0,
        time_limit: 20,
        quiet_time: 10.0,
        nemesis: vec![NemesisKind::Partition],
        ..short_test()
    };
    let identity = built_in_with(
        BuiltIn::Cas,
        Settings {
            fence: Fence::Identity,
            ..Settings::default()
        },
    );

    let flaky = lab.test("swap of the sum with itself", &identity, &options)?;
    let versioned = lab.test("versioned counter", &built_in(BuiltIn::Versioned), &options)?;
    let replicated = lab.test("G-Counter", &built_in(BuiltIn::Gossip), &options)?;

    // The rule of three: after n passes, a failure rate above 3 / n is unlikely.
    let highest_rate = (3.0 / lab.seeds() as f64).min(1.0);
    let evidence = format!(
        "The first counter would pass two tests in a row with a probability of {}. For the others, this many passes \
         show only that less than about {} of the tests fail. The rest of your confidence must come from the argument.",
        percent((1.0 - flaky.rate.share()).powi(2)),
        percent(highest_rate)
    );
    Ok(Report::new(format!(
        "{}, with partitions: the official test, at a tenth of its load. {WRONG_SUM}",
        describe(&options)
    ))
    .fails(&flaky.rate)
    .passes(&versioned.rate)
    .passes(&replicated.rate)
    .conclude(evidence))
}
