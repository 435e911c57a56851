//! Several sites, the network between them, and the faults of one run. A run depends only on its seed.
//!
//! The rules of the protocol are those of [`Site`]. The world only carries out its effects, more or less reliably.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use quipu_crdt::{Dot, Lattice, NodeName, ReplicaId, VersionVector};
use quipu_site::{
    Effect, Input, MERGING, MonotonicTime, Now, ON_SHARED_LOG, Outcome, Settings, Site, Wal as _,
    WalOffset, WallTime,
};
use quipu_store::{FORMAT, Frame, OLDEST, Replies, Reply};

use crate::classes::{Class, Clients, Event};
use crate::disk::Directory;
use crate::history::History;
use crate::homes::HomeClients;
use crate::network::Delay;
use crate::pipelines::Pipelines;
use crate::sabotage::Sabotage;
use crate::shared_log::SharedLog;
use crate::stock::Escrow;
use crate::strong::Logs;

/// Size of the chunks of a snapshot, small enough for changes between them.
const CHUNK: usize = 100;

/// Bytes of recent frames kept for replay after a flush. Older frames are read from the WAL. Fault classes that remove
/// a member do not use this limit, because the WAL is not kept for a removed site.
const RECENT_FRAME_BYTES: usize = 1000;

/// The retention of idempotency ids in fault classes in which no directory can lose them.
const ID_RETENTION_MS: u64 = 100;

/// The last format in which sites with peers write patches.
const LAST_PATCH_FORMAT: u8 = 6;

/// The step at which a rolling upgrade from [`LAST_PATCH_FORMAT`] begins.
const UPGRADE_STEP: usize = 20;

/// The approximate size of a frame in bytes. It converts a number of frames into a size of the WAL.
const FRAME_BYTES: u64 = 25;

/// The whole state of one run: the machines, the network, the clients and their history.
pub(crate) struct World {
    pub(crate) class: Class,
    /// An assumption of the protocol that this run violates on purpose.
    pub(crate) sabotage: Option<Sabotage>,
    pub(crate) rng: fastrand::Rng,
    /// The true time, in milliseconds.
    pub(crate) now: u64,
    pub(crate) machines: Vec<Machine>,
    pub(crate) history: History,
    pub(crate) home_clients: HomeClients,
    pub(crate) escrow: Escrow,
    /// The history of the clients that append to keys in strong mode.
    pub(crate) logs: Logs,
    pub(crate) pipelines: Pipelines,
    /// The key and the value of each write that has expired everywhere: all sites had received it, and none still
    /// showed it.
    pub(crate) expired: BTreeSet<(usize, usize)>,
    pub(crate) shared_log: SharedLog,
    /// Messages in flight: sender, receiver, bytes.
    pub(crate) network: Vec<(usize, usize, Vec<u8>)>,
    /// Linked sites, the lower number first.
    links: BTreeSet<(usize, usize)>,
    /// The directions that drop all messages, by sender and receiver.
    pub(crate) cuts: BTreeSet<(usize, usize)>,
    /// Directions that hold their messages back, by sender and receiver.
    pub(crate) delays: BTreeMap<(usize, usize), Delay>,
    /// The incarnations of copied directories that ran under the name of the original. They are not members.
    pub(crate) twins: BTreeSet<ReplicaId>,
    /// A site that its operator must restart with an empty directory, as an error message advises.
    needs_reset: Option<usize>,
    /// True if new sites run the last release in which `APPEND` and `SETRANGE` write patches.
    pub(crate) writes_patches: bool,
    /// The step at which the rolling upgrade of these sites to the current release begins, if there is one.
    pub(crate) upgrade_at_step: Option<usize>,
    /// True once a site has merged two snapshots.
    pub(crate) has_merged: bool,
    /// The first violation that was detected during the run. The final check reports it.
    pub(crate) violation: Option<String>,
    /// The events so far, if they are recorded.
    pub(crate) events: Option<Vec<String>>,
}

/// A machine with a disk, on which a site may run.
pub(crate) struct Machine {
    pub(crate) name: String,
    pub(crate) directory: Directory,
    pub(crate) site: Option<Site>,
    /// The offset of the wall clock from the world's time, in milliseconds.
    pub(crate) clock_offset: i64,
    /// An earlier copy of the directory.
    pub(crate) backup: Option<Directory>,
    /// The newest format of the release that is installed.
    pub(crate) format: u8,
    /// The sites that it joins when it starts with an empty directory.
    peers: Vec<String>,
    /// True if the site uses the shared log from its next start on.
    pub(crate) is_on_shared_log: bool,
    /// True if the site only reads the shared log.
    pub(crate) is_read_only: bool,
}

impl Machine {
    /// Returns the incarnation of the running site.
    pub(crate) fn incarnation(&self) -> ReplicaId {
        self.site.as_ref().expect("the site runs").id()
    }
}

impl World {
    /// Bootstraps a converged cluster for a fault class, before any fault.
    pub(crate) fn new(class: Class, seed: u64, sabotage: Option<Sabotage>) -> Self {
        let mut world = Self {
            class,
            sabotage: None,
            rng: fastrand::Rng::with_seed(seed),
            now: Self::start_time(class.event),
            machines: Vec::new(),
            history: History::default(),
            home_clients: HomeClients::default(),
            escrow: Escrow::default(),
            logs: Logs::default(),
            pipelines: Pipelines::default(),
            expired: BTreeSet::new(),
            shared_log: SharedLog::default(),
            network: Vec::new(),
            links: BTreeSet::new(),
            cuts: BTreeSet::new(),
            delays: BTreeMap::new(),
            twins: BTreeSet::new(),
            needs_reset: None,
            // For strings, a third of the seeds each run the old release, a rolling upgrade, and the current release.
            writes_patches: class.clients == Clients::Strings && seed % 3 < 2,
            upgrade_at_step: (class.clients == Clients::Strings && seed % 3 == 1)
                .then_some(UPGRADE_STEP),
            has_merged: false,
            violation: None,
            events: crate::setting("QUIPU_SEED").map(|_| Vec::new()),
        };

        world.add_machine(Directory::default());
        world.start(0);
        world.sync(0);
        for at in 1..class.sites {
            // The first sites begin with the same data.
            let directory = if class.shared_log {
                Directory::default()
            } else {
                world.machines[0].directory.copy()
            };
            world.add_machine(directory);
            world.start(at);
            world.sync(at);
            (0..at).for_each(|other| world.connect(at, other));
        }
        if class.shared_log {
            world.add_reader();
        }
        world.converge().expect("no fault has happened");

        if class.event == Event::Expiry {
            world.begin_expiry();
        }
        match class.clients {
            Clients::Homes => world.begin_homes(),
            Clients::Strong => {
                world.skew_clocks();
                world.begin_strong();
            }
            Clients::Pipelines | Clients::MixedPipelines => world.begin_strong(),
            _ => {}
        }

        // `converge` has turned message loss off.
        world.class = class;
        world.sabotage = sabotage;
        world
    }

    /// Records an event, if the run is traced.
    pub(crate) fn trace(&mut self, text: impl FnOnce() -> String) {
        if let Some(events) = &mut self.events {
            events.push(format!("{} {}", self.now, text()));
        }
    }

    /// Adds a machine whose site does not run yet, and returns its index.
    pub(crate) fn add_machine(&mut self, directory: Directory) -> usize {
        let at = self.machines.len();
        // A new site joins through any other one.
        let peers = (0..at.max(2))
            .filter(|other| *other != at)
            .map(|other| other.to_string())
            .collect();

        let name = format!("s{at}");
        let is_on_shared_log = self.class.shared_log || at > 0 && self.machines[0].is_on_shared_log;
        let is_old = matches!(self.class.event, Event::Upgrade | Event::Clock);
        let format = if is_old {
            OLDEST
        } else if self.writes_patches {
            LAST_PATCH_FORMAT
        } else {
            FORMAT
        };

        self.machines.push(Machine {
            name,
            directory,
            site: None,
            clock_offset: 0,
            backup: None,
            format,
            peers,
            is_on_shared_log,
            is_read_only: false,
        });
        at
    }

    pub(crate) fn site(&mut self, at: usize) -> &mut Site {
        self.machines[at].site.as_mut().expect("the site runs")
    }

    /// Returns the machines whose site is running.
    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.machines.len())
            .filter(|at| self.machines[*at].site.is_some())
            .collect()
    }

    /// Returns the sites that have loaded the cluster's data.
    pub(crate) fn loaded_sites(&self) -> Vec<usize> {
        let has_loaded = |at: &usize| {
            self.machines[*at]
                .site
                .as_ref()
                .is_some_and(|site| !site.is_loading())
        };
        (0..self.machines.len()).filter(has_loaded).collect()
    }

    /// Returns the current readings of a machine's clocks.
    pub(crate) fn clocks(&self, at: usize) -> Now {
        Now {
            wall: WallTime(
                self.now
                    .saturating_add_signed(self.machines[at].clock_offset),
            ),
            monotonic: MonotonicTime(self.now),
        }
    }

    /// Starts a site. A corrupt directory is replaced with an empty one, as the server's error message advises.
    pub(crate) fn start(&mut self, at: usize) {
        let incarnation = self.rng.u64(1..);
        let wall = self.clocks(at).wall;
        let sabotage = self.sabotage;
        let machine = &mut self.machines[at];
        let mut opened = machine.directory.open(&machine.name, incarnation, sabotage);
        if opened.is_err() {
            self.lose_directory(at, Directory::default());
            let machine = &mut self.machines[at];
            opened = machine.directory.open(&machine.name, incarnation, sabotage);
        }

        let mut opened = opened.expect("an empty directory is not corrupt");
        opened.store.set_time(wall.0);
        if !matches!(self.class.event, Event::Forget | Event::Split) {
            opened.store.recent.set_max_bytes(RECENT_FRAME_BYTES);
        }
        // An id must be remembered for longer than a snapshot takes, which is long here if a site waits for the shared
        // log.
        if self.class.event == Event::Cut && !self.class.cuts_power && !self.class.shared_log {
            opened.store.set_id_retention(ID_RETENTION_MS);
        }

        let is_on_shared_log = self.machines[at].is_on_shared_log;
        let address = if self.machines[at].is_read_only {
            String::new()
        } else {
            at.to_string()
        };
        let bootstraps = at == 0 && self.history.operations.is_empty() && !is_on_shared_log;
        let settings = Settings {
            address: if is_on_shared_log {
                format!("{ON_SHARED_LOG}{address}")
            } else {
                address
            },
            peers: if is_on_shared_log {
                Vec::new()
            } else {
                self.machines[at].peers.clone()
            },
            cluster: bootstraps.then_some(NonZeroU64::MIN),
            snapshot_after: FRAME_BYTES * self.class.snapshot_after as u64,
            snapshot_every: 0,
            chunk: CHUNK,
            format: self.machines[at].format,
            ..Settings::new("")
        };

        let mut site = Site::open(opened, settings, incarnation);
        if self.machines[at].directory.is_behind() {
            site.mark_behind();
        }
        self.trace(|| {
            format!(
                "s{at} starts as {} with {:?}",
                site.id(),
                site.inspect().version()
            )
        });

        self.machines[at].site = Some(site);
        self.set_time(at);
        self.commit(at);
        self.step(at, Input::Tick);
        self.commit_expired(at);
    }

    /// Replaces a machine's directory. Operations that no other running site has received no longer have to survive.
    pub(crate) fn lose_directory(&mut self, at: usize, directory: Directory) {
        self.machines[at].directory = directory;
        let others = self.running().into_iter().filter(|other| *other != at);
        let versions: Vec<VersionVector> = others
            .collect::<Vec<_>>()
            .into_iter()
            .map(|other| self.site(other).inspect().version())
            .collect();

        for op in &mut self.history.operations {
            op.must_survive &= versions.iter().any(|version| {
                op.frame
                    .is_some_and(|number| version.of(op.incarnation) >= number)
            });
        }
    }

    /// Ends a site's process with its links and clients, and removes its uncommitted operations from the history.
    pub(crate) fn stop(&mut self, at: usize) {
        for other in 0..self.machines.len() {
            self.unlink(at, other);
        }
        if self.machines[at].site.is_some() {
            self.disconnect_buyers(at);
            self.leave_shared_log(at);
        }

        if let Some(site) = self.machines[at].site.take() {
            self.drop_calls(at, site.id());
            self.replace_connection(at);
            self.history
                .operations
                .retain(|op| op.incarnation != site.id() || op.frame.is_some());
        }
    }

    /// Appends the changes since the last commit to the WAL, and assigns the pending operations to their frames.
    pub(crate) fn commit(&mut self, at: usize) {
        let incarnation = self.site(at).id();
        let version = self.site(at).inspect().version();
        let new = self.commit_frames(at);
        self.record_frames(at, new, incarnation, version);
        // An operation that produced no frame changed nothing, so forget it.
        self.history
            .operations
            .retain(|op| op.incarnation != incarnation || op.frame.is_some());
    }

    /// Appends the changes since the last commit to the WAL, and returns the new frames. The history is not updated.
    pub(crate) fn commit_frames(&mut self, at: usize) -> Vec<Frame> {
        let now = self.clocks(at);

        let Machine {
            directory, site, ..
        } = &mut self.machines[at];
        let from = directory.wal.frames.len();
        site.as_mut()
            .expect("the site runs")
            .commit(&mut directory.wal, now);
        directory.frames_from(from)
    }

    /// Updates the history for the new frames that `incarnation` wrote. `version` is the site's version before them.
    fn record_frames(
        &mut self,
        at: usize,
        new: Vec<Frame>,
        incarnation: ReplicaId,
        mut version: VersionVector,
    ) {
        for frame in new {
            if frame.incarnation == incarnation {
                self.record_orphaned_expiries(at, &version);
                self.record_frame(&frame);
            }
            version.join(&up_to(frame.incarnation, frame.last));
        }
    }

    /// Makes the WAL durable, and acknowledges the operations in it.
    pub(crate) fn sync(&mut self, at: usize) {
        self.commit(at);
        self.machines[at].directory.sync();
        self.acknowledge(at);
        self.confirm_synced_sales(at);
    }

    /// Marks a site's committed operations as acknowledged. For a diskless site, their frames must be in the shared
    /// log.
    pub(crate) fn acknowledge(&mut self, at: usize) {
        let incarnation = self.site(at).id();
        let last = if self.class.event == Event::Diskless {
            self.last_in_shared_log(at)
        } else {
            u64::MAX
        };
        let is_done = |number: Option<u64>| number.is_some_and(|number| number <= last);
        let done = self
            .history
            .operations
            .iter_mut()
            .filter(|op| op.incarnation == incarnation && is_done(op.frame));
        for op in done {
            op.must_survive = true;
        }
    }

    /// Commits, passes an input to a site, and carries out the effects. Checks the site's data if it has just finished
    /// loading.
    pub(crate) fn step(&mut self, at: usize, input: Input<'_>) {
        self.commit(at);
        let now = self.clocks(at);
        let incarnation = self.site(at).id();
        let version = self.site(at).inspect().version();
        let was_loading = self.site(at).is_loading();

        let Machine {
            directory, site, ..
        } = &mut self.machines[at];
        let from = directory.wal.frames.len();
        let mut effects = Vec::new();
        site.as_mut()
            .expect("the site runs")
            .step(input, &mut directory.wal, now, &mut effects);

        let new = directory.frames_from(from);
        self.record_frames(at, new, incarnation, version);
        if self.site(at).id() != incarnation {
            self.end_incarnation(at, incarnation, &effects);
        }
        for effect in effects {
            self.carry_out(at, effect);
        }

        if was_loading && !self.site(at).is_loading() {
            self.trace(|| format!("s{at} has loaded"));
            if let Err(violation) = self.check_content(at) {
                self.violation.get_or_insert(violation);
            }
        }
    }

    fn carry_out(&mut self, at: usize, effect: Effect) {
        match effect {
            Effect::Send(name, message) => {
                let message = message.into_vec();
                let linked = (0..self.machines.len())
                    .find(|other| self.is_linked(at, *other) && self.is_named(*other, name));
                if let Some(to) = linked.or_else(|| self.asked_by_reader(at, name)) {
                    self.send(at, to, message);
                }
            }
            Effect::Unlink(name, reason) => {
                self.trace(|| format!("s{at} ends its link to {name}: {}", reason.text));
                let others: Vec<usize> = (0..self.machines.len())
                    .filter(|other| self.is_named(*other, name))
                    .collect();
                if reason.needs_reset {
                    self.needs_reset = others.first().copied();
                }
                for other in others {
                    self.unlink(at, other);
                }
            }
            Effect::Dial(address) => {
                if let Ok(other) = address.trim_start_matches(ON_SHARED_LOG).parse() {
                    self.connect(at, other);
                }
            }
            Effect::Snapshot(step) => {
                if let Some((position, size)) = self.machines[at].directory.save(step) {
                    self.acknowledge(at);
                    self.step(at, Input::SnapshotSaved(WalOffset(position), size));
                }
            }
            Effect::Answer(number, outcome) => self.route_answer(at, number, &outcome),
            Effect::SharedLog(request) => self.ask_shared_log(at, request),
            Effect::DropWalBefore(position) => {
                self.machines[at].directory.drop_wal_before(position.0);
            }
            Effect::LinkState(name, state) => {
                self.has_merged |= state == MERGING;
                if self.has_merged
                    && !self.class.loses_directories()
                    && self.class.event != Event::Split
                {
                    self.violation
                        .get_or_insert(format!("s{at} merges snapshots although no WAL was lost"));
                }
                self.trace(|| format!("s{at} reports of {name}: {state}"));
            }
            Effect::Confirmed | Effect::Publish { .. } | Effect::Subscribers(..) => {}
        }
    }

    /// Passes the outcome of a request to the client that waits for it.
    fn route_answer(&mut self, at: usize, number: u64, outcome: &Outcome) {
        let is_handled = self.serve_buyer(at, number, outcome)
            || self.end_access(at, number, outcome)
            || self.end_pipelined(at, number, outcome);
        if !is_handled {
            self.end_call(at, number, outcome);
        }
    }

    pub(crate) fn is_named(&self, at: usize, name: NodeName) -> bool {
        self.machines[at].name == name.as_str()
    }

    fn is_linked(&self, at: usize, other: usize) -> bool {
        self.links.contains(&(at.min(other), at.max(other)))
    }

    /// Links two sites, if both run, neither direction is cut, and both accept the handshake.
    fn connect(&mut self, at: usize, other: usize) {
        let is_cut = self.cuts.contains(&(at, other)) || self.cuts.contains(&(other, at));
        if at == other
            || is_cut
            || self
                .machines
                .get(other)
                .is_none_or(|machine| machine.site.is_none())
        {
            return;
        }

        let ours = self.site(at).hello(0, Vec::new());
        let theirs = self.site(other).hello(0, Vec::new());
        let here = self.site(at).link(&theirs);
        let there = self.site(other).link(&ours);
        match (here, there) {
            (Ok(true), Ok(true)) => _ = self.links.insert((at.min(other), at.max(other))),
            (Ok(true), _) => self.site_unlinked(at, other),
            (_, Ok(true)) => self.site_unlinked(other, at),
            _ => {}
        }
    }

    /// Ends the link between two sites, if there is one. Messages in flight are lost.
    pub(crate) fn unlink(&mut self, at: usize, other: usize) {
        if self.links.remove(&(at.min(other), at.max(other))) {
            self.network
                .retain(|(from, to, _)| (*from, *to) != (at, other) && (*from, *to) != (other, at));
            self.delays.remove(&(at, other));
            self.delays.remove(&(other, at));
            self.site_unlinked(at, other);
            self.site_unlinked(other, at);
        }
    }

    /// Notifies the site `at` that its link to `other` has ended.
    fn site_unlinked(&mut self, at: usize, other: usize) {
        let name = NodeName::new(&self.machines[other].name);
        self.step(at, Input::Unlinked(name));
    }

    /// Runs one *round*: lets a site do its periodic work, and signals that its links and its disk are writable.
    pub(crate) fn run_round(&mut self, at: usize) {
        self.commit(at);
        self.set_time(at);
        self.step(at, Input::Tick);
        self.commit_expired(at);
        if !self.site(at).is_behind() {
            self.machines[at].directory.mark_caught_up();
        }

        if self.sabotage == Some(Sabotage::DropsWal) {
            let directory = &mut self.machines[at].directory;
            let covered = directory.last_snapshot();
            directory.drop_wal_before(covered);
        }

        if self.site(at).is_snapshotting() {
            self.step(at, Input::SnapshotWritable(CHUNK));
        }
        for other in 0..self.machines.len() {
            if self.is_linked(at, other) {
                let name = NodeName::new(&self.machines[other].name);
                self.step(at, Input::Writable(name, CHUNK * 100));
            }
        }
        self.maybe_sync_escrow(at, 4);
    }

    /// Heals the network, starts all stopped sites, and runs until all sites are idle and have the same version. Fails
    /// if that takes too many rounds.
    ///
    /// Message loss stays off afterwards. In a fault class that loses directories, a site may be restarted with an
    /// empty one.
    pub(crate) fn converge(&mut self) -> Result<(), String> {
        self.cuts.clear();
        self.delays.values_mut().for_each(|delay| delay.until = 0);
        self.class.loses_messages = false;
        for at in 0..self.machines.len() {
            if self.machines[at].site.is_none() {
                self.start(at);
            }
        }

        for round in 0..300 {
            self.now += 200;
            // If both sites of a link have lost data, only the operator can help, by emptying one directory.
            let may_reset = self.class.loses_directories() && round > 100;
            if let Some(at) = self.needs_reset.take()
                && may_reset
            {
                self.stop(at);
                self.lose_directory(at, Directory::default());
                self.start(at);
            }

            for at in self.running() {
                self.run_round(at);
                self.maybe_sync_escrow(at, 1);
            }
            while self.deliver() {}

            let running = self.running();
            let versions: Vec<VersionVector> = running
                .iter()
                .map(|at| self.site(*at).inspect().version())
                .collect();
            let joined = versions
                .iter()
                .fold(VersionVector::default(), Lattice::joined);
            let is_idle = running.iter().all(|at| {
                let site = self.site(*at);
                !site.is_loading()
                    && !site.is_snapshotting()
                    && site.keys_with_missing_values().is_empty()
            });
            if is_idle && versions.iter().all(|version| *version == joined) {
                return Ok(());
            }
        }

        let machines = 0..self.machines.len();
        let state = |at: usize| {
            let begin = self.machines[at].directory.wal.begin();
            let site = self.machines[at].site.as_mut()?;
            let loads = site.is_loading();
            let lacks = site.keys_with_missing_values();
            let links: Vec<_> = site
                .peers()
                .filter(|(_, peer)| peer.is_linked())
                .map(|(name, _)| name)
                .collect();
            Some(format!(
                "\ns{at} ({}) loads: {loads}, WAL from {begin}, linked to {links:?}, lacks the values {lacks:?}, has {:?}",
                site.id(),
                site.inspect().version()
            ))
        };
        let states: String = machines.filter_map(state).collect();
        Err(format!("the sites do not converge{states}"))
    }

    /// Runs a command directly on a site's store, without forwarding it to its home. The caller commits the changes.
    pub(crate) fn call(&mut self, at: usize, line: &str) -> Reply {
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let mut replies = Replies::default();
        self.site(at)
            .execute(quipu_store::Database::STORED, &args, &mut replies);
        replies.take().pop().expect("every command has a reply")
    }
}

/// Returns the version vector of all changes of one incarnation up to a number.
fn up_to(incarnation: ReplicaId, number: u64) -> VersionVector {
    let up_to = |number| VersionVector::up_to(Dot::new(incarnation, number));
    NonZeroU64::new(number).map_or_else(VersionVector::default, up_to)
}
