//! Quantiles, and the confidence interval of a measured rate.

/// The value at `quantile` (0 to 1) of an ascending list; none if it is empty. Like Jepsen, it takes the index
/// `floor(length * quantile)` without interpolation, so the median of an even number of values is the upper one.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "floor of a fraction of the length"
)]
pub fn quantile<T: Copy>(sorted: &[T], quantile: f64) -> Option<T> {
    let last = sorted.len().checked_sub(1)?;
    let index = (sorted.len() as f64 * quantile).floor() as usize;
    Some(sorted[index.min(last)])
}

/// Wilson's 95 % confidence interval for a rate of `hits` out of `trials`; (0, 1) without trials.
pub fn wilson_interval(hits: u64, trials: u64) -> (f64, f64) {
    const Z: f64 = 1.959_964;
    if trials == 0 {
        return (0.0, 1.0);
    }

    let n = trials as f64;
    let p = hits as f64 / n;
    let spread = Z * (p * (1.0 - p) / n + Z * Z / (4.0 * n * n)).sqrt();
    let middle = p + Z * Z / (2.0 * n);
    let scale = 1.0 + Z * Z / n;
    (
        ((middle - spread) / scale).max(0.0),
        ((middle + spread) / scale).min(1.0),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_take_the_nearest_rank() {
        let sorted = [1, 2, 3, 4];
        assert_eq!(quantile(&sorted, 0.0), Some(1));
        assert_eq!(quantile(&sorted, 0.5), Some(3));
        assert_eq!(quantile(&sorted, 1.0), Some(4));
        assert_eq!(quantile::<u8>(&[], 0.5), None);
    }

    #[test]
    fn no_failure_in_2000_trials_bounds_the_rate_at_two_in_a_thousand() {
        let (low, high) = wilson_interval(0, 2000);
        assert!(
            low.abs() < 1e-12 && (0.0018..0.0020).contains(&high),
            "{low} {high}"
        );
    }

    #[test]
    fn the_interval_of_66_percent_of_2000_matches_the_reference_value() {
        let (low, high) = wilson_interval(1319, 2000);
        assert!(
            (0.637..0.640).contains(&low) && (0.679..0.682).contains(&high),
            "{low} {high}"
        );
    }
}
