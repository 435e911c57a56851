//! Work that several steps need, and that runs only once.

use std::sync::OnceLock;

use anyhow::{Result, bail};

/// A job that several steps share. It runs at most once in a process.
pub(crate) struct SharedJob(OnceLock<Result<()>>);

impl SharedJob {
    pub(crate) const fn new() -> Self {
        Self(OnceLock::new())
    }

    /// Runs `job` on the first call. Later calls wait for it, and return the same result.
    pub(crate) fn run(&self, job: impl FnOnce() -> Result<()>) -> Result<()> {
        match self.0.get_or_init(job) {
            Ok(()) => Ok(()),
            // The error cannot be cloned, so each caller gets its text.
            Err(error) => bail!("{error:#}"),
        }
    }
}
