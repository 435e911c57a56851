//! Several sites, the network between them, and the faults of one run. A run depends only on its seed.
//!
//! The rules of the protocol are those of [`Site`]. The world only carries out its effects, more or less reliably.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use quipu_crdt::{Dot, Lattice, NodeName, ReplicaId, VersionVector};
use quipu_site::{
    Effect, Input, Now, ON_SHARED_LOG, Settings, Site, SteadyTime, Wal as _, WalOffset, WallTime,
};
use quipu_store::{FORMAT, Frame, OLDEST, Replies, Reply};

use crate::classes::{Class, Clients, Event};
use crate::disk::Directory;
use crate::history::History;
use crate::homes::Handed;
use crate::network::Delay;
use crate::pipelines::Pipelines;
use crate::sabotage::Sabotage;
use crate::shared_log::SharedLog;
use crate::stock::Escrow;
use crate::strong::Logs;

/// Size of the chunks of a snapshot, small enough for changes between them.
const CHUNK: usize = 100;

/// Bytes of frames that a site remembers for a flush. What is on its way can be more, and is then read from the WAL. The WAL
/// is not kept for a site that was forgotten.
const RECENT: usize = 1000;

/// Time for which ids are remembered if no directory can lose them, in milliseconds.
const IDS: u64 = 100;

/// The last format in which sites that have others write patches.
const PATCHING: u8 = 6;

pub(crate) struct World {
    pub(crate) class: Class,
    pub(crate) sabotage: Option<Sabotage>,
    pub(crate) rng: fastrand::Rng,
    /// Milliseconds since the beginning.
    pub(crate) now: u64,
    pub(crate) places: Vec<Place>,
    pub(crate) history: History,
    pub(crate) handed: Handed,
    pub(crate) escrow: Escrow,
    pub(crate) logs: Logs,
    pub(crate) pipelines: Pipelines,
    /// Values that had expired: no site showed them any more, although all sites knew them.
    pub(crate) expired: BTreeSet<(usize, usize)>,
    pub(crate) shared_log: SharedLog,
    /// Messages on their way: sender, receiver, content.
    pub(crate) network: Vec<(usize, usize, Vec<u8>)>,
    /// Linked sites, the lower number first.
    links: BTreeSet<(usize, usize)>,
    /// Directions that lose everything, by sender and receiver.
    pub(crate) cuts: BTreeSet<(usize, usize)>,
    /// Directions that hold their messages back, by sender and receiver.
    pub(crate) delays: BTreeMap<(usize, usize), Delay>,
    /// The incarnations of copied directories that ran under the name of the original. They are no members.
    pub(crate) twins: BTreeSet<ReplicaId>,
    /// A site that must begin anew, as a message has told its operator.
    hopeless: Option<usize>,
    /// True if new sites run the last release in which `APPEND` and `SETRANGE` write patches.
    pub(crate) writes_patches: bool,
    /// The step from which these sites get the current release, if they do.
    pub(crate) edits_from: Option<usize>,
    /// True once a site has merged two snapshots.
    pub(crate) has_merged: bool,
    /// The first wrong step that the final content does not show.
    pub(crate) problem: Option<String>,
    /// The events so far, if they are recorded.
    pub(crate) events: Option<Vec<String>>,
}

/// A machine with a disk, on which a site may run.
pub(crate) struct Place {
    pub(crate) name: String,
    pub(crate) directory: Directory,
    pub(crate) site: Option<Site>,
    /// The wall clock's lead over the world's time.
    pub(crate) lead: i64,
    /// An earlier copy of the directory.
    pub(crate) backup: Option<Directory>,
    /// The newest format of the release that is installed.
    pub(crate) format: u8,
    /// The sites that it joins when it starts without content.
    peers: Vec<String>,
    /// True if the site uses the shared log from its next start on.
    pub(crate) is_on_shared_log: bool,
    /// True if the site only reads the shared log.
    pub(crate) only_reads: bool,
}

impl Place {
    /// Returns the incarnation of the running site.
    pub(crate) fn incarnation(&self) -> ReplicaId {
        self.site.as_ref().expect("the site runs").id()
    }
}

impl World {
    pub(crate) fn new(class: Class, seed: u64, sabotage: Option<Sabotage>) -> Self {
        let mut world = Self {
            class,
            sabotage: None,
            rng: fastrand::Rng::with_seed(seed),
            now: Self::beginning(class.event),
            places: Vec::new(),
            history: History::default(),
            handed: Handed::default(),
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
            hopeless: None,
            writes_patches: class.clients == Clients::Strings && seed % 3 < 2,
            edits_from: (class.clients == Clients::Strings && seed % 3 == 1).then_some(20),
            has_merged: false,
            problem: None,
            events: crate::setting("QUIPU_SEED").map(|_| Vec::new()),
        };
        world.add_place(Directory::default());
        world.start(0);
        world.sync(0);
        for at in 1..class.sites {
            // The first sites begin with the same content.
            let directory = if class.shared_log {
                Directory::default()
            } else {
                world.places[0].directory.copy()
            };
            world.add_place(directory);
            world.start(at);
            world.sync(at);
            (0..at).for_each(|other| world.connect(at, other));
        }
        if class.shared_log {
            world.add_reader();
        }
        world.calm().expect("no fault has happened");
        if class.event == Event::Expiry {
            world.begin_expiry();
        }
        match class.clients {
            Clients::Homes => world.begin_homes(),
            Clients::Strong => {
                world.skew_clocks();
                world.begin_strong();
            }
            Clients::Pipelines => world.begin_strong(),
            _ => {}
        }
        (world.class, world.sabotage) = (class, sabotage);
        world
    }

    pub(crate) fn trace(&mut self, text: impl FnOnce() -> String) {
        if let Some(events) = &mut self.events {
            events.push(format!("{} {}", self.now, text()));
        }
    }

    pub(crate) fn add_place(&mut self, directory: Directory) -> usize {
        let at = self.places.len();
        // A new site joins through any other one.
        let peers = (0..at.max(2))
            .filter(|other| *other != at)
            .map(|other| other.to_string())
            .collect();
        let (name, is_on_shared_log) = (
            format!("s{at}"),
            self.class.shared_log || at > 0 && self.places[0].is_on_shared_log,
        );
        let is_old = matches!(self.class.event, Event::Upgrade | Event::Clock);
        let format = if is_old {
            OLDEST
        } else if self.writes_patches {
            PATCHING
        } else {
            FORMAT
        };
        self.places.push(Place {
            name,
            directory,
            site: None,
            lead: 0,
            backup: None,
            format,
            peers,
            is_on_shared_log,
            only_reads: false,
        });
        at
    }

    pub(crate) fn site(&mut self, at: usize) -> &mut Site {
        self.places[at].site.as_mut().expect("the site runs")
    }

    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.places.len())
            .filter(|at| self.places[*at].site.is_some())
            .collect()
    }

    /// Returns the sites that have the cluster's content.
    pub(crate) fn open_sites(&self) -> Vec<usize> {
        let is_open = |at: &usize| {
            self.places[*at]
                .site
                .as_ref()
                .is_some_and(|site| !site.is_loading())
        };
        (0..self.places.len()).filter(is_open).collect()
    }

    pub(crate) fn clocks(&self, at: usize) -> Now {
        Now {
            wall: WallTime(self.now.saturating_add_signed(self.places[at].lead)),
            steady: SteadyTime(self.now),
        }
    }

    /// Starts a site. A damaged directory is replaced with an empty one, as the server's message says.
    pub(crate) fn start(&mut self, at: usize) {
        let (incarnation, wall) = (self.rng.u64(1..), self.clocks(at).wall);
        let mode = (
            self.sabotage == Some(Sabotage::ReusesIncarnation),
            self.sabotage == Some(Sabotage::MendsChecksums),
        );
        let place = &mut self.places[at];
        let mut opened = place.directory.open(&place.name, incarnation, mode);
        if opened.is_err() {
            self.lose_directory(at, Directory::default());
            let place = &mut self.places[at];
            opened = place.directory.open(&place.name, incarnation, mode);
        }
        let mut opened = opened.expect("an empty directory is not damaged");
        opened.store.set_time(wall.0);
        if !matches!(self.class.event, Event::Forget | Event::Split) {
            opened.store.recent.limit(RECENT);
        }
        // An id must be remembered for longer than a snapshot takes, which is long here if a site waits for the engine.
        if self.class.event == Event::Cut && !self.class.power && !self.class.shared_log {
            opened.store.remember_ids(IDS);
        }
        let is_on_shared_log = self.places[at].is_on_shared_log;
        let address = if self.places[at].only_reads {
            String::new()
        } else {
            at.to_string()
        };
        let settings = Settings {
            address: if is_on_shared_log {
                format!("{ON_SHARED_LOG}{address}")
            } else {
                address
            },
            peers: if is_on_shared_log {
                Vec::new()
            } else {
                self.places[at].peers.clone()
            },
            cluster: NonZeroU64::new(1)
                .filter(|_| at == 0 && self.history.0.is_empty() && !is_on_shared_log),
            snapshot_after: 25 * self.class.keeps as u64,
            snapshot_every: 0,
            chunk: CHUNK,
            format: self.places[at].format,
            ..Settings::new("")
        };
        let mut site = Site::open(opened, settings, incarnation);
        if self.places[at].directory.is_behind() {
            site.note_behind();
        }
        self.trace(|| {
            format!(
                "s{at} starts as {} with {:?}",
                site.id(),
                site.inspect().version()
            )
        });
        self.places[at].site = Some(site);
        self.set_time(at);
        self.commit(at);
        self.step(at, Input::Tick);
        self.commit_expired(at);
    }

    /// Replaces a directory. What only the old one had may be missing from now on.
    pub(crate) fn lose_directory(&mut self, at: usize, directory: Directory) {
        self.places[at].directory = directory;
        let others = self.running().into_iter().filter(|other| *other != at);
        let versions: Vec<VersionVector> = others
            .collect::<Vec<_>>()
            .into_iter()
            .map(|other| self.site(other).inspect().version())
            .collect();
        for one in &mut self.history.0 {
            one.is_safe &= versions.iter().any(|version| {
                one.frame
                    .is_some_and(|number| version.of(one.incarnation) >= number)
            });
        }
    }

    /// Ends a site's process. Operations that are in no frame were not acknowledged.
    pub(crate) fn stop(&mut self, at: usize) {
        for other in 0..self.places.len() {
            self.unlink(at, other);
        }
        if self.places[at].site.is_some() {
            self.close_shop(at);
            self.leave_shared_log(at);
        }
        if let Some(site) = self.places[at].site.take() {
            self.drop_calls(site.id());
            self.replace_connection(at);
            self.history
                .0
                .retain(|one| one.incarnation != site.id() || one.frame.is_some());
        }
    }

    /// Appends the changes since the last commit to the WAL.
    pub(crate) fn commit(&mut self, at: usize) {
        let (incarnation, version) = (self.site(at).id(), self.site(at).inspect().version());
        let new = self.commit_frames(at);
        self.note_frames(at, new, incarnation, version);
        // What is in no frame has changed nothing.
        self.history
            .0
            .retain(|one| one.incarnation != incarnation || one.frame.is_some());
    }

    /// Appends the changes since the last commit to the WAL, and returns the new frames.
    pub(crate) fn commit_frames(&mut self, at: usize) -> Vec<Frame> {
        let now = self.clocks(at);
        let Place {
            directory, site, ..
        } = &mut self.places[at];
        let from = directory.wal.frames.len();
        site.as_mut()
            .expect("the site runs")
            .commit(&mut directory.wal, now);
        directory.since(from)
    }

    /// Records what new frames of the WAL mean for the history. `version` is that before them.
    fn note_frames(
        &mut self,
        at: usize,
        new: Vec<Frame>,
        incarnation: ReplicaId,
        mut version: VersionVector,
    ) {
        for frame in new {
            if frame.incarnation == incarnation {
                self.note_left_expiries(at, &version);
                self.note_frame(&frame);
            }
            version.join(&up_to(frame.incarnation, frame.last));
        }
    }

    /// Makes the WAL durable, and acknowledges the operations in it.
    pub(crate) fn sync(&mut self, at: usize) {
        self.commit(at);
        self.places[at].directory.sync();
        self.acknowledge(at);
        self.hand_over_units(at);
    }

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
            .0
            .iter_mut()
            .filter(|one| one.incarnation == incarnation && is_done(one.frame));
        done.for_each(|one| one.is_safe = true);
    }

    /// Passes an event to a site, and carries out the effects.
    pub(crate) fn step(&mut self, at: usize, input: Input<'_>) {
        self.commit(at);
        let (now, incarnation, version) = (
            self.clocks(at),
            self.site(at).id(),
            self.site(at).inspect().version(),
        );
        let was_loading = self.site(at).is_loading();
        let Place {
            directory, site, ..
        } = &mut self.places[at];
        let (from, mut effects) = (directory.wal.frames.len(), Vec::new());
        site.as_mut()
            .expect("the site runs")
            .step(input, &mut directory.wal, now, &mut effects);
        let new = directory.since(from);
        self.note_frames(at, new, incarnation, version);
        if self.site(at).id() != incarnation {
            self.end_incarnation(incarnation, &effects);
        }
        for effect in effects {
            self.carry_out(at, effect);
        }
        if was_loading && !self.site(at).is_loading() {
            self.trace(|| format!("s{at} is open"));
            if let Err(problem) = self.check_content(at) {
                self.problem.get_or_insert(problem);
            }
        }
    }

    fn carry_out(&mut self, at: usize, effect: Effect) {
        match effect {
            Effect::Send(name, message) => {
                let message = message.into_vec();
                let linked =
                    self.links
                        .iter()
                        .copied()
                        .find_map(|(one, other)| match (one, other) {
                            _ if one == at && self.is_named(other, name) => Some(other),
                            _ if other == at && self.is_named(one, name) => Some(one),
                            _ => None,
                        });
                if let Some(to) = linked.or_else(|| self.asked_by_reader(at, name)) {
                    self.send(at, to, message);
                }
            }
            Effect::Unlink(name, reason) => {
                self.trace(|| format!("s{at} ends its link to {name}: {}", reason.text));
                let others: Vec<usize> = (0..self.places.len())
                    .filter(|other| self.is_named(*other, name))
                    .collect();
                if reason.text.contains("each lack changes") {
                    self.hopeless = others.first().copied();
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
                if let Some((position, size)) = self.places[at].directory.save(step) {
                    self.acknowledge(at);
                    self.step(at, Input::SnapshotSaved(WalOffset(position), size));
                }
            }
            Effect::Answer(number, outcome) if self.serve_buyer(at, number, &outcome) => {}
            Effect::Answer(number, outcome) if self.end_access(at, number, &outcome) => {}
            Effect::Answer(number, outcome) if self.end_pipelined(at, number, &outcome) => {}
            Effect::Answer(number, outcome) => self.end_call(at, number, &outcome),
            Effect::SharedLog(ask) => self.ask_engine(at, ask),
            Effect::DropWalBefore(position) => {
                self.places[at].directory.drop_wal_before(position.0);
            }
            Effect::LinkState(name, state) => {
                self.has_merged |= state.ends_with("merging");
                if self.has_merged
                    && !self.class.loses_directories()
                    && self.class.event != Event::Split
                {
                    self.problem
                        .get_or_insert(format!("s{at} merges snapshots although no WAL was lost"));
                }
                self.trace(|| format!("s{at} tells of {name}: {state}"));
            }
            Effect::Confirmed | Effect::Publish { .. } | Effect::Subscribers(..) => {}
        }
    }

    pub(crate) fn is_named(&self, at: usize, name: NodeName) -> bool {
        self.places[at].name == name.as_str()
    }

    /// Links two sites, if both agree and every direction works.
    fn connect(&mut self, at: usize, other: usize) {
        let is_cut = self.cuts.contains(&(at, other)) || self.cuts.contains(&(other, at));
        if at == other
            || is_cut
            || self
                .places
                .get(other)
                .is_none_or(|place| place.site.is_none())
        {
            return;
        }
        let (ours, theirs) = (
            self.site(at).hello(0, Vec::new()),
            self.site(other).hello(0, Vec::new()),
        );
        let (here, there) = (self.site(at).link(&theirs), self.site(other).link(&ours));
        match (here, there) {
            (Ok(true), Ok(true)) => _ = self.links.insert((at.min(other), at.max(other))),
            (Ok(true), _) => self.site_unlinked(at, other),
            (_, Ok(true)) => self.site_unlinked(other, at),
            _ => {}
        }
    }

    /// Ends the link between two sites, if there is one. What is on its way is lost.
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

    fn site_unlinked(&mut self, at: usize, other: usize) {
        let name = NodeName::new(&self.places[other].name);
        self.step(at, Input::Unlinked(name));
    }

    /// Lets a site do its periodic work, and offers room to its links and its disk.
    pub(crate) fn round(&mut self, at: usize) {
        self.commit(at);
        self.set_time(at);
        self.step(at, Input::Tick);
        self.commit_expired(at);
        if !self.site(at).is_behind() {
            self.places[at].directory.note_caught_up();
        }
        if self.sabotage == Some(Sabotage::DropsWal) {
            let directory = &mut self.places[at].directory;
            let covered = directory.last_snapshot();
            directory.drop_wal_before(covered);
        }
        if self.site(at).is_snapshotting() {
            self.step(at, Input::SnapshotRoom);
        }
        for other in 0..self.places.len() {
            if self.links.contains(&(at.min(other), at.max(other))) {
                let name = NodeName::new(&self.places[other].name);
                self.step(at, Input::Room(name, CHUNK * 100));
            }
        }
        self.save_escrow(at, 4);
    }

    /// Ends all faults and waits until all sites have the same version.
    pub(crate) fn calm(&mut self) -> Result<(), String> {
        self.cuts.clear();
        self.delays.values_mut().for_each(|delay| delay.until = 0);
        self.class.loses = false;
        for at in 0..self.places.len() {
            if self.places[at].site.is_none() {
                self.start(at);
            }
        }
        for round in 0..300 {
            self.now += 200;
            // If both sites of a link lost what their directories had, only the operator can help.
            let may_help = self.class.loses_directories() && round > 100;
            if let Some(at) = self.hopeless.take().filter(|_| may_help) {
                self.stop(at);
                self.lose_directory(at, Directory::default());
                self.start(at);
            }
            for at in self.running() {
                self.round(at);
                self.save_escrow(at, 1);
            }
            while self.deliver() {}
            let running = self.running();
            let versions: Vec<VersionVector> = running
                .iter()
                .map(|at| self.site(*at).inspect().version())
                .collect();
            let first = versions
                .iter()
                .fold(VersionVector::default(), Lattice::joined);
            let is_idle = running.iter().all(|at| {
                let site = self.site(*at);
                !site.is_loading()
                    && !site.is_snapshotting()
                    && site.keys_with_missing_values().is_empty()
            });
            if is_idle && versions.iter().all(|version| *version == first) {
                return Ok(());
            }
        }
        let state = |at: usize| {
            let site = self.places[at].site.as_ref()?;
            let (loads, begin) = (site.is_loading(), self.places[at].directory.wal.begin());
            let links: Vec<_> = site
                .peers()
                .filter(|(_, peer)| peer.is_linked())
                .map(|(name, _)| name)
                .collect();
            Some(format!(
                "\ns{at} ({}) loads: {loads}, WAL from {begin}, linked to {links:?}, has {:?}",
                site.id(),
                site.inspect().version()
            ))
        };
        let states: String = (0..self.places.len()).filter_map(state).collect();
        Err(format!("the sites do not come to rest{states}"))
    }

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
