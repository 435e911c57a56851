//! Builds a Rust project in a target directory that all projects share, so that dependencies are compiled once.
//!
//! All projects have the same package name, and Cargo compares only the times of files. It would take one project's
//! binary for another's. A lock therefore admits one build at a time, and a change of project removes the package's
//! artifacts first.

use std::env;
use std::fs::{self, File};
use std::io::{self, IsTerminal, stderr};
use std::path::{Path, PathBuf};

use quipu_harness::world::lockstep::user_cache;
use serde_json::Value as Json;

use super::project::Project;
use super::toolchain::Build;

const LOCKFILE: &str = "Cargo.lock";

/// Builds the project, and returns the path of its own copy of the binary.
pub(super) fn build(build: &Build) -> Result<PathBuf, String> {
    let project = &build.project;
    let shared = directory(project)?;
    let lock = File::create(shared.join("lock")).map_err(failed(&shared))?;
    lock.lock().map_err(failed(&shared))?;

    // With the versions of the previous project, a build needs no network and finds its dependencies compiled.
    let (own_versions, shared_versions) = (project.path(LOCKFILE), shared.join(LOCKFILE));
    if !own_versions.exists() && shared_versions.exists() {
        fs::copy(&shared_versions, &own_versions).map_err(failed(&own_versions))?;
    }
    let target = shared.join("target");
    take_over(build, &target)?;
    if !shared_versions.exists() {
        build.note("building the dependencies, which only the first Rust project does");
    }
    let artifact = compile(build, &target)?;
    // Without this copy, the next project resolves its versions itself.
    let _ = fs::copy(&own_versions, &shared_versions);

    // Renaming also replaces a binary that is running.
    let (draft, binary) = (
        project.path(".quipu/solution.new"),
        project.path(".quipu/solution"),
    );
    fs::copy(artifact, &draft)
        .and_then(|_| fs::rename(&draft, &binary))
        .map_err(failed(&binary))?;
    Ok(binary)
}

/// Creates `$XDG_CACHE_HOME/quipu/cargo` or `~/.cache/quipu/cargo`, or else a directory in the project.
fn directory(project: &Project) -> Result<PathBuf, String> {
    let own = project.path(".quipu/cargo");
    let cache = user_cache().map(|cache| cache.join("cargo"));
    fs::create_dir_all(project.path(".quipu")).map_err(failed(&own))?;

    let directory = cache
        .filter(|cache| fs::create_dir_all(cache).is_ok())
        .unwrap_or(own);
    fs::create_dir_all(&directory)
        .and_then(|()| fs::canonicalize(&directory))
        .map_err(failed(&directory))
}

/// Makes Cargo forget the package if another project was built last.
///
/// The mark is in both directories, so it also tells apart two projects that have had the same path.
fn take_over(build: &Build, target: &Path) -> Result<(), String> {
    let project = &build.project;
    let (own, shared) = (
        project.path(".quipu/cargo-mark"),
        target.with_file_name("mark"),
    );
    let path = fs::canonicalize(&project.directory).map_err(failed(&project.directory))?;
    let mark = path.as_os_str().as_encoded_bytes();
    if [&own, &shared]
        .iter()
        .all(|file| fs::read(file).is_ok_and(|found| found == mark))
    {
        return Ok(());
    }

    if target.exists() {
        let mut command = build.command("cargo");
        let manifest =
            build.run(command.args(["metadata", "--quiet", "--no-deps", "--format-version=1"]))?;
        let manifest: Json = serde_json::from_str(&manifest).unwrap_or_default();
        let packages = manifest["packages"].as_array().into_iter().flatten();

        let mut command = build.command("cargo");
        command
            .args(["clean", "--quiet", "--target-dir"])
            .arg(target);
        for name in packages.filter_map(|package| package["name"].as_str()) {
            command.args(["--package", name]);
        }
        build.run(&mut command)?;
    }
    [&own, &shared]
        .iter()
        .try_for_each(|file| fs::write(file, mark).map_err(failed(file)))
}

fn compile(build: &Build, target: &Path) -> Result<PathBuf, String> {
    let has_colour = stderr().is_terminal() && env::var_os("NO_COLOR").is_none();
    let colour = if has_colour {
        "--color=always"
    } else {
        "--color=never"
    };
    let mut command = build.command("cargo");
    command.args([
        "build",
        "--quiet",
        "--message-format=json-render-diagnostics",
        colour,
    ]);
    let messages = build.run(command.arg("--target-dir").arg(target))?;

    let executable = |line| {
        Some(
            serde_json::from_str::<Json>(line).ok()?["executable"]
                .as_str()?
                .into(),
        )
    };
    messages
        .lines()
        .rev()
        .find_map(executable)
        .ok_or_else(|| "`cargo build` has built no program".into())
}

fn failed(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("cannot write {}: {error}", path.display())
}
