//! The steps of `cargo xtask test` and `cargo xtask check`: their names, their order and their tools.
//!
//! # Shared builds
//!
//! Compiling takes most of the time, so all steps that run Rust tests share `target/debug` and its dependencies.
//! `rustc-wrapper.sh` optimizes the libraries that simulations spend their time in, and keeps their debug assertions.
//! The steps `first-run`, `course` and `npm` have builds of their own, with exactly the settings that users get. The
//! programs of earlier releases are kept in `~/.cache/quipu/releases`.
//!
//! Cargo compiles a crate again if its features differ, and `--package` selects other features than `--workspace`. A
//! new step should therefore select its tests with `--workspace --test NAME`.

mod counting;
mod determinism;
mod end_to_end;
mod inputs;
mod lessons;
mod macos;
pub(crate) mod passed;
pub(crate) mod quick;
pub(crate) mod readme;
mod run;
mod runtimes;
pub(crate) mod rust_tests;
mod study;
mod views;

use std::fmt::Write;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail};

use crate::command::{cargo, run};
use crate::delegate::{check_interop, engines};
use crate::js::{npm, web};
use crate::release::{packages, previous};
use crate::style::{format, lint};
use crate::tools::toolchain::{MACOS, WASM};
use crate::tools::{
    self, CC, CHROMIUM, GIT, GO, NATS, NEXTEST, NGINX, NODE, NPM, PYTHON, PYTHON_CLIENTS, Tool,
};
use crate::tree::WORKSPACE;
use crate::verify::{museum, proofs};
use inputs::{ALL_FILES, CODE, Inputs, LIBRARY, PROOFS};
pub(crate) use run::{Mode, run as run_steps, tools_of};

/// The debug build of `quipu`, which the step `build` compiles.
pub(crate) const QUIPU: &str = "target/debug/quipu";

/// A named check, with the tools that it needs.
#[derive(Clone, Copy)]
pub(crate) struct Step {
    name: &'static str,
    description: &'static str,
    tools: &'static [Tool],
    inputs: Inputs,
    check: fn(&Path) -> Result<()>,
}

impl Step {
    /// Narrows the files on which the result depends.
    const fn reading(self, inputs: Inputs) -> Self {
        Self { inputs, ..self }
    }
}

/// A group of steps. Every test of the repository belongs to one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Suite {
    /// All tests of the workspace, optimized. It needs neither Git nor root, and installs nothing.
    Test,
    /// The rest of continuous integration: linters, proofs, other targets and earlier releases.
    Check,
    /// The steps that run only with `--all` or by name. Each takes minutes.
    Long,
}

impl Suite {
    const ALL: [Self; 3] = [Self::Test, Self::Check, Self::Long];

    fn steps(self) -> &'static [Step] {
        match self {
            Self::Test => TEST,
            Self::Check => CHECK,
            Self::Long => LONG,
        }
    }
}

const fn step(
    name: &'static str,
    description: &'static str,
    tools: &'static [Tool],
    check: fn(&Path) -> Result<()>,
) -> Step {
    Step {
        name,
        description,
        tools,
        inputs: ALL_FILES,
        check,
    }
}

const BUILD: Step = step(
    "build",
    "Compile all tests and programs",
    &[],
    rust_tests::build,
);
const TESTS: Step = step(
    "tests",
    "Run the tests of the workspace",
    &[],
    rust_tests::check,
);
const DOCTESTS: Step = step(
    "doctests",
    "Run the examples in the documentation",
    &[],
    rust_tests::check_doctests,
);

/// The steps that `test slow` runs in place of those with the same names.
const SLOW: [Step; 2] = [
    Step {
        description: "Run the tests that `cargo test` leaves out",
        tools: &[NEXTEST],
        check: rust_tests::check_slow,
        ..TESTS
    },
    Step {
        description: "Run the examples that `cargo test` leaves out",
        check: rust_tests::check_testkit_doctests,
        ..DOCTESTS
    },
];

const REDIS_CLI: Tool = Tool::Debian("redis-cli", "redis-tools");
const NPM_MODULES: Tool = Tool::NodeModules("npm");
const WEB_MODULES: Tool = Tool::NodeModules("web");
const COURSE_TOOLS: &[Tool] = &[
    NODE,
    NPM,
    CHROMIUM,
    Tool::Debian("chromedriver", "chromium-driver"),
    Tool::Debian("firefox", "firefox-esr"),
    Tool::Conda("geckodriver"),
    GO,
    PYTHON,
    REDIS_CLI,
    WEB_MODULES,
    Tool::RustTarget(WASM),
];
const BUNDLER_TOOLS: &[Tool] = &[
    NODE,
    NPM,
    CHROMIUM,
    REDIS_CLI,
    NPM_MODULES,
    Tool::RustTarget(WASM),
];

#[rustfmt::skip]
const TEST: &[Step] = &[
    BUILD,
    TESTS,
    step("end-to-end", "Test real processes: maelstrom-counter and examples/nodes",
        &[CC, NODE, PYTHON], end_to_end::check),
    step("views", "Count the events of examples/views while its consumers are killed",
        &[NATS, PYTHON, PYTHON_CLIENTS], views::check),
    step("counting", "Run the manual's counting recipes against exact models, under faults",
        &[NATS, PYTHON, PYTHON_CLIENTS, Tool::Debian("openssl", "openssl")], counting::check),
    DOCTESTS,
    step("rates", "Compare the failure rates of the wrong counters with the reference", &[], rates),
    step("page", "Compare the committed page of the course with its sources and the program",
        &[NODE], web::check_committed),
    step("determinism", "Run seeds twice in virtual time, and compare the files", &[], determinism::check),
    step("readme", "Run the README's challenge, and the Rust programs of the docs", &[], readme::check),
];

/// Steps run in parallel. The longest ones come early, so that all threads finish at about the same time.
///
/// `clippy` and `upgrade` lock the main target directory, for which `promises` and `runtimes` would wait.
#[rustfmt::skip]
const CHECK: &[Step] = &[
    step("format", "rustfmt, and gofmt on the course", &[GO], format::check),
    step("workflows", "actionlint on .github/workflows", &[Tool::Conda("actionlint")], workflows),
    step("clippy", "Clippy on all targets, with all features and with none", &[], clippy),
    step("course", "Build the course, and test it in Node, Chromium and Firefox", COURSE_TOOLS, web::check),
    step("npm", "Build the npm package, and test it in Node and Chromium",
        &[NODE, NPM, CHROMIUM, NATS, NGINX, REDIS_CLI, NPM_MODULES, Tool::RustTarget(WASM)], npm::check),
    step("upgrade", "Upgrade clusters of the latest release, one site at a time and under load",
        &[GIT, NATS], previous::check_upgrades).reading(CODE),
    step("macos", "Compile the workspace and its tests for macOS",
        &[PYTHON, macos::ZIG, Tool::RustTarget(MACOS)], macos::check),
    step("proofs", "Check the proofs with Coq, unless these are released or have passed here before",
        &[], unreleased_proofs),
    step("first-run", "Run the README's first command, which builds without the server",
        &[], readme::check_first_run),
    step("promises", "Compare public items, flags, settings and npm classes with each release", &[], compatibility),
    step("lint", "ESLint, tsc, ruff and mypy", lint::TOOLS, lint::check),
    step("runtimes", "Run Go and Rust in virtual time, and a task of the course in four languages",
        &[GO, NODE, PYTHON], runtimes::check),
    step("deny", "cargo-deny on the licences and sources of dependencies", &[Tool::Conda("cargo-deny")], deny),
];

#[rustfmt::skip]
const LONG: &[Step] = &[
    step("release", "Build the optimized program, and compare its runs with those of `determinism`",
        &[], determinism::check_release).reading(CODE),
    step("lessons", "Run every lesson of `quipu learn`; check numbers, claims and site", &[], lessons::check),
    step("projects", "`quipu check` on the starter and the solution of each exercise, in four languages",
        &[GO, NODE, PYTHON], projects).reading(CODE),
    step("full-course", "All tests of the course: every program in every task", COURSE_TOOLS, web::check_all)
        .reading(CODE),
    step("bundlers", "Install the npm package in a fresh project of each bundler", BUNDLER_TOOLS,
        npm::check_bundlers),
    step("study", "Compare crates/quipu-study/report with the report of `quipu compare`", &[], study::check),
    step("docs", "cargo doc on all crates, with warnings denied", &[], docs),
    step("benchmarks", "Compile the benchmarks beside other libraries", &[], benchmarks).reading(CODE),
    step("engines", "Test quipu-engines, also on PostgreSQL, Redis, etcd and NATS", &[], engines::check_all),
    step("packages", "Install quipu from its packages outside this directory, and try it", &[], packages::check),
    step("install", "Install the last commit with `cargo install --git`, and try it", &[GIT], packages::check_git),
    step("clients", "Race popular Redis packages at two sites, and at three with an elected home",
        &[], |root| with_both_homes(root, "clients")).reading(CODE),
    step("jobs", "Run their job queues while sites are killed", &[], |root| with_both_homes(root, "jobs"))
        .reading(CODE),
    step("sentinel", "Kill the home under their Sentinel clients", &[], |root| check_interop(root, &["sentinel"]))
        .reading(CODE),
    step("failover", "Run `quipu test` against an elected home under faults",
        &[], |root| check_interop(root, &["failover"])).reading(CODE),
    step("old-upgrades", "Upgrade clusters of the releases before the latest one",
        &[GIT, NATS], previous::check_old_upgrades).reading(CODE),
    step("pairs", "Run every pair of the server's features through each operation",
        &[NATS, Tool::Debian("openssl", "openssl")], pairs).reading(CODE),
    step("soak", "Ten minutes of BullMQ and rate limiters, with flat memory, disk and CPU time",
        &[], |root| check_interop(root, &["soak"])).reading(CODE),
    step("laws", "1,000 random executions of each data type, and the long exhaustive searches", &[], laws)
        .reading(LIBRARY),
    step("seeds", "30 times as many seeds of the nodes, 1,000 of each fault class of the server", &[], seeds)
        .reading(CODE),
    step("ageing", "Restart a simulated cluster 10,000 times, and a real one 200 times", &[], ageing).reading(CODE),
    step("museum", "Check that a test finds each known bug", &[GIT, NATS], |root| print(museum::check(root, &[])))
        .reading(CODE),
    step("all-proofs", "Check the proofs with Coq, changed or not", &[proofs::COQ], |root| print(proofs::check(root)))
        .reading(PROOFS),
];

/// The part of the help that lists the steps.
pub(crate) fn help() -> String {
    let mut text = String::new();
    for (suite, title) in
        Suite::ALL
            .into_iter()
            .zip(["`test`", "`check`", "`test --all`, after both"])
    {
        let _ = writeln!(text, "Steps of {title}:");
        for step in suite.steps() {
            let _ = writeln!(text, "  {:<16}{}", step.name, step.description);
        }
        text.push('\n');
    }
    text
}

/// Selects the steps that `args` name, all steps for `--all`, or those of `default` if `args` is empty. `slow` selects
/// the test suite without the tests of plain `cargo test`.
///
/// The step `build` is always selected, because most steps run what it has compiled.
pub(crate) fn select(default: Suite, args: &[&str]) -> Result<Vec<(Suite, Step)>> {
    let in_suite = |suite: Suite| suite.steps().iter().map(move |step| (suite, *step));
    let mut steps: Vec<_> = Suite::ALL.into_iter().flat_map(in_suite).collect();

    if args == ["--all"] {
        return Ok(steps);
    }
    if args == ["slow"] {
        let narrowed = |step: &Step| {
            *SLOW
                .iter()
                .find(|slow| slow.name == step.name)
                .unwrap_or(step)
        };
        return Ok(TEST
            .iter()
            .map(|step| (Suite::Test, narrowed(step)))
            .collect());
    }
    if let Some(unknown) = args
        .iter()
        .find(|name| steps.iter().all(|(_, step)| step.name != **name))
    {
        bail!("unknown step `{unknown}`");
    }

    steps.retain(|(suite, step)| {
        let is_selected = if args.is_empty() {
            *suite == default
        } else {
            args.contains(&step.name)
        };
        is_selected || step.name == BUILD.name
    });
    Ok(steps)
}

/// `cargo xtask prebuild`: compiles for the other targets of `check`. These builds have their own directories, so they
/// can run beside the tests.
pub(crate) fn prebuild(root: &Path) -> Result<String> {
    web::prebuild(root)?;
    macos::check(root)?;
    Ok("the builds for WebAssembly and macOS are cached".to_owned())
}

fn workflows(root: &Path) -> Result<()> {
    // Without file names, actionlint needs a Git repository.
    run(tools::command(root, "actionlint")?.args(crate::tree::files(root, ".github/workflows")?))
}

fn clippy(root: &Path) -> Result<()> {
    let selections: [&[&str]; 3] = [
        &[&WORKSPACE[..], &["--all-targets", "--all-features"]].concat(),
        &["--package=quipu", "--all-targets", "--no-default-features"],
        &["--package=quipu-crdt"],
    ];
    for selection in selections {
        // The main target directory has the build scripts and macros already.
        run(cargo(root)
            .args(["clippy", "--quiet", "--locked"])
            .args(selection)
            .args(["--", "-D", "warnings"]))?;
    }
    Ok(())
}

/// Step `proofs`: checks the proofs, unless they and their checker are those of the latest release.
fn unreleased_proofs(root: &Path) -> Result<()> {
    let paths = ["proofs", ":(exclude)proofs/*.md", "xtask/src/verify/proofs"];
    if previous::is_as_released(root, &paths) {
        println!(
            "the proofs are those of the latest release; `cargo xtask proofs` checks them again"
        );
        return Ok(());
    }

    tools::ensure(root, &[proofs::COQ])?;
    proofs::check_if_changed(root)
}

/// Checks the dependencies of what is shipped: the crates and the npm package.
fn deny(root: &Path) -> Result<()> {
    for manifest in ["Cargo.toml", "npm/Cargo.toml"] {
        let mut deny = tools::command(root, "cargo-deny")?;
        deny.args([
            "--locked",
            "--all-features",
            "--manifest-path",
            manifest,
            "check",
            "--config",
            "deny.toml",
        ]);
        deny.args([
            "--allow=license-not-encountered",
            "--allow=license-exception-not-encountered",
        ]);
        run(deny.args(["licenses", "sources"]))?;
    }
    Ok(())
}

/// Step `promises`: compares the current API with that of each release.
fn compatibility(root: &Path) -> Result<()> {
    run(rust_tests::cargo_test(root).args([
        "--quiet",
        "--test",
        "compatibility",
        "--",
        "--ignored",
    ]))
}

fn docs(root: &Path) -> Result<()> {
    run(cargo(root)
        .args(["doc", "--workspace", "--no-deps", "--all-features"])
        .env("RUSTDOCFLAGS", "-D warnings"))
}

fn benchmarks(root: &Path) -> Result<()> {
    run(cargo(&root.join("bench")).args(["test", "--locked", "--all-features"]))?;
    run(cargo(&root.join("bench/replica")).args(["check", "--locked"]))?;
    run(cargo(&root.join("bench/rivals")).args(["check", "--locked", "--all-targets"]))
}

/// Runs the long checks of the data types. Output is not captured, because the numbers of executions and states are
/// part of the result.
fn laws(root: &Path) -> Result<()> {
    let mut tests = cargo(root);
    tests.args([
        "test",
        "--release",
        "--package",
        "quipu-crdt",
        "--all-features",
    ]);
    tests.args(["--test", "laws", "--test", "cases"]);
    tests.args(["--", "--include-ignored", "--nocapture"]);
    run(tests
        .env("QUIPU_LAWS_SEARCH", "long")
        .env("QUIPU_LAWS_EXECUTIONS", "1000"))
}

/// Step `projects`: grades the starter and the solution of each exercise of the course.
fn projects(root: &Path) -> Result<()> {
    run(rust_tests::runner_without_timeout(root, "cli")?.arg("projects::exercises::"))
}

/// Step `pairs`: tests the server's features in pairwise combinations.
fn pairs(root: &Path) -> Result<()> {
    run(rust_tests::runner_without_timeout(root, "serve")?.arg("pairwise::"))
}

/// Runs the randomized tests of the built-in nodes and of sites with more seeds.
fn seeds(root: &Path) -> Result<()> {
    let mut nodes = cargo(root);
    nodes.args([
        "test",
        "--release",
        "--package",
        "quipu-harness",
        "--test",
        "integration",
    ]);
    nodes.args(["--", "--include-ignored", "exploring::", "searching::"]);
    run(nodes.env("QUIPU_TIMES", "30").env("QUIPU_EXHAUSTIVE", "1"))?;

    let mut sites = cargo(root);
    sites.args([
        "test",
        "--release",
        "--package",
        "quipu-simulation",
        "--test",
        "faults",
    ]);
    sites.args(["--", "--include-ignored"]);
    run(sites.env("QUIPU_SEEDS", "1000"))
}

/// Runs the long versions of both ageing tests, which print their tables.
fn ageing(root: &Path) -> Result<()> {
    for (program, restarts) in [("faults", "10000"), ("serve", "200")] {
        run(rust_tests::cargo_test(root)
            .args(["--test", program])
            .args(["--", "--include-ignored", "--nocapture", "ageing::"])
            .env("QUIPU_RESTARTS", restarts))?;
    }
    Ok(())
}

/// Measures the failure rates. The seeds are fixed, so the check fails only after a change, not by chance.
fn rates(root: &Path) -> Result<()> {
    run(Command::new(root.join(QUIPU)).args(["rates", "--seeds", "40"]))
}

/// Runs a task on the program of the step `build`, with a fixed and with an elected home.
fn with_both_homes(root: &Path, task: &str) -> Result<()> {
    let program = root.join(QUIPU);
    let program = program.to_string_lossy();
    check_interop(root, &[task, "--program", &program])?;
    check_interop(root, &[task, "--program", &program, "--failover"])
}

/// Prints a task's final message, or returns its error.
fn print(outcome: Result<String>) -> Result<()> {
    outcome.map(|text| println!("{text}"))
}

/// Builds [`QUIPU`]. It goes through `cargo test`, so that it shares its compiled crates with the step `build`.
pub(crate) fn build_quipu(root: &Path) -> Result<()> {
    run(rust_tests::cargo_test(root).args(["--no-run", "--test", "cli"]))
}

/// Builds the optimized programs.
pub(crate) fn build_release(root: &Path) -> Result<()> {
    run(cargo(root).args([
        "build",
        "--release",
        "--locked",
        "--package",
        "quipu",
        "--bins",
    ]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(default: Suite, args: &[&str]) -> Vec<&'static str> {
        select(default, args)
            .unwrap()
            .iter()
            .map(|(_, step)| step.name)
            .collect()
    }

    #[test]
    fn all_selects_every_suite() {
        assert_eq!(names(Suite::Test, &[]).len(), TEST.len());
        assert_eq!(names(Suite::Check, &[]).len(), 1 + CHECK.len());
        assert_eq!(
            names(Suite::Test, &["--all"]).len(),
            TEST.len() + CHECK.len() + LONG.len()
        );
    }

    #[test]
    fn slow_has_every_step_of_the_test_suite() {
        assert_eq!(names(Suite::Test, &["slow"]), names(Suite::Test, &[]));
    }

    #[test]
    fn only_the_test_kit_has_examples_that_plain_cargo_test_leaves_out() {
        let root = crate::root();
        let names = crate::tree::development_packages(&root).unwrap();
        let mut packages = crate::tree::members(&root).unwrap();
        packages.retain(|package| names.contains(&package.name.to_string()));
        packages.retain(|package| package.targets.iter().any(|target| target.doctest));

        let names: Vec<_> = packages
            .iter()
            .map(|package| package.name.as_str())
            .collect();
        assert_eq!(names, ["quipu-testkit"]);
    }

    #[test]
    fn named_steps_run_in_the_fixed_order_after_the_build() {
        assert_eq!(
            names(Suite::Test, &["docs", "format"]),
            ["build", "format", "docs"]
        );
    }

    #[test]
    fn an_unknown_step_is_rejected_by_name() {
        let error = select(Suite::Test, &["format", "polish"])
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains("`polish`"), "{error}");
    }

    #[test]
    fn tests_that_are_left_to_another_step_run_in_ci() {
        let tests = rust_tests::ignored::scan(&crate::root()).unwrap();
        let steps: Vec<String> = tests.into_iter().filter_map(|test| test.step).collect();
        assert!(!steps.is_empty());
        for name in steps {
            // CI opens the recorded data of old releases, but does not build their programs.
            let suite = if name == "old-upgrades" { LONG } else { CHECK };
            assert!(
                suite.iter().any(|step| step.name == name),
                "`{name}` is not a step of `check`"
            );
        }
    }
}
