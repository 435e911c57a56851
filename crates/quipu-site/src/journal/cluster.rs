//! The cluster to which a journal belongs: the one that the first message names. Two sites can begin at the same time, and only
//! the order of their messages decides.

use quipu_crdt::NodeName;

use super::Stage;
use crate::Site;
use crate::site::{Effect, Now, Reason};

impl Site {
    /// Learns to which cluster the journal belongs. Fails if this site belongs to another one.
    pub(super) fn check_cluster(&mut self, number: u64) -> Result<(), Reason> {
        let ours = self.cluster();
        let Some(journal) = &mut self.journal else { return Ok(()) };
        if journal.owner == 0 {
            journal.owner = number;
        }
        if [0, journal.owner].contains(&ours) || journal.owner == 0 {
            return Ok(());
        }
        let text = "the shared log belongs to another cluster: to keep this site's data, give the log another name at all sites \
                    that have it; to join the other cluster instead, start with an empty data directory"
            .to_owned();
        Err(Reason { text, is_for_both: false })
    }

    /// Opens the journal once the site has read up to the beginning of the session, and the site once it has the content.
    pub(super) fn arrive(&mut self, now: Now, out: &mut Vec<Effect>) {
        let (me, lacks) = (self.name(), self.lacks_snapshot());
        let Some(journal) = &mut self.journal else { return };
        // A site that only reads has no message of its own to wait for.
        let is_behind =
            journal.read.0.max(journal.loss.until) + u64::from(journal.only_reads) < journal.fence;
        if journal.stage < Stage::Reading || is_behind {
            return;
        }
        if journal.stage == Stage::Reading {
            journal.stage = Stage::Open;
            if lacks {
                journal.must_load = true;
                return journal.end_session(now.steady);
            }
            if !journal.has_gap() {
                out.push(Effect::Tell(NodeName::new("log"), crate::IN_SYNC.into()));
            }
        }
        self.check_gap(now, out);
        let Some(journal) = self.journal.as_ref().filter(|journal| journal.is_open()) else { return };
        let is_founder =
            journal.founder == Some(me) && journal.last_snapshot.is_none() && !journal.only_reads;
        let (is_whole, founded) = (!journal.is_incomplete() && self.waiting.stuck().is_none(), journal.owner);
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
