//! The periodic work of a draft: dropping the keys that it no longer needs, and removing the Raft group's leftovers.
//!
//! The *source* is the site's own store. The draft *holds* the keys that it has copied from it. Here an *open frame* is
//! one that the draft has and the source has not applied yet. Its keys are *pinned*: they must not be dropped.

use std::collections::BTreeSet;

use super::sync::{CausalFrame, Hold};
use super::{apply, copy, enter, leave, load, rebuild};
use crate::collections::MAX_PACKED_ENTRIES;
use crate::database::RESERVED;
use crate::frame::Parsed;
use crate::keyspace::{Content, Keyspace, Object};
use crate::store::Store;

/// Estimated size from which a key is worth keeping between uses, in bytes.
const LARGE_KEY_BYTES: usize = 4 << 10;

/// The time for which a large key stays after its last use, in milliseconds.
const MAX_IDLE: u64 = 10_000;

/// The time after which a large key, a counter with idempotency ids or an edited string is copied again, in
/// milliseconds. A copy shares less memory with each change, and only the source forgets ids and folds edits.
const MAX_AGE: u64 = 60_000;

/// The number of held keys after which a draft that is nearly empty again frees its tables.
const MANY_KEYS: usize = 1 << 16;

/// Maximum number of the source's keys that one trim examines without result, and that it cleans up.
const SWEEP_STEP: u32 = 2000;

/// The search for leftovers that only the Raft group can remove, in the keys that the draft does not hold.
///
/// The change that produced a leftover may have arrived under another leader, so a list of the affected keys
/// would be incomplete.
#[derive(Default)]
pub(super) struct LeftoverSweep {
    /// The next cell of the source.
    next: u32,
    /// The number of changes that the source knew when the current or last round began.
    changes: Option<u64>,
}

/// Drops the keys that are neither pinned nor watched: small ones that were not used since the last call, and
/// large ones after ten idle seconds. Call it at each tick. `now` is the host's monotonic clock, in milliseconds.
/// No key is dropped while an open frame has a flush or very many changes.
///
/// It seals both stores as [`enter`] does, and can leave changes for [`Store::take_frames`].
pub fn trim(draft: &mut Store, source: &mut Store, now: u64) {
    let was_entered = draft.draft.is_entered;
    enter(draft, source);
    if draft.homes.raft_group().is_some() {
        sweep(draft, source);
    }
    draft.seal();
    draft.keys.contested_mut().clear();
    draft.draft.trimmed_at = now;
    draft.history.times.forget_same_as(&source.history.times);

    // Each of these steps is linear in the number of held keys, and a frame with very many changes, such as that of a
    // flush, pins nearly all of them.
    if draft.draft.open_flush.is_none() && !draft.draft.open.iter().any(CausalFrame::is_bulk) {
        pin(draft, source);
        drop_idle(draft, source, now);
    }

    let (held, peak) = source.draft_sync.count_held();
    if peak >= MANY_KEYS
        && held < peak / 64
        && draft.draft.open.is_empty()
        && draft.watches.is_empty()
    {
        rebuild(draft, source);
    }

    if !was_entered {
        leave(draft, source);
    }
}

/// Returns the number of keys in a draft, and their estimated size in bytes.
pub fn memory(draft: &Store) -> (usize, usize) {
    let keys = draft.keys.iter().filter(|(name, _)| *name != RESERVED);
    keys.fold((0, 0), |(keys, bytes), (name, content)| {
        (
            keys + 1,
            bytes + Keyspace::memory_of(name, content, MAX_PACKED_ENTRIES),
        )
    })
}

/// Marks the keys of open frames as used. The source lacks their changes, so a new copy would undo them.
fn pin(draft: &Store, source: &mut Store) {
    for open in &draft.draft.open {
        let Ok(Parsed {
            changes,
            mut increments,
            ..
        }) = Parsed::parse(&open.frame.bytes)
        else {
            continue;
        };

        let mut pin = |name: &[u8]| {
            let is_held = name == RESERVED || source.draft_sync.mark_used(name);
            debug_assert!(
                is_held,
                "a task has changed {} without loading it",
                name.escape_ascii()
            );
        };
        for change in &changes {
            pin(change.key());
        }
        while let Some(increment) = increments.next() {
            pin(increment.key);
        }
    }
}

/// Drops the held keys that are no longer used, and copies those again that are older than [`MAX_AGE`].
fn drop_idle(draft: &mut Store, source: &mut Store, now: u64) {
    let mut outdated = BTreeSet::new();
    source.draft_sync.retain(&mut |name, hold: &mut Hold| {
        let content = draft.keys.content(name);
        let is_large = |content: Content<'_>| content.memory(1) >= LARGE_KEY_BYTES;
        let is_used = std::mem::take(&mut hold.is_used)
            || draft.watches.has(name)
            || draft.watches.is_swapped();
        if is_used {
            hold.used_at = now;
        } else if now.saturating_sub(hold.used_at) >= MAX_IDLE || !content.is_some_and(is_large) {
            draft.keys.discard(name);
            return false;
        }

        let has_ids = || content.is_some_and(Content::has_ids);
        let has_edits = || {
            content
                .and_then(Content::object)
                .is_some_and(|it| it.scalar.is_edited())
        };
        if now.saturating_sub(hold.copied_at) >= MAX_AGE
            && (has_ids() || has_edits() || content.is_some_and(is_large))
        {
            hold.copied_at = now;
            outdated.insert(name.to_vec());
        }
        true
    });
    if outdated.is_empty() {
        return;
    }

    // A new copy lacks the changes of the open frames, so these are applied again.
    for name in &outdated {
        draft.keys.discard(name);
        copy(draft, source, name);
    }
    let open = std::mem::take(&mut draft.draft.open);
    for frame in &open {
        apply(draft, frame, &|name| outdated.contains(name));
    }
    draft.draft.open = open;
}

/// Loads the next keys with leftovers of the Raft group. The draft removes these when it seals its frame. A new round
/// begins only if the source has changed.
fn sweep(draft: &mut Store, source: &mut Store) {
    let me = draft.me();
    let now = draft.now();
    let LeftoverSweep { next, changes } = &mut draft.draft.sweep;
    let known = Some(source.history.all_known().iter().sum());
    if *next == 0 && std::mem::replace(changes, known) == known {
        return;
    }

    let mut found = Vec::new();
    let mut misses = 0;
    let mut cells = source.keys.table().cells().from(*next);
    while misses < SWEEP_STEP
        && found.len() < SWEEP_STEP as usize
        && let Some(cell) = cells.next()
    {
        let has_leftovers = |object: &Object| {
            object.has_leftovers(me, Content::from(object).last_passed_expiry(now))
        };
        match source.keys.at(cell) {
            Some((name, content)) if content.object().is_some_and(has_leftovers) => {
                found.push(name.to_vec());
            }
            _ => misses += 1,
        }
    }
    *next = cells.next().unwrap_or(0);
    drop(cells);

    for name in found {
        load(draft, source, &name);
        draft.keys.leftovers_mut().push(name);
    }
}
