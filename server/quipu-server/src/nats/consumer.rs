//! A consumer of a stream, with a limit on the bytes in flight.
//!
//! The ordered consumer of `async-nats` limits only the message count, and notices silence after 30 s.

use std::rc::Rc;
use std::time::Duration;

use async_nats::header::NATS_LAST_CONSUMER;
use async_nats::jetstream::{self, Context, ErrorCode};
use async_nats::{Message, PublishError, StatusCode, Subscriber};
use futures_util::{FutureExt, StreamExt};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::sleep;

use super::api::{JetStream, StreamMessage};
use super::error::{FailureKind, NatsError, failed};
use super::request::ApiRequest;
use super::risks::Risk;
use super::signer::signature;

/// The limits of one pull request.
pub(super) const MAX_BYTES: usize = 2 << 20;
const MAX_MESSAGES: usize = 16_384;

/// Maximum number of messages that are passed on at a time.
const MAX_BATCH: usize = 256;

/// The interval at which NATS confirms an idle pull request.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// That interval for a replicated stream, which another node can serve.
const FAST_HEARTBEAT: Duration = Duration::from_millis(400);

/// The descriptions of the status of a pull request that has reached a limit.
const BYTES_EXCEEDED: &str = "Message Size Exceeds MaxBytes";
const BATCH_COMPLETED: &str = "Batch Completed";

/// The time between two attempts to create a consumer, while NATS allows no further one.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

const NO_CONSUMER: &str =
    "NATS allows no further consumer, so this site polls the log: raise max_consumers";

pub(super) const CANNOT_READ: &str = "cannot read";
const LOST: &str = "a delivery was lost";

/// An ephemeral consumer with at most one pull request.
pub(super) struct Consumer {
    api: Rc<JetStream>,
    context: Context,
    stream: String,
    name: String,
    /// The subject of the replies to pull requests.
    inbox: String,
    messages: Subscriber,
    /// The number of messages of a pull request.
    batch: usize,
    /// The number of messages that this consumer has received.
    delivered: u64,
    /// The messages and bytes that the current pull request can still deliver.
    pending_messages: usize,
    pending_bytes: usize,
}

impl Consumer {
    /// Begins to read after the sequence number `position`. An empty `filter` matches all subjects.
    pub(super) async fn new(
        api: Rc<JetStream>,
        stream: String,
        filter: String,
        position: u64,
    ) -> Result<Self, NatsError> {
        // NATS chooses a name and a node for each copy of this request, so one of them avoids a failed node.
        let request = ApiRequest::CreateConsumer {
            stream: &stream,
            filter: &filter,
            after: position,
        };
        let info: Value = loop {
            let reply = api.request(request, CANNOT_READ).await?;
            // The consumer of a killed process counts until it expires.
            let is_at_limit = reply.error_code() == Some(ErrorCode::MAXIMUM_CONSUMERS_LIMIT);
            api.set_warning(Risk::Consumers, is_at_limit.then(|| NO_CONSUMER.to_owned()));
            if !is_at_limit {
                break reply.into_body(CANNOT_READ, &api.subject(request))?;
            }
            sleep(RETRY_INTERVAL).await;
        };

        // NATS gives each consumer its `max_request_batch`, and refuses larger requests.
        let max_batch = usize::deserialize(&info["config"]["max_batch"]);
        let name = info["name"].as_str().unwrap_or_default().to_owned();

        let client = api.client();
        let inbox = client.new_inbox();
        let messages = client
            .subscribe(inbox.clone())
            .await
            .map_err(failed(CANNOT_READ))?;

        Ok(Self {
            context: api.context(),
            batch: max_batch.map_or(MAX_MESSAGES, |max| max.clamp(1, MAX_MESSAGES)),
            api,
            stream,
            name,
            inbox,
            messages,
            delivered: 0,
            pending_messages: 0,
            pending_bytes: 0,
        })
    }

    /// Waits for the next messages, and returns at least one. Fails if the heartbeats stop.
    pub(super) async fn read(&mut self) -> Result<Vec<StreamMessage>, NatsError> {
        let api = Rc::clone(&self.api);
        let subject = api.subject(self.pull_request());
        let mut batch = Vec::new();
        while batch.is_empty() {
            let mut next = tokio::select! {
                biased;
                next = api.connection.unless_denied(&subject, api.traffic.wait(self.next())) => next??,
                _ = api.overdue(FAST_HEARTBEAT), if api.is_replicated.get() => return Err(interrupted(LOST)),
            };
            while let Some(message) = next {
                batch.extend(self.process(message)?);
                // Messages that have arrived already are passed on together.
                if batch.len() >= MAX_BATCH {
                    return Ok(batch);
                }
                next = self.messages.next().now_or_never().flatten();
            }
            api.traffic.record_consumed();
        }
        Ok(batch)
    }

    /// Waits for a message or a status. Sends a new pull request if the previous one is used up.
    async fn next(&mut self) -> Result<Option<Message>, NatsError> {
        if self.pending_messages == 0 || self.pending_bytes == 0 {
            let sent = self.send(self.pull_request());
            sent.await.map_err(failed(CANNOT_READ))?;
            self.pending_messages = self.batch;
            self.pending_bytes = MAX_BYTES;
        }

        self.messages
            .next()
            .await
            .map(Some)
            .ok_or_else(|| interrupted("the connection was lost"))
    }

    /// Accounts for a message from the subscription. Returns the message of the stream in it, or `None` for a
    /// status message. Fails if a delivery was lost, or the status is an error.
    fn process(&mut self, message: Message) -> Result<Option<StreamMessage>, NatsError> {
        let description = message.description.as_deref().unwrap_or_default();
        match message.status.unwrap_or(StatusCode::OK) {
            StatusCode::OK => {}
            StatusCode::IDLE_HEARTBEAT => {
                let last = message
                    .headers
                    .as_ref()
                    .and_then(|headers| headers.get(NATS_LAST_CONSUMER));
                let last = last
                    .and_then(|last| last.as_str().parse().ok())
                    .unwrap_or(self.delivered);
                return if last == self.delivered {
                    Ok(None)
                } else {
                    Err(interrupted(LOST))
                };
            }
            // The next request was sent after the last message of this one.
            _ if description == BATCH_COMPLETED => return Ok(None),
            status if status == StatusCode::TIMEOUT || description == BYTES_EXCEEDED => {
                self.pending_messages = 0;
                self.pending_bytes = 0;
                return Ok(None);
            }
            status => {
                return Err(NatsError::new(format!(
                    "{CANNOT_READ}: {status} {description}"
                )));
            }
        }

        self.pending_messages = self.pending_messages.saturating_sub(1);
        self.pending_bytes = self.pending_bytes.saturating_sub(message.length);
        let message = jetstream::Message {
            message,
            context: self.context.clone(),
        };
        let info = message
            .info()
            .map_err(|error| NatsError::new(format!("{CANNOT_READ}: {error}")))?;

        // A gap in the consumer's sequence means that the client has dropped a message.
        self.delivered += 1;
        if info.consumer_sequence != self.delivered {
            return Err(interrupted(LOST));
        }

        Ok(Some(StreamMessage {
            sequence: info.stream_sequence,
            subject: message.subject.clone(),
            payload: message.payload.clone(),
            signature: signature(message.headers.as_ref()),
        }))
    }

    fn pull_request(&self) -> ApiRequest<'_> {
        ApiRequest::Pull {
            stream: &self.stream,
            consumer: &self.name,
            batch: self.batch,
            max_bytes: MAX_BYTES,
            heartbeat: if self.api.is_replicated.get() {
                FAST_HEARTBEAT
            } else {
                HEARTBEAT
            },
        }
    }

    /// Sends a request once. Its replies arrive in the inbox.
    async fn send(&self, request: ApiRequest<'_>) -> Result<(), PublishError> {
        let subject = self.api.subject(request);
        self.api
            .client()
            .publish_with_reply(subject, self.inbox.clone(), request.payload())
            .await
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        let request = ApiRequest::DeleteConsumer {
            stream: &self.stream,
            consumer: &self.name,
        };
        // If the client cannot take the request at once, NATS deletes the consumer after its inactivity.
        let _ = self.send(request).now_or_never();
    }
}

/// Returns a transient error of reading.
pub(super) fn interrupted(reason: &str) -> NatsError {
    NatsError::new(format!("{CANNOT_READ}: {reason}")).with_kind(FailureKind::Transient)
}
