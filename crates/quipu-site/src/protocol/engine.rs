//! The engine that keeps the shared log, as the state machine sees it.

use quipu_crdt::NodeName;

/// A step of saving a snapshot, in the data directory or beside the shared log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotStep {
    /// Begin a snapshot. An unfinished one is given up.
    Begin,
    /// Append a record.
    Part(Vec<u8>),
    /// Complete the snapshot. It covers the WAL or the shared log before this position.
    End(u64),
}

/// A request to the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EngineRequest {
    /// Begin a session. The world no longer answers earlier requests.
    Begin,
    /// Append a message of this site if its last one has this position. 0 means that the shared log has none.
    Append(u64, Vec<u8>),
    /// Read the messages after this position, and wait until there is one.
    Read(u64),
    /// Open the newest snapshot, and read its first part.
    Load,
    /// Read the next part of the snapshot.
    LoadMore,
    /// Write a step of a snapshot. A complete snapshot takes the place of the previous one.
    Save(SnapshotStep),
    /// Remove the messages before this position.
    Trim(u64),
}

/// A reply of the engine.
#[derive(Clone, Copy, Debug)]
pub enum EngineReply<'a> {
    /// The session has begun.
    Began {
        /// The position of the first message that the shared log still has, or the next position if it has none.
        first: u64,
        /// The position of the last message, or 0.
        last: u64,
        /// The position of this site's last message, or 0 if the shared log has none.
        own: u64,
    },
    /// The message has this position.
    Appended(u64),
    /// The next messages.
    Read(&'a [StoredMessage]),
    /// A part of the snapshot, or `None` if there is no snapshot.
    Part(Option<&'a [u8]>),
    /// The step of the snapshot is written.
    Saved,
    /// The session has ended. A request without an answer may have had its effect.
    Failed,
    /// The site may have frames to append. This comes soon after a commit.
    Room,
    /// The engine no longer has the message at this position. It may lack earlier ones too.
    Removed(u64),
}

/// A message of the shared log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredMessage {
    /// The position, which grows by 1 from message to message.
    pub position: u64,
    /// The site.
    pub site: NodeName,
    /// The content.
    pub message: Vec<u8>,
}
