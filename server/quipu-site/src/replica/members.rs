//! The member list: the names and addresses of the cluster's sites.
//!
//! It is a replicated hash under a reserved key, with one field for each member. The empty field holds the cluster's
//! number. Fields that start with a zero byte hold other metadata, such as the witnesses.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::{AwaitedElection, ELECTED, Mode, Standing, Store, stream_ids_collide};

use super::{configured_modes, legacy};
use crate::protocol::Hello;
use crate::settings::{ON_SHARED_LOG, Settings};

/// The beginning of the field for a witness. Its name follows, and the value is its address.
const WITNESS: &[u8] = b"\0witness:";

/// The beginning of the field that a new member has until another one has recorded its join. Its name follows.
const JOINING: &[u8] = b"\0joining:";

/// The field of the reserved key with the time at which a restore has made the cluster.
pub(crate) const RESTORED_AT: &[u8] = b"\0restored at";

/// Returns all members with their addresses.
pub(crate) fn addresses(store: &Store) -> BTreeMap<String, String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    store
        .reserved_pairs()
        .filter(|(name, _)| name.first().is_some_and(|first| *first != 0))
        .map(|(name, address)| (text(name), text(&address)))
        .collect()
}

pub(crate) fn names(store: &Store) -> Vec<NodeName> {
    addresses(store)
        .keys()
        .map(|name| NodeName::new(name))
        .collect()
}

/// Returns the names of the members other than this site.
pub(crate) fn others(store: &Store) -> Vec<NodeName> {
    names(store)
        .into_iter()
        .filter(|name| *name != store.id().node)
        .collect()
}

/// Returns one of `sites`, or the elected home, that can generate the same stream ids as the site `name`.
pub(crate) fn colliding_with(
    name: NodeName,
    sites: impl Iterator<Item = NodeName>,
) -> Option<NodeName> {
    sites
        .chain([NodeName::new(ELECTED)])
        .find(|other| stream_ids_collide(name, *other))
}

/// Returns the members that use a shared log.
pub(crate) fn on_shared_log(store: &Store) -> Vec<NodeName> {
    addresses(store)
        .into_iter()
        .filter(|(_, address)| address.starts_with(ON_SHARED_LOG))
        .map(|(name, _)| NodeName::new(&name))
        .collect()
}

/// Returns the cluster's number, or 0 if the site has not joined one.
pub(crate) fn cluster(store: &Store) -> u64 {
    store
        .reserved_field(b"")
        .and_then(|number| String::from_utf8_lossy(&number).parse().ok())
        .unwrap_or(0)
}

/// Creates a cluster with the format and the modes of `settings`. This site becomes its home. With
/// `settings.elects`, that home then waits for voters to become an elected one.
pub(crate) fn create_cluster(store: &mut Store, number: u64, settings: &Settings) {
    store.write_reserved(b"", number.to_string().as_bytes());
    store.upgrade_format(settings.format);
    store.set_home(b"", store.id().node.as_str(), false);
    if settings.elects {
        store.set_awaited_election(b"", Some(AwaitedElection::First));
    }
    set_modes(store, &settings.initial_modes);
    set_modes(store, &settings.modes);
}

/// Returns the witnesses that have linked to a member, and were not forgotten since.
pub(crate) fn witnesses(store: &Store) -> Vec<NodeName> {
    let fields = store.reserved_fields(WITNESS).into_iter();
    fields
        .map(|(field, _)| NodeName::new(&String::from_utf8_lossy(&field[WITNESS.len()..])))
        .collect()
}

/// Returns the address that a witness announced on its latest link.
pub(crate) fn witness_address(store: &Store, name: NodeName) -> Option<String> {
    let address = store.reserved_field(&[WITNESS, name.as_str().as_bytes()].concat())?;
    Some(String::from_utf8_lossy(&address).into_owned())
}

/// Sets the address of a witness, or removes the witness. Returns false if nothing had to change.
pub(crate) fn set_witness(store: &mut Store, name: NodeName, address: Option<&str>) -> bool {
    let field = [WITNESS, name.as_str().as_bytes()].concat();
    if witness_address(store, name).as_deref() == address {
        return false;
    }

    if let Some(address) = address {
        store.write_reserved(&field, address.as_bytes());
    } else {
        store.remove_reserved(&field);
    }
    true
}

/// Records the cluster's number and the address of a site that has linked to this witness. `store` is the witness's
/// own.
pub(crate) fn record_site_of_witness(store: &mut Store, site: &Hello) {
    let name = NodeName::new(&site.site);
    for (field, value) in [
        ("", &site.cluster.to_string()),
        (name.as_str(), &site.address),
    ] {
        if store.reserved_field(field.as_bytes()).as_deref() != Some(value.as_bytes()) {
            store.write_reserved(field.as_bytes(), value.as_bytes());
        }
    }
}

/// Sets the modes of the prefixes whose current mode differs.
fn set_modes(store: &mut Store, modes: &[(Vec<u8>, Mode)]) {
    for (prefix, mode) in modes {
        if store.homes.chosen_mode(prefix) != Some(*mode) {
            store.set_mode(prefix, Some(*mode));
        }
    }
}

/// Turns this site into a cluster of its own with a new number. Removes all other members and witnesses, and moves
/// their homes and the elected home here. Also records that issued fencing tokens may be unknown.
pub(crate) fn leave(store: &mut Store, number: u64) {
    take_homes_of(store, ELECTED);
    for name in witnesses(store) {
        set_witness(store, name, None);
    }
    for name in others(store) {
        remove(store, name.as_str());
        store.set_standing(name, Some(Standing::Left));
    }
    legacy::clear_forgotten_early(store);
    store.set_standing(store.id().node, None);
    store.clear_predecessors();
    store.write_reserved(b"", number.to_string().as_bytes());
    store.homes.mark_restored();
}

/// Removes a member, and moves its homes here. It may return for a while.
pub(crate) fn remove(store: &mut Store, name: &str) {
    take_homes_of(store, name);
    store.remove_reserved(name.as_bytes());
    end_join(store, NodeName::new(name));
    legacy::remove_forgotten_early(store, name);
    configured_modes::forget(store, name);
    store.record_removal(NodeName::new(name));
}

/// Moves all prefixes whose home is `name` to this site, by force.
fn take_homes_of(store: &mut Store, name: &str) {
    for prefix in prefixes_of(store, name) {
        store.set_home(&prefix, store.id().node.as_str(), true);
    }
}

/// Returns the prefixes whose home is `site`.
pub(crate) fn prefixes_of(store: &Store, site: &str) -> Vec<Vec<u8>> {
    store
        .homes
        .all()
        .iter()
        .filter(|(_, home)| home.site == site)
        .map(|(prefix, _)| prefix.clone())
        .collect()
}

/// Returns true if this site is a member with this address.
pub(super) fn has_address(store: &Store, address: &str) -> bool {
    store
        .reserved_field(store.id().node.as_str().as_bytes())
        .as_deref()
        == Some(address.as_bytes())
}

/// Writes a member's entry again, at a site that takes the place of another data directory. That directory lacks this
/// change, by which a merge recognizes it as replaced.
pub(crate) fn record_replacement(store: &mut Store) {
    let me = store.id().node;
    if let Some(address) = addresses(store).get(me.as_str()) {
        set_address(store, address);
    }
}

/// Makes this site a member with this address. A new member is [joining](is_joining).
pub(crate) fn set_address(store: &mut Store, address: &str) {
    let me = store.id().node;
    if is_joining(store) {
        store.write_reserved(&joining_field(me), b"1");
    }
    store.write_reserved(me.as_str().as_bytes(), address.as_bytes());
}

/// Returns true if there are other members, and it may be that none of them knows this site as one.
pub(crate) fn is_joining(store: &Store) -> bool {
    let me = store.id().node;
    let has = |field: &[u8]| store.reserved_field(field).is_some();
    (!has(me.as_str().as_bytes()) || has(&joining_field(me))) && !others(store).is_empty()
}

/// Records that a site is no longer [joining](is_joining).
pub(crate) fn end_join(store: &mut Store, name: NodeName) {
    let field = joining_field(name);
    if store.reserved_field(&field).is_some() {
        store.remove_reserved(&field);
    }
}

fn joining_field(name: NodeName) -> Vec<u8> {
    [JOINING, name.as_str().as_bytes()].concat()
}
