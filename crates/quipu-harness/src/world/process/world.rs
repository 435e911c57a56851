//! The event loop of a world of child processes.
//!
//! It waits for the next event: output of a child, a message due on the network, or the time that the runner asked for.
//! One thread makes all decisions; other threads only serve the children's streams and wait for their exits.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quipu_maelstrom::{Init, ReplyShape, encode_init, encode_request};
use quipu_node::{NodeId, Request, Rng, Time};
use quipu_sim::{
    Endpoint, Fault, Network, NetworkStats, PlacedFault, Probes, Services, TraceEvent, TraceKind,
};

use super::budget::Budget;
use super::children::{ChildEvent, ChildEventKind};
use super::clients::{Clients, PendingRequest};
use super::directories;
use super::mistakes::{MistakeLog, quoted};
use super::probing::Probing;
use super::routing::Payload;
use super::scheduler::{MAX_QUEUED_EVENTS, NodeStart, RealTime, Scheduler};
use super::slot::{Exit, NodeSlot};
use super::start::{ProcessConfig, StartError};
use crate::history::{Bodies, CpuSample, Mistake, MistakeKind, StderrTail};
use crate::world::{Arrival, World};

/// Time for which the nodes' output is still read after a failed start, because it may explain the failure.
const DRAIN_AFTER_FAILURE: Duration = Duration::from_millis(100);

/// A cluster of child processes. They are killed when this value is dropped.
#[derive(Debug)]
pub struct ProcessWorld {
    pub(super) config: ProcessConfig<()>,
    scheduler: Box<dyn Scheduler>,
    pub(super) nodes: Vec<NodeSlot>,
    pub(super) network: Network<Payload>,
    pub(super) services: Services,
    pub(super) clients: Clients,
    /// Nodes that have not answered `init` yet, with their deadlines.
    pub(super) initialising: BTreeMap<u16, Time>,
    /// True if a node made a mistake after which its `init_ok` cannot be accepted.
    pub(super) init_failed: bool,
    /// Replies that have reached their clients, until [`World::run_until`] returns them.
    pub(super) arrivals: VecDeque<Arrival>,
    pub(super) mistakes: MistakeLog,
    pub(super) budget: Budget,
    /// The processes that ended by themselves. They are recorded as mistakes at the end, with their last lines on
    /// stderr.
    exits: Vec<Exit>,
    stderr_tails: Vec<StderrTail>,
    pub(super) trace: Vec<TraceEvent>,
    pub(super) bodies: Bodies,
    pub(super) probing: Option<Probing>,
}

impl ProcessWorld {
    /// Starts all nodes and initializes them in parallel. Each has [`ProcessConfig::init_within`] to answer.
    ///
    /// # Errors
    /// If a node does not start or does not answer in time. All nodes are then killed.
    pub fn start(config: ProcessConfig) -> Result<Self, StartError> {
        let (launch, config) = config.split();
        Self::start_with(config, Box::new(RealTime::new(launch)))
    }

    /// Like [`ProcessWorld::start`], with the clock and the processes of `scheduler`.
    pub(crate) fn start_with(
        config: ProcessConfig<()>,
        scheduler: Box<dyn Scheduler>,
    ) -> Result<Self, StartError> {
        let mut rng = Rng::new(config.seed);
        let network = Network::new(config.network.clone(), rng.fork());
        let mut services = Services::new(config.seq_kv, rng.fork());
        services.set_observing(config.trace);

        let mut world = Self {
            nodes: (0..config.node_count)
                .map(|_| NodeSlot::default())
                .collect(),
            budget: Budget::new(config.node_count),
            config,
            scheduler,
            network,
            services,
            clients: Clients::default(),
            initialising: BTreeMap::new(),
            init_failed: false,
            arrivals: VecDeque::new(),
            mistakes: MistakeLog::default(),
            exits: Vec::new(),
            stderr_tails: Vec::new(),
            trace: Vec::new(),
            bodies: Bodies::default(),
            probing: None,
        };

        for node in 0..world.config.node_count {
            world.start_node(node)?;
        }
        world.await_inits()?;
        Ok(world)
    }

    /// The ids of the running processes, by node.
    pub fn process_ids(&self) -> Vec<Option<u32>> {
        self.nodes
            .iter()
            .map(|node| node.process.as_ref().map(|process| process.id()))
            .collect()
    }

    /// The measurements of the machine during the run.
    pub fn cpu_samples(&self) -> &[CpuSample] {
        self.scheduler.cpu_samples()
    }

    /// Runs until all nodes have answered `init`. If one fails to, kills all nodes and returns their mistakes.
    fn await_inits(&mut self) -> Result<(), StartError> {
        let failed = |world: &Self| world.init_failed || !world.exits.is_empty();
        while !self.initialising.is_empty() && !failed(self) {
            let until = self
                .initialising
                .values()
                .min()
                .copied()
                .unwrap_or_default();
            self.poll(until);
        }

        if !failed(self) {
            return Ok(());
        }

        let until = self.scheduler.now() + DRAIN_AFTER_FAILURE;
        while self.scheduler.now() < until {
            self.poll(until);
        }
        self.stop_all();
        Err(StartError::NoInitOk {
            mistakes: self.mistakes.list(),
            stderr_tails: self.take_stderr_tails(),
        })
    }

    /// Starts a node's process and sends it `init`. The first start also empties its directory and its log.
    fn start_node(&mut self, node: u16) -> Result<(), StartError> {
        let name = Endpoint::Node(node).to_string();
        let incarnation = self.nodes[usize::from(node)].incarnations.len();
        let unwritable = |path| |error| StartError::Unwritable { path, error };

        let mut directory = self.config.directories.join(&name);
        if incarnation == 0 {
            directory = directories::create(&self.config.directories, &name)
                .map_err(unwritable(directory))?;
        }
        let path = self.config.logs.join(format!("{name}.log"));
        let log = directories::open_log(&path, incarnation).map_err(unwritable(path))?;
        let echo = self.config.echo_stderr.then_some(name);

        let start = NodeStart {
            node,
            incarnation,
            directory,
            log,
            echo,
        };
        self.scheduler
            .start(start, &mut self.nodes[usize::from(node)])?;
        self.send_init(node, self.scheduler.now(), incarnation);
        Ok(())
    }

    /// Sends `init` to a node. As in Maelstrom, client i initializes node i.
    fn send_init(&mut self, node: u16, now: Time, incarnation: usize) {
        let client = u32::from(node);
        let msg_id = i64::try_from(incarnation + 1).unwrap_or(i64::MAX);
        let name = |node| NodeId::new(self.config.names.of(Endpoint::Node(node)));
        let init = Init {
            node: name(node),
            nodes: (0..self.config.node_count).map(name).collect(),
        };

        let pending = PendingRequest {
            node,
            msg_id,
            shape: ReplyShape::Init,
            request: None,
            sent_at: now,
            unmatched_reply: None,
        };
        self.clients.record_request(client, pending);
        self.initialising
            .insert(node, now + self.config.init_within);
        self.send(
            now,
            Endpoint::Client(client),
            Endpoint::Node(node),
            encode_init(&init, msg_id),
        );
    }

    /// Handles everything that is due. If nothing is, waits for one event, but not longer than `until`.
    fn poll(&mut self, until: Time) {
        let now = self.scheduler.now();
        self.expire_inits(now);
        let mut idle = now < until;
        while let Some(passage) = self.network.poll(now) {
            self.on_passage(now, passage);
            idle = false;
        }
        if !idle {
            return;
        }

        let inits = self.initialising.values().min().copied();
        let due = [Some(until), self.network.next_due(), inits]
            .into_iter()
            .flatten()
            .min()
            .unwrap_or(until);
        if let Some(event) = self.scheduler.next_event(due) {
            self.on_event(event);
        }
    }

    /// Records a mistake for each node whose time to answer `init` is over.
    fn expire_inits(&mut self, now: Time) {
        while let Some((&node, _)) = self
            .initialising
            .iter()
            .find(|(_, deadline)| **deadline <= now)
        {
            let reason = self.nodes[usize::from(node)].incarnations.last();
            let reason = reason.map_or_else(String::new, |incarnation| {
                let starved = CpuSample::total(self.cpu_samples(), incarnation.began, now, |it| {
                    it.stalled.max(it.node(node).waiting)
                });
                incarnation.init_timeout_reason(self.config.init_within, starved)
            });
            self.mistakes.record(node, MistakeKind::NoInitOk, || reason);
            self.give_up_init(node);
        }
    }

    /// Stops waiting for a node's `init_ok`, and marks the initialization as failed. Does nothing if the node is not
    /// initializing.
    pub(super) fn give_up_init(&mut self, node: u16) {
        if self.initialising.remove(&node).is_some() {
            self.init_failed = true;
        }
    }

    fn on_event(&mut self, event: ChildEvent) {
        let ChildEvent {
            node,
            incarnation,
            kind,
        } = event;
        match kind {
            ChildEventKind::Lines(bytes) => {
                self.nodes[usize::from(node)].incarnations[incarnation].partial_line = None;
                let bytes = bytes.strip_suffix(b"\n").unwrap_or(&bytes);
                for line in bytes.split(|byte| *byte == b'\n') {
                    self.on_line(node, incarnation, &String::from_utf8_lossy(line));
                }
            }
            ChildEventKind::PartialLine(text) => {
                self.nodes[usize::from(node)].incarnations[incarnation].partial_line =
                    Some((text, self.scheduler.now()));
            }
            // An incomplete line from a killed node is not a mistake.
            ChildEventKind::LastLine(line) => {
                if !self.nodes[usize::from(node)].incarnations[incarnation].killed {
                    self.on_line(node, incarnation, &String::from_utf8_lossy(&line));
                }
            }
            ChildEventKind::Ended => self.on_exit(node, incarnation),
        }
    }

    /// Handles the end of a process. Unless it was killed or replaced, records its exit and marks the node as down.
    fn on_exit(&mut self, node: u16, incarnation: usize) {
        let now = self.scheduler.now();
        let slot = &mut self.nodes[usize::from(node)];
        if slot.incarnations[incarnation].killed || slot.incarnations.len() != incarnation + 1 {
            return;
        }
        let Some(exit) = slot.take_exit(node, now) else {
            return;
        };

        self.exits.push(exit);
        self.initialising.remove(&node);
        self.network.set_down(node, true);
        self.trace_node_event(now, node, TraceKind::Crashed, "exited by itself");
    }

    /// Kills a running node as a fault, and marks it as down on the network.
    fn kill_node(&mut self, node: u16) {
        let now = self.scheduler.now();
        if !self.stop_node(node) {
            return;
        }
        self.initialising.remove(&node);
        self.network.set_down(node, true);
        self.trace_node_event(now, node, TraceKind::Crashed, "killed");
    }

    /// Kills a node's process. Returns false if there was none, or if it had just ended by itself.
    fn stop_node(&mut self, node: u16) -> bool {
        let slot = &mut self.nodes[usize::from(node)];
        let Some(process) = &slot.process else {
            return false;
        };
        if process.has_ended() {
            let incarnation = slot.incarnations.len() - 1;
            self.on_exit(node, incarnation);
            return false;
        }
        slot.kill();
        true
    }

    /// Starts a node that is down. Does nothing if it runs.
    fn restart_node(&mut self, node: u16) {
        if self.nodes[usize::from(node)].process.is_some() {
            return;
        }

        self.network.set_down(node, false);
        self.trace_node_event(
            self.scheduler.now(),
            node,
            TraceKind::Restarted,
            "restarted",
        );
        if let Err(error) = self.start_node(node) {
            // The program was started before. If it has disappeared meanwhile, the node stays down.
            self.network.set_down(node, true);
            self.mistakes.record(node, MistakeKind::NoInitOk, || {
                format!("the restart failed: {error}")
            });
        }
    }

    fn set_paused(&mut self, node: u16, paused: bool) {
        let now = self.scheduler.now();
        if self.nodes[usize::from(node)].set_paused(paused, now) {
            let (kind, label) = if paused {
                (TraceKind::Paused, "paused")
            } else {
                (TraceKind::Resumed, "resumed")
            };
            self.trace_node_event(now, node, kind, label);
        }
    }

    /// Kills all nodes, records the mistakes that are known only at the end, and removes empty node directories.
    fn stop_all(&mut self) {
        // The number of events is limited, because a node that floods its stdout always has another one.
        let mut has_read_all = false;
        for _ in 0..MAX_QUEUED_EVENTS {
            let Some(event) = self.scheduler.next_event(self.scheduler.now()) else {
                has_read_all = true;
                break;
            };
            self.on_event(event);
        }

        let now = self.scheduler.now();
        for node in 0..self.config.node_count {
            let slot = &self.nodes[usize::from(node)];
            let tail = slot.process.as_ref().map(|process| process.tail());
            let silence = slot
                .incarnations
                .last()
                .and_then(|incarnation| incarnation.describe_silence(now));
            if !self.stop_node(node) {
                continue;
            }

            // With a backlog, the missing output may be waiting in the pipe.
            if let Some(silence) = silence.filter(|_| has_read_all) {
                self.mistakes.record(node, MistakeKind::Silent, || silence);
            }
            let lines = tail.map(|tail| tail.lines()).unwrap_or_default();
            let lines: Vec<String> = lines.iter().map(|line| quoted(line)).collect();
            if !lines.is_empty() {
                self.stderr_tails.push(StderrTail {
                    node: Endpoint::Node(node).to_string(),
                    lines,
                });
            }
        }

        for exit in std::mem::take(&mut self.exits) {
            self.mistakes
                .record(exit.node, MistakeKind::Exited, || exit.to_string());
        }
        let names = (0..self.config.node_count).map(|node| Endpoint::Node(node).to_string());
        directories::remove_empty(&self.config.directories, names);
    }

    fn trace_node_event(&mut self, at: Time, node: u16, kind: TraceKind, label: &str) {
        if self.config.trace {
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
    }
}

impl World for ProcessWorld {
    fn is_virtual(&self) -> bool {
        self.scheduler.is_virtual()
    }

    fn now(&self) -> Time {
        self.scheduler.now()
    }

    fn request(
        &mut self,
        client: u32,
        node: u16,
        msg_id: i64,
        request: &Request,
        shape: ReplyShape,
    ) {
        let now = self.scheduler.now();
        let pending = PendingRequest {
            node,
            msg_id,
            shape,
            request: Some(request.clone()),
            sent_at: now,
            unmatched_reply: None,
        };

        self.record_unmatched_reply(client);
        self.budget.add_request();
        self.clients.record_request(client, pending);
        let body = encode_request(&self.config.names.translated(request), msg_id);
        self.send(now, Endpoint::Client(client), Endpoint::Node(node), body);
    }

    fn close_client(&mut self, client: u32) {
        self.record_unmatched_reply(client);
        self.clients.close(client, self.scheduler.now());
    }

    fn run_until(&mut self, until: Time) -> Option<Arrival> {
        loop {
            // One poll may deliver several replies. Return those first, because the next poll could block.
            if let Some(arrival) = self.arrivals.pop_front() {
                return Some(arrival);
            }
            self.poll(until);
            if self.arrivals.is_empty() && self.scheduler.now() >= until {
                return None;
            }
        }
    }

    fn inject(&mut self, fault: &Fault) {
        let now = self.scheduler.now();
        if self.config.trace {
            // A fault has no sender or receiver, but a trace event needs both.
            let placeholder = Endpoint::Node(0);
            let label = fault.to_string();
            self.trace.push(TraceEvent {
                at: now,
                id: 0,
                from: placeholder,
                to: placeholder,
                kind: TraceKind::Fault,
                label,
            });
        }

        match fault {
            Fault::Partition(partition) => {
                for (receiver, sender) in partition.cuts() {
                    self.network.block(receiver, sender);
                }
            }
            Fault::Heal => self.network.heal(),
            Fault::StorePartition(nodes) => {
                for node in nodes {
                    self.network.block_services(*node);
                }
            }
            Fault::StoreHeal => self.network.heal_services(),
            Fault::Kill(nodes) => nodes.iter().for_each(|node| self.kill_node(*node)),
            Fault::Restart(nodes) => nodes.iter().for_each(|node| self.restart_node(*node)),
            Fault::Pause(nodes) => nodes.iter().for_each(|node| self.set_paused(*node, true)),
            Fault::Resume(nodes) => nodes.iter().for_each(|node| self.set_paused(*node, false)),
            Fault::Slow => self.network.set_slow(true),
            Fault::Fast => self.network.set_slow(false),
        }
    }

    fn place(&mut self, fault: PlacedFault) {
        self.network.place(fault);
    }

    fn struck_at(&self) -> Option<Time> {
        self.network.struck_at()
    }

    fn send_as(&mut self, from: u16, to: u16, body: &str) {
        self.send_text(self.now(), Endpoint::Node(from), Endpoint::Node(to), body);
    }

    fn erase_disk(&mut self, node: u16) {
        if let Err(error) =
            directories::create(&self.config.directories, &Endpoint::Node(node).to_string())
        {
            let example = || format!("its directory could not be emptied for the restart: {error}");
            self.mistakes.record(node, MistakeKind::NoInitOk, example);
        }
    }

    fn advance_clock(&mut self, node: u16, by: Duration) {
        let slot = self.nodes.get(usize::from(node));
        if let Some(process) = slot.and_then(|slot| slot.process.as_ref()) {
            process.advance_clock(by);
        }
    }

    fn services(&mut self) -> Option<&mut Services> {
        Some(&mut self.services)
    }

    fn start_probing(&mut self, shape: ReplyShape) {
        self.probing = self.config.trace.then(|| Probing::new(shape));
    }

    fn take_probes(&mut self) -> Probes {
        self.probing
            .take()
            .map(|probing| probing.probes)
            .unwrap_or_default()
    }

    fn is_starting(&self) -> bool {
        !self.initialising.is_empty()
    }

    fn has_exited_node(&self) -> bool {
        self.nodes.iter().any(NodeSlot::has_exited)
    }

    fn has_ignored_node(&self) -> bool {
        self.mistakes
            .list()
            .iter()
            .any(|mistake| mistake.kind.makes_maelstrom_ignore_node())
    }

    fn network_stats(&self) -> NetworkStats {
        self.network.stats()
    }

    fn take_trace(&mut self) -> Vec<TraceEvent> {
        std::mem::take(&mut self.trace)
    }

    fn take_bodies(&mut self) -> Bodies {
        std::mem::take(&mut self.bodies)
    }

    fn finish(&mut self) -> Vec<Mistake> {
        self.stop_all();
        self.mistakes.list()
    }

    fn take_stderr_tails(&mut self) -> Vec<StderrTail> {
        std::mem::take(&mut self.stderr_tails)
    }
}
