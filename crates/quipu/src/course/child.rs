//! Runs a child process that can be stopped.

use std::io;
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

/// The time between two calls of `stop`.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The time that a stopped process has to end, before it is killed.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// Runs a command without input, and collects its piped output.
///
/// Once `stop` returns true, the process gets SIGTERM, and SIGKILL after [`GRACE_PERIOD`]. The result is then `None`.
pub(crate) fn run(command: &mut Command, stop: &dyn Fn() -> bool) -> io::Result<Option<Output>> {
    let child = command.stdin(Stdio::null()).spawn()?;
    let process = Pid::from_child(&child);
    let (sender, ended) = mpsc::channel();
    thread::spawn(move || sender.send(child.wait_with_output()));

    while !stop() {
        match ended.recv_timeout(POLL_INTERVAL) {
            Ok(output) => return output.map(Some),
            Err(RecvTimeoutError::Timeout) => {}
            Err(error) => return Err(io::Error::other(error)),
        }
    }

    // A signal fails only if the process has ended.
    let _ = kill_process(process, Signal::TERM);
    if ended.recv_timeout(GRACE_PERIOD).is_err() {
        let _ = kill_process(process, Signal::KILL);
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_runs_until_it_ends_or_is_stopped() {
        let output = run(
            Command::new("echo").arg("done").stdout(Stdio::piped()),
            &|| false,
        )
        .unwrap();
        assert_eq!(output.unwrap().stdout, b"done\n");
        assert!(
            run(Command::new("sleep").arg("1000"), &|| true)
                .unwrap()
                .is_none()
        );
    }
}
