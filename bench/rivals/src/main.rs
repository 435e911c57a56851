//! Applies `quipu-laws` to public CRDT crates.
//!
//! Some of them have known bugs that their own property tests miss. `quipu-laws` must find each bug within a thousand
//! executions, and nothing in the types that are believed to be correct. The exit code is 0 if all results are as
//! expected.
//!
//! ```text
//! cargo run --manifest-path bench/rivals/Cargo.toml
//! ```

mod characters;
mod crdt_kit;
mod crdts;
mod texts;

use std::process::ExitCode;

use quipu_laws::{Bounds, Failure, Report, Settings, Subject, Weights, check, exhaust};

/// The expected and the actual result for one type.
struct Case {
    name: &'static str,
    expected: Expected,
    outcome: Result<Report, Failure>,
    /// The shortest failing execution of at most three operations, if the bug shows in one.
    search: Option<Failure>,
}

enum Expected {
    /// The type is believed to be correct.
    Clean,
    /// A description of the known bug.
    Bug(&'static str),
}

fn main() -> ExitCode {
    let cases = cases();
    for case in &cases {
        print_case(case);
    }

    let passed = cases.iter().filter(|case| is_as_expected(case)).count();
    println!("{passed} of {} as expected", cases.len());
    if passed == cases.len() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Runs the checks for every type, and returns their results.
fn cases() -> Vec<Case> {
    vec![
        check_correct::<crdts::Orswot<false>>("crdts 7.3.2 Orswot, operations", deliveries()),
        check_correct::<crdts::Orswot<true>>("crdts 7.3.2 Orswot, merge", pulls()),
        check_buggy::<crdts::Map<false>>(
            "crdts 7.3.2 Map<_, MVReg>, operations",
            "operations in causal order, and yet a removed value stays at some replicas",
            deliveries(),
        ),
        check_buggy::<crdts::Map<true>>(
            "crdts 7.3.2 Map<_, MVReg>, merge",
            "merging the same state twice changes it",
            pulls(),
        ),
        check_correct::<crdt_kit::Set<false>>("crdt-kit 0.5.1 ORSet, merge", pulls()),
        check_buggy::<crdt_kit::Set<true>>(
            "crdt-kit 0.5.1 ORSet, merge and compact_tombstones",
            "an element comes back after its removal was compacted",
            pulls(),
        ),
        check_buggy::<crdt_kit::Register>(
            "crdt-kit 0.5.1 MVRegister, delta",
            "a delta without news erases the value",
            deltas(),
        ),
        check_correct::<crdt_kit::Sequence<false>>("crdt-kit 0.5.1 Rga, merge", pulls()),
        check_buggy::<crdt_kit::Sequence<true>>(
            "crdt-kit 0.5.1 Rga, delta",
            "what arrives as a delta is in another order",
            deltas(),
        ),
        check_buggy::<texts::YOcto>(
            "y-octo 0.1.1 Text, updates",
            "replicas diverge, or panic",
            pulls(),
        ),
        check_correct::<texts::Abyo>(
            "abyo-crdt 0.4.0-alpha.1 Text, merge and operations",
            pulls_and_deliveries(),
        ),
    ]
}

/// Returns weights for local operations and partitions only. Each case adds the exchange that its type documents.
fn edits() -> Weights {
    Weights {
        edit: 8,
        pull: 0,
        deliver: 0,
        group: 0,
        news: 0,
        recode: 0,
        restart: 0,
        restore: 0,
        rewind: 0,
        copy: 0,
        partition: 1,
    }
}

/// Adds the delivery of single deltas or operations.
fn deliveries() -> Weights {
    Weights {
        deliver: 12,
        ..edits()
    }
}

/// Adds joins of whole states.
fn pulls() -> Weights {
    Weights { pull: 8, ..edits() }
}

/// Adds deltas that are computed from what the receiver lacks.
fn deltas() -> Weights {
    Weights { news: 8, ..edits() }
}

fn pulls_and_deliveries() -> Weights {
    Weights {
        pull: 4,
        deliver: 8,
        ..edits()
    }
}

/// Runs random executions of a type that is believed to be correct.
fn check_correct<S: Subject>(name: &'static str, weights: Weights) -> Case {
    let outcome = check::<S>(&Settings {
        weights,
        ..Settings::default()
    });
    Case {
        name,
        expected: Expected::Clean,
        outcome,
        search: None,
    }
}

/// Runs random executions and a small exhaustive search of a type with the known bug that `text` describes.
fn check_buggy<S: Subject>(name: &'static str, text: &'static str, weights: Weights) -> Case {
    let outcome = check::<S>(&Settings {
        weights,
        ..Settings::default()
    });
    Case {
        name,
        expected: Expected::Bug(text),
        outcome,
        search: exhaust::<S>(Bounds::new(3, 3)).err(),
    }
}

fn is_as_expected(case: &Case) -> bool {
    matches!(
        (&case.expected, &case.outcome),
        (Expected::Clean, Ok(_)) | (Expected::Bug(_), Err(_))
    )
}

fn print_case(case: &Case) {
    let verdict = if is_as_expected(case) {
        "as expected"
    } else {
        "NOT AS EXPECTED"
    };
    let known = match case.expected {
        Expected::Clean => "nothing",
        Expected::Bug(text) => text,
    };

    println!("== {}: {verdict}\n   known: {known}", case.name);
    match &case.outcome {
        Ok(report) => println!("   found: nothing; {report}"),
        Err(failure) => print_failure(failure),
    }

    if let Some(search) = &case.search {
        let steps = search.story.len();
        println!(
            "   the search over 3 operations found it after {} states ({steps} steps)",
            search.found_after
        );
    }
    println!();
}

fn print_failure(failure: &Failure) {
    let Failure {
        law,
        detail,
        story,
        found_after,
        steps_when_found,
        ..
    } = failure;
    println!("   found: by execution {found_after}, broken: {law}");
    println!("   {detail}");
    println!(
        "   the shortest way there ({} steps, from {steps_when_found}):",
        story.len()
    );
    for (number, line) in story.iter().enumerate() {
        println!("     {}. {line}", number + 1);
    }
}
