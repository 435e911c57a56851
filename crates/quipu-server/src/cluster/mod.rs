//! Sharding, as in Redis Cluster.
//!
//! The name of a key decides its slot, and the slots are divided into ranges. Each has its own keyspace,
//! sites, homes and WAL. A server holds some ranges, each as a shard, and redirects clients with other keys.
//!
//! `holders.rs` has the servers that hold each range, and `route.rs` the redirections. `proxies.rs` has
//! the connections to them for HTTP clients, which are not redirected. `slot_map.rs` has the roles that clients see.
//! `assignment.rs` has this server's part of the stored layout.

pub(crate) mod assignment;
mod holders;
pub(crate) mod proxies;
pub(crate) mod route;
pub(crate) mod slot_map;

use std::collections::BTreeSet;

use crate::clock::monotonic;
use crate::config::Config;
use crate::config::holding::Holding;
use crate::pubsub::broker::Broker;
use crate::slots::Range;
use assignment::{Assignment, DrainStage};
use holders::{Holder, Holders};

/// The time after which a silent server counts as gone, in milliseconds.
const FAILURE_TIMEOUT: u64 = 3000;

/// The time after which clients are sent to other holders of a silent server's ranges, in milliseconds: two
/// missed announcements. A false suspicion does no harm, because every holder accepts every command.
const SUSPICION_TIMEOUT: u64 = 1250;

/// The reason why a server cannot change the ranges that it holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.as_str())]
pub(crate) enum HoldError {
    NoSuchRange,
    NoSharedLog,
    LastHolder,
    Drained,
}

impl HoldError {
    /// Returns the message.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::NoSuchRange => "there is no such range",
            Self::NoSharedLog => "the ranges can only move between servers with --shared-log",
            Self::Drained => "this server has given up all its ranges, and stops",
            Self::LastHolder => {
                "no other server holds one of these ranges: let another one take it first"
            }
        }
    }
}

/// This server's view of a sharded cluster: the holders of each range, and the ranges that it should hold itself.
pub(crate) struct Ranges {
    /// This server, as it describes itself to the others.
    me: Holder,
    map: Holders,
    /// The time at which this server last received its own announcement. If that fails to arrive, the silence of
    /// other servers proves nothing.
    echo: u64,
    /// The ranges that this server should hold.
    wanted: BTreeSet<u16>,
    pub(crate) assignment: Assignment,
    /// The ranges whose clients are redirected to other servers.
    leaving: BTreeSet<u16>,
    /// The range that this server is giving up. It accepts no writes even if its other holder fails, because its files
    /// will be deleted.
    releasing: Option<u16>,
    /// The local port that accepts only TLS.
    tls_port: Option<u16>,
}

impl Ranges {
    /// Creates the initial view, which has the processes on this machine. Gives `broker` a *route*, a Pub/Sub feed,
    /// to each of the other processes.
    pub(crate) fn new(holding: &Holding, config: &Config, port: u16, broker: &mut Broker) -> Self {
        let address = config.address(port);
        let (host, port) = address.rsplit_once(':').unwrap_or((&address, ""));
        let own = holding.initial_ranges(holding.index);
        let me = Holder {
            host: host.trim_matches(['[', ']']).to_owned(),
            port: port.parse().unwrap_or_default(),
            tls_port: if config.has_only_tls() {
                None
            } else {
                config.tls.port
            },
            ranges: own.clone(),
            held: own.clone(),
            count: holding.count,
            region: config.service.region.clone(),
        };

        // The processes on this machine have consecutive ports.
        let port_of = |own_port: u16, process: usize| {
            let port = usize::from(own_port) + process;
            u16::try_from(port.saturating_sub(holding.index)).unwrap_or_default()
        };

        let mut map = Holders::default();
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
            }

            // Announcements need the shared log. A server that sends none cannot time out.
            let announces = is_other && config.shared_log.is_some();
            map.update(neighbour, true, announces.then(monotonic));
        }

        Self {
            me,
            map,
            echo: monotonic(),
            wanted: own.into_iter().collect(),
            assignment: Assignment::default(),
            leaving: BTreeSet::new(),
            releasing: None,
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
    ///
    /// `held` has the ranges of all its shards, and `ranges` those that are current enough to serve. The ranges that
    /// it is leaving are not announced as served.
    pub(crate) fn announce(&mut self, mut ranges: Vec<u16>, held: Vec<u16>) -> Vec<u8> {
        ranges.retain(|range| !self.leaving.contains(range));
        self.me.ranges = ranges;
        self.me.held = held;
        if self.is_drained() {
            self.me.ranges.clear();
            self.me.held.clear();
        }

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

    /// Returns true if the server at an address is alive and does not have a range any more.
    pub(crate) fn has_left(&self, address: &str, range: u16) -> bool {
        self.map
            .all()
            .any(|holder| holder.address() == address && !holder.held.contains(&range))
    }

    /// Begins to *release* a range, that is, to give it up. Its clients are sent to another server from now on.
    pub(crate) fn begin_release(&mut self, range: u16) {
        self.leaving.insert(range);
        self.releasing = Some(range);
        self.me.ranges.retain(|held| *held != range);
    }

    /// Ends the release of a range. If this server still has it, the next announcement includes it.
    pub(crate) fn end_release(&mut self, range: u16) {
        self.leaving.remove(&range);
        self.releasing = None;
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
        &self.wanted
    }

    /// Sets the ranges that this server should hold. `held` has its current ones.
    ///
    /// Fails if a range does not exist, if the ranges would change although `can_move` is false, or if a current range
    /// would be left without a holder.
    pub(crate) fn set_wanted(
        &mut self,
        wanted: Vec<u16>,
        held: &[u16],
        can_move: bool,
    ) -> Result<(), HoldError> {
        if self.is_drained() {
            return Err(HoldError::Drained);
        }
        if wanted.iter().any(|range| *range >= self.me.count) {
            return Err(HoldError::NoSuchRange);
        }
        if !can_move && wanted != held {
            return Err(HoldError::NoSharedLog);
        }
        if held
            .iter()
            .any(|range| !wanted.contains(range) && self.other_holder(*range).is_none())
        {
            return Err(HoldError::LastHolder);
        }

        self.assignment.drain = if wanted.is_empty() {
            DrainStage::Requested
        } else {
            DrainStage::None
        };
        self.wanted = wanted.into_iter().collect();
        Ok(())
    }

    /// Stops trying to take a range.
    pub(crate) fn cancel(&mut self, range: u16) {
        self.wanted.remove(&range);
    }

    /// Returns the range that this server is releasing.
    pub(crate) const fn releasing(&self) -> Option<u16> {
        self.releasing
    }

    pub(crate) fn knows_server(&self, address: &str) -> bool {
        self.map.all().any(|holder| holder.address() == address)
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
}
