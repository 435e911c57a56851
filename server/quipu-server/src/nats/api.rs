//! Requests to JetStream that outlive the failure of a NATS node.
//!
//! A cluster drops requests without notice while it elects a leader. A request is *overdue* if a later echo has come
//! back, and its own reply has not. It is then sent again, and the first reply counts. A slow connection delays the
//! echo too, and so causes no repetition. Every write has a condition, which lets only one copy take effect.
//!
//! [`JetStream::exchange`] sends all copies. A later copy of a write conflicts with an earlier one that was stored, so
//! [`JetStream::store`] reads the subject's last message to tell its own write from another's.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_nats::header::{NATS_EXPECTED_LAST_SUBJECT_SEQUENCE, NATS_ROLLUP};
use async_nats::jetstream::{Context, ContextBuilder, ErrorCode, message};
use async_nats::{Client, HeaderMap, PublishError, Request, RequestErrorKind, Subject};
use axum::body::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt, TryStreamExt};
use serde_json::Value;
use tokio::time::sleep;

use super::connection::{NatsConnection, TIMEOUT};
use super::engine::parse_address;
use super::error::{FailureKind, NatsError, failed};
use super::reply::{ApiReply, FoundMessage, StoredAt, StreamProgress};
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

/// A request or a write, as it is sent.
struct RawRequest<'a> {
    subject: &'a str,
    headers: Option<HeaderMap>,
    payload: Bytes,
    recipient: Recipient,
    /// The beginning of an error's text.
    what: &'static str,
}

/// The service or the stream that listens to the subject of a request.
#[derive(Clone, Copy)]
enum Recipient {
    /// It should listen already.
    Exists,
    /// It is a stream that may not listen yet: NATS already lists a stream while another process is creating it.
    MayBeNew,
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
        reply.into_body(what, &self.subject(request))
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
        if reply.error_code() == Some(ErrorCode::STREAM_NOT_FOUND) {
            return Ok(None);
        }
        reply.into_body(what, stream).map(Some)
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
        let request = RawRequest {
            headers: Some(headers),
            recipient: Recipient::MayBeNew,
            ..RawRequest::new(subject, Bytes::new(), what)
        };

        let reply = Box::pin(self.exchange(&request)).await?;
        reply
            .conflicting_sequence()
            .ok_or_else(|| NatsError::new(format!("{what}: {} ({subject})", reply.description())))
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

        let request = RawRequest {
            headers: Some(headers),
            recipient: match write.after {
                0 => Recipient::MayBeNew,
                _ => Recipient::Exists,
            },
            ..RawRequest::new(write.subject, write.payload.clone(), what)
        };

        for _ in 0..MAX_LOOKUPS {
            let reply = self.exchange(&request).await?;
            self.traffic.record_confirmed(write.payload.len());
            if !reply.is_conflict() {
                return WriteOutcome::of_reply(reply, &request);
            }

            let last = self.last_message(write.stream, write.subject, what).await?;
            match WriteOutcome::of_conflict(write, last) {
                Some(outcome) => return Ok(outcome),
                None => sleep(RETRY_DELAY).await,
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
        let subject = self.subject(request);
        self.exchange(&RawRequest::new(&subject, Bytes::new(), what))
            .await?;

        let describe = ApiRequest::StreamInfo { stream };
        let reply = self.request(describe, what).await;
        match reply.and_then(|reply| reply.into_body(what, &self.subject(describe))) {
            Ok(StreamProgress { state }) if state.last_seq == 0 => return Ok(true),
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
        if reply.error_code() == Some(ErrorCode::NO_MESSAGE_FOUND) {
            return Ok(None);
        }

        let FoundMessage { message: raw } = reply.into_body(what, stream)?;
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
    ) -> Result<ApiReply, NatsError> {
        let subject = self.subject(request);
        Box::pin(self.exchange(&RawRequest::new(&subject, request.payload(), what))).await
    }

    /// Sends copies of a request until a leader replies. The reply can be an error.
    async fn exchange(&self, request: &RawRequest<'_>) -> Result<ApiReply, NatsError> {
        let mut copies = FuturesUnordered::new();
        let (mut overdue, mut waits) = (0, 0);

        while overdue < MAX_ATTEMPTS {
            copies.push(self.send_copy(request));
            match self.first_reply(&mut copies, request).await {
                Ok(Some(reply)) => return Ok(reply),
                Ok(None) => overdue += 1,
                Err(error)
                    if error.kind == FailureKind::NoResponders
                        && waits < request.recipient.max_waits() =>
                {
                    copies.clear();
                    (overdue, waits) = (0, waits + 1);
                    sleep(RETRY_DELAY).await;
                }
                Err(error) => return Err(error),
            }
        }

        let RawRequest { what, subject, .. } = request;
        Err(NatsError::new(format!(
            "{what}: the NATS cluster has no leader for {subject}; most of its nodes must be running, and have \
             free storage"
        )))
    }

    /// Returns the first reply of a leader to one of the copies of a request, or `None` once they are overdue. A single
    /// server has no elections, so any reply counts there, and none is overdue.
    async fn first_reply(
        &self,
        copies: &mut FuturesUnordered<impl Future<Output = Result<ApiReply, NatsError>>>,
        request: &RawRequest<'_>,
    ) -> Result<Option<ApiReply>, NatsError> {
        if !self.is_clustered && !self.is_replicated.get() {
            return self.traffic.wait(copies.try_next()).await;
        }

        let mut replies = copies.filter(|result| {
            let is_election = match result {
                Ok(reply) => reply.lacks_leader(),
                // Only the leader of a replicated stream listens to its subjects.
                Err(error) => error.kind == FailureKind::NoResponders && self.is_replicated.get(),
            };
            std::future::ready(!is_election)
        });
        // The nodes get a second for each megabyte that they copy.
        let delay = Duration::from_micros(request.payload.len() as u64);
        tokio::select! {
            biased;
            Some(reply) = replies.next() => reply.map(Some),
            result = self.overdue(delay) => result.map(|()| None),
        }
    }

    /// Sends a request once, and waits for its reply without a time limit.
    async fn send_copy(&self, request: &RawRequest<'_>) -> Result<ApiReply, NatsError> {
        let RawRequest { subject, what, .. } = *request;
        let mut copy = Request::new()
            .payload(request.payload.clone())
            .timeout(None);
        copy.headers.clone_from(&request.headers);

        let reply = self.client().send_request(subject.to_owned(), copy);
        match self.connection.unless_denied(subject, reply).await? {
            Ok(reply) => ApiReply::parse(&reply.payload).map_err(failed(what)),
            Err(error) => {
                let kind = match error.kind() {
                    RequestErrorKind::NoResponders => FailureKind::NoResponders,
                    _ => FailureKind::Other,
                };
                let text = format!("{} ({subject})", failed(what)(error));
                Err(NatsError::new(text).with_kind(kind))
            }
        }
    }
}

impl WriteOutcome {
    /// Converts a reply that is no conflict.
    fn of_reply(reply: ApiReply, request: &RawRequest<'_>) -> Result<Self, NatsError> {
        let RawRequest { subject, what, .. } = *request;
        if reply.is_full() {
            return Ok(Self::Full);
        }
        reply
            .check(what, subject)
            .map_err(|error| error.with_kind(FailureKind::Refused))?;
        let StoredAt { sequence } = reply.into_body(what, subject)?;
        Ok(Self::Stored(sequence))
    }

    /// Explains a conflict by the subject's `last` message, which may be an earlier copy of the write. Returns `None`
    /// if the conflicting message is still on its way through the cluster.
    fn of_conflict(write: &ConditionalWrite<'_>, last: Option<StreamMessage>) -> Option<Self> {
        match last {
            None => (write.after > 0).then_some(Self::Conflict(0)),
            Some(last) if last.sequence <= write.after => None,
            Some(last) if last.payload == write.payload => Some(Self::Stored(last.sequence)),
            Some(last) => Some(Self::Conflict(last.sequence)),
        }
    }
}

impl<'a> RawRequest<'a> {
    /// Creates a request without headers, whose recipient exists.
    const fn new(subject: &'a str, payload: Bytes, what: &'static str) -> Self {
        Self {
            subject,
            headers: None,
            payload,
            recipient: Recipient::Exists,
            what,
        }
    }
}

impl Recipient {
    /// Returns the number of times that a request is repeated while nobody listens to its subject.
    const fn max_waits(self) -> usize {
        match self {
            Self::Exists => 0,
            Self::MayBeNew => MAX_WAITS_FOR_STREAM,
        }
    }
}
