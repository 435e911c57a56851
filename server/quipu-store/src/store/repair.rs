//! Rebuilds the keys that a damaged snapshot has lost, from frames that are older than the snapshot.
//!
//! A restored store ignores those frames, because its version includes them. So a second store is rewound to receive
//! them, and the first one adopts the lost keys from it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use serde_bytes::Bytes;

use super::Store;
use super::chunk::ChunkKeys;
use super::flush::RecentFrames;
use super::snapshot::CHUNK_BYTES;
use crate::database::key_at;
use crate::frame::FrameError;
use crate::keyspace::{ObjectSnapshot, PackedKeyReader};

/// The number of consecutive keys that must decode in a damaged chunk. Fewer are likely to be other bytes.
const MIN_RUN: usize = 3;

impl<'a> ChunkKeys<'a> {
    /// Returns the names that can still be read in damaged chunks. No checksum confirms them, so a few may be wrong.
    pub fn readable_names(mut bytes: &'a [u8]) -> Vec<&'a [u8]> {
        let mut names = Vec::new();
        while !bytes.is_empty() {
            let before = names.len();
            let mut rest = bytes;
            while let Some((name, after)) = skip_key(rest)
                && looks_like_name(name)
            {
                names.push(name);
                rest = after;
            }

            if names.len() - before < MIN_RUN {
                names.truncate(before);
                rest = &bytes[1..];
            }
            bytes = rest;
        }
        names
    }
}

/// Decodes a packed or an unpacked key, and returns its name with the remaining bytes.
fn skip_key(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut reader = PackedKeyReader::new(bytes, &[]);
    if let Some(key) = reader.key() {
        return Some((key.name, reader.rest));
    }

    let ((name, _), rest) =
        postcard::take_from_bytes::<(&Bytes, ObjectSnapshot<'_>)>(bytes).ok()?;
    Some((name, rest))
}

/// Returns true if a stored name is text, apart from a database's prefix. A false name would swallow several entries,
/// which have control bytes.
fn looks_like_name(name: &[u8]) -> bool {
    let key = key_at(name);
    !key.is_empty() && !key.iter().any(u8::is_ascii_control)
}

impl Store {
    /// Adds a chunk of a snapshot whose head is lost, and with it its version. Raises `latest` to the number of each
    /// incarnation's latest change in the chunk. Fails as [`Store::add_chunk`] does.
    pub fn add_chunk_without_head(
        &mut self,
        chunk: &[u8],
        latest: &mut BTreeMap<ReplicaId, u64>,
    ) -> Result<(), FrameError> {
        let dots = RefCell::new(Vec::new());
        self.add_chunk_with(chunk, |dot| dots.borrow_mut().push(dot))?;

        for dot in dots.into_inner() {
            let number = latest
                .entry(self.history.id(dot.incarnation()))
                .or_default();
            *number = dot.number().max(*number);
        }
        Ok(())
    }

    /// Counts each incarnation's changes up to the number in `latest` as known, so that new writes replace them.
    pub fn assume_known(&mut self, latest: &BTreeMap<ReplicaId, u64>) {
        self.seal();
        for (id, number) in latest {
            let incarnation = self.history.index_of(*id);
            self.history.raise_known(incarnation, *number);
        }
        self.recent = RecentFrames::restored(self.history.all_known().to_vec(), Vec::new());
    }

    /// Lowers the version of a restored store, so that it applies each incarnation's changes from the number in
    /// `first_changes` on again. The keys keep their content.
    pub fn rewind(&mut self, first_changes: &BTreeMap<ReplicaId, u64>) {
        for (id, first) in first_changes {
            if let Some(incarnation) = self.history.find(*id) {
                self.history.rewind(incarnation, first.saturating_sub(1));
            }
        }

        // The earlier frames are gone, so a flush must not ask for them.
        self.recent = RecentFrames::restored(self.history.all_known().to_vec(), Vec::new());
    }

    /// Copies the keys of `other` into this store, in place of its own content under those names. The `intact` keys
    /// stay as they are. Both stores must write as the same incarnation, and have received the same frames.
    ///
    /// Fails if there are too many incarnations.
    pub fn adopt_keys(
        &mut self,
        mut other: Self,
        intact: &BTreeSet<Vec<u8>>,
    ) -> Result<(), FrameError> {
        // Receiving a frame can cause local changes. Their numbers must not be used again.
        self.seal();
        other.seal();
        self.history.raise_known(self.me, other.last_number());

        for key in intact {
            other.keys.discard(key);
        }
        other
            .chunks(CHUNK_BYTES)
            .try_for_each(|chunk| self.add_chunk(&chunk))
    }
}
