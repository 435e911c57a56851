//! `HyperLogLog` sketches (HLLs), which estimate the number of distinct elements.
//!
//! Each incarnation adds to a share of its own. Registers cannot be taken apart, so a removal that has not
//! seen all of a share removes nothing of it. Only its own incarnation can drop a removed share, because that
//! incarnation may still add to it. `commands.rs` has `PFADD` and its relatives.

pub(crate) mod commands;

use std::borrow::Cow;
use std::ops::Range;

use quipu_crdt::{HyperLogLog, Lattice, wire};
use quipu_rdb::{mark, put_text, write_hll};
use serde::{Deserialize, Serialize};

use super::change::FieldSum;
use super::{ApplyContext, NoChange, Part, is_behind, overlap};
use crate::causal::{Author, Dot, History, Incarnation, Known, Sides};
use crate::collections::Container;

/// The HLL of `PFADD`: 16,384 registers, a standard error of 0.81 %, as in Redis.
pub(crate) type Hll = HyperLogLog<14>;

/// Size of a share in a snapshot, in bytes.
const SHARE: usize = 12_288;

/// Bits of a hash after those that select the register.
const BITS: u32 = 50;

pub(crate) fn hll_of(ranks: &[u8]) -> Hll {
    let mut hll = Hll::default();
    for (register, rank) in (0..).zip(ranks).filter(|(_, rank)| **rank > 0) {
        // A hash that raises the register to this rank.
        let first = BITS.checked_sub((*rank).into()).map_or(0, |bit| 1 << bit);
        hll.add_hash(register << BITS | first);
    }
    hll
}

/// The shares of all incarnations that have added to an HLL.
#[derive(Clone)]
pub(crate) struct HllShares(Vec<HllShare>);

/// The registers that one incarnation has added.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct HllShare {
    /// Number of the first addition.
    first: u64,
    last: Dot,
    /// The number up to which others have removed the share.
    removed: u64,
    registers: Hll,
}

impl HllShare {
    const fn is_alive(&self) -> bool {
        self.last.number() > self.removed
    }

    /// Returns what remains after the removals of a store that knows at most as many additions of this share.
    fn merged(&self, other: &HllShares, known: &Known) -> Option<Self> {
        // After a flush, a share begins with the first addition that the flush had not seen.
        let overlaps = |same: &&Self| overlap((self.first, self.last), (same.first, same.last));
        match other.0.iter().find(overlaps) {
            Some(same) => Some(Self { removed: self.removed.max(same.removed), ..self.clone() }),
            None => (!known.has(self.last)).then(|| self.clone()),
        }
    }
}

impl HllShares {
    /// Adds registers to the author's share. If that has nothing after `mark`, a new share begins.
    pub(crate) fn add(&mut self, dot: Dot, registers: &Hll, mark: u64) {
        let own = self.0.iter_mut().filter(|share| share.last.incarnation() == dot.incarnation());
        match own.max_by_key(|share| share.last) {
            Some(share) if share.last.number() > dot.number() => {}
            Some(share) if share.last.number() >= mark => {
                share.last = dot;
                share.registers.join(registers);
            }
            _ => {
                let registers = registers.clone();
                self.0.push(HllShare { first: dot.number(), last: dot, removed: 0, registers });
            }
        }
    }

    pub(crate) fn union(&self) -> Hll {
        let mut union = Hll::default();
        self.0.iter().filter(|share| share.is_alive()).for_each(|share| union.join(&share.registers));
        union
    }

    /// Returns the union in the form of Redis.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        write_hll(&self.union().ranks().collect::<Vec<_>>())
    }

    /// Returns true if elements were added before format 5, with another hash.
    pub(crate) fn has_earlier_hash(&self, history: &History) -> bool {
        // Changes have had times since then.
        self.0.iter().any(|share| {
            share.is_alive() && history.time(Dot::new(share.last.incarnation(), share.first)) == 0
        })
    }

    /// Returns true if the union has the register of `one`, an HLL of a single element.
    pub(crate) fn has_register(&self, one: &Hll) -> bool {
        self.0.iter().any(|share| share.is_alive() && share.registers.includes(one))
    }
}

impl Part for HllShares {
    type Change<'a> = NoChange;

    fn apply(&mut self, change: &NoChange, _: &ApplyContext<'_>) {
        match *change {}
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        self.0.retain(|share| share.last.incarnation() != author.dot.incarnation());
        for share in &mut self.0 {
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
        self.0.iter().any(|share| share.last.incarnation() == incarnation && !share.is_alive())
    }

    fn drop_leftovers(&mut self, incarnation: Incarnation) {
        self.0.retain(|share| share.last.incarnation() != incarnation || share.is_alive());
    }

    fn encoding(&self, _: &History) -> &'static str {
        "raw"
    }

    fn put_rdb(&self, bytes: &mut Vec<u8>, _: &History) -> u8 {
        put_text(bytes, &self.to_bytes());
        mark::STRING
    }

    fn memory(&self, _: &History, _: usize) -> usize {
        wire::encode(&self.union()).len()
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        let share = |share: &HllShare| (history.wire_id(share.last), share.removed, share.registers.value());
        format!("{:?}", super::sorted(self.0.iter().map(share)))
    }
}

impl Container for HllShares {
    type Snapshot<'a> = Cow<'a, [HllShare]>;

    fn new(_: u64) -> Self {
        Self(Vec::new())
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.0.iter().any(|share| test(share.last))
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, _: u64) -> Self {
        Self(self.0.extract_if(.., |share| is_old(share.last)).collect())
    }

    fn join(&mut self, other: Self) {
        for share in other.0 {
            let is_same = |known: &&mut HllShare| {
                (known.last.incarnation(), known.first) == (share.last.incarnation(), share.first)
            };
            match self.0.iter_mut().find(is_same) {
                Some(known) if known.last < share.last => *known = share,
                Some(_) => {}
                None => self.0.push(share),
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn is_visible(&self) -> bool {
        self.0.iter().any(HllShare::is_alive)
    }

    /// All shares are in cell 0.
    fn end(&self) -> usize {
        1
    }

    fn size_at(&self, cell: u32) -> usize {
        if cell == 0 { SHARE * self.0.len() } else { 0 }
    }

    fn snapshot(&self, cells: Range<u32>) -> Self::Snapshot<'_> {
        Cow::Borrowed(if cells.contains(&0) { &self.0 } else { &[] })
    }

    fn restore(&mut self, snapshot: Self::Snapshot<'_>, name: &impl Fn(Dot) -> Dot) {
        let renamed = |share: HllShare| HllShare { last: name(share.last), ..share };
        self.0.extend(snapshot.into_owned().into_iter().map(renamed));
    }

    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, _: u64) {
        let is_behind = |share: &&HllShare| is_behind(share.last, sides);
        let ours = self.0.iter().filter(|share| !is_behind(share));
        let ours = ours.filter_map(|share| share.merged(other, &sides.theirs));
        let theirs = other.0.iter().filter(is_behind).filter_map(|share| share.merged(self, &sides.ours));
        self.0 = ours.chain(theirs).collect();
    }
}
