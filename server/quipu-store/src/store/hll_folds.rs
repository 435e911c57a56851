//! The background search for [HLLs](crate::types::hll) whose additions can be folded.
//!
//! The hash of a key selects the member that folds it. Concurrent folds are correct too, but waste traffic.

use quipu_crdt::NodeName;
use serde_bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::Store;
use crate::causal::{Dot, Version};
use crate::database::RESERVED;
use crate::types::hll::HllChange;
use crate::types::raft_group::ELECTED;
use crate::types::{AnyChange, Change, Hll, Part};

/// The work of one pass, in bytes of examined HLLs. Visiting a key and folding it count as these many more bytes.
const MAX_WORK: usize = 1 << 20;
const WORK_OF_VISIT: usize = 256;
const WORK_OF_FOLD: usize = 4096;

/// The size of folds after which a site waits until all members have them, in bytes.
const MAX_UNACKNOWLEDGED: usize = 4 << 20;

/// The progress of the search.
#[derive(Default)]
pub(super) struct HllSweep {
    /// The cell at which the next pass begins.
    next: u32,
    /// The change number of this site's latest fold, and the size of its folds since all members last had them all.
    latest: u64,
    unacknowledged: usize,
    /// A change of this site in format 9. A member that has it adds to no share of an earlier format any more.
    barrier: Option<Dot>,
}

impl Store {
    /// Folds the stable additions of some HLLs. `others` are the other members. `known_by_all` must be causally stable:
    /// every member has these changes, and this store has every change that the members had at that point.
    pub fn fold_hlls(&mut self, others: &[NodeName], known_by_all: &Version) {
        if known_by_all.of(self.id()) >= self.hll_sweep.latest {
            self.hll_sweep.unacknowledged = 0;
        }

        let me = self.id().node;
        let place = others.iter().filter(|other| **other < me).count() as u64;
        let is_own = |key: &[u8]| xxh3_64(key) % (others.len() as u64 + 1) == place;
        let may_return = self.former_members_may_return(others);
        let is_present =
            |site| !may_return || site == me || site == ELECTED.into() || others.contains(&site);

        let ids = self.history.ids().iter();
        let stable: Vec<u64> = ids.map(|id| known_by_all.of(*id)).collect();
        let is_stable = |dot: Dot| dot.number() <= stable[usize::from(dot.incarnation())];

        let mut work = 0;
        while work < MAX_WORK && self.hll_sweep.unacknowledged < MAX_UNACKNOWLEDGED {
            let Some(cell) = self.keys.next_unfolded_hll(self.hll_sweep.next) else {
                self.hll_sweep.next = 0;
                return;
            };
            self.hll_sweep.next = cell + 1;

            work += WORK_OF_VISIT;
            if self.keys.at(cell).is_some_and(|(key, _)| is_own(key)) {
                work += self.fold_hll(cell, &is_stable, &is_present).unwrap_or(0);
            }
        }
    }

    /// Folds the HLL at a cell if that is due, and returns the work unless it was negligible. `is_present` is false for
    /// a forgotten site that may return.
    fn fold_hll(
        &mut self,
        cell: u32,
        is_stable: &dyn Fn(Dot) -> bool,
        is_present: &dyn Fn(NodeName) -> bool,
    ) -> Option<usize> {
        let (key, content) = self.keys.at(cell)?;
        let hll = content
            .part::<Hll>()
            .filter(|_| content.expiry() > self.now)?;

        // A share grows in place, so it must be complete.
        if hll.share_ends().next().is_some() {
            let Some(barrier) = self.hll_sweep.barrier else {
                let no_change = Change::DropOwn {
                    key: Bytes::new(RESERVED),
                };
                self.hll_sweep.barrier = Some(self.append(&no_change));
                return None;
            };
            let mut authors = hll
                .share_ends()
                .map(|dot| self.history.id(dot.incarnation()).node);
            if !is_stable(barrier) || !authors.all(is_present) {
                return None;
            }
        }

        let work = hll.memory(0);
        let Some(stable) = hll.stable_part(is_stable).filter(Hll::needs_fold) else {
            return Some(work);
        };
        let (key, fold) = (key.to_vec(), stable.to_fold(&self.history));

        self.hll_sweep.unacknowledged += fold.size();
        self.change_silently(&Change::Part {
            key: Bytes::new(&key),
            change: AnyChange::Hll(HllChange::Fold(fold)),
        });
        self.hll_sweep.latest = self.last_number();
        Some(work + WORK_OF_FOLD)
    }
}
