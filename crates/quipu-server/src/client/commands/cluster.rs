//! `CLUSTER`: the servers over which the keys are spread.

use std::fmt::Write as _;

use quipu_store::Output;

use super::count;
use crate::client::session::Session;
use crate::cluster::Ranges;
use crate::cluster::route::Node;
use crate::server::Server;
use crate::slots::{Range, SLOTS, slot};

const NO_CLUSTER: &str = "ERR This instance has cluster support disabled";

/// Refuses commands with which the servers of Redis are put together.
pub(super) fn refused(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.error(if server.ranges.is_some() {
        "ERR the flags --ranges and --hold say which server holds which keys"
    } else {
        NO_CLUSTER
    });
}

/// Returns the ranges with their servers. If the keys are not spread, replies with the error of a Redis without a cluster, after which
/// clients send all commands to this server.
fn nodes(server: &Server, session: &mut Session) -> Option<Vec<(Range, Vec<Node>)>> {
    let nodes = server.ranges.as_ref().map(|ranges| ranges.nodes(&session.client));
    if nodes.is_none() {
        session.out.error(NO_CLUSTER);
    }
    nodes
}

/// Writes the first and the last slot of a range.
fn slots_of(out: &mut dyn Output, range: Range) {
    out.integer(i64::from(*range.slots().start()));
    out.integer(i64::from(*range.slots().end()));
}

/// `CLUSTER SLOTS`: each range with its servers. Clients use the first one.
pub(super) fn slots(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let Some(ranges) = nodes(server, session) else { return };
    session.out.array(ranges.len());
    for (range, nodes) in ranges {
        session.out.array(2 + nodes.len());
        slots_of(&mut session.out, range);
        for node in nodes {
            session.out.array(4);
            session.out.bulk(node.host.as_bytes());
            session.out.integer(node.port.into());
            session.out.bulk(node.id.as_bytes());
            session.out.array(0);
        }
    }
}

/// A server, with the ranges for which clients use it. One that is only a reserve has the id of another server instead.
struct NodeEntry {
    node: Node,
    ranges: Vec<Range>,
    instead_of: String,
}

/// Returns each server once.
fn by_server(ranges: Vec<(Range, Vec<Node>)>) -> Vec<NodeEntry> {
    let mut entries: Vec<NodeEntry> = Vec::new();
    for (range, nodes) in ranges {
        let first = nodes.first().map(|node| node.id.clone()).unwrap_or_default();
        for node in nodes {
            let at = entries.iter().position(|entry| entry.node.id == node.id).unwrap_or_else(|| {
                entries.push(NodeEntry { node, ranges: Vec::new(), instead_of: first.clone() });
                entries.len() - 1
            });
            if entries[at].node.id == first {
                entries[at].ranges.push(range);
            }
        }
    }
    entries
}

/// `CLUSTER SHARDS`: each server that clients use, with its slots and its reserves.
pub(super) fn shards(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let Some(ranges) = nodes(server, session) else { return };
    let (used, reserves): (Vec<_>, Vec<_>) =
        by_server(ranges).into_iter().partition(|entry| !entry.ranges.is_empty());
    let out = &mut session.out;
    out.array(used.len());
    for NodeEntry { node, ranges, .. } in used {
        out.map(2);
        out.bulk(b"slots");
        out.array(2 * ranges.len());
        for range in ranges {
            slots_of(out, range);
        }
        out.bulk(b"nodes");
        let others: Vec<_> = reserves.iter().filter(|reserve| reserve.instead_of == node.id).collect();
        out.array(1 + others.len());
        describe(out, &node, "master");
        for other in others {
            describe(out, &other.node, "replica");
        }
    }
}

fn describe(out: &mut dyn Output, node: &Node, role: &str) {
    out.map(7);
    for (name, value) in [
        ("id", &*node.id),
        ("ip", &*node.host),
        ("endpoint", &*node.host),
        ("role", role),
        ("health", "online"),
    ] {
        out.bulk(name.as_bytes());
        out.bulk(value.as_bytes());
    }
    for (name, value) in [("port", node.port), ("replication-offset", 0)] {
        out.bulk(name.as_bytes());
        out.integer(value.into());
    }
}

/// `CLUSTER NODES`: a line for each server. There are no ports between servers, so these are 0.
pub(super) fn list(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let Some(ranges) = nodes(server, session) else { return };
    let mut text = String::new();
    for NodeEntry { node: Node { host, port, id, is_me }, ranges, instead_of } in by_server(ranges) {
        let me = if is_me { "myself," } else { "" };
        let role = if ranges.is_empty() { format!("slave {instead_of}") } else { "master -".to_owned() };
        // Writing to a string does not fail.
        let _ = write!(text, "{id} {host}:{port}@0 {me}{role} 0 0 1 connected");
        for range in ranges {
            let slots = range.slots();
            let _ = write!(text, " {}-{}", slots.start(), slots.end());
        }
        text.push('\n');
    }
    session.out.text(text.as_bytes());
}

/// `CLUSTER INFO`.
pub(super) fn info(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let Some(ranges) = nodes(server, session) else { return };
    let covered: usize = ranges.iter().map(|(range, _)| range.slots().len()).sum();
    let state = if covered == usize::from(SLOTS) { "ok" } else { "fail" };
    let servers = by_server(ranges);
    let size = servers.iter().filter(|entry| !entry.ranges.is_empty()).count();
    let mut text = format!("cluster_enabled:1\r\ncluster_state:{state}\r\n");
    for (name, number) in [
        ("cluster_slots_assigned", covered),
        ("cluster_slots_ok", covered),
        ("cluster_slots_pfail", 0),
        ("cluster_slots_fail", 0),
        ("cluster_known_nodes", servers.len()),
        ("cluster_size", size),
        ("cluster_current_epoch", 1),
        ("cluster_my_epoch", 1),
    ] {
        let _ = write!(text, "{name}:{number}\r\n");
    }
    session.out.text(text.as_bytes());
}

/// `CLUSTER MYID`.
pub(super) fn myid(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    match server.ranges.as_ref().map(Ranges::node_id) {
        Some(id) => session.out.bulk(id.as_bytes()),
        None => session.out.error(NO_CLUSTER),
    }
}

/// `CLUSTER KEYSLOT key`.
pub(super) fn keyslot(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    if server.ranges.is_none() {
        return session.out.error(NO_CLUSTER);
    }
    session.out.integer(count(slot(arguments[0]).into()));
}
