//! Builds crates as WebAssembly modules with JavaScript glue.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::command::{cargo, compiled_files, run};
use crate::tools::toolchain::{self, WASM};

/// Builds the crate in `directory`. Writes the module `NAME_bg.wasm`, its glue `NAME.js` and
/// its types `NAME.d.ts` into `out`.
///
/// The crate must use the same version of `wasm-bindgen` as `web/bindgen`. `options` select the profile and the features.
pub(crate) fn build(root: &Path, directory: &Path, options: &[&str], out: &Path) -> Result<()> {
    let module = compile(root, directory, options)?;

    let mut bindgen = cargo(&root.join("web/bindgen"));
    bindgen
        .args(["run", "--quiet", "--locked", "--target-dir"])
        .arg(root.join("target/bindgen"));
    run(bindgen.arg("--").args([module.as_path(), out]))
}

/// Compiles the crate and returns the path of its module.
pub(super) fn compile(root: &Path, directory: &Path, options: &[&str]) -> Result<PathBuf> {
    let mut build = cargo(directory);
    build
        .args(["build", "--lib", "--locked", "--target", WASM])
        .args(options)
        .arg(toolchain::ANY_VERSION);
    // The compiler may differ from the workspace's. In a shared directory, each would invalidate the other's build.
    build
        .arg("--target-dir")
        .arg(root.join("target/wasm"))
        .env("RUSTC", toolchain::compiler(root, WASM)?);
    // Link-time optimization excludes incremental compilation.
    build.env("CARGO_INCREMENTAL", "0");
    // Panic messages name the files of dependencies, and must not show where this machine keeps them.
    let remap = format!("--remap-path-prefix={}=cargo", cargo_home()?.display());
    let setting = format!("target.{WASM}.rustflags={}", serde_json::json!([remap]));
    build.args(["--config", &setting]);

    // The crate itself is the last one that cargo reports.
    let files = compiled_files(&mut build)?;
    let module = files.into_iter().rfind(|path| {
        path.extension()
            .is_some_and(|extension| extension == "wasm")
    });
    module.with_context(|| format!("{} is not a `cdylib`", directory.display()))
}

fn cargo_home() -> Result<PathBuf> {
    let configured = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = configured.or_else(|| Some(std::env::home_dir()?.join(".cargo")));
    home.context("cannot find cargo's directory: set CARGO_HOME")
}
