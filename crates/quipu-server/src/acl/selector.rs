//! A set of permissions: commands, keys and channels. A user has one or more, and a command must be allowed by one of them.

use std::cmp::Reverse;

use super::table::{CATEGORIES, READ, WRITE, category, family, place, table};
use crate::small_map::SmallMap;

/// The bit of commands that do not exist yet. Only `+@all` sets it.
const FUTURE: usize = 511;

const UNKNOWN: &str = "Unknown command or category name in ACL";
const SYNTAX: &str = "Syntax error";

/// A set of commands, as bits for their places in the table.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Commands([u64; 8]);

impl Commands {
    const NONE: Self = Self([0; 8]);
    const ALL: Self = Self([u64::MAX; 8]);

    const fn has(&self, place: usize) -> bool {
        self.0[place / 64] >> (place % 64) & 1 > 0
    }

    /// Adds or removes a command with its subcommands.
    fn set(&mut self, command: usize, is_allowed: bool) {
        for place in family(command) {
            let bit = 1 << (place % 64);
            if is_allowed { self.0[place / 64] |= bit } else { self.0[place / 64] &= !bit }
        }
    }

    fn set_category(&mut self, category: usize, is_allowed: bool) {
        let members = table().iter().enumerate().filter(|(_, entry)| entry.is_in(category));
        members.for_each(|(place, _)| self.set(place, is_allowed));
    }

    /// Returns how many commands of a category are in the set, and how many are not.
    fn count(&self, category: usize) -> (usize, usize) {
        let members = || table().iter().enumerate().filter(|(_, entry)| entry.is_in(category));
        let there = members().filter(|(place, _)| self.has(*place)).count();
        (there, members().count() - there)
    }
}

/// A set of permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Selector {
    commands: Commands,
    /// Commands that are allowed only with one of these first arguments.
    arguments: SmallMap<usize, Vec<String>>,
    /// Patterns of keys, each with the allowed access. `None` allows all keys.
    keys: Option<Vec<(String, u8)>>,
    /// Patterns of channels. `None` allows all.
    channels: Option<Vec<String>>,
}

/// The reason for which a command is not allowed, with the position of the argument that it is about. The later ones are reported if several
/// selectors refuse a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Denial {
    Command,
    Key(usize),
    Channel(usize),
}

/// A command that a user wants to run.
pub(super) struct Call<'a> {
    pub(super) place: usize,
    pub(super) args: &'a [&'a [u8]],
    /// Positions of keys, with the access to them.
    pub(super) keys: Vec<(usize, u8)>,
    /// Positions of channels.
    pub(super) channels: std::ops::Range<usize>,
    /// True if the channels are patterns.
    pub(super) has_patterns: bool,
}

impl Selector {
    /// Allows nothing.
    pub(super) fn none() -> Self {
        let (keys, channels) = (Some(Vec::new()), Some(Vec::new()));
        Self { commands: Commands::NONE, arguments: SmallMap::new(), keys, channels }
    }

    /// Allows everything.
    pub(super) const fn all() -> Self {
        Self { commands: Commands::ALL, arguments: SmallMap::new(), keys: None, channels: None }
    }

    /// Returns the reason for which a command is not allowed.
    pub(super) fn denial(&self, call: &Call<'_>) -> Option<Denial> {
        let first = call.args.get(1).copied().unwrap_or_default();
        let fits = |allowed: &String| first.eq_ignore_ascii_case(allowed.as_bytes());
        if !self.commands.has(call.place)
            && !self.arguments.get(&call.place).is_some_and(|allowed| allowed.iter().any(fits))
        {
            return Some(Denial::Command);
        }
        let key = call.keys.iter().find(|(at, access)| !self.allows_key(call.args[*at], *access));
        let is_denied = |at: &usize| !self.allows_channel(call.args[*at], call.has_patterns);
        let channel = call.channels.clone().find(is_denied).map(Denial::Channel);
        key.map(|(at, _)| Denial::Key(*at)).or(channel)
    }

    fn allows_key(&self, key: &[u8], access: u8) -> bool {
        let fits = |(pattern, allowed): &(String, u8)| {
            allowed & access == access && quipu_store::fits(pattern.as_bytes(), key)
        };
        self.keys.as_ref().is_none_or(|patterns| patterns.iter().any(fits))
    }

    /// Returns true if all keys can be read.
    pub(super) fn reads_all(&self) -> bool {
        let is_all = |(pattern, allowed): &(String, u8)| pattern == "*" && allowed & READ > 0;
        self.keys.as_ref().is_none_or(|patterns| patterns.iter().any(is_all))
    }

    /// Returns true if a channel is allowed, or a pattern of channels, which must be one of those of the selector.
    pub(super) fn allows_channel(&self, name: &[u8], is_pattern: bool) -> bool {
        let fits = |pattern: &String| {
            if is_pattern { pattern.as_bytes() == name } else { quipu_store::fits(pattern.as_bytes(), name) }
        };
        self.channels.as_ref().is_none_or(|patterns| patterns.iter().any(fits))
    }

    /// Changes the permissions by a rule, such as `+get`, `-@admin`, `~key:*` or `&news`.
    pub(super) fn apply(&mut self, rule: &str) -> Result<(), &'static str> {
        match rule.to_ascii_lowercase().as_str() {
            "allkeys" | "~*" => self.keys = None,
            "resetkeys" => self.keys = Some(Vec::new()),
            "allchannels" | "&*" => self.channels = None,
            "resetchannels" => self.channels = Some(Vec::new()),
            "allcommands" | "+@all" => (self.commands, self.arguments) = (Commands::ALL, SmallMap::new()),
            "nocommands" | "-@all" => (self.commands, self.arguments) = (Commands::NONE, SmallMap::new()),
            _ => match rule.split_at_checked(1) {
                Some(("~", pattern)) => self.add_key(pattern, READ | WRITE)?,
                Some(("%", rest)) => {
                    let (access, pattern) = rest.split_once('~').unwrap_or((rest, ""));
                    let access = match access.to_ascii_lowercase().as_str() {
                        "r" => READ,
                        "w" => WRITE,
                        "rw" | "wr" => READ | WRITE,
                        _ => return Err(SYNTAX),
                    };
                    self.add_key(pattern, access)?;
                }
                Some(("&", pattern)) => self.add_channel(pattern)?,
                Some((sign @ ("+" | "-"), name)) => self.change(name, sign == "+")?,
                _ => return Err(SYNTAX),
            },
        }
        Ok(())
    }

    fn add_key(&mut self, pattern: &str, access: u8) -> Result<(), &'static str> {
        let patterns = self.keys.as_mut().ok_or(
            "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' \
             to start with an empty list of patterns",
        )?;
        check_pattern(pattern)?;
        match patterns.iter_mut().find(|(known, _)| known == pattern) {
            Some((_, allowed)) => *allowed |= access,
            None => patterns.push((pattern.into(), access)),
        }
        Ok(())
    }

    fn add_channel(&mut self, pattern: &str) -> Result<(), &'static str> {
        let patterns = self.channels.as_mut().ok_or(
            "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try \
             'resetchannels' to start with an empty list of channels",
        )?;
        check_pattern(pattern)?;
        if patterns.iter().all(|known| known != pattern) {
            patterns.push(pattern.into());
        }
        Ok(())
    }

    /// Allows or forbids a command, a subcommand, or a category after `@`.
    fn change(&mut self, name: &str, is_allowed: bool) -> Result<(), &'static str> {
        if let Some(name) = name.strip_prefix('@') {
            self.commands.set_category(category(name).ok_or(UNKNOWN)?, is_allowed);
        } else if let Some(place) = place(name) {
            self.commands.set(place, is_allowed);
            family(place).for_each(|place| _ = self.arguments.remove(&place));
        } else {
            let (command, argument) = name.rsplit_once('|').filter(|_| is_allowed).ok_or(UNKNOWN)?;
            let command = place(command).ok_or(UNKNOWN)?;
            match &table()[command] {
                entry if entry.name.contains('|') => {
                    return Err("Allowing first-arg of a subcommand is not supported");
                }
                _ if argument.is_empty() => return Err(SYNTAX),
                entry if entry.has_subcommands => return Err(UNKNOWN),
                _ => {
                    let arguments = self.arguments.get_or_insert_with(command, Vec::new);
                    if arguments.iter().all(|known| !known.eq_ignore_ascii_case(argument)) {
                        arguments.push(argument.to_owned());
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns the rules for commands. They begin with `+@all` or `-@all`, and name the categories that fit best.
    pub(super) fn shown_commands(&self) -> String {
        let has_future = self.commands.has(FUTURE);
        let (all, sign) = if has_future { ("+@all", '-') } else { ("-@all", '+') };
        let mut args = vec![all.to_owned()];
        let mut shown = if has_future { Commands::ALL } else { Commands::NONE };
        let (mut rest, mut left) = (self.commands.clone(), (0..CATEGORIES.len()).collect::<Vec<_>>());
        let best = |rest: &Commands, left: &[usize]| {
            let fitting = left.iter().filter_map(|category| {
                let (there, missing) = rest.count(*category);
                let (same, other) = if has_future { (missing, there) } else { (there, missing) };
                (same > other).then_some((other, Reverse(same), *category))
            });
            fitting.min().map(|(.., category)| category)
        };
        while let Some(category) = best(&rest, &left) {
            shown.set_category(category, !has_future);
            rest.set_category(category, has_future);
            left.retain(|other| *other != category);
            args.push(format!("{sign}@{}", CATEGORIES[category]));
        }
        for (place, entry) in table().iter().enumerate() {
            let is_allowed = self.commands.has(place);
            if is_allowed != shown.has(place) {
                shown.set(place, is_allowed);
                args.push(format!("{}{}", if is_allowed { '+' } else { '-' }, entry.name));
            }
            for argument in self.arguments.get(&place).into_iter().flatten().filter(|_| !is_allowed) {
                args.push(format!("+{}|{argument}", entry.name));
            }
        }
        args.join(" ")
    }

    pub(super) fn shown_keys(&self) -> String {
        let show = |(pattern, access): &(String, u8)| {
            let sign = match *access {
                READ => "%R~",
                WRITE => "%W~",
                _ => "~",
            };
            format!("{sign}{pattern}")
        };
        let patterns = |patterns: &Vec<_>| patterns.iter().map(show).collect::<Vec<_>>().join(" ");
        self.keys.as_ref().map_or_else(|| "~*".to_owned(), patterns)
    }

    pub(super) fn shown_channels(&self) -> String {
        let show = |pattern: &String| format!("&{pattern}");
        let patterns = |patterns: &Vec<_>| patterns.iter().map(show).collect::<Vec<_>>().join(" ");
        self.channels.as_ref().map_or_else(|| "&*".to_owned(), patterns)
    }

    /// Returns the rules that make this selector from an empty one.
    pub(super) fn shown(&self) -> String {
        let reset = if self.channels.is_some() { "resetchannels" } else { "" };
        let parts = [&self.shown_keys(), reset, &self.shown_channels(), &self.shown_commands()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
    }
}

fn check_pattern(pattern: &str) -> Result<(), &'static str> {
    let is_valid = !pattern.contains(|letter: char| letter.is_ascii_whitespace() || letter == '\0');
    if is_valid { Ok(()) } else { Err(SYNTAX) }
}
