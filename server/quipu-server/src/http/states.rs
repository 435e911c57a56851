//! `/v1/states`: keys that hold a *state*, which is a CRDT of `quipu-crdt`. A client keeps a replica, and exchanges
//! deltas with the server in both directions.
//!
//! A *generation* identifies one creation of a key, so a client notices if the key was removed and created again.

use axum::http::Method;
use quipu_crdt::dynamic::{AnyError, AnyState};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::caller::HttpClient;
use super::endpoint::{Endpoint, HttpCall, Json, Nothing};
use super::json::{Base64, Reply};
use super::permits::{admit_write, max_key_size};
use super::problem::Problem;
use super::token::Right;
use super::values::KeyUnavailable;
use crate::net::resp::encode;

const STATE: &str = "/v1/states/{key}";
const COMMAND: &[u8] = b"QUIPU.STATE";

const MAX_DELTAS: usize = 1000;

pub(super) fn endpoints() -> [Endpoint; 3] {
    const EXCHANGE: &str =
        "Synchronize a state of quipu-crdt: merge a delta, and get what a version lacks.";
    [
        Endpoint::new(
            Method::GET,
            STATE,
            "Read the value of a state, such as a cart or a text.",
            read,
        ),
        Endpoint::new(Method::POST, STATE, EXCHANGE, exchange),
        Endpoint::command(Method::DELETE, STATE, "Remove a state.", "DEL"),
    ]
}

/// The value of a state.
#[derive(Serialize, JsonSchema)]
struct StateValue {
    value: Value,
}

async fn read(call: HttpCall, _: Nothing) -> Result<Json<StateValue>, Problem> {
    call.require(Right::Read, call.key())?;
    let json = call.run_unchecked(&[COMMAND, b"GET", call.key()]).await?;
    let json = json.text().ok_or_else(|| Problem::missing("state"))?;
    Ok(Json(StateValue {
        value: value_of(&json.0),
    }))
}

/// Parses the reply of `QUIPU.STATE GET`. The library nests documents less deeply than the parser allows.
pub(super) fn value_of(json: &[u8]) -> Value {
    serde_json::from_slice(json).unwrap_or_default()
}

/// The client's half of an exchange.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Offer {
    /// A delta or a whole state to merge.
    delta: Option<Base64>,
    /// Up to 1,000 further deltas, from a client that cannot join them itself. All are merged, or none.
    #[serde(default)]
    deltas: Vec<Base64>,
    /// The client's version, if it wants what it lacks. An empty one asks for everything.
    version: Option<Base64>,
    /// The generation from an earlier response. If that state was removed, the status is 410.
    generation: Option<String>,
    /// True if even an empty delta creates a missing key. The client then has a generation for its first upload.
    #[serde(default)]
    create: bool,
    /// True if only the type of `deltas` counts. With `create`, a client that cannot make an empty state gets one.
    #[serde(default)]
    empty: bool,
}

/// The server's half of an exchange.
#[derive(Default, Serialize, JsonSchema)]
struct Exchanged {
    /// True if the delta changed the state.
    #[serde(rename = "news")]
    has_changed: bool,
    /// The name of this creation of the key. Null if the key is missing.
    generation: Option<String>,
    /// The changes that the client's version lacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    delta: Option<Base64>,
    /// The server's version, if the client sent its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<Base64>,
}

async fn exchange(call: HttpCall, mut offer: Offer) -> Result<Json<Exchanged>, Problem> {
    call.require(Right::Read, call.key())?;
    if !offer.deltas.is_empty() {
        call.require(Right::Write, call.key())?;
        offer.join_deltas()?;
    }

    let key = call.key().to_vec();
    let grant = call.grant();
    let exchanged = call.caller.run_job(async move |caller| {
        if offer.delta.is_some()
            && let Some(grant) = grant
        {
            admit_write(&mut caller.server.borrow_mut(), &grant, &key)?;
        }
        offer.run(caller, &key).await
    });
    exchanged.await.map(Json)
}

impl Offer {
    /// Replaces `deltas` and `delta` by their join or, with `empty`, by an empty state of their type.
    fn join_deltas(&mut self) -> Result<(), Problem> {
        if self.deltas.len() > MAX_DELTAS {
            return Err(Problem::of_reply(&format!(
                "TOOLARGE a request may have {MAX_DELTAS} deltas"
            )));
        }

        let bad_state = |error: AnyError| {
            Problem::of_reply(&format!("BADSTATE the deltas cannot be joined: {error}"))
        };
        let mut joined: Option<AnyState> = None;
        for delta in self.deltas.drain(..).chain(self.delta.take()) {
            let delta = AnyState::decode(&delta.0).map_err(bad_state)?;
            match &mut joined {
                Some(joined) => _ = joined.join(&delta).map_err(bad_state)?,
                None => joined = Some(delta),
            }
        }

        if self.empty {
            joined = joined.map(|state| state.empty());
        }
        self.delta = joined.map(|state| Base64(state.encode()));
        Ok(())
    }

    /// Reads what the client lacks, joins its delta, and returns the server's generation and version.
    async fn run(&self, caller: &mut HttpClient, key: &[u8]) -> Result<Exchanged, Problem> {
        let known = self.generation.as_ref().map(String::as_bytes);
        let generation = |known: Option<&[u8]>| {
            encode(&[&[COMMAND, b"GENERATION", key], known.as_slice()].concat())
        };
        let since = self
            .version
            .as_ref()
            .map(|version| encode(&[COMMAND, b"SINCE", key, &version.0]));
        let mut exchanged = Exchanged::default();

        // Reading comes first, so that a corrupt version changes nothing and the delta is not sent back.
        if let Some(since) = &since {
            let [_, delta] = caller.call_all([generation(known), since.clone()]).await?;
            exchanged.delta = Base64::of(delta);
        }

        let current = if let Some(delta) = &self.delta {
            let limit = max_key_size(&caller.server.borrow()).to_string();
            let mut join = vec![
                COMMAND,
                b"JOIN",
                key,
                &delta.0,
                b"MAXSIZE",
                limit.as_bytes(),
            ];
            if let Some(known) = known {
                join.extend([&b"GENERATION"[..], known]);
            }
            if self.create {
                join.push(b"CREATE");
            }

            let [changed, current] = caller.call_all([encode(&join), generation(None)]).await?;
            exchanged.has_changed = changed == Reply::Integer(1);
            current
        } else {
            let [current] = caller.call_all([generation(known)]).await?;
            current
        };
        exchanged.generation = current
            .text()
            .and_then(|text| String::from_utf8(text.0).ok());

        if let Some(since) = since {
            let [version] = caller
                .call_all([encode(&[COMMAND, b"VERSION", key])])
                .await?;
            exchanged.version = Base64::of(version);
            if exchanged.delta.is_none() && exchanged.version.is_some() {
                // The key did not exist at the first read, so read what the client lacks now.
                exchanged.delta = match caller.call_all([since]).await {
                    Err(problem) if problem.is_temporary() => return Err(problem),
                    replies => replies.ok().and_then(|[delta]| Base64::of(delta)),
                };
            }
        }
        Ok(exchanged)
    }
}

/// An event about a state. It has one of `delta`, `version` and `error`.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "StateNews")]
pub(super) enum StateChange {
    /// The changes since the previous event.
    Delta(Base64),
    /// The server's version, or null for a missing key. The client may lack changes, and must POST its own.
    Version(Option<Base64>),
    /// The reason why the state cannot be read.
    Error(String),
}

/// Returns the change of a state since a client's cursor, if there is one, and advances the cursor. The cursor is
/// an opaque value from `QUIPU.STATE CHANGES`. With an empty one, the result is the server's version.
pub(super) async fn read_change(
    caller: &mut HttpClient,
    key: &[u8],
    cursor: &mut Vec<u8>,
) -> Result<Option<StateChange>, KeyUnavailable> {
    let mut parts = match caller.call(&[COMMAND, b"CHANGES", key, cursor]).await {
        reply if reply.is_unavailable() => return Err(KeyUnavailable),
        Reply::Error(error) => return Ok(Some(StateChange::Error(error))),
        reply => reply.parts().into_iter(),
    };

    *cursor = parts.next().and_then(Reply::text).unwrap_or_default().0;
    if let Some(delta) = parts.next().and_then(Base64::of) {
        return Ok((!delta.0.is_empty()).then_some(StateChange::Delta(delta)));
    }

    let version = caller.call(&[COMMAND, b"VERSION", key]).await;
    if version.is_unavailable() {
        // Without a cursor, the next read sends the version.
        cursor.clear();
        return Err(KeyUnavailable);
    }
    Ok(Some(StateChange::Version(Base64::of(version))))
}
