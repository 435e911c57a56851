//! The conditions that blocked clients wait for.
//!
//! The store never waits: a blocking command that finds no data replies with a null. The host then keeps the
//! client, and retries the command once its [`WaitCondition`] is satisfied.

use crate::commands::stock::writes::can_take_stock;
use crate::commands::stream::groups::find_group;
use crate::commands::stream::reading::{ReadOptions, SEPARATOR, last_entry, position_after};
use crate::database::Database;
use crate::dispatch::{Blocking, CommandSpec};
use crate::keyspace::Content;
use crate::store::Store;
use crate::types::stream::id::Arrival;
use crate::types::{Kind, Stream};

/// The condition that a blocked client waits for on one key. Clients with equal conditions become ready
/// together.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct WaitCondition(Awaited);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Awaited {
    /// An element of a list or a sorted set.
    Element(Kind),
    /// Entries after a *position* in a stream, which is a point in the order in which entries arrived at this site.
    Entries(Arrival),
    /// An entry that the consumer group with this name has not delivered yet.
    Undelivered(Vec<u8>),
    /// This many units in this site's share of a stock.
    Units(i64),
}

impl WaitCondition {
    /// Returns the stored names of the keys that a call waits for, each with its condition.
    pub fn of(
        store: &Store,
        database: Database,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> Vec<(Vec<u8>, Self)> {
        let condition = match (command.units(args), command.reading(args)) {
            (Some(count), _) => Awaited::Units(count),
            (
                _,
                Some(ReadOptions {
                    group: Some((group, _)),
                    ..
                }),
            ) => Awaited::Undelivered(group.to_vec()),
            (_, Some(reading)) => {
                let names = reading
                    .keys
                    .iter()
                    .map(|key| database.name_of(key).into_owned());
                let entries = |(name, id): (Vec<u8>, &&[u8])| {
                    let position = position_after(store, &name, id).ok()?;
                    Some((name, Self(Awaited::Entries(position))))
                };
                return names.zip(reading.ids).filter_map(entries).collect();
            }
            _ if command.blocking == Some(Blocking::SortedSet) => Awaited::Element(Kind::SortedSet),
            _ => Awaited::Element(Kind::List),
        };

        let names = command
            .sources(args)
            .map(|at| database.name_of(args[at]).into_owned());
        names.map(|name| (name, Self(condition.clone()))).collect()
    }

    /// Returns true if the key with the stored name `name` satisfies this condition.
    pub fn is_satisfied(&self, store: &Store, name: &[u8]) -> bool {
        match &self.0 {
            // A deleted group also wakes the client, whose command then fails.
            Awaited::Undelivered(group) => find_group(store, name, group, "")
                .ok()
                .is_none_or(|(stream, group)| stream.undelivered(group).next().is_some()),
            Awaited::Units(count) => can_take_stock(store, name, *count),
            Awaited::Element(kind) => store.get(name).and_then(Content::kind) == Some(*kind),
            Awaited::Entries(position) => {
                let stream = store.part::<Stream>(name).ok().flatten();
                stream.is_some_and(|stream| stream.arrived_after(*position).next().is_some())
            }
        }
    }
}

/// Returns the arguments of `XREAD` with each id, including `$`, replaced by its current position in the stream. A
/// blocked client retries with these, so that it misses no entry. The id `+` is kept if the stream has an entry.
///
/// Returns `None` for any other command, and if an id or the type of a key is invalid.
pub fn pin_stream_positions(
    store: &Store,
    database: Database,
    command: &CommandSpec,
    args: &[&[u8]],
) -> Option<Vec<Vec<u8>>> {
    let reading = command
        .reading(args)
        .filter(|reading| reading.group.is_none())?;

    let mut pinned: Vec<Vec<u8>> = args.iter().map(|arg| arg.to_vec()).collect();
    let first_id = pinned.len() - reading.ids.len();
    for (at, (key, id)) in reading.keys.iter().zip(reading.ids).enumerate() {
        let name = database.name_of(key);
        if *id == b"+" && last_entry(store, &name).is_some() {
            continue;
        }
        let position = position_after(store, &name, id).ok()?;
        pinned[first_id + at] =
            format!("{}{SEPARATOR}{}", position.top, position.number).into_bytes();
    }
    Some(pinned)
}
