//! A cluster's records from the formats before 9, which this program only reads.
//!
//! These formats have no tombstones, and their messages in a shared log are not signed. A site that starts on such data
//! writes a newer format at once, but the other members may not have started yet. So the site records the older format
//! in the reserved key. The record ends when some site is linked to all members, which proves that they have left it.
//!
//! A site that is forgotten before then is *forgotten early*. A merge with its snapshot would not be exact, so
//! `maintenance/retention.rs` keeps the WAL for it.

use quipu_crdt::NodeName;
use quipu_store::Store;

use super::members;

/// The field of the reserved key with the older format.
const OLDER_FORMAT: &[u8] = b"\0older format";

/// The beginning of the field for a site that was forgotten early. Its name follows.
const FORGOTTEN_EARLY: &[u8] = b"\0forgotten early:";

/// The first format whose snapshots can be merged.
const MERGES: u8 = 6;

/// Returns the format before 9 that some member may still write.
pub(crate) fn older_format(store: &Store) -> Option<u8> {
    let recorded = || store.reserved_field(OLDER_FORMAT)?.first().copied();
    store.older_format().or_else(recorded)
}

/// Records the format of the loaded data, if that is older than 9 and there are other members. Call it before a write.
pub(crate) fn begin_upgrade(store: &mut Store) {
    if let Some(format) = store.leave_older_format()
        && !members::others(store).is_empty()
    {
        store.write_reserved(OLDER_FORMAT, &[format]);
    }
}

/// Removes that record. Call it while this site is linked to all members.
pub(crate) fn end_upgrade(store: &mut Store) {
    if store.reserved_field(OLDER_FORMAT).is_some() {
        store.remove_reserved(OLDER_FORMAT);
    }
}

/// Records a site that has just been forgotten, if its snapshots may be merged but lack tombstones.
pub(crate) fn record_if_forgotten_early(store: &mut Store, name: NodeName) {
    if older_format(store) >= Some(MERGES) {
        store.write_reserved(&[FORGOTTEN_EARLY, name.as_str().as_bytes()].concat(), b"1");
        // These formats store no standing for a forgotten site, and its expulsion relies on that.
        store.set_standing(name, None);
    }
}

/// Returns the sites that were forgotten early, and have neither returned nor been expelled since.
pub(crate) fn forgotten_early(store: &Store) -> Vec<NodeName> {
    let is_former_author = |site: &NodeName| {
        store.version().iter().any(|(id, _)| id.node == *site)
            && !members::names(store).contains(site)
    };
    let fields = store.reserved_fields(FORGOTTEN_EARLY).into_iter();
    fields
        .map(|(field, _)| NodeName::new(&String::from_utf8_lossy(&field[FORGOTTEN_EARLY.len()..])))
        .filter(|site| store.standing(*site).is_none())
        .filter(is_former_author)
        .collect()
}

/// Drops the record of one such site, which has returned and is removed again.
pub(super) fn remove_forgotten_early(store: &mut Store, name: &str) {
    store.remove_reserved(&[FORGOTTEN_EARLY, name.as_bytes()].concat());
}

/// Drops the record of all those sites from the store of a new cluster, which they cannot join.
pub(crate) fn clear_forgotten_early(store: &mut Store) {
    for (field, _) in store.reserved_fields(FORGOTTEN_EARLY) {
        store.remove_reserved(&field);
    }
}
