//! Selectors: sets of permissions for commands, keys and channels. A user has one or more selectors, and may run a
//! command if any of them allows it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quipu_store::category::{self, Categories};
use quipu_store::key_spec::{CHANGES, EXPOSES, NOT_KEY};
use quipu_store::{ChannelArgs, CommandSpec};

use super::Catalog;
use super::error::RuleError;

/// The bit that stands for commands of later releases: the last of a [`CommandSet`]. Only `+@all` sets it.
const FUTURE: usize = WORDS * 64 - 1;

/// The size of a [`CommandSet`].
const WORDS: usize = 10;

/// The categories of the modules that come with Redis 8, and the prefixes of their commands. Quipu has no modules, so a
/// rule for one has no effect.
const MODULE_CATEGORIES: [&str; 8] = [
    "@bloom",
    "@cms",
    "@cuckoo",
    "@json",
    "@search",
    "@tdigest",
    "@timeseries",
    "@topk",
];
const MODULE_PREFIXES: [&str; 8] = [
    "bf.", "cms.", "cf.", "json.", "ft.", "tdigest.", "ts.", "topk.",
];

/// The permissions for a key, as bits.
const READ: u8 = 1;
const WRITE: u8 = 2;

/// A set of commands, as bits for their indexes in the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
struct CommandSet([u64; WORDS]);

impl CommandSet {
    const NONE: Self = Self([0; WORDS]);
    const ALL: Self = Self([u64::MAX; WORDS]);

    const fn has(&self, index: usize) -> bool {
        self.0[index / 64] >> (index % 64) & 1 > 0
    }

    const fn set_one(&mut self, index: usize, is_allowed: bool) {
        let bit = 1 << (index % 64);
        if is_allowed {
            self.0[index / 64] |= bit;
        } else {
            self.0[index / 64] &= !bit;
        }
    }

    /// Adds or removes a command with its subcommands and its query.
    fn set(&mut self, catalog: &Catalog, command: usize, is_allowed: bool) {
        for index in catalog.family(command) {
            self.set_one(index, is_allowed);
        }
    }

    /// Adds or removes the commands of a category. A query is added with its command, but removed only with one of its
    /// own categories: `-@write` leaves `QUIPU.STOCK SHOW`.
    fn set_category(&mut self, catalog: &Catalog, category: Categories, is_allowed: bool) {
        for command in catalog.indexes_in(category) {
            for index in catalog.family(command) {
                if is_allowed || index == command || !catalog.entries()[index].is_query {
                    self.set_one(index, is_allowed);
                }
            }
        }
    }

    /// Returns how many commands of a category are in the set, and how many are not.
    fn count(&self, catalog: &Catalog, category: Categories) -> (usize, usize) {
        let present = catalog
            .indexes_in(category)
            .filter(|index| self.has(*index))
            .count();
        (present, catalog.indexes_in(category).count() - present)
    }
}

/// A set of permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Selector {
    commands: CommandSet,
    /// The first arguments with which a command is allowed even if it is not in `commands`.
    arguments: BTreeMap<usize, Vec<String>>,
    /// Patterns of keys, each with the allowed access. `None` allows all keys.
    keys: Option<Vec<(String, u8)>>,
    /// Patterns of channels. `None` allows all.
    channels: Option<Vec<String>>,
}

/// The reason why a command is not allowed, with the position of the offending argument. If several selectors deny a
/// command, the reason that sorts last is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Denial {
    Command,
    Key(usize),
    Channel(usize),
}

/// A call whose permissions are being checked.
pub(super) struct Attempt<'a> {
    pub(super) spec: &'a CommandSpec,
    /// The index of the command in the catalog.
    pub(super) index: usize,
    /// The command's name and arguments.
    pub(super) call: &'a [&'a [u8]],
}

impl Attempt<'_> {
    /// Returns the positions of the keys, each with the permissions that it needs.
    fn keys(&self) -> impl Iterator<Item = (usize, u8)> {
        let needs = |access, bits, permission| if access & bits == 0 { 0 } else { permission };
        let keys = self
            .spec
            .accesses(&self.call[1..])
            .filter(|(_, access)| access & NOT_KEY == 0);

        let write = if self.spec.only_reads(&self.call[1..]) {
            0
        } else {
            WRITE
        };
        keys.map(move |(at, access)| {
            let permissions = needs(access, EXPOSES, READ) | needs(access, CHANGES, write);
            (at + 1, permissions)
        })
    }

    /// Returns the positions of the channels.
    fn channels(&self) -> std::ops::Range<usize> {
        match self.spec.channels {
            None => 0..0,
            Some(ChannelArgs::First) => 1..self.call.len().min(2),
            Some(ChannelArgs::All | ChannelArgs::Patterns) => 1..self.call.len(),
        }
    }
}

impl Selector {
    /// Returns the selector that allows nothing.
    pub(super) fn none() -> Self {
        Self {
            commands: CommandSet::NONE,
            keys: Some(Vec::new()),
            channels: Some(Vec::new()),
            ..Self::all()
        }
    }

    /// Returns the selector that allows everything.
    pub(super) const fn all() -> Self {
        Self {
            commands: CommandSet::ALL,
            arguments: BTreeMap::new(),
            keys: None,
            channels: None,
        }
    }

    /// Returns the reason why a call is not allowed, or `None` if it is allowed.
    pub(super) fn denial(&self, attempt: &Attempt<'_>) -> Option<Denial> {
        let Attempt { spec, index, call } = attempt;
        if !self.allows_command(*index, call.get(1).copied().unwrap_or_default()) {
            return Some(Denial::Command);
        }

        for (at, access) in attempt.keys() {
            if !self.allows_key(call[at], access) {
                return Some(Denial::Key(at));
            }
        }

        let is_pattern = spec.channels == Some(ChannelArgs::Patterns);
        attempt
            .channels()
            .find(|at| !self.allows_channel(call[*at], is_pattern))
            .map(Denial::Channel)
    }

    fn allows_command(&self, index: usize, first_arg: &[u8]) -> bool {
        let matches = |allowed: &String| first_arg.eq_ignore_ascii_case(allowed.as_bytes());
        self.commands.has(index)
            || self
                .arguments
                .get(&index)
                .is_some_and(|allowed| allowed.iter().any(matches))
    }

    fn allows_key(&self, key: &[u8], access: u8) -> bool {
        let fits = |(pattern, allowed): &(String, u8)| {
            allowed & access == access && quipu_store::glob_matches(pattern.as_bytes(), key)
        };
        self.keys
            .as_ref()
            .is_none_or(|patterns| patterns.iter().any(fits))
    }

    /// Returns true if all keys can be read.
    pub(super) fn reads_all(&self) -> bool {
        let is_all = |(pattern, allowed): &(String, u8)| pattern == "*" && allowed & READ > 0;
        self.keys
            .as_ref()
            .is_none_or(|patterns| patterns.iter().any(is_all))
    }

    /// Returns true if a channel is allowed. A pattern of `PSUBSCRIBE` must equal one of the selector's patterns.
    pub(super) fn allows_channel(&self, name: &[u8], is_pattern: bool) -> bool {
        let fits = |pattern: &String| {
            if is_pattern {
                pattern.as_bytes() == name
            } else {
                quipu_store::glob_matches(pattern.as_bytes(), name)
            }
        };
        self.channels
            .as_ref()
            .is_none_or(|patterns| patterns.iter().any(fits))
    }

    /// Changes the permissions by a rule, such as `+get`, `-@admin`, `~key:*` or `&news`.
    pub(super) fn apply(&mut self, catalog: &Catalog, rule: &str) -> Result<(), RuleError> {
        match rule.to_ascii_lowercase().as_str() {
            "allkeys" | "~*" => self.keys = None,
            "resetkeys" => self.keys = Some(Vec::new()),
            "allchannels" | "&*" => self.channels = None,
            "resetchannels" => self.channels = Some(Vec::new()),
            // Valkey 9 writes this rule. Users always have all databases.
            "alldbs" => {}
            "allcommands" | "+@all" => self.reset_commands(CommandSet::ALL),
            "nocommands" | "-@all" => self.reset_commands(CommandSet::NONE),
            _ => match rule.split_at_checked(1) {
                Some(("~", pattern)) => self.add_key(pattern, READ | WRITE)?,
                Some(("%", rest)) => {
                    let (access, pattern) = rest.split_once('~').unwrap_or((rest, ""));
                    let access = match access.to_ascii_lowercase().as_str() {
                        "r" => READ,
                        "w" => WRITE,
                        "rw" | "wr" => READ | WRITE,
                        _ => return Err(RuleError::Syntax),
                    };
                    self.add_key(pattern, access)?;
                }
                Some(("&", pattern)) => self.add_channel(pattern)?,
                Some((sign @ ("+" | "-"), name)) => self.set_allowed(catalog, name, sign == "+")?,
                _ => return Err(RuleError::Syntax),
            },
        }
        Ok(())
    }

    fn reset_commands(&mut self, commands: CommandSet) {
        self.commands = commands;
        self.arguments = BTreeMap::new();
    }

    fn add_key(&mut self, pattern: &str, access: u8) -> Result<(), RuleError> {
        let patterns = self.keys.as_mut().ok_or(RuleError::KeyAfterAllKeys)?;
        check_pattern(pattern)?;

        match patterns.iter_mut().find(|(known, _)| known == pattern) {
            Some((_, allowed)) => *allowed |= access,
            None => patterns.push((pattern.into(), access)),
        }
        Ok(())
    }

    fn add_channel(&mut self, pattern: &str) -> Result<(), RuleError> {
        let patterns = self
            .channels
            .as_mut()
            .ok_or(RuleError::ChannelAfterAllChannels)?;
        check_pattern(pattern)?;

        if patterns.iter().all(|known| known != pattern) {
            patterns.push(pattern.into());
        }
        Ok(())
    }

    /// Allows or forbids a command, a subcommand, or a category after `@`. A command can also be allowed with one first
    /// argument, as in `select|0`.
    fn set_allowed(
        &mut self,
        catalog: &Catalog,
        name: &str,
        is_allowed: bool,
    ) -> Result<(), RuleError> {
        if is_of_module(name) {
            return Ok(());
        }

        if let Some(name) = name.strip_prefix('@') {
            let category = category::find(name).ok_or(RuleError::UnknownName)?;
            self.commands.set_category(catalog, category, is_allowed);
            for member in catalog.indexes_in(category) {
                self.arguments.remove(&member);
            }
        } else if let Some(index) = catalog.index_of(name.as_bytes()) {
            self.commands.set(catalog, index, is_allowed);
            for member in catalog.family(index) {
                self.arguments.remove(&member);
            }
        } else if is_allowed && let Some((command, argument)) = name.rsplit_once('|') {
            self.allow_first_argument(catalog, command, argument)?;
        } else {
            return Err(RuleError::UnknownName);
        }
        Ok(())
    }

    /// Allows a command with this first argument, as in `+select|0`. It does not restrict what is allowed already.
    fn allow_first_argument(
        &mut self,
        catalog: &Catalog,
        command: &str,
        argument: &str,
    ) -> Result<(), RuleError> {
        let index = catalog
            .index_of(command.as_bytes())
            .ok_or(RuleError::UnknownName)?;
        let entry = &catalog.entries()[index];
        if entry.name.contains('|') {
            return Err(RuleError::FirstArgOfSubcommand);
        }
        // Stored rules are separated by spaces.
        if argument.is_empty() || argument.contains(' ') {
            return Err(RuleError::Syntax);
        }
        if entry.is_container() {
            return Err(RuleError::UnknownName);
        }

        let arguments = self.arguments.entry(index).or_default();
        if !arguments
            .iter()
            .any(|known| known.eq_ignore_ascii_case(argument))
        {
            arguments.push(argument.to_owned());
        }
        Ok(())
    }

    /// Returns rules that describe the allowed commands: `+@all` or `-@all`, then categories, then single commands.
    pub(super) fn command_rules(&self, catalog: &Catalog) -> String {
        let has_future = self.commands.has(FUTURE);
        let (all, sign, mut shown) = if has_future {
            ("+@all", '-', CommandSet::ALL)
        } else {
            ("-@all", '+', CommandSet::NONE)
        };
        let mut rules = vec![all.to_owned()];

        // Greedily name the category that covers the remaining commands with the fewest exceptions.
        let mut rest = self.commands.clone();
        let mut unused: Vec<usize> = (0..category::NAMES.len()).collect();
        let best = |rest: &CommandSet, unused: &[usize]| {
            let fitting = unused.iter().filter_map(|category| {
                let (present, missing) = rest.count(catalog, 1 << category);
                let (same, other) = if has_future {
                    (missing, present)
                } else {
                    (present, missing)
                };
                (same > other).then_some((other, Reverse(same), *category))
            });
            fitting.min().map(|(.., category)| category)
        };
        while let Some(category) = best(&rest, &unused) {
            shown.set_category(catalog, 1 << category, !has_future);
            rest.set_category(catalog, 1 << category, has_future);
            unused.retain(|other| *other != category);
            rules.push(format!("{sign}@{}", category::NAMES[category]));
        }

        // Name each command that the categories get wrong.
        for (index, entry) in catalog.entries().iter().enumerate() {
            let is_allowed = self.commands.has(index);
            if is_allowed != shown.has(index) {
                shown.set(catalog, index, is_allowed);
                let sign = if is_allowed { '+' } else { '-' };
                rules.push(format!("{sign}{}", entry.name));
            }
            if !is_allowed {
                for argument in self.arguments.get(&index).into_iter().flatten() {
                    rules.push(format!("+{}|{argument}", entry.name));
                }
            }
        }

        rules.join(" ")
    }

    pub(super) fn key_rules(&self) -> String {
        let Some(patterns) = &self.keys else {
            return "~*".to_owned();
        };

        let rules = patterns.iter().enumerate().map(|(at, (pattern, access))| {
            let sign = match *access {
                READ => "%R~",
                WRITE => "%W~",
                // `~*` means `allkeys`, which no pattern may follow.
                _ if pattern == "*" && at + 1 < patterns.len() => "%RW~",
                _ => "~",
            };
            format!("{sign}{pattern}")
        });
        rules.collect::<Vec<_>>().join(" ")
    }

    pub(super) fn channel_rules(&self) -> String {
        let show = |pattern: &String| format!("&{pattern}");
        let patterns = |patterns: &Vec<_>| patterns.iter().map(show).collect::<Vec<_>>().join(" ");
        self.channels
            .as_ref()
            .map_or_else(|| "&*".to_owned(), patterns)
    }

    /// Returns the rules that make this selector from an empty one.
    pub(super) fn to_rules(&self, catalog: &Catalog) -> String {
        let reset = if self.channels.is_some() {
            "resetchannels"
        } else {
            ""
        };
        let parts = [
            &self.key_rules(),
            reset,
            &self.channel_rules(),
            &self.command_rules(catalog),
        ];

        parts
            .into_iter()
            .filter(|part| !part.is_empty())
            .collect::<Vec<_>>()
            .join(" ")
    }
}

/// Returns true for the name of a module's command or category.
fn is_of_module(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    MODULE_CATEGORIES.contains(&name.as_str())
        || MODULE_PREFIXES
            .iter()
            .any(|prefix| name.starts_with(prefix))
}

fn check_pattern(pattern: &str) -> Result<(), RuleError> {
    let is_valid = !pattern.contains(|c: char| c.is_ascii_whitespace() || c == '\0');
    if is_valid {
        Ok(())
    } else {
        Err(RuleError::Syntax)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::commands::{catalog, find};

    #[test]
    fn every_command_has_a_bit() {
        assert!(catalog().entries().len() <= FUTURE);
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
            ("QUIPU.HOME k paris", &[]),
            ("QUIPU.STOCK SHOW k", &[(2, READ)]),
            ("QUIPU.STOCK ADD k 1", &[(2, READ | WRITE)]),
            ("PING k", &[]),
        ] {
            let call: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let attempt = Attempt {
                spec: find(&call).unwrap(),
                index: 0,
                call: &call,
            };
            assert_eq!(attempt.keys().collect::<Vec<_>>(), keys, "{line}");
        }
    }
}
