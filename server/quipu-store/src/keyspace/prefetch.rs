//! Loads the keys of the next commands or changes into the CPU cache.
//!
//! Prefetching changes no result. The cells that it finds are only hints, and a lookup checks the name at each.

use smallvec::SmallVec;

use super::Keyspace;
use super::content::{Content, View};
use super::object::Object;
use crate::collections::PendingLookup;

/// The number of keys that are prefetched at a time.
pub const PREFETCHED: usize = 32;

/// Large collections, each with the lookup of a field or a member.
type MemberLookups<'a> = SmallVec<[(Content<'a>, PendingLookup<'a>); PREFETCHED]>;

impl Keyspace {
    /// Looks up the keys of the next commands or changes, and prefetches their content. Each entry is a key and the
    /// field or member that the command may name. Call [`Self::expect_cell`] before each command to reuse its lookup.
    pub fn prefetch_keys(&mut self, names: &[[&[u8]; 2]]) {
        let Some(([first, _], others)) = names.split_first() else {
            return;
        };
        if others.iter().any(|[key, _]| key != first) {
            let keys = names.iter().map(|[key, _]| *key);
            self.table.guess_all(keys, &mut self.prefetched_cells);
            return self.prefetch(&self.prefetched_cells, names);
        }

        // The commands for one queue or leaderboard need a single lookup.
        self.prefetched_cells.clear();
        self.expected = self.table.find(first).unwrap_or(u32::MAX);
        if let Some(content) = self.content_at(self.expected) {
            let lookups: MemberLookups<'_> = others
                .iter()
                .map_while(|[_, member]| Some((content, content.begin_lookup(member)?)))
                .collect();
            prefetch_members(&lookups);
        }
    }

    /// Prefetches what the insertion of these keys reads.
    pub(crate) fn prefetch_new<'a>(&mut self, names: impl Iterator<Item = &'a [u8]>) {
        self.table.guess_all(names, &mut self.prefetched_cells);
    }

    /// Loads the content at some cells into the cache, and the members in `names`, if any.
    ///
    /// Reaching a value takes several dependent reads of memory. Each loop makes one of them for all keys, so
    /// the CPU waits for many cache misses at the same time.
    fn prefetch(&self, cells: &[u32], names: &[[&[u8]; 2]]) {
        let mut objects = SmallVec::<[&Object; PREFETCHED]>::new();
        let mut lookups = MemberLookups::new();
        for (index, cell) in cells.iter().enumerate() {
            let Some(content) = self.content_at(*cell) else {
                continue;
            };
            content.prefetch();
            if let View::Object(object) = content.view {
                objects.push(object);
            } else if let Some([_, member]) = names.get(index)
                && let Some(lookup) = content.begin_lookup(member)
            {
                lookups.push((content, lookup));
            }
        }

        for object in &objects {
            object.prefetch();
        }
        prefetch_members(&lookups);
    }

    /// Returns the entries of an index of expiries, and prefetches their keys in batches.
    pub(super) fn prefetching(
        &self,
        mut entries: impl Iterator<Item = (u64, u32)>,
    ) -> impl Iterator<Item = (u64, u32)> {
        let batches = std::iter::from_fn(move || {
            let batch: SmallVec<[(u64, u32); PREFETCHED]> =
                entries.by_ref().take(PREFETCHED).collect();
            let cells: SmallVec<[u32; PREFETCHED]> = batch.iter().map(|(_, cell)| *cell).collect();
            self.table.prefetch_all(cells.iter().copied());
            self.prefetch(&cells, &[]);
            (!batch.is_empty()).then_some(batch)
        });
        batches.flatten()
    }

    /// Sets the likely cell of the next command's key, from entry `index` of the latest
    /// [`Keyspace::prefetch_keys`] call. If that has no cell, the previous key is tried, which may have just been created.
    #[inline]
    pub fn expect_cell(&mut self, index: usize) {
        if let Some(&cell) = self.prefetched_cells.get(index)
            && cell != u32::MAX
        {
            self.expected = cell;
        }
    }
}

/// Prefetches the index buckets of members, and then their entries.
fn prefetch_members(lookups: &MemberLookups<'_>) {
    for (_, lookup) in lookups {
        lookup.prefetch();
    }
    for (content, lookup) in lookups {
        if let Some(cell) = lookup.guess_cell() {
            content.prefetch_member(cell);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{bulk, say, say_all, store_at};

    #[test]
    fn each_command_expects_the_cell_of_its_key_unless_it_creates_it() {
        for keys in ["a", "a a a", "a b a", "new new", "a new new b"] {
            let mut store = store_at("paris", 1, 1000);
            say_all(&mut store, "INCR a; INCR b; INCR c");
            let names: Vec<_> = keys.split(' ').map(|key| [key.as_bytes(), &[]]).collect();

            store.keys.prefetch_keys(&names);
            for (index, key) in keys.split(' ').enumerate() {
                store.keys.expect_cell(index);
                if let Some(cell) = store.keys.table.find(key.as_bytes()) {
                    assert_eq!(store.keys.expected, cell, "{index} of {keys}");
                }
                say(&mut store, &format!("INCR {key}"));
            }
        }
    }

    #[test]
    fn an_expected_cell_that_another_key_has_taken_is_ignored() {
        let mut store = store_at("paris", 1, 1000);
        say(&mut store, "SET a 1");

        store.keys.prefetch_keys(&[[&b"a"[..], &[]]; 2]);
        say_all(&mut store, "DEL a; SET b 2");
        store.keys.expect_cell(1);
        say(&mut store, "SET a 3");

        assert_eq!(say(&mut store, "GET b"), bulk("2"));
    }
}
