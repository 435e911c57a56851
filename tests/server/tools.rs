//! Finds the other programs that some tests need.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns the path of a program: one that `cargo xtask setup` has put into `target/tools`, or one on the `PATH`.
///
/// Panics if there is none, because the test cannot show anything without it.
pub(crate) fn tool(name: &str) -> PathBuf {
    let provided = ["bin", "usr/bin", "usr/sbin"].map(|directory| tools().join(directory));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut candidates = provided
        .into_iter()
        .chain(std::env::split_paths(&path))
        .map(|path| path.join(name));
    let found = candidates.find(|path| path.is_file());
    found.unwrap_or_else(|| panic!("this test needs `{name}`; `cargo xtask setup` provides it"))
}

/// Returns a command that starts the program that [`tool`] finds. For `redis-server`, it looks for `redis-check-rdb`.
pub(crate) fn tool_command(name: &str) -> Command {
    // Redis is one binary that chooses its role by `argv[0]`. The package `redis-tools` contains it as
    // `redis-check-rdb`, and installs no service.
    let mut command = Command::new(tool(if name == "redis-server" {
        "redis-check-rdb"
    } else {
        name
    }));
    command.arg0(name);
    command
}

/// Creates an executable script.
///
/// A shell writes the file. If this process did, the children of concurrent tests could inherit the descriptor, and a
/// file that is open for writing cannot be executed.
#[cfg(target_os = "linux")]
pub(crate) fn write_script(path: &Path, text: &str) {
    let mut shell = Command::new("sh");
    shell
        .args(["-c", r#"printf %s "$1" > "$0" && chmod +x "$0""#])
        .arg(path)
        .arg(text);
    assert!(shell.status().unwrap().success());
}

/// The directory with the programs and libraries that `cargo xtask setup` provides.
pub(crate) fn tools() -> PathBuf {
    root().join("target/tools")
}

/// Returns the root of the repository.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}
