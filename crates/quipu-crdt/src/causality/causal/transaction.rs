//! Closures as transactions: their changes become one delta, or are rolled back.
//!
//! *Commit.* The writer records each dot that the closure creates or removes. These dots are the context of the delta,
//! and those that are still alive are its store.
//!
//! *Rollback.* Removed values come back from a *backup*, a copy of the store before the closure. A small store is copied
//! each time. A large one keeps its backup, which then receives the same deltas as the store, so that later transactions
//! cost only their changes.
//!
//! *Why not an undo log.* Every mutator would have to write it, including those of an application's own stores. A backup
//! needs only the methods of [`DotStore`].

use alloc::boxed::Box;
use core::mem;

use super::{DotStore, Writer};
use crate::{CausalContext, Lattice};

/// A store with more live dots than this keeps its backup.
const MAX_COPIED_DOTS: u64 = 32;

/// An optional copy of a store. Between transactions, it equals the store.
pub(crate) struct Backup<S>(Option<Box<S>>);

/// The dots that a closure has removed.
#[derive(Debug, Default)]
pub(super) struct Removals {
    all: CausalContext,
    /// The dots that had not arrived yet, so that their removal has added them to the causal context.
    pub(super) unseen: CausalContext,
}

/// A closure that has run, and whose changes are neither committed nor rolled back.
struct Transaction<'a, S> {
    store: &'a mut S,
    backup: &'a mut S,
    context: &'a mut CausalContext,
    /// The context of the delta.
    dots: CausalContext,
    removals: Removals,
}

/// Restores a store if its closure panics. The closure's dots stay in the causal context, as if they had been removed.
struct RestoreOnPanic<'a, S> {
    store: &'a mut S,
    backup: &'a mut S,
}

impl<S> Drop for RestoreOnPanic<'_, S> {
    fn drop(&mut self) {
        mem::swap(self.store, self.backup);
    }
}

impl<S: DotStore> Backup<S> {
    /// Runs `change` on the store that this backup belongs to, and returns the store of the delta. `change` may offer
    /// that store, which saves looking it up.
    ///
    /// An error rolls back the store, but not the causal context: the closure may have captured a neighbouring store, and
    /// used new dots there.
    pub(crate) fn transact<E>(
        &mut self,
        store: &mut S,
        writer: &mut Writer<'_>,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<Option<S>, E>,
    ) -> Result<S, E> {
        let keeps_backup = self.exists() || store.dots().len() > MAX_COPIED_DOTS;
        let mut backup = self.0.take().unwrap_or_else(|| Box::new(store.clone()));

        let mut removals = Removals::default();
        let mut inner = Writer::new(writer.context, writer.replica);
        inner.removals = Some(&mut removals);

        let guard = RestoreOnPanic {
            store: &mut *store,
            backup: &mut *backup,
        };
        let result = change(guard.store, &mut inner);
        mem::forget(guard);

        let mut transaction = Transaction {
            dots: inner.finish(),
            removals,
            store,
            backup: &mut *backup,
            context: writer.context,
        };
        let (written, result) = match result {
            Ok(offered) => (transaction.commit(offered), Ok(())),
            Err(error) => (transaction.roll_back(), Err(error)),
        };

        writer.others.join(&transaction.dots);
        if let Some(outer) = &mut writer.removals {
            outer.all.join(&transaction.removals.all);
            outer.unseen.join(&transaction.removals.unseen);
        }

        if keeps_backup {
            insert(&mut *backup, writer.context, &written);
            self.0 = Some(backup);
        }
        result.map(|()| written)
    }

    /// Repeats a join of the store: see [`DotStore::join`].
    #[inline]
    pub(crate) fn join(&mut self, ours: &CausalContext, other: &S, theirs: &CausalContext) {
        if let Some(backup) = &mut self.0 {
            backup.join(ours, other, theirs);
        }
    }

    /// Repeats a local change of the store, given its delta. `context` already includes the change.
    #[inline(never)]
    pub(crate) fn follow(&mut self, context: &mut CausalContext, delta: &S, dots: &CausalContext) {
        if let Some(backup) = self.0.as_deref_mut() {
            erase(backup, context, dots);
            insert(backup, context, delta);
        }
    }
}

impl<S> Backup<S> {
    #[inline]
    pub(crate) const fn exists(&self) -> bool {
        self.0.is_some()
    }
}

impl Removals {
    /// Records removed dots. `context` is the causal context before the removal.
    #[inline(never)]
    pub(super) fn record(&mut self, dots: &CausalContext, context: &CausalContext) {
        self.all.join(dots);
        self.unseen.join(&dots.difference(context));
    }
}

impl<S: DotStore> Transaction<'_, S> {
    /// Returns the store of the delta. Afterwards, the backup lacks only that part of the store.
    fn commit(&mut self, offered: Option<S>) -> S {
        let is_complete = |delta: &S| delta.dots() == self.dots.difference(&self.removals.all);
        let delta = match offered.filter(is_complete) {
            Some(delta) => {
                // A mutator of one field can name dots of another. Peers remove these, so the writer must too.
                erase(self.store, self.context, &self.removals.all);
                delta
            }
            None => self.store.part_within(&self.dots),
        };

        erase(self.backup, self.context, &self.dots);
        if self.was_overwritten() {
            let dropped = self.backup.dots().difference(&self.store.dots());
            erase(self.backup, self.context, &dropped);
            self.dots.join(&dropped);
            self.removals.all.join(&dropped);
        }
        delta
    }

    /// Restores the store, and returns the values that have come back. Afterwards, the backup lacks only these.
    fn roll_back(&mut self) -> S {
        let restored = self.backup.part_within(&self.dots);
        erase(self.backup, self.context, &self.dots);
        erase(self.store, self.context, &self.dots);
        if self.was_overwritten() {
            self.store.clone_from(self.backup);
        }
        insert(self.store, self.context, &restored);

        let alive = restored.dots();
        self.dots.remove_all(&alive);
        self.removals.all.remove_all(&alive);
        restored
    }

    /// True if the store may have lost values without the writer, as by `*cart = Cart::new()`. The backup must hold only
    /// dots that the writer has not recorded. An assignment drops a whole field, so one dot of each field detects it.
    fn was_overwritten(&self) -> bool {
        let sample = self.backup.sample_dots();
        self.store.is_empty() || (!sample.is_empty() && self.store.dots_within(&sample) != sample)
    }
}

/// Removes the values under `dots`.
pub(super) fn erase<S: DotStore>(store: &mut S, context: &CausalContext, dots: &CausalContext) {
    if !dots.is_empty() {
        store.join(context, &S::default(), dots);
    }
}

/// Adds values whose dots are in `context`, but not in the store.
pub(super) fn insert<S: DotStore>(store: &mut S, context: &mut CausalContext, values: &S) {
    if values.is_empty() {
        return;
    }

    // A join adds only unseen dots. Taking them out for a moment avoids a copy of the context.
    let dots = values.dots();
    context.remove_all(&dots);
    store.join(context, values, &dots);
    context.join(&dots);
}

impl<S> Default for Backup<S> {
    #[inline]
    fn default() -> Self {
        Self(None)
    }
}

impl<S> Clone for Backup<S> {
    /// Returns no backup. Most clones are only read or sent, and the others make their own.
    fn clone(&self) -> Self {
        Self(None)
    }
}
