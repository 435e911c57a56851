//! Step `old-examples`: runs the Rust programs of each release's manual with today's library.
//!
//! Each page of [`PAGES`] has the programs that one release added, each followed by the output that it had then. The
//! tests of the npm package run the JavaScript programs of the same pages.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::rust_tests;
use crate::command::run_quietly;
use crate::{dirs, tree};

const PAGES: &str = "tests/released-examples";
const LIBRARIES: [&str; 2] = ["quipu_crdt", "quipu_replica"];

pub(crate) fn check(root: &Path) -> Result<()> {
    let mut libraries = Vec::new();
    for name in LIBRARIES {
        libraries.push((name, rust_tests::library(root, name)?));
    }

    let mut count = 0;
    for page in tree::files(root, PAGES)? {
        for rest in fs::read_to_string(&page)?.split("```rust\n").skip(1) {
            // An example may store files, so each starts in an empty directory.
            let directory = dirs::scratch(root, "old-examples")?;
            dirs::create(&directory)?;
            check_example(rest, &libraries, &directory)
                .with_context(|| page.display().to_string())?;
            count += 1;
        }
    }
    ensure!(count > 0, "{PAGES} has no Rust program");
    Ok(())
}

/// Runs the program at the start of `text`, and compares its output with the next code block.
fn check_example(text: &str, libraries: &[(&str, PathBuf)], directory: &Path) -> Result<()> {
    let (program, rest) = text
        .split_once("```\n\n```text\n")
        .context("a program lacks its output")?;
    let expected = rest.split("```").next().unwrap_or_default();
    fs::write(directory.join("example.rs"), program)?;

    // Warnings are allowed, because the program may use deprecated items.
    let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    rustc
        .current_dir(directory)
        .args(["--edition=2024", "example.rs"]);
    for (name, library) in libraries {
        rustc
            .arg(format!("--extern={name}={}", library.display()))
            .arg("-L")
            .arg(library.with_file_name(""));
    }
    run_quietly(&mut rustc, &[0])?;

    let mut example = Command::new(directory.join("example"));
    let printed = run_quietly(example.current_dir(directory), &[0])?.printed;
    ensure!(
        printed == expected,
        "{program}printed\n{printed}instead of\n{expected}"
    );
    Ok(())
}
