//! One row of the table: the cost of some work at several sizes, each twice the one before.

use std::fmt::Write;

use quipu_crdt::{NodeName, ReplicaId};

/// The allowed growth of a cost when the size of the work doubles.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Growth {
    /// Like n or n log n: the cost of n changes, the size of n elements.
    Linear,
    /// Like a constant or log n: the cost of one more change after n others.
    Flat,
}

impl Growth {
    /// The largest allowed factor for all doublings together. Single doublings are uneven, because hash tables and
    /// vectors grow in steps.
    fn max_factor(self, doublings: u32) -> f64 {
        match self {
            // For three doublings: 8 for n, 10.4 for n log n from 1,000 on; 22.6 for n to the power of 1.5.
            Self::Linear => 1.5 * f64::from(1 << doublings),
            // For three doublings: 1.3 for log n from 1,000 on; 2.8 for the square root of n.
            Self::Flat => 2.0,
        }
    }
}

/// The number of doublings. `cargo xtask growth` chooses four with `QUIPU_GROWTH_DOUBLINGS`.
fn doublings() -> u32 {
    std::env::var("QUIPU_GROWTH_DOUBLINGS").map_or(3, |text| text.parse().expect("a number"))
}

/// Prints the row of `cost` for sizes from `first` on, and fails if it grows faster than `growth`.
#[expect(clippy::print_stdout, reason = "the table is the result")]
pub(crate) fn assert_growth(
    work: &str,
    unit: &str,
    growth: Growth,
    first: u64,
    mut cost: impl FnMut(u64) -> u64,
) {
    let costs: Vec<u64> = (0..=doublings())
        .map(|doubling| cost(first << doubling))
        .collect();
    // A cost of 0 counts as 1, so that factors can be computed.
    let factors: Vec<f64> = costs
        .windows(2)
        .map(|pair| pair[1].max(1) as f64 / pair[0].max(1) as f64)
        .collect();

    let mut row = format!("| {work} | {unit} | {first} | {} |", costs[0]);
    for factor in &factors {
        write!(row, " {factor:.2} |").expect("a string takes all");
    }
    // Starts a new line, because the test runner has written the name of the test into this one.
    println!("\n{row} {} |", costs[costs.len() - 1]);

    let factor: f64 = factors.iter().product();
    assert!(
        factor <= growth.max_factor(doublings()),
        "{factor:.1} times the cost is more than {growth:?}: {row}"
    );
}

/// The number of bytes that `work` allocates, including those that it frees.
pub(crate) fn allocated(work: impl FnOnce()) -> u64 {
    allocation_counter::measure(work).bytes_total
}

pub(crate) fn replica(name: &str) -> ReplicaId {
    ReplicaId::new(NodeName::new(name), 1)
}
