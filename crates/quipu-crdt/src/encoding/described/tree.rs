//! The deserializer of the self-describing format. It parses the bytes into a tree, from which a type reads itself.

use alloc::boxed::Box;
use alloc::rc::Rc;
use alloc::vec::Vec;

use serde::de::value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{IntoDeserializer, Visitor};
use serde::{Deserialize, Deserializer, forward_to_deserialize_any};

use super::{MAX_DEPTH, MAX_NAME_BYTES, Mismatch, tag};

/// A parsed value.
pub(crate) enum Tree {
    Null,
    Some(Box<Self>),
    Bool(bool),
    Unsigned(u128),
    Negative(i128),
    F32(f32),
    F64(f64),
    String(Rc<str>),
    Bytes(Vec<u8>),
    List(Vec<Self>),
    Map(Vec<(Self, Self)>),
}

impl Tree {
    /// Parses a value from the front of `input`. After a failure, `input` has the unread bytes.
    pub(crate) fn take(input: &mut &[u8]) -> Option<Self> {
        let mut parser = Parser {
            input,
            names: Vec::new(),
        };
        let tree = parser.value(0);
        *input = parser.input;
        tree
    }

    /// The items of a list, or the values of a map. A scalar has none.
    pub(crate) fn children(&mut self) -> Vec<&mut Self> {
        match self {
            Self::List(items) => items.iter_mut().collect(),
            Self::Map(entries) => entries.iter_mut().map(|(_, value)| value).collect(),
            _ => Vec::new(),
        }
    }

    /// Moves the [children](Self::children) out.
    pub(crate) fn take_children(&mut self) -> Vec<Self> {
        let children = self.children().into_iter();
        children
            .map(|child| core::mem::replace(child, Self::Null))
            .collect()
    }
}

struct Parser<'a> {
    input: &'a [u8],
    names: Vec<Rc<str>>,
}

impl<'a> Parser<'a> {
    fn value(&mut self, depth: usize) -> Option<Tree> {
        if depth > MAX_DEPTH {
            return None;
        }

        Some(match self.scalar()? {
            tag::NULL => Tree::Null,
            tag::FALSE => Tree::Bool(false),
            tag::TRUE => Tree::Bool(true),
            tag::SOME => Tree::Some(self.value(depth + 1)?.into()),
            tag::UNSIGNED => Tree::Unsigned(self.scalar()?),
            tag::NEGATIVE => Tree::Negative(-1 - i128::try_from(self.scalar::<u128>()?).ok()?),
            tag::F32 => Tree::F32(self.scalar()?),
            tag::F64 => Tree::F64(self.scalar()?),
            tag::STRING => Tree::String(self.scalar::<&str>()?.into()),
            tag::BYTES => Tree::Bytes(self.scalar::<&[u8]>()?.into()),
            tag::LIST => Tree::List(self.until_end(|parser| parser.value(depth + 1))?),
            tag::MAP => {
                Tree::Map(self.until_end(|parser| {
                    Some((parser.value(depth + 1)?, parser.value(depth + 1)?))
                })?)
            }
            tag::NEW_NAME => {
                let name = self
                    .scalar::<&str>()
                    .filter(|name| name.len() <= MAX_NAME_BYTES)?;
                self.names.push(name.into());
                Tree::String(name.into())
            }
            other => {
                let index = other.checked_sub(tag::FIRST_NAME)?;
                Tree::String(self.names.get(usize::from(index))?.clone())
            }
        })
    }

    fn until_end<T>(&mut self, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = Vec::new();
        while *self.input.first()? != tag::END {
            items.push(item(self)?);
        }
        self.input = &self.input[1..];
        Some(items)
    }

    fn scalar<T: Deserialize<'a>>(&mut self) -> Option<T> {
        let (value, rest) = postcard::take_from_bytes(self.input).ok()?;
        self.input = rest;
        Some(value)
    }
}

impl<'de> Deserializer<'de> for Tree {
    type Error = Mismatch;

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf
        unit unit_struct seq tuple_struct map struct identifier ignored_any
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self {
            Self::Null => visitor.visit_unit(),
            Self::Some(value) => visitor.visit_some(*value),
            Self::Bool(value) => visitor.visit_bool(value),
            Self::Unsigned(number) => match number.try_into() {
                Ok(narrow) => visitor.visit_u64(narrow),
                Err(_) => visitor.visit_u128(number),
            },
            Self::Negative(number) => match number.try_into() {
                Ok(narrow) => visitor.visit_i64(narrow),
                Err(_) => visitor.visit_i128(number),
            },
            Self::F32(number) => visitor.visit_f32(number),
            Self::F64(number) => visitor.visit_f64(number),
            Self::String(text) => visitor.visit_str(&text),
            Self::Bytes(bytes) => visitor.visit_byte_buf(bytes),
            Self::List(items) => SeqDeserializer::new(items.into_iter()).deserialize_any(visitor),
            Self::Map(entries) => {
                MapDeserializer::new(entries.into_iter()).deserialize_any(visitor)
            }
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self {
            Self::Null => visitor.visit_none(),
            Self::Some(value) => visitor.visit_some(*value),
            value => visitor.visit_some(value),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        visitor.visit_newtype_struct(self)
    }

    /// Also reads a struct, because a struct of states and the tuple of its fields have the same kinds.
    fn deserialize_tuple<V: Visitor<'de>>(
        mut self,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        if let Self::Map(_) = self {
            self = Self::List(self.take_children());
        }
        self.deserialize_any(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        let variant = match self {
            Self::String(_) => Vec::from([(self, Self::Null)]),
            Self::Map(entries) if entries.len() == 1 => entries,
            _ => return Err(Mismatch::default()),
        };
        visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(
            variant.into_iter(),
        )))
    }
}

impl IntoDeserializer<'_, Mismatch> for Tree {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
