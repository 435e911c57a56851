//! The compact encoding of the increments that one incarnation has made on a counter.
//!
//! Here, an incarnation is its index in the store, and a *change number* is the counter of a dot. Increments are
//! *pending* until their frame is sealed and they get their number.

use crate::causal::{Dot, Incarnation};

/// The increments of one incarnation. None of them is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PartialSum {
    /// The change number of the first increment.
    pub(crate) first: u64,
    /// The last increment.
    pub(crate) last: Dot,
    /// The sum of all increments.
    pub(crate) total: i64,
}

/// An encoded [`PartialSum`], or the sum of several ended incarnations of a site: 17 bytes without
/// alignment. Sums beyond 2^39, numbers beyond 2^40 and incarnations from [`INCARNATIONS`] on do
/// not fit, and need the general encoding of a counter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct PackedSum {
    /// The high byte of the incarnation, plus one, which leaves 0 as a niche for enums. The top bit
    /// is set in the sum of several incarnations.
    high: std::num::NonZeroU8,
    low: u8,
    total: [u8; 5],
    first: [u8; 5],
    last: [u8; 5],
}

/// The first incarnation that does not fit into a [`PackedSum`].
pub(crate) const INCARNATIONS: Incarnation = 0x7f00;

/// The bit of an incarnation that marks the sum of several incarnations.
const FOLDED: Incarnation = 1 << 15;

/// The encoded [`Dot::PENDING`].
const PENDING: u64 = (1 << 40) - 1;

impl PackedSum {
    /// Encodes a partial sum. Returns `None` if it does not fit.
    #[inline]
    pub(crate) fn new(partial: PartialSum) -> Option<Self> {
        let incarnation = partial.last.incarnation();
        if incarnation >= INCARNATIONS {
            return None;
        }

        let [high, low] = incarnation.to_be_bytes();
        Some(Self {
            high: std::num::NonZeroU8::new(high + 1)?,
            low,
            total: narrow_total(partial.total)?,
            first: narrow(partial.first)?,
            last: narrow(partial.last.number())?,
        })
    }

    /// Encodes the sum of several ended incarnations of a site. `last` is the latest of their increments.
    pub(crate) fn folded(last: Dot, total: i64) -> Option<Self> {
        let mut sum = Self::new(PartialSum {
            first: last.number(),
            last,
            total,
        })?;
        sum.high |= 1 << 7;
        Some(sum)
    }

    /// Returns true for the sum of several ended incarnations.
    pub(crate) const fn is_folded(&self) -> bool {
        self.incarnation() >= FOLDED
    }

    /// Returns the incarnation. For a folded sum, the result has the bit [`FOLDED`] set, so it matches no
    /// incarnation that could add to it.
    #[inline]
    pub(crate) const fn incarnation(&self) -> Incarnation {
        Incarnation::from_be_bytes([self.high.get() - 1, self.low])
    }

    #[inline]
    pub(crate) const fn total(&self) -> i64 {
        // Sign-extends from 40 bits.
        (number(self.total) << 24).cast_signed() >> 24
    }

    #[inline]
    pub(crate) fn last(&self) -> Dot {
        Dot::new(self.incarnation() & !FOLDED, wide(self.last))
    }

    /// Returns true if the latest increments are not in a frame yet.
    #[inline]
    pub(crate) fn is_pending(&self) -> bool {
        self.last == [u8::MAX; 5]
    }

    pub(crate) fn partial(&self) -> PartialSum {
        PartialSum {
            first: wide(self.first),
            last: self.last(),
            total: self.total(),
        }
    }

    /// Sets the change number of the last increment, and the total. Returns `None` and changes nothing if they do
    /// not fit.
    #[inline]
    pub(crate) fn set(&mut self, number: u64, total: i64) -> Option<()> {
        let last = narrow(number)?;
        self.total = narrow_total(total)?;
        self.last = last;
        Some(())
    }

    /// Assigns a change number to the pending increments. Returns `None` and changes nothing if it does not fit.
    pub(crate) fn number_increments(&mut self, number: u64) -> Option<()> {
        self.last = narrow(number)?;
        if self.first == [u8::MAX; 5] {
            self.first = self.last;
        }
        Some(())
    }
}

/// Encodes a change number in 40 bits, if it fits.
#[inline]
fn narrow(number: u64) -> Option<[u8; 5]> {
    (number < PENDING || number == Dot::PENDING).then(|| low_bytes(number))
}

/// Decodes the result of [`narrow`].
#[inline]
const fn wide(bytes: [u8; 5]) -> u64 {
    let number = number(bytes);
    if number == PENDING {
        Dot::PENDING
    } else {
        number
    }
}

/// Encodes a signed sum in 40 bits, if it fits.
#[inline]
fn narrow_total(total: i64) -> Option<[u8; 5]> {
    (total << 24 >> 24 == total).then(|| low_bytes(total.cast_unsigned()))
}

#[inline]
fn low_bytes(number: u64) -> [u8; 5] {
    let mut bytes = [0; 5];
    bytes.copy_from_slice(&number.to_le_bytes()[..5]);
    bytes
}

#[inline]
const fn number(bytes: [u8; 5]) -> u64 {
    let mut all = [0; 8];
    *all.first_chunk_mut().expect("eight bytes are enough") = bytes;
    u64::from_le_bytes(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partial_sums_round_trip_or_do_not_fit() {
        for (incarnation, number, total) in [
            (0, 1, 0),
            (INCARNATIONS - 1, PENDING - 1, (1 << 39) - 1),
            (255, 255, -(1 << 39)),
            (256, Dot::PENDING, -1),
        ] {
            let partial = PartialSum {
                first: number,
                last: Dot::new(incarnation, number),
                total,
            };
            let packed = PackedSum::new(partial).unwrap();
            assert_eq!(packed.partial(), partial);
            assert_eq!(
                (packed.incarnation(), packed.is_folded()),
                (incarnation, false)
            );
            assert_eq!(packed.is_pending(), number == Dot::PENDING);

            let folded = PackedSum::folded(partial.last, total).unwrap();
            assert_eq!(
                (folded.last(), folded.total(), folded.is_folded()),
                (partial.last, total, true)
            );
            assert!(folded.incarnation() >= INCARNATIONS);
        }

        for (incarnation, number, total) in [
            (INCARNATIONS, 1, 0),
            (0, PENDING, 0),
            (0, 1, 1 << 39),
            (0, 1, i64::MIN),
        ] {
            let partial = PartialSum {
                first: number,
                last: Dot::new(incarnation, number),
                total,
            };
            assert!(PackedSum::new(partial).is_none());
        }
        assert_eq!(size_of::<PackedSum>(), 17);
    }
}
