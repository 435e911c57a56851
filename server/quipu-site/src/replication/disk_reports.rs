//! The reports of what each end of a link has [on disk](crate::replica::OnDisk).
//!
//! A report lists only the entries that have grown since the previous one on its link, so an idle site sends none.

use quipu_crdt::{Lattice, NodeName, ReplicaId};
use quipu_store::{Store, Version};

use crate::protocol::{DiskReport, Message};
use crate::replica::Cx;

/// The sum of an incarnation's reports.
struct Reported {
    incarnation: ReplicaId,
    /// The changes that it has on disk, without those that a baseline implies.
    abridged: Version,
    is_restored: bool,
}

/// The reports in both directions.
#[derive(Default)]
pub(super) struct DiskReports {
    sent: Option<Reported>,
    received: Option<Reported>,
    /// The whole version of `received`, once it is known. Building it takes time for each start in the cluster's past.
    expanded: Option<Version>,
}

impl DiskReports {
    /// Makes the next report complete, because earlier ones may have been lost with their link.
    pub(super) fn start_over(&mut self) {
        self.sent = None;
    }

    /// Sends a report if anything has changed.
    pub(super) fn send(&mut self, to: NodeName, cx: &mut Cx<'_>) {
        let incarnation = cx.store.id();
        let abridged = cx.replica.on_disk().abridged();
        let is_restored = cx.replica.is_restored();

        let previous = self.sent.as_ref();
        let entries = match previous.filter(|sent| sent.incarnation == incarnation) {
            Some(sent) if sent.abridged == *abridged && sent.is_restored == is_restored => return,
            Some(sent) => abridged.newer_than(&sent.abridged).collect(),
            None => abridged.iter().collect(),
        };
        self.sent = Some(Reported {
            incarnation,
            abridged: abridged.clone(),
            is_restored,
        });

        let report = DiskReport {
            incarnation,
            entries,
            is_restored,
        };
        cx.send(to, &Message::OnDisk(report));
    }

    pub(super) fn receive(&mut self, report: &DiskReport) {
        let mut abridged = Version::default();
        abridged.extend(report.entries.iter().copied());

        let previous = self.received.take();
        if let Some(previous) = previous.filter(|it| it.incarnation == report.incarnation) {
            abridged.join(&previous.abridged);
        }
        self.expanded = None;
        self.received = Some(Reported {
            incarnation: report.incarnation,
            abridged,
            is_restored: report.is_restored,
        });
    }

    /// Returns the changes that an incarnation of the peer has on disk. An earlier one may have had more.
    pub(super) fn version_of(&mut self, incarnation: Option<ReplicaId>, store: &Store) -> Version {
        let Some(Reported { abridged, .. }) = self.reported_by(incarnation) else {
            return Version::default();
        };
        if let Some(version) = &self.expanded {
            return version.clone();
        }

        let mut version = store.with_baselines(abridged);
        version.share_with(&store.version());
        // A baseline arrives with the first change of its incarnation.
        let has_baselines = abridged
            .iter()
            .all(|(author, _)| store.knows_change((author, 1)));
        self.expanded = has_baselines.then(|| version.clone());
        version
    }

    /// Returns true if an incarnation of the peer has reported that it need not catch up after a restore.
    pub(super) fn is_up_to_date(&self, incarnation: Option<ReplicaId>) -> bool {
        self.reported_by(incarnation)
            .is_some_and(|it| !it.is_restored)
    }

    fn reported_by(&self, incarnation: Option<ReplicaId>) -> Option<&Reported> {
        let received = self.received.as_ref();
        received.filter(|it| Some(it.incarnation) == incarnation)
    }
}
