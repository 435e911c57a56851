//! Keyspace events: those that each command raises, and the sites that publish them.

use std::collections::BTreeSet;

use quipu_crdt::{Text, wire};

use crate::testing::{call, frames_of, say, say_all, store_at};
use crate::{COMMANDS, CommandSpec, EventFilter, FORMAT, Mode, Reply, Store, flag};

/// The write commands that have no event of their own, in Redis too.
const SILENT: [&str; 7] = [
    "flushall",
    "flushdb",
    "swapdb",
    "xack",
    "quipu.once",
    "quipu.home",
    "quipu.consistency",
];

/// Returns a store with a key of each type, and all events enabled.
fn filled() -> Store {
    let mut store = store_at("paris", 1, 1_000_000_000_000);
    say_all(
        &mut store,
        "SET str 10; SET ttl v EX 100; SADD set a b; SADD other b c; HSET hash a 1 b 2; \
         HEXPIRE hash 100 FIELDS 1 b; RPUSH list 1 2; RPUSH one 1; ZADD zset 1 a 2 b; \
         GEOADD geo 13 52 a; PFADD hll a; QUIPU.STOCK ADD stock 5; XADD log 1-1 f v; \
         XADD log 2-1 f v; XGROUP CREATE log g 0; XREADGROUP GROUP g c COUNT 1 STREAMS log >",
    );

    let ada = crate::testing::id("ada", 1);
    let mut cart = quipu_crdt::CartState::<String>::new();
    cart.add(ada, "tea".into(), 1).unwrap();
    cart.checkout(ada).unwrap();
    call(
        &mut store,
        &[&b"QUIPU.STATE"[..], b"JOIN", b"cart", &wire::encode(&cart)],
    );

    store.events.set_filter(EventFilter {
        classes: "g$lshzxetn".into(),
        has_remote_writes: false,
    });
    store
}

/// Returns the lines of `events.txt`: a command, and its events.
fn cases() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("events.txt").lines();
    lines
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(|line| line.split_once(" ->").unwrap())
        .map(|(command, events)| (command, events.trim()))
}

#[test]
fn each_command_raises_its_events() {
    let Reply::Bulk(payload) = say(&mut filled(), "DUMP str") else {
        panic!("the key has no dump");
    };
    let state = wire::encode(&Text::default());

    for (line, expected) in cases() {
        let args = line.split(' ').map(|arg| match arg {
            "PAYLOAD" => &payload,
            "STATE" => &state,
            _ => arg.as_bytes(),
        });
        let mut store = filled();
        let reply = call(&mut store, &args.collect::<Vec<_>>());
        assert!(!matches!(reply, Reply::Error(_)), "{line}: {reply:?}");

        let events = store
            .events
            .take()
            .into_iter()
            .map(|event| match event.database {
                0 => format!("{} {}", event.name, event.key.escape_ascii()),
                number => format!("{} {}@{number}", event.name, event.key.escape_ascii()),
            });
        assert_eq!(events.collect::<Vec<_>>().join(", "), expected, "{line}");
    }
}

/// Fails for a new write command until its handler raises an event, and `events.txt` shows it.
#[test]
fn every_write_command_raises_an_event() {
    let name_of = |line: &str| {
        CommandSpec::find(&line.split(' ').collect::<Vec<_>>())
            .unwrap()
            .name
    };
    let raising = cases().filter(|(_, events)| !events.is_empty());
    let covered: BTreeSet<_> = raising
        .map(|(line, _)| name_of(line))
        .chain(SILENT)
        .collect();

    let writes = COMMANDS.iter().filter(|command| command.has(flag::WRITE));
    let missing: Vec<_> = writes
        .map(|command| command.name)
        .filter(|name| !covered.contains(name))
        .collect();
    assert_eq!(missing, [""; 0], "add them to events.txt");
}

/// Returns three members of a cluster with these classes of `notify-keyspace-events`. `*` includes remote writes. The
/// first is the home, and the prefix `strong:` has the mode `strong`.
fn sites(filters: [&str; 3]) -> [Store; 3] {
    let names = ["paris", "tokyo", "oslo"];
    let mut stores = names.map(|name| crate::testing::store(name, 1));
    for ((store, name), filter) in stores.iter_mut().zip(names).zip(filters) {
        store.upgrade_format(FORMAT);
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
