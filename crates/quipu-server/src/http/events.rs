//! `/v1/events`: the values of keys, the deltas of states, and presence (server-sent events).
//!
//! This file checks a request, and `watch.rs` sends its events.

use std::convert::Infallible;

use axum::body::{Body, Bytes};
use axum::http::{Method, StatusCode};
use futures_util::stream::poll_fn;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer};
use tokio::sync::mpsc::{self, Receiver};

use super::caller::HttpClient;
use super::endpoint::{Answer, Endpoint, HttpCall};
use super::json::Text;
use super::permits::admit_requests;
use super::prefixes::require_prefixes;
use super::problem::Problem;
use super::sources::random_name;
use super::watch::{AnyEvent, OpenStream, Watch};

const MAX_SOURCES: usize = 100;

/// The maximum number of keys in a stream of a client with a token.
const MAX_KEYS: usize = 1000;

/// The number of a stream's keys that count as one request for the rate of a client.
const KEYS_PER_REQUEST: usize = 10;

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
    /// A key at which the client is present, and hears of others. Can be repeated.
    #[serde(default, deserialize_with = "one_or_several")]
    #[schemars(with = "Vec<String>")]
    presence: Vec<Text>,
    /// The random id of the page, for `presence`.
    #[serde(default)]
    #[schemars(with = "String")]
    client: Text,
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

/// A stream of events.
pub(super) struct EventStream(Receiver<Bytes>);

impl Answer for EventStream {
    const MEDIA: &'static str = "text/event-stream";
    type Content = AnyEvent;

    fn body(mut self) -> Body {
        Body::from_stream(poll_fn(move |cx| self.0.poll_recv(cx).map(|event| event.map(Ok::<_, Infallible>))))
    }
}

pub(super) fn endpoints() -> [Endpoint; 2] {
    let about =
        "Watch keys with server-sent events: first their current values, then each change at any site.";
    let with_body = "Watch keys that are listed in the body, because they are too many for an address.";
    [(Method::GET, about), (Method::POST, with_body)]
        .map(|(method, about)| Endpoint::new(method, "/v1/events", about, begin))
}

async fn begin(call: HttpCall, keys: Keys) -> Result<EventStream, Problem> {
    check(&call, &keys).await?;
    let name = |name: &Text| random_name(&name.0).map(str::to_owned);
    let bytes = |texts: Vec<Text>| texts.into_iter().map(|text| text.0).collect();
    let (events, stream) = mpsc::channel(1);
    let watch = Watch {
        client: if keys.presence.is_empty() { String::new() } else { name(&keys.client)? },
        sources: keys.source.iter().map(name).collect::<Result<_, _>>()?,
        keys: bytes(keys.key),
        prefixes: bytes(keys.prefix),
        states: bytes(keys.state),
        presence: bytes(keys.presence),
        grant: call.grant(),
        events,
    };
    let (admit, admitted) = tokio::sync::oneshot::channel();
    let job = call.caller.submit(async |caller| match OpenStream::admit(caller, watch.grant.as_deref()) {
        Ok(_open) => {
            let _ = admit.send(Ok(()));
            watch.follow(caller).await;
        }
        Err(problem) => _ = admit.send(Err(problem)),
    });
    drop(job.await);
    admitted.await.unwrap_or(Ok(())).map(|()| EventStream(stream))
}

/// Refuses a request as a whole. A key that a token may not read gets an event instead, because a page has
/// one stream for all its keys.
async fn check(call: &HttpCall, keys: &Keys) -> Result<(), Problem> {
    let Keys { key, prefix, source, state, presence, .. } = keys;
    let count = key.len() + prefix.len() + state.len() + presence.len();
    if count == 0 {
        let cure = "add `?key=KEY` or `?prefix=PREFIX`";
        return Err(Problem::new(StatusCode::BAD_REQUEST, "no keys are named", cure));
    }
    let has_token = call.grant().is_some();
    if source.len() > MAX_SOURCES || has_token && count > MAX_KEYS {
        let detail = format!("a stream may have {MAX_SOURCES} sources, and with a token {MAX_KEYS} keys");
        return Err(Problem::new(StatusCode::BAD_REQUEST, detail, "name fewer"));
    }
    if let Some(grant) = call.grant().filter(|_| count >= KEYS_PER_REQUEST) {
        let requests = (count / KEYS_PER_REQUEST) as u64;
        let admit = async move |caller: &mut HttpClient| {
            admit_requests(&mut caller.server.borrow_mut(), &grant, requests)
        };
        call.caller.perform(admit).await?;
    }
    // A user may lack the permission. No token has it for a scan, which reads the names of all keys.
    if !prefix.is_empty() {
        call.run(&[b"SCAN", b"0", b"COUNT", b"1"]).await?;
        let prefixes = prefix.clone();
        call.caller.perform(async move |caller| require_prefixes(&caller.server.borrow(), &prefixes)).await?;
    }
    for key in key.iter().chain(state).filter(|_| !has_token) {
        call.run(&[b"TYPE", &key.0]).await?;
    }
    Ok(())
}
