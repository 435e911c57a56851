//! Watched keys of a transaction that runs at the home.
//!
//! A request carries a *digest*, a hash of the content, of each small key. Hashing a large key would take too long, so
//! the home instead searches the frames that the asking site had not seen. The asking site watches the key until the
//! request has ended, which covers all changes up to the version that it sends.
//!
//! A digest misses a change that was undone (the ABA problem). The home therefore searches these frames for
//! small keys too.
//!
//! A plain write is acknowledged without the home, so it can arrive too late to abort a transaction. The transaction's
//! frame therefore names the watched keys, and the site of the plain write reports the race.

use std::collections::VecDeque;

use quipu_crdt::Lattice;
use quipu_store::{Frame, Store, Version, affects, draft};

use crate::protocol::{MonotonicTime, Now, Task, WalOffset};
use crate::replica::Cx;
use crate::wal::Entry;

/// In place of a digest: the key must have no change beyond the version of the request.
const BY_VERSION: [u8; 20] = [0; 20];

/// Beside a digest: the key must have no change beyond that version either.
const ALSO_BY_VERSION: [u8; 20] = [1; 20];

/// In place of a digest: the key has changed.
const CHANGED: [u8; 20] = [u8::MAX; 20];

/// Maximum size of the frames that one `search` reads, in bytes. Beyond it, the keys count as changed. The
/// reply follows these frames, so the client's next attempt has fewer of them.
const MAX_UNSEEN: usize = 32 << 20;

/// Time between two [`Positions`], in milliseconds, and their maximum number. They cover a client's wait.
const POSITION_INTERVAL: u64 = 100;
const MAX_POSITIONS: usize = 128;

/// Recent end positions of the WAL, newest first. A heartbeat can overtake a request, so the check of that request
/// may need frames that the heartbeat has already confirmed.
#[derive(Default)]
pub(super) struct Positions {
    ends: VecDeque<WalOffset>,
    next: MonotonicTime,
}

impl Positions {
    /// Records the end of the WAL if it has moved, at most once per [`POSITION_INTERVAL`].
    pub(super) fn record(&mut self, end: WalOffset, now: Now) {
        if now.monotonic >= self.next && self.ends.front() != Some(&end) {
            self.next = now.monotonic + POSITION_INTERVAL;
            self.ends.truncate(MAX_POSITIONS - 1);
            self.ends.push_front(end);
        }
    }

    /// Searches the WAL for changes of the watched keys beyond `version`, the asking site's version, and records the
    /// outcome in the task. That site had confirmed the WAL before `known`. If the search is inconclusive, the keys
    /// count as changed.
    pub(super) fn resolve_version_checks(
        &self,
        task: &mut Task,
        version: &Version,
        known: WalOffset,
        cx: &mut Cx<'_>,
    ) {
        // A draft lacks the baselines of the incarnations that are newer than itself.
        let version = &cx
            .source
            .as_deref()
            .unwrap_or(&*cx.store)
            .with_baselines(version);
        let names: Vec<&[u8]> = versioned_keys(task).collect();
        match self
            .back_from(known)
            .find_map(|start| search(&names, version, start, cx))
        {
            Some(SearchResult::Nothing) => finish_version_check(task, cx.store),
            Some(SearchResult::Change | SearchResult::TooMuch) | None => {
                apply_version_check(task, false);
            }
        }
    }

    /// Returns `known` and earlier positions, at distances that double.
    fn back_from(&self, known: WalOffset) -> impl Iterator<Item = WalOffset> {
        let earlier = (1_usize..).zip(self.ends.iter().filter(move |end| **end < known));
        let earlier = earlier
            .filter(|(count, _)| count.is_power_of_two())
            .map(|(_, end)| *end);
        std::iter::once(known)
            .chain(earlier)
            .chain(self.ends.back().copied())
    }
}

/// Returns true if these bytes are a digest of content, and not one of the markers.
pub(super) fn is_digest(bytes: &[u8; 20]) -> bool {
    ![BY_VERSION, ALSO_BY_VERSION, CHANGED].contains(bytes)
}

/// Returns the digest of a watched key, or [`BY_VERSION`] if the key is too large to hash.
pub(crate) fn digest(name: &[u8], store: &mut Store) -> [u8; 20] {
    let is_small = store.lacks_value(name) || quipu_store::is_small(store, name);
    if is_small {
        quipu_store::digest(store, name)
    } else {
        BY_VERSION
    }
}

/// Makes a task watch its small keys by version, too.
pub(super) fn add_versions(task: &mut Task) {
    let Some(watched) = &mut task.watched else {
        return;
    };

    let markers: Vec<_> = watched
        .iter()
        .filter(|(_, digest)| is_digest(digest))
        .map(|(name, _)| (name.clone(), ALSO_BY_VERSION))
        .collect();
    watched.extend(markers);
}

/// Returns the stored names of the keys that a task watches by version.
pub(super) fn versioned_keys(task: &Task) -> impl Iterator<Item = &[u8]> {
    keys_with(task, BY_VERSION).chain(keys_with(task, ALSO_BY_VERSION))
}

fn keys_with(task: &Task, mark: [u8; 20]) -> impl Iterator<Item = &[u8]> {
    task.watched
        .iter()
        .flatten()
        .filter(move |(_, digest)| *digest == mark)
        .map(|(name, _)| &name[..])
}

/// Resolves the by-version markers of a task whose watched keys have no new changes. The task still aborts if a large
/// key has expired, which a digest would have shown.
pub(super) fn finish_version_check(task: &mut Task, store: &Store) {
    let is_unchanged = keys_with(task, BY_VERSION).all(|name| store.has(name));
    apply_version_check(task, is_unchanged);
}

/// Replaces the by-version markers of a task with the result of the check: removes them, or sets them to [`CHANGED`].
pub(super) fn apply_version_check(task: &mut Task, is_unchanged: bool) {
    let Some(watched) = &mut task.watched else {
        return;
    };
    let is_versioned = |digest: &[u8; 20]| [BY_VERSION, ALSO_BY_VERSION].contains(digest);
    if is_unchanged {
        watched.retain(|(_, digest)| !is_versioned(digest));
    } else {
        for (_, digest) in watched {
            if is_versioned(digest) {
                *digest = CHANGED;
            }
        }
    }
}

/// The result of a search for changes.
enum SearchResult {
    Nothing,
    Change,
    /// The frames exceed the limit.
    TooMuch,
}

/// Looks for changes of keys beyond a version. Returns `None` if that depends on the WAL before `start`.
fn search(
    names: &[&[u8]],
    version: &Version,
    start: WalOffset,
    cx: &mut Cx<'_>,
) -> Option<SearchResult> {
    let mut checked = version.clone();
    let mut position = start.max(cx.wal.begin());
    let mut size = 0;

    let mut check = |frame: &Frame| {
        size += frame.bytes.len();
        let number = checked.of(frame.incarnation);
        if size > MAX_UNSEEN {
            return Some(SearchResult::TooMuch);
        }
        if frame.first <= number + 1 {
            checked.raise(frame.incarnation, frame.last);
        }
        (frame.last > number && affects(&frame.bytes, names)).then_some(SearchResult::Change)
    };

    while position < cx.wal.end()
        && let Some(Entry { frame, next, .. }) = cx.wal.read(position)
    {
        position = next;
        if let Some(result) = check(frame) {
            return Some(result);
        }
    }

    // The proposals of an elected home are not in the WAL yet.
    if let Some(result) = draft::open_frames(cx.store).find_map(check) {
        return Some(result);
    }
    checked
        .includes(&cx.store.version())
        .then_some(SearchResult::Nothing)
}
