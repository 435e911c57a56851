//! The start of an expiry and its flags, packed into 64 bits.

use serde::{Deserialize, Serialize};

use crate::types::string::value::{CLOCK_BITS, clock};

/// The flag of a retained expiry.
const RETAINED: u64 = 1 << 63;

/// The flag of a ranked expiry. The time of a write has it too, if the write's own expiry is ranked.
pub(crate) const RANKED: u64 = 1 << 62;

/// The flag of a plain expiry. A ranked one has its epoch there.
const PLAIN: u64 = 1 << CLOCK_BITS;

/// The time since which an expiry has kept its key alive, and the flags of its [kind](super::ExpiryKind).
///
/// They share one number, because separate fields would enlarge every key with a TTL. Frames and snapshots store it.
///
/// ```text
/// bit        63  62  61..49  48  47..0
/// ordinary    0   0       0   0  time
/// plain       0   0       0   1  time
/// ranked      0   1  epoch       time
/// retained    1   0       0   0  time
/// ```
///
/// The time is in milliseconds since 1970. The *epoch* is that of the home which decided the write, or 0. A *rank* is
/// an epoch and a time together, as in the time of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Since(u64);

impl Since {
    /// Creates the start of an ordinary expiry, or of a mark.
    pub(crate) const fn at(time: u64) -> Self {
        Self(time)
    }

    /// Creates the start of an expiry that belongs to the write with this rank.
    pub(crate) const fn ranked(rank: u64) -> Self {
        Self(rank | RANKED)
    }

    pub(super) const fn retained(time: u64) -> Self {
        Self(time | RETAINED)
    }

    /// Creates the start of the expiry that a write implies. It is ranked if the write's time has the flag [`RANKED`].
    pub(super) const fn of_write(time: u64) -> Self {
        if time & RANKED == 0 {
            Self::at(clock(time))
        } else {
            Self::ranked(time)
        }
    }

    pub(crate) const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    pub(crate) const fn to_bits(self) -> u64 {
        self.0
    }

    /// Makes an ordinary expiry that ends at `until` a plain one. The other kinds stay as they are.
    pub(crate) const fn into_plain(self, until: u64) -> Self {
        if self.0 == self.time() && self.time() < until {
            Self(self.0 | PLAIN)
        } else {
            self
        }
    }

    /// Lowers the time to at most `time`, and keeps the flags and the epoch.
    pub(super) const fn backdate(&mut self, time: u64) {
        self.0 -= self.time().saturating_sub(time);
    }

    pub(crate) const fn time(self) -> u64 {
        clock(self.0)
    }

    /// Returns the epoch and the time, which order expiries like the writes that they belong to.
    pub(super) const fn rank(self) -> u64 {
        if self.is_ranked() {
            self.0 & !(RETAINED | RANKED)
        } else {
            self.time()
        }
    }

    pub(super) const fn has_epoch(self) -> bool {
        self.rank() != self.time()
    }

    pub(crate) const fn is_ranked(self) -> bool {
        self.0 & RANKED != 0
    }

    pub(super) const fn is_retained(self) -> bool {
        self.0 & RETAINED != 0
    }

    pub(super) const fn is_plain(self) -> bool {
        self.0 & (RANKED | PLAIN) == PLAIN
    }
}
