//! Flags for settings that the server takes by name, as from `CONFIG SET`.

use clap::Args;

use super::help::{LIMITS, REPLICATION};
use super::values::{OrEmpty, first, value};

#[derive(Args, Clone, Debug)]
pub(super) struct TunableFlags {
    /// Disconnect clients that are idle for this many seconds [default: 0, never]
    #[arg(long, value_name = "SECONDS", env = "QUIPU_TIMEOUT", help_heading = LIMITS)]
    timeout: Option<OrEmpty<String>>,
    /// Classes of keyspace notifications, as in Redis, such as Ex [default: none]
    #[arg(long, value_name = "FLAGS", env = "QUIPU_NOTIFY_KEYSPACE_EVENTS", help_heading = REPLICATION)]
    notify_keyspace_events: Option<OrEmpty<String>>,
    /// Raise keyspace notifications for the writes of other sites too [default: no]
    #[arg(
        long,
        value_name = "yes|no",
        env = "QUIPU_NOTIFY_REMOTE_WRITES",
        num_args = 0..=1,
        default_missing_value = "yes",
        help_heading = REPLICATION
    )]
    notify_remote_writes: Option<OrEmpty<String>>,
}

impl TunableFlags {
    /// Returns these settings, with the missing ones taken from `other`.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            timeout: first(self.timeout, other.timeout),
            notify_keyspace_events: first(
                self.notify_keyspace_events,
                other.notify_keyspace_events,
            ),
            notify_remote_writes: first(self.notify_remote_writes, other.notify_remote_writes),
        }
    }

    /// Returns the names and values of the settings that are set.
    pub(super) fn settings(self) -> Vec<(String, String)> {
        let all = [
            ("timeout", self.timeout),
            ("notify-keyspace-events", self.notify_keyspace_events),
            ("notify-remote-writes", self.notify_remote_writes),
        ];
        all.into_iter()
            .filter_map(|(name, given)| Some((name.to_owned(), value(given)?)))
            .collect()
    }
}
