//! Settings of a stream with which NATS would lose messages.

use async_nats::jetstream::stream::{Config, DiscardPolicy, RetentionPolicy, StorageType};

use super::engine::LONGEST_MESSAGE;
use super::error::NatsError;

/// Refuses a stream that can remove, change or reject messages by itself. A limit that only refuses new messages loses none.
pub(crate) fn check(config: &Config) -> Result<(), NatsError> {
    let discards = config.discard == DiscardPolicy::Old;
    let is_small =
        usize::try_from(config.max_message_size).is_ok_and(|size| (1..LONGEST_MESSAGE).contains(&size));
    let settings = [
        (!config.max_age.is_zero(), "max_age"),
        (config.max_messages > 0 && discards, "max_msgs with discard old"),
        (config.max_bytes > 0 && discards, "max_bytes with discard old"),
        (config.max_messages_per_subject > 0 && !config.discard_new_per_subject, "max_msgs_per_subject"),
        (config.retention != RetentionPolicy::Limits, "a retention other than limits"),
        (config.storage != StorageType::File, "memory storage"),
        (is_small, "a max_msg_size below 1MB"),
        (config.no_ack, "no_ack"),
        (config.mirror.is_some() || config.sources.iter().flatten().next().is_some(), "a mirror or sources"),
    ];
    let found: Vec<&str> = settings.into_iter().filter_map(|(is_set, name)| is_set.then_some(name)).collect();
    if found.is_empty() {
        return Ok(());
    }
    let (name, found) = (&config.name, found.join(" and "));
    Err(NatsError::new(format!(
        "the stream {name} has {found}, so NATS could lose changes: remove that setting"
    )))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_limits_that_refuse_new_messages_are_accepted() {
        let old = || Config { max_bytes: -1, max_messages: -1, max_message_size: -1, ..Config::default() };
        let new = || Config { discard: DiscardPolicy::New, ..old() };
        for config in [old(), Config { max_bytes: 1 << 30, max_messages: 1000, ..new() }] {
            assert!(check(&config).is_ok());
        }
        for (config, setting) in [
            (Config { max_age: Duration::from_mins(1), ..new() }, "max_age"),
            (Config { max_messages: 1000, ..old() }, "max_msgs with"),
            (Config { max_bytes: 1 << 30, ..old() }, "max_bytes"),
            (Config { max_messages_per_subject: 1, ..new() }, "max_msgs_per_subject"),
            (Config { retention: RetentionPolicy::Interest, ..old() }, "retention"),
            (Config { retention: RetentionPolicy::WorkQueue, ..old() }, "retention"),
            (Config { storage: StorageType::Memory, ..old() }, "memory"),
            (Config { max_message_size: 1000, ..old() }, "max_msg_size"),
            (Config { no_ack: true, ..old() }, "no_ack"),
        ] {
            assert!(check(&config).unwrap_err().to_string().contains(setting), "{setting}");
        }
    }
}
