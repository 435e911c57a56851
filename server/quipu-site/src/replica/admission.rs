//! The refusal of a site that was forgotten too long ago. The cluster has dropped the metadata that its changes need.
//!
//! Members refuse the links of such a site. Nobody can refuse an append to a shared log, so there the site stops itself: it
//! reads the log before it appends, and finds its own [standing](Standing).
//!
//! If a new site has taken the name, the old one is recognized by its version.

use quipu_crdt::NodeName;
use quipu_store::{RETURN_WINDOW_MS, Standing, Store, Version};

use super::members;
use crate::protocol::Reason;

/// A site's knowledge of whether it may append to the shared log.
pub(crate) struct Admission {
    stage: AdmissionStage,
    /// False if the site never appends to a shared log.
    appends: bool,
    /// The site's version at its start, or when it had last read the whole shared log.
    accepted: Version,
    /// The latest time at which the cluster is known to have accepted this site.
    last_contact: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AdmissionStage {
    /// The site has started empty, so a standing under its name is that of an earlier site.
    Joining,
    Joined,
    /// The shared log's snapshot refuses the site.
    Refused,
}

impl Admission {
    /// Creates the state for a store that was read from disk. `appends` is true for a writer of a shared log.
    pub(super) fn new(store: &Store, appends: bool) -> Self {
        let stage = match members::cluster(store) {
            0 => AdmissionStage::Joining,
            _ => AdmissionStage::Joined,
        };
        Self {
            stage,
            appends,
            accepted: store.version(),
            last_contact: store.latest_remote_write(),
        }
    }

    /// Fails if the site must not use the shared log.
    pub(crate) fn check(&self, store: &Store) -> Result<(), Reason> {
        let me = store.id().node;
        let is_refused =
            || store.is_refused(me) || store.is_refused_predecessor(me, &self.accepted);
        match self.stage {
            AdmissionStage::Refused => Err(Reason::expelled(me)),
            AdmissionStage::Joined if self.appends && is_refused() => Err(Reason::expelled(me)),
            _ => Ok(()),
        }
    }

    /// Like [`Self::check`], after frames of the shared log. With them, a predecessor would pass for its successor at the
    /// next start, so it stores the refusal. That change never leaves the site.
    pub(crate) fn check_frames(&self, store: &mut Store) -> Result<(), Reason> {
        let me = store.id().node;
        let result = self.check(store);
        if result.is_err() && !store.is_refused(me) {
            store.set_standing(me, Some(Standing::Refused));
        }
        result
    }

    /// Returns true if the site has started empty, and has not been [confirmed](Self::confirm) since.
    pub(crate) fn is_joining(&self) -> bool {
        self.stage == AdmissionStage::Joining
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
        self.is_joining()
            || store.now().saturating_sub(self.last_contact) < RETURN_WINDOW_MS
            || members::others(store).is_empty()
    }

    /// Records a time at which the site has heard from a member, or has read from an open session.
    pub(crate) fn record_contact(&mut self, time: u64) {
        self.last_contact = self.last_contact.max(time);
    }

    /// Records that the site has read the whole shared log, and is not refused.
    pub(crate) fn confirm(&mut self, store: &Store) {
        self.accepted = store.version();
        if self.is_joining() {
            self.stage = AdmissionStage::Joined;
        }
    }
}

/// Fails if a peer with this version has the data of an earlier site with this name, which may no longer return.
pub(crate) fn check_version(
    store: &Store,
    name: NodeName,
    version: &Version,
) -> Result<(), Reason> {
    if store.is_refused_predecessor(name, version) {
        return Err(Reason::expelled(name));
    }
    Ok(())
}

/// Fails if the changes of another site must not reach this one. A site that has returned just in time is a member again.
pub(crate) fn check_peer(store: &Store, name: NodeName) -> Result<(), Reason> {
    if store.is_refused(name) && !members::names(store).contains(&name) {
        return Err(Reason::expelled(name));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Message;
    use crate::testing::{TestSite, store, write};

    /// A heartbeat cannot be decoded if its base is unknown, so frames can come first.
    #[test]
    fn frames_count_only_after_a_heartbeat_once_a_site_is_refused() {
        let mut paris = TestSite::new("paris");
        paris
            .store
            .set_standing("oslo".into(), Some(Standing::Expelled));
        let tokyo = paris.link_to("tokyo", 1);
        let frames = write(&mut store("tokyo", 1), "INCR n");
        let messages = [Message::encode_frame(&frames[0].bytes).into_vec()];

        paris.receive("tokyo", &messages);
        assert!(!paris.store.has(b"n"));

        paris.receive_heartbeat(tokyo, &Version::default(), 0);
        paris.receive("tokyo", &messages);
        assert!(paris.store.has(b"n"));
    }
}
