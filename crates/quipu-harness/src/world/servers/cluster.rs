//! A cluster of servers for interactive use, without clients.

use std::hash::{BuildHasher, RandomState};
use std::sync::mpsc::sync_channel;

use quipu_node::Rng;

use super::start::{Sites, Start};
use super::world::ServerError;
use crate::world::process::clock::Clock;
use crate::world::process::slot::NodeSlot;

/// Running servers. Each two are connected through a proxy, their *link*, which can be cut. Dropping the cluster kills
/// the servers.
#[derive(Debug)]
pub struct Cluster {
    clock: Clock,
    sites: Sites,
    slots: Vec<NodeSlot>,
}

impl Cluster {
    /// Empties the data directory of each name and starts its server, without waiting until it is ready. The servers
    /// listen on consecutive ports from `first_port`; a port that is in use is replaced by a random one.
    pub fn start(
        start: Start,
        names: Vec<String>,
        first_port: Option<u16>,
    ) -> Result<Self, ServerError> {
        let mut rng = Rng::new(RandomState::new().hash_one("cluster"));
        // Nobody receives the events: `is_running` looks at the processes themselves.
        let (events, _) = sync_channel(1);
        let slots = names.iter().map(|_| NodeSlot::default()).collect();
        let sites = Sites::new(start, names, first_port, &mut rng, events)?;
        let clock = Clock::start();

        let mut cluster = Self {
            clock,
            sites,
            slots,
        };
        for (site, slot) in (0..).zip(&mut cluster.slots) {
            cluster.sites.start(site, slot, clock.now())?;
        }
        Ok(cluster)
    }

    /// The port of each server.
    pub fn ports(&self) -> &[u16] {
        &self.sites.ports
    }

    /// Returns true if the process of a server runs.
    pub fn is_running(&self, site: u16) -> bool {
        self.slots[usize::from(site)]
            .process
            .as_ref()
            .is_some_and(|process| !process.has_ended())
    }

    /// Restarts a server with its port and its data. Does nothing if it is running.
    pub fn start_again(&mut self, site: u16) -> Result<(), ServerError> {
        if self.is_running(site) {
            return Ok(());
        }
        let slot = &mut self.slots[usize::from(site)];
        slot.kill();
        self.sites.start(site, slot, self.clock.now())
    }

    /// Kills one server with `SIGKILL`.
    pub fn kill_site(&mut self, site: u16) {
        self.slots[usize::from(site)].kill();
    }

    /// Cuts the link between two servers, which closes their connections, or restores it.
    pub fn set_cut(&self, one: u16, other: u16, is_cut: bool) {
        self.sites.links.set_closed(one, other, is_cut);
    }
}
