//! Messages that the engine has removed although no snapshot covers them: a *gap*.
//!
//! A retention limit or a purge leaves a gap. Only a newer snapshot closes it, and only a site that has all changes may write that:
//! one that had read the messages, or that has caught up with every other member since. Until then, no new site serves clients.

use quipu_crdt::NodeName;

use super::{SharedLog, Stage};
use crate::Site;
use crate::site::{Effect, IN_SYNC, Now};

const LOST: &str = "the shared log has lost messages that no snapshot covers: waiting for a snapshot from a site with all \
    changes (start or forget the members that are down)";

/// Time for which a site leaves the snapshot to the first site and waits for links, in milliseconds.
const DELAY: u64 = 3000;

/// The messages that the engine has removed, and their effect on this site.
#[derive(Default)]
pub(super) struct Loss {
    /// The highest position that the engine no longer has.
    pub(super) until: u64,
    /// The position up to which this site has the content of every message.
    pub(super) read: u64,
    /// The value of `until` at which the site last read the shared log again.
    reread: u64,
    /// The time at which the gap was found. The wall clock is the store's.
    since: Option<Now>,
}

impl SharedLog {
    pub(super) fn has_gap(&self) -> bool {
        self.loss.until > self.last_snapshot.as_ref().map_or(0, |last_snapshot| last_snapshot.position)
    }

    /// Returns true if the site may lack the content of removed messages.
    const fn has_missed(&self) -> bool {
        self.loss.read < self.loss.until
    }

    /// Returns true if a site that is loading must not serve clients yet.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.has_missed() || self.stage == Stage::Reading
    }

    pub(super) fn note_removed(&mut self, position: u64) {
        self.loss.until = self.loss.until.max(position);
    }
}

impl Site {
    /// Returns true if the site uses a shared log that lacks messages which no snapshot covers.
    pub fn has_shared_log_gap(&self) -> bool {
        self.shared_log.as_ref().is_some_and(SharedLog::has_gap)
    }

    /// Returns true if the newest snapshot has changes that this site lacks.
    pub(super) fn lacks_snapshot(&self) -> bool {
        let last_snapshot = self.shared_log.as_ref().and_then(|shared_log| shared_log.last_snapshot.as_ref());
        last_snapshot.is_some_and(|last_snapshot| !self.store.knows(&last_snapshot.version))
    }

    /// Notes how far the site has everything, and reports the beginning and the end of a gap.
    pub(super) fn check_gap(&mut self, now: Now, out: &mut Vec<Effect>) {
        let lacks = self.lacks_snapshot();
        let Some(shared_log) = self.shared_log.as_mut().filter(|shared_log| shared_log.is_open()) else {
            return;
        };
        let mut tell = |text: &'static str| out.push(Effect::LinkState(NodeName::new("log"), text.into()));
        if !shared_log.has_gap() {
            if !lacks {
                shared_log.loss.read = shared_log.read.0.max(shared_log.loss.until);
            }
            if shared_log.loss.since.take().is_some() {
                tell(IN_SYNC);
            }
        } else if shared_log.has_missed() && shared_log.loss.reread < shared_log.loss.until {
            // A new session finds the newest snapshot, and appends the lost frames that this site has.
            shared_log.loss.reread = shared_log.loss.until;
            shared_log.forget(now);
            shared_log.end_session(now.steady);
        } else {
            shared_log.loss.since.get_or_insert(Now { wall: self.store.now(), ..now });
            tell(LOST);
        }
    }

    /// Returns true if this site may write the snapshot that closes a gap. `is_first` is true for the site that usually writes them.
    pub(super) fn may_close_gap(&mut self, is_first: bool, now: Now) -> bool {
        let Some(shared_log) = &self.shared_log else { return false };
        let Some(since) = shared_log.loss.since else { return false };
        let has_waited = now.steady >= since.steady + DELAY;
        if !shared_log.has_missed() {
            return is_first || has_waited;
        }
        let mut others = self.others();
        others.extend(self.peers.iter().filter(|(_, peer)| peer.is_linked()).map(|(name, _)| *name));
        // A peer's time advances only while this site has all changes of that peer.
        has_waited
            && others.iter().all(|name| self.peers.get(name).is_some_and(|peer| peer.time >= since.wall))
    }
}
