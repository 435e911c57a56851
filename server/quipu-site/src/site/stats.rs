//! The statistics of the content, for `INFO`, `MEMORY` and metrics.

use quipu_crdt::NodeName;
use quipu_store::{Lookups, RaceTally};

use super::Site;
use crate::replica::members;

/// Statistics of the whole keyspace. Reading them takes constant time.
#[derive(Clone, Copy, Debug)]
pub struct KeyspaceStats {
    /// The keys that clients can see.
    pub keys: usize,
    /// The keys in memory that clients cannot see: tombstones, which stay until all sites know of the removal, expired
    /// keys, and the reserved key.
    pub tombstones: usize,
    /// The keys that clients have read with `CLIENT TRACKING`.
    pub tracked_keys: usize,
    /// The keyspace hits, misses and removed keys since the start, or since [`Site::reset_lookups`].
    pub lookups: Lookups,
    /// The number of times that any site has started, in the cluster's whole history.
    pub starts: usize,
    /// The memory of the IDs of increments and transactions, in bytes.
    pub id_bytes: usize,
}

/// Statistics of one database.
#[derive(Clone, Copy, Debug)]
pub struct DatabaseStats {
    /// The keys that clients can see.
    pub keys: usize,
    /// The keys with an expiry.
    pub expiring_keys: usize,
    /// The hashes that have a field with an expiry.
    pub hashes_with_expiring_fields: usize,
}

/// Statistics of the script cache and the function libraries.
#[derive(Clone, Copy, Debug)]
pub struct ScriptStats {
    /// The scripts in the cache.
    pub cached_scripts: usize,
    /// The size of these scripts, in bytes.
    pub cached_bytes: usize,
    /// The function libraries.
    pub libraries: usize,
    /// The functions in all libraries.
    pub functions: usize,
}

impl Site {
    /// Returns the number of cells in the key table.
    pub fn cell_count(&self) -> u32 {
        self.store.keys.end()
    }

    /// Returns the statistics of the whole keyspace.
    pub fn keyspace_stats(&self) -> KeyspaceStats {
        let keys = self.store.len();
        KeyspaceStats {
            keys,
            tombstones: self.store.keys.stored_len().saturating_sub(keys),
            tracked_keys: self.store.tracking.count_keys(),
            lookups: self.store.lookups(),
            starts: self.store.starts(),
            id_bytes: self.store.keys.id_bytes(),
        }
    }

    /// Returns the sites that keep new IDs from expiring: the unreachable members, and the forgotten sites that may return
    /// with further counts. Returns none if there are no IDs.
    pub fn ids_kept_for(&self) -> Vec<NodeName> {
        if !self.store.keys.has_ids() {
            return Vec::new();
        }
        let others = members::others(&self.store);
        let mut sites = self.store.sites_with_unknown_counts(&others);
        // A read replica has no links.
        let is_away =
            |name: &NodeName| !self.is_read_replica() && !self.is_reachable(name.as_str());
        sites.extend(others.into_iter().filter(is_away));
        sites.into_iter().collect()
    }

    /// Returns the statistics of the database with a number. They are 0 if there is no such database.
    pub fn database_stats(&self, number: usize) -> DatabaseStats {
        let (keys, expiring_keys) = self.store.keys_in(number);
        DatabaseStats {
            keys,
            expiring_keys,
            hashes_with_expiring_fields: self.store.hashes_with_expiries_in(number),
        }
    }

    /// Returns the memory of the keys in a part of the key table, in bytes.
    pub fn memory_of_cells(&self, cells: std::ops::Range<u32>) -> usize {
        self.store.keys.memory_of_cells(cells)
    }

    /// Returns the statistics of scripts and functions.
    pub fn script_stats(&self) -> ScriptStats {
        let (cached_scripts, cached_bytes) = self.store.scripts.cache_size();
        let (libraries, functions) = self.store.libraries().counts();
        ScriptStats {
            cached_scripts,
            cached_bytes,
            libraries,
            functions,
        }
    }

    /// Returns the number of keys that clients watch. It takes linear time in that number.
    pub fn count_watched_keys(&self) -> usize {
        self.store.watches.count_watched()
    }

    /// Returns the number of keys that other sites have deleted or evicted, since [`Site::reset_lookups`].
    #[inline]
    pub const fn remote_removals(&self) -> u64 {
        self.store.lookups().removed
    }

    /// Sets the counts of hits, misses and removals to 0.
    pub fn reset_lookups(&mut self) {
        self.store.reset_lookups();
    }

    /// Returns two members that can generate the same stream ids, if there are any.
    pub fn stream_id_collision(&self) -> Option<[NodeName; 2]> {
        let names = members::names(&self.store);
        let pair = |name: &NodeName| {
            Some([
                *name,
                members::colliding_with(*name, names.iter().copied())?,
            ])
        };
        names.iter().find_map(pair)
    }

    /// Returns the races between writes of this site and of others.
    pub const fn races(&self) -> &RaceTally {
        &self.store.races.found
    }

    /// Forgets all races.
    pub fn reset_races(&mut self) {
        self.store.races.found.reset();
    }
}
