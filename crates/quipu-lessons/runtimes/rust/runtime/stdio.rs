//! Connects the node to stdin and stdout, in real or in virtual time.
//!
//! In virtual time, Quipu sends the time and at most one message, and the node answers with its messages and its
//! next deadline. `docs/internals/lock-step.md` in Quipu's repository defines that protocol.

use std::io::{self, Write};
use std::sync::mpsc;
use std::time::{Duration, Instant, SystemTime};
use std::{env, hint, process, thread};

use crate::node::{Event, Node};
use crate::random;

/// The source of the node's time.
pub enum Driver {
    RealTime,
    /// `began` is the simulator's time at the node's start.
    LockStep {
        began: Duration,
    },
}

/// Chooses the driver, and seeds the random numbers. In virtual time, it waits for the line `start` on stdin, and
/// changes to the directory that this line names.
pub fn open() -> io::Result<Driver> {
    // Quipu searches the binary for this name, so the optimizer must keep it in one piece.
    if env::var_os(hint::black_box("QUIPU_LOCK_STEP")).is_none() {
        let clock = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        random::seed(clock.as_nanos() as u64 ^ (u64::from(process::id()) << 32));
        return Ok(Driver::RealTime);
    }
    let line = io::stdin().lines().next().transpose()?.unwrap_or_default();
    let (seed, began, directory) = parse_start(&line).ok_or_else(|| unexpected(&line))?;
    random::seed(seed);
    env::set_current_dir(directory)?;
    Ok(Driver::LockStep { began })
}

impl Driver {
    /// Runs the node until stdin ends.
    pub fn serve(self, node: &Node, handle: &dyn Fn(Event)) -> io::Result<()> {
        match self {
            Self::RealTime => serve_in_real_time(node, handle),
            Self::LockStep { began } => serve_in_lock_step(node, handle, began),
        }
    }
}

fn serve_in_real_time(node: &Node, handle: &dyn Fn(Event)) -> io::Result<()> {
    // Stdin has no timeout, so another thread reads it.
    let (sender, lines) = mpsc::channel();
    thread::spawn(move || io::stdin().lines().try_for_each(|line| sender.send(line)));

    let began = Instant::now();
    loop {
        let deadline = node.scheduler.next_deadline().unwrap_or(Duration::MAX);
        let line = match lines.recv_timeout(deadline.saturating_sub(began.elapsed())) {
            Ok(line) => Some(line?),
            Err(mpsc::RecvTimeoutError::Timeout) => None,
            Err(mpsc::RecvTimeoutError::Disconnected) => return Ok(()),
        };
        for message in node.step(began.elapsed(), line.as_deref(), handle)? {
            writeln!(io::stdout(), "{message}")?;
        }
    }
}

fn serve_in_lock_step(node: &Node, handle: &dyn Fn(Event), began: Duration) -> io::Result<()> {
    writeln!(io::stdout(), "wait")?;
    for line in io::stdin().lines() {
        let line = line?;
        let (time, message) = parse_step(&line).ok_or_else(|| unexpected(&line))?;
        let messages = node.step(time.saturating_sub(began), message, handle)?;

        let mut answer: String = messages.iter().flat_map(|message| ["out ", message, "\n"]).collect();
        let deadline = node.scheduler.next_deadline().map(|deadline| began.saturating_add(deadline));
        match deadline.and_then(|deadline| u64::try_from(deadline.as_nanos()).ok()) {
            Some(deadline) => answer += &format!("wait {deadline}\n"),
            None => answer += "wait\n",
        }
        io::stdout().write_all(answer.as_bytes())?;
    }
    Ok(())
}

/// Parses `start SEED TIME DIRECTORY`.
fn parse_start(line: &str) -> Option<(u64, Duration, &str)> {
    let (seed, rest) = line.strip_prefix("start ")?.split_once(' ')?;
    let (time, directory) = rest.split_once(' ')?;
    Some((seed.parse().ok()?, Duration::from_nanos(time.parse().ok()?), directory))
}

/// Parses `step TIME` and `step TIME MESSAGE`.
fn parse_step(line: &str) -> Option<(Duration, Option<&str>)> {
    let mut words = line.strip_prefix("step ")?.splitn(2, ' ');
    Some((Duration::from_nanos(words.next()?.parse().ok()?), words.next()))
}

fn unexpected(line: &str) -> io::Error {
    io::Error::other(format!("QUIPU_LOCK_STEP is set, but `{line}` is not a lock-step command"))
}
