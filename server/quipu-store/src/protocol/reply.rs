//! Converts Rust values to replies. Most commands end with a call of [`reply`].

use std::borrow::Cow;

use super::error::Result;
use super::output::Output;

/// A value as a reply. Slices and tuples are arrays, `None` is a null, and a `bool` is 0 or 1.
pub(crate) trait ToReply {
    fn write_to(&self, out: &mut dyn Output);
}

/// Writes a value as the reply. Always returns `Ok`, so that a command can end with this call.
#[inline]
#[expect(clippy::unnecessary_wraps, reason = "a command returns this")]
pub(crate) fn reply(out: &mut dyn Output, value: impl ToReply) -> Result {
    value.write_to(out);
    Ok(())
}

/// Writes a map with these fields.
pub(crate) fn write_map(out: &mut dyn Output, fields: &[(&str, &dyn ToReply)]) {
    out.map(fields.len());
    write_fields(out, fields);
}

/// Writes names and values into a map whose header the caller has written.
pub(crate) fn write_fields(out: &mut dyn Output, fields: &[(&str, &dyn ToReply)]) {
    for (name, value) in fields {
        name.write_to(out);
        value.write_to(out);
    }
}

/// Writes an array of `count` names, or of `count` pairs of a name and its value. Stops once the output is full.
pub(crate) fn write_entries(
    count: usize,
    entries: impl IntoIterator<Item = (impl ToReply, impl ToReply)>,
    with_values: bool,
    out: &mut dyn Output,
) {
    if with_values {
        out.pairs(count);
    } else {
        out.array(count);
    }
    for (name, value) in entries {
        if out.is_full() {
            return;
        }
        if with_values {
            out.pair();
            name.write_to(out);
            value.write_to(out);
        } else {
            name.write_to(out);
        }
    }
}

/// A status reply (a simple string in RESP).
pub(crate) struct Status(pub(crate) &'static str);

pub(crate) const OK: Status = Status("OK");

/// A null in place of a value.
pub(crate) struct Null;

/// A null in place of an array.
pub(crate) struct NullArray;

/// Implements [`ToReply`] for each row: type parameters in brackets, the type, and how a value is written.
macro_rules! to_reply {
    ($([$($parameters:tt)*] $type:ty, |$value:pat_param, $out:ident| $write:expr;)*) => {
        $(impl<$($parameters)*> ToReply for $type {
            #[inline]
            fn write_to(&self, $out: &mut dyn Output) {
                let $value = self;
                $write;
            }
        })*
    };
}

to_reply! {
    [] Status, |Status(text), out| out.status(text);
    [] Null, |_, out| out.null();
    [] NullArray, |_, out| out.null_array();
    [] bool, |value, out| out.integer((*value).into());
    [] i64, |value, out| out.integer(*value);
    [] u64, |value, out| out.integer(value.cast_signed());
    [] usize, |value, out| out.integer(i64::try_from(*value).unwrap_or(i64::MAX));
    [] f64, |value, out| out.double(*value);
    [] [u8], |bytes, out| out.bulk(bytes);
    [] Cow<'_, [u8]>, |bytes, out| out.bulk(bytes);
    [] Vec<u8>, |bytes, out| out.bulk(bytes);
    [] str, |text, out| out.bulk(text.as_bytes());
    [] String, |text, out| out.bulk(text.as_bytes());
    [T: ToReply + ?Sized] &T, |value, out| T::write_to(value, out);
    [T: ToReply] Option<T>, |value, out| if let Some(value) = value { value.write_to(out) } else { out.null() };
    [T: ToReply] Vec<T>, |items, out| items[..].write_to(out);
    [T: ToReply] [T], |items, out| {
        out.array(items.len());
        for item in items {
            item.write_to(out);
        }
    };
    [A: ToReply, B: ToReply] (A, B), |(a, b), out| [a as &dyn ToReply, b].write_to(out);
    [A: ToReply, B: ToReply, C: ToReply] (A, B, C), |(a, b, c), out| [a as &dyn ToReply, b, c].write_to(out);
    [A: ToReply, B: ToReply, C: ToReply, D: ToReply] (A, B, C, D), |(a, b, c, d), out| {
        [a as &dyn ToReply, b, c, d].write_to(out);
    };
}
