//! `XINFO STREAM`, `XINFO GROUPS` and `XINFO CONSUMERS`.

use super::groups::no_such_group;
use crate::protocol::{
    Args, ErrorReply, Output, Result, ToReply, integer, is, write_fields, write_map,
    zero_as_unlimited,
};
use crate::store::Store;
use crate::types::stream::groups::Group;
use crate::types::stream::id::Id;
use crate::types::stream::{STREAM_NODE, Stream};

/// The default `COUNT` of `XINFO STREAM FULL`.
const DEFAULT_COUNT: usize = 10;

/// `XINFO STREAM key [FULL [COUNT count]]`.
pub(crate) fn xinfo_stream(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let stream = store
        .part::<Stream>(args[0])?
        .ok_or(ErrorReply::NO_SUCH_KEY)?;
    match args[1..] {
        [] => describe(stream, out),
        [full] if is(full, "full") => describe_all(stream, DEFAULT_COUNT, out),
        [full, count, number] if is(full, "full") && is(count, "count") => {
            let max = usize::try_from(integer(number)?).unwrap_or(DEFAULT_COUNT);
            describe_all(stream, zero_as_unlimited(max), out);
        }
        _ => return Err(ErrorReply::MISUSE),
    }
    Ok(())
}

pub(crate) fn xinfo_groups(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let stream = store
        .part::<Stream>(args[0])?
        .ok_or(ErrorReply::NO_SUCH_KEY)?;

    out.array(stream.count_groups());
    for group in stream.groups() {
        out.map(6);
        write_fields(
            out,
            &[
                ("name", &group.name),
                ("consumers", &group.listed_consumers().len()),
            ],
        );
        write_fields(out, &[("pending", &group.pending.len())]);
        write_progress(stream, group, out);
    }
    Ok(())
}

pub(crate) fn xinfo_consumers(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let stream = store
        .part::<Stream>(args[0])?
        .ok_or(ErrorReply::NO_SUCH_KEY)?;
    let group = stream
        .group(args[1])
        .ok_or_else(|| no_such_group(args[0], args[1]))?;

    out.array(group.listed_consumers().len());
    for (name, active) in group.listed_consumers() {
        let inactive = store.now().saturating_sub(active);
        let idle = inactive.min(store.now().saturating_sub(group.attempt_of(name)));
        let pending = group.pending.count_of(name);
        write_map(
            out,
            &[
                ("name", &name),
                ("pending", &pending),
                ("idle", &idle),
                ("inactive", &inactive),
            ],
        );
    }
    Ok(())
}

/// Writes the seven fields with which both forms of `XINFO STREAM` begin.
fn write_head(stream: &Stream, out: &mut dyn Output) {
    // There is no radix tree here, so its sizes are estimated from the length.
    let nodes = stream.len().div_ceil(STREAM_NODE);
    let fields: [(_, &dyn ToReply); _] = [
        ("length", &stream.len()),
        ("radix-tree-keys", &nodes),
        ("radix-tree-nodes", &(nodes + 1)),
        ("last-generated-id", &stream.last_id()),
        ("max-deleted-entry-id", &stream.removed),
        ("entries-added", &stream.added),
        (
            "recorded-first-entry-id",
            &stream.first_id().unwrap_or_default(),
        ),
    ];
    write_fields(out, &fields);
}

/// Writes the reply of `XINFO STREAM` without `FULL`.
fn describe(stream: &Stream, out: &mut dyn Output) {
    out.map(10);
    write_head(stream, out);
    let first = stream.range(Id::MIN, Id::MAX).next();
    let last = stream.range_back(Id::MIN, Id::MAX).next();
    write_fields(
        out,
        &[
            ("groups", &stream.count_groups()),
            ("first-entry", &first),
            ("last-entry", &last),
        ],
    );
}

/// Writes the reply of `XINFO STREAM FULL`. Each list of entries has at most `max`.
fn describe_all(stream: &Stream, max: usize, out: &mut dyn Output) {
    out.map(9);
    write_head(stream, out);
    write_fields(
        out,
        &[(
            "entries",
            &stream.range(Id::MIN, Id::MAX).take(max).collect::<Vec<_>>(),
        )],
    );

    out.bulk(b"groups");
    out.array(stream.count_groups());
    for group in stream.groups() {
        out.map(7);
        write_fields(out, &[("name", &group.name)]);
        write_progress(stream, group, out);
        let pending = group.pending.from(Id::MIN).take(max);
        let pending: Vec<_> = pending
            .map(|one| (one.id, one.consumer, one.time, one.count))
            .collect();
        write_fields(
            out,
            &[("pel-count", &group.pending.len()), ("pending", &pending)],
        );

        out.bulk(b"consumers");
        out.array(group.listed_consumers().len());
        for (name, active) in group.listed_consumers() {
            let seen = active.max(group.attempt_of(name));
            let own = group.pending.of(name, Id::MIN).take(max);
            let own: Vec<_> = own.map(|one| (one.id, one.time, one.count)).collect();
            out.map(5);
            write_fields(
                out,
                &[
                    ("name", &name),
                    ("seen-time", &seen),
                    ("active-time", &active),
                ],
            );
            write_fields(
                out,
                &[
                    ("pel-count", &group.pending.count_of(name)),
                    ("pending", &own),
                ],
            );
        }
    }
}

/// Writes a group's fields `last-delivered-id`, `entries-read` and `lag`.
fn write_progress(stream: &Stream, group: &Group, out: &mut dyn Output) {
    let (read, lag) = stream.read_and_lag(group);
    write_fields(
        out,
        &[
            ("last-delivered-id", &group.last),
            ("entries-read", &read),
            ("lag", &lag),
        ],
    );
}
