//! Step `format`: checks the formatting of the [`WORKSPACES`], and of the course's Rust and Go programs.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, anyhow};

use crate::command::{cargo, run, run_quietly};
use crate::{tools, tree};

/// The manifests of the main workspace, and of the separate ones whose formatting is checked.
const WORKSPACES: [&str; 5] = [
    "Cargo.toml",
    "bench/Cargo.toml",
    "fuzz/Cargo.toml",
    "npm/Cargo.toml",
    "web/bindgen/Cargo.toml",
];

pub(crate) fn check(root: &Path) -> Result<()> {
    for manifest in WORKSPACES {
        run(cargo(&root.join(manifest).with_file_name("")).args(["fmt", "--check"]))?;
    }

    // The course's programs have the settings of a learner's project.
    run(Command::new("rustfmt")
        .args(["--check", "--edition=2024", "--config-path"])
        .arg(root.join("crates/quipu-lessons/runtimes/rust/rustfmt.toml"))
        .args(course_files(root, "rs")?))?;

    // Not every installation of Go puts gofmt on the path.
    let goroot = run_quietly(tools::command(root, "go")?.args(["env", "GOROOT"]), &[0])?.printed;
    let mut gofmt = Command::new(Path::new(goroot.trim()).join("bin/gofmt"));
    let unformatted = run_quietly(gofmt.arg("-l").args(course_files(root, "go")?), &[0])?.printed;
    if unformatted.trim().is_empty() {
        Ok(())
    } else {
        Err(anyhow!("run `gofmt -w` on:\n{unformatted}"))
    }
}

/// Returns the course's programs and runtimes in one language. They belong to no package.
fn course_files(root: &Path, extension: &str) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for directory in ["tasks", "challenges", "runtimes"] {
        files.extend(tree::files(
            root,
            &format!("crates/quipu-lessons/{directory}"),
        )?);
    }
    files.retain(|file| file.extension().is_some_and(|found| found == extension));
    Ok(files)
}
