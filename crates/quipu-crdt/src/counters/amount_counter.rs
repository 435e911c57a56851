//! The replicated sum of decimal amounts: a [`PnCounter`] of minor units that carries its unit.

use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::marker::PhantomData;

use crate::{Amount, Lattice, Overflow, PnCounter, ReplicaId, Unit};

/// A sum of decimal amounts in the unit `U`, which many replicas change without coordination.
///
/// It is a [`PnCounter`] of minor units, such as cents. Sums of different units are different types, and
/// decoding rejects another unit.
///
/// ```
/// use quipu_crdt::{Amount, AmountCounter, Lattice, Unit, fresh_replica_id};
///
/// enum Eur {}
///
/// impl Unit for Eur {
///     const CODE: &'static str = "EUR";
///     const SCALE: u8 = 2;
/// }
///
/// let [north, south] = ["north", "south"].map(|till| fresh_replica_id!(till));
/// let mut at_north = AmountCounter::<Eur>::default();
/// let mut at_south = AmountCounter::<Eur>::default();
/// at_north.add(north, "12.34".parse()?)?;
/// let delta = at_south.add(south, "-2.00 EUR".parse()?)?;
/// at_north.join(&delta);
/// assert_eq!(at_north.value().to_string(), "10.34 EUR");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Concurrent changes
/// | from 0.00 EUR | after all deltas have arrived |
/// |---|---|
/// | north adds 12.34, south adds 0.66 | 13.00 EUR |
/// | north adds 12.34, south takes 20.00 | -7.66 EUR: there is no lower bound |
///
/// # Cost and limits
/// As for [`PnCounter`], in minor units. A delta also holds the unit.
pub struct AmountCounter<U> {
    minor: PnCounter,
    unit: PhantomData<fn() -> U>,
}

impl<U: Unit> AmountCounter<U> {
    /// Adds `amount`, which may be negative, in the name of `replica`, which must be the caller's own id, and returns
    /// the delta.
    ///
    /// # Errors
    /// [`Overflow`] if the replica's sum of additions, or of subtractions, would exceed 2^64 - 1 minor units.
    /// Nothing is changed then.
    pub fn add(&mut self, replica: ReplicaId, amount: Amount<U>) -> Result<Self, Overflow> {
        let size = u64::try_from(amount.minor().unsigned_abs()).map_err(|_| Overflow)?;
        let delta = if amount.minor() < 0 {
            self.minor.decrement(replica, size)?
        } else {
            self.minor.increment(replica, size)?
        };
        Ok(Self {
            minor: delta,
            unit: PhantomData,
        })
    }

    /// The exact sum of all amounts known here.
    pub fn value(&self) -> Amount<U> {
        Amount::from_minor(self.minor.value())
    }

    /// The sums that `replica` has added and taken away, as far as known here.
    pub fn of(&self, replica: ReplicaId) -> (Amount<U>, Amount<U>) {
        let (added, taken) = self.minor.of(replica);
        (
            Amount::from_minor(added.into()),
            Amount::from_minor(taken.into()),
        )
    }

    #[cfg(feature = "wire")]
    pub(crate) const fn minor_units(&self) -> &PnCounter {
        &self.minor
    }
}

impl<U> Lattice for AmountCounter<U> {
    fn join(&mut self, other: &Self) {
        self.minor.join(&other.minor);
    }

    fn includes(&self, other: &Self) -> bool {
        self.minor.includes(&other.minor)
    }

    fn difference(&self, known: &Self) -> Self {
        Self {
            minor: self.minor.difference(&known.minor),
            unit: PhantomData,
        }
    }

    fn is_bottom(&self) -> bool {
        self.minor.is_bottom()
    }
}

impl<U> PartialOrd for AmountCounter<U> {
    /// Compares known changes, not values: see [`Lattice::compare`].
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.compare(other)
    }
}

impl<U: Unit> fmt::Debug for AmountCounter<U> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = {:?}", self.value(), self.minor)
    }
}

// Implemented by hand: `derive` would require the same traits of `U`, which is only a marker type.
impl<U> Clone for AmountCounter<U> {
    fn clone(&self) -> Self {
        Self {
            minor: self.minor.clone(),
            unit: PhantomData,
        }
    }
}

impl<U> Default for AmountCounter<U> {
    fn default() -> Self {
        Self {
            minor: PnCounter::default(),
            unit: PhantomData,
        }
    }
}

impl<U> PartialEq for AmountCounter<U> {
    fn eq(&self, other: &Self) -> bool {
        self.minor == other.minor
    }
}

impl<U> Eq for AmountCounter<U> {}

impl<U> Hash for AmountCounter<U> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.minor.hash(state);
    }
}

#[cfg(feature = "serde")]
mod wire {
    use core::marker::PhantomData;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::AmountCounter;
    use crate::counters::amount::EncodedUnit;
    use crate::{PnCounter, Unit};

    #[derive(Serialize)]
    #[serde(bound = "U: Unit")]
    struct Written<'a, U> {
        unit: EncodedUnit<U>,
        minor: &'a PnCounter,
    }

    #[derive(Deserialize)]
    #[serde(bound = "U: Unit", deny_unknown_fields)]
    struct Read<U> {
        #[serde(rename = "unit")]
        _unit: EncodedUnit<U>,
        minor: PnCounter,
    }

    impl<U: Unit> Serialize for AmountCounter<U> {
        /// Serializes with the unit in front: `{"unit": ["EUR", 2], "minor": {"n0@1f": [1234, 0]}}`.
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            Written {
                unit: EncodedUnit::<U>::UNIT,
                minor: &self.minor,
            }
            .serialize(serializer)
        }
    }

    impl<'de, U: Unit> Deserialize<'de> for AmountCounter<U> {
        /// Rejects another unit and another scale.
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let read = Read::<U>::deserialize(deserializer)?;
            Ok(Self {
                minor: read.minor,
                unit: PhantomData,
            })
        }
    }
}
