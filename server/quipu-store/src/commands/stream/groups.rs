//! `XGROUP`, `XREADGROUP`, `XACK` and `XPENDING`. The home delivers entries, and every site accepts acknowledgements.
//!
//! A group's *cursor* tells which entries are delivered, and a [`GroupProgress`] moves it. Its *birth* tells it apart
//! from other groups with the same name. Its *turn* counts the `XGROUP SETID` commands.

use std::collections::BTreeMap;

use quipu_crdt::ReplicaId;
use serde_bytes::Bytes;

use super::reading::ReadOptions;
use super::{distinct_ids, parse_id, parse_range_end};
use crate::causal::{Dot, Incarnation};
use crate::commands::stream::writes::{change_group, new_birth, set_last_id};
use crate::database::key_at;
use crate::protocol::{
    Args, ErrorReply, Null, NullArray, OK, OptionParser, Output, Result, ToReply, integer, reply,
    saturating_usize, zero_as_unlimited,
};
use crate::store::Store;
use crate::store::class::STREAM;
use crate::types::stream::groups::{Group, GroupChange, GroupProgress};
use crate::types::stream::id::Id;
use crate::types::stream::pending::Pending;
use crate::types::stream::{Stream, StreamEntry};

const NO_STREAM: ErrorReply = ErrorReply::new(
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.",
);
const NO_LAST_ID: ErrorReply = ErrorReply::new(
    "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.",
);

/// Returns a stream and its group. Fails with `NOGROUP`, whose message ends with `context`.
pub(crate) fn find_group<'a>(
    store: &'a Store,
    key: &[u8],
    name: &[u8],
    context: &str,
) -> Result<(&'a Stream, &'a Group)> {
    let found = store
        .part::<Stream>(key)?
        .and_then(|stream| Some((stream, stream.group(name)?)));
    found.ok_or_else(|| {
        let [key, name] = [key, name].map(text);
        ErrorReply::no_group(format_args!(
            "No such key '{key}' or consumer group '{name}'{context}"
        ))
    })
}

/// Returns the move of a group's cursor that delivers these entries.
pub(super) fn progress_with(
    store: &Store,
    stream: &Stream,
    group: &Group,
    new: &[(Id, Dot)],
) -> GroupProgress {
    let mut numbers = BTreeMap::new();
    for (_, dot) in new {
        let number: &mut u64 = numbers.entry(dot.incarnation()).or_default();
        *number = dot.number().max(*number);
    }
    let ids: Vec<Id> = new.iter().map(|(id, _)| *id).collect();
    GroupProgress {
        turn: group.turn,
        numbers: with_ids(store, numbers),
        last: ids.iter().copied().max().unwrap_or_default(),
        read: stream.read_with(group, &ids),
    }
}

/// Replaces the indexes of incarnations by their ids, which all sites share.
fn with_ids(store: &Store, numbers: BTreeMap<Incarnation, u64>) -> Vec<(ReplicaId, u64)> {
    numbers
        .into_iter()
        .map(|(incarnation, number)| (store.history.id(incarnation), number))
        .collect()
}

/// Converts a stored name to text for an error message, without its database prefix.
pub(crate) fn text(name: &[u8]) -> String {
    String::from_utf8_lossy(key_at(name)).into_owned()
}

/// `XGROUP DESTROY key group`.
pub(crate) fn destroy(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let stream = store.part::<Stream>(args[0])?.ok_or(NO_STREAM)?;
    let exists = stream.group(args[1]).is_some();
    if exists {
        change_group(store, args[0], args[1], 0, GroupChange::End);
        store.raise(STREAM, "xgroup-destroy", args[0]);
    }
    reply(out, exists)
}

/// `XGROUP CREATECONSUMER key group consumer`.
pub(crate) fn create_consumer(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let group = existing_group(store, args)?;
    let is_new = !group.has_consumer(args[2]);
    if is_new {
        let consumer = Bytes::new(args[2]);
        let take = GroupChange::Take {
            consumer,
            time: store.now(),
            entries: Vec::new(),
            progress: None,
        };
        change_group(store, args[0], args[1], group.birth, take);
        store.raise(STREAM, "xgroup-createconsumer", args[0]);
    }
    reply(out, is_new)
}

/// `XGROUP DELCONSUMER key group consumer`.
pub(crate) fn delete_consumer(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let group = existing_group(store, args)?;
    let pending = group.pending.count_of(args[2]);
    if group.has_consumer(args[2]) {
        change_group(
            store,
            args[0],
            args[1],
            0,
            GroupChange::Leave(Bytes::new(args[2])),
        );
        store.raise(STREAM, "xgroup-delconsumer", args[0]);
    }
    reply(out, pending)
}

/// Returns the group `args[1]` of the stream `args[0]`. Fails with the errors of `XGROUP` if either is missing.
fn existing_group<'a>(store: &'a Store, args: Args<'_>) -> Result<&'a Group> {
    let stream = store.part::<Stream>(args[0])?.ok_or(NO_STREAM)?;
    stream
        .group(args[1])
        .ok_or_else(|| no_such_group(args[0], args[1]))
}

pub(crate) fn no_such_group(key: &[u8], group: &[u8]) -> ErrorReply {
    let [key, group] = [key, group].map(text);
    ErrorReply::no_group(format_args!(
        "No such consumer group '{group}' for key name '{key}'"
    ))
}

/// Parses the options of the subcommand `name`: `XGROUP CREATE` if `creates`, and otherwise `SETID`. Returns
/// whether `MKSTREAM` is given, and the value of `ENTRIESREAD`.
fn parse_group_options(args: Args<'_>, name: &[u8], creates: bool) -> Result<(bool, Option<u64>)> {
    let mut makes_stream = false;
    let mut read = None;
    let mut options = OptionParser(args);
    while options.has_more() {
        if creates && options.flag("mkstream") {
            makes_stream = true;
            continue;
        }
        let number = options
            .value("entriesread")
            .ok_or_else(|| ErrorReply::wrong_subcommand("XGROUP", name))?;
        read = match integer(number)? {
            ..-1 => return Err("ERR value for ENTRIESREAD must be positive or -1".into()),
            number => u64::try_from(number).ok(),
        };
    }
    Ok((makes_stream, read))
}

/// `XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD number]`.
pub(crate) fn create(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [key, name, start, rest @ ..] = args else {
        return Err(ErrorReply::SYNTAX);
    };
    let (makes_stream, read) = parse_group_options(rest, b"CREATE", true)?;

    let stream = store.part::<Stream>(key)?;
    if stream.is_none() && !makes_stream {
        return Err(NO_STREAM);
    }
    let position = parse_start(stream, start)?;
    if stream.is_some_and(|stream| stream.group(name).is_some()) {
        return Err("BUSYGROUP Consumer Group name already exists".into());
    }

    let is_missing = stream.is_none();
    store.open_for_write(key);
    if is_missing {
        set_last_id(store, key, Id::MIN, None, None);
    }
    set_position(store, key, (name, new_birth(store)), position, (0, read));
    store.raise(STREAM, "xgroup-create", key);
    reply(out, OK)
}

/// `XGROUP SETID key group id|$ [ENTRIESREAD number]`.
pub(crate) fn set_id(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (_, read) = parse_group_options(&args[3..], b"SETID", false)?;
    let Group { birth, turn, .. } = *existing_group(store, args)?;
    let position = match args[2] {
        b"-" => Some(Id::MIN),
        b"+" => Some(Id::MAX),
        text => parse_start(store.part::<Stream>(args[0])?, text)?,
    };
    set_position(store, args[0], (args[1], birth), position, (turn + 1, read));
    store.raise(STREAM, "xgroup-setid", args[0]);
    reply(out, OK)
}

/// Parses the id after which a group starts reading. Returns `None` for the end of the stream: `$`, or its last id.
fn parse_start(stream: Option<&Stream>, text: &[u8]) -> Result<Option<Id>> {
    if text == b"$" {
        return Ok(None);
    }
    let id = parse_id(text, 0)?;
    let is_last = stream.is_some_and(|stream| id > Id::MIN && id == stream.last_id());
    Ok(if is_last { None } else { Some(id) })
}

/// Sets a group's cursor to an id, or to the end of the stream if `position` is `None`. A `turn` of 0 creates the
/// group. `read` is its new `entries-read`.
fn set_position(
    store: &mut Store,
    key: &[u8],
    (name, birth): (&[u8], u64),
    position: Option<Id>,
    (turn, read): (u64, Option<u64>),
) {
    let stream = store.part::<Stream>(key).ok().flatten();
    let last = position
        .or_else(|| stream.map(Stream::last_id))
        .unwrap_or_default();
    // If the id precedes the first entry, all entries are undelivered.
    let first = stream.and_then(Stream::first_id);
    let is_new = position.is_some_and(|id| first.is_none_or(|first| id < first));
    let numbers = match (position, stream) {
        (Some(id), Some(stream)) if !is_new => stream.numbers_before(id),
        _ => BTreeMap::new(),
    };

    let progress = GroupProgress {
        turn,
        numbers: with_ids(store, numbers),
        last,
        read,
    };
    let first = position
        .filter(|id| stream.is_some_and(|stream| *id > stream.last_id()))
        .unwrap_or_default();
    change_group(
        store,
        key,
        name,
        birth,
        GroupChange::Begin {
            is_new,
            first,
            progress,
        },
    );
}

/// The entries that `XREADGROUP` asks for in one stream.
#[derive(Clone, Copy)]
enum ReadKind {
    /// New entries.
    New,
    /// The consumer's pending entries after an id.
    Pending(Id),
}

/// `XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key... id...`.
///
/// Unlike in Redis, a read with `>` that finds no entries does not create the consumer.
pub(crate) fn xreadgroup(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let reading = ReadOptions::parse(args, true)?;
    let (name, consumer) = reading.group.unwrap_or_default();
    let max = zero_as_unlimited(reading.count);

    let mut found = Vec::new();
    for (key, after) in reading.keys.iter().zip(reading.ids) {
        let (stream, group) = find_group(store, key, name, " in XREADGROUP with GROUP option")?;
        group.record_attempt(consumer, store.now());
        match *after {
            b">" if stream.undelivered(group).next().is_none() => {}
            b">" => found.push((*key, ReadKind::New)),
            b"$" => return Err(NO_LAST_ID),
            _ => found.push((*key, ReadKind::Pending(parse_id(after, 0)?))),
        }
    }
    if found.is_empty() {
        return reply(out, NullArray);
    }

    out.streams(found.len());
    for (key, found) in found {
        if out.is_full() {
            break;
        }
        out.stream();
        out.bulk(key_at(key));
        deliver_entries(
            store,
            key,
            (name, consumer),
            (found, max),
            !reading.no_ack,
            out,
        )?;
    }
    Ok(())
}

/// Replies with at most `max` entries of one stream, and records their delivery to the consumer, which is created
/// if it is missing. New entries become pending only if `needs_ack`.
fn deliver_entries(
    store: &mut Store,
    key: &[u8],
    (name, consumer): (&[u8], &[u8]),
    (kind, max): (ReadKind, usize),
    needs_ack: bool,
    out: &mut dyn Output,
) -> Result {
    let (stream, group) = find_group(store, key, name, "")?;

    let (entries, progress) = match kind {
        ReadKind::New => {
            let new: Vec<_> = stream.undelivered(group).take(max).collect();
            write_delivered(stream, &new, out);
            let progress = progress_with(store, stream, group, &new);
            let entries = if needs_ack {
                new.into_iter().map(|(id, _)| (id, 1)).collect()
            } else {
                Vec::new()
            };
            (entries, Some(progress))
        }
        ReadKind::Pending(after) => {
            let own_pending = after
                .next()
                .into_iter()
                .flat_map(|from| group.pending.of(consumer, from));
            let own_pending: Vec<_> = own_pending
                .take(max)
                .map(|pending| (pending.id, pending.count))
                .collect();
            write_delivered(stream, &own_pending, out);
            let existing = own_pending
                .into_iter()
                .filter(|(id, _)| stream.has_entry(*id));
            (
                existing
                    .map(|(id, count)| (id, count + 1))
                    .collect::<Vec<_>>(),
                None,
            )
        }
    };

    if progress.is_some() || !entries.is_empty() || !group.has_consumer(consumer) {
        let birth = group.birth;
        raise_if_new_consumer(store, key, name, consumer);
        let take = GroupChange::Take {
            consumer: Bytes::new(consumer),
            time: store.now(),
            entries,
            progress,
        };
        change_group(store, key, name, birth, take);
    }
    Ok(())
}

/// Raises `xgroup-createconsumer` if the group lacks the consumer. Call it before the change that creates it.
pub(super) fn raise_if_new_consumer(store: &mut Store, key: &[u8], name: &[u8], consumer: &[u8]) {
    if store.events.is_on()
        && find_group(store, key, name, "").is_ok_and(|(_, group)| !group.has_consumer(consumer))
    {
        store.raise(STREAM, "xgroup-createconsumer", key);
    }
}

/// Replies with the entries that have these ids. A removed entry has a null in place of its fields.
pub(super) fn write_delivered<T>(stream: &Stream, ids: &[(Id, T)], out: &mut dyn Output) {
    out.array(ids.len());
    let first = ids.first().map_or(Id::MAX, |(id, _)| *id);
    let mut following = stream.range(first, Id::MAX);
    for (id, _) in ids {
        // Most often the ids are those of consecutive entries.
        let is_wanted = |entry: &StreamEntry<'_>| entry.id == *id;
        let entry = following.next().filter(is_wanted).or_else(|| {
            following = stream.range(*id, Id::MAX);
            following.next().filter(is_wanted)
        });
        match entry {
            Some(entry) => entry.write_to(out),
            None => (id, NullArray).write_to(out),
        }
    }
}

/// `XACK key group id [id ...]`.
pub(crate) fn xack(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let group = store
        .part::<Stream>(args[0])?
        .and_then(|stream| stream.group(args[1]));
    let Some(group) = group else {
        return reply(out, 0_i64);
    };
    let mut ids = distinct_ids(&args[2..])?;
    ids.retain(|id| group.pending.at(*id).is_some());
    let count = ids.len();
    if count > 0 {
        change_group(store, args[0], args[1], 0, GroupChange::Acknowledge(ids));
    }
    reply(out, count)
}

/// `XPENDING key group [[IDLE time] start end count [consumer]]`.
pub(crate) fn xpending(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [key, name, options @ ..] = args else {
        return Err(ErrorReply::SYNTAX);
    };
    let mut options = OptionParser(options);
    if !options.has_more() {
        return summarize(find_group(store, key, name, "")?.1, out);
    }

    let idle = options.value("idle").map_or(Ok(0), saturating_usize)? as u64;
    let (first, last, count, consumer) = match options.0 {
        [first, last, count] => (first, last, count, None),
        [first, last, count, consumer] => (first, last, count, Some(*consumer)),
        _ => return Err(ErrorReply::SYNTAX),
    };
    let count = saturating_usize(count)?;
    let first = parse_range_end(first, false)?;
    let last = parse_range_end(last, true)?;

    let (_, group) = find_group(store, key, name, "")?;
    let now = store.now();
    let pending: Box<dyn Iterator<Item = Pending<'_>>> = match consumer {
        Some(consumer) => Box::new(group.pending.of(consumer, first)),
        None => Box::new(group.pending.from(first)),
    };
    let pending = pending.take_while(|pending| pending.id <= last);
    let pending = pending.filter(|pending| now.saturating_sub(pending.time) >= idle);
    let rows = pending.map(|one| {
        (
            one.id,
            one.consumer,
            now.saturating_sub(one.time),
            one.count,
        )
    });
    reply(out, rows.take(count).collect::<Vec<_>>())
}

/// Replies with the summary form of `XPENDING`: the number of pending entries, their lowest and highest id, and
/// the count for each consumer.
fn summarize(group: &Group, out: &mut dyn Output) -> Result {
    let len = group.pending.len();
    let Some((first, last)) = group.pending.ends() else {
        return reply(out, (len, Null, Null, NullArray));
    };
    let counts = group
        .pending
        .counts()
        .filter(|(consumer, _)| !(consumer.is_empty() && group.has_placeholder()))
        .map(|(consumer, count)| (consumer, count.to_string()));
    reply(out, (len, first, last, counts.collect::<Vec<_>>()))
}
