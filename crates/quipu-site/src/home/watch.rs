//! Watched keys of a transaction that runs at the home.
//!
//! A request has a digest of each small key. A digest of a large key would take too long, so the home looks
//! at the changes that the asking site had not seen instead: the frames in transit. The asking site watches
//! the key until the request has ended, and so vouches for it up to the version that it sends.

use std::collections::VecDeque;

use quipu_crdt::{Lattice, VersionVector};
use quipu_store::{Store, affects};

use crate::protocol::{Now, Task};
use crate::replica::{Cx, version_up_to};
use crate::wal::Entry;

/// The first format whose releases know [`BY_VERSION`]. Earlier ones take it for the digest of other content.
const FORMAT_BY_VERSION: u8 = 6;

/// In place of a digest: the key must have no change beyond the version of the request.
const BY_VERSION: [u8; 20] = [0; 20];

/// In place of a digest: the key has changed.
const CHANGED: [u8; 20] = [u8::MAX; 20];

/// Maximum size of the frames that one comparison reads, in bytes. Beyond it, the keys count as changed. The
/// reply follows these frames, so the client's next attempt has fewer of them.
const MAX_UNSEEN: usize = 32 << 20;

/// Time between two [`Positions`], in milliseconds, and their maximum number. They cover a client's wait.
const POSITION_INTERVAL: u64 = 100;
const MAX_POSITIONS: usize = 128;

/// Recent WAL ends, newest first. A heartbeat can overtake a request, which then needs confirmed frames.
#[derive(Default)]
pub(super) struct Positions {
    ends: VecDeque<u64>,
    next: u64,
}

impl Positions {
    pub(super) fn note(&mut self, end: u64, now: Now) {
        if now.steady >= self.next && self.ends.front() != Some(&end) {
            self.next = now.steady + POSITION_INTERVAL;
            self.ends.truncate(MAX_POSITIONS - 1);
            self.ends.push_front(end);
        }
    }

    /// Compares the large keys of a task whose site had `version`, and confirmed the WAL before `known`.
    pub(super) fn check(&self, task: &mut Task, version: &VersionVector, known: u64, cx: &mut Cx<'_>) {
        let names: Vec<&[u8]> = large_keys(task).collect();
        if self.back_from(known).find_map(|start| has_changed(&names, version, start, cx)) == Some(false) {
            check_expiry(task, cx.store);
        } else {
            settle(task, false);
        }
    }

    /// Returns `known` and earlier positions, at distances that double.
    fn back_from(&self, known: u64) -> impl Iterator<Item = u64> {
        let earlier = (1_usize..).zip(self.ends.iter().filter(move |end| **end < known));
        let earlier = earlier.filter(|(count, _)| count.is_power_of_two()).map(|(_, end)| *end);
        std::iter::once(known).chain(earlier).chain(self.ends.back().copied())
    }
}

pub(super) fn is_digest(bytes: &[u8; 20]) -> bool {
    ![BY_VERSION, CHANGED].contains(bytes)
}

/// Returns what a task needs to know about a watched key with this stored name.
pub(crate) fn digest(name: &[u8], store: &mut Store) -> [u8; 20] {
    let is_small =
        store.format() < FORMAT_BY_VERSION || store.lacks_value(name) || quipu_store::is_small(store, name);
    if is_small { quipu_store::digest(store, name) } else { BY_VERSION }
}

/// Returns the stored names of the keys that a task watches by version.
pub(super) fn large_keys(task: &Task) -> impl Iterator<Item = &[u8]> {
    task.watched.iter().flatten().filter(|(_, digest)| *digest == BY_VERSION).map(|(name, _)| &name[..])
}

/// Ends the comparison of large keys that have no new changes. Expiry is the only thing left to look for.
pub(super) fn check_expiry(task: &mut Task, store: &Store) {
    let is_unchanged = large_keys(task).all(|name| store.has(name));
    settle(task, is_unchanged);
}

/// Ends the comparison by version with its result.
pub(super) fn settle(task: &mut Task, is_unchanged: bool) {
    let Some(watched) = &mut task.watched else { return };
    watched.retain(|(_, digest)| !(is_unchanged && *digest == BY_VERSION));
    watched.iter_mut().filter(|(_, digest)| *digest == BY_VERSION).for_each(|(_, digest)| *digest = CHANGED);
}

/// Returns true if a key can have changed beyond a version. `None` if that depends on WAL before `start`.
fn has_changed(names: &[&[u8]], version: &VersionVector, start: u64, cx: &mut Cx<'_>) -> Option<bool> {
    let mut checked = version.clone();
    let mut position = start.max(cx.wal.begin());
    let mut size = 0;
    while position < cx.wal.end()
        && let Some(Entry { frame, next, .. }) = cx.wal.read(position)
    {
        position = next;
        size += frame.bytes.len();
        let number = checked.of(frame.incarnation);
        if size > MAX_UNSEEN || frame.last > number && affects(&frame.bytes, names) {
            return Some(true);
        }
        if frame.first <= number + 1 {
            checked.join(&version_up_to(frame.incarnation, frame.last));
        }
    }
    checked.includes(&cx.store.version()).then_some(false)
}
