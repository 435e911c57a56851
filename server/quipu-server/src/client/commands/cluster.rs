//! `CLUSTER`: describes the ranges and their holders in the terms of Redis Cluster.
//!
//! The roles come from the [slot map](crate::cluster::slot_map). A *standby* is a server that it has as a replica.

use super::{OK, Response, Result, array, integer, map, text};
use crate::client::session::Session;
use crate::cluster::route::Node;
use crate::server::Server;
use crate::slots::{Range, SLOTS, slot};

/// The error of a Redis without a cluster. Clients then send all commands to this server.
const NO_CLUSTER: &str = "ERR This instance has cluster support disabled";

/// Fails unless the keys are sharded.
pub(super) fn require_cluster(server: &Server) -> Result<()> {
    if server.ranges.is_none() {
        return Err(NO_CLUSTER.into());
    }
    Ok(())
}

/// Refuses the commands that configure a Redis Cluster.
pub(super) fn refuse(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    require_cluster(server)?;
    Err("ERR the flags --ranges and --hold say which server holds which keys".into())
}

/// Returns the first and the last slot of a range.
fn bounds(range: Range) -> [u16; 2] {
    [*range.slots().start(), *range.slots().end()]
}

/// `CLUSTER SLOTS`: lists the ranges that are served, each with its master and those of its replicas that hold it.
pub(super) fn slots(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    let ranges = server.ranges.as_ref().ok_or(NO_CLUSTER)?;
    let map = ranges.slot_map();

    let entries = ranges.range(0).all().filter_map(|range| {
        let group = map.group_of(range.number)?;
        let nodes = std::iter::once(&group.master)
            .chain(&group.replicas)
            .filter(|holder| holder.ranges.contains(&range.number))
            .map(|holder| ranges.node(holder, session.client()))
            .map(|node| array![node.host, node.port, node.id, array![]]);
        Some(Response::array(
            bounds(range).map(Response::from).into_iter().chain(nodes),
        ))
    });
    Ok(Response::array(entries))
}

/// A server, with the ranges of which it is the master.
struct NodeEntry {
    node: Node,
    ranges: Vec<Range>,
    /// The id of its master, or its own.
    primary: String,
}

/// Returns an entry for each server of the slot map.
fn nodes(server: &Server, session: &Session) -> Result<Vec<NodeEntry>> {
    let ranges = server.ranges.as_ref().ok_or(NO_CLUSTER)?;
    let mut entries = Vec::new();
    for group in ranges.slot_map().groups() {
        let primary = ranges.node(group.master, session.client()).id;
        let entry = |holder, numbers: &[u16]| NodeEntry {
            node: ranges.node(holder, session.client()),
            ranges: numbers.iter().map(|number| ranges.range(*number)).collect(),
            primary: primary.clone(),
        };
        entries.push(entry(group.master, &group.ranges));
        entries.extend(group.replicas.iter().map(|replica| entry(replica, &[])));
    }
    Ok(entries)
}

/// Lists each server that clients use, with its slots and its standbys.
pub(super) fn shards(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    let entries = nodes(server, session)?;
    let (used, standbys): (Vec<_>, Vec<_>) =
        entries.iter().partition(|entry| !entry.ranges.is_empty());

    let shards = used.into_iter().map(|NodeEntry { node, ranges, .. }| {
        let replicas = standbys
            .iter()
            .filter(|standby| standby.primary == node.id)
            .map(|standby| describe(&standby.node, "replica"));
        let nodes = Response::array(std::iter::once(describe(node, "master")).chain(replicas));
        let slots = Response::array(ranges.iter().copied().flat_map(bounds));
        map!("slots" => slots, "nodes" => nodes)
    });
    Ok(Response::array(shards))
}

fn describe(Node { id, host, port, .. }: &Node, role: &str) -> Response {
    map! {
        "id" => &**id, "ip" => &**host, "endpoint" => &**host, "role" => role, "health" => "online",
        "port" => *port, "replication-offset" => 0,
    }
}

impl NodeEntry {
    /// Returns the line of `CLUSTER NODES`. There is no cluster bus, so its port is 0.
    fn line(&self) -> String {
        let Self {
            node:
                Node {
                    host,
                    port,
                    id,
                    is_me,
                },
            ranges,
            primary,
        } = self;
        let me = if *is_me { "myself," } else { "" };
        let role = if ranges.is_empty() {
            format!("slave {primary}")
        } else {
            "master -".to_owned()
        };
        let slots: Vec<_> = ranges
            .iter()
            .copied()
            .map(bounds)
            .map(|[first, last]| format!(" {first}-{last}"))
            .collect();

        format!(
            "{id} {host}:{port}@0 {me}{role} 0 0 1 connected{}",
            slots.concat()
        )
    }
}

/// `CLUSTER NODES`: a line for each server.
pub(super) fn list(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    Ok(Response::Text(
        nodes(server, session)?
            .iter()
            .map(|entry| entry.line() + "\n")
            .collect(),
    ))
}

/// `CLUSTER REPLICAS`: the lines of a server's standbys.
pub(super) fn replicas(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let entries = nodes(server, session)?;
    let master = entry_of(&entries, args[0])?;
    if master.ranges.is_empty() {
        return Err("ERR The specified node is not a master".into());
    }

    let standbys = entries
        .iter()
        .filter(|entry| entry.ranges.is_empty() && entry.primary == master.node.id);
    Ok(Response::array(standbys.map(NodeEntry::line)))
}

/// `CLUSTER COUNT-FAILURE-REPORTS`: replies with 0 for any known node, because servers send no failure reports.
pub(super) fn failure_reports(
    server: &mut Server,
    session: &mut Session,
    args: &[&[u8]],
) -> Result {
    entry_of(&nodes(server, session)?, args[0])?;
    Ok(0_i64.into())
}

pub(super) fn links(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    require_cluster(server)?;
    Ok(Response::Array(Vec::new()))
}

fn entry_of<'a>(entries: &'a [NodeEntry], id: &[u8]) -> Result<&'a NodeEntry> {
    let entry = entries.iter().find(|entry| entry.node.id.as_bytes() == id);
    Ok(entry.ok_or_else(|| format!("ERR Unknown node {}", text(id)))?)
}

pub(super) fn info(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    let servers = nodes(server, session)?;
    let ranges = servers.iter().flat_map(|entry| &entry.ranges);
    let covered: usize = ranges.map(|range| range.slots().len()).sum();
    let state = if covered == usize::from(SLOTS) {
        "ok"
    } else {
        "fail"
    };

    let size = servers
        .iter()
        .filter(|entry| !entry.ranges.is_empty())
        .count();

    Ok(Response::Text(format!(
        "cluster_enabled:1\r\ncluster_state:{state}\r\ncluster_slots_assigned:{covered}\r\ncluster_slots_ok:{covered}\r\n\
         cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:{}\r\ncluster_size:{size}\r\n\
         cluster_current_epoch:1\r\ncluster_my_epoch:1\r\n",
        servers.len()
    )))
}

pub(super) fn myid(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Ok(server.ranges.as_ref().ok_or(NO_CLUSTER)?.node_id().into())
}

/// `CLUSTER MYSHARDID`: a shard has the id of the server that clients use, also at that server's standbys.
pub(super) fn myshardid(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    let me = nodes(server, session)?
        .into_iter()
        .find(|entry| entry.node.is_me);
    match me.filter(|me| me.ranges.is_empty()) {
        Some(standby) => Ok(standby.primary.into()),
        None => myid(server, session, &[]),
    }
}

pub(super) fn keyslot(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    require_cluster(server)?;
    Ok(slot(args[0]).into())
}

/// `ASKING`: has no effect, because both servers of a moving range accept commands, and none replies `ASK`.
pub(super) fn asking(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    require_cluster(server)?;
    OK
}

pub(super) fn countkeysinslot(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    require_cluster(server)?;
    let slot = valid_slot(integer(args[0])?).ok_or("ERR Invalid slot")?;
    Ok(keys_in_slot(server, slot).len().into())
}

pub(super) fn getkeysinslot(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    require_cluster(server)?;
    let valid = valid_slot(integer(args[0])?).zip(usize::try_from(integer(args[1])?).ok());
    let (slot, count) = valid.ok_or("ERR Invalid slot or number of keys")?;
    Ok(Response::array(
        keys_in_slot(server, slot).into_iter().take(count),
    ))
}

fn valid_slot(number: i64) -> Option<u16> {
    u16::try_from(number).ok().filter(|slot| *slot < SLOTS)
}

/// Returns this server's keys in a slot. There is no index by slot, so it reads all keys of the slot's range.
fn keys_in_slot(server: &Server, wanted: u16) -> Vec<&[u8]> {
    let range = server
        .global
        .config
        .range(0)
        .map(|ranges| ranges.of_slot(wanted).number);
    let Some(shard) = range.and_then(|range| server.shards.get(range)) else {
        return Vec::new();
    };

    let site = shard.host.site();
    let mut keys = site
        .database(0)
        .map(|database| site.matching_keys(database, b"*"))
        .unwrap_or_default();
    keys.retain(|key| slot(key) == wanted);
    keys
}
