//! `INCR` and related commands. The increments of all sites add up.

pub(crate) mod once;
pub(crate) mod windows;

use crate::number::{Number, parse_integer};
use crate::protocol::{Args, ErrorReply, Output, Result, integer, is, reply};
use crate::store::Store;
use crate::store::class::STRING;
use crate::types::string::Visible;
use crate::types::{Kind, Target};

pub(crate) fn incr(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    increment(store, args[0], 1, out)
}

pub(crate) fn decr(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    increment(store, args[0], -1, out)
}

pub(crate) fn incrby(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    increment(store, args[0], integer(args[1])?, out)
}

pub(crate) fn decrby(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let by = integer(args[1])?
        .checked_neg()
        .ok_or("ERR decrement would overflow")?;
    increment(store, args[0], by, out)
}

fn increment(store: &mut Store, key: &[u8], by: i64, out: &mut dyn Output) -> Result {
    // An increment of a missing key cannot fail.
    store.raise_if_new(key);
    if let Some(sum) = store.quick_increment(key, by) {
        store.raise(STRING, "incrby", key);
        return reply(out, sum);
    }

    store.refresh(key);
    let visible = store
        .of_kind(key, Kind::String)?
        .map(|content| content.visible(&store.history));
    let sum = integer_sum(visible.as_ref(), by, ErrorReply::NOT_INTEGER)?;
    store.increment(key, &by.into());
    store.raise(STRING, "incrby", key);
    reply(out, sum)
}

/// Returns the value of a counter after an integer increment, without changing it. Fails with `error` if the value
/// is not an integer, and also fails if the result does not fit into an `i64`.
///
/// The increments of several sites can add up to more than 64 bits. An increment that brings such a value back into
/// range is accepted.
pub(crate) fn integer_sum(
    visible: Option<&Visible<'_>>,
    by: i64,
    error: ErrorReply,
) -> Result<i64> {
    let before = match visible {
        None | Some(Visible::Nothing) => Some(Number::ZERO),
        Some(Visible::Sum(sum)) => Some(sum.clone()).filter(Number::is_whole),
        Some(string) => string
            .to_bytes()
            .and_then(|bytes| parse_integer(&bytes))
            .map(Number::from),
    };
    let Some(before) = before else {
        return Err(error);
    };

    let too_large = if before.as_integer().is_some() {
        ErrorReply::OVERFLOW
    } else {
        error
    };
    before.plus(&by.into()).as_integer().ok_or(too_large)
}

pub(crate) fn incrbyfloat(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let key = args[0];
    store.of_kind(key, Kind::String)?;
    let by = parse_decimal(args[1], ErrorReply::INFINITE)?;
    store.refresh(key);
    let visible = store
        .get(key)
        .map(|content| content.visible(&store.history));
    let sum = decimal_sum(visible.as_ref(), &by, ErrorReply::NOT_FLOAT)?;

    store.raise_if_new(key);
    store.increment(key, &by);
    store.raise(STRING, "incrbyfloat", key);
    reply(out, sum.to_string())
}

/// Parses a decimal. Fails with `infinite` if the text stands for infinity.
pub(crate) fn parse_decimal(text: &[u8], infinite: ErrorReply) -> Result<Number> {
    let magnitude = text
        .strip_prefix(b"-")
        .or_else(|| text.strip_prefix(b"+"))
        .unwrap_or(text);
    let is_infinite = is(magnitude, "inf") || is(magnitude, "infinity");
    Number::parse(text).ok_or(if is_infinite {
        infinite
    } else {
        ErrorReply::NOT_FLOAT
    })
}

/// Returns the value of a counter after a decimal increment, without changing it. Fails with `error` if the value is
/// not a number, and also fails if the result is infinite.
pub(crate) fn decimal_sum(
    visible: Option<&Visible<'_>>,
    by: &Number,
    error: ErrorReply,
) -> Result<Number> {
    let before = visible
        .map_or(Some(Number::ZERO), Visible::to_number)
        .ok_or(error)?;
    before.checked_plus(by).ok_or(ErrorReply::INFINITE)
}

/// Prepares an increment of a counter or a field, and returns the `total` for its change: the sum of this incarnation's
/// increments plus `by`. May first write a change that folds the sums of the site's earlier incarnations.
pub(crate) fn prepare_increment(store: &mut Store, at: Target<'_>, by: &Number) -> Number {
    store.fold_sums(at);
    let own = store
        .keys
        .content(at.key)
        .and_then(|content| content.own_increments(&at, store.me()));
    own.map_or(Number::ZERO, |increments| increments.total)
        .plus(by)
}
