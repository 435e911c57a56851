//! The questions of `quipu move` and `quipu drain` before they change anything. A process that does not hold the range
//! replies with an empty array.

use quipu_site::{Departure, Obstacle};

use super::{Response, Result, array, integer};
use crate::client::session::Session;
use crate::server::Server;
use crate::shard::Shard;
use crate::storage::loading::bytes_to_load;

/// The number of cells of the keyspace that one call measures.
const CELLS_PER_CALL: u32 = 20_000;

/// `QUIPU.RANGESIZE range cursor`: measures some keys of a range. Replies with the next cursor or 0, the memory of these
/// keys, and the size of the files that have the whole range.
pub(super) fn range_size(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let begin = u32::try_from(integer(args[1])?).map_err(|_| "ERR invalid cursor")?;
    let Some(shard) = shard_of(server, args[0])? else {
        return Ok(array![]);
    };

    let site = shard.host.site();
    let end = begin.saturating_add(CELLS_PER_CALL).min(site.cell_count());
    let next = if end < site.cell_count() { end } else { 0 };
    Ok(array![
        u64::from(next),
        site.memory_of_cells(begin..end),
        bytes_to_load(shard.directory())
    ])
}

/// `QUIPU.OBSTACLES range role`: lists what would keep this process from leaving a range, after a site with this role
/// has joined it. The role is `none` if no site joins.
pub(super) fn obstacles(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let (is_joining, voters) = match args[1] {
        b"none" => (false, 0),
        b"non-voter" => (true, 0),
        b"voter" => (true, 1),
        _ => return Err("ERR the role must be voter, non-voter or none".into()),
    };

    let obstacle = shard_of(server, args[0])?
        .and_then(|shard| Departure::obstacle(shard.host.site(), voters))
        .filter(|obstacle| !is_joining || *obstacle != Obstacle::NoSuccessor);
    Ok(Response::array(obstacle.as_ref().map(Obstacle::to_string)))
}

fn shard_of<'a>(server: &'a Server, range: &[u8]) -> Result<Option<&'a Shard>> {
    let range = u16::try_from(integer(range)?).ok();
    Ok(range.and_then(|range| server.shards.get(range)))
}
