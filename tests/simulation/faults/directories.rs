//! Faults of data directories: backups that are restored, copies that run twice, corruption, and loss.

use quipu_crdt::NodeName;
use quipu_site::Role;
use quipu_site::data_dir::{OpenError, open};
use quipu_store::Voter;

use super::Fault;
use crate::cluster::Cluster;
use crate::cluster::disk::Disk;

/// A scenario: the fixed home is restored from a backup. One other site has all of its decisions and is isolated, while
/// the third has missed them. The restored home must not decide again before it has caught up.
pub(crate) fn restore_home(cluster: &mut Cluster) -> Result<(), String> {
    cluster.begin_work();
    let warm_up = cluster.rng.u64(..1000);
    cluster.run(warm_up)?;
    (0..3).for_each(|at| cluster.back_up(at));

    let is_home = |at: usize| {
        cluster.machines[at]
            .site()
            .is_some_and(|site| site.home_map().has_own())
    };
    let home = cluster.machines_where(is_home).pop().unwrap_or(0);
    let (ahead, behind) = ((home + 1) % 3, (home + 2) % 3);
    cluster.disconnect(&[behind]);
    cluster.run(600)?;
    cluster.end_work();
    cluster.run(1000)?;

    cluster.commit(home);
    let version = cluster.site(home).inspect().version();
    if cluster.site(ahead).knows(&version) {
        cluster.sync(ahead);
        cluster.disconnect(&[ahead]);
        cluster.restore(home, 1);
        let wait = 3000 * cluster.rng.u64(..6);
        cluster.run(wait)?;
        cluster.begin_work();
        cluster.run(600)?;
    }

    cluster.heal();
    cluster.run_random_faults()
}

impl Cluster {
    pub(crate) fn empty_disk(&self) -> Disk {
        Disk::of(&self.profile)
    }

    pub(super) fn back_up(&mut self, at: usize) {
        let backup = self.machines[at].disk.copy();
        self.nemesis.backups.insert(at, backup);
    }

    /// Restarts a site from its backup. If there is none, takes one instead.
    pub(crate) fn restore(&mut self, at: usize, downtime: u64) {
        match self.nemesis.backups.get(&at) {
            Some(backup) => self.replace_directory(at, backup.copy(), downtime),
            None => self.back_up(at),
        }
    }

    /// Restarts a site with another directory. Does nothing if that could lose decisions of an elected home, or the
    /// whole cluster.
    pub(super) fn replace_directory(&mut self, at: usize, disk: Disk, downtime: u64) {
        // With a witness, a decision can be on only one site's disk while the other site is away.
        let may_have_only_copy =
            self.machines[at].role != Role::Witness && self.profile.roles.contains(&Role::Witness);
        let number = self.site(at).inspect().directories.own();

        if !may_have_only_copy && self.can_lose(number) && self.cluster_survives(at, &disk) {
            self.trace(|| format!("s{at} loses the directory {number}"));
            self.count_event("lost directories");
            self.nemesis.lost.insert(number);
            // A machine that closes no connections makes an election harder.
            self.crash(at, self.profile.elects, Some(downtime));
            self.machines[at].disk = disk;
            self.excuse_lost_directory(at);
            self.excuse_orphaned_events(at);
        }
    }

    /// Returns true if the cluster still exists after a site's directory is replaced by `new`. Empty sites wait for a
    /// member, and never create a cluster by themselves.
    fn cluster_survives(&self, at: usize, new: &Disk) -> bool {
        let mut others = self.members();
        others.retain(|other| *other != at);
        let is_loaded = |other: &usize| self.loaded_sites().contains(other);
        if self.profile.uses_shared_log || others.iter().any(is_loaded) {
            return true;
        }

        let id = self.machines[at].incarnation();
        let disks = others.iter().map(|other| &self.machines[*other].disk);
        disks.chain([new]).any(|disk| {
            open(&disk.copy(), id, 1)
                .is_ok_and(|found| found.content.store.reserved_field(b"").is_some())
        })
    }

    /// Kills a site, and flips one random bit in each segment of its WAL, if all other sites have the data.
    pub(super) fn corrupt(&mut self, at: usize, downtime: u64) {
        if self.loaded_sites().len() < self.machines.len() {
            return;
        }

        self.crash(at, false, Some(downtime));
        self.machines[at].disk.change_wals(|bytes| {
            if !bytes.is_empty() {
                let index = self.rng.usize(..bytes.len());
                bytes[index] ^= 1 << self.rng.u8(..8);
            }
        });
        // Corruption of the last record looks like an incomplete write.
        self.excuse_lost_directory(at);
    }

    /// Empties a directory that cannot be opened. Only corruption may cause that.
    pub(crate) fn discard_corrupt_directory(&mut self, at: usize, error: &OpenError) {
        if !self.profile.has_any(&[Fault::Corrupt]) {
            self.fail(format!("s{at} cannot open its directory: {error}"));
        }
        self.machines[at].disk = self.empty_disk();
        self.excuse_lost_directory(at);
    }

    /// Starts a *twin*: a copy of a site's directory that first takes writes under the original's name, and then
    /// restarts as a site of its own, cut off from the others.
    pub(super) fn start_twin(&mut self, original: usize) {
        if !self.is_serving(original) {
            return;
        }

        let twin = self.add_machine(Role::Voter);
        let own_name = self.machines[twin].name;
        self.machines[twin].disk = self.machines[original].disk.copy();
        self.machines[twin].name = self.machines[original].name;
        self.start(twin);
        self.nemesis.twins.insert(self.machines[twin].incarnation());
        if self.is_serving(twin) {
            (0..3).for_each(|_| self.act(twin));
        }

        self.sync(twin);
        self.crash(twin, false, None);
        self.machines[twin].name = own_name;
        self.start(twin);
        self.cut_off(twin);
        self.trace(|| format!("s{twin} is a copy of s{original}"));
    }

    /// Records that a site merges its data with a peer's snapshot. That is only needed if a WAL was lost.
    pub(crate) fn record_merge(&mut self, at: usize, peer: NodeName) {
        self.trace(|| format!("s{at} merges the snapshot of {peer}"));
        self.nemesis.has_merged = true;
        self.count_event("merged snapshots");
        let may_drop_wal = self.profile.disk.is_some() || self.profile.has_any(&[Fault::Schism]);
        let were_wals_deleted = self.machine_of(peer).is_some_and(|other| {
            self.has_departure_caused_merge(at, other) || self.has_departure_caused_merge(other, at)
        });
        if !self.profile.loses_directories() && !may_drop_wal && !were_wals_deleted {
            self.fail(format!("s{at} merges snapshots although no WAL was lost"));
        }
    }

    /// Returns true if every voter configuration that may still be in use keeps a majority without the directory
    /// `number`.
    pub(super) fn can_lose(&mut self, number: u64) -> bool {
        let sites = || self.machines.iter().filter_map(|machine| machine.site());
        if sites().count() == self.machines.len() {
            self.nemesis.offline_configurations.clear();
        }

        let proposed = sites().filter_map(|site| Some(site.election()?.voters));
        let committed =
            sites().filter_map(|site| Some(site.home_map().raft_group()?.voters.clone()));
        let can_vote = |voter: &&Voter| {
            voter.directory != number && !self.nemesis.lost.contains(&voter.directory)
        };
        let mut lists = proposed
            .chain(committed)
            .chain(self.nemesis.offline_configurations.iter().cloned());
        lists.all(|voters| {
            voters.is_empty() || 2 * voters.iter().filter(can_vote).count() > voters.len()
        })
    }
}
