//! `string.format`, which follows C's `printf`.

use std::borrow::Cow;

use crate::machine::Error;
use crate::native::Call;
use crate::number::{FRACTION_STEPS, fixed, format_general, scientific, to_unsigned, write_digits};
use crate::text::PARSE_COST;

/// The length from which `%s` without a precision copies a string whole, including zero bytes, as in Lua.
const LONG_STRING_LEN: usize = 100;

/// The flags, width and precision between `%` and the conversion specifier.
#[derive(Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a flag of the format"
)]
struct Options {
    is_left_aligned: bool,
    has_plus: bool,
    has_space: bool,
    is_alternate: bool,
    pads_with_zeros: bool,
    width: usize,
    precision: Option<usize>,
}

pub(super) fn format(call: &mut Call<'_>) -> Result<(), Error> {
    let format = call.text(0)?;
    call.spend(PARSE_COST * format.bytes().len());

    let mut rest = format.bytes();
    let mut result = call.machine.shared.meter.buffer();
    let mut argument = 0;
    while let [byte, after @ ..] = rest {
        rest = after;
        if *byte != b'%' {
            result.push(*byte);
        } else if let [b'%', after @ ..] = rest {
            result.push(b'%');
            rest = after;
        } else {
            argument += 1;
            let options = parse_options(call, &mut rest)?;
            let Some((specifier, after)) = rest.split_first() else {
                return Err(call.error("invalid option '%' to 'format'"));
            };
            rest = after;
            convert(call, &options, *specifier, argument, &mut result)?;
            call.check_memory(result.len())?;
            call.check_time()?;
        }
    }

    call.push_text(result)
}

/// Parses the flags, width and precision at the start of `rest`, and advances past them.
fn parse_options(call: &Call<'_>, rest: &mut &[u8]) -> Result<Options, Error> {
    let mut options = Options::default();
    while let [flag @ (b'-' | b'+' | b' ' | b'#' | b'0'), after @ ..] = *rest {
        match flag {
            b'-' => options.is_left_aligned = true,
            b'+' => options.has_plus = true,
            b' ' => options.has_space = true,
            b'#' => options.is_alternate = true,
            _ => options.pads_with_zeros = true,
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

/// Parses a number of up to two digits, and advances past it. Returns 0 if there is none.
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

/// Appends an argument, formatted by one conversion specifier.
fn convert(
    call: &Call<'_>,
    options: &Options,
    specifier: u8,
    argument: usize,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    let begin = out.len();
    let mut can_have_zeros = false;
    match specifier {
        b'c' => {
            out.push(call.integer(argument)? as u8);
            options.pad(out, begin, false);
            // A C string ends at the first zero byte.
            out.truncate(begin + out[begin..].iter().take_while(|byte| **byte != 0).count());
            return Ok(());
        }
        b'q' => return quoted(call, &text(call, argument)?, out),
        b's' => {
            let text = text(call, argument)?;
            // A C string ends at the first zero byte.
            let end = match options.precision {
                None if text.len() >= LONG_STRING_LEN => text.len(),
                limit => text
                    .iter()
                    .take(limit.unwrap_or(LONG_STRING_LEN))
                    .take_while(|byte| **byte != 0)
                    .count(),
            };
            out.extend_from_slice(&text[..end]);
        }
        b'd' | b'i' => {
            let integer = call.integer(argument)?;
            out.extend(options.sign(integer < 0));
            options.integer(integer.unsigned_abs(), b'u', out);
            can_have_zeros = options.precision.is_none();
        }
        b'u' | b'o' | b'x' | b'X' => {
            let integer = to_unsigned(call.number(argument)?);
            if options.is_alternate && integer != 0 && matches!(specifier, b'x' | b'X') {
                out.extend([b'0', specifier]);
            }
            options.integer(integer, specifier, out);
            if options.is_alternate && specifier == b'o' && out.get(begin) != Some(&b'0') {
                out.insert(begin, b'0');
            }
            can_have_zeros = options.precision.is_none();
        }
        b'e' | b'E' | b'f' | b'g' | b'G' => {
            let number = call.number(argument)?;
            let precision = options.precision.unwrap_or(6);
            // The time grows with the digits before and after the point.
            let digits = precision + libm::ilogb(number).clamp(0, 1024) as usize;
            call.machine
                .shared
                .meter
                .add_steps(FRACTION_STEPS + 8 * digits);

            out.extend(options.sign(number.is_sign_negative()));
            options.float(number.abs(), specifier, precision, out);
            can_have_zeros = number.is_finite();
        }
        other => {
            let specifier = char::from(other);
            return Err(call.error(&format!("invalid option '%{specifier}' to 'format'")));
        }
    }

    options.pad(out, begin, can_have_zeros);
    Ok(())
}

/// Returns a string argument. A missing one has its own error message.
fn text<'a>(call: &'a Call<'_>, argument: usize) -> Result<Cow<'a, [u8]>, Error> {
    if argument >= call.len() {
        return Err(call.bad_argument(argument, "no value"));
    }
    call.bytes(argument)
}

impl Options {
    /// Returns the sign character to write before a number, if any.
    const fn sign(&self, is_negative: bool) -> Option<u8> {
        match (is_negative, self.has_plus, self.has_space) {
            (true, ..) => Some(b'-'),
            (_, true, _) => Some(b'+'),
            (_, _, true) => Some(b' '),
            _ => None,
        }
    }

    /// Appends the digits of an integer, with zeros up to the precision.
    fn integer(&self, integer: u64, specifier: u8, out: &mut Vec<u8>) {
        let begin = out.len();
        match specifier {
            _ if integer == 0 && self.precision == Some(0) => {}
            b'u' => write_digits(integer, out),
            b'o' => out.extend(format!("{integer:o}").bytes()),
            b'x' => out.extend(format!("{integer:x}").bytes()),
            _ => out.extend(format!("{integer:X}").bytes()),
        }

        let min_digits = self.precision.unwrap_or(0);
        insert(
            out,
            begin,
            b'0',
            min_digits.saturating_sub(out.len() - begin),
        );
    }

    /// Appends a number that is not negative.
    fn float(&self, number: f64, specifier: u8, precision: usize, out: &mut Vec<u8>) {
        let mut digits = match specifier.to_ascii_lowercase() {
            b'e' => scientific(number, precision),
            b'f' => fixed(number, precision),
            _ => format_general(number, precision, self.is_alternate),
        };

        if self.is_alternate && number.is_finite() && !digits.contains('.') {
            digits.insert(digits.find('e').unwrap_or(digits.len()), '.');
        }
        if specifier.is_ascii_uppercase() {
            digits.make_ascii_uppercase();
        }
        out.extend_from_slice(digits.as_bytes());
    }

    /// Pads the output from `begin` on to the field width. The flag `0` applies only if `can_have_zeros`.
    #[inline(always)]
    fn pad(&self, out: &mut Vec<u8>, begin: usize, can_have_zeros: bool) {
        let missing = self.width.saturating_sub(out.len() - begin);
        if self.is_left_aligned {
            insert(out, out.len(), b' ', missing);
        } else if self.pads_with_zeros && can_have_zeros {
            let prefix = match out[begin..] {
                [b'-' | b'+' | b' ', ..] => 1,
                [b'0', b'x' | b'X', ..] => 2,
                _ => 0,
            };
            insert(out, begin + prefix, b'0', missing);
        } else {
            insert(out, begin, b' ', missing);
        }
    }
}

/// Inserts a byte several times.
fn insert(out: &mut Vec<u8>, at: usize, byte: u8, count: usize) {
    (0..count).for_each(|_| out.insert(at, byte));
}

/// Appends a string as a Lua literal, for `%q`.
fn quoted(call: &Call<'_>, text: &[u8], result: &mut Vec<u8>) -> Result<(), Error> {
    call.spend(PARSE_COST * text.len());
    result.push(b'"');
    for byte in text {
        match byte {
            b'"' | b'\\' | b'\n' => result.extend([b'\\', *byte]),
            b'\r' => result.extend(b"\\r"),
            0 => result.extend(b"\\000"),
            _ => result.push(*byte),
        }
        call.check_memory(result.len())?;
    }
    result.push(b'"');
    Ok(())
}
