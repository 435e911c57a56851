//! The state of one product in a cart, and the rule for its quantity.
//!
//! A decrement is not a negative addition. That would outlive a concurrent checkout, and cancel the next addition.
//! Instead, a decrement records which additions and settings it had seen, and takes only their units. Once these are
//! ordered or removed, it has no effect.

// The functions are `#[inline]`, so that a program compiles them with its own settings, as it does the generic cart.

use alloc::collections::BinaryHeap;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};
use core::num::NonZeroU64;

use crate::dot_runs::Span;
use crate::{
    CausalContext, Dot, DotFun, DotStore, Lattice, MvRegister, Overflow, ResettableCounter, Writer,
};

/// The live changes of one product.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Line {
    added: ResettableCounter,
    /// The quantities that were set (*settings*).
    set: MvRegister<u32>,
    notes: MvRegister<String>,
    decrements: DotFun<Decrement>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(deny_unknown_fields)
)]
struct Decrement {
    quantity: u32,
    /// The newest addition or setting of each replica in the author's line, ascending. The decrement *covers* these
    /// changes and the earlier ones of the same replicas.
    #[cfg_attr(
        feature = "serde",
        serde(deserialize_with = "crate::untrusted_vec::list")
    )]
    seen: Vec<Dot>,
}

impl Line {
    #[inline]
    pub(super) fn add(&mut self, writer: &mut Writer<'_>, quantity: u32) -> Result<Self, Overflow> {
        Ok(Self {
            added: self.added.add(writer, quantity.into())?,
            ..Self::default()
        })
    }

    /// Records a decrement. `quantity` must be positive, and less than the quantity of the line.
    #[inline]
    pub(super) fn decrement(
        &mut self,
        writer: &mut Writer<'_>,
        quantity: u32,
    ) -> Result<Self, Overflow> {
        let dots = self.quantity_dots();
        let newest = |replica| Some(Dot::new(replica, NonZeroU64::new(dots.largest(replica))?));
        let seen = dots
            .rows()
            .filter_map(|(replica, _)| newest(replica))
            .collect();
        let decrement = Decrement { quantity, seen };

        let dot = writer.dot()?;
        self.decrements.insert(dot, decrement.clone());
        Ok(Self {
            decrements: DotFun::of(dot, decrement),
            ..Self::default()
        })
    }

    #[inline]
    pub(super) fn set_quantity(
        &mut self,
        writer: &mut Writer<'_>,
        quantity: u32,
    ) -> Result<Self, Overflow> {
        let set = self.set.set(writer, quantity)?;

        self.added.reset(writer);
        writer.forget_all(&core::mem::take(&mut self.decrements).dots());
        Ok(Self {
            set,
            ..Self::default()
        })
    }

    #[inline]
    pub(super) fn set_note(
        &mut self,
        writer: &mut Writer<'_>,
        note: String,
    ) -> Result<Self, Overflow> {
        Ok(Self {
            notes: self.notes.set(writer, note)?,
            ..Self::default()
        })
    }

    /// The sum of the additions, plus the largest setting, minus the units that decrements take from them.
    #[inline]
    pub(super) fn quantity(&self) -> u128 {
        let added = u128::try_from(self.added.value()).unwrap_or(0);
        let set = self
            .largest_setting()
            .map_or(0, |(quantity, _)| quantity.into());
        added.saturating_add(set).saturating_sub(self.units_taken())
    }

    /// The dots of the additions and settings.
    #[inline]
    pub(super) fn quantity_dots(&self) -> CausalContext {
        self.added.dots().joined(&self.set.dots())
    }

    #[inline]
    pub(super) fn notes(&self) -> Vec<&str> {
        self.notes.value().into_iter().map(String::as_str).collect()
    }

    #[inline]
    pub(super) fn has_decrements(&self) -> bool {
        !self.decrements.is_empty()
    }

    #[inline]
    fn largest_setting(&self) -> Option<(u32, Dot)> {
        self.set
            .siblings()
            .map(|(dot, quantity)| (*quantity, dot))
            .max()
    }

    /// The number of units that the decrements take. Each takes the first free units that it covers, in dot order.
    #[inline]
    fn units_taken(&self) -> u128 {
        if !self.has_decrements() {
            return 0;
        }
        let units = Units::of(self);

        // Decrements that cover fewer units go first. A new decrement covers all, so it always has its full effect.
        let mut queue = BinaryHeap::new();
        for (dot, decrement) in self.decrements.iter() {
            let covered = decrement.seen.iter().map(|newest| units.up_to(*newest));
            queue.push((covered.fold(0, u128::saturating_add), dot));
        }
        let queue = queue.into_sorted_vec();

        let mut taken = vec![0; units.runs.len() + 1];
        for decrement in queue
            .iter()
            .filter_map(|(_, dot)| self.decrements.get(*dot))
        {
            let mut wanted = u128::from(decrement.quantity);
            for newest in &decrement.seen {
                let taken = &mut taken[units.slot(*newest)];
                let count = units.up_to(*newest).saturating_sub(*taken).min(wanted);
                *taken += count;
                wanted -= count;
            }
        }
        taken.iter().sum()
    }
}

/// Gossip compares states by their hashes, so a line without decrements keeps the hash of earlier releases.
impl Hash for Line {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.added, &self.set, &self.notes).hash(state);
        if self.has_decrements() {
            self.decrements.hash(state);
        }
    }
}

impl DotStore for Line {
    crate::__dot_store_by_parts! { added set notes decrements }
}

/// The units of a line before its decrements, with prefix sums by replica.
struct Units {
    /// The additions, in dot order.
    runs: Vec<Run>,
    setting: Option<(u32, Dot)>,
}

/// Consecutive additions of one quantity.
struct Run {
    span: Span,
    quantity: u128,
    /// The units of the same replica's earlier additions.
    before: u128,
}

impl Units {
    #[inline]
    fn of(line: &Line) -> Self {
        let mut runs: Vec<Run> = Vec::new();
        for (span, step) in line.added.spans() {
            let previous = runs.last().filter(|run| run.span.0 == span.0);
            let before = previous.map_or(0, |run| run.up_to(u64::MAX));
            runs.push(Run {
                span,
                quantity: step.unsigned_abs().into(),
                before,
            });
        }
        Self {
            runs,
            setting: line.largest_setting(),
        }
    }

    /// A number for the replica of `dot`: the index of its first run, or else the number of runs. Of the replicas
    /// without a run, only that of the setting has units.
    #[inline]
    fn slot(&self, dot: Dot) -> usize {
        let first = self.runs.partition_point(|run| run.span.0 < dot.replica);
        match self.runs.get(first) {
            Some(run) if run.span.0 == dot.replica => first,
            _ => self.runs.len(),
        }
    }

    /// The units of one replica's changes up to and including `newest`.
    #[inline]
    fn up_to(&self, newest: Dot) -> u128 {
        let counter = newest.counter.get();
        let begun = self
            .runs
            .partition_point(|run| (run.span.0, run.span.1) <= (newest.replica, counter));
        let run = self.runs[..begun]
            .last()
            .filter(|run| run.span.0 == newest.replica);
        let setting = self
            .setting
            .filter(|(_, dot)| dot.replica == newest.replica && *dot <= newest);

        run.map_or(0, |run| run.up_to(counter))
            + setting.map_or(0, |(quantity, _)| u128::from(quantity))
    }
}

impl Run {
    /// The replica's added units up to `counter`, which must not be before this run. The result is below 2^127.
    #[inline]
    fn up_to(&self, counter: u64) -> u128 {
        let (_, first, last) = self.span;
        self.before + u128::from(counter.min(last) - first + 1) * self.quantity
    }
}

/// A line without decrements is `[added, set, notes]`, as in all releases. A line with decrements is
/// `[{}, [], [], [added, set, notes, decrements]]`. No line is empty, so three empty parts announce the fourth even in
/// formats that do not store the length of a tuple. Earlier releases reject them.
#[cfg(feature = "serde")]
mod wire {
    use core::fmt;

    use serde::de::{Error, SeqAccess, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Decrement, Line};
    use crate::{DotFun, DotStore, Lattice};

    impl Serialize for Line {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            if !self.has_decrements() {
                return (&self.added, &self.set, &self.notes).serialize(serializer);
            }

            let empty = Self::default();
            let parts = (&self.added, &self.set, &self.notes, &self.decrements);
            (&empty.added, &empty.set, &empty.notes, parts).serialize(serializer)
        }
    }

    impl<'de> Deserialize<'de> for Line {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let line = deserializer.deserialize_tuple(4, LineVisitor)?;
            if line.is_valid() {
                Ok(line)
            } else {
                Err(D::Error::custom(
                    "a line has a subtraction, a setting to 0, an invalid decrement, or a dot twice",
                ))
            }
        }
    }

    struct LineVisitor;

    impl<'de> Visitor<'de> for LineVisitor {
        type Value = Line;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("the additions, settings and notes of a product")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Line, A::Error> {
            let missing = |at| A::Error::invalid_length(at, &self);
            let line = Line {
                added: seq.next_element()?.ok_or_else(|| missing(0))?,
                set: seq.next_element()?.ok_or_else(|| missing(1))?,
                notes: seq.next_element()?.ok_or_else(|| missing(2))?,
                decrements: DotFun::default(),
            };
            if !line.is_empty() {
                return Ok(line);
            }

            let (added, set, notes, decrements) = seq.next_element()?.ok_or_else(|| missing(3))?;
            let line = Line {
                added,
                set,
                notes,
                decrements,
            };
            if line.has_decrements() {
                Ok(line)
            } else {
                Err(A::Error::custom("a line of four parts has no decrement"))
            }
        }
    }

    impl Line {
        #[inline]
        fn is_valid(&self) -> bool {
            let quantities = self.quantity_dots();
            !self.added.has_decrements()
                && self.set.siblings().all(|(_, quantity)| *quantity > 0)
                && self
                    .decrements
                    .iter()
                    .all(|(_, decrement)| decrement.is_valid())
                && self.added.dots_within(&self.set.dots()).is_empty()
                && self.notes.dots_within(&quantities).is_empty()
                && self
                    .decrements
                    .dots_within(&quantities.joined(&self.notes.dots()))
                    .is_empty()
        }
    }

    impl Decrement {
        #[inline]
        fn is_valid(&self) -> bool {
            self.quantity > 0
                && !self.seen.is_empty()
                && self.seen.is_sorted_by(|a, b| a.replica < b.replica)
        }
    }
}
