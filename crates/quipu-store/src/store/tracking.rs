//! The keys that clients have read and keep a copy of, for `CLIENT TRACKING`.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::database::RESERVED;

/// The keys whose next change is reported, with the clients that have read them.
#[derive(Default)]
pub struct ReadTracker {
    /// True if there is something to report changes to.
    is_on: bool,
    /// True if changes of all keys are reported.
    wants_all: bool,
    /// The clients by key, ascending, and the number of the key's first reading.
    by_key: BTreeMap<Arc<[u8]>, (u64, Vec<u64>)>,
    /// The tracked keys by the number of their first reading.
    by_age: BTreeMap<u64, Arc<[u8]>>,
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
    /// The stored names of changed keys, each with the clients that have read it.
    pub keys: Vec<(Arc<[u8]>, Vec<u64>)>,
}

impl ReadTracker {
    /// Begins to report the next changes of keys that clients [read](Self::note_reader), or of all keys.
    pub const fn report_changes(&mut self, of_all: bool) {
        self.is_on = true;
        self.wants_all = of_all;
    }

    /// Ends all reports and forgets the clients.
    pub fn end_reports(&mut self) {
        *self = ReadTracker::default();
    }

    /// Notes that a client has read the key with a stored name. The next change of the key is reported. If
    /// there are more than `max` keys, or they take more than `max_bytes`, the oldest counts as changed.
    pub fn note_reader(&mut self, key: &[u8], client: u64, max: usize, max_bytes: u64) {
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
    pub fn read_keys(&self) -> usize {
        self.by_key.len()
    }

    /// Takes the changes since the last call, if there are any.
    #[inline]
    pub fn take_stale(&mut self) -> Option<Stale> {
        let stale = &mut self.stale;
        (stale.all || !stale.keys.is_empty()).then(|| std::mem::take(stale))
    }

    /// Notes that a key has changed or expired.
    #[inline]
    pub fn note(&mut self, key: &[u8]) {
        if self.is_on {
            self.report(key);
        }
    }

    fn report(&mut self, key: &[u8]) {
        if let Some((key, (number, clients))) = self.by_key.remove_entry(key) {
            self.by_age.remove(&number);
            self.bytes -= size(&key, clients.len());
            self.stale.keys.push((key, clients));
        } else if self.wants_all && key != RESERVED {
            self.stale.keys.push((key.into(), Vec::new()));
        }
    }

    /// Notes that all keys may have changed.
    pub fn note_all(&mut self) {
        if self.is_on {
            self.by_key.clear();
            self.by_age.clear();
            self.bytes = 0;
            self.stale = Stale { all: true, keys: Vec::new() };
        }
    }

    pub(super) const fn is_on(&self) -> bool {
        self.is_on
    }
}

#[cfg(test)]
mod tests {
    use crate::Store;
    use crate::testing::{apply, frames_of, old_store, pair, say, say_all};

    /// Returns the reported keys as text: `*` for all, and each other one with its readers.
    fn stale(store: &mut Store) -> String {
        let stale = store.tracking.take_stale().unwrap_or_default();
        let keys = stale.keys.iter().map(|(key, clients)| format!("{}{clients:?}", key.escape_ascii()));
        let all = stale.all.then(|| "*".to_owned());
        all.into_iter().chain(keys).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn changes_here_and_at_other_sites_are_reported_once() {
        let [mut paris, mut tokyo] = pair();
        tokyo.tracking.report_changes(false);
        let read = |store: &mut Store| {
            for (key, client) in [("a", 2), ("a", 1), ("n", 1), ("a", 2), ("s", 1)] {
                store.tracking.note_reader(key.as_bytes(), client, 3, u64::MAX);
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
    fn the_oldest_of_too_many_keys_counts_as_changed() {
        let mut store = old_store("paris");
        store.tracking.report_changes(true);
        for key in ["b", "a", "b", "c", "d"] {
            store.tracking.note_reader(key.as_bytes(), 1, 2, u64::MAX);
        }
        assert_eq!((stale(&mut store), store.tracking.read_keys()), ("b[1] a[1]".to_owned(), 2));
        say(&mut store, "SET x 1");
        assert_eq!(stale(&mut store), "x[]");
    }
}
