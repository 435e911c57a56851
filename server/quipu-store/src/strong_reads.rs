//! The reads of strong keys that a site can answer from its own store, once that has all committed decisions.
//!
//! Such a store has the same keys as the leader of an elected home, but another clock. A key that one site shows as
//! expired must not reappear at another, so only an entry in the log may find that a key has expired. That entry records
//! its time, and every later read waits for it.

use crate::causal::INTERVAL;
use crate::command::CommandSpec;
use crate::database::Database;
use crate::keyspace::Content;
use crate::mode::Mode;
use crate::store::{Policy, Store};
use crate::types::{Fields, Kind, Stream};

/// Returns true if a command only reads the keys that it declares, and its reply names neither a clock nor a site.
pub fn is_plain_read(command: &CommandSpec) -> bool {
    let is_local = ["object|", "memory|"]
        .iter()
        .any(|prefix| command.name.starts_with(prefix));
    let has_effects = command.writes || command.is_script() || command.publishes();

    command.is_portable()
        && command.blocking.is_none()
        && !(has_effects || is_local || command.reads_by_pattern() || command.name.ends_with("ttl"))
}

/// Returns true if a [plain read](is_plain_read) has the same reply here as at the leader.
pub fn has_same_reply(
    store: &Store,
    database: Database,
    command: &CommandSpec,
    args: &[&[u8]],
) -> bool {
    // No entry that the store has applied has found a key to be expired at a later time.
    let horizon = store.now().max(store.history.times.latest() + INTERVAL);

    let is_same = |key: &[u8]| {
        match store.keys.content(&database.name_of(key)) {
            Some(content) if content.last_passed_expiry(horizon) != 0 => false,
            Some(content) if content.is_alive() => has_no_other_clock(content),
            // An eviction is a plain write, which the other sites may lack.
            _ => store.policy().0 == Policy::None,
        }
    };
    command.check(args).is_ok()
        && !command.needs_home(store, database, args)
        && command
            .keys_in(args)
            .all(|at| store.homes.mode_of(args[at]) == Mode::Strong && is_same(args[at]))
}

/// Returns true if no reply about some content depends on the clock, other than by the expiry of its key.
pub(crate) fn has_no_other_clock(content: Content<'_>) -> bool {
    if content.part().is_some_and(Fields::has_expiries) {
        return false;
    }

    match content.kind() {
        // Consumers have idle times.
        Some(Kind::Stream) => content
            .part()
            .is_some_and(|stream: &Stream| stream.count_consumers() == 0),
        Some(Kind::String | Kind::Hash | Kind::Set | Kind::SortedSet | Kind::List | Kind::Hll) => {
            true
        }
        _ => false,
    }
}
