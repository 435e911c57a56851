//! A server process: the simulator's runtime of the host. `shard/runtime.rs` of `quipu-server` is its counterpart.

use std::num::NonZeroU64;

use quipu_crdt::ReplicaId;
use quipu_site::data_dir::mark_fetching;
use quipu_site::{
    Action, Dependency, Disk as _, Durability, Effect, EngineReply, Evictor, Host, HostContext,
    Input, MERGING, ON_SHARED_LOG, Opened, RESTORED, Role, Settings, Site, SnapshotStep, Wal as _,
};
use quipu_store::{CommandSpec, Frame, Replies, Reply};

use super::availability::Availability;
use super::network::MIN_INTERVAL;
use super::storage::Storage;
use super::{Cluster, Continuation, Event};
use crate::faults::sabotage::Sabotage;
use crate::workloads::random::Cause;

/// The longest time for which a commit waits for further commands.
const COMMIT_DELAY: u64 = 3;

/// The time after which a failed write is tried again.
const RETRY_DELAY: u64 = 200;

/// Bytes of recent frames kept for replay after a flush. Older frames are read from the WAL.
const RECENT_FRAME_BYTES: usize = 1000;

/// The retention of idempotency ids in profiles that forget them.
const ID_RETENTION: u64 = 100;

/// The server's host. In place of a client's connection, it holds what the client does with its reply.
pub(crate) type SimulatedHost = Host<Storage, Continuation>;

/// A timer or an I/O completion inside a process.
#[derive(Clone, Copy)]
pub(crate) enum Task {
    Tick,
    Commit,
    SaveChunk,
    /// Lets the disk write, and begin a sync.
    Write,
    EndSync,
    /// Lets the site append its new frames to the shared log.
    Append,
    /// Lets the site write to its link to this machine.
    FillLink(usize),
    Connect(usize),
    /// Delivers the packets that were held back while the process was suspended.
    Resume,
    RepairDisk,
    FreeMemory,
}

/// The start and the end of a process.
impl Cluster {
    /// Starts the site of a machine and runs its first tick, unless the site is already running.
    pub(crate) fn start(&mut self, at: usize) {
        if self.machines[at].host.is_some() || self.machines[at].is_released {
            return;
        }

        let seed = self.rng.u64(1..);
        let (mut opened, storage) = self.open_directory(at, seed);
        // The WAL is not kept for a forgotten site, so a flush may need all recent frames. They are part of
        // each snapshot, which must fit on a small disk.
        if !self.profile.elects && !self.profile.forgets_sites() || self.profile.disk.is_some() {
            opened.store.recent.set_max_bytes(RECENT_FRAME_BYTES);
        }
        if self.profile.forgets_ids {
            opened.store.set_id_retention(ID_RETENTION);
        }

        self.machines[at].started = self.true_time();
        opened.store.set_time(self.clocks(at).wall.0);
        if !opened.has_cluster()
            && self.machines[at].is_on_shared_log
            && self.machines[at].role != Role::Witness
        {
            mark_fetching(&self.machines[at].disk, true).expect("the disk works at a start");
        }
        let mut site = Site::open(opened, self.settings(at), seed);
        if storage.is_behind() {
            site.mark_behind();
        }
        if storage.is_restored() {
            site.mark_restored();
        }

        let id = site.id();
        let machine = &mut self.machines[at];
        machine.process += 1;
        machine.has_power = true;
        machine.incarnation = Some(id);
        machine.checked = storage.end();
        machine.availability = Availability::default();
        machine.host = Some(Host::new(site, storage));

        let offset = machine.clock_offset;
        self.trace(|| format!("s{at} starts as {id}, with a clock {offset} ms ahead"));
        self.tick(at);

        if !self.site(at).is_loading() {
            let result = self.check_content(at);
            self.record_check(result);
        }
    }

    /// Ends a process at once. Its held replies are never sent, and the files lack what it has not written.
    pub(crate) fn end_process(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        machine.host = None;
        machine.evictor = Evictor::default();
        machine.disk.close_files();
        machine.repair_disk();
        machine.process += 1;
        machine.paused_until = 0;
        machine.will_commit = false;
        machine.will_write = false;
        machine.will_append = false;

        self.close_links(at);
        self.nats.end_session(at);
        self.disconnect_clients(at);
    }

    /// Recovers a machine's directory. A corrupt one is replaced with an empty one, as the server's message advises.
    fn open_directory(&mut self, at: usize, seed: u64) -> (Opened, Storage) {
        let machine = &self.machines[at];
        let id = match machine.incarnation {
            Some(previous) if self.sabotage == Some(Sabotage::ReusesIncarnation) => previous,
            _ => ReplicaId::new(machine.name, seed),
        };
        let open = |cluster: &Self| {
            let disk = &cluster.machines[at].disk;
            Storage::open(disk, id, seed, cluster.timing.durability, cluster.sabotage)
        };

        open(self).unwrap_or_else(|error| {
            self.discard_corrupt_directory(at, &error);
            open(self).expect("an empty directory is not corrupt")
        })
    }

    fn settings(&self, at: usize) -> Settings {
        let machine = &self.machines[at];
        let address = match (machine.is_on_shared_log, machine.is_read_only) {
            (true, true) => ON_SHARED_LOG.to_owned(),
            (true, false) => format!("{ON_SHARED_LOG}{at}"),
            (false, _) => at.to_string(),
        };
        // After departures, only later machines may have the data.
        let known = if self.profile.has_departures() {
            self.machines.len()
        } else {
            at
        };
        let peers = (0..self.profile.roles.len().max(known))
            .filter(|other| *other != at && !machine.is_on_shared_log);
        let bootstraps = at == 0 && machine.process == 0 && !machine.is_on_shared_log;
        let modes = self.profile.modes.iter();

        Settings {
            initial_modes: modes.map(|(it, mode)| (Vec::from(*it), *mode)).collect(),
            peers: peers.map(|other| other.to_string()).collect(),
            cluster: bootstraps.then_some(NonZeroU64::MIN),
            snapshot_after: self.timing.snapshot_after,
            min_wal_limit: self.profile.min_wal_limit,
            chunk: self.profile.chunk,
            format: machine.format,
            elects: self.begins_elected,
            role: machine.role,
            failover_after: self.timing.timeout,
            ..Settings::new(address)
        }
    }
}

/// The commands of clients, and their replies.
impl Cluster {
    /// Sets the time of a site, as its server does before commands.
    pub(crate) fn set_time(&mut self, at: usize) {
        let now = self.clocks(at);
        self.site(at).set_time(now);
    }

    /// Runs a command on the store of a site, without forwarding it to its home.
    pub(crate) fn call(&mut self, at: usize, line: &str) -> Reply {
        self.call_in(at, 0, line)
    }

    /// Runs a command in the database with this number.
    pub(crate) fn call_in(&mut self, at: usize, database: usize, line: &str) -> Reply {
        if self.refuses(at, line) {
            return Reply::Error(RESTORED.into());
        }

        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let mut replies = Replies::default();
        let site = self.site(at);
        let database = site.database(database).expect("the format has databases");
        site.execute(database, &args, &mut replies);
        replies.take().pop().expect("every command has a reply")
    }

    /// Returns true if a site refuses a command, because it was restored.
    pub(crate) fn refuses(&mut self, at: usize, line: &str) -> bool {
        let site = self.site(at);
        if !site.is_restored() {
            return false;
        }

        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let is_refused =
            CommandSpec::find(&args).is_some_and(|it| site.refuses_removal(it, &args[1..]));
        if is_refused {
            self.trace(|| format!("s{at} refuses {line:.40}"));
            self.count_event("refused removals");
        }
        is_refused
    }

    /// Runs a command at the present time and commits it, without a client that waits for the host.
    pub(crate) fn call_and_commit(&mut self, at: usize, line: &str) -> Reply {
        self.set_time(at);
        let reply = self.call(at, line);
        self.commit(at);
        reply
    }

    /// Ends a write: serves the clients that it has unblocked, and requests a commit.
    pub(crate) fn finish_write(&mut self, at: usize) -> Dependency {
        let mut dependency = Dependency::default();
        self.host(at).record_write(&mut dependency);
        if self.site(at).can_serve_blocked() {
            self.drive(at, Host::serve_blocked);
        }
        self.request_commit(at);
        dependency
    }

    /// Sends the reply to a write. `receive` runs when the host releases it, or never if the process ends or the host gives up.
    pub(crate) fn reply_to_write(&mut self, at: usize, receive: impl FnOnce(&mut Self) + 'static) {
        let dependency = self.finish_write(at);
        self.reply(at, dependency, receive);
    }

    /// Sends the reply to a command that has only read.
    pub(crate) fn reply_to_read(
        &mut self,
        at: usize,
        line: &str,
        receive: impl FnOnce(&mut Self) + 'static,
    ) {
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let command = CommandSpec::find(&args).expect("the command exists");

        let mut dependency = Dependency::default();
        self.host(at).record_read(
            &mut dependency,
            quipu_store::Database::STORED,
            command,
            &args[1..],
        );
        self.reply(at, dependency, receive);
    }

    /// Sends the result of a request to a home, or of a blocking command, as if it could show any key.
    pub(crate) fn reply_with_result(
        &mut self,
        at: usize,
        receive: impl FnOnce(&mut Self) + 'static,
    ) {
        self.reply_to_task(at, &quipu_site::Task::default(), receive);
    }

    /// Sends the result of a request with this task.
    pub(crate) fn reply_to_task(
        &mut self,
        at: usize,
        task: &quipu_site::Task,
        receive: impl FnOnce(&mut Self) + 'static,
    ) {
        let mut dependency = Dependency::default();
        self.host(at).record_result(&mut dependency, task);
        self.reply(at, dependency, receive);
    }

    /// Sends a request that was just submitted or withdrawn.
    pub(crate) fn flush_request(&mut self, at: usize, number: u64) {
        self.drive(at, |host, _| host.flush_request(number));
    }

    fn reply(
        &mut self,
        at: usize,
        dependency: Dependency,
        receive: impl FnOnce(&mut Self) + 'static,
    ) {
        let receive = move |cluster: &mut Self| {
            receive(cluster);
            cluster.maybe_crash_after_reply(at);
        };

        if self.host(at).must_hold(dependency) {
            self.host(at).hold(Box::new(receive), dependency);
            self.request_commit(at);
        } else {
            receive(self);
        }
    }
}

/// Calls of the host, and its actions.
impl Cluster {
    pub(crate) fn step(&mut self, at: usize, input: Input<'_>) {
        self.drive(at, |host, cx| host.step(input, cx));
    }

    pub(crate) fn commit(&mut self, at: usize) {
        self.call_host(at, Cause::Other, Host::commit);
    }

    /// Commits, and puts the WAL on disk without letting time pass.
    pub(crate) fn sync(&mut self, at: usize) {
        self.commit(at);
        self.host(at).wal_mut().sync_blocking();
        self.drive(at, Host::on_disk_progress);
    }

    /// Passes an input to the host, and carries out its actions. It first commits if the history needs that.
    pub(crate) fn drive<T>(
        &mut self,
        at: usize,
        call: impl FnOnce(&mut SimulatedHost, HostContext) -> T,
    ) -> T {
        if self.needs_own_frame(at) {
            self.commit(at);
        }
        self.call_host(at, Cause::Other, call)
    }

    /// Schedules a task of the process that runs on a machine now.
    pub(crate) fn schedule_task(&mut self, at: usize, delay: u64, task: Task) {
        self.schedule(delay, Event::Process(at, self.machines[at].process, task));
    }

    pub(super) fn run_task(&mut self, at: usize, task: Task) {
        match task {
            Task::Tick => self.tick(at),
            Task::Commit => {
                self.machines[at].will_commit = false;
                self.commit(at);
                self.save_chunk(at);
            }
            Task::SaveChunk => self.save_chunk(at),
            Task::Write => self.write(at),
            Task::EndSync => {
                if !self.host(at).wal_mut().end_sync() {
                    self.count_event("failed syncs");
                }
                self.drive(at, Host::on_disk_progress);
            }
            Task::Append => {
                self.machines[at].will_append = false;
                self.step(at, Input::SharedLog(EngineReply::Writable));
            }
            Task::FillLink(to) => self.fill_link(at, to),
            Task::Connect(to) => self.connect(at, to),
            Task::Resume => self.release_packets(),
            Task::RepairDisk => self.machines[at].repair_disk(),
            Task::FreeMemory => self.step(at, Input::Full(false)),
        }
    }

    fn tick(&mut self, at: usize) {
        self.schedule_task(at, self.profile.tick, Task::Tick);
        // The site reads its links again if its disk has recovered.
        self.release_packets();
        self.end_silent_links(at);

        // The history takes all removals in a tick's frames for expiries.
        if self.profile.workload.has_history() {
            self.commit(at);
        }
        let has_connection = self.network.has_connection(at);
        self.call_host(at, Cause::Tick, |host, cx| {
            host.tick(has_connection, cx);
            while host.expire(cx) {}
            host.commit(cx);
        });
        self.enforce_memory_limit(at);
        self.check_availability(at);

        // The server's disk syncs by itself: within a tick with `--fsync always`, and otherwise about once a second.
        if self.timing.durability == Durability::Synced || self.rng.u64(..1000) < self.profile.tick
        {
            self.host(at).wal_mut().request_sync();
            self.wake_disk(at);
        }
        if self.sabotage == Some(Sabotage::DropsWal) {
            self.host(at).wal_mut().drop_before_snapshot();
        }
        self.continue_stop(at);
    }

    fn request_commit(&mut self, at: usize) {
        if !std::mem::replace(&mut self.machines[at].will_commit, true) {
            let delay = self.rng.u64(..=COMMIT_DELAY);
            self.schedule_task(at, delay, Task::Commit);
        }
    }

    fn save_chunk(&mut self, at: usize) {
        let size = self.profile.chunk;
        if self.call_host(at, Cause::Other, |host, cx| {
            host.save_snapshot_chunk(size, cx)
        }) {
            // Clients and peers change the data between two chunks.
            let delay = self.rng.u64(..=self.timing.sync);
            self.schedule_task(at, delay, Task::SaveChunk);
        }
    }

    /// Schedules the disk's work, if it has any.
    fn wake_disk(&mut self, at: usize) {
        let wal = self.host(at).wal();
        let delay = if wal.has_error() { RETRY_DELAY } else { 0 };
        if wal.has_work() && !std::mem::replace(&mut self.machines[at].will_write, true) {
            self.schedule_task(at, delay, Task::Write);
        }
    }

    fn write(&mut self, at: usize) {
        self.machines[at].will_write = false;
        if self.host(at).wal_mut().work() {
            let stall = self.machines[at].stalled_until.saturating_sub(self.now);
            let delay = self.rng.u64(1..=self.timing.sync).max(stall);
            self.schedule_task(at, delay, Task::EndSync);
        }

        self.drive(at, Host::on_disk_progress);
    }

    /// Calls the host, checks its new frames, carries out its actions, and checks its new state.
    pub(crate) fn call_host<T>(
        &mut self,
        at: usize,
        cause: Cause,
        call: impl FnOnce(&mut SimulatedHost, HostContext) -> T,
    ) -> T {
        let cx = HostContext {
            now: self.clocks(at),
            is_script_paused: false,
            max_memory: self.profile.memory.map_or(0, |limit| limit.bytes),
        };
        self.measure_memory(at);
        let was_loading = self.site(at).is_loading();
        let incarnation = self.site(at).id();
        let has_history = self.profile.workload.has_history();
        let version = has_history.then(|| self.site(at).inspect().version());

        let result = call(self.host(at), cx);
        let frames = self.take_new_frames(at);
        if let Some(version) = version {
            self.record_frames(at, &frames, version, cause);
        }

        while let Some(action) = self.host(at).next_action() {
            self.carry_out(at, action);
        }
        self.wake_disk(at);

        self.check_leadership(at);
        self.check_incarnation(at);
        let is_replaced = self.site(at).id() != incarnation;
        if is_replaced && has_history {
            // The new store can write in the tick that opens it.
            let version = self.site(at).inspect().version();
            self.record_frames(at, &frames, version, cause);
        }
        if (was_loading || is_replaced) && !self.site(at).is_loading() {
            self.trace(|| format!("s{at} has loaded"));
            let result = self.check_content(at);
            self.record_check(result);
        }
        result
    }

    fn carry_out(&mut self, at: usize, action: Action<Continuation>) {
        match action {
            Action::Effect(effect) => self.apply_effect(at, effect),
            Action::Release(receive) => receive(self),
            Action::Commit => self.request_commit(at),
            Action::Progress => self.on_progress(at),
            Action::WakeLink(name) => self.flush_link(at, name),
            Action::WakeAllLinks => self.wake_links(at, 0),
            Action::Committed => self.end_commit(at),
            Action::Disconnect(_) | Action::ResumeWrites => {}
        }
    }

    fn apply_effect(&mut self, at: usize, effect: Effect) {
        match effect {
            Effect::Send(name, message) => self.send(at, name, message.into_vec()),
            Effect::Unlink(name, reason) => {
                self.trace(|| format!("s{at} ends its link to {name}: {}", reason.text));
                let other = self.machine_of(name);
                if reason.needs_reset {
                    self.nemesis.needs_reset = other;
                }
                if let Some(other) = other {
                    self.unlink(at, other);
                }
            }
            Effect::Dial(address) => {
                let other = address.trim_start_matches(ON_SHARED_LOG).parse();
                let task = Task::Connect(other.expect("an address is an index"));
                self.schedule_task(at, 3 * self.timing.latency, task);
            }
            Effect::Answer(number, outcome) => self.route_answer(at, number, &outcome),
            Effect::Publish { payload, .. } => self.check_published(at, &payload),
            Effect::Snapshot(step) => self.save_snapshot(at, step),
            Effect::DropWalBefore(position) => self.host(at).drop_wal_before(position),
            Effect::SharedLog(request) => self.ask_engine(at, request),
            Effect::Confirmed => self.pass_barriers(at),
            Effect::LinkState(name, state) => {
                if state == MERGING {
                    self.record_merge(at, name);
                }
            }
            Effect::Subscribers(..) => {}
        }
    }

    /// Wakes the links, the shared log and the barriers of a site.
    fn on_progress(&mut self, at: usize) {
        self.wake_links(at, MIN_INTERVAL);
        self.pass_barriers(at);

        let machine = &mut self.machines[at];
        if machine.is_on_shared_log && !std::mem::replace(&mut machine.will_append, true) {
            self.schedule_task(at, 0, Task::Append);
        }
    }

    fn save_snapshot(&mut self, at: usize, step: SnapshotStep) {
        let election = self.site(at).election();
        match step {
            SnapshotStep::Begin if election.is_some_and(|status| status.open.0 > 0) => {
                self.count_event("snapshots with open entries");
            }
            // The end of a snapshot syncs the WAL, and the disk then reports its progress.
            SnapshotStep::End(_) => self.schedule_task(at, 0, Task::Write),
            _ => {}
        }
        self.host(at).wal_mut().save(step);
    }

    /// Returns the frames that the checks have not seen, after checking them against the decisions of all sites.
    fn take_new_frames(&mut self, at: usize) -> Vec<Frame> {
        let mut frames = Vec::new();
        let mut position = self.machines[at].checked;
        while let Some(entry) = self.host(at).wal_mut().read(position) {
            position = entry.next;
            frames.push(entry.frame.clone());
        }
        self.machines[at].checked = position;

        if self.profile.elects {
            for frame in &frames {
                self.check_frame(at, frame);
            }
        }
        frames
    }

    fn check_frame(&mut self, at: usize, frame: &Frame) {
        self.clients.jobs.record_results(frame);
        let result = self.consensus.record_applied(frame);
        if result == Ok(true) {
            let Frame { first, last, .. } = *frame;
            self.trace(|| format!("s{at} commits {first}..={last} of {}", frame.incarnation));
        }
        self.record_check(result.map(drop));
    }

    fn check_leadership(&mut self, at: usize) {
        let machine = &self.machines[at];
        let site = machine.site().expect("the site runs");
        match self.consensus.record_state(site, machine.process) {
            Ok(None) => {}
            Ok(Some(term)) => {
                self.trace(|| format!("s{at} leads in term {term}"));
                self.count_event("elections");
                self.maybe_inject_after_vote(at, true);
            }
            Err(violation) => self.fail(violation),
        }
    }

    /// Ends the requests of the previous incarnation, if a received snapshot has replaced the store.
    fn check_incarnation(&mut self, at: usize) {
        let id = self.site(at).id();
        let previous = self.machines[at].incarnation.replace(id);
        if let Some(previous) = previous.filter(|previous| *previous != id) {
            self.trace(|| format!("s{at} has received a snapshot, and continues as {id}"));
            self.count_event("received snapshots");
            self.end_incarnation(at, previous);
            self.maybe_crash_after_snapshot(at);
        }
    }
}
