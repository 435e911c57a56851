//! The encoding of [`DotFun`].
//!
//! In human-readable formats it is a list of dots and values in the order of dots:
//! `[[["n0@1f", 3], "milk"]]`. In binary formats it is a map from replicas to their entries. An entry is the
//! number of counters skipped since the last one, and the value. So a replica is written once, and a dot
//! takes one byte if the format writes small numbers in one.
//!
//! A *row* is a replica with its entries. The *legacy format*, which is only read, is a list of rows.

use core::fmt;
use core::marker::PhantomData;
use core::num::NonZeroU64;

use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
use serde::ser::{SerializeMap, SerializeSeq};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{DotFun, Repr};
use crate::encoding::legacy::DotOrRow;
use crate::encoding::{self, Number, next_replica};
use crate::{Dot, ReplicaId};

impl<V: Serialize> Serialize for DotFun<V> {
    /// Serializes as a list of dots and values in the order of dots: `[[["n0@1f", 3], "milk"]]`. Binary
    /// formats group the entries by replica, and store the number of counters skipped before each value.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if encoding::is_readable(&serializer) {
            return serializer.collect_seq(self.iter());
        }

        match &self.repr {
            Repr::Few(few) => {
                let rows = few
                    .entries()
                    .chunk_by(|(a, _), (b, _)| a.replica == b.replica)
                    .map(|row| {
                        let entries = row.iter().map(|(dot, value)| (*dot, value));
                        (
                            row[0].0.replica,
                            Entries {
                                entries,
                                len: row.len(),
                            },
                        )
                    });
                serialize_rows(serializer, rows)
            }
            Repr::Many(pages) => {
                let rows = pages.rows().map(|(_, row)| {
                    let entries = row.iter();
                    (
                        row.replica,
                        Entries {
                            entries,
                            len: row.len(),
                        },
                    )
                });
                serialize_rows(serializer, rows)
            }
        }
    }
}

/// Writes a map. The length is counted first, because binary formats need it.
fn serialize_rows<S: Serializer>(
    serializer: S,
    rows: impl Iterator<Item = (ReplicaId, impl Serialize)> + Clone,
) -> Result<S::Ok, S::Error> {
    let mut map = serializer.serialize_map(Some(rows.clone().count()))?;
    for (replica, entries) in rows {
        map.serialize_entry(&replica, &entries)?;
    }
    map.end()
}

/// The entries of one replica.
struct Entries<I> {
    entries: I,
    len: usize,
}

impl<'a, V: Serialize + 'a, I: Iterator<Item = (Dot, &'a V)> + Clone> Serialize for Entries<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.len))?;
        let mut before = 0;
        for (dot, value) in self.entries.clone() {
            list.serialize_element(&(Number(dot.counter.get() - before - 1), value))?;
            before = dot.counter.get();
        }
        list.end()
    }
}

impl<'de, V: Deserialize<'de>> Deserialize<'de> for DotFun<V> {
    /// Rejects dots out of order, and replicas without any.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        encoding::read(deserializer, ValuesVisitor(PhantomData), D::deserialize_map)
    }
}

struct ValuesVisitor<V>(PhantomData<V>);

impl<'de, V: Deserialize<'de>> Visitor<'de> for ValuesVisitor<V> {
    type Value = DotFun<V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("dots and their values in the order of dots, or replicas in order, each with its entries")
    }

    /// The readable encoding.
    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<DotFun<V>, A::Error> {
        let mut values = DotFun::default();
        let mut last = None;
        while let Some(dot) = seq.next_element_seed(EntrySeed {
            values: &mut values,
            last,
        })? {
            last = Some(dot);
        }
        Ok(values)
    }

    /// The compact encoding.
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<DotFun<V>, A::Error> {
        let mut values = DotFun::default();
        let mut last = None;
        while let Some((replica, _)) = next_replica(&mut map, last)? {
            map.next_value_seed(EntriesSeed {
                values: &mut values,
                replica,
            })?;
            last = Some(replica);
        }
        Ok(values)
    }
}

/// Decodes a dot and its value or, in the legacy format, a replica and its entries. They must come after `last`.
/// Returns the dot that the next entry must exceed.
struct EntrySeed<'a, V> {
    values: &'a mut DotFun<V>,
    last: Option<Dot>,
}

impl<'de, V: Deserialize<'de>> DeserializeSeed<'de> for EntrySeed<'_, V> {
    type Value = Dot;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Dot, D::Error> {
        deserializer.deserialize_tuple(2, self)
    }
}

impl<'de, V: Deserialize<'de>> Visitor<'de> for EntrySeed<'_, V> {
    type Value = Dot;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a dot and its value")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Dot, A::Error> {
        let Self { values, last } = self;
        let missing = |at| A::Error::invalid_length(at, &"a dot and its value");
        // A legacy row stands for all counters of its replica, so `first` and `dot` differ only for a row.
        let (first, dot) = match seq.next_element()?.ok_or_else(|| missing(0))? {
            DotOrRow::Dot(dot) => (dot, dot),
            DotOrRow::Row(replica) => (
                Dot::new(replica, NonZeroU64::MIN),
                Dot::new(replica, NonZeroU64::MAX),
            ),
        };

        if last.is_some_and(|last| last >= first) {
            return Err(A::Error::custom(format_args!(
                "{first} is out of order or duplicated"
            )));
        }

        if first == dot {
            values.insert(dot, seq.next_element()?.ok_or_else(|| missing(1))?);
        } else {
            let entries = EntriesSeed {
                values,
                replica: dot.replica,
            };
            seq.next_element_seed(entries)?.ok_or_else(|| missing(1))?;
        }
        Ok(dot)
    }
}

/// Decodes the entries of one replica: numbers of skipped counters, and values. There must be at least one.
struct EntriesSeed<'a, V> {
    values: &'a mut DotFun<V>,
    replica: ReplicaId,
}

impl<'de, V: Deserialize<'de>> DeserializeSeed<'de> for EntriesSeed<'_, V> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_seq(self)
    }
}

impl<'de, V: Deserialize<'de>> Visitor<'de> for EntriesSeed<'_, V> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the numbers of counters skipped, and values")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<(), A::Error> {
        let mut last = 0_u64;
        while let Some((Number(skipped), value)) = seq.next_element::<(Number<u64>, V)>()? {
            let counter = last
                .checked_add(1)
                .and_then(|next| next.checked_add(skipped))
                .and_then(NonZeroU64::new)
                .ok_or_else(|| A::Error::custom("a counter beyond 2^64 - 1"))?;
            self.values.insert(Dot::new(self.replica, counter), value);
            last = counter.get();
        }

        if last == 0 {
            Err(A::Error::invalid_length(0, &self))
        } else {
            Ok(())
        }
    }
}
