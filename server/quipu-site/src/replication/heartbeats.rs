//! The heartbeats of one link: when one is due, and how its version is encoded.
//!
//! A heartbeat lists only the entries of the version that exceed its *base*. The base is normally an earlier heartbeat
//! that the peer has acknowledged, so an idle site lists nothing. A new link starts from the baseline of a recent
//! incarnation. A peer that does not know a base says so, and gets one that it knows. Heartbeats may therefore be
//! lost, repeated or reordered.
//!
//! A frame is acknowledged at once only to its author and its sender, or to a site whose client is in `WAIT`. The
//! others learn of it with the next regular heartbeat. The traffic for a write therefore grows linearly with the sites.

use quipu_crdt::{Lattice, NodeName, ReplicaId};
use quipu_store::{Store, Version};

use crate::protocol::{Base, DeltaHeartbeat, LinkStatus, Message, MonotonicTime};
use crate::replica::Cx;

/// The time after which a heartbeat is sent even if the peer does not wait for it, in milliseconds. It is a little
/// less than the longest pause of a link.
const INTERVAL: u64 = 90;

/// A decoded [`DeltaHeartbeat`].
pub(crate) struct Heartbeat {
    pub(crate) incarnation: ReplicaId,
    pub(crate) version: Version,
    pub(crate) time: u64,
    pub(crate) sent: MonotonicTime,
    pub(crate) arrived: MonotonicTime,
    pub(crate) status: LinkStatus,
}

/// The state of both directions.
#[derive(Default)]
pub(super) struct Heartbeats {
    /// The latest heartbeat that was sent, and its status. `None` makes the next one due.
    latest: Option<(Report, LinkStatus)>,
    /// A sent heartbeat that becomes the base once the peer has received a later one.
    next_base: Option<Report>,
    base: Option<Report>,
    /// Changes that the peer has, if it has not known a base.
    known_by_peer: Option<Version>,
    /// True if frames have come over this link that no heartbeat has confirmed yet.
    owes_confirmation: bool,

    /// The latest heartbeat that was received and decoded.
    received: Option<Report>,
    /// True if a later one could not be decoded.
    lacks_base: bool,
}

/// The version that an incarnation has reported at a time.
#[derive(Clone)]
struct Report {
    incarnation: ReplicaId,
    sent: MonotonicTime,
    version: Version,
}

impl Heartbeats {
    /// Creates the state of a new link. `is_peer_empty` is true if the peer has no data.
    pub(super) fn new(is_peer_empty: bool) -> Self {
        Self {
            known_by_peer: is_peer_empty.then(Version::default),
            ..Self::default()
        }
    }

    /// Records that a frame has come over this link.
    pub(super) const fn record_frame(&mut self) {
        self.owes_confirmation = true;
    }

    /// Makes the next heartbeat due at once.
    pub(super) fn hasten(&mut self) {
        self.latest = None;
    }

    /// Sends a heartbeat if one is due. `is_awaited` is true if the peer waits for all confirmations.
    ///
    /// A new frame is confirmed at once only to its author and to the site that has sent it. If every site confirmed it
    /// to every other, the traffic for a write would grow with the square of the sites.
    pub(super) fn send(
        &mut self,
        to: NodeName,
        status: LinkStatus,
        is_awaited: bool,
        cx: &mut Cx<'_>,
    ) {
        let report = Report {
            incarnation: cx.store.id(),
            sent: cx.now.monotonic,
            version: cx.advance_confirmed_version(),
        };
        let is_urgent = |(author, _): (ReplicaId, u64)| {
            is_awaited
                || author.node == to
                || self.owes_confirmation && author != report.incarnation
        };
        let is_due = self.latest.as_ref().is_none_or(|(latest, latest_status)| {
            report.sent.since(latest.sent) >= INTERVAL
                || (report.incarnation, status) != (latest.incarnation, *latest_status)
                || report.version.newer_than(&latest.version).any(is_urgent)
        });
        if !is_due {
            return;
        }

        let (base, entries) = self.encode(&report, cx.store);
        let heartbeat = DeltaHeartbeat {
            incarnation: report.incarnation,
            base,
            entries,
            time: cx.store.now(),
            sent: report.sent,
            arrived: self
                .received
                .as_ref()
                .map_or(MonotonicTime::ZERO, |received| received.sent),
            lacks_base: self.lacks_base,
            status,
        };
        cx.send(to, &Message::DeltaHeartbeat(heartbeat));

        self.owes_confirmation &= cx.replica.has_unconfirmed() || !cx.replica.buffer().is_empty();
        self.next_base.get_or_insert_with(|| report.clone());
        self.latest = Some((report, status));
    }

    /// Decodes a heartbeat. Returns `None` if a later one has overtaken it, or if its base is unknown.
    pub(super) fn receive(&mut self, delta: &DeltaHeartbeat, store: &Store) -> Option<Heartbeat> {
        let previous = self
            .received
            .as_ref()
            .filter(|previous| previous.incarnation == delta.incarnation);
        if previous.is_some_and(|previous| previous.sent > delta.sent) {
            return None;
        }

        let base = match delta.base {
            Base::Empty => Some(Version::default()),
            Base::Baseline(incarnation) => store.baseline(incarnation),
            Base::Heartbeat(time) => previous
                .filter(|previous| previous.sent > time)
                .map(|previous| previous.version.clone()),
        };
        if base.is_none() && !self.lacks_base {
            self.hasten();
        }
        self.lacks_base = base.is_none();

        let mut version = base.unwrap_or_default();
        version.extend(delta.entries.iter().copied());
        self.update_base(delta, &version);
        if self.lacks_base {
            return None;
        }

        if !version.is_bottom() {
            version.share_with(&store.version());
        }
        self.received = Some(Report {
            incarnation: delta.incarnation,
            sent: delta.sent,
            version: version.clone(),
        });
        Some(Heartbeat {
            incarnation: delta.incarnation,
            version,
            time: delta.time,
            sent: delta.sent,
            arrived: delta.arrived,
            status: delta.status,
        })
    }

    /// Chooses the base of a heartbeat, and returns it with the entries that exceed it.
    fn encode(&self, report: &Report, store: &Store) -> (Base, Vec<(ReplicaId, u64)>) {
        let version = &report.version;
        if let Some(base) = &self.base
            && base.incarnation == report.incarnation
        {
            return (
                Base::Heartbeat(base.sent),
                version.newer_than(&base.version).collect(),
            );
        }

        // This incarnation's own baseline can have changes that are not in the WAL yet.
        let is_common = |incarnation| {
            incarnation != report.incarnation
                && version.of(incarnation) > 0
                && self
                    .known_by_peer
                    .as_ref()
                    .is_none_or(|known| known.of(incarnation) > 0)
        };
        match store.latest_baseline(is_common) {
            Some((incarnation, baseline)) => (
                Base::Baseline(incarnation),
                version.newer_than(&baseline).collect(),
            ),
            None => (Base::Empty, version.iter().collect()),
        }
    }

    /// Advances or drops the base of sent heartbeats, as the peer's heartbeat says. The peer has at least `version`.
    fn update_base(&mut self, delta: &DeltaHeartbeat, version: &Version) {
        if delta.lacks_base {
            self.base = None;
            self.next_base = None;
            self.known_by_peer = Some(version.clone());
        } else if let Some(base) = self.next_base.take_if(|base| delta.arrived > base.sent) {
            self.base = Some(base);
            self.known_by_peer = None;
        }
    }
}
