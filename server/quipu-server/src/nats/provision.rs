//! The creation of a shared log's stream, within what the NATS server and the account allow.

use async_nats::jetstream::ErrorCode;
use async_nats::jetstream::context::CreateStreamErrorKind;
use async_nats::jetstream::stream::{Config, DiscardPolicy};
use serde_json::Value;

use super::api::JetStream;
use super::engine::new_stream;
use super::error::{FailureKind, NatsError, failed};
use super::request::ApiRequest;
use crate::config::network::SharedLog;

/// The size limit of a register, in bytes. It has room for a message and its successor.
const REGISTER_BYTES: i64 = 1 << 20;

/// The largest size limit that is chosen for an account that requires one, in bytes.
const DEFAULT_MAX_BYTES: i64 = 1 << 30;

/// Returns the settings of a stream, after creating it if it is missing. `streams` is the number of all
/// streams of the cluster, which share the account's storage.
///
/// Departs from `config` if NATS refuses it: uses one replica if several are not supported, and chooses a size limit
/// if the account requires one. A stream that is created with a size limit refuses new messages when it is full.
pub(super) async fn get_or_create(
    api: &JetStream,
    mut config: Config,
    streams: i64,
) -> Result<Config, NatsError> {
    let context = api.context();
    let subject = api.creation_subject(&config.name);
    loop {
        if config.max_bytes > 0 {
            config.discard = DiscardPolicy::New;
        }

        let created = context.get_or_create_stream(config.clone());
        let error = match api.connection.unless_denied(&subject, created).await? {
            Ok(stream) => return Ok(stream.cached_info().config.clone()),
            Err(error) => error,
        };

        let code = if let CreateStreamErrorKind::JetStream(error) = error.kind() {
            Some(error.error_code())
        } else {
            None
        };
        let error = failed("NATS has no stream for the shared log")(error);

        match code {
            // A leaf node names a cluster, although it is a single server.
            Some(ErrorCode::STREAM_REPLICAS_NOT_SUPPORTED) if config.num_replicas > 1 => {
                config.num_replicas = 1;
            }
            Some(ErrorCode::STREAM_MAX_BYTES_REQUIRED) if config.max_bytes <= 0 => {
                let account = api.call(ApiRequest::AccountInfo, "NATS").await;
                let account = account.unwrap_or_default();
                config.max_bytes = default_max_bytes(&account, config.num_replicas, streams);
            }
            Some(ErrorCode::CLUSTER_NO_PEERS) if !error.to_string().contains("insufficient") => {
                return Err(NatsError::new(format!(
                    "{error}; it needs {} nodes in JetStream: if this lasts, check that they run, \
                     and restart them or install NATS 2.11 or later",
                    config.num_replicas
                )));
            }
            // An election is no refusal.
            Some(code) if config.max_bytes > 0 && code != ErrorCode::CLUSTER_NOT_AVAILABLE => {
                return Err(NatsError::new(format!(
                    "{error}; {} needs {} bytes: see --shared-log-max-bytes",
                    config.name, config.max_bytes
                ))
                .with_kind(FailureKind::Refused));
            }
            Some(_) => return Err(error),
            None => {
                return Err(NatsError::new(format!(
                    "{error}; behind a leaf node, see --shared-log-domain"
                )));
            }
        }
    }
}

/// Creates a [register](JetStream::register), unless it exists.
pub(super) async fn create_register(api: &JetStream, register: &str) -> Result<(), NatsError> {
    let (name, subject) = api.register(register);
    if api.find_stream(&name, "NATS").await?.is_some() {
        return Ok(());
    }

    let config = Config {
        name,
        subjects: vec![subject],
        max_messages_per_subject: 1,
        max_bytes: REGISTER_BYTES,
        ..new_stream(
            &api.name,
            &SharedLog::default(),
            &api.client().server_info(),
        )
    };
    Box::pin(get_or_create(api, config, 1)).await.map(drop)
}

/// Returns the size limit of a new stream, for an account that requires one.
fn default_max_bytes(account: &Value, replicas: usize, streams: i64) -> i64 {
    share_of_account(account, replicas, streams)
        .map_or(DEFAULT_MAX_BYTES, |share| share.clamp(1, DEFAULT_MAX_BYTES))
}

/// Returns the size with which all streams together take at most half of the account's storage, if that is limited.
pub(super) fn share_of_account(account: &Value, replicas: usize, streams: i64) -> Option<i64> {
    let limits = &account["tiers"]
        .get(format!("R{replicas}"))
        .unwrap_or(account)["limits"];
    let limit = |name: &str| limits[name].as_i64().filter(|bytes| *bytes > 0);

    let copies = streams * i64::try_from(replicas).unwrap_or(1).max(1);
    let share = limit("max_storage").map(|bytes| bytes / 2 / copies);
    share
        .into_iter()
        .chain(limit("storage_max_stream_bytes"))
        .min()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_default_size_fits_the_limits_of_the_account() {
        let limits = |storage: i64, stream: i64| json!({ "limits": { "max_storage": storage, "storage_max_stream_bytes": stream } });
        assert_eq!(default_max_bytes(&Value::Null, 1, 2), 1 << 30);
        assert_eq!(default_max_bytes(&limits(1200, -1), 1, 2), 300);
        assert_eq!(default_max_bytes(&limits(-1, 500), 1, 2), 500);
        assert_eq!(
            default_max_bytes(&json!({ "tiers": { "R3": limits(1200, 0) } }), 3, 2),
            100
        );
    }
}
