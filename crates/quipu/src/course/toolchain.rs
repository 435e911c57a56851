//! Finds a language's tools, and builds a project with them.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use quipu_harness::world::lockstep::Runtime;
use quipu_lessons::task::Language;

use super::project::Project;
use super::{cargo, child};
use crate::interrupt;
use crate::terminal::{LiveLine, complain, present};
use crate::test_flags::program_name;

/// The time that a tool has to print its version.
const VERSION_TIMEOUT: Duration = Duration::from_mins(1);

/// The time for a whole build, which may download and compile dependencies.
const BUILD_TIMEOUT: Duration = Duration::from_mins(10);

/// Compiles a file without running it, and reports an error without a traceback.
const PYTHON_SYNTAX_CHECK: &str = "import sys; sys.tracebacklimit = 0; compile(open(sys.argv[1], 'rb').read(), sys.argv[1], 'exec')";

/// Does the same for a plain script. `node --check` would also accept a module.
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

/// A program, the argument that prints its version, the oldest version that works, and its source.
struct Tool(&'static str, &'static str, [u32; 2], &'static str);

const GO: Tool = Tool("go", "version", [1, 21], "https://go.dev/dl");
const NODE: Tool = Tool("node", "--version", [18, 0], "https://nodejs.org");
const CARGO: Tool = Tool("cargo", "--version", [1, 85], "https://rustup.rs");
const PYTHON: Tool = Tool(
    "python3",
    "--version",
    [3, 10],
    "https://www.python.org/downloads",
);

/// Checks that the tools of a language are installed. The error says what to install.
pub(crate) fn find(language: Language) -> Result<(), String> {
    let tools: &[Tool] = match language {
        // Node runs the WebAssembly module that Go builds.
        Language::Go => &[GO, NODE],
        Language::Rust => &[CARGO],
        Language::Python => &[PYTHON],
        Language::JavaScript => &[NODE],
    };
    for Tool(name, argument, oldest @ [major, minor], source) in tools {
        let (mut command, began) = (Command::new(name), present());
        command
            .arg(argument)
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let problem = match child::run(&mut command, &|| began.elapsed() > VERSION_TIMEOUT) {
            Err(_) => "is not on the PATH",
            Ok(None) => "does not answer",
            Ok(Some(output)) if !output.status.success() => "does not run",
            Ok(Some(output)) if version(&output.stdout).is_some_and(|found| found < *oldest) => {
                "is too old"
            }
            Ok(_) => continue,
        };
        return Err(format!(
            "a project in {language} needs `{name}`, which {problem}; install version {major}.{minor} or later from {source}"
        ));
    }
    Ok(())
}

fn version(printed: &[u8]) -> Option<[u32; 2]> {
    let text = String::from_utf8_lossy(printed);
    let mut numbers = text
        .split(|letter: char| !letter.is_ascii_digit())
        .filter_map(|part| part.parse().ok());
    Some([numbers.next()?, numbers.next()?])
}

/// A program's path for `--bin` and its runtime, or the compiler's output.
pub(super) type Built = Result<(PathBuf, Runtime), String>;

/// Builds a project, and shows the progress.
pub(super) fn build(project: &Project) -> Built {
    let (news, received) = mpsc::channel();
    let (build, began) = (
        Build {
            project: project.clone(),
            began: present(),
            news,
        },
        present(),
    );
    // The build has its own thread, because the harness waits for Go, and `cargo` for a lock, without a timeout.
    thread::spawn(move || build.news.send(News::Ended(Box::new(build.prepare()))));

    let mut line = LiveLine::new();
    let mut activity = format!("building {}", project.source().display());
    let outcome = loop {
        line.tell(|| format!("{activity}: {} s", began.elapsed().as_secs()));
        match received.recv_timeout(Duration::from_millis(50)) {
            Ok(News::Activity(text)) => activity = text,
            Ok(News::Warnings(text)) => {
                line.finish();
                complain(text);
                line = LiveLine::new();
            }
            Ok(News::Ended(outcome)) => break *outcome,
            Err(RecvTimeoutError::Disconnected) => break Err("the build has crashed".into()),
            Err(_) if interrupt::is_asked() => break Err("interrupted".into()),
            // The thread gets the time to stop its compiler.
            Err(_) if began.elapsed() > BUILD_TIMEOUT + Duration::from_secs(5) => {
                break Err(too_long());
            }
            Err(_) => {}
        }
    };
    line.finish();
    outcome
}

fn too_long() -> String {
    format!(
        "the build has not ended within {} minutes; check the network and other running builds, and try again",
        BUILD_TIMEOUT.as_secs() / 60
    )
}

/// A message from the thread of a build.
enum News {
    Activity(String),
    Warnings(String),
    Ended(Box<Built>),
}

/// A running build.
pub(super) struct Build {
    pub(super) project: Project,
    began: Instant,
    news: Sender<News>,
}

impl Build {
    /// Replaces the text of the progress line.
    pub(super) fn note(&self, activity: &str) {
        // Sending fails only after the build was given up.
        let _ = self.news.send(News::Activity(activity.to_owned()));
    }

    /// Returns a command that runs in the project.
    pub(super) fn command(&self, compiler: &str) -> Command {
        let mut command = Command::new(compiler);
        command
            .current_dir(&self.project.directory)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Runs a compiler, prints its warnings, and returns its stdout.
    pub(super) fn run(&self, command: &mut Command) -> Result<String, String> {
        let output = child::run(command, &|| self.began.elapsed() > BUILD_TIMEOUT);
        let output = output
            .map_err(|error| format!("cannot run {}: {error}", command.get_program().display()))?;
        let output = output.ok_or_else(too_long)?;

        let diagnostics = String::from_utf8_lossy(&output.stderr)
            .trim_end()
            .to_owned();
        if !output.status.success() {
            return Err(diagnostics);
        }
        if !diagnostics.is_empty() {
            let _ = self.news.send(News::Warnings(diagnostics));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn prepare(&self) -> Built {
        let project = &self.project;
        let source = project.language.source_path();
        if !project.source().is_file() {
            let (file, id) = (project.source(), project.exercise.id());
            return Err(format!(
                "{} is missing; restore it, or start again with `{} new {id}`",
                file.display(),
                program_name()
            ));
        }

        let program = match project.language {
            Language::Go => project.directory.clone(),
            Language::Rust => cargo::build(self)?,
            Language::Python => {
                let arguments = ["-c", PYTHON_SYNTAX_CHECK, source];
                self.run(self.command("python3").args(arguments))?;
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

        // An error of the native compiler needs no remarks on WASI.
        let native_error = || {
            let arguments = ["build", "-buildvcs=false", "-o", "/dev/null", "."];
            (project.language == Language::Go)
                .then(|| self.run(self.command("go").args(arguments)).err())?
        };
        let runtime = Runtime::prepare(&program, &[], &mut |activity| self.note(activity));
        Ok((
            program,
            runtime.map_err(|error| native_error().unwrap_or_else(|| error.to_string()))?,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_of_each_tool_is_read() {
        assert_eq!(version(b"go version go1.21.3 linux/amd64"), Some([1, 21]));
        assert_eq!(version(b"v20.20.2"), Some([20, 20]));
        assert_eq!(
            version(b"cargo 1.85.0 (d73d2caf9 2024-12-31)"),
            Some([1, 85])
        );
        assert_eq!(version(b"Python 3.9.1"), Some([3, 9]));
        assert_eq!(version(b"unknown"), None);
    }
}
