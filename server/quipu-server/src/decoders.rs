//! Feeds bytes to the decoders of RESP, the WAL, links and Redis's files, for fuzzing and for the test that replays its
//! corpus.

use std::iter::successors;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_rdb::{Input, Item, Reader, seal_dump};
use quipu_site::data_dir::{Rest, record, records, rest};
use quipu_site::{CausalBuffer, DeltaHeartbeat, Hello, Message, MonotonicTime};
use quipu_store::{Cursor, FORMAT, Output, Receipt, Replies, Reply, Store, Version};
use serde_bytes::Bytes;

use crate::link::fuzzing::feed_signals;
use crate::net::resp::{Request, Writer, parse};

/// The origin of fuzzed bytes, which selects the decoder.
#[derive(Clone, Copy, Debug)]
pub enum FuzzSource {
    /// Requests of a client.
    Client,
    /// A segment of the WAL.
    Wal,
    /// Messages of another site.
    Link,
    /// A file of Redis.
    File,
}

impl FuzzSource {
    /// All sources, by the name of their fuzz target.
    pub const ALL: [(&'static str, Self); 4] = [
        ("resp", Self::Client),
        ("log", Self::Wal),
        ("link", Self::Link),
        ("rdb", Self::File),
    ];
}

/// Decodes bytes as the server does. Panics if an invariant does not hold.
pub fn feed(source: FuzzSource, bytes: &[u8]) {
    match source {
        FuzzSource::Client => feed_requests(bytes),
        FuzzSource::Wal => feed_wal(bytes),
        FuzzSource::Link => {
            let mut site = FuzzSite::new();
            let mut rest = bytes;
            // A corrupt message ends the link.
            while let Ok((message, after)) = postcard::take_from_bytes::<Message>(rest) {
                site.receive(&message);
                rest = after;
            }
            site.check();
            let _ = Hello::decode(bytes);
            feed_signals(bytes);
        }
        FuzzSource::File => feed_file(bytes),
    }
}

/// Parses bytes as an append-only file and as an RDB file, and restores all values of the latter.
fn feed_file(bytes: &[u8]) {
    let mut site = FuzzSite::new();
    let mut input = Input::new(bytes);
    // Corrupt files are expected to cause errors.
    while let Ok(Some(_)) = input.command() {}
    let Ok(mut reader) = Reader::new(Input::new(bytes)) else {
        return;
    };

    while let Ok(Some(item)) = reader.next_item() {
        if let Item::Value(chunk) = item {
            let dump = seal_dump(chunk.content, u16::try_from(reader.version()).unwrap_or(0));
            site.call(&[b"RESTORE", &chunk.key, b"0", &dump, b"REPLACE"]);
        }
    }
    site.check();
}

/// Parses and executes requests. Checks that a replica that applies the resulting frames has the same content.
fn feed_requests(bytes: &[u8]) {
    let mut site = FuzzSite::new();
    let mut at = 0;
    while at < bytes.len() {
        let is_authorized = at % 2 == 0;
        let (args, length) = match parse(&bytes[at..], is_authorized) {
            Request::Command(args, length) => {
                (args.iter().map(|arg| arg.to_vec()).collect(), length)
            }
            Request::Line(args, length) => (args, length),
            Request::Partial(needed) => {
                assert!(
                    needed > bytes.len() - at,
                    "a complete request was reported as partial"
                );
                break;
            }
            Request::Invalid(_) => break,
        };

        assert!((1..=bytes.len() - at).contains(&length));
        let begin = parse(&bytes[at..at + length - 1], is_authorized);
        assert!(
            matches!(begin, Request::Partial(needed) if needed <= length),
            "a truncated request was parsed"
        );

        let args: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
        check_encoding(&args);
        if !may_allocate_much(&args) {
            site.call(&args);
        }

        at += length;
    }

    let mut replica = FuzzSite::new();
    replica.store = Store::new(id("rome"), 8);
    for frame in site.store.take_frames() {
        assert_eq!(
            replica.store.receive(&frame.bytes),
            Ok(Receipt::Applied),
            "a frame that the store made"
        );
    }
    assert_eq!(
        replica.content(),
        site.content(),
        "replaying the WAL gives other content"
    );
    site.check();
}

/// Checks that a command survives encoding and parsing.
fn check_encoding(args: &[&[u8]]) {
    let mut command = Writer::default();
    command.array(args.len());
    for arg in args {
        command.bulk(arg);
    }

    assert_eq!(
        parse(&command.bytes, true),
        Request::Command(args.into(), command.bytes.len())
    );
}

/// Returns true for a `SETRANGE`, `SRANDMEMBER` or `HRANDFIELD` whose offset or count has more than four characters.
/// Other commands that can allocate much memory are not recognized.
fn may_allocate_much(args: &[&[u8]]) -> bool {
    let names: [&[u8]; 3] = [b"setrange", b"srandmember", b"hrandfield"];
    let is_listed = |arg: &&[u8]| names.iter().any(|name| arg.eq_ignore_ascii_case(name));
    args.first().is_some_and(is_listed) && args.get(2).is_some_and(|number| number.len() > 4)
}

/// Reads bytes as a WAL segment, and as record contents. Corrupt bytes rarely have a valid checksum.
fn feed_wal(bytes: &[u8]) {
    let (frames, valid_len) = records(bytes);
    assert_eq!(
        rest(&bytes[valid_len..]) == Rest::Nothing,
        bytes[valid_len..].iter().all(|byte| *byte == 0)
    );

    let contents = split(bytes);
    let whole: Vec<u8> = contents
        .iter()
        .flat_map(|content| record(content))
        .collect();
    assert_eq!(records(&whole), (contents.clone(), whole.len()));

    for frames in [frames, contents] {
        let mut site = FuzzSite::new();
        for frame in frames {
            site.receive_frame(frame);
        }
        site.check();
    }
}

/// Splits bytes into non-empty parts, each prefixed with a two-byte length. The last part may be truncated.
fn split(mut bytes: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk() {
        let (part, rest) = rest.split_at(usize::from(u16::from_le_bytes(*length)).min(rest.len()));
        if !part.is_empty() {
            parts.push(part);
        }
        bytes = rest;
    }
    parts
}

/// Joins parts, each prefixed with a two-byte length, as [`split`] reads them.
fn join(parts: &[Vec<u8>]) -> Vec<u8> {
    let length = |part: &[u8]| {
        u16::try_from(part.len())
            .expect("examples are short")
            .to_le_bytes()
    };
    parts
        .iter()
        .flat_map(|part| [&length(part)[..], part].concat())
        .collect()
}

/// A site that accepts every message.
struct FuzzSite {
    store: Store,
    causal_buffer: CausalBuffer,
    has_snapshot: bool,
}

impl FuzzSite {
    fn new() -> Self {
        let mut store = Store::new(id("paris"), 7);
        store.upgrade_format(FORMAT);
        Self {
            store,
            causal_buffer: CausalBuffer::default(),
            has_snapshot: false,
        }
    }

    fn receive_frame(&mut self, frame: &[u8]) {
        // Corrupt frames are expected to cause errors.
        let _ = self
            .causal_buffer
            .receive(&mut self.store, with_format(frame).into());
    }

    fn receive(&mut self, message: &Message<'_>) {
        match message {
            Message::Frame(frame) => self.receive_frame(frame),
            Message::SnapshotHead(head) => {
                // The encoding of a head depends on its format.
                let restore = |head: &[u8]| Store::restore(id("paris"), 7, head);
                if let Ok(store) = restore(&with_format(head)).or_else(|_| restore(head)) {
                    self.store = store;
                }
            }
            Message::SnapshotChunk(chunk) => {
                self.has_snapshot = true;
                let _ = self.store.add_chunk(chunk);
            }
            Message::Requests { version, .. } | Message::SnapshotEnd(version) => {
                if let Ok(version) = Version::decode(version) {
                    self.store.knows(&version);
                }
            }
            Message::MissingValue(key) => self.store.write_out(key),
            Message::EditConflict(key) => {
                quipu_store::mark_string_conflicting(&mut self.store, key);
            }
            Message::Published { .. }
            | Message::DeltaHeartbeat(_)
            | Message::Problem(_)
            | Message::Absent { .. }
            | Message::Script { .. }
            | Message::SnapshotPart(_)
            | Message::Transfer(..)
            | Message::Stuck
            | Message::Inquiry(_)
            | Message::InquiryAnswer(_)
            | Message::Clock(_)
            | Message::Diverged(_)
            | Message::EscrowRequest { .. }
            | Message::EscrowGrant { .. }
            | Message::RetiredFormat
            | Message::RetiredHeartbeat
            | Message::RetiredSubscribers
            | Message::SyncRequest(_)
            | Message::Synced(_)
            | Message::Subscriptions { .. }
            | Message::ShardPublished { .. }
            | Message::Raft { .. }
            | Message::Entries { .. }
            | Message::ForLeader(_)
            | Message::SessionLost { .. }
            | Message::OnDisk(_)
            | Message::ReadKeys(_) => {}
        }
    }

    /// Checks that everything the site has accepted can be read, changed and copied. Ends with `FLUSHALL`.
    fn check(&mut self) {
        for key in self.keys() {
            for command in "GET HGETALL SMEMBERS PFCOUNT TTL QUIPU.EXPLAIN INCR PERSIST".split(' ')
            {
                self.call(&[command.as_bytes(), &key]);
            }
            self.call(&[b"HINCRBY", &key, b"field", b"1"]);
        }

        let frames: Vec<_> = self.store.take_frames().collect();
        let chunks = snapshot_chunks(&mut self.store, 1 << 20);
        let mut snapshot = Store::restore(id("tokyo"), 8, &self.store.snapshot_head())
            .expect("a snapshot that the store made");
        for chunk in chunks {
            snapshot
                .add_chunk(&chunk)
                .expect("a chunk that the store made");
        }

        let known = frames
            .iter()
            .all(|frame| snapshot.receive(&frame.bytes).is_ok());
        assert!(known, "a frame that the store made is corrupt");

        self.call(&[b"FLUSHALL"]);
        // A snapshot chunk may hold changes whose frames have not arrived. Until then they cannot be removed.
        assert!(self.has_snapshot || self.keys().is_empty());
    }

    /// Returns each key with the replies of several read commands. The elements of array replies are sorted.
    fn content(&mut self) -> Vec<(Vec<u8>, Vec<Option<Reply>>)> {
        let mut keys = self.keys();
        keys.sort();

        let commands = ["GET", "HGETALL", "SMEMBERS", "PFCOUNT", "PEXPIRETIME"];
        let mut read = |command: &str, key: &[u8]| {
            let mut reply = self.call(&[command.as_bytes(), key]);
            if let Some(Reply::Array(parts)) = &mut reply {
                parts.sort_by_key(|part| format!("{part:?}"));
            }
            reply
        };
        let mut all = |key: &[u8]| commands.iter().map(|command| read(command, key)).collect();

        keys.into_iter()
            .map(|key| (key.clone(), all(&key)))
            .collect()
    }

    fn keys(&mut self) -> Vec<Vec<u8>> {
        let Some(Reply::Array(keys)) = self.call(&[b"KEYS", b"*"]) else {
            panic!("KEYS returns an array")
        };
        let name = |key| {
            if let Reply::Bulk(key) = key {
                key
            } else {
                panic!("keys are strings")
            }
        };
        keys.into_iter().map(name).collect()
    }

    fn call(&mut self, args: &[&[u8]]) -> Option<Reply> {
        let mut replies = Replies::default();
        quipu_store::execute(
            &mut self.store,
            quipu_store::Database::STORED,
            args,
            &mut replies,
        );
        replies.take().pop()
    }
}

fn snapshot_chunks(store: &mut Store, size: usize) -> Vec<Vec<u8>> {
    let first = store.snapshot_chunk(Cursor::default(), size);
    let chunks = successors(Some(first), |(_, next)| {
        next.map(|cursor| store.snapshot_chunk(cursor, size))
    });
    chunks.map(|(chunk, _)| chunk.into_vec()).collect()
}

/// Replaces the first byte by the current format, so that inputs of earlier versions remain useful.
fn with_format(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    if let Some(first) = bytes.first_mut() {
        *first = FORMAT;
    }
    bytes
}

fn id(site: &str) -> ReplicaId {
    ReplicaId::new(NodeName::new(site), 1)
}

/// Returns valid inputs, which tests then corrupt.
pub fn examples(source: FuzzSource) -> Vec<Vec<u8>> {
    if let FuzzSource::Client = source {
        let line = b"SET \"a b\" 'it\\'s' \"\\x00\\n\"\r\n*1\r\n$4\r\nPING\r\n".to_vec();
        let long = [
            b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100\r\n".to_vec(),
            vec![b'v'; 100],
            b"\r\n".to_vec(),
        ];
        return vec![
            line,
            long.concat(),
            COMMANDS.replace('|', "\n").into_bytes(),
        ];
    }

    let (frames, mut store) = example_frames();
    if let FuzzSource::File = source {
        let mut file = quipu_rdb::Writer::new(Vec::new()).expect("memory");
        store.begin_save();
        while let Some((chunk, _)) = store.save_chunk(100) {
            file.add(&chunk).expect("memory");
        }
        return vec![file.finish().expect("memory")];
    }

    if let FuzzSource::Wal = source {
        let segment = frames.iter().flat_map(|frame| record(frame)).collect();
        return vec![join(&frames), join(&frames[..1]), segment];
    }

    let version = store.version().encode();
    let version = Bytes::new(&version);
    let mut snapshot = Message::SnapshotHead(Bytes::new(&store.snapshot_head())).encode();
    for chunk in snapshot_chunks(&mut store, 100) {
        snapshot.extend(Message::SnapshotChunk(Bytes::new(&chunk)).encode());
    }
    snapshot.extend(Message::SnapshotEnd(version).encode());

    let heartbeat = Message::DeltaHeartbeat(DeltaHeartbeat::of_version(
        id("oslo"),
        &store.version(),
        1,
        MonotonicTime(1),
    ));
    let frames = frames
        .iter()
        .flat_map(|frame| Message::Frame(Bytes::new(frame)).encode());
    vec![
        snapshot,
        heartbeat.encode().into_iter().chain(frames).collect(),
    ]
}

/// Commands that change strings, counters, sets, hashes, `HyperLogLog` keys and expiries.
const COMMANDS: &str = "SET s text|INCRBY n 5|INCRBYFLOAT d .5|SADD m a b c|SREM m a|HSET h f v g w|HINCRBY h n 3|HDEL h f|\
                        PFADD p x y|EXPIRE s 100|DEL n|INCR n|HINCRBYFLOAT h d 1e30|DEL p|PFADD p x|SETRANGE s 1200 x|APPEND s y|COPY h i|\
                        FLUSHALL|INCR n";

/// Returns the frames of two sites, one of which starts several times, and the final store.
fn example_frames() -> (Vec<Vec<u8>>, Store) {
    let mut frames: Vec<Vec<u8>> = Vec::new();
    let mut site = FuzzSite::new();
    for (name, incarnation) in [("oslo", 1), ("oslo", 2), ("rome", 1), ("oslo", 3)] {
        site.store = Store::new(
            ReplicaId::new(NodeName::new(name), incarnation),
            incarnation,
        );
        site.store.upgrade_format(FORMAT);
        for frame in &frames {
            assert_eq!(
                site.store.receive(frame),
                Ok(Receipt::Applied),
                "a frame that the store made"
            );
        }

        let version = site.store.version();
        site.store.fold_previous_incarnations(&version);
        for command in COMMANDS.split('|') {
            site.call(&command.split(' ').map(str::as_bytes).collect::<Vec<_>>());
            frames.extend(site.store.take_frames().map(|frame| frame.bytes.into_vec()));
        }
    }
    (frames, site.store)
}
