//! `/v1/events`: the values of keys, and each change (server-sent events).
//!
//! Only the names of changed keys wait for a slow reader. Their values are read when they can be sent, so a
//! reader that lags misses intermediate values and no final one.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::{Method, StatusCode};
use futures_util::stream::poll_fn;
use quipu_store::ordered;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::time::sleep;

use super::caller::HttpClient;
use super::data_types::entries;
use super::endpoint::{Answer, Endpoint, HttpCall};
use super::json::{Object, Reply, Text, read_replies};
use super::problem::Problem;
use crate::net::resp::encode;
use crate::pubsub::tracking::{Scope, TrackingMode};
use crate::registry::{Buffer, Push};

/// Maximum bytes of names that wait for a reader. Beyond it, the stream ends, and the reader begins anew.
const MAX_BACKLOG: usize = 8 << 20;

/// Bytes that a waiting name takes beside its length.
const KEY_OVERHEAD: usize = 64;

/// Time from the last event to a keepalive comment. Many proxies close a silent connection after a minute.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// Maximum number of entries of a large value that an event shows.
const MAX_ENTRIES: &[u8] = b"1000";
const LAST_ENTRY: &[u8] = b"999";

/// The keys to follow.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Keys {
    /// A key. Can be repeated.
    #[serde(default, deserialize_with = "one_or_several")]
    #[schemars(with = "Vec<String>")]
    key: Vec<Text>,
    /// The beginning of keys. Can be repeated.
    #[serde(default, deserialize_with = "one_or_several")]
    #[schemars(with = "Vec<String>")]
    prefix: Vec<Text>,
}

fn one_or_several<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Text>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Form {
        Several(Vec<Text>),
        One(Text),
    }
    Ok(match Form::deserialize(deserializer)? {
        Form::Several(texts) => texts,
        Form::One(text) => vec![text],
    })
}

/// The content of an event: a key with its present value.
#[derive(Serialize, JsonSchema)]
pub(super) struct Event {
    key: Text,
    /// `string` (also for counters), `hash`, `set`, `zset` (a leaderboard), `list`, another type, or `none`
    /// for a missing key.
    r#type: Text,
    /// The value, or about 1000 entries of a larger one. Null for a missing key, and for types without a form
    /// in JSON.
    value: Value,
}

/// A stream of events.
pub(super) struct EventStream(Receiver<Bytes>);

impl Answer for EventStream {
    const MEDIA: &'static str = "text/event-stream";
    type Content = Event;

    fn body(mut self) -> Body {
        Body::from_stream(poll_fn(move |cx| self.0.poll_recv(cx).map(|event| event.map(Ok::<_, Infallible>))))
    }
}

pub(super) fn endpoint() -> Endpoint {
    let about =
        "Watch keys with server-sent events: first their current values, then each change at any site.";
    Endpoint::new(Method::GET, "/v1/events", about, begin)
}

async fn begin(call: HttpCall, Keys { key, prefix }: Keys) -> Result<EventStream, Problem> {
    if key.is_empty() && prefix.is_empty() {
        let cure = "add `?key=KEY` or `?prefix=PREFIX`";
        return Err(Problem::new(StatusCode::BAD_REQUEST, "no keys are named", cure));
    }
    // A user may lack the permission.
    for key in &key {
        call.run(&[b"TYPE", &key.0]).await?;
    }
    if !prefix.is_empty() {
        call.run(&[b"SCAN", b"0", b"COUNT", b"1"]).await?;
    }
    let bytes = |texts: Vec<Text>| ordered::collect(texts.into_iter().map(|text| text.0));
    let (events, stream) = mpsc::channel(1);
    let watch = Watch { keys: bytes(key), prefixes: bytes(prefix), events };
    drop(call.caller.submit(async |caller| watch.follow(caller).await).await);
    Ok(EventStream(stream))
}

/// The keys that a reader follows, and the channel to it.
struct Watch {
    keys: BTreeSet<Vec<u8>>,
    prefixes: BTreeSet<Vec<u8>>,
    events: Sender<Bytes>,
}

/// Work that waits for the reader.
struct Unsent {
    keys: BTreeSet<Vec<u8>>,
    /// Bytes that the names of the keys take.
    size: usize,
    /// The patterns and cursors of the scans for existing keys.
    scans: Vec<(Vec<u8>, Text)>,
}

impl Unsent {
    fn add(&mut self, key: Vec<u8>) {
        let size = KEY_OVERHEAD + key.len();
        if self.keys.insert(key) {
            self.size += size;
        }
    }

    fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.scans.is_empty()
    }

    /// Returns the next key, if one is known.
    async fn next(&mut self, caller: &mut HttpClient) -> Option<Vec<u8>> {
        if self.keys.is_empty()
            && let Some((pattern, cursor)) = self.scans.pop()
        {
            let found = call(caller, &[b"SCAN", &cursor.0, b"MATCH", &pattern, b"COUNT", MAX_ENTRIES]).await;
            if let [Reply::Text(cursor), keys] = &mut found.parts()[..] {
                if cursor.0 != b"0" {
                    self.scans.push((pattern, std::mem::take(cursor)));
                }
                let keys = std::mem::replace(keys, Reply::Null).parts();
                keys.into_iter().filter_map(Reply::text).for_each(|key| self.add(key.0));
            }
        }
        let key = self.keys.pop_first()?;
        self.size -= KEY_OVERHEAD + key.len();
        Some(key)
    }
}

impl Watch {
    /// Sends events until the reader has gone, or lags too much.
    async fn follow(self, caller: &mut HttpClient) {
        // The session would mix the messages into replies.
        let mut messages = caller.session.replace_messages(mpsc::unbounded_channel().1);
        // A reader sees what this site has, even if another one decides about the key.
        caller.session.set_reads_here(true);

        let scope = Scope::Prefixes(self.keys.union(&self.prefixes).cloned().collect());
        let mode = TrackingMode { scope, ..TrackingMode::default() };
        caller.server.borrow_mut().set_tracking(caller.session.client(), Some(mode));
        self.send(caller, &mut messages).await;
        caller.server.borrow_mut().set_tracking(caller.session.client(), None);
        caller.session.replace_messages(messages);
    }

    async fn send(&self, caller: &mut HttpClient, messages: &mut mpsc::UnboundedReceiver<Push>) {
        let scans = self.prefixes.iter().map(|prefix| (pattern(prefix), Text(b"0".to_vec())));
        let mut backlog = Unsent { keys: BTreeSet::new(), size: 0, scans: scans.collect() };
        self.keys.iter().for_each(|key| backlog.add(key.clone()));
        while backlog.size <= MAX_BACKLOG {
            tokio::select! {
                biased;
                Some(message) = messages.recv() => {
                    caller.session.client().buffers.remove_message(message.size());
                    if !self.enqueue(message, &mut backlog) {
                        return;
                    }
                }
                room = self.events.reserve(), if !backlog.is_empty() => {
                    let Ok(room) = room else { return };
                    if let Some(key) = backlog.next(caller).await
                        && let Some(event) = event(caller, key).await
                    {
                        let buffers = &caller.session.client().buffers;
                        buffers.set(Buffer::Output, 0);
                        buffers.set(Buffer::Response, buffers.get(Buffer::Response) + event.len());
                        room.send(event);
                    }
                }
                () = self.events.closed() => return,
                () = sleep(KEEPALIVE_INTERVAL) => {
                    let _ = self.events.try_send(Bytes::from_static(b":\n\n"));
                }
            }
        }
    }

    /// Queues the changed keys. Returns false if the reader must begin anew, because all keys may be gone.
    fn enqueue(&self, message: Push, backlog: &mut Unsent) -> bool {
        let Push::Stale { keys, .. } = message else { return true };
        let Some(keys) = keys else {
            self.keys.iter().for_each(|key| backlog.add(key.clone()));
            return self.prefixes.is_empty();
        };
        let is_wanted = |key: &&Vec<u8>| {
            self.keys.contains(*key) || self.prefixes.iter().any(|prefix| key.starts_with(prefix))
        };
        keys.iter().filter(is_wanted).for_each(|key| backlog.add(key.clone()));
        true
    }
}

/// Returns the pattern of all keys that begin with a prefix.
fn pattern(prefix: &[u8]) -> Vec<u8> {
    let escape = |byte: &u8| if b"*?[]\\".contains(byte) { vec![b'\\', *byte] } else { vec![*byte] };
    prefix.iter().flat_map(escape).chain([b'*']).collect()
}

async fn call(caller: &mut HttpClient, args: &[&[u8]]) -> Reply {
    read_replies(&caller.run(encode(args)).await).pop().unwrap_or(Reply::Null)
}

/// Reads a key, and encodes its event. Returns `None` if the user may not read the key.
async fn event(caller: &mut HttpClient, key: Vec<u8>) -> Option<Bytes> {
    let r#type = call(caller, &[b"TYPE", &key]).await.text()?;
    let args: &[&[u8]] = match &r#type.0[..] {
        b"string" => &[b"GET", &key],
        b"hash" => &[b"HSCAN", &key, b"0", b"COUNT", MAX_ENTRIES],
        b"set" => &[b"SSCAN", &key, b"0", b"COUNT", MAX_ENTRIES],
        b"zset" => &[b"ZREVRANGE", &key, b"0", LAST_ENTRY, b"WITHSCORES"],
        b"list" => &[b"LRANGE", &key, b"0", LAST_ENTRY],
        _ => &[],
    };
    let value = match (&r#type.0[..], if args.is_empty() { Reply::Null } else { call(caller, args).await }) {
        (_, error @ Reply::Error(_)) => json!(error),
        (b"zset", reply) => json!(entries(reply)),
        (b"hash", reply) => json!(pairs(reply)),
        (b"set", reply) => json!(reply.parts().pop()),
        (_, reply) => json!(reply),
    };
    let event = json!(Event { key: Text(key), r#type, value });
    // The budget of clients counts the length, so the event must have no spare capacity.
    Some(format!("data: {event}\n\n").into_bytes().into_boxed_slice().into())
}

/// Returns the fields in the reply of `HSCAN`.
fn pairs(reply: Reply) -> Object<Text> {
    let mut parts =
        reply.parts().pop().map(Reply::parts).unwrap_or_default().into_iter().filter_map(Reply::text);
    Object(std::iter::from_fn(|| Some((parts.next()?, parts.next()?))).collect())
}

#[cfg(test)]
mod tests {
    use super::pattern;

    #[test]
    fn a_prefix_is_no_pattern() {
        assert_eq!(pattern(b"a*[b]?\\"), b"a\\*\\[b\\]\\?\\\\*");
    }
}
