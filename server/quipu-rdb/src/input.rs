//! A buffered reader for RDB files, append-only files and connections to Redis.
//!
//! An *item* is the unit that is being parsed, such as a line, a command or a piece of a value. The buffer keeps the
//! current item whole, and drops everything before it.

use std::fmt;
use std::io::{self, Read};

use crate::checksum::Checksum;
use crate::text::{Cursor, Length};
use crate::value::Texts;

/// The minimum number of bytes that are requested from the source at once.
const MIN_READ: usize = 64 << 10;

/// The length beyond which an incomplete line is an error. A longer line is accepted if its end is already buffered.
const MAX_LINE: usize = 4 << 10;

/// An error while reading an RDB file or a command.
#[derive(Debug)]
pub enum Error {
    /// The source cannot be read.
    Source(io::Error),
    /// The source has ended within the item that begins at this offset.
    Incomplete(u64),
    /// Invalid bytes were found when reading had reached this offset. They usually precede it.
    Corrupt(u64, Corruption),
    /// The type byte at this offset is unknown. A newer server or a module has written it.
    Unknown(u64, u8),
}

/// The kind of invalid data in an [`Error::Corrupt`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// The file does not begin with `REDIS` or `VALKEY` and a version.
    Header,
    /// The checksum at the end of the file does not match.
    Checksum,
    /// A length has an unknown encoding.
    Length,
    /// A string stands where a number is expected.
    Number,
    /// A string is not valid LZF.
    Compression,
    /// A module's value has an unknown opcode.
    ModuleValue,
    /// A hash has no valid template.
    Template,
    /// A line of a command exceeds the limit.
    LongLine,
    /// A line does not begin a command.
    Command,
    /// A command's number of arguments is invalid.
    ArgumentCount,
    /// An argument's length is invalid.
    ArgumentLength,
    /// An argument does not end with CRLF.
    ArgumentTerminator,
}

impl fmt::Display for Corruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Header => "this is not an RDB file",
            Self::Checksum => "the checksum of the file is wrong",
            Self::Length => "there is no such length",
            Self::Number => "a string instead of a number",
            Self::Compression => "a string cannot be decompressed",
            Self::ModuleValue => "a value of a module cannot be skipped",
            Self::Template => "a hash has no valid template",
            Self::LongLine => "a line is too long",
            Self::Command => "there is no command",
            Self::ArgumentCount => "a command without its number of arguments",
            Self::ArgumentLength => "an argument without its length",
            Self::ArgumentTerminator => "an argument without its terminator",
        })
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Source(error) => write!(f, "{error}"),
            Self::Incomplete(at) => write!(
                f,
                "the end is missing: what begins at byte {at} is incomplete"
            ),
            Self::Corrupt(at, corruption) => write!(f, "damaged at byte {at}: {corruption}"),
            Self::Unknown(at, mark) => {
                write!(
                    f,
                    "unknown content at byte {at} (number {mark}), from a newer version or a module"
                )
            }
        }
    }
}

impl std::error::Error for Error {}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Source(error)
    }
}

/// A buffered reader that tracks its offset and a running checksum.
pub struct Input<R> {
    source: R,
    buffer: Vec<u8>,
    /// The offset of the buffer in the source.
    offset: u64,
    /// The start of the current item in the buffer.
    begin: usize,
    /// The read position in the buffer.
    at: usize,
    sum: Checksum,
    /// The position in the buffer up to which `sum` is computed.
    summed: usize,
}

impl<R: Read> Input<R> {
    /// Creates an input from its source.
    pub const fn new(source: R) -> Self {
        Self {
            source,
            buffer: Vec::new(),
            offset: 0,
            begin: 0,
            at: 0,
            sum: Checksum(0),
            summed: 0,
        }
    }

    /// Returns the number of bytes consumed so far. Bytes that are only buffered do not count.
    pub const fn offset(&self) -> u64 {
        self.offset + self.at as u64
    }

    /// Returns the source. Some of its bytes may be in the buffer already.
    pub const fn source(&mut self) -> &mut R {
        &mut self.source
    }

    /// Begins a new item.
    pub(crate) const fn begin(&mut self) {
        self.begin = self.at;
    }

    /// Returns the bytes of the current item so far.
    pub(crate) fn item(&self) -> &[u8] {
        &self.buffer[self.begin..self.at]
    }

    /// Returns to the start of the current item, so that an incomplete command can be read again later.
    pub const fn rewind(&mut self) {
        self.at = self.begin;
    }

    /// Returns true if the buffer has unconsumed bytes. It does not read from the source.
    pub const fn has_more(&self) -> bool {
        self.buffer.len() > self.at
    }

    /// Begins a new checksum.
    pub(crate) const fn begin_checksum(&mut self) {
        self.sum = Checksum(0);
        self.summed = self.at;
    }

    /// Returns the checksum of the bytes consumed since [`begin_checksum`](Self::begin_checksum).
    pub(crate) fn checksum(&mut self) -> u64 {
        // After `rewind`, `at` is before `summed`. Only commands are rewound, and they have no checksum.
        self.sum
            .add(self.buffer.get(self.summed..self.at).unwrap_or_default());
        self.summed = self.at;
        self.sum.0
    }

    /// Drops the bytes before the current item, and reads from the source once. `wanted` is a hint for the size of that
    /// read. Returns false at the end of the source.
    fn fill(&mut self, wanted: usize) -> Result<bool, Error> {
        self.checksum();
        self.buffer.drain(..self.begin);
        self.offset += self.begin as u64;
        self.at -= self.begin;
        self.summed -= self.begin;
        self.begin = 0;

        let length = self.buffer.len();
        // The buffer at most doubles, so a corrupt length cannot cause a huge allocation.
        self.buffer
            .resize(length + wanted.clamp(MIN_READ, length.max(MIN_READ)), 0);
        let read = loop {
            match self.source.read(&mut self.buffer[length..]) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                other => break other,
            }
        };
        self.buffer
            .truncate(length + read.as_ref().copied().unwrap_or(0));
        Ok(read? > 0)
    }

    /// Returns true if the unconsumed input starts with `prefix`. It reads from the source if needed, but consumes
    /// nothing.
    pub fn starts_with(&mut self, prefix: &[u8]) -> Result<bool, Error> {
        while self.buffer.len() - self.at < prefix.len() {
            if !self.fill(1)? {
                return Ok(false);
            }
        }
        Ok(self.buffer[self.at..].starts_with(prefix))
    }

    /// Reads exactly `length` bytes.
    pub fn take(&mut self, length: usize) -> Result<&[u8], Error> {
        while self.buffer.len() - self.at < length {
            if !self.fill(length - (self.buffer.len() - self.at))? {
                return Err(Error::Incomplete(self.offset + self.begin as u64));
            }
        }
        self.at += length;
        Ok(&self.buffer[self.at - length..self.at])
    }

    pub(crate) fn array<const SIZE: usize>(&mut self) -> Result<[u8; SIZE], Error> {
        let mut bytes = [0; SIZE];
        bytes.copy_from_slice(self.take(SIZE)?);
        Ok(bytes)
    }

    /// Returns an error for corruption at the current offset.
    pub(crate) fn corrupt<T>(&self, corruption: Corruption) -> Result<T, Error> {
        Err(Error::Corrupt(self.offset(), corruption))
    }

    fn length(&mut self) -> Result<Length, Error> {
        let [first] = self.array()?;
        let more = Length::size_after(first);
        self.take(more)?;
        match Length::read(&self.buffer[self.at - more - 1..self.at]) {
            Some(length) => Ok(length),
            None => self.corrupt(Corruption::Length),
        }
    }

    /// Reads an unsigned integer in RDB's length encoding.
    pub(crate) fn number(&mut self) -> Result<u64, Error> {
        match self.length()? {
            Length::Plain(number) => Ok(number),
            _ => self.corrupt(Corruption::Number),
        }
    }

    /// Skips a string.
    pub(crate) fn skip_text(&mut self) -> Result<(), Error> {
        let length = match self.length()? {
            Length::Plain(length) => length,
            Length::Integer(size) => size as u64,
            Length::Compressed => {
                let compressed = self.number()?;
                self.number()?;
                compressed
            }
        };
        self.take(usize::try_from(length).unwrap_or(usize::MAX / 2))
            .map(|_| ())
    }

    /// Reads a string, and decodes it if it is compressed or stored as an integer.
    pub(crate) fn text(&mut self) -> Result<Vec<u8>, Error> {
        let from = self.at - self.begin;
        self.skip_text()?;
        match Cursor(&self.item()[from..]).text() {
            Some(text) => Ok(text.into_owned()),
            None => self.corrupt(Corruption::Compression),
        }
    }

    /// Reads a line as a new item, and returns it without its terminator. Returns `None` at the end of the source.
    pub fn line(&mut self) -> Result<Option<&[u8]>, Error> {
        self.begin();
        self.next_line()
    }

    /// Reads a line of the current item.
    fn next_line(&mut self) -> Result<Option<&[u8]>, Error> {
        let mut length = 0;
        loop {
            let rest = &self.buffer[self.at..];
            if let Some(end) = rest[length..].iter().position(|byte| *byte == b'\n') {
                let line = self.at..self.at + length + end;
                self.at = line.end + 1;
                let line = &self.buffer[line];
                return Ok(Some(line.strip_suffix(b"\r").unwrap_or(line)));
            }

            length = rest.len();
            if length > MAX_LINE {
                return self.corrupt(Corruption::LongLine);
            }
            if !self.fill(1)? {
                return if length == 0 {
                    Ok(None)
                } else {
                    Err(Error::Incomplete(self.offset + self.begin as u64))
                };
            }
        }
    }

    /// Reads a command in RESP, as in an append-only file or a replication stream. Returns its name and arguments, or
    /// `None` at the end of the source. Skips empty lines and annotations before it.
    pub fn command(&mut self) -> Result<Option<Texts>, Error> {
        let count = loop {
            match self.line()? {
                None => return Ok(None),
                // A keepalive, or a timestamp annotation.
                Some([] | [b'#', ..]) => {}
                Some([b'*', count @ ..]) => break parse(count),
                Some(_) => return self.corrupt(Corruption::Command),
            }
        };
        let Some(count) = count.filter(|count| *count > 0) else {
            return self.corrupt(Corruption::ArgumentCount);
        };

        let mut args = Texts::default();
        for _ in 0..count {
            let length = match self.next_line()? {
                Some([b'$', length @ ..]) => parse(length),
                Some(_) => None,
                None => return Err(Error::Incomplete(self.offset + self.begin as u64)),
            };
            let Some(length) = length else {
                return self.corrupt(Corruption::ArgumentLength);
            };

            let arg = self.take(length.saturating_add(2))?;
            let Some(arg) = arg.strip_suffix(b"\r\n") else {
                return self.corrupt(Corruption::ArgumentTerminator);
            };
            args.push(arg);
        }
        Ok(Some(args))
    }
}

/// Parses a count or a length in a command. Returns `None` if it is invalid or above 2^30.
fn parse(number: &[u8]) -> Option<usize> {
    std::str::from_utf8(number)
        .ok()?
        .parse()
        .ok()
        .filter(|number| *number <= 1 << 30)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_corrupt_command_is_an_error() {
        for bytes in [
            "*0\r\n",
            "*-1\r\n",
            "*\r\n",
            "*1\r\n$-1\r\n",
            "*1\r\n:1\r\n",
            "*1\r\n$1\r\nabc\r\n",
            "\0\n",
        ] {
            assert!(
                matches!(
                    Input::new(bytes.as_bytes()).command(),
                    Err(Error::Corrupt(..))
                ),
                "{bytes:?}"
            );
        }
    }

    #[test]
    fn lines_that_were_read_take_no_memory() {
        let replies = "+OK\r\n".repeat(100_000);
        let mut input = Input::new(replies.as_bytes());
        while let Some(line) = input.line().unwrap() {
            assert_eq!(line, b"+OK");
        }
        assert!(
            input.buffer.capacity() <= 4 * MIN_READ,
            "{}",
            input.buffer.capacity()
        );
    }
}
