//! A table of commands with a hash index, built at compile time.

use super::flag::{CONTAINER, SUBCOMMAND};
use super::spec::{CommandGroup, CommandSpec};
use crate::protocol::Output;

/// The number of slots of an index. With at most a quarter in use, most lookups compare one name.
const SLOTS: usize = 1024;

/// The maximum length of a name. A lookup hashes only this many bytes of an argument.
const MAX_NAME_LEN: usize = 32;

/// The commands of one group, each with its handler.
pub type Section<'a, H> = (CommandGroup, &'a [(CommandSpec, H)]);

/// A table of `N` commands with handlers of type `H`. The store and the server each have a table, because
/// their handler types differ.
pub struct CommandTable<H, const N: usize> {
    specs: [CommandSpec; N],
    handlers: [H; N],
    /// Indexes of `specs`, by the hash of the name, with linear probing. A free slot has `u16::MAX`.
    slots: [u16; SLOTS],
}

/// Returns the number of commands in sections.
pub const fn count_commands<H>(sections: &[Section<'_, H>]) -> usize {
    match sections {
        [] => 0,
        [(_, entries), rest @ ..] => entries.len() + count_commands(rest),
    }
}

impl<H: Copy, const N: usize> CommandTable<H, N> {
    /// Joins sections, and numbers their commands from `first_id`.
    pub const fn new(mut sections: &[Section<'_, H>], first_id: usize) -> Self {
        assert!(4 * N <= SLOTS, "the index needs more slots");
        let (spec, handler) = sections[0].1[0];
        let mut table = Self {
            specs: [spec; N],
            handlers: [handler; N],
            slots: [u16::MAX; SLOTS],
        };

        let mut at: u16 = 0;
        while let [(group, entries), other_sections @ ..] = sections {
            let mut entries = *entries;
            while let [(spec, handler), other_entries @ ..] = entries {
                table.specs[at as usize] = spec.in_table(first_id + at as usize, *group);
                table.handlers[at as usize] = *handler;
                table.add_to_index(at);
                at += 1;
                entries = other_entries;
            }
            sections = other_sections;
        }
        table
    }

    /// Adds the command at `at` to the hash index, and flags it as a subcommand if its name contains `|`.
    const fn add_to_index(&mut self, at: u16) {
        let spec = &mut self.specs[at as usize];
        let mut name = spec.name.as_bytes();
        let mut slot = hash(0, name) % SLOTS;
        while self.slots[slot] != u16::MAX {
            slot = (slot + 1) % SLOTS;
        }
        self.slots[slot] = at;

        while let [byte, rest @ ..] = name {
            if *byte == b'|' {
                spec.flags |= SUBCOMMAND;
            }
            name = rest;
        }
    }

    /// Returns all commands and subcommands, in the order of the sections.
    pub const fn specs(&self) -> &[CommandSpec] {
        &self.specs
    }

    /// Returns the handler of a command, unless it belongs to another table.
    #[inline]
    pub fn handler(&self, spec: &CommandSpec) -> Option<H> {
        self.handlers
            .get(spec.id.wrapping_sub(self.specs[0].id))
            .copied()
    }

    /// Returns the command or subcommand of a call. An unknown subcommand finds its container. Ignores case.
    #[inline]
    pub fn find(&self, call: &[impl AsRef<[u8]>]) -> Option<&CommandSpec> {
        let spec = self.command(call.first()?.as_ref())?;
        if spec.has(CONTAINER)
            && let Some(name) = call.get(1)
        {
            return self.subcommand(spec, name.as_ref()).or(Some(spec));
        }
        Some(spec)
    }

    /// Returns the top-level command with this name.
    fn command(&self, name: &[u8]) -> Option<&CommandSpec> {
        let is_wanted = |spec: &&CommandSpec| name.eq_ignore_ascii_case(spec.name.as_bytes());
        self.candidates(0, name)
            .find(is_wanted)
            .filter(|spec| !spec.has(SUBCOMMAND))
    }

    /// Looks up a subcommand in this table. Its container may be in the other table (the store's or the
    /// server's).
    pub fn subcommand(&self, container: &CommandSpec, name: &[u8]) -> Option<&CommandSpec> {
        let is_wanted = |own: &str| name.eq_ignore_ascii_case(own.as_bytes());
        let mut candidates = self.candidates(hash(hash(0, container.name.as_bytes()), b"|"), name);
        candidates.find(|spec| container.subcommand_name(spec).is_some_and(is_wanted))
    }

    /// Returns the commands whose hash slots match `name`. For a subcommand, `prefix` is the hash of the
    /// text before `name`.
    fn candidates(&self, prefix: usize, name: &[u8]) -> impl Iterator<Item = &CommandSpec> {
        let first = hash(prefix, &name[..name.len().min(MAX_NAME_LEN)]) % SLOTS;
        (first..).map_while(|slot| self.specs.get(usize::from(self.slots[slot % SLOTS])))
    }
}

/// Continues a hash with more bytes. A letter has the same hash in both cases.
const fn hash(mut hash: usize, mut bytes: &[u8]) -> usize {
    while let [byte, rest @ ..] = bytes {
        hash = hash.wrapping_mul(31).wrapping_add((*byte | 0x20) as usize);
        bytes = rest;
    }
    hash
}

/// Replies to `HELP` with the subcommands that a container has among `specs`.
pub fn write_help<'a>(
    container: &CommandSpec,
    specs: impl Iterator<Item = &'a CommandSpec>,
    out: &mut dyn Output,
) {
    let names = specs
        .filter_map(|spec| container.subcommand_name(spec))
        .filter(|name| *name != "help");
    let mut lines: Vec<String> = names.map(str::to_ascii_uppercase).collect();
    lines.sort();
    container.write_usages(lines.iter().map(String::as_str), out);
}
