//! The fields of a hash. Each field is a string or counter of its own, so concurrent changes of different fields do not
//! conflict.

pub(crate) mod commands;

use std::borrow::Cow;
use std::ops::Range;

use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::change::{Change, FieldSum, SeenSum};
use super::string::{Increments, Scalar};
use super::{ENTRY, NoChange, Part, extrapolate};
use crate::causal::{Author, Dot, Incarnation, Incarnations};
use crate::collections::block::COPIED;
use crate::collections::{Block, Cells, Either, Table};
use crate::types::string::Shown;

/// Maximum number of fields, and most bytes of a name or value, of a hash that Redis stores in one piece.
const SMALL: (usize, usize) = (512, 64);

/// The fields of a hash. A field without a value is kept while its increments are needed.
#[derive(Clone)]
pub(crate) enum Fields {
    Few(Block<Scalar>),
    Many(Box<Many>),
}

/// The fields of a hash that is too large for a block.
#[derive(Clone)]
pub(crate) struct Many {
    table: Table<Scalar>,
    /// The cells of the fields that have a value.
    alive: Cells,
    /// Number of fields with increments.
    incremented: usize,
}

impl Default for Fields {
    fn default() -> Self {
        Self::Few(Block::default())
    }
}

impl Fields {
    /// Applies a change of one field. Its key has no expiry.
    pub(crate) fn apply_to(
        &mut self,
        field: &[u8],
        change: &Change<'_>,
        author: &Author<'_>,
        (incarnations, seed): (&Incarnations, u64),
    ) {
        let is_done = if let Self::Few(block) = self { block.apply(field, change, author) } else { false };
        if !is_done {
            self.change(field, seed, |scalar| scalar.apply(change, author, incarnations, 0));
        }
    }

    /// Changes one field.
    pub(crate) fn change(&mut self, field: &[u8], seed: u64, change: impl FnOnce(&mut Scalar)) {
        match self {
            Self::Few(block) => {
                if let Err(scalar) = block.change(field, change) {
                    self.many_mut(seed).change(field, |known| *known = scalar);
                }
            }
            Self::Many(many) => many.change(field, change),
        }
    }

    fn change_all(&mut self, change: impl FnMut(&[u8], &mut Scalar)) {
        match self {
            Self::Few(block) => block.change_all(change),
            Self::Many(many) => many.change_all(change),
        }
    }

    /// Returns the table of the fields. If there is none yet, it is made.
    fn many_mut(&mut self, seed: u64) -> &mut Many {
        if let Self::Few(block) = self {
            let mut many = Many { table: Table::new(seed), alive: Cells::default(), incremented: 0 };
            block.iter().for_each(|(field, scalar)| many.change(field, |known| *known = scalar));
            *self = Self::Many(Box::new(many));
        }
        match self {
            Self::Many(many) => many,
            Self::Few(_) => unreachable!("the table was just made"),
        }
    }

    /// Returns the table of the fields, unless they are in a block.
    pub(crate) fn table(&self) -> Option<&Table<Scalar>> {
        match self {
            Self::Few(_) => None,
            Self::Many(many) => Some(&many.table),
        }
    }

    /// Returns a field as readers see it.
    #[inline]
    pub(crate) fn shown(&self, field: &[u8], incarnations: &Incarnations) -> Shown<'_> {
        match self {
            Self::Few(block) => block.find(field).map_or(Shown::Nothing, |entry| entry.shown()),
            Self::Many(many) => {
                many.table.get(field).map_or(Shown::Nothing, |scalar| scalar.shown(incarnations))
            }
        }
    }

    /// Returns a field if it has sums of a counter.
    pub(crate) fn counter(&self, field: &[u8]) -> Option<Cow<'_, Scalar>> {
        match self {
            Self::Few(block) => {
                let entry = block.find(field).ok().filter(|entry| entry.form > 1)?;
                Some(Cow::Owned(block.value(&entry)))
            }
            Self::Many(many) if many.incremented == 0 => None,
            Self::Many(many) => many.table.get(field).map(Cow::Borrowed),
        }
    }

    /// Returns true if a field may have several sums.
    pub(crate) fn has_several_sums(&self, field: &[u8]) -> bool {
        if let Self::Few(block) = self { block.sums_in(field) > 1 } else { true }
    }

    /// Returns the sum of an incarnation in a field.
    pub(crate) fn increments_of(&self, field: &[u8], incarnation: Incarnation) -> Option<Increments> {
        match self {
            Self::Few(block) => block.increments_of(field, incarnation),
            Self::Many(many) => many.table.get(field)?.increments_of(incarnation).cloned(),
        }
    }

    /// Returns all fields if some may have sums of a counter.
    pub(crate) fn counters(&self) -> impl Iterator<Item = (&[u8], Cow<'_, Scalar>)> {
        let has_some = match self {
            Self::Few(block) => block.entries().any(|entry| entry.form > 1),
            Self::Many(many) => many.incremented > 0,
        };
        has_some.then(|| self.iter()).into_iter().flatten()
    }

    /// Number of fields that have a value.
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Few(block) => block.entries().count(),
            Self::Many(many) => many.alive.len(),
        }
    }

    /// All fields.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], Cow<'_, Scalar>)> {
        match self {
            Self::Few(block) => Either::Few(block.iter().map(|(name, scalar)| (name, Cow::Owned(scalar)))),
            Self::Many(many) => {
                Either::Many(many.table.iter().map(|(name, scalar)| (name, Cow::Borrowed(scalar))))
            }
        }
    }

    /// The fields that have a value, with the values that readers see.
    pub(crate) fn pairs(&self, incarnations: &Incarnations) -> impl Iterator<Item = (&[u8], Cow<'_, [u8]>)> {
        let all = match self {
            Self::Few(block) => Either::Few(block.entries().map(|entry| (entry.name, entry.shown()))),
            Self::Many(many) => {
                let fields = many.alive.from(0).filter_map(|cell| many.table.at(cell));
                Either::Many(fields.map(|(name, scalar)| (name, scalar.shown(incarnations))))
            }
        };
        all.filter_map(|(name, shown)| Some((name, shown.to_bytes()?)))
    }

    /// Returns one of these pairs by its index.
    pub(crate) fn nth(&self, index: usize, incarnations: &Incarnations) -> Option<(&[u8], Cow<'_, [u8]>)> {
        let (name, shown) = match self {
            Self::Few(block) => block.entries().nth(index).map(|entry| (entry.name, entry.shown()))?,
            Self::Many(many) => many
                .table
                .at(many.alive.nth(index)?)
                .map(|(name, scalar)| (name, scalar.shown(incarnations)))?,
        };
        Some((name, shown.to_bytes()?))
    }

    /// Returns the table of the fields and the cells of those with a value, unless they are in a block.
    pub(crate) fn alive(&self) -> Option<(&Table<Scalar>, &Cells)> {
        match self {
            Self::Few(_) => None,
            Self::Many(many) => Some((&many.table, &many.alive)),
        }
    }
}

impl Many {
    fn change(&mut self, field: &[u8], change: impl FnOnce(&mut Scalar)) {
        let cell = self.table.find_or_insert(field, Scalar::default);
        self.change_at(cell, change);
    }

    fn change_at(&mut self, cell: u32, change: impl FnOnce(&mut Scalar)) {
        let Some(scalar) = self.table.at_mut(cell) else { return };
        let (was_alive, was_incremented) = (scalar.is_alive(), scalar.has_increments());
        change(scalar);
        match (was_alive, scalar.is_alive()) {
            (false, true) => self.alive.insert(cell),
            (true, false) => self.alive.remove(cell),
            _ => {}
        }
        self.incremented =
            self.incremented + usize::from(scalar.has_increments()) - usize::from(was_incremented);
        if scalar.is_empty() {
            self.table.remove(cell);
        }
    }

    fn change_all(&mut self, mut change: impl FnMut(&[u8], &mut Scalar)) {
        for cell in 0..u32::try_from(self.table.end()).unwrap_or(u32::MAX) {
            let Some((name, _)) = self.table.at(cell) else { continue };
            let name = SmallVec::<[u8; 64]>::from_slice(name);
            self.change_at(cell, |scalar| change(&name, scalar));
        }
    }
}

impl Part for Fields {
    type Change<'a> = NoChange;
    type Image<'a> = Vec<(&'a Bytes, Cow<'a, Scalar>)>;

    fn new(_: u64) -> Self {
        Self::default()
    }

    fn apply(&mut self, change: &NoChange, _: &Author<'_>, _: (&Incarnations, u64)) {
        match *change {}
    }

    fn clear(&mut self, author: &Author<'_>, seen: &[FieldSum<'_>]) {
        self.change_all(|name, scalar| {
            let from = seen.partition_point(|(field, _)| *field < Some(name));
            let here = seen[from..].iter().take_while(|(field, _)| *field == Some(name));
            let sums: SmallVec<[SeenSum; 1]> = here.map(|(_, sum)| sum.clone()).collect();
            scalar.clear(author, &sums);
        });
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.iter().any(|(_, scalar)| scalar.has(test))
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, seed: u64) -> Self {
        let mut older = Self::new(seed);
        self.change_all(|name, scalar| {
            if scalar.has(is_old) {
                let old = scalar.split_off(is_old);
                older.change(name, seed, |known| *known = old);
            }
        });
        older
    }

    fn join(&mut self, other: Self) {
        let many = self.many_mut(0);
        other.iter().for_each(|(name, scalar)| many.change(name, |known| known.join(scalar.into_owned())));
    }

    fn spread(&mut self, seed: u64) {
        self.many_mut(seed);
    }

    fn gather(&mut self) {
        if let Self::Many(many) = self
            && let Some(block) =
                Block::of(many.table.len(), many.table.iter().map(|(name, scalar)| (name, scalar.clone())))
        {
            *self = Self::Few(block);
        }
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Few(block) => block.is_empty(),
            Self::Many(many) => many.table.is_empty(),
        }
    }

    fn is_shown(&self) -> bool {
        match self {
            Self::Few(block) => !block.is_empty(),
            Self::Many(many) => many.alive.len() > 0,
        }
    }

    fn end(&self) -> usize {
        self.table().map_or(usize::from(!self.is_empty()), Table::end)
    }

    fn size_at(&self, cell: u32) -> usize {
        match self {
            Self::Few(block) if cell == 0 => block.image_size(),
            Self::Few(_) => 0,
            Self::Many(many) => {
                many.table.at(cell).map_or(0, |(name, scalar)| COPIED + name.len() + scalar.size())
            }
        }
    }

    fn copied(&self, cells: Range<u32>) -> Self::Image<'_> {
        if let Self::Many(many) = self {
            let fields = many.table.range(cells);
            return fields.map(|(_, name, scalar)| (Bytes::new(name), Cow::Borrowed(scalar))).collect();
        }
        let fields = self.iter().filter(|_| cells.contains(&0));
        fields.map(|(name, scalar)| (Bytes::new(name), scalar)).collect()
    }

    fn restore(&mut self, snapshot: Self::Image<'_>, name: &impl Fn(Dot) -> Dot) {
        let many = self.many_mut(0);
        for (field, scalar) in snapshot {
            let mut scalar = scalar.into_owned();
            scalar.rename(name);
            many.change(field, |known| *known = scalar);
        }
    }

    fn encoding(&self, incarnations: &Incarnations) -> &'static str {
        let (max, longest) = SMALL;
        let is_small = self.len() <= max
            && self.pairs(incarnations).all(|(name, value)| name.len().max(value.len()) <= longest);
        if is_small { "listpack" } else { "hashtable" }
    }

    fn memory(&self, incarnations: &Incarnations, samples: usize) -> usize {
        let sizes = self.pairs(incarnations).map(|(name, value)| 2 * ENTRY + name.len() + value.len());
        extrapolate(self.len(), sizes.take(samples))
    }

    #[cfg(test)]
    fn dump(&self, incarnations: &Incarnations) -> String {
        let mut fields: Vec<_> =
            self.iter().map(|(field, scalar)| (field, scalar.dump(incarnations))).collect();
        fields.sort_unstable();
        format!("{fields:?}")
    }
}
