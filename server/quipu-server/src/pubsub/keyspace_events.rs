//! Keyspace notifications: their settings, and the messages for the events that a store has raised.

use quipu_store::{EventFilter, KeyEvent};

use super::channels::Channels;
use crate::registry::DeliveryTime;

/// The classes that `A` stands for, in the order in which Redis lists them.
const ALL: &str = "g$lshzxetd";

/// All flags of the setting except `A`: classes, and the two kinds of channels, `K` and `E`.
const FLAGS: &str = "g$lshzxetdnKEm";

/// The flags that enable keyspace and keyevent channels.
const CHANNEL_FLAGS: [char; 2] = ['K', 'E'];

/// The class of `keymiss`, which is accepted but never raised.
const KEY_MISS: char = 'm';

/// The settings `notify-keyspace-events` and `notify-remote-writes`.
#[derive(Debug, Default)]
pub(crate) struct Events {
    /// Flags in the order of [`FLAGS`].
    enabled: String,
    /// True if the writes of other sites' clients raise events here too.
    has_remote_writes: bool,
}

impl Events {
    /// Sets `notify-keyspace-events`. Returns false, and changes nothing, if a flag is unknown.
    pub(crate) fn set(&mut self, flags: &str) -> bool {
        let is_wanted =
            |flag: &char| flags.contains(*flag) || (flags.contains('A') && ALL.contains(*flag));
        let is_valid = flags
            .chars()
            .all(|flag| flag == 'A' || FLAGS.contains(flag));
        if is_valid {
            self.enabled = FLAGS.chars().filter(is_wanted).collect();
        }
        is_valid
    }

    pub(crate) const fn set_remote_writes(&mut self, is_on: bool) {
        self.has_remote_writes = is_on;
    }

    pub(crate) const fn has_remote_writes(&self) -> bool {
        self.has_remote_writes
    }

    /// Returns the events that stores must raise. Without `K` or `E` there are none.
    pub(crate) fn filter(&self) -> EventFilter {
        let classes = if self.enabled.contains(CHANNEL_FLAGS) {
            self.enabled.replace(CHANNEL_FLAGS, "")
        } else {
            String::new()
        };
        EventFilter {
            classes: classes.replace(KEY_MISS, ""),
            has_remote_writes: self.has_remote_writes,
        }
    }

    /// Publishes an event to the subscribers of this server.
    pub(crate) fn publish(
        &self,
        KeyEvent {
            name,
            database,
            key,
        }: &KeyEvent,
        channels: &Channels,
    ) {
        if self.enabled.contains('K') {
            let channel = [format!("__keyspace@{database}__:").as_bytes(), key].concat();
            channels.publish(&channel, name.as_bytes(), DeliveryTime::AfterWrites);
        }
        if self.enabled.contains('E') {
            let channel = format!("__keyevent@{database}__:{name}");
            channels.publish(channel.as_bytes(), key, DeliveryTime::AfterWrites);
        }
    }

    /// Returns the flags as Redis shows them.
    pub(crate) fn flags(&self) -> String {
        self.enabled
            .strip_prefix(ALL)
            .map_or_else(|| self.enabled.clone(), |rest| format!("A{rest}"))
    }
}

#[cfg(test)]
mod tests {
    use super::Events;

    #[test]
    fn the_setting_is_shown_as_redis_shows_it() {
        for (flags, shown) in [
            ("KA", "AK"),
            ("gKE", "gKE"),
            ("$lshzxeKE", "$lshzxeKE"),
            ("EnA", "AnE"),
            ("", ""),
        ] {
            let mut events = Events::default();
            assert!(events.set(flags));
            assert_eq!(events.flags(), shown);
        }
        assert!(!Events::default().set("KEy"));
    }
}
