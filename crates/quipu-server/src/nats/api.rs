//! Requests to JetStream that outlive the failure of a NATS node.
//!
//! A cluster drops requests without notice while it elects a leader. A request is *overdue* if a later echo has come
//! back, and its own reply has not. It is then sent again, and the first reply counts. A slow connection delays the
//! echo too, and so causes no repetition. Every write has a condition, which lets only one copy take effect.

use std::cell::Cell;
use std::time::Duration;

use async_nats::header::NATS_EXPECTED_LAST_SUBJECT_SEQUENCE;
use async_nats::jetstream::{Context, ContextBuilder, ErrorCode};
use async_nats::{Client, HeaderMap, Request, RequestErrorKind, Subject};
use axum::body::Bytes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::connection::{NatsConnection, TIMEOUT};
use super::error::{FailureKind, NatsError, failed};
use super::traffic::Traffic;

/// The time that a reply gets before the echo, and again after it.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The maximum number of copies of a request. They span two elections of NATS, which take up to 9 seconds each.
const MAX_ATTEMPTS: usize = 50;

/// The number of times that a stream is asked for a message that it should have. A new leader can answer before it has
/// applied all messages.
pub(super) const MAX_LOOKUPS: usize = 5;

/// A message of a stream.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct StreamMessage {
    pub(super) sequence: u64,
    pub(super) subject: Subject,
    pub(super) payload: Bytes,
}

/// A message that is stored only if the last one of its subject has the sequence number `after`, or 0 for none.
pub(super) struct ConditionalWrite<'a> {
    pub(super) stream: &'a str,
    pub(super) subject: &'a str,
    pub(super) after: u64,
    pub(super) payload: Bytes,
    /// True if the message replaces the earlier ones of its subject.
    pub(super) is_rollup: bool,
}

/// The result of a [`ConditionalWrite`].
pub(super) enum WriteOutcome {
    /// The message has this sequence number.
    Stored(u64),
    /// The last message of the subject has this other sequence number, or 0.
    Conflict(u64),
    /// The stream, the account or the server has reached a limit.
    Full,
}

/// The JetStream API on one connection. In its methods, `what` begins the text of an error.
pub(super) struct JetStream {
    pub(super) connection: NatsConnection,
    pub(super) traffic: Traffic,
    /// The prefix of the subjects, which depends on the domain.
    prefix: String,
    is_clustered: bool,
    /// True once the shared log is known to have several replicas.
    pub(super) is_replicated: Cell<bool>,
}

impl JetStream {
    pub(super) fn new(connection: NatsConnection, domain: Option<&str>) -> Self {
        Self {
            traffic: Traffic::new(connection.client().statistics()),
            prefix: domain.map_or_else(
                || "$JS.API".to_owned(),
                |domain| format!("$JS.{domain}.API"),
            ),
            is_clustered: connection.client().server_info().cluster.is_some(),
            is_replicated: Cell::new(false),
            connection,
        }
    }

    pub(super) const fn client(&self) -> &Client {
        self.connection.client()
    }

    /// Returns the typed API of `async-nats`, which repeats no request.
    pub(super) fn context(&self) -> Context {
        ContextBuilder::new()
            .api_prefix(&self.prefix)
            .timeout(TIMEOUT)
            .build(self.client().clone())
    }

    /// Returns the subject of an operation such as `STREAM.INFO.NAME`.
    pub(super) fn subject(&self, operation: &str) -> String {
        format!("{}.{operation}", self.prefix)
    }

    /// Calls an operation that is safe to repeat.
    pub(super) async fn call(
        &self,
        operation: &str,
        body: Value,
        what: &'static str,
    ) -> Result<Value, NatsError> {
        check(self.request(operation, body, what).await?, what)
    }

    /// Returns the settings and the state of a stream, or `None` if it does not exist.
    pub(super) async fn find_stream(
        &self,
        stream: &str,
        what: &'static str,
    ) -> Result<Option<Value>, NatsError> {
        let reply = self
            .request(&format!("STREAM.INFO.{stream}"), json!({}), what)
            .await?;
        if error_code(&reply) == Some(ErrorCode::STREAM_NOT_FOUND) {
            return Ok(None);
        }
        check(reply, what).map(Some)
    }

    /// Returns the last message of a subject.
    pub(super) async fn last_message(
        &self,
        stream: &str,
        subject: &str,
        what: &'static str,
    ) -> Result<Option<StreamMessage>, NatsError> {
        self.message(stream, json!({ "last_by_subj": subject }), what)
            .await
    }

    /// Returns the first message after a sequence number whose subject matches a filter.
    pub(super) async fn next_message(
        &self,
        stream: &str,
        filter: &str,
        after: u64,
        what: &'static str,
    ) -> Result<Option<StreamMessage>, NatsError> {
        self.message(
            stream,
            json!({ "seq": after + 1, "next_by_subj": filter }),
            what,
        )
        .await
    }

    /// Stores a message at most once.
    pub(super) async fn store(
        &self,
        write: &ConditionalWrite<'_>,
        what: &'static str,
    ) -> Result<WriteOutcome, NatsError> {
        let mut headers = HeaderMap::new();
        headers.insert(NATS_EXPECTED_LAST_SUBJECT_SEQUENCE, write.after.to_string());
        if write.is_rollup {
            headers.insert("Nats-Rollup", "sub");
        }

        for _ in 0..MAX_LOOKUPS {
            let reply = self
                .exchange(write.subject, Some(&headers), &write.payload, what)
                .await?;
            self.traffic.record_confirmed(write.payload.len());
            if is_full(&reply) {
                return Ok(WriteOutcome::Full);
            }
            if !description(&reply).starts_with("wrong last sequence") {
                let reply =
                    check(reply, what).map_err(|error| error.with_kind(FailureKind::Refused))?;
                return u64::deserialize(&reply["seq"])
                    .map(WriteOutcome::Stored)
                    .map_err(failed(what));
            }

            // An earlier copy may be stored, or may still be on its way through the cluster.
            let last = self.last_message(write.stream, write.subject, what).await?;
            match last {
                Some(last) if last.sequence > write.after && last.payload == write.payload => {
                    return Ok(WriteOutcome::Stored(last.sequence));
                }
                Some(last) if last.sequence > write.after => {
                    return Ok(WriteOutcome::Conflict(last.sequence));
                }
                None if write.after > 0 => return Ok(WriteOutcome::Conflict(0)),
                _ => sleep(RETRY_DELAY).await,
            }
        }
        Err(
            NatsError::new(format!("{what}: NATS lacks the previous message"))
                .with_kind(FailureKind::Transient),
        )
    }

    /// Completes when a reply that is expected within `delay` is overdue. Fails if the connection is silent.
    pub(super) async fn overdue(&self, delay: Duration) -> Result<(), NatsError> {
        sleep(delay + RETRY_DELAY).await;
        let echo = async {
            self.connection.echo().await;
            Ok(())
        };
        Box::pin(self.traffic.wait(echo)).await?;
        sleep(RETRY_DELAY).await;
        Ok(())
    }

    async fn message(
        &self,
        stream: &str,
        query: Value,
        what: &'static str,
    ) -> Result<Option<StreamMessage>, NatsError> {
        let reply = self
            .request(&format!("STREAM.MSG.GET.{stream}"), query, what)
            .await?;
        if error_code(&reply) == Some(ErrorCode::NO_MESSAGE_FOUND) {
            return Ok(None);
        }

        let message = &check(reply, what)?["message"];
        let text = |field: &str| message[field].as_str().unwrap_or_default();
        Ok(Some(StreamMessage {
            sequence: u64::deserialize(&message["seq"]).map_err(failed(what))?,
            subject: text("subject").into(),
            payload: STANDARD.decode(text("data")).map_err(failed(what))?.into(),
        }))
    }

    async fn request(
        &self,
        operation: &str,
        body: Value,
        what: &'static str,
    ) -> Result<Value, NatsError> {
        let (subject, payload) = (self.subject(operation), body.to_string().into());
        Box::pin(self.exchange(&subject, None, &payload, what)).await
    }

    /// Sends a request until a leader replies. The reply can be an error.
    async fn exchange(
        &self,
        subject: &str,
        headers: Option<&HeaderMap>,
        payload: &Bytes,
        what: &'static str,
    ) -> Result<Value, NatsError> {
        let attempt = || async move {
            let mut request = Request::new().payload(payload.clone()).timeout(None);
            request.headers = headers.cloned();
            match self
                .client()
                .send_request(subject.to_owned(), request)
                .await
            {
                Ok(reply) => serde_json::from_slice(&reply.payload).map_err(failed(what)),
                // Only the leader of a stream listens to its subjects.
                Err(error)
                    if error.kind() == RequestErrorKind::NoResponders
                        && self.is_replicated.get() =>
                {
                    Ok(Value::Null)
                }
                Err(error) => Err(failed(what)(error)),
            }
        };
        if !self.is_clustered && !self.is_replicated.get() {
            return self.traffic.wait(attempt()).await;
        }

        // The nodes get a second for each megabyte that they copy.
        let delay = Duration::from_micros(payload.len() as u64);
        let mut attempts = FuturesUnordered::new();
        for _ in 0..MAX_ATTEMPTS {
            attempts.push(attempt());
            let mut replies = attempts
                .by_ref()
                .filter(|reply| std::future::ready(!reply.as_ref().is_ok_and(lacks_leader)));
            tokio::select! {
                biased;
                Some(reply) = replies.next() => return reply,
                result = self.overdue(delay) => result?,
            }
        }
        Err(NatsError::new(format!(
            "{what}: the NATS cluster has no leader; most of its nodes must be running"
        )))
    }
}

fn check(reply: Value, what: &str) -> Result<Value, NatsError> {
    if reply["error"].is_null() {
        Ok(reply)
    } else {
        Err(NatsError::new(format!("{what}: {}", description(&reply))))
    }
}

fn error_code(reply: &Value) -> Option<ErrorCode> {
    ErrorCode::deserialize(reply.get("error")?.get("err_code")?).ok()
}

fn description(reply: &Value) -> &str {
    reply["error"]["description"].as_str().unwrap_or_default()
}

/// Returns true for the replies during an election. Followers then describe their streams, which may be outdated.
fn lacks_leader(reply: &Value) -> bool {
    let is_of_follower =
        reply["config"]["num_replicas"].as_u64() > Some(1) && reply["cluster"]["leader"].is_null();
    reply.is_null()
        || is_of_follower
        || description(reply).starts_with("raft:")
        || matches!(
            error_code(reply),
            Some(ErrorCode::CLUSTER_NOT_AVAILABLE | ErrorCode::CLUSTER_NOT_LEADER)
        )
}

fn is_full(reply: &Value) -> bool {
    match error_code(reply) {
        Some(ErrorCode::STREAM_STORE_FAILED) => description(reply).starts_with("maximum"),
        Some(ErrorCode::ACCOUNT_RESOURCES_EXCEEDED | ErrorCode::INSUFFICIENT_RESOURCES) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elections_and_limits_are_told_from_other_errors() {
        for (code, text, expected) in [
            (
                10008,
                "JetStream system temporarily unavailable",
                (true, false),
            ),
            (0, "raft: not leader", (true, false)),
            (10077, "maximum bytes exceeded", (false, true)),
            (10002, "resource limits exceeded for account", (false, true)),
            (10077, "input/output error", (false, false)),
        ] {
            let reply = json!({ "error": { "err_code": code, "description": text } });
            assert_eq!((lacks_leader(&reply), is_full(&reply)), expected, "{text}");
        }
    }

    #[test]
    fn only_the_leader_describes_a_replicated_stream() {
        let mut info = json!({ "config": { "num_replicas": 3 }, "cluster": {} });
        assert!(lacks_leader(&info));
        info["cluster"]["leader"] = "one".into();
        assert!(!lacks_leader(&info));
    }
}
