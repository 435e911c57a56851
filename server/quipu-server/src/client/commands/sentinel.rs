//! `SENTINEL`: each site answers as a Redis Sentinel that monitors its cluster.
//!
//! One site is the master, the others are its replicas, and all are Sentinels.
//!
//! - A site that is cut off names no master, because clients take the first answer. It replies with null and not with
//!   an error, because Ruby's client tries the next address only after null.
//! - `redis_mode` in `INFO` depends on the connection's earlier commands, because one port is both Sentinel and master.
//! - `ROLE` is `master` at every site by default, because health checks would treat a `slave` as read-only.
//! - Sentinel's channel is never strong. Subscribers of a strong channel are disconnected when the home is lost, which
//!   is when Sentinel clients need the channel.
//! - A configuration file with a `sentinel monitor` line is rejected. A server started from a `sentinel.conf` would be
//!   empty, and would name itself as the master.

use quipu_store::Output;
use sha2::{Digest, Sha256};

use super::{Response, Result, array};
use crate::client::session::Session;
use crate::server::Server;
use crate::server::sentinel::{self, Member, locate, other_sites, this_site};
use crate::shard::election::reachable_voters;

const SHARDED: &str =
    "ERR this server is sharded with --ranges or --cores: use a client for Redis Cluster";
const NO_MASTER: &str =
    "ERR No such master with that name: this server names none now, so ask another site";

/// `SENTINEL GET-MASTER-ADDR-BY-NAME`: replies with null if the name is unknown, or there is no master now.
pub(super) fn address(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let is_known = args[0] == master_name(server)?.as_bytes();
    if is_known && let Some(master) = sentinel::master(server, session.client()) {
        return Ok(array![master.host, master.port.to_string()]);
    }

    // At its start, Redisson asks the next Sentinel after an error, but gives up after null.
    if is_known && server.tunables.has_no_master_error {
        return Err(NO_MASTER.into());
    }
    session.out().null_array();
    Ok(Response::Written)
}

pub(super) fn master(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    check_name(server, args[0])?;
    Ok(describe_master(server, session).ok_or(NO_MASTER)?)
}

pub(super) fn masters(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    master_name(server)?;
    Ok(Response::Array(
        describe_master(server, session).into_iter().collect(),
    ))
}

/// Lists the sites other than the master, if their address for this client is known. No site knows the read replicas,
/// so each read replica lists only itself. A witness lists nothing.
pub(super) fn replicas(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    check_name(server, args[0])?;
    let site = server.shards.first().host.site();
    let master = sentinel::master(server, session.client());
    let mut members = if site.is_read_replica() || site.is_witness() {
        Vec::new()
    } else {
        other_sites(server)
    };
    if !site.is_witness() {
        members.push(this_site(server));
    }

    let mut replicas = Vec::new();
    for member in members {
        let is_master = master
            .as_ref()
            .is_some_and(|master| master.name == member.name);
        if is_master {
            continue;
        }
        let Some(replica) = locate(server, session.client(), member) else {
            continue;
        };

        let is_up = is_up(server, &replica);
        let (host, port) = master
            .as_ref()
            .map_or(("?", 0), |master| (&master.host, master.port));
        let fields = [
            ("role-reported", "slave"),
            ("master-link-status", if is_up { "ok" } else { "err" }),
            ("master-host", host),
            ("master-port", &port.to_string()),
            // A Sentinel never promotes a replica with the priority 0.
            ("slave-priority", "0"),
        ];
        let name = format!("{}:{}", replica.host, replica.port);
        replicas.push(describe(&name, &replica, "slave", is_up, &fields));
    }
    Ok(Response::Array(replicas))
}

/// Lists the other sites whose address for this client is known. Clients add them to the servers that they ask.
pub(super) fn sentinels(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    check_name(server, args[0])?;
    let mut sentinels = Vec::new();
    for member in other_sites(server) {
        let Some(other) = locate(server, session.client(), member) else {
            continue;
        };
        sentinels.push(describe(
            &id(&other),
            &other,
            "sentinel",
            is_up(server, &other),
            &[],
        ));
    }
    Ok(Response::Array(sentinels))
}

/// Replies whether this site reaches a majority: of the voters, or of the sites of a fixed home.
pub(super) fn ckquorum(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    check_name(server, args[0])?;
    let site = server.shards.first().host.site();
    let (usable, all, failover) = if let Some(status) = site.election() {
        (
            reachable_voters(site, &status),
            status.voters.len(),
            "The home fails over automatically",
        )
    } else {
        let members = site.members();
        let usable = members
            .keys()
            .filter(|name| site.is_reachable(name))
            .count();
        (usable, members.len(), "The home moves only by command")
    };

    let count = format!("{usable} usable Sentinels of {all}");
    if usable < majority(all) {
        return Err(
            format!("NOQUORUM {count}. `quipu members` shows the links of this site").into(),
        );
    }
    Ok(Response::Status(format!("OK {count}. {failover}").into()))
}

pub(super) fn myid(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    master_name(server)?;
    Ok(id(&this_site(server)).into())
}

pub(super) fn failover(_: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Err(
        "ERR the master is the home: move it with `quipu home SITE`, and add --force if it is lost"
            .into(),
    )
}

/// Refuses the commands that configure or debug a Sentinel.
pub(super) fn refuse(_: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Err("ERR a site monitors only its own cluster: `quipu members` shows it, and the only setting is \
         sentinel-master-name"
        .into())
}

/// Returns the name under which clients ask for the master. Fails if no single server has all keys.
fn master_name(server: &Server) -> Result<&str> {
    if server.ranges.is_some() {
        Err(SHARDED.into())
    } else {
        Ok(&server.tunables.master_name)
    }
}

fn check_name(server: &Server, name: &[u8]) -> Result<()> {
    let known = master_name(server)?;
    if name == known.as_bytes() {
        return Ok(());
    }
    Err(
        format!("ERR No such master with that name: use {known}, or set sentinel-master-name")
            .into(),
    )
}

/// Describes the master. An unreachable one is flagged as down, or node-redis would try to connect forever.
fn describe_master(server: &Server, session: &Session) -> Option<Response> {
    let master = sentinel::master(server, session.client())?;
    let is_up = is_up(server, &master) && !sentinel::is_master_down(server);
    let others = other_sites(server).len();
    let fields = [
        ("role-reported", "master"),
        ("config-epoch", "0"),
        ("num-slaves", &others.to_string()),
        ("num-other-sentinels", &others.to_string()),
        ("quorum", &majority(others + 1).to_string()),
    ];
    Some(describe(
        &server.tunables.master_name,
        &master,
        "master",
        is_up,
        &fields,
    ))
}

/// Returns the fields that all roles have, followed by `more`. As with a Sentinel, all values are strings.
fn describe(
    name: &str,
    member: &Member,
    role: &str,
    is_up: bool,
    more: &[(&str, &str)],
) -> Response {
    let flags = if is_up {
        role.to_owned()
    } else {
        format!("s_down,{role},disconnected")
    };
    let common = [
        ("name", name),
        ("ip", &member.host),
        ("port", &member.port.to_string()),
        ("runid", &id(member)),
        ("flags", &flags),
        ("site", &member.name),
    ];
    Response::Map(
        common
            .iter()
            .chain(more)
            .map(|&(name, value)| [name.into(), value.into()])
            .collect(),
    )
}

/// Returns false if a site is known to be loading or unreachable. Read replicas and witnesses cannot observe other
/// sites, and report them as up.
fn is_up(server: &Server, member: &Member) -> bool {
    let site = server.shards.first().host.site();
    if member.name == site.name().as_str() {
        return !site.is_loading();
    }
    site.is_read_replica() || site.is_witness() || site.is_reachable(&member.name)
}

/// Returns 40 hexadecimal digits that all sites derive from a site's name.
fn id(member: &Member) -> String {
    hex::encode(&Sha256::digest(member.name.as_bytes())[..20])
}

const fn majority(sites: usize) -> usize {
    sites / 2 + 1
}
