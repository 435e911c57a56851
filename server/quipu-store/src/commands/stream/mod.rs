//! Adding, removing and listing the entries of a stream.

pub(crate) mod claims;
pub(crate) mod deletion;
pub(crate) mod groups;
pub(crate) mod info;
pub(crate) mod reading;
pub(crate) mod writes;

use smallvec::SmallVec;

use crate::protocol::{
    Args, ErrorReply, Null, NullArray, OK, OptionParser, Output, Result, ToReply, is, reply,
    saturating_usize, unsigned,
};
use crate::store::Store;
use crate::store::class::STREAM;
use crate::types::stream::Stream;
use crate::types::stream::id::Id;
use crate::types::{StreamEntry, distinct};
use writes::{add_entry, cut_entries, id_suffix, set_last_id};

/// Maximum number of nodes that `~` removes at a time, unless `LIMIT` says otherwise.
const MAX_TRIMMED_NODES: usize = 100;

const INVALID_ID: ErrorReply =
    ErrorReply::new("ERR Invalid stream ID specified as stream command argument");
const TOO_SMALL: ErrorReply = ErrorReply::new(
    "ERR The ID specified in XADD is equal or smaller than the target stream top item",
);
const TWO_LIMITS: ErrorReply = ErrorReply::new(
    "ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
);

/// Parses an id. If the text has only a time, its *count* (Redis's sequence number) is `default_count`.
pub(crate) fn parse_id(text: &[u8], default_count: u64) -> Result<Id> {
    let number = |text: &str| text.parse().map_err(|_| INVALID_ID);
    let text = std::str::from_utf8(text).map_err(|_| INVALID_ID)?;
    let (ms, count) = text
        .split_once('-')
        .map_or((text, None), |(ms, count)| (ms, Some(count)));
    Ok(Id {
        ms: number(ms)?,
        count: count.map_or(Ok(default_count), number)?,
    })
}

/// Parses ids, sorts them, and removes duplicates.
fn distinct_ids(args: Args<'_>) -> Result<Vec<Id>> {
    args.iter()
        .map(|text| parse_id(text, 0))
        .collect::<Result<_>>()
        .map(distinct)
}

/// Parses the lower end of a range, or the upper end if `is_last`, and returns it as an inclusive bound. `-` and `+`
/// are the lowest and the highest id, and a leading `(` excludes the id.
pub(crate) fn parse_range_end(text: &[u8], is_last: bool) -> Result<Id> {
    match text {
        b"-" => Ok(Id::MIN),
        b"+" => Ok(Id::MAX),
        [b'(', rest @ ..] if !rest.is_empty() => {
            let id = parse_id(rest, if is_last { u64::MAX } else { 0 })?;
            let (neighbour, name) = if is_last {
                (id.previous(), "end")
            } else {
                (id.next(), "start")
            };
            neighbour.ok_or_else(|| format!("ERR invalid {name} ID for the interval").into())
        }
        _ => parse_id(text, if is_last { u64::MAX } else { 0 }),
    }
}

/// The trimming options of `XADD` and `XTRIM`.
struct Trim {
    limit: Limit,
    /// True for `~`. Only whole [nodes](crate::types::stream::STREAM_NODE) are removed then.
    is_approximate: bool,
    /// The value of `LIMIT`: the maximum number of entries that are removed, or 0 for no limit.
    max: Option<usize>,
}

enum Limit {
    /// `MAXLEN`.
    Length(usize),
    /// `MINID`: the first id that stays.
    First(Id),
}

/// The options of `XADD` and `XTRIM`, and the arguments after them.
struct XaddOptions<'a> {
    trim: Option<Trim>,
    only_existing: bool,
    is_late: bool,
    rest: Args<'a>,
}

impl<'a> XaddOptions<'a> {
    /// Parses the options of `XADD`, or those of `XTRIM` if `adds` is false.
    fn parse(args: Args<'a>, adds: bool) -> Result<Self> {
        let mut limit = None;
        let mut is_approximate = false;
        let mut max = None;
        let mut only_existing = false;
        let mut is_late = false;
        let mut options = OptionParser(args);
        while let Some(option) = options.0.first() {
            if let Some(mut threshold) = options.value("maxlen").or_else(|| options.value("minid"))
            {
                if limit.is_some() {
                    return Err(TWO_LIMITS);
                }
                if matches!(threshold, b"~" | b"=")
                    && let Some(next) = options.0.split_off_first()
                {
                    is_approximate = threshold == b"~";
                    threshold = next;
                }
                limit = Some(if is(option, "minid") {
                    Limit::First(parse_id(threshold, 0)?)
                } else {
                    Limit::Length(unsigned(
                        threshold,
                        "ERR The MAXLEN argument must be >= 0.",
                    )?)
                });
            } else if let Some(number) = options.value("limit") {
                max = Some(unsigned(number, "ERR The LIMIT argument must be >= 0.")?);
            } else if !adds {
                return Err(ErrorReply::SYNTAX);
            } else if options.flag("nomkstream") {
                only_existing = true;
            } else if options.flag("late") {
                is_late = true;
            } else {
                break;
            }
        }

        if limit.is_none() && matches!(max, Some(1..)) {
            return Err(ErrorReply::new(
                "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
            ));
        }
        if limit.is_none() && !adds {
            return Err(ErrorReply::new(
                "ERR syntax error, XTRIM must be called with a trimming strategy",
            ));
        }
        if max.is_some() && !is_approximate {
            return Err(ErrorReply::new(
                "ERR syntax error, LIMIT cannot be used without the special ~ option",
            ));
        }

        let trim = limit.map(|limit| Trim {
            limit,
            is_approximate,
            max,
        });
        Ok(Self {
            trim,
            only_existing,
            is_late,
            rest: options.0,
        })
    }
}

/// Removes the oldest entries beyond the limit, raises the keyspace event `xtrim` if there are any, and returns their
/// number.
fn apply_trim(store: &mut Store, key: &[u8], trim: &Trim) -> Result<usize> {
    let Some(stream) = store.part::<Stream>(key)? else {
        return Ok(0);
    };

    let node = store.stream_node();
    let max = match trim.max.unwrap_or(node.saturating_mul(MAX_TRIMMED_NODES)) {
        max @ 1.. if trim.is_approximate => max,
        _ => usize::MAX,
    };
    let mut surplus = match trim.limit {
        Limit::Length(length) => stream.len().saturating_sub(length).min(max),
        Limit::First(id) => stream.count_before(id, max),
    };
    if trim.is_approximate && surplus < stream.len() {
        // Round down to the boundary of a node. Earlier removals can have emptied a part of the first one.
        let before = usize::try_from(stream.added)
            .unwrap_or(0)
            .saturating_sub(stream.len())
            % node;
        surplus = ((before + surplus) / node * node).saturating_sub(before);
    }

    if let Some(last) = surplus.checked_sub(1).and_then(|index| stream.id_at(index)) {
        cut_entries(store, key, vec![(Id::MIN, Some(last))]);
        store.raise(STREAM, "xtrim", key);
    }
    Ok(surplus)
}

/// `XADD key [NOMKSTREAM] [LATE] [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|id (name value)...`.
///
/// With `LATE`, an explicit id can be lower than the last one. If it is in use, the entry gets the next free id. A
/// site that replicates a Redis needs this, because its own clients may have added newer entries.
pub(crate) fn xadd(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let key = args[0];
    let XaddOptions {
        trim,
        only_existing,
        is_late,
        rest,
    } = XaddOptions::parse(&args[1..], true)?;
    let (wanted, texts) = rest
        .split_first()
        .ok_or_else(|| ErrorReply::wrong_arity("xadd"))?;
    let wanted = NewId::parse(wanted)?;
    if texts.is_empty() || texts.len() % 2 == 1 {
        return Err(ErrorReply::wrong_arity("xadd"));
    }
    if matches!(wanted, NewId::Id(Id::MIN)) {
        return Err("ERR The ID specified in XADD must be greater than 0-0".into());
    }

    let stream = store.part::<Stream>(key)?;
    if stream.is_none() && only_existing {
        return reply(out, Null);
    }
    let last = stream.map_or(Id::MIN, Stream::last_id);
    if last == Id::MAX {
        return Err(
            "ERR The stream has exhausted the last possible ID, unable to add more items".into(),
        );
    }

    let suffix = id_suffix(store);
    let id = match wanted {
        NewId::Any => {
            let ms = store.now().max(last.ms);
            last.new_at(ms, suffix)
                .or_else(|| last.new_at(ms.checked_add(1)?, suffix))
        }
        NewId::At(ms) => last.new_at(ms, suffix),
        NewId::Id(id) if is_late => {
            let is_free = |id: &Id| stream.is_none_or(|stream| !stream.has_entry(*id));
            std::iter::successors(Some(id), |id| id.next()).find(is_free)
        }
        NewId::Id(id) => Some(id).filter(|id| *id > last),
    };
    let id = id.ok_or(TOO_SMALL)?;

    store.open_for_write(key);
    add_entry(store, key, id, texts);
    // Adding an entry sets the last id, which must not go back.
    if id < last {
        set_last_id(store, key, last, None, None);
    }
    store.raise(STREAM, "xadd", key);
    if let Some(trim) = trim {
        apply_trim(store, key, &trim)?;
    }
    reply(out, id)
}

/// The id that `XADD` asks for.
enum NewId {
    Any,
    /// Any id with this time.
    At(u64),
    Id(Id),
}

impl NewId {
    fn parse(text: &[u8]) -> Result<Self> {
        match text.strip_suffix(b"-*") {
            None if text == b"*" => Ok(Self::Any),
            Some(ms) if !ms.contains(&b'-') => Ok(Self::At(parse_id(ms, 0)?.ms)),
            _ => Ok(Self::Id(parse_id(text, 0)?)),
        }
    }
}

/// `XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count]`.
pub(crate) fn xtrim(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let options = XaddOptions::parse(&args[1..], false)?;
    let removed = options
        .trim
        .map_or(Ok(0), |trim| apply_trim(store, args[0], &trim))?;
    reply(out, removed)
}

pub(crate) fn xlen(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    reply(out, store.part::<Stream>(args[0])?.map_or(0, Stream::len))
}

pub(crate) fn xdel(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let Some(stream) = store.part::<Stream>(args[0])? else {
        return reply(out, 0_i64);
    };
    let mut ids = distinct_ids(&args[1..])?;
    ids.retain(|id| stream.has_entry(*id));
    if !ids.is_empty() {
        cut_entries(store, args[0], ids.iter().map(|id| (*id, None)).collect());
        store.raise(STREAM, "xdel", args[0]);
    }
    reply(out, ids.len())
}

/// `XSETID key last-id [ENTRIESADDED number] [MAXDELETEDID id]`.
pub(crate) fn xsetid(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let last = parse_id(args[1], 0)?;
    let mut added = None;
    let mut removed = None;
    let mut options = OptionParser(&args[2..]);
    while options.has_more() {
        if let Some(number) = options.value("entriesadded") {
            added = Some(unsigned(number, "ERR entries_added must be positive")?);
            continue;
        }
        let text = options.value("maxdeletedid").ok_or(ErrorReply::SYNTAX)?;
        removed = Some(parse_id(text, 0)?);
        if removed > Some(last) {
            return Err(ErrorReply::new(
                "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
            ));
        }
    }

    let stream = store
        .part::<Stream>(args[0])?
        .ok_or(ErrorReply::NO_SUCH_KEY)?;
    if last < stream.removed {
        return Err(
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id".into(),
        );
    }
    if stream
        .range_back(Id::MIN, Id::MAX)
        .next()
        .is_some_and(|entry| entry.id > last)
    {
        return Err(
            "ERR The ID specified in XSETID is smaller than the target stream top item".into(),
        );
    }
    if added.is_some_and(|added| added < stream.len() as u64) {
        return Err(ErrorReply::new(
            "ERR The entries_added specified in XSETID is smaller than the target stream length",
        ));
    }

    store.refresh(args[0]);
    set_last_id(
        store,
        args[0],
        last,
        added,
        removed.filter(|id| *id > Id::MIN),
    );
    store.raise(STREAM, "xsetid", args[0]);
    reply(out, OK)
}

/// `XRANGE key start end [COUNT count]`, and `XREVRANGE` with the ends in the other order.
pub(crate) fn xrange(
    store: &mut Store,
    args: Args<'_>,
    is_back: bool,
    out: &mut dyn Output,
) -> Result {
    let (first, last) = if is_back { (2, 1) } else { (1, 2) };
    let first = parse_range_end(args[first], false)?;
    let last = parse_range_end(args[last], true)?;
    let mut max = usize::MAX;
    let mut options = OptionParser(&args[3..]);
    while options.has_more() {
        max = saturating_usize(options.value("count").ok_or(ErrorReply::SYNTAX)?)?;
    }

    match store.part::<Stream>(args[0])? {
        None => reply(out, Vec::<Id>::new()),
        Some(_) if max == 0 => reply(out, NullArray),
        Some(stream) if is_back => reply(
            out,
            stream.range_back(first, last).take(max).collect::<Vec<_>>(),
        ),
        Some(stream) => reply(out, stream.range(first, last).take(max).collect::<Vec<_>>()),
    }
}

impl ToReply for Id {
    fn write_to(&self, out: &mut dyn Output) {
        let mut ms = itoa::Buffer::new();
        let mut count = itoa::Buffer::new();
        let mut text = SmallVec::<[u8; 64]>::from_slice(ms.format(self.ms).as_bytes());
        text.push(b'-');
        text.extend_from_slice(count.format(self.count).as_bytes());
        out.bulk(&text);
    }
}

impl ToReply for StreamEntry<'_> {
    fn write_to(&self, out: &mut dyn Output) {
        (self.id, &self.texts).write_to(out);
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{say, say_all, store, store_at};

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

    #[test]
    fn a_consumer_whose_polls_return_nothing_is_inactive_but_not_idle() {
        let mut store = store_at("paris", 1, 1000);
        say_all(
            &mut store,
            "XADD s 1-1 a b; XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >",
        );
        let polls = [
            "XREADGROUP GROUP g c STREAMS s >",
            "XAUTOCLAIM s g c 9999 0",
            "XCLAIM s g c 9999 1-1",
        ];
        for (second, poll) in (1..).zip(polls) {
            store.set_time(1000 + 1000 * second);
            say(&mut store, poll);
            store.set_time(1005 + 1000 * second);
            let shown = format!("{:?}", say(&mut store, "XINFO CONSUMERS s g"));
            assert!(
                shown.contains("Integer(5)") && shown.contains(&format!("Integer({second}005)")),
                "{shown}"
            );
        }
        assert!(format!("{:?}", say(&mut store, "XINFO STREAM s FULL")).contains("Integer(4000)"));
    }

    #[test]
    fn the_last_id_cannot_be_set_before_a_deleted_entry() {
        let mut store = store("paris", 1);
        say_all(&mut store, "XADD s 1-1 a b; XADD s 1-3 a b; XDEL s 1-3");
        assert!(
            format!("{:?}", say(&mut store, "XSETID s 1-2"))
                .contains("than current max_deleted_entry_id")
        );
    }
}
