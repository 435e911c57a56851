//! Hashes that stand for states, so that a search can remember millions of them.

/// A 128-bit hash of a sequence of numbers. It is the same on every machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fingerprint(u128);

impl Fingerprint {
    /// An odd number near 2^128 divided by the golden ratio.
    const MULTIPLIER: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;

    pub(super) const fn push(&mut self, number: usize) {
        self.push_u64(number as u64);
    }

    pub(super) const fn push_u64(&mut self, number: u64) {
        let sum = self.0.wrapping_add(number as u128 + 1);
        let product = sum.wrapping_mul(Self::MULTIPLIER);
        self.0 = product ^ (product >> 64);
    }

    /// Adds a list of numbers, and marks its end.
    pub(super) fn extend(&mut self, numbers: impl IntoIterator<Item = usize>) {
        for number in numbers {
            self.push(number);
        }
        self.push_u64(u64::MAX);
    }
}
