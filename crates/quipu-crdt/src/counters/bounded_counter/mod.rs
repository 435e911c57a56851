//! A counter that never goes below zero (bounded counter, escrow counter).
//!
//! Each replica has a row that only it changes and that only grows. The row holds the rights that the replica created,
//! consumed, and transferred to each other replica. The code calls a transfer a *gift*.
//!
//! ```text
//! rights of r  =  created by r + given to r by all others - given away by r - consumed by r
//! value        =  all created - all consumed  =  the sum of all rights
//! ```
//!
//! *Why no read is negative.* If rows were sent alone, a reader could see `n1` consume a right that it received from
//! `n0` without seeing `n0` create and transfer it, and read -1. So a delta also holds the rows on which its own row
//! depends. Every state, delta and difference keeps this invariant: no row has consumed and transferred more than it
//! created and received, as far as that state knows. A join keeps the invariant, since it takes the newer version of
//! each row, which comes with the rows on which it depends. Only a replica that spends the same rights twice breaks it:
//! see [`BoundedCounter::oversold`].

mod error;
mod gifts;
mod row;
#[cfg(feature = "serde")]
mod wire;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};
use core::fmt;
use core::hash::{Hash, Hasher};

pub use error::{InsufficientRights, RightsError};
use gifts::Gifts;
use row::Row;

use crate::causality::slots::Count;
use crate::{Lattice, Overflow, ReplicaId};

/// A counter that never goes below zero, such as a stock (bounded counter, escrow counter).
///
/// Each replica records how much it has added, taken and given to others. These numbers only grow, and a join keeps the
/// newest ones of each replica.
///
/// A replica may decrement the counter only if it holds the **rights** to do so. An increment creates rights
/// for the replica that makes it. A decrement uses up the replica's own rights. A transfer gives some of them to
/// another replica. So each replica decides alone and at once, even while it is offline, and no two replicas
/// can take the same last piece.
///
/// ```
/// use quipu_crdt::{BoundedCounter, Lattice, RightsError, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice = BoundedCounter::default();
/// at_alice.increment(alice, 3)?;
/// let mut at_bob = at_alice.clone();
///
/// // Three are in stock, but bob may take none, because alice may take them all at this moment.
/// let Err(RightsError::Insufficient(answer)) = at_bob.decrement(bob, 1) else { unreachable!() };
/// assert_eq!((answer.here, &answer.elsewhere[..]), (0, &[(alice, 3)][..]));
/// assert!(!answer.is_total_too_small());
///
/// at_bob.join(&at_alice.transfer(alice, bob, 1)?);
/// at_bob.decrement(bob, 1)?;
/// assert_eq!((at_bob.value(), at_bob.rights(bob), at_bob.rights(alice)), (2, 0, 2));
/// # Ok::<(), RightsError>(())
/// ```
///
/// # Concurrent changes
/// Three are in stock. Alice holds two rights, Bob one.
///
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice takes 2, Bob takes 1 | 0 |
/// | Alice takes 1, Bob tries to take 2 | 2: Bob got an error that names Alice and her two rights |
/// | Alice gives Bob 1, Bob takes 1 | 2: Alice and Bob hold one right each |
///
/// # Replicas that lost their newest changes
/// Alice holds 10 rights, takes 6, crashes, and returns with a backup in which she still has 10. If she takes
/// 6 again, twelve pieces are sold and the joined state says 6. No join can detect this. So a node that may
/// have lost anything must return under a new incarnation (see [`ReplicaId`]), which holds no rights. The
/// rights of its earlier incarnation stay counted and unused, since nobody knows which of them were used. A
/// node that has lost nothing can take them over with [`BoundedCounter::inherit`].
///
/// # Cost
/// For n replicas, a change takes O(log n) for each row in its delta: the replica's own row and, transitively, the rows
/// of the replicas from which its rights came. Reading the rights of one replica takes O(log n), and reading the value
/// O(n). Memory is about 130 bytes for each replica, and 64 for each further replica that it transferred rights to.
///
/// # Limits
/// Each number of a replica is 64 bits wide, and a change that does not fit is an error. The value is 128 bits wide and
/// exact. For an upper bound, count the remaining capacity instead. The counter never moves rights by itself: the
/// program transfers them, and the error lists the replicas that hold some.
///
/// *Source:* Balegas, Serra, Duarte, Ferreira, Rodrigues, Preguiça, Shapiro and Najafzadeh, *Extending
/// Eventually Consistent Cloud Databases for Enforcing Numeric Invariants*, 2015; O'Neil, *The Escrow
/// Transactional Method*, 1986.
#[derive(Clone, Default)]
pub struct BoundedCounter {
    /// No row is empty.
    rows: BTreeMap<ReplicaId, Row>,
    /// The transfers in `rows`, by receiver.
    gifts: Gifts,
}

impl BoundedCounter {
    /// Adds `amount` in the name of `replica`, which must be the caller's own id, and returns the delta. The
    /// replica gets as many rights. Adding 0 changes nothing and returns the empty delta.
    ///
    /// # Errors
    /// [`Overflow`] if the sum that this replica has added would exceed 2^64 - 1. Nothing is changed then.
    pub fn increment(&mut self, replica: ReplicaId, amount: u64) -> Result<Self, Overflow> {
        self.update_row(replica, |row| {
            row.created = row.created.checked_add(amount).ok_or(Overflow)?;
            Ok(())
        })
    }

    /// Takes `amount` away in the name of `replica`, which must be the caller's own id, and returns the delta. Taking
    /// 0 changes nothing and returns the empty delta.
    ///
    /// # Errors
    /// [`RightsError::Insufficient`] if the replica does not hold enough rights. The stock may be large
    /// enough, but that cannot be decided here. [`RightsError::Overflow`] if the sum that this replica has
    /// taken away would exceed 2^64 - 1. Nothing is changed then.
    pub fn decrement(&mut self, replica: ReplicaId, amount: u64) -> Result<Self, RightsError> {
        self.check_rights(replica, amount)?;

        let delta = self.update_row(replica, |row| {
            row.consumed = row.consumed.checked_add(amount).ok_or(Overflow)?;
            Ok(())
        });
        Ok(delta?)
    }

    /// Gives `amount` rights of `replica`, which must be the caller's own id, to `to`, and returns the delta.
    /// The value stays the same. `to` may be a replica that is not known here yet: the rights wait for it.
    /// Giving 0 changes nothing and returns the empty delta.
    ///
    /// # Errors
    /// [`RightsError::ToItself`] if both ids are the same; [`RightsError::Insufficient`] as for
    /// [`BoundedCounter::decrement`]; [`RightsError::Overflow`] if the sum of all transfers to `to` would exceed
    /// 2^64 - 1. Nothing is changed then.
    pub fn transfer(
        &mut self,
        replica: ReplicaId,
        to: ReplicaId,
        amount: u64,
    ) -> Result<Self, RightsError> {
        if replica == to {
            return Err(RightsError::ToItself);
        }
        self.check_rights(replica, amount)?;

        let give = |Count(before): Count| before.checked_add(amount).map(Count).ok_or(Overflow);
        Ok(self.update_row(replica, |row| row.given.grow(to, give).map(drop))?)
    }

    /// Gives all rights of `old`, an earlier incarnation of the caller's node, to `new`, the present one.
    /// Returns the delta.
    ///
    /// **Call this only if `old`'s row is provably complete here**, or rights are used twice:
    /// - This state holds every change that was ever made to `old`'s row, by `old` itself and by incarnations
    ///   that inherited from it. Each change was durable before it was acknowledged or sent. All durable
    ///   changes have been read back and are known to be the newest (no backup, no copy of a disk, no lost
    ///   tail).
    /// - `old` has ended, and of all later incarnations only `new` changes its row from now on.
    /// - The delta is durable before the rights are used, as with every change.
    ///
    /// The deltas of an incarnation that uses inherited rights also hold the rows of the incarnations from
    /// which it got them. So a node whose row is complete should keep its id; it then has nothing to inherit.
    ///
    /// Replicas that do not know `new` yet may transfer more rights to `old`. Call this method again to inherit them.
    /// If an incarnation inherited from `old` and then lost changes, no later incarnation may inherit from `old`,
    /// because the lost changes may include changes to `old`'s row.
    ///
    /// # Errors
    /// [`RightsError::NotAnEarlierLife`] unless the two are different incarnations of one node;
    /// [`RightsError::Overflow`] if the sum that `old` gave to `new` would exceed 2^64 - 1. Nothing is
    /// changed then.
    pub fn inherit(&mut self, old: ReplicaId, new: ReplicaId) -> Result<Self, RightsError> {
        if old.node != new.node || old == new {
            return Err(RightsError::NotAnEarlierLife { old, new });
        }

        let all = u64::try_from(self.rights(old)).map_err(|_| Overflow)?;
        self.transfer(old, new, all)
    }

    /// The sum that was added minus the sum that was taken away, as far as known here. It equals the sum of
    /// all rights.
    ///
    /// If a replica sold twice, see [`BoundedCounter::oversold`], the result is 0 instead of a negative
    /// number.
    pub fn value(&self) -> u128 {
        let created: u128 = self.rows.values().map(|row| u128::from(row.created)).sum();
        let consumed = self.rows.values().map(|row| u128::from(row.consumed)).sum();
        created.saturating_sub(consumed)
    }

    /// The amount that `replica` may take away, as far as known here. A replica knows its own rights exactly, except
    /// for incoming transfers that have not arrived yet.
    pub fn rights(&self, replica: ReplicaId) -> u128 {
        let own = self.rows.get(&replica).map_or(0, Row::own_balance);
        u128::try_from(own + self.gifts.total(replica).cast_signed()).unwrap_or(0)
    }

    /// The replicas that hold rights, as far as known here, each with the number of its rights. The largest
    /// number comes first; replicas with equal numbers are in id order.
    pub fn holders(&self) -> Vec<(ReplicaId, u128)> {
        let mut holders = Vec::new();
        for (replica, balance) in self.balances() {
            if balance > 0 {
                holders.push((replica, balance.unsigned_abs()));
            }
        }

        holders.sort_by_key(|(replica, rights)| (Reverse(*rights), *replica));
        holders
    }

    /// The replicas that have a row here, in id order: those that are known to have incremented, decremented or
    /// transferred anything.
    pub fn replicas(&self) -> impl ExactSizeIterator<Item = ReplicaId> + '_ {
        self.rows.keys().copied()
    }

    /// The number of rights by which rows are overdrawn. It is 0 unless a replica has come back under an old
    /// id without its newest changes.
    ///
    /// If the result is not 0, something was sold twice. The reverse does not hold, because most such sales
    /// leave no trace in any state. An overdrawn state can be joined, read, encoded and decoded like any
    /// other.
    pub fn oversold(&self) -> u128 {
        self.balances()
            .into_values()
            .map(|balance| balance.min(0).unsigned_abs())
            .sum()
    }

    /// Returns an error if `replica` holds fewer rights than `amount`.
    fn check_rights(&self, replica: ReplicaId, amount: u64) -> Result<(), InsufficientRights> {
        // The replica's own row usually covers the amount, which saves looking up its incoming transfers.
        let covered = self
            .rows
            .get(&replica)
            .is_some_and(|row| row.own_balance() >= i128::from(amount));
        if covered || self.rights(replica) >= u128::from(amount) {
            return Ok(());
        }

        let mut elsewhere = self.holders();
        elsewhere.retain(|(holder, _)| *holder != replica);
        Err(InsufficientRights {
            asked: amount,
            here: self.rights(replica),
            elsewhere,
        })
    }

    /// Changes one row and returns the delta: that row and the rows on which it depends. The delta is empty if the row
    /// did not change.
    fn update_row(
        &mut self,
        replica: ReplicaId,
        change: impl FnOnce(&mut Row) -> Result<(), Overflow>,
    ) -> Result<Self, Overflow> {
        let before = self.rows.get(&replica);
        let mut after = before.cloned().unwrap_or_default();
        change(&mut after)?;
        if before.map_or(after.is_bottom(), |before| *before == after) {
            return Ok(Self::default());
        }

        self.join_row(replica, after);
        Ok(self.rows_with_dependencies([replica]))
    }

    /// Joins `row` into the row of `replica`, and updates the index of transfers.
    fn join_row(&mut self, replica: ReplicaId, row: Row) {
        self.gifts.update(replica, self.rows.get(&replica), &row);
        match self.rows.get_mut(&replica) {
            Some(known) => known.join(&row),
            None => drop(self.rows.insert(replica, row)),
        }
    }

    /// Returns the rows of `wanted` and the rows on which they depend. While a replica in the result is overdrawn, the
    /// rows of replicas that transferred rights to it are added, the largest transfer first.
    fn rows_with_dependencies(&self, wanted: impl IntoIterator<Item = ReplicaId>) -> Self {
        let mut part = Self::default();
        let mut balances = BTreeMap::new();
        // The replicas whose balance in `part` may still be negative.
        let mut unchecked = BTreeSet::new();
        // For each replica, the smallest incoming transfer that was considered so far.
        let mut last_gift = BTreeMap::new();
        let mut next: Vec<ReplicaId> = wanted.into_iter().collect();

        while let Some(replica) = next.pop() {
            let row = &self.rows[&replica];
            row.add_to_balances(replica, &mut balances);
            part.join_row(replica, row.clone());
            unchecked.insert(replica);

            // Find the next row to add: the row of a replica that transferred rights to an overdrawn replica.
            while next.is_empty()
                && let Some(receiver) = unchecked.first().copied()
            {
                let gift = self
                    .gifts
                    .next_largest(receiver, last_gift.get(&receiver).copied());
                if let Some(gift) = gift
                    && balances[&receiver] < 0
                {
                    last_gift.insert(receiver, gift);
                    let (_, giver) = gift;
                    if !part.rows.contains_key(&giver) {
                        next.push(giver);
                    }
                } else {
                    unchecked.pop_first();
                }
            }
        }
        part
    }

    /// The rights of each replica. They are below 0 only if a replica sold twice.
    fn balances(&self) -> BTreeMap<ReplicaId, i128> {
        let mut balances = BTreeMap::new();
        for (replica, row) in &self.rows {
            row.add_to_balances(*replica, &mut balances);
        }
        balances
    }

    /// The numbers of the state, each under a unique key. A join takes the maximum of each.
    #[cfg(feature = "wire")]
    pub(crate) fn maxima(&self) -> impl Iterator<Item = ((ReplicaId, &str, ReplicaId), u64)> {
        self.rows.iter().flat_map(|(&owner, row)| {
            let own = [
                ((owner, "created", owner), row.created),
                ((owner, "consumed", owner), row.consumed),
            ];
            let given = row
                .given
                .iter()
                .map(move |(to, amount)| ((owner, "given", to), amount.0));
            given.chain(own)
        })
    }
}

impl Lattice for BoundedCounter {
    fn join(&mut self, other: &Self) {
        for (replica, row) in &other.rows {
            self.join_row(*replica, row.clone());
        }
    }

    fn includes(&self, other: &Self) -> bool {
        other.rows.iter().all(|(replica, theirs)| {
            self.rows
                .get(replica)
                .is_some_and(|row| row.includes(theirs))
        })
    }

    /// The rows that `known` lacks, and those on which they depend. So the difference is also a state without
    /// negative rights, for every receiver.
    fn difference(&self, known: &Self) -> Self {
        let is_known = |replica, row| {
            known
                .rows
                .get(replica)
                .is_some_and(|theirs: &Row| theirs.includes(row))
        };
        let lacking = self
            .rows
            .iter()
            .filter(|(replica, row)| !is_known(*replica, row));
        self.rows_with_dependencies(lacking.map(|(replica, _)| *replica))
    }

    fn is_bottom(&self) -> bool {
        self.rows.is_empty()
    }
}

impl PartialEq for BoundedCounter {
    fn eq(&self, other: &Self) -> bool {
        self.rows == other.rows
    }
}

impl Eq for BoundedCounter {}

impl Hash for BoundedCounter {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.rows.hash(state);
    }
}

impl PartialOrd for BoundedCounter {
    /// Compares known changes, not values: see [`Lattice::compare`].
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.compare(other)
    }
}

impl fmt::Debug for BoundedCounter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(&self.rows).finish()
    }
}
