//! Formatting and parsing of numbers, compatible with C.

use crate::value::Value;

/// The number of significant digits with which Lua formats a number.
pub(crate) const DIGITS: usize = 14;

/// The steps for formatting an integer of at most 14 digits.
const INTEGER_STEPS: usize = 4;
/// The steps for formatting any other number.
pub(crate) const FRACTION_STEPS: usize = 64;

/// 1.5 * 2^52. Adding this to a number below 2^51 rounds the number to an integer, which then appears in the
/// lowest bits of the sum.
pub(crate) const ROUNDER: f64 = 6_755_399_441_055_744.0;

/// Rounds down. `f64::floor` is a call into a library unless the program is built for newer CPUs.
#[inline]
pub(crate) fn floor(number: f64) -> f64 {
    if number.abs() < ROUNDER / 4.0 {
        // Adding and subtracting `ROUNDER` rounds to the nearest integer.
        let nearest = number + ROUNDER - ROUNDER;
        (if nearest > number {
            nearest - 1.0
        } else {
            nearest
        })
        .copysign(number)
    } else {
        number.floor()
    }
}

/// Returns the steps for turning a value into a string, besides those for copying it.
pub(crate) fn formatting_steps(value: &Value) -> usize {
    match value {
        Value::Number(number) if is_short_integer(number.get()) => INTEGER_STEPS,
        Value::Number(_) => FRACTION_STEPS,
        _ => 1,
    }
}

/// Returns true for an integer of at most 14 digits, except -0. Lua formats those without an exponent.
fn is_short_integer(number: f64) -> bool {
    let integer = number as i64;
    integer as f64 == number
        && integer.unsigned_abs() < 100_000_000_000_000
        && (integer != 0 || number.is_sign_positive())
}

/// Parses a number as `strtod` does. Spaces around it are ignored.
pub(crate) fn parse_number(text: &[u8]) -> Option<f64> {
    // Most strings are short integers, such as the arguments of a script. These are exact.
    if (1..=15).contains(&text.len()) && text.iter().all(u8::is_ascii_digit) {
        return Some(
            text.iter()
                .fold(0, |sum, digit| 10 * sum + i64::from(digit - b'0')) as f64,
        );
    }

    let text = trim_spaces(text);
    let (sign, digits) = match text {
        [b'-', rest @ ..] => (-1.0, rest),
        [b'+', rest @ ..] => (1.0, rest),
        _ => (1.0, text),
    };
    if let [b'0', b'x' | b'X', hex @ ..] = digits {
        return parse_hex(hex).map(|number| sign * number);
    }

    // Rust's parser would accept a second sign here. It knows the same names of infinity as C.
    if digits.starts_with(b"+") || digits.starts_with(b"-") {
        return None;
    }
    Some(sign * std::str::from_utf8(digits).ok()?.parse::<f64>().ok()?)
}

/// Removes the bytes for which C's `isspace` is true from both ends. `trim_ascii` would keep a vertical tab.
fn trim_spaces(mut text: &[u8]) -> &[u8] {
    while let [b' ' | b'\t'..=b'\r', rest @ ..] = text {
        text = rest;
    }
    while let [rest @ .., b' ' | b'\t'..=b'\r'] = text {
        text = rest;
    }
    text
}

/// Parses a hexadecimal number after its `0x`, with an optional fraction and binary exponent.
fn parse_hex(text: &[u8]) -> Option<f64> {
    let exponent = text.iter().position(|byte| matches!(byte, b'p' | b'P'));
    let (digits, exponent) = match exponent {
        Some(at) => (
            &text[..at],
            std::str::from_utf8(&text[at + 1..])
                .ok()?
                .parse::<i32>()
                .ok()?,
        ),
        None => (text, 0),
    };

    let mut bits = 0_u64;
    let mut scale = 0_i32;
    let mut has_point = false;
    let mut count = 0;
    for byte in digits {
        if *byte == b'.' && !has_point {
            has_point = true;
            continue;
        }

        let digit = u64::from(char::from(*byte).to_digit(16)?);
        if bits >> 60 == 0 {
            bits = bits << 4 | digit;
        } else {
            // The number is rounded once, at the end. Digits that do not fit can only break a tie, so keep a
            // sticky bit.
            bits |= u64::from(digit != 0);
            scale = scale.saturating_add(4);
        }
        scale = scale.saturating_sub(if has_point { 4 } else { 0 });
        count += 1;
    }

    (count > 0).then(|| libm::ldexp(bits as f64, exponent.saturating_add(scale)))
}

/// Parses an integer in a base from 2 to 36, as `strtoul` does: a negative one wraps around, and one beyond 64 bits
/// becomes the largest. Spaces around it are ignored.
pub(crate) fn parse_in_base(text: &[u8], base: u32) -> Option<f64> {
    let text = trim_spaces(text);
    let (is_negative, mut digits) = match text {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        _ => (false, text),
    };
    if base == 16
        && let [b'0', b'x' | b'X', rest @ ..] = digits
    {
        digits = rest;
    }

    let mut sum = Some(0_u64);
    for byte in digits {
        let digit = char::from(*byte).to_digit(base)?;
        sum = sum.and_then(|sum| sum.checked_mul(base.into())?.checked_add(digit.into()));
    }

    let integer = sum.map_or(
        u64::MAX,
        |sum| if is_negative { sum.wrapping_neg() } else { sum },
    );
    (!digits.is_empty()).then_some(integer as f64)
}

/// Truncates a number to an integer. A number that does not fit becomes `i64::MIN`, as a C cast does on most
/// CPUs.
pub fn to_integer(number: f64) -> i64 {
    // 2^63
    const END: f64 = 9_223_372_036_854_775_808.0;
    if (-END..END).contains(&number) {
        number as i64
    } else {
        i64::MIN
    }
}

/// Truncates a number to a `u64`, as a C cast does on most CPUs: a negative number wraps around.
pub(crate) fn to_unsigned(number: f64) -> u64 {
    const HALF: u64 = 1 << 63;
    if number >= HALF as f64 {
        to_integer(number - HALF as f64) as u64 ^ HALF
    } else {
        to_integer(number) as u64
    }
}

/// Formats a number with up to 14 significant digits, as `tostring` does.
pub(crate) fn format_number(number: f64) -> String {
    format_general(number, DIGITS, false)
}

/// Appends a number as `%g` writes it with this many digits. If `digits` is at least 14, an integer of up to 14 digits
/// needs no temporary string.
pub fn write_number(number: f64, digits: usize, out: &mut Vec<u8>) {
    if digits >= DIGITS && is_short_integer(number) {
        if number < 0.0 {
            out.push(b'-');
        }
        write_digits((number as i64).unsigned_abs(), out);
    } else {
        out.extend_from_slice(format_general(number, digits, false).as_bytes());
    }
}

/// Appends the decimal digits of an integer.
pub(crate) fn write_digits(mut integer: u64, out: &mut Vec<u8>) {
    let begin = out.len();
    loop {
        out.push(b'0' + (integer % 10) as u8);
        integer /= 10;
        if integer == 0 {
            return out[begin..].reverse();
        }
    }
}

/// Formats a number as `%g` does, with this many significant digits. `keeps_zeros` keeps trailing zeros.
pub fn format_general(number: f64, digits: usize, keeps_zeros: bool) -> String {
    if let Some(name) = non_finite_name(number) {
        return name.to_owned();
    }
    if digits >= DIGITS && !keeps_zeros && is_short_integer(number) {
        return (number as i64).to_string();
    }

    let digits = digits.max(1);
    let text = format!("{number:.*e}", digits - 1);
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let is_scientific = exponent < -4 || exponent >= digits as i32;

    let mut result = if is_scientific {
        mantissa.to_owned()
    } else {
        move_point(mantissa, exponent)
    };
    if !keeps_zeros && result.contains('.') {
        result.truncate(result.trim_end_matches('0').trim_end_matches('.').len());
    }

    if is_scientific {
        result + &format_exponent(exponent)
    } else {
        result
    }
}

/// Writes a mantissa times a power of ten without an exponent. The mantissa has enough digits for that.
fn move_point(mantissa: &str, exponent: i32) -> String {
    let mut result = String::with_capacity(mantissa.len() + 5);
    if mantissa.starts_with('-') {
        result.push('-');
    }
    if exponent < 0 {
        result.push_str(&"0.000"[..(1 - exponent) as usize]);
    }

    for (position, digit) in (-exponent..).zip(mantissa.chars().filter(char::is_ascii_digit)) {
        if position == 1 && exponent >= 0 {
            result.push('.');
        }
        result.push(digit);
    }
    result
}

/// Writes a number as `%e` does, with this many digits after the point.
pub(crate) fn scientific(number: f64, digits: usize) -> String {
    if let Some(name) = non_finite_name(number) {
        return name.to_owned();
    }
    let text = format!("{number:.digits$e}");
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    mantissa.to_owned() + &format_exponent(exponent.parse().unwrap_or(0))
}

/// Writes a number as `%f` does, with this many digits after the point.
pub(crate) fn fixed(number: f64, digits: usize) -> String {
    non_finite_name(number).map_or_else(|| format!("{number:.digits$}"), str::to_owned)
}

/// Formats an exponent as C does, such as `e+05`.
fn format_exponent(exponent: i32) -> String {
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("e{sign}{:02}", exponent.abs())
}

/// Returns C's name for NaN or an infinity, or `None` for a finite number.
fn non_finite_name(number: f64) -> Option<&'static str> {
    match (
        number.is_nan(),
        number.is_infinite(),
        number.is_sign_negative(),
    ) {
        (true, _, false) => Some("nan"),
        (true, _, true) => Some("-nan"),
        (_, true, false) => Some("inf"),
        (_, true, true) => Some("-inf"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_written_as_c_writes_them() {
        let cases = [
            (0.1, "0.1"),
            (1e15, "1e+15"),
            (1e14, "1e+14"),
            (99_999_999_999_999.0, "99999999999999"),
            (0.1 + 0.2, "0.3"),
            (1e-5, "1e-05"),
            (-0.0, "-0"),
            (1.0 / 3.0, "0.33333333333333"),
            (2f64.powi(53), "9.007199254741e+15"),
            (f64::INFINITY, "inf"),
        ];
        for (number, text) in cases {
            assert_eq!(format_number(number), text);
        }
        assert_eq!(format_general(0.1 + 0.2, 17, false), "0.30000000000000004");
        assert_eq!(format_general(1e20, 17, false), "1e+20");
        assert_eq!(format_general(100.0, 3, true), "100");
    }

    #[test]
    fn numbers_are_read_as_c_reads_them() {
        for (text, number) in [
            (" 10 ", 10.0),
            ("0x1F", 31.0),
            ("-0x.8p1", -1.0),
            (".5", 0.5),
            ("5.", 5.0),
            ("1e2", 100.0),
        ] {
            assert_eq!(parse_number(text.as_bytes()), Some(number), "{text}");
        }
        for text in ["", " ", "x", "1 2", "--1", "0x", "1e", "1_000"] {
            assert_eq!(parse_number(text.as_bytes()), None, "{text}");
        }
        assert_eq!(parse_in_base(b"zz", 36), Some(1295.0));
    }

    #[test]
    fn all_spaces_of_c_are_ignored_around_a_number() {
        for space in [' ', '\t', '\n', '\x0b', '\x0c', '\r'] {
            let text = format!("{space} 10 {space}");
            assert_eq!(parse_number(text.as_bytes()), Some(10.0), "{text:?}");
            assert_eq!(parse_in_base(text.as_bytes(), 2), Some(2.0), "{text:?}");
        }
        assert_eq!(parse_number(b"\x0b"), None);
        assert_eq!(parse_number(b"1\x0b0"), None);
    }
}
