//! Steps a program in virtual time by hand.

use std::collections::VecDeque;
use std::fs::{self, File};

use quipu_maelstrom::{parse_raw_line, write_raw_line};
use quipu_node::Time;
use tempfile::TempDir;

use super::node::Node;
use super::program::Program;
use crate::world::process::children::{ChildEvent, ChildEventKind};
use crate::world::process::directories::scratch_directory;
use crate::world::process::mistakes::quoted;
use crate::world::process::scheduler::NodeStart;
use crate::world::stepped::{Instance, Launcher, Message, Output, Start, Stopped};

impl Launcher for Program {
    fn launch(&self, start: Start) -> Result<Box<dyn Instance>, Stopped> {
        let (directory, parameters) = prepare(start)?;
        let node = Node::start(self, parameters, start.seed(), start.at).map_err(unusable)?;
        Ok(Box::new(Stepped {
            node,
            line_id: start.first_line_id(),
            _directory: directory,
        }))
    }

    fn pin(&self) -> Option<Box<dyn std::any::Any>> {
        #[cfg(target_os = "linux")]
        return Some(Box::new(super::affinity::Pinned::to_free_core()));
        #[cfg(not(target_os = "linux"))]
        None
    }
}

struct Stepped {
    node: Node,
    line_id: u64,
    _directory: TempDir,
}

impl Instance for Stepped {
    fn step(&mut self, now: Time, input: Option<&Message>) -> Result<Output, Stopped> {
        let mut events = VecDeque::new();
        if let Some(message) = input {
            self.node.queue(line(&mut self.line_id, message));
        }
        // The first step of a node passes no input.
        loop {
            self.node.step(now, &mut events).map_err(unusable)?;
            if !self.node.has_input() {
                break;
            }
        }

        let mut sent = Vec::new();
        for event in events {
            collect(event, &self.node.stderr_after_exit(), &mut sent)?;
        }
        let deadline = self.node.due(now);
        Ok(Output { sent, deadline })
    }

    fn take_stderr(&mut self) -> Vec<String> {
        self.node.take_stderr()
    }
}

impl Drop for Stepped {
    fn drop(&mut self) {
        self.node.stop();
    }
}

/// Creates the empty directory of a node. Its log is discarded.
fn prepare(start: Start) -> Result<(TempDir, NodeStart), Stopped> {
    let directory = scratch_directory(&std::env::temp_dir()).map_err(|error| {
        let parent = std::env::temp_dir();
        unusable(format!(
            "cannot write to {}: {error}; set TMPDIR",
            parent.display()
        ))
    })?;
    let log: File = fs::OpenOptions::new()
        .write(true)
        .open("/dev/null")
        .map_err(unusable)?;

    let start = NodeStart {
        node: start.node,
        incarnation: start.incarnation.into(),
        directory: directory.path().to_owned(),
        log,
        echo: None,
    };
    Ok((directory, start))
}

/// A message as a line for a node's stdin, with the next id.
fn line(id: &mut u64, message: &Message) -> Vec<u8> {
    let Message { src, dest, body } = message;
    let mut line = Vec::new();
    *id += 1;
    write_raw_line(&mut line, *id, &src.to_string(), &dest.to_string(), body);
    line
}

/// Appends the messages in an event of a process to `sent`. Fails if the process has ended, with the last line of its
/// `stderr`, or if it has printed anything but messages.
fn collect(event: ChildEvent, stderr: &[String], sent: &mut Vec<Message>) -> Result<(), Stopped> {
    let bytes = match event.kind {
        ChildEventKind::Lines(bytes) | ChildEventKind::LastLine(bytes) => bytes,
        ChildEventKind::PartialLine(_) => return Ok(()),
        ChildEventKind::Ended => {
            let lines: Vec<_> = stderr.iter().map(|line| quoted(line)).collect();
            return Err(Stopped::Exited(match &lines[..] {
                [] => "exits without any output".into(),
                _ => format!("exits.\nIts output was:\n{}", lines.join("\n")),
            }));
        }
    };

    for text in String::from_utf8_lossy(&bytes).lines() {
        let message = parse_raw_line(text).ok().and_then(|message| {
            Some(Message {
                src: message.src.parse().ok()?,
                dest: message.dest.parse().ok()?,
                body: message.body.into(),
            })
        });
        let garbage = || Stopped::Crashed(format!("prints an invalid message: {}", quoted(text)));
        sent.push(message.ok_or_else(garbage)?);
    }
    Ok(())
}

fn unusable(error: impl std::fmt::Display) -> Stopped {
    Stopped::Unusable(error.to_string())
}
