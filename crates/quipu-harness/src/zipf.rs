//! The Zipf distribution, for workloads with a few hot keys and many rarely used ones.

use quipu_node::Rng;

/// The probabilities of keys, and draws from them.
#[derive(Clone, Debug, PartialEq)]
pub struct Zipf {
    /// The cumulative probabilities, by key.
    sums: Vec<f64>,
}

impl Zipf {
    /// The distribution over `keys` keys. The k-th has a weight of k to the power of minus `exponent`; 0 is uniform.
    pub fn new(keys: u64, exponent: f64) -> Self {
        let weights: Vec<f64> = (1..=keys.max(1))
            .map(|rank| libm::pow(rank as f64, -exponent))
            .collect();
        let total: f64 = weights.iter().sum();

        let mut sum = 0.0;
        let add = |weight: &f64| {
            sum += weight / total;
            sum
        };
        Self {
            sums: weights.iter().map(add).collect(),
        }
    }

    /// Finds, by bisection, the exponent at which the hottest of `keys` keys has the probability `share`.
    /// The result is clamped to the range from 0 to 12.
    pub fn exponent(keys: u64, share: f64) -> f64 {
        let mut low = 0.0;
        let mut high = 12.0;
        for _ in 0..50 {
            let middle = f64::midpoint(low, high);
            if Self::new(keys, middle).probabilities()[0] < share {
                low = middle;
            } else {
                high = middle;
            }
        }
        low
    }

    /// The probability of each key, the most likely first.
    pub fn probabilities(&self) -> Vec<f64> {
        let before = std::iter::once(0.0).chain(self.sums.iter().copied());
        self.sums
            .iter()
            .zip(before)
            .map(|(sum, before)| sum - before)
            .collect()
    }

    /// Draws a key.
    pub fn draw(&self, rng: &mut Rng) -> u64 {
        let fraction = rng.fraction();
        let key = self.sums.partition_point(|sum| *sum <= fraction);
        key.min(self.sums.len() - 1) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exponent_zero_is_uniform_and_exponent_one_halves_the_second_key() {
        assert!(
            Zipf::new(4, 0.0)
                .probabilities()
                .iter()
                .all(|share| (share - 0.25).abs() < 1e-12)
        );
        let one = Zipf::new(64, 1.0).probabilities();
        assert!((one[1] / one[0] - 0.5).abs() < 1e-12);
        assert!((one.iter().sum::<f64>() - 1.0).abs() < 1e-12);
    }

    #[test]
    fn the_exponent_gives_the_hottest_key_its_share() {
        for share in [0.01, 0.2, 0.9] {
            let found = Zipf::new(1024, Zipf::exponent(1024, share)).probabilities()[0];
            assert!((found - share).abs() < 1e-6, "{share}: {found}");
        }
    }

    #[test]
    fn draws_follow_the_probabilities() {
        let zipf = Zipf::new(8, 1.2);
        let mut rng = Rng::new(1);
        let mut counts = [0.0; 8];
        for _ in 0..100_000 {
            counts[usize::try_from(zipf.draw(&mut rng)).expect("below 8")] += 1e-5;
        }
        for (count, share) in counts.iter().zip(zipf.probabilities()) {
            assert!((count - share).abs() < 0.01, "{count} {share}");
        }
    }
}
