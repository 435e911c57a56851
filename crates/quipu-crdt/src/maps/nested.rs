//! Any state as a value of a map: a multi-value register of whole states, which is read as their join.
//!
//! *Why changes get another replica id.* A nested state numbers its own changes, and its removal loses those numbers.
//! A replica that then wrote under the same id would reuse them, while a concurrent update brings the old changes back.
//! So a replica keeps its *inner id* only while it can prove that the value has all changes of that id.
//!
//! *The proof.* Each edit writes these entries, under consecutive dots:
//! 1. A *snapshot* of the state, which replaces the snapshots and receipts that were seen.
//! 2. A *receipt* for the claim of each other replica. It says that the snapshot includes that replica's edit.
//! 3. A *claim* to the inner id. Edits of other replicas leave it alive. It is left out until the state has an entry for
//!    that id, which a last-writer-wins register never has.
//!
//! ```text
//! alice edits   A1 snapshot   A2 claim
//! bob edits                   A2 claim   B1 snapshot   B2 receipt for A2   B3 claim
//! ```
//!
//! Alice's claim is alive, so she has made no later edit. Bob's receipt is alive, so the value includes that edit. She
//! needs both, because deltas that arrive out of order can remove either one first.
//!
//! A delta repeats the claims that it has receipts for, so that a replica that removes the snapshot removes them too. A map
//! hides a value of which only claims are left.
//!
//! *Restarts.* An edit writes no receipt for another incarnation of its own node, or each delta would grow with each start.
//! That claim has then *lapsed*: it stays in the state, and is not sent again. If its replica is still running, it takes a
//! second inner id. The lapsed claim shows the others that it has returned, and they renew its claim from then on.
//!
//! *Why a delta holds the whole state.* A removal leaves no tombstone, so only the delta of a concurrent edit can bring the
//! value back.
//!
//! *Encoding.* Claims and receipts are snapshots of the empty state, so they do not change the value.
//!
//! *Why not a snapshot for each replica.* That needs no proof, but n replicas would store and join n copies of the state.

use alloc::borrow::Cow;
use alloc::collections::{BTreeMap, BTreeSet};
use core::fmt;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::{
    Causal, CausalContext, Dot, DotFun, DotStore, Lattice, OrMap, Overflow, ReplicaId, Writer,
};

/// The two highest bits of [`Entry::since`] in a claim.
const CLAIM: u64 = 0b10 << 62;

/// The two highest bits of [`Entry::since`] in a receipt.
const RECEIPT: u64 = 0b11 << 62;

/// The other bits.
const PAYLOAD: u64 = u64::MAX >> 2;

/// A dot store around any state, so that an [`OrMap`] can hold a [`Text`](crate::Text), an
/// [`LwwRegister`](crate::LwwRegister) or a struct of [`lattice!`](crate::lattice). A value is either gone or whole.
///
/// ```
/// use quipu_crdt::text::Offset;
/// use quipu_crdt::{EwFlagState, Lattice, Nested, OrMapState, Text, fresh_replica_id, lattice};
///
/// lattice! {
///     pub struct Todo {
///         pub title: Text,
///         pub done: EwFlagState,
///     }
/// }
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice = OrMapState::<u32, Nested<Todo>>::new();
/// let mut at_bob = at_alice.edit(alice, 7, |todo, id| todo.title.insert(id, Offset::Chars(0), "pay rent"))?;
///
/// at_alice.delete(alice, &7);
/// at_alice.join(&at_bob.edit(bob, 7, |todo, id| todo.done.enable(id))?);
///
/// let todo = at_alice.get(&7).expect("the edit wins").value();
/// assert_eq!((todo.title.to_string(), todo.done.value()), ("pay rent".into(), true));
/// # Ok::<(), Box<dyn core::error::Error>>(())
/// ```
///
/// # Concurrent changes
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice and Bob edit the value | the join of their states |
/// | Alice removes the key, Bob edits the value | Bob's whole state |
///
/// # Cost
/// **Each edit copies the state, and its delta holds all of it.** Use this type for small values. For small deltas,
/// use [`dot_store!`](crate::dot_store).
///
/// A delta also has a few entries for each node that has written to the state. They grow neither with edits nor with
/// restarts. A writer adds a new id to the state after a removal that loses to a concurrent edit, and once if it takes
/// turns with another replica of the same name.
///
/// # Limits
/// The rights of a [`BoundedCounter`](crate::BoundedCounter) belong to a fixed replica id, so it cannot be nested.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(transparent)
)]
pub struct Nested<T> {
    entries: DotFun<Entry<T>>,
}

/// A snapshot, a claim or a receipt.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(rename = "Snapshot", deny_unknown_fields)
)]
struct Entry<T> {
    /// The dot counter of the author's first edit under the same inner id. A claim adds the bits [`CLAIM`]. A receipt
    /// holds [`receipt_for`] its claim instead.
    #[cfg_attr(feature = "serde", serde(with = "crate::encoding::number"))]
    since: u64,
    state: T,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Snapshot,
    Claim,
    Receipt,
}

/// A claim to the inner id that the replica of `dot` has used from its dot counter `since` on.
#[derive(Clone, Copy)]
struct Claim {
    dot: Dot,
    since: u64,
}

type Claims = BTreeMap<ReplicaId, Claim>;

/// The reason why a [`Nested`] state was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NestedError<E> {
    /// The replica has made 2^64 - 1 changes.
    Overflow,
    /// The edit itself has failed.
    Edit(E),
}

impl<T: Lattice> Nested<T> {
    /// Changes the state and returns the delta. `edit` must make its changes **under the replica id that it is
    /// given**. Its own deltas are not needed.
    ///
    /// # Errors
    /// [`NestedError`]; then nothing is changed, even if `edit` fails half-way.
    pub fn edit<D, E>(
        &mut self,
        writer: &mut Writer<'_>,
        edit: impl FnOnce(&mut T, ReplicaId) -> Result<D, E>,
    ) -> Result<Self, NestedError<E>> {
        let next = writer.next_dot()?;
        let mut claims = self.proven_claims();
        let mut lapsed = self.lapsed_claims(&claims);
        let own_claim = claims.remove(&next.replica);
        let since = own_claim
            .map(|claim| claim.since)
            .or_else(|| self.since_of_snapshot(next.replica))
            .unwrap_or(next.counter.get());

        let before = self.value();
        let mut state = T::clone(&before);
        edit(&mut state, inner_id(next.replica, since)).map_err(NestedError::Edit)?;

        // Without claims, an edit takes one dot. So it cannot overflow half-way.
        let can_claim = next.counter.get() <= PAYLOAD;
        // An edit that overwrites the state by an assignment drops the changes of the others.
        if !claims.is_empty() && (!can_claim || !state.includes(&before)) {
            claims.clear();
        }

        claims.retain(|replica, claim| {
            let is_renewed = replica.node != next.replica.node || lapsed.contains_key(replica);
            if !is_renewed {
                lapsed.insert(*replica, *claim);
            }
            is_renewed
        });
        // A late receipt can prove a lapsed claim, so no earlier claim to the id of this edit may stay.
        lapsed.retain(|replica, claim| (*replica, claim.since) != (next.replica, since));

        let needs_claim = own_claim.is_some() || state.difference(&before).tracks_replicas();

        let mut entries = DotFun::of(writer.dot()?, Entry { since, state });
        for claim in claims.into_values() {
            entries.insert(writer.dot()?, Entry::empty(receipt_for(claim.dot)));
            entries.insert(claim.dot, Entry::empty(CLAIM | claim.since));
        }
        if can_claim && needs_claim {
            entries.insert(writer.dot()?, Entry::empty(CLAIM | since));
        }

        let delta = entries.clone();
        for claim in lapsed.into_values() {
            entries.insert(claim.dot, Entry::empty(CLAIM | claim.since));
        }

        for (dot, _) in self.entries.iter() {
            if delta.get(dot).is_some() {
                writer.resend(dot);
            } else if entries.get(dot).is_none() {
                writer.forget(dot);
            }
        }
        self.entries = entries;
        Ok(Self { entries: delta })
    }

    /// The state. It is borrowed, except after concurrent edits, whose states are joined on each call.
    pub fn value(&self) -> Cow<'_, T> {
        let mut states = self
            .with_role(Role::Snapshot)
            .map(|(_, entry)| &entry.state);
        let mut value = states.next().map(Cow::Borrowed).unwrap_or_default();
        for state in states {
            value.to_mut().join(state);
        }
        value
    }

    /// The newest claim of each replica whose edit the value includes.
    fn proven_claims(&self) -> Claims {
        // An entry proves something only while its snapshot is alive, which it then follows without a gap.
        let mut receipts = BTreeSet::new();
        let mut successor = None;
        for (dot, entry) in self.entries.iter() {
            match entry.role(dot) {
                Role::Snapshot => {}
                _ if successor != Some(dot) => continue,
                Role::Receipt => {
                    receipts.insert(entry.since);
                }
                Role::Claim => {
                    receipts.insert(receipt_for(dot));
                }
            }
            successor = dot
                .counter
                .checked_add(1)
                .map(|counter| Dot::new(dot.replica, counter));
        }

        // Dots ascend, so a replica's newest claim remains.
        let mut proven = BTreeMap::new();
        for claim in self.claims() {
            if receipts.contains(&receipt_for(claim.dot)) {
                proven.insert(claim.dot.replica, claim);
            }
        }
        proven
    }

    /// The oldest claim of each replica to an id that it has no `proven` claim to.
    fn lapsed_claims(&self, proven: &Claims) -> Claims {
        let mut lapsed = BTreeMap::new();
        for claim in self.claims() {
            let replica = claim.dot.replica;
            if proven
                .get(&replica)
                .is_none_or(|it| it.since != claim.since)
            {
                lapsed.entry(replica).or_insert(claim);
            }
        }
        lapsed
    }

    fn claims(&self) -> impl Iterator<Item = Claim> {
        self.with_role(Role::Claim).map(|(dot, entry)| Claim {
            dot,
            since: entry.since & PAYLOAD,
        })
    }

    /// The `since` of a replica's live snapshot, which is proof enough. Stored values can lack claims.
    fn since_of_snapshot(&self, replica: ReplicaId) -> Option<u64> {
        // A stored snapshot can have the bits of a claim. Such an id cannot be claimed.
        self.with_role(Role::Snapshot)
            .find(|(dot, entry)| dot.replica == replica && entry.since <= dot.counter.get())
            .map(|(_, entry)| entry.since)
    }

    fn with_role(&self, role: Role) -> impl Iterator<Item = (Dot, &Entry<T>)> {
        self.entries
            .iter()
            .filter(move |(dot, entry)| entry.role(*dot) == role)
    }
}

impl<T: Lattice> Entry<T> {
    fn empty(since: u64) -> Self {
        Self {
            since,
            state: T::default(),
        }
    }

    /// The role of this entry, which is stored under `dot`.
    fn role(&self, dot: Dot) -> Role {
        let is_metadata = self.since > dot.counter.get() && self.state.is_bottom();
        match self.since & !PAYLOAD {
            CLAIM if is_metadata => Role::Claim,
            RECEIPT if is_metadata => Role::Receipt,
            _ => Role::Snapshot,
        }
    }
}

/// The id under which `replica` changes the state, from its dot counter `since` on.
fn inner_id(replica: ReplicaId, since: u64) -> ReplicaId {
    ReplicaId::new(replica.node, hash_of(replica.incarnation, since))
}

/// The [`Entry::since`] of a receipt: a 62-bit hash of the claim's dot.
fn receipt_for(claim: Dot) -> u64 {
    let seed = hash_of(claim.replica.incarnation, claim.counter.get());
    RECEIPT | xxh3_64_with_seed(&claim.replica.node.word().to_le_bytes(), seed)
}

fn hash_of(incarnation: u64, counter: u64) -> u64 {
    let both = u128::from(incarnation) << 64 | u128::from(counter);
    xxh3_64(&both.to_le_bytes())
}

impl<K: Clone + Ord, T: Lattice> Causal<OrMap<K, Nested<T>>> {
    /// Changes the state under a key in the name of `replica`, which must be the caller's own id, and returns the delta.
    /// A new or deleted key begins with the empty state. To change only an existing record, check `contains_key` first.
    ///
    /// # Errors
    /// As for [`Nested::edit`].
    pub fn edit<D, E>(
        &mut self,
        replica: ReplicaId,
        key: K,
        edit: impl FnOnce(&mut T, ReplicaId) -> Result<D, E>,
    ) -> Result<Self, NestedError<E>> {
        self.update_unchecked(replica, key, |nested, writer| nested.edit(writer, edit))
    }
}

impl<T: Lattice> DotStore for Nested<T> {
    crate::__dot_store_by_parts! { @dots entries }

    fn shows_value(&self) -> bool {
        self.with_role(Role::Snapshot).next().is_some()
    }

    fn metadata_dots(&self) -> CausalContext {
        let mut dots = CausalContext::default();
        for (dot, entry) in self.entries.iter() {
            if entry.role(dot) != Role::Snapshot {
                dots.insert(dot);
            }
        }
        dots
    }
}

impl<E> From<Overflow> for NestedError<E> {
    fn from(_: Overflow) -> Self {
        Self::Overflow
    }
}

impl<E: fmt::Display> fmt::Display for NestedError<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Overflow => Overflow.fmt(f),
            Self::Edit(error) => error.fmt(f),
        }
    }
}

// `E` need not be an `Error` itself, which `Box<dyn Error>` is not.
impl<E: fmt::Debug + fmt::Display> core::error::Error for NestedError<E> {}
