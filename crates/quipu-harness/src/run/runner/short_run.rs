//! Plays a [`ShortRun`]: a few updates, a placed fault, and reads until the nodes converge.
//!
//! Each node has two workers. Worker `n` belongs to node `n`, and so does the spare worker `node_count + n`.

use std::time::Duration;

use quipu_node::Time;
use quipu_sim::{Fault, PlacedFault, PlacedKind, Recipient};

use super::Runner;
use crate::history::{Action, Challenge, NemesisKind, Outcome, Phase, ShortRun, Workload};
use crate::workload::check;
use crate::workload::short_run::{self, ADD_AFTER_RESTART, Writer};

/// The pause after a round of updates, in which usual gossip spreads them. It is also the first interval between
/// repeated requests, which then doubles.
const PAUSE: Duration = Duration::from_millis(250);

/// The interval at which the runner looks whether a kill has struck.
const KILL_POLL: Duration = Duration::from_millis(2);

/// The time for which a run continues after a loss, because a retransmission may apply an update twice.
const RETRANSMISSION: Duration = Duration::from_millis(2500);

impl Runner<'_> {
    /// Plays a short run, including its final reads.
    pub(super) fn run_short(&mut self, plan: ShortRun) {
        if self.options.nemesis.contains(&NemesisKind::NoStore) {
            let nodes = (0..self.options.node_count).collect();
            self.inject(Fault::StorePartition(nodes));
        }
        if let Some(fault) = plan.fault {
            self.world.place(fault);
        }

        let mut player = Player {
            runner: self,
            plan,
            pending: plan.fault,
        };
        player.update();
        if !plan.is_minimal {
            player.conflict();
        }
        if player.settle() && player.follow_up() {
            player.settle();
        }
    }
}

/// A short run in progress.
struct Player<'r, 'a> {
    runner: &'r mut Runner<'a>,
    plan: ShortRun,
    /// The fault, until its effect is over.
    pending: Option<PlacedFault>,
}

impl Player<'_, '_> {
    /// Sends the rounds of updates. Between two rounds, reads the nodes that receive them.
    fn update(&mut self) {
        let options = self.runner.options;
        let node_count = u32::from(options.node_count);
        let limit = if self.plan.is_minimal { 1 } else { usize::MAX };

        let rounds = short_run::rounds(options.workload).into_iter().take(limit);
        for (index, round) in rounds.enumerate() {
            self.runner.phase = Phase::Load;
            if index > 0 {
                self.read([0, node_count - 1]);
            }

            let mut updates = round.into_iter();
            for (writer, action) in updates.by_ref().take(limit) {
                self.send(writer, action);
            }
            if let (Some(delay), Some((_, action))) = (self.plan.second_client, updates.next()) {
                self.interleave(delay, action);
            }
            self.wait(Duration::ZERO);
            self.runner.healed = self.now();

            // The counters of challenge 4 and IDs need no gossip, and their many runs may be in real time.
            if options.challenge != Some(Challenge::Counter)
                && options.workload != Workload::UniqueIds
            {
                self.wait(PAUSE);
            }
        }
    }

    /// Lets the spare worker of the first node send an update after a delay, even if other operations are still open.
    fn interleave(&mut self, delay: Duration, action: Action) {
        let at = self.now() + delay;
        while self.now() < at && !self.runner.interrupted {
            self.runner.time_out_due(self.now());
            self.runner.advance([Some(at), None, None]);
        }

        self.send(Writer::Overlapping, action);
    }

    /// Sends the rounds of conflicting updates, without a pause.
    fn conflict(&mut self) {
        for round in short_run::conflicts(self.runner.options.workload) {
            for (writer, action) in round {
                self.send(writer, action);
            }
            self.wait(Duration::ZERO);
            self.runner.healed = self.now();
        }
    }

    /// Sends an update, unless its worker is busy.
    fn send(&mut self, writer: Writer, action: Action) {
        let node_count = u32::from(self.runner.options.node_count);
        let worker = match writer {
            Writer::First => 0,
            Writer::Overlapping => node_count,
            Writer::Last => node_count - 1,
        };
        if self.is_ready(worker) {
            self.runner.invoke(worker, action, false);
        }
    }

    /// Reads all nodes until they have converged, or until the quiet time has passed since the last update and the
    /// fault. The last reads become the final ones. Returns true if the nodes have converged.
    fn settle(&mut self) -> bool {
        let options = self.runner.options;
        let began = self.now();
        self.runner.phase = Phase::Quiet;
        if !self.plan.ends_early {
            self.wait(options.quiet_span());
        }

        let readers = u32::from(options.node_count) + u32::from(self.plan.second_client.is_some());
        let mut interval = PAUSE;
        loop {
            let read_at = self.now();
            let reads = self.read(0..readers);
            let Runner {
                history,
                injected_faults,
                world,
                interrupted,
                ..
            } = &mut *self.runner;
            for (index, op) in history.iter_mut().enumerate() {
                op.is_final = reads.contains(&index) && !*interrupted;
            }

            let is_answered = reads.iter().all(|index| history[*index].is_ok());
            if is_answered && short_run::has_converged(&check(options, history, injected_faults)) {
                return true;
            }

            let deadline = began.max(world.struck_at().unwrap_or(began)) + options.quiet_span();
            if read_at >= deadline || *interrupted {
                return false;
            }
            self.wait(interval.min(deadline.since(self.now())));
            interval *= 2;
        }
    }

    /// Provokes the consequences that a fault can have after the nodes have converged. Returns false if there are none.
    fn follow_up(&mut self) -> bool {
        if let Some(at) = self.effect_ends() {
            self.wait(at.since(self.now()));
        }

        let (Some(fault), Some(_)) = (self.plan.fault, self.runner.world.struck_at()) else {
            return false;
        };
        if fault.kind.is_kill() && self.runner.options.workload == Workload::GCounter {
            self.add_after_restart(fault.from.into());
        }
        true
    }

    /// Adds until an add is acknowledged or the quiet time is over. The killed node may have left a lock behind.
    fn add_after_restart(&mut self, worker: u32) {
        let deadline = self.now() + self.runner.options.quiet_span();
        let mut interval = PAUSE;
        while self.is_ready(worker) {
            let index = self.runner.history.len();
            self.runner.invoke(worker, ADD_AFTER_RESTART, false);
            self.wait(Duration::ZERO);
            self.runner.healed = self.now();

            let add = &self.runner.history[index];
            if add.is_ok() || add.invoked >= deadline {
                break;
            }
            self.wait(interval);
            interval *= 2;
        }
    }

    /// Lets the workers read concurrently, and waits for the outcomes. Returns the reads' indices in the history.
    fn read(&mut self, workers: impl IntoIterator<Item = u32>) -> Vec<usize> {
        let reads = workers
            .into_iter()
            .filter_map(|worker| self.start_read(worker))
            .collect();
        self.wait(Duration::ZERO);
        reads
    }

    /// Sends a read unless the worker is busy, and returns its index in the history.
    fn start_read(&mut self, worker: u32) -> Option<usize> {
        if !self.is_ready(worker) {
            return None;
        }

        let index = self.runner.history.len();
        let read = short_run::read(self.runner.options.workload, index);
        self.runner.invoke(worker, read, false);
        Some(index)
    }

    /// Runs the world for `span`, and then until no operation is open and no node is about to be killed.
    fn wait(&mut self, span: Duration) {
        let until = self.now() + span;
        while !self.runner.interrupted {
            if self.effect_ends().is_some_and(|at| at <= self.now()) {
                self.complete_fault();
            }
            let now = self.now();
            self.runner.time_out_due(now);

            let awaits_kill = self.pending.is_some_and(|fault| fault.kind.is_kill());
            let is_dying = awaits_kill && self.effect_ends().is_some();
            if now >= until && self.runner.deadlines.is_empty() && !is_dying {
                break;
            }

            let end = (now < until).then_some(until);
            let poll = awaits_kill.then(|| now + KILL_POLL);
            self.runner.advance([end, poll, self.effect_ends()]);
        }
    }

    /// The time at which the message of the pending fault, or its retransmission, has arrived. `None` until it is sent.
    fn effect_ends(&self) -> Option<Time> {
        let fault = self.pending?;
        let options = self.runner.options;
        let transit = match fault.kind {
            PlacedKind::Duplicate | PlacedKind::Delay => fault.to.delay(),
            // A value that arrives twice does not change a set.
            PlacedKind::Drop if options.workload != Workload::Broadcast => RETRANSMISSION,
            _ if fault.to == Recipient::Client => Duration::ZERO,
            _ => Duration::from_millis(options.latency),
        };

        let processing = Duration::from_secs_f64(2.0 * options.hop / 1000.0);
        Some(self.runner.world.struck_at()? + transit + processing)
    }

    /// Carries out a kill, or reads the recipient of a late message before the next message can repair its state.
    fn complete_fault(&mut self) {
        let Some(fault) = self.pending.take() else {
            return;
        };
        let node_count = self.runner.options.node_count;

        if fault.kind.is_kill() {
            self.crash((0..node_count).filter(|node| fault.kills(*node)).collect());
        } else if let Recipient::Node(node) = fault.to
            && fault.kind != PlacedKind::Drop
        {
            self.start_read(u32::from(node_count) + u32::from(node));
        }
    }

    /// Kills and restarts nodes. Their clients give up at once instead of waiting for their timeout.
    fn crash(&mut self, nodes: Vec<u16>) {
        let runner = &mut *self.runner;
        // In real time, the last reply may still be queued.
        while let Some(arrival) = runner.world.run_until(runner.world.now()) {
            runner.receive(&arrival);
        }
        runner.inject(Fault::Kill(nodes.clone()));

        for worker in 0..runner.options.workers() {
            let state = &runner.workers[worker as usize];
            if let Some((index, _)) = state.open
                && nodes.contains(&state.node)
            {
                runner.complete(worker, index, Outcome::Info("its node was killed".into()));
            }
        }
        runner.restart_empty(nodes);
    }

    /// True if the worker can start an operation.
    fn is_ready(&self, worker: u32) -> bool {
        let state = self.runner.workers.get(worker as usize);
        !self.runner.interrupted && state.is_some_and(|state| state.open.is_none())
    }

    fn now(&self) -> Time {
        self.runner.world.now()
    }
}
