//! A short list of the registers that are above zero.
//!
//! Up to eight entries are stored in the order in which they were added. They are searched one by one, which
//! is faster than keeping them sorted, and a delta needs no allocation. More entries are stored in a hash
//! table (see `table.rs`).
//!
//! The order cannot be observed: lists with the same entries are equal and have equal hashes, and they are
//! written in the order of the registers.

use core::hash::{Hash, Hasher};

use smallvec::SmallVec;

use super::table::Table;

/// A register and its rank, which is above zero. The upper bits hold the index, the lower 6 the rank. Zero
/// stands for no entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Entry(u32);

const RANK_BITS: u32 = 6;

impl Entry {
    pub(super) const NONE: Self = Self(0);

    pub(super) fn new(index: u32, rank: u8) -> Self {
        Self(index << RANK_BITS | u32::from(rank))
    }

    /// The entry for an element with this hash. The first `precision` bits select the register. The rank is
    /// the position of the first 1 in the other bits, or one more than their number if there is none.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "a precision is at most 18 bits"
    )]
    #[inline]
    pub(super) fn of_hash(hash: u64, precision: u8) -> Self {
        let index = (hash >> (64 - precision)) as u32;
        let others = hash << precision | 1 << (precision - 1);
        Self(index << RANK_BITS | (others.leading_zeros() + 1))
    }

    #[inline]
    pub(super) fn is_none(self) -> bool {
        self == Self::NONE
    }

    #[inline]
    pub(super) fn index(self) -> u32 {
        self.0 >> RANK_BITS
    }

    /// The rank, or 0 for no entry.
    #[inline]
    pub(super) fn rank(self) -> u8 {
        (self.0 & ((1 << RANK_BITS) - 1)) as u8
    }
}

/// The largest number of entries that are searched one by one.
const FEW: usize = 8;

/// A list of at most [`MAX_LEN`](Sparse::MAX_LEN) entries, with at most one entry per register.
#[derive(Clone)]
pub(super) enum Sparse<const PRECISION: u8> {
    /// Unused slots are at the end.
    Few([Entry; FEW]),
    Many(Table<PRECISION>),
}

/// The list has the maximum number of entries, and none for this register.
#[derive(Debug)]
pub(super) struct Full;

impl<const PRECISION: u8> Default for Sparse<PRECISION> {
    #[inline]
    fn default() -> Self {
        Self::Few([Entry::NONE; FEW])
    }
}

impl<const PRECISION: u8> Sparse<PRECISION> {
    /// The largest number of registers that are listed. It is a power of two.
    pub(super) const MAX_LEN: usize = match (1 << PRECISION) / 16 {
        0..2 => 2,
        few @ 2..1024 => few,
        _ => 1024,
    };

    #[inline]
    pub(super) fn of(entry: Entry) -> Self {
        let mut few = [Entry::NONE; FEW];
        few[0] = entry;
        Self::Few(few)
    }

    /// Adds an entry on the fast path: only if there is a table and the first slot that it probes is free.
    /// Returns true if it was added.
    #[inline]
    pub(super) fn try_add_fast(&mut self, entry: Entry) -> bool {
        if let Self::Many(table) = self {
            table.try_add_fast(entry)
        } else {
            false
        }
    }

    /// Raises one register. Returns true if it was lower, and [`Full`] if it needs an entry and the list has no room.
    pub(super) fn raise(&mut self, entry: Entry) -> Result<bool, Full> {
        let few = match self {
            Self::Few(few) => few,
            Self::Many(table) => return table.raise(entry),
        };

        let belongs = |own: &&mut Entry| own.is_none() || own.index() == entry.index();
        if let Some(own) = few.iter_mut().take(Self::MAX_LEN).find(belongs) {
            let is_lower = own.rank() < entry.rank();
            if is_lower {
                *own = entry;
            }
            return Ok(is_lower);
        }

        // All inline slots are taken by other registers.
        if Self::MAX_LEN <= FEW {
            return Err(Full);
        }
        *self = Self::Many(Table::of(few));
        self.raise(entry)
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::Few(_) => self.iter().count(),
            Self::Many(table) => table.len(),
        }
    }

    /// The rank of a register, or 0.
    pub(super) fn get(&self, register: u32) -> u8 {
        match self {
            Self::Few(few) => few
                .iter()
                .find(|own| own.index() == register && !own.is_none())
                .map_or(0, |own| own.rank()),
            Self::Many(table) => table.get(register),
        }
    }

    /// The entries in arbitrary order.
    pub(super) fn iter(&self) -> impl Iterator<Item = Entry> + '_ {
        let slots = match self {
            Self::Few(few) => few.as_slice(),
            Self::Many(table) => table.slots(),
        };
        slots.iter().copied().filter(|entry| !entry.is_none())
    }

    /// The entries in the order of their registers.
    pub(super) fn sorted(&self) -> SmallVec<[Entry; FEW]> {
        let mut entries: SmallVec<_> = self.iter().collect();
        entries.sort_unstable_by_key(|entry: &Entry| entry.0);
        entries
    }
}

impl<const PRECISION: u8> PartialEq for Sparse<PRECISION> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().all(|own| other.get(own.index()) == own.rank())
    }
}

impl<const PRECISION: u8> Eq for Sparse<PRECISION> {}

impl<const PRECISION: u8> Hash for Sparse<PRECISION> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.sorted().hash(state);
    }
}
