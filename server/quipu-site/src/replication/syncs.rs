//! The fsyncs that `WAITAOF` waits for, at this site and at its peers.
//!
//! A heartbeat confirms only that frames have reached the operating system. While a client waits, the site therefore
//! asks each peer to sync the frames that the peer has confirmed. A link has one open request at a time, which serves
//! all clients.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;

use super::Peer;
use crate::protocol::{Message, WalOffset};
use crate::replica::Cx;
use crate::wal::Wal;

/// The open requests for an fsync. All numbers are positions in this site's WAL, except where noted.
#[derive(Default)]
pub(crate) struct Syncs {
    /// The position up to which a client or a peer needs the WAL on this site's disk, or 0.
    here: WalOffset,
    /// The position up to which clients need the WAL on the disks of peers.
    elsewhere: WalOffset,
    links: BTreeMap<NodeName, LinkSyncs>,
}

/// The requests on one link.
#[derive(Default)]
struct LinkSyncs {
    /// The position in the latest request to the peer. That request is open while this differs from `synced`.
    asked: WalOffset,
    /// The position in the peer's latest answer.
    synced: WalOffset,
    /// The peer's open request: the position in its own WAL, and the end of this site's WAL at its arrival.
    owed: Option<(WalOffset, WalOffset)>,
}

impl Syncs {
    /// Records that a client waits until the WAL is on this site's disk up to a position.
    pub(crate) fn request_here(&mut self, position: WalOffset) {
        self.here = self.here.max(position);
    }

    /// Records that a client waits until peers have the WAL on their disks up to a position.
    pub(crate) fn request_elsewhere(&mut self, position: WalOffset) {
        self.elsewhere = self.elsewhere.max(position);
    }

    /// Returns true if the host should sync the WAL now.
    pub(crate) fn is_due(&self, wal: &impl Wal) -> bool {
        self.here > WalOffset::ZERO && self.here > wal.synced()
    }

    /// Clears the local request if the WAL is now synced far enough. Returns true if a request was open, so that the
    /// caller should wake clients and links.
    pub(crate) fn record_progress(&mut self, wal: &impl Wal) -> bool {
        let has_waited = self.here > WalOffset::ZERO;
        if !self.is_due(wal) {
            self.here = WalOffset::ZERO;
        }
        has_waited
    }

    /// Returns the number of linked peers that have the WAL on their disks up to a position.
    pub(crate) fn count_peers(&self, position: WalOffset) -> usize {
        self.links
            .values()
            .filter(|link| link.synced >= position)
            .count()
    }

    /// Returns true if a peer has the WAL on its disk up to a position.
    pub(crate) fn has_synced(&self, name: NodeName, position: WalOffset) -> bool {
        self.links
            .get(&name)
            .is_some_and(|link| link.synced >= position)
    }

    /// Asks a peer for an fsync if clients wait for one, and answers the peer's request once the WAL is synced.
    pub(crate) fn send(&mut self, name: NodeName, peer: &Peer, cx: &mut Cx<'_>) {
        if !peer.is_linked() || self.elsewhere == WalOffset::ZERO && self.links.is_empty() {
            return;
        }

        let link = self.links.entry(name).or_default();
        if link.asked == link.synced && link.synced < self.elsewhere.min(peer.confirmed_offset()) {
            link.asked = peer.confirmed_offset();
            cx.send(name, &Message::SyncRequest(link.asked));
        }

        // A received snapshot is not in the WAL, so a site that is still loading one does not answer.
        let is_synced = |(_, end): &mut (WalOffset, WalOffset)| {
            *end <= cx.wal.synced() && !cx.replica.is_loading()
        };
        if let Some((position, _)) = link.owed.take_if(is_synced) {
            cx.send(name, &Message::Synced(position));
        }
    }

    /// Records a peer's request, and requests an fsync of this site's whole WAL. `position` is in the peer's WAL.
    pub(crate) fn receive_request(&mut self, name: NodeName, position: WalOffset, wal: &dyn Wal) {
        self.links.entry(name).or_default().owed = Some((position, wal.end()));
        self.request_here(wal.end());
    }

    pub(crate) fn receive_answer(&mut self, name: NodeName, position: WalOffset) {
        if let Some(link) = self
            .links
            .get_mut(&name)
            .filter(|link| link.asked == position)
        {
            link.synced = position;
        }
    }

    /// Forgets a link. The peer can return with another directory, and is asked again.
    pub(crate) fn unlink(&mut self, name: NodeName) {
        self.links.remove(&name);
    }
}

#[cfg(test)]
mod tests {
    use super::WalOffset;
    use crate::Message;
    use crate::testing::TestSite;

    #[test]
    fn a_request_is_answered_once_the_wal_is_on_disk() {
        let mut paris = TestSite::new("paris");
        paris.link_to("tokyo", 1);
        paris.cx().commit();
        paris.wal.written = Some(WalOffset::ZERO);
        paris.receive("tokyo", &[Message::SyncRequest(WalOffset(7)).encode()]);
        assert!(paris.site.syncs.is_due(&paris.wal));
        let answer = Message::Synced(WalOffset(7)).encode();
        assert!(!paris.send("tokyo", 0).contains(&answer));
        paris.wal.written = None;
        assert!(paris.send("tokyo", 0).contains(&answer));
        assert!(!paris.send("tokyo", 0).contains(&answer));
    }
}
