//! Keyspace notifications: the queue of events for the host, and the filters that decide which sites get an event.
//!
//! A command's handler calls [`Store::raise`] where it makes a change, as Redis calls `notifyKeyspaceEvent`.
//!
//! Only the site that runs a command knows its events. It writes those that another site needs into its
//! frames. They then arrive exactly once and together with the write, by every route that frames take. Each
//! site declares its [`EventFilter`] in the reserved key. Read replicas cannot, so a site whose own filter includes
//! remote writes also writes the events of that filter.

use std::borrow::Cow;

use quipu_crdt::NodeName;

use super::Store;
use class::EXPIRED;

/// The classes of events, with their characters in `notify-keyspace-events`.
pub(crate) mod class {
    /// Commands for keys of any type, such as `DEL`, `EXPIRE` and `RENAME`.
    pub(crate) const GENERIC: char = 'g';
    pub(crate) const STRING: char = '$';
    pub(crate) const LIST: char = 'l';
    pub(crate) const SET: char = 's';
    pub(crate) const HASH: char = 'h';
    pub(crate) const SORTED_SET: char = 'z';
    pub(crate) const STREAM: char = 't';
    /// The event `new`, which precedes the event of the write that creates a key.
    pub(crate) const NEW: char = 'n';
    /// The event `expired`, which every site raises for itself.
    pub(crate) const EXPIRED: char = 'x';
}

/// The prefix of the reserved key's fields that hold the filters. The site's name follows.
pub(super) const FILTER_FIELD: &[u8] = b"\0events ";

/// The character in a declared filter that stands for [`EventFilter::has_remote_writes`].
const REMOTE_WRITES: char = '*';

/// The keyspace events that a site publishes to its subscribers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventFilter {
    /// The characters of the classes, as in `notify-keyspace-events`.
    pub classes: String,
    /// True if the writes of other sites' clients are included. Those to keys in the mode `strong` always are.
    pub has_remote_writes: bool,
}

impl EventFilter {
    fn parse(declared: &[u8]) -> Self {
        let text = String::from_utf8_lossy(declared);
        Self {
            classes: text.replace(REMOTE_WRITES, ""),
            has_remote_writes: text.contains(REMOTE_WRITES),
        }
    }

    /// Returns true if `site`, which has this filter, needs an event that another site has raised.
    fn takes_remote(&self, site: NodeName, origin: EventOrigin) -> bool {
        self.classes.contains(origin.class)
            && (self.has_remote_writes || origin.is_strong || origin.client == Some(site))
    }
}

/// The properties of an event that decide which sites publish it.
#[derive(Clone, Copy)]
pub(super) struct EventOrigin {
    pub(super) class: char,
    /// The site of the client, if it has forwarded the command.
    pub(super) client: Option<NodeName>,
    /// True if the key is in the mode `strong`.
    pub(super) is_strong: bool,
}

/// A keyspace event for the subscribers of this site.
#[derive(Debug, PartialEq, Eq)]
pub struct KeyEvent {
    /// The name of the event, such as `lpush`.
    pub name: Cow<'static, str>,
    /// The number of the key's database.
    pub database: usize,
    /// The key.
    pub key: Vec<u8>,
}

/// Raises `expired` for the keys that have expired since the last call. Call it before they are removed.
pub fn raise_expired(store: &mut Store) {
    let now = store.now();
    let since = store.events.advance_expired(now);
    if store.events.includes(EXPIRED) {
        for name in store.keys.expired_between(since, now) {
            store.raise(EXPIRED, "expired", &name);
        }
    }
}

/// The keyspace events of one store.
#[derive(Default)]
pub struct KeyEvents {
    filter: EventFilter,
    /// The filters that other members have declared.
    others: Vec<(NodeName, EventFilter)>,
    /// In a draft, the classes that its leader publishes.
    leader_classes: String,
    /// True if some site has a filter.
    is_on: bool,
    /// The site that has forwarded the running command.
    client: Option<NodeName>,
    /// The events that the host has not taken yet. It takes them after each command and each frame.
    raised: Vec<KeyEvent>,
    /// All keys that expired up to this time were reported.
    expired_until: u64,
}

impl KeyEvents {
    /// Sets the events that the host [takes](Self::take).
    pub fn set_filter(&mut self, filter: EventFilter) {
        self.filter = filter;
        self.update_is_on();
    }

    /// Sets the site whose client has forwarded the next commands, or `None` for this site's own clients.
    pub const fn set_client(&mut self, site: Option<NodeName>) {
        self.client = site;
    }

    /// Takes the events since the last call, in order.
    pub fn take(&mut self) -> Vec<KeyEvent> {
        std::mem::take(&mut self.raised)
    }

    /// Returns true if there is an event to [take](Self::take).
    #[inline]
    pub const fn has_any(&self) -> bool {
        !self.raised.is_empty()
    }

    /// Returns true if this site, another member or a draft's leader has a filter.
    #[inline]
    pub(crate) const fn is_on(&self) -> bool {
        self.is_on
    }

    /// Returns true if this site publishes the events of a class.
    pub(crate) fn includes(&self, class: char) -> bool {
        self.filter.classes.contains(class)
    }

    /// Records that expired keys are reported up to `now`. Returns the previous such time.
    const fn advance_expired(&mut self, now: u64) -> u64 {
        std::mem::replace(&mut self.expired_until, now)
    }

    pub(super) fn push(&mut self, name: Cow<'static, str>, (database, key): (usize, &[u8])) {
        self.raised.push(KeyEvent {
            name,
            database,
            key: key.to_vec(),
        });
    }

    /// Replaces the filters of the other members. Each entry is a site and its encoded filter.
    pub(super) fn read_filters(&mut self, declared: &[(NodeName, Vec<u8>)]) {
        self.others = declared
            .iter()
            .map(|(site, filter)| (*site, EventFilter::parse(filter)))
            .collect();
        self.update_is_on();
    }

    /// Makes a draft write the events that its leader publishes. The draft publishes none itself.
    pub(super) fn follow_leader(&mut self, leader: &Self) {
        if self.leader_classes != leader.filter.classes {
            self.leader_classes.clone_from(&leader.filter.classes);
            self.update_is_on();
        }
    }

    /// Keeps the filter and the events of a store that this one replaces.
    pub(super) fn take_over_from(&mut self, old: &mut Self) {
        self.raised = old.take();
        self.expired_until = old.expired_until;
        self.set_filter(std::mem::take(&mut old.filter));
    }

    /// Returns this site's filter as the reserved key stores it, or `None` if the site needs no events from other
    /// sites.
    pub(super) fn declaration(&self) -> Option<String> {
        let mut text = self.filter.classes.replace(EXPIRED, "");
        if text.is_empty() {
            return None;
        }
        if self.filter.has_remote_writes {
            text.push(REMOTE_WRITES);
        }
        Some(text)
    }

    pub(super) const fn client(&self) -> Option<NodeName> {
        self.client
    }

    /// Returns true if an event of this site belongs in its frames.
    ///
    /// Read replicas cannot declare a filter, so this site's own filter is used on their behalf.
    pub(super) fn is_needed_elsewhere(&self, origin: EventOrigin) -> bool {
        let is_for_replicas = self.filter.has_remote_writes && self.includes(origin.class);
        origin.class != EXPIRED
            && (is_for_replicas
                || self.leader_classes.contains(origin.class)
                || self
                    .others
                    .iter()
                    .any(|(site, filter)| filter.takes_remote(*site, origin)))
    }

    /// Returns true if this site, `me`, publishes an event in another site's frame.
    pub(super) fn takes_remote(&self, me: NodeName, origin: EventOrigin) -> bool {
        self.filter.takes_remote(me, origin)
    }

    const fn update_is_on(&mut self) {
        self.is_on = !self.filter.classes.is_empty()
            || !self.others.is_empty()
            || !self.leader_classes.is_empty();
    }
}
