//! RESP, the protocol of Redis: the parser of requests and the writer of replies.

use std::io::{self, Write};

use quipu_store::Output;
use smallvec::SmallVec;

/// Maximum length of an argument, in bytes, as in Redis.
pub(crate) const MAX_ARG_LENGTH: usize = 512 << 20;

/// Maximum number of arguments of one command. More do not fit into 1 GB.
const MAX_ARGS: usize = (1 << 30) / MIN_ARG_SIZE;

/// Maximum number of digits of a number that is read the fast way.
const MAX_FAST_DIGITS: usize = 10;

/// Maximum length of an inline command. A line with a length is refused much earlier if it has not ended.
const MAX_LINE: usize = 64 << 10;

/// The limits for clients that have not authenticated, as in Redis.
const MAX_UNAUTHENTICATED_LENGTH: usize = 16 << 10;
const MAX_UNAUTHENTICATED_ARGS: usize = 10;

/// Minimum size of an encoded argument: `$0`, an end of line, and another one.
const MIN_ARG_SIZE: usize = 6;

/// The beginning of the error reply to `AUTH` at a server without a password, here and in Redis.
pub(crate) const NO_PASSWORD_CONFIGURED: &str =
    "ERR AUTH <password> called without any password configured";

/// The arguments of a command, in the buffer that they were read into.
pub(crate) type RawArgs<'a> = SmallVec<[&'a [u8]; 4]>;

/// The result of reading the beginning of a buffer.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Request<'a> {
    /// A whole command, and the number of bytes that it takes.
    Command(RawArgs<'a>, usize),
    /// A whole command as a line of text, and the number of bytes that it takes.
    Line(Vec<Vec<u8>>, usize),
    /// An incomplete command, and the minimum number of bytes that it has in total.
    Partial(usize),
    /// Not a command of this protocol. The connection is closed after the error.
    Invalid(ProtocolError),
}

/// The reason why a request is invalid. It is displayed as the error reply of Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProtocolError {
    #[error("ERR Protocol error: too big mbulk count string")]
    CountLineTooLong,
    #[error("ERR Protocol error: invalid multibulk length")]
    InvalidCount,
    #[error("ERR Protocol error: unauthenticated multibulk length")]
    UnauthenticatedCount,
    #[error("ERR Protocol error: expected '$', got '{0}'")]
    NotBulk(char),
    #[error("ERR Protocol error: too big bulk count string")]
    LengthLineTooLong,
    #[error("ERR Protocol error: invalid bulk length")]
    InvalidLength,
    #[error("ERR Protocol error: unauthenticated bulk length")]
    UnauthenticatedLength,
    #[error("ERR Protocol error: too big inline request")]
    InlineTooLong,
    #[error("ERR Protocol error: unbalanced quotes in request")]
    UnbalancedQuotes,
}

impl From<ProtocolError> for Request<'_> {
    fn from(error: ProtocolError) -> Self {
        Self::Invalid(error)
    }
}

/// Reads the command at the beginning of a buffer. Only the arguments of an inline command are copied.
pub(crate) fn parse(buffer: &[u8], is_authorized: bool) -> Request<'_> {
    match buffer.first() {
        None => Request::Partial(1),
        Some(b'*') => {
            let mut args = RawArgs::new();
            let length = parse_array(buffer, is_authorized, |arg| args.push(arg));
            length.map_or_else(|other| other, |length| Request::Command(args, length))
        }
        Some(_) => parse_line(buffer),
    }
}

/// Parses a command that begins with `*`, calls `push` with each argument, and returns the command's length in bytes.
/// Fails with [`Request::Partial`] or [`Request::Invalid`], possibly after some calls of `push`.
#[inline]
pub(crate) fn parse_array<'a>(
    buffer: &'a [u8],
    is_authorized: bool,
    mut push: impl FnMut(&'a [u8]),
) -> Result<usize, Request<'a>> {
    let (count, mut at) = match parse_number(buffer, 0) {
        ParsedNumber::Complete(count, after) => (count, after),
        ParsedNumber::Partial => return Err(Request::Partial(buffer.len() + 1)),
        ParsedNumber::TooLong => return Err(ProtocolError::CountLineTooLong.into()),
        ParsedNumber::Invalid => return Err(ProtocolError::InvalidCount.into()),
    };

    // A negative length is an empty command, as in Redis.
    let count = usize::try_from(count.max(0)).unwrap_or(usize::MAX);
    if count > MAX_ARGS {
        return Err(ProtocolError::InvalidCount.into());
    }
    if !is_authorized && count > MAX_UNAUTHENTICATED_ARGS {
        return Err(ProtocolError::UnauthenticatedCount.into());
    }

    for remaining in (0..count).rev() {
        match buffer.get(at) {
            None => return Err(Request::Partial(at + MIN_ARG_SIZE * (remaining + 1))),
            Some(b'$') => {}
            Some(other) => return Err(ProtocolError::NotBulk(char::from(*other)).into()),
        }

        let (length, after) = match parse_number(buffer, at) {
            ParsedNumber::Complete(length, after) => (length, after),
            ParsedNumber::Partial => {
                return Err(Request::Partial(
                    (at + MIN_ARG_SIZE * (remaining + 1)).max(buffer.len() + 1),
                ));
            }
            ParsedNumber::TooLong => return Err(ProtocolError::LengthLineTooLong.into()),
            ParsedNumber::Invalid => return Err(ProtocolError::InvalidLength.into()),
        };
        let Some(length) = usize::try_from(length)
            .ok()
            .filter(|length| *length <= MAX_ARG_LENGTH)
        else {
            return Err(ProtocolError::InvalidLength.into());
        };
        if !is_authorized && length > MAX_UNAUTHENTICATED_LENGTH {
            return Err(ProtocolError::UnauthenticatedLength.into());
        }

        let end = after + length + 2;
        if buffer.len() < end {
            return Err(Request::Partial(end + MIN_ARG_SIZE * remaining));
        }
        push(&buffer[after..after + length]);
        at = end;
    }
    Ok(at)
}

enum ParsedNumber {
    /// The number, and the position of the next line.
    Complete(i64, usize),
    Partial,
    /// The line is longer than any number, and has not ended.
    TooLong,
    Invalid,
}

/// Reads the number between the type byte at `at`, such as `*` or `$`, and the end of its line.
#[expect(clippy::inline_always, reason = "each argument passes here")]
#[inline(always)]
fn parse_number(buffer: &[u8], at: usize) -> ParsedNumber {
    let line = &buffer[at + 1..];
    match *line {
        [digit @ b'0'..=b'9', b'\r', _, ..] => {
            ParsedNumber::Complete((digit - b'0').into(), at + 4)
        }
        [ten @ b'1'..=b'9', one @ b'0'..=b'9', b'\r', _, ..] => {
            ParsedNumber::Complete((10 * (ten - b'0') + (one - b'0')).into(), at + 5)
        }
        _ => match parse_short_number(line) {
            Some((number, length)) => ParsedNumber::Complete(number, at + 1 + length),
            None => parse_long_number(line, at),
        },
    }
}

/// The fast path for a non-negative number of few digits. Returns the number and the length of its line with the line
/// ending, or `None` for any other line.
#[inline]
fn parse_short_number(line: &[u8]) -> Option<(i64, usize)> {
    let mut number = 0;
    for (at, byte) in line.iter().take(MAX_FAST_DIGITS).enumerate() {
        match byte {
            b'0'..=b'9' if at == 0 || number > 0 => number = 10 * number + i64::from(byte - b'0'),
            b'\r' if at > 0 && line.len() > at + 1 => return Some((number, at + 2)),
            _ => return None,
        }
    }
    None
}

/// Reads any number that [`parse_short_number`] does not. `at` is the position of the type byte before `line`.
fn parse_long_number(line: &[u8], at: usize) -> ParsedNumber {
    let Some(end) = line.iter().take(MAX_LINE).position(|byte| *byte == b'\r') else {
        return if line.len() > 32 {
            ParsedNumber::TooLong
        } else {
            ParsedNumber::Partial
        };
    };
    if line.len() < end + 2 {
        return ParsedNumber::Partial;
    }

    if matches!(line[..end], [b'+', ..] | [b'0', _, ..]) {
        return ParsedNumber::Invalid;
    }
    match std::str::from_utf8(&line[..end])
        .ok()
        .and_then(|digits| digits.parse().ok())
    {
        Some(number) => ParsedNumber::Complete(number, at + end + 3),
        None => ParsedNumber::Invalid,
    }
}

/// Reads a command from a line of text, as people type it into telnet.
fn parse_line(buffer: &[u8]) -> Request<'_> {
    let Some(end) = buffer.iter().take(MAX_LINE).position(|byte| *byte == b'\n') else {
        return if buffer.len() >= MAX_LINE {
            ProtocolError::InlineTooLong.into()
        } else {
            Request::Partial(buffer.len() + 1)
        };
    };

    match split_args(&buffer[..end]) {
        Some(args) => Request::Line(args, end + 1),
        None => ProtocolError::UnbalancedQuotes.into(),
    }
}

/// Splits an inline command or a line of `redis.conf` as Redis does. Returns `None` for unbalanced quotes.
pub fn split_args(line: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut rest = line.trim_ascii();
    let mut args = Vec::new();
    while !rest.is_empty() {
        let (arg, after) = first_arg(rest)?;
        args.push(arg);
        rest = after.trim_ascii_start();
    }
    Some(args)
}

/// Returns a line's first argument, which ends at a space outside quotes or at a closing quote, and the rest.
pub(crate) fn first_arg(mut rest: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let mut arg = Vec::new();
    let mut quote = None;
    loop {
        rest = match (quote, rest) {
            (None, []) => return Some((arg, rest)),
            (None, [space, ..]) if space.is_ascii_whitespace() => return Some((arg, rest)),
            (None, [mark @ (b'"' | b'\''), after @ ..]) => {
                quote = Some(*mark);
                after
            }
            (Some(_), []) => return None,
            (Some(mark), [byte, after @ ..]) if mark == *byte => {
                let ends = after.first().is_none_or(u8::is_ascii_whitespace);
                return ends.then_some((arg, after));
            }
            (Some(b'"'), [b'\\', b'x', high, low, after @ ..])
                if let Ok(byte) = hex::decode([*high, *low]) =>
            {
                arg.extend(byte);
                after
            }
            (Some(b'"'), [b'\\', escaped, after @ ..]) => {
                arg.push(match escaped {
                    b'n' => b'\n',
                    b'r' => b'\r',
                    b't' => b'\t',
                    b'b' => 8,
                    b'a' => 7,
                    other => *other,
                });
                after
            }
            (Some(_), [b'\\', b'\'', after @ ..]) => {
                arg.push(b'\'');
                after
            }
            (_, [byte, after @ ..]) => {
                arg.push(*byte);
                after
            }
        };
    }
}

/// Writes a command as a client does: an array of bulk strings.
pub(crate) fn write_command(out: &mut impl Write, args: &[impl AsRef<[u8]>]) -> io::Result<()> {
    write!(out, "*{}\r\n", args.len())?;
    args.iter().map(AsRef::as_ref).try_for_each(|arg| {
        write!(out, "${}\r\n", arg.len())?;
        out.write_all(arg)?;
        out.write_all(b"\r\n")
    })
}

/// Returns the encoding of a command.
pub(crate) fn encode(args: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_command(&mut bytes, args).expect("a vector accepts all bytes");
    bytes
}

/// Returns the code of an error reply, which is its first word.
pub(crate) fn error_code(reply: &str) -> &str {
    reply.split_once(' ').map_or(reply, |(code, _)| code)
}

/// Encodes replies in version 2 or 3 of the protocol.
#[derive(Debug)]
pub(crate) struct Writer {
    pub(crate) bytes: Vec<u8>,
    /// True for RESP3.
    pub(crate) is_resp3: bool,
    /// The maximum size of `bytes`. It becomes 0 when a reply exceeds it. The writer is then *full*, and `bytes` is
    /// incomplete.
    limit: usize,
}

impl Default for Writer {
    fn default() -> Self {
        Self {
            bytes: Vec::new(),
            is_resp3: false,
            limit: usize::MAX,
        }
    }
}

impl Writer {
    /// Sets the maximum size of the buffer. A writer that is full stays full.
    pub(crate) fn set_limit(&mut self, bytes: usize) {
        if !self.is_full() {
            self.limit = bytes.max(1);
        }
    }

    /// Returns true if the buffer should be sent: it has `size` bytes, or half of its limit.
    #[inline]
    pub(crate) fn has_reached(&self, size: usize) -> bool {
        self.bytes.len() >= size.min(self.limit / 2)
    }

    /// Returns the bytes from `start` on, if an error begins there.
    #[inline]
    pub(crate) fn error_at(&self, start: usize) -> Option<&[u8]> {
        self.bytes
            .get(start..)
            .filter(|reply| reply.first() == Some(&b'-'))
    }

    /// Frees everything from `start` on, which is incomplete after the limit was exceeded.
    pub(crate) fn discard_from(&mut self, start: usize) {
        self.bytes.truncate(start);
        self.bytes.shrink_to_fit();
    }

    /// Makes room for more bytes. Returns false, and marks the writer as full, if they exceed the limit or the
    /// allocation fails.
    #[inline]
    fn reserve(&mut self, more: usize) -> bool {
        self.bytes.len() + more <= self.bytes.capacity().min(self.limit) || self.grow(more)
    }

    #[cold]
    fn grow(&mut self, more: usize) -> bool {
        let length = self.bytes.len();
        let capacity = (length + more).max(2 * length).max(256).min(self.limit);

        let fits =
            length + more <= self.limit && self.bytes.try_reserve_exact(capacity - length).is_ok();
        if !fits {
            self.limit = 0;
        }
        fits
    }

    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        if self.reserve(bytes.len()) {
            self.bytes.extend_from_slice(bytes);
        }
    }

    /// Writes a type byte, a text and a line ending.
    fn line(&mut self, mark: u8, text: &[u8]) {
        if self.reserve(text.len() + 3) {
            self.bytes.push(mark);
            self.bytes.extend_from_slice(text);
            self.bytes.extend_from_slice(b"\r\n");
        }
    }

    #[inline]
    fn payload(&mut self, bytes: &[u8]) {
        if self.reserve(bytes.len() + 2) {
            self.bytes.extend_from_slice(bytes);
            self.bytes.extend_from_slice(b"\r\n");
        }
    }

    /// Writes a line with a type byte and a number, such as `:7` or `*2`.
    #[inline]
    fn head(&mut self, mark: u8, number: i64) {
        match u8::try_from(number) {
            Ok(one @ 0..10) => self.put(&[mark, b'0' + one, b'\r', b'\n']),
            Ok(two @ 10..100) => {
                self.put(&[mark, b'0' + two / 10, b'0' + two % 10, b'\r', b'\n']);
            }
            _ => self.line(mark, itoa::Buffer::new().format(number).as_bytes()),
        }
    }

    #[inline]
    fn length(&mut self, mark: u8, length: usize) {
        self.head(mark, i64::try_from(length).unwrap_or(i64::MAX));
    }

    /// Writes a verbatim string of the format `txt`, which is a bulk string in RESP2.
    pub(crate) fn text(&mut self, text: &[u8]) {
        self.verbatim(*b"txt", text);
    }

    /// Begins a push message with `length` elements, which is an array in RESP2.
    pub(crate) fn push(&mut self, length: usize) {
        self.length(if self.is_resp3 { b'>' } else { b'*' }, length);
    }
}

impl Output for Writer {
    fn is_full(&self) -> bool {
        self.limit == 0
    }

    fn status(&mut self, text: &str) {
        self.line(b'+', text.as_bytes());
    }

    /// Errors can repeat input of clients, so line breaks are removed.
    fn error(&mut self, text: &str) {
        self.line(b'-', text.replace(['\r', '\n'], " ").as_bytes());
    }

    fn integer(&mut self, value: i64) {
        self.head(b':', value);
    }

    fn bulk(&mut self, value: &[u8]) {
        self.length(b'$', value.len());
        self.payload(value);
    }

    fn number(&mut self, text: &str) {
        if self.is_resp3 {
            self.line(b',', text.as_bytes());
        } else {
            self.bulk(text.as_bytes());
        }
    }

    fn boolean(&mut self, value: bool) {
        if self.is_resp3 {
            self.put(if value { b"#t\r\n" } else { b"#f\r\n" });
        } else {
            self.integer(value.into());
        }
    }

    fn big_number(&mut self, digits: &str) {
        if self.is_resp3 {
            self.line(b'(', digits.as_bytes());
        } else {
            self.bulk(digits.as_bytes());
        }
    }

    fn verbatim(&mut self, [first, second, third]: [u8; 3], text: &[u8]) {
        if self.is_resp3 {
            self.length(b'=', text.len() + 4);
            self.put(&[first, second, third, b':']);
            self.payload(text);
        } else {
            self.bulk(text);
        }
    }

    fn null(&mut self) {
        self.put(if self.is_resp3 { b"_\r\n" } else { b"$-1\r\n" });
    }

    fn null_array(&mut self) {
        self.put(if self.is_resp3 { b"_\r\n" } else { b"*-1\r\n" });
    }

    fn array(&mut self, length: usize) {
        self.length(b'*', length);
    }

    fn map(&mut self, pairs: usize) {
        if self.is_resp3 {
            self.length(b'%', pairs);
        } else {
            self.length(b'*', 2 * pairs);
        }
    }

    fn set(&mut self, length: usize) {
        self.length(if self.is_resp3 { b'~' } else { b'*' }, length);
    }

    fn pairs(&mut self, pairs: usize) {
        self.length(b'*', if self.is_resp3 { pairs } else { 2 * pairs });
    }

    fn pair(&mut self) {
        if self.is_resp3 {
            self.length(b'*', 2);
        }
    }

    fn streams(&mut self, streams: usize) {
        self.length(if self.is_resp3 { b'%' } else { b'*' }, streams);
    }

    fn stream(&mut self) {
        if !self.is_resp3 {
            self.length(b'*', 2);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(buffer: &[u8]) -> Vec<Vec<u8>> {
        match parse(buffer, true) {
            Request::Command(args, length) if length == buffer.len() => {
                args.iter().map(|arg| arg.to_vec()).collect()
            }
            Request::Line(args, length) if length == buffer.len() => args,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn arrays_and_inline_commands_are_parsed() {
        assert_eq!(args(b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"), [&b"GET"[..], b"k"]);
        assert_eq!(args(b"*1\r\n$0\r\n\r\n"), [b""]);
        assert_eq!(args(b"SET  k \"a b\"\r\n"), [&b"SET"[..], b"k", b"a b"]);
        assert_eq!(
            args(b"ECHO 'it\\'s' \"\\x00\\n\\\"\"\n"),
            [&b"ECHO"[..], b"it's", b"\0\n\""]
        );
        assert_eq!(args(b"\r\n"), [b""; 0]);
        assert_eq!(args(b"*0\r\n"), [b""; 0]);
        assert_eq!(args(b"*-10\r\n"), [b""; 0]);
    }

    #[test]
    fn every_beginning_of_a_command_asks_for_more_and_never_for_too_much() {
        let whole = b"*2\r\n$3\r\nGET\r\n$10\r\n0123456789\r\n";
        for length in 0..whole.len() {
            let Request::Partial(needed) = parse(&whole[..length], true) else {
                panic!("{length}")
            };
            assert!(
                (length + 1..=whole.len()).contains(&needed),
                "{needed} bytes after {length}"
            );
        }
    }

    #[test]
    fn malformed_requests_get_the_errors_of_redis() {
        for (bytes, expected) in [
            (&b"*x\r\n"[..], "invalid multibulk length"),
            (b"*2000000000\r\n", "invalid multibulk length"),
            (b"*01\r\n", "invalid multibulk length"),
            (&[b'*'; 40], "too big mbulk count string"),
            (b"*1\r\n!3\r\n", "expected '$', got '!'"),
            (b"*1\r\n$-1\r\n", "invalid bulk length"),
            (b"*1\r\n$999999999999\r\n", "invalid bulk length"),
            (b"SET \"a\r\n", "unbalanced quotes in request"),
            (b"SET \"a\"b\r\n", "unbalanced quotes in request"),
        ] {
            let Request::Invalid(error) = parse(bytes, true) else {
                panic!("{}", bytes.escape_ascii())
            };
            assert_eq!(error.to_string(), format!("ERR Protocol error: {expected}"));
        }

        assert!(matches!(parse(b"*11\r\n", false), Request::Invalid(_)));
        assert!(matches!(
            parse(b"*1\r\n$20000\r\n", false),
            Request::Invalid(_)
        ));
    }
}
