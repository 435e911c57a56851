//! The keys that clients have read and keep a copy of, for `CLIENT TRACKING`.
//!
//! The next change of such a key makes it *stale*. The host takes the stale keys and sends the invalidations.
//!
//! A *request* is one that this site has forwarded to a home. The home's frame has its changes, and then its *result*.
//! Changes are attributed to requests so that a client with `NOLOOP` can skip its own.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_crdt::ReplicaId;

use crate::database::RESERVED;
use crate::types::Change;

/// The keys whose next change is reported, with the clients that have read them.
#[derive(Default)]
pub struct ReadTracker {
    /// True while changes are reported.
    is_on: bool,
    /// True if changes of all keys are reported.
    reports_all: bool,
    /// True if changes are reported with the requests of this site that have caused them.
    reports_requests: bool,
    /// The serial number of the request whose changes are being applied.
    result: Option<u64>,
    /// For each tracked key, its sequence number and the ids of its readers in ascending order.
    by_key: BTreeMap<Arc<[u8]>, (u64, Vec<u64>)>,
    /// The tracked keys by their sequence number, so the oldest is first.
    by_age: BTreeMap<u64, Arc<[u8]>>,
    /// The sequence number of the newest tracked key.
    last: u64,
    /// The approximate memory of both maps.
    bytes: u64,
    stale: Stale,
}

/// Returns the approximate memory of a key with this many readers.
const fn size(key: &[u8], readers: usize) -> u64 {
    (128 + key.len() + 8 * readers) as u64
}

/// The changes since the last report.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Stale {
    /// True if all keys may have changed, before the changes in `keys`.
    pub all: bool,
    /// The changed keys.
    pub keys: Vec<StaleKey>,
    /// The host's numbers of the requests in `keys`, by their serial numbers.
    pub requests: BTreeMap<u64, u64>,
}

/// A change of a key.
#[derive(Debug, PartialEq, Eq)]
pub struct StaleKey {
    /// The stored name.
    pub name: Arc<[u8]>,
    /// The clients that have read the key.
    pub readers: Vec<u64>,
    /// The serial number of the forwarded request of this site that has caused the change, if any. The key then keeps
    /// its readers until they are [removed](ReadTracker::remove_reader).
    pub result: Option<u64>,
}

impl ReadTracker {
    /// Begins to report the next changes of keys that clients [read](Self::add_reader), or of all keys.
    pub const fn report_changes(&mut self, of_all: bool) {
        self.is_on = true;
        self.reports_all = of_all;
    }

    /// Enables or disables reporting the requests that have caused changes, for clients that skip
    /// their own.
    pub const fn report_requests(&mut self, reports_requests: bool) {
        self.reports_requests = reports_requests;
    }

    /// Returns for each change of a frame, and then for its increments, the request of `me` that has caused it.
    /// It is empty if nobody needs that.
    ///
    /// A home writes each result after the changes of its request. Increments come at the end of the frame, so
    /// their request is known only if the frame has exactly one result.
    pub(super) fn requests_of(&self, changes: &[Change<'_>], me: ReplicaId) -> Vec<Option<u64>> {
        if !self.reports_requests {
            return Vec::new();
        }

        let result_of = |change: &Change<'_>| match change {
            Change::Result {
                incarnation,
                number,
                ..
            } => Some((*incarnation == me).then_some(*number)),
            _ => None,
        };
        let mut results = changes.iter().filter_map(result_of);
        let mut request = match (results.next(), results.next()) {
            (Some(only), None) => only,
            _ => None,
        };

        let mut requests = vec![request; changes.len() + 1];
        for (at, change) in changes.iter().enumerate().rev() {
            request = result_of(change).unwrap_or(request);
            requests[at] = request;
        }
        requests
    }

    /// Sets the request of the next changes to an entry of [`Self::requests_of`].
    #[inline]
    pub(super) fn set_request(&mut self, result: Option<&Option<u64>>) {
        self.result = result.copied().flatten();
    }

    /// Records the host's number of a request whose result has arrived.
    pub fn record_request(&mut self, serial: u64, number: u64) {
        if self.reports_requests && !self.stale.keys.is_empty() {
            self.stale.requests.insert(serial, number);
        }
    }

    /// Removes a client from the readers of a key. Returns false if it was not one.
    pub fn remove_reader(&mut self, key: &[u8], client: u64) -> bool {
        let Some((number, clients)) = self.by_key.get_mut(key) else {
            return false;
        };
        let Ok(at) = clients.binary_search(&client) else {
            return false;
        };

        clients.remove(at);
        self.bytes -= size(key, 1) - size(key, 0);
        if clients.is_empty() {
            self.by_age.remove(number);
            self.by_key.remove(key);
            self.bytes -= size(key, 0);
        }
        true
    }

    /// Ends all reports and forgets the clients.
    pub fn end_reports(&mut self) {
        *self = ReadTracker::default();
    }

    /// Records that a client has read the key with a stored name. The next change of the key is reported. If
    /// there are more than `max` keys, or they take more than `max_bytes`, the oldest counts as changed.
    pub fn add_reader(&mut self, key: &[u8], client: u64, max: usize, max_bytes: u64) {
        if let Some((_, clients)) = self.by_key.get_mut(key) {
            if let Err(at) = clients.binary_search(&client) {
                clients.insert(at, client);
                self.bytes += size(key, 1) - size(key, 0);
            }
        } else {
            self.last += 1;
            self.bytes += size(key, 1);
            let key: Arc<[u8]> = key.into();
            self.by_age.insert(self.last, Arc::clone(&key));
            self.by_key.insert(key, (self.last, vec![client]));
        }

        while (self.by_key.len() > max || self.bytes > max_bytes)
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.report(&oldest);
        }
    }

    /// Returns the number of keys that clients have read.
    pub fn count_keys(&self) -> usize {
        self.by_key.len()
    }

    /// Takes the changes since the last call, if there are any.
    #[inline]
    pub fn take_stale(&mut self) -> Option<Stale> {
        let stale = &mut self.stale;
        (stale.all || !stale.keys.is_empty()).then(|| std::mem::take(stale))
    }

    /// Records that a key has changed or expired.
    #[inline]
    pub fn on_change(&mut self, key: &[u8]) {
        if self.is_on {
            self.report(key);
        }
    }

    /// Queues a key as stale. This ends its tracking, unless a request of this site has caused the change.
    fn report(&mut self, key: &[u8]) {
        let result = self.result;
        if result.is_some()
            && let Some((name, (_, readers))) = self.by_key.get_key_value(key)
        {
            // A large value can have many changes.
            let last = self.stale.keys.last();
            if last.is_none_or(|last| last.result != result || last.name != *name) {
                self.stale.keys.push(StaleKey {
                    name: Arc::clone(name),
                    readers: readers.clone(),
                    result,
                });
            }
        } else if let Some((name, (number, readers))) = self.by_key.remove_entry(key) {
            self.by_age.remove(&number);
            self.bytes -= size(&name, readers.len());
            self.stale.keys.push(StaleKey {
                name,
                readers,
                result,
            });
        } else if self.reports_all && key != RESERVED {
            self.stale.keys.push(StaleKey {
                name: key.into(),
                readers: Vec::new(),
                result,
            });
        }
    }

    /// Records that all keys may have changed.
    pub fn on_all_changed(&mut self) {
        if self.is_on {
            self.by_key.clear();
            self.by_age.clear();
            self.bytes = 0;
            self.stale = Stale {
                all: true,
                ..Stale::default()
            };
        }
    }

    /// Returns true while changes are reported.
    pub const fn is_on(&self) -> bool {
        self.is_on
    }
}

#[cfg(test)]
mod tests {
    use crate::Store;
    use crate::testing::{apply, frames_of, pair, say, say_all, store};

    /// Returns the reported keys as text: `*` for all, and each other one with its readers.
    fn stale(store: &mut Store) -> String {
        let stale = store.tracking.take_stale().unwrap_or_default();
        let keys = stale.keys.iter().map(|key| {
            let request = key
                .result
                .map(|serial| format!("#{serial}"))
                .unwrap_or_default();
            format!("{}{:?}{request}", key.name.escape_ascii(), key.readers)
        });
        let all = stale.all.then(|| "*".to_owned());
        all.into_iter().chain(keys).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn changes_here_and_at_other_sites_are_reported_once() {
        let [mut paris, mut tokyo] = pair();
        tokyo.tracking.report_changes(false);
        let read = |store: &mut Store| {
            for (key, client) in [("a", 2), ("a", 1), ("n", 1), ("a", 2), ("s", 1)] {
                store
                    .tracking
                    .add_reader(key.as_bytes(), client, 3, u64::MAX);
            }
        };
        read(&mut tokyo);
        for (line, reported) in [
            ("SET a 1", "a[1, 2]"),
            ("SET a 2", ""),
            ("INCR n", "n[1]"),
            ("SET other 1", ""),
            ("SADD s x", "s[1]"),
            ("SWAPDB 0 1", "*"),
            ("SWAPDB 0 1", "*"),
            ("FLUSHALL", "*"),
        ] {
            say(&mut tokyo, line);
            assert_eq!(stale(&mut tokyo), reported, "{line}");
        }
        read(&mut tokyo);
        say_all(&mut paris, "INCR n; SADD s x; SET other 1");
        apply(&mut tokyo, &frames_of(&mut paris));
        assert_eq!(stale(&mut tokyo), "s[1] n[1]");
        tokyo.tracking.end_reports();
        say(&mut tokyo, "SET a 1");
        assert_eq!(stale(&mut tokyo), "");
    }

    #[test]
    fn changes_before_a_result_belong_to_its_request_and_keep_their_readers() {
        let [mut paris, mut tokyo] = pair();
        tokyo.tracking.report_changes(false);
        tokyo.tracking.report_requests(true);
        for key in ["a", "b", "c", "n"] {
            tokyo.tracking.add_reader(key.as_bytes(), 1, 9, u64::MAX);
        }
        say_all(&mut paris, "SET a 1; INCR n");
        paris.answer(tokyo.id(), 7, 0, b"");
        apply(&mut tokyo, &frames_of(&mut paris));
        assert_eq!(stale(&mut tokyo), "a[1]#7 n[1]#7");

        say(&mut paris, "SET b 1");
        paris.answer(tokyo.id(), 8, 0, b"");
        say(&mut paris, "SET a 2");
        paris.answer(store("oslo", 1).id(), 9, 0, b"");
        say(&mut paris, "SET c 1");
        apply(&mut tokyo, &frames_of(&mut paris));
        assert_eq!(stale(&mut tokyo), "b[1]#8 a[1] c[1]");
        assert_eq!(
            [b"b", b"b", b"n"].map(|key| tokyo.tracking.remove_reader(key, 1)),
            [true, false, true]
        );
        assert_eq!((tokyo.tracking.count_keys(), tokyo.tracking.bytes), (0, 0));
    }

    #[test]
    fn the_oldest_of_too_many_keys_counts_as_changed() {
        let mut store = store("paris", 1);
        store.tracking.report_changes(true);
        for key in ["b", "a", "b", "c", "d"] {
            store.tracking.add_reader(key.as_bytes(), 1, 2, u64::MAX);
        }
        assert_eq!(
            (stale(&mut store), store.tracking.count_keys()),
            ("b[1] a[1]".to_owned(), 2)
        );
        say(&mut store, "SET x 1");
        assert_eq!(stale(&mut store), "x[]");
    }
}
