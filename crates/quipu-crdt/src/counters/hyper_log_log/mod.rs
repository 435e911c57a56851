//! A sketch that estimates the number of distinct elements (`HyperLogLog`).
//!
//! The hash of an element selects a register and has a *rank*: the position of the first 1 in its other bits. To
//! *raise* a register is to set it to the maximum of its value and a rank.
//!
//! *Two representations.* While few registers are above zero, only these are listed. They take about 2 bytes
//! each on the wire. In memory, up to 8 are stored within the struct, up to 128 in a table of 1 KB, and more
//! in 8 to 32 bytes each. When the list exceeds a sixteenth of the registers, or 1,024 entries, all registers
//! are stored, with 6 bits each. The representation depends only on the registers, so sketches with the
//! same registers are equal.
//!
//! *Left out:* a list with finer entries while it is short, as in HLL++. Joining such a list with registers
//! would lose the additional precision.

mod dense;
mod estimate;
mod hash;
mod sparse;
mod table;
#[cfg(feature = "serde")]
mod wire;

use core::cmp::Ordering;
use core::fmt;
use core::mem;

use dense::Dense;
use estimate::Harmonic;
use sparse::{Entry, Sparse};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::Lattice;

/// A sketch that estimates how many different elements were added, such as unique viewers, in 1.5 KB (`HyperLogLog`).
///
/// It has 2^`PRECISION` registers. An element is hashed under `KEY`, and the hash raises at most one
/// register. A join takes the larger value of each register.
///
/// ```
/// use quipu_crdt::{HyperLogLog, Lattice};
///
/// let mut monday: HyperLogLog = HyperLogLog::default();
/// let mut tuesday: HyperLogLog = HyperLogLog::default();
/// for viewer in 0..60_000_u64 {
///     monday.add_number(viewer);
///     tuesday.add_number(viewer + 40_000);
/// }
/// let both = monday.joined(&tuesday).estimate();
/// assert!((both - 100_000.0).abs() < 3.0 * HyperLogLog::<11>::STANDARD_ERROR * 100_000.0);
///
/// let delta = tuesday.add(b"ann");
/// assert!(tuesday.includes(&delta));
/// ```
///
/// # Concurrent changes
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice adds `ann` and `bea`, Bob adds `bea` and `cid` | about 3: `bea` counts once |
///
/// The joined sketch is equal to one to which all elements were added directly. So joins add no error.
///
/// # Error
/// The standard deviation of the relative error is [`HyperLogLog::STANDARD_ERROR`], 1.04 /
/// sqrt(2^`PRECISION`): 2.3 % by default, 26 % at precision 4, 0.2 % at 18. It is smaller while there are
/// fewer elements than registers.
///
/// # Parameters
/// The precision is between 4 and 18; others do not compile. Both parameters are part of the type, so that
/// sketches with different ones cannot be joined:
///
/// ```compile_fail,E0308
/// use quipu_crdt::{HyperLogLog, Lattice};
///
/// HyperLogLog::<12>::default().join(&HyperLogLog::<11>::default());
/// ```
///
/// The hash is XXH3 (64 bits) with `KEY` as its seed, the same on every platform. The key does not protect
/// against an attacker who chooses elements to inflate the count. If that matters, compute a keyed
/// cryptographic hash and use [`HyperLogLog::add_hash`].
///
/// # Cost
/// Adding takes O(1), and allocates nothing if the element changes nothing. An estimate takes O(1), or O(n)
/// while only n registers are listed. Memory is 1.5 KB by default and 192 KB at precision 18. A delta is one
/// register. Elements cannot be removed.
///
/// *Source:* Flajolet, Fusy, Gandouet and Meunier, *`HyperLogLog`*, 2007; Heule, Nunkesser and Hall,
/// *`HyperLogLog` in Practice*, 2013; Ertl, *New cardinality estimation algorithms for `HyperLogLog`
/// sketches*, 2017.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct HyperLogLog<const PRECISION: u8 = 11, const KEY: u64 = 0> {
    registers: Registers<PRECISION>,
}

/// Invariant: `Listed` if at most [`MAX_LEN`](Sparse::MAX_LEN) registers are above zero, else `All`.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Registers<const PRECISION: u8> {
    Listed(Sparse<PRECISION>),
    All(Dense<PRECISION>),
}

impl<const PRECISION: u8, const KEY: u64> HyperLogLog<PRECISION, KEY> {
    /// The standard deviation of the relative error of an estimate: 1.04 / sqrt(registers).
    pub const STANDARD_ERROR: f64 = {
        let even = 1.04 / (1_u64 << (PRECISION / 2)) as f64;
        if PRECISION.is_multiple_of(2) {
            even
        } else {
            even / core::f64::consts::SQRT_2
        }
    };

    /// Adds an element and returns the delta: one register, or an empty sketch if nothing changed.
    #[inline]
    pub fn add(&mut self, element: &[u8]) -> Self {
        self.add_hash(xxh3_64_with_seed(element, KEY))
    }

    /// Adds a number: the same as adding its 8 bytes, the lowest first.
    #[inline]
    pub fn add_number(&mut self, element: u64) -> Self {
        self.add_hash(hash::of_number(element, KEY))
    }

    /// Adds an element by its hash, whose 64 bits must be as good as random. All replicas must use the same
    /// hash, and should use a `KEY` that no sketch with another hash has.
    #[inline]
    pub fn add_hash(&mut self, hash: u64) -> Self {
        // While there are few elements, most additions are new. Once there are many, nearly all change
        // nothing. Only this test and the delta are inlined, so that callers who ignore the delta do not pay
        // for it.
        let raised = match &mut self.registers {
            Registers::All(all) if all.covers_hash(hash) => None,
            registers => registers.raise_for_hash(hash),
        };
        Self {
            registers: Registers::Listed(raised.map_or_else(Sparse::default, Sparse::of)),
        }
    }

    /// Estimates the number of different elements. The result is exactly 0 if there are none.
    pub fn estimate(&self) -> f64 {
        self.registers.harmonic().estimate()
    }

    /// The estimate to the nearest whole number.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "positive; a cast saturates"
    )]
    pub fn value(&self) -> u64 {
        libm::round(self.estimate()) as u64
    }

    /// Returns the rank of each register, in order: the position of the first 1 in a hash after the bits that
    /// select the register, or 0 if no element was added there.
    pub fn ranks(&self) -> impl Iterator<Item = u8> {
        (0..1 << PRECISION).map(|index| self.registers.register(index))
    }
}

impl<const PRECISION: u8> Registers<PRECISION> {
    const COUNT: usize = {
        assert!(
            PRECISION >= 4 && PRECISION <= 18,
            "the precision is between 4 and 18"
        );
        1 << PRECISION
    };

    /// Raises the register of a hash. Returns the new entry if the register was lower.
    #[inline]
    fn raise_for_hash(&mut self, hash: u64) -> Option<Entry> {
        let entry = Entry::of_hash(hash, PRECISION);
        let is_added = if let Self::Listed(list) = self {
            list.try_add_fast(entry)
        } else {
            false
        };
        (is_added || self.raise(entry)).then_some(entry)
    }

    /// Raises one register. Returns true if it was lower.
    #[inline(never)]
    fn raise(&mut self, entry: Entry) -> bool {
        let list = match self {
            Self::All(all) => return all.raise(entry),
            Self::Listed(list) => list,
        };
        if let Ok(is_raised) = list.raise(entry) {
            return is_raised;
        }

        // The list is full, so all registers are stored from now on.
        let mut all = Dense::of(list);
        all.raise(entry);
        *self = Self::All(all);
        true
    }

    /// Raises the registers of a list. The representation may change on the way.
    fn raise_all(&mut self, list: &Sparse<PRECISION>) {
        let mut entries = list.iter();
        while let Self::Listed(_) = self {
            let Some(entry) = entries.next() else { return };
            self.raise(entry);
        }
        if let Self::All(all) = self {
            entries.for_each(|entry| _ = all.raise(entry));
        }
    }

    fn register(&self, index: u32) -> u8 {
        match self {
            Self::Listed(list) => list.get(index),
            Self::All(all) => all.get(index),
        }
    }

    fn harmonic(&self) -> Harmonic<PRECISION> {
        match self {
            Self::All(all) => all.harmonic(),
            Self::Listed(list) => {
                let mut harmonic = Harmonic::EMPTY;
                for entry in list.iter() {
                    harmonic.raise(0, entry.rank());
                }
                harmonic
            }
        }
    }
}

impl<const PRECISION: u8, const KEY: u64> Default for HyperLogLog<PRECISION, KEY> {
    fn default() -> Self {
        Self {
            registers: Registers::Listed(Sparse::default()),
        }
    }
}

impl<const PRECISION: u8, const KEY: u64> Lattice for HyperLogLog<PRECISION, KEY> {
    fn join(&mut self, other: &Self) {
        match (&mut self.registers, &other.registers) {
            (Registers::All(ours), Registers::All(theirs)) => ours.join(theirs),
            (ours @ Registers::All(_), Registers::Listed(theirs)) => ours.raise_all(theirs),
            (Registers::Listed(ours), Registers::Listed(theirs)) if ours.len() >= theirs.len() => {
                self.registers.raise_all(theirs);
            }
            (Registers::Listed(ours), more) => {
                // The other side has more entries. Copying it and adding ours is faster.
                let ours = mem::take(ours);
                self.registers = more.clone();
                self.registers.raise_all(&ours);
            }
        }
    }

    fn includes(&self, other: &Self) -> bool {
        match (&self.registers, &other.registers) {
            (Registers::All(ours), Registers::All(theirs)) => ours.includes(theirs),
            // The other side has more registers above zero.
            (Registers::Listed(_), Registers::All(_)) => false,
            (ours, Registers::Listed(theirs)) => theirs
                .iter()
                .all(|entry| ours.register(entry.index()) >= entry.rank()),
        }
    }

    /// The registers that are higher here than in `known`.
    fn difference(&self, known: &Self) -> Self {
        let mut lacking = Self::default();
        let visit = |entry: Entry| {
            if known.registers.register(entry.index()) < entry.rank() {
                lacking.registers.raise(entry);
            }
        };
        match &self.registers {
            Registers::Listed(list) => list.iter().for_each(visit),
            Registers::All(all) => all.for_each(visit),
        }
        lacking
    }

    fn is_bottom(&self) -> bool {
        matches!(&self.registers, Registers::Listed(list) if list.len() == 0)
    }

    fn tracks_replicas(&self) -> bool {
        false
    }
}

impl<const PRECISION: u8, const KEY: u64> PartialOrd for HyperLogLog<PRECISION, KEY> {
    /// Compares known elements, not estimates: see [`Lattice::compare`].
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.compare(other)
    }
}

impl<const PRECISION: u8, const KEY: u64> fmt::Debug for HyperLogLog<PRECISION, KEY> {
    /// Writes the estimate, and all registers above zero while they are listed.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "about {:.1}", self.estimate())?;
        match &self.registers {
            Registers::Listed(list) => {
                f.write_str(" ")?;
                f.debug_map()
                    .entries(
                        list.sorted()
                            .iter()
                            .map(|entry| (entry.index(), entry.rank())),
                    )
                    .finish()
            }
            Registers::All(_) => Ok(()),
        }
    }
}
