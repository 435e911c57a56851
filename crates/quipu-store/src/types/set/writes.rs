//! Writing sets.

use serde_bytes::Bytes;

use super::Members;
use crate::keyspace::Content;
use crate::store::Store;
use crate::types::change::Change;

/// Adds members to a set. Adding known ones again protects them from concurrent removals, and is no change for
/// clients that watch the key.
pub(crate) fn add_members(store: &mut Store, key: &[u8], members: &[&[u8]]) {
    let set = store.get(key).and_then(Content::part::<Members>);
    let are_known = set.is_some_and(|set| members.iter().all(|member| set.contains(member)));
    let members = members.iter().map(|member| Bytes::new(member)).collect();
    store.make(&Change::Add { key: Bytes::new(key), members });
    if !are_known {
        store.notify(key);
    }
}

/// Removes members from a set.
pub(crate) fn remove_members(store: &mut Store, key: &[u8], members: &[&[u8]]) {
    let members = members.iter().map(|member| Bytes::new(member)).collect();
    store.change(&Change::Remove { key: Bytes::new(key), members });
}
