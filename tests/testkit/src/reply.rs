//! Reads replies in RESP2 and RESP3.

use std::fmt;
use std::io::{self, BufRead, ErrorKind};

/// A reply or a push message.
///
/// Its text is one line, for comparisons. A reply keeps its type byte, as in `+OK`, `:1` and `$-1`. A bulk string is
/// quoted and escaped, so its line breaks appear as the characters `\r\n`. An aggregate has its elements in brackets, as
/// in `*["a" :1]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A status, an error, a number or a null, with its type byte.
    Line(String),
    /// A bulk or verbatim string.
    Bulk(Vec<u8>),
    /// The type byte and the elements of an array, a set, a push or a map. A map has keys and values in turn.
    Aggregate(char, Vec<Self>),
}

impl Reply {
    pub(crate) fn read(input: &mut impl BufRead) -> io::Result<Self> {
        let mut line = String::new();
        input.read_line(&mut line)?;
        let line = line.strip_suffix("\r\n").ok_or(ErrorKind::UnexpectedEof)?;
        let mut rest = line.chars();
        let type_byte = rest.next().ok_or(ErrorKind::InvalidData)?;

        // A null has the length -1, which does not parse.
        match (type_byte, rest.as_str().parse::<usize>()) {
            ('$' | '=', Ok(length)) => Self::read_bulk(input, length),
            ('*' | '~' | '>', Ok(length)) => Self::read_aggregate(input, type_byte, length),
            ('%', Ok(pairs)) => Self::read_aggregate(input, type_byte, 2 * pairs),
            _ => Ok(Self::Line(line.to_owned())),
        }
    }

    fn read_bulk(input: &mut impl BufRead, length: usize) -> io::Result<Self> {
        let mut bytes = vec![0; length + "\r\n".len()];
        input.read_exact(&mut bytes)?;
        bytes.truncate(length);
        Ok(Self::Bulk(bytes))
    }

    fn read_aggregate(
        input: &mut impl BufRead,
        type_byte: char,
        length: usize,
    ) -> io::Result<Self> {
        let elements: io::Result<_> = (0..length).map(|_| Self::read(input)).collect();
        Ok(Self::Aggregate(type_byte, elements?))
    }

    /// Returns the strings and numbers in the reply, without type bytes and nulls. An error reply becomes an `Err`.
    pub fn flatten(self) -> io::Result<Vec<Vec<u8>>> {
        match self {
            Self::Line(line) => match line.split_at_checked(1) {
                Some(("-", message)) => Err(io::Error::other(message)),
                Some(("$" | "*" | "_", _)) | None => Ok(Vec::new()),
                Some((_, text)) => Ok(vec![text.into()]),
            },
            Self::Bulk(bytes) => Ok(vec![bytes]),
            Self::Aggregate(_, elements) => {
                let mut all = Vec::new();
                for element in elements {
                    all.extend(element.flatten()?);
                }
                Ok(all)
            }
        }
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(line) => f.write_str(line),
            Self::Bulk(bytes) => write!(f, "\"{}\"", bytes.escape_ascii()),
            Self::Aggregate(type_byte, elements) => {
                let elements: Vec<_> = elements.iter().map(Self::to_string).collect();
                write!(f, "{type_byte}[{}]", elements.join(" "))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> io::Result<Reply> {
        Reply::read(&mut text.as_bytes())
    }

    #[test]
    fn a_nested_reply_is_rendered_and_flattened() {
        let reply = read("*3\r\n$3\r\na\nb\r\n$-1\r\n%1\r\n+key\r\n:-7\r\n").unwrap();
        assert_eq!(reply.to_string(), r#"*["a\nb" $-1 %[+key :-7]]"#);
        assert_eq!(reply.flatten().unwrap(), [&b"a\nb"[..], b"key", b"-7"]);
    }

    #[test]
    fn errors_and_incomplete_replies_fail() {
        let error = read("*1\r\n-ERR no\r\n").unwrap().flatten().unwrap_err();
        assert_eq!(error.to_string(), "ERR no");

        for text in ["", "+OK", "$3\r\nab", "*2\r\n:1\r\n"] {
            assert_eq!(read(text).unwrap_err().kind(), ErrorKind::UnexpectedEof);
        }
    }
}
