//! Members without a link, and what they can know.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::lean;

use crate::Site;
use crate::protocol::message::Message;
use crate::replication::peer::{AWAY, MAX_CLOCK_SKEW, Peer};
use crate::shared_log::HEARTBEATS;
use crate::site::Effect;

impl Site {
    /// Returns the members without a link, each with the time since which it has been sent nothing.
    pub(crate) fn away(&mut self) -> BTreeMap<NodeName, u64> {
        let started = *self.started.get_or_insert(self.store.now());
        let others = self.others();
        let since = |name: &NodeName| {
            let peer = self.peers.get(name);
            if peer.is_some_and(Peer::is_linked) {
                return None;
            }
            let unlinked = peer.and_then(|peer| peer.unlinked).unwrap_or(started);
            Some(match &self.shared_log {
                None => unlinked,
                // An older release can read the shared log without a sign of incarnation.
                Some(_) if self.store.format() < HEARTBEATS => self.store.now(),
                Some(shared_log) => unlinked.max(shared_log.silent_since(*name)),
            })
        };
        lean::collect(others.into_iter().filter_map(|name| Some((name, since(&name)?))))
    }

    /// Returns the time up to which [`Site::away`] is known to hold.
    fn away_until(&self) -> u64 {
        let now = self.store.now();
        self.shared_log.as_ref().map_or(now, |shared_log| shared_log.known_until(now))
    }

    /// Lets the shared log append heartbeats while a member has no link.
    pub(crate) fn watch_absent(&mut self) {
        let others = self.others();
        let is_away = |name: &NodeName| !self.peers.get(name).is_some_and(Peer::is_linked);
        let is_wanted = self.store.format() >= HEARTBEATS && others.iter().any(is_away);
        if let Some(shared_log) = &mut self.shared_log {
            shared_log.tend_heartbeats(&others, is_wanted, self.store.now());
        }
    }

    /// Tells the linked sites which members have no link to this one, if there are any.
    pub(crate) fn tell_away(&mut self, out: &mut Vec<Effect>) {
        let away = if self.store.format() < AWAY { BTreeMap::new() } else { self.away() };
        if away.is_empty() {
            return;
        }
        let members = away.iter().map(|(name, since)| (name.as_str(), *since)).collect();
        let message = Message::Absent { time: self.away_until(), members }.encode();
        let linked = self.peers.iter().filter(|(_, peer)| peer.is_linked() && peer.reads() >= AWAY);
        out.extend(linked.map(|(name, _)| Effect::Send(*name, message.clone())));
    }

    /// Returns the time since which absent members can have received nothing, and the time that all linked sites have reached.
    /// Returns `None` if no member is absent, or if one of them may be linked to another site. Format 4 does not tell.
    pub(crate) fn absence(&mut self) -> Option<(u64, u64)> {
        let away = self.away();
        if away.is_empty() || self.store.format() < AWAY {
            return None;
        }
        let (mut since, mut until) = (away.values().copied().max()?, self.away_until());
        for peer in self.peers.values().filter(|peer| peer.is_linked()) {
            let (time, theirs) = &peer.away;
            until = until.min(*time).min(peer.time);
            for name in away.keys() {
                since = since.max(*theirs.get(name)?);
            }
        }
        // The clocks of the absent members are not known.
        Some((since.saturating_add(MAX_CLOCK_SKEW), until.saturating_sub(MAX_CLOCK_SKEW)))
            .filter(|(since, until)| since < until)
    }
}
