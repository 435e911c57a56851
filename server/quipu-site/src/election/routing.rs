//! The routing of requests to the leader: within its own site, over a link, or through one relay.
//!
//! A *relay* is a site that passes messages on to the leader. Each message travels in a numbered [`Envelope`]. A
//! *session* is a site's sequence of envelopes without gaps. After a gap or a change of route, the site begins a new
//! one and resends its open requests.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::ELECTED;

use super::Election;
use super::host::HostState;
use super::leader::Leader;
use super::session::{Arrival, OwnSession, Route};
use crate::home::Homes;
use crate::protocol::{Effect, Envelope, Message, Reason};
use crate::replica::Cx;
use crate::replication::Peers;

/// Maximum number of bytes that a relay queues on its link to the leader. It refuses further envelopes.
const MAX_RELAYED: usize = 64 << 20;

/// This site's session, and what it has relayed for others.
#[derive(Default)]
pub(super) struct Router {
    session: OwnSession,
    /// The bytes that were relayed to a site since its link last had no backlog of requests.
    relayed: BTreeMap<NodeName, usize>,
}

impl Router {
    pub(super) const fn route(&self) -> Option<Route> {
        self.session.route()
    }

    /// Sets the route to the leader. If it has changed, begins a new session, and queues all open requests again.
    pub(super) fn set_route(
        &mut self,
        route: Option<Route>,
        homes: &mut Homes,
        host: &mut HostState,
        cx: &Cx<'_>,
    ) {
        if self.session.set_route(route, cx.now) {
            homes.requests.unlink(NodeName::new(ELECTED));
            if let Some(route) = route
                && route.next_hop != cx.name()
            {
                host.links_to_wake.insert(route.next_hop);
            }
        }
    }

    /// Ends a lost session, resets the relay limit of drained links, and sends a keepalive if the route has a relay.
    pub(super) fn tick(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        self.session.end_if_broken(None);
        self.relayed.retain(|name, _| {
            peers
                .get_linked(*name)
                .is_some_and(|peer| peer.backlog().has_requests)
        });

        // With a relay, the leader has no direct link to this site, so it cannot detect a failure by the end of a
        // link.
        if let Some(route) = self.route().filter(|route| route.is_relayed) {
            let me = cx.name();
            cx.send(route.next_hop, &self.session.wrap(me.as_str(), &[]));
        }
    }

    /// Ends the session if it is lost, or if its next hop is the site `name`.
    pub(super) fn unlink(&mut self, name: NodeName) {
        self.session.end_if_broken(Some(name));
    }

    /// Passes the requests of the leader's own clients to it.
    pub(super) fn deliver_own(
        &mut self,
        homes: &mut Homes,
        leader: &mut Leader,
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) {
        let me = cx.name();
        while homes.requests.has_unsent(NodeName::new(ELECTED)) {
            for content in next_messages(homes, cx) {
                if let Message::ForLeader(envelope) = self.session.wrap(me.as_str(), &content)
                    && leader.receive(me, envelope, peers, cx) == Ok(Arrival::OutOfSequence)
                {
                    self.session.on_lost(envelope.session);
                }
            }
        }
    }
}

impl Election {
    /// Sends the due requests for the elected home, if their route begins with the link to a site.
    pub(crate) fn send_requests(&mut self, to: NodeName, homes: &mut Homes, cx: &mut Cx<'_>) {
        if self.next_hop() == Some(to) {
            let me = cx.name();
            for content in next_messages(homes, cx) {
                cx.send(to, &self.router.session.wrap(me.as_str(), &content));
            }
        }
    }

    /// Takes an envelope from the linked site `via` as the leader, or relays it, or reports it as lost.
    pub(crate) fn receive_envelope(
        &mut self,
        via: NodeName,
        envelope: Envelope<'_>,
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), Reason> {
        let is_delivered = match self
            .joined
            .as_mut()
            .and_then(|joined| joined.leader.as_mut())
        {
            Some(leader) => leader.receive(via, envelope, peers, cx)? != Arrival::OutOfSequence,
            None => envelope.site == via.as_str() && self.relay(envelope, cx),
        };

        if !is_delivered {
            cx.send(
                via,
                &Message::SessionLost {
                    site: envelope.site,
                    session: envelope.session,
                },
            );
        }
        Ok(())
    }

    /// Records that this site's session is lost, or passes that on to the site for which this one is the relay.
    pub(crate) fn receive_lost(&mut self, site: &str, session: u64, cx: &mut Cx<'_>) {
        if site == cx.name().as_str() {
            self.router.session.on_lost(session);
        } else {
            cx.send(NodeName::new(site), &Message::SessionLost { site, session });
        }
    }

    /// Sends an envelope on to the leader. Returns false if this site has no direct route, or its link is congested.
    fn relay(&mut self, envelope: Envelope<'_>, cx: &mut Cx<'_>) -> bool {
        let Some(route) = self.router.route().filter(|route| !route.is_relayed) else {
            return false;
        };
        let relayed = self.router.relayed.entry(route.next_hop).or_default();
        if *relayed >= MAX_RELAYED {
            return false;
        }

        *relayed += envelope.content.len();
        cx.send(route.next_hop, &Message::ForLeader(envelope));
        self.host.links_to_wake.insert(route.next_hop);
        true
    }
}

/// Takes the messages with the due requests for the elected home, encoded but not yet in envelopes.
fn next_messages(homes: &mut Homes, cx: &mut Cx<'_>) -> Vec<quipu_store::Rope> {
    let begin = cx.out.len();
    homes.send_requests(NodeName::new(ELECTED), cx);

    let message = |effect| {
        if let Effect::Send(_, message) = effect {
            Some(message)
        } else {
            None
        }
    };
    cx.out.drain(begin..).filter_map(message).collect()
}
