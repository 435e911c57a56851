//! Doubles as Redis 7.0 writes them: like `%.17g` in C.
//!
//! Formatting with a precision takes more than a thousand instructions, and a range of a sorted set has many
//! scores. Integers and the usual fractions therefore have paths of their own.

/// The number of significant digits.
const DIGITS: u32 = 17;

/// The number of bits of a double's mantissa, without the implicit one.
const MANTISSA: u32 = f64::MANTISSA_DIGITS - 1;

pub(crate) fn text_of(value: f64) -> String {
    match as_integer(value) {
        Some(integer) => itoa::Buffer::new().format(integer).to_owned(),
        None => fraction(value).unwrap_or_else(|| quipu_lua::general(value, DIGITS as usize, false)),
    }
}

/// Returns a double as an integer, if it is written like one.
#[inline]
#[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "the result is checked")]
pub(super) fn as_integer(value: f64) -> Option<i64> {
    let integer = value as i64;
    // The bits tell -0 from 0.
    ((integer as f64).to_bits() == value.to_bits() && value.abs() < 1e17).then_some(integer)
}

/// Writes a number that needs no exponent. In its range, the exact digits follow from 128-bit arithmetic.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked")]
fn fraction(value: f64) -> Option<String> {
    let size = value.abs();
    let places = match size {
        1.0..1e15 => DIGITS - 1 - (size as u64).ilog10(),
        1e-4..1.0 => DIGITS + [0.1, 0.01, 0.001].map(|bound| u32::from(size < bound)).iter().sum::<u32>(),
        _ => return None,
    };
    // The size is `mantissa / 2^shift`.
    let mantissa = size.to_bits() & ((1 << MANTISSA) - 1) | 1 << MANTISSA;
    let shift = 1023 + MANTISSA - (size.to_bits() >> MANTISSA) as u32;
    let scaled = u128::from(mantissa) * 10_u128.pow(places);
    // A tie is rounded to the even number.
    let rounded = (scaled + (1 << (shift - 1)) - 1 + (scaled >> shift & 1)) >> shift;

    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(rounded as u64);
    let (whole, decimals) = digits.split_at(digits.len().saturating_sub(places as usize));
    let sign = if value < 0.0 { "-" } else { "" };
    let zeros = "000".get(..places as usize - decimals.len())?;
    let whole = if whole.is_empty() { "0" } else { whole };
    let mut text = String::with_capacity(digits.len() + "-0.000".len());
    text.extend([sign, whole, ".", zeros, decimals.trim_end_matches('0')]);
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_are_written_as_the_general_formatter_writes_them() {
        let mut rng = fastrand::Rng::with_seed(1);
        let powers = (-6..19).map(|exponent| format!("1e{exponent}").parse::<f64>().unwrap());
        let edges = powers.flat_map(|power| [power.next_down(), power, power.next_up()]);
        let random = (0..30_000).map(|round| match round % 3 {
            0 => rng.f64() * 10_f64.powi(rng.i32(-6..19)),
            1 => f64::from(rng.u32(..)) / 100.0,
            // The eighteenth digit of these can be an exact 5.
            _ => 1e13 + f64::from(rng.u32(..)) / 64.0,
        });
        for value in edges.chain(random).chain([0.0, f64::INFINITY]).flat_map(|value| [value, -value]) {
            assert_eq!(text_of(value), quipu_lua::general(value, 17, false), "{value:e}");
        }
    }
}
