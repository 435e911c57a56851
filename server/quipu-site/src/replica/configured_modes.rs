//! Applies the consistency modes of a site's settings only when those settings change. A restart would otherwise undo
//! what an operator has chosen since.
//!
//! The reserved key has a field for each member with the modes of its latest start. It replicates, so it also outlasts
//! the loss of that site's disk.

use std::collections::BTreeMap;

use quipu_store::{Mode, Store};

/// The beginning of a site's field. Its name follows.
const FIELD: &[u8] = b"\0configured modes:";

type Modes = BTreeMap<Vec<u8>, Mode>;

/// Sets the modes that this site's previous start did not have. A site that `has_joined` under a new name compares them
/// with those of all members instead.
pub(crate) fn apply(store: &mut Store, modes: &[(Vec<u8>, Mode)], has_joined: bool) {
    let decode = |bytes: &[u8]| postcard::from_bytes::<Modes>(bytes).unwrap_or_default();
    let previous = match store.reserved_field(&own_field(store)) {
        Some(own) => vec![decode(&own)],
        None if has_joined => {
            let all = store.reserved_fields(FIELD);
            all.iter().map(|(_, modes)| decode(modes)).collect()
        }
        None => Vec::new(),
    };

    for (prefix, mode) in by_prefix(modes) {
        // A repair can lose the modes and keep the field.
        let was_applied = store.homes.has_choice(&prefix)
            && previous
                .iter()
                .any(|modes| modes.get(&prefix) == Some(&mode));
        if !was_applied && store.homes.chosen_mode(&prefix) != Some(mode) {
            store.set_mode(&prefix, Some(mode));
        }
    }
}

/// Stores the modes that this site has [applied](apply), unless they are there or the site is no member.
pub(crate) fn record(store: &mut Store, modes: &[(Vec<u8>, Mode)]) {
    let field = own_field(store);
    if modes.is_empty() {
        return store.remove_reserved(&field);
    }

    let value = postcard::to_vec(&by_prefix(modes)).expect("any modes can be encoded");
    let is_member = store.reserved_field(&field[FIELD.len()..]).is_some();
    if is_member && store.reserved_field(&field).as_deref() != Some(&value[..]) {
        store.write_reserved(&field, &value);
    }
}

/// Copies the field of the site whose directory this site takes over.
pub(crate) fn inherit(store: &mut Store, site: &str) {
    if let Some(value) = store.reserved_field(&field(site)) {
        let value = value.into_owned();
        store.write_reserved(&own_field(store), &value);
    }
}

/// Removes the field of a site that leaves the cluster.
pub(super) fn forget(store: &mut Store, site: &str) {
    store.remove_reserved(&field(site));
}

/// Keeps the last mode of each prefix.
fn by_prefix(modes: &[(Vec<u8>, Mode)]) -> Modes {
    modes.iter().cloned().collect()
}

fn own_field(store: &Store) -> Vec<u8> {
    field(store.id().node.as_str())
}

fn field(site: &str) -> Vec<u8> {
    [FIELD, site.as_bytes()].concat()
}
