//! The messages that a fixed home publishes for the requests of other sites.
//!
//! A crash can undo such a request until its result is durable. Its site then sends it again, and the home runs it a
//! second time. So its messages wait like that result, or subscribers could get them twice.

use super::{Action, Disk, Host};
use crate::protocol::Effect;

impl<D: Disk, C> Host<D, C> {
    /// Passes an [`Effect::Publish`] to the runtime once the results in the WAL may leave the site. The limits for
    /// unconfirmed requests also limit the messages that wait.
    pub(super) fn publish_after_results(&mut self, effect: Effect) {
        self.publications.push_back((self.wal.end(), effect));
        self.release_publications();
        if !self.publications.is_empty() {
            self.actions.push_back(Action::Commit);
        }
    }

    pub(super) fn release_publications(&mut self) {
        if self.publications.is_empty() {
            return;
        }

        let durable = self.site.replica.holdback().results_offset(&self.wal);
        while let Some((_, effect)) = self.publications.pop_front_if(|(end, _)| *end <= durable) {
            self.actions.push_back(Action::Effect(effect));
        }
    }
}
