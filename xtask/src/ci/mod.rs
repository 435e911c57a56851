//! The steps of `cargo xtask test` and `cargo xtask check`, and the suites that they form. [`steps`] lists them.
//!
//! # Shared builds
//!
//! Compiling takes most of the time, so all steps that run Rust tests share `target/debug` and its dependencies.
//! `rustc-wrapper.sh` optimizes the libraries that simulations spend their time in, and keeps their debug assertions.
//! The steps `first-run`, `course` and `npm` have builds of their own. The
//! program of the last release is kept in `~/.cache/quipu/releases`.
//!
//! Cargo compiles a crate again if its features differ, and `--package` selects other features than `--workspace`. A
//! new step should therefore select its tests with `--workspace --test NAME`.

mod counting;
mod deployment;
mod determinism;
mod end_to_end;
mod failures;
mod go_examples;
mod inputs;
mod macos;
mod passed;
mod priority;
pub(crate) mod readme;
mod run;
mod runtimes;
pub(crate) mod rust_tests;
mod steps;
mod study;
mod views;

use std::fmt::Write;
use std::path::Path;

use anyhow::{Result, bail};

use crate::command::{cargo, run};
use crate::js::web;
use crate::tools::Tool;
use inputs::Inputs;
pub(crate) use run::{Mode, run as run_steps, tools_of};
use rust_tests::groups::Group;

/// The debug build of `quipu`, which the step `build` compiles.
pub(crate) const QUIPU: &str = "target/debug/quipu";

/// A named check, with the tools that it needs.
#[derive(Clone, Copy)]
pub(crate) struct Step {
    name: &'static str,
    description: &'static str,
    tools: &'static [Tool],
    inputs: Inputs,
    action: Action,
    /// True if nothing in the step has to happen in time. It then runs at a lower priority.
    is_computing: bool,
}

/// The work of a step.
#[derive(Clone, Copy)]
enum Action {
    Call(fn(&Path) -> Result<()>),
    /// Runs a group of Rust tests.
    Test(Group),
    /// Runs those tests of a group that plain `cargo test` leaves out.
    TestSlow(Group),
    /// Runs a group of Rust tests while all cores are busy.
    TestUnderLoad(Group),
}

impl Step {
    /// Narrows the files on which the result depends.
    const fn reading(self, inputs: Inputs) -> Self {
        Self { inputs, ..self }
    }

    /// Marks the step as one that only computes.
    const fn computing(self) -> Self {
        Self {
            is_computing: true,
            ..self
        }
    }

    /// Leaves out the tests that plain `cargo test` runs.
    fn after_cargo_test(self) -> Self {
        let action = match self.action {
            Action::Test(group) => Action::TestSlow(group),
            _ if self.name == "doctests" => Action::Call(rust_tests::check_testkit_doctests),
            action => action,
        };
        Self { action, ..self }
    }

    fn check(&self, root: &Path) -> Result<()> {
        let work = || match self.action {
            Action::Call(check) => check(root),
            Action::Test(group) => rust_tests::check(root, group),
            Action::TestSlow(group) => rust_tests::check_slow(root, group),
            Action::TestUnderLoad(group) => priority::under_load(|| rust_tests::check(root, group)),
        };
        if self.is_computing {
            priority::lowered(work)
        } else {
            work()
        }
    }
}

/// A group of steps. Every test of the repository belongs to one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Suite {
    /// Formatters and linters. They need no build, and run first.
    Style,
    /// All tests of the workspace, optimized. It needs neither Git nor root.
    Test,
    /// The rest of continuous integration: JavaScript, other languages and the latest release.
    Check,
    /// Builds that rarely fail, and large samples.
    Release,
    /// The steps that run only with `--all` or by name. Each takes minutes.
    Long,
}

impl Suite {
    /// The suites of continuous integration.
    pub(crate) const CI: &[Self] = &[Self::Style, Self::Test, Self::Check];
    const ALL: &[Self] = &[
        Self::Style,
        Self::Test,
        Self::Check,
        Self::Release,
        Self::Long,
    ];

    fn steps(self) -> &'static [Step] {
        match self {
            Self::Style => steps::STYLE,
            Self::Test => steps::TEST,
            Self::Check => steps::CHECK,
            Self::Release => steps::RELEASE,
            Self::Long => steps::LONG,
        }
    }

    fn title(self) -> &'static str {
        match self {
            Self::Style => "Steps of `check style` and `check`",
            Self::Test => "Steps of `test` and `check`",
            Self::Check => "Further steps of `check`",
            Self::Release => "Steps of `check --release`",
            Self::Long => "Further steps of `check --all`",
        }
    }
}

/// The part of the help that lists the steps.
pub(crate) fn help() -> String {
    let mut text = String::new();
    for suite in Suite::ALL {
        let _ = writeln!(text, "{}:", suite.title());
        for step in suite.steps() {
            let _ = writeln!(text, "  {:<16}{}", step.name, step.description);
        }
        text.push('\n');
    }
    text
}

/// Selects the steps or the suite that `args` name, or the steps of `default` if `args` is empty.
pub(crate) fn select(default: &[Suite], args: &[&str]) -> Result<Vec<(Suite, Step)>> {
    let slow_part = |suites| {
        let steps = steps_of(suites).into_iter();
        steps
            .map(|(suite, step)| (suite, step.after_cargo_test()))
            .collect()
    };

    Ok(match args {
        [] => steps_of(default),
        ["style"] => steps_of(&[Suite::Style]),
        ["slow"] => slow_part(&[Suite::Test]),
        ["--after-cargo-test"] => slow_part(&[Suite::Test, Suite::Check]),
        ["--release"] => steps_of(&[Suite::Release]),
        ["--all"] => steps_of(Suite::ALL),
        names => named_steps(names)?,
    })
}

fn steps_of(suites: &[Suite]) -> Vec<(Suite, Step)> {
    let in_suite = |suite: Suite| suite.steps().iter().map(move |step| (suite, *step));
    suites.iter().copied().flat_map(in_suite).collect()
}

fn named_steps(names: &[&str]) -> Result<Vec<(Suite, Step)>> {
    let mut steps = steps_of(Suite::ALL);
    for name in names {
        if steps.iter().all(|(_, step)| step.name != *name) {
            bail!("unknown step `{name}`");
        }
    }

    steps.retain(|(_, step)| names.contains(&step.name));
    Ok(steps)
}

/// `cargo xtask prebuild`: compiles the course's simulator. That build has its own directory, so it can run beside the
/// tests.
pub(crate) fn prebuild(root: &Path) -> Result<String> {
    web::prebuild(root)?;
    Ok("the course's simulator is compiled".to_owned())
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

    fn names(args: &[&str]) -> Vec<&'static str> {
        let steps = select(Suite::CI, args).unwrap();
        steps.iter().map(|(_, step)| step.name).collect()
    }

    #[test]
    fn all_selects_every_suite() {
        let others = names(&[]).len() + names(&["--release"]).len();
        assert_eq!(names(&["--all"]).len(), others + steps::LONG.len());
    }

    #[test]
    fn ci_runs_every_step_of_the_everyday_check() {
        let script = std::fs::read_to_string(crate::root().join(".ci/run")).unwrap();
        let lines = script.lines();
        let arguments = lines.filter_map(|line| line.strip_prefix("timed cargo xtask check "));
        let steps: Vec<_> = arguments.flat_map(|argument| names(&[argument])).collect();
        assert_eq!(steps, names(&[]));
        assert!(script.contains("/xtask/rustc-wrapper.sh\" timed cargo test\n"));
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
    fn named_steps_run_in_the_fixed_order() {
        assert_eq!(names(&["docs", "format"]), ["format", "docs"]);
    }

    #[test]
    fn an_unknown_step_is_rejected_by_name() {
        let error = select(Suite::CI, &["format", "polish"])
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains("`polish`"), "{error}");
    }

    #[test]
    fn tests_that_are_left_to_another_step_run_before_a_release() {
        let tests = rust_tests::ignored::scan(&crate::root()).unwrap();
        let steps: Vec<String> = tests.into_iter().filter_map(|test| test.step).collect();
        assert!(!steps.is_empty());
        for name in steps {
            let mut steps = steps::CHECK.iter().chain(steps::RELEASE);
            assert!(
                steps.any(|step| step.name == name),
                "`{name}` is a step of neither CI nor the release suite"
            );
        }
    }
}
