//! The commands as the rules of users see them: their names, categories, and what they do with their keys.

use std::sync::LazyLock;

use quipu_store::{Command, lean};

use crate::client::commands::Known;

/// The categories, in the order in which Redis lists them.
pub(crate) const CATEGORIES: [&str; 21] = [
    "keyspace",
    "read",
    "write",
    "set",
    "sortedset",
    "list",
    "hash",
    "string",
    "bitmap",
    "hyperloglog",
    "geo",
    "stream",
    "pubsub",
    "admin",
    "fast",
    "slow",
    "blocking",
    "dangerous",
    "connection",
    "transaction",
    "scripting",
];

/// Bits of an access to a key.
pub(super) const READ: u8 = 1;
pub(super) const WRITE: u8 = 2;

/// A command or subcommand.
pub(crate) struct Entry {
    /// The name in lower case, with the subcommand after `|`.
    pub(crate) name: &'static str,
    /// A bit for each category.
    categories: u32,
    /// The access to the first key and to the others. `None` if there are no keys.
    pub(super) access: Option<[u8; 2]>,
    pub(super) has_subcommands: bool,
}

impl Entry {
    /// Returns true if the command belongs to a category.
    pub(crate) const fn is_in(&self, category: usize) -> bool {
        self.categories >> category & 1 > 0
    }
}

/// The commands of Redis 7.0, and those that only this server has, by name. A rule can name those that it does not have, so that
/// files of users work.
static TABLE: LazyLock<Vec<Entry>> = LazyLock::new(|| {
    let mut table: Vec<Entry> = include_str!("commands.txt").lines().map(parse).collect();
    for command in Known::all() {
        if table.iter().all(|entry| entry.name != command.name()) {
            table.push(derived(command));
        }
    }
    lean::sort_by_key(&mut table, |entry| entry.name);
    for at in 1..table.len() {
        let name = table[at].name;
        if let Some((group, _)) = name.split_once('|')
            && let Ok(at) = table.binary_search_by(|entry| entry.name.cmp(group))
        {
            table[at].has_subcommands = true;
        }
    }
    table
});

/// The position in the table for the number of each command.
static PLACES: LazyLock<Vec<usize>> = LazyLock::new(|| {
    let mut all: Vec<_> = Known::all().map(|command| (command.number(), place(command.name()))).collect();
    lean::sort(&mut all);
    all.into_iter().map(|(_, place)| place.unwrap_or_default()).collect()
});

/// Reads a line such as `copy r,w keyspace write`.
fn parse(line: &'static str) -> Entry {
    let mut args = line.split(' ');
    let (name, keys) = (args.next().unwrap_or_default(), args.next().unwrap_or_default());
    let bits = |access: &str| if access.contains('r') { READ } else { 0 } | if access.contains('w') { WRITE } else { 0 };
    let (first, others) = keys.split_once(',').unwrap_or((keys, keys));
    let access = (keys != ".").then(|| [bits(first), bits(others)]);
    Entry { name, categories: categories(args), access, has_subcommands: false }
}

/// Describes a command that the file does not have.
fn derived(command: Known) -> Entry {
    let (is_quick, is_writer) =
        (command.of_store().is_some_and(|command| command.is_quick), command.may_write());
    let args = [if is_writer { "write" } else { "read" }, if is_quick { "fast" } else { "slow" }];
    let access = command.of_store().map(|_| if is_writer { [READ | WRITE; 2] } else { [READ; 2] });
    Entry { name: command.name(), categories: categories(args.into_iter()), access, has_subcommands: false }
}

/// Returns the bits of these categories. A command that is not fast is slow.
fn categories(names: impl Iterator<Item = &'static str>) -> u32 {
    let bit = |name| category(name).map_or(0, |at| 1 << at);
    let bits = names.fold(0, |bits, name| bits | bit(name));
    if bits & bit("fast") > 0 { bits } else { bits | bit("slow") }
}

/// Returns the number of a category.
pub(crate) fn category(name: &str) -> Option<usize> {
    CATEGORIES.iter().position(|category| category.eq_ignore_ascii_case(name))
}

/// Returns the categories of a command.
pub(crate) fn categories_of(command: Known) -> impl Iterator<Item = &'static str> {
    let entry = &TABLE[PLACES[command.number()]];
    CATEGORIES.into_iter().enumerate().filter(|(at, _)| entry.is_in(*at)).map(|(_, name)| name)
}

/// Returns the commands by name.
pub(crate) fn table() -> &'static [Entry] {
    &TABLE
}

/// Returns the position of a command in the table.
pub(super) fn place(name: &str) -> Option<usize> {
    let name = name.to_ascii_lowercase();
    TABLE.binary_search_by(|entry| entry.name.cmp(&name)).ok()
}

/// Returns the positions of a command and of its subcommands.
pub(super) fn family(place: usize) -> impl Iterator<Item = usize> {
    let is_member = move |at: &usize| {
        TABLE[*at].name.strip_prefix(TABLE[place].name).is_some_and(|rest| rest.starts_with('|'))
    };
    let first = if TABLE[place].has_subcommands { place + 1 } else { TABLE.len() };
    std::iter::once(place).chain((first..TABLE.len()).filter(is_member))
}

/// Returns the position of the command or subcommand that a line of arguments calls.
pub(super) fn place_of(command: Known, args: &[&[u8]]) -> usize {
    let place = PLACES[command.number()];
    let subcommand = args.get(1).filter(|_| TABLE[place].has_subcommands);
    let subcommand = subcommand.and_then(|arg| std::str::from_utf8(arg).ok());
    subcommand.and_then(|arg| self::place(&format!("{}|{arg}", TABLE[place].name))).unwrap_or(place)
}

/// Returns the keys of a call as positions among its arguments, with the access to each.
pub(super) fn keys_of(place: usize, command: Known, args: &[&[u8]]) -> Vec<(usize, u8)> {
    let entry = &TABLE[place];
    let Some(access) = entry.access else { return Vec::new() };
    let has = |option: &str, from: usize| {
        args.iter().skip(from).any(|arg| arg.eq_ignore_ascii_case(option.as_bytes()))
    };
    let access = match entry.name {
        "set" if !has("get", 3) => [WRITE; 2],
        "bitfield" if !has("set", 2) && !has("incrby", 2) => [READ; 2],
        _ => access,
    };
    let keys: Vec<usize> = match command {
        Known::Store(command) => Command::keys_in(command, &args[1..]).map(|at| at + 1).collect(),
        Known::Server(_) => (1..args.len()).collect(),
    };
    keys.into_iter().enumerate().map(|(number, at)| (at, access[number.min(1)])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_its_place() {
        assert!(TABLE.is_sorted_by(|one, next| one.name < next.name));
        for command in Known::all() {
            let name = command.name();
            let args: Vec<&[u8]> = name.split('|').map(str::as_bytes).collect();
            assert_eq!(TABLE[place_of(command, &args)].name, name);
        }
    }

    #[test]
    fn keys_are_read_or_written() {
        for (line, keys) in [
            ("GET k", &[(1, READ)][..]),
            ("COPY k l", &[(1, READ), (2, WRITE)]),
            ("SET k v", &[(1, WRITE)]),
            ("SET k v EX 1 GET", &[(1, READ | WRITE)]),
            ("BITFIELD k GET u4 0", &[(1, READ)]),
            ("SORT k STORE l", &[(1, READ), (3, WRITE)]),
            ("ZUNIONSTORE k 2 l m", &[(1, WRITE), (3, READ), (4, READ)]),
            ("EXISTS k", &[(1, 0)]),
            ("MEMORY USAGE k", &[(2, 0)]),
            ("WATCH k l", &[(1, 0), (2, 0)]),
            ("PING k", &[]),
        ] {
            let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let command = Known::find(&args).unwrap();
            assert_eq!(keys_of(place_of(command, &args), command, &args), keys, "{line}");
        }
    }
}
