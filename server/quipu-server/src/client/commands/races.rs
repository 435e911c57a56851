//! `QUIPU.RACES`: concurrent writes whose replies cannot both come from one Redis.

use quipu_site::Site;

use super::{Response, Result, is, map};
use crate::client::session::Session;
use crate::server::Server;
use crate::status::races::listed;

/// Lists the races of this site's writes by kind and prefix. With `RESET`, it then forgets them.
pub(super) fn races(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let races = listed(&server.shards);
    match args {
        [] => {}
        [option] if is(option, "reset") => reset(server),
        _ => return Err("ERR syntax error: the only option of QUIPU.RACES is RESET".into()),
    }

    let now = server.now();
    let long_names = server.shards.long_names();
    Ok(Response::array(races.into_iter().map(|race| {
        map!(
            "prefix" => race.prefix,
            "kind" => race.kind.name(),
            "count" => race.count,
            "key" => race.key,
            "member" => race.member,
            "site" => long_names.spell_out(race.site.as_str()),
            "age-ms" => now.saturating_sub(race.time),
        )
    })))
}

pub(super) fn reset(server: &mut Server) {
    server.shards.sites_mut().for_each(Site::reset_races);
}
