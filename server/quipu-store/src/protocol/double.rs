//! Doubles as Redis 7.4 writes them: the fewest digits that are read as the same number, in Redis's notation.
//!
//! Redis uses Grisu2, which emits extra digits for a few numbers that are almost halfway between two
//! doubles. This module omits those extra digits.

/// The largest magnitude up to which a whole number is written as an integer: 2^62.
const MAX_INTEGER: f64 = 4_611_686_018_427_387_904.0;

/// The maximum number of decimal places that are written without an exponent, outside of [`PLAIN`].
const MAX_PLACES: usize = 6;
/// The maximum number of trailing zeros of an integer that are written without an exponent.
const MAX_ZEROS: usize = 7;

/// Numbers with a magnitude in this range are never written with an exponent.
const PLAIN: std::ops::Range<f64> = 0.001..10_000.0;

/// Formats a double as Redis does in replies.
pub(crate) fn format_double(value: f64) -> String {
    if let Some(integer) = as_integer(value) {
        return itoa::Buffer::new().format(integer).to_owned();
    }
    let mut text = String::with_capacity(24);
    if value.is_sign_negative() {
        text.push('-');
    }
    match value.abs() {
        0.0 => text.push('0'),
        magnitude if magnitude.is_nan() => text.push_str("nan"),
        f64::INFINITY => text.push_str("inf"),
        magnitude => write_finite(magnitude, &mut text),
    }
    text
}

/// Converts a double to an integer, if Redis writes it as one: it is whole, not -0, and at most 2^62 in magnitude.
#[inline]
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    reason = "the result is checked"
)]
pub(crate) fn as_integer(value: f64) -> Option<i64> {
    let integer = value as i64;
    // The bits tell -0 from 0.
    ((integer as f64).to_bits() == value.to_bits() && value.abs() <= MAX_INTEGER).then_some(integer)
}

/// Appends a positive number that is a fraction, or beyond [`MAX_INTEGER`].
fn write_finite(magnitude: f64, out: &mut String) {
    let mut buffer = zmij::Buffer::new();
    let shortest = buffer.format_finite(magnitude);
    // The usual fractions already have the right notation.
    let places = shortest
        .bytes()
        .rev()
        .take_while(u8::is_ascii_digit)
        .count();
    let is_plain = shortest[..shortest.len() - places].ends_with('.');
    if is_plain && (places <= MAX_PLACES || PLAIN.contains(&magnitude)) {
        return out.push_str(shortest);
    }

    let (digits, scale) = decompose(shortest);
    let shift = scale.unsigned_abs();
    if scale >= 0 && shift <= MAX_ZEROS {
        out.extend([&*digits, &"0".repeat(shift)]);
    } else if scale < 0 && shift <= MAX_PLACES {
        // Only numbers below 1 get here.
        out.extend([
            "0.",
            &"0".repeat(shift.saturating_sub(digits.len())),
            &digits,
        ]);
    } else {
        let (first, rest) = digits.split_at(1);
        let exponent = scale + rest.len().cast_signed();
        let (point, marker) = (
            if rest.is_empty() { "" } else { "." },
            if exponent < 0 { "e" } else { "e+" },
        );
        out.extend([
            first,
            point,
            rest,
            marker,
            itoa::Buffer::new().format(exponent),
        ]);
    }
}

/// Returns the significant digits of a positive number, and the power of ten of the last one.
fn decompose(text: &str) -> (String, isize) {
    let (mantissa, exponent) = text.split_once('e').unwrap_or((text, "0"));
    let (whole, decimals) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = if whole == "0" {
        decimals.trim_start_matches('0').to_owned()
    } else {
        [whole, decimals].concat()
    };
    (
        digits,
        exponent.parse().unwrap_or(0) - decimals.len().cast_signed(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_have_the_notation_of_redis() {
        let texts = "0 74.13 0.1 0.30000000000000004 0.00001 0.000001 0.000012 1.23e-5 1e-7 0.0012345678 1.2345678e-4 \
                     9999.1234567 1.00001234567e+4 10000.123456 5.433922251285714e+7 1713198756866041600 \
                     4611686018427387904 4611686018427389000 1e+19 12345678901230000000 \
                     1.234567890123e+20 1.7976931348623157e+308 5e-324 inf";
        for text in texts
            .split(' ')
            .flat_map(|text| [text.to_owned(), format!("-{text}")])
        {
            assert_eq!(format_double(text.parse().unwrap()), text);
        }
    }

    #[test]
    fn doubles_are_read_back_unchanged() {
        let mut rng = fastrand::Rng::with_seed(1);
        let random = (0..30_000).map(|round| match round % 3 {
            0 => rng.f64() * 10_f64.powi(rng.i32(-9..25)),
            1 => f64::from(rng.u16(..)) / 10_f64.powi(rng.i32(0..12)),
            _ => f64::from_bits(rng.u64(..)),
        });
        for value in random.filter(|value| !value.is_nan()) {
            assert_eq!(
                format_double(value).parse().map(f64::to_bits),
                Ok(value.to_bits()),
                "{value:e}"
            );
        }
    }
}
