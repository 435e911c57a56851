//! Halves of a cluster that forget each other. Once both have trimmed their WALs, only a merge of snapshots can reunite
//! them.

use crate::world::World;

impl World {
    /// Partitions the even sites from the odd ones, and lets each half forget the other. If they are already
    /// partitioned, heals the network with a chance of one in three. No partition begins while a site is down or
    /// loading.
    pub(crate) fn split_or_heal(&mut self) {
        if !self.cuts.is_empty() {
            if self.rng.u8(..3) == 0 {
                self.cuts.clear();
                self.trace(|| "the halves can reach each other".to_owned());
            }
            return;
        }

        let count = self.machines.len();
        if self.loaded_sites().len() < count {
            return;
        }
        self.trace(|| "the halves forget each other".to_owned());

        for site in 0..count {
            for other in (0..count).filter(|other| other % 2 != site % 2) {
                self.cuts.insert((site, other));
                self.unlink(site, other);
                self.site(site)
                    .forget(&format!("s{other}"))
                    .expect("the link has ended");
            }
            self.commit(site);
        }
    }
}
