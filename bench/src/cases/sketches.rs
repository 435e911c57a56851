//! `HyperLogLog`: estimates of the number of distinct elements.
//!
//! A [`Row`] of the results is a task that several libraries perform. A [`Sampler`] takes one measurement of it for one
//! library.

use std::hash::BuildHasherDefault;
use std::hint::black_box;

use cardinality_estimator::CardinalityEstimator;
use hyperloglogplus::{HyperLogLog as _, HyperLogLogPF, HyperLogLogPlus};
use quipu_crdt::{HyperLogLog, Lattice};
use wyhash::WyHash;

use crate::Error;
use crate::measure::Batch;
use crate::row::{Row, Sampler, Target, Unit, ensure, sampler};

pub(crate) const HYPER_LOG_LOG: &str = "HyperLogLog";

pub(crate) const NOTES: &str = "\
All sketches have precision 12: 4,096 registers, and a standard error of 1.6 %. quipu's default is 11, but \
cardinality-estimator 1.0.3 cannot be compared at that precision. Its table of corrections has -7.8e03 instead of \
-7.8e-03, so its estimates are wrong while any register is empty. Elements are numbers. quipu returns a delta for each \
add. The time of the first 100 adds includes the creation of the sketch. hyperloglogplus hashes with wyhash here, as \
cardinality-estimator does. \"plus\" is its sparse type with bias correction. \"pf\" is its plain type, which has a \
32-bit hash and no sparse form. The error is the root mean square over the seeds 0 to 29. Up to 1.4 standard errors \
can occur by chance.";

const PRECISION: u8 = 12;
/// The target for the error, in percent. Up to 1.4 standard errors can occur by chance with 30 seeds.
const MAX_ERROR: f64 = 1.4 * 100.0 * Ours::STANDARD_ERROR;

/// A sketch of any of the libraries.
trait Sketch: Clone + 'static {
    fn new() -> Self;
    fn add(&mut self, element: u64);
    fn merge(&mut self, other: &Self);
    fn estimate(&mut self) -> f64;
}

type Ours = HyperLogLog<PRECISION>;
type Estimator = CardinalityEstimator<u64, WyHash, { PRECISION as usize }, 6>;
type Plus = HyperLogLogPlus<u64, BuildHasherDefault<WyHash>>;
type Plain = HyperLogLogPF<u64, BuildHasherDefault<WyHash>>;

impl Sketch for Ours {
    fn new() -> Self {
        Self::default()
    }

    fn add(&mut self, element: u64) {
        self.add_number(element);
    }

    fn merge(&mut self, other: &Self) {
        self.join(other);
    }

    fn estimate(&mut self) -> f64 {
        Ours::estimate(self)
    }
}

impl Sketch for Estimator {
    fn new() -> Self {
        Self::default()
    }

    fn add(&mut self, element: u64) {
        self.insert(&element);
    }

    fn merge(&mut self, other: &Self) {
        CardinalityEstimator::merge(self, other);
    }

    fn estimate(&mut self) -> f64 {
        CardinalityEstimator::estimate(self) as f64
    }
}

/// The two types of hyperloglogplus have the same methods and no trait for merging.
macro_rules! sketch_of_hyperloglogplus {
    ($type:ty, $make:ident) => {
        impl Sketch for $type {
            fn new() -> Self {
                $make::new(PRECISION, BuildHasherDefault::default())
                    .expect("the precision is within its bounds")
            }

            fn add(&mut self, element: u64) {
                self.insert(&element);
            }

            fn merge(&mut self, other: &Self) {
                $make::merge(self, other).expect("both have the same precision");
            }

            fn estimate(&mut self) -> f64 {
                self.count()
            }
        }
    };
}

sketch_of_hyperloglogplus!(Plus, HyperLogLogPlus);
sketch_of_hyperloglogplus!(Plain, HyperLogLogPF);

pub(crate) fn rows() -> Vec<Row> {
    let timed =
        |work: &str| Row::new(HYPER_LOG_LOG, work, Unit::Time).target(Target::WithinBest(1.5));
    let mut rows = vec![
        with_libraries(
            timed("add, the first 100"),
            add_first::<Ours>,
            add_first::<Estimator>,
            add_first::<Plus>,
            add_first::<Plain>,
        ),
        with_libraries(
            timed("add, after 100,000"),
            add_late::<Ours>,
            add_late::<Estimator>,
            add_late::<Plus>,
            add_late::<Plain>,
        ),
        with_libraries(
            timed("merge, 100,000 with 100,000"),
            merge_large::<Ours>,
            merge_large::<Estimator>,
            merge_large::<Plus>,
            merge_large::<Plain>,
        ),
        with_libraries(
            timed("merge, 100 with 100"),
            merge_small::<Ours>,
            merge_small::<Estimator>,
            merge_small::<Plus>,
            merge_small::<Plain>,
        ),
        with_libraries(
            timed("estimate of 100,000"),
            estimate::<Ours>,
            estimate::<Estimator>,
            estimate::<Plus>,
            estimate::<Plain>,
        ),
    ];

    for (size, label) in [
        (10, "10"),
        (100, "100"),
        (1_000, "1,000"),
        (10_000, "10,000"),
        (100_000, "100,000"),
        (1_000_000, "1,000,000"),
    ] {
        let row = Row::new(HYPER_LOG_LOG, format!("error at {label}"), Unit::Percent)
            .target(Target::AtMost(MAX_ERROR));
        let row = row
            .ours(move || rms_error::<Ours>(size))
            .peer("cardinality-estimator", move || {
                rms_error::<Estimator>(size)
            })
            .peer("hyperloglogplus plus", move || rms_error::<Plus>(size))
            .peer("hyperloglogplus pf", move || rms_error::<Plain>(size));
        rows.push(if size > 100_000 { row.long() } else { row });
    }
    rows
}

/// Prepares the sampler of one library.
type Make = fn() -> Result<Sampler, Error>;

/// Adds the four sketch types to a row.
fn with_libraries(row: Row, ours: Make, estimator: Make, plus: Make, plain: Make) -> Row {
    row.ours(ours)
        .peer("cardinality-estimator", estimator)
        .peer("hyperloglogplus plus", plus)
        .peer("hyperloglogplus pf", plain)
}

/// Returns element number `index` of a seed. Different seeds have disjoint elements.
fn element(seed: u64, index: u64) -> u64 {
    (seed << 40) + index
}

/// Returns a sketch of the first `size` elements of a seed.
fn sketch<S: Sketch>(seed: u64, size: u64) -> S {
    let mut sketch = S::new();
    (0..size).for_each(|index| sketch.add(element(seed, index)));
    sketch
}

/// Measures the first 100 adds, including the creation of the sketch.
fn add_first<S: Sketch>() -> Result<Sampler, Error> {
    sampler(|meter| {
        let batch = Batch {
            inputs: 20,
            calls: 100,
        };
        Ok(meter.time(
            batch,
            || None,
            |made| {
                let mut sketch = S::new();
                (0..100).for_each(|index| sketch.add(black_box(element(1, index))));
                *made = Some(sketch);
            },
        ))
    })
}

/// Measures adds to a sketch of 100,000 elements.
fn add_late<S: Sketch>() -> Result<Sampler, Error> {
    let start: S = sketch(1, 100_000);
    sampler(move |meter| {
        Ok(meter.time(
            Batch::of_calls(10_000),
            || start.clone(),
            |sketch| {
                (0..10_000).for_each(|index| sketch.add(black_box(element(2, index))));
            },
        ))
    })
}

fn merge<S: Sketch>(size: u64) -> Result<Sampler, Error> {
    let left: S = sketch(1, size);
    let right: S = sketch(2, size);
    let mut both = left.clone();
    both.merge(&right);
    let ratio = both.estimate() / (2 * size) as f64;
    ensure((0.9..1.1).contains(&ratio), "the estimate after the merge")?;

    sampler(move |meter| {
        Ok(meter.time(
            Batch::of_inputs(8),
            || left.clone(),
            |left| left.merge(&right),
        ))
    })
}

fn merge_large<S: Sketch>() -> Result<Sampler, Error> {
    merge::<S>(100_000)
}

fn merge_small<S: Sketch>() -> Result<Sampler, Error> {
    merge::<S>(100)
}

fn estimate<S: Sketch>() -> Result<Sampler, Error> {
    let start: S = sketch(1, 100_000);
    sampler(move |meter| {
        Ok(meter.time(
            Batch::of_calls(100),
            || start.clone(),
            |sketch| {
                for _ in 0..100 {
                    black_box(black_box(&mut *sketch).estimate());
                }
            },
        ))
    })
}

/// Computes the root mean square of the relative error at `size` elements, in percent.
fn rms_error<S: Sketch>(size: u64) -> Result<Sampler, Error> {
    const SEEDS: u64 = 30;
    let squares: f64 = (0..SEEDS)
        .map(|seed| (sketch::<S>(seed, size).estimate() / size as f64 - 1.0).powi(2))
        .sum();
    let percent = (squares / SEEDS as f64).sqrt() * 100.0;
    sampler(move |_| Ok(percent))
}
