//! The table of commands: the facts about each one, and its handler.
//!
//! - `names.rs`: the search by name. `positions.rs`: the keys among the arguments. `blocking.rs`: commands that wait.
//! - `usage.rs`: the ways to call Quipu's own commands. `call.rs`: calling a handler.
//!
//! Imports: `database`, `generic`, `keyspace`, `protocol`, `store`, `types`.

mod blocking;
mod call;
mod names;
mod positions;
mod usage;

use crate::database::Database;
use crate::generic::{databases, dump, expiry, homes, keys, sort};
use crate::protocol::{Arguments, Output, Result};
use crate::store::Store;
use crate::store::scripts::{ScriptKind, ScriptSource};
use crate::types::counter::commands as counter;
use crate::types::counter::commands::{once, sources, windows};
use crate::types::hash::commands as hash;
use crate::types::hll::commands as hll;
use crate::types::list::commands as list;
use crate::types::set::commands as set;
use crate::types::stock::commands as stock;
use crate::types::stream::commands as stream;
use crate::types::string::commands as string;
use crate::types::string::commands::{bits, lcs};
use crate::types::zset::commands as zset;
use crate::types::zset::commands::geo::Form::{Radius, RadiusByMember, Search, SearchStore};
use crate::types::zset::commands::geo::{search, search_only};
use crate::types::zset::commands::ranges::{By, count_range, range, remove_range};
use crate::types::zset::commands::unions::Operation::{Difference, Intersection, Union};
use crate::types::zset::commands::unions::{answer, keep};
use crate::types::zset::commands::{geo, ranges, unions};
pub use usage::wrong_number;

type Test = fn(&Store, Database, Arguments<'_>) -> bool;

type Run = fn(&mut Store, Arguments<'_>, &mut dyn Output) -> Result;

type RunIn = fn(&mut Store, Database, Arguments<'_>, &mut dyn Output) -> Result;

/// The implementation of a command. The keys among its arguments have their stored names.
enum Handler {
    /// A function that uses only the keys among its arguments.
    Keys(Run),
    /// A function that also finds keys by itself, in the database of its client.
    Database(RunIn),
    /// A script. It calls commands, so [`run`](crate::run) executes it.
    Script(ScriptKind),
}

/// A command and its properties.
#[expect(clippy::struct_excessive_bools, reason = "they do not depend on each other")]
pub struct Command {
    /// The name in lower case.
    pub name: &'static str,
    /// Number of arguments, including the name. A negative value is the minimum, negated.
    pub arity: i32,
    /// True if the command can change the content.
    pub writes: bool,
    /// True if the command can need more memory. It is refused when memory is full.
    pub grows: bool,
    /// The positions of the first and last key (negative: from the end) and the step between keys. Zeros if there are
    /// no keys.
    pub keys: (i32, i32, i32),
    /// True if the command takes constant time, apart from the length of a string.
    pub is_quick: bool,
    /// True if a host must not simply execute the command: it runs a script, or [waits](Command::waits).
    pub pauses: bool,
    /// True if the command only asks about a key, which does not count as a use of it.
    pub peeks: bool,
    /// The class and the name of the keyspace event that a change by the command causes. Commands that only remove keys or
    /// change expiries have none of their own. The class `-` stands for no event.
    pub event: Option<(char, &'static str)>,
    /// Says whether a call of the command runs at the home of its keys. Without it, the command runs at every site.
    home: Option<Test>,
    handler: Handler,
}

const ONE: (i32, i32, i32) = (1, 1, 1);
const TWO: (i32, i32, i32) = (1, 2, 1);
const ALL: (i32, i32, i32) = (1, -1, 1);
/// All arguments except the last.
const ALL_BUT_LAST: (i32, i32, i32) = (1, -2, 1);
const NO_KEYS: (i32, i32, i32) = (0, 0, 0);

const fn command(name: &'static str, arity: i32, keys: (i32, i32, i32), handler: Handler) -> Command {
    let (writes, grows, is_quick, pauses, peeks) = (false, false, false, false, false);
    Command { name, arity, writes, grows, keys, is_quick, pauses, peeks, event: None, home: None, handler }
}

const fn read(name: &'static str, arity: i32, keys: (i32, i32, i32), run: Run) -> Command {
    command(name, arity, keys, Handler::Keys(run))
}

const fn read_in(name: &'static str, arity: i32, keys: (i32, i32, i32), run: RunIn) -> Command {
    command(name, arity, keys, Handler::Database(run))
}

const fn write_in(name: &'static str, arity: i32, keys: (i32, i32, i32), run: RunIn) -> Command {
    Command { writes: true, grows: true, ..read_in(name, arity, keys, run) }
}

const fn script(name: &'static str, source: ScriptSource, is_read_only: bool) -> Command {
    let handler = Handler::Script(ScriptKind { source, is_read_only });
    Command { writes: !is_read_only, ..command(name, -3, NO_KEYS, handler) }.pauses()
}

const fn write(name: &'static str, arity: i32, keys: (i32, i32, i32), run: Run) -> Command {
    Command { writes: true, grows: true, ..read(name, arity, keys, run) }
}

impl Command {
    /// Marks a command that writes and is allowed when memory is full, as in Redis.
    const fn frees(self) -> Self {
        Self { grows: false, ..self }
    }

    const fn quick(self) -> Self {
        Self { is_quick: true, ..self }
    }

    const fn pauses(self) -> Self {
        Self { pauses: true, ..self }
    }

    const fn peeks(self) -> Self {
        Self { peeks: true, ..self }
    }

    const fn event(self, class: char, name: &'static str) -> Self {
        Self { event: Some((class, name)), ..self }
    }

    /// Marks a command that runs at the home: it hands something out, says who was first, or decides in steps.
    const fn home(self) -> Self {
        self.home_if(|_, _, _| true)
    }

    /// Marks a command of which some calls run at the home.
    const fn home_if(self, test: Test) -> Self {
        Self { home: Some(test), ..self }
    }
}

/// All commands of the store, by name.
pub static COMMANDS: &[Command] = &[
    write("append", 3, ONE, string::append).quick().event('$', "append"),
    read("bitcount", -2, ONE, bits::bitcount),
    write("bitfield", -2, ONE, bits::bitfield).event('$', "setbit"),
    read("bitfield_ro", -2, ONE, bits::bitfield_ro).quick(),
    write("bitop", -4, (2, -1, 1), bits::bitop).event('$', "set"),
    read("bitpos", -3, ONE, bits::bitpos),
    write("blmove", 6, TWO, list::blmove).event('l', "lpush").home().pauses(),
    write("blmpop", -5, NO_KEYS, list::blmpop).frees().event('l', "lpop").home().pauses(),
    write("blpop", -3, ALL_BUT_LAST, |store, args, out| list::blocking_pop(store, args, true, out))
        .frees()
        .event('l', "lpop")
        .home()
        .pauses(),
    write("brpop", -3, ALL_BUT_LAST, |store, args, out| list::blocking_pop(store, args, false, out))
        .frees()
        .event('l', "rpop")
        .home()
        .pauses(),
    write("brpoplpush", 4, TWO, list::brpoplpush).event('l', "lpush").home().pauses(),
    write("bzmpop", -5, NO_KEYS, zset::bzmpop).frees().event('z', "zpopmin").home().pauses(),
    write("bzpopmax", -3, ALL_BUT_LAST, |store, args, out| zset::blocking_pop(store, args, true, out))
        .frees()
        .event('z', "zpopmax")
        .home()
        .pauses(),
    write("bzpopmin", -3, ALL_BUT_LAST, |store, args, out| zset::blocking_pop(store, args, false, out))
        .frees()
        .event('z', "zpopmin")
        .home()
        .pauses(),
    write("copy", -3, TWO, keys::copy).event('g', "copy_to"),
    read_in("dbsize", 1, NO_KEYS, databases::dbsize).quick(),
    write("decr", 2, ONE, counter::decr).quick().event('$', "incrby"),
    write("decrby", 3, ONE, counter::decrby).quick().event('$', "incrby"),
    write("del", -2, ALL, keys::del).frees(),
    read("dump", 2, ONE, dump::dump),
    script("eval", ScriptSource::Text, false).home_if(can_write),
    script("eval_ro", ScriptSource::Text, true),
    script("evalsha", ScriptSource::Hash, false).home_if(can_write),
    script("evalsha_ro", ScriptSource::Hash, true),
    read("exists", -2, ALL, keys::exists).peeks(),
    write("expire", -3, ONE, expiry::expire).frees().quick().home_if(is_claim),
    write("expireat", -3, ONE, expiry::expireat).frees().quick().home_if(is_claim),
    read("expiretime", 2, ONE, expiry::expiretime).quick().peeks(),
    script("fcall", ScriptSource::Function, false).home_if(can_function_write),
    script("fcall_ro", ScriptSource::Function, true),
    write("flushall", -1, NO_KEYS, databases::flushall).frees(),
    write_in("flushdb", -1, NO_KEYS, databases::flushdb).frees(),
    write("geoadd", -5, ONE, geo::geoadd).event('z', "zadd"),
    read("geodist", -4, ONE, geo::geodist),
    read("geohash", -2, ONE, geo::geohash),
    read("geopos", -2, ONE, geo::geopos),
    write("georadius", -6, ONE, |store, args, out| search(store, args, Radius, out))
        .event('z', "georadiusstore"),
    read("georadius_ro", -6, ONE, |store, args, out| search_only(store, args, Radius, out)),
    write("georadiusbymember", -5, ONE, |store, args, out| search(store, args, RadiusByMember, out))
        .event('z', "georadiusstore"),
    read("georadiusbymember_ro", -5, ONE, |store, args, out| search_only(store, args, RadiusByMember, out)),
    read("geosearch", -7, ONE, |store, args, out| search_only(store, args, Search, out)),
    write("geosearchstore", -8, TWO, |store, args, out| search(store, args, SearchStore, out))
        .event('z', "geosearchstore"),
    read("get", 2, ONE, string::get).quick(),
    read("getbit", 3, ONE, bits::getbit).quick(),
    write("getdel", 2, ONE, string::getdel).frees().quick().home(),
    write("getex", -2, ONE, string::getex).frees().quick().home_if(is_claim),
    read("getrange", 4, ONE, string::getrange),
    write("getset", 3, ONE, string::getset).quick().event('$', "set"),
    write("hdel", -3, ONE, hash::hdel).frees().event('h', "hdel"),
    read("hexists", 3, ONE, hash::hexists).quick(),
    read("hget", 3, ONE, hash::hget).quick(),
    read("hgetall", 2, ONE, hash::hgetall),
    write("hincrby", 4, ONE, hash::hincrby).quick().event('h', "hincrby"),
    write("hincrbyfloat", 4, ONE, hash::hincrbyfloat).quick().event('h', "hincrbyfloat"),
    read("hkeys", 2, ONE, hash::hkeys),
    read("hlen", 2, ONE, hash::hlen).quick(),
    read("hmget", -3, ONE, hash::hmget),
    write("hmset", -4, ONE, hash::hmset).event('h', "hset"),
    read("hrandfield", -2, ONE, hash::hrandfield),
    read("hscan", -3, ONE, hash::hscan),
    write("hset", -4, ONE, hash::hset).event('h', "hset"),
    write("hsetnx", 4, ONE, hash::hsetnx).quick().event('h', "hset").home(),
    read("hstrlen", 3, ONE, hash::hstrlen).quick(),
    read("hvals", 2, ONE, hash::hvals),
    write("incr", 2, ONE, counter::incr).quick().event('$', "incrby"),
    write("incrby", 3, ONE, counter::incrby).quick().event('$', "incrby"),
    write("incrbyfloat", 3, ONE, counter::incrbyfloat).quick().event('$', "incrbyfloat"),
    read_in("keys", 2, NO_KEYS, keys::keys),
    read("lcs", -3, TWO, lcs::lcs),
    read("lindex", 3, ONE, list::lindex),
    write("linsert", 5, ONE, list::linsert).event('l', "linsert"),
    read("llen", 2, ONE, list::llen).quick(),
    write("lmove", 5, TWO, list::lmove).event('l', "lpush").home(),
    write("lmpop", -4, NO_KEYS, list::lmpop).frees().event('l', "lpop").home(),
    write("lpop", -2, ONE, |store, args, out| list::pop(store, args, true, out))
        .frees()
        .event('l', "lpop")
        .home(),
    read("lpos", -3, ONE, list::lpos),
    write("lpush", -3, ONE, |store, args, out| list::push(store, args, true, false, out))
        .quick()
        .event('l', "lpush"),
    write("lpushx", -3, ONE, |store, args, out| list::push(store, args, true, true, out))
        .quick()
        .event('l', "lpush"),
    read("lrange", 4, ONE, list::lrange),
    write("lrem", 4, ONE, list::lrem).frees().event('l', "lrem"),
    write("lset", 4, ONE, list::lset).event('l', "lset"),
    write("ltrim", 4, ONE, list::ltrim).frees().event('l', "ltrim"),
    read("memory", -2, (2, 2, 1), keys::memory).peeks(),
    read("mget", -2, ALL, string::mget),
    write("move", 3, ONE, databases::move_key).frees().quick().event('g', "move_from"),
    write("mset", -3, (1, -1, 2), string::mset).event('$', "set"),
    write("msetnx", -3, (1, -1, 2), string::msetnx).event('$', "set").home(),
    read("object", -2, (2, 2, 1), keys::object).peeks(),
    write("persist", 2, ONE, expiry::persist).frees().quick().home_if(is_claim),
    write("pexpire", -3, ONE, expiry::pexpire).frees().quick().home_if(is_claim),
    write("pexpireat", -3, ONE, expiry::pexpireat).frees().quick().home_if(is_claim),
    read("pexpiretime", 2, ONE, expiry::pexpiretime).quick().peeks(),
    write("pfadd", -2, ONE, hll::pfadd).event('$', "pfadd"),
    read("pfcount", -2, ALL, hll::pfcount),
    write("pfmerge", -2, ALL, hll::pfmerge).event('$', "pfadd"),
    write("psetex", 4, ONE, string::psetex).quick().event('$', "set"),
    read("pttl", 2, ONE, expiry::pttl).quick().peeks(),
    read("quipu.explain", 2, ONE, keys::explain).peeks(),
    read("quipu.fence", 2, ONE, homes::fence).quick().home(),
    write("quipu.from", -2, ONE, sources::from).quick().event('$', "set").home(),
    write("quipu.home", -1, ONE, homes::home).frees().home_if(homes::moves),
    write("quipu.incrby", 5, ONE, once::incrby).quick().event('$', "incrby"),
    write("quipu.stock", -2, (2, 2, 1), stock::stock).quick().event('h', "hincrby").pauses(),
    write("quipu.window", -2, (2, 2, 1), windows::window).event('h', "hincrby"),
    read_in("randomkey", 1, NO_KEYS, keys::randomkey),
    write("rename", 3, TWO, keys::rename).frees().event('g', "rename_to").home(),
    write("renamenx", 3, TWO, keys::renamenx).frees().event('g', "rename_to").home(),
    write("restore", -4, ONE, dump::restore).event('g', "restore"),
    write("rpop", -2, ONE, |store, args, out| list::pop(store, args, false, out))
        .frees()
        .event('l', "rpop")
        .home(),
    write("rpoplpush", 3, TWO, list::rpoplpush).event('l', "lpush").home(),
    write("rpush", -3, ONE, |store, args, out| list::push(store, args, false, false, out))
        .quick()
        .event('l', "rpush"),
    write("rpushx", -3, ONE, |store, args, out| list::push(store, args, false, true, out))
        .quick()
        .event('l', "rpush"),
    write("sadd", -3, ONE, set::sadd).event('s', "sadd"),
    read_in("scan", -2, NO_KEYS, keys::scan),
    read("scard", 2, ONE, set::scard).quick(),
    read("sdiff", -2, ALL, set::sdiff),
    write("sdiffstore", -3, ALL, set::sdiffstore).event('s', "sdiffstore"),
    write("set", -3, ONE, string::set).quick().event('$', "set").home_if(string::is_claim),
    write("setbit", 4, ONE, bits::setbit).event('$', "setbit"),
    write("setex", 4, ONE, string::setex).quick().event('$', "set"),
    write("setnx", 3, ONE, string::setnx).quick().event('$', "set").home(),
    write("setrange", 4, ONE, string::setrange).event('$', "setrange"),
    read("sinter", -2, ALL, set::sinter),
    read("sintercard", -3, NO_KEYS, set::sintercard),
    write("sinterstore", -3, ALL, set::sinterstore).event('s', "sinterstore"),
    read("sismember", 3, ONE, set::sismember).quick(),
    read("smembers", 2, ONE, set::smembers),
    read("smismember", -3, ONE, set::smismember),
    write("smove", 4, TWO, set::smove).frees().event('s', "sadd"),
    write_in("sort", -2, ONE, sort::sort).event('l', "sortstore"),
    read_in("sort_ro", -2, ONE, sort::sort_ro),
    write("spop", -2, ONE, set::spop).frees().event('s', "spop").home(),
    read("srandmember", -2, ONE, set::srandmember),
    write("srem", -3, ONE, set::srem).frees().event('s', "srem"),
    read("sscan", -3, ONE, set::sscan),
    read("strlen", 2, ONE, string::strlen).quick(),
    read("substr", 4, ONE, string::getrange),
    read("sunion", -2, ALL, set::sunion),
    write("sunionstore", -3, ALL, set::sunionstore).event('s', "sunionstore"),
    write("swapdb", 3, NO_KEYS, databases::swapdb).frees().quick(),
    read("touch", -2, ALL, keys::exists),
    read("ttl", 2, ONE, expiry::ttl).quick().peeks(),
    read("type", 2, ONE, keys::type_of).quick().peeks(),
    write("unlink", -2, ALL, keys::del).frees(),
    write("xack", -4, ONE, stream::groups::xack).frees().quick().event('-', ""),
    write("xadd", -5, ONE, stream::xadd).quick().event('t', "xadd"),
    write("xautoclaim", -6, ONE, stream::claims::xautoclaim).frees().quick().event('-', "").home(),
    write("xclaim", -6, ONE, stream::claims::xclaim).frees().quick().event('-', "").home(),
    write("xdel", -3, ONE, stream::xdel).frees().quick().event('t', "xdel"),
    write("xgroup", -2, (2, 2, 1), stream::groups::xgroup).event('-', "").home(),
    read("xinfo", -2, (2, 2, 1), stream::info::xinfo),
    read("xlen", 2, ONE, stream::xlen).quick(),
    read("xpending", -3, ONE, stream::groups::xpending),
    read("xrange", -4, ONE, |store, args, out| stream::xrange(store, args, false, out)),
    read("xread", -4, NO_KEYS, stream::reading::xread).pauses(),
    write("xreadgroup", -7, NO_KEYS, stream::groups::xreadgroup).frees().event('-', "").home().pauses(),
    read("xrevrange", -4, ONE, |store, args, out| stream::xrange(store, args, true, out)),
    write("xsetid", -3, ONE, stream::xsetid).quick().event('t', "xsetid"),
    write("xtrim", -4, ONE, stream::xtrim).frees().event('t', "xtrim"),
    write("zadd", -4, ONE, zset::zadd).event('z', "zadd"),
    read("zcard", 2, ONE, zset::zcard).quick(),
    read("zcount", 4, ONE, |store, args, out| count_range(store, args, By::Score, out)).quick(),
    read("zdiff", -3, NO_KEYS, |store, args, out| answer(store, "zdiff", args, Difference, out)),
    write("zdiffstore", -4, ONE, |store, args, out| keep(store, "zdiffstore", args, Difference, out))
        .event('z', "zdiffstore"),
    write("zincrby", 4, ONE, zset::zincrby).quick().event('z', "zincr"),
    read("zinter", -3, NO_KEYS, |store, args, out| answer(store, "zinter", args, Intersection, out)),
    read("zintercard", -3, NO_KEYS, unions::zintercard),
    write("zinterstore", -4, ONE, |store, args, out| keep(store, "zinterstore", args, Intersection, out))
        .event('z', "zinterstore"),
    read("zlexcount", 4, ONE, |store, args, out| count_range(store, args, By::Name, out)).quick(),
    write("zmpop", -4, NO_KEYS, zset::zmpop).frees().event('z', "zpopmin").home(),
    read("zmscore", -3, ONE, zset::zmscore),
    write("zpopmax", -2, ONE, zset::zpopmax).frees().event('z', "zpopmax").home(),
    write("zpopmin", -2, ONE, zset::zpopmin).frees().event('z', "zpopmin").home(),
    read("zrandmember", -2, ONE, zset::zrandmember),
    read("zrange", -4, ONE, |store, args, out| range(store, args, None, out)),
    read("zrangebylex", -4, ONE, |store, args, out| range(store, args, Some((By::Name, false)), out)),
    read("zrangebyscore", -4, ONE, |store, args, out| range(store, args, Some((By::Score, false)), out)),
    write("zrangestore", -5, TWO, ranges::zrangestore).event('z', "zrangestore"),
    read("zrank", 3, ONE, zset::zrank).quick(),
    write("zrem", -3, ONE, zset::zrem).frees().event('z', "zrem"),
    write("zremrangebylex", 4, ONE, |store, args, out| remove_range(store, args, By::Name, out))
        .frees()
        .event('z', "zremrangebylex"),
    write("zremrangebyrank", 4, ONE, |store, args, out| remove_range(store, args, By::Rank, out))
        .frees()
        .event('z', "zremrangebyrank"),
    write("zremrangebyscore", 4, ONE, |store, args, out| remove_range(store, args, By::Score, out))
        .frees()
        .event('z', "zremrangebyscore"),
    read("zrevrange", -4, ONE, |store, args, out| range(store, args, Some((By::Rank, true)), out)),
    read("zrevrangebylex", -4, ONE, |store, args, out| range(store, args, Some((By::Name, true)), out)),
    read("zrevrangebyscore", -4, ONE, |store, args, out| range(store, args, Some((By::Score, true)), out)),
    read("zrevrank", 3, ONE, zset::zrevrank).quick(),
    read("zscan", -3, ONE, zset::zscan),
    read("zscore", 3, ONE, zset::zscore).quick(),
    read("zunion", -3, NO_KEYS, |store, args, out| answer(store, "zunion", args, Union, out)),
    write("zunionstore", -4, ONE, |store, args, out| keep(store, "zunionstore", args, Union, out))
        .event('z', "zunionstore"),
];

impl Command {
    /// Returns true if this call runs at the home of its keys.
    #[inline]
    pub fn needs_home(&self, store: &Store, database: Database, arguments: &[&[u8]]) -> bool {
        self.home.is_some_and(|test| test(store, database, arguments))
    }

    /// Returns true if the command runs a script.
    #[inline]
    pub const fn is_script(&self) -> bool {
        self.script().is_some()
    }

    /// Returns the kind of script that the command runs.
    pub(crate) const fn script(&self) -> Option<ScriptKind> {
        if let Handler::Script(kind) = self.handler { Some(kind) } else { None }
    }

    /// Returns true if some calls run at the home of their keys.
    pub const fn has_home(&self) -> bool {
        self.home.is_some()
    }

    /// Returns true if the command can be called with this many arguments, including the name.
    #[inline]
    pub fn takes(&self, args: usize) -> bool {
        takes(self.arity, args)
    }
}

/// Returns true if a command with this [arity](Command::arity) can be called with this many arguments.
#[inline]
pub fn takes(arity: i32, args: usize) -> bool {
    let least = arity.unsigned_abs() as usize;
    if arity < 0 { args >= least } else { args == least }
}

/// Returns true if a home has decided the string under the first key.
fn is_claim(store: &Store, database: Database, arguments: Arguments<'_>) -> bool {
    arguments.first().is_some_and(|key| store.is_claim(&database.name_of(key)))
}

/// Returns true unless the script says that it only reads.
fn can_write(store: &Store, _: Database, arguments: Arguments<'_>) -> bool {
    arguments.first().is_none_or(|script| !store.script_flags(ScriptSource::Text, script).is_reader())
}

/// Returns true unless the function says that it only reads.
fn can_function_write(store: &Store, _: Database, arguments: Arguments<'_>) -> bool {
    arguments.first().is_none_or(|name| !store.script_flags(ScriptSource::Function, name).is_reader())
}
