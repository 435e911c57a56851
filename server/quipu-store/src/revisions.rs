//! Keeps ACL users and function libraries equal in all ranges of a server. Each range has a store of its own.
//!
//! Each range replicates independently, so change numbers cannot order the changes of two ranges. A change
//! therefore also writes a *revision* to the reserved key: its time, and the new value or a deletion. A server
//! applies the latest revision to all its ranges (last writer wins). The field name of a revision includes its
//! time, so an older revision never overwrites a newer one.

use std::collections::BTreeMap;

use crate::store::Store;

/// The prefix of revisions in the reserved key. The time and the name of the changed field follow.
const REVISION: &[u8] = b"\0revision ";

/// The maximum number of deletions that are remembered.
const MAX_DELETIONS: usize = 1000;

/// A field's value at a time. `None` if it was deleted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Revision {
    time: u64,
    value: Option<Vec<u8>>,
}

/// The latest revision of each user and library in some stores.
#[derive(Debug, Default)]
pub struct Revisions(BTreeMap<Vec<u8>, Revision>);

impl Revisions {
    /// Adds the revisions of a store, and keeps the latest one of each field.
    pub fn add(&mut self, store: &Store) {
        for (field, revision) in revisions(store) {
            if self.0.get(&field).is_none_or(|known| *known < revision) {
                self.0.insert(field, revision);
            }
        }
    }

    /// Returns true if a field has a revision.
    pub fn has(&self, field: &[u8]) -> bool {
        self.0.contains_key(field)
    }

    /// Returns the time before which deletions are forgotten, so that about [`MAX_DELETIONS`] remain.
    fn horizon(&self) -> u64 {
        let mut times: Vec<u64> = self
            .0
            .values()
            .filter(|one| one.value.is_none())
            .map(|one| one.time)
            .collect();
        times.sort_unstable();
        times
            .len()
            .checked_sub(MAX_DELETIONS)
            .map_or(0, |oldest| times[oldest])
    }
}

/// Returns the field of the reserved key that holds the revision of `field` at `time`.
fn revision_name(field: &[u8], time: u64) -> Vec<u8> {
    [REVISION, &time.to_be_bytes(), field].concat()
}

/// Sets or deletes the field of the reserved key that holds a user or a library. In the store of a range, this also
/// writes a revision.
pub fn set_shared_field(store: &mut Store, field: &[u8], value: Option<&[u8]>) {
    set_reserved(store, field, value);
    if !store.is_range() {
        return;
    }

    // The new revision must be the latest, even if this clock is behind.
    let time = revisions(store)
        .into_iter()
        .filter(|(name, _)| name == field)
        .map(|(_, revision)| revision.time + 1)
        .fold(store.now(), u64::max);
    let value = value.map(<[u8]>::to_vec);
    write_revision(store, field, &Revision { time, value });
}

/// Sets each field to its value in `latest`, and stores that revision. Removes the store's older revisions, and the
/// deletions that are too old to be remembered.
pub fn apply_revisions(store: &mut Store, latest: &Revisions) {
    let horizon = latest.horizon();
    let is_kept = |revision: &Revision| revision.value.is_some() || revision.time >= horizon;

    let mut current = Revisions::default();
    for (field, revision) in revisions(store) {
        match latest.0.get(&field) {
            Some(newest) if newest.time > revision.time || !is_kept(newest) => {
                store.remove_reserved(&revision_name(&field, revision.time));
            }
            _ => _ = current.0.insert(field, revision),
        }
    }

    for (field, revision) in &latest.0 {
        set_reserved(store, field, revision.value.as_deref());
        if is_kept(revision) && current.0.get(field) != Some(revision) {
            write_revision(store, field, revision);
        }
    }
}

/// Sets or deletes a field of the reserved key. The store of a range skips a write that would change nothing.
fn set_reserved(store: &mut Store, field: &[u8], value: Option<&[u8]>) {
    let stored = store.reserved_field(field);
    match value {
        _ if store.is_range() && stored.as_deref() == value => {}
        Some(value) => store.write_reserved(field, value),
        None => store.remove_reserved(field),
    }
}

/// Stores a revision. Its first byte is 1 if a value follows, and 0 for a deletion.
fn write_revision(store: &mut Store, field: &[u8], Revision { time, value }: &Revision) {
    let value = [
        &[u8::from(value.is_some())],
        value.as_deref().unwrap_or_default(),
    ]
    .concat();
    store.write_reserved(&revision_name(field, *time), &value);
}

/// Returns all revisions in a store, each with the field that it belongs to.
fn revisions(store: &Store) -> Vec<(Vec<u8>, Revision)> {
    let parse = |(name, value): (Vec<u8>, Vec<u8>)| {
        let (time, field) = name.strip_prefix(REVISION)?.split_first_chunk()?;
        let value = value.strip_prefix(&[1]).map(<[u8]>::to_vec);
        let time = u64::from_be_bytes(*time);
        Some((field.to_vec(), Revision { time, value }))
    };
    store
        .reserved_fields(REVISION)
        .into_iter()
        .filter_map(parse)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{pass, store_at};

    const USER: &[u8] = b"\0user eve";

    fn range(name: &str, time: u64) -> Store {
        let mut store = store_at(name, 1, time);
        store.set_range();
        store
    }

    fn merge(stores: &mut [&mut Store]) {
        let mut latest = Revisions::default();
        for store in &*stores {
            latest.add(store);
        }
        for store in stores {
            apply_revisions(store, &latest);
        }
    }

    #[test]
    fn the_latest_change_wins_in_every_range_and_then_nothing_is_written() {
        for (earlier, later) in [
            (Some(&b"on"[..]), None),
            (None, Some(&b"on"[..])),
            (Some(b"on"), Some(b"off")),
        ] {
            let [mut one, mut other] = [range("ann", 1000), range("bob", 2000)];
            set_shared_field(&mut one, USER, earlier);
            set_shared_field(&mut other, USER, later);
            merge(&mut [&mut one, &mut other]);
            let versions = [one.version(), other.version()];
            merge(&mut [&mut one, &mut other]);
            for (store, version) in [one, other].iter().zip(versions) {
                assert_eq!(store.reserved_field(USER).as_deref(), later);
                assert_eq!((revisions(store).len(), store.version()), (1, version));
            }
        }
    }

    #[test]
    fn a_deletion_survives_a_concurrent_copy_of_an_older_revision() {
        let [mut at_ann, mut at_bob, mut other] =
            [("ann", 2000), ("bob", 3000), ("bob", 1000)].map(|(name, time)| range(name, time));
        set_shared_field(&mut other, USER, Some(b"on"));
        set_shared_field(&mut at_ann, USER, None);
        merge(&mut [&mut at_bob, &mut other]);
        pass(&mut at_bob, &mut at_ann);
        merge(&mut [&mut at_ann]);
        assert!(at_ann.reserved_fields(USER).is_empty());
    }

    #[test]
    fn the_oldest_deletions_are_forgotten() {
        let mut store = range("ann", 1);
        for time in 0..=MAX_DELETIONS as u64 {
            write_revision(
                &mut store,
                &time.to_be_bytes(),
                &Revision { time, value: None },
            );
        }
        merge(&mut [&mut store]);
        assert_eq!(
            revisions(&store)
                .iter()
                .map(|(_, revision)| revision.time)
                .min(),
            Some(1)
        );
    }
}
