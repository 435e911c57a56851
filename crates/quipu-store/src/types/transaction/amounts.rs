//! The increments of one run of a transaction, encoded in one allocation.
//!
//! Frames do not contain this encoding. Each site derives it from the changes that precede the transaction's id.

use serde::{Deserialize, Serialize};

use crate::number::Number;
use crate::types::zset::ScoreChange;
use crate::types::{AnyChange, Change};
use crate::varint;

/// The capacity for the increments of a typical transaction, in bytes.
const USUAL_SIZE: usize = 96;

/// The kind of value to which an increment adds. Snapshots contain the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CounterKind {
    String = 0,
    Field = 1,
    Score = 2,
}

impl CounterKind {
    pub(super) fn of(number: u8) -> Option<Self> {
        let kinds = [Self::String, Self::Field, Self::Score];
        kinds.get(usize::from(number)).copied()
    }

    pub(super) const fn has_member(self) -> bool {
        !matches!(self, Self::String)
    }
}

/// The value to which an increment adds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CounterName<'a> {
    pub(crate) kind: CounterKind,
    pub(crate) key: &'a [u8],
    /// The field or the member. Empty for a string.
    pub(crate) member: &'a [u8],
}

/// One increment of a run.
pub(crate) struct RunAmount<'a> {
    /// The number of its change.
    pub(crate) number: u64,
    pub(crate) counter: CounterName<'a>,
    pub(crate) by: Number,
}

/// The increments of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Amounts(#[serde(with = "serde_bytes")] Vec<u8>);

impl Amounts {
    /// Adds the change with a number, if it is an increment.
    pub(crate) fn record(&mut self, number: u64, change: &Change<'_>) {
        let (kind, member, by) = match change {
            Change::Increment { at, by, .. } => match at.field {
                None => (CounterKind::String, &[][..], by),
                Some(field) => (CounterKind::Field, &field[..], by),
            },
            Change::Part {
                change: AnyChange::SortedSet(ScoreChange::Increment { member, by, .. }),
                ..
            } => (CounterKind::Score, &member[..], by),
            _ => return,
        };

        let key = change.key();
        self.push(&RunAmount {
            number,
            counter: CounterName { kind, key, member },
            by: by.clone(),
        });
    }

    pub(super) fn push(
        &mut self,
        RunAmount {
            number,
            counter,
            by,
        }: &RunAmount<'_>,
    ) {
        let bytes = &mut self.0;
        if bytes.is_empty() {
            bytes.reserve(USUAL_SIZE);
        }
        varint::write(bytes, *number);
        bytes.push(counter.kind as u8);
        for name in [counter.key, counter.member] {
            varint::write(bytes, name.len() as u64);
            bytes.extend_from_slice(name);
        }
        by.pack(bytes);
    }

    /// Decodes the increments. Stops at corrupt bytes.
    pub(crate) fn iter(&self) -> impl Iterator<Item = RunAmount<'_>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let number = varint::read(&mut rest)?;
            let counter = CounterName {
                kind: CounterKind::of(*rest.split_off_first()?)?,
                key: take_name(&mut rest)?,
                member: take_name(&mut rest)?,
            };
            let by = Number::unpack(&mut rest);
            Some(RunAmount {
                number,
                counter,
                by,
            })
        })
    }

    /// Returns the size of the encoding, in bytes.
    pub(super) const fn size(&self) -> usize {
        self.0.len()
    }
}

fn take_name<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(varint::read(bytes)?).ok()?;
    bytes.split_off(..length)
}
