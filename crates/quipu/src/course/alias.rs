//! The alias `cargo quipu` inside a project, for a learner who has not installed `quipu`.
//!
//! The repository's alias runs the package `quipu` of the nearest workspace. A Rust project is a workspace of its own,
//! and a project outside the repository has no such alias. A project therefore gets an alias that names the manifest.

use std::env;

use serde_json::json;

use crate::test_flags::program_name;

/// The path of a project's settings for Cargo.
pub(super) const PATH: &str = ".cargo/config.toml";

/// Returns the text of that file, if `cargo quipu` has started this program.
pub(super) fn config() -> Option<String> {
    // `cargo run` sets this variable.
    let manifest = env::var("CARGO_MANIFEST_PATH")
        .ok()
        .filter(|_| program_name() == "cargo quipu")?;

    // These are the arguments of the repository's alias, so that both share one build. JSON's strings are valid TOML.
    let arguments = json!([
        "run",
        "--manifest-path",
        manifest,
        "--locked",
        "--profile",
        "quick",
        "--package",
        "quipu",
        "--no-default-features",
        "--config",
        "env.QUIPU_COMMAND='cargo quipu'",
        "--",
    ]);
    Some(format!(
        "# Makes `cargo quipu` work in this project. Change the path if you move Quipu's repository.\n\
         [alias]\n\
         quipu = \"quipu-in-project\"\n\
         quipu-in-project = {arguments}\n"
    ))
}
