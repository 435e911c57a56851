//! The merges of the text, tried on random numbers.

use quipu_node::Rng;

use crate::lab::{Lab, LessonError};
use crate::report::Report;

/// A merge of two numbers.
type Merge = fn(f64, f64) -> f64;

/// A law, as a test of a merge on three numbers.
type Law = fn(Merge, [f64; 3]) -> bool;

const COMMUTATIVE: Law = |merge, [a, b, _]| same(merge(a, b), merge(b, a));
const ASSOCIATIVE: Law = |merge, [a, b, c]| same(merge(merge(a, b), c), merge(a, merge(b, c)));
const IDEMPOTENT: Law = |merge, [a, ..]| same(merge(a, a), a);

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let lab = lab.by_default(300);
    let breaks = |label, merge: Merge, laws: &[Law]| {
        lab.count(label, |seed| {
            let mut rng = Rng::new(seed);
            let numbers = [(); 3].map(|()| (1 + rng.below(9)) as f64);
            Ok(!laws.iter().all(|law| law(merge, numbers)))
        })
    };

    let own = breaks(
        "keep my own value, for commutativity",
        |own, _| own,
        &[COMMUTATIVE],
    )?;
    let average = breaks("average, for associativity", f64::midpoint, &[ASSOCIATIVE])?;
    let sum = breaks("sum, for idempotence", |a, b| a + b, &[IDEMPOTENT])?;
    let maximum = breaks(
        "maximum, for all three laws",
        f64::max,
        &[COMMUTATIVE, ASSOCIATIVE, IDEMPOTENT],
    )?;

    let setup = "Each test puts random numbers from 1 to 9 into a law's equation. It fails if the two sides differ.";
    Ok(Report::new(setup)
        .fails(&own)
        .fails(&average)
        .fails(&sum)
        .passes(&maximum)
        .conclude("A few random values usually expose a broken law, so this is a cheap test for any merge that you write."))
}

/// The drawn numbers are small and whole, so floats are exact here.
fn same(a: f64, b: f64) -> bool {
    a.total_cmp(&b).is_eq()
}
