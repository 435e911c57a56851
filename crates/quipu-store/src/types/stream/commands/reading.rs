//! `XREAD`. It returns entries in the order in which they arrived here.

use std::ops::Range;

use super::{INVALID_ID, id, write_entries};
use crate::command::Command;
use crate::database::key_at;
use crate::protocol::{Arguments, Failure, Output, Result, integer, is, milliseconds};
use crate::store::Store;
use crate::types::StreamEntry;
use crate::types::stream::Stream;
use crate::types::stream::id::{Arrival, Id};

/// Maximum number of entries for a client that has waited, unless it says otherwise.
const MAX_ENTRIES: usize = 1000;

/// The byte between an id and the number of an arrival, in the place of an id. Clients do not write it.
const SEPARATOR: char = '\0';

/// The arguments of `XREAD` or `XREADGROUP`.
pub(crate) struct Reading<'a> {
    /// The names of the group and the consumer.
    pub(crate) group: Option<(&'a [u8], &'a [u8])>,
    /// Maximum number of entries of each stream, or 0.
    pub(crate) count: usize,
    /// The time for which the command waits, if it does.
    pub(crate) block: Option<&'a [u8]>,
    pub(crate) acknowledges: bool,
    pub(crate) keys: Arguments<'a>,
    pub(crate) ids: Arguments<'a>,
}

impl<'a> Reading<'a> {
    pub(crate) fn parse(mut args: Arguments<'a>, of_group: bool) -> Result<Self> {
        let mut reading =
            Self { group: None, count: 0, block: None, acknowledges: false, keys: &[], ids: &[] };
        loop {
            args = match args {
                [option, time, rest @ ..] if is(option, "block") => {
                    milliseconds(time)?;
                    reading.block = Some(time);
                    rest
                }
                [option, count, rest @ ..] if is(option, "count") => {
                    reading.count = usize::try_from(integer(count)?).unwrap_or(0);
                    rest
                }
                [option, streams @ ..] if is(option, "streams") && !streams.is_empty() => {
                    if streams.len() % 2 == 1 {
                        return Err(Failure::new(
                            "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.",
                        ));
                    }
                    (reading.keys, reading.ids) = streams.split_at(streams.len() / 2);
                    break;
                }
                [option, group, consumer, rest @ ..] if is(option, "group") => {
                    if !of_group {
                        return Err(only_for_groups("GROUP"));
                    }
                    reading.group = Some((group, consumer));
                    rest
                }
                [option, rest @ ..] if is(option, "noack") => {
                    if !of_group {
                        return Err(only_for_groups("NOACK"));
                    }
                    reading.acknowledges = true;
                    rest
                }
                _ => return Err(Failure::SYNTAX),
            };
        }
        if of_group && reading.group.is_none() {
            return Err(Failure::new("ERR Missing GROUP option for XREADGROUP"));
        }
        Ok(reading)
    }
}

fn only_for_groups(option: &str) -> Failure {
    format!("ERR The {option} option is only supported by XREADGROUP. You called XREAD instead.").into()
}

impl Command {
    /// Returns true for `XREAD` and `XREADGROUP`.
    pub(crate) fn reads_streams(&self) -> bool {
        matches!(self.name, "xread" | "xreadgroup")
    }

    /// Returns the arguments of a command that reads streams.
    pub(crate) fn reading<'a>(&self, arguments: Arguments<'a>) -> Option<Reading<'a>> {
        if !self.reads_streams() {
            return None;
        }
        Reading::parse(arguments, self.name == "xreadgroup").ok()
    }

    /// Returns the positions of the streams among the arguments.
    pub(crate) fn streams_in(&self, arguments: Arguments<'_>) -> Range<usize> {
        let count = self.reading(arguments).map_or(0, |reading| reading.keys.len());
        arguments.len() - 2 * count..arguments.len() - count
    }
}

impl Store {
    /// Returns the entry with the highest id.
    fn last_entry(&self, key: &[u8]) -> Option<StreamEntry<'_>> {
        self.stream(key).ok()??.range_back(Id::MIN, Id::MAX).next()
    }

    /// Returns the place after which `XREAD` reads: that of an id, or what arrived last for `$`.
    fn place_after(&self, key: &[u8], text: &[u8]) -> Result<Arrival> {
        let stream = self.stream(key)?;
        if text == b"$" || text == b"+" {
            return Ok(stream.map(Stream::now).unwrap_or_default());
        }
        if text == b">" {
            return Err(Failure::new(
                "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
            ));
        }
        if let Some((top, number)) =
            std::str::from_utf8(text).ok().and_then(|text| text.split_once(SEPARATOR))
        {
            let number = number.parse().map_err(|_| INVALID_ID)?;
            return Ok(Arrival { top: id(top.as_bytes(), 0)?, number });
        }
        let id = id(text, 0)?;
        Ok(stream.map_or(Arrival { top: id, number: 0 }, |stream| stream.arrival_of(id)))
    }

    /// Returns the stored names of the streams that `XREAD` reads, and the places after which it reads.
    pub(crate) fn places(&self, reading: &Reading<'_>) -> Vec<(Vec<u8>, Arrival)> {
        let names = reading.keys.iter().map(|key| self.name_of(key));
        let places = names
            .zip(reading.ids)
            .filter_map(|(name, id)| Some((name.to_vec(), self.place_after(&name, id).ok()?)));
        places.collect()
    }

    /// Returns the arguments of `XREAD` with the present places instead of ids, also of `$`.
    pub fn with_places(&self, command: &Command, arguments: &[&[u8]]) -> Option<Vec<Vec<u8>>> {
        let reading = command.reading(arguments).filter(|reading| reading.group.is_none())?;
        let mut args: Vec<Vec<u8>> = arguments.iter().map(|arg| arg.to_vec()).collect();
        let first = args.len() - reading.ids.len();
        for (at, (key, id)) in reading.keys.iter().zip(reading.ids).enumerate() {
            let name = self.name_of(key);
            if *id == b"+" && self.last_entry(&name).is_some() {
                continue;
            }
            let place = self.place_after(&name, id).ok()?;
            args[first + at] = format!("{}{SEPARATOR}{}", place.top, place.number).into_bytes();
        }
        Some(args)
    }
}

/// `XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]`.
pub(crate) fn xread(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    let reading = Reading::parse(arguments, false)?;
    let has_waited = arguments.last().is_some_and(|id| id.contains(&(SEPARATOR as u8)));
    let max = match reading.count {
        0 if has_waited => MAX_ENTRIES,
        0 => usize::MAX,
        count => count,
    };
    let entries = |key: &[u8], is_last: bool, place| {
        let last = if is_last { store.last_entry(key) } else { None };
        let stream = store.stream(key).ok().flatten().filter(|_| last.is_none()).into_iter();
        last.into_iter().chain(stream.flat_map(move |stream| stream.arrived_after(place)))
    };
    let mut found = Vec::new();
    for (key, id) in reading.keys.iter().zip(reading.ids) {
        let (is_last, place) = (*id == b"+", store.place_after(key, id)?);
        if entries(key, is_last, place).next().is_some() {
            found.push((key, is_last, place));
        }
    }
    if found.is_empty() {
        out.null_array();
        return Ok(());
    }
    out.streams(found.len());
    // A stream can be named many times, so only the entries of one are held at a time.
    for (key, is_last, place) in found {
        if out.is_full() {
            break;
        }
        out.stream();
        out.bulk(key_at(key));
        write_entries(&entries(key, is_last, place).take(max).collect::<Vec<_>>(), out);
    }
    Ok(())
}
