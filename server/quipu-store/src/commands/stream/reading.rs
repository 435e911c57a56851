//! `XREAD`. It returns entries in the order in which they arrived here.

use super::{INVALID_ID, parse_id};
use crate::database::key_at;
use crate::protocol::{
    Args, ErrorReply, NullArray, OptionParser, Output, Result, ToReply, milliseconds, reply,
    saturating_usize, zero_as_unlimited,
};
use crate::store::Store;
use crate::types::StreamEntry;
use crate::types::stream::Stream;
use crate::types::stream::id::{Arrival, Id};

/// Maximum number of entries of each stream for a blocked client that gave no `COUNT`.
const MAX_ENTRIES: usize = 1000;

/// A blocked `XREAD` is retried with each id rewritten to `ID\0NUMBER` (see `pin_stream_positions` in
/// `blocking.rs`). This is the separator. Clients do not send this form.
pub(crate) const SEPARATOR: char = '\0';

const UNBALANCED: ErrorReply = ErrorReply::new(
    "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.",
);

/// The arguments of `XREAD` or `XREADGROUP`.
#[derive(Default)]
pub(crate) struct ReadOptions<'a> {
    /// The names of the group and the consumer.
    pub(crate) group: Option<(&'a [u8], &'a [u8])>,
    /// Maximum number of entries of each stream, or 0 for no limit.
    pub(crate) count: usize,
    /// The argument of `BLOCK`: the timeout in milliseconds, as validated text.
    pub(crate) block: Option<&'a [u8]>,
    /// True for `NOACK`: delivered entries do not become pending.
    pub(crate) no_ack: bool,
    pub(crate) keys: Args<'a>,
    pub(crate) ids: Args<'a>,
}

impl<'a> ReadOptions<'a> {
    /// Parses the arguments of `XREAD`, or those of `XREADGROUP` if `of_group`.
    pub(crate) fn parse(args: Args<'a>, of_group: bool) -> Result<Self> {
        let needs_group = |option| {
            if of_group {
                Ok(())
            } else {
                Err(only_for_groups(option))
            }
        };

        let mut reading = Self::default();
        let mut options = OptionParser(args);
        while !options.flag("streams") {
            if let Some(time) = options.value("block") {
                milliseconds(time)?;
                reading.block = Some(time);
            } else if let Some(count) = options.value("count") {
                reading.count = saturating_usize(count)?;
            } else if let Some([group, consumer]) = options.values("group", 2) {
                needs_group("GROUP")?;
                reading.group = Some((group, consumer));
            } else if options.flag("noack") {
                needs_group("NOACK")?;
                reading.no_ack = true;
            } else {
                return Err(ErrorReply::SYNTAX);
            }
        }

        match options.0.len() {
            0 => return Err(ErrorReply::SYNTAX),
            count if count % 2 == 1 => return Err(UNBALANCED),
            count => (reading.keys, reading.ids) = options.0.split_at(count / 2),
        }
        if of_group && reading.group.is_none() {
            return Err("ERR Missing GROUP option for XREADGROUP".into());
        }
        Ok(reading)
    }
}

fn only_for_groups(option: &str) -> ErrorReply {
    format!("ERR The {option} option is only supported by XREADGROUP. You called XREAD instead.")
        .into()
}

/// Returns the entry with the highest id, or `None` if there is none or the key is not a stream.
pub(crate) fn last_entry<'a>(store: &'a Store, key: &[u8]) -> Option<StreamEntry<'a>> {
    store
        .part::<Stream>(key)
        .ok()??
        .range_back(Id::MIN, Id::MAX)
        .next()
}

/// Returns the position after which `XREAD` reads: the arrival of the given id, the latest arrival for `$` and `+`,
/// or the position that a retry has encoded with [`SEPARATOR`].
pub(crate) fn position_after(store: &Store, key: &[u8], text: &[u8]) -> Result<Arrival> {
    let stream = store.part::<Stream>(key)?;
    if text == b"$" || text == b"+" {
        return Ok(stream.map(Stream::arrival_end).unwrap_or_default());
    }
    if text == b">" {
        return Err(ErrorReply::new(
            "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
        ));
    }

    if let Some((top, number)) = std::str::from_utf8(text)
        .ok()
        .and_then(|text| text.split_once(SEPARATOR))
    {
        let number = number.parse().map_err(|_| INVALID_ID)?;
        return Ok(Arrival {
            top: parse_id(top.as_bytes(), 0)?,
            number,
        });
    }

    let id = parse_id(text, 0)?;
    Ok(stream.map_or(Arrival { top: id, number: 0 }, |stream| {
        stream.arrival_of(id)
    }))
}

/// Returns true if the ids have the form with [`SEPARATOR`], which only the retry of a blocked read uses.
fn is_retry_of_blocked_read(args: Args<'_>) -> bool {
    args.last()
        .is_some_and(|id| id.contains(&(SEPARATOR as u8)))
}

/// Returns the last entry for the id `+` (`is_last`) if there is one, and otherwise the entries after `position`.
fn entries_to_read<'a>(
    store: &'a Store,
    key: &[u8],
    is_last: bool,
    position: Arrival,
) -> impl Iterator<Item = StreamEntry<'a>> + use<'a> {
    let last = if is_last {
        last_entry(store, key)
    } else {
        None
    };

    // Both cases must return one iterator type, so they are chained. At most one of them yields entries.
    let stream = if last.is_none() {
        store.part::<Stream>(key).ok().flatten()
    } else {
        None
    };
    let later = stream
        .into_iter()
        .flat_map(move |stream| stream.arrived_after(position));
    last.into_iter().chain(later)
}

/// `XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]`.
pub(crate) fn xread(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let reading = ReadOptions::parse(args, false)?;
    let max = if is_retry_of_blocked_read(args) && reading.count == 0 {
        MAX_ENTRIES
    } else {
        zero_as_unlimited(reading.count)
    };

    let mut found = Vec::new();
    for (key, id) in reading.keys.iter().zip(reading.ids) {
        let is_last = *id == b"+";
        let position = position_after(store, key, id)?;
        if entries_to_read(store, key, is_last, position)
            .next()
            .is_some()
        {
            found.push((key, is_last, position));
        }
    }
    if found.is_empty() {
        return reply(out, NullArray);
    }

    out.streams(found.len());
    // A stream can be named many times, so only the entries of one are held at a time.
    for (key, is_last, position) in found {
        if out.is_full() {
            break;
        }
        out.stream();
        out.bulk(key_at(key));
        entries_to_read(store, key, is_last, position)
            .take(max)
            .collect::<Vec<_>>()
            .write_to(out);
    }
    Ok(())
}
