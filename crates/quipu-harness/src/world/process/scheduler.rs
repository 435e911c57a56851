//! The interface between the event loop and the processes of its nodes, and its implementation for real time.
//!
//! The module `lockstep` implements it for virtual time.

use std::fmt::Debug;
use std::fs::File;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use quipu_node::Time;

use super::children::{ChildEvent, ChildProcess};
use super::clock::Clock;
use super::launch::{Launch, LaunchError};
use super::monitor::{Monitor, TICK};
use super::slot::NodeSlot;
use super::tail::Tail;
use crate::history::CpuSample;

/// Maximum number of queued events from children. When the queue is full, the reading threads wait, and finally the
/// children. It is small, so that a node that floods its stdout does not delay the others.
pub(super) const MAX_QUEUED_EVENTS: usize = 16;

/// The clock of a world, and the source of its processes.
pub(crate) trait Scheduler: Debug {
    /// The current time.
    fn now(&self) -> Time;

    /// True if that time is simulated.
    fn is_virtual(&self) -> bool {
        false
    }

    /// Starts a node's process and puts it into `slot`, which holds the node's state across its restarts.
    fn start(&mut self, start: NodeStart, slot: &mut NodeSlot) -> Result<(), LaunchError>;

    /// Lets the processes run until one has an event, but not beyond `until`. May return earlier without one.
    fn next_event(&mut self, until: Time) -> Option<ChildEvent>;

    /// The measurements of the machine so far. Virtual time needs none.
    fn cpu_samples(&self) -> &[CpuSample] {
        &[]
    }
}

/// The parameters of one start of a node.
#[derive(Debug)]
pub(crate) struct NodeStart {
    pub(crate) node: u16,
    /// The number of the node's start, from 0.
    pub(crate) incarnation: usize,
    /// The node's working directory.
    pub(crate) directory: PathBuf,
    /// The file for its stderr.
    pub(crate) log: File,
    /// The name that prefixes its stderr lines on our stderr; `None` disables the echo.
    pub(crate) echo: Option<String>,
}

/// The process of a node, from its start until it is reaped.
pub(crate) trait Process: Debug + Send {
    /// Queues a line for its stdin. Does nothing if the process has ended.
    fn write(&self, line: Vec<u8>);

    /// Kills the process and its process group, and waits for the process. Returns the exit status, if it is known.
    fn end(&mut self) -> Option<ExitStatus>;

    /// Pauses or resumes the process.
    fn set_paused(&self, paused: bool);

    /// Sets the clock of the process ahead, if that clock is virtual.
    fn advance_clock(&self, _by: Duration) {}

    /// True if the process has ended.
    fn has_ended(&self) -> bool;

    /// The process id.
    fn id(&self) -> u32;

    /// Its last lines on stderr.
    fn tail(&self) -> Arc<Tail>;
}

/// The scheduler for real time: processes run freely.
#[derive(Debug)]
pub(super) struct RealTime {
    launch: Launch,
    clock: Clock,
    monitor: Monitor,
    events: Receiver<ChildEvent>,
    sender: SyncSender<ChildEvent>,
}

impl RealTime {
    pub(super) fn new(launch: Launch) -> Self {
        let (sender, events) = sync_channel(MAX_QUEUED_EVENTS);
        Self {
            launch,
            clock: Clock::start(),
            monitor: Monitor::new(),
            events,
            sender,
        }
    }
}

impl Scheduler for RealTime {
    fn now(&self) -> Time {
        self.clock.now()
    }

    fn start(&mut self, start: NodeStart, slot: &mut NodeSlot) -> Result<(), LaunchError> {
        let NodeStart {
            node,
            incarnation,
            directory,
            log,
            echo,
        } = start;
        let child = self.launch.start(&directory, &[])?;
        self.monitor.watch(node, child.id());
        slot.begin(
            ChildProcess::new(child, node, incarnation, log, echo, &self.sender),
            self.now(),
        );
        Ok(())
    }

    fn next_event(&mut self, until: Time) -> Option<ChildEvent> {
        let queued = self.events.try_recv().ok();
        let is_idle = queued.is_none();
        // This value holds a sender itself, so the only possible error is a timeout.
        let event = queued.or_else(|| {
            self.events
                .recv_timeout(until.since(self.now()).min(TICK))
                .ok()
        });
        self.monitor.record_turn(self.clock.now(), is_idle);
        event
    }

    fn cpu_samples(&self) -> &[CpuSample] {
        self.monitor.samples()
    }
}
