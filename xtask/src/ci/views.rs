//! Runs `examples/views`: views from a real log are counted exactly once, although the programs that count are killed.

use std::path::Path;
use std::process::Command;

use crate::ci::QUIPU;
use crate::command::run_quietly;
use crate::tools::{path_with_tools, python_program};

/// The runs with their expected exit codes, and a text that they must print. The careless consumer shows that wrong counts are found.
const RUNS: [(&str, i32, &str); 2] = [
    (
        "--events 12000 --kills 6 --sites 2 --cuts 2",
        0,
        "Every view is counted exactly once",
    ),
    ("--events 12000 --kills 6 --careless", 1, "WRONG"),
];

pub(crate) fn check(root: &Path) -> Result<(), String> {
    let python = python_program(root, "python", "python");
    for (options, expected, says) in RUNS {
        let mut example = Command::new(&python);
        example
            .env("PATH", path_with_tools(root)?)
            .arg(root.join("examples/views/run.py"))
            .args(options.split(' '));
        let ended = run_quietly(example.arg("--quipu").arg(root.join(QUIPU)), &[expected])?;
        if !ended.printed.contains(says) {
            return Err(format!(
                "{}\nthe output does not contain `{says}`",
                ended.printed
            ));
        }
        println!(
            "examples/views/run.py {options}\n    exit code {expected} and `{says}`, as expected"
        );
    }
    Ok(())
}
