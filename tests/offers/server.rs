//! Lists the commands and settings of the server, by querying a running one.

use std::io;

use quipu_testkit::{Client, Site};

use crate::Lines;

/// Settings whose values depend on the machine and on this run.
const VARYING: [&str; 3] = ["dir", "maxclients", "port"];

/// The largest argument count that is listed for a command with a variable number of arguments.
const MAX_ARGS: i64 = 6;

/// Starts a server on a free port of this machine, and lists its commands and settings.
pub(crate) fn describe() -> io::Result<Lines> {
    let site = Site::start("paris", "");
    let mut client = site.client();

    let mut lines = Lines::new();
    for name in call(&mut client, "COMMAND LIST")? {
        let description = call(&mut client, &format!("COMMAND INFO {name}"))?;
        let arity: i64 = description[1].parse().map_err(io::Error::other)?;
        // A negative arity is a minimum.
        let max_args = if arity < 0 {
            MAX_ARGS.max(-arity)
        } else {
            arity
        };
        let typed = name.replace('|', " ").to_uppercase();
        lines.extend(
            (arity.abs()..=max_args).map(|args| format!("{typed}, number of words: {args}")),
        );
    }
    for setting in call(&mut client, "CONFIG GET *")?.chunks(2) {
        let value = if VARYING.contains(&&*setting[0]) {
            "varies"
        } else {
            &setting[1]
        };
        lines.insert(format!("CONFIG {}: {value}", setting[0]));
    }
    Ok(lines)
}

/// Sends a command, and returns the strings and numbers in its reply. An error reply becomes an `Err`.
fn call(client: &mut Client, line: &str) -> io::Result<Vec<String>> {
    let parts = client.try_request(line)?.flatten()?;
    let text = |bytes: &Vec<u8>| String::from_utf8_lossy(bytes).into_owned();
    Ok(parts.iter().map(text).collect())
}
