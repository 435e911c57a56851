//! The queues of published messages for the other servers of a sharded cluster.

use std::rc::Rc;

use tokio::sync::Notify;

use super::channels::Channels;
use super::congestion::Pressure;
use super::feed::Feed;

/// The routes to all other servers.
#[derive(Default)]
pub(crate) struct Relay {
    routes: Vec<Rc<Route>>,
    /// The routes that no task serves yet.
    new: Vec<Rc<Route>>,
    added: Rc<Notify>,
}

/// The queue for one server.
pub(crate) struct Route {
    pub(crate) address: String,
    pub(crate) feed: Feed,
}

impl Relay {
    /// Adds a route to a server, unless there is one.
    pub(crate) fn add(&mut self, address: String) {
        if self.routes.iter().all(|route| route.address != address) {
            let route = Rc::new(Route { address, feed: Feed::default() });
            self.routes.push(Rc::clone(&route));
            self.new.push(route);
            self.added.notify_one();
        }
    }

    pub(crate) fn remove(&mut self, address: &str) {
        self.routes.retain(|route| route.address != address);
    }

    /// Returns the notification that there are [new routes](Self::take_new).
    pub(crate) fn added(&self) -> Rc<Notify> {
        Rc::clone(&self.added)
    }

    pub(crate) fn take_new(&mut self) -> Vec<Rc<Route>> {
        std::mem::take(&mut self.new)
    }

    pub(crate) fn feeds(&self) -> impl Iterator<Item = &Feed> {
        self.routes.iter().map(|route| &route.feed)
    }

    pub(crate) fn pressure(&self) -> Pressure {
        self.feeds().map(Feed::pressure).fold(Pressure::default(), Pressure::or)
    }

    /// Queues an encoded message for all servers, except those at some addresses.
    pub(crate) fn send(&self, message: &Rc<[u8]>, except: &[&str], channels: &Channels) {
        for route in self.routes.iter().filter(|route| !except.contains(&route.address.as_str())) {
            route.feed.push(Rc::clone(message), channels);
        }
    }
}
