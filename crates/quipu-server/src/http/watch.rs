//! The sending of events to one reader.
//!
//! Only the names of changed keys wait for a slow reader. Their values are read when they can be sent, so a
//! reader that lags misses intermediate values and no final one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use tokio::sync::mpsc::{self, Sender};
use tokio::time::sleep;

use super::caller::HttpClient;
use super::json::{Reply, Text};
use super::presence::{self, Attendance, PresenceEvent};
use super::problem::Problem;
use super::states::{self, StateNews};
use super::token::{Grant, Right};
use super::values::{Event, MAX_ENTRIES, Reading, read_key};
use crate::clock;
use crate::pubsub::tracking::{Scope, TrackingMode};
use crate::registry::{Buffer, Push};
use crate::server::ServerHandle;
use crate::server::quotas::Account;

/// Maximum bytes of names and messages that wait for a reader. Beyond it, the stream ends, and the reader
/// begins anew.
const MAX_BACKLOG: usize = 8 << 20;

/// Bytes that a waiting name takes beside its length.
const KEY_OVERHEAD: usize = 64;

/// Time from the last event to a keepalive comment. Many proxies close a silent connection after a minute.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// The data of an event.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(super) enum AnyEvent {
    Value(Event),
    State {
        /// The key.
        state: Text,
        #[serde(flatten)]
        news: StateNews,
    },
    #[expect(dead_code, reason = "these events arrive encoded, and the variant describes them")]
    Presence(PresenceEvent),
    /// The reader may not read a key.
    DeniedKey {
        key: Text,
        error: String,
    },
    /// The reader may not see the presence at a key.
    DeniedPresence {
        presence: Text,
        error: String,
    },
}

/// A stream that counts for the metrics and for its client's limit, until it is dropped.
pub(super) struct OpenStream {
    server: ServerHandle,
    account: Option<Account>,
}

impl OpenStream {
    /// Counts a new stream. Fails if its client has too many.
    pub(super) fn admit(caller: &HttpClient, grant: Option<&Grant>) -> Result<Self, Problem> {
        let account = grant.map(|grant| Account::Client(grant.client().to_owned()));
        let open = Self { server: Rc::clone(&caller.server), account: account.clone() };
        let mut server = caller.server.borrow_mut();
        server.http.streams += 1;
        let limit = server.tunables.http_client_streams;
        let count = account.map_or(0, |account| server.quotas.open_stream(account));
        drop(server);
        if limit > 0 && count > limit {
            let error = format!("RATELIMIT the client has {limit} event streams (http-client-streams)");
            return Err(Problem::of_reply(&error));
        }
        Ok(open)
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        let Ok(mut server) = self.server.try_borrow_mut() else { return };
        server.http.streams -= 1;
        if let Some(account) = &self.account {
            server.quotas.close_stream(account);
        }
    }
}

/// The subjects of a reader, and the channel to it.
pub(super) struct Watch {
    pub(super) keys: BTreeSet<Vec<u8>>,
    pub(super) prefixes: BTreeSet<Vec<u8>>,
    pub(super) states: BTreeSet<Vec<u8>>,
    pub(super) presence: BTreeSet<Vec<u8>>,
    pub(super) sources: Vec<String>,
    /// The id of the page, if it is present at a key.
    pub(super) client: String,
    pub(super) grant: Option<Arc<Grant>>,
    pub(super) events: Sender<Bytes>,
}

/// A key that has changed, and the form in which the reader wants it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Changed {
    Value(Vec<u8>),
    State(Vec<u8>),
}

/// Work that waits for the reader.
#[derive(Default)]
struct Unsent {
    /// The changed keys, oldest first, so that a busy key does not hold back the others.
    queue: VecDeque<Changed>,
    queued: BTreeSet<Changed>,
    /// The data of events that need no read.
    ready: VecDeque<String>,
    /// Bytes that the names and the data take.
    size: usize,
    /// The patterns and cursors of the scans for existing keys.
    scans: Vec<(Vec<u8>, Text)>,
    /// For each state, the place in its deltas up to which the reader has them.
    cursors: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Changed {
    const fn size(&self) -> usize {
        let (Self::Value(key) | Self::State(key)) = self;
        KEY_OVERHEAD + 2 * key.len()
    }
}

impl Unsent {
    fn add(&mut self, changed: Changed) {
        if self.queued.insert(changed.clone()) {
            self.size += changed.size();
            self.queue.push_back(changed);
        }
    }

    fn add_data(&mut self, data: String) {
        self.size += KEY_OVERHEAD + data.len();
        self.ready.push_back(data);
    }

    fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.ready.is_empty() && self.scans.is_empty()
    }

    /// Takes the events that need no read, as one chunk of the stream.
    fn take_ready(&mut self) -> String {
        self.size -= self.ready.iter().map(|data| KEY_OVERHEAD + data.len()).sum::<usize>();
        self.ready.drain(..).map(|data| framed(&data)).collect()
    }

    /// Returns the next key, if one is known.
    async fn next(&mut self, caller: &mut HttpClient) -> Option<Changed> {
        if self.queue.is_empty()
            && let Some((pattern, cursor)) = self.scans.pop()
        {
            let count = MAX_ENTRIES.to_string();
            let found =
                caller.call(&[b"SCAN", &cursor.0, b"MATCH", &pattern, b"COUNT", count.as_bytes()]).await;
            if let [Reply::Text(cursor), keys] = &mut found.parts()[..] {
                if cursor.0 != b"0" {
                    self.scans.push((pattern, std::mem::take(cursor)));
                }
                let keys = std::mem::replace(keys, Reply::Null).parts().into_iter().filter_map(Reply::text);
                let keys: BTreeSet<_> = keys.map(|key| key.0).collect();
                for key in keys {
                    self.add(Changed::Value(key));
                }
            }
        }
        let changed = self.queue.pop_front()?;
        self.queued.remove(&changed);
        self.size -= changed.size();
        Some(changed)
    }
}

impl Watch {
    /// Sends events until the reader has gone or lags too much, or its token has expired.
    pub(super) async fn follow(mut self, caller: &mut HttpClient) {
        // The session would mix the messages into replies.
        let mut messages = caller.session.replace_messages(mpsc::unbounded_channel().1);
        // A reader sees what this site has, even if another one decides about the key.
        caller.session.set_reads_here(true);

        let mut backlog = Unsent::default();
        self.drop_denied(&mut backlog);
        let _attendances = self.attend(caller, &mut backlog);
        // Each read asks for one invalidation of its key. With prefixes, each commit visits every reader.
        let scope = if self.prefixes.is_empty() {
            Scope::Read
        } else {
            Scope::Prefixes(self.keys.iter().chain(&self.states).chain(&self.prefixes).cloned().collect())
        };
        let mode = TrackingMode { scope, ..TrackingMode::default() };
        caller.server.borrow_mut().set_tracking(caller.session.client(), Some(mode));
        self.send(caller, &mut messages, backlog).await;
        caller.session.replace_messages(messages);
        caller.session.reset(&mut caller.server.borrow_mut());
    }

    /// Stops watching the keys that the token may not read, and tells the reader.
    fn drop_denied(&mut self, backlog: &mut Unsent) {
        let Some(grant) = &self.grant else { return };
        let mut is_allowed = |key: &Vec<u8>, event: fn(Text, String) -> AnyEvent| {
            let Err(error) = grant.require(Right::Read, key) else { return true };
            backlog.add_data(json!(event(Text(key.clone()), error)).to_string());
            false
        };
        self.keys.retain(|key| is_allowed(key, |key, error| AnyEvent::DeniedKey { key, error }));
        self.states.retain(|key| {
            is_allowed(key, |state, error| AnyEvent::State { state, news: StateNews::Error(error) })
        });
    }

    /// Makes the page present at its keys.
    fn attend(&self, caller: &mut HttpClient, backlog: &mut Unsent) -> Vec<Attendance> {
        let attend = |key: &Vec<u8>| {
            let attendance = Attendance::begin(caller, key, &self.client, self.grant.as_deref());
            let denial = |error| json!(AnyEvent::DeniedPresence { presence: Text(key.clone()), error });
            attendance.map_err(|error| backlog.add_data(denial(error).to_string())).ok()
        };
        self.presence.iter().filter_map(attend).collect()
    }

    async fn send(
        &self,
        caller: &mut HttpClient,
        messages: &mut mpsc::UnboundedReceiver<Push>,
        mut backlog: Unsent,
    ) {
        backlog.scans = self.prefixes.iter().map(|prefix| (pattern(prefix), Text(b"0".to_vec()))).collect();
        self.enqueue_all(&mut backlog);
        let expires = self.grant.as_ref().map(|grant| grant.claims().expires.saturating_mul(1000));
        let mut expiry =
            pin!(sleep(Duration::from_millis(expires.unwrap_or(0).saturating_sub(clock::wall()))));
        while backlog.size <= MAX_BACKLOG {
            tokio::select! {
                biased;
                () = &mut expiry, if expires.is_some() => return,
                Some(message) = messages.recv() => {
                    caller.session.client().buffers.remove_message(message.size());
                    if !self.enqueue(message, &mut backlog) {
                        return;
                    }
                }
                room = self.events.reserve(), if !backlog.is_empty() => {
                    let Ok(room) = room else { return };
                    let mut chunk = backlog.take_ready();
                    if let Some(event) = self.next_event(caller, &mut backlog).await {
                        chunk += &framed(&json!(event).to_string());
                    }
                    // The response to `HEAD` drops its stream, and would never release the chunk's count.
                    if !chunk.is_empty() && !self.events.is_closed() {
                        room.send(account(caller, chunk));
                    }
                }
                () = self.events.closed() => return,
                () = sleep(KEEPALIVE_INTERVAL) => {
                    let _ = self.events.try_send(Bytes::from_static(b":\n\n"));
                }
            }
        }
    }

    /// Reads the next changed key. Returns `None` if there is nothing to tell about it.
    async fn next_event(&self, caller: &mut HttpClient, backlog: &mut Unsent) -> Option<AnyEvent> {
        match backlog.next(caller).await? {
            Changed::State(key) => {
                let news =
                    states::news(caller, &key, backlog.cursors.entry(key.clone()).or_default()).await?;
                Some(AnyEvent::State { state: Text(key), news })
            }
            Changed::Value(key) => match read_key(caller, &key, &self.sources).await {
                Reading::Complete(event) => Some(AnyEvent::Value(event)),
                Reading::Torn => {
                    backlog.add(Changed::Value(key));
                    None
                }
                Reading::Denied => None,
            },
        }
    }

    /// Queues what a message calls for. Returns false if the reader must begin anew, because all keys may be
    /// gone.
    fn enqueue(&self, message: Push, backlog: &mut Unsent) -> bool {
        match message {
            Push::Published { payload, .. } => {
                if let Some(data) = presence::data_of(&payload) {
                    backlog.add_data(data.to_owned());
                }
            }
            Push::Stale { keys: None, .. } => {
                self.enqueue_all(backlog);
                return self.prefixes.is_empty();
            }
            Push::Stale { keys: Some(keys), .. } => {
                for key in keys.iter() {
                    if self.keys.contains(key) || self.prefixes.iter().any(|prefix| key.starts_with(prefix)) {
                        backlog.add(Changed::Value(key.clone()));
                    }
                    if self.states.contains(key) {
                        backlog.add(Changed::State(key.clone()));
                    }
                }
            }
            _ => {}
        }
        true
    }

    fn enqueue_all(&self, backlog: &mut Unsent) {
        self.keys.iter().for_each(|key| backlog.add(Changed::Value(key.clone())));
        self.states.iter().for_each(|key| backlog.add(Changed::State(key.clone())));
    }
}

fn framed(data: &str) -> String {
    format!("data: {data}\n\n")
}

/// Counts a chunk of the stream as the client's response, until it is written.
fn account(caller: &HttpClient, chunk: String) -> Bytes {
    let buffers = &caller.session.client().buffers;
    buffers.set(Buffer::Output, 0);
    buffers.set(Buffer::Response, buffers.get(Buffer::Response) + chunk.len());
    caller.server.borrow_mut().http.event_bytes += chunk.len() as u64;
    // The budget of clients counts the length, so the chunk must have no spare capacity.
    chunk.into_bytes().into_boxed_slice().into()
}

/// Returns the pattern of all keys that begin with a prefix.
fn pattern(prefix: &[u8]) -> Vec<u8> {
    let escape = |byte: &u8| if b"*?[]\\".contains(byte) { vec![b'\\', *byte] } else { vec![*byte] };
    prefix.iter().flat_map(escape).chain([b'*']).collect()
}

#[cfg(test)]
mod tests {
    use super::pattern;

    #[test]
    fn a_prefix_is_no_pattern() {
        assert_eq!(pattern(b"a*[b]?\\"), b"a\\*\\[b\\]\\?\\\\*");
    }
}
