//! The versions and settings of NATS that can lose messages. A site refuses some, and warns about the others.

use async_nats::jetstream::stream::{Config, DiscardPolicy, RetentionPolicy, StorageType};
use serde::Deserialize;
use serde_json::Value;

use super::connection::MAX_MESSAGE;
use super::error::{NatsError, failed};

/// The number of servers that should keep a stream, if NATS has several.
pub(super) const REPLICAS: usize = 3;

/// The releases in which Jepsen saw crashes delete whole streams.
const LOSE_STREAMS: [&str; 3] = ["2.10.20", "2.10.21", "2.10.22"];

/// The topic of a warning. A connection has at most one warning on each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Risk {
    Keyring,
    Stranger,
    LogSettings,
    BucketSettings,
    Limit,
    Consumers,
}

/// Returns the warnings about the settings in the description of a stream.
pub(super) fn stream_warning(info: &Value) -> Option<String> {
    let stream = info["config"]["name"].as_str()?;
    let persistence = (info["config"]["persist_mode"] == "async").then(|| {
        format!(
            "the stream {stream} has persist_mode async, so a crash of NATS loses confirmed messages: create it \
             without that setting"
        )
    });
    replica_warning(info)
        .into_iter()
        .chain(persistence)
        .reduce(|first, second| format!("{first}; {second}"))
}

/// Returns a warning about a release of NATS that is known to lose streams.
pub(super) fn version_warning(version: &str) -> Option<String> {
    let release = version.split(['-', '+']).next()?;
    LOSE_STREAMS.contains(&release).then(|| {
        format!("NATS {version} can lose whole streams in a crash: install 2.10.23 or later")
    })
}

/// Returns a warning if a stream is in a cluster, and does not survive the loss of a node. `info` describes the stream.
fn replica_warning(info: &Value) -> Option<String> {
    let stream = info["config"]["name"].as_str()?;
    let replicas = info["config"]["num_replicas"].as_u64()?;
    // A single leaf node names a cluster after itself.
    let is_clustered = info["cluster"]["leader"] != info["cluster"]["name"].as_str()?;

    (is_clustered && replicas < REPLICAS as u64).then(|| {
        format!(
            "the stream {stream} has {replicas} of {REPLICAS} replicas, so it fails with one NATS node: on NATS 2.10 or \
             later, run `nats stream edit {stream} --replicas {REPLICAS}`"
        )
    })
}

/// Returns the settings in the description of a stream, if they pass [`check_retention`].
pub(super) fn checked_config(info: &Value) -> Result<Config, NatsError> {
    let config = Config::deserialize(&info["config"]).map_err(failed("NATS"))?;
    check_retention(&config)?;
    Ok(config)
}

/// Returns true for NATS 2.10 and later. In earlier releases, a replicated stream can accept two conditional appends
/// with the same expected sequence number.
pub(super) fn can_replicate(version: &str) -> bool {
    let mut numbers = version
        .split('.')
        .map(|number| number.parse().unwrap_or(0_u32));
    (numbers.next(), numbers.next()) >= (Some(2), Some(10))
}

/// Refuses a stream that may not keep the messages of a site in order.
pub(super) fn check_replicas(version: &str, replicas: usize) -> Result<(), NatsError> {
    if replicas <= 1 || can_replicate(version) {
        return Ok(());
    }
    Err(NatsError::new(format!(
        "a stream with {replicas} replicas needs NATS 2.10 or later, and this is {version}"
    )))
}

/// Refuses a stream that can remove, change or reject messages by itself. A stream that rejects new messages when it
/// is full loses nothing, and is allowed.
pub(super) fn check_retention(config: &Config) -> Result<(), NatsError> {
    let discards = config.discard == DiscardPolicy::Old;
    let is_small =
        usize::try_from(config.max_message_size).is_ok_and(|size| (1..MAX_MESSAGE).contains(&size));
    let settings = [
        (!config.max_age.is_zero(), "max_age"),
        (
            config.max_messages > 0 && discards,
            "max_msgs with discard old",
        ),
        (
            config.max_bytes > 0 && discards,
            "max_bytes with discard old",
        ),
        (
            config.max_messages_per_subject > 0 && !config.discard_new_per_subject,
            "max_msgs_per_subject",
        ),
        (
            config.retention != RetentionPolicy::Limits,
            "a retention other than limits",
        ),
        (config.storage != StorageType::File, "memory storage"),
        (is_small, "a max_msg_size below 1MB"),
        (config.no_ack, "no_ack"),
        (
            config.mirror.is_some() || config.sources.iter().flatten().next().is_some(),
            "a mirror or sources",
        ),
    ];

    let found: Vec<&str> = settings
        .into_iter()
        .filter_map(|(is_set, name)| is_set.then_some(name))
        .collect();
    if found.is_empty() {
        return Ok(());
    }

    let found = found.join(" and ");
    let hint = "so NATS could lose changes: remove that setting";
    Err(NatsError::new(format!(
        "the stream {} has {found}, {hint}",
        config.name
    )))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn releases_that_lose_streams_are_reported() {
        let versions = ["2.10.2", "2.10.20", "2.10.22-RC.1", "2.10.23", "2.11.21"];
        assert_eq!(
            versions.map(|version| version_warning(version).is_some()),
            [false, true, true, false, false]
        );
    }

    #[test]
    fn only_newer_versions_of_nats_may_replicate_the_log() {
        let versions = ["2.9.10", "2.10.27", "2.12.0-RC.1", "3.0.0"];
        assert_eq!(
            versions.map(|version| check_replicas(version, 3).is_ok()),
            [false, true, true, true]
        );
        assert!(check_replicas("2.9.10", 1).is_ok());
    }

    #[test]
    fn only_limits_that_refuse_new_messages_are_accepted() {
        let old = || Config {
            max_bytes: -1,
            max_messages: -1,
            max_message_size: -1,
            ..Config::default()
        };
        let new = || Config {
            discard: DiscardPolicy::New,
            ..old()
        };
        for config in [
            old(),
            Config {
                max_bytes: 1 << 30,
                max_messages: 1000,
                ..new()
            },
        ] {
            assert!(check_retention(&config).is_ok());
        }
        for (config, setting) in [
            (
                Config {
                    max_age: Duration::from_mins(1),
                    ..new()
                },
                "max_age",
            ),
            (
                Config {
                    max_messages: 1000,
                    ..old()
                },
                "max_msgs with",
            ),
            (
                Config {
                    max_bytes: 1 << 30,
                    ..old()
                },
                "max_bytes",
            ),
            (
                Config {
                    max_messages_per_subject: 1,
                    ..new()
                },
                "max_msgs_per_subject",
            ),
            (
                Config {
                    retention: RetentionPolicy::Interest,
                    ..old()
                },
                "retention",
            ),
            (
                Config {
                    retention: RetentionPolicy::WorkQueue,
                    ..old()
                },
                "retention",
            ),
            (
                Config {
                    storage: StorageType::Memory,
                    ..old()
                },
                "memory",
            ),
            (
                Config {
                    max_message_size: 1000,
                    ..old()
                },
                "max_msg_size",
            ),
            (
                Config {
                    no_ack: true,
                    ..old()
                },
                "no_ack",
            ),
        ] {
            assert!(
                check_retention(&config)
                    .unwrap_err()
                    .to_string()
                    .contains(setting),
                "{setting}"
            );
        }
    }
}
