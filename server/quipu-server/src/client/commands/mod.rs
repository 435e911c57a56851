//! Commands about the server, its clients and its sites. Commands on keys are in the store.
//!
//! `table.rs` has the specification of each command, and `response.rs` the values that handlers return. The other files
//! have the handlers, whose arguments begin after the name of the command or subcommand.

#![expect(clippy::unnecessary_wraps, reason = "all handlers have one signature")]

mod acl;
mod client;
mod cluster;
mod command;
mod config;
mod connection;
mod memory;
mod migration;
mod observe;
mod preflight;
mod pubsub;
mod races;
mod replay;
mod response;
mod script;
mod sentinel;
pub(super) mod sites;
mod stocks;
mod table;
mod tracking;
mod transaction;

use quipu_store::ErrorReply;

use response::{OK, array, map};
pub(super) use response::{Response, Result, respond};
pub(crate) use table::{catalog, find, find_by_name, run, specs};

const SYNTAX: &str = "ERR syntax error";

/// Returns true if an argument is this keyword, in any case.
fn is(arg: &[u8], keyword: &str) -> bool {
    arg.eq_ignore_ascii_case(keyword.as_bytes())
}

fn text(arg: &[u8]) -> String {
    String::from_utf8_lossy(arg).into_owned()
}

fn integer(arg: &[u8]) -> Result<i64> {
    Ok(quipu_store::parse_integer(arg).ok_or("ERR value is not an integer or out of range")?)
}

/// Parses a timeout in milliseconds.
pub(super) fn timeout(arg: &[u8]) -> Result<u64> {
    let millis = integer(arg).map_err(|_| "ERR timeout is not an integer or out of range")?;
    Ok(u64::try_from(millis).map_err(|_| "ERR timeout is negative")?)
}

/// Returns the error for a subcommand with too many arguments.
fn wrong_subcommand(command: &str, subcommand: &str) -> ErrorReply {
    format!("ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try {command} HELP.")
        .into()
}
