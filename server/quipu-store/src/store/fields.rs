//! The writes to hash fields that can have expiries. Each makes the same decisions as its counterpart for keys.
//!
//! A field is *timed* if its expiries follow the rules of keys. It is *untimed* if it has
//! an expiry of format 6.
//!
//! A write *retains* an expiry by repeating it, so that a concurrent removal does not leave the value without one.

use std::borrow::Cow;

use serde_bytes::Bytes;

use super::Store;
use super::expiry::FoundField;
use super::purge::TAKEOVER_DELAY;
use super::sums::borrowed;
use crate::causal::{Dot, HELD, NEVER, Version, real_expiry};
use crate::types::expiries::Expiry;
use crate::types::string::expiry::{
    FieldChange, TimedField, expiry_dots, is_timed, is_untimed, timing,
};
use crate::types::{Change, Fields, Scalar, Target};

/// The expiry that a field has after a write.
#[derive(Clone, Copy)]
pub(crate) enum Lifetime {
    /// A time, which can be [`NEVER`].
    Until(u64),
    /// The field keeps its expiry, as with `KEEPTTL`.
    Kept,
}

/// Writes a field. Returns false if its expiry has passed, so that it is removed at once.
pub(crate) fn set(
    store: &mut Store,
    key: &[u8],
    field: &[u8],
    value: &[u8],
    lifetime: Lifetime,
) -> bool {
    if field_with_expiry(store, key, field).is_some_and(|it| is_untimed(&it)) {
        return set_untimed(store, key, field, value, lifetime);
    }

    refresh(store, key, field);
    let passed = last_passed_expiry(store, key, field);
    let keeps_expiries = match lifetime {
        Lifetime::Kept => {
            store.retains_expiries() || field_with_expiry(store, key, field).is_some()
        }
        Lifetime::Until(_) => passed > 0,
    };
    if keeps_expiries {
        let sums = store.sums_in_field(&Target::field(key, field));
        let write = FieldChange::Write {
            time: store.now,
            value: Bytes::new(value),
            seen: borrowed(&sums),
        };
        change(store, key, field, write);
    } else {
        store.write_field(key, field, value);
    }

    match lifetime {
        Lifetime::Kept => retain(store, key, field),
        Lifetime::Until(NEVER) if passed == 0 => {}
        Lifetime::Until(until) => return expire(store, key, field, until, Some(store.now)),
    }
    true
}

/// Writes an untimed field, which removes the expiries that this site has seen, and then writes its expiry.
fn set_untimed(
    store: &mut Store,
    key: &[u8],
    field: &[u8],
    value: &[u8],
    lifetime: Lifetime,
) -> bool {
    let until = match lifetime {
        Lifetime::Until(until) => until,
        Lifetime::Kept => stored_expiry(store, key, field)
            .filter(|until| *until > store.now)
            .map_or(NEVER, real_expiry),
    };
    store.write_field(key, field, value);
    until == NEVER || expire_at(store, key, field, until)
}

/// Removes a field. Its passed expiries stay, because they must still hide older values that can arrive.
pub(crate) fn remove(store: &mut Store, key: &[u8], field: &[u8]) {
    let keeps = timed_field(store, key, field).and_then(|scalar| {
        let timed = TimedField::of(&scalar);
        let passed = timed.passed(store.now);
        (passed > 0).then(|| timed.kept(passed))
    });
    let Some(keeps) = keeps else {
        return store.clear_field(key, field);
    };

    let sums = store.sums_in_field(&Target::field(key, field));
    let seen = borrowed(&sums);
    change(store, key, field, FieldChange::Delete { seen, keeps });
}

/// Sets the expiry of a field. If it has passed, the field is removed at once, and the result is false. In a
/// command that a migration replays, the expiry is held instead, even if it has passed.
pub(crate) fn expire_at(store: &mut Store, key: &[u8], field: &[u8], until: u64) -> bool {
    expire(store, key, field, until, None)
}

/// Sets an expiry like [`expire_at`]. `written` is the time of the value, if the same command has written it.
fn expire(store: &mut Store, key: &[u8], field: &[u8], until: u64, written: Option<u64>) -> bool {
    let until = if until == NEVER {
        NEVER
    } else {
        store.replay.stored_expiry(until)
    };
    let stays = until > store.now;
    if stays {
        set_expiry(store, key, field, until, written);
    } else {
        remove(store, key, field);
    }
    stays
}

/// Writes the expiry `until`, even if it has passed. `written` is as in [`expire`].
fn set_expiry(store: &mut Store, key: &[u8], field: &[u8], until: u64, written: Option<u64>) {
    let Some(scalar) = store
        .keys
        .content(key)
        .and_then(|it| it.part::<Fields>()?.scalar(field))
    else {
        return;
    };

    let timed = TimedField::of(&scalar);
    let passed = timed.passed(store.now);
    let rank = written.or_else(|| timed.expiries.rank_to_inherit(passed, || timed.has_write()));
    // An expiry hides only earlier writes, and the clock of their author can be ahead.
    let after = |dot| timed.written_at(dot).max(store.history.time(dot)) + 1;
    let until = timed.values().map(after).fold(until, u64::max);
    let expiry = timed
        .expiries
        .new_expiry(store.now, passed, until, rank, timed.kept(passed));
    change(store, key, field, FieldChange::Expiry(expiry));
}

/// Prepares a field for a new value, so that an expiry which has passed hides only the older values. This can write a
/// mark or remove the field.
pub(crate) fn refresh(store: &mut Store, key: &[u8], field: &[u8]) {
    let Some(scalar) = field_with_expiry(store, key, field) else {
        return;
    };
    if !is_timed(&scalar) {
        return refresh_untimed(store, key, field);
    }

    let timed = TimedField::of(&scalar);
    let passed = timed.passed(store.now);
    if passed == 0 && timed.expiry() != NEVER && !timed.has_value() {
        return store.clear_field(key, field);
    }

    let is_visible = || timed.has_value() && timed.expiry() > store.now;
    if let Some(mark) = timed
        .expiries
        .new_mark(store.me, store.now, passed, is_visible, || {
            timed.kept(passed)
        })
    {
        change(store, key, field, FieldChange::Expiry(mark));
    }
}

/// Like [`refresh`], for an untimed field. Removes it if it has expired.
fn refresh_untimed(store: &mut Store, key: &[u8], field: &[u8]) {
    if stored_expiry(store, key, field).is_some_and(|until| until < HELD && until <= store.now) {
        store.clear_field(key, field);
    }
}

/// Repeats the expiry of a field after a write, so that a concurrent removal leaves it together with the value.
/// Does nothing at a site without peers.
pub(crate) fn retain(store: &mut Store, key: &[u8], field: &[u8]) {
    let Some(scalar) = field_with_expiry(store, key, field) else {
        return;
    };
    if !store.retains_expiries() {
        return;
    }

    let timed = TimedField::of(&scalar);
    if let Some((since, until)) = timed
        .expiries
        .to_retain(timed.hidden_until, &store.open_changes())
    {
        change(store, key, field, FieldChange::Retain { since, until });
    }
}

/// Removes this site's expiry from a field that others have emptied. It would apply to the next value.
pub(super) fn drop_leftovers(store: &mut Store, key: &[u8], field: &[u8]) {
    let has_leftovers = timed_field(store, key, field).is_some_and(|scalar| {
        let timed = TimedField::of(&scalar);
        let passed = timed.passed(store.now);
        let is_own =
            |expiry: &Expiry| expiry.dot.incarnation() == store.me && expiry.until > passed;
        !timed.has_value() && timed.expiries.iter().any(is_own)
    });
    if has_leftovers {
        remove(store, key, field);
    }
}

/// Removes the expired values of at most `max` fields, and returns the number of these fields. The arguments are
/// those of [`Store::remove_expired`].
pub(super) fn free(
    store: &mut Store,
    since: u64,
    until: u64,
    known_by_all: &Version,
    max: usize,
) -> usize {
    let history = &store.history;
    let me = store.me;
    let now = store.now;
    let is_known = |dot: Dot| dot.number() <= known_by_all.of(history.id(dot.incarnation()));
    let is_due = |_, field: &Scalar| {
        let Some(timing) = timing(field) else {
            return false;
        };
        let time = if timing.cleanup > 0 {
            timing.cleanup
        } else {
            timing.until
        };

        // Only one site needs to remove the field. The other sites take over after a delay.
        let is_turn = time.saturating_add(TAKEOVER_DELAY) <= until
            || time <= until && expiry_dots(field).any(|dot| dot.incarnation() == me);
        let is_collectable = || {
            if is_timed(field) {
                is_collectable(&TimedField::of(field), until, now, &is_known)
            } else {
                expiry_dots(field).all(is_known)
            }
        };
        is_turn && !field.has(&|dot| history.time(dot) < since) && is_collectable()
    };

    let sweep = &mut store.field_sweeps.expired[usize::from(since > 0)];
    let due = sweep.find(
        &store.keys,
        store.keys.fields().with_hidden(),
        &(0..=until),
        max,
        &is_due,
    );
    for FoundField { key, field, .. } in &due {
        free_field(store, key, field, until);
    }
    due.len()
}

/// Returns true if the expiries of a field can be cleaned up: all members know those that would go, and no mark is
/// from after `until`.
fn is_collectable(
    field: &TimedField<'_>,
    until: u64,
    now: u64,
    is_known: &dyn Fn(Dot) -> bool,
) -> bool {
    let expiries = &field.expiries;
    if expiries
        .marks_after(until.saturating_add(1))
        .next()
        .is_some()
    {
        return false;
    }

    if field.has_value() {
        let mut passed = expiries
            .iter()
            .filter(|expiry| expiry.until <= until)
            .peekable();
        passed.peek().is_some() && passed.all(|expiry| is_known(expiry.dot))
    } else {
        expiries
            .iter()
            .all(|expiry| is_known(expiry.dot) && (expiry.until <= until || expiry.until > now))
    }
}

/// Removes the values of a field that have expired by a time, and the expiries that hide nothing else.
fn free_field(store: &mut Store, key: &[u8], field: &[u8], until: u64) {
    let Some(scalar) = store
        .keys
        .content(key)
        .and_then(|it| it.part::<Fields>()?.scalar(field))
    else {
        return;
    };
    if !is_timed(&scalar) || !scalar.is_alive() {
        // A field can be found twice, and the first time may have left only its newer values.
        let is_hidden = timing(&scalar).is_some_and(|timing| timing.until <= until);
        if is_hidden {
            store.clear_field(key, field);
        }
        return;
    }

    let timed = TimedField::of(&scalar);
    let keeps = timed
        .expiries
        .in_force()
        .map(|expiry| expiry.until)
        .filter(|it| *it > until)
        .collect();
    let free = FieldChange::freeing(&timed, timed.passed(until), keeps, &store.history);
    change(store, key, field, free);
}

/// Turns the expiry that a replay has held into a real one. If that has passed, the field expires in a millisecond.
pub(super) fn release(store: &mut Store, FoundField { key, field, expiry }: &FoundField) {
    let until = real_expiry(*expiry).max(store.now + 1);
    set_expiry(store, key, field, until, None);
}

/// Makes a [`Change::Field`].
fn change(store: &mut Store, key: &[u8], field: &[u8], change: FieldChange<'_>) {
    store.change(&Change::Field {
        key: Bytes::new(key),
        field: Bytes::new(field),
        change,
    });
}

/// Returns the last expiry of a field that has passed, or 0.
fn last_passed_expiry(store: &Store, key: &[u8], field: &[u8]) -> u64 {
    timed_field(store, key, field).map_or(0, |scalar| TimedField::of(&scalar).passed(store.now))
}

/// Returns the time from which a field is hidden, even if that has passed.
fn stored_expiry(store: &Store, key: &[u8], field: &[u8]) -> Option<u64> {
    Some(timing(&*field_with_expiry(store, key, field)?)?.until)
}

/// Returns a field if its expiries follow the same rules as the expiries of keys.
fn timed_field<'a>(store: &'a Store, key: &[u8], field: &[u8]) -> Option<Cow<'a, Scalar>> {
    field_with_expiry(store, key, field).filter(|scalar| is_timed(scalar))
}

/// Returns a field that has expiry metadata, unless its key has expired.
#[inline]
fn field_with_expiry<'a>(store: &'a Store, key: &[u8], field: &[u8]) -> Option<Cow<'a, Scalar>> {
    if store.keys.fields().is_empty() {
        return None;
    }
    let fields = store.keys.get(key, store.now)?.part::<Fields>()?;
    fields.expiry(field).and_then(|_| fields.scalar(field))
}
