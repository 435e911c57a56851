//! Runs the selected steps, and reports their durations and everything that was skipped for lack of a tool.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::time::Instant;

use anyhow::{Result, bail};

use super::passed::PassRecord;
use super::{BUILD, Step, Suite, TESTS, inputs};
use crate::ci::rust_tests::ignored;
use crate::command::{cores, in_parallel};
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
    /// Like `Strict`, but a step is skipped if it has passed with the same [inputs].
    Resume,
}

/// The result of a step.
struct Report {
    name: &'static str,
    /// Its lines of the summary.
    text: String,
    has_failed: bool,
}

/// Runs the steps, and returns the summary to print. Only a failure of the build keeps other steps from running.
///
/// Steps of the [test suite](Suite::Test) install nothing. The tools of all other steps are installed first.
#[expect(clippy::disallowed_methods, reason = "the summary reports wall time")]
pub(crate) fn run(root: &Path, steps: &[(Suite, Step)], mode: Mode) -> Result<String> {
    let started = Instant::now();
    let checks = steps.iter().filter(|(suite, _)| *suite != Suite::Test);
    let needed: Vec<Tool> = checks.flat_map(|(_, step)| step.tools).copied().collect();
    tools::ensure(root, &needed)?;

    let mut steps: Vec<Step> = steps.iter().map(|(_, step)| *step).collect();
    let omissions = omissions(root, &steps)?;
    if mode != Mode::Lenient && !omissions.is_empty() {
        bail!(
            "{}FAILED: in CI, nothing may be left out",
            format_omissions(&omissions)
        );
    }
    steps.retain(|step| step.tools.iter().all(|tool| tool.is_present(root)));

    // The inputs are hashed before the build, whose result the other steps test.
    let record = |step: &Step| {
        let is_resumable = mode == Mode::Resume && step.name != BUILD.name;
        let record = is_resumable.then(|| inputs::pass_record(root, step));
        Ok((*step, record.transpose()?))
    };
    let steps = steps.iter().map(record).collect::<Result<Vec<_>>>()?;
    let run_step =
        |(step, record): &(Step, Option<PassRecord>)| run_step(root, step, record.as_ref());

    // The steps after the build run side by side, because many of them wait for real processes.
    let after_build = steps
        .iter()
        .position(|(step, _)| step.name == BUILD.name)
        .map_or(0, |index| index + 1);
    let mut reports = in_parallel(&steps[..after_build], 1, run_step);
    if !reports.iter().any(|report| report.has_failed) {
        let threads = (cores() / 4).max(2);
        reports.extend(in_parallel(&steps[after_build..], threads, run_step));
    }

    let mut summary = format_omissions(&omissions);
    summary.extend(reports.iter().map(|report| &*report.text));
    let failed = reports.iter().filter(|report| report.has_failed);
    let failed: Vec<_> = failed.map(|report| format!("`{}`", report.name)).collect();
    if !failed.is_empty() {
        bail!("{summary}FAILED: {}", failed.join(", "));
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

/// Runs a step, unless its `record` says that it has passed before.
#[expect(clippy::disallowed_methods, reason = "the summary reports wall time")]
fn run_step(root: &Path, step: &Step, record: Option<&PassRecord>) -> Report {
    let report = |text, has_failed| Report {
        name: step.name,
        text,
        has_failed,
    };
    if record.is_some_and(PassRecord::is_recorded) {
        return report(
            format!(
                "   skipped  {}: it has passed with these inputs\n",
                step.name
            ),
            false,
        );
    }

    println!("==> {}: {}", step.name, step.description);
    let started = Instant::now();
    let outcome = (step.check)(root).and_then(|()| match record {
        // If a file was edited meanwhile, nobody knows which version has passed.
        Some(record) if *record == inputs::pass_record(root, step)? => record.record(),
        _ => Ok(()),
    });
    let line = format!("{:>8.1} s  {}", started.elapsed().as_secs_f64(), step.name);

    match outcome {
        Ok(()) => {
            println!("<== {}", line.trim_start());
            report(format!("{line}\n"), false)
        }
        Err(error) => {
            println!("<== {} has failed", line.trim_start());
            report(format!("{line}\n{error:#}\n"), true)
        }
    }
}

/// Returns the tools of a suite, which `cargo xtask setup` installs.
pub(crate) fn tools_of(root: &Path, suite: Suite) -> Result<Vec<Tool>> {
    Ok(required_tools(root, suite.steps())?
        .into_iter()
        .map(|(tool, _)| tool)
        .collect())
}

/// Pairs each tool of the steps with the name of the step or test that needs it.
fn required_tools(root: &Path, steps: &[Step]) -> Result<Vec<(Tool, String)>> {
    let mut required = Vec::new();
    for step in steps {
        required.extend(
            step.tools
                .iter()
                .map(|tool| (*tool, format!("the step `{}`", step.name))),
        );
        if step.name == TESTS.name {
            required.push((
                NEXTEST,
                "the timeout that kills and names a hung test".to_owned(),
            ));
            for test in ignored::scan(root)? {
                required.extend(test.tools.iter().map(|tool| (*tool, test.name.clone())));
            }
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
    use std::process::Command;

    use super::*;
    use crate::command::run_quietly;

    const PASSES: Step = Step {
        name: "one",
        description: "",
        tools: &[],
        inputs: &[],
        check: |_| Ok(()),
    };
    const LACKS_A_TOOL: Step = Step {
        name: "two",
        description: "",
        tools: &[Tool::Debian("no-such-program", "none")],
        inputs: &[],
        check: |_| panic!("must not run"),
    };

    fn run_tests(steps: &[Step], mode: Mode) -> Result<String> {
        let steps: Vec<_> = steps.iter().map(|step| (Suite::Test, *step)).collect();
        run(Path::new("."), &steps, mode)
    }

    #[test]
    fn a_failing_build_is_named_and_stops_the_rest() {
        let fails = Step {
            check: |_| bail!("because"),
            ..BUILD
        };
        let never = Step {
            tools: &[],
            ..LACKS_A_TOOL
        };
        let message = run_tests(&[PASSES, fails, never], Mode::Lenient)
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
            check: |_| bail!("because"),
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
    #[ignore = "needs git"]
    fn a_step_is_skipped_only_after_it_has_passed() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        run_quietly(Command::new("git").arg("init").arg(root), &[0]).unwrap();
        // All checkouts share the records, so the inputs must be new.
        std::fs::write(root.join("input"), root.to_str().unwrap()).unwrap();
        let resume = |step| run(root, &[(Suite::Test, step)], Mode::Resume);
        let fails = Step {
            check: |_| bail!("because"),
            ..PASSES
        };

        assert!(resume(fails).is_err());
        assert!(!resume(PASSES).unwrap().contains("skipped"));
        assert!(resume(fails).unwrap().contains("skipped  one"));
        inputs::pass_record(root, &PASSES).unwrap().forget();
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
