//! The dot store that keeps one value under each live dot.
//!
//! *Two representations.* Up to 32 values are a sorted list of dots and values. The first one is stored
//! inline, so that the delta of one change allocates nothing. More values are stored by replica in **pages**
//! of 64 consecutive counters each: a word with a bit for each live dot, and the values without gaps.
//! The pages of one replica are a **row**. Comparisons ignore the representation.
//!
//! ```text
//! alice   page 0: 0111…11   63 values (there is no counter 0)
//!         page 1: 1101…00   counters 64, 65 and 67: 3 values; 66 was removed
//! ```
//!
//! *Joins.* With a page of each side and the two contexts as bits, the rule of [`Causal`](crate::Causal) takes two
//! bitwise expressions:
//!
//! ```text
//! gone = ours & seen by them & !theirs          new = theirs & !seen by us
//! ```
//!
//! Only the bits set in these words are visited one by one. Two equal states are recognised in O(replicas),
//! because each side keeps a [`digest`] of its live dots.
//!
//! *Source:* Almeida, Shoker and Baquero, *Delta State Replicated Data Types*, 2018 (`DotFun`).

use alloc::boxed::Box;
use core::fmt;
use core::hash::{Hash, Hasher};

use smallvec::SmallVec;

use crate::{CausalContext, Dot, DotStore, ReplicaId};

mod digest;
mod few;
mod pages;
mod row;
#[cfg(feature = "serde")]
mod wire;
mod word;

use few::Few;
use pages::Pages;
use word::Word;

/// A dot store with one value under each live dot. Sets, registers and flags are built on it; use it to make
/// a store of your own.
///
/// The value under a dot is written once, by the change that the dot names, and never altered.
///
/// ```
/// use quipu_crdt::{Causal, DotFun, Lattice, Overflow, ReplicaId, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// /// Writes a line into a log.
/// fn write(log: &mut Causal<DotFun<String>>, by: ReplicaId, line: &str) -> Result<Causal<DotFun<String>>, Overflow> {
///     log.change(by, |lines, writer| {
///         let dot = writer.dot()?;
///         lines.insert(dot, line.into());
///         Ok(DotFun::of(dot, line.into()))
///     })
/// }
///
/// let mut at_alice = Causal::default();
/// let mut at_bob = Causal::default();
/// let started = write(&mut at_alice, alice, "started")?;
/// write(&mut at_bob, bob, "ready")?;
/// at_bob.join(&started);
/// assert!(at_bob.iter().map(|(_, line)| line).eq(&["started", "ready"]));
/// # Ok::<(), Overflow>(())
/// ```
///
/// # Concurrent changes
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice inserts `a`, Bob inserts `b` | both, each under its own dot |
/// | Alice removes a dot, Bob removes it too | removed |
///
/// # Cost
/// For n live dots, look-up, insertion and removal take O(1) for the replica that wrote last and O(log n) at
/// most for another. A delta joins in its own size. Joining the state of another replica takes n / 64 steps
/// and the differences. Memory follows the live dots: an eighth of a byte beside the value if they are
/// consecutive, 40 bytes if they are far apart.
#[derive(Clone)]
pub struct DotFun<V> {
    repr: Repr<V>,
}

#[derive(Clone)]
enum Repr<V> {
    Few(Few<V>),
    Many(Box<Pages<V>>),
}

/// A store with more than `FEW` dots is converted to pages. It becomes a list again when at most `FEW_AGAIN`
/// are left. The numbers are far apart, so that a store that grows and shrinks by a few dots does not change
/// its representation each time.
const FEW: usize = 32;
const FEW_AGAIN: usize = 8;

/// A change that a join made to one entry.
#[derive(Debug)]
pub(crate) enum Change<'a, V> {
    Added(Dot, &'a V),
    Removed(Dot, V),
}

/// A step of a join, which is reported while the join runs.
#[derive(Debug)]
pub(crate) enum Step<'a, V> {
    /// These entries are still here and are removed next.
    Leaving(Leaving<'a, V>),
    /// This entry was just inserted.
    Arrived(Entry<'a, V>),
}

/// Entries that are about to be removed.
#[derive(Debug)]
pub(crate) struct Leaving<'a, V> {
    store: &'a DotFun<V>,
    words: &'a [Word],
}

/// A live dot, its value, and the number of its row. `row` has no meaning if the store is a list.
#[derive(Debug)]
pub(crate) struct Entry<'a, V> {
    pub(crate) dot: Dot,
    pub(crate) row: u32,
    pub(crate) value: &'a V,
}

impl<V> DotFun<V> {
    /// Creates a store with one value.
    #[inline]
    pub fn of(dot: Dot, value: V) -> Self {
        Self {
            repr: Repr::Few(Few::of(dot, value)),
        }
    }

    /// Inserts a value under a new dot. If the dot is already live, its value is replaced.
    #[inline]
    pub fn insert(&mut self, dot: Dot, value: V) {
        self.insert_with_row(dot, value);
    }

    /// The dot and the value, if the store is a list with exactly one entry.
    #[inline]
    pub(crate) fn only(&self) -> Option<&(Dot, V)> {
        match &self.repr {
            Repr::Few(few) if few.entries().len() == 1 => few.entries().first(),
            Repr::Few(_) | Repr::Many(_) => None,
        }
    }

    /// Replaces all entries by the given entry.
    #[inline]
    pub(crate) fn replace_all(&mut self, dot: Dot, value: V) {
        match &mut self.repr {
            Repr::Few(few) => few.replace_all(dot, value),
            Repr::Many(_) => *self = Self::of(dot, value),
        }
    }

    /// Like [`DotFun::insert`], but returns the number of the row; 0 if there are no rows.
    #[inline]
    pub(crate) fn insert_with_row(&mut self, dot: Dot, value: V) -> u32 {
        // Fast path: the previous value usually went into the same row. This avoids a call that passes the dot in
        // memory.
        if let Repr::Many(pages) = &mut self.repr
            && pages.is_hinted(dot.replica)
        {
            return pages.insert_hinted(dot.counter, value);
        }
        self.insert_slow(dot, value)
    }

    /// The slow path of [`DotFun::insert_with_row`].
    fn insert_slow(&mut self, dot: Dot, value: V) -> u32 {
        match &mut self.repr {
            Repr::Few(few) => match few.insert(dot, value, FEW) {
                Ok(()) => 0,
                Err(value) => self.convert_and_insert(dot, value),
            },
            Repr::Many(pages) => pages.insert(dot, value),
        }
    }

    /// Converts a full list to pages, and inserts the value there.
    #[inline(never)]
    fn convert_and_insert(&mut self, dot: Dot, value: V) -> u32 {
        self.convert_to_pages().insert(dot, value)
    }

    /// The pages. A list is converted to pages first.
    fn convert_to_pages(&mut self) -> &mut Pages<V> {
        if let Repr::Few(few) = &mut self.repr {
            self.repr = Repr::Many(Box::new(Pages::from(core::mem::take(few))));
        }
        match &mut self.repr {
            Repr::Many(pages) => pages,
            Repr::Few(_) => unreachable!("made pages just now"),
        }
    }

    /// Removes the value under a dot and returns it.
    pub fn remove(&mut self, dot: Dot) -> Option<V> {
        let value = self.remove_keeping_rows(dot);
        self.shrink_repr();
        value
    }

    /// Like [`DotFun::remove`], but rows keep their numbers. Call [`DotFun::shrink_repr`] after the last removal.
    pub(crate) fn remove_keeping_rows(&mut self, dot: Dot) -> Option<V> {
        match &mut self.repr {
            Repr::Few(few) => few.remove(dot),
            Repr::Many(pages) => pages
                .row_of(dot.replica)
                .and_then(|row| pages.remove(row, dot.counter)),
        }
    }

    /// Converts pages back to a list if few enough dots are left. There are no rows then.
    pub(crate) fn shrink_repr(&mut self) {
        if let Repr::Many(pages) = &mut self.repr
            && pages.len() <= FEW_AGAIN
        {
            let mut few = Few::default();
            let dots: SmallVec<[(u32, Dot); FEW_AGAIN]> = pages
                .rows()
                .flat_map(|(row, values)| values.iter().map(move |(dot, _)| (row, dot)))
                .collect();
            for (row, dot) in dots {
                if let Some(value) = pages.remove(row, dot.counter) {
                    few.push(dot, value);
                }
            }
            self.repr = Repr::Few(few);
        }
    }

    /// The value under a dot, if it is alive.
    pub fn get(&self, dot: Dot) -> Option<&V> {
        match &self.repr {
            Repr::Few(few) => few.get(dot),
            Repr::Many(pages) => pages.get(pages.row_of(dot.replica)?, dot.counter),
        }
    }

    /// The number of live dots.
    pub fn len(&self) -> usize {
        match &self.repr {
            Repr::Few(few) => few.entries().len(),
            Repr::Many(pages) => pages.len(),
        }
    }

    /// True if no dot is alive.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The live dots and their values, in the order of dots.
    pub fn iter(&self) -> impl Iterator<Item = (Dot, &V)> + '_ {
        self.entries().map(|entry| (entry.dot, entry.value))
    }

    /// The live dots of one replica and their values, in the order of dots.
    pub(crate) fn iter_of(&self, replica: ReplicaId) -> impl Iterator<Item = (Dot, &V)> + '_ {
        let mut words = SmallVec::<[Word; 2]>::new();
        let all = CausalContext::span(replica, 1, u64::MAX);
        self.words_within(&all, &mut |word| words.push(word));
        words.into_iter().flat_map(move |word| {
            word.dots()
                .filter_map(move |dot| Some((dot, self.get_in_word(word, dot)?)))
        })
    }

    /// Like [`DotFun::iter`], with the rows.
    pub(crate) fn entries(&self) -> impl Iterator<Item = Entry<'_, V>> + '_ {
        let (few, many) = match &self.repr {
            Repr::Few(few) => (few.entries(), None),
            Repr::Many(pages) => (&[][..], Some(pages)),
        };

        // One of the two sources is empty. Chaining them gives both cases one iterator type.
        let few = few.iter().map(|(dot, value)| Entry {
            dot: *dot,
            row: 0,
            value,
        });
        let rows = many.into_iter().flat_map(|pages| pages.rows());
        few.chain(rows.flat_map(|(row, values)| {
            values
                .iter()
                .map(move |(dot, value)| Entry { dot, row, value })
        }))
    }

    /// The live dots.
    pub fn dots(&self) -> CausalContext {
        context_of(|visit| self.words_outside(&CausalContext::default(), visit))
    }

    /// Access to the values by row and counter, or `None` if the store is a list.
    pub(crate) fn rows(&self) -> Option<Rows<'_, V>> {
        match &self.repr {
            Repr::Few(_) => None,
            Repr::Many(pages) => Some(Rows(pages)),
        }
    }

    /// Returns the value of `dot`, which must be one of the dots in `word`.
    fn get_in_word(&self, word: Word, dot: Dot) -> Option<&V> {
        match &self.repr {
            Repr::Few(few) => few.entries().get(word.row as usize).map(|(_, value)| value),
            Repr::Many(pages) => pages.get(word.row, dot.counter),
        }
    }

    /// Calls `visit` with the live dots that are in `context`, ascending, as bit sets.
    fn words_within(&self, context: &CausalContext, visit: &mut dyn FnMut(Word)) {
        match &self.repr {
            Repr::Few(few) => few.words_within(context, visit),
            Repr::Many(pages) => pages.words_within(context, visit),
        }
    }

    /// Calls `visit` with the live dots that are not in `context`, ascending, as bit sets.
    fn words_outside(&self, context: &CausalContext, visit: &mut dyn FnMut(Word)) {
        match &self.repr {
            Repr::Few(few) => few.words_outside(context, visit),
            Repr::Many(pages) => pages.words_outside(context, visit),
        }
    }

    /// The live dots of a replica on a page, as bits.
    fn live_bits(&self, replica: ReplicaId, page: u64) -> u64 {
        match &self.repr {
            Repr::Few(few) => few.live_bits(replica, page),
            Repr::Many(pages) => pages.live_bits(replica, page),
        }
    }

    /// True if both stores have pages, and their digests show the same live dots. Always false if either is a list.
    fn has_same_dots(&self, other: &Self) -> bool {
        match (&self.repr, &other.repr) {
            (Repr::Many(pages), Repr::Many(others)) => pages.has_same_dots(others),
            _ => false,
        }
    }
}

impl<V: Clone> DotFun<V> {
    /// Joins and reports every entry that was added or removed.
    pub(crate) fn join_reporting(
        &mut self,
        ours: &CausalContext,
        other: &Self,
        theirs: &CausalContext,
        mut report: impl FnMut(Change<'_, V>),
    ) {
        self.join_watched(ours, other, theirs, |_, step| match step {
            Step::Leaving(leaving) => {
                for entry in leaving.entries() {
                    report(Change::Removed(entry.dot, entry.value.clone()));
                }
            }
            Step::Arrived(entry) => report(Change::Added(entry.dot, entry.value)),
        });
    }

    /// Joins and reports each step, together with the store at that moment.
    pub(crate) fn join_watched(
        &mut self,
        ours: &CausalContext,
        other: &Self,
        theirs: &CausalContext,
        mut watch: impl FnMut(&Self, Step<'_, V>),
    ) {
        // Equal states are recognised by their digests, without visiting a dot.
        if self.has_same_dots(other) && ours == theirs {
            return;
        }

        // Remove the dots that the other side has seen and no longer holds.
        let gone = self.words_removed_by(other, theirs);
        if !gone.is_empty() {
            watch(
                self,
                Step::Leaving(Leaving {
                    store: self,
                    words: &gone,
                }),
            );
        }
        // Start at the end, so that few entries are moved.
        for word in gone.into_iter().rev() {
            for dot in word.dots().rev() {
                self.remove_in_word(word, dot);
            }
        }

        // Add the dots that were never seen here.
        other.words_outside(ours, &mut |word| {
            for dot in word.dots() {
                if let Some(value) = other.get_in_word(word, dot) {
                    let row = self.insert_with_row(dot, value.clone());
                    watch(self, Step::Arrived(Entry { dot, row, value }));
                }
            }
        });

        self.shrink_repr();
    }

    /// Copies the values of all words that `words` passes to its callback.
    fn part_of(&self, words: impl Fn(&mut dyn FnMut(Word))) -> Self {
        let mut part = Self::default();
        words(&mut |word| {
            for dot in word.dots() {
                if let Some(value) = self.get_in_word(word, dot) {
                    part.insert(dot, value.clone());
                }
            }
        });
        part
    }

    /// The dots that are alive here, and that the other side has seen and removed.
    fn words_removed_by(&self, other: &Self, theirs: &CausalContext) -> SmallVec<[Word; 2]> {
        let mut gone = SmallVec::new();
        self.words_within(theirs, &mut |mut word| {
            word.bits &= !other.live_bits(word.replica, word.page);
            if word.bits != 0 {
                gone.push(word);
            }
        });
        gone
    }

    /// Removes `dot`, which must be one of the dots in `word`, and returns its value.
    fn remove_in_word(&mut self, word: Word, dot: Dot) -> Option<V> {
        match &mut self.repr {
            Repr::Few(few) => few.remove(dot),
            Repr::Many(pages) => pages.remove(word.row, dot.counter),
        }
    }
}

impl<'a, V> Leaving<'a, V> {
    pub(crate) fn entries(&self) -> impl Iterator<Item = Entry<'a, V>> {
        let store = self.store;
        self.words.iter().flat_map(move |word| {
            let found = move |dot| {
                store.get_in_word(*word, dot).map(|value| Entry {
                    dot,
                    row: word.row,
                    value,
                })
            };
            word.dots().filter_map(found)
        })
    }
}

/// A store with pages, for an index that refers to entries by row and counter.
pub(crate) struct Rows<'a, V>(&'a Pages<V>);

impl<'a, V> Rows<'a, V> {
    #[inline]
    pub(crate) fn get(&self, row: u32, counter: core::num::NonZeroU64) -> Option<&'a V> {
        self.0.get(row, counter)
    }

    /// The dot at this row and counter.
    pub(crate) fn dot(&self, row: u32, counter: core::num::NonZeroU64) -> Option<Dot> {
        self.0
            .replica(row)
            .map(|replica| Dot::new(replica, counter))
    }
}

/// Collects the dots of all words that `words` passes to its callback.
fn context_of(words: impl Fn(&mut dyn FnMut(Word))) -> CausalContext {
    let mut context = CausalContext::default();
    words(&mut |word| {
        for (first, last) in word::ranges_of(word.page, word.bits) {
            context.insert_span((word.replica, first, last));
        }
    });
    context
}

impl<V: Clone + PartialEq> DotStore for DotFun<V> {
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        if ours.is_empty() {
            self.clone_from(other);
        } else {
            self.join_watched(ours, other, theirs, |_, _| {});
        }
    }

    fn is_empty(&self) -> bool {
        Self::is_empty(self)
    }

    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.iter().for_each(|(dot, _)| visit(dot));
    }

    fn dots(&self) -> CausalContext {
        Self::dots(self)
    }

    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        context_of(|visit| self.words_within(context, visit))
    }

    fn unknown_to(&self, context: &CausalContext) -> Self {
        self.part_of(|visit| self.words_outside(context, visit))
    }

    fn part_within(&self, context: &CausalContext) -> Self {
        self.part_of(|visit| self.words_within(context, visit))
    }

    fn sample_dots(&self) -> CausalContext {
        self.iter().take(1).map(|(dot, _)| dot).collect()
    }
}

impl<V> Default for DotFun<V> {
    #[inline]
    fn default() -> Self {
        Self {
            repr: Repr::Few(Few::default()),
        }
    }
}

impl<V: PartialEq> PartialEq for DotFun<V> {
    fn eq(&self, other: &Self) -> bool {
        match (&self.repr, &other.repr) {
            (Repr::Many(pages), Repr::Many(others)) => pages == others,
            _ => self.len() == other.len() && self.iter().eq(other.iter()),
        }
    }
}

impl<V: Eq> Eq for DotFun<V> {}

impl<V: Hash> Hash for DotFun<V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.len());
        self.iter().for_each(|entry| entry.hash(state));
    }
}

impl<V: fmt::Debug> fmt::Debug for DotFun<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
