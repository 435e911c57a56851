//! `HyperLogLog` sketches (HLLs), which estimate the number of distinct elements.
//!
//! Each incarnation adds to its own registers, its *sketch*. Single additions cannot be subtracted from them, so
//! a removal that has not seen all of a sketch leaves the whole sketch. Only its own incarnation can drop a
//! removed sketch, because that incarnation may still add to it. `commands.rs` has `PFADD` and its relatives.

pub(crate) mod commands;

use std::borrow::Cow;
use std::ops::Range;
use std::sync::OnceLock;

use quipu_crdt::{HyperLogLog, Lattice};
use quipu_rdb::{put_text, type_byte, write_hll};
use serde::{Deserialize, Serialize};

use super::change::FieldSum;
use super::{ApplyContext, NoChange, Part, is_behind, overlap};
use crate::causal::{Author, Dot, History, Incarnation, Known, Sides};
use crate::collections::Container;
use crate::collections::memory;

/// The HLL of `PFADD`: 16,384 registers, a standard error of 0.81 %, as in Redis.
pub(crate) type Hll = HyperLogLog<14>;

/// Size of a sketch in a snapshot, in bytes.
const SKETCH_SIZE: usize = 12_288;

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

/// The sketches of all incarnations that have added to an HLL.
#[derive(Clone)]
pub(crate) struct HllSketches {
    sketches: Vec<HllSketch>,
    /// The estimate for the union of several sketches, until one of them changes.
    count: OnceLock<u64>,
}

/// The registers that one incarnation has added.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct HllSketch {
    /// The change number of the first addition.
    first: u64,
    /// The last addition.
    last: Dot,
    /// The change number up to which other sites have removed the additions, or 0.
    removed: u64,
    registers: Hll,
}

impl HllSketch {
    /// Returns true if some addition is not removed. All registers of the sketch then count.
    const fn is_alive(&self) -> bool {
        self.last.number() > self.removed
    }

    /// Returns this sketch after applying the removals that `other` knows. `other` must not know newer
    /// additions to the sketch. Returns `None` if `other` has dropped the sketch.
    fn merged(&self, other: &HllSketches, known: &Known) -> Option<Self> {
        // After a flush, a sketch begins with the first addition that the flush had not seen.
        let overlaps = |same: &&Self| overlap((self.first, self.last), (same.first, same.last));
        match other.sketches.iter().find(overlaps) {
            Some(same) => Some(Self {
                removed: self.removed.max(same.removed),
                ..self.clone()
            }),
            None if known.has(self.last) => None,
            None => Some(self.clone()),
        }
    }
}

impl HllSketches {
    const fn of(sketches: Vec<HllSketch>) -> Self {
        Self {
            sketches,
            count: OnceLock::new(),
        }
    }

    /// Returns the sketches for writing, and drops the cached estimate.
    fn sketches_mut(&mut self) -> &mut Vec<HllSketch> {
        self.count.take();
        &mut self.sketches
    }

    /// Adds registers to the latest sketch of the incarnation of `dot`, unless that already has a later addition.
    /// Starts a new sketch if there is none, or if its last addition precedes `mark`: the change number at which
    /// the incarnation last began to write to the expired key, or 0.
    pub(crate) fn add(&mut self, dot: Dot, registers: &Hll, mark: u64) {
        let own = self
            .sketches_mut()
            .iter_mut()
            .filter(|sketch| sketch.last.incarnation() == dot.incarnation());
        match own.max_by_key(|sketch| sketch.last) {
            Some(sketch) if sketch.last.number() > dot.number() => {}
            Some(sketch) if sketch.last.number() >= mark => {
                sketch.last = dot;
                sketch.registers.join(registers);
            }
            _ => {
                let registers = registers.clone();
                self.sketches_mut().push(HllSketch {
                    first: dot.number(),
                    last: dot,
                    removed: 0,
                    registers,
                });
            }
        }
    }

    /// Returns the union of all sketches that are not removed.
    pub(crate) fn union(&self) -> Hll {
        let mut union = Hll::default();
        for sketch in self.sketches.iter().filter(|sketch| sketch.is_alive()) {
            union.join(&sketch.registers);
        }
        union
    }

    /// Returns the estimated number of elements.
    pub(crate) fn count(&self) -> u64 {
        match &self.sketches[..] {
            [sketch] if sketch.is_alive() => sketch.registers.value(),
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
        self.sketches.iter().any(|sketch| {
            sketch.is_alive()
                && history.time(Dot::new(sketch.last.incarnation(), sketch.first)) == 0
        })
    }

    /// Returns true if adding `one`, the HLL of a single element, would not change the union.
    pub(crate) fn has_register(&self, one: &Hll) -> bool {
        self.sketches
            .iter()
            .any(|sketch| sketch.is_alive() && sketch.registers.includes(one))
    }
}

impl Part for HllSketches {
    type Change<'a> = NoChange;

    fn apply(&mut self, change: &NoChange, _: &ApplyContext<'_>) {
        match *change {}
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        self.sketches_mut()
            .retain(|sketch| sketch.last.incarnation() != author.dot.incarnation());
        for sketch in self.sketches_mut() {
            let until = author.seen_of(sketch.last.incarnation());
            if until >= sketch.first {
                sketch.removed = sketch.removed.max(until);
            }
        }
    }

    fn leaves_traces(&self) -> bool {
        true
    }

    fn has_leftovers(&self, incarnation: Incarnation) -> bool {
        self.sketches
            .iter()
            .any(|sketch| sketch.last.incarnation() == incarnation && !sketch.is_alive())
    }

    fn drop_leftovers(&mut self, incarnation: Incarnation) {
        self.sketches_mut()
            .retain(|sketch| sketch.last.incarnation() != incarnation || sketch.is_alive());
    }

    fn encoding(&self, _: &History) -> &'static str {
        "raw"
    }

    fn put_rdb(&self, bytes: &mut Vec<u8>, _: &History) -> u8 {
        put_text(bytes, &self.to_bytes());
        type_byte::STRING
    }

    fn memory(&self, _: usize) -> usize {
        // The library keeps a few registers inline, more in a hash table of three sizes, and then 6 bits for each.
        let of_sketch = |sketch: &HllSketch| match sketch.registers.value() {
            0..=8 => 0,
            9..=128 => 1 << 10,
            129..=512 => 4 << 10,
            513..=1050 => 8 << 10,
            _ => 12 << 10,
        };
        memory::of_vec(&self.sketches) + self.sketches.iter().map(of_sketch).sum::<usize>()
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        let sketch = |sketch: &HllSketch| {
            (
                history.wire_id(sketch.last),
                sketch.removed,
                sketch.registers.value(),
            )
        };
        format!("{:?}", super::sorted(self.sketches.iter().map(sketch)))
    }
}

impl Container for HllSketches {
    type Snapshot<'a> = Cow<'a, [HllSketch]>;

    fn new(_: u64) -> Self {
        Self::of(Vec::new())
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.sketches.iter().any(|sketch| test(sketch.last))
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, _: u64) -> Self {
        Self::of(
            self.sketches_mut()
                .extract_if(.., |sketch| is_old(sketch.last))
                .collect(),
        )
    }

    fn join(&mut self, other: Self) {
        for sketch in other.sketches {
            let is_same = |known: &&mut HllSketch| {
                (known.last.incarnation(), known.first) == (sketch.last.incarnation(), sketch.first)
            };
            match self.sketches_mut().iter_mut().find(is_same) {
                Some(known) if known.last < sketch.last => *known = sketch,
                Some(_) => {}
                None => self.sketches_mut().push(sketch),
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.sketches.is_empty()
    }

    fn is_visible(&self) -> bool {
        self.sketches.iter().any(HllSketch::is_alive)
    }

    /// All sketches are in cell 0.
    fn end(&self) -> usize {
        1
    }

    fn size_at(&self, cell: u32) -> usize {
        if cell == 0 {
            SKETCH_SIZE * self.sketches.len()
        } else {
            0
        }
    }

    fn snapshot(&self, cells: Range<u32>) -> Self::Snapshot<'_> {
        Cow::Borrowed(if cells.contains(&0) {
            &self.sketches
        } else {
            &[]
        })
    }

    fn restore(&mut self, snapshot: Self::Snapshot<'_>, name: &impl Fn(Dot) -> Dot, _: u64) {
        let renamed = |sketch: HllSketch| HllSketch {
            last: name(sketch.last),
            ..sketch
        };
        self.sketches_mut()
            .extend(snapshot.into_owned().into_iter().map(renamed));
    }

    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, _: u64) {
        // Take each incarnation's sketches from the store that knows more of its changes.
        let is_behind = |sketch: &&HllSketch| is_behind(sketch.last, sides);
        let ours = self.sketches.iter().filter(|sketch| !is_behind(sketch));
        let ours = ours.filter_map(|sketch| sketch.merged(other, &sides.theirs));
        let theirs = other
            .sketches
            .iter()
            .filter(is_behind)
            .filter_map(|sketch| sketch.merged(self, &sides.ours));
        *self = Self::of(ours.chain(theirs).collect());
    }
}
