//! Builds and tests the browser version of the course, which `quipu learn --open` shows.
//!
//! The course is one page that is committed in the crate `quipu`, so that users need neither Node nor a
//! WebAssembly compiler. Only `cargo xtask web` rewrites that page. The steps test a fresh build, and compare the
//! committed page with its sources.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::wasm;
use crate::ci::QUIPU;
use crate::command::run;
use crate::js::npm::run_script;
use crate::shared_job::SharedJob;
use crate::tools::toolchain::WASM;
use crate::tools::{self, NODE, NPM, Tool};

/// The directory of the committed page. `web/stored.mjs` explains its files.
const PAGE: &str = "crates/quipu/src/commands/learn/page";

/// The crate of the simulator.
const SIMULATOR: &str = "crates/quipu-web";

/// `cargo xtask web`: rewrites the committed page.
pub(crate) fn build(root: &Path) -> Result<String> {
    build_simulator(root)?;
    run(Command::new("node")
        .current_dir(root.join("web"))
        .args(["build.mjs", "--store"]))?;
    Ok(format!(
        "the course is in {PAGE}; `cargo quipu learn --open` shows it"
    ))
}

/// Step `course`: builds the simulator, and runs the course's linters and tests.
pub(crate) fn check(root: &Path) -> Result<()> {
    build_simulator(root)?;
    run_script(root, "web", "lint")?;
    run_script(root, "web", "test")
}

/// Step `firefox`: follows a learner through the course in Firefox.
pub(crate) fn check_firefox(root: &Path) -> Result<()> {
    build_simulator(root)?;
    run_script(root, "web", "test:firefox")
}

/// Step `full-course`: builds the simulator, and runs all tests of the course, including the slow ones.
pub(crate) fn check_all(root: &Path) -> Result<()> {
    build_simulator(root)?;
    run_script(root, "web", "test:all")
}

/// Step `page`: checks that the committed page is up to date.
pub(crate) fn check_committed(root: &Path) -> Result<()> {
    run(Command::new("node")
        .arg(root.join("web/tests/committed.mjs"))
        .env("QUIPU", root.join(QUIPU)))
}

/// Compiles the simulator, so that a later step finds it in cargo's cache.
pub(crate) fn prebuild(root: &Path) -> Result<()> {
    wasm::compile(root, &root.join(SIMULATOR), &["--release"]).map(drop)
}

/// Builds the simulator in `web/module`, once for all steps of a run.
fn build_simulator(root: &Path) -> Result<()> {
    static BUILD: SharedJob = SharedJob::new();
    BUILD.run(|| {
        tools::ensure(
            root,
            &[NODE, NPM, Tool::RustTarget(WASM), Tool::NodeModules("web")],
        )?;
        wasm::build(
            root,
            &root.join(SIMULATOR),
            &["--release"],
            &root.join("web/module"),
        )
    })
}
