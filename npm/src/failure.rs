//! Exceptions, and the checks of numbers that cause some of them.
//!
//! The JavaScript classes have checked the type of every argument before it arrives here.

use std::error::Error;

use js_sys::{RangeError, TypeError};
use wasm_bindgen::prelude::*;

/// The largest whole number up to which JavaScript's numbers are exact: `Number.MAX_SAFE_INTEGER`.
const MAX_SAFE_INTEGER: f64 = 9_007_199_254_740_991.0;

/// An exception for the caller.
pub struct Failure(JsValue);

impl Failure {
    /// An `Error`.
    pub(crate) fn new(message: &str) -> Self {
        Self(JsError::new(message).into())
    }

    /// A `TypeError`, for an argument that is invalid in any state.
    pub(crate) fn argument(name: &str, problem: &str) -> Self {
        Self(TypeError::new(&format!("{name}: {problem}")).into())
    }

    /// A `RangeError`, for an argument that is invalid in the current state.
    pub(crate) fn range(name: &str, problem: &str) -> Self {
        Self(RangeError::new(&format!("{name}: {problem}")).into())
    }
}

impl<E: Error> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::new(&error.to_string())
    }
}

impl From<Failure> for JsValue {
    fn from(failure: Failure) -> Self {
        failure.0
    }
}

/// The number as an integer, unless it has a fraction or is too large to be exact.
#[expect(clippy::cast_possible_truncation, reason = "it was checked")]
pub(crate) fn exact(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() <= MAX_SAFE_INTEGER).then_some(number as i64)
}

/// Converts an argument to an integer, or fails with a `TypeError`. `name` is the argument's name, for the message.
pub(crate) fn signed(name: &str, number: f64) -> Result<i64, Failure> {
    exact(number).ok_or_else(|| Failure::argument(name, "not a whole number"))
}

/// Like [`signed`], but also fails if the number is negative or too large for `T`.
pub(crate) fn unsigned<T: TryFrom<i64>>(name: &str, number: f64) -> Result<T, Failure> {
    let number = signed(name, number)?;
    let problem = if number < 0 { "negative" } else { "too large" };
    T::try_from(number).map_err(|_| Failure::argument(name, &format!("{number} is {problem}")))
}
