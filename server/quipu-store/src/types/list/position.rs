//! Positions of the elements in a list.
//!
//! A position is unique and never changes, so all sites can refer to an element by it, unlike by its index. As in
//! Logoot, it is a path of *steps*, and a new position can always be found between two others.

use std::cmp::Ordering;

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};

use crate::causal::Incarnation;
use crate::collections::{SimplePosition, Write};
use crate::varint::{read, unzigzag, write, zigzag};

// The encodings of a position in a chunk, which packs consecutive elements of a list into one allocation.

/// The previous element's position, with the index increased by one.
const SAME: u8 = 0;
/// The author's next change, at the same time.
const NEXT: u8 = 1;
/// The author's next change. Its time follows.
const LATER: u8 = 2;
/// Another change of the author. Its time and number follow.
const OTHER: u8 = 3;
/// The whole position follows.
const WHOLE: u8 = 4;

/// The gap between the times of two steps, if no neighbour limits it.
const GAP: i64 = 1 << 32;

/// One step of a position. Steps are ordered by their fields, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Step {
    /// For a push, the author's clock in ms, negated at the head, or a value further out if the list already
    /// reaches there. For an insertion, any value between those of the neighbours.
    pub(crate) time: i64,
    /// The [hash](author_hash) of the author.
    pub(crate) author: u32,
    /// The number of the change. Negative at the head.
    pub(crate) number: i64,
    /// The index among the elements of the change.
    pub(crate) index: u32,
}

/// The position of an element: a path of steps, which nearly always has length 1. A path sorts before every
/// longer path that starts with it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct ListPosition {
    pub(crate) first: Step,
    pub(crate) more: Box<[Step]>,
}

/// Returns a hash of the author, which breaks ties between steps with the same time. All sites compute the same one.
pub(crate) fn author_hash(author: ReplicaId) -> u32 {
    let bytes = author
        .node
        .as_str()
        .bytes()
        .chain(author.incarnation.to_le_bytes());
    // FNV-1a
    let hash = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    (hash >> 32) as u32
}

impl Step {
    /// Returns the step for a push at one end of a list. Its time is the clock's, or slightly beyond the
    /// current end if the clock would not sort there.
    pub(crate) fn beyond(
        end: Option<Self>,
        is_head: bool,
        now: i64,
        author: u32,
        number: i64,
    ) -> Self {
        let outwards = if is_head { -1 } else { 1 };
        let new = |time| Self {
            time,
            author,
            number: outwards * number,
            index: 0,
        };

        let Some(end) = end else {
            return new(outwards * now);
        };

        let is_beyond = |step: &Self| if is_head { *step < end } else { *step > end };
        let next = new(end.time.saturating_add(outwards));
        [outwards * now, end.time]
            .map(new)
            .into_iter()
            .find(is_beyond)
            .unwrap_or(next)
    }
}

impl SimplePosition for Step {
    type Position = ListPosition;
    type Last = Option<(Incarnation, Self)>;

    fn of(position: &ListPosition, write: &Write<'_>) -> Option<Self> {
        (write.time == 0 && position.more.is_empty()).then_some(position.first)
    }

    #[inline]
    fn compare(&self, position: &ListPosition) -> Ordering {
        let by_length = if position.more.is_empty() {
            Ordering::Equal
        } else {
            Ordering::Less
        };
        self.cmp(&position.first).then(by_length)
    }

    fn change(&self) -> (u64, u64) {
        (self.number.unsigned_abs(), 0)
    }

    fn pack(self, incarnation: Incarnation, last: &mut Self::Last, bytes: &mut Vec<u8>) -> u8 {
        let previous = last
            .replace((incarnation, self))
            .filter(|last| follows(*last, (incarnation, self)));
        let Some((_, last)) = previous else {
            let numbers = [
                incarnation.into(),
                self.author.into(),
                zigzag(self.time),
                zigzag(self.number),
            ];
            for number in numbers {
                write(bytes, number);
            }
            write(bytes, self.index.into());
            return WHOLE;
        };

        if self.index > 0 {
            return SAME;
        }
        let is_next = self.number == last.number.wrapping_add(1);
        if is_next && self.time == last.time {
            return NEXT;
        }
        write(bytes, self.time.wrapping_sub(last.time).cast_unsigned());
        if is_next {
            return LATER;
        }
        write(bytes, zigzag(self.number.wrapping_sub(last.number)));
        OTHER
    }

    #[expect(
        clippy::inline_always,
        reason = "the loops that skip elements keep the position in registers"
    )]
    #[inline(always)]
    fn unpack(
        encoding: u8,
        previous: &mut Self::Last,
        rest: &mut &[u8],
    ) -> Option<(Incarnation, Self)> {
        if encoding == WHOLE {
            let (whole, after) = unpack_whole(rest)?;
            *rest = after;
            return Some(*previous.insert(whole));
        }

        let (incarnation, step) = previous.as_mut()?;
        match encoding {
            NEXT => {
                step.number = step.number.wrapping_add(1);
                step.index = 0;
            }
            SAME => step.index = step.index.wrapping_add(1),
            LATER | OTHER => {
                step.time = step.time.wrapping_add(read(rest)?.cast_signed());
                let changes = if encoding == LATER {
                    1
                } else {
                    unzigzag(read(rest)?)
                };
                step.number = step.number.wrapping_add(changes);
                step.index = 0;
            }
            _ => return None,
        }
        Some((*incarnation, *step))
    }
}

/// Decodes a position with the encoding [`WHOLE`], and returns it with the bytes after it.
fn unpack_whole(mut bytes: &[u8]) -> Option<((Incarnation, Step), &[u8])> {
    let incarnation = Incarnation::try_from(read(&mut bytes)?).ok()?;
    let author = u32::try_from(read(&mut bytes)?).ok()?;
    let time = unzigzag(read(&mut bytes)?);
    let number = unzigzag(read(&mut bytes)?);
    let index = u32::try_from(read(&mut bytes)?).ok()?;

    let step = Step {
        time,
        author,
        number,
        index,
    };
    Some(((incarnation, step), bytes))
}

/// Returns true if a position can be encoded as a difference to the previous one.
fn follows(
    (incarnation, last): (Incarnation, Step),
    (new_incarnation, new): (Incarnation, Step),
) -> bool {
    let is_next = Step {
        index: last.index.wrapping_add(1),
        ..last
    } == new;
    (incarnation, last.author) == (new_incarnation, new.author) && (is_next || new.index == 0)
}

impl ListPosition {
    /// Returns a position between two neighbours: a sibling of `left` if there is room, and otherwise `left`
    /// with an extra step.
    pub(crate) fn between(left: &Self, right: &Self, author: u32, number: i64) -> Self {
        let mut path = left.path();
        let other = right.path();
        let last = path.len() - 1;

        // Without a common prefix, every path that starts like the left one precedes the right one.
        let has_common_prefix = other.starts_with(&path[..last]);
        let gap = match other.get(last) {
            Some(next) if has_common_prefix => next.time.saturating_sub(path[last].time) / 2,
            _ => GAP,
        };

        if gap > 0 {
            let time = path[last].time.saturating_add(gap);
            path[last] = Step {
                time,
                author,
                number,
                index: 0,
            };
        } else {
            let time = match other.get(path.len()) {
                Some(next) if other.starts_with(&path) => next.time.saturating_sub(GAP),
                _ => 0,
            };
            path.push(Step {
                time,
                author,
                number,
                index: 0,
            });
        }

        Self {
            first: path[0],
            more: path[1..].into(),
        }
    }

    fn path(&self) -> Vec<Step> {
        [&[self.first], &self.more[..]].concat()
    }
}

impl From<Step> for ListPosition {
    fn from(first: Step) -> Self {
        Self {
            first,
            more: Box::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_push_goes_beyond_the_end_whatever_the_clock_says() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut first: Option<Step> = None;
        let mut last: Option<Step> = None;
        for number in 1..10_000 {
            let now = rng.i64(0..50);
            let author = rng.u32(0..3);
            let is_head = rng.bool();
            let end = if is_head { &mut first } else { &mut last };
            let step = Step::beyond(*end, is_head, now, author, number);
            assert!(end.is_none_or(|end| if is_head { step < end } else { step > end }));
            *end = Some(step);
        }
        assert!(first < last);
    }

    #[test]
    fn there_is_a_position_between_any_two_neighbours() {
        for seed in 0..20 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let step = |time, number| {
                ListPosition::from(Step {
                    time,
                    author: 1,
                    number,
                    index: 0,
                })
            };
            let mut all = vec![step(5, 1), step(5, 2), step(7, 3)];
            let mut at = 1;
            for number in 4..2_000 {
                at = match seed {
                    // Always at one index, or between the last two.
                    0 => 1,
                    1 => 2,
                    2 => (at + usize::from(number % 2 == 0)).min(all.len() - 1),
                    _ => rng.usize(1..all.len()),
                };
                let new = ListPosition::between(&all[at - 1], &all[at], rng.u32(0..3), number);
                assert!(all[at - 1] < new && new < all[at], "{all:?} {new:?}");
                all.insert(at, new);
            }
            let longest = all.iter().map(|position| position.more.len()).max();
            assert!(longest < Some(100), "{longest:?}");
        }
    }
}
