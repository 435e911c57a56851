//! The errors of a replica.

use std::io;
use std::path::PathBuf;

use quipu_crdt::wire::{DecodeError, EncodeError};

/// The reason why a replica cannot be opened, or a call has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Another open replica, in this process or another one, uses this directory or ID file.
    #[error("another replica uses {0}; stop it, or choose another path")]
    Locked(PathBuf),

    /// A file cannot be read or written.
    ///
    /// If the log cannot grow, as on a full disk, the call changes nothing, and the replica keeps running. After any other
    /// failed write it has [stopped](Self::Stopped), and the update may be stored nevertheless.
    #[error("cannot use {path}: {cause}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        cause: io::Error,
    },

    /// The log has damage that no crash explains. The file is left as it is.
    #[error(
        "the replica's log is damaged at byte {offset}; restore a backup, or move the directory away to recover from the peers"
    )]
    Damaged {
        /// The position of the first damaged record.
        offset: usize,
    },

    /// The directory was deleted or overwritten while the replica was open.
    #[error("the replica's directory was deleted or overwritten while it was open")]
    Replaced,

    /// A write has failed for the given reason. All calls fail until the replica is opened again. An update that was
    /// waiting for that write may be stored nevertheless.
    #[error("the replica has stopped, and must be opened again: {0}")]
    Stopped(String),

    /// A later release has written the log or the packet, in the format with this number.
    #[error("format {0} is unknown to this release of quipu-replica; upgrade it")]
    UnknownFormat(u8),

    /// The peer's messages have format 1, which is not supported. Nothing was changed.
    #[error("the peer's quipu-replica is older than 0.1.8; upgrade it, which keeps its directory")]
    OutdatedPeer,

    /// The log or the packet is intact, but holds a state that this program cannot read.
    #[error("the data has another type than this replica's state: {0}")]
    WrongType(DecodeError),

    /// The options have no [name for the data](crate::ReplicaOptions::dataset).
    #[error("a replica needs the name of its data; call `dataset` before `open`")]
    NoDataset,

    /// The log or the peer belongs to another [set of data](crate::ReplicaOptions::dataset).
    #[error(
        "expected {}, but found {}; check the path or the address",
        describe(expected.as_deref()),
        describe(found.as_deref())
    )]
    OtherDataset {
        /// The name with which this replica was opened.
        expected: Option<String>,
        /// The name in the log or the message.
        found: Option<String>,
    },

    /// The log or the packet has a value with this field, which this program would drop. Nothing was changed.
    #[error(
        "a value has the field `{0}`, which this program does not know; upgrade it, or declare the field"
    )]
    UnknownField(String),

    /// The log or the packet has a value with this variant of an enum, which this program lacks. Nothing was changed.
    #[error("a value has the variant `{0}`, which this program does not know; upgrade it")]
    UnknownVariant(String),

    /// The update was undone, because one of its values cannot be encoded.
    #[error(transparent)]
    Unwritable(EncodeError),

    /// The update was undone, because it has written a value that cannot be read back.
    #[error(
        "a value cannot be read back ({0}); check that its `Serialize` and `Deserialize` agree"
    )]
    Unreadable(DecodeError),

    /// The update was undone, because its closure has dropped a part of the state in a way that peers cannot follow.
    #[error(
        "an update has overwritten a state or removed a key of a BTreeMap; use the state's own methods, such as `clear`"
    )]
    Overwritten,

    /// The bytes are not an intact request, or not the reply to the request that was sent.
    #[error(
        "the bytes are not the expected request or reply; check that the transport passes them on unchanged"
    )]
    Malformed,

    /// A packet is larger than [`MAX_PACKET_BYTES`](crate::MAX_PACKET_BYTES), or a message that cannot be split exceeds 1 GiB.
    #[error("{bytes} bytes are more than the {limit} that a replica sends or receives")]
    TooLarge {
        /// The size.
        bytes: usize,
        /// The largest size allowed.
        limit: usize,
    },

    /// The exchange had to start over too often, or has not ended after 10,000 messages.
    #[error(
        "the peer keeps forgetting this exchange; check that all requests reach the same replica"
    )]
    UnstablePeer,

    /// The update has changed nothing, because [`leave`](crate::Replica::leave) was called.
    #[error("the replica has left, and takes no more updates")]
    Left,

    /// The peer of [`leave`](crate::Replica::leave) has all changes, but takes no ID. It is leaving too, has release 0.1.8,
    /// or holds back events from this replica's clock.
    #[error("the peer has all changes, but takes no ID; leave to another peer")]
    NoHeir,
}

impl Error {
    /// True if the data is another kind of state, and not one of this kind with a value that is unknown here.
    pub(crate) fn is_other_kind(&self) -> bool {
        matches!(
            self,
            Self::WrongType(DecodeError::Kind { .. } | DecodeError::Parameters)
        )
    }
}

/// The error of a call that takes a closure: that of the closure, or that of the replica.
#[derive(Debug, thiserror::Error)]
pub enum CallError<E> {
    /// The closure has returned this error.
    #[error("{0}")]
    Closure(E),

    /// The replica has failed.
    #[error(transparent)]
    Replica(#[from] Error),
}

fn describe(dataset: Option<&str>) -> String {
    match dataset {
        Some(name) => format!("the dataset `{name}`"),
        None => "a dataset without a name".into(),
    }
}
