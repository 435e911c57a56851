//! `HSET` and the other hash commands.
//!
//! Each field is a string or counter of its own, so changes of different fields do not conflict.

pub(crate) mod expiry;

use quipu_rdb::Value;
use serde_bytes::Bytes;

use crate::causal::{NEVER, real_expiry};
use crate::commands::counter::{decimal_sum, integer_sum, parse_decimal, prepare_increment};
use crate::commands::stock::writes::renew_stock;
use crate::keyspace::View;
use crate::number::Number;
use crate::protocol::{
    Args, ErrorReply, OK, Output, Random, Result, Scan, Scanned, ToReply, integer, reply,
};
use crate::store::class::HASH;
use crate::store::fields::{self, Lifetime};
use crate::store::{Portable, Store, races};
use crate::types::hash::{Fields, Pair};
use crate::types::string::Visible;
use crate::types::{Change, Few, Target, distinct_names};

/// Maximum size of the fields and values of one [`Change::WriteFields`], in bytes. A larger command makes one change
/// for each field, so that a frame can end between them.
const MAX_BATCH_BYTES: usize = 1 << 16;

pub(crate) fn hset(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    reply(out, write_all(store, args, "hset")?)
}

pub(crate) fn hmset(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    write_all(store, args, "hmset")?;
    reply(out, OK)
}

/// Runs `HSET` or `HMSET` without replying, and returns how many fields are new. `command` is the name for errors.
fn write_all(store: &mut Store, args: Args<'_>, command: &str) -> Result<usize> {
    let key = args[0];
    let (pairs, []) = args[1..].as_chunks::<2>() else {
        return Err(ErrorReply::wrong_arity(command));
    };

    if let Some(new) = new_plain_fields(store, key, pairs)? {
        let fields = pairs
            .iter()
            .map(|[field, value]| (Bytes::new(field), Bytes::new(value)))
            .collect();
        store.open_for_write(key);
        store.change(&Change::WriteFields {
            key: Bytes::new(key),
            time: store.now(),
            fields,
        });
        races::record_added(store, key, new.iter().copied());
        store.raise(HASH, "hset", key);
        return Ok(new.len());
    }

    store.open_for_write(key);
    let mut new = 0;
    for [field, value] in pairs {
        let is_new = store.field(key, field)?.is_none();
        fields::set(store, key, field, value, Lifetime::Until(NEVER));
        races::record_added(store, key, is_new.then_some(*field));
        new += usize::from(is_new);
    }
    store.raise(HASH, "hset", key);
    Ok(new)
}

/// Returns the fields among `pairs` that the hash does not have yet, or `None` if one [`Change::WriteFields`] cannot
/// write all pairs.
///
/// That change cannot remove increments of other incarnations. It therefore needs a key without hidden content, and
/// fields that are missing or hold a single value without a TTL.
fn new_plain_fields<'a>(
    store: &Store,
    key: &[u8],
    pairs: &[[&'a [u8]; 2]],
) -> Result<Option<Few<&'a [u8]>>> {
    let fields = store.part::<Fields>(key)?;
    let has_no_hidden = match store.keys.content(key).map(|content| content.view) {
        Some(View::Object(object)) => fields.is_some() && object.expired.is_none(),
        content => fields.is_some() || content.is_none(),
    };
    let size: usize = pairs.as_flattened().iter().map(|text| text.len()).sum();
    if !has_no_hidden || size > MAX_BATCH_BYTES {
        return Ok(None);
    }

    let mut are_plain = true;
    let new = distinct_names(pairs.iter().map(|[field, _]| *field).filter(|field| {
        let exists = fields.map_or(Some(false), |fields| fields.has_plain(field));
        are_plain &= exists.is_some();
        exists == Some(false)
    }));
    Ok(are_plain.then_some(new))
}

pub(crate) fn hsetnx(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let is_new = store.field(args[0], args[1])?.is_none();
    if is_new {
        store.open_for_write(args[0]);
        fields::set(store, args[0], args[1], args[2], Lifetime::Until(NEVER));
        races::record_added(store, args[0], [args[1]]);
        store.raise(HASH, "hset", args[0]);
    }
    reply(out, is_new)
}

pub(crate) fn hdel(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    store.part::<Fields>(args[0])?;
    let mut removed = 0_usize;
    for field in &args[1..] {
        // Removing the last field can reveal another type under the key, and then reading a field fails.
        if store.field(args[0], field).unwrap_or_default().is_some() {
            fields::remove(store, args[0], field);
            races::record_removed(store, args[0], [field]);
            removed += 1;
        }
    }

    if removed > 0 {
        store.raise_removal(HASH, "hdel", args[0]);
    }
    reply(out, removed)
}

pub(crate) fn hget(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let visible = store.field(args[0], args[1])?;
    reply(out, visible.and_then(|visible| visible.to_bytes()))
}

pub(crate) fn hmget(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let fields = store.part::<Fields>(args[0])?;
    out.array(args.len() - 1);
    for field in &args[1..] {
        if out.is_full() {
            break;
        }
        fields
            .and_then(|fields| fields.visible(field, &store.history).to_bytes())
            .write_to(out);
    }
    Ok(())
}

pub(crate) fn hexists(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    reply(out, store.field(args[0], args[1])?.is_some())
}

pub(crate) fn hstrlen(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let visible = store.field(args[0], args[1])?;
    let value = visible.as_ref().and_then(Visible::to_bytes);
    reply(out, value.map_or(0, |value| value.len()))
}

pub(crate) fn hlen(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    races::record_counted(store, args[0]);
    reply(out, store.part::<Fields>(args[0])?.map_or(0, Fields::len))
}

/// Returns the fields of a hash with their values. A missing key has none.
pub(crate) fn pairs<'a>(
    store: &'a Store,
    key: &[u8],
) -> Result<impl Iterator<Item = Pair<'a>> + use<'a>> {
    Ok(store
        .part::<Fields>(key)?
        .into_iter()
        .flat_map(|fields| fields.pairs(&store.history)))
}

pub(crate) fn hgetall(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let empty = Fields::default();
    let fields = store.part::<Fields>(args[0])?.unwrap_or(&empty);
    out.map(fields.len());
    for (field, value) in fields.pairs(&store.history) {
        out.bulk(&field);
        out.bulk(&value);
    }
    Ok(())
}

pub(crate) fn hkeys(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    out.array(store.part::<Fields>(args[0])?.map_or(0, Fields::len));
    pairs(store, args[0])?.for_each(|(field, _)| out.bulk(&field));
    Ok(())
}

pub(crate) fn hvals(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let values: Vec<_> = pairs(store, args[0])?.map(|(_, value)| value).collect();
    reply(out, values)
}

pub(crate) fn hincrby(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let key = args[0];
    let field = args[1];
    let by = integer(args[2])?;
    let visible = store.field(key, field)?;
    let sum = integer_sum(visible.as_ref(), by, ErrorReply::FIELD_NOT_INTEGER)?;

    store.open_for_write(key);
    increment_field(store, key, field, Number::from(by));
    store.raise(HASH, "hincrby", key);
    reply(out, sum)
}

pub(crate) fn hincrbyfloat(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let key = args[0];
    let field = args[1];
    let by = parse_decimal(args[2], ErrorReply::new("ERR value is NaN or Infinity"))?;
    let visible = store.field(key, field)?;
    let sum = decimal_sum(visible.as_ref(), &by, ErrorReply::FIELD_NOT_FLOAT)?;

    store.open_for_write(key);
    increment_field(store, key, field, by);
    store.raise(HASH, "hincrbyfloat", key);
    reply(out, sum.to_string())
}

pub(crate) fn hscan(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let mut scan =
        Scan::parse_for_collection(store.has_small_encoding(args[0]), args, Scanned::Fields)?;
    let step = if scan.names_only { 2 } else { 1 };
    let fields = store.part::<Fields>(args[0])?;
    let (next, found): (_, Vec<Pair<'_>>) = match fields.map(|fields| (fields, fields.alive())) {
        None => (0, Vec::new()),
        Some((fields, None)) => (
            0,
            scan.all(fields.pairs(&store.history), |(field, _)| field),
        ),
        Some((_, Some((table, alive)))) => {
            let (next, found) = scan.page(table, alive, |_, _| true)?;
            let pairs = found.into_iter().map(|(field, entry)| {
                let value = entry.visible(&store.history).to_bytes();
                (field.into(), value.unwrap_or_default())
            });
            (next, pairs.collect())
        }
    };

    let parts = found.iter().flat_map(|(field, value)| [&**field, &**value]);
    let parts: Vec<_> = parts.step_by(step).collect();
    reply(out, (next.to_string(), parts))
}

pub(crate) fn hrandfield(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let random = Random::parse(&args[1..], "withvalues")?;
    let mut rng = store.rng.clone();
    let fields = store.part::<Fields>(args[0])?;
    let entry = |index| fields?.nth(index, &store.history);
    random.write(fields.map_or(0, Fields::len), &mut rng, entry, out);
    store.rng = rng;
    Ok(())
}

/// Adds `by` to a field, which keeps its TTL. The caller checks the result beforehand, and raises the event.
pub(crate) fn increment_field(store: &mut Store, key: &[u8], field: &[u8], by: Number) {
    fields::refresh(store, key, field);
    let at = Target::field(key, field);
    let total = prepare_increment(store, at, &by);
    store.change(&Change::Increment { at, total, by });
    fields::retain(store, key, field);
}

/// Writes the fields of a key that has no value, in as few changes as possible.
fn write_new_fields<'a>(
    store: &mut Store,
    key: &[u8],
    pairs: impl Iterator<Item = (&'a [u8], &'a [u8])>,
) {
    // The remains of an old value can have increments, which only a change of one field removes.
    if store.keys.content(key).is_some() {
        return pairs.for_each(|(field, value)| store.write_field(key, field, value));
    }

    let mut pairs = pairs.peekable();
    while pairs.peek().is_some() {
        let mut fields = Few::new();
        let mut size = 0;
        while let Some((field, value)) = pairs.next_if(|_| size < MAX_BATCH_BYTES) {
            size += field.len() + value.len();
            fields.push((Bytes::new(field), Bytes::new(value)));
        }
        store.change(&Change::WriteFields {
            key: Bytes::new(key),
            time: store.now(),
            fields,
        });
    }
}

impl Portable for Fields {
    fn copy_to(&self, store: &mut Store, key: &[u8]) {
        let pairs: Vec<_> = self.pairs(&store.history).collect();
        let texts = pairs.iter().map(|(field, value)| (&**field, &**value));
        write_new_fields(store, key, texts);

        for (field, _) in pairs.iter().filter(|_| self.has_expiries()) {
            if let Some(until) = self.expiry(field).filter(|until| *until != NEVER) {
                fields::expire_at(store, key, field, real_expiry(until));
            }
        }
    }

    fn write_dump(store: &mut Store, key: &[u8], value: &Value) -> Option<()> {
        let Value::Hash(texts, expiries) = value else {
            return None;
        };

        let pairs = || texts.iter().step_by(2).zip(texts.iter().skip(1).step_by(2));
        write_new_fields(store, key, pairs());

        for ((field, _), until) in pairs().zip(expiries).filter(|(_, until)| **until > 0) {
            fields::expire_at(store, key, field, expiry::MAX_EXPIRY.min(*until));
        }
        renew_stock(store, key, key);
        Some(())
    }
}
