//! Runs programs that end by themselves.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use crate::error::{Error, or_panic};
use crate::try_wait_for;

/// The timeout of [`Run::run`]. Some programs compute for seconds, and much longer on a busy machine.
const TIMEOUT: Duration = Duration::from_mins(2);

/// Adds a deadline to [`Command::output`].
pub trait Run {
    /// Runs the program without input, and returns its status and its output. Kills it and panics after two minutes.
    #[track_caller]
    fn run(&mut self) -> Output {
        or_panic(self.try_run(TIMEOUT))
    }

    /// Like [`Self::run`], but returns an error if the program cannot be started, or runs longer than `timeout`.
    fn try_run(&mut self, timeout: Duration) -> Result<Output, Error>;

    /// Like [`Self::try_run`], but also fails unless the exit code is one of `codes`. Returns stdout followed by stderr.
    fn try_run_expecting(&mut self, codes: &[i32], timeout: Duration) -> Result<String, Error>;
}

impl Run for Command {
    fn try_run(&mut self, timeout: Duration) -> Result<Output, Error> {
        let name = command_line(self);
        let cannot_start = |error| Error::Start(name.clone(), error);

        // Unlike a pipe, a file never blocks the program, and is complete without waiting for the program's children.
        let (stdout, stderr) = redirect_to_files(self).map_err(cannot_start)?;
        let mut child = self.spawn().map_err(cannot_start)?;
        let status = try_wait_for("its exit", timeout, || child.try_wait().unwrap());
        if status.is_err() {
            child.kill().unwrap();
            try_wait_for("its kill", crate::TIMEOUT, || child.try_wait().unwrap())?;
        }

        let [stdout, stderr] = [stdout, stderr].map(read_from_start);
        match status {
            Ok(status) => Ok(Output {
                status,
                stdout,
                stderr,
            }),
            Err(error) => Err(error.in_process(&name, join(&stdout, &stderr))),
        }
    }

    fn try_run_expecting(&mut self, codes: &[i32], timeout: Duration) -> Result<String, Error> {
        let output = self.try_run(timeout)?;
        let printed = join(&output.stdout, &output.stderr);

        match output.status.code() {
            Some(code) if codes.contains(&code) => Ok(printed),
            _ => Err(Error::Status(output.status).in_process(&command_line(self), printed)),
        }
    }
}

/// Sends stdout and stderr to temporary files, and returns those.
fn redirect_to_files(command: &mut Command) -> io::Result<(File, File)> {
    let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
    command
        .stdin(Stdio::null())
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?);
    Ok((stdout, stderr))
}

fn read_from_start(mut file: File) -> Vec<u8> {
    let mut bytes = Vec::new();
    file.rewind().unwrap();
    file.read_to_end(&mut bytes).unwrap();
    bytes
}

fn join(stdout: &[u8], stderr: &[u8]) -> String {
    String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned()
}

/// Formats a command for a message, in backticks.
fn command_line(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let words: Vec<_> = words.map(|word| word.to_string_lossy()).collect();
    format!("`{}`", words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut shell = Command::new("sh");
        shell.args(["-c", script]);
        shell
    }

    #[test]
    fn a_program_that_hangs_is_killed_at_the_deadline() {
        let error = shell("exec sleep 600").try_run(Duration::from_millis(20));
        assert_eq!(
            error.unwrap_err().to_string(),
            "`sh -c exec sleep 600`: still waiting for its exit after 20ms; its output:\n"
        );
    }

    #[test]
    fn an_unexpected_exit_code_is_reported_with_the_output() {
        let mut command = shell("echo out; echo err >&2; exit 3");
        assert_eq!(
            command.try_run_expecting(&[3], TIMEOUT).unwrap(),
            "out\nerr\n"
        );

        let error = command.try_run_expecting(&[0], TIMEOUT).unwrap_err();
        let expected = "ended with exit status: 3; its output:\nout\nerr\n";
        assert!(error.to_string().ends_with(expected), "{error}");
    }
}
