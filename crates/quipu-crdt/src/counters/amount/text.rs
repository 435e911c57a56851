//! Amounts as text: `12.34 EUR`.

use core::fmt;
use core::str::FromStr;

use crate::padded::padded;

use super::{Amount, Unit};

/// The reason why a text is not an amount of this unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParseAmountError {
    /// The text does not begin with a number of the form `12.34` or `-12.34`.
    NotANumber,
    /// The number has more decimals than the unit; dropping them would change the amount.
    TooManyDecimals {
        /// The number of decimals of the unit.
        scale: u8,
    },
    /// The amount exceeds 128 bits of minor units.
    OutOfRange,
    /// The number is followed by something other than the code of the unit.
    OtherUnit {
        /// The code of the expected unit.
        expected: &'static str,
    },
}

impl fmt::Display for ParseAmountError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotANumber => {
                f.pad("an amount is written in digits with a point, as in `-12.34`")
            }
            Self::TooManyDecimals { scale } => {
                padded!(
                    f,
                    "more than {scale} decimals: round the amount by the rule that applies"
                )
            }
            Self::OutOfRange => f.pad("the amount does not fit 128 bits of minor units"),
            Self::OtherUnit { expected } => padded!(
                f,
                "the number is not followed by `{expected}`: write that code or none, or convert the amount first"
            ),
        }
    }
}

impl core::error::Error for ParseAmountError {}

impl<U: Unit> FromStr for Amount<U> {
    type Err = ParseAmountError;

    /// Accepts what [`fmt::Display`] writes, also with fewer decimals, without the code, or with spaces around.
    fn from_str(text: &str) -> Result<Self, ParseAmountError> {
        let text = text.trim();
        let (number, code) = text
            .split_once(char::is_whitespace)
            .unwrap_or((text, U::CODE));
        let (negative, digits) = match number.strip_prefix('-') {
            Some(digits) => (true, digits),
            None => (false, number),
        };
        let (whole, decimals) = match digits.split_once('.') {
            Some((whole, decimals)) if !decimals.is_empty() => (whole, decimals),
            Some(_) => return Err(ParseAmountError::NotANumber),
            None => (digits, ""),
        };

        let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
        if whole.is_empty() || !is_digits(whole) || !is_digits(decimals) {
            return Err(ParseAmountError::NotANumber);
        }
        if code.trim_start() != U::CODE {
            return Err(ParseAmountError::OtherUnit { expected: U::CODE });
        }

        // The number of minor units is all digits in a row, padded with zeros to the unit's scale.
        let missing = usize::from(U::SCALE)
            .checked_sub(decimals.len())
            .ok_or(ParseAmountError::TooManyDecimals { scale: U::SCALE })?;
        let zeros = core::iter::repeat_n(b'0', missing);
        let minor =
            whole
                .bytes()
                .chain(decimals.bytes())
                .chain(zeros)
                .try_fold(0_i128, |minor, byte| {
                    let digit = i128::from(byte - b'0');
                    // Counts downwards if negative, since the smallest number has no positive counterpart.
                    minor
                        .checked_mul(10)?
                        .checked_add(if negative { -digit } else { digit })
                });

        minor
            .map(Self::from_minor)
            .ok_or(ParseAmountError::OutOfRange)
    }
}

impl<U: Unit> fmt::Display for Amount<U> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.minor() < 0 { "-" } else { "" };
        let one = Self::ONE.unsigned_abs();
        let whole = self.minor().unsigned_abs() / one;
        let decimals = self.minor().unsigned_abs() % one;

        let scale = usize::from(U::SCALE);
        if scale == 0 {
            return padded!(f, "{sign}{whole} {}", U::CODE);
        }
        padded!(f, "{sign}{whole}.{decimals:0scale$} {}", U::CODE)
    }
}

impl<U: Unit> fmt::Debug for Amount<U> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
