//! The prolongation of locks, after which the chain's clock can jump ahead without ending one early.

use std::collections::BTreeSet;

use super::load;
use crate::causal::real_expiry;
use crate::keyspace::{Content, NEVER, Object};
use crate::mode::Mode;
use crate::store::Store;
use crate::types::chain::ELECTED;

/// Maximum number of locks that one entry prolongs.
const MAX_PROLONGED: usize = 20_000;

/// Adds `millis` to the TTL of each key of the elected home that may be a lock. Returns false, and changes
/// nothing, if there are too many. Call it in a batch. It looks at all keys with a TTL.
pub fn prolong_locks(draft: &mut Store, source: &mut Store, millis: u64) -> bool {
    let all = locks(source, draft.now).chain(locks(draft, draft.now));
    let names: Vec<Vec<u8>> = all.take(MAX_PROLONGED + 1).map(<[u8]>::to_vec).collect();
    if names.len() > MAX_PROLONGED {
        return false;
    }
    for name in BTreeSet::from_iter(names) {
        load(draft, source, &name);
        // An open frame may have removed the key or its TTL.
        if let Some(expiry) = draft
            .get(&name)
            .map(Content::expiry)
            .filter(|expiry| real_expiry(*expiry) == *expiry && *expiry != NEVER)
        {
            draft.expire_at(&name, expiry.saturating_add(millis));
        }
    }
    true
}

/// Returns the keys of a store that may be locks, and have not expired at the chain's time `now`.
fn locks(store: &Store, now: u64) -> impl Iterator<Item = &[u8]> {
    let expiring = store.keys.hiding(0, (now, u32::MAX), NEVER);
    expiring.filter(|(_, name, object)| may_be_lock(store, name, object)).map(|(_, name, _)| name)
}

/// Returns true for a string that a decision has written, and for any other value whose TTL a home may have set.
fn may_be_lock(store: &Store, name: &[u8], object: &Object) -> bool {
    let Some((_, home)) = store.homes.home_of(name).filter(|(_, home)| home.site == ELECTED) else {
        return false;
    };
    // A fixed home writes decisions and plain commands as one incarnation.
    let is_decided =
        |dot| store.history.wire_id(dot).0.node.as_str() == ELECTED || store.history.time(dot) <= home.time;
    store.homes.mode_of(name) != Mode::Local
        && (object.scalar.claim(&store.history).is_some()
            || !object.is_written_string() && object.expiries.iter().any(|expiry| is_decided(expiry.dot)))
}
