//! Dividing an amount into parts that add up to it.

use alloc::vec::Vec;
use core::cmp::Reverse;
use core::fmt;
use core::num::NonZeroU32;

use super::{Amount, Unit};

/// The error for a split in which no weight is above zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoWeight;

impl fmt::Display for NoWeight {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad("no weight is above zero: give at least one part a weight")
    }
}

impl core::error::Error for NoWeight {}

impl<U: Unit> Amount<U> {
    /// Splits the amount into equal parts that add up exactly. If it is not divisible, the first parts are
    /// one minor unit further from zero.
    pub fn split(self, parts: NonZeroU32) -> impl ExactSizeIterator<Item = Self> {
        let count = u128::from(parts.get());
        let share = self.minor.unsigned_abs() / count;
        let remainder = self.minor.unsigned_abs() % count;

        (0..parts.get()).map(move |part| {
            let extra = u128::from(u128::from(part) < remainder);
            self.with_magnitude(share + extra)
        })
    }

    /// Splits the amount in proportion to the weights, by the method of the largest remainder. There is one
    /// part for each weight, and the parts add up exactly. A part of weight zero gets nothing.
    ///
    /// # Errors
    /// [`NoWeight`] if there is no weight above zero.
    pub fn split_by_ratio(self, weights: &[u32]) -> Result<Vec<Self>, NoWeight> {
        let total: u128 = weights.iter().map(|weight| u128::from(*weight)).sum();
        if total == 0 {
            return Err(NoWeight);
        }

        // The quotient and the remainder are multiplied separately, so that their products with a 32-bit weight fit
        // into 128 bits.
        let rounds = self.minor.unsigned_abs() / total;
        let rest = self.minor.unsigned_abs() % total;
        let weights = weights.iter().map(|weight| u128::from(*weight));
        let mut shares: Vec<u128> = weights
            .clone()
            .map(|weight| rounds * weight + rest * weight / total)
            .collect();

        // Rounding down left some units over. They go to the parts with the largest remainders.
        let mut by_remainder: Vec<_> = weights
            .map(|weight| Reverse(rest * weight % total))
            .enumerate()
            .collect();
        by_remainder.sort_by_key(|(part, remainder)| (*remainder, *part));
        let undistributed = self.minor.unsigned_abs() - shares.iter().sum::<u128>();
        // Each remainder is below one unit, so fewer units are left than there are remainders above zero.
        for (_, (part, _)) in (0..undistributed).zip(by_remainder) {
            shares[part] += 1;
        }

        Ok(shares
            .into_iter()
            .map(|share| self.with_magnitude(share))
            .collect())
    }

    /// Creates an amount with the sign of `self`. `magnitude` must not exceed that of `self`.
    fn with_magnitude(self, magnitude: u128) -> Self {
        let minor = if self.minor < 0 {
            0_i128.checked_sub_unsigned(magnitude)
        } else {
            0_i128.checked_add_unsigned(magnitude)
        };
        Self::from_minor(minor.expect("a part is no larger than the whole"))
    }
}
