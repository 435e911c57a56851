//! Commands about the server, its clients and its sites. Commands on keys are in the store.

mod acl;
mod client;
mod cluster;
mod command;
mod config;
mod connection;
mod function;
mod latency;
mod memory;
mod migration;
mod pubsub;
pub(crate) mod replay;
mod script;
mod settings;
mod sites;
mod slow;
mod tracking;
mod transaction;

use quipu_store::{Command, Output, parse_integer as integer};

use crate::client::session::Session;
use crate::server::Server;

pub(crate) use command::keys_of;
pub(crate) use config::set_all;
pub(crate) use slow::SlowLog;
pub(crate) use tracking::redirect;
pub(crate) use transaction::Transaction;

/// The implementation of a command. The arguments begin after the name of the command or subcommand.
type Run = fn(&mut Server, &mut Session, &[&[u8]]);

/// A command that the server implements.
pub(crate) struct ServerCommand {
    /// The name in lower case. A subcommand has the name `command|subcommand`.
    pub(crate) name: &'static str,
    /// Number of arguments, as in [`Command::arity`].
    arity: i32,
    /// Any of [`OPEN`], [`AT_ONCE`], [`SUBSCRIBED`], [`UNSEEN`], [`GROUP`], [`ALONE`] and [`READY`].
    rules: u8,
    /// The flags that Redis gives the command, for clients that ask.
    flags: &'static str,
    run: Run,
}

/// Allowed before a client has given the password.
pub(crate) const OPEN: u8 = 1;
/// Executed in a transaction at once, not queued.
pub(crate) const AT_ONCE: u8 = 2;
/// Allowed in RESP2 while the client is subscribed to something.
pub(crate) const SUBSCRIBED: u8 = 4;
/// Not shown by `MONITOR`.
pub(crate) const UNSEEN: u8 = 8;
/// Has subcommands.
const GROUP: u8 = 16;
/// Not allowed in a transaction.
pub(crate) const ALONE: u8 = 32;
/// Refused while the site receives the content of its cluster, so that health checks see that it is not ready.
pub(crate) const READY: u8 = 64;

const fn row(name: &'static str, arity: i32, rules: u8, flags: &'static str, run: Run) -> ServerCommand {
    ServerCommand { name, arity, rules, flags, run }
}

/// All commands of the server, by name.
static COMMANDS: &[ServerCommand] = &[
    row("acl", -2, GROUP, "", connection::nothing),
    row("acl|cat", -2, 0, "loading noscript stale", acl::cat),
    row("acl|deluser", -3, UNSEEN, "admin loading noscript stale", acl::deluser),
    row("acl|dryrun", -4, UNSEEN, "admin loading noscript stale", acl::dryrun),
    row("acl|genpass", -2, 0, "loading noscript stale", acl::genpass),
    row("acl|getuser", 3, UNSEEN, "admin loading noscript stale", acl::getuser),
    row("acl|help", 2, 0, "loading stale", acl::help),
    row("acl|list", 2, UNSEEN, "admin loading noscript stale", acl::list),
    row("acl|load", 2, UNSEEN, "admin loading noscript stale", acl::load),
    row("acl|log", -2, UNSEEN, "admin loading noscript stale", acl::log),
    row("acl|save", 2, UNSEEN, "admin loading noscript stale", acl::save),
    row("acl|setuser", -3, UNSEEN, "admin loading noscript stale", acl::setuser),
    row("acl|users", 2, UNSEEN, "admin loading noscript stale", acl::users),
    row("acl|whoami", 2, 0, "loading noscript stale", acl::whoami),
    row("auth", -2, OPEN, "allow_busy fast loading no_auth noscript stale", connection::auth),
    row("bgrewriteaof", 1, UNSEEN, "admin no_async_loading noscript", connection::bgrewriteaof),
    row("bgsave", -1, UNSEEN, "admin no_async_loading noscript", migration::bgsave),
    row("client", -2, GROUP, "", connection::nothing),
    row("client|caching", 3, 0, "loading noscript stale", tracking::caching),
    row("client|getname", 2, 0, "loading noscript stale", client::getname),
    row("client|getredir", 2, 0, "loading noscript stale", tracking::getredir),
    row("client|id", 2, 0, "loading noscript stale", client::id),
    row("client|info", 2, 0, "loading noscript stale", client::info),
    row("client|kill", -3, UNSEEN, "admin loading noscript stale", client::kill),
    row("client|list", -2, UNSEEN, "admin loading noscript stale", client::list),
    row("client|no-evict", 3, UNSEEN, "admin loading noscript stale", client::no_evict),
    row("client|no-touch", 3, 0, "loading stale", client::no_touch),
    row("client|pause", -3, UNSEEN, "admin loading noscript stale", client::pause),
    row("client|reply", 3, 0, "loading noscript stale", client::reply),
    row("client|setinfo", 4, 0, "loading stale", client::setinfo),
    row("client|setname", 3, 0, "loading noscript stale", client::setname),
    row("client|tracking", -3, 0, "loading noscript stale", tracking::tracking),
    row("client|trackinginfo", 2, 0, "loading noscript stale", tracking::trackinginfo),
    row("client|unblock", -3, UNSEEN, "admin loading noscript stale", client::unblock),
    row("client|unpause", 2, UNSEEN, "admin loading noscript stale", client::unpause),
    row("cluster", -2, GROUP, "", connection::nothing),
    row("cluster|addslots", -3, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|addslotsrange", -4, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|bumpepoch", 2, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|count-failure-reports", 3, UNSEEN, "admin stale", cluster::refused),
    row("cluster|countkeysinslot", 3, 0, "stale", cluster::refused),
    row("cluster|delslots", -3, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|delslotsrange", -4, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|failover", -2, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|flushslots", 2, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|forget", 3, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|getkeysinslot", 4, 0, "stale", cluster::refused),
    row("cluster|help", 2, 0, "loading stale", cluster::refused),
    row("cluster|info", 2, 0, "stale", cluster::info),
    row("cluster|keyslot", 3, 0, "stale", cluster::keyslot),
    row("cluster|links", 2, 0, "stale", cluster::refused),
    row("cluster|meet", -4, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|myid", 2, 0, "stale", cluster::myid),
    row("cluster|nodes", 2, 0, "stale", cluster::list),
    row("cluster|replicas", 3, UNSEEN, "admin stale", cluster::refused),
    row("cluster|replicate", 3, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|reset", -2, UNSEEN, "admin noscript stale", cluster::refused),
    row("cluster|saveconfig", 2, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|set-config-epoch", 3, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|setslot", -4, UNSEEN, "admin no_async_loading stale", cluster::refused),
    row("cluster|shards", 2, 0, "stale", cluster::shards),
    row("cluster|slaves", 3, UNSEEN, "admin stale", cluster::refused),
    row("cluster|slots", 2, 0, "stale", cluster::slots),
    row("command", -1, GROUP, "loading stale", command::all),
    row("command|count", 2, 0, "loading stale", command::count),
    row("command|getkeys", -3, 0, "loading stale", command::getkeys),
    row("command|info", -2, 0, "loading stale", command::info),
    row("command|list", -2, 0, "loading stale", command::list),
    row("config", -2, GROUP, "", connection::nothing),
    row("config|get", -3, UNSEEN, "admin loading noscript stale", config::get),
    row("config|resetstat", 2, UNSEEN, "admin loading noscript stale", config::resetstat),
    row("config|rewrite", 2, UNSEEN, "admin loading noscript stale", config::rewrite),
    row("config|set", -4, UNSEEN, "admin loading noscript stale", config::set),
    row("discard", 1, AT_ONCE, "allow_busy fast loading noscript stale", transaction::discard),
    row("echo", 2, 0, "fast loading stale", connection::echo),
    row("exec", 1, AT_ONCE | UNSEEN, "loading noscript skip_slowlog stale", transaction::exec),
    row("function", -2, GROUP, "", connection::nothing),
    row("function|delete", 3, 0, "noscript write", function::delete),
    row("function|dump", 2, 0, "noscript", function::dump),
    row("function|flush", -2, 0, "noscript write", function::flush),
    row("function|kill", 2, 0, "allow_busy noscript", function::kill),
    row("function|list", -2, 0, "noscript", function::list),
    row("function|load", -3, 0, "denyoom noscript write", function::load),
    row("function|restore", -3, 0, "denyoom noscript write", function::restore),
    row("function|stats", 2, 0, "allow_busy noscript", function::stats),
    row("hello", -1, OPEN, "allow_busy fast loading no_auth noscript stale", connection::hello),
    row("info", -1, 0, "loading stale", connection::info),
    row("lastsave", 1, 0, "fast loading stale", migration::lastsave),
    row("latency", -2, GROUP, "", connection::nothing),
    row("latency|doctor", 2, 0, "admin loading noscript stale", latency::doctor),
    row("latency|graph", 3, 0, "admin loading noscript stale", latency::graph),
    row("latency|histogram", -2, 0, "admin loading noscript stale", latency::histogram),
    row("latency|history", 3, 0, "admin loading noscript stale", latency::history),
    row("latency|latest", 2, 0, "admin loading noscript stale", latency::latest),
    row("latency|reset", -2, 0, "admin loading noscript stale", latency::reset),
    row("memory|doctor", 2, 0, "", memory::doctor),
    row("memory|help", 2, 0, "loading stale", memory::help),
    row("memory|malloc-stats", 2, 0, "", memory::malloc_stats),
    row("memory|purge", 2, 0, "", memory::purge),
    row("memory|stats", 2, 0, "", memory::stats),
    row("module", -2, GROUP, "", connection::nothing),
    row("module|list", 2, 0, "admin noscript", latency::modules),
    row("monitor", 1, UNSEEN, "admin loading noscript stale", slow::monitor),
    row("multi", 1, AT_ONCE, "allow_busy fast loading noscript stale", transaction::multi),
    row("ping", -1, SUBSCRIBED | READY, "fast", connection::ping),
    row("psubscribe", -2, SUBSCRIBED, "loading noscript pubsub stale", pubsub::psubscribe),
    row("psync", -3, UNSEEN | ALONE, "admin no_async_loading no_multi noscript", migration::psync),
    row("publish", 3, 0, "fast loading pubsub stale", pubsub::publish),
    row("pubsub", -2, GROUP, "", connection::nothing),
    row("pubsub|channels", -2, 0, "loading pubsub stale", pubsub::channels),
    row("pubsub|numpat", 2, 0, "loading pubsub stale", pubsub::numpat),
    row("pubsub|numsub", -2, 0, "loading pubsub stale", pubsub::numsub),
    row("punsubscribe", -1, SUBSCRIBED, "loading noscript pubsub stale", pubsub::punsubscribe),
    row("quipu.forget", 2, 0, "loading stale", sites::forget),
    row("quipu.members", 1, 0, "loading stale", sites::members),
    row("quipu.read-after", 3, 0, "loading stale", sites::read_after),
    row("quipu.relay", -3, UNSEEN, "loading pubsub stale", pubsub::relay),
    row("quipu.replay", -2, 0, "admin denyoom noscript write", replay::replay),
    row("quipu.token", 1, 0, "loading stale", sites::token),
    row(
        "quit",
        -1,
        OPEN | AT_ONCE | SUBSCRIBED,
        "allow_busy fast loading no_auth noscript stale",
        connection::quit,
    ),
    row("readonly", 1, 0, "fast loading stale", connection::readonly),
    row("readwrite", 1, 0, "fast loading stale", connection::readwrite),
    row("replconf", -1, UNSEEN, "admin allow_busy loading noscript stale", migration::replconf),
    row("replicaof", 3, UNSEEN, "admin no_async_loading noscript stale", migration::replicaof),
    row(
        "reset",
        1,
        OPEN | AT_ONCE | SUBSCRIBED,
        "allow_busy fast loading no_auth noscript stale",
        connection::reset,
    ),
    row("role", 1, 0, "fast loading noscript stale", migration::role),
    row("save", 1, UNSEEN | ALONE, "admin no_async_loading no_multi noscript", migration::save),
    row("script", -2, GROUP, "", connection::nothing),
    row("script|debug", 3, 0, "noscript", script::debug),
    row("script|exists", -3, 0, "noscript", script::exists),
    row("script|flush", -2, 0, "noscript", script::flush),
    row("script|kill", 2, 0, "allow_busy noscript", script::kill),
    row("script|load", 3, 0, "noscript stale", script::load),
    row("select", 2, 0, "fast loading stale", connection::select),
    row(
        "shutdown",
        -1,
        UNSEEN | ALONE,
        "admin allow_busy loading no_multi noscript stale",
        connection::shutdown,
    ),
    row("slaveof", 3, UNSEEN, "admin no_async_loading noscript stale", migration::replicaof),
    row("slowlog", -2, GROUP, "", connection::nothing),
    row("slowlog|get", -2, UNSEEN, "admin loading stale", slow::get),
    row("slowlog|len", 2, UNSEEN, "admin loading stale", slow::len),
    row("slowlog|reset", 2, UNSEEN, "admin loading stale", slow::reset),
    row("subscribe", -2, SUBSCRIBED, "loading noscript pubsub stale", pubsub::subscribe),
    row("sync", 1, UNSEEN | ALONE, "admin no_async_loading no_multi noscript", migration::sync),
    row("time", 1, 0, "fast loading stale", connection::time),
    row("unsubscribe", -1, SUBSCRIBED, "loading noscript pubsub stale", pubsub::unsubscribe),
    row("unwatch", 1, 0, "allow_busy fast loading noscript stale", transaction::unwatch),
    row("wait", 3, 0, "noscript", sites::wait),
    row("watch", -2, AT_ONCE, "allow_busy fast loading noscript stale", transaction::watch),
];

/// A command of the store or of the server.
#[derive(Clone, Copy)]
pub(crate) enum Known {
    Store(&'static Command),
    Server(&'static ServerCommand),
}

impl Known {
    /// Returns the command that a line of arguments calls.
    #[inline]
    pub(crate) fn find(args: &[&[u8]]) -> Option<Self> {
        match Command::find(args.first()?) {
            Some(command) if command.has_subcommands() => {
                Some(subcommand(command.name, args).map_or(Self::Store(command), Self::Server))
            }
            Some(command) => Some(Self::Store(command)),
            None => find(args).map(Self::Server),
        }
    }

    /// Returns true if the command takes microseconds, apart from the commands of a transaction.
    #[inline]
    pub(crate) const fn is_quick(self) -> bool {
        match self {
            Self::Store(command) => command.is_quick,
            // EXEC's commands are measured one by one.
            Self::Server(command) => command.rules & AT_ONCE != 0,
        }
    }

    /// Returns the event of the latency monitor that a slow call is.
    pub(crate) const fn latency_event(self) -> &'static str {
        if self.is_quick() { "fast-command" } else { "command" }
    }

    /// Returns all commands and subcommands.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        quipu_store::COMMANDS.iter().map(Self::Store).chain(COMMANDS.iter().map(Self::Server))
    }

    /// Returns the command if it is one of the store.
    pub(crate) const fn of_store(self) -> Option<&'static Command> {
        match self {
            Self::Store(command) => Some(command),
            Self::Server(_) => None,
        }
    }

    /// Returns true if this is the same command.
    #[inline]
    pub(crate) fn is_same(self, other: Self) -> bool {
        match (self, other) {
            (Self::Store(one), Self::Store(other)) => std::ptr::eq(one, other),
            (Self::Server(one), Self::Server(other)) => std::ptr::eq(one, other),
            _ => false,
        }
    }

    /// Returns a number that no other command has.
    #[inline]
    pub(crate) fn number(self) -> usize {
        match self {
            Self::Store(command) => quipu_store::COMMANDS.element_offset(command).unwrap_or(0),
            Self::Server(command) => {
                quipu_store::COMMANDS.len() + COMMANDS.element_offset(command).unwrap_or(0)
            }
        }
    }

    /// Returns true if messages or a file follow the command instead of a reply.
    pub(crate) fn has_no_reply(self) -> bool {
        let name = self.name();
        name.ends_with("subscribe") || ["client|reply", "monitor", "sync"].contains(&name)
    }

    /// Returns the name that errors use.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Store(command) => command.name,
            Self::Server(command) => command.name,
        }
    }

    /// Returns true if the command can be called with this many arguments.
    #[inline]
    pub(crate) fn takes(self, args: usize) -> bool {
        match self {
            Self::Store(command) => command.takes(args),
            Self::Server(command) => quipu_store::takes(command.arity, args),
        }
    }

    /// Returns true if the command can change something here or at other sites.
    pub(crate) fn may_write(self) -> bool {
        match self {
            Self::Store(command) => command.writes,
            Self::Server(command) => command.name == "publish" || command.flags.contains("write"),
        }
    }

    /// Returns true if the command can need more memory.
    pub(crate) fn grows(self) -> bool {
        match self {
            Self::Store(command) => command.grows || command.writes && command.is_script(),
            Self::Server(command) => command.flags.contains("denyoom"),
        }
    }

    /// Returns true if the command can be executed while a script is paused: it does not need the content.
    pub(crate) fn is_beside_scripts(self) -> bool {
        match self {
            Self::Store(_) => false,
            Self::Server(command) => {
                command.flags.contains("allow_busy") || ["echo", "ping"].contains(&command.name)
            }
        }
    }

    /// Returns the unknown subcommand that a line of arguments calls, if it does.
    #[inline]
    pub(crate) fn unknown_subcommand<'a>(self, args: &[&'a [u8]]) -> Option<&'a [u8]> {
        let arg = args.get(1).filter(|_| self.is(GROUP))?;
        (!is(arg, "help")).then_some(*arg)
    }

    /// Returns true if one of these rules holds for the command.
    #[inline]
    pub(crate) const fn is(self, rule: u8) -> bool {
        match self {
            Self::Store(_) => false,
            Self::Server(command) => command.rules & rule != 0,
        }
    }
}

fn by_name(name: &[u8]) -> Option<&'static ServerCommand> {
    let name = name.to_ascii_lowercase();
    let at = COMMANDS.binary_search_by(|command| command.name.as_bytes().cmp(&name)).ok()?;
    Some(&COMMANDS[at])
}

fn find(args: &[&[u8]]) -> Option<&'static ServerCommand> {
    let command = by_name(args[0]).filter(|_| !args[0].contains(&b'|'))?;
    let named = if command.rules & GROUP != 0 { subcommand(command.name, args) } else { None };
    Some(named.unwrap_or(command))
}

/// Returns the server's subcommand that a line of arguments calls.
fn subcommand(name: &str, args: &[&[u8]]) -> Option<&'static ServerCommand> {
    by_name(&[name.as_bytes(), b"|", args.get(1)?].concat())
}

impl ServerCommand {
    /// The positions of keys, as in [`Command::keys`].
    fn keys(&self) -> (i32, i32, i32) {
        if self.name == "watch" { (1, -1, 1) } else { (0, 0, 0) }
    }

    pub(crate) fn run(&self, server: &mut Server, session: &mut Session, args: &[&[u8]]) {
        if self.rules & GROUP != 0 && args.len() > 2 {
            session.out.error(&quipu_store::wrong_number(&format!("{}|help", self.name)));
        } else if self.rules & GROUP != 0 && args.len() > 1 {
            self.help(session);
        } else {
            let skip = 1 + usize::from(self.name.contains('|'));
            (self.run)(server, session, &args[skip..]);
        }
    }

    /// Lists the subcommands.
    fn help(&self, session: &mut Session) {
        let members =
            COMMANDS.iter().filter_map(|command| command.name.strip_prefix(self.name)?.strip_prefix('|'));
        let title = format!("{} <subcommand> [<arg> ...]. Subcommands are:", self.name.to_ascii_uppercase());
        let lines: Vec<String> = std::iter::once(title).chain(members.map(str::to_ascii_uppercase)).collect();
        session.out.lines(&lines.iter().map(String::as_str).collect::<Vec<_>>());
    }
}

/// Writes a list of texts.
fn texts(out: &mut dyn Output, texts: &[&str]) {
    out.array(texts.len());
    for text in texts {
        out.bulk(text.as_bytes());
    }
}

/// Returns true if the argument is this argument. Case is ignored.
fn is(argument: &[u8], arg: &str) -> bool {
    argument.eq_ignore_ascii_case(arg.as_bytes())
}

/// Returns the error of a subcommand with too many arguments.
fn wrong_subcommand(command: &str, arg: &str) -> String {
    format!("ERR unknown subcommand or wrong number of arguments for '{arg}'. Try {command} HELP.")
}

fn count(number: usize) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

const SYNTAX: &str = "ERR syntax error";
const NOT_INTEGER: &str = "ERR value is not an integer or out of range";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_in_order_and_found() {
        assert!(COMMANDS.is_sorted_by(|one, next| one.name < next.name));
        let name = |args: &[&[u8]]| Known::find(args).map(Known::name);
        assert_eq!(name(&[b"PING"]), Some("ping"));
        assert_eq!(name(&[b"Client", b"LIST"]), Some("client|list"));
        assert_eq!(name(&[b"CLIENT", b"no"]), Some("client"));
        assert_eq!(name(&[b"client|list"]), None);
        assert_eq!(name(&[b"GET", b"list"]), Some("get"));
    }

    #[test]
    fn no_command_is_both_the_servers_and_the_stores() {
        assert!(COMMANDS.iter().all(|command| Command::find(command.name.as_bytes()).is_none()));
    }
}
