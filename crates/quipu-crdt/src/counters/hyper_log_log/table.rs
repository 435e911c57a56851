//! A hash table with linear probing, for the sparse representation (the *list*, see `sparse.rs`). An *entry* is the
//! index and the value (*rank*) of a register that is above zero.
//!
//! Register indexes are already hashes, so an entry's *home* slot is its register index scaled to the size of the
//! table. The load factor is at most one half, so operations take O(1), or O(entries) if an attacker chose the hashes.
//! Most look-ups of a missing register need one load. The number of slots is determined by the number of entries.
//!
//! *Source:* Knuth, *The Art of Computer Programming*, volume 3, section 6.4, algorithm L.

use alloc::boxed::Box;
use alloc::vec;

use super::sparse::{Entry, Full, Sparse};

/// The initial number of slots, unless the list is limited to fewer. Starting with 64 would need one more resize, and
/// make the first hundred additions a sixth slower. The table grows fourfold, so that few additions have to move
/// entries.
const SLOTS: usize = 256;

/// A table of entries, at most one for each register.
#[derive(Clone)]
pub(super) struct Table<const PRECISION: u8> {
    /// The number of slots is a power of two.
    slots: Box<[Entry]>,
    len: usize,
}

impl<const PRECISION: u8> Table<PRECISION> {
    /// The largest number of slots. When half of them are taken, the list is full.
    const MAX_SLOTS: usize = 2 * Sparse::<PRECISION>::MAX_LEN;

    pub(super) fn of(entries: &[Entry]) -> Self {
        Self::with_slots(SLOTS.min(Self::MAX_SLOTS), entries)
    }

    fn with_slots(count: usize, entries: &[Entry]) -> Self {
        let mut table = Self {
            slots: vec![Entry::NONE; count].into(),
            len: 0,
        };
        for entry in entries.iter().filter(|entry| !entry.is_none()) {
            let slot = table.slot(entry.index());
            table.put(slot, *entry);
        }
        table
    }

    /// Adds an entry if its home slot is free and the table need not grow. Returns true if it was added.
    #[inline]
    pub(super) fn try_add_fast(&mut self, entry: Entry) -> bool {
        let home = self.home(entry.index());
        let is_free = self.slots[home].is_none() && !self.is_half_full();
        if is_free {
            self.put(home, entry);
        }
        is_free
    }

    /// Raises one register. Returns true if it was lower, and [`Full`] if it needs an entry and the list has no room.
    pub(super) fn raise(&mut self, entry: Entry) -> Result<bool, Full> {
        let slot = self.slot(entry.index());
        let own = self.slots[slot];
        if own.is_none() {
            if self.is_half_full() {
                self.grow()?;
                return self.raise(entry);
            }
            self.put(slot, entry);
            return Ok(true);
        }

        if own.rank() >= entry.rank() {
            return Ok(false);
        }
        self.slots[slot] = entry;
        Ok(true)
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The rank of a register, or 0.
    pub(super) fn get(&self, register: u32) -> u8 {
        self.slots[self.slot(register)].rank()
    }

    /// All slots, including free ones.
    pub(super) fn slots(&self) -> &[Entry] {
        &self.slots
    }

    fn is_half_full(&self) -> bool {
        2 * self.len >= self.slots.len()
    }

    fn grow(&mut self) -> Result<(), Full> {
        if self.slots.len() == Self::MAX_SLOTS {
            return Err(Full);
        }
        *self = Self::with_slots((4 * self.slots.len()).min(Self::MAX_SLOTS), &self.slots);
        Ok(())
    }

    /// Stores an entry in a free slot.
    fn put(&mut self, slot: usize, entry: Entry) {
        self.slots[slot] = entry;
        self.len += 1;
    }

    /// The slot of the register's entry, or the free slot in which it belongs.
    fn slot(&self, register: u32) -> usize {
        let mut slot = self.home(register);
        while !self.slots[slot].is_none() && self.slots[slot].index() != register {
            slot = (slot + 1) & (self.slots.len() - 1);
        }
        slot
    }

    /// The slot at which the search for a register begins.
    fn home(&self, register: u32) -> usize {
        (register as usize * self.slots.len()) >> PRECISION
    }
}
