//! The features of the server, and a few combinations of them that contain every pair.

use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Home {
    Fixed,
    Elected,
    /// Elected by two sites and a witness.
    Witness,
}

/// The topology. Shards need a shared log, so the two are one dimension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topology {
    Links,
    SharedLog,
    Shards,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Restart,
    /// Restores a site from a backup.
    Restore,
    /// Moves a range to a new server if there are shards, and otherwise moves the home.
    Move,
    /// Forgets a site, and adds a new one.
    Forget,
    Flush,
}

/// One cluster, and what an operator does to it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Combination {
    pub(super) operation: Operation,
    pub(super) home: Home,
    pub(super) mode: &'static str,
    pub(super) policy: &'static str,
    pub(super) topology: Topology,
    pub(super) has_tracking: bool,
    pub(super) has_http: bool,
}

const OPERATIONS: [Operation; 5] = [
    Operation::Restart,
    Operation::Restore,
    Operation::Move,
    Operation::Forget,
    Operation::Flush,
];

/// The number of values of each dimension, in the order of the fields of [`Combination`].
const SIZES: [usize; 7] = [OPERATIONS.len(), 3, 3, 3, 3, 2, 2];

/// The index of a value in each dimension.
type Row = [usize; SIZES.len()];

/// A set of values of any dimensions. Each value has a bit, in the order of [`SIZES`].
type Values = u32;

impl Combination {
    fn from_row(row: Row) -> Self {
        let [operation, home, mode, policy, topology, tracking, http] = row;
        Self {
            operation: OPERATIONS[operation],
            home: [Home::Fixed, Home::Elected, Home::Witness][home],
            mode: ["decisions", "strong", "local"][mode],
            policy: ["noeviction", "allkeys-lru", "volatile-lru"][policy],
            topology: [Topology::Links, Topology::SharedLog, Topology::Shards][topology],
            has_tracking: tracking == 1,
            has_http: http == 1,
        }
    }
}

/// Returns combinations in which each value of a dimension meets each value of every other one.
pub(super) fn combinations() -> impl Iterator<Item = Combination> {
    covering_rows().into_iter().map(Combination::from_row)
}

/// Covers all pairs greedily: repeatedly takes the row that has the most uncovered pairs.
fn covering_rows() -> Vec<Row> {
    let all: Vec<_> = all_rows()
        .into_iter()
        .map(|row| (row, bits(row), values(row)))
        .collect();

    // The values that each value has yet to meet.
    let mut unmet: [Values; Values::BITS as usize] = Default::default();
    for (_, bits, values) in &all {
        for &bit in bits {
            unmet[bit] |= values & !(1 << bit);
        }
    }

    let mut rows = Vec::new();
    while unmet.iter().any(|others| *others != 0) {
        let gain = |(_, bits, values): &&(Row, Row, Values)| -> u32 {
            bits.iter()
                .map(|&bit| (unmet[bit] & values).count_ones())
                .sum()
        };
        let (best, bits, values) = *all.iter().max_by_key(gain).unwrap();
        for bit in bits {
            unmet[bit] &= !values;
        }
        rows.push(best);
    }
    rows
}

fn all_rows() -> Vec<Row> {
    let row = |mut number: usize| {
        SIZES.map(|size| {
            let index = number % size;
            number /= size;
            index
        })
    };
    (0..SIZES.iter().product()).map(row).collect()
}

/// Returns the number of the bit of each value in a row.
fn bits(row: Row) -> [usize; SIZES.len()] {
    std::array::from_fn(|dimension| SIZES[..dimension].iter().sum::<usize>() + row[dimension])
}

fn values(row: Row) -> Values {
    bits(row).iter().map(|bit| 1 << bit).sum()
}

#[test]
fn each_value_meets_each_value_of_every_other_dimension() {
    let rows = covering_rows();
    for (one, one_size) in SIZES.into_iter().enumerate() {
        for (other, other_size) in SIZES.into_iter().enumerate().skip(one + 1) {
            let pairs: BTreeSet<_> = rows.iter().map(|row| (row[one], row[other])).collect();
            assert_eq!(pairs.len(), one_size * other_size, "{one} and {other}");
        }
    }
}
