//! The arguments of commands: keywords, numbers and times.

use std::ops::Range;

use super::error::{ErrorReply, Result};
use crate::number::Number;

/// Arguments without the command's name.
pub(crate) type Args<'a> = &'a [&'a [u8]];

/// Returns true if an argument is this keyword. Case is ignored.
#[inline]
pub(crate) const fn is(arg: &[u8], keyword: &str) -> bool {
    arg.eq_ignore_ascii_case(keyword.as_bytes())
}

/// Returns the value that `keywords` pairs with an argument. Case is ignored.
pub(crate) fn choice<T: Copy>(arg: &[u8], keywords: &[(&str, T)]) -> Option<T> {
    keywords
        .iter()
        .find(|(keyword, _)| is(arg, keyword))
        .map(|(_, meaning)| *meaning)
}

/// The options of a command that are not parsed yet. A method that finds its option consumes it.
pub(crate) struct OptionParser<'a>(pub(crate) Args<'a>);

impl<'a> OptionParser<'a> {
    pub(crate) const fn has_more(&self) -> bool {
        !self.0.is_empty()
    }

    /// Consumes the keyword `name` if it is next, and returns true if it was.
    pub(crate) fn flag(&mut self, name: &str) -> bool {
        self.values(name, 0).is_some()
    }

    /// Consumes the keyword `name` and its value, if they are next, and returns the value.
    pub(crate) fn value(&mut self, name: &str) -> Option<&'a [u8]> {
        self.values(name, 1).map(|values| values[0])
    }

    /// Consumes the keyword `name` and `count` values, if they are next, and returns the values.
    pub(crate) fn values(&mut self, name: &str, count: usize) -> Option<Args<'a>> {
        let (_, rest) = self
            .0
            .split_first()
            .filter(|(option, _)| is(option, name))?;
        let values;
        (values, self.0) = rest.split_at_checked(count)?;
        Some(values)
    }
}

/// Parses a 64-bit integer. Fails with Redis's error.
pub(crate) fn integer(text: &[u8]) -> Result<i64> {
    crate::number::parse_integer(text).ok_or(ErrorReply::NOT_INTEGER)
}

/// Parses an integer. Fails with `error` if it is outside the range of `T`, and like [`integer`] for other text.
pub(crate) fn unsigned<T: TryFrom<i64>>(text: &[u8], error: &'static str) -> Result<T> {
    T::try_from(integer(text)?).map_err(|_| ErrorReply::new(error))
}

/// Parses an integer. A negative one becomes 0.
pub(crate) fn saturating_usize(text: &[u8]) -> Result<usize> {
    Ok(usize::try_from(integer(text)?).unwrap_or(0))
}

/// Parses a count. Fails with `error` if it is below `min`, or not an integer.
pub(crate) fn at_least(min: usize, text: &[u8], error: &'static str) -> Result<usize> {
    unsigned(text, error)
        .ok()
        .filter(|count| *count >= min)
        .ok_or(ErrorReply::new(error))
}

/// Returns `limit`, or `usize::MAX` for 0, which means "no limit" in options such as `COUNT`.
pub(crate) const fn zero_as_unlimited(limit: usize) -> usize {
    if limit == 0 { usize::MAX } else { limit }
}

/// Returns the indexes below `len` from `first` to `last`, inclusive. Negatives count from the end.
pub(crate) fn index_range(len: usize, first: i64, last: i64) -> Range<usize> {
    let index = |at: i64| {
        if at < 0 {
            at.saturating_add_unsigned(len as u64)
        } else {
            at
        }
    };
    let bound = |at: i64| usize::try_from(at).unwrap_or(0).min(len);
    let range = bound(index(first))..bound(index(last).saturating_add(1));
    if range.is_empty() { 0..0 } else { range }
}

/// Parses a double as Redis does, including `inf` and hexadecimal. Returns `None` for NaN, and for a decimal that
/// overflows or underflows.
pub(crate) fn float(text: &[u8]) -> Option<f64> {
    // Most scores are integers. Up to 15 digits, each has an exact double.
    if (1..=15).contains(&text.len()) && text.iter().all(u8::is_ascii_digit) {
        let integer = text
            .iter()
            .fold(0, |integer, digit| 10 * integer + i64::from(digit - b'0'));
        #[expect(clippy::cast_precision_loss, reason = "the number is small enough")]
        return Some(integer as f64);
    }

    let text = std::str::from_utf8(text).ok()?;
    let Ok(number) = text.parse::<f64>() else {
        let hexadecimal = text.contains(['x', 'X']).then_some(text)?;
        return Some(Number::parse(hexadecimal.as_bytes())?.to_float());
    };

    // Rust rounds an overflow to infinity and an underflow to zero. Only the digits reveal either.
    let mantissa = || text.split(['e', 'E']).next().unwrap_or_default();
    let is_out_of_range = if number.is_infinite() {
        text.contains(|digit: char| digit.is_ascii_digit())
    } else {
        number == 0.0 && mantissa().contains(|digit: char| ('1'..='9').contains(&digit))
    };
    (!number.is_nan() && !is_out_of_range).then_some(number)
}

/// Parses a timeout in milliseconds.
pub(crate) fn milliseconds(text: &[u8]) -> Result<u64> {
    let millis = integer(text).map_err(|_| "ERR timeout is not an integer or out of range")?;
    u64::try_from(millis).map_err(|_| ErrorReply::new("ERR timeout is negative"))
}

/// Parses a timeout in seconds. Returns milliseconds, rounded up.
pub(crate) fn seconds(text: &[u8]) -> Result<u64> {
    let invalid = ErrorReply::new("ERR timeout is not a float or out of range");
    let millis = (float(text).ok_or(invalid.clone())? * 1000.0).ceil();
    match millis {
        ..0.0 => Err("ERR timeout is negative".into()),
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the number was checked"
        )]
        ..9e18 => Ok(millis as u64),
        _ => Err(invalid),
    }
}

/// The form of a time argument: its unit, and whether it counts from now or from 1970.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Unit {
    /// The length of the unit, in milliseconds.
    pub(crate) millis: i64,
    pub(crate) from_now: bool,
}

pub(crate) const SECONDS: Unit = Unit {
    millis: 1000,
    from_now: true,
};
pub(crate) const MILLIS: Unit = Unit {
    millis: 1,
    from_now: true,
};
pub(crate) const SECONDS_AT: Unit = Unit {
    millis: 1000,
    from_now: false,
};
pub(crate) const MILLIS_AT: Unit = Unit {
    millis: 1,
    from_now: false,
};

impl Unit {
    /// Converts a time argument to milliseconds since 1970. Earlier times become 0. Fails on overflow, with an
    /// error that names `command`.
    pub(crate) fn expiry(self, time: i64, now: u64, command: &str) -> Result<u64> {
        let from = if self.from_now {
            i64::try_from(now).unwrap_or(i64::MAX)
        } else {
            0
        };
        let millis = time
            .checked_mul(self.millis)
            .and_then(|millis| millis.checked_add(from));
        let millis = millis.ok_or_else(|| ErrorReply::expire_time(command))?;
        Ok(u64::try_from(millis).unwrap_or(0))
    }
}

/// Parses `[count]`, the number of elements to take.
pub(crate) fn optional_count(args: Args<'_>) -> Result<Option<usize>> {
    match args {
        [] => Ok(None),
        [count] => at_least(0, count, "ERR value is out of range, must be positive").map(Some),
        _ => Err(ErrorReply::SYNTAX),
    }
}

/// Validates the timeout of `key ... timeout`, and returns the keys.
pub(crate) fn keys_before_timeout(args: Args<'_>) -> Result<Args<'_>> {
    let (timeout, keys) = args.split_last().ok_or(ErrorReply::SYNTAX)?;
    seconds(timeout).map(|_| keys)
}

/// Parses `numkeys key ... end` of `LMPOP` and `ZMPOP`. Returns the keys, the end, and the options after it.
pub(crate) fn keys_and_end(args: Args<'_>) -> Result<(Args<'_>, &[u8], Args<'_>)> {
    let count = at_least(1, args[0], "ERR numkeys should be greater than 0")?;
    let Some((keys, [end, options @ ..])) = args[1..].split_at_checked(count) else {
        return Err(ErrorReply::SYNTAX);
    };
    Ok((keys, end, options))
}

/// Parses `[COUNT count]` of `LMPOP` and `ZMPOP`.
pub(crate) fn pop_count(options: Args<'_>) -> Result<usize> {
    match options {
        [] => Ok(1),
        [option, count] if is(option, "count") => {
            at_least(1, count, "ERR count should be greater than 0")
        }
        _ => Err(ErrorReply::SYNTAX),
    }
}
