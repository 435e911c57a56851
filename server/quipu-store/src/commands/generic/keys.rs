//! Commands for keys of any type.

use std::borrow::Cow;

use super::databases::{SAME, name_in};
use super::dump::copy_part;
use crate::causal::real_expiry;
use crate::collections::MAX_PACKED_ENTRIES;
use crate::collections::mix;
use crate::commands::stock::writes::{check_stock_rename, renew_stock};
use crate::commands::string::writes::write_string;
use crate::database::Database;
use crate::keyspace::{Content, Keyspace, NEVER, View};
use crate::protocol::{
    Args, ErrorReply, Null, OK, OptionParser, Output, Result, Scan, ScanCursor, Scanned, Status,
    glob_matches, integer, is, reply, write_map,
};
use crate::store::class::{GENERIC, NEW};
use crate::store::{Store, races};
use crate::types::{Kind, Typed};

/// The keyspace events of the old and the new name.
const RENAME_EVENTS: [&str; 2] = ["rename_from", "rename_to"];

pub(crate) fn del(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let mut removed = 0_i64;
    for key in args {
        if store.has(key) {
            store.delete(key);
            races::record_deleted(store, key);
            removed += 1;
        }
    }
    reply(out, removed)
}

pub(crate) fn exists(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    reply(out, args.iter().filter(|key| store.has(key)).count())
}

pub(crate) fn type_of(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let kind = store.get(args[0]).and_then(Content::kind);
    reply(out, Status(kind.map_or("none", Kind::name)))
}

pub(crate) fn randomkey(
    store: &mut Store,
    database: Database,
    _: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    let table = store.keys.table();
    let cells = store.keys.cells_at(database.namespace());
    let is_visible = |cell: &u32| {
        table
            .at(*cell)
            .is_some_and(|(name, _)| database.key_of(name).is_some() && store.has(name))
    };

    // The generator is cloned and written back, because `is_visible` borrows the store.
    let mut rng = store.rng.clone();
    let cell = (0..100)
        .map_while(|_| cells.random(&mut rng))
        .find(is_visible);
    // If all draws missed, nearly all keys are expired or removed. Choose among the visible ones.
    let cell = cell.or_else(|| rng.choice(cells.from(0).filter(is_visible).collect::<Vec<_>>()));
    let key = cell.and_then(|cell| database.key_of(table.at(cell)?.0));
    let result = reply(out, key);
    store.rng = rng;
    result
}

pub(crate) fn keys(
    store: &mut Store,
    database: Database,
    args: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    reply(out, matching_keys(store, database, args[0]))
}

/// Returns the keys of a database that match a pattern.
pub fn matching_keys<'a>(store: &'a Store, database: Database, pattern: &[u8]) -> Vec<&'a [u8]> {
    let matching = |name| {
        database
            .key_of(name)
            .filter(|key| glob_matches(pattern, key) && store.has(name))
    };
    let cells = store.keys.cells_at(database.namespace()).from(0);
    cells
        .filter_map(|cell| matching(store.keys.table().at(cell)?.0))
        .collect()
}

pub(crate) fn scan(
    store: &mut Store,
    database: Database,
    args: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    let store = &*store;
    let (scan, tag) = resume_scan(store, database, args)?;
    let (next, keys) = scan_keys_in(store, &|_| store, database, &scan);
    reply(out, (scan.cursor_at(next, tag).to_string(), keys))
}

/// Returns the tag that the cursors of a database's keys have in this store.
pub fn scan_tag(store: &Store, database: Database) -> u64 {
    let (tag, _) = store.keys.table().layout().start();
    mix(tag, database.namespace().into())
}

/// Returns the page of keys that begins at a cell, and the cell of the next page. `options` are those of `SCAN`. The
/// caller must compare the [tag](scan_tag). Fails with the error reply.
pub fn scan_keys<'a>(
    store: &'a Store,
    database: Database,
    cell: u64,
    options: &[&[u8]],
) -> Result<(Option<u32>, Vec<&'a [u8]>)> {
    let scan = Scan::parse(ScanCursor::default().at(cell, 0), options, Scanned::Keys)?;
    Ok(scan_keys_in(store, &|_| store, database, &scan))
}

/// Parses the arguments of `SCAN`, and returns the scan that continues in this store, with its tag.
pub(crate) fn resume_scan<'a>(
    store: &Store,
    database: Database,
    args: Args<'a>,
) -> Result<(Scan<'a>, u64)> {
    let mut scan = Scan::parse(ScanCursor::parse(args[0])?, &args[1..], Scanned::Keys)?;
    let tag = scan_tag(store, database);
    let len = store.keys.cells_at(database.namespace()).len();
    scan.resume([tag; 2], tag, len)?;
    Ok((scan, tag))
}

/// Like [`scan_keys`], but reads the content of each name from the store that `store_of` returns for it.
pub(crate) fn scan_keys_in<'a>(
    store: &'a Store,
    store_of: &dyn Fn(&[u8]) -> &'a Store,
    database: Database,
    scan: &Scan<'_>,
) -> (Option<u32>, Vec<&'a [u8]>) {
    let is_visible =
        |name: &[u8], _: &_| database.key_of(name).is_some() && store_of(name).has(name);
    let (next, mut found) = scan.page_at(
        store.keys.table(),
        store.keys.cells_at(database.namespace()),
        is_visible,
    );

    if let Some(wanted) = scan.kind {
        let kind_of = |name| store_of(name).get(name).and_then(Content::kind);
        found.retain(|(name, _)| kind_of(name).is_some_and(|kind| is(wanted, kind.name())));
    }
    // The pattern is for the key, not for its stored name.
    let keys = found
        .into_iter()
        .filter_map(|(name, _)| database.key_of(name))
        .filter(|key| scan.matches(key));
    (next, keys.collect())
}

/// `OBJECT ENCODING key`.
pub(crate) fn object_encoding(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let content = store.get(args[0]);
    reply(out, content.map(|content| content.encoding(&store.history)))
}

pub(crate) fn object_refcount(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    reply(out, store.get(args[0]).map(|_| 1_i64))
}

/// `OBJECT IDLETIME key`. Without an eviction policy, the idle time is 0.
pub(crate) fn object_idletime(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    if !store.has(args[0]) {
        return reply(out, Null);
    }
    if store.keys.is_lfu() {
        return Err(ErrorReply::IDLE_TIME_NOT_TRACKED);
    }
    reply(out, store.keys.idle_millis(args[0]) / 1000)
}

pub(crate) fn object_freq(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    if !store.has(args[0]) {
        return reply(out, Null);
    }
    if !store.keys.is_lfu() {
        return Err(ErrorReply::FREQUENCY_NOT_TRACKED);
    }
    reply(out, i64::from(store.keys.frequency(args[0])))
}

/// `MEMORY USAGE key [SAMPLES count]`: replies with the bytes that the key adds to `used_memory`. The size of a large
/// collection is extrapolated from some of its entries, or from all with `SAMPLES 0`.
pub(crate) fn memory_usage(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (key, samples) = match args {
        [key] => (key, MAX_PACKED_ENTRIES),
        [key, option, count] if is(option, "samples") => match usize::try_from(integer(count)?) {
            Ok(0) => (key, usize::MAX),
            Ok(samples) => (key, samples.max(MAX_PACKED_ENTRIES)),
            Err(_) => return Err(ErrorReply::SYNTAX),
        },
        _ => return Err(ErrorReply::SYNTAX),
    };

    let with_ids = || store.keys.content(key).filter(|content| content.has_ids());
    let Some(content) = store.get(key).or_else(with_ids) else {
        return reply(out, Null);
    };
    reply(out, Keyspace::memory_of(key, content, samples))
}

/// The number of entries from which the size of a copy is estimated.
const COPY_SAMPLES: usize = 64;

/// Replaces the content and the expiry of `to` with those of `from`. Returns false if `from` does not exist.
///
/// Like Redis, this raises the keyspace event `new` even if it replaces a key. The copy of a stock begins a new
/// generation. Fails if the content does not fit into the open frame.
fn copy_key(store: &mut Store, from: &[u8], to: &[u8]) -> Result<bool> {
    let Some(content) = store.get(from) else {
        return Ok(false);
    };
    store
        .pending_frames
        .check_room(content.memory(COPY_SAMPLES))?;

    let expiry = content.expiry();
    let part = match content.view {
        View::Counter(_)
        | View::CounterWithIds(_)
        | View::WrittenCounter(_)
        | View::PackedCounter(_)
        | View::String(_) => None,
        View::Hash(fields) => Some(fields.clone().into_any()),
        View::Set(members) => Some(members.clone().into_any()),
        View::SortedSet(scores) => Some(scores.clone().into_any()),
        View::List(list) => Some(list.clone().into_any()),
        View::Hll(hll) => Some(hll.clone().into_any()),
        View::Object(object) => object.visible_part().cloned(),
    };

    if let Some(part) = part {
        store.reset_key(to);
        copy_part(store, to, &part);
    } else {
        let Some(value) = content
            .visible(&store.history)
            .to_bytes()
            .map(Cow::into_owned)
        else {
            return Ok(false);
        };
        store.reset_key(to);
        write_string(store, to, &value, false);
    }

    renew_stock(store, from, to);
    if expiry != NEVER {
        store.expire_at(to, real_expiry(expiry));
    }
    store.raise(NEW, "new", to);
    Ok(true)
}

/// Moves the content of one key to another, and raises a keyspace event for each key. Returns false if the source
/// key does not exist. Fails for a stock of which other sites hold units.
pub(crate) fn rename_key(
    store: &mut Store,
    from: &[u8],
    to: &[u8],
    [from_event, to_event]: [&'static str; 2],
) -> Result<bool> {
    check_stock_rename(store, from)?;
    let exists = copy_key(store, from, to)?;
    if exists {
        store.clear(from);
        store.raise(GENERIC, from_event, from);
        store.raise(GENERIC, to_event, to);
    }
    Ok(exists)
}

pub(crate) fn rename(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    store.get(args[0]).ok_or(ErrorReply::NO_SUCH_KEY)?;
    if args[0] != args[1] {
        rename_key(store, args[0], args[1], RENAME_EVENTS)?;
    }
    reply(out, OK)
}

pub(crate) fn renamenx(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    store.get(args[0]).ok_or(ErrorReply::NO_SUCH_KEY)?;
    let is_free = !store.has(args[1]);
    if is_free {
        rename_key(store, args[0], args[1], RENAME_EVENTS)?;
    }
    reply(out, is_free)
}

pub(crate) fn copy(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let mut replaces = false;
    let mut to = args[1].to_vec();
    let mut options = OptionParser(&args[2..]);
    while options.has_more() {
        if options.flag("replace") {
            replaces = true;
        } else {
            let number = options.value("db").ok_or(ErrorReply::SYNTAX)?;
            to = name_in(store, number, args[1])?;
        }
    }
    if args[0] == to {
        return Err(SAME);
    }

    let is_copied = (replaces || !store.has(&to)) && copy_key(store, args[0], &to)?;
    if is_copied {
        store.raise(GENERIC, "copy_to", &to);
    }
    reply(out, is_copied)
}

/// `QUIPU.EXPLAIN key`: lists a key's types and concurrent strings. Readers see the first of each.
pub(crate) fn explain(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let Some(content) = store.get(args[0]) else {
        return reply(out, Null);
    };

    let (kinds, values) = match content.view {
        View::Object(object) => (
            object.kinds().collect::<Vec<_>>(),
            object.candidates(&store.history),
        ),
        _ => (
            content.kind().into_iter().collect(),
            content
                .visible(&store.history)
                .to_bytes()
                .into_iter()
                .collect(),
        ),
    };

    let types: Vec<_> = kinds.into_iter().map(Kind::name).collect();
    write_map(out, &[("types", &types), ("values", &values)]);
    Ok(())
}
