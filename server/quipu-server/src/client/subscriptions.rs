//! The subscriptions of one client.
//!
//! A change affects the counts of `PUBLISH` and `PUBSUB` at once. If another site is the home of a channel in the mode
//! `strong`, the reply is [deferred](crate::pubsub::confirmations). Further changes can follow meanwhile, so a pipeline
//! takes one round trip. All other commands wait, because their replies must not overtake the deferred ones.

use std::collections::BTreeSet;
use std::rc::Rc;

use quipu_crdt::NodeName;
use quipu_site::forwarding::ForwardError;
use quipu_site::{TopicHomes, TopicKind};
use quipu_store::{CommandSpec, ELECTED, Output, flag};

use crate::net::resp::Writer;
use crate::pubsub::confirmations::SubscriptionChange;
use crate::registry::Client;
use crate::server::Server;
use crate::shard::Shard;

/// The maximum memory of a client's deferred changes, in bytes. Beyond it, further changes wait.
const MAX_DEFERRED: usize = 1 << 20;

/// A call of `SUBSCRIBE` or `UNSUBSCRIBE`, or of their variants for patterns and shard channels.
#[derive(Clone, Copy)]
pub(super) struct SubscriptionCall<'a> {
    pub(super) kind: TopicKind,
    /// False if the client leaves the topics. Without names it then leaves all of this kind.
    pub(super) joins: bool,
    pub(super) names: &'a [&'a [u8]],
}

/// The topics that one client subscribes to.
pub(super) struct Subscriptions {
    client: Rc<Client>,
    topics: [BTreeSet<Vec<u8>>; TopicKind::ALL.len()],
    bytes: usize,
    /// True if the broker may still have deferred replies.
    has_deferred: bool,
}

impl Subscriptions {
    pub(super) fn new(client: &Rc<Client>) -> Self {
        Self {
            client: Rc::clone(client),
            topics: Default::default(),
            bytes: 0,
            has_deferred: false,
        }
    }

    /// Executes a call, and writes or defers its reply. A transaction cannot wait, so it asks no home.
    ///
    /// Reports each subscription to a *weakened* channel: a strong one that a shard or a read replica can only treat
    /// as an ordinary one.
    pub(super) fn change(
        &mut self,
        server: &mut Server,
        call: SubscriptionCall<'_>,
        is_in_transaction: bool,
        out: &mut Writer,
    ) {
        let SubscriptionCall { kind, joins, .. } = call;
        let names: Vec<Vec<u8>> = match call.names {
            [] => self.topics[kind as usize].iter().cloned().collect(),
            names => names.iter().map(|name| name.to_vec()).collect(),
        };
        let homes = if is_in_transaction {
            BTreeSet::new()
        } else {
            homes_to_ask(server, kind, &names)
        };

        let start = out.bytes.len();
        if names.is_empty() {
            self.write_confirmation(call, None, out);
        }
        let mut change = SubscriptionChange::default();
        for name in names {
            if joins {
                server
                    .shards
                    .first()
                    .report_weakened_channel(&mut server.global, kind, &name);
            }
            let is_changed = self.set(server, kind, &name, joins);
            self.write_confirmation(call, Some(&name), out);
            if is_changed {
                change.topics.push((kind, name, joins));
            }
        }

        let shard = server.shards.first_mut();
        for home in homes {
            if let Some(barrier) = shard.host.site_mut().audience_mut().add_barrier(home) {
                change.barriers.insert(home, barrier);
            }
            shard.requests.link_waker(home).notify_one();
        }

        if self.has_deferred || !change.barriers.is_empty() {
            change.reply = out.bytes.split_off(start);
            self.defer(server, change);
        } else {
            server.global.broker.apply(&self.client, &change);
        }
        wake_links(server);
    }

    /// Removes all subscriptions without a reply.
    pub(super) fn clear(&mut self, server: &mut Server) {
        if self.is_empty() && !self.has_deferred {
            return;
        }

        let mut change = SubscriptionChange::default();
        for kind in TopicKind::ALL {
            for name in self.topics[kind as usize].clone() {
                self.set(server, kind, &name, false);
                change.topics.push((kind, name, false));
            }
        }

        server.global.broker.apply(&self.client, &change);
        self.has_deferred = false;
        wake_links(server);
    }

    /// Returns true if a command must wait for the deferred replies. `None` is an unknown command. Also refreshes
    /// [`Self::has_deferred`].
    #[cold]
    pub(super) fn must_wait(&mut self, server: &Server, command: Option<&CommandSpec>) -> bool {
        let deferred = server.global.broker.deferred_memory(self.client.id);
        self.has_deferred = deferred > 0;
        let is_change =
            command.is_some_and(|command| command.has(flag::PUBSUB) && command.has(flag::NO_REPLY));
        self.has_deferred && (!is_change || deferred >= MAX_DEFERRED)
    }

    /// If replies are deferred, removes the error reply at `start` from `out` and queues it behind them.
    pub(super) fn defer_error(&mut self, server: &mut Server, out: &mut Writer, start: usize) {
        if self.has_deferred {
            self.defer(
                server,
                SubscriptionChange {
                    reply: out.bytes.split_off(start),
                    ..Default::default()
                },
            );
        }
    }

    #[inline]
    pub(super) const fn has_deferred(&self) -> bool {
        self.has_deferred
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Returns the approximate memory of the subscriptions.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn count(&self, kind: TopicKind) -> usize {
        self.topics[kind as usize].len()
    }

    fn defer(&mut self, server: &mut Server, change: SubscriptionChange) {
        server.global.broker.defer(&self.client, change);
        self.has_deferred = true;
    }

    /// Joins or leaves a topic, here and in the counts of all shards. Returns false if nothing changes.
    fn set(&mut self, server: &mut Server, kind: TopicKind, name: &[u8], joins: bool) -> bool {
        let topics = &mut self.topics[kind as usize];
        let is_changed = if joins {
            topics.insert(name.to_vec())
        } else {
            topics.remove(name)
        };
        if is_changed {
            // The client, the broker and each shard keep the name.
            let size = 3 * name.len() + 256;
            self.bytes = if joins {
                self.bytes + size
            } else {
                self.bytes - size
            };
            for site in server.shards.sites_mut() {
                site.audience_mut().record(kind, name, joins);
            }
        }
        is_changed
    }

    fn write_confirmation(
        &self,
        call: SubscriptionCall<'_>,
        name: Option<&[u8]>,
        out: &mut Writer,
    ) {
        let unsharded = self.count(TopicKind::Channel) + self.count(TopicKind::Pattern);
        let (prefix, count) = match call.kind {
            TopicKind::Channel => ("", unsharded),
            TopicKind::Pattern => ("p", unsharded),
            TopicKind::ShardChannel => ("s", self.count(TopicKind::ShardChannel)),
        };

        let action = if call.joins {
            "subscribe"
        } else {
            "unsubscribe"
        };
        out.push(3);
        out.bulk([prefix, action].concat().as_bytes());
        match name {
            Some(name) => out.bulk(name),
            None => out.null(),
        }
        out.integer(i64::try_from(count).unwrap_or(i64::MAX));
    }
}

/// Fails if a command subscribes to a topic whose *required* home is unreachable: the home of a strong channel, or of the
/// strong prefix that contains a pattern's literal prefix. The homes of other strong channels that a pattern matches are
/// *optional*.
pub(super) fn check_homes(
    server: &Server,
    command: &CommandSpec,
    names: &[&[u8]],
) -> Result<(), ForwardError> {
    let kind = match command.name {
        "subscribe" => TopicKind::Channel,
        "psubscribe" => TopicKind::Pattern,
        "ssubscribe" => TopicKind::ShardChannel,
        _ => return Ok(()),
    };

    let shard = server.shards.first();
    let mut required = names
        .iter()
        .filter_map(|name| shard.host.site().homes_of_topic(kind, name).required);
    match required.find(|home| confirming_site(shard, *home).is_none()) {
        Some(home) => Err(ForwardError::Unreachable(home.to_string())),
        None => Ok(()),
    }
}

/// Returns the other sites that must confirm a change of these topics: their reachable homes.
fn homes_to_ask(server: &Server, kind: TopicKind, names: &[Vec<u8>]) -> BTreeSet<NodeName> {
    let shard = server.shards.first();
    let site = shard.host.site();

    let mut homes = BTreeSet::new();
    for name in names {
        let TopicHomes { required, optional } = site.homes_of_topic(kind, name);
        let all = required.into_iter().chain(optional);
        homes.extend(all.filter_map(|home| confirming_site(shard, home)));
    }

    homes.remove(&site.name());
    homes
}

/// Returns the site that confirms subscriptions for a home, if it can be reached. For an elected home, that is the
/// leader. Published messages are not relayed, so it must be linked.
fn confirming_site(shard: &Shard, home: NodeName) -> Option<NodeName> {
    let site = if home.as_str() == ELECTED {
        shard.election.linked_leader()?
    } else {
        home
    };
    shard
        .host
        .site()
        .is_reachable(site.as_str())
        .then_some(site)
}

/// Lets the links send the new numbers of subscribers.
fn wake_links(server: &Server) {
    for shard in server.shards.iter().filter(|shard| !shard.links.is_empty()) {
        shard.notify_progress();
    }
}
