//! Commands about the sites of the cluster.

use quipu_crdt::NodeName;
use quipu_site::{Barrier, ElectionStatus, Site, WalOffset};
use quipu_store::{ELECTED, Output, flag};

use super::{Response, Result, array, integer, is, text, timeout};
use crate::client::error::Rejection;
use crate::client::fan_out::{Routed, in_each_shard};
use crate::client::session::Session;
use crate::client::wait_for::WaitFor;
use crate::config::network::SharedLog;
use crate::server::Server;
use crate::shard::{ShardHost, Unavailable};

const CANNOT_MOVE: &str = "MISCONF the write-ahead log cannot be written, and the home cannot be moved safely: free disk space, or \
    stop this site and run `quipu home SITE --force` at another one";

const NO_MAJORITY: &str = "ERR the removal of a voter needs a leader: restart a majority of the \
    voters, or run `quipu home SITE --force` first";

/// Lists the name, address and state of each site, for each shard.
pub(super) fn members(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    _: &[&[u8]],
) -> Result {
    let long_names = server.shards.long_names();
    let lists = in_each_shard(server, session, range, |shard, _| {
        shard.check_can_read()?;
        let describe = |(name, address): (String, String)| {
            let state = match shard.host.site().peer(name.as_str().into()) {
                _ if name == shard.host.site().name().as_str() => "this site",
                Some(peer) if peer.is_linked() => "linked",
                _ if shard.host.site().is_read_replica() => "in the log",
                _ => "away",
            };
            array![
                long_names.spell_out(name),
                SharedLog::direct(&address),
                state
            ]
        };
        Ok(shard
            .host
            .site()
            .members()
            .into_iter()
            .map(describe)
            .collect::<Vec<_>>())
    })?;
    Ok(Response::array(lists.into_iter().flatten()))
}

/// Removes a member, and stops keeping the WAL for it. Replies with the number of shards that had it. A shard refuses
/// to remove a voter while it cannot reach its elected home.
pub(super) fn forget(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    let removals = in_each_shard(server, session, range, |shard, _| {
        shard.check_can_read()?;
        let name = NodeName::new(&text(args[0]));
        let is_voter =
            |status: ElectionStatus| status.voters.iter().any(|voter| voter.name == name);
        if shard.host.site().election().is_some_and(is_voter)
            && !shard.host.site().is_reachable(ELECTED)
        {
            return Err(NO_MAJORITY.into());
        }

        let was_member = shard
            .host
            .site_mut()
            .forget(&text(args[0]))
            .map_err(|error| format!("ERR {error}"))?;
        shard.request_commit();
        Ok(was_member.then(|| shard.range()))
    })?;

    let left: Vec<u16> = removals.into_iter().flatten().collect();
    if let Some(ranges) = &mut server.ranges {
        let site = String::from_utf8_lossy(args[0]);
        for range in &left {
            ranges.ownership.forget(&site, *range);
        }
    }
    Ok(left.len().into())
}

/// Refuses the return of a forgotten site, so that nothing is kept for it. Replies with the number of shards to which it
/// could return.
pub(super) fn expel(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    let expulsions = in_each_shard(server, session, range, |shard, _| {
        shard.check_can_read()?;
        let is_expelled = shard
            .host
            .site_mut()
            .expel(&text(args[0]))
            .map_err(|error| format!("ERR {error}"))?;
        shard.request_commit();
        Ok(usize::from(is_expelled))
    })?;
    Ok(expulsions.into_iter().sum::<usize>().into())
}

/// `QUIPU.SUCCESSOR range address`: names the member that gets the home and the stocks of a range when this process
/// releases it. Replies with 1, or with 0 if the process does not hold the range.
pub(super) fn successor(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let range = u16::try_from(integer(args[0])?)
        .ok()
        .filter(|range| server.shards.holds(*range));
    let (Some(ranges), Some(range)) = (&mut server.ranges, range) else {
        return Ok(0_usize.into());
    };

    let address = String::from_utf8_lossy(args[1]).into_owned();
    ranges.ownership.name_successor(range, address);
    Ok(1_usize.into())
}

/// `WAIT`: waits until other sites have received this client's writes, and replies with the number of those sites.
pub(super) fn wait(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    if server.site(range)?.is_read_replica() {
        return Err("ERR WAIT cannot be used with replica instances.".into());
    }
    let sites = usize::try_from(integer(args[0])?).unwrap_or(0);
    let millis = timeout(args[1])?;

    let wait_for = begin_barrier(server, session, range, Barrier::Replicated { sites });
    session.wait(server, server.shard(range)?, wait_for, millis);
    Ok(Response::Written)
}

/// `WAITAOF`: waits until this client's writes are on disk, at this site and at others. Replies with both counts.
pub(super) fn waitaof(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    let here = match integer(args[0])? {
        count @ (0 | 1) => count == 1,
        _ => return Err("ERR value is out of range, value must between 0 and 1".into()),
    };
    let sites = integer(args[1])
        .ok()
        .and_then(|count| usize::try_from(count).ok());
    let sites = sites.ok_or("ERR value is out of range, must be positive")?;
    let millis = timeout(args[2])?;
    if server.site(range)?.is_read_replica() {
        return Err("ERR WAITAOF cannot be used with replica instances.".into());
    }

    let wait_for = begin_barrier(server, session, range, Barrier::Synced { here, sites });
    session.wait(server, server.shard(range)?, wait_for, millis);
    Ok(Response::Written)
}

/// Begins a barrier in each shard to which a client has written. For a client without changes, that is the shard of
/// `range`.
fn begin_barrier(server: &mut Server, session: &Session, range: u16, barrier: Barrier) -> WaitFor {
    let mut written = session.written_offsets();
    // A shard that has moved away has passed its changes on.
    written.retain(|range, _| server.shards.holds(*range));
    if written.is_empty() {
        written.insert(range, WalOffset::ZERO);
    }

    let positions = written.into_iter().filter_map(|(range, wrote)| {
        let (shard, global) = server.shard_mut(range).ok()?;
        Some((range, shard.begin_barrier(global, barrier, wrote)))
    });
    WaitFor::Barrier(barrier, positions.collect())
}

/// Moves a home although the command was rejected because the WAL cannot be written, and writes the reply. The reply
/// is an error if the move is unsafe. Returns false, without a reply, for any other command or rejection, for a move to
/// `auto`, with options or in a transaction, and if this site is not the home.
///
/// The move is sent although the WAL lacks it. The data directory gets the marker file `behind`, which says that peers
/// may have changes that it lacks. So after a crash the site learns of the move from them before it decides anything.
#[cold]
pub(crate) fn move_home_unlogged(
    server: &mut Server,
    session: &mut Session,
    call: Routed<'_>,
    rejection: &Rejection,
) -> bool {
    let Routed { command, args, .. } = call;
    let is_move =
        command.has(flag::MOVES_HOME) && args.len() == 3 && !session.transaction().is_open();
    let is_due_to_wal = matches!(
        rejection,
        Rejection::Unavailable(Unavailable::WalUnwritable(_))
    );
    // An election begins only with a move that is on disk.
    if !is_move || is(args[2], "auto") || !is_due_to_wal {
        return false;
    }

    let is_home = |site: &Site| site.home_of(args[1]) == Some(site.name().as_str());
    let mut result = None;
    for shard in server
        .shards
        .iter_mut()
        .filter(|shard| is_home(shard.host.site()))
    {
        let moved = if shard.drive(&mut server.global, ShardHost::prepare_unlogged_move) {
            shard.host.site_mut().move_home(args[1], args[2])
        } else {
            Err(CANNOT_MOVE.into())
        };
        shard.commit(&mut server.global);
        result = Some(result.unwrap_or(Ok(())).and(moved));
    }

    match result {
        None => return false,
        Some(Ok(())) => session.out().status("OK"),
        Some(Err(error)) => session.out().error(&error),
    }
    true
}
