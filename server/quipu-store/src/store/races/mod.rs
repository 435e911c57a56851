//! Races: concurrent writes at two sites whose replies cannot both come from one Redis.
//!
//! Frames contain changes, not replies. A site therefore remembers what its own replies have promised, such as
//! "this member is new". If a received change makes the same *promise*, and its author had not seen this site's
//! write, the two have raced. Each site finds only the races of its own writes since its start, so neither a
//! replay of the WAL nor a frame in causal order reports any. Races never affect the content.
//!
//! - `promises.rs`: the promises of this site's replies. `detect.rs`: their comparison with a received frame.
//! - `expiry.rs`: TTLs that arrive after this site has written to their key.
//! - `survivors.rs`: this site's writes that survive a received removal. As an exception, these can be from before the
//!   start.
//! - `tally.rs`: the races that were found. `prefix.rs`: the key prefix under which a race is counted.

mod detect;
mod expiry;
mod prefix;
mod promises;
mod survivors;
mod tally;

use std::hash::Hash;

use quipu_crdt::NodeName;
use serde_bytes::Bytes;

use super::Store;
use crate::database::key_at;
use crate::frame::Parsed;
use crate::mode::Mode;
use crate::types::Change;
use detect::Budget;
pub(super) use detect::find_races;
use promises::{Direction, KeyHash, Promise, Promises};
pub(super) use survivors::report_survivors;
use tally::Sighting;
pub use tally::{Race, RaceKind, RaceTally, UnknownRaceKind};

/// Maximum number of promises for the members of one command, so that a large one does not displace all others.
const MAX_MEMBERS: usize = 64;

/// Maximum number of changes between a count and an addition that depends on it, as in a rate limiter.
const MAX_CHANGES_AFTER_COUNT: u64 = 8;

/// The detector of races.
pub struct Races {
    /// The races that were found.
    pub found: RaceTally,
    promises: Promises,
    budget: Budget,
    /// The client whose command runs.
    client: u64,
    /// False while the store is loaded. The frames of the WAL were checked when they arrived.
    is_recovered: bool,
    /// The number of this site's latest change that transferred units of a stock from before format 6, or 0.
    legacy_transfer: u64,
}

impl Races {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            found: RaceTally::default(),
            promises: Promises::new(seed),
            budget: Budget::default(),
            client: 0,
            is_recovered: false,
            legacy_transfer: 0,
        }
    }

    /// Records that the WAL has been replayed, so that further frames are new to this site.
    pub const fn mark_recovered(&mut self) {
        self.is_recovered = true;
    }

    /// Sets the client of the next commands. A client that counts a key's members after its own write may depend on
    /// the result. One that only counts them, such as a dashboard, causes no race.
    #[inline]
    pub const fn set_client(&mut self, client: u64) {
        self.client = client;
    }

    /// Takes over the tally of a store that this one replaces. Its promises are dropped, because they refer to the
    /// change numbers of another incarnation.
    pub(super) fn take_over_from(&mut self, old: &mut Self) {
        self.found = std::mem::take(&mut old.found);
        self.is_recovered = old.is_recovered;
    }
}

/// Records that the latest change has added members or fields which the key did not have.
#[inline]
pub(crate) fn record_added<'a>(
    store: &mut Store,
    key: &[u8],
    members: impl IntoIterator<Item = &'a [u8]>,
) {
    record_members(store, key, Direction::Added, members);
}

/// Records that the latest change has removed members, fields or the elements at some positions.
#[inline]
pub(crate) fn record_removed(
    store: &mut Store,
    key: &[u8],
    members: impl IntoIterator<Item: Hash>,
) {
    record_members(store, key, Direction::Removed, members);
}

/// Counts a race for a key that could not be merged exactly with the changes of `site`.
pub(super) fn record_inexact(
    races: &mut Races,
    homes: &super::HomeMap,
    kind: RaceKind,
    key: &[u8],
    site: NodeName,
    time: u64,
) {
    races.found.add(
        &Sighting {
            kind,
            key: key_at(key),
            member: None,
            site,
            time,
        },
        homes,
    );
}

/// Announces to all sites that a transaction at the home has relied on a key, so that each site can detect
/// its own plain writes that the transaction missed. A key in the mode `strong` has no plain writes.
pub fn announce_watched(store: &mut Store, name: &[u8]) {
    if store.homes.mode_of(name) != Mode::Strong {
        store.append(&Change::Watched {
            key: Bytes::new(name),
        });
    }
}

/// Returns true if the store knows another writer, so that there can be races.
pub const fn can_race(store: &Store) -> bool {
    !store.history.is_alone()
}

/// Records that the latest change has set a bit which was 0.
pub(crate) fn record_bit_set(store: &mut Store, key: &[u8], at: u32) {
    record(store, key, Promise::BitSet(at));
}

/// Records that the latest change has written a string because the key did not exist.
pub(crate) fn record_created(store: &mut Store, key: &[u8]) {
    record(store, key, Promise::Created);
}

/// Records that the latest change has replaced a string whose old value is the reply.
pub(crate) fn record_swapped(store: &mut Store, key: &[u8]) {
    record(store, key, Promise::Swapped);
}

/// Records that the latest change has replaced a string or a field because it existed.
pub(super) fn record_updated(store: &mut Store, key: &[u8], field: Option<&[u8]>) {
    record(store, key, Promise::Updated(None));
    if let Some(field) = field {
        record(store, key, store.races.promises.of_update(field));
    }
}

/// Records that the latest change has given another site units of a stock from before format 6.
pub(crate) fn record_legacy_transfer(store: &mut Store) {
    store.races.legacy_transfer = store.last_number();
}

/// Counts a race that was not found through a promise.
pub(super) fn report(
    store: &mut Store,
    kind: RaceKind,
    name: &[u8],
    member: Option<&[u8]>,
    site: NodeName,
) {
    store.races.found.add(
        &Sighting {
            kind,
            key: key_at(name),
            member,
            site,
            time: store.now,
        },
        &store.homes,
    );
}

/// Counts a race for each expiry in a frame that is so old that this store no longer knows which values were written
/// before it. Keys that do not exist here are skipped.
pub(super) fn report_forgotten_times(store: &mut Store, frame: &Parsed<'_>) {
    for change in &frame.changes {
        let is_forgotten = change
            .expiry()
            .is_some_and(|(_, until)| store.history.times.has_forgotten(until));
        if is_forgotten && store.has(change.key()) {
            report(
                store,
                RaceKind::Expiry,
                change.key(),
                change.named_field(),
                frame.header.incarnation.node,
            );
        }
    }
}

/// Records that the latest change has deleted a key which existed.
#[inline]
pub(crate) fn record_deleted(store: &mut Store, key: &[u8]) {
    record(store, key, Promise::Deleted);
}

/// Records that the latest change has pushed to a list whose new length is the reply.
#[inline]
pub(crate) fn record_pushed(store: &mut Store, key: &[u8]) {
    let Some((key, number)) = promise_context(store, key) else {
        return;
    };
    let Races {
        promises, client, ..
    } = &mut store.races;
    promises.insert(key, Promise::Pushed, number);
    promises.insert(key, Promise::Resized(Direction::Added, *client), number);
}

/// Records that the reply is the number of a key's members. It is a promise if the client has changed that
/// number, or adds a member next.
pub(crate) fn record_counted(store: &mut Store, key: &[u8]) {
    let Some((key, latest)) = promise_context(store, key) else {
        return;
    };
    let Races {
        promises, client, ..
    } = &mut store.races;
    promises.insert(key, Promise::Checked(*client), latest + 1);
    for direction in [Direction::Added, Direction::Removed] {
        if let Some(number) = promises.take(key, Promise::Resized(direction, *client), 0) {
            promises.insert(key, Promise::Counted(direction), number);
        }
    }
}

/// Records a promise of the latest change, unless there is no other site.
#[inline]
fn record(store: &mut Store, key: &[u8], promise: Promise) {
    if let Some((key, number)) = promise_context(store, key) {
        store.races.promises.insert(key, promise, number);
    }
}

/// Records a promise for each of the first [`MAX_MEMBERS`] members, and that the client has changed their number. An
/// addition right after a count by the same client turns that count into a promise.
#[inline]
fn record_members(
    store: &mut Store,
    key: &[u8],
    direction: Direction,
    members: impl IntoIterator<Item: Hash>,
) {
    let mut members = members.into_iter().take(MAX_MEMBERS).peekable();
    let Some((key, number)) = members.peek().and_then(|_| promise_context(store, key)) else {
        return;
    };

    let Races {
        promises, client, ..
    } = &mut store.races;
    for member in members {
        promises.insert(key, promises.of_member(direction, member), number);
    }
    promises.insert(key, Promise::Resized(direction, *client), number);

    let earliest = number.saturating_sub(MAX_CHANGES_AFTER_COUNT);
    if direction == Direction::Added
        && promises
            .take(key, Promise::Checked(*client), earliest)
            .is_some()
    {
        promises.insert(key, Promise::Counted(direction), number);
    }
}

/// Returns the hash of a key and the number of the latest change, or `None` if there is no other site.
#[inline]
fn promise_context(store: &Store, key: &[u8]) -> Option<(KeyHash, u64)> {
    if store.history.is_alone() {
        return None;
    }
    Some((store.races.promises.hash(key), store.last_number()))
}

#[cfg(test)]
mod tests;
