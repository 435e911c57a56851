//! Ids of the entries in a stream, and the order in which late entries arrived.
//!
//! An id is a time and a count, which Redis calls the sequence number. If a cluster has several sites, the low 16
//! bits of a generated count are the site's *suffix*, a hash of its name. Two sites therefore generate different
//! ids, unless their suffixes collide.

use std::cmp::Ordering;
use std::fmt;

use quipu_crdt::{NodeName, ReplicaId};
use serde::{Deserialize, Serialize};

use crate::causal::Incarnation;
use crate::collections::{SimplePosition, Write};
use crate::types::list::position::author_hash;
use crate::varint::{read, unzigzag, write, zigzag};

/// The id of an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Id {
    /// Milliseconds since 1970.
    pub(crate) ms: u64,
    pub(crate) count: u64,
}

/// The number of low bits of a count that hold the suffix of the site.
const SUFFIX_BITS: u32 = 16;

/// The bit that is set in every suffix. The counts of a site without others start at 0, so they rarely have it.
const MIN_SUFFIX: u64 = 1 << (SUFFIX_BITS - 1);

/// Returns the suffix of a site, which is the same in all its incarnations.
pub(crate) fn site_suffix(site: NodeName) -> u64 {
    MIN_SUFFIX | u64::from(author_hash(ReplicaId::new(site, 0))) & (MIN_SUFFIX - 1)
}

/// Returns true if two different sites can generate the same stream id.
pub fn stream_ids_collide(first: NodeName, second: NodeName) -> bool {
    first != second && site_suffix(first) == site_suffix(second)
}

impl Id {
    pub(crate) const MIN: Self = Self { ms: 0, count: 0 };
    pub(crate) const MAX: Self = Self {
        ms: u64::MAX,
        count: u64::MAX,
    };

    /// Returns the id after this one, unless this is the last.
    pub(crate) fn next(self) -> Option<Self> {
        match self.count.checked_add(1) {
            Some(count) => Some(Self { count, ..self }),
            None => Some(Self {
                ms: self.ms.checked_add(1)?,
                count: 0,
            }),
        }
    }

    /// Returns the id before this one, unless this is the first.
    pub(crate) fn previous(self) -> Option<Self> {
        match self.count.checked_sub(1) {
            Some(count) => Some(Self { count, ..self }),
            None => Some(Self {
                ms: self.ms.checked_sub(1)?,
                count: u64::MAX,
            }),
        }
    }

    /// Returns the id for a new entry at time `ms`, given that `self` is the stream's latest id. `suffix` is
    /// the site's suffix, or 0 if there are no other sites. Returns `None` if `ms` is before this id's time,
    /// or has no count left.
    pub(crate) fn new_at(self, ms: u64, suffix: u64) -> Option<Self> {
        let count = match ms.cmp(&self.ms) {
            Ordering::Greater => suffix,
            Ordering::Equal => count_after(self.count, suffix)?,
            Ordering::Less => return None,
        };
        Some(Self { ms, count })
    }
}

/// Returns the next count after `count` for a site with this suffix, or `None` on overflow.
fn count_after(count: u64, suffix: u64) -> Option<u64> {
    if suffix == 0 {
        count.checked_add(1)
    } else {
        Some(((count >> SUFFIX_BITS) + 1).checked_mul(1 << SUFFIX_BITS)? | suffix)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.count)
    }
}

/// The position and metadata of an entry with a single write, as nearly all are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Added {
    id: Id,
    /// The number of the change.
    number: u64,
    /// The [`Arrival::number`] if the entry was late, and otherwise 0. For a pending entry of a consumer group, the
    /// time of its delivery.
    arrival: u64,
}

impl From<Added> for Id {
    fn from(added: Added) -> Self {
        added.id
    }
}

/// The delta-encoding state: the last id, the last entries of two incarnations, and the last late
/// arrival.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct EntryCodecState {
    id: Id,
    /// The two latest incarnations, each with the number of its last entry and its site's suffix.
    incarnations: [(Incarnation, u64, u64); 2],
    arrival: u64,
}

// The flags of an encoded entry.

/// The entry belongs to the second of the two latest incarnations.
const OTHER: u8 = 1;
/// The time differs from that of the last entry. The difference follows.
const LATER: u8 = 2;
/// The count is not the predicted one. It is stored explicitly.
const COUNT: u8 = 4;
/// The number is not the next one of the incarnation. The difference follows.
const NUMBER: u8 = 8;
/// The incarnation is neither of the two latest. It is stored explicitly.
const INCARNATION: u8 = 16;
/// The entry was late. The difference to the last late arrival follows.
const LATE: u8 = 32;

/// The flags that the encodings 0 to 3 stand for. With the encoding [`FLAGS`], a byte of flags
/// follows.
const SHORT: [u8; 4] = [0, LATER, OTHER, OTHER | LATER];
const FLAGS: u8 = 4;

impl EntryCodecState {
    /// Predicts the count of a site's next id. `is_later` is true if its time differs from that of the last id.
    fn next_count(&self, is_later: bool, suffix: u64) -> u64 {
        if is_later {
            suffix
        } else {
            count_after(self.id.count, suffix).unwrap_or(0)
        }
    }

    /// Decodes the next entry, whatever its flags are.
    fn unpack(&mut self, flags: u8, rest: &mut &[u8]) -> Option<(Incarnation, Added)> {
        let has = |flag: u8| flags & flag > 0;
        let sum = |old: u64, difference| old.wrapping_add_signed(unzigzag(difference));
        let (mut incarnation, mut number, mut suffix) = self.incarnations[usize::from(has(OTHER))];
        if has(INCARNATION) {
            incarnation = Incarnation::try_from(read(rest)?).ok()?;
            number = 0;
            suffix = 0;
        }

        let ms = if has(LATER) {
            self.id.ms.wrapping_add(read(rest)?)
        } else {
            self.id.ms
        };
        let count = if has(COUNT) {
            read(rest)?
        } else {
            self.next_count(has(LATER), suffix)
        };
        let number = if has(NUMBER) {
            sum(number, read(rest)?)
        } else {
            number.wrapping_add(1)
        };
        let arrival = if has(LATE) {
            sum(self.arrival, read(rest)?)
        } else {
            0
        };

        let added = Added {
            id: Id { ms, count },
            number,
            arrival,
        };
        self.record(incarnation, added);
        Some((incarnation, added))
    }

    /// Updates the state after an entry was encoded or decoded.
    #[inline]
    fn record(
        &mut self,
        incarnation: Incarnation,
        Added {
            id,
            number,
            arrival,
        }: Added,
    ) {
        let suffix = if id.count & MIN_SUFFIX > 0 {
            id.count & ((1 << SUFFIX_BITS) - 1)
        } else {
            0
        };

        if self.incarnations[0].0 != incarnation {
            self.incarnations[1] = self.incarnations[0];
        }
        self.incarnations[0] = (incarnation, number, suffix);
        self.id = id;
        if arrival > 0 {
            self.arrival = arrival;
        }
    }
}

impl SimplePosition for Added {
    type Position = Id;
    type Last = EntryCodecState;

    fn of(id: &Id, write: &Write<'_>) -> Option<Self> {
        Some(Self {
            id: *id,
            number: write.dot.number(),
            arrival: write.time,
        })
    }

    fn compare(&self, id: &Id) -> Ordering {
        self.id.cmp(id)
    }

    fn change(&self) -> (u64, u64) {
        (self.number, self.arrival)
    }

    fn pack(self, incarnation: Incarnation, last: &mut EntryCodecState, bytes: &mut Vec<u8>) -> u8 {
        let known = last
            .incarnations
            .iter()
            .position(|(other, ..)| *other == incarnation);
        let (_, number, suffix) = known.map_or((incarnation, 0, 0), |at| last.incarnations[at]);
        let is_later = self.id.ms != last.id.ms;

        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let flags = flag(known == Some(1), OTHER)
            | flag(is_later, LATER)
            | flag(self.id.count != last.next_count(is_later, suffix), COUNT)
            | flag(self.number != number.wrapping_add(1), NUMBER)
            | flag(known.is_none(), INCARNATION)
            | flag(self.arrival > 0, LATE);
        let short = SHORT.iter().position(|short| *short == flags);
        if short.is_none() {
            bytes.push(flags);
        }

        let difference = |new: u64, old: u64| zigzag(new.wrapping_sub(old).cast_signed());
        for (flag, value) in [
            (INCARNATION, incarnation.into()),
            (LATER, self.id.ms.wrapping_sub(last.id.ms)),
            (COUNT, self.id.count),
            (NUMBER, difference(self.number, number)),
            (LATE, difference(self.arrival, last.arrival)),
        ] {
            if flags & flag > 0 {
                write(bytes, value);
            }
        }

        last.record(incarnation, self);
        short
            .and_then(|short| u8::try_from(short).ok())
            .unwrap_or(FLAGS)
    }

    #[inline]
    fn unpack(
        encoding: u8,
        last: &mut EntryCodecState,
        rest: &mut &[u8],
    ) -> Option<(Incarnation, Self)> {
        let flags = *SHORT
            .get(usize::from(encoding))
            .or_else(|| rest.split_off_first())?;
        if flags & !LATER > 0 {
            return last.unpack(flags, rest);
        }

        // The usual entry is the next change of the same author.
        let (incarnation, number, suffix) = last.incarnations[0];
        let ms = if flags == LATER {
            last.id.ms.wrapping_add(read(rest)?)
        } else {
            last.id.ms
        };
        let id = Id {
            ms,
            count: last.next_count(flags == LATER, suffix),
        };
        let added = Self {
            id,
            number: number.wrapping_add(1),
            arrival: 0,
        };

        last.record(incarnation, added);
        Some((incarnation, added))
    }
}

/// A position in the order in which entries arrived at this site. An entry is *late* if it arrives after an
/// entry with a higher id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Arrival {
    /// The highest id that had arrived by then.
    pub(crate) top: Id,
    /// The number of changes that the site knew by then.
    pub(crate) number: u64,
}

impl SimplePosition for Arrival {
    type Position = Self;
    /// The previous arrival, and its incarnation.
    type Last = (Incarnation, Self);

    fn of(position: &Self, _: &Write<'_>) -> Option<Self> {
        Some(*position)
    }

    fn compare(&self, other: &Self) -> Ordering {
        self.cmp(other)
    }

    fn change(&self) -> (u64, u64) {
        (self.number, 0)
    }

    /// The encoding says whether the incarnation and the count follow.
    fn pack(self, incarnation: Incarnation, last: &mut Self::Last, bytes: &mut Vec<u8>) -> u8 {
        let (last_incarnation, before) = std::mem::replace(last, (incarnation, self));
        write(bytes, self.top.ms.wrapping_sub(before.top.ms));
        write(bytes, self.number.wrapping_sub(before.number));

        let mut encoding = 0;
        if last_incarnation != incarnation {
            write(bytes, incarnation.into());
            encoding |= 1;
        }
        if before.top.count != self.top.count {
            write(bytes, self.top.count);
            encoding |= 2;
        }
        encoding
    }

    fn unpack(
        encoding: u8,
        last: &mut Self::Last,
        rest: &mut &[u8],
    ) -> Option<(Incarnation, Self)> {
        let (mut incarnation, Self { mut top, number }) = *last;
        top.ms = top.ms.wrapping_add(read(rest)?);
        let number = number.wrapping_add(read(rest)?);

        if encoding & 1 > 0 {
            incarnation = Incarnation::try_from(read(rest)?).ok()?;
        }
        if encoding & 2 > 0 {
            top.count = read(rest)?;
        }
        *last = (incarnation, Self { top, number });
        Some(*last)
    }
}
