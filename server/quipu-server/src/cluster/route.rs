//! Redirections: the server to which a client with some keys is sent.

use std::collections::BTreeSet;

use std::net::SocketAddr;

use sha2::{Digest, Sha256};

use super::Ranges;
use super::holders::Holder;
use super::slot_map::SlotMap;
use crate::registry::Client;
use crate::slots::slot;

/// The error for a command whose keys are in several slots.
pub(crate) const CROSS_SLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot";
/// The error for a script that uses a key outside its range.
pub(crate) const IN_SCRIPT: &str =
    "ERR Script attempted to access a non local key in a cluster node";

/// The reason why this server does not run a command on some keys. It is displayed as the error reply.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RouteError {
    #[error("{CROSS_SLOT}")]
    CrossSlot,
    #[error("MOVED {slot} {host}:{port}")]
    Moved { slot: u16, host: String, port: u16 },
    #[error("CLUSTERDOWN Hash slot not served")]
    NotServed,
}

/// A server as clients see it.
pub(crate) struct Node {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The node id: 40 hexadecimal digits, derived from the server's address.
    pub(crate) id: String,
    pub(crate) is_me: bool,
}

impl Ranges {
    /// Fails unless all keys are in one slot, and this server serves it. `holds` is true for its ranges.
    pub(crate) fn check_keys<'a>(
        &self,
        client: &Client,
        keys: impl IntoIterator<Item = &'a [u8]>,
        holds: impl Fn(u16) -> bool,
    ) -> Result<(), RouteError> {
        let mut slots = keys.into_iter().map(slot);
        let Some(slot) = slots.next() else {
            return Ok(());
        };
        if slots.any(|other| other != slot) {
            return Err(RouteError::CrossSlot);
        }

        let range = self.range(0).of_slot(slot).number;
        if self.serves(range, holds(range)) {
            return Ok(());
        }

        let holder = self
            .redirection_target(range)
            .ok_or(RouteError::NotServed)?;
        let Node { host, port, .. } = self.node(holder, client);
        Err(RouteError::Moved { slot, host, port })
    }

    /// Returns the addresses of the other servers at which this one's clients read a range.
    ///
    /// One is where `MOVED` leads. That avoids a process of this machine that is suspected, or has not announced the range
    /// yet. Such a process can serve its own clients all the same, so it is listed too.
    pub(crate) fn read_addresses(&self, range: u16) -> BTreeSet<String> {
        let has_range = |it: &&Holder| it.ranges.contains(&range) || it.held.contains(&range);
        let holders = self.map.all().filter(has_range).map(Holder::address);
        let siblings = holders.filter(|address| self.siblings.contains(address));
        let target = self.redirection_target(range).map(Holder::address);
        siblings.chain(target).collect()
    }

    fn redirection_target(&self, range: u16) -> Option<&Holder> {
        // The map has this server as the master of a leaving range until its next announcement.
        let master = self.slot_map().group_of(range).map(|group| group.master);
        master
            .filter(|master| !master.is(&self.me))
            .or_else(|| self.other_holder(range))
    }

    /// Returns true if this server runs the commands of a range. `is_here` is true if it has the range's shard.
    ///
    /// It also serves a range that it has not announced, if no other server does and it is not giving that range up.
    #[inline]
    pub(crate) fn serves(&self, range: u16, is_here: bool) -> bool {
        let is_last_holder =
            || self.other_holder(range).is_none() && self.releasing() != Some(range);
        is_here && (self.me.ranges.contains(&range) || is_last_holder())
    }

    pub(crate) fn slot_map(&self) -> SlotMap<'_> {
        SlotMap::new(&self.me, self.map.in_common_order())
    }

    /// Returns the addresses of the servers in other regions, which the slot map may lack.
    pub(crate) fn unmapped_addresses(&self) -> Vec<String> {
        let others = self
            .map
            .all()
            .filter(|holder| holder.region != self.me.region);
        others.map(Holder::address).collect()
    }

    /// Returns a holder with the address under which this client can reach it. A client on the TLS port gets the
    /// holder's TLS port.
    pub(crate) fn node(&self, holder: &Holder, client: &Client) -> Node {
        let local = client.local.parse::<SocketAddr>().ok();
        let has_tls = local.is_some_and(|local| Some(local.port()) == self.tls_port);
        let port = match holder.tls_port {
            Some(tls_port) if has_tls => tls_port,
            _ => holder.port,
        };

        // A server that listens on all addresses can be reached under the one that the client has used.
        let is_wildcard = holder.host == "0.0.0.0" || holder.host == "::";
        let host = match local {
            Some(local) if is_wildcard => local.ip().to_canonical().to_string(),
            _ => holder.host.clone(),
        };

        Node {
            host,
            port,
            id: id(holder),
            is_me: holder.is(&self.me),
        }
    }

    /// Returns the id of this server among those of its cluster.
    pub(crate) fn node_id(&self) -> String {
        id(&self.me)
    }
}

/// Returns the id of a server, which is the same after each start.
fn id(holder: &Holder) -> String {
    hex::encode(&Sha256::digest(holder.address().as_bytes())[..20])
}
