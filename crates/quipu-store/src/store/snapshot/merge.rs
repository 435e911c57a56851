//! Merging two snapshots, for sites that each lack frames which no log has any more.
//!
//! Every entry has the dot of its change. An entry stays if both stores have it, or if the other store does not know its change.
//! The result is nearly always what the frames would have given, but a store keeps no trace of a removed counter, so it is not
//! exact. A merge therefore ends with a change that is in no frame: other sites can only reach the new version through a snapshot.

use serde_bytes::Bytes;

use super::Cursor;
use crate::causal::{Incarnations, Sides};
use crate::database::RESERVED;
use crate::frame::FrameError;
use crate::keyspace::{Expiry, Object};
use crate::store::Store;
use crate::types::Change;

/// The approximate size of a chunk, in bytes.
const CHUNK: usize = 1 << 20;

/// The encoded content of a store at one moment.
pub struct LoadedSnapshot {
    head: Vec<u8>,
    chunks: Vec<Vec<u8>>,
}

impl Store {
    /// Returns the whole content. Call [`Store::take_frames`] first.
    pub fn snapshot(&self) -> LoadedSnapshot {
        let (mut chunks, mut next) = (Vec::new(), Some(Cursor::default()));
        while let Some(from) = next {
            let (chunk, after) = self.snapshot_chunk(from, CHUNK);
            chunks.push(chunk);
            next = after;
        }
        LoadedSnapshot { head: self.snapshot_head(), chunks }
    }

    /// Adds the changes of another store. Call [`Store::take_frames`] first. This takes time in proportion to both contents.
    ///
    /// # Errors
    /// [`FrameError`] if the two stores together have too many incarnations. The content is then unchanged.
    pub fn merge(&mut self, snapshot: LoadedSnapshot) -> Result<(), FrameError> {
        let seed = self.keys.seed();
        let mut other = Self::restore(self.id(), seed, &snapshot.head)?;
        let mut incarnations = self.incarnations.clone();
        let sides = incarnations.merge(&other.incarnations).ok_or(FrameError::Malformed { at: 0 })?;
        // The dots of both stores then have the same indexes.
        other.incarnations = incarnations;
        for chunk in snapshot.chunks {
            other.add_chunk(&chunk)?;
        }
        self.incarnations = other.incarnations;
        self.write_format(other.format);
        self.decisions.merge(other.decisions, self.incarnations.id(self.me));
        let new = other.keys.iter().filter(|(name, _)| self.keys.content(name).is_none());
        let names: Vec<Vec<u8>> = self.keys.iter().chain(new).map(|(name, _)| name.to_vec()).collect();
        for name in names {
            let mut theirs = Object::default();
            other.keys.restore(&name, |object| theirs = std::mem::take(object));
            self.keys.restore(&name, |ours| ours.merge(theirs, &sides, (&self.incarnations, seed)));
            self.note_missing(&name);
        }
        self.learn_places();
        self.restart_snapshots();
        self.change(&Change::DropOwn { key: Bytes::new(RESERVED) });
        self.take_frames().for_each(drop);
        Ok(())
    }
}

impl Object {
    fn merge(&mut self, mut other: Self, sides: &Sides, (incarnations, seed): (&Incarnations, u64)) {
        for object in [&mut *self, &mut other] {
            if let Some(expired) = object.expired.take() {
                object.join(expired.content, seed);
            }
        }
        self.scalar = self.scalar.merged(&other.scalar, sides);
        self.parts = std::mem::take(&mut self.parts).merged(other.parts, sides, (incarnations, seed));
        let ours = std::mem::take(&mut self.expiries);
        let [ours, theirs] = [ours, other.expiries].map(|all| all.iter().copied().collect::<Vec<Expiry>>());
        for expiry in sides.merge(&ours, &theirs, |expiry| expiry.dot) {
            self.expiries.add(expiry);
        }
        self.arrange(incarnations, seed);
        self.tidy();
    }
}
