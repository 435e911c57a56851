//! A source of bytes, of which only the current item is in memory.

use std::fmt;
use std::io::{self, Read};

use crate::checksum::Checksum;
use crate::text::{Cursor, Length};
use crate::value::Texts;

/// Least number of bytes that are requested from the source at once.
const READ: usize = 64 << 10;

/// Longest line between the texts of a command.
const LINE: usize = 4 << 10;

/// The reason for which reading has ended.
#[derive(Debug)]
pub enum Error {
    /// The source cannot be read.
    Source(io::Error),
    /// The source has ended within an item that begins here.
    Incomplete(u64),
    /// The bytes at this place are not what a server writes.
    Damaged(u64, &'static str),
    /// There is something at this place that a newer server has written.
    Unknown(u64, u8),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Source(error) => write!(f, "{error}"),
            Self::Incomplete(at) => write!(
                f,
                "the end is missing: what begins at byte {at} is incomplete"
            ),
            Self::Damaged(at, problem) => write!(f, "damaged at byte {at}: {problem}"),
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

/// Bytes of a file or a connection.
pub struct Input<R> {
    source: R,
    buffer: Vec<u8>,
    /// The place of the buffer in the source.
    offset: u64,
    /// The beginning of the current item in the buffer, and the place up to which it is read.
    begin: usize,
    at: usize,
    sum: Checksum,
    /// The place in the buffer up to which the sum goes.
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

    /// Returns the number of bytes that were read as items.
    pub const fn place(&self) -> u64 {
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

    /// Returns to the beginning of a command that has not arrived yet.
    pub const fn rewind(&mut self) {
        self.at = self.begin;
    }

    /// Returns true if more has arrived than was read.
    pub const fn has_more(&self) -> bool {
        self.buffer.len() > self.at
    }

    /// Begins a new checksum.
    pub(crate) const fn begin_checksum(&mut self) {
        (self.sum, self.summed) = (Checksum(0), self.at);
    }

    /// Returns the checksum of everything that was read since its beginning.
    pub(crate) fn checksum(&mut self) -> u64 {
        // Commands have none, and can be read twice.
        self.sum
            .add(self.buffer.get(self.summed..self.at).unwrap_or_default());
        self.summed = self.at;
        self.sum.0
    }

    /// Reads more from the source. Returns false at its end.
    fn fill(&mut self, wanted: usize) -> Result<bool, Error> {
        self.checksum();
        self.buffer.drain(..self.begin);
        self.offset += self.begin as u64;
        (self.at, self.summed, self.begin) = (self.at - self.begin, self.summed - self.begin, 0);
        let length = self.buffer.len();
        // A wrong length in a damaged item takes no memory: the buffer grows with what has arrived.
        self.buffer
            .resize(length + wanted.clamp(READ, length.max(READ)), 0);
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

    /// Returns true if these bytes come next.
    pub fn is_before(&mut self, begin: &[u8]) -> Result<bool, Error> {
        while self.buffer.len() - self.at < begin.len() {
            if !self.fill(1)? {
                return Ok(false);
            }
        }
        Ok(self.buffer[self.at..].starts_with(begin))
    }

    /// Reads bytes.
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

    pub(crate) fn damaged<T>(&self, problem: &'static str) -> Result<T, Error> {
        Err(Error::Damaged(self.place(), problem))
    }

    fn length(&mut self) -> Result<Length, Error> {
        let [first] = self.array()?;
        let more = Length::size_after(first);
        self.take(more)?;
        match Length::read(&self.buffer[self.at - more - 1..self.at]) {
            Some(length) => Ok(length),
            None => self.damaged("there is no such length"),
        }
    }

    pub(crate) fn number(&mut self) -> Result<u64, Error> {
        match self.length()? {
            Length::Plain(number) => Ok(number),
            _ => self.damaged("a string instead of a number"),
        }
    }

    /// Goes over a text.
    pub(crate) fn skip_text(&mut self) -> Result<(), Error> {
        let length = match self.length()? {
            Length::Plain(length) => length,
            Length::Integer(size) => size as u64,
            Length::Packed => {
                let packed = self.number()?;
                self.number()?;
                packed
            }
        };
        self.take(usize::try_from(length).unwrap_or(usize::MAX / 2))
            .map(|_| ())
    }

    pub(crate) fn text(&mut self) -> Result<Vec<u8>, Error> {
        let from = self.at - self.begin;
        self.skip_text()?;
        match Cursor(&self.item()[from..]).text() {
            Some(text) => Ok(text.into_owned()),
            None => self.damaged("a string cannot be decompressed"),
        }
    }

    /// Reads a line without its end, as a new item. Returns `None` if the source has ended before it.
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
            if length > LINE {
                return self.damaged("a line is too long");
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

    /// Reads a command, as it is in an append-only file and on a replica's connection. It has at least one word. Returns `None` at
    /// the end of the source.
    pub fn command(&mut self) -> Result<Option<Texts>, Error> {
        let count = loop {
            match self.line()? {
                None => return Ok(None),
                // A sign of life, or the time of what follows.
                Some([] | [b'#', ..]) => {}
                Some([b'*', count @ ..]) => break parse(count),
                Some(_) => return self.damaged("there is no command"),
            }
        };
        let Some(count) = count.filter(|count| *count > 0) else {
            return self.damaged("a command without its number of arguments");
        };
        let mut words = Texts::default();
        for _ in 0..count {
            let length = match self.next_line()? {
                Some([b'$', length @ ..]) => parse(length),
                Some(_) => None,
                None => return Err(Error::Incomplete(self.offset + self.begin as u64)),
            };
            let Some(length) = length else {
                return self.damaged("an argument without its length");
            };
            let word = self.take(length.saturating_add(2))?;
            let Some(word) = word.strip_suffix(b"\r\n") else {
                return self.damaged("an argument without its terminator");
            };
            words.push(word);
        }
        Ok(Some(words))
    }
}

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
    fn a_damaged_command_is_an_error() {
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
                    Err(Error::Damaged(..))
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
            input.buffer.capacity() <= 4 * READ,
            "{}",
            input.buffer.capacity()
        );
    }
}
