//! Sharding, as in Redis Cluster.
//!
//! The name of a key decides its slot, and the slots are divided into ranges. Each has its own keyspace,
//! sites, homes and WAL. A server holds some ranges, each as a shard, and redirects clients with other keys.
//!
//! `holders.rs` has the servers that hold each range, and `route.rs` the redirections. `proxies.rs` has
//! the connections to them for HTTP clients, which are not redirected. `slot_map.rs` has the roles that clients see.
//!
//! Users and functions are merged across ranges by timestamp, because the versions of different ranges cannot be
//! compared.

mod holders;
pub(crate) mod proxies;
pub(crate) mod route;
pub(crate) mod slot_map;

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_site::ownership::{
    Ownership, OwnershipEffect, OwnershipEvent, OwnershipSettings, ProcessView, RangeAnnouncement,
    RangeSet,
};
use quipu_site::split_address;

use crate::clock::{delay, monotonic};
use crate::config::Config;
use crate::config::holding::Holding;
use crate::pubsub::broker::Broker;
use crate::slots::Range;
use holders::{Holder, Holders};

/// The time after which a silent server counts as gone, in milliseconds.
const FAILURE_TIMEOUT: u64 = 3000;

/// The time after which clients are sent to other holders of a silent server's ranges, in milliseconds: two
/// missed announcements. A false suspicion does no harm, because every holder accepts every command.
const SUSPICION_TIMEOUT: u64 = 1250;

/// The time between two reads of an unchanged layout.
pub(crate) const LAYOUT_INTERVAL: Duration = Duration::from_secs(2);

/// This server's view of a sharded cluster: the holders of each range, and the ranges that it should hold itself.
pub(crate) struct Ranges {
    /// This server, as it describes itself to the others.
    me: Holder,
    map: Holders,
    /// The addresses of the other processes of `--cores`.
    siblings: Vec<String>,
    /// The time at which this server last received its own announcement. If that fails to arrive, the silence of
    /// other servers proves nothing.
    echo: u64,
    pub(crate) ownership: Ownership,
    /// The ranges whose clients are redirected to other servers, because this one stops.
    leaving: BTreeSet<u16>,
    /// The local port that accepts only TLS.
    tls_port: Option<u16>,
}

impl Ranges {
    /// Creates the initial view, which has the processes on this machine. Gives `broker` a *route*, a Pub/Sub feed,
    /// to each of the other processes.
    pub(crate) fn new(holding: &Holding, config: &Config, port: u16, broker: &mut Broker) -> Self {
        let address = config.address(port);
        let (host, port) = split_address(&address);
        let own = holding.initial_ranges(holding.index);
        let me = Holder {
            host: host.to_owned(),
            port: port.unwrap_or_default(),
            tls_port: if config.has_only_tls() {
                None
            } else {
                config.tls.port
            },
            ranges: own.clone(),
            held: own,
            count: holding.count,
            region: config.service.region.clone(),
        };

        // The processes on this machine have consecutive ports.
        let port_of = |own_port: u16, process: usize| {
            let port = usize::from(own_port) + process;
            u16::try_from(port.saturating_sub(holding.index)).unwrap_or_default()
        };

        let mut map = Holders::default();
        let mut siblings = Vec::new();
        for process in 0..holding.processes.len() {
            let neighbour = Holder {
                port: port_of(me.port, process),
                tls_port: me.tls_port.map(|port| port_of(port, process)),
                ranges: holding.initial_ranges(process),
                ..me.clone()
            };
            let is_other = process != holding.index;
            if is_other {
                broker.add_route(neighbour.address());
                siblings.push(neighbour.address());
            }

            // Announcements need the shared log. A server that sends none cannot time out.
            let announces = is_other && config.shared_log.is_some();
            map.update(neighbour, true, announces.then(monotonic));
        }

        Self {
            me,
            map,
            siblings,
            echo: monotonic(),
            ownership: Ownership::new(OwnershipSettings {
                count: holding.count,
                start: holding.start.clone(),
                plan: holding.processes.clone(),
                index: holding.index,
                has_shared_log: config.shared_log.is_some(),
                is_witness: config.is_witness(),
                read_interval: u64::try_from(delay(LAYOUT_INTERVAL).as_millis())
                    .unwrap_or(u64::MAX),
            }),
            leaving: BTreeSet::new(),
            tls_port: config.tls.port,
        }
    }

    /// Returns the range with this number.
    pub(crate) const fn range(&self, number: u16) -> Range {
        Range {
            number,
            count: self.me.count,
        }
    }

    /// Returns true if this server has not received its own announcement for a second.
    pub(crate) fn lacks_echo(&self) -> bool {
        monotonic() >= self.echo + FAILURE_TIMEOUT / 3
    }

    /// Returns this server's encoded announcement, and forgets the silent servers.
    pub(crate) fn announce(&mut self, view: &ProcessView) -> Vec<u8> {
        (self.me.ranges, self.me.held) = self.ownership.announcement(view);
        self.me.ranges.retain(|range| !self.leaving.contains(range));

        self.map.update(self.me.clone(), true, None);
        self.map
            .forget_silent(self.echo.saturating_sub(FAILURE_TIMEOUT));

        // Serializing strings and numbers cannot fail.
        serde_json::to_vec(&self.me).unwrap_or_default()
    }

    /// Handles an announcement. Returns its sender's number of ranges, if that differs from this server's.
    pub(crate) fn receive(&mut self, announcement: &[u8], broker: &mut Broker) -> Option<u16> {
        // A later release may use another format.
        let holder = serde_json::from_slice::<Holder>(announcement).ok()?;
        if holder.count != self.me.count {
            return Some(holder.count);
        }

        if holder.address() == self.me.address() {
            // While no announcement arrived, the silence of the others proved nothing.
            if self.lacks_echo() {
                self.map.refresh(monotonic());
            }
            self.echo = monotonic();
            self.map
                .suspect_silent(self.echo.saturating_sub(SUSPICION_TIMEOUT));
        } else {
            let is_near = holder.host == self.me.host
                || !holder.region.is_empty() && holder.region == self.me.region;
            broker.add_route(holder.address());
            self.map.update(holder, is_near, Some(monotonic()));
        }
        None
    }

    /// Passes an event to the ownership. The clients of a range that it releases are redirected at once.
    pub(crate) fn step(
        &mut self,
        event: OwnershipEvent,
        view: &ProcessView,
    ) -> Vec<OwnershipEffect> {
        let effects = self.ownership.step(event, view);
        let releasing = self.releasing();
        self.me.ranges.retain(|range| Some(*range) != releasing);
        effects
    }

    /// Returns the latest announcements of the other servers.
    pub(crate) fn announcements(&self) -> Vec<RangeAnnouncement> {
        let others = self.map.all().filter(|holder| !holder.is(&self.me));
        others
            .map(|holder| RangeAnnouncement {
                address: holder.address(),
                served: holder.ranges.clone(),
                held: holder.held.clone(),
                is_in_region: holder.region == self.me.region,
            })
            .collect()
    }

    /// Marks the ranges that this server serves as leaving, so that the next announcement redirects their clients.
    /// Returns false if one of them has no other holder; they stay marked even then.
    pub(crate) fn leave(&mut self) -> bool {
        self.leaving = self.me.ranges.iter().copied().collect();
        self.leaving
            .iter()
            .all(|range| self.other_holder(*range).is_some())
    }

    /// Returns the ranges that this server should hold.
    pub(crate) const fn wanted(&self) -> &BTreeSet<u16> {
        self.ownership.wanted()
    }

    /// Returns the range that this server is releasing.
    pub(crate) const fn releasing(&self) -> Option<u16> {
        self.ownership.releasing()
    }

    /// Returns the address that this server announces.
    pub(crate) fn address(&self) -> String {
        self.me.address()
    }

    pub(crate) fn knows_server(&self, address: &str) -> bool {
        self.map.all().any(|holder| holder.address() == address)
    }

    /// Returns the addresses of the other processes of `--cores`, except those that have left the cluster.
    pub(crate) fn siblings(&self) -> Vec<String> {
        let running = self
            .siblings
            .iter()
            .filter(|address| self.knows_server(address));
        running.cloned().collect()
    }

    /// Returns the preferred other server of a range.
    pub(crate) fn other_holder(&self, range: u16) -> Option<&Holder> {
        self.other_holders(range).next()
    }

    /// Returns the other servers of a range, in the order in which a proxy should try them.
    pub(crate) fn other_holders(&self, range: u16) -> impl Iterator<Item = &Holder> {
        self.map
            .holders(range)
            .filter(|holder| holder.address() != self.me.address())
    }

    /// Returns the ranges without a known server. This process has the data of the ranges `open`.
    pub(crate) fn unserved(&self, open: &[u16]) -> RangeSet {
        let is_unserved =
            |range: &u16| !open.contains(range) && self.other_holder(*range).is_none();
        (0..self.me.count).filter(is_unserved).collect()
    }

    /// Returns the addresses of the other processes that have ranges, but serve none yet. The slot map lacks them.
    pub(crate) fn joining(&self) -> Vec<String> {
        let joining = self
            .map
            .all()
            .filter(|holder| holder.ranges.is_empty() && !holder.held.is_empty());
        joining
            .map(Holder::address)
            .filter(|address| *address != self.me.address())
            .collect()
    }

    /// Returns the number of slots in some ranges.
    pub(crate) fn slots_in(&self, ranges: &RangeSet) -> usize {
        ranges
            .iter()
            .map(|range| self.range(*range).slots().len())
            .sum()
    }
}
