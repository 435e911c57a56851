//! A verdict depends on the algorithm: not on the seed, the command, the language, the launcher, or harmless background
//! work.
//!
//! A *case* is one combination of these. The test runs a sample. With `QUIPU_EXHAUSTIVE=1`, it runs every algorithm
//! with every habit, in varying languages, commands and seeds, and every language with every launcher.
//! `QUIPU_CASES=or-set,Heartbeats` runs all cases whose names contain each of the parts.

use std::collections::BTreeMap;
use std::env;

use quipu_lessons::task::Language;

use super::algorithms::{Algorithm, CHALLENGE};
use super::habits::Habit;
use super::launchers::{Launcher, SCRIPT, command_of};
use super::quipu;
use super::standalone::Standalone;
use crate::TempDir;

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

/// The cases that an ordinary run adds on Linux. Other systems test these programs in real time only.
const LINUX_SAMPLE: [&str; 4] = [
    "4: swap of a read changes nothing / go / None / Child / challenge 4 --bin run.sh",
    "4: five reads without a fence / ruby / Logs / challenge 4 --bin p/counter.rb",
    "4: fence / ruby / None / Shim / search --faults kill,loss --bin run.sh",
    "4: reply before the swap / java / Heartbeats / challenge 4 --bin java -- -jar p/counter.jar",
];

/// The commands for a counter that is no project. The program follows them.
const COUNTER_COMMANDS: [&str; 3] = [
    "search --faults kill,loss --bin",
    "challenge 4 --bin",
    "challenge 4 --virtual --seed 2 --bin",
];

struct Case {
    algorithm: Algorithm,
    /// The language, if it is not that of the algorithm's project.
    standalone: Option<Standalone>,
    habit: Habit,
    launcher: Option<Launcher>,
    command: String,
}

impl Case {
    fn all() -> Vec<Self> {
        let mut all = Vec::new();
        for algorithm in Algorithm::all() {
            all.extend(Self::of_program(algorithm, None));
        }

        for language in Standalone::ALL {
            for algorithm in Standalone::algorithms() {
                all.extend(Self::of_program(algorithm, Some(language)));
            }
        }
        all.retain(|case| cfg!(target_os = "linux") || !case.needs_linux());
        all
    }

    /// The cases of one algorithm in one language.
    fn of_program(algorithm: Algorithm, standalone: Option<Standalone>) -> Vec<Self> {
        let mut cases = Vec::new();
        let mut push = |habit, launcher, commands: Vec<String>| {
            cases.extend(commands.into_iter().map(|command| Self {
                algorithm,
                standalone,
                habit,
                launcher,
                command,
            }));
        };

        for habit in Habit::ALL {
            match standalone {
                _ if !algorithm.is_unaffected_by(habit) => {}
                Some(language) => push(habit, None, counter_commands(language.programs())),
                None => push(habit, None, commands(algorithm, habit)),
            }
        }
        if algorithm.exercise == CHALLENGE {
            for launcher in Launcher::ALL {
                push(Habit::None, Some(launcher), counter_commands(&[SCRIPT]));
            }
        }
        cases
    }

    const fn needs_linux(&self) -> bool {
        self.standalone.is_some() || self.launcher.is_some()
    }

    fn language(&self) -> &'static str {
        self.standalone
            .map_or(self.algorithm.language.name(), Standalone::name)
    }

    fn name(&self) -> String {
        let (exercise, name) = (self.algorithm.exercise, self.algorithm.title());
        let launcher = self.launcher.map(|launcher| format!(" / {launcher:?}"));
        format!(
            "{exercise}: {name} / {} / {:?}{} / {}",
            self.language(),
            self.habit,
            launcher.unwrap_or_default(),
            self.command
        )
    }

    fn project(&self) -> TempDir {
        let (dir, command) = match self.standalone {
            Some(language) => (
                language.project(self.algorithm, self.habit),
                language.command(),
            ),
            None => (
                self.algorithm.project(self.habit),
                command_of(self.algorithm.language),
            ),
        };
        if let Some(launcher) = self.launcher {
            launcher.add_to(&dir, command);
        }
        dir
    }

    /// Returns the command's output if its verdict is wrong.
    fn check(&self) -> Result<(), String> {
        let outcome = quipu(&self.project(), &self.command);
        let is_right = match outcome.code {
            Some(0) => self.algorithm.is_correct(),
            // A program that does not build or that crashes has the same exit code, but no wrong result.
            Some(1) => !self.algorithm.is_correct() && outcome.stdout.contains("\nResult"),
            // A search that reaches a limit refuses nothing.
            Some(2) => self.algorithm.is_correct() && self.command.starts_with("search"),
            _ => false,
        };
        // Real time alone may get the verdict right by luck.
        if is_right && !outcome.stderr.contains("in real time only") {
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

fn counter_commands(programs: &[&str]) -> Vec<String> {
    let with_program = |program| COUNTER_COMMANDS.map(|command| format!("{command} {program}"));
    programs.iter().flat_map(with_program).collect()
}

/// Picks one case for each algorithm and habit, and more for Ruby and Java. For each language and launcher, it picks a
/// correct and a wrong algorithm. The choice is the same in every run.
fn representatives(mut cases: Vec<Case>) -> Vec<Case> {
    fastrand::Rng::with_seed(1).shuffle(&mut cases);
    let key = |case: &Case| {
        let Algorithm { exercise, name, .. } = case.algorithm;
        match case.launcher {
            Some(launcher) => {
                let is_correct = case.algorithm.is_correct();
                format!("{launcher:?} {} {is_correct}", case.language())
            }
            None => format!("{exercise} {name} {:?} {:?}", case.habit, case.standalone),
        }
    };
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
        cases = representatives(cases);
    } else {
        let mut sample = SAMPLE.to_vec();
        if cfg!(target_os = "linux") {
            sample.extend(LINUX_SAMPLE);
        }
        cases.retain(|case| sample.contains(&case.name().as_str()));
        assert_eq!(
            cases.len(),
            sample.len(),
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
