//! The searches for expired keys and fields that can be removed.
//!
//! A site may write to an expired key before all sites know that it has expired. It first marks the key, so
//! that every site can tell new values from old ones. The old values are kept as long as some site may have
//! extended their TTL.
//!
//! An *absent* site is a member without a link to any other site. It blocks the removal of expired values, except of
//! those that it cannot have received.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use smallvec::SmallVec;

use crate::causal::History;
use crate::keyspace::{Content, Expiry, Keyspace, TimeIndex};
use crate::types::hash::ScheduleEntry;
use crate::types::{Fields, Scalar};

/// Maximum number of keys that [`ExpirySweep::find`] examines without result, for each one that it
/// may remove. A site that returns after a while does not know the expiries of many keys yet.
const MAX_MISSES: usize = 10;

/// The search for keys with hidden values that can be removed.
#[derive(Default)]
pub(super) struct ExpirySweep {
    /// The time since which absent sites have received nothing, or 0 if there are none.
    since: u64,
    /// The last examined position in each [`TimeIndex`]. It is kept only while sites are absent.
    positions: [(u64, u32); 2],
}

impl ExpirySweep {
    /// Returns at most `max` keys whose expiry or cleanup time is after `since` and up to `until`, and that `is_due`
    /// accepts with that time. If `since` is above 0, the search stops at the first rejected key of each index, and
    /// the next call with the same `since` resumes there. After its cleanup time, a key may no
    /// longer need its marks or its hidden values.
    pub(super) fn find(
        &mut self,
        keys: &Keyspace,
        since: u64,
        until: u64,
        max: usize,
        is_due: impl Fn(u64, Content<'_>) -> bool,
    ) -> Vec<SmallVec<[u8; 56]>> {
        let is_new = since == 0 || self.since != since;
        let mut positions = if is_new {
            [(since, u32::MAX); 2]
        } else {
            self.positions
        };

        let mut due = Vec::new();
        for (index, last) in TimeIndex::ALL.into_iter().zip(&mut positions) {
            let mut misses = 0;
            for (position, name, content) in keys.by_time(index, *last, until) {
                if due.len() == max || misses == MAX_MISSES.saturating_mul(max) {
                    break;
                }
                if is_due(position.0, content) {
                    due.push(SmallVec::from_slice(name));
                } else if since > 0 {
                    break;
                } else {
                    misses += 1;
                }
                *last = position;
            }
        }

        if since > 0 {
            *self = Self { since, positions };
        }
        due
    }
}

/// A search among the fields with expiries. Each call continues where the previous one has stopped.
#[derive(Default)]
pub(super) struct FieldSweep {
    /// The cell of the next key and the position of its next field, unless the search is at its beginning.
    next: Option<(u32, ScheduleEntry)>,
}

/// A field that a [`FieldSweep`] has found.
pub(super) struct FoundField {
    pub(super) key: Vec<u8>,
    pub(super) field: Vec<u8>,
    pub(super) expiry: u64,
}

impl FieldSweep {
    /// Returns at most `max` fields of the keys at `cells` whose expiry is among `times`, and that `is_due` accepts.
    /// It examines at most [`MAX_MISSES`] times `max` fields, so a short result does not mean that none are left: see
    /// [`Self::has_more`].
    pub(super) fn find(
        &mut self,
        keys: &Keyspace,
        cells: &BTreeSet<u32>,
        times: &RangeInclusive<u64>,
        max: usize,
        is_due: &dyn Fn(u64, &Scalar) -> bool,
    ) -> Vec<FoundField> {
        let begin = (*times.start(), 0);
        let (first_cell, first_position) = self.next.take().unwrap_or((0, begin));

        let mut due = Vec::new();
        let mut budget = MAX_MISSES.saturating_mul(max);
        for &cell in cells.range(first_cell..) {
            let Some((key, content)) = keys.at(cell) else {
                continue;
            };
            let from = if cell == first_cell {
                first_position
            } else {
                begin
            };
            let Some(fields) = content.part::<Fields>() else {
                continue;
            };

            for (position, field, scalar) in fields.by_expiry(from) {
                if due.len() == max || budget == 0 {
                    self.next = Some((cell, position));
                    return due;
                }
                budget -= 1;
                if !times.contains(&position.0) {
                    break;
                }
                if is_due(position.0, &scalar) {
                    due.push(FoundField {
                        key: key.to_vec(),
                        field: field.to_vec(),
                        expiry: position.0,
                    });
                }
            }
        }
        due
    }

    /// Returns true if the last call has not reached the end.
    pub(super) const fn has_more(&self) -> bool {
        self.next.is_some()
    }
}

/// The searches among fields.
#[derive(Default)]
pub(super) struct FieldSweeps {
    /// The searches for expired fields: with all members, and without the absent ones.
    pub(super) expired: [FieldSweep; 2],
    /// The search for expiries that are [held](crate::causal::HELD) while the site replicates from a Redis.
    pub(super) held: FieldSweep,
}

/// Returns the times of the expiries that must stay when the values written from `since` on and expired by `until`
/// are removed. Returns `None` if nothing can be removed, or if the key has a mark from after `until`.
pub(super) fn kept_expiries(
    content: Content<'_>,
    history: &History,
    since: u64,
    until: u64,
) -> Option<Vec<u64>> {
    let expiries = content.expiries();
    let written = expiries.write_times(history);
    let passed = content.last_passed_expiry(until);
    let is_new = |dot| history.time(dot) >= since;
    let is_hidden = |dot| written.at(dot) < passed;
    let is_removed = |expiry: &Expiry| expiry.until <= until && is_new(expiry.dot);

    let has_work =
        expiries.iter().any(is_removed) || content.has(&|dot| is_hidden(dot) && is_new(dot));
    if !has_work || expiries.marks_after(until + 1).next().is_some() {
        return None;
    }

    let hides_more = since > 0 && content.has(&|dot| is_hidden(dot) && !is_new(dot));
    let kept = expiries
        .in_force()
        .filter(|expiry| !is_removed(expiry))
        .map(|expiry| expiry.until);
    Some(kept.chain(hides_more.then_some(passed)).collect())
}
