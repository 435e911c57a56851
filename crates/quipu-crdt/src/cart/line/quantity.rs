//! The rule for the quantity of a line, and the decrements that it subtracts.
//!
//! A decrement is not a negative addition. That would outlive a concurrent checkout, and cancel the next addition.
//! Instead, a decrement records which additions and settings it had seen, and takes only their units. Once these are
//! ordered or removed, it has no effect.
//!
//! Decrements take their units in the order of their *ranks*. The rank is the number of units that a decrement had seen,
//! so a new one goes last and has its full effect. It need not list replicas whose units are all taken, and adds an
//! *offset* to its rank instead. The offset is stored as a dot of a reserved replica.

use alloc::collections::BinaryHeap;
use alloc::vec;
use alloc::vec::Vec;
use core::num::NonZeroU64;

use super::{Decrement, Line};
use crate::cart::annotation::{Annotation, reserved};
use crate::causality::dot_runs::Span;
use crate::{CausalContext, Dot, DotFun, Overflow, Writer};

/// A decrement lists all writers of a line that has at most this many.
const FEW_WRITERS: usize = 8;

/// The number of concurrent settings, largest first, to which the decrements are applied. It bounds the cost of a read.
const MAX_SETTINGS: usize = 8;

/// The quantity and the dot of a setting.
type Setting = (u32, Dot);

/// A way to compute the quantity.
#[derive(Clone, Copy, PartialEq)]
enum Rule {
    /// No offsets, and only the largest setting. This rule applies while the line has a decrement without an
    /// offset, so that stored carts keep their values.
    Legacy,
    /// Each concurrent setting is lowered by the decrements that had seen it, and the largest result counts.
    Current,
}

impl Line {
    /// Records a decrement. `quantity` must be positive, and less than the quantity of the line.
    #[inline]
    pub(in crate::cart) fn decrement(
        &mut self,
        writer: &mut Writer<'_>,
        quantity: u32,
    ) -> Result<Self, Overflow> {
        let dot = writer.dot()?;
        let rules = [self.rule(), Rule::Legacy];
        let expected = rules.map(|rule| self.quantity_by(rule).saturating_sub(quantity.into()));

        // The first candidate with the full effect stays. The last one covers all units and goes last, so it has it.
        let mut delta = Self::default();
        for candidate in self.candidates(quantity) {
            self.decrements.remove(dot);
            self.decrements.insert(dot, candidate.clone());
            delta.decrements = DotFun::of(dot, candidate);

            if rules.map(|rule| self.quantity_by(rule)) == expected {
                break;
            }
        }
        Ok(delta)
    }

    /// The sum of the additions, plus a setting, minus the units that decrements take from them.
    #[inline]
    pub(in crate::cart) fn quantity(&self) -> u128 {
        self.quantity_by(self.rule())
    }

    /// The dots that some decrement covers.
    pub(super) fn covered_dots(&self) -> CausalContext {
        let seen = self
            .real_decrements()
            .flat_map(|(_, decrement)| &decrement.seen);
        CausalContext::of_spans(seen.map(|newest| (newest.replica, 1, newest.counter.get())))
    }

    /// The decrements that are not annotations.
    pub(super) fn real_decrements(&self) -> impl Iterator<Item = (Dot, &Decrement)> {
        self.decrements
            .iter()
            .filter(|(_, decrement)| !Annotation::is_in(&decrement.seen))
    }

    #[inline]
    fn rule(&self) -> Rule {
        if self
            .real_decrements()
            .all(|(_, decrement)| decrement.offset().is_some())
        {
            Rule::Current
        } else {
            Rule::Legacy
        }
    }

    #[inline]
    fn quantity_by(&self, rule: Rule) -> u128 {
        let added = u128::try_from(self.added.value()).unwrap_or(0);
        let gross = |setting: Option<Setting>| {
            added + setting.map_or(0, |(quantity, _)| u128::from(quantity))
        };
        let largest = self.settings().next();
        if self.real_decrements().next().is_none() {
            return gross(largest);
        }

        let net = |setting| {
            let taken = self.units_taken(&Units::of(self, setting), rule);
            gross(setting).saturating_sub(taken.iter().sum())
        };
        let compared = if rule == Rule::Legacy {
            1
        } else {
            MAX_SETTINGS
        };
        let smaller = self.settings().take(compared).skip(1);
        smaller.map(Some).map(net).fold(net(largest), u128::max)
    }

    /// The settings, largest first.
    fn settings(&self) -> impl Iterator<Item = Setting> {
        let all = || self.set.siblings().map(|(dot, quantity)| (*quantity, dot));
        core::iter::successors(all().max(), move |last| {
            all().filter(|next| next < last).max()
        })
    }

    /// The number of units that the decrements take from each [slot](Units::slot). Each takes the first free units that
    /// it covers, in dot order.
    #[inline]
    fn units_taken(&self, units: &Units, rule: Rule) -> Vec<u128> {
        let mut queue = BinaryHeap::new();
        for (dot, decrement) in self.real_decrements() {
            queue.push((decrement.rank(units, rule), dot));
        }
        let queue = queue.into_sorted_vec();

        let mut taken = vec![0_u128; units.runs.len() + 1];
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
        taken
    }

    /// The ways to write a new decrement, shortest first.
    fn candidates(&self, quantity: u32) -> Vec<Decrement> {
        let dots = self.quantity_dots();
        let newest = |replica| Some(Dot::new(replica, NonZeroU64::new(dots.largest(replica))?));
        let all: Vec<Dot> = dots
            .rows()
            .filter_map(|(replica, _)| newest(replica))
            .collect();

        let units = Units::of(self, self.settings().next());
        let taken = self.units_taken(&units, self.rule());
        let has_setting = |replica| self.set.siblings().any(|(dot, _)| dot.replica == replica);
        let mut needed = all.clone();
        if all.len() > FEW_WRITERS {
            needed.retain(|dot| {
                units.up_to(*dot) > taken[units.slot(*dot)] || has_setting(dot.replica)
            });
        }

        // An offset stays when a concurrent removal takes the units that it stands for, so a rank can exceed the total.
        let ranks = self
            .real_decrements()
            .map(|(_, decrement)| decrement.rank(&units, Rule::Current));
        let rank = ranks.fold(units.covered_by(&all), u128::max);
        let offsets = self
            .real_decrements()
            .filter_map(|(_, decrement)| decrement.offset());

        let offset = rank.saturating_sub(units.covered_by(&needed));
        vec![
            Decrement::new(quantity, needed.clone(), offset),
            Decrement::new(quantity, needed, offset.saturating_add(1)),
            Decrement::new(quantity, all.clone(), rank - units.covered_by(&all)),
            Decrement::new(quantity, all, offsets.max().unwrap_or(0) + 1),
        ]
    }
}

impl Decrement {
    fn new(quantity: u32, mut seen: Vec<Dot>, offset: u128) -> Self {
        let counter = NonZeroU64::MIN.saturating_add(offset.try_into().unwrap_or(u64::MAX));
        if let Err(at) = seen.binary_search_by_key(&reserved(0), |dot| dot.replica) {
            seen.insert(at, Dot::new(reserved(0), counter));
        }
        Self { quantity, seen }
    }

    /// Returns `None` for a decrement that was stored without an offset.
    #[inline]
    fn offset(&self) -> Option<u128> {
        let at = self
            .seen
            .binary_search_by_key(&reserved(0), |dot| dot.replica)
            .ok()?;
        Some(u128::from(self.seen[at].counter.get() - 1))
    }

    #[inline]
    fn rank(&self, units: &Units, rule: Rule) -> u128 {
        let offset = self.offset().filter(|_| rule == Rule::Current).unwrap_or(0);
        units.covered_by(&self.seen).saturating_add(offset)
    }
}

/// The units of a line before its decrements, with prefix sums by replica.
struct Units {
    /// The additions, in dot order.
    runs: Vec<Run>,
    setting: Option<Setting>,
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
    fn of(line: &Line, setting: Option<Setting>) -> Self {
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
        Self { runs, setting }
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

    /// The units that a decrement covers if it lists these dots.
    #[inline]
    fn covered_by(&self, seen: &[Dot]) -> u128 {
        seen.iter()
            .map(|newest| self.up_to(*newest))
            .fold(0, u128::saturating_add)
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
