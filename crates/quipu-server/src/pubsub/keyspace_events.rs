//! Keyspace notifications: their settings, and the messages for the events that a store has raised.

use quipu_store::{EventFilter, KeyEvent};

use super::channels::Channels;

/// The classes that `A` stands for, in the order in which Redis lists them.
const ALL: &str = "g$lshzxetd";

/// All letters of the setting except `A`: classes, and the two forms of messages, `K` and `E`.
const LETTERS: &str = "g$lshzxetdnKEm";

/// The letters of the two forms of messages.
const FORMS: [char; 2] = ['K', 'E'];

/// The class of `keymiss`, which is accepted but never raised.
const KEY_MISS: char = 'm';

/// The settings `notify-keyspace-events` and `notify-remote-writes`.
#[derive(Debug, Default)]
pub(crate) struct Events {
    /// Letters in the order of [`LETTERS`].
    enabled: String,
    has_remote_writes: bool,
}

impl Events {
    /// Sets the letters. Returns false if one is unknown.
    pub(crate) fn set(&mut self, letters: &str) -> bool {
        let is_wanted = |letter: &char| {
            letters.contains(*letter) || letters.contains('A') && ALL.contains(*letter)
        };
        let is_valid = letters
            .chars()
            .all(|letter| letter == 'A' || LETTERS.contains(letter));
        if is_valid {
            self.enabled = LETTERS.chars().filter(is_wanted).collect();
        }
        is_valid
    }

    pub(crate) const fn set_remote_writes(&mut self, is_on: bool) {
        self.has_remote_writes = is_on;
    }

    pub(crate) const fn has_remote_writes(&self) -> bool {
        self.has_remote_writes
    }

    /// Returns the events that stores must raise. Without a form of messages there are none.
    pub(crate) fn filter(&self) -> EventFilter {
        let classes = if self.enabled.contains(FORMS) {
            self.enabled.replace(FORMS, "")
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
            channels.publish(&channel, name.as_bytes());
        }
        if self.enabled.contains('E') {
            channels.publish(format!("__keyevent@{database}__:{name}").as_bytes(), key);
        }
    }

    /// Returns the letters in the form that Redis shows.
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
        for (letters, shown) in [
            ("KA", "AK"),
            ("gKE", "gKE"),
            ("$lshzxeKE", "$lshzxeKE"),
            ("EnA", "AnE"),
            ("", ""),
        ] {
            let mut events = Events::default();
            assert!(events.set(letters));
            assert_eq!(events.flags(), shown);
        }
        assert!(!Events::default().set("KEy"));
    }
}
