//! `cargo xtask example`: starts an example of the JavaScript client.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::ci::{QUIPU, build_quipu};
use crate::js::npm;

/// Builds the server and the npm package, and runs an example until it is interrupted.
pub(crate) fn start(root: &Path, name: &str) -> Result<String> {
    npm::build(root)?;
    build_quipu(root)?;

    // Unlike `command::run`, this leaves stdin connected: the launcher reads commands.
    let mut node = Command::new("node");
    node.current_dir(root)
        .args(["examples/launcher/start.js", name])
        .env("QUIPU", root.join(QUIPU));
    let status = node.status().context("cannot run node")?;
    ensure!(status.success(), "the example failed: {status}");
    Ok("the example has stopped".to_owned())
}
