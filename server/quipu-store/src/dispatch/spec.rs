//! The specification of a command: all that is known about it without running it.
//!
//! In this module, a `call` is the command's name followed by its `args`. The `args` include the name of a
//! subcommand. A *container* is a command that has only subcommands, such as `XGROUP`.

use std::ops::Range;

use super::category::{self, Categories};
use super::flag::{self, Flags};
use super::key_spec::{self, Access, KeyRange, KeySearch, KeySpec};
use crate::database::{Database, RESERVED};
use crate::protocol::{Args, ErrorReply, Output, is};
use crate::script::state::ScriptSource;
use crate::store::Store;

/// Maximum length of a fast call that adds data and still [counts as quick](CommandSpec::is_quick_with).
const FEW_ARGS: usize = 8;

/// Maximum length of any call that [counts as quick](CommandSpec::is_quick_with). For a longer one, reading the clock
/// costs little in comparison.
const MAX_QUICK_ARGS: usize = 64;

/// A command. `COMMAND`, ACLs, routing and the manual's list are derived from it.
#[derive(Clone, Copy)]
pub struct CommandSpec {
    /// The name in lower case. A subcommand has the name `container|subcommand`.
    pub name: &'static str,
    /// A small number that no other command has.
    pub id: usize,
    /// The length of a call, including the name. As in Redis, `-n` means at least `n`.
    pub arity: i32,
    /// The flags.
    pub flags: Flags,
    /// True if the command can change data or replicate something: it has `WRITE` or `MAY_REPLICATE`.
    pub writes: bool,
    /// True if the command can need more memory, and so is refused when memory is full.
    pub grows: bool,
    /// The group under which the manual and `COMMAND DOCS` list the command.
    pub group: CommandGroup,
    /// The ACL categories.
    pub categories: Categories,
    /// The keys at fixed positions, as one range.
    pub key_range: KeyRange,
    /// The Pub/Sub channels among the arguments.
    pub channels: Option<ChannelArgs>,
    /// The data for which a call can wait.
    pub blocking: Option<Blocking>,
    /// The kind of the first argument, if the command runs a script.
    pub script: Option<ScriptSource>,
    /// The shards in which the command runs, on a server with several.
    pub routing: Routing,
    /// The syntax: `[optional]`, `(group)`, `repeated...`, `ONE|WORD` and `form | other`.
    pub usage: &'static str,
    /// The purpose, in a few words.
    pub summary: &'static str,
    key_specs: [Option<KeySpec>; 3],
    /// Finds the indexes of the keys that follow keywords.
    parse_keys: Option<fn(Args<'_>) -> Range<usize>>,
    /// Returns a narrower access to the keys, if the options of a call allow one.
    narrow_access: Option<fn(Args<'_>) -> Option<Access>>,
    /// Returns true if a call is a decision, and so runs at the home.
    home: Option<fn(&Store, Database, Args<'_>) -> bool>,
    /// The minimum number of arguments with which a call can run at the home. Shorter calls skip the `home`
    /// predicate.
    home_from: u8,
    /// Fails if the mode of a key forbids a call, for good or at a limit.
    pub(super) restriction: Option<Restriction>,
    /// Returns true if a call removes content at a given time, although its key specifications do not say so.
    pub(super) removes: Option<fn(u64, Args<'_>) -> bool>,
    /// Returns true if a call replaces nothing, although its key specifications say that it updates.
    pub(super) keeps_data: Option<ArgsPredicate>,
    /// Returns true if a call of a writing command only reads.
    only_reads: Option<ArgsPredicate>,
    /// Returns true if a call may return the only copy of a value.
    hands_out: Option<ArgsPredicate>,
    /// Returns the name of the command that puts popped elements back.
    undo: Option<fn(Args<'_>) -> &'static str>,
    /// Returns the name of the command that only removes what a call moves out of its first key.
    source_removal: Option<fn(Args<'_>) -> &'static str>,
    /// Returns true if the argument that follows these ones may be a password.
    precedes_secret: Option<ArgsPredicate>,
}

/// A predicate on the arguments of a call.
type ArgsPredicate = fn(Args<'_>) -> bool;

/// A check of a call, in the store that is about to run it.
type Restriction = fn(&Store, Args<'_>) -> Result<(), ErrorReply>;

/// A group of commands in the manual and in `COMMAND DOCS`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandGroup {
    /// The name, which is Redis's.
    pub name: &'static str,
    categories: Categories,
}

impl CommandGroup {
    /// The commands that only Quipu has.
    pub const QUIPU: Self = Self::new("quipu", &[]);

    /// Returns a group whose commands are in these ACL categories.
    pub const fn new(name: &'static str, categories: &[&str]) -> Self {
        Self {
            name,
            categories: category::named(categories),
        }
    }
}

/// The arguments that ACLs check as channels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChannelArgs {
    /// The first argument.
    First,
    /// All arguments.
    All,
    /// All arguments, which are patterns.
    Patterns,
}

/// The data for which a blocked client waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocking {
    /// An element of a list.
    List,
    /// A member of a sorted set.
    SortedSet,
    /// An entry of a stream, if the call has `BLOCK`.
    Stream,
    /// An entry for a consumer group, if the call has `BLOCK`.
    ConsumerGroup,
    /// Units of a stock from other sites, if the call takes some.
    Stock,
}

/// The shards in which a command runs, on a server that has several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Routing {
    /// The shard that owns the keys, or the first shard if there are no keys.
    ByKey,
    /// The shard of the client's previous command.
    Previous,
    /// One shard after the other, as a cursor advances.
    ByCursor,
    /// A random shard, weighted by its number of keys.
    Random,
    /// All shards. The reply is an error if any shard fails, and otherwise the reply of the first shard.
    All,
    /// All shards, whose keys are counted together.
    CountKeys,
    /// All shards, whose keys are listed together.
    ListKeys,
}

/// The builders, for the tables of commands.
impl CommandSpec {
    /// Returns a command that has no keys and is not a decision. The other builders add to it.
    pub const fn new(name: &'static str, arity: i32, flags: Flags) -> Self {
        Self {
            name,
            id: 0,
            arity,
            flags,
            writes: flags & (flag::WRITE | flag::MAY_REPLICATE) != 0,
            grows: flags & flag::DENY_OOM != 0,
            group: CommandGroup::QUIPU,
            categories: 0,
            key_range: KeyRange::NONE,
            channels: None,
            blocking: None,
            script: None,
            routing: Routing::ByKey,
            usage: "",
            summary: "",
            key_specs: [None; 3],
            parse_keys: None,
            narrow_access: None,
            home: None,
            home_from: 0,
            restriction: None,
            removes: None,
            keeps_data: None,
            only_reads: None,
            hands_out: None,
            undo: None,
            source_removal: None,
            precedes_secret: None,
        }
    }

    /// Returns a command that has only subcommands.
    pub const fn container(name: &'static str) -> Self {
        Self::new(name, -2, flag::CONTAINER)
    }

    /// Returns the subcommand `HELP` of a container.
    pub const fn help(name: &'static str) -> Self {
        Self::new(name, 2, flag::LOADING | flag::STALE).doc("", "Lists the subcommands")
    }

    /// Sets the [usage](Self::usage) and the summary.
    pub const fn doc(self, usage: &'static str, summary: &'static str) -> Self {
        Self {
            usage,
            summary,
            ..self
        }
    }

    /// Adds the key at a position.
    pub const fn key(self, at: u8, access: Access) -> Self {
        self.keys(at, at.cast_signed(), 1, access)
    }

    /// Adds the keys of a [`KeyRange`]. They must directly follow any keys that were added before.
    pub const fn keys(mut self, first: u8, last: i8, step: u8, access: Access) -> Self {
        let earlier = self.key_range.first;
        self.key_range = KeyRange {
            first: if earlier == 0 { first } else { earlier },
            last,
            step,
        };
        self.search(KeySearch::Range(KeyRange { first, last, step }), access)
    }

    /// Adds a key specification. A command can have up to three, but the keys of a third one are found only by the
    /// parser of `parsed_keys`.
    pub const fn search(mut self, search: KeySearch, access: Access) -> Self {
        let mut free = 0;
        while self.key_specs[free].is_some() {
            free += 1;
        }
        self.key_specs[free] = Some(KeySpec { search, access });
        if !matches!(search, KeySearch::Range(_)) {
            self.flags |= flag::MOVABLE_KEYS;
        }
        self
    }

    /// Sets the parser for the keys after keywords. They have the last key spec's access.
    pub const fn parsed_keys(self, parse: fn(Args<'_>) -> Range<usize>) -> Self {
        Self {
            parse_keys: Some(parse),
            ..self
        }
    }

    /// Adds the first argument as a key with an access that the options of a call can narrow.
    pub const fn variable_key(
        self,
        access: Access,
        narrow: fn(Args<'_>) -> Option<Access>,
    ) -> Self {
        Self {
            narrow_access: Some(narrow),
            ..self.key(1, access | key_spec::VARIABLE)
        }
    }

    /// Sets which arguments are channels.
    pub const fn channels(self, channels: ChannelArgs) -> Self {
        Self {
            channels: Some(channels),
            ..self
        }
    }

    /// Adds ACL categories to those of the group and the flags.
    pub const fn also_in(self, categories: &[&str]) -> Self {
        Self {
            categories: category::named(categories),
            ..self
        }
    }

    /// Sets all ACL categories, whatever the group and the flags imply.
    pub const fn only_in(self, categories: &[&str]) -> Self {
        Self {
            flags: self.flags | flag::OWN_CATEGORIES,
            ..self.also_in(categories)
        }
    }

    /// Marks a decision, such as a pop or a conditional write: all its calls run at the home.
    pub const fn home(self) -> Self {
        self.home_if(|_, _, _| true)
    }

    /// Marks a command of which some calls run at the home.
    pub const fn home_if(self, test: fn(&Store, Database, Args<'_>) -> bool) -> Self {
        Self {
            home: Some(test),
            ..self
        }
    }

    /// Sets the minimum number of arguments of a call that runs at the home. Shorter calls skip the test.
    pub const fn home_from(self, arguments: u8) -> Self {
        Self {
            home_from: arguments,
            ..self
        }
    }

    /// Marks a command that some consistency modes forbid or limit. Its function must check that too.
    pub const fn restricted(self, check: Restriction) -> Self {
        Self {
            restriction: Some(check),
            ..self
        }
    }

    /// Marks a command that can remove content, although Redis's key specifications do not say so. `test` gets the
    /// current time. A command without keys removes all keys.
    pub const fn removes_if(self, test: fn(u64, Args<'_>) -> bool) -> Self {
        Self {
            removes: Some(test),
            ..self
        }
    }

    /// Marks an update that neither removes nor overwrites content, such as an increment.
    pub const fn keeps_data(self) -> Self {
        self.keeps_data_if(|_| true)
    }

    /// Marks an update of which some calls [keep all data](Self::keeps_data).
    pub const fn keeps_data_if(self, test: ArgsPredicate) -> Self {
        Self {
            keeps_data: Some(test),
            ..self
        }
    }

    /// Marks a writing command of which some calls only read.
    pub const fn reads_if(self, test: ArgsPredicate) -> Self {
        Self {
            only_reads: Some(test),
            ..self
        }
    }

    /// Marks a command whose reply can be the only copy of a value, so that a home must not drop it.
    pub const fn hands_out_if(self, test: ArgsPredicate) -> Self {
        Self {
            hands_out: Some(test),
            ..self
        }
    }

    /// Marks a pop: it runs at the home, and hands out the elements that it removes. `undo` names the command that
    /// puts them back.
    pub const fn pops(self, undo: fn(Args<'_>) -> &'static str) -> Self {
        Self {
            undo: Some(undo),
            ..self.home().hands_out_if(|_| true)
        }
    }

    /// Marks a command that moves data out of its first key. `removal` names a command that removes the same
    /// data without storing it anywhere.
    pub const fn moves(self, removal: fn(Args<'_>) -> &'static str) -> Self {
        Self {
            source_removal: Some(removal),
            ..self
        }
    }

    /// Marks a command that can wait.
    pub const fn blocks(self, blocking: Blocking) -> Self {
        Self {
            blocking: Some(blocking),
            flags: self.flags | flag::BLOCKING,
            ..self
        }
    }

    /// Marks a command that runs a script.
    pub const fn runs(self, source: ScriptSource) -> Self {
        Self {
            script: Some(source),
            ..self
        }
    }

    /// Sets the shards in which the command runs.
    pub const fn routing(self, routing: Routing) -> Self {
        Self { routing, ..self }
    }

    /// Hides an argument from `MONITOR` and the slow log if `test` is true for the arguments before it.
    pub const fn secrets_after(self, test: ArgsPredicate) -> Self {
        Self {
            precedes_secret: Some(test),
            ..self
        }
    }

    /// Completes an entry with its id, its group and the categories that follow from these.
    pub(super) const fn in_table(mut self, id: usize, group: CommandGroup) -> Self {
        if !self.has(flag::OWN_CATEGORIES) {
            self.categories |= category::implied_by(self.flags);
            if !self.has(flag::CONTAINER) {
                self.categories |= group.categories;
            }
        }
        Self {
            id,
            group,
            categories: category::with_speed(self.categories),
            ..self
        }
    }
}

impl CommandSpec {
    /// Returns true if the command has any of these flags.
    #[inline]
    pub const fn has(&self, flags: Flags) -> bool {
        self.flags & flags != 0
    }

    /// Returns true if a call takes only microseconds unless it has many arguments. The commands of a transaction
    /// are timed one by one.
    #[inline]
    pub const fn is_quick(&self) -> bool {
        self.has(flag::CONSTANT | flag::NO_QUEUE)
    }

    /// Returns true if a call of length `args`, including the name, takes only microseconds, and so need not be timed.
    #[inline]
    pub const fn is_quick_with(&self, args: usize) -> bool {
        // For a pop, any extra argument is a count, which can make the call slow.
        let max_args = if self.grows { FEW_ARGS } else { 2 };
        args <= MAX_QUICK_ARGS && (self.is_quick() || self.has(flag::FAST) && args <= max_args)
    }

    /// Returns true if the command can need more memory, by itself or through a script.
    pub const fn may_grow(&self) -> bool {
        self.grows || self.writes && self.is_script()
    }

    /// Returns true if the command runs a script.
    #[inline]
    pub const fn is_script(&self) -> bool {
        self.script.is_some()
    }

    /// Returns true if the command sends a message to the subscribers at all sites.
    pub const fn publishes(&self) -> bool {
        self.has(flag::PUBSUB) && self.writes
    }

    /// Returns true if a call begins with the command's name.
    pub fn is_called_by(&self, call: &[&[u8]]) -> bool {
        call.first().is_some_and(|name| is(name, self.name))
    }

    /// Returns true if a call of this length, including the name, satisfies the command's arity.
    #[inline]
    pub const fn takes(&self, length: usize) -> bool {
        let min = self.arity.unsigned_abs() as usize;
        if self.arity < 0 {
            length >= min
        } else {
            length == min
        }
    }

    /// Checks a call's subcommand, if it needs one, and its number of arguments. Fails with the error reply.
    #[inline]
    pub fn check(&self, args: &[&[u8]]) -> Result<(), ErrorReply> {
        let is_unknown = self.has(flag::CONTAINER) && !args.is_empty();
        if !is_unknown && self.takes(args.len() + 1) {
            Ok(())
        } else {
            Err(self.misuse(args))
        }
    }

    /// Returns the error for wrong arguments. For Quipu's own commands it includes the usage, because
    /// Redis's manual does not cover them.
    #[cold]
    pub fn misuse(&self, args: &[&[u8]]) -> ErrorReply {
        if self.has(flag::CONTAINER)
            && let Some(name) = args.first()
        {
            return ErrorReply::unknown_subcommand(&self.name.to_ascii_uppercase(), name);
        }
        if self.group != CommandGroup::QUIPU || self.usage.is_empty() {
            return ErrorReply::wrong_arity(self.name);
        }

        let forms = match self.usage.rsplit_once(" | ") {
            Some((others, last)) => format!("{} or {last}", others.replace(" | ", ", ")),
            None => self.usage.to_owned(),
        };
        let name = self.name.to_ascii_uppercase();
        format!("ERR {name} is called with {forms}").into()
    }

    /// Writes the reply to a failed call. [`ErrorReply::MISUSE`] is replaced with an error that names the command,
    /// or with the list of its forms if the only argument is `HELP`.
    #[cold]
    pub(crate) fn write_error(&self, error: &ErrorReply, args: &[&[u8]], out: &mut dyn Output) {
        match (self.name.split_once('|'), args) {
            _ if *error != ErrorReply::MISUSE => out.error(error.as_str()),
            (Some((container, _)), [name, ..]) => {
                let error = ErrorReply::wrong_subcommand(&container.to_ascii_uppercase(), name);
                out.error(error.as_str());
            }
            (_, [only]) if is(only, "help") && self.usage.contains(" | ") => {
                self.write_usages(self.usage.split(" | "), out);
            }
            _ => out.error(self.misuse(args).as_str()),
        }
    }

    /// Replies to `HELP` with the subcommands or forms of the command.
    pub(super) fn write_usages<'a>(
        &self,
        forms: impl Iterator<Item = &'a str>,
        out: &mut dyn Output,
    ) {
        let has_usage = self.has(flag::CONTAINER) && !self.usage.is_empty();
        let usage = if has_usage {
            self.usage
        } else {
            "<subcommand> [<arg> ...]"
        };
        let title = format!(
            "{} {usage}. Subcommands are:",
            self.name.to_ascii_uppercase()
        );
        out.lines(&[vec![&*title], forms.collect()].concat());
    }

    /// Returns the number of arguments that belong to the name: 1 for a subcommand, and otherwise 0.
    #[inline]
    pub const fn subcommand_args(&self) -> usize {
        self.has(flag::SUBCOMMAND) as usize
    }

    /// Returns the part of `other`'s name after `|`, if `other` is a subcommand of this container.
    pub fn subcommand_name(&self, other: &Self) -> Option<&'static str> {
        other.name.strip_prefix(self.name)?.strip_prefix('|')
    }

    /// Returns the key specifications.
    pub fn key_specs(&self) -> impl Iterator<Item = KeySpec> + use<> {
        self.key_specs.into_iter().flatten()
    }

    /// Returns the indexes of the keys in `args`, each with the access to it.
    pub fn accesses(&self, args: &[&[u8]]) -> impl Iterator<Item = (usize, Access)> + use<> {
        let narrowed = self.narrow_access.and_then(|narrow| narrow(args));
        let find = |keys: KeySpec| {
            (
                keys.search.find(args),
                narrowed.unwrap_or(keys.access) & !key_spec::VARIABLE,
            )
        };
        let parsed = self
            .parse_keys
            .and_then(|parse| Some((parse(args).step_by(1), self.key_specs().last()?.access)));

        // A third specification is always one for the parser.
        let found = [
            self.key_specs[0].map(find),
            self.key_specs[1].map(find),
            parsed,
        ];
        found
            .into_iter()
            .flatten()
            .flat_map(|(indexes, access)| indexes.map(move |at| (at, access)))
    }

    /// Returns the indexes of the keys in `args`.
    pub fn keys_in(&self, args: &[&[u8]]) -> impl Iterator<Item = usize> + use<> {
        self.accesses(args).map(|(at, _)| at)
    }

    /// Returns the key in `args`, if the command always has exactly one and that comes first.
    #[inline]
    pub fn only_key<'a>(&self, args: &[&'a [u8]]) -> Option<&'a [u8]> {
        if self.key_range == KeyRange::FIRST && !self.has(flag::MOVABLE_KEYS) {
            args.first().copied()
        } else {
            None
        }
    }

    /// Returns the keys of a call.
    pub fn keys_of<'a>(&self, call: &[&'a [u8]]) -> Vec<&'a [u8]> {
        self.keys_in(&call[1..]).map(|at| call[at + 1]).collect()
    }

    /// Returns true if a key of a call begins with [`RESERVED`]. Such a key would address the server's own data or
    /// another database.
    #[inline]
    pub fn has_reserved_key(&self, call: &[&[u8]]) -> bool {
        // The prefix begins with a zero byte, so most calls need no search for their keys.
        call.iter().any(|arg| arg.first() == Some(&0)) && self.names_reserved_key(call)
    }

    #[cold]
    fn names_reserved_key(&self, call: &[&[u8]]) -> bool {
        self.keys_of(call)
            .iter()
            .any(|key| key.starts_with(RESERVED))
    }

    /// Returns true if the result goes to the last key, which follows the sources.
    pub fn ends_with_destination(&self) -> bool {
        self.key_specs()
            .skip(1)
            .last()
            .is_some_and(|keys| keys.access & key_spec::CHANGES != 0)
    }

    /// Returns true if options can read keys that the call does not name.
    pub fn reads_by_pattern(&self) -> bool {
        self.key_specs()
            .any(|keys| keys.search == KeySearch::Unknown && keys.access == key_spec::READS)
    }

    /// Returns true if some calls run at the home of their keys.
    pub const fn has_home(&self) -> bool {
        self.home.is_some()
    }

    /// Returns true if some calls with this number of arguments run at the home of their keys.
    #[inline]
    pub const fn may_need_home(&self, arguments: usize) -> bool {
        self.has_home() && arguments >= self.home_from as usize
    }

    /// Returns true if this call is a decision: it runs at the home of its keys in the mode `decisions`. The actual
    /// mode of the keys is not considered.
    #[inline]
    pub fn needs_home(&self, store: &Store, database: Database, args: &[&[u8]]) -> bool {
        self.home.is_some_and(|test| test(store, database, args))
    }

    /// Returns true if the command has the same meaning at every site, so that it can be forwarded. These are
    /// publishing and the store's commands on keys, except scans and Quipu's own commands: cursors and the shares
    /// of stocks belong to one site.
    pub fn is_portable(&self) -> bool {
        let has_keys = self.key_specs[0].is_some() && self.is_store();
        has_keys && self.group != CommandGroup::QUIPU && !self.name.ends_with("scan")
            || self.publishes()
    }

    /// Returns true if the command lists, counts or samples all keys.
    pub const fn reads_all_keys(&self) -> bool {
        matches!(
            self.routing,
            Routing::ByCursor | Routing::Random | Routing::CountKeys | Routing::ListKeys
        )
    }

    /// Returns true if this call is read-only, although other calls of the command write.
    pub fn only_reads(&self, args: &[&[u8]]) -> bool {
        self.only_reads.is_some_and(|test| test(args))
    }

    /// Returns true if the reply may be the only remaining copy of a value, as after a pop. The size of such
    /// a reply is bounded by its keys or by the script limits.
    pub fn hands_out(&self, args: &[&[u8]]) -> bool {
        self.hands_out.is_some_and(|test| test(args)) || self.is_script() && self.writes
    }

    /// Returns the name of the command that puts back what this call takes.
    pub fn undo(&self, args: &[&[u8]]) -> Option<&'static str> {
        self.undo.map(|undo| undo(args))
    }

    /// Returns the name of a command that has this call's effect on the source key only. It is used when the
    /// destination is in another shard.
    pub fn source_removal(&self, args: &[&[u8]]) -> Option<&'static str> {
        if !self.takes(args.len() + 1) {
            return None;
        }
        self.source_removal.map(|removal| removal(args))
    }

    /// Returns true if this call decides whether the rest of its transaction runs: `QUIPU.ONCE`, or `QUIPU.FROM` with
    /// more than a key.
    pub const fn begins_batch(&self, args: &[&[u8]]) -> bool {
        self.has(flag::BEGINS_BATCH) && args.len() > 1
    }

    /// Returns true if the word at a position of a call may be a password.
    pub fn is_secret(&self, call: &[&[u8]], at: usize) -> bool {
        self.precedes_secret
            .is_some_and(|test| call.get(1..at).is_some_and(test))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_with_many_arguments_is_not_quick() {
        for name in [
            "lpush",
            "rpushx",
            "xadd",
            "xdel",
            "xack",
            "xclaim",
            "bitfield_ro",
        ] {
            let command = CommandSpec::find(&[name]).unwrap();
            assert!(command.is_quick_with(20), "{name}");
            assert!(!command.is_quick_with(1000), "{name}");
        }
    }
}
