//! The register in which the last write wins (LWW-Register), on a hybrid logical clock.

use core::cmp::Ordering;
use core::fmt;

use crate::{ClockError, Hlc, HybridClock, Lattice, ReplicaId};

/// A register in which the last write wins (LWW-Register). **Of two concurrent writes one is lost.** A
/// [`MvRegister`](crate::MvRegister) keeps both.
///
/// Each write carries a timestamp of its writer's [`HybridClock`]. A join keeps the write with the larger
/// timestamp; between equal ones, the larger [`ReplicaId`] decides. A write always wins over those that its
/// writer had seen, even if the writer's clock is behind.
///
/// ```
/// use quipu_crdt::{HybridClock, Lattice, LwwRegister, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut alices_clock = HybridClock::new(1000);
/// let mut bobs_clock = HybridClock::new(1000);
/// let mut at_alice = LwwRegister::default();
/// let mut at_bob = LwwRegister::default();
///
/// let first = at_alice.set(alice, &mut alices_clock, 5000, "draft")?;
/// at_bob.join(&first);
/// // Bob's clock is 300 ms behind. He has seen the draft, so his write wins.
/// let second = at_bob.set(bob, &mut bobs_clock, 4700, "final")?;
/// at_alice.join(&second);
/// at_alice.join(&first);
/// assert_eq!(at_alice.value(), Some(&"final"));
/// # Ok::<(), quipu_crdt::ClockError>(())
/// ```
///
/// # Concurrent changes
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice writes `a` at 5000, Bob writes `b` at 4990 | `a` |
/// | Alice writes `a` at 5000, Bob has seen it and writes `b` at 4700 by his clock | `b` |
///
/// # Clocks that are ahead
/// The write of a replica whose clock is a year ahead wins for a year. A join cannot reject it, since
/// replicas would then differ permanently. Instead, pass the [`timestamp`](LwwRegister::timestamp) of
/// received states to [`HybridClock::observe`], and do not join those that it rejects. If such a write was
/// joined anyway, [`LwwRegister::set`] fails with [`ClockError::Drift`]. To overwrite it, use a clock with a
/// wider bound.
///
/// # Cost
/// The value and 56 bytes. All operations take O(1) and a comparison or copy of the value. A delta is the
/// whole register. To remove a value, use `LwwRegister<Option<T>>`.
///
/// [`PartialOrd`] and [`Ord`] order registers by their writes: the later write is larger. Values are compared only if
/// two replicas have shared an id, so they may be floats.
///
/// *Source:* Johnson and Thomas, *The maintenance of duplicate databases* (RFC 677), 1975; Shapiro, Preguiça,
/// Baquero and Zawirski, *A comprehensive study of CRDTs*, 2011.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LwwRegister<T> {
    latest: Option<Write<T>>,
}

/// A write. Writes are compared field by field in this order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
struct Write<T> {
    time: Hlc,
    replica: ReplicaId,
    value: T,
}

impl<T: PartialOrd + Clone> LwwRegister<T> {
    /// Writes `value` in the name of `replica`, which must be the caller's own id, at the physical time
    /// `now`, and returns the delta. The write wins over the value here and over all writes that `clock` has
    /// observed.
    ///
    /// # Errors
    /// [`ClockError`] if the write here is further ahead of `now` than the drift bound of the clock, or if no
    /// timestamp is left. Neither the register nor the clock is changed then.
    pub fn set(
        &mut self,
        replica: ReplicaId,
        clock: &mut HybridClock,
        now: u64,
        value: T,
    ) -> Result<Self, ClockError> {
        // Advance a copy of the clock, so that an error leaves the clock unchanged.
        let mut ahead = *clock;
        if let Some(seen) = self.timestamp() {
            ahead.observe(seen, now)?;
        }
        let time = ahead.tick(now)?;
        *clock = ahead;

        self.latest = Some(Write {
            time,
            replica,
            value,
        });
        Ok(self.clone())
    }
}

impl<T> LwwRegister<T> {
    /// The value of the latest write known here, if there is one.
    pub fn value(&self) -> Option<&T> {
        self.latest.as_ref().map(|write| &write.value)
    }

    /// The timestamp of the latest write, by its writer's clock.
    pub fn timestamp(&self) -> Option<Hlc> {
        self.latest.as_ref().map(|write| write.time)
    }

    /// The replica that made the latest write.
    pub fn writer(&self) -> Option<ReplicaId> {
        self.latest.as_ref().map(|write| write.replica)
    }
}

impl<T> Default for LwwRegister<T> {
    fn default() -> Self {
        Self { latest: None }
    }
}

impl<T: PartialOrd + Clone> Lattice for LwwRegister<T> {
    fn join(&mut self, other: &Self) {
        if *self < *other {
            self.clone_from(other);
        }
    }

    fn includes(&self, other: &Self) -> bool {
        // A write of NaN is not comparable with itself, so `>=` would be false.
        self.partial_cmp(other) != Some(Ordering::Less)
    }

    fn difference(&self, known: &Self) -> Self {
        if known.includes(self) {
            Self::default()
        } else {
            self.clone()
        }
    }

    fn is_bottom(&self) -> bool {
        self.latest.is_none()
    }

    fn tracks_replicas(&self) -> bool {
        false
    }
}

impl<T: fmt::Debug> fmt::Debug for LwwRegister<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.latest {
            Some(Write {
                time,
                replica,
                value,
            }) => write!(f, "{value:?} at {time} by {replica}"),
            None => f.write_str("nothing"),
        }
    }
}

#[cfg(feature = "serde")]
mod wire {
    use core::fmt;
    use core::marker::PhantomData;

    use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
    use serde::de::{Error, MapAccess, SeqAccess, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{LwwRegister, Write};
    use crate::encoding::{self, Encoding};
    use crate::{Hlc, ReplicaId};

    impl<T: Serialize> Serialize for LwwRegister<T> {
        /// Serializes as the latest write, `{"time": [5000, 0], "replica": "n0@1f", "value": "draft"}`, or as
        /// nothing.
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            match (&self.latest, Encoding::of(&serializer)) {
                (latest, Encoding::Compact) => latest.serialize(serializer),
                // This gives the same text as an option. An option would not work in a tagged enum.
                (Some(write), Encoding::Readable) => write.serialize(serializer),
                (None, Encoding::Readable) => serializer.serialize_unit(),
            }
        }
    }

    impl<'de, T: Deserialize<'de>> Deserialize<'de> for LwwRegister<T> {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            encoding::read(
                deserializer,
                RegisterVisitor(PhantomData),
                D::deserialize_option,
            )
        }
    }

    /// The fields of a write. All are missing if there is no write, because serde's tagged enums leave them
    /// out.
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, bound = "T: Deserialize<'de>")]
    struct Fields<T> {
        #[serde(default, deserialize_with = "present")]
        time: Option<Hlc>,
        #[serde(default, deserialize_with = "present")]
        replica: Option<ReplicaId>,
        #[serde(default, deserialize_with = "present")]
        value: Option<T>,
    }

    /// Wraps a field that is present in `Some`, even if the field itself is an empty option.
    fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<T>, D::Error> {
        T::deserialize(deserializer).map(Some)
    }

    impl<T> Fields<T> {
        fn into_register<E: Error>(self) -> Result<LwwRegister<T>, E> {
            match self {
                Self {
                    time: Some(time),
                    replica: Some(replica),
                    value: Some(value),
                } => Ok(LwwRegister {
                    latest: Some(Write {
                        time,
                        replica,
                        value,
                    }),
                }),
                Self {
                    time: None,
                    replica: None,
                    value: None,
                } => Ok(LwwRegister::default()),
                _ => Err(E::custom("a write needs `time`, `replica` and `value`")),
            }
        }
    }

    struct RegisterVisitor<T>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for RegisterVisitor<T> {
        type Value = LwwRegister<T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("the latest write of a register, or nothing")
        }

        fn visit_none<E: Error>(self) -> Result<LwwRegister<T>, E> {
            Ok(LwwRegister::default())
        }

        fn visit_unit<E: Error>(self) -> Result<LwwRegister<T>, E> {
            Ok(LwwRegister::default())
        }

        fn visit_some<D: Deserializer<'de>>(
            self,
            deserializer: D,
        ) -> Result<LwwRegister<T>, D::Error> {
            Fields::deserialize(deserializer)?.into_register()
        }

        fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<LwwRegister<T>, A::Error> {
            Fields::deserialize(MapAccessDeserializer::new(map))?.into_register()
        }

        fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<LwwRegister<T>, A::Error> {
            Fields::deserialize(SeqAccessDeserializer::new(seq))?.into_register()
        }
    }
}
