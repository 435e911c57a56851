//! A bounded table, for knowledge whose loss costs only time.

use std::collections::BTreeMap;

/// The number of calls of [`Cache::age`] without an insertion after which an entry is dropped.
pub(crate) const MAX_AGE: usize = 1000;

/// A map with limits in entries and bytes. It drops the entries that were inserted longest ago.
pub(crate) struct Cache<K, V> {
    entries: BTreeMap<K, Entry<V>>,
    insertions: u64,
    age: usize,
    bytes: usize,
    max_entries: usize,
    max_bytes: usize,
}

struct Entry<V> {
    value: V,
    bytes: usize,
    insertion: u64,
}

impl<K: Copy + Ord, V> Cache<K, V> {
    pub(crate) fn new(max_entries: usize, max_bytes: usize) -> Self {
        Self {
            entries: BTreeMap::new(),
            insertions: 0,
            age: 0,
            bytes: 0,
            max_entries,
            max_bytes,
        }
    }

    /// Inserts or replaces a value that owns this many bytes on the heap.
    pub(crate) fn insert(&mut self, key: K, value: V, bytes: usize) {
        self.remove(key);
        self.insertions += 1;
        self.age = 0;
        self.bytes += bytes;
        let entry = Entry {
            value,
            bytes,
            insertion: self.insertions,
        };
        self.entries.insert(key, entry);

        while self.entries.len() > self.max_entries || self.bytes > self.max_bytes {
            self.remove_oldest();
        }
    }

    pub(crate) fn remove(&mut self, key: K) -> Option<V> {
        let entry = self.entries.remove(&key)?;
        self.bytes -= entry.bytes;
        Some(entry.value)
    }

    /// Counts an event, such as a request, in place of a clock. This frees the entries of abandoned transfers.
    pub(crate) fn age(&mut self) {
        self.age += 1;
        if self.age == MAX_AGE {
            self.age = 0;
            self.remove_oldest();
        }
    }

    /// Lets `change` shrink each value, and return its new size. Removes the values for which it returns `None`.
    pub(crate) fn retain(&mut self, mut change: impl FnMut(&mut V) -> Option<usize>) {
        self.entries.retain(|_, entry| {
            let bytes = change(&mut entry.value);
            entry.bytes = entry.bytes.min(bytes.unwrap_or(0));
            bytes.is_some()
        });
        self.bytes = self.entries.values().map(|entry| entry.bytes).sum();
    }

    pub(crate) fn get_mut(&mut self, key: K) -> Option<&mut V> {
        self.entries.get_mut(&key).map(|entry| &mut entry.value)
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }

    fn remove_oldest(&mut self) {
        let oldest = self.entries.iter().min_by_key(|(_, entry)| entry.insertion);
        if let Some((&key, _)) = oldest {
            self.remove(key);
        }
    }

    pub(crate) fn get(&self, key: K) -> Option<&V> {
        self.entries.get(&key).map(|entry| &entry.value)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.entries.values().map(|entry| &entry.value)
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }
}

#[cfg(test)]
mod tests {
    use super::Cache;

    #[test]
    fn either_limit_drops_the_oldest_entries() {
        let keys = |cache: &Cache<char, ()>| cache.entries.keys().collect::<String>();
        let mut cache = Cache::new(3, 10);
        for key in "abcad".chars() {
            cache.insert(key, (), 2);
        }
        assert_eq!(keys(&cache), "acd");

        cache.insert('e', (), 8);
        assert_eq!(keys(&cache), "de");
    }
}
