//! Writes of this site that survive a received removal, although they may have relied on the removed value.
//!
//! An [update](crate::store::updates) is a write that needs an existing value, such as `SET XX`. A site remembers its
//! updates, to remove them when a concurrent removal arrives. That record is lost on restart. Any string or field that
//! an earlier incarnation wrote may therefore be an update.
//!
//! A [stock](crate::types::stock) has a marker field whose removal voids a concurrent transfer of
//! units. In a stock without one, such a transfer survives.

use super::{RaceKind, report};
use crate::causal::{Author, Dot, Incarnation};
use crate::database::RESERVED;
use crate::frame::{Parsed, keys_of};
use crate::store::Store;
use crate::types::stock::has_legacy_transfer;
use crate::types::{Change, Fields, Scalar};

/// Counts a race for each removal in a frame that such a write survives. Call it before the frame is applied. `by` is
/// the frame's author, and `seen` the changes that it had seen, by incarnation.
pub(in crate::store) fn report_survivors(
    store: &mut Store,
    frame: &Parsed<'_>,
    by: Incarnation,
    seen: &[u64],
) {
    let mut removals = frame
        .changes
        .iter()
        .filter(|change| change.is_removal())
        .peekable();
    if !store.races.is_recovered || removals.peek().is_none() {
        return;
    }

    let author = Author {
        dot: Dot::new(by, frame.header.first),
        seen,
    };
    let mut latest = (0..)
        .zip(store.history.all_known())
        .filter(|(_, known)| **known > 0);
    if !latest
        .any(|(incarnation, known)| may_survive(store, &author, Dot::new(incarnation, *known)))
    {
        return;
    }

    for removal in removals {
        if let Some(key) = key_with_survivor(store, &author, removal) {
            report(
                store,
                RaceKind::Revive,
                &key,
                removal.named_field(),
                frame.header.incarnation.node,
            );
        }
    }
}

/// Returns true if a change was made by this site and the author had not seen it. Changes of the running incarnation
/// count only if the author has missed a transfer in a stock from before format 6.
fn may_survive(store: &Store, author: &Author<'_>, dot: Dot) -> bool {
    let is_suspect =
        dot.incarnation() != store.me || store.races.legacy_transfer > author.seen_of(store.me);
    is_suspect
        && !author.has_seen(dot)
        && store.history.are_of_one_site(dot.incarnation(), store.me)
}

/// Returns a key in which a write survives a removal. For a flush, that is the first such key in the recent frames.
fn key_with_survivor(store: &Store, author: &Author<'_>, removal: &Change<'_>) -> Option<Vec<u8>> {
    if !removal.is_flush() {
        return has_survivor(store, author, removal.key(), removal.named_field())
            .then(|| removal.key().to_vec());
    }

    let unseen = store.recent.frames().filter(|frame| {
        let incarnation = store.history.find(frame.incarnation);
        incarnation.is_some_and(|incarnation| {
            may_survive(store, author, Dot::new(incarnation, frame.last))
        })
    });
    unseen
        .flat_map(|frame| keys_of(&frame.bytes).0)
        .find(|key| has_survivor(store, author, key, None))
}

/// Returns true if a key, or the given field, has a write or a stock transfer that [may survive](may_survive).
fn has_survivor(store: &Store, author: &Author<'_>, key: &[u8], field: Option<&[u8]>) -> bool {
    if key == RESERVED {
        return false;
    }
    let Some(content) = store.keys.get(key, store.now) else {
        return false;
    };

    let survives = |dot| may_survive(store, author, dot);
    let is_written = |scalar: &Scalar| {
        scalar
            .write_by(|dot| dot.incarnation() != store.me && survives(dot))
            .is_some()
    };
    let fields = content.part::<Fields>();

    if let Some(field) = field {
        return fields
            .and_then(|fields| fields.scalar(field))
            .is_some_and(|scalar| is_written(&scalar));
    }
    is_written(&content.scalar())
        || fields.is_some_and(|fields| fields.iter().any(|(_, scalar)| is_written(&scalar)))
        || fields
            .is_some_and(|fields| has_legacy_transfer(fields, store.id().node.as_str(), survives))
}
