//! Homes that start from a backup, and the fencing tokens of locks.

use quipu_crdt::Lattice;
use quipu_store::Reply;

use crate::world::World;

impl World {
    /// Backs up a home if it has no backup, and otherwise restores it from that backup. `fallback` is the site to use
    /// if no home is running. All partitions are healed first.
    ///
    /// Before a restore, one other site receives all of the home's decisions and is then isolated, while the third
    /// misses them. The restored home must not decide again before it has caught up. The restore is skipped unless
    /// three sites are loaded, and that other site has received all decisions.
    pub(crate) fn restore_home(&mut self, fallback: usize) {
        self.cuts.clear();
        let site = self
            .running()
            .into_iter()
            .find(|at| self.site(*at).home_map().has_own())
            .unwrap_or(fallback);
        if self.machines[site].backup.is_none() {
            return self.restore(site);
        }

        let ahead = (site + 1) % 3;
        let behind = (site + 2) % 3;
        if self.loaded_sites().len() < 3 {
            return;
        }

        self.isolate(behind);
        (0..3).for_each(|_| self.use_home(site));
        (0..5).for_each(|_| self.advance_time(200));
        self.commit(site);
        let version = self.site(site).inspect().version();
        let is_kept = self.site(ahead).inspect().version().includes(&version);
        self.cuts.clear();

        if is_kept {
            self.isolate(ahead);
            self.restore(site);
            (0..self.rng.u8(..6)).for_each(|_| self.advance_time(3000));
            (0..3).for_each(|_| self.use_home(site));
        }
    }

    fn isolate(&mut self, site: usize) {
        for other in (0..self.machines.len()).filter(|other| *other != site) {
            self.cuts.extend([(site, other), (other, site)]);
            self.unlink(site, other);
        }
    }

    /// Checks that the new holder of the lock `xl` has a higher fencing token than every holder from before its call at
    /// `since`, and records the token. Does nothing if the site no longer shows that holder.
    pub(crate) fn check_token(&mut self, at: usize, client: usize, since: u64) {
        if self.call(at, "GET xl") != Reply::Bulk(client.to_string().into_bytes()) {
            return;
        }
        let Reply::Integer(token) = self.call(at, "QUIPU.FENCE xl") else {
            self.violation
                .get_or_insert(format!("{client} holds the lock without a token"));
            return;
        };

        if let Some((_, earlier)) = self
            .home_clients
            .fencing_tokens
            .iter()
            .find(|(time, other)| *time < since && *other >= token)
        {
            self.violation
                .get_or_insert(format!("{client} gets the token {token} after {earlier}"));
        }
        self.home_clients.fencing_tokens.push((self.now, token));
    }
}
