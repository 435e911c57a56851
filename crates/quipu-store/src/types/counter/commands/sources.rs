//! `QUIPU.FROM`: the place in a log of events up to which they are counted.
//!
//! The place is a string under the name of the log. Its home decides whether a batch of events follows, so a batch counts once at
//! whichever site its consumer runs.

use crate::number::parse_integer;
use crate::protocol::{Arguments, Failure, Null, OK, Output, Result, is, reply};
use crate::store::Store;
use crate::types::string::writes::claim;

/// A place in a log: a number, or two with a hyphen, as the ids of streams.
type Place = (u64, u64);

/// `QUIPU.FROM source [position [AFTER previous]]`: notes that the events up to a position are counted. Replies with null if they
/// are already, or if others than the `previous` ones were counted before. Without a position, replies with the last one.
pub(crate) fn from(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let known = store.string(args[0])?.map(std::borrow::Cow::into_owned);
    let last = known.as_deref().map_or(Ok((0, 0)), place)?;
    let (position, previous) = match args[1..] {
        [] => return reply(out, known),
        [position] => (position, last),
        [position, after, previous] if is(after, "after") => (position, place(previous)?),
        _ => return Err(Failure::MISUSE),
    };
    if place(position)? <= last || previous != last {
        return reply(out, Null);
    }
    store.refresh(args[0]);
    claim(store, args[0], position, false);
    reply(out, OK)
}

fn place(text: &[u8]) -> Result<Place> {
    let number = |text| parse_integer(text).and_then(|number| u64::try_from(number).ok());
    let mut parts = text.splitn(2, |byte| *byte == b'-').map(number);
    let place = parts.next().flatten().zip(parts.next().unwrap_or(Some(0)));
    place.ok_or(Failure::new("ERR a position is a number, or two with a hyphen, such as 1700000000000-0"))
}
