//! Checks that the committed report of `quipu compare` is up to date, byte for byte.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::ci::QUIPU;
use crate::command::run_quietly;
use crate::{dirs, tree};

/// The directory of the committed report.
const COMMITTED: &str = "crates/quipu-study/report";

/// Creates the report again and compares each of its files with the committed one. Other files in that directory are
/// ignored.
pub(crate) fn check(root: &Path) -> Result<()> {
    let directory = dirs::scratch(root, "compare")?;
    let quipu = root.join(QUIPU);
    run_quietly(
        Command::new(quipu)
            .args(["compare", "--out"])
            .arg(&directory),
        &[0],
    )?;

    let files = files_in(&directory)?;
    for file in &files {
        let generated = read(&directory.join(file))?;
        let committed = read(&root.join(COMMITTED).join(file))?;
        if generated != committed {
            bail!(
                "{COMMITTED}/{} differs from the report of `quipu compare`; update it with: quipu compare --out {COMMITTED}",
                file.display()
            );
        }
    }

    println!(
        "{} files of {COMMITTED} equal the report of `quipu compare`",
        files.len()
    );
    Ok(())
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

/// All files below a directory as relative paths, sorted.
fn files_in(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut directories = vec![PathBuf::new()];
    while let Some(next) = directories.pop() {
        for entry in tree::entries(&directory.join(&next))? {
            let path = next.join(entry.file_name().unwrap_or_default());
            if entry.is_dir() {
                directories.push(path);
            } else {
                files.push(path);
            }
        }
    }

    files.sort();
    Ok(files)
}
