//! Upgrades and downgrades. A release is simulated by the newest format that its sites read and write.

use quipu_store::FORMAT;

use crate::cluster::Cluster;
use crate::run::ensure;

/// A scenario: sites change their releases at random. Once all are upgraded, they must write the newer format.
pub(crate) fn mix_releases(cluster: &mut Cluster) -> Result<(), String> {
    cluster.run_random_faults()?;
    // Sites of both releases understand each other.
    cluster.recover()?;
    cluster.converge()?;

    (0..cluster.machines.len()).for_each(|at| cluster.install(at, FORMAT));
    cluster.run_until_goal(|cluster| {
        cluster.check_all_serving()?;
        cluster.running().into_iter().try_for_each(|at| {
            let is_new = cluster.site(at).format() == FORMAT;
            ensure(is_new, || format!("s{at} keeps the older format"))
        })
    })
}

impl Cluster {
    /// Restarts a site with the other release. No site can return once all run the newer one.
    pub(super) fn switch_release(&mut self, at: usize) {
        if self.machines[at].format != FORMAT {
            self.install(at, FORMAT);
        } else if self.machines.iter().any(|machine| machine.format != FORMAT) {
            self.install(at, self.profile.format);
        }
    }

    /// Installs a release on a machine, and restarts its site if that runs another one.
    fn install(&mut self, at: usize, format: u8) {
        if std::mem::replace(&mut self.machines[at].format, format) != format {
            self.crash(at, false, Some(1));
        }
    }
}
