//! The times and priorities of assignments, and the flags of nodes.
//!
//! All are stored as [`Assignment::Time`]. Priorities and flags use a reserved range of times.

use core::iter::successors;
use core::ops::Range;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::node::{Assignment, Node};
use crate::{Dot, Overflow, ReplicaId, Writer};

/// The times that encode priorities: five hours of 1970 in Unix milliseconds, and the year 2900 in seconds.
const PRIORITIES: Range<u64> = 0x6_D500_0000..0x6_D600_0000;

/// The times that encode priorities and flags.
const RESERVED: Range<u64> = PRIORITIES.start..PRIORITIES.end + 16;

/// The order of an assignment among concurrent ones. Readers prefer the largest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stamp {
    pub(super) time: Option<u64>,
    /// The same for all values of one write, so that one writer wins all fields of an address.
    pub(super) priority: Option<u64>,
}

/// A rule about [fragments](super::fragments).
#[derive(Clone, Copy)]
pub(super) enum Flag {
    /// The containers and the fields of this node are visible only with their assignments.
    Whole = 0,
    /// This fragment was visible before a rule hid the others, and stays so.
    Kept = 1,
    /// The fields of the root are visible only with their assignments.
    WholeRoot = 2,
}

impl Stamp {
    /// The stamp of a write of several `values`, or of one. A write of more values has the higher priority, because it
    /// may cover all fields of the other. A hash of the replica breaks ties.
    #[inline]
    pub(super) fn new(time: Option<u64>, replica: ReplicaId, values: u64) -> Self {
        const HASH_BITS: u32 = 20;
        const MAX_VALUES: u64 = 15;

        let priority = (values > 1).then(|| {
            let hash = xxh3_64_with_seed(replica.node.as_str().as_bytes(), replica.incarnation);
            PRIORITIES.start + (values.min(MAX_VALUES) << HASH_BITS) + hash % (1 << HASH_BITS)
        });
        let time = time.map(|time| {
            if RESERVED.contains(&time) {
                RESERVED.end
            } else {
                time
            }
        });
        Self { time, priority }
    }

    /// The stamp of a new list item, which cannot conflict with anything.
    pub(super) const fn of_item(self) -> Self {
        Self {
            priority: None,
            ..self
        }
    }
}

impl Flag {
    const fn annotation(self) -> Assignment {
        Assignment::Time(PRIORITIES.end + self as u64)
    }
}

impl Node {
    /// Adds an assignment, and its stamp under the following dots.
    #[inline]
    pub(super) fn add_assignment(
        &mut self,
        writer: &mut Writer<'_>,
        assignment: Assignment,
        stamp: Stamp,
    ) -> Result<(), Overflow> {
        self.assignments.insert(writer.dot()?, assignment);
        for number in [stamp.time, stamp.priority].into_iter().flatten() {
            self.assignments
                .insert(writer.dot()?, Assignment::Time(number));
        }
        Ok(())
    }

    /// Sets a flag under a new dot, so that it survives a concurrent removal of the old one.
    #[inline]
    pub(super) fn set_flag(&mut self, writer: &mut Writer<'_>, flag: Flag) -> Result<(), Overflow> {
        self.clear_flag(writer, flag);

        // Skip a dot if the flag would be read as the stamp of the entry before it.
        let mut dot = writer.dot()?;
        if self
            .assignments
            .iter()
            .any(|(other, _)| next(other) == Some(dot))
        {
            dot = writer.dot()?;
        }
        self.assignments.insert(dot, flag.annotation());
        Ok(())
    }

    #[inline]
    pub(super) fn clear_flag(&mut self, writer: &mut Writer<'_>, flag: Flag) {
        self.remove_entries(writer, &|entry| *entry == flag.annotation());
    }

    #[inline]
    pub(super) fn has_flag(&self, flag: Flag) -> bool {
        self.assignments
            .iter()
            .any(|(_, entry)| *entry == flag.annotation())
    }

    /// The stamp of the assignment under `dot`.
    #[inline]
    pub(super) fn stamp_of(&self, dot: Dot) -> Stamp {
        let mut stamp = Stamp::default();
        for (_, number) in self.stamp_entries(dot) {
            if PRIORITIES.contains(&number) {
                stamp.priority = Some(number);
            } else {
                stamp.time = Some(number);
            }
        }
        stamp
    }

    /// The entries that store the stamp of the assignment under `dot`.
    #[inline]
    pub(super) fn stamp_entries(&self, dot: Dot) -> impl Iterator<Item = (Dot, u64)> {
        successors(next(dot), |dot| next(*dot)).map_while(|dot| {
            match self.assignments.get(dot)? {
                Assignment::Time(number) => Some((dot, *number)),
                _ => None,
            }
        })
    }
}

fn next(dot: Dot) -> Option<Dot> {
    Some(Dot::new(dot.replica, dot.counter.checked_add(1)?))
}
