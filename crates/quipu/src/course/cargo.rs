//! Builds a Rust project in a target directory that all projects share, so that dependencies are compiled once.
//!
//! All projects have the same package name, and Cargo compares only modification times, so it could reuse the binary of
//! another project. A lock therefore allows one build at a time, and the package's artifacts are removed whenever the
//! project changes.

use std::env;
use std::fs::{self, File};
use std::io::{self, IsTerminal, stderr};
use std::path::{Path, PathBuf};

use quipu_harness::world::lockstep::user_cache;
use serde_json::Value as Json;

use super::project::Project;
use super::toolchain::{Build, BuildError};

const LOCKFILE: &str = "Cargo.lock";

/// Builds the project, and returns the path of its own copy of the binary. A project without a `Cargo.lock` first gets
/// that of the previous build.
pub(super) fn build(build: &Build) -> Result<PathBuf, BuildError> {
    let project = &build.project;
    let shared = shared_directory(project)?;
    let lock = File::create(shared.join("lock")).map_err(write_error(&shared))?;
    lock.lock().map_err(write_error(&shared))?;

    // With the versions of the previous project, a build needs no network and finds its dependencies compiled.
    let own_lockfile = project.path(LOCKFILE);
    let shared_lockfile = shared.join(LOCKFILE);
    if !own_lockfile.exists() && shared_lockfile.exists() {
        fs::copy(&shared_lockfile, &own_lockfile).map_err(write_error(&own_lockfile))?;
    }
    let target = shared.join("target");
    clean_if_project_changed(build, &target)?;
    if !shared_lockfile.exists() {
        build.set_activity("building the dependencies, which only the first Rust project does");
    }
    let artifact = compile(build, &target)?;
    // Without this copy, the next project resolves its versions itself.
    let _ = fs::copy(&own_lockfile, &shared_lockfile);

    // Renaming also replaces a binary that is running.
    let temporary = project.path(".quipu/solution.new");
    let binary = project.path(".quipu/solution");
    fs::copy(artifact, &temporary)
        .and_then(|_| fs::rename(&temporary, &binary))
        .map_err(write_error(&binary))?;
    Ok(binary)
}

/// Creates `$XDG_CACHE_HOME/quipu/cargo` or `~/.cache/quipu/cargo`, or else a directory in the project.
fn shared_directory(project: &Project) -> Result<PathBuf, BuildError> {
    let own = project.path(".quipu/cargo");
    let cache = user_cache().map(|cache| cache.join("cargo"));
    fs::create_dir_all(project.path(".quipu")).map_err(write_error(&own))?;

    let directory = cache
        .filter(|cache| fs::create_dir_all(cache).is_ok())
        .unwrap_or(own);
    fs::create_dir_all(&directory)
        .and_then(|()| fs::canonicalize(&directory))
        .map_err(write_error(&directory))
}

/// Runs `cargo clean` for the package if the last build was of another project.
///
/// A marker file has the path of that project. The project and the shared directory each have a copy, so a new project
/// at the path of a deleted one counts as another project.
fn clean_if_project_changed(build: &Build, target: &Path) -> Result<(), BuildError> {
    let project = &build.project;
    let own = project.path(".quipu/cargo-mark");
    let shared = target.with_file_name("mark");
    let path = fs::canonicalize(&project.directory).map_err(write_error(&project.directory))?;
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

    fs::write(&own, mark).map_err(write_error(&own))?;
    fs::write(&shared, mark).map_err(write_error(&shared))
}

/// Runs `cargo build`, and returns the path of the executable in `target`.
fn compile(build: &Build, target: &Path) -> Result<PathBuf, BuildError> {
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
        let message: Json = serde_json::from_str(line).ok()?;
        message["executable"].as_str().map(PathBuf::from)
    };
    messages
        .lines()
        .rev()
        .find_map(executable)
        .ok_or(BuildError::NoExecutable)
}

fn write_error(path: &Path) -> impl Fn(io::Error) -> BuildError {
    move |source| BuildError::Write {
        path: path.to_owned(),
        source,
    }
}
