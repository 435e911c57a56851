//! Servers for a person who tries them out.

use std::hash::{BuildHasher, RandomState};
use std::sync::mpsc::sync_channel;

use quipu_node::Rng;

use super::start::{Sites, Start};
use super::world::ServerError;
use crate::world::process::clock::Clock;
use crate::world::process::place::Place;

/// Running servers, with a link between each two. Dropping it kills the servers.
#[derive(Debug)]
pub struct Cluster {
    clock: Clock,
    sites: Sites,
    places: Vec<Place>,
}

impl Cluster {
    /// Starts a server for each name. They listen on the ports from `first_port` on, where these are free. Does not wait until they
    /// are ready.
    pub fn start(
        start: Start,
        names: Vec<String>,
        first_port: Option<u16>,
    ) -> Result<Self, ServerError> {
        let mut rng = Rng::new(RandomState::new().hash_one("cluster"));
        // Nobody receives the events: `is_running` looks at the processes themselves.
        let (events, _) = sync_channel(1);
        let places = names.iter().map(|_| Place::default()).collect();
        let sites = Sites::new(start, names, first_port, &mut rng, events)?;
        let clock = Clock::start();
        let mut cluster = Self {
            clock,
            sites,
            places,
        };
        for (site, place) in (0..).zip(&mut cluster.places) {
            cluster.sites.start(site, place, clock.now())?;
        }
        Ok(cluster)
    }

    /// The port of each server.
    pub fn ports(&self) -> &[u16] {
        &self.sites.ports
    }

    /// Returns true if the process of a server runs.
    pub fn is_running(&self, site: u16) -> bool {
        self.places[usize::from(site)]
            .process
            .as_ref()
            .is_some_and(|process| !process.has_ended())
    }

    /// Starts a server that has ended, with its port and its data.
    pub fn start_again(&mut self, site: u16) -> Result<(), ServerError> {
        if self.is_running(site) {
            return Ok(());
        }
        let place = &mut self.places[usize::from(site)];
        place.kill();
        self.sites.start(site, place, self.clock.now())
    }

    /// Kills one server with `SIGKILL`.
    pub fn kill_site(&mut self, site: u16) {
        self.places[usize::from(site)].kill();
    }

    /// Kills all servers.
    pub fn kill(&mut self) {
        self.places.iter_mut().for_each(Place::kill);
    }

    /// Cuts the link between two servers, or heals it.
    pub fn set_cut(&self, one: u16, other: u16, is_cut: bool) {
        self.sites.links.set_closed(one, other, is_cut);
    }
}
