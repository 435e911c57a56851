//! The sites of the cluster: their names and addresses. They are a hash under a reserved key, shared by all
//! sites. The empty name holds the cluster's number, and names starting with a zero byte belong to the store.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::{HOMES, MODES, Mode, Store, ordered};

use crate::settings::{ON_SHARED_LOG, Settings};

pub(crate) fn addresses(store: &Store) -> BTreeMap<String, String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let pairs = store.reserved_pairs().map(|(name, address)| (text(name), text(&address)));
    ordered::collect(pairs.filter(|(name, _)| !name.is_empty() && !name.starts_with('\0')))
}

pub(crate) fn names(store: &Store) -> Vec<NodeName> {
    addresses(store).keys().map(|name| NodeName::new(name)).collect()
}

pub(crate) fn others(store: &Store) -> Vec<NodeName> {
    names(store).into_iter().filter(|name| *name != store.id().node).collect()
}

pub(crate) fn on_shared_log(store: &Store) -> Vec<NodeName> {
    let members = addresses(store).into_iter().filter(|(_, address)| address.starts_with(ON_SHARED_LOG));
    members.map(|(name, _)| NodeName::new(&name)).collect()
}

/// Returns the cluster's number, or 0 if the site has not joined one.
pub(crate) fn cluster(store: &Store) -> u64 {
    store.reserved_field(b"").and_then(|number| String::from_utf8_lossy(&number).parse().ok()).unwrap_or(0)
}

/// Founds a cluster. This site becomes its home, unless its format is that of a release without homes.
pub(crate) fn found(store: &mut Store, number: u64, settings: &Settings) {
    store.write_reserved(b"", number.to_string().as_bytes());
    if settings.format >= HOMES {
        store.write_format(settings.format);
        store.set_home(b"", store.id().node.as_str(), false);
    }
    set_modes(store, &settings.initial_modes);
    set_modes(store, &settings.modes);
}

/// Sets the modes of prefixes that have another one. Returns false if the format has no modes.
pub(crate) fn set_modes(store: &mut Store, modes: &[(Vec<u8>, Mode)]) -> bool {
    if store.format() < MODES {
        return false;
    }
    for (prefix, mode) in modes {
        if store.homes.chosen_mode(prefix) != Some(*mode) {
            store.set_mode(prefix, Some(*mode));
        }
    }
    true
}

/// Removes all other members, and gives the cluster a new number.
pub(crate) fn leave(store: &mut Store, number: u64) {
    for name in others(store) {
        remove(store, name.as_str());
    }
    store.write_reserved(b"", number.to_string().as_bytes());
    store.homes.note_restored();
}

/// Removes a member, and moves its homes here.
pub(crate) fn remove(store: &mut Store, name: &str) {
    for prefix in prefixes_of(store, name) {
        store.set_home(&prefix, store.id().node.as_str(), true);
    }
    store.remove_reserved(name.as_bytes());
}

/// Returns the prefixes of the keys whose home a site is.
pub(crate) fn prefixes_of(store: &Store, site: &str) -> Vec<Vec<u8>> {
    store.homes.all().iter().filter(|(_, home)| home.site == site).map(|(prefix, _)| prefix.clone()).collect()
}

pub(super) fn has_address(store: &Store, address: &str) -> bool {
    store.reserved_field(store.id().node.as_str().as_bytes()).as_deref() == Some(address.as_bytes())
}

pub(crate) fn set_address(store: &mut Store, address: &str) {
    store.write_reserved(store.id().node.as_str().as_bytes(), address.as_bytes());
}
