//! `cargo xtask fuzz`: searches for inputs that break a decoder, and keeps the corpus small.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, anyhow};

use crate::command::{cargo, run};
use crate::tools::{self, Tool};

/// The fuzz targets, as `fuzz/Cargo.toml` names them.
const TARGETS: [&str; 9] = [
    "binary", "json", "resp", "log", "link", "rdb", "lua", "history", "replica",
];

/// Runs every target for `seconds`, then reduces its corpus to inputs that add coverage.
pub(crate) fn search(root: &Path, seconds: &str) -> Result<String> {
    let seconds: u32 = seconds
        .parse()
        .map_err(|_| anyhow!("`{seconds}` is not a number of seconds"))?;

    ensure_cargo_fuzz(root)?;
    unpack(root)?;

    for target in TARGETS {
        println!("==> {target}: {seconds} s");
        let limit = format!("-max_total_time={seconds}");
        run(cargo_fuzz(root, "run", target).args([
            "--",
            &limit,
            "-print_final_stats=1",
            "-verbosity=0",
        ]))?;
    }

    pack(root)?;
    Ok(format!(
        "NOTHING FOUND: {} targets for {seconds} s each; fuzz/corpus contains the inputs that reached new code",
        TARGETS.len()
    ))
}

/// Extracts the corpus archive of each target into its directory in `fuzz/corpus`.
pub(crate) fn unpack(root: &Path) -> Result<String> {
    run(archiver(root).arg("unpack").args(TARGETS))?;
    Ok(
        "fuzz/corpus has a directory for each target; `cargo xtask fuzz --pack` packs them again"
            .to_owned(),
    )
}

/// Merges each target's corpus directory with its archive, minimizes the result, and rewrites the archive.
pub(crate) fn pack(root: &Path) -> Result<String> {
    ensure_cargo_fuzz(root)?;
    // Unpack first, because a directory may hold only the inputs that `cargo fuzz` has just found.
    unpack(root)?;
    for target in TARGETS {
        // Compare only which edges were taken, not how often. This leaves a tenth of the files.
        run(cargo_fuzz(root, "cmin", target).args(["--", "-use_counters=0"]))?;
    }
    run(archiver(root).arg("pack").args(TARGETS))?;
    Ok("fuzz/corpus has a new archive for each target".to_owned())
}

fn ensure_cargo_fuzz(root: &Path) -> Result<()> {
    tools::ensure(root, &[Tool::CargoSubcommand("fuzz")])
}

/// Returns a cargo-fuzz command without a sanitizer. There is no `unsafe` code to check, and sanitizers need nightly
/// Rust.
fn cargo_fuzz(root: &Path, subcommand: &str, target: &str) -> Command {
    let mut command = cargo(root);
    command
        .env("RUSTC_BOOTSTRAP", "1")
        .args(["fuzz", subcommand, "--features", "libfuzzer"])
        .args(["--sanitizer", "none", target]);
    command
}

/// Returns a command that runs `fuzz/pack`. That program is not part of this crate, which must compile quickly.
fn archiver(root: &Path) -> Command {
    let mut command = cargo(root);
    command.args(["run", "--quiet", "--package", "quipu-fuzz-pack", "--"]);
    command
}
