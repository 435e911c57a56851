//! The receivers of published messages: this server's subscribers, and the other servers of its cluster.

use std::rc::Rc;

use tokio::sync::Notify;

use super::channels::{Channels, Subscriptions};
use super::congestion::{Congestion, Pressure};
use super::feed::{Feed, Route};
use super::keyspace_events::Events;
use crate::registry::Client;

/// The Pub/Sub state of a server. It keeps the backpressure in step with the queues to other servers.
#[derive(Default)]
pub(crate) struct Broker {
    channels: Channels,
    events: Events,
    congestion: Congestion,
    routes: Vec<Rc<Route>>,
    /// The routes that no task serves yet.
    new_routes: Vec<Rc<Route>>,
    route_added: Rc<Notify>,
}

impl Broker {
    /// Adds a subscription of a client. Returns true if it is new.
    pub(crate) fn subscribe(
        &mut self,
        own: &mut Subscriptions,
        is_pattern: bool,
        name: &[u8],
        client: &Rc<Client>,
    ) -> bool {
        own.add(&mut self.channels, is_pattern, name, client)
    }

    /// Removes a subscription of a client. Returns true if it had it.
    pub(crate) fn unsubscribe(
        &mut self,
        own: &mut Subscriptions,
        is_pattern: bool,
        name: &[u8],
        client: u64,
    ) -> bool {
        own.remove(&mut self.channels, is_pattern, name, client)
    }

    pub(crate) const fn events_mut(&mut self) -> &mut Events {
        &mut self.events
    }

    pub(crate) fn add_route(&mut self, address: String) {
        if self.routes.iter().all(|route| route.address != address) {
            let route = Rc::new(Route { address, feed: Feed::default() });
            self.routes.push(Rc::clone(&route));
            self.new_routes.push(route);
            self.route_added.notify_one();
        }
    }

    pub(crate) fn remove_route(&mut self, address: &str) {
        self.routes.retain(|route| route.address != address);
    }

    /// Returns the routes that no task serves yet, and the notification of further ones.
    pub(crate) fn take_new_routes(&mut self) -> (Vec<Rc<Route>>, Rc<Notify>) {
        (std::mem::take(&mut self.new_routes), Rc::clone(&self.route_added))
    }

    /// Queues an encoded message for all other servers, except those at some addresses.
    pub(crate) fn relay(&mut self, message: &Rc<[u8]>, except: &[&str]) {
        for route in self.routes.iter().filter(|route| !except.contains(&route.address.as_str())) {
            route.feed.push(Rc::clone(message), &self.channels);
        }
        self.measure_routes();
    }

    /// Recomputes the backpressure of the queues to other servers, after one has drained or stalled.
    pub(crate) fn measure_routes(&mut self) {
        let pressure = self.feeds().map(Feed::pressure).fold(Pressure::default(), Pressure::or);
        self.congestion.update(None, pressure);
    }

    pub(crate) fn note_pressure(&mut self, range: u16, pressure: Pressure) {
        self.congestion.update(Some(range), pressure);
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
}
