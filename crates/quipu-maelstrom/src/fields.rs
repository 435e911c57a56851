//! A message as a node reads it: decoded in two steps, without building a JSON tree.
//!
//! A body is parsed according to its sender (a client, a peer or a service), but `src` may come after `body` on the
//! line. So a [`RawEnvelope`] keeps the body as text, and [`Fields`] then parses it in one pass. The *reserved* keys
//! `type`, `msg_id` and `in_reply_to` get their own fields, and all others become values.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use quipu_node::Value;
use serde::de::{self, Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::message::{BodyError, decode_body};
use crate::value::has_long_integer;

/// A message whose body is not parsed yet. Other fields of the line are skipped.
#[derive(Debug, serde::Deserialize)]
pub(crate) struct RawEnvelope<'a> {
    /// The sender.
    #[serde(borrow)]
    pub(crate) src: Text<'a>,
    /// The receiver: this node, under the name that `init` gave it.
    #[serde(borrow)]
    pub(crate) dest: Text<'a>,
    /// The body, still text.
    #[serde(borrow)]
    pub(crate) body: &'a RawValue,
}

/// The fields of a body: the reserved ones, and all others as values.
#[derive(Debug, Default)]
pub(crate) struct Fields<'a> {
    pub(crate) kind: Option<Text<'a>>,
    pub(crate) msg_id: Option<i64>,
    pub(crate) in_reply_to: Option<i64>,
    /// All other fields, unchanged.
    others: Vec<(Text<'a>, Value)>,
}

impl<'a> Fields<'a> {
    /// Reads a body.
    pub(crate) fn parse(text: &'a str) -> Result<Self, BodyError> {
        let mut body: Self = serde_json::from_str(text).map_err(|error| BodyError::json(&error))?;

        // `serde_json` has rounded long integers, so take the values from the slower, exact parser.
        if has_long_integer(text) {
            let exact = decode_body(text)?;
            for (key, value) in &mut body.others {
                value.clone_from(&exact[&*key.0]);
            }
        }

        Ok(body)
    }

    /// The message number of a body that [`Fields::parse`] rejected, if it can be found. An error reply needs it.
    ///
    /// Everything else is skipped unread, because it may be the reason for the rejection, such as a number out of range
    /// or lists that are nested too deeply.
    pub(crate) fn salvage_msg_id(body: &str) -> Option<i64> {
        Self::salvage(body, "msg_id")
    }

    /// Returns the integer under `key` without parsing the other values, so it also works on a body that
    /// [`Fields::parse`] rejects. The last of several equal keys counts.
    pub(crate) fn salvage(body: &str, key: &'static str) -> Option<i64> {
        serde_json::Deserializer::from_str(body)
            .deserialize_map(SalvageVisitor { key })
            .ok()
            .flatten()
    }

    /// The message's type; empty if it has none.
    pub(crate) fn kind(&self) -> &str {
        self.kind.as_ref().map_or("", |kind| &kind.0)
    }

    /// Removes a field and returns its value.
    pub(crate) fn take(&mut self, key: &str) -> Option<Value> {
        // The last of several equal keys counts, as everywhere in JSON. So the other fields must keep their order.
        let index = self.others.iter().rposition(|(name, _)| name.0 == key)?;
        Some(self.others.remove(index).1)
    }

    /// True if there is such a field.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.others.iter().any(|(name, _)| name.0 == key)
    }

    /// All fields but the reserved ones, as one map.
    pub(crate) fn into_fields(self) -> Value {
        let own = |(key, value): (Text<'a>, Value)| (Arc::<str>::from(&*key.0), value);
        Value::map(self.others.into_iter().map(own))
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Fields<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(FieldsVisitor)
    }
}

struct FieldsVisitor;

impl<'de> Visitor<'de> for FieldsVisitor {
    type Value = Fields<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object as `body`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Fields<'de>, A::Error> {
        let mut body = Fields::default();
        while let Some(key) = map.next_key::<Text<'de>>()? {
            match &*key.0 {
                "type" => {
                    body.kind = Some(
                        map.next_value()
                            .map_err(|error| field_error("type", &error))?,
                    );
                }
                "msg_id" => {
                    body.msg_id = map
                        .next_value()
                        .map_err(|error| field_error("msg_id", &error))?;
                }
                "in_reply_to" => {
                    body.in_reply_to = map
                        .next_value()
                        .map_err(|error| field_error("in_reply_to", &error))?;
                }
                _ => body.others.push((key, map.next_value()?)),
            }
        }
        Ok(body)
    }
}

/// Looks for one integer in a map.
struct SalvageVisitor {
    key: &'static str,
}

impl<'de> Visitor<'de> for SalvageVisitor {
    type Value = Option<i64>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Option<i64>, A::Error> {
        let mut found = None;
        while let Some(key) = map.next_key::<Text<'de>>()? {
            let value: &RawValue = map.next_value()?;
            if key.0 == self.key {
                found = value.get().parse().ok();
            }
        }
        Ok(found)
    }
}

fn field_error<E: de::Error>(name: &str, error: &E) -> E {
    E::custom(format_args!("`{name}`: {error}"))
}

/// Text that borrows from the line unless it contains an escape.
#[derive(Debug)]
pub(crate) struct Text<'a>(pub(crate) Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for Text<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(TextVisitor)
    }
}

struct TextVisitor;

impl<'de> Visitor<'de> for TextVisitor {
    type Value = Text<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_borrowed_str<E: de::Error>(self, text: &'de str) -> Result<Text<'de>, E> {
        Ok(Text(Cow::Borrowed(text)))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Text<'de>, E> {
        Ok(Text(Cow::Owned(text.to_owned())))
    }
}

/// True if the text is one JSON value. Distinguishes a line that is not JSON from one that is not a message.
pub(crate) fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}
