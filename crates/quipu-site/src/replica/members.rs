//! The sites of the cluster: their names and addresses. They are a hash under a reserved key, so that all sites share
//! them. The empty name holds the cluster's number, and names that begin with a zero byte belong to the store.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::{HOMES, RESERVED, Replies, Reply, Store, lean};

use crate::settings::ON_SHARED_LOG;

/// Returns all members with their addresses.
pub(crate) fn addresses(store: &mut Store) -> BTreeMap<String, String> {
    let Reply::Array(parts) = call(store, &[b"HGETALL", RESERVED]) else { return BTreeMap::new() };
    let text = |part: &Reply| match part {
        Reply::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        _ => String::new(),
    };
    let pairs = parts.as_chunks::<2>().0.iter().map(|[name, address]| (text(name), text(address)));
    lean::collect(pairs.filter(|(name, _)| !name.is_empty() && !name.starts_with('\0')))
}

/// Returns the names of the members other than this site.
pub(crate) fn others(store: &mut Store) -> Vec<NodeName> {
    let names = addresses(store).into_keys().map(|name| NodeName::new(&name));
    names.filter(|name| *name != store.id().node).collect()
}

/// Returns the members that use a shared log.
pub(crate) fn on_shared_log(store: &mut Store) -> Vec<NodeName> {
    let members = addresses(store).into_iter().filter(|(_, address)| address.starts_with(ON_SHARED_LOG));
    members.map(|(name, _)| NodeName::new(&name)).collect()
}

/// Returns the cluster's number, or 0 if the site has not joined one.
pub(crate) fn cluster(store: &mut Store) -> u64 {
    field(store, "").and_then(|number| String::from_utf8_lossy(&number).parse().ok()).unwrap_or(0)
}

/// Founds a cluster. This site becomes its home, unless `format` is that of a release without homes.
pub(crate) fn found(store: &mut Store, number: u64, format: u8) {
    set_field(store, "", &number.to_string());
    if format >= HOMES {
        store.write_format(format);
        store.set_home(b"", store.id().node.as_str(), false);
    }
}

/// Removes all other members, and gives the cluster a new number.
pub(crate) fn leave(store: &mut Store, number: u64) {
    for name in others(store) {
        remove(store, name.as_str());
    }
    set_field(store, "", &number.to_string());
    store.note_restored();
}

/// Removes a member, and moves its homes here.
pub(crate) fn remove(store: &mut Store, name: &str) {
    for prefix in prefixes_of(store, name) {
        store.set_home(&prefix, store.id().node.as_str(), true);
    }
    call(store, &[b"HDEL", RESERVED, name.as_bytes()]);
}

/// Returns the prefixes of the keys whose home a site is.
pub(crate) fn prefixes_of(store: &Store, site: &str) -> Vec<Vec<u8>> {
    store.homes().iter().filter(|(_, home)| home.site == site).map(|(prefix, _)| prefix.clone()).collect()
}

/// Returns true if this site is a member with this address.
pub(super) fn has_address(store: &mut Store, address: &str) -> bool {
    field(store, store.id().node.as_str()).as_deref() == Some(address.as_bytes())
}

/// Makes this site a member with this address.
pub(crate) fn set_address(store: &mut Store, address: &str) {
    set_field(store, store.id().node.as_str(), address);
}

fn field(store: &mut Store, field: &str) -> Option<Vec<u8>> {
    match call(store, &[b"HGET", RESERVED, field.as_bytes()]) {
        Reply::Bulk(value) => Some(value),
        _ => None,
    }
}

fn set_field(store: &mut Store, field: &str, value: &str) {
    call(store, &[b"HSET", RESERVED, field.as_bytes(), value.as_bytes()]);
}

fn call(store: &mut Store, args: &[&[u8]]) -> Reply {
    let mut replies = Replies::default();
    store.execute(args, &mut replies);
    replies.take().pop().unwrap_or(Reply::Null)
}
