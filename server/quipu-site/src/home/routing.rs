//! Decides whether a command runs at every site or at a home.
//!
//! Modes and homes are two separate maps by key prefix, so either can change without the other. A request that was
//! sent stays with the home until it has a result, even if its key's mode changes. Otherwise it could run at both sites.

use std::fmt;

use quipu_store::{CommandSpec, Database, ELECTED, Mode, Store, flag, presets};

use crate::protocol::{Task, arg_slices};
use crate::replica::Replica;

/// The reason why a script cannot call a command at the site where it runs. It is displayed as the error reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WrongHome {
    /// A key has the home with this name.
    Key(String),
    /// A strong channel has the home with this name.
    Channel(String),
    /// The keys have different homes.
    Several,
}

impl fmt::Display for WrongHome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key(home) => write!(
                f,
                "CROSSSLOT {} decides about this key: pass it to the script in KEYS",
                display_name(home)
            ),
            Self::Channel(home) => write!(
                f,
                "ERR {} orders the messages of this channel: publish outside the script, or pass the channel as a key",
                display_name(home)
            ),
            Self::Several => f.write_str(SEVERAL),
        }
    }
}

impl std::error::Error for WrongHome {}

/// The site at which a command must run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Placement {
    /// Any site. The command needs no home, and runs at the site of its client.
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

impl Placement {
    /// Combines the placements of two commands that must run together, as in a transaction.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Everywhere, placement) | (placement, Self::Everywhere) => placement,
            (Self::Home { site, key }, Self::Home { site: other, .. }) if site == other => {
                Self::Home { site, key }
            }
            _ => Self::Several,
        }
    }
}

/// The error for commands that cannot run together.
pub const SEVERAL: &str = "CROSSSLOT these keys have different homes: QUIPU.HOME lists them";

/// Returns the name of a home for an error reply.
pub(super) fn display_name(home: &str) -> &str {
    if home == ELECTED {
        "the elected home"
    } else {
        home
    }
}

/// A command with its arguments, in a database.
#[derive(Clone, Copy)]
pub(crate) struct CommandCall<'a> {
    pub(crate) database: Database,
    pub(crate) command: &'a CommandSpec,
    pub(crate) arguments: &'a [&'a [u8]],
}

/// Returns where a command must run. With `reads_here`, ordinary reads stay at this site even if their keys are strong.
pub(crate) fn placement(store: &Store, call: CommandCall<'_>, reads_here: bool) -> Placement {
    let CommandCall {
        database,
        command,
        arguments,
    } = call;
    // The weakest mode in which the command runs at the home.
    let from = match command.needs_home(store, database, arguments) {
        // Moving a home needs the consent of the current one, in every mode.
        true if command.has(flag::CONFIGURES) => Mode::Local,
        // A transaction that must run once cannot be left to each site.
        true if command.begins_batch(arguments) => Mode::Local,
        true => Mode::Decisions,
        false if command.has(flag::CONFIGURES) || reads_here && !command.writes => {
            return Placement::Everywhere;
        }
        false => Mode::Strong,
    };

    match command.only_key(arguments) {
        Some(key) => placement_of_key(store, key, from),
        None if matches!(command.name, "flushall" | "flushdb" | "swapdb") => {
            placement_of_all_keys(store)
        }
        None => placement_of_keys(store, call, from),
    }
}

/// Records an interim decision if a call that is about to run in this store is a write that needs its home.
#[inline(never)]
pub(crate) fn record_if_decision(store: &mut Store, call: CommandCall<'_>) {
    let is_valid_write = call.command.writes && call.command.takes(call.arguments.len() + 1);
    if is_valid_write && placement(store, call, true) != Placement::Everywhere {
        store.homes.interim.record_decision();
    }
}

/// Does the same for a call of a script. Any write of a script is a decision, unless its keys are in the mode `local`.
pub(crate) fn record_if_decision_of_script(
    store: &mut Store,
    command: &CommandSpec,
    call: &[&[u8]],
) {
    let is_decided = |key: &&[u8]| store.homes.mode_of(key) >= Mode::Decisions;
    if command.writes && command.keys_of(call).iter().any(is_decided) {
        store.homes.interim.record_decision();
    }
}

/// Returns the placement of a command that changes all keys: the home of the first strong prefix. The presets that
/// every new cluster has count only if a strong key exists, so they alone do not make a flush need a home. Returns
/// [`Placement::Several`] if another home of strong keys is not linked.
#[cold]
fn placement_of_all_keys(store: &Store) -> Placement {
    let is_default = |prefix: &[u8]| {
        presets().any(|preset| preset.is_default && preset.prefix.as_bytes() == prefix)
    };

    let mut strong = store
        .homes
        .modes()
        .filter(|(_, mode)| *mode == Mode::Strong)
        .map(|(prefix, _)| prefix)
        .peekable();
    if strong.peek().is_none() {
        return Placement::Everywhere;
    }
    let mut chosen = strong.filter(|prefix| !is_default(prefix));
    let Some(key) = chosen.next().or_else(|| store.any_strong_key()) else {
        return Placement::Everywhere;
    };

    // A home that is cut off would keep deciding about keys that seem to be gone.
    let first = site_of(store, key);
    let is_absent = |prefix: &[u8]| {
        if store.homes.mode_of(prefix) != Mode::Strong {
            return false;
        }
        let home = site_of(store, prefix);
        home != first && home.is_some_and(|site| !store.is_present(site))
    };
    if chosen.any(is_absent)
        || store
            .homes
            .all()
            .iter()
            .any(|(prefix, _)| is_absent(prefix))
    {
        return Placement::Several;
    }
    placement_of_key(store, key, Mode::Strong)
}

/// Returns the combined placement of a call's keys, or that of the empty prefix if it has none.
fn placement_of_keys(store: &Store, call: CommandCall<'_>, from: Mode) -> Placement {
    let keys = call
        .command
        .keys_in(call.arguments)
        .map(|at| placement_of_key(store, call.arguments[at], from));
    keys.reduce(Placement::and)
        .unwrap_or_else(|| placement_of_key(store, b"", from))
}

/// Returns a key's placement for a command that runs at the home if the key's mode is `from` or stronger.
#[inline]
pub(crate) fn placement_of_key(store: &Store, key: &[u8], from: Mode) -> Placement {
    if store.homes.mode_of(key) < from {
        return Placement::Everywhere;
    }

    match site_of(store, key) {
        Some(site) => Placement::Home {
            site: site.to_owned(),
            key: key.to_vec(),
        },
        None => Placement::Everywhere,
    }
}

/// Returns the home that runs a task, or `None` if the task needs no home or this site is a read replica.
///
/// Only a blocking task can stop needing its home, when the mode changes.
pub(crate) fn home_of<'a>(task: &Task, store: &'a Store, replica: &Replica) -> Option<&'a str> {
    let needs_home = task
        .min_home_mode()
        .is_none_or(|from| store.homes.mode_of(&task.key) >= from);
    home_of_key(&task.key, store, replica).filter(|_| needs_home)
}

/// Returns true if each command of a task names keys, and all of these are strong.
pub(crate) fn has_only_strong_keys(task: &Task, store: &Store) -> bool {
    let is_strong = |key: &&[u8]| store.homes.mode_of(key) == Mode::Strong;
    let names_strong_keys = |args: &Vec<_>| {
        let keys = CommandSpec::find(args).map(|command| command.keys_of(&arg_slices(args)));
        keys.is_some_and(|keys| !keys.is_empty() && keys.iter().all(is_strong))
    };
    !task.commands.is_empty() && task.commands.iter().all(names_strong_keys)
}

/// Returns the home of a key in any mode, or `None` if it has none or this site is a read replica.
pub(super) fn home_of_key<'a>(key: &[u8], store: &'a Store, replica: &Replica) -> Option<&'a str> {
    site_of(store, key).filter(|_| !replica.is_read_replica())
}

fn site_of<'a>(store: &'a Store, key: &[u8]) -> Option<&'a str> {
    store
        .homes
        .home_of(key)
        .map(|(_, home)| home.site.as_str())
        .filter(|site| !site.is_empty())
}

/// Returns true if another site is the home of a task.
pub(super) fn is_elsewhere(task: &Task, store: &Store, replica: &Replica) -> bool {
    home_of(task, store, replica).is_some_and(|site| site != store.id().node.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Input;
    use crate::testing::TestSite;

    #[test]
    fn a_flush_needs_every_home_of_strong_keys() {
        let mut paris = TestSite::new("paris");
        paris.link_to("tokyo", 1);
        paris.store.set_mode(b"", Some(Mode::Strong));
        paris.store.set_home(b"jp:", "tokyo", false);
        assert_eq!(
            placement_of_all_keys(&paris.store),
            placement_of_key(&paris.store, b"", Mode::Strong)
        );

        paris.step(Input::Unlinked("tokyo".into()));
        assert_eq!(placement_of_all_keys(&paris.store), Placement::Several);

        paris.store.set_mode(b"jp:", Some(Mode::Decisions));
        assert_ne!(placement_of_all_keys(&paris.store), Placement::Several);
    }
}
