//! Sites that are forgotten: they are no longer members, and the others keep no WAL for them.

use crate::cluster::Cluster;

impl Cluster {
    /// Lets a site forget one that is down, if three sites and a majority of the voters remain.
    pub(super) fn forget_absent(&mut self, at: usize) {
        let Some(absent) = self
            .machines
            .iter()
            .position(|machine| machine.host.is_none())
        else {
            return;
        };
        let name = self.machines[absent].name;
        let number = self.nemesis.directories[&absent];

        if self.is_serving(at)
            && self.nemesis.forgotten + 3 < self.machines.len()
            && self.can_lose(number)
            && self.site(at).forget(name.as_str()) == Ok(true)
        {
            self.trace(|| format!("s{at} forgets {name}"));
            self.count_event("forgotten sites");
            self.nemesis.forgotten += 1;
            self.nemesis.lost.insert(number);
            self.commit(at);
        }
    }

    /// Takes the next step in the absence of site 0: cuts it off, lets site 1 forget it, or lets it return.
    pub(super) fn advance_absence(&mut self) {
        if !self.network.has_cuts() {
            return self.disconnect(&[0]);
        }

        if self.is_serving(1) && self.site(1).forget("s0") == Ok(true) {
            self.commit(1);
            self.trace(|| "s0 is forgotten".to_owned());
        } else if self.rng.u8(..4) == 0 {
            self.heal();
            self.trace(|| "s0 returns".to_owned());
        }
    }

    /// Partitions the even sites from the odd ones, and lets each half forget the other. Once both have trimmed their
    /// WALs, only a merge of snapshots can reunite them.
    ///
    /// If they are already partitioned, heals the network with a chance of one in three.
    pub(super) fn split_or_reunite(&mut self) {
        if self.network.has_cuts() {
            if self.rng.u8(..3) == 0 {
                self.trace(|| "the halves can reach each other".to_owned());
                self.heal();
            }
            return;
        }

        let count = self.machines.len();
        if self.serving().len() < count {
            return;
        }
        self.trace(|| "the halves forget each other".to_owned());
        self.disconnect(&self.machines_where(|at| at % 2 == 0));

        for at in 0..count {
            for other in self.machines_where(|other| other % 2 != at % 2) {
                let forgotten = self.site(at).forget(&format!("s{other}"));
                forgotten.expect("the link has ended");
            }
            self.commit(at);
        }
    }
}
