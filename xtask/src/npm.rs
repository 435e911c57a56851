//! `cargo xtask npm`: builds the npm package in the directory `npm`, and tests it in Node and in Chromium.
//! `cargo xtask npm --bundlers` also installs it into fresh projects, one for each bundler.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::command::{answers_version, run, run_quietly};
use crate::steps::{QUIPU, build_quipu};
use crate::wasm;

/// The families of classes. Each gets a module of its own, so that a page loads only those that it uses.
const FAMILIES: [&str; 7] = ["cart", "counters", "document", "maps", "registers", "sets", "text"];

/// Builds the package and runs its tests; with `bundlers`, also those in projects of users.
pub(crate) fn check(root: &Path, bundlers: bool) -> Result<String, String> {
    require("chromium", "tested")?;
    build(root)?;
    // The tests of the client start sites.
    build_quipu(root)?;
    run(npm(root).arg("test").env("QUIPU", root.join(QUIPU)))?;
    if bundlers {
        run(npm(root).args(["run", "test:bundlers"]))?;
    }
    let tarball = pack(root, &root.join("npm/dist"))?;
    Ok(format!("the package is built; install it in a project with: npm install {}", tarball.display()))
}

/// Builds the package in `npm/dist`.
pub(crate) fn build(root: &Path) -> Result<(), String> {
    require("node", "built")?;
    require("npm", "built")?;
    let directory = root.join("npm");
    wasm::build(root, &directory, &[], &directory.join("dist"))?;
    for family in FAMILIES {
        let features = ["--no-default-features", "--features", family];
        wasm::build(root, &directory, &features, &directory.join("dist").join(family))?;
    }
    for licence in ["LICENSE-APACHE", "LICENSE-MIT"] {
        fs::copy(root.join(licence), directory.join(licence))
            .map_err(|error| format!("{licence}: {error}"))?;
    }
    run(npm(root).args(["ci", "--no-audit", "--no-fund"]))?;
    run(npm(root).args(["run", "build"]))
}

/// Writes the tarball of the built package into the existing directory `destination`, and returns its path.
pub(crate) fn pack(root: &Path, destination: &Path) -> Result<PathBuf, String> {
    let mut node = Command::new("node");
    let printed = run_quietly(node.arg(root.join("npm/pack.js")).arg(destination), &[0])?.printed;
    let tarball = printed.lines().map(|line| destination.join(line)).find(|path| path.is_file());
    tarball.ok_or_else(|| format!("{printed}npm/pack.js named no tarball"))
}

fn npm(root: &Path) -> Command {
    let mut npm = Command::new("npm");
    npm.current_dir(root.join("npm"));
    npm
}

fn require(program: &str, purpose: &str) -> Result<(), String> {
    if answers_version(program, &[]) {
        Ok(())
    } else {
        Err(format!("{program}: missing; the npm package is {purpose} with it"))
    }
}
