//! The delta encoding: one run and some deletions in few bytes.
//!
//! It begins with a byte of flags and the replicas. The run follows with its number, its origins as distances
//! from that number, and its text. Then come the deletions. Indexes into the list of replicas are left out if
//! there is only one. The reader rejects a text of more than `DELTA_MAX_BYTES`, which the writer does not check.

use alloc::vec::Vec;

use super::number::{Ids, Input, replica_index, write as write_number, write_near, write_replicas};
use super::{DELTA_MAX_BYTES, Malformed, disjoint_ranges};
use crate::ReplicaId;
use crate::text::change::{Change, Id, IdRange, Origin, Part, Ranges, Run};
use crate::text::span::{Measure, narrow};

/// Set in the first byte of the full encoding.
pub(super) const FULL: u8 = 1;
/// The change has a run.
const RUN: u8 = 2;
/// The left origin is stored by id. Without this flag or `LEFT_OWN`, it is the start of the text.
const LEFT: u8 = 4;
/// The left origin is the same replica's character with the previous sequence number.
const LEFT_OWN: u8 = 8;
/// The right origin is stored by id. Without this flag or `RIGHT_NEXT`, it is the end of the text.
const RIGHT: u8 = 16;
/// The run is deleted, and its text was dropped. Only its number of characters is stored.
const DROPPED: u8 = 32;
/// The change has deletions.
const DELETED: u8 = 64;
/// The right origin is the character whose id follows the id of the left origin.
const RIGHT_NEXT: u8 = 128;

/// Writes a change with its flags and replicas.
pub(super) fn write(change: &Change, to: &mut Vec<u8>) {
    let replicas = replicas(change);
    let flags = to.len();
    to.push(0);
    write_replicas(&replicas, to);
    to[flags] = write_rest(change, &replicas, false, to);
}

/// Writes the run and the deletions, and returns the flags. If `may_omit_length` is true and the text is the last
/// thing written, its length is left out.
pub(super) fn write_rest(
    change: &Change,
    replicas: &[ReplicaId],
    may_omit_length: bool,
    to: &mut Vec<u8>,
) -> u8 {
    let mut flags = 0;
    let deleted = change.deleted();
    let id = |id: Id, base: u32, to: &mut Vec<u8>| {
        if replicas.len() > 1 {
            write_number(replica_index(replicas, id), to);
        }
        write_near(id.seq, base, to);
    };

    if let Some(run) = change.inserted_run() {
        flags |= RUN;
        id(run.id, 0, to);
        let left = run.left();
        let right = run.right();
        if run.origins[0] == Origin::Own(run.id.seq - 1) {
            flags |= LEFT_OWN;
        } else if let Some(left) = left {
            flags |= LEFT;
            id(left, run.id.seq, to);
        }
        if right.is_some() && right == next_id(left) {
            flags |= RIGHT_NEXT;
        } else if let Some(right) = right {
            flags |= RIGHT;
            id(right, run.id.seq, to);
        }
        if let Some(text) = &run.text {
            if !may_omit_length || !deleted.is_empty() {
                write_number(text.as_str().len() as u64, to);
            }
            to.extend_from_slice(text.as_str().as_bytes());
        } else {
            flags |= DROPPED;
            write_number(u64::from(run.chars), to);
        }
    }

    if !deleted.is_empty() {
        flags |= DELETED;
        write_number(deleted.len() as u64, to);
        let mut base = change.inserted_run().map_or(0, |run| run.id.seq);
        for range in deleted {
            id(
                Id {
                    replica: range.replica,
                    seq: range.start,
                },
                base,
                to,
            );
            write_number(u64::from(range.end - range.start), to);
            base = range.end;
        }
    }
    flags
}

/// Reads what [`write()`] wrote. The caller has consumed the flags.
pub(super) fn read(flags: u8, input: &mut Input<'_>) -> Result<Change, Malformed> {
    let replicas = input.replicas()?;
    read_rest(flags, &replicas, false, input)
}

/// Reads what [`write_rest`] wrote.
pub(super) fn read_rest(
    flags: u8,
    replicas: &[ReplicaId],
    may_omit_length: bool,
    input: &mut Input<'_>,
) -> Result<Change, Malformed> {
    let of_run = LEFT | LEFT_OWN | RIGHT | RIGHT_NEXT | DROPPED;
    let both = |one: u8, other: u8| flags & one != 0 && flags & other != 0;
    if both(LEFT, LEFT_OWN) || both(RIGHT, RIGHT_NEXT) || (flags & RUN == 0 && flags & of_run != 0)
    {
        return Err(Malformed::UnknownEncoding);
    }

    let is_text_last = may_omit_length && flags & DELETED == 0;
    let run = if flags & RUN == 0 {
        None
    } else {
        Some(read_run(flags, replicas, is_text_last, input)?)
    };

    let mut deleted = Ranges::None;
    if flags & DELETED != 0 {
        let mut base = run.as_ref().map_or(0, |run| run.id.seq);
        let mut range = |input: &mut Input<'_>| -> Result<IdRange, Malformed> {
            let Id {
                replica,
                seq: start,
            } = read_id(replicas, base, input)?;
            let end = start
                .checked_add(input.number_u32()?)
                .filter(|end| *end > start);
            base = end.ok_or(Malformed::BadRange)?;
            Ok(IdRange {
                replica,
                start,
                end: base,
            })
        };
        deleted = match input.number()? {
            0 => return Err(Malformed::BadRange),
            1 => Ranges::One(range(input)?),
            count => disjoint_ranges((0..count).map(|_| range(input)).collect::<Result<_, _>>()?)?,
        };
    }

    let lacks_visible_text = run
        .as_ref()
        .is_some_and(|run| run.text.is_none() && !deleted.covers(run));
    let change = Change::new(run, deleted);
    // A single replica is named by every id.
    let names_all = replicas.len() == 1 && flags & (RUN | DELETED) != 0;
    if !names_all && *self::replicas(&change) != *replicas {
        return Err(Malformed::BadReplica);
    }
    if lacks_visible_text {
        Err(Malformed::TextLost)
    } else {
        Ok(change)
    }
}

/// Reads the run. If `is_text_last` is true, its text has no length and takes all remaining bytes.
fn read_run(
    flags: u8,
    replicas: &[ReplicaId],
    is_text_last: bool,
    input: &mut Input<'_>,
) -> Result<Run, Malformed> {
    let id = read_id(replicas, 0, input)?;

    let mut left = None;
    if flags & LEFT_OWN != 0 {
        left = Some(Id {
            seq: id
                .seq
                .checked_sub(1)
                .filter(|seq| *seq > 0)
                .ok_or(Malformed::BadRange)?,
            ..id
        });
    } else if flags & LEFT != 0 {
        left = Some(read_id(replicas, id.seq, input)?);
    }

    let mut right = None;
    if flags & RIGHT_NEXT != 0 {
        right = Some(next_id(left).ok_or(Malformed::NoOrigin)?);
    } else if flags & RIGHT != 0 {
        right = Some(read_id(replicas, id.seq, input)?);
    }

    let is_rest = is_text_last && flags & DROPPED == 0;
    let size = if is_rest {
        narrow(input.remaining().min(DELTA_MAX_BYTES + 1))
    } else {
        input.number_u32()?
    };
    let mut text = None;
    let mut chars = size;
    if flags & DROPPED == 0 {
        let slice =
            core::str::from_utf8(input.take(size as usize)?).map_err(|_| Malformed::BadText)?;
        if slice.len() > DELTA_MAX_BYTES {
            return Err(Malformed::BadText);
        }
        chars = narrow(Measure::of(slice).chars);
        text = Some(slice);
    }
    check_run(Part {
        id,
        left,
        right,
        chars,
        text,
    })
}

/// The id with the same replica and the next sequence number.
fn next_id(id: Option<Id>) -> Option<Id> {
    id.and_then(|id| {
        Some(Id {
            seq: id.seq.checked_add(1)?,
            ..id
        })
    })
}

/// Converts a decoded part to a run. Rejects an empty run, numbers that overflow, and origins that are equal or inside
/// the run.
#[inline]
pub(super) fn check_run(run: Part<'_>) -> Result<Run, Malformed> {
    if run.chars == 0 || run.id.seq.checked_add(run.chars).is_none() {
        return Err(Malformed::BadRange);
    }

    let own = |origin: Option<Id>| {
        origin.is_some_and(|id| {
            id.replica == run.id.replica && id.seq >= run.id.seq && id.seq < run.end()
        })
    };
    if own(run.left) || own(run.right) || (run.left.is_some() && run.left == run.right) {
        return Err(Malformed::Misplaced);
    }
    Ok(run.to_run())
}

/// Reads an id whose sequence number is stored as its distance from `base`.
fn read_id(replicas: &[ReplicaId], base: u32, input: &mut Input<'_>) -> Result<Id, Malformed> {
    let index = if replicas.len() > 1 {
        input.number_usize()?
    } else {
        0
    };
    let replica = *replicas.get(index).ok_or(Malformed::NoSuchReplica)?;
    let seq = input.number_near(base)?;
    if seq == 0 {
        Err(Malformed::BadNumber)
    } else {
        Ok(Id { replica, seq })
    }
}

/// All replicas that a change names, in order.
pub(super) fn replicas(change: &Change) -> Ids {
    let mut replicas = Ids::new();
    let mut add = |replica: ReplicaId| {
        if let Err(index) = replicas.binary_search(&replica) {
            replicas.insert(index, replica);
        }
    };
    if let Some(run) = change.inserted_run() {
        let origins = [run.left(), run.right()].into_iter().flatten();
        add(run.id.replica);
        for origin in origins {
            add(origin.replica);
        }
    }
    for range in change.deleted() {
        add(range.replica);
    }
    replicas
}

#[cfg(test)]
mod tests;
