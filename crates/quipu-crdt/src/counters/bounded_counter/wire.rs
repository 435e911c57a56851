//! The encoding of bounded counters: a map from replicas to their rows,
//! `{"n0@1": [created, consumed, {"n1@1": given}]}`.

use core::fmt;

use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{BoundedCounter, Row};
use crate::Lattice;
use crate::causality::slots::Count;
use crate::encoding::{EncodedReplica, Encoding, Number, next_replica};

impl Serialize for BoundedCounter {
    /// Serializes as a map: `{"n0@1f": [3, 0, {"n1@1": 1}]}` has the rights that were created, consumed, and
    /// given to each replica.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let encoding = Encoding::of(&serializer);
        serializer.collect_map(
            self.rows
                .iter()
                .map(|(replica, row)| (EncodedReplica(*replica, encoding), row)),
        )
    }
}

impl Serialize for Row {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (Number(self.created), Number(self.consumed), &self.given).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Row {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (Number(created), Number(consumed), given) = Deserialize::deserialize(deserializer)?;
        Ok(Self {
            created,
            consumed,
            given,
        })
    }
}

impl<'de> Deserialize<'de> for BoundedCounter {
    /// Rejects counters that no replica writes: an empty row, two rows of one replica, a transfer to oneself,
    /// and, in binary formats, rows out of order. Accepts a row that has used more rights than it got,
    /// because joins produce it if a replica sold twice: see [`BoundedCounter::oversold`].
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(RowsVisitor)
    }
}

struct RowsVisitor;

impl<'de> Visitor<'de> for RowsVisitor {
    type Value = BoundedCounter;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map from replicas to the rights that they created, consumed and gave")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<BoundedCounter, A::Error> {
        let mut counter = BoundedCounter::default();
        let mut last = None;
        while let Some((replica, _)) = next_replica(&mut map, last)? {
            let row: Row = map.next_value()?;
            if row.is_bottom() {
                return Err(A::Error::custom(format_args!("{replica} has an empty row")));
            }
            if row.given.get(replica) != Count(0) {
                return Err(A::Error::custom(format_args!("{replica} gives to itself")));
            }
            if counter.rows.contains_key(&replica) {
                return Err(A::Error::custom(format_args!("{replica} has two rows")));
            }

            counter.join_row(replica, row);
            last = Some(replica);
        }
        Ok(counter)
    }
}
