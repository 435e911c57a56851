//! `cargo xtask museum`: reintroduces known bugs in a copy of the repository, and checks that a test finds each.
//!
//! Each bug is a patch in the directory `museum`, whose README describes the text above the patch.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow, bail};

use crate::ci::rust_tests::WRAPPER;
use crate::command::{cargo, run, run_quietly};
use crate::tools::path_with_tools;
use crate::tree;

/// The beginning of the line with the check that finds the bug. The rest of the line is arguments of cargo.
const FOUND_BY: &str = "Found by: ";

/// A bug that the shipped code does not have.
struct Bug {
    /// The path of the patch, from the root of the repository.
    patch: PathBuf,
    /// The arguments of cargo that find the bug.
    found_by: Vec<String>,
}

/// Checks the bugs whose path contains one of `names`, or all bugs.
pub(crate) fn check(root: &Path, names: &[&str]) -> Result<String> {
    let mut bugs = bugs(root)?;
    if !names.is_empty() {
        bugs.retain(|bug| {
            names
                .iter()
                .any(|name| bug.patch.to_string_lossy().contains(name))
        });
    }
    if bugs.is_empty() {
        bail!("no patch in museum has such a name");
    }

    let copy = copy(root)?;
    let mut missed = Vec::new();
    for (index, bug) in bugs.iter().enumerate() {
        let (result, failure) = match bug.is_found(root, &copy) {
            Ok(true) => ("found", None),
            Ok(false) => (
                "MISSED",
                Some(format!("`cargo {}` passes", bug.found_by.join(" "))),
            ),
            Err(error) => ("BROKEN", Some(format!("{error:#}"))),
        };
        println!(
            "{:>2}/{} {result:<6}  {}",
            index + 1,
            bugs.len(),
            bug.patch.display()
        );
        missed.extend(failure.map(|failure| format!("{}: {failure}", bug.patch.display())));
    }

    if missed.is_empty() {
        Ok(format!("all {} bugs are found", bugs.len()))
    } else {
        Err(anyhow!(missed.join("\n")))
    }
}

/// Reads all patches, in the order of their paths.
fn bugs(root: &Path) -> Result<Vec<Bug>> {
    let mut directories = vec![PathBuf::from("museum")];
    let mut patches = Vec::new();
    while let Some(directory) = directories.pop() {
        for entry in tree::entries(&root.join(&directory))? {
            let path = directory.join(entry.file_name().unwrap_or_default());
            if root.join(&path).is_dir() {
                directories.push(path);
            } else if path
                .extension()
                .is_some_and(|extension| extension == "patch")
            {
                patches.push(path);
            }
        }
    }

    patches.sort();
    patches
        .into_iter()
        .map(|patch| Bug::read(root, patch))
        .collect()
}

/// Makes a copy of the last commit, or updates the existing one. Files that did not change keep their time, so cargo
/// compiles only what a patch affects.
fn copy(root: &Path) -> Result<PathBuf> {
    let copy = root.join("target/museum/copy");
    if !copy.exists() {
        run(Command::new("git")
            .args(["clone", "--quiet", "--shared"])
            .arg(root)
            .arg(&copy))?;
    }

    git(&copy, &["fetch", "--quiet", "origin", "HEAD"])?;
    git(
        &copy,
        &["checkout", "--quiet", "--force", "--detach", "FETCH_HEAD"],
    )?;
    Ok(copy)
}

fn git(directory: &Path, arguments: &[&str]) -> Result<()> {
    run(Command::new("git").current_dir(directory).args(arguments))
}

impl Bug {
    fn read(root: &Path, patch: PathBuf) -> Result<Self> {
        let file = patch.display();
        let text =
            fs::read_to_string(root.join(&patch)).with_context(|| format!("cannot read {file}"))?;

        let (head, _) = text
            .split_once("\n---\n")
            .with_context(|| format!("{file} has no line `---`"))?;
        let (names, _) = head
            .split_once("\n\n")
            .with_context(|| format!("{file} does not explain its bug"))?;
        let found_by = names
            .lines()
            .skip(1)
            .find_map(|line| line.strip_prefix(FOUND_BY));
        let found_by =
            found_by.with_context(|| format!("{file} has no line `{FOUND_BY}` below its title"))?;

        Ok(Self {
            found_by: found_by.split_whitespace().map(str::to_owned).collect(),
            patch,
        })
    }

    /// Applies the patch to the copy, runs the check, and reverts the patch.
    fn is_found(&self, root: &Path, copy: &Path) -> Result<bool> {
        git(
            copy,
            &[
                "apply",
                "--recount",
                &root.join(&self.patch).to_string_lossy(),
            ],
        )?;

        let mut command = cargo(copy);
        command
            .env("CARGO_TARGET_DIR", root.join("target/museum/target"))
            .args(&self.found_by);
        command.env("PATH", path_with_tools(root)?);
        // Compiling takes most of the time, so the tests are not optimized. Incremental builds pay off even in CI.
        command.envs([WRAPPER, ("CARGO_INCREMENTAL", "1")]);
        let finished = run_quietly(&mut command, &[0, 1, 101]);
        git(copy, &["checkout", "--quiet", "--force", "."])?;

        let finished = finished?;
        // Cargo exits with 101 if a test fails, and also if the code does not compile. `cargo run` returns the
        // program's exit code.
        match finished.code {
            0 => Ok(false),
            101 if !finished.printed.contains("test result: FAILED") => {
                Err(anyhow!(finished.printed))
            }
            // A test that lacks a program has not found the bug.
            101 if finished.printed.contains("this test needs `") => Err(anyhow!(finished.printed)),
            _ => Ok(true),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A change to the code may move the lines that a patch needs. Running the checks takes minutes; this test runs
    /// every time.
    #[test]
    #[ignore = "needs git"]
    fn every_patch_explains_its_bug_names_its_check_and_applies() {
        let root = crate::root();
        for bug in bugs(&root).unwrap() {
            let patch = bug.patch.to_string_lossy();
            let mut git = Command::new("git");
            git.current_dir(&root)
                .args(["apply", "--recount", "--check", &patch]);
            run_quietly(&mut git, &[0]).unwrap();
            assert!(
                matches!(&*bug.found_by[0], "test" | "run"),
                "{patch}: {:?}",
                bug.found_by
            );
        }
    }

    /// After a test is renamed, a filter with its old name runs nothing, and passes.
    #[test]
    #[ignore = "needs git"]
    fn every_test_that_a_patch_names_exists() {
        let root = crate::root();
        let bugs = bugs(&root).unwrap();
        for bug in bugs.iter().filter(|bug| bug.found_by[0] == "test") {
            let filter = bug.found_by.last().unwrap();
            let name = filter.trim_end_matches(':').rsplit(':').next().unwrap();

            let mut grep = Command::new("git");
            grep.current_dir(&root).args([
                "grep",
                "--no-index",
                "-qFe",
                name,
                "--",
                "crates/*.rs",
                "tests/*.rs",
            ]);
            let is_found = run_quietly(&mut grep, &[0, 1]).unwrap().code == 0;
            assert!(is_found, "{}: no test `{name}`", bug.patch.display());
        }
    }
}
