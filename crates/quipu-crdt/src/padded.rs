//! Formats text of several parts with the width, precision and alignment of the caller, like `f.pad` for a
//! `str`.

use alloc::fmt::format;
use core::fmt;

/// Writes a text of several parts. Allocates only if the formatter has a width or a precision.
pub(crate) fn pad(f: &mut fmt::Formatter<'_>, text: fmt::Arguments<'_>) -> fmt::Result {
    if f.width().is_none() && f.precision().is_none() {
        f.write_fmt(text)
    } else {
        f.pad(&format(text))
    }
}

/// Like `write!`, but honours the formatter's width, precision and alignment for the text as a whole.
macro_rules! padded {
    ($f:expr, $($text:tt)+) => { $crate::padded::pad($f, format_args!($($text)+)) };
}

pub(crate) use padded;
