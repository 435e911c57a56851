//! A seeded random number generator, passed to nodes by their runtime.

use core::time::Duration;

/// A seeded random number generator. Equal seeds give equal sequences on every machine.
///
/// It is `fastrand`'s generator (wyrand, 64-bit). Every draw uses 64-bit integers. Logarithms come from `libm`, because
/// the last bit of the platform's logarithm may differ between machines.
#[derive(Clone, Debug)]
pub struct Rng(fastrand::Rng);

impl Rng {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> Self {
        Self(fastrand::Rng::with_seed(seed))
    }

    /// Creates an independent generator, seeded by the next draw from `self`.
    ///
    /// Draws from the fork do not advance this generator, so one more draw by a node does not change what the network
    /// does.
    pub fn fork(&mut self) -> Self {
        Self::new(self.next_u64())
    }

    /// 64 random bits.
    pub fn next_u64(&mut self) -> u64 {
        self.0.u64(..)
    }

    /// A uniformly distributed number in `0..bound`; 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        if bound == 0 { 0 } else { self.0.u64(..bound) }
    }

    /// A uniformly distributed index in `0..len`; 0 if `len` is 0. The result is the same on 32-bit and 64-bit
    /// machines.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "below `len`, which is a usize"
    )]
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    /// A uniformly distributed number in `[0, 1)` with 53 random bits.
    pub fn fraction(&mut self) -> f64 {
        (self.next_u64() >> 11) as f64 / (1u64 << 53) as f64
    }

    /// Returns true with the given probability. Draws nothing if the probability is 0 or 1.
    pub fn chance(&mut self, probability: f64) -> bool {
        probability > 0.0 && (probability >= 1.0 || self.fraction() < probability)
    }

    /// A uniformly chosen element of `items`, or `None` if it is empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.index(items.len()))
    }

    /// Shuffles `items` uniformly.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.index(last + 1));
        }
    }

    /// A uniformly distributed duration in `[0, 2 * mean)`.
    pub fn uniform(&mut self, mean: Duration) -> Duration {
        let bound = u64::try_from(mean.as_nanos().saturating_mul(2)).unwrap_or(u64::MAX);
        Duration::from_nanos(self.below(bound))
    }

    /// An exponentially distributed duration with the given mean.
    pub fn exponential(&mut self, mean: Duration) -> Duration {
        let factor = -libm::log(1.0 - self.fraction());
        Duration::try_from_secs_f64(mean.as_secs_f64() * factor).unwrap_or(mean)
    }
}
