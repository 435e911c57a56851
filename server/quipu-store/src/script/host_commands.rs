//! The server's commands that also run in scripts, or at a home. The server's command table has these same entries.

use super::{Caller, Script};
use crate::dispatch::flag::{
    ALLOW_SUBSCRIBED, BESIDE_FORWARDED, BESIDE_SCRIPTS, FAST, LOADING, MAY_REPLICATE, NEEDS_CLOCK,
    NEEDS_DATA, PUBSUB, STALE,
};
use crate::dispatch::key_spec::NOT_KEY;
use crate::dispatch::{ChannelArgs, CommandSpec as Spec};
use crate::protocol::{Args, ErrorReply, OK, Output, Result, Status, is, reply};
use crate::store::Store;

/// The entry of `PING`.
pub const PING: Spec = Spec::new(
    "ping",
    -1,
    FAST | ALLOW_SUBSCRIBED | NEEDS_DATA | BESIDE_SCRIPTS | BESIDE_FORWARDED,
)
.doc("[message]", "Tests the connection");

/// The entry of `ECHO`.
pub const ECHO: Spec = Spec::new(
    "echo",
    2,
    LOADING | STALE | FAST | BESIDE_SCRIPTS | BESIDE_FORWARDED,
)
.doc("message", "Repeats a message");

/// The entry of `SELECT`.
pub const SELECT: Spec = Spec::new("select", 2, LOADING | STALE | FAST | BESIDE_FORWARDED)
    .doc("database", "Chooses a database");

/// The entry of `TIME`.
pub const TIME: Spec =
    Spec::new("time", 1, LOADING | STALE | FAST | NEEDS_CLOCK).doc("", "Reads the clock");

/// The entry of `PUBLISH`, which a script leaves to its [caller](Caller::call_other).
pub const PUBLISH: Spec = Spec::new(
    "publish",
    3,
    PUBSUB | LOADING | STALE | FAST | MAY_REPLICATE,
)
.channels(ChannelArgs::First)
.doc("channel message", "Sends a message to all sites");

/// The entry of `SPUBLISH`. Its channel has a hash slot, as a key has.
pub const SPUBLISH: Spec = Spec::new(
    "spublish",
    3,
    PUBSUB | LOADING | STALE | FAST | MAY_REPLICATE,
)
.key(1, NOT_KEY)
.channels(ChannelArgs::First)
.doc("channel message", "Sends a message on a shard channel");

/// The entry of `FUNCTION`, which changes the libraries at the home.
pub const FUNCTION: Spec = Spec::container("function").doc("", "Function libraries");

/// The entry of `SCRIPT`. In the mode `strong`, it uses the script cache of the home.
pub const SCRIPT: Spec = Spec::container("script").doc("", "The script cache");

pub(super) const WRONG_NUMBER: &str = "ERR Wrong number of args calling Redis command from script";

type ScriptHandler = fn(&mut dyn Caller, Args<'_>, &mut dyn Output) -> Result;

/// The commands that scripts can call without the store's command table or the host.
pub(super) static IN_SCRIPTS: [(Spec, ScriptHandler); 4] = [
    (PING, ping),
    (ECHO, |_, args, out| reply(out, args[0])),
    (SELECT, select),
    (TIME, time),
];

/// Returns true for a valid call of `PING`, `ECHO` or `TIME`. [`run_stateless`] answers it at any site.
pub fn is_stateless(call: &[&[u8]]) -> bool {
    call.len() <= 2
        && [PING, ECHO, TIME]
            .iter()
            .any(|command| command.is_called_by(call) && command.takes(call.len()))
}

/// Executes a call that [is stateless](is_stateless).
pub fn run_stateless(caller: &mut dyn Caller, call: &[&[u8]], out: &mut dyn Output) {
    let handler = IN_SCRIPTS
        .iter()
        .find(|(command, _)| command.is_called_by(call));
    if let Some(Err(error)) = handler.map(|(_, answer)| answer(caller, &call[1..], out)) {
        out.error(error.as_str());
    }
}

/// Executes `SCRIPT LOAD`, `SCRIPT EXISTS` or `SCRIPT FLUSH`. The arguments begin with the subcommand.
pub fn run_script_command(store: &mut Store, args: &[&[u8]], out: &mut dyn Output) {
    match args {
        [name, text] if is(name, "load") => match Script::load(store, text) {
            Ok(hash) => out.bulk(&hash),
            Err(error) => out.error(error.as_str()),
        },
        [name, hashes @ ..] if is(name, "exists") => {
            out.array(hashes.len());
            for hash in hashes {
                out.integer(store.scripts.text(hash).is_some().into());
            }
        }
        [name, modes @ ..] if is(name, "flush") => {
            if modes.len() > 1
                || modes
                    .iter()
                    .any(|mode| !is(mode, "async") && !is(mode, "sync"))
            {
                return out.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
            }
            Script::forget_all(store);
            out.status("OK");
        }
        _ => out.error(ErrorReply::SYNTAX.as_str()),
    }
}

fn ping(_: &mut dyn Caller, args: Args<'_>, out: &mut dyn Output) -> Result {
    match args {
        [] => reply(out, Status("PONG")),
        [message] => reply(out, *message),
        _ => Err(ErrorReply::new(WRONG_NUMBER)),
    }
}

/// Executes `SELECT` in a script. It never changes the database, and fails for any but the client's own.
fn select(caller: &mut dyn Caller, args: Args<'_>, out: &mut dyn Output) -> Result {
    if args[0] != caller.database().to_string().as_bytes() {
        return Err(ErrorReply::new(
            "ERR a script cannot select another database than that of its client",
        ));
    }
    reply(out, OK)
}

fn time(caller: &mut dyn Caller, _: Args<'_>, out: &mut dyn Output) -> Result {
    let now = caller.store().now();
    let seconds = now / 1000;
    let micros = now % 1000 * 1000;
    reply(out, (seconds.to_string(), micros.to_string()))
}
