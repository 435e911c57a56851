//! Keyspace notifications: published messages about what this site's clients did to keys, and about expired keys.
//!
//! The events follow from the command and from the state of its keys before and after. Nothing is measured while
//! `notify-keyspace-events` is empty.

use std::collections::BTreeSet;

use quipu_site::{Outcome, Task};
use quipu_store::{Command, Replies, Reply, play};

use crate::server::Server;

/// The classes that `A` stands for, in the order in which Redis lists them.
const ALL: &str = "g$lshzxetd";

/// All letters of the setting except `A`: classes, and the two forms of messages, `K` and `E`.
const LETTERS: &str = "g$lshzxetdnKEm";

/// The replies of `PEXPIRETIME` for a missing key, and for a key without an expiry.
const MISSING: i64 = -2;
const NEVER: i64 = -1;

/// The setting `notify-keyspace-events`.
#[derive(Debug, Default)]
pub(crate) struct Events {
    /// Letters in the order of [`LETTERS`].
    wanted: String,
}

impl Events {
    /// Sets the letters. Returns false if one is unknown.
    pub(crate) fn choose(&mut self, letters: &str) -> bool {
        let is_wanted =
            |letter: &char| letters.contains(*letter) || letters.contains('A') && ALL.contains(*letter);
        let is_valid = letters.chars().all(|letter| letter == 'A' || LETTERS.contains(letter));
        if is_valid {
            self.wanted = LETTERS.chars().filter(is_wanted).collect();
        }
        is_valid
    }

    /// Returns the letters in the form that Redis shows.
    pub(crate) fn chosen(&self) -> String {
        self.wanted.strip_prefix(ALL).map_or_else(|| self.wanted.clone(), |rest| format!("A{rest}"))
    }
}

/// The state of a command's keys before it runs.
pub(crate) struct Before {
    keys: Vec<KeyBefore>,
    /// True for `SET` with `KEEPTTL`.
    keeps_expiry: bool,
}

struct KeyBefore {
    name: Vec<u8>,
    /// The class and name of the event that the command causes.
    event: Option<(char, &'static str)>,
    changes: u64,
    was_there: bool,
    /// The numbers of entries and of consumers, if it is a stream.
    counts: (usize, usize),
}

impl Server {
    /// Notes the state of the keys that a command may change, if events are wanted.
    #[inline]
    pub(crate) fn before(&mut self, command: &Command, args: &[&[u8]]) -> Option<Before> {
        let is_wanted = command.writes && !self.events.wanted.is_empty();
        if is_wanted { Some(self.state_before(command, args)) } else { None }
    }

    fn state_before(&mut self, command: &Command, args: &[&[u8]]) -> Before {
        // The command can replace a key that has just expired.
        self.report_expired();
        let names = command.keys_of(args).into_iter().map(|key| self.site.store.name_of(key).into_owned());
        let mut names: Vec<_> = names.collect();
        let mut known = BTreeSet::new();
        names.retain(|name| known.insert(name.clone()));
        let key = |(position, name): (usize, Vec<u8>)| KeyBefore {
            event: command.event_of(&args[1..], position),
            changes: self.site.store.watch(&name),
            was_there: self.site.store.has(&name),
            counts: self.site.store.stream_counts(&name),
            name,
        };
        let keeps_expiry = args.iter().skip(3).any(|arg| arg.eq_ignore_ascii_case(b"keepttl"));
        let mut keys: Vec<_> = names.into_iter().enumerate().map(key).collect();
        if command.moves_element() {
            // Redis reports the destination first.
            keys.reverse();
        }
        Before { keys, keeps_expiry }
    }

    /// Publishes the events of a command that has run.
    pub(crate) fn report(&mut self, before: Before) {
        for KeyBefore { name, event, changes, was_there, counts } in before.keys {
            let is_changed = self.site.store.changes_of(&name) != changes;
            self.site.store.unwatch(&name);
            if !is_changed {
                continue;
            }
            let expiry = self.expiry_of(&name);
            if !was_there && expiry != MISSING {
                self.notify('n', "new", &name);
            }
            // A stored result that is empty only removes the key.
            let own =
                event.filter(|(_, event)| expiry != MISSING || !event.ends_with("store") && *event != "set");
            if let Some((class, event)) = own {
                self.notify(class, event, &name);
            }
            let (entries, consumers) = self.site.store.stream_counts(&name);
            if entries <= counts.0 && matches!(own, Some((_, "xadd"))) {
                self.notify('t', "xtrim", &name);
            }
            if consumers > counts.1 && matches!(own, Some(('-', _))) {
                self.notify('t', "xgroup-createconsumer", &name);
            }
            match (own, expiry) {
                (Some(('g', _)), _) => {}
                (_, MISSING) if was_there => self.notify('g', "del", &name),
                (None, NEVER) => self.notify('g', "persist", &name),
                (None, 0..) => self.notify('g', "expire", &name),
                (Some((_, "set")), 0..) if !before.keeps_expiry => self.notify('g', "expire", &name),
                _ => {}
            }
        }
    }

    /// Publishes the events of a command that has waited for an element, and has taken one at this site.
    pub(crate) fn report_served(&mut self, task: &Task, outcome: &Outcome) {
        let Outcome::Reply(reply) = outcome else { return };
        if self.events.wanted.is_empty() || self.site.may_forward() {
            return;
        }
        let args: Vec<&[u8]> = task.commands[0].iter().map(|arg| &arg[..]).collect();
        let Some(command) = Command::find(&args) else { return };
        let mut replies = Replies::default();
        play(reply, &mut replies);
        let keys = match replies.take().pop() {
            // The reply begins with the key.
            Some(Reply::Array(parts)) => parts.into_iter().take(1).map(|part| (0, part)).collect(),
            Some(Reply::Bulk(_)) => {
                vec![(1, Reply::Bulk(args[2].to_vec())), (0, Reply::Bulk(args[1].to_vec()))]
            }
            _ => Vec::new(),
        };
        for (position, key) in keys {
            let (Reply::Bulk(key), Ok(())) = (key, self.site.store.select(task.database)) else { continue };
            let name = self.site.store.name_of(&key).into_owned();
            self.site.store.select_all();
            if let Some((class, event)) = command.event_of(&args[1..], position) {
                self.notify(class, event, &name);
            }
            if !self.site.store.has(&name) {
                self.notify('g', "del", &name);
            }
        }
    }

    /// Publishes the events of keys that have expired since the last call, and tells clients that cache them. Each site does so
    /// for itself.
    pub(crate) fn report_expired(&mut self) {
        let now = self.site.store.now();
        let since = std::mem::replace(&mut self.expired, now);
        if now < since {
            // The clock was set back, and expired keys have appeared again.
            self.site.store.note_all_changed();
        }
        if self.events.wanted.contains('x') || self.tracking.is_on() {
            for key in self.site.store.expired(since, now) {
                self.site.store.note_expired(&key);
                self.notify('x', "expired", &key);
            }
            self.tell_stale(None);
        }
    }

    /// Publishes the event of a key that was removed because memory was full.
    pub(crate) fn report_evicted(&mut self, name: &[u8]) {
        self.notify('e', "evicted", name);
    }

    fn notify(&mut self, class: char, event: &str, name: &[u8]) {
        if !self.events.wanted.contains(class) {
            return;
        }
        let (database, key) = self.site.store.database_of(name);
        let is_wanted = |letter| self.events.wanted.contains(letter);
        if is_wanted('K') {
            self.channels
                .publish(&[format!("__keyspace@{database}__:").as_bytes(), key].concat(), event.as_bytes());
        }
        if is_wanted('E') {
            self.channels.publish(format!("__keyevent@{database}__:{event}").as_bytes(), key);
        }
    }

    /// Returns the expiry of a key, [`NEVER`] or [`MISSING`].
    fn expiry_of(&mut self, key: &[u8]) -> i64 {
        let mut replies = Replies::default();
        self.site.store.execute(&[b"PEXPIRETIME", key], &mut replies);
        match replies.take().pop() {
            Some(Reply::Integer(expiry)) => expiry,
            _ => MISSING,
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
            assert!(events.choose(letters));
            assert_eq!(events.chosen(), shown);
        }
        assert!(!Events::default().choose("KEy"));
    }
}
