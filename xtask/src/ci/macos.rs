//! Step `macos`: compiles the workspace and its tests for macOS, on any system. It links and runs nothing.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::command::{remove_package_env, run};
use crate::tools::toolchain::{self, MACOS};
use crate::tools::{Tool, python_program};

/// cargo-zigbuild and Zig, which compiles the C code of dependencies.
pub(crate) const ZIG: Tool = Tool::Python("zig");

pub(crate) fn check(root: &Path) -> Result<()> {
    let mut check = Command::new(python_program(root, "zig", "cargo-zigbuild"));
    check
        .current_dir(root)
        .args(["check", "--quiet", "--locked", "--all-targets"]);
    check.args(["--workspace", "--keep-going", toolchain::ANY_VERSION]);
    check.args(["--target", MACOS, "--target-dir", "target/macos"]);

    check.env(
        "CARGO_ZIGBUILD_PYTHON_PATH",
        python_program(root, "zig", "python"),
    );
    check.env("RUSTC", toolchain::compiler(root, MACOS)?);
    // Code that only Linux uses needs a `cfg` attribute, or it is dead code here.
    check.env("RUSTFLAGS", "--deny=unused");
    remove_package_env(&mut check);

    run(&mut check)
}
