//! The commands that a Redis or Valkey writes to its append-only file and sends to its replicas, translated for this store.
//!
//! Each command has had its effect at the source, so its conditions no longer matter. Options are recognized by their position:
//! a key, field or value can have any name. `streams.rs` has the commands for streams.
//!
//! Imports: `command`, `database`, `execute`, `number`, `protocol`, `store`, `types`.

mod streams;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use crate::command::CommandSpec;
use crate::database::{DATABASES, Database};
use crate::execute::run;
use crate::number::Number;
use crate::protocol::{Replies, Reply, float, is};
use crate::store::{Store, is_held};
use crate::types::SortedSet;
use crate::types::stream::id::Id;
use streams::translate_stream;

/// The reason for which the TTLs of hash fields are counted as left out.
pub const FIELD_TTLS: &str = "expiry times of hash fields, which now never expire";

/// The reason for which the IDs that deduplicate `XADD` are counted as left out.
pub const PRODUCER_IDS: &str = "IDs with which a stream deduplicates XADD";

const REORDERED: &str =
    "clients changed the key on both sides, so a command may have affected other elements";
const GONE: &str = "a client of Quipu removed the key or set its TTL before Redis extended it";
const UNNOTED: &str =
    "clients of Quipu changed too many keys, so Redis may overwrite their increments and TTLs";
const RENUMBERED: &str = "a stream entry has a new ID, because a client of Quipu had used its ID";

/// Time by which the source's clock may be ahead when it expires a key, in milliseconds.
const SKEW: u64 = 1000;

/// Commands whose effect depends on the positions of elements.
const POSITIONAL: [&str; 9] =
    ["lmove", "lpop", "lset", "ltrim", "rpop", "rpoplpush", "zpopmax", "zpopmin", "zremrangebyrank"];

/// The arguments around a [list](listed).
type OtherArgs<'a> = Vec<&'a [u8]>;

/// The commands that stand for one command of the source.
#[derive(Debug, Default)]
pub struct Translation<'a> {
    /// The commands, in order.
    pub calls: Vec<ReplayCall<'a>>,
    /// The reason for which the result differs from the source's.
    pub lacks: Option<&'static str>,
}

/// A command for [`ReplayCall::run`].
#[derive(Debug)]
pub struct ReplayCall<'a> {
    args: Vec<Cow<'a, [u8]>>,
    /// True if it repeats the increments of Quipu's clients.
    is_clients: bool,
    /// The ID that a new stream entry has at the source.
    entry_id: Option<Id>,
}

impl ReplayCall<'_> {
    /// Returns the name and the arguments.
    pub fn args(&self) -> Vec<&[u8]> {
        self.args.iter().map(|arg| &arg[..]).collect()
    }

    /// Executes the command. Its expiries are held until [`Store::release_expiries`].
    /// Fails with the command's error, or the reason for which its result differs from the source's.
    pub fn run(&self, store: &mut Store, database: Database) -> Result<(), String> {
        let call = self.args();
        let mut replies = Replies::default();
        let Some((name, args)) = call.split_first() else { return Ok(()) };
        // The arguments would make each unknown command a reason of its own.
        let unknown = || format!("ERR unknown command '{}'", name[..name.len().min(64)].escape_ascii());
        let command = CommandSpec::find(&call).ok_or_else(unknown)?;
        store.replay.set_running(!self.is_clients);
        run(store, database, command, args, &mut replies);
        store.replay.set_running(false);
        let is_renumbered = |given: &[u8]| self.entry_id.is_some_and(|id| given != id.to_string().as_bytes());
        match replies.take().pop() {
            Some(Reply::Error(error)) => Err(error),
            Some(Reply::Bulk(given)) if is_renumbered(&given) => Err(RENUMBERED.to_owned()),
            _ => Ok(()),
        }
    }
}

impl<'a> Translation<'a> {
    fn of(args: &[&'a [u8]]) -> Self {
        Self::default().and(args, [])
    }

    const fn lacking(reason: &'static str) -> Self {
        Self { calls: Vec::new(), lacks: Some(reason) }
    }

    /// Adds a command that ends with computed arguments.
    fn and(mut self, args: &[&'a [u8]], more: impl IntoIterator<Item = String>) -> Self {
        let more = more.into_iter().map(|arg| Cow::Owned(arg.into_bytes()));
        let args = args.iter().map(|arg| Cow::Borrowed(*arg)).chain(more).collect();
        self.calls.push(ReplayCall { args, is_clients: false, entry_id: None });
        self
    }

    /// Adds a command that repeats the increments of clients.
    fn and_increment(self, args: &[&'a [u8]], by: Option<&Number>) -> Self {
        let Some(by) = by else { return self };
        let mut all = self.and(args, [by.to_string()]);
        if let Some(call) = all.calls.last_mut() {
            call.is_clients = true;
        }
        all
    }
}

/// Splits a command of the source into commands of one key each, where the result is the same. The keys can be in different shards.
pub fn split_by_key<'a>(args: &[&'a [u8]]) -> Vec<Vec<&'a [u8]>> {
    let sets = |pairs: &[&'a [u8]], options: &[&'a [u8]]| {
        pairs.chunks(2).map(|pair| [&[&b"SET"[..]], pair, options].concat()).collect()
    };
    match args {
        [name, keys @ ..] if keys.len() > 1 && (is(name, "del") || is(name, "unlink")) => {
            keys.iter().map(|key| vec![name, *key]).collect()
        }
        [name, pairs @ ..] if pairs.len() > 1 && (is(name, "mset") || is(name, "msetnx")) => sets(pairs, &[]),
        [name, count, rest @ ..] if is(name, "msetex") => {
            let parts = number(count).and_then(|count| rest.split_at_checked(count.checked_mul(2)?));
            parts.map_or_else(|| vec![args.to_vec()], |(pairs, options)| sets(pairs, options))
        }
        [name, from, to, member] if is(name, "smove") && from != to => {
            vec![vec![b"SREM", from, member], vec![b"SADD", to, member]]
        }
        _ => vec![args.to_vec()],
    }
}

/// Executes a command of the source. Fails with the reason for which the result differs from the source's.
pub fn replay(store: &mut Store, database: Database, args: &[&[u8]]) -> Result<(), String> {
    let mut result = Ok(());
    for args in split_by_key(args) {
        let Translation { calls, lacks } = translate(store, database, &args);
        for call in &calls {
            result = result.and(call.run(store, database));
        }
        result = result.and(lacks.map_or(Ok(()), |reason| Err(reason.to_owned())));
    }
    result
}

/// Translates a part of a [split](split_by_key) command, for the current content.
pub fn translate<'a>(store: &mut Store, database: Database, args: &[&'a [u8]]) -> Translation<'a> {
    store.replay.begin();
    let [name, key, ..] = args else { return Translation::of(args) };
    let name = String::from_utf8_lossy(name).to_ascii_lowercase();
    let stored = database.name_of(key);
    let mut translation = rewrite(store, &name, &stored, args).unwrap_or_else(|| Translation::of(args));
    if POSITIONAL.contains(&&*name) && store.replay.note_on(&stored).is_some_and(|note| note.is_reordered) {
        translation.lacks = Some(REORDERED);
    }
    let keeps_ttl = args.iter().skip(3).any(|option| is(option, "keepttl"));
    if ["del", "unlink", "delex", "setnx"].contains(&&*name) || name == "set" && !keeps_ttl {
        store.replay.forget(&stored);
    }
    if translation.lacks.is_none() && store.replay.take_overflow() {
        translation.lacks = Some(UNNOTED);
    }
    translation
}

/// Returns `None` if the command runs as it is. `name` is in lower case, and `stored` is the stored name of the first argument.
fn rewrite<'a>(store: &Store, name: &str, stored: &[u8], args: &[&'a [u8]]) -> Option<Translation<'a>> {
    let key = args[1];
    let rest = &args[2..];
    let renamed =
        |name: &'static str, rest: &[&'a [u8]]| Translation::of(&[&[name.as_bytes(), key], rest].concat());
    let replaced =
        store.replay.note_on(stored).and_then(|note| note.expiry).filter(|_| !is_held(&store.keys, stored));
    Some(match (name, rest) {
        // The source has expired its value, and a client has given the key another TTL or value.
        ("del" | "unlink", []) if replaced.is_some_and(|expiry| expiry <= store.now() + SKEW) => {
            Translation::default()
        }
        ("expire" | "pexpire" | "expireat" | "pexpireat" | "persist", _)
            if replaced.is_some() && !store.has(stored) =>
        {
            Translation::lacking(GONE)
        }
        ("expire" | "pexpire" | "expireat" | "pexpireat", [_, ..]) => Translation::of(&args[..3]),
        ("delex" | "delifeq", _) => renamed("DEL", &[]),
        ("set", [value, options @ ..]) => translate_set(store, stored, key, value, options),
        ("setnx", [_]) => renamed("SET", rest),
        ("hsetnx", [_, _]) => renamed("HSET", rest),
        ("renamenx", [_]) => renamed("RENAME", rest),
        ("restore" | "restore-asking", _) => renamed("RESTORE", &[rest, &[b"REPLACE"]].concat()),
        ("move", [database]) if number(database).is_some_and(|database| database >= DATABASES) => {
            Translation { lacks: Some("ERR DB index is out of range"), ..renamed("DEL", &[]) }
        }
        // Redis 7 replicates `HINCRBYFLOAT` in this form.
        ("hset", [_, _]) => translate_fields(store, stored, key, rest),
        ("hsetex", _) => {
            let (pairs, options) = listed(rest, "fields", 2)?;
            let has_ttl =
                options.iter().any(|arg| ["ex", "px", "exat", "pxat"].iter().any(|unit| is(arg, unit)));
            let lacks = has_ttl.then_some(FIELD_TTLS);
            Translation { lacks, ..translate_fields(store, stored, key, pairs) }
        }
        ("hgetdel", _) => renamed("HDEL", listed(rest, "fields", 1)?.0),
        ("hexpire" | "hexpireat" | "hpexpire" | "hpexpireat", _) => Translation::lacking(FIELD_TTLS),
        // These change only a representation, or something that is not stored.
        ("hpersist" | "pfcount" | "pfdebug", _) => Translation::default(),
        ("xcfgset" | "xidmprecord", _) => Translation::lacking(PRODUCER_IDS),
        ("zincrby", [by, member]) => translate_score(store, stored, key, by, member)?,
        ("zadd", [options @ .., by, member])
            if options.iter().take(6).take_while(|arg| float(arg).is_none()).any(|arg| is(arg, "incr")) =>
        {
            translate_score(store, stored, key, by, member)?
        }
        _ => return translate_stream(store, name, stored, args),
    })
}

/// Translates `SET`. With `KEEPTTL`, it is the form in which Redis replicates `INCRBYFLOAT`.
fn translate_set<'a>(
    store: &Store,
    stored: &[u8],
    key: &'a [u8],
    value: &'a [u8],
    mut options: &[&'a [u8]],
) -> Translation<'a> {
    let mut args = vec![b"SET", key, value];
    while let [option, rest @ ..] = options {
        let is_any = |names: &[&str]| names.iter().any(|name| is(option, name));
        options = rest;
        if is_any(&["ifeq", "ifne", "ifdeq", "ifdne"]) {
            options = rest.get(1..).unwrap_or_default();
        } else if !is_any(&["nx", "xx", "get"]) {
            args.push(option);
        }
    }
    let keeps_ttl = args[3..].iter().any(|option| is(option, "keepttl"));
    let increment = increment_of(store, stored, None, value).filter(|_| keeps_ttl);
    Translation::of(&args).and_increment(&[b"INCRBYFLOAT", key], increment)
}

/// Translates a write of fields. A single field can be the result of an increment.
fn translate_fields<'a>(store: &Store, stored: &[u8], key: &'a [u8], pairs: &[&'a [u8]]) -> Translation<'a> {
    let write = Translation::of(&[&[b"HSET", key], pairs].concat());
    let [field, value] = pairs else { return write };
    write.and_increment(&[b"HINCRBYFLOAT", key, field], increment_of(store, stored, Some(field), value))
}

/// Returns the sum of the clients' increments, if the source's new value is a number.
fn increment_of<'a>(
    store: &'a Store,
    stored: &[u8],
    field: Option<&[u8]>,
    value: &[u8],
) -> Option<&'a Number> {
    let sum = store.replay.note_on(stored)?.increments.get(&field.map(<[u8]>::to_vec))?;
    Number::parse(value).map(|_| sum)
}

/// Translates an increment of a score. Redis rounds each sum to a float, and this store does not.
fn translate_score<'a>(
    store: &Store,
    stored: &[u8],
    key: &'a [u8],
    by: &'a [u8],
    member: &'a [u8],
) -> Option<Translation<'a>> {
    let sum = store.part::<SortedSet>(stored).ok()??.score(member)? + float(by)?;
    if store.replay.note_on(stored).is_some_and(|note| note.is_reordered) {
        return Some(Translation::of(&[b"ZINCRBY", key, by, member]));
    }
    let mut write = Translation::default().and(&[b"ZADD", key], [format!("{sum:e}")]);
    write.calls[0].args.push(Cow::Borrowed(member));
    Some(write)
}

/// Finds a list such as `FIELDS 2 a b` among options. Each item has `width` arguments. Returns the list and the options.
fn listed<'a, 'b>(args: &'b [&'a [u8]], name: &str, width: usize) -> Option<(&'b [&'a [u8]], OtherArgs<'a>)> {
    let at = args.iter().position(|arg| is(arg, name))?;
    let length = number(args.get(at + 1)?)?.checked_mul(width)?;
    let (list, after) = args[at + 2..].split_at_checked(length)?;
    Some((list, [&args[..at], after].concat()))
}

fn number(arg: &[u8]) -> Option<usize> {
    std::str::from_utf8(arg).ok()?.parse().ok()
}
