//! The state of all causal types, and the writer that changes it.
//!
//! A *causal* type stores each value under the [`Dot`] of the change that wrote it. A dot is *live*, or *alive*, while
//! its value is in the store. It is *seen* once it is in the causal context, and stays seen after its removal.
//!
//! *Source:* Almeida, Shoker and Baquero, *Delta State Replicated Data Types*, 2018; Bieniusa et al., *An
//! optimized conflict-free replicated set*, 2012.

mod journal;
pub(crate) mod summary;
mod transaction;

use core::convert::Infallible;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::num::NonZeroU64;
use core::ops::Deref;

pub(crate) use transaction::Backup;
use transaction::Removals;

use crate::{CausalContext, Dot, Lattice, NodeName, Overflow, ReplicaId};

/// The live values of a causal type, with their dots.
///
/// Put a dot store into a [`Causal`] to make it a state, or into an [`OrMap`](crate::OrMap) as its values.
/// Tuples and the structs of [`dot_store!`](crate::dot_store) combine dot stores, and [`Nested`](crate::Nested) makes
/// one of any state.
/// [`DotFun`](crate::DotFun) helps to make a store of your own.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a dot store: it cannot be in a `Causal`, nor a value in an `OrMap`",
    label = "this needs a dot store",
    note = "dot stores are `ResettableCounter`, `OrSet`, `RwSet`, `MvRegister`, `EwFlag`, `DwFlag`, `OrMap`, `Cart`, `Document`, and \
            tuples of them",
    note = "define a struct of dot stores with `dot_store!`; wrap any other state, such as a `Text` or a struct of `lattice!`, in `Nested`",
    note = "for a counter use `ResettableCounter` instead of `PnCounter` and `GCounter`, for a set `OrSet` instead of `GSet`, for a \
            register `MvRegister` instead of `LwwRegister`"
)]
pub trait DotStore: Clone + Default + PartialEq {
    /// Joins `other` into this store. `ours` and `theirs` are the causal contexts of the two stores before
    /// the join.
    ///
    /// Keeps dots that are alive in both stores, and dots that are alive in one and were never seen by the
    /// other.
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext);

    /// True if nothing is alive.
    fn is_empty(&self) -> bool;

    /// Calls `visit` once for each live dot, in any order.
    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot));

    /// All live dots. Types that store runs of dots override this method to insert whole runs.
    fn dots(&self) -> CausalContext {
        let mut dots = CausalContext::default();
        self.for_each_dot(&mut |dot| dots.insert(dot));
        dots
    }

    /// The live dots that are in `context`.
    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        let mut within = CausalContext::default();
        self.for_each_dot(&mut |dot| {
            if context.contains(dot) {
                within.insert(dot);
            }
        });
        within
    }

    /// The part whose dots are not in `context`.
    fn unknown_to(&self, context: &CausalContext) -> Self;

    /// The part whose dots are in `context`. [`Causal::transact`] reads its delta with this method.
    ///
    /// The default visits all dots. A store that can be large should override it, and [`DotStore::dots_within`].
    fn part_within(&self, context: &CausalContext) -> Self {
        self.unknown_to(&self.dots().difference(context))
    }

    /// One live dot of each field that a closure could overwrite by an assignment.
    #[doc(hidden)]
    fn sample_dots(&self) -> CausalContext {
        CausalContext::default()
    }

    /// False if the store is empty or holds only metadata. A map then hides its key.
    #[doc(hidden)]
    fn shows_value(&self) -> bool {
        !self.is_empty()
    }

    /// The dots that [`Causal::delete`] removes from this value of a map. `None` stands for all.
    #[doc(hidden)]
    fn deletable_dots(&self) -> Option<CausalContext> {
        None
    }

    /// The live dots that hold no value, and that [`Causal::retire`] may drop.
    #[doc(hidden)]
    fn metadata_dots(&self) -> CausalContext {
        CausalContext::default()
    }

    /// The dots that [`Lattice::defend_defaults`] removes. `seen` is the causal context of this store.
    #[doc(hidden)]
    fn overruled_dots(&self, _seen: &CausalContext, _changes: &Self) -> Option<CausalContext> {
        None
    }
}

/// Changes a dot store. It numbers new changes and records removed ones for the delta.
#[derive(Debug)]
pub struct Writer<'a> {
    context: &'a mut CausalContext,
    replica: ReplicaId,
    /// The first and last counter of a range of the writer's own dots in the delta's context; `(0, 0)` if there is
    /// none. Most deltas need no other dots.
    own: (u64, u64),
    /// The dots of the delta's context outside that range.
    others: CausalContext,
    /// The removed dots. Only transactions need them apart from the new ones.
    removals: Option<&'a mut Removals>,
}

impl<'a> Writer<'a> {
    /// Creates a writer for `replica`, which must be the caller's own id. `context` belongs to the state to
    /// be changed.
    #[inline]
    pub fn new(context: &'a mut CausalContext, replica: ReplicaId) -> Self {
        Self {
            context,
            replica,
            own: (0, 0),
            others: CausalContext::default(),
            removals: None,
        }
    }

    /// The replica that makes the change.
    pub const fn replica(&self) -> ReplicaId {
        self.replica
    }

    /// Creates a new dot, which counts as seen from now on.
    ///
    /// # Errors
    /// [`Overflow`] if the replica has made 2^64 - 1 changes. A mutator creates its dots before it changes
    /// anything.
    #[expect(
        clippy::inline_always,
        reason = "passing a dot or context in memory costs more than the rest of the function"
    )]
    #[inline(always)]
    pub fn dot(&mut self) -> Result<Dot, Overflow> {
        let counter = self.context.next_counter(self.replica)?;
        let dot = Dot::new(self.replica, counter);
        self.record(dot);
        Ok(dot)
    }

    /// The dot that the next call of [`Writer::dot`] will return, for changes that must know it in advance.
    ///
    /// # Errors
    /// As for [`Writer::dot`].
    pub fn next_dot(&self) -> Result<Dot, Overflow> {
        let counter = NonZeroU64::MIN
            .checked_add(self.context.largest(self.replica))
            .ok_or(Overflow)?;
        Ok(Dot::new(self.replica, counter))
    }

    /// Records that the change removes a dot. The dot counts as seen from now on, even if it has not arrived
    /// here yet.
    #[expect(
        clippy::inline_always,
        reason = "passing a dot or context in memory costs more than the rest of the function"
    )]
    #[inline(always)]
    pub fn forget(&mut self, dot: Dot) {
        if let Some(removals) = &mut self.removals {
            removals.record(&CausalContext::of(dot), self.context);
        }
        if !self.context.contains(dot) {
            self.context.insert(dot);
        }
        self.record(dot);
    }

    /// Adds a dot to the context of the delta. It extends the range `own` if it can.
    #[expect(
        clippy::inline_always,
        reason = "passing a dot or context in memory costs more than the rest of the function"
    )]
    #[inline(always)]
    fn record(&mut self, dot: Dot) {
        let number = dot.counter.get();
        match self.own {
            _ if dot.replica != self.replica => {
                self.record_other(
                    dot.replica.node.word(),
                    dot.replica.incarnation,
                    dot.counter,
                );
            }
            (_, 0) => self.own = (number, number),
            (first, last) if last == number - 1 => self.own = (first, number),
            (first, last) if first - 1 == number => self.own = (number, last),
            _ => self.record_other(
                dot.replica.node.word(),
                dot.replica.incarnation,
                dot.counter,
            ),
        }
    }

    /// Adds a dot to `others`. The id is passed in registers, as in `CausalContext::search`.
    #[inline(never)]
    fn record_other(&mut self, name: u128, incarnation: u64, counter: NonZeroU64) {
        self.others.insert(Dot::new(
            ReplicaId::new(NodeName::from_word(name), incarnation),
            counter,
        ));
    }

    /// Records that the change removes all these dots: see [`Writer::forget`].
    pub fn forget_all(&mut self, dots: &CausalContext) {
        if let Some(removals) = &mut self.removals {
            removals.record(dots, self.context);
        }
        self.context.join(dots);
        self.others.join(dots);
    }

    /// Records that the delta repeats the value under a live dot.
    pub(crate) fn resend(&mut self, dot: Dot) {
        self.others.insert(dot);
    }

    /// The causal context of the state.
    pub(crate) const fn context_mut(&mut self) -> &mut CausalContext {
        self.context
    }

    /// Checks that `changes` more dots can be created, without creating any. Call it before a change that needs several
    /// and must not fail half-way.
    ///
    /// # Errors
    /// [`Overflow`] if the replica would exceed 2^64 - 1 changes.
    pub fn reserve(&self, changes: u64) -> Result<(), Overflow> {
        self.context
            .largest(self.replica)
            .checked_add(changes)
            .map(|_| ())
            .ok_or(Overflow)
    }

    /// Runs a part of the change, such as the change of one nested value. Returns its result, and the dots
    /// that it created and removed.
    pub fn part<R>(&mut self, change: impl FnOnce(&mut Writer<'_>) -> R) -> (R, CausalContext) {
        let mut part = Writer::new(self.context, self.replica);
        part.removals = self.removals.as_deref_mut();
        let result = change(&mut part);
        let dots = part.finish();
        self.others.join(&dots);
        (result, dots)
    }

    /// Returns the context of the delta: the dots created and removed so far.
    #[inline]
    pub fn finish(mut self) -> CausalContext {
        self.take_context()
    }

    /// Like [`Writer::finish`], but does not move the writer. The writer must not be used afterwards.
    #[expect(
        clippy::inline_always,
        reason = "passing a dot or context in memory costs more than the rest of the function"
    )]
    #[inline(always)]
    fn take_context(&mut self) -> CausalContext {
        if self.others.is_empty() {
            CausalContext::span(self.replica, self.own.0, self.own.1)
        } else {
            self.add_own_range();
            core::mem::take(&mut self.others)
        }
    }

    /// Adds the range of own dots to `others`.
    #[inline(never)]
    fn add_own_range(&mut self) {
        let own = CausalContext::span(self.replica, self.own.0, self.own.1);
        self.others.join(&own);
    }
}

/// The state of a causal type: a dot store, and the changes that were seen. Its deltas have the same type.
///
/// The store holds the live values, each under the [`Dot`] of the change that made it. The [`CausalContext`]
/// holds the dots of all changes that were seen. A dot that was seen and is not alive was removed, so
/// removals leave no tombstones.
///
/// A `Causal` can be read like its store. Each type has its own mutators, which return the delta:
///
/// ```
/// use quipu_crdt::{Causal, Lattice, OrSet, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice: Causal<OrSet<&str>> = Causal::default();
/// let added = at_alice.add(alice, "milk")?;
/// let mut at_bob = added.clone();
///
/// let removed = at_alice.remove(alice, &"milk");
/// let added_again = at_bob.add(bob, "milk")?;
/// at_alice.join(&added_again);
/// at_bob.join(&removed);
/// assert!(at_alice.contains(&"milk"));
/// assert_eq!(at_alice, at_bob);
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// Each state has an alias, such as [`OrSetState`](crate::OrSetState). Its mutators take a [`ReplicaId`]. The store has
/// the same mutators with a [`Writer`], which are needed only for the values of a map, and in [`Causal::transact`].
///
/// # Concurrent changes
/// A join looks at each dot:
///
/// | here | there | joined |
/// |---|---|---|
/// | alive | alive | alive |
/// | alive | never seen | alive |
/// | alive | seen, not alive | removed |
///
/// So a removal affects only what its author had seen. In the example, Alice removes the dot alice:1. Bob's
/// `milk` has the new dot bob:1 and stays.
///
/// # Missing deltas
/// Deltas may arrive in any order, more than once, or never. While one is missing, values that it removed may
/// still be visible.
///
/// # Synchronising
/// There are three ways, which can be mixed freely:
/// - Send each delta. Its context holds the changes that it makes and removes, and no others.
/// - Send [`Causal::version`]. The peer replies with [`Causal::since`], which holds everything that is
///   missing.
/// - Send the whole state.
///
/// # Cost
/// There is one context for the whole store, however deeply it is nested. A map with a million sets has one
/// entry for each replica, not a million.
#[derive(Clone, Default)]
// No bound: structs with a field `Causal<S>` then need none either.
pub struct Causal<S> {
    pub(crate) store: S,
    pub(crate) context: CausalContext,
    /// Every change of `store` must reach the backup, the summary and the journal too.
    backup: Backup<S>,
    summary: summary::Cache,
    journal: journal::Journal,
}

impl<S> Causal<S> {
    /// Creates an empty state.
    // The bound is on the method, so that the compiler explains a type that is not a dot store.
    pub fn new() -> Self
    where
        S: DotStore,
    {
        Self::default()
    }

    /// Creates a state from a store, and a context that has all of its dots.
    #[inline]
    pub(crate) fn of(store: S, context: CausalContext) -> Self {
        Self {
            store,
            context,
            backup: Backup::default(),
            summary: summary::Cache::default(),
            journal: journal::Journal::default(),
        }
    }
}

impl<S: DotStore> Causal<S> {
    /// Creates the state that has these live values and has seen these changes.
    ///
    /// ```
    /// use quipu_crdt::{Causal, CausalContext, OrSet, UnseenDot, fresh_replica_id};
    ///
    /// let alice = fresh_replica_id!("alice");
    /// let mut set: Causal<OrSet<&str>> = Causal::default();
    /// set.add(alice, "milk")?;
    /// assert_eq!(Causal::from_parts(set.store().clone(), set.context().clone())?, set);
    /// assert!(Causal::from_parts(set.store().clone(), CausalContext::default()).is_err());
    /// # Ok::<(), Box<dyn core::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`UnseenDot`] if a live dot is not in the context. No replica has such a state.
    pub fn from_parts(store: S, context: CausalContext) -> Result<Self, UnseenDot> {
        let unseen = store.unknown_to(&context).dots().dots().next();
        match unseen {
            Some(dot) => Err(UnseenDot(dot)),
            None => Ok(Self::of(store, context)),
        }
    }

    /// Makes any number of changes in the name of `replica`, which must be the caller's own id, and returns one delta
    /// with all of them.
    ///
    /// `change` calls the store's mutators with the writer. It can ignore their deltas, and its `Ok` value is dropped.
    /// It must not move or copy one store into another, because values belong to the place where they were written.
    ///
    /// ```
    /// use quipu_crdt::{CartError, CartState, fresh_replica_id};
    ///
    /// let phone = fresh_replica_id!("phone");
    /// let mut cart = CartState::new();
    /// let delta = cart.transact(phone, |cart, writer| {
    ///     for product in ["tea", "milk"] {
    ///         cart.add(writer, product, 1)?;
    ///     }
    ///     Ok::<_, CartError>(())
    /// })?;
    /// assert_eq!(delta, cart);
    ///
    /// let failed = cart.transact(phone, |cart, writer| {
    ///     cart.remove(writer, "tea");
    ///     cart.set_note(writer, "coffee", "ground".into())
    /// });
    /// assert_eq!((failed, cart.quantity("tea")), (Err(CartError::NotInCart), 1));
    /// # Ok::<(), CartError>(())
    /// ```
    ///
    /// # Errors
    /// Those of `change`. All of its changes are then rolled back, as they are after a panic.
    ///
    /// # Cost
    /// The rollback needs a copy of the store. A store with up to 32 live dots is copied each time. A larger one is copied
    /// once, and later calls cost only their changes. It keeps the copy, which doubles its memory and the time of its
    /// joins. For one key of a map, use [`Causal::modify`], which copies only that value.
    pub fn transact<R, E>(
        &mut self,
        replica: ReplicaId,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<R, E>,
    ) -> Result<Self, E> {
        self.run_transaction(replica, |store, writer| change(store, writer).map(|_| None))
    }

    /// Like [`Causal::transact`], for a closure that returns a delta's store, as mutators do. The result has all changes
    /// of the closure, even if that store lacks some.
    ///
    /// # Errors
    /// Those of `change`. All of its changes are then rolled back.
    pub fn change<E>(
        &mut self,
        replica: ReplicaId,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<S, E>,
    ) -> Result<Self, E> {
        self.run_transaction(replica, |store, writer| change(store, writer).map(Some))
    }

    /// Runs a transaction on the whole store: see [`Backup::transact`].
    fn run_transaction<E>(
        &mut self,
        replica: ReplicaId,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<Option<S>, E>,
    ) -> Result<Self, E> {
        let mut backup = core::mem::take(&mut self.backup);
        let delta = self.change_restoring_context(replica, |store, writer| {
            backup.transact(store, writer, change)
        });
        self.backup = backup;
        delta
    }

    /// Runs a change that rolls back the store if it fails, and then rolls back the context too. Dots that were seen but
    /// never sent would leave a gap at every peer.
    pub(crate) fn change_restoring_context<E>(
        &mut self,
        replica: ReplicaId,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<S, E>,
    ) -> Result<Self, E> {
        let largest = self.context.largest(replica);
        let mut removals = Removals::default();
        let (store, mut writer) = self.begin(replica);
        writer.removals = Some(&mut removals);
        let result = change(store, &mut writer).map(|delta| Self::end(&mut writer, delta));

        if let Ok(delta) = &result {
            self.update_caches(delta);
        } else {
            let created = largest
                .checked_add(1)
                .map(|first| (replica, first, u64::MAX));
            self.context.remove_all(&CausalContext::of_spans(created));
            self.context.remove_all(&removals.unseen);
        }
        result
    }

    /// Runs one mutator without a transaction. It must return its whole delta, and change nothing if it fails.
    #[doc(hidden)]
    #[inline]
    pub fn change_unchecked<E>(
        &mut self,
        replica: ReplicaId,
        mutator: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<S, E>,
    ) -> Result<Self, E> {
        let (store, mut writer) = self.begin(replica);
        let delta = mutator(store, &mut writer)?;
        let delta = Self::end(&mut writer, delta);
        self.update_caches(&delta);
        Ok(delta)
    }

    /// Like [`Causal::change_unchecked`], for removals, which cannot fail.
    #[inline]
    pub(crate) fn remove_unchecked(
        &mut self,
        replica: ReplicaId,
        mutator: impl FnOnce(&mut S, &mut Writer<'_>) -> S,
    ) -> Self {
        let Ok(delta) = self.change_unchecked(replica, |store, writer| {
            Ok::<_, Infallible>(mutator(store, writer))
        });
        delta
    }

    /// The slow path of mutators that use [`Causal::begin`].
    #[cold]
    #[inline(never)]
    pub(crate) fn change_with_caches<E>(
        &mut self,
        replica: ReplicaId,
        mutator: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<S, E>,
    ) -> Result<Self, E> {
        self.change_unchecked(replica, mutator)
    }

    /// True if there is a backup, a summary or a journal, which later changes must update.
    #[inline]
    pub(crate) fn has_caches(&mut self) -> bool {
        self.backup.exists() || self.summary.exists() || self.journal.exists()
    }

    /// Repeats a local change in the backup, the summary and the journal.
    #[inline]
    fn update_caches(&mut self, delta: &Self) {
        self.summary.invalidate(&delta.context);
        self.journal.record(&delta.context);
        if self.backup.exists() {
            self.backup
                .follow(&mut self.context, &delta.store, &delta.context);
        }
    }

    /// Begins a change: returns the store and a writer. [`Causal::end`] ends it. Neither updates the caches.
    /// Mutators that must be inlined use `begin` and `end`, because closures are not always inlined.
    #[inline]
    pub(crate) fn begin(&mut self, replica: ReplicaId) -> (&mut S, Writer<'_>) {
        (&mut self.store, Writer::new(&mut self.context, replica))
    }

    /// Returns the delta: see [`Causal::begin`].
    #[expect(
        clippy::inline_always,
        reason = "when inlined, a delta that the caller ignores is never built, and others are not moved"
    )]
    #[inline(always)]
    pub(crate) fn end(writer: &mut Writer<'_>, store: S) -> Self {
        Self::of(store, writer.take_context())
    }

    /// Like [`Causal::change`], for local changes that cannot fail.
    #[inline]
    pub fn change_infallible(
        &mut self,
        replica: ReplicaId,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> S,
    ) -> Self {
        let Ok(delta) = self.change(replica, |store, writer| {
            Ok::<_, Infallible>(change(store, writer))
        });
        delta
    }

    /// The dots of all changes seen.
    pub const fn context(&self) -> &CausalContext {
        &self.context
    }

    /// The live values.
    pub const fn store(&self) -> &S {
        &self.store
    }
}

impl<S> Deref for Causal<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.store
    }
}

impl<S: DotStore> Lattice for Causal<S> {
    fn join(&mut self, other: &Self) {
        self.summary.invalidate(&other.context);
        self.journal.record(&other.context);
        self.backup
            .join(&self.context, &other.store, &other.context);
        self.store.join(&self.context, &other.store, &other.context);
        self.context.join(&other.context);
    }

    /// True if all changes that `other` has seen were seen here, and nothing is alive here that `other` has
    /// removed.
    fn includes(&self, other: &Self) -> bool {
        self.context.includes(&other.context) && {
            let alive_here = self.store.dots_within(&other.context);
            other.store.dots_within(&alive_here) == alive_here
        }
    }

    /// The changes that a peer in the state `known` has not seen, and the removals of what it still holds.
    ///
    /// This needs the peer's whole state. If only its version is available, use [`Causal::since`].
    fn difference(&self, known: &Self) -> Self {
        let alive_there = known.store.dots_within(&self.context);
        let gone_here = alive_there.difference(&self.store.dots_within(&alive_there));
        let context = self.context.difference(&known.context).joined(&gone_here);
        Self::of(self.store.unknown_to(&known.context), context)
    }

    fn is_bottom(&self) -> bool {
        self.context.is_bottom()
    }

    fn take_changes(&mut self, earlier: &Self) -> Option<Self> {
        self.take_journal(earlier)
    }

    fn revert_changes(&mut self, changes: &Self, earlier: &Self) {
        self.revert(&changes.context, earlier);
    }

    fn defend_defaults(&self, changes: &Self) -> Option<Self> {
        let dots = self.store.overruled_dots(&self.context, &changes.store)?;
        Some(Self::of(S::default(), dots))
    }

    fn take_piece(&self, additions: &mut Self, budget: &mut usize) -> Self {
        let dots = additions.context.take_first(budget);
        self.store.part_within(&dots).into()
    }
}

impl<S: PartialEq> PartialEq for Causal<S> {
    fn eq(&self, other: &Self) -> bool {
        self.context == other.context && self.store == other.store
    }
}

impl<S: Eq> Eq for Causal<S> {}

impl<S: Hash> Hash for Causal<S> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.context.hash(state);
        self.store.hash(state);
    }
}

impl<S: fmt::Debug> fmt::Debug for Causal<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} seen {:?}", self.store, self.context)
    }
}

impl<S: DotStore> From<S> for Causal<S> {
    /// Creates the state that has seen the live changes of the store, and no others.
    ///
    /// Do not make a peer's causal context alone into a state. Such a state would claim that the peer has
    /// removed everything, and its [`difference`](Lattice::difference) would lack all removals. Send a
    /// [`Version`](crate::Version) instead.
    fn from(store: S) -> Self {
        let context = store.dots();
        Self::of(store, context)
    }
}

/// A dot is alive, but not in the causal context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnseenDot(pub Dot);

impl fmt::Display for UnseenDot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} is alive and not in the causal context: no replica has such a state",
            self.0
        )
    }
}

impl core::error::Error for UnseenDot {}

#[cfg(feature = "serde")]
mod wire {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Causal, DotStore};
    use crate::CausalContext;

    #[derive(Serialize)]
    #[serde(rename = "Causal")]
    struct Parts<'a, S> {
        seen: &'a CausalContext,
        alive: &'a S,
    }

    #[derive(Deserialize)]
    #[serde(rename = "Causal", deny_unknown_fields)]
    struct OwnedParts<S> {
        seen: CausalContext,
        alive: S,
    }

    impl<S: Serialize> Serialize for Causal<S> {
        /// Serializes as `{"seen": context, "alive": store}`.
        fn serialize<Z: Serializer>(&self, serializer: Z) -> Result<Z::Ok, Z::Error> {
            Parts {
                seen: &self.context,
                alive: &self.store,
            }
            .serialize(serializer)
        }
    }

    impl<'de, S: DotStore + Deserialize<'de>> Deserialize<'de> for Causal<S> {
        /// Rejects live dots outside the context.
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let OwnedParts { seen, alive } = OwnedParts::deserialize(deserializer)?;
            Self::from_parts(alive, seen).map_err(serde::de::Error::custom)
        }
    }
}
