//! `DUMP` and `RESTORE`: the content of a key as bytes, in the formats of Redis.
//!
//! `RESTORE` reads dumps of Redis 6.2 or later and of Valkey. `DUMP` writes the simplest encodings of Redis 7.0,
//! and a hash with expiries of fields as Redis 7.4 does.

use quipu_rdb::{REDIS_7_0, REDIS_7_4, Value, open_dump, seal_dump, type_byte};

use crate::commands::string::writes::write_string;
use crate::protocol::{Args, ErrorReply, Null, OK, OptionParser, Output, Result, reply, unsigned};
use crate::store::class::{GENERIC, NEW};
use crate::store::{Portable, Store};
use crate::types::{self, AnyPart};

const BUSY: ErrorReply = ErrorReply::new("BUSYKEY Target key name already exists.");
const CORRUPT: ErrorReply = ErrorReply::new("ERR DUMP payload version or checksum are wrong");
const MALFORMED: ErrorReply = ErrorReply::new("ERR Bad data format");

/// `DUMP key`.
pub(crate) fn dump(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let Some(content) = store.get(args[0]) else {
        return reply(out, Null);
    };

    let mut bytes = Vec::new();
    content.put_rdb(&mut bytes, None, &store.history);
    let version = if bytes[0] == type_byte::HASH_WITH_EXPIRIES {
        REDIS_7_4
    } else {
        REDIS_7_0
    };
    reply(out, seal_dump(bytes, version))
}

/// Generates the functions that dispatch a whole value to its data type, for the list that `with_types!` passes.
macro_rules! transfers {
    ($($(#[$only:meta])* $kind:ident($content:ident) = $name:literal,)*) => {
        /// Writes the visible content of `part`, a collection or another typed value, under `key`. The key must
        /// have no value.
        pub(super) fn copy_part(store: &mut Store, key: &[u8], part: &AnyPart) {
            match part {
                $($(#[$only])* AnyPart::$kind(part) => part.copy_to(store, key),)*
            }
        }

        /// Writes a value under a key without content.
        fn write_value(store: &mut Store, key: &[u8], value: &Value) {
            $($(#[$only])* if types::$content::write_dump(store, key, value).is_some() {
                return;
            })*
            if let Value::String(text) = value {
                write_string(store, key, text, false);
            }
        }
    };
}

types::with_types!(transfers);

/// Decodes the content of a dump, without the hash fields that have expired at `now`. Returns `None` if it is corrupt,
/// or a collection without elements, which Redis does not restore. A hash whose fields have all expired is valid.
fn read_value(content: &[u8], version: u32, now: u64) -> Option<Value> {
    let value = Value::read(content, version, now)?;
    // At time 0, no field has expired.
    if is_empty(&value) && is_empty(&Value::read(content, version, 0)?) {
        return None;
    }
    Some(value)
}

/// Fails if the changes that write a value would be too large. A dump is compressed, so its size does not tell.
fn check_room(store: &Store, value: &Value) -> Result {
    let texts = match value {
        Value::String(text) => return store.pending_frames.check_room(text.len()),
        Value::Stream(stream) => &stream.texts,
        Value::List(texts)
        | Value::Set(texts)
        | Value::SortedSet(texts, _)
        | Value::Hash(texts, _) => texts,
    };
    store
        .pending_frames
        .check_room_for(texts.iter().map(<[u8]>::len))
}

/// Returns true for an empty list, set, sorted set or hash.
fn is_empty(value: &Value) -> bool {
    match value {
        Value::List(texts)
        | Value::Set(texts)
        | Value::SortedSet(texts, _)
        | Value::Hash(texts, _) => texts.is_empty(),
        Value::String(_) | Value::Stream(_) => false,
    }
}

/// `RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]`.
///
/// `FREQ` applies under an LFU policy, and `IDLETIME` otherwise.
pub(crate) fn restore(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [key, ttl, payload, options @ ..] = args else {
        return Err(ErrorReply::SYNTAX);
    };
    let RestoreOptions {
        replaces,
        is_absolute,
        idle,
        frequency,
    } = parse_options(options)?;
    let existed = store.has(key);
    if existed && !replaces {
        return Err(BUSY);
    }

    let ttl: u64 = unsigned(ttl, "ERR Invalid TTL value, must be >= 0")?;
    let (content, version) = open_dump(payload).ok_or(CORRUPT)?;
    // During a replay, keep expired fields: the Redis that this site follows removes them itself.
    let now = if store.replay.is_running() {
        0
    } else {
        store.now()
    };
    let value = read_value(content, version, now).ok_or(MALFORMED)?;
    check_room(store, &value)?;

    store.reset_key(key);
    let expiry = if is_absolute {
        ttl
    } else {
        store.now().saturating_add(ttl)
    };
    let expiry = store
        .replay
        .stored_expiry(expiry.min(i64::MAX.cast_unsigned()));
    if ttl == 0 || expiry > store.now() {
        write_value(store, key, &value);
        if ttl > 0 {
            store.set_expiry(key, expiry);
        }
        store.keys.restore_uses(key, idle, frequency);
    }

    // The key is missing if it has expired already, or all its fields have.
    if store.has(key) {
        // Like Redis, this raises `new` even if it replaces a key.
        store.raise(NEW, "new", key);
        store.raise(GENERIC, "restore", key);
    } else if existed {
        store.raise(GENERIC, "del", key);
    }
    reply(out, OK)
}

/// The options of `RESTORE`.
#[derive(Default)]
struct RestoreOptions {
    replaces: bool,
    is_absolute: bool,
    /// The time since the last use, in seconds.
    idle: Option<u64>,
    frequency: Option<u8>,
}

fn parse_options(args: Args<'_>) -> Result<RestoreOptions> {
    let mut parsed = RestoreOptions::default();
    let mut options = OptionParser(args);
    while options.has_more() {
        let has_idle = parsed.idle.is_some();
        let has_frequency = parsed.frequency.is_some();
        match () {
            () if options.flag("replace") => parsed.replaces = true,
            () if options.flag("absttl") => parsed.is_absolute = true,
            () if !has_frequency && let Some(seconds) = options.value("idletime") => {
                parsed.idle = Some(unsigned(
                    seconds,
                    "ERR Invalid IDLETIME value, must be >= 0",
                )?);
            }
            () if !has_idle && let Some(count) = options.value("freq") => {
                parsed.frequency = Some(unsigned(
                    count,
                    "ERR Invalid FREQ value, must be >= 0 and <= 255",
                )?);
            }
            () => return Err(ErrorReply::SYNTAX),
        }
    }
    Ok(parsed)
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;
    use crate::Reply;
    use crate::testing::{bulk, call, ok, pair, say, say_all, store, store_at};

    fn payload(store: &mut Store, key: &str) -> Vec<u8> {
        match say(store, &format!("DUMP {key}")) {
            Reply::Bulk(payload) => payload,
            other => panic!("{key}: {other:?}"),
        }
    }

    /// Copies a key to another store with `DUMP` and `RESTORE`.
    fn transfer(from: &mut Store, to: &mut Store, key: &str) {
        assert_eq!(
            call(to, &[b"RESTORE", key.as_bytes(), b"0", &payload(from, key)]),
            ok()
        );
    }

    /// A key of each type, and a command that reads it.
    const KEYS: [(&str, &str); 10] = [
        ("SET string text", "GET string"),
        ("INCRBY number -17", "GET number"),
        ("HSET hash a 1 b two", "HGETALL hash"),
        (
            "HSETEX fields PXAT 5000 FIELDS 2 a 1 b 2",
            "HPEXPIRETIME fields FIELDS 2 a b",
        ),
        ("HINCRBY sums a 5", "HGETALL sums"),
        ("SADD set a b c", "SMEMBERS set"),
        (
            "ZADD scores -inf a 1.5 b 3 c",
            "ZRANGE scores 0 -1 WITHSCORES",
        ),
        ("RPUSH list c a b a", "LRANGE list 0 -1"),
        ("PFADD sketch a b c d", "PFCOUNT sketch"),
        ("XADD stream 5-1 name value", "XRANGE stream - +"),
    ];

    #[test]
    fn every_type_is_restored_at_another_server() {
        let [mut paris, mut tokyo] = pair();
        let long = "x".repeat(20_000);
        let large = (0..300)
            .map(|member| member.to_string())
            .collect::<Vec<_>>()
            .join(" ");
        let more = [
            (format!("SET long {long}"), "GET long"),
            (format!("SADD large {large}"), "SCARD large"),
        ];
        let keys = KEYS
            .iter()
            .map(|(write, read)| ((*write).to_owned(), *read))
            .chain(more);
        for (write, read) in keys {
            say(&mut paris, &write);
            let key = read.split(' ').nth(1).unwrap();
            transfer(&mut paris, &mut tokyo, key);
            assert_eq!(say(&mut tokyo, read), say(&mut paris, read), "{write}");
            assert_eq!(
                say(&mut tokyo, &format!("TYPE {key}")),
                say(&mut paris, &format!("TYPE {key}"))
            );
        }
    }

    #[test]
    fn the_groups_of_a_stream_continue_where_they_were() {
        let [mut paris, mut tokyo] = pair();
        say_all(
            &mut paris,
            "XADD s 5-1 a 1; XADD s 5-2 a 2 b 3; XADD s 5-3 a 4",
        );
        say_all(
            &mut paris,
            "XGROUP CREATE s g 0; XREADGROUP GROUP g c COUNT 2 STREAMS s >",
        );
        say_all(&mut paris, "XACK s g 5-1; XDEL s 5-3; XADD s 5-4 a 5");
        transfer(&mut paris, &mut tokyo, "s");
        for read in [
            "XINFO STREAM s FULL",
            "XPENDING s g",
            "XREADGROUP GROUP g c STREAMS s >",
            "XADD s 5-4 a 6",
        ] {
            assert_eq!(say(&mut tokyo, read), say(&mut paris, read), "{read}");
        }
    }

    #[test]
    fn entries_that_were_delivered_together_are_restored_with_few_changes() {
        let [mut paris, mut tokyo] = pair();
        (1..=200).for_each(|n| _ = say(&mut paris, &format!("XADD s {n}-0 a 1")));
        say_all(
            &mut paris,
            "XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >",
        );
        transfer(&mut paris, &mut tokyo, "s");
        assert_eq!(
            say(&mut tokyo, "XPENDING s g"),
            say(&mut paris, "XPENDING s g")
        );
        // One change for each entry, and a few for the group.
        assert!(tokyo.last_number() < 210, "{}", tokyo.last_number());
    }

    #[test]
    fn an_existing_key_is_replaced_on_request_and_may_expire() {
        let mut store = store_at("paris", 1, 1_000_000);
        say_all(&mut store, "SET a new; SADD b old");
        let payload = payload(&mut store, "a");
        let mut restore = |args: &[&[u8]]| {
            let begin: [&[u8]; 4] = [b"RESTORE", b"b", args[0], &payload];
            let reply = call(&mut store, &[&begin, &args[1..]].concat());
            (reply, say(&mut store, "GET b"), say(&mut store, "PTTL b"))
        };
        let (busy, ..) = restore(&[b"0"]);
        assert_eq!(
            busy,
            Reply::Error("BUSYKEY Target key name already exists.".into())
        );
        let with_ttl = |ttl| (ok(), bulk("new"), Reply::Integer(ttl));
        assert_eq!(
            restore(&[b"500", b"REPLACE", b"IDLETIME", b"5"]),
            with_ttl(500)
        );
        assert_eq!(
            restore(&[b"1000700", b"absttl", b"replace", b"freq", b"5"]),
            with_ttl(700)
        );
        assert_eq!(restore(&[b"0", b"REPLACE"]), with_ttl(-1));
        assert_eq!(
            restore(&[b"5", b"REPLACE", b"ABSTTL"]),
            (ok(), Reply::Null, Reply::Integer(-2))
        );
    }

    #[test]
    fn a_key_is_restored_with_its_idle_time_or_frequency() {
        for (policy, option) in [
            ("noeviction", "IDLETIME"),
            ("allkeys-lru", "IDLETIME"),
            ("allkeys-lfu", "FREQ"),
        ] {
            let mut store = store_at("paris", 1, 1_000_000);
            store.set_policy(policy.parse().unwrap(), 5);
            say(&mut store, "SET a 1");
            let payload = payload(&mut store, "a");
            call(
                &mut store,
                &[b"RESTORE", b"b", b"0", &payload, option.as_bytes(), b"200"],
            );
            assert_eq!(
                say(&mut store, &format!("OBJECT {option} b")),
                Reply::Integer(200),
                "{policy}"
            );
        }
    }

    #[test]
    fn an_empty_collection_is_rejected_unless_its_fields_have_expired() {
        let mut store = store_at("paris", 1, 1_000_000);
        say(&mut store, "SET k old");
        let mut restore = |content: Vec<u8>| {
            let payload = seal_dump(content, REDIS_7_4);
            let reply = call(&mut store, &[b"RESTORE", b"k", b"0", &payload, b"REPLACE"]);
            (reply, say(&mut store, "GET k"))
        };
        // The earliest expiry is at 5 ms.
        let with_expiries = |fields: &[u8]| {
            let mut content = vec![type_byte::HASH_WITH_EXPIRIES];
            content.extend(5_u64.to_le_bytes());
            content.extend_from_slice(fields);
            content
        };

        for content in [
            vec![type_byte::LIST, 0],
            vec![type_byte::SET, 0],
            vec![type_byte::HASH, 0],
            with_expiries(&[0]),
        ] {
            let malformed = Reply::Error("ERR Bad data format".into());
            assert_eq!(restore(content), (malformed, bulk("old")));
        }
        let expired = with_expiries(&[1, 1, 1, b'f', 1, b'v']);
        assert_eq!(restore(expired), (ok(), Reply::Null));
    }

    #[test]
    #[ignore = "slow: many corrupt inputs"]
    fn corrupt_and_hostile_payloads_are_rejected() {
        let mut store = store("paris", 1);
        let mut rng = Rng::with_seed(1);
        let corrupt = Reply::Error("ERR DUMP payload version or checksum are wrong".into());
        for (write, read) in KEYS {
            say(&mut store, write);
            let payload = payload(&mut store, read.split(' ').nth(1).unwrap());
            for at in 0..payload.len() {
                let mut wrong = payload.clone();
                wrong[at] ^= 1 << rng.u8(0..8);
                assert_eq!(
                    call(&mut store, &[b"RESTORE", b"none", b"0", &wrong]),
                    corrupt
                );
                assert_eq!(
                    call(&mut store, &[b"RESTORE", b"none", b"0", &payload[..at]]),
                    corrupt
                );
            }

            // With a valid checksum, each part can be wrong.
            for _ in 0..2000 {
                let mut content = payload[..payload.len() - 10].to_vec();
                for _ in 0..rng.usize(1..4) {
                    let at = rng.usize(0..content.len());
                    content[at] = rng.u8(..);
                }
                content.truncate(content.len() - rng.usize(0..3).min(content.len() - 1));
                call(
                    &mut store,
                    &[
                        b"RESTORE",
                        b"new",
                        b"0",
                        &seal_dump(content, REDIS_7_0),
                        b"REPLACE",
                    ],
                );
                let kept = say(&mut store, "DUMP new");
                assert!(matches!(kept, Reply::Bulk(_) | Reply::Null), "{kept:?}");
            }
        }

        // A number of elements that the payload does not have.
        let huge = seal_dump(
            vec![type_byte::HASH, 0x80, 0xff, 0xff, 0xff, 0xff, 1, b'a'],
            REDIS_7_0,
        );
        let malformed = Reply::Error("ERR Bad data format".into());
        assert_eq!(
            call(&mut store, &[b"RESTORE", b"none", b"0", &huge]),
            malformed
        );
    }
}
