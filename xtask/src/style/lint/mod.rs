//! `cargo xtask lint`: runs `eslint` and `ruff` on JavaScript, TypeScript and Python files, and `tsc` and `mypy` on
//! those that are not tests.
//!
//! Each check covers every file that Git tracks or does not ignore, so a new file needs no registration. Files that
//! failed a check when it was introduced are listed in `xtask/lint/exempt`.
//!
//! The step needs no WebAssembly build: imports of generated modules have the type `any` here. The steps `npm`
//! and `course` run `tsc` with the generated types.

mod files;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, anyhow};

use crate::command::run_quietly;
use crate::tools::{self, GIT, NODE, NPM, PYTHON, Tool, python_program};
use files::Check;

pub(crate) const TOOLS: &[Tool] = &[
    GIT,
    NODE,
    NPM,
    PYTHON,
    Tool::NodeModules("web"),
    Tool::Python("lint"),
];

/// The settings of ruff and mypy for all Python files.
const PYPROJECT: &str = "examples/views/pyproject.toml";

/// Installs the tools if necessary, and runs all checks. The error has the findings of every check that failed.
pub(crate) fn check(root: &Path) -> Result<()> {
    tools::ensure(root, TOOLS)?;
    let all = files::list(root)?;

    let mut failures = Vec::new();
    for check in Check::ALL {
        let list = check.exempt_list();
        let exempt =
            fs::read_to_string(root.join(&list)).with_context(|| format!("cannot read {list}"))?;
        let selection = check.select(&all, &exempt);

        let stale = selection
            .stale
            .iter()
            .map(|file| format!("{list}: {file} is gone; remove the entry"));
        let mut findings: Vec<String> = stale.collect();
        findings.extend(
            commands(root, check, &selection.checked)
                .into_iter()
                .filter_map(run_for_findings),
        );

        let verdict = if findings.is_empty() {
            "passed"
        } else {
            "FAILED"
        };
        println!(
            "{}: {verdict}, {} files, {} exempt",
            check.name(),
            selection.checked.len(),
            selection.exempt
        );
        if !findings.is_empty() {
            failures.push(format!("{} failed:\n{}", check.name(), findings.join("\n")));
        }
    }

    if failures.is_empty() {
        Ok(())
    } else {
        Err(anyhow!(failures.join("\n\n")))
    }
}

/// Returns the commands that run a check on `files`.
fn commands(root: &Path, check: Check, files: &[&str]) -> Vec<Command> {
    let node = |args: &[&str]| {
        if files.is_empty() {
            return Vec::new();
        }
        let mut node = Command::new("node");
        node.current_dir(root)
            .args(args)
            .args(files.iter().map(|file| format!("./{file}")));
        vec![node]
    };
    let ruff = |args: &[&str]| {
        let mut ruff = Command::new(python_program(root, "lint", "ruff"));
        ruff.args(args)
            .args(["--no-cache", "--config"])
            .arg(root.join(PYPROJECT));
        ruff
    };
    let mypy = || {
        let mut mypy = Command::new(python_program(root, "lint", "mypy"));
        // Errors in imported files are silenced, because those files may be exempt.
        mypy.args([
            "--strict",
            "--follow-imports=silent",
            "--python-version=3.11",
        ]);
        mypy.arg("--cache-dir").arg(root.join("target/mypy"));
        mypy.arg("--config-file").arg(root.join(PYPROJECT));
        mypy
    };

    match check {
        Check::Eslint => node(&[
            "web/node_modules/eslint/bin/eslint.js",
            "--config=web/lint/eslint.js",
            "--max-warnings=0",
        ]),
        Check::Tsc => node(&["web/lint/tsc.js"]),
        Check::Ruff => per_directory(root, files, || ruff(&["check"])),
        Check::RuffFormat => per_directory(root, files, || ruff(&["format", "--diff"])),
        Check::Mypy => per_directory(root, files, mypy),
    }
}

/// Returns one command for each directory. Python scripts import their neighbours, and module names repeat
/// between directories.
fn per_directory(root: &Path, files: &[&str], tool: impl Fn() -> Command) -> Vec<Command> {
    let mut commands = BTreeMap::new();
    for file in files {
        let (directory, name) = file.rsplit_once('/').unwrap_or((".", file));
        let command = commands.entry(directory).or_insert_with(&tool);
        command
            .current_dir(root.join(directory))
            .arg(format!("./{name}"));
    }
    commands.into_values().collect()
}

/// Runs a command, and returns its output if it fails.
fn run_for_findings(mut command: Command) -> Option<String> {
    let printed = match run_quietly(&mut command, &[0, 1, 2]) {
        Ok(finished) if finished.code == 0 => return None,
        Ok(finished) => finished.printed,
        Err(error) => format!("{error:#}"),
    };
    Some(format!(
        "in {}:\n{}",
        command
            .get_current_dir()
            .unwrap_or(Path::new("."))
            .display(),
        printed.trim()
    ))
}
