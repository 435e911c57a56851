//! Runs a test: load with client timeouts and faults, recovery, quiet time, final reads. All worlds share this code.
//!
//! The terms are Jepsen's. A *worker* runs one operation at a time against one node. A *process* is a worker's identity
//! in the history, and is replaced after an indeterminate operation. A *client* is its address on the network. A
//! *probe* is an additional final operation of a thorough run ([`Options::thorough`]).

mod fences;
mod repetition;
mod rounds;
mod short_run;
mod without_search;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::time::Duration;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Rng, Time};
use quipu_sim::{Endpoint, Staleness};

use super::nemesis;
use crate::history::{
    Action, Answer, CLIENT_TIMEOUT, INTERRUPTED, Import, Operation, Options, Outcome, Phase, Plan,
    Progress, Run, ScriptedOperation, SetupError, SetupErrorKind, TimedFault, first_client,
};
use crate::workload::{ClientView, Generator, rules};
use crate::world::{Arrival, World};

/// The longest interval between two progress reports.
const WATCH_EVERY: Duration = Duration::from_millis(250);

/// Runs a test in `world`. After the set-up, calls `watch` at least every quarter second of the world's time, and stops
/// the run if it returns `Break`. The run also ends once a node has exited.
pub fn run(
    options: &Options,
    plan: &Plan,
    world: &mut dyn World,
    watch: &mut dyn FnMut(Progress<'_>) -> ControlFlow<()>,
) -> Result<Run, SetupError> {
    // Saved runs depend on the order in which these random generators are forked.
    let mut rng = Rng::new(options.seed);
    let generator = Generator::new(options, rng.fork());
    let timing = rng.fork();
    let choice = rng.fork();
    let mut fault_rng = rng.fork();

    let (feed, faults, final_reads) = match plan {
        Plan::Random | Plan::Faults(_) => (
            Feed::Random {
                generator,
                timing,
                choice,
            },
            if let Plan::Faults(faults) = plan {
                faults.clone()
            } else {
                nemesis::schedule(options, &mut fault_rng)
            },
            shuffled(options.workers(), &mut rng),
        ),
        Plan::Script(script) => (
            Feed::Script(script.operations.iter().cloned().collect()),
            script.faults.clone(),
            script.final_reads.clone(),
        ),
        Plan::Repeated(_) => (Feed::Script(VecDeque::new()), Vec::new(), Vec::new()),
    };

    let mut runner = Runner::new(options, world, feed, faults, watch);
    if let Err(kind) = runner.set_up() {
        let mistakes = runner.world.finish();
        return Err(SetupError { mistakes, kind });
    }
    if let Plan::Repeated(repetition) = plan {
        runner.repeat(repetition);
        return Ok(runner.finish());
    }

    runner.run_load();
    runner.recover(matches!(plan, Plan::Random));
    // Most extra runs end with rounds of updates and reads, whose last reads are the final reads.
    if !matches!(plan, Plan::Script(_)) && runner.run_rounds(&mut rng) {
        return Ok(runner.finish());
    }

    let probes = runner.plan_probes(&final_reads);
    let has_final_reads = rules(options.workload).has_final_reads() && !final_reads.is_empty();
    if has_final_reads || !probes.is_empty() {
        runner.wait(Phase::Quiet, options.quiet_span());
        runner.run_probes(probes);
    }
    if has_final_reads {
        runner.run_final_reads(&final_reads);
    }
    Ok(runner.finish())
}

/// All workers in random order. The node that is read last must vary, because Maelstrom's check of sets looks at the
/// last read alone.
fn shuffled(workers: u32, rng: &mut Rng) -> Vec<u32> {
    let mut order: Vec<_> = (0..workers).collect();
    rng.shuffle(&mut order);
    order
}

/// The source of operations.
enum Feed {
    Random {
        generator: Generator,
        /// Draws the intervals between operations.
        timing: Rng,
        /// Draws the worker of each operation.
        choice: Rng,
    },
    Script(VecDeque<ScriptedOperation>),
}

/// A worker, which runs one logical process after the other.
struct Worker {
    process: u32,
    client: u32,
    node: u16,
    /// The id of the client's latest request.
    msg_id: i64,
    view: ClientView,
    /// Index of the open operation in the history, and the deadline of its client.
    open: Option<(usize, Time)>,
}

/// The state of a run in progress.
struct Runner<'a> {
    options: &'a Options,
    world: &'a mut dyn World,
    watch: &'a mut dyn FnMut(Progress<'_>) -> ControlFlow<()>,
    /// True if the run must end now: `watch` has stopped it, or a node has exited.
    interrupted: bool,
    /// The usual time for which a client waits for a reply.
    client_timeout: Duration,
    feed: Feed,
    /// The faults that are still to come, in order of time.
    faults: VecDeque<TimedFault>,
    workers: Vec<Worker>,
    /// The workers that can take a random operation.
    idle_workers: Vec<u32>,
    worker_of_client: BTreeMap<u32, u32>,
    /// The timeout and the worker of each open operation.
    deadlines: BTreeSet<(Time, u32)>,
    next_client: u32,
    /// The time of the next random operation.
    next_due: Time,
    history: Vec<Operation>,
    injected_faults: Vec<(Time, quipu_sim::Fault)>,
    active_faults: Vec<String>,
    /// Nodes that were killed and not restarted.
    down: BTreeSet<u16>,
    /// Nodes that were paused and not resumed.
    paused: BTreeSet<u16>,
    /// Number of set-up requests sent to each node.
    set_up_counts: Vec<i64>,
    began: Time,
    healed: Time,
    phase: Phase,
    ok: u64,
    not_ok: u64,
}

impl<'a> Runner<'a> {
    fn new(
        options: &'a Options,
        world: &'a mut dyn World,
        feed: Feed,
        faults: Vec<TimedFault>,
        watch: &'a mut dyn FnMut(Progress<'_>) -> ControlFlow<()>,
    ) -> Self {
        let mut runner = Self {
            options,
            world,
            watch,
            interrupted: false,
            client_timeout: CLIENT_TIMEOUT,
            feed,
            faults: faults.into(),
            workers: Vec::new(),
            idle_workers: (0..options.concurrency).collect(),
            worker_of_client: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            next_client: first_client(options.node_count),
            next_due: Time::ZERO,
            history: Vec::new(),
            injected_faults: Vec::new(),
            active_faults: Vec::new(),
            down: BTreeSet::new(),
            paused: BTreeSet::new(),
            set_up_counts: vec![0; usize::from(options.node_count)],
            began: Time::ZERO,
            healed: Time::ZERO,
            phase: Phase::Load,
            ok: 0,
            not_ok: 0,
        };

        for worker in 0..options.workers() {
            let client = runner.open_client(worker);
            runner.workers.push(Worker {
                process: worker,
                client,
                node: options.node_of(worker),
                msg_id: 0,
                view: ClientView::new(worker),
                open: None,
            });
        }
        runner
    }

    /// Sends every node the workload's set-up request, if it has one, and waits for all answers. The load's clock
    /// starts afterwards.
    fn set_up(&mut self) -> Result<(), SetupErrorKind> {
        let mut waiting: BTreeSet<u16> = (0..self.options.node_count).collect();
        if self.send_set_up(&waiting) {
            let until = self.world.now() + CLIENT_TIMEOUT;
            while !waiting.is_empty() {
                let Some(arrival) = self.world.run_until(until) else {
                    break;
                };
                match arrival.reply {
                    Ok(Reply::TopologyOk) => {
                        waiting.remove(&arrival.node);
                    }
                    Ok(other) => {
                        return Err(SetupErrorKind::WrongReply {
                            node: arrival.node,
                            reply: Box::new(other),
                        });
                    }
                    Err(error) => {
                        return Err(SetupErrorKind::MalformedReply {
                            node: arrival.node,
                            error,
                        });
                    }
                }
            }

            if let Some(node) = waiting.first() {
                return Err(SetupErrorKind::Timeout { node: *node });
            }
            if self.world.has_ignored_node() {
                return Err(SetupErrorKind::IgnoredNode);
            }
        }

        self.began = self.world.now();
        self.next_due = self.began;
        Ok(())
    }

    /// Sends nodes the workload's set-up request. Returns false if the workload has none.
    fn send_set_up(&mut self, nodes: &BTreeSet<u16>) -> bool {
        let Some(request) = rules(self.options.workload).setup(self.options) else {
            return false;
        };
        for node in nodes {
            let client = u32::from(self.options.node_count) + u32::from(*node);
            let msg_id = &mut self.set_up_counts[usize::from(*node)];
            *msg_id += 1;
            self.world
                .request(client, *node, *msg_id, &request, ReplyShape::Topology);
        }
        true
    }

    /// Invokes operations and injects faults until the script ends. Without a script, it stops when the time is up or
    /// `max_operations` have completed.
    fn run_load(&mut self) {
        let limit = self.began + self.options.load_span();
        loop {
            let now = self.world.now();
            self.inject_due(now);
            self.time_out_due(now);

            let is_exhausted = matches!(&self.feed, Feed::Script(rest) if rest.is_empty());
            let is_over = match self.feed {
                Feed::Random { .. } => {
                    now >= limit
                        || self
                            .options
                            .max_operations
                            .is_some_and(|max| self.ok + self.not_ok >= max)
                }
                Feed::Script(_) => is_exhausted && self.faults.is_empty(),
            };
            if is_over || self.interrupted {
                break;
            }

            let next_invocation = self.invoke_due(now);
            let end = if matches!(self.feed, Feed::Random { .. }) {
                Some(limit)
            } else {
                None
            };
            self.advance([next_invocation, self.next_fault(), end]);
        }
    }

    /// Ends the faults, except `no-store`, and waits for the open operations. In a workload with final reads, the
    /// operations complete first.
    ///
    /// With `is_random`, ends the faults of the nemesis. Otherwise, ends those that were injected.
    fn recover(&mut self, is_random: bool) {
        self.phase = Phase::Recovery;
        if rules(self.options.workload).has_final_reads() {
            self.drain();
        }
        self.healed = self.world.now();
        if self.interrupted {
            return;
        }

        let faults = self.injected_faults.iter().map(|(_, fault)| fault);
        let ends = if is_random {
            nemesis::recovery(self.options)
        } else {
            nemesis::end_events(faults, self.options)
        };
        for fault in ends {
            self.inject(fault);
        }
        self.drain();
        self.move_workers_off_stopped_nodes();
    }

    /// Moves the workers of nodes that are still dead or paused to a running node, for their final reads.
    fn move_workers_off_stopped_nodes(&mut self) {
        let is_running =
            |runner: &Self, node| !runner.down.contains(&node) && !runner.paused.contains(&node);
        let Some(running) = (0..self.options.node_count).find(|node| is_running(self, *node))
        else {
            return;
        };

        for worker in 0..self.options.workers() {
            if !is_running(self, self.workers[worker as usize].node) {
                self.workers[worker as usize].node = running;
                self.begin_process(worker, false);
            }
        }
    }

    /// Enters `phase` and lets the world run for `span`, without new operations.
    fn wait(&mut self, phase: Phase, span: Duration) {
        self.phase = phase;
        let until = self.world.now() + span;
        while self.world.now() < until && !self.interrupted {
            self.time_out_due(self.world.now());
            self.advance([Some(until), None, None]);
        }
    }

    /// Returns the probes of each node, with the first of `workers` that is assigned to it. Empty unless the run is
    /// thorough.
    fn plan_probes(&self, workers: &[u32]) -> Vec<(u32, VecDeque<Action>)> {
        if !self.options.thorough {
            return Vec::new();
        }

        let mut nodes = BTreeSet::new();
        let mut probes = Vec::new();
        for worker in workers {
            let node = self.options.node_of(*worker);
            if nodes.insert(node) {
                let actions =
                    rules(self.options.workload).probes(self.options, &self.history, node);
                if !actions.is_empty() {
                    probes.push((*worker, actions.into()));
                }
            }
        }
        probes
    }

    /// Lets each worker do its probes in order. A worker stops at its first timeout.
    fn run_probes(&mut self, mut probes: Vec<(u32, VecDeque<Action>)>) {
        self.phase = Phase::FinalReads;
        while !probes.is_empty() && !self.interrupted {
            let first = self.history.len();
            for (worker, actions) in &mut probes {
                if let Some(action) = actions.pop_front() {
                    self.invoke(*worker, action, true);
                }
            }
            self.drain();
            for index in first..self.history.len() {
                self.retry_probe(index);
            }

            let round = &self.history[first..];
            let timed_out = |worker| {
                round
                    .iter()
                    .any(|op| op.worker == worker && op.answer == Answer::Missing)
            };
            probes.retain(|(worker, actions)| !actions.is_empty() && !timed_out(*worker));
        }
    }

    /// Repeats the probe at `index` of the history while it gets an error and the workload asks for another attempt. No
    /// other operation runs meanwhile, so none can conflict with it.
    fn retry_probe(&mut self, mut index: usize) {
        let rules = rules(self.options.workload);
        while !self.interrupted {
            let probe = &self.history[index];
            if probe.is_ok() || probe.answer == Answer::Missing {
                return;
            }
            let Some(action) = rules.retry_probe(&self.history, probe) else {
                return;
            };

            index = self.history.len();
            self.invoke(probe.worker, action, true);
            self.drain();
        }
    }

    /// Lets all `workers` do the workload's final read concurrently, and any further reads that it asks for.
    fn run_final_reads(&mut self, workers: &[u32]) {
        if self.interrupted {
            return;
        }

        self.phase = Phase::FinalReads;
        let rules = rules(self.options.workload);
        let first = rules.final_read(&self.history);
        let mut reads: Vec<_> = workers
            .iter()
            .map(|worker| (*worker, first.clone()))
            .collect();

        while !reads.is_empty() && !self.interrupted {
            for (worker, read) in reads {
                self.invoke(worker, read, true);
            }
            self.drain();
            let next = |worker: &u32| rules.next_final_read(&self.workers[*worker as usize].view);
            reads = workers
                .iter()
                .filter_map(|worker| Some((*worker, next(worker)?)))
                .collect();
        }
    }

    /// Marks the open operations as indeterminate, stops the world and returns the record of the run.
    fn finish(mut self) -> Run {
        let ended = self.world.now();
        let has_crashed = self.world.has_exited_node();
        let reason = if has_crashed {
            "a node has exited"
        } else {
            INTERRUPTED
        };
        for (index, _) in self.workers.iter().filter_map(|worker| worker.open) {
            self.history[index].completed = ended;
            self.history[index].outcome = Outcome::Info(reason.into());
        }

        let mistakes = self.world.finish();
        Run {
            history: self.history,
            faults: self.injected_faults,
            began: self.began,
            healed: self.healed,
            ended,
            network: self.world.network_stats(),
            trace: self.world.take_trace(),
            bodies: self.world.take_bodies(),
            mistakes,
            stderr_tails: self.world.take_stderr_tails(),
            step_stderr: Vec::new(),
            interrupted: self.interrupted && !has_crashed,
            assumes_models: false,
            lacks_times: false,
            lacks_server_messages: !self.world.sees_server_messages(),
            known_options: None,
            import: Import::default(),
        }
    }

    /// Runs the world until no operation is open.
    fn drain(&mut self) {
        while !self.deadlines.is_empty() && !self.interrupted {
            self.time_out_due(self.world.now());
            if !self.deadlines.is_empty() {
                self.advance([None, None, None]);
            }
        }
    }

    /// Runs the world until a reply arrives, or until the earliest of `moments`, the next client timeout and the next
    /// progress report. Then handles the reply and reports progress. Does nothing if there is neither a moment nor an
    /// open operation.
    fn advance(&mut self, moments: [Option<Time>; 3]) {
        let timeout = self.deadlines.first().map(|(at, _)| *at);
        let until = moments.into_iter().flatten().chain(timeout).min();
        let Some(until) = until.map(|until| until.min(self.world.now() + WATCH_EVERY)) else {
            return;
        };
        if let Some(arrival) = self.world.run_until(until) {
            self.receive(&arrival);
        }
        self.interrupted |= self.world.has_exited_node();
        self.report_progress();
    }

    /// Calls `watch`, and marks the run as interrupted if it returns `Break`.
    fn report_progress(&mut self) {
        let progress = Progress {
            elapsed: self.world.now().since(self.began),
            phase: self.phase,
            ok: self.ok,
            not_ok: self.not_ok,
            in_flight: self.deadlines.len(),
            active_faults: &self.active_faults,
        };
        self.interrupted |= (self.watch)(progress).is_break();
    }

    /// Invokes the operations that are due. Returns the time of the next one, or `None` if there is none or it waits
    /// for a busy worker.
    fn invoke_due(&mut self, now: Time) -> Option<Time> {
        while let Some((worker, action)) = self.next_due_operation(now) {
            self.invoke_with_taken(worker, action, false);
        }
        match &self.feed {
            Feed::Random { .. } => {
                (self.options.rate > 0.0 && !self.idle_workers.is_empty()).then_some(self.next_due)
            }
            Feed::Script(rest) => rest
                .front()
                .filter(|next| self.workers[next.worker as usize].open.is_none())
                .map(|next| self.began + next.at),
        }
    }

    /// Takes the next random or scripted operation and its worker, if it is due and the worker is idle.
    fn next_due_operation(&mut self, now: Time) -> Option<(u32, Action)> {
        match &mut self.feed {
            Feed::Random {
                generator,
                timing,
                choice,
            } => {
                if self.options.rate <= 0.0 || now < self.next_due || self.idle_workers.is_empty() {
                    return None;
                }

                let worker = self
                    .idle_workers
                    .remove(choice.index(self.idle_workers.len()));
                let mean = Duration::from_secs_f64(1.0 / self.options.rate);
                // The interval starts now, as in Jepsen: operations that a delay held back are not made up for.
                self.next_due = self.world.now() + timing.uniform(mean);
                Some((
                    worker,
                    generator.next_action(&self.workers[worker as usize].view),
                ))
            }
            Feed::Script(rest) => {
                let next = rest.front()?;
                let due = self.began + next.at <= now
                    && self.workers[next.worker as usize].open.is_none();
                if due {
                    self.idle_workers.retain(|idle| *idle != next.worker);
                    rest.pop_front().map(|next| (next.worker, next.action))
                } else {
                    None
                }
            }
        }
    }

    /// The time for which a client waits for a reply.
    ///
    /// A final poll may fetch each message of the run from a store. The simulated cost of those hops is arbitrary, and
    /// must not decide the verdict, so the client also waits two round trips for each message.
    fn timeout(&self, action: &Action, is_final: bool) -> Duration {
        let is_poll = matches!(action, Action::Poll | Action::PollAll(_));
        if !(is_final && is_poll && self.world.is_virtual()) {
            return self.client_timeout;
        }

        let is_send = |op: &&Operation| matches!(op.action, Action::Send { .. });
        let hops = 4 * self.history.iter().filter(is_send).count();
        CLIENT_TIMEOUT + Duration::from_secs_f64(hops as f64 * self.options.hop / 1000.0)
    }

    /// Sends a worker's request, and appends the open operation to the history.
    fn invoke(&mut self, worker: u32, action: Action, is_final: bool) {
        self.idle_workers.retain(|idle| *idle != worker);
        self.invoke_with_taken(worker, action, is_final);
    }

    /// Like [`Self::invoke`], for a worker that was already taken from the idle ones. Searching thousands of them for each
    /// operation would dominate a run.
    fn invoke_with_taken(&mut self, worker: u32, action: Action, is_final: bool) {
        if action.needs_new_client() {
            self.begin_process(worker, false);
        }

        let now = self.world.now();
        let timeout = self.timeout(&action, is_final);
        let state = &mut self.workers[worker as usize];
        let node = state.node;
        let request = rules(self.options.workload).request(&action, &state.view);
        let (request, shape) = request.expect("a plan contains only operations of its workload");

        state.msg_id += 1;
        let deadline = now + timeout;
        state.open = Some((self.history.len(), deadline));
        self.deadlines.insert((deadline, worker));

        self.world
            .request(state.client, node, state.msg_id, &request, shape);
        self.history.push(Operation {
            worker,
            process: state.process,
            node,
            action,
            is_final,
            invoked: now,
            completed: now,
            answer: Answer::Missing,
            outcome: Outcome::Info("still open".into()),
        });
    }

    /// Completes the operation that a reply answers.
    fn receive(&mut self, arrival: &Arrival) {
        // Ignore the reply if its client was closed or has given up on the request.
        let Some(&worker) = self.worker_of_client.get(&arrival.client) else {
            return;
        };
        let state = &self.workers[worker as usize];
        let Some((index, _)) = state.open else {
            return;
        };
        if state.msg_id != arrival.msg_id {
            return;
        }

        let action = &self.history[index].action;
        let (answer, outcome) = match &arrival.reply {
            Ok(reply @ Reply::Error { kind, text })
                if kind.is_definite() && self.world.has_definite_errors() =>
            {
                (
                    Answer::of(reply),
                    Outcome::Fail(format!("{kind:?}: {text}")),
                )
            }
            Ok(reply) => (
                Answer::of(reply),
                rules(self.options.workload).outcome(action, reply),
            ),
            Err(error) => (Answer::Malformed, Outcome::Info(error.to_string())),
        };
        self.history[index].answer = answer;
        self.complete(worker, index, outcome);
    }

    /// Completes the operations whose client timeout has expired.
    fn time_out_due(&mut self, now: Time) {
        while let Some(&(deadline, worker)) = self
            .deadlines
            .first()
            .filter(|(deadline, _)| *deadline <= now)
        {
            self.deadlines.remove(&(deadline, worker));
            if let Some((index, _)) = self.workers[worker as usize].open {
                let action = &self.history[index].action;
                let outcome = rules(self.options.workload).error_outcome(
                    action,
                    false,
                    format!("no answer within {} s", self.client_timeout.as_secs_f64()),
                );
                self.complete(worker, index, outcome);
            }
        }
    }

    /// Records the outcome of the operation `index`, and makes its worker idle. After an indeterminate outcome, the
    /// worker continues as a new process.
    fn complete(&mut self, worker: u32, index: usize, outcome: Outcome) {
        let indeterminate = matches!(outcome, Outcome::Info(_));
        if matches!(outcome, Outcome::Ok(_)) {
            self.ok += 1;
        } else {
            self.not_ok += 1;
        }

        let now = self.world.now();
        let state = &mut self.workers[worker as usize];
        state.view.record(&self.history[index].action, &outcome);
        let operation = &mut self.history[index];
        operation.completed = now;
        operation.outcome = outcome;

        if let Some((_, deadline)) = state.open.take() {
            self.deadlines.remove(&(deadline, worker));
        }
        self.idle_workers.push(worker);
        if indeterminate {
            self.begin_process(worker, rules(self.options.workload).reuses_client());
        }
    }

    /// Lets a worker continue as a new process, with the same client or with a new one.
    fn begin_process(&mut self, worker: u32, keeps_client: bool) {
        let state = &mut self.workers[worker as usize];
        state.process += self.options.workers();
        if !keeps_client {
            let client = state.client;
            self.world.close_client(client);
            self.worker_of_client.remove(&client);
            let client = self.open_client(worker);
            let state = &mut self.workers[worker as usize];
            state.client = client;
            state.msg_id = 0;
        }
    }

    /// Assigns a new client number to a worker, and returns it.
    fn open_client(&mut self, worker: u32) -> u32 {
        let client = self.next_client;
        self.next_client += 1;
        self.worker_of_client.insert(client, worker);
        client
    }

    fn set_staleness(&mut self, node: u16, staleness: Staleness) {
        if let Some(services) = self.world.services() {
            services.set_staleness(Endpoint::Node(node), staleness);
        }
    }

    fn next_fault(&self) -> Option<Time> {
        self.faults.front().map(|timed| self.began + timed.at)
    }

    fn inject_due(&mut self, now: Time) {
        while let Some(timed) = self
            .faults
            .pop_front_if(|timed| self.began + timed.at <= now)
        {
            self.inject(timed.fault);
        }
    }

    /// Injects a fault now and records it. Restarted nodes receive the set-up request again.
    fn inject(&mut self, fault: quipu_sim::Fault) {
        self.world.inject(&fault);
        match &fault {
            quipu_sim::Fault::Kill(nodes) => {
                self.down.extend(nodes);
                self.paused.retain(|node| !nodes.contains(node));
            }
            quipu_sim::Fault::Pause(nodes) => self.paused.extend(nodes),
            quipu_sim::Fault::Resume(nodes) => self.paused.retain(|node| !nodes.contains(node)),
            // A killed node has lost the set-up request.
            quipu_sim::Fault::Restart(nodes) => {
                let restarted = nodes
                    .iter()
                    .copied()
                    .filter(|node| self.down.remove(node))
                    .collect();
                self.send_set_up(&restarted);
            }
            _ => {}
        }

        crate::history::fault_window::update_active(&mut self.active_faults, &fault);
        self.injected_faults.push((self.world.now(), fault));
    }
}
