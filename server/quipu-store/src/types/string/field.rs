//! The packed integers of `BITFIELD`.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::bits::with_bit;

/// The behaviour of `BITFIELD` if a number does not fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

/// The subcommand of a `BITFIELD` operation: `GET`, `SET` or `INCRBY`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FieldAction {
    Get,
    Set(i64),
    Add(i64),
}

/// An operation of `BITFIELD` on one number. Frames contain it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BitField {
    pub(crate) action: FieldAction,
    pub(crate) overflow: Overflow,
    pub(crate) is_signed: bool,
    /// The position of the number's first bit.
    pub(crate) from: u32,
    /// The number of its bits, from 1 to 64.
    pub(crate) width: u8,
}

impl BitField {
    /// Returns the operation that sets one bit.
    pub(crate) fn of_bit(at: u32, is_one: bool) -> Self {
        let action = FieldAction::Set(is_one.into());
        Self {
            action,
            overflow: Overflow::Wrap,
            is_signed: false,
            from: at,
            width: 1,
        }
    }

    /// Returns the range of the string's bytes that hold the number.
    pub(crate) fn bytes(&self) -> Range<usize> {
        let first = (self.from / 8) as usize;
        first..first + self.bits().end.div_ceil(8)
    }

    /// Returns true if two numbers have a bit in common.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        let (first, second) = if self.from <= other.from {
            (self, other)
        } else {
            (other, self)
        };
        second.from - first.from < u32::from(first.width)
    }

    /// Runs the operation, and returns its reply, or `None` on an overflow with [`Overflow::Fail`]. `part` begins
    /// with the first of the number's [bytes](Self::bytes). Bits after its end read as 0, and are not written.
    pub(crate) fn run(&self, part: &mut [u8]) -> Option<i64> {
        let old = self.read(part);
        let wanted = match self.action {
            FieldAction::Get => return i64::try_from(old).ok(),
            FieldAction::Set(value) if self.is_signed => value.into(),
            // Redis reinterprets a negative value as unsigned.
            FieldAction::Set(value) => value.cast_unsigned().into(),
            FieldAction::Add(by) => old + i128::from(by),
        };

        let (min, max) = self.bounds();
        let new = match self.overflow {
            _ if (min..=max).contains(&wanted) => wanted,
            Overflow::Wrap => wanted,
            Overflow::Saturate => wanted.clamp(min, max),
            Overflow::Fail => return None,
        };
        self.write(part, new);

        let reply = if matches!(self.action, FieldAction::Set(_)) {
            old
        } else {
            self.read(part)
        };
        i64::try_from(reply).ok()
    }

    /// Returns the range of the number's bits, counted from its first byte. The width is clamped, because a
    /// corrupt frame can have any.
    fn bits(&self) -> Range<usize> {
        let first = (self.from % 8) as usize;
        first..first + usize::from(self.width.clamp(1, 64))
    }

    /// Returns the lowest and the highest number that fit.
    fn bounds(&self) -> (i128, i128) {
        let size = 1_i128 << self.bits().len();
        if self.is_signed {
            (-size / 2, size / 2 - 1)
        } else {
            (0, size - 1)
        }
    }

    fn read(&self, part: &[u8]) -> i128 {
        let bit = |at: usize| part.get(at / 8).map_or(0, |byte| byte >> (7 - at % 8) & 1);
        let number = self
            .bits()
            .fold(0_i128, |number, at| number << 1 | i128::from(bit(at)));
        if self.is_signed && number > self.bounds().1 {
            number - (1 << self.bits().len())
        } else {
            number
        }
    }

    fn write(&self, part: &mut [u8], number: i128) {
        for (shift, at) in self.bits().rev().enumerate() {
            if let Some(byte) = part.get_mut(at / 8) {
                *byte = with_bit(*byte, at, number >> shift & 1 == 1);
            }
        }
    }
}
