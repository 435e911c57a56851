//! Changes of subscriptions that wait for the homes of strong channels.
//!
//! A *barrier* is a numbered request that asks a home to count this site's current subscribers. The home confirms it
//! within its stream of messages, at the point from which it counts them. The change takes effect at that point, and
//! the client gets its reply. The client thus receives exactly the messages whose `PUBLISH` replies have counted it.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use quipu_crdt::NodeName;
use quipu_site::TopicKind;

use super::channels::Channels;
use super::held::HOLD_TIMEOUT;
use crate::registry::{Client, Push};

/// The effect of one command on a client's subscriptions.
#[derive(Default)]
pub(crate) struct SubscriptionChange {
    /// The topics, each with true if the client joins it and false if it leaves it.
    pub(crate) topics: Vec<(TopicKind, Vec<u8>, bool)>,
    /// The barrier that each home has to confirm first.
    pub(crate) barriers: BTreeMap<NodeName, u64>,
    /// The encoded reply.
    pub(crate) reply: Vec<u8>,
}

impl SubscriptionChange {
    pub(super) fn apply(&self, client: &Rc<Client>, channels: &mut Channels) {
        for (kind, name, joins) in &self.topics {
            if *joins {
                channels.add(*kind, name, client);
            } else {
                channels.remove(*kind, name, client.id);
            }
        }
    }

    fn memory(&self) -> usize {
        // The reply repeats the name of each topic, so its size also estimates that of `topics`.
        size_of::<Self>() + 2 * self.reply.len()
    }
}

/// The unconfirmed changes of all clients, by their ids.
#[derive(Default)]
pub(super) struct Confirmations {
    clients: BTreeMap<u64, Unconfirmed>,
}

struct Unconfirmed {
    client: Rc<Client>,
    /// The changes in the order of their commands, each with the monotonic time of its command.
    changes: VecDeque<(u64, SubscriptionChange)>,
    memory: usize,
}

impl Confirmations {
    pub(super) fn push(&mut self, client: &Rc<Client>, change: SubscriptionChange, now: u64) {
        let new = || Unconfirmed {
            client: Rc::clone(client),
            changes: VecDeque::new(),
            memory: 0,
        };
        let waiting = self.clients.entry(client.id).or_insert_with(new);
        waiting.memory += change.memory();
        waiting.changes.push_back((now, change));
    }

    /// Records that a home has confirmed a barrier, and with it all lower ones. Applies the changes that have no
    /// barrier left, in the order of their commands, and sends their replies.
    pub(super) fn confirm(&mut self, home: NodeName, barrier: u64, channels: &mut Channels) {
        for Unconfirmed {
            client,
            changes,
            memory,
        } in self.clients.values_mut()
        {
            for (_, change) in changes.iter_mut() {
                change
                    .barriers
                    .retain(|site, awaited| *site != home || *awaited > barrier);
            }

            while let Some((_, change)) =
                changes.pop_front_if(|(_, change)| change.barriers.is_empty())
            {
                *memory -= change.memory();
                change.apply(client, channels);
                client.send(Push::Line(change.reply.into()));
            }
        }

        self.clients
            .retain(|_, waiting| !waiting.changes.is_empty());
    }

    /// Applies the changes of a client whose connection ends, without confirming them.
    pub(super) fn abandon(&mut self, client: u64, channels: &mut Channels) {
        if let Some(Unconfirmed {
            client, changes, ..
        }) = self.clients.remove(&client)
        {
            for (_, change) in changes {
                change.apply(&client, channels);
            }
        }
    }

    /// Disconnects the clients that wait for a home whose confirmation is lost.
    pub(super) fn fail(&self, home: NodeName) {
        self.disconnect_if(&|(_, change)| change.barriers.contains_key(&home));
    }

    /// Disconnects the clients that have waited too long.
    pub(super) fn expire(&self, now: u64) {
        self.disconnect_if(&|(since, _)| since + HOLD_TIMEOUT <= now);
    }

    /// Returns the memory of a client's unconfirmed changes in bytes, or 0 if it has none.
    pub(super) fn memory_of(&self, client: u64) -> usize {
        self.clients
            .get(&client)
            .map_or(0, |waiting| waiting.memory)
    }

    /// Returns the subscriptions that are not in effect yet, each with its client.
    pub(super) fn subscribers(&self) -> impl Iterator<Item = (TopicKind, &[u8], &Client)> {
        self.clients.values().flat_map(|waiting| {
            let topics = waiting
                .changes
                .iter()
                .flat_map(|(_, change)| &change.topics);
            topics
                .filter(|(.., joins)| *joins)
                .map(move |(kind, name, _)| (*kind, &name[..], &*waiting.client))
        })
    }

    fn disconnect_if(&self, has_failed: &dyn Fn(&(u64, SubscriptionChange)) -> bool) {
        for waiting in self.clients.values() {
            if waiting.changes.iter().any(has_failed) {
                waiting.client.kill();
            }
        }
    }
}
