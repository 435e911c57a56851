//! Removals that leave fragments, as stored documents and deltas can have them.

use quipu_crdt::{Document, DocumentError, DocumentState, DotStore, Lattice, ReplicaId, Step};

/// Removes the dots that `remove_item` would, but writes no rule that hides concurrent edits. Returns the delta.
pub(crate) fn remove_without_rule(
    document: &mut DocumentState,
    replica: ReplicaId,
    path: &[Step<'_>],
) -> Result<DocumentState, DocumentError> {
    let mut after = document.clone();
    after.remove_item(replica, path)?;
    let removed = document.store().dots().difference(&after.store().dots());

    let delta =
        DocumentState::from_parts(Document::default(), removed).expect("it has no live dot");
    document.join(&delta);
    Ok(delta)
}
