//! The identifier of a list item. It sorts between the identifiers of its neighbours, so removed items need no
//! tombstones.
//!
//! A position is a path of segments. The items that one replica inserts next to its own items form one **run**. A
//! segment has the rank of a run among its neighbours, the name of the run (the dot of its first item), and a [`Way`]
//! within the run. An item that cannot continue a neighbouring run starts a new run, between two runs or one level
//! below its left neighbour. Positions are sorted lexicographically by segment; a path comes before the paths of which
//! it is a prefix.
//!
//! ```text
//! alice writes a b c         a = (0, alice:1, -)   b = (0, alice:1, R)   c = (0, alice:1, RR)
//! bob puts X between a, b    X = (0, alice:1, -)(0, bob:1, -)
//! carol puts Z at the end    Z = (256, carol:1, -)
//! ```
//!
//! *Interleaving.* Concurrent runs at one index get the same rank and are sorted as wholes, by their names.
//! So items of two replicas never alternate, typed forwards or backwards. If a **second** replica continues a
//! run at its front or end, it starts a new run with a rank further out, and a concurrent run of a third
//! replica may end up between the two.
//!
//! *Cost.* A run stays in one segment while its author inserts forwards, backwards, or inwards (each item
//! between the last two). Other items get runs of their own between their neighbours. [`room`] chooses the
//! ranks so that the gap between two runs lasts for thousands of insertions with a pattern. Without a pattern,
//! each insertion takes one or two bits of the gap. When it is used up, the next run goes one segment deeper.
//!
//! Paths with a common prefix share it in memory and on the wire, so a list of n items takes O(n) at any depth. Two
//! positions at depth d are compared in O(log d). Only a delta has to contain the whole path of its item.
//!
//! *Limit.* An item in the middle of another replica's run goes one segment deeper. This cannot be avoided: two
//! replicas may start runs in one gap at the same time, and their items must not be mixed. So all items of a
//! run share its name, and whatever is between two of them needs this name, too. If n runs are each inserted
//! into the middle of the one before, the last path has n names.
//!
//! *Source:* the runs follow Weidner and Kleppmann, *The Art of the Fugue*, 2023; the ranks follow Logoot (Weiss, Urso
//! and Molli, 2009); the search for a common prefix follows Myers, *An applicative random-access stack*, 1983.

mod room;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};

use xxhash_rust::xxh3::xxh3_128;

use super::ItemId;
use crate::{Dot, ReplicaId};

/// The maximum number of steps of a [`Way`]. The steps and two bits for the sides are encoded in one `u64`.
const MAX_STEPS: u64 = (1 << 62) - 1;

/// The largest rank. All ranks are far from the limits of their type, so that distances between them fit.
const MAX_RANK: i64 = 1 << 62;

/// The position of an item in its list.
#[derive(Clone)]
pub(crate) struct Position(Arc<Path>);

/// A path of segments, linked from its end.
struct Path {
    last: Segment,
    /// The path without the last segment, if there is more than one.
    rest: Option<Position>,
    /// A jump pointer to a shorter prefix of the path. The prefix's depth depends only on the path's own depth.
    jump: Option<Position>,
    depth: u32,
    /// The digest of the path. Different paths almost certainly have different digests.
    digest: u128,
}

/// One step of a path: a run among its neighbours, and an offset in the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Segment {
    /// Orders the run among the runs with the same prefix. Runs of equal rank are ordered by `run`.
    rank: i64,
    /// The name of the run: the dot of its first item.
    run: Dot,
    way: Way,
    /// The item's dot counter, relative to the dot that names the run. It distinguishes a new item from a removed item
    /// that was at the same index. The first item of a run needs no such number, and stores a hint for [`room`] here
    /// instead.
    number: u64,
}

/// The route from the first item of a run to another item. Each step goes to the left or right of the previous item.
/// All odd steps go to the same side, and so do all even steps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Way {
    steps: u64,
    /// The side of the first, third, fifth ... step.
    odd: Side,
    /// The side of the second, fourth, sixth ... step.
    even: Side,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Side {
    #[default]
    Left,
    Right,
}

impl Position {
    /// The position of the item that the change `dot` inserts between two neighbours. `None` if a rank would
    /// overflow, which takes about 2^54 new runs at one end.
    pub(crate) fn between(left: Option<&Self>, right: Option<&Self>, dot: Dot) -> Option<Self> {
        let fits = |new: &Self| {
            left.is_none_or(|left| left < new) && right.is_none_or(|right| new < right)
        };
        let continue_run = |neighbour: Option<&Self>, other: Option<&Self>, side| {
            let neighbour =
                neighbour.filter(|neighbour| !neighbour.has_newer_neighbour_run(other))?;
            neighbour.next_in_run(dot, side).filter(fits)
        };

        // Continue the run of a neighbour if that is possible. Otherwise start a new run.
        continue_run(left, right, Side::Right)
            .or_else(|| continue_run(right, left, Side::Left))
            .or_else(|| Self::new_run(left, right, dot))
    }

    /// True if [`Position::between`] succeeds for every dot.
    pub(super) fn has_room_between(left: Option<&Self>, right: Option<&Self>) -> bool {
        right.is_none_or(|next| Self::new_run(left, right, next.0.last.run).is_some())
    }

    /// True if this item is the first of its run, and the neighbour `other` is in a run at the same depth that another
    /// replica started later. The next item then starts a new run. If it continued this run, a third replica that
    /// inserts between the two items would have to go a segment deeper.
    fn has_newer_neighbour_run(&self, other: Option<&Self>) -> bool {
        let last = self.0.last;
        let depth = self.0.depth - 1;
        let is_newer =
            |other: &Segment| other.run.replica != last.run.replica && room::is_newer(other, &last);
        other.is_some_and(|other| {
            other.segment(depth).is_some_and(is_newer) && self.common_prefix_len(other) == depth
        })
    }

    /// The position on this `side` of `self` within its last run. Returns `None` if the run belongs to another replica,
    /// if `dot` is not newer than the run, or if the step does not follow the pattern of its [`Way`].
    fn next_in_run(&self, dot: Dot, side: Side) -> Option<Self> {
        let last = self.0.last;
        let number = dot.counter.get().checked_sub(last.run.counter.get())?;
        if number == 0 || last.run.replica != dot.replica {
            return None;
        }

        Some(Self::new(
            self.0.rest.clone(),
            Segment {
                way: last.way.with_step(side)?,
                number,
                ..last
            },
        ))
    }

    /// The position of the first item of a new run, at the smallest depth that has a free rank.
    fn new_run(left: Option<&Self>, right: Option<&Self>, dot: Dot) -> Option<Self> {
        let common = left
            .zip(right)
            .map_or(0, |(left, right)| left.common_prefix_len(right));
        let segment_in = |path: Option<&Self>, depth| path?.segment(depth).copied();

        // Finds the first depth, from this one on, that has a free rank after the segment of `left`.
        let after = |depth: u32| {
            (depth..).find_map(|depth| {
                let found = match segment_in(left, depth) {
                    Some(last) => room::after(&last, depth)?,
                    None => (0, 0),
                };
                Some((depth, found))
            })
        };

        let (depth, (rank, number)) = match (segment_in(left, common), segment_in(right, common)) {
            (None, Some(next)) => (common, room::before(&next, common)?),
            (Some(last), Some(next)) => match room::between(&last, &next) {
                Some(found) => (common, found),
                None => after(common + 1)?,
            },
            (_, None) => after(common)?,
        };

        // The segments above that depth are copied from a neighbour.
        let neighbour = left.filter(|left| left.0.depth >= depth).or(right);
        let rest = match neighbour {
            Some(path) if depth > 0 => Some(path.prefix(depth).clone()),
            _ => None,
        };
        Some(Self::new(
            rest,
            Segment {
                rank,
                run: dot,
                way: Way::default(),
                number,
            },
        ))
    }

    /// The path `rest` with one more segment.
    fn new(rest: Option<Self>, last: Segment) -> Self {
        let depth = |path: Option<&Self>| path.map_or(0, |path| path.0.depth);

        // Two consecutive jumps of equal length combine into one, so `prefix` takes O(log d) steps.
        let jump = rest.as_ref().and_then(|rest| {
            let far = rest.0.jump.as_ref();
            let farther = far.and_then(|far| far.0.jump.as_ref());
            let are_equal_jumps = rest.0.depth - depth(far) == depth(far) - depth(farther);
            if are_equal_jumps { farther } else { Some(rest) }.cloned()
        });

        let digest = last.digest(rest.as_ref().map_or(0, |rest| rest.0.digest));
        let depth = depth(rest.as_ref()) + 1;
        Self(Arc::new(Path {
            last,
            rest,
            jump,
            depth,
            digest,
        }))
    }

    /// The first `depth` segments. The path must have as many, and `depth` must be at least 1.
    fn prefix(&self, depth: u32) -> &Self {
        let mut path = self;
        while path.0.depth > depth {
            let jump = path.0.jump.as_ref().filter(|jump| jump.0.depth >= depth);
            let Some(shorter) = jump.or(path.0.rest.as_ref()) else {
                break;
            };
            path = shorter;
        }
        path
    }

    /// The segment with the index `depth`, counted from 0, or `None` if the path is too short.
    fn segment(&self, depth: u32) -> Option<&Segment> {
        (depth < self.0.depth).then(|| &self.prefix(depth + 1).0.last)
    }

    /// The length of the common prefix of both paths, in segments.
    pub(super) fn common_prefix_len(&self, other: &Self) -> u32 {
        let depth = self.0.depth.min(other.0.depth);
        let mut one = self.prefix(depth);
        let mut other = other.prefix(depth);
        if one == other {
            return depth;
        }

        // From here on, both paths have the same length and differ.
        loop {
            let jumps = one.0.jump.as_ref().zip(other.0.jump.as_ref());
            let rests = one.0.rest.as_ref().zip(other.0.rest.as_ref());
            let differ = |pair: &(&Self, &Self)| pair.0 != pair.1;
            let Some(shorter) = jumps.filter(differ).or(rests.filter(differ)) else {
                return one.0.depth - 1;
            };
            (one, other) = shorter;
        }
    }

    /// All segments, from the first.
    pub(super) fn segments(&self) -> Vec<Segment> {
        let paths = core::iter::successors(Some(self), |path| path.0.rest.as_ref());
        let mut segments: Vec<Segment> = paths.map(|path| path.0.last).collect();
        segments.reverse();
        segments
    }

    /// Returns an equal position that shares the memory of its common prefix with `other`.
    pub(super) fn sharing_prefix_with(&self, other: &Self) -> Self {
        let common = self.common_prefix_len(other);
        let rest = (common > 0).then(|| other.prefix(common).clone());
        let more = self.segments().into_iter().skip(common as usize);
        more.fold(rest, |rest, segment| Some(Self::new(rest, segment)))
            .unwrap_or_else(|| self.clone())
    }

    /// The id of the item that was inserted here. Moves store it, so the digest is part of the encoding.
    ///
    /// The dot of the insertion cannot serve as the id, because positions in the legacy format do not contain it.
    pub(super) fn item_id(&self) -> ItemId {
        ItemId((self.0.digest >> 64) as u64)
    }

    /// The replica that made this position.
    pub(super) fn author(&self) -> ReplicaId {
        self.0.last.run.replica
    }

    pub(super) fn depth(&self) -> u32 {
        self.0.depth
    }
}

impl Segment {
    /// The digest of a path that ends in this segment. `rest` is the digest of the path before it.
    fn digest(&self, rest: u128) -> u128 {
        let sides =
            u64::from(self.way.odd == Side::Right) << 1 | u64::from(self.way.even == Side::Right);
        let replica = self.run.replica;
        let words = [
            rest,
            replica.node.word(),
            u128::from(replica.incarnation) << 64 | u128::from(self.run.counter.get()),
            u128::from(self.rank.cast_unsigned()) << 64 | u128::from(self.number),
            u128::from(self.way.steps) << 64 | u128::from(sides),
        ];
        let mut bytes = [0; 16 * 5];
        for (part, word) in bytes.as_chunks_mut::<16>().0.iter_mut().zip(words) {
            part.copy_from_slice(&word.to_le_bytes());
        }
        xxh3_128(&bytes)
    }
}

impl Way {
    /// The way with one more step, or `None` if the step breaks the pattern or exceeds [`MAX_STEPS`].
    fn with_step(self, side: Side) -> Option<Self> {
        let steps = self.steps + 1;
        match self.steps {
            MAX_STEPS => None,
            0 => Some(Self {
                steps,
                odd: side,
                ..self
            }),
            1 => Some(Self {
                steps,
                even: side,
                ..self
            }),
            _ => (self.side(steps) == side).then_some(Self { steps, ..self }),
        }
    }

    /// The side of the step with this number, counted from 1.
    fn side(self, step: u64) -> Side {
        if step % 2 == 1 { self.odd } else { self.even }
    }
}

impl Ord for Way {
    /// Orders ways like an in-order traversal: a way comes after its extensions to the left, and before those to the
    /// right.
    fn cmp(&self, other: &Self) -> Ordering {
        let common = self.steps.min(other.steps);
        let beyond = |way: &Self| (way.steps > common).then(|| way.side(common + 1));
        let sides = (1..=common.min(2)).map(|step| self.side(step).cmp(&other.side(step)));
        sides.fold(Ordering::Equal, Ordering::then).then_with(|| {
            match (beyond(self), beyond(other)) {
                (Some(Side::Right), _) | (_, Some(Side::Left)) => Ordering::Greater,
                (Some(Side::Left), _) | (_, Some(Side::Right)) => Ordering::Less,
                (None, None) => Ordering::Equal,
            }
        })
    }
}

impl PartialOrd for Way {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Position {
    fn cmp(&self, other: &Self) -> Ordering {
        if self == other {
            return Ordering::Equal;
        }
        if self.0.rest == other.0.rest {
            return self.0.last.cmp(&other.0.last);
        }

        let common = self.common_prefix_len(other);
        self.segment(common).cmp(&other.segment(common))
    }
}

impl PartialOrd for Position {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Position {
    fn eq(&self, other: &Self) -> bool {
        self.0.digest == other.0.digest
    }
}

impl Eq for Position {}

impl Hash for Position {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.digest.hash(state);
    }
}

impl fmt::Debug for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.segments()).finish()
    }
}

impl Drop for Path {
    /// Frees a long path in a loop, because recursion might overflow the stack.
    fn drop(&mut self) {
        let mut rest = self.rest.take();
        while let Some(mut path) = rest.and_then(|Position(path)| Arc::into_inner(path)) {
            rest = path.rest.take();
        }
    }
}

#[cfg(feature = "serde")]
pub(super) mod wire {
    use alloc::vec::Vec;
    use core::fmt;

    use serde::Serialize;

    use super::{MAX_RANK, MAX_STEPS, Position, Segment, Side, Way};
    use crate::Dot;

    /// A prefix-compressed position: the number of segments that it shares with the previous position in the list, and
    /// the remaining segments.
    #[derive(Debug, Serialize)]
    #[cfg_attr(test, derive(serde::Deserialize))]
    pub(crate) struct Written(pub(crate) u32, pub(crate) Vec<WrittenSegment>);

    /// An encoded segment, as three fields:
    /// - The rank and name of the run. The first encoded segment has `None` if the previous position has the same run
    ///   at that depth.
    /// - The way: four times its steps, plus a bit for each side.
    /// - The segment's `number`.
    pub(crate) type WrittenSegment = (Option<(i64, Dot)>, u64, u64);

    /// The reason why an encoded position is invalid.
    #[derive(Debug, PartialEq, Eq)]
    pub(crate) enum InvalidPosition {
        MissingPrefix,
        MissingRun,
        InvalidWay,
        RankOutOfRange,
        Empty,
    }

    impl fmt::Display for InvalidPosition {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(match self {
                Self::MissingPrefix => "a position continues segments that do not exist",
                Self::MissingRun => "a segment has no run",
                Self::InvalidWay => "a way has sides without steps",
                Self::RankOutOfRange => "a rank is out of range",
                Self::Empty => "a position has no segments",
            })
        }
    }

    impl Position {
        /// Encodes this position relative to the one before it.
        pub(in super::super) fn encode(&self, before: Option<&Self>) -> Written {
            let common = before.map_or(0, |before| before.common_prefix_len(self));
            let mut previous_run = before
                .and_then(|before| before.segment(common))
                .map(Segment::rank_and_run);

            let segments = self.segments().into_iter().skip(common as usize);
            let written = segments.map(|segment| {
                let run =
                    Some(segment.rank_and_run()).filter(|run| previous_run.take() != Some(*run));
                (run, segment.way.encode(), segment.number)
            });
            Written(common, written.collect())
        }

        /// Decodes a position relative to the one before it.
        pub(in super::super) fn decode(
            written: Written,
            before: Option<&Self>,
        ) -> Result<Self, InvalidPosition> {
            let Written(common, segments) = written;
            let mut path = match before {
                _ if common == 0 => None,
                Some(before) if before.depth() >= common => Some(before.prefix(common).clone()),
                _ => return Err(InvalidPosition::MissingPrefix),
            };

            let mut previous_run = before
                .and_then(|before| before.segment(common))
                .map(Segment::rank_and_run);

            for (run, way, number) in segments {
                let (rank, run) = run
                    .or(previous_run.take())
                    .ok_or(InvalidPosition::MissingRun)?;
                previous_run = None;
                let way = Way::decode(way).ok_or(InvalidPosition::InvalidWay)?;
                if !(-MAX_RANK..=MAX_RANK).contains(&rank) {
                    return Err(InvalidPosition::RankOutOfRange);
                }
                path = Some(Self::new(
                    path,
                    Segment {
                        rank,
                        run,
                        way,
                        number,
                    },
                ));
            }
            path.ok_or(InvalidPosition::Empty)
        }
    }

    impl Segment {
        fn rank_and_run(&self) -> (i64, Dot) {
            (self.rank, self.run)
        }
    }

    impl Way {
        fn encode(self) -> u64 {
            self.steps << 2
                | u64::from(self.odd == Side::Right) << 1
                | u64::from(self.even == Side::Right)
        }

        fn decode(written: u64) -> Option<Self> {
            let side = |bit: u64| {
                if written & bit == 0 {
                    Side::Left
                } else {
                    Side::Right
                }
            };
            let way = Self {
                steps: written >> 2,
                odd: side(2),
                even: side(1),
            };

            // A side that no step uses must have its default, so that each way has one encoding.
            let odd_is_valid = way.steps >= 1 || way.odd == Side::Left;
            let even_is_valid = way.steps >= 2 || way.even == Side::Left;
            (way.steps <= MAX_STEPS && odd_is_valid && even_is_valid).then_some(way)
        }
    }
}

#[cfg(test)]
mod tests;
