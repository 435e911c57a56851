//! The shard of a command, or the server to which its client is sent.

use std::net::SocketAddr;

use sha2::{Digest, Sha256};

use super::Ranges;
use super::holders::Holder;
use crate::client::commands::Known;
use crate::client::session::Session;
use crate::net::resp::hex;
use crate::server::{Client, Server};
use crate::slots::{Range, slot};

/// The errors for keys of several slots.
pub(crate) const CROSS_SLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot";
pub(crate) const IN_SCRIPT: &str = "ERR Script attempted to access a non local key in a cluster node";

/// Commands without keys that belong to what the client has done last.
const STAYING: [&str; 4] = ["discard", "exec", "unwatch", "wait"];

/// A server as clients see it.
pub(crate) struct Node {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// 40 hexadecimal digits that stay the same.
    pub(crate) id: String,
    pub(crate) is_me: bool,
}

/// The changes of one shard on which a client's replies depend.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Touched {
    pub(crate) range: u16,
    /// As in [`Session`].
    pub(crate) wrote: u64,
    pub(crate) has_written: bool,
}

impl Session {
    /// Enters the shard of a command, if this server has several.
    pub(crate) fn choose_shard(&mut self, server: &mut Server, args: &[&[u8]]) {
        let (Some(command), Some(ranges)) = (Known::find(args), &server.ranges) else { return };
        let range = match command.spec().keys_of(args).first() {
            Some(key) => ranges.range(0).of_slot(slot(key)).number,
            None if self.transaction.is_open() || STAYING.contains(&command.name()) => return,
            None => server.first(),
        };
        self.move_to(server, range);
    }

    /// Goes on in another shard, if this server has it.
    pub(crate) fn move_to(&mut self, server: &mut Server, range: u16) {
        if range != self.range && server.enter(range) {
            self.leave_shard();
            self.range = range;
            server.set_time();
        }
    }

    /// Goes on in the entered shard after this server has given up the client's.
    #[cold]
    pub(crate) fn lose_shard(&mut self, server: &Server) {
        (self.range, self.wrote, self.has_written) = (server.shard.range, 0, false);
    }

    /// Notes what the replies so far depend on.
    pub(crate) fn leave_shard(&mut self) {
        let (wrote, has_written) = (std::mem::take(&mut self.wrote), std::mem::take(&mut self.has_written));
        self.touched.push(Touched { range: self.range, wrote, has_written });
    }
}

impl Ranges {
    /// Returns the server to which a client with keys of a range is sent, or an error. `None` if it can stay.
    fn redirect(&self, range: u16, is_here: bool) -> Result<Option<&Holder>, &'static str> {
        if is_here && self.me.ranges.contains(&range) {
            return Ok(None);
        }
        match self.other_holder(range) {
            None if !is_here || self.giving == Some(range) => Err("CLUSTERDOWN Hash slot not served"),
            holder => Ok(holder),
        }
    }
}

impl Server {
    /// Returns the range whose shard is entered, if the keys are spread.
    pub(crate) fn own_range(&self) -> Option<Range> {
        self.ranges.as_ref().map(|ranges| ranges.range(self.shard.range))
    }

    /// Returns the error for a command with keys of another server, or of several slots.
    pub(crate) fn misplaced(&self, client: &Client, command: Known, args: &[&[u8]]) -> Option<String> {
        // Its argument is a prefix of keys in all ranges.
        let keys = if command.name() == "quipu.home" { Vec::new() } else { command.spec().keys_of(args) };
        self.misplaced_keys(client, keys)
    }

    /// Returns the error for keys that do not belong together, or not to this server.
    pub(crate) fn misplaced_keys<'a>(
        &self,
        client: &Client,
        keys: impl IntoIterator<Item = &'a [u8]>,
    ) -> Option<String> {
        let ranges = self.ranges.as_ref()?;
        let mut slots = keys.into_iter().map(slot);
        let slot = slots.next()?;
        if slots.any(|other| other != slot) {
            return Some(CROSS_SLOT.to_owned());
        }
        let range = ranges.range(0).of_slot(slot).number;
        let holder = match ranges.redirect(range, self.holds(range)) {
            Ok(holder) => holder?,
            Err(problem) => return Some(problem.to_owned()),
        };
        let Node { host, port, .. } = self.node(holder, client);
        Some(format!("MOVED {slot} {host}:{port}"))
    }

    /// Returns the ranges that have servers, each with these.
    pub(crate) fn nodes(&self, client: &Client) -> Vec<(Range, Vec<Node>)> {
        let Some(ranges) = &self.ranges else { return Vec::new() };
        let of = |range: Range| {
            ranges.map.holders(range.number).map(|holder| self.node(holder, client)).collect::<Vec<_>>()
        };
        let all = ranges.range(0).all().map(|range| (range, of(range)));
        all.filter(|(_, nodes)| !nodes.is_empty()).collect()
    }

    /// Describes a server to a client, which uses TLS or not.
    fn node(&self, holder: &Holder, client: &Client) -> Node {
        let local = client.local.parse::<SocketAddr>().ok();
        let has_tls = local.is_some_and(|local| Some(local.port()) == self.config.tls.port);
        // A server that listens on all addresses can be reached under the one that the client has used.
        let reached = local.map(|local| local.ip().to_canonical().to_string());
        let is_known = holder.host != "0.0.0.0" && holder.host != "::";
        Node {
            host: reached.filter(|_| !is_known).unwrap_or_else(|| holder.host.clone()),
            port: holder.tls_port.filter(|_| has_tls).unwrap_or(holder.port),
            id: id(holder),
            is_me: self.ranges.as_ref().is_some_and(|ranges| ranges.me.address() == holder.address()),
        }
    }

    /// Returns the id of this server among those of its cluster.
    pub(crate) fn node_id(&self) -> Option<String> {
        self.ranges.as_ref().map(|ranges| id(&ranges.me))
    }
}

/// Returns the id of a server, which is the same after each start.
fn id(holder: &Holder) -> String {
    hex(&Sha256::digest(holder.address().as_bytes())[..20])
}
