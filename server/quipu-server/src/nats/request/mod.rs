//! The requests to the JetStream API that Quipu builds itself.
//!
//! `async-nats` creates and lists streams. Its other methods hide the reply that shows an election, so `api.rs` could
//! not repeat them. These requests use its types where it has public ones.
//!
//! A test sends each variant to the oldest supported NATS, and to one that refuses unknown fields.

use std::time::Duration;

use async_nats::jetstream::consumer::pull::BatchConfig;
use async_nats::jetstream::consumer::{self, AckPolicy, DeliverPolicy};
use async_nats::jetstream::stream::{self, DiscardPolicy, PurgeRequest};
use axum::body::Bytes;
use serde_json::{Value, json};

/// The largest number of replicas that NATS supports.
const MAX_REPLICAS: usize = 5;

/// The time without a pull request after which NATS deletes a consumer.
const INACTIVE_THRESHOLD: Duration = Duration::from_secs(30);

/// The duration of a pull request.
const PULL_EXPIRES: Duration = Duration::from_secs(20);

/// A request to the JetStream API. `after` and `before` are sequence numbers, and exclusive.
#[derive(Clone, Copy, Debug)]
pub(super) enum ApiRequest<'a> {
    /// Fetches the limits of the account.
    AccountInfo,
    /// Fetches the settings and the state of a stream.
    StreamInfo { stream: &'a str },
    /// Like `StreamInfo`, with the sequence numbers of the deleted messages.
    StreamInfoWithDeleted { stream: &'a str },
    /// Like `StreamInfo`, with the number of messages of each subject.
    StreamInfoWithSubjects { stream: &'a str },
    /// Requests a faulty stream: one with a subject that is `taken`, or else with too many replicas.
    ProbeStorage {
        stream: &'a str,
        max_bytes: u64,
        taken: Option<&'a str>,
    },
    /// Changes the size limit and the description of a stream. `config` has its settings as NATS has sent them.
    SetLimit {
        stream: &'a str,
        config: &'a Value,
        max_bytes: Option<u64>,
        description: Option<&'a str>,
    },
    /// Removes the messages of a stream, or only those of a subject or before a sequence number.
    Purge {
        stream: &'a str,
        subject: Option<&'a str>,
        before: Option<u64>,
    },
    /// Deletes a stream with its messages.
    DeleteStream { stream: &'a str },
    /// Fetches the last message of a subject.
    LastMessage { stream: &'a str, subject: &'a str },
    /// Fetches the next message whose subject matches a filter.
    NextMessage {
        stream: &'a str,
        filter: &'a str,
        after: u64,
    },
    /// Creates an ephemeral consumer, whose name NATS chooses. An empty `filter` matches all subjects.
    CreateConsumer {
        stream: &'a str,
        filter: &'a str,
        after: u64,
    },
    /// Asks a consumer for messages.
    ///
    /// The schema of NATS limits `batch` to 256, but the server enforces only `max_request_batch`. Each batch costs a
    /// round trip, so Quipu asks for more.
    Pull {
        stream: &'a str,
        consumer: &'a str,
        batch: usize,
        max_bytes: usize,
        heartbeat: Duration,
    },
    /// Deletes a consumer.
    DeleteConsumer { stream: &'a str, consumer: &'a str },
}

impl ApiRequest<'_> {
    /// Returns the subject without the prefix of the API.
    pub(super) fn operation(self) -> String {
        match self {
            Self::AccountInfo => "INFO".to_owned(),
            Self::StreamInfo { stream }
            | Self::StreamInfoWithDeleted { stream }
            | Self::StreamInfoWithSubjects { stream } => format!("STREAM.INFO.{stream}"),
            Self::ProbeStorage { stream, .. } => format!("STREAM.CREATE.{stream}"),
            Self::SetLimit { stream, .. } => format!("STREAM.UPDATE.{stream}"),
            Self::Purge { stream, .. } => format!("STREAM.PURGE.{stream}"),
            Self::DeleteStream { stream } => format!("STREAM.DELETE.{stream}"),
            Self::LastMessage { stream, .. } | Self::NextMessage { stream, .. } => {
                format!("STREAM.MSG.GET.{stream}")
            }
            Self::CreateConsumer { stream, .. } => format!("CONSUMER.CREATE.{stream}"),
            Self::Pull {
                stream, consumer, ..
            } => format!("CONSUMER.MSG.NEXT.{stream}.{consumer}"),
            Self::DeleteConsumer { stream, consumer } => {
                format!("CONSUMER.DELETE.{stream}.{consumer}")
            }
        }
    }

    /// Returns the body as JSON. It omits the fields that are null, which the schemas of NATS do not allow.
    pub(super) fn payload(self) -> Bytes {
        let mut body = self.body();
        if let Some(fields) = body.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        body.to_string().into()
    }

    fn body(self) -> Value {
        match self {
            Self::AccountInfo
            | Self::StreamInfo { .. }
            | Self::DeleteStream { .. }
            | Self::DeleteConsumer { .. } => json!({}),
            Self::StreamInfoWithDeleted { .. } => json!({ "deleted_details": true }),
            Self::StreamInfoWithSubjects { .. } => json!({ "subjects_filter": ">" }),
            Self::ProbeStorage {
                stream,
                max_bytes,
                taken,
            } => json!(probe_config(stream, max_bytes, taken)),
            Self::SetLimit {
                config,
                max_bytes,
                description,
                ..
            } => {
                let mut config = config.clone();
                config["max_bytes"] = max_bytes.map_or(json!(-1), Value::from);
                config["discard"] = json!(DiscardPolicy::New);
                config["description"] = json!(description);
                config
            }
            Self::Purge {
                subject, before, ..
            } => json!(PurgeRequest {
                filter: subject.map(str::to_owned),
                sequence: before,
                keep: None,
            }),
            Self::LastMessage { subject, .. } => json!({ "last_by_subj": subject }),
            Self::NextMessage { filter, after, .. } => {
                json!({ "seq": after + 1, "next_by_subj": filter })
            }
            Self::CreateConsumer {
                stream,
                filter,
                after,
            } => json!({ "stream_name": stream, "config": consumer_config(filter, after) }),
            Self::Pull {
                batch,
                max_bytes,
                heartbeat,
                ..
            } => json!(BatchConfig {
                batch,
                max_bytes,
                expires: Some(PULL_EXPIRES),
                idle_heartbeat: heartbeat,
                ..BatchConfig::default()
            }),
        }
    }
}

fn probe_config(name: &str, max_bytes: u64, taken: Option<&str>) -> stream::Config {
    stream::Config {
        name: name.to_owned(),
        max_bytes: i64::try_from(max_bytes).unwrap_or(i64::MAX),
        subjects: taken.into_iter().map(str::to_owned).collect(),
        num_replicas: if taken.is_some() { 1 } else { MAX_REPLICAS },
        ..stream::Config::default()
    }
}

/// Returns the settings of a consumer. `pull::Config` would serialize with field names that NATS does not know.
fn consumer_config(filter: &str, after: u64) -> consumer::Config {
    consumer::Config {
        deliver_policy: match after {
            0 => DeliverPolicy::All,
            _ => DeliverPolicy::ByStartSequence {
                start_sequence: after + 1,
            },
        },
        filter_subject: filter.to_owned(),
        ack_policy: AckPolicy::None,
        inactive_threshold: INACTIVE_THRESHOLD,
        num_replicas: 1,
        memory_storage: true,
        ..consumer::Config::default()
    }
}

#[cfg(test)]
mod tests;
