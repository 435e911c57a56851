//! The event loop of a world of servers: waits for answers and injects faults.
//!
//! To *probe* a server is to try the workload's commands on an unused key, before the run.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel, sync_channel};
use std::time::Duration;

use quipu_maelstrom::ReplyShape;
use quipu_node::{ErrorKind, Reply, Request, Rng, Time};
use quipu_sim::{Endpoint, Fault, MessageCounts, NetworkStats, TraceEvent, TraceKind};
use redis::Cmd;

use super::address::Address;
use super::client::{Call, Client};
use super::commands::Translation;
use super::probe::{ProbeError, choose_token_command, probe};
use super::start::{Sites, Start};
use crate::history::{Mistake, MistakeKind, Options, StderrTail, Workload};
use crate::world::process::LaunchError;
use crate::world::process::children::{ChildEvent, ChildEventKind};
use crate::world::process::clock::Clock;
use crate::world::process::mistakes::{MistakeLog, quoted};
use crate::world::process::slot::NodeSlot;
use crate::world::simulated::network_config;
use crate::world::{Arrival, World};

/// Time limit for a started server to answer.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Pause between two checks of a starting server.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);

/// The servers of a test.
#[derive(Clone, Debug)]
pub enum ServerConfig {
    /// Servers that already run.
    Running(Vec<Address>),
    /// Servers that the world starts: the command, and their number.
    Start(Start, u16),
}

/// The reason why the servers cannot be tested.
#[derive(Debug)]
pub enum ServerError {
    /// The shell cannot be started.
    Launch(LaunchError),
    /// A log or directory cannot be written.
    Unwritable {
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
    /// No port is free.
    NoPort(io::Error),
    /// A running server cannot be used.
    Probe(ProbeError),
    /// A started server did not become ready.
    NotReady {
        /// The reason.
        reason: NotReadyReason,
        /// The last output of the server that failed.
        stderr_tail: Option<StderrTail>,
    },
}

/// The reason why a started server did not become ready.
#[derive(Debug, thiserror::Error)]
pub enum NotReadyReason {
    /// The process of this node ended.
    #[error("n{0} ended while it was starting")]
    Ended(u16),
    /// The process of a node that was already ready ended.
    #[error("n{ended} ended while n{starting} was starting")]
    OtherEnded {
        /// The node that ended.
        ended: u16,
        /// The node that was starting.
        starting: u16,
    },
    /// The last probe failed.
    #[error("{0}")]
    Probe(ProbeError),
}

impl fmt::Display for ServerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Launch(error) => error.fmt(f),
            Self::Unwritable { path, error } => {
                write!(f, "cannot write {}: {error}", path.display())
            }
            Self::NoPort(error) => write!(f, "there is no free port on 127.0.0.1: {error}"),
            Self::Probe(error) => error.fmt(f),
            Self::NotReady {
                reason,
                stderr_tail,
            } => {
                write!(f, "{reason}")?;
                stderr_tail
                    .as_ref()
                    .map_or(Ok(()), |lines| write!(f, "\n{lines}"))
            }
        }
    }
}

impl std::error::Error for ServerError {}

impl From<LaunchError> for ServerError {
    fn from(error: LaunchError) -> Self {
        Self::Launch(error)
    }
}

/// Servers in real time. Dropping it kills the servers that it started.
#[derive(Debug)]
pub struct ServerWorld {
    clock: Clock,
    /// The key that this run uses, or the prefix of its keys.
    key: String,
    /// The command that returns a lock's fencing token.
    token_command: Cmd,
    addresses: Vec<Address>,
    /// The processes of the servers that this world started.
    slots: Vec<NodeSlot>,
    /// `None` if the servers were already running.
    sites: Option<Sites>,
    child_events: Receiver<ChildEvent>,
    clients: BTreeMap<u32, Client>,
    answers: Receiver<Arrival>,
    answer_sender: Sender<Arrival>,
    message_count: u64,
    trace: Vec<TraceEvent>,
    mistakes: MistakeLog,
    stderr_tails: Vec<StderrTail>,
}

impl ServerWorld {
    /// Starts the servers, if they do not run yet, one after the other, and tries the workload's commands on each.
    pub fn start(config: ServerConfig, options: &Options) -> Result<Self, ServerError> {
        let workload = options.workload;
        let mut rng = Rng::new(RandomState::new().hash_one("servers"));
        let key = format!("quipu-test:{workload}:{:08x}", rng.below(1 << 32));
        let (answer_sender, answers) = channel();
        let (event_sender, child_events) = sync_channel(16);

        let (addresses, sites) = match config {
            ServerConfig::Running(addresses) => (addresses, None),
            ServerConfig::Start(start, count) => {
                let names = (0..count).map(|node| format!("n{node}")).collect();
                let sites = Sites::new(start, names, None, &mut rng, event_sender)?;
                sites.links.set_latency(
                    network_config(options, Duration::ZERO).latency,
                    options.seed,
                );
                (
                    sites
                        .ports
                        .iter()
                        .map(|port| Address::local(*port))
                        .collect(),
                    Some(sites),
                )
            }
        };

        let mut world = Self {
            clock: Clock::start(),
            token_command: Cmd::new(),
            key,
            slots: addresses.iter().map(|_| NodeSlot::default()).collect(),
            addresses,
            sites,
            child_events,
            clients: BTreeMap::new(),
            answers,
            answer_sender,
            message_count: 0,
            trace: Vec::new(),
            mistakes: MistakeLog::default(),
            stderr_tails: Vec::new(),
        };

        for node in 0..world.addresses.len() {
            world.make_ready(u16::try_from(node).unwrap_or(u16::MAX), workload)?;
        }
        if workload == Workload::Lock {
            world.token_command = choose_token_command(&world.addresses[0], &world.key);
        }
        Ok(world)
    }

    /// Probes a server. If this world starts the servers, starts it first, and retries while it is unreachable or
    /// loading, until any server ends or it times out. A server that does not become ready is killed.
    fn make_ready(&mut self, node: u16, workload: Workload) -> Result<(), ServerError> {
        let index = usize::from(node);
        let try_probe = |world: &Self| {
            probe(
                &world.addresses[index],
                workload,
                &format!("{}:trial", world.key),
            )
        };
        let Some(sites) = &self.sites else {
            return try_probe(self).map_err(ServerError::Probe);
        };

        let begin = self.clock.now();
        sites.start(node, &mut self.slots[index], begin)?;
        loop {
            let Err(error) = try_probe(self) else {
                return Ok(());
            };
            let event = self.child_events.recv_timeout(PROBE_INTERVAL).ok();
            let ended = event.filter(is_exit).map(|event| event.node);
            if ended.is_some()
                || !error.is_transient()
                || self.clock.now().since(begin) > START_TIMEOUT
            {
                let reason = match ended {
                    Some(ended) if ended == node => NotReadyReason::Ended(node),
                    Some(ended) => NotReadyReason::OtherEnded {
                        ended,
                        starting: node,
                    },
                    None => NotReadyReason::Probe(error),
                };
                let failed = ended.unwrap_or(node);
                let stderr_tail = kill_and_take_tail(failed, &mut self.slots[usize::from(failed)]);
                self.slots[index].kill();
                return Err(ServerError::NotReady {
                    reason,
                    stderr_tail,
                });
            }
        }
    }

    /// Records servers that have exited by themselves.
    fn record_exits(&mut self) {
        while let Ok(event) = self.child_events.try_recv() {
            let slot = &mut self.slots[usize::from(event.node)];
            if !is_exit(&event) || slot.incarnations.len() != event.incarnation + 1 {
                continue;
            }
            let now = self.clock.now();
            if let Some(exit) = slot.take_exit(event.node, now) {
                self.mistakes
                    .record(event.node, MistakeKind::Exited, || exit.to_string());
                self.trace_node_event(event.node, TraceKind::Crashed, "exited by itself");
            }
        }
    }

    fn kill(&mut self, node: u16) {
        self.record_exits();
        let slot = &mut self.slots[usize::from(node)];
        if slot.process.is_some() {
            slot.kill();
            self.trace_node_event(node, TraceKind::Crashed, "killed");
        }
    }

    fn restart(&mut self, node: u16) {
        let slot = &mut self.slots[usize::from(node)];
        let Some(sites) = &self.sites else {
            return;
        };
        if slot.process.is_some() {
            return;
        }

        match sites.start(node, slot, self.clock.now()) {
            Ok(()) => self.trace_node_event(node, TraceKind::Restarted, "started again"),
            Err(error) => {
                self.mistakes.record(node, MistakeKind::Exited, || {
                    format!("not started again: {error}")
                });
            }
        }
    }

    fn set_paused(&mut self, node: u16, paused: bool) {
        if self.slots[usize::from(node)].set_paused(paused, self.clock.now()) {
            let (kind, label) = if paused {
                (TraceKind::Paused, "paused")
            } else {
                (TraceKind::Resumed, "resumed")
            };
            self.trace_node_event(node, kind, label);
        }
    }

    fn trace_node_event(&mut self, node: u16, kind: TraceKind, label: &str) {
        let at = self.clock.now();
        let endpoint = Endpoint::Node(node);
        self.trace.push(TraceEvent {
            at,
            id: 0,
            from: endpoint,
            to: endpoint,
            kind,
            label: label.to_owned(),
        });
    }

    /// Counts and traces a message from or to a client. Its latency is unknown, so it is sent and received at the same
    /// time.
    fn trace_message(&mut self, from: Endpoint, to: Endpoint, label: &str) {
        let at = self.clock.now();
        let id = self.message_count;
        self.message_count += 1;
        for kind in [TraceKind::Sent, TraceKind::Received] {
            self.trace.push(TraceEvent {
                at,
                id,
                from,
                to,
                kind,
                label: label.to_owned(),
            });
        }
    }
}

impl World for ServerWorld {
    fn now(&self) -> Time {
        self.clock.now()
    }

    /// Servers return definite errors only before they execute a command.
    fn has_definite_errors(&self) -> bool {
        true
    }

    fn request(
        &mut self,
        client: u32,
        node: u16,
        msg_id: i64,
        request: &Request,
        shape: ReplyShape,
    ) {
        self.trace_message(
            Endpoint::Client(client),
            Endpoint::Node(node),
            &request.to_string(),
        );

        let reject = |kind, text: String| {
            let reply = Ok(Reply::error(kind, text));
            // This cannot fail, because this world keeps the receiver.
            let _ = self.answer_sender.send(Arrival {
                client,
                node,
                msg_id,
                reply,
            });
        };
        let Some(translation) =
            Translation::new(request, msg_id, shape, &self.key, &self.token_command)
        else {
            return reject(
                ErrorKind::NotSupported,
                format!("no command does `{request}`"),
            );
        };

        if !self.clients.contains_key(&client) {
            let address = self.addresses[usize::from(node)].clone();
            match Client::start(client, node, address, self.answer_sender.clone()) {
                Ok(new) => _ = self.clients.insert(client, new),
                Err(error) => return reject(ErrorKind::TemporarilyUnavailable, error.to_string()),
            }
        }
        self.clients[&client].send(Call {
            msg_id,
            translation,
        });
    }

    fn close_client(&mut self, client: u32) {
        self.clients.remove(&client);
    }

    fn run_until(&mut self, until: Time) -> Option<Arrival> {
        self.record_exits();
        // This world keeps a sender, so an error means that the time is up.
        let arrival = self
            .answers
            .recv_timeout(until.since(self.clock.now()))
            .ok()?;

        let label = arrival
            .reply
            .as_ref()
            .map_or_else(ToString::to_string, ToString::to_string);
        self.trace_message(
            Endpoint::Node(arrival.node),
            Endpoint::Client(arrival.client),
            &label,
        );
        Some(arrival)
    }

    fn inject(&mut self, fault: &Fault) {
        match fault {
            Fault::Partition(partition) => {
                if let Some(sites) = &self.sites {
                    partition
                        .cuts()
                        .for_each(|(receiver, sender)| sites.links.block(receiver, sender));
                }
            }
            Fault::Heal => {
                if let Some(sites) = &self.sites {
                    sites.links.heal();
                }
            }
            Fault::Kill(nodes) => nodes.iter().for_each(|node| self.kill(*node)),
            Fault::Restart(nodes) => nodes.iter().for_each(|node| self.restart(*node)),
            Fault::Pause(nodes) => nodes.iter().for_each(|node| self.set_paused(*node, true)),
            Fault::Resume(nodes) => nodes.iter().for_each(|node| self.set_paused(*node, false)),
            // The command line refuses these faults for servers.
            Fault::Slow | Fault::Fast | Fault::StorePartition(_) | Fault::StoreHeal => {}
        }
    }

    fn sees_server_messages(&self) -> bool {
        false
    }

    /// Counts the messages of clients. Those between servers are unknown.
    fn network_stats(&self) -> NetworkStats {
        let count = self.message_count;
        let clients = MessageCounts {
            send_count: count,
            recv_count: count,
            msg_count: count,
        };
        NetworkStats {
            all: clients,
            clients,
            ..NetworkStats::default()
        }
    }

    fn take_trace(&mut self) -> Vec<TraceEvent> {
        std::mem::take(&mut self.trace)
    }

    fn finish(&mut self) -> Vec<Mistake> {
        self.record_exits();
        for (node, slot) in (0..).zip(&mut self.slots) {
            self.stderr_tails.extend(kill_and_take_tail(node, slot));
        }
        self.mistakes.list()
    }

    fn take_stderr_tails(&mut self) -> Vec<StderrTail> {
        std::mem::take(&mut self.stderr_tails)
    }
}

const fn is_exit(event: &ChildEvent) -> bool {
    matches!(event.kind, ChildEventKind::Ended)
}

/// Kills a server and returns its last output.
fn kill_and_take_tail(node: u16, slot: &mut NodeSlot) -> Option<StderrTail> {
    let tail = slot.process.as_ref()?.tail();
    slot.kill();
    let lines: Vec<String> = tail.lines().iter().map(|line| quoted(line)).collect();
    (!lines.is_empty()).then(|| StderrTail {
        node: format!("n{node}"),
        lines,
    })
}
