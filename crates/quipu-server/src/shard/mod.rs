//! Everything that belongs to one range of keys: its content and log, its links to other sites, and the clients that wait for either.
//!
//! Most servers have one shard with all keys. All commands use the shard that the server has entered.

pub(crate) mod backlog;
pub(crate) mod eviction;
pub(crate) mod home_health;
pub(crate) mod requests;
pub(crate) mod saves;

use std::cell::{Cell, Ref, RefCell, RefMut};
use std::collections::BTreeMap;
use std::fs::File;
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::rc::{Rc, Weak};

use quipu_crdt::NodeName;
use quipu_site::{Effect, EngineRequest, Outcome, Site, Task};
use quipu_store::{Lookups, lean};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{Notify, watch};

use crate::logging::Logger;
use crate::migration::Saves;
use crate::registry::outgoing::Held;
use crate::replication::handshake::{EndedLink, Link};
use crate::replication::shared_log::NatsSession;
use crate::server::{Client, Server};
use crate::shard::eviction::Eviction;
use crate::shard::home_health::HomeWatch;
use crate::shard::requests::Queues;
use crate::storage::wal::FileWal;

pub(crate) struct Shard {
    /// The number of the range, or 0 for all keys.
    pub(crate) range: u16,
    /// The data directory.
    pub(crate) directory: PathBuf,
    /// The lock that keeps other servers out of the directory.
    _lock: File,
    /// The keyspace and its replication.
    pub(crate) site: Site,
    pub(crate) wal: FileWal,
    /// The connections to other sites.
    pub(crate) links: BTreeMap<NodeName, Link>,
    pub(crate) ended_links: BTreeMap<NodeName, EndedLink>,
    /// Every connection to another site holds a copy, from its handshake on.
    pub(crate) connections: Rc<()>,
    /// The addresses of sites to connect to.
    pub(crate) dials: UnboundedSender<String>,
    /// Requests to the engine of the shared log, and the other end for the task that carries them out.
    pub(crate) asks: UnboundedSender<EngineRequest>,
    pub(crate) asked: Option<UnboundedReceiver<EngineRequest>>,
    pub(crate) session: Weak<NatsSession>,
    /// Published messages for read replicas.
    pub(crate) readers: Rc<crate::replication::handshake::Feed>,
    /// The buffer for effects of the site's machine.
    pub(crate) effects: Vec<Effect>,
    /// Problems of links, for the operator.
    pub(crate) logger: Logger,
    pub(crate) home_watch: HomeWatch,
    pub(crate) eviction: Eviction,
    /// All keys that expired up to this time were reported.
    pub(crate) expired: u64,
    /// True once the site had everything in the log that all sites share. Before that, clients could find an older state.
    pub(crate) is_current: bool,
    /// The latest copy whose end the site's machine knows.
    pub(crate) last_snapshot: Option<u64>,
    /// True while writes wait for a commit or for the disk, and the signal that they may continue.
    pub(crate) is_backlogged: Cell<bool>,
    pub(crate) backlog_cleared: Rc<Notify>,
    /// Wakes the task that commits changes.
    pub(crate) changed: Rc<Notify>,
    /// Wakes links when there are frames to send or to confirm.
    pub(crate) news: watch::Sender<u64>,
    /// Wakes clients that wait for other sites.
    pub(crate) confirmed: watch::Sender<u64>,
    /// Replies that wait for the log.
    pub(crate) held: Vec<Held>,
    /// The ends of requests for which clients wait.
    pub(crate) answers: BTreeMap<u64, Outcome>,
    pub(crate) saves: Saves,
    pub(crate) queues: Queues,
    /// The clients that wait for elements, and what they have called, by request.
    pub(crate) blocked: BTreeMap<u64, (Rc<Client>, Task)>,
}

impl Shard {
    pub(crate) fn new(
        range: u16,
        directory: PathBuf,
        lock: File,
        site: Site,
        log: FileWal,
        logger: Logger,
        dials: UnboundedSender<String>,
    ) -> Self {
        let ((news, _), (confirmed, _)) = (watch::channel(0), watch::channel(0));
        let (asks, asked) = unbounded_channel();
        Self {
            range,
            directory,
            _lock: lock,
            site,
            wal: log,
            links: BTreeMap::new(),
            ended_links: BTreeMap::new(),
            connections: Rc::new(()),
            dials,
            asks,
            asked: Some(asked),
            session: Weak::new(),
            readers: Rc::default(),
            effects: Vec::new(),
            logger,
            home_watch: HomeWatch::default(),
            eviction: Eviction::default(),
            expired: 0,
            is_current: false,
            last_snapshot: None,
            is_backlogged: Cell::new(false),
            backlog_cleared: Rc::new(Notify::new()),
            changed: Rc::new(Notify::new()),
            news,
            confirmed,
            held: Vec::new(),
            answers: BTreeMap::new(),
            saves: Saves::default(),
            queues: Queues::default(),
            blocked: BTreeMap::new(),
        }
    }
}

impl Shard {
    /// Returns true if commands that the home of all keys runs can run here.
    pub(crate) fn decides_about_all(&self) -> bool {
        !self.site.may_forward() || self.site.is_here(&self.site.place_of(b"", true, true))
    }
}

impl Deref for Server {
    type Target = Shard;

    #[inline]
    fn deref(&self) -> &Shard {
        &self.shard
    }
}

impl DerefMut for Server {
    #[inline]
    fn deref_mut(&mut self) -> &mut Shard {
        &mut self.shard
    }
}

impl Server {
    /// Returns true if this server has several shards.
    #[inline]
    pub(crate) const fn is_divided(&self) -> bool {
        !self.others.is_empty()
    }

    /// Enters a shard. Returns false if this server does not have it.
    #[inline]
    pub(crate) fn enter(&mut self, range: u16) -> bool {
        self.shard.range == range || self.exchange(range)
    }

    #[cold]
    fn exchange(&mut self, range: u16) -> bool {
        let Some(other) = self.others.iter_mut().find(|other| other.range == range) else { return false };
        std::mem::swap(&mut self.shard, other);
        true
    }

    /// Returns all shards. The entered one is the first.
    pub(crate) fn shards(&self) -> impl Iterator<Item = &Shard> {
        std::iter::once(&self.shard).chain(&self.others).map(|shard| &**shard)
    }

    /// Does the same for changes.
    pub(crate) fn shards_mut(&mut self) -> impl Iterator<Item = &mut Shard> {
        std::iter::once(&mut self.shard).chain(&mut self.others).map(|shard| &mut **shard)
    }

    /// Returns the sum of a number over all shards.
    pub(crate) fn sum(&self, number: impl Fn(&Shard) -> u64) -> u64 {
        self.shards().map(number).sum()
    }

    /// Returns the lookups in all shards.
    pub(crate) fn lookups(&self) -> Lookups {
        let all = self.shards().map(|shard| shard.site.store.lookups());
        all.fold(Lookups::default(), |sum, more| Lookups {
            found: sum.found + more.found,
            missed: sum.missed + more.missed,
            expired: sum.expired + more.expired,
            evicted: sum.evicted + more.evicted,
            removed: sum.removed + more.removed,
        })
    }

    /// Returns the ranges of all shards, ascending.
    pub(crate) fn held(&self) -> Vec<u16> {
        let mut held: Vec<u16> = self.shards().map(|shard| shard.range).collect();
        lean::sort(&mut held);
        held
    }

    pub(crate) fn holds(&self, range: u16) -> bool {
        self.shards().any(|shard| shard.range == range)
    }

    /// Returns the shard that runs commands without keys: the one that this server has had for the longest time.
    pub(crate) fn first(&self) -> u16 {
        self.order.first().copied().unwrap_or(self.shard.range)
    }

    /// Returns true if the entered shard is that one. It also does the periodic work of the whole server.
    pub(crate) fn is_first(&self) -> bool {
        self.shard.range == self.first()
    }

    pub(crate) fn add(&mut self, shard: Shard) {
        self.order.push(shard.range);
        self.others.push(Box::new(shard));
    }

    /// Removes a shard that no task uses any more, unless it is the only one.
    pub(crate) fn remove(&mut self, range: u16) {
        self.order.retain(|held| *held != range);
        self.enter(self.first());
        self.others.retain(|other| other.range != range);
    }
}

/// The server, as the tasks of one shard use it.
pub(crate) struct Handle {
    server: Rc<RefCell<Server>>,
    range: u16,
}

impl Handle {
    pub(crate) fn new(server: Server) -> Rc<Self> {
        let range = server.first();
        Rc::new(Self { server: Rc::new(RefCell::new(server)), range })
    }

    /// Returns the server for the tasks of another shard.
    #[inline]
    pub(crate) fn of(self: &Rc<Self>, range: u16) -> Rc<Self> {
        if range == self.range {
            Rc::clone(self)
        } else {
            Rc::new(Self { server: Rc::clone(&self.server), range })
        }
    }

    #[inline]
    pub(crate) fn borrow(&self) -> Ref<'_, Server> {
        if self.server.borrow().shard.range != self.range {
            self.server.borrow_mut().enter(self.range);
        }
        self.server.borrow()
    }

    #[inline]
    pub(crate) fn borrow_mut(&self) -> RefMut<'_, Server> {
        let mut server = self.server.borrow_mut();
        server.enter(self.range);
        server
    }
}
