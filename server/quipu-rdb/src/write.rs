//! Writes RDB files and streams in the format of Redis 7.0, or in that of Redis 7.4 if hash fields have expiries.

use std::io::{self, Write};

use crate::checksum::Checksum;
use crate::omission::HAS_NOTES;
use crate::packs::backlen_size;
use crate::reader::opcode;
use crate::stream::{Group, Id, Stream};
use crate::text::{put_number, put_text};

/// The version of the format that Redis 7.0 writes.
pub const REDIS_7_0: u16 = 10;

/// The version of the format that Redis 7.4 writes. It is the first with expiries of fields.
pub const REDIS_7_4: u16 = 12;

/// A writer of an RDB file. It writes the header, the end marker and the checksum.
///
/// The caller encodes the content: [databases](put_database), [expiries](put_expiry), [libraries](put_library), and
/// each key as its type byte, its name and its value.
pub struct Writer<W> {
    file: W,
    sum: Checksum,
}

/// Returns true if `head`, the start of an RDB file, was written by Redis or Valkey. They record the creation time, and
/// a [`Writer`] does not.
pub fn is_from_redis(head: &[u8]) -> bool {
    let mut field = vec![opcode::AUX];
    put_text(&mut field, b"ctime");
    head.windows(field.len())
        .take(64)
        .any(|bytes| bytes == field)
}

impl<W: Write> Writer<W> {
    /// Writes the header of a file in the format of Redis 7.0.
    pub fn new(file: W) -> io::Result<Self> {
        Self::with_version(file, REDIS_7_0)
    }

    /// Writes the header of a file with this RDB version.
    pub fn with_version(file: W, version: u16) -> io::Result<Self> {
        let mut writer = Self {
            file,
            sum: Checksum::default(),
        };

        let mut head = format!("REDIS{version:04}").into_bytes();
        let release = if version < REDIS_7_4 {
            "7.0.15"
        } else {
            "7.4.0"
        };
        for (name, value) in [
            ("redis-ver", release),
            ("redis-bits", "64"),
            (HAS_NOTES, "1"),
        ] {
            head.push(opcode::AUX);
            put_text(&mut head, name.as_bytes());
            put_text(&mut head, value.as_bytes());
        }
        writer.add(&head)?;
        Ok(writer)
    }

    /// Writes encoded content, and adds it to the checksum.
    pub fn add(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.sum.add(bytes);
        self.file.write_all(bytes)
    }

    /// Writes the end marker and the checksum, and returns the file without flushing it.
    pub fn finish(mut self) -> io::Result<W> {
        self.add(&[opcode::END])?;
        self.file.write_all(&self.sum.0.to_le_bytes())?;
        Ok(self.file)
    }
}

/// Selects the database of the following keys.
pub fn put_database(bytes: &mut Vec<u8>, database: u64) {
    bytes.push(opcode::DATABASE);
    put_number(bytes, database);
}

/// Sets the expiry of the next key, in milliseconds since 1970.
pub fn put_expiry(bytes: &mut Vec<u8>, expiry: u64) {
    bytes.push(opcode::EXPIRY);
    bytes.extend(expiry.to_le_bytes());
}

/// Adds the code of a library of functions.
pub fn put_library(bytes: &mut Vec<u8>, library: &[u8]) {
    bytes.push(opcode::LIBRARY);
    put_text(bytes, library);
}

/// The maximum number of entries in a listpack, as in Redis with its default settings.
const MAX_NODE_ENTRIES: usize = 100;

/// The size from which a listpack takes no more entries, in bytes.
const MAX_NODE_BYTES: usize = 4096;

impl Stream {
    /// Appends the stream. The caller writes its type byte, [`STREAM_2`](crate::type_byte::STREAM_2).
    pub fn write_to(&self, bytes: &mut Vec<u8>) {
        let mut nodes: Vec<(Id, Pack)> = Vec::new();
        let mut texts = self.texts.iter();
        for (id, count) in &self.entries {
            let texts: Vec<&[u8]> = texts.by_ref().take(*count).collect();
            if nodes.last().is_none_or(|(_, pack)| {
                pack.entries >= MAX_NODE_ENTRIES || pack.bytes.len() >= MAX_NODE_BYTES
            }) {
                nodes.push((*id, Pack::default()));
            }
            if let Some((first, pack)) = nodes.last_mut() {
                pack.add(*first, *id, &texts);
            }
        }

        put_number(bytes, nodes.len() as u64);
        for (id, pack) in nodes {
            put_text(bytes, &raw_id(id));
            put_text(bytes, &pack.finish());
        }

        put_number(bytes, self.entries.len() as u64);
        put_id(bytes, self.last);
        put_id(bytes, self.entries.first().map_or((0, 0), |(id, _)| *id));
        put_id(bytes, self.removed);
        put_number(bytes, self.added);

        put_number(bytes, self.groups.len() as u64);
        self.groups.iter().for_each(|group| group.write_to(bytes));
    }
}

impl Group {
    fn write_to(&self, bytes: &mut Vec<u8>) {
        put_text(bytes, &self.name);
        put_id(bytes, self.last);
        put_number(bytes, self.read.unwrap_or(u64::MAX));

        put_number(bytes, self.pending.len() as u64);
        for pending in &self.pending {
            bytes.extend(raw_id(pending.id));
            bytes.extend(pending.time.to_le_bytes());
            put_number(bytes, pending.count);
        }

        put_number(bytes, self.consumers.len() as u64);
        let mut owned = vec![Vec::new(); self.consumers.len()];
        for pending in &self.pending {
            if let Some(own) = pending.consumer.and_then(|at| owned.get_mut(at)) {
                own.push(pending);
            }
        }
        for ((name, time), own) in self.consumers.iter().zip(owned) {
            put_text(bytes, name);
            bytes.extend(time.to_le_bytes());
            put_number(bytes, own.len() as u64);
            bytes.extend(own.iter().flat_map(|pending| raw_id(pending.id)));
        }
    }
}

/// Appends an ID as two length-encoded numbers.
fn put_id(bytes: &mut Vec<u8>, (ms, count): Id) {
    put_number(bytes, ms);
    put_number(bytes, count);
}

/// Returns an ID as 16 big-endian bytes.
fn raw_id((ms, count): Id) -> Vec<u8> {
    [ms.to_be_bytes(), count.to_be_bytes()].concat()
}

/// A listpack of stream entries. Each entry either shares the field names of the first entry, or has its
/// own.
#[derive(Default)]
struct Pack {
    /// The field names of the first entry.
    names: Vec<Vec<u8>>,
    /// The elements after the head of the pack.
    bytes: Vec<u8>,
    elements: usize,
    entries: usize,
}

impl Pack {
    /// Appends an entry with its field names and values. `first` is the ID of the listpack's first entry.
    fn add(&mut self, first: Id, (ms, count): Id, texts: &[&[u8]]) {
        if self.entries == 0 {
            self.names = texts.iter().step_by(2).map(|name| name.to_vec()).collect();
        }
        self.entries += 1;

        let has_same_names = texts.iter().step_by(2).eq(&self.names);
        let before = self.elements;
        // The entry's flags: 2 means that it shares the field names of the first entry.
        self.integer(if has_same_names { 2 } else { 0 });
        self.integer(ms.wrapping_sub(first.0).cast_signed());
        self.integer(count.wrapping_sub(first.1).cast_signed());
        if has_same_names {
            for value in texts.iter().skip(1).step_by(2) {
                self.text(value);
            }
        } else {
            self.integer((texts.len() / 2).cast_signed() as i64);
            for text in texts {
                self.text(text);
            }
        }
        self.integer((self.elements - before).cast_signed() as i64);
    }

    fn integer(&mut self, number: i64) {
        let begin = self.bytes.len();
        let bytes = number.to_le_bytes();
        match number {
            0..128 => self.bytes.push(bytes[0]),
            -0x8000..0x8000 => self.bytes.extend([0xf1, bytes[0], bytes[1]]),
            _ => {
                self.bytes.push(0xf4);
                self.bytes.extend(bytes);
            }
        }
        self.end_element(begin);
    }

    fn text(&mut self, text: &[u8]) {
        let begin = self.bytes.len();
        match u32::try_from(text.len()).unwrap_or(u32::MAX).to_le_bytes() {
            [length @ 0..64, 0, 0, 0] => self.bytes.push(0x80 | length),
            [low, high @ 0..16, 0, 0] => self.bytes.extend([0xe0 | high, low]),
            length => {
                self.bytes.push(0xf0);
                self.bytes.extend(length);
            }
        }
        self.bytes.extend_from_slice(text);
        self.end_element(begin);
    }

    /// Appends the backlen of the element that starts at `begin`: its length in groups of 7 bits, the highest first.
    /// All groups but the first have the top bit set.
    fn end_element(&mut self, begin: usize) {
        let length = self.bytes.len() - begin;
        let size = backlen_size(length);
        for at in (0..size).rev() {
            let group = (length >> (7 * at) & 0x7f).to_le_bytes()[0];
            self.bytes
                .push(if at + 1 == size { group } else { 0x80 | group });
        }
        self.elements += 1;
    }

    /// Returns the complete listpack: its header, the master entry with the shared field names, and the entries.
    fn finish(self) -> Vec<u8> {
        let mut head = Self::default();
        head.integer(self.entries.cast_signed() as i64);
        // No entry is removed.
        head.integer(0);
        head.integer(self.names.len().cast_signed() as i64);
        self.names.iter().for_each(|name| head.text(name));
        head.integer(0);

        // The header has 6 bytes, and the terminator 1.
        let length = 6 + head.bytes.len() + self.bytes.len() + 1;
        let elements = u16::try_from(head.elements + self.elements).unwrap_or(u16::MAX);
        let length = u32::try_from(length).unwrap_or(u32::MAX);
        [
            &length.to_le_bytes()[..],
            &elements.to_le_bytes(),
            &head.bytes,
            &self.bytes,
            &[0xff],
        ]
        .concat()
    }
}
