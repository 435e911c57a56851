//! Builds the program of the latest release, for the tests of upgrades.
//!
//! A release never changes, so its program is built once and kept in `~/.cache/quipu/releases`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow};

use crate::ci::rust_tests::{self, ignored};
use crate::command::{cargo, compiled_files, run, run_quietly};
use crate::{dirs, tools, tree};

const LATEST: &str = "7e23685";

/// Step `upgrade`: runs the upgrade tests from the [`LATEST`] release.
pub(crate) fn check_upgrades(root: &Path) -> Result<()> {
    install(root, LATEST)?;
    run(rust_tests::runner(root)?
        .arg("upgrade::")
        .args(ignored::skip_arguments(root, "upgrade")?)
        .env("QUIPU_PREVIOUS", program(root, LATEST)))
}

/// True if these paths have not changed since the latest release, which has passed all checks. False without Git.
pub(crate) fn is_as_released(root: &Path, paths: &[&str]) -> bool {
    is_unchanged(root, LATEST, paths)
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

/// Returns the program of the [`LATEST`] release. Builds it first unless it is cached.
pub(crate) fn latest_program(root: &Path) -> Result<PathBuf> {
    install(root, LATEST)?;
    Ok(program(root, LATEST))
}

/// The path of a release's program in `target/tools/bin`.
fn program(root: &Path, commit: &str) -> PathBuf {
    root.join(tools::TOOLS).join(format!("bin/quipu-{commit}"))
}

/// Copies the program of a release into the tools directory. Builds it first unless it is cached.
fn install(root: &Path, commit: &str) -> Result<()> {
    let name = format!("releases/quipu-{commit}-{}", std::env::consts::ARCH);
    let cached = tools::cache(root).join(name);
    if !cached.exists() {
        println!("building the release {commit} as {}", cached.display());
        build(root, commit, &cached)?;
    }
    copy(&cached, &program(root, commit))
}

/// Builds an unoptimized `quipu` from `commit`, and copies it to `program`.
///
/// The build reuses the dependencies that the step `build` has compiled, wherever versions, features and profile agree.
fn build(root: &Path, commit: &str, program: &Path) -> Result<()> {
    let sources = root.join("target").join(commit);
    extract(root, commit, &sources)?;
    // Cargo would merge the release's aliases with today's, and fails if one has changed its form.
    dirs::remove(&sources.join(".cargo"))?;

    // With the whole workspace and an example, cargo selects the same features as for the tests.
    let mut build = cargo(&sources);
    build
        .args(["build", "--quiet", "--locked", "--workspace"])
        .args(["--bin", "quipu", "--example", "phones"]);
    // Intermediate files are shared. The program is not, because it would replace today's.
    build
        .env("CARGO_BUILD_BUILD_DIR", root.join("target"))
        .env("CARGO_TARGET_DIR", sources.join("target"));

    build
        .env("CARGO_INCREMENTAL", "0")
        .env("CARGO_PROFILE_DEV_DEBUG", "none")
        .env("CARGO_PROFILE_DEV_DEBUG_ASSERTIONS", "false");
    for package in tree::members(&sources)? {
        let setting = format!("profile.dev.package.{}.opt-level=0", package.name);
        build.args(["--config", &setting]);
    }

    // Some tests take the newest library in the shared directory for today's.
    for file in compiled_files(&mut build)? {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with("libquipu") {
            fs::remove_file(&file).with_context(|| format!("cannot remove {name}"))?;
        }
    }

    copy(&sources.join("target/debug/quipu"), program)?;
    dirs::remove(&sources)
}

/// Writes the files of `commit` into the directory `sources`.
fn extract(root: &Path, commit: &str, sources: &Path) -> Result<()> {
    dirs::create(sources)?;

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
        .current_dir(sources)
        .arg("-xmf")
        .arg(&archive))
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
