//! Tests `quipu-crdt/client` against real sites, in Node and in Chromium, and starts its examples.
//!
//! The tests of states and of the examples need WebAssembly modules, whose first build takes minutes. They
//! therefore run only after a change of the client or of the examples, and before a release. The other tests
//! always run.

use std::path::Path;
use std::process::Command;

use crate::checksums::Inputs;
use crate::command::run;
use crate::npm;
use crate::steps::{QUIPU, build_quipu};

/// The directory of the tests, from the root of the repository.
const TESTS: &str = "npm/tests/client";

const WITHOUT_WASM: [&str; 2] = ["keys.test.js", "likes.test.js"];

/// Runs the tests without WebAssembly, or all tests if their inputs have changed.
pub(crate) fn check_if_changed(root: &Path) -> Result<(), String> {
    if !inputs(root)?.are_unchanged() {
        return check(root);
    }
    println!(
        "the client and its examples are unchanged; `cargo xtask test build examples` runs all their tests"
    );
    let mut install = Command::new("npm");
    install.current_dir(root.join("npm")).args([
        "ci",
        "--include=dev",
        "--ignore-scripts",
        "--prefer-offline",
    ]);
    run(install.args(["--no-audit", "--no-fund", "--loglevel=error"]))?;
    test(root, WITHOUT_WASM.into_iter())
}

/// Builds the npm package, and runs all tests.
pub(crate) fn check(root: &Path) -> Result<(), String> {
    npm::build(root)?;
    let inputs = inputs(root)?;
    test(root, inputs.files.iter().map(String::as_str).filter(|file| file.ends_with(".test.js")))?;
    inputs.remember()
}

/// Builds the server and the npm package, and runs an example until it is interrupted.
pub(crate) fn example(root: &Path, name: &str) -> Result<String, String> {
    build_quipu(root)?;
    npm::build(root)?;
    // Unlike `run`, this leaves stdin connected: the launcher reads commands.
    let status = node(root).current_dir(root).args(["examples/launcher/start.js", name]).status();
    match status.map_err(|error| format!("cannot run node: {error}"))? {
        status if status.success() => Ok("the example has stopped".to_owned()),
        status => Err(format!("the example failed: {status}")),
    }
}

fn test<'a>(root: &Path, files: impl Iterator<Item = &'a str>) -> Result<(), String> {
    run(node(root).current_dir(root.join(TESTS)).args(["--test", "--test-concurrency=2"]).args(files))
}

fn node(root: &Path) -> Command {
    let mut node = Command::new("node");
    node.env("QUIPU", root.join(QUIPU));
    node
}

fn inputs(root: &Path) -> Result<Inputs, String> {
    let examples = ["launcher", "notes", "shop"].map(|name| format!("../../../examples/{name}/*.[hj]*"));
    let [launcher, notes, shop] = &examples;
    Inputs::listed(&root.join(TESTS), &["*.js", "../../client", launcher, notes, shop])
}
