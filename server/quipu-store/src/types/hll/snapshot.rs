//! The encoding of an HLL in a snapshot.
//!
//! Up to format 8, it is a list of shares, which begin with a change number. Format 9 adds one more item to that list,
//! which begins with 0 instead.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Sketch;
use super::estimate::MAX_RANK;
use super::legacy::Share;
use super::registers::Register;
use crate::causal::Incarnation;

/// The number with which [`Item::Additions`] begins.
const ADDITIONS: u64 = 0;

/// An entry of the log: its register and its dot.
type StoredEntry = ([u8; Register::BYTES], Incarnation, u64);

/// A part of an HLL in a snapshot.
pub(crate) enum Item<'a> {
    Share(Cow<'a, Share>),
    Additions(Vec<StoredEntry>, Cow<'a, [Sketch]>),
}

impl Serialize for Item<'_> {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Share(share) => {
                (share.first, (share.last, share.removed, &share.registers)).serialize(output)
            }
            Self::Additions(log, sketches) => (ADDITIONS, (log, sketches)).serialize(output),
        }
    }
}

impl<'de> Deserialize<'de> for Item<'_> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_tuple(2, ItemVisitor)
    }
}

struct ItemVisitor;

impl<'de> Visitor<'de> for ItemVisitor {
    type Value = Item<'static>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a part of a HyperLogLog")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<Self::Value, A::Error> {
        let corrupt = || A::Error::custom("a corrupt HyperLogLog");
        let first: u64 = input.next_element()?.ok_or_else(corrupt)?;
        if first != ADDITIONS {
            let (last, removed, registers) = input.next_element()?.ok_or_else(corrupt)?;
            return Ok(Item::Share(Cow::Owned(Share {
                first,
                last,
                removed,
                registers,
            })));
        }

        let (log, sketches): (Vec<StoredEntry>, Vec<Sketch>) =
            input.next_element()?.ok_or_else(corrupt)?;
        let is_valid = log
            .iter()
            .all(|(register, ..)| Register::from_bytes(*register).rank() <= MAX_RANK)
            && sketches.iter().all(|sketch| sketch.packed().is_valid());
        is_valid
            .then_some(Item::Additions(log, sketches.into()))
            .ok_or_else(corrupt)
    }
}
