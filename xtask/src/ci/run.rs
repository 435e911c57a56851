//! Runs the selected steps, and reports their durations and everything that was skipped for lack of a tool.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use anyhow::{Result, bail};

use super::{BUILD, Step, Suite, TESTS};
use crate::ci::rust_tests::ignored;
use crate::command::{cores, in_parallel};
use crate::tools::{self, NEXTEST, Tool};

/// The missing tools by name, each with the tests and steps that cannot run without it.
type Omissions = BTreeMap<String, Vec<String>>;

/// Runs the steps, and returns the summary to print. After a failure, no further step is started.
///
/// Steps of the [test suite](Suite::Test) install nothing, and are skipped if a tool is missing. With `is_strict`, a
/// missing tool is a failure. The tools of all other steps are installed first.
#[expect(clippy::disallowed_methods, reason = "the summary reports wall time")]
pub(crate) fn run(root: &Path, steps: &[(Suite, Step)], is_strict: bool) -> Result<String> {
    let started = Instant::now();
    let checks = steps.iter().filter(|(suite, _)| *suite != Suite::Test);
    let needed: Vec<Tool> = checks.flat_map(|(_, step)| step.tools).copied().collect();
    tools::ensure(root, &needed)?;

    let mut steps: Vec<Step> = steps.iter().map(|(_, step)| *step).collect();
    let omissions = omissions(root, &steps)?;
    if is_strict && !omissions.is_empty() {
        bail!(
            "{}FAILED: in CI, nothing may be left out",
            format_omissions(&omissions)
        );
    }
    steps.retain(|step| step.tools.iter().all(|tool| tool.is_present(root)));

    // The steps after the build run side by side, because many of them wait for real processes.
    let after_build = steps
        .iter()
        .position(|step| step.name == BUILD.name)
        .map_or(0, |index| index + 1);
    let failed = AtomicBool::new(false);
    let mut lines = in_parallel(&steps[..after_build], 1, |step| {
        run_step(root, step, &failed)
    });
    let threads = (cores() / 4).max(2);
    lines.extend(in_parallel(&steps[after_build..], threads, |step| {
        run_step(root, step, &failed)
    }));

    let summary = format_omissions(&omissions) + &lines.concat();
    if failed.into_inner() {
        bail!(summary);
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

/// Runs a step unless `failed` is set, and sets `failed` if the step fails. Returns the step's lines of the summary.
#[expect(clippy::disallowed_methods, reason = "the summary reports wall time")]
fn run_step(root: &Path, step: &Step, failed: &AtomicBool) -> String {
    if failed.load(Ordering::Relaxed) {
        return String::new();
    }

    println!("==> {}: {}", step.name, step.description);
    let started = Instant::now();
    let outcome = (step.check)(root);
    let line = format!("{:>8.1} s  {}", started.elapsed().as_secs_f64(), step.name);
    println!("<== {}", line.trim_start());

    match outcome {
        Ok(()) => format!("{line}\n"),
        Err(error) => {
            failed.store(true, Ordering::Relaxed);
            format!(
                "{line}\n{error:#}\nFAILED: step `{}`; no further step was started\n",
                step.name
            )
        }
    }
}

/// Returns the tools of the test suite, which `cargo xtask setup` installs.
pub(crate) fn test_tools(root: &Path) -> Result<Vec<Tool>> {
    Ok(required_tools(root, Suite::Test.steps())?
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
    use super::*;

    const PASSES: Step = Step {
        name: "one",
        description: "",
        tools: &[],
        check: |_| Ok(()),
    };
    const LACKS_A_TOOL: Step = Step {
        name: "two",
        description: "",
        tools: &[Tool::Debian("no-such-program", "none")],
        check: |_| panic!("must not run"),
    };

    fn run_tests(steps: &[Step], is_strict: bool) -> Result<String> {
        let steps: Vec<_> = steps.iter().map(|step| (Suite::Test, *step)).collect();
        run(Path::new("."), &steps, is_strict)
    }

    #[test]
    fn a_failing_step_is_named_and_stops_the_rest() {
        let fails = Step {
            check: |_| bail!("because"),
            ..BUILD
        };
        let never = Step {
            tools: &[],
            ..LACKS_A_TOOL
        };
        let message = run_tests(&[PASSES, fails, never], false)
            .unwrap_err()
            .to_string();
        assert!(
            message.contains(" s  build\nbecause\nFAILED: step `build`"),
            "{message}"
        );
    }

    #[test]
    fn a_step_that_lacks_a_tool_is_named() {
        let message = run_tests(&[PASSES, LACKS_A_TOOL], false).unwrap();
        assert!(
            message.contains("NOT RUN without no-such-program:\n    the step `two`"),
            "{message}"
        );
        assert!(message.contains("PASSED: 1 steps"), "{message}");
    }

    #[test]
    fn in_ci_an_omission_fails() {
        assert!(run_tests(&[PASSES], true).is_ok());
        let message = run_tests(&[PASSES, LACKS_A_TOOL], true)
            .unwrap_err()
            .to_string();
        assert!(
            message.contains("the step `two`") && message.contains("FAILED"),
            "{message}"
        );
    }
}
