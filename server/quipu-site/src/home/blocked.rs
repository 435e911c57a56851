//! Clients that wait for an element. A key's home serves them in order of arrival, whatever their sites.
//!
//! Each blocked client is an open request. If its link ends, or the home moves, its site sends the request again.
//!
//! If a client disconnects before it gets its element, its own site puts the element back. The home cannot do that,
//! because it does not know whether the client has received it.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use quipu_store::{Store, WaitCondition, pin_stream_positions};
use serde_bytes::ByteBuf;

use super::ReplyTo;
use super::escrow::{Buyers, Escrow};
use crate::protocol::Task;

/// The blocked clients of a home. A *ticket* is a client's position in the order of arrival.
#[derive(Default)]
pub(crate) struct Blocked {
    last_ticket: u64,
    /// The clients by ticket.
    clients: BTreeMap<u64, BlockedClient>,
    /// The tickets by the incarnation and number of the request.
    tickets: BTreeMap<(ReplicaId, u64), u64>,
    /// The tickets, by the stored name of each awaited key and by what the clients wait for. The cost of a key's
    /// change therefore does not depend on the number of clients that stay blocked.
    keys: BTreeMap<Vec<u8>, BTreeMap<WaitCondition, BTreeSet<u64>>>,
    /// The keys that have elements for their clients, who are not served until this site may run decisions.
    stalled: BTreeSet<Vec<u8>>,
}

pub(super) struct BlockedClient {
    pub(super) to: ReplyTo,
    pub(super) task: Task,
    /// The stored names of the keys, each with the condition that the client waits for.
    wanted: Vec<(Vec<u8>, WaitCondition)>,
}

impl Blocked {
    /// Blocks a client. Does nothing if it is blocked already, or if its task is not a blocking call.
    pub(super) fn add(
        &mut self,
        to: ReplyTo,
        mut task: Task,
        escrow: &mut Escrow,
        store: &mut Store,
    ) {
        let Some(command) = task.blocking_command() else {
            return;
        };
        if self.has(to.id()) {
            return;
        }
        let Ok(database) = store.database(task.database) else {
            return;
        };

        if let Some(args) = pin_stream_positions(store, database, command, &task.arguments()) {
            // Resolve relative stream ids such as `$` now, so that the client waits for later entries.
            task.commands[0].splice(1.., args.into_iter().map(ByteBuf::from));
        }

        let wanted = WaitCondition::of(store, database, command, &task.arguments());
        self.last_ticket += 1;
        self.insert(
            self.last_ticket,
            BlockedClient { to, task, wanted },
            escrow,
            store,
        );
    }

    pub(super) fn remove(&mut self, id: (ReplicaId, u64), store: &mut Store) {
        if let Some(ticket) = self.tickets.get(&id) {
            self.take(*ticket, store);
        }
    }

    pub(super) fn remove_if(
        &mut self,
        store: &mut Store,
        should_remove: impl Fn(&BlockedClient, &Store) -> bool,
    ) {
        let tickets: Vec<u64> = self
            .clients
            .iter()
            .filter(|(_, client)| should_remove(client, store))
            .map(|(ticket, _)| *ticket)
            .collect();
        for ticket in tickets {
            self.take(ticket, store);
        }
    }

    pub(super) fn take(&mut self, ticket: u64, store: &mut Store) -> Option<BlockedClient> {
        let client = self.clients.remove(&ticket)?;
        self.tickets.remove(&client.to.id());

        for (name, wanted) in &client.wanted {
            store.watches.end_wait(name);
            let Some(kinds) = self.keys.get_mut(name) else {
                continue;
            };
            if kinds
                .get_mut(wanted)
                .is_some_and(|tickets| tickets.remove(&ticket) && tickets.is_empty())
            {
                kinds.remove(wanted);
            }
            if kinds.is_empty() {
                self.keys.remove(name);
                self.stalled.remove(name);
            }
        }
        Some(client)
    }

    /// Resolves each client's keys again after `SWAPDB`, and marks them as changed. The clients keep their tickets.
    pub(super) fn follow_databases(&mut self, escrow: &mut Escrow, store: &mut Store) {
        for ticket in self.clients.keys().copied().collect::<Vec<_>>() {
            let Some(mut client) = self.take(ticket, store) else {
                continue;
            };

            let database = store.database(client.task.database);
            if let (Some(command), Ok(database)) = (client.task.blocking_command(), database) {
                client.wanted =
                    WaitCondition::of(store, database, command, &client.task.arguments());
            }
            self.insert(ticket, client, escrow, store);
            for (name, _) in &self.clients[&ticket].wanted {
                store.watches.mark_ready(name);
            }
        }
    }

    /// Records that a key has elements for its clients, but that the site may not run decisions yet.
    pub(super) fn stall(&mut self, name: &[u8]) {
        self.stalled.insert(name.to_vec());
    }

    /// Marks the keys that `stall` has recorded as changed, so that their clients are served.
    pub(super) fn resume(&mut self, store: &mut Store) {
        for name in std::mem::take(&mut self.stalled) {
            store.watches.mark_ready(&name);
        }
    }

    pub(super) fn is_stalled(&self) -> bool {
        !self.stalled.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.clients.len()
    }

    pub(super) fn has(&self, id: (ReplicaId, u64)) -> bool {
        self.tickets.contains_key(&id)
    }

    pub(super) fn task(&self, ticket: u64) -> Option<&Task> {
        self.clients.get(&ticket).map(|client| &client.task)
    }

    /// Returns the oldest ticket for each condition that clients wait for on a key.
    pub(super) fn oldest_tickets(&self, name: &[u8]) -> BTreeSet<(u64, WaitCondition)> {
        let kinds = self.keys.get(name).into_iter().flatten();
        kinds
            .filter_map(|(wanted, tickets)| Some((*tickets.first()?, wanted.clone())))
            .collect()
    }

    /// Returns the oldest ticket among the clients that wait for `wanted` on a key.
    pub(super) fn oldest_ticket(&self, name: &[u8], wanted: &WaitCondition) -> Option<u64> {
        self.keys.get(name)?.get(wanted)?.first().copied()
    }

    /// Returns the clients that wait for units of a bounded counter.
    pub(crate) fn buyers(&self, name: &[u8]) -> Buyers {
        let tickets = self
            .keys
            .get(name)
            .into_iter()
            .flat_map(BTreeMap::values)
            .flatten();
        let mut all: Vec<_> = tickets
            .filter_map(|ticket| Some((*ticket, self.task(*ticket)?.units()?)))
            .collect();
        all.sort_unstable();
        Buyers {
            all,
            newest: self.last_ticket,
        }
    }

    fn insert(
        &mut self,
        ticket: u64,
        client: BlockedClient,
        escrow: &mut Escrow,
        store: &mut Store,
    ) {
        let is_buyer = client.task.units().is_some();
        for (name, wanted) in &client.wanted {
            if is_buyer {
                escrow.add_buyer(name);
            }
            store.watches.await_key(name);
            self.keys
                .entry(name.clone())
                .or_default()
                .entry(wanted.clone())
                .or_default()
                .insert(ticket);
        }
        self.tickets.insert(client.to.id(), ticket);
        self.clients.insert(ticket, client);
    }
}
