//! The value of a key as an event, with the positions of the reader's sources.
//!
//! The *reader* is the client that receives the events. The *position* of a source is the number of its last command
//! that has run.

use std::rc::Rc;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};

use super::caller::HttpClient;
use super::data_types::entries;
use super::json::{Object, Reply, Text, read_replies};
use super::source_part::position_in;
use super::sources::{inherits_positions, key_of, slot_suffix};
use super::states::value_of;
use crate::client::proxy::is_unavailable;
use crate::net::resp::encode;

/// The number of entries of a large value that an event shows. For hashes and sets it is only the `COUNT` of a scan.
pub(super) const MAX_ENTRIES: usize = 1000;

/// The content of an event: a key with its present value.
#[derive(Serialize, JsonSchema)]
pub(super) struct Event {
    key: Text,
    /// `string` (also for counters), `hash`, `set`, `zset` (a leaderboard), `list`, `state`, another type, or
    /// `none` for a missing key.
    r#type: Text,
    /// The value, or about 1000 entries of a larger one. Null for a missing key, and for types that JSON
    /// cannot represent.
    value: Value,
    /// Present if the value has more entries than the event.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
    /// For each source of the request, the number of its last command that the value includes.
    #[serde(skip_serializing_if = "Option::is_none")]
    sources: Option<Object<u64>>,
}

impl Event {
    /// Converts the reply to a [`read_command`] with the same `top`.
    pub(super) fn new(key: Vec<u8>, mut read: KeyReplies, top: usize) -> Self {
        let reply = read.replies.pop().unwrap_or(Reply::Null);
        let (value, truncated) = value_in(&read.r#type.0, reply, top);
        Self {
            key: Text(key),
            r#type: read.r#type,
            value,
            truncated,
            sources: (!read.positions.0.is_empty()).then_some(read.positions),
        }
    }
}

/// The replies to the commands that have read a key, and the positions of the sources at that time.
pub(super) struct KeyReplies {
    pub(super) r#type: Text,
    pub(super) replies: Vec<Reply>,
    pub(super) positions: Object<u64>,
}

impl KeyReplies {
    pub(super) fn has_error(&self) -> bool {
        self.replies
            .iter()
            .any(|reply| matches!(reply, Reply::Error(_)))
    }
}

/// The result of reading a key.
pub(super) enum Reading {
    Complete(KeyReplies),
    /// A source's position has changed during the read, or could not be read. The value may or may not include the
    /// source's latest commands, so the key must be read again.
    Torn,
    /// The user may not read the key.
    Denied,
}

/// The key's server cannot answer now. An invalidation signals when to read the key again.
pub(super) struct KeyUnavailable;

/// Reads a key between two reads of the sources. A batch changes its source and its keys atomically, so the
/// value matches the positions if both reads agree. On a sharded server, they are those in the key's slot.
///
/// `commands` returns the encoded commands for the key's type.
pub(super) async fn read_key(
    caller: &mut HttpClient,
    key: &[u8],
    sources: &[String],
    commands: impl FnOnce(&[u8]) -> Vec<Vec<u8>>,
) -> Result<Reading, KeyUnavailable> {
    let suffix = slot_suffix(&caller.server.borrow(), key);
    let inherits = inherits_positions(&caller.server.borrow());
    let suffixes: &[&str] = if inherits { &["", &suffix] } else { &[&suffix] };
    let keys = sources
        .iter()
        .flat_map(|source| suffixes.iter().map(|suffix| key_of(source) + suffix));
    let positions: Vec<u8> = keys.flat_map(|key| encode(&["GET", &key])).collect();

    let input = [&positions[..], &encode(&[b"TYPE", key])].concat();
    let mut before = read_replies(&caller.run(input).await);
    if before.last().is_some_and(Reply::is_unavailable) {
        return Err(KeyUnavailable);
    }
    let Some(r#type) = before.pop().and_then(Reply::text) else {
        return Ok(Reading::Denied);
    };

    let commands = commands(&r#type.0);
    let mut replies = read_replies(&caller.run([commands.concat(), positions].concat()).await);
    let after = replies.split_off(commands.len().min(replies.len()));
    if replies.iter().any(Reply::is_unavailable) {
        return Err(KeyUnavailable);
    }
    if before.iter().any(Reply::is_unavailable) {
        return Ok(Reading::Torn);
    }

    let has_moved = before != after && !sources.is_empty();
    let names = sources
        .iter()
        .map(|source| Text(source.clone().into_bytes()));
    let latest = |replies: &[Reply]| replies.iter().cloned().map(position_in).fold(0, u64::max);
    let read = KeyReplies {
        r#type,
        replies,
        positions: Object(
            names
                .zip(before.chunks(suffixes.len()).map(latest))
                .collect(),
        ),
    };
    if has_moved && !read.has_error() {
        return Ok(Reading::Torn);
    }
    Ok(Reading::Complete(read))
}

/// Reads the value of a key for a reader without sources, and returns its encoded event. Returns `None` if the user may
/// not read the key.
pub(super) async fn read_event(
    caller: &mut HttpClient,
    key: &[u8],
    top: usize,
) -> Result<Option<Rc<str>>, KeyUnavailable> {
    let r#type = caller.call(&[b"TYPE", key]).await;
    if r#type.is_unavailable() {
        return Err(KeyUnavailable);
    }
    let Some(r#type) = r#type.text() else {
        return Ok(None);
    };

    let command = read_command(&r#type.0, key, top).unwrap_or_default();
    let reply = caller.run(command.clone()).await;
    if reply.strip_prefix(b"-").is_some_and(is_unavailable) {
        return Err(KeyUnavailable);
    }

    let encode = |reply: &[u8]| {
        let read = KeyReplies {
            r#type,
            replies: read_replies(reply),
            positions: Object::default(),
        };
        json!(Event::new(key.to_vec(), read, top)).to_string()
    };
    let cache = &mut caller.server.borrow_mut().event_cache;
    Ok(Some(cache.get_or_encode(&command, reply, encode)))
}

/// Returns the command that reads a key of a type, or `None` if events cannot show that type. Of a sorted set, it reads
/// the `top` members. For lists and sorted sets it requests one extra entry, which reveals truncation.
pub(super) fn read_command(r#type: &[u8], key: &[u8], top: usize) -> Option<Vec<u8>> {
    let count = max_entries(r#type, top).to_string();
    let count = count.as_bytes();
    let args: &[&[u8]] = match r#type {
        b"string" => &[b"GET", key],
        b"hash" => &[b"HSCAN", key, b"0", b"COUNT", count],
        b"set" => &[b"SSCAN", key, b"0", b"COUNT", count],
        b"zset" => &[b"ZREVRANGE", key, b"0", count, b"WITHSCORES"],
        b"list" => &[b"LRANGE", key, b"0", count],
        b"state" => &[b"QUIPU.STATE", b"GET", key],
        _ => return None,
    };
    Some(encode(args))
}

/// Returns the value in the reply of a [`read_command`], and true if it is truncated.
fn value_in(r#type: &[u8], reply: Reply, top: usize) -> (Value, bool) {
    match (r#type, reply) {
        (b"zset" | b"list", Reply::List(mut all)) => {
            let is_truncated = all.len() > max_entries(r#type, top);
            all.truncate(max_entries(r#type, top));
            let value = if r#type == b"zset" {
                json!(entries(Reply::List(all)))
            } else {
                json!(all)
            };
            (value, is_truncated)
        }
        (b"hash" | b"set", Reply::List(mut scanned)) => {
            let found = scanned.pop().map(Reply::parts).unwrap_or_default();
            let is_truncated = scanned
                .pop()
                .and_then(Reply::text)
                .is_some_and(|cursor| cursor.0 != b"0");
            let value = if r#type == b"hash" {
                json!(pairs(found))
            } else {
                json!(found)
            };
            (value, is_truncated)
        }
        (b"state", Reply::Text(json)) => (value_of(&json.0), false),
        (_, reply) => (json!(reply), false),
    }
}

fn max_entries(r#type: &[u8], top: usize) -> usize {
    if r#type == b"zset" { top } else { MAX_ENTRIES }
}

/// Returns the fields in the reply of `HSCAN`.
pub(super) fn pairs(found: Vec<Reply>) -> Object<Text> {
    let mut parts = found.into_iter().filter_map(Reply::text);
    Object(std::iter::from_fn(|| Some((parts.next()?, parts.next()?))).collect())
}
