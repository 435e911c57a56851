//! Sessions: the messages of one site to the leader, in order and without gaps.
//!
//! A home assumes that a link delivers every message in order until it ends. The route to a leader gives no such
//! guarantee: it changes with elections, and can pass through another site, a *relay*. Each message to the leader
//! therefore travels in a numbered [`Envelope`]. After a gap or a change of route, the site begins a new session and
//! resends all open requests, as it does on a new link.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::Term;
use serde_bytes::Bytes;

use crate::protocol::{Envelope, Message, MonotonicTime, Now};
use crate::replication::{MAX_SILENCE, Peers};

/// The route to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Route {
    /// The leader, which can be this site, or a relay.
    pub(super) next_hop: NodeName,
    pub(super) is_relayed: bool,
    pub(super) term: Term,
}

/// This site's session.
#[derive(Default)]
pub(super) struct OwnSession {
    route: Option<Route>,
    number: u64,
    /// The number of envelopes sent in this session.
    sent: u64,
    /// True if the leader has reported the session as lost. The next tick ends it, and a new one begins.
    is_lost: bool,
}

impl OwnSession {
    pub(super) const fn route(&self) -> Option<Route> {
        self.route
    }

    /// Begins a new session if the route has changed. Returns true if it has.
    pub(super) fn set_route(&mut self, route: Option<Route>, now: Now) -> bool {
        let is_new = self.route != route;
        if is_new {
            // The clock also orders the sessions of different incarnations.
            *self = Self {
                route,
                number: now.wall.0.max(self.number + 1),
                sent: 0,
                is_lost: false,
            };
        }
        is_new
    }

    pub(super) fn on_lost(&mut self, number: u64) {
        self.is_lost |= number == self.number;
    }

    /// Ends the session if it is lost, or if the link to its next hop is `unlinked`.
    pub(super) fn end_if_broken(&mut self, unlinked: Option<NodeName>) {
        self.route
            .take_if(|route| self.is_lost || unlinked == Some(route.next_hop));
    }

    /// Puts an encoded message into the next envelope.
    pub(super) fn wrap<'a>(&mut self, site: &'a str, content: &'a [u8]) -> Message<'a> {
        self.sent += 1;
        let content = Bytes::new(content);
        Message::ForLeader(Envelope {
            site,
            session: self.number,
            sequence: self.sent - 1,
            content,
        })
    }
}

/// The latest session of each site, at the leader.
#[derive(Default)]
pub(super) struct Sessions(BTreeMap<NodeName, Session>);

#[derive(Clone, Copy)]
pub(super) struct Session {
    pub(super) number: u64,
    /// The linked site from which the envelopes come.
    pub(super) via: NodeName,
    /// The sequence number of the next envelope, or `None` once the session has ended.
    next: Option<u64>,
    /// The monotonic clock at the latest envelope.
    received_at: MonotonicTime,
}

/// The meaning of an envelope for its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    /// The envelope begins a session. The leader forgets the requests of the previous session.
    First,
    /// The envelope is the next in sequence.
    Next,
    /// An earlier envelope is missing, or the session has ended.
    OutOfSequence,
}

impl Sessions {
    pub(super) fn receive(&mut self, via: NodeName, envelope: Envelope<'_>, now: Now) -> Arrival {
        let site = NodeName::new(envelope.site);
        let Envelope {
            session: number,
            sequence,
            ..
        } = envelope;

        let known = self.0.get(&site);
        // A relay can deliver a whole earlier session late, even that of an earlier incarnation.
        let is_first =
            sequence == 0 && (via == site || known.is_none_or(|known| known.number < number));
        let is_next =
            known.is_some_and(|known| known.number == number && known.next == Some(sequence));
        let arrival = if is_first {
            Arrival::First
        } else if is_next {
            Arrival::Next
        } else {
            return Arrival::OutOfSequence;
        };

        self.0.insert(
            site,
            Session {
                number,
                via,
                next: sequence.checked_add(1),
                received_at: now.monotonic,
            },
        );
        arrival
    }

    /// Ends one session whose site may be gone, and returns it. Its blocking pops must not take elements that no client
    /// would receive.
    pub(super) fn end_silent(
        &mut self,
        peers: &Peers,
        store: &quipu_store::Store,
        now: Now,
    ) -> Option<(NodeName, Session)> {
        self.end_where(&|site, session| {
            let has_keepalives = session.via != site;
            !peers.is_reachable(session.via.as_str(), store)
                || has_keepalives && now.monotonic.since(session.received_at) >= MAX_SILENCE
        })
    }

    /// Ends one session whose envelopes come from the site `link`, and returns it.
    pub(super) fn end_via(&mut self, link: NodeName) -> Option<(NodeName, Session)> {
        self.end_where(&|_, session| session.via == link)
    }

    fn end_where(
        &mut self,
        ends: &dyn Fn(NodeName, &Session) -> bool,
    ) -> Option<(NodeName, Session)> {
        let (site, session) = self
            .0
            .iter_mut()
            .find(|(site, session)| session.next.is_some() && ends(**site, session))?;
        session.next = None;
        Some((*site, *session))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn receive(sessions: &mut Sessions, via: &str, session: u64, sequence: u64) -> Arrival {
        let envelope = Envelope {
            site: "oslo",
            session,
            sequence,
            content: Bytes::new(b""),
        };
        sessions.receive(via.into(), envelope, Now::default())
    }

    #[test]
    fn nothing_after_a_gap_counts_until_the_next_session() {
        use Arrival::{First, Next, OutOfSequence};
        let mut sessions = Sessions::default();
        let arrivals = [(5, 1), (5, 0), (5, 1), (5, 3), (5, 4), (6, 0)]
            .map(|(session, sequence)| receive(&mut sessions, "tokyo", session, sequence));
        assert_eq!(
            arrivals,
            [
                OutOfSequence,
                First,
                Next,
                OutOfSequence,
                OutOfSequence,
                First
            ]
        );
        assert!(sessions.end_via("tokyo".into()).is_some());
        assert_eq!(receive(&mut sessions, "tokyo", 6, 1), OutOfSequence);
    }

    #[test]
    fn a_relay_cannot_bring_back_an_earlier_session() {
        let mut sessions = Sessions::default();
        assert_eq!(receive(&mut sessions, "oslo", 6, 0), Arrival::First);
        assert_eq!(
            receive(&mut sessions, "tokyo", 5, 0),
            Arrival::OutOfSequence
        );
        // The site's clock may have been set back.
        assert_eq!(receive(&mut sessions, "oslo", 4, 0), Arrival::First);
    }
}
