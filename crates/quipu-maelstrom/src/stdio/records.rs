//! The file with the records that a node persists, for its next start.
//!
//! The file consists of a version line and *frames*. Each frame contains all records that were synced together: the
//! length of the body (4 bytes), a checksum of body and length (8 bytes), and then each record with its length, all
//! little-endian. A frame is written only once the previous frame is on the disk. So an invalid frame at the end is a
//! torn write. It is dropped, which is safe because no output that waited for it has been written. An invalid frame
//! before an intact frame is corruption, and is reported as an error.

use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use quipu_node::{NodeId, Record};
use xxhash_rust::xxh3::xxh3_64;

/// The first line of the file: its purpose and version.
const FIRST_LINE: &[u8] = b"quipu records, form 1\n";

/// The size of a frame's header: the length and the checksum of the body.
const HEADER_BYTES: usize = 4 + 8;

/// The records of one node.
#[derive(Debug)]
pub(super) struct RecordFile {
    path: PathBuf,
    /// `None` until the first write.
    file: Option<File>,
}

impl RecordFile {
    /// Opens the file of a node in `directory`, reads its records, and truncates a torn write at its end. A missing
    /// file counts as empty and is not created yet.
    pub(super) fn open(directory: &Path, node: &NodeId) -> io::Result<(Self, Vec<Record>)> {
        let path = directory.join(format!("{}.records", escape_file_name(node.as_str())));
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Ok((Self { path, file: None }, Vec::new()));
            }
            Err(error) => return Err(with_path(&path, "cannot be read", &error)),
        };

        let (records, intact_len) = parse_file(&bytes).map_err(|error| {
            let text = format!(
                "{} {error}. Replace it by an intact copy, or remove it to start the node without records",
                path.display()
            );
            io::Error::new(ErrorKind::InvalidData, text)
        })?;

        // Drop an interrupted write, so that new frames follow intact ones.
        if intact_len < bytes.len() {
            let opened = OpenOptions::new().write(true).open(&path);
            opened
                .and_then(|file| {
                    file.set_len(intact_len as u64)
                        .and_then(|()| file.sync_all())
                })
                .map_err(|error| {
                    with_path(&path, "cannot be truncated to its intact part", &error)
                })?;
        }
        Ok((Self { path, file: None }, records))
    }

    /// Appends records. They are on the disk when this returns.
    pub(super) fn append(&mut self, records: &[Record]) -> io::Result<()> {
        let written = self.try_append(records);
        written.map_err(|error| with_path(&self.path, "cannot be written", &error))
    }

    fn try_append(&mut self, records: &[Record]) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => {
                let mut file = OpenOptions::new()
                    .append(true)
                    .create(true)
                    .open(&self.path)?;
                if file.metadata()?.len() == 0 {
                    file.write_all(FIRST_LINE)?;
                    // A new file survives a crash only once its directory is on the disk.
                    File::open(self.path.parent().unwrap_or(Path::new(".")))?.sync_all()?;
                }
                none.insert(file)
            }
        };

        file.write_all(&encode_frame(records)?)?;
        file.sync_data()
    }
}

fn encode_frame(records: &[Record]) -> io::Result<Vec<u8>> {
    let length = |bytes: usize| {
        let length = u32::try_from(bytes).map(u32::to_le_bytes);
        length.map_err(|_| io::Error::new(ErrorKind::InvalidInput, "more than 4 GB at once"))
    };

    let mut body = Vec::new();
    for Record(record) in records {
        body.extend(length(record.len())?);
        body.extend(record);
    }

    let mut frame = length(body.len())?.to_vec();
    frame.extend(checksum(&body).to_le_bytes());
    frame.extend(body);
    Ok(frame)
}

/// Returns the checksum of a body and its length. It is not 0 for an empty body, so a run of zeros is not a valid
/// frame.
fn checksum(body: &[u8]) -> u64 {
    xxh3_64(body) ^ xxh3_64(&body.len().to_le_bytes())
}

/// The reason why a file cannot be read. Its message follows the file's path.
#[derive(Debug)]
enum FormatError {
    /// The file does not begin with [`FIRST_LINE`].
    UnknownFormat,
    /// A frame has a valid checksum, but its body is not a list of records.
    InvalidFrame { at: usize },
    /// A broken frame is followed by an intact one.
    CorruptFrame { at: usize, next_intact: usize },
}

impl fmt::Display for FormatError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownFormat => f.write_str("is not a record file of this version"),
            Self::InvalidFrame { at } => write!(f, "is damaged at byte {at}"),
            Self::CorruptFrame { at, next_intact } => write!(
                f,
                "is damaged at byte {at}, but intact again from byte {next_intact}"
            ),
        }
    }
}

/// Returns the records in a file and the length of its intact part.
fn parse_file(bytes: &[u8]) -> Result<(Vec<Record>, usize), FormatError> {
    if !bytes.starts_with(FIRST_LINE) {
        // The very first write may have been interrupted.
        let is_torn = FIRST_LINE.starts_with(bytes);
        return if is_torn {
            Ok((Vec::new(), 0))
        } else {
            Err(FormatError::UnknownFormat)
        };
    }

    let mut records = Vec::new();
    let mut at = FIRST_LINE.len();
    while let Some(body) = body_at(bytes, at) {
        records.extend(parse_records(body).ok_or(FormatError::InvalidFrame { at })?);
        at += HEADER_BYTES + body.len();
    }

    // An intact frame further on shows that the broken one is not an interrupted write.
    match (at + 1..bytes.len()).find(|later| body_at(bytes, *later).is_some()) {
        Some(next_intact) => Err(FormatError::CorruptFrame { at, next_intact }),
        None => Ok((records, at)),
    }
}

/// The body of the frame at a position, if there is an intact one.
fn body_at(bytes: &[u8], at: usize) -> Option<&[u8]> {
    let (length, rest) = bytes.get(at..)?.split_first_chunk::<4>()?;
    let (stored_checksum, rest) = rest.split_first_chunk::<8>()?;
    let body = rest.get(..usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
    (checksum(body) == u64::from_le_bytes(*stored_checksum)).then_some(body)
}

/// Splits a frame's body into its records. Returns `None` if their lengths do not add up to the body.
fn parse_records(mut body: &[u8]) -> Option<Vec<Record>> {
    let mut records = Vec::new();
    while let Some((length, rest)) = body.split_first_chunk::<4>() {
        let (record, rest) =
            rest.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
        records.push(Record(record.to_vec()));
        body = rest;
    }
    body.is_empty().then_some(records)
}

/// Converts a node's name for use in a file name. Characters other than ASCII letters and digits become `_HEX_`, with
/// their code point.
fn escape_file_name(node: &str) -> String {
    let escape = |char: char| {
        if char.is_ascii_alphanumeric() {
            char.to_string()
        } else {
            format!("_{:x}_", u32::from(char))
        }
    };
    node.chars().map(escape).collect()
}

fn with_path(path: &Path, what: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{} {what}: {error}", path.display()))
}

#[cfg(test)]
#[path = "records_tests.rs"]
mod tests;
