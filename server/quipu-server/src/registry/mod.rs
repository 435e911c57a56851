//! The registry of connected clients, and the ways to reach them from outside their own tasks.
//!
//! - `client.rs`: one client, and the messages to it. `buffers.rs`: the limits on its memory.
//! - `outgoing.rs`: replies, which wait for the WAL. `pause.rs`: `CLIENT PAUSE`.
//!
//! The *budget* is the limit on the buffers of all clients together: `maxmemory-clients`.

pub(crate) mod buffers;
pub(crate) mod client;
pub(crate) mod outgoing;
pub(crate) mod pause;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use crate::config::Config;
use crate::logging::{Level, Logger};
use crate::net::allowance::{AllowedPlace, ConnectionAllowance};
use crate::net::limits::MAX_REFUSALS;
use buffers::Budget;
pub(crate) use buffers::{Buffer, Buffers};
pub(crate) use client::{Block, Client, ClientState, DeliveryTime, Push};
pub(crate) use outgoing::Outgoing;

/// All connected clients.
pub(crate) struct Clients {
    by_id: BTreeMap<u64, Rc<Client>>,
    last_id: u64,
    budget: Rc<Budget>,
    counts: ClientCounts,
    refusals: ConnectionAllowance,
    logger: Logger,
}

/// The reason why a new client is rejected. It is displayed as the error reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AdmitError {
    #[error("ERR max number of clients reached")]
    TooManyClients,
    #[error("ERR max number of clients from this address reached")]
    TooManyFromAddress,
}

/// The numbers of connections since the start, or since `CONFIG RESETSTAT`.
#[derive(Clone, Copy, Default)]
pub(crate) struct ClientCounts {
    pub(crate) received: u64,
    pub(crate) rejected: u64,
    /// Clients that were disconnected because of `maxmemory-clients`.
    pub(crate) evicted: u64,
    /// Clients that were disconnected because of `client-output-buffer-limit`.
    pub(crate) over_output_limit: u64,
}

impl Clients {
    pub(crate) fn new(logger: Logger) -> Self {
        let budget = Rc::new(Budget::new());
        Self {
            by_id: BTreeMap::new(),
            last_id: 0,
            budget,
            counts: ClientCounts::default(),
            refusals: ConnectionAllowance::new(MAX_REFUSALS),
            logger,
        }
    }

    pub(crate) fn get(&self, id: u64) -> Option<&Rc<Client>> {
        self.by_id.get(&id)
    }

    /// Returns all clients, the oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Rc<Client>> + Clone {
        self.by_id.values()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns the id of the newest client.
    pub(crate) const fn last_id(&self) -> u64 {
        self.last_id
    }

    pub(crate) fn budget(&self) -> &Budget {
        &self.budget
    }

    pub(crate) const fn counts(&self) -> ClientCounts {
        self.counts
    }

    pub(crate) fn reset_counts(&mut self) {
        self.counts = ClientCounts::default();
    }

    /// Registers a client, and counts the connection. Fails at `maxclients` or `maxclients-per-address`.
    pub(crate) fn admit(
        &mut self,
        config: &Config,
        client: Client,
    ) -> Result<Rc<Client>, AdmitError> {
        self.counts.received += 1;
        self.check_room(config, &client)
            .inspect_err(|_| self.counts.rejected += 1)?;
        Ok(self.add(client))
    }

    /// Registers a client without checking the limits, and assigns its id and its budget.
    pub(crate) fn add(&mut self, client: Client) -> Rc<Client> {
        let mut client = self.identify(client);
        client.buffers = Buffers::new(&self.budget);
        Rc::clone(self.by_id.entry(client.id).or_insert(Rc::new(client)))
    }

    /// Gives a new client its id. Unless it is also registered, no limit for clients counts or disconnects it.
    pub(crate) fn identify(&mut self, mut client: Client) -> Client {
        self.last_id += 1;
        client.id = self.last_id;

        self.logger.log(
            Level::Verbose,
            format!("client {} connected from {}", client.id, client.address),
        );
        client
    }

    /// Returns the place in which a connection that was not admitted waits for its refusal.
    pub(crate) fn place_for_refusal(&self) -> AllowedPlace {
        self.refusals.take()
    }

    fn check_room(&self, config: &Config, new: &Client) -> Result<(), AdmitError> {
        let max = config.max_clients_per_address;
        if self.len() >= config.max_clients {
            Err(AdmitError::TooManyClients)
        } else if max > 0 && self.iter().filter(|client| client.has_same_ip(new)).count() >= max {
            Err(AdmitError::TooManyFromAddress)
        } else {
            Ok(())
        }
    }

    /// Removes a client from the registry, signals its task to close the connection, and returns the client.
    pub(crate) fn kill(&mut self, id: u64) -> Option<Rc<Client>> {
        self.by_id.remove(&id).inspect(|client| client.kill())
    }

    /// Removes a client whose connection has ended.
    pub(crate) fn remove(&mut self, client: &Client) {
        self.by_id.remove(&client.id);
        client.buffers.set_evicted(false);

        if client.buffers.is_over_output_limit() {
            self.counts.over_output_limit += 1;
            self.log_disconnect(client, "its output exceeds client-output-buffer-limit");
        } else {
            self.logger
                .log(Level::Verbose, format!("client {} disconnected", client.id));
        }
    }

    /// Returns the maximum size of the replies to a client without subscriptions or options.
    pub(crate) fn ordinary_reply_limit(&self, max_memory: u64) -> usize {
        Buffers::new(&self.budget).reply_limit(false, max_memory)
    }

    /// Disconnects the largest clients if all together exceed `maxmemory-clients`.
    #[inline]
    pub(crate) fn enforce_budget(&mut self, max_memory: u64) {
        if self.budget.total() > self.budget.limit(max_memory) {
            self.evict(max_memory);
        }
    }

    /// Enforces the soft limits of `client-output-buffer-limit`, and the budget. Unlike [`Self::enforce_budget`], it
    /// also acts if only queued Pub/Sub messages exceed the budget. The caller repeats this once a second.
    pub(crate) fn enforce_buffer_limits(&mut self, max_memory: u64) {
        for client in self.iter() {
            if client.buffers.tick_soft_limit(client.is_subscriber()) {
                client.kill_for_output();
            }
        }

        self.evict(max_memory);
        for client in self.iter() {
            client.buffers.age_messages();
        }
    }

    /// Disconnects the clients that have been idle for `timeout` seconds, except subscribers and monitors. A timeout
    /// of 0 disconnects nobody. Must be called once a second, because each call counts as an idle second.
    pub(crate) fn close_idle(&self, timeout: u32, is_monitor: &dyn Fn(u64) -> bool) {
        for client in self.iter() {
            let Some(seconds) = client.count_idle_second() else {
                continue;
            };
            if timeout > 0
                && seconds >= timeout
                && !client.is_subscriber()
                && !is_monitor(client.id)
            {
                client.kill();
            }
        }
    }

    /// Disconnects clients, the largest first, until the others fit the budget. Clients with `CLIENT NO-EVICT` are
    /// neither counted nor evicted.
    #[cold]
    fn evict(&mut self, max_memory: u64) {
        let limit = self.budget.limit(max_memory);
        let evictable = self.iter().filter(|client| !client.buffers.is_protected());
        let mut total: u64 = evictable
            .clone()
            .map(|client| client.buffers.charged())
            .sum();
        if total <= limit {
            return;
        }

        let mut largest: Vec<_> = evictable
            .map(|client| (Reverse(client.buffers.charged()), client.id))
            .collect();
        largest.sort();

        for (Reverse(size), id) in largest {
            if total <= limit {
                break;
            }
            total -= size;

            // The client frees its memory in its next turn, and must not count until then.
            let Some(client) = self.kill(id) else {
                continue;
            };
            client.buffers.set_evicted(true);
            self.counts.evicted += 1;
            self.log_disconnect(
                &client,
                &format!("all clients exceed maxmemory-clients ({limit} bytes)"),
            );
        }
    }

    fn log_disconnect(&self, client: &Client, reason: &str) {
        let Client { id, address, .. } = client;
        let text = format!(
            "client {id} at {address} is disconnected after `{}`: {reason}",
            client.command()
        );
        self.logger.warn(text);
    }
}
