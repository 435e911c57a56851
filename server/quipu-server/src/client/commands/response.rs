//! The reply to one of the server's commands, as a value.

use std::borrow::Cow;

use quipu_store::{ErrorReply, Output};

use crate::net::resp::Writer;

/// The result of a handler. The client receives the error as its reply.
pub(crate) type Result<T = Response, E = ErrorReply> = std::result::Result<T, E>;

pub(super) const OK: Result = Ok(Response::status("OK"));

/// A reply with the types of RESP3.
pub(crate) enum Response {
    /// No value: the handler has written the reply itself, or the reply follows later.
    Written,
    Status(Cow<'static, str>),
    Integer(i64),
    Double(f64),
    Bulk(Vec<u8>),
    /// A verbatim string, which clients display without quoting.
    Text(String),
    Null,
    Array(Vec<Self>),
    Set(Vec<Self>),
    Map(Vec<[Self; 2]>),
}

/// Returns an array whose parts have different types.
macro_rules! array {
    ($($part:expr),* $(,)?) => { Response::Array(vec![$($part.into()),*]) };
}

/// Returns a map whose values have different types.
macro_rules! map {
    ($($name:literal => $value:expr),* $(,)?) => { Response::Map(vec![$([$name.into(), $value.into()]),*]) };
}

pub(super) use {array, map};

impl Response {
    pub(super) const fn status(text: &'static str) -> Self {
        Self::Status(Cow::Borrowed(text))
    }

    pub(crate) fn array(parts: impl IntoIterator<Item: Into<Self>>) -> Self {
        Self::Array(parts.into_iter().map(Into::into).collect())
    }

    pub(super) fn set(parts: impl IntoIterator<Item: Into<Self>>) -> Self {
        Self::Set(parts.into_iter().map(Into::into).collect())
    }

    pub(super) fn map(pairs: impl IntoIterator<Item = (impl Into<Self>, impl Into<Self>)>) -> Self {
        Self::Map(Vec::new()).and(pairs)
    }

    /// Appends pairs to a map. Any other response stays unchanged.
    pub(super) fn and(
        mut self,
        more: impl IntoIterator<Item = (impl Into<Self>, impl Into<Self>)>,
    ) -> Self {
        if let Self::Map(pairs) = &mut self {
            pairs.extend(
                more.into_iter()
                    .map(|(name, value)| [name.into(), value.into()]),
            );
        }
        self
    }

    pub(super) fn write(&self, out: &mut Writer) {
        match self {
            Self::Written => {}
            Self::Status(text) => out.status(text),
            Self::Integer(number) => out.integer(*number),
            Self::Double(number) => out.double(*number),
            Self::Bulk(bytes) => out.bulk(bytes),
            Self::Text(text) => out.text(text.as_bytes()),
            Self::Null => out.null(),
            Self::Array(parts) => {
                out.array(parts.len());
                Self::write_all(parts, out);
            }
            Self::Set(parts) => {
                out.set(parts.len());
                Self::write_all(parts, out);
            }
            Self::Map(pairs) => {
                out.map(pairs.len());
                Self::write_all(pairs.as_flattened(), out);
            }
        }
    }

    fn write_all(parts: &[Self], out: &mut Writer) {
        for part in parts {
            part.write(out);
        }
    }
}

/// Writes the result of a handler.
pub(crate) fn respond(result: Result, out: &mut Writer) {
    match result {
        Ok(response) => response.write(out),
        Err(error) => out.error(&error),
    }
}

/// Implements `From` for `Response` for several types with one expression.
macro_rules! convert {
    ($($source:ty),* => |$value:ident| $response:expr) => {
        $(impl From<$source> for Response {
            fn from($value: $source) -> Self {
                $response
            }
        })*
    };
}

convert!(bool, u8, i8, u16, i32 => |number| Self::Integer(number.into()));
convert!(i64 => |number| Self::Integer(number));
convert!(u64, usize => |number| Self::Integer(number.try_into().unwrap_or(i64::MAX)));
convert!(&str, String, &[u8] => |bytes| Self::Bulk(bytes.into()));
convert!(Vec<u8> => |bytes| Self::Bulk(bytes));
