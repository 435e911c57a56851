//! `QUIPU.LOST` and `QUIPU.RECLAIM`: the units of stocks that no site can sell. Both cover all shards of this process.

use quipu_site::{ReclaimError, ReclaimOptions};

use super::{Response, Result, is};
use crate::client::fan_out::in_each_shard;
use crate::client::session::Session;
use crate::client::wait_for::WaitFor;
use crate::server::Server;

/// The time after which `QUIPU.LOST` replies with an earlier count, in milliseconds.
const COUNT_TIMEOUT: u64 = 5000;

const USAGE: &str = "ERR syntax error: QUIPU.RECLAIM is called with [DISCARD] [KEYS key...]";

/// Counts and lists the lost units.
pub(super) fn lost(server: &mut Server, session: &mut Session, range: u16, _: &[&[u8]]) -> Result {
    in_each_shard(server, session, range, |shard, _| {
        shard.check_can_read()?;
        shard.host.site_mut().count_lost_stock();
        Ok(())
    })?;
    session.wait(
        server,
        server.shard(range)?,
        WaitFor::LostStock,
        COUNT_TIMEOUT,
    );
    Ok(Response::Written)
}

/// Moves the lost units to this site, or writes them off. It begins in no shard unless it can in all.
pub(super) fn reclaim(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    let discards = args.first().is_some_and(|arg| is(arg, "discard"));
    let keys = match &args[usize::from(discards)..] {
        [] => &[],
        [option, keys @ ..] if is(option, "keys") && !keys.is_empty() => keys,
        _ => return Err(USAGE.into()),
    };
    let options = ReclaimOptions {
        keys: keys.iter().map(|key| key.to_vec()).collect(),
        discards,
    };

    let refusal = |error: ReclaimError| error.to_string().into();
    in_each_shard(server, session, range, |shard, _| {
        shard.check_can_write()?;
        shard.host.site().check_reclaim().map_err(refusal)
    })?;
    in_each_shard(server, session, range, |shard, _| {
        shard
            .host
            .site_mut()
            .begin_reclaim(options.clone())
            .map_err(refusal)
    })?;

    // Each reclaim has its own timeout.
    let ended = WaitFor::Reclaimed(server.shards.ranges().into());
    session.wait(server, server.shard(range)?, ended, 0);
    Ok(Response::Written)
}
