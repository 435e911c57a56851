//! The arguments of commands: keywords, numbers and times.

use super::failure::{Failure, Result};
use super::output::Output;
use crate::number::Number;

/// Arguments without the command's name.
pub(crate) type Arguments<'a> = &'a [&'a [u8]];

/// Returns true if the argument is this argument. Case is ignored.
pub(crate) const fn is(argument: &[u8], arg: &str) -> bool {
    argument.eq_ignore_ascii_case(arg.as_bytes())
}

/// Parses an integer.
pub(crate) fn integer(text: &[u8]) -> Result<i64> {
    crate::number::parse_integer(text).ok_or(Failure::NOT_INTEGER)
}

/// Parses the number of elements to take.
pub(crate) fn positive(text: &[u8]) -> Result<i64> {
    let count = integer(text).ok().filter(|count| *count >= 0);
    count.ok_or(Failure::new("ERR value is out of range, must be positive"))
}

/// Parses a number as Redis does. Numbers that are too large or too small for a double are errors.
pub(crate) fn float(text: &[u8]) -> Option<f64> {
    let text = std::str::from_utf8(text).ok()?;
    let Ok(number) = text.parse::<f64>() else {
        return if text.contains(['x', 'X']) {
            Some(Number::parse(text.as_bytes())?.to_float())
        } else {
            None
        };
    };
    let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
    let is_out = if number.is_infinite() {
        text.contains(|digit: char| digit.is_ascii_digit())
    } else {
        number == 0.0 && mantissa.contains(|digit: char| ('1'..='9').contains(&digit))
    };
    (!number.is_nan() && !is_out).then_some(number)
}

/// Parses a timeout in milliseconds.
pub(crate) fn milliseconds(text: &[u8]) -> Result<u64> {
    let millis = integer(text).map_err(|_| Failure::new("ERR timeout is not an integer or out of range"))?;
    u64::try_from(millis).map_err(|_| Failure::new("ERR timeout is negative"))
}

/// Parses a timeout in seconds. Returns milliseconds, rounded up.
pub(crate) fn seconds(text: &[u8]) -> Result<u64> {
    let invalid = Failure::new("ERR timeout is not a float or out of range");
    let millis = (float(text).ok_or(invalid.clone())? * 1000.0).ceil();
    match millis {
        ..0.0 => Err(Failure::new("ERR timeout is negative")),
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the number was checked")]
        ..9e18 => Ok(millis as u64),
        _ => Err(invalid),
    }
}

/// The form of a time argument: its unit, and whether it counts from now or from 1970.
#[derive(Clone, Copy)]
pub(crate) struct Unit {
    pub(crate) millis: i64,
    pub(crate) from_now: bool,
}

pub(crate) const SECONDS: Unit = Unit { millis: 1000, from_now: true };
pub(crate) const MILLIS: Unit = Unit { millis: 1, from_now: true };
pub(crate) const SECONDS_AT: Unit = Unit { millis: 1000, from_now: false };
pub(crate) const MILLIS_AT: Unit = Unit { millis: 1, from_now: false };

impl Unit {
    /// Returns the expiry in milliseconds since 1970. Earlier times become 0.
    pub(crate) fn expiry(self, time: i64, now: u64, command: &str) -> Result<u64> {
        let from = if self.from_now { i64::try_from(now).unwrap_or(i64::MAX) } else { 0 };
        let millis = time.checked_mul(self.millis).and_then(|millis| millis.checked_add(from));
        let millis = millis.ok_or_else(|| Failure::expire_time(command))?;
        Ok(u64::try_from(millis).unwrap_or(0))
    }
}

/// Goes through `key ... timeout` until `reply` has found elements under a key. Replies with a null if none has any.
pub(crate) fn first_with_elements(
    args: Arguments<'_>,
    out: &mut dyn Output,
    mut reply: impl FnMut(&[u8], &mut dyn Output) -> Result<bool>,
) -> Result {
    let Some((timeout, keys)) = args.split_last() else { return Err(Failure::SYNTAX) };
    seconds(timeout)?;
    for key in keys {
        if reply(key, out)? {
            return Ok(());
        }
    }
    out.null_array();
    Ok(())
}
