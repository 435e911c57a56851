//! Pub/Sub for read replicas. They have no links, so sites send them published messages through NATS.
//!
//! A site sends one batch at a time, and waits until NATS has processed it. Sites do not know their read replicas, so a
//! read replica cannot slow a publisher down. A read replica that misses a batch disconnects its subscribers.
//!
//! A *batch* is one NATS message, which carries several published messages or a part of a large one. A *session* is one
//! connection to NATS, which is replaced after an error.

use std::collections::BTreeMap;
use std::rc::Rc;

use async_nats::{Client, StatusCode, Subscriber};
use futures_util::StreamExt;
use quipu_crdt::NodeName;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::clock::monotonic;
use crate::nats::NatsSession;
use crate::nats::error::{FailureKind, NatsError, failed};
use crate::net::framing::frame;
use crate::server::ShardHandle;
use crate::server::handle::wait_for_script;

/// The first byte of a batch. No other message begins with it.
const TAG: u8 = 0x7e;

/// The bounds of the size of a batch, in bytes.
const MIN_BATCH: usize = 16 << 10;
const MAX_BATCH: usize = 512 << 10;

/// The time by which a batch may delay the other traffic of the connection, in milliseconds.
const MAX_DELAY: u64 = 200;

/// The maximum size of a message in parts, in bytes: a channel and a payload of 512 MB each.
const MAX_MESSAGE: usize = 1025 << 20;

/// The time without a further part after which a message counts as lost, in milliseconds.
const PART_TIMEOUT: u64 = 60_000;

const FAILED: &str = "cannot pass on published messages";

/// One part of a sequence of length-prefixed messages. If the whole sequence fits, its batch is both first and last.
#[derive(Serialize, Deserialize)]
struct PublishedBatch<'a> {
    site: &'a str,
    /// The number of earlier batches in the site's session.
    number: u64,
    is_first: bool,
    is_last: bool,
    bytes: &'a Bytes,
}

/// The sending end of a session.
struct BatchSender<'a> {
    session: &'a NatsSession,
    /// The subject of confirmations.
    inbox: String,
    replies: Subscriber,
    number: u64,
    /// The current maximum size of a batch, in bytes. It adapts to the round-trip time.
    limit: usize,
    min_round_trip: u64,
}

/// Sends published messages to the read replicas, until the session fails.
pub(crate) async fn publish_all(
    shard: ShardHandle,
    session: Rc<NatsSession>,
) -> Result<(), NatsError> {
    let feed = Rc::clone(shard.get()?.read_replicas());
    let site = shard.get()?.host.site().name();

    let inbox = session.engine.client().new_inbox();
    let replies = session
        .engine
        .client()
        .subscribe(inbox.clone())
        .await
        .map_err(failed(FAILED))?;
    let mut sender = BatchSender {
        session: &session,
        inbox,
        replies,
        number: 0,
        limit: MIN_BATCH,
        min_round_trip: u64::MAX,
    };

    feed.resume();
    loop {
        shard.with(|shard, global| shard.update_congestion(global))?;
        feed.ready().await;
        wait_for_script(shard.server()).await;

        // Each sequence of messages has a stamp, because a read replica can begin to listen at any time.
        let stamp = shard.with(|shard, global| {
            shard.commit(global);
            shard.stamp()
        })?;
        let messages = feed.take(sender.limit, vec![stamp]);
        let waiting = feed.len();

        let has_receiver = sender.send_batches(site.as_str(), &messages).await?;
        feed.set_has_receiver(has_receiver);

        // Messages that are older than every read replica's subscription need not be sent.
        let done = if has_receiver {
            messages.len()
        } else {
            waiting
        };
        for _ in 0..done {
            feed.acknowledge();
        }
    }
}

impl BatchSender<'_> {
    /// Sends messages in batches of the current size. Returns false if no read replica listens.
    async fn send_batches(&mut self, site: &str, messages: &[Rc<[u8]>]) -> Result<bool, NatsError> {
        let content = messages
            .iter()
            .try_fold(Vec::new(), |content, message| frame(content, message));
        let content = content.map_err(failed(FAILED))?;

        let mut sent = 0;
        while let Some(part) = content[sent..].chunks(self.limit).next() {
            let is_first = sent == 0;
            sent += part.len();
            let is_last = sent == content.len();
            let batch = PublishedBatch {
                site,
                number: self.number,
                is_first,
                is_last,
                bytes: Bytes::new(part),
            };
            self.number += 1;

            let message =
                postcard::serialize_with_flavor(&batch, vec![TAG]).map_err(failed(FAILED))?;
            if !self.send(vec![message]).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Publishes messages, and adapts the batch size to their round-trip time. Returns false if no replica listens.
    async fn send(&mut self, messages: Vec<Vec<u8>>) -> Result<bool, NatsError> {
        let engine = &self.session.engine;
        let begin = monotonic();
        let size: usize = messages.iter().map(Vec::len).sum();
        let confirmed = self.publish_and_confirm(engine.client(), messages);
        let has_receiver = tokio::select! {
            result = engine.traffic().wait(confirmed) => result?,
            // The replicas notice lost batches by their numbers.
            () = engine.connection().interrupted() => true,
        };
        engine.traffic().record_confirmed(size);

        let time = monotonic() - begin;
        self.min_round_trip = self.min_round_trip.min(time);
        if time > self.min_round_trip + MAX_DELAY {
            self.limit = MIN_BATCH.max(self.limit / 2);
        } else if time <= self.min_round_trip + MAX_DELAY / 2 && size >= self.limit / 2 {
            self.limit = MAX_BATCH.min(2 * self.limit);
        }
        Ok(has_receiver)
    }

    /// Publishes messages, and waits until NATS has processed them. Returns false if none had a receiver.
    ///
    /// NATS handles a connection's messages in order, so one to this site's own inbox confirms the earlier ones.
    async fn publish_and_confirm(
        &mut self,
        client: &Client,
        messages: Vec<Vec<u8>>,
    ) -> Result<bool, NatsError> {
        let count = messages.len();
        let mut unreceived = 0;

        for message in messages {
            let subject = subject(self.session);
            let headers = self.session.engine.signer().sign(&subject, &message);
            let sent = client.publish_with_reply_and_headers(
                subject,
                self.inbox.clone(),
                headers,
                message.into(),
            );
            sent.await.map_err(failed(FAILED))?;
        }
        client
            .publish(self.inbox.clone(), Vec::new().into())
            .await
            .map_err(failed(FAILED))?;

        while let Some(reply) = self.replies.next().await {
            if reply.status != Some(StatusCode::NO_RESPONDERS) {
                return Ok(unreceived == 0 || unreceived < count);
            }
            unreceived += 1;
        }
        Err(NatsError::new(FAILED).with_kind(FailureKind::Transient))
    }
}

/// The state of the messages that a read replica has received from one site.
#[derive(Default)]
struct Publisher {
    /// The number of the batch that is expected next.
    next: Option<u64>,
    /// The first parts of a large message, and the time of the latest one.
    partial: Vec<u8>,
    last_part: u64,
}

impl Publisher {
    /// Adds a batch. Returns whether nothing was lost before it, and the content that is now complete.
    fn add(&mut self, batch: &PublishedBatch<'_>, now: u64) -> (bool, Vec<u8>) {
        let is_next = self
            .next
            .is_none_or(|next| [0, next].contains(&batch.number));
        let is_intact = is_next && batch.is_first == self.partial.is_empty();
        self.next = Some(batch.number + 1);
        self.last_part = now;

        let fits = self.partial.len() + batch.bytes.len() <= MAX_MESSAGE;
        if !is_intact || !fits {
            self.partial = Vec::new();
        }
        if batch.is_first || !self.partial.is_empty() {
            self.partial.extend_from_slice(batch.bytes);
        }

        let complete = if batch.is_last {
            std::mem::take(&mut self.partial)
        } else {
            Vec::new()
        };
        (is_intact && fits, complete)
    }
}

/// Delivers other sites' messages at a read replica. `was_down` is true if it may have missed some; its subscribers
/// are then disconnected first.
pub(crate) async fn receive_all(
    shard: ShardHandle,
    session: Rc<NatsSession>,
    was_down: bool,
) -> Result<(), NatsError> {
    let mut messages = session
        .engine
        .client()
        .subscribe(subject(&session))
        .await
        .map_err(failed(FAILED))?;

    if was_down {
        shard.global().broker.channels().disconnect_all();
    }

    let mut sources: BTreeMap<String, Publisher> = BTreeMap::new();
    while let Some(message) = messages.next().await {
        if !session.engine.signer().accepts(&message) {
            continue;
        }

        let disconnect_all = || shard.global().broker.channels().disconnect_all();
        let receive = |site: &str, message: &[u8]| {
            shard.with(|shard, global| {
                shard.receive_published(global, NodeName::new(site), message.to_vec());
            })
        };

        let now = monotonic();
        let Some(batch) = message.payload.strip_prefix(&[TAG]) else {
            // A single message names no site, and has no stamp.
            receive("", &message.payload)?;
            continue;
        };
        let Ok(batch) = postcard::from_bytes::<PublishedBatch<'_>>(batch) else {
            disconnect_all();
            continue;
        };

        let count = sources.len();
        sources
            .retain(|_, source| source.partial.is_empty() || now < source.last_part + PART_TIMEOUT);
        let has_timed_out = sources.len() < count;
        let (is_intact, content) = sources
            .entry(batch.site.to_owned())
            .or_default()
            .add(&batch, now);
        if has_timed_out || !is_intact {
            disconnect_all();
        }

        let mut rest = &content[..];
        while let Some((length, more)) = rest.split_first_chunk()
            && let Some((message, more)) =
                more.split_at_checked(u32::from_le_bytes(*length) as usize)
        {
            receive(batch.site, message)?;
            rest = more;
        }
    }
    Ok(())
}

fn subject(session: &NatsSession) -> String {
    format!("{}.published", session.engine.name())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_batch_or_part_is_noticed() {
        let mut source = Publisher::default();
        for (number, is_first, is_last, expected) in [
            (7, true, false, (true, "")),
            (8, false, true, (true, "xx")),
            (10, true, true, (false, "x")),
            (11, true, false, (true, "")),
            (13, false, true, (false, "")),
            (14, true, false, (true, "")),
            // A new session begins within a message, and another one between messages.
            (0, true, true, (false, "x")),
            (0, true, true, (true, "x")),
        ] {
            let batch = PublishedBatch {
                site: "paris",
                number,
                is_first,
                is_last,
                bytes: Bytes::new(b"x"),
            };
            assert_eq!(
                source.add(&batch, 0),
                (expected.0, expected.1.into()),
                "{number}"
            );
        }
    }
}
