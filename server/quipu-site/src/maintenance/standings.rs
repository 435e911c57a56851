//! The upkeep of [standings](Standing): each site clears its own, and one member expels the sites whose time is over.

use quipu_crdt::NodeName;
use quipu_store::Standing;

use crate::protocol::{Effect, MonotonicTime};
use crate::replica::{Cx, admission, members};
use crate::replication::{Peer, Peers};

/// The time for which a site must be in contact with all members before each step of an expulsion, in milliseconds. After
/// an outage, a forgotten site that is running returns meanwhile.
const EXPULSION_DELAY: u64 = 5000;

#[derive(Default)]
pub(crate) struct Standings {
    /// The time of the next step, while this site is the one that expels.
    next_step: Option<MonotonicTime>,
}

impl Standings {
    /// Does the periodic work. `follows_log` is false while the site lacks a session with its shared log.
    pub(crate) fn tick(
        &mut self,
        others: &[NodeName],
        follows_log: bool,
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) {
        for (name, peer) in peers.linked() {
            if let Err(reason) = cx.replica.admission.check(cx.store) {
                cx.out.push(Effect::Unlink(name, reason));
            } else if others.contains(&name) {
                cx.replica.admission.record_contact(peer.last_seen());
            } else if let Err(reason) = admission::check_peer(cx.store, name) {
                cx.out.push(Effect::Unlink(name, reason));
            }
        }

        let next_step = self.next_step.take();
        if !cx.replica.may_write() || cx.replica.admission.check(cx.store).is_err() {
            return;
        }

        let me = cx.name();
        if cx.replica.admission.is_joining() {
            cx.store.reuse_name(me);
        }

        // A drained server stops after it has left its last range.
        let is_leaving = peers.intents.own().is_departure()
            && matches!(
                cx.store.standing(me),
                Some(Standing::Leaving | Standing::Stopped)
            );
        if !is_leaving {
            cx.store.set_standing(me, None);
        }

        // A site that is cut off from the log must not expel those that use it.
        if !follows_log {
            return;
        }
        if cx.replica.admission.is_joining() && cx.store.version().of(cx.store.id()) == 0 {
            members::record_replacement(cx.store);
        }
        cx.replica.admission.confirm(cx.store);

        if others
            .iter()
            .all(|name| me < *name && peers.is_linked(*name))
        {
            let now = cx.now.monotonic;
            if next_step.is_some_and(|due| due <= now) {
                expel(others, peers, cx);
            } else {
                self.next_step = next_step.or(Some(now + EXPULSION_DELAY));
            }
        }
    }
}

fn expel(others: &[NodeName], peers: &Peers, cx: &mut Cx<'_>) {
    // A site that has returned in time is linked for a while before it is a member again.
    let present: Vec<_> = peers.with_joining(others).collect();
    let times = others
        .iter()
        .map(|name| peers.get(*name).map_or(0, Peer::time));
    let time = times.fold(cx.store.now(), u64::min);

    // An idle Raft group reports nothing, and accepts no links.
    let versions = others
        .iter()
        .map(|name| peers.get(*name).map(Peer::version));
    let known_by_all = versions.fold(cx.store.version(), |common, version| {
        version
            .map(|it| common.intersection(it))
            .unwrap_or_default()
    });
    cx.store.expel_former_members(&present, &known_by_all, time);
}
