//! `quipu serve`: runs a [`quipu_site`] with clients, a durable log and links to other sites.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! ```no_run
//! use quipu_server::{Config, Former, Fsync, serve};
//!
//! let config = Config {
//!     site: Some("paris".into()),
//!     bind: vec!["127.0.0.1".parse().unwrap()],
//!     port: 6379,
//!     or_next_port: true,
//!     data: "./paris".into(),
//!     peers: Vec::new(),
//!     log: None,
//!     ranges: None,
//!     announce: None,
//!     fsync: Fsync::Everysec,
//!     password: None,
//!     secret: None,
//!     max_clients: 10_000,
//!     max_clients_per_address: 0,
//!     max_commands: 0,
//!     max_memory: 0,
//!     policy: quipu_server::Policy::None,
//!     samples: 5,
//!     remember_ids: 24 * 3600,
//!     alone: false,
//!     has_moved: false,
//!     former: Former::default(),
//!     allocated: None,
//!     earlier: quipu_server::Earlier::default(),
//!     tls: quipu_server::Tls::default(),
//!     acl_file: None,
//!     http: quipu_server::Http::default(),
//!     level: quipu_server::Level::Notice,
//!     file: None,
//!     more: Vec::new(),
//! };
//! serve(config, |ready| println!("listens on {}", ready.port), |level, news| println!("{level}: {news}"))?;
//! # Ok::<(), quipu_server::StartError>(())
//! ```
//!
//! One thread runs everything that touches the store: clients, links to other sites, periodic work. A second thread
//! writes to the disk. The changes of one turn of the event loop form one frame, which goes to the log and to the other
//! sites.
//!
//! # Code map
//! - `client.rs`, `session.rs`, `resp.rs`: one client's connection, its state, and the Redis protocol. `turn.rs`: the
//!   execution of its input. `outgoing.rs`: replies that wait for the log. `wait_for.rs`: commands that wait for sites.
//! - `buffers.rs`: limits on the memory of clients. `backlog.rs`: writes that wait for the disk.
//! - `listen.rs`, `stream.rs`, `tls.rs`: new connections, plain or encrypted, and their certificates.
//! - `script.rs`: scripts that take long. `pause.rs`: `CLIENT PAUSE`. `eviction.rs`: making room when memory is full.
//! - `commands/`: commands about the server, one file per group. `info.rs`: `INFO`. `metrics.rs`: metrics. `config.rs`: settings.
//! - `acl/`: users and their permissions.
//!   `usage.rs`, `latency.rs`, `footprint.rs`: calls, slow events and memory.
//! - `channels.rs`, `subscribers.rs`: publish and subscribe. `events.rs`: keyspace notifications. `monitor.rs`: `MONITOR`.
//!   `tracking.rs`: `CLIENT TRACKING`.
//! - `http/`: JSON over HTTP.
//! - `homes.rs`: commands that another site runs. `home_watch.rs`: the state of homes, for the operator. `queues.rs`: the keys that
//!   clients wait for. `ranges/`: keys that are spread over servers. `shared_log/`: the shared log in NATS.
//! - `log.rs`, `disk.rs`, `housekeeping.rs`: the log, the thread that writes it, and the one that makes snapshots.
//!   `recovery.rs`, `files.rs`: the start from the data directory, and its files.
//! - `link.rs`, `hello.rs`, `transfer.rs`: links between sites. `reports.rs`: their problems, and those
//!   of the log, for the operator.
//! - `server.rs`: the state that all connections share. `shard.rs`: what belongs to one range of keys.
//!   `start.rs`, `stop.rs`: the beginning and the end of that. `stats.rs`: counts. `clock.rs`: time. `limits.rs`: open files, lost connections.
//! - `tasks.rs`: the event loop and its tasks. `small_map.rs`: a map for a few entries.
//! - `moving/`: moving from Redis and to it.
//! - `decoders.rs`: everything that reads foreign bytes, for fuzzing.
//!
//! The tests of whole servers are in `crates/quipu/tests/serve`.

mod acl;
mod client;
mod clock;
mod cluster;
mod config;
#[doc(hidden)]
pub mod decoders;
mod http;
mod lifecycle;
mod link;
mod logging;
mod metrics;
pub mod migration;
mod nats;
mod net;
mod pubsub;
mod registry;
mod replication;
mod server;
mod shard;
mod slots;
mod small_map;
mod status;
mod storage;
mod tasks;

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use quipu_site::data_dir::OpenError;
use tokio::sync::mpsc;
use tokio::task::{spawn_local, yield_now};
use tokio::time::MissedTickBehavior;

use crate::client::listen;
use crate::lifecycle::range_moves::follow_wishes;
use crate::lifecycle::{start, stop};
use crate::net::{limits, tls};
use crate::replication::relay::relay_all;
use crate::replication::{handshake, shared_log};
use crate::shard::eviction;
use crate::shard::saves::save_all;
pub use cluster::{Holding, Range, numbers, slot};
pub use config::{Config, Earlier, Former, Fsync, SettingsFile, WriteSettings, size};
pub use http::{Http, serve_router};
pub use logging::Level;
use logging::Logger;
pub use net::tls::{Tls, TlsRule, connect, unreadable};
pub use quipu_site::data_dir::{Lost, Repaired};
pub use quipu_store::{FORMAT, Policy};
pub use replication::shared_log::SharedLog;
use server::Server;
use shard::Handle;
pub use storage::recovery::repair;
use tasks::{essential, spawn};

/// Interval of the periodic work.
const TICK: Duration = Duration::from_millis(100);

/// A commit follows when clients were served this many times in a row without sending a command.
const LOOKS: usize = 2;

/// Maximum number of times that clients are served between a change and its commit. Larger frames cost less for each change.
const MAX_YIELDS: usize = 16;

/// Number of commands after which a commit does not wait for more. Even larger frames would only need more memory.
const ENOUGH: u64 = 1000;

/// Minimum growth of the log, in bytes, after which a snapshot of the content is made.
const SNAPSHOT_AFTER: u64 = 64 << 20;

/// Minimum time between the beginnings of two snapshots, in milliseconds.
const SNAPSHOT_EVERY: u64 = 10_000;

/// Size of the chunks in which a snapshot is made; clients are served between them.
const CHUNK: usize = 256 << 10;

/// Maximum number of keys that the message about unsaved changes names.
const NAMED: usize = 10;

/// Information about a server that has begun to listen.
#[derive(Clone, Debug)]
pub struct Ready {
    /// The site's name.
    pub site: String,
    /// The port.
    pub port: u16,
    /// The names of the other members.
    pub others: Vec<String>,
    /// Messages about the start, for the operator.
    pub notes: Vec<String>,
    /// A line about each address for HTTP.
    pub http: Vec<String>,
}

/// An error that prevents the start of a server, or its clean end.
#[derive(Debug)]
pub enum StartError {
    /// A file or directory cannot be used.
    Data {
        /// The file or directory.
        path: PathBuf,
        /// The error.
        error: io::Error,
    },
    /// Another server uses the directory.
    InUse(PathBuf),
    /// Something in the data directory is missing or damaged.
    Directory {
        /// The directory.
        path: PathBuf,
        /// The error.
        error: OpenError,
    },
    /// The repaired directory lacks content that another site must send, and no site is given.
    LacksSnapshot(PathBuf),
    /// The server cannot listen on an address.
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error.
        error: io::Error,
    },
    /// Other machines can reach the address, and the password or the secret is missing.
    Open,
    /// The certificates cannot be used.
    Tls(String),
    /// The file of users cannot be used.
    Users(String),
    /// Other machines can reach the address for HTTP, and the password is missing.
    OpenHttp,
    /// A setting has no such value.
    Setting {
        /// The name of the setting.
        name: String,
        /// The reason.
        reason: &'static str,
    },
    /// The asynchronous runtime cannot be created.
    Runtime(io::Error),
    /// The server has stopped, and the disk refused its latest changes.
    Unsaved {
        /// The error of the disk.
        problem: String,
        /// The keys that were changed.
        keys: BTreeSet<Vec<u8>>,
    },
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Data { path, error } => write!(f, "cannot use `{}`: {error}", path.display()),
            Self::InUse(path) => {
                write!(f, "another server uses `{}`: choose another directory with --data", path.display())
            }
            Self::Directory { path, error: error @ OpenError::Unreadable(..) } => {
                write!(f, "data directory `{}`: {error}", path.display())
            }
            Self::Directory { path, error: error @ OpenError::Missing(name) } if name == "site" => {
                write!(
                    f,
                    "data directory `{}`: {error}; give the name of the site with --site",
                    path.display()
                )
            }
            Self::Directory { path, error } => {
                let path = path.display();
                write!(f, "data directory `{path}`: {error}; recover it with `quipu repair {path}`")
            }
            Self::LacksSnapshot(path) => write!(
                f,
                "the repair of `{}` found no complete snapshot: give the address of another site with --peer, or \
                 repair the damaged directory with --alone",
                path.display()
            ),
            Self::Listen { address, error } => write!(f, "cannot listen on {address}: {error}"),
            Self::Open => f.write_str(
                "other machines can reach this address: set --requirepass (or --aclfile) and --secret",
            ),
            Self::Tls(problem) | Self::Users(problem) => f.write_str(problem),
            Self::OpenHttp => f.write_str(
                "other machines can reach the address of --http: set --requirepass (or --aclfile)",
            ),
            Self::Setting { name, reason } => write!(f, "setting `{name}`: {reason}"),
            Self::Runtime(error) => write!(f, "cannot start: {error}"),
            Self::Unsaved { problem, keys } => {
                write!(f, "stopped, but the latest changes could not be written to disk: {problem}")?;
                let others = keys.len().saturating_sub(NAMED);
                for (index, key) in keys.iter().take(NAMED).enumerate() {
                    let before =
                        if index == 0 { "\nlost here, unless another site has them: " } else { ", " };
                    write!(f, "{before}`{}`", key.escape_ascii())?;
                }
                if others == 0 { Ok(()) } else { write!(f, " and {others} more") }
            }
        }
    }
}

impl std::error::Error for StartError {}

/// Runs a server until SIGINT or SIGTERM stops it. `ready` is called once the server listens, and `tell` with every
/// later message for the operator.
///
/// # Errors
/// [`StartError`] if the server cannot start, or cannot save its latest changes.
pub fn serve(
    config: Config,
    ready: impl FnOnce(&Ready),
    tell: impl Fn(Level, String) + 'static,
) -> Result<(), StartError> {
    serve_boxed(config, Box::new(ready), Rc::new(tell))
}

/// The body of [`serve`]. It is not generic, so the server is compiled once, in this crate, and not again in the caller's.
fn serve_boxed(
    mut config: Config,
    ready: Box<dyn FnOnce(&Ready) + '_>,
    tell: Rc<dyn Fn(Level, String)>,
) -> Result<(), StartError> {
    let is_missing = |arg: &Option<String>| arg.as_ref().is_none_or(String::is_empty);
    let has_login = !is_missing(&config.password) || config.acl_file.is_some();
    if !(config.is_local() || has_login && !is_missing(&config.secret)) {
        return Err(StartError::Open);
    }
    if !(config.http.is_local() || has_login) {
        return Err(StartError::OpenHttp);
    }
    if config.fsync == Fsync::Log && config.log.is_none() {
        let reason = "`log` needs the address of a log that all sites share (--log)";
        return Err(StartError::Setting { name: "fsync".to_owned(), reason });
    }
    if config.log.as_ref().is_some_and(|log| log.only_reads) {
        if config.alone || config.former == Former::Leaves {
            let reason = "this server does not change the cluster: leave out --alone and --rename";
            return Err(StartError::Setting { name: "read-only".to_owned(), reason });
        }
        // Everything is in the log already.
        config.fsync = Fsync::No;
    }
    tasks::block_on(Box::pin(run(config, ready, tell)))
}

async fn run(
    mut config: Config,
    ready: Box<dyn FnOnce(&Ready) + '_>,
    tell: Rc<dyn Fn(Level, String)>,
) -> Result<(), StartError> {
    let startup = config.allocated.map_or(0, |allocated| allocated());
    let keys = config.tls.load().map_err(StartError::Tls)?;
    let (listeners, port) = listen::listen(&config).await?;
    let (entrances, http) = config.http.listen(keys.acceptor.is_some()).await?;
    let mut notes = Vec::new();
    let clients = limits::reserve_files(config.max_clients);
    if clients < config.max_clients {
        notes.push(format!(
            "the maximum number of clients is {clients}, because of the system's limit on open files"
        ));
        config.max_clients = clients;
    }
    let more = std::mem::take(&mut config.more);
    let held = start::held(&config);
    let (mut server, mut begun) = (None, Vec::new());
    for range in held {
        let logger = Logger::new(Rc::clone(&tell), config.level);
        let logger = if config.ranges.is_some() { logger.of_range(range) } else { logger };
        let opened = start::open(&config, port, range, logger)?;
        notes.extend(opened.notes);
        let server = match &mut server {
            None => server.insert(Server::new(config.clone(), port, opened.shard)),
            Some(server) => {
                server.add(opened.shard);
                server.enter(range);
                server
            }
        };
        (server.startup, server.keys) = (startup, keys.clone());
        server.has_open_metrics |= opened.has_open_metrics;
        start::prepare(server, &more, opened.is_renamed).await?;
        begun.push((range, opened.addresses));
    }
    let Some(mut server) = server else { return Ok(()) };
    let site = server.site.name().as_str().to_owned();
    let others = server.site.members().into_keys().filter(|name| *name != site).collect();
    let signal = stop::signal();
    ready(&Ready { site, port, others, notes, http });
    let server = Handle::new(server);
    for (listener, is_encrypted) in listeners {
        spawn(essential(listen::accept_all(Rc::clone(&server), listener, is_encrypted)));
    }
    for entrance in entrances {
        spawn(essential(entrance.accept_all(Rc::clone(&server))));
    }
    for (range, addresses) in begun {
        start::begin(&server, range, addresses);
    }
    spawn(essential(tls::watch_files(Rc::clone(&server))));
    spawn(essential(relay_all(Rc::clone(&server))));
    spawn(essential(follow_wishes(Rc::clone(&server))));
    stop::wait(&server, signal).await
}

/// Begins the work of a shard that follows from time and from what clients do.
fn spawn_duties(server: &Rc<Handle>, addresses: mpsc::UnboundedReceiver<String>) {
    spawn_local(essential(commit_all(Rc::clone(server))));
    spawn_local(essential(release_all(Rc::clone(server))));
    spawn(essential(tick_all(Rc::clone(server))));
    spawn(essential(eviction::make_room(Rc::clone(server))));
    spawn(essential(save_all(Rc::clone(server))));
    spawn(essential(shared_log::serve(Rc::clone(server))));
    spawn(essential(handshake::dial_all(Rc::clone(server), addresses)));
}

/// Commits the changes of each turn as one frame, and makes snapshots in chunks.
async fn commit_all(server: Rc<Handle>) {
    let changed = Rc::clone(&server.borrow().changed);
    loop {
        changed.notified().await;
        // Other clients may have sent commands meanwhile. Their changes go into the same frame.
        let first = server.borrow().stats.commands;
        let (mut quiet, mut commands) = (0, first);
        for _ in 0..MAX_YIELDS {
            yield_now().await;
            let before = std::mem::replace(&mut commands, server.borrow().stats.commands);
            quiet = if commands == before { quiet + 1 } else { 0 };
            if quiet == LOOKS || commands.saturating_sub(first) >= ENOUGH {
                break;
            }
        }
        server.borrow_mut().commit();
        while server.borrow_mut().save_snapshot() {
            yield_now().await;
        }
    }
}

/// Sends replies when the disk's thread has written what they depend on.
async fn release_all(server: Rc<Handle>) {
    let mut progress = server.borrow().wal.disk().progress();
    // The thread ends only with the process.
    while progress.changed().await.is_ok() {
        let mut server = server.borrow_mut();
        server.release();
        server.update_backlog();
        if server.site.is_snapshotting() {
            server.changed.notify_one();
        }
        if server.site.has_unconfirmed() || server.site.take_withheld() {
            server.news.send_modify(|times| *times += 1);
        }
    }
}

async fn tick_all(server: Rc<Handle>) {
    let mut ticks = tokio::time::interval(TICK);
    // After a long tick, others would follow at once, and clients and links would have to wait for all of them.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        server.borrow_mut().tick();
        while server.borrow_mut().expire() {
            yield_now().await;
        }
    }
}
