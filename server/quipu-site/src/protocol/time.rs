//! Wall-clock and monotonic time as distinct types, and the clock readings that sites exchange.

use std::ops::{Add, AddAssign};

use serde::{Deserialize, Serialize};

/// The largest tolerated difference between the clocks of two sites, in milliseconds. Beyond it, one counts as wrong.
pub const MAX_CLOCK_SKEW: u64 = 10_000;

/// Defines a point in time on one clock. Durations are plain milliseconds.
macro_rules! time {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl $name {
            /// A time before all others.
            pub const ZERO: Self = Self(0);

            /// A time that is never reached.
            pub const MAX: Self = Self(u64::MAX);

            /// Returns the milliseconds since an earlier time, or 0 if that is later.
            #[inline]
            pub const fn since(self, earlier: Self) -> u64 {
                self.0.saturating_sub(earlier.0)
            }

            /// Returns the time that is some milliseconds earlier.
            #[inline]
            pub const fn before(self, millis: u64) -> Self {
                Self(self.0.saturating_sub(millis))
            }
        }

        /// Adds milliseconds. The sum saturates, because a time can come from a peer.
        impl Add<u64> for $name {
            type Output = Self;

            #[inline]
            fn add(self, millis: u64) -> Self {
                Self(self.0.saturating_add(millis))
            }
        }

        impl AddAssign<u64> for $name {
            fn add_assign(&mut self, millis: u64) {
                *self = *self + millis;
            }
        }
    };
}

time! {
    /// A time on a wall clock, in milliseconds since 1970. Such a clock can jump. TTLs end on it.
    WallTime
}

time! {
    /// A time on a monotonic clock, in milliseconds since any moment before the start. Timeouts run on it.
    ///
    /// It cannot be mixed with a time on a wall clock:
    ///
    /// ```compile_fail,E0308
    /// let now = quipu_site::Now::default();
    /// now.monotonic.since(now.wall);
    /// ```
    MonotonicTime
}

/// The readings of both clocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Now {
    /// The wall clock.
    pub wall: WallTime,
    /// The monotonic clock.
    pub monotonic: MonotonicTime,
}

/// A sample of a site's clocks, which it sends to a peer for comparison. `clock/` evaluates it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Reading {
    /// The sender's monotonic clock.
    pub(crate) sent: MonotonicTime,
    /// A lower bound on the receiver's monotonic clock at the time of sending, or 0 if none is known.
    pub(crate) echo: MonotonicTime,
    /// The time that the sender uses. It differs from `host` while the sender ignores its host clock.
    pub(crate) time: WallTime,
    /// The wall clock of the sender's host.
    pub(crate) host: WallTime,
    /// True if the sender's host clock has jumped, and the jump was neither undone nor accepted.
    pub(crate) has_jumped: bool,
    pub(crate) trust: Trust,
}

/// The evidence for a site's time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Trust {
    /// The site has no data yet, or has data that is newer than its host clock.
    #[default]
    Suspect,
    /// The site has only its host clock.
    Unconfirmed,
    /// Another site has agreed with the time, or the site has no peers.
    Confirmed,
}
