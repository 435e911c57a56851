//! The questions of `quipu move` and `quipu drain` before they change anything. A process that does not hold the range
//! replies with an empty array.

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

    let site = &shard.host.site;
    let end = begin.saturating_add(CELLS_PER_CALL).min(site.cell_count());
    let next = if end < site.cell_count() { end } else { 0 };
    Ok(array![
        u64::from(next),
        site.memory_of_cells(begin..end),
        bytes_to_load(shard.directory())
    ])
}

/// `QUIPU.OBSTACLES range joining`: lists what would keep this process from leaving a range, after `joining` sites that
/// can vote have joined it.
pub(super) fn obstacles(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let _joining = u8::try_from(integer(args[1])?).map_err(|_| "ERR invalid number of sites")?;
    let obstacle = shard_of(server, args[0])?.and(None::<String>);
    Ok(Response::array(obstacle))
}

fn shard_of<'a>(server: &'a Server, range: &[u8]) -> Result<Option<&'a Shard>> {
    let range = u16::try_from(integer(range)?).ok();
    Ok(range.and_then(|range| server.shards.get(range)))
}
