//! The size law: with fixed replicas and keys, states and deltas are as large after 10,000 edits as after 1,000.
//!
//! `tests!` checks it for every type. An exception must really grow, and its type must document that it "keeps history".

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use quipu_crdt::text::Offset;
use quipu_crdt::wire::{self, Encoded};
use quipu_crdt::{
    Cart, CartState, DocumentState, Nested, OrMapState, PnCounterMap, ReplicaId, Text, Versioned,
    WindowedCounter,
};

use crate::kind::{Command, Kind, number};

const SEED: u64 = 1;

/// The words of the commands that free space, and could thereby hide the growth that other commands cause.
const REMOVALS: [&str; 6] = ["remove", "remove-item", "take", "clear", "reset", "purge"];

/// The expected size under a workload.
#[derive(Clone, Copy)]
enum Size {
    Flat,
    /// Grows, as this source file documents.
    History(&'static str),
}

/// The exceptions among the types of `tests!`.
fn expected(name: &str, has_removals: bool) -> Size {
    match (name, has_removals) {
        ("resettable_counter" | "map_of_counters" | "map_of_pairs", false) => {
            Size::History("counters/resettable_counter.rs")
        }
        _ => Size::Flat,
    }
}

/// Checks the law for random, partly concurrent commands of a type: with its removals, and without them.
pub(crate) fn check<T: Kind>(name: &str) {
    let check_with = |commands: &[Command], has_removals| {
        let mut rng = fastrand::Rng::with_seed(SEED);
        let label = format!("{name}, seed {SEED}, {commands:?}");
        assert_size(
            &label,
            expected(name, has_removals),
            4,
            |state: &mut T, id, _| {
                state.perform_expanded(id, commands[rng.usize(..commands.len())])
            },
        );
    };

    // A cart has separate limits for the receipts of `close` and `fulfil`, and 1,000 random edits do not reach both.
    // The cycles of `a_cart_keeps_only_the_history_of_its_lines` do.
    let mut commands = T::commands();
    for command in &mut commands {
        if command.0[0] == "close" {
            command.0[0] = "fulfil";
        }
    }

    let all = commands.clone();
    check_with(&all, true);

    commands.retain(|command| !command.0.iter().any(|word| REMOVALS.contains(word)));
    if commands != all {
        check_with(&commands, false);
    }
}

/// Checks the law for commands that repeat in this order, after those of `setup`. None may be refused.
fn check_cycle<T: Kind>(setup: &'static str, cycle: &'static str, size: Size) {
    let repeated = Command::all(cycle).into_iter().cycle();
    let mut commands = Command::all(setup).into_iter().chain(repeated);
    assert_size(cycle, size, 1, |state: &mut T, id, _| {
        Some(state.perform_expanded(id, commands.next()?).expect(cycle))
    });
}

/// Lets two replicas take turns to `edit`, and compares the sizes. They exchange their deltas after each `batch` of edits.
fn assert_size<T: Versioned + Encoded>(
    label: &str,
    size: Size,
    batch: usize,
    mut edit: impl FnMut(&mut T, ReplicaId, u64) -> Option<T>,
) {
    let ids: [ReplicaId; 2] = ["n0@1", "n1@1"].map(number);
    let mut states = [T::default(), T::default()];
    let mut in_flight = Vec::new();
    let [mut early, mut late] = [Samples::default(), Samples::default()];

    // Large states are slow to encode, and their growth is obvious.
    let interval = if matches!(size, Size::Flat) { 7 } else { 300 };

    // An odd period gives each command of a cycle to both replicas.
    let writers = [0, 1, 0, 1, 1].into_iter().cycle();
    for (turn, writer) in (0..10_000).zip(writers) {
        let Some(delta) = edit(&mut states[writer], ids[writer], turn) else {
            continue;
        };
        let peer = 1 - writer;
        match turn {
            700..1000 => early.add(interval, &states[writer], &delta, &states[peer]),
            9700.. => late.add(interval, &states[writer], &delta, &states[peer]),
            _ => {}
        }

        in_flight.push((peer, delta));
        if in_flight.len() == batch {
            for (receiver, delta) in in_flight.drain(..) {
                states[receiver].join(&delta);
            }
        }
    }

    // Larger numbers take a few more bytes. Growth with each edit would be tenfold.
    let (early, late) = (early.means(), late.means());
    let is_flat = (0..3).all(|at| late[at] <= early[at] * 3 / 2 + 8);
    let report =
        format!("{label}: state, delta and `since` take {early:?} bytes, and later {late:?}");
    match size {
        Size::Flat => assert!(is_flat, "{report}"),
        Size::History(file) => {
            assert!(!is_flat, "the exception is not needed: {report}");
            let source = fs::read_to_string(directory("src").join(file)).unwrap();
            assert!(
                source.contains("keeps history"),
                "undocumented in {file}: {report}"
            );
        }
    }
}

/// The encoded sizes of states, of deltas, and of the answers to a peer's version.
#[derive(Default)]
struct Samples([Vec<usize>; 3]);

impl Samples {
    /// Measures each delta, and the rest once in `interval` calls.
    fn add<T: Versioned + Encoded>(&mut self, interval: usize, state: &T, delta: &T, peer: &T) {
        let [states, deltas, answers] = &mut self.0;
        if deltas.len() % interval == 0 {
            states.push(wire::encode(state).len());
            answers.push(wire::encode(&state.since(&peer.version())).len());
        }
        deltas.push(wire::encode(delta).len());
    }

    fn means(self) -> [usize; 3] {
        assert!(self.0[1].len() >= 100, "most edits were refused");
        self.0
            .map(|sizes| sizes.iter().sum::<usize>() / sizes.len())
    }
}

fn directory(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

/// The contents of the files in a directory.
fn sources(name: &str) -> Vec<String> {
    let files = fs::read_dir(directory(name)).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    paths
        .filter(|path| path.is_file())
        .map(|path| fs::read_to_string(path).unwrap())
        .collect()
}

#[test]
fn no_type_is_missing() {
    let sources = sources("tests/laws");
    let lines = sources.iter().flat_map(|source| source.lines());
    let checked: Vec<&str> = lines
        .filter(|line| line.starts_with("tests!(") || line.starts_with("type "))
        .flat_map(|line| line.split(|letter: char| !letter.is_alphanumeric()))
        .collect();

    // Each data type has a line such as `[T] OrSet<T>;` there. The first two exceptions have no `wire`
    // encoding, and `Text` has a test below.
    let types: Vec<&str> = include_str!("../../src/constructors.rs")
        .lines()
        .filter_map(|line| {
            line.strip_prefix("    [")?
                .split_once("] ")?
                .1
                .split(['<', ';'])
                .next()
        })
        .filter(|name| !["CausalContext", "DotFun", "Text"].contains(name))
        .collect();

    assert!(types.len() >= 20, "{types:?}");
    for name in types {
        assert!(checked.contains(&name), "{name} needs a line with `tests!`");
    }
}

#[test]
#[ignore = "slow: many edits"]
fn a_cart_keeps_only_the_history_of_its_lines() {
    let check = check_cycle::<CartState<String>>;
    check("", "add 1 1, add 2 1", Size::History("cart/mod.rs"));
    check(
        "",
        "set 1 2, note 1 ada, set 1 3, decrement 1 1",
        Size::Flat,
    );
    check("", "add 1 1, add 2 1, checkout, cancel 0", Size::Flat);
    check(
        "",
        "add 1 1, checkout, cancel 0, add 1 1, checkout, fulfil 0",
        Size::Flat,
    );
}

#[test]
#[ignore = "slow: many edits"]
fn fulfilled_carts_stay_flat_inside_maps() {
    type Carts = OrMapState<u8, Cart<u8>>;
    assert_size("fulfil", Size::Flat, 1, |carts: &mut Carts, id, turn| {
        let delta = carts.modify(id, 1, |cart, writer| match turn % 4 {
            0 => cart.add(writer, 7, 1),
            1 => cart.set_quantity(writer, 7, 3),
            2 => cart.checkout(writer),
            _ => cart.fulfil(writer, &cart.shipments()[0]),
        });
        Some(delta.expect("each step follows the one before it"))
    });
}

#[test]
#[ignore = "slow: many edits"]
fn a_document_keeps_only_the_history_of_its_counters() {
    let check = check_cycle::<DocumentState>;
    let counters = "set a counter, set b counter";
    check(
        counters,
        "increment a 1, increment b 1",
        Size::History("document/mod.rs"),
    );

    for cycle in [
        "set b [1], set b [2], set-timed c 1 5, set-timed c 2 6",
        "insert a.3 7, move a.0 2, move a.2 1, remove-item a.0",
        r#"ensure d {"list":[1,2]}, insert d.list.2 7, ensure d.n 0, remove-item d.list.0"#,
        r#"ensure d {"x":0}, set d {"x":1,"y":2}, set d {"x":3,"y":4}, remove-item d"#,
    ] {
        check("set a [1,2,3]", cycle, Size::Flat);
    }
}

#[test]
#[ignore = "slow: many edits"]
fn a_text_keeps_history() {
    // Random positions, because a regular pattern would be compressed to almost nothing.
    let mut rng = fastrand::Rng::with_seed(SEED);
    let size = Size::History("text/mod.rs");
    assert_size("text", size, 1, |text: &mut Text, id, turn| {
        let at = if turn < 10 { 0 } else { rng.usize(..9) };
        if turn < 10 || turn % 2 == 0 {
            text.insert(id, Offset::Chars(at), "a").ok()
        } else {
            text.delete(id, Offset::Chars(at)..Offset::Chars(at + 1))
                .ok()
        }
    });
}

#[test]
#[ignore = "slow: many edits"]
fn a_window_stays_flat_as_time_passes() {
    type Events = WindowedCounter<10, 6, 2>;
    assert_size("window", Size::Flat, 4, |events: &mut Events, id, time| {
        Some(events.add(id, time, 1, time).ok()?.into_delta())
    });
}

#[test]
#[ignore = "slow: many edits"]
fn counts_by_key_stay_flat_inside_maps() {
    type Removable = OrMapState<u64, Nested<PnCounterMap<u64>>>;
    type GrowOnly = BTreeMap<u64, PnCounterMap<u64>>;

    assert_size(
        "Nested",
        Size::Flat,
        4,
        |users: &mut Removable, id, turn| {
            users
                .edit(id, turn % 2, |counts, id| counts.add(id, turn % 4, 1))
                .ok()
        },
    );
    assert_size(
        "BTreeMap",
        Size::Flat,
        4,
        |users: &mut GrowOnly, id, turn| {
            let delta = users
                .entry(turn % 2)
                .or_default()
                .add(id, turn % 4, 1)
                .ok()?;
            Some(BTreeMap::from([(turn % 2, delta)]))
        },
    );
}
