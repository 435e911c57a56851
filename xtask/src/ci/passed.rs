//! Remembers that a check has passed, so that it can be skipped while its inputs are unchanged.
//!
//! The record is an empty file in the user's cache, named after a hash of the inputs. It is outside the repository, so
//! a commit cannot mark its own check as passed.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use sha2::{Digest, Sha256};

use crate::{tools, tree};

/// The path of the file which records that a check has passed with certain inputs.
#[derive(PartialEq)]
pub(crate) struct PassRecord(PathBuf);

impl PassRecord {
    /// Hashes the inputs: the source files in `directories` and `xtask/src`, and the `versions` of the programs used.
    pub(crate) fn new(root: &Path, directories: &[&str], versions: &str) -> Result<Self> {
        let mut files = Vec::new();
        for directory in directories.iter().chain(&["xtask/src"]) {
            files.extend(tree::files(root, directory)?);
        }
        Self::of_files(root, &files, versions)
    }

    /// Hashes the names and contents of `files`, and a text that describes all other inputs.
    pub(crate) fn of_files(root: &Path, files: &[PathBuf], others: &str) -> Result<Self> {
        let mut hash = Sha256::new();
        hash.update(Sha256::digest(others));
        for path in files {
            let content =
                fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
            let name = path.strip_prefix(root).unwrap_or(path);
            hash.update(Sha256::digest(name.as_os_str().as_encoded_bytes()));
            hash.update(Sha256::digest(content));
        }

        let digits: Vec<String> = hash
            .finalize()
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        Ok(Self(
            tools::cache(root).join("passed").join(digits.concat()),
        ))
    }

    /// True if the check has passed with these inputs.
    pub(crate) fn is_recorded(&self) -> bool {
        self.0.exists()
    }

    /// Removes the record.
    #[cfg(test)]
    pub(crate) fn forget(&self) {
        fs::remove_file(&self.0).unwrap();
    }

    /// Records that the check has passed.
    pub(crate) fn record(&self) -> Result<()> {
        let written =
            fs::create_dir_all(self.0.with_file_name("")).and_then(|()| fs::write(&self.0, ""));
        written.with_context(|| format!("cannot write {}", self.0.display()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_change_of_an_input_needs_another_record() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        fs::create_dir_all(root.join("xtask/src")).unwrap();
        fs::create_dir_all(root.join("proofs/more")).unwrap();
        let record = |version| PassRecord::new(root, &["proofs"], version).unwrap().0;

        let mut seen = BTreeSet::from([record("1"), record("2")]);
        assert_eq!(seen.len(), 2);
        for (file, content) in [
            ("proofs/A.v", "a"),
            ("proofs/A.v", "b"),
            ("proofs/more/B", ""),
            ("xtask/src/a", ""),
        ] {
            fs::write(root.join(file), content).unwrap();
            assert!(seen.insert(record("1")), "{file}");
        }
        fs::rename(root.join("proofs/A.v"), root.join("proofs/C.v")).unwrap();
        assert!(seen.insert(record("1")));

        fs::write(root.join("unrelated"), "").unwrap();
        assert!(seen.contains(&record("1")));
    }
}
