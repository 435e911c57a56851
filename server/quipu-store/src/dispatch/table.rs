//! The commands of the store. A new command is one entry here, and one function.
//!
//! An entry begins with name, arity and flags. [`Spec`]'s methods add keys, routing and docs.

use super::call::Handler::{self, InDatabase, Nothing, OnKeys};
use super::flag::{
    BEGINS_BATCH, BY_POSITION, CONFIGURES, CONSTANT, DENY_OOM, FAST, Flags, MAY_REPLICATE,
    MOVES_HOME, NO_MANDATORY_KEYS, NO_SCRIPT, NO_TOUCH, PLAIN_READ, READ, SELECTS, SKIP_MONITOR,
    STALE, TOUCH, WRITE,
};
use super::key_spec::KeySearch::{Counted, Keyword, Streams, Unknown};
use super::key_spec::{
    CREATES, DELETES, INSERTS, INSPECTS, MODIFIES, NOT_KEY, READS, REPLACES, REWRITES, TAKES,
    UNLINKS, UPDATES,
};
use super::lookup::{CommandTable, Section, count_commands, write_help};
use super::options::{self, has_passed, is_decided};
use super::spec::Blocking::{ConsumerGroup, List, SortedSet, Stock, Stream};
use super::spec::Routing::{All, ByCursor, CountKeys, ListKeys, Random};
use super::spec::{CommandGroup as Group, CommandSpec as Spec};
use crate::commands::counter::{once, windows};
use crate::commands::generic::{databases, dump, expiry, homes, keys, sort};
use crate::commands::hash::expiry as field_expiry;
use crate::commands::state::orders;
use crate::commands::stream::{claims, deletion, groups, info, reading};
use crate::commands::string::{bits, conditions, lcs};
use crate::commands::zset::geo::SearchCommand::{Radius, RadiusByMember, Search, SearchStore};
use crate::commands::zset::geo::{search, search_only};
use crate::commands::zset::ranges::{By, count_range, range, remove_range};
use crate::commands::zset::unions::Operation::{Difference, Intersection, Union};
use crate::commands::zset::unions::{reply_with_result, store_result};
use crate::commands::zset::{geo, ranges, unions};
use crate::commands::{
    counter, hash, hll, list, set, state, stock, stream, string, transaction, zset,
};
use crate::protocol::{ErrorReply, MILLIS, MILLIS_AT, Output, Result, SECONDS, SECONDS_AT};
use crate::script::state::ScriptSource::{Function, Hash, Text};

static TABLE: CommandTable<Handler, { count_commands(SECTIONS) }> = CommandTable::new(SECTIONS, 0);

/// The store's commands and subcommands. Their ids are their indexes.
pub static COMMANDS: &[Spec] = TABLE.specs();

impl Spec {
    /// Returns the store's command or subcommand of a call. An unknown subcommand finds its container.
    #[inline]
    pub fn find(call: &[impl AsRef<[u8]>]) -> Option<&'static Self> {
        TABLE.find(call)
    }

    /// Returns true if the store implements the command, and false if the server does.
    #[inline]
    pub const fn is_store(&self) -> bool {
        self.id < const { count_commands(SECTIONS) }
    }

    #[inline]
    pub(super) fn handler(&self) -> Handler {
        TABLE.handler(self).unwrap_or(Nothing)
    }
}

/// Replies to the subcommand `HELP` of a container.
fn help(container: &str, out: &mut dyn Output) -> Result {
    let container = Spec::find(&[container]).ok_or(ErrorReply::MISUSE)?;
    write_help(container, COMMANDS.iter(), out);
    Ok(())
}

/// A write that can need more memory.
const GROW: Flags = WRITE | DENY_OOM;
/// The flags of a read whose reply depends on neither the clock nor the site.
const PLAIN: Flags = READ | PLAIN_READ;
/// A command that Redis flags as fast, and that takes constant time for each argument.
const QUICK: Flags = FAST | CONSTANT;
/// The flags of all commands that run a script.
const SCRIPT: Flags = NO_SCRIPT | STALE | SKIP_MONITOR | NO_MANDATORY_KEYS;

const SECTIONS: &[Section<'_, Handler>] = &[
    (Group::new("string", &["string"]), STRINGS),
    (Group::new("bitmap", &["bitmap"]), BITMAPS),
    (Group::new("set", &["set"]), SETS),
    (Group::new("hash", &["hash"]), HASHES),
    (Group::new("list", &["list"]), LISTS),
    (Group::new("sorted-set", &["sortedset"]), SORTED_SETS),
    (Group::new("stream", &["stream"]), STREAMS),
    (Group::new("geo", &["geo"]), GEO),
    (Group::new("hyperloglog", &["hyperloglog"]), HYPERLOGLOG),
    (Group::new("scripting", &["scripting"]), SCRIPTS),
    (Group::new("generic", &["keyspace"]), KEYS),
    (Group::new("server", &[]), MEMORY),
    (Group::QUIPU, QUIPU),
];

#[rustfmt::skip]
const STRINGS: &[(Spec, Handler)] = &[
    (Spec::new("get", 2, PLAIN | QUICK).key(1, READS).doc("key", "Reads a string"), OnKeys(string::get)),
    (Spec::new("set", -3, GROW | CONSTANT).variable_key(MODIFIES, options::set_access).home_if(string::is_decision).home_from(3)
        .hands_out_if(options::has_get).restricted(options::check_set)
        .doc("key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET] [EX seconds | PX ms | EXAT time | PXAT time-ms | KEEPTTL]", "Writes a string"), OnKeys(string::set)),
    (Spec::new("getset", 3, GROW | QUICK).key(1, MODIFIES).home().hands_out_if(|_| true)
        .doc("key value", "Replaces a string and returns the old one"), OnKeys(string::getset)),
    (Spec::new("getdel", 2, WRITE | QUICK).key(1, TAKES).home().hands_out_if(|_| true).doc("key", "Reads and deletes a string"), OnKeys(string::getdel)),
    (Spec::new("delex", -2, WRITE | FAST).variable_key(DELETES, options::delex_access).home_if(|_, _, args| args.len() > 1)
        .doc("key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]", "Deletes a key if a condition holds"), OnKeys(conditions::delex)),
    (Spec::new("delifeq", 3, WRITE | QUICK).key(1, UNLINKS).home().doc("key value", "Deletes a string if it has this value"), OnKeys(conditions::delifeq)),
    (Spec::new("digest", 2, PLAIN | FAST).key(1, READS).doc("key", "Hashes a string, for IFDEQ and IFDNE"), OnKeys(conditions::digest)),
    (Spec::new("getex", -2, WRITE | QUICK).key(1, MODIFIES).home_if(is_decided)
        .doc("key [EX seconds | PX ms | EXAT time | PXAT time-ms | PERSIST]", "Reads a string and sets its TTL"), OnKeys(string::getex)),
    (Spec::new("mget", -2, PLAIN | FAST).keys(1, -1, 1, READS).doc("key...", "Reads several strings"), OnKeys(string::mget)),
    (Spec::new("mset", -3, GROW).keys(1, -1, 2, REPLACES).doc("(key value)...", "Writes several strings"), OnKeys(string::mset)),
    (Spec::new("msetnx", -3, GROW).keys(1, -1, 2, CREATES).home().doc("(key value)...", "Writes strings if all keys are new"), OnKeys(string::msetnx)),
    (Spec::new("setnx", 3, GROW | QUICK).key(1, CREATES).home().doc("key value", "Writes a string if the key is new"), OnKeys(string::setnx)),
    (Spec::new("setex", 4, GROW | CONSTANT).key(1, REPLACES).doc("key seconds value", "Writes a string with a TTL"), OnKeys(|store, args, out| string::setex(store, args, SECONDS, "setex", out))),
    (Spec::new("psetex", 4, GROW | CONSTANT).key(1, REPLACES).doc("key ms value", "Writes a string with a TTL"), OnKeys(|store, args, out| string::setex(store, args, MILLIS, "psetex", out))),
    (Spec::new("append", 3, GROW | QUICK).key(1, INSERTS).restricted(options::check_edit).doc("key value", "Extends a string"), OnKeys(string::append)),
    (Spec::new("strlen", 2, PLAIN | QUICK).key(1, INSPECTS).doc("key", "Counts a string's bytes"), OnKeys(string::strlen)),
    (Spec::new("getrange", 4, PLAIN).key(1, READS).doc("key start end", "Reads part of a string"), OnKeys(string::getrange)),
    (Spec::new("substr", 4, PLAIN).key(1, READS).doc("key start end", "Old name of GETRANGE"), OnKeys(string::getrange)),
    (Spec::new("setrange", 4, GROW).key(1, UPDATES).restricted(options::check_edit).doc("key offset value", "Overwrites part of a string"), OnKeys(string::setrange)),
    (Spec::new("incr", 2, GROW | QUICK).key(1, MODIFIES).keeps_data().doc("key", "Adds 1 to a counter"), OnKeys(counter::incr)),
    (Spec::new("decr", 2, GROW | QUICK).key(1, MODIFIES).keeps_data().doc("key", "Subtracts 1 from a counter"), OnKeys(counter::decr)),
    (Spec::new("incrby", 3, GROW | QUICK).key(1, MODIFIES).keeps_data().doc("key n", "Adds to a counter"), OnKeys(counter::incrby)),
    (Spec::new("decrby", 3, GROW | QUICK).key(1, MODIFIES).keeps_data().doc("key n", "Subtracts from a counter"), OnKeys(counter::decrby)),
    (Spec::new("incrbyfloat", 3, GROW | QUICK).key(1, MODIFIES).keeps_data().doc("key n", "Adds a decimal to a counter"), OnKeys(counter::incrbyfloat)),
    (Spec::new("lcs", -3, PLAIN).keys(1, 2, 1, READS).doc("key key [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]", "Finds a common subsequence"), OnKeys(lcs::lcs)),
];

#[rustfmt::skip]
const BITMAPS: &[(Spec, Handler)] = &[
    (Spec::new("setbit", 4, GROW).key(1, MODIFIES).keeps_data_if(|args| args[2] == b"1").doc("key offset bit", "Writes one bit"), OnKeys(bits::setbit)),
    (Spec::new("getbit", 3, PLAIN | QUICK).key(1, READS).doc("key offset", "Reads one bit"), OnKeys(bits::getbit)),
    (Spec::new("bitcount", -2, PLAIN).key(1, READS).doc("key [start end [BYTE|BIT]]", "Counts the 1 bits"), OnKeys(bits::bitcount)),
    (Spec::new("bitpos", -3, PLAIN).key(1, READS).doc("key bit [start [end [BYTE|BIT]]]", "Finds the first 0 or 1"), OnKeys(bits::bitpos)),
    (Spec::new("bitop", -4, GROW).key(2, REPLACES).keys(3, -1, 1, READS).doc("AND|OR|XOR|NOT destination key...", "Combines bitmaps"), OnKeys(bits::bitop)),
    (Spec::new("bitfield", -2, GROW).variable_key(MODIFIES, options::bitfield_access).restricted(options::check_bitfield)
        .doc("key [GET type offset | SET type offset value | INCRBY type offset n | OVERFLOW WRAP|SAT|FAIL]...", "Reads and writes packed integers"), OnKeys(bits::bitfield)),
    (Spec::new("bitfield_ro", -2, PLAIN | QUICK).key(1, READS).doc("key [GET type offset]...", "Reads packed integers"), OnKeys(bits::bitfield_ro)),
];

#[rustfmt::skip]
const SETS: &[(Spec, Handler)] = &[
    (Spec::new("sadd", -3, GROW | FAST).key(1, INSERTS).doc("key member...", "Adds members"), OnKeys(set::sadd)),
    (Spec::new("srem", -3, WRITE | FAST).key(1, DELETES).doc("key member...", "Removes members"), OnKeys(set::srem)),
    (Spec::new("sismember", 3, PLAIN | QUICK).key(1, INSPECTS).doc("key member", "Tests for a member"), OnKeys(set::sismember)),
    (Spec::new("smismember", -3, PLAIN | FAST).key(1, READS).doc("key member...", "Tests for several members"), OnKeys(set::smismember)),
    (Spec::new("smembers", 2, PLAIN).key(1, READS).doc("key", "Lists all members"), OnKeys(set::smembers)),
    (Spec::new("scard", 2, PLAIN | QUICK).key(1, INSPECTS).doc("key", "Counts the members"), OnKeys(set::scard)),
    (Spec::new("spop", -2, WRITE | FAST).key(1, TAKES).pops(|_| "SADD").doc("key [count]", "Takes random members"), OnKeys(set::spop)),
    (Spec::new("srandmember", -2, PLAIN).key(1, READS).doc("key [count]", "Samples members"), OnKeys(set::srandmember)),
    (Spec::new("smove", 4, WRITE | FAST).key(1, TAKES).key(2, INSERTS)
        .doc("source destination member", "Transfers a member"), OnKeys(set::smove)),
    (Spec::new("sinter", -2, PLAIN).keys(1, -1, 1, READS).doc("key...", "Lists the intersection"), OnKeys(|store, args, out| set::reply_with_set(&set::intersection(store, args)?, out))),
    (Spec::new("sunion", -2, PLAIN).keys(1, -1, 1, READS).doc("key...", "Lists the union"), OnKeys(|store, args, out| set::reply_with_set(&set::union(store, args)?, out))),
    (Spec::new("sdiff", -2, PLAIN).keys(1, -1, 1, READS).doc("key...", "Lists the difference"), OnKeys(|store, args, out| set::reply_with_set(&set::difference(store, args)?, out))),
    (Spec::new("sinterstore", -3, GROW).key(1, UPDATES).keys(2, -1, 1, READS)
        .doc("destination key...", "Stores the intersection"), OnKeys(|store, args, out| set::store_result(store, args, set::intersection, "sinterstore", out))),
    (Spec::new("sunionstore", -3, GROW).key(1, REPLACES).keys(2, -1, 1, READS).doc("destination key...", "Stores the union"), OnKeys(|store, args, out| set::store_result(store, args, set::union, "sunionstore", out))),
    (Spec::new("sdiffstore", -3, GROW).key(1, REPLACES).keys(2, -1, 1, READS)
        .doc("destination key...", "Stores the difference"), OnKeys(|store, args, out| set::store_result(store, args, set::difference, "sdiffstore", out))),
    (Spec::new("sintercard", -3, PLAIN).search(Counted(1), READS).doc("numkeys key... [LIMIT limit]", "Counts the intersection"), OnKeys(set::sintercard)),
    (Spec::new("sscan", -3, READ).key(1, READS).doc("key cursor [MATCH pattern] [COUNT count]", "Pages through the members"), OnKeys(set::sscan)),
];

#[rustfmt::skip]
const HASHES: &[(Spec, Handler)] = &[
    (Spec::new("hset", -4, GROW | FAST).key(1, UPDATES).doc("key (field value)...", "Writes fields"), OnKeys(hash::hset)),
    (Spec::new("hmset", -4, GROW | FAST).key(1, UPDATES).doc("key (field value)...", "Old form of HSET"), OnKeys(hash::hmset)),
    (Spec::new("hsetnx", 4, GROW | QUICK).key(1, INSERTS).home().doc("key field value", "Writes a field if it is new"), OnKeys(hash::hsetnx)),
    (Spec::new("hget", 3, PLAIN | QUICK).key(1, READS).doc("key field", "Reads a field"), OnKeys(hash::hget)),
    (Spec::new("hmget", -3, PLAIN | FAST).key(1, READS).doc("key field...", "Reads several fields"), OnKeys(hash::hmget)),
    (Spec::new("hgetall", 2, PLAIN).key(1, READS).doc("key", "Lists fields with values"), OnKeys(hash::hgetall)),
    (Spec::new("hdel", -3, WRITE | FAST).key(1, DELETES).doc("key field...", "Removes fields"), OnKeys(hash::hdel)),
    (Spec::new("hlen", 2, PLAIN | QUICK).key(1, INSPECTS).doc("key", "Counts the fields"), OnKeys(hash::hlen)),
    (Spec::new("hkeys", 2, PLAIN).key(1, READS).doc("key", "Lists the field names"), OnKeys(hash::hkeys)),
    (Spec::new("hvals", 2, PLAIN).key(1, READS).doc("key", "Lists the values"), OnKeys(hash::hvals)),
    (Spec::new("hexists", 3, PLAIN | QUICK).key(1, INSPECTS).doc("key field", "Tests for a field"), OnKeys(hash::hexists)),
    (Spec::new("hincrby", 4, GROW | QUICK).key(1, MODIFIES).keeps_data().doc("key field n", "Adds to a field"), OnKeys(hash::hincrby)),
    (Spec::new("hincrbyfloat", 4, GROW | QUICK).key(1, MODIFIES).keeps_data().doc("key field n", "Adds a decimal to a field"), OnKeys(hash::hincrbyfloat)),
    (Spec::new("hscan", -3, READ).key(1, READS).doc("key cursor [MATCH pattern] [COUNT count]", "Pages through the fields"), OnKeys(hash::hscan)),
    (Spec::new("hstrlen", 3, PLAIN | QUICK).key(1, INSPECTS).doc("key field", "Counts a value's bytes"), OnKeys(hash::hstrlen)),
    (Spec::new("hrandfield", -2, PLAIN).key(1, READS).doc("key [count [WITHVALUES]]", "Samples fields"), OnKeys(hash::hrandfield)),
    (Spec::new("hexpire", -6, WRITE | FAST).key(1, UPDATES).keeps_data().removes_if(|now, args| has_passed(now, args, SECONDS))
        .doc("key seconds [NX|XX|GT|LT] FIELDS count field...", "Sets the TTL of fields"),
        OnKeys(|store, args, out| field_expiry::hexpire(store, args, SECONDS, "hexpire", out))),
    (Spec::new("hpexpire", -6, WRITE | FAST).key(1, UPDATES).keeps_data().removes_if(|now, args| has_passed(now, args, MILLIS))
        .doc("key ms [NX|XX|GT|LT] FIELDS count field...", "Sets the TTL of fields"),
        OnKeys(|store, args, out| field_expiry::hexpire(store, args, MILLIS, "hpexpire", out))),
    (Spec::new("hexpireat", -6, WRITE | FAST).key(1, UPDATES).keeps_data().removes_if(|now, args| has_passed(now, args, SECONDS_AT))
        .doc("key time [NX|XX|GT|LT] FIELDS count field...", "Sets the expiry of fields"),
        OnKeys(|store, args, out| field_expiry::hexpire(store, args, SECONDS_AT, "hexpireat", out))),
    (Spec::new("hpexpireat", -6, WRITE | FAST).key(1, UPDATES).keeps_data().removes_if(|now, args| has_passed(now, args, MILLIS_AT))
        .doc("key time-ms [NX|XX|GT|LT] FIELDS count field...", "Sets the expiry of fields"),
        OnKeys(|store, args, out| field_expiry::hexpire(store, args, MILLIS_AT, "hpexpireat", out))),
    (Spec::new("httl", -5, READ | FAST).key(1, READS).doc("key FIELDS count field...", "Reads TTLs of fields in seconds"),
        OnKeys(|store, args, out| field_expiry::httl(store, args, SECONDS, out))),
    (Spec::new("hpttl", -5, READ | FAST).key(1, READS).doc("key FIELDS count field...", "Reads TTLs of fields in ms"),
        OnKeys(|store, args, out| field_expiry::httl(store, args, MILLIS, out))),
    (Spec::new("hexpiretime", -5, PLAIN | FAST).key(1, READS).doc("key FIELDS count field...", "Reads expiries of fields in seconds"),
        OnKeys(|store, args, out| field_expiry::httl(store, args, SECONDS_AT, out))),
    (Spec::new("hpexpiretime", -5, PLAIN | FAST).key(1, READS).doc("key FIELDS count field...", "Reads expiries of fields in ms"),
        OnKeys(|store, args, out| field_expiry::httl(store, args, MILLIS_AT, out))),
    (Spec::new("hpersist", -5, WRITE | FAST).key(1, UPDATES).keeps_data().doc("key FIELDS count field...", "Removes the TTL of fields"), OnKeys(field_expiry::hpersist)),
    (Spec::new("hgetdel", -5, WRITE | FAST).key(1, TAKES).home().hands_out_if(|_| true)
        .doc("key FIELDS count field...", "Reads and removes fields"), OnKeys(field_expiry::hgetdel)),
    (Spec::new("hgetex", -5, WRITE | FAST).key(1, MODIFIES)
        .doc("key [EX seconds | PX ms | EXAT time | PXAT time-ms | PERSIST] FIELDS count field...", "Reads fields and sets their TTL"), OnKeys(field_expiry::hgetex)),
    (Spec::new("hsetex", -6, GROW | FAST).key(1, UPDATES).home_if(options::has_fnx).restricted(options::check_hsetex)
        .doc("key [FNX|FXX] [EX seconds | PX ms | EXAT time | PXAT time-ms | KEEPTTL] FIELDS count (field value)...", "Writes fields with a TTL"), OnKeys(field_expiry::hsetex)),
];

#[rustfmt::skip]
const LISTS: &[(Spec, Handler)] = &[
    (Spec::new("lpush", -3, GROW | QUICK).key(1, INSERTS)
        .doc("key element...", "Adds at the head"), OnKeys(|store, args, out| list::push(store, args, true, false, out))),
    (Spec::new("rpush", -3, GROW | QUICK).key(1, INSERTS)
        .doc("key element...", "Adds at the tail"), OnKeys(|store, args, out| list::push(store, args, false, false, out))),
    (Spec::new("lpushx", -3, GROW | QUICK).key(1, INSERTS)
        .doc("key element...", "LPUSH if the list exists"), OnKeys(|store, args, out| list::push(store, args, true, true, out))),
    (Spec::new("rpushx", -3, GROW | QUICK).key(1, INSERTS)
        .doc("key element...", "RPUSH if the list exists"), OnKeys(|store, args, out| list::push(store, args, false, true, out))),
    (Spec::new("lpop", -2, WRITE | FAST | BY_POSITION).key(1, TAKES).pops(|_| "LPUSH")
        .doc("key [count]", "Takes from the head"), OnKeys(|store, args, out| list::pop(store, args, true, out))),
    (Spec::new("rpop", -2, WRITE | FAST | BY_POSITION).key(1, TAKES).pops(|_| "RPUSH")
        .doc("key [count]", "Takes from the tail"), OnKeys(|store, args, out| list::pop(store, args, false, out))),
    (Spec::new("lmpop", -4, WRITE).search(Counted(1), TAKES).pops(options::push_at_end)
        .doc("numkeys key... LEFT|RIGHT [COUNT count]", "Takes from one of several lists"), OnKeys(list::lmpop)),
    (Spec::new("llen", 2, PLAIN | QUICK).key(1, INSPECTS).doc("key", "Counts the elements"), OnKeys(list::llen)),
    (Spec::new("lrange", 4, PLAIN | SELECTS).key(1, READS).doc("key start stop", "Reads a range"), OnKeys(list::lrange)),
    (Spec::new("lindex", 3, PLAIN | SELECTS).key(1, READS).doc("key index", "Reads one element"), OnKeys(list::lindex)),
    (Spec::new("lpos", -3, PLAIN).key(1, READS).doc("key element [RANK rank] [COUNT count] [MAXLEN length]", "Finds an element"), OnKeys(list::lpos)),
    (Spec::new("lset", 4, GROW | BY_POSITION).key(1, UPDATES).doc("key index element", "Replaces one element"), OnKeys(list::lset)),
    (Spec::new("linsert", 5, GROW).key(1, INSERTS).doc("key BEFORE|AFTER pivot element", "Adds next to an element"), OnKeys(list::linsert)),
    (Spec::new("lrem", 4, WRITE).key(1, DELETES).doc("key count element", "Removes equal elements"), OnKeys(list::lrem)),
    (Spec::new("ltrim", 4, WRITE | BY_POSITION).key(1, DELETES).doc("key start stop", "Keeps only a range"), OnKeys(list::ltrim)),
    (Spec::new("lmove", 5, GROW | BY_POSITION).key(1, TAKES).key(2, INSERTS).home().moves(options::pop_at_source).hands_out_if(|_| true)
        .doc("source destination LEFT|RIGHT LEFT|RIGHT", "Transfers an element"), OnKeys(list::lmove)),
    (Spec::new("rpoplpush", 3, GROW | BY_POSITION).key(1, TAKES).key(2, INSERTS).home().moves(|_| "RPOP").hands_out_if(|_| true)
        .doc("source destination", "LMOVE from tail to head"), OnKeys(list::rpoplpush)),
    (Spec::new("blpop", -3, WRITE | NO_SCRIPT).keys(1, -2, 1, TAKES).pops(|_| "LPUSH").blocks(List)
        .doc("key... timeout", "Blocking LPOP"), OnKeys(|store, args, out| list::blocking_pop(store, args, true, out))),
    (Spec::new("brpop", -3, WRITE | NO_SCRIPT).keys(1, -2, 1, TAKES).pops(|_| "RPUSH").blocks(List)
        .doc("key... timeout", "Blocking RPOP"), OnKeys(|store, args, out| list::blocking_pop(store, args, false, out))),
    (Spec::new("blmpop", -5, WRITE).search(Counted(2), TAKES).pops(options::push_at_end).blocks(List)
        .doc("timeout numkeys key... LEFT|RIGHT [COUNT count]", "Blocking LMPOP"), OnKeys(list::blmpop)),
    (Spec::new("blmove", 6, GROW | NO_SCRIPT).key(1, TAKES).key(2, INSERTS).home().blocks(List).hands_out_if(|_| true)
        .doc("source destination LEFT|RIGHT LEFT|RIGHT timeout", "Blocking LMOVE"), OnKeys(list::blmove)),
    (Spec::new("brpoplpush", 4, GROW | NO_SCRIPT).key(1, TAKES).key(2, INSERTS).home().blocks(List).hands_out_if(|_| true).doc("source destination timeout", "Blocking RPOPLPUSH"), OnKeys(list::brpoplpush)),
];

#[rustfmt::skip]
const SORTED_SETS: &[(Spec, Handler)] = &[
    (Spec::new("zadd", -4, GROW | FAST).key(1, UPDATES).keeps_data_if(options::has_incr)
        .doc("key [NX|XX] [GT|LT] [CH] [INCR] (score member)...", "Writes scores"), OnKeys(zset::zadd)),
    (Spec::new("zincrby", 4, GROW | QUICK).key(1, MODIFIES).keeps_data().doc("key n member", "Adds to a score"), OnKeys(zset::zincrby)),
    (Spec::new("zrem", -3, WRITE | FAST).key(1, DELETES).doc("key member...", "Removes members"), OnKeys(zset::zrem)),
    (Spec::new("zcard", 2, PLAIN | QUICK).key(1, INSPECTS).doc("key", "Counts the members"), OnKeys(zset::zcard)),
    (Spec::new("zscore", 3, PLAIN | QUICK).key(1, READS).doc("key member", "Reads a score"), OnKeys(zset::zscore)),
    (Spec::new("zmscore", -3, PLAIN | FAST).key(1, READS).doc("key member...", "Reads several scores"), OnKeys(zset::zmscore)),
    (Spec::new("zrank", -3, PLAIN | QUICK).key(1, READS).doc("key member [WITHSCORE]", "Finds a rank, lowest first"), OnKeys(|store, args, out| zset::zrank(store, args, false, out))),
    (Spec::new("zrevrank", -3, PLAIN | QUICK).key(1, READS).doc("key member [WITHSCORE]", "Finds a rank, highest first"), OnKeys(|store, args, out| zset::zrank(store, args, true, out))),
    (Spec::new("zcount", 4, PLAIN | QUICK).key(1, READS).doc("key min max", "Counts a range of scores"), OnKeys(|store, args, out| count_range(store, args, By::Score, out))),
    (Spec::new("zlexcount", 4, PLAIN | QUICK).key(1, READS).doc("key min max", "Counts a range of names"), OnKeys(|store, args, out| count_range(store, args, By::Name, out))),
    (Spec::new("zrange", -4, PLAIN | SELECTS).key(1, READS)
        .doc("key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]", "Reads a range"), OnKeys(|store, args, out| range(store, args, None, out))),
    (Spec::new("zrangestore", -5, GROW | SELECTS).key(1, REPLACES).key(2, READS)
        .doc("destination source start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count]", "Stores a range"), OnKeys(ranges::zrangestore)),
    (Spec::new("zrevrange", -4, PLAIN | SELECTS).key(1, READS)
        .doc("key start stop [WITHSCORES]", "ZRANGE with REV"), OnKeys(|store, args, out| range(store, args, Some((By::Rank, true)), out))),
    (Spec::new("zrangebyscore", -4, PLAIN | SELECTS).key(1, READS)
        .doc("key min max [WITHSCORES] [LIMIT offset count]", "ZRANGE with BYSCORE"), OnKeys(|store, args, out| range(store, args, Some((By::Score, false)), out))),
    (Spec::new("zrevrangebyscore", -4, PLAIN | SELECTS).key(1, READS)
        .doc("key max min [WITHSCORES] [LIMIT offset count]", "ZRANGE with BYSCORE REV"), OnKeys(|store, args, out| range(store, args, Some((By::Score, true)), out))),
    (Spec::new("zrangebylex", -4, PLAIN | SELECTS).key(1, READS)
        .doc("key min max [LIMIT offset count]", "ZRANGE with BYLEX"), OnKeys(|store, args, out| range(store, args, Some((By::Name, false)), out))),
    (Spec::new("zrevrangebylex", -4, PLAIN | SELECTS).key(1, READS)
        .doc("key max min [LIMIT offset count]", "ZRANGE with BYLEX REV"), OnKeys(|store, args, out| range(store, args, Some((By::Name, true)), out))),
    (Spec::new("zremrangebyrank", 4, WRITE | BY_POSITION).key(1, DELETES)
        .doc("key start stop", "Removes a range of ranks"), OnKeys(|store, args, out| remove_range(store, args, By::Rank, out))),
    (Spec::new("zremrangebyscore", 4, WRITE).key(1, DELETES)
        .doc("key min max", "Removes a range of scores"), OnKeys(|store, args, out| remove_range(store, args, By::Score, out))),
    (Spec::new("zremrangebylex", 4, WRITE).key(1, DELETES)
        .doc("key min max", "Removes a range of names"), OnKeys(|store, args, out| remove_range(store, args, By::Name, out))),
    (Spec::new("zpopmin", -2, WRITE | FAST | BY_POSITION).key(1, TAKES).pops(|_| "ZADD").doc("key [count]", "Takes the lowest members"), OnKeys(|store, args, out| zset::pop(store, args, false, out))),
    (Spec::new("zpopmax", -2, WRITE | FAST | BY_POSITION).key(1, TAKES).pops(|_| "ZADD").doc("key [count]", "Takes the highest members"), OnKeys(|store, args, out| zset::pop(store, args, true, out))),
    (Spec::new("zmpop", -4, WRITE).search(Counted(1), TAKES).pops(|_| "ZADD")
        .doc("numkeys key... MIN|MAX [COUNT count]", "Takes from one of several sorted sets"), OnKeys(zset::zmpop)),
    (Spec::new("bzpopmin", -3, WRITE | NO_SCRIPT | FAST).keys(1, -2, 1, TAKES).pops(|_| "ZADD").blocks(SortedSet)
        .doc("key... timeout", "Blocking ZPOPMIN"), OnKeys(|store, args, out| zset::blocking_pop(store, args, false, out))),
    (Spec::new("bzpopmax", -3, WRITE | NO_SCRIPT | FAST).keys(1, -2, 1, TAKES).pops(|_| "ZADD").blocks(SortedSet)
        .doc("key... timeout", "Blocking ZPOPMAX"), OnKeys(|store, args, out| zset::blocking_pop(store, args, true, out))),
    (Spec::new("bzmpop", -5, WRITE).search(Counted(2), TAKES).pops(|_| "ZADD").blocks(SortedSet)
        .doc("timeout numkeys key... MIN|MAX [COUNT count]", "Blocking ZMPOP"), OnKeys(zset::bzmpop)),
    (Spec::new("zunion", -3, PLAIN).search(Counted(1), READS)
        .doc("numkeys key... [WEIGHTS weight...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]", "Lists the union"), OnKeys(|store, args, out| reply_with_result(store, "zunion", args, Union, out))),
    (Spec::new("zinter", -3, PLAIN).search(Counted(1), READS)
        .doc("numkeys key... [WEIGHTS weight...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]", "Lists the intersection"), OnKeys(|store, args, out| reply_with_result(store, "zinter", args, Intersection, out))),
    (Spec::new("zdiff", -3, PLAIN).search(Counted(1), READS)
        .doc("numkeys key... [WITHSCORES]", "Lists the difference"), OnKeys(|store, args, out| reply_with_result(store, "zdiff", args, Difference, out))),
    (Spec::new("zunionstore", -4, GROW).key(1, REPLACES).search(Counted(2), READS)
        .doc("destination numkeys key... [WEIGHTS weight...] [AGGREGATE SUM|MIN|MAX]", "Stores the union"), OnKeys(|store, args, out| store_result(store, "zunionstore", args, Union, out))),
    (Spec::new("zinterstore", -4, GROW).key(1, REPLACES).search(Counted(2), READS)
        .doc("destination numkeys key... [WEIGHTS weight...] [AGGREGATE SUM|MIN|MAX]", "Stores the intersection"), OnKeys(|store, args, out| store_result(store, "zinterstore", args, Intersection, out))),
    (Spec::new("zdiffstore", -4, GROW).key(1, REPLACES).search(Counted(2), READS)
        .doc("destination numkeys key...", "Stores the difference"), OnKeys(|store, args, out| store_result(store, "zdiffstore", args, Difference, out))),
    (Spec::new("zintercard", -3, PLAIN).search(Counted(1), READS).doc("numkeys key... [LIMIT limit]", "Counts the intersection"), OnKeys(unions::zintercard)),
    (Spec::new("zrandmember", -2, PLAIN).key(1, READS).doc("key [count [WITHSCORES]]", "Samples members"), OnKeys(zset::zrandmember)),
    (Spec::new("zscan", -3, READ).key(1, READS).doc("key cursor [MATCH pattern] [COUNT count]", "Pages through the members"), OnKeys(zset::zscan)),
];

#[rustfmt::skip]
const STREAMS: &[(Spec, Handler)] = &[
    (Spec::new("xadd", -5, GROW | QUICK).key(1, UPDATES).keeps_data()
        .doc("key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|id (field value)...", "Adds an entry"), OnKeys(stream::xadd)),
    (Spec::new("xlen", 2, PLAIN | QUICK).key(1, INSPECTS).doc("key", "Counts the entries"), OnKeys(stream::xlen)),
    (Spec::new("xrange", -4, PLAIN | SELECTS).key(1, READS)
        .doc("key start end [COUNT count]", "Reads a range of IDs"), OnKeys(|store, args, out| stream::xrange(store, args, false, out))),
    (Spec::new("xrevrange", -4, PLAIN | SELECTS).key(1, READS)
        .doc("key end start [COUNT count]", "XRANGE backwards"), OnKeys(|store, args, out| stream::xrange(store, args, true, out))),
    (Spec::new("xdel", -3, WRITE | QUICK).key(1, DELETES).doc("key id...", "Removes entries"), OnKeys(stream::xdel)),
    (Spec::new("xtrim", -4, WRITE).key(1, DELETES)
        .doc("key MAXLEN|MINID [=|~] threshold [LIMIT count]", "Removes old entries"), OnKeys(stream::xtrim)),
    (Spec::new("xsetid", -3, GROW | QUICK).key(1, UPDATES).doc("key id [ENTRIESADDED count] [MAXDELETEDID id]", "Sets the last ID"), OnKeys(stream::xsetid)),
    (Spec::new("xread", -4, READ).search(Streams(1), READS).parsed_keys(options::stream_keys::<false>).blocks(Stream)
        .doc("[COUNT count] [BLOCK ms] STREAMS key... id...", "Reads entries in arrival order"), OnKeys(reading::xread)),
    (Spec::new("xreadgroup", -7, WRITE).search(Streams(4), READS).parsed_keys(options::stream_keys::<true>).home().blocks(ConsumerGroup)
        .hands_out_if(options::has_distinct_streams)
        .doc("GROUP group consumer [COUNT count] [BLOCK ms] [NOACK] STREAMS key... id...", "Takes entries for a consumer"), OnKeys(groups::xreadgroup)),
    (Spec::new("xack", -4, WRITE | QUICK).key(1, UPDATES).keeps_data().doc("key group id...", "Acknowledges entries"), OnKeys(groups::xack)),
    (Spec::new("xackdel", -6, WRITE | FAST).key(1, UPDATES | DELETES).home_if(options::has_acked::<2>)
        .doc("key group [KEEPREF|DELREF|ACKED] IDS count id...", "Acknowledges and removes entries"), OnKeys(deletion::xackdel)),
    (Spec::new("xdelex", -5, WRITE | FAST).key(1, DELETES).home_if(options::has_acked::<1>)
        .doc("key [KEEPREF|DELREF|ACKED] IDS count id...", "Removes entries, with regard to groups"), OnKeys(deletion::xdelex)),
    (Spec::new("xpending", -3, PLAIN).key(1, READS).doc("key group [[IDLE ms] start end count [consumer]]", "Lists unacknowledged entries"), OnKeys(groups::xpending)),
    (Spec::new("xclaim", -6, WRITE | QUICK).key(1, UPDATES).home()
        .doc("key group consumer idle-ms id... [IDLE ms] [TIME time-ms] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]", "Takes over pending entries"), OnKeys(claims::xclaim)),
    (Spec::new("xautoclaim", -6, WRITE | QUICK).key(1, DELETES).home()
        .doc("key group consumer idle-ms start [COUNT count] [JUSTID]", "Takes over idle entries"), OnKeys(claims::xautoclaim)),
    (Spec::container("xgroup").doc("<subcommand> <key> <group>", "Consumer groups"), Nothing),
    (Spec::new("xgroup|create", -5, GROW).key(2, INSERTS).home()
        .doc("key group id|$ [MKSTREAM] [ENTRIESREAD count]", "Adds a group"), OnKeys(groups::create)),
    (Spec::new("xgroup|createconsumer", 5, GROW).key(2, INSERTS).home()
        .doc("key group consumer", "Adds a consumer"), OnKeys(groups::create_consumer)),
    (Spec::new("xgroup|delconsumer", 5, WRITE).key(2, DELETES).home()
        .doc("key group consumer", "Removes a consumer"), OnKeys(groups::delete_consumer)),
    (Spec::new("xgroup|destroy", 4, WRITE).key(2, DELETES).home().doc("key group", "Removes a group"), OnKeys(groups::destroy)),
    (Spec::new("xgroup|setid", -5, WRITE).key(2, UPDATES).home()
        .doc("key group id|$ [ENTRIESREAD count]", "Moves a group's cursor"), OnKeys(groups::set_id)),
    (Spec::help("xgroup|help"), OnKeys(|_, _, out| help("xgroup", out))),
    (Spec::container("xinfo").doc("<subcommand> <key>", "The state of streams"), Nothing),
    (Spec::new("xinfo|consumers", 4, PLAIN).key(2, READS).doc("key group", "Describes a group's consumers"), OnKeys(info::xinfo_consumers)),
    (Spec::new("xinfo|groups", 3, PLAIN).key(2, READS).doc("key", "Describes the groups"), OnKeys(info::xinfo_groups)),
    (Spec::new("xinfo|stream", -3, PLAIN).key(2, READS).doc("key [FULL [COUNT count]]", "Describes a stream"), OnKeys(info::xinfo_stream)),
    (Spec::help("xinfo|help"), OnKeys(|_, _, out| help("xinfo", out))),
];

#[rustfmt::skip]
const GEO: &[(Spec, Handler)] = &[
    (Spec::new("geoadd", -5, GROW).key(1, UPDATES).doc("key [NX|XX] [CH] (longitude latitude member)...", "Adds locations"), OnKeys(geo::geoadd)),
    (Spec::new("geopos", -2, PLAIN).key(1, READS).doc("key [member]...", "Reads coordinates"), OnKeys(geo::geopos)),
    (Spec::new("geodist", -4, PLAIN).key(1, READS).doc("key member other [M|KM|FT|MI]", "Measures a distance"), OnKeys(geo::geodist)),
    (Spec::new("geohash", -2, PLAIN).key(1, READS).doc("key [member]...", "Reads geohashes"), OnKeys(geo::geohash)),
    (Spec::new("geosearch", -7, PLAIN).key(1, READS)
        .doc("key (FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS radius | BYBOX width height) M|KM|FT|MI [ASC|DESC] [COUNT count [ANY]] [WITHCOORD|WITHDIST|WITHHASH]...", "Lists the members in an area"),
        OnKeys(|store, args, out| search_only(store, args, Search, out))),
    (Spec::new("geosearchstore", -8, GROW).key(1, REPLACES).key(2, READS)
        .doc("destination source (FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS radius | BYBOX width height) M|KM|FT|MI [ASC|DESC] [COUNT count [ANY]] [STOREDIST]", "Stores the members in an area"),
        OnKeys(|store, args, out| search(store, args, SearchStore, out))),
    (Spec::new("georadius", -6, GROW).key(1, READS).search(Keyword("STORE", 6), REPLACES).search(Keyword("STOREDIST", 6), REPLACES).parsed_keys(options::geo_destination)
        .doc("key longitude latitude radius M|KM|FT|MI [WITHCOORD|WITHDIST|WITHHASH]... [COUNT count [ANY]] [ASC|DESC] [STORE key] [STOREDIST key]", "Searches around a point"),
        OnKeys(|store, args, out| search(store, args, Radius, out))),
    (Spec::new("georadius_ro", -6, PLAIN).key(1, READS)
        .doc("key longitude latitude radius M|KM|FT|MI [WITHCOORD|WITHDIST|WITHHASH]... [COUNT count [ANY]] [ASC|DESC]", "GEORADIUS without STORE"),
        OnKeys(|store, args, out| search_only(store, args, Radius, out))),
    (Spec::new("georadiusbymember", -5, GROW).key(1, READS).search(Keyword("STORE", 5), REPLACES).search(Keyword("STOREDIST", 5), REPLACES)
        .parsed_keys(options::geo_destination)
        .doc("key member radius M|KM|FT|MI [WITHCOORD|WITHDIST|WITHHASH]... [COUNT count [ANY]] [ASC|DESC] [STORE key] [STOREDIST key]", "Searches around a member"),
        OnKeys(|store, args, out| search(store, args, RadiusByMember, out))),
    (Spec::new("georadiusbymember_ro", -5, PLAIN).key(1, READS)
        .doc("key member radius M|KM|FT|MI [WITHCOORD|WITHDIST|WITHHASH]... [COUNT count [ANY]] [ASC|DESC]", "GEORADIUSBYMEMBER without STORE"),
        OnKeys(|store, args, out| search_only(store, args, RadiusByMember, out))),
];

#[rustfmt::skip]
const HYPERLOGLOG: &[(Spec, Handler)] = &[
    (Spec::new("pfadd", -2, GROW | FAST).key(1, INSERTS).doc("key [element]...", "Adds elements"), OnKeys(hll::pfadd)),
    (Spec::new("pfcount", -2, PLAIN).keys(1, -1, 1, REWRITES).doc("key...", "Estimates the distinct elements"), OnKeys(hll::pfcount)),
    (Spec::new("pfmerge", -2, GROW).key(1, REWRITES | INSERTS).keys(2, -1, 1, READS)
        .doc("destination [source]...", "Stores the union"), OnKeys(hll::pfmerge)),
];

#[rustfmt::skip]
const SCRIPTS: &[(Spec, Handler)] = &[
    (Spec::new("eval", -3, SCRIPT | MAY_REPLICATE).search(Counted(2), MODIFIES).home_if(options::can_write).runs(Text)
        .doc("script numkeys [key]... [arg]...", "Runs Lua code"), Nothing),
    (Spec::new("evalsha", -3, SCRIPT | MAY_REPLICATE).search(Counted(2), MODIFIES).home_if(options::can_write).runs(Hash)
        .doc("sha1 numkeys [key]... [arg]...", "Runs a loaded script"), Nothing),
    (Spec::new("eval_ro", -3, READ | SCRIPT).search(Counted(2), READS).runs(Text).only_in(&["scripting"])
        .doc("script numkeys [key]... [arg]...", "EVAL without writes"), Nothing),
    (Spec::new("evalsha_ro", -3, READ | SCRIPT).search(Counted(2), READS).runs(Hash).only_in(&["scripting"])
        .doc("sha1 numkeys [key]... [arg]...", "EVALSHA without writes"), Nothing),
    (Spec::new("fcall", -3, SCRIPT | MAY_REPLICATE).search(Counted(2), MODIFIES).home_if(options::can_function_write).runs(Function)
        .doc("function numkeys [key]... [arg]...", "Runs a library's function"), Nothing),
    (Spec::new("fcall_ro", -3, READ | SCRIPT).search(Counted(2), READS).runs(Function).only_in(&["scripting"])
        .doc("function numkeys [key]... [arg]...", "FCALL without writes"), Nothing),
];

#[rustfmt::skip]
const KEYS: &[(Spec, Handler)] = &[
    (Spec::new("del", -2, WRITE).keys(1, -1, 1, UNLINKS).doc("key...", "Deletes keys"), OnKeys(keys::del)),
    (Spec::new("unlink", -2, WRITE | FAST).keys(1, -1, 1, UNLINKS).doc("key...", "Same as DEL"), OnKeys(keys::del)),
    (Spec::new("dump", 2, PLAIN).key(1, READS).doc("key", "Serializes a value"), OnKeys(dump::dump)),
    (Spec::new("restore", -4, GROW | NO_TOUCH).key(1, REPLACES).also_in(&["dangerous"])
        .doc("key ttl-ms payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]", "Loads a DUMP"), OnKeys(dump::restore)),
    (Spec::new("exists", -2, PLAIN | FAST | NO_TOUCH).keys(1, -1, 1, INSPECTS).doc("key...", "Counts existing keys"), OnKeys(keys::exists)),
    (Spec::new("type", 2, PLAIN | QUICK | NO_TOUCH).key(1, INSPECTS).doc("key", "Names a key's type"), OnKeys(keys::type_of)),
    (Spec::new("expire", -3, WRITE | QUICK).key(1, UPDATES).keeps_data().removes_if(|now, args| has_passed(now, args, SECONDS))
        .home_if(is_decided).doc("key seconds [NX|XX|GT|LT]", "Sets a TTL"), OnKeys(|store, args, out| expiry::expire(store, args, SECONDS, "expire", out))),
    (Spec::new("pexpire", -3, WRITE | QUICK).key(1, UPDATES).keeps_data().removes_if(|now, args| has_passed(now, args, MILLIS))
        .home_if(is_decided).doc("key ms [NX|XX|GT|LT]", "Sets a TTL"), OnKeys(|store, args, out| expiry::expire(store, args, MILLIS, "pexpire", out))),
    (Spec::new("expireat", -3, WRITE | QUICK).key(1, UPDATES).keeps_data().removes_if(|now, args| has_passed(now, args, SECONDS_AT))
        .home_if(is_decided).doc("key time [NX|XX|GT|LT]", "Sets an expiry"), OnKeys(|store, args, out| expiry::expire(store, args, SECONDS_AT, "expireat", out))),
    (Spec::new("pexpireat", -3, WRITE | QUICK).key(1, UPDATES).keeps_data().removes_if(|now, args| has_passed(now, args, MILLIS_AT))
        .home_if(is_decided).doc("key time-ms [NX|XX|GT|LT]", "Sets an expiry"), OnKeys(|store, args, out| expiry::expire(store, args, MILLIS_AT, "pexpireat", out))),
    (Spec::new("ttl", 2, READ | QUICK | NO_TOUCH).key(1, READS).doc("key", "Reads a TTL in seconds"), OnKeys(|store, args, out| expiry::ttl(store, args, SECONDS, out))),
    (Spec::new("pttl", 2, READ | QUICK | NO_TOUCH).key(1, READS).doc("key", "Reads a TTL in ms"), OnKeys(|store, args, out| expiry::ttl(store, args, MILLIS, out))),
    (Spec::new("expiretime", 2, PLAIN | QUICK | NO_TOUCH).key(1, READS).doc("key", "Reads an expiry in seconds"), OnKeys(|store, args, out| expiry::ttl(store, args, SECONDS_AT, out))),
    (Spec::new("pexpiretime", 2, PLAIN | QUICK | NO_TOUCH).key(1, READS).doc("key", "Reads an expiry in ms"), OnKeys(|store, args, out| expiry::ttl(store, args, MILLIS_AT, out))),
    (Spec::new("persist", 2, WRITE | QUICK).key(1, UPDATES).keeps_data().home_if(is_decided).doc("key", "Removes a TTL"), OnKeys(expiry::persist)),
    (Spec::new("scan", -2, READ).routing(ByCursor).doc("cursor [MATCH pattern] [COUNT count] [TYPE type]", "Pages through the keys"), InDatabase(keys::scan)),
    (Spec::new("keys", 2, READ).routing(ListKeys).also_in(&["dangerous"]).doc("pattern", "Lists matching keys"), InDatabase(keys::keys)),
    (Spec::new("rename", 3, WRITE).key(1, TAKES).key(2, REPLACES).home().moves(|_| "DEL")
        .doc("source destination", "Gives a key a new name"), OnKeys(keys::rename)),
    (Spec::new("renamenx", 3, WRITE | FAST).key(1, TAKES).key(2, CREATES).home().moves(|_| "DEL")
        .doc("source destination", "RENAME if the name is free"), OnKeys(keys::renamenx)),
    (Spec::new("copy", -3, GROW).key(1, READS).key(2, REPLACES).doc("source destination [DB database] [REPLACE]", "Duplicates a key"), OnKeys(keys::copy)),
    (Spec::new("move", 3, WRITE | QUICK).key(1, MODIFIES).removes_if(|_, _| true).doc("key database", "Transfers a key to a database"), OnKeys(databases::move_key)),
    (Spec::new("sort", -2, GROW).key(1, READS).search(Unknown, READS).search(Unknown, REPLACES).parsed_keys(options::sort_destination)
        .only_in(&["write", "set", "sortedset", "list", "dangerous"])
        .doc("key [BY pattern] [LIMIT offset count] [GET pattern]... [ASC|DESC] [ALPHA] [STORE destination]", "Sorts elements"), InDatabase(sort::sort)),
    (Spec::new("sort_ro", -2, READ).key(1, READS).search(Unknown, READS).only_in(&["read", "set", "sortedset", "list", "dangerous"])
        .doc("key [BY pattern] [LIMIT offset count] [GET pattern]... [ASC|DESC] [ALPHA]", "SORT without STORE"), InDatabase(sort::sort_ro)),
    (Spec::new("touch", -2, PLAIN | FAST | TOUCH).keys(1, -1, 1, INSPECTS).doc("key...", "Marks keys as used"), OnKeys(keys::exists)),
    (Spec::new("randomkey", 1, READ).routing(Random).doc("", "Samples a key"), InDatabase(keys::randomkey)),
    (Spec::new("dbsize", 1, READ | QUICK).routing(CountKeys).doc("", "Counts the keys"), InDatabase(databases::dbsize)),
    (Spec::new("flushall", -1, WRITE).removes_if(|_, _| true).routing(All).also_in(&["dangerous"]).doc("[ASYNC|SYNC]", "Empties all databases"), OnKeys(databases::flushall)),
    (Spec::new("flushdb", -1, WRITE).removes_if(|_, _| true).routing(All).also_in(&["dangerous"]).doc("[ASYNC|SYNC]", "Empties this database"), InDatabase(databases::flushdb)),
    (Spec::new("swapdb", 3, WRITE | QUICK).routing(All).also_in(&["dangerous"]).doc("database other", "Exchanges two databases"), OnKeys(databases::swapdb)),
    (Spec::container("object").doc("<subcommand> <key>", "Metadata of keys"), Nothing),
    (Spec::new("object|encoding", 3, READ | NO_TOUCH).key(2, INSPECTS).doc("key", "Names the encoding that Redis would use"), OnKeys(keys::object_encoding)),
    (Spec::new("object|freq", 3, READ | NO_TOUCH).key(2, INSPECTS).doc("key", "Reads the LFU counter"), OnKeys(keys::object_freq)),
    (Spec::new("object|idletime", 3, READ | NO_TOUCH).key(2, INSPECTS).doc("key", "Reads the seconds since the last use"), OnKeys(keys::object_idletime)),
    (Spec::new("object|refcount", 3, READ | NO_TOUCH).key(2, INSPECTS).doc("key", "Always 1"), OnKeys(keys::object_refcount)),
    (Spec::help("object|help"), OnKeys(|_, _, out| help("object", out))),
];

#[rustfmt::skip]
const MEMORY: &[(Spec, Handler)] = &[
    (Spec::container("memory").doc("", "Memory use"), Nothing),
    (Spec::new("memory|usage", -3, READ | NO_TOUCH).key(2, INSPECTS).doc("key [SAMPLES count]", "Estimates a key's bytes"), OnKeys(keys::memory_usage)),
];

#[rustfmt::skip]
const QUIPU: &[(Spec, Handler)] = &[
    (Spec::new("quipu.incrby", 5, GROW | QUICK).key(1, MODIFIES).keeps_data().doc("key n ID id", "Adds to a counter once per ID"), OnKeys(once::incrby)),
    (Spec::new("quipu.once", -3, GROW | QUICK | NO_TOUCH | BEGINS_BATCH).key(1, MODIFIES).keeps_data().home_if(|_, _, args| transaction::is_decision(args))
        .doc("key id [LOCAL | DECIDE [EX seconds]]", "Runs its transaction once per ID"), OnKeys(transaction::once)),
    (Spec::new("quipu.from", -2, GROW | QUICK | BEGINS_BATCH).key(1, MODIFIES).keeps_data().home()
        .doc("source [position [AFTER previous]]", "Records the offset up to which events are counted"), OnKeys(once::from)),
    (Spec::new("quipu.window", -2, GROW).key(2, MODIFIES).keeps_data().reads_if(options::is_query)
        .doc("ADD key n [AT ms] [LAST seconds] | COUNT key [AT ms] [LAST seconds]", "Counts in a sliding window"), OnKeys(windows::window)),
    (Spec::new("quipu.stock", -2, GROW | QUICK).key(2, MODIFIES).keeps_data().blocks(Stock).reads_if(options::is_query).also_in(&["hash"])
        .home_if(|_, _, args| stock::is_return(args)).restricted(stock::check_mode)
        .doc("ADD key n | TAKE key n [ID id] | RETURN key n ID id | GIVE key n site | SHOW key", "Uses a bounded counter"), OnKeys(stock::stock)),
    (Spec::container("quipu.state").doc("<subcommand> <key>", "States of the library: carts, texts, documents"), Nothing),
    (Spec::new("quipu.state|join", -4, GROW).key(2, UPDATES).keeps_data()
        .doc("key bytes [GENERATION generation] [MAXSIZE bytes] [CREATE]", "Merges a delta or a whole state"), OnKeys(state::join)),
    (Spec::new("quipu.state|get", 3, READ).key(2, READS).doc("key", "Reads the value as JSON"), OnKeys(state::get)),
    (Spec::new("quipu.state|version", 3, READ).key(2, READS).doc("key", "Reads the version"), OnKeys(state::version)),
    (Spec::new("quipu.state|since", 4, READ).key(2, READS).doc("key version", "Reads what a replica of this version lacks"), OnKeys(state::since)),
    (Spec::new("quipu.state|generation", -3, READ).key(2, INSPECTS).doc("key [known]", "Names the creation of the key, to detect a removal"), OnKeys(state::generation)),
    (Spec::new("quipu.state|changes", 4, READ).key(2, READS).doc("key cursor", "Reads the latest deltas"), OnKeys(state::changes)),
    (Spec::new("quipu.state|fulfil", -5, GROW).key(2, UPDATES).keeps_data()
        .doc("key order [PART name] SHIPPED [product quantity ...]", "Closes a cart's order that was shipped"), OnKeys(orders::fulfil)),
    (Spec::new("quipu.state|cancel", -4, WRITE).key(2, UPDATES).keeps_data().doc("key order [PART name]", "Removes a cart's order that was not shipped"), OnKeys(orders::cancel)),
    (Spec::help("quipu.state|help"), OnKeys(|_, _, out| help("quipu.state", out))),
    (Spec::new("quipu.home", -1, WRITE | MOVES_HOME | CONFIGURES).key(1, NOT_KEY).home_if(homes::is_unforced_change).reads_if(|args| args.is_empty()).routing(All).only_in(&["admin", "dangerous"])
        .doc("[prefix site|NONE|REMOVE [FORCE|FIXED] | prefix AUTO [site]]", "Lists or moves homes"), OnKeys(homes::home)),
    (Spec::new("quipu.consistency", -1, WRITE | CONFIGURES).reads_if(|args| args.is_empty()).routing(All).only_in(&["admin", "dangerous"])
        .doc("[prefix LOCAL|DECISIONS|STRONG|REMOVE]", "Lists or sets consistency modes"), OnKeys(homes::consistency)),
    (Spec::new("quipu.fence", 2, READ | QUICK).key(1, MODIFIES).home().restricted(homes::check_fence_mode)
        .only_in(&["keyspace", "write", "fast"]).doc("key", "Reads a lock's fencing token"), OnKeys(homes::fence)),
    (Spec::new("quipu.explain", 2, READ | NO_TOUCH).key(1, READS).also_in(&["keyspace"]).doc("key", "Shows a key's concurrent values"), OnKeys(keys::explain)),
];
