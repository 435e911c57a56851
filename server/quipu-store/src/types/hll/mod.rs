//! `HyperLogLog`s (HLLs), which estimate the number of distinct elements.
//!
//! An HLL has 16,384 registers and a standard error of 0.81 %, as in Redis. The hash of an element selects a register,
//! and *raises* it to a *rank*. Readers see the highest rank that any addition has given each register.
//!
//! Like a member of a set, an addition keeps its dot, and a removal affects only the additions that its author had seen.
//! Once all members have them, many additions are *folded* into one *sketch*, whatever sites have made them.
//!
//! - `registers.rs`: the encodings of registers. `estimate.rs`: the number of elements.
//! - `log.rs`: single additions. `fold.rs`: folding them. `legacy.rs`: additions from before format 9.
//! - `snapshot.rs`: the encoding in snapshots.

mod estimate;
mod fold;
mod legacy;
mod log;
pub(crate) mod registers;
mod snapshot;
#[cfg(test)]
pub(crate) mod tests;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::OnceLock;

use quipu_crdt::Lattice;
use quipu_rdb::{put_text, type_byte, write_hll};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::change::FieldSum;
use super::{ApplyContext, Older, Part, distinct};
use crate::causal::{Author, Dot, History, Incarnation, Known, Sides};
use crate::collections::Container;
use estimate::{Histogram, estimate};
use fold::Fold;
use legacy::Share;
use log::Log;
use registers::{PackedRanks, Ranks, Register, highest};
use snapshot::Item;

/// The size of the largest addition that goes into the log, in bytes. A larger one becomes a sketch.
const MAX_LOGGED_BYTES: usize = 512 * Register::BYTES;

/// The additions to an HLL that are not removed.
#[derive(Clone, Default)]
pub(crate) struct Hll {
    log: Log,
    sketches: Box<[Sketch]>,
    shares: Box<[Share]>,
    /// The estimate, until the next change.
    count: OnceLock<u64>,
}

/// The registers of a fold, or of one large addition.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Sketch {
    /// The change that has made the sketch.
    id: Dot,
    /// Its latest additions. The sketch is removed or hidden with the last of them.
    anchors: Box<[Dot]>,
    /// True if it has elements from before format 5.
    has_legacy_hash: bool,
    #[serde(with = "serde_bytes")]
    registers: Box<[u8]>,
}

impl Sketch {
    fn packed(&self) -> PackedRanks<'_> {
        PackedRanks::new(&self.registers)
    }
}

/// A change of an HLL.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum HllChange<'a> {
    /// Raises [`PackedRanks`] registers.
    Add(#[serde(borrow)] &'a Bytes),
    Fold(Fold),
}

/// Reads.
impl Hll {
    /// Returns the registers in Redis's encoding.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        write_hll(self.ranks().as_bytes())
    }

    /// Returns the estimated number of elements.
    pub(crate) fn count(&self) -> u64 {
        *self
            .count
            .get_or_init(|| match (&self.sketches[..], &self.shares[..]) {
                ([], []) => {
                    let mut histogram: Histogram = [0; _];
                    for register in highest(self.log.registers()) {
                        histogram[usize::from(register.rank())] += 1;
                    }
                    estimate(&histogram)
                }
                ([], _) if self.log.is_empty() => legacy::union(self.live_shares()).value(),
                _ => self.ranks().count(),
            })
    }

    pub(crate) fn ranks(&self) -> Ranks {
        let mut ranks = Ranks::default();
        Self::raise_union(&[self], &mut ranks);
        ranks
    }

    /// Raises `ranks` to the registers of several HLLs.
    pub(crate) fn raise_union(hlls: &[&Self], ranks: &mut Ranks) {
        for hll in hlls {
            hll.log
                .registers()
                .for_each(|register| ranks.raise(register));
            for sketch in &hll.sketches {
                ranks.raise_packed(sketch.packed());
            }
        }

        let shares = legacy::union(hlls.iter().flat_map(|hll| hll.live_shares()));
        if !shares.is_bottom() {
            ranks.raise_all(shares.ranks());
        }
    }

    /// Returns true if raising the register would change nothing.
    pub(crate) fn covers(&self, register: Register) -> bool {
        self.sketches
            .iter()
            .any(|sketch| sketch.packed().covers(register))
            || self.log.covers(register)
            || self.live_shares().any(|share| share.covers(register))
    }

    /// Returns true if elements were added before format 5, with another hash.
    pub(crate) fn has_legacy_hash(&self, history: &History) -> bool {
        self.sketches.iter().any(|sketch| sketch.has_legacy_hash)
            || self
                .live_shares()
                .any(|share| share.has_legacy_hash(history))
    }

    fn live_shares(&self) -> impl Iterator<Item = &Share> {
        self.shares.iter().filter(|share| share.is_alive())
    }

    /// Returns the dots of the anchors and of the log. Some can occur twice.
    fn dots(&self) -> impl Iterator<Item = Dot> {
        let anchors = self.sketches.iter().flat_map(|sketch| &sketch.anchors);
        anchors.copied().chain(self.log.iter().map(|(_, dot)| dot))
    }

    /// Returns true if an addition is neither removed, nor folded under another anchor.
    fn holds(&self, dot: Dot) -> bool {
        self.dots().any(|other| other == dot) || self.shares.iter().any(|share| share.holds(dot))
    }
}

/// Changes.
impl Hll {
    /// Applies a [`Change::Hll`](super::Change::Hll). `mark` is as in [`ApplyContext`].
    pub(crate) fn add_to_share(&mut self, dot: Dot, registers: &[u8], mark: u64) {
        self.count.take();
        edit(&mut self.shares, |shares| {
            legacy::add(shares, dot, registers, mark);
        });
    }

    fn add(&mut self, dot: Dot, registers: &[u8]) {
        let packed = PackedRanks::new(registers);
        if registers.len() < Register::BYTES || !packed.is_valid() {
            // An addition without elements still creates the key.
            self.log.insert((Register::default(), dot));
        } else if registers.len() <= MAX_LOGGED_BYTES {
            packed
                .listed()
                .for_each(|register| self.log.insert((register, dot)));
        } else {
            self.add_sketch(Sketch {
                id: dot,
                anchors: [dot].into(),
                has_legacy_hash: false,
                registers: registers.into(),
            });
        }
    }

    /// Removes an addition. This takes logarithmic time if it is not there.
    fn remove_addition(&mut self, dot: Dot, registers: &[u8]) {
        let first = PackedRanks::new(registers)
            .listed()
            .next()
            .unwrap_or_default();
        let is_anchor = self
            .sketches
            .iter()
            .any(|sketch| sketch.anchors.contains(&dot));
        if is_anchor || self.log.contains((first, dot)) {
            self.retain(&|other| other != dot);
        }
    }

    /// Adds a sketch, or only its anchors if it is known.
    fn add_sketch(&mut self, sketch: Sketch) {
        match self.sketches.iter_mut().find(|known| known.id == sketch.id) {
            Some(known) => {
                known.anchors = distinct([&known.anchors[..], &sketch.anchors[..]].concat()).into();
            }
            None if sketch.anchors.is_empty() => {}
            None => edit(&mut self.sketches, |sketches| sketches.push(sketch)),
        }
    }

    /// Keeps the entries of the log and the anchors whose dots pass a test.
    fn retain(&mut self, test: &dyn Fn(Dot) -> bool) {
        self.log.retain(test);
        self.retain_anchors(&|_, anchor| test(anchor));
    }

    /// Keeps the anchors that pass a test, and the sketches that still have one. The test gets the sketch's id first.
    fn retain_anchors(&mut self, test: &dyn Fn(Dot, Dot) -> bool) {
        self.count.take();
        for Sketch { id, anchors, .. } in &mut self.sketches {
            edit(anchors, |anchors| {
                anchors.retain(|anchor| test(*id, *anchor));
            });
        }
        edit(&mut self.sketches, |sketches| {
            sketches.retain(|sketch| !sketch.anchors.is_empty());
        });
    }

    /// Returns the log and the sketches, without what another store has removed or folded. That has the changes `known`.
    fn surviving(&self, other: &Self, known: &Known) -> Self {
        let mut kept = Self {
            log: self.log.clone(),
            sketches: self.sketches.clone(),
            ..Self::default()
        };

        let logged: BTreeSet<Dot> = other.log.iter().map(|(_, dot)| dot).collect();
        kept.log
            .retain(&|dot| !known.has(dot) || logged.contains(&dot));
        kept.retain_anchors(&|id, anchor| {
            if known.has(id) {
                other
                    .sketches
                    .iter()
                    .any(|same| same.id == id && same.anchors.contains(&anchor))
            } else {
                !known.has(anchor) || other.holds(anchor)
            }
        });
        kept
    }
}

/// Changes a boxed slice as a vector. Most of these lists are empty, and a vector would enlarge every key.
fn edit<T>(items: &mut Box<[T]>, change: impl FnOnce(&mut Vec<T>)) {
    let mut vector = std::mem::take(items).into_vec();
    change(&mut vector);
    *items = vector.into();
}

impl Part for Hll {
    type Change<'a> = HllChange<'a>;

    fn apply(&mut self, change: &HllChange<'_>, cx: &ApplyContext<'_>) {
        self.count.take();
        match change {
            HllChange::Add(registers) => self.add(cx.author.dot, registers),
            HllChange::Fold(fold) => self.apply_fold(fold, cx),
        }
    }

    fn apply_beside(
        &mut self,
        (older, is_old): Older<'_, Self>,
        change: &HllChange<'_>,
        cx: &ApplyContext<'_>,
    ) {
        match change {
            HllChange::Add(registers) => {
                let (right, wrong) = if is_old(cx.author.dot) {
                    (older, self)
                } else {
                    (self, older)
                };
                // A snapshot can have an addition before the frame that tells its time.
                wrong.remove_addition(cx.author.dot, registers);
                right.apply(change, cx);
            }
            HllChange::Fold(_) => {
                self.join(std::mem::take(older));
                self.apply(change, cx);
                *older = self.split_off(is_old, cx.seed);
            }
        }
    }

    fn adds(change: &HllChange<'_>) -> bool {
        matches!(change, HllChange::Add(_))
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        self.retain(&|dot| !author.has_seen(dot));
        edit(&mut self.shares, |shares| legacy::clear(shares, author));
    }

    fn leaves_traces(&self) -> bool {
        !self.shares.is_empty()
    }

    fn has_leftovers(&self, incarnation: Incarnation) -> bool {
        self.shares
            .iter()
            .any(|share| share.last.incarnation() == incarnation && !share.is_alive())
    }

    fn drop_leftovers(&mut self, incarnation: Incarnation) {
        edit(&mut self.shares, |shares| {
            shares.retain(|share| share.last.incarnation() != incarnation || share.is_alive());
        });
    }

    fn encoding(&self, _: &History) -> &'static str {
        "raw"
    }

    fn put_rdb(&self, bytes: &mut Vec<u8>, _: &History) -> u8 {
        put_text(bytes, &self.to_bytes());
        type_byte::STRING
    }

    fn memory(&self, _: usize) -> usize {
        let of_sketch = |sketch: &Sketch| {
            size_of::<Sketch>() + size_of_val(&*sketch.anchors) + sketch.registers.len()
        };
        let sketches: usize = self.sketches.iter().map(of_sketch).sum();
        let shares: usize = self.shares.iter().map(Share::memory).sum();
        self.log.memory() + sketches + shares
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        use super::sorted;

        let log = self
            .log
            .iter()
            .map(|(register, dot)| (history.wire_id(dot), register));
        let sketches = self.sketches.iter().map(|sketch| {
            let anchors = sketch.anchors.iter().map(|anchor| history.wire_id(*anchor));
            (
                history.wire_id(sketch.id),
                sorted(anchors),
                sketch.registers.len(),
            )
        });
        let shares = self.shares.iter().map(|share| {
            (
                "share",
                history.wire_id(share.last),
                share.removed,
                share.registers.value(),
            )
        });
        format!(
            "{:?} {:?} {:?}",
            sorted(log),
            sorted(sketches),
            sorted(shares)
        )
    }
}

impl Container for Hll {
    type Snapshot<'a> = Vec<Item<'a>>;

    fn new(_: u64) -> Self {
        Self::default()
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.share_ends().chain(self.dots()).any(test)
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, _: u64) -> Self {
        let mut older = self.clone();
        for (half, keeps_old) in [(&mut older, true), (self, false)] {
            let test = |dot| is_old(dot) == keeps_old;
            half.retain(&test);
            edit(&mut half.shares, |shares| {
                shares.retain(|share| test(share.last));
            });
        }
        older
    }

    fn join(&mut self, other: Self) {
        self.count.take();
        self.log = self.log.iter().chain(other.log.iter()).collect();
        for sketch in other.sketches {
            self.add_sketch(sketch);
        }
        for share in other.shares {
            edit(&mut self.shares, |shares| legacy::join(shares, share));
        }
    }

    fn is_empty(&self) -> bool {
        self.log.is_empty() && self.sketches.is_empty() && self.shares.is_empty()
    }

    fn is_visible(&self) -> bool {
        !self.log.is_empty() || !self.sketches.is_empty() || self.live_shares().next().is_some()
    }

    /// Everything is in cell 0.
    fn end(&self) -> usize {
        1
    }

    fn size_at(&self, cell: u32) -> usize {
        // The fields of an entry are padded to whole bytes in a snapshot.
        if cell == 0 {
            self.memory(0) + 2 * self.log.len()
        } else {
            0
        }
    }

    fn snapshot(&self, cells: Range<u32>) -> Self::Snapshot<'_> {
        if !cells.contains(&0) {
            return Vec::new();
        }

        let mut items: Vec<_> = self
            .shares
            .iter()
            .map(Cow::Borrowed)
            .map(Item::Share)
            .collect();
        if !self.log.is_empty() || !self.sketches.is_empty() {
            let log = self
                .log
                .iter()
                .map(|(register, dot)| (register.to_bytes(), dot.incarnation(), dot.number()));
            items.push(Item::Additions(
                log.collect(),
                Cow::Borrowed(&self.sketches),
            ));
        }
        items
    }

    fn restore(&mut self, snapshot: Self::Snapshot<'_>, name: &impl Fn(Dot) -> Dot, _: u64) {
        self.count.take();
        for item in snapshot {
            match item {
                Item::Share(share) => {
                    let share = Share {
                        last: name(share.last),
                        ..share.into_owned()
                    };
                    edit(&mut self.shares, |shares| shares.push(share));
                }
                Item::Additions(log, sketches) => {
                    let entries = log.into_iter().map(|(register, incarnation, number)| {
                        (
                            Register::from_bytes(register),
                            name(Dot::decoded(incarnation, number)),
                        )
                    });
                    self.log = self.log.iter().chain(entries).collect();

                    for mut sketch in sketches.into_owned() {
                        for dot in sketch.anchors.iter_mut().chain([&mut sketch.id]) {
                            *dot = name(*dot);
                        }
                        self.add_sketch(sketch);
                    }
                }
            }
        }
    }

    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, _: u64) {
        let mut merged = self.surviving(other, &sides.theirs);
        merged.join(other.surviving(self, &sides.ours));
        merged.shares = legacy::merged(&self.shares, &other.shares, sides);
        *self = merged;
    }
}
