//! `CLIENT TRACKING`: messages about changed keys, for clients that cache what they have read.
//!
//! The store reports the changes. Those of other sites arrive there, too.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use quipu_store::{Command, Stale};

use crate::pubsub::channels::Push;
use crate::registry::buffers::Buffer;
use crate::server::Server;

/// Maximum number of keys that are remembered by default, as in Redis.
const MAX_KEYS: usize = 1_000_000;

/// The maximum memory of these keys, in bytes: an eighth of `maxmemory`, within these bounds.
const MIN_BYTES: u64 = 1 << 20;
const MAX_BYTES: u64 = 256 << 20;

/// The approximate memory of a prefix beside its bytes.
const PREFIX_OVERHEAD: usize = 64;

/// The clients that use tracking.
pub(crate) struct Tracking {
    pub(crate) clients: BTreeMap<u64, Mode>,
    /// Maximum number of keys that are remembered.
    pub(crate) max: usize,
    /// The keys that have changed since the last commit, each with the client that changed it last. Only for clients that
    /// follow prefixes.
    changed: BTreeMap<Vec<u8>, Option<u64>>,
}

impl Default for Tracking {
    fn default() -> Self {
        Self { clients: BTreeMap::new(), max: MAX_KEYS, changed: BTreeMap::new() }
    }
}

/// The options of one client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mode {
    pub(crate) scope: Scope,
    /// The client that receives the messages instead.
    pub(crate) redirect: Option<u64>,
    /// True if that client has left.
    pub(crate) is_broken: bool,
    /// True if the client receives no messages about its own changes.
    pub(crate) skips_own: bool,
    /// True if `CLIENT CACHING` was called for the next command.
    pub(crate) has_choice: bool,
}

/// The keys that a client receives messages about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All that it reads.
    #[default]
    Read,
    /// Those that it reads after `CLIENT CACHING YES`.
    OptIn,
    /// All that it reads, except after `CLIENT CACHING NO`.
    OptOut,
    /// All that begin with a prefix.
    Prefixes(BTreeSet<Vec<u8>>),
}

impl Scope {
    pub(crate) const fn has_prefixes(&self) -> bool {
        matches!(self, Self::Prefixes(_))
    }
}

impl Tracking {
    /// Returns true if any client uses tracking.
    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        !self.clients.is_empty()
    }

    /// Returns the clients that follow prefixes, with these.
    pub(crate) fn prefixes(&self) -> impl Iterator<Item = (u64, &Mode, &BTreeSet<Vec<u8>>)> {
        self.clients.iter().filter_map(|(client, mode)| match &mode.scope {
            Scope::Prefixes(prefixes) => Some((*client, mode, prefixes)),
            _ => None,
        })
    }

    /// Returns the changed keys that begin with a prefix, without those that a client has changed itself.
    fn changed_under(&self, prefix: &[u8], spared: Option<u64>) -> Rc<[Vec<u8>]> {
        let keys = self.changed.range(prefix.to_vec()..).take_while(|(key, _)| key.starts_with(prefix));
        let keys = keys.filter(|(_, author)| spared.is_none() || **author != spared);
        keys.map(|(key, _)| key.clone()).collect()
    }
}

impl Server {
    /// Begins tracking for a client, or changes its options.
    pub(crate) fn begin_tracking(&mut self, client: u64, mode: Mode) {
        if let (Scope::Prefixes(prefixes), Some(client)) = (&mode.scope, self.clients.get(&client)) {
            client
                .buffers
                .set(Buffer::Prefixes, prefixes.iter().map(|prefix| prefix.len() + PREFIX_OVERHEAD).sum());
        }
        self.tracking.clients.insert(client, mode);
        self.report_changes();
    }

    /// Asks all shards for changed keys, with those that nobody has read if a client follows prefixes.
    fn report_changes(&mut self) {
        let all = self.tracking.prefixes().next().is_some();
        self.shards_mut().for_each(|shard| shard.site.store.report_changes(all));
    }

    /// Ends tracking for a client.
    pub(crate) fn end_tracking(&mut self, client: u64) {
        if self.tracking.clients.remove(&client).is_none() {
            return;
        }
        if let Some(client) = self.clients.get(&client) {
            client.buffers.set(Buffer::Prefixes, 0);
        }
        if self.tracking.is_on() {
            self.report_changes();
        } else {
            self.shards_mut().for_each(|shard| shard.site.store.end_reports());
            self.tracking.changed.clear();
        }
    }

    /// Notes the keys that a client reads with a command.
    pub(crate) fn note_reads(&mut self, client: u64, database: usize, command: &Command, args: &[&[u8]]) {
        let Some(mode) = self.tracking.clients.get(&client) else { return };
        let is_wanted = match mode.scope {
            Scope::Read => true,
            Scope::OptIn => mode.has_choice,
            Scope::OptOut => !mode.has_choice,
            Scope::Prefixes(_) => false,
        };
        let store = &mut self.shard.site.store;
        if !is_wanted || command.writes || store.select(database).is_err() {
            return;
        }
        // 0 means no limit, as in Redis.
        let max = if self.tracking.max == 0 { usize::MAX } else { self.tracking.max };
        let max_bytes = match self.config.max_memory {
            0 => MAX_BYTES,
            max_memory => (max_memory / 8).clamp(MIN_BYTES, MAX_BYTES),
        };
        for key in command.keys_of(args) {
            let name = store.name_of(key).into_owned();
            store.note_reader(&name, client, max, max_bytes);
        }
        store.select_all();
    }

    /// Ends the effect of `CLIENT CACHING`.
    pub(crate) fn end_choice(&mut self, client: u64) {
        if let Some(mode) = self.tracking.clients.get_mut(&client) {
            mode.has_choice = false;
        }
    }

    /// Tells the clients which of their cached keys are out of date. `author` is the client that has made the latest changes.
    #[inline]
    pub(crate) fn tell_stale(&mut self, author: Option<u64>) {
        if self.tracking.is_on()
            && let Some(stale) = self.site.store.take_stale()
        {
            self.tell_readers(stale, author);
        }
    }

    /// Tells all clients that their cached keys are out of date, because this server hears no more about some keys.
    pub(crate) fn tell_all_stale(&mut self) {
        self.tell_readers(Stale { all: true, ..Stale::default() }, None);
    }

    fn tell_readers(&mut self, stale: Stale, author: Option<u64>) {
        if stale.all {
            self.tracking.changed.clear();
            let clients: Vec<u64> = self.tracking.clients.keys().copied().collect();
            for client in clients {
                self.tell(client, None);
            }
        }
        let has_prefixes = self.tracking.prefixes().next().is_some();
        for (name, readers) in stale.keys {
            let key = self.site.store.database_of(&name).1.to_vec();
            let keys: Rc<[Vec<u8>]> = [key.clone()].into();
            for client in readers {
                let mode = self.tracking.clients.get(&client);
                if mode.is_some_and(|mode| {
                    !(mode.scope.has_prefixes() || mode.skips_own && author == Some(client))
                }) {
                    self.tell(client, Some(Rc::clone(&keys)));
                }
            }
            if has_prefixes {
                self.tracking.changed.insert(key, author);
            }
        }
    }

    /// Tells the clients that follow prefixes which keys have changed since the last call.
    pub(crate) fn tell_followers(&mut self) {
        if self.tracking.changed.is_empty() {
            return;
        }
        let mut messages = Vec::new();
        // Most clients follow the same prefixes.
        let mut known = BTreeMap::new();
        for (client, mode, prefixes) in self.tracking.prefixes() {
            let spared = mode.skips_own.then_some(client);
            for prefix in prefixes {
                let keys = known
                    .entry((prefix, spared))
                    .or_insert_with(|| self.tracking.changed_under(prefix, spared));
                if !keys.is_empty() {
                    messages.push((client, Rc::clone(keys)));
                }
            }
        }
        for (client, keys) in messages {
            self.tell(client, Some(keys));
        }
        self.tracking.changed.clear();
    }

    /// Tells a client, or the one that it has named, that keys have changed. `None` stands for all keys.
    fn tell(&mut self, client: u64, keys: Option<Rc<[Vec<u8>]>>) {
        let Some(mode) = self.tracking.clients.get_mut(&client) else { return };
        let outbox = |client: u64| self.clients.get(&client)?.outbox();
        // A client that reads too slowly is disconnected.
        if let Some(outbox) = outbox(mode.redirect.unwrap_or(client)) {
            outbox.send(Push::Stale { keys, is_redirected: mode.redirect.is_some() });
        } else if let (Some(redirect), Some(outbox)) = (mode.redirect, outbox(client)) {
            mode.is_broken = true;
            outbox.send(Push::NoRedirect(redirect));
        }
    }
}
