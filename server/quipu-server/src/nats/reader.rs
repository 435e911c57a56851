//! Reading a stream in order, while nodes of NATS fail.
//!
//! A consumer lives on one node. Its replacement needs the leader of the whole cluster, which has an election of its
//! own, and can land on the failed node again. Meanwhile, single messages are fetched from the leader of the stream.
//! The same happens while NATS allows no further consumer.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::sleep;

use super::admission;
use super::api::{JetStream, MAX_LOOKUPS, RETRY_DELAY, StreamMessage};
use super::consumer::{CANNOT_READ, Consumer, interrupted};
use super::error::{FailureKind, NatsError};
use super::risks::Risk;
use crate::tasks::Boxed;

/// The interval at which the end of a stream is polled while there is no consumer.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The maximum number of messages that are fetched at once.
const MAX_FETCHES: usize = 16;

/// The source of a reader's messages.
enum Delivery {
    Starting(Boxed<'static, Result<Consumer, NatsError>>),
    Running(Box<Consumer>),
}

/// A reader of a stream, or of one of its subjects.
pub(super) struct StreamReader {
    api: Rc<JetStream>,
    stream: String,
    subject: Option<String>,
    /// The sequence number after which it continues.
    position: u64,
    last: Option<StreamMessage>,
    delivery: Option<Delivery>,
    /// The number of messages that the latest poll has found.
    polled: usize,
}

impl StreamReader {
    pub(super) fn new(
        api: &Rc<JetStream>,
        stream: &str,
        subject: Option<String>,
        position: u64,
    ) -> Self {
        Self {
            api: Rc::clone(api),
            stream: stream.to_owned(),
            subject,
            position,
            last: None,
            delivery: None,
            polled: 0,
        }
    }

    pub(super) const fn position(&self) -> u64 {
        self.position
    }

    /// Continues after another sequence number.
    pub(super) fn seek(&mut self, position: u64) {
        self.position = position;
        self.last = None;
        self.delivery = None;
    }

    /// Waits for the next messages, and returns at least one.
    pub(super) async fn read(&mut self) -> Result<Vec<StreamMessage>, NatsError> {
        loop {
            let mut messages = self.receive().await?;
            // A new consumer repeats the messages that were fetched while it started.
            messages.retain(|message| message.sequence > self.position);
            if let Some(last) = messages.last() {
                self.advance(last);
                admission::screen(&self.api, &self.stream, &mut messages).await?;
                return Ok(messages);
            }
        }
    }

    /// Fetches the next message if there is one, without reading ahead.
    pub(super) async fn read_one(&mut self) -> Result<Option<StreamMessage>, NatsError> {
        let message = self.fetch_after(self.position).await?;
        let mut message = message.inspect(|message| self.advance(message));
        admission::screen(&self.api, &self.stream, message.as_mut_slice()).await?;
        Ok(message)
    }

    fn advance(&mut self, last: &StreamMessage) {
        self.position = last.sequence;
        self.last = Some(last.clone());
    }

    /// Waits for messages. Returns none if the consumer has started or failed instead.
    async fn receive(&mut self) -> Result<Vec<StreamMessage>, NatsError> {
        let is_replicated = self.api.is_replicated.get();
        let mut start = match self.delivery.take() {
            Some(Delivery::Running(mut consumer)) => {
                let result = consumer.read().await;
                if is_replicated
                    && result
                        .as_ref()
                        .is_err_and(|error| error.kind != FailureKind::Denied)
                {
                    return self.verify_last().await.map(|()| Vec::new());
                }
                self.delivery = Some(Delivery::Running(consumer));
                return result;
            }
            Some(Delivery::Starting(start)) => start,
            None => {
                let filter = self.subject.clone().unwrap_or_default();
                Box::pin(Consumer::new(
                    Rc::clone(&self.api),
                    self.stream.clone(),
                    filter,
                    self.position,
                ))
            }
        };

        let (delivery, messages) = tokio::select! {
            consumer = &mut start => (Delivery::Running(Box::new(consumer?)), Vec::new()),
            messages = self.poll() => (Delivery::Starting(start), messages?),
        };
        self.delivery = Some(delivery);
        Ok(messages)
    }

    /// Waits for messages without a consumer. It asks for more at once while it finds them, to keep up with several writers.
    async fn poll(&mut self) -> Result<Vec<StreamMessage>, NatsError> {
        while !self.api.is_replicated.get() && !self.api.has_warning(Risk::Consumers) {
            sleep(POLL_INTERVAL).await;
        }

        loop {
            let positions = (self.position..).take((self.polled + 1).min(MAX_FETCHES));
            let found = try_join_all(positions.map(|position| self.fetch_after(position))).await?;
            let mut messages: Vec<_> = found.into_iter().map_while(|message| message).collect();
            // Several positions before a gap give the same message.
            messages.dedup_by(|later, earlier| later.sequence <= earlier.sequence);

            self.polled = messages.len();
            if !messages.is_empty() {
                return Ok(messages);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Fails unless the stream still has the last message that was read. NATS reuses the numbers of lost messages.
    async fn verify_last(&self) -> Result<(), NatsError> {
        for _ in 0..MAX_LOOKUPS {
            if self.last.is_none() || self.fetch_after(self.position - 1).await? == self.last {
                return Ok(());
            }
            sleep(RETRY_DELAY).await;
        }
        Err(interrupted("NATS no longer has the last message"))
    }

    async fn fetch_after(&self, position: u64) -> Result<Option<StreamMessage>, NatsError> {
        let filter = self.subject.as_deref().unwrap_or(">");
        self.api
            .next_message(&self.stream, filter, position, CANNOT_READ)
            .await
    }
}
