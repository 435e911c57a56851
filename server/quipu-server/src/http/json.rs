//! Strings, numbers and RESP3 replies as JSON. JSON has no bytes, and JavaScript rounds integers beyond 2^53.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use schemars::JsonSchema;
use serde::de::{Deserialize, Deserializer, Error as _};
use serde::ser::{Serialize, Serializer};

use crate::client::proxy::is_unavailable;

/// The limit up to which JavaScript represents every integer.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

/// A text, or `{"base64": "/w=="}` for bytes that are not UTF-8.
#[derive(Clone, Debug, Default, PartialEq, Eq, JsonSchema)]
#[schemars(with = "TextRepr")]
pub(super) struct Text(pub(super) Vec<u8>);

/// The representations of a text. A number is taken as its digits.
#[derive(serde::Deserialize, JsonSchema)]
#[schemars(rename = "Text")]
#[serde(
    untagged,
    expecting = "expected a string, a number, or {\"base64\": \"…\"}"
)]
enum TextRepr {
    Text(String),
    #[schemars(skip)]
    Number(serde_json::Number),
    Bytes {
        base64: String,
    },
}

impl AsRef<[u8]> for Text {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Serialize for Text {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Ok(text) = str::from_utf8(&self.0) {
            return serializer.serialize_str(text);
        }
        serializer.collect_map([("base64", STANDARD.encode(&self.0))])
    }
}

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(match TextRepr::deserialize(deserializer)? {
            TextRepr::Text(text) => text.into_bytes(),
            TextRepr::Number(number) => number.to_string().into_bytes(),
            TextRepr::Bytes { base64 } => STANDARD.decode(base64).map_err(D::Error::custom)?,
        }))
    }
}

/// Bytes in base64, with padding.
#[derive(Clone, Debug, PartialEq, Eq, JsonSchema)]
#[schemars(with = "String")]
pub(super) struct Base64(pub(super) Vec<u8>);

impl Base64 {
    /// Returns the bytes of a reply, if it is a byte string.
    pub(super) fn of(reply: Reply) -> Option<Self> {
        reply.text().map(|text| Self(text.0))
    }
}

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let invalid = |error| D::Error::custom(format!("expected bytes in base64: {error}"));
        STANDARD
            .decode(String::deserialize(deserializer)?)
            .map(Self)
            .map_err(invalid)
    }
}

/// A number. Where JavaScript would round it, as beyond 2^53, it is a text with all digits.
#[derive(Clone, Debug, PartialEq, Eq, JsonSchema)]
#[schemars(with = "NumberRepr")]
pub(super) struct Number(String);

/// The representations of a number.
#[derive(serde::Deserialize, JsonSchema)]
#[schemars(rename = "Number")]
#[serde(untagged, expecting = "expected a number, or a string of digits")]
enum NumberRepr {
    Number(serde_json::Number),
    Digits(String),
}

impl Number {
    /// Parses a finite decimal number, which may have a sign, a fraction and an exponent. Keeps its text.
    pub(super) fn parse(digits: &str) -> Option<Self> {
        digits
            .parse::<f64>()
            .is_ok_and(f64::is_finite)
            .then(|| Self(digits.to_owned()))
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    pub(super) fn is_integer(&self) -> bool {
        self.0.parse::<i64>().is_ok()
    }
}

impl From<i64> for Number {
    fn from(integer: i64) -> Self {
        Self(integer.to_string())
    }
}

impl Serialize for Number {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match (self.0.parse::<i64>(), self.0.parse::<f64>()) {
            (Ok(integer), _) if integer.unsigned_abs() <= MAX_SAFE_INTEGER => {
                serializer.serialize_i64(integer)
            }
            (Err(_), Ok(decimal)) if self.0.contains('.') && decimal.to_string() == self.0 => {
                serializer.serialize_f64(decimal)
            }
            _ => serializer.serialize_str(&self.0),
        }
    }
}

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let digits = match NumberRepr::deserialize(deserializer)? {
            NumberRepr::Number(number) => number.to_string(),
            NumberRepr::Digits(digits) => digits,
        };
        Self::parse(&digits).ok_or_else(|| D::Error::custom(format!("`{digits}` is not a number")))
    }
}

/// A score, exactly as in JavaScript. An infinite one is a text: `inf` or `-inf`.
#[derive(Clone, Copy, Debug, PartialEq, JsonSchema)]
#[schemars(with = "Number")]
pub(super) struct Score(pub(super) f64);

impl Serialize for Score {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the number is small enough"
        )]
        if !self.0.is_finite() {
            serializer.serialize_str(&self.0.to_string())
        } else if self.0.fract() == 0.0 && self.0.abs() <= MAX_SAFE_INTEGER as f64 {
            serializer.serialize_i64(self.0 as i64)
        } else {
            serializer.serialize_f64(self.0)
        }
    }
}

/// Names with their values: an object, or a list of pairs if a name is not UTF-8.
#[derive(Clone, Debug, Default, PartialEq, JsonSchema)]
#[schemars(with = "std::collections::BTreeMap<String, T>", inline)]
pub(super) struct Object<T>(pub(super) Vec<(Text, T)>);

impl<T: Serialize> Serialize for Object<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self
            .0
            .iter()
            .all(|(name, _)| str::from_utf8(&name.0).is_ok())
        {
            serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
        } else {
            serializer.collect_seq(&self.0)
        }
    }
}

impl<'de> Deserialize<'de> for Object<Text> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(serde::Deserialize)]
        #[serde(untagged, expecting = "expected an object, or a list of pairs")]
        enum ObjectRepr {
            Object(std::collections::BTreeMap<String, Text>),
            Pairs(Vec<(Text, Text)>),
        }
        Ok(Self(match ObjectRepr::deserialize(deserializer)? {
            ObjectRepr::Object(map) => map
                .into_iter()
                .map(|(name, value)| (Text(name.into()), value))
                .collect(),
            ObjectRepr::Pairs(pairs) => pairs,
        }))
    }
}

/// Maximum number of lists inside each other. JSON libraries have similar limits.
const MAX_DEPTH: usize = 100;

/// A decoded RESP3 reply.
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

/// Reads replies, and skips the push messages between them. A reply that is nested too deeply becomes an error.
pub(super) fn read_replies(mut bytes: &[u8]) -> Vec<Reply> {
    let mut replies = Vec::new();
    while !bytes.is_empty() {
        let start = bytes;
        let reply = read_reply(&mut bytes, 0).unwrap_or_else(|| {
            bytes = skip_reply(start).unwrap_or_default();
            Reply::Error("ERR the reply is nested too deeply".to_owned())
        });
        let is_message = start[0] == b'>';
        if !is_message {
            replies.push(reply);
        }
    }
    replies
}

/// Returns the bytes after the first reply, or `None` if it is incomplete. Does not recurse, so any depth is safe.
fn skip_reply(mut bytes: &[u8]) -> Option<&[u8]> {
    let mut unread = 1_usize;
    while unread > 0 {
        unread -= 1;
        let (mark, content, rest) = split_line(bytes)?;
        bytes = rest;

        let text = str::from_utf8(content).unwrap_or_default();
        match (mark, text.parse::<usize>()) {
            (b'$' | b'=', Ok(length)) => bytes = rest.get(length + 2..)?,
            (b'*' | b'~' | b'>', Ok(length)) => unread += length,
            (b'%', Ok(pairs)) => unread += 2 * pairs,
            _ => {}
        }
    }
    Some(bytes)
}

/// Reads one reply, and advances `bytes` past it. Returns `None` if it is nested too deeply. The bytes must be this
/// server's own output: malformed ones may give `None`, `Reply::Null` or a panic.
fn read_reply(bytes: &mut &[u8], depth: usize) -> Option<Reply> {
    if depth > MAX_DEPTH {
        return None;
    }

    let (mark, content, rest) = split_line(bytes)?;
    *bytes = rest;

    let text = str::from_utf8(content).unwrap_or_default();
    let length = text.parse::<usize>().ok();
    let mut parts = |count: usize| {
        (0..count)
            .map(|_| read_reply(bytes, depth + 1))
            .collect::<Option<Vec<_>>>()
    };

    Some(match (mark, length) {
        (b'#', _) => Reply::Integer((text == "t").into()),
        (b'+' | b'(', _) => Reply::Text(Text(content.to_vec())),
        (b'-', _) => Reply::Error(String::from_utf8_lossy(content).into_owned()),
        (b':', _) => Reply::Integer(text.parse().ok()?),
        (b',', _) => Reply::Double(Score(text.parse().ok()?)),
        (b'$' | b'=', Some(length)) => {
            let value = rest.get(..length)?;
            *bytes = rest.get(length + 2..)?;
            // A verbatim string begins with its format.
            let start = if mark == b'=' { "txt:".len() } else { 0 };
            Reply::Text(Text(value[start..].to_vec()))
        }
        (b'*' | b'~' | b'>', Some(length)) => Reply::List(parts(length)?),
        (b'%', Some(pairs)) => {
            let mut parts = parts(2 * pairs)?.into_iter();
            Reply::Map(std::iter::from_fn(|| Some((parts.next()?, parts.next()?))).collect())
        }
        _ => Reply::Null,
    })
}

/// Returns the type mark and the content of the first line, and the bytes after that line.
fn split_line(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let end = bytes.iter().position(|byte| *byte == b'\r')?;
    let (mark, content) = bytes[..end].split_first()?;
    Some((*mark, content, bytes.get(end + 2..)?))
}

impl Reply {
    /// Returns true if the key's server cannot answer now. A client that watches the key is notified when to read it
    /// again.
    pub(super) fn is_unavailable(&self) -> bool {
        matches!(self, Self::Error(error) if is_unavailable(error.as_bytes()))
    }

    /// Returns an integer, or a string that holds a number. A `Double` gives `None`.
    pub(super) fn number(&self) -> Option<Number> {
        match self {
            Self::Integer(integer) => Some((*integer).into()),
            Self::Text(text) => Number::parse(str::from_utf8(&text.0).ok()?),
            _ => None,
        }
    }

    /// Returns the byte string, if it is one.
    pub(super) fn text(self) -> Option<Text> {
        if let Self::Text(text) = self {
            Some(text)
        } else {
            None
        }
    }

    /// Returns the names and values of a map. Any other reply has none.
    pub(super) fn pairs(self) -> Vec<(Text, Self)> {
        let Self::Map(pairs) = self else {
            return Vec::new();
        };
        pairs
            .into_iter()
            .filter_map(|(name, value)| Some((name.text()?, value)))
            .collect()
    }

    /// Returns the elements of a list. Any other reply has none.
    pub(super) fn parts(self) -> Vec<Self> {
        if let Self::List(parts) = self {
            parts
        } else {
            Vec::new()
        }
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
    use serde_json::{from_str, to_string};

    use super::*;

    #[test]
    fn numbers_are_exact_for_javascript() {
        for (digits, json) in [
            ("42", "42"),
            ("-9007199254740991", "-9007199254740991"),
            ("9007199254740993", "\"9007199254740993\""),
            ("0.25", "0.25"),
            ("0.10000000000000001", "\"0.10000000000000001\""),
            (
                "123456789012345678901234567890.5",
                "\"123456789012345678901234567890.5\"",
            ),
        ] {
            let number = Number::parse(digits).unwrap();
            assert_eq!(to_string(&number).unwrap(), json);
            assert_eq!(from_str::<Number>(json).unwrap(), number);
        }

        assert!(from_str::<Number>("\"seven\"").is_err());
        let scores =
            [2.0, 0.1, 1e300, f64::INFINITY].map(|score| to_string(&Score(score)).unwrap());
        assert_eq!(scores, ["2", "0.1", "1e+300", "\"inf\""]);
    }

    #[test]
    fn arbitrary_bytes_round_trip_through_json() {
        for (bytes, json) in [
            (&b"a/\xc3\xa9"[..], "\"a/é\""),
            (b"\xff\0", "{\"base64\":\"/wA=\"}"),
        ] {
            assert_eq!(to_string(&Text(bytes.to_vec())).unwrap(), json);
            assert_eq!(from_str::<Text>(json).unwrap(), Text(bytes.to_vec()));
        }

        let object = |name: &[u8]| Object(vec![(Text(name.to_vec()), Text(b"v".to_vec()))]);
        assert_eq!(to_string(&object(b"f")).unwrap(), r#"{"f":"v"}"#);
        assert_eq!(
            to_string(&object(b"\xff")).unwrap(),
            r#"[[{"base64":"/w=="},"v"]]"#
        );
        assert_eq!(
            from_str::<Object<Text>>(r#"[[{"base64":"/w=="},"v"]]"#).unwrap(),
            object(b"\xff")
        );
    }

    #[test]
    fn replies_become_json() {
        for (reply, json) in [
            ("+OK\r\n:7\r\n$2\r\na\"\r\n_\r\n", r#"["OK",7,"a\"",null]"#),
            (
                ":9007199254740993\r\n,1.5\r\n,inf\r\n",
                r#"["9007199254740993",1.5,"inf"]"#,
            ),
            (
                ">2\r\n+message\r\n+x\r\n-ERR no\r\n",
                r#"[{"error":"ERR no"}]"#,
            ),
            ("%1\r\n$1\r\nf\r\n*2\r\n:1\r\n~0\r\n", r#"[{"f":[1,[]]}]"#),
            ("%1\r\n:1\r\n:2\r\n=6\r\ntxt:ab\r\n", r#"[[[1,2]],"ab"]"#),
        ] {
            assert_eq!(to_string(&read_replies(reply.as_bytes())).unwrap(), json);
        }
    }

    #[test]
    fn the_replies_after_a_deep_one_are_read() {
        let nested = "*1\r\n".repeat(500);
        let deep = format!("%2\r\n+a\r\n{nested}$4\r\n*9\r\n\r\n+b\r\n~2\r\n_\r\n=6\r\ntxt:ab\r\n");
        let input = format!(":1\r\n{deep}:2\r\n>1\r\n{deep}:3\r\n");
        assert_eq!(
            to_string(&read_replies(input.as_bytes())).unwrap(),
            r#"[1,{"error":"ERR the reply is nested too deeply"},2,3]"#
        );
    }

    #[test]
    fn a_deep_reply_is_an_error() {
        let replies = read_replies(format!("{}:1\r\n", "*1\r\n".repeat(100_000)).as_bytes());
        assert!(to_string(&replies).unwrap().contains("nested too deeply"));
    }
}
