//! `quipu serve`: runs a [`quipu_site`] with clients, a durable log and links to other sites.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! ```no_run
//! use quipu_server::{Config, serve};
//!
//! let config = Config {
//!     site: Some("paris".into()),
//!     data: "./paris".into(),
//!     ..Config::default()
//! };
//! serve(config, |ready| println!("listens on {}", ready.port), |level, message| println!("{level}: {message}"))?;
//! # Ok::<(), quipu_server::StartError>(())
//! ```
//!
//! One thread runs everything that touches the store: clients, links to other sites, periodic work. Other threads
//! sync the WAL and write snapshots. The changes of one turn of the event loop form one frame.
//!
//! # Layers
//! Each directory is a layer, and imports only from lower rows. Its `mod.rs` lists its files.
//!
//! | layer | content |
//! |---|---|
//! | `loading.rs`, `first_start.rs` | the clients while the data directory is read; the wait before a new cluster |
//! | `http` | JSON over HTTP |
//! | `client` | connections, sessions, and the commands of the server |
//! | `lifecycle` | start, background tasks, range moves, stop |
//! | `replication` | the tasks of links and of the shared log |
//! | `settings` | settings by name: their table, their sources, `redis.conf` |
//! | `status` | `INFO` and Prometheus metrics |
//! | `server` | all shards, and the state that clients share |
//! | `shard`, `acl` | one range of keys: commits, effects, eviction; users and permissions |
//! | `link`, `cluster` | the state of links; the servers that hold each range |
//! | `pubsub` | channels, keyspace events, tracking, `MONITOR` |
//! | `split` | the division of stopped servers into more ranges |
//! | `registry` | connected clients, their buffers and their replies |
//! | `nats`, `migration`, `offline` | the client of JetStream; import from Redis; backup, restore and repair |
//! | `net`, `storage`, `info`, `metrics` | sockets and wire formats; the WAL and snapshots; the fields of `INFO`; measurements |
//! | `config`, and the other files beside `lib.rs` | the configuration, clocks, logging, errors, tasks, hash slots |
//!
//! `decoders.rs` feeds the fuzzers with everything that reads untrusted bytes.
//!
//! The tests of whole servers are in `tests/server`.

mod acl;
mod client;
mod clock;
mod cluster;
mod config;
#[doc(hidden)]
pub mod decoders;
mod error;
mod first_start;
mod http;
pub mod info;
mod lifecycle;
mod link;
mod loading;
mod logging;
mod metrics;
pub mod migration;
mod nats;
mod net;
pub mod offline;
mod pubsub;
mod registry;
mod replication;
mod server;
pub mod settings;
mod shard;
mod shell;
mod slots;
pub mod split;
mod status;
mod storage;
mod tasks;

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::task::LocalSet;

use crate::acl::Renames;
use crate::client::commands::catalog;
use crate::client::listen;
use crate::lifecycle::{background, ownership, start, stop};
use crate::net::limits;
use crate::net::tls::{Certificates, fill_random};
use crate::server::Startup;
use crate::shard::Global;
use crate::storage::loading::bytes_to_load;
pub use config::failover::Failover;
pub use config::holding::Holding;
pub use config::network::{
    Http, MIN_TOKEN_SECRET, ParseTlsRuleError, SharedLog, Tls, TlsRule, UnixSocket,
};
pub use config::service::{LogFormat, ServiceConfig};
pub use config::url::{Location, ParseUrlError, ServerUrl};
pub use config::{Config, DEFAULT_PORT, Fsync, ParseFsyncError, SettingsFile, size};
pub use error::StartError;
pub use http::{Claims, serve_router};
pub use lifecycle::ownership::start::{check_layout, plan_ranges};
use logging::Logger;
pub use logging::{Level, ParseLevelError};
pub use net::error::{PemError, TlsError};
pub use net::pem::explain_certificate_error;
pub use net::remote::{Remote, RemoteConnection};
pub use net::remote_error::RemoteErrorKind;
pub use net::resp::split_args;
pub use quipu_crdt::NodeName;
pub use quipu_site::ownership::LayoutError;
pub use quipu_site::{Role, SpaceLevel, join_address, split_address};
pub use quipu_store::{
    ELECTED, FORMAT, Mode, OLDEST_WRITTEN, Policy, Preset, RaceKind, glob_matches, prefix_of,
    prefix_warning, presets,
};
use server::Server;
pub use shell::shell_quote;
pub use slots::{Range, format_ranges, numbers, slot};
use tasks::{essential, spawn};

/// Checks the text of an ACL file. `name` identifies it in the error.
///
/// # Errors
/// The messages about all invalid lines.
pub fn check_users(name: &str, text: &str) -> Result<(), impl std::error::Error + use<>> {
    acl::file::parse(catalog(), name, text).map(drop)
}

/// Information about a server that has started listening.
#[derive(Clone, Debug)]
pub struct Ready {
    /// The site's name.
    pub site: String,
    /// The TCP port that the server has bound.
    pub port: u16,
    /// The names of the other members.
    pub others: Vec<String>,
    /// Messages about the start, for the operator.
    pub notes: Vec<String>,
    /// One line for the operator about each HTTP listener.
    pub http: Vec<String>,
}

/// Runs a server until SIGINT, SIGTERM or `SHUTDOWN`. Calls `ready` once it listens, and `log` with later messages.
/// Returns at once, without calling `ready`, if the keys are sharded and the server holds no range.
///
/// # Errors
/// [`StartError`] if the server cannot start, or cannot save its latest changes.
pub fn serve(
    config: Config,
    ready: impl FnOnce(&Ready),
    log: impl Fn(Level, String) + 'static,
) -> Result<(), StartError> {
    serve_boxed(config, Box::new(ready), Rc::new(log))
}

/// Returns a new secret.
///
/// # Errors
/// [`StartError::Runtime`] if the system has no random numbers.
pub fn random_secret() -> Result<String, StartError> {
    let mut secret = [0; 32];
    fill_random(&mut secret).map_err(|error| StartError::Runtime(io::Error::other(error)))?;
    Ok(hex::encode(secret))
}

/// The body of [`serve`]. It is not generic, so the server is compiled once, and not again by the caller.
///
/// Turns `fsync` off for a read replica.
fn serve_boxed(
    mut config: Config,
    ready: Box<dyn FnOnce(&Ready) + '_>,
    log: Rc<dyn Fn(Level, String)>,
) -> Result<(), StartError> {
    if config.is_read_replica() {
        // Everything is in the shared log already.
        config.fsync = Fsync::No;
    }

    let logger = Logger::new(log, config.level);
    if let Some(name) = &config.site {
        logger.add_name(name);
    }
    run(config, ready, logger)
}

/// Fails if a server is meant to link to others, but would refuse them all because it lacks a secret.
fn check_secret(server: &Server) -> Result<(), StartError> {
    let config = &server.global.config;
    let has_others = !config.peers.is_empty()
        || config.shared_log.is_some()
        || server.shards.first().host.site().servers().len() > 1;
    if has_others && server.lacks_secret() {
        return Err(StartError::NoSecret);
    }
    Ok(())
}

/// Checks the configuration, binds the listeners, opens the shards, spawns all tasks, and waits for the stop.
///
/// A lone server that other machines can reach gets a random secret if it has none, so that no site can join. It then
/// refuses to start if its data lists other members. `max_clients` is lowered to fit the limit on open files.
fn run(
    mut config: Config,
    ready: Box<dyn FnOnce(&Ready) + '_>,
    logger: Logger,
) -> Result<(), StartError> {
    config.read_secret_file()?;
    let lacks_secret = config.is_single_without_secret();
    if lacks_secret {
        // Nobody knows a random secret, so no other site can link.
        config.secret = Some(random_secret()?);
    }

    config.check()?;
    let memory = config.allocated.map_or(0, |allocated| allocated());
    let certificates =
        Certificates::load(&config.tls).map_err(|error| StartError::Tls(error.into()))?;

    let runtime = tasks::event_loop()?;
    let _context = runtime.enter();
    let (listeners, port) = runtime.block_on(listen::listen(&config))?;
    let (http_listeners, http) =
        runtime.block_on(http::listen(&config, certificates.acceptor().is_some()))?;

    let mut notes = Vec::new();
    let clients = limits::reserve_files(config.max_clients);
    if clients < config.max_clients {
        notes.push(format!(
            "the maximum number of clients is {clients}, because of the system's limit on open files"
        ));
        config.max_clients = clients;
    }

    let renames = Renames::new(catalog(), &config.renamed_commands, &mut notes)?;
    let deferred = std::mem::take(&mut config.more);

    let ports = loading::Ports {
        clients: &listeners,
        http: http_listeners
            .iter()
            .map(|listener| listener.socket(&certificates))
            .collect(),
        acceptor: certificates.acceptor(),
        max_clients: config.max_clients,
        on_progress: config.service.on_start_progress,
    };
    let ranges = start::initial_ranges(&config);
    let sizes = ranges
        .iter()
        .map(|range| bytes_to_load(&config.directory(*range)));
    let stored_bytes = sizes.sum();
    let mut early_clients = if stored_bytes == 0 && !lacks_secret {
        first_start::wait_for_members(&runtime, &ports, &config)?
    } else {
        Vec::new()
    };
    let (loaded, mut arrivals) =
        loading::run(&runtime, &ports, &logger, stored_bytes, |on_read| {
            start::open_all(&config, port, &ranges, &logger, &mut notes, on_read)
        })?;
    let Some((shards, opened)) = loaded else {
        return Ok(());
    };
    early_clients.append(&mut arrivals);

    let delays = shards.iter().map(|shard| shard.host.site().start_delay());
    if let Some(millis @ 1..) = delays.max() {
        early_clients.clear();
        early_clients = loading::back_off(&runtime, &ports, &logger, Duration::from_millis(millis));
    }

    if lacks_secret {
        if shards.first().host.site().members().len() > 1 {
            return Err(StartError::Open);
        }
        notes.push("other sites cannot join, because --secret is not set".to_owned());
    }

    let local_tasks = LocalSet::new();
    let _local_context = local_tasks.enter();
    let startup = Startup { port, memory };
    let (own_sender, own_connections) = tokio::sync::mpsc::channel(1);
    let server = Rc::new(RefCell::new(Server::new(
        Global::new(config, logger),
        shards,
        catalog(),
        certificates,
        startup,
        own_sender,
    )));
    server.borrow_mut().acl.renames = renames.into();
    settings::running::write_all(&mut server.borrow_mut(), &deferred)?;
    for opened in &opened {
        start::prepare(&server, opened)?;
    }
    check_secret(&server.borrow())?;

    let long_names = server.borrow().shards.long_names();
    let site = server
        .borrow()
        .shards
        .first()
        .host
        .site()
        .name()
        .to_string();
    let others = server
        .borrow()
        .shards
        .first()
        .host
        .site()
        .members()
        .into_keys()
        .filter(|name| *name != site)
        .map(|name| long_names.spell_out(name))
        .collect();
    let site = long_names.spell_out(site);

    let load_signal = signal(SignalKind::user_defined1()).map_err(StartError::Runtime)?;
    let signal = stop::signal()?;
    ready(&Ready {
        site,
        port,
        others,
        notes,
        http,
    });

    for arrival in early_clients {
        listen::admit(&server, arrival);
    }
    for listener in listeners {
        spawn(essential(listen::accept_all(Rc::clone(&server), listener)));
    }
    spawn(essential(listen::accept_own(
        Rc::clone(&server),
        own_connections,
    )));
    for listener in http_listeners {
        spawn(essential(listener.accept_all(Rc::clone(&server))));
    }

    spawn(essential(background::load_users_on(
        load_signal,
        Rc::clone(&server),
    )));
    background::spawn_all(&server, opened);
    local_tasks.block_on(&runtime, stop::wait(&server, signal))?;

    let mut server = server.borrow_mut();
    ownership::shards::remove_last_range(&server);
    server.failure.take().map_or(Ok(()), Err)
}
