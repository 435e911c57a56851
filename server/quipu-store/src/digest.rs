//! Digests of keys and replies, with which two sites check that they see the same value, as for `WATCH`.
//!
//! A digest is computed from command replies, not from the in-memory representation, so it is the same for
//! all encodings and releases.

use crate::database::Database;
use crate::execute::execute;
use crate::protocol::{Output, Replies, Reply};
use crate::store::Store;

/// Maximum number of entries of a [small](is_small) key.
const MAX_SMALL_ENTRIES: i64 = 128;

/// Maximum size of a small key's content, in bytes.
const MAX_SMALL_BYTES: usize = 16 << 10;

/// The commands that count the entries of each type in constant time.
const LENGTH_COMMANDS: [&[u8]; 5] = [b"hlen", b"scard", b"zcard", b"llen", b"xlen"];

/// A command, the arguments after its key, and the number of consecutive parts of its reply that form one entry.
/// Entries are sorted before hashing, so `usize::MAX` keeps the order of the whole reply.
type Reader = (&'static [u8], &'static [&'static [u8]], usize);

/// For each type, the command that reads its value. All of them are run on a key, whatever its type.
const READERS: [Reader; 7] = [
    (b"get", &[], 1),
    (b"hgetall", &[], 2),
    (b"smembers", &[], 1),
    (b"pfcount", &[], 1),
    (b"zrange", &[b"0", b"-1", b"withscores"], 2),
    (b"lrange", &[b"0", b"-1"], usize::MAX),
    (b"xrange", &[b"-", b"+"], usize::MAX),
];

/// Returns a digest of the value under a stored name, equal at sites with the same changes. It does not cover TTLs or
/// a stream's consumer groups. Takes linear time.
pub fn digest(store: &mut Store, name: &[u8]) -> [u8; 20] {
    let mut digest = sha1_smol::Sha1::new();
    for (reader, options, width) in READERS {
        let mut replies = Replies::default();
        let call = [&[reader, name], options].concat();
        execute(store, Database::STORED, &call, &mut replies);
        let parts = match replies.take().pop() {
            Some(Reply::Array(parts)) => parts,
            reply => reply.into_iter().collect(),
        };

        // Sites can list the same entries in different orders.
        let mut entries: Vec<&[Reply]> = parts.chunks(width).collect();
        entries.sort();
        let bytes = postcard::to_vec(&entries).expect("a reply has no part that cannot be encoded");
        digest.update(&bytes);
    }

    // A key without a CRDT state adds nothing here.
    let mut replies = Replies::default();
    execute(
        store,
        Database::STORED,
        &[b"quipu.state", b"since", name, b""],
        &mut replies,
    );
    if let Some(Reply::Bulk(state)) = replies.take().pop() {
        digest.update(&state);
    }
    digest.digest().bytes()
}

/// Returns a digest of a reply that is encoded as a `Recording`.
pub fn digest_of_reply(recorded: &[u8]) -> [u8; 20] {
    sha1_smol::Sha1::from(recorded).digest().bytes()
}

/// Returns true if a key has few and short entries, so that its [`digest`] is cheap. The cost of this check does
/// not grow with the key.
pub fn is_small(store: &mut Store, name: &[u8]) -> bool {
    if store.state_size(name) > MAX_SMALL_BYTES {
        return false;
    }

    let mut string_len = ReplySize::default();
    let mut size = ReplySize::default();
    execute(store, Database::STORED, &[b"strlen", name], &mut string_len);
    for command in LENGTH_COMMANDS {
        execute(store, Database::STORED, &[command, name], &mut size);
    }
    if size.count > MAX_SMALL_ENTRIES
        || usize::try_from(string_len.count).unwrap_or(0) > MAX_SMALL_BYTES
    {
        return false;
    }

    for (reader, options, _) in READERS {
        let call = [&[reader, name], options].concat();
        execute(store, Database::STORED, &call, &mut size);
    }
    size.bytes <= MAX_SMALL_BYTES
}

/// An output that measures replies without copying them.
#[derive(Default)]
struct ReplySize {
    /// The sum of all integers.
    count: i64,
    /// The length of all byte strings.
    bytes: usize,
}

impl Output for ReplySize {
    fn integer(&mut self, value: i64) {
        self.count = self.count.saturating_add(value);
    }

    fn bulk(&mut self, value: &[u8]) {
        self.bytes += value.len();
    }

    fn status(&mut self, _: &str) {}
    fn error(&mut self, _: &str) {}
    fn null(&mut self) {}
    fn null_array(&mut self) {}
    fn array(&mut self, _: usize) {}
    fn map(&mut self, _: usize) {}
    fn set(&mut self, _: usize) {}
    fn pairs(&mut self, _: usize) {}
    fn pair(&mut self) {}
    fn streams(&mut self, _: usize) {}
    fn stream(&mut self) {}
}
