//! The files that the archive and the Debian package have in common.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::command::run;
use crate::{dirs, tree};

/// The manual and the deployment files. They keep their paths, so that links between them work.
const DOCS: [&str; 16] = [
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "README.md",
    "SECURITY.md",
    "bench/README.md",
    "crates/quipu-node/src/nodes/README.md",
    "server/quipu-server/src/http/protocol.md",
    "deploy",
    "docs",
    "examples/rust-node/README.md",
    "npm/README.md",
    "proofs/README.md",
    "tests/interop/README.md",
];

/// Copies the stripped program into a directory.
pub(super) fn copy_program(program: &Path, directory: &Path) -> Result<()> {
    dirs::create(directory)?;
    run(Command::new("strip")
        .arg("-o")
        .arg(directory.join("quipu"))
        .arg(program))
}

/// Copies the manual and the deployment files into a directory.
pub(super) fn copy_docs(root: &Path, directory: &Path) -> Result<()> {
    DOCS.iter()
        .try_for_each(|path| copy(&root.join(path), &directory.join(path)))
}

/// Copies a file, or a directory with its content.
pub(super) fn copy(from: &Path, to: &Path) -> Result<()> {
    if !from.is_dir() {
        dirs::create(to.parent().unwrap_or(to))?;
        fs::copy(from, to).with_context(|| format!("cannot copy {}", from.display()))?;
        return Ok(());
    }

    for path in tree::entries(from)? {
        copy(&path, &to.join(path.file_name().unwrap_or_default()))?;
    }
    Ok(())
}

/// Writes a file with these Unix permissions, and creates its directory.
pub(super) fn write(file: &Path, text: &str, mode: u32) -> Result<()> {
    dirs::create(file.parent().unwrap_or(file))?;
    fs::write(file, text)
        .and_then(|()| fs::set_permissions(file, fs::Permissions::from_mode(mode)))
        .with_context(|| format!("cannot write {}", file.display()))
}
