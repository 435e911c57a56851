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
//! | any other binary, on Linux, such as Ruby or a JVM | the program, with the C shim in `native` preloaded |
//!
//! The files in `go`, `js`, `python`, `ruby` and `native` are embedded, and are written to the user's cache directory on
//! first use.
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
mod invocation;
mod java;
mod native;
#[cfg(test)]
mod tests;

use std::ffi::{OsStr, OsString};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use cache::Cache;
pub use cache::user_cache;
use detect::Kind;
pub(super) use detect::interpreter_at;
pub use error::{CommandError, RuntimeError, WrapperError};
pub(super) use invocation::Invocation;

use crate::world::process::Launch;
use crate::world::process::language::{Language, command_name};

const JAVASCRIPT_FILES: &[(&str, &str)] = embed!("js":
    "link.cjs", "wasi.cjs", "wasi-files.cjs", "shim.cjs", "shim-globals.cjs", "shim-timers.cjs", "shim-reuse.cjs",
    "shim-snapshot.cjs", "shim-modules.cjs"
);

const PYTHON_FILES: &[(&str, &str)] = embed!("python":
    "sitecustomize.py", "quipu_link.py", "quipu_scheduler.py", "quipu_threads.py", "quipu_streams.py",
    "quipu_globals.py", "quipu_fork.py"
);

const RUBY_FILES: &[(&str, &str)] = embed!("ruby": "lazy_gems.rb");

const HASH_SEED_VARIABLE: &str = "PYTHONHASHSEED";

/// V8's options for the WASI host: 512 MiB of memory, and a stack of 4 MB for deep recursion.
const WASI_OPTIONS: [&str; 2] = ["--wasm-max-mem-pages=8192", "--stack-size=4000"];

/// How closely a simulated program must match the program that runs in real time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fidelity {
    /// The user has asked for the simulation, and accepts a known difference, such as newer source.
    Any,
    /// The program also runs in real time, and must be the same in both.
    Same,
}

/// A *runtime*: the command line and environment that start a program in virtual time.
#[derive(Clone, Debug)]
pub struct Runtime {
    host: Invocation,
    description: String,
    fingerprint: u64,
    /// The executable or script that the user has named, if the fingerprint is that of another file.
    named_file: Option<PathBuf>,
    has_hash_seed: bool,
    is_native: bool,
    may_be_wrapper: bool,
}

impl Runtime {
    /// Recognizes a program that is known to be the node itself, and builds it if necessary. `report` receives lines of
    /// progress and warnings.
    ///
    /// # Errors
    /// If the program cannot run in virtual time, does not compile, or needs a tool that is not installed.
    pub fn prepare(
        program: &Path,
        arguments: &[String],
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        Self::prepare_with(program, arguments, Fidelity::Any, report)
    }

    pub(super) fn prepare_with(
        program: &Path,
        arguments: &[String],
        fidelity: Fidelity,
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        let (kind, invocation) = detect::detect(program, arguments)?;
        check_source(&kind, program, fidelity, report)?;
        Self::of_kind(&Cache::of_user(), kind, invocation, report)
    }

    /// Creates the runtime of a process that was observed behind a wrapper.
    pub(super) fn of_process(
        process: Invocation,
        fidelity: Fidelity,
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        let kind = detect::detect_process(&process)?;
        check_source(&kind, &process.executable, fidelity, report)?;
        Self::of_kind(&Cache::of_user(), kind, process, report)
    }

    /// Creates the runtime of a wrapper that passes its environment and its streams on to an interpreter.
    pub(super) fn of_wrapper(wrapper: Launch, language: Language) -> Result<Self, RuntimeError> {
        let wrapper = Invocation::from(wrapper);
        let main = Some(wrapper.executable.clone());
        let kind = Kind::Script { language, main };
        Self::of_kind(&Cache::of_user(), kind, wrapper, &mut |_| {})
    }

    /// Notes that the user has named this wrapper.
    pub(super) fn behind(self, wrapper: &Launch) -> Self {
        Self {
            named_file: Some(wrapper.clone().into_parts().0),
            ..self
        }
    }

    /// Copies the temporary executable of a wrapper into the cache, and returns its path there.
    pub(super) fn keep_executable(
        wrapper: &Launch,
        mut executable: fs::File,
    ) -> Result<PathBuf, RuntimeError> {
        let (path, arguments) = wrapper.clone().into_parts();
        let mut bytes = Vec::new();
        executable
            .read_to_end(&mut bytes)
            .map_err(|error| RuntimeError::io("read the program behind", &path, error))?;

        let key = cache::hash(format!("{} {arguments:?}", path.display()).as_bytes());
        let directory = Cache::of_user().directory("executables", key)?;
        let stored = cache::store_build(&directory, &bytes, "")?;
        cache::check_executable(&stored)?;
        Ok(stored)
    }

    fn of_kind(
        cache: &Cache,
        kind: Kind,
        mut program: Invocation,
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        match kind {
            Kind::Go(source) => Self::go(cache, &source, program, report),
            Kind::Wasi => Self::wasi(cache, program, "WASI"),
            Kind::Script { language, main } => {
                let fingerprint = main.map_or(Ok(0), |main| fingerprint_of(&main))?;
                match language {
                    Language::JavaScript => Self::javascript(cache, program, fingerprint),
                    Language::Python => Self::python(cache, program, fingerprint),
                }
            }
            Kind::Host => {
                program.set(detect::LOCK_STEP_VARIABLE, "1");
                Self::native(program, "Rust")
            }
            Kind::Native => Self::preloaded(cache, program, report),
        }
    }

    /// Creates a runtime that starts `host` as it is.
    fn new(host: Invocation, description: &str, fingerprint: u64) -> Self {
        Self {
            host,
            description: description.to_owned(),
            fingerprint,
            named_file: None,
            has_hash_seed: false,
            is_native: false,
            may_be_wrapper: false,
        }
    }

    /// Creates the runtime of a binary that is its own host.
    fn native(host: Invocation, description: &str) -> Result<Self, RuntimeError> {
        let fingerprint = fingerprint_of(&host.executable)?;
        Ok(Self {
            is_native: true,
            ..Self::new(host, description, fingerprint)
        })
    }

    /// Creates the runtime of a binary that gets the native shim.
    fn preloaded(
        cache: &Cache,
        mut program: Invocation,
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        let shim = native::build(cache, report)?;
        cache::check_executable(&shim.directory.join(&shim.name))?;
        program.prepend("LD_LIBRARY_PATH", shim.directory.into(), ":");
        program.prepend("LD_PRELOAD", shim.name.into(), ":");

        let (description, main) = match command_name(&program.executable.to_string_lossy()) {
            "ruby" => {
                let main = program.first_file();
                let loader = cache.unpack(RUBY_FILES)?.join("lazy_gems.rb");
                let options = ["--disable-gems".into(), "-r".into(), loader.into()];
                program.arguments.splice(..0, options);
                ("Ruby", main)
            }
            "java" => {
                java::add_options(&mut program);
                ("Java", program.first_file())
            }
            _ => ("native", None),
        };

        let mut runtime = Self::native(program, description)?;
        runtime.may_be_wrapper = true;
        if let Some(main) = main {
            runtime.fingerprint = fingerprint_of(&main)?;
            runtime.named_file = Some(runtime.host.executable.clone());
        }
        Ok(runtime)
    }

    fn go(
        cache: &Cache,
        source: &go::Source,
        program: Invocation,
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        let go::Built {
            path,
            platform,
            version,
        } = go::build(cache, source, report)?;
        let mut program = program.with_executable(path);
        if platform == go::Platform::Wasi {
            return Self::wasi(cache, program, &format!("Go {version}, built for WASI"));
        }

        cache::check_executable(&program.executable)?;
        if program.directory.is_none() {
            program.make_paths_absolute();
        }
        source.restrict(&mut program.environment);
        program.set("GOMAXPROCS", "1");
        program.set("TZ", "UTC");
        Self::native(program, &format!("Go {version}"))
    }

    /// Creates the runtime of a WebAssembly module, which runs in Node. `name` is its description.
    fn wasi(cache: &Cache, module: Invocation, name: &str) -> Result<Self, RuntimeError> {
        let node = find_tool(
            "node",
            "Node.js 26 or later, which runs the WebAssembly module",
        )?;
        let fingerprint = fingerprint_of(&module.executable)?;

        let mut before = WASI_OPTIONS.map(OsString::from).to_vec();
        before.push(cache.unpack(JAVASCRIPT_FILES)?.join("wasi.cjs").into());
        before.push(module.executable.clone().into());

        let mut host = module.with_executable(node);
        host.arguments.splice(..0, before);
        Ok(Self::new(host, name, fingerprint))
    }

    fn javascript(
        cache: &Cache,
        mut node: Invocation,
        fingerprint: u64,
    ) -> Result<Self, RuntimeError> {
        let shim = cache.unpack(JAVASCRIPT_FILES)?.join("shim.cjs");
        let quoted = shim
            .to_string_lossy()
            .replace('\\', "\\\\")
            .replace('"', "\\\"");
        let options =
            format!("--max-old-space-size=512 --experimental-vm-modules --require \"{quoted}\"");

        node.prepend("NODE_OPTIONS", options.into(), " ");
        // With one thread, asynchronous file operations complete in the order of their calls.
        node.set("UV_THREADPOOL_SIZE", "1");
        // Node would read this file in the background, and an open file prevents the reuse of a process.
        node.set("NODE_EXTRA_CA_CERTS", "");
        Ok(Self {
            may_be_wrapper: true,
            ..Self::new(node, "JavaScript", fingerprint)
        })
    }

    fn python(
        cache: &Cache,
        mut python: Invocation,
        fingerprint: u64,
    ) -> Result<Self, RuntimeError> {
        // A wrapper fixes the seed if its nodes must agree on the hashes of strings.
        let seed = python.environment.get(OsStr::new(HASH_SEED_VARIABLE));
        let has_hash_seed = seed == env::var_os(HASH_SEED_VARIABLE).as_ref();

        python.prepend("PYTHONPATH", cache.unpack(PYTHON_FILES)?.into(), ":");
        Ok(Self {
            has_hash_seed,
            may_be_wrapper: true,
            ..Self::new(python, "Python", fingerprint)
        })
    }

    /// Returns the command that starts a host.
    pub(super) fn command(&self, hash_seed: Option<u64>) -> Command {
        let mut command = self.host.command();
        if let Some(seed) = hash_seed {
            command.env(HASH_SEED_VARIABLE, seed.to_string());
        }
        command
    }

    /// The directory of all nodes, if a wrapper has chosen one.
    pub(super) fn directory(&self) -> Option<&Path> {
        self.host.directory.as_deref()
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

    /// False for a program that was built as a node, or built for virtual time.
    pub(super) const fn may_be_wrapper(&self) -> bool {
        self.may_be_wrapper
    }

    /// The language and the way it runs, such as `Go 1.26.3, built for WASI`.
    pub fn description(&self) -> &str {
        &self.description
    }

    /// A hash of the module, the binary or the main script. A seed repeats only while the program is the same.
    pub const fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// True if a saved run with this fingerprint is of the same program. A saved run may also have the hash of the
    /// wrapper or of `java`.
    pub fn has_fingerprint(&self, saved: u64) -> bool {
        let named = || fingerprint_of(self.named_file.as_ref()?).ok();
        saved == self.fingerprint || named() == Some(saved)
    }
}

/// Fails or warns if the source of the Go binary `program` has changed since its build.
fn check_source(
    kind: &Kind,
    program: &Path,
    fidelity: Fidelity,
    report: &mut dyn FnMut(&str),
) -> Result<(), RuntimeError> {
    let Kind::Go(go::Source {
        newer_file: Some(file),
        ..
    }) = kind
    else {
        return Ok(());
    };

    if fidelity == Fidelity::Same {
        return Err(RuntimeError::OutdatedBinary {
            binary: program.to_owned(),
            file: file.clone(),
        });
    }
    report(&format!(
        "warning: {} is newer than {}; virtual time runs the source",
        file.display(),
        program.display()
    ));
    Ok(())
}

/// Finds a compiler or an interpreter on the PATH. `what` describes it in the error.
fn find_tool(name: &'static str, what: &'static str) -> Result<PathBuf, RuntimeError> {
    // Only the PATH counts: a file named `node` in the current directory is probably the user's program.
    let path = env::var_os("PATH").unwrap_or_default();
    let found =
        env::split_paths(&path).find_map(|dir| Launch::new(&dir.join(name), Vec::new()).ok());
    let launch = found.ok_or(RuntimeError::MissingTool { name, what })?;
    Ok(launch.into_parts().0)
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
