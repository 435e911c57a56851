//! One incarnation of a node in virtual time, from its start until it exits or is killed.
//!
//! The node's program runs in a [`Host`] process, one *step* at a time: it receives the time and at most one message,
//! and runs until it waits again. An *escape* is an action that cannot be simulated, such as opening a socket or
//! looping forever. It ends the run without a verdict.

use std::collections::VecDeque;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quipu_node::Time;

use super::escape::Escape;
use super::host::{Host, Received};
use super::inspect::Inspector;
use super::log::Log;
use super::program::{HashSeed, Program};
use super::protocol::{self, Line, Outcome};
use super::quota::{LimitExceeded, Quota};
use crate::history::StderrTail;
use crate::text::printable;
use crate::world::process::LaunchError;
use crate::world::process::children::{ChildEvent, ChildEventKind};
use crate::world::process::clock::Clock;
use crate::world::process::mistakes::quoted;
use crate::world::process::scheduler::{NodeStart, Process};
use crate::world::process::tail::Tail;

/// A node and its host.
#[derive(Debug)]
pub(super) struct Node {
    number: u16,
    incarnation: usize,
    program: Program,
    /// The host, until the node has ended.
    host: Option<Host>,
    hash_seed: HashSeed,
    process_id: u32,
    /// True until the answer to `start` has been read.
    is_starting: bool,
    is_paused: bool,
    /// The lines that the program has not received yet.
    inbox: VecDeque<Vec<u8>>,
    /// The time of the program's next timer, as reported by its last step.
    deadline: Option<Time>,
    /// The lead of the program's clock over the world's. It is included in `deadline`.
    clock_skew: Duration,
    /// The time of the last step.
    stepped_at: Time,
    quota: Quota,
    /// Present for native programs only.
    inspector: Option<Inspector>,
    log: Log,
    /// The exit status, once the program has ended by itself.
    status: Option<ExitStatus>,
}

/// The stdout of one step.
#[derive(Default)]
struct Output {
    /// The complete lines, each with its line feed.
    lines: Vec<u8>,
    /// An unfinished last line.
    partial: Option<Vec<u8>>,
}

impl Node {
    /// Sends `start` to a host. The first step reads the answer, so that several hosts load the program in parallel.
    pub(super) fn start(
        program: &Program,
        start: NodeStart,
        seed: u64,
        now: Time,
    ) -> Result<Self, LaunchError> {
        let hash_seed = program.hash_seed(&start, seed);
        let NodeStart {
            node,
            incarnation,
            directory,
            log,
            echo,
        } = start;
        let directory = std::path::absolute(&directory).unwrap_or(directory);
        let mut host = program.acquire(hash_seed)?;
        let directory = program.runtime().directory().unwrap_or(&directory);
        host.send(&protocol::start(seed, now, directory));

        Ok(Self {
            number: node,
            incarnation,
            program: program.clone(),
            hash_seed,
            process_id: host.id(),
            inspector: program
                .runtime()
                .is_native()
                .then(|| Inspector::new(host.id())),
            host: Some(host),
            is_starting: true,
            is_paused: false,
            inbox: VecDeque::new(),
            deadline: None,
            clock_skew: Duration::ZERO,
            stepped_at: now,
            quota: Quota::default(),
            log: Log::new(log, echo),
            status: None,
        })
    }

    /// Passes the next line of the inbox, if any, to the program and runs it until it waits or ends. Appends its output
    /// and its end to `events`. The first step passes no line. Does nothing if the node has ended.
    ///
    /// Fails, and kills the host, if the program does something that cannot be simulated.
    pub(super) fn step(
        &mut self,
        now: Time,
        events: &mut VecDeque<ChildEvent>,
    ) -> Result<(), Box<Escape>> {
        let Some(mut host) = self.host.take() else {
            return Ok(());
        };

        let mut timeout = self.program.step_timeout();
        let mut input = None;
        if std::mem::take(&mut self.is_starting) {
            timeout += self.program.load_time();
        } else {
            input = self.inbox.pop_front();
            host.send(&protocol::step(now + self.clock_skew, input.as_deref()));
        }

        self.stepped_at = now;
        self.quota.count_step(now);
        let mut output = Output::default();
        let outcome = self.read_answer(&mut host, now, timeout, &mut output);
        self.copy_stderr(&mut host, now);

        let node = self.number;
        let incarnation = self.incarnation;
        let mut emit = |kind| {
            events.push_back(ChildEvent {
                node,
                incarnation,
                kind,
            });
        };
        if !output.lines.is_empty() {
            emit(ChildEventKind::Lines(output.lines));
        }
        if let Some(text) = output.partial {
            emit(ChildEventKind::PartialLine(text));
        }

        match outcome {
            Some(Outcome::Wait(deadline)) => {
                self.host = Some(host);
                self.deadline = deadline;
                return Ok(());
            }
            Some(Outcome::Escape(cause)) => {
                return Err(self.escape(now, &cause, input.as_deref()).into());
            }
            Some(Outcome::Exit(code)) => {
                // A wait status has the exit code in its second byte.
                self.status = Some(ExitStatus::from_raw((code & 0xff) << 8));
                self.program.release(self.hash_seed, host);
            }
            None => self.status = host.end(),
        }
        self.log.close();
        emit(ChildEventKind::Ended);
        Ok(())
    }

    /// Queues a line for the program's stdin.
    pub(super) fn queue(&mut self, line: Vec<u8>) {
        self.inbox.push_back(line);
    }

    /// True if the node runs, and has not received all lines yet.
    pub(super) fn has_input(&self) -> bool {
        self.host.is_some() && !self.inbox.is_empty()
    }

    /// The last lines of its stderr if the node has ended, and otherwise nothing.
    pub(super) fn stderr_after_exit(&self) -> Vec<String> {
        match self.host {
            Some(_) => Vec::new(),
            None => self.log.tail().lines(),
        }
    }

    /// An excerpt of the lines on its stderr since the last call.
    pub(super) fn take_stderr(&self) -> Vec<String> {
        self.log.tail().take_new()
    }

    /// The time of the node's next step, if it has one.
    pub(super) fn due(&self, now: Time) -> Option<Time> {
        if self.host.is_none() || self.is_paused {
            None
        } else if self.is_starting || !self.inbox.is_empty() {
            Some(now)
        } else {
            self.deadline
                .map(|deadline| now + deadline.since(now + self.clock_skew))
        }
    }

    /// Reads the host's answer to one command: stdout goes to `output`, and stderr to the log.
    ///
    /// Exceeding a limit or `timeout`, which is real time, yields [`Outcome::Escape`]. Returns `None` if the host ended
    /// before the last line of the answer.
    fn read_answer(
        &mut self,
        host: &mut Host,
        now: Time,
        timeout: Duration,
        output: &mut Output,
    ) -> Option<Outcome> {
        let clock = Clock::start();
        let mut line = Vec::new();
        loop {
            match host.read(&mut line) {
                Received::Bytes(count) => self.quota.bytes += count,
                Received::Nothing => self.copy_stderr(host, now),
                Received::End => return None,
            }
            if let Err(limit) = self.check_limits() {
                return Some(Outcome::Escape(limit.to_string()));
            }

            if let Some(text) = line.strip_suffix(b"\n") {
                match protocol::parse(text) {
                    Line::Out(text) => {
                        self.quota.lines += 1;
                        output.lines.extend_from_slice(text);
                        output.lines.push(b'\n');
                        output.partial = None;
                    }
                    Line::Partial(text) => output.partial = Some(text.to_vec()),
                    Line::Log(text) => self.log.write(text, now),
                    Line::Last(outcome) => return Some(outcome),
                }
                line.clear();
            }

            if clock.now().since(Time::ZERO) > timeout {
                let reason = self.inspector.as_ref().and_then(Inspector::reason_for_hang).unwrap_or(
                    "an endless loop, a blocking call that is not simulated, or an overloaded machine",
                );
                return Some(Outcome::Escape(format!(
                    "it ran for {} s of real time without waiting: {reason} (--step-timeout allows more time)",
                    timeout.as_secs_f64()
                )));
            }
        }
    }

    fn check_limits(&mut self) -> Result<(), LimitExceeded> {
        self.quota.check()?;
        self.inspector
            .as_mut()
            .map_or(Ok(()), Inspector::check_memory)
    }

    /// Copies the host's real stderr to the log.
    fn copy_stderr(&mut self, host: &mut Host, now: Time) {
        let bytes = host.take_stderr();
        self.quota.bytes += bytes.len();
        for line in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.log
                .write(line.strip_suffix(b"\n").unwrap_or(line), now);
        }
    }

    /// Closes the log and builds the report about an escape.
    fn escape(&mut self, at: Time, cause: &str, input: Option<&[u8]>) -> Escape {
        self.log.close();
        let lines: Vec<_> = self
            .log
            .tail()
            .lines()
            .iter()
            .map(|line| quoted(line))
            .collect();
        Escape {
            node: self.number,
            at,
            cause: printable(cause, 1000),
            input: input.map(|line| quoted(&String::from_utf8_lossy(line))),
            stderr_tail: (!lines.is_empty()).then(|| StderrTail {
                node: format!("n{}", self.number),
                lines,
            }),
        }
    }

    /// Ends the node and releases its host. A host whose answer to `start` is still unread cannot be reused, and is
    /// killed.
    pub(super) fn stop(&mut self) {
        if let Some(mut host) = self.host.take()
            && !self.is_starting
            && self.program.runtime().is_reusable()
        {
            host.send(protocol::STOP);
            let timeout = self.program.step_timeout();
            let outcome =
                self.read_answer(&mut host, self.stepped_at, timeout, &mut Output::default());
            if matches!(outcome, Some(Outcome::Exit(_))) {
                self.program.release(self.hash_seed, host);
            }
        }
        self.inbox.clear();
        self.log.close();
    }
}

/// A node that the world and the scheduler share: the world queues input and injects faults, the scheduler runs it.
#[derive(Clone, Debug)]
pub(super) struct SharedNode(Arc<Mutex<Node>>);

impl SharedNode {
    pub(super) fn new(node: Node) -> Self {
        Self(Arc::new(Mutex::new(node)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Node> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Process for SharedNode {
    fn write(&self, line: Vec<u8>) {
        self.lock().queue(line);
    }

    fn end(&mut self) -> Option<ExitStatus> {
        self.lock().stop();
        self.lock().status
    }

    fn set_paused(&self, paused: bool) {
        self.lock().is_paused = paused;
    }

    fn advance_clock(&self, by: Duration) {
        self.lock().clock_skew += by;
    }

    fn has_ended(&self) -> bool {
        self.lock().host.is_none()
    }

    fn id(&self) -> u32 {
        self.lock().process_id
    }

    fn tail(&self) -> Arc<Tail> {
        self.lock().log.tail()
    }
}
