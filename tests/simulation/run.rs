//! The phases of a run: the bootstrap, a scenario with faults, the recovery, and the final checks.

use std::panic::{AssertUnwindSafe, catch_unwind};

use quipu_site::{Role, Wal as _};

use crate::cluster::{Cluster, Event};
use crate::faults::Fault;
use crate::search::is_dry_run;

/// The time after which the operator of a cluster that does not converge follows the advice of its log.
const OPERATOR_DELAY: u64 = 20_000;

impl Cluster {
    /// Plays a whole run. The error is the first violation.
    pub(crate) fn play(
        &mut self,
        scenario: impl FnOnce(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        if is_dry_run() {
            return Ok(());
        }

        let phases = AssertUnwindSafe(|| {
            self.bootstrap()?;
            self.begin_sharding()?;
            scenario(self)?;
            self.finish()
        });
        catch_unwind(phases).unwrap_or_else(|_| Err("a panic".to_owned()))
    }

    /// Recovers, and runs the final checks.
    pub(crate) fn finish(&mut self) -> Result<(), String> {
        self.recover()?;
        self.check_workload()?;
        self.check_shared_log()
    }

    /// The usual scenario: clients work while random faults happen.
    pub(crate) fn run_random_faults(&mut self) -> Result<(), String> {
        self.begin_work();
        self.begin_faults();
        self.run(self.profile.duration)
    }

    /// Ends the faults and the work.
    pub(crate) fn end_faults(&mut self) {
        self.trace(|| "all faults end".to_owned());
        self.nemesis.end();
        self.end_work();
        self.timing.sync = 2;
        self.heal();
    }

    /// Ends the faults and the work, and waits until all sites serve again.
    pub(crate) fn recover(&mut self) -> Result<(), String> {
        self.end_faults();
        self.end_sharding()?;

        let began = self.now;
        self.run_until_goal(|cluster| {
            (0..cluster.machines.len()).for_each(|at| cluster.start(at));
            cluster.reset_diverged_site(began);
            cluster.check_all_serving()
        })
    }

    /// Waits until all sites have the same changes, and no reply, barrier, snapshot or value is outstanding.
    pub(crate) fn converge(&mut self) -> Result<(), String> {
        let began = self.now;
        self.run_until_goal(|cluster| {
            cluster.reset_diverged_site(began);
            cluster.check_same_version()?;

            cluster.members().into_iter().try_for_each(|at| {
                let host = cluster.host(at);
                let outstanding = [
                    (host.has_held_replies(), "a held reply"),
                    (host.site().is_snapshot_in_progress(), "a snapshot"),
                    (
                        !host.site_mut().keys_with_missing_values().is_empty(),
                        "a value",
                    ),
                    (cluster.history.has_barrier(at), "a barrier"),
                ];
                outstanding.into_iter().try_for_each(|(is_open, what)| {
                    ensure(!is_open, || format!("s{at} keeps waiting for {what}"))
                })
            })
        })
    }

    /// Runs until `goal` succeeds. Fails with the goal's error after the profile's time for a recovery.
    pub(crate) fn run_until_goal(
        &mut self,
        mut goal: impl FnMut(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        let deadline = self.now + self.profile.recovery;
        loop {
            self.run(self.profile.tick / 2)?;
            match goal(self) {
                Ok(()) => {
                    for at in self.running() {
                        self.site(at).inspect().assert_invariants();
                    }
                    return self.take_violation();
                }
                Err(missing) if self.now >= deadline => {
                    self.trace_states();
                    return Err(format!("without faults, {missing}"));
                }
                Err(_) => {}
            }
        }
    }

    /// Waits until all running sites serve, and are linked to each other. A read replica has no links.
    pub(crate) fn await_links(&mut self) -> Result<(), String> {
        self.run_until_goal(|cluster| {
            let mut running = cluster.running();
            running.retain(|at| !cluster.machines[*at].is_read_only);
            let is_linked = |at: &usize| {
                let peers = cluster.site(*at).peers();
                peers.filter(|(_, peer)| peer.is_linked()).count() + 1 == running.len()
                    && cluster.is_serving(*at)
            };
            ensure(running.iter().all(is_linked), || {
                "some sites are never linked".to_owned()
            })
        })
    }

    /// Returns the bytes that the sites send each other during an action.
    pub(crate) fn traffic_of(
        &mut self,
        action: impl FnOnce(&mut Self) -> Result<(), String>,
    ) -> Result<usize, String> {
        let before = self.network.traffic;
        action(self)?;
        Ok(self.network.traffic - before)
    }

    /// Returns the bytes that one `INCR` at a site causes on all links, beyond the traffic of an idle cluster.
    pub(crate) fn traffic_of_write(&mut self, at: usize) -> Result<usize, String> {
        let idle = self.traffic_of(|cluster| cluster.run(1000))?;
        let busy = self.traffic_of(|cluster| {
            (0..200).try_for_each(|_| {
                cluster.call_and_commit(at, "INCR measured");
                cluster.run(5)
            })
        })?;
        Ok((busy - idle) / 200)
    }

    /// Returns the sites that have data, which excludes witnesses.
    pub(crate) fn members(&self) -> Vec<usize> {
        (0..self.machines.len())
            .filter(|at| self.machines[*at].role != Role::Witness)
            .collect()
    }

    /// Checks that all processes run, and that each site except the witnesses accepts commands.
    pub(crate) fn check_all_serving(&mut self) -> Result<(), String> {
        let is_up = |at: usize| self.is_awake(at) && !self.nemesis.is_stopping(at);
        let are_up = (0..self.machines.len()).all(is_up);
        ensure(are_up && self.serving() == self.members(), || {
            format!("only the sites {:?} serve", self.serving())
        })
    }

    /// Commits at all sites, and checks that they have the same version.
    pub(crate) fn check_same_version(&mut self) -> Result<(), String> {
        self.check_all_serving()?;
        self.members().into_iter().for_each(|at| self.commit(at));

        let first = self.site(0).inspect().version();
        self.members().into_iter().try_for_each(|at| {
            let version = self.site(at).inspect().version();
            ensure(version == first, || {
                format!("s0 stays at {first:?}, and s{at} at {version:?}")
            })
        })
    }

    /// Starts all sites with empty directories, and lets the workload prepare its keys. Disks are fast meanwhile.
    pub(crate) fn bootstrap(&mut self) -> Result<(), String> {
        let sync = std::mem::replace(&mut self.timing.sync, 2);
        self.start(0);
        // Otherwise any site could bootstrap the cluster of a shared log.
        self.run_until_goal(|cluster| {
            ensure(cluster.is_serving(0), || {
                "s0 bootstraps no cluster".to_owned()
            })
        })?;

        for at in 1..self.machines.len() {
            let delay = self.rng.u64(..self.profile.tick);
            self.schedule(delay, Event::Start(at));
        }
        self.run_until_goal(Self::check_all_serving)?;
        self.prepare_workload()?;

        // Without `fsync always`, an early power cut would make a site forget the modes that the checks assume.
        self.running().into_iter().for_each(|at| self.sync(at));
        self.timing.sync = sync;
        Ok(())
    }

    /// If both sites of a link have lost data, only the operator can help, by emptying one directory.
    fn reset_diverged_site(&mut self, waiting_since: u64) {
        if self.profile.loses_directories()
            && !self.profile.elects
            && self.now >= waiting_since + OPERATOR_DELAY
            && let Some(at) = self.nemesis.needs_reset.take()
        {
            self.inject(Fault::Wipe, at);
            self.start(at);
        }
    }

    fn trace_states(&mut self) {
        for at in self.running() {
            let site = self.site(at);
            let peers = site.peers().filter(|(_, peer)| peer.is_linked());
            let links: Vec<_> = peers.map(|(name, _)| name).collect();
            let state = format!(
                "s{at} ({}) loads: {}, is linked to {links:?}, and has {:?}",
                site.id(),
                site.is_loading(),
                site.election(),
            );
            self.trace(|| state);

            let version = self.site(at).inspect().version();
            self.trace(|| format!("s{at} has the changes {version:?}"));

            let host = self.host(at);
            let (space, confirmed) = (
                host.space_status(),
                host.site().shared_log_confirmed_offset(),
            );
            let wal = host.wal().begin()..host.wal().end();
            self.trace(|| {
                format!("s{at} has {space:?}, the WAL {wal:?}, and {confirmed:?} in the shared log")
            });
        }
    }
}

pub(crate) fn ensure(is_true: bool, violation: impl FnOnce() -> String) -> Result<(), String> {
    if is_true { Ok(()) } else { Err(violation()) }
}
