//! Sites that only read the shared log. They append nothing, are no members and have no links, so others do not know them, and there
//! can be any number.

use quipu_crdt::{NodeName, VersionVector};

use crate::Site;
use crate::site::{Effect, Now};
use crate::wal::Wal;

impl Site {
    /// Returns true if the site only reads the shared log. Its world must refuse all writes of clients.
    pub const fn only_reads(&self) -> bool {
        matches!(&self.shared_log, Some(shared_log) if shared_log.only_reads)
    }

    /// Does the periodic work of a site that only reads. Expired keys are hidden, and disappear when a member removes them.
    pub(crate) fn tend_reader(
        &mut self,
        members: &[NodeName],
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        // It decides only for clients that wait for something to read.
        (self.readiness.is_ready, self.readiness.follows) = (true, false);
        drop((self.store.take_read(), self.store.take_lazy_free()));
        self.store.settle(members);
        if self.store.has_ids() {
            self.store.forget_ids(members, &VersionVector::default());
        }
        if let Some(shared_log) = &mut self.shared_log {
            // The directory can be that of a member which will write again, and whose last frames the shared log lacks.
            let _ = shared_log.progress.pass_known(wal);
            let needed = shared_log.needed(now.steady).min(self.snapshots.newest());
            out.push(Effect::DropWalBefore(needed));
        }
        if !self.is_loading() {
            self.ask_for_values(now, out);
        }
        // There may be no message to wait for.
        self.arrive(now, out);
    }
}
