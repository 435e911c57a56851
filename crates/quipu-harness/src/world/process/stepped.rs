//! Steps a child process by hand. This file has real time, and the parts that virtual time shares.

use std::fs::{self, File};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use quipu_maelstrom::{parse_raw_line, write_raw_line};
use quipu_node::Time;

use super::children::{ChildEvent, ChildEventKind, ChildProcess};
use super::clock::Clock;
use super::launch::Launch;
use super::mistakes::quoted;
use super::scheduler::{MAX_QUEUED_EVENTS, NodeStart, Process};
use super::scratch::Scratch;
use crate::world::stepped::{Instance, Launcher, Message, Output, Start, Stopped};

/// The time after which a process that has not reacted to a message is taken to wait.
const REACTION_TIME: Duration = Duration::from_millis(25);
/// The time for which further output is awaited after the first.
const OUTPUT_GAP: Duration = Duration::from_millis(2);
/// The interval at which the output of timers is collected. A process does not tell its deadlines.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Launcher for Launch {
    fn launch(&self, start: Start) -> Result<Box<dyn Instance>, Stopped> {
        let (directory, NodeStart { log, .. }) = prepare(start)?;
        let child = self.start(directory.path(), &[]).map_err(unusable)?;
        let (sender, events) = sync_channel(MAX_QUEUED_EVENTS);
        Ok(Box::new(Running {
            process: ChildProcess::new(child, start.node, 0, log, None, &sender),
            events,
            line_id: start.first_line_id(),
            stepped_at: start.at,
            since_step: Clock::start(),
            _directory: directory,
        }))
    }

    fn is_real_time(&self) -> bool {
        true
    }
}

/// A process in real time.
struct Running {
    process: ChildProcess,
    events: Receiver<ChildEvent>,
    line_id: u64,
    /// The caller's time at the last step.
    stepped_at: Time,
    /// The real time since the last step.
    since_step: Clock,
    _directory: Scratch,
}

impl Instance for Running {
    /// Without input, waits until as much real time has passed since the last step as on the caller's clock.
    fn step(&mut self, now: Time, input: Option<&Message>) -> Result<Output, Stopped> {
        let elapsed = self.since_step.now().since(Time::ZERO);
        let mut wait = now.since(self.stepped_at).saturating_sub(elapsed);
        if let Some(message) = input {
            self.process.write(line(&mut self.line_id, message));
            wait = REACTION_TIME;
        }

        let mut sent = Vec::new();
        for _ in 0..MAX_QUEUED_EVENTS {
            let Ok(event) = self.events.recv_timeout(wait) else {
                break;
            };
            collect(event, &self.process.tail().lines(), &mut sent)?;
            wait = OUTPUT_GAP;
        }

        self.stepped_at = now;
        self.since_step = Clock::start();
        let deadline = Some(now + POLL_INTERVAL);
        Ok(Output { sent, deadline })
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.process.end();
    }
}

/// Creates the empty directory of a node. Its log is discarded.
pub(in crate::world) fn prepare(start: Start) -> Result<(Scratch, NodeStart), Stopped> {
    let directory = Scratch::create().map_err(|error| {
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
pub(in crate::world) fn line(id: &mut u64, message: &Message) -> Vec<u8> {
    let Message { src, dest, body } = message;
    let mut line = Vec::new();
    *id += 1;
    write_raw_line(&mut line, *id, &src.to_string(), &dest.to_string(), body);
    line
}

/// Appends the messages in an event of a process to `sent`. Fails if the process has ended, with the last line of its
/// `stderr`, or if it has printed anything but messages.
pub(in crate::world) fn collect(
    event: ChildEvent,
    stderr: &[String],
    sent: &mut Vec<Message>,
) -> Result<(), Stopped> {
    let bytes = match event.kind {
        ChildEventKind::Lines(bytes) | ChildEventKind::LastLine(bytes) => bytes,
        ChildEventKind::PartialLine(_) => return Ok(()),
        ChildEventKind::Ended => {
            let lines: Vec<_> = stderr.iter().map(|line| quoted(line)).collect();
            return Err(Stopped::Crashed(match &lines[..] {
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

pub(in crate::world) fn unusable(error: impl std::fmt::Display) -> Stopped {
    Stopped::Unusable(error.to_string())
}
