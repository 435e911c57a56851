//! Finds a language's tools, and builds a project with them.

use std::io::{IsTerminal, stderr};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use quipu_harness::world::lockstep::Runtime;
use quipu_lessons::task::Language;
use serde_json::Value as Json;

use super::project::Project;
use crate::terminal::complain;

/// A program, the argument that prints its version, the oldest version that works, and its source.
struct Tool(&'static str, &'static str, [u32; 2], &'static str);

const GO: Tool = Tool("go", "version", [1, 21], "https://go.dev/dl");
const NODE: Tool = Tool("node", "--version", [18, 0], "https://nodejs.org");
const CARGO: Tool = Tool("cargo", "--version", [1, 85], "https://rustup.rs");
const PYTHON: Tool = Tool("python3", "--version", [3, 10], "https://www.python.org/downloads");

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
        let problem = match Command::new(name).arg(argument).stdin(Stdio::null()).output() {
            Err(_) => "is not on the PATH",
            Ok(output) if !output.status.success() => "does not run",
            Ok(output) if version(&output.stdout).is_some_and(|found| found < *oldest) => "is too old",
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
    let mut numbers =
        text.split(|letter: char| !letter.is_ascii_digit()).filter_map(|part| part.parse().ok());
    Some([numbers.next()?, numbers.next()?])
}

/// Builds a project. Returns its path for `--bin`, and its runtime. The error is the compiler's output.
pub(super) fn build(project: &Project) -> Result<(PathBuf, Runtime), String> {
    let source = project.language.source_path();
    let program = match project.language {
        Language::Go => project.directory.clone(),
        Language::Rust => build_rust(project)?,
        Language::Python => {
            compile(project, "python3", &["-X", "pycache_prefix=.quipu/python", "-m", "py_compile", source])?;
            project.path("runtime/main.py")
        }
        Language::JavaScript => {
            compile(project, "node", &["--check", source])?;
            project.path("runtime/main.js")
        }
    };
    // An error of the native compiler needs no remarks on WASI.
    let native_error = || {
        let arguments = ["build", "-buildvcs=false", "-o", "/dev/null", "."];
        (project.language == Language::Go).then(|| compile(project, "go", &arguments).err()).flatten()
    };
    let runtime = Runtime::prepare(&program, &[], &mut |_| {});
    Ok((program, runtime.map_err(|error| native_error().unwrap_or_else(|| error.to_string()))?))
}

fn build_rust(project: &Project) -> Result<PathBuf, String> {
    let has_colour = stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let colour = if has_colour { "--color=always" } else { "--color=never" };
    // All projects have the same package name, so in a shared target directory Cargo would confuse their binaries.
    let arguments =
        ["build", "--quiet", "--target-dir=target", "--message-format=json-render-diagnostics", colour];
    let messages = compile(project, "cargo", &arguments)?;
    let executable = |line| Some(serde_json::from_str::<Json>(line).ok()?["executable"].as_str()?.into());
    messages.lines().rev().find_map(executable).ok_or_else(|| "`cargo build` has built no program".into())
}

/// Runs a compiler, prints its warnings, and returns its stdout.
fn compile(project: &Project, compiler: &str, arguments: &[&str]) -> Result<String, String> {
    let output =
        Command::new(compiler).args(arguments).current_dir(&project.directory).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("cannot run {compiler}: {error}"))?;
    let diagnostics = String::from_utf8_lossy(&output.stderr).trim_end().to_owned();
    if !output.status.success() {
        return Err(diagnostics);
    }
    if !diagnostics.is_empty() {
        complain(diagnostics);
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
