//! A streaming reader of RDB files.
//!
//! It does not decode values: it returns their bytes as the content of a dump, as for `RESTORE`. A large collection is
//! split into *pieces*, each a valid collection with some of the elements, so that reading needs little memory.

use std::collections::BTreeMap;
use std::io::Read;

use crate::input::{Corruption, Error, Input};
use crate::omission::{self, Omission};
use crate::packs::listpack;
use crate::template::{NAMES_AS_LISTPACK, NAMES_AS_STRINGS, Template, id_of_values};
use crate::text::put_number;
use crate::value::{VALKEY, type_byte};

/// The size in bytes from which a piece of a large collection takes no more elements.
const PIECE_SIZE: usize = 1 << 20;

/// The opcodes between keys.
pub(crate) mod opcode {
    pub(crate) const HASH_TEMPLATE: u8 = 242;
    /// Redis and Valkey use this number for different records.
    pub(crate) const KEY_METADATA: u8 = 243;
    pub(crate) const SLOT_IMPORT: u8 = 243;
    pub(crate) const SLOT: u8 = 244;
    pub(crate) const LIBRARY: u8 = 245;
    pub(crate) const MODULE: u8 = 247;
    pub(crate) const IDLE: u8 = 248;
    pub(crate) const FREQUENCY: u8 = 249;
    pub(crate) const AUX: u8 = 250;
    pub(crate) const RESIZE_DB: u8 = 251;
    pub(crate) const EXPIRY: u8 = 252;
    pub(crate) const EXPIRY_IN_SECONDS: u8 = 253;
    pub(crate) const DATABASE: u8 = 254;
    pub(crate) const END: u8 = 255;
}

/// A part of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    /// The code of a library of functions.
    Library(Vec<u8>),
    /// A value, or a piece of one.
    Value(Piece),
    /// Data that Quipu does not support and that was skipped: a module's data, or a type of a newer server.
    Foreign {
        /// The database and the key, if it is a value.
        key: Option<(u64, Vec<u8>)>,
        /// A description for messages, such as `array`.
        kind: String,
    },
    /// State that Quipu had when it exported the file, and that the file lacks.
    Omitted(Omission),
}

/// A value, or a piece of a large collection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Piece {
    /// The number of the database.
    pub database: u64,
    /// The key.
    pub key: Vec<u8>,
    /// The time at which the key expires, in milliseconds since 1970.
    pub expiry: Option<u64>,
    /// The content of a dump: see [`Value::read`](crate::Value::read).
    pub content: Vec<u8>,
    /// True if the stream has IDs with which it deduplicates `XADD`.
    pub has_producers: bool,
    /// True unless this is the first piece of its value.
    pub continues: bool,
    /// True unless this is the last piece of its value.
    pub has_more: bool,
}

/// The elements of a collection that are still to be read.
struct PartialCollection {
    /// The type byte.
    kind: u8,
    /// The bytes before the number of elements.
    head: Vec<u8>,
    /// The layout of each element.
    element: &'static [Part],
    remaining: u64,
}

/// One encoded field, for describing a layout to skip.
#[derive(Clone, Copy)]
enum Part {
    Text,
    Number,
    Bytes(usize),
}
use Part::{Bytes, Number, Text};

/// A reader of RDB files.
pub struct Reader<R> {
    input: Input<R>,
    version: u32,
    precedes_commands: bool,
    stream_database: u64,
    /// The number of auxiliary fields so far, and how many of them an export without notes has too.
    aux_fields: (usize, usize),
    /// The database, key and expiry of the value that is being read or comes next.
    next: Piece,
    partial: Option<PartialCollection>,
    templates: BTreeMap<u64, Template>,
}

impl<R: Read> Reader<R> {
    /// Reads the magic string and the version at the start of a file.
    pub fn new(mut input: Input<R>) -> Result<Self, Error> {
        input.begin();
        input.begin_checksum();
        let head: [u8; 9] = input.array()?;
        let version = head
            .strip_prefix(b"REDIS")
            .or_else(|| head.strip_prefix(b"VALKEY"));
        let version = version.and_then(|version| std::str::from_utf8(version).ok()?.parse().ok());
        let Some(version) = version else {
            return Err(Error::Corrupt(0, Corruption::Header));
        };

        Ok(Self {
            input,
            version,
            precedes_commands: false,
            stream_database: 0,
            aux_fields: (0, 0),
            next: Piece::default(),
            partial: None,
            templates: BTreeMap::new(),
        })
    }

    /// Returns the version of the format.
    pub const fn version(&self) -> u32 {
        self.version
    }

    /// Returns true if the file is the RDB preamble or the base of an append-only file. This is valid once the first
    /// item has been read.
    pub const fn precedes_commands(&self) -> bool {
        self.precedes_commands
    }

    /// Returns the database in which the replication stream after the file begins.
    pub const fn stream_database(&self) -> u64 {
        self.stream_database
    }

    /// True if the file is an export of Quipu that does not note its omissions. This is valid at the end of the file.
    pub fn is_export_without_notes(&self) -> bool {
        self.aux_fields == (2, 2)
    }

    /// Returns the input, from which the rest can be read.
    pub fn into_input(self) -> Input<R> {
        self.input
    }

    /// Returns the number of bytes that were read.
    pub const fn offset(&self) -> u64 {
        self.input.offset()
    }

    /// Returns the next item. At the end of the file, verifies the checksum and returns `None`.
    pub fn next_item(&mut self) -> Result<Option<Item>, Error> {
        if let Some(partial) = self.partial.take() {
            self.next.continues = true;
            return self.read_elements(partial).map(Some);
        }

        loop {
            self.input.begin();
            match self.input.array()? {
                [opcode::END] => return self.verify_checksum().map(|()| None),
                [opcode::DATABASE] => self.next.database = self.input.number()?,
                [opcode::EXPIRY] => {
                    self.next.expiry = Some(u64::from_le_bytes(self.input.array()?));
                }
                [opcode::EXPIRY_IN_SECONDS] => {
                    self.next.expiry =
                        Some(u64::from(u32::from_le_bytes(self.input.array()?)) * 1000);
                }
                [opcode::RESIZE_DB] => self.skip(&[Number, Number])?,
                [opcode::SLOT] => self.skip(&[Number, Number, Number])?,
                [opcode::AUX] => {
                    let name = self.input.text()?;
                    let value = self.input.text()?;
                    if name == omission::FIELD {
                        return Ok(Some(Item::Omitted(Omission::parse(&value))));
                    }

                    let is_as_in_export = matches!(
                        (&name[..], &value[..]),
                        (b"redis-ver", b"7.0.15" | b"7.4.0") | (b"redis-bits", b"64")
                    );
                    self.aux_fields.0 += 1;
                    self.aux_fields.1 += usize::from(is_as_in_export);

                    self.precedes_commands |=
                        (name == b"aof-preamble" || name == b"aof-base") && value == b"1";
                    if name == b"repl-stream-db" {
                        // -1 means that a `SELECT` follows.
                        self.stream_database = String::from_utf8_lossy(&value).parse().unwrap_or(0);
                    }
                }
                [opcode::SLOT_IMPORT] if self.version >= VALKEY => {
                    // The name of the migration, and its ranges of slots.
                    self.skip(&[Text])?;
                    self.skip_all(&[Number, Number])?;
                }
                [opcode::KEY_METADATA] => return self.skip_key_metadata().map(Some),
                [opcode::HASH_TEMPLATE] if self.version < VALKEY => self.read_template()?,
                [opcode::FREQUENCY] => self.skip(&[Bytes(1)])?,
                [opcode::IDLE] => self.skip(&[Number])?,
                [opcode::LIBRARY] => return Ok(Some(Item::Library(self.input.text()?))),
                [opcode::MODULE] => {
                    let name = module_name(self.input.number()?);
                    self.skip_module()?;
                    return Ok(Some(Item::Foreign {
                        key: None,
                        kind: format!("settings of the module {name}"),
                    }));
                }
                [kind] => return self.read_value(kind).map(Some),
            }
        }
    }

    /// Reads and verifies the checksum at the end of the file. 0 means that the file has none.
    fn verify_checksum(&mut self) -> Result<(), Error> {
        let sum = self.input.checksum();
        let written = u64::from_le_bytes(self.input.array()?);
        if written == 0 || written == sum {
            Ok(())
        } else {
            self.input.corrupt(Corruption::Checksum)
        }
    }

    /// Reads a key, and its value or the first piece of it. `kind` is the type byte that was just read.
    fn read_value(&mut self, kind: u8) -> Result<Item, Error> {
        let offset = self.input.offset() - 1;
        self.next.key = self.input.text()?;
        self.next.continues = false;
        self.next.has_producers = false;

        self.input.begin();
        let (head_len, element): (_, &'static [Part]) = match kind {
            type_byte::LIST | type_byte::SET | type_byte::LIST_OF_ZIPLISTS => (0, &[Text]),
            type_byte::HASH => (0, &[Text, Text]),
            type_byte::SCORES => (0, &[Text, Bytes(8)]),
            type_byte::LIST_OF_LISTPACKS => (0, &[Number, Text]),
            type_byte::HASH_OF_VALKEY if self.version >= VALKEY => (0, &[Text, Text, Bytes(8)]),
            type_byte::HASH_WITH_EXPIRIES => (8, &[Number, Text, Text]),
            type_byte::TEMPLATED_LISTPACK_BY_ID | type_byte::TEMPLATED_STRINGS_BY_ID => {
                return self.read_hash_by_id(kind);
            }
            _ => return self.read_whole(kind, offset),
        };

        let head = self.input.take(head_len)?.to_vec();
        let remaining = self.input.number()?;
        self.read_elements(PartialCollection {
            kind,
            head,
            element,
            remaining,
        })
    }

    /// Reads the next piece of a collection, and stores `partial` again if elements remain.
    fn read_elements(&mut self, mut partial: PartialCollection) -> Result<Item, Error> {
        self.input.begin();
        let mut count = 0;
        while partial.remaining > 0 && self.input.item().len() < PIECE_SIZE {
            self.skip(partial.element)?;
            partial.remaining -= 1;
            count += 1;
        }

        let mut content = vec![partial.kind];
        content.extend_from_slice(&partial.head);
        put_number(&mut content, count);
        content.extend_from_slice(self.input.item());
        self.partial = (partial.remaining > 0).then_some(partial);
        Ok(self.finish_piece(content))
    }

    /// Reads a value that is never split into pieces. `offset` is that of its type byte, for the error.
    fn read_whole(&mut self, kind: u8, offset: u64) -> Result<Item, Error> {
        match kind {
            type_byte::STRING
            | type_byte::SET_OF_INTEGERS..=type_byte::HASH_AS_ZIPLIST
            | type_byte::HASH_AS_LISTPACK
            | type_byte::SCORES_AS_LISTPACK
            | type_byte::SET_AS_LISTPACK => self.skip(&[Text])?,
            type_byte::HASH_WITH_EXPIRIES_AS_LISTPACK => self.skip(&[Bytes(8), Text])?,
            type_byte::STREAM
            | type_byte::STREAM_2
            | type_byte::STREAM_3
            | type_byte::STREAM_4
            | type_byte::STREAM_5 => {
                self.skip_stream(kind)?;
            }
            type_byte::TEMPLATED_LISTPACK | type_byte::TEMPLATED_STRINGS => {
                self.skip_templated_hash(kind)?;
            }
            type_byte::MODULE => {
                let name = module_name(self.input.number()?);
                self.skip_module()?;
                return Ok(self.finish_foreign(format!("type of the module {name}")));
            }
            type_byte::ARRAY => {
                self.skip_array()?;
                return Ok(self.finish_foreign("array".to_owned()));
            }
            _ => return Err(Error::Unknown(offset, kind)),
        }

        let content = [&[kind], self.input.item()].concat();
        Ok(self.finish_piece(content))
    }

    fn read_template(&mut self) -> Result<(), Error> {
        let id = self.input.number()?;
        self.input.begin();
        let fields = self.input.number()?;
        self.skip_texts(fields)?;

        let names = self.input.item().to_vec();
        self.templates.insert(id, Template { fields, names });
        Ok(())
    }

    /// Reads a hash that refers to a template, and returns it in the form that includes the names.
    fn read_hash_by_id(&mut self, kind: u8) -> Result<Item, Error> {
        let (id, kind) = if kind == type_byte::TEMPLATED_LISTPACK_BY_ID {
            self.skip(&[Text])?;
            (
                id_of_values(self.input.item()),
                type_byte::TEMPLATED_LISTPACK,
            )
        } else {
            (Some(self.input.number()?), type_byte::TEMPLATED_STRINGS)
        };
        let Some(template) = id.and_then(|id| self.templates.get(&id)) else {
            return self.input.corrupt(Corruption::Template);
        };

        let mut content = [&[kind, NAMES_AS_STRINGS], &template.names[..]].concat();
        if kind == type_byte::TEMPLATED_STRINGS {
            self.input.begin();
            self.skip_texts(template.fields)?;
        }
        content.extend_from_slice(self.input.item());
        Ok(self.finish_piece(content))
    }

    fn skip_templated_hash(&mut self, kind: u8) -> Result<(), Error> {
        let fields = match self.input.array()? {
            [NAMES_AS_LISTPACK] => listpack(&self.input.text()?).map(|names| names.len() as u64),
            [NAMES_AS_STRINGS] => {
                let count = self.input.number()?;
                self.skip_texts(count)?;
                Some(count)
            }
            _ => None,
        };

        match fields {
            Some(_) if kind == type_byte::TEMPLATED_LISTPACK => self.skip(&[Text]),
            Some(count) => self.skip_texts(count),
            None => self.input.corrupt(Corruption::Template),
        }
    }

    /// Skips what modules have attached to the next key. Each entry begins with four bytes that name its class.
    fn skip_key_metadata(&mut self) -> Result<Item, Error> {
        for _ in 0..self.input.number()? {
            self.skip(&[Bytes(4)])?;
            self.skip_module()?;
        }
        Ok(Item::Foreign {
            key: None,
            kind: "a module's metadata of a key".to_owned(),
        })
    }

    /// Returns the item for `content`. After a value's last piece, clears the expiry for the next key.
    fn finish_piece(&mut self, content: Vec<u8>) -> Item {
        let piece = Piece {
            content,
            has_more: self.partial.is_some(),
            ..self.next.clone()
        };
        if !piece.has_more {
            self.next.expiry = None;
        }
        Item::Value(piece)
    }

    /// Returns the item for an unsupported value, and clears the expiry for the next key.
    fn finish_foreign(&mut self, kind: String) -> Item {
        self.next.expiry = None;
        Item::Foreign {
            key: Some((self.next.database, std::mem::take(&mut self.next.key))),
            kind,
        }
    }

    fn skip(&mut self, parts: &[Part]) -> Result<(), Error> {
        for part in parts {
            match part {
                Text => self.input.skip_text()?,
                Number => _ = self.input.number()?,
                Bytes(length) => _ = self.input.take(*length)?,
            }
        }
        Ok(())
    }

    fn skip_texts(&mut self, count: u64) -> Result<(), Error> {
        (0..count).try_for_each(|_| self.input.skip_text())
    }

    /// Reads a count, and skips that many elements with the layout `parts`.
    fn skip_all(&mut self, parts: &[Part]) -> Result<(), Error> {
        (0..self.input.number()?).try_for_each(|_| self.skip(parts))
    }

    /// Skips a stream, and records in `next` whether it has producers.
    fn skip_stream(&mut self, kind: u8) -> Result<(), Error> {
        let has_history = kind >= type_byte::STREAM_2;
        // The listpacks, then the length and the last ID. The history is the first ID, the highest deleted ID and the
        // number of entries ever added.
        self.skip_all(&[Text, Text])?;
        self.skip(&[Number; 8][..if has_history { 8 } else { 3 }])?;

        // The groups, each with its pending entries and its consumers.
        for _ in 0..self.input.number()? {
            self.skip(&[Text, Number, Number, Number][..if has_history { 4 } else { 3 }])?;
            self.skip_all(&[Bytes(24), Number])?;
            for _ in 0..self.input.number()? {
                self.skip(&[
                    Text,
                    Bytes(if kind >= type_byte::STREAM_3 { 16 } else { 8 }),
                ])?;
                self.skip_all(&[Bytes(16)])?;
            }
            if kind >= type_byte::STREAM_5 {
                self.skip_all(&[Bytes(16)])?;
            }
        }

        // The producers, with the IDs that deduplicate `XADD`.
        if kind >= type_byte::STREAM_4 {
            self.skip(&[Number, Number])?;
            for _ in 0..self.input.number()? {
                self.next.has_producers = true;
                self.skip(&[Text])?;
                self.skip_all(&[Text, Number, Number])?;
            }
            self.skip(&[Number, Number])?;
        }
        Ok(())
    }

    fn skip_array(&mut self) -> Result<(), Error> {
        let count = self.input.number()?;
        if self.input.number()? == 1 {
            self.skip(&[Number])?;
        }
        for _ in 0..count {
            self.skip(&[Number])?;
            let is_number = matches!(self.input.number()?, 1 | 2);
            self.skip(&[if is_number { Bytes(8) } else { Text }])?;
        }
        Ok(())
    }

    /// Skips a module's data: values that each follow an opcode for their type, up to the opcode 0.
    fn skip_module(&mut self) -> Result<(), Error> {
        loop {
            match self.input.number()? {
                0 => return Ok(()),
                1 | 2 => self.skip(&[Number])?,
                3 => self.skip(&[Bytes(4)])?,
                4 => self.skip(&[Bytes(8)])?,
                5 => self.skip(&[Text])?,
                _ => return self.input.corrupt(Corruption::ModuleValue),
            }
        }
    }
}

/// Returns the name of a module's type. It consists of nine characters of six bits.
fn module_name(id: u64) -> String {
    let alphabet = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    (0..9)
        .map(|at| char::from(alphabet[(id >> (58 - 6 * at) & 63) as usize]))
        .collect()
}
