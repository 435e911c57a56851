//! Requests to JetStream that outlive the failure of a NATS node.
//!
//! A cluster drops requests without notice while it elects a leader. A request is *overdue* if a later echo has come
//! back, and its own reply has not. It is then sent again, and the first reply counts. A slow connection delays the
//! echo too, and so causes no repetition. Every write has a condition, which lets only one copy take effect.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_nats::header::{NATS_EXPECTED_LAST_SUBJECT_SEQUENCE, NATS_ROLLUP};
use async_nats::jetstream::stream::RawMessage;
use async_nats::jetstream::{Context, ContextBuilder, ErrorCode, message};
use async_nats::{Client, HeaderMap, PublishError, Request, RequestErrorKind, Subject};
use axum::body::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::sleep;

use super::connection::{NatsConnection, TIMEOUT};
use super::engine::parse_address;
use super::error::{FailureKind, NatsError, failed};
use super::request::ApiRequest;
use super::risks::Risk;
use super::signer::{Signer, signature};
use super::traffic::Traffic;
use crate::config::network::SharedLog;
use crate::slots::Range;

/// The time that a reply gets before the echo, and again after it.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The maximum number of copies of a request. They span two elections of NATS, which take up to 9 seconds each.
const MAX_ATTEMPTS: usize = 50;

/// The number of times that a stream is asked for a message that it should have. A new leader can answer before it has
/// applied all messages.
pub(super) const MAX_LOOKUPS: usize = 5;

/// The number of times that a write is repeated while a new stream does not listen yet.
const MAX_WAITS_FOR_STREAM: usize = 10;

/// A message of a stream.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct StreamMessage {
    pub(super) sequence: u64,
    pub(super) subject: Subject,
    pub(super) payload: Bytes,
    pub(super) signature: String,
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
    pub(super) signer: Arc<Signer>,
    /// The name of the shared log, without a range.
    pub(super) name: String,
    /// True once NATS has denied this connection the keyring.
    pub(super) is_keyring_denied: Cell<bool>,
    warnings: RefCell<BTreeMap<Risk, String>>,
    /// The prefix of the subjects, which depends on the domain.
    prefix: String,
    is_clustered: bool,
    /// True once the shared log is known to have several replicas.
    pub(super) is_replicated: Cell<bool>,
    /// The streams that [`Self::is_unready`] need not check again.
    ready_streams: RefCell<BTreeSet<String>>,
}

impl JetStream {
    pub(super) fn new(
        connection: NatsConnection,
        settings: &SharedLog,
        signer: &Arc<Signer>,
    ) -> Self {
        Self {
            signer: Arc::clone(signer),
            name: parse_address(&settings.address).0,
            is_keyring_denied: Cell::new(false),
            warnings: RefCell::default(),
            traffic: Traffic::new(connection.client().statistics()),
            prefix: settings.domain.as_ref().map_or_else(
                || "$JS.API".to_owned(),
                |domain| format!("$JS.{domain}.API"),
            ),
            is_clustered: connection.client().server_info().cluster.is_some(),
            is_replicated: Cell::new(false),
            ready_streams: RefCell::default(),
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

    pub(super) fn subject(&self, request: ApiRequest<'_>) -> String {
        format!("{}.{}", self.prefix, request.operation())
    }

    /// Returns the subject on which `async-nats` creates a stream.
    pub(super) fn creation_subject(&self, stream: &str) -> String {
        format!("{}.STREAM.CREATE.{stream}", self.prefix)
    }

    /// Returns the streams with the log and the snapshot of a range.
    pub(super) fn streams_of(&self, range: Option<Range>) -> [String; 2] {
        let name = match range {
            Some(Range { number, count }) => format!("{}-{count}-{number}", self.name),
            None => self.name.clone(),
        };
        [format!("{name}-0"), format!("OBJ_{name}")]
    }

    /// Returns the stream and the subject of a *register*: a stream that keeps only its last message.
    pub(super) fn register(&self, register: &str) -> (String, String) {
        (
            format!("{}-{register}", self.name),
            format!("{}.{register}", self.name),
        )
    }

    pub(super) fn set_warning(&self, risk: Risk, warning: Option<String>) {
        let mut warnings = self.warnings.borrow_mut();
        warnings.remove(&risk);
        warnings.extend(warning.map(|warning| (risk, warning)));
    }

    pub(super) fn has_warning(&self, risk: Risk) -> bool {
        self.warnings.borrow().contains_key(&risk)
    }

    /// Returns the risks that were found on this connection, and the errors of NATS that no request has reported.
    pub(super) fn warnings(&self) -> Vec<String> {
        let is_request = |subject: &str| {
            subject.starts_with(&self.prefix)
                || subject == self.register(super::admission::REGISTER).1
        };
        let mut warnings = self.connection.errors(is_request);
        warnings.extend(self.warnings.borrow().values().cloned());
        warnings
    }

    /// Signs and sends a message that is not stored.
    pub(super) async fn publish(
        &self,
        subject: String,
        payload: Vec<u8>,
    ) -> Result<(), PublishError> {
        let headers = self.signer.sign(&subject, &payload);
        self.client()
            .publish_with_headers(subject, headers, payload.into())
            .await
    }

    /// Sends a request that is safe to repeat.
    pub(super) async fn call(
        &self,
        request: ApiRequest<'_>,
        what: &'static str,
    ) -> Result<Value, NatsError> {
        let reply = self.request(request, what).await?;
        check(reply, what, &self.subject(request))
    }

    /// Returns the settings and the state of a stream, or `None` if it does not exist.
    pub(super) async fn find_stream(
        &self,
        stream: &str,
        what: &'static str,
    ) -> Result<Option<Value>, NatsError> {
        let reply = self
            .request(ApiRequest::StreamInfo { stream }, what)
            .await?;
        if error_code(&reply) == Some(ErrorCode::STREAM_NOT_FOUND) {
            return Ok(None);
        }
        check(reply, what, stream).map(Some)
    }

    /// Returns the last message of a subject.
    pub(super) async fn last_message(
        &self,
        stream: &str,
        subject: &str,
        what: &'static str,
    ) -> Result<Option<StreamMessage>, NatsError> {
        let request = ApiRequest::LastMessage { stream, subject };
        self.message(stream, request, what).await
    }

    /// Returns the sequence number of a subject's last message, or 0, without fetching the message. It sends a write
    /// whose condition cannot hold, so it needs the permission to publish.
    pub(super) async fn probe(&self, subject: &str, what: &'static str) -> Result<u64, NatsError> {
        let mut headers = HeaderMap::new();
        headers.insert(NATS_EXPECTED_LAST_SUBJECT_SEQUENCE, i64::MAX.to_string());
        let reply = Box::pin(self.write(subject, &headers, &Bytes::new(), true, what)).await?;

        let text = description(&reply);
        text.strip_prefix("wrong last sequence: ")
            .and_then(|sequence| sequence.parse().ok())
            .ok_or_else(|| NatsError::new(format!("{what}: {text} ({subject})")))
    }

    /// Returns the first message after a sequence number whose subject matches a filter.
    pub(super) async fn next_message(
        &self,
        stream: &str,
        filter: &str,
        after: u64,
        what: &'static str,
    ) -> Result<Option<StreamMessage>, NatsError> {
        let request = ApiRequest::NextMessage {
            stream,
            filter,
            after,
        };
        self.message(stream, request, what).await
    }

    /// Signs a message, and stores it at most once.
    pub(super) async fn store(
        &self,
        write: &ConditionalWrite<'_>,
        what: &'static str,
    ) -> Result<WriteOutcome, NatsError> {
        let mut headers = self.signer.sign(write.subject, &write.payload);
        headers.insert(NATS_EXPECTED_LAST_SUBJECT_SEQUENCE, write.after.to_string());
        if write.is_rollup {
            headers.insert(NATS_ROLLUP, "sub");
        }

        let may_be_new = write.after == 0;
        for _ in 0..MAX_LOOKUPS {
            let reply = self
                .write(write.subject, &headers, &write.payload, may_be_new, what)
                .await?;
            self.traffic.record_confirmed(write.payload.len());
            if is_full(&reply) {
                return Ok(WriteOutcome::Full);
            }
            if !description(&reply).starts_with("wrong last sequence") {
                let reply = check(reply, what, write.subject)
                    .map_err(|error| error.with_kind(FailureKind::Refused))?;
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

    /// Sends a message to a stream, and returns the reply. If the stream may be new, waits until it listens: NATS
    /// already lists a stream while another process is creating it.
    async fn write(
        &self,
        subject: &str,
        headers: &HeaderMap,
        payload: &Bytes,
        may_be_new: bool,
        what: &'static str,
    ) -> Result<Value, NatsError> {
        let mut waits = if may_be_new { MAX_WAITS_FOR_STREAM } else { 0 };
        loop {
            match self.exchange(subject, Some(headers), payload, what).await {
                Err(error) if error.kind == FailureKind::NoResponders && waits > 0 => waits -= 1,
                result => return result,
            }
            sleep(RETRY_DELAY).await;
        }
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

    /// Returns true if a stream of NATS 2.9 has never had a message. Another process may still be creating it, and a
    /// request for a message would then crash that server.
    async fn is_unready(
        &self,
        stream: &str,
        request: ApiRequest<'_>,
        what: &'static str,
    ) -> Result<bool, NatsError> {
        let is_known = self.ready_streams.borrow().contains(stream);
        if is_known || !self.client().server_info().version.starts_with("2.9.") {
            return Ok(false);
        }

        // NATS rejects a request without a body before it opens the stream. A missing permission shows all the same.
        self.exchange(&self.subject(request), None, &Bytes::new(), what)
            .await?;

        match self.call(ApiRequest::StreamInfo { stream }, what).await {
            Ok(info) if info["state"]["last_seq"] == 0 => return Ok(true),
            Ok(_) => {}
            // The user may be allowed to read messages all the same.
            Err(error) if error.kind == FailureKind::Denied => {}
            Err(error) => return Err(error),
        }
        self.ready_streams.borrow_mut().insert(stream.to_owned());
        Ok(false)
    }

    async fn message(
        &self,
        stream: &str,
        request: ApiRequest<'_>,
        what: &'static str,
    ) -> Result<Option<StreamMessage>, NatsError> {
        if Box::pin(self.is_unready(stream, request, what)).await? {
            return Ok(None);
        }

        let reply = self.request(request, what).await?;
        if error_code(&reply) == Some(ErrorCode::NO_MESSAGE_FOUND) {
            return Ok(None);
        }

        let raw = RawMessage::deserialize(&check(reply, what, stream)?["message"])
            .map_err(failed(what))?;
        let (sequence, subject) = (raw.sequence, raw.subject.as_str().into());
        // No member sends malformed headers, so such a message counts as empty.
        let message = message::StreamMessage::try_from(raw).ok();
        Ok(Some(StreamMessage {
            sequence,
            subject,
            signature: signature(message.as_ref().map(|message| &message.headers)),
            payload: message.map(|message| message.payload).unwrap_or_default(),
        }))
    }

    /// Like [`JetStream::call`], but returns an error of JetStream as a reply.
    pub(super) async fn request(
        &self,
        request: ApiRequest<'_>,
        what: &'static str,
    ) -> Result<Value, NatsError> {
        let (subject, payload) = (self.subject(request), request.payload());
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
            let reply = self.client().send_request(subject.to_owned(), request);
            match self.connection.unless_denied(subject, reply).await? {
                Ok(reply) => serde_json::from_slice(&reply.payload).map_err(failed(what)),
                // Only the leader of a stream listens to its subjects.
                Err(error)
                    if error.kind() == RequestErrorKind::NoResponders
                        && self.is_replicated.get() =>
                {
                    Ok(Value::Null)
                }
                Err(error) => {
                    let kind = match error.kind() {
                        RequestErrorKind::NoResponders => FailureKind::NoResponders,
                        _ => FailureKind::Other,
                    };
                    let text = format!("{} ({subject})", failed(what)(error));
                    Err(NatsError::new(text).with_kind(kind))
                }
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
            "{what}: the NATS cluster has no leader for {subject}; most of its nodes must be running, and have \
             free storage"
        )))
    }
}

/// Converts an error in the reply about a subject or a stream.
pub(super) fn check(reply: Value, what: &str, about: &str) -> Result<Value, NatsError> {
    if reply["error"].is_null() {
        return Ok(reply);
    }
    let kind = match error_code(&reply) {
        Some(ErrorCode::STREAM_NOT_FOUND) => FailureKind::NoStream,
        _ => FailureKind::Other,
    };
    Err(NatsError::new(format!("{what}: {} ({about})", description(&reply))).with_kind(kind))
}

pub(super) fn error_code(reply: &Value) -> Option<ErrorCode> {
    ErrorCode::deserialize(reply.get("error")?.get("err_code")?).ok()
}

pub(super) fn description(reply: &Value) -> &str {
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
    use serde_json::json;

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
