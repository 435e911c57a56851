//! The time of a site, and what it tells other sites about its clocks.

use serde::{Deserialize, Serialize};

/// Largest difference between the clocks of two sites that both use, in milliseconds.
pub(crate) const MAX_CLOCK_SKEW: u64 = 10_000;

/// Both clocks, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Now {
    /// The time since 1970. It can jump.
    pub wall: u64,
    /// The time since any moment before the start. It never goes back.
    pub steady: u64,
}

/// The clocks of a site, for another one. Times are in milliseconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Reading {
    /// The sender's steady clock.
    pub(crate) sent: u64,
    /// The least that the receiver's steady clock showed at that moment, or 0 if that is unknown.
    pub(crate) echo: u64,
    /// The time that the sender uses, and its host's wall clock.
    pub(crate) time: u64,
    pub(crate) host: u64,
    pub(crate) has_jumped: bool,
    pub(crate) trust: Trust,
}

/// The evidence for a site's time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Trust {
    /// The site has no data yet, or data from later than its host clock.
    #[default]
    Doubtful,
    /// The site has only its host clock.
    Unconfirmed,
    /// Another site has had the same time, or there was no other one.
    Confirmed,
}
