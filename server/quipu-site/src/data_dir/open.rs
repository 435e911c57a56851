//! Recovery: loads the newest snapshot of a data directory, replays its WAL, and tells a torn write from corruption.

use std::{fmt, io};

use quipu_crdt::ReplicaId;
use quipu_store::{FrameError, Rope, SharedBytes, Store};

use super::manifest::{Manifest, file_name};
use super::record::{HEAD, Rest, parse_header, records, rest, without_padding};
use super::snapshot_end::Progress;
use super::{File, Files, READ_SIZE, Tail, distance, read_all, read_from, replace};
use crate::protocol::WalOffset;
use crate::site::Opened;

/// The result of [`open`].
pub struct Found {
    /// The recovered store and Raft log.
    pub content: Opened,
    /// The WAL, for its [`WalWriter`](super::WalWriter).
    pub tail: Tail,
    /// True if the snapshot on which the WAL builds was lost before a [repair](super::repair()). Another site must
    /// send a new one.
    pub lacks_snapshot: bool,
    /// True if the WAL ends with an incomplete write. Other sites may have the frames that were lost.
    pub is_torn: bool,
    /// True if valid records follow that write. A [`WalWriter`](super::WalWriter) discards them.
    pub has_later_records: bool,
    /// Messages for the operator.
    pub notes: Vec<String>,
}

/// A reason for which a directory cannot be opened. Each has the name of a file.
#[derive(Debug)]
pub enum OpenError {
    /// A file cannot be read.
    File(String, io::Error),
    /// A file is missing.
    Missing(String),
    /// A file is corrupt or too short, from this byte on.
    Corrupt(String, u64),
    /// Another version of Quipu wrote the file, or a frame in it is invalid.
    Unreadable(String, FrameError),
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(name, error) => write!(f, "cannot read `{name}`: {error}"),
            Self::Missing(name) => write!(f, "`{name}` is missing"),
            Self::Corrupt(name, at) => write!(f, "`{name}` is damaged or truncated at byte {at}"),
            Self::Unreadable(name, error) => write!(f, "cannot read `{name}`: {error}"),
        }
    }
}

impl std::error::Error for OpenError {}

/// Recovers the state from a directory, which may be empty. The store writes as the incarnation `me`, which must meet
/// the conditions of [`Store::new`].
pub fn open(files: &impl Files, me: ReplicaId, seed: u64) -> Result<Found, OpenError> {
    let failed = |error| OpenError::File("folder".to_owned(), error);
    let expected = Manifest::read(files).map_err(failed)?;
    let mut found = Manifest::from_files(files).map_err(failed)?;
    if let Some(name) = expected.missing_in(&found, files).map_err(failed)? {
        return Err(OpenError::Missing(name));
    }

    // A power cut can bring back files that were deleted.
    found
        .segments
        .retain(|base| expected.segments.first().is_none_or(|first| base >= first));
    let last_snapshot = found.snapshot.unwrap_or(0);
    let store = match found.snapshot {
        None => Store::new(me, seed),
        Some(snapshot) => load_snapshot(files, &file_name("copy", snapshot), me, seed)?,
    };

    let tail = Tail {
        segments: found.segments,
        snapshot: found.snapshot,
        ..Tail::default()
    };
    let content = Opened {
        last_snapshot: WalOffset(last_snapshot),
        ..Opened::from(store)
    };
    let lacks_snapshot = expected.lacks_snapshot && found.snapshot.is_none();
    let mut found = Found {
        content,
        tail,
        lacks_snapshot,
        is_torn: false,
        has_later_records: false,
        notes: Vec::new(),
    };

    found.replay_wal(files, expected.synced.max(last_snapshot))?;
    Ok(found)
}

impl Found {
    /// Applies the WAL, which must be complete up to the position `min_end`.
    fn replay_wal(&mut self, files: &impl Files, min_end: u64) -> Result<(), OpenError> {
        self.drop_stale_segments(files)?;
        let segments = self.tail.segments.clone();
        let lacks_beginning = match segments.first() {
            Some(first) => *first > self.content.last_snapshot.0,
            None => min_end > 0,
        };
        if lacks_beginning {
            return Err(OpenError::Missing(file_name(
                "log",
                self.content.last_snapshot.0,
            )));
        }

        for (index, base) in segments.iter().copied().enumerate() {
            let next = segments.get(index + 1).copied();
            if next.is_some_and(|next| next <= self.content.last_snapshot.0) {
                continue;
            }
            self.replay_segment(files, base, next, min_end)?;
        }
        Ok(())
    }

    /// Replays the segment that begins at the position `base`. `next` is the beginning of the next segment. The last
    /// segment has none, and must be intact up to the position `synced`. It is read in parts, because it can hold large
    /// values.
    fn replay_segment(
        &mut self,
        files: &impl Files,
        base: u64,
        next: Option<u64>,
        synced: u64,
    ) -> Result<(), OpenError> {
        let name = file_name("log", base);
        let failed = |error| OpenError::File(name.clone(), error);
        let file = files.open(&name).map_err(failed)?;
        let mut end = base;
        loop {
            let bytes = read_records(&file, end - base).map_err(failed)?;
            // Ignore the part of this file that overlaps the next segment. It was lost, or rewritten there.
            let max = next.map_or(bytes.len(), |next| bytes.len().min(distance(end, next)));
            let (frames, length) = records(&bytes[..max]);
            if length == 0 {
                break;
            }

            for frame in frames {
                let replayed = self.content.replay(frame);
                replayed.map_err(|error| OpenError::Unreadable(name.clone(), error))?;
            }
            if next.is_none() {
                // The writer needs what may not be on disk yet.
                let first_unsynced = distance(end, synced.max(end)).min(length);
                self.tail.unsynced.push(&bytes[first_unsynced..length]);
            }
            end += length as u64;
        }

        let rest = if next.is_none() {
            read_from(&file, end - base).map_err(failed)?
        } else {
            Vec::new()
        };
        if end < next.unwrap_or(synced) || is_corrupt(files, &rest, distance(base, end)) {
            return Err(OpenError::Corrupt(name, end - base));
        }

        self.tail.synced = synced.max(base);
        // Nothing after an incomplete write is known to have been synced.
        let length = without_padding(&rest).len();
        self.is_torn = length > 0;
        self.has_later_records = super::rest(&rest) == Rest::Corrupt;
        if self.is_torn {
            self.notes.push(format!(
                "removed an incomplete write of {length} bytes from the write-ahead log"
            ));
        }
        Ok(())
    }

    /// Ignores the oldest segments if the snapshot covers them and a gap follows them. A power cut can bring back
    /// some of the deleted files.
    fn drop_stale_segments(&mut self, files: &impl Files) -> Result<(), OpenError> {
        let segments = &mut self.tail.segments;
        let covered = segments
            .windows(2)
            .filter(|pair| pair[1] <= self.content.last_snapshot.0);
        let mut begin = 0;
        for (index, pair) in covered.enumerate() {
            let name = file_name("log", pair[0]);
            let last = pair[1] - pair[0] - 1;
            let read = files.open(&name).and_then(|file| file.read(last, &mut [0]));
            if read.map_err(|error| OpenError::File(name, error))? == 0 {
                begin = index + 1;
            }
        }
        segments.drain(..begin);
        Ok(())
    }
}

/// Returns true if the bytes after the WAL's last valid record are corruption, and not a torn write. `offset` is
/// their position in the file. Damage counts as corruption only if a valid record follows it, and the damaged record
/// has no sector of zeros: a power cut can also lose sectors in the middle of the unsynced data.
fn is_corrupt<F: Files>(_: &F, bytes: &[u8], offset: usize) -> bool {
    if rest(bytes) != Rest::Corrupt {
        return false;
    }

    let length = bytes
        .first_chunk()
        .map_or(0, |length| u32::from_le_bytes(*length) as usize);
    let end = bytes.len().min(HEAD + length);

    let sector_end = |from: usize| {
        bytes
            .len()
            .min(from + F::SECTOR - (offset + from) % F::SECTOR)
    };
    let sectors = std::iter::successors(Some(0), |from| Some(sector_end(*from)));
    let is_zeroed = |from| bytes[from..sector_end(from)].iter().all(|byte| *byte == 0);
    !sectors.take_while(|from| *from < end).any(is_zeroed)
}

/// Restores the store from a snapshot. Reads one record at a time: a snapshot can be as large as the store.
fn load_snapshot(
    files: &impl Files,
    name: &str,
    me: ReplicaId,
    seed: u64,
) -> Result<Store, OpenError> {
    let failed = |error| OpenError::File(name.to_owned(), error);
    let file = files.open(name).map_err(failed)?;
    let mut store: Option<Store> = None;
    let mut progress = Progress::default();
    let mut at = 0;
    loop {
        let bytes = read_record(&file, at).map_err(failed)?;
        let corrupt = || OpenError::Corrupt(name.to_owned(), at);
        let part = match records(&bytes).0[..] {
            [part] => part,
            _ if bytes.is_empty() && progress.can_end() => return store.ok_or_else(corrupt),
            _ => return Err(corrupt()),
        };

        let is_content = progress.advance(part);
        match &mut store {
            Some(store) if is_content => store.add_chunk(part).map_err(|_| corrupt())?,
            Some(_) => {}
            None => {
                let restored = Store::restore(me, seed, part).map_err(|error| match error {
                    FrameError::Version(_) => OpenError::Unreadable(name.to_owned(), error),
                    FrameError::Malformed { .. } => corrupt(),
                });
                reserve_keys(store.insert(restored?), &file);
            }
        }
        at += bytes.len() as u64;
    }
}

/// Prepares a store for the keys that the head of its snapshot announces, if the file is long enough to have them.
fn reserve_keys(store: &mut Store, file: &impl File) {
    const MIN_KEY_SIZE: u64 = 8;

    let keys = store.expected_keys();
    let min_size = (keys as u64).saturating_mul(MIN_KEY_SIZE);
    if file.read(min_size, &mut [0]).is_ok_and(|read| read > 0) {
        store.keys.reserve(keys);
    }
}

/// Reads the bytes from a position on: several short records, or one long one. The last record can be incomplete.
pub(super) fn read_records(file: &impl File, at: u64) -> io::Result<Rope> {
    let mut bytes = vec![0; READ_SIZE];
    let read = fill(file, at, &mut bytes)?;
    bytes.truncate(read);
    let is_long = bytes
        .first_chunk()
        .is_some_and(|length| u32::from_le_bytes(*length) as usize > READ_SIZE - HEAD);
    if is_long {
        read_record(file, at)
    } else {
        Ok(bytes.into())
    }
}

/// Reads the record at a position, with its header. Returns fewer bytes at the end of the file.
pub fn read_record(file: &impl File, at: u64) -> io::Result<Rope> {
    read_content(file, at, read_header(file, at)?)
}

/// The result of [`skim_record`].
pub enum SkimmedRecord {
    /// The whole record, as from [`read_record`].
    Whole(Rope),
    /// A large record whose checksum is right.
    Beginning {
        /// The first bytes of its content.
        content: Vec<u8>,
        /// The size of the record with its header, in bytes.
        size: u64,
    },
}

/// Reads the record at a position, but keeps only the beginning of a large one. Fails if a large record is truncated or
/// has a wrong checksum. A small one is not checked.
pub fn skim_record(file: &impl File, at: u64) -> io::Result<SkimmedRecord> {
    let header = read_header(file, at)?;
    let Some((length, sum)) =
        parse_header(&header).filter(|(length, _)| *length >= SharedBytes::MIN)
    else {
        return read_content(file, at, header).map(SkimmedRecord::Whole);
    };

    let mut content = Vec::new();
    let mut part = vec![0; READ_SIZE];
    let mut checksum = crc32fast::Hasher::new();
    for from in (0..length).step_by(READ_SIZE) {
        let part = &mut part[..READ_SIZE.min(length - from)];
        if fill(file, at + (HEAD + from) as u64, part)? < part.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        checksum.update(part);
        if from == 0 {
            content.extend_from_slice(part);
        }
    }

    if checksum.finalize() != sum {
        return Err(io::ErrorKind::InvalidData.into());
    }
    Ok(SkimmedRecord::Beginning {
        content,
        size: (HEAD + length) as u64,
    })
}

fn read_header(file: &impl File, at: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; HEAD];
    let read = fill(file, at, &mut bytes)?;
    bytes.truncate(read);
    Ok(bytes)
}

/// Appends the content of the record at a position to the `bytes` of its header.
fn read_content(file: &impl File, at: u64, mut bytes: Vec<u8>) -> io::Result<Rope> {
    let Some((mut left, _)) = parse_header(&bytes) else {
        return Ok(bytes.into());
    };

    // Memory is allocated for what is there, not for a length that may be corrupt.
    if left > READ_SIZE && file.read(at + (HEAD + left - 1) as u64, &mut [0])? == 1 {
        bytes.reserve_exact(left);
    }

    while left > 0 {
        let begin = bytes.len();
        bytes.resize(begin + left.min(READ_SIZE), 0);
        let read = fill(file, at + begin as u64, &mut bytes[begin..])?;
        bytes.truncate(begin + read);
        left = if read == 0 { 0 } else { left - read };
    }
    Ok(Rope::sharing(bytes))
}

/// Reads until the buffer is full or the file ends.
fn fill(file: &impl File, at: u64, into: &mut [u8]) -> io::Result<usize> {
    let mut length = 0;
    while length < into.len()
        && let read @ 1.. = file.read(at + length as u64, &mut into[length..])?
    {
        length += read;
    }
    Ok(length)
}

/// Returns the site's name, or `None` in a new directory.
///
/// # Errors
/// [`OpenError`] if the file with the name is not valid UTF-8, or if it is missing or empty but others are there.
pub fn read_name(files: &impl Files) -> Result<Option<String>, OpenError> {
    let failed = |error| OpenError::File("site".to_owned(), error);
    let name = match files.open("site").and_then(|file| read_all(&file)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        name => name.map_err(failed)?,
    };

    let found = Manifest::from_files(files).map_err(failed)?;
    if name.is_empty() && found != Manifest::default() {
        return Err(OpenError::Missing("site".to_owned()));
    }

    let name = String::from_utf8(name).map_err(|error| {
        OpenError::Corrupt("site".to_owned(), error.utf8_error().valid_up_to() as u64)
    })?;
    Ok((!name.is_empty()).then_some(name))
}

/// Saves the site's name.
pub fn write_name(files: &impl Files, name: &str) -> io::Result<()> {
    replace(files, "site", name.as_bytes())
}
