//! The translation of stream commands from the *source*: the Redis whose commands a migration replays.
//!
//! A translation of `None` means that the command runs as it is.
//!
//! Since Redis 8.2, a trim can say what happens to the entries that consumer groups still reference: `KEEPREF`,
//! `DELREF` or `ACKED`.

use super::{PRODUCER_IDS, SourceCall, Translation, find_list, number};
use crate::commands::stream::deletion::References;
use crate::commands::stream::parse_id;
use crate::protocol::is;
use crate::types::Stream;
use crate::types::stream::id::Id;

/// The options of `XADD` and `XTRIM`, and the arguments after them.
#[derive(Default)]
struct TrimOptions<'a, 'b> {
    /// `MAXLEN` or `MINID` with its arguments.
    trim: &'b [&'a [u8]],
    references: References,
    /// True if there is `IDMP` or `IDMPAUTO`, with which the source deduplicates entries.
    has_producer: bool,
    rest: &'b [&'a [u8]],
}

impl<'a, 'b> TrimOptions<'a, 'b> {
    fn parse(args: &'b [&'a [u8]]) -> Option<Self> {
        let mut options = Self {
            rest: args,
            ..Self::default()
        };
        while let [arg, rest @ ..] = options.rest {
            let length = if is(arg, "maxlen") || is(arg, "minid") {
                let length = 2 + usize::from([&b"="[..], b"~"].contains(rest.first()?));
                options.trim = options.rest.get(..length)?;
                length
            } else if is(arg, "idmp") || is(arg, "idmpauto") {
                options.has_producer = true;
                2 + usize::from(is(arg, "idmp"))
            } else if let Some(references) = References::parse(arg) {
                options.references = references;
                1
            } else if is(arg, "limit") {
                // The source has replaced `~` by the exact result, and a replica ignores the limit.
                2
            } else if is(arg, "nomkstream") {
                1
            } else {
                break;
            };
            options.rest = options.rest.get(length..)?;
        }
        Some(options)
    }

    /// Returns the entries that the trim removes after the entry `new` was added.
    fn trimmed(&self, stream: &Stream, new: Option<Id>) -> Option<Vec<Id>> {
        let ids = stream
            .range(Id::MIN, Id::MAX)
            .map(|entry| entry.id)
            .chain(new);
        let may_remove =
            |id: &Id| self.references != References::Acked || !stream.is_referenced(*id);
        // No group has acknowledged an entry that it has not read.
        let read = if self.references == References::Acked {
            stream.groups().map(|group| group.last).min()
        } else {
            None
        };
        let ids = ids.take_while(|id| read.is_none_or(|read| *id <= read));

        let limit = self.trim.last()?;
        Some(if is(self.trim[0], "minid") {
            let first = parse_id(limit, 0).ok()?;
            ids.take_while(|id| *id < first)
                .filter(may_remove)
                .collect()
        } else {
            let surplus =
                (stream.len() + usize::from(new.is_some())).saturating_sub(number(limit)?);
            ids.filter(may_remove).take(surplus).collect()
        })
    }
}

impl<'s> SourceCall<'s, '_> {
    fn stream(&self) -> Option<&'s Stream> {
        self.store.part::<Stream>(self.stored).ok().flatten()
    }
}

/// Translates `XADD` into an addition with the source's ID, followed by its trim. An entry that the source has
/// rejected as a duplicate translates to no commands.
pub(super) fn xadd<'a>(call: &SourceCall<'_, 'a>) -> Option<Translation<'a>> {
    let options = TrimOptions::parse(call.rest)?;
    let new = *options.rest.first()?;
    if options.has_producer && new == b"*" {
        // The source has recognized a duplicate.
        return Some(Translation::default());
    }

    // Clients may have added newer entries here. `LATE` lets `XADD` accept an ID below the last one.
    let mut add = Translation::of(&[&[b"XADD", call.key, b"LATE"], options.rest].concat());
    add.calls[0].entry_id = parse_id(new, 0).ok();
    add.divergence = options.has_producer.then_some(PRODUCER_IDS);
    trim(add, call, &options, parse_id(new, 0).ok())
}

pub(super) fn xtrim<'a>(call: &SourceCall<'_, 'a>) -> Option<Translation<'a>> {
    let options = TrimOptions::parse(call.rest).filter(|options| options.rest.is_empty())?;
    trim(Translation::default(), call, &options, None)
}

/// Adds the commands for the trim in `options`, if there is one. `new` is the entry that `before` adds.
fn trim<'a>(
    before: Translation<'a>,
    call: &SourceCall<'_, 'a>,
    options: &TrimOptions<'a, '_>,
    new: Option<Id>,
) -> Option<Translation<'a>> {
    if options.trim.is_empty() {
        return Some(before);
    }

    let key = call.key;
    let plain = [&[b"XTRIM", key], options.trim].concat();
    let Some(stream) = call
        .stream()
        .filter(|stream| stream.groups().next().is_some())
    else {
        return Some(before.with_call(&plain, []));
    };

    Some(match options.references {
        References::Keep => before.with_call(&plain, []),
        References::Delete => {
            acknowledge(before, key, stream, &options.trimmed(stream, new)?).with_call(&plain, [])
        }
        References::Acked => with_ids(before, &[b"XDEL", key], &options.trimmed(stream, new)?),
    })
}

/// Translates `XNACK`. The entries stay pending for a placeholder without a name, as they do after `RESTORE`.
pub(super) fn xnack<'a>(call: &SourceCall<'_, 'a>) -> Option<Translation<'a>> {
    let [name, mode, args @ ..] = call.rest else {
        return None;
    };
    let key = call.key;
    let stream = call.stream()?;
    let (ids, options) = find_list(args, "ids", 1)?;
    let group = stream.group(name)?;

    let forces = options.iter().any(|arg| is(arg, "force"));
    let given = options
        .iter()
        .skip_while(|arg| !is(arg, "retrycount"))
        .nth(1)
        .and_then(|count| number(count));

    let mut all = Translation::default();
    for text in ids {
        let id = parse_id(text, 0).ok()?;
        let Some(before) = group
            .pending
            .at(id)
            .map(|pending| pending.count)
            .or(forces.then_some(0))
        else {
            continue;
        };
        let count = match given {
            Some(count) => count as u64,
            None if is(mode, "fatal") => i64::MAX.cast_unsigned(),
            None => before.saturating_sub(is(mode, "silent").into()),
        };

        // `XCLAIM` would remove the reference to a removed entry.
        if stream.has_entry(id) {
            let claim: [&[u8]; 11] = [
                b"XCLAIM",
                key,
                name,
                b"",
                b"0",
                text,
                b"TIME",
                b"0",
                b"FORCE",
                b"JUSTID",
                b"RETRYCOUNT",
            ];
            all = all.with_call(&claim, [count.to_string()]);
        }
    }
    Some(all)
}

/// Adds commands after which no group has these entries pending.
fn acknowledge<'a>(
    mut all: Translation<'a>,
    key: &'a [u8],
    stream: &Stream,
    ids: &[Id],
) -> Translation<'a> {
    if ids.is_empty() {
        return all;
    }

    for group in stream.groups() {
        all = with_ids(all, &[b"XACK", key], ids);
        if let Some(call) = all.calls.last_mut() {
            call.args.insert(2, group.name.clone().into());
        }
    }
    all
}

/// Adds a command that ends with IDs, unless there are none.
fn with_ids<'a>(all: Translation<'a>, args: &[&'a [u8]], ids: &[Id]) -> Translation<'a> {
    if ids.is_empty() {
        all
    } else {
        all.with_call(args, ids.iter().map(Id::to_string))
    }
}
