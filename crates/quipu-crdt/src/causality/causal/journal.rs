//! The journal of a state: the dots that its changes have created or removed.
//!
//! It lets a caller ignore the deltas of the mutators, and still get all changes without comparing the whole state.

use alloc::boxed::Box;

use super::{Causal, DotStore};
use crate::{CausalContext, Lattice};

/// An optional set of changed dots. A state has none before the first [`Lattice::take_changes`].
#[derive(Default)]
pub(super) struct Journal(Option<Box<CausalContext>>);

impl<S: DotStore> Causal<S> {
    /// Implements [`Lattice::take_changes`].
    pub(super) fn take_journal(&mut self, earlier: &Self) -> Option<Self> {
        let is_unchanged = self.journal.0.as_ref().is_some_and(|dots| dots.is_empty());
        if is_unchanged && self.context == earlier.context {
            return Some(Self::default());
        }

        let Some(mut dots) = self.journal.0.replace(Box::default()) else {
            return self.includes(earlier).then(|| self.difference(earlier));
        };
        if !self.context.includes(&earlier.context) {
            return None;
        }

        // A transaction that panics uses up dots without a delta.
        dots.join(&self.context.difference(&earlier.context));
        Some(Self::of(self.store.part_within(&dots), *dots).difference(earlier))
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
