//! RESP, the protocol of Redis: requests in, replies out.

use smallvec::SmallVec;

pub(crate) use super::writer::Writer;

/// Longest argument, in bytes, as in Redis.
pub(crate) const ARGUMENT: usize = 512 << 20;

/// Maximum number of arguments of one command. More do not fit into 1 GB.
const ARGUMENTS: usize = (1 << 30) / SHORTEST;

/// Maximum number of digits of a number that is read the fast way.
const SHORT: usize = 10;

/// Longest line: an inline command, or a length.
const LINE: usize = 64 << 10;

/// The limits for clients that have not given the password yet, as in Redis.
const STRANGERS_ARGUMENT: usize = 16 << 10;
const STRANGERS_ARGUMENTS: usize = 10;

/// Fewest bytes of an argument: `$0`, an end of line, and another one.
const SHORTEST: usize = 6;

/// The arguments of a command, in the buffer that they were read into.
pub(crate) type Args<'a> = SmallVec<[&'a [u8]; 4]>;

/// The result of reading the beginning of a buffer.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Request<'a> {
    /// A whole command, and the number of bytes that it takes.
    Command(Args<'a>, usize),
    /// A whole command as a line of text, and the number of bytes that it takes.
    Line(Vec<Vec<u8>>, usize),
    /// An incomplete command, and the least number of bytes that it has in total.
    Partial(usize),
    /// Not a command of this protocol. The text is the error that Redis sends before it closes the connection.
    Invalid(String),
}

/// Reads the command at the beginning of a buffer, without copying its arguments.
pub(crate) fn parse(buffer: &[u8], is_authorized: bool) -> Request<'_> {
    match buffer.first() {
        None => Request::Partial(1),
        Some(b'*') => parse_array(buffer, is_authorized),
        Some(_) => parse_line(buffer),
    }
}

/// Reads a command whose arguments are as long as those of the previous one, as in most pipelines. `args` are the previous
/// ones, in the bytes `previous`. Returns `None` for any other input.
#[inline]
pub(crate) fn parse_similar<'a>(previous: &'a [u8], args: &Args<'a>, buffer: &'a [u8]) -> Option<Args<'a>> {
    let next = buffer.get(..previous.len())?;
    let place = |arg: &[u8]| arg.as_ptr().addr() - previous.as_ptr().addr();
    // Often only the last argument differs.
    let last = place(args.last()?);
    let only_last_differs = next[..last] == previous[..last];
    let mut similar = match args.len() {
        // This needs no call that copies.
        few @ ..=4 => Args::from_buf_and_len([&[]; 4], few),
        _ => args.clone(),
    };
    let mut at = 0;
    for (new, arg) in similar.iter_mut().zip(args) {
        let begin = place(arg);
        if !only_last_differs && next[at..begin] != previous[at..begin] {
            return None;
        }
        at = begin + arg.len();
        *new = &next[begin..at];
    }
    Some(similar)
}

fn parse_array(buffer: &[u8], is_authorized: bool) -> Request<'_> {
    let (count, mut at) = match number(buffer, 0) {
        ParsedNumber::Is(count, after) => (count, after),
        ParsedNumber::Partial => return Request::Partial(buffer.len() + 1),
        ParsedNumber::Long => return invalid("too big mbulk count string"),
        ParsedNumber::Invalid => return invalid("invalid multibulk length"),
    };
    // A negative length is an empty command, as in Redis.
    let count = usize::try_from(count.max(0)).unwrap_or(usize::MAX);
    if count > ARGUMENTS {
        return invalid("invalid multibulk length");
    }
    if !is_authorized && count > STRANGERS_ARGUMENTS {
        return invalid("unauthenticated multibulk length");
    }
    let mut args = Args::new();
    for left in (0..count).rev() {
        match buffer.get(at) {
            None => return Request::Partial(at + SHORTEST * (left + 1)),
            Some(b'$') => {}
            Some(other) => {
                return invalid(&format!("expected '$', got '{}'", char::from(*other)));
            }
        }
        let (length, after) = match number(buffer, at) {
            ParsedNumber::Is(length, after) => (length, after),
            ParsedNumber::Partial => {
                return Request::Partial((at + SHORTEST * (left + 1)).max(buffer.len() + 1));
            }
            ParsedNumber::Long => return invalid("too big bulk count string"),
            ParsedNumber::Invalid => return invalid("invalid bulk length"),
        };
        let Some(length) = usize::try_from(length).ok().filter(|length| *length <= ARGUMENT) else {
            return invalid("invalid bulk length");
        };
        if !is_authorized && length > STRANGERS_ARGUMENT {
            return invalid("unauthenticated bulk length");
        }
        let end = after + length + 2;
        if buffer.len() < end {
            return Request::Partial(end + SHORTEST * left);
        }
        args.push(&buffer[after..after + length]);
        at = end;
    }
    Request::Command(args, at)
}

enum ParsedNumber {
    /// The number, and the position of the next line.
    Is(i64, usize),
    Partial,
    /// The line is longer than any number, and has not ended.
    Long,
    Invalid,
}

/// Reads the number between the mark at `at` and the end of its line.
#[inline]
fn number(buffer: &[u8], at: usize) -> ParsedNumber {
    let line = &buffer[at + 1..];
    short_number(line)
        .map_or_else(|| long_number(line, at), |(number, length)| ParsedNumber::Is(number, at + 1 + length))
}

/// Reads a line with a number of few digits, and returns its length. Returns `None` for any other line.
#[inline]
fn short_number(line: &[u8]) -> Option<(i64, usize)> {
    if let [digit @ b'0'..=b'9', b'\r', _, ..] = line {
        return Some((i64::from(digit - b'0'), 3));
    }
    if let [ten @ b'1'..=b'9', one @ b'0'..=b'9', b'\r', _, ..] = line {
        return Some((10 * i64::from(ten - b'0') + i64::from(one - b'0'), 4));
    }
    let mut number = 0;
    for (at, byte) in line.iter().take(SHORT).enumerate() {
        match byte {
            b'0'..=b'9' if at == 0 || number > 0 => number = 10 * number + i64::from(byte - b'0'),
            b'\r' if at > 0 && line.len() > at + 1 => return Some((number, at + 2)),
            _ => return None,
        }
    }
    None
}

fn long_number(line: &[u8], at: usize) -> ParsedNumber {
    let Some(end) = line.iter().take(LINE).position(|byte| *byte == b'\r') else {
        return if line.len() > 32 { ParsedNumber::Long } else { ParsedNumber::Partial };
    };
    if line.len() < end + 2 {
        return ParsedNumber::Partial;
    }
    if matches!(line[..end], [b'+', ..] | [b'0', _, ..]) {
        return ParsedNumber::Invalid;
    }
    match std::str::from_utf8(&line[..end]).ok().and_then(|digits| digits.parse().ok()) {
        Some(number) => ParsedNumber::Is(number, at + end + 3),
        None => ParsedNumber::Invalid,
    }
}

/// Reads a command from a line of text, as people type it into telnet.
fn parse_line(buffer: &[u8]) -> Request<'_> {
    let Some(end) = buffer.iter().take(LINE).position(|byte| *byte == b'\n') else {
        let is_long = buffer.len() >= LINE;
        return if is_long { invalid("too big inline request") } else { Request::Partial(buffer.len() + 1) };
    };
    let mut rest = buffer[..end].trim_ascii();
    let mut args = Vec::new();
    while !rest.is_empty() {
        let Some((arg, after)) = line_word(rest) else { return invalid("unbalanced quotes in request") };
        args.push(arg);
        rest = after.trim_ascii_start();
    }
    Request::Line(args, end + 1)
}

/// Returns the first argument of a line, which ends at a space outside quotes or at a closing quote, and the rest of the
/// line.
fn line_word(line: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let (mut arg, mut rest, mut quote) = (Vec::new(), line, None);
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
                if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() =>
            {
                arg.extend(hex_byte(*high, *low));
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

/// Decodes two hexadecimal digits.
pub(crate) fn hex_byte(high: u8, low: u8) -> Option<u8> {
    let digit = |digit: u8| char::from(digit).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
    Some(digit(high)? << 4 | digit(low)?)
}

/// Returns the hexadecimal digits of bytes.
pub(crate) fn hex(bytes: &[u8]) -> String {
    let digit = |value: u8| char::from(b"0123456789abcdef"[usize::from(value)]);
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]).collect()
}

fn invalid<'a>(problem: &str) -> Request<'a> {
    Request::Invalid(format!("ERR Protocol error: {problem}"))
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
    fn commands_are_read_in_both_forms() {
        assert_eq!(args(b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"), [&b"GET"[..], b"k"]);
        assert_eq!(args(b"*1\r\n$0\r\n\r\n"), [b""]);
        assert_eq!(args(b"SET  k \"a b\"\r\n"), [&b"SET"[..], b"k", b"a b"]);
        assert_eq!(args(b"ECHO 'it\\'s' \"\\x00\\n\\\"\"\n"), [&b"ECHO"[..], b"it's", b"\0\n\""]);
        assert_eq!(args(b"\r\n"), [b""; 0]);
        assert_eq!(args(b"*0\r\n"), [b""; 0]);
        assert_eq!(args(b"*-10\r\n"), [b""; 0]);
    }

    #[test]
    fn a_similar_command_is_read_as_any_other() {
        let previous = b"*3\r\n$4\r\nSADD\r\n$1\r\ns\r\n$2\r\nab\r\n";
        let Request::Command(args, _) = parse(previous, true) else { panic!() };
        for (next, is_similar) in [
            (&b"*3\r\n$4\r\nSADD\r\n$1\r\ns\r\n$2\r\ncd\r\n*1"[..], true),
            (b"*3\r\n$4\r\nSADD\r\n$1\r\ns\r\n$2\r\ncd\r", false),
            (b"*3\r\n$4\r\nSREM\r\n$1\r\nt\r\n$2\r\ncd\r\n", true),
            (b"*3\r\n$4\r\nSADD\r\n$2\r\nst\r\n$1\r\nc\r\n", false),
            (b"*4\r\n$4\r\nSADD\r\n$1\r\ns\r\n$2\r\ncd\r\n", false),
            (b"*3\r\n$4\r\nSADD\r\n$1\r\ns\r\n$1\r\nc\r\n*1\r\n", false),
        ] {
            let similar = parse_similar(previous, &args, next);
            assert_eq!(similar.is_some(), is_similar, "{}", next.escape_ascii());
            if let Some(args) = similar {
                assert_eq!(parse(next, true), Request::Command(args, previous.len()));
            }
        }
        let Request::Command(none, length) = parse(b"*0\r\n", true) else { panic!() };
        assert_eq!(parse_similar(&b"*0\r\n"[..length], &none, b"*0\r\n"), None);
    }

    #[test]
    fn every_beginning_of_a_command_asks_for_more_and_never_for_too_much() {
        let whole = b"*2\r\n$3\r\nGET\r\n$10\r\n0123456789\r\n";
        for length in 0..whole.len() {
            let Request::Partial(needed) = parse(&whole[..length], true) else { panic!("{length}") };
            assert!((length + 1..=whole.len()).contains(&needed), "{needed} bytes after {length}");
        }
    }

    #[test]
    fn damaged_requests_get_the_errors_of_redis() {
        for (bytes, problem) in [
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
            let error = Request::Invalid(format!("ERR Protocol error: {problem}"));
            assert_eq!(parse(bytes, true), error, "{}", bytes.escape_ascii());
        }
        assert!(matches!(parse(b"*11\r\n", false), Request::Invalid(_)));
        assert!(matches!(parse(b"*1\r\n$20000\r\n", false), Request::Invalid(_)));
    }
}
