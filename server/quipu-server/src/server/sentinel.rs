//! The site that this server names as the master to clients of Redis Sentinel.
//!
//! The master is the fixed home or the elected leader, because Sentinel clients expect to share one server. Each site
//! chooses independently. A site that has lost the home, and cannot stand in for it, names no master after
//! `DOWN_AFTER`, so that clients ask the next server.

use std::net::{IpAddr, SocketAddr};

use quipu_site::{SWITCH_MASTER, Site, split_address};
use quipu_store::{ELECTED, Mode};

use super::Server;
use crate::clock::monotonic;
use crate::config::network::SharedLog;
use crate::registry::Client;

/// The time for which an unreachable home is still named, in milliseconds. Clients stay through a restart.
const DOWN_AFTER: u64 = 5000;

/// The master as of the latest tick.
#[derive(Default)]
pub(crate) struct Sentinel {
    /// The site that was named last.
    latest: Option<Member>,
    /// False while no site is named.
    has_master: bool,
    /// True while the named site is a home that this site cannot use.
    is_down: bool,
    /// The monotonic time since which the home is unreachable.
    unreachable_since: Option<u64>,
}

/// A site with an address: the one that it announces, or the one at which some client reaches it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Member {
    /// Splits a member's announced address into host and port. The port is 0 if the address has none.
    fn new(name: String, address: &str) -> Self {
        let (host, port) = split_address(SharedLog::direct(address));
        Self {
            name,
            host: host.to_owned(),
            port: port.unwrap_or(0),
        }
    }

    /// Returns true if a client that has connected to the address `reached` can use this member's host. No client can
    /// use a wildcard address, and only a client on this machine can use loopback.
    fn has_usable_host(&self, reached: Option<IpAddr>) -> bool {
        let is_local_client = reached.is_none_or(|reached| reached.is_loopback());
        match self.host.parse::<IpAddr>() {
            Ok(host) => !host.is_unspecified() && (is_local_client || !host.is_loopback()),
            Err(_) => is_local_client || self.host != "localhost",
        }
    }
}

/// Chooses the master. A change is published to the subscribers of this server only.
pub(super) fn tick(server: &mut Server) {
    let chosen = choose_master(server);
    server.sentinel.has_master = chosen.is_some();
    let Some(new) = chosen else { return };

    let previous = server.sentinel.latest.replace(new.clone());
    let Some(old) = previous.filter(|old| *old != new) else {
        return;
    };

    server
        .global
        .broker
        .channels()
        .publish_each(SWITCH_MASTER, &|client| {
            let old = master_for_client(server, client, &old)?;
            let new = master_for_client(server, client, &new)?;
            let name = &server.tunables.master_name;
            (old != new)
                .then(|| format!("{name} {} {} {} {}", old.host, old.port, new.host, new.port))
        });
}

/// Chooses the master, and records whether it is down. After `None`, clients ask the next server on their list.
///
/// This site names itself if there is no home, or if a fixed home has been unreachable for [`DOWN_AFTER`] and this site
/// [can stand in](can_stand_in) for it. In both cases it must accept writes. A read replica, a witness and a site that
/// is loading or outnumbered name no master.
///
/// With `sentinel-minority-master`, it also stands in for an elected home, and without a majority.
fn choose_master(server: &mut Server) -> Option<Member> {
    let shard = server.shards.first();
    let site = shard.host.site();
    // A read replica has no links, so it would never notice that the home is lost.
    if site.is_read_replica() || site.is_witness() || site.is_loading() || site.is_outnumbered() {
        return None;
    }

    let is_elected = site.home_of(b"") == Some(ELECTED);
    let current_home = shard.home_site();
    let is_lost = if is_elected {
        current_home.is_none()
    } else {
        current_home.is_some_and(|home| !site.is_reachable(home.as_str()))
    };

    let since = &mut server.sentinel.unreachable_since;
    *since = is_lost.then(|| since.unwrap_or_else(monotonic));
    let has_timed_out = since.is_some_and(|since| monotonic() - since >= DOWN_AFTER);
    server.sentinel.is_down = is_lost && !has_timed_out;

    let home = if is_elected {
        current_home.or(shard.election.latest_leader())
    } else {
        current_home
    };
    let member = match home {
        Some(name) if !has_timed_out => site.members().remove_entry(name.as_str()),
        _ => None,
    };
    match member {
        Some((name, _)) if name == site.name().as_str() => (!is_lost).then(|| this_site(server)),
        Some((name, address)) => Some(Member::new(name, &address)),
        None if has_timed_out && server.tunables.is_minority_master && has_local_keys(site) => {
            accepts_writes(server).then(|| this_site(server))
        }
        // Either the majority has elected another leader, or this site cannot stand in for the home.
        None if is_lost && (is_elected || !can_stand_in(site)) => None,
        None => accepts_writes(server).then(|| this_site(server)),
    }
}

/// Returns true if a site may take over the clients of a lost fixed home: some commands work without the home, and
/// this site reaches a majority. Otherwise the home may work, and clients that stayed here would lose its strong keys.
/// Without strong keys, half of the members are enough.
fn can_stand_in(site: &Site) -> bool {
    let members = site.members();
    let reached = members
        .keys()
        .filter(|name| site.is_reachable(name))
        .count();
    let mut modes = site.home_map().modes();
    let needed = if modes.any(|(_, mode)| mode == Mode::Strong) {
        members.len() / 2 + 1
    } else {
        members.len().div_ceil(2)
    };
    reached >= needed && has_local_keys(site)
}

/// Returns true if some commands on keys work without the home.
fn has_local_keys(site: &Site) -> bool {
    let mut modes = site.home_map().modes();
    modes.any(|(_, mode)| mode != Mode::Strong)
}

/// Returns true if the named master is a home that this site cannot use.
pub(crate) const fn is_master_down(server: &Server) -> bool {
    server.sentinel.is_down
}

/// Returns the master with the address that a client should use, or `None` if this site names no master.
pub(crate) fn master(server: &Server, client: &Client) -> Option<Member> {
    if !server.sentinel.has_master {
        return None;
    }
    master_for_client(server, client, server.sentinel.latest.as_ref()?)
}

/// Returns the master for a client, if that is another site.
pub(crate) fn other_master(server: &Server, client: &Client) -> Option<Member> {
    master(server, client)
        .filter(|master| master.name != server.shards.first().host.site().name().as_str())
}

/// Returns the chosen site, with its address for a client. If the client cannot reach it, returns this site instead,
/// provided that it can forward the client's commands.
fn master_for_client(server: &Server, client: &Client, chosen: &Member) -> Option<Member> {
    if let Some(master) = locate(server, client, chosen.clone()) {
        return Some(master);
    }

    if !accepts_writes(server) || is_master_down(server) {
        return None;
    }
    locate(server, client, this_site(server))
}

/// Returns a site with the address at which a client reaches it, or `None` if that is unknown.
///
/// Each site announces one address, for its peers. Its host can be a wildcard or loopback, and the site can
/// have a second port for TLS. For this site, the client's connection supplies what is missing.
pub(crate) fn locate(server: &Server, client: &Client, mut member: Member) -> Option<Member> {
    let config = &server.global.config;
    let own = this_site(server);
    let local = client.local.parse::<SocketAddr>().ok();
    let reached = local.map(|local| local.ip().to_canonical());

    let is_tls_port = |port| config.tls.port == Some(port) || config.has_only_tls();
    // All sites are assumed to announce the same kind of port.
    let other_port = local
        .map(|local| local.port())
        .filter(|port| is_tls_port(*port) != is_tls_port(own.port));

    let has_usable_host = member.has_usable_host(reached);
    if member.name != own.name {
        return (has_usable_host && other_port.is_none()).then_some(member);
    }

    if !has_usable_host {
        member.host = reached.map_or_else(|| "127.0.0.1".to_owned(), |reached| reached.to_string());
    }
    member.port = other_port.unwrap_or(member.port);
    // A server with only a Unix socket has no address.
    (member.port != 0).then_some(member)
}

/// Returns the other members of the cluster, with the addresses that they announce.
pub(crate) fn other_sites(server: &Server) -> Vec<Member> {
    let site = server.shards.first().host.site();
    let others = site
        .members()
        .into_iter()
        .filter(|(name, _)| name != site.name().as_str());
    others
        .map(|(name, address)| Member::new(name, &address))
        .collect()
}

/// Returns this server with the address that it announces.
pub(crate) fn this_site(server: &Server) -> Member {
    let name = server.shards.first().host.site().name().to_string();
    Member::new(name, &server.global.config.address(server.startup.port))
}

fn accepts_writes(server: &Server) -> bool {
    server.shards.first().accepts_writes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_is_useless_to_all_clients_and_loopback_to_those_on_other_machines() {
        for (address, is_usable_locally, is_usable_remotely) in [
            ("10.0.0.1:6379", true, true),
            ("[2001:db8::1]:6379", true, true),
            ("paris:6379", true, true),
            ("127.0.0.1:6379", true, false),
            ("::1:6379", true, false),
            ("localhost:6379", true, false),
            ("0.0.0.0:6379", false, false),
            ("[::]:6379", false, false),
        ] {
            let member = Member::new("paris".to_owned(), address);
            let found = ["127.0.0.1", "10.0.0.2"]
                .map(|reached| member.has_usable_host(reached.parse().ok()));
            assert_eq!(
                (member.port, found),
                (6379, [is_usable_locally, is_usable_remotely]),
                "{address}"
            );
        }
    }
}
