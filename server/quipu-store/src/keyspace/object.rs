//! The general encoding of a key's content, and how changes, snapshots and merges affect it.
//!
//! Concurrent writes can give a key several types. Readers see the first, in the order of [`Kind`].
//!
//! An expired key can get new values while its older ones must still be kept. Those are then *set aside* in
//! [`Object::expired`]. The *split* is this division into hidden and visible values; see `expired.rs`.
//!
//! The *rounded time* of a change is the start of the interval in which it was made, as `History::time` returns it.
//!
//! A snapshot is written in *chunks* of limited size. A large key spans several, each with a range of its cells.

use std::borrow::Cow;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::expired::Expired;
use crate::causal::{Author, Dot, History, Incarnation, Sides};
use crate::collections::{Container, OVERHEAD, cache};
use crate::number::Number;
use crate::types::change::{known_sums, own_sums};
use crate::types::counter::ids::IdChange;
use crate::types::expiries::{Expiries, Expiry, Since};
use crate::types::hash::apply_to_field;
use crate::types::{
    AnyChange, AnyPart, AnySnapshot, ApplyContext, Bits, Change, EditLog, FieldTimes, Fields, Hll,
    Kind, Members, Part, Parts, Scalar, Target, Typed,
};

/// All parts of a key.
#[derive(Clone, Default)]
pub(crate) struct Object {
    /// The string or counter.
    pub(crate) scalar: Scalar,
    /// The content of all types except the string.
    pub(crate) parts: Parts,
    pub(crate) expiries: Expiries,
    /// Values that an expiry hides while newer ones are shown.
    pub(crate) expired: Option<Box<Expired>>,
}

/// The parts of the store that a change of an object needs.
#[derive(Clone, Copy)]
pub(crate) struct Env<'a> {
    pub(crate) history: &'a History,
    /// The seed of the hashes in new parts.
    pub(crate) seed: u64,
}

/// The encoding of an object, or of a part of one, in a snapshot. This is all that format 4 knows.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct ObjectSnapshot<'a> {
    pub(crate) scalar: Cow<'a, Scalar>,
    #[serde(borrow)]
    pub(crate) fields: <Fields as Container>::Snapshot<'a>,
    #[serde(borrow)]
    pub(crate) members: <Members as Container>::Snapshot<'a>,
    #[serde(borrow)]
    pub(crate) hlls: <Hll as Container>::Snapshot<'a>,
    pub(crate) expiries: Vec<(Dot, u64)>,
}

/// Further content of an object in a snapshot of format 5. Every key with a TTL has one, so the rare fields are boxed.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct PartsSnapshot<'a> {
    #[serde(borrow)]
    pub(crate) parts: Vec<AnySnapshot<'a>>,
    /// The start times of the expiries, if they cannot be derived from the rest.
    pub(crate) sinces: Vec<Since>,
    /// The values that are set aside.
    #[serde(borrow)]
    pub(crate) expired: Option<Box<(Cow<'a, Scalar>, Vec<AnySnapshot<'a>>)>>,
    /// The changed bits of the visible string, and of the one that is set aside.
    pub(crate) bits: [Option<Box<Cow<'a, Bits>>>; 2],
    /// The edits of these two strings. A chunk contains them separately.
    #[serde(skip)]
    pub(crate) edits: [Option<Box<Cow<'a, EditLog>>>; 2],
}

impl Object {
    pub(crate) fn of_scalar(scalar: Scalar) -> Self {
        Self {
            scalar,
            ..Self::default()
        }
    }

    pub(crate) fn of_part(part: impl Typed) -> Self {
        Self {
            parts: part.into(),
            ..Self::default()
        }
    }

    /// Returns the type that readers see, or `None` if there is no value.
    #[inline]
    pub(crate) fn kind(&self) -> Option<Kind> {
        if self.scalar.is_alive() {
            Some(Kind::String)
        } else {
            self.kinds().next()
        }
    }

    /// Returns all types that have a value. Readers see the first.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = Kind> {
        let parts = self.parts.iter().filter(|part| part.is_visible());
        let string = self.scalar.is_alive().then_some(Kind::String);
        string.into_iter().chain(parts.map(AnyPart::kind))
    }

    #[inline]
    pub(crate) fn part<T: Typed>(&self) -> Option<&T> {
        self.parts.get()
    }

    /// Returns the part that readers see, or `None` if they see the string or nothing.
    pub(crate) fn visible_part(&self) -> Option<&AnyPart> {
        if self.scalar.is_alive() {
            None
        } else {
            self.parts.iter().find(|part| part.is_visible())
        }
    }

    /// Returns the string, or a field of the hash if it has sums of a counter.
    pub(crate) fn counter_at(&self, at: &Target<'_>) -> Option<Cow<'_, Scalar>> {
        match at.field {
            None => Some(Cow::Borrowed(&self.scalar)),
            Some(field) => self.part::<Fields>()?.counter(field),
        }
    }

    /// Returns the memory of the object, in bytes. That of collections is estimated from at most `samples` entries.
    pub(super) fn memory(&self, samples: usize) -> usize {
        let parts = self
            .all_parts()
            .map(|part| size_of_val(&**part) + part.memory(samples));
        let objects = self
            .with_expired()
            .map(|object| size_of::<Self>() + object.scalar.memory());
        objects.chain(parts).sum::<usize>() + self.expiries.memory()
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.scalar.is_empty()
            && self.parts.is_empty()
            && self.expiries.is_empty()
            && self.expired.is_none()
    }

    /// Prefetches what the object points to, except its collections.
    #[inline]
    pub(super) fn prefetch(&self) {
        self.scalar.prefetch();
        self.expiries.prefetch();
        if let Some(expired) = &self.expired {
            cache::prefetch(&**expired);
        }
    }

    /// Returns the time from which the key is hidden, or [`NEVER`](super::NEVER).
    #[inline]
    pub(crate) fn expiry(&self) -> u64 {
        self.expiries.next(self.hidden_until())
    }

    /// Returns true if the object has metadata that only the incarnation `me` can remove: leftovers of a
    /// concurrent removal, or an expiry later than `passed` on a key without a value.
    pub(crate) fn has_leftovers(&self, me: Incarnation, passed: u64) -> bool {
        let is_own = |expiry: &Expiry| expiry.dot.incarnation() == me && expiry.until > passed;
        let expired = self.expired.as_ref();
        self.parts.iter().any(|part| part.has_leftovers(me))
            || expired.is_some_and(|expired| expired.content.has_leftovers(me, passed))
            || (!self.has_value() && self.expiries.iter().any(is_own))
    }

    /// Returns true if there is any value, even one that readers do not see, such as an expired field. Values that
    /// are set aside do not count. The result does not depend on the clock.
    pub(crate) fn has_value(&self) -> bool {
        !self.scalar.is_empty()
            || self.kind().is_some()
            || self.part().is_some_and(Fields::has_expiries)
    }

    #[inline]
    pub(crate) fn field_times(&self) -> FieldTimes {
        self.part().map(Fields::times).unwrap_or_default()
    }

    /// Hides the fields that have expired by `now`, and returns the number of newly hidden fields.
    #[inline]
    pub(super) fn hide_fields(&mut self, now: u64, seed: u64) -> usize {
        self.parts
            .find_mut::<Fields>()
            .map_or(0, |fields| fields.set_time(now, seed))
    }

    /// Turns the table of a small hash into a block or a series. Returns false if its fields keep their cells.
    pub(super) fn compact_fields(&mut self) -> bool {
        self.parts.find_mut::<Fields>().is_some_and(|fields| {
            fields.compact();
            fields.table().is_none()
        })
    }

    /// Describes the content without site-local details. Equal for sites that know the same changes.
    #[cfg(test)]
    pub(crate) fn dump(&self, history: &History) -> String {
        let parts: Vec<_> = self
            .parts
            .iter()
            .map(|part| (part.kind(), part.dump(history)))
            .collect();

        let expiry = |one: &Expiry| {
            (
                history.id(one.dot.incarnation()),
                one.dot.number(),
                one.since.to_bits(),
                one.until,
            )
        };
        let mut expiries: Vec<_> = self.expiries.iter().map(expiry).collect();
        expiries.sort_unstable();

        let expired = self
            .expired
            .as_ref()
            .map(|expired| (expired.until, expired.content.dump(history)));
        format!(
            "{} {parts:?} {expiries:?} {expired:?}",
            self.scalar.dump(history)
        )
    }
}

/// Changes.
impl Object {
    /// Applies a change. Returns true if existing entries may have moved to other cells.
    pub(crate) fn apply(&mut self, change: &Change<'_>, author: &Author<'_>, env: Env<'_>) -> bool {
        self.scalar.detect_replay(author.dot, env.history);
        self.scalar.record_bit_conflict(change, author, env.history);
        if change.can_add_value() {
            self.prepare_write(author.dot, env);
        }

        let mut is_moved = self.expired.is_some() || matches!(change, Change::Free { .. });
        self.apply_to_values(change, author, env);

        // Removing a mark makes the values after it count with their rounded times, so the split
        // into hidden and visible values must be redone.
        let marks = self
            .expired
            .is_some()
            .then(|| self.expiries.marks_besides(author.dot));
        self.apply_to_expiries(change, author, env.history);
        if marks.is_some_and(|marks| self.expiries.marks_besides(author.dot) < marks) {
            self.join_expired(env.seed);
        }

        self.tidy();
        if change.affects_expiries() || self.expired.is_some() && !self.has_value() {
            is_moved |= self.recompute_split(env);
        }
        is_moved
    }

    /// Applies the effect of a change on the string and the parts. [`Self::apply_to_expiries`] does the rest.
    fn apply_to_values(&mut self, change: &Change<'_>, author: &Author<'_>, env: Env<'_>) {
        let mark = self.expiries.mark_of(author.dot.incarnation());
        if mark == 0 && self.increment_packed_field(change, author.dot).is_some() {
            return;
        }

        match change {
            Change::Increment { at, .. }
            | Change::Fold { at, .. }
            | Change::Write { at, .. }
            | Change::Clear { at, .. } => {
                self.change_scalar(at, env, |scalar| match at.field {
                    None => scalar.apply(change, author, env.history, mark),
                    Some(_) => apply_to_field(scalar, change, author, env.history, mark),
                });
                if let (None, Change::Write { seen, .. } | Change::Clear { seen, .. }) =
                    (at.field, change)
                {
                    let sums = known_sums(seen, env.history);
                    self.change_all_parts(|part| part.clear(author, &sums));
                }
            }
            Change::WriteFields { time, fields, .. } => {
                self.write_fields(fields, *time, author, env);
            }
            Change::UntimedExpiry { key, field, .. } | Change::Field { key, field, .. } => {
                let apply =
                    |scalar: &mut Scalar| apply_to_field(scalar, change, author, env.history, mark);
                self.change_scalar_dyn(&Target::field(key, field), env, &apply);
            }
            Change::DropOwn { .. } => {
                self.change_all_parts(|part| part.drop_leftovers(author.dot.incarnation()));
            }
            Change::Add { members, .. } => self.add_members(members, author, env),
            Change::Remove { members, .. } => self.remove_members(members, author),
            Change::Hll { registers, .. } => {
                let add = |hll: &mut Hll| hll.add_to_share(author.dot, registers, mark);
                self.change_parts(env, |parts| add(parts.get_mut(env.seed)));
            }
            Change::Part { change, .. } => {
                if let AnyChange::Ids(IdChange { total, by, .. }) = change {
                    self.change_scalar_dyn(&Target::key(&[]), env, &|scalar| {
                        scalar.increment(author.dot, total.clone(), &(*by).into(), mark);
                    });
                }

                self.apply_to_parts(change, author, mark, env);
            }
            Change::Sale {
                key,
                share,
                sale: sale @ IdChange { total, .. },
            } => {
                let extend = |scalar: &mut Scalar| {
                    scalar.increment(author.dot, total.clone(), &Number::ZERO, mark);
                };
                self.change_scalar_dyn(&Target::field(key, share), env, &extend);
                self.apply_to_parts(&AnyChange::Ids(sale.clone()), author, mark, env);
            }
            Change::Patch {
                key,
                base,
                time,
                from,
                bytes,
                seen,
            } => {
                let sums = known_sums(seen, env.history);
                let base = base.dot(author.dot, env.history);
                let patch = (usize::try_from(*from).unwrap_or(usize::MAX), &bytes[..]);
                let own = own_sums(&sums);
                self.change_scalar_dyn(&Target::key(key), env, &|scalar| {
                    scalar.patch(author, *time, base, patch, &own);
                });
                self.change_all_parts(|part| part.clear(author, &sums));
            }
            Change::Bit { key, at, digit } => {
                self.change_scalar_dyn(&Target::key(key), env, &|scalar| {
                    scalar.set_bit(author, *at, *digit, env.history);
                });
            }
            Change::Edit { time, edit, .. } => {
                self.edit_string(author.dot, env, &|scalar| {
                    scalar.edit(author.dot, *time, edit, env.history);
                });
            }
            Change::Value {
                key,
                of: (incarnation, number),
                value,
            } => {
                if let Some(incarnation) = env.history.find(*incarnation) {
                    let dot = Dot::new(incarnation, (*number).max(1));
                    self.change_scalar_dyn(&Target::key(key), env, &|scalar| {
                        scalar.set_full_value(dot, value);
                    });
                }
            }
            Change::Backdate { at, of, time } => {
                if let Some(dot) = env.history.known_dot(*of) {
                    self.change_scalar_dyn(at, env, &|scalar| scalar.backdate(dot, *time));
                }
            }
            Change::Free { .. } => self.apply_free(change, author, env),
            Change::ClearMaps { seen, .. } => self.clear_maps(seen, author, env),
            _ => {}
        }
    }

    /// The fast path for the increment of a field. A busy window is an object, because all sites retain its expiry.
    fn increment_packed_field(&mut self, change: &Change<'_>, dot: Dot) -> Option<()> {
        let (Change::Increment { at, total, by }, None) = (change, &self.expired) else {
            return None;
        };
        self.parts
            .find_mut::<Fields>()?
            .increment(at.field?, total, by, dot)
    }

    /// Applies the change of a part, also to the values that are set aside. `mark` is the change number of the author's
    /// latest mark on the key, or 0.
    fn apply_to_parts(
        &mut self,
        change: &AnyChange<'_>,
        author: &Author<'_>,
        mark: u64,
        env: Env<'_>,
    ) {
        let written = self.expiries.write_times(env.history);
        let until = self.hidden_until();
        let is_old = |dot: Dot| written.at(dot) < until;

        let older = self
            .expired
            .as_mut()
            .map(|expired| (&mut expired.content.parts, &is_old as _));
        let Env { history, seed } = env;
        let cx = ApplyContext {
            author,
            history,
            mark,
            seed,
        };
        self.parts.apply(older, change, &cx);
    }

    /// Applies a [`Change::Free`] to the values, and ignores any other change.
    fn apply_free(&mut self, change: &Change<'_>, author: &Author<'_>, env: Env<'_>) {
        let Change::Free {
            from,
            until,
            marks,
            increments,
            ..
        } = change
        else {
            return;
        };

        let is_marked = |dot: Dot| {
            let (incarnation, number) = env.history.wire_id(dot);
            marks
                .iter()
                .any(|(marked, mark)| *marked == incarnation && *mark < number)
        };

        let is_old = |dot: Dot| (*from..*until).contains(&env.history.time(dot)) && !is_marked(dot);
        self.free(&is_old, author, increments, env);
    }

    fn write_fields(
        &mut self,
        fields: &[(&Bytes, &Bytes)],
        time: u64,
        author: &Author<'_>,
        env: Env<'_>,
    ) {
        if self.expired.is_none() {
            return self
                .parts
                .get_mut::<Fields>(env.seed)
                .write(fields, time, author, env.seed);
        }

        for (field, value) in fields {
            let at = Target::field(&[], field);
            self.change_scalar_dyn(&at, env, &|scalar| scalar.write(author, time, value, &[]));
        }
    }

    /// Edits the string. A new edit leaves hidden values as they are, because joining them takes linear time.
    fn edit_string(&mut self, dot: Dot, env: Env<'_>, edit: &dyn Fn(&mut Scalar)) {
        if self.expired.is_none()
            || self.expiries.write_times(env.history).at(dot) >= self.hidden_until()
        {
            edit(&mut self.scalar);
        } else {
            self.change_scalar_dyn(&Target::key(&[]), env, edit);
        }
    }

    /// Changes a scalar through a trait object, so that the less frequent changes share one copy of the code.
    fn change_scalar_dyn(&mut self, at: &Target<'_>, env: Env<'_>, change: &dyn Fn(&mut Scalar)) {
        self.change_scalar(at, env, change);
    }

    fn apply_to_expiries(&mut self, change: &Change<'_>, author: &Author<'_>, history: &History) {
        let dot = author.dot;
        match change {
            // A concurrent expiry is for another value.
            Change::Write {
                at,
                time,
                keeps_expiry: false,
                ..
            } if at.field.is_none() => {
                self.expiries
                    .replace(author, Expiry::of_write(dot, *time, history), &[]);
            }
            Change::Clear { at, .. } if at.field.is_none() => self.expiries.clear(author, &[]),
            Change::Expire { expiry, .. } => {
                let expiry = Expiry {
                    dot,
                    since: Since::at(history.time(dot)),
                    until: *expiry,
                };
                self.expiries.replace(author, expiry, &[]);
            }
            Change::Expiry {
                since,
                until,
                keeps,
                ..
            } => {
                let expiry = Expiry {
                    dot,
                    since: *since,
                    until: *until,
                };
                self.expiries.replace(author, expiry, keeps);
            }
            Change::Retain { since, until, .. } => {
                self.expiries.add_retained(author, *since, *until);
            }
            Change::Free { keeps, .. } => self.expiries.clear(author, keeps),
            Change::Backdate { at, of, time } if at.field.is_none() => {
                if let Some(write) = history.known_dot(*of) {
                    self.expiries.backdate(write, *time);
                }
            }
            _ => {}
        }
    }
}

/// Returns how much of a key goes into the next chunk of a snapshot.
///
/// The chunk takes the cells of all parts from `from` on, until it has about `room` bytes, and at
/// least one cell. The first chunk also takes the rest of the key, whose size is `rest`. Returns
/// the cell at which the next chunk starts, if there is one, and the approximate size.
pub(crate) fn chunk_of<'a>(
    parts: &(impl Iterator<Item = &'a dyn Part> + Clone),
    rest: usize,
    from: u32,
    room: usize,
) -> (Option<u32>, usize) {
    let end = parts.clone().map(Container::end).max().unwrap_or(0);
    let end = u32::try_from(end).unwrap_or(u32::MAX);

    let mut until = from;
    let mut size = if from == 0 { rest } else { 0 };
    while until < end && (until == from || size < room) {
        size += parts.clone().map(|part| part.size_at(until)).sum::<usize>();
        until += 1;
    }
    ((until < end).then_some(until), size)
}

/// Snapshots.
impl Object {
    /// Returns how much of the object goes into the next snapshot chunk. See [`chunk_of`].
    pub(crate) fn chunk(&self, from: u32, room: usize) -> (Option<u32>, usize) {
        chunk_of(
            &self.all_parts().map(|part| &**part),
            OVERHEAD + self.scalar.size(),
            from,
            room,
        )
    }

    /// Returns a range of cells for a snapshot. Only the range from 0 also has the rest of the content.
    pub(crate) fn snapshot(&self, cells: &Range<u32>) -> ObjectSnapshot<'_> {
        let rest = (cells.start == 0).then_some(self);
        let expiries = rest.into_iter().flat_map(|all| all.expiries.iter());
        ObjectSnapshot {
            scalar: rest.map_or_else(Cow::default, |all| Cow::Borrowed(&all.scalar)),
            fields: self
                .part::<Fields>()
                .map(|part| part.snapshot(cells.clone()))
                .unwrap_or_default(),
            members: self
                .part::<Members>()
                .map(|part| part.snapshot(cells.clone()))
                .unwrap_or_default(),
            hlls: self
                .part::<Hll>()
                .map(|part| part.snapshot(cells.clone()))
                .unwrap_or_default(),
            expiries: expiries.map(|expiry| (expiry.dot, expiry.until)).collect(),
        }
    }

    /// Returns the part of a snapshot that format 5 introduced, for a range of cells. Returns `None` if that
    /// part is empty.
    pub(crate) fn parts_snapshot(
        &self,
        cells: &Range<u32>,
        history: &History,
    ) -> Option<PartsSnapshot<'_>> {
        let newer = self.parts.iter().filter(|part| part.kind() > Kind::Hll);
        let parts: Vec<_> = newer.map(|part| part.snapshot(cells.clone())).collect();
        let is_first = cells.start == 0;

        let sinces = if is_first {
            stored_sinces(&self.expiries, |dot| self.scalar.time_of(dot), history)
        } else {
            Vec::new()
        };

        let expired = self.expired.as_ref().map(|expired| {
            let scalar = if is_first {
                Cow::Borrowed(&expired.content.scalar)
            } else {
                Cow::default()
            };
            let parts = expired
                .content
                .parts
                .iter()
                .map(|part| part.snapshot(cells.clone()));
            Box::new((scalar, parts.collect()))
        });

        let mut bits = [None, None];
        let mut edits = [None, None];
        if is_first {
            for (at, string) in self.strings().enumerate() {
                bits[at] = string.bits_snapshot().map(Box::new);
                edits[at] = string.edits().map(Cow::Borrowed).map(Box::new);
            }
        }

        let is_plain = bits == [None, None] && edits == [None, None];
        let is_empty = parts.is_empty() && sinces.is_empty() && expired.is_none() && is_plain;
        (!is_empty).then_some(PartsSnapshot {
            parts,
            sinces,
            expired,
            bits,
            edits,
        })
    }

    /// Adds the content that one chunk of a snapshot has for this key. `name` translates its dots to the incarnation
    /// indexes of this store.
    pub(crate) fn restore(
        &mut self,
        snapshot: ObjectSnapshot<'_>,
        more: Option<PartsSnapshot<'_>>,
        name: &impl Fn(Dot) -> Dot,
        env: Env<'_>,
    ) {
        let ObjectSnapshot {
            scalar,
            fields,
            members,
            hlls,
            expiries,
        } = snapshot;
        if !scalar.is_empty() {
            self.scalar = scalar.into_owned();
            self.scalar.rename(name);
        }

        let sinces = more.as_ref().map_or(&[][..], |more| &more.sinces);
        for (at, (dot, until)) in expiries.into_iter().enumerate() {
            let dot = name(dot);
            let since = sinces
                .get(at)
                .copied()
                .unwrap_or_else(|| default_since(dot, self.scalar.time_of(dot), env.history));
            self.expiries.add(Expiry { dot, since, until });
        }

        if !fields.is_empty() {
            self.parts.restore_as::<Fields>(fields, name, env.seed);
        }
        if !members.is_empty() {
            self.parts.restore_as::<Members>(members, name, env.seed);
        }
        if !hlls.is_empty() {
            self.parts.restore_as::<Hll>(hlls, name, env.seed);
        }

        if let Some(PartsSnapshot {
            parts,
            expired,
            bits: [bits, old_bits],
            edits: [edits, old_edits],
            ..
        }) = more
        {
            self.scalar.restore_edits(edits.map(|edits| *edits), name);
            self.scalar.restore_bits(bits.map(|bits| *bits), name);
            for part in parts {
                self.parts.restore(part, name, env.seed);
            }

            if let Some((scalar, parts)) = expired.map(|expired| *expired) {
                let mut old = Self {
                    scalar: scalar.into_owned(),
                    ..Self::default()
                };
                old.scalar.rename(name);
                old.scalar.restore_bits(old_bits.map(|bits| *bits), name);
                old.scalar
                    .restore_edits(old_edits.map(|edits| *edits), name);
                for part in parts {
                    old.parts.restore(part, name, env.seed);
                }
                self.join(old, env.seed);
                self.expired.get_or_insert_default();
            }
        }

        if self.join_expired(env.seed) {
            // Chunks are made at different times, so recompute which values are set aside.
            self.recompute_split(env);
        }
        self.tidy();
    }

    /// Merges the content that another store has under the same key. An entry stays if both stores have it, or if the
    /// other side does not know its change.
    pub(crate) fn merge(&mut self, mut other: Self, sides: &Sides, env: Env<'_>) {
        self.join_expired(env.seed);
        other.join_expired(env.seed);

        self.scalar = self.scalar.merged(&other.scalar, sides);
        self.parts =
            std::mem::take(&mut self.parts).merged(other.parts, sides, (env.history, env.seed));

        let ours: Vec<Expiry> = std::mem::take(&mut self.expiries).iter().copied().collect();
        let theirs: Vec<Expiry> = other.expiries.iter().copied().collect();
        for expiry in sides.merge(&ours, &theirs, |expiry| expiry.dot) {
            self.expiries.add(expiry);
        }

        self.recompute_split(env);
        self.tidy();
    }
}

/// Returns the starts of expiries for a snapshot, or none if all are the [default](default_since). `time_of` returns the
/// time of a change that has written the key's string.
pub(super) fn stored_sinces(
    expiries: &Expiries,
    time_of: impl Fn(Dot) -> Option<u64>,
    history: &History,
) -> Vec<Since> {
    let is_default = |one: &Expiry| one.since == default_since(one.dot, time_of(one.dot), history);
    if expiries.iter().all(is_default) {
        Vec::new()
    } else {
        expiries.iter().map(|one| one.since).collect()
    }
}

/// Returns the default start of an expiry: the time at which its change has `written` the string, or else the rounded
/// time of that change.
fn default_since(dot: Dot, written: Option<u64>, history: &History) -> Since {
    match history.time(dot) {
        0 => Since::at(0),
        rounded => Since::at(written.unwrap_or(rounded)),
    }
}
