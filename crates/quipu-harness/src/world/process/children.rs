//! A child process and the threads that serve its streams.
//!
//! Each stream has its own thread, because each may block. Stdout is read in blocks of whole lines, and stderr goes to
//! the node's log. Stdin is written from an unbounded queue, so that a paused node cannot block the harness. A fourth
//! thread waits for the process to end. The threads make no decisions: stdout and the end of the process reach the
//! world's loop as a [`ChildEvent`].

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::process::{Child, ChildStderr, ChildStdin, ExitStatus};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel};
use std::thread;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};

use super::clock::Clock;
use super::group::Group;
use super::scheduler::Process;
use super::tail::Tail;

/// Maximum number of bytes per read from stdout. It is small, so that a node that floods its stdout cannot delay the
/// others for long.
const BLOCK_BYTES: usize = 1 << 14;

/// Maximum length of a line on stdout. The rest of a longer one is dropped, so that a node that never ends its line
/// cannot take all memory.
const MAX_LINE_BYTES: usize = 1 << 26;

/// An event from a child process.
#[derive(Debug)]
pub(crate) struct ChildEvent {
    /// The node.
    pub(crate) node: u16,
    /// The number of the node's start, from 0.
    pub(crate) incarnation: usize,
    pub(crate) kind: ChildEventKind,
}

#[derive(Debug)]
pub(crate) enum ChildEventKind {
    /// The beginning of a line on stdout whose rest has not arrived yet.
    PartialLine(Vec<u8>),
    /// Whole lines on stdout.
    Lines(Vec<u8>),
    /// An unterminated last line on stdout.
    LastLine(Vec<u8>),
    /// The process has ended and can be reaped.
    Ended,
}

/// A process that was started, until it is reaped.
#[derive(Debug)]
pub(crate) struct ChildProcess {
    child: Child,
    group: Group,
    stdin: Sender<Vec<u8>>,
    tail: Arc<Tail>,
    /// Set when the process has been reaped.
    exit_status: Option<ExitStatus>,
}

impl ChildProcess {
    /// Serves the streams of a node that was just started. `echo` is the name that prefixes its stderr lines on our
    /// stderr; `None` disables the echo.
    pub(crate) fn new(
        mut child: Child,
        node: u16,
        incarnation: usize,
        log: File,
        echo: Option<String>,
        events: &SyncSender<ChildEvent>,
    ) -> Self {
        let group = Group::of(&child);
        let (stdin, lines) = channel();
        let tail = Arc::new(Tail::default());

        if let Some(pipe) = child.stdin.take() {
            thread::spawn(move || write_stdin(pipe, &lines));
        }
        if let Some(pipe) = child.stdout.take() {
            let sender = EventSender {
                node,
                incarnation,
                events: events.clone(),
            };
            thread::spawn(move || read_stdout(pipe, &sender));
        }
        if let Some(pipe) = child.stderr.take() {
            let tail = Arc::clone(&tail);
            thread::spawn(move || read_stderr(pipe, log, echo.as_deref(), &tail));
        }

        let sender = EventSender {
            node,
            incarnation,
            events: events.clone(),
        };
        let process = Pid::from_child(&child);
        thread::spawn(move || wait_for_end(process, &sender));

        Self {
            child,
            group,
            stdin,
            tail,
            exit_status: None,
        }
    }
}

impl Process for ChildProcess {
    fn write(&self, line: Vec<u8>) {
        // Sending fails if the pipe is broken, which means that the process has ended. Another event reports that.
        let _ = self.stdin.send(line);
    }

    fn end(&mut self) -> Option<ExitStatus> {
        if self.exit_status.is_none() {
            self.group.end();
            self.exit_status = self.child.wait().ok();
        }
        self.exit_status
    }

    fn set_paused(&self, paused: bool) {
        if self.exit_status.is_none() {
            self.group
                .signal(if paused { Signal::STOP } else { Signal::CONT });
        }
    }

    fn has_ended(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT | WaitIdOptions::NOHANG;
        self.exit_status.is_some()
            || matches!(
                waitid(WaitId::Pid(Pid::from_child(&self.child)), options),
                Ok(Some(_))
            )
    }

    fn id(&self) -> u32 {
        self.child.id()
    }

    fn tail(&self) -> Arc<Tail> {
        Arc::clone(&self.tail)
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.end();
    }
}

/// The sender of a thread's events.
struct EventSender {
    node: u16,
    incarnation: usize,
    events: SyncSender<ChildEvent>,
}

impl EventSender {
    /// Returns false if nobody receives events any more.
    fn send(&self, kind: ChildEventKind) -> bool {
        self.events
            .send(ChildEvent {
                node: self.node,
                incarnation: self.incarnation,
                kind,
            })
            .is_ok()
    }
}

/// Writes the queued lines to a child's stdin, until the queue or the pipe is closed.
fn write_stdin(mut pipe: ChildStdin, lines: &Receiver<Vec<u8>>) {
    while let Ok(mut bytes) = lines.recv() {
        // Write all queued lines at once.
        while let Ok(more) = lines.try_recv() {
            bytes.extend_from_slice(&more);
        }
        if pipe.write_all(&bytes).is_err() {
            return;
        }
    }
}

/// Turns a child's stdout into events, up to its end. Each incomplete line is reported once as a partial line.
fn read_stdout(mut pipe: impl Read, sender: &EventSender) {
    let mut buffer = vec![0; BLOCK_BYTES];
    let mut partial_line = Vec::new();
    let mut is_partial_line_reported = false;
    loop {
        let fresh = match pipe.read(&mut buffer) {
            Ok(0) => break,
            Ok(count) => &buffer[..count],
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(_) => break,
        };

        if let Some(last) = fresh.iter().rposition(|byte| *byte == b'\n') {
            let mut lines = std::mem::replace(&mut partial_line, fresh[last + 1..].to_vec());
            lines.extend_from_slice(&fresh[..=last]);
            if !sender.send(ChildEventKind::Lines(lines)) {
                return;
            }
            is_partial_line_reported = false;
        } else if partial_line.len() < MAX_LINE_BYTES {
            partial_line.extend_from_slice(fresh);
        }
        // A full block ends at an arbitrary byte, and the rest of its line is probably in the pipe.
        let is_cut = fresh.len() == BLOCK_BYTES && partial_line.len() < BLOCK_BYTES;
        if !partial_line.is_empty() && !is_partial_line_reported && !is_cut {
            sender.send(ChildEventKind::PartialLine(partial_line.clone()));
            is_partial_line_reported = true;
        }
    }

    if !partial_line.is_empty() {
        sender.send(ChildEventKind::LastLine(partial_line));
    }
}

/// Copies a child's stderr to its log, to `tail`, and to our stderr if `echo` is set.
fn read_stderr(pipe: ChildStderr, mut log: File, echo: Option<&str>, tail: &Tail) {
    let clock = Clock::start();
    let mut reader = BufReader::new(pipe);
    let mut line = Vec::new();
    loop {
        line.clear();
        // A very long line is read in pieces.
        match (&mut reader).take(1 << 20).read_until(b'\n', &mut line) {
            Ok(0) | Err(_) => break,
            Ok(_) => {
                // A failure to write the log (full disk) must not stop the node.
                let _ = log.write_all(&line);
                let text = String::from_utf8_lossy(&line);
                let text = text.trim_end_matches(['\n', '\r']);
                if let Some(name) = echo {
                    let _ = writeln!(io::stderr(), "{name}: {text}");
                }
                tail.push(text, clock.now());
            }
        }
    }
    tail.close();
}

/// Sends [`ChildEventKind::Ended`] when the process ends.
fn wait_for_end(process: Pid, sender: &EventSender) {
    // Wait without reaping, so that the process id stays valid until the loop reaps the process.
    while let Err(error) = waitid(
        WaitId::Pid(process),
        WaitIdOptions::EXITED | WaitIdOptions::NOWAIT,
    ) {
        if error != rustix::io::Errno::INTR {
            return;
        }
    }
    sender.send(ChildEventKind::Ended);
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use super::*;

    #[test]
    fn a_line_that_a_full_block_cuts_is_not_reported_as_partial() {
        let (events, received) = sync_channel(8);
        let output = "{}\n".repeat(BLOCK_BYTES / 2);
        read_stdout(
            output.as_bytes(),
            &EventSender {
                node: 0,
                incarnation: 0,
                events,
            },
        );
        let whole: Vec<_> = received
            .iter()
            .map(|it| matches!(it.kind, ChildEventKind::Lines(_)))
            .collect();
        assert_eq!(whole, [true, true]);
    }

    #[test]
    #[ignore = "slow: large data"]
    fn a_line_without_end_takes_a_limited_amount_of_memory() {
        let (events, received) = sync_channel(2);
        let endless = io::repeat(b'x').take(2 * MAX_LINE_BYTES as u64);
        read_stdout(
            endless,
            &EventSender {
                node: 0,
                incarnation: 0,
                events,
            },
        );
        let kinds: Vec<_> = received.iter().map(|event| event.kind).collect();
        let [
            ChildEventKind::PartialLine(_),
            ChildEventKind::LastLine(line),
        ] = &*kinds
        else {
            panic!("{} events", kinds.len());
        };
        assert_eq!(line.len(), MAX_LINE_BYTES);
    }
}
