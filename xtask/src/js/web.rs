//! Builds and tests the course in the browser, which `quipu learn --open` shows.
//!
//! The course is one compressed page in the crate of the command line, so that users need neither Node nor a compiler
//! for WebAssembly. Only `cargo xtask web` rewrites that page. The steps test a fresh build, and compare the committed
//! page with its sources.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::{SharedBuild, wasm};
use crate::ci::QUIPU;
use crate::command::run;
use crate::js::npm::run_script;
use crate::tools::toolchain::WASM;
use crate::tools::{self, NODE, NPM, Tool};

/// The compressed page.
const PAGE: &str = "crates/quipu/src/commands/learn/course.html.z";

/// `cargo xtask web`: rewrites the committed page.
pub(crate) fn build(root: &Path) -> Result<String> {
    build_simulator(root)?;
    run(Command::new("node")
        .current_dir(root.join("web"))
        .arg("build.mjs")
        .arg(root.join(PAGE)))?;
    Ok(format!(
        "the course is {PAGE}; `cargo quipu learn --open` shows it"
    ))
}

/// Step `course`.
pub(crate) fn check(root: &Path) -> Result<()> {
    build_simulator(root)?;
    run_script(root, "web", "lint")?;
    run_script(root, "web", "test")
}

/// Step `full-course`.
pub(crate) fn check_all(root: &Path) -> Result<()> {
    build_simulator(root)?;
    run_script(root, "web", "test:all")
}

/// Step `page`.
pub(crate) fn check_committed(root: &Path) -> Result<()> {
    run(Command::new("node")
        .arg(root.join("web/tests/committed.mjs"))
        .env("QUIPU", root.join(QUIPU)))
}

/// Builds the simulator in `web/module`, once for all steps of a run.
fn build_simulator(root: &Path) -> Result<()> {
    static BUILD: SharedBuild = SharedBuild::new();
    BUILD.run(|| {
        tools::ensure(
            root,
            &[NODE, NPM, Tool::RustTarget(WASM), Tool::NodeModules("web")],
        )?;
        wasm::build(
            root,
            &root.join("crates/quipu-web"),
            &[],
            &root.join("web/module"),
        )
    })
}
