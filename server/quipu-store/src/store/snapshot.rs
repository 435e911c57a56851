//! Snapshots of the whole content, made in chunks while the store keeps working.
//!
//! A snapshot consists of a head and chunks. Chunks are taken at different times, so a key may already hold
//! changes made after the head was taken. A restored store must therefore receive all frames after the head's
//! version again, at least up to the version at which the last chunk was taken. Until then its content does
//! not match its version. Applying a change twice is harmless if all later changes follow.
//!
//! A large key is copied by its cells, in several chunks. Its entries keep their cells, except when an expiry
//! hides values or reveals them again. After such a *move*, the next chunk has the whole key, so that repeated moves
//! cannot stall the snapshot.
//!
//! Two snapshots are merged if each site lacks frames that no WAL has any more. Every entry has the dot of
//! its change. An entry stays if both stores have it, or if the other store does not know its change. The sum
//! of a counter grows in place, so its removal also needs a [tombstone](super::tombstones). Those follow the keys.
//!
//! Data in a format before 9 has no tombstones, and a key that regains removed increments is then reported as a
//! race. Sites must agree even in that case, so a merge ends with a change that is in no frame: other sites can only
//! reach the new version through a snapshot.

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::Store;
use super::answers::Answers;
use super::chunk::{ChunkBuilder, SnapshotChunk};
use super::flush::RecentFrames;
use super::homes::{ByPrefix, HomeMap};
use super::legacy;
use super::omissions::Omissions;
use super::races::{RaceKind, record_inexact};
use super::save::Save;
use super::sums::SumReader;
use crate::buffer::Rope;
use crate::causal::{Dot, History, Times};
use crate::database::RESERVED;
use crate::frame::{Frame, FrameError, check_format};
use crate::keyspace::{Env, Keyspace, Object, PREFETCHED};
use crate::types::Change;

/// The position at which a chunk of a snapshot begins. The default is that of the first chunk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The cell of the next key.
    cell: u32,
    /// The cell inside that key's collections from which entries are still to be copied.
    part: u32,
    /// The [number of moves](crate::keyspace::Keyspace::moves) at the previous chunk.
    moves: u64,
    /// The end of the key table at the first chunk. The keys beyond it are newer than the head, so the frames have all
    /// their content. Copying them too would make a snapshot chase the writers.
    end: Option<u32>,
    /// The serial number of the next batch of tombstones, and the end of the batches after the last key. An earlier end
    /// would lose those of a [removal without a list](legacy::unlink), which its frame cannot restore without the key.
    tombstones: Option<(u64, u64)>,
}

/// The beginning of a head. The [`History`] follows.
#[derive(Serialize, Deserialize)]
struct SnapshotHead {
    version: u8,
    now: u64,
}

/// The part of a head that a flush of another site needs.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct HeadExtension<'a> {
    /// The number up to which flushes have removed the changes of each incarnation.
    removed: Vec<u64>,
    /// Encoded frames.
    #[serde(borrow)]
    recent: Vec<&'a Bytes>,
}

/// The data after the [`SnapshotHead`].
#[derive(Default)]
pub(super) struct HeadContent<'a> {
    pub(super) history: History,
    /// The number of keys, or 0 if it is unknown.
    pub(super) keys: usize,
    pub(super) flushes: HeadExtension<'a>,
    pub(super) homes: ByPrefix,
    pub(super) answers: Answers,
    /// The encoded [`HomeMap::head_extension`].
    pub(super) home_extension: Option<&'a [u8]>,
}

impl<'a> HeadContent<'a> {
    fn decode(bytes: &'a [u8]) -> Option<Self> {
        let (mut history, rest) = History::decode(bytes)?;
        let (keys, rest) = postcard::take_from_bytes(rest).ok()?;
        let (times, rest) = Times::decode(rest)?;
        let ((flushes, homes, answers), rest) = postcard::take_from_bytes(rest).ok()?;
        history.times = times;
        Some(Self {
            history,
            keys,
            flushes,
            homes,
            answers,
            home_extension: Some(rest),
        })
    }
}

/// The approximate size of a chunk, in bytes.
pub(super) const CHUNK_BYTES: usize = 1 << 20;

const CORRUPT_CHUNK: FrameError = FrameError::Malformed { at: 0 };

/// The encoded content of a store at one moment.
pub struct LoadedSnapshot {
    head: Vec<u8>,
    chunks: Vec<Rope>,
}

impl Store {
    /// Returns the head of a snapshot: its version and metadata, without keys. Call [`Store::take_frames`] first,
    /// because the head must not count changes that are in no frame yet.
    pub fn snapshot_head(&self) -> Vec<u8> {
        self.snapshot_head_of(self.keys.stored_len())
    }

    /// Like [`Self::snapshot_head`], for a snapshot of only this many keys.
    pub fn snapshot_head_of(&self, keys: usize) -> Vec<u8> {
        let head = SnapshotHead {
            version: self.format,
            now: self.now,
        };
        let mut bytes = Rope::default();
        bytes.encode(&head);
        self.history.encode(&mut bytes);

        let recent: Vec<&Bytes> = self
            .recent
            .frames()
            .map(|frame| Bytes::new(&frame.bytes))
            .collect();
        let flushes = HeadExtension {
            removed: self.recent.flushed_up_to().to_vec(),
            recent,
        };
        bytes.encode(&keys);
        self.history.times.encode(&mut bytes);
        bytes.encode(&(flushes, self.homes.all(), &self.answers));
        bytes.encode(&self.homes.head_extension());
        bytes.into_vec()
    }

    /// Returns the smallest useful limit for [`Self::snapshot_chunk`]. Every chunk repeats the ids of all incarnations,
    /// and at this size they are a few percent of it.
    pub fn min_snapshot_chunk(&self) -> usize {
        const BYTES_PER_INCARNATION: usize = 512;
        self.history.ids().len() * BYTES_PER_INCARNATION
    }

    /// Returns a chunk of a snapshot: about `limit` bytes of keys, starting at `from`. Also returns the position
    /// at which the next chunk begins, or `None` after the last chunk.
    pub fn snapshot_chunk(&self, from: Cursor, limit: usize) -> (Rope, Option<Cursor>) {
        self.snapshot_chunk_of(from, limit, &|_| true)
    }

    /// Like [`Self::snapshot_chunk`], with only the keys whose cells pass a test.
    pub fn snapshot_chunk_of(
        &self,
        from: Cursor,
        limit: usize,
        includes: &dyn Fn(u32) -> bool,
    ) -> (Rope, Option<Cursor>) {
        let end = self.keys.end().min(from.end.unwrap_or(u32::MAX));
        let is_moved = from.part > 0 && self.keys.moves().has_since(from.cell, from.moves);
        let mut cell = from.cell;
        let mut part = if is_moved { 0 } else { from.part };
        // The previous chunk's last key may have been removed meanwhile.
        let continues = part > 0 && self.keys.at(cell).is_some();

        let mut chunk = ChunkBuilder {
            continues,
            ..ChunkBuilder::default()
        };
        let mut size = 0;
        while cell < end && size + chunk.packed.len() < limit {
            if includes(cell)
                && let Some((name, content)) = self.keys.at(cell)
                && !(part == 0 && content.pack(name, &mut chunk.packed).is_some())
            {
                let room = if is_moved && cell == from.cell {
                    usize::MAX
                } else {
                    limit - size - chunk.packed.len()
                };
                let (until, taken) = content.chunk(part, room);
                size += name.len() + taken;
                chunk
                    .keys
                    .push((name, content, part..until.unwrap_or(u32::MAX)));
                if let Some(until) = until {
                    part = until;
                    break;
                }
            }
            cell += 1;
            part = 0;
        }

        let mut tombstones = None;
        if cell >= end {
            let (first, last) = from.tombstones.unwrap_or((0, self.tombstones.end()));
            let room = limit.saturating_sub(size + chunk.packed.len());
            let next;
            (chunk.tombstones, next) = self.tombstones.chunk(first..last, room);
            tombstones = next.map(|next| (next, last));
        }

        let bytes = chunk.encode(&self.ids_for_chunk(), &self.history);
        let next = Cursor {
            cell,
            part,
            moves: self.keys.moves().count(),
            end: Some(end),
            tombstones,
        };
        (bytes, (cell < end || tombstones.is_some()).then_some(next))
    }

    /// Returns the ids by index. If this incarnation has not written, another id takes its place. No key refers to that
    /// index, and a reader would keep the unused id for good.
    fn ids_for_chunk(&self) -> Vec<ReplicaId> {
        let mut ids = self.history.ids().to_vec();
        let has_written = self.last_number() > 0 || self.keys.has_pending();
        if !has_written
            && let Some(other) = self.history.all_known().iter().position(|known| *known > 0)
        {
            ids[usize::from(self.me)] = ids[other];
        }
        ids
    }

    /// Creates a store from the head of a snapshot. It writes as `me`, under the same conditions as in
    /// [`Store::new`]. Fails if the bytes are not those of [`Store::snapshot_head`].
    pub fn restore(me: ReplicaId, seed: u64, head: &[u8]) -> Result<Self, FrameError> {
        let format = check_format(head)?;
        let corrupt = FrameError::Malformed { at: 1 };
        let (head, rest) = postcard::take_from_bytes::<SnapshotHead>(head).map_err(|_| corrupt)?;
        let content = if legacy::has_tombstones(format) {
            HeadContent::decode(rest)
        } else {
            legacy::decode_head(rest, format)
        };
        let content = content.ok_or(corrupt)?;
        let HeadExtension { removed, recent } = content.flushes;

        let mut store = Self::new(me, seed);
        store.history = content.history;
        let frames = recent
            .into_iter()
            .map(|frame| Frame::from_bytes(frame.to_vec()));
        store.recent = RecentFrames::restored(removed, frames.collect::<Result<_, _>>()?);
        store.me = store.history.index_of_writer(me);
        store.keys = Keyspace::of_store(me, seed, store.me);
        store.restored_starts = store.starts();
        store.expected_keys = content.keys;
        store.inherit_format(format);
        store.loaded_format = format;
        store.homes = HomeMap::restore(content.homes, content.home_extension, me).ok_or(corrupt)?;
        store.answers = content.answers;
        store.set_time(head.now);
        Ok(store)
    }

    /// Returns the number of keys that this store's snapshot had at its beginning, or 0 before format 8.
    pub const fn expected_keys(&self) -> usize {
        self.expected_keys
    }

    /// Frees the keys, to make room for a store that will [replace](Self::take_over_from) this one. The content then
    /// does not match the version, so the store must not run commands, apply frames or be saved any more.
    ///
    /// The reserved key stays, and so do patched strings, whose values may exist nowhere else.
    pub fn unload(&mut self) {
        self.record_expired_sums();
        self.end_save();
        let Some(old) = self.keys.take_all() else {
            return;
        };

        let is_patched = |object: &&Object| {
            object
                .strings()
                .any(|string| string.patched().next().is_some())
        };
        for (name, content) in old.iter() {
            if let Some(object) = content.object().filter(is_patched) {
                self.keys.restore(name, |kept| kept.clone_from(object));
            }
        }
        self.keys.free_later(old);
        self.tracking.on_all_changed();
        self.on_flush();
    }

    /// Drops another store, and leaves its keys to the host of this one, like other large content that was removed.
    pub fn free_later(&mut self, mut other: Self) {
        if let Some(keys) = other.keys.take_all() {
            self.keys.free_later(keys);
        }
    }

    /// Adds a [chunk](Store::snapshot_chunk) of this store's snapshot. Fails and changes nothing if the bytes cannot
    /// be decoded, or if there are too many incarnations. Other corruption goes undetected.
    pub fn add_chunk(&mut self, chunk: &[u8]) -> Result<(), FrameError> {
        let chunk = SnapshotChunk::decode(chunk, self.history.ids());
        self.load_chunk(chunk.ok_or(CORRUPT_CHUNK)?, |_| {})
    }

    /// Adds a chunk, and calls `on_dot` with the dot of each of its entries.
    pub(super) fn add_chunk_with(
        &mut self,
        chunk: &[u8],
        on_dot: impl Fn(Dot),
    ) -> Result<(), FrameError> {
        // Without local ids, all dots need renaming.
        let chunk = SnapshotChunk::decode(chunk, &[]);
        self.load_chunk(chunk.ok_or(CORRUPT_CHUNK)?, on_dot)
    }

    /// Adds the keys of a chunk, and calls `on_dot` with each dot that it renames.
    fn load_chunk(
        &mut self,
        chunk: SnapshotChunk<'_>,
        on_dot: impl Fn(Dot),
    ) -> Result<(), FrameError> {
        if !self.history.has_room_for(&chunk.ids) {
            return Err(CORRUPT_CHUNK);
        }
        let names: Vec<_> = chunk
            .ids
            .iter()
            .map(|id| self.history.index_of(*id))
            .collect();
        // An index out of range comes only from corrupt bytes. It is read as the first incarnation.
        let name = |dot: Dot| {
            let incarnation = names.get(usize::from(dot.incarnation())).copied();
            let dot = Dot::decoded(incarnation.unwrap_or(0), dot.number());
            on_dot(dot);
            dot
        };

        let env = Env {
            history: &self.history,
            seed: self.keys.next_seed(),
        };

        self.tombstones.extend(chunk.tombstones);
        let mut packed = chunk.packed.into_iter();
        while !packed.as_slice().is_empty() {
            let batch = packed.as_slice().iter().take(PREFETCHED);
            self.keys.prefetch_new(batch.map(|key| key.name));
            for key in packed.by_ref().take(PREFETCHED) {
                self.keys.load(key, &name, env);
            }
        }

        let mut more = chunk.more.into_iter().peekable();
        let keys: Vec<_> = chunk.keys.iter().map(|(key, _)| &key[..]).collect();
        for (index, (key, snapshot)) in chunk.keys.into_iter().enumerate() {
            if index.is_multiple_of(PREFETCHED) {
                self.keys
                    .prefetch_new(keys[index..].iter().copied().take(PREFETCHED));
            }

            let more = more.next_if(|(at, _)| *at == index).map(|(_, more)| more);
            self.keys.restore(key, |object| {
                if (index > 0 || !chunk.continues) && !object.is_empty() {
                    *object = Object::default();
                }
                object.restore(snapshot, more, &name, env);
            });
            self.missing.record(&self.keys, key);
        }
        self.read_reserved();
        Ok(())
    }

    /// Returns the whole content. Call [`Store::take_frames`] first.
    pub fn snapshot(&self) -> LoadedSnapshot {
        LoadedSnapshot {
            head: self.snapshot_head(),
            chunks: self.chunks(CHUNK_BYTES).collect(),
        }
    }

    /// Returns all chunks of a snapshot, each of about `limit` bytes.
    pub(crate) fn chunks(&self, limit: usize) -> impl Iterator<Item = Rope> {
        let chunk = move |from| self.snapshot_chunk(from, limit);
        std::iter::successors(Some(chunk(Cursor::default())), move |(_, next)| {
            next.map(chunk)
        })
        .map(|(bytes, _)| bytes)
    }

    /// Merges the snapshot of another store into this one. Call [`Store::take_frames`] first. This takes time in
    /// proportion to both contents. Other sites can then reach this store's version only through a snapshot.
    ///
    /// Fails if the snapshot is corrupt, or if there are too many incarnations. The content is then unchanged.
    pub fn merge(&mut self, snapshot: LoadedSnapshot) -> Result<(), FrameError> {
        let mut other = Self::restore(self.id(), self.keys.seed(), &snapshot.head)?;
        for chunk in snapshot.chunks {
            other.add_chunk(&chunk)?;
        }
        self.merge_store(&other)
    }

    /// Like [`Self::merge`], for a store that this one is going to [replace](Self::take_over_from). That store keeps its
    /// content, and counts the races of the merge. Drop this one after an error.
    pub fn merge_replaced(&mut self, old: &mut Self) -> Result<(), FrameError> {
        self.set_time(old.now);
        std::mem::swap(&mut self.races.found, &mut old.races.found);
        let result = self.merge_store(old);
        std::mem::swap(&mut self.races.found, &mut old.races.found);
        result
    }

    /// Merges another store into this one. Its keys pass through a third store, one chunk at a time, which gives their
    /// dots the indexes of this one.
    fn merge_store(&mut self, other: &Self) -> Result<(), FrameError> {
        let seed = self.keys.next_seed();
        let mut renamed = Self::restore(self.id(), seed, &other.snapshot_head())?;
        let mut history = self.history.clone();
        let flushed = [&self.recent, &renamed.recent].map(RecentFrames::flushed_up_to);
        let sides = history
            .merge(&renamed.history, flushed)
            .ok_or(FrameError::Malformed { at: 0 })?;

        self.tombstones.merge(&other.tombstones, &self.history);
        renamed.history = history.clone();
        self.history = history;

        // Race reports name another site whose changes differ between the two stores.
        let differs = |(at, _): &(_, _)| sides.ours.of(*at) != sides.theirs.of(*at);
        let me = self.id().node;
        let mut writers = (0..)
            .zip(self.history.ids())
            .filter(differs)
            .map(|(_, id)| id.node);
        let partner = writers.find(|site| *site != me).unwrap_or(me);

        self.upgrade_format(other.format);
        self.loaded_format = self.loaded_format.max(other.loaded_format);
        self.homes
            .merge(std::mem::take(&mut renamed.homes), self.history.id(self.me));
        self.answers.merge(std::mem::take(&mut renamed.answers));

        let tombstones = self.tombstones.by_key();
        let env = Env {
            history: &self.history,
            seed,
        };
        let sums = SumReader::new(&self.history, self.me, &[]);
        let mut merge_key = |keys: &mut Keyspace, name: &[u8], theirs: Object| {
            let mut has_tombstones = false;
            keys.restore(name, |ours| {
                ours.merge(theirs, &sides, env);
                has_tombstones = tombstones.apply(name, ours, env.history, seed);
            });

            let revived = sides.revived_sums.take().into_iter();
            let replaced = revived
                .filter(|last| sides.is_replaced(last.incarnation(), env.history))
                .collect();
            let has_lost = tombstones.remove_uncovered(name, &replaced, keys, &sums, env.history);

            self.missing.record(keys, name);
            if sides.has_revived.take() && !has_tombstones || has_lost {
                record_inexact(
                    &mut self.races,
                    &self.homes,
                    RaceKind::Merge,
                    name,
                    partner,
                    self.now,
                );
            }
        };

        for cell in 0..self.keys.end() {
            let name = self.keys.at(cell).map(|(name, _)| name);
            let only_here = name.filter(|name| other.keys.content(name).is_none());
            if let Some(name) = only_here.map(<[u8]>::to_vec) {
                merge_key(&mut self.keys, &name, Object::default());
            }
        }

        let mut next = Some(Cursor::default());
        while let Some(from) = next {
            let chunk;
            (chunk, next) = other.snapshot_chunk(from, CHUNK_BYTES);
            renamed.add_chunk(&chunk)?;
            renamed.clear_tombstones();

            // The next chunk can have more of the last key.
            let unfinished = next.and_then(|next| Some(other.keys.at(next.cell)?.0));
            let names = renamed.keys.iter().map(|(name, _)| name);
            let finished = names.filter(|name| Some(*name) != unfinished);
            for name in finished.map(<[u8]>::to_vec).collect::<Vec<_>>() {
                let mut theirs = Object::default();
                renamed
                    .keys
                    .restore(&name, |object| theirs = std::mem::take(object));
                merge_key(&mut self.keys, &name, theirs);
            }
        }

        self.read_reserved();
        self.on_flush();
        // This change reaches no other site, so they can get the merged content only from a snapshot.
        self.change(&Change::DropOwn {
            key: Bytes::new(RESERVED),
        });
        self.take_frames().for_each(drop);
        Ok(())
    }

    /// Begins to save the present content as an RDB file. An earlier save ends.
    pub fn begin_save(&mut self) {
        self.save = Some(Box::new(Save::new(
            &self.keys,
            self.databases,
            self.libraries(),
            Omissions::of_metadata(self),
        )));
    }

    /// Returns the function libraries as RDB, for [`quipu_rdb::Writer::add`].
    pub fn save_libraries(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for code in self.libraries().codes() {
            quipu_rdb::put_library(&mut bytes, code);
        }
        bytes
    }

    /// Returns the next chunk of the running save, for [`quipu_rdb::Writer::add`], and true if it is the last one,
    /// which ends the save. Returns `None` if no save runs. A chunk has about `limit` bytes. Skipped keys count too,
    /// so it can be shorter or empty.
    pub fn save_chunk(&mut self, limit: usize) -> Option<(Vec<u8>, bool)> {
        let save = self.save.as_mut()?;
        let (bytes, is_last) = save.chunk(&self.keys, &self.history, limit);
        if is_last {
            self.omissions = save.omissions.take();
            self.end_save();
        }
        Some((bytes, is_last))
    }

    /// Returns the version of the RDB format that the running save needs.
    pub fn save_version(&self) -> u16 {
        self.save
            .as_ref()
            .map_or(quipu_rdb::REDIS_7_0, |save| save.version())
    }

    /// Ends a save, complete or not.
    pub fn end_save(&mut self) {
        if let Some(save) = self.save.take() {
            // Freeing millions of keys or names takes seconds.
            self.keys.free_later(save);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{apply, frames_of, id, say_all, store};

    #[test]
    fn a_snapshot_leaves_the_keys_that_are_created_meanwhile_to_the_frames() {
        let mut paris = store("paris", 1);
        say_all(&mut paris, "INCR a; INCR b; INCR c");
        frames_of(&mut paris);
        let mut copy = Store::restore(id("copy", 1), 7, &paris.snapshot_head()).unwrap();

        let mut next = Some(Cursor::default());
        let mut frames = Vec::new();
        for round in 0..paris.keys.end() {
            let (chunk, cursor) = paris.snapshot_chunk(next.unwrap(), 1);
            copy.add_chunk(&chunk).unwrap();
            next = cursor;

            say_all(
                &mut paris,
                &format!("INCR c; INCR n{round}; COPY c c{round}"),
            );
            frames.extend(frames_of(&mut paris));
        }

        assert_eq!(next, None);
        apply(&mut copy, &frames);
        assert_eq!(copy.dump(), paris.dump());
    }
}
