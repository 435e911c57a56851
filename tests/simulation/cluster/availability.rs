//! The invariant of catching up: a site that has data keeps serving it. It is checked after each tick.

use quipu_site::Disk as _;

use super::Cluster;
use crate::workloads::Workload;

/// The time after which a site without links must serve again, if it has stopped for the first time. The manual
/// promises ten seconds.
const MAX_STALL: u64 = 12_000;

/// The interruptions of one process.
#[derive(Default)]
pub(super) struct Availability {
    has_served: bool,
    is_interrupted: bool,
    /// The number of interruptions that have ended. Each may double the next wait.
    interruptions: u32,
    /// The time for which the site has been loading, although it had nothing to wait for.
    stalled: u64,
}

impl Cluster {
    pub(super) fn check_availability(&mut self, at: usize) {
        let may_stop = self.may_stop_serving(at);
        let has_source = self.network.has_connection(at)
            || self.machines[at].is_on_shared_log && !self.network.is_isolated(at);
        let host = self.host(at);
        let is_loading = host.site().is_loading();
        let awaits_disk = host.site().is_snapshot_in_progress() || host.wal().has_error();

        let state = &mut self.machines[at].availability;
        state.has_served |= !is_loading;
        state.interruptions += u32::from(state.is_interrupted && !is_loading);
        state.is_interrupted = state.has_served && is_loading;
        state.stalled = if state.is_interrupted && !has_source && !awaits_disk {
            state.stalled + self.profile.tick
        } else {
            0
        };

        if state.stalled > MAX_STALL << state.interruptions.min(5) {
            self.fail(format!(
                "s{at} is cut off, and does not return to its own data"
            ));
        } else if state.is_interrupted && !may_stop {
            self.fail(format!(
                "s{at} has data and enough memory, but does not serve"
            ));
        }
    }

    /// Returns true if a site has a reason to refuse its clients while it catches up.
    fn may_stop_serving(&self, at: usize) -> bool {
        // A site without other members writes patches, whose values must be saved together with a snapshot.
        let has_patches =
            self.profile.workload == Workload::Strings && self.profile.forgets_sites();
        let peak = self.machines[at].catch_up_peak;
        let lacks_memory = self.profile.memory.is_some_and(|limit| peak > limit.bytes);

        lacks_memory || has_patches || self.machines[at].is_read_only
    }
}
