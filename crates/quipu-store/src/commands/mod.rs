//! The commands: names, number of arguments, and implementation.

mod bits;
mod blocking;
mod counters;
mod databases;
mod dump;
mod expiry;
mod failure;
mod geo;
mod glob;
mod hashes;
mod homes;
mod keys;
mod lcs;
mod lists;
mod names;
mod once;
mod positions;
mod random;
mod ranges;
mod replay;
mod scores;
mod scripts;
mod sets;
mod sketches;
mod sort;
mod sources;
mod stock;
mod streams;
mod strings;
mod unions;
mod usage;
mod uses;
mod windows;

use std::borrow::Cow;

pub use blocking::Wanted;
pub(crate) use failure::Failure;
pub use glob::fits;
pub use replay::{Call, FIELD_TTLS, PRODUCER_IDS, Translation, split_by_key};
pub use usage::wrong_number;

use crate::content::Content;
use crate::scalar::Shown;
use crate::types::{Kind, Typed};
use crate::{Output, Store};
use geo::Form::{Radius, RadiusByMember, Search, SearchStore};
use geo::{search, search_only};
use ranges::{By, count_range, range, remove_range};
use unions::Operation::{Difference, Intersection, Union};
use unions::{answer, keep};

/// The key in which a host keeps data that its sites share. Commands that go through all keys skip it.
pub const RESERVED: &[u8] = b"\0quipu";

/// Arguments without the command's name.
type Arguments<'a> = &'a [&'a [u8]];

type Test = fn(&Store, Arguments<'_>) -> bool;

type Run = fn(&mut Store, Arguments<'_>, &mut dyn Output) -> Result<(), Failure>;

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
    run: Run,
}

const ONE: (i32, i32, i32) = (1, 1, 1);
const TWO: (i32, i32, i32) = (1, 2, 1);
const ALL: (i32, i32, i32) = (1, -1, 1);
/// All arguments except the last.
const ALL_BUT_LAST: (i32, i32, i32) = (1, -2, 1);
const NO_KEYS: (i32, i32, i32) = (0, 0, 0);

const fn read(name: &'static str, arity: i32, keys: (i32, i32, i32), run: Run) -> Command {
    let (writes, grows, is_quick, pauses, peeks) = (false, false, false, false, false);
    Command { name, arity, writes, grows, keys, is_quick, pauses, peeks, event: None, home: None, run }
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
        self.home_if(|_, _| true)
    }

    /// Marks a command of which some calls run at the home.
    const fn home_if(self, test: Test) -> Self {
        Self { home: Some(test), ..self }
    }
}

/// All commands of the store, by name.
pub static COMMANDS: &[Command] = &[
    write("append", 3, ONE, strings::append).quick().event('$', "append"),
    read("bitcount", -2, ONE, bits::bitcount),
    write("bitfield", -2, ONE, bits::bitfield).event('$', "setbit"),
    read("bitfield_ro", -2, ONE, bits::bitfield_ro).quick(),
    write("bitop", -4, (2, -1, 1), bits::bitop).event('$', "set"),
    read("bitpos", -3, ONE, bits::bitpos),
    write("blmove", 6, TWO, blocking::blmove).event('l', "lpush").home().pauses(),
    write("blmpop", -5, NO_KEYS, blocking::blmpop).frees().event('l', "lpop").home().pauses(),
    write("blpop", -3, ALL_BUT_LAST, |store, args, out| blocking::pop(store, args, true, out))
        .frees()
        .event('l', "lpop")
        .home()
        .pauses(),
    write("brpop", -3, ALL_BUT_LAST, |store, args, out| blocking::pop(store, args, false, out))
        .frees()
        .event('l', "rpop")
        .home()
        .pauses(),
    write("brpoplpush", 4, TWO, blocking::brpoplpush).event('l', "lpush").home().pauses(),
    write("bzmpop", -5, NO_KEYS, blocking::bzmpop).frees().event('z', "zpopmin").home().pauses(),
    write("bzpopmax", -3, ALL_BUT_LAST, |store, args, out| blocking::zpop(store, args, true, out))
        .frees()
        .event('z', "zpopmax")
        .home()
        .pauses(),
    write("bzpopmin", -3, ALL_BUT_LAST, |store, args, out| blocking::zpop(store, args, false, out))
        .frees()
        .event('z', "zpopmin")
        .home()
        .pauses(),
    write("copy", -3, TWO, keys::copy).event('g', "copy_to"),
    read("dbsize", 1, NO_KEYS, databases::dbsize).quick(),
    write("decr", 2, ONE, counters::decr).quick().event('$', "incrby"),
    write("decrby", 3, ONE, counters::decrby).quick().event('$', "incrby"),
    write("del", -2, ALL, keys::del).frees(),
    read("dump", 2, ONE, dump::dump),
    write("eval", -3, NO_KEYS, scripts::eval).frees().home_if(scripts::can_write).pauses(),
    read("eval_ro", -3, NO_KEYS, scripts::eval_ro).pauses(),
    write("evalsha", -3, NO_KEYS, scripts::evalsha).frees().home_if(scripts::can_write).pauses(),
    read("evalsha_ro", -3, NO_KEYS, scripts::evalsha_ro).pauses(),
    read("exists", -2, ALL, keys::exists).peeks(),
    write("expire", -3, ONE, expiry::expire).frees().quick().home_if(is_claim),
    write("expireat", -3, ONE, expiry::expireat).frees().quick().home_if(is_claim),
    read("expiretime", 2, ONE, expiry::expiretime).quick().peeks(),
    write("fcall", -3, NO_KEYS, scripts::fcall).frees().home_if(scripts::can_function_write).pauses(),
    read("fcall_ro", -3, NO_KEYS, scripts::fcall_ro).pauses(),
    write("flushall", -1, NO_KEYS, databases::flushall).frees(),
    write("flushdb", -1, NO_KEYS, databases::flushdb).frees(),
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
    read("get", 2, ONE, strings::get).quick(),
    read("getbit", 3, ONE, bits::getbit).quick(),
    write("getdel", 2, ONE, strings::getdel).frees().quick().home(),
    write("getex", -2, ONE, strings::getex).frees().quick().home_if(is_claim),
    read("getrange", 4, ONE, strings::getrange),
    write("getset", 3, ONE, strings::getset).quick().event('$', "set"),
    write("hdel", -3, ONE, hashes::hdel).frees().event('h', "hdel"),
    read("hexists", 3, ONE, hashes::hexists).quick(),
    read("hget", 3, ONE, hashes::hget).quick(),
    read("hgetall", 2, ONE, hashes::hgetall),
    write("hincrby", 4, ONE, hashes::hincrby).quick().event('h', "hincrby"),
    write("hincrbyfloat", 4, ONE, hashes::hincrbyfloat).quick().event('h', "hincrbyfloat"),
    read("hkeys", 2, ONE, hashes::hkeys),
    read("hlen", 2, ONE, hashes::hlen).quick(),
    read("hmget", -3, ONE, hashes::hmget),
    write("hmset", -4, ONE, hashes::hmset).event('h', "hset"),
    read("hrandfield", -2, ONE, hashes::hrandfield),
    read("hscan", -3, ONE, hashes::hscan),
    write("hset", -4, ONE, hashes::hset).event('h', "hset"),
    write("hsetnx", 4, ONE, hashes::hsetnx).quick().event('h', "hset").home(),
    read("hstrlen", 3, ONE, hashes::hstrlen).quick(),
    read("hvals", 2, ONE, hashes::hvals),
    write("incr", 2, ONE, counters::incr).quick().event('$', "incrby"),
    write("incrby", 3, ONE, counters::incrby).quick().event('$', "incrby"),
    write("incrbyfloat", 3, ONE, counters::incrbyfloat).quick().event('$', "incrbyfloat"),
    read("keys", 2, NO_KEYS, keys::keys),
    read("lcs", -3, TWO, lcs::lcs),
    read("lindex", 3, ONE, lists::lindex),
    write("linsert", 5, ONE, lists::linsert).event('l', "linsert"),
    read("llen", 2, ONE, lists::llen).quick(),
    write("lmove", 5, TWO, lists::lmove).event('l', "lpush").home(),
    write("lmpop", -4, NO_KEYS, lists::lmpop).frees().event('l', "lpop").home(),
    write("lpop", -2, ONE, |store, args, out| lists::pop(store, args, true, out))
        .frees()
        .event('l', "lpop")
        .home(),
    read("lpos", -3, ONE, lists::lpos),
    write("lpush", -3, ONE, |store, args, out| lists::push(store, args, true, false, out))
        .quick()
        .event('l', "lpush"),
    write("lpushx", -3, ONE, |store, args, out| lists::push(store, args, true, true, out))
        .quick()
        .event('l', "lpush"),
    read("lrange", 4, ONE, lists::lrange),
    write("lrem", 4, ONE, lists::lrem).frees().event('l', "lrem"),
    write("lset", 4, ONE, lists::lset).event('l', "lset"),
    write("ltrim", 4, ONE, lists::ltrim).frees().event('l', "ltrim"),
    read("memory", -2, (2, 2, 1), keys::memory).peeks(),
    read("mget", -2, ALL, strings::mget),
    write("move", 3, ONE, databases::move_key).frees().quick().event('g', "move_from"),
    write("mset", -3, (1, -1, 2), strings::mset).event('$', "set"),
    write("msetnx", -3, (1, -1, 2), strings::msetnx).event('$', "set").home(),
    read("object", -2, (2, 2, 1), keys::object).peeks(),
    write("persist", 2, ONE, expiry::persist).frees().quick().home_if(is_claim),
    write("pexpire", -3, ONE, expiry::pexpire).frees().quick().home_if(is_claim),
    write("pexpireat", -3, ONE, expiry::pexpireat).frees().quick().home_if(is_claim),
    read("pexpiretime", 2, ONE, expiry::pexpiretime).quick().peeks(),
    write("pfadd", -2, ONE, sketches::pfadd).event('$', "pfadd"),
    read("pfcount", -2, ALL, sketches::pfcount),
    write("pfmerge", -2, ALL, sketches::pfmerge).event('$', "pfadd"),
    write("psetex", 4, ONE, strings::psetex).quick().event('$', "set"),
    read("pttl", 2, ONE, expiry::pttl).quick().peeks(),
    read("quipu.explain", 2, ONE, keys::explain).peeks(),
    read("quipu.fence", 2, ONE, homes::fence).quick().home(),
    write("quipu.from", -2, ONE, sources::from).quick().event('$', "set").home(),
    write("quipu.home", -1, ONE, homes::home).frees().home_if(homes::moves),
    write("quipu.incrby", 5, ONE, once::incrby).quick().event('$', "incrby"),
    write("quipu.stock", -2, (2, 2, 1), stock::stock).quick().event('h', "hincrby").pauses(),
    write("quipu.window", -2, (2, 2, 1), windows::window).event('h', "hincrby"),
    read("randomkey", 1, NO_KEYS, keys::randomkey),
    write("rename", 3, TWO, keys::rename).frees().event('g', "rename_to").home(),
    write("renamenx", 3, TWO, keys::renamenx).frees().event('g', "rename_to").home(),
    write("restore", -4, ONE, dump::restore).event('g', "restore"),
    write("rpop", -2, ONE, |store, args, out| lists::pop(store, args, false, out))
        .frees()
        .event('l', "rpop")
        .home(),
    write("rpoplpush", 3, TWO, lists::rpoplpush).event('l', "lpush").home(),
    write("rpush", -3, ONE, |store, args, out| lists::push(store, args, false, false, out))
        .quick()
        .event('l', "rpush"),
    write("rpushx", -3, ONE, |store, args, out| lists::push(store, args, false, true, out))
        .quick()
        .event('l', "rpush"),
    write("sadd", -3, ONE, sets::sadd).event('s', "sadd"),
    read("scan", -2, NO_KEYS, keys::scan),
    read("scard", 2, ONE, sets::scard).quick(),
    read("sdiff", -2, ALL, sets::sdiff),
    write("sdiffstore", -3, ALL, sets::sdiffstore).event('s', "sdiffstore"),
    write("set", -3, ONE, strings::set).quick().event('$', "set").home_if(strings::is_claim),
    write("setbit", 4, ONE, bits::setbit).event('$', "setbit"),
    write("setex", 4, ONE, strings::setex).quick().event('$', "set"),
    write("setnx", 3, ONE, strings::setnx).quick().event('$', "set").home(),
    write("setrange", 4, ONE, strings::setrange).event('$', "setrange"),
    read("sinter", -2, ALL, sets::sinter),
    read("sintercard", -3, NO_KEYS, sets::sintercard),
    write("sinterstore", -3, ALL, sets::sinterstore).event('s', "sinterstore"),
    read("sismember", 3, ONE, sets::sismember).quick(),
    read("smembers", 2, ONE, sets::smembers),
    read("smismember", -3, ONE, sets::smismember),
    write("smove", 4, TWO, sets::smove).frees().event('s', "sadd"),
    write("sort", -2, ONE, sort::sort).event('l', "sortstore"),
    read("sort_ro", -2, ONE, sort::sort_ro),
    write("spop", -2, ONE, sets::spop).frees().event('s', "spop").home(),
    read("srandmember", -2, ONE, sets::srandmember),
    write("srem", -3, ONE, sets::srem).frees().event('s', "srem"),
    read("sscan", -3, ONE, sets::sscan),
    read("strlen", 2, ONE, strings::strlen).quick(),
    read("substr", 4, ONE, strings::getrange),
    read("sunion", -2, ALL, sets::sunion),
    write("sunionstore", -3, ALL, sets::sunionstore).event('s', "sunionstore"),
    write("swapdb", 3, NO_KEYS, databases::swapdb).frees().quick(),
    read("touch", -2, ALL, keys::exists),
    read("ttl", 2, ONE, expiry::ttl).quick().peeks(),
    read("type", 2, ONE, keys::type_of).quick().peeks(),
    write("unlink", -2, ALL, keys::del).frees(),
    write("xack", -4, ONE, streams::groups::xack).frees().quick().event('-', ""),
    write("xadd", -5, ONE, streams::xadd).quick().event('t', "xadd"),
    write("xautoclaim", -6, ONE, streams::claims::xautoclaim).frees().quick().event('-', "").home(),
    write("xclaim", -6, ONE, streams::claims::xclaim).frees().quick().event('-', "").home(),
    write("xdel", -3, ONE, streams::xdel).frees().quick().event('t', "xdel"),
    write("xgroup", -2, (2, 2, 1), streams::groups::xgroup).event('-', "").home(),
    read("xinfo", -2, (2, 2, 1), streams::info::xinfo),
    read("xlen", 2, ONE, streams::xlen).quick(),
    read("xpending", -3, ONE, streams::groups::xpending),
    read("xrange", -4, ONE, |store, args, out| streams::xrange(store, args, false, out)),
    read("xread", -4, NO_KEYS, streams::reading::xread).pauses(),
    write("xreadgroup", -7, NO_KEYS, streams::groups::xreadgroup).frees().event('-', "").home().pauses(),
    read("xrevrange", -4, ONE, |store, args, out| streams::xrange(store, args, true, out)),
    write("xsetid", -3, ONE, streams::xsetid).quick().event('t', "xsetid"),
    write("xtrim", -4, ONE, streams::xtrim).frees().event('t', "xtrim"),
    write("zadd", -4, ONE, scores::zadd).event('z', "zadd"),
    read("zcard", 2, ONE, scores::zcard).quick(),
    read("zcount", 4, ONE, |store, args, out| count_range(store, args, By::Score, out)).quick(),
    read("zdiff", -3, NO_KEYS, |store, args, out| answer(store, "zdiff", args, Difference, out)),
    write("zdiffstore", -4, ONE, |store, args, out| keep(store, "zdiffstore", args, Difference, out))
        .event('z', "zdiffstore"),
    write("zincrby", 4, ONE, scores::zincrby).quick().event('z', "zincr"),
    read("zinter", -3, NO_KEYS, |store, args, out| answer(store, "zinter", args, Intersection, out)),
    read("zintercard", -3, NO_KEYS, unions::zintercard),
    write("zinterstore", -4, ONE, |store, args, out| keep(store, "zinterstore", args, Intersection, out))
        .event('z', "zinterstore"),
    read("zlexcount", 4, ONE, |store, args, out| count_range(store, args, By::Name, out)).quick(),
    write("zmpop", -4, NO_KEYS, scores::zmpop).frees().event('z', "zpopmin").home(),
    read("zmscore", -3, ONE, scores::zmscore),
    write("zpopmax", -2, ONE, scores::zpopmax).frees().event('z', "zpopmax").home(),
    write("zpopmin", -2, ONE, scores::zpopmin).frees().event('z', "zpopmin").home(),
    read("zrandmember", -2, ONE, scores::zrandmember),
    read("zrange", -4, ONE, |store, args, out| range(store, args, None, out)),
    read("zrangebylex", -4, ONE, |store, args, out| range(store, args, Some((By::Name, false)), out)),
    read("zrangebyscore", -4, ONE, |store, args, out| range(store, args, Some((By::Score, false)), out)),
    write("zrangestore", -5, TWO, ranges::zrangestore).event('z', "zrangestore"),
    read("zrank", 3, ONE, scores::zrank).quick(),
    write("zrem", -3, ONE, scores::zrem).frees().event('z', "zrem"),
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
    read("zrevrank", 3, ONE, scores::zrevrank).quick(),
    read("zscan", -3, ONE, scores::zscan),
    read("zscore", 3, ONE, scores::zscore).quick(),
    read("zunion", -3, NO_KEYS, |store, args, out| answer(store, "zunion", args, Union, out)),
    write("zunionstore", -4, ONE, |store, args, out| keep(store, "zunionstore", args, Union, out))
        .event('z', "zunionstore"),
];

impl Command {
    /// Returns true if this call runs at the home of its keys.
    #[inline]
    pub fn runs_at_home(&self, store: &Store, arguments: &[&[u8]]) -> bool {
        self.home.is_some_and(|test| test(store, arguments))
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

impl Store {
    /// Executes one command and writes the reply. `args[0]` is the command's name.
    ///
    /// Errors are replies with the text that Redis uses. A command that fails changes nothing.
    pub fn execute(&mut self, args: &[&[u8]], out: &mut dyn Output) {
        let Some((name, arguments)) = args.split_first() else { return };
        match Command::find(name) {
            None => out.error(&Failure::unknown_command(name, arguments).to_string()),
            Some(command) => self.run(command, arguments, out),
        }
    }

    /// Executes a command that [`Command::find`] returned.
    pub fn run(&mut self, command: &Command, arguments: &[&[u8]], out: &mut dyn Output) {
        if !command.takes(arguments.len() + 1) {
            out.error(&Failure::wrong_number(command.name).to_string());
            return;
        }
        // A script has the names of its client's database.
        let result = if self.databases.current == 0 || command.is_script() {
            self.run_here(command, arguments, out)
        } else {
            let mut arguments = arguments.to_vec();
            let names: Vec<_> =
                command.keys_in(&arguments).map(|at| (at, self.name_of(arguments[at]))).collect();
            for (at, name) in &names {
                arguments[*at] = name;
            }
            self.run_here(command, &arguments, out)
        };
        if let Err(failure) = result {
            out.error(&failure.to_string());
        }
    }

    /// Returns the content of a key. Fails if readers see another kind.
    fn of_kind(&self, key: &[u8], kind: Kind) -> Result<Option<Content<'_>>, Failure> {
        match self.get(key) {
            Some(content) if content.kind() != Some(kind) => Err(Failure::WRONG_TYPE),
            content => Ok(content),
        }
    }

    /// Returns the content of a key that readers see as type `T`. Fails if they see another type.
    fn part<T: Typed>(&self, key: &[u8]) -> Result<Option<&T>, Failure> {
        let content = self.of_kind(key, T::KIND)?;
        Ok(content.and_then(Content::part))
    }

    pub(crate) fn string(&self, key: &[u8]) -> Result<Option<Cow<'_, [u8]>>, Failure> {
        let content = self.of_kind(key, Kind::String)?;
        Ok(content.and_then(|content| match content.shown(&self.incarnations) {
            Shown::Bytes(bytes) => Some(Cow::Borrowed(bytes)),
            Shown::Text(bytes) => Some(Cow::Owned(bytes)),
            other => other.to_bytes().map(|bytes| Cow::Owned(bytes.into_owned())),
        }))
    }
}

/// Returns true if a home has decided the string under the first key.
fn is_claim(store: &Store, arguments: Arguments<'_>) -> bool {
    arguments.first().is_some_and(|key| store.is_claim(&store.name_of(key)))
}

/// Parses an integer.
fn integer(text: &[u8]) -> Result<i64, Failure> {
    crate::number::parse_integer(text).ok_or(Failure::NOT_INTEGER)
}

/// Returns true if the argument is this argument. Case is ignored.
pub(crate) const fn is(argument: &[u8], arg: &str) -> bool {
    argument.eq_ignore_ascii_case(arg.as_bytes())
}

fn ok_or_null(value: Option<&[u8]>, out: &mut dyn Output) {
    match value {
        Some(value) => out.bulk(value),
        None => out.null(),
    }
}
