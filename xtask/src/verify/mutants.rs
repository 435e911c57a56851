//! `cargo xtask mutants`: runs the tests on mutants of the lines that a change touches.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::ci::rust_tests::WRAPPER;
use crate::command::{cargo, run, run_quietly};
use crate::tools::{self, Tool};

/// Changes the lines that differ from `commit`, one at a time, and runs the tests of their crate on each change.
/// Installs `cargo-mutants` first if it is missing.
///
/// `.cargo/mutants.toml` lists the files, and the mutants that no test can notice.
pub(crate) fn test(root: &Path, commit: &str) -> Result<String> {
    tools::ensure(root, &[Tool::CargoSubcommand("mutants")])?;

    let diff = run_quietly(
        Command::new("git").current_dir(root).args(["diff", commit]),
        &[0],
    )?;
    let file = root.join("target/mutants.diff");
    let written =
        fs::create_dir_all(root.join("target")).and_then(|()| fs::write(&file, diff.printed));
    written.with_context(|| format!("cannot write {}", file.display()))?;

    run(cargo(root)
        .args(["mutants", "--output", "target", "--in-diff"])
        .arg(file)
        .env(WRAPPER.0, WRAPPER.1))?;
    Ok("a test detects every mutant".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree;

    /// `cargo mutants` ignores a pattern that matches nothing, so a moved file would silently leave its list.
    #[test]
    fn the_settings_name_existing_files() {
        let root = crate::root();
        let settings = fs::read_to_string(root.join(".cargo/mutants.toml")).unwrap();
        let sources = tree::files(&root, "crates").unwrap();

        let globs = settings.split('"').filter(|it| it.starts_with("crates/"));
        for glob in globs {
            let fixed_part = glob.split('*').next().unwrap();
            assert!(root.join(fixed_part).exists(), "{glob}");
        }

        for line in settings.lines().map(str::trim) {
            if let Some((stem, _)) = line.trim_start_matches('\'').split_once(r"\.rs:") {
                let file = format!("{stem}.rs");
                assert!(sources.iter().any(|it| it.ends_with(&file)), "{line}");
            }
        }
    }
}
