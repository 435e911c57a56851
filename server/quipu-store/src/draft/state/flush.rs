//! `FLUSHALL` and `FLUSHDB` in a draft.
//!
//! A draft removes each key by a change of its own. Copying and holding the keys one by one would take several times as
//! long as applying these changes, so the draft holds whole namespaces instead, until the flush has committed.
//!
//! A single change for the whole flush would need the frames that the leader had not seen, and the other sites may have
//! dropped those before the entry commits.

use super::{copy, holds};
use crate::store::Store;

/// Removes the keys of one namespace, or of all, that the draft does not hold. It then holds all their keys.
pub(crate) fn flush_unheld(draft: &mut Store, source: &mut Store, namespace: Option<u8>) {
    let cells = namespace.map_or(source.keys.table().cells(), |namespace| {
        source.keys.cells_at(namespace)
    });

    for cell in cells.from(0).collect::<Vec<_>>() {
        let Some((name, content)) = source.keys.at(cell) else {
            continue;
        };
        if holds(source, name) {
            continue;
        }
        if content.is_plain_string_at(draft.now()) && !source.missing.contains(name) {
            draft.clear_uncopied(name);
            continue;
        }

        // The draft needs whatever a removal leaves, such as the removed sums of a counter.
        let is_removed = content.is_removed_by_flush();
        let name = name.to_vec();
        copy(draft, source, &name);
        if is_removed {
            draft.clear(&name);
        }
    }

    source.draft_sync.hold_all_of(namespace);
    draft.draft.open_flush = Some(draft.last_number());
}
