//! Reading the shared log, with a limit on the bytes in flight.
//!
//! The ordered consumer of `async-nats` limits only the message count, and notices silence after 30 s.

use std::time::Duration;

use async_nats::jetstream::consumer::{AckPolicy, DeliverPolicy, pull};
use async_nats::jetstream::stream::Stream;
use async_nats::jetstream::{self, Context};
use async_nats::{Client, Message, StatusCode, Subscriber};
use futures_util::{FutureExt, StreamExt};
use quipu_crdt::NodeName;
use quipu_site::StoredMessage;

use super::engine::decode;
use super::error::{FailureKind, NatsError, failed};
use super::traffic::Traffic;

/// The limits of one pull request.
const MAX_BYTES: usize = 2 << 20;
const MAX_MESSAGES: usize = 16_384;

/// Maximum number of messages that are passed on at a time.
const MAX_BATCH: usize = 256;

/// The duration of a pull request, and the interval at which NATS confirms an idle one.
const EXPIRES: Duration = Duration::from_secs(20);
const HEARTBEAT: Duration = Duration::from_secs(1);

/// The descriptions of the status of a pull request that has reached a limit.
const LIMIT_REACHED: [&str; 2] = ["Message Size Exceeds MaxBytes", "Batch Completed"];

const CANNOT_READ: &str = "cannot read";
const LOST: &str = "a delivery was lost";

/// An ephemeral consumer with at most one pull request.
pub(crate) struct Consumer {
    client: Client,
    context: Context,
    /// The subjects of pull requests, and of their replies.
    subject: String,
    inbox: String,
    messages: Subscriber,
    /// The position of the last message: its sequence number in JetStream's stream.
    position: u64,
    /// The number of messages that this consumer has received.
    delivered: u64,
    /// The messages and bytes that the current pull request can still deliver.
    pending_messages: usize,
    pending_bytes: usize,
}

impl Consumer {
    /// Begins to read after `position`. `api` is the prefix of JetStream's subjects.
    pub(crate) async fn new(
        context: &Context,
        api: &str,
        stream: &Stream<()>,
        position: u64,
    ) -> Result<Self, NatsError> {
        let config = pull::Config {
            deliver_policy: match position {
                0 => DeliverPolicy::All,
                _ => DeliverPolicy::ByStartSequence {
                    start_sequence: position + 1,
                },
            },
            ack_policy: AckPolicy::None,
            inactive_threshold: Duration::from_secs(30),
            num_replicas: 1,
            memory_storage: true,
            ..pull::Config::default()
        };

        let consumer = stream
            .create_consumer(config)
            .await
            .map_err(failed(CANNOT_READ))?;
        let info = consumer.cached_info();
        let subject = format!("{api}.CONSUMER.MSG.NEXT.{}.{}", info.stream_name, info.name);

        let context = context.clone();
        let client = context.client();
        let inbox = client.new_inbox();
        let messages = client
            .subscribe(inbox.clone())
            .await
            .map_err(failed(CANNOT_READ))?;

        Ok(Self {
            client,
            context,
            subject,
            inbox,
            messages,
            position,
            delivered: 0,
            pending_messages: 0,
            pending_bytes: 0,
        })
    }

    pub(crate) const fn position(&self) -> u64 {
        self.position
    }

    /// Waits for the next messages, and returns at least one.
    pub(crate) async fn read(
        &mut self,
        traffic: &Traffic,
    ) -> Result<Vec<StoredMessage>, NatsError> {
        let mut batch = Vec::new();
        while batch.is_empty() {
            let mut next = traffic.wait(self.next()).await?;
            while let Some(message) = next {
                batch.extend(self.process(message)?);
                // Messages that have arrived already are passed on together.
                if batch.len() >= MAX_BATCH {
                    break;
                }
                next = self.messages.next().now_or_never().flatten();
            }
        }
        Ok(batch)
    }

    /// Waits for a message or a status. Sends a new pull request if the previous one is used up.
    async fn next(&mut self) -> Result<Option<Message>, NatsError> {
        if self.pending_messages == 0 || self.pending_bytes == 0 {
            let expires = EXPIRES.as_nanos();
            let heartbeat = HEARTBEAT.as_nanos();
            let request = format!(
                r#"{{"batch":{MAX_MESSAGES},"max_bytes":{MAX_BYTES},"expires":{expires},"idle_heartbeat":{heartbeat}}}"#
            );
            let sent = self.client.publish_with_reply(
                self.subject.clone(),
                self.inbox.clone(),
                request.into(),
            );
            sent.await.map_err(failed(CANNOT_READ))?;
            self.pending_messages = MAX_MESSAGES;
            self.pending_bytes = MAX_BYTES;
        }

        self.messages
            .next()
            .await
            .map(Some)
            .ok_or_else(|| interrupted("the connection was lost"))
    }

    /// Accounts for a message from the subscription. Returns the message of the shared log in it, or `None` for a
    /// status message. Fails if a delivery was lost, or the status is an error.
    fn process(&mut self, message: Message) -> Result<Option<StoredMessage>, NatsError> {
        let description = message.description.as_deref().unwrap_or_default();
        match message.status.unwrap_or(StatusCode::OK) {
            StatusCode::OK => {}
            StatusCode::IDLE_HEARTBEAT => {
                let last = message
                    .headers
                    .as_ref()
                    .and_then(|headers| headers.get("Nats-Last-Consumer"));
                let last = last
                    .and_then(|last| last.as_str().parse().ok())
                    .unwrap_or(self.delivered);
                return if last == self.delivered {
                    Ok(None)
                } else {
                    Err(interrupted(LOST))
                };
            }
            status if status == StatusCode::TIMEOUT || LIMIT_REACHED.contains(&description) => {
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

        self.position = info.stream_sequence;
        let site = NodeName::new(&decode(
            message.subject.rsplit('.').next().unwrap_or_default(),
        ));
        Ok(Some(StoredMessage {
            position: self.position,
            site,
            message: message.payload.to_vec(),
        }))
    }
}

/// Returns a transient error of reading.
fn interrupted(reason: &str) -> NatsError {
    NatsError::new(format!("{CANNOT_READ}: {reason}")).with_kind(FailureKind::Transient)
}
