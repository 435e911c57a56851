//! The bitmap commands. Concurrent changes by `SETBIT` merge, and so do those by `BITFIELD` if `merges_edits` is true.
//! `BITOP` writes a whole string.

use std::borrow::Cow;
use std::ops::Range;

use super::bitwise::{count_ones, find_other, join};
use super::string_range;
use crate::buffer::SharedBytes;
use crate::commands::string::writes::{
    edit, merges_edits, redo_edits, set_bit, set_string, string_text, write_part,
};
use crate::keyspace::Content;
use crate::protocol::{Args, ErrorReply, Output, Result, choice, integer, is, reply};
use crate::store::class::STRING;
use crate::store::{Store, races};
use crate::types::string::bits::has;
use crate::types::string::edit::Edit;
use crate::types::string::field::{BitField, FieldAction, Overflow};
use crate::types::{Kind, Text};

/// Number of bytes that are read at a time. A part with recently changed bits is a copy, which should fit into the CPU cache.
const READ_STEP: usize = 8192;

/// Maximum number of bytes between two numbers of `BITFIELD` that are read and written as one part.
const MAX_GAP: usize = 1024;

const BAD_OFFSET: ErrorReply = ErrorReply::new("ERR bit offset is not an integer or out of range");

fn parse_offset(text: &[u8]) -> Result<u32> {
    integer(text)
        .ok()
        .and_then(|at| u32::try_from(at).ok())
        .ok_or(BAD_OFFSET)
}

fn as_bit(number: i64) -> Option<bool> {
    matches!(number, 0 | 1).then_some(number == 1)
}

/// Returns a bit of a string, and the length of the string in bytes.
fn bit_of(store: &Store, key: &[u8], at: u32) -> Result<(bool, usize)> {
    let object = store.of_kind(key, Kind::String)?.and_then(Content::object);
    if let Some(found) = object.and_then(|object| object.scalar.bit(at, &store.history)) {
        return Ok(found);
    }
    let string = store.string(key)?.unwrap_or_default();
    Ok((has(&string, at), string.len()))
}

pub(crate) fn setbit(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let at = parse_offset(args[1])?;
    let is_one = integer(args[2])
        .ok()
        .and_then(as_bit)
        .ok_or("ERR bit is not an integer or out of range")?;

    redo_edits(store, args[0]);
    let before = bit_of(store, args[0], at)?;
    let is_changed = set_bit(store, args[0], at, is_one, before)?;
    if is_one && !before.0 {
        races::record_bit_set(store, args[0], at);
    }
    if is_changed {
        store.raise(STRING, "setbit", args[0]);
    }
    reply(out, before.0)
}

pub(crate) fn getbit(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let at = parse_offset(args[1])?;
    reply(out, bit_of(store, args[0], at)?.0)
}

/// Returns the bit range from `start` to `end`, inclusive, in a string of `length` bytes. Negative ends count from
/// the end of the string. `width` is the size of their unit in bits: 8 or 1.
fn bit_range([start, end]: [i64; 2], width: usize, length: usize) -> Range<usize> {
    let units = string_range(length * 8 / width, start, end);
    units.start * width..units.end * width
}

/// Returns the bytes that hold a range of bits, in parts. Each comes with the position of its first byte.
fn parts<'a>(
    string: &'a Text<'_>,
    bits: &Range<usize>,
) -> impl Iterator<Item = (usize, Cow<'a, [u8]>)> {
    let end = bits.end.div_ceil(8);
    (bits.start / 8..end)
        .step_by(READ_STEP)
        .map(move |from| (from, string.get(from..end.min(from + READ_STEP))))
}

/// Returns the number of bits in the optional unit `BYTE` or `BIT`.
fn width_of(unit: &[&[u8]]) -> Result<usize> {
    match unit {
        [] => Ok(8),
        [unit] if is(unit, "byte") => Ok(8),
        [unit] if is(unit, "bit") => Ok(1),
        _ => Err(ErrorReply::SYNTAX),
    }
}

pub(crate) fn bitcount(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (ends, width) = match &args[1..] {
        [] => ([0, -1], 8),
        [start, end, unit @ ..] if unit.len() <= 1 => {
            ([integer(start)?, integer(end)?], width_of(unit)?)
        }
        _ => return Err(ErrorReply::SYNTAX),
    };
    let Some(string) = string_text(store, args[0])? else {
        return reply(out, 0_i64);
    };

    let is_reversed = ends[0] < 0 && ends[1] < 0 && ends[0] > ends[1];
    let bits = if is_reversed {
        0..0
    } else {
        bit_range(ends, width, string.len())
    };

    let all: u64 = parts(&string, &bits)
        .map(|(_, part)| count_ones(&part))
        .sum();

    // The first and the last byte can have bits outside of the range.
    let byte_at = |bit: usize| {
        string
            .get(bit / 8..bit.div_ceil(8))
            .first()
            .copied()
            .unwrap_or(0)
    };
    let before = (byte_at(bits.start) & !(0xff >> (bits.start % 8))).count_ones();
    let after = (byte_at(bits.end) & 0xff >> (bits.end % 8)).count_ones();
    reply(out, all - u64::from(before + after))
}

pub(crate) fn bitpos(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let is_one = as_bit(integer(args[1])?).ok_or("ERR The bit argument must be 1 or 0.")?;
    let (start, width, end) = match &args[2..] {
        [] => (0, 8, None),
        [start] => (integer(start)?, 8, None),
        [start, end, unit @ ..] if unit.len() <= 1 => {
            (integer(start)?, width_of(unit)?, Some(integer(end)?))
        }
        _ => return Err(ErrorReply::SYNTAX),
    };
    let Some(string) = string_text(store, args[0])? else {
        return reply(out, -i64::from(is_one));
    };

    let bits = bit_range([start, end.unwrap_or(-1)], width, string.len());
    let found = parts(&string, &bits).find_map(|(from, part)| {
        let before = 8 * from;
        let bits = bits.start.saturating_sub(before)..(bits.end - before).min(8 * part.len());
        find_bit(&part, &bits, is_one).map(|at| before + at)
    });

    // The string counts as padded with zeros, unless the client gave an end.
    let found =
        found.or_else(|| (!is_one && end.is_none() && !bits.is_empty()).then_some(bits.end));
    reply(
        out,
        found.and_then(|at| i64::try_from(at).ok()).unwrap_or(-1),
    )
}

/// Returns the position of the first bit in the range `bits` that equals `is_one`.
fn find_bit(string: &[u8], bits: &Range<usize>, is_one: bool) -> Option<usize> {
    let other = if is_one { 0 } else { 0xff };
    let mut at = bits.start / 8;
    let end = bits.end.div_ceil(8);
    while at < end {
        at += find_other(&string[at..end], other)?;
        let mut byte = string[at] ^ other;
        // The first and the last byte can have bits outside of the range.
        if at == bits.start / 8 {
            byte &= 0xff >> (bits.start % 8);
        }
        if at == bits.end / 8 {
            byte &= !(0xff >> (bits.end % 8));
        }
        if byte != 0 {
            return Some(8 * at + byte.leading_zeros() as usize);
        }
        at += 1;
    }
    None
}

pub(crate) fn bitop(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [operation, target, keys @ ..] = args else {
        return Err(ErrorReply::SYNTAX);
    };
    // The key and the frame share a large result instead of copying it.
    let result = SharedBytes::new(combine(store, operation, keys)?);
    if !result.is_empty() {
        set_string(store, target, &result);
    } else if store.get(target).is_some() {
        store.delete(target);
    }
    reply(out, result.len())
}

/// Returns the result of a `BITOP` operation on the strings under `keys`. Shorter ones are padded with zeros.
fn combine(store: &Store, operation: &[u8], keys: &[&[u8]]) -> Result<Vec<u8>> {
    let join: fn(&mut [u8], &[u8]) = match () {
        () if is(operation, "and") => |target, source| {
            join(target, source, |one, other| one & other);
            target[source.len()..].fill(0);
        },
        () if is(operation, "or") => {
            |target, source| join(target, source, |one, other| one | other)
        }
        () if is(operation, "xor") => {
            |target, source| join(target, source, |one, other| one ^ other)
        }
        () if is(operation, "not") && keys.len() == 1 => {
            let string = store.string(keys[0])?.unwrap_or_default();
            return Ok(string.iter().map(|byte| !byte).collect());
        }
        () if is(operation, "not") => {
            return Err("ERR BITOP NOT must be called with a single source key.".into());
        }
        () => return Err(ErrorReply::SYNTAX),
    };

    // Some strings are built when they are read, so only one is held at a time.
    let mut result = store.string(keys[0])?.unwrap_or_default().into_owned();
    for key in &keys[1..] {
        let string = string_text(store, key)?.unwrap_or_default();
        result.resize(result.len().max(string.len()), 0);
        for (from, target) in (0..).step_by(READ_STEP).zip(result.chunks_mut(READ_STEP)) {
            join(
                target,
                &string.get(from.min(string.len())..from + target.len()),
            );
        }
    }
    Ok(result)
}

/// Parses the arguments of the `BITFIELD` subcommand `name`: the type, the offset, and the value unless it is `GET`.
fn parse_field(name: &[u8], args: &[&[u8]], overflow: Overflow) -> Result<BitField> {
    let width_up_to = |text, max| {
        integer(text)
            .ok()
            .and_then(|width| u8::try_from(width).ok())
            .filter(|width| (1..=max).contains(width))
    };
    let (is_signed, width) = match args[0].split_first() {
        Some((b'i', width)) => (true, width_up_to(width, 64)),
        Some((b'u', width)) => (false, width_up_to(width, 63)),
        _ => (false, None),
    };
    let width = width.ok_or(
        "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
    )?;

    let (text, factor) = args[1]
        .strip_prefix(b"#")
        .map_or((args[1], 1), |text| (text, width));
    let from = integer(text)
        .ok()
        .and_then(|at| u32::try_from(at.checked_mul(factor.into())?).ok());
    let from = from.ok_or(BAD_OFFSET)?;

    let action = match args.get(2) {
        None => FieldAction::Get,
        Some(value) if is(name, "set") => FieldAction::Set(integer(value)?),
        Some(value) => FieldAction::Add(integer(value)?),
    };
    Ok(BitField {
        action,
        overflow,
        is_signed,
        from,
        width,
    })
}

/// Parses all operations of `BITFIELD`. An `OVERFLOW` applies to the operations after it.
fn parse_fields(mut args: &[&[u8]]) -> Result<Vec<BitField>> {
    let mut fields = Vec::new();
    let mut overflow = Overflow::Wrap;
    while let Some((name, rest)) = args.split_first() {
        let used = match rest {
            [_, _, ..] if is(name, "get") => 2,
            [_, _, _, ..] if is(name, "set") || is(name, "incrby") => 3,
            [kind, ..] if is(name, "overflow") => {
                let kinds = [
                    ("wrap", Overflow::Wrap),
                    ("sat", Overflow::Saturate),
                    ("fail", Overflow::Fail),
                ];
                overflow = choice(kind, &kinds).ok_or("ERR Invalid OVERFLOW type specified")?;
                args = &rest[1..];
                continue;
            }
            _ => return Err(ErrorReply::SYNTAX),
        };
        fields.push(parse_field(name, &rest[..used], overflow)?);
        args = &rest[used..];
    }
    Ok(fields)
}

pub(crate) fn bitfield(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let fields = parse_fields(&args[1..])?;
    if fields.iter().any(|field| field.action != FieldAction::Get) {
        store.check_edit(args[0])?;
    }
    redo_edits(store, args[0]);
    // Fail on a wrong type, even if there is no operation.
    string_text(store, args[0])?;

    let mut replies = vec![None; fields.len()];
    let mut is_changed = false;
    if merges_edits(store) {
        for (field, reply) in fields.iter().zip(&mut replies) {
            is_changed |= edit_field(store, args[0], *field, reply)?;
        }
    } else {
        // Read and write each cluster of nearby numbers once. Within a cluster, the command's order applies.
        let mut order: Vec<_> = fields.iter().enumerate().collect();
        order.sort_by_key(|(_, field)| field.from);
        for near in order
            .chunk_by_mut(|(_, one), (_, next)| next.bytes().start - one.bytes().start <= MAX_GAP)
        {
            near.sort_by_key(|(index, _)| *index);
            is_changed |= run_fields(store, args[0], near, &mut replies)?;
        }
    }

    if is_changed {
        store.raise(STRING, "setbit", args[0]);
    }
    reply(out, replies)
}

/// Runs one operation as an edit, and sets its `result`. Returns true if the string has changed.
fn edit_field(
    store: &mut Store,
    key: &[u8],
    field: BitField,
    result: &mut Option<i64>,
) -> Result<bool> {
    let string = string_text(store, key)?.unwrap_or_default();
    let bytes = field.bytes();
    let grows = field.action != FieldAction::Get && bytes.end > string.len();
    let mut part = string.get(bytes.clone()).into_owned();
    part.resize(bytes.len(), 0);

    let before = part.clone();
    *result = field.run(&mut part);
    let is_changed = part != before || grows;
    if is_changed {
        // After `OVERFLOW FAIL` the string still grows, but the number must not change at any site.
        let action = if result.is_some() {
            field.action
        } else {
            FieldAction::Add(0)
        };
        edit(store, key, Edit::Field(BitField { action, ..field }));
    }
    Ok(is_changed)
}

/// Runs operations on numbers that are near each other, and writes the changed bytes with one [`write_part`]. Each
/// operation comes with its index in `replies`. Returns true if the string has changed.
fn run_fields(
    store: &mut Store,
    key: &[u8],
    near: &[(usize, &BitField)],
    replies: &mut [Option<i64>],
) -> Result<bool> {
    let fields = || near.iter().map(|(_, field)| *field);
    let is_written = |field: &&BitField| field.action != FieldAction::Get;
    let written_end = fields()
        .filter(is_written)
        .map(|field| field.bytes().end)
        .max();

    // Copy the bytes that hold the numbers. Only writes extend the copy beyond the end of the string.
    let from = fields().map(|field| field.bytes().start).min().unwrap_or(0);
    let read_end = fields().map(|field| field.bytes().end).max().unwrap_or(0);
    let string = string_text(store, key)?.unwrap_or_default();
    let length = string.len();
    let mut part = string.get(from..read_end).into_owned();
    part.resize(
        part.len()
            .max(written_end.unwrap_or(0).saturating_sub(from)),
        0,
    );

    let before = part.clone();
    for (index, field) in near {
        replies[*index] = field.run(
            part.get_mut(field.bytes().start - from..)
                .unwrap_or_default(),
        );
    }

    let differs = |at: &usize| part[*at] != before[*at];
    let last = (0..part.len()).rfind(differs).map(|at| from + at + 1);
    // The string grows even if a number did not fit.
    let Some(end) = last.max(written_end.filter(|end| *end > length)) else {
        return Ok(false);
    };
    let first = (0..part.len())
        .find(differs)
        .map_or(end - 1, |at| from + at);
    write_part(store, key, first, &part[first - from..end - from]);
    Ok(true)
}

pub(crate) fn bitfield_ro(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    if parse_fields(&args[1..])?
        .iter()
        .any(|field| field.action != FieldAction::Get)
    {
        return Err("ERR BITFIELD_RO only supports the GET subcommand".into());
    }
    bitfield(store, args, out)
}
