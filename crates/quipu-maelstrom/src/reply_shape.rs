//! The documented shapes of replies: type, fields, and the content of each field.
//!
//! Each reply has one match arm in [`ReplyShape::schema`], one in [`parts`] for encoding, and one in
//! [`ReplyShape::decode`] for decoding.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use quipu_node::{Answer, Change, ChangeKind, LogReply, MicroKind, MicroOperation, Reply, Value};

use crate::codes::code_of;
use crate::logs;
use crate::reply::is_reserved;

/// The shape that the reply to a request must have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplyShape {
    /// `init_ok`, the only reply whose other keys are not checked.
    Init,
    /// `echo_ok` with `echo`.
    Echo,
    /// `generate_ok` with `id`.
    Generate,
    /// `topology_ok`.
    Topology,
    /// `broadcast_ok`.
    Broadcast,
    /// `add_ok`.
    Add,
    /// The answer to a change of a set with removal, a register or a cart: with the lists `added` and `removed`.
    Changed(ChangeKind),
    /// `insert_ok` with the characters `after` and `before`.
    Insert,
    /// `delete_ok` with `text`.
    Delete,
    /// `read_ok` with an integer `value`.
    ReadCounter,
    /// `read_ok` with a list `messages`.
    ReadMessages,
    /// `read_ok` with a list `value`.
    ReadElements,
    /// `read_ok` with a list `values` and a `context`.
    ReadSiblings,
    /// `read_ok` with `text`.
    ReadText,
    /// `read_ok` with an object `lines` from products to quantities.
    ReadLines,
    /// `read_ok` with the `value` of a register.
    ReadKey,
    /// `write_ok`.
    WriteKey,
    /// `cas_ok`.
    SwapKey,
    /// `txn_ok` with `txn`: the operations of a transaction over lists.
    TransactLists,
    /// `txn_ok` with `txn`: the operations of a transaction over registers.
    TransactRegisters,
    /// `ts_ok` with an integer `ts`.
    Timestamp,
    /// `send_ok` with an integer `offset`.
    Send,
    /// `poll_ok` with an object `msgs` from keys to lists of pairs: offset and message.
    Poll,
    /// `commit_offsets_ok`.
    CommitOffsets,
    /// `list_committed_offsets_ok` with an object `offsets` from keys to offsets.
    ListCommittedOffsets,
}

/// A field's name and its allowed content.
type Field = (&'static str, Content);

impl ReplyShape {
    /// The type of the reply, and all its fields.
    const fn schema(self) -> (&'static str, &'static [Field]) {
        match self {
            Self::Init => ("init_ok", &[]),
            Self::Echo => ("echo_ok", &[("echo", Content::Anything)]),
            Self::Generate => ("generate_ok", &[("id", Content::Anything)]),
            Self::Topology => ("topology_ok", &[]),
            Self::Broadcast => ("broadcast_ok", &[]),
            Self::Add => ("add_ok", &[]),
            Self::Changed(change) => (
                change.reply(),
                &[("added", Content::Names), ("removed", Content::Names)],
            ),
            Self::Insert => (
                "insert_ok",
                &[
                    ("after", Content::Character),
                    ("before", Content::Character),
                ],
            ),
            Self::Delete => ("delete_ok", &[("text", Content::Text)]),
            Self::ReadCounter => ("read_ok", &[("value", Content::Integer)]),
            Self::ReadMessages => ("read_ok", &[("messages", Content::List)]),
            Self::ReadElements => ("read_ok", &[("value", Content::List)]),
            Self::ReadSiblings => (
                "read_ok",
                &[("values", Content::List), ("context", Content::Anything)],
            ),
            Self::ReadText => ("read_ok", &[("text", Content::Text)]),
            Self::ReadLines => ("read_ok", &[("lines", Content::Quantities)]),
            Self::ReadKey => ("read_ok", &[("value", Content::Anything)]),
            Self::WriteKey => ("write_ok", &[]),
            Self::SwapKey => ("cas_ok", &[]),
            Self::TransactLists => ("txn_ok", &[("txn", Content::OnLists)]),
            Self::TransactRegisters => ("txn_ok", &[("txn", Content::OnRegisters)]),
            Self::Timestamp => ("ts_ok", &[("ts", Content::Integer)]),
            Self::Send => ("send_ok", &[("offset", Content::Integer)]),
            Self::Poll => ("poll_ok", &[("msgs", Content::Messages)]),
            Self::CommitOffsets => ("commit_offsets_ok", &[]),
            Self::ListCommittedOffsets => (
                "list_committed_offsets_ok",
                &[("offsets", Content::Offsets)],
            ),
        }
    }

    pub(crate) const fn kind(self) -> &'static str {
        self.schema().0
    }

    pub(crate) const fn fields(self) -> &'static [Field] {
        self.schema().1
    }

    /// Builds a reply of this shape from the value of its only field, or from a map of its fields. Returns `None` if
    /// the content does not match the shape, and for [`ReplyShape::Init`].
    ///
    /// It is the reverse of [`reply_fields`], for reading recorded histories.
    pub fn of_content(self, content: &Value) -> Option<Reply> {
        match self.fields() {
            [] => self.decode(&[]),
            [(_, allowed)] if allowed.fits(content) => self.decode(&[content]),
            [_] => None,
            fields => {
                let values: Option<Vec<_>> =
                    fields.iter().map(|(name, _)| content.get(name)).collect();
                self.decode(&values?)
            }
        }
    }

    /// Builds a reply from the values of its fields, in the order of the schema. Returns `None` if a value cannot
    /// be converted, and for [`ReplyShape::Init`]. It accepts some values of the wrong type, so callers check them with
    /// `Content::fits`.
    pub(crate) fn decode(self, values: &[&Value]) -> Option<Reply> {
        Some(match (self, values) {
            (Self::Echo, [payload]) => Reply::Echo((*payload).clone()),
            (Self::Generate, [id]) => Reply::Id((*id).clone()),
            (Self::Topology, []) => Reply::TopologyOk,
            (Self::Broadcast, []) => Reply::BroadcastOk,
            (Self::Add, []) => Reply::AddOk,
            (Self::Changed(kind), [added, removed]) => Reply::Changed(Change {
                kind,
                added: names(added)?,
                removed: names(removed)?,
            }),
            (Self::Insert, [after, before]) => Reply::Inserted {
                after: character(after)?,
                before: character(before)?,
            },
            (Self::Delete, [text]) => Reply::Deleted(shared_text(text)?),
            (Self::ReadCounter, [value]) => Reply::Counter(value.as_int()?),
            (Self::ReadMessages, [messages]) => Reply::Messages(list(messages)?),
            (Self::ReadElements, [elements]) => Reply::Elements(list(elements)?),
            (Self::ReadSiblings, [values, context]) => Reply::Siblings {
                values: list(values)?,
                context: (*context).clone(),
            },
            (Self::ReadText, [text]) => Reply::Text(shared_text(text)?),
            (Self::ReadLines, [lines]) => Reply::Lines(Arc::new(quantities(lines)?)),
            (Self::ReadKey, [value]) => Reply::Kv(Answer::Value((*value).clone())),
            (Self::WriteKey, []) => Reply::Kv(Answer::Written),
            (Self::SwapKey, []) => Reply::Kv(Answer::Swapped),
            (Self::TransactLists | Self::TransactRegisters, [operations]) => {
                Reply::Transacted(MicroOperation::from_value(operations)?)
            }
            (Self::Timestamp, [ts]) => Reply::Kv(Answer::Timestamp(ts.as_int()?.try_into().ok()?)),
            (Self::Send, [offset]) => match u64::try_from(offset.as_int()?) {
                Ok(offset) => Reply::Log(LogReply::Sent(offset)),
                Err(_) => self.custom(values),
            },
            (Self::Poll, [messages]) => match logs::parse_messages(messages) {
                Some(messages) => Reply::Log(LogReply::Polled(messages)),
                None => self.custom(values),
            },
            (Self::CommitOffsets, []) => Reply::Log(LogReply::OffsetsCommitted),
            (Self::ListCommittedOffsets, [offsets]) if !logs::offsets_are_in_range(offsets) => {
                self.custom(values)
            }
            (Self::ListCommittedOffsets, [offsets]) => {
                Reply::Log(LogReply::CommittedOffsets(logs::parse_offsets(offsets)?))
            }
            _ => return None,
        })
    }

    /// Builds a [`Reply::Custom`], for offsets that [`LogReply`] cannot hold.
    fn custom(self, values: &[&Value]) -> Reply {
        let fields = self
            .fields()
            .iter()
            .zip(values)
            .map(|((name, _), value)| (*name, (*value).clone()));
        Reply::Custom {
            kind: self.kind().into(),
            fields: Value::map(fields),
        }
    }
}

/// The type of a reply, and its fields with their values.
pub(crate) fn parts(reply: &Reply) -> (&str, Vec<(&str, Value)>) {
    let texts = |texts: &[Arc<str>]| Value::List(texts.iter().cloned().map(Value::Text).collect());
    let character =
        |one: &Option<char>| one.map_or(Value::Null, |one| Value::text(one.to_string()));

    let (shape, values) = match reply {
        Reply::Echo(payload) => (ReplyShape::Echo, vec![payload.clone()]),
        Reply::Id(id) => (ReplyShape::Generate, vec![id.clone()]),
        Reply::TopologyOk => (ReplyShape::Topology, vec![]),
        Reply::BroadcastOk => (ReplyShape::Broadcast, vec![]),
        Reply::AddOk => (ReplyShape::Add, vec![]),
        Reply::Changed(Change {
            kind,
            added,
            removed,
        }) => (
            ReplyShape::Changed(*kind),
            vec![texts(added), texts(removed)],
        ),
        Reply::Inserted { after, before } => (
            ReplyShape::Insert,
            vec![character(after), character(before)],
        ),
        Reply::Deleted(text) => (ReplyShape::Delete, vec![Value::Text(Arc::clone(text))]),
        Reply::Counter(value) => (ReplyShape::ReadCounter, vec![Value::Int(*value)]),
        Reply::Messages(items) => (
            ReplyShape::ReadMessages,
            vec![Value::List(Arc::clone(items))],
        ),
        Reply::Elements(items) => (
            ReplyShape::ReadElements,
            vec![Value::List(Arc::clone(items))],
        ),
        Reply::Siblings { values, context } => (
            ReplyShape::ReadSiblings,
            vec![Value::List(Arc::clone(values)), context.clone()],
        ),
        Reply::Text(text) => (ReplyShape::ReadText, vec![Value::Text(Arc::clone(text))]),
        Reply::Lines(lines) => {
            let lines = lines
                .iter()
                .map(|(product, quantity)| (Arc::clone(product), (*quantity).into()));
            (ReplyShape::ReadLines, vec![Value::map(lines)])
        }
        Reply::Kv(Answer::Value(value)) => (ReplyShape::ReadKey, vec![value.clone()]),
        Reply::Kv(Answer::Written) => (ReplyShape::WriteKey, vec![]),
        Reply::Kv(Answer::Swapped) => (ReplyShape::SwapKey, vec![]),
        Reply::Kv(Answer::Timestamp(ts)) => (ReplyShape::Timestamp, vec![(*ts).into()]),
        Reply::Log(reply) => logs::reply_parts(reply),
        // Both transaction shapes have the same type and field, so either serves for encoding.
        Reply::Transacted(results) => (
            ReplyShape::TransactRegisters,
            vec![MicroOperation::to_value(results)],
        ),
        Reply::Custom { kind, fields } => {
            let Value::Map(fields) = fields else {
                return (kind, vec![]);
            };
            let own = fields.iter().filter(|(key, _)| !is_reserved(key));
            let fields = own.map(|(key, value)| (&**key, value.clone())).collect();
            return (kind, fields);
        }
        Reply::Error { kind, text } => {
            let fields = vec![
                ("code", code_of(*kind).into()),
                ("text", Value::Text(Arc::clone(text))),
            ];
            return ("error", fields);
        }
    };

    let (kind, fields) = shape.schema();
    let names = fields.iter().map(|(name, _)| *name);
    (kind, names.zip(values).collect())
}

/// The fields of a reply, without `type`, `msg_id` and `in_reply_to`.
pub fn reply_fields(reply: &Reply) -> Vec<(&str, Value)> {
    parts(reply).1
}

impl fmt::Display for ReplyShape {
    /// The body as in documentation: `{type: "read_ok", value: integer}`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{type: \"{}\"", self.kind())?;
        for (field, content) in self.fields() {
            write!(f, ", {field}: {content}")?;
        }
        f.write_str("}")
    }
}

/// The content that a documented field may have.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Content {
    Anything,
    Integer,
    Text,
    Character,
    List,
    Names,
    Quantities,
    Messages,
    Offsets,
    OnLists,
    OnRegisters,
}

impl Content {
    /// True if a field of this kind may hold the value.
    pub(crate) fn fits(self, value: &Value) -> bool {
        match self {
            Self::Anything => true,
            Self::Integer => value.as_int().is_some(),
            Self::Text => value.as_text().is_some(),
            Self::Character => character(value).is_some(),
            Self::List => list(value).is_some(),
            Self::Names => names(value).is_some(),
            Self::Quantities => quantities(value).is_some(),
            Self::Messages => logs::is_poll_result(value),
            Self::Offsets => logs::parse_offsets(value).is_some(),
            Self::OnLists => has_operations(value, MicroKind::Append),
            Self::OnRegisters => has_operations(value, MicroKind::Write),
        }
    }
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Anything => "any value",
            Self::Integer => "integer",
            Self::Text => "string",
            Self::Character => "string of one character, or null",
            Self::List => "list",
            Self::Names => "list of strings",
            Self::Quantities => "object from products to quantities",
            Self::Messages => "object from keys to lists of [offset, message]",
            Self::Offsets => "object from keys to offsets",
            Self::OnLists => "list of [\"r\", key, list] and [\"append\", key, element]",
            Self::OnRegisters => "list of [\"r\", key, value] and [\"w\", key, value]",
        })
    }
}

/// Parses a string of one character, or null as `Some(None)`. Returns `None` for any other value.
#[expect(
    clippy::option_option,
    reason = "a field may hold null, or be of the wrong type"
)]
fn character(value: &Value) -> Option<Option<char>> {
    if *value == Value::Null {
        return Some(None);
    }
    let mut characters = value.as_text()?.chars();
    let one = characters.next()?;
    characters.next().is_none().then_some(Some(one))
}

/// The items of a list. Null counts as the empty list, as in Maelstrom.
pub(crate) fn list(value: &Value) -> Option<Arc<[Value]>> {
    match value {
        Value::Null => Some(Arc::from([])),
        Value::List(items) => Some(Arc::clone(items)),
        _ => None,
    }
}

/// Parses a list of strings.
fn names(value: &Value) -> Option<Arc<[Arc<str>]>> {
    match value {
        Value::List(items) => items.iter().map(shared_text).collect(),
        _ => None,
    }
}

fn shared_text(value: &Value) -> Option<Arc<str>> {
    match value {
        Value::Text(text) => Some(Arc::clone(text)),
        _ => None,
    }
}

/// Returns true for a transaction whose operations are reads or of the kind `change`. If `change` is an append, each
/// read must return a list or null.
fn has_operations(value: &Value, change: MicroKind) -> bool {
    let fits = |operation: &MicroOperation| match operation.kind {
        MicroKind::Read => change == MicroKind::Write || list(&operation.value).is_some(),
        kind => kind == change,
    };
    MicroOperation::from_value(value).is_some_and(|operations| operations.iter().all(fits))
}

/// Parses an object from products to quantities.
fn quantities(value: &Value) -> Option<BTreeMap<Arc<str>, u64>> {
    let Value::Map(lines) = value else {
        return None;
    };

    let mut quantities = BTreeMap::new();
    for (product, quantity) in lines.iter() {
        quantities.insert(Arc::clone(product), u64::try_from(quantity.as_int()?).ok()?);
    }
    Some(quantities)
}
