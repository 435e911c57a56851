//! The properties of a call that depend on its options. The table of commands refers to these functions.

use std::collections::BTreeSet;
use std::ops::Range;

use super::key_spec::{Access, READS, REPLACES, UNLINKS};
use crate::commands::generic::sort;
use crate::commands::stream::reading::ReadOptions;
use crate::commands::string::conditions::Comparison;
use crate::commands::zset::geo;
use crate::database::Database;
use crate::number::parse_integer;
use crate::protocol::{Args, Result, Unit, is};
use crate::script::state::ScriptSource;
use crate::store::Store;

/// Returns true if an option is among the arguments from an index on. In a valid call, no other argument there may be
/// spelled like it.
fn has_option(args: Args<'_>, from: usize, option: &str) -> bool {
    args.iter().skip(from).any(|arg| is(arg, option))
}

/// Returns true if the string under the first key was written by a decision of a home, and so may be a lock.
pub(super) fn is_decided(store: &Store, database: Database, args: Args<'_>) -> bool {
    args.first()
        .is_some_and(|key| store.is_decided(&database.name_of(key)))
}

/// Returns true unless the script declares `no-writes`.
pub(super) fn can_write(store: &Store, _: Database, args: Args<'_>) -> bool {
    args.first()
        .is_none_or(|script| !store.script_flags(ScriptSource::Text, script).is_reader())
}

/// Returns true unless the function declares `no-writes`.
pub(super) fn can_function_write(store: &Store, _: Database, args: Args<'_>) -> bool {
    args.first()
        .is_none_or(|name| !store.script_flags(ScriptSource::Function, name).is_reader())
}

/// Returns true if the expiry time after the key is not later than `now`, so that the call removes its target.
pub(super) fn has_passed(now: u64, args: Args<'_>, unit: Unit) -> bool {
    let limit = if unit.from_now { 0 } else { now };
    let time = args.get(1).and_then(|time| parse_integer(time));
    time.is_some_and(|time| i128::from(time) * i128::from(unit.millis) <= i128::from(limit))
}

/// Returns true for `ZADD` with `INCR`. Such a call ends with one score and one member.
pub(super) fn has_incr(args: Args<'_>) -> bool {
    let [_, options @ .., _, _] = args else {
        return false;
    };
    let is_option = |word: &&&[u8]| {
        ["nx", "xx", "gt", "lt", "ch", "incr"]
            .iter()
            .any(|it| is(word, it))
    };
    let mut options = options.iter().take_while(is_option);
    options.any(|option| is(option, "incr"))
}

/// Returns true for `SET` with `GET`.
pub(super) fn has_get(args: Args<'_>) -> bool {
    let mut rest = args.get(2..).unwrap_or_default();
    loop {
        rest = match rest {
            [] => return false,
            [option, ..] if is(option, "get") => return true,
            // The compared value can be spelled like an option.
            [option, _, after @ ..] if Comparison::parse(option).is_some() => after,
            [_, after @ ..] => after,
        };
    }
}

/// Narrows the access of `SET`: without `GET`, it does not read the key.
pub(super) fn set_access(args: Args<'_>) -> Option<Access> {
    (!has_get(args)).then_some(REPLACES)
}

/// Narrows the access of `DELEX`: without a condition, it only removes the key.
pub(super) fn delex_access(args: Args<'_>) -> Option<Access> {
    (args.len() == 1).then_some(UNLINKS)
}

/// Returns true if `ACKED` is among the arguments from `FROM` on. Such a call runs at the home. Otherwise two sites
/// could each acknowledge an entry for one group, and both keep it for the other group.
pub(super) fn has_acked<const FROM: usize>(_: &Store, _: Database, args: Args<'_>) -> bool {
    has_option(args, FROM, "acked")
}

/// Returns true for `HSETEX` with `FNX`.
pub(super) fn has_fnx(_: &Store, _: Database, args: Args<'_>) -> bool {
    has_field_condition(args, "fnx")
}

/// Returns true for `HSETEX` with a condition, `FNX` or `FXX`.
fn has_field_condition(args: Args<'_>, condition: &str) -> bool {
    let mut rest = args.get(1..).unwrap_or_default();
    loop {
        rest = match rest {
            [] => return false,
            [option, ..] if is(option, condition) => return true,
            // Fields and values can be spelled like an option, and more options can follow them.
            [option, count, list @ ..] if is(option, "fields") => parse_integer(count)
                .and_then(|count| usize::try_from(count).ok())
                .and_then(|count| list.get(count.saturating_mul(2)..))
                .unwrap_or_default(),
            [_, after @ ..] => after,
        };
    }
}

/// Narrows the access of `BITFIELD`: without `SET` and `INCRBY`, it only reads.
pub(super) fn bitfield_access(args: Args<'_>) -> Option<Access> {
    (!has_option(args, 1, "set") && !has_option(args, 1, "incrby")).then_some(READS)
}

/// Fails if there is no room for the edit of the first key.
pub(super) fn check_edit(store: &Store, args: Args<'_>) -> Result {
    args.first().map_or(Ok(()), |key| store.check_edit(key))
}

/// Fails if there is no room for the edits of a `BITFIELD` that writes.
pub(super) fn check_bitfield(store: &Store, args: Args<'_>) -> Result {
    match bitfield_access(args) {
        Some(_) => Ok(()),
        None => check_edit(store, args),
    }
}

/// Fails if there is no room for the update of `SET XX`.
pub(super) fn check_set(store: &Store, args: Args<'_>) -> Result {
    match args {
        [key, ..] if has_option(args, 2, "xx") => store.check_update(key),
        _ => Ok(()),
    }
}

/// Fails if there is no room for the updates of `HSETEX FXX`.
pub(super) fn check_hsetex(store: &Store, args: Args<'_>) -> Result {
    match args {
        [key, ..] if has_field_condition(args, "fxx") => store.check_update(key),
        _ => Ok(()),
    }
}

/// Returns true for the forms of `QUIPU.STOCK` and `QUIPU.WINDOW` that change nothing.
pub(super) fn is_query(args: Args<'_>) -> bool {
    args.first().is_some_and(|action| {
        ["show", "count", "help"]
            .iter()
            .any(|name| is(action, name))
    })
}

/// Returns the command that pushes at the end from which `LMPOP` takes.
pub(super) fn push_at_end(args: Args<'_>) -> &'static str {
    let end = args.iter().rfind(|arg| is(arg, "left") || is(arg, "right"));
    if end.is_some_and(|end| is(end, "left")) {
        "LPUSH"
    } else {
        "RPUSH"
    }
}

/// Returns the command that pops at the end from which `LMOVE` takes.
pub(super) fn pop_at_source(args: Args<'_>) -> &'static str {
    if is(args[2], "left") { "LPOP" } else { "RPOP" }
}

/// Returns the index of the key after `STORE` in `SORT`, as a range of at most one index.
pub(super) fn sort_destination(args: Args<'_>) -> Range<usize> {
    sort::destination_index(args).map_or(0..0, |at| at..at + 1)
}

/// Returns the index of the key after `STORE` or `STOREDIST`, as a range of at most one index.
pub(super) fn geo_destination(args: Args<'_>) -> Range<usize> {
    geo::target(args).map_or(0..0, |at| at..at + 1)
}

/// Returns the indexes of the keys of `XREAD`, or of `XREADGROUP` if `OF_GROUP` is true.
pub(super) fn stream_keys<const OF_GROUP: bool>(args: Args<'_>) -> Range<usize> {
    let count = ReadOptions::parse(args, OF_GROUP).map_or(0, |reading| reading.keys.len());
    args.len() - 2 * count..args.len() - count
}

/// Returns true if `XREADGROUP` names no stream twice. Its reply is then no larger than its keys.
pub(super) fn has_distinct_streams(args: Args<'_>) -> bool {
    let mut streams = BTreeSet::new();
    stream_keys::<true>(args).all(|at| streams.insert(args[at]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::store;

    fn split(line: &str) -> Vec<&[u8]> {
        line.split(' ').map(str::as_bytes).collect()
    }

    #[test]
    fn a_field_or_value_named_fnx_is_not_an_option() {
        let paris = store("paris", 1);
        for (line, expected) in [
            ("k FNX EX 9 FIELDS 1 f v", true),
            ("k FIELDS 2 f v g w FNX", true),
            ("fields FNX FIELDS 1 f v", true),
            ("k EX 9 FIELDS 1 f fnx", false),
            ("k FIELDS 2 f v fnx w EX 9", false),
            ("fnx FIELDS 1 f v", false),
            ("k FIELDS 9223372036854775807 f fnx", false),
        ] {
            let found = has_fnx(&paris, Database::STORED, &split(line));
            assert_eq!(found, expected, "HSETEX {line}");
        }
    }

    #[test]
    fn a_compared_value_named_get_is_not_an_option() {
        for (line, expected) in [
            ("k v GET", true),
            ("k v IFEQ ifeq GET", true),
            ("k get", false),
            ("k v IFEQ get", false),
            ("k v EX 9 IFNE get", false),
        ] {
            assert_eq!(has_get(&split(line)), expected, "SET {line}");
        }
    }
}
