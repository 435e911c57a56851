//! Frames: the unit of logging and replication. A frame holds consecutive changes of one site, between which the
//! site applied no change of another, so they all have the same causal dependencies.
//!
//! `increments.rs` has the compact encoding of increments at the end of a frame.

mod increments;

use std::fmt;

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};

use crate::buffer::Rope;
use crate::database::RESERVED;
use crate::format::{FORMAT, OLDEST, OLDEST_WRITTEN};
use crate::types::Change;
use crate::types::transaction::derive_amounts;
use increments::IncrementReader;
pub(crate) use increments::{Increment, IncrementWriter, Lookahead};

/// Approximate size of an encoded header, in bytes.
const HEADER_SIZE: usize = 64;

/// Maximum number of changes for which memory is reserved before they are decoded. A header can be corrupt.
const MAX_RESERVED: usize = 4096;

/// Consecutive changes of one incarnation, encoded for the WAL and for other sites.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The incarnation of the site that made the changes.
    pub incarnation: ReplicaId,
    /// Number of the first change.
    pub first: u64,
    /// Number of the last change.
    pub last: u64,
    /// The encoded frame.
    pub bytes: Rope,
}

/// The first format with [local](Frame::local) frames.
const LOCAL_FRAMES: u8 = 6;

/// The part of a frame before its changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    /// The format version.
    pub(crate) version: u8,
    pub(crate) incarnation: ReplicaId,
    /// The number of the first change.
    pub(crate) first: u64,
    /// The number of changes, including the increments.
    pub(crate) count: u64,
    /// Number of changes at the end that are increments, for an [`IncrementReader`].
    pub(crate) increments: u64,
    /// The author's clock in ms since 1970. The author has hidden all keys with an expiry up to this time.
    pub(crate) time: u64,
    /// The author's new causal dependencies: the latest seen change of each other incarnation, listed only
    /// if it has advanced since the author's previous frame. A first frame may omit those that the
    /// [baseline](crate::Store::baseline) of a listed incarnation implies.
    pub(crate) seen: Vec<(ReplicaId, u64)>,
}

/// A decoded and fully validated frame.
pub(crate) struct Parsed<'a> {
    pub(crate) header: Header,
    pub(crate) changes: Vec<Change<'a>>,
    /// Increments of counters, which follow the other changes.
    pub(crate) increments: IncrementReader<'a>,
}

/// An error from decoding a frame or a part of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameError {
    /// The bytes have this format, which the program cannot read.
    Version(u8),
    /// The bytes are invalid.
    Malformed {
        /// The approximate position of the damage, in bytes, such as the start of the invalid change. 0 if unknown.
        at: usize,
    },
}

impl Frame {
    /// Encodes a frame from its header, its encoded changes and its encoded increments.
    pub(crate) fn new(header: &Header, changes: &Rope, increments: &[u8]) -> Self {
        let mut bytes = Rope::with_capacity(HEADER_SIZE + changes.owned_len() + increments.len());
        bytes.encode(header);
        bytes.append(changes);
        bytes.push(increments);
        // The WAL, the disk thread, each link and the store's `RecentFrames` all keep the frame for a while.
        bytes.share_tail();
        Self::of(header, bytes)
    }

    /// Creates a frame without changes, which carries a record for the WAL of the site `author`. Stores ignore it.
    /// It is never sent, because no peer's version can lack a frame without changes.
    pub fn local(author: ReplicaId, record: &Rope) -> Self {
        let header = Header {
            // The site can still be downgraded while its cluster has the previous format.
            version: OLDEST_WRITTEN,
            incarnation: author,
            first: 1,
            count: 0,
            increments: 0,
            time: 0,
            seen: Vec::new(),
        };
        Self::new(&header, record, &[])
    }

    /// Returns the record of a [local](Self::local) frame, or `None` for other bytes.
    pub fn local_record(bytes: &[u8]) -> Option<&[u8]> {
        let (header, record) = header(bytes).ok()?;
        (header.count == 0).then_some(record)
    }

    /// Wraps the bytes of a frame whose header is decoded already.
    pub(crate) const fn of(header: &Header, bytes: Rope) -> Self {
        Self {
            incarnation: header.incarnation,
            first: header.first,
            last: header.last(),
            bytes,
        }
    }

    /// Reads a frame from its [`Frame::bytes`]. Decodes only the header. Fails if that is invalid.
    pub fn from_bytes(bytes: impl Into<Rope>) -> Result<Self, FrameError> {
        let bytes = bytes.into();
        let (header, _) = header(&bytes)?;
        Ok(Self::of(&header, bytes))
    }

    /// Returns the author's new causal dependencies: the latest seen change of each other incarnation,
    /// listed only if it has advanced since the author's previous frame. Fails if the header is invalid.
    pub fn seen(&self) -> Result<Vec<(ReplicaId, u64)>, FrameError> {
        Self::seen_by(&self.bytes)
    }

    /// Returns [`Frame::seen`] for the [bytes](Frame::bytes) of a frame.
    pub fn seen_by(bytes: &Rope) -> Result<Vec<(ReplicaId, u64)>, FrameError> {
        Ok(take_header(bytes.piece_at(0))?.0.seen)
    }

    /// Returns the stored names of the keys that the frame removes as a whole, apart from a flush. Returns none if
    /// the frame is corrupt.
    pub fn removed_keys(&self) -> Vec<Vec<u8>> {
        let changes = Parsed::parse(&self.bytes)
            .map(|parsed| parsed.changes)
            .unwrap_or_default();
        let key = |change: &Change<'_>| match change {
            Change::Clear { at, .. } if at.field.is_none() => Some(at.key.to_vec()),
            _ => None,
        };
        changes.iter().filter_map(key).collect()
    }

    /// Returns false if the frame changes only metadata and TTLs, or frees expired values, as a server does without any
    /// client. Such a frame adds no value to a store that lacks its keys.
    pub fn writes_values(&self) -> bool {
        let writes = |change: &Change<'_>| match change {
            Change::Expiry { .. } | Change::Free { .. } | Change::ClearMaps { .. } => false,
            Change::Flush => true,
            _ => change.key() != RESERVED,
        };
        Parsed::parse(&self.bytes).map_or(true, |parsed| {
            parsed.header.increments > 0 || parsed.changes.iter().any(writes)
        })
    }
}

/// Returns the stored name of the key of each change in a frame, and true if the frame contains a flush. Names may
/// repeat. A change of metadata has the name of the reserved key. Stops at corrupt bytes.
pub fn keys_of(frame: &[u8]) -> (Vec<Vec<u8>>, bool) {
    let mut keys = Vec::new();
    let mut has_flush = false;
    let Ok((header @ Header { count: 1.., .. }, mut rest)) = header(frame) else {
        return (keys, has_flush);
    };

    for _ in header.increments..header.count {
        match postcard::take_from_bytes::<Change<'_>>(rest) {
            Ok((Change::Flush, after)) => {
                has_flush = true;
                rest = after;
            }
            Ok((change, after)) => {
                keys.push(change.key().to_vec());
                rest = after;
            }
            Err(_) => return (keys, has_flush),
        }
    }

    let mut increments = IncrementReader::new(rest);
    while let Some(increment) = increments.next() {
        keys.push(increment.key.to_vec());
    }
    (keys, has_flush)
}

/// Returns the encoded replies to decisions in a frame, each with the requesting incarnation and its
/// request number. Returns none if the frame is corrupt.
pub fn results_of(frame: &[u8]) -> impl Iterator<Item = ((ReplicaId, u64), &[u8])> {
    Parsed::parse(frame)
        .into_iter()
        .flat_map(|parsed| parsed.changes)
        .filter_map(|change| match change {
            Change::Result {
                incarnation,
                number,
                reply,
                ..
            } => Some(((incarnation, number), &reply[..])),
            _ => None,
        })
}

/// Returns the format version in the first byte. Fails if this program cannot read it.
pub(crate) fn check_format(bytes: &[u8]) -> Result<u8, FrameError> {
    match bytes.first() {
        Some(&format @ OLDEST..=FORMAT) => Ok(format),
        Some(other) => Err(FrameError::Version(*other)),
        None => Err(FrameError::Malformed { at: 0 }),
    }
}

/// Decodes and validates the header of a frame. Returns it with the rest of the bytes.
pub(crate) fn header(bytes: &[u8]) -> Result<(Header, &[u8]), FrameError> {
    let (header, rest) = take_header(bytes)?;

    // The bound on `first` leaves room for later numbers. Every change takes at least one byte.
    let is_valid = header.first > 0
        && header.first < 1 << 47
        && header.count <= rest.len() as u64
        && (header.count > 0 || header.first == 1 && header.version >= LOCAL_FRAMES)
        && header.increments <= header.count;
    if is_valid {
        Ok((header, rest))
    } else {
        Err(FrameError::Malformed {
            at: bytes.len() - rest.len(),
        })
    }
}

/// Decodes a header without checking it against the rest of the frame.
fn take_header(bytes: &[u8]) -> Result<(Header, &[u8]), FrameError> {
    check_format(bytes)?;
    postcard::take_from_bytes(bytes).map_err(|_| FrameError::Malformed { at: 1 })
}

impl<'a> Parsed<'a> {
    /// Decodes the header and the changes, and validates the increments.
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, FrameError> {
        let (header, mut rest) = header(bytes)?;
        if header.count == 0 {
            // The record of a local frame is not for stores.
            rest = &[];
        }

        let count = usize::try_from(header.count - header.increments).unwrap_or(usize::MAX);
        let mut changes = Vec::with_capacity(count.min(MAX_RESERVED));
        for _ in 0..count {
            let malformed = |_| FrameError::Malformed {
                at: bytes.len() - rest.len(),
            };
            let mut decoder = postcard::Deserializer::from_bytes(rest);
            changes.push(Change::deserialize(&mut decoder).map_err(malformed)?);
            rest = decoder.finalize().map_err(malformed)?;
        }

        derive_amounts(&mut changes, header.first);

        if IncrementReader::new(rest).are_valid(header.increments) {
            Ok(Self {
                header,
                changes,
                increments: IncrementReader::new(rest),
            })
        } else {
            Err(FrameError::Malformed {
                at: bytes.len() - rest.len(),
            })
        }
    }

    /// Encodes the frame again. None of its increments may have been read.
    pub(crate) fn encode(&self) -> Frame {
        let mut changes = Rope::default();
        for change in &self.changes {
            changes.encode(change);
        }
        Frame::new(&self.header, &changes, self.increments.rest())
    }
}

impl Header {
    /// Returns the number of the last change.
    pub(crate) const fn last(&self) -> u64 {
        self.first + self.count - 1
    }
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Version(version) => {
                let age = if *version > FORMAT {
                    "a newer"
                } else {
                    "an older"
                };
                write!(
                    f,
                    "{age} Quipu uses format {version}, and this one reads only formats {OLDEST} to {FORMAT}"
                )
            }
            Self::Malformed { at } => write!(f, "damaged at byte {at}"),
        }
    }
}

impl std::error::Error for FrameError {}

/// Returns true if a frame can change what clients see under one of these stored names, or if it is corrupt.
pub fn affects(frame: &[u8], names: &[&[u8]]) -> bool {
    let Ok(Parsed {
        changes,
        mut increments,
        ..
    }) = Parsed::parse(frame)
    else {
        return true;
    };

    let affects = |change: &Change<'_>| match change {
        Change::Home { .. }
        | Change::Mode { .. }
        | Change::Result { .. }
        | Change::Event { .. }
        | Change::Watched { .. }
        | Change::Series { .. }
        | Change::RaftGroup(_) => false,
        Change::Flush => true,
        // The reserved key says which names belong to which database.
        change => change.key() == RESERVED || names.contains(&change.key()),
    };
    if changes.iter().any(affects) {
        return true;
    }

    while let Some(increment) = increments.next() {
        if names.contains(&increment.key) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Store;
    use crate::testing::{say, store};

    #[test]
    fn other_versions_of_the_format_are_refused() {
        let mut paris = store("paris", 1);
        say(&mut paris, "SET k v");
        let frame = paris.take_frames().next().unwrap().bytes.into_vec();
        for version in [OLDEST - 1, FORMAT + 1] {
            let [frame, head] =
                [&frame, &paris.snapshot_head()].map(|bytes| [&[version], &bytes[1..]].concat());
            assert_eq!(Frame::from_bytes(frame), Err(FrameError::Version(version)));
            assert_eq!(
                Store::restore(paris.id(), 7, &head).err(),
                Some(FrameError::Version(version))
            );
        }

        let newer = FORMAT + 1;
        let text = format!(
            "a newer Quipu uses format {newer}, and this one reads only formats {OLDEST} to {FORMAT}"
        );
        assert_eq!(FrameError::Version(newer).to_string(), text);
    }
}
