//! Records a release's API, and samples of its stored data, for the compatibility tests.
//! `docs/internals/formats.md` lists them.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::ci::QUIPU;
use crate::ci::rust_tests::cargo_test;
use crate::command::{run, run_quietly};
use crate::js::npm;
use crate::tools::{self, CHROMIUM, NATS};

/// The arguments of `cargo test` for each test that writes a recording when `QUIPU_RECORD` or `QUIPU_RELEASE` is set.
const TESTS: [&[&str]; 4] = [
    &["--test", "laws", "every_released_state"],
    &["--test", "cli", "--", "--include-ignored", "saved_runs"],
    &["--test", "serve", "--", "--ignored", "this_release_records"],
    &["--test", "compatibility", "--", "--ignored"],
];

/// Records the working tree under the hash of the last commit. Returns the last line to print.
pub(crate) fn release(root: &Path) -> Result<String> {
    let mut git = Command::new("git");
    let commit = run_quietly(
        git.current_dir(root)
            .args(["rev-parse", "--short=7", "HEAD"]),
        &[0],
    )?
    .printed;
    let commit = commit.trim();

    tools::ensure(root, &[CHROMIUM, NATS])?;
    npm::build(root)?;

    for test in TESTS {
        let mut cargo = cargo_test(root);
        cargo
            .args(test)
            .env("QUIPU_RECORD", "release")
            .env("QUIPU_RELEASE", commit);
        run(&mut cargo)?;
    }

    for script in [
        "web/tests/released.test.mjs",
        "npm/tests/client/released.test.js",
    ] {
        let mut node = Command::new("node");
        run(node
            .current_dir(root)
            .args([script, "record", commit])
            .env("QUIPU", root.join(QUIPU)))?;
    }

    Ok(format!(
        "recorded {commit}: commit the new files, and never change them"
    ))
}
