//! Shows long output in the user's pager, as `git` does.

use std::env;
use std::io::{IsTerminal, Write, stdout};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The input of the running pager.
static INPUT: Mutex<Option<ChildStdin>> = Mutex::new(None);

/// The pager if `PAGER` is not set. A system without `less` shows everything at once.
const DEFAULT: &str = "if command -v less >/dev/null; then exec less; else exec cat; fi";

/// The options of `less` if `LESS` is not set: quit if all fits one screen, show bold text, and keep the text afterwards.
const LESS: &str = "FRX";

/// A running pager. It gets all lines for stdout, and dropping it waits until the user has quit it.
pub(crate) struct Pager(Child);

impl Pager {
    /// Starts the pager, unless stdout is no terminal or `PAGER` is empty.
    pub(crate) fn start() -> Option<Self> {
        let mut command = env::var_os("PAGER").unwrap_or_else(|| DEFAULT.into());
        if command.is_empty() || !stdout().is_terminal() {
            return None;
        }

        // The shell reports a pager that does not exist, and the text follows.
        command.push("\n[ $? -ne 127 ] || exec cat");
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(command).stdin(Stdio::piped());
        shell.env("LESS", env::var_os("LESS").unwrap_or_else(|| LESS.into()));
        let mut child = shell.spawn().ok()?;
        *input() = child.stdin.take();
        Some(Self(child))
    }
}

impl Drop for Pager {
    fn drop(&mut self) {
        *input() = None;
        let _ = self.0.wait();
    }
}

/// Writes a line to the pager, or to stdout if none runs.
pub(crate) fn write_line(line: &str) -> std::io::Result<()> {
    match &mut *input() {
        Some(pager) => writeln!(pager, "{line}"),
        None => writeln!(stdout().lock(), "{line}"),
    }
}

fn input() -> MutexGuard<'static, Option<ChildStdin>> {
    INPUT.lock().unwrap_or_else(PoisonError::into_inner)
}
