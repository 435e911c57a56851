//! Builds the npm package in the directory `npm`, and tests it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};

use super::wasm;
use crate::ci::QUIPU;
use crate::command::{run, run_quietly};
use crate::tools::toolchain::WASM;
use crate::tools::{self, NODE, NPM, Tool};

/// The families of classes. Each is a cargo feature and gets its own WebAssembly module, so that a page loads only the
/// families that it uses.
const FAMILIES: [&str; 7] = [
    "cart",
    "counters",
    "document",
    "maps",
    "registers",
    "sets",
    "text",
];

/// The arguments that optimize `quipu-crdt` for size too. A cart has much code there, and little work to do.
const OPTIMIZE_FOR_SIZE: [&str; 2] = [
    "--config",
    "profile.release.package.quipu-crdt.opt-level='s'",
];

/// The profile of `npm/Cargo.toml` with which the modules are compiled.
#[derive(Clone, Copy, PartialEq)]
enum Profile {
    Release,
    /// Compiles sooner, and makes larger modules.
    Quick,
}

/// `cargo xtask npm`: builds the tarball. It compiles no server and runs no test.
pub(crate) fn build_tarball(root: &Path) -> Result<String> {
    build(root)?;
    let tarball = pack(root, &root.join("npm/dist"))?;
    Ok(format!(
        "the package is built; install it in a project with: npm install {}",
        tarball.display()
    ))
}

/// Step `npm`: checks the package against its generated types, and runs its tests and those of the client.
pub(crate) fn check(root: &Path) -> Result<()> {
    run_scripts(root, Profile::Quick, &["lint", "test"])
}

/// Step `shipped-npm`: runs these tests on the build that users get, and checks its sizes.
pub(crate) fn check_shipped(root: &Path) -> Result<()> {
    run_scripts(root, Profile::Release, &["test:sizes", "test"])
}

/// Step `bundlers`: installs the package in a fresh project of each bundler.
pub(crate) fn check_bundlers(root: &Path) -> Result<()> {
    run_scripts(root, Profile::Release, &["test:bundlers"])
}

/// Builds the package in `npm/dist`.
pub(crate) fn build(root: &Path) -> Result<()> {
    run_scripts(root, Profile::Release, &[])
}

/// Builds the package, and runs scripts of its `package.json`. Steps take turns, because they share `npm/dist`.
fn run_scripts(root: &Path, profile: Profile, scripts: &[&str]) -> Result<()> {
    static BUILT: Mutex<Option<Profile>> = Mutex::new(None);

    let mut built = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
    if built.take() != Some(profile) {
        build_with(root, profile)?;
    }
    *built = Some(profile);

    scripts
        .iter()
        .try_for_each(|script| run_script(root, "npm", script))
}

fn build_with(root: &Path, profile: Profile) -> Result<()> {
    tools::ensure(
        root,
        &[NODE, NPM, Tool::RustTarget(WASM), Tool::NodeModules("npm")],
    )?;

    let directory = root.join("npm");
    let profile_flag = match profile {
        Profile::Release => "--profile=release",
        Profile::Quick => "--profile=quick",
    };
    wasm::build(root, &directory, &[profile_flag], &directory.join("dist"))?;
    for family in FAMILIES {
        let mut arguments = vec![profile_flag, "--no-default-features", "--features", family];
        if family == "cart" && profile == Profile::Release {
            arguments.extend(OPTIMIZE_FOR_SIZE);
        }
        wasm::build(
            root,
            &directory,
            &arguments,
            &directory.join("dist").join(family),
        )?;
    }

    for licence in ["LICENSE-APACHE", "LICENSE-MIT"] {
        fs::copy(root.join(licence), directory.join(licence))
            .with_context(|| format!("cannot copy {licence}"))?;
    }
    run_script(root, "npm", "build")
}

/// Writes the tarball of the built package into the existing directory `destination`, and returns its path.
pub(crate) fn pack(root: &Path, destination: &Path) -> Result<PathBuf> {
    let mut node = Command::new("node");
    let printed = run_quietly(node.arg(root.join("npm/pack.js")).arg(destination), &[0])?.printed;
    let tarball = printed
        .lines()
        .map(|line| destination.join(line))
        .find(|path| path.is_file());
    tarball.with_context(|| format!("{printed}npm/pack.js named no tarball"))
}

/// Runs `npm run SCRIPT` in the directory `project`. The variable `QUIPU` tells its tests where the server is.
pub(crate) fn run_script(root: &Path, project: &str, script: &str) -> Result<()> {
    let mut npm = tools::command(root, "npm")?;
    run(npm
        .current_dir(root.join(project))
        .args(["run", script])
        .env("QUIPU", root.join(QUIPU)))
}
