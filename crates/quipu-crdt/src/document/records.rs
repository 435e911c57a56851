//! Keeps a record apart from the one that it replaces. A *record* is an object with an id.
//!
//! An edit is stored at its path. If Alice replaces `{id: 1}` by `{id: 2}` while Bob adds a field to the first, both
//! would write to one map of fields. So a record that may have had a predecessor stores its fields under its id:
//!
//! ```text
//! assignments   Record("2")
//! fields        note: "paid"          Bob's edit, which no assignment shows
//! records       "2" → id: 2           Alice's record, and all later edits of it
//! ```
//!
//! All other objects use the node's own fields, which makes their deltas smaller.

use alloc::string::{String, ToString};

use super::annotation::Flag;
use super::digest::{Numbers, digest};
use super::node::{Assignment, Node, update_child};
use super::{Json, Outcome};
use crate::{OrMap, Writer};

/// The fields that identify a record.
const ID_FIELDS: [&str; 3] = ["id", "_id", "uuid"];

pub(super) type Fields = OrMap<String, Node>;

/// A location whose earlier content must not show in a new value, even if somebody still edits it.
#[derive(Clone, Copy)]
pub(super) struct Replaced<'a> {
    /// `None` for an item of a list.
    pub(super) key: Option<&'a str>,
    pub(super) old: Option<&'a Node>,
}

impl<'a> Replaced<'a> {
    /// The id under which `new` stores its fields here, or `None` if no other record can have used the node's own.
    #[inline]
    pub(super) fn record_for(self, new: &Json) -> Option<String> {
        let (id_field, id) = id_of(new)?;
        let id = to_key(id);

        let Some(old) = self.old.filter(|old| old.is_object()) else {
            return (self.key != Some(&id)).then_some(id);
        };
        match old.id(id_field) {
            Some(old_id) if to_key(&old_id) == id => old.record().map(String::from),
            Some(_) => Some(id),
            // An object without an id has the flag if it has replaced a record.
            None => old.has_flag(Flag::Whole).then_some(id),
        }
    }

    /// The location of a field of the new value, which is stored under `record`.
    #[inline]
    pub(super) fn field(self, record: Option<&str>, key: &'a str) -> Self {
        Self {
            key: Some(key),
            old: self.old.and_then(|old| old.stored_field(record, key)),
        }
    }
}

impl Node {
    /// The id under which the preferred object stores its fields. Paths lead into that object.
    #[inline]
    pub(super) fn record(&self) -> Option<&str> {
        self.assigned().find_map(|(_, value)| value.record())?;

        let mut alternatives = self.alternatives().into_iter();
        alternatives.find(|value| value.is_object())?.record()
    }

    /// The fields under a record's id, or the node's own. They include the hidden ones.
    #[inline]
    pub(super) fn stored_fields(&self, record: Option<&str>) -> Option<&Fields> {
        let (fields, .., records) = self.inner.as_deref()?;
        match record {
            Some(id) => records.get(id)?.stored_fields(None),
            None => Some(fields),
        }
    }

    #[inline]
    pub(super) fn stored_field(&self, record: Option<&str>, key: &str) -> Option<&Self> {
        self.stored_fields(record)?.get(key)
    }

    /// Gives a new node its fields, under a record's id or as its own.
    #[inline]
    pub(super) fn init_fields(&mut self, record: Option<&str>, new: Fields) {
        self.with_inner(|(fields, .., records)| match record {
            Some(id) => records.insert_new(id.into(), Self::of_fields(new)),
            None => *fields = new,
        });
    }

    /// A node with nothing but fields, as it is stored under a record's id.
    #[inline]
    pub(super) fn of_fields(fields: Fields) -> Self {
        let mut node = Self::default();
        node.init_fields(None, fields);
        node
    }

    /// Applies `change` to the fields of the preferred object.
    #[inline]
    pub(super) fn update_fields(
        &mut self,
        writer: &mut Writer<'_>,
        change: &mut dyn FnMut(&mut Fields, &mut Writer<'_>) -> Outcome,
    ) -> Outcome {
        let record = self.record().map(String::from);
        self.with_inner(|(fields, .., records)| match record {
            Some(id) => update_child(records, writer, id, &mut |node, writer| {
                node.update_fields(writer, change)
            }),
            None => change(fields, writer),
        })
    }

    /// True if this node and `new` are both records, and their ids differ.
    #[inline]
    pub(super) fn has_another_id(&self, new: &Json, numbers: Numbers) -> bool {
        id_of(new).is_some_and(|(id_field, new)| {
            self.id(id_field)
                .is_some_and(|old| digest(&old, numbers) != digest(new, numbers))
        })
    }

    #[inline]
    fn id(&self, id_field: &str) -> Option<Json> {
        Some(self.field(id_field)?.value().resolved()).filter(|id| *id != Json::Null)
    }
}

impl Assignment {
    /// The id under which this object stores its fields.
    #[inline]
    pub(super) fn record(&self) -> Option<&str> {
        match self {
            Self::Record(id) => Some(id),
            _ => None,
        }
    }
}

/// The name and the value of a record's id field. Null is no id.
#[inline]
pub(super) fn id_of(item: &Json) -> Option<(&'static str, &Json)> {
    let Json::Object(fields) = item else {
        return None;
    };
    let mut ids = ID_FIELDS
        .iter()
        .filter_map(|key| Some((*key, fields.get(*key)?)));
    ids.find(|(_, id)| **id != Json::Null)
}

/// An id as the key of a map. It is part of the encoding.
#[inline]
fn to_key(id: &Json) -> String {
    match id {
        Json::Text(text) => text.clone(),
        Json::Int(number) => number.to_string(),
        other => digest(other, Numbers::Typed).to_string(),
    }
}
