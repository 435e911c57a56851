//! The changes that the runtime reports to its clients: keyspace events, and invalidations for `CLIENT TRACKING`.

use quipu_store::{Database, EventFilter, KeyEvent, Stale};

use super::Site;

/// The changes that the site reports for `CLIENT TRACKING`, beyond those of keys that clients have read.
#[derive(Clone, Copy, Debug)]
pub struct TrackingScope {
    /// True if every changed key is reported, for clients that follow prefixes.
    pub all_keys: bool,
    /// True if a change names the forwarded request that has caused it, for clients that skip their own.
    pub requests: bool,
}

/// The limits of the table of tracked keys. Beyond them, the oldest key is invalidated.
#[derive(Clone, Copy, Debug)]
pub struct TrackingLimits {
    /// The maximum number of keys.
    pub max_keys: usize,
    /// The maximum memory, in bytes.
    pub max_bytes: u64,
}

/// Keyspace events.
impl Site {
    /// Sets the keyspace events that the runtime [takes](Site::take_events), and asks the other sites for theirs.
    pub fn set_event_filter(&mut self, filter: EventFilter) {
        self.store.events.set_filter(filter);
        self.replica.register(&mut self.store);
    }

    /// Returns true if [`Site::take_events`] would return any.
    #[inline]
    pub const fn has_events(&self) -> bool {
        self.store.events.has_any()
    }

    /// Takes the keyspace events since the last call, in order.
    pub fn take_events(&mut self) -> Vec<KeyEvent> {
        self.store.events.take()
    }
}

/// Invalidations. The site collects them, and the runtime [takes](Site::take_invalidations) them.
impl Site {
    /// Begins to collect invalidations. `None` stops that, and forgets all readers.
    pub fn set_tracking(&mut self, scope: Option<TrackingScope>) {
        let tracker = &mut self.store.tracking;
        match scope {
            Some(scope) => {
                tracker.report_changes(scope.all_keys);
                tracker.report_requests(scope.requests);
            }
            None => tracker.end_reports(),
        }
    }

    /// Records that a client has read some keys. The next change of each one is reported.
    pub fn track_reads(
        &mut self,
        client: u64,
        database: Database,
        keys: &[&[u8]],
        limits: TrackingLimits,
    ) {
        for key in keys {
            let name = database.name_of(key);
            self.store
                .tracking
                .add_reader(&name, client, limits.max_keys, limits.max_bytes);
        }
    }

    /// Removes a client from the readers of a stored name. Returns false if it was not one.
    pub fn untrack_read(&mut self, client: u64, name: &[u8]) -> bool {
        self.store.tracking.remove_reader(name, client)
    }

    /// Invalidates all keys.
    pub fn invalidate_all(&mut self) {
        self.store.tracking.on_all_changed();
    }

    /// Takes the invalidations since the last call, if there are any.
    #[inline]
    pub fn take_invalidations(&mut self) -> Option<Stale> {
        self.store.tracking.take_stale()
    }

    /// Returns the key that clients know for a stored name.
    pub fn key_of<'a>(&self, name: &'a [u8]) -> &'a [u8] {
        self.store.database_of(name).1
    }
}
