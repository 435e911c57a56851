//! Keys spread over servers, as in Redis Cluster.
//!
//! The name of a key decides its slot, and the slots are divided into ranges. Each range is a keyspace of its own, with its own sites, homes
//! and log. A server holds some ranges, each as a [shard](crate::shard), and sends clients with other keys to a server that holds theirs.
//!
//! - `slots.rs`: the slot of a key. `map.rs`: the servers that hold each range. `relay.rs`: published messages for clients at other servers.
//! - `route.rs`: the shard of a command. `everywhere.rs`: commands that concern all shards. `moves.rs`: taking ranges, and giving them up.
//!   `held.rs`: the result of that, for the next start. `shared.rs`: the users and functions of all ranges.

pub(crate) mod holders;
pub(crate) mod route;

use std::collections::BTreeSet;

use tokio::task::JoinHandle;

use quipu_store::lean;

use crate::clock::steady;
use crate::config::Config;
pub(crate) use crate::config::holding::listed;
use crate::replication::relay::Relay;
pub(crate) use crate::slots::SLOTS;
pub use crate::slots::{Range, numbers, slot};
use crate::small_map::SmallMap;
use holders::{Holder, Holders};
pub(crate) use route::{CROSS_SLOT, IN_SCRIPT, Node, Touched};

/// Time after which a silent server counts as gone, in milliseconds.
const SILENCE: u64 = 3000;

/// The ranges that a server holds.
#[derive(Clone, Debug)]
pub struct Holding {
    /// The number of ranges in the cluster.
    pub count: u16,
    /// The ranges of each process on this machine. Their ports follow each other.
    pub processes: Vec<Vec<u16>>,
    /// The place of this process among them.
    pub place: usize,
}

/// The servers over which the keys are spread.
pub(crate) struct Ranges {
    pub(crate) count: u16,
    /// This server, as it describes itself to the others.
    me: Holder,
    pub(crate) map: Holders,
    /// The time at which this server last heard its own notice. Without that, the silence of others says nothing.
    echo: u64,
    /// The ranges that this server should hold.
    pub(crate) wanted: BTreeSet<u16>,
    /// The ranges whose clients it sends to others.
    leaving: BTreeSet<u16>,
    /// The range that it gives up. No write is accepted there, even if the other server disappears: the directory is about to be removed.
    pub(crate) giving: Option<u16>,
    /// The tasks of each shard.
    pub(crate) tasks: SmallMap<u16, JoinHandle<()>>,
    pub(crate) relay: Relay,
    pub(crate) merged: crate::server::replicated::Merged,
}

impl Ranges {
    /// Begins with what the settings say about this machine.
    pub(crate) fn new(holding: &Holding, config: &Config, port: u16) -> Self {
        let address = config.address(port);
        let (host, port) = address.rsplit_once(':').unwrap_or((&address, ""));
        let own = holding.held(&config.data, holding.place);
        let me = Holder {
            host: host.trim_matches(['[', ']']).to_owned(),
            port: port.parse().unwrap_or_default(),
            tls_port: config.tls.port.filter(|_| !config.has_only_tls()),
            ranges: own.clone(),
            held: own.clone(),
            count: holding.count,
        };
        let (mut map, mut relay) = (Holders::default(), Relay::default());
        let beside = |port: u16, place: usize| {
            let port = usize::from(port) + place;
            u16::try_from(port.saturating_sub(holding.place)).unwrap_or_default()
        };
        for place in 0..holding.processes.len() {
            let ranges = holding.held(&config.data, place);
            let tls_port = me.tls_port.map(|port| beside(port, place));
            let neighbour = Holder { port: beside(me.port, place), tls_port, ranges, ..me.clone() };
            let is_silent = config.log.is_none() || place == holding.place;
            if place != holding.place {
                relay.add(neighbour.address());
            }
            map.hear(neighbour, true, (!is_silent).then(steady));
        }
        let (wanted, leaving) = (lean::collect(own), BTreeSet::new());
        let tasks = SmallMap::new();
        Self {
            count: holding.count,
            me,
            map,
            echo: steady(),
            wanted,
            leaving,
            giving: None,
            tasks,
            relay,
            merged: Vec::new(),
        }
    }

    /// Returns a range by its number.
    pub(crate) const fn range(&self, number: u16) -> Range {
        Range { number, count: self.count }
    }

    /// Takes all known servers for alive, after a time in which none could be heard.
    fn refresh(&mut self) {
        if self.is_unheard() {
            self.map.refresh(steady());
        }
    }

    /// Returns true if the notices of this server do not arrive.
    pub(crate) fn is_unheard(&self) -> bool {
        steady() >= self.echo + SILENCE / 3
    }

    /// Notes the ranges whose content this server has, and returns what it says about itself. Forgets the silent servers.
    pub(crate) fn notice(&mut self, mut ranges: Vec<u16>, held: Vec<u16>) -> Vec<u8> {
        ranges.retain(|range| !self.leaving.contains(range));
        (self.me.ranges, self.me.held) = (ranges, held);
        self.map.hear(self.me.clone(), true, None);
        self.map.forget_silent(self.echo.saturating_sub(SILENCE));
        // Texts and numbers can always be written.
        serde_json::to_vec(&self.me).unwrap_or_default()
    }

    /// Notes what another server says about itself. Returns the number of ranges that it knows, if that is another one.
    pub(crate) fn hear(&mut self, notice: &[u8]) -> Option<u16> {
        // A later release may say something else.
        let holder = serde_json::from_slice::<Holder>(notice).ok()?;
        if holder.count != self.count {
            return Some(holder.count);
        }
        if holder.address() == self.me.address() {
            self.refresh();
            self.echo = steady();
        } else {
            let is_near = holder.host == self.me.host;
            self.relay.add(holder.address());
            self.map.hear(holder, is_near, Some(steady()));
        }
        None
    }

    /// Returns true if the server at an address lives and does not have a range any more.
    pub(crate) fn has_left(&self, address: &str, range: u16) -> bool {
        self.map.all().any(|holder| holder.address() == address && !holder.held.contains(&range))
    }

    /// Sends clients with keys of a range to another server.
    pub(crate) fn give_up(&mut self, range: u16) {
        self.leaving.insert(range);
        self.giving = Some(range);
        self.me.ranges.retain(|held| *held != range);
    }

    /// Ends that. If this server still has the range, the next notice says so.
    pub(crate) fn end_move(&mut self, range: u16) {
        self.leaving.remove(&range);
        self.giving = None;
    }

    /// Gives up all ranges. Returns false if one has no other server, so that clients can only stay.
    pub(crate) fn leave(&mut self) -> bool {
        self.leaving = lean::collect(self.me.ranges.iter().copied());
        self.leaving.iter().all(|range| self.other_holder(*range).is_some())
    }

    /// Returns another server that holds a range.
    pub(crate) fn other_holder(&self, range: u16) -> Option<&Holder> {
        self.map.holders(range).find(|holder| holder.address() != self.me.address())
    }
}
