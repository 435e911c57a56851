//! The part of a sharded keyspace that one directory has.

use std::fmt;

use crate::slots::format_ranges;

/// The ranges for which a directory has data. The default stands for unsharded data, which lacks nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeCoverage {
    /// The number of ranges in the cluster, or 0 without sharding.
    pub total: u16,
    /// The ranges with data, ascending.
    pub present: Vec<u16>,
}

impl RangeCoverage {
    /// Returns the other ranges of the cluster.
    pub fn missing(&self) -> Vec<u16> {
        (0..self.total)
            .filter(|range| !self.present.contains(range))
            .collect()
    }

    /// Returns true if some range is missing.
    pub fn is_partial(&self) -> bool {
        !self.missing().is_empty()
    }
}

/// The predicate of a sentence about a [partial](Self::is_partial) directory.
impl fmt::Display for RangeCoverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let present = format_ranges(&self.present);
        let missing = format_ranges(&self.missing());
        write!(
            f,
            "has the ranges {present} of {}, and lacks the ranges {missing}",
            self.total
        )
    }
}
