//! Commands about the server, its clients and its sites. Commands on keys are in the store.

mod acl;
mod client;
mod cluster;
mod command;
mod config;
mod connection;
mod function;
mod latency;
mod memory;
mod migration;
mod pubsub;
mod replay;
mod script;
mod settings;
pub(super) mod sites;
mod slow;
mod table;
mod tracking;
mod transaction;

use quipu_store::{Output, parse_integer as integer};

pub(crate) use config::set_all;
pub(crate) use table::{catalog, find, run, specs};
pub(crate) use transaction::{Queued, Transaction};

/// Writes a list of texts.
fn texts(out: &mut dyn Output, texts: &[&str]) {
    out.array(texts.len());
    for text in texts {
        out.bulk(text.as_bytes());
    }
}

/// Returns true if an argument is this keyword, in any case.
fn is(argument: &[u8], arg: &str) -> bool {
    argument.eq_ignore_ascii_case(arg.as_bytes())
}

/// Returns the error of a subcommand with too many arguments.
fn wrong_subcommand(command: &str, arg: &str) -> String {
    format!("ERR unknown subcommand or wrong number of arguments for '{arg}'. Try {command} HELP.")
}

fn count(number: usize) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

const SYNTAX: &str = "ERR syntax error";
const NOT_INTEGER: &str = "ERR value is not an integer or out of range";
