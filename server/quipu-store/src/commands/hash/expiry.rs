//! `HEXPIRE` and the other commands with a list `FIELDS count field...`.
//!
//! Concurrent commands follow the [rules of keys](crate::types::expiries).

use std::borrow::Cow;

use crate::causal::{NEVER, real_expiry};
use crate::protocol::{
    Args, ErrorReply, MILLIS, MILLIS_AT, Output, Result, SECONDS, SECONDS_AT, ToReply, Unit,
    at_least, choice, integer, is, reply,
};
use crate::store::Store;
use crate::store::class::HASH;
use crate::store::fields::{self, Lifetime};
use crate::store::updates::update;
use crate::types::{Fields, Target};

/// The latest expiry that Redis accepts for a field, in milliseconds since 1970.
pub(super) const MAX_EXPIRY: u64 = (1 << 46) - 1;

// The integer replies for one field, as in Redis.
const NO_FIELD: i64 = -2;
const NO_EXPIRY: i64 = -1;
const CONDITION_FAILED: i64 = 0;
const CHANGED: i64 = 1;
const REMOVED: i64 = 2;

const WRONG_COUNT: ErrorReply =
    ErrorReply::new("ERR The `numfields` parameter must match the number of arguments");
const TWO_LISTS: ErrorReply = ErrorReply::new("ERR FIELDS keyword specified multiple times");
const NO_LIST: ErrorReply = ErrorReply::new("ERR missing FIELDS argument");

/// A condition of `HEXPIRE` on the current and the new expiry.
type Condition = fn(u64, u64) -> bool;

const CONDITIONS: [(&str, Condition); 4] = [
    ("nx", |current, _| current == NEVER),
    ("xx", |current, _| current != NEVER),
    ("gt", |current, new| new > current),
    ("lt", |current, new| new < current),
];

/// `HEXPIRE key time [NX|XX|GT|LT] FIELDS count field...` and its relatives. `command` is the name for errors.
pub(crate) fn hexpire(
    store: &mut Store,
    args: Args<'_>,
    unit: Unit,
    command: &str,
    out: &mut dyn Output,
) -> Result {
    let key = args[0];
    store.part::<Fields>(key)?;
    let until = parse_time(args[1], unit, store.now(), command)?;
    let (allows, fields) = parse_condition(&args[2..])?;

    let expire = |field: &&[u8]| match expiry(store, key, field) {
        None => NO_FIELD,
        Some(current) if !allows(current, until) => CONDITION_FAILED,
        Some(_) => set_expiry(store, key, field, until),
    };
    let results: Vec<_> = fields.iter().map(expire).collect();
    raise_events(store, key, until, &results);
    reply(out, results)
}

/// `HTTL key FIELDS count field...` and its relatives. Seconds are rounded up.
pub(crate) fn httl(store: &Store, args: Args<'_>, unit: Unit, out: &mut dyn Output) -> Result {
    let from = if unit.from_now { store.now() } else { 0 };
    let ttl = |field: &&[u8]| match expiry(store, args[0], field) {
        None => NO_FIELD,
        Some(NEVER) => NO_EXPIRY,
        Some(until) => until
            .saturating_sub(from)
            .div_ceil(unit.millis.unsigned_abs())
            .cast_signed(),
    };
    let results: Vec<_> = listed_fields(store, args)?.iter().map(ttl).collect();
    reply(out, results)
}

/// `HPERSIST key FIELDS count field...`.
pub(crate) fn hpersist(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let fields = listed_fields(store, args)?;
    let persist = |field: &&[u8]| set_expiry(store, args[0], field, NEVER);
    let results: Vec<_> = fields.iter().map(persist).collect();
    raise_events(store, args[0], NEVER, &results);
    reply(out, results)
}

/// `HGETDEL key FIELDS count field...`.
pub(crate) fn hgetdel(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let fields = listed_fields(store, args)?;

    let mut has_removed = false;
    out.array(fields.len());
    for field in fields {
        let value = value(store, args[0], field);
        value.write_to(out);
        if value.is_some() {
            fields::remove(store, args[0], field);
            has_removed = true;
        }
    }

    if has_removed {
        store.raise_removal(HASH, "hdel", args[0]);
    }
    Ok(())
}

/// `HGETEX key [EX seconds | PX ms | EXAT time | PXAT time-ms | PERSIST] FIELDS count field...`.
pub(crate) fn hgetex(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let key = args[0];
    store.part::<Fields>(key)?;
    let FieldOptions { lifetime, list, .. } = FieldOptions::parse(store, &args[1..], false)?;

    let mut results = Vec::new();
    out.array(list.len());
    for field in list {
        if !out.is_full() {
            value(store, key, field).write_to(out);
        }
        if let Some(Lifetime::Until(until)) = lifetime {
            results.push(set_expiry(store, key, field, until));
        }
    }
    if let Some(Lifetime::Until(until)) = lifetime {
        raise_events(store, key, until, &results);
    }
    Ok(())
}

/// `HSETEX key [FNX|FXX] [EX seconds | PX ms | EXAT time | PXAT time-ms | KEEPTTL] FIELDS count (field value)...`.
pub(crate) fn hsetex(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let key = args[0];
    let FieldOptions {
        lifetime,
        must_exist,
        list,
    } = FieldOptions::parse(store, &args[1..], true)?;
    store.part::<Fields>(key)?;
    if must_exist == Some(true) {
        store.check_update(key)?;
    }

    let (pairs, _) = list.as_chunks::<2>();
    if must_exist.is_some_and(|wanted| {
        pairs
            .iter()
            .any(|[field, _]| expiry(store, key, field).is_some() != wanted)
    }) {
        return reply(out, false);
    }

    store.open_for_write(key);
    let mut results = Vec::new();
    for [field, value] in pairs {
        let lifetime = lifetime.unwrap_or(Lifetime::Until(NEVER));
        let set = |store: &mut Store| fields::set(store, key, field, value, lifetime);
        let stays = if must_exist == Some(true) {
            update(store, Target::field(key, field), set)
        } else {
            set(store)
        };
        results.push(if stays { CHANGED } else { REMOVED });
    }

    store.raise(HASH, "hset", key);
    if let Some(Lifetime::Until(until)) = lifetime {
        raise_events(store, key, until, &results);
    }
    reply(out, true)
}

/// Returns the expiry of a field, or [`NEVER`] if it has none. Returns `None` if readers do not see the field.
fn expiry(store: &Store, key: &[u8], field: &[u8]) -> Option<u64> {
    // Removing the last field can reveal another type under the key, and then reading a field fails.
    store.field(key, field).ok()??;
    let fields = store.part::<Fields>(key).ok()??;
    Some(fields.expiry(field).map_or(NEVER, real_expiry))
}

fn value<'a>(store: &'a Store, key: &[u8], field: &[u8]) -> Option<Cow<'a, [u8]>> {
    store.field(key, field).ok()??.to_bytes()
}

/// Sets the expiry of a field, or removes it if `until` is [`NEVER`]. A time in the past deletes the field. Returns
/// the reply for the field.
fn set_expiry(store: &mut Store, key: &[u8], field: &[u8], until: u64) -> i64 {
    match expiry(store, key, field) {
        None => NO_FIELD,
        Some(NEVER) if until == NEVER => NO_EXPIRY,
        Some(_) if fields::expire_at(store, key, field, until) => CHANGED,
        Some(_) => REMOVED,
    }
}

/// Raises `hexpire`, `hpersist` or `hdel` after fields were given the expiry `until`. `results` are the replies for
/// these fields.
fn raise_events(store: &mut Store, key: &[u8], until: u64, results: &[i64]) {
    if results.contains(&CHANGED) {
        let event = if until == NEVER {
            "hpersist"
        } else {
            "hexpire"
        };
        store.raise(HASH, event, key);
    }
    if results.contains(&REMOVED) {
        store.raise_removal(HASH, "hdel", key);
    }
}

/// The arguments of `HGETEX` and `HSETEX` after the key. They can come in any order.
#[derive(Default)]
struct FieldOptions<'a> {
    lifetime: Option<Lifetime>,
    /// True for `FXX`, and false for `FNX`.
    must_exist: Option<bool>,
    /// The fields. For `HSETEX`, each is followed by its value.
    list: Args<'a>,
}

impl<'a> FieldOptions<'a> {
    /// Parses the arguments of `HSETEX`, or those of `HGETEX` if `is_set` is false.
    fn parse(store: &Store, mut args: Args<'a>, is_set: bool) -> Result<Self> {
        let (command, last_option) = if is_set {
            ("hsetex", "KEEPTTL")
        } else {
            ("hgetex", "PERSIST")
        };
        let units = [
            ("ex", SECONDS),
            ("px", MILLIS),
            ("exat", SECONDS_AT),
            ("pxat", MILLIS_AT),
        ];

        let mut parsed = Self::default();
        while let [option, rest @ ..] = args {
            args = rest;
            let unit = choice(option, &units);
            if is(option, "fields") {
                if !parsed.list.is_empty() {
                    return Err(TWO_LISTS);
                }
                let (count, rest) = rest.split_first().ok_or(ErrorReply::MISUSE)?;
                let length = at_least(1, count, "ERR invalid number of fields")?
                    .saturating_mul(1 + usize::from(is_set));
                (parsed.list, args) = rest
                    .split_at_checked(length)
                    .ok_or("ERR wrong number of arguments")?;
            } else if is_set
                && let Some(must_exist) = choice(option, &[("fnx", false), ("fxx", true)])
            {
                if parsed.must_exist.replace(must_exist).is_some() {
                    return Err("ERR Only one of FXX or FNX arguments can be specified".into());
                }
            } else if unit.is_none() && !is(option, last_option) {
                return Err(unknown_argument(option));
            } else if parsed.lifetime.is_some() {
                return Err(format!(
                    "ERR Only one of EX, PX, EXAT, PXAT or {last_option} arguments can be specified"
                )
                .into());
            } else if let Some(unit) = unit {
                let time;
                (time, args) = rest.split_first().ok_or("ERR missing expire time")?;
                let until = parse_time(time, unit, store.now(), command)?;
                parsed.lifetime = Some(Lifetime::Until(until));
            } else {
                parsed.lifetime = Some(if is_set {
                    Lifetime::Kept
                } else {
                    Lifetime::Until(NEVER)
                });
            }
        }

        if parsed.list.is_empty() {
            Err(NO_LIST)
        } else {
            Ok(parsed)
        }
    }
}

/// Parses `[NX|XX|GT|LT]` and `FIELDS count field...`, in any order.
fn parse_condition(mut args: Args<'_>) -> Result<(Condition, Args<'_>)> {
    let mut condition = None;
    let mut fields = None;
    while let [option, rest @ ..] = args {
        args = rest;
        if is(option, "fields") {
            let (count, rest) = rest.split_first().ok_or(WRONG_COUNT)?;
            let count = at_least(
                1,
                count,
                "ERR Parameter `numFields` should be greater than 0",
            )?;
            let list;
            (list, args) = rest.split_at_checked(count).ok_or(WRONG_COUNT)?;
            if fields.replace(list).is_some() {
                return Err(TWO_LISTS);
            }
        } else if let Some(&(name, allows)) = CONDITIONS.iter().find(|(name, _)| is(option, name)) {
            if condition
                .replace((name, allows))
                .is_some_and(|(other, _)| other != name)
            {
                return Err("ERR Multiple condition flags specified".into());
            }
        } else {
            return Err(if fields.is_some() {
                WRONG_COUNT
            } else {
                unknown_argument(option)
            });
        }
    }

    Ok((
        condition.map_or(|_, _| true, |(_, allows)| allows),
        fields.ok_or(NO_LIST)?,
    ))
}

/// Parses `key FIELDS count field...`, and returns the fields. Fails if readers see another type under the key.
fn listed_fields<'a>(store: &Store, args: Args<'a>) -> Result<Args<'a>> {
    let [key, keyword, count, fields @ ..] = args else {
        return Err(ErrorReply::MISUSE);
    };
    store.part::<Fields>(key)?;
    if !is(keyword, "fields") {
        return Err("ERR Mandatory argument FIELDS is missing or not at the right position".into());
    }
    let count = at_least(1, count, "ERR Number of fields must be a positive integer")?;
    if count == fields.len() {
        Ok(fields)
    } else {
        Err(WRONG_COUNT)
    }
}

/// Parses a time, and returns the expiry in milliseconds since 1970.
fn parse_time(time: &[u8], unit: Unit, now: u64, command: &str) -> Result<u64> {
    let time = integer(time)?;
    if time < 0 {
        return Err("ERR invalid expire time, must be >= 0".into());
    }
    let until = unit.expiry(time, now, command)?;
    if until <= MAX_EXPIRY {
        Ok(until)
    } else {
        Err(ErrorReply::expire_time(command))
    }
}

fn unknown_argument(option: &[u8]) -> ErrorReply {
    format!(
        "ERR unknown argument: {}",
        option[..option.len().min(128)].escape_ascii()
    )
    .into()
}
