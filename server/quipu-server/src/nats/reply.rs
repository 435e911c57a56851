//! The replies of JetStream.

use async_nats::jetstream::ErrorCode;
use async_nats::jetstream::stream::RawMessage;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use super::error::{FailureKind, NatsError, failed};

/// The reply to a request or a write. It can be an error.
pub(super) struct ApiReply {
    status: ReplyStatus,
    body: Value,
}

/// The fields that show whether a request has succeeded, and whether the leader has answered it.
#[derive(Deserialize)]
struct ReplyStatus {
    error: Option<JetStreamError>,
    /// Only the description of a stream or a consumer has this field and the next.
    config: Option<ReplicaCount>,
    cluster: Option<ClusterLeader>,
}

#[derive(Deserialize)]
struct JetStreamError {
    err_code: Option<ErrorCode>,
    #[serde(default)]
    description: String,
}

#[derive(Deserialize)]
struct ReplicaCount {
    #[serde(default)]
    num_replicas: i64,
}

#[derive(Deserialize)]
struct ClusterLeader {
    leader: Option<IgnoredAny>,
}

/// The body of the reply to a write.
#[derive(Deserialize)]
pub(super) struct StoredAt {
    #[serde(rename = "seq")]
    pub(super) sequence: u64,
}

/// The body of the reply to a request for a message.
#[derive(Deserialize)]
pub(super) struct FoundMessage {
    pub(super) message: RawMessage,
}

/// The part of a stream's description that shows whether it has had a message.
#[derive(Deserialize)]
pub(super) struct StreamProgress {
    pub(super) state: LastSequence,
}

#[derive(Deserialize)]
pub(super) struct LastSequence {
    pub(super) last_seq: u64,
}

impl ApiReply {
    pub(super) fn parse(json: &[u8]) -> serde_json::Result<Self> {
        let body = serde_json::from_slice(json)?;
        let status = ReplyStatus::deserialize(&body)?;
        Ok(Self { status, body })
    }

    /// Decodes the body, or converts the error. `what` begins the text of an error, and `about` is the subject or the
    /// stream that it names.
    pub(super) fn into_body<T: DeserializeOwned>(
        self,
        what: &'static str,
        about: &str,
    ) -> Result<T, NatsError> {
        self.check(what, about)?;
        serde_json::from_value(self.body).map_err(failed(what))
    }

    /// Converts the error, if the reply is one. The arguments are those of [`Self::into_body`].
    pub(super) fn check(&self, what: &str, about: &str) -> Result<(), NatsError> {
        let Some(error) = &self.status.error else {
            return Ok(());
        };
        let kind = match error.err_code {
            Some(ErrorCode::STREAM_NOT_FOUND) => FailureKind::NoStream,
            _ => FailureKind::Other,
        };
        Err(NatsError::new(format!("{what}: {} ({about})", error.description)).with_kind(kind))
    }

    pub(super) fn error_code(&self) -> Option<ErrorCode> {
        self.status.error.as_ref()?.err_code
    }

    /// Returns the text of the error, or an empty one.
    pub(super) fn description(&self) -> &str {
        self.status
            .error
            .as_ref()
            .map_or("", |error| &error.description)
    }

    /// Returns true for the replies during an election. Followers then describe their streams, which may be outdated.
    pub(super) fn lacks_leader(&self) -> bool {
        let ReplyStatus {
            config, cluster, ..
        } = &self.status;
        let is_replicated = config
            .as_ref()
            .is_some_and(|config| config.num_replicas > 1);
        let has_leader = cluster
            .as_ref()
            .is_some_and(|cluster| cluster.leader.is_some());

        is_replicated && !has_leader
            || self.description().starts_with("raft:")
            || matches!(
                self.error_code(),
                Some(ErrorCode::CLUSTER_NOT_AVAILABLE | ErrorCode::CLUSTER_NOT_LEADER)
            )
    }

    /// Returns true if a write was refused because the stream, the account or the server has reached a limit.
    pub(super) fn is_full(&self) -> bool {
        match self.error_code() {
            Some(ErrorCode::STREAM_STORE_FAILED) => self.description().starts_with("maximum"),
            Some(ErrorCode::ACCOUNT_RESOURCES_EXCEEDED | ErrorCode::INSUFFICIENT_RESOURCES) => true,
            _ => false,
        }
    }

    /// Returns true if a write was refused because its subject ends with another message than it expected.
    pub(super) fn is_conflict(&self) -> bool {
        self.description().starts_with("wrong last sequence")
    }

    /// Returns the sequence number of the subject's last message, if a [conflict](Self::is_conflict) names it.
    pub(super) fn conflicting_sequence(&self) -> Option<u64> {
        self.description()
            .strip_prefix("wrong last sequence: ")?
            .parse()
            .ok()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn reply(json: &Value) -> ApiReply {
        ApiReply::parse(json.to_string().as_bytes()).unwrap()
    }

    fn error(code: u64, text: &str) -> ApiReply {
        reply(&json!({ "error": { "err_code": code, "description": text } }))
    }

    #[test]
    fn elections_and_limits_are_told_from_other_errors() {
        for election in [
            error(10008, "JetStream system temporarily unavailable"),
            error(0, "raft: not leader"),
        ] {
            assert!(election.lacks_leader() && !election.is_full());
        }
        for limit in [
            error(10077, "maximum bytes exceeded"),
            error(10002, "resource limits exceeded for account"),
        ] {
            assert!(limit.is_full() && !limit.lacks_leader());
        }

        let other = error(10077, "input/output error");
        assert!(!other.lacks_leader() && !other.is_full());
    }

    #[test]
    fn only_the_leader_describes_a_replicated_stream() {
        let mut info = json!({ "config": { "num_replicas": 3 }, "cluster": {} });
        assert!(reply(&info).lacks_leader());
        info["cluster"]["leader"] = "one".into();
        assert!(!reply(&info).lacks_leader());
    }
}
