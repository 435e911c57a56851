use std::collections::BTreeMap;

use fastrand::Rng;

use super::{PackedKeyReader, PackedValue};
use crate::testing::{bulk, call, frames_of, id, pass, restored, say, say_all, store_at};
use crate::{ChunkKeys, Cursor, Reply, Store};

const START: u64 = 1_000_000;

const NAMES: [&[u8]; 8] = [
    b"rate", b"seats", b"name", b"session", b"cart", b"fans", b"top", b"likes",
];

/// The snapshot of [`example`] in format 8. It must always load.
const HEAD: &[u8] = include_bytes!("format-8.head");
const CHUNK: &[u8] = include_bytes!("format-8.chunk");

/// Returns a store with every kind of packed key, and every encoding of a block's entries. Two sites have written them.
fn example() -> Store {
    let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, START));
    for lines in [
        "INCRBY likes 300; INCR rate; PEXPIRE rate 5000; SET seats 100; SET name Ana; SET session s PX 9000",
        "HSET cart owner Ana tea 5; HINCRBY cart milk 1; SADD fans a b; SADD fans c; ZADD top 1.5 a",
    ] {
        say_all(&mut tokyo, lines);
    }
    pass(&mut tokyo, &mut paris);

    paris.set_time(START + 10);
    paris.expect_others(true);
    for lines in [
        "DECR likes; INCR rate; DECR seats; SADD fans d; ZINCRBY top 2 a; ZINCRBY top 0.25 b",
        "HSET cart note soon; HINCRBY cart tea 2; HINCRBY cart milk 3; HINCRBYFLOAT cart sum 0.5",
    ] {
        say_all(&mut paris, lines);
    }
    frames_of(&mut paris);
    paris
}

fn only_chunk(store: &Store) -> Vec<u8> {
    store
        .snapshot_chunk(Cursor::default(), usize::MAX)
        .0
        .into_vec()
}

fn from_head() -> Store {
    Store::restore(id("copy", 1), 7, HEAD).unwrap()
}

#[test]
fn a_recorded_chunk_loads_with_all_values_and_metadata() {
    let mut copy = from_head();
    copy.add_chunk(CHUNK).unwrap();

    assert_eq!(copy.dump(), example().dump());
    assert_eq!(say(&mut copy, "GET seats"), bulk("99"));
    assert_eq!(say(&mut copy, "HGET cart tea"), bulk("7"));
    assert_eq!(say(&mut copy, "PTTL rate"), Reply::Integer(4990));
}

#[test]
fn loaded_keys_are_counted_listed_and_expired() {
    let mut paris = example();
    for (name, content) in paris.keys.iter() {
        assert!(content.pack(name, &mut Vec::new()).is_some(), "{name:?}");
    }

    let mut copy = restored(&paris, "copy", 1);
    assert_eq!(copy.dump(), paris.dump());
    assert_eq!(say(&mut copy, "KEYS *"), say(&mut paris, "KEYS *"));
    for (elapsed, keys, with_ttl) in [(10, 8, 2), (5001, 7, 1), (9001, 6, 0)] {
        copy.set_time(START + elapsed);
        assert_eq!(say(&mut copy, "DBSIZE"), Reply::Integer(keys));
        assert_eq!(copy.keys_in(0).1, with_ttl);
    }
}

#[test]
fn a_store_with_other_indexes_renames_the_dots() {
    let paris = example();
    // The first has Paris's index for Paris, but not for Tokyo. The second has neither.
    for name in ["paris", "lima"] {
        let mut copy = store_at(name, 1, START + 10);
        copy.history.index_of(id("oslo", 1));
        copy.add_chunk(&only_chunk(&paris)).unwrap();

        assert_eq!(copy.dump(), paris.dump(), "{name}");
        assert!(NAMES.iter().all(|key| copy.keys.object(key).is_none()));
    }
}

#[test]
fn a_key_in_a_later_chunk_replaces_the_earlier_one() {
    let mut paris = example();
    let mut copy = restored(&paris, "copy", 1);

    say_all(&mut paris, "DEL rate fans; SADD rate a; INCR fans");
    frames_of(&mut paris);
    copy.add_chunk(&only_chunk(&paris)).unwrap();

    assert_eq!(copy.dump(), paris.dump());
    assert_eq!((copy.keys.stored_len(), copy.keys.expiring()), (8, 1));
}

#[test]
fn a_repair_finds_the_names_and_the_dots_of_packed_keys() {
    assert_eq!(ChunkKeys::of(CHUNK).unwrap().names, NAMES);
    assert_eq!(ChunkKeys::readable_names(&CHUNK[3..]), NAMES);

    let mut latest = BTreeMap::new();
    from_head()
        .add_chunk_without_head(CHUNK, &mut latest)
        .unwrap();
    assert_eq!(latest[&id("paris", 1)], example().last_number());
}

#[test]
fn the_keys_that_span_chunks_are_listed_first_and_last() {
    let mut paris = store_at("paris", 1, START);
    for member in 0..100 {
        say_all(
            &mut paris,
            &format!("SADD first {member}; INCR packed; SADD last {member}"),
        );
    }

    let chunks: Vec<_> = paris.chunks(1500).collect();
    let keys = ChunkKeys::of(&chunks[1]).unwrap();
    assert!(keys.continues);
    assert_eq!(keys.names, [&b"first"[..], b"packed", b"last"]);
}

#[test]
#[ignore = "slow: many corrupt inputs"]
fn a_corrupt_chunk_is_refused_or_yields_usable_keys() {
    const COMMANDS: &str = "GET; INCR; PTTL; HGETALL; HINCRBY tea 1; HSET owner Bo sum 1; HDEL milk; SMEMBERS; \
        SADD a e; SREM b; ZRANGE 0 -1; ZINCRBY 1 a; DUMP; PEXPIRE 100; DEL";

    let mut accepted = 0;
    for seed in 0..5000 {
        let mut rng = Rng::with_seed(seed);
        let mut chunk = CHUNK.to_vec();
        for _ in 0..rng.u8(1..4) {
            chunk[rng.usize(..CHUNK.len())] = rng.u8(..) >> rng.u8(..8);
        }

        let result = std::panic::catch_unwind(|| {
            let mut copy = from_head();
            if copy.add_chunk(&chunk).is_err() {
                assert_eq!(copy.keys.stored_len(), 0);
                return false;
            }

            restored(&copy, "second", 1);
            for name in NAMES {
                for command in COMMANDS.split("; ") {
                    let mut args: Vec<_> = command.split(' ').map(str::as_bytes).collect();
                    args.insert(1, name);
                    call(&mut copy, &args);
                }
            }
            true
        });
        accepted += usize::from(result.unwrap_or_else(|_| panic!("seed {seed}")));
    }
    assert!((500..4500).contains(&accepted), "{accepted}");
}

#[test]
fn a_block_with_a_repeated_name_is_refused() {
    let mut chunk = CHUNK.to_vec();
    let at = chunk.windows(4).position(|bytes| bytes == b"note").unwrap();
    chunk[at..at + 4].copy_from_slice(b"milk");
    assert!(from_head().add_chunk(&chunk).is_err());
}

/// Loads a packed set whose block has one name, and returns its members.
fn members_of(tag: u8, name: [u8; 3]) -> Option<Vec<Vec<u8>>> {
    // An origin of one byte, and an entry with a name of three bytes and an empty value.
    let block = [&[1, 1, 3 << 2, 0][..], &name].concat();
    // The key `s` with this block of seven bytes, and no expiry.
    let bytes = [&[1, b's', tag, 7][..], &block, &[0]].concat();

    let PackedValue::Set(set) = PackedKeyReader::new(&bytes, &[true]).key()?.value else {
        panic!("the tag {tag} is not that of a set");
    };
    assert!(set.names().all(|member| set.contains(&member)));
    Some(set.names().map(Vec::from).collect())
}

#[test]
fn the_tag_of_a_set_tells_whether_its_integers_are_binary() {
    for (tag, name, member) in [
        (6, b"256", Some(b"256")),
        (6, b"\xff\x01\0", Some(b"\xff\x01\0")),
        (8, b"\xff\x01\0", Some(b"256")),
        (8, b"abc", Some(b"abc")),
        // No lookup would find this member.
        (8, b"256", None),
    ] {
        let members = member.map(|member| vec![member.to_vec()]);
        assert_eq!(members_of(tag, *name), members, "{tag} {name:?}");
    }
}
