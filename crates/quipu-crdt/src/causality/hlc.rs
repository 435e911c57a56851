//! The hybrid logical clock (HLC).

use core::fmt;

use crate::padded::padded;

/// A timestamp of a hybrid logical clock. As text `5000.1`; ordered by time, then counter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Hlc {
    /// Physical time in milliseconds since any origin that all clocks share.
    pub millis: u64,
    /// Distinguishes the timestamps of one millisecond.
    pub counter: u32,
}

/// A hybrid logical clock (HLC): its timestamps follow the wall clock, and are larger than every timestamp seen before.
///
/// The clock keeps the largest timestamp that it has issued or observed. The next timestamp is `(now, 0)` if `now` is
/// later; otherwise it keeps the millisecond and increments the counter. The type reads no clock: the physical time is
/// an argument.
///
/// ```
/// use quipu_crdt::{Hlc, HybridClock};
///
/// let mut clock = HybridClock::new(500); // follow others by at most half a second
/// let first = clock.tick(1000)?;
/// let second = clock.tick(990)?; // the physical clock went back
/// assert!(second > first);
///
/// let theirs = Hlc { millis: 1200, counter: 7 };
/// clock.observe(theirs, 1000)?;
/// assert_eq!(clock.tick(1001)?, Hlc { millis: 1200, counter: 8 });
/// assert!(clock.observe(Hlc { millis: 9000, counter: 0 }, 1002).is_err());
/// # Ok::<(), quipu_crdt::ClockError>(())
/// ```
///
/// # Clocks that are wrong
/// | the physical clock | the timestamps |
/// |---|---|
/// | is set back from 5000 to 3000 | 5000.1, 5000.2, ... until it has passed 5000 again |
/// | of another node is a year ahead | [`HybridClock::observe`] refuses them with [`Drift`], and this clock does not follow |
/// | of this node is a year behind | this node refuses the timestamps of all other nodes: two clocks cannot tell which of them is wrong |
///
/// # Restarts
/// Save the [`latest`](HybridClock::latest) timestamp and continue with [`HybridClock::resume`]. A node that
/// has lost it may repeat a timestamp. Such a node needs a new incarnation (see
/// [`ReplicaId`](crate::ReplicaId)), which keeps pairs of timestamp and replica unique.
///
/// *Source:* Kulkarni, Demirbas, Madappa, Avva and Leone, *Logical Physical Clocks and Consistent Snapshots in Globally
/// Distributed Databases*, 2014.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HybridClock {
    latest: Hlc,
    max_drift_millis: u64,
}

impl HybridClock {
    /// A clock that follows timestamps up to `max_drift_millis` ahead of its own physical time.
    pub const fn new(max_drift_millis: u64) -> Self {
        Self::resume(
            Hlc {
                millis: 0,
                counter: 0,
            },
            max_drift_millis,
        )
    }

    /// A clock that continues after `last`, the [`HybridClock::latest`] timestamp it had before a restart. It
    /// follows timestamps up to `max_drift_millis` ahead of its own physical time.
    ///
    /// Every tick is larger than `last`, even if the wall clock was set back while the process was down. The
    /// drift bound does not apply to `last`, because this clock gave it out or accepted it before. Save
    /// `latest` together with the data that carries the timestamps.
    ///
    /// ```
    /// use quipu_crdt::HybridClock;
    ///
    /// let mut clock = HybridClock::new(500);
    /// clock.tick(7_200_000)?;
    /// let saved = clock.latest();
    ///
    /// // The process restarts. Meanwhile the wall clock was set back by two hours.
    /// let mut clock = HybridClock::resume(saved, 500);
    /// assert!(clock.tick(10)? > saved);
    /// # Ok::<(), quipu_crdt::CounterFull>(())
    /// ```
    pub const fn resume(last: Hlc, max_drift_millis: u64) -> Self {
        Self {
            latest: last,
            max_drift_millis,
        }
    }

    /// The next timestamp at the physical time `now`: larger than all that were given out or observed here.
    ///
    /// # Errors
    /// [`CounterFull`] if the counter of the latest millisecond has reached 2^32 - 1 and `now` is not past
    /// it. Nothing is changed then.
    pub fn tick(&mut self, now: u64) -> Result<Hlc, CounterFull> {
        let next = if now > self.latest.millis {
            Hlc {
                millis: now,
                counter: 0,
            }
        } else {
            let counter = self.latest.counter.checked_add(1).ok_or(CounterFull {
                latest: self.latest,
                now,
            })?;
            Hlc {
                counter,
                ..self.latest
            }
        };

        self.latest = next;
        Ok(next)
    }

    /// Records a timestamp that was received at the physical time `now`. Later ticks are larger.
    ///
    /// # Errors
    /// [`Drift`] if the timestamp is further ahead of `now` than the bound. Nothing is changed then. A
    /// timestamp that this clock has already passed is never rejected.
    pub fn observe(&mut self, timestamp: Hlc, now: u64) -> Result<(), Drift> {
        if timestamp <= self.latest {
            return Ok(());
        }
        if timestamp.millis.saturating_sub(now) > self.max_drift_millis {
            return Err(Drift {
                timestamp,
                now,
                max_drift_millis: self.max_drift_millis,
            });
        }

        self.latest = timestamp;
        Ok(())
    }

    /// The largest timestamp given out or observed so far.
    pub const fn latest(&self) -> Hlc {
        self.latest
    }
}

/// A timestamp is too far ahead of the physical time here. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Drift {
    /// The rejected timestamp.
    pub timestamp: Hlc,
    /// The physical time here, in milliseconds.
    pub now: u64,
    /// The largest accepted drift, in milliseconds.
    pub max_drift_millis: u64,
}

/// No timestamp is left in this millisecond. Nothing was changed. Try again when the physical time has moved
/// on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CounterFull {
    /// The latest timestamp of the clock.
    pub latest: Hlc,
    /// The physical time here, in milliseconds.
    pub now: u64,
}

/// The clock cannot give a timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockError {
    /// A timestamp that must be exceeded is too far ahead.
    Drift(Drift),
    /// No timestamp is left in this millisecond.
    CounterFull(CounterFull),
}

impl fmt::Display for Hlc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        padded!(f, "{}.{}", self.millis, self.counter)
    }
}

impl From<(u64, u32)> for Hlc {
    fn from((millis, counter): (u64, u32)) -> Self {
        Self { millis, counter }
    }
}

impl From<Hlc> for (u64, u32) {
    fn from(timestamp: Hlc) -> Self {
        (timestamp.millis, timestamp.counter)
    }
}

impl fmt::Display for Drift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            timestamp,
            now,
            max_drift_millis,
        } = self;
        padded!(
            f,
            "the timestamp {timestamp} is more than {max_drift_millis} ms ahead of the clock here ({now}): one of the \
             two clocks is wrong; set it right, or allow more drift"
        )
    }
}

impl fmt::Display for CounterFull {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { latest, now } = self;
        padded!(
            f,
            "no timestamp after {latest} is left in its millisecond, and the clock ({now}) is not past it: wait"
        )
    }
}

impl fmt::Display for ClockError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Drift(drift) => drift.fmt(f),
            Self::CounterFull(full) => full.fmt(f),
        }
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for Hlc {
    /// Serializes as a pair: `[5000, 1]`.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (crate::encoding::Number(self.millis), self.counter).serialize(serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for Hlc {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (crate::encoding::Number(millis), counter) =
            serde::Deserialize::deserialize(deserializer)?;
        Ok(Self { millis, counter })
    }
}

impl core::error::Error for Drift {}
impl core::error::Error for CounterFull {}
impl core::error::Error for ClockError {}

impl From<Drift> for ClockError {
    fn from(drift: Drift) -> Self {
        Self::Drift(drift)
    }
}

impl From<CounterFull> for ClockError {
    fn from(full: CounterFull) -> Self {
        Self::CounterFull(full)
    }
}
