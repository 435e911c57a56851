//! `GET`, `SET` and the other string commands.
//!
//! A write replaces everything that its author had seen. Of concurrent writes the latest wins, but a decision of the
//! home wins over plain writes. `APPEND` and `SETRANGE` replace nothing: they are edits, which merge.

pub(crate) mod bits;
mod bitwise;
pub(crate) mod conditions;
pub(crate) mod lcs;
pub(crate) mod writes;

use std::borrow::Cow;
use std::ops::Range;

use serde_bytes::Bytes;

use crate::database::Database;
use crate::keyspace::View;
use crate::protocol::{
    Args, ErrorReply, MILLIS, MILLIS_AT, Null, OK, Output, Result, SECONDS, SECONDS_AT, ToReply,
    Unit, choice, index_range, integer, is, reply, unsigned,
};
use crate::store::class::{GENERIC, STRING};
use crate::store::updates::update;
use crate::store::{Store, races};
use crate::types::counter::partial_sum::PackedSum;
use crate::types::string::bits::Text;
use crate::types::string::edit::Edit;
use crate::types::string::value::MAX_STRING_LEN;
use crate::types::{Hll, Target};
use conditions::Comparison;
use writes::{
    edit, merges_edits, redo_edits, set_string, string_text, write_decided, write_part,
    write_string,
};

/// Returns a key's string, or a `HyperLogLog` in Redis's string encoding, which tools copy with `GET` and `SET`.
fn string_or_hll<'a>(store: &'a Store, key: &[u8]) -> Result<Option<Cow<'a, [u8]>>> {
    match store.string(key) {
        Err(_) if let Ok(Some(hll)) = store.part::<Hll>(key) => {
            Ok(Some(Cow::Owned(hll.to_bytes())))
        }
        string => string,
    }
}

/// Returns a string or a `HyperLogLog`, for readers of its length or of a range. A missing key is empty.
fn text_or_hll<'a>(store: &'a Store, key: &[u8]) -> Result<Text<'a>> {
    match string_text(store, key) {
        Ok(text) => Ok(text.unwrap_or_default()),
        Err(_) => Ok(Text::Whole(string_or_hll(store, key)?.unwrap_or_default())),
    }
}

/// Replies with the string under a key, or null. A compactly encoded counter is formatted without allocating.
fn reply_with_string(store: &Store, key: &[u8], out: &mut dyn Output) -> Result {
    match store.get(key).map(|content| content.view) {
        None => out.null(),
        Some(View::String(string)) => out.bulk(string.bytes()),
        Some(View::Counter(partials)) => {
            // Each partial sum is below 2^39, so the total cannot overflow.
            let sum: i64 = partials.iter().map(PackedSum::total).sum();
            out.bulk(itoa::Buffer::new().format(sum).as_bytes());
        }
        Some(_) => string_or_hll(store, key)?.write_to(out),
    }
    Ok(())
}

pub(crate) fn get(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    reply_with_string(store, args[0], out)
}

#[expect(clippy::unnecessary_wraps, reason = "all commands have one signature")]
pub(crate) fn mget(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    out.array(args.len());
    for key in args {
        if out.is_full() {
            break;
        }
        if reply_with_string(store, key, out).is_err() {
            out.null();
        }
    }
    Ok(())
}

pub(crate) fn strlen(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    reply(out, text_or_hll(store, args[0])?.len())
}

/// Options of `SET` and `GETEX`.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "one for each option")]
struct SetOptions<'a> {
    if_missing: bool,
    if_exists: bool,
    returns_old: bool,
    keeps_expiry: bool,
    persists: bool,
    /// The condition on the old value, and its argument.
    comparison: Option<(Comparison, &'a [u8])>,
    /// The unparsed argument of `EX`, `PX`, `EXAT` or `PXAT`, and its unit.
    time: Option<(&'a [u8], Unit)>,
}

impl<'a> SetOptions<'a> {
    /// Parses the options of `SET`, or those of `GETEX` if `is_set` is false.
    fn parse(options: Args<'a>, is_set: bool) -> Result<Self> {
        let mut parsed = Self::default();
        let units = [
            ("ex", SECONDS),
            ("px", MILLIS),
            ("exat", SECONDS_AT),
            ("pxat", MILLIS_AT),
        ];
        let mut rest = options.iter();
        while let Some(option) = rest.next() {
            let allows_time = !parsed.keeps_expiry && !parsed.persists;
            match () {
                () if allows_time && let Some(unit) = choice(option, &units) => {
                    // As in Redis, the same option may be repeated, and the last one counts.
                    if parsed.time.is_some_and(|(_, old)| old != unit) {
                        return Err(ErrorReply::SYNTAX);
                    }
                    parsed.time = Some((rest.next().ok_or(ErrorReply::SYNTAX)?, unit));
                }
                () if is_set && is(option, "nx") && !parsed.if_exists => parsed.if_missing = true,
                () if is_set && is(option, "xx") && !parsed.if_missing => parsed.if_exists = true,
                () if is_set && is(option, "get") => parsed.returns_old = true,
                () if is_set && is(option, "keepttl") && parsed.time.is_none() => {
                    parsed.keeps_expiry = true;
                }
                () if !is_set && is(option, "persist") && parsed.time.is_none() => {
                    parsed.persists = true;
                }
                () if is_set && let Some(new) = Comparison::parse(option) => {
                    if parsed.comparison.is_some_and(|(old, _)| old != new) {
                        return Err(ErrorReply::SYNTAX);
                    }
                    parsed.comparison = Some((new, rest.next().ok_or(ErrorReply::SYNTAX)?));
                }
                () => return Err(ErrorReply::SYNTAX),
            }
        }

        let has_two_conditions =
            parsed.comparison.is_some() && (parsed.if_missing || parsed.if_exists);
        if has_two_conditions {
            Err(ErrorReply::SYNTAX)
        } else {
            Ok(parsed)
        }
    }

    /// Returns the requested expiry in milliseconds since 1970, if any. `command` is the name for errors.
    fn expiry(&self, now: u64, command: &str) -> Result<Option<u64>> {
        self.time
            .map(|(time, unit)| positive_expiry(time, unit, now, command))
            .transpose()
    }
}

/// Returns true if a `SET` with these arguments runs at the home: `SET GET`, or a *decided write*. That is `SET NX`,
/// `SET` with a comparison, or `SET XX` of a string that a decided write has stored.
pub(crate) fn is_decision(store: &Store, database: Database, args: Args<'_>) -> bool {
    let has = |arg| args.iter().skip(2).any(|option| is(option, arg));
    let compares = || {
        args.iter()
            .skip(2)
            .any(|option| Comparison::parse(option).is_some())
    };
    args.len() > 2
        && (has("nx")
            || has("get")
            || compares()
            || has("xx") && store.is_decided(&database.name_of(args[0])))
}

/// Parses a time, which must be positive, and returns the expiry in milliseconds since 1970.
fn positive_expiry(time: &[u8], unit: Unit, now: u64, command: &str) -> Result<u64> {
    match integer(time)? {
        ..=0 => Err(ErrorReply::expire_time(command)),
        time => unit.expiry(time, now, command),
    }
}

pub(crate) fn set(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [key, value, options @ ..] = args else {
        return Err(ErrorReply::SYNTAX);
    };
    if options.is_empty() {
        set_string(store, key, value);
        return reply(out, OK);
    }

    let options = SetOptions::parse(options, true)?;
    let expiry = options.expiry(store.now(), "set")?;
    if options.if_exists {
        store.check_update(key)?;
    }
    let old = if options.returns_old {
        string_or_hll(store, key)?.map(Cow::into_owned)
    } else {
        None
    };

    let allowed = match options.comparison {
        Some((comparison, expected)) => {
            comparison.holds(string_or_hll(store, key)?.as_deref(), expected)?
        }
        None if options.if_missing => !store.has(key),
        None if options.if_exists => store.has(key),
        None => true,
    };
    if allowed {
        write_with_options(store, key, value, &options, expiry);
    }

    if options.returns_old {
        reply(out, old)
    } else {
        reply(out, allowed.then_some(OK))
    }
}

/// Writes the value and the expiry of a `SET` whose conditions hold, and raises its keyspace events.
fn write_with_options(
    store: &mut Store,
    key: &[u8],
    value: &[u8],
    options: &SetOptions<'_>,
    expiry: Option<u64>,
) {
    // With an expiry in the past, clients see at most a deletion.
    let has_expired = expiry.is_some_and(|expiry| store.has_passed(expiry));
    let is_deleted = has_expired && store.has(key);
    store.refresh(key);
    if !has_expired {
        store.raise_if_new(key);
    }

    // After an expiry, removing the old TTL is a change of its own. A new TTL makes that unnecessary.
    let keeps_expiry =
        options.keeps_expiry || expiry.is_some() && store.last_passed_expiry(key) > 0;
    if options.if_missing || options.comparison.is_some() {
        write_decided(store, key, value, keeps_expiry);
    } else if options.if_exists {
        let write = if store.is_decided(key) {
            write_decided
        } else {
            write_string
        };
        update(store, Target::key(key), |store| {
            write(store, key, value, keeps_expiry);
        });
    } else {
        write_string(store, key, value, keeps_expiry);
    }

    if options.if_missing {
        races::record_created(store, key);
    } else if options.returns_old {
        races::record_swapped(store, key);
    }
    if let Some(expiry) = expiry {
        store.expire_written(key, expiry);
    }

    if is_deleted {
        store.raise(GENERIC, "del", key);
    } else if !has_expired {
        store.raise(STRING, "set", key);
        if expiry.is_some() {
            store.raise(GENERIC, "expire", key);
        }
    }
}

pub(crate) fn setnx(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    msetnx(store, args, out)
}

/// `SETEX` and `PSETEX`. `command` is the name for errors.
pub(crate) fn setex(
    store: &mut Store,
    args: Args<'_>,
    unit: Unit,
    command: &str,
    out: &mut dyn Output,
) -> Result {
    let expiry = positive_expiry(args[1], unit, store.now(), command)?;
    set_string(store, args[0], args[2]);
    store.expire_written(args[0], expiry);
    store.raise(GENERIC, "expire", args[0]);
    reply(out, OK)
}

pub(crate) fn getset(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let old = string_or_hll(store, args[0])?.map(Cow::into_owned);
    set_string(store, args[0], args[1]);
    races::record_swapped(store, args[0]);
    reply(out, old)
}

pub(crate) fn getdel(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let old = string_or_hll(store, args[0])?.map(Cow::into_owned);
    if old.is_some() {
        store.delete(args[0]);
        races::record_deleted(store, args[0]);
    }
    reply(out, old)
}

pub(crate) fn getex(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let options = SetOptions::parse(&args[1..], false)?;
    let Some(value) = string_or_hll(store, args[0])? else {
        return reply(out, Null);
    };
    let expiry = options.expiry(store.now(), "getex")?;
    out.bulk(&value);

    if let Some(expiry) = expiry {
        let stays = store.expire_at(args[0], expiry);
        store.raise(GENERIC, if stays { "expire" } else { "del" }, args[0]);
    } else if options.persists && store.persist(args[0]) {
        store.raise(GENERIC, "persist", args[0]);
    }
    Ok(())
}

pub(crate) fn mset(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (pairs, []) = args.as_chunks::<2>() else {
        return Err(ErrorReply::wrong_arity("mset"));
    };
    for [key, value] in pairs {
        set_string(store, key, value);
    }
    reply(out, OK)
}

pub(crate) fn msetnx(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (pairs, []) = args.as_chunks::<2>() else {
        return Err(ErrorReply::wrong_arity("msetnx"));
    };

    let are_all_new = pairs.iter().all(|[key, _]| store.get(key).is_none());
    if are_all_new {
        for [key, value] in pairs {
            store.open_for_write(key);
            write_decided(store, key, value, false);
            races::record_created(store, key);
            store.raise(STRING, "set", key);
        }
    }
    reply(out, are_all_new)
}

pub(crate) fn append(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    store.check_edit(args[0])?;
    redo_edits(store, args[0]);
    let length = string_text(store, args[0])?.map_or(0, |text| text.len());
    if length + args[1].len() > MAX_STRING_LEN {
        return Err(ErrorReply::TOO_LONG);
    }

    if merges_edits(store) {
        edit(store, args[0], Edit::Append(Bytes::new(args[1])));
    } else {
        write_part(store, args[0], length, args[1]);
    }
    store.raise(STRING, "append", args[0]);
    reply(out, length + args[1].len())
}

pub(crate) fn setrange(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let offset: usize = unsigned(args[1], "ERR offset is out of range")?;
    store.check_edit(args[0])?;
    redo_edits(store, args[0]);
    let length = string_text(store, args[0])?.map_or(0, |text| text.len());
    if args[2].is_empty() {
        return reply(out, length);
    }
    let end = offset
        .checked_add(args[2].len())
        .filter(|end| *end <= MAX_STRING_LEN)
        .ok_or(ErrorReply::TOO_LONG)?;

    match u32::try_from(offset) {
        Ok(from) if merges_edits(store) => {
            let bytes = Bytes::new(args[2]);
            edit(store, args[0], Edit::Overwrite { from, bytes });
        }
        _ => write_part(store, args[0], offset, args[2]),
    }
    store.raise(STRING, "setrange", args[0]);
    reply(out, length.max(end))
}

pub(crate) fn getrange(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let start = integer(args[1])?;
    let end = integer(args[2])?;
    let text = text_or_hll(store, args[0])?;

    let is_reversed = start < 0 && end < 0 && start > end;
    let range = if is_reversed {
        0..0
    } else {
        string_range(text.len(), start, end)
    };
    reply(out, text.get(range))
}

/// Returns the indexes from `start` to `end`, inclusive. Negative ones count from the end, and are clamped to 0.
fn string_range(len: usize, start: i64, end: i64) -> Range<usize> {
    index_range(len, start, end.max(-i64::try_from(len).unwrap_or(i64::MAX)))
}
