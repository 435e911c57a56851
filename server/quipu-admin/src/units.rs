//! Sizes and time.

use std::time::Instant;

/// Reads the monotonic clock, for timeouts.
#[expect(clippy::disallowed_methods, reason = "the servers run in real time")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Formats a size with a decimal unit, for progress lines and totals.
pub fn format_size(bytes: u64) -> String {
    match bytes {
        ..1000 => format!("{bytes} B"),
        1000..1_000_000 => format!("{} kB", bytes / 1000),
        _ => format!("{:.1} MB", bytes as f64 / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_megabyte_is_a_million_bytes() {
        assert_eq!(format_size(100 << 20), "104.9 MB");
    }

    #[test]
    fn a_small_size_is_not_rounded_to_zero() {
        let sizes = [1, 999, 1000, 49_999, 1_000_000].map(format_size);
        assert_eq!(sizes, ["1 B", "999 B", "1 kB", "49 kB", "1.0 MB"]);
    }
}
