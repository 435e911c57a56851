//! Decodes the value of one key from the RDB encodings of Redis 6.2 and later, and of Valkey.

use std::borrow::Cow;

use crate::packs::{Element, intset, listpack, ziplist};
use crate::stream::Stream;
use crate::template;
use crate::text::Cursor;

/// The type bytes of values. Valkey and Redis use the number 22 for different types.
pub mod type_byte {
    /// A string.
    pub const STRING: u8 = 0;
    /// A list.
    pub const LIST: u8 = 1;
    /// A set.
    pub const SET: u8 = 2;
    /// A hash.
    pub const HASH: u8 = 4;
    /// A sorted set, each member before its score.
    pub const SCORES: u8 = 5;
    /// A type of a module.
    pub const MODULE: u8 = 7;
    /// A set of integers, as an intset.
    pub const SET_OF_INTEGERS: u8 = 11;
    /// A small sorted set of Redis 6.2.
    pub const SCORES_AS_ZIPLIST: u8 = 12;
    /// A small hash of Redis 6.2.
    pub const HASH_AS_ZIPLIST: u8 = 13;
    /// A list of Redis 6.2.
    pub const LIST_OF_ZIPLISTS: u8 = 14;
    /// A stream of Redis 6.2.
    pub const STREAM: u8 = 15;
    /// A small hash.
    pub const HASH_AS_LISTPACK: u8 = 16;
    /// A small sorted set.
    pub const SCORES_AS_LISTPACK: u8 = 17;
    /// A list, as a quicklist of listpacks.
    pub const LIST_OF_LISTPACKS: u8 = 18;
    /// A stream that also has its first ID, its highest deleted ID and its number of entries ever added.
    pub const STREAM_2: u8 = 19;
    /// A small set.
    pub const SET_AS_LISTPACK: u8 = 20;
    /// A stream whose consumers also have the time of their last delivery.
    pub const STREAM_3: u8 = 21;
    /// A hash of Valkey, each field with its expiry.
    pub const HASH_OF_VALKEY: u8 = 22;
    /// A hash of Redis, each field after its expiry.
    pub const HASH_WITH_EXPIRIES: u8 = 24;
    /// A small hash of Redis, each field with its expiry.
    pub const HASH_WITH_EXPIRIES_AS_LISTPACK: u8 = 25;
    /// A stream that also has the IDs of its producers.
    pub const STREAM_4: u8 = 26;
    /// A stream that also has the entries that consumers have released.
    pub const STREAM_5: u8 = 27;
    /// An array, a type of Redis 8.8.
    pub const ARRAY: u8 = 28;
    /// A hash of Redis 8.10: its field names, and a listpack of a template ID and the values.
    pub const TEMPLATED_LISTPACK: u8 = 29;
    /// The same without the names, which the file has in that template.
    pub const TEMPLATED_LISTPACK_BY_ID: u8 = 30;
    /// A hash of Redis 8.10: its field names, and a string for each value.
    pub const TEMPLATED_STRINGS: u8 = 31;
    /// The same with a template ID in place of the names.
    pub const TEMPLATED_STRINGS_BY_ID: u8 = 32;
}

/// The first RDB version of Valkey's own format.
pub const VALKEY: u32 = 80;

/// A list of *texts*, which are arbitrary byte strings, in one buffer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Texts {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl Texts {
    /// Adds a text.
    pub fn push(&mut self, text: &[u8]) {
        self.bytes.extend_from_slice(text);
        self.ends.push(self.bytes.len());
    }

    pub(crate) fn push_all(&mut self, elements: &[Element<'_>]) {
        for element in elements {
            self.push_element(*element);
        }
    }

    pub(crate) fn push_element(&mut self, element: Element<'_>) {
        match element {
            Element::Text(text) => self.push(text),
            Element::Integer(number) => self.push(number.to_string().as_bytes()),
        }
    }

    /// Returns the number of texts.
    pub const fn len(&self) -> usize {
        self.ends.len()
    }

    /// Returns true if there are no texts.
    pub const fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Returns the texts in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.ends.iter().enumerate().map(|(index, end)| {
            let start = if index == 0 { 0 } else { self.ends[index - 1] };
            &self.bytes[start..*end]
        })
    }
}

/// The decoded value of a key, independent of its encoding.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A string. A `HyperLogLog` is one, too.
    String(Vec<u8>),
    /// The elements of a list.
    List(Texts),
    /// The members of a set.
    Set(Texts),
    /// A hash. The first list has its field names and values, alternating. The second has each field's expiry in
    /// milliseconds since 1970, or 0 for none; it is empty if the encoding has no expiries.
    Hash(Texts, Vec<u64>),
    /// The members of a sorted set, and their scores.
    SortedSet(Texts, Vec<f64>),
    /// A stream.
    Stream(Stream),
}

impl Value {
    /// Decodes the content of a [dump](crate::open_dump). Hash fields that have expired at `now`, in milliseconds since
    /// 1970, are omitted. Returns `None` for corrupt bytes, a module's type, an array, or an unknown type.
    pub fn read(content: &[u8], version: u32, now: u64) -> Option<Self> {
        let (&kind, rest) = content.split_first()?;
        let mut rest = Cursor(rest);
        let value = match kind {
            type_byte::STRING => Self::String(rest.text()?.into_owned()),
            type_byte::LIST => Self::List(texts(&mut rest, 1)?),
            type_byte::SET => Self::Set(texts(&mut rest, 1)?),
            type_byte::HASH => Self::Hash(texts(&mut rest, 2)?, Vec::new()),
            type_byte::SCORES => {
                let mut members = Texts::default();
                let mut scores = Vec::new();
                for _ in 0..rest.count()? {
                    members.push(&rest.text()?);
                    scores.push(f64::from_le_bytes(rest.array()?));
                }
                if scores.iter().any(|score| score.is_nan()) {
                    return None;
                }
                Self::SortedSet(members, scores)
            }
            type_byte::LIST_OF_ZIPLISTS | type_byte::LIST_OF_LISTPACKS => {
                Self::List(quicklist(&mut rest, kind)?)
            }
            type_byte::HASH_OF_VALKEY if version >= VALKEY => {
                unexpired_fields(&mut rest, now, |rest| {
                    let name = rest.text()?;
                    let value = rest.text()?;
                    // -1 stands for no expiry.
                    let expiry = u64::try_from(i64::from_le_bytes(rest.array()?)).unwrap_or(0);
                    Some((expiry, name, value))
                })?
            }
            type_byte::HASH_WITH_EXPIRIES => {
                // Each expiry is stored as 1 plus its distance from the earliest one. 0 means no expiry.
                let first = u64::from_le_bytes(rest.array()?);
                unexpired_fields(&mut rest, now, |rest| {
                    let after = rest.number()?;
                    let expiry = if after == 0 {
                        0
                    } else {
                        first.saturating_add(after - 1)
                    };
                    Some((expiry, rest.text()?, rest.text()?))
                })?
            }
            type_byte::STREAM
            | type_byte::STREAM_2
            | type_byte::STREAM_3
            | type_byte::STREAM_4
            | type_byte::STREAM_5 => Self::Stream(Stream::read(&mut rest, kind)?),
            type_byte::TEMPLATED_LISTPACK | type_byte::TEMPLATED_STRINGS => {
                template::read_hash(&mut rest, kind)?
            }
            _ => packed(&mut rest, kind, now)?,
        };
        rest.0.is_empty().then_some(value)
    }
}

/// Reads a count, and that many elements of `texts_per_element` strings each.
pub(crate) fn texts(rest: &mut Cursor<'_>, texts_per_element: usize) -> Option<Texts> {
    let mut texts = Texts::default();
    for _ in 0..rest.count()? * texts_per_element {
        texts.push(&rest.text()?);
    }
    Some(texts)
}

/// Reads a quicklist: a list whose nodes are ziplists, listpacks or single large elements.
fn quicklist(rest: &mut Cursor<'_>, kind: u8) -> Option<Texts> {
    let mut texts = Texts::default();
    for _ in 0..rest.count()? {
        // Container type 1 is a plain node, which holds one large element.
        let is_plain = kind == type_byte::LIST_OF_LISTPACKS && rest.number()? == 1;
        let node = rest.text()?;
        if is_plain {
            texts.push(&node);
            continue;
        }
        let elements = if kind == type_byte::LIST_OF_LISTPACKS {
            listpack(&node)?
        } else {
            ziplist(&node)?
        };
        texts.push_all(&elements);
    }
    Some(texts)
}

/// Reads a hash, and omits the fields that have expired. `read` returns one field's expiry (or 0), name and value.
fn unexpired_fields<'a>(
    rest: &mut Cursor<'a>,
    now: u64,
    read: impl Fn(&mut Cursor<'a>) -> Option<(u64, Cow<'a, [u8]>, Cow<'a, [u8]>)>,
) -> Option<Value> {
    let mut fields = Texts::default();
    let mut expiries = Vec::new();
    for _ in 0..rest.count()? {
        let (expiry, name, value) = read(rest)?;
        if expiry == 0 || expiry > now {
            fields.push(&name);
            fields.push(&value);
            expiries.push(expiry);
        }
    }
    Some(Value::Hash(fields, expiries))
}

/// Reads a collection that is stored as one listpack, ziplist or intset. Returns `None` for any other type.
fn packed(rest: &mut Cursor<'_>, kind: u8, now: u64) -> Option<Value> {
    if kind == type_byte::HASH_WITH_EXPIRIES_AS_LISTPACK {
        // The earliest expiry.
        rest.take(8)?;
    }
    let pack = rest.text()?;
    let elements = match kind {
        type_byte::SET_OF_INTEGERS => intset(&pack)?,
        type_byte::SCORES_AS_ZIPLIST | type_byte::HASH_AS_ZIPLIST => ziplist(&pack)?,
        _ => listpack(&pack)?,
    };

    let mut texts = Texts::default();
    if kind == type_byte::HASH_WITH_EXPIRIES_AS_LISTPACK {
        let (fields, []) = elements.as_chunks() else {
            return None;
        };
        let mut expiries = Vec::new();
        for [name, value, expiry] in fields {
            let expiry = u64::try_from(expiry.integer()?).ok()?;
            if expiry == 0 || expiry > now {
                texts.push_element(*name);
                texts.push_element(*value);
                expiries.push(expiry);
            }
        }
        return Some(Value::Hash(texts, expiries));
    }

    if let type_byte::SCORES_AS_ZIPLIST | type_byte::SCORES_AS_LISTPACK = kind {
        let (members, []) = elements.as_chunks() else {
            return None;
        };
        let scores = members
            .iter()
            .map(|[_, score]| score.score())
            .collect::<Option<_>>()?;
        for [member, _] in members {
            texts.push_element(*member);
        }
        return Some(Value::SortedSet(texts, scores));
    }

    let has_whole_pairs = elements.len().is_multiple_of(2);
    texts.push_all(&elements);
    match kind {
        type_byte::SET_OF_INTEGERS | type_byte::SET_AS_LISTPACK => Some(Value::Set(texts)),
        type_byte::HASH_AS_ZIPLIST | type_byte::HASH_AS_LISTPACK if has_whole_pairs => {
            Some(Value::Hash(texts, Vec::new()))
        }
        _ => None,
    }
}
