//! Watched keys of a transaction that runs at the home.
//!
//! A request has a digest of each small key. A digest of a large key would take too long, so the home looks at the changes that the
//! asking site had not seen instead: the frames in transit. The asking site watches the key until the request has ended, and so
//! vouches for it up to the version that it sends.

use std::collections::VecDeque;
use std::num::NonZeroU64;

use quipu_crdt::{Dot, Lattice, VersionVector};
use quipu_store::Store;

use super::Request;
use crate::Site;
use crate::home::executor::Task;
use crate::site::Now;
use crate::wal::{Entry, Wal};

/// The first format whose releases know [`BY_VERSION`]. Earlier ones take it for the digest of other content.
const FORMAT_BY_VERSION: u8 = 6;

/// In place of a digest: the key must have no change beyond the version of the request.
const BY_VERSION: [u8; 20] = [0; 20];

/// In place of a digest: the key has changed.
const CHANGED: [u8; 20] = [u8::MAX; 20];

/// Maximum size of the frames that one comparison reads, in bytes. Beyond it, the keys count as changed. The reply follows these
/// frames, so the client's next attempt has fewer of them.
const MAX_UNSEEN: usize = 32 << 20;

/// Time between two [`Positions`], in milliseconds, and their maximum number. They cover the time for which a client waits.
const POSITION_INTERVAL: u64 = 100;
const MAX_POSITIONS: usize = 128;

/// Recent ends of the WAL, newest first. A heartbeat can overtake a request, which then needs frames that its site has confirmed.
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

    /// Returns `known` and earlier positions, at distances that double.
    fn back_from(&self, known: u64) -> impl Iterator<Item = u64> {
        let earlier = (1_usize..).zip(self.ends.iter().filter(move |end| **end < known));
        let earlier = earlier.filter(|(count, _)| count.is_power_of_two()).map(|(_, end)| *end);
        std::iter::once(known).chain(earlier).chain(self.ends.back().copied())
    }
}

/// Returns true if these bytes are a digest of content.
pub(crate) fn is_digest(bytes: &[u8; 20]) -> bool {
    ![BY_VERSION, CHANGED].contains(bytes)
}

impl Task {
    pub(super) fn watches_by_version(&self) -> bool {
        self.large_keys().next().is_some()
    }

    /// Returns the stored names of the keys that are watched by version.
    fn large_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.watched.iter().flatten().filter(|(_, digest)| *digest == BY_VERSION).map(|(name, _)| &name[..])
    }

    /// Ends the comparison by version with its result.
    fn settle_watches(&mut self, is_unchanged: bool) {
        self.watched.iter_mut().for_each(|watched| {
            watched.retain_mut(|(_, digest)| {
                let is_large = *digest == BY_VERSION;
                if is_large {
                    *digest = CHANGED;
                }
                !(is_large && is_unchanged)
            });
        });
    }
}

impl Site {
    /// Returns what a [task](Task::watched) needs to know about a watched key with this stored name.
    pub fn watch_digest(&mut self, name: &[u8]) -> [u8; 20] {
        let store = &mut self.store;
        if store.format() < FORMAT_BY_VERSION || store.lacks_value(name) || store.is_small(name) {
            store.digest(name)
        } else {
            BY_VERSION
        }
    }

    /// Begins to watch the large keys of a task, and returns the numbers of their changes.
    pub(super) fn begin_watches(&mut self, task: &Task) -> Vec<u64> {
        task.large_keys().map(|name| self.store.watch(name)).collect()
    }

    pub(super) fn end_watches(&mut self, task: &Task) {
        task.large_keys().for_each(|name| self.store.unwatch(name));
    }

    /// Returns the task of a request for this site's present version.
    pub(super) fn current_task(&self, request: &Request) -> Task {
        let mut task = request.task.clone();
        if !task.large_keys().map(|name| self.store.changes_of(name)).eq(request.changes.iter().copied()) {
            task.settle_watches(false);
        }
        task
    }

    /// Compares the large keys of this site's [current task](Site::current_task). Expiry is the only thing left to look for.
    pub(super) fn check_own_watches(&self, task: &mut Task) {
        let is_unchanged = task.large_keys().all(|name| self.store.has(name));
        task.settle_watches(is_unchanged);
    }

    /// Compares the large keys of another site's task. That site had `version`, and has confirmed the WAL before `known`.
    pub(super) fn check_watches(
        &self,
        task: &mut Task,
        version: &VersionVector,
        known: u64,
        wal: &mut impl Wal,
    ) {
        let names: Vec<&[u8]> = task.large_keys().collect();
        let mut starts = self.requests.positions.back_from(known);
        if starts.find_map(|start| self.has_changed(&names, version, start, wal)) == Some(false) {
            self.check_own_watches(task);
        } else {
            task.settle_watches(false);
        }
    }

    /// Returns true if a key may have changed beyond a version. Returns `None` if that depends on the WAL before `start`.
    fn has_changed(
        &self,
        names: &[&[u8]],
        version: &VersionVector,
        start: u64,
        wal: &mut impl Wal,
    ) -> Option<bool> {
        let (mut checked, mut position, mut size) = (version.clone(), start.max(wal.begin()), 0);
        while position < wal.end()
            && let Some(Entry { frame, next, .. }) = wal.read(position)
        {
            (position, size) = (next, size + frame.bytes.len());
            let number = checked.of(frame.incarnation);
            if size > MAX_UNSEEN || frame.last > number && Store::affects(&frame.bytes, names) {
                return Some(true);
            }
            if let Some(last) = NonZeroU64::new(frame.last).filter(|_| frame.first <= number + 1) {
                checked.join(&VersionVector::up_to(Dot::new(frame.incarnation, last)));
            }
        }
        checked.includes(&self.store.version()).then_some(false)
    }
}
