//! The state of a node: its current process and its incarnations so far.

use std::fmt;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use quipu_node::Time;

use super::mistakes::quoted;
use super::scheduler::Process;
use super::tail::Tail;
use crate::text::counted;

/// The state of a node: its current process, if one is running, and its incarnations so far.
#[derive(Debug, Default)]
pub(crate) struct NodeSlot {
    pub(crate) process: Option<Box<dyn Process>>,
    pub(crate) paused: bool,
    /// The end of its last pause.
    pub(super) resumed_at: Option<Time>,
    pub(crate) incarnations: Vec<Incarnation>,
}

impl NodeSlot {
    /// Begins a new incarnation with a process that was just started.
    pub(crate) fn begin(&mut self, process: impl Process + 'static, now: Time) {
        self.process = Some(Box::new(process));
        self.paused = false;
        self.incarnations.push(Incarnation {
            began: now,
            ..Incarnation::default()
        });
    }

    /// Pauses or resumes the process. Returns false if there is none, or if nothing changes.
    pub(crate) fn set_paused(&mut self, paused: bool, now: Time) -> bool {
        let Some(process) = &self.process else {
            return false;
        };
        if self.paused == paused {
            return false;
        }

        self.paused = paused;
        process.set_paused(paused);
        if !paused {
            self.resumed_at = Some(now);
        }
        true
    }

    /// Kills the process, if there is one, and marks the last incarnation as killed.
    pub(crate) fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.end();
        }
        if let Some(incarnation) = self.incarnations.last_mut() {
            incarnation.killed = true;
        }
    }

    /// Reaps and removes a process that has ended by itself. Returns `None` if there is no process.
    pub(crate) fn take_exit(&mut self, node: u16, now: Time) -> Option<Exit> {
        let uptime = now.since(self.incarnations.last()?.began);
        let mut process = self.process.take()?;
        Some(Exit {
            node,
            status: process.end(),
            uptime,
            tail: process.tail(),
        })
    }

    /// True if its last process has ended by itself.
    pub(super) fn has_exited(&self) -> bool {
        self.process.is_none() && self.incarnations.last().is_some_and(|last| !last.killed)
    }

    /// True if the node was paused at any time since `moment`.
    pub(super) fn was_paused_since(&self, moment: Time) -> bool {
        self.paused
            || self
                .resumed_at
                .is_some_and(|resumed_at| resumed_at >= moment)
    }
}

/// One start of a node.
#[derive(Debug, Default)]
pub(crate) struct Incarnation {
    pub(crate) began: Time,
    /// Number of lines on stdout so far.
    pub(super) lines: u64,
    /// The beginning of a line that has not arrived as a whole, and the time of its arrival.
    pub(super) partial_line: Option<(Vec<u8>, Time)>,
    /// Number of client requests received so far, not counting `init`.
    pub(super) request_count: u64,
    /// The arrival of the first of these requests.
    pub(super) first_request_at: Time,
    /// True if its output is ignored, as Maelstrom does after a line that cannot be delivered.
    pub(super) is_ignored: bool,
    /// True if the harness has killed it.
    pub(crate) killed: bool,
}

/// A node that prints nothing for this long after a request probably does not flush its output.
const MAX_SILENCE: Duration = Duration::from_secs(1);

/// The wait for a CPU that explains a missing answer to `init`.
const MIN_STARVATION: Duration = Duration::from_secs(5);

impl Incarnation {
    /// The probable reason why `init` had no answer in time. The node has waited for a CPU for the time `starved`.
    pub(super) fn init_timeout_reason(&self, within: Duration, starved: Duration) -> String {
        let within = within.as_secs_f64();
        match &self.partial_line {
            _ if starved >= MIN_STARVATION => format!(
                "the machine is overloaded, and kept it waiting for a CPU for {:.1} of its {within} s; close other programs, or \
                 add --virtual",
                starved.as_secs_f64().min(within)
            ),
            _ if self.lines > 0 => format!("no answer to init within {within} s"),
            Some((text, _)) => {
                let text = quoted(&String::from_utf8_lossy(text));
                format!("it printed an incomplete line within {within} s (no line feed): {text}")
            }
            None => {
                format!("it printed nothing on stdout within {within} s; does it flush its output?")
            }
        }
    }

    /// Describes a node that has received requests but seems not to flush its output: it has printed nothing since
    /// `init_ok`, or has left a line unfinished. Returns `None` if neither has lasted for [`MAX_SILENCE`].
    pub(super) fn describe_silence(&self, now: Time) -> Option<String> {
        if self.request_count == 0 || now.since(self.first_request_at) <= MAX_SILENCE {
            return None;
        }

        if let Some((text, at)) = &self.partial_line {
            let text = quoted(&String::from_utf8_lossy(text));
            return (now.since(*at) > MAX_SILENCE).then(|| {
                format!(
                    "has printed a message without a line feed at its end, so nobody has received it: {text}"
                )
            });
        }

        let requests = counted(self.request_count, "request");
        (self.lines == 1).then(|| {
            format!(
                "has printed nothing on stdout since init_ok, although it received {requests}; does it flush its output?"
            )
        })
    }
}

/// The end of a process that was not killed by the harness.
#[derive(Debug)]
pub(crate) struct Exit {
    pub(crate) node: u16,
    pub(super) status: Option<ExitStatus>,
    pub(super) uptime: Duration,
    pub(super) tail: Arc<Tail>,
}

impl fmt::Display for Exit {
    /// Writes the exit status, the lifetime, and the lines on stderr since the last message.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.status {
            Some(status) => status.fmt(f)?,
            None => f.write_str("unknown status")?,
        }
        write!(f, " after {:.1} s", self.uptime.as_secs_f64())?;

        let lines = self.tail.lines_since_input();
        if lines.is_empty() {
            return f.write_str("; nothing on stderr");
        }
        write!(f, "; last lines on stderr:")?;
        for line in lines {
            write!(f, "\n    {}", quoted(&line))?;
        }
        Ok(())
    }
}
