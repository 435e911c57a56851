//! The commands of the server. A new command is one entry here, and one function.

use std::sync::LazyLock;

use quipu_site::TopicKind::{Channel, Pattern, ShardChannel};
use quipu_store::Routing::{All, Previous};
use quipu_store::flag::{
    ADMIN, ALLOW_BUSY, ALLOW_PAUSED, ALLOW_SUBSCRIBED, BESIDE_FORWARDED, CONTAINER, DENY_OOM, FAST,
    Flags, KEEPS_CACHING, LOADING, NEEDS_CLOCK, NO_ASYNC_LOADING, NO_AUTH, NO_MULTI, NO_QUEUE,
    NO_REPLY, NO_SCRIPT, PUBSUB, RUNS_QUEUE, SKIP_SLOWLOG, STALE, UNMONITORED, WATCHES, WRITE,
};
use quipu_store::host_commands::{ECHO, FUNCTION, PING, PUBLISH, SCRIPT, SELECT, SPUBLISH, TIME};
use quipu_store::key_spec::{INSPECTS, NOT_KEY};
use quipu_store::{
    COMMANDS, ChannelArgs, CommandGroup as Group, CommandSpec as Spec, CommandTable, Section,
    count_commands, write_help,
};

use super::{
    Response, Result, SYNTAX, acl, client, cluster, command, config, connection, is, memory,
    migration, observe, preflight, pubsub, races, replay, script, sentinel, sites, stocks,
    tracking, transaction,
};
use crate::acl::Catalog;
use crate::client::fan_out::Routed;
use crate::client::session::Session;
use crate::server::Server;
use Run::{InRange, OnServer};

/// The implementation of a command. The arguments begin after the name of the command or subcommand.
#[derive(Clone, Copy)]
enum Run {
    OnServer(fn(&mut Server, &mut Session, &[&[u8]]) -> Result),
    /// The handler also takes the range to which the command was routed.
    InRange(fn(&mut Server, &mut Session, u16, &[&[u8]]) -> Result),
}

static TABLE: CommandTable<Run, { count_commands(SECTIONS) }> =
    CommandTable::new(SECTIONS, COMMANDS.len());

/// Returns the commands and subcommands of the store and of the server.
pub(crate) fn specs() -> impl Iterator<Item = &'static Spec> {
    COMMANDS.iter().chain(TABLE.specs())
}

/// Returns the specifications of all commands, for lower layers that must not depend on the handlers.
pub(crate) fn catalog() -> &'static Catalog {
    static CATALOG: LazyLock<Catalog> = LazyLock::new(|| Catalog::new(specs()));
    &CATALOG
}

/// Returns the command or subcommand of a call. For an unknown subcommand, it returns the container.
#[inline]
pub(crate) fn find(call: &[&[u8]]) -> Option<&'static Spec> {
    let Some(spec) = Spec::find(call) else {
        return TABLE.find(call);
    };

    // The server adds subcommands to the store's `MEMORY`.
    if spec.has(CONTAINER)
        && let Some(name) = call.get(1)
    {
        return TABLE.subcommand(spec, name).or(Some(spec));
    }
    Some(spec)
}

/// Returns the command with a full name such as `get` or `xgroup|create`.
pub(crate) fn find_by_name(name: &[u8]) -> Option<&'static Spec> {
    find(&name.splitn(2, |byte| *byte == b'|').collect::<Vec<_>>())
        .filter(|spec| is(name, spec.name))
}

/// Runs a checked call of one of the server's commands.
pub(crate) fn run(server: &mut Server, session: &mut Session, call: Routed<'_>) -> Result {
    let args = &call.args[1 + call.command.subcommand_args()..];
    match TABLE.handler(call.command).unwrap_or(OnServer(no_handler)) {
        OnServer(handler) => handler(server, session, args),
        InRange(handler) => handler(server, session, call.range, args),
    }
}

/// The placeholder handler of containers, such as `CLIENT` without a subcommand. [`Spec::check`] refuses such calls.
fn no_handler(_: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Err(SYNTAX.into())
}

/// Lists the subcommands of a container, except those that the server always refuses.
fn help(container: &str, session: &mut Session) -> Result {
    let supported = specs().filter(|spec| spec.summary != NOT_SUPPORTED);
    write_help(
        find_by_name(container.as_bytes()).ok_or(SYNTAX)?,
        supported,
        session.out(),
    );
    Ok(Response::Written)
}

/// The summary of a subcommand that is in the table only so that it can be refused with an explanation.
const NOT_SUPPORTED: &str = "Not supported";

// Flags that many commands share.
const ANY_STATE: Flags = LOADING | STALE;
const CONTROL: Flags = ANY_STATE | NO_SCRIPT;
const CLIENT: Flags = CONTROL | KEEPS_CACHING;
const SESSION: Flags = CONTROL | FAST | ALLOW_BUSY;
const OPERATOR: Flags = ADMIN | UNMONITORED;
const DISCOVERY: Flags = OPERATOR | CONTROL | ALLOW_BUSY;

const SECTIONS: &[Section<'_, Run>] = &[
    (Group::new("scripting", &["scripting"]), SCRIPTS),
    (Group::new("transactions", &["transaction"]), TRANSACTIONS),
    (Group::new("pubsub", &[]), PUB_SUB),
    (Group::new("connection", &["connection"]), CONNECTIONS),
    (Group::new("server", &[]), SERVER),
    (Group::new("cluster", &[]), CLUSTER),
    (Group::new("sentinel", &[]), SENTINEL),
    (Group::QUIPU, QUIPU),
];

#[rustfmt::skip]
const SCRIPTS: &[(Spec, Run)] = &[
    (SCRIPT, OnServer(no_handler)),
    (Spec::new("script|debug", 3, NO_SCRIPT).doc("YES|SYNC|NO", "Accepts only NO"), OnServer(script::debug)),
    (Spec::new("script|exists", -3, NO_SCRIPT | BESIDE_FORWARDED).doc("sha1...", "Tests for loaded scripts"), InRange(|server, session, range, args| script::cache("exists", server, session, range, args))),
    (Spec::new("script|flush", -2, NO_SCRIPT).routing(All).doc("[ASYNC|SYNC]", "Forgets all scripts"), InRange(|server, session, range, args| script::cache("flush", server, session, range, args))),
    (Spec::new("script|kill", 2, NO_SCRIPT | ALLOW_BUSY).doc("", "Stops a script that has not written"), OnServer(script::kill::<false>)),
    (Spec::new("script|load", 3, NO_SCRIPT | STALE | BESIDE_FORWARDED).routing(All).doc("script", "Loads a script for EVALSHA"), InRange(|server, session, range, args| script::cache("load", server, session, range, args))),
    (Spec::help("script|help"), OnServer(|_, session, _| help("script", session))),
    (FUNCTION, OnServer(no_handler)),
    (Spec::new("function|delete", 3, WRITE | NO_SCRIPT).routing(All).home().doc("library", "Removes a library"), InRange(|server, session, range, args| script::function("delete", server, session, range, args))),
    (Spec::new("function|dump", 2, NO_SCRIPT).doc("", "Serializes all libraries"), InRange(|server, session, range, args| script::function("dump", server, session, range, args))),
    (Spec::new("function|flush", -2, WRITE | NO_SCRIPT).routing(All).home().doc("[ASYNC|SYNC]", "Removes all libraries"), InRange(|server, session, range, args| script::function("flush", server, session, range, args))),
    (Spec::new("function|kill", 2, NO_SCRIPT | ALLOW_BUSY).doc("", "Stops a function that has not written"), OnServer(script::kill::<true>)),
    (Spec::new("function|list", -2, NO_SCRIPT).doc("[LIBRARYNAME pattern] [WITHCODE]", "Describes the libraries"), InRange(|server, session, range, args| script::function("list", server, session, range, args))),
    (Spec::new("function|load", -3, WRITE | DENY_OOM | NO_SCRIPT).routing(All).home().doc("[REPLACE] code", "Adds a library"), InRange(|server, session, range, args| script::function("load", server, session, range, args))),
    (Spec::new("function|restore", -3, WRITE | DENY_OOM | NO_SCRIPT).routing(All).home()
        .doc("payload [FLUSH|APPEND|REPLACE]", "Loads a FUNCTION DUMP"), InRange(|server, session, range, args| script::function("restore", server, session, range, args))),
    (Spec::new("function|stats", 2, NO_SCRIPT | ALLOW_BUSY).doc("", "Shows the running function"), InRange(script::function_stats)),
    (Spec::help("function|help"), OnServer(|_, session, _| help("function", session))),
];

#[rustfmt::skip]
const TRANSACTIONS: &[(Spec, Run)] = &[
    (Spec::new("multi", 1, SESSION | NO_QUEUE | BESIDE_FORWARDED).doc("", "Begins to queue commands"), OnServer(transaction::multi)),
    (Spec::new("exec", 1, CONTROL | SKIP_SLOWLOG | NO_QUEUE | UNMONITORED | RUNS_QUEUE | NEEDS_CLOCK).routing(Previous)
        .doc("", "Runs the queued commands"), InRange(transaction::exec)),
    (Spec::new("discard", 1, SESSION | NO_QUEUE | BESIDE_FORWARDED).routing(Previous).doc("", "Drops the queued commands"), OnServer(transaction::discard)),
    (Spec::new("watch", -2, SESSION | NO_QUEUE | WATCHES).keys(1, -1, 1, INSPECTS).doc("key...", "Makes EXEC fail if keys change"), InRange(transaction::watch)),
    (Spec::new("unwatch", 1, SESSION | BESIDE_FORWARDED).routing(Previous).doc("", "Cancels WATCH"), OnServer(transaction::unwatch)),
];

#[rustfmt::skip]
const PUB_SUB: &[(Spec, Run)] = &[
    (Spec::new("subscribe", -2, PUBSUB | CONTROL | ALLOW_SUBSCRIBED | NO_REPLY).channels(ChannelArgs::All).doc("channel...", "Joins channels"),
        OnServer(|server, session, names| pubsub::subscribe(server, session, Channel, names))),
    (Spec::new("unsubscribe", -1, PUBSUB | CONTROL | ALLOW_SUBSCRIBED | NO_REPLY).doc("[channel]...", "Leaves channels"),
        OnServer(|server, session, names| pubsub::unsubscribe(server, session, Channel, names))),
    (Spec::new("psubscribe", -2, PUBSUB | CONTROL | ALLOW_SUBSCRIBED | NO_REPLY).channels(ChannelArgs::Patterns)
        .doc("pattern...", "Joins channels by pattern"),
        OnServer(|server, session, names| pubsub::subscribe(server, session, Pattern, names))),
    (Spec::new("punsubscribe", -1, PUBSUB | CONTROL | ALLOW_SUBSCRIBED | NO_REPLY).doc("[pattern]...", "Leaves patterns"),
        OnServer(|server, session, names| pubsub::unsubscribe(server, session, Pattern, names))),
    (PUBLISH, InRange(pubsub::publish::<false>)),
    (Spec::new("ssubscribe", -2, PUBSUB | CONTROL | ALLOW_SUBSCRIBED | NO_REPLY).keys(1, -1, 1, NOT_KEY).channels(ChannelArgs::All).doc("channel...", "Joins shard channels"),
        OnServer(|server, session, names| pubsub::subscribe(server, session, ShardChannel, names))),
    (Spec::new("sunsubscribe", -1, PUBSUB | CONTROL | ALLOW_SUBSCRIBED | NO_REPLY).keys(1, -1, 1, NOT_KEY).doc("[channel]...", "Leaves shard channels"),
        OnServer(|server, session, names| pubsub::unsubscribe(server, session, ShardChannel, names))),
    (SPUBLISH, InRange(pubsub::publish::<true>)),
    (Spec::container("pubsub").doc("", "The state of Pub/Sub"), OnServer(no_handler)),
    (Spec::new("pubsub|channels", -2, PUBSUB | ANY_STATE).doc("[pattern]", "Lists channels with subscribers"),
        OnServer(|server, session, args| pubsub::introspect(server, session, "CHANNELS", args))),
    (Spec::new("pubsub|numpat", 2, PUBSUB | ANY_STATE).doc("", "Counts the patterns"),
        OnServer(|server, session, args| pubsub::introspect(server, session, "NUMPAT", args))),
    (Spec::new("pubsub|numsub", -2, PUBSUB | ANY_STATE).doc("[channel]...", "Counts subscribers"),
        OnServer(|server, session, args| pubsub::introspect(server, session, "NUMSUB", args))),
    (Spec::new("pubsub|shardchannels", -2, PUBSUB | ANY_STATE).doc("[pattern]", "Lists shard channels with subscribers"),
        OnServer(|server, session, args| pubsub::introspect(server, session, "SHARDCHANNELS", args))),
    (Spec::new("pubsub|shardnumsub", -2, PUBSUB | ANY_STATE).doc("[channel]...", "Counts subscribers of shard channels"),
        OnServer(|server, session, args| pubsub::introspect(server, session, "SHARDNUMSUB", args))),
    (Spec::help("pubsub|help"), OnServer(|_, session, _| help("pubsub", session))),
];

#[rustfmt::skip]
const CONNECTIONS: &[(Spec, Run)] = &[
    (PING, OnServer(connection::ping)),
    (ECHO, OnServer(connection::echo)),
    (Spec::new("hello", -1, SESSION | NO_AUTH).secrets_after(connection::precedes_login).doc("[protocol [AUTH user password] [SETNAME name]]", "Chooses the protocol"), OnServer(connection::hello)),
    (Spec::new("auth", -2, SESSION | NO_AUTH).secrets_after(|_| true).doc("[user] password", "Logs in"), OnServer(connection::auth)),
    (SELECT, InRange(connection::select)),
    (Spec::new("reset", 1, SESSION | NO_AUTH | NO_QUEUE | ALLOW_SUBSCRIBED).doc("", "Clears the connection's state"), OnServer(connection::reset)),
    (Spec::new("quit", -1, SESSION | NO_AUTH | NO_QUEUE | ALLOW_SUBSCRIBED).doc("", "Disconnects"), OnServer(connection::quit)),
    (Spec::new("asking", 1, FAST).doc("", "Has no effect: no server replies ASK"), OnServer(cluster::asking)),
    (Spec::new("readonly", 1, ANY_STATE | FAST).doc("", "Reads at this site, not at the home"), OnServer(connection::readonly)),
    (Spec::new("readwrite", 1, ANY_STATE | FAST).doc("", "Cancels READONLY"), OnServer(connection::readwrite)),
    (Spec::new("wait", 3, NO_SCRIPT).routing(Previous).doc("sites ms", "Waits until other sites have the writes"), InRange(sites::wait)),
    (Spec::new("waitaof", 4, NO_SCRIPT).routing(Previous).doc("local sites ms", "Waits until the writes are on disk"), InRange(sites::waitaof)),
    (Spec::container("client").doc("", "Connections"), OnServer(no_handler)),
    (Spec::new("client|caching", 3, CLIENT | BESIDE_FORWARDED).doc("YES|NO", "Switches tracking for the next command"), OnServer(tracking::caching)),
    (Spec::new("client|getname", 2, CLIENT).doc("", "Reads the name"), OnServer(client::getname)),
    (Spec::new("client|getredir", 2, CLIENT).doc("", "Names the receiver of invalidations"), OnServer(tracking::getredir)),
    (Spec::new("client|id", 2, CLIENT).doc("", "Reads the ID"), OnServer(client::id)),
    (Spec::new("client|info", 2, CLIENT).doc("", "Describes this client"), OnServer(client::info)),
    (Spec::new("client|kill", -3, OPERATOR | CLIENT)
        .doc("address | (ID id | TYPE type | USER user | ADDR address | LADDR address | MAXAGE seconds | SKIPME YES|NO)...", "Disconnects clients"), OnServer(client::kill)),
    (Spec::new("client|list", -2, OPERATOR | CLIENT).doc("[TYPE type] [ID id...]", "Describes all clients"), OnServer(client::list)),
    (Spec::new("client|no-evict", 3, OPERATOR | CLIENT).doc("ON|OFF", "Protects from client eviction"), OnServer(client::no_evict)),
    (Spec::new("client|no-touch", 3, ANY_STATE | KEEPS_CACHING).doc("ON|OFF", "Hides uses of keys from eviction"), OnServer(client::no_touch)),
    (Spec::new("client|pause", -3, OPERATOR | CLIENT).doc("ms [WRITE|ALL]", "Pauses this site's clients"), OnServer(client::pause)),
    (Spec::new("client|reply", 3, CLIENT | NO_REPLY).doc("ON|OFF|SKIP", "Switches replies"), OnServer(client::reply)),
    (Spec::new("client|setinfo", 4, ANY_STATE | KEEPS_CACHING).doc("LIB-NAME|LIB-VER value", "Names the client library"), OnServer(client::setinfo)),
    (Spec::new("client|setname", 3, CLIENT).doc("name", "Sets the name"), OnServer(client::setname)),
    (Spec::new("client|tracking", -3, CLIENT)
        .doc("ON|OFF [REDIRECT id] [PREFIX prefix]... [BCAST] [OPTIN] [OPTOUT] [NOLOOP]", "Switches invalidations"), OnServer(tracking::tracking)),
    (Spec::new("client|trackinginfo", 2, CLIENT).doc("", "Describes the tracking"), OnServer(tracking::trackinginfo)),
    (Spec::new("client|unblock", -3, OPERATOR | CLIENT).doc("id [TIMEOUT|ERROR]", "Ends a client's wait"), OnServer(client::unblock)),
    (Spec::new("client|unpause", 2, OPERATOR | CLIENT | ALLOW_PAUSED).doc("", "Cancels CLIENT PAUSE"), OnServer(client::unpause)),
    (Spec::help("client|help"), OnServer(|_, session, _| help("client", session))),
];

#[rustfmt::skip]
const SERVER: &[(Spec, Run)] = &[
    (Spec::container("acl").doc("", "Users and permissions"), OnServer(no_handler)),
    (Spec::new("acl|cat", -2, CONTROL).doc("[category]", "Lists categories or their commands"), OnServer(acl::cat)),
    (Spec::new("acl|deluser", -3, OPERATOR | CONTROL).routing(All).doc("user...", "Removes users"), InRange(acl::deluser)),
    (Spec::new("acl|dryrun", -4, OPERATOR | CONTROL).doc("user command [arg]...", "Tests a permission"), OnServer(acl::dryrun)),
    (Spec::new("acl|genpass", -2, CONTROL).doc("[bits]", "Makes a random password"), OnServer(acl::genpass)),
    (Spec::new("acl|getuser", 3, OPERATOR | CONTROL).doc("user", "Describes a user"), OnServer(acl::getuser)),
    (Spec::new("acl|list", 2, OPERATOR | CONTROL).doc("", "Lists all rules"), OnServer(acl::list)),
    (Spec::new("acl|load", 2, OPERATOR | CONTROL).routing(All).doc("", "Reads the ACL file"), InRange(acl::load)),
    (Spec::new("acl|log", -2, OPERATOR | CONTROL).doc("[count|RESET]", "Lists recent denials"), OnServer(acl::log)),
    (Spec::new("acl|save", 2, OPERATOR | CONTROL).doc("", "Writes the ACL file"), OnServer(acl::save)),
    (Spec::new("acl|setuser", -3, OPERATOR | CONTROL).routing(All).secrets_after(|args| !args.is_empty()).doc("user [rule]...", "Adds or changes a user"), InRange(acl::setuser)),
    (Spec::new("acl|users", 2, OPERATOR | CONTROL).doc("", "Lists the users"), OnServer(acl::users)),
    (Spec::new("acl|whoami", 2, CONTROL).doc("", "Names this client's user"), OnServer(acl::whoami)),
    (Spec::help("acl|help"), OnServer(|_, session, _| help("acl", session))),
    (Spec::new("command", -1, ANY_STATE | CONTAINER).also_in(&["connection"]).doc("", "Describes all commands"), OnServer(command::info)),
    (Spec::new("command|count", 2, ANY_STATE).also_in(&["connection"]).doc("", "Counts the commands"), OnServer(command::count)),
    (Spec::new("command|docs", -2, ANY_STATE).also_in(&["connection"]).doc("[name]...", "Documents commands"), OnServer(command::docs)),
    (Spec::new("command|getkeys", -3, ANY_STATE).also_in(&["connection"]).doc("command [arg]...", "Finds the keys of a call"), OnServer(command::getkeys::<false>)),
    (Spec::new("command|getkeysandflags", -3, ANY_STATE).also_in(&["connection"]).doc("command [arg]...", "GETKEYS with each key's access"), OnServer(command::getkeys::<true>)),
    (Spec::new("command|info", -2, ANY_STATE).also_in(&["connection"]).doc("[name]...", "Describes commands"), OnServer(command::info)),
    (Spec::new("command|list", -2, ANY_STATE).also_in(&["connection"])
        .doc("[FILTERBY (MODULE name | ACLCAT category | PATTERN pattern)]", "Names commands"), OnServer(command::list)),
    (Spec::help("command|help").also_in(&["connection"]), OnServer(|_, session, _| help("command", session))),
    (Spec::container("config").doc("", "Settings"), OnServer(no_handler)),
    (Spec::new("config|get", -3, OPERATOR | CONTROL).doc("pattern...", "Reads settings"), OnServer(config::get)),
    (Spec::new("config|resetstat", 2, OPERATOR | CONTROL).routing(All).doc("", "Resets the metrics"), InRange(config::resetstat)),
    (Spec::new("config|rewrite", 2, OPERATOR | CONTROL).doc("", "Saves the settings"), OnServer(config::rewrite)),
    (Spec::new("config|set", -4, OPERATOR | CONTROL).routing(All).secrets_after(config::precedes_secret).doc("(name value)...", "Changes settings"), OnServer(config::set)),
    (Spec::help("config|help"), OnServer(|_, session, _| help("config", session))),
    (Spec::new("info", -1, ANY_STATE).also_in(&["dangerous"]).doc("[section]...", "Shows state and metrics"), OnServer(connection::info)),
    (Spec::container("latency").doc("", "The latency monitor"), OnServer(no_handler)),
    (Spec::new("latency|doctor", 2, ADMIN | CONTROL).doc("", "Explains slow events"), OnServer(observe::doctor)),
    (Spec::new("latency|graph", 3, ADMIN | CONTROL).doc("event", "Plots an event"), OnServer(observe::graph)),
    (Spec::new("latency|histogram", -2, ADMIN | CONTROL).doc("[command]...", "Shows durations of commands"), OnServer(observe::histogram)),
    (Spec::new("latency|history", 3, ADMIN | CONTROL).doc("event", "Lists an event's samples"), OnServer(observe::history)),
    (Spec::new("latency|latest", 2, ADMIN | CONTROL).doc("", "Lists the newest samples"), OnServer(observe::latest)),
    (Spec::new("latency|reset", -2, ADMIN | CONTROL).doc("[event]...", "Drops samples"), OnServer(observe::reset)),
    (Spec::help("latency|help"), OnServer(|_, session, _| help("latency", session))),
    (Spec::new("memory|doctor", 2, 0).doc("", "Explains memory use"), InRange(memory::doctor)),
    (Spec::new("memory|malloc-stats", 2, 0).doc("", "Describes the allocator"), OnServer(memory::malloc_stats)),
    (Spec::new("memory|purge", 2, 0).doc("", "Returns unused memory"), OnServer(memory::purge)),
    (Spec::new("memory|stats", 2, 0).doc("", "Itemizes memory use"), InRange(memory::stats)),
    (Spec::help("memory|help"), OnServer(|_, session, _| help("memory", session))),
    (Spec::new("role", 1, CONTROL | FAST).also_in(&["admin", "dangerous"]).doc("", "Shows whether a Redis is followed"), InRange(migration::role)),
    (TIME, InRange(connection::time)),
    (Spec::container("slowlog").doc("", "Slow commands"), OnServer(no_handler)),
    (Spec::new("slowlog|get", -2, OPERATOR | ANY_STATE).doc("[count]", "Lists slow commands"), OnServer(observe::slowlog_get)),
    (Spec::new("slowlog|len", 2, OPERATOR | ANY_STATE).doc("", "Counts slow commands"), OnServer(observe::slowlog_len)),
    (Spec::new("slowlog|reset", 2, OPERATOR | ANY_STATE).doc("", "Forgets slow commands"), OnServer(observe::slowlog_reset)),
    (Spec::help("slowlog|help"), OnServer(|_, session, _| help("slowlog", session))),
    (Spec::new("monitor", 1, OPERATOR | CONTROL | NO_REPLY).doc("", "Streams all commands"), OnServer(observe::monitor)),
    (Spec::new("shutdown", -1, OPERATOR | CONTROL | NO_MULTI | ALLOW_BUSY).doc("[NOSAVE|SAVE] [NOW] [FORCE]", "Stops the server"), OnServer(connection::shutdown)),
    (Spec::new("save", 1, OPERATOR | NO_SCRIPT | NO_ASYNC_LOADING | NO_MULTI).doc("", "Writes an RDB file"), OnServer(migration::save)),
    (Spec::new("bgsave", -1, OPERATOR | NO_SCRIPT | NO_ASYNC_LOADING).routing(All).doc("[SCHEDULE]", "SAVE without waiting"), InRange(migration::bgsave)),
    (Spec::new("bgrewriteaof", 1, OPERATOR | NO_SCRIPT | NO_ASYNC_LOADING).doc("", "Compacts the WAL"), OnServer(connection::bgrewriteaof)),
    (Spec::new("lastsave", 1, ANY_STATE | FAST).also_in(&["admin", "dangerous"]).doc("", "Reads the time of the last SAVE"), OnServer(migration::lastsave)),
    (Spec::new("sync", 1, OPERATOR | NO_SCRIPT | NO_ASYNC_LOADING | NO_MULTI | NO_REPLY).doc("", "Sends an RDB file"), OnServer(migration::sync)),
    (Spec::new("psync", -3, OPERATOR | NO_SCRIPT | NO_ASYNC_LOADING | NO_MULTI).doc("id offset", "Refused: replicas cannot follow"), OnServer(migration::psync)),
    (Spec::new("replconf", -1, OPERATOR | CONTROL | ALLOW_BUSY).doc("[option value]...", "Configures SYNC"), OnServer(migration::replconf)),
    (Spec::new("replicaof", 3, OPERATOR | NO_SCRIPT | STALE | NO_ASYNC_LOADING).doc("host port | NO ONE", "Follows a Redis"), InRange(migration::replicaof)),
    (Spec::new("slaveof", 3, OPERATOR | NO_SCRIPT | STALE | NO_ASYNC_LOADING).doc("host port | NO ONE", "Old name of REPLICAOF"), InRange(migration::replicaof)),
    (Spec::container("module").doc("", "Modules"), OnServer(no_handler)),
    (Spec::new("module|list", 2, ADMIN | NO_SCRIPT).doc("", "Always empty"), OnServer(|_, _, _| Ok(Response::Array(Vec::new())))),
    (Spec::help("module|help"), OnServer(|_, session, _| help("module", session))),
];

#[rustfmt::skip]
const CLUSTER: &[(Spec, Run)] = &[
    (Spec::container("cluster").doc("", "Sharding"), OnServer(no_handler)),
    (Spec::new("cluster|countkeysinslot", 3, STALE).doc("slot", "Counts this server's keys in a slot"), OnServer(cluster::countkeysinslot)),
    (Spec::new("cluster|getkeysinslot", 4, STALE).doc("slot count", "Lists this server's keys in a slot"), OnServer(cluster::getkeysinslot)),
    (Spec::new("cluster|info", 2, STALE).doc("", "Shows the cluster's state"), OnServer(cluster::info)),
    (Spec::new("cluster|keyslot", 3, STALE).doc("name", "Hashes a key to its slot"), OnServer(cluster::keyslot)),
    (Spec::new("cluster|myid", 2, STALE).doc("", "Names this server"), OnServer(cluster::myid)),
    (Spec::new("cluster|myshardid", 2, STALE).doc("", "Names this server's shard"), OnServer(cluster::myshardid)),
    (Spec::new("cluster|nodes", 2, STALE).doc("", "Lists the servers"), OnServer(cluster::list)),
    (Spec::new("cluster|shards", 2, STALE).doc("", "Lists the ranges with their servers"), OnServer(cluster::shards)),
    (Spec::new("cluster|slots", 2, STALE).doc("", "Maps slots to servers"), OnServer(cluster::slots)),
    (Spec::new("cluster|addslots", -3, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|addslotsrange", -4, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|bumpepoch", 2, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|count-failure-reports", 3, OPERATOR | STALE).doc("id", "Always 0: servers report no failures"), OnServer(cluster::failure_reports)),
    (Spec::new("cluster|delslots", -3, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|delslotsrange", -4, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|failover", -2, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|flushslots", 2, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|forget", 3, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|help", 2, ANY_STATE).doc("", "Lists the subcommands"), OnServer(|server, session, _| cluster::require_cluster(server).and_then(|()| help("cluster", session)))),
    (Spec::new("cluster|links", 2, STALE).doc("", "Always empty: there is no cluster bus"), OnServer(cluster::links)),
    (Spec::new("cluster|meet", -4, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|replicas", 3, OPERATOR | STALE).doc("id", "Lists the other holders of a server's ranges"), OnServer(cluster::replicas)),
    (Spec::new("cluster|replicate", 3, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|reset", -2, OPERATOR | NO_SCRIPT | STALE).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|saveconfig", 2, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|set-config-epoch", 3, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|setslot", -4, OPERATOR | STALE | NO_ASYNC_LOADING).doc("", NOT_SUPPORTED), OnServer(cluster::refuse)),
    (Spec::new("cluster|slaves", 3, OPERATOR | STALE).doc("id", "Old name of REPLICAS"), OnServer(cluster::replicas)),
];

#[rustfmt::skip]
const SENTINEL: &[(Spec, Run)] = &[
    (Spec::container("sentinel").doc("", "Discovery for clients of Redis Sentinel"), OnServer(no_handler)),
    (Spec::new("sentinel|ckquorum", 3, DISCOVERY).doc("name", "Checks that most sites are reachable"), OnServer(sentinel::ckquorum)),
    (Spec::new("sentinel|get-master-addr-by-name", 3, DISCOVERY).doc("name", "Reads the master's address"), OnServer(sentinel::address)),
    (Spec::new("sentinel|get-primary-addr-by-name", 3, DISCOVERY).doc("name", "Valkey's name of GET-MASTER-ADDR-BY-NAME"), OnServer(sentinel::address)),
    (Spec::new("sentinel|master", 3, DISCOVERY).doc("name", "Describes the master"), OnServer(sentinel::master)),
    (Spec::new("sentinel|masters", 2, DISCOVERY).doc("", "Lists the master"), OnServer(sentinel::masters)),
    (Spec::new("sentinel|myid", 2, DISCOVERY).doc("", "Names this site"), OnServer(sentinel::myid)),
    (Spec::new("sentinel|primaries", 2, DISCOVERY).doc("", "Valkey's name of MASTERS"), OnServer(sentinel::masters)),
    (Spec::new("sentinel|primary", 3, DISCOVERY).doc("name", "Valkey's name of MASTER"), OnServer(sentinel::master)),
    (Spec::new("sentinel|replicas", 3, DISCOVERY).doc("name", "Lists the sites other than the master"), OnServer(sentinel::replicas)),
    (Spec::new("sentinel|sentinels", 3, DISCOVERY).doc("name", "Lists the other sites"), OnServer(sentinel::sentinels)),
    (Spec::new("sentinel|slaves", 3, DISCOVERY).doc("name", "Old name of REPLICAS"), OnServer(sentinel::replicas)),
    (Spec::new("sentinel|failover", -3, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::failover)),
    (Spec::new("sentinel|config", -4, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::refuse)),
    (Spec::new("sentinel|debug", -2, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::refuse)),
    (Spec::new("sentinel|flushconfig", 2, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::refuse)),
    (Spec::new("sentinel|info-cache", -3, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::refuse)),
    (Spec::new("sentinel|is-master-down-by-addr", 6, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::refuse)),
    (Spec::new("sentinel|monitor", 6, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::refuse)),
    (Spec::new("sentinel|pending-scripts", 2, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::refuse)),
    (Spec::new("sentinel|remove", 3, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::refuse)),
    (Spec::new("sentinel|reset", 3, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::refuse)),
    (Spec::new("sentinel|set", -5, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::refuse)),
    (Spec::new("sentinel|simulate-failure", -3, DISCOVERY).doc("", NOT_SUPPORTED), OnServer(sentinel::refuse)),
    (Spec::help("sentinel|help"), OnServer(|_, session, _| help("sentinel", session))),
];

#[rustfmt::skip]
const QUIPU: &[(Spec, Run)] = &[
    (Spec::new("quipu.token", -1, ANY_STATE).keys(1, -1, 1, INSPECTS).also_in(&["connection"])
        .doc("[key]", "Makes a token for the writes so far"), OnServer(|server, session, args| session.token(server, args))),
    (Spec::new("quipu.read-after", -3, ANY_STATE).keys(3, -1, 1, INSPECTS).also_in(&["connection"])
        .doc("token milliseconds [key]", "Waits for the writes of a token"), OnServer(|server, session, args| session.read_after(server, args))),
    (Spec::new("quipu.members", 1, ANY_STATE).doc("", "Lists the sites"), InRange(sites::members)),
    (Spec::new("quipu.races", -1, OPERATOR | ANY_STATE).doc("[RESET]", "Lists races between sites"), OnServer(races::races)),
    (Spec::new("quipu.lost", 1, OPERATOR | ANY_STATE | NO_SCRIPT).doc("", "Lists the lost units of stocks"), InRange(stocks::lost)),
    (Spec::new("quipu.reclaim", -1, ADMIN | ANY_STATE | NO_MULTI | NO_SCRIPT).also_in(&["write"]).doc("[DISCARD] [KEYS key...]", "Takes over the lost units of stocks"), InRange(stocks::reclaim)),
    (Spec::new("quipu.forget", 2, ANY_STATE).also_in(&["admin", "dangerous"]).doc("site", "Removes a site"), InRange(sites::forget)),
    (Spec::new("quipu.expel", 2, ANY_STATE).also_in(&["admin", "dangerous"]).doc("site", "Refuses the return of a forgotten site"), InRange(sites::expel)),
    (Spec::new("quipu.successor", 3, ANY_STATE).also_in(&["admin", "dangerous"]).doc("range address", "Names the server that takes over a range"), OnServer(sites::successor)),
    (Spec::new("quipu.hold", 3, OPERATOR | CONTROL).doc("expected ranges", "Changes the ranges of a server unless they have changed"), OnServer(config::replace_hold)),
    (Spec::new("quipu.rangesize", 3, ANY_STATE).also_in(&["admin", "dangerous"]).doc("range cursor", "Measures a range before a move"), OnServer(preflight::range_size)),
    (Spec::new("quipu.obstacles", 3, ANY_STATE).also_in(&["admin", "dangerous"]).doc("range role", "Lists what prevents the release of a range"), OnServer(preflight::obstacles)),
    (Spec::new("quipu.replay", -2, ADMIN | DENY_OOM | NO_SCRIPT | WRITE).only_in(&["admin", "dangerous"]).doc("", "Runs a command of a Redis"), InRange(replay::replay)),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn call(line: &str) -> Vec<&[u8]> {
        line.split([' ', '|']).map(str::as_bytes).collect()
    }

    #[test]
    fn every_command_is_found_under_its_own_name() {
        for (id, spec) in specs().enumerate() {
            let name = spec.name.to_uppercase();
            assert_eq!(find(&call(&name)).map(|found| found.id), Some(id), "{name}");
            assert_eq!(
                catalog().find(&call(&name)).map(|found| found.id),
                Some(id),
                "{name}"
            );
            assert!(!spec.summary.is_empty(), "{name}");
        }
    }

    #[test]
    fn an_unknown_subcommand_finds_its_container() {
        let name = |call: &[&[u8]]| find(call).map(|spec| spec.name);
        assert_eq!(name(&call("CLIENT no")), Some("client"));
        assert_eq!(name(&call("MEMORY no")), Some("memory"));
        assert_eq!(name(&call("GET list")), Some("get"));
        for unknown in [&b"client|list"[..], b"no", b"", &[b'a'; 100]] {
            assert_eq!(name(&[unknown]), None);
        }
    }

    #[test]
    fn passwords_are_secret() {
        for (line, secrets) in [
            ("AUTH sesame", &[1][..]),
            ("hello 3 AUTH default sesame", &[3, 4]),
            ("hello 3 SETNAME web AUTH default sesame", &[5, 6]),
            ("ACL SETUSER ann >sesame", &[2, 3]),
            ("CONFIG SET maxmemory 1 MasterAuth sesame timeout 0", &[5]),
            ("CONFIG SET requirpass sesame", &[3]),
            ("get auth", &[]),
        ] {
            let call = call(line);
            let spec = find(&call).unwrap();
            let found: Vec<_> = (0..call.len())
                .filter(|at| spec.is_secret(&call, *at))
                .collect();
            assert_eq!(found, secrets, "{line}");
        }
    }

    #[test]
    fn only_keys_can_be_reserved() {
        for (line, is_reserved) in [
            ("SET \0quipu v", true),
            ("SET k \0quipu", false),
            ("MSET k v \0quipu\x01k v", true),
            ("SINTERCARD 2 k \0quipu LIMIT 1", true),
            ("GEORADIUS k 0 0 1 km STORE \0quipu", true),
            ("EVAL return 1 \0quipu", true),
            ("EVAL return 0 \0quipu", false),
            ("XINFO STREAM \0quipu", true),
            ("WATCH k \0quipu", true),
            ("PUBLISH channel \0quipu", false),
        ] {
            let call = call(line);
            assert_eq!(
                find(&call).unwrap().has_reserved_key(&call),
                is_reserved,
                "{line:?}"
            );
        }
    }
}
