//! Step `views`: runs `examples/views`, which must count each view in a log exactly once although its consumers are
//! killed.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail};

use crate::ci::QUIPU;
use crate::command::run_quietly;
use crate::tools::{path_with_tools, python_program};

/// The options of each run, its expected exit code, and a text that it must print. The run with `--careless` shows that
/// wrong counts are detected.
const RUNS: [(&str, i32, &str); 2] = [
    (
        "--events 12000 --kills 6 --sites 2 --cuts 2",
        0,
        "Every view is counted exactly once",
    ),
    ("--events 12000 --kills 6 --careless", 1, "WRONG"),
];

pub(crate) fn check(root: &Path) -> Result<()> {
    let python = python_program(root, "python", "python");
    for (options, expected, expected_text) in RUNS {
        let mut example = Command::new(&python);
        example
            .env("PATH", path_with_tools(root)?)
            .arg(root.join("examples/views/run.py"))
            .args(options.split(' '));

        let finished = run_quietly(example.arg("--quipu").arg(root.join(QUIPU)), &[expected])?;
        if !finished.printed.contains(expected_text) {
            bail!(
                "{}\nthe output does not contain `{expected_text}`",
                finished.printed
            );
        }
        println!(
            "examples/views/run.py {options}\n    exit code {expected} and `{expected_text}`, as expected"
        );
    }
    Ok(())
}
