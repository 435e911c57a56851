//! `CLIENT TRACKING`: messages about changed keys, for clients that cache what they have read.
//!
//! The store reports the changes. These include the changes of other sites.
//!
//! Each site tracks the reads of its own clients, including the reads that it forwards. For example, a client in Tokyo
//! reads a strong key. Tokyo starts to track the key when it sends the request. If the key changes before the result
//! arrives, Tokyo queues the invalidation behind the reply. Otherwise the client would get the invalidation first, and
//! then cache the old value.
//!
//! Quipu sends some invalidations that Redis does not:
//!
//! - A read-only or forwarded script tracks all keys that it declares, even those that it does not read.
//! - A forwarded increment can invalidate its key despite `NOLOOP`.
//! - `SWAPDB` invalidates all keys. So does losing the home of strong keys.
//!
//! Keys with the same name in different databases are tracked separately.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use quipu_site::{Site, TrackingLimits, TrackingScope};
use quipu_store::{Stale, StaleKey};

use crate::registry::{Buffer, Client, Clients, Push};

/// The maximum number of keys that are remembered by default, as in Redis.
const MAX_KEYS: usize = 1_000_000;

/// The maximum memory of the tracked keys, in bytes: an eighth of `maxmemory`, within these bounds. Without
/// `maxmemory`, it is the upper bound.
const MIN_BYTES: u64 = 1 << 20;
const MAX_BYTES: u64 = 256 << 20;

/// The approximate memory of a prefix in addition to its bytes.
const PREFIX_OVERHEAD: usize = 64;

/// A function that returns the id of the client that has changed a key, if it is known. Its first argument is the
/// number of the request to a home that has made the change, if there was one. The second is the key.
pub(crate) type AuthorOf<'a> = dyn Fn(Option<u64>, &[u8]) -> Option<u64> + 'a;

/// The clients that use tracking.
pub(crate) struct Tracking {
    clients: BTreeMap<u64, TrackingMode>,
    /// The maximum number of keys that are remembered.
    max_keys: usize,
    /// The keys that have changed since the last broadcast, for clients in `BCAST` mode. Each has the id of its
    /// writer, or `None` if that is unknown or there were several.
    changed: BTreeMap<Vec<u8>, Option<u64>>,
}

impl Default for Tracking {
    fn default() -> Self {
        Self {
            clients: BTreeMap::new(),
            max_keys: MAX_KEYS,
            changed: BTreeMap::new(),
        }
    }
}

/// The options of one client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TrackingMode {
    pub(crate) scope: Scope,
    /// The client that receives the messages instead.
    pub(crate) redirect: Option<u64>,
    /// True if the target of the redirection has left.
    pub(crate) is_redirect_broken: bool,
    /// `NOLOOP`: true if the client receives no messages about its own changes.
    pub(crate) skips_own: bool,
    /// True if `CLIENT CACHING` was called for the next command.
    pub(crate) has_caching_override: bool,
}

/// The keys that a client receives messages about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All keys that the client reads.
    #[default]
    Read,
    /// The keys that the client reads after `CLIENT CACHING YES`.
    OptIn,
    /// All keys that the client reads, except after `CLIENT CACHING NO`.
    OptOut,
    /// `BCAST`: all keys with one of these prefixes, whether the client has read them or not.
    Prefixes(BTreeSet<Vec<u8>>),
}

impl TrackingMode {
    /// Returns the flags that `CLIENT LIST` shows for tracking.
    pub(crate) fn flags(&self) -> String {
        let mut flags = "t".to_owned();
        if self.is_redirect_broken {
            flags.push('R');
        }
        if self.scope.has_prefixes() {
            flags.push('B');
        }
        flags
    }
}

impl Scope {
    pub(crate) const fn has_prefixes(&self) -> bool {
        matches!(self, Self::Prefixes(_))
    }
}

impl Tracking {
    /// Returns a line of `CLIENT LIST`, with the client's options for tracking.
    pub(crate) fn describe(&self, client: &Client, now: u64) -> String {
        let mode = self.mode(client.id);
        client.describe(
            now,
            &mode.map(TrackingMode::flags).unwrap_or_default(),
            redirect_id(mode),
        )
    }

    /// Returns true if any client uses tracking.
    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        !self.clients.is_empty()
    }

    pub(crate) const fn max_keys(&self) -> usize {
        self.max_keys
    }

    pub(crate) const fn set_max_keys(&mut self, max_keys: usize) {
        self.max_keys = max_keys;
    }

    /// Returns the clients in `BCAST` mode, with their prefixes.
    fn prefixes(&self) -> impl Iterator<Item = (u64, &TrackingMode, &BTreeSet<Vec<u8>>)> {
        self.clients
            .iter()
            .filter_map(|(client, mode)| match &mode.scope {
                Scope::Prefixes(prefixes) => Some((*client, mode, prefixes)),
                _ => None,
            })
    }

    /// Returns the changed keys that begin with a prefix, except those that only `skipped_author` has changed.
    fn changed_under(&self, prefix: &[u8], skipped_author: Option<u64>) -> Rc<[Vec<u8>]> {
        let keys = self
            .changed
            .range(prefix.to_vec()..)
            .take_while(|(key, _)| key.starts_with(prefix));
        let keys =
            keys.filter(|(_, author)| skipped_author.is_none() || **author != skipped_author);
        keys.map(|(key, _)| key.clone()).collect()
    }

    /// Returns the options of a client that uses tracking.
    pub(crate) fn mode(&self, client: u64) -> Option<&TrackingMode> {
        self.clients.get(&client)
    }

    /// Returns the number of prefixes of all clients in `BCAST` mode.
    pub(crate) fn count_prefixes(&self) -> usize {
        self.prefixes().map(|(.., prefixes)| prefixes.len()).sum()
    }

    pub(crate) fn len(&self) -> usize {
        self.clients.len()
    }

    /// Enables tracking for a client or replaces its options. `None` disables it. Returns false only if tracking was
    /// off and stays off.
    pub(crate) fn set_mode(&mut self, client: &Client, mode: Option<TrackingMode>) -> bool {
        let Some(mode) = mode else {
            client.buffers.set(Buffer::Prefixes, 0);
            let was_on = self.clients.remove(&client.id).is_some();
            if !self.is_on() {
                self.changed.clear();
            }
            return was_on;
        };

        if let Scope::Prefixes(prefixes) = &mode.scope {
            let bytes = prefixes
                .iter()
                .map(|prefix| prefix.len() + PREFIX_OVERHEAD)
                .sum();
            client.buffers.set(Buffer::Prefixes, bytes);
        }
        self.clients.insert(client.id, mode);
        true
    }

    /// Tells a site which changes to report: none without tracking clients, those of all keys if a client is in
    /// `BCAST` mode, and otherwise those of the keys that were read.
    pub(crate) fn configure(&self, site: &mut Site) {
        let scope = TrackingScope {
            all_keys: self.prefixes().next().is_some(),
            requests: self.clients.values().any(|mode| mode.skips_own),
        };
        site.set_tracking(self.is_on().then_some(scope));
    }

    /// Returns true if the keys that a client reads with its running command are tracked.
    pub(crate) fn tracks_reads(&self, client: u64) -> bool {
        self.mode(client).is_some_and(|mode| match mode.scope {
            Scope::Read => true,
            Scope::OptIn => mode.has_caching_override,
            Scope::OptOut => !mode.has_caching_override,
            Scope::Prefixes(_) => false,
        })
    }

    /// Records the keys that a client reads, so that it is notified when they change.
    pub(crate) fn record_reads(
        &self,
        site: &mut Site,
        max_memory: u64,
        client: u64,
        database: usize,
        keys: &[&[u8]],
    ) {
        if self.mode(client).is_none() {
            return;
        }
        let Ok(database) = site.database(database) else {
            return;
        };

        // 0 means no limit, as in Redis.
        let max_keys = if self.max_keys == 0 {
            usize::MAX
        } else {
            self.max_keys
        };
        let max_bytes = if max_memory == 0 {
            MAX_BYTES
        } else {
            (max_memory / 8).clamp(MIN_BYTES, MAX_BYTES)
        };

        let limits = TrackingLimits {
            max_keys,
            max_bytes,
        };
        site.track_reads(client, database, keys, limits);
    }

    /// Begins or ends the effect of `CLIENT CACHING`.
    pub(crate) fn set_caching_override(&mut self, client: u64, has_caching_override: bool) {
        if let Some(mode) = self.clients.get_mut(&client) {
            mode.has_caching_override = has_caching_override;
        }
    }

    /// Takes a site's changed keys, and sends invalidations to their readers. Clients in `BCAST` mode get theirs from
    /// the next [`Self::broadcast`].
    #[inline]
    pub(crate) fn invalidate(
        &mut self,
        site: &mut Site,
        clients: &Clients,
        author_of: &AuthorOf<'_>,
    ) {
        if self.is_on()
            && let Some(stale) = site.take_invalidations()
        {
            self.invalidate_stale(stale, site, clients, author_of);
        }
    }

    /// Invalidates all keys for all clients.
    pub(crate) fn invalidate_all(&mut self, clients: &Clients) {
        self.changed.clear();
        let ids: Vec<u64> = self.clients.keys().copied().collect();
        for id in ids {
            self.send(clients, id, None);
        }
    }

    fn invalidate_stale(
        &mut self,
        stale: Stale,
        site: &mut Site,
        clients: &Clients,
        author_of: &AuthorOf<'_>,
    ) {
        if stale.all {
            self.invalidate_all(clients);
        }

        let has_prefixes = self.prefixes().next().is_some();
        for StaleKey {
            name,
            readers,
            result,
        } in stale.keys
        {
            let key = site.key_of(&name).to_vec();
            let request = result.and_then(|serial| stale.requests.get(&serial).copied());
            let author = author_of(request, &key);

            let keys: Rc<[Vec<u8>]> = [key.clone()].into();
            for client in readers {
                let Some(mode) = self.mode(client) else {
                    continue;
                };
                let is_own_skipped = mode.skips_own && author == Some(client);
                // `result` is set if a request of this site to a home has made the change. The site then keeps the
                // readers until they are untracked here. An author with `NOLOOP` stays a reader, because its request
                // can have read the key after the change.
                let is_due =
                    result.is_none() || (!is_own_skipped && site.untrack_read(client, &name));
                if is_due && !is_own_skipped && !mode.scope.has_prefixes() {
                    self.send(clients, client, Some(Rc::clone(&keys)));
                }
            }

            if has_prefixes {
                // A key with several writers has no author, so `NOLOOP` hides it from none of them.
                let only_author = self.changed.entry(key).or_insert(author);
                only_author.take_if(|earlier| Some(*earlier) != author);
            }
        }
    }

    /// Sends the keys that have changed since the last call to the clients in `BCAST` mode.
    pub(crate) fn broadcast(&mut self, clients: &Clients) {
        if self.changed.is_empty() {
            return;
        }

        let mut messages = Vec::new();
        // Most clients track the same prefixes, so each list of keys is built once and shared.
        let mut keys_by_prefix = BTreeMap::new();
        for (client, mode, prefixes) in self.prefixes() {
            let skipped_author = mode.skips_own.then_some(client);
            for prefix in prefixes {
                let keys = keys_by_prefix
                    .entry((prefix, skipped_author))
                    .or_insert_with(|| self.changed_under(prefix, skipped_author));
                if !keys.is_empty() {
                    messages.push((client, Rc::clone(keys)));
                }
            }
        }

        for (client, keys) in messages {
            self.send(clients, client, Some(keys));
        }
        self.changed.clear();
    }

    /// Sends an invalidation to a client, or to the target of its redirection. `None` stands for all keys. If that
    /// target has left, tells the client that its redirection is broken instead.
    pub(crate) fn send(&mut self, clients: &Clients, client: u64, keys: Option<Rc<[Vec<u8>]>>) {
        let Some(mode) = self.clients.get_mut(&client) else {
            return;
        };

        let served = |client: u64| clients.get(client).filter(|client| client.has_queue());
        // A client that reads too slowly is disconnected.
        if let Some(receiver) = served(mode.redirect.unwrap_or(client)) {
            receiver.send(Push::Invalidation {
                keys,
                is_redirected: mode.redirect.is_some(),
            });
        } else if let (Some(redirect), Some(receiver)) = (mode.redirect, served(client)) {
            mode.is_redirect_broken = true;
            receiver.send(Push::RedirectBroken(redirect));
        }
    }
}

/// Returns the id of the `REDIRECT` target as Redis reports it: 0 without a target, and -1 without tracking.
pub(crate) fn redirect_id(mode: Option<&TrackingMode>) -> i64 {
    mode.map_or(-1, |mode| {
        i64::try_from(mode.redirect.unwrap_or(0)).unwrap_or(i64::MAX)
    })
}
