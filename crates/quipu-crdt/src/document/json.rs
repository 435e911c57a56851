//! Plain values, which are read from documents and written to them.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};

/// A plain value that is read from a [`crate::Document`] or written to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Json {
    /// The null value.
    Null,
    /// True or false.
    Bool(bool),
    /// A whole number that is written as one value. Use a [`Json::Counter`] to count.
    Int(i64),
    /// A floating-point number.
    Float(Float),
    /// Text that is written as a whole. Use a [`Text`](crate::Text) for text that several people edit at
    /// once.
    Text(String),
    /// A number to which replicas can add concurrently. The initial value must fit into 64 bits, because it is stored
    /// as the counter's first increment.
    Counter(i128),
    /// A list.
    List(Vec<Json>),
    /// An object.
    Object(BTreeMap<String, Json>),
    /// Values that were written at the same time and cannot be merged. There are at least two, in the order
    /// that [`Json::resolved`] prefers. Conflicts are read and never written.
    Conflict(Vec<Json>),
}

impl Json {
    /// The value without conflicts: the first value of each.
    ///
    /// That is the newest value of [`Document::set_timed`](crate::Document::set_timed). Next comes the value of the
    /// write that changed the most fields, with the same winner in all of them. Among single values without a time, it is
    /// the object, else the list, else the counter, else the smallest scalar, where null comes before booleans, numbers
    /// and texts.
    #[must_use]
    #[inline]
    pub fn resolved(self) -> Self {
        match self {
            Self::Conflict(values) => values.into_iter().next().map_or(Self::Null, Self::resolved),
            Self::List(items) => Self::List(items.into_iter().map(Self::resolved).collect()),
            Self::Object(fields) => Self::Object(
                fields
                    .into_iter()
                    .map(|(key, value)| (key, value.resolved()))
                    .collect(),
            ),
            plain => plain,
        }
    }

    /// An empty object.
    pub const fn object() -> Self {
        Self::Object(BTreeMap::new())
    }

    /// An empty list.
    pub const fn list() -> Self {
        Self::List(Vec::new())
    }
}

impl From<bool> for Json {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

impl From<i64> for Json {
    fn from(value: i64) -> Self {
        Self::Int(value)
    }
}

impl From<&str> for Json {
    fn from(value: &str) -> Self {
        Self::Text(value.into())
    }
}

impl From<String> for Json {
    fn from(value: String) -> Self {
        Self::Text(value)
    }
}

impl From<Float> for Json {
    fn from(value: Float) -> Self {
        Self::Float(value)
    }
}

#[cfg(feature = "serde_json")]
impl From<serde_json::Value> for Json {
    /// Converts a value. An integer beyond `i64` becomes the nearest float, as in JavaScript.
    fn from(value: serde_json::Value) -> Self {
        use serde_json::Value;

        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => value.into(),
            Value::Number(number) => match number.as_i64() {
                Some(whole) => whole.into(),
                None => number
                    .as_f64()
                    .and_then(Float::new)
                    .map_or(Self::Null, Self::Float),
            },
            Value::String(text) => text.into(),
            Value::Array(items) => items.into_iter().collect(),
            Value::Object(fields) => Self::Object(
                fields
                    .into_iter()
                    .map(|(key, field)| (key, field.into()))
                    .collect(),
            ),
        }
    }
}

impl<T: Into<Self>> FromIterator<T> for Json {
    /// Creates a list.
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        Self::List(items.into_iter().map(Into::into).collect())
    }
}

impl<'a, T: Into<Self>> FromIterator<(&'a str, T)> for Json {
    /// Creates an object. If a key occurs several times, its last value counts.
    fn from_iter<I: IntoIterator<Item = (&'a str, T)>>(fields: I) -> Self {
        Self::Object(
            fields
                .into_iter()
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
        )
    }
}

/// A finite floating-point number. Comparisons use the bits, so 0 and -0 differ. Documents store these
/// numbers and never compute with them.
#[derive(Clone, Copy)]
pub struct Float(f64);

impl Float {
    /// Returns `None` for infinities and NaN, which JSON does not have.
    pub fn new(value: f64) -> Option<Self> {
        value.is_finite().then_some(Self(value))
    }

    /// The number.
    pub const fn get(self) -> f64 {
        self.0
    }
}

impl PartialEq for Float {
    fn eq(&self, other: &Self) -> bool {
        self.0.to_bits() == other.0.to_bits()
    }
}

impl Eq for Float {}

impl PartialOrd for Float {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Float {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl Hash for Float {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.to_bits().hash(state);
    }
}

impl fmt::Debug for Float {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl fmt::Display for Float {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

#[cfg(feature = "serde")]
mod wire {
    use alloc::format;
    use core::fmt;

    use serde::de::{Error, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::Float;
    use crate::encoding;

    impl Serialize for Float {
        /// Serializes as text in human-readable formats, so that no bit is lost, and as a number in binary
        /// formats.
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            if encoding::is_readable(&serializer) {
                serializer.collect_str(self)
            } else {
                self.get().serialize(serializer)
            }
        }
    }

    impl<'de> Deserialize<'de> for Float {
        /// Rejects infinities, NaN, and text that this type would not write.
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            encoding::read(deserializer, FloatVisitor, D::deserialize_f64)
        }
    }

    struct FloatVisitor;

    impl Visitor<'_> for FloatVisitor {
        type Value = Float;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a finite number, as text in the usual spelling or as its bits")
        }

        fn visit_str<E: Error>(self, text: &str) -> Result<Float, E> {
            let value = text
                .parse()
                .ok()
                .and_then(Float::new)
                .filter(|value| format!("{value}") == text);
            value.ok_or_else(|| E::invalid_value(serde::de::Unexpected::Str(text), &self))
        }

        fn visit_f64<E: Error>(self, value: f64) -> Result<Float, E> {
            Float::new(value)
                .ok_or_else(|| E::invalid_value(serde::de::Unexpected::Float(value), &self))
        }
    }
}
