//! The 16,384 registers of an HLL: unpacked for computing, and packed for memory, frames and snapshots.
//!
//! ```text
//! sparse: registers above zero
//! dense:  offset | 4 bits for each register | registers above offset + 15
//! ```
//!
//! Both lists are sorted, and have 3 bytes for each register. The length tells the two encodings apart. Byte `i` of the
//! dense array has the registers `i` and `i + 8192`, so unpacking needs no shuffles, and compiles to vector instructions.

use quipu_rdb::REGISTERS;

use super::estimate::{Histogram, MAX_RANK, estimate};

const INDEX_BITS: u32 = REGISTERS.ilog2();
const RANK_BITS: u32 = 6;

/// The size of the dense array, in bytes.
const DENSE_BYTES: usize = REGISTERS / 2;

const MAX_NIBBLE: u8 = 15;

/// The highest offset of a dense array. No array can then encode an invalid rank.
const MAX_OFFSET: u8 = MAX_RANK - MAX_NIBBLE;

/// The index of a register and its rank, ordered by index first. The default raises nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Register(u32);

impl Register {
    pub(super) const BITS: u32 = INDEX_BITS + RANK_BITS;
    pub(super) const BYTES: usize = 3;

    fn new(index: u32, rank: u8) -> Self {
        Self(index << RANK_BITS | u32::from(rank))
    }

    /// Returns the register that an element with this hash raises.
    #[expect(clippy::cast_possible_truncation, reason = "14 bits, and at most 64")]
    pub(crate) fn of_hash(hash: u64) -> Self {
        let zeros = (hash << INDEX_BITS).leading_zeros() as u8;
        Self::new(
            (hash >> (u64::BITS - INDEX_BITS)) as u32,
            MAX_RANK.min(zeros + 1),
        )
    }

    /// Returns a hash that raises this register, whose rank must not be 0.
    pub(super) fn to_hash(self) -> u64 {
        let first_one = (1 << (MAX_RANK - 1)) >> self.rank();
        (self.index() as u64) << (u64::BITS - INDEX_BITS) | first_one
    }

    /// Reads the lowest [`Self::BITS`] bits.
    pub(super) const fn from_bytes([low, middle, high]: [u8; Self::BYTES]) -> Self {
        Self(u32::from_le_bytes([low, middle, high, 0]) % (1 << Self::BITS))
    }

    pub(super) const fn to_bytes(self) -> [u8; Self::BYTES] {
        let [bytes @ .., _] = self.0.to_le_bytes();
        bytes
    }

    pub(super) const fn to_bits(self) -> u32 {
        self.0
    }

    pub(super) const fn index(self) -> usize {
        (self.0 >> RANK_BITS) as usize
    }

    pub(super) const fn rank(self) -> u8 {
        (self.0 % (1 << RANK_BITS)) as u8
    }

    /// Returns true if this is the same register, with at least the same rank.
    pub(super) const fn covers(self, other: Self) -> bool {
        self.index() == other.index() && self.0 >= other.0
    }
}

/// The rank of each register, in one byte.
pub(crate) struct Ranks(Vec<u8>);

impl Default for Ranks {
    fn default() -> Self {
        Self(vec![0; REGISTERS])
    }
}

impl Ranks {
    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub(super) fn raise(&mut self, register: Register) {
        let rank = &mut self.0[register.index()];
        *rank = register.rank().max(*rank);
    }

    /// Raises all registers, in order.
    pub(crate) fn raise_all(&mut self, others: impl IntoIterator<Item = u8>) {
        for (rank, other) in self.0.iter_mut().zip(others) {
            *rank = other.max(*rank);
        }
    }

    pub(super) fn raise_packed(&mut self, packed: PackedRanks<'_>) {
        let (lower, upper) = self.0.split_at_mut(DENSE_BYTES);
        for ((lower, upper), pair) in lower.iter_mut().zip(upper).zip(packed.dense) {
            *lower = (packed.offset + (pair & MAX_NIBBLE)).max(*lower);
            *upper = (packed.offset + (pair >> 4)).max(*upper);
        }
        packed.listed().for_each(|register| self.raise(register));
    }

    /// Clears the registers that are no higher than in `known`.
    pub(crate) fn subtract(&mut self, known: &Self) {
        for (rank, known) in self.0.iter_mut().zip(&known.0) {
            *rank = if *rank > *known { *rank } else { 0 };
        }
    }

    /// Returns the estimated number of distinct elements.
    pub(crate) fn count(&self) -> u64 {
        // Neighbours often have the same rank. With one histogram, each increment would wait for the previous one.
        let mut lanes: [Histogram; 4] = [[0; _]; _];
        for ranks in self.0.as_chunks::<4>().0 {
            for (lane, rank) in lanes.iter_mut().zip(ranks) {
                lane[usize::from(*rank) % (1 << RANK_BITS)] += 1;
            }
        }
        estimate(&std::array::from_fn(|rank| {
            lanes.iter().map(|lane| lane[rank]).sum()
        }))
    }

    /// Returns the [`PackedRanks`] encoding. It is empty if all ranks are 0.
    pub(crate) fn pack(&self) -> Vec<u8> {
        let raised: u16 = self.0.iter().map(|rank| u16::from(*rank > 0)).sum();
        let mut bytes = Vec::new();
        if fits_sparse(raised.into()) {
            self.list_above(0, &mut bytes);
            return bytes;
        }

        let offset = self.0.iter().copied().fold(MAX_OFFSET, u8::min);
        let nibble = |rank: &u8| MAX_NIBBLE.min(rank - offset);
        let (lower, upper) = self.0.split_at(DENSE_BYTES);
        bytes.push(offset);
        bytes.extend(
            lower
                .iter()
                .zip(upper)
                .map(|(lower, upper)| nibble(upper) << 4 | nibble(lower)),
        );
        self.list_above(offset + MAX_NIBBLE, &mut bytes);
        bytes
    }

    /// Appends the registers whose rank exceeds `limit`.
    fn list_above(&self, limit: u8, bytes: &mut Vec<u8>) {
        // Most blocks have no such register, which a few vector instructions show.
        const BLOCK: usize = 32;
        for (first, block) in (0..).step_by(BLOCK).zip(self.0.as_chunks::<BLOCK>().0) {
            if block.iter().copied().fold(0, u8::max) > limit {
                for (index, rank) in (first..).zip(block).filter(|(_, rank)| **rank > limit) {
                    bytes.extend(Register::new(index, *rank).to_bytes());
                }
            }
        }
    }
}

/// Encoded registers.
#[derive(Clone, Copy, Default)]
pub(super) struct PackedRanks<'a> {
    offset: u8,
    /// Empty in the sparse encoding.
    dense: &'a [u8],
    listed: &'a [[u8; Register::BYTES]],
}

impl<'a> PackedRanks<'a> {
    /// Splits an encoding into its sections. Check those of other sites with [`Self::is_valid`].
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        let (offset, (dense, listed)) = match bytes {
            [offset, rest @ ..] if rest.len() >= DENSE_BYTES => {
                (*offset, rest.split_at(DENSE_BYTES))
            }
            _ => (0, bytes.split_at(0)),
        };
        Self {
            offset,
            dense,
            listed: listed.as_chunks().0,
        }
    }

    pub(super) fn is_valid(self) -> bool {
        self.offset <= MAX_OFFSET
            && self.listed().is_sorted()
            && self.listed().all(|register| register.rank() <= MAX_RANK)
    }

    /// Returns the registers that are not in the dense array.
    pub(super) fn listed(self) -> impl Iterator<Item = Register> {
        self.listed.iter().copied().map(Register::from_bytes)
    }

    /// Returns true if raising the register would change nothing.
    pub(super) fn covers(self, register: Register) -> bool {
        if let Some(pair) = self.dense.get(register.index() % DENSE_BYTES) {
            let nibble = (pair >> (register.index() / DENSE_BYTES * 4)) & MAX_NIBBLE;
            if self.offset + nibble >= register.rank() {
                return true;
            }
        }

        let at = self
            .listed
            .partition_point(|other| Register::from_bytes(*other) < register);
        self.listed
            .get(at)
            .is_some_and(|other| Register::from_bytes(*other).covers(register))
    }
}

/// Returns the [`PackedRanks`] encoding of some registers.
pub(crate) fn pack(registers: &mut [Register]) -> Vec<u8> {
    if !fits_sparse(registers.len()) {
        let mut ranks = Ranks::default();
        for register in registers {
            ranks.raise(*register);
        }
        return ranks.pack();
    }

    registers.sort_unstable();
    highest(registers.iter().copied())
        .flat_map(Register::to_bytes)
        .collect()
}

/// Keeps the highest rank for each index of sorted registers.
pub(super) fn highest(sorted: impl Iterator<Item = Register>) -> impl Iterator<Item = Register> {
    let mut sorted = sorted.peekable();
    std::iter::from_fn(move || {
        let mut register = sorted.next()?;
        while let Some(higher) = sorted.next_if(|next| next.covers(register)) {
            register = higher;
        }
        Some(register)
    })
}

/// Returns the registers above zero of a valid encoding.
#[cfg(test)]
pub(super) fn unpack(bytes: &[u8]) -> Vec<Register> {
    let packed = PackedRanks::new(bytes);
    if packed.dense.is_empty() {
        return packed.listed().collect();
    }

    let mut ranks = Ranks::default();
    ranks.raise_packed(packed);
    let raised = (0..).zip(ranks.0).filter(|(_, rank)| *rank > 0);
    raised
        .map(|(index, rank)| Register::new(index, rank))
        .collect()
}

const fn fits_sparse(registers: usize) -> bool {
    registers * Register::BYTES <= DENSE_BYTES
}
