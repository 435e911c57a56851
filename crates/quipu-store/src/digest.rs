//! The comparison of watched keys between two sites.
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
const COUNTERS: [&[u8]; 5] = [b"hlen", b"scard", b"zcard", b"llen", b"xlen"];

/// A command, the arguments after its key, and the number of parts of the reply that belong together.
type Reader = (&'static [u8], &'static [&'static [u8]], usize);

/// The commands that read all content of a type.
const READERS: [Reader; 7] = [
    (b"get", &[], 1),
    (b"hgetall", &[], 2),
    (b"smembers", &[], 1),
    (b"pfcount", &[], 1),
    (b"zrange", &[b"0", b"-1", b"withscores"], 2),
    (b"lrange", &[b"0", b"-1"], usize::MAX),
    (b"xrange", &[b"-", b"+"], usize::MAX),
];

/// Returns a digest of what readers see under a stored name, equal at all sites. Takes linear time.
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
        let bytes =
            postcard::to_allocvec(&entries).expect("a reply has no part that cannot be encoded");
        digest.update(&bytes);
    }

    // Other keys have the same digest as in releases without states.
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

/// Returns a digest of a recorded reply.
pub fn digest_of_reply(recorded: &[u8]) -> [u8; 20] {
    sha1_smol::Sha1::from(recorded).digest().bytes()
}

/// Returns true if the [`digest`] of a key is cheap. This takes constant time.
pub fn is_small(store: &mut Store, name: &[u8]) -> bool {
    if store.state_size(name) > MAX_SMALL_BYTES {
        return false;
    }

    let mut length = Size::default();
    let mut size = Size::default();
    execute(store, Database::STORED, &[b"strlen", name], &mut length);
    for counter in COUNTERS {
        execute(store, Database::STORED, &[counter, name], &mut size);
    }
    if size.count > MAX_SMALL_ENTRIES
        || usize::try_from(length.count).unwrap_or(0) > MAX_SMALL_BYTES
    {
        return false;
    }

    for (reader, options, _) in READERS {
        let call = [&[reader, name], options].concat();
        execute(store, Database::STORED, &call, &mut size);
    }
    size.bytes <= MAX_SMALL_BYTES
}

/// Measures replies without copying them.
#[derive(Default)]
struct Size {
    /// The sum of all integers.
    count: i64,
    /// The length of all byte strings.
    bytes: usize,
}

impl Output for Size {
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
