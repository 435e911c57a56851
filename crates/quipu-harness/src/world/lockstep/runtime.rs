//! Turns the user's program into a command that speaks the lock-step protocol.
//!
//! | program | host |
//! |---|---|
//! | Go: source, or a binary whose source still exists | built for WASI, then as below |
//! | Go with the line `//quipu:native`, on Linux | the program, with `go/runtime.go` built into Go's runtime |
//! | a WebAssembly module for WASI preview 1 | `js/wasi.cjs` in the user's Node |
//! | JavaScript | Node, with `js/shim.cjs` preloaded |
//! | Python | Python, with `python/sitecustomize.py` preloaded |
//! | a binary that speaks the protocol, such as one built on `quipu-maelstrom` | the program itself |
//! | any other binary, on Linux | the program, with the C shim in `native` preloaded |
//!
//! The files in `go`, `js`, `python` and `native` are embedded, and are written to the user's cache directory on first
//! use.
//!
//! WebAssembly runs in the user's Node, because an embedded compiler would add minutes to every installation, and an
//! interpreter is too slow for Go. If the patches for a native build do not fit a version of Go, the build falls back
//! to WASI.
//!
//! The native shim is compiled with `cc` on first use. It therefore matches the user's glibc, and Quipu's own build
//! needs no `unsafe` for it.

/// Embeds the files of a host as pairs of name and text.
macro_rules! embed {
    ($directory:literal: $($name:literal),+) => {
        &[$(($name, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/world/lockstep/runtime/", $directory, "/", $name)))),+]
    };
}

mod cache;
mod detect;
mod error;
mod go;
mod go_overlay;
mod native;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use cache::Cache;
pub use cache::user_cache;
use detect::Kind;
pub use error::{CommandError, RuntimeError};

use crate::world::process::Launch;
use crate::world::process::language::Language;

const JAVASCRIPT_FILES: &[(&str, &str)] = embed!("js":
    "link.cjs", "wasi.cjs", "wasi-files.cjs", "shim.cjs", "shim-globals.cjs", "shim-timers.cjs", "shim-reuse.cjs",
    "shim-snapshot.cjs", "shim-modules.cjs"
);

const PYTHON_FILES: &[(&str, &str)] = embed!("python":
    "sitecustomize.py", "quipu_link.py", "quipu_scheduler.py", "quipu_threads.py", "quipu_streams.py",
    "quipu_globals.py", "quipu_fork.py"
);

/// V8's options for the WASI host: 512 MiB of memory, and a stack of 4 MB for deep recursion.
const WASI_OPTIONS: [&str; 2] = ["--wasm-max-mem-pages=8192", "--stack-size=4000"];

/// A *runtime*: the command line and environment that start a program in virtual time.
#[derive(Clone, Debug)]
pub struct Runtime {
    executable: PathBuf,
    arguments: Vec<OsString>,
    variables: Vec<(&'static str, OsString)>,
    /// The variables that the host inherits. `None` for all of them.
    inherited: Option<Vec<(OsString, OsString)>>,
    description: String,
    fingerprint: u64,
    has_hash_seed: bool,
    is_native: bool,
}

impl Runtime {
    /// Recognizes a program as the user named it, and builds it if necessary. `report` receives lines of progress
    /// and warnings.
    ///
    /// # Errors
    /// If the program cannot run in virtual time, does not compile, or needs a tool that is not installed.
    pub fn prepare(
        program: &Path,
        arguments: &[String],
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        Self::prepare_in(&Cache::of_user(), program, arguments, report)
    }

    /// Like [`Self::prepare`], for a program that also runs in real time, and must be the same in both.
    ///
    /// # Errors
    /// Also if the source of a Go binary has changed since its build.
    pub fn prepare_same(
        program: &Path,
        arguments: &[String],
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        let kind = detect::detect(program, arguments, &mut |_| {})?;
        if let Kind::Go { source, .. } = &kind
            && let Some(file) = &source.newer_file
        {
            return Err(RuntimeError::OutdatedBinary {
                binary: program.to_owned(),
                file: file.clone(),
            });
        }
        Self::of_kind(&Cache::of_user(), kind, arguments, report)
    }

    fn prepare_in(
        cache: &Cache,
        program: &Path,
        arguments: &[String],
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        let kind = detect::detect(program, arguments, report)?;
        Self::of_kind(cache, kind, arguments, report)
    }

    fn of_kind(
        cache: &Cache,
        kind: Kind,
        arguments: &[String],
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        match kind {
            Kind::Go { source, arguments } => Self::go(cache, &source, arguments, report),
            Kind::Wasi(module) => Self::wasi(cache, &module, arguments.to_vec(), "WASI"),
            Kind::Script {
                language,
                launch,
                main,
            } => {
                let fingerprint = main.map_or(Ok(0), |main| fingerprint_of(&main))?;
                match language {
                    Language::JavaScript => Self::javascript(cache, launch, fingerprint),
                    Language::Python => Self::python(cache, launch, fingerprint),
                }
            }
            Kind::Host(launch) => {
                let mut runtime = Self::native(launch, "Rust")?;
                runtime
                    .variables
                    .push((detect::LOCK_STEP_VARIABLE, "1".into()));
                Ok(runtime)
            }
            Kind::Native(launch) => {
                let shim = native::build(cache, report)?;
                cache::check_executable(&shim.directory.join(&shim.name))?;
                let mut runtime = Self::native(launch, "native")?;
                runtime.prepend("LD_LIBRARY_PATH", shim.directory.into(), ":");
                runtime.prepend("LD_PRELOAD", shim.name.into(), ":");
                Ok(runtime)
            }
        }
    }

    /// Creates a runtime that starts `launch` as it is.
    fn new(launch: Launch, description: &str, fingerprint: u64) -> Self {
        let (executable, arguments) = launch.into_parts();
        Self {
            executable,
            arguments: arguments.into_iter().map(OsString::from).collect(),
            variables: Vec::new(),
            inherited: None,
            description: description.to_owned(),
            fingerprint,
            has_hash_seed: false,
            is_native: false,
        }
    }

    /// Creates the runtime of a binary that is its own host.
    fn native(launch: Launch, description: &str) -> Result<Self, RuntimeError> {
        let runtime = Self::new(launch, description, 0);
        Ok(Self {
            fingerprint: fingerprint_of(&runtime.executable)?,
            is_native: true,
            ..runtime
        })
    }

    fn go(
        cache: &Cache,
        source: &go::Source,
        arguments: Vec<String>,
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        let go::Built {
            path,
            platform,
            version,
        } = go::build(cache, source, report)?;
        if platform == go::Platform::Wasi {
            return Self::wasi(
                cache,
                &path,
                arguments,
                &format!("Go {version}, built for WASI"),
            );
        }

        cache::check_executable(&path)?;
        Ok(Self {
            variables: vec![("GOMAXPROCS", "1".into()), ("TZ", "UTC".into())],
            inherited: Some(source.environment()),
            ..Self::native(Launch::new(&path, arguments)?, &format!("Go {version}"))?
        })
    }

    /// Creates the runtime of a WebAssembly module, which runs in Node. `name` is its description.
    fn wasi(
        cache: &Cache,
        module: &Path,
        arguments: Vec<String>,
        name: &str,
    ) -> Result<Self, RuntimeError> {
        let node = find_tool(
            "node",
            "Node.js 18 or later, which runs the WebAssembly module",
            &[],
        )?;

        let mut runtime = Self::new(node, name, fingerprint_of(module)?);
        runtime.arguments.extend(WASI_OPTIONS.map(OsString::from));
        runtime
            .arguments
            .push(cache.unpack(JAVASCRIPT_FILES)?.join("wasi.cjs").into());
        runtime.arguments.push(module.into());
        runtime
            .arguments
            .extend(arguments.into_iter().map(OsString::from));
        Ok(runtime)
    }

    fn javascript(cache: &Cache, launch: Launch, fingerprint: u64) -> Result<Self, RuntimeError> {
        let shim = cache.unpack(JAVASCRIPT_FILES)?.join("shim.cjs");
        let quoted = shim
            .to_string_lossy()
            .replace('\\', "\\\\")
            .replace('"', "\\\"");
        let options =
            format!("--max-old-space-size=512 --experimental-vm-modules --require \"{quoted}\"");

        let mut runtime = Self::new(launch, "JavaScript", fingerprint);
        runtime.prepend("NODE_OPTIONS", options.into(), " ");
        // With one thread, asynchronous file operations complete in the order of their calls.
        runtime.variables.push(("UV_THREADPOOL_SIZE", "1".into()));
        Ok(runtime)
    }

    fn python(cache: &Cache, launch: Launch, fingerprint: u64) -> Result<Self, RuntimeError> {
        let mut runtime = Self::new(launch, "Python", fingerprint);
        runtime.prepend("PYTHONPATH", cache.unpack(PYTHON_FILES)?.into(), ":");
        runtime.has_hash_seed = true;
        Ok(runtime)
    }

    /// Sets an environment variable of the host to `value`, followed by the variable's value in this process, if any.
    fn prepend(&mut self, name: &'static str, mut value: OsString, separator: &str) {
        if let Some(own) = env::var_os(name).filter(|own| !own.is_empty()) {
            value.push(separator);
            value.push(own);
        }
        self.variables.push((name, value));
    }

    /// Returns the command that starts a host.
    pub(super) fn command(&self, hash_seed: Option<u64>) -> Command {
        let mut command = Command::new(&self.executable);
        command.args(&self.arguments);
        if let Some(inherited) = &self.inherited {
            command.env_clear().envs(inherited.iter().cloned());
        }
        for (name, value) in &self.variables {
            command.env(name, value);
        }
        if let Some(seed) = hash_seed {
            command.env("PYTHONHASHSEED", seed.to_string());
        }
        command
    }

    /// True for Python, which fixes the hashes of strings before any shim can run.
    pub(super) const fn has_hash_seed(&self) -> bool {
        self.has_hash_seed
    }

    /// True if one host can run several nodes in turn: it knows the command `stop`.
    pub(super) const fn is_reusable(&self) -> bool {
        !self.is_native
    }

    /// True if the program itself is the host's process, so no interpreter limits its memory.
    pub(super) const fn is_native(&self) -> bool {
        self.is_native
    }

    /// The language and the way it runs, such as `Go 1.26.3, built for WASI`.
    pub fn description(&self) -> &str {
        &self.description
    }

    /// A hash of the module, the binary or the main script. A seed repeats only while the program is the same.
    pub const fn fingerprint(&self) -> u64 {
        self.fingerprint
    }
}

/// Finds a compiler or an interpreter on the PATH. `what` describes it in the error.
fn find_tool(
    name: &'static str,
    what: &'static str,
    arguments: &[String],
) -> Result<Launch, RuntimeError> {
    // Only the PATH counts: a file named `node` in the current directory is probably the user's program.
    let path = env::var_os("PATH").unwrap_or_default();
    let found = env::split_paths(&path)
        .find_map(|dir| Launch::new(&dir.join(name), arguments.to_vec()).ok());
    found.ok_or(RuntimeError::MissingTool { name, what })
}

/// Runs a command and returns its stdout.
fn run(command: &mut Command) -> Result<String, CommandError> {
    let output = command.stdin(Stdio::null()).output()?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr)
            .trim_end()
            .to_owned();
        return Err(CommandError::Failed { stderr });
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn read(path: &Path) -> Result<Vec<u8>, RuntimeError> {
    fs::read(path).map_err(|error| RuntimeError::io("read", path, error))
}

fn fingerprint_of(path: &Path) -> Result<u64, RuntimeError> {
    Ok(cache::hash(&read(path)?))
}
