//! The journal of a state: the dots that its changes have created or removed.
//!
//! It lets a caller ignore the deltas of the mutators, and still get all changes without comparing the whole state.

use alloc::boxed::Box;
use core::mem;

use super::transaction::{erase, insert};
use super::{Causal, DotStore};
use crate::{CausalContext, Lattice, ReplicaId};

/// An optional set of changed dots. A state has none before the first [`Lattice::take_changes`].
#[derive(Default)]
pub(super) struct Journal(Option<Box<CausalContext>>);

impl<S: DotStore> Causal<S> {
    /// Implements [`Lattice::take_changes`].
    pub(super) fn take_journal(&mut self, earlier: &Self) -> Option<Self> {
        let Some(dots) = &mut self.journal.0 else {
            self.journal.0 = Some(Box::default());
            return self.includes(earlier).then(|| self.difference(earlier));
        };
        let mut dots = mem::take(&mut **dots);

        // An assignment leaves no journal. A swap of two states does, and shows in a sample of their contexts.
        let has_all_of = |replica| self.context.includes_all_of(replica, &earlier.context);
        let changed = dots.rows().map(|(replica, _)| replica);
        if !changed.chain(earlier.context.sample()).all(has_all_of) {
            return None;
        }
        if dots.is_empty() {
            return Some(Self::default());
        }

        // A transaction that panics uses up dots without a delta. They travel with the next change of their replica.
        let rows = CausalContext::of_spans(dots.rows().map(|(replica, _)| (replica, 1, u64::MAX)));
        dots.join(
            &self
                .context
                .intersection(&rows)
                .difference(&earlier.context),
        );
        Some(Self::of(self.store.part_within(&dots), dots).difference(earlier))
    }

    /// Implements [`Lattice::revert_changes`], for changes that have created or removed these dots.
    pub(super) fn revert(&mut self, dots: &CausalContext, earlier: &Self) {
        let restored = earlier.store.part_within(dots);
        self.summary.invalidate(dots);
        self.backup.follow(&mut self.context, &restored, dots);

        erase(&mut self.store, &self.context, dots);
        insert(&mut self.store, &mut self.context, &restored);
        self.context.remove_all(&dots.difference(&earlier.context));
    }

    /// Removes a replica from the context. No journal can express that.
    pub(crate) fn forget_replica(&mut self, replica: ReplicaId) {
        self.context.forget(replica);
        self.journal = Journal::default();
    }
}

impl Journal {
    #[inline]
    pub(super) const fn exists(&self) -> bool {
        self.0.is_some()
    }

    /// Records that a change may have created or removed these dots.
    #[inline]
    pub(super) fn record(&mut self, dots: &CausalContext) {
        if let Some(journal) = &mut self.0 {
            journal.join(dots);
        }
    }
}

impl Clone for Journal {
    /// Returns no journal, so that a state which is overwritten by a clone is compared as a whole.
    fn clone(&self) -> Self {
        Self(None)
    }
}
