//! The server: its shards, and everything that they and its clients share. Only one thread uses it.
//!
//! - `shards.rs`: the shards by range. `handle.rs`: the access of async tasks. `eviction.rs`: `maxmemory`.
//! - `users.rs`: users and their permissions. `configured_users.rs`: those of the site's own files.
//! - `replicated.rs`: the users and functions of all ranges.
//! - `sentinel.rs`: the site that clients of Redis Sentinel are sent to. `quotas.rs`: the limits of HTTP clients.
//! - `probes.rs`: the state of the routes to other servers. `drift`: settings that differ from the truth.

mod configured_users;
pub(crate) mod drift;
mod event_cache;
pub(crate) mod eviction;
pub(crate) mod handle;
pub(crate) mod probes;
pub(crate) mod quotas;
mod replicated;
pub(crate) mod sentinel;
pub(crate) mod shards;
pub(crate) mod users;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;

use quipu_site::ownership::{ProcessView, ShardView};
use quipu_site::{Evictor, Site, TopicKind};
use tokio::net::UnixStream;
use tokio::sync::{Notify, mpsc};

use crate::acl::{Acl, Catalog, DEFAULT};
use crate::clock;
use crate::cluster::Ranges;
use crate::cluster::proxies::Proxies;
use crate::cluster::route::RouteError;
use crate::config::Tunables;
use crate::error::StartError;
use crate::link::secret_check::SecretCheck;
use crate::metrics::command_stats::CommandStats;
use crate::metrics::counters::{Counters, HttpCounters};
use crate::metrics::slow_log::SlowLog;
use crate::migration::state::MAX_RELEASED;
use crate::net::error::TlsError;
use crate::net::pem::explain_certificate_error;
use crate::net::tls::Certificates;
use crate::pubsub::congestion::Pressure;
use crate::pubsub::monitor::Monitors;
use crate::pubsub::tracking::TrackingMode;
use crate::registry::{AdmitError, Client};
use crate::shard::{Global, Shard};
use crate::slots::slot;
use drift::DriftWatch;
use event_cache::EventCache;
pub(crate) use handle::{ServerHandle, ShardHandle, ShardMoved};
use probes::Probes;
use quotas::Quotas;
use replicated::Merged;
use sentinel::Sentinel;
pub(crate) use shards::Shards;

/// The state of a running server.
pub(crate) struct Server {
    pub(crate) shards: Shards,
    pub(crate) global: Global,
    pub(crate) tunables: Tunables,
    /// The servers over which the keys are sharded, if they are.
    pub(crate) ranges: Option<Ranges>,
    pub(crate) proxies: Proxies,
    pub(crate) probes: Probes,
    pub(crate) secret_check: SecretCheck,
    pub(crate) acl: Acl,
    pub(crate) certificates: Certificates,
    /// The reason why the present files of the certificates are not in use.
    pub(crate) certificate_error: Option<String>,
    pub(crate) monitors: Monitors,
    pub(crate) slow_log: SlowLog,
    pub(crate) command_stats: CommandStats,
    pub(crate) http: HttpCounters,
    pub(crate) event_cache: EventCache,
    pub(crate) quotas: Quotas,
    pub(crate) startup: Startup,
    /// Passes in-process connections to the listener, each with the name of its user. `REPLICAOF` uses one.
    pub(crate) own_connections: mpsc::Sender<(UnixStream, String)>,
    /// Notified to begin a clean stop, as by `SHUTDOWN`.
    pub(crate) stop: Rc<Notify>,
    /// The reason for a stop that nobody has asked for.
    pub(crate) failure: Option<StartError>,
    evictor: Evictor,
    /// The versions of the shards' reserved keys after the latest [`Server::merge_shared`].
    merged: Merged,
    /// The configured users of each range that has not applied them yet.
    pending_users: BTreeMap<u16, configured_users::Pending>,
    sentinel: Sentinel,
    pub(crate) drift: DriftWatch,
}

/// Values that are fixed when the server starts.
#[derive(Clone, Copy)]
pub(crate) struct Startup {
    pub(crate) port: u16,
    /// The memory that was allocated before the data was read, in bytes.
    pub(crate) memory: u64,
}

impl Server {
    pub(crate) fn new(
        mut global: Global,
        shards: Shards,
        catalog: &'static Catalog,
        certificates: Certificates,
        startup: Startup,
        own_connections: mpsc::Sender<(UnixStream, String)>,
    ) -> Self {
        let Global { config, broker, .. } = &mut global;
        broker.inherit_loss(
            shards
                .iter()
                .filter_map(|shard| shard.unreported.inherited())
                .max(),
        );
        let ranges = config
            .ranges
            .as_ref()
            .map(|holding| Ranges::new(holding, config, startup.port, broker));

        Self {
            shards,
            global,
            tunables: Tunables::default(),
            ranges,
            proxies: Proxies::default(),
            probes: Probes::default(),
            secret_check: SecretCheck::new(clock::monotonic()),
            acl: Acl::new(catalog),
            certificates,
            certificate_error: None,
            monitors: Monitors::default(),
            slow_log: SlowLog::default(),
            command_stats: CommandStats::default(),
            http: HttpCounters::default(),
            event_cache: EventCache::default(),
            quotas: Quotas::default(),
            startup,
            own_connections,
            stop: Rc::default(),
            failure: None,
            evictor: Evictor::default(),
            merged: Vec::new(),
            pending_users: BTreeMap::new(),
            sentinel: Sentinel::default(),
            drift: DriftWatch::default(),
        }
    }

    #[inline]
    pub(crate) fn shard(&self, range: u16) -> Result<&Shard, ShardMoved> {
        self.shards.get(range).ok_or(ShardMoved)
    }

    /// Returns the shard of a range, with the global state that its methods take.
    #[inline]
    pub(crate) fn shard_mut(
        &mut self,
        range: u16,
    ) -> Result<(&mut Shard, &mut Global), ShardMoved> {
        let shard = self.shards.get_mut(range).ok_or(ShardMoved)?;
        Ok((shard, &mut self.global))
    }

    #[inline]
    pub(crate) fn site(&self, range: u16) -> Result<&Site, ShardMoved> {
        Ok(self.shard(range)?.host.site())
    }

    #[inline]
    pub(crate) fn site_mut(&mut self, range: u16) -> Result<&mut Site, ShardMoved> {
        Ok(self.shard_mut(range)?.0.host.site_mut())
    }

    /// Returns the time of the first shard, in milliseconds since 1970.
    pub(crate) const fn now(&self) -> u64 {
        self.shards.first().host.site().now()
    }

    /// Does the periodic work of one shard. The tick of the first shard also does the server-wide work.
    pub(crate) fn tick(&mut self, range: u16) {
        if range == self.shards.first().range() && !self.global.script.is_paused() {
            self.refresh_users();
            self.tick_migration();
            self.tick_clients();
            self.event_cache.clear();
            drift::log_changes(self);
            (self.global.config.purge_thread)();
        }

        if let Some(shard) = self.shards.get_mut(range) {
            let is_new = shard.host.site().is_loading() && shard.host.site().cluster() == 0;
            shard.tick(&mut self.global);
            if is_new && !shard.host.site().is_loading() && self.global.config.shared_log.is_none()
            {
                self.global
                    .logger
                    .notice("all sites in --peer are new, so this one has created their cluster");
            }
        }

        eviction::enforce_maxmemory(self, range);
        self.apply_pending_users();
        if self.ranges.is_none() && !self.global.script.is_paused() {
            sentinel::tick(self);
        }
    }

    /// Enforces the memory limit of all clients. Once a second, it also samples the traffic rates, checks each client's
    /// buffers, and closes idle clients.
    fn tick_clients(&mut self) {
        let global = &mut self.global;
        let Counters {
            commands,
            input,
            output,
            ..
        } = global.counters;
        global.pause.tick();
        global.clients.enforce_budget(global.config.max_memory);

        let has_sampled = global
            .counters
            .rates
            .measure(clock::monotonic(), [commands, input, output]);
        if has_sampled {
            self.quotas.forget_idle(clock::monotonic());
            global
                .clients
                .enforce_buffer_limits(global.config.max_memory);
            global
                .clients
                .close_idle(self.tunables.idle_timeout, &|client| {
                    self.monitors.contains(client)
                });
        }
    }

    /// Does the periodic work of [migrations](crate::migration::state). Keeps TTLs held in all shards while a client is
    /// replaying commands, and otherwise releases a batch of them. Logs the state of the Redis master that this server
    /// replicates, and makes that replication fail if this server's ranges have changed.
    fn tick_migration(&mut self) {
        let Global {
            migration, clients, ..
        } = &mut self.global;
        let is_replaying = migration.retain_replayers(&|id| clients.get(id).is_some());
        for shard in self.shards.iter_mut() {
            if is_replaying {
                shard.host.site_mut().begin_replay();
            } else if shard.accepts_writes() {
                shard.host.site_mut().release_expiries(MAX_RELEASED);
            }
        }

        let held = self.shards.ranges();
        let first = self.shards.first_mut();
        let directory = first.directory().to_owned();
        if migration.tick(held, &directory, &mut first.logger) {
            first.notify_progress();
        }
    }

    /// Registers a client. Fails if there are too many.
    pub(crate) fn admit(
        &mut self,
        local: Option<SocketAddr>,
        peer: SocketAddr,
    ) -> Result<Rc<Client>, AdmitError> {
        let client = Client::new(local, peer, DEFAULT, self.now());
        self.global.clients.admit(&self.global.config, client)
    }

    /// Returns the client of a connection to the port for metrics. It is not registered, because that port has its own limit.
    pub(crate) fn admit_probe(
        &mut self,
        local: Option<SocketAddr>,
        peer: SocketAddr,
    ) -> Rc<Client> {
        let client = Client::new(local, peer, DEFAULT, self.now());
        Rc::new(self.global.clients.identify(client))
    }

    /// Registers another client on the connection of `first`, as a WebSocket needs. Fails if there are too many.
    pub(crate) fn admit_sibling(&mut self, first: &Client) -> Result<Rc<Client>, AdmitError> {
        let client = first.sibling(DEFAULT, self.now());
        self.global.clients.admit(&self.global.config, client)
    }

    /// Registers a client of the Unix socket at `path`. Fails if there are too many.
    pub(crate) fn admit_unix(&mut self, path: &str) -> Result<Rc<Client>, AdmitError> {
        let client = Client::over_unix_socket(path, DEFAULT, self.now());
        self.global.clients.admit(&self.global.config, client)
    }

    /// Removes a client whose connection could not be opened. Logs the cause if it is the client's certificate.
    pub(crate) fn drop_unopened(&mut self, client: &Client, error: &std::io::Error) {
        self.global.clients.remove(client);
        if let Some(cause) = explain_certificate_error(error) {
            self.global.logger.log_link_state("a TLS client", cause);
        }
    }

    /// Enables `CLIENT TRACKING` for a client, changes its options, or disables it.
    pub(crate) fn set_tracking(&mut self, client: &Client, mode: Option<TrackingMode>) {
        if self.global.tracking.set_mode(client, mode) {
            for site in self.shards.sites_mut() {
                self.global.tracking.configure(site);
            }
        }
    }

    /// Passes the settings of keyspace notifications to all shards, and through them to the other sites.
    pub(crate) fn apply_event_filter(&mut self) {
        for shard in self.shards.iter_mut() {
            shard
                .host
                .site_mut()
                .set_event_filter(self.global.broker.events().filter());
            shard.request_commit();
        }
    }

    /// Returns the ranges whose keys this server lists and counts for clients.
    pub(crate) fn listed_ranges(&self) -> Vec<u16> {
        let held = self.shards.ranges();
        match &self.ranges {
            Some(ranges) => ranges.slot_map().listed(held),
            None => held,
        }
    }

    /// Returns the host and the port of this server's master, if the slot map has it as a replica.
    pub(crate) fn cluster_master(&self) -> Option<(&str, u16)> {
        let master = self.ranges.as_ref()?.slot_map().own_master()?;
        Some((&master.host, master.port))
    }

    /// Fails unless all keys are in one slot of this server. Without sharding, any keys pass.
    pub(crate) fn check_keys<'a>(
        &self,
        client: &Client,
        keys: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<(), RouteError> {
        match &self.ranges {
            Some(ranges) => ranges.check_keys(client, keys, |range| self.shards.holds(range)),
            None => Ok(()),
        }
    }

    /// Removes a shard that no task uses any more. Invalidates all tracked keys, and disconnects the subscribers of its
    /// shard channels.
    pub(crate) fn remove_shard(&mut self, range: u16) {
        self.shards.remove(range);
        self.global.broker.set_pressure(range, Pressure::default());
        self.global.tracking.invalidate_all(&self.global.clients);

        // Subscribers of its shard channels connect again, and are redirected.
        let moved = self.global.config.range(range);
        self.global
            .broker
            .channels()
            .disconnect_topics(&|kind, name| {
                kind == TopicKind::ShardChannel
                    && moved.is_some_and(|moved| moved.of_slot(slot(name)).number == range)
            });
    }

    /// Reads the certificates again. If that fails, the former ones stay in use, and a new reason is logged.
    pub(crate) fn reload_certificates(&mut self) -> Result<(), TlsError> {
        let result = Certificates::load(&self.global.config.tls);
        let error = result.as_ref().err().map(ToString::to_string);
        if let Some(error) = &error
            && self.certificate_error.as_ref() != Some(error)
        {
            self.global.logger.warn(format!(
                "TLS: {error}; the previous certificate stays in use"
            ));
        }

        self.certificate_error = error;
        self.certificates = result?;
        Ok(())
    }

    /// Counts and logs a panic in a client's command.
    pub(crate) fn report_panic(&mut self, client: &Client) {
        self.global.counters.panics += 1;
        let bug = format!(
            "`{}` panicked and may be incomplete; please report this bug",
            client.command()
        );
        self.global
            .logger
            .warn(format!("client {} is disconnected: {bug}", client.id));
    }

    /// Returns the facts from which the ownership of ranges is decided.
    pub(crate) fn process_view(&self) -> ProcessView {
        let describe = |shard: &Shard| {
            (
                shard.range(),
                ShardView::of(shard.host.site(), shard.has_caught_up()),
            )
        };
        ProcessView {
            now: clock::now().monotonic,
            shards: self.shards.iter().map(describe).collect(),
            others: self.ranges.iter().flat_map(Ranges::announcements).collect(),
        }
    }
}
