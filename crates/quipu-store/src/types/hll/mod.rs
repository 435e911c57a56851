//! `HyperLogLog` sketches (HLLs), which estimate the number of distinct elements.
//!
//! Each incarnation adds to its own registers, its *share*. Single additions cannot be subtracted from them, so
//! a removal that has not seen all of a share leaves the whole share. Only its own incarnation can drop a
//! removed share, because that incarnation may still add to it. `commands.rs` has `PFADD` and its relatives.

pub(crate) mod commands;

use std::borrow::Cow;
use std::ops::Range;
use std::sync::OnceLock;

use quipu_crdt::{HyperLogLog, Lattice, wire};
use quipu_rdb::{put_text, type_byte, write_hll};
use serde::{Deserialize, Serialize};

use super::change::FieldSum;
use super::{ApplyContext, NoChange, Part, is_behind, overlap};
use crate::causal::{Author, Dot, History, Incarnation, Known, Sides};
use crate::collections::Container;

/// The HLL of `PFADD`: 16,384 registers, a standard error of 0.81 %, as in Redis.
pub(crate) type Hll = HyperLogLog<14>;

/// Size of a share in a snapshot, in bytes.
const SHARE_SIZE: usize = 12_288;

/// Bits of a hash after those that select the register.
const RANK_BITS: u32 = 50;

/// Returns an HLL whose registers have these values, as they are decoded from Redis's encoding.
pub(crate) fn hll_of(ranks: &[u8]) -> Hll {
    let mut hll = Hll::default();
    for (register, rank) in (0..).zip(ranks).filter(|(_, rank)| **rank > 0) {
        // A hash that raises the register to this rank.
        let first = RANK_BITS
            .checked_sub((*rank).into())
            .map_or(0, |bit| 1 << bit);
        hll.add_hash(register << RANK_BITS | first);
    }
    hll
}

/// The shares of all incarnations that have added to an HLL.
#[derive(Clone)]
pub(crate) struct HllShares {
    shares: Vec<HllShare>,
    /// The estimate for the union of several shares, until one of them changes.
    count: OnceLock<u64>,
}

/// The registers that one incarnation has added.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct HllShare {
    /// The change number of the first addition.
    first: u64,
    /// The last addition.
    last: Dot,
    /// The change number up to which other sites have removed the additions, or 0.
    removed: u64,
    registers: Hll,
}

impl HllShare {
    /// Returns true if some addition is not removed. All registers of the share then count.
    const fn is_alive(&self) -> bool {
        self.last.number() > self.removed
    }

    /// Returns this share after applying the removals that `other` knows. `other` must not know newer
    /// additions to the share. Returns `None` if `other` has dropped the share.
    fn merged(&self, other: &HllShares, known: &Known) -> Option<Self> {
        // After a flush, a share begins with the first addition that the flush had not seen.
        let overlaps = |same: &&Self| overlap((self.first, self.last), (same.first, same.last));
        match other.shares.iter().find(overlaps) {
            Some(same) => Some(Self {
                removed: self.removed.max(same.removed),
                ..self.clone()
            }),
            None if known.has(self.last) => None,
            None => Some(self.clone()),
        }
    }
}

impl HllShares {
    const fn of(shares: Vec<HllShare>) -> Self {
        Self {
            shares,
            count: OnceLock::new(),
        }
    }

    /// Returns the shares for writing, and drops the cached estimate.
    fn shares_mut(&mut self) -> &mut Vec<HllShare> {
        self.count.take();
        &mut self.shares
    }

    /// Adds registers to the latest share of the incarnation of `dot`, unless that already has a later addition.
    /// Starts a new share if there is none, or if its last addition precedes `mark`: the change number at which
    /// the incarnation last began to write to the expired key, or 0.
    pub(crate) fn add(&mut self, dot: Dot, registers: &Hll, mark: u64) {
        let own = self
            .shares_mut()
            .iter_mut()
            .filter(|share| share.last.incarnation() == dot.incarnation());
        match own.max_by_key(|share| share.last) {
            Some(share) if share.last.number() > dot.number() => {}
            Some(share) if share.last.number() >= mark => {
                share.last = dot;
                share.registers.join(registers);
            }
            _ => {
                let registers = registers.clone();
                self.shares_mut().push(HllShare {
                    first: dot.number(),
                    last: dot,
                    removed: 0,
                    registers,
                });
            }
        }
    }

    /// Returns the union of all shares that are not removed.
    pub(crate) fn union(&self) -> Hll {
        let mut union = Hll::default();
        for share in self.shares.iter().filter(|share| share.is_alive()) {
            union.join(&share.registers);
        }
        union
    }

    /// Returns the estimated number of elements.
    pub(crate) fn count(&self) -> u64 {
        match &self.shares[..] {
            [share] if share.is_alive() => share.registers.value(),
            _ => *self.count.get_or_init(|| self.union().value()),
        }
    }

    /// Returns the union in Redis's encoding.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        write_hll(&self.union().ranks().collect::<Vec<_>>())
    }

    /// Returns true if elements were added before format 5, with another hash.
    pub(crate) fn has_legacy_hash(&self, history: &History) -> bool {
        // Only changes before format 5 have no time.
        self.shares.iter().any(|share| {
            share.is_alive() && history.time(Dot::new(share.last.incarnation(), share.first)) == 0
        })
    }

    /// Returns true if adding `one`, the HLL of a single element, would not change the union.
    pub(crate) fn has_register(&self, one: &Hll) -> bool {
        self.shares
            .iter()
            .any(|share| share.is_alive() && share.registers.includes(one))
    }
}

impl Part for HllShares {
    type Change<'a> = NoChange;

    fn apply(&mut self, change: &NoChange, _: &ApplyContext<'_>) {
        match *change {}
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        self.shares_mut()
            .retain(|share| share.last.incarnation() != author.dot.incarnation());
        for share in self.shares_mut() {
            let until = author.seen_of(share.last.incarnation());
            if until >= share.first {
                share.removed = share.removed.max(until);
            }
        }
    }

    fn leaves_traces(&self) -> bool {
        true
    }

    fn has_leftovers(&self, incarnation: Incarnation) -> bool {
        self.shares
            .iter()
            .any(|share| share.last.incarnation() == incarnation && !share.is_alive())
    }

    fn drop_leftovers(&mut self, incarnation: Incarnation) {
        self.shares_mut()
            .retain(|share| share.last.incarnation() != incarnation || share.is_alive());
    }

    fn encoding(&self, _: &History) -> &'static str {
        "raw"
    }

    fn put_rdb(&self, bytes: &mut Vec<u8>, _: &History) -> u8 {
        put_text(bytes, &self.to_bytes());
        type_byte::STRING
    }

    fn memory(&self, _: &History, _: usize) -> usize {
        wire::encode(&self.union()).len()
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        let share = |share: &HllShare| {
            (
                history.wire_id(share.last),
                share.removed,
                share.registers.value(),
            )
        };
        format!("{:?}", super::sorted(self.shares.iter().map(share)))
    }
}

impl Container for HllShares {
    type Snapshot<'a> = Cow<'a, [HllShare]>;

    fn new(_: u64) -> Self {
        Self::of(Vec::new())
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.shares.iter().any(|share| test(share.last))
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, _: u64) -> Self {
        Self::of(
            self.shares_mut()
                .extract_if(.., |share| is_old(share.last))
                .collect(),
        )
    }

    fn join(&mut self, other: Self) {
        for share in other.shares {
            let is_same = |known: &&mut HllShare| {
                (known.last.incarnation(), known.first) == (share.last.incarnation(), share.first)
            };
            match self.shares_mut().iter_mut().find(is_same) {
                Some(known) if known.last < share.last => *known = share,
                Some(_) => {}
                None => self.shares_mut().push(share),
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.shares.is_empty()
    }

    fn is_visible(&self) -> bool {
        self.shares.iter().any(HllShare::is_alive)
    }

    /// All shares are in cell 0.
    fn end(&self) -> usize {
        1
    }

    fn size_at(&self, cell: u32) -> usize {
        if cell == 0 {
            SHARE_SIZE * self.shares.len()
        } else {
            0
        }
    }

    fn snapshot(&self, cells: Range<u32>) -> Self::Snapshot<'_> {
        Cow::Borrowed(if cells.contains(&0) {
            &self.shares
        } else {
            &[]
        })
    }

    fn restore(&mut self, snapshot: Self::Snapshot<'_>, name: &impl Fn(Dot) -> Dot) {
        let renamed = |share: HllShare| HllShare {
            last: name(share.last),
            ..share
        };
        self.shares_mut()
            .extend(snapshot.into_owned().into_iter().map(renamed));
    }

    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, _: u64) {
        // Take each incarnation's shares from the store that knows more of its changes.
        let is_behind = |share: &&HllShare| is_behind(share.last, sides);
        let ours = self.shares.iter().filter(|share| !is_behind(share));
        let ours = ours.filter_map(|share| share.merged(other, &sides.theirs));
        let theirs = other
            .shares
            .iter()
            .filter(is_behind)
            .filter_map(|share| share.merged(self, &sides.ours));
        *self = Self::of(ours.chain(theirs).collect());
    }
}
