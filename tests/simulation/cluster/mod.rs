//! The machines of a run, and the queue of their future events. Time jumps from one event to the next.
//!
//! - `process.rs`: a server process, which is the runtime of a host. `machine.rs`: what outlives it.
//! - `storage.rs`: its WAL and snapshots. `disk.rs`: the files beneath them. `memory.rs`: its memory limit.
//! - `network.rs`: the connections between sites.
//! - `shared_log.rs`: a model of NATS. `engine.rs`: the connections to it.
//! - `ranges/`: several clusters as the ranges of a sharded one.
//! - `consensus.rs`: the invariants of elections, which are checked after each step.
//! - `availability.rs`: the invariant that a site with data serves.

mod availability;
mod consensus;
pub(crate) mod disk;
mod engine;
mod machine;
pub(crate) mod memory;
mod network;
mod process;
mod ranges;
mod shared_log;
mod storage;

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_site::{Durability, MonotonicTime, Now, Role, Site, WallTime};

use crate::faults::sabotage::Sabotage;
use crate::faults::{Fault, Nemesis};
use crate::profile::Profile;
use crate::workloads::Workload;
use crate::workloads::counts::Counts;
use crate::workloads::failover::Clients;
use crate::workloads::homes::HomeClients;
use crate::workloads::pipelines::Pipelines;
use crate::workloads::random::History;
use crate::workloads::retries::Retries;
use crate::workloads::stock::Escrow;
use crate::workloads::strong::Logs;
use consensus::Consensus;
use engine::{EngineEvent, Nats};
pub(crate) use machine::Machine;
use network::{Network, Packet};
pub(crate) use process::{SimulatedHost, Task};

/// The true time at the beginning of a run. It exceeds every error of a clock, so no clock is negative.
const EPOCH: u64 = 100_000_000;

/// The counts of notable events, which show that the runs reach the situations that they are meant to test.
pub(crate) type Tally = BTreeMap<&'static str, u64>;

/// Something that a fault or a client does later.
type Continuation = Box<dyn FnOnce(&mut Cluster)>;

/// The whole state of one run.
pub(crate) struct Cluster {
    pub(crate) profile: Profile,
    pub(crate) timing: Timing,
    /// An assumption of the host that this run violates on purpose.
    pub(crate) sabotage: Option<Sabotage>,
    pub(crate) rng: fastrand::Rng,

    /// The time since the beginning.
    pub(crate) now: u64,
    /// The time by which all clocks have jumped ahead together, as if the whole world had been suspended.
    pub(crate) skipped: u64,
    /// The future events by time, and then in the order of their scheduling.
    queue: BTreeMap<(u64, u64), Event>,
    /// The number of events that have been scheduled. It orders events with the same time.
    scheduled: u64,

    pub(crate) machines: Vec<Machine>,
    pub(crate) network: Network,
    pub(crate) nats: Nats,
    sharding: ranges::Sharding,
    pub(crate) nemesis: Nemesis,
    /// The newest format of the release that new machines get.
    pub(crate) format: u8,
    /// True if the cluster is bootstrapped with an elected home. Otherwise its operator may switch to one.
    pub(crate) begins_elected: bool,

    /// True while clients act.
    pub(crate) is_working: bool,
    /// True while the next action of a client is in the queue.
    pub(crate) is_work_scheduled: bool,
    pub(crate) clients: Clients,
    pub(crate) history: History,
    pub(crate) counts: Counts,
    pub(crate) retries: Retries,
    pub(crate) home_clients: HomeClients,
    pub(crate) escrow: Escrow,
    pub(crate) logs: Logs,
    pub(crate) pipelines: Pipelines,

    consensus: Consensus,
    pub(crate) tally: Tally,
    /// The first violation.
    violation: Option<String>,
    /// The events so far, if they are recorded.
    pub(crate) events: Option<Vec<String>>,
}

/// The values that a run has drawn from the lists of its [`Profile`], which describes them.
#[derive(Debug)]
pub(crate) struct Timing {
    pub(crate) durability: Durability,
    pub(crate) timeout: u64,
    pub(crate) latency: u64,
    pub(crate) sync: u64,
    pub(crate) snapshot_after: u64,
    /// The command that removes a key with counters: `DEL` with odd seeds, and `UNLINK` with even ones.
    pub(crate) removal: &'static str,
}

/// An event in the queue. Machines are identified by their indexes.
pub(crate) enum Event {
    /// A task of a machine's process with this number. It is dropped if that process has ended.
    Process(usize, u64, Task),
    Deliver(Packet),
    Engine(EngineEvent),
    Start(usize),
    Inject(Fault, usize),
    NextFault,
    NextCommand,
    Continue(Continuation),
}

impl Cluster {
    pub(crate) fn new(profile: &Profile, seed: u64, is_traced: bool) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed);
        let durability = profile.durabilities[rng.usize(..profile.durabilities.len())];
        let mut draw = |values: &[u64]| values[rng.usize(..values.len())];
        let timing = Timing {
            durability,
            timeout: draw(profile.timeouts),
            latency: draw(profile.latencies),
            sync: draw(profile.syncs),
            snapshot_after: draw(profile.snapshots),
            removal: if seed.is_multiple_of(2) {
                "UNLINK"
            } else {
                "DEL"
            },
        };
        let skew = draw(profile.skews).cast_signed();

        let mut cluster = Self {
            profile: *profile,
            events: is_traced.then(|| vec![format!("{}: {timing:?}", profile.name)]),
            timing,
            sabotage: None,
            begins_elected: profile.elects
                && (matches!(profile.workload, Workload::Counts | Workload::StrongStocks)
                    || !profile.modes.is_empty()
                    || rng.bool()),
            rng,
            now: 0,
            skipped: 0,
            queue: BTreeMap::new(),
            scheduled: 0,
            machines: Vec::new(),
            network: Network::default(),
            nats: Nats::default(),
            sharding: ranges::Sharding::default(),
            nemesis: Nemesis::default(),
            format: profile.format,
            is_working: false,
            is_work_scheduled: false,
            clients: Clients::default(),
            history: History::default(),
            counts: Counts::default(),
            retries: Retries::default(),
            home_clients: HomeClients::default(),
            escrow: Escrow::default(),
            logs: Logs::default(),
            pipelines: Pipelines::default(),
            consensus: Consensus::default(),
            tally: Tally::new(),
            violation: None,
        };

        for role in profile.roles {
            let at = cluster.add_machine(*role);
            cluster.machines[at].clock_offset = cluster.rng.i64(0..=skew) - skew / 2;
        }
        if profile.has_read_replica {
            let at = cluster.add_machine(Role::Voter);
            cluster.machines[at].is_read_only = true;
        }
        cluster
    }

    /// Adds a machine with an empty disk, on which no site runs yet. Returns its index.
    pub(crate) fn add_machine(&mut self, role: Role) -> usize {
        let at = self.machines.len();
        let mut machine = Machine::new(at, role, self.format, disk::Disk::of(&self.profile));
        machine.is_on_shared_log = self.profile.uses_shared_log;

        self.machines.push(machine);
        self.network.add_machine();
        at
    }

    /// Lets some time pass. Fails at the first violation.
    pub(crate) fn run(&mut self, millis: u64) -> Result<(), String> {
        self.run_until(millis, &|_| false).map(drop)
    }

    /// Runs for at most `millis`. Returns true right after an event that makes `is_reached` hold, and false at the end
    /// of the time. Fails at the first violation.
    pub(crate) fn run_until(
        &mut self,
        millis: u64,
        is_reached: &dyn Fn(&Self) -> bool,
    ) -> Result<bool, String> {
        let end = self.now + millis;
        while self.violation.is_none()
            && let Some(entry) = self
                .queue
                .first_entry()
                .filter(|entry| entry.key().0 <= end)
        {
            let ((time, _), event) = entry.remove_entry();
            self.now = time;
            self.handle(event);
            if self.violation.is_none() && is_reached(self) {
                return Ok(true);
            }
        }
        self.now = end;
        self.take_violation().map(|()| false)
    }

    pub(crate) fn schedule(&mut self, delay: u64, event: Event) {
        self.scheduled += 1;
        self.queue.insert((self.now + delay, self.scheduled), event);
    }

    /// Calls a function after a delay.
    pub(crate) fn later(&mut self, delay: u64, action: impl FnOnce(&mut Self) + 'static) {
        self.schedule(delay, Event::Continue(Box::new(action)));
    }

    /// Records a violation. The run ends at the first one.
    pub(crate) fn fail(&mut self, violation: String) {
        self.trace(|| format!("VIOLATION: {violation}"));
        self.violation.get_or_insert(violation);
    }

    /// Records the result of a check.
    pub(crate) fn record_check(&mut self, result: Result<(), String>) {
        if let Err(violation) = result {
            self.fail(violation);
        }
    }

    /// Fails if a violation has been recorded.
    pub(crate) fn take_violation(&mut self) -> Result<(), String> {
        self.violation.take().map_or(Ok(()), Err)
    }

    pub(crate) fn trace(&mut self, text: impl FnOnce() -> String) {
        if let Some(events) = &mut self.events {
            events.push(format!("{} {}", self.now, text()));
        }
    }

    /// Counts a notable event.
    pub(crate) fn count_event(&mut self, event: &'static str) {
        *self.tally.entry(event).or_default() += 1;
    }

    /// Returns a random element of `values`.
    pub(crate) fn draw<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.rng.usize(..values.len())]
    }

    pub(crate) fn host(&mut self, at: usize) -> &mut SimulatedHost {
        self.machines[at].host.as_mut().expect("the site runs")
    }

    pub(crate) fn site(&mut self, at: usize) -> &mut Site {
        self.host(at).site_mut()
    }

    /// Returns the time that a correct wall clock shows.
    pub(crate) const fn true_time(&self) -> u64 {
        EPOCH + self.now + self.skipped
    }

    /// Returns the readings of a machine's clocks.
    pub(crate) fn clocks(&self, at: usize) -> Now {
        let machine = &self.machines[at];
        Now {
            wall: WallTime(self.true_time().saturating_add_signed(machine.clock_offset)),
            monotonic: MonotonicTime(self.true_time() - machine.started + 1),
        }
    }

    /// Returns the machine of a site.
    pub(crate) fn machine_of(&self, name: NodeName) -> Option<usize> {
        self.machines
            .iter()
            .position(|machine| machine.name == name)
    }

    /// Returns true if the process of a machine runs and is not suspended.
    pub(crate) fn is_awake(&self, at: usize) -> bool {
        self.machines[at].host.is_some() && self.machines[at].paused_until <= self.now
    }

    /// Returns true if a site accepts reads.
    pub(crate) fn is_readable(&self, at: usize) -> bool {
        let is_open = |site: &Site| !site.is_loading() && !site.is_clock_unverified();
        self.machines[at].site().is_some_and(is_open)
            && self.is_awake(at)
            && !self.nemesis.is_stopping(at)
    }

    /// Returns true if a site accepts writes.
    pub(crate) fn is_writable(&self, at: usize) -> bool {
        let host = self.machines[at].host.as_ref();
        self.is_readable(at) && host.is_some_and(|host| !host.refuses_writes())
    }

    /// Returns true if a site accepts all the commands that it is meant for.
    pub(crate) fn is_serving(&self, at: usize) -> bool {
        if self.machines[at].is_read_only {
            self.is_readable(at)
        } else {
            self.is_writable(at)
        }
    }

    /// Returns the machines whose process runs.
    pub(crate) fn running(&self) -> Vec<usize> {
        self.machines_where(|at| self.machines[at].host.is_some())
    }

    /// Returns the sites that have loaded the cluster's data.
    pub(crate) fn loaded_sites(&self) -> Vec<usize> {
        let has_loaded = |site: &Site| !site.is_loading();
        self.machines_where(|at| self.machines[at].site().is_some_and(has_loaded))
    }

    pub(crate) fn serving(&self) -> Vec<usize> {
        self.machines_where(|at| self.is_serving(at))
    }

    pub(crate) fn machines_where(&self, test: impl Fn(usize) -> bool) -> Vec<usize> {
        (0..self.machines.len()).filter(|at| test(*at)).collect()
    }

    /// Returns the running site that leads in the highest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        let term = |at: usize| {
            let leadership = self.machines[at].site()?.leadership();
            leadership.filter(|(_, leads)| *leads)
        };
        (0..self.machines.len())
            .filter_map(|at| Some((term(at)?, at)))
            .max()
            .map(|(_, at)| at)
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Process(at, process, _) if self.machines[at].process != process => {}
            Event::Process(at, _, task) if !self.is_awake(at) => {
                self.schedule_task(at, self.machines[at].paused_until - self.now, task);
            }
            Event::Process(at, _, task) => self.run_task(at, task),
            Event::Deliver(packet) => self.deliver(packet),
            Event::Engine(event) => self.handle_engine_event(event),
            Event::Start(at) => self.start(at),
            Event::Inject(fault, at) => self.inject_if_active(fault, at),
            Event::NextFault => self.next_fault(),
            Event::NextCommand => self.next_command(),
            Event::Continue(action) => action(self),
        }
    }
}
