//! The event queue of a run, and the sites on their machines. It simulates what `quipu serve` does around a [`Site`].

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_site::{
    Effect, ElectionStatus, EngineReply, Input, MonotonicTime, Now, ON_SHARED_LOG, Role, Settings,
    Site, SnapshotStep, Wal as _, WalOffset, WallTime,
};
use quipu_store::{Frame, Replies, Reply};

use super::Tally;
use super::clients::Clients;
use super::consensus::Consensus;
use super::engine::{self, EngineAction, Nats};
use super::links::{Network, Packet};
use super::nemesis::{Fault, Nemesis};
use super::profiles::Profile;
use crate::disk::Directory;

/// The wall clock at the beginning of a run, in milliseconds.
const EPOCH: u64 = 100_000_000;

/// The time between two ticks, in milliseconds.
pub(super) const TICK: u64 = 100;

/// The size of a snapshot's chunks, in bytes.
const CHUNK: usize = 500;

/// The maximum number of times that a site may ask for another poll without any input.
const MAX_POLLS: usize = 100;

/// A data directory whose segments are so large that they rarely cause a sync.
pub(super) type Volume = Directory<4096>;

pub(super) struct Cluster {
    pub(super) profile: Profile,
    pub(super) timing: Timing,
    pub(super) rng: fastrand::Rng,
    /// Milliseconds since the beginning.
    pub(super) now: u64,
    /// The future actions by time, and then in the order of their scheduling.
    queue: BTreeMap<(u64, u64), Action>,
    /// The number of actions that have been scheduled. It orders actions with the same time.
    scheduled: u64,
    pub(super) machines: Vec<Machine>,
    pub(super) network: Network,
    pub(super) nats: Nats,
    pub(super) nemesis: Nemesis,
    pub(super) clients: Clients,
    pub(super) consensus: Consensus,
    /// True if the cluster is bootstrapped with an elected home. Otherwise its operator switches to one.
    pub(super) elects: bool,
    pub(super) tally: Tally,
    /// The first violation.
    violation: Option<String>,
    /// The events so far, if they are recorded.
    pub(super) events: Option<Vec<String>>,
}

/// The values that a run has drawn from the lists of its [`Profile`], which describes them.
#[derive(Debug)]
pub(super) struct Timing {
    pub(super) timeout: u64,
    pub(super) latency: u64,
    pub(super) sync: u64,
    pub(super) snapshot_after: u64,
}

#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct Machine {
    pub(super) name: NodeName,
    pub(super) role: Role,
    pub(super) directory: Volume,
    pub(super) site: Option<Site>,
    /// The number of the process. It grows with each start and each end.
    pub(super) process: u64,
    pub(super) has_power: bool,
    /// The time until which the process is suspended.
    pub(super) paused_until: u64,
    /// The time before which no sync ends.
    pub(super) stalled_until: u64,
    /// The time at which the process started.
    started: u64,
    /// The offset of the wall clock from the world's time, in milliseconds.
    clock_offset: u64,
    /// The position up to which the checks have seen the WAL.
    checked: WalOffset,
    /// The latest position before which the site has asked to drop its WAL.
    trimmed: WalOffset,
    /// The site's incarnation after its latest input.
    incarnation: Option<ReplicaId>,
    /// True while the directory is marked as behind: it may lack changes that other sites have.
    is_behind: bool,
    /// True from a failed sync to the next one that succeeds.
    has_disk_error: bool,
    /// True while the disk fails at random.
    pub(super) is_disk_failing: bool,
}

/// An event in the queue. Machines are identified by their indexes.
pub(super) enum Action {
    /// A task of a machine's process with this number. It is dropped if that process has ended.
    Process(usize, u64, ProcessTask),
    Deliver(Packet),
    Engine(EngineAction),
    Start(usize),
    Inject(Fault, usize),
    NextFault,
    NextCommand,
}

/// A timer or an I/O completion inside a server process.
pub(super) enum ProcessTask {
    Tick,
    /// Completes the background sync.
    EndSync,
    /// Notifies the site of a sync that has already completed.
    Synced,
    SaveChunk,
    /// Signals that the link to this machine is writable.
    SignalWritable(usize),
    Connect(usize),
    /// Delivers the packets that were held back while the process was suspended.
    Resume,
    RepairDisk,
    FreeMemory,
}

impl Cluster {
    pub(super) fn new(profile: Profile, seed: u64, is_traced: bool) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut draw = |values: &[u64]| values[rng.usize(..values.len())];
        let timing = Timing {
            timeout: draw(profile.timeouts),
            latency: draw(profile.latencies),
            sync: draw(profile.syncs),
            snapshot_after: draw(profile.snapshots),
        };

        let skew = draw(profile.skews);
        let machines = profile.roles.iter().enumerate();
        let machines = machines
            .map(|(at, role)| Machine::new(at, *role, rng.u64(..=skew)))
            .collect();

        Self {
            profile,
            events: is_traced.then(|| vec![format!("{}: {timing:?}", profile.name)]),
            timing,
            elects: rng.bool(),
            rng,
            now: 0,
            queue: BTreeMap::new(),
            scheduled: 0,
            machines,
            network: Network::new(profile.roles.len()),
            nats: Nats::default(),
            nemesis: Nemesis::default(),
            clients: Clients::default(),
            consensus: Consensus::default(),
            tally: Tally::new(),
            violation: None,
        }
    }

    /// Lets some milliseconds pass. Fails at the first violation.
    pub(super) fn run(&mut self, millis: u64) -> Result<(), String> {
        self.run_until(millis, &|_| false).map(drop)
    }

    /// Runs for at most `millis`. Returns true right after an action that makes `is_reached` hold, and false at the end
    /// of the time. Fails at the first violation.
    pub(super) fn run_until(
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
            let ((time, _), action) = entry.remove_entry();
            self.now = time;
            self.perform(action);
            if self.violation.is_none() && is_reached(self) {
                return Ok(true);
            }
        }
        self.now = end;
        self.violation.take().map_or(Ok(false), Err)
    }

    pub(super) fn schedule(&mut self, delay: u64, action: Action) {
        self.scheduled += 1;
        self.queue
            .insert((self.now + delay, self.scheduled), action);
    }

    /// Schedules a task of the process that runs on a machine now.
    pub(super) fn schedule_task(&mut self, at: usize, delay: u64, task: ProcessTask) {
        self.schedule(delay, Action::Process(at, self.machines[at].process, task));
    }

    /// Records the result of a check. The run ends at the first violation.
    pub(super) fn record_check(&mut self, result: Result<(), String>) {
        if let Err(violation) = result {
            self.trace(|| format!("VIOLATION: {violation}"));
            self.violation.get_or_insert(violation);
        }
    }

    pub(super) fn trace(&mut self, text: impl FnOnce() -> String) {
        if let Some(events) = &mut self.events {
            events.push(format!("{} {}", self.now, text()));
        }
    }

    /// Counts a notable event.
    pub(super) fn count_event(&mut self, event: &'static str) {
        *self.tally.entry(event).or_default() += 1;
    }

    /// Returns a random element of `values`.
    pub(super) fn draw<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.rng.usize(..values.len())]
    }

    /// Starts the site of a machine and runs its first tick, unless the site is already running.
    pub(super) fn start(&mut self, at: usize) {
        if self.machines[at].site.is_some() {
            return;
        }

        let seed = self.rng.u64(1..);
        let settings = self.settings(at);
        let machine = &mut self.machines[at];
        let opened = machine.directory.open(machine.name.as_str(), seed, None);
        let mut site = Site::open(
            opened.expect("no fault corrupts a directory"),
            settings,
            seed,
        );

        machine.directory.mark_if_torn();
        machine.directory.wal.syncs_always = self.profile.syncs_always;
        machine.is_behind = machine.directory.is_behind();
        if machine.is_behind {
            site.mark_behind();
        }

        machine.process += 1;
        machine.has_power = true;
        machine.started = self.now;
        machine.checked = machine.directory.wal.end();
        machine.trimmed = WalOffset::ZERO;

        let id = site.id();
        let clock_offset = machine.clock_offset;
        machine.site = Some(site);
        self.trace(|| format!("s{at} starts as {id}, with a clock {clock_offset} ms ahead"));
        self.tick(at);
    }

    /// Ends the process of a machine at once.
    pub(super) fn end_process(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        machine.site = None;
        machine.directory.end_process();
        machine.repair_disk();
        machine.has_disk_error = false;
        machine.process += 1;
        machine.paused_until = 0;
        machine.incarnation = None;

        self.close_links(at);
        self.nats.end_session(at);
        self.clients.disconnect(at);
    }

    /// Passes an input to a site, carries out the effects, and [commits](Self::commit).
    pub(super) fn step(&mut self, at: usize, input: Input<'_>) {
        self.drive(at, input);
        self.commit(at);
    }

    /// Appends a site's changes to its WAL, polls it, checks the new frames, and starts the syncs and link writes that
    /// are due.
    pub(super) fn commit(&mut self, at: usize) {
        let now = self.clocks(at);
        let Machine {
            site, directory, ..
        } = &mut self.machines[at];
        site.as_mut()
            .expect("the site runs")
            .commit(&mut directory.wal, now);

        let mut polls = 0..MAX_POLLS;
        while self.site(at).needs_poll() {
            assert!(polls.next().is_some(), "s{at} needs a poll for ever");
            self.drive(at, Input::Poll);
        }

        let has_grown = self.check_new_frames(at);
        let Machine {
            site, directory, ..
        } = &mut self.machines[at];
        let is_sync_due = site
            .as_ref()
            .is_some_and(|site| site.syncs.is_due(&directory.wal));
        if is_sync_due || self.profile.syncs_always {
            self.begin_sync(at);
        }

        while let Some(name) = self.site(at).take_link_to_wake() {
            self.flush_link(at, name);
        }
        if has_grown {
            self.on_progress(at);
        }
    }

    /// Transfers the leadership to another voter, if this site leads. Returns that voter.
    pub(super) fn transfer_leadership(&mut self, at: usize) -> Option<NodeName> {
        let now = self.clocks(at);
        let mut effects = Vec::new();
        let Machine {
            site, directory, ..
        } = &mut self.machines[at];
        let successor = site
            .as_mut()?
            .transfer_leadership(&mut directory.wal, now, &mut effects);
        for effect in effects {
            self.carry_out(at, effect);
        }
        successor
    }

    /// Puts all changes of a site on disk without letting time pass.
    pub(super) fn sync_now(&mut self, at: usize) {
        let now = self.clocks(at);
        let Machine {
            site, directory, ..
        } = &mut self.machines[at];
        site.as_mut()
            .expect("the site runs")
            .commit(&mut directory.wal, now);
        directory.sync();
        self.schedule_task(at, 0, ProcessTask::Synced);
    }

    /// Runs a command on the store of a site. The caller commits its changes.
    pub(super) fn call(&mut self, at: usize, line: &str) -> Reply {
        self.call_in(at, 0, line)
    }

    /// Runs a command in the database with this number.
    pub(super) fn call_in(&mut self, at: usize, database: usize, line: &str) -> Reply {
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let mut replies = Replies::default();
        let site = self.site(at);
        let database = site.database(database).expect("the format has databases");
        site.execute(database, &args, &mut replies);
        replies.take().pop().expect("every command has a reply")
    }

    pub(super) fn site(&mut self, at: usize) -> &mut Site {
        self.machines[at].site.as_mut().expect("the site runs")
    }

    /// Sets the time of a site, as its server does before commands.
    pub(super) fn set_time(&mut self, at: usize) {
        let now = self.clocks(at);
        self.site(at).set_time(now);
    }

    pub(super) fn clocks(&self, at: usize) -> Now {
        let Machine {
            clock_offset,
            started,
            ..
        } = self.machines[at];
        Now {
            wall: WallTime(EPOCH + self.now + clock_offset),
            monotonic: MonotonicTime(self.now - started + 1),
        }
    }

    /// Returns the machine of a site.
    pub(super) fn machine_of(&self, name: NodeName) -> Option<usize> {
        self.machines
            .iter()
            .position(|machine| machine.name == name)
    }

    /// Returns true if the process of a machine runs and is not suspended.
    pub(super) fn is_awake(&self, at: usize) -> bool {
        self.machines[at].site.is_some() && self.machines[at].paused_until <= self.now
    }

    /// Returns true if a site accepts the commands of clients.
    pub(super) fn is_serving(&self, at: usize) -> bool {
        let Machine { site, role, .. } = &self.machines[at];
        let is_open = site
            .as_ref()
            .is_some_and(|site| !site.is_loading() && !site.is_clock_unverified());
        is_open && *role != Role::Witness && self.is_awake(at) && !self.nemesis.is_stopping(at)
    }

    pub(super) fn serving(&self) -> Vec<usize> {
        (0..self.machines.len())
            .filter(|at| self.is_serving(*at))
            .collect()
    }

    /// Returns the running site that leads in the highest term.
    pub(super) fn leader(&self) -> Option<usize> {
        let term = |at: usize| {
            self.machines[at]
                .site
                .as_ref()?
                .leadership()
                .filter(|(_, leads)| *leads)
        };
        (0..self.machines.len())
            .filter_map(|at| Some((term(at)?, at)))
            .max()
            .map(|(_, at)| at)
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::Process(at, process, _) if self.machines[at].process != process => {}
            Action::Process(at, _, task) if !self.is_awake(at) => {
                self.schedule_task(at, self.machines[at].paused_until - self.now, task);
            }
            Action::Process(at, _, ProcessTask::Tick) => self.tick(at),
            Action::Process(at, _, ProcessTask::EndSync) => {
                self.machines[at].has_disk_error = !self.machines[at].directory.end_sync();
                if self.machines[at].has_disk_error {
                    self.count_event("failed syncs");
                }
                self.on_synced(at);
            }
            Action::Process(at, _, ProcessTask::RepairDisk) => self.machines[at].repair_disk(),
            Action::Process(at, _, ProcessTask::FreeMemory) => self.step(at, Input::Full(false)),
            Action::Process(at, _, ProcessTask::Synced) => self.on_synced(at),
            Action::Process(at, _, ProcessTask::SaveChunk) => self.save_chunk(at),
            Action::Process(at, _, ProcessTask::SignalWritable(to)) => self.signal_writable(at, to),
            Action::Process(at, _, ProcessTask::Connect(to)) => self.connect(at, to),
            Action::Process(_, _, ProcessTask::Resume) => self.release_packets(),
            Action::Deliver(packet) => self.deliver(packet),
            Action::Engine(action) => engine::perform(self, action),
            Action::Start(at) => self.start(at),
            Action::Inject(fault, at) => self.inject_if_active(fault, at),
            Action::NextFault => self.next_fault(),
            Action::NextCommand => self.next_command(),
        }
    }

    fn settings(&self, at: usize) -> Settings {
        let Profile {
            uses_shared_log,
            roles,
            ..
        } = self.profile;
        let others = (0..roles.len()).filter(|other| *other != at && !uses_shared_log);
        let bootstraps = at == 0 && self.machines[at].process == 0 && !uses_shared_log;
        Settings {
            peers: others.map(|other| other.to_string()).collect(),
            cluster: bootstraps.then_some(NonZeroU64::MIN),
            snapshot_after: self.timing.snapshot_after,
            chunk: CHUNK,
            elects: self.elects,
            role: roles[at],
            failover_after: self.timing.timeout,
            ..Settings::new(if uses_shared_log {
                format!("{ON_SHARED_LOG}{at}")
            } else {
                at.to_string()
            })
        }
    }

    fn tick(&mut self, at: usize) {
        self.schedule_task(at, TICK, ProcessTask::Tick);
        self.end_silent_links(at);
        self.set_time(at);
        let Machine {
            directory,
            has_disk_error,
            ..
        } = &mut self.machines[at];
        *has_disk_error &= directory.wal.synced() < directory.wal.end();
        let is_unwritable = *has_disk_error;
        self.site(at).set_unwritable(is_unwritable);
        self.step(at, Input::Tick);

        // The server syncs about once a second in any case.
        if self.rng.u8(..10) == 0 || is_unwritable {
            self.begin_sync(at);
        }

        if self.machines[at].is_behind
            && !self.machines[at].is_disk_failing
            && !self.site(at).is_behind()
        {
            self.machines[at].is_behind = false;
            self.machines[at].directory.mark_caught_up();
        }
        self.continue_stop(at);
    }

    /// Passes an input to a site, carries out the effects, and checks the election. Unlike [`step`](Self::step), it
    /// does not commit.
    fn drive(&mut self, at: usize, input: Input<'_>) {
        let now = self.clocks(at);
        let mut effects = Vec::new();
        let Machine {
            site, directory, ..
        } = &mut self.machines[at];
        site.as_mut()
            .expect("the site runs")
            .step(input, &mut directory.wal, now, &mut effects);
        for effect in effects {
            self.carry_out(at, effect);
        }

        self.check_leadership(at);
        let id = self.site(at).id();
        let previous = self.machines[at].incarnation.replace(id);
        if previous.is_some_and(|previous| previous != id) {
            self.trace(|| format!("s{at} has received a snapshot, and continues as {id}"));
            self.count_event("received snapshots");
        }
    }

    fn carry_out(&mut self, at: usize, effect: Effect) {
        match effect {
            Effect::Send(name, message) => self.send(at, name, message.into_vec()),
            Effect::Unlink(name, reason) => {
                self.trace(|| format!("s{at} ends its link to {name}: {}", reason.text));
                if let Some(other) = self.machine_of(name) {
                    self.unlink(at, other);
                }
            }
            Effect::Dial(address) => {
                let other = address
                    .trim_start_matches(ON_SHARED_LOG)
                    .parse()
                    .expect("an index");
                self.schedule_task(at, 3 * self.timing.latency, ProcessTask::Connect(other));
            }
            Effect::Answer(number, outcome) => self.answer(at, number, &outcome),
            Effect::Publish { payload, .. } => self.check_published(at, &payload),
            Effect::Snapshot(step) => {
                let has_open = |status: ElectionStatus| status.open.0 > 0;
                if matches!(step, SnapshotStep::Begin)
                    && self.site(at).election().is_some_and(has_open)
                {
                    self.count_event("snapshots with open entries");
                }
                if let Some((position, size)) = self.machines[at].directory.save(step) {
                    self.drive(at, Input::SnapshotSaved(WalOffset(position), size));
                    // The end of a snapshot has synced the WAL.
                    self.schedule_task(at, 0, ProcessTask::Synced);
                } else {
                    let delay = self.rng.u64(..=self.timing.sync);
                    self.schedule_task(at, delay, ProcessTask::SaveChunk);
                }
            }
            Effect::DropWalBefore(position) => {
                let machine = &mut self.machines[at];
                if std::mem::replace(&mut machine.trimmed, position) != position {
                    machine
                        .directory
                        .drop_wal_before(position.min(machine.checked).0);
                }
            }
            Effect::SharedLog(request) => engine::ask(self, at, request),
            Effect::Confirmed | Effect::LinkState(..) | Effect::Subscribers(..) => {}
        }
    }

    /// Passes the new frames of a WAL to the checks. Returns true if there are any.
    fn check_new_frames(&mut self, at: usize) -> bool {
        let begin = self.machines[at].checked;
        loop {
            let Machine {
                directory, checked, ..
            } = &mut self.machines[at];
            let Some(entry) = directory.wal.read(*checked) else {
                return *checked != begin;
            };
            *checked = entry.next;

            self.clients.jobs.record_results(entry.frame);
            let result = self.consensus.record_applied(entry.frame);
            let Frame {
                incarnation: id,
                first,
                last,
                ..
            } = *entry.frame;
            if result == Ok(true) {
                self.trace(|| format!("s{at} commits {first}..={last} of {id}"));
            }
            self.record_check(result.map(drop));
        }
    }

    fn check_leadership(&mut self, at: usize) {
        let Machine { site, process, .. } = &self.machines[at];
        let site = site.as_ref().expect("the site runs");
        match self.consensus.record_state(site, *process) {
            Ok(None) => {}
            Ok(Some(term)) => {
                self.trace(|| format!("s{at} leads in term {term}"));
                self.count_event("elections");
                self.maybe_inject_after_vote(at, true);
            }
            Err(violation) => self.record_check(Err(violation)),
        }
    }

    /// Wakes the links and the shared log of a site that has new frames.
    fn on_progress(&mut self, at: usize) {
        self.wake_links(at);
        if self.profile.uses_shared_log {
            self.drive(at, Input::SharedLog(EngineReply::Writable));
        }
    }

    fn begin_sync(&mut self, at: usize) {
        if self.machines[at].directory.begin_sync() {
            let stall = self.machines[at].stalled_until.saturating_sub(self.now);
            let delay = self.rng.u64(1..=self.timing.sync).max(stall);
            self.schedule_task(at, delay, ProcessTask::EndSync);
        }
    }

    /// Lets a site act on the end of a sync.
    fn on_synced(&mut self, at: usize) {
        let Machine {
            site, directory, ..
        } = &mut self.machines[at];
        let site = site.as_mut().expect("the site runs");
        let was_awaited = site.syncs.record_progress(&directory.wal);
        if site.take_withheld() || was_awaited || site.has_unconfirmed() {
            self.on_progress(at);
        }
        self.step(at, Input::Poll);
    }

    fn save_chunk(&mut self, at: usize) {
        if self.site(at).is_snapshotting() {
            self.step(at, Input::SnapshotWritable(CHUNK));
        }
    }
}

impl Machine {
    fn repair_disk(&mut self) {
        self.directory.set_failing(0);
        self.is_disk_failing = false;
    }

    fn new(at: usize, role: Role, clock_offset: u64) -> Self {
        Self {
            name: NodeName::new(&format!("s{at}")),
            role,
            directory: Volume::default(),
            site: None,
            process: 0,
            has_power: true,
            paused_until: 0,
            stalled_until: 0,
            started: 0,
            clock_offset,
            checked: WalOffset(0),
            trimmed: WalOffset(0),
            incarnation: None,
            is_behind: false,
            has_disk_error: false,
            is_disk_failing: false,
        }
    }
}
