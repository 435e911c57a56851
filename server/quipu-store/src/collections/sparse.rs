//! An array with values for only some of its cells.
//!
//! Cells are divided into groups. A group packs its values into one vector, and has a byte for each cell with the
//! position of its value. So a cell without a value takes about one byte, or nothing if its whole group has none.
//! Every operation takes constant time.

/// The number of cells in a group.
const GROUP: usize = 96;

/// The position of a cell without a value. It lies beyond all values.
const VACANT: u8 = u8::MAX;

/// Maximum number of values by which a group grows.
const GROWTH: usize = 16;

/// Values by cell.
pub(crate) struct SparseArray<T> {
    groups: Vec<Option<Box<CellGroup<T>>>>,
    /// The number of further values for which the groups have room.
    spare: usize,
}

struct CellGroup<T> {
    positions: [u8; GROUP],
    values: Vec<T>,
}

impl<T> Default for SparseArray<T> {
    fn default() -> Self {
        Self {
            groups: Vec::new(),
            spare: 0,
        }
    }
}

impl<T> SparseArray<T> {
    /// The memory for each value, if most cells have one.
    pub(crate) const BYTES_PER_VALUE: usize = size_of::<T>() + 2;

    #[inline]
    pub(crate) fn get(&self, cell: u32) -> Option<&T> {
        let group = self.groups.get(cell as usize / GROUP)?.as_deref()?;
        group
            .values
            .get(usize::from(group.positions[cell as usize % GROUP]))
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, cell: u32) -> Option<&mut T> {
        let group = self.groups.get_mut(cell as usize / GROUP)?.as_deref_mut()?;
        group
            .values
            .get_mut(usize::from(group.positions[cell as usize % GROUP]))
    }

    /// Sets or replaces the value at a cell.
    pub(crate) fn set(&mut self, cell: u32, value: T) {
        if let Some(old) = self.get_mut(cell) {
            *old = value;
            return;
        }

        let at = cell as usize / GROUP;
        if at >= self.groups.len() {
            self.groups.resize_with(at + 1, || None);
        }
        let group = self.groups[at].get_or_insert_with(|| {
            Box::new(CellGroup {
                positions: [VACANT; GROUP],
                values: Vec::new(),
            })
        });

        let len = group.values.len();
        if len == group.values.capacity() {
            group.values.reserve_exact((3 * len).clamp(1, GROWTH));
            self.spare += group.values.capacity() - len;
        }
        self.spare -= 1;
        group.positions[cell as usize % GROUP] = u8::try_from(len).expect("a group is small");
        group.values.push(value);
    }

    /// Removes the value at a cell, if there is one.
    #[inline]
    pub(crate) fn remove(&mut self, cell: u32) {
        if self.get(cell).is_none() {
            return;
        }

        // A table reuses its cells, so a group keeps its capacity until it is empty.
        let emptied = self.groups[cell as usize / GROUP].take_if(|group| {
            group.remove(cell as usize % GROUP);
            group.values.is_empty()
        });
        self.spare = self.spare + 1 - emptied.map_or(0, |group| group.values.capacity());
    }

    /// Returns the allocated memory that holds no value, in bytes.
    pub(crate) const fn spare(&self) -> usize {
        self.spare * size_of::<T>()
    }
}

impl<T> CellGroup<T> {
    /// Removes the value at an offset, and moves the last value into its place.
    fn remove(&mut self, offset: usize) {
        let freed = std::mem::replace(&mut self.positions[offset], VACANT);
        self.values.swap_remove(freed.into());

        let moved = u8::try_from(self.values.len()).expect("a group is small");
        // Without an early exit, this compiles to a few vector instructions.
        for position in &mut self.positions {
            *position = if *position == moved { freed } else { *position };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sparse_array_matches_a_full_one_and_frees_empty_groups() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut sparse = SparseArray::default();
        let mut full = [None; 300];
        for percent_set in [50, 100, 10, 0] {
            for step in 0..5000 {
                let cell = rng.u32(..300);
                assert_eq!(sparse.get(cell).copied(), full[cell as usize]);

                full[cell as usize] = (rng.u8(..100) < percent_set).then_some(step);
                match full[cell as usize] {
                    Some(value) => sparse.set(cell, value),
                    None => sparse.remove(cell),
                }
            }
        }
        assert!(sparse.groups.iter().all(Option::is_none));
        assert_eq!(sparse.spare(), 0);
    }
}
