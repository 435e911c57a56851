//! `cargo xtask test quick`: checks the formatting of the workspace, and the lints and tests of the changed packages.
//!
//! A package counts as changed if it has uncommitted changes. If none has, the packages of the last commit are checked.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::command::{cargo, run, run_quietly};

/// Checks the changed packages. Returns the last line to print.
pub(crate) fn check(root: &Path) -> Result<String> {
    run(cargo(root).args(["fmt", "--check"]))?;

    let mut listed = git(root, &["status", "--porcelain", "--no-renames"])?;
    if packages(&listed).is_empty() {
        listed = git(
            root,
            &["show", "--name-status", "--no-renames", "--format=", "HEAD"],
        )?;
    }
    let changed = packages(&listed);
    if changed.is_empty() {
        return Ok("PASSED: the format; no package has changed".to_owned());
    }

    let selected: Vec<String> = changed
        .iter()
        .map(|package| format!("--package={package}"))
        .collect();
    println!(
        "changed: {}",
        changed.into_iter().collect::<Vec<_>>().join(", ")
    );

    run(cargo(root).arg("clippy").args(&selected).args([
        "--all-targets",
        "--all-features",
        "--",
        "-D",
        "warnings",
    ]))?;

    // A fifth of the usual random executions of the data types still finds a wrong join.
    run(cargo(root)
        .arg("test")
        .args(&selected)
        .arg("--all-features")
        .env("QUIPU_LAWS_EXECUTIONS", "10"))?;

    Ok(
        "PASSED: format, lints and tests of what changed; `cargo xtask test` checks the rest"
            .to_owned(),
    )
}

fn git(root: &Path, args: &[&str]) -> Result<String> {
    run_quietly(Command::new("git").current_dir(root).args(args), &[0])
        .map(|finished| finished.printed)
}

/// Returns the workspace packages that own the files in Git's output. Each line has a status and a path.
fn packages(lines: &str) -> BTreeSet<&str> {
    fn package(line: &str) -> Option<&str> {
        let (_, path) = line.trim_start().split_once(char::is_whitespace)?;
        let components: Vec<&str> = path.trim_start().split('/').collect();
        match components[..] {
            ["crates", package, _, ..] | [package @ "xtask", ..] => Some(package),
            _ => None,
        }
    }
    lines.lines().filter_map(package).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_are_found_in_what_git_prints() {
        let status = " M crates/quipu-sim/src/lib.rs\n?? crates/quipu-sim/tests/new.rs\n M README.md\nA  xtask/src/main.rs\n";
        assert_eq!(packages(status), BTreeSet::from(["quipu-sim", "xtask"]));
        assert_eq!(
            packages("M\tcrates/quipu/Cargo.toml\nD\tproofs/Old.v\n"),
            BTreeSet::from(["quipu"])
        );
    }
}
