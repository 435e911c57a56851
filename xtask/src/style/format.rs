//! Step `format`: checks the formatting of all Cargo workspaces, of the course's programs, and of the examples in Go.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow};

use crate::command::{cargo, run, run_quietly};
use crate::{tools, tree};

pub(crate) fn check(root: &Path) -> Result<()> {
    // At the root of a workspace, `cargo fmt` checks all its members.
    for directory in workspaces(root)? {
        run(cargo(&directory).args(["fmt", "--check"]))?;
    }

    // The course's programs have the settings of a learner's project.
    run(Command::new("rustfmt")
        .args(["--check", "--edition=2024", "--config-path"])
        .arg(root.join("crates/quipu-lessons/runtimes/rust/rustfmt.toml"))
        .args(course_files(root, "rs")?))?;

    // Not every installation of Go puts gofmt on the path.
    let goroot = run_quietly(tools::command(root, "go")?.args(["env", "GOROOT"]), &[0])?.printed;
    let mut gofmt = Command::new(Path::new(goroot.trim()).join("bin/gofmt"));
    gofmt.arg("-l").args(course_files(root, "go")?);
    gofmt.args(["examples/go", "tests/go-library"].map(|it| root.join(it)));
    let unformatted = run_quietly(&mut gofmt, &[0])?.printed;
    if unformatted.trim().is_empty() {
        Ok(())
    } else {
        Err(anyhow!("run `gofmt -w` on:\n{unformatted}"))
    }
}

/// Returns the directories of the main workspace and of the separate ones.
fn workspaces(root: &Path) -> Result<Vec<PathBuf>> {
    let mut manifests = tree::files(root, "")?;
    manifests.retain(|path| path.ends_with("Cargo.toml"));

    let mut directories = Vec::new();
    for manifest in manifests {
        let text = fs::read_to_string(&manifest)
            .with_context(|| format!("cannot read {}", manifest.display()))?;
        if text.lines().any(|line| line == "[workspace]") {
            directories.extend(manifest.parent().map(Path::to_path_buf));
        }
    }
    Ok(directories)
}

/// Returns the course's programs and runtimes in one language. They belong to no package.
fn course_files(root: &Path, extension: &str) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for directory in ["topics", "challenges", "runtimes"] {
        files.extend(tree::files(
            root,
            &format!("crates/quipu-lessons/{directory}"),
        )?);
    }
    files.retain(|file| file.extension().is_some_and(|found| found == extension));

    // The other Rust files of a topic are its lesson, which `cargo fmt` checks.
    let topics = root.join("crates/quipu-lessons/topics");
    files.retain(|file| {
        let stem = file.file_stem().unwrap_or_default();
        !file.starts_with(&topics) || stem == "start" || stem == "solution"
    });
    Ok(files)
}

#[cfg(test)]
mod tests {
    #[test]
    fn nested_workspaces_are_found_but_members_are_not() {
        let root = crate::root();
        let workspaces = super::workspaces(&root).unwrap();
        for name in ["", "bench", "bench/rivals", "examples/rust-node"] {
            assert!(workspaces.contains(&root.join(name)), "{name}");
        }
        assert!(!workspaces.contains(&root.join("xtask")));
    }
}
