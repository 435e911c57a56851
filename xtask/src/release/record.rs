//! Records samples of a release's stored data, which the tests of every later release open.
//! `docs/internals/formats.md` lists them.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::ci::QUIPU;
use crate::ci::rust_tests::cargo_test;
use crate::command::{run, run_quietly};
use crate::js::npm;
use crate::tools::{self, CHROMIUM, NATS, REDIS_CLI};

/// The arguments of `cargo test` for each test that writes a recording when `QUIPU_RECORD` or `QUIPU_RELEASE` is set.
const TESTS: [&[&str]; 3] = [
    &[
        "--test",
        "laws",
        "--",
        "--include-ignored",
        "every_released_state",
    ],
    &["--test", "cli", "--", "--include-ignored", "saved_runs"],
    &["--test", "serve", "--", "--ignored", "this_release_records"],
];

/// Records the last commit under its hash. Fails if the working tree differs from it. Returns the last line to print.
pub(crate) fn release(root: &Path) -> Result<String> {
    ensure_clean(root)?;

    let mut git = Command::new("git");
    let commit = run_quietly(
        git.current_dir(root)
            .args(["rev-parse", "--short=7", "HEAD"]),
        &[0],
    )?
    .printed;
    let commit = commit.trim();

    tools::ensure(root, &[CHROMIUM, NATS, REDIS_CLI])?;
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

/// Fails if the working tree has uncommitted changes or untracked files. The recordings are built from that tree.
fn ensure_clean(root: &Path) -> Result<()> {
    let mut git = Command::new("git");
    git.current_dir(root)
        .args(["status", "--porcelain", "--untracked-files=normal"]);
    let changes = run_quietly(&mut git, &[0])?.printed;
    ensure!(
        changes.is_empty(),
        "the working tree differs from the last commit; commit or remove these changes:\n{}",
        changes.trim_end()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs git"]
    fn a_tree_with_uncommitted_changes_is_not_recorded() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        run_quietly(Command::new("git").current_dir(root).arg("init"), &[0]).unwrap();
        ensure_clean(root).unwrap();

        std::fs::write(root.join("new.rs"), "").unwrap();
        let error = release(root).unwrap_err().to_string();
        assert!(error.ends_with("these changes:\n?? new.rs"), "{error}");
    }
}
