//! The receivers of published messages: this server's subscribers, and the other servers of its cluster.
//!
//! A *route* is the feed to another server of a sharded cluster. A *strong channel* has the mode `strong`. Shards and
//! read replicas cannot honour that mode, and treat the channel as an ordinary one.

use std::cell::Cell;
use std::rc::Rc;

use quipu_crdt::NodeName;
use quipu_site::TopicKind;
use tokio::sync::Notify;

use super::channels::Channels;
use super::confirmations::{Confirmations, SubscriptionChange};
use super::congestion::{Congestion, Pressure};
use super::feed::{Feed, Route};
use super::keyspace_events::Events;
use crate::clock::monotonic;
use crate::registry::{Client, DeliveryTime};

/// The Pub/Sub state of a server. It keeps the backpressure in step with the queues to other servers.
#[derive(Default)]
pub(crate) struct Broker {
    channels: Channels,
    confirmations: Confirmations,
    events: Events,
    congestion: Congestion,
    /// The message queue for each other server of a sharded cluster.
    routes: Vec<Rc<Route>>,
    /// The routes that no task serves yet.
    new_routes: Vec<Rc<Route>>,
    route_added: Rc<Notify>,
    /// The monotonic time up to which a previous run may have lost messages for other servers.
    lost_until: Option<u64>,
    /// The number of uses of strong channels that this server has treated as ordinary ones.
    weakened: u64,
}

impl Broker {
    /// Changes a client's subscriptions now. The caller writes the reply. The client's deferred changes are applied
    /// first, without their replies.
    pub(crate) fn apply(&mut self, client: &Rc<Client>, change: &SubscriptionChange) {
        self.confirmations.abandon(client.id, &mut self.channels);
        change.apply(client, &mut self.channels);
    }

    /// Changes a client's subscriptions and sends it the reply, once the homes have confirmed this change and all
    /// earlier changes. This change or an earlier one must have a barrier.
    pub(crate) fn defer(&mut self, client: &Rc<Client>, change: SubscriptionChange) {
        self.confirmations.push(client, change, monotonic());
    }

    /// Returns the memory of a client's deferred changes in bytes, or 0 if it has none.
    pub(crate) fn deferred_memory(&self, client: u64) -> usize {
        self.confirmations.memory_of(client)
    }

    /// Records that a home has confirmed a barrier. Applies the changes that waited for it, and sends their replies.
    pub(crate) fn confirm_barrier(&mut self, home: NodeName, barrier: u64) {
        self.confirmations
            .confirm(home, barrier, &mut self.channels);
    }

    /// Disconnects the clients that wait for a home whose confirmation may be lost.
    pub(crate) fn fail_barriers(&self, home: NodeName) {
        self.confirmations.fail(home);
    }

    /// Disconnects the clients whose confirmations have timed out, and recomputes the backpressure of the routes.
    pub(crate) fn tick(&mut self) {
        self.confirmations.expire(monotonic());
        self.measure_routes();
    }

    pub(crate) const fn events_mut(&mut self) -> &mut Events {
        &mut self.events
    }

    /// Records that the previous run may have lost messages up to a monotonic time. Each route that is added later
    /// first reports that loss on all channels.
    pub(crate) const fn inherit_loss(&mut self, until: Option<u64>) {
        self.lost_until = until;
    }

    /// Counts a use of a strong channel that this server treats as an ordinary one. Returns true for the first use.
    pub(crate) const fn count_weakened(&mut self) -> bool {
        self.weakened += 1;
        self.weakened == 1
    }

    /// Returns the number of uses that [`Self::count_weakened`] has counted.
    pub(crate) const fn weakened(&self) -> u64 {
        self.weakened
    }

    /// Adds a route to a server, unless there is one.
    pub(crate) fn add_route(&mut self, address: String) {
        if self.routes.iter().all(|route| route.address != address) {
            let route = Rc::new(Route {
                address,
                feed: Feed::after_loss(self.lost_until),
                follows_writes: Cell::new(false),
            });
            self.routes.push(Rc::clone(&route));
            self.new_routes.push(route);
            self.route_added.notify_one();
        }
    }

    pub(crate) fn remove_route(&mut self, address: &str) {
        self.routes.retain(|route| route.address != address);
    }

    /// Takes the routes that no task serves yet. Also returns the `Notify` that signals the next new route.
    pub(crate) fn take_new_routes(&mut self) -> (Vec<Rc<Route>>, Rc<Notify>) {
        (
            std::mem::take(&mut self.new_routes),
            Rc::clone(&self.route_added),
        )
    }

    /// Queues an encoded message for all other servers.
    pub(crate) fn relay(&mut self, message: &Rc<[u8]>, delivery: DeliveryTime) {
        for route in &self.routes {
            route
                .follows_writes
                .update(|it| it || delivery == DeliveryTime::AfterWrites);
            route.feed.push(Rc::clone(message), &self.channels);
        }
        self.measure_routes();
    }

    /// Recomputes the backpressure of the queues to other servers, after one has drained or stalled.
    pub(crate) fn measure_routes(&mut self) {
        let pressure = self
            .feeds()
            .map(Feed::pressure)
            .fold(Pressure::default(), Pressure::or);
        self.congestion.update(None, pressure);
    }

    /// Records the backpressure of a shard's queues.
    pub(crate) fn set_pressure(&mut self, range: u16, pressure: Pressure) {
        self.congestion.update(Some(range), pressure);
    }

    /// Returns all subscriptions, also the unconfirmed ones, each with its client.
    pub(crate) fn subscribers(&self) -> impl Iterator<Item = (TopicKind, &[u8], &Client)> {
        self.channels
            .subscribers()
            .chain(self.confirmations.subscribers())
    }

    pub(crate) const fn channels(&self) -> &Channels {
        &self.channels
    }

    pub(crate) const fn events(&self) -> &Events {
        &self.events
    }

    pub(crate) const fn congestion(&self) -> &Congestion {
        &self.congestion
    }

    /// Returns the queues to other servers.
    pub(crate) fn feeds(&self) -> impl Iterator<Item = &Feed> {
        self.routes.iter().map(|route| &route.feed)
    }

    /// Returns the memory of the [feeds](Self::feeds), in bytes.
    pub(crate) fn feed_memory(&self) -> usize {
        self.feeds().map(Feed::memory).sum()
    }
}
