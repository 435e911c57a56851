//! The refusal of a site that was forgotten too long ago. The cluster has dropped the metadata that its changes need.
//!
//! Members refuse the links of such a site. Nobody can refuse an append to a shared log, so there the site stops itself: it
//! reads the log before it appends, and finds its own [standing](quipu_store::Standing).

use quipu_crdt::NodeName;
use quipu_store::{RETURN_WINDOW_MS, Store};

use super::members;
use crate::protocol::Reason;

/// A site's knowledge of whether it may append to the shared log.
pub(crate) struct Admission {
    stage: AdmissionStage,
    /// The latest time at which the cluster is known to have accepted this site.
    last_contact: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AdmissionStage {
    /// The site never appends to a shared log.
    Exempt,
    /// The site has started empty, so a standing under its name is that of an earlier site.
    Joining,
    Joined,
    /// The shared log's snapshot refuses the site.
    Refused,
}

impl Admission {
    /// Creates the state for a store that was read from disk. `appends` is true for a writer of a shared log.
    pub(super) fn new(store: &Store, appends: bool) -> Self {
        let stage = match (appends, members::cluster(store)) {
            (false, _) => AdmissionStage::Exempt,
            (true, 0) => AdmissionStage::Joining,
            (true, _) => AdmissionStage::Joined,
        };
        Self {
            stage,
            last_contact: store.latest_remote_write(),
        }
    }

    /// Fails if the site must not use the shared log.
    pub(crate) fn check(&self, store: &Store) -> Result<(), Reason> {
        let me = store.id().node;
        match self.stage {
            AdmissionStage::Refused => Err(Reason::expelled(me)),
            AdmissionStage::Joined if store.is_refused(me) => Err(Reason::expelled(me)),
            _ => Ok(()),
        }
    }

    /// Returns false if the shared log's snapshot refuses this site, and remembers that until the next start.
    pub(crate) fn admit_snapshot(&mut self, snapshot: &Store) -> bool {
        if self.check(snapshot).is_err() {
            self.stage = AdmissionStage::Refused;
        }
        self.stage != AdmissionStage::Refused
    }

    /// Returns true if the site may append although it has skipped frames, because none of them can have refused it.
    pub(crate) fn is_certain(&self, store: &Store) -> bool {
        self.stage == AdmissionStage::Joining
            || store.now().saturating_sub(self.last_contact) < RETURN_WINDOW_MS
            || members::others(store).is_empty()
    }

    /// Records a time at which the site has heard from a member, or has read from an open session.
    pub(crate) fn record_contact(&mut self, time: u64) {
        self.last_contact = self.last_contact.max(time);
    }

    /// Records that the site has read the whole shared log, and is not refused.
    pub(crate) fn confirm(&mut self) {
        if self.stage == AdmissionStage::Joining {
            self.stage = AdmissionStage::Joined;
        }
    }
}

/// Fails if the changes of another site must not reach this one. A site that has returned just in time is a member again.
pub(crate) fn check_peer(store: &Store, name: NodeName) -> Result<(), Reason> {
    if store.is_refused(name) && !members::names(store).contains(&name) {
        return Err(Reason::expelled(name));
    }
    Ok(())
}
