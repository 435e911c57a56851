//! Sends events to one *reader*: a stream of server-sent events, or a channel of a WebSocket.
//!
//! A watch uses `CLIENT TRACKING`. When a key is invalidated, the watch reads it again and sends the new value.
//! A *channel* is the part of a WebSocket that belongs to one browser tab.
//! The *position* of a source is the number of its last command that has run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::caller::HttpClient;
use super::collections::{Collections, Selection, ViewChange};
use super::error::AccessError;
use super::json::Text;
use super::presence::{self, Presence, PresenceEvent};
use super::problem::Problem;
use super::states::{self, StateChange};
use super::token::{Grant, Right};
use super::unsent::{Subject, Unsent};
use super::values::{
    Event, KeyUnavailable, MAX_ENTRIES, Reading, read_command, read_event, read_key,
};
use crate::clock;
use crate::pubsub::tracking::{Scope, TrackingMode};
use crate::registry::{Buffer, Push};
use crate::server::ServerHandle;
use crate::server::quotas::Account;

/// Time from the last event to a keepalive. Many proxies close a silent connection after a minute.
pub(super) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// The size at which events or replies are sent without waiting for further ones, in bytes.
pub(super) const CHUNK: usize = 16 << 10;

/// The maximum number of bytes around the data of an event.
const MAX_FRAMING: usize = 20;

/// The number of keys that are read for one chunk, after which other clients get their turn.
const READS_PER_CHUNK: usize = 250;

/// The maximum number of keys of a reader with a token.
pub(super) const MAX_KEYS: usize = 1000;

/// The time for which a channel keeps its keys after its token has expired.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(30);

/// The time for which a key may be unreadable before its reader is notified, in milliseconds.
const OUTAGE_MS: u64 = 5000;

/// The data of an event.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(super) enum AnyEvent {
    Value(Event),
    Collection {
        key: Text,
        #[serde(flatten)]
        change: ViewChange,
    },
    State {
        /// The key.
        state: Text,
        #[serde(flatten)]
        change: StateChange,
        /// The position in the state's deltas after this event, if the request has `cursors`.
        #[serde(skip_serializing_if = "Option::is_none")]
        cursor: Option<Text>,
    },
    #[expect(
        dead_code,
        reason = "these events arrive encoded, and the variant describes them"
    )]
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
    /// Some keys have been unreadable for 5 s, so another site may serve the reader better. This is repeated. A
    /// WebSocket channel always gets it, and a stream of server-sent events only if its request has `cursors`.
    Outage {
        outage: String,
    },
}

/// A guard that counts an open stream in the metrics and against its client's limit, until it is dropped.
struct OpenStream {
    server: ServerHandle,
    account: Option<Account>,
}

impl OpenStream {
    /// Counts a new stream. Fails if its client has too many.
    fn admit(caller: &HttpClient, grant: Option<&Grant>) -> Result<Self, Problem> {
        let account = grant.map(|grant| Account::Client(grant.client().to_owned()));
        let open = Self {
            server: Rc::clone(&caller.server),
            account: account.clone(),
        };

        let mut server = caller.server.borrow_mut();
        server.http.streams += 1;
        let limit = server.tunables.http_client_streams;
        let count = account.map_or(0, |account| server.quotas.open_stream(account));
        drop(server);

        if limit > 0 && count > limit {
            return Err(AccessError::TooManyStreams { limit }.into());
        }
        Ok(open)
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        let Ok(mut server) = self.server.try_borrow_mut() else {
            return;
        };
        server.http.streams -= 1;
        if let Some(account) = &self.account {
            server.quotas.close_stream(account);
        }
    }
}

/// Keys that a reader begins to watch.
pub(super) struct Interest {
    pub(super) subjects: BTreeSet<Subject>,
    /// The sources whose positions come with each value. They replace the previous ones.
    pub(super) sources: Option<Vec<String>>,
    /// The number of members that the events of a sorted set show. It replaces the previous one.
    pub(super) top: Option<usize>,
    /// The id of the web page, if it is present at a key.
    pub(super) client: String,
    /// The positions in the deltas of states that the reader has from an earlier stream.
    pub(super) cursors: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The selections for keys of this or an earlier request.
    pub(super) collections: BTreeMap<String, Selection>,
}

/// A change of a running watch.
pub(super) enum WatchUpdate {
    /// Each of the keys gets a first event, also if it was watched before.
    Add(Interest, oneshot::Sender<Result<(), Problem>>),
    Remove(BTreeSet<Subject>),
    /// A new token of the same user.
    Token(Arc<Grant>),
    /// The reader is uploading this delta, in base64, so it needs no event when the server joins it.
    Uploaded {
        key: Vec<u8>,
        delta: String,
    },
}

/// The framing of events.
#[derive(Clone, Copy)]
pub(super) enum Framing {
    ServerSent {
        has_cursors: bool,
    },
    /// Lines of a channel, on the socket of the client `connection`.
    Lines {
        channel: u32,
        connection: u64,
    },
}

/// A reader's request, before it is [admitted](Self::admit).
pub(super) struct Watch {
    pub(super) prefixes: BTreeSet<Vec<u8>>,
    grant: Option<Arc<Grant>>,
    framing: Framing,
    events: Sender<Bytes>,
    /// The watch ends when this is closed.
    updates: Receiver<WatchUpdate>,
}

/// A running watch.
pub(super) struct Watcher {
    watch: Watch,
    _stream: OpenStream,
    subjects: BTreeSet<Subject>,
    /// The keys that the token may not read. The next token may.
    denied: BTreeSet<Subject>,
    sources: Vec<String>,
    top: usize,
    client: String,
    presences: BTreeMap<Vec<u8>, Presence>,
    /// For each state, the position in its deltas up to which the reader has them.
    cursors: BTreeMap<Vec<u8>, Vec<u8>>,
    collections: Collections,
    /// The key and the base64 of the reader's latest delta.
    uploaded: Option<(Vec<u8>, String)>,
    /// The keys of `subjects` whose last read has failed.
    unreadable: BTreeSet<Subject>,
    /// The monotonic time at which the next outage event is due.
    outage_at: u64,
    /// True while a channel waits for a new token. Nothing is sent meanwhile.
    is_expired: bool,
    unsent: Unsent,
}

impl Watch {
    pub(super) const fn new(
        grant: Option<Arc<Grant>>,
        framing: Framing,
        events: Sender<Bytes>,
        updates: Receiver<WatchUpdate>,
    ) -> Self {
        Self {
            prefixes: BTreeSet::new(),
            grant,
            framing,
            events,
            updates,
        }
    }

    /// Counts the watch as a stream. Fails if its client has too many.
    pub(super) fn admit(self, caller: &HttpClient) -> Result<Watcher, Problem> {
        Ok(Watcher {
            _stream: OpenStream::admit(caller, self.grant.as_deref())?,
            watch: self,
            subjects: BTreeSet::new(),
            denied: BTreeSet::new(),
            sources: Vec::new(),
            top: MAX_ENTRIES,
            client: String::new(),
            presences: BTreeMap::new(),
            cursors: BTreeMap::new(),
            collections: Collections::default(),
            uploaded: None,
            unreadable: BTreeSet::new(),
            outage_at: 0,
            is_expired: false,
            unsent: Unsent::default(),
        })
    }
}

impl Watcher {
    /// Sends events until the reader has gone or lags too much, or its token has expired and is not renewed in time.
    /// A watch with prefixes also ends when all keys are invalidated at once, or if its scan fails for good.
    pub(super) async fn follow(mut self, caller: &mut HttpClient) {
        // Take the push messages from the session, which would otherwise write them between its replies.
        let mut messages = caller.session.replace_messages(mpsc::unbounded_channel().1);
        // Read keys at this site, even if another site is their home.
        caller.session.set_reads_here(true);

        // A stream of server-sent events has all of its keys in the first update.
        if let Ok(update) = self.watch.updates.try_recv() {
            self.apply(caller, update);
        }
        self.track(caller);
        self.send(caller, &mut messages).await;

        // The reader can leave between a read and its event.
        let buffers = &caller.session.client().buffers;
        buffers.set(Buffer::Output, 0);
        buffers.set(Buffer::Collections, 0);
        caller.session.replace_messages(messages);
        caller.session.reset(&mut caller.server.borrow_mut());
    }

    /// Asks the server for invalidations, and queues the keys under the prefixes.
    fn track(&mut self, caller: &HttpClient) {
        let prefixes = &self.watch.prefixes;
        for prefix in prefixes {
            self.unsent.add_prefix(prefix);
        }

        // Without prefixes, each read registers for one invalidation of its key. With prefixes, each commit visits
        // every reader.
        let scope = if prefixes.is_empty() {
            Scope::Read
        } else {
            let keys = self
                .subjects
                .iter()
                .filter(|subject| !matches!(subject, Subject::Presence(_)));
            Scope::Prefixes(
                keys.map(|subject| subject.key().to_vec())
                    .chain(prefixes.clone())
                    .collect(),
            )
        };
        let mode = TrackingMode {
            scope,
            ..TrackingMode::default()
        };
        caller
            .server
            .borrow_mut()
            .set_tracking(caller.session.client(), Some(mode));
    }

    /// Runs the event loop of the watch: applies updates, queues invalidated keys, and sends chunks and keepalives.
    async fn send(
        &mut self,
        caller: &mut HttpClient,
        messages: &mut mpsc::UnboundedReceiver<Push>,
    ) {
        let events = self.watch.events.clone();
        let has_keepalives = matches!(self.watch.framing, Framing::ServerSent { .. });
        let mut keepalive_at = Instant::now() + KEEPALIVE_INTERVAL;

        while !self.unsent.must_start_over() {
            let buffers = &caller.session.client().buffers;
            buffers.set(Buffer::Collections, self.collections.memory());

            let time_left = self.time_left();
            if time_left == Some(Duration::ZERO) {
                if self.expire().await.is_break() {
                    return;
                }
                continue;
            }

            // This is outside of `select!`, whose timer never fires while messages keep arriving.
            let now = Instant::now();
            if now >= keepalive_at {
                if has_keepalives {
                    // A full queue has events to send anyway, and a closed one ends the loop below.
                    let _ = events.try_send(Bytes::from_static(b":\n\n"));
                }
                keepalive_at = now + KEEPALIVE_INTERVAL;
            }

            let until_outage = self.report_outage();
            let wait = time_left
                .into_iter()
                .chain(until_outage)
                .fold(keepalive_at.duration_since(now), Duration::min);
            tokio::select! {
                biased;
                update = self.watch.updates.recv() => {
                    let Some(update) = update else { return };
                    self.apply(caller, update);
                }
                Some(message) = messages.recv() => {
                    caller.session.client().buffers.remove_message(message.size());
                    if self.enqueue(message).is_break() {
                        return;
                    }
                }
                room = events.reserve(), if !self.unsent.is_empty() && !self.is_expired => {
                    let Ok(room) = room else { return };
                    let chunk = self.next_chunk(caller).await;
                    // The response to `HEAD` drops its stream, and would never release the chunk's count.
                    if !chunk.is_empty() && !events.is_closed() {
                        room.send(self.charge_chunk(caller, chunk));
                        keepalive_at = Instant::now() + KEEPALIVE_INTERVAL;
                    }
                }
                () = events.closed() => return,
                () = sleep(wait) => {}
            }
        }
    }

    /// Returns the time until the token expires, or until an expired one must be replaced.
    fn time_left(&self) -> Option<Duration> {
        let expires = Duration::from_secs(self.watch.grant.as_ref()?.claims().expires);
        let end = if self.is_expired {
            expires + RENEWAL_TIMEOUT
        } else {
            expires
        };
        Some(end.saturating_sub(Duration::from_millis(clock::wall())))
    }

    /// Queues the event of an outage if it is due. Returns the time until the next one. A channel always gets these
    /// events, and a stream of server-sent events only if its request has `cursors`.
    fn report_outage(&mut self) -> Option<Duration> {
        // A client without cursors does not expect this event.
        let is_expected = !matches!(
            self.watch.framing,
            Framing::ServerSent { has_cursors: false }
        );
        if self.unreadable.is_empty() || !is_expected {
            return None;
        }

        let now = clock::monotonic();
        if now >= self.outage_at {
            let outage =
                "CLUSTERDOWN some keys cannot be read, because their server is down or busy"
                    .to_owned();
            self.unsent
                .add_data(json!(AnyEvent::Outage { outage }).to_string());
            self.outage_at = now + OUTAGE_MS;
        }
        Some(Duration::from_millis(self.outage_at - now))
    }

    /// Handles an expired token: asks a WebSocket channel for a new one. Breaks for server-sent events, which cannot
    /// renew a token, and if the renewal has timed out.
    async fn expire(&mut self) -> ControlFlow<()> {
        let Framing::Lines { channel, .. } = self.watch.framing else {
            return ControlFlow::Break(());
        };
        if self.is_expired {
            return ControlFlow::Break(());
        }

        self.is_expired = true;
        // If the socket has ended, `send` notices it next.
        let _ = self
            .watch
            .events
            .send(format!("{channel} 0 expired\n").into())
            .await;
        ControlFlow::Continue(())
    }

    fn apply(&mut self, caller: &mut HttpClient, update: WatchUpdate) {
        match update {
            WatchUpdate::Add(interest, done) => _ = done.send(self.add_all(caller, interest)),
            WatchUpdate::Remove(subjects) => {
                for subject in &subjects {
                    self.unwatch(caller, subject);
                }
            }
            WatchUpdate::Token(grant) => self.renew(caller, grant),
            WatchUpdate::Uploaded { key, delta } => self.uploaded = Some((key, delta)),
        }
    }

    /// Adds keys to the watch. New sources make all watched values be sent again. Fails if a reader with a token would
    /// have too many keys.
    fn add_all(&mut self, caller: &mut HttpClient, interest: Interest) -> Result<(), Problem> {
        let is_new =
            |subject: &&Subject| !self.subjects.contains(subject) && !self.denied.contains(subject);
        let count = self.subjects.len()
            + self.denied.len()
            + interest.subjects.iter().filter(is_new).count();
        if self.watch.grant.is_some() && count > MAX_KEYS {
            let detail = format!("with a token, a channel may watch {MAX_KEYS} keys");
            return Err(Problem::new(
                StatusCode::BAD_REQUEST,
                detail,
                "unwatch some first",
            ));
        }

        if let Some(sources) = interest.sources {
            self.sources = sources;
            for subject in &self.subjects {
                if matches!(subject, Subject::Value(_)) {
                    self.unsent.add(subject.clone());
                }
            }
        }
        self.top = interest.top.unwrap_or(self.top);
        if !interest.client.is_empty() {
            self.client = interest.client;
        }

        for subject in interest.subjects {
            self.unwatch(caller, &subject);
            self.add(caller, subject);
        }
        self.cursors.extend(interest.cursors);

        for (key, selection) in interest.collections {
            let subject = Subject::Value(key.clone().into_bytes());
            if self.subjects.contains(&subject) || self.denied.contains(&subject) {
                self.collections.select(key.into_bytes(), selection);
                self.unsent.add(subject);
            }
        }
        Ok(())
    }

    /// Fails unless the reader may watch a key. For a presence, this also announces the reader.
    fn admit_subject(
        &mut self,
        caller: &mut HttpClient,
        subject: &Subject,
    ) -> Result<(), AccessError> {
        let grant = self.watch.grant.as_deref();
        if let Some(grant) = grant {
            grant.require(Right::Read, subject.key())?;
        }

        if let Subject::Presence(key) = subject {
            let presence = Presence::begin(caller, key, &self.client, grant)?;
            self.presences.insert(key.clone(), presence);
        }
        Ok(())
    }

    /// Begins to watch a key, or queues an event with the error.
    fn add(&mut self, caller: &mut HttpClient, subject: Subject) {
        match self.admit_subject(caller, &subject) {
            Ok(()) => {
                self.unsent.add(subject.clone());
                self.subjects.insert(subject);
            }
            Err(error) => {
                self.unsent
                    .add_data(json!(denial_event(&subject, &error)).to_string());
                self.denied.insert(subject);
            }
        }
    }

    /// Removes a key together with its selection.
    fn unwatch(&mut self, caller: &mut HttpClient, subject: &Subject) {
        self.remove(caller, subject);
        if let Subject::Value(key) = subject {
            self.collections.deselect(key);
        }
    }

    fn remove(&mut self, caller: &mut HttpClient, subject: &Subject) {
        self.subjects.remove(subject);
        self.denied.remove(subject);
        self.unreadable.remove(subject);
        match subject {
            Subject::Value(key) => _ = self.collections.take_view(key),
            Subject::State(key) => _ = self.cursors.remove(key),
            Subject::Presence(key) => {
                if let Some(presence) = self.presences.remove(key) {
                    presence.end(caller);
                }
            }
        }
    }

    /// Switches to a new token. Only the keys whose rights have changed get an event.
    fn renew(&mut self, caller: &mut HttpClient, grant: Arc<Grant>) {
        let may_read = |subject: &&Subject| grant.require(Right::Read, subject.key()).is_ok();
        let lost = self.subjects.iter().filter(|subject| !may_read(subject));
        let changed: Vec<Subject> = lost
            .chain(self.denied.iter().filter(may_read))
            .cloned()
            .collect();

        self.watch.grant = Some(grant);
        for subject in changed {
            self.remove(caller, &subject);
            self.add(caller, subject);
        }

        // Announce the reader again, so that the other pages repeat the presence values that it missed while its
        // token was expired.
        if std::mem::take(&mut self.is_expired) {
            self.presences.values().for_each(Presence::announce_again);
        }
    }

    /// Queues the events for a push message. Breaks if the reader must start over, because all keys may be gone.
    fn enqueue(&mut self, message: Push) -> ControlFlow<()> {
        match message {
            Push::Published { payload, .. } if !self.is_expired => {
                if let Some(data) = presence::data_of(&payload) {
                    self.unsent.add_data(data.to_owned());
                }
            }
            Push::Invalidation { keys: None, .. } if !self.watch.prefixes.is_empty() => {
                return ControlFlow::Break(());
            }
            Push::Invalidation { keys: None, .. } => {
                for subject in &self.subjects {
                    self.unsent.add(subject.clone());
                }
            }
            Push::Invalidation {
                keys: Some(keys), ..
            } => {
                for subject in keys
                    .iter()
                    .flat_map(|key| [Subject::Value(key.clone()), Subject::State(key.clone())])
                {
                    if self.is_watched(&subject) {
                        self.unsent.add(subject);
                    }
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn is_watched(&self, subject: &Subject) -> bool {
        let has_prefix = |key: &[u8]| {
            self.watch
                .prefixes
                .iter()
                .any(|prefix| key.starts_with(prefix))
        };
        self.subjects.contains(subject) || matches!(subject, Subject::Value(key) if has_prefix(key))
    }

    /// Reads changed keys, and returns their events together with those that need no read.
    async fn next_chunk(&mut self, caller: &mut HttpClient) -> String {
        let mut chunk = String::new();
        for data in self.unsent.take_ready() {
            self.watch.framing.append(&mut chunk, &data);
        }

        for _ in 0..READS_PER_CHUNK {
            let Some(subject) = self.unsent.next(caller).await else {
                break;
            };
            let outcome = self.read(caller, subject.clone()).await;
            self.set_readable(subject, outcome.is_ok());
            if let Ok(Some(event)) = outcome {
                self.watch.framing.append(&mut chunk, &event);
            }

            if chunk.len() >= CHUNK {
                break;
            }
        }
        chunk
    }

    /// Records whether a read has succeeded. The first unreadable key starts the timer of the outage event. A key that
    /// only matches a prefix is not recorded, and so causes no such event.
    fn set_readable(&mut self, subject: Subject, is_readable: bool) {
        if is_readable {
            self.unreadable.remove(&subject);
        } else if self.subjects.contains(&subject) {
            if self.unreadable.is_empty() {
                self.outage_at = clock::monotonic() + OUTAGE_MS;
            }
            self.unreadable.insert(subject);
        }
    }

    /// Reads a changed key, and returns its encoded event. Returns `None` if it needs none.
    async fn read(
        &mut self,
        caller: &mut HttpClient,
        subject: Subject,
    ) -> Result<Option<Rc<str>>, KeyUnavailable> {
        // The reader may have left the key, or lost the right to it, while it waited.
        if !self.is_watched(&subject) {
            return Ok(None);
        }

        let event = match subject {
            Subject::Value(key)
                if self.sources.is_empty() && self.collections.selection(&key).is_none() =>
            {
                return read_event(caller, &key, self.top).await;
            }
            Subject::State(key) => {
                let change =
                    states::read_change(caller, &key, self.cursors.entry(key.clone()).or_default())
                        .await?;
                change.and_then(|change| self.state_event(key, change))
            }
            Subject::Value(key) => self.read_value(caller, key).await?,
            Subject::Presence(_) => None,
        };
        Ok(event.map(|event| json!(event).to_string().into()))
    }

    /// Reads the view of a key that has a selection, and otherwise its value.
    async fn read_value(
        &mut self,
        caller: &mut HttpClient,
        key: Vec<u8>,
    ) -> Result<Option<AnyEvent>, KeyUnavailable> {
        let mut selection = self.collections.selection(&key);
        loop {
            let commands = |r#type: &[u8]| match selection {
                Some(selection) => selection.commands(r#type, &key),
                None => read_command(r#type, &key, self.top).into_iter().collect(),
            };
            let read = match read_key(caller, &key, &self.sources, commands).await? {
                Reading::Complete(read) => read,
                Reading::Torn => {
                    self.unsent.add(Subject::Value(key));
                    return Ok(None);
                }
                Reading::Denied => return Ok(None),
            };

            // If the view cannot be read, as under an ACL without `SCARD`, the second round reads the value.
            let Some(selection) = selection.take() else {
                self.collections.take_view(&key);
                return Ok(Some(AnyEvent::Value(Event::new(key, read, self.top))));
            };
            if let Some(view) = selection.view(read) {
                let change = self.collections.update(&key, view);
                return Ok(change.map(|change| AnyEvent::Collection {
                    key: Text(key),
                    change,
                }));
            }
        }
    }

    /// Returns the event for the change of a state, unless it is the reader's own delta.
    fn state_event(&self, key: Vec<u8>, change: StateChange) -> Option<AnyEvent> {
        if let (StateChange::Delta(delta), Some((own_key, own))) = (&change, &self.uploaded)
            && *own_key == key
            && *own == STANDARD.encode(&delta.0)
        {
            return None;
        }

        let cursor = match self.watch.framing {
            Framing::ServerSent { has_cursors: true } => self.cursors.get(&key).cloned().map(Text),
            _ => None,
        };
        Some(AnyEvent::State {
            state: Text(key),
            change,
            cursor,
        })
    }

    /// Counts a chunk as the response of the reader's connection, until it is written.
    fn charge_chunk(&self, caller: &HttpClient, chunk: String) -> Bytes {
        let own = caller.session.client();
        own.buffers.set(Buffer::Output, 0);

        let server = &mut *caller.server.borrow_mut();
        let connection = match self.watch.framing {
            Framing::ServerSent { .. } => Some(own),
            Framing::Lines { connection, .. } => server.global.clients.get(connection),
        };
        if let Some(buffers) = connection.map(|client| &client.buffers) {
            buffers.set(
                Buffer::Response,
                buffers.get(Buffer::Response) + chunk.len(),
            );
        }
        server.http.event_bytes += chunk.len() as u64;

        // The budget of clients counts the length, so the chunk must have no spare capacity.
        chunk.into_bytes().into_boxed_slice().into()
    }
}

impl Framing {
    fn append(self, chunk: &mut String, data: &str) {
        chunk.reserve(data.len() + MAX_FRAMING);
        // A string can always be written to.
        let _ = match self {
            Self::ServerSent { .. } => writeln!(chunk, "data: {data}\n"),
            Self::Lines { channel, .. } => writeln!(chunk, "{channel} 0 event {data}"),
        };
    }
}

/// Returns the event for a key that the reader may not watch.
fn denial_event(subject: &Subject, error: &AccessError) -> AnyEvent {
    let error = error.to_string();
    let key = Text(subject.key().to_vec());
    match subject {
        Subject::Value(_) => AnyEvent::DeniedKey { key, error },
        Subject::State(_) => AnyEvent::State {
            state: key,
            change: StateChange::Error(error),
            cursor: None,
        },
        Subject::Presence(_) => AnyEvent::DeniedPresence {
            presence: key,
            error,
        },
    }
}
