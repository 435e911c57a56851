//! `SCRIPT` and `FUNCTION`. The store has the script cache and the function libraries. Changes of the libraries run
//! at the home.

use quipu_store::Output;

use super::{OK, Response, Result, is, map};
use crate::client::fan_out::Routed;
use crate::client::session::Session;
use crate::server::Server;

/// Runs a subcommand of `SCRIPT` that uses the cache.
pub(super) fn cache(
    name: &str,
    server: &mut Server,
    session: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    server
        .site_mut(range)?
        .run_script_command(&[&[name.as_bytes()], args].concat(), session.out());
    Ok(Response::Written)
}

pub(super) fn kill<const IS_FUNCTION: bool>(
    server: &mut Server,
    _: &mut Session,
    _: &[&[u8]],
) -> Result {
    server.global.script.kill(IS_FUNCTION)?;
    OK
}

/// There is no debugger, so only `NO` is accepted.
pub(super) fn debug(_: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    match args[0] {
        mode if is(mode, "no") => OK,
        mode if is(mode, "yes") || is(mode, "sync") => {
            Err("ERR this server has no Lua debugger".into())
        }
        _ => Err("ERR Use SCRIPT DEBUG YES/SYNC/NO".into()),
    }
}

/// Runs a subcommand of `FUNCTION` that the store implements, at the home if it changes the libraries.
pub(super) fn function(
    name: &str,
    server: &mut Server,
    session: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    let call = [&[b"function", name.as_bytes()], args].concat();
    let change = super::find(&call).filter(|command| command.writes);
    if let Some(command) = change {
        server.shard(range)?.check_available(true, command.grows)?;
        let routed = Routed {
            range,
            command,
            args: &call,
        };
        if session.forward_without_keys(server, routed)? {
            return Ok(Response::Written);
        }
    }

    let (shard, global) = server.shard_mut(range)?;
    shard
        .host
        .site_mut()
        .run_function_command(&call[1..], session.out());
    if change.is_some() {
        session.record_write(shard, global);
    }
    Ok(Response::Written)
}

/// Shows the running function, and the numbers of libraries and functions.
pub(super) fn function_stats(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    _: &[&[u8]],
) -> Result {
    let stats = server.site(range)?.script_stats();
    session.out().map(2);
    session.out().bulk(b"running_script");
    if !server.global.script.show_function(session.out()) {
        session.out().null();
    }

    session.out().bulk(b"engines");
    Ok(
        map!("LUA" => map!("libraries_count" => stats.libraries, "functions_count" => stats.functions)),
    )
}
