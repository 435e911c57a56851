//! The reasons why a program cannot be prepared for virtual time.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use crate::world::process::LaunchError;

/// The reason why a program cannot be prepared for virtual time. The message usually includes a hint, and may have
/// several lines.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    /// The program cannot be started.
    #[error(transparent)]
    Launch(#[from] LaunchError),
    /// A file operation failed.
    #[error("cannot {verb} `{}`: {error}", path.display())]
    Io {
        /// The operation, such as `read`.
        verb: &'static str,
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
    /// No host can run this kind of program.
    #[error("`{}` cannot run in virtual time: {cause}.\n{hint}, or leave out --virtual.", program.display())]
    Unsupported {
        /// The program as the user named it.
        program: PathBuf,
        /// A clause about the program.
        cause: String,
        /// The change that would make it run.
        hint: &'static str,
    },
    /// This script is neither Python nor JavaScript, so only a start shows what it runs.
    #[error("`{}` cannot run in virtual time: it is a script for an unknown interpreter", .0.display())]
    UnknownScript(PathBuf),
    /// The program behind a script cannot be simulated in its place.
    #[error("`{}` cannot run in virtual time: {cause}", program.display())]
    Wrapper {
        /// The script as the user named it.
        program: PathBuf,
        /// The reason.
        cause: Box<WrapperError>,
    },
    /// A compiler or an interpreter is not installed.
    #[error("`{name}` is not on the PATH; install {what}")]
    MissingTool {
        /// The name of its executable.
        name: &'static str,
        /// The software to install, and its purpose.
        what: &'static str,
    },

    /// The user has no cache directory.
    #[error("there is no home directory for a cache; set XDG_CACHE_HOME")]
    NoCacheDirectory,
    /// A file in the cache cannot be written.
    #[error("cannot write `{}`: {error}; set XDG_CACHE_HOME to another directory", path.display())]
    CacheUnwritable {
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
    /// The path of this cache directory contains a separator of `LD_LIBRARY_PATH`.
    #[error("the dynamic linker cannot search `{}`; set XDG_CACHE_HOME to a path without `:` and `;`", .0.display())]
    UnsearchableCache(PathBuf),
    /// This file of the cache is on a file system from which no code can be loaded.
    #[error("`{}` is on a file system that is mounted with `noexec`; set XDG_CACHE_HOME to a directory on another one", .0.display())]
    CacheNotExecutable(PathBuf),
    /// The C library that is preloaded into native programs does not compile.
    #[error(
        "`cc` cannot compile the shim for native programs:\n{0}\n\
         Install the headers of glibc 2.31 or later (libc6-dev, glibc-devel), or leave out --virtual."
    )]
    ShimBuild(CommandError),

    /// This path contains no Go program.
    #[error("`{}` contains no Go program (no `func main`). For another language, name the program's file.", .0.display())]
    NoGoProgram(PathBuf),
    /// A path contains several Go programs.
    #[error("`{}` contains several Go programs. Name one of them:{}", path.display(), indented_lines(mains))]
    SeveralGoPrograms {
        /// The path as the user named it.
        path: PathBuf,
        /// The files with `func main`.
        mains: Vec<PathBuf>,
    },
    /// The source of this Go binary was not found.
    #[error(
        "`{}` is a native Go binary, and its source was not found (moved, or built with -trimpath).\n\
         Virtual time builds the source for WASI, so give --bin the source directory.",
        .0.display()
    )]
    GoSourceNotFound(PathBuf),
    /// The source of a Go binary has changed since its build.
    #[error("`{}` is newer than `{}`; build it again", file.display(), binary.display())]
    OutdatedBinary {
        /// The binary as the user named it.
        binary: PathBuf,
        /// A source file that has changed.
        file: PathBuf,
    },
    /// `go env` failed.
    #[error("`go env` failed:\n{0}")]
    GoEnv(CommandError),
    /// The installed Go has no target for WASI.
    #[error("Go {version} cannot build for WASI; install Go 1.21 or later")]
    GoTooOld {
        /// The installed version.
        version: String,
    },
    /// A Go program does not compile.
    #[error("`{}` does not build:\n{error}{}", main.display(), go_hint(error))]
    GoBuild {
        /// The file with `func main`.
        main: PathBuf,
        /// The error of the first attempt.
        error: CommandError,
    },
}

impl RuntimeError {
    /// True if the error may concern a command that only starts the node, such as a static build of `cargo`.
    pub(crate) const fn may_be_about_wrapper(&self) -> bool {
        let is_binary = matches!(self, Self::Unsupported { .. } | Self::GoSourceNotFound(_));
        matches!(self, Self::UnknownScript(_)) || (is_binary && cfg!(target_os = "linux"))
    }

    pub(super) fn io(verb: &'static str, path: &Path, error: io::Error) -> Self {
        Self::Io {
            verb,
            path: path.to_path_buf(),
            error,
        }
    }
}

const NAME_THE_PROGRAM: &str = "Name the program itself with --bin, or leave out --virtual.";

/// The reason why the program behind a wrapper is not simulated. The first line is a clause about the wrapper.
#[derive(Debug, thiserror::Error)]
pub enum WrapperError {
    /// The wrapper or its program cannot be started.
    #[error(transparent)]
    Launch(#[from] LaunchError),
    /// A temporary directory or a thread cannot be created.
    #[error("it cannot be tried: {0}")]
    Io(#[from] io::Error),
    /// It sends no message.
    #[error("it does not answer `init`{}", indented_lines(stderr))]
    Silent {
        /// Its last lines on stderr.
        stderr: Vec<String>,
    },
    /// Its first line on stdout is this one.
    #[error("it prints a line on stdout that is not a message: {0}")]
    Garbage(String),
    /// The system does not show the details of a process.
    #[error("Quipu finds the program behind a script only on Linux.\n{NAME_THE_PROGRAM}")]
    NotLinux,
    /// The process has ended, or belongs to another user.
    #[error("the process that answers `init` cannot be inspected.\n{NAME_THE_PROGRAM}")]
    Hidden,
    /// No single process has both stdin and stdout.
    #[error("its messages pass through several processes.\n{NAME_THE_PROGRAM}")]
    Filtered,
    /// Two starts differ in this part.
    #[error("it gives its program another {0} at each start.\n{NAME_THE_PROGRAM}")]
    Varies(String),
    /// The simulated node lacks this file.
    #[error("it creates `{}` at each start, which the simulation would skip.\n{NAME_THE_PROGRAM}", .0.display())]
    Prepares(PathBuf),
    /// The simulated node does not send the message of this type.
    #[error("its program sends no `{0}` when it is simulated.\n{NAME_THE_PROGRAM}")]
    Differs(String),
    /// The simulated node ends before that message.
    #[error("its program exits when it is simulated.\n{NAME_THE_PROGRAM}")]
    Exits,
    /// The simulated node escapes with this cause.
    #[error("{0}.\nLeave out --virtual.")]
    Escapes(String),
    /// The program behind the wrapper cannot be prepared.
    #[error(transparent)]
    Program(Box<RuntimeError>),
}

impl From<RuntimeError> for WrapperError {
    fn from(error: RuntimeError) -> Self {
        match error {
            RuntimeError::Unsupported { cause, .. } => Self::Escapes(cause),
            other => Self::Program(Box::new(other)),
        }
    }
}

/// Explains an error of Go's compiler that comes from a download or from the target, and not from a mistake in the program.
fn go_hint(error: &CommandError) -> &'static str {
    const DOWNLOAD: [&str; 6] = [
        "Get \"http",
        "reading http",
        "reading file:",
        "GOPROXY",
        "git ls-remote",
        "missing go.sum entry",
    ];
    const PLATFORM: [&str; 4] = ["build constraints", "syscall.", "unix.", "wasip1"];

    let text = error.to_string();
    let has_any = |signs: &[&str]| signs.iter().any(|sign| text.contains(sign));
    // A published module compiles for the usual targets. An error begins with the path of its file.
    let is_in_dependency = text
        .lines()
        .filter_map(|line| line.split_once(".go:"))
        .any(|(path, _)| path.contains("@v") || path.contains("vendor/"));

    if has_any(&DOWNLOAD) {
        "\nGo cannot get a module that the program needs. Check the network and GOPROXY, and run `go mod tidy` in \
         the program's directory."
    } else if has_any(&PLATFORM) || is_in_dependency {
        "\nVirtual time builds for WASI (GOOS=wasip1 GOARCH=wasm), which lacks cgo and many system calls. \
         Replace that code, or test the program in real time."
    } else {
        ""
    }
}

fn indented_lines(items: &[impl AsRef<OsStr>]) -> String {
    let mut lines = String::new();
    for item in items {
        lines += "\n    ";
        lines += &item.as_ref().to_string_lossy();
    }
    lines
}

/// The failure of a build tool.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// The tool cannot be started.
    #[error(transparent)]
    Spawn(#[from] io::Error),
    /// The tool exited with an error status.
    #[error("{stderr}")]
    Failed {
        /// Its output on stderr.
        stderr: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_about_the_platform_mentions_wasi() {
        let hint = |stderr: &str| {
            go_hint(&CommandError::Failed {
                stderr: stderr.to_owned(),
            })
        };

        assert_eq!(hint("./main.go:9:2: undefined: totl"), "");
        assert!(hint("./main.go:9:2: undefined: syscall.Flock").contains("WASI"));
        assert!(hint("mod/example.com/m@v1.0.0/m.go:3:1: undefined: open").contains("WASI"));
        assert_eq!(hint("go: example.com/m@v1.0.0 requires go >= 1.99"), "");

        for reason in [
            "Get \"https://example.com/m/@v/v1.0.0.zip\": dial tcp: i/o timeout",
            "module lookup disabled by GOPROXY=off",
        ] {
            let hint = hint(&format!("main.go:4:2: example.com/m@v1.0.0: {reason}"));
            assert!(hint.contains("cannot get a module"), "{reason}: {hint}");
        }
    }
}
