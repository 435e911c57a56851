//! The *rank* of a new run in a document's list: the number that orders it among its neighbours.
//!
//! Ranks are integers, so the gap between two ranks can be used up. Each new run predicts from the recent insertions on
//! which side the next item will go, and leaves the larger part of its gap there. It recognises items in a row, each
//! item between the last two, and insertions in the middle of the list. The more predictions are right, the less it
//! leaves on the other side, as in arithmetic coding. So n insertions at one index, by any replicas, use about log n
//! bits of the gap if they follow a pattern, and one or two bits each otherwise.
//!
//! The functions return the `rank` and the `number` of the new run's [`Segment`]. The number holds an encoded
//! [`InsertionPattern`].

use super::{MAX_RANK, Segment, Side};

/// The distance of a new run from the first or last one of a list. Most lists only grow at their ends, and short
/// ranks take fewer bytes.
const TOP_LEVEL_STEP: i64 = 1 << 8;

/// Like [`TOP_LEVEL_STEP`], for runs below an item, whose positions extend the path of that item. It is larger, because
/// further insertions there are likely.
const NESTED_STEP: i64 = 1 << 24;

/// The largest [`InsertionPattern::confidence`].
const MAX_CONFIDENCE: u64 = 15;

/// The largest [`InsertionPattern::age`] that can be stored. The other fields take the lowest 12 bits.
const MAX_AGE: u64 = u64::MAX >> 12;

/// The pattern of the insertions that led to a run. It is stored in the `number` field of the run's first item, which
/// is unique without a number. Runs that were stored without a pattern, and most runs at an end of the list, have the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct InsertionPattern {
    /// A logical timestamp: larger than the ages of both neighbours, except at an end. Of two neighbours, the run with
    /// the larger age was inserted later.
    age: u64,
    /// The confidence in the prediction. The unexpected side gets half of the gap, divided by 2^`confidence`.
    confidence: u64,
    /// The history of insertion sides, newest in the lowest bit; 1 means right. Bit 0 is the side of its newer
    /// neighbour on which this run was inserted. The higher bits are that neighbour's history.
    sides: u8,
}

/// The rank and number of a run between two others, or `None` if no rank is free.
pub(super) fn between(left: &Segment, right: &Segment) -> Option<(i64, u64)> {
    let gap = right.rank.abs_diff(left.rank);
    if gap <= 1 {
        return None;
    }

    let pattern =
        InsertionPattern::between(InsertionPattern::of(left), InsertionPattern::of(right));
    let part = (gap >> (pattern.confidence + 1)).max(1);
    let rank = match pattern.predicted_side() {
        Side::Right => left.rank.checked_add_unsigned(part),
        Side::Left => right.rank.checked_sub_unsigned(part),
    };
    rank.map(|rank| (rank, pattern.to_number()))
}

/// The rank and number of a run after the last one, or `None` if no rank is free.
pub(super) fn after(last: &Segment, depth: u32) -> Option<(i64, u64)> {
    beyond(last.rank, depth).map(|rank| (rank, InsertionPattern::of(last).at_the_end().to_number()))
}

/// The rank and number of a run before the first one, or `None` if no rank is free.
pub(super) fn before(first: &Segment, depth: u32) -> Option<(i64, u64)> {
    beyond(first.rank.checked_neg()?, depth)
        .map(|rank| (-rank, InsertionPattern::of(first).at_the_end().to_number()))
}

/// A rank above `rank`: one step further, but at most half of the way to [`MAX_RANK`].
fn beyond(rank: i64, depth: u32) -> Option<i64> {
    let step = if depth == 0 {
        TOP_LEVEL_STEP
    } else {
        NESTED_STEP
    };
    let room = MAX_RANK.checked_sub(rank).filter(|room| *room > 0)?;
    Some(rank + step.min(room - room / 2))
}

/// True if `other` is the first item of its run, and the stored ages show that `one` was inserted after it.
pub(super) fn is_newer(one: &Segment, other: &Segment) -> bool {
    other.way.steps == 0 && InsertionPattern::of(one).age > InsertionPattern::of(other).age
}

impl InsertionPattern {
    /// The pattern of a run that is inserted between runs with these patterns.
    fn between(left: Self, right: Self) -> Self {
        let (newer, side) = if left.age >= right.age {
            (left, Side::Right)
        } else {
            (right, Side::Left)
        };
        let age = (newer.age + 1).min(MAX_AGE);

        // A correct prediction raises the confidence only at every 2^`confidence`-th age. A wrong one resets it.
        let may_grow = age & ((1 << newer.confidence) - 1) == 0;
        let confidence = if newer.predicted_side() == side {
            newer.confidence + u64::from(may_grow)
        } else {
            0
        };

        Self {
            age,
            confidence: confidence.min(MAX_CONFIDENCE),
            sides: newer.sides << 1 | u8::from(side == Side::Right),
        }
    }

    /// The pattern of a run at an end of the list, next to a run with the pattern `self`. The age does not increase.
    fn at_the_end(self) -> Self {
        Self {
            age: self.age,
            ..Self::default()
        }
    }

    /// Predicts the side of this run on which the next item goes. It finds the longest earlier repetition of the recent
    /// sides, and returns the side that followed it.
    fn predicted_side(self) -> Side {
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

    /// Decodes the pattern of a segment. Only the first item of a run stores one; other items have the default.
    fn of(segment: &Segment) -> Self {
        let number = if segment.way.steps == 0 {
            segment.number
        } else {
            0
        };
        Self {
            age: number >> 12,
            confidence: number >> 8 & MAX_CONFIDENCE,
            sides: number.to_le_bytes()[0],
        }
    }

    /// Encodes the pattern for the `number` field of a segment.
    fn to_number(self) -> u64 {
        self.age << 12 | self.confidence << 8 | u64::from(self.sides)
    }
}
