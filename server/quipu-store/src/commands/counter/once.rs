//! Commands that count an event once, however often they are repeated.
//!
//! `QUIPU.INCRBY` remembers the id of each event for a retention time. `QUIPU.FROM` remembers the position up to which
//! a source of events is counted, as a string under the source's name. The key's home decides whether a batch of events
//! is new, so a batch counts once regardless of the site at which its consumer runs.

use serde_bytes::Bytes;

use super::{integer_sum, prepare_increment};
use crate::commands::string::writes::write_decided;
use crate::number::parse_integer;
use crate::protocol::{
    Args, ErrorReply, ID_CONFLICT, Null, OK, Output, Result, integer, is, reply,
};
use crate::store::class::STRING;
use crate::store::races::can_race;
use crate::store::{Portable, Store};
use crate::types::counter::ids::{Digest, IdChange};
use crate::types::counter::source::{MarkSource, is_of_outbox};
use crate::types::{AnyChange, Change, Ids, Kind, SourceMarks, Target};

pub(crate) const EMPTY_ID: &str = "ERR the id is empty, so it cannot tell one event from another";

/// The argument of `AFTER` for a source without a position.
const NO_POSITION: &[u8] = b"-1";

/// `QUIPU.INCRBY key n ID id`: adds to a counter, unless the id is known.
pub(crate) fn incrby(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let key = args[0];
    let by = integer(args[1])?;
    if !is(args[2], "id") {
        return Err(ErrorReply::MISUSE);
    }
    let (sum, new) = check_id(store, key, by, args[3])?;
    if let Some(id) = new {
        store.open_for_write(key);
        count_once(store, key, id, by);
        store.raise(STRING, "incrby", key);
    }
    reply(out, sum)
}

/// Validates an increment with an id, without making it. Returns the value that the counter will have, and the id's
/// digest, or `None` in its place if the id is already counted.
///
/// Fails if the id is empty or was counted with another amount, or if the result is not an `i64`.
pub(crate) fn check_id(
    store: &Store,
    key: &[u8],
    by: i64,
    id: &[u8],
) -> Result<(i64, Option<Digest>)> {
    if id.is_empty() {
        return Err(EMPTY_ID.into());
    }

    let id = digest(id);
    let known = store
        .keys
        .content(key)
        .and_then(|content| content.amount_of_id(&id));
    if let Some(known) = known.filter(|known| *known != by) {
        return Err(format!("{ID_CONFLICT} {known}").into());
    }

    let visible = store
        .of_kind(key, Kind::String)?
        .map(|content| content.visible(&store.history));
    if known.is_some() {
        let sum = integer_sum(visible.as_ref(), 0, ErrorReply::NOT_INTEGER)?;
        return Ok((sum, None));
    }
    let sum = integer_sum(visible.as_ref(), by, ErrorReply::NOT_INTEGER)?;
    Ok((sum, Some(id)))
}

/// Returns the first 16 bytes of the SHA-1 hash of an id.
pub(crate) fn digest(id: &[u8]) -> Digest {
    let hash = sha1_smol::Sha1::from(id).digest().bytes();
    *hash.first_chunk().expect("a hash has 20 bytes")
}

/// Adds to a counter, and remembers the id; the caller has checked that the id is new and that the sum fits.
pub(crate) fn count_once(store: &mut Store, key: &[u8], id: Digest, by: i64) {
    let total = prepare_increment(store, Target::key(key), &by.into());
    let change = AnyChange::Ids(IdChange { id, total, by });
    store.change(&Change::Part {
        key: Bytes::new(key),
        change,
    });
}

/// A position in a source of events. It is written like a stream id: a number, or two with a hyphen between them.
type SourcePosition = (u64, u64);

/// `QUIPU.FROM source [position [AFTER previous]]`: records that the events up to `position` are counted.
/// Replies with null if they were counted already, or if the stored position is not `previous`. Without a
/// position, replies with the stored position.
pub(crate) fn from(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let stored = store.string(args[0])?.map(std::borrow::Cow::into_owned);
    let last = stored.as_deref().map(parse_position).transpose()?;
    let (position, follows) = match args[1..] {
        [] => return reply(out, stored),
        [position] => (position, true),
        [position, after, NO_POSITION] if is(after, "after") => (position, last.is_none()),
        // The consumers of a log that begins at 1 pass 0 for a new source.
        [position, after, previous] if is(after, "after") => (
            position,
            parse_position(previous)? == last.unwrap_or_default(),
        ),
        _ => return Err(ErrorReply::MISUSE),
    };
    if Some(parse_position(position)?) <= last || !follows {
        return reply(out, Null);
    }

    // An outbox has only one sender, which waits for each batch.
    let key = args[0];
    if !is_of_outbox(key) {
        require_home(store, key)?;
    }
    store.open_for_write(key);
    write_decided(store, key, position, false);
    // Flag the key as a source's position, so that it is not evicted.
    if !is_of_outbox(key) {
        store.change_silently(&Change::Part {
            key: Bytes::new(key),
            change: AnyChange::Source(MarkSource),
        });
    }
    store.raise(STRING, "set", key);
    reply(out, OK)
}

/// Fails if an operator has left a key without a home, and other sites could therefore repeat a decision about it.
pub(crate) fn require_home(store: &Store, key: &[u8]) -> Result {
    if can_race(store)
        && store
            .homes
            .home_of(key)
            .is_some_and(|(_, home)| home.site.is_empty())
    {
        return Err("ERR this key has no home, so two sites could both run the transaction: give it one with `quipu home`".into());
    }
    Ok(())
}

fn parse_position(text: &[u8]) -> Result<SourcePosition> {
    let number = |text| parse_integer(text).and_then(|number| u64::try_from(number).ok());
    let mut parts = text.splitn(2, |byte| *byte == b'-').map(number);
    let position = parts.next().flatten().zip(parts.next().unwrap_or(Some(0)));
    position.ok_or(ErrorReply::new(
        "ERR a position is a number, or two with a hyphen, such as 1700000000000-0",
    ))
}

impl Portable for Ids {
    /// Readers never see the ids, so a copy has none.
    fn copy_to(&self, _: &mut Store, _: &[u8]) {}
}

impl Portable for SourceMarks {
    /// A copy is an ordinary string until it is used as a source.
    fn copy_to(&self, _: &mut Store, _: &[u8]) {}
}
