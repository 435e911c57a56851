//! A verdict depends on the algorithm: not on the seed, the command, the language, or harmless background work.
//!
//! A *case* is one combination of these. The test runs a sample. With `QUIPU_EXHAUSTIVE=1`, it runs every algorithm
//! with every habit, in varying languages, commands and seeds. `QUIPU_CASES=or-set,Heartbeats` runs all cases whose names
//! contain each of the parts.

use std::collections::BTreeMap;
use std::env;

use quipu_lessons::task::Language;

use super::algorithms::{Algorithm, CHALLENGE};
use super::habits::Habit;
use super::quipu;

/// The cases of an ordinary run. Most are refusals, which cost far less than a pass.
const SAMPLE: [&str; 7] = [
    "4: reply before the swap / python / Polls / check p",
    "4: rival's swap taken for its own / python / Heartbeats / search --bin p --faults kill,loss",
    "4: five reads without a fence / python / Logs / challenge 4 --bin p --virtual --seed 3",
    "4: swap of a read changes nothing / js / None / challenge 4 --bin p",
    "pn-counter: solution / js / Heartbeats / check p",
    "pn-counter: merge skips equal sums / js / Heartbeats / check p",
    "or-set: starter / python / Heartbeats / search --bin p -w or-set",
];

struct Case {
    algorithm: Algorithm,
    habit: Habit,
    command: String,
}

impl Case {
    fn all() -> Vec<Self> {
        let mut all = Vec::new();
        for algorithm in Algorithm::all() {
            for habit in Habit::ALL
                .into_iter()
                .filter(|habit| algorithm.is_unaffected_by(*habit))
            {
                let case = |command| Self {
                    algorithm,
                    habit,
                    command,
                };
                all.extend(commands(algorithm, habit).into_iter().map(case));
            }
        }
        all
    }

    fn name(&self) -> String {
        let Algorithm {
            exercise,
            name,
            language,
            ..
        } = self.algorithm;
        format!(
            "{exercise}: {name} / {} / {:?} / {}",
            language.name(),
            self.habit,
            self.command
        )
    }

    /// Returns the command's output if its verdict is wrong.
    fn check(&self) -> Result<(), String> {
        let outcome = quipu(&self.algorithm.project(self.habit), &self.command);
        let is_right = match outcome.code {
            Some(0) => self.algorithm.is_correct(),
            // A program that does not build or that crashes has the same exit code, but no wrong result.
            Some(1) => !self.algorithm.is_correct() && outcome.stdout.contains("\nResult"),
            // A search that reaches a limit refuses nothing.
            Some(2) => self.algorithm.is_correct() && self.command.starts_with("search"),
            _ => false,
        };
        if is_right {
            return Ok(());
        }
        Err(format!(
            "exit code {:?}\n{}{}",
            outcome.code, outcome.stdout, outcome.stderr
        ))
    }
}

/// The commands for a program. Each command meets each habit in the scripting languages, and each language without one.
fn commands(algorithm: Algorithm, habit: Habit) -> Vec<String> {
    let mut commands = vec!["check p".to_owned()];
    if habit != Habit::None && matches!(algorithm.language, Language::Go | Language::Rust) {
        return commands;
    }

    if algorithm.exercise == CHALLENGE {
        commands.push("search --bin p --faults kill,loss".into());
        commands.push("challenge 4 --bin p".into());
        commands.extend([2, 3].map(|seed| format!("challenge 4 --bin p --virtual --seed {seed}")));
    } else {
        commands.push(format!("search --bin p -w {}", algorithm.exercise));
    }
    commands
}

/// Picks one language and command for each algorithm and habit. The choice is the same in every run.
fn one_per_algorithm_and_habit(mut cases: Vec<Case>) -> Vec<Case> {
    fastrand::Rng::with_seed(1).shuffle(&mut cases);
    let key = |case: &Case| (case.algorithm.exercise, case.algorithm.name, case.habit);
    let picked: BTreeMap<_, _> = cases.into_iter().map(|case| (key(&case), case)).collect();
    picked.into_values().collect()
}

#[test]
#[ignore = "run by the step runtimes"]
fn a_verdict_depends_only_on_the_algorithm() {
    let mut cases = Case::all();
    if let Ok(parts) = env::var("QUIPU_CASES") {
        cases.retain(|case| parts.split(',').all(|part| case.name().contains(part)));
        assert!(!cases.is_empty(), "no case matches `{parts}`");
    } else if env::var("QUIPU_EXHAUSTIVE").as_deref() == Ok("1") {
        cases = one_per_algorithm_and_habit(cases);
    } else {
        cases.retain(|case| SAMPLE.contains(&case.name().as_str()));
        assert_eq!(
            cases.len(),
            SAMPLE.len(),
            "the sample names an unknown case"
        );
    }

    let mut wrong = Vec::new();
    for case in cases {
        let failure = case.check().err();
        println!("{}: {}", case.name(), failure.as_deref().unwrap_or("ok"));
        wrong.extend(failure.map(|_| case.name()));
    }
    assert!(wrong.is_empty(), "wrong verdicts: {wrong:#?}");
}
