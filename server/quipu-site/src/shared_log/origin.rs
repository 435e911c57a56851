//! The first message of the log, and the cluster that it names.

use quipu_crdt::NodeName;
use quipu_store::{LogIdentity, Store};

use crate::protocol::Reason;
use crate::replica::members;

/// The facts that tell a log from others.
#[derive(Default)]
pub(super) struct Origin {
    /// The site that sent the very first message. It creates the cluster, unless it has one.
    founder: Option<NodeName>,
    /// The checksum of that message.
    checksum: Option<u32>,
    owner: u64,
}

impl Origin {
    pub(super) const fn record_first_message(&mut self, sender: NodeName, checksum: u32) {
        self.founder = Some(sender);
        self.checksum = Some(checksum);
    }

    /// Records the cluster that owns the shared log, unless that is known. Fails if this site belongs to another
    /// cluster.
    pub(super) fn record_owner(&mut self, number: u64, store: &Store) -> Result<(), Reason> {
        if self.owner == 0 {
            self.owner = number;
        }
        if self.owner == 0 || self.admits(members::cluster(store)) {
            return Ok(());
        }
        Err(Reason::local(
            "the shared log belongs to another cluster: to keep this site's data, give the log another name at all sites \
             that have it; to join the other cluster without this data, start with a new data directory",
        ))
    }

    /// Forgets the checksum and the owner, because the engine has lost messages.
    pub(super) const fn start_over(&mut self) {
        self.checksum = None;
        self.owner = 0;
    }

    /// Returns the cluster that owns the shared log, or 0 if it is not known yet.
    pub(super) const fn owner(&self) -> u64 {
        self.owner
    }

    /// Returns true for the owner, and for 0, the number of a site without a cluster.
    pub(super) const fn admits(&self, cluster: u64) -> bool {
        cluster == 0 || cluster == self.owner
    }

    pub(super) fn is_founder(&self, name: NodeName) -> bool {
        self.founder == Some(name)
    }

    pub(super) fn identity(&self) -> LogIdentity {
        self.checksum
            .map_or(LogIdentity::Unknown, LogIdentity::Known)
    }
}
