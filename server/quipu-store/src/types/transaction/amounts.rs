//! The increments of one run of a transaction and the times of its writes, encoded in one allocation.
//!
//! Frames do not contain this encoding. Each site derives it from the changes that precede the transaction's id.

use serde::{Deserialize, Serialize};

use crate::number::Number;
use crate::types::string::expiry::FieldChange;
use crate::types::string::value::clock;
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
    pub(super) const fn has_member(self) -> bool {
        !matches!(self, Self::String)
    }
}

/// The bit of a [tag](RunAmount::tag) that is set for a write.
const WRITE: u8 = 4;

/// The value to which an increment adds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CounterName<'a> {
    pub(crate) kind: CounterKind,
    pub(crate) key: &'a [u8],
    /// The field or the member. Empty for a string.
    pub(crate) member: &'a [u8],
}

/// One increment or write of a run.
pub(crate) struct RunAmount<'a> {
    /// The number of its change.
    pub(crate) number: u64,
    pub(crate) counter: CounterName<'a>,
    /// The amount of an increment, or the time of a write in milliseconds.
    pub(crate) by: Number,
    pub(crate) is_write: bool,
}

impl RunAmount<'_> {
    /// Encodes the kind of the value, and whether it is written.
    pub(super) const fn tag(&self) -> u8 {
        self.counter.kind as u8 | if self.is_write { WRITE } else { 0 }
    }

    pub(super) fn decode_tag(tag: u8) -> Option<(CounterKind, bool)> {
        let kinds = [CounterKind::String, CounterKind::Field, CounterKind::Score];
        Some((*kinds.get(usize::from(tag & !WRITE))?, tag & WRITE != 0))
    }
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
            is_write: false,
        });
    }

    /// Adds the change with a number, if it writes strings, fields or scores.
    pub(crate) fn record_writes(&mut self, number: u64, change: &Change<'_>) {
        let key = change.key();
        let mut add = |kind, member: &[u8], time: u64| {
            self.push(&RunAmount {
                number,
                counter: CounterName { kind, key, member },
                by: clock(time).cast_signed().into(),
                is_write: true,
            });
        };

        match change {
            Change::Write { at, time, .. } => match at.field {
                None => add(CounterKind::String, &[], *time),
                Some(field) => add(CounterKind::Field, field, *time),
            },
            Change::Field {
                field,
                change: FieldChange::Write { time, .. },
                ..
            } => add(CounterKind::Field, field, *time),
            Change::WriteFields { time, fields, .. } => {
                for (field, _) in fields {
                    add(CounterKind::Field, field, *time);
                }
            }
            Change::Part {
                change: AnyChange::SortedSet(ScoreChange::Write { time, scores, .. }),
                ..
            } => {
                for (member, _) in scores {
                    add(CounterKind::Score, member, *time);
                }
            }
            _ => {}
        }
    }

    pub(super) fn push(&mut self, amount: &RunAmount<'_>) {
        let RunAmount {
            number,
            counter,
            by,
            ..
        } = amount;
        let bytes = &mut self.0;
        if bytes.is_empty() {
            bytes.reserve(USUAL_SIZE);
        }
        varint::write(bytes, *number);
        bytes.push(amount.tag());
        for name in [counter.key, counter.member] {
            varint::write(bytes, name.len() as u64);
            bytes.extend_from_slice(name);
        }
        by.pack(bytes);
    }

    pub(crate) fn increments(&self) -> impl Iterator<Item = RunAmount<'_>> {
        self.iter().filter(|it| !it.is_write)
    }

    /// Decodes the increments and the writes. Stops at corrupt bytes.
    pub(crate) fn iter(&self) -> impl Iterator<Item = RunAmount<'_>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let number = varint::read(&mut rest)?;
            let (kind, is_write) = RunAmount::decode_tag(*rest.split_off_first()?)?;
            let counter = CounterName {
                kind,
                key: take_name(&mut rest)?,
                member: take_name(&mut rest)?,
            };
            let by = Number::unpack(&mut rest);
            Some(RunAmount {
                number,
                counter,
                by,
                is_write,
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
