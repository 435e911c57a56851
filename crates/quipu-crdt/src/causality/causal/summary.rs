//! The hashes from which a [`Version`](crate::Version) is made, and their cache.
//!
//! A large state keeps its summary from the first request for a version on. A change only records its dots there. The next
//! request looks these up in the store, and hashes their blocks again.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;
use core::panic::RefUnwindSafe;

use spin::mutex::SpinMutex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Causal, DotStore};
use crate::{CausalContext, Lattice, ReplicaId};

/// The number of changes in a block.
pub(crate) const BLOCK: u64 = 1024;

/// A state with more live dots than this keeps its summary.
const MAX_UNCACHED_DOTS: u64 = 64;

/// A summary with at most this many stale dots is always updated, and not replaced.
const MAX_STALE_DOTS: u64 = 4096;

/// For each replica, the blocks in which runs of live dots begin, ascending. Each entry is the number of a block and a
/// hash of the runs that begin in it. A *run* is a maximal range of consecutive dots.
pub(crate) type Blocks = BTreeMap<ReplicaId, Vec<(u64, [u8; 8])>>;

/// The live dots of a store, and their hashes.
#[derive(Default)]
pub(crate) struct Summary {
    pub(crate) live: CausalContext,
    /// The live dots that are [metadata](DotStore::metadata_dots).
    pub(crate) metadata: CausalContext,
    pub(crate) blocks: Blocks,
    /// The dots at which the store may differ from this summary.
    stale: CausalContext,
}

/// An optional summary. Nobody waits for its lock: a second reader makes a summary of its own.
#[derive(Default)]
pub(super) struct Cache(SpinMutex<Option<Box<Summary>>>);

impl<S: DotStore> Causal<S> {
    /// Calls `read` with the current summary.
    pub(crate) fn with_summary<R>(&self, read: impl FnOnce(&mut Summary) -> R) -> R {
        let mut slot = self.summary.0.try_lock();
        let cached = slot.as_mut().and_then(|slot| slot.take());
        let cached = cached.filter(|summary| summary.is_worth_updating());
        let is_new = cached.is_none();
        let mut summary = cached.unwrap_or_default();

        let stale = mem::take(&mut summary.stale);
        if is_new {
            summary.replace(
                &self.context,
                &self.store.dots(),
                &self.store.metadata_dots(),
            );
        } else if !stale.is_empty() {
            let part = self.store.part_within(&stale);
            summary.replace(&stale, &part.dots(), &part.metadata_dots());
        }

        let is_kept = !is_new || summary.live.len() > MAX_UNCACHED_DOTS;
        let result = read(&mut summary);
        if is_kept && let Some(slot) = &mut slot {
            **slot = Some(summary);
        }
        result
    }
}

impl Summary {
    /// False if a new summary is cheaper. An update copies the values of the stale dots, and a new summary reads none.
    fn is_worth_updating(&self) -> bool {
        self.stale.len() <= MAX_STALE_DOTS.max(self.live.len() / 32)
    }

    /// Leaves these dots out until the next request.
    pub(crate) fn hide(&mut self, dots: &CausalContext) {
        let none = CausalContext::default();
        self.replace(dots, &none, &none);
        self.stale.join(dots);
    }

    /// Records which of the dots in `changed` are alive, and which are metadata.
    fn replace(&mut self, changed: &CausalContext, live: &CausalContext, metadata: &CausalContext) {
        self.live.remove_all(changed);
        self.live.join(live);
        self.metadata.remove_all(changed);
        self.metadata.join(metadata);

        // A change can also move the end of the run before it, and the start of the run after it.
        let mut whole_blocks = CausalContext::default();
        for (replica, first, last) in changed.ranges() {
            let before = (first - 1).max(1);
            let start = self
                .runs(replica, before, before)
                .next()
                .map_or(first, |(start, _)| start);
            let end = last.saturating_add(1);
            whole_blocks.insert_span((
                replica,
                (start / BLOCK * BLOCK).max(1),
                end / BLOCK * BLOCK + (BLOCK - 1),
            ));
        }

        for (replica, first, last) in whole_blocks.ranges() {
            self.hash_blocks(replica, first, last);
        }
    }

    /// Hashes the runs that begin in `first..=last`, which consists of whole blocks.
    fn hash_blocks(&mut self, replica: ReplicaId, first: u64, last: u64) {
        let mut hashes: Vec<(u64, [u8; 8])> = Vec::new();
        for (start, end) in self
            .runs(replica, first, last)
            .filter(|(start, _)| *start >= first)
        {
            let run = (u128::from(end) << 64 | u128::from(start)).to_le_bytes();
            match hashes.last_mut() {
                Some((block, hash)) if *block == start / BLOCK => {
                    *hash = xxh3_64_with_seed(&run, u64::from_le_bytes(*hash)).to_le_bytes();
                }
                _ => hashes.push((start / BLOCK, xxh3_64_with_seed(&run, 0).to_le_bytes())),
            }
        }

        let row = self.blocks.entry(replica).or_default();
        let from = row.partition_point(|(block, _)| *block < first / BLOCK);
        let to = row.partition_point(|(block, _)| *block <= last / BLOCK);
        row.splice(from..to, hashes);
        if row.is_empty() {
            self.blocks.remove(&replica);
        }
    }

    /// The whole runs of a replica that overlap `first..=last`.
    fn runs(&self, replica: ReplicaId, first: u64, last: u64) -> impl Iterator<Item = (u64, u64)> {
        let row = self.live.seen_of(replica).into_iter();
        row.flat_map(move |runs| runs.overlapping(first, last))
            .map(|(start, end, ())| (start, end))
    }
}

impl Cache {
    #[inline]
    pub(super) fn exists(&mut self) -> bool {
        self.0.get_mut().is_some()
    }

    /// Records that a change may have created or removed these dots.
    #[inline]
    pub(super) fn invalidate(&mut self, dots: &CausalContext) {
        if let Some(summary) = self.0.get_mut() {
            summary.stale.join(dots);
        }
    }
}

impl Clone for Cache {
    /// Returns an empty cache, because most clones are only read or sent.
    fn clone(&self) -> Self {
        Self::default()
    }
}

/// A reader takes the summary out while it changes it, so a panic leaves the cache empty.
impl RefUnwindSafe for Cache {}
