//! `string.format`.

use std::borrow::Cow;

use crate::machine::Error;
use crate::native::Call;
use crate::number::{FRACTION_STEPS, fixed, general, scientific, to_unsigned};
use crate::value::PARSING;

/// Texts from this length on are not padded, as in Lua.
const LONG: usize = 100;

/// The part of a format between `%` and the letter.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a letter of the format")]
struct Options {
    is_left: bool,
    has_plus: bool,
    has_space: bool,
    is_alternate: bool,
    has_zeros: bool,
    width: usize,
    precision: Option<usize>,
}

pub(super) fn format(call: &mut Call<'_>) -> Result<(), Error> {
    let format = call.text(0)?;
    call.spend(PARSING * format.bytes().len());
    let (mut rest, mut result, mut argument) = (format.bytes(), Vec::new(), 0);
    while let [byte, after @ ..] = rest {
        rest = after;
        if *byte != b'%' {
            result.push(*byte);
        } else if let [b'%', after @ ..] = rest {
            result.push(b'%');
            rest = after;
        } else {
            argument += 1;
            let options = options(call, &mut rest)?;
            let Some((letter, after)) = rest.split_first() else {
                return Err(call.error("invalid option '%' to 'format'"));
            };
            rest = after;
            result.extend(convert(call, &options, *letter, argument)?);
            call.reserve(result.len())?;
            call.check_time()?;
        }
    }
    call.give_text(result)
}

fn options(call: &Call<'_>, rest: &mut &[u8]) -> Result<Options, Error> {
    let mut options = Options::default();
    while let [flag @ (b'-' | b'+' | b' ' | b'#' | b'0'), after @ ..] = *rest {
        match flag {
            b'-' => options.is_left = true,
            b'+' => options.has_plus = true,
            b' ' => options.has_space = true,
            b'#' => options.is_alternate = true,
            _ => options.has_zeros = true,
        }
        *rest = after;
    }
    options.width = digits(rest);
    if let [b'.', after @ ..] = *rest {
        *rest = after;
        options.precision = Some(digits(rest));
    }
    if rest.first().is_some_and(u8::is_ascii_digit) {
        return Err(call.error("invalid format (width or precision too long)"));
    }
    Ok(options)
}

/// Reads up to two digits.
fn digits(rest: &mut &[u8]) -> usize {
    let mut number = 0;
    for _ in 0..2 {
        if let [digit @ b'0'..=b'9', after @ ..] = *rest {
            number = 10 * number + usize::from(digit - b'0');
            *rest = after;
        }
    }
    number
}

fn convert(call: &Call<'_>, options: &Options, letter: u8, argument: usize) -> Result<Vec<u8>, Error> {
    let precision = options.precision.unwrap_or(6);
    let number = match letter {
        b'c' => return Ok(options.pad(vec![call.integer(argument)? as u8], false)),
        b'q' => return quoted(call, &text(call, argument)?),
        b's' => {
            let text = text(call, argument)?;
            if options.precision.is_none() && text.len() >= LONG {
                return Ok(text.into_owned());
            }
            // C ends the text at a zero.
            let most = options.precision.unwrap_or(usize::MAX);
            let end = text.iter().take(most).take_while(|byte| **byte != 0).count();
            return Ok(options.pad(text[..end].to_vec(), false));
        }
        b'd' | b'i' => {
            let integer = call.integer(argument)?;
            let digits = options.at_least(integer.unsigned_abs().to_string());
            return Ok(options.signed(integer < 0, &digits, options.precision.is_none()));
        }
        b'u' | b'o' | b'x' | b'X' => {
            let integer = to_unsigned(call.number(argument)?);
            let prefix = if options.is_alternate && integer != 0 { letter } else { 0 };
            let digits = match letter {
                b'u' => integer.to_string(),
                b'o' => format!("{integer:o}"),
                b'x' => format!("{integer:x}"),
                _ => format!("{integer:X}"),
            };
            let digits = options.at_least(digits);
            let digits = match prefix {
                b'x' => format!("0x{digits}"),
                b'X' => format!("0X{digits}"),
                b'o' => format!("0{digits}"),
                _ => digits,
            };
            return Ok(options.pad(digits.into_bytes(), options.precision.is_none()));
        }
        b'e' | b'E' | b'f' | b'g' | b'G' => call.number(argument)?,
        other => {
            let letter = char::from(other);
            return Err(call.error(&format!("invalid option '%{letter}' to 'format'")));
        }
    };
    let size = number.abs();
    // The time grows with the digits before and after the point.
    call.machine.meter.count(FRACTION_STEPS + 8 * (precision + libm::ilogb(size).clamp(0, 1024) as usize));
    let digits = match letter.to_ascii_lowercase() {
        b'e' => scientific(size, precision),
        b'f' => fixed(size, precision),
        _ => general(size, precision, options.is_alternate),
    };
    let digits = if letter.is_ascii_uppercase() { digits.to_ascii_uppercase() } else { digits };
    Ok(options.signed(number.is_sign_negative(), &digits, number.is_finite()))
}

fn text<'a>(call: &'a Call<'_>, argument: usize) -> Result<Cow<'a, [u8]>, Error> {
    if argument >= call.len() {
        return Err(call.bad_argument(argument, "no value"));
    }
    call.bytes(argument)
}

impl Options {
    /// Adds zeros up to the precision.
    fn at_least(&self, digits: String) -> String {
        match self.precision {
            Some(0) if digits == "0" => String::new(),
            Some(precision) => format!("{digits:0>precision$}"),
            None => digits,
        }
    }

    fn signed(&self, is_negative: bool, digits: &str, can_have_zeros: bool) -> Vec<u8> {
        let sign = match (is_negative, self.has_plus, self.has_space) {
            (true, ..) => "-",
            (_, true, _) => "+",
            (_, _, true) => " ",
            _ => "",
        };
        self.pad([sign.as_bytes(), digits.as_bytes()].concat(), can_have_zeros)
    }

    /// Fills a text up to the width.
    fn pad(&self, text: Vec<u8>, can_have_zeros: bool) -> Vec<u8> {
        let missing = self.width.saturating_sub(text.len());
        if self.is_left {
            return [text, vec![b' '; missing]].concat();
        }
        if !(self.has_zeros && can_have_zeros) {
            return [vec![b' '; missing], text].concat();
        }
        let sign = usize::from(matches!(text.first(), Some(b'-' | b'+' | b' ')));
        [&text[..sign], &vec![b'0'; missing], &text[sign..]].concat()
    }
}

/// Writes a text as a program can read it.
fn quoted(call: &Call<'_>, text: &[u8]) -> Result<Vec<u8>, Error> {
    call.spend(PARSING * text.len());
    let mut result = vec![b'"'];
    for byte in text {
        match byte {
            b'"' | b'\\' | b'\n' => result.extend([b'\\', *byte]),
            b'\r' => result.extend(b"\\r"),
            0 => result.extend(b"\\000"),
            _ => result.push(*byte),
        }
        call.reserve(result.len())?;
    }
    result.push(b'"');
    Ok(result)
}
