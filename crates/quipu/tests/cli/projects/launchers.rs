//! Scripts that start the program of any project.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use quipu_lessons::task::Language;

use crate::{TempDir, run};

/// The file that [`Launcher::add_to`] writes.
pub(super) const SCRIPT: &str = "run.sh";

/// A way in which a script starts a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Launcher {
    /// The command replaces the script.
    Exec,
    /// The script waits for the command, and then does something else.
    Child,
    /// The command passes through a second script and `env`, as with a version manager.
    Shim,
}

impl Launcher {
    pub(super) const ALL: [Self; 3] = [Self::Exec, Self::Child, Self::Shim];

    /// Writes [`SCRIPT`], which runs `command` in the directory `p`.
    pub(super) fn add_to(self, dir: &TempDir, command: &str) {
        let write = |name, body: &str| {
            fs::write(dir.path(name), format!("#!/bin/sh\n{body}\n")).unwrap();
            fs::set_permissions(dir.path(name), fs::Permissions::from_mode(0o755)).unwrap();
        };

        let last_lines = match self {
            Self::Exec => format!("exec {command}"),
            Self::Child => format!("{command}\necho ended >&2"),
            Self::Shim => {
                write("shim", "exec env VERSION=1 \"$@\"");
                format!("../shim {command}")
            }
        };
        write(SCRIPT, &format!("cd \"$(dirname \"$0\")/p\"\n{last_lines}"));

        // A first build may take longer than the time for `init`. The node then ends with its empty stdin.
        run("sh", &[SCRIPT], &dir.0);
    }
}

/// The command that runs a project of `quipu new` in its directory.
pub(super) const fn command_of(language: Language) -> &'static str {
    match language {
        Language::Python => "python3 runtime/main.py",
        Language::JavaScript => "node runtime/main.js",
        Language::Go => "go run .",
        Language::Rust => "cargo run --quiet",
    }
}
