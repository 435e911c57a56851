//! Garbage collection for edited strings: folding causally stable edits into the value, and resolving conflicts.
//!
//! A *conflict* is an edited string whose value may differ between sites. One member resolves it by rewriting it.

use quipu_crdt::NodeName;
use quipu_store::{CommonProgress, RaftGroupReport, Store, fold_edits, rewrite_string};
use serde_bytes::Bytes;

use crate::protocol::{MAX_CLOCK_SKEW, Message, MonotonicTime};
use crate::replica::Cx;
use crate::replication::{Peer, Peers};
use crate::shared_log::SharedLog;

/// Maximum number of strings that are rewritten at a time. They can be long.
const MAX_REWRITTEN: usize = 100;

/// Time between two requests of a read replica for the same strings, in milliseconds.
const ASK_EVERY: u64 = 1000;

/// Folds the causally stable edits into their strings, and rewrites the strings on which sites may differ. Does nothing
/// while the site is loading or its clock is unverified. `others` includes the sites that are joining over links.
pub(super) fn fold(
    others: &[NodeName],
    peers: &Peers,
    shared_log: Option<&SharedLog>,
    cx: &mut Cx<'_>,
) {
    if !cx.store.keys.has_edits() || cx.replica.is_loading() || cx.replica.clock().is_unverified() {
        return;
    }
    let linked: Vec<_> = peers.linked_names().collect();
    let members = CommonProgress {
        version: peers.known_by_all(others, cx.store),
        time: common_time(others, peers, cx.store),
    };
    let present = CommonProgress {
        version: peers.confirmed_by_all(&linked, cx.store),
        time: common_time(&linked, peers, cx.store),
    };
    let preceding = shared_log.map(SharedLog::preceding_joins);

    let conflicts = fold_edits(
        cx.store,
        others,
        Some(&members),
        &present,
        preceding.as_ref(),
    );
    for (key, _) in conflicts.into_iter().take(MAX_REWRITTEN) {
        rewrite_string(cx.store, &key);
    }
}

/// Folds edits at a read replica. It gets no heartbeats, so it assumes that all sites know old edits. It cannot
/// write, so it asks a member to resolve its conflicts. `asked` is the time of its last requests.
pub(super) fn fold_read_only(members: &[NodeName], asked: &mut MonotonicTime, cx: &mut Cx<'_>) {
    if !cx.store.keys.has_edits() || cx.replica.is_loading() {
        return;
    }
    let old = CommonProgress {
        version: cx.store.version(),
        time: cx.store.now().saturating_sub(MAX_CLOCK_SKEW),
    };
    let conflicts = fold_edits(cx.store, members, None, &old, None);

    if cx.now.monotonic.since(*asked) >= ASK_EVERY {
        *asked = cx.now.monotonic;
        for (key, site) in conflicts.into_iter().take(MAX_REWRITTEN) {
            let member = if members.contains(&site) {
                Some(site)
            } else {
                members.first().copied()
            };
            if let Some(member) = member {
                cx.send(member, &Message::EditConflict(Bytes::new(&key)));
            }
        }
    }
}

/// Returns the time that the clocks of all these sites have reached.
fn common_time(sites: &[NodeName], peers: &Peers, store: &Store) -> u64 {
    let clocks = sites
        .iter()
        .map(|name| peers.get(*name).map_or(0, Peer::time));
    clocks
        .chain(RaftGroupReport::of(store).map(|report| report.time))
        .fold(store.now(), u64::min)
}
