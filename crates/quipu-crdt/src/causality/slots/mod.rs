//! A map from replicas to slots: the base of the counters and the version vector.
//!
//! A *slot* is one replica's part of a state, such as its count. Only its owner changes it, and it only grows. Empty
//! (bottom) slots are never stored. So each state has one representation, and states that know the same changes are
//! equal.
//!
//! Two sorted vectors hold the ids and the values. Replicas that have exchanged states hold the same ids, and joining
//! them is one pass over the values. A delta is a single slot, which is stored inline and allocates nothing. The *hint*
//! is the index of the slot that was changed here last; a look-up tries it first.

mod lists;

use alloc::vec::Vec;
use core::hash::{Hash, Hasher};
use core::ops::AddAssign;

use lists::Lists;

use crate::{Lattice, NodeName, Overflow, ReplicaId};

/// The part of a state that one replica writes.
pub(crate) trait Slot: Lattice + Copy + Eq {
    /// The type of the sum of all slots. It is exact for any number of them.
    type Total: Copy + Default + Eq + AddAssign;

    /// The amount by which the total grows when a slot grows from `before` to `self`.
    fn gain(self, before: Self) -> Self::Total;
}

/// A map from replicas to slots, and the total of all slots. Maps are joined slot by slot.
///
/// Joining m slots into n takes O(min(m log n, m + n)). It is a single fast pass if both maps have the same ids.
#[derive(Clone)]
pub(crate) struct Slots<V: Slot> {
    /// No value is bottom.
    lists: Lists<V>,
}

/// A sum that one replica counted. A join keeps the larger one, which is newer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Count(pub(crate) u64);

impl<V: Slot> Slots<V> {
    /// Creates a map with one slot. The map is empty if `value` is bottom.
    #[inline]
    pub(crate) fn of(replica: ReplicaId, value: V) -> Self {
        if value.is_bottom() {
            return Self::default();
        }
        Self::one(replica, value)
    }

    /// Like [`Slots::of`], for a value that is known not to be bottom.
    #[inline]
    fn one(replica: ReplicaId, value: V) -> Self {
        Self {
            lists: Lists::One(replica, value),
        }
    }

    /// Applies `update` to a replica's own slot and returns the delta: the new slot, or an empty map if
    /// nothing changed.
    #[expect(
        clippy::inline_always,
        reason = "when inlined, a delta that the caller ignores is never built"
    )]
    #[inline(always)]
    pub(crate) fn grow(
        &mut self,
        replica: ReplicaId,
        update: impl FnOnce(V) -> Result<V, Overflow>,
    ) -> Result<Self, Overflow> {
        // Try the slot that changed last before searching: a replica only changes its own.
        let (before, after) = match &mut self.lists {
            Lists::One(id, slot) if *id == replica => grow_slot(slot, update)?,
            Lists::Any(lists) if lists.ids.get(lists.hint) == Some(&replica) => {
                let (before, after) = grow_slot(&mut lists.values[lists.hint], update)?;
                lists.total += after.gain(before);
                (before, after)
            }
            _ => self.grow_slow(replica.node.word(), replica.incarnation, update)?,
        };

        Ok(if after == before {
            Self::default()
        } else {
            Self::one(replica, after)
        })
    }

    /// The slow path of [`Slots::grow`], which searches for the slot or inserts it. Returns the values before and
    /// after.
    ///
    /// The id is split into integers so that it is passed in registers. Otherwise the inlined fast path would have to
    /// store the id to memory each time.
    #[inline(never)]
    fn grow_slow(
        &mut self,
        name: u128,
        incarnation: u64,
        update: impl FnOnce(V) -> Result<V, Overflow>,
    ) -> Result<(V, V), Overflow> {
        let replica = ReplicaId::new(NodeName::from_word(name), incarnation);
        if let Lists::Any(lists) = &mut self.lists
            && let Ok(at) = search(&lists.ids, replica)
        {
            lists.hint = at;
            let (before, after) = grow_slot(&mut lists.values[at], update)?;
            lists.total += after.gain(before);
            return Ok((before, after));
        }

        let first = update(V::default())?;
        self.insert(replica, first);
        Ok((V::default(), first))
    }

    /// The slot of a replica; bottom if it has none.
    #[inline]
    pub(crate) fn get(&self, replica: ReplicaId) -> V {
        self.find(replica)
            .map_or_else(|_| V::default(), |at| self.lists.values()[at])
    }

    /// The slots in id order.
    pub(crate) fn iter(
        &self,
    ) -> impl DoubleEndedIterator<Item = (ReplicaId, V)> + ExactSizeIterator + '_ {
        self.lists
            .ids()
            .iter()
            .copied()
            .zip(self.lists.values().iter().copied())
    }

    /// The sum of all slots.
    #[inline]
    pub(crate) fn total(&self) -> V::Total {
        match &self.lists {
            Lists::Empty => V::Total::default(),
            Lists::One(_, value) => value.gain(V::default()),
            Lists::Any(lists) => lists.total,
        }
    }

    #[inline]
    fn find(&self, replica: ReplicaId) -> Result<usize, usize> {
        match &self.lists {
            Lists::Any(lists) if lists.ids.get(lists.hint) == Some(&replica) => Ok(lists.hint),
            lists => search(lists.ids(), replica),
        }
    }

    /// Inserts the slot of a replica that has none, unless `value` is at bottom. The hint points to it
    /// afterwards.
    #[inline(never)]
    fn insert(&mut self, replica: ReplicaId, value: V) {
        let position = search(self.lists.ids(), replica);
        if let Err(at) = position
            && !value.is_bottom()
        {
            self.lists.insert(at, replica, value);
            if let Lists::Any(lists) = &mut self.lists {
                lists.hint = at;
            }
        }
    }

    /// Joins one slot. The hint stays at the slot that was changed here last, because joined slots belong to
    /// other replicas.
    fn join_one(&mut self, replica: ReplicaId, value: V) {
        match (self.find(replica), &mut self.lists) {
            (Ok(_), Lists::One(_, slot)) => slot.join(&value),
            (Ok(at), Lists::Any(lists)) => lists.total += join_slot(&mut lists.values[at], value),
            (Ok(at) | Err(at), lists) => lists.insert(at, replica, value),
        }
    }

    /// Joins the slots of `other` in place, up to the first one that is missing here. Returns the index at which that
    /// slot belongs here and its index in `other`, or `None` if all slots were joined.
    fn join_common(&mut self, other: &Self) -> Option<(usize, usize)> {
        let sparse = self.is_much_larger_than(other);
        let lists = self.lists.make_many();
        let mut at = 0;
        for (from, (replica, value)) in other.iter().enumerate() {
            at += count_before(&lists.ids[at..], replica, sparse);
            if lists.ids.get(at) != Some(&replica) {
                return Some((at, from));
            }
            lists.total += join_slot(&mut lists.values[at], value);
        }
        None
    }

    /// Joins the slots of `other` from the index `from` on, by merging them with the slots here from the index `at` on.
    /// Builds new vectors in one pass.
    fn merge(&mut self, other: &Self, mut at: usize, from: usize) {
        let ours = self.lists.make_many();
        let hinted = ours.ids.get(ours.hint).copied();
        let capacity = ours.ids.len() + other.len() - from;

        let mut ids = Vec::with_capacity(capacity);
        let mut values = Vec::with_capacity(capacity);
        ids.extend_from_slice(&ours.ids[..at]);
        values.extend_from_slice(&ours.values[..at]);

        for (replica, value) in other.iter().skip(from) {
            // Copy the slots that `other` lacks, up to this replica.
            while at < ours.ids.len() && ours.ids[at] < replica {
                ids.push(ours.ids[at]);
                values.push(ours.values[at]);
                at += 1;
            }

            let mut slot = V::default();
            if ours.ids.get(at) == Some(&replica) {
                slot = ours.values[at];
                at += 1;
            }
            ours.total += join_slot(&mut slot, value);
            ids.push(replica);
            values.push(slot);
        }

        ids.extend_from_slice(&ours.ids[at..]);
        values.extend_from_slice(&ours.values[at..]);
        ids.shrink_to_fit();
        values.shrink_to_fit();

        ours.hint = hinted.and_then(|id| search(&ids, id).ok()).unwrap_or(0);
        ours.ids = ids;
        ours.values = values;
    }

    fn len(&self) -> usize {
        self.lists.ids().len()
    }

    /// True if `other` has so few slots, compared with this map, that searching for each is faster than a
    /// scan.
    fn is_much_larger_than(&self, other: &Self) -> bool {
        let steps = self.len().checked_ilog2().unwrap_or(0) as usize;
        other.len().saturating_mul(2 * steps) < self.len()
    }

    /// The values here for the replicas of `other`, in the same order; bottom for a replica without a slot.
    fn values_for<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = V> + 'a {
        let sparse = self.is_much_larger_than(other);
        let ids = self.lists.ids();
        let values = self.lists.values();

        let mut from = 0;
        other.lists.ids().iter().map(move |replica| {
            from += count_before(&ids[from..], *replica, sparse);
            if ids.get(from) == Some(replica) {
                values[from]
            } else {
                V::default()
            }
        })
    }
}

/// Applies `update` to a slot and returns the values before and after.
#[expect(clippy::inline_always, reason = "see `Slots::grow`")]
#[inline(always)]
fn grow_slot<V: Slot>(
    slot: &mut V,
    update: impl FnOnce(V) -> Result<V, Overflow>,
) -> Result<(V, V), Overflow> {
    let before = *slot;
    *slot = update(before)?;
    Ok((before, *slot))
}

/// Joins `value` into a slot and returns the amount by which the total grows.
#[inline]
fn join_slot<V: Slot>(slot: &mut V, value: V) -> V::Total {
    let before = *slot;
    slot.join(&value);
    slot.gain(before)
}

/// The index of `replica`, or the index at which to insert it.
#[inline(never)]
fn search(ids: &[ReplicaId], replica: ReplicaId) -> Result<usize, usize> {
    let at = ids.partition_point(|id| *id < replica);
    if ids.get(at) == Some(&replica) {
        Ok(at)
    } else {
        Err(at)
    }
}

/// The number of `ids` that sort before `replica`. Uses a binary search if `sparse` is true, and a scan otherwise.
#[inline]
fn count_before(ids: &[ReplicaId], replica: ReplicaId, sparse: bool) -> usize {
    if sparse {
        ids.partition_point(|id| *id < replica)
    } else {
        ids.iter().take_while(|id| **id < replica).count()
    }
}

/// True if both lists are equal. Compares blocks of ids without a branch for each id, which is several times
/// as fast.
fn ids_equal(ours: &[ReplicaId], theirs: &[ReplicaId]) -> bool {
    const BLOCK: usize = 16;
    ours.len() == theirs.len()
        && ours
            .chunks(BLOCK)
            .zip(theirs.chunks(BLOCK))
            .all(|(ours, theirs)| {
                ours.iter()
                    .zip(theirs)
                    .filter(|(ours, theirs)| ours != theirs)
                    .count()
                    == 0
            })
}

impl<V: Slot> Default for Slots<V> {
    #[inline]
    fn default() -> Self {
        Self {
            lists: Lists::Empty,
        }
    }
}

impl<V: Slot> PartialEq for Slots<V> {
    fn eq(&self, other: &Self) -> bool {
        self.total() == other.total()
            && self.lists.values() == other.lists.values()
            && ids_equal(self.lists.ids(), other.lists.ids())
    }
}

impl<V: Slot> Eq for Slots<V> {}

impl<V: Slot + Hash> Hash for Slots<V> {
    /// Hashes like a map: the number of slots, then each replica with its value. Digests of states depend on
    /// this.
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.len());
        self.iter().for_each(|slot| slot.hash(state));
    }
}

impl<V: Slot> Lattice for Slots<V> {
    fn join(&mut self, other: &Self) {
        match other.lists {
            Lists::Empty => return,
            Lists::One(replica, value) => return self.join_one(replica, value),
            Lists::Any(_) if self.is_bottom() => return self.clone_from(other),
            Lists::Any(_) => {}
        }

        let lists = self.lists.make_many();

        // Replicas that have exchanged states have the same ids, so their values line up.
        if ids_equal(&lists.ids, other.lists.ids()) {
            let mut gained = V::Total::default();
            for (slot, value) in lists.values.iter_mut().zip(other.lists.values()) {
                gained += join_slot(slot, *value);
            }
            lists.total += gained;
        } else if let Some((at, from)) = self.join_common(other) {
            self.merge(other, at, from);
        }
    }

    fn includes(&self, other: &Self) -> bool {
        if self.len() < other.len() {
            return false;
        }

        let theirs = other.lists.values().iter();
        if ids_equal(self.lists.ids(), other.lists.ids()) {
            return self
                .lists
                .values()
                .iter()
                .zip(theirs)
                .all(|(ours, theirs)| ours.includes(theirs));
        }
        self.values_for(other)
            .zip(theirs)
            .all(|(ours, theirs)| ours.includes(theirs))
    }

    fn difference(&self, known: &Self) -> Self {
        let mut lacking = Self::default();
        for ((replica, value), theirs) in self.iter().zip(known.values_for(self)) {
            let lacks = value.difference(&theirs);
            if !lacks.is_bottom() {
                lacking.lists.insert(lacking.len(), replica, lacks);
            }
        }
        lacking
    }

    fn is_bottom(&self) -> bool {
        self.lists.ids().is_empty()
    }
}

impl Lattice for Count {
    #[inline]
    fn join(&mut self, other: &Self) {
        self.0 = self.0.max(other.0);
    }

    #[inline]
    fn includes(&self, other: &Self) -> bool {
        self.0 >= other.0
    }

    fn difference(&self, known: &Self) -> Self {
        if known.includes(self) { Self(0) } else { *self }
    }

    #[inline]
    fn is_bottom(&self) -> bool {
        self.0 == 0
    }
}

impl Slot for Count {
    type Total = u128;

    #[inline]
    fn gain(self, before: Self) -> u128 {
        u128::from(self.0 - before.0)
    }
}

#[cfg(feature = "serde")]
mod wire {
    use alloc::vec::Vec;
    use core::fmt;
    use core::marker::PhantomData;

    use serde::de::{Error, MapAccess, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Count, Slot, Slots};
    use crate::ReplicaId;
    use crate::encoding::{EncodedReplica, Encoding, Number, next_replica};

    impl Serialize for Count {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            Number(self.0).serialize(serializer)
        }
    }

    impl<'de> Deserialize<'de> for Count {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            Number::deserialize(deserializer).map(|Number(count)| Self(count))
        }
    }

    impl<V: Slot + Serialize> Serialize for Slots<V> {
        /// Serializes as a map in id order.
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            let encoding = Encoding::of(&serializer);
            serializer.collect_map(
                self.iter()
                    .map(|(replica, value)| (EncodedReplica(replica, encoding), value)),
            )
        }
    }

    impl<'de, V: Slot + Deserialize<'de>> Deserialize<'de> for Slots<V> {
        /// Rejects maps that no replica writes: an empty slot, two slots of one replica, and, in binary
        /// formats, replicas out of order. The keys of a JSON object have no order.
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            deserializer.deserialize_map(SlotsVisitor(PhantomData))
        }
    }

    struct SlotsVisitor<V>(PhantomData<V>);

    impl<'de, V: Slot + Deserialize<'de>> Visitor<'de> for SlotsVisitor<V> {
        type Value = Slots<V>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a map from replicas to what they counted")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Slots<V>, A::Error> {
            let mut slots = Slots::default();
            let mut in_order = true;
            // The lists grow as slots are decoded. The length that the input claims is not trusted.
            while let Some((replica, _)) =
                next_replica(&mut map, slots.lists.ids().last().copied())?
            {
                let value: V = map.next_value()?;
                if value.is_bottom() {
                    return Err(A::Error::custom(format_args!(
                        "{replica} has an empty slot"
                    )));
                }
                in_order &= slots.lists.ids().last().is_none_or(|last| *last < replica);
                slots.lists.insert(slots.len(), replica, value);
            }

            if !in_order {
                sort(&mut slots)
                    .map_err(|twice| A::Error::custom(format_args!("{twice} has two slots")))?;
            }
            Ok(slots)
        }
    }

    /// Sorts replicas with their indices, or returns one that occurs twice. All types of slot share this sort.
    fn sorted_with_indexes(ids: Vec<ReplicaId>) -> Result<Vec<(ReplicaId, usize)>, ReplicaId> {
        let mut order: Vec<_> = ids.into_iter().zip(0..).collect();
        order.sort_unstable();
        match order.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            Some(twice) => Err(twice[0].0),
            None => Ok(order),
        }
    }

    /// Sorts the slots by replica, or returns a replica that has two.
    fn sort<V: Slot>(slots: &mut Slots<V>) -> Result<(), ReplicaId> {
        let (ids, values): (Vec<ReplicaId>, Vec<V>) = slots.iter().unzip();
        let (ids, values) = sorted_with_indexes(ids)?
            .into_iter()
            .map(|(replica, index)| (replica, values[index]))
            .unzip();

        let lists = slots.lists.make_many();
        lists.ids = ids;
        lists.values = values;
        Ok(())
    }
}
