//! Replies of the server, read from the protocol of Redis and written as JSON.

use serde::ser::{Serialize, Serializer};

use super::value::{Number, Object, Score, Text};

/// Maximum number of lists inside each other. JSON libraries have similar limits.
const DEPTH: usize = 100;

/// A reply in the form of RESP3.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Reply {
    /// A status, or a byte string.
    Text(Text),
    Error(String),
    Integer(i64),
    Double(Score),
    Null,
    List(Vec<Self>),
    Map(Vec<(Self, Self)>),
}

/// Estimates the memory of replies as values and as JSON, which writes a control character in six bytes.
pub(super) fn conversion_size(bytes: &[u8]) -> usize {
    let size = |byte: &u8| match byte {
        b'\n' => size_of::<Reply>() / 2,
        ..b' ' => 6,
        _ => 1,
    };
    bytes.iter().map(size).sum()
}

/// Reads all replies. Messages between them are left out.
pub(super) fn read(mut bytes: &[u8]) -> Vec<Reply> {
    let mut replies = Vec::new();
    while !bytes.is_empty() {
        let is_message = bytes[0] == b'>';
        match next(&mut bytes, 0) {
            Some(_) if is_message => {}
            Some(reply) => replies.push(reply),
            None => {
                replies.push(Reply::Error("ERR the reply is nested too deeply".to_owned()));
                break;
            }
        }
    }
    replies
}

/// Reads one reply. Returns `None` if it is too deep.
fn next(bytes: &mut &[u8], depth: usize) -> Option<Reply> {
    if depth > DEPTH {
        return None;
    }
    let end = bytes.iter().position(|byte| *byte == b'\r')?;
    let (line, rest) = (&bytes[..end], &bytes[end + 2..]);
    let (mark, content) = line.split_first()?;
    *bytes = rest;
    let text = str::from_utf8(content).unwrap_or_default();
    let length = text.parse::<usize>().ok();
    let mut parts = |count: usize| (0..count).map(|_| next(bytes, depth + 1)).collect::<Option<Vec<_>>>();
    Some(match (mark, length) {
        (b'#', _) => Reply::Integer((text == "t").into()),
        (b'+' | b'(', _) => Reply::Text(Text(content.to_vec())),
        (b'-', _) => Reply::Error(String::from_utf8_lossy(content).into_owned()),
        (b':', _) => Reply::Integer(text.parse().ok()?),
        (b',', _) => Reply::Double(Score(text.parse().ok()?)),
        (b'$' | b'=', Some(length)) => {
            let (value, rest) = (rest.get(..length)?, rest.get(length + 2..)?);
            *bytes = rest;
            Reply::Text(Text(value[if *mark == b'=' { "txt:".len() } else { 0 }..].to_vec()))
        }
        (b'*' | b'~' | b'>', Some(length)) => Reply::List(parts(length)?),
        (b'%', Some(pairs)) => {
            let mut parts = parts(2 * pairs)?.into_iter();
            Reply::Map(std::iter::from_fn(|| Some((parts.next()?, parts.next()?))).collect())
        }
        _ => Reply::Null,
    })
}

impl Reply {
    /// Returns the reply as a number, if it is one.
    pub(super) fn number(&self) -> Option<Number> {
        match self {
            Self::Integer(integer) => Some((*integer).into()),
            Self::Text(text) => Number::parse(str::from_utf8(&text.0).ok()?),
            _ => None,
        }
    }

    /// Returns the byte string, if it is one.
    pub(super) fn text(self) -> Option<Text> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// Returns the names and values of a map.
    pub(super) fn pairs(self) -> Vec<(Text, Self)> {
        let Self::Map(pairs) = self else { return Vec::new() };
        pairs.into_iter().filter_map(|(name, value)| Some((name.text()?, value))).collect()
    }

    /// Returns the parts of a list.
    pub(super) fn parts(self) -> Vec<Self> {
        if let Self::List(parts) = self { parts } else { Vec::new() }
    }
}

impl Serialize for Reply {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Text(text) => text.serialize(serializer),
            Self::Error(error) => serializer.collect_map([("error", error)]),
            Self::Integer(integer) => Number::from(*integer).serialize(serializer),
            Self::Double(score) => score.serialize(serializer),
            Self::Null => serializer.serialize_none(),
            Self::List(parts) => serializer.collect_seq(parts),
            Self::Map(pairs) => {
                let named = pairs.iter().map(|(name, value)| match name {
                    Self::Text(name) => Some((name.clone(), value)),
                    _ => None,
                });
                match named.collect::<Option<Vec<_>>>() {
                    Some(named) => Object(named).serialize(serializer),
                    None => serializer.collect_seq(pairs),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::read;

    #[test]
    fn replies_become_json() {
        for (reply, json) in [
            ("+OK\r\n:7\r\n$2\r\na\"\r\n_\r\n", r#"["OK",7,"a\"",null]"#),
            (":9007199254740993\r\n,1.5\r\n,inf\r\n", r#"["9007199254740993",1.5,"inf"]"#),
            (">2\r\n+message\r\n+x\r\n-ERR no\r\n", r#"[{"error":"ERR no"}]"#),
            ("%1\r\n$1\r\nf\r\n*2\r\n:1\r\n~0\r\n", r#"[{"f":[1,[]]}]"#),
            ("%1\r\n:1\r\n:2\r\n=6\r\ntxt:ab\r\n", r#"[[[1,2]],"ab"]"#),
        ] {
            assert_eq!(serde_json::to_string(&read(reply.as_bytes())).unwrap(), json);
        }
    }

    #[test]
    fn a_deep_reply_is_an_error() {
        let replies = read(format!("{}:1\r\n", "*1\r\n".repeat(100_000)).as_bytes());
        assert!(serde_json::to_string(&replies).unwrap().contains("nested too deeply"));
    }
}
