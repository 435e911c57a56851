//! Builds the programs of earlier releases, for the tests of upgrades.
//!
//! A release never changes, so its program is built once and kept in `~/.cache/quipu/releases`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow};

use crate::ci::rust_tests;
use crate::command::{cargo, run, run_quietly};
use crate::dirs;
use crate::tools::{self, GIT, Tool};

/// The oldest release. Some tests find its program as `target/tools/bin/quipu-a41cb8c`.
const OLDEST: &str = "a41cb8c";

/// The releases from which a running cluster is upgraded: the last one with an older format, and the latest.
const PREVIOUS: [&str; 2] = ["1318f10", "27baa1b"];

pub(crate) const TOOLS: &[Tool] = &[
    GIT,
    Tool::Release(OLDEST),
    Tool::Release(PREVIOUS[0]),
    Tool::Release(PREVIOUS[1]),
];

/// Step `upgrade`: runs the upgrade tests from each of the [`PREVIOUS`] releases.
pub(crate) fn check_upgrades(root: &Path) -> Result<()> {
    for commit in PREVIOUS {
        run(rust_tests::runner(root)?
            .arg("upgrade::")
            .env("QUIPU_PREVIOUS", program(root, commit)))?;
    }
    Ok(())
}

/// True if these paths have not changed since the latest release, which has passed all checks. False without Git.
pub(crate) fn is_as_released(root: &Path, paths: &[&str]) -> bool {
    let [.., latest] = PREVIOUS;
    is_unchanged(root, latest, paths)
}

fn is_unchanged(root: &Path, commit: &str, paths: &[&str]) -> bool {
    let lists_nothing = |arguments: &[&str]| {
        let mut git = Command::new("git");
        git.current_dir(root).args(arguments).arg("--").args(paths);
        run_quietly(&mut git, &[0]).is_ok_and(|finished| finished.printed.is_empty())
    };
    lists_nothing(&["diff", "--name-only", commit])
        && lists_nothing(&["ls-files", "--others", "--exclude-standard"])
}

/// The path of a release's program in `target/tools/bin`.
pub(crate) fn program(root: &Path, commit: &str) -> PathBuf {
    root.join(tools::TOOLS).join(format!("bin/quipu-{commit}"))
}

/// The path of a release's program in the cache.
pub(crate) fn cache_path(root: &Path, commit: &str) -> PathBuf {
    tools::cache(root).join(format!(
        "releases/quipu-{commit}-{}",
        std::env::consts::ARCH
    ))
}

/// Copies the program of a release into the tools directory. Builds it first unless it is cached.
pub(crate) fn install(root: &Path, commit: &str) -> Result<()> {
    let cached = cache_path(root, commit);
    if !cached.exists() {
        build(root, commit, &cached)?;
    }
    copy(&cached, &program(root, commit))
}

/// Builds an unoptimized `quipu` from `commit`, and copies it to `program`.
///
/// Releases share most of their dependencies, so they share a target directory.
fn build(root: &Path, commit: &str, program: &Path) -> Result<()> {
    let sources = root.join("target").join(commit);
    dirs::create(&sources)?;

    let archive = sources.join("sources.tar");
    let mut git = Command::new("git");
    git.current_dir(root)
        .arg("archive")
        .arg("--output")
        .arg(&archive)
        .arg(commit);
    let hint =
        "the tests of upgrades need the whole history: use `git clone`, or `git fetch --unshallow`";
    run_quietly(&mut git, &[0]).map_err(|error| anyhow!("{error:#}\n{hint}"))?;
    // The files get the current time, so that cargo does not take them for those of another release.
    run(Command::new("tar")
        .current_dir(&sources)
        .arg("-xmf")
        .arg(&archive))?;

    let mut build = cargo(&sources);
    build.args([
        "build",
        "--quiet",
        "--locked",
        "--package",
        "quipu",
        "--bin",
        "quipu",
        "--target-dir",
        "../releases",
    ]);
    // The tests only need the server, so no crate is optimized. If a release lacks one of these, cargo only warns.
    for package in [
        "crdt", "harness", "lua", "node", "sim", "site", "store", "study",
    ] {
        build
            .arg("--config")
            .arg(format!("profile.dev.package.quipu-{package}.opt-level=0"));
    }
    build.args(["--config", "profile.dev.package.serde_json.opt-level=0"]);
    run(build
        .env("CARGO_PROFILE_DEV_DEBUG", "none")
        .env("CARGO_INCREMENTAL", "0"))?;

    copy(&root.join("target/releases/debug/quipu"), program)?;
    dirs::remove(&sources)
}

/// Copies a program. An interrupted copy leaves nothing at `to`.
fn copy(from: &Path, to: &Path) -> Result<()> {
    let partial = to.with_extension(std::process::id().to_string());
    let directory = to.parent().unwrap_or(to);
    let copied = fs::create_dir_all(directory).and_then(|()| fs::copy(from, &partial));
    copied
        .and_then(|_| fs::rename(&partial, to))
        .with_context(|| format!("cannot write {}", to.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs git"]
    fn a_new_or_edited_file_differs_from_the_release() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        fs::write(root.join("old.v"), "proved").unwrap();
        for arguments in [
            "init",
            "add .",
            "-c user.name=a -c user.email=a commit -m release",
        ] {
            let mut git = Command::new("git");
            run_quietly(git.current_dir(root).args(arguments.split(' ')), &[0]).unwrap();
        }
        assert!(is_unchanged(root, "HEAD", &["."]));
        assert!(!is_unchanged(root, "no-such-commit", &["."]));

        fs::write(root.join("new.v"), "").unwrap();
        assert!(!is_unchanged(root, "HEAD", &["."]));
        assert!(is_unchanged(root, "HEAD", &["old.v"]));
        fs::write(root.join("old.v"), "admitted").unwrap();
        assert!(!is_unchanged(root, "HEAD", &["old.v"]));
    }
}
