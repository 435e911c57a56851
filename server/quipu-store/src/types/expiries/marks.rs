//! The times of a key's values, which decide whether an expiry hides them.
//!
//! The history knows the time of a change only *rounded* down to the start of its [interval](crate::causal::interval).
//! A value that was written just after an expiry could thus seem older than it. Its author therefore sets a
//! [mark](super::ExpiryKind::Mark) first, and its later changes count as at least that late.

use smallvec::SmallVec;

use super::{Expiries, Expiry};
use crate::causal::{Dot, History, Incarnation};

/// The times at which the values of one key were written.
pub(crate) struct WriteTimes<'a> {
    /// The marks in the order of their dots, each with the latest time of its incarnation's marks so far.
    marks: SmallVec<[(Dot, u64); 2]>,
    history: &'a History,
}

impl WriteTimes<'_> {
    /// Returns the time of a change, rounded down. It is at least the time of its incarnation's preceding marks.
    pub(crate) fn at(&self, dot: Dot) -> u64 {
        let before = &self.marks[..self.marks.partition_point(|(mark, _)| *mark < dot)];
        let mark = before
            .last()
            .filter(|(mark, _)| mark.incarnation() == dot.incarnation());
        mark.map_or(0, |(_, time)| *time)
            .max(self.history.time(dot))
    }
}

impl Expiries {
    /// Returns a lookup table for the times at which the key's values were written.
    pub(crate) fn write_times<'a>(&self, history: &'a History) -> WriteTimes<'a> {
        let mut marks = SmallVec::<[(Dot, u64); 2]>::new();
        for mark in self.marks() {
            marks.push((mark.dot, mark.start()));
        }
        marks.sort();
        for at in 1..marks.len() {
            if marks[at].0.incarnation() == marks[at - 1].0.incarnation() {
                marks[at].1 = marks[at].1.max(marks[at - 1].1);
            }
        }
        WriteTimes { marks, history }
    }

    /// Returns the time of the latest mark that precedes a change in its incarnation, or 0.
    pub(crate) fn marked(&self, dot: Dot) -> u64 {
        let before = self
            .marks()
            .filter(|mark| mark.dot.incarnation() == dot.incarnation() && mark.dot < dot);
        before.map(Expiry::start).max().unwrap_or(0)
    }

    /// Returns an upper bound for the rounded times at which the key's values were written.
    pub(crate) fn latest(&self, history: &History) -> u64 {
        let latest_mark = self.marks().map(Expiry::start).max().unwrap_or(0);
        latest_mark.max(history.times.latest())
    }

    /// Returns the change number of the incarnation's latest mark, or 0. Increments after it begin a new entry of a
    /// counter.
    pub(crate) fn mark_of(&self, incarnation: Incarnation) -> u64 {
        let marks = self
            .marks()
            .filter(|mark| mark.dot.incarnation() == incarnation);
        marks.map(|mark| mark.dot.number()).max().unwrap_or(0)
    }

    /// Returns the number of marks, without the one that the change `dot` has set.
    pub(crate) fn marks_besides(&self, dot: Dot) -> usize {
        self.marks().filter(|mark| mark.dot != dot).count()
    }

    /// Returns the time of the first mark, or 0.
    pub(crate) fn first_mark(&self) -> u64 {
        self.marks().map(Expiry::start).min().unwrap_or(0)
    }

    /// Returns the dots of the marks that were set at the time `until` or later.
    pub(crate) fn marks_after(&self, until: u64) -> impl Iterator<Item = Dot> {
        self.marks()
            .filter(move |mark| mark.start() >= until)
            .map(|mark| mark.dot)
    }

    fn marks(&self) -> impl Iterator<Item = &Expiry> {
        self.0.iter().filter(|expiry| expiry.is_mark())
    }
}
