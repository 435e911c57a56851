//! Positions in the write-ahead log (WAL).

use std::fmt;
use std::ops::Add;

use serde::{Deserialize, Serialize};

/// A position in a site's WAL. It counts bytes if the WAL is on disk, and frames if the WAL is only in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WalOffset(pub u64);

impl WalOffset {
    /// The position of the first frame that a site has ever had.
    pub const ZERO: Self = Self(0);

    /// A position that no WAL reaches.
    pub const MAX: Self = Self(u64::MAX);

    /// Returns the distance from an earlier position, or 0 if that is later.
    #[inline]
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl Add<u64> for WalOffset {
    type Output = Self;

    #[inline]
    fn add(self, distance: u64) -> Self {
        Self(self.0 + distance)
    }
}

impl fmt::Display for WalOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
