//! The counter over a sliding window of event time, with allowed lateness.
//!
//! *Why dropping keeps the laws.* Let F be the full state that never drops a bucket, and k(F) the part that
//! is kept: the newest bucket and those at most `KEPT` - 1 before it. A join only raises the newest bucket.
//! So what k drops from a part, it also drops from the whole: `k(k(F) ⊔ k(G)) = k(F ⊔ G)`. The join of kept
//! states is therefore as commutative, associative and idempotent as that of full ones. No replica counts
//! into a bucket that it has dropped, because such an event is late. So no count restarts from zero.
//!
//! *Why wrong clocks are handled outside the join.* A join has no clock, so it cannot tell an event of a fast clock
//! from the first event after a pause. A window for each replica would keep both, but could never drop the windows
//! of replicas that have ended. `join_at` instead delays a part of its input, as a network may do anyway.

use alloc::collections::BTreeMap;
use core::cmp::Ordering;
use core::fmt;
use core::time::Duration;

use crate::padded::padded;
use crate::{GCounter, Lattice, Overflow, ReplicaId};

/// A counter of events in a sliding window of event time, such as requests in the last minute.
///
/// Time is cut into buckets of `WIDTH` units. A window is `WINDOW` buckets. An event that is more than
/// `LATENESS` buckets older than the newest one is late: it does not count in a window, and
/// [`WindowedCounter::late`] counts it. Buckets that no window needs any more are dropped. The parameters are
/// part of the type, so counters with different ones cannot be joined.
///
/// ```
/// use quipu_crdt::{Added, WindowedCounter, fresh_replica_id};
///
/// /// Requests of the last minute, in steps of 10 s, up to 20 s late; times in seconds.
/// type PerMinute = WindowedCounter<10, 6, 2>;
///
/// let n0 = fresh_replica_id!("n0");
/// let mut requests = PerMinute::default();
/// let clock = 1000;
/// assert!(matches!(requests.add(n0, 940, 1, clock)?, Added::Counted(_)));
/// assert!(matches!(requests.add(n0, 995, 2, clock)?, Added::Counted(_)));
/// assert!(matches!(requests.add(n0, 960, 1, clock)?, Added::Late(_)));
/// assert_eq!(requests.value(995), Ok(3)); // 940 to 999
/// assert_eq!(requests.value(989), Ok(1)); // 930 to 989
/// assert_eq!(requests.late(), 1);
/// assert!(requests.add(n0, 5_000_000, 1, clock).is_err());
/// # Ok::<(), quipu_crdt::AddError>(())
/// ```
///
/// # Concurrent changes
/// For buckets of 10, windows of 3 and a lateness of 1:
///
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | `n0` counts an event at 57, `n1` one at 52 | the bucket of 50 to 59 holds 2 |
/// | `n0` counts an event at 57, `n1` one at 23 | both count: 4 buckets are kept, from 20 on |
/// | `n0` counts an event at 57, `n1` one at 12 | the event at 12 is dropped everywhere: no open window needs it |
///
/// The replica that receives an event decides whether it is late, based on the events that it knows.
///
/// # Clocks that are wrong
/// One event far in the future would close the present window. So [`WindowedCounter::add`] has an argument for the
/// latest acceptable time. **Receive the changes of other machines with [`WindowedCounter::join_at`],** which leaves
/// such events out. A plain `join` has no clock, and trusts all times. A slow clock affects only its own events.
/// A replica of the crate `quipu-replica` holds such events back by itself, if the times are Unix times.
///
/// # Cost
/// There are at most `WINDOW + LATENESS` buckets with 32 bytes for each replica, regardless of the number of
/// events. For n replicas, adding takes O(log n), the value of a window O(`WINDOW` · n). A delta is one
/// number of one bucket. A width or window of 0 does not compile.
///
/// *Source:* Akidau et al., *The Dataflow Model*, 2015 (event time, watermark, lateness); Spenger, Krafeld,
/// van Gemeren, Haller and Carbone, *Holon Streaming: Global Aggregations with Windowed CRDTs*, 2025.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct WindowedCounter<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64> {
    /// The buckets by number, which is the time divided by the width. Invariant: no bucket is empty or older
    /// than those that are kept.
    buckets: BTreeMap<u64, GCounter>,
    late: GCounter,
}

/// The delta of an event, and whether the event counts in a window.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Added<D> {
    /// The event counts in its bucket.
    Counted(D),
    /// The event was late. It counts only among the late ones.
    Late(D),
}

impl<D> Added<D> {
    /// The delta in either case.
    pub fn into_delta(self) -> D {
        match self {
            Self::Counted(delta) | Self::Late(delta) => delta,
        }
    }
}

impl<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64>
    WindowedCounter<WIDTH, WINDOW, LATENESS>
{
    /// The number of buckets that are kept, counted back from the newest. They cover the oldest open window.
    const KEPT: u64 = {
        assert!(
            WIDTH > 0 && WINDOW > 0,
            "a bucket has a width and a window has a bucket"
        );
        WINDOW.saturating_add(LATENESS)
    };

    /// Counts `amount` events that happened at `time`, in the name of `replica`, which must be the caller's
    /// own id. `not_after` is the latest acceptable time: the present time, plus the amount by which other
    /// clocks may be ahead.
    ///
    /// Counting 0 events changes nothing and returns the empty delta.
    ///
    /// # Errors
    /// [`AddError`] if `time` is after `not_after`, or if the replica's count would exceed 2^64 - 1. Nothing
    /// is changed then.
    pub fn add(
        &mut self,
        replica: ReplicaId,
        time: u64,
        amount: u64,
        not_after: u64,
    ) -> Result<Added<Self>, AddError> {
        if time > not_after {
            return Err(TooFarAhead { time, not_after }.into());
        }

        let number = time / WIDTH;
        let is_late = self
            .newest()
            .is_some_and(|newest| newest.saturating_sub(number) > LATENESS);
        if is_late {
            let late = self.late.increment(replica, amount)?;
            return Ok(Added::Late(Self {
                buckets: BTreeMap::new(),
                late,
            }));
        }

        let mut delta = Self::default();
        if amount > 0 {
            // A new bucket has room for any amount, so an error leaves no empty bucket behind.
            let count = self
                .buckets
                .entry(number)
                .or_default()
                .increment(replica, amount)?;
            delta.buckets.insert(number, count);

            self.drop_old_buckets();
        }
        Ok(Added::Counted(delta))
    }

    /// Joins `other` without the events that are [early](Self::split_off_early) at the local time `now`. Afterwards,
    /// the window that ends at `now` can be read, and an event at `now` is not late.
    ///
    /// Returns the early events of both sides. They count if they are joined again when they are due, as the next
    /// synchronization by version does while their sender still has them.
    ///
    /// ```
    /// use quipu_crdt::{WindowedCounter, fresh_replica_id};
    ///
    /// let (alice, bob) = (fresh_replica_id!("alice"), fresh_replica_id!("bob"));
    /// let mut at_alice = WindowedCounter::<10, 6, 2>::new();
    /// let mut at_bob = at_alice.add(alice, 1000, 3, 1000)?.into_delta();
    ///
    /// // Bob's clock is an hour ahead.
    /// let delta = at_bob.add(bob, 4600, 1, 4600)?.into_delta();
    /// let early = at_alice.join_at(&delta, 1000);
    /// assert_eq!(at_alice.value(1000), Ok(3));
    /// assert_eq!(early, delta);
    /// # Ok::<(), quipu_crdt::AddError>(())
    /// ```
    pub fn join_at(&mut self, other: &Self, now: u64) -> Self {
        let mut due = other.clone();
        let early = due.split_off_early(now).joined(&self.split_off_early(now));
        self.join(&due);
        early
    }

    /// Removes and returns the *early* events: those more than `LATENESS` buckets after the bucket of `now`.
    ///
    /// If the counter is a part of a larger state, call this on that part of a received delta, before the join.
    pub fn split_off_early(&mut self, now: u64) -> Self {
        let last_due = (now / WIDTH).saturating_add(LATENESS);
        let mut early = Self::default();
        if let Some(first_early) = last_due.checked_add(1) {
            early.buckets = self.buckets.split_off(&first_early);
        }
        early
    }

    /// The number of events in the window that ends with the bucket of `time`.
    ///
    /// # Errors
    /// [`Forgotten`] if the window begins before the oldest bucket that is kept.
    pub fn value(&self, time: u64) -> Result<u128, Forgotten> {
        let last = time / WIDTH;
        let first = last.saturating_sub(WINDOW - 1);

        let oldest = self.oldest();
        if first < oldest {
            let earliest = oldest.saturating_add(WINDOW - 1).saturating_mul(WIDTH);
            return Err(Forgotten { time, earliest });
        }

        Ok(self
            .buckets
            .range(first..=last)
            .map(|(_, count)| count.value())
            .sum())
    }

    /// The number of events that were late at the replica that received them first. They count in no window.
    pub fn late(&self) -> u128 {
        self.late.value()
    }

    /// The start of the newest bucket, or `None` if no event counts. Events that are older by more than the
    /// lateness are late.
    pub fn watermark(&self) -> Option<u64> {
        self.newest().map(|number| number * WIDTH)
    }

    /// The buckets that are kept, oldest first, each with its start and its number of events. Empty ones are
    /// left out.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u128)> + '_ {
        self.buckets
            .iter()
            .map(|(number, count)| (number * WIDTH, count.value()))
    }

    /// Converts a Unix time to the unit of this counter: the one in which its newest event is within a factor of two.
    fn in_own_unit(&self, now: Duration) -> Option<u64> {
        let newest = u128::from(self.watermark()?);
        let times = [1_000_000_000, 1_000_000, 1000, 1].map(|unit| now.as_nanos() / unit);
        let is_near = |time: &u128| (time / 2..=time * 2).contains(&newest);
        times.into_iter().find(is_near)?.try_into().ok()
    }

    /// The number of the newest bucket that has an event.
    fn newest(&self) -> Option<u64> {
        self.buckets.last_key_value().map(|(number, _)| *number)
    }

    /// The number of the oldest bucket that is kept, even if there is no event in it.
    fn oldest(&self) -> u64 {
        self.newest()
            .map_or(0, |newest| newest.saturating_sub(Self::KEPT - 1))
    }

    /// Drops the buckets that no open window needs.
    fn drop_old_buckets(&mut self) {
        let oldest = self.oldest();
        while let Some(bucket) = self.buckets.first_entry()
            && *bucket.key() < oldest
        {
            bucket.remove();
        }
    }

    /// The numbers of the state, each under a unique key. A join takes the maximum of each. A bucket reuses the keys of
    /// one that it has displaced, with larger numbers.
    #[cfg(feature = "wire")]
    pub(crate) fn maxima(&self) -> impl Iterator<Item = ((Option<u64>, ReplicaId), u128)> {
        let buckets = self
            .buckets
            .iter()
            .map(|(number, counts)| (Some(*number), counts));
        buckets
            .chain([(None, &self.late)])
            .flat_map(|(number, counts)| {
                let slot = number.map(|number| number % Self::KEPT);
                let base = u128::from(number.unwrap_or(0)) << 64;
                counts
                    .iter()
                    .map(move |(replica, count)| ((slot, replica), base | u128::from(count)))
            })
    }
}

impl<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64> Lattice
    for WindowedCounter<WIDTH, WINDOW, LATENESS>
{
    fn join(&mut self, other: &Self) {
        let oldest = self.oldest();
        for (number, count) in other.buckets.range(oldest..) {
            self.buckets.entry(*number).or_default().join(count);
        }
        self.drop_old_buckets();

        self.late.join(&other.late);
    }

    fn includes(&self, other: &Self) -> bool {
        let known = |(number, count)| {
            self.buckets
                .get(number)
                .is_some_and(|own| own.includes(count))
        };
        self.late.includes(&other.late) && other.buckets.range(self.oldest()..).all(known)
    }

    /// Leaves out buckets that `known` has dropped.
    fn difference(&self, known: &Self) -> Self {
        let unknown = self
            .buckets
            .range(known.oldest()..)
            .filter_map(|(number, count)| {
                let lacking = known
                    .buckets
                    .get(number)
                    .map_or_else(|| count.clone(), |own| count.difference(own));
                (!lacking.is_bottom()).then_some((*number, lacking))
            });
        Self {
            buckets: unknown.collect(),
            late: self.late.difference(&known.late),
        }
    }

    fn is_bottom(&self) -> bool {
        self.buckets.is_empty() && self.late.is_bottom()
    }

    fn split_off_future(&mut self, stored: &Self, now: Duration) -> Self {
        let now = stored.in_own_unit(now).or_else(|| self.in_own_unit(now));
        now.map(|now| self.split_off_early(now)).unwrap_or_default()
    }
}

impl<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64> PartialOrd
    for WindowedCounter<WIDTH, WINDOW, LATENESS>
{
    /// Compares known changes, not values: see [`Lattice::compare`].
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.compare(other)
    }
}

impl<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64> fmt::Debug
    for WindowedCounter<WIDTH, WINDOW, LATENESS>
{
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WindowedCounter")
            .field("buckets", &self.buckets)
            .field("late", &self.late)
            .finish()
    }
}

/// The reason why an event was rejected. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddError {
    /// The event is later than the latest acceptable time.
    TooFarAhead(TooFarAhead),
    /// The replica's count would exceed 2^64 - 1.
    Overflow(Overflow),
}

/// The event is later than the latest acceptable time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooFarAhead {
    /// The time of the event.
    pub time: u64,
    /// The latest acceptable time.
    pub not_after: u64,
}

/// The window begins before the oldest bucket that is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forgotten {
    /// The requested time.
    pub time: u64,
    /// The earliest time whose window is still known.
    pub earliest: u64,
}

impl fmt::Display for AddError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooFarAhead(ahead) => ahead.fmt(f),
            Self::Overflow(overflow) => overflow.fmt(f),
        }
    }
}

impl fmt::Display for TooFarAhead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { time, not_after } = self;
        padded!(
            f,
            "the event is from {time}, after {not_after}, the latest acceptable time: its clock or the one here is wrong"
        )
    }
}

impl fmt::Display for Forgotten {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { time, earliest } = self;
        padded!(
            f,
            "the window that ends at {time} is no longer known; the earliest known one ends at {earliest}"
        )
    }
}

impl core::error::Error for AddError {}
impl core::error::Error for TooFarAhead {}
impl core::error::Error for Forgotten {}

impl From<TooFarAhead> for AddError {
    fn from(ahead: TooFarAhead) -> Self {
        Self::TooFarAhead(ahead)
    }
}

impl From<Overflow> for AddError {
    fn from(overflow: Overflow) -> Self {
        Self::Overflow(overflow)
    }
}

#[cfg(feature = "serde")]
mod wire {
    use alloc::collections::BTreeMap;
    use core::fmt;

    use serde::de::{Error, MapAccess, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::WindowedCounter;
    use crate::encoding::{Key, Number};
    use crate::{GCounter, Lattice};

    #[derive(Serialize)]
    struct Written<'a> {
        width: Number<u64>,
        window: Number<u64>,
        lateness: Number<u64>,
        buckets: &'a BTreeMap<u64, GCounter>,
        late: &'a GCounter,
    }

    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Read {
        width: Number<u64>,
        window: Number<u64>,
        lateness: Number<u64>,
        buckets: Buckets,
        late: GCounter,
    }

    struct Buckets(BTreeMap<u64, GCounter>);

    impl<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64> Serialize
        for WindowedCounter<WIDTH, WINDOW, LATENESS>
    {
        /// Serializes with the parameters in front:
        /// `{"width": 10, "window": 6, "lateness": 2, "buckets": {"99": {"n0@1f": 2}}, "late": {}}`.
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            let [width, window, lateness] = [WIDTH, WINDOW, LATENESS].map(Number);
            Written {
                width,
                window,
                lateness,
                buckets: &self.buckets,
                late: &self.late,
            }
            .serialize(serializer)
        }
    }

    impl<'de, const WIDTH: u64, const WINDOW: u64, const LATENESS: u64> Deserialize<'de>
        for WindowedCounter<WIDTH, WINDOW, LATENESS>
    {
        /// Rejects other parameters, empty buckets, two buckets of one number, and buckets that would have
        /// been dropped.
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let Read {
                width,
                window,
                lateness,
                buckets: Buckets(buckets),
                late,
            } = Read::deserialize(deserializer)?;
            let [width, window, lateness] = [width, window, lateness].map(|Number(number)| number);
            if (width, window, lateness) != (WIDTH, WINDOW, LATENESS) {
                return Err(D::Error::custom(format_args!(
                    "buckets of {width}, {window} a window, {lateness} of lateness; here they are {WIDTH}, {WINDOW}, \
                     {LATENESS}"
                )));
            }

            let read = Self { buckets, late };
            let past_the_end = read
                .newest()
                .is_some_and(|newest| newest > u64::MAX / WIDTH);
            let dropped = read
                .buckets
                .first_key_value()
                .is_some_and(|(number, _)| *number < read.oldest());
            if past_the_end || dropped {
                return Err(D::Error::custom(
                    "a bucket is outside of the range that is kept",
                ));
            }
            Ok(read)
        }
    }

    impl<'de> Deserialize<'de> for Buckets {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            deserializer.deserialize_map(BucketsVisitor)
        }
    }

    struct BucketsVisitor;

    impl<'de> Visitor<'de> for BucketsVisitor {
        type Value = Buckets;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a map from bucket numbers to counts")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Buckets, A::Error> {
            let mut buckets = BTreeMap::new();
            while let Some(number) = map.next_key_seed(Key::<u64>::NEXT)? {
                let count: GCounter = map.next_value()?;
                if count.is_bottom() {
                    return Err(A::Error::custom(format_args!("bucket {number} is empty")));
                }
                if buckets.insert(number, count).is_some() {
                    return Err(A::Error::custom(format_args!(
                        "bucket {number} occurs twice"
                    )));
                }
            }
            Ok(Buckets(buckets))
        }
    }
}
