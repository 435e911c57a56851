//! The encoding of a chunk of a [snapshot](super::snapshot).
//!
//! ```text
//! ids of incarnations | flags | packed keys | tombstones | other keys | their extensions | their edits
//! ```
//!
//! Format 4 has only the ids, one flag and the other keys. The remaining sections are omitted if they are empty, so a
//! chunk needs no format number. The flags say whether it has [packed keys](PackedKey) and tombstones.

use std::borrow::Cow;
use std::ops::Range;

use quipu_crdt::ReplicaId;
use serde::Deserialize;
use serde_bytes::Bytes;

use super::tombstones::Batch;
use crate::buffer::Rope;
use crate::causal::History;
use crate::keyspace::{Content, ObjectSnapshot, PackedKey, PackedKeyReader, PartsSnapshot};
use crate::types::EditLog;

/// The flag for a first unpacked key that continues the last key of the previous chunk.
const CONTINUES: u8 = 1;

/// The flag for a section of packed keys.
const HAS_PACKED: u8 = 2;

/// The flag for a section of tombstones.
const HAS_TOMBSTONES: u8 = 4;

/// The size of a small key, in bytes. It limits the memory that is reserved for a list of keys.
const SMALL_KEY: usize = 32;

/// The content unknown to format 4, each with its index among the unpacked keys.
type ChunkExtension<'a> = Vec<(usize, PartsSnapshot<'a>)>;

/// The edits of strings, each with its index in the [`ChunkExtension`].
type ChunkEdits<'a> = Vec<(usize, [Option<Box<Cow<'a, EditLog>>>; 2])>;

/// The keys that go into a chunk.
#[derive(Default)]
pub(super) struct ChunkBuilder<'a> {
    /// See [`CONTINUES`].
    pub(super) continues: bool,
    /// The encoded packed keys.
    pub(super) packed: Vec<u8>,
    /// The other keys, each with the range of its cells to be copied.
    pub(super) keys: Vec<(&'a [u8], Content<'a>, Range<u32>)>,
    pub(super) tombstones: Vec<Cow<'a, Batch>>,
}

impl ChunkBuilder<'_> {
    /// Encodes the chunk. Its dots refer to `ids` by index.
    pub(super) fn encode(&self, ids: &[ReplicaId], history: &History) -> Rope {
        debug_assert!(decode_packed(&self.packed, &[]).is_some());

        let mut bytes = Rope::default();
        let flag = |flag, is_set| if is_set { flag } else { 0 };
        let flags = flag(CONTINUES, self.continues)
            | flag(HAS_PACKED, !self.packed.is_empty())
            | flag(HAS_TOMBSTONES, !self.tombstones.is_empty());
        bytes.encode(&(ids, flags));
        if flags & HAS_PACKED != 0 {
            bytes.encode(&Bytes::new(&self.packed));
        }
        if flags & HAS_TOMBSTONES != 0 {
            bytes.encode(&self.tombstones);
        }

        bytes.encode(&self.keys.len());
        let mut more = ChunkExtension::new();
        for (at, (name, content, cells)) in self.keys.iter().enumerate() {
            bytes.encode(&(Bytes::new(name), content.snapshot(cells)));
            more.extend(
                content
                    .parts_snapshot(cells, history)
                    .map(|parts| (at, parts)),
            );
        }
        if !more.is_empty() {
            bytes.encode(&more);
        }

        let edits = more.into_iter().map(|(_, more)| more.edits).enumerate();
        let edits: ChunkEdits<'_> = edits
            .filter(|(_, edits)| edits.iter().any(Option::is_some))
            .collect();
        if !edits.is_empty() {
            bytes.encode(&edits);
        }
        bytes
    }
}

/// A decoded chunk.
pub(super) struct SnapshotChunk<'a> {
    /// The ids of the incarnations that the dots refer to by index.
    pub(super) ids: Vec<ReplicaId>,
    /// See [`CONTINUES`].
    pub(super) continues: bool,
    pub(super) packed: Vec<PackedKey<'a>>,
    pub(super) keys: Vec<(&'a Bytes, ObjectSnapshot<'a>)>,
    pub(super) more: ChunkExtension<'a>,
    pub(super) tombstones: Vec<Batch>,
}

impl<'a> SnapshotChunk<'a> {
    /// Decodes a chunk for a store whose incarnations have the ids `local_ids`. Fails if it is corrupt.
    pub(super) fn decode(mut bytes: &'a [u8], local_ids: &[ReplicaId]) -> Option<Self> {
        let bytes = &mut bytes;
        let (ids, flags): (Vec<ReplicaId>, u8) = take(bytes)?;
        let packed = match flags & !(CONTINUES | HAS_TOMBSTONES) {
            0 => Vec::new(),
            HAS_PACKED => {
                let same: Vec<_> = ids.iter().zip(local_ids).map(|(a, b)| a == b).collect();
                decode_packed(take(bytes)?, &same)?
            }
            _ => return None,
        };

        let tombstones = if flags & HAS_TOMBSTONES == 0 {
            Vec::new()
        } else {
            take::<Vec<Batch>>(bytes).filter(|batches| batches.iter().all(Batch::is_valid))?
        };

        // The chunks of an old cluster are large, and serde would grow their list step by step.
        let count: usize = take(bytes)?;
        let mut keys = Vec::with_capacity(count.min(bytes.len() / SMALL_KEY));
        for _ in 0..count {
            keys.push(take(bytes)?);
        }

        let mut more: ChunkExtension<'_> = take_optional(bytes)?;
        for (at, edits) in take_optional::<ChunkEdits<'_>>(bytes)? {
            more.get_mut(at)?.1.edits = edits;
        }

        Some(Self {
            ids,
            continues: flags & CONTINUES != 0,
            packed,
            keys,
            more,
            tombstones,
        })
    }
}

fn decode_packed<'a>(bytes: &'a [u8], same_indexes: &[bool]) -> Option<Vec<PackedKey<'a>>> {
    let mut reader = PackedKeyReader::new(bytes, same_indexes);
    let mut keys = Vec::with_capacity(bytes.len() / SMALL_KEY);
    while !reader.rest.is_empty() {
        keys.push(reader.key()?);
    }
    Some(keys)
}

/// Decodes a value from the beginning of `bytes`, and advances past it.
fn take<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(bytes).ok()?;
    *bytes = rest;
    Some(value)
}

/// Like [`take`], for a section that is omitted if it is empty.
fn take_optional<'a, T: Default + Deserialize<'a>>(bytes: &mut &'a [u8]) -> Option<T> {
    if bytes.is_empty() {
        Some(T::default())
    } else {
        take(bytes)
    }
}

/// The keys of a [chunk](super::Store::snapshot_chunk).
pub struct ChunkKeys<'a> {
    /// The stored names. Only the last key can continue in the next chunk.
    pub names: Vec<&'a [u8]>,
    /// True if the first key continues the last key of the previous chunk.
    pub continues: bool,
}

impl<'a> ChunkKeys<'a> {
    /// Decodes the keys of a chunk. Returns `None` if it is corrupt.
    pub fn of(chunk: &'a [u8]) -> Option<Self> {
        let chunk = SnapshotChunk::decode(chunk, &[])?;
        let continues = chunk.continues;

        // Packed keys are always whole, so they go between the two keys that may not be.
        let mut unpacked = chunk.keys.into_iter().map(|(key, _)| &key[..]);
        let mut names: Vec<_> = unpacked.by_ref().take(continues.into()).collect();
        names.extend(chunk.packed.iter().map(|key| key.name));
        names.extend(unpacked);
        Some(Self { names, continues })
    }
}
