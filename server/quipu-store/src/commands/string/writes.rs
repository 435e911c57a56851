//! Writing strings. The frames of `APPEND` and `SETRANGE` have an edit, or else a patch or the whole value: see
//! `merges_edits` and `write_part`.
//!
//! To *raise* an event is to send a keyspace notification. The *sums* of a string are the increments of a counter.

use std::borrow::Cow;

use serde_bytes::Bytes;

use crate::keyspace::{Content, NEVER};
use crate::protocol::Result;
use crate::store::class::STRING;
use crate::store::{Store, borrowed};
use crate::types::change::Base;
use crate::types::expiries::RANKED;
use crate::types::string::bits::{Digit, Text, with_bit};
use crate::types::string::edit::Edit;
use crate::types::string::field::BitField;
use crate::types::string::value::MAX_GAP;
use crate::types::{Change, Kind, Target};

/// The minimum number of bytes that a patch must save. Otherwise the whole value is written, which never leaves it
/// missing at another site.
const MIN_SAVED_BYTES: usize = 1 << 10;

/// Replaces the content and the expiry of a key with a string, and raises `set`.
pub(crate) fn set_string(store: &mut Store, key: &[u8], value: &[u8]) {
    store.open_for_write(key);
    write_string(store, key, value, false);
    store.raise(STRING, "set", key);
}

/// Replaces the content of a key with a string, and removes the TTL unless `keeps_expiry`. Raises no event.
pub(crate) fn write_string(store: &mut Store, key: &[u8], value: &[u8], keeps_expiry: bool) {
    // One lookup shows for most keys that they have neither hidden values nor increments.
    let old = store.keys.content(key);
    let is_plain = old.is_none_or(|old| old.is_plain_string_at(store.now()));
    let has_expired = !is_plain && store.last_passed_expiry(key) > 0;

    // The high bits of the write's time: the home's epoch during a decision, and 0 otherwise.
    let rank = store.prepare_rank(key);
    // The expiry of a decided value must carry the epoch too. Otherwise the expiry of a later plain write
    // would overrule it.
    let flag = if rank > 0 { RANKED } else { 0 };
    let increments = if is_plain {
        Vec::new()
    } else {
        store.prepare_removal(key)
    };

    store.change(&Change::Write {
        at: Target::key(key),
        time: store.now() + rank + flag,
        value: Bytes::new(value),
        keeps_expiry: keeps_expiry || has_expired,
        seen: borrowed(&increments),
    });
    if has_expired && !keeps_expiry {
        store.expire_written(key, NEVER);
    }
}

/// Sets a bit whose current value is `old`, in a string of `length` bytes. Sites can change other bits
/// concurrently. Returns true if the string has changed.
pub(crate) fn set_bit(
    store: &mut Store,
    key: &[u8],
    at: u32,
    is_one: bool,
    (old, length): (bool, usize),
) -> Result<bool> {
    let byte = (at / 8) as usize;
    // A read applies sums and edits after the single bits, so they would hide this one.
    let is_covered = store.get(key).is_some_and(|content| {
        content.has_sums() || content.object().is_some_and(|it| it.scalar.is_edited())
    });

    // Changed bits would force the next `BITFIELD` to write the whole string.
    let is_patchable = || {
        !merges_edits(store)
            && !store.draft.is_on()
            && length > MIN_SAVED_BYTES
            && base_of(store, key).is_some()
    };

    let is_changed = old != is_one || byte >= length;
    if is_covered || is_patchable() {
        if is_changed && merges_edits(store) {
            store.check_edit(key)?;
            edit(store, key, Edit::Field(BitField::of_bit(at, is_one)));
        } else if is_changed {
            let string = store.string(key).ok().flatten().unwrap_or_default();
            let old_byte = string.get(byte).copied().unwrap_or(0);
            write_part(store, key, byte, &[with_bit(old_byte, at as usize, is_one)]);
        }
        return Ok(is_changed);
    }

    let digit = match is_one {
        true => Digit::One,
        false if byte + 1 >= length => Digit::LastZero,
        false => Digit::Zero,
    };

    // Writing a 1 again protects it from a concurrent 0.
    if is_one || is_changed {
        drop_expired_string(store, key);
        store.open_for_write(key);
        store.change_silently(&Change::Bit {
            key: Bytes::new(key),
            at,
            digit,
        });
    }
    if is_changed {
        store.notify(key);
    }
    Ok(is_changed)
}

/// Removes an expired string. All its bits count as written at the time of the latest bit, so setting a new
/// bit would revive them.
fn drop_expired_string(store: &mut Store, key: &[u8]) {
    let has_string = |content: Content<'_>| match content.object() {
        Some(object) => object.strings().any(|string| !string.is_empty()),
        None => content.kind() == Some(Kind::String),
    };
    if store.last_passed_expiry(key) > 0
        && store.get(key).is_none()
        && store.keys.content(key).is_some_and(has_string)
    {
        store.clear(key);
    }
}

/// Returns true if changes to a part of a string are written as edits, which merge with concurrent ones. A site
/// without others writes values or patches instead, and so needs no edit log.
pub fn merges_edits(store: &Store) -> bool {
    !store.history.is_alone()
}

/// Applies the logged edits of a string, so that the reads of a command need no copy of it.
pub(crate) fn redo_edits(store: &mut Store, key: &[u8]) {
    if store.keys.has_edits() {
        store
            .keys
            .change_edited_string(key, &|scalar| scalar.redo_edits(&store.history));
    }
}

/// Applies an edit to a string, which is created if it is missing. The edit merges with concurrent ones, and the
/// expiry stays. Raises only the event `new`.
pub(crate) fn edit(store: &mut Store, key: &[u8], edit: Edit<&Bytes>) {
    drop_expired_string(store, key);
    store.open_for_write(key);

    if store.get(key).is_some_and(Content::has_sums) {
        // A read applies increments after edits, so the number becomes a written value first.
        let number = store
            .string(key)
            .ok()
            .flatten()
            .unwrap_or_default()
            .into_owned();
        write_string(store, key, &number, true);
    }

    let log = store
        .keys
        .object(key)
        .and_then(|object| object.scalar.edits());
    let time = log.map_or(store.now(), |log| log.next_time(store.id(), store.now()));
    store.change(&Change::Edit {
        key: Bytes::new(key),
        time,
        edit,
    });
}

/// Writes bytes at an offset, as a patch if that saves enough, and otherwise as a whole value. Zeros fill a gap,
/// and the expiry stays. Unlike an edit, the result does not merge with concurrent writes: the latest wins.
pub(crate) fn write_part(store: &mut Store, key: &[u8], from: usize, bytes: &[u8]) {
    store.open_for_write(key);

    // Other sites may lack the base of a patch, and cannot ask a speculative store for the value.
    let may_patch = !store.draft.is_on();
    if may_patch && from > MAX_GAP && base_of(store, key).is_none() {
        // A counter or a short bitmap becomes a written value first, so that no frame holds the gap's zeros.
        let before = store
            .string(key)
            .ok()
            .flatten()
            .filter(|before| before.len() < from - MAX_GAP);
        if let Some(before) = before.map(Cow::into_owned) {
            write_string(store, key, &before, true);
        }
    }

    let before = store.string(key).ok().flatten().unwrap_or_default();
    let end = before.len();
    let length = end.max(from + bytes.len());
    if !may_patch || length - bytes.len() < MIN_SAVED_BYTES || base_of(store, key).is_none() {
        let mut whole = before.into_owned();
        whole.resize(length, 0);
        whole[from..from + bytes.len()].copy_from_slice(bytes);
        return write_string(store, key, &whole, true);
    }

    // A patch may leave a gap of at most `MAX_GAP`, so a longer one is bridged in steps.
    for gap in (end..from.saturating_sub(MAX_GAP)).step_by(MAX_GAP) {
        patch(store, key, gap + MAX_GAP - 1, b"\0");
    }
    patch(store, key, from, bytes);
}

/// Makes a [`Change::Patch`]. Does nothing if the key has no [base](base_of).
fn patch(store: &mut Store, key: &[u8], from: usize, bytes: &[u8]) {
    let Some(base) = base_of(store, key) else {
        return;
    };

    let increments = store.prepare_removal(key);
    let key = Bytes::new(key);
    let from = from as u64;
    let bytes = Bytes::new(bytes);
    store.change(&Change::Patch {
        key,
        base,
        time: store.now(),
        from,
        bytes,
        seen: borrowed(&increments),
    });
}

/// Returns the value on which a patch of a key builds. Returns `None` for a counter, and for a string with changed
/// bits or edits.
fn base_of(store: &Store, key: &[u8]) -> Option<Base> {
    let Some(content) = store.get(key) else {
        return Some(Base::Empty);
    };
    let dot = content.scalar().base(&store.history)?;
    Some(match dot.incarnation() {
        incarnation if incarnation == store.me() => Base::Own(dot.number()),
        incarnation => Base::Other(store.history.id(incarnation), dot.number()),
    })
}

/// Writes a string as a decision of the home, such as a lock. The write carries the home's epoch, so it wins over
/// concurrent plain writes, and over the decisions of earlier epochs.
pub(crate) fn write_decided(store: &mut Store, key: &[u8], value: &[u8], keeps_expiry: bool) {
    let before = store.homes.set_deciding(true);
    write_string(store, key, value, keeps_expiry);
    store.homes.set_deciding(before);
}

/// Returns the string under a key, for readers of its length or of a part.
pub(crate) fn string_text<'a>(store: &'a Store, key: &[u8]) -> Result<Option<Text<'a>>> {
    Ok(store
        .of_kind(key, Kind::String)?
        .and_then(|content| content.text(&store.history)))
}

#[cfg(test)]
mod tests {
    use crate::Receipt;
    use crate::testing::{pass, say, store};

    #[test]
    fn an_overwritten_string_is_the_same_as_at_sites_that_receive_the_change() {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store(name, 1));
        paris.set_time(1_000_000);
        for before in [
            "SET k a",
            "INCR k",
            "SADD k a",
            "SET k a EX 1",
            "SET k a EX 100",
            "HSET k a b",
            "DEL k",
        ] {
            for command in [
                "SET k long",
                "SET k b",
                "SET k c",
                "SET k d EX 100",
                "SET k e",
            ] {
                say(&mut paris, before);
                say(&mut paris, command);
                assert!(
                    pass(&mut paris, &mut tokyo)
                        .iter()
                        .all(|receipt| *receipt == Receipt::Applied)
                );
                assert_eq!(paris.dump(), tokyo.dump(), "after {before} and {command}");
            }
            paris.set_time(paris.now() + 2000);
        }
    }
}
