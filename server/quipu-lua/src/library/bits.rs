//! `bit`: operations on 32 bits.

use crate::machine::Error;
use crate::native::{Call, Native};
use crate::number::ROUNDER;

pub(super) const FUNCTIONS: &[Native] = &[
    Native::new("arshift", |call| {
        shift(call, |x, by| ((x as i32) >> by) as u32)
    }),
    Native::new("band", |call| fold(call, |x, y| x & y)),
    Native::new("bnot", |call| apply(call, |x| !x)),
    Native::new("bor", |call| fold(call, |x, y| x | y)),
    Native::new("bswap", |call| apply(call, u32::swap_bytes)),
    Native::new("bxor", |call| fold(call, |x, y| x ^ y)),
    Native::new("lshift", |call| shift(call, |x, by| x << by)),
    Native::new("rol", |call| shift(call, u32::rotate_left)),
    Native::new("ror", |call| shift(call, u32::rotate_right)),
    Native::new("rshift", |call| shift(call, |x, by| x >> by)),
    Native::new("tobit", |call| apply(call, |x| x)),
    Native::new("tohex", tohex),
];

/// Rounds an argument and returns its lowest 32 bits. From 2^51 on, the result is inexact in the same way as in
/// Redis. Hash functions in scripts reach such values, and their results must not change after a migration.
fn bits(call: &Call<'_>, index: usize) -> Result<u32, Error> {
    Ok((call.number(index)? + ROUNDER).to_bits() as u32)
}

/// Pushes 32 bits as a signed number.
fn push_bits(call: &mut Call<'_>, bits: u32) {
    call.push_result(f64::from(bits as i32));
}

fn apply(call: &mut Call<'_>, compute: fn(u32) -> u32) -> Result<(), Error> {
    let result = compute(bits(call, 0)?);
    push_bits(call, result);
    Ok(())
}

/// Combines all arguments with a binary operation.
fn fold(call: &mut Call<'_>, compute: fn(u32, u32) -> u32) -> Result<(), Error> {
    let first = bits(call, 0)?;
    let result =
        (1..call.len()).try_fold(first, |sum, index| Ok(compute(sum, bits(call, index)?)))?;
    push_bits(call, result);
    Ok(())
}

/// Applies a shift or rotation. Only the lowest five bits of the distance count.
fn shift(call: &mut Call<'_>, compute: fn(u32, u32) -> u32) -> Result<(), Error> {
    let result = compute(bits(call, 0)?, bits(call, 1)? & 31);
    push_bits(call, result);
    Ok(())
}

fn tohex(call: &mut Call<'_>) -> Result<(), Error> {
    let bits = bits(call, 0)?;
    let digits = if call.len() > 1 {
        self::bits(call, 1)? as i32
    } else {
        8
    };

    // A negative number of digits selects uppercase.
    let count = digits.unsigned_abs().min(8) as usize;
    let text = if digits < 0 {
        format!("{bits:08X}")
    } else {
        format!("{bits:08x}")
    };
    call.push_text(text.as_bytes()[8 - count..].to_vec())
}
