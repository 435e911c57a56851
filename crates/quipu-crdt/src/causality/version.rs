//! Versions: summaries of a state, with which a peer finds the missing changes.
//!
//! A causal context says which changes a replica has seen. It does not say which were removed, because a removal has no
//! dot of its own. A [`Version`] therefore holds the context and, for each block of 1,024 changes, a hash of the
//! changes that are alive. A peer compares the hashes with its own, and sends the removed dots of each block that
//! differs.
//!
//! ```text
//! bob    seen {alice 1..=9}   alive {alice 1..=9}    sends his version: {alice 1..=9}, hash of 1..=9
//! alice  seen {alice 1..=10}  alive {alice 1..=3, 5..=10}
//!        the hashes differ:   sends alive {alice 10}, seen {alice 4, 10}
//! ```
//!
//! *Source:* Malkhi and Terry, *Concise version vectors in `WinFS`*, 2005 (a version vector with exceptions,
//! which is what a causal context is); Enes, Baquero, Almeida and Shoker, *Join decompositions for efficient
//! synchronization of CRDTs after a network partition*, 2016 (synchronization by digests).

use alloc::vec::Vec;

use crate::causality::causal::summary::{BLOCK, Blocks, Summary};
use crate::{
    AmountCounter, BoundedCounter, Causal, CausalContext, DotStore, GCounter, GSet, HyperLogLog,
    Lattice, LwwRegister, PnCounter, ReplicaId, Text, VersionVector, WindowedCounter,
};

/// A state that can be synchronised by version: a replica sends a summary of its state, and a peer answers with the
/// missing changes.
///
/// | type | version |
/// |---|---|
/// | [`Causal`] | a [`Version`] |
/// | [`Text`] | a [`VersionVector`] |
/// | tuples, and structs made by [`lattice!`](crate::lattice) | a tuple of the versions of their parts |
/// | such structs that end with `..` | the versions of their fields by name |
/// | `BTreeMap` | a map of the versions of its values |
/// | all others | the state itself, which is as small as a version would be |
///
/// A [`GSet`] does not record who added what, so its version is the whole set. Use an [`OrSet`](crate::OrSet)
/// for large ones.
///
/// ```
/// use quipu_crdt::{GCounter, Lattice, Text, Versioned, fresh_replica_id, text::Offset};
///
/// /// Brings a replica up to date with another one.
/// fn pull<T: Versioned>(here: &mut T, there: &T) {
///     here.join(&there.since(&here.version()));
/// }
///
/// let alice = fresh_replica_id!("alice");
/// let mut at_alice = <(Text, GCounter)>::default();
/// at_alice.0.insert(alice, Offset::Chars(0), "milk")?;
/// at_alice.1.increment(alice, 1)?;
/// let mut at_bob = <(Text, GCounter)>::default();
/// pull(&mut at_bob, &at_alice);
/// assert_eq!(at_bob, at_alice);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub trait Versioned: Lattice {
    /// A summary of the state, with which a peer finds the missing changes.
    type Version;

    /// The version of this state.
    fn version(&self) -> Self::Version;

    /// Returns all that a peer with this version lacks of this state, including removals. For the peer,
    /// joining the result is the same as joining the whole state.
    fn since(&self, version: &Self::Version) -> Self;

    /// Like [`Versioned::since`], for a result that is sent in pieces.
    #[doc(hidden)]
    fn outline(&self, version: &Self::Version) -> Outline<Self> {
        Outline {
            additions: self.since(version),
            removals: Self::default(),
        }
    }

    /// True if this state has received a change but not all that came before it, so that it should ask a peer
    /// for the changes [`since`](Versioned::since) its version.
    ///
    /// False does not prove that nothing is missing. The newest changes leave no gap, and neither does a
    /// removal, which has no number. Types whose version is their state never have gaps.
    fn has_gaps(&self) -> bool {
        false
    }

    /// Makes any number of changes, and returns one delta with all of them. `change` gets the state and `replica`, and can
    /// ignore the deltas of its calls.
    ///
    /// This copies and compares the whole state. For a large one, join the deltas of the changes instead. A [`Causal`]
    /// state has [its own method](Causal::transact), which costs only the changes.
    ///
    /// # Errors
    /// Those of `change`; then nothing is changed.
    fn transact<R, E>(
        &mut self,
        replica: ReplicaId,
        change: impl FnOnce(&mut Self, ReplicaId) -> Result<R, E>,
    ) -> Result<Self, E> {
        let mut changed = self.clone();
        change(&mut changed, replica)?;

        let delta = changed.difference(self);
        self.join(&delta);
        Ok(delta)
    }
}

/// All that a peer lacks, in a form that can be sent in pieces. It is not a part of the public API.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Outline<T> {
    /// The input of [`Lattice::take_piece`]. **It must never be joined:** a causal state lists only its dots here, so a
    /// join would remove their values.
    pub additions: T,
    /// A delta with all removals. It is small, and travels with the last piece.
    pub removals: T,
}

impl<T> Outline<T> {
    /// Moves this outline of a field into the outline of its struct.
    pub fn put_into<U>(self, whole: &mut Outline<U>, field: impl Fn(&mut U) -> &mut T) {
        *field(&mut whole.additions) = self.additions;
        *field(&mut whole.removals) = self.removals;
    }
}

/// The last entry in the blocks of a replica whose live dots are all [metadata](DotStore::metadata_dots). Its block is
/// beyond all dots, so it does not affect the answer to a version.
const ONLY_METADATA: (u64, [u8; 8]) = (u64::MAX / BLOCK + 1, [0; 8]);

/// The version of a causal state: the changes that it has seen, and hashes of those that are alive. It holds
/// none of the data.
///
/// A replica sends its version, and a peer answers with the missing changes and removals:
///
/// ```
/// use quipu_crdt::{Causal, Lattice, OrSet, fresh_replica_id};
///
/// let phone = fresh_replica_id!("phone");
/// let mut at_phone: Causal<OrSet<&str>> = Causal::default();
/// at_phone.add(phone, "milk")?;
/// at_phone.add(phone, "tea")?;
/// let mut at_laptop = at_phone.clone();
/// at_phone.remove(phone, &"milk");
///
/// let version = at_laptop.version();
/// let delta = at_phone.since(&version);
/// assert!(delta.is_empty() && delta.context().len() == 1); // one removal, and no element
/// at_laptop.join(&delta);
/// assert_eq!(at_laptop, at_phone);
/// assert!(at_phone.since(&at_laptop.version()).is_bottom());
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// Other types have versions too: see [`Versioned`].
///
/// # Cost
/// For n runs of live changes (consecutive dots of one replica), the first version or answer takes O(n log n). A large
/// state then keeps the runs and their hashes, so later calls cost only the size of the version and the changes since. A
/// version takes the bytes of its causal context, and up to 12 for each 1,024 changes of which some are alive: 581
/// bytes for a set after 64,000 adds and 21,000 removals. An answer holds what the peer lacks, and up to 1 KB for each
/// block with removals.
///
/// The hashes have 64 bits. If two different blocks have the same hash, which happens once in 2^64, removals
/// in them are sent only after the next change of the block.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(deny_unknown_fields))]
pub struct Version {
    seen: CausalContext,
    #[cfg_attr(feature = "serde", serde(deserialize_with = "wire::blocks"))]
    alive: Blocks,
}

impl Version {
    /// The changes that were seen.
    pub const fn context(&self) -> &CausalContext {
        &self.seen
    }

    /// True if a change of `replica` is alive, other than metadata.
    pub(crate) fn has_live_values(&self, replica: ReplicaId) -> bool {
        self.alive
            .get(&replica)
            .is_some_and(|blocks| blocks.last() != Some(&ONLY_METADATA))
    }

    /// The dots that may be alive at a peer with this version, but are not alive here.
    fn outdated(&self, here: &Summary) -> CausalContext {
        let mut outdated = CausalContext::default();
        for (replica, theirs) in &self.alive {
            let ours = here.blocks.get(replica).map_or(&[][..], Vec::as_slice);
            if ours == theirs {
                continue;
            }

            for (first, last) in differing_ranges(ours, theirs) {
                outdated.join(&CausalContext::span(*replica, first, last).intersection(&self.seen));
            }
        }
        outdated.difference(&here.live)
    }
}

/// The ranges of counters in which the live dots of one replica may differ between two states, given their blocks.
///
/// A run that begins in a block may end in a later one, but not after the next run that both states have.
/// So a range begins with a block that differs and ends with the next one that does not.
fn differing_ranges(ours: &[(u64, [u8; 8])], theirs: &[(u64, [u8; 8])]) -> Vec<(u64, u64)> {
    let mut all: Vec<&(u64, [u8; 8])> = ours.iter().chain(theirs).collect();
    all.sort_unstable();

    // A block that is equal on both sides occurs twice in a row. Any other block differs.
    let mut ranges = Vec::new();
    let mut begin = None;
    for blocks in all.chunk_by(|(block, _), (next, _)| block == next) {
        let first = blocks[0].0.saturating_mul(BLOCK);
        if blocks.len() < 2 || blocks[0] != blocks[1] {
            begin = begin.or(Some(first));
        } else if let Some(begin) = begin.take() {
            ranges.push((begin, first.saturating_add(BLOCK - 1)));
        }
    }
    ranges.extend(begin.map(|begin| (begin, u64::MAX)));
    ranges
}

impl<S: DotStore> Causal<S> {
    /// The version of this state. A peer answers it with [`Causal::since`].
    pub fn version(&self) -> Version {
        let alive = self.with_summary(|summary| {
            let mut alive = summary.blocks.clone();
            for (replica, blocks) in &mut alive {
                if summary.metadata.includes_all_of(*replica, &summary.live) {
                    blocks.push(ONLY_METADATA);
                }
            }
            alive
        });

        Version {
            seen: self.context.clone(),
            alive,
        }
    }

    /// Returns all that a peer with this version lacks of this state, including removals. See [`Version`] for
    /// an example.
    ///
    /// For the peer, joining the result is the same as joining the whole state. It is a delta like any other,
    /// and may also be joined by others.
    pub fn since(&self, version: &Version) -> Self {
        let unseen = self.context.difference(&version.seen);
        let outdated = self.with_summary(|summary| {
            summary.hide(&unseen);
            version.outdated(summary)
        });

        let store = self.store.part_within(&unseen);
        Self::of(store, unseen.joined(&outdated.intersection(&self.context)))
    }
}

impl<S: DotStore> Versioned for Causal<S> {
    type Version = Version;

    fn version(&self) -> Version {
        Self::version(self)
    }

    fn since(&self, version: &Version) -> Self {
        Self::since(self, version)
    }

    fn outline(&self, version: &Version) -> Outline<Self> {
        let unseen = self.context.difference(&version.seen);
        let (live, outdated) = self.with_summary(|summary| {
            let live = summary.live.intersection(&unseen);
            summary.hide(&unseen);
            (live, version.outdated(summary))
        });

        let removed = unseen
            .difference(&live)
            .joined(&outdated.intersection(&self.context));
        Outline {
            additions: Self::of(S::default(), live),
            removals: Self::of(S::default(), removed),
        }
    }

    fn has_gaps(&self) -> bool {
        self.context.has_gaps()
    }
}

impl Versioned for Text {
    type Version = VersionVector;

    fn version(&self) -> VersionVector {
        Self::version(self)
    }

    fn since(&self, version: &VersionVector) -> Self {
        Self::since(self, version)
    }

    fn has_gaps(&self) -> bool {
        Self::has_gaps(self)
    }
}

/// Implements [`Versioned`] for types whose whole state is as small as a version would be.
macro_rules! versioned_by_state {
    ($([$($parameters:tt)*] $state:ty;)+) => {$(
        impl<$($parameters)*> Versioned for $state {
            type Version = Self;

            fn version(&self) -> Self {
                self.clone()
            }

            fn since(&self, version: &Self) -> Self {
                self.difference(version)
            }
        }
    )+};
}

versioned_by_state! {
    [] BoundedCounter;
    [] GCounter;
    [] PnCounter;
    [] VersionVector;
    [T: Clone + Ord] GSet<T>;
    [T: Clone + PartialOrd] LwwRegister<T>;
    [U] AmountCounter<U>;
    [const PRECISION: u8, const KEY: u64] HyperLogLog<PRECISION, KEY>;
    [const WIDTH: u64, const WINDOW: u64, const LATENESS: u64] WindowedCounter<WIDTH, WINDOW, LATENESS>;
}

#[cfg(feature = "serde")]
mod wire {
    use alloc::collections::BTreeMap;

    use serde::{Deserialize, Deserializer};

    use super::Blocks;
    use crate::ReplicaId;
    use crate::encoding::untrusted_vec::UntrustedVec;

    /// Decodes the blocks without trusting the lengths that the input claims.
    pub(super) fn blocks<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Blocks, D::Error> {
        let rows: BTreeMap<ReplicaId, UntrustedVec<(u64, [u8; 8])>> =
            BTreeMap::deserialize(deserializer)?;
        Ok(rows
            .into_iter()
            .map(|(replica, UntrustedVec(blocks))| (replica, blocks))
            .collect())
    }
}
