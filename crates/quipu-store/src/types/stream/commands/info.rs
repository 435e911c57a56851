//! `XINFO`.

use super::groups::no_such_group;
use super::{write_entries, write_entry};
use crate::protocol::{Arguments, Failure, Output, Result, integer, integer_of, is};
use crate::store::Store;
use crate::types::StreamEntry;
use crate::types::stream::groups::Group;
use crate::types::stream::id::Id;
use crate::types::stream::pending::Pending;
use crate::types::stream::{STREAM_NODE, Stream};

/// `XINFO STREAM key [FULL [COUNT count]]`.
pub(crate) fn xinfo_stream(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let stream = store.part::<Stream>(args[0])?.ok_or(Failure::NO_SUCH_KEY)?;
    match args[1..] {
        [] => describe(stream, out),
        [full] if is(full, "full") => describe_all(stream, 10, out),
        [full, count, number] if is(full, "full") && is(count, "count") => {
            let max = usize::try_from(integer(number)?).unwrap_or(10);
            describe_all(stream, if max == 0 { usize::MAX } else { max }, out);
        }
        _ => return Err(Failure::MISUSE),
    }
    Ok(())
}

pub(crate) fn xinfo_groups(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    groups(store.part::<Stream>(args[0])?.ok_or(Failure::NO_SUCH_KEY)?, out);
    Ok(())
}

pub(crate) fn xinfo_consumers(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let stream = store.part::<Stream>(args[0])?.ok_or(Failure::NO_SUCH_KEY)?;
    let group = stream.group(args[1]).ok_or_else(|| no_such_group(args[0], args[1]))?;
    consumers(group, store.now(), out);
    Ok(())
}

fn write_id(id: Id, out: &mut dyn Output) {
    out.bulk(id.to_string().as_bytes());
}

fn write_optional(number: Option<u64>, out: &mut dyn Output) {
    match number {
        Some(number) => out.integer(number.cast_signed()),
        None => out.null(),
    }
}

/// Writes the seven values that both forms have.
fn head(stream: &Stream, out: &mut dyn Output) {
    let (added, removed) = stream.history();
    let nodes = stream.len().div_ceil(STREAM_NODE);
    out.bulk(b"length");
    integer_of(stream.len(), out);
    out.bulk(b"radix-tree-keys");
    integer_of(nodes, out);
    out.bulk(b"radix-tree-nodes");
    integer_of(nodes + 1, out);
    out.bulk(b"last-generated-id");
    write_id(stream.last_id(), out);
    out.bulk(b"max-deleted-entry-id");
    write_id(removed, out);
    out.bulk(b"entries-added");
    out.integer(added.cast_signed());
    out.bulk(b"recorded-first-entry-id");
    write_id(stream.first_id().unwrap_or_default(), out);
}

fn describe(stream: &Stream, out: &mut dyn Output) {
    out.map(10);
    head(stream, out);
    out.bulk(b"groups");
    integer_of(stream.count_groups(), out);
    let first = stream.range(Id::MIN, Id::MAX).next();
    let last = stream.range_back(Id::MIN, Id::MAX).next();
    for (name, entry) in [("first-entry", first), ("last-entry", last)] {
        out.bulk(name.as_bytes());
        match entry {
            Some(entry) => write_entry(&entry, out),
            None => out.null(),
        }
    }
}

fn describe_all(stream: &Stream, max: usize, out: &mut dyn Output) {
    out.map(9);
    head(stream, out);
    out.bulk(b"entries");
    write_entries(&stream.range(Id::MIN, Id::MAX).take(max).collect::<Vec<StreamEntry<'_>>>(), out);
    out.bulk(b"groups");
    out.array(stream.count_groups());
    for group in stream.groups() {
        out.map(7);
        place(stream, group, out);
        out.bulk(b"pel-count");
        integer_of(group.pending.len(), out);
        out.bulk(b"pending");
        let pending: Vec<_> = group.pending.from(Id::MIN).take(max).collect();
        write_pending(&pending, true, out);
        out.bulk(b"consumers");
        out.array(group.consumers().len());
        for (name, seen) in group.consumers() {
            out.map(4);
            out.bulk(b"name");
            out.bulk(name);
            out.bulk(b"seen-time");
            out.integer(seen.cast_signed());
            out.bulk(b"pel-count");
            integer_of(group.pending.count_of(name), out);
            out.bulk(b"pending");
            write_pending(&group.pending.of(name, Id::MIN).take(max).collect::<Vec<_>>(), false, out);
        }
    }
}

fn write_pending(pending: &[Pending<'_>], has_consumer: bool, out: &mut dyn Output) {
    out.array(pending.len());
    for one in pending {
        out.array(if has_consumer { 4 } else { 3 });
        write_id(one.id, out);
        if has_consumer {
            out.bulk(one.consumer);
        }
        out.integer(one.time.cast_signed());
        out.integer(one.count.cast_signed());
    }
}

/// Writes the name and the place of a group: four values.
fn place(stream: &Stream, group: &Group, out: &mut dyn Output) {
    out.bulk(b"name");
    out.bulk(&group.name);
    out.bulk(b"last-delivered-id");
    write_id(group.last, out);
    write_reading(stream, group, out);
}

/// Writes how much of a stream a group has read, and how much is left.
fn write_reading(stream: &Stream, group: &Group, out: &mut dyn Output) {
    for (name, number) in ["entries-read", "lag"].into_iter().zip(stream.reading(group)) {
        out.bulk(name.as_bytes());
        write_optional(number, out);
    }
}

fn groups(stream: &Stream, out: &mut dyn Output) {
    out.array(stream.count_groups());
    for group in stream.groups() {
        out.map(6);
        out.bulk(b"name");
        out.bulk(&group.name);
        out.bulk(b"consumers");
        integer_of(group.consumers().len(), out);
        out.bulk(b"pending");
        integer_of(group.pending.len(), out);
        out.bulk(b"last-delivered-id");
        write_id(group.last, out);
        write_reading(stream, group, out);
    }
}

fn consumers(group: &Group, now: u64, out: &mut dyn Output) {
    out.array(group.consumers().len());
    for (name, seen) in group.consumers() {
        out.map(3);
        out.bulk(b"name");
        out.bulk(name);
        out.bulk(b"pending");
        integer_of(group.pending.count_of(name), out);
        out.bulk(b"idle");
        out.integer(now.saturating_sub(seen).cast_signed());
    }
}
