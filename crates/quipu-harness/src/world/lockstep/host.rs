//! A host: the child process that runs a program in virtual time, one step per command (the *lock-step* protocol).
//!
//! A run has thousands of steps, so the calling thread does all I/O itself. The streams are socket pairs instead of
//! pipes, because sockets have timeouts.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use crate::world::process::group::Group;

/// The longest wait in one call of [`Host::read`]. A host that has filled its stderr is blocked for at most this long.
const READ_TIMEOUT: Duration = Duration::from_millis(20);

/// The size of the read buffers of stdout and stderr.
const BLOCK_BYTES: usize = 1 << 16;

/// A running host. It is killed when this value is dropped.
#[derive(Debug)]
pub(super) struct Host {
    child: Child,
    group: Group,
    stdin: UnixStream,
    stdout: BufReader<UnixStream>,
    stderr: BufReader<UnixStream>,
    is_reaped: bool,
}

/// The result of [`Host::read`].
#[derive(Clone, Copy, Debug)]
pub(super) enum Received {
    /// This many bytes were appended.
    Bytes(usize),
    /// No byte arrived in time.
    Nothing,
    /// The host has closed its stdout.
    End,
}

impl Host {
    /// Starts a host as the leader of a new process group. `write_timeout` limits the wait for it to accept a command.
    pub(super) fn spawn(mut command: Command, write_timeout: Duration) -> io::Result<Self> {
        let pair = || UnixStream::pair().map(|(ours, theirs)| (ours, OwnedFd::from(theirs)));
        let (stdin, input) = pair()?;
        let (stdout, output) = pair()?;
        let (stderr, errors) = pair()?;
        stdin.set_write_timeout(Some(write_timeout))?;
        stdout.set_read_timeout(Some(READ_TIMEOUT))?;
        stderr.set_nonblocking(true)?;

        let child = command
            .stdin(input)
            .stdout(output)
            .stderr(errors)
            .process_group(0)
            .spawn()?;
        let [stdout, stderr] =
            [stdout, stderr].map(|stream| BufReader::with_capacity(BLOCK_BYTES, stream));
        Ok(Self {
            group: Group::of(&child),
            child,
            stdin,
            stdout,
            stderr,
            is_reaped: false,
        })
    }

    /// Sends a command of the lock-step protocol.
    pub(super) fn send(&mut self, command: &[u8]) {
        // Writing fails only if the host has ended or hangs. Reading its answer detects both.
        let _ = self.stdin.write_all(command);
    }

    /// Appends bytes of the host's stdout to `line`, up to and including the next line feed.
    pub(super) fn read(&mut self, line: &mut Vec<u8>) -> Received {
        let available = match self.stdout.fill_buf() {
            Ok([]) => return Received::End,
            Ok(available) => available,
            Err(error) => {
                return match error.kind() {
                    ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted => {
                        Received::Nothing
                    }
                    _ => Received::End,
                };
            }
        };

        let count = available
            .iter()
            .position(|byte| *byte == b'\n')
            .map_or(available.len(), |end| end + 1);
        line.extend_from_slice(&available[..count]);
        self.stdout.consume(count);
        Received::Bytes(count)
    }

    /// Takes the bytes that are waiting on the stderr of the host's process, up to a megabyte. Does not block.
    pub(super) fn take_stderr(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        // The expected error is `WouldBlock`. The bytes before it are kept.
        let _ = (&mut self.stderr).take(1 << 20).read_to_end(&mut bytes);
        bytes
    }

    /// Kills the host's process group and reaps the host. Returns its exit status from the first call, and `None` from
    /// later ones.
    pub(super) fn end(&mut self) -> Option<ExitStatus> {
        if std::mem::replace(&mut self.is_reaped, true) {
            return None;
        }
        self.group.end();
        self.child.wait().ok()
    }

    /// The process id.
    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.end();
    }
}
