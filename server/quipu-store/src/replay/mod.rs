//! The commands in the append-only file and replication stream of Redis or Valkey, translated for this store.
//!
//! That server is the *source*. *Clients* are those of Quipu, which can write to the same keys meanwhile.
//!
//! Each command has had its effect at the source, so conditions such as `NX` are dropped from most commands (`ZADD`
//! keeps them). Options are recognized by their position, because a key, field or value can have the name of an option.
//!
//! - `state.rs`: held expiries and the changes of Quipu's own clients, a part of [`Store`].
//! - This file translates commands. `streams.rs` has those for streams.

pub(crate) mod state;
mod streams;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::fmt;

use crate::database::{DATABASES, Database};
use crate::dispatch::{CommandSpec, flag};
use crate::execute::run;
use crate::number::Number;
use crate::protocol::{ErrorReply, Replies, Reply, float, is};
use crate::store::Store;
use crate::types::SortedSet;
use crate::types::stream::id::Id;
use state::is_held;

/// The reason that is reported when the IDs that deduplicate `XADD` are skipped.
pub const PRODUCER_IDS: &str = "IDs with which a stream deduplicates XADD";

const REORDERED: &str =
    "clients changed the key on both sides, so a command may have affected other elements";
const GONE: &str = "a client of Quipu removed the key or set its TTL before Redis extended it";
const UNRECORDED: &str =
    "clients of Quipu changed too many keys, so Redis may overwrite their increments and TTLs";
const OVERWRITTEN: &str =
    "a number with a TTL, as INCREX replicates it, has overwritten increments of Quipu's clients";
const RENUMBERED: &str = "a stream entry has a new ID, because a client of Quipu had used its ID";

/// Time by which the source's clock may be ahead when it expires a key, in milliseconds.
const MAX_SKEW: u64 = 1000;

/// The reason for which the result of a replayed command differs from the source's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplayError {
    /// The command has failed here, and has changed nothing.
    Failed(ErrorReply),
    /// The command was translated or has run, but with another result.
    Diverged {
        /// An explanation for the operator.
        reason: &'static str,
    },
}

impl fmt::Display for ReplayError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed(error) => error.fmt(f),
            Self::Diverged { reason } => f.write_str(reason),
        }
    }
}

impl std::error::Error for ReplayError {}

impl From<ReplayError> for ErrorReply {
    fn from(error: ReplayError) -> Self {
        match error {
            ReplayError::Failed(reply) => reply,
            ReplayError::Diverged { reason } => Self::new(reason),
        }
    }
}

/// The translation of one command. `None` means that it runs as it is.
type Translator = for<'a> fn(&SourceCall<'_, 'a>) -> Option<Translation<'a>>;

/// The source's commands that may need a translation. The store lacks many of them.
const TRANSLATORS: &[(&[&str], Translator)] = &[
    (&["del", "unlink"], del),
    (&["delex"], |call| {
        Some(call.renamed("DEL", &[]).replacing(true))
    }),
    (&["delifeq"], |call| Some(call.renamed("DEL", &[]))),
    (&["expire", "pexpire", "expireat", "pexpireat"], |call| {
        expire(call, call.args.get(..3))
    }),
    (&["persist"], |call| expire(call, None)),
    (&["set"], set),
    (&["setnx"], |call| {
        call.renamed_if(1, "SET").map(|set| set.replacing(true))
    }),
    (&["renamenx"], |call| call.renamed_if(1, "RENAME")),
    (&["restore", "restore-asking"], |call| {
        Some(call.renamed("RESTORE", &[call.rest, &[b"REPLACE"]].concat()))
    }),
    (&["move"], move_key),
    // Redis 7 replicates `HINCRBYFLOAT` in this form.
    (&["hset"], |call| {
        (call.rest.len() == 2)
            .then(|| with_field_increment(Translation::of(call.args), call, call.rest))
    }),
    (&["hsetnx"], |call| call.renamed_if(2, "HSET")),
    (&["hsetex"], hsetex),
    (&["hgetdel"], |call| {
        Some(call.renamed("HDEL", find_list(call.rest, "fields", 1)?.0))
    }),
    (&["hexpire", "hexpireat", "hpexpire", "hpexpireat"], hexpire),
    // These change only a representation.
    (&["pfcount", "pfdebug"], |_| Some(Translation::default())),
    (&["zincrby"], |call| increment_score(call, call.rest)),
    (&["zadd"], zadd),
    (&["xadd"], streams::xadd),
    (&["xtrim"], streams::xtrim),
    (&["xnack"], streams::xnack),
    (&["xcfgset", "xidmprecord"], |_| {
        Some(Translation::diverging(PRODUCER_IDS))
    }),
];

/// The split of a command's arguments into commands of one key each. `None` means that it stays whole.
type Splitter = for<'a> fn(&[&'a [u8]]) -> Option<Vec<Vec<&'a [u8]>>>;

/// The source's commands whose keys do not depend on each other.
const SPLITTERS: &[(&[&str], Splitter)] = &[
    (&["del", "unlink"], |call| {
        (call.len() > 2).then(|| call[1..].iter().map(|key| vec![call[0], key]).collect())
    }),
    (&["mset", "msetnx"], |call| {
        (call.len() > 2).then(|| set_commands(&call[1..], &[]))
    }),
    (&["msetex"], |call| {
        let (pairs, options) = call
            .get(2..)?
            .split_at_checked(number(call[1])?.checked_mul(2)?)?;
        Some(set_commands(pairs, options))
    }),
    (&["smove"], |call| {
        let [_, from, to, member] = *call else {
            return None;
        };
        (from != to).then(|| vec![vec![b"SREM", from, member], vec![b"SADD", to, member]])
    }),
];

/// A command of the source, together with the current content of its key in this store.
struct SourceCall<'s, 'a> {
    store: &'s Store,
    /// The whole call: the command's name, `key`, and `rest`.
    args: &'s [&'a [u8]],
    key: &'a [u8],
    rest: &'s [&'a [u8]],
    /// The stored name of the key.
    stored: &'s [u8],
}

impl<'a> SourceCall<'_, 'a> {
    /// Returns a translation into the command `name`, with the same key, followed by `rest`.
    fn renamed(&self, name: &'static str, rest: &[&'a [u8]]) -> Translation<'a> {
        Translation::of(&[&[name.as_bytes(), self.key], rest].concat())
    }

    /// Renames the command if this many arguments follow its key.
    fn renamed_if(&self, count: usize, name: &'static str) -> Option<Translation<'a>> {
        (self.rest.len() == count).then(|| self.renamed(name, self.rest))
    }

    /// Returns the expiry that the source has for the key, if a client has replaced it here.
    fn replaced_expiry(&self) -> Option<u64> {
        let expiry = self.store.replay.client_changes(self.stored)?.expiry?;
        if is_held(&self.store.keys, self.stored) {
            None
        } else {
            Some(expiry)
        }
    }

    /// Returns the sum of the clients' increments of the string or a field. Returns `None` if there are none, or if
    /// the source's new `value` is not a number.
    fn client_increments(&self, field: Option<&[u8]>, value: &[u8]) -> Option<&Number> {
        let sum = self
            .store
            .replay
            .client_changes(self.stored)?
            .increments
            .get(&field.map(<[u8]>::to_vec))?;
        Number::parse(value).map(|_| sum)
    }
}

/// The arguments around a [list](find_list).
type OtherArgs<'a> = Vec<&'a [u8]>;

/// The commands that stand for one command of the source.
#[derive(Debug, Default)]
pub struct Translation<'a> {
    /// The commands, in order.
    pub calls: Vec<ReplayCall<'a>>,
    /// The reason for which the result differs from the source's.
    pub divergence: Option<&'static str>,
    /// True if the key is replaced, so that the changes of clients no longer matter.
    replaces: bool,
}

/// A command for [`ReplayCall::run`].
#[derive(Debug)]
pub struct ReplayCall<'a> {
    args: Vec<Cow<'a, [u8]>>,
    /// True if it repeats the increments of Quipu's clients.
    is_client_increment: bool,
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
    pub fn run(&self, store: &mut Store, database: Database) -> Result<(), ReplayError> {
        let call = self.args();
        let mut replies = Replies::default();
        let Some((name, args)) = call.split_first() else {
            return Ok(());
        };
        let Some(command) = CommandSpec::find(&call) else {
            // The error omits the arguments, so that the host can count it once for each command.
            let name = name[..name.len().min(64)].escape_ascii();
            return Err(ReplayError::Failed(
                format!("ERR unknown command '{name}'").into(),
            ));
        };

        store.replay.set_running(!self.is_client_increment);
        run(store, database, command, args, &mut replies);
        store.replay.set_running(false);

        let is_renumbered = |given: &[u8]| {
            self.entry_id
                .is_some_and(|id| given != id.to_string().as_bytes())
        };
        match replies.take().pop() {
            Some(Reply::Error(error)) => Err(ReplayError::Failed(error.into())),
            Some(Reply::Bulk(given)) if is_renumbered(&given) => {
                Err(ReplayError::Diverged { reason: RENUMBERED })
            }
            _ => Ok(()),
        }
    }
}

impl<'a> Translation<'a> {
    /// Returns a translation with one command.
    fn of(args: &[&'a [u8]]) -> Self {
        Self::default().with_call(args, [])
    }

    /// Returns a translation that runs nothing, and reports `reason`.
    const fn diverging(reason: &'static str) -> Self {
        Self {
            calls: Vec::new(),
            divergence: Some(reason),
            replaces: false,
        }
    }

    fn replacing(self, replaces: bool) -> Self {
        Self { replaces, ..self }
    }

    /// Adds a command that consists of `args`, followed by the computed arguments `more`.
    fn with_call(mut self, args: &[&'a [u8]], more: impl IntoIterator<Item = String>) -> Self {
        let more = more.into_iter().map(|arg| Cow::Owned(arg.into_bytes()));
        let args = args
            .iter()
            .map(|arg| Cow::Borrowed(*arg))
            .chain(more)
            .collect();
        self.calls.push(ReplayCall {
            args,
            is_client_increment: false,
            entry_id: None,
        });
        self
    }

    /// Adds a command that repeats the increments of clients, with their sum `by` as its last argument. Adds nothing
    /// for `None`.
    fn with_client_increment(self, args: &[&'a [u8]], by: Option<&Number>) -> Self {
        let Some(by) = by else { return self };
        let mut all = self.with_call(args, [by.to_string()]);
        if let Some(call) = all.calls.last_mut() {
            call.is_client_increment = true;
        }
        all
    }
}

/// Splits a command into one for each key, if the result is the same. Keys can be in different shards.
pub fn split_by_key<'a>(args: &[&'a [u8]]) -> Vec<Vec<&'a [u8]>> {
    find(SPLITTERS, args)
        .and_then(|split| split(args))
        .unwrap_or_else(|| vec![args.to_vec()])
}

/// Returns the function of a command in a table.
fn find<F: Copy>(table: &[(&[&str], F)], call: &[&[u8]]) -> Option<F> {
    let name = call.first()?;
    table
        .iter()
        .find(|(names, _)| names.iter().any(|known| is(name, known)))
        .map(|(_, function)| *function)
}

/// Returns a `SET` for each key and value.
fn set_commands<'a>(pairs: &[&'a [u8]], options: &[&'a [u8]]) -> Vec<Vec<&'a [u8]>> {
    pairs
        .chunks(2)
        .map(|pair| [&[&b"SET"[..]], pair, options].concat())
        .collect()
}

/// Executes a command of the source. Fails with the reason for which the result differs from the source's.
pub fn replay(store: &mut Store, database: Database, args: &[&[u8]]) -> Result<(), ReplayError> {
    let mut result = Ok(());
    for args in split_by_key(args) {
        let Translation {
            calls, divergence, ..
        } = translate(store, database, &args);
        for call in &calls {
            result = result.and(call.run(store, database));
        }
        if let Some(reason) = divergence {
            result = result.and(Err(ReplayError::Diverged { reason }));
        }
    }
    result
}

/// Translates a part of a [split](split_by_key) command. The result depends on the current content, so run it before
/// the next translation.
///
/// This also begins to record the changes of clients, and forgets those of a key that the command replaces.
pub fn translate<'a>(store: &mut Store, database: Database, args: &[&'a [u8]]) -> Translation<'a> {
    store.replay.begin();
    let [_, key, rest @ ..] = args else {
        return Translation::of(args);
    };

    let stored = database.name_of(key);
    let call = SourceCall {
        store,
        args,
        key,
        rest,
        stored: &stored,
    };
    let translation = find(TRANSLATORS, args).and_then(|translate| translate(&call));
    let mut translation = translation.unwrap_or_else(|| Translation::of(args));

    if store
        .replay
        .client_changes(&stored)
        .is_some_and(|changes| changes.is_reordered)
        && CommandSpec::find(args).is_some_and(|command| command.has(flag::BY_POSITION))
    {
        translation.divergence = Some(REORDERED);
    }
    if translation.replaces {
        store.replay.forget(&stored);
    }
    if translation.divergence.is_none() && store.replay.take_overflow() {
        translation.divergence = Some(UNRECORDED);
    }
    translation
}

/// Translates `DEL` and `UNLINK`. The source also sends these when it expires a key. A deletion is skipped if the
/// source's expiry has passed, and a client has replaced that expiry here.
#[expect(
    clippy::unnecessary_wraps,
    reason = "all translators have one signature"
)]
fn del<'a>(call: &SourceCall<'_, 'a>) -> Option<Translation<'a>> {
    // The source has expired its value, and a client has given the key another TTL or value.
    let has_expired = call
        .replaced_expiry()
        .is_some_and(|expiry| expiry <= call.store.now() + MAX_SKEW);
    let translation = if has_expired && call.rest.is_empty() {
        Translation::default()
    } else {
        Translation::of(call.args)
    };
    Some(translation.replacing(true))
}

/// Translates a change of an expiry. `unconditional` is the command without its options.
fn expire<'a>(
    call: &SourceCall<'_, 'a>,
    unconditional: Option<&[&'a [u8]]>,
) -> Option<Translation<'a>> {
    let is_gone = call.replaced_expiry().is_some() && !call.store.has(call.stored);
    if is_gone {
        Some(Translation::diverging(GONE))
    } else {
        unconditional.map(Translation::of)
    }
}

/// Translates a `MOVE` to a database that this store lacks into a `DEL`, and reports that.
fn move_key<'a>(call: &SourceCall<'_, 'a>) -> Option<Translation<'a>> {
    let [database] = call.rest else { return None };
    let divergence = Some("ERR DB index is out of range");
    (number(database)? >= DATABASES).then(|| Translation {
        divergence,
        ..call.renamed("DEL", &[])
    })
}

/// Translates `SET`. With `KEEPTTL`, it is the form in which Redis replicates `INCRBYFLOAT`. With a TTL, it can
/// stand for `INCREX` or for a client's `SET` that resets the counter. The stream does not show which.
///
/// With `KEEPTTL`, the increments of clients are repeated. Otherwise they are lost, which is reported if a TTL is set.
fn set<'a>(call: &SourceCall<'_, 'a>) -> Option<Translation<'a>> {
    let (value, mut options) = call.rest.split_first()?;
    let mut args = vec![b"SET", call.key, value];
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
    let sets_ttl = !keeps_ttl && args.len() > 3;
    let increments = call.client_increments(None, value);
    let mut write = Translation::of(&args);
    if keeps_ttl {
        write = write.with_client_increment(&[b"INCRBYFLOAT", call.key], increments);
    }
    let divergence = (sets_ttl && increments.is_some()).then_some(OVERWRITTEN);
    Some(
        Translation {
            divergence,
            ..write
        }
        .replacing(!keeps_ttl),
    )
}

/// Translates `HSETEX` without its conditions. Since Redis 8, `HINCRBYFLOAT` is replicated with `KEEPTTL`.
fn hsetex<'a>(call: &SourceCall<'_, 'a>) -> Option<Translation<'a>> {
    let (pairs, mut options) = find_list(call.rest, "fields", 2)?;
    options.retain(|option| {
        !["fnx", "fxx", "nx", "xx"]
            .iter()
            .any(|condition| is(option, condition))
    });

    let write = call.renamed(
        "HSETEX",
        &[&options, fields_clause(call.rest, pairs.len())?].concat(),
    );
    Some(with_field_increment(write, call, pairs))
}

/// Translates `HEXPIRE` and its relatives without their conditions. The source lists only the changed fields.
fn hexpire<'a>(call: &SourceCall<'_, 'a>) -> Option<Translation<'a>> {
    let (fields, _) = find_list(call.rest, "fields", 1)?;
    Some(Translation::of(
        &[call.args.get(..3)?, fields_clause(call.rest, fields.len())?].concat(),
    ))
}

/// Returns `FIELDS`, its count, and the `length` arguments that follow.
fn fields_clause<'a, 'b>(args: &'b [&'a [u8]], length: usize) -> Option<&'b [&'a [u8]]> {
    args[args.iter().position(|arg| is(arg, "fields"))?..].get(..2 + length)
}

/// Adds the increments of clients to a write of a single field, which can be the result of an increment at the
/// source. A write of several fields is returned unchanged.
fn with_field_increment<'a>(
    write: Translation<'a>,
    call: &SourceCall<'_, 'a>,
    pairs: &[&'a [u8]],
) -> Translation<'a> {
    let [field, value] = pairs else { return write };
    write.with_client_increment(
        &[b"HINCRBYFLOAT", call.key, field],
        call.client_increments(Some(field), value),
    )
}

/// Translates `ZADD` with the option `INCR`. Any other `ZADD` runs as it is.
fn zadd<'a>(call: &SourceCall<'_, 'a>) -> Option<Translation<'a>> {
    let (options, last) = call.rest.split_last_chunk::<2>()?;
    options
        .iter()
        .take(6)
        .take_while(|arg| float(arg).is_none())
        .find(|arg| is(arg, "incr"))?;
    increment_score(call, last)
}

/// Translates an increment of a score into a `ZADD` of the rounded sum, because Redis rounds each sum to a float and
/// this store does not. It stays an increment if clients have changed the sorted set, or if the member is new.
fn increment_score<'a>(call: &SourceCall<'_, 'a>, args: &[&'a [u8]]) -> Option<Translation<'a>> {
    let SourceCall {
        store, key, stored, ..
    } = *call;
    let [by, member] = *args else { return None };
    let sum = store.part::<SortedSet>(stored).ok()??.score(member)? + float(by)?;
    if store
        .replay
        .client_changes(stored)
        .is_some_and(|changes| changes.is_reordered)
    {
        return Some(Translation::of(&[b"ZINCRBY", key, by, member]));
    }

    let mut write = Translation::default().with_call(&[b"ZADD", key], [format!("{sum:e}")]);
    write.calls[0].args.push(Cow::Borrowed(member));
    Some(write)
}

/// Finds a list such as `FIELDS 2 a b` that begins with `name`. Each item has `width` arguments. Returns the items,
/// and all arguments outside the list.
fn find_list<'a, 'b>(
    args: &'b [&'a [u8]],
    name: &str,
    width: usize,
) -> Option<(&'b [&'a [u8]], OtherArgs<'a>)> {
    let at = args.iter().position(|arg| is(arg, name))?;
    let length = number(args.get(at + 1)?)?.checked_mul(width)?;
    let (list, after) = args[at + 2..].split_at_checked(length)?;
    Some((list, [&args[..at], after].concat()))
}

fn number(arg: &[u8]) -> Option<usize> {
    std::str::from_utf8(arg).ok()?.parse().ok()
}
