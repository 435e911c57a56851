//! The conditions that a command can wait for.

use std::sync::Arc;

use quipu_crdt::VersionVector;
use quipu_site::forwarding::ForwardError;
use quipu_site::{Outcome, Wal, WalOffset};
use quipu_store::{Output, play};

use crate::migration::follow::FollowProgress;
use crate::net::resp::Writer;
use crate::shard::{Global, Shard};

/// The time for which a blocked client waits for a fixed home after its timeout, in milliseconds.
const LATE_ANSWER: u64 = 2000;

/// The time for which a blocked client waits for an elected home after its timeout, in milliseconds. It
/// leaves room for an election.
const LATE_ELECTED_ANSWER: u64 = 5000;

/// A condition that a client waits for.
#[derive(Debug)]
pub(crate) enum WaitFor {
    /// `wanted` other sites have the WAL up to `position`.
    Sites { wanted: i64, position: WalOffset },
    /// The WAL is on disk up to `position`: at this site if `here` is true, and at `sites` other ones.
    Synced {
        here: bool,
        sites: usize,
        position: WalOffset,
    },
    /// This site has all changes of a version.
    Version(VersionVector),

    /// The command with this request number has its element.
    Element(u64),
    /// The save with this number has ended.
    Saved(u64),
    /// This site no longer follows a Redis.
    ReplicationStopped(Arc<FollowProgress>),
}

impl WaitFor {
    /// Returns true if the wait can end before its timeout.
    pub(super) fn is_reached(&self, shard: &Shard, global: &Global) -> bool {
        match self {
            Self::Sites { wanted, position } => sites_with(shard, *position) >= *wanted,
            Self::Synced {
                here,
                sites,
                position,
            } => {
                let (is_here, elsewhere) = synced(shard, *position);
                (is_here || !here) && elsewhere >= *sites
            }
            Self::Version(version) => knows(shard, version),
            Self::Element(number) => shard.requests.answer(*number).is_some(),
            Self::Saved(number) => shard.saves.has_ended(*number),
            Self::ReplicationStopped(_) => global.migration.following().is_none(),
        }
    }

    /// Returns true if the condition holds and there is a reply. A wait for an element can end without one.
    pub(super) fn has_reply(&self, shard: &Shard, global: &Global) -> bool {
        let is_empty = |number| shard.requests.answer(number) == Some(&Outcome::Reply(Vec::new()));
        self.is_reached(shard, global)
            && !matches!(self, Self::Element(number) if is_empty(*number))
    }

    /// Cancels a wait for an element that has no answer yet, and does nothing for any other wait. If the home may just
    /// have popped an element, returns the time for which to wait for its answer, in milliseconds.
    pub(super) fn withdraw(&self, shard: &mut Shard) -> Option<u64> {
        let Self::Element(number) = *self else {
            return None;
        };
        if shard.requests.answer(number).is_some() || !shard.site.time_out_blocked(number) {
            return None;
        }

        // A link notifies the home.
        shard.notify_progress();
        Some(if shard.site.awaits_elected_home(number) {
            LATE_ELECTED_ANSWER
        } else {
            LATE_ANSWER
        })
    }

    /// Writes the reply, once the condition holds or the time is over.
    pub(super) fn write_reply(&self, shard: &Shard, out: &mut Writer) {
        match self {
            Self::Sites { position, .. } => out.integer(sites_with(shard, *position)),
            Self::Synced { position, .. } => {
                let (is_here, elsewhere) = synced(shard, *position);
                out.array(2);
                out.integer(is_here.into());
                out.integer(i64::try_from(elsewhere).unwrap_or(i64::MAX));
            }
            Self::Saved(_) if let Some(error) = shard.saves.error() => {
                out.error(&format!("ERR cannot save: {error}"));
            }
            Self::Saved(_) => out.status("OK"),
            Self::ReplicationStopped(progress) => out.status(&progress.final_status()),
            Self::Version(version) if knows(shard, version) => out.status("OK"),
            Self::Version(_) => {
                out.error("TIMEOUT this site does not have all changes of the token yet");
            }
            // The shard keeps the outcome, so that the elements can be put back if the reply exceeds the client's
            // output limit.
            Self::Element(number) => match shard.requests.answer(*number).map(reply_of) {
                // The pop can still be committed, so an empty reply could be wrong.
                None if shard.site.awaits_elected_home(*number) => {
                    out.error(&ForwardError::Indeterminate.to_string());
                }
                None | Some(Ok([])) => out.null_array(),
                Some(Ok(reply)) => play(reply, out),
                Some(Err(error)) => out.error(&error.to_string()),
            },
        }
    }
}

fn knows(shard: &Shard, version: &VersionVector) -> bool {
    !shard.site.is_loading() && shard.site.knows(version)
}

/// Returns whether this site has the WAL on disk up to a position, and how many other sites have.
fn synced(shard: &Shard, position: WalOffset) -> (bool, usize) {
    (
        shard.wal.synced() >= position,
        shard.site.syncs.count_peers(position.max(WalOffset(1))),
    )
}

/// Returns the number of other sites that have the WAL up to a position.
fn sites_with(shard: &Shard, position: WalOffset) -> i64 {
    let count = shard
        .site
        .peers()
        .filter(|(_, peer)| peer.confirmed_offset() >= position.max(WalOffset(1)))
        .count();
    i64::try_from(count).unwrap_or(i64::MAX)
}

/// Returns the recorded replies of a request, or the error for each of its commands.
fn reply_of(outcome: &Outcome) -> Result<&[u8], ForwardError> {
    match outcome {
        Outcome::Reply(reply) => Ok(reply),
        Outcome::Refused(home) => Err(ForwardError::Unreachable(home.clone())),
        Outcome::Unknown => Err(ForwardError::Indeterminate),
    }
}
