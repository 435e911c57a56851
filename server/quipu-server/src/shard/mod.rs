//! A shard: the site of one range of keys, with its WAL, its links, and the clients that wait for either.
//!
//! Most servers have one shard with all keys. Its methods receive the common state as [`Global`].
//!
//! - `runtime.rs`: the calls of the host, and its actions. `tick.rs`: the periodic work.
//! - `execute.rs`: running commands. `error.rs`: why they cannot run.
//! - `script.rs`: the paused script. `requests.rs`: clients of homes.
//! - `publish.rs`: published messages to and from other servers. `eviction.rs`: `maxmemory`.
//! - `saves.rs`: `dump.rdb`. `home_health.rs`: the state of the homes, for the operator.
//! - `election.rs`: the same for an elected home, and the changes of its leader. `lag.rs`: the sites that are ahead.
//! - `disk_space.rs`: a disk that fills. `join.rs`: the progress of a snapshot from the cluster.

mod disk_space;
pub(crate) mod election;
mod error;
pub(crate) mod eviction;
pub(crate) mod execute;
pub(crate) mod global;
mod home_health;
mod join;
mod lag;
mod publish;
mod requests;
mod runtime;
pub(crate) mod saves;
pub(crate) mod script;
mod tick;

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};

use quipu_crdt::NodeName;
use quipu_site::{EngineRequest, Host, Outcome, Site, Task, Wal, split_address};
use quipu_store::{ELECTED, Mode, RESERVED};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{Notify, watch};

use crate::config::network::SharedLog;
use crate::error::StartError;
use crate::link::Links;
use crate::logging::Logger;
use crate::nats::NatsSession;
use crate::pubsub::feed::Feed;
use crate::pubsub::held::HeldMessages;
use crate::pubsub::unreported::UnreportedMark;
use crate::registry::Outgoing;
use crate::storage::wal::FileWal;
use disk_space::SpaceReports;
use election::ElectionWatch;
pub(crate) use error::Unavailable;
use eviction::Eviction;
pub(crate) use global::Global;
use home_health::HomeHealth;
use join::Join;
use lag::Lag;
use publish::Stamp;
use requests::WaitingClients;
use saves::Saves;

/// The host of a shard. It holds the output buffers of the clients whose replies wait for the WAL.
pub(crate) type ShardHost = Host<FileWal, Rc<Outgoing>>;

/// One range of keys, or all keys.
pub(crate) struct Shard {
    /// The site with its WAL.
    pub(crate) host: ShardHost,
    pub(crate) links: Links,
    pub(crate) logger: Logger,
    /// The clients that wait for a home or in a blocking command.
    pub(crate) requests: WaitingClients,
    pub(crate) saves: Saves,
    pub(crate) home_health: HomeHealth,
    pub(crate) election: ElectionWatch,
    pub(crate) lag: Lag,
    /// The marker file which records that other servers may have missed published messages without being notified.
    pub(crate) unreported: UnreportedMark,
    range: u16,
    directory: PathBuf,
    /// The lock that keeps other servers out of the directory.
    _lock: File,
    eviction: Eviction,
    space_reports: SpaceReports,
    /// The snapshot from the cluster that is being loaded.
    join: Option<Join>,
    dials: UnboundedSender<String>,
    engine_requests: UnboundedSender<EngineRequest>,
    nats: Weak<NatsSession>,
    /// The queue of published messages for read replicas.
    read_replicas: Rc<Feed>,
    /// Published messages of other sites that wait for the writes that preceded them.
    held_messages: HeldMessages,
    stamp: Option<Stamp>,
    /// The homes of strong keys whose loss was reported to tracking clients.
    lost_homes: BTreeSet<NodeName>,
    /// True once the site has loaded its data and caught up with the shared log. Before that, clients could read an
    /// older state. It stays false without a shared log.
    has_caught_up: bool,
    commit_requested: Rc<Notify>,
    writes_resumed: Rc<Notify>,
    /// See [`Shard::notify_progress`].
    progress: watch::Sender<()>,
    /// See [`Shard::watch_confirmations`].
    confirmed: watch::Sender<()>,
}

/// The effects of a shard that need the network. Tasks apply them.
pub(crate) struct NetworkEffects {
    /// The addresses of sites to connect to.
    pub(crate) dials: UnboundedReceiver<String>,
    pub(crate) engine_requests: UnboundedReceiver<EngineRequest>,
}

impl Shard {
    pub(crate) fn new(
        range: u16,
        directory: PathBuf,
        lock: File,
        site: Site,
        wal: FileWal,
        logger: Logger,
    ) -> (Self, NetworkEffects) {
        let (dials, dial_receiver) = unbounded_channel();
        let (engine_requests, request_receiver) = unbounded_channel();
        let home_health = HomeHealth::new(&site);
        let unreported = UnreportedMark::open(&directory);
        let lost_until = unreported.inherited().filter(|_| !site.is_read_replica());

        let mut shard = Self {
            host: Host::new(site, wal),
            links: Links::new(lost_until),
            logger,
            requests: WaitingClients::default(),
            saves: Saves::new(),
            home_health,
            election: ElectionWatch::default(),
            lag: Lag::default(),
            unreported,
            range,
            directory,
            _lock: lock,
            eviction: Eviction::default(),
            space_reports: SpaceReports::default(),
            join: None,
            dials,
            engine_requests,
            nats: Weak::new(),
            read_replicas: Rc::new(Feed::after_loss(lost_until)),
            held_messages: HeldMessages::default(),
            stamp: None,
            lost_homes: BTreeSet::new(),
            has_caught_up: false,
            commit_requested: Rc::default(),
            writes_resumed: Rc::default(),
            progress: watch::Sender::new(()),
            confirmed: watch::Sender::new(()),
        };
        shard.track_unlinked_members();

        let effects = NetworkEffects {
            dials: dial_receiver,
            engine_requests: request_receiver,
        };
        (shard, effects)
    }

    /// Returns the number of the range, or 0 for all keys.
    pub(crate) const fn range(&self) -> u16 {
        self.range
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Wakes the task that commits changes.
    pub(crate) fn request_commit(&self) {
        self.commit_requested.notify_one();
    }

    /// Returns the notification that [`Shard::request_commit`] triggers.
    pub(crate) fn commit_requested(&self) -> Rc<Notify> {
        Rc::clone(&self.commit_requested)
    }

    /// Wakes the links, which may have data to send, and clients that wait for a version, an fsync, a save or a
    /// migration.
    pub(crate) fn notify_progress(&self) {
        self.progress.send_replace(());
    }

    /// Returns the notification that the host's backlog is over.
    pub(crate) fn writes_resumed(&self) -> Rc<Notify> {
        Rc::clone(&self.writes_resumed)
    }

    /// Cancels a request that is no longer awaited. Elements that the home popped for it are put back.
    pub(crate) fn abandon_request(&mut self, global: &mut Global, number: u64, task: &Task) {
        match self.requests.remove(number) {
            Some(Outcome::Reply(reply)) => _ = self.put_back(global, task, &reply),
            Some(_) => {}
            None => {
                self.host.site_mut().cancel_request(number);
                if self.host.site().may_forward() {
                    // A link notifies the home.
                    self.notify_progress();
                }
            }
        }
    }

    /// Puts back the popped elements or a stock's units in a result that no client will receive. Returns false if
    /// nothing was put back; `Site::put_back` lists the commands that are not undone.
    ///
    /// Then serves the blocked clients, and requests a commit.
    pub(crate) fn put_back(&mut self, global: &mut Global, task: &Task, result: &[u8]) -> bool {
        let has_elements = self.host.site_mut().put_back(task, result);
        self.serve_blocked(global);
        self.request_commit();
        has_elements
    }

    /// Returns a receiver that wakes at each [`Shard::notify_progress`].
    pub(crate) fn watch_progress(&self) -> watch::Receiver<()> {
        self.progress.subscribe()
    }

    /// Returns a receiver that wakes when a peer or the shared log has confirmed changes.
    pub(crate) fn watch_confirmations(&self) -> watch::Receiver<()> {
        self.confirmed.subscribe()
    }

    /// Returns true if this site can run the commands that need the home of all keys.
    pub(crate) fn is_home_of_all_keys(&self) -> bool {
        !self.host.site().may_forward()
            || self
                .host
                .site()
                .can_run_here(&self.host.site().placement_of_key(b"", Mode::Decisions))
    }

    /// Returns the home of all keys: the fixed home, or the leader that this site knows. Returns `None` if there is no
    /// home or no leader.
    pub(crate) fn home_site(&self) -> Option<NodeName> {
        match self.host.site().home_of(b"")? {
            "" => None,
            ELECTED => self.host.site().election()?.leader,
            fixed => Some(fixed.into()),
        }
    }

    /// Returns true while the site waits for its cluster's data. A witness needs none.
    pub(crate) fn awaits_snapshot(&self) -> bool {
        self.host.site().is_loading() && !self.host.site().is_witness()
    }

    /// Asks for a link to the site with this address.
    pub(crate) fn dial(&self, address: String) {
        // The receiver lives as long as the shard's tasks.
        _ = self.dials.send(address);
    }

    /// Returns the current connection to the shared log.
    pub(crate) fn nats(&self) -> Option<Rc<NatsSession>> {
        self.nats.upgrade()
    }

    pub(crate) fn set_nats(&mut self, session: &Rc<NatsSession>) {
        self.nats = Rc::downgrade(session);
    }

    /// Returns true once the site has loaded its data and caught up with the shared log.
    pub(crate) const fn has_caught_up(&self) -> bool {
        self.has_caught_up
    }

    /// Returns true if the shared log can be reached, and has lost no messages.
    pub(crate) fn follows_shared_log(&self) -> bool {
        if self.host.site().is_witness() {
            return self.nats().is_some_and(|session| !session.is_over());
        }
        self.host.site().shared_log_confirmed_offset().is_some()
            && !self.host.site().has_shared_log_gap()
    }

    /// Returns the number of bytes of the WAL that the shared log lacks. Without an open session, the whole WAL counts.
    pub(crate) fn shared_log_lag(&self) -> u64 {
        if self.host.site().is_witness() {
            return 0;
        }
        self.host.wal().end().since(
            self.host
                .site()
                .shared_log_confirmed_offset()
                .unwrap_or(self.host.wal().begin()),
        )
    }

    /// Returns the host and port of a site that accepts writes, for the clients of a read replica: the first member by
    /// name, even if it is down. Returns an empty host and port 0 if no member is known.
    pub(crate) fn upstream(&self) -> (String, u16) {
        let members = self.host.site().members();
        let address = members
            .values()
            .next()
            .map(|address| SharedLog::direct(address));
        let (host, port) = split_address(address.unwrap_or_default());
        (host.to_owned(), port.unwrap_or(0))
    }

    /// Returns the error for a stop that could not write the latest changes. It names the affected keys.
    pub(crate) fn unsaved(&self) -> StartError {
        let mut keys = self.host.wal().unwritten_keys();
        keys.remove(RESERVED);

        let error = self.host.wal().disk().error();
        StartError::Unsaved {
            error: error.map(|error| error.to_string()).unwrap_or_default(),
            keys,
        }
    }
}
