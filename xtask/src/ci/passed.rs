//! Remembers that a check has passed, so that it can be skipped while its inputs are unchanged.
//!
//! The record is an empty file in the user's cache, named after a hash of the inputs. It is outside the repository, so
//! a commit cannot mark its own check as passed.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::tools;

/// The path of the file which records that a check has passed with certain inputs.
#[derive(PartialEq)]
pub(crate) struct PassRecord(PathBuf);

impl PassRecord {
    /// The record for the inputs with this hash.
    pub(crate) fn new(root: &Path, hash: &[u8]) -> Self {
        Self(tools::cache(root).join("passed").join(hex::encode(hash)))
    }

    /// True if the check has passed with these inputs.
    pub(crate) fn is_recorded(&self) -> bool {
        self.0.exists()
    }

    /// Removes the record, if there is one.
    pub(crate) fn forget(&self) -> Result<()> {
        if !self.is_recorded() {
            return Ok(());
        }
        fs::remove_file(&self.0).with_context(|| format!("cannot remove {}", self.0.display()))
    }

    /// Records that the check has passed.
    pub(crate) fn record(&self) -> Result<()> {
        let written =
            fs::create_dir_all(self.0.with_file_name("")).and_then(|()| fs::write(&self.0, ""));
        written.with_context(|| format!("cannot write {}", self.0.display()))
    }
}
