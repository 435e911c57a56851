//! The memory that keys, elements, snapshots and drafts take, measured by a counting allocator.

use std::alloc::System;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use cap::Cap;
use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{
    CommandSpec, Cursor, Database, ELECTED, FORMAT, Receipt, Replies, Reply, Store, draft, execute,
};

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

/// Held by each test, because all share the allocator's counters.
static ALONE: Mutex<()> = Mutex::new(());

/// The number of keys in a measurement. It amortizes the fixed costs, and nearly fills the cells that the store
/// allocates at once.
const KEYS: usize = 16_000;

/// Returns a store that has already allocated the race detector's cache, whose size is fixed. It keeps no
/// frames for a concurrent `FLUSHALL`, so measurements leave those out.
fn empty_store() -> Store {
    let mut store = Store::new(ReplicaId::new(NodeName::new("s"), 1), 7);
    store.upgrade_format(FORMAT);
    store.recent.set_max_bytes(0);
    for command in [b"SADD", b"SREM"] {
        execute(
            &mut store,
            Database::STORED,
            &[command, b"s", b"m"],
            &mut Replies::default(),
        );
    }
    store
}

/// Returns the average memory of a key that these commands create. `KEY` in them stands for a name of 8 bytes.
fn size_of_key(commands: &[&str]) -> usize {
    let mut store = empty_store();
    let before = ALLOCATOR.allocated();
    for number in 0..KEYS {
        if number % 100 == 0 {
            store.set_time(1_700_000_000_000 + number as u64);
            store.take_frames().for_each(drop);
            store.remove_expired(0, store.now(), &store.version(), 1000);
        }
        for command in commands {
            let command = command.replace("KEY", &format!("{number:08}"));
            let args: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
            execute(&mut store, Database::STORED, &args, &mut Replies::default());
        }
    }

    store.take_frames().for_each(drop);
    (ALLOCATOR.allocated() - before) / KEYS
}

#[test]
#[ignore = "slow: large data"]
fn small_keys_take_no_more_memory_than_in_redis() {
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    // Redis 7.0 takes 171 bytes for the hash, 363 for the set, 139 for the sorted set and 266 for the
    // list. Names and values have 8 bytes.
    let hash = "HSET KEY field--1 value--1 field--2 value--2 field--3 value--3 field--4 value--4";
    let counters = "HINCRBY KEY field--1 1";
    let set = "SADD KEY member-1 member-2 member-3 member-4";
    let scores = "ZADD KEY 1 member-1 20 member-2 300 member-3 4000 member-4";
    let increments = "ZINCRBY KEY 1 member-1";
    let list = "RPUSH KEY element-of-20-bytes1 element-of-20-bytes2 element-of-20-bytes3 element-of-20-bytes4";
    let element = "RPUSH KEY element-of-20-bytes1";

    for (what, commands, max) in [
        ("a hash of 4 fields", &[hash][..], 171),
        ("the same, written twice", &[hash, hash], 171),
        ("a hash with a counter", &[counters], 100),
        ("a set of 4 members", &[set], 150),
        ("a sorted set of 4 members", &[scores], 139),
        ("the same, written twice", &[scores, scores], 139),
        ("a sorted set with a counter", &[increments], 100),
        ("a list of 4 elements", &[list], 180),
        ("the same, pushed one by one", &[element; 4], 185),
    ] {
        let size = size_of_key(commands);
        println!("{what}: {size} bytes");
        assert!(size <= max, "{what} takes {size} bytes instead of {max}");
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_small_set_stores_numeric_ids_in_half_their_length() {
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let integers = size_of_key(&["SADD KEY 1000000001 1000000002"]);
    let names = size_of_key(&["SADD KEY u000000001 u000000002"]);
    assert!(integers + 10 <= names, "{integers} and {names} bytes");
}

#[test]
#[ignore = "slow: large data"]
fn a_ttl_adds_at_most_50_bytes_to_a_key() {
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    for (write, max) in [
        ("INCR KEY", 50),
        ("SET KEY value--1", 70),
        ("HINCRBY KEY field--1 1", 70),
        ("SADD KEY member-1", 70),
        ("ZINCRBY KEY 1 member-1", 70),
        ("RPUSH KEY element1", 85),
    ] {
        let sizes = [
            size_of_key(&[write]),
            size_of_key(&[write, "EXPIRE KEY 3600"]),
        ];
        assert!(
            sizes[0] <= max && sizes[1] <= sizes[0] + 50,
            "{write}: {sizes:?}"
        );
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_counter_that_begins_with_a_written_value_is_compact() {
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    for (write, max) in [("SET KEY 100", 115), ("SET KEY 0 EX 3600 NX", 165)] {
        let size = size_of_key(&[write, "INCR KEY", "INCR KEY"]);
        assert!(size <= max, "{write}: {size} bytes");
    }
}

#[test]
#[ignore = "slow: large data"]
fn memory_usage_adds_up_to_the_allocated_memory() {
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let mut misses = Vec::new();
    // Each key gets the commands once for each element. `#` is the number of the element.
    for (commands, element_counts) in [
        ("INCR KEY", &[1][..]),
        ("INCR KEY; EXPIRE KEY 3600", &[1]),
        ("INCR KEY-with-a-name-of-many-bytes", &[1]),
        ("INCRBYFLOAT KEY 0.5", &[1]),
        ("SET KEY 5; INCR KEY", &[1]),
        ("SET KEY value EX 3600", &[1]),
        ("SET KEY LONG", &[1]),
        ("APPEND KEY LONG", &[1, 10]),
        ("SETBIT KEY 1#0 1", &[1, 100]),
        ("QUIPU.INCRBY KEY 1 ID id-#", &[1, 100]),
        ("HSET KEY field-# value", &[3, 100, 3000]),
        ("HINCRBY KEY field-# 1; EXPIRE KEY 3600", &[3, 100]),
        ("HSET KEY f# v; HEXPIRE KEY 3600 FIELDS 1 f#", &[3, 100]),
        ("SADD KEY member-#", &[3, 100, 3000]),
        ("SADD KEY a-member-with-a-long-name-#", &[100]),
        ("ZADD KEY # member-#", &[3, 100, 3000]),
        ("ZINCRBY KEY 0.5 member-#", &[3, 100, 3000]),
        ("HINCRBY KEY 170000000#000 1", &[10, 60]),
        ("RPUSH KEY element-#", &[3, 100, 3000]),
        ("XADD KEY * field value-#", &[3, 100, 3000]),
        (
            "XADD KEY * f v; XGROUP CREATE KEY g 0; XREADGROUP GROUP g c STREAMS KEY >",
            &[3, 100],
        ),
        ("PFADD KEY element-#", &[3, 20, 100, 1000, 6000]),
    ] {
        for elements in element_counts {
            let ratio = reported_share(commands, *elements);
            if !(0.9..=1.1).contains(&ratio) {
                misses.push(format!("{elements} times {commands}: {ratio:.2}"));
            }
        }
    }
    assert!(misses.is_empty(), "{misses:#?}");
}

/// Returns the sum of `MEMORY USAGE` over many keys, divided by what they add to `used_memory`.
fn reported_share(commands: &str, elements: usize) -> f64 {
    let mut store = empty_store();
    store.set_time(1_700_000_000_000);
    store.discard_frames();
    let used = |store: &Store| ALLOCATOR.allocated() - store.keys.spare_memory();
    let before = used(&store);

    let commands = commands.replace("LONG", &"v".repeat(500));
    for number in 0..6000 {
        let lines = commands
            .replace("KEY", &(number / elements).to_string())
            .replace('#', &(number % elements).to_string());
        for line in lines.split("; ") {
            let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            execute(&mut store, Database::STORED, &args, &mut Replies::default());
        }
        store.discard_frames();
    }
    let allocated = used(&store) as f64 - before as f64;

    let mut replies = Replies::default();
    for name in store.names() {
        execute(
            &mut store,
            Database::STORED,
            &[b"MEMORY", b"USAGE", &name],
            &mut replies,
        );
    }
    let sizes = replies.take().into_iter().map(|reply| match reply {
        Reply::Integer(size) => size as f64,
        other => panic!("{other:?}"),
    });
    sizes.sum::<f64>() / allocated
}

#[test]
#[ignore = "slow: large data"]
fn a_small_hash_with_a_ttl_on_a_field_takes_at_most_twice_the_memory_of_redis() {
    /// The size in Redis 7.4 of a hash of 4 fields, of which one has a TTL.
    const REDIS: usize = 188;

    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let hash = "HSET KEY field--1 value--1 field--2 1000 field--3 value--3 field--4 value--4";
    let ttl = "HEXPIRE KEY 1000 FIELDS 1 field--2";
    let brief = "HPEXPIRE KEY 1 FIELDS 1 field--3";
    for (what, commands) in [
        ("a TTL", &[hash, ttl][..]),
        (
            "a TTL and an increment",
            &[hash, ttl, "HINCRBY KEY field--2 1"],
        ),
        (
            "a TTL, after another field has expired",
            &[hash, ttl, brief],
        ),
    ] {
        let size = size_of_key(commands);
        println!("{what}: {size} bytes");
        assert!(size <= 2 * REDIS, "a hash with {what} takes {size} bytes");
    }
}

#[test]
#[ignore = "slow: large data"]
fn shrinking_frees_the_buffers_of_a_large_frame_and_keeps_the_open_frame() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let mut store = empty_store();
    let write = |store: &mut Store, number: usize| {
        let key = number.to_string();
        let commands: [&[&[u8]]; 2] = [&[b"INCR", key.as_bytes()], &[b"SET", b"k", b"value"]];
        for args in commands {
            execute(store, Database::STORED, args, &mut Replies::default());
        }
    };
    for number in 0..KEYS {
        write(&mut store, number);
        store.take_frames().for_each(drop);
    }
    let before = ALLOCATOR.allocated();

    (0..KEYS).for_each(|number| write(&mut store, number));
    store.take_frames().for_each(drop);
    store.shrink_buffers();
    assert!(ALLOCATOR.allocated() < before + KEYS);

    let [plain, shrunk] = [false, true].map(|shrinks| {
        write(&mut store, 0);
        if shrinks {
            store.shrink_buffers();
        }
        let frames = store.take_frames();
        frames.map(|frame| frame.bytes.len()).sum::<usize>()
    });
    assert_eq!(shrunk, plain);
}

#[test]
fn a_large_result_of_bitop_is_not_copied() {
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let mut store = empty_store();
    let mut run = |args: &[&[u8]]| {
        store.take_frames().for_each(drop);
        let before = ALLOCATOR.allocated();
        execute(&mut store, Database::STORED, args, &mut Replies::default());
        ALLOCATOR.allocated().saturating_sub(before)
    };

    let bitmap = vec![1; quipu_store::SharedBytes::MIN];
    run(&[b"SET", b"a", &bitmap]);
    let size = run(&[b"BITOP", b"AND", b"b", b"a", b"a"]);
    assert!(size < bitmap.len() * 3 / 2, "{size} bytes");
}

/// Three sites that all write the same keys.
struct ThreeSites {
    stores: [Store; 3],
    now: u64,
    starts: u64,
}

impl ThreeSites {
    fn new() -> Self {
        let stores = ["paris", "tokyo", "oslo"]
            .map(|name| Store::new(ReplicaId::new(NodeName::new(name), 1), 7));
        Self {
            stores,
            now: 1_700_000_040_000,
            starts: 1,
        }
    }

    /// Lets a minute pass, in which each site runs a command `count` times. `#` is the number of the run, and the
    /// order is random. `%` is a random amount of up to 1,000, and a quarter of the runs with one are left out.
    fn write(&mut self, command: &str, count: usize) {
        self.now += 60_000;
        for store in &mut self.stores {
            store.upgrade_format(FORMAT);
            store.expect_others(true);
            store.set_time(self.now);
        }

        let mut rng = fastrand::Rng::with_seed(self.now);
        let mut numbers: Vec<_> = (0..count).collect();
        for _ in 0..self.stores.len() {
            let [writer, others @ ..] = &mut self.stores;
            rng.shuffle(&mut numbers);
            for number in &numbers {
                if command.contains('%') && rng.u8(..4) == 0 {
                    continue;
                }
                let line = command.replace('#', &number.to_string());
                let line = line.replace('%', &rng.u32(1..=1000).to_string());
                let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
                execute(writer, Database::STORED, &args, &mut Replies::default());
            }
            for frame in writer.take_frames() {
                for other in &mut *others {
                    assert_eq!(other.receive(&frame.bytes), Ok(Receipt::Applied));
                }
            }
            self.stores.rotate_left(1);
        }
    }

    /// Starts each site again from its snapshot, and lets it fold its earlier sums.
    fn restart(&mut self) {
        self.starts += 1;
        for store in &mut self.stores {
            let id = ReplicaId::new(store.id().node, self.starts);
            let mut new = Store::restore(id, 7, &store.snapshot_head()).expect("a valid head");
            let (chunk, _) = store.snapshot_chunk(Cursor::default(), usize::MAX);
            new.add_chunk(&chunk).expect("a valid chunk");
            new.fold_previous_incarnations(&new.version());
            *store = new;
        }
    }

    /// Returns the memory of one site's keys, without the buffers and the history of its store.
    fn into_size(self) -> usize {
        let [mut store, ..] = self.stores;
        let mut empty = Store::new(store.id(), 7);
        store.shrink_buffers();
        std::mem::swap(&mut store.keys, &mut empty.keys);

        let keys = empty.keys;
        let before = ALLOCATOR.allocated() - keys.spare_memory();
        drop(keys);
        before - ALLOCATOR.allocated()
    }
}

#[test]
#[ignore = "slow: large data"]
fn the_sums_of_three_sites_stay_small_across_restarts() {
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    for (command, count, minutes, limits) in [
        ("ZINCRBY top 1 video-#", 2000, 5, [110, 110]),
        ("ZINCRBY top 0.25 video-#", 2000, 5, [110, 110]),
        ("INCRBYFLOAT usage-# 0.137", 2000, 5, [120, 120]),
        ("HINCRBYFLOAT usage user-# 0.137", 2000, 5, [120, 120]),
        ("QUIPU.WINDOW ADD hour-# %", 50, 70, [600, 700]),
        ("QUIPU.WINDOW ADD half-# % LAST 1800", 50, 40, [600, 600]),
    ] {
        for (restarts, max) in [0, 4].into_iter().zip(limits) {
            let mut sites = ThreeSites::new();
            for minute in 1..=minutes {
                sites.write(command, count);
                if minute % (minutes / 5) == 0 && sites.starts <= restarts {
                    sites.restart();
                }
            }

            let size = sites.into_size() / count;
            println!("{command}, {restarts} restarts: {size} bytes");
            assert!(size <= max, "{command}, {restarts} restarts: {size} bytes");
        }
    }
}

/// Returns the average memory of 30,000 elements that `command` adds one by one, three in a millisecond. The number
/// of the element is appended to `command`, and `other` is executed after each.
fn size_of_element(command: &str, other: &str) -> f64 {
    const ELEMENTS: usize = 30_000;
    let mut store = empty_store();
    let before = ALLOCATOR.allocated();
    for number in 0..ELEMENTS {
        store.set_time(1_700_000_000_000 + number as u64 / 3);
        for command in [&format!("{command}{number:08}"), other] {
            let args: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
            execute(&mut store, Database::STORED, &args, &mut Replies::default());
        }
        store.take_frames().for_each(drop);
    }
    (ALLOCATOR.allocated() - before) as f64 / ELEMENTS as f64
}

#[test]
#[ignore = "slow: large data"]
fn an_element_of_a_long_list_takes_few_bytes_beside_its_value() {
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    for (name, other) in [("RPUSH", "GET l"), ("LPUSH", "GET l"), ("RPUSH", "INCR n")] {
        let size = size_of_element(&format!("{name} l 12-elements-"), other);
        println!("{name} and {other}: {size:.1} bytes");
        assert!(size < 25.0, "{name} and {other}: {size} bytes for 20");
    }
}

#[test]
#[ignore = "slow: large data"]
fn an_entry_of_a_long_stream_takes_few_bytes_beside_its_content() {
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    for (texts, other) in [
        ("f 19-bytes-", "GET x"),
        ("f 19-bytes-", "INCR n"),
        ("a 1 b 2 c 3 d 4 e 10-b", "GET x"),
    ] {
        let size = size_of_element(&format!("XADD x * {texts}"), other);
        println!("{texts} and {other}: {size:.1} bytes");
        assert!(size < 28.0, "{texts} and {other}: {size} bytes for 20");
    }
}

/// Returns the memory for each member of a sorted set. Names have 10 bytes. Scores grow, or are random.
fn size_of_member(members: usize, grows: bool) -> usize {
    let mut store = empty_store();
    let mut rng = fastrand::Rng::with_seed(5);
    let before = ALLOCATOR.allocated();
    for number in 0..members {
        if number % 100 == 0 {
            store.take_frames().for_each(drop);
        }
        let points = if grows {
            number
        } else {
            rng.usize(..1_000_000_000)
        };
        let points = points.to_string();
        let member = format!("{number:010}");
        execute(
            &mut store,
            Database::STORED,
            &[b"ZADD", b"z", points.as_bytes(), member.as_bytes()],
            &mut Replies::default(),
        );
    }

    store.take_frames().for_each(drop);
    (ALLOCATOR.allocated() - before) / members
}

#[test]
#[ignore = "slow: large data"]
fn large_sorted_sets_take_half_the_memory_of_redis() {
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    // Redis 7.0 takes 112 bytes.
    for members in [10_000, 30_000, 100_000] {
        let sizes = [false, true].map(|grows| size_of_member(members, grows));
        println!("{members} members: {sizes:?}");
        assert!(
            sizes.into_iter().all(|size| size <= 60),
            "{members} members take {sizes:?} bytes"
        );
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_chunk_of_a_snapshot_takes_memory_for_itself_alone() {
    const MEMBERS: usize = 20_000;
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    for (command, what) in [
        ("HSET key", "field value"),
        ("SADD key", "member"),
        ("ZADD key", "1 member"),
        ("RPUSH key", "value"),
        ("XADD key *", "field value"),
    ] {
        let mut store = Store::new(ReplicaId::new(NodeName::new("s"), 1), 7);
        store.upgrade_format(FORMAT);
        for number in 0..MEMBERS {
            let line = format!("{command} {}", what.replace('e', &format!("{number}-")));
            let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            execute(&mut store, Database::STORED, &args, &mut Replies::default());
        }
        store.take_frames().for_each(drop);

        let mut from = Some(Cursor::default());
        let mut chunks = 0;
        while let Some(at) = from {
            let before = ALLOCATOR.total_allocated();
            from = store.snapshot_chunk(at, 1000).1;
            let taken = ALLOCATOR.total_allocated() - before;
            assert!(
                taken < 50_000,
                "{command}: chunk {chunks} took {taken} bytes"
            );
            chunks += 1;
        }
        assert!(chunks > MEMBERS / 200, "{command}: {chunks} chunks");
    }
}

/// With `QUIPU_ELEMENTS=200000`, `--release` and `--nocapture`, this prints the time and the memory that a draft needs
/// for a large key. A *block* is here a piece of a collection that is copied on write.
#[test]
#[ignore = "slow: large data"]
#[expect(clippy::disallowed_methods, reason = "the times are only printed")]
fn a_draft_copies_only_the_touched_blocks_of_a_large_key_and_drops_them_when_idle() {
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let elements = std::env::var("QUIPU_ELEMENTS").map_or(30_000, |text| text.parse().unwrap());
    for (fill, decision) in [
        ("RPUSH key element-#", "LPOP key"),
        ("SADD key element-#", "SPOP key"),
        ("HSET key element-# value-#", "HSETNX key field value"),
        ("ZADD key # element-#", "ZPOPMIN key"),
        ("XADD key * field element-#", "XGROUP CREATE key group 0"),
        ("APPEND key element-#", "GETEX key EX 1000"),
    ] {
        let mut source = empty_store();
        let empty = ALLOCATOR.allocated();
        for number in 0..elements {
            let line = fill.replace('#', &number.to_string());
            let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            execute(
                &mut source,
                Database::STORED,
                &args,
                &mut Replies::default(),
            );
            source.take_frames().for_each(drop);
        }
        let original = ALLOCATOR.allocated() - empty;

        let mut draft = draft::new(
            &mut source,
            ReplicaId::new(NodeName::new(ELECTED), 1),
            &[],
            7,
        )
        .unwrap();
        let args: Vec<&[u8]> = decision.split(' ').map(str::as_bytes).collect();
        let command = CommandSpec::find(&args).unwrap();

        let before = ALLOCATOR.allocated();
        let start = Instant::now();
        draft::run(
            &mut draft,
            &mut source,
            Database::STORED,
            command,
            &args[1..],
            &mut Replies::default(),
        );
        let time = start.elapsed();
        let copy = ALLOCATOR.allocated() - before;
        println!(
            "{decision}: {time:.1?} and {} KB for a key of {} KB",
            copy >> 10,
            original >> 10
        );

        for frame in draft.take_frames() {
            source.receive(&frame.bytes).unwrap();
        }
        for now in [0, 10_000] {
            draft::trim(&mut draft, &mut source, now);
        }
        drop(source.keys.take_lazy_free());

        // The race detector's cache and the first cells have a fixed size.
        let [copy, left] = [copy, ALLOCATOR.allocated().saturating_sub(before)]
            .map(|bytes| bytes.saturating_sub(80 << 10));
        // A string is one block.
        let max = if fill.starts_with("APPEND") {
            original + original / 10
        } else {
            original / 10
        };
        assert!(
            copy < max && left < original / 10,
            "{decision}: {copy} and {left} of {original} bytes"
        );
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_field_with_a_ttl_in_a_large_hash_takes_at_most_twice_the_memory_of_redis() {
    const FIELDS: usize = 30_000;
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let mut store = empty_store();
    let before = ALLOCATOR.allocated();
    run_numbered(&mut store, "HSETEX h EX 1000 FIELDS 1 f# v#", 0..FIELDS);

    let size = (ALLOCATOR.allocated() - before) / FIELDS;
    assert!(size <= 2 * 68, "{size} bytes");
}

#[test]
#[ignore = "slow: large data"]
fn a_drained_collection_frees_its_memory() {
    const ENTRIES: usize = 30_000;
    let _guard = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    for (add, remove) in [
        ("HSET k f# 1", "HDEL k f#"),
        ("HINCRBY k f# 1", "HDEL k f#"),
        ("SADD k m#", "SREM k m#"),
        ("ZADD k # m#", "ZPOPMIN k"),
    ] {
        let mut store = empty_store();
        let before = ALLOCATOR.allocated();
        run_numbered(&mut store, add, 0..ENTRIES);
        let full = ALLOCATOR.allocated() - before;

        run_numbered(&mut store, remove, 50..ENTRIES);
        let drained = ALLOCATOR.allocated().saturating_sub(before);
        assert!(drained < full / 10, "{remove}: {drained} of {full} bytes");
    }
}

/// Runs a command for each number, which replaces `#`.
fn run_numbered(store: &mut Store, command: &str, numbers: std::ops::Range<usize>) {
    for number in numbers {
        let command = command.replace('#', &number.to_string());
        let args: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
        execute(store, Database::STORED, &args, &mut Replies::default());
        store.take_frames().for_each(drop);
    }
}
