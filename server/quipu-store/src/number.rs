//! Exact decimals, for counters.
//!
//! A number is an integer count of *units* of 10^-17. Most numbers are whole, and are stored as they are.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;

use num_bigint::{BigInt, BigUint};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::varint::{take, unzigzag, write, zigzag};

/// Number of decimal places.
const PLACES: u32 = 17;
/// The number 1, in units.
const ONE: i128 = 10_i128.pow(PLACES);

/// One millionth, in units. Its multiples, such as prices, are converted to and from doubles without formatting a
/// text.
const MILLIONTH: i128 = ONE / 1_000_000;

/// The scale of integers.
const WHOLE: Scale = Scale::new(0);

/// The scales of the fractions that have a [short](Number::pack_short) encoding.
const SHORT_SCALES: [Scale; 3] = [Scale::new(3), Scale::new(6), Scale::new(9)];

/// The number of low bits that hold the tag of a short fraction.
const TAG_BITS: u32 = 3;

/// The tag of a number that follows in its [general](Number::pack) encoding.
const GENERAL_TAG: u64 = (1 << TAG_BITS) - 1;

/// Longest text that is parsed as a number, as in Redis.
const MAX_TEXT_LEN: usize = 5119;

/// Maximum number of bits before the decimal point, as in Redis. The largest number is about 1.2 · 10^4932.
const MAX_BITS: u64 = 16_384;

/// Range of positions of the first nonzero digit, relative to the decimal point. Redis refuses others.
const FIRST_DIGIT_POSITIONS: std::ops::RangeInclusive<i64> = -4950..=4933;

/// A decimal with 17 places. Sums are exact, so they do not depend on the order of additions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "EncodedNumber", into = "EncodedNumber")]
pub(crate) struct Number(Units);

/// A number of units of 10^-17. Each value has exactly one representation.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Units {
    /// The units of this integer.
    Whole(i64),
    /// Any other number of up to 120 bits, or 6.6 · 10^18. With the tag, they take 16 bytes.
    Small([u8; 15]),
    Large(Box<BigInt>),
}

/// The encoding of a number, which is short for small integers.
#[derive(Serialize, Deserialize)]
enum EncodedNumber {
    Whole(i64),
    /// A number of units.
    Exact(i128),
    /// Any other number of units, as signed little-endian bytes.
    Wide(ByteBuf),
}

impl From<Number> for EncodedNumber {
    fn from(number: Number) -> Self {
        if let Some(integer) = number.as_integer() {
            return Self::Whole(integer);
        }
        match number.units() {
            Some(units) => Self::Exact(units),
            None => Self::Wide(number.to_big().to_signed_bytes_le().into()),
        }
    }
}

/// The error for an encoded number that no sum can reach.
struct NumberTooLarge;

impl fmt::Display for NumberTooLarge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number is too large")
    }
}

impl TryFrom<EncodedNumber> for Number {
    type Error = NumberTooLarge;

    fn try_from(encoded: EncodedNumber) -> Result<Self, Self::Error> {
        match encoded {
            EncodedNumber::Whole(integer) => Ok(integer.into()),
            EncodedNumber::Exact(units) => Ok(Self::from_units(units)),
            // The sum of many numbers can be a little larger than each of them.
            EncodedNumber::Wide(bytes) if bytes.len() as u64 <= MAX_BITS / 4 => {
                Ok(Self::from_big_units(BigInt::from_signed_bytes_le(&bytes)))
            }
            EncodedNumber::Wide(_) => Err(NumberTooLarge),
        }
    }
}

impl From<i64> for Number {
    fn from(integer: i64) -> Self {
        Self(Units::Whole(integer))
    }
}

impl Number {
    pub(crate) const ZERO: Self = Self(Units::Whole(0));

    /// Creates a number from its units of 10^-17.
    fn from_units(units: i128) -> Self {
        if let Some(integer) = WHOLE.count(units) {
            return integer.into();
        }

        let [small @ .., _] = units.to_le_bytes();
        // The top byte must only extend the sign.
        let is_small = units << 8 >> 8 == units;
        Self(if is_small {
            Units::Small(small)
        } else {
            Units::Large(Box::new(units.into()))
        })
    }

    fn from_big_units(units: BigInt) -> Self {
        i128::try_from(&units)
            .map_or_else(|_| Self(Units::Large(Box::new(units))), Self::from_units)
    }

    #[inline]
    pub(crate) fn plus(&self, other: &Self) -> Self {
        let whole = || self.as_integer()?.checked_add(other.as_integer()?);
        whole().map_or_else(|| self.plus_in_units(other), Self::from)
    }

    fn plus_in_units(&self, other: &Self) -> Self {
        match (self.small(), other.small()) {
            // Both have at most 121 bits.
            (Some(one), Some(other)) => Self::from_units(one + other),
            _ => Self::from_big_units(self.to_big() + other.to_big()),
        }
    }

    #[inline]
    pub(crate) fn minus(&self, other: &Self) -> Self {
        let whole = || self.as_integer()?.checked_sub(other.as_integer()?);
        whole().map_or_else(|| self.minus_in_units(other), Self::from)
    }

    fn minus_in_units(&self, other: &Self) -> Self {
        match (self.small(), other.small()) {
            (Some(one), Some(other)) => Self::from_units(one - other),
            _ => Self::from_big_units(self.to_big() - other.to_big()),
        }
    }

    /// Returns the sum, or `None` if it is too large.
    pub(crate) fn checked_plus(&self, other: &Self) -> Option<Self> {
        Some(self.plus(other)).filter(Self::is_in_range)
    }

    /// Returns true if there are no decimal places.
    pub(crate) fn is_whole(&self) -> bool {
        self.as_integer().is_some()
            || self.units().map_or_else(
                || self.to_big() % ONE == BigInt::ZERO,
                |units| units % ONE == 0,
            )
    }

    /// Returns the number if it is an integer of 64 bits.
    pub(crate) const fn as_integer(&self) -> Option<i64> {
        if let Units::Whole(integer) = self.0 {
            Some(integer)
        } else {
            None
        }
    }

    /// Returns the nearest finite double.
    pub(crate) fn to_float(&self) -> f64 {
        if let Some(integer) = self.as_integer() {
            #[expect(clippy::cast_precision_loss, reason = "the nearest double is wanted")]
            return integer as f64;
        }
        if let Some(millionths) = self.units().and_then(millionths) {
            // Both operands are exact, so the quotient is rounded once.
            return millionths / 1e6;
        }
        let float = self.to_string().parse::<f64>().unwrap_or(0.0);
        float.clamp(f64::MIN, f64::MAX)
    }

    /// Returns a double as a number, if [`Number::to_float`] converts that back exactly.
    #[expect(clippy::float_cmp, reason = "the same double must come back")]
    pub(crate) fn of_float(float: f64) -> Option<Self> {
        if float.fract() == 0.0 && float.abs() < 1e15 {
            #[expect(
                clippy::cast_possible_truncation,
                reason = "the number is small enough"
            )]
            return Some(Self::from(float as i64));
        }

        // A decimal with at most 15 digits is the shortest one for its double.
        let millionths = (float * 1e6).round();
        if millionths.abs() < 1e15 && millionths / 1e6 == float {
            #[expect(
                clippy::cast_possible_truncation,
                reason = "the number is small enough"
            )]
            return Some(Self::from_units(i128::from(millionths as i64) * MILLIONTH));
        }

        Self::nearest(float).filter(|number| number.to_float() == float)
    }

    /// Returns the shortest decimal of a double, rounded to 17 places. Returns `None` unless the double is finite.
    pub(crate) fn nearest(float: f64) -> Option<Self> {
        Self::parse(format!("{float:e}").as_bytes())
    }

    /// Parses `-12.5`, `1.25e3` or `0x1p3`, rounded to 17 places. Returns `None` if Redis refuses the text.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(text)
            .ok()
            .filter(|text| text.len() <= MAX_TEXT_LEN)?;
        let (is_negative, text) = match text.strip_prefix('-') {
            Some(text) => (true, text),
            None => (false, text.strip_prefix('+').unwrap_or(text)),
        };

        let hexadecimal = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X"));
        let magnitude = hexadecimal.map_or_else(|| parse_decimal(text), parse_hexadecimal)?;
        let number = if is_negative {
            Self::ZERO.minus(&magnitude)
        } else {
            magnitude
        };
        Some(number).filter(Self::is_in_range)
    }

    /// Returns true if the number is not larger than Redis allows.
    fn is_in_range(&self) -> bool {
        self.units().is_some() || (self.to_big() / ONE).bits() <= MAX_BITS
    }

    /// Appends the encoded number.
    pub(crate) fn pack(&self, bytes: &mut Vec<u8>) {
        postcard::to_extend(self, bytes).expect("a number has no part that cannot be encoded");
    }

    /// Decodes a number from the beginning of `bytes`, and advances past it. Invalid bytes yield zero, and consume
    /// the rest of the slice.
    pub(crate) fn unpack(bytes: &mut &[u8]) -> Self {
        let (number, rest) = postcard::take_from_bytes(bytes).unwrap_or((Self::ZERO, &[]));
        *bytes = rest;
        number
    }

    /// Appends an encoding in which most integers and prices are one short varint. It is used only in memory.
    ///
    /// An even varint holds an integer. An odd one holds a multiple of one of the [`SHORT_SCALES`], with its index.
    pub(crate) fn pack_short(&self, bytes: &mut Vec<u8>) {
        let tagged = |count: i64, tag_bits: u32, tag: u64| {
            let count = zigzag(count);
            (count.leading_zeros() >= tag_bits).then_some(count << tag_bits | tag)
        };
        let short = match self.as_integer() {
            Some(integer) => tagged(integer, 1, 0),
            None => self.small().and_then(|units| {
                let mut scales = SHORT_SCALES.iter().zip(0..);
                scales
                    .find_map(|(scale, index)| tagged(scale.count(units)?, TAG_BITS, 2 * index + 1))
            }),
        };

        write(bytes, short.unwrap_or(GENERAL_TAG));
        if short.is_none() {
            self.pack(bytes);
        }
    }

    /// Decodes the result of [`Self::pack_short`], and advances past it.
    #[inline]
    pub(crate) fn unpack_short(bytes: &mut &[u8]) -> Self {
        let short = take(bytes);
        if short.is_multiple_of(2) {
            return unzigzag(short >> 1).into();
        }
        match SHORT_SCALES.get((short & GENERAL_TAG) as usize / 2) {
            Some(scale) => {
                Self::from_units(i128::from(unzigzag(short >> TAG_BITS)) * i128::from(scale.units))
            }
            None => Self::unpack(bytes),
        }
    }

    /// Advances past the result of [`Self::pack_short`].
    #[inline]
    pub(crate) fn skip_short(bytes: &mut &[u8]) {
        if take(bytes) == GENERAL_TAG {
            Self::unpack(bytes);
        }
    }

    /// Returns the units, if they are stored inline.
    fn small(&self) -> Option<i128> {
        let small = match &self.0 {
            Units::Whole(integer) => return Some(i128::from(*integer) * ONE),
            Units::Small(small) => small,
            Units::Large(_) => return None,
        };
        let mut bytes = [0; 16];
        bytes[1..].copy_from_slice(small);
        Some(i128::from_le_bytes(bytes) >> 8)
    }

    /// Returns the units, if they have at most 128 bits.
    fn units(&self) -> Option<i128> {
        match &self.0 {
            Units::Whole(_) | Units::Small(_) => self.small(),
            Units::Large(units) => i128::try_from(&**units).ok(),
        }
    }

    /// Returns the units.
    fn to_big(&self) -> BigInt {
        match &self.0 {
            Units::Whole(_) | Units::Small(_) => self.small().unwrap_or(0).into(),
            Units::Large(units) => (**units).clone(),
        }
    }
}

/// A power of ten, such as a thousandth, whose multiples are recognized without a division.
struct Scale {
    /// The power in units, which is `10^zeros`.
    units: i64,
    zeros: u32,
    /// The multiplicative inverse of `5^zeros` modulo 2^64.
    inverse: u64,
}

impl Scale {
    /// Returns the scale of the numbers with this many decimal places.
    const fn new(places: u32) -> Self {
        let zeros = PLACES - places;
        Self {
            units: 10_i64.pow(zeros),
            zeros,
            inverse: inverse(5_u64.pow(zeros)),
        }
    }

    /// Divides a number of units by the power, if the quotient is an integer of 64 bits.
    #[inline]
    fn count(&self, units: i128) -> Option<i64> {
        // An exact quotient follows from the lowest bits, because 10^n is 2^n times an odd number.
        #[expect(
            clippy::cast_possible_truncation,
            reason = "only the lowest bits are needed"
        )]
        let low = (units >> self.zeros).cast_unsigned() as u64;
        let quotient = low.wrapping_mul(self.inverse).cast_signed();
        (i128::from(quotient) * i128::from(self.units) == units).then_some(quotient)
    }
}

/// Returns a number of units in millionths, if a double holds that exactly.
#[expect(clippy::cast_precision_loss, reason = "the number is small enough")]
fn millionths(units: i128) -> Option<f64> {
    let count = const { Scale::new(6) }.count(units)?;
    (count.unsigned_abs() < 1 << 53).then_some(count as f64)
}

/// Splits a number into its integer and fractional digits, and the exponent, which follows one of `markers`.
fn split(text: &str, markers: [char; 2]) -> Option<(&str, &str, i32)> {
    let (mantissa, exponent) = match text.split_once(markers) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse().ok()?),
        None => (text, 0),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    (!whole.is_empty() || !fraction.is_empty()).then_some((whole, fraction, exponent))
}

/// Parses an unsigned decimal with an optional exponent.
fn parse_decimal(text: &str) -> Option<Number> {
    let (whole, fraction, exponent) = split(text, ['e', 'E'])?;
    let digits = || whole.bytes().chain(fraction.bytes());
    if !digits().all(|digit| digit.is_ascii_digit()) {
        return None;
    }

    let Some(zeros) = digits().position(|digit| digit != b'0') else {
        return Some(Number::ZERO);
    };
    let first_digit = signed_len(whole.len()) - signed_len(zeros) + i64::from(exponent);
    if !FIRST_DIGIT_POSITIONS.contains(&first_digit) {
        return None;
    }

    // The digits are a number of units, after they are shifted to the left by this many places.
    let shift = i64::from(exponent) + i64::from(PLACES) - signed_len(fraction.len());
    // Up to 38 digits fit into an `i128`.
    let is_short =
        first_digit + i64::from(PLACES) <= 38 && whole.len() + fraction.len() - zeros <= 38;
    if is_short {
        let digits = digits().fold(0, |number: u128, digit| {
            10 * number + u128::from(digit - b'0')
        });
        return Some(Number::from_units(
            i128::try_from(shift_digits(digits, shift)).ok()?,
        ));
    }

    let digits: Vec<u8> = digits().skip(zeros).collect();
    let digits = BigUint::parse_bytes(&digits, 10)?;
    let power = BigUint::from(10_u8).pow(u32::try_from(shift.unsigned_abs()).ok()?);
    let units = if shift < 0 {
        (digits + &power / 2_u8) / power
    } else {
        digits * power
    };
    Some(Number::from_big_units(units.into()))
}

/// Returns the inverse of an odd number modulo 2^64. Each step doubles the correct bits, from three.
const fn inverse(odd: u64) -> u64 {
    let mut inverse = odd;
    let mut bits = 3;
    while bits < 64 {
        inverse = inverse.wrapping_mul(2_u64.wrapping_sub(odd.wrapping_mul(inverse)));
        bits *= 2;
    }
    inverse
}

fn signed_len(digits: usize) -> i64 {
    i64::try_from(digits).unwrap_or(i64::MAX)
}

/// Multiplies up to 38 digits by `10^places`, and rounds if `places` is negative. The result has at
/// most 38 digits.
fn shift_digits(digits: u128, places: i64) -> u128 {
    let power = |places: i64| {
        u32::try_from(places)
            .ok()
            .and_then(|places| 10_u128.checked_pow(places))
    };
    match power(places.abs()) {
        Some(power) if places >= 0 => digits * power,
        Some(power) => digits / power + u128::from(digits % power >= power / 2),
        None => 0,
    }
}

/// Parses what follows `0x`.
fn parse_hexadecimal(text: &str) -> Option<Number> {
    let (whole, fraction, exponent) = split(text, ['p', 'P'])?;
    let digits: Vec<u8> = whole.bytes().chain(fraction.bytes()).collect();
    if !digits.iter().all(u8::is_ascii_hexdigit) {
        return None;
    }

    let digits = BigUint::parse_bytes(&digits, 16)?;
    let shift = i64::from(exponent) - 4 * signed_len(fraction.len());
    let magnitude = shift + i64::try_from(digits.bits()).ok()?;
    if digits != BigUint::ZERO && magnitude.unsigned_abs() > MAX_BITS {
        return None;
    }

    let units = digits * ONE.unsigned_abs();
    let places = shift.unsigned_abs();
    let units = match shift {
        _ if units == BigUint::ZERO => units,
        0.. => units << places,
        _ => (units + (BigUint::from(1_u8) << (places - 1))) >> places,
    };
    Some(Number::from_big_units(units.into()))
}

/// Parses an integer as Redis does. Returns `None` for `+`, leading zeros and spaces, so each integer has one
/// spelling.
pub fn parse_integer(text: &[u8]) -> Option<i64> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    if !matches!(digits, [b'1'..=b'9', ..]) || digits.len() > 19 {
        return (text == b"0").then_some(0);
    }

    let add = |sum: u64, digit: &u8| {
        digit
            .is_ascii_digit()
            .then(|| 10 * sum + u64::from(digit - b'0'))
    };
    let magnitude = digits.iter().try_fold(0, add)?;
    if digits.len() < text.len() {
        0_i64.checked_sub_unsigned(magnitude)
    } else {
        magnitude.try_into().ok()
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self.small(), other.small()) {
            (Some(one), Some(other)) => one.cmp(&other),
            _ => self.to_big().cmp(&other.to_big()),
        }
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const ZEROS: &str = "00000000000000000";

        let mut buffer = itoa::Buffer::new();
        if let Some(integer) = self.as_integer() {
            return f.write_str(buffer.format(integer));
        }
        let digits = match self.units() {
            Some(units) => Cow::Borrowed(buffer.format(units.unsigned_abs())),
            None => Cow::Owned(self.to_big().magnitude().to_string()),
        };

        let (whole, places) = digits.split_at(digits.len().saturating_sub(ZEROS.len()));
        let fraction = places.trim_end_matches('0');
        if *self < Self::ZERO {
            f.write_str("-")?;
        }
        f.write_str(if whole.is_empty() { "0" } else { whole })?;
        if fraction.is_empty() {
            return Ok(());
        }
        [".", &ZEROS[places.len()..], fraction]
            .into_iter()
            .try_for_each(|part| f.write_str(part))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Number {
        Number::parse(text.as_bytes()).unwrap_or_else(|| panic!("{text} is a number"))
    }

    #[test]
    fn decimals_are_converted_to_and_from_doubles_as_their_texts_are() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..5000 {
            let text = format!("{}e-{}", rng.i64(..) >> rng.u32(..64), rng.u8(..9));
            let float: f64 = text.parse().unwrap();
            assert_eq!(
                number(&text).to_float().to_bits(),
                float.to_bits(),
                "{text}"
            );
            assert_eq!(
                Number::of_float(float),
                Some(number(&format!("{float:e}"))),
                "{text}"
            );
        }
    }

    #[test]
    fn as_integer_rejects_fractions_and_overflow() {
        for integer in [0, 1, -1, 7, 92, 10_i64.pow(17), i64::MIN, i64::MAX] {
            let number = Number::from(integer);
            assert_eq!(number.as_integer(), Some(integer));
            for units in [1, -1, 1 << PLACES, ONE / 2] {
                assert_eq!(number.plus(&Number::from_units(units)).as_integer(), None);
            }
        }
        assert_eq!(
            Number::from(i64::MAX).plus(&Number::from(1)).as_integer(),
            None
        );
    }

    #[test]
    fn numbers_are_read_and_written_exactly() {
        for (text, shown) in [
            ("0", "0"),
            ("-0.5", "-0.5"),
            ("+3", "3"),
            ("10.50", "10.5"),
            ("5.0e3", "5000"),
            ("25e-1", "2.5"),
            (".5", "0.5"),
            ("5.", "5"),
            ("17179869184", "17179869184"),
            ("0.00000000000000001", "0.00000000000000001"),
            ("0.024390243902439025", "0.02439024390243903"),
            ("-0.000000000000000005", "-0.00000000000000001"),
            ("0.0000000000000000049", "0"),
            ("1e-40", "0"),
            ("0e99", "0"),
            ("0x10", "16"),
            ("-0x1.8p-1", "-0.75"),
            ("0X.8P1", "1"),
            ("1700000000000000000000.5", "1700000000000000000000.5"),
            ("-1e22", "-10000000000000000000000"),
            (
                "12345678901234567890123456789.12345678901234567890",
                "12345678901234567890123456789.12345678901234568",
            ),
        ] {
            assert_eq!(number(text).to_string(), shown);
        }
        assert_eq!(
            number("1e4932").to_string(),
            format!("1{}", "0".repeat(4932))
        );
        assert_eq!(number(&("0".repeat(5118) + "1")), 1.into());
    }

    #[test]
    fn redis_refuses_the_same_texts() {
        let incomplete = ["", ".", "-", "1e", "1e-", "0x", "0x."];
        let malformed = ["abc", "1 ", " 1", "1.2.3", "1_0", "--1", "0xg", "1\0"];
        let out_of_range = [
            "nan",
            "inf",
            "1e2147483648",
            "2e4932",
            "1e-5000",
            "0x1p16384",
        ];
        for text in incomplete.iter().chain(&malformed).chain(&out_of_range) {
            assert_eq!(Number::parse(text.as_bytes()), None, "{text}");
        }
        assert_eq!(Number::parse(&[b'0'; 5120]), None);
        assert_eq!(number("1e4932").checked_plus(&number("1e4932")), None);
    }

    #[test]
    fn sums_are_exact_at_every_magnitude() {
        let small = ["0.00000000000000001", "6646139978924579364"].map(number);
        let large = ["-7e18", "9223372036854775807", "1e21", "-1e22", "1e300"].map(number);
        let numbers = [&small[..], &large].concat();
        for one in &numbers {
            for other in &numbers {
                let sum = one.plus(other);
                assert_eq!(sum, other.plus(one));
                assert_eq!(sum.minus(other), *one);
                assert_eq!(number(&sum.to_string()), sum);
                assert_eq!(one.cmp(other), one.minus(other).cmp(&Number::ZERO));
                let bytes = postcard::to_vec(&sum).unwrap();
                assert_eq!(postcard::from_bytes::<Number>(&bytes), Ok(sum));
            }
        }
        assert_eq!(size_of::<Number>(), 16);
    }

    #[test]
    fn numbers_of_format_4_keep_their_encoding() {
        let max = Number::from_units(i128::MAX);
        assert_eq!(postcard::to_vec(&max).unwrap()[0], 1);
        assert_eq!(postcard::to_vec(&Number::from(3)).unwrap(), [0, 6]);
    }

    #[test]
    fn integers_have_one_spelling() {
        assert_eq!(parse_integer(b"-9223372036854775808"), Some(i64::MIN));
        assert_eq!(parse_integer(b"0"), Some(0));
        for text in [
            "",
            "-",
            "-0",
            "+1",
            "01",
            " 1",
            "1 ",
            "9223372036854775808",
            "1.0",
            "99999999999999999999",
        ] {
            assert_eq!(parse_integer(text.as_bytes()), None, "{text}");
        }
    }
}
