//! Streams.

pub(crate) mod claims;
pub(crate) mod groups;
pub(crate) mod info;
pub(crate) mod reading;

use super::Stream;
use super::id::Id;
use super::writes::{add_entry, cut_entries, mark_of_ids, set_last_id};
use crate::format::STREAMS;
use crate::protocol::{Arguments, Failure, Output, Result, integer, integer_of, is};
use crate::store::Store;
use crate::types::StreamEntry;

/// Maximum number of nodes that `~` removes at a time, unless `LIMIT` says otherwise.
const NODES: usize = 100;

const INVALID_ID: Failure = Failure::new("ERR Invalid stream ID specified as stream command argument");
const TOO_SMALL: Failure =
    Failure::new("ERR The ID specified in XADD is equal or smaller than the target stream top item");
const TWO_LIMITS: Failure =
    Failure::new("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");

/// Parses an id. If it has only a time, the count is `missing`.
pub(crate) fn id(text: &[u8], missing: u64) -> Result<Id> {
    let number = |text: &str| text.parse().map_err(|_| INVALID_ID);
    let text = std::str::from_utf8(text).map_err(|_| INVALID_ID)?;
    let (ms, count) = text.split_once('-').map_or((text, None), |(ms, count)| (ms, Some(count)));
    Ok(Id { ms: number(ms)?, count: count.map_or(Ok(missing), number)? })
}

/// Parses an end of a range. `-` and `+` stand for all ids, and a parenthesis excludes the id.
pub(crate) fn end(text: &[u8], is_last: bool) -> Result<Id> {
    match text {
        b"-" => Ok(Id::MIN),
        b"+" => Ok(Id::MAX),
        [b'(', rest @ ..] if !rest.is_empty() => {
            let id = id(rest, if is_last { u64::MAX } else { 0 })?;
            let (neighbour, name) = if is_last { (id.previous(), "end") } else { (id.next(), "start") };
            neighbour.ok_or_else(|| format!("ERR invalid {name} ID for the interval").into())
        }
        _ => id(text, if is_last { u64::MAX } else { 0 }),
    }
}

/// A limit for the entries of a stream.
struct Trim {
    limit: Limit,
    /// True for `~`. Only whole [nodes](crate::types::STREAM_NODE) are removed then.
    is_about: bool,
    /// The value of `LIMIT`: most entries that are removed, or 0.
    max: Option<usize>,
}

enum Limit {
    Length(usize),
    /// The first id that stays.
    First(Id),
}

/// The options of `XADD` and `XTRIM`, and the arguments after them.
struct Options<'a> {
    trim: Option<Trim>,
    only_known: bool,
    is_late: bool,
    rest: Arguments<'a>,
}

impl<'a> Options<'a> {
    fn parse(mut args: Arguments<'a>, adds: bool) -> Result<Self> {
        let (mut limit, mut is_about, mut max) = (None, false, None);
        let (mut only_known, mut is_late) = (false, false);
        while let [option, rest @ ..] = args {
            let name = if is(option, "maxlen") { "maxlen" } else { "minid" };
            if is(option, name) && !rest.is_empty() {
                if limit.is_some() {
                    return Err(TWO_LIMITS);
                }
                is_about = rest.len() > 1 && rest[0] == b"~";
                let rest = &rest[usize::from(rest.len() > 1 && [&b"~"[..], b"="].contains(&rest[0]))..];
                limit = Some(if name == "minid" {
                    Limit::First(id(rest[0], 0)?)
                } else {
                    let length = usize::try_from(integer(rest[0])?);
                    Limit::Length(length.map_err(|_| Failure::new("ERR The MAXLEN argument must be >= 0."))?)
                });
                args = &rest[1..];
            } else if is(option, "limit") && !rest.is_empty() {
                let number = usize::try_from(integer(rest[0])?);
                max = Some(number.map_err(|_| Failure::new("ERR The LIMIT argument must be >= 0."))?);
                args = &rest[1..];
            } else if adds && is(option, "nomkstream") {
                (only_known, args) = (true, rest);
            } else if adds && is(option, "late") {
                (is_late, args) = (true, rest);
            } else if adds {
                break;
            } else {
                return Err(Failure::SYNTAX);
            }
        }
        let problem = match (&limit, max) {
            (None, Some(1..)) => {
                "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
            }
            (None, _) if !adds => "ERR syntax error, XTRIM must be called with a trimming strategy",
            (_, Some(_)) if !is_about => {
                "ERR syntax error, LIMIT cannot be used without the special ~ option"
            }
            _ => "",
        };
        if !problem.is_empty() {
            return Err(Failure::new(problem));
        }
        let trim = limit.map(|limit| Trim { limit, is_about, max });
        Ok(Self { trim, only_known, is_late, rest: args })
    }
}

/// Removes the oldest entries that are too many, and returns their number.
fn shorten(store: &mut Store, key: &[u8], trim: &Trim) -> Result<usize> {
    let Some(stream) = store.part::<Stream>(key)? else { return Ok(0) };
    let node = store.stream_node();
    let max = match trim.max.unwrap_or(node.saturating_mul(NODES)) {
        max @ 1.. if trim.is_about => max,
        _ => usize::MAX,
    };
    let mut surplus = match trim.limit {
        Limit::Length(length) => stream.len().saturating_sub(length).min(max),
        Limit::First(id) => stream.count_before(id, max),
    };
    if trim.is_about && surplus < stream.len() {
        // A part of the first node can be gone.
        let before = usize::try_from(stream.history().0).unwrap_or(0).saturating_sub(stream.len()) % node;
        surplus = ((before + surplus) / node * node).saturating_sub(before);
    }
    if let Some(last) = surplus.checked_sub(1).and_then(|index| stream.id_at(index)) {
        cut_entries(store, key, vec![(Id::MIN, Some(last))]);
    }
    Ok(surplus)
}

/// `XADD key [NOMKSTREAM] [LATE] [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|id name value [name value ...]`.
///
/// With `LATE`, the entry can be older than the last one, and gets the next free id. A site that follows a Redis needs this, because
/// clients may have added newer entries here.
pub(crate) fn xadd(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let key = args[0];
    let Options { trim, only_known, is_late, rest } = Options::parse(&args[1..], true)?;
    let (wanted, texts) = rest.split_first().ok_or_else(|| Failure::wrong_number("xadd"))?;
    let wanted = Wanted::parse(wanted)?;
    if texts.is_empty() || texts.len() % 2 == 1 {
        return Err(Failure::wrong_number("xadd"));
    }
    if matches!(wanted, Wanted::Id(Id::MIN)) {
        return Err(Failure::new("ERR The ID specified in XADD must be greater than 0-0"));
    }
    let stream = store.part::<Stream>(key)?;
    if stream.is_none() && only_known {
        out.null();
        return Ok(());
    }
    let last = stream.map_or(Id::MIN, Stream::last_id);
    if last == Id::MAX {
        return Err(Failure::new(
            "ERR The stream has exhausted the last possible ID, unable to add more items",
        ));
    }
    let mark = mark_of_ids(store);
    let id = match wanted {
        Wanted::Any => {
            let ms = store.now().max(last.ms);
            last.new_at(ms, mark).or_else(|| last.new_at(ms.checked_add(1)?, mark))
        }
        Wanted::At(ms) => last.new_at(ms, mark),
        Wanted::Id(id) if is_late => {
            let is_free = |id: &Id| stream.is_none_or(|stream| !stream.has_entry(*id));
            std::iter::successors(Some(id), |id| id.next()).find(is_free)
        }
        Wanted::Id(id) => Some(id).filter(|id| *id > last),
    };
    let id = id.ok_or(TOO_SMALL)?;
    store.require(STREAMS, "streams")?;
    store.refresh(key);
    add_entry(store, key, id, texts);
    if id < last {
        set_last_id(store, key, last, None, None);
    }
    if let Some(trim) = trim {
        shorten(store, key, &trim)?;
    }
    out.bulk(id.to_string().as_bytes());
    Ok(())
}

/// The id that `XADD` asks for.
enum Wanted {
    Any,
    /// Any id with this time.
    At(u64),
    Id(Id),
}

impl Wanted {
    fn parse(text: &[u8]) -> Result<Self> {
        if text == b"*" {
            return Ok(Self::Any);
        }
        match text.strip_suffix(b"-*") {
            Some(ms) if !ms.contains(&b'-') => Ok(Self::At(id(ms, 0)?.ms)),
            _ => Ok(Self::Id(id(text, 0)?)),
        }
    }
}

/// `XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count]`.
pub(crate) fn xtrim(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let options = Options::parse(&args[1..], false)?;
    let removed = options.trim.map_or(Ok(0), |trim| shorten(store, args[0], &trim))?;
    integer_of(removed, out);
    Ok(())
}

pub(crate) fn xlen(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    integer_of(store.part::<Stream>(args[0])?.map_or(0, Stream::len), out);
    Ok(())
}

pub(crate) fn xdel(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let stream = store.part::<Stream>(args[0])?;
    let ids = args[1..].iter().map(|text| id(text, 0)).collect::<Result<Vec<_>>>();
    let Some(stream) = stream else {
        out.integer(0);
        return Ok(());
    };
    let mut ids = ids?;
    ids.sort_unstable();
    ids.dedup();
    ids.retain(|id| stream.has_entry(*id));
    integer_of(ids.len(), out);
    if !ids.is_empty() {
        cut_entries(store, args[0], ids.into_iter().map(|id| (id, None)).collect());
    }
    Ok(())
}

/// `XSETID key last-id [ENTRIESADDED number] [MAXDELETEDID id]`.
pub(crate) fn xsetid(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let last = id(args[1], 0)?;
    let (mut added, mut removed, mut options) = (None, None, &args[2..]);
    while let [option, value, rest @ ..] = options {
        if is(option, "entriesadded") {
            let number = u64::try_from(integer(value)?);
            added = Some(number.map_err(|_| Failure::new("ERR entries_added must be positive"))?);
        } else if is(option, "maxdeletedid") {
            removed = Some(id(value, 0)?);
            if removed > Some(last) {
                return Err(Failure::new(
                    "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                ));
            }
        } else {
            return Err(Failure::SYNTAX);
        }
        options = rest;
    }
    if !options.is_empty() {
        return Err(Failure::SYNTAX);
    }
    let stream = store.part::<Stream>(args[0])?.ok_or(Failure::NO_SUCH_KEY)?;
    if stream.range_back(Id::MIN, Id::MAX).next().is_some_and(|entry| entry.id > last) {
        return Err(Failure::new(
            "ERR The ID specified in XSETID is smaller than the target stream top item",
        ));
    }
    if added.is_some_and(|added| added < stream.len() as u64) {
        return Err(Failure::new(
            "ERR The entries_added specified in XSETID is smaller than the target stream length",
        ));
    }
    set_last_id(store, args[0], last, added, removed.filter(|id| *id > Id::MIN));
    out.status("OK");
    Ok(())
}

/// `XRANGE key start end [COUNT count]`, and `XREVRANGE` with the ends in the other order.
pub(crate) fn xrange(store: &mut Store, args: Arguments<'_>, is_back: bool, out: &mut dyn Output) -> Result {
    let (first, last) = if is_back { (2, 1) } else { (1, 2) };
    let (first, last) = (end(args[first], false)?, end(args[last], true)?);
    let (mut max, mut options) = (None, &args[3..]);
    while let [option, number, rest @ ..] = options
        && is(option, "count")
    {
        (max, options) = (Some(usize::try_from(integer(number)?).unwrap_or(0)), rest);
    }
    if !options.is_empty() {
        return Err(Failure::SYNTAX);
    }
    let stream = store.part::<Stream>(args[0])?;
    if max == Some(0) && stream.is_some() {
        out.null_array();
        return Ok(());
    }
    let (count, stream) = (max.unwrap_or(usize::MAX), stream.into_iter());
    let entries: Vec<_> = if is_back {
        stream.flat_map(|stream| stream.range_back(first, last)).take(count).collect()
    } else {
        stream.flat_map(|stream| stream.range(first, last)).take(count).collect()
    };
    write_entries(&entries, out);
    Ok(())
}

pub(crate) fn write_entries(entries: &[StreamEntry<'_>], out: &mut dyn Output) {
    out.array(entries.len());
    for entry in entries {
        write_entry(entry, out);
    }
}

pub(crate) fn write_entry(entry: &StreamEntry<'_>, out: &mut dyn Output) {
    out.array(2);
    out.bulk(entry.id.to_string().as_bytes());
    out.array(entry.texts.len());
    entry.texts.iter().for_each(|text| out.bulk(text));
}

#[cfg(test)]
mod tests {
    use crate::testing::{say, store};

    #[test]
    fn a_late_entry_is_added_before_the_last_one() {
        let mut store = store("paris", 1);
        for (command, shown) in [
            ("XADD s 5-1 a new", "5-1"),
            ("XADD s LATE 3-0 a old", "3-0"),
            ("XADD s LATE 5-1 a same", "5-2"),
            ("XADD s LATE 4-0 a old", "4-0"),
            ("XADD s 5-2 a small", "equal or smaller"),
            ("XDEL s 5-2", "Integer(1)"),
            ("XADD s 5-2 a small", "equal or smaller"),
            ("XLEN s", "Integer(3)"),
        ] {
            let reply = match say(&mut store, command) {
                crate::Reply::Bulk(id) => String::from_utf8(id).unwrap(),
                other => format!("{other:?}"),
            };
            assert!(reply.contains(shown), "{command}: {reply}");
        }
    }
}
