//! `/v1/events`: the values of keys, the deltas of states, and presence (server-sent events).
//!
//! This file checks a request, and `watch.rs` sends its events. `states.rs`, `sources.rs` and `presence.rs` explain
//! states, sources and presence. A *watch* follows the keys of one *reader*, which is a stream of server-sent events or
//! a channel of a WebSocket.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use axum::body::{Body, Bytes};
use axum::http::{Method, StatusCode};
use futures_util::stream::poll_fn;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::sync::oneshot;

use super::caller::{CallerHandle, HttpClient};
use super::collections::Selection;
use super::endpoint::{Answer, Endpoint, HttpCall};
use super::json::Text;
use super::permits::charge_requests;
use super::prefixes::require_prefixes;
use super::problem::Problem;
use super::sources::parse_client_name;
use super::unsent::Subject;
use super::values::MAX_ENTRIES;
use super::watch::{AnyEvent, Framing, Interest, MAX_KEYS, Watch, WatchUpdate};

const MAX_SOURCES: usize = 100;

/// The number of a stream's keys that count as one request for the rate of a client.
pub(super) const KEYS_PER_REQUEST: usize = 10;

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
    /// A source whose position each value comes with. Can be repeated.
    #[serde(default, deserialize_with = "one_or_several")]
    #[schemars(with = "Vec<String>")]
    source: Vec<Text>,
    /// The key of a state whose deltas are sent. Can be repeated.
    #[serde(default, deserialize_with = "one_or_several")]
    #[schemars(with = "Vec<String>")]
    state: Vec<Text>,
    /// A key at which the client is present, and is notified of others. Can be repeated.
    #[serde(default, deserialize_with = "one_or_several")]
    #[schemars(with = "Vec<String>")]
    presence: Vec<Text>,
    /// The number of members that the events of a leaderboard show, from 1 to 1000. The default is 1000.
    top: Option<usize>,
    /// The random id of the page, for `presence`.
    #[serde(default)]
    #[schemars(with = "String")]
    client: Text,
    /// For states, the `cursor` of their last event in an earlier stream. If this is present, events of states
    /// have a `cursor`.
    cursors: Option<BTreeMap<String, String>>,
    /// For sets and hashes among the watched keys, the part to follow. Their events then have a `view` or a `patch`
    /// instead of a `value`.
    #[serde(default)]
    collections: BTreeMap<String, Selection>,
}

impl Keys {
    /// Returns the keys of `key`, `state` and `presence`, each with the kind of its events. Prefixes are left out.
    pub(super) fn subjects(self) -> BTreeSet<Subject> {
        let values = self.key.into_iter().map(|key| Subject::Value(key.0));
        let states = self.state.into_iter().map(|key| Subject::State(key.0));
        let presences = self
            .presence
            .into_iter()
            .map(|key| Subject::Presence(key.0));
        values.chain(states).chain(presences).collect()
    }

    /// Checks the keys that a WebSocket channel asks to watch, and converts them into an [`Interest`].
    pub(super) async fn for_socket(self, call: &HttpCall) -> Result<Interest, Problem> {
        if !self.prefix.is_empty() || self.cursors.is_some() {
            let detail = "a socket has no `prefix` or `cursors`";
            return Err(Problem::new(
                StatusCode::BAD_REQUEST,
                detail,
                "use /v1/events",
            ));
        }
        check(call, &self).await?;
        self.into_interest()
    }

    fn into_interest(mut self) -> Result<Interest, Problem> {
        let name = |name: &Text| parse_client_name(&name.0).map(str::to_owned);
        let client = if self.presence.is_empty() {
            String::new()
        } else {
            name(&self.client)?
        };
        let sources: Vec<String> = self.source.iter().map(name).collect::<Result<_, _>>()?;

        let mut known = self.cursors.take().unwrap_or_default();
        let mut cursors = BTreeMap::new();
        for Text(key) in &self.state {
            if let Ok(name) = str::from_utf8(key)
                && let Some(cursor) = known.remove(name)
            {
                cursors.insert(key.clone(), cursor.into_bytes());
            }
        }

        let sources = (!sources.is_empty()).then_some(sources);
        Ok(Interest {
            collections: std::mem::take(&mut self.collections),
            top: self.top,
            subjects: self.subjects(),
            sources,
            client,
            cursors,
        })
    }
}

fn one_or_several<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Text>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum OneOrSeveral {
        Several(Vec<Text>),
        One(Text),
    }

    Ok(match OneOrSeveral::deserialize(deserializer)? {
        OneOrSeveral::Several(texts) => texts,
        OneOrSeveral::One(text) => vec![text],
    })
}

/// A stream of events.
pub(super) struct EventStream {
    events: Receiver<Bytes>,
    /// Dropping this sender ends the watch.
    updates: Sender<WatchUpdate>,
}

impl Answer for EventStream {
    const MEDIA: &'static str = "text/event-stream";
    // Without it, nginx holds events back until its buffer is full.
    const HEADERS: &'static [(&'static str, &'static str)] = &[("x-accel-buffering", "no")];
    type Content = AnyEvent;

    fn body(self) -> Body {
        let Self {
            mut events,
            updates,
        } = self;
        Body::from_stream(poll_fn(move |cx| {
            // The closure owns the sender, so the watch ends when the body is dropped.
            let _owned = &updates;
            events
                .poll_recv(cx)
                .map(|event| event.map(Ok::<_, Infallible>))
        }))
    }
}

pub(super) fn endpoints() -> [Endpoint; 2] {
    let summary = "Watch keys with server-sent events: first their current values, then each change at any site.";
    let with_body =
        "Watch keys that are listed in the body, because they are too many for an address.";
    [(Method::GET, summary), (Method::POST, with_body)]
        .map(|(method, summary)| Endpoint::new(method, "/v1/events", summary, begin))
}

/// Handles `/v1/events`: checks the request, starts a watch, and returns its stream.
async fn begin(call: HttpCall, mut keys: Keys) -> Result<EventStream, Problem> {
    if keys.key.len() + keys.prefix.len() + keys.state.len() + keys.presence.len() == 0 {
        let hint = "add `?key=KEY` or `?prefix=PREFIX`";
        return Err(Problem::new(
            StatusCode::BAD_REQUEST,
            "no keys are named",
            hint,
        ));
    }
    check(&call, &keys).await?;

    let (sender, events) = mpsc::channel(1);
    let (updates, receiver) = mpsc::channel(1);
    let has_cursors = keys.cursors.is_some();
    if has_cursors {
        // The states may be unchanged, and the reader must still see that its stream works.
        let _ = sender.try_send(Bytes::from_static(b":\n\n"));
    }

    let framing = Framing::ServerSent { has_cursors };
    let mut watch = Watch::new(call.grant(), framing, sender, receiver);
    watch.prefixes = keys.prefix.drain(..).map(|prefix| prefix.0).collect();

    // The queue has room, and `check` has counted the keys.
    let _ = updates.try_send(WatchUpdate::Add(
        keys.into_interest()?,
        oneshot::channel().0,
    ));
    drop(start(&call.caller, watch).await?);
    Ok(EventStream { events, updates })
}

/// Starts a watch as a job of the connection's [`HttpClient`], which runs no other job meanwhile. The receiver
/// completes when the watch has ended.
pub(super) async fn start(
    caller: &CallerHandle,
    watch: Watch,
) -> Result<oneshot::Receiver<()>, Problem> {
    let (admit, admitted) = oneshot::channel();
    let job = caller.submit(async |caller| match watch.admit(caller) {
        Ok(watcher) => {
            let _ = admit.send(Ok(()));
            watcher.follow(caller).await;
        }
        Err(problem) => _ = admit.send(Err(problem)),
    });

    let end = job.await;
    admitted.await.unwrap_or(Ok(())).map(|()| end)
}

/// Checks a request as a whole. With a token, it charges the keys to the client's rate limit. A key that the token may
/// not read does not fail the request: it gets an error event, because a web page has one stream for all its keys.
/// Without a token, a `key` or `state` that the user's ACL denies fails the request.
async fn check(call: &HttpCall, keys: &Keys) -> Result<(), Problem> {
    let Keys {
        key,
        prefix,
        source,
        state,
        presence,
        collections,
        ..
    } = keys;
    collections.values().try_for_each(Selection::check)?;

    if keys
        .top
        .is_some_and(|top| !(1..=MAX_ENTRIES).contains(&top))
    {
        let detail = format!("`top` must be from 1 to {MAX_ENTRIES}");
        return Err(Problem::new(
            StatusCode::BAD_REQUEST,
            detail,
            "add `?top=10`",
        ));
    }

    let count = key.len().max(collections.len()) + prefix.len() + state.len() + presence.len();
    let has_token = call.grant().is_some();
    if source.len() > MAX_SOURCES || (has_token && count > MAX_KEYS) {
        let detail =
            format!("a stream may have {MAX_SOURCES} sources, and with a token {MAX_KEYS} keys");
        return Err(Problem::new(StatusCode::BAD_REQUEST, detail, "name fewer"));
    }

    if count >= KEYS_PER_REQUEST
        && let Some(grant) = call.grant()
    {
        let requests = (count / KEYS_PER_REQUEST) as u64;
        let charge = async move |caller: &mut HttpClient| {
            charge_requests(&mut caller.server.borrow_mut(), &grant, requests);
            Ok(())
        };
        call.caller.run_job(charge).await?;
    }

    // Prefixes need `SCAN`, which reads the names of all keys. No token allows it, and a user's ACL may not.
    if !prefix.is_empty() {
        call.run(&[b"SCAN", b"0", b"COUNT", b"1"]).await?;
        let prefixes = prefix.clone();
        call.caller
            .run_job(async move |caller| require_prefixes(&caller.server.borrow(), &prefixes))
            .await?;
    }

    // `TYPE` fails if the user's ACL denies the key.
    if !has_token {
        for key in key.iter().chain(state) {
            call.run(&[b"TYPE", &key.0]).await?;
        }
    }
    Ok(())
}
