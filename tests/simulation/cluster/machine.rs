//! A machine: its disk, its clock and its settings, which outlive the server's process.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_site::{Evictor, Role, Site, WalOffset};

use super::SimulatedHost;
use super::availability::Availability;
use super::disk::Disk;

#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Machine {
    pub(crate) name: NodeName,
    pub(crate) role: Role,
    /// The newest format of the release that is installed.
    pub(crate) format: u8,
    /// True if the site uses the shared log from its next start on.
    pub(crate) is_on_shared_log: bool,
    /// True if the site only reads the shared log.
    pub(crate) is_read_only: bool,
    /// True while its server does not hold this range. The site does not start then.
    pub(super) is_released: bool,

    pub(crate) disk: Disk,
    pub(crate) has_power: bool,
    /// The time before which no sync ends.
    pub(crate) stalled_until: u64,
    /// The offset of the wall clock from the true time.
    pub(crate) clock_offset: i64,

    /// The host of the process, while that runs.
    pub(crate) host: Option<SimulatedHost>,
    pub(super) evictor: Evictor,
    /// The most memory that a process has used while it was catching up, if the profile has a limit.
    pub(crate) catch_up_peak: u64,
    /// The number of the process. It grows with each start and each end.
    pub(super) process: u64,
    /// The true time at which the process started.
    pub(super) started: u64,
    /// The time until which the process is suspended.
    pub(crate) paused_until: u64,
    /// The site's incarnation after its latest step. It stays when the process ends.
    pub(super) incarnation: Option<ReplicaId>,
    /// The position up to which the checks have seen the WAL.
    pub(super) checked: WalOffset,
    pub(super) availability: Availability,
    /// True while the queue has the task that commits, the one that works on the disk, or the one that appends to the
    /// shared log.
    pub(super) will_commit: bool,
    pub(super) will_write: bool,
    pub(super) will_append: bool,
}

impl Machine {
    pub(super) fn new(at: usize, role: Role, format: u8, disk: Disk) -> Self {
        Self {
            name: NodeName::new(&format!("s{at}")),
            role,
            format,
            is_on_shared_log: false,
            is_read_only: false,
            is_released: false,
            disk,
            has_power: true,
            stalled_until: 0,
            clock_offset: 0,
            host: None,
            evictor: Evictor::default(),
            catch_up_peak: 0,
            process: 0,
            started: 0,
            paused_until: 0,
            incarnation: None,
            checked: WalOffset::ZERO,
            availability: Availability::default(),
            will_commit: false,
            will_write: false,
            will_append: false,
        }
    }

    pub(crate) fn site(&self) -> Option<&Site> {
        self.host.as_ref().map(SimulatedHost::site)
    }

    /// Returns the incarnation to which the site's open requests belong.
    pub(crate) const fn incarnation(&self) -> ReplicaId {
        self.incarnation.expect("the site has started")
    }

    /// Ends the failures and the lack of space of the disk.
    pub(crate) fn repair_disk(&self) {
        self.disk.set_failing(0);
        self.disk.set_room(usize::MAX);
    }
}
