//! Finds a language's tools, and builds a project with them.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use quipu_harness::world::lockstep::{Runtime, RuntimeError};
use quipu_lessons::grade::challenge::Clock;
use quipu_lessons::task::Language;

use super::project::Project;
use super::{cargo, child};
use crate::exit::Exit;
use crate::interrupt;
use crate::terminal::{ProgressLine, eprint_line, now};
use crate::test_flags::program_name;

/// The time that a tool has to print its version.
const VERSION_TIMEOUT: Duration = Duration::from_mins(1);

/// The time for a whole build, which may download and compile dependencies.
const BUILD_TIMEOUT: Duration = Duration::from_mins(10);

/// The time that a stopped build has to end its compiler. It is longer than the grace period of [`child::run`], and
/// shorter than the time after which this process exits on SIGTERM (see `interrupt.rs`).
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Compiles a file without running it, and reports an error without a traceback. Prints the path of the interpreter.
const PYTHON_SYNTAX_CHECK: &str = "import sys; sys.tracebacklimit = 0; \
    compile(open(sys.argv[1], 'rb').read(), sys.argv[1], 'exec'); print(sys.executable or '', end='')";

/// Compiles a file as a plain script without running it. `node --check` would also accept a module.
const JAVASCRIPT_SYNTAX_CHECK: &str = r#"
    const filename = process.argv[1];
    Error.stackTraceLimit = 0;
    try {
        require("vm").compileFunction(require("fs").readFileSync(filename, "utf8"), [], { filename });
    } catch (error) {
        console.error(error.stack);
        if (/import|export/.test(error.message)) console.error("The file is a plain script: use `require`, and export nothing.");
        process.exit(1);
    }"#;

/// A program that a language needs.
#[derive(Clone, Copy, Debug)]
struct Tool {
    name: &'static str,
    version_arg: &'static str,
    /// The major and minor number of the oldest version that works.
    min_version: [u32; 2],
    download_url: &'static str,
}

const GO: Tool = Tool {
    name: "go",
    version_arg: "version",
    min_version: [1, 21],
    download_url: "https://go.dev/dl",
};
const NODE: Tool = Tool {
    name: "node",
    version_arg: "--version",
    min_version: [26, 0],
    download_url: "https://nodejs.org",
};
const CARGO: Tool = Tool {
    name: "cargo",
    version_arg: "--version",
    min_version: [1, 100],
    download_url: "https://rustup.rs",
};
const PYTHON: Tool = Tool {
    name: "python3",
    version_arg: "--version",
    min_version: [3, 10],
    download_url: "https://www.python.org/downloads",
};

/// A tool that is missing or unusable. The message says what to install.
#[derive(Debug, thiserror::Error)]
#[error(
    "a project in {language} needs `{}`, which {fault}; install version {}.{} or later from {}",
    tool.name, tool.min_version[0], tool.min_version[1], tool.download_url
)]
pub(crate) struct ToolError {
    language: Language,
    tool: Tool,
    fault: ToolFault,
}

#[derive(Debug, thiserror::Error)]
enum ToolFault {
    #[error("is not on the PATH")]
    NotFound,
    #[error("does not answer")]
    TimedOut,
    #[error("does not run")]
    Failed,
    #[error("is too old")]
    TooOld,
}

/// The reason why a project was not built.
#[derive(Debug, thiserror::Error)]
pub(super) enum BuildError {
    #[error(
        "{path} is missing; restore it, or start again with `{} new {exercise}`",
        program_name()
    )]
    MissingSource { path: PathBuf, exercise: String },
    /// The compiler has rejected the program.
    #[error("{diagnostics}")]
    Compiler { diagnostics: String },
    #[error("`cargo build` has built no program")]
    NoExecutable,
    /// The program cannot run in virtual time.
    #[error(transparent)]
    Runtime(RuntimeError),
    #[error("cannot run {program}: {source}")]
    Spawn { program: PathBuf, source: io::Error },
    #[error("cannot write {path}: {source}")]
    Write { path: PathBuf, source: io::Error },
    #[error(
        "the build has not ended within {} minutes; check the network and other running builds, and try again",
        BUILD_TIMEOUT.as_secs() / 60
    )]
    TimedOut,
    #[error("the build has crashed")]
    Panicked,
    #[error("interrupted")]
    Interrupted,
}

impl BuildError {
    /// True if the learner's code is at fault. Any other error says nothing about the solution.
    pub(super) fn is_in_solution(&self) -> bool {
        match self {
            Self::Compiler { .. } | Self::Runtime(RuntimeError::GoBuild { .. }) => {
                !self.to_string().lines().any(blames_environment)
            }
            Self::MissingSource { .. }
            | Self::NoExecutable
            | Self::Runtime(
                RuntimeError::NoGoProgram(_)
                | RuntimeError::SeveralGoPrograms { .. }
                | RuntimeError::Unsupported { .. },
            ) => true,
            _ => false,
        }
    }
}

/// True if a line of a compiler's output ends with an error of the file system. Its exit code does not tell.
fn blames_environment(line: &str) -> bool {
    const ERRORS: [&str; 4] = [
        "permission denied",
        "read-only file system",
        "no space left on device",
        "not a directory",
    ];
    let message = line
        .split(" (os error ")
        .next()
        .unwrap_or(line)
        .to_lowercase();
    ERRORS.iter().any(|error| message.ends_with(error))
}

/// Checks that the tools of a language are installed, and are recent enough.
pub(crate) fn check_installed(language: Language) -> Result<(), ToolError> {
    let tools: &[Tool] = match language {
        // Node runs the WebAssembly module that Go builds.
        Language::Go => &[GO, NODE],
        Language::Rust => &[CARGO],
        Language::Python => &[PYTHON],
        Language::JavaScript => &[NODE],
    };

    for &tool in tools {
        let mut command = Command::new(tool.name);
        command
            .arg(tool.version_arg)
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let is_too_old =
            |stdout: &[u8]| parse_version(stdout).is_some_and(|found| found < tool.min_version);

        let started = now();
        let fault = match child::run(&mut command, &|| started.elapsed() > VERSION_TIMEOUT) {
            Err(_) => ToolFault::NotFound,
            Ok(None) => ToolFault::TimedOut,
            Ok(Some(output)) if !output.status.success() => ToolFault::Failed,
            Ok(Some(output)) if is_too_old(&output.stdout) => ToolFault::TooOld,
            Ok(Some(_)) => continue,
        };
        return Err(ToolError {
            language,
            tool,
            fault,
        });
    }
    Ok(())
}

/// Returns the first two numbers in a tool's output: its major and minor version.
fn parse_version(printed: &[u8]) -> Option<[u32; 2]> {
    let text = String::from_utf8_lossy(printed);
    let mut numbers = text
        .split(|character: char| !character.is_ascii_digit())
        .filter_map(|part| part.parse().ok());
    Some([numbers.next()?, numbers.next()?])
}

/// Returns the program and the arguments that `--bin PROGRAM -- ARGS` stands for. A project is built for `clock`, and its
/// entry point takes its place.
pub(crate) fn resolve(
    program: &Path,
    args: &[String],
    clock: Clock,
) -> Result<(PathBuf, Vec<String>), Exit> {
    let compile = |project: &Project| {
        with_progress(project, move |build| Ok(build.compile(clock)?.program)).map_err(|error| {
            Exit::usage(format!(
                "{} does not build:\n{error}",
                project.source().display()
            ))
        })
    };
    if let Some(project) = Project::named_by(program) {
        return Ok((compile(&project)?, args.to_vec()));
    }

    // In `--bin python3 -- node.py`, the node file needs its runtime too.
    let mut args = args.to_vec();
    if let Some(script) = args.last_mut().filter(|last| Path::new(last).is_file())
        && let Some(project) = Project::named_by(Path::new(script))
        && matches!(project.language, Language::Python | Language::JavaScript)
        && program
            .file_name()
            .is_some_and(|name| name == "node" || name.to_string_lossy().starts_with("python"))
    {
        *script = compile(&project)?.display().to_string();
    }
    Ok((program.to_owned(), args))
}

/// Builds a project for virtual time. Returns the program's path for `--bin`, and its runtime.
pub(super) fn build(project: &Project) -> Result<(PathBuf, Runtime), BuildError> {
    with_progress(project, |build| {
        let Compiled {
            program,
            interpreter,
        } = build.compile(Clock::Virtual)?;
        let report = &mut |activity: &str| build.set_activity(activity);
        let runtime = match interpreter {
            Some(interpreter) => {
                Runtime::prepare(&interpreter, &[program.display().to_string()], report)
            }
            None => Runtime::prepare(&program, &[], report),
        };
        Ok((program, runtime.map_err(BuildError::Runtime)?))
    })
}

/// Runs the steps of a build, and shows the progress.
fn with_progress<T: Send + 'static>(
    project: &Project,
    steps: impl FnOnce(&Build) -> Result<T, BuildError> + Send + 'static,
) -> Result<T, BuildError> {
    let (events, received) = mpsc::channel();
    let started = now();
    let build = Build {
        project: project.clone(),
        started,
        events,
    };
    // The build has its own thread, because the harness waits for Go, and `cargo` for a lock, without a timeout.
    let builder = thread::spawn(move || steps(&build));

    let mut line = ProgressLine::new();
    let mut activity = format!("building {}", project.source().display());
    let mut stopping_since: Option<Instant> = None;
    let outcome = loop {
        line.update(|| format!("{activity}: {} s", started.elapsed().as_secs()));
        match received.recv_timeout(Duration::from_millis(50)) {
            Ok(BuildEvent::Activity(text)) => activity = text,
            Ok(BuildEvent::Warnings(text)) => {
                line.finish();
                eprint_line(text);
                line = ProgressLine::new();
            }
            Err(RecvTimeoutError::Disconnected) => {
                break builder.join().unwrap_or(Err(BuildError::Panicked));
            }
            Err(RecvTimeoutError::Timeout) => {
                // The thread gets time to stop its compiler, which would otherwise outlive this process.
                if must_stop(started)
                    && stopping_since.get_or_insert_with(now).elapsed() > STOP_TIMEOUT
                {
                    break Err(stop_reason());
                }
            }
        }
    };
    line.finish();
    outcome
}

/// Returns true if the command was interrupted, or if a build that began at `started` has used up its time.
fn must_stop(started: Instant) -> bool {
    interrupt::is_requested() || started.elapsed() > BUILD_TIMEOUT
}

/// Returns the error of a build for which [`must_stop`] is true.
fn stop_reason() -> BuildError {
    if interrupt::is_requested() {
        BuildError::Interrupted
    } else {
        BuildError::TimedOut
    }
}

/// A message from the thread of a build.
enum BuildEvent {
    Activity(String),
    Warnings(String),
}

/// The result of a build.
struct Compiled {
    /// The program for `--bin`.
    program: PathBuf,
    /// Its interpreter, if known. The shim of a version manager would take longer to find it than it takes to start.
    interpreter: Option<PathBuf>,
}

/// A running build.
pub(super) struct Build {
    pub(super) project: Project,
    started: Instant,
    events: Sender<BuildEvent>,
}

impl Build {
    /// Replaces the text of the progress line.
    pub(super) fn set_activity(&self, activity: &str) {
        // Sending fails only after the build was abandoned.
        let _ = self.events.send(BuildEvent::Activity(activity.to_owned()));
    }

    /// Returns a command that runs in the project's directory, with piped output.
    pub(super) fn command(&self, compiler: &str) -> Command {
        let mut command = Command::new(compiler);
        command
            .current_dir(&self.project.directory)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Runs a compiler, prints its warnings, and returns its stdout. An interrupt or the timeout stops the compiler.
    pub(super) fn run(&self, command: &mut Command) -> Result<String, BuildError> {
        let output = child::run(command, &|| must_stop(self.started));
        let output = output.map_err(|source| BuildError::Spawn {
            program: command.get_program().into(),
            source,
        })?;
        let output = output.ok_or_else(stop_reason)?;

        let diagnostics = String::from_utf8_lossy(&output.stderr)
            .trim_end()
            .to_owned();
        if !output.status.success() {
            return Err(BuildError::Compiler { diagnostics });
        }
        if !diagnostics.is_empty() {
            let _ = self.events.send(BuildEvent::Warnings(diagnostics));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Compiles the project, or checks its syntax, for this clock.
    fn compile(&self, clock: Clock) -> Result<Compiled, BuildError> {
        let project = &self.project;
        let source = project.language.source_path();
        if !project.source().is_file() {
            return Err(BuildError::MissingSource {
                path: project.source(),
                exercise: project.exercise.id(),
            });
        }

        let mut interpreter = None;
        let program = match project.language {
            Language::Go if clock == Clock::Virtual => project.directory.clone(),
            Language::Go => {
                // The paths in the binary lead the simulation to its source.
                let binary = ".quipu/solution";
                let arguments = ["build", "-buildvcs=false", "-trimpath=false", "-o", binary];
                self.run(self.command("go").args(arguments))?;
                project.path(binary)
            }
            Language::Rust => cargo::build(self)?,
            Language::Python => {
                let arguments = ["-S", "-c", PYTHON_SYNTAX_CHECK, source];
                let path = self.run(self.command("python3").args(arguments))?;
                interpreter = Some(PathBuf::from(path)).filter(|path| path.ends_with("python3"));
                project.path("runtime/main.py")
            }
            Language::JavaScript => {
                self.run(
                    self.command("node")
                        .args(["-e", JAVASCRIPT_SYNTAX_CHECK, source]),
                )?;
                project.path("runtime/main.js")
            }
        };
        Ok(Compiled {
            program,
            interpreter,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_of_each_tool_is_read() {
        assert_eq!(
            parse_version(b"go version go1.21.3 linux/amd64"),
            Some([1, 21])
        );
        assert_eq!(parse_version(b"v20.20.2"), Some([20, 20]));
        assert_eq!(
            parse_version(b"cargo 1.85.0 (d73d2caf9 2024-12-31)"),
            Some([1, 85])
        );
        assert_eq!(parse_version(b"Python 3.9.1"), Some([3, 9]));
        assert_eq!(parse_version(b"unknown"), None);
    }
}
