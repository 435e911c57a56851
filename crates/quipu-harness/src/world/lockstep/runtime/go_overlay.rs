//! Patches of Go's standard library, applied with `go build -overlay`. The installation is not changed.
//!
//! Each patch changes one line. If a version of Go lacks that line, a build for WASI goes without the patch, and the
//! user is told if anything is lost by that. A native build needs all of its patches.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use super::RuntimeError;
use super::cache::Cache;

/// A change to one file under `GOROOT/src`.
struct Patch {
    file: &'static str,
    /// The start of the line to change.
    line: &'static str,
    change: Change,
    /// The consequence if the line is missing. `None` if versions without the line need no patch.
    loss: Option<&'static str>,
}

enum Change {
    /// Replaces the line.
    Replace(&'static str),
    /// Adds a first statement to the function that starts on the line.
    Prepend(&'static str),
    /// Makes the function that starts on the line call an import of the WASI host first. The fields are the
    /// statement and the declaration of the import.
    CallHost(&'static str, &'static str),
}

const COMMON_PATCHES: [Patch; 3] = [
    // The race detector's scheduler shuffles goroutines. Its random numbers come from the host's seed.
    Patch {
        file: "runtime/proc.go",
        line: "const randomizeScheduler = raceenabled",
        change: Change::Replace("const randomizeScheduler = true"),
        loss: Some("all seeds run goroutines in the same order"),
    },
    // Without a monitor thread, a new goroutine never runs next, which leaves nothing to randomize.
    Patch {
        file: "runtime/proc.go",
        line: "\tif !haveSysmon && next {",
        change: Change::Replace("\tif false {"),
        loss: None,
    },
    // The goroutine that waits for signals would spin under WASI, and start a thread in a native program.
    Patch {
        file: "os/signal/signal_unix.go",
        line: "\twatchSignalLoop = loop",
        change: Change::Replace("\twatchSignalLoop = func() {}"),
        loss: Some("a program that calls signal.Notify hangs"),
    },
];

const WASI_PATCHES: [Patch; 3] = [
    // Sockets under WASI are an imitation within the process, so the program would fail in a misleading way.
    Patch {
        file: "net/net_fake.go",
        line: "func socket(",
        change: Change::CallHost(
            "hostSocket()",
            "//go:wasmimport quipu socket\nfunc hostSocket()",
        ),
        loss: Some("the use of sockets is not reported"),
    },
    Patch {
        file: "os/exec/exec.go",
        line: "func (c *Cmd) Start(",
        change: Change::CallHost(
            "hostSpawn()",
            "//go:wasmimport quipu spawn\nfunc hostSpawn()",
        ),
        loss: Some("child processes are not reported"),
    },
    Patch {
        file: "syscall/syscall_wasip1.go",
        line: "func Getpid(",
        change: Change::CallHost(
            "return int(hostPid())",
            "//go:wasmimport quipu getpid\nfunc hostPid() int32",
        ),
        loss: Some("all nodes have the same process id"),
    },
];

const NATIVE_PATCHES: [Patch; 15] = [
    // The process has one thread, as under WASI, so only the seed decides the order of goroutines.
    Patch::required(
        "runtime/proc.go",
        "const haveSysmon = ",
        Change::Replace("const haveSysmon = false"),
    ),
    Patch::required(
        "runtime/proc.go",
        "func startTemplateThread(",
        Change::Prepend("return"),
    ),
    Patch::required(
        "runtime/proc.go",
        "func dolockOSThread(",
        Change::Prepend("return"),
    ),
    Patch::required(
        "runtime/debug.go",
        "func GOMAXPROCS(",
        Change::Prepend("return 1"),
    ),
    Patch::required(
        "runtime/debug.go",
        "func NumCPU(",
        Change::Prepend("return 1"),
    ),
    // The start of the program, the end of a step, and the two ways to exit.
    Patch::required(
        "runtime/rand.go",
        "func randinit(",
        Change::Prepend("hostStart()"),
    ),
    Patch::required(
        "runtime/proc.go",
        "\tgp, otherReady := beforeIdle(now, pollUntil)",
        Change::Replace("\tgp, otherReady := hostIdle(pollUntil), true"),
    ),
    Patch::required(
        "runtime/proc.go",
        "func runExitHooks(",
        Change::Prepend("hostFlush()"),
    ),
    Patch::required(
        "runtime/panic.go",
        "func startpanic_m(",
        Change::Prepend("hostFlush()"),
    ),
    // The system calls that the host answers.
    Patch::required(
        "syscall/syscall_unix.go",
        "func Read(",
        Change::Prepend("if fd == 0 { return hostReadStdin(p), nil }"),
    ),
    Patch::required(
        "internal/syscall/unix/getrandom.go",
        "func GetRandom(",
        Change::Prepend("return syscall.HostFillRandom(p), nil"),
    ),
    Patch::required(
        "os/exec.go",
        "func Getpid() int { return",
        Change::Replace("func Getpid() int { return syscall.HostPid() }"),
    ),
    Patch::required(
        "net/sock_posix.go",
        "func socket(",
        Change::Prepend("syscall.HostEscape(\"it opened a socket (package net)\")"),
    ),
    Patch::required(
        "os/exec/exec.go",
        "func (c *Cmd) Start(",
        Change::Prepend("syscall.HostEscape(\"it started a child process (os/exec)\")"),
    ),
    Patch::required(
        "syscall/exec_unix.go",
        "func forkExec(",
        Change::Prepend("HostEscape(\"it started a child process (syscall.ForkExec)\")"),
    ),
];

/// The native host, and the files that it replaces. The build tag `faketime` removes the real clock in their favour.
const NATIVE_FILES: [(&str, &str); 2] = [
    ("runtime/time_fake.go", include_str!("go/runtime.go")),
    ("syscall/time_fake.go", include_str!("go/syscall.go")),
];

impl Patch {
    const fn required(file: &'static str, line: &'static str, change: Change) -> Self {
        Self {
            file,
            line,
            change,
            loss: Some("the program cannot run natively"),
        }
    }

    /// Returns the patched text, or `None` if the line is missing. Line numbers stay the same.
    fn apply(&self, text: &str) -> Option<String> {
        let start = text.find(&format!("\n{}", self.line))? + 1;
        let end = start + text[start..].find('\n')?;
        let before = &text[..start];
        let line = &text[start..end];
        let after = &text[end..];

        match self.change {
            Change::Replace(new) => Some(format!("{before}{new}{after}")),
            Change::Prepend(statement) => line
                .ends_with('{')
                .then(|| format!("{before}{line} {statement};{after}")),
            Change::CallHost(statement, import) => line
                .ends_with('{')
                .then(|| format!("{before}{line} {statement};{after}\n{import}\n")),
        }
    }
}

/// The changed files of one installation of Go.
pub(super) struct Overlay {
    /// `GOROOT/src`.
    source: PathBuf,
    files: BTreeMap<&'static str, String>,
}

impl Overlay {
    /// Patches the installation at `root` for WASI, and reports what is lost by the patches that do not fit.
    pub(super) fn for_wasi(root: &Path, version: &str, report: &mut dyn FnMut(&str)) -> Self {
        let mut overlay = Self::new(root);
        for patch in COMMON_PATCHES.iter().chain(&WASI_PATCHES) {
            if let Err(loss) = overlay.add(patch) {
                let file = patch.file;
                report(&format!(
                    "warning: cannot patch {file} of Go {version}, so {loss}"
                ));
            }
        }
        overlay
    }

    /// Patches the installation at `root` for a native build. Returns `None` if a patch does not fit.
    pub(super) fn for_native(root: &Path) -> Option<Self> {
        let mut overlay = Self::new(root);
        for patch in COMMON_PATCHES.iter().chain(&NATIVE_PATCHES) {
            overlay.add(patch).ok()?;
        }
        overlay
            .files
            .extend(NATIVE_FILES.map(|(file, text)| (file, text.to_owned())));
        Some(overlay)
    }

    fn new(root: &Path) -> Self {
        Self {
            source: root.join("src"),
            files: BTreeMap::new(),
        }
    }

    /// Applies a patch. If its line is missing, fails with its loss, if it has one.
    fn add(&mut self, patch: &Patch) -> Result<(), &'static str> {
        let patched = match self.files.get(patch.file) {
            Some(text) => patch.apply(text),
            None => {
                patch.apply(&fs::read_to_string(self.source.join(patch.file)).unwrap_or_default())
            }
        };
        let Some(patched) = patched else {
            return patch.loss.map_or(Ok(()), Err);
        };
        self.files.insert(patch.file, patched);
        Ok(())
    }

    /// Writes the files to the cache. Returns the file for `-overlay`.
    pub(super) fn write(&self, cache: &Cache) -> Result<PathBuf, RuntimeError> {
        let mut replacements = Map::new();
        for (file, text) in &self.files {
            let patched = cache.unpack(&[("patched.go", text)])?.join("patched.go");
            replacements.insert(
                self.source.join(file).to_string_lossy().into(),
                patched.to_string_lossy().as_ref().into(),
            );
        }

        let overlay = format!("{{\"Replace\":{}}}", Value::Object(replacements));
        Ok(cache
            .unpack(&[("overlay.json", &overlay)])?
            .join("overlay.json"))
    }

    /// True if the output of a failed build names a patched package or the linker, and so not the user's code.
    pub(super) fn is_blamed_by(&self, output: &str) -> bool {
        let mut packages = self.files.keys().filter_map(|file| file.rsplit_once('/'));
        packages.any(|(package, _)| output.contains(&format!("# {package}\n")))
            || ["link: ", "relocation target", "nosplit stack"]
                .iter()
                .any(|sign| output.contains(sign))
    }
}
