//! The estimate for a histogram of ranks, by Ertl's improved raw estimator.
//!
//! It equals that of [`quipu_crdt::HyperLogLog`] to the bit, because sites of different releases compare their replies.
//! The library takes its registers one at a time, which is too slow for a union.
//!
//! *Source:* Ertl, *New cardinality estimation algorithms for `HyperLogLog` sketches*, 2017, algorithm 6.

use quipu_rdb::REGISTERS;

/// The rank of a hash whose bits after those of the register are all zero.
pub(super) const MAX_RANK: u8 = 51;

/// The number of registers with each rank. The number for rank 0 is ignored.
pub(super) type Histogram = [u32; 64];

/// Returns the estimated number of distinct elements.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "positive; a cast saturates"
)]
pub(super) fn estimate(histogram: &Histogram) -> u64 {
    let registers = REGISTERS as f64;
    let raised: u32 = histogram[1..].iter().sum();
    let full = f64::from(histogram[usize::from(MAX_RANK)]);

    // The sum of 2^-rank is an exact integer in this unit.
    let unit = 1.0 / (1_u64 << (MAX_RANK - 1)) as f64;
    let partly_full = histogram[1..MAX_RANK.into()].iter();
    let sum = partly_full.fold(0, |sum, count| 2 * sum + u64::from(*count));

    let full = registers * tau(1.0 - full / registers);
    let empty = registers * sigma(1.0 - f64::from(raised) / registers);
    let mean = (sum as f64 + full) * unit + empty;
    libm::round(registers * registers / (2.0 * std::f64::consts::LN_2 * mean)) as u64
}

/// Returns the correction for the share of empty registers.
fn sigma(share: f64) -> f64 {
    if share >= 1.0 {
        return f64::INFINITY;
    }

    let (mut power, mut weight, mut sum) = (share, 1.0, share);
    loop {
        power *= power;
        let before = sum;
        sum += power * weight;
        weight += weight;
        if sum <= before {
            return sum;
        }
    }
}

/// Returns the correction for the share of registers below [`MAX_RANK`].
fn tau(share: f64) -> f64 {
    if share <= 0.0 || share >= 1.0 {
        return 0.0;
    }

    let (mut root, mut weight, mut sum) = (share, 1.0, 1.0 - share);
    loop {
        root = libm::sqrt(root);
        let before = sum;
        weight *= 0.5;
        sum -= (1.0 - root) * (1.0 - root) * weight;
        if sum >= before {
            return sum / 3.0;
        }
    }
}
