//! A mark is a claim. Each known wrong program has the step that must carry it, or none if no step can be justified.
//! It also has the cause that its story must name.

use std::collections::BTreeMap;
use std::fs;
use std::ops::ControlFlow;
use std::sync::Arc;

use quipu_harness::history::{Challenge, Options, Workload};
use quipu_harness::model_check::{Faults, Limits, Spec};
use quipu_harness::world::stepped::Simulated;
use quipu_lessons::grade;
use quipu_lessons::task::{self, Language};
use quipu_node::nodes::{BuiltIn, Fence, Safeguard, Settings};

use super::algorithms::{Algorithm, replace};
use super::habits::Habit;
use super::quipu;
use crate::TempDir;

/// The name of a program, a part of the sentence that must be marked, and the beginning of its cause.
type Claim = (&'static str, &'static str, &'static str);

/// The claim of a story without a mark.
const NO_MARK: &str = "(no mark)";

/// The cause of a replica whose value is wrong after the marked step.
const WRONG_VALUE: &str = "the marked step";

/// The starters of `tick-only` and `local-reads` do not send an add. The others with a mark on a request go wrong in its handler.
const STARTERS: &[Claim] = &[
    (
        "lost-update",
        "n0 writes 1 to key sum in seq-kv, which replaces 2",
        "Lost update",
    ),
    (
        "stale-reads",
        "n1 reads key sum, and seq-kv answers that the key has no value yet, although",
        "Stale read",
    ),
    (
        "compare-and-swap",
        "n0 writes 1 to key sum in lin-kv, which replaces 2",
        "Lost update",
    ),
    ("maximum", "n1 sends n0: merge 2", WRONG_VALUE),
    ("g-counter", "is duplicated: added 1", WRONG_VALUE),
    ("implement", "asks n0 to add 1", WRONG_VALUE),
    ("laws", "n0 sends n1: merge", WRONG_VALUE),
    ("pn-counter", "n0 sends n1: merge", WRONG_VALUE),
    ("gossip", "n1 sends n2: merge", WRONG_VALUE),
    (
        "official",
        "from 1 to 1, and seq-kv accepts, although",
        "Stale read",
    ),
    ("or-set", "n1 sends n0: merge", WRONG_VALUE),
    ("mv-register", "n1 sends n0: merge", WRONG_VALUE),
    ("text", "is duplicated: edit", WRONG_VALUE),
    ("cart", "n1 sends n0: merge", WRONG_VALUE),
    (
        "locks",
        "to key sum in lin-kv, which replaces",
        "Lost update",
    ),
    ("local-reads", "asks n0 to add 1", "n1 never received"),
    (
        "shared-integer",
        "n0 sends n1: changed 2",
        "Total overwritten",
    ),
    ("tick-only", "to add", "Late update"),
    ("half-merged", "n1 sends n0: merge", WRONG_VALUE),
    ("fixed-point", "asks n0 to add", WRONG_VALUE),
];

/// The wrong algorithms of the matrix of verdicts, other than the starters of tasks.
const ALGORITHMS: &[Claim] = &[
    (
        "4: starter",
        "n0 writes 1 to key sum in seq-kv, which replaces 2",
        "Lost update",
    ),
    (
        "4: reply before the swap",
        "n0 tells c6 that the add is done",
        "Early reply",
    ),
    (
        "4: batch acknowledges too much",
        "n0 tells c9 that the add is done",
        "Early reply",
    ),
    (
        "4: start writes 0",
        "writes 0 to key sum in seq-kv, which replaces",
        "Lost update",
    ),
    (
        "4: start writes 0 if missing",
        "writes 0 to key sum in seq-kv, which replaces",
        "Lost update",
    ),
    (
        "4: 10 swaps at most",
        "n0 tells c6 that the add is done",
        "Refused swap",
    ),
    (
        "4: 40 swaps at most",
        "n0 tells c6 that the add is done",
        "Refused swap",
    ),
    (
        "4: rival's swap taken for its own",
        "n0 tells c6 that the add is done",
        "Refused swap",
    ),
    (
        "4: five reads without a fence",
        "n1 reads key sum, and seq-kv answers that the key has no value yet, although",
        "Stale read",
    ),
    (
        "4: read fails on a missing key",
        "n0 reads key sum, and seq-kv answers that the key has no value",
        "Missing key",
    ),
    (
        "4: swap of a read changes nothing",
        "and seq-kv accepts, although",
        "Stale read",
    ),
    (
        "g-counter: merge overwrites",
        "n1 sends n0: merge",
        WRONG_VALUE,
    ),
    (
        "pn-counter: merge overwrites",
        "n1 sends n0: merge",
        WRONG_VALUE,
    ),
    (
        "pn-counter: merge skips equal sums",
        "n1 sends n0: merge",
        WRONG_VALUE,
    ),
    (
        "or-set: merge restores what was removed",
        "n1 sends n0: merge",
        WRONG_VALUE,
    ),
    (
        "mv-register: merge restores what was removed",
        "n0 sends n1: merge",
        WRONG_VALUE,
    ),
    (
        "cart: merge restores what was removed",
        "n1 sends n0: merge",
        WRONG_VALUE,
    ),
    (
        "text: merge restores what was removed",
        "n0 sends n1: merge",
        WRONG_VALUE,
    ),
];

/// The names in `flawed_counter.py`.
const FLAWS: &[Claim] = &[
    (
        "dies with its lock",
        "from 0 to 1, and seq-kv creates",
        "Abandoned lock",
    ),
    ("exits", "asks n0 to add 1", "Exit"),
    (
        "never reads again",
        "because it finds 2 there (and ",
        "Endless retry",
    ),
    (
        "ignores a refusal",
        "from 0 to 1, but seq-kv refuses",
        "Unhandled error",
    ),
    (
        "raises in a task",
        "from 0 to 1, but seq-kv refuses",
        "Panic or exception",
    ),
    ("forgets to answer", NO_MARK, "Missing reply"),
    (
        "replies with a wrong type",
        "n1 answers c7: read 1",
        "Malformed reply",
    ),
    (
        "pauses and gives up",
        "n0 tells c6 that the add is done",
        "Refused swap",
    ),
    (
        "swaps twice",
        "from 1 to 2, and seq-kv accepts",
        "Doubled add",
    ),
    (
        "never clears its pending sum",
        "from 1 to 4, and seq-kv accepts",
        "Doubled add",
    ),
    (
        "reads its own last sum",
        "n1 tells c7 that the value is 0",
        "Wrong read",
    ),
    (
        "does not await its fence",
        "(this overtakes n1's earlier `write fence-n1",
        "Stale read",
    ),
];

/// The built-in nodes that the search refuses.
const BUILT_IN: &[Claim] = &[
    (
        "lossy",
        "n0 writes 1 to key counter in seq-kv, which replaces 2",
        "Lost update",
    ),
    (
        "cas",
        "n1 reads key counter, and seq-kv answers that the key has no value yet, although",
        "Stale read",
    ),
    (
        "keys",
        "n1 reads key total-n0, and seq-kv answers that the key has no value yet, although",
        "Stale read",
    ),
    ("gossip", "n1 tells c7 that the add is done", "Early reply"),
    (
        "full-state",
        "n0 tells c6 that the add is done",
        "Early reply",
    ),
    ("leader-lossy", "n1 sends n0: write 2", "Lost update"),
    (
        "cas --fence identity",
        "n1 reads key counter, and seq-kv answers that the key has no value yet, although",
        "Stale read",
    ),
    (
        "cas --fence fresh --blind-retry",
        "from 1 to 2, and seq-kv accepts",
        "Doubled add",
    ),
    (
        "lossy-kafka",
        "to key log-0 in lin-kv, which replaces",
        "Lost update",
    ),
    (
        "or-set --without context",
        "asks n0 to remove 7",
        "Ignored change",
    ),
    (
        "cart --without additions",
        "asks n1: add_item",
        "Concurrent changes",
    ),
];

/// Creates a directory with the project `p`, whose node is a counter of `flawed_counter.py`.
pub(super) fn flawed_counter(flaw: &str) -> TempDir {
    let dir = TempDir::new();
    quipu(&dir, "new 4 --lang python p");
    let source = include_str!("flawed_counter.py");
    let source = replace(source, "\"none\"", &format!("\"{flaw}\""));
    fs::write(dir.path("p/node.py"), source).unwrap();
    dir
}

/// The output of the check that refuses the project `p`.
fn refusal(dir: &TempDir) -> String {
    let outcome = quipu(dir, "check p");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    outcome.stdout
}

/// Asserts that the stories are those of the claims, and that each has exactly the claimed mark and cause.
#[track_caller]
fn assert_claims(claims: &[Claim], stories: impl IntoIterator<Item = (String, String)>) {
    let mut claims: BTreeMap<_, _> = claims
        .iter()
        .map(|(name, step, cause)| (*name, (*step, *cause)))
        .collect();
    let mut wrong = Vec::new();
    for (name, story) in stories {
        let marked: Vec<_> = story.lines().filter(|it| it.starts_with("> ")).collect();
        let claim = claims.remove(name.as_str());
        let mut lines = story.lines();
        let cause = lines.find_map(|it| it.strip_prefix("Cause: ").or(it.strip_prefix("Seen: ")));
        let has_mark = match (claim, &marked[..]) {
            (Some((NO_MARK, _)), []) => true,
            (Some((step, _)), [line]) => line.contains(step),
            _ => false,
        };
        let is_right = has_mark
            && claim.is_some_and(|(_, it)| cause.is_some_and(|cause| cause.starts_with(it)));
        // The length of a quiet time differs between tasks, and explains nothing.
        let has_one_wording = !story.contains("30.0 s") && !story.contains("180.0 s");
        if !is_right || !has_one_wording {
            wrong.push(format!("{name}: the claim is {claim:?}\n{story}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(claims.is_empty(), "no story for {claims:?}");
}

#[test]
#[ignore = "needs python3"]
fn each_starter_has_its_mark() {
    let story = |task: &task::Task| {
        let dir = TempDir::new();
        quipu(&dir, &format!("new {} --lang python p", task.id));
        (task.id.to_owned(), refusal(&dir))
    };
    assert_claims(STARTERS, task::all().iter().map(story));
}

#[test]
#[ignore = "run by the step challenges"]
fn each_wrong_algorithm_has_its_mark() {
    let mut algorithms = Algorithm::all();
    algorithms.retain(|it| it.language == Language::Python && !it.is_correct());
    algorithms.retain(|it| it.name != "starter" || task::find(it.exercise).is_none());

    let story = |algorithm: Algorithm| {
        let name = format!("{}: {}", algorithm.exercise, algorithm.name);
        (name, refusal(&algorithm.project(Habit::None)))
    };
    assert_claims(ALGORITHMS, algorithms.into_iter().map(story));
}

#[test]
#[ignore = "needs python3"]
fn a_correct_step_has_no_mark() {
    let story = |(flaw, ..): &Claim| ((*flaw).to_owned(), refusal(&flawed_counter(flaw)));
    assert_claims(FLAWS, FLAWS.iter().map(story));
}

/// The demands of challenge 4 on a counter, of Maelstrom on a log, and of the course's tasks on other types.
fn spec(workload: Workload) -> Spec {
    if workload == Workload::GCounter {
        return Spec::of_challenge(&Challenge::Counter.runs(1)[0]).unwrap();
    }

    let is_replicated = workload != Workload::Kafka;
    let options = Options {
        workload,
        node_count: 3,
        strict: is_replicated,
        ..Options::default()
    };
    let faults = Faults {
        loss: is_replicated,
        duplicates: is_replicated,
        reordering: is_replicated,
        ..Faults::default()
    };
    Spec::new(&options, faults).unwrap()
}

/// The story of a built-in node: its counterexample, or else its failure on a slow store.
fn built_in(name: &str, workload: Workload, change: impl Fn(&mut Settings)) -> String {
    let node: BuiltIn = name.split(' ').next().unwrap().parse().unwrap();
    let mut settings = Settings::default();
    change(&mut settings);

    let launcher = Simulated::new(Arc::new(move || node.build(&settings)));
    let watch = |_| ControlFlow::Continue(());
    let searched = grade::search(&launcher, name, &spec(workload), Limits::QUICK, &watch).unwrap();
    let found = searched.found.or(searched.slow_store);
    found.map_or_else(|| "it passes".into(), |it| it.failure.lines().join("\n"))
}

#[test]
#[ignore = "slow: many searches"]
fn each_wrong_built_in_node_has_its_mark() {
    let mut stories = Vec::new();
    let mut add = |name: &str, workload, change: &dyn Fn(&mut Settings)| {
        stories.push((name.to_owned(), built_in(name, workload, change)));
    };

    for name in [
        "lossy",
        "cas",
        "keys",
        "gossip",
        "full-state",
        "leader-lossy",
    ] {
        add(name, Workload::GCounter, &|_| {});
    }
    add("cas --fence identity", Workload::GCounter, &|it| {
        it.fence = Fence::Identity;
    });
    add(
        "cas --fence fresh --blind-retry",
        Workload::GCounter,
        &|it| {
            it.fence = Fence::Fresh;
            it.blind_retry = true;
        },
    );
    add("lossy-kafka", Workload::Kafka, &|_| {});
    for (workload, safeguard) in [
        (Workload::OrSet, Safeguard::Context),
        (Workload::Cart, Safeguard::Additions),
    ] {
        let name = format!("{workload} --without {safeguard}");
        add(&name, workload, &|it| it.without = Some(safeguard));
    }
    assert_claims(BUILT_IN, stories);
}
