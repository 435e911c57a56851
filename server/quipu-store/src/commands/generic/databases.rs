//! The commands on whole databases: `DBSIZE`, `FLUSHDB`, `FLUSHALL`, `MOVE` and `SWAPDB`.
//!
//! Each database has a *namespace*, a number that determines the prefix of its stored names. `SWAPDB` exchanges two.

use super::keys::rename_key;
use crate::database::{DATABASES, Database, RESERVED, key_at};
use crate::protocol::{Args, ErrorReply, OK, Output, Result, integer, is, reply};
use crate::store::Store;

const OUT_OF_RANGE: ErrorReply = ErrorReply::new("ERR DB index is out of range");
pub(crate) const SAME: ErrorReply =
    ErrorReply::new("ERR source and destination objects are the same");

/// Parses the number of a database.
fn database_number(text: &[u8]) -> Result<usize> {
    usize::try_from(integer(text)?)
        .ok()
        .filter(|number| *number < DATABASES)
        .ok_or(OUT_OF_RANGE)
}

/// Translates the stored name `name` into the stored name of the same key in database `number`.
pub(crate) fn name_in(store: &Store, number: &[u8], name: &[u8]) -> Result<Vec<u8>> {
    let database = store.database(database_number(number)?)?;
    Ok(database.name_of(key_at(name)).into_owned())
}

pub(crate) fn dbsize(
    store: &mut Store,
    database: Database,
    _: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    reply(out, count_keys(store, database))
}

/// Returns the exact number of keys in a database. First brings the count of expired keys up to date, which takes
/// time for each key that has expired since.
pub fn count_keys(store: &mut Store, database: Database) -> usize {
    store.keys.count_hidden(usize::MAX);
    store.len_of(database)
}

pub(crate) fn flushall(store: &mut Store, mode: Args<'_>, out: &mut dyn Output) -> Result {
    flush(store, None, mode, out)
}

pub(crate) fn flushdb(
    store: &mut Store,
    database: Database,
    mode: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    flush(store, Some(database), mode, out)
}

/// Removes the keys of one database, or of all for `None`. If no other keys must stay, it tries to do so with one
/// change. Otherwise each key is removed by a change of its own.
fn flush(
    store: &mut Store,
    database: Option<Database>,
    mode: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    check_flush(mode)?;

    let is_all = database.is_none_or(|database| store.len() == store.len_of(database));
    if !(is_all && store.try_flush_all()) {
        for key in flushed_keys(store, database.map(Database::namespace)) {
            store.clear(&key);
        }
    }
    store.tracking.on_all_changed();
    reply(out, OK)
}

/// Checks the arguments of `FLUSHDB` and `FLUSHALL`.
pub(crate) fn check_flush(mode: Args<'_>) -> Result {
    let is_valid = mode.len() <= 1
        && mode
            .iter()
            .all(|mode| is(mode, "async") || is(mode, "sync"));
    if is_valid {
        Ok(())
    } else {
        Err(ErrorReply::SYNTAX)
    }
}

/// Returns the stored names that a flush of one namespace, or of all, must remove one after the other.
fn flushed_keys(store: &Store, namespace: Option<u8>) -> Vec<Vec<u8>> {
    let cells = namespace.map_or(store.keys.table().cells(), |namespace| {
        store.keys.cells_at(namespace)
    });

    let keys = cells
        .from(0)
        .filter_map(|cell| store.keys.at(cell))
        .filter(|(name, content)| content.is_removed_by_flush() && *name != RESERVED);
    keys.map(|(name, _)| name.to_vec()).collect()
}

/// `MOVE key database`.
pub(crate) fn move_key(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let to = name_in(store, args[1], args[0])?;
    if to == args[0] {
        return Err(SAME);
    }
    let is_moved = !store.has(&to) && rename_key(store, args[0], &to, ["move_from", "move_to"])?;
    reply(out, is_moved)
}

/// `SWAPDB one other`.
pub(crate) fn swapdb(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    integer(args[0]).map_err(|_| "ERR invalid first DB index")?;
    integer(args[1]).map_err(|_| "ERR invalid second DB index")?;
    let one = database_number(args[0])?;
    let other = database_number(args[1])?;

    if one != other {
        store.swap_databases(one, other)?;
    }
    reply(out, OK)
}
