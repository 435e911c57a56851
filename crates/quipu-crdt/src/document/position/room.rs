//! The rank of a new run among its neighbours.
//!
//! Ranks are whole numbers, so a gap between two of them can be used up. Each new run leaves the larger part of
//! its gap on the side where the next item is expected, because the last insertions there had a pattern: items in
//! a row, or each between the last two, or in the middle of the list. The smaller part shrinks as more of these
//! guesses are right, as in arithmetic coding. So n insertions at one index, by whomever, use about log n bits of
//! the gap if they have a pattern, and one or two bits each if they have none.

use super::{MAX_RANK, Segment, Side};

/// The distance of a new run from the first or last one of a list. Most lists only grow at their ends, and short
/// ranks take fewer bytes.
const OUTER: i64 = 1 << 8;

/// The same for runs below an item. Others have inserted there, and will do so again.
const INNER: i64 = 1 << 24;

/// The largest [`Habit::trust`].
const MAX_TRUST: u64 = 15;

/// The largest [`Habit::age`] that can be stored.
const MAX_AGE: u64 = u64::MAX >> 12;

/// The pattern of the insertions that led to a run. It is stored as the `number` of the run's first item, which
/// needs none to be unique. Runs of older programs, and most of those at an end, have the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Habit {
    /// Larger than that of both neighbours, except at an end. Of two neighbours, the one with the larger age came
    /// later.
    age: u64,
    /// The number of bits by which the smaller part of the gap is less than half of it.
    trust: u64,
    /// The side of the newer neighbour on which this run was inserted, then that of this neighbour, and so on,
    /// from the lowest bit: 1 for the right side.
    sides: u8,
}

/// The rank and number of a run between two others, or `None` if no rank is free.
pub(super) fn between(left: &Segment, right: &Segment) -> Option<(i64, u64)> {
    let gap = right.rank.abs_diff(left.rank);
    if gap <= 1 {
        return None;
    }

    let habit = Habit::between(Habit::of(left), Habit::of(right));
    let part = (gap >> (habit.trust + 1)).max(1);
    let rank = match habit.next() {
        Side::Right => left.rank.checked_add_unsigned(part),
        Side::Left => right.rank.checked_sub_unsigned(part),
    };
    rank.map(|rank| (rank, habit.number()))
}

/// The rank and number of a run after the last one, or `None` if no rank is free.
pub(super) fn after(last: &Segment, depth: u32) -> Option<(i64, u64)> {
    beyond(last.rank, depth).map(|rank| (rank, Habit::of(last).at_the_end().number()))
}

/// The rank and number of a run before the first one, or `None` if no rank is free.
pub(super) fn before(first: &Segment, depth: u32) -> Option<(i64, u64)> {
    beyond(first.rank.checked_neg()?, depth)
        .map(|rank| (-rank, Habit::of(first).at_the_end().number()))
}

/// A rank above `rank`: one step further, but at most half of the way to [`MAX_RANK`].
fn beyond(rank: i64, depth: u32) -> Option<i64> {
    let step = if depth == 0 { OUTER } else { INNER };
    let room = MAX_RANK.checked_sub(rank).filter(|room| *room > 0)?;
    Some(rank + step.min(room - room / 2))
}

/// True if `one` was inserted after `other`, as far as the two tell. `other` must have the only item of its run.
pub(super) fn is_newer(one: &Segment, other: &Segment) -> bool {
    other.way.steps == 0 && Habit::of(one).age > Habit::of(other).age
}

impl Habit {
    fn between(left: Self, right: Self) -> Self {
        let (newer, side) = if left.age >= right.age {
            (left, Side::Right)
        } else {
            (right, Side::Left)
        };
        let age = (newer.age + 1).min(MAX_AGE);

        // Trust grows by 1 when the number of right guesses has doubled.
        let is_double = age & ((1 << newer.trust) - 1) == 0;
        let trust = if newer.next() == side {
            newer.trust + u64::from(is_double)
        } else {
            0
        };

        Self {
            age,
            trust: trust.min(MAX_TRUST),
            sides: newer.sides << 1 | u8::from(side == Side::Right),
        }
    }

    /// The habit of a run at an end, beside one with this habit. It is no older.
    fn at_the_end(self) -> Self {
        Self {
            age: self.age,
            ..Self::default()
        }
    }

    /// The side of this run on which the next item is expected: the one that followed the longest repetition of
    /// the last sides.
    fn next(self) -> Side {
        let repeated = |period: &u32| {
            let differ = self.sides ^ (self.sides >> period);
            (differ | 1 << (u8::BITS - period)).trailing_zeros()
        };
        let period = (1..u8::BITS).rev().max_by_key(repeated).unwrap_or(1);
        if self.sides >> (period - 1) & 1 == 0 {
            Side::Left
        } else {
            Side::Right
        }
    }

    fn of(segment: &Segment) -> Self {
        let number = if segment.way.steps == 0 {
            segment.number
        } else {
            0
        };
        Self {
            age: number >> 12,
            trust: number >> 8 & MAX_TRUST,
            sides: number.to_le_bytes()[0],
        }
    }

    fn number(self) -> u64 {
        self.age << 12 | self.trust << 8 | u64::from(self.sides)
    }
}
