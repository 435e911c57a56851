//! The key-value interface over NATS JetStream: the last message of a subject is the value of a key.
//!
//! The stream has the layout of NATS' own key-value buckets (bucket `quipu`), so NATS' tools can show it. It is
//! created here, because the client's own command needs features that older servers lack.
//!
//! A stream compares only revisions: the sequence number of a subject's last message. Compare-and-swap therefore
//! reads first and then writes on condition that the revision is unchanged. There is no atomic addition. A lock would
//! need messages that expire one by one, which servers before 2.11 do not have. Acknowledged data is in the server's
//! files, but servers before 2.10 have no setting for fsync.
//!
//! The client library buffers messages while it is disconnected and sends them later. So nothing is sent without a
//! connection, and after an unknown outcome the connection is closed, which drops its buffered messages.

use std::error::Error;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use async_nats::jetstream::context::{PublishError, PublishErrorKind};
use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::stream::{self, LastRawMessageErrorKind, Stream};
use async_nats::jetstream::{self, Context, ContextBuilder};
use async_nats::{Client, ConnectOptions, connection::State};
use quipu_node::{Kv, KvError, Value};

use crate::codec;
use crate::deadline::Deadline;
use crate::engine::EngineKind;
use crate::failure::describe;
use crate::lease::before_change;
use crate::mechanism::{EngineClient, Own, not_offered};
use crate::sessions::{Borrowed, Sessions};
use crate::settings::Settings;

/// A client of a NATS server with JetStream.
#[derive(Clone)]
pub struct Nats {
    shared: Arc<Shared>,
}

struct Shared {
    url: String,
    sessions: Sessions<Session>,
    deadline: Duration,
}

/// One connection of the pool, with its handles of JetStream and of the stream.
struct Session {
    client: Client,
    context: Context,
    stream: Stream<()>,
}

/// The last message of a subject, with its revision.
struct Stored {
    text: Vec<u8>,
    revision: u64,
}

const STREAM: &str = "KV_quipu";
const SUBJECTS: &str = "$KV.quipu.>";

/// The maximum number of attempts of a swap. It starts over if another write came between its read and its write,
/// because that write may have stored the same value again.
const MAX_SWAP_ATTEMPTS: u32 = 16;

impl Nats {
    /// Connects to the server at `nats://HOST:PORT`. Creates the stream for all keys if it is missing.
    ///
    /// # Errors
    /// [`KvError::Refused`] if `url` is not such a URL, or if no server answers there within the deadline. Nothing
    /// else was changed.
    pub async fn connect(url: &str, settings: &Settings) -> Result<Self, KvError> {
        let shared = Shared {
            url: url.to_owned(),
            sessions: Sessions::new(settings.connections),
            deadline: settings.deadline,
        };
        let this = Self {
            shared: Arc::new(shared),
        };
        this.session(this.deadline()).await?.keep();
        Ok(this)
    }

    fn deadline(&self) -> Deadline {
        Deadline::after(self.shared.deadline)
    }

    /// Takes a connection from the pool, or opens one.
    async fn session(&self, deadline: Deadline) -> Result<Borrowed<'_, Session>, KvError> {
        let is_usable = |session: &Session| session.client.connection_state() == State::Connected;
        // Boxed, because connecting is rare and its future is large.
        let open = Box::pin(Session::open(&self.shared.url, self.shared.deadline));
        deadline
            .before_sending(self.shared.sessions.take(is_usable, open))
            .await
    }

    /// Adds `delta` to an integer: reads it, then writes the sum on condition that nothing was written since. A missing
    /// key counts as 0.
    async fn add_at_revision(&self, key: &str, delta: i64) -> Result<(), KvError> {
        let subject = subject(key);
        let deadline = self.deadline();
        let borrowed = self.session(deadline).await?;

        let prepared = deadline.before_sending(async {
            let stored = borrowed.session.read(&subject).await?;
            let sum = stored
                .as_ref()
                .map_or(Ok(0), |stored| codec::decode_int(&stored.text))?;
            let increased = codec::encode(&codec::sum(sum, delta)?.into())?;
            Ok((increased, stored.map_or(0, |stored| stored.revision)))
        });
        let (increased, revision) = prepared.await.map_err(before_change)?;

        let written = deadline
            .while_sending(borrowed.session.write(subject, increased, Some(revision)))
            .await;
        borrowed.keep_after(written)
    }
}

impl Session {
    /// Connects, and creates the stream if it is missing.
    async fn open(url: &str, deadline: Duration) -> Result<Self, KvError> {
        let refused = |error: &dyn Error| KvError::Refused(describe(error).into());
        // A broken connection must not send its buffered messages much later. One attempt to reconnect is the
        // minimum, because 0 means no limit.
        let options = ConnectOptions::new()
            .max_reconnects(1)
            .connection_timeout(deadline)
            .request_timeout(None);
        let client = options
            .connect(url)
            .await
            .map_err(|error| refused(&error))?;

        // Longer than the call's deadline, which therefore always expires first.
        let timeout = deadline.saturating_mul(2);
        let context = ContextBuilder::new()
            .timeout(timeout)
            .ack_timeout(timeout)
            .build(client.clone());

        let config = stream::Config {
            name: STREAM.to_owned(),
            subjects: vec![SUBJECTS.to_owned()],
            max_messages_per_subject: 1,
            discard: stream::DiscardPolicy::New,
            allow_rollup: true,
            deny_delete: true,
            num_replicas: 1,
            ..stream::Config::default()
        };
        // Creating an existing stream again changes nothing.
        context
            .create_stream(config)
            .await
            .map_err(|error| refused(&error))?;
        let stream = context
            .get_stream_no_info(STREAM)
            .await
            .map_err(|error| refused(&error))?;
        Ok(Self {
            client,
            context,
            stream,
        })
    }

    /// The last message of a subject, read from the stream's leader.
    async fn read(&self, subject: &str) -> Result<Option<Stored>, KvError> {
        match self.stream.get_last_raw_message_by_subject(subject).await {
            Ok(message) => Ok(Some(Stored {
                text: message.payload.to_vec(),
                revision: message.sequence,
            })),
            Err(error) => match error.kind() {
                LastRawMessageErrorKind::NoMessageFound => Ok(None),
                LastRawMessageErrorKind::Other => Err(KvError::Unknown(describe(&error).into())),
                LastRawMessageErrorKind::InvalidSubject | LastRawMessageErrorKind::JetStream(_) => {
                    Err(KvError::Refused(describe(&error).into()))
                }
            },
        }
    }

    /// Writes. If `expected` is given, only on condition that the last revision still equals it.
    async fn write(
        &self,
        subject: String,
        text: String,
        expected: Option<u64>,
    ) -> Result<(), KvError> {
        let message = PublishMessage::build().payload(text.into());
        let message = match expected {
            Some(revision) => message.expected_last_subject_sequence(revision),
            None => message,
        };
        let sent = self
            .context
            .send_publish(subject, message)
            .await
            .map_err(classify_error)?;
        sent.await.map(|_| ()).map_err(classify_error)
    }
}

impl Kv for Nats {
    async fn read(&self, key: &str) -> Result<Value, KvError> {
        let deadline = self.deadline();
        let borrowed = self.session(deadline).await?;
        let stored = deadline
            .while_sending(borrowed.session.read(&subject(key)))
            .await;
        codec::decode(
            &borrowed
                .keep_after(stored)?
                .ok_or(KvError::KeyDoesNotExist)?
                .text,
        )
    }

    async fn write(&self, key: &str, value: Value) -> Result<(), KvError> {
        let text = codec::encode(&value)?;
        let deadline = self.deadline();
        let borrowed = self.session(deadline).await?;
        let written = deadline
            .while_sending(borrowed.session.write(subject(key), text, None))
            .await;
        borrowed.keep_after(written)
    }

    async fn compare_and_swap(
        &self,
        key: &str,
        from: Value,
        to: Value,
        create_if_not_exists: bool,
    ) -> Result<(), KvError> {
        let text = codec::encode(&to)?;
        let subject = subject(key);
        let deadline = self.deadline();
        let borrowed = self.session(deadline).await?;
        let session = &borrowed.session;

        for _ in 0..MAX_SWAP_ATTEMPTS {
            let stored = deadline
                .before_sending(session.read(&subject))
                .await
                .map_err(before_change)?;
            let revision = match stored {
                None if !create_if_not_exists => {
                    borrowed.keep();
                    return Err(KvError::KeyDoesNotExist);
                }
                None => 0,
                Some(stored) if codec::decode(&stored.text).as_ref() == Ok(&from) => {
                    stored.revision
                }
                Some(_) => {
                    borrowed.keep();
                    return Err(KvError::PreconditionFailed);
                }
            };

            let written = deadline
                .while_sending(session.write(subject.clone(), text.clone(), Some(revision)))
                .await;
            if written != Err(KvError::PreconditionFailed) {
                return borrowed.keep_after(written);
            }
        }
        Err(KvError::Refused(
            "the same value was written too often during the swap".into(),
        ))
    }
}

impl EngineClient for Nats {
    fn own_mechanisms(&self) -> &'static [Own] {
        EngineKind::Nats.own_mechanisms()
    }

    async fn try_add(&self, own: Own, key: &str, delta: i64) -> Result<(), KvError> {
        match own {
            Own::Optimistic => self.add_at_revision(key, delta).await,
            Own::AtomicAdd | Own::RowLock | Own::Lease => Err(not_offered(own)),
        }
    }
}

impl std::fmt::Debug for Nats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Nats")
            .field("deadline", &self.shared.deadline)
            .finish_non_exhaustive()
    }
}

/// The subject of a key. Bytes other than ASCII letters, digits, `-` and `_` become `=` and two hexadecimal digits.
/// This includes the dot, so that a key is one token. The empty key is a single `=`.
fn subject(key: &str) -> String {
    let mut subject = "$KV.quipu.".to_owned();
    if key.is_empty() {
        subject.push('=');
    }
    for byte in key.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_".contains(&byte) {
            subject.push(char::from(byte));
        } else {
            // Writing into a string cannot fail.
            let _ = write!(subject, "={byte:02x}");
        }
    }
    subject
}

/// Classifies the error of a publish: a conflict, a refusal, or an unknown outcome.
#[expect(clippy::needless_pass_by_value, reason = "as `map_err` hands it over")]
fn classify_error(error: PublishError) -> KvError {
    let text = describe(&error).into();
    let is_from_server = error
        .source()
        .is_some_and(|source| source.downcast_ref::<jetstream::Error>().is_some());
    match error.kind() {
        PublishErrorKind::WrongLastSequence => KvError::PreconditionFailed,
        PublishErrorKind::StreamNotFound
        | PublishErrorKind::MaxAckPending
        | PublishErrorKind::MaxPayloadExceeded => KvError::Refused(text),
        _ if is_from_server => KvError::Refused(text),
        _ => KvError::Unknown(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_keys_have_different_subjects_of_three_tokens() {
        let keys = ["", "=", "a", "a.b", "a b", "a=2eb", "*", ">", "ключ", "-_9"];
        let subjects: Vec<_> = keys.into_iter().map(subject).collect();
        for (index, subject) in subjects.iter().enumerate() {
            assert!(!subjects[..index].contains(subject), "{subject}");
            assert_eq!(subject.split('.').count(), 3, "{subject}");
        }
    }
}
