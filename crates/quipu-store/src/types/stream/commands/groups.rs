//! Consumer groups. The home hands entries out, and acknowledgements are accepted at every site.

use std::collections::BTreeMap;

use serde_bytes::Bytes;

use super::reading::Reading;
use super::{end, id, write_entry};
use crate::causal::Dot;
use crate::database::key_at;
use crate::format::STREAMS;
use crate::protocol::{Arguments, Failure, Output, Result, integer, integer_of, is};
use crate::store::Store;
use crate::types::stream::Stream;
use crate::types::stream::groups::{Group, GroupChange, Progress};
use crate::types::stream::id::Id;
use crate::types::stream::pending::Pending;
use crate::types::stream::writes::{change_group, new_birth, set_last_id};

const NO_STREAM: Failure = Failure::new(
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.",
);

/// Returns a group of a stream, or the error that there is none.
pub(crate) fn find_group<'a>(
    store: &'a Store,
    key: &[u8],
    name: &[u8],
    place: &str,
) -> Result<(&'a Stream, &'a Group)> {
    let found = store.part::<Stream>(key)?.and_then(|stream| Some((stream, stream.group(name)?)));
    found.ok_or_else(|| {
        Failure::no_group(format_args!(
            "No such key '{}' or consumer group '{}'{place}",
            text(key),
            text(name)
        ))
    })
}

/// Returns the step of a group's place with which these entries are delivered.
pub(super) fn progress_with(store: &Store, stream: &Stream, group: &Group, new: &[(Id, Dot)]) -> Progress {
    let mut numbers = BTreeMap::new();
    for (_, dot) in new {
        let number: &mut u64 = numbers.entry(dot.incarnation()).or_default();
        *number = dot.number().max(*number);
    }
    let ids: Vec<Id> = new.iter().map(|(id, _)| *id).collect();
    Progress {
        turn: group.turn,
        numbers: numbers
            .into_iter()
            .map(|(incarnation, number)| (store.incarnations.id(incarnation), number))
            .collect(),
        last: ids.iter().copied().max().unwrap_or_default(),
        read: stream.read_with(group, &ids),
    }
}

/// Gives entries to a consumer, each with the number of its deliveries.
fn give(
    store: &mut Store,
    key: &[u8],
    (group, birth): (&[u8], u64),
    (consumer, time): (&[u8], u64),
    entries: Vec<(Id, u64)>,
    progress: Option<Progress>,
) {
    let consumer = Bytes::new(consumer);
    change_group(store, key, group, birth, GroupChange::Take { consumer, time, entries, progress });
}

pub(crate) fn text(name: &[u8]) -> String {
    String::from_utf8_lossy(key_at(name)).into_owned()
}

/// `XGROUP DESTROY key group`.
pub(crate) fn destroy(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let stream = store.part::<Stream>(args[0])?.ok_or(NO_STREAM)?;
    let is_there = stream.group(args[1]).is_some();
    if is_there {
        change_group(store, args[0], args[1], 0, GroupChange::End);
    }
    out.integer(i64::from(is_there));
    Ok(())
}

/// `XGROUP CREATECONSUMER key group consumer`.
pub(crate) fn create_consumer(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let group = existing(store, args)?;
    let is_new = !group.has_consumer(args[2]);
    if is_new {
        give(store, args[0], (args[1], group.birth), (args[2], store.now()), Vec::new(), None);
    }
    out.integer(i64::from(is_new));
    Ok(())
}

/// `XGROUP DELCONSUMER key group consumer`.
pub(crate) fn delete_consumer(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let group = existing(store, args)?;
    let pending = group.pending.count_of(args[2]);
    if group.has_consumer(args[2]) {
        change_group(store, args[0], args[1], 0, GroupChange::Leave(Bytes::new(args[2])));
    }
    integer_of(pending, out);
    Ok(())
}

/// Returns the group that a subcommand needs.
fn existing<'a>(store: &'a Store, args: Arguments<'_>) -> Result<&'a Group> {
    let stream = store.part::<Stream>(args[0])?.ok_or(NO_STREAM)?;
    stream.group(args[1]).ok_or_else(|| no_such_group(args[0], args[1]))
}

pub(crate) fn no_such_group(key: &[u8], group: &[u8]) -> Failure {
    Failure::no_group(format_args!("No such consumer group '{}' for key name '{}'", text(group), text(key)))
}

/// The options of `XGROUP CREATE` and `SETID`: whether the stream can be new, and the number of entries read.
fn options(mut args: Arguments<'_>, name: &[u8], creates: bool) -> Result<(bool, Option<u64>)> {
    let (mut makes_stream, mut read) = (false, None);
    loop {
        args = match args {
            [] => return Ok((makes_stream, read)),
            [option, rest @ ..] if creates && is(option, "mkstream") => {
                makes_stream = true;
                rest
            }
            [option, number, rest @ ..] if is(option, "entriesread") => {
                let number = integer(number)?;
                if number < -1 {
                    return Err(Failure::new("ERR value for ENTRIESREAD must be positive or -1"));
                }
                read = u64::try_from(number).ok();
                rest
            }
            _ => return Err(Failure::wrong_subcommand("XGROUP", name)),
        };
    }
}

/// `XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD number]`.
pub(crate) fn create(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let (key, name) = (args[0], args[1]);
    let (makes_stream, read) = options(&args[3..], b"CREATE", true)?;
    store.require(STREAMS, "streams")?;
    let stream = store.part::<Stream>(key)?;
    if stream.is_none() && !makes_stream {
        return Err(NO_STREAM);
    }
    let place = place(stream, args[2])?;
    if stream.is_some_and(|stream| stream.group(name).is_some()) {
        return Err(Failure::new("BUSYGROUP Consumer Group name already exists"));
    }
    if stream.is_none() {
        store.refresh(key);
        set_last_id(store, key, Id::MIN, None, None);
    }
    begin(store, key, (name, new_birth(store)), place, (0, read));
    out.status("OK");
    Ok(())
}

/// `XGROUP SETID key group id|$ [ENTRIESREAD number]`.
pub(crate) fn set_place(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let (_, read) = options(&args[3..], b"SETID", false)?;
    let group = existing(store, args)?;
    let (birth, turn) = (group.birth, group.turn + 1);
    let place = match args[2] {
        b"-" => Some(Id::MIN),
        b"+" => Some(Id::MAX),
        text => place(store.part::<Stream>(args[0])?, text)?,
    };
    begin(store, args[0], (args[1], birth), place, (turn, read));
    out.status("OK");
    Ok(())
}

/// Returns the id after which a group begins, or `None` after everything that is there.
fn place(stream: Option<&Stream>, text: &[u8]) -> Result<Option<Id>> {
    if text == b"$" {
        return Ok(None);
    }
    let id = id(text, 0)?;
    let is_last = stream.is_some_and(|stream| id > Id::MIN && id == stream.last_id());
    Ok(if is_last { None } else { Some(id) })
}

/// Sets the place of a group, which can be new.
fn begin(
    store: &mut Store,
    key: &[u8],
    (name, birth): (&[u8], u64),
    place: Option<Id>,
    (turn, read): (u64, Option<u64>),
) {
    let stream = store.part::<Stream>(key).ok().flatten();
    let last = place.or_else(|| stream.map(Stream::last_id)).unwrap_or_default();
    // Everything comes after an id before the first one.
    let first = stream.and_then(Stream::first_id);
    let is_new = place.is_some_and(|id| first.is_none_or(|first| id < first));
    let numbers = match (place, stream) {
        (Some(id), Some(stream)) if !is_new => stream.numbers_before(id),
        _ => BTreeMap::new(),
    };
    let numbers = numbers
        .into_iter()
        .map(|(incarnation, number)| (store.incarnations.id(incarnation), number))
        .collect();
    let progress = Progress { turn, numbers, last, read };
    let first = place.filter(|id| stream.is_some_and(|stream| *id > stream.last_id())).unwrap_or_default();
    change_group(store, key, name, birth, GroupChange::Begin { is_new, first, progress });
}

/// The entries of a stream for a consumer.
#[derive(Clone, Copy)]
enum Found {
    /// New ones.
    New,
    /// Those after an id that it has and has not acknowledged.
    Known(Id),
}

/// `XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]`.
pub(crate) fn xreadgroup(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let reading = Reading::parse(args, true)?;
    let (name, consumer) = reading.group.unwrap_or_default();
    let max = if reading.count == 0 { usize::MAX } else { reading.count };
    let mut found = Vec::new();
    for (key, after) in reading.keys.iter().zip(reading.ids) {
        let (stream, group) = find_group(store, key, name, " in XREADGROUP with GROUP option")?;
        if *after == b">" {
            if stream.undelivered(group).next().is_some() {
                found.push((*key, Found::New));
            }
            continue;
        }
        if *after == b"$" {
            return Err(Failure::new(
                "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.",
            ));
        }
        found.push((*key, Found::Known(id(after, 0)?)));
    }
    if found.is_empty() {
        out.null_array();
        return Ok(());
    }
    out.streams(found.len());
    for (key, found) in found {
        if out.is_full() {
            break;
        }
        out.stream();
        out.bulk(key_at(key));
        hand_out(store, key, (name, consumer), (found, max), !reading.acknowledges, out)?;
    }
    Ok(())
}

/// Replies with at most `max` entries, and notes that the consumer has them.
fn hand_out(
    store: &mut Store,
    key: &[u8],
    (name, consumer): (&[u8], &[u8]),
    (found, max): (Found, usize),
    keeps: bool,
    out: &mut dyn Output,
) -> Result {
    let (stream, group) = find_group(store, key, name, "")?;
    let (entries, progress) = match found {
        Found::New => {
            let new: Vec<_> = stream.undelivered(group).take(max).collect();
            out.array(new.len());
            for (id, _) in &new {
                write_at(stream, *id, out);
            }
            let progress = progress_with(store, stream, group, &new);
            let entries = if keeps { new.into_iter().map(|(id, _)| (id, 1)).collect() } else { Vec::new() };
            (entries, Some(progress))
        }
        Found::Known(after) => {
            let known = after.next().into_iter().flat_map(|from| group.pending.of(consumer, from));
            let known: Vec<_> = known.take(max).map(|pending| (pending.id, pending.count)).collect();
            out.array(known.len());
            for (id, _) in &known {
                write_at(stream, *id, out);
            }
            let left = known.into_iter().filter(|(id, _)| stream.has_entry(*id));
            (left.map(|(id, count)| (id, count + 1)).collect::<Vec<_>>(), None)
        }
    };
    if progress.is_some() || !entries.is_empty() || !group.has_consumer(consumer) {
        let birth = group.birth;
        give(store, key, (name, birth), (consumer, store.now()), entries, progress);
    }
    Ok(())
}

/// Writes the entry with an id, or a null in place of its content if it was removed.
fn write_at(stream: &Stream, id: Id, out: &mut dyn Output) {
    if let Some(entry) = stream.range(id, id).next() {
        return write_entry(&entry, out);
    }
    out.array(2);
    out.bulk(id.to_string().as_bytes());
    out.null_array();
}

/// `XACK key group id [id ...]`.
pub(crate) fn xack(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let group = store.part::<Stream>(args[0])?.and_then(|stream| stream.group(args[1]));
    let Some(group) = group else {
        out.integer(0);
        return Ok(());
    };
    let mut ids = args[2..].iter().map(|text| id(text, 0)).collect::<Result<Vec<Id>>>()?;
    ids.sort_unstable();
    ids.dedup();
    ids.retain(|id| group.pending.at(*id).is_some());
    integer_of(ids.len(), out);
    if !ids.is_empty() {
        change_group(store, args[0], args[1], 0, GroupChange::Acknowledge(ids));
    }
    Ok(())
}

/// `XPENDING key group [[IDLE time] start end count [consumer]]`.
pub(crate) fn xpending(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let (key, name, mut range) = (args[0], args[1], &args[2..]);
    if range.is_empty() {
        let (_, group) = find_group(store, key, name, "")?;
        summarize(group, out);
        return Ok(());
    }
    let mut idle = 0;
    if let [option, time, rest @ ..] = range
        && is(option, "idle")
    {
        (idle, range) = (u64::try_from(integer(time)?).unwrap_or(0), rest);
    }
    let (first, last, count, consumer) = match range {
        [first, last, count] => (first, last, count, None),
        [first, last, count, consumer] => (first, last, count, Some(*consumer)),
        _ => return Err(Failure::SYNTAX),
    };
    let count = usize::try_from(integer(count)?).unwrap_or(0);
    let (first, last) = (end(first, false)?, end(last, true)?);
    let (_, group) = find_group(store, key, name, "")?;
    let now = store.now();
    let pending: Box<dyn Iterator<Item = Pending<'_>>> = match consumer {
        Some(consumer) => Box::new(group.pending.of(consumer, first)),
        None => Box::new(group.pending.from(first)),
    };
    let pending = pending.take_while(|pending| pending.id <= last);
    let pending = pending.filter(|pending| now.saturating_sub(pending.time) >= idle);
    let pending: Vec<Pending<'_>> = pending.take(count).collect();
    out.array(pending.len());
    for pending in pending {
        out.array(4);
        out.bulk(pending.id.to_string().as_bytes());
        out.bulk(pending.consumer);
        out.integer(now.saturating_sub(pending.time).cast_signed());
        out.integer(pending.count.cast_signed());
    }
    Ok(())
}

/// Replies with the number of pending entries, their ends, and the number of each consumer.
fn summarize(group: &Group, out: &mut dyn Output) {
    out.array(4);
    integer_of(group.pending.len(), out);
    let Some((first, last)) = group.pending.ends() else {
        out.null();
        out.null();
        return out.null_array();
    };
    out.bulk(first.to_string().as_bytes());
    out.bulk(last.to_string().as_bytes());
    out.array(group.pending.counts().len());
    for (consumer, count) in group.pending.counts() {
        out.array(2);
        out.bulk(consumer);
        out.bulk(count.to_string().as_bytes());
    }
}
