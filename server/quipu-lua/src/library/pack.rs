//! `struct`: packs values into bytes, as a format string describes.

use crate::machine::Error;
use crate::native::{Call, MAX_RESULTS, Native};
use crate::number::to_unsigned;
use crate::text::PARSE_COST;
use crate::value::Value;

/// Maximum size of an integer, in bytes.
const MAX_INTEGER_SIZE: usize = 32;

/// The steps for one option of a format.
const OPTION_STEPS: usize = 4;

pub(super) const FUNCTIONS: &[Native] = &[
    Native::new("pack", pack),
    Native::new("size", size),
    Native::new("unpack", unpack),
];

/// A parser of format strings, with the current byte order and alignment.
struct Format<'a> {
    rest: &'a [u8],
    is_big_endian: bool,
    alignment: usize,
}

/// One value of a format.
struct Item {
    /// The format character.
    option: u8,
    /// The size in bytes. It is 0 for `s` and `c0`, whose size depends on the data.
    size: usize,
    /// Number of zeros before the value.
    padding: usize,
}

impl<'a> Format<'a> {
    fn new(call: &Call<'_>, text: &'a [u8]) -> Self {
        call.spend(PARSE_COST * text.len());
        Self {
            rest: text,
            is_big_endian: false,
            alignment: 1,
        }
    }

    /// Parses the size after an option, if there is one.
    fn number(&mut self) -> Option<usize> {
        let digits = self
            .rest
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count();
        let (number, rest) = self.rest.split_at(digits);
        self.rest = rest;

        let add = |sum: usize, digit: &u8| {
            sum.saturating_mul(10)
                .saturating_add(usize::from(digit - b'0'))
        };
        (digits > 0).then(|| number.iter().fold(0, add))
    }

    /// Returns the next item, or `None` at the end of the format. `at` is the item's offset in the data, which decides
    /// its padding.
    fn next(&mut self, call: &Call<'_>, at: usize) -> Result<Option<Item>, Error> {
        while let [option, rest @ ..] = self.rest {
            self.rest = rest;
            call.machine.shared.meter.add_steps(OPTION_STEPS);
            call.check_time()?;

            let size = match option {
                b' ' => continue,
                b'<' | b'>' => {
                    self.is_big_endian = *option == b'>';
                    continue;
                }
                b'!' => {
                    let alignment = self.number().unwrap_or(8);
                    if !alignment.is_power_of_two() {
                        return Err(
                            call.error(&format!("alignment {alignment} is not a power of 2"))
                        );
                    }
                    self.alignment = alignment;
                    continue;
                }
                b'x' | b'b' | b'B' => 1,
                b'h' | b'H' => 2,
                b'f' => 4,
                b'l' | b'L' | b'T' | b'd' => 8,
                b'i' | b'I' => self.number().unwrap_or(4),
                b'c' => self.number().unwrap_or(1),
                b's' => 0,
                other => {
                    let option = char::from(*other);
                    return Err(call.bad_argument(0, &format!("invalid format option '{option}'")));
                }
            };
            if matches!(option, b'i' | b'I') && size > MAX_INTEGER_SIZE {
                return Err(call.error(&format!(
                    "integral size {size} is larger than limit of {MAX_INTEGER_SIZE}"
                )));
            }

            let unit = if matches!(option, b'c' | b's') {
                0
            } else {
                size.min(self.alignment)
            };
            let padding = if unit > 1 {
                (unit - (at & (unit - 1))) & (unit - 1)
            } else {
                0
            };
            return Ok(Some(Item {
                option: *option,
                size,
                padding,
            }));
        }
        Ok(None)
    }

    /// Converts between little-endian and the format's byte order.
    fn reorder(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        if self.is_big_endian {
            bytes.reverse();
        }
        bytes
    }
}

fn pack(call: &mut Call<'_>) -> Result<(), Error> {
    let text = call.text(0)?;
    let mut format = Format::new(call, text.bytes());
    let mut bytes = Vec::new();
    let mut argument = 1;

    while let Some(Item {
        option,
        size,
        padding,
    }) = format.next(call, bytes.len())?
    {
        bytes.resize(bytes.len() + padding, 0);
        let value = match option {
            b'x' => {
                bytes.push(0);
                continue;
            }
            b'f' => format.reorder((call.number(argument)? as f32).to_le_bytes().to_vec()),
            b'd' => format.reorder(call.number(argument)?.to_le_bytes().to_vec()),
            b'c' | b's' => {
                let text = call.text(argument)?;
                let size = if size == 0 { text.bytes().len() } else { size };
                let Some(part) = text.bytes().get(..size) else {
                    return Err(call.bad_argument(argument, "string too short"));
                };
                let mut part = part.to_vec();
                if option == b's' {
                    part.push(0);
                }
                part
            }
            _ => {
                let mut value = to_unsigned(call.number(argument)?).to_le_bytes().to_vec();
                value.resize(size, 0);
                format.reorder(value)
            }
        };

        argument += 1;
        bytes.extend(value);
        call.check_memory(bytes.len())?;
    }

    call.push_text(bytes)
}

fn size(call: &mut Call<'_>) -> Result<(), Error> {
    let text = call.text(0)?;
    let mut format = Format::new(call, text.bytes());
    let mut total = 0_usize;
    while let Some(Item {
        option,
        size,
        padding,
    }) = format.next(call, total)?
    {
        if option == b's' {
            return Err(call.bad_argument(0, "variable-size format 's'"));
        }
        if option == b'c' && size == 0 {
            return Err(call.bad_argument(0, "variable-length format 'c0'"));
        }
        total = total.saturating_add(padding).saturating_add(size);
    }

    call.push_result(total as f64);
    Ok(())
}

fn unpack(call: &mut Call<'_>) -> Result<(), Error> {
    let text = call.text(0)?;
    let data = call.text(1)?;
    let Ok(mut at) = usize::try_from(call.integer_or(2, 1)?.saturating_sub(1)) else {
        return Err(call.bad_argument(2, "offset must be 1 or greater"));
    };

    let mut format = Format::new(call, text.bytes());
    let data = data.bytes();
    let mut values = Vec::new();
    while let Some(Item {
        option,
        mut size,
        padding,
    }) = format.next(call, at)?
    {
        if values.len() >= MAX_RESULTS {
            return Err(call.error("stack overflow (too many results)"));
        }

        at += padding;
        if option == b'c' && size == 0 {
            let Some(previous) = values.pop().as_ref().and_then(Value::number) else {
                return Err(call.error("format 'c0' needs a previous size"));
            };
            size = previous as usize;
        }
        let rest = data.get(at..).unwrap_or_default();
        if option == b's' {
            let end = rest.iter().position(|byte| *byte == 0);
            call.spend(end.unwrap_or(rest.len()));
            size = end.ok_or_else(|| call.error("unfinished string in data"))?;
        }

        if at > data.len() || size > rest.len() {
            return Err(call.bad_argument(1, "data string too short"));
        }
        let bytes = &rest[..size];
        call.check_memory(size)?;
        at += size;

        match option {
            b'x' => {}
            b'c' => values.push(call.factory().text(bytes)),
            b's' => {
                values.push(call.factory().text(bytes));
                at += 1;
            }
            _ => values.push(Value::from(number(option, format.reorder(bytes.to_vec())))),
        }
    }

    for value in values {
        call.push_result(value);
    }
    call.push_result((at + 1) as f64);
    Ok(())
}

/// Decodes a number from little-endian bytes.
fn number(option: u8, mut bytes: Vec<u8>) -> f64 {
    let size = bytes.len().min(8);
    bytes.resize(8, 0);
    let bits = bytes
        .iter()
        .rev()
        .fold(0, |sum, byte| sum << 8 | u64::from(*byte));

    match option {
        b'f' => f32::from_bits(bits as u32).into(),
        b'd' => f64::from_bits(bits),
        b'b' | b'h' | b'l' | b'i' if size > 0 => {
            let shift = 64 - 8 * size as u32;
            (((bits << shift) as i64) >> shift) as f64
        }
        _ => bits as f64,
    }
}
