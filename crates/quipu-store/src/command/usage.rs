//! The ways to call Quipu's own commands, for errors and `HELP`. Manuals of Redis do not have them.

use crate::generic::homes::HOME_USAGE;
use crate::protocol::Usage;
use crate::types::counter::commands::once::INCRBY_USAGE;
use crate::types::counter::commands::sources::FROM_USAGE;
use crate::types::counter::commands::windows::WINDOW_USAGE;
use crate::types::stock::commands::STOCK_USAGE;

/// The arguments of each call. The host implements the commands about its sites.
const USAGE: &[(&str, &[&str])] = &[
    ("quipu.explain", &["key"]),
    ("quipu.fence", &["key"]),
    ("quipu.forget", &["site"]),
    ("quipu.from", FROM_USAGE.calls),
    ("quipu.home", HOME_USAGE.calls),
    ("quipu.incrby", INCRBY_USAGE.calls),
    ("quipu.read-after", &["token milliseconds"]),
    ("quipu.stock", STOCK_USAGE.calls),
    ("quipu.window", WINDOW_USAGE.calls),
];

/// Returns the ways to call a command. There are none for commands of Redis, and for those without arguments.
fn calls(name: &str) -> &'static [&'static str] {
    USAGE.iter().find(|(known, _)| *known == name).map_or(&[], |(_, calls)| calls)
}

/// Returns the error for a call with a wrong number of arguments. `name` is in lower case.
pub fn wrong_number(name: &str) -> String {
    Usage { name, calls: calls(name) }.failure().to_string()
}
