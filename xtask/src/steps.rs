//! The steps of `cargo xtask test`: their names, their order, their announcement and their timing.

use std::fmt::Write;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Instant;

use crate::checksums::Inputs;
use crate::command::{cargo, cores, run};
use crate::tools::Plan;
use crate::{
    binaries, browser, determinism, end_to_end, lessons, lint, packages, proofs, readme, releases, runtimes,
    soak, study, web,
};

/// The program that the step `build` makes.
pub(crate) const QUIPU: &str = "target/debug/quipu";

/// One check.
#[derive(Clone, Copy)]
pub(crate) struct Step {
    name: &'static str,
    what: &'static str,
    check: fn(&Path) -> Result<(), String>,
}

/// The step that runs beside those after it.
const TESTS: &str = "tests";

const fn step(name: &'static str, what: &'static str, check: fn(&Path) -> Result<(), String>) -> Step {
    Step { name, what, check }
}

/// The steps of every run. Those that mostly wait for real processes start early, beside the tests.
const ALWAYS: [Step; 14] = [
    step("tools", "List what the steps lack, ask on a terminal, and install it", tools),
    step("format", "cargo fmt --check", format),
    step("build", "Compile all tests and programs with Clippy; fail on any warning", binaries::build),
    step(
        TESTS,
        "Run the tests of the workspace, also the ignored ones, beside the next steps",
        binaries::run,
    ),
    step(
        "end-to-end",
        "Judge real processes: maelstrom-counter, examples/nodes, examples/views",
        end_to_end::check,
    ),
    step(
        "browser",
        "Test the JavaScript client in Node and Chromium; its states and examples if they have changed",
        browser::check_if_changed,
    ),
    step("lint", "ESLint, tsc, ruff and mypy", lint::check),
    step(
        "promises",
        "Compare public items, flags, settings and npm classes with each release",
        binaries::promises,
    ),
    step("features", "Clippy without features, and on the engine clients if they have changed", features),
    step("proofs", "Check every proof with Coq, if proofs/ has changed", proofs::check_if_changed),
    step("rates", "Measure the failure rates of the wrong counters, and compare with the reference", rates),
    step("course", "Run the course in the browser with Node, and compare it with the program", web::check),
    step(
        "determinism",
        "Run seeds twice in virtual time, and compare the files byte for byte",
        determinism::check,
    ),
    step("readme", "Run the README's first command, and the Rust programs of the docs", readme::check),
];

/// The additional steps of `--all`, for releases. Each takes minutes.
const RELEASE: [Step; 15] = [
    step(
        "lessons",
        "Run every lesson of `quipu learn`; check figures, claims, site and skeletons",
        lessons::check,
    ),
    step("runtimes", "Run a Go and a Rust program in virtual time; needs Go", runtimes::check),
    step(
        "examples",
        "Build the npm package, and run all tests of the client, changed or not",
        browser::check,
    ),
    step("study", "Compare docs/compare with the report of `quipu compare`", study::check),
    step("clippy", "Clippy on all targets with all features", clippy),
    step("docs", "cargo doc on all crates, with warnings denied; `promises` covers the public ones", docs),
    step("engines", "The tests of quipu-engines, with the clients of all engines", engines),
    step("packages", "Install quipu from its packages outside this directory, and try it", packages::check),
    step(
        "release",
        "Build the optimized program, and compare its runs with those of `determinism`",
        determinism::check_release,
    ),
    step(
        "install",
        "Install the last commit with `cargo install --git`, try it, and check its size",
        packages::check_git,
    ),
    step("upgrade", "Upgrade a cluster of the latest release, one site at a time and under load", upgrade),
    step(
        "soak",
        "Ten minutes of BullMQ and rate limiters on two sites, with flat memory, disk and CPU time",
        soak::check,
    ),
    step("laws", "1,000 random executions of each data type, and the long exhaustive searches", laws),
    step(
        "seeds",
        "30 times as many seeds of the built-in nodes, 1,000 of each fault class of the server",
        seeds,
    ),
    step("all-proofs", "Check every proof with Coq, changed or not", proofs::step),
];

/// The part of the help that lists the steps.
pub(crate) fn help() -> String {
    let table = |steps: &[Step]| {
        steps.iter().fold(String::new(), |text, step| format!("{text}  {:<16}{}\n", step.name, step.what))
    };
    format!(
        "Steps of `test`, in their order:\n{}\nAdditional steps of `test --all`:\n{}",
        table(&ALWAYS),
        table(&RELEASE)
    )
}

/// The steps selected by the words after `test`, in their fixed order. No word selects the steps of every run, `--all`
/// selects all steps.
pub(crate) fn select(words: &[&str]) -> Result<Vec<Step>, String> {
    let all = || ALWAYS.into_iter().chain(RELEASE);
    match words {
        [] => Ok(ALWAYS.to_vec()),
        ["--all"] => Ok(all().collect()),
        names => match names.iter().find(|name| all().all(|step| step.name != **name)) {
            Some(unknown) => Err(format!("unknown step `{unknown}` of `test`")),
            None => Ok(all().filter(|step| names.contains(&step.name)).collect()),
        },
    }
}

/// Runs the steps and stops at the first failure. Returns the last text to print, with the time of each step.
///
/// The step `tests` runs beside those after it. They need different programs, and often wait.
#[expect(clippy::disallowed_methods, reason = "chores run in real time, and say how long they took")]
pub(crate) fn run_all(root: &Path, steps: &[Step]) -> Result<String, String> {
    let begin = Instant::now();
    let (first, rest) =
        steps.split_at(steps.iter().position(|step| step.name == TESTS).unwrap_or(steps.len()));
    let (tests, beside) = rest.split_at(rest.len().min(1));
    let run = Run { root, table: Mutex::default(), failed: AtomicBool::new(false) };
    for step in first {
        run.check(step);
    }
    let next = AtomicUsize::new(0);
    let work = || {
        while let Some(step) = beside.get(next.fetch_add(1, Ordering::Relaxed)) {
            run.check(step);
        }
    };
    thread::scope(|scope| {
        scope.spawn(|| {
            for step in tests {
                run.check(step);
            }
            work();
        });
        for _ in 1..cores() / 4 {
            scope.spawn(work);
        }
        work();
    });
    let mut table = run.table.into_inner().unwrap_or_default();
    let time = begin.elapsed().as_secs_f64();
    if run.failed.into_inner() {
        Err(table)
    } else {
        let _ = write!(table, "PASSED: {} steps in {time:.1} s", steps.len());
        Ok(table)
    }
}

/// The state of a run: a table of the steps so far, and whether one of them has failed.
struct Run<'a> {
    root: &'a Path,
    table: Mutex<String>,
    failed: AtomicBool,
}

impl Run<'_> {
    /// Runs a step, unless one has failed.
    #[expect(clippy::disallowed_methods, reason = "chores run in real time, and say how long they took")]
    fn check(&self, step: &Step) {
        if self.failed.load(Ordering::Relaxed) {
            return;
        }
        println!("==> {}: {}", step.name, step.what);
        let begin = Instant::now();
        let outcome = (step.check)(self.root);
        let line = format!("{:>8.1} s  {}", begin.elapsed().as_secs_f64(), step.name);
        println!("<== {}", line.trim_start());
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        let _ = writeln!(table, "{line}");
        if let Err(message) = outcome {
            self.failed.store(true, Ordering::Relaxed);
            let _ = writeln!(table, "{message}\nFAILED: step `{}`; later steps did not run", step.name);
        }
    }
}

/// Provides everything that the steps of every run need.
fn tools(root: &Path) -> Result<(), String> {
    let mut downloads = lint::missing(root);
    downloads.extend(releases::missing(root, releases::OLDER_FORMAT));
    Plan::for_tests(root).with_programs(proofs::programs(root)).with_downloads(downloads).carry_out(root)?;
    releases::provide(root, releases::OLDER_FORMAT).map(drop)
}

fn format(root: &Path) -> Result<(), String> {
    run(cargo(root).args(["fmt", "--check"]))?;
    let others = ["bench/Cargo.toml", "npm/Cargo.toml", "web/bindgen/Cargo.toml"];
    others.iter().try_for_each(|other| run(cargo(root).args(["fmt", "--check", "--manifest-path", other])))
}

const DENY: [&str; 3] = ["--", "-D", "warnings"];

/// Lints the code that the step `build` does not compile.
///
/// The clients of the engines are a third of all dependencies, so their code is only checked after a change.
fn features(root: &Path) -> Result<(), String> {
    run(cargo(root).args(["clippy", "--quiet", "--package", "quipu-crdt"]).args(DENY))?;
    if engine_code(root)?.are_unchanged() {
        println!(
            "the engine clients are unchanged since the last check; `cargo xtask test clippy` checks them"
        );
        return Ok(());
    }
    clippy(root)
}

fn clippy(root: &Path) -> Result<(), String> {
    run(cargo(root).args(["clippy", "--workspace", "--all-targets", "--all-features"]).args(DENY))?;
    engine_code(root)?.remember()
}

/// The files with code that only the feature `engines` compiles.
fn engine_code(root: &Path) -> Result<Inputs, String> {
    let command_line = ["../quipu/src/commands/compare.rs", "../quipu/src/commands/compare/engines*"];
    let files = [&["*.rs", "Cargo.toml", "../quipu/tests/cli/engines.rs"][..], &command_line].concat();
    Inputs::listed(&root.join("crates/quipu-engines"), &files)
}

fn docs(root: &Path) -> Result<(), String> {
    run(cargo(root)
        .args(["doc", "--workspace", "--no-deps", "--all-features"])
        .env("RUSTDOCFLAGS", "-D warnings"))
}

fn engines(root: &Path) -> Result<(), String> {
    run(cargo(root).args(["test", "--package", "quipu-engines", "--all-features"]))
}

/// Builds the latest release, and upgrades a cluster of its sites.
fn upgrade(root: &Path) -> Result<(), String> {
    let previous = releases::provide(root, releases::LATEST)?;
    run(binaries::cargo_test(root).args(["--test", "serve", "upgrade::"]).env("QUIPU_PREVIOUS", previous))
}

/// Runs the long checks of the data types. Output is not captured, because the numbers of executions and states are
/// part of the result.
fn laws(root: &Path) -> Result<(), String> {
    let mut tests = cargo(root);
    tests.args(["test", "--release", "--package", "quipu-crdt", "--all-features"]);
    tests.args(["--test", "laws", "--test", "cases", "--", "--nocapture"]);
    run(tests.env("QUIPU_LAWS_SEARCH", "long").env("QUIPU_LAWS_EXECUTIONS", "1000"))
}

/// Runs the searches for failures of the built-in nodes, and of sites, for longer.
fn seeds(root: &Path) -> Result<(), String> {
    let mut nodes = cargo(root);
    nodes.args(["test", "--release", "--package", "quipu-harness", "--test", "integration"]);
    nodes.args(["--", "exploring::", "searching::"]);
    run(nodes.env("QUIPU_TIMES", "30").env("QUIPU_EXHAUSTIVE", "1"))?;
    let mut store = cargo(root);
    store.args(["test", "--release", "--package", "quipu-site", "--test", "faults"]);
    run(store.env("QUIPU_SEEDS", "1000"))
}

/// Builds the program that the tests start.
pub(crate) fn build_quipu(root: &Path) -> Result<(), String> {
    run(cargo(root).args(["build", "--package", "quipu", "--bin", "quipu"]))
}

/// Builds the optimized programs.
pub(crate) fn build_release(root: &Path) -> Result<(), String> {
    run(cargo(root).args(["build", "--release", "--package", "quipu", "--bins"]))
}

/// Measures the failure rates. The seeds are fixed, so the check fails only after a change, not by chance.
fn rates(root: &Path) -> Result<(), String> {
    run(Command::new(root.join(QUIPU)).args(["rates", "--seeds", "40"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(steps: &[Step]) -> Vec<&str> {
        steps.iter().map(|step| step.name).collect()
    }

    #[test]
    fn no_name_selects_the_steps_of_every_run_and_all_selects_the_rest_too() {
        assert_eq!(names(&select(&[]).unwrap()), names(&ALWAYS));
        assert_eq!(names(&select(&["--all"]).unwrap()), [names(&ALWAYS), names(&RELEASE)].concat());
    }

    #[test]
    fn named_steps_run_in_the_fixed_order_whatever_order_they_are_named_in() {
        let selected = select(&["docs", "format"]).unwrap();
        assert_eq!(names(&selected), ["format", "docs"]);
    }

    #[test]
    fn an_unknown_step_is_refused_by_name() {
        let refusal = select(&["format", "polish"]).err().unwrap();
        assert!(refusal.contains("`polish`"), "{refusal}");
    }

    #[test]
    fn the_first_failing_step_is_named_last_and_stops_the_rest() {
        const PASSES: Step = Step { name: "one", what: "", check: |_| Ok(()) };
        const FAILS: Step = Step { name: "two", what: "", check: |_| Err("because".to_owned()) };
        const NEVER: Step = Step { name: "three", what: "", check: |_| panic!("must not run") };
        let message = run_all(Path::new("."), &[PASSES, FAILS, NEVER]).unwrap_err();
        assert!(message.contains(" s  two\nbecause\nFAILED: step `two`"), "{message}");
    }
}
