//! Patches of Go's standard library, applied with `go build -overlay`. The installation is not changed.
//!
//! Each patch changes one line. If a version of Go lacks that line, the program is built without the patch. The user
//! is told if anything is lost by that.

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
    /// Makes the function that starts on the line call an import of the WASI host first. The fields are the
    /// statement and the declaration of the import.
    CallHost(&'static str, &'static str),
}

const PATCHES: [Patch; 6] = [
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
    // Under WASI, the goroutine that waits for signals spins and starves all input.
    Patch {
        file: "os/signal/signal_unix.go",
        line: "\twatchSignalLoop = loop",
        change: Change::Replace("\twatchSignalLoop = func() {}"),
        loss: Some("a program that calls signal.Notify hangs"),
    },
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

impl Patch {
    /// Returns the patched text, or `None` if the line is missing. Line numbers stay the same.
    fn apply(&self, text: &str) -> Option<String> {
        let start = text.find(&format!("\n{}", self.line))? + 1;
        let end = start + text[start..].find('\n')?;
        let before = &text[..start];
        let line = &text[start..end];
        let after = &text[end..];

        match self.change {
            Change::Replace(new) => Some(format!("{before}{new}{after}")),
            Change::CallHost(statement, import) => line
                .ends_with('{')
                .then(|| format!("{before}{line} {statement};{after}\n{import}\n")),
        }
    }
}

/// Writes the patched files for the installation at `root`. Returns the file for `-overlay`.
pub(super) fn write(
    cache: &Cache,
    root: &Path,
    version: &str,
    report: &mut dyn FnMut(&str),
) -> Result<PathBuf, RuntimeError> {
    let mut replacements = Map::new();
    for patches in PATCHES.chunk_by(|a, b| a.file == b.file) {
        let original = root.join("src").join(patches[0].file);
        let mut text = fs::read_to_string(&original).unwrap_or_default();
        for patch in patches {
            match (patch.apply(&text), patch.loss) {
                (Some(patched), _) => text = patched,
                (None, Some(loss)) => {
                    report(&format!(
                        "warning: cannot patch {} of Go {version}, so {loss}",
                        patch.file
                    ));
                }
                (None, None) => {}
            }
        }

        if !text.is_empty() {
            let patched = cache.unpack(&[("patched.go", &text)])?.join("patched.go");
            replacements.insert(
                original.to_string_lossy().into(),
                patched.to_string_lossy().as_ref().into(),
            );
        }
    }

    let overlay = format!("{{\"Replace\":{}}}", Value::Object(replacements));
    Ok(cache
        .unpack(&[("overlay.json", &overlay)])?
        .join("overlay.json"))
}
