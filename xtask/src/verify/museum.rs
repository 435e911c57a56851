//! `cargo xtask museum`: repeats known bugs in a copy of the repository, and checks that a test finds each.
//!
//! Each bug is a patch in the folder `museum`, whose README describes the text above the patch.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::command::{cargo, run, run_quietly};
use crate::tools::path_with_tools;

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
pub(crate) fn check(root: &Path, names: &[&str]) -> Result<String, String> {
    let mut bugs = bugs(root)?;
    if !names.is_empty() {
        bugs.retain(|bug| {
            names
                .iter()
                .any(|name| bug.patch.to_string_lossy().contains(name))
        });
    }
    if bugs.is_empty() {
        return Err("no patch in museum has such a name".to_owned());
    }
    let copy = copy(root)?;
    let mut missed = Vec::new();
    for (index, bug) in bugs.iter().enumerate() {
        let (result, problem) = match bug.is_found(root, &copy) {
            Ok(true) => ("found", None),
            Ok(false) => (
                "MISSED",
                Some(format!("`cargo {}` passes", bug.found_by.join(" "))),
            ),
            Err(error) => ("BROKEN", Some(error)),
        };
        println!(
            "{:>2}/{} {result:<6}  {}",
            index + 1,
            bugs.len(),
            bug.patch.display()
        );
        missed.extend(problem.map(|problem| format!("{}: {problem}", bug.patch.display())));
    }
    if missed.is_empty() {
        Ok(format!("all {} bugs are found", bugs.len()))
    } else {
        Err(missed.join("\n"))
    }
}

/// Reads all patches, in the order of their paths.
fn bugs(root: &Path) -> Result<Vec<Bug>, String> {
    let (mut folders, mut patches) = (vec![PathBuf::from("museum")], Vec::new());
    while let Some(folder) = folders.pop() {
        let cannot = |error| format!("cannot list {}: {error}", folder.display());
        for entry in fs::read_dir(root.join(&folder)).map_err(cannot)? {
            let path = folder.join(entry.map_err(cannot)?.file_name());
            if root.join(&path).is_dir() {
                folders.push(path);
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
fn copy(root: &Path) -> Result<PathBuf, String> {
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

fn git(folder: &Path, arguments: &[&str]) -> Result<(), String> {
    run(Command::new("git").current_dir(folder).args(arguments))
}

impl Bug {
    fn read(root: &Path, patch: PathBuf) -> Result<Self, String> {
        let shown = patch.display();
        let text = fs::read_to_string(root.join(&patch))
            .map_err(|error| format!("cannot read {shown}: {error}"))?;
        let (head, _) = text
            .split_once("\n---\n")
            .ok_or_else(|| format!("{shown} has no line `---`"))?;
        let (names, _) = head
            .split_once("\n\n")
            .ok_or_else(|| format!("{shown} does not explain its bug"))?;
        let found_by = names
            .lines()
            .skip(1)
            .find_map(|line| line.strip_prefix(FOUND_BY));
        let found_by =
            found_by.ok_or_else(|| format!("{shown} has no line `{FOUND_BY}` below its title"))?;
        Ok(Self {
            found_by: found_by.split_whitespace().map(str::to_owned).collect(),
            patch,
        })
    }

    /// Applies the patch to the copy, runs the check, and takes the patch back.
    fn is_found(&self, root: &Path, copy: &Path) -> Result<bool, String> {
        git(
            copy,
            &[
                "apply",
                "--recount",
                &root.join(&self.patch).to_string_lossy(),
            ],
        )?;
        // Cargo ends with 101 if a test fails and also if the code does not compile. A program passes on its own code.
        let mut command = cargo(copy);
        command
            .env("CARGO_TARGET_DIR", root.join("target/museum/target"))
            .args(&self.found_by);
        command.env("PATH", path_with_tools(root)?);
        let ended = run_quietly(&mut command, &[0, 1, 101]);
        git(copy, &["checkout", "--quiet", "--force", "."])?;
        let ended = ended?;
        match ended.code {
            0 => Ok(false),
            101 if !ended.printed.contains("test result: FAILED") => Err(ended.printed),
            // A test that lacks a program has not found the bug.
            101 if ended.printed.contains("this test needs `") => Err(ended.printed),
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
}
