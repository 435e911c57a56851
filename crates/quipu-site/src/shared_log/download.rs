//! Loading the snapshot of the shared log. `save.rs` describes its parts.

use quipu_store::{Frame, Store, Version};

use super::error::LoadError;
use super::parts::take_frame;
use crate::protocol::Message;
use crate::replica::Cx;
use crate::replication::Peers;
use crate::snapshot::Snapshots;

/// A snapshot that is being loaded.
pub(super) struct Download {
    pub(super) store: Box<Store>,
    /// The version at which the store is consistent, once the snapshot's end has arrived.
    target: Option<Version>,
    /// The frames behind the end.
    tail: Vec<Frame>,
}

impl Download {
    /// Begins with the part after the title.
    pub(super) fn new(part: &[u8], cx: &mut Cx<'_>) -> Result<Self, LoadError> {
        let Some(Message::SnapshotHead(head)) = Message::decode(part) else {
            return Err(LoadError::Corrupt);
        };

        let (incarnation, seed) = cx.new_incarnation();
        let store = Store::restore(incarnation, seed, head).map_err(LoadError::Content)?;
        Ok(Self {
            store: Box::new(store),
            target: None,
            tail: Vec::new(),
        })
    }

    /// Adds a chunk, the end, or a part of the tail.
    pub(super) fn add(&mut self, mut part: &[u8]) -> Result<(), LoadError> {
        if self.target.is_some() {
            while !part.is_empty() {
                self.tail
                    .push(take_frame(&mut part).map_err(|_| LoadError::Corrupt)?);
            }
            return Ok(());
        }

        match Message::decode(part) {
            Some(Message::SnapshotChunk(chunk)) => {
                self.store.add_chunk(chunk).map_err(LoadError::Content)?;
            }
            Some(Message::SnapshotEnd(version)) => {
                self.target = Some(Version::decode(version).map_err(|_| LoadError::Corrupt)?);
            }
            _ => return Err(LoadError::Corrupt),
        }
        Ok(())
    }

    /// Replaces the site's store, and applies the tail.
    pub(super) fn install(
        self,
        snapshots: &mut Snapshots,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), LoadError> {
        let target = self.target.ok_or(LoadError::Corrupt)?;
        if !snapshots.install(*self.store, target, peers, cx) {
            return Err(LoadError::Diverged);
        }

        for frame in self.tail {
            cx.receive_frame(frame.bytes).map_err(LoadError::Content)?;
        }
        Ok(())
    }
}
