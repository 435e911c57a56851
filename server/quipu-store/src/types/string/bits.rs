//! The bits of a string that `SETBIT` has changed. They lie on top of the *written value*, which `SET` has stored.
//!
//! A 1 is an addition, and a 0 removes the additions that its author had seen. So two sites can change
//! different bits of a string, and of a concurrent 1 and 0 the 1 wins. An addition keeps its dot until it is
//! [causally stable](Stable). It is then *old*: every later removal has seen it, so it is compacted into a plain
//! bitmap.
//!
//! A *conflict* is a change that cannot be merged exactly, because it is concurrent with compacted or folded ones.
//! Sites can then differ until one of them writes the whole string; see `edit_log.rs`.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::edit::Edit;
use super::field::BitField;
use super::value::ScalarWrite;
use super::{More, Scalar, is_seen};
use crate::causal::{Author, Dot, History, Incarnation, Known, Sides, Stable};
use crate::collections::memory;
use crate::types::Change;

/// The number of incarnations in a list of [`Bits`] above which ended ones are dropped.
const MAX_INCARNATIONS: usize = 16;

/// The value that a `SETBIT` writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Digit {
    Zero,
    /// A zero in the last byte of the string, or after it. It also keeps the string at least this long.
    LastZero,
    One,
}

/// Changed bits. Positions count from the first bit of the string.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bits {
    /// The string that results from the old (causally stable) changes.
    #[serde(with = "serde_bytes")]
    old: Vec<u8>,
    /// The latest change of each incarnation that is compacted into `old`. These are not the marks of expiries.
    marks: Vec<Dot>,
    /// The latest change of each incarnation, old or not. [`drop_ended`] shortens this list and `marks`.
    latest: Vec<Dot>,
    /// The additions that are not old: the position of each bit, and the change that set it.
    ones: BTreeSet<(u32, Dot)>,
    /// The changes with [`Digit::LastZero`] that are not old. They determine the length of the string.
    ends: BTreeSet<(u32, Dot)>,
    /// The bits that were cleared in a written value: the dot of that value, and the position of the bit.
    zeros: BTreeSet<(Dot, u32)>,
    /// [`Stable::number`] at the last compaction. It changes whenever the set of stable changes does.
    #[serde(skip)]
    searched: u64,
}

impl Bits {
    /// Applies the change of the bit `at`. `writes` are the written values that the author had seen; a zero also
    /// clears the bit in those.
    fn change(
        &mut self,
        author: &Author<'_>,
        at: u32,
        digit: Digit,
        writes: impl Iterator<Item = Dot>,
    ) {
        record_latest(&mut self.latest, author.dot);
        let here = self.ones.range((at, Dot::MIN)..=(at, Dot::MAX)).copied();
        let seen: SmallVec<[(u32, Dot); 1]> =
            here.filter(|(_, dot)| is_seen(author, *dot)).collect();
        for one in &seen {
            self.ones.remove(one);
        }

        if digit == Digit::One {
            self.ones.insert((at, author.dot));
            return;
        }

        if has(&self.old, at) && self.is_old_seen(author) {
            put(&mut self.old, at, false);
        }
        self.zeros.extend(writes.map(|dot| (dot, at)));
        if digit == Digit::LastZero {
            self.ends.insert((at, author.dot));
        }
    }

    /// Returns true if the author had seen all old changes. If not, its change is being replayed onto a
    /// snapshot that already contains it, or the author was not a member.
    fn is_old_seen(&self, author: &Author<'_>) -> bool {
        self.marks.iter().all(|mark| is_seen(author, *mark))
    }

    /// Removes the changes that the author had seen. Old changes are removed only if it had seen all of them.
    pub(super) fn clear(&mut self, author: &Author<'_>) {
        if self.is_old_seen(author) {
            self.old = Vec::new();
            self.marks = Vec::new();
        }

        self.latest.retain(|dot| !is_seen(author, *dot));
        self.ones.retain(|(_, dot)| !is_seen(author, *dot));
        self.ends.retain(|(_, dot)| !is_seen(author, *dot));
    }

    /// Drops the cleared bits of the written values for which `exists` is false.
    pub(super) fn keep_zeros(&mut self, exists: impl Fn(Dot) -> bool) {
        self.zeros.retain(|(dot, _)| exists(*dot));
    }

    /// Moves the stable changes into `old`.
    fn compact_stable(&mut self, stable: &Stable) {
        let Self {
            old,
            marks,
            ones,
            ends,
            ..
        } = self;
        for (list, digit) in [(ones, true), (ends, false)] {
            list.retain(|(at, dot)| {
                let is_old = stable.has(*dot);
                if is_old {
                    if digit || !has(old, *at) {
                        put(old, *at, digit);
                    }
                    record_latest(marks, *dot);
                }
                !is_old
            });
        }
        self.searched = stable.number();
    }

    /// Number of changes that are not old.
    fn recent(&self) -> usize {
        self.ones.len() + self.ends.len()
    }

    /// Returns true if the bits form a string by themselves, even without a written value.
    pub(super) fn is_alive(&self) -> bool {
        !self.old.is_empty() || self.recent() > 0
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.is_alive() && self.zeros.is_empty()
    }

    /// Returns the approximate size in a snapshot.
    pub(super) fn size(&self) -> usize {
        self.old.len() + 16 * (self.recent() + self.zeros.len())
    }

    /// Returns the memory of these bits, in bytes.
    pub(super) fn memory(&self) -> usize {
        let sets = [self.ones.len(), self.ends.len(), self.zeros.len()];
        let sets: usize = sets.into_iter().map(memory::of_btree::<(u32, Dot)>).sum();
        let dots = memory::of_vec(&self.marks) + memory::of_vec(&self.latest);
        size_of::<Self>() + self.old.capacity() + sets + dots
    }

    /// Returns the length of the string that results from applying these bits to `write`.
    fn length_on(&self, write: Option<&ScalarWrite>) -> usize {
        let last = self
            .ones
            .last()
            .into_iter()
            .chain(self.ends.last())
            .map(|(at, _)| byte(*at) + 1)
            .max();
        let written = write.map_or(0, |write| write.value.bytes().len());
        self.old.len().max(written).max(last.unwrap_or(0))
    }

    /// Returns the bit `at` of the string that results from applying these bits to `write`.
    fn has_on(&self, write: Option<&ScalarWrite>, at: u32) -> bool {
        let is_written = |write: &ScalarWrite| {
            has(write.value.bytes(), at) && !self.zeros.contains(&(write.dot, at))
        };
        has(&self.old, at)
            || self
                .ones
                .range((at, Dot::MIN)..=(at, Dot::MAX))
                .next()
                .is_some()
            || write.is_some_and(is_written)
    }

    /// Returns the string that results from applying these bits to `write`.
    pub(super) fn on<'a>(&'a self, write: Option<&'a ScalarWrite>) -> Cow<'a, [u8]> {
        self.part_on(write, 0..self.length_on(write))
    }

    /// Returns a byte range of the string that results from applying these bits to `write`. The range must
    /// lie within the string. It is copied only if it has several sources.
    fn part_on<'a>(&'a self, write: Option<&'a ScalarWrite>, bytes: Range<usize>) -> Cow<'a, [u8]> {
        let old = within(&self.old, &bytes);
        // No changed bit lies beyond 32-bit positions.
        let Ok(first) = u32::try_from(8 * bytes.start as u64) else {
            return Cow::Borrowed(old);
        };
        let is_within = |at: &u32| byte(*at) < bytes.end;

        let mut part =
            Cow::Borrowed(write.map_or(old, |write| within(write.value.bytes(), &bytes)));
        if part.len() < bytes.len() {
            part.to_mut().resize(bytes.len(), 0);
        }

        if let Some(write) = write {
            let zeros = self
                .zeros
                .range((write.dot, first)..=(write.dot, u32::MAX))
                .map(|(_, at)| *at);
            for at in zeros.take_while(is_within) {
                put(part.to_mut(), at - first, false);
            }
            if !old.is_empty() {
                for (byte, old) in part.to_mut().iter_mut().zip(old) {
                    *byte |= old;
                }
            }
        }

        let ones = self.ones.range((first, Dot::MIN)..).map(|(at, _)| *at);
        for at in ones.take_while(is_within) {
            put(part.to_mut(), at - first, true);
        }
        part
    }

    /// Returns true if `test` is true for the latest change of some incarnation. For expiries, all bits of an
    /// incarnation count as written by that change.
    pub(super) fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.latest.iter().any(|dot| test(*dot))
    }

    /// Returns the latest changes of each incarnation, including those of a written value that the bits contain.
    pub(super) fn changes(&self) -> impl Iterator<Item = Dot> {
        self.latest.iter().chain(&self.marks).copied()
    }

    /// Removes and returns all bits if `is_old` is true for the latest change of every incarnation. Otherwise
    /// returns none: an expiry never hides only some of the bits.
    pub(super) fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool) -> Self {
        if self.latest.iter().all(|dot| is_old(*dot)) {
            std::mem::take(self)
        } else {
            Self::default()
        }
    }

    /// Adds the bits of `other`, and removes none.
    pub(super) fn join(&mut self, other: Self) {
        self.old.resize(self.old.len().max(other.old.len()), 0);
        for (byte, other) in self.old.iter_mut().zip(&other.old) {
            *byte |= other;
        }

        for dot in other.marks {
            record_latest(&mut self.marks, dot);
        }
        for dot in other.latest {
            record_latest(&mut self.latest, dot);
        }

        self.ones.extend(other.ones);
        self.ends.extend(other.ends);
        self.zeros.extend(other.zeros);
    }

    /// Replaces the dots of all changes.
    pub(super) fn rename(&mut self, name: &impl Fn(Dot) -> Dot) {
        for dot in self.marks.iter_mut().chain(&mut self.latest) {
            *dot = name(*dot);
        }
        for list in [&mut self.ones, &mut self.ends] {
            *list = list.iter().map(|(at, dot)| (*at, name(*dot))).collect();
        }
        self.zeros = self
            .zeros
            .iter()
            .map(|(dot, at)| (name(*dot), *at))
            .collect();
    }

    /// Merges these bits with those of another store.
    pub(crate) fn merged(mut self, mut other: Self, sides: &Sides) -> Self {
        let before = self.clone();
        self.drop_removed(&other, &sides.theirs);
        other.drop_removed(&before, &sides.ours);
        self.join(other);
        self
    }

    /// Drops the changes that the other store has seen and removed. `other` are its bits, and `known` its changes.
    fn drop_removed(&mut self, other: &Self, known: &Known) {
        if self.marks.iter().all(|mark| known.has(*mark)) {
            let theirs = other.on(None);
            self.old.truncate(theirs.len());
            for (byte, other) in self.old.iter_mut().zip(theirs.iter()) {
                *byte &= other;
            }
            if self.old.is_empty() {
                self.marks.clear();
            }
        }

        self.ones
            .retain(|one| !known.has(one.1) || other.ones.contains(one) || has(&other.old, one.0));
        self.ends.retain(|end| {
            !known.has(end.1) || other.ends.contains(end) || byte(end.0) < other.old.len()
        });

        let is_in_other = |dot: &Dot| {
            other
                .latest
                .iter()
                .any(|later| later.incarnation() == dot.incarnation() && later >= dot)
        };
        self.latest
            .retain(|dot| !known.has(*dot) || is_in_other(dot));
    }
}

/// A string from which a byte range can be read without building all of it.
pub(crate) enum Text<'a> {
    Whole(Cow<'a, [u8]>),
    /// Changed bits on a written value.
    Changed(&'a Bits, Option<&'a ScalarWrite>),
}

impl Default for Text<'_> {
    fn default() -> Self {
        Self::Whole(Cow::default())
    }
}

impl Text<'_> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Whole(string) => string.len(),
            Self::Changed(bits, write) => bits.length_on(*write),
        }
    }

    /// Returns the bytes in a range, cut off at the end of the string.
    pub(crate) fn get(&self, bytes: Range<usize>) -> Cow<'_, [u8]> {
        match self {
            Self::Whole(string) => Cow::Borrowed(within(string, &bytes)),
            Self::Changed(bits, write) => {
                bits.part_on(*write, bytes.start..bytes.end.min(self.len()))
            }
        }
    }
}

impl Scalar {
    /// Applies a [`Change::Bit`], and compacts the changes that have become stable. If the string has folded
    /// edits, changes their result instead, and records a conflict.
    pub(crate) fn set_bit(
        &mut self,
        author: &Author<'_>,
        at: u32,
        digit: Digit,
        history: &History,
    ) {
        let edit = Edit::Field(BitField::of_bit(at, digit == Digit::One));
        if self
            .edits_mut()
            .is_some_and(|edits| edits.edit_folded(author.dot, &edit))
        {
            return;
        }

        let writes: SmallVec<[Dot; 1]> = self
            .writes()
            .map(|write| write.dot)
            .filter(|dot| is_seen(author, *dot))
            .collect();
        let bits = self
            .more
            .get_or_insert_default()
            .bits
            .get_or_insert_default();
        let incarnations = bits.latest.len();
        bits.change(author, at, digit, writes.into_iter());
        if bits.latest.len() > incarnations {
            drop_ended(&mut bits.latest, author.dot.incarnation(), history);
            drop_ended(&mut bits.marks, author.dot.incarnation(), history);
        }

        let stable = history.stable();
        if stable.is_all() || bits.searched != stable.number() {
            self.compact_stable(stable);
        }
        self.tidy();
    }

    /// Compacts the stable changes of bits into the bitmap. If all are stable, and so is the only written value,
    /// that value moves into the bitmap too.
    fn compact_stable(&mut self, stable: &Stable) {
        let Some(More {
            writes,
            bits: Some(bits),
            ..
        }) = self.more.as_deref_mut()
        else {
            return;
        };
        bits.compact_stable(stable);

        let is_alone = bits.recent() == 0 && writes.is_empty();
        let is_old = |write: &mut ScalarWrite| {
            is_alone && !write.value.is_missing() && stable.has(write.dot)
        };
        if let Some(write) = self.write.take_if(is_old) {
            let string = bits.on(Some(&write)).into_owned();
            record_latest(&mut bits.marks, write.dot);
            bits.old = string;
            bits.zeros = BTreeSet::new();
        }
    }

    /// Records a conflict if a change removes old bits, and its author had not seen all of them. This only
    /// happens if the author was not a member. It should remove only the bits that it had seen, but this
    /// store has dropped their dots and cannot tell which they are.
    #[inline]
    pub(crate) fn record_bit_conflict(
        &mut self,
        change: &Change<'_>,
        author: &Author<'_>,
        history: &History,
    ) {
        let Some(bits) = self.bits().filter(|bits| !bits.is_old_seen(author)) else {
            return;
        };

        let removes = match change {
            Change::Bit { at, digit, .. } => *digit != Digit::One && has(&bits.old, *at),
            _ => change.removes_key(),
        };

        // If the bits are ahead of the store's version, this is a replay onto a snapshot that already has the change.
        let is_new = bits
            .latest
            .iter()
            .chain(&bits.marks)
            .all(|dot| dot.number() <= history.known(dot.incarnation()));
        if removes && is_new {
            let involved: Vec<Dot> = bits.marks.iter().copied().chain([author.dot]).collect();
            self.add_conflicts(&involved);
        }
    }

    /// Returns the bit at a position and the string's length in bytes. Returns `None` unless the string has
    /// changed bits, and no increments or edits.
    pub(crate) fn bit(&self, at: u32, history: &History) -> Option<(bool, usize)> {
        let bits = self.only_bits()?;
        let write = self.latest(history);
        Some((bits.has_on(write, at), bits.length_on(write)))
    }

    /// Returns the string. Returns `None` unless it has changed bits, and no increments or edits.
    pub(crate) fn changed_text(&self, history: &History) -> Option<Text<'_>> {
        let bits = self.only_bits()?;
        Some(Text::Changed(bits, self.latest(history)))
    }

    /// Returns the changed bits, unless there are also increments or edits.
    fn only_bits(&self) -> Option<&Bits> {
        let bits = self.bits()?;
        (!self.has_sums() && !self.is_edited()).then_some(bits)
    }

    pub(super) fn bits(&self) -> Option<&Bits> {
        self.more.as_ref()?.bits.as_deref()
    }

    /// Returns the changed bits for a snapshot of the store.
    pub(crate) fn bits_snapshot(&self) -> Option<Cow<'_, Bits>> {
        self.bits().map(Cow::Borrowed)
    }

    /// Sets the changed bits from a snapshot, if it has any. `name` translates their dots to the incarnation indexes
    /// of this store.
    pub(crate) fn restore_bits(&mut self, bits: Option<Cow<'_, Bits>>, name: &impl Fn(Dot) -> Dot) {
        if let Some(mut bits) = bits.map(Cow::into_owned) {
            bits.rename(name);
            self.more.get_or_insert_default().bits = Some(Box::new(bits));
        }
    }
}

/// Keeps only the oldest and the newest stable change of the predecessors of `current`, so that restarts do not make a
/// bitmap grow.
///
/// Sites need not agree on this. A removal that has seen the newest change has seen the dropped ones, and a range of
/// times that has both remaining changes has them too.
fn drop_ended(changes: &mut Vec<Dot>, current: Incarnation, history: &History) {
    if changes.len() <= MAX_INCARNATIONS {
        return;
    }

    let is_ended = |dot: &Dot| {
        dot.incarnation() != current
            && history.are_of_one_site(dot.incarnation(), current)
            && history.stable().has(*dot)
    };
    let mut ended: Vec<Dot> = changes.iter().copied().filter(is_ended).collect();
    ended.sort_by_key(|dot| history.time(*dot));

    if let [_, between @ .., newest] = &ended[..]
        && let Some(baseline) = history.baseline(history.id(newest.incarnation()))
    {
        changes.retain(|dot| {
            !between.contains(dot) || dot.number() > baseline.of(history.id(dot.incarnation()))
        });
        changes.shrink_to_fit();
    }
}

/// Returns the bytes of a string in a range, cut off at its end.
fn within<'a>(string: &'a [u8], bytes: &Range<usize>) -> &'a [u8] {
    string
        .get(bytes.start..bytes.end.min(string.len()))
        .unwrap_or_default()
}

/// Returns the index of the byte that holds a bit.
const fn byte(at: u32) -> usize {
    (at / 8) as usize
}

/// Returns a bit of a string. Everything after the string is 0.
pub(crate) fn has(string: &[u8], at: u32) -> bool {
    string
        .get(byte(at))
        .is_some_and(|byte| byte & 128 >> (at % 8) != 0)
}

/// Sets or clears a bit of a string, which grows with zeros as necessary.
fn put(string: &mut Vec<u8>, at: u32, is_one: bool) {
    if string.len() <= byte(at) {
        string.resize(byte(at) + 1, 0);
    }
    string[byte(at)] = with_bit(string[byte(at)], at as usize, is_one);
}

/// Returns `byte` with one bit set or cleared. `at` is the position of the bit in the whole string.
pub(crate) const fn with_bit(byte: u8, at: usize, is_one: bool) -> u8 {
    let mask = 128 >> (at % 8);
    if is_one { byte | mask } else { byte & !mask }
}

/// Records `dot` in a list that holds the latest change of each incarnation, unless a later one is there.
pub(crate) fn record_latest(latest: &mut Vec<Dot>, dot: Dot) {
    match latest
        .iter_mut()
        .find(|entry| entry.incarnation() == dot.incarnation())
    {
        Some(entry) => *entry = dot.max(*entry),
        None => latest.push(dot),
    }
}
