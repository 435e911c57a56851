//! The starters and solutions of all exercises, through `quipu new` and `quipu check`. A *starter* is the program that
//! `quipu new` creates.
//!
//! The step `runtimes` of `cargo xtask` checks one task with few seeds, and the step `projects` checks all exercises.

use std::process::Command;
use std::{env, fs};

use quipu_lessons::grade::PROGRAM_RUNS;
use quipu_lessons::task::{Exercise, Language};

use super::quipu;
use crate::TempDir;

/// The evidence that a starter fails for the reason that its exercise teaches.
enum Reason {
    /// The verdict contains all of these.
    Phrases(&'static [&'static str]),
    /// This goal of a challenge is missed.
    MissedGoal(&'static str),
    /// This predicate holds for the wrong final reads of a counter and the correct sum.
    WrongReads(fn(&[i64], i64) -> bool),
}

fn expected_reason(exercise: Exercise) -> Reason {
    use Reason::{MissedGoal, Phrases, WrongReads};

    match exercise.id().as_str() {
        "lost-update" => WrongReads(|reads, sum| all_equal(reads) && reads[0] < sum),
        "stale-reads" | "official" => Phrases(&["Cause: Stale read"]),
        "compare-and-swap" | "4" => Phrases(&["Cause: Lost update", "overwrote"]),
        // This task loses no messages, so only overwriting can lose adds.
        "shared-integer" => WrongReads(|reads, sum| reads.iter().all(|read| *read < sum)),
        "maximum" => Phrases(&["the marked step", "the adds that can have reached it"]),
        "g-counter" => Phrases(&["is duplicated", "changes n1's value from 1 to 2"]),
        "implement" => Phrases(&["`counts` is not commutative"]),
        "laws" => Phrases(&[
            "`likes` is not idempotent",
            "`title` is not commutative",
            "`status` is not associative",
        ]),
        // The maximum undoes decrements.
        "pn-counter" => Phrases(&["changes n1's value from -2 to 0"]),
        // An update stops at the next of six nodes.
        "gossip" => WrongReads(|reads, _| reads.len() < 6 || !all_equal(reads)),
        "or-set" => Phrases(&["although it was removed"]),
        "mv-register" => Phrases(&["no later writer had read it"]),
        "text" => Phrases(&["shows 'a' twice"]),
        "cart" => Phrases(&["Result: the final read", "; expected"]),
        "locks" => Phrases(&["- `likes`:", "- `orders`:", "- `invoices`:"]),
        "local-reads" => Phrases(&["no later data reached it"]),
        "tick-only" => Phrases(&["Correct, but too slow"]),
        // Each node lacks the decrements of the others.
        "half-merged" => WrongReads(|reads, sum| reads.iter().all(|read| *read > sum)),
        "fixed-point" => Phrases(&["Cause: Rounding error"]),
        "1" => MissedGoal("each reply repeats the payload"),
        "2" => Phrases(&["does not contain the node's name"]),
        "3a" | "3b" | "3c" | "3d" | "3e" => MissedGoal("no acknowledged value is lost"),
        "5a" => MissedGoal("committed offsets are kept"),
        "5b" | "5c" => MissedGoal("no message is lost or reordered"),
        "6a" => MissedGoal("a missing key reads as null"),
        "6b" | "6c" => MissedGoal("writes reach all nodes"),
        id => panic!("no reason is listed for {id}"),
    }
}

fn all_equal(reads: &[i64]) -> bool {
    reads.iter().all(|read| *read == reads[0])
}

impl Reason {
    fn is_in(&self, verdict: &str) -> bool {
        match self {
            Self::Phrases(phrases) => phrases.iter().all(|phrase| verdict.contains(phrase)),
            Self::MissedGoal(goal) => verdict
                .lines()
                .any(|line| line.starts_with("missed ") && line.contains(goal)),
            Self::WrongReads(holds) => {
                wrong_reads(verdict).is_some_and(|(reads, sum)| holds(&reads, sum))
            }
        }
    }
}

/// Parses the reads and the correct sum from `final reads are wrong: n0 read 3, n1 read 3, but the sum should be 6.`
fn wrong_reads(verdict: &str) -> Option<(Vec<i64>, i64)> {
    let line = verdict.lines().find(|line| line.contains(" final read"))?;
    let (reads, sum) = line
        .split_once(" wrong: ")?
        .1
        .split_once(", but the sum should be ")?;
    let reads: Option<_> = reads
        .split(", ")
        .map(|read| read.rsplit(' ').next()?.parse().ok())
        .collect();
    Some((reads?, sum.trim_end_matches('.').parse().ok()?))
}

/// Checks that the starter fails for its expected reason, and that the solution passes. A task's solution runs with
/// `seeds` seeds. Of the challenges, only number 4 has its solution checked.
fn check_exercise(exercise: Exercise, language: Language, seeds: u64) -> Result<(), String> {
    let dir = TempDir::new();
    let created = quipu(
        &dir,
        &format!("new {} --lang {} p", exercise.id(), language.name()),
    );
    if created.code != Some(0) || !created.stdout.contains("\nMessages\n") {
        return Err(format!("no project: {created:?}"));
    }

    let start = quipu(&dir, "check p --no-shrink");
    if start.code != Some(1) || !expected_reason(exercise).is_in(&start.stdout) {
        return Err(format!(
            "the starter does not fail for its reason:\n{}{}",
            start.stdout, start.stderr
        ));
    }

    let (flags, result) = match exercise {
        Exercise::Task(_) if seeds < PROGRAM_RUNS => {
            (format!("--json --seeds {seeds}"), "unconfirmed")
        }
        Exercise::Task(_) => (format!("--json --seeds {seeds}"), "solved"),
        Exercise::Challenge(_) if exercise.id() == "4" => ("--json".to_owned(), "solved"),
        Exercise::Challenge(_) => return Ok(()),
    };

    let solution = quipu(&dir, "check p --solution").stdout;
    fs::write(dir.path("p").join(language.source_path()), solution).unwrap();
    let solved = quipu(&dir, &format!("check p {flags}"));
    // No compiler may warn about a solution.
    if solved.stdout.is_empty()
        || solved.json()["result"] != result
        || solved.stderr.contains("warning")
    {
        return Err(format!(
            "the solution does not pass:\n{}{}",
            solved.stdout, solved.stderr
        ));
    }
    Ok(())
}

/// Checks all exercises, or those in `QUIPU_PROJECTS`. The parts of a challenge share their starter, so the later parts
/// are checked only in Rust, which is the fastest.
#[expect(
    clippy::print_stdout,
    reason = "the step takes long, so it shows its progress"
)]
fn check_all_exercises(language: Language) {
    let seeds =
        env::var("QUIPU_PROJECT_SEEDS").map_or(PROGRAM_RUNS, |seeds| seeds.parse().unwrap());
    let chosen: Vec<_> = match env::var("QUIPU_PROJECTS") {
        Ok(names) => names
            .split(',')
            .map(|name| Exercise::find(name).expect(name))
            .collect(),
        Err(_) => Exercise::all().collect(),
    };

    let mut failed = Vec::new();
    let mut previous = None;
    for exercise in chosen {
        let is_later_part = previous
            .replace(exercise)
            .is_some_and(|one| exercise.continues(one));
        if is_later_part && language != Language::Rust {
            continue;
        }

        let outcome = check_exercise(exercise, language, seeds);
        println!(
            "{} in {language}: {}",
            exercise.label(),
            outcome.as_ref().err().map_or("ok", String::as_str)
        );
        if outcome.is_err() {
            failed.push(exercise.id());
        }
    }

    assert!(failed.is_empty(), "in {language}: {failed:?}");
}

#[test]
#[ignore = "run by the step runtimes"]
fn the_maelstrom_commands_of_a_readme_work_in_another_directory() {
    for language in Language::ALL {
        let (dir, elsewhere) = (TempDir::new(), TempDir::new());
        quipu(&dir, &format!("new 4 --lang {} it's", language.name()));
        let solution = quipu(&dir, "check it's --solution").stdout;
        fs::write(dir.path("it's").join(language.source_path()), solution).unwrap();

        let readme = dir.read("it's/README.md");
        let (_, section) = readme.split_once("## Under Maelstrom").unwrap();
        let (_, commands) = section.split_once("```sh\n").unwrap();
        let (commands, _) = commands.split_once("```").unwrap();
        let script = commands
            .replace("maelstrom test", r#""$QUIPU" test --seed 1 --quiet-time 1"#)
            .replace("--time-limit 20", "--time-limit 1");

        let output = Command::new("sh")
            .args(["-ec", &script])
            .env("QUIPU", env!("CARGO_BIN_EXE_quipu"))
            .env("CARGO_TARGET_DIR", elsewhere.path("target"))
            .current_dir(&elsewhere.0)
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(
            printed.contains("Everything looks good"),
            "{script}{output:?}"
        );
    }
}

#[test]
#[ignore = "run by the step runtimes"]
fn a_rust_project_is_never_checked_with_the_binary_of_another() {
    let dir = TempDir::new();
    quipu(&dir, "new lost-update --lang rust wrong");
    quipu(&dir, "new lost-update --lang rust right");
    fs::write(
        dir.path("right/src/main.rs"),
        quipu(&dir, "check right --solution").stdout,
    )
    .unwrap();

    // Both sources are older than the first build.
    let code = |name| quipu(&dir, &format!("check {name} --seeds 1 --no-shrink")).code;
    assert_eq!(
        ["right", "wrong", "right"].map(code),
        [Some(2), Some(1), Some(2)]
    );
}

#[test]
#[ignore = "run by the step runtimes"]
fn every_starter_fails_and_every_solution_passes_in_go() {
    check_all_exercises(Language::Go);
}

#[test]
#[ignore = "run by the step runtimes"]
fn every_starter_fails_and_every_solution_passes_in_rust() {
    check_all_exercises(Language::Rust);
}

#[test]
#[ignore = "run by the step runtimes"]
fn every_starter_fails_and_every_solution_passes_in_python() {
    check_all_exercises(Language::Python);
}

#[test]
#[ignore = "run by the step runtimes"]
fn every_starter_fails_and_every_solution_passes_in_js() {
    check_all_exercises(Language::JavaScript);
}
