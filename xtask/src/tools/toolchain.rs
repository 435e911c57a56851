//! Finds a Rust compiler for another target: WebAssembly or macOS.
//!
//! The user's toolchain is preferred, and never changed. If it lacks the target, a second compiler comes from
//! conda-forge. It goes into the directory that `QUIPU_WASM_RUSTC` names, or into `~/.cache/quipu-wasm`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::command::{is_installed, run, run_quietly};
use crate::tools::cache;

pub(crate) const WASM: &str = "wasm32-unknown-unknown";
pub(crate) const MACOS: &str = "aarch64-apple-darwin";

/// The version of conda-forge's compiler. It has the standard library of both targets.
const VERSION: &str = "1.96.0";

/// The flag with which cargo accepts that compiler, although it is older than the workspace's `rust-version`.
pub(crate) const ANY_VERSION: &str = "--ignore-rust-version";

/// Returns a compiler that has the standard library of `target`.
pub(crate) fn find(root: &Path, target: &str) -> Option<PathBuf> {
    let installed = PathBuf::from(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    [installed, prefix(root).join("bin/rustc")]
        .into_iter()
        .find(|compiler| has_target(compiler, target))
}

/// Like [`find`], with an error that says how to add the target.
pub(crate) fn compiler(root: &Path, target: &str) -> Result<PathBuf> {
    find(root, target).with_context(|| missing_target(target))
}

/// Describes what [`install`] will do, and how to avoid it.
pub(crate) fn describe(root: &Path, target: &str) -> String {
    let prefix = prefix(root);
    format!(
        "1.9 GB from conda-forge, into {}; `rustup target add {target}` is smaller",
        prefix.display()
    )
}

/// Installs conda-forge's compiler, or adds the target to it. Fails without `micromamba`.
pub(crate) fn install(root: &Path, target: &str) -> Result<()> {
    if !is_installed("micromamba", &[]) {
        bail!(missing_target(target));
    }

    let prefix = prefix(root);
    let mut micromamba = Command::new("micromamba");
    let exists = prefix.join("conda-meta").exists();
    micromamba.arg(if exists { "install" } else { "create" });
    micromamba
        .args(["--yes", "--quiet", "--channel", "conda-forge", "--prefix"])
        .arg(prefix);
    run(micromamba.args([
        format!("rust={VERSION}"),
        format!("rust-std-{target}={VERSION}"),
    ]))
}

fn missing_target(target: &str) -> String {
    format!("the compiler lacks the target {target}; add it with: rustup target add {target}")
}

/// Returns the conda prefix of the second compiler.
fn prefix(root: &Path) -> PathBuf {
    let named = std::env::var_os("QUIPU_WASM_RUSTC").map(PathBuf::from);
    named
        .unwrap_or_else(|| cache(root).with_file_name("quipu-wasm"))
        .join("conda")
}

/// Returns true if `compiler` runs and has the standard library of `target`.
fn has_target(compiler: &Path, target: &str) -> bool {
    let mut print = Command::new(compiler);
    print.args(["--print", "target-libdir", "--target", target]);
    let Ok(finished) = run_quietly(&mut print, &[0]) else {
        return false;
    };

    let is_std = |name: OsString| name.to_string_lossy().starts_with("libstd");
    let files = std::fs::read_dir(finished.printed.lines().next().unwrap_or_default());
    files.is_ok_and(|mut files| files.any(|file| file.is_ok_and(|file| is_std(file.file_name()))))
}
