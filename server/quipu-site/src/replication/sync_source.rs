//! The choice of one *sync source* for a site that is far behind, so that the data crosses the network once.
//!
//! Each peer that has a snapshot or many frames for this site *offers* them in its heartbeats, and holds them back.
//! The site requests one offer at a time. The other peers withdraw theirs when they see that the site has caught up.
//!
//! The source sends the frames of all authors in the order of its WAL, so none has to wait in memory. Peers with a
//! backlog take turns, because one may have frames that another lacks.

use quipu_crdt::NodeName;

use crate::protocol::{CatchUp, MonotonicTime};

/// The time after which the next peer with an offer gets its turn, in milliseconds. The source may be stuck, or lack
/// what that peer has. A snapshot that is arriving is not interrupted.
const TURN: u64 = 10_000;

/// The open request of this site.
#[derive(Default)]
pub(super) struct SyncSource {
    /// The peer that was asked last.
    name: Option<NodeName>,
    /// The data that it is asked for, until the request ends.
    requested: Option<CatchUp>,
    /// The number of the latest request, and its time.
    number: u64,
    since: MonotonicTime,
}

impl SyncSource {
    /// Ends the request if it is over, and makes the next one. `offers` is sorted by name. Returns the new source.
    pub(super) fn choose(
        &mut self,
        offers: &[(NodeName, CatchUp)],
        now: MonotonicTime,
    ) -> Option<NodeName> {
        let is_open = match self.name.zip(self.requested) {
            Some(request @ (_, CatchUp::Frames)) => offers.contains(&request),
            // The heartbeat that withdraws the offer can overtake the snapshot.
            Some((_, CatchUp::Snapshot)) => true,
            None => false,
        };
        if is_open && now.since(self.since) < TURN {
            return None;
        }

        self.requested = None;
        let later = offers.iter().find(|(name, _)| Some(*name) > self.name);
        let (name, offer) = *later.or(offers.first())?;
        *self = Self {
            name: Some(name),
            requested: Some(offer),
            number: self.number + 1,
            since: now,
        };
        Some(name)
    }

    /// Ends the request to a peer, if there is one.
    pub(super) fn end(&mut self, name: NodeName) {
        if self.name == Some(name) {
            self.requested = None;
        }
    }

    /// Returns the request to a peer, with its number.
    pub(super) fn request_to(&self, name: NodeName) -> Option<(CatchUp, u64)> {
        let requested = self.requested.filter(|_| self.name == Some(name))?;
        Some((requested, self.number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_are_asked_one_at_a_time_and_in_turn() {
        for offer in [CatchUp::Frames, CatchUp::Snapshot] {
            let [oslo, paris] = ["oslo", "paris"].map(NodeName::new);
            let offers = [(oslo, offer), (paris, offer)];
            let mut source = SyncSource::default();

            let chosen = [0, TURN - 1, TURN].map(|now| source.choose(&offers, MonotonicTime(now)));
            assert_eq!(chosen, [Some(oslo), None, Some(paris)]);
            assert_eq!(source.request_to(oslo), None);

            source.end(paris);
            assert_eq!(source.choose(&offers[..1], MonotonicTime(TURN)), Some(oslo));
            assert_eq!(source.request_to(oslo), Some((offer, 3)));
        }
    }
}
