//! The state that all shards of a server have in common.

use std::sync::OnceLock;
use std::time::Instant;

use quipu_store::{Gauges, Store};

use super::script::PausedScript;
use crate::clock;
use crate::config::Config;
use crate::logging::Logger;
use crate::metrics::counters::Counters;
use crate::metrics::latency::Latency;
use crate::migration::state::Migration;
use crate::pubsub::channels::Channels;
use crate::pubsub::congestion::Congestion;
use crate::pubsub::feed::Relay;
use crate::pubsub::keyspace_events::{Events, Notifier};
use crate::pubsub::tracking::{Tracking, TrackingMode, redirect};
use crate::registry::Clients;
use crate::registry::client::Client;
use crate::registry::pause::Pause;

/// The parts of a server that any shard may use.
pub(crate) struct Global {
    pub(crate) config: Config,
    pub(crate) logger: Logger,
    pub(crate) clients: Clients,
    pub(crate) pause: Pause,
    pub(crate) script: PausedScript,
    pub(crate) channels: Channels,
    pub(crate) relay: Relay,
    pub(crate) congestion: Congestion,
    pub(crate) events: Events,
    pub(crate) tracking: Tracking,
    pub(crate) migration: Migration,
    pub(crate) counters: Counters,
    pub(crate) latency: Latency,
}

impl Global {
    pub(crate) fn new(config: Config, logger: Logger) -> Self {
        Self {
            config,
            clients: Clients::new(logger.clone()),
            logger,
            pause: Pause::default(),
            script: PausedScript::default(),
            channels: Channels::default(),
            relay: Relay::default(),
            congestion: Congestion::default(),
            events: Events::default(),
            tracking: Tracking::default(),
            migration: Migration::default(),
            counters: Counters::default(),
            latency: Latency::default(),
        }
    }

    /// Returns true while a script is paused.
    #[inline]
    pub(crate) const fn has_script(&self) -> bool {
        self.script.is_some()
    }

    /// Returns a line of `CLIENT LIST`.
    pub(crate) fn describe_client(&self, client: &Client, now: u64) -> String {
        let tracking = self.tracking.mode(client.id);
        let flags = tracking.map(TrackingMode::flags).unwrap_or_default();
        client.describe(now, &flags, redirect(tracking))
    }

    /// Returns the measures for the budgets of scripts.
    pub(crate) fn gauges(&self) -> Gauges {
        static BEGIN: OnceLock<Instant> = OnceLock::new();
        Gauges { clock: || BEGIN.get_or_init(clock::instant).elapsed(), allocated: self.config.allocated }
    }

    /// Disconnects the largest clients if all together exceed `maxmemory-clients`.
    #[inline]
    pub(crate) fn enforce_budget(&mut self) {
        self.clients.enforce_budget(self.config.max_memory);
    }

    /// Recomputes the backpressure of the queues to other servers.
    pub(crate) fn update_relay_congestion(&mut self) {
        self.congestion.update(None, self.relay.pressure());
    }

    pub(super) const fn notifier<'a>(&'a self, store: &'a mut Store) -> Notifier<'a> {
        Notifier { events: &self.events, channels: &self.channels, store }
    }
}
