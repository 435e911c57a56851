//! The messages of a snapshot transfer that can resume on a new link.
//!
//! A transfer is a stream of bytes, which is sent in *parts*. The stream consists of *records*, and each record of
//! encoded [messages](super::Message): the head, the chunks, the frames that were written meanwhile, and the end.

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

/// The time for which both ends keep an interrupted transfer, in milliseconds.
pub(crate) const RESUME_TIMEOUT: u64 = 300_000;

/// The random number of a transfer. Its sender draws it.
pub(crate) type TransferId = u64;

/// Some bytes of one record.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SnapshotPart<'a> {
    pub(crate) transfer: TransferId,
    /// The position of the bytes in the stream.
    pub(crate) offset: u64,
    pub(crate) ends_record: bool,
    #[serde(borrow)]
    pub(crate) bytes: &'a Bytes,
}

/// A report about a transfer from one of its ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransferStatus {
    /// The receiver has this many bytes of the stream. On a new link, the sender continues there.
    Received(u64),
    /// The receiver has installed the snapshot, or refused it because the sites have diverged.
    Completed,
    /// The receiver has dropped the snapshot, and may need another.
    Dropped,
    /// The sender cannot continue.
    Cancelled,
}
