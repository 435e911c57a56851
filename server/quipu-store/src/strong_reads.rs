//! The reads of strong keys that a site can answer from its own store, once that has all committed decisions.
//!
//! Such a store has the same keys as the leader of an elected home, but another clock. A key that one site shows as
//! expired must not reappear at another, so only an entry in the log may find that a key has expired. That entry records
//! its time, and every later read waits for it.
//!
//! A command opts in with the flag [`PLAIN_READ`](crate::dispatch::flag::PLAIN_READ). Any other goes through the log.

use crate::causal::INTERVAL;
use crate::database::Database;
use crate::dispatch::CommandSpec;
use crate::keyspace::Content;
use crate::mode::Mode;
use crate::store::{Policy, Store};
use crate::types::{Fields, Kind, Stream};

/// Returns true if a [plain read](crate::dispatch::flag::PLAIN_READ) has the same reply here as at the leader.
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

#[cfg(test)]
mod tests {
    use crate::dispatch::flag::PLAIN_READ;
    use crate::dispatch::{COMMANDS, CommandSpec};
    use crate::testing::{pass, say, say_all, store_at};

    const NOW: u64 = 1_700_000_000_000;

    /// One key of each type that the templates name. Each has one element, so that even a sample is always the same.
    const KEYS: &str = "SET k v; INCR n; SADD s v; HSET h v 1; RPUSH l v; ZADD z 1 v; XADD x 1-1 v 1; PFADD p v; \
                        GEOADD g 1 1 v; HEXPIRE h 900 FIELDS 1 v";

    /// Returns a command line for each template of the draft's tests.
    fn calls() -> impl Iterator<Item = String> {
        let templates = include_str!("draft/tests/commands.txt").lines();
        templates.filter(|line| !line.starts_with('#')).map(|line| {
            let line = line.replace("$a", "k").replace("$i", "1");
            line.replace(['$', '?'], "").trim().to_owned()
        })
    }

    #[test]
    fn a_plain_read_has_one_reply_at_sites_with_different_clocks() {
        let mut paris = store_at("paris", 1, NOW);
        say_all(&mut paris, KEYS);
        for key in "k n s h l z x p g".split(' ') {
            say(&mut paris, &format!("EXPIRE {key} 900"));
        }
        let mut tokyo = store_at("tokyo", 1, NOW + 60_000);
        pass(&mut paris, &mut tokyo);
        assert_ne!(say(&mut paris, "TTL k"), say(&mut tokyo, "TTL k"));

        let mut untested: Vec<_> = COMMANDS.iter().filter(|it| it.has(PLAIN_READ)).collect();
        for line in calls() {
            let command = CommandSpec::find(&line.split(' ').collect::<Vec<_>>());
            if let Some(command) = command.filter(|it| it.has(PLAIN_READ)) {
                assert_eq!(say(&mut paris, &line), say(&mut tokyo, &line), "{line}");
                untested.retain(|other| other.id != command.id);
            }
        }
        let names: Vec<_> = untested.iter().map(|it| it.name).collect();
        assert!(names.is_empty(), "no template calls {names:?}");
    }

    #[test]
    fn a_plain_read_has_no_effect_and_declares_all_its_keys() {
        for command in COMMANDS.iter().filter(|it| it.has(PLAIN_READ)) {
            let has_effects = command.writes || command.is_script() || command.blocking.is_some();
            let declares_keys = command.is_portable() && !command.reads_by_pattern();
            assert!(!has_effects && declares_keys, "{}", command.name);
        }
    }
}
