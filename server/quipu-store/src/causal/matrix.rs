//! A matrix clock whose size grows with the number of incarnations, and not with its square.
//!
//! A *row* has, for each incarnation, the number of the latest change that some frame had seen. The matrix keeps the
//! rows of each incarnation's latest frame and of its first one.
//!
//! An incarnation is *finished* when no further frame of it is expected. A frame has usually seen all changes of the
//! incarnations that finished before it, and none of those that began after it. A sparse row stores only the
//! exceptions to that rule. Each store decides for itself what is finished, and a late frame undoes the decision.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::incarnations::{Dot, Incarnation};

/// The changes that a store knows, and those that their authors had seen. All lists are indexed by incarnation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Matrix {
    /// The number of the latest known change.
    known: Vec<u64>,
    /// The row of the latest frame.
    latest: Vec<Row>,
    /// The row of the first frame, if that was written in format 8 or later.
    first: Vec<Option<SparseRow>>,
    /// The incarnations that are not finished, in order.
    #[serde(skip)]
    active: Vec<Incarnation>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Row {
    /// A missing entry is 0.
    Active(Vec<u64>),
    Finished(SparseRow),
}

/// A row that equals [`Matrix::known`] up to its length, and is 0 from there on.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct SparseRow {
    len: usize,
    /// The entries that differ, in order. They include all active incarnations, whose known numbers can change.
    exceptions: Box<[(Incarnation, u64)]>,
}

impl Matrix {
    /// Creates a matrix from the rows in a snapshot before format 8. Call [`Self::validated`] on it.
    pub(crate) fn from_rows(known: Vec<u64>, rows: Vec<Vec<u64>>) -> Self {
        Self {
            first: vec![None; known.len()],
            known,
            latest: rows.into_iter().map(Row::Active).collect(),
            active: Vec::new(),
        }
    }

    /// Completes a decoded matrix of `count` incarnations. Returns `None` if its lengths or numbers are invalid.
    pub(super) fn validated(mut self, count: Incarnation) -> Option<Self> {
        let len = usize::from(count);
        let is_valid = [self.known.len(), self.latest.len(), self.first.len()] == [len; 3]
            && self.known.iter().all(|number| *number < Dot::PENDING)
            && self.first.iter().flatten().all(|row| row.is_valid(len))
            && self.latest.iter().all(|row| match row {
                Row::Active(row) => row.len() <= len,
                Row::Finished(row) => row.is_valid(len),
            });
        if !is_valid {
            return None;
        }

        self.active = (0..count).filter(|at| self.is_active(*at)).collect();
        Some(self)
    }

    /// Adds the next incarnation, which has no changes yet.
    pub(super) fn add(&mut self, incarnation: Incarnation) {
        assert_eq!(usize::from(incarnation), self.known.len());
        push_exact(&mut self.known, 0);
        push_exact(&mut self.latest, Row::Active(Vec::new()));
        push_exact(&mut self.first, None);
        self.active.push(incarnation);
    }

    #[inline]
    pub(super) fn set_known(&mut self, incarnation: Incarnation, number: u64) {
        let at = usize::from(incarnation);
        if !self.is_active(incarnation) && self.known[at] != number {
            self.reactivate(incarnation);
        }
        self.known[at] = number;
    }

    /// Records that the latest frame of `by` had seen the changes of `incarnation` up to `number`.
    pub(super) fn record_seen(&mut self, by: Incarnation, incarnation: Incarnation, number: u64) {
        if number <= self.seen_of(by, incarnation) {
            return;
        }
        if !self.is_active(by) {
            self.reactivate(by);
        }
        self.set_seen(by, incarnation, number);
    }

    pub(super) fn set_first_row(&mut self, by: Incarnation, row: &[u64]) {
        self.first[usize::from(by)] = Some(self.sparse(row));
    }

    /// Forgets that the changes of an incarnation after `number` are known, and that any latest frame had seen them.
    pub(super) fn rewind(&mut self, incarnation: Incarnation, number: u64) {
        self.set_known(
            incarnation,
            number.min(self.known[usize::from(incarnation)]),
        );
        for by in (0..=Incarnation::MAX).take(self.known.len()) {
            if self.seen_of(by, incarnation) > number {
                self.set_seen(by, incarnation, number);
            }
        }
    }

    /// Marks active incarnations as finished. They must be in order.
    pub(super) fn finish(&mut self, finished: &[Incarnation]) {
        self.active.retain(|at| finished.binary_search(at).is_err());
        for by in finished {
            self.latest[usize::from(*by)] = Row::Finished(self.sparse(&self.latest_row(*by)));
        }
    }

    pub(super) fn known(&self) -> &[u64] {
        &self.known
    }

    pub(super) fn active(&self) -> &[Incarnation] {
        &self.active
    }

    #[inline]
    pub(super) fn is_active(&self, incarnation: Incarnation) -> bool {
        matches!(self.latest[usize::from(incarnation)], Row::Active(_))
    }

    /// Returns the number of the latest change of `other` that the latest frame of `by` had seen.
    pub(super) fn seen_of(&self, by: Incarnation, other: Incarnation) -> u64 {
        match &self.latest[usize::from(by)] {
            Row::Active(row) => row.get(usize::from(other)).copied().unwrap_or(0),
            Row::Finished(row) => row.get(other, &self.known),
        }
    }

    pub(super) fn latest_row(&self, by: Incarnation) -> Cow<'_, [u64]> {
        match &self.latest[usize::from(by)] {
            Row::Active(row) => row.into(),
            Row::Finished(row) => row.to_vec(&self.known).into(),
        }
    }

    pub(super) fn has_first_row(&self, by: Incarnation) -> bool {
        self.first[usize::from(by)].is_some()
    }

    pub(super) fn first_row(&self, by: Incarnation) -> Option<Vec<u64>> {
        Some(self.first[usize::from(by)].as_ref()?.to_vec(&self.known))
    }

    fn set_seen(&mut self, by: Incarnation, incarnation: Incarnation, number: u64) {
        match &mut self.latest[usize::from(by)] {
            Row::Active(row) => {
                let at = usize::from(incarnation);
                row.resize(row.len().max(at + 1), 0);
                row[at] = number;
            }
            Row::Finished(row) => row.set(incarnation, number),
        }
    }

    /// Makes a finished incarnation active again. The sparse rows keep their present entries for it.
    #[cold]
    fn reactivate(&mut self, incarnation: Incarnation) {
        let at = usize::from(incarnation);
        self.latest[at] = Row::Active(self.latest_row(incarnation).into_owned());
        self.active.push(incarnation);
        self.active.sort_unstable();

        let finished = self.latest.iter_mut().filter_map(|row| match row {
            Row::Active(_) => None,
            Row::Finished(row) => Some(row),
        });
        for row in finished.chain(self.first.iter_mut().flatten()) {
            if at < row.len {
                row.set(incarnation, row.get(incarnation, &self.known));
            }
        }
    }

    fn sparse(&self, row: &[u64]) -> SparseRow {
        let len = row
            .iter()
            .rposition(|number| *number > 0)
            .map_or(0, |last| last + 1);
        let mut active = self.active.iter().copied().peekable();
        let exceptions = (0..)
            .zip(row[..len].iter().copied())
            .filter(|(at, number)| {
                active.next_if_eq(at).is_some() || *number != self.known[usize::from(*at)]
            });
        SparseRow {
            len,
            exceptions: exceptions.collect(),
        }
    }
}

impl SparseRow {
    fn set(&mut self, incarnation: Incarnation, number: u64) {
        assert!(
            usize::from(incarnation) < self.len,
            "a sparse row does not grow"
        );
        match self.find(incarnation) {
            Ok(at) => self.exceptions[at].1 = number,
            Err(at) => {
                let (before, after) = self.exceptions.split_at(at);
                self.exceptions = [before, &[(incarnation, number)], after].concat().into();
            }
        }
    }

    fn get(&self, incarnation: Incarnation, known: &[u64]) -> u64 {
        match self.find(incarnation) {
            Ok(at) => self.exceptions[at].1,
            Err(_) => known[..self.len]
                .get(usize::from(incarnation))
                .copied()
                .unwrap_or(0),
        }
    }

    fn to_vec(&self, known: &[u64]) -> Vec<u64> {
        let mut row = known[..self.len].to_vec();
        for (incarnation, number) in &self.exceptions {
            row[usize::from(*incarnation)] = *number;
        }
        row
    }

    fn find(&self, incarnation: Incarnation) -> Result<usize, usize> {
        self.exceptions
            .binary_search_by_key(&incarnation, |(at, _)| *at)
    }

    fn is_valid(&self, count: usize) -> bool {
        self.len <= count
            && self.exceptions.is_sorted_by(|one, next| one.0 < next.0)
            && self
                .exceptions
                .iter()
                .all(|(at, _)| usize::from(*at) < self.len)
    }
}

/// Appends the entry of a new incarnation. Those are rare, so spare capacity would only take memory.
pub(super) fn push_exact<T>(list: &mut Vec<T>, entry: T) {
    list.reserve_exact(1);
    list.push(entry);
}

#[cfg(test)]
mod tests {
    use super::*;

    const COUNT: Incarnation = 5;

    #[test]
    fn the_rows_are_those_of_a_full_matrix_whatever_is_finished() {
        let padded = |mut row: Vec<u64>| {
            row.resize(COUNT.into(), 0);
            row
        };

        for seed in 0..200 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let mut matrix = Matrix::default();
            (0..COUNT).for_each(|at| matrix.add(at));
            let mut latest = vec![padded(Vec::new()); COUNT.into()];
            let mut first = vec![None; COUNT.into()];

            for _ in 0..100 {
                let (by, other, number) = (rng.u16(..COUNT), rng.u16(..COUNT), rng.u64(..3));
                let (row, column) = (usize::from(by), usize::from(other));
                match rng.u8(..8) {
                    0 | 1 if matrix.is_active(by) => matrix.finish(&[by]),
                    2 => matrix.set_known(by, number),
                    3 => {
                        matrix.set_first_row(by, &latest[row]);
                        first[row] = Some(latest[row].clone());
                    }
                    4 => {
                        matrix.rewind(other, number);
                        for row in &mut latest {
                            row[column] = number.min(row[column]);
                        }
                    }
                    _ => {
                        matrix.record_seen(by, other, number);
                        latest[row][column] = number.max(latest[row][column]);
                    }
                }

                matrix = matrix.validated(COUNT).unwrap();
                for (by, (latest, first)) in (0..).zip(latest.iter().zip(&first)) {
                    assert_eq!(padded(matrix.latest_row(by).into()), *latest, "seed {seed}");
                    assert_eq!(matrix.first_row(by).map(padded), *first, "seed {seed}");
                }
            }
        }
    }
}
