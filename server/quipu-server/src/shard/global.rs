//! The state that all shards of a server have in common.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use super::script::PausedScript;
use crate::config::Config;
use crate::link::keepalive::Keepalives;
use crate::logging::Logger;
use crate::metrics::counters::Counters;
use crate::metrics::latency::Latency;
use crate::migration::state::Migration;
use crate::nats::signer::Signer;
use crate::pubsub::broker::Broker;
use crate::pubsub::tracking::Tracking;
use crate::registry::Clients;
use crate::registry::pause::Pause;

/// The parts of a server that any shard may use, as one argument. It is a plain record without behaviour:
/// each part keeps its own state private, and callers borrow several of them at once.
pub(crate) struct Global {
    pub(crate) config: Config,
    pub(crate) logger: Logger,
    pub(crate) clients: Clients,
    pub(crate) pause: Pause,
    pub(crate) script: PausedScript,
    pub(crate) broker: Broker,
    pub(crate) tracking: Tracking,
    pub(crate) migration: Migration,
    pub(crate) counters: Counters,
    pub(crate) latency: Latency,
    pub(crate) keepalives: Keepalives,
    pub(crate) signer: Arc<Signer>,
    /// The memory that all ranges exclude from `maxmemory`, in bytes.
    pub(super) excluded_total: Rc<Cell<u64>>,
}

impl Global {
    pub(crate) fn new(config: Config, logger: Logger) -> Self {
        Self {
            signer: Signer::new(&config),
            config,
            clients: Clients::new(logger.clone()),
            logger,
            pause: Pause::default(),
            script: PausedScript::default(),
            broker: Broker::default(),
            tracking: Tracking::default(),
            migration: Migration::default(),
            counters: Counters::default(),
            latency: Latency::default(),
            keepalives: Keepalives::default(),
            excluded_total: Rc::default(),
        }
    }
}
