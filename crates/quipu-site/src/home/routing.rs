//! The place at which a command runs.

use quipu_store::{CommandSpec, Database, Store};

use crate::protocol::Task;
use crate::replica::Replica;

/// The place at which commands run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// Every site.
    Everywhere,
    /// The home of a key.
    Home {
        /// The name of the home.
        site: String,
        /// The key.
        key: Vec<u8>,
    },
    /// Several homes. The commands cannot run together.
    Several,
}

impl Place {
    /// Returns the place of two commands that run together.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Everywhere, place) | (place, Self::Everywhere) => place,
            (Self::Home { site, key }, Self::Home { site: other, .. }) if site == other => {
                Self::Home { site, key }
            }
            _ => Self::Several,
        }
    }
}

/// The error for commands that cannot run together.
pub const SEVERAL: &str = "CROSSSLOT these keys have different homes: QUIPU.HOME lists them";

/// A command with its arguments, in a database.
#[derive(Clone, Copy)]
pub(crate) struct CommandCall<'a> {
    pub(crate) database: Database,
    pub(crate) command: &'a CommandSpec,
    pub(crate) arguments: &'a [&'a [u8]],
}

/// Returns the place at which a command runs. With `reads_here`, reading commands run everywhere.
pub(crate) fn place(store: &Store, call: CommandCall<'_>, reads_here: bool) -> Place {
    let CommandCall { database, command, arguments } = call;
    let decides = command.needs_home(store, database, arguments);
    if !decides && !store.homes.has_prefixes() {
        return Place::Everywhere;
    }
    let place = |key| place_of(store, key, decides, command.writes || !reads_here);
    let keys = command.keys_in(arguments).map(|at| place(arguments[at]));
    keys.reduce(Place::and).unwrap_or_else(|| place(b""))
}

/// Returns a key's place. The global home counts if it `decides`, a prefix's also if `is_bound`.
pub(crate) fn place_of(store: &Store, key: &[u8], decides: bool, is_bound: bool) -> Place {
    match store.homes.home_of(key) {
        Some((prefix, home)) if !home.site.is_empty() && (decides || is_bound && !prefix.is_empty()) => {
            Place::Home { site: home.site.clone(), key: key.to_vec() }
        }
        _ => Place::Everywhere,
    }
}

pub(crate) fn home_of<'a>(task: &Task, store: &'a Store, replica: &Replica) -> Option<&'a str> {
    let (prefix, home) = store.homes.home_of(&task.key)?;
    let is_bound =
        !(home.site.is_empty() || prefix.is_empty() && task.waits_everywhere() || replica.only_reads());
    is_bound.then_some(home.site.as_str())
}

pub(super) fn is_elsewhere(task: &Task, store: &Store, replica: &Replica) -> bool {
    home_of(task, store, replica).is_some_and(|site| site != store.id().node.as_str())
}
