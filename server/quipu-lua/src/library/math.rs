//! The library `math`.
//!
//! Powers, logarithms and trigonometric functions come from the platform's C library, as in Redis. Other
//! implementations differ from it in the last bit: with the crate `libm`, `10^-5` is not `0.00001`.

use crate::machine::Error;
use crate::native::{Call, Native};
use crate::number::floor;

/// The largest raw result of the random generator, as in C and Redis.
const RAND_MAX: u64 = 0x7fff_ffff;

/// One degree in radians.
const DEGREE: f64 = std::f64::consts::PI / 180.0;

pub(super) const FUNCTIONS: &[Native] = &[
    Native::new("abs", |call| apply(call, f64::abs)),
    Native::new("acos", |call| apply(call, f64::acos)),
    Native::new("asin", |call| apply(call, f64::asin)),
    Native::new("atan", |call| apply(call, f64::atan)),
    Native::new("atan2", |call| apply_two(call, f64::atan2)),
    Native::new("ceil", |call| apply(call, |x| -floor(-x))),
    Native::new("cos", |call| apply(call, f64::cos)),
    Native::new("cosh", |call| apply(call, f64::cosh)),
    Native::new("deg", |call| apply(call, |x| x / DEGREE)),
    Native::new("exp", |call| apply(call, f64::exp)),
    Native::new("floor", |call| apply(call, floor)),
    Native::new("fmod", |call| apply_two(call, |x, y| x % y)),
    Native::new("frexp", frexp),
    Native::new("ldexp", |call| {
        apply_two(call, |x, exponent| libm::ldexp(x, exponent as i32))
    }),
    Native::new("log", |call| apply(call, f64::ln)),
    Native::new("log10", |call| apply(call, f64::log10)),
    Native::new("max", |call| choose(call, |best, next| next > best)),
    Native::new("min", |call| choose(call, |best, next| next < best)),
    Native::new("mod", |call| apply_two(call, |x, y| x % y)),
    Native::new("modf", modf),
    Native::new("pow", |call| apply_two(call, f64::powf)),
    Native::new("rad", |call| apply(call, |x| x * DEGREE)),
    Native::new("random", random),
    Native::new("randomseed", randomseed),
    Native::new("sin", |call| apply(call, f64::sin)),
    Native::new("sinh", |call| apply(call, f64::sinh)),
    Native::new("sqrt", |call| apply(call, f64::sqrt)),
    Native::new("tan", |call| apply(call, f64::tan)),
    Native::new("tanh", |call| apply(call, f64::tanh)),
];

fn apply(call: &mut Call<'_>, compute: fn(f64) -> f64) -> Result<(), Error> {
    let result = compute(call.number(0)?);
    call.push_result(result);
    Ok(())
}

fn apply_two(call: &mut Call<'_>, compute: fn(f64, f64) -> f64) -> Result<(), Error> {
    let result = compute(call.number(0)?, call.number(1)?);
    call.push_result(result);
    Ok(())
}

/// Implements `max` and `min`. `is_better(best, next)` is true if `next` replaces the best argument so far.
fn choose(call: &mut Call<'_>, is_better: fn(f64, f64) -> bool) -> Result<(), Error> {
    let mut best = call.number(0)?;
    for index in 1..call.len() {
        let next = call.number(index)?;
        if is_better(best, next) {
            best = next;
        }
    }
    call.push_result(best);
    Ok(())
}

fn frexp(call: &mut Call<'_>) -> Result<(), Error> {
    let (fraction, exponent) = libm::frexp(call.number(0)?);
    call.push_result(fraction);
    call.push_result(f64::from(exponent));
    Ok(())
}

fn modf(call: &mut Call<'_>) -> Result<(), Error> {
    let number = call.number(0)?;
    let whole = number.trunc();
    let fraction = if number.is_infinite() {
        0.0
    } else {
        number - whole
    };
    call.push_result(whole);
    call.push_result(fraction.copysign(number));
    Ok(())
}

/// Implements `math.random` with the generator of C's `lrand48`.
fn random(call: &mut Call<'_>) -> Result<(), Error> {
    let state = &mut call.machine.settings.random;
    *state = state.wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB) & 0xFFFF_FFFF_FFFF;
    let fraction = ((*state >> 17) % RAND_MAX) as f64 / RAND_MAX as f64;

    let result = match call.len() {
        0 => fraction,
        1 => {
            let max = call.integer(0)?;
            if max < 1 {
                return Err(call.bad_argument(0, "interval is empty"));
            }
            (fraction * max as f64).floor() + 1.0
        }
        2 => {
            let min = call.integer(0)?;
            let max = call.integer(1)?;
            if max < min {
                return Err(call.bad_argument(1, "interval is empty"));
            }
            (fraction * (max.wrapping_sub(min).wrapping_add(1)) as f64).floor() + min as f64
        }
        _ => return Err(call.error("wrong number of arguments")),
    };

    call.push_result(result);
    Ok(())
}

fn randomseed(call: &mut Call<'_>) -> Result<(), Error> {
    let seed = call.integer(0)? as u32;
    call.machine.settings.random = u64::from(seed) << 16 | 0x330E;
    Ok(())
}
