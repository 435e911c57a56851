//! Events of sets and hashes that contain only what has changed.
//!
//! A reader [selects](Selection) a part of a collection. Its *view* is that part as a JSON object, with the size of the
//! whole collection. The first event has the view, and later ones have a [merge patch](super::merge_patch).
//!
//! An invalidation names only the key. The watch therefore reads the view again, and compares it with the one that it
//! has sent. That covers every cause of a change, such as replication or expiry, and its cost does not depend on the
//! size of the collection.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::json::{Reply, Text};
use super::merge_patch::{JsonObject, diff};
use super::problem::Problem;
use super::values::{KeyReplies, pairs};
use crate::net::resp::encode;

/// The limits on the members that a reader selects in one collection: their number, and their total length.
const MAX_MEMBERS: usize = 1000;
const MAX_MEMBER_BYTES: usize = 64_000;

/// The number of entries that a view lists. It is more than tokens can add within the default `http-max-key-size`.
const MAX_LISTED: &[u8] = b"20000";

/// The memory of one reader up to which its views are kept, in bytes. A view that is not kept is sent whole each time.
const MAX_MEMORY: usize = 8 << 20;

/// The approximate memory of a name and its value in addition to their bytes.
const ENTRY_OVERHEAD: usize = 96;

/// The part of a set or a hash that a reader follows, in addition to its size.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Selection {
    /// True for all entries, or about 20,000 of a larger collection.
    #[serde(default)]
    entries: bool,
    /// Up to 1000 members of a set or fields of a hash, which need not exist.
    #[serde(default)]
    members: Vec<String>,
}

/// An event about a selected collection.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum ViewChange {
    /// The key's `type`, `size`, `entries`, `truncated`, `members` and `sources`.
    View(JsonObject),
    /// The changes of the view since the previous event, as a JSON merge patch.
    Patch(JsonObject),
}

/// The selections of one reader, and the views that it has.
#[derive(Default)]
pub(super) struct Collections {
    selections: BTreeMap<Vec<u8>, Selection>,
    views: BTreeMap<Vec<u8>, JsonObject>,
    memory: usize,
}

impl Collections {
    /// Sets or replaces the selection of a key. The view stays, so the next event is still a patch.
    pub(super) fn select(&mut self, key: Vec<u8>, selection: Selection) {
        self.deselect(&key);
        self.memory += selection.memory();
        self.selections.insert(key, selection);
    }

    pub(super) fn deselect(&mut self, key: &[u8]) {
        if let Some(selection) = self.selections.remove(key) {
            self.memory -= selection.memory();
        }
    }

    /// Removes the view of a key, so that the next event has all of it.
    pub(super) fn take_view(&mut self, key: &[u8]) -> Option<JsonObject> {
        let view = self.views.remove(key)?;
        self.memory -= memory_of(&view);
        Some(view)
    }

    /// Records the current view of a key, and returns its event. Returns `None` if the view is unchanged.
    pub(super) fn update(&mut self, key: &[u8], view: JsonObject) -> Option<ViewChange> {
        let change = match self.take_view(key).map(|sent| diff(&sent, &view)) {
            Some(patch) if patch.is_empty() => None,
            Some(patch) => Some(ViewChange::Patch(patch)),
            None => Some(ViewChange::View(view.clone())),
        };

        let memory = self.memory + memory_of(&view);
        if memory <= MAX_MEMORY {
            self.memory = memory;
            self.views.insert(key.to_vec(), view);
        }
        change
    }

    pub(super) fn selection(&self, key: &[u8]) -> Option<&Selection> {
        self.selections.get(key)
    }

    /// Returns the approximate memory of all selections and views, in bytes.
    pub(super) const fn memory(&self) -> usize {
        self.memory
    }
}

impl Selection {
    /// Fails if the members are too many or too long.
    pub(super) fn check(&self) -> Result<(), Problem> {
        if self.members.len() <= MAX_MEMBERS && self.member_bytes() <= MAX_MEMBER_BYTES {
            return Ok(());
        }
        let detail = format!(
            "a reader may follow {MAX_MEMBERS} members of a collection, with {MAX_MEMBER_BYTES} bytes in all"
        );
        Err(Problem::new(StatusCode::BAD_REQUEST, detail, "name fewer"))
    }

    /// Returns the commands that read the size, the entries and the members of a key. Other types than sets and
    /// hashes need none.
    pub(super) fn commands(&self, r#type: &[u8], key: &[u8]) -> Vec<Vec<u8>> {
        let (count, list, look_up) = match r#type {
            b"set" => ("SCARD", "SSCAN", "SMISMEMBER"),
            b"hash" => ("HLEN", "HSCAN", "HMGET"),
            _ => return Vec::new(),
        };

        let mut commands = vec![encode(&[count.as_bytes(), key])];
        if self.entries {
            commands.push(encode(&[list.as_bytes(), key, b"0", b"COUNT", MAX_LISTED]));
        }
        if !self.members.is_empty() {
            let mut args = vec![look_up.as_bytes(), key];
            args.extend(self.members.iter().map(String::as_bytes));
            commands.push(encode(&args));
        }
        commands
    }

    /// Returns the view in the replies to [`Self::commands`], or `None` if one of them is an error.
    pub(super) fn view(&self, read: KeyReplies) -> Option<JsonObject> {
        if read.has_error() {
            return None;
        }

        let mut replies = read.replies.into_iter();
        let size = match replies.next() {
            Some(Reply::Integer(size)) => usize::try_from(size).ok()?,
            _ => 0,
        };

        let page = if self.entries { replies.next() } else { None };
        let entries = page.map_or_else(Vec::new, |page| entries_in(&read.r#type.0, page));
        let is_truncated = entries.len() < size;
        let entries = entries
            .into_iter()
            .filter_map(|(name, value)| Some((String::from_utf8(name.0).ok()?, value?)));

        let mut found = replies.flat_map(Reply::parts);
        let members = self.members.iter().map(|name| {
            let value = found.next().and_then(member_value);
            (name.clone(), value.unwrap_or(Value::Bool(false)))
        });

        let view = [
            ("type", json!(read.r#type)),
            ("size", size.into()),
            ("entries", entries.collect()),
            ("truncated", is_truncated.into()),
            ("members", members.collect()),
            ("sources", json!(read.positions)),
        ];
        Some(
            view.into_iter()
                .map(|(name, value)| (name.to_owned(), value))
                .collect(),
        )
    }

    fn member_bytes(&self) -> usize {
        self.members.iter().map(String::len).sum()
    }

    fn memory(&self) -> usize {
        self.member_bytes() + ENTRY_OVERHEAD * self.members.len()
    }
}

/// Returns the entries in the reply of `SSCAN` or `HSCAN`, with values as from [`member_value`].
fn entries_in(r#type: &[u8], page: Reply) -> Vec<(Text, Option<Value>)> {
    let found = page.parts().pop().map(Reply::parts).unwrap_or_default();
    if r#type == b"hash" {
        let fields = pairs(found).0.into_iter();
        fields
            .map(|(name, value)| (name, member_value(Reply::Text(value))))
            .collect()
    } else {
        let names = found.into_iter().filter_map(Reply::text);
        names.map(|name| (name, Some(Value::Bool(true)))).collect()
    }
}

/// Returns `true` for a member of a set, and the value for a field of a hash. Returns `None` if it is missing or is
/// not UTF-8.
fn member_value(reply: Reply) -> Option<Value> {
    match reply {
        Reply::Integer(1) => Some(Value::Bool(true)),
        Reply::Text(text) => String::from_utf8(text.0).ok().map(Value::String),
        _ => None,
    }
}

fn memory_of(object: &JsonObject) -> usize {
    let of_value = |value: &Value| match value {
        Value::Object(inner) => memory_of(inner),
        Value::String(text) => text.len(),
        _ => 0,
    };
    object
        .iter()
        .map(|(name, value)| ENTRY_OVERHEAD + name.len() + of_value(value))
        .sum()
}
