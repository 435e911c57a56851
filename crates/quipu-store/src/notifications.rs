//! The keyspace events of commands. They follow from the command, and from its keys before and after.

use std::collections::BTreeSet;

use crate::command::CommandSpec;
use crate::database::Database;
use crate::protocol::{Args, Output, is};
use crate::store::{EXPIRED, Store, Ttl};

/// The state of a key before a command.
struct KeyState {
    name: Vec<u8>,
    /// The class and name of the event that the command causes.
    event: Option<(char, &'static str)>,
    changes: u64,
    was_there: bool,
    /// The numbers of entries and of consumers, if it is a stream.
    counts: (usize, usize),
}

/// Raises `expired` for the keys that have expired since the last call. Call it before they are removed.
pub fn raise_expired(store: &mut Store) {
    let now = store.now();
    let since = store.events.advance_expired(now);
    if store.events.includes(EXPIRED) {
        for name in store.keys.expired(since, now) {
            store.raise(EXPIRED, "expired", &name);
        }
    }
}

/// Executes a command that can write and is no script, and raises its events.
pub(crate) fn call_with_events(
    store: &mut Store,
    database: Database,
    command: &CommandSpec,
    args: Args<'_>,
    out: &mut dyn Output,
) {
    if command.check(args).is_err() {
        // The keys of an invalid call cannot be found.
        return command.call(store, database, args, out);
    }
    // The command can replace a key that has just expired.
    raise_expired(store);
    let keys = observe(store, database, command, args);
    command.call(store, database, args, out);
    let keeps_expiry = args.iter().skip(2).any(|arg| is(arg, "keepttl"));
    for key in keys {
        report(store, &key, keeps_expiry);
    }
}

/// Returns the state of the keys that a command may change, in the order of their events.
fn observe(
    store: &mut Store,
    database: Database,
    command: &CommandSpec,
    args: Args<'_>,
) -> Vec<KeyState> {
    let mut known = BTreeSet::new();
    let keys = command
        .keys_in(args)
        .map(|at| args[at])
        .filter(|key| known.insert(*key));
    let state = |(position, key)| {
        let name = database.name_of(key).into_owned();
        KeyState {
            event: command.event_of(args, position),
            changes: store.watches.watch(&name),
            was_there: store.has(&name),
            counts: store.stream_counts(&name),
            name,
        }
    };
    let mut states: Vec<_> = keys.enumerate().map(state).collect();
    if command.moves_element() {
        // Redis reports the destination first.
        states.reverse();
    }
    states
}

/// Raises the events of one key after a command. `keeps_expiry` is true for `SET` with `KEEPTTL`.
fn report(store: &mut Store, before: &KeyState, keeps_expiry: bool) {
    let KeyState {
        ref name,
        event,
        changes,
        was_there,
        counts,
    } = *before;
    let is_changed = store.watches.changes_of(name) != changes;
    store.watches.unwatch(name);
    if !is_changed {
        return;
    }
    let expiry = store.ttl(name);
    if !was_there && expiry != Ttl::Missing {
        store.raise('n', "new", name);
    }
    // A stored result that is empty only removes the key.
    let own = event.filter(|(_, event)| {
        expiry != Ttl::Missing || !event.ends_with("store") && *event != "set"
    });
    if let Some((class, event)) = own {
        store.raise(class, event, name);
    }
    let (entries, consumers) = store.stream_counts(name);
    if entries <= counts.0 && matches!(own, Some((_, "xadd"))) {
        store.raise('t', "xtrim", name);
    }
    if consumers > counts.1 && matches!(own, Some(('-', _))) {
        store.raise('t', "xgroup-createconsumer", name);
    }
    match (own, expiry) {
        (Some(('g', _)), _) => {}
        (_, Ttl::Missing) if was_there => store.raise('g', "del", name),
        (None, Ttl::Never) => store.raise('g', "persist", name),
        (None, Ttl::Until(_)) => store.raise('g', "expire", name),
        (Some((_, "set")), Ttl::Until(_)) if !keeps_expiry => store.raise('g', "expire", name),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{frames_of, say, say_all};
    use crate::{EventFilter, FORMAT, Mode, Store};

    /// Returns three members of a cluster with these classes of events. `*` includes remote writes.
    fn sites(filters: [&str; 3]) -> [Store; 3] {
        let names = ["paris", "tokyo", "oslo"];
        let mut stores = names.map(crate::testing::old_store);
        for ((store, name), filter) in stores.iter_mut().zip(names).zip(filters) {
            store.write_format(FORMAT);
            store.write_reserved(name.as_bytes(), b"there");
            let has_remote_writes = filter.contains('*');
            store.events.set_filter(EventFilter {
                classes: filter.replace('*', ""),
                has_remote_writes,
            });
            store.declare_event_filter();
        }
        stores[0].set_home(b"", "paris", false);
        stores[0].set_mode(b"strong:", Some(Mode::Strong));
        events(&mut stores);
        stores
    }

    /// Delivers all frames twice, and returns the events of each site.
    fn events(stores: &mut [Store; 3]) -> [String; 3] {
        let frames = stores.each_mut().map(frames_of);
        stores.each_mut().map(|store| {
            for frame in frames.iter().chain(&frames).flatten() {
                store.receive(&frame.bytes).unwrap();
            }
            let events = store.events.take().into_iter();
            events
                .map(|event| format!("{} {}", event.name, event.key.escape_ascii()))
                .collect::<Vec<_>>()
                .join(", ")
        })
    }

    #[test]
    fn a_forwarded_command_raises_its_events_at_the_home_and_at_its_client() {
        let mut stores = sites(["lg", "lg", "lg"]);
        say(&mut stores[0], "RPUSH jobs a");
        assert_eq!(events(&mut stores), ["rpush jobs", "", ""]);
        stores[0].events.set_client(Some("tokyo".into()));
        say(&mut stores[0], "LPOP jobs");
        assert_eq!(
            events(&mut stores),
            ["lpop jobs, del jobs", "lpop jobs, del jobs", ""]
        );
    }

    #[test]
    fn strong_keys_raise_events_everywhere_and_other_keys_where_remote_writes_are_included() {
        let mut stores = sites(["", "$", "$g*"]);
        say_all(
            &mut stores[0],
            "SET strong:k v; INCR n; RENAME n m; SADD s x",
        );
        let all = "set strong:k, incrby n, rename_from n, rename_to m";
        assert_eq!(events(&mut stores), ["", "set strong:k", all]);
    }

    #[test]
    fn events_that_no_other_site_needs_are_not_replicated() {
        let sizes = [["", "", ""], ["$", "$", "x*"], ["", "", "$*"]].map(|filters| {
            let mut stores = sites(filters);
            say(&mut stores[0], "SET k v");
            stores[0]
                .take_frames()
                .map(|frame| frame.last + 1 - frame.first)
                .sum::<u64>()
        });
        assert_eq!(sizes, [1, 1, 2]);
    }
}
