//! Keyspace notifications: messages about what this site's clients did to keys, and about expired keys.
//!
//! Events follow from the command, and its keys before and after. Disabled events cost nothing.

use std::collections::BTreeSet;

use quipu_site::{Outcome, Task};
use quipu_store::{CommandSpec, Database, Store, Ttl};

use super::channels::Channels;

/// The classes that `A` stands for, in the order in which Redis lists them.
const ALL: &str = "g$lshzxetd";

/// All letters of the setting except `A`: classes, and the two forms of messages, `K` and `E`.
const LETTERS: &str = "g$lshzxetdnKEm";

/// The setting `notify-keyspace-events`.
#[derive(Debug, Default)]
pub(crate) struct Events {
    /// Letters in the order of [`LETTERS`].
    enabled: String,
}

impl Events {
    /// Sets the letters. Returns false if one is unknown.
    pub(crate) fn set(&mut self, letters: &str) -> bool {
        let is_wanted =
            |letter: &char| letters.contains(*letter) || letters.contains('A') && ALL.contains(*letter);
        let is_valid = letters.chars().all(|letter| letter == 'A' || LETTERS.contains(letter));
        if is_valid {
            self.enabled = LETTERS.chars().filter(is_wanted).collect();
        }
        is_valid
    }

    #[inline]
    pub(crate) const fn is_on(&self) -> bool {
        !self.enabled.is_empty()
    }

    pub(crate) fn includes(&self, class: char) -> bool {
        self.enabled.contains(class)
    }

    /// Returns the letters in the form that Redis shows.
    pub(crate) fn flags(&self) -> String {
        self.enabled.strip_prefix(ALL).map_or_else(|| self.enabled.clone(), |rest| format!("A{rest}"))
    }
}

/// The state of a command's keys before it runs.
pub(crate) struct KeyStates {
    keys: Vec<KeyState>,
    /// True for `SET` with `KEEPTTL`.
    keeps_expiry: bool,
}

struct KeyState {
    name: Vec<u8>,
    /// The class and name of the event that the command causes.
    event: Option<(char, &'static str)>,
    changes: u64,
    was_there: bool,
    /// The numbers of entries and of consumers, if it is a stream.
    counts: (usize, usize),
}

/// Publishes the events of one store.
pub(crate) struct Notifier<'a> {
    events: &'a Events,
    channels: &'a Channels,
    store: &'a mut Store,
}

impl<'a> Notifier<'a> {
    pub(super) const fn new(events: &'a Events, channels: &'a Channels, store: &'a mut Store) -> Self {
        Self { events, channels, store }
    }

    /// Notes the state of the keys that a command may change.
    pub(crate) fn observe(&mut self, database: Database, command: &CommandSpec, args: &[&[u8]]) -> KeyStates {
        let names = command.keys_of(args).into_iter().map(|key| database.name_of(key).into_owned());
        let mut names: Vec<_> = names.collect();
        let mut known = BTreeSet::new();
        names.retain(|name| known.insert(name.clone()));
        let key = |(position, name): (usize, Vec<u8>)| KeyState {
            event: command.event_of(&args[1..], position),
            changes: self.store.watches.watch(&name),
            was_there: self.store.has(&name),
            counts: self.store.stream_counts(&name),
            name,
        };
        let keeps_expiry = args.iter().skip(3).any(|arg| arg.eq_ignore_ascii_case(b"keepttl"));
        let mut keys: Vec<_> = names.into_iter().enumerate().map(key).collect();
        if command.moves_element() {
            // Redis reports the destination first.
            keys.reverse();
        }
        KeyStates { keys, keeps_expiry }
    }

    pub(crate) fn report(&mut self, before: KeyStates) {
        for KeyState { name, event, changes, was_there, counts } in before.keys {
            let is_changed = self.store.watches.changes_of(&name) != changes;
            self.store.watches.unwatch(&name);
            if !is_changed {
                continue;
            }
            let expiry = self.store.ttl(&name);
            if !was_there && expiry != Ttl::Missing {
                self.notify('n', "new", &name);
            }
            // A stored result that is empty only removes the key.
            let own = event
                .filter(|(_, event)| expiry != Ttl::Missing || !event.ends_with("store") && *event != "set");
            if let Some((class, event)) = own {
                self.notify(class, event, &name);
            }
            let (entries, consumers) = self.store.stream_counts(&name);
            if entries <= counts.0 && matches!(own, Some((_, "xadd"))) {
                self.notify('t', "xtrim", &name);
            }
            if consumers > counts.1 && matches!(own, Some(('-', _))) {
                self.notify('t', "xgroup-createconsumer", &name);
            }
            match (own, expiry) {
                (Some(('g', _)), _) => {}
                (_, Ttl::Missing) if was_there => self.notify('g', "del", &name),
                (None, Ttl::Never) => self.notify('g', "persist", &name),
                (None, Ttl::Until(_)) => self.notify('g', "expire", &name),
                (Some((_, "set")), Ttl::Until(_)) if !before.keeps_expiry => {
                    self.notify('g', "expire", &name);
                }
                _ => {}
            }
        }
    }

    /// Publishes the events of a command that has waited for an element, and has taken one at this site.
    pub(crate) fn report_served(&mut self, task: &Task, outcome: &Outcome) {
        let Outcome::Reply(reply) = outcome else { return };
        if !self.events.is_on() {
            return;
        }
        let args: Vec<&[u8]> = task.commands[0].iter().map(|arg| &arg[..]).collect();
        let Some(command) = CommandSpec::find(&args) else { return };
        let Ok(database) = self.store.database(task.database) else { return };
        for (position, key) in command.served_keys(&args, reply) {
            let name = database.name_of(&key);
            if let Some((class, event)) = command.event_of(&args[1..], position) {
                self.notify(class, event, &name);
            }
            if !self.store.has(&name) {
                self.notify('g', "del", &name);
            }
        }
    }

    pub(crate) fn notify(&self, class: char, event: &str, name: &[u8]) {
        if !self.events.includes(class) {
            return;
        }
        let (database, key) = self.store.database_of(name);

        if self.events.includes('K') {
            let channel = [format!("__keyspace@{database}__:").as_bytes(), key].concat();
            self.channels.publish(&channel, event.as_bytes());
        }
        if self.events.includes('E') {
            self.channels.publish(format!("__keyevent@{database}__:{event}").as_bytes(), key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Events;

    #[test]
    fn the_setting_is_shown_as_redis_shows_it() {
        for (letters, shown) in
            [("KA", "AK"), ("gKE", "gKE"), ("$lshzxeKE", "$lshzxeKE"), ("EnA", "AnE"), ("", "")]
        {
            let mut events = Events::default();
            assert!(events.set(letters));
            assert_eq!(events.flags(), shown);
        }
        assert!(!Events::default().set("KEy"));
    }
}
