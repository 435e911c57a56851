//! The event loop of a world of child processes.
//!
//! It waits for the next event: output of a child, a message due on the network, or the time that the runner asked for.
//! One thread handles everything, so no state is locked.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quipu_maelstrom::{Init, ReplyShape, encode_init, encode_request};
use quipu_node::{NodeId, Request, Rng, Time};
use quipu_sim::{Endpoint, Fault, Network, NetworkStats, Services, TraceEvent, TraceKind};

use super::budget::Budget;
use super::children::{ChildEvent, ChildEventKind};
use super::clients::{Clients, Open};
use super::folders;
use super::mistakes::{MistakeBook, quoted};
use super::place::{Exit, Place};
use super::routing::Letter;
use super::scheduler::{EVENTS_WAITING_MAX, NodeStart, RealTime, Scheduler};
use super::start::{ProcessConfig, StartError};
use crate::history::{Bodies, LastWords, Mistake, MistakeKind};
use crate::world::{Arrival, World};

/// Time for which the nodes' output is still read after a failed start, because it may explain the failure.
const LAST_WORDS: Duration = Duration::from_millis(100);

/// A cluster of child processes. They are killed when this value is dropped.
#[derive(Debug)]
pub struct ProcessWorld {
    pub(super) config: ProcessConfig<()>,
    scheduler: Box<dyn Scheduler>,
    pub(super) nodes: Vec<Place>,
    pub(super) network: Network<Letter>,
    pub(super) services: Services,
    pub(super) clients: Clients,
    /// Nodes that have not answered `init` yet, with their deadlines.
    pub(super) initialising: BTreeMap<u16, Time>,
    /// True if a node made a mistake after which its `init_ok` cannot be accepted.
    pub(super) init_failed: bool,
    pub(super) arrivals: VecDeque<Arrival>,
    pub(super) mistakes: MistakeBook,
    pub(super) budget: Budget,
    exits: Vec<Exit>,
    last_words: Vec<LastWords>,
    pub(super) trace: Vec<TraceEvent>,
    pub(super) bodies: Bodies,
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
            nodes: (0..config.node_count).map(|_| Place::default()).collect(),
            budget: Budget::new(config.node_count),
            config,
            scheduler,
            network,
            services,
            clients: Clients::default(),
            initialising: BTreeMap::new(),
            init_failed: false,
            arrivals: VecDeque::new(),
            mistakes: MistakeBook::default(),
            exits: Vec::new(),
            last_words: Vec::new(),
            trace: Vec::new(),
            bodies: Bodies::default(),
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

    fn await_inits(&mut self) -> Result<(), StartError> {
        let failed = |world: &Self| world.init_failed || !world.exits.is_empty();
        while !self.initialising.is_empty() && !failed(self) {
            let until = self
                .initialising
                .values()
                .min()
                .copied()
                .unwrap_or_default();
            self.turn(until);
        }
        if !failed(self) {
            return Ok(());
        }
        let until = self.scheduler.now() + LAST_WORDS;
        while self.scheduler.now() < until {
            self.turn(until);
        }
        self.stop_all();
        Err(StartError::NoInitOk {
            mistakes: self.mistakes.list(),
            last_words: self.take_last_words(),
        })
    }

    fn start_node(&mut self, node: u16) -> Result<(), StartError> {
        let name = Endpoint::Node(node).to_string();
        let life = self.nodes[usize::from(node)].lives.len();
        let unwritable = |path| |error| StartError::Unwritable { path, error };
        let mut folder = self.config.folders.join(&name);
        if life == 0 {
            folder = folders::make(&self.config.folders, &name).map_err(unwritable(folder))?;
        }
        let path = self.config.logs.join(format!("{name}.log"));
        let log = folders::open_log(&path, life).map_err(unwritable(path))?;
        let echo = self.config.echo_stderr.then_some(name);
        let start = NodeStart {
            node,
            life,
            directory: folder,
            log,
            echo,
        };
        self.scheduler
            .start(start, &mut self.nodes[usize::from(node)])?;
        self.send_init(node, self.scheduler.now(), life);
        Ok(())
    }

    /// Sends `init` to a node. As in Maelstrom, client i initializes node i.
    fn send_init(&mut self, node: u16, now: Time, life: usize) {
        let client = u32::from(node);
        let msg_id = i64::try_from(life + 1).unwrap_or(i64::MAX);
        let name = |node| NodeId::new(self.config.names.of(Endpoint::Node(node)));
        let init = Init {
            node: name(node),
            nodes: (0..self.config.node_count).map(name).collect(),
        };
        let open = Open {
            node,
            msg_id,
            shape: ReplyShape::Init,
            request: None,
            asked: now,
            instead: None,
        };
        self.clients.ask(client, open);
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
    fn turn(&mut self, until: Time) {
        let now = self.scheduler.now();
        self.expire_inits(now);
        let mut idle = now < until;
        while let Some(passage) = self.network.poll(now) {
            self.take_passage(now, passage);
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
            self.take_event(event);
        }
    }

    fn expire_inits(&mut self, now: Time) {
        while let Some((&node, _)) = self
            .initialising
            .iter()
            .find(|(_, deadline)| **deadline <= now)
        {
            let why = self.nodes[usize::from(node)].lives.last();
            let why = why.map_or_else(String::new, |life| {
                life.why_no_init_ok(self.config.init_within)
            });
            self.mistakes.note(node, MistakeKind::NoInitOk, || why);
            self.give_up_init(node);
        }
    }

    /// Stops waiting for a node's `init_ok`.
    pub(super) fn give_up_init(&mut self, node: u16) {
        if self.initialising.remove(&node).is_some() {
            self.init_failed = true;
        }
    }

    fn take_event(&mut self, event: ChildEvent) {
        let ChildEvent { node, life, kind } = event;
        match kind {
            ChildEventKind::Lines(bytes) => {
                self.nodes[usize::from(node)].lives[life].beginning = None;
                let bytes = bytes.strip_suffix(b"\n").unwrap_or(&bytes);
                for line in bytes.split(|byte| *byte == b'\n') {
                    self.take_line(node, life, &String::from_utf8_lossy(line));
                }
            }
            ChildEventKind::Beginning(text) => {
                self.nodes[usize::from(node)].lives[life].beginning =
                    Some((text, self.scheduler.now()));
            }
            // An incomplete line from a killed node is not a mistake.
            ChildEventKind::LastLine(line) => {
                if !self.nodes[usize::from(node)].lives[life].killed {
                    self.take_line(node, life, &String::from_utf8_lossy(&line));
                }
            }
            ChildEventKind::Ended => self.take_end(node, life),
        }
    }

    /// Handles the end of a process. If it was not killed, this is recorded as an exit.
    fn take_end(&mut self, node: u16, life: usize) {
        let now = self.scheduler.now();
        let place = &mut self.nodes[usize::from(node)];
        if place.lives[life].killed || place.lives.len() != life + 1 {
            return;
        }
        let Some(exit) = place.take_exit(node, now) else {
            return;
        };
        self.exits.push(exit);
        self.initialising.remove(&node);
        self.network.set_down(node, true);
        self.happened(now, node, TraceKind::Crashed, "exited by itself");
    }

    fn kill_node(&mut self, node: u16) {
        let now = self.scheduler.now();
        if !self.stop_node(node) {
            return;
        }
        self.initialising.remove(&node);
        self.network.set_down(node, true);
        self.happened(now, node, TraceKind::Crashed, "killed");
    }

    /// Kills a node's process. Returns false if there was none, or if it had just ended by itself.
    fn stop_node(&mut self, node: u16) -> bool {
        let place = &mut self.nodes[usize::from(node)];
        let Some(process) = &place.process else {
            return false;
        };
        if process.has_ended() {
            let life = place.lives.len() - 1;
            self.take_end(node, life);
            return false;
        }
        place.kill();
        true
    }

    fn restart_node(&mut self, node: u16) {
        if self.nodes[usize::from(node)].process.is_some() {
            return;
        }
        self.network.set_down(node, false);
        self.happened(
            self.scheduler.now(),
            node,
            TraceKind::Restarted,
            "restarted",
        );
        if let Err(error) = self.start_node(node) {
            // The program was started before. If it has disappeared meanwhile, the node stays down.
            self.network.set_down(node, true);
            self.mistakes.note(node, MistakeKind::NoInitOk, || {
                format!("the restart failed: {error}")
            });
        }
    }

    fn set_paused(&mut self, node: u16, paused: bool) {
        let now = self.scheduler.now();
        if self.nodes[usize::from(node)].set_paused(paused, now) {
            let (kind, word) = if paused {
                (TraceKind::Paused, "paused")
            } else {
                (TraceKind::Resumed, "resumed")
            };
            self.happened(now, node, kind, word);
        }
    }

    /// Kills all nodes, and records the mistakes that are known only at the end.
    fn stop_all(&mut self) {
        // The number of events is limited, because a node that floods its stdout always has another one.
        for _ in 0..EVENTS_WAITING_MAX {
            let Some(event) = self.scheduler.next_event(self.scheduler.now()) else {
                break;
            };
            self.take_event(event);
        }
        let now = self.scheduler.now();
        for node in 0..self.config.node_count {
            let place = &self.nodes[usize::from(node)];
            let tail = place.process.as_ref().map(|process| process.tail());
            let silence = place.lives.last().and_then(|life| life.silence(now));
            if !self.stop_node(node) {
                continue;
            }
            if let Some(silence) = silence {
                self.mistakes.note(node, MistakeKind::Silent, || silence);
            }
            let lines = tail.map(|tail| tail.lines()).unwrap_or_default();
            let lines: Vec<String> = lines.iter().map(|line| quoted(line)).collect();
            if !lines.is_empty() {
                self.last_words.push(LastWords {
                    node: Endpoint::Node(node).to_string(),
                    lines,
                });
            }
        }
        for exit in std::mem::take(&mut self.exits) {
            self.mistakes
                .note(exit.node, MistakeKind::Exited, || exit.to_string());
        }
        let names = (0..self.config.node_count).map(|node| Endpoint::Node(node).to_string());
        folders::remove_empty(&self.config.folders, names);
    }

    fn happened(&mut self, at: Time, node: u16, kind: TraceKind, word: &str) {
        if self.config.trace {
            let place = Endpoint::Node(node);
            self.trace.push(TraceEvent {
                at,
                id: 0,
                from: place,
                to: place,
                kind,
                label: word.to_owned(),
            });
        }
    }
}

impl World for ProcessWorld {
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
        let open = Open {
            node,
            msg_id,
            shape,
            request: Some(request.clone()),
            asked: now,
            instead: None,
        };
        self.note_vain_wait(client);
        self.budget.add_request();
        self.clients.ask(client, open);
        let body = encode_request(&self.config.names.translated(request), msg_id);
        self.send(now, Endpoint::Client(client), Endpoint::Node(node), body);
    }

    fn close_client(&mut self, client: u32) {
        self.note_vain_wait(client);
        self.clients.close(client, self.scheduler.now());
    }

    fn run_until(&mut self, until: Time) -> Option<Arrival> {
        loop {
            // An earlier turn may have received several replies. Return these first, because no other event may come.
            if let Some(arrival) = self.arrivals.pop_front() {
                return Some(arrival);
            }
            self.turn(until);
            if self.arrivals.is_empty() && self.scheduler.now() >= until {
                return None;
            }
        }
    }

    fn inject(&mut self, fault: &Fault) {
        let now = self.scheduler.now();
        if self.config.trace {
            let nobody = Endpoint::Node(0);
            let label = fault.to_string();
            self.trace.push(TraceEvent {
                at: now,
                id: 0,
                from: nobody,
                to: nobody,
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

    fn send_as(&mut self, from: u16, to: u16, body: &str) {
        self.send_text(self.now(), Endpoint::Node(from), Endpoint::Node(to), body);
    }

    fn erase_disk(&mut self, node: u16) {
        if let Err(error) = folders::make(&self.config.folders, &Endpoint::Node(node).to_string()) {
            let problem = || format!("its directory could not be emptied for the restart: {error}");
            self.mistakes.note(node, MistakeKind::NoInitOk, problem);
        }
    }

    fn is_starting(&self) -> bool {
        !self.initialising.is_empty()
    }

    fn has_unheard_node(&self) -> bool {
        self.mistakes
            .list()
            .iter()
            .any(|mistake| mistake.kind.deafens())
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

    fn take_last_words(&mut self) -> Vec<LastWords> {
        std::mem::take(&mut self.last_words)
    }
}
