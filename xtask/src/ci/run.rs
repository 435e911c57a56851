//! Runs the selected steps, and reports their durations and everything that was skipped for lack of a tool.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use super::inputs::Snapshot;
use super::rust_tests::{ignored, times};
use super::steps::BUILD;
use super::{Action, Step, Suite, failures};
use crate::command::{cores, in_parallel};
use crate::cpu_time;
use crate::tools::{self, NEXTEST, Tool};

/// The missing tools by name, each with the tests and steps that cannot run without it.
type Omissions = BTreeMap<String, Vec<String>>;

/// The treatment of missing tools and of earlier results.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// A step of the [test suite](Suite::Test) is skipped if it lacks a tool.
    Lenient,
    /// A missing tool is a failure.
    Strict,
    /// Missing tools are installed, and each pass is recorded with its [inputs](super::inputs).
    Record,
    /// Like `Record`, but a step is skipped if it has passed with the same inputs.
    Resume,
}

/// The result of a step.
struct Report {
    name: &'static str,
    wall_time: Duration,
    cpu_time: Duration,
    outcome: Result<()>,
}

/// Runs the steps, and returns the summary to print.
pub(crate) fn run(root: &Path, steps: &[(Suite, Step)], mode: Mode) -> Result<String> {
    run_with_build(root, steps, BUILD, mode)
}

#[expect(clippy::disallowed_methods, reason = "the summary reports wall time")]
fn run_with_build(root: &Path, steps: &[(Suite, Step)], build: Step, mode: Mode) -> Result<String> {
    let started = Instant::now();

    // The inputs are hashed before the build, whose result the other steps test. That needs Git's list of files.
    let is_complete = matches!(mode, Mode::Record | Mode::Resume);
    let can_record = is_complete && root.join(".git").exists();
    let snapshot = can_record.then(|| Snapshot::take(root)).transpose()?;
    let snapshot = snapshot.as_ref();
    let (skipped, mut steps): (Vec<_>, Vec<_>) = steps.iter().copied().partition(|(_, step)| {
        mode == Mode::Resume
            && snapshot.is_some_and(|inputs| inputs.pass_record(step).is_recorded())
    });

    let installed = steps_where(&steps, |suite| is_complete || suite != Suite::Test);
    tools::ensure(root, &tools_of_steps(root, &installed)?)?;
    let omissions = omissions(root, &steps_where(&steps, |_| true))?;
    let mut summary = format_omissions(&omissions);
    if mode != Mode::Lenient && !omissions.is_empty() {
        bail!("{summary}FAILED: in CI, nothing may be left out");
    }
    steps.retain(|(_, step)| step.tools.iter().all(|tool| tool.is_present(root)));

    times::clear(root)?;
    let reports = run_stages(root, &steps, build, snapshot);
    summary += &times::summary(root);
    summary += &format_reports(&reports);
    if !skipped.is_empty() {
        let names: Vec<_> = skipped.iter().map(|(_, step)| step.name).collect();
        let _ = writeln!(summary, "unchanged since they passed: {}", names.join(", "));
    }

    let failed = reports.iter().filter(|report| report.outcome.is_err());
    let failed: Vec<_> = failed.map(|report| format!("`{}`", report.name)).collect();
    if !failed.is_empty() {
        failures::record_steps(root, &failed)?;
        let (file, names) = (failures::FILE, failed.join(", "));
        bail!("{file} keeps the names of what has failed.\n{summary}FAILED: {names}");
    }

    let remark = if omissions.is_empty() {
        ""
    } else {
        ", without what is listed under NOT RUN"
    };
    Ok(format!(
        "{summary}PASSED: {} steps in {:.1} s{remark}",
        steps.len(),
        started.elapsed().as_secs_f64()
    ))
}

fn steps_where(steps: &[(Suite, Step)], is_wanted: impl Fn(Suite) -> bool) -> Vec<Step> {
    let wanted = steps.iter().filter(|(suite, _)| is_wanted(*suite));
    wanted.map(|(_, step)| *step).collect()
}

/// Runs the linters, then the build, and then the other steps. A failure stops the later stages, but not its own.
fn run_stages(
    root: &Path,
    steps: &[(Suite, Step)],
    build: Step,
    snapshot: Option<&Snapshot>,
) -> Vec<Report> {
    let linters = steps_where(steps, |suite| suite == Suite::Style);
    let others = steps_where(steps, |suite| suite != Suite::Style);
    let builds = Vec::from_iter((!others.is_empty()).then_some(build));

    // Steps run side by side, because many of them wait for real processes.
    let threads = (cores() / 4).max(2);
    let mut reports = Vec::new();
    for (stage, snapshot) in [(linters, snapshot), (builds, None), (others, snapshot)] {
        reports.extend(in_parallel(&stage, threads, |step| {
            run_step(root, step, snapshot)
        }));
        if reports.iter().any(|report| report.outcome.is_err()) {
            break;
        }
    }
    reports
}

#[expect(clippy::disallowed_methods, reason = "the summary reports wall time")]
fn run_step(root: &Path, step: &Step, snapshot: Option<&Snapshot>) -> Report {
    println!("==> {}: {}", step.name, step.description);
    let started = Instant::now();
    let (outcome, cpu_time) = cpu_time::measure(|| match snapshot {
        Some(snapshot) => check_and_record(root, step, snapshot),
        None => step.check(root),
    });

    let wall_time = started.elapsed();
    let verdict = if outcome.is_ok() { "passed" } else { "FAILED" };
    println!(
        "<== {} {verdict} after {:.1} s, CPU {:.1} s",
        step.name,
        wall_time.as_secs_f64(),
        cpu_time.as_secs_f64()
    );
    Report {
        name: step.name,
        wall_time,
        cpu_time,
        outcome,
    }
}

fn check_and_record(root: &Path, step: &Step, snapshot: &Snapshot) -> Result<()> {
    // A failure cancels an earlier pass.
    let record = snapshot.pass_record(step);
    record.forget()?;
    step.check(root)?;

    // If a file was edited meanwhile, nobody knows which version has passed.
    if Snapshot::take(root).is_ok_and(|now| now.pass_record(step) == record) {
        record.record()?;
    }
    Ok(())
}

/// Formats the table of times, with the error of each failed step.
fn format_reports(reports: &[Report]) -> String {
    let mut text = String::new();
    if !reports.is_empty() {
        text += "\n       CPU       wall  step\n";
    }
    for report in reports {
        let cpu = report.cpu_time.as_secs_f64();
        let wall = report.wall_time.as_secs_f64();
        let _ = writeln!(text, "{cpu:>8.1} s {wall:>8.1} s  {}", report.name);
        if let Err(error) = &report.outcome {
            let _ = writeln!(text, "{error:#}");
        }
    }
    text
}

/// Returns the tools of these suites, which `cargo xtask setup` installs.
pub(crate) fn tools_of(root: &Path, suites: &[Suite]) -> Result<Vec<Tool>> {
    let steps = suites.iter().flat_map(|suite| suite.steps());
    tools_of_steps(root, &steps.copied().collect::<Vec<_>>())
}

fn tools_of_steps(root: &Path, steps: &[Step]) -> Result<Vec<Tool>> {
    let required = required_tools(root, steps)?;
    Ok(required.into_iter().map(|(tool, _)| tool).collect())
}

/// Pairs each tool of the steps with the name of the step or test that needs it.
fn required_tools(root: &Path, steps: &[Step]) -> Result<Vec<(Tool, String)>> {
    let mut required = Vec::new();
    for step in steps {
        let user = format!("the step `{}`", step.name);
        required.extend(step.tools.iter().map(|tool| (*tool, user.clone())));
    }

    if steps
        .iter()
        .any(|step| !matches!(step.action, Action::Call(_)))
    {
        required.push((
            NEXTEST,
            "the timeout that kills and names a hung test".to_owned(),
        ));
        for test in ignored::scan(root)? {
            required.extend(test.tools.iter().map(|tool| (*tool, test.name.clone())));
        }
    }
    Ok(required)
}

/// Returns the missing tools of these steps, each with the steps and tests that need it.
fn omissions(root: &Path, steps: &[Step]) -> Result<Omissions> {
    let mut omissions = Omissions::new();
    for (tool, user) in required_tools(root, steps)? {
        if !tool.is_present(root) {
            omissions.entry(tool.name()).or_default().push(user);
        }
    }
    Ok(omissions)
}

/// Formats the list of skipped tests and steps.
fn format_omissions(omissions: &Omissions) -> String {
    let mut text = String::new();
    for (tool, users) in omissions {
        let _ = writeln!(
            text,
            "NOT RUN without {tool}:\n    {}",
            users.join("\n    ")
        );
    }
    if !omissions.is_empty() {
        text += "`cargo xtask setup` installs these tools.\n\n";
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ci::inputs::{self, Inputs};

    const PASSES: Step = Step {
        name: "one",
        description: "",
        tools: &[],
        inputs: Inputs::ALL_FILES,
        action: Action::Call(|_| Ok(())),
        is_computing: false,
    };
    const LACKS_A_TOOL: Step = Step {
        name: "two",
        description: "",
        tools: &[Tool::Debian("no-such-program", "none")],
        inputs: Inputs::ALL_FILES,
        action: Action::Call(|_| panic!("must not run")),
        is_computing: false,
    };

    fn run_tests(steps: &[Step], mode: Mode) -> Result<String> {
        let steps: Vec<_> = steps.iter().map(|step| (Suite::Test, *step)).collect();
        run_with_build(tempfile::tempdir()?.path(), &steps, PASSES, mode)
    }

    #[test]
    fn a_failing_build_is_named_and_stops_the_rest() {
        let fails = Step {
            action: Action::Call(|_| bail!("because")),
            ..BUILD
        };
        let never = Step {
            tools: &[],
            ..LACKS_A_TOOL
        };
        let root = tempfile::tempdir().unwrap();
        let message = run_with_build(root.path(), &[(Suite::Test, never)], fails, Mode::Lenient)
            .unwrap_err()
            .to_string();
        assert!(
            message.contains(" s  build\nbecause\nFAILED: `build`"),
            "{message}"
        );
    }

    #[test]
    fn other_failures_stop_no_step() {
        let fails = |name| Step {
            name,
            action: Action::Call(|_| bail!("because")),
            ..PASSES
        };
        let steps = [fails("a"), fails("b"), fails("c"), PASSES];
        let message = run_tests(&steps, Mode::Lenient).unwrap_err().to_string();
        assert!(
            message.ends_with(" s  one\nFAILED: `a`, `b`, `c`"),
            "{message}"
        );
    }

    #[test]
    fn a_pass_does_not_erase_an_earlier_failure() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let check = |step| run_with_build(root, &[(Suite::Test, step)], PASSES, Mode::Lenient);
        let fails = Step {
            action: Action::Call(|_| bail!("because")),
            ..PASSES
        };

        assert!(check(fails).is_err() && check(PASSES).is_ok() && check(fails).is_err());
        let list = std::fs::read_to_string(root.join(failures::FILE)).unwrap();
        assert_eq!(list, "failed steps: `one`\n".repeat(2));
    }

    #[test]
    #[ignore = "needs git"]
    fn a_step_is_skipped_only_after_it_has_passed() {
        let directory = inputs::tests::repository();
        let root = directory.path();
        // All checkouts share the records, so the inputs must be new.
        std::fs::write(root.join("input"), root.to_str().unwrap()).unwrap();
        let check = |step, mode| run_with_build(root, &[(Suite::Test, step)], PASSES, mode);
        let resume = |step| check(step, Mode::Resume);
        let fails = Step {
            action: Action::Call(|_| bail!("because")),
            ..PASSES
        };

        assert!(resume(fails).is_err());
        assert!(!resume(PASSES).unwrap().contains("unchanged"));
        assert!(resume(fails).unwrap().contains("since they passed: one"));

        // CI trusts no earlier pass, and its failure cancels that pass.
        assert!(check(fails, Mode::Record).is_err());
        assert!(resume(fails).is_err());
    }

    #[test]
    fn a_step_that_lacks_a_tool_is_named() {
        let message = run_tests(&[PASSES, LACKS_A_TOOL], Mode::Lenient).unwrap();
        assert!(
            message.contains("NOT RUN without no-such-program:\n    the step `two`"),
            "{message}"
        );
        assert!(message.contains("PASSED: 1 steps"), "{message}");
    }

    #[test]
    fn in_ci_an_omission_fails() {
        assert!(run_tests(&[PASSES], Mode::Strict).is_ok());
        let message = run_tests(&[PASSES, LACKS_A_TOOL], Mode::Strict)
            .unwrap_err()
            .to_string();
        assert!(
            message.contains("the step `two`") && message.contains("FAILED"),
            "{message}"
        );
    }
}
