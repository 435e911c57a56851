//! The index of the [contested](crate::types::transaction) transaction ids, whose runs may need a correction.

use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64;

use super::Keyspace;
use crate::types::transaction::{IdHash, IdRecord};

/// An id, with the cell of its key.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ContestedId {
    pub(super) cell: u32,
    pub(crate) id: IdHash,
}

/// The revision of the map of homes, and whether this site leads the elected home.
type HomeRole = (u64, bool);

/// The state of one contested id.
struct Contest {
    /// The time since which the id has waited to be corrected or settled.
    since: Option<u64>,
    /// The hashes of the keys to which its runs add.
    keys: BTreeSet<u64>,
}

/// The contested ids of all keys.
#[derive(Default)]
pub(crate) struct ContestedIds {
    all: BTreeMap<ContestedId, Contest>,
    /// The ids that have changed since this site has checked them in its `role`.
    unchecked: BTreeSet<ContestedId>,
    role: HomeRole,
    /// The ids that have changed since this site has last reset one of their keys, by the hash of that key.
    by_key: BTreeSet<(u64, ContestedId)>,
    /// The id at which the next batch begins.
    next: ContestedId,
}

impl ContestedIds {
    /// Records that an id has changed, and now has this record.
    pub(super) fn update(&mut self, id: ContestedId, record: Option<&IdRecord>) {
        self.unchecked.remove(&id);
        for key in self.all.remove(&id).into_iter().flat_map(|it| it.keys) {
            self.by_key.remove(&(key, id));
        }

        if let Some(record) = record.filter(|it| it.is_contested()) {
            let amounts = record.runs.iter().flat_map(|run| run.amounts.increments());
            let keys: BTreeSet<_> = amounts.map(|it| xxh3_64(it.counter.key)).collect();
            self.by_key.extend(keys.iter().map(|key| (*key, id)));
            self.all.insert(id, Contest { since: None, keys });
            self.unchecked.insert(id);
        }
    }

    /// Takes the ids that add to a key, and have changed since the last call for that key.
    pub(crate) fn take_changed_in(&mut self, key: &[u8]) -> Vec<ContestedId> {
        let key = xxh3_64(key);
        let from = self.by_key.range((key, ContestedId::default())..);
        let ids: Vec<_> = from
            .map_while(|(of, id)| (*of == key).then_some(*id))
            .collect();
        for id in &ids {
            self.by_key.remove(&(key, *id));
        }
        ids
    }

    /// Takes the ids that have changed since the last call, or all if the site's role has changed.
    pub(crate) fn take_unchecked(&mut self, role: HomeRole) -> BTreeSet<ContestedId> {
        if std::mem::replace(&mut self.role, role) != role {
            self.unchecked.extend(self.all.keys());
        }
        std::mem::take(&mut self.unchecked)
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn all(&self) -> Vec<ContestedId> {
        self.all.keys().copied().collect()
    }

    /// Returns the next `max` ids, and begins again after the last one.
    pub(crate) fn next_batch(&mut self, max: usize) -> Vec<ContestedId> {
        let mut ids = self.all.range(self.next..).map(|(id, _)| *id);
        let batch = ids.by_ref().take(max).collect();
        self.next = ids.next().unwrap_or_default();
        batch
    }

    /// Records whether an id waits for some site's work, and returns for how many milliseconds it has done so.
    pub(crate) fn wait(&mut self, id: ContestedId, is_waiting: bool, now: u64) -> u64 {
        let Some(Contest { since, .. }) = self.all.get_mut(&id) else {
            return 0;
        };
        *since = is_waiting.then(|| since.map_or(now, |since| since.min(now)));
        now - since.unwrap_or(now)
    }

    /// Empties the index of a store that writes no corrections.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }
}

impl Keyspace {
    /// Returns true if several sites have run a transaction with the same id, and that is not settled yet.
    #[inline]
    pub fn has_contested_ids(&self) -> bool {
        !self.with_ids.contested.all.is_empty()
    }

    pub(crate) const fn contested_mut(&mut self) -> &mut ContestedIds {
        &mut self.with_ids.contested
    }

    /// Returns the key and the record of an id. If it is no longer contested, drops it from the index instead.
    pub(crate) fn contested_record(
        &mut self,
        contested: ContestedId,
    ) -> Option<(Vec<u8>, IdRecord)> {
        let found = self.at(contested.cell).and_then(|(key, content)| {
            let record = content.object()?.transaction_ids()?.get(contested.id)?;
            record
                .is_contested()
                .then(|| (key.to_vec(), record.into_owned()))
        });
        if found.is_none() {
            self.contested_mut().update(contested, None);
        }
        found
    }
}
