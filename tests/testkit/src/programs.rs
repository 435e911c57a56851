//! Finds `quipu`, and the other programs that some tests need.

use std::env;
use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{Run, root};

/// Returns the path of the `quipu` that cargo has built with the running test or example. `$QUIPU_PROGRAM` can name
/// another one.
pub fn program() -> OsString {
    let named = env::var_os("QUIPU_PROGRAM").or_else(|| env::var_os("CARGO_BIN_EXE_quipu"));
    named.unwrap_or_else(|| {
        // Cargo's lock marks `target/PROFILE`, and this program is somewhere below it.
        let this_program = env::current_exe().unwrap();
        let mut directories = this_program.ancestors();
        let profile = directories.find(|it| it.join(".cargo-lock").exists());
        profile
            .expect("cargo has built this program")
            .join("quipu")
            .into()
    })
}

/// Returns a command that runs [`program`] with arguments that are separated by spaces.
pub fn quipu_command(arguments: &str) -> Command {
    let mut command = command_without_settings(&program());
    command.args(arguments.split_whitespace());
    command
}

/// Returns a command that inherits no variable `QUIPU_*`. The user's settings could name real sites.
pub(crate) fn command_without_settings(program: &OsStr) -> Command {
    let mut command = Command::new(program);
    for (name, _) in env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"QUIPU_") {
            command.env_remove(name);
        }
    }
    command
}

/// Returns the path of a program: one that `cargo xtask setup` has put into `target/tools`, or one on the `PATH`.
///
/// Panics if there is none, because the test cannot show anything without it.
pub fn tool(name: &str) -> PathBuf {
    let provided = ["bin", "usr/bin", "usr/sbin"].map(|directory| tools().join(directory));
    let path = env::var_os("PATH").unwrap_or_default();
    let mut candidates = provided
        .into_iter()
        .chain(env::split_paths(&path))
        .map(|path| path.join(name));

    let found = candidates.find(|path| path.is_file());
    found.unwrap_or_else(|| panic!("this test needs `{name}`; `cargo xtask setup` provides it"))
}

/// Returns a command that starts the program that [`tool`] finds. For `redis-server`, it looks for `redis-check-rdb`.
pub fn tool_command(name: &str) -> Command {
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
pub fn write_script(path: &Path, text: &str) {
    let mut shell = Command::new("sh");
    shell
        .args(["-c", r#"printf %s "$1" > "$0" && chmod +x "$0""#])
        .arg(path)
        .arg(text);
    assert!(shell.run().status.success());
}

/// Returns the directory with the programs and libraries that `cargo xtask setup` provides.
pub fn tools() -> PathBuf {
    root().join("target/tools")
}
