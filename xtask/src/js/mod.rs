//! Builds and tests the parts that run in JavaScript: the npm package, its examples, and the course.

pub(crate) mod example;
pub(crate) mod npm;
mod wasm;
pub(crate) mod web;

use std::sync::OnceLock;

use anyhow::{Result, bail};

/// A build that several steps share. It runs at most once in a process.
struct SharedBuild(OnceLock<Result<()>>);

impl SharedBuild {
    const fn new() -> Self {
        Self(OnceLock::new())
    }

    /// Runs `build` on the first call. Later calls wait for it, and return the same result.
    fn run(&self, build: impl FnOnce() -> Result<()>) -> Result<()> {
        match self.0.get_or_init(build) {
            Ok(()) => Ok(()),
            // The error cannot be cloned, so each caller gets its text.
            Err(error) => bail!("{error:#}"),
        }
    }
}
