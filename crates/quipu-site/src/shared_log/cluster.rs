//! The cluster to which a shared log belongs: the one that the first message names. Two sites can begin at the same time, and only
//! the order of their messages decides.

use quipu_crdt::NodeName;

use super::Stage;
use crate::Site;
use crate::site::{Effect, Now, Reason};

impl Site {
    /// Learns to which cluster the shared log belongs. Fails if this site belongs to another one.
    pub(super) fn check_cluster(&mut self, number: u64) -> Result<(), Reason> {
        let ours = self.cluster();
        let Some(shared_log) = &mut self.shared_log else { return Ok(()) };
        if shared_log.owner == 0 {
            shared_log.owner = number;
        }
        if [0, shared_log.owner].contains(&ours) || shared_log.owner == 0 {
            return Ok(());
        }
        let text = "the shared log belongs to another cluster: to keep this site's data, give the log another name at all sites \
                    that have it; to join the other cluster instead, start with an empty data directory"
            .to_owned();
        Err(Reason { text, is_for_both: false })
    }

    /// Opens the shared log once the site has read up to the beginning of the session, and the site once it has the content.
    pub(super) fn arrive(&mut self, now: Now, out: &mut Vec<Effect>) {
        let (me, lacks) = (self.name(), self.lacks_snapshot());
        let Some(shared_log) = &mut self.shared_log else { return };
        // A site that only reads has no message of its own to wait for.
        let is_behind = shared_log.read.0.max(shared_log.loss.until) + u64::from(shared_log.only_reads)
            < shared_log.fence;
        if shared_log.stage < Stage::Reading || is_behind {
            return;
        }
        if shared_log.stage == Stage::Reading {
            shared_log.stage = Stage::Open;
            if lacks {
                shared_log.must_load = true;
                return shared_log.end_session(now.steady);
            }
            if !shared_log.has_gap() {
                out.push(Effect::LinkState(NodeName::new("log"), crate::IN_SYNC.into()));
            }
        }
        self.check_gap(now, out);
        let Some(shared_log) = self.shared_log.as_ref().filter(|shared_log| shared_log.is_open()) else {
            return;
        };
        let is_founder =
            shared_log.founder == Some(me) && shared_log.last_snapshot.is_none() && !shared_log.only_reads;
        let (is_whole, founded) =
            (!shared_log.is_incomplete() && self.waiting.stuck().is_none(), shared_log.owner);
        if !self.is_loading() || self.target.is_some() || !is_whole {
            return;
        }
        if self.cluster() == 0 && is_founder {
            self.found(founded);
            self.settle();
        }
        if self.cluster() != 0 {
            self.open_to_clients();
        }
    }
}
