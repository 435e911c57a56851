//! The ways to call Quipu's own commands, for errors and `HELP`. Manuals of Redis do not have them.

use crate::protocol::{Arguments, Failure, Output, Result, is};

/// The arguments of each call. The host implements the commands about its sites.
const USAGE: &[(&str, &[&str])] = &[
    ("quipu.explain", &["key"]),
    ("quipu.fence", &["key"]),
    ("quipu.forget", &["site"]),
    ("quipu.from", &["source [position [AFTER previous]]"]),
    ("quipu.home", &["[prefix site|NONE|REMOVE [FORCE]]"]),
    ("quipu.incrby", &["key n ID id"]),
    ("quipu.read-after", &["token milliseconds"]),
    ("quipu.stock", &["ADD key n", "TAKE key n [ID id]", "GIVE key n site", "SHOW key"]),
    ("quipu.window", &["ADD key n [AT ms] [LAST seconds]", "COUNT key [LAST seconds]"]),
];

/// Returns the ways to call a command. There are none for commands of Redis, and for those without arguments.
fn calls(name: &str) -> &'static [&'static str] {
    USAGE.iter().find(|(known, _)| *known == name).map_or(&[], |(_, calls)| calls)
}

/// Returns the error for a call with a wrong number of arguments. `name` is in lower case.
pub fn wrong_number(name: &str) -> String {
    let Some((last, others)) = calls(name).split_last() else {
        return format!("ERR wrong number of arguments for '{name}' command");
    };
    let others = if others.is_empty() { String::new() } else { others.join(", ") + " or " };
    format!("ERR {} is called with {others}{last}", name.to_ascii_uppercase())
}

/// Replies to `HELP` with the ways to call a command. Any other call is an error.
pub(crate) fn help(name: &str, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    let [arg] = arguments else { return Err(Failure::wrong_number(name)) };
    if !is(arg, "help") {
        return Err(Failure::wrong_number(name));
    }
    let title = format!("{} <subcommand> [<arg> ...]. Subcommands are:", name.to_ascii_uppercase());
    out.lines(&[&[&*title], calls(name)].concat());
    Ok(())
}
