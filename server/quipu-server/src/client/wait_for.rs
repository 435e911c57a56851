//! The conditions that a command can wait for.

use std::sync::Arc;

use quipu_site::forwarding::ForwardError;
use quipu_site::{Barrier, LostStock, Outcome, ReclaimError, WalOffset};
use quipu_store::{Output, Version, play};

use super::token::SessionTokenError;
use crate::migration::follow::FollowProgress;
use crate::net::resp::Writer;
use crate::server::{Server, Shards};
use crate::shard::{Shard, ShardHost};
use crate::status::info;

/// The time for which a blocked client waits for a fixed home after its timeout, in milliseconds.
const LATE_ANSWER: u64 = 2000;

/// The time for which a blocked client waits for an elected home after its timeout, in milliseconds. It
/// leaves room for an election.
const LATE_ELECTED_ANSWER: u64 = 5000;

/// One or more ranges, each with a position in its WAL.
pub(crate) type Positions = Box<[(u16, WalOffset)]>;

/// A condition that a client waits for.
#[derive(Debug)]
pub(crate) enum WaitFor {
    /// Each WAL has passed a barrier up to its position.
    Barrier(Barrier, Positions),
    /// This site has all changes of a version.
    Version(Version),
    /// All shards have counted their lost stock.
    LostStock,
    /// The reclaims of lost stock in these ranges have ended.
    Reclaimed(Box<[u16]>),

    /// The blocking command with this request number, such as `BLPOP`, has its outcome.
    Element(u64),
    /// The save of an RDB file with this number has ended.
    Saved(u64),
    /// The round of probes with this number has ended.
    Probed(u64),
    /// This site no longer follows a Redis.
    ReplicationStopped(Arc<FollowProgress>),
}

impl WaitFor {
    /// Returns true if the wait can end before its timeout. `shard` is the one in which the client waits.
    pub(super) fn is_reached(&self, server: &Server, shard: &Shard) -> bool {
        match self {
            Self::Barrier(..) | Self::LostStock | Self::Reclaimed(_) => {
                self.lagging_shard(&server.shards).is_none()
            }
            Self::Version(version) => knows(shard, version),
            Self::Element(number) => shard.requests.answer(*number).is_some(),
            Self::Saved(number) => shard.saves.has_ended(*number),
            Self::Probed(round) => server.probes.has_ended(*round),
            Self::ReplicationStopped(_) => server.global.migration.following().is_none(),
        }
    }

    /// Returns the first shard that does not meet a condition on several shards, or `None` for any other condition. It
    /// skips the shards that have moved away.
    pub(super) fn lagging_shard<'a>(&self, shards: &'a Shards) -> Option<&'a Shard> {
        match self {
            Self::Barrier(barrier, positions) => positions.iter().find_map(|&(range, position)| {
                let shard = shards.get(range)?;
                (!shard.host.has_passed(*barrier, position)).then_some(shard)
            }),
            Self::LostStock => shards
                .iter()
                .find(|shard| shard.host.site().is_counting_lost_stock()),
            Self::Reclaimed(ranges) => ranges
                .iter()
                .filter_map(|range| shards.get(*range))
                .find(|shard| shard.host.site().reclaimed().is_none()),
            _ => None,
        }
    }

    /// Returns true if the condition holds and there is a reply. A wait for an element can end without one.
    pub(super) fn has_reply(&self, server: &Server, shard: &Shard) -> bool {
        let is_empty = |number| shard.requests.answer(number) == Some(&Outcome::Reply(Vec::new()));
        self.is_reached(server, shard)
            && !matches!(self, Self::Element(number) if is_empty(*number))
    }

    /// Cancels a wait for an element that has no answer yet, and does nothing for any other wait. If the home may just
    /// have popped an element, returns the time for which to wait for its answer, in milliseconds.
    pub(super) fn withdraw(&self, shard: &mut Shard) -> Option<u64> {
        let Self::Element(number) = *self else {
            return None;
        };
        if shard.requests.answer(number).is_some()
            || !shard.host.site_mut().time_out_blocked(number)
        {
            return None;
        }

        // Wakes the links, so that the cancellation is sent to the home.
        shard.notify_progress();
        Some(if shard.host.site().awaits_elected_home(number) {
            LATE_ELECTED_ANSWER
        } else {
            LATE_ANSWER
        })
    }

    /// Writes the reply, once the condition holds or the time is over.
    pub(super) fn write_reply(&self, server: &Server, shard: &Shard, out: &mut Writer) {
        match self {
            Self::Barrier(Barrier::Replicated { .. }, positions) => {
                let sites = lowest(&server.shards, positions, ShardHost::count_replicated);
                out.integer(i64::try_from(sites).unwrap_or(i64::MAX));
            }
            Self::Barrier(Barrier::Synced { .. }, positions) => {
                let is_here = lowest(&server.shards, positions, ShardHost::is_synced);
                let elsewhere = lowest(&server.shards, positions, ShardHost::count_synced);
                out.array(2);
                out.integer(is_here.into());
                out.integer(i64::try_from(elsewhere).unwrap_or(i64::MAX));
            }
            Self::LostStock => {
                let all = server.shards.iter().map(|it| it.host.site().lost_stock());
                write_stocks(
                    &all.collect::<Vec<_>>(),
                    !self.is_reached(server, shard),
                    out,
                );
            }
            Self::Reclaimed(ranges) => {
                let result = |range: &u16| {
                    let shard = server.shards.get(*range);
                    let result = shard.and_then(|it| it.host.site().reclaimed());
                    result.ok_or(&ReclaimError::NotReady)?.as_ref()
                };
                match ranges.iter().map(result).collect::<Result<Vec<_>, _>>() {
                    Ok(all) => write_stocks(&all, false, out),
                    Err(error) => out.error(&error.to_string()),
                }
            }
            Self::Saved(_) if let Some(error) = shard.saves.error() => {
                out.error(&format!("ERR cannot save: {error}"));
            }
            Self::Saved(_) => out.status("OK"),
            Self::Probed(_) => out.text(info::routes(server).as_bytes()),
            Self::ReplicationStopped(progress) => out.status(&progress.final_status()),
            Self::Version(version) if knows(shard, version) => out.status("OK"),
            Self::Version(_) => out.error(&SessionTokenError::Behind.to_string()),
            // The shard keeps the outcome, so that popped elements can return to their key if the reply exceeds the
            // client's output limit.
            Self::Element(number) => match shard.requests.answer(*number).map(reply_of) {
                // The pop can still be committed, so an empty reply could be wrong.
                None if shard.host.site().awaits_elected_home(*number) => {
                    out.error(&ForwardError::Indeterminate.to_string());
                }
                None | Some(Ok([])) => out.null_array(),
                Some(Ok(reply)) => play(reply, out),
                Some(Err(error)) => out.error(&error.to_string()),
            },
        }
    }
}

/// Writes the lost or reclaimed units of several shards as one map.
fn write_stocks(all: &[&LostStock], is_counting: bool, out: &mut Writer) {
    let integer = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
    let units = all.iter().map(|it| it.units).fold(0, i64::saturating_add);
    let keys = integer(all.iter().map(|it| it.keys).sum());

    out.map(4);
    for (name, value) in [
        ("units", units),
        ("keys", keys),
        ("counting", is_counting.into()),
    ] {
        out.bulk(name.as_bytes());
        out.integer(value);
    }

    out.bulk(b"stocks");
    out.array(all.iter().map(|it| it.listed.len()).sum());
    for (database, key, units) in all.iter().flat_map(|it| &it.listed) {
        out.array(3);
        out.integer(integer(*database));
        out.bulk(key);
        out.integer(*units);
    }
}

/// Returns true if a shard has all changes of a version, and is not loading.
pub(super) fn knows(shard: &Shard, version: &Version) -> bool {
    !shard.host.site().is_loading() && shard.host.site().knows(version)
}

/// Returns the lowest result of a function among the positions. A shard that has moved away counts as 0 or false.
fn lowest<T: Ord + Default>(
    shards: &Shards,
    positions: &[(u16, WalOffset)],
    measure: fn(&ShardHost, WalOffset) -> T,
) -> T {
    positions
        .iter()
        .map(|&(range, position)| {
            shards
                .get(range)
                .map_or_else(T::default, |shard| measure(&shard.host, position))
        })
        .min()
        .unwrap_or_default()
}

/// Returns the recorded replies of a request, or the error for each of its commands.
fn reply_of(outcome: &Outcome) -> Result<&[u8], ForwardError> {
    match outcome {
        Outcome::Reply(reply) => Ok(reply),
        Outcome::Refused(home) => Err(ForwardError::Unreachable(home.clone())),
        Outcome::Unknown => Err(ForwardError::Indeterminate),
    }
}
