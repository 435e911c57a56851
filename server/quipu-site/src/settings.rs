//! The settings of a site.

use std::num::NonZeroU64;

use quipu_store::{FORMAT, Mode};

use crate::protocol::Role;

/// The prefix of the address of a site that uses a shared log. The runtime defines the rest of the address.
pub const ON_SHARED_LOG: &str = "log:";

/// The settings of a site.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The address at which other sites reach this one. The prefix [`ON_SHARED_LOG`] makes the site use a shared log.
    /// The prefix alone makes it a read replica, which no other site knows.
    pub address: String,
    /// The addresses of further sites to link to.
    pub peers: Vec<String>,
    /// The number of the cluster that the site creates if its directory is empty. With `None`, it joins that of
    /// `peers`, or bootstraps one with them if all are new and have the same list.
    pub cluster: Option<NonZeroU64>,
    /// The modes of prefixes in a cluster that the site creates.
    pub initial_modes: Vec<(Vec<u8>, Mode)>,
    /// The modes of prefixes that the site sets as soon as its cluster can store them, unless its previous start had them.
    pub modes: Vec<(Vec<u8>, Mode)>,
    /// True if a cluster that the site creates elects its home, as soon as it has enough voters.
    pub elects: bool,
    /// The site's part in elections.
    pub role: Role,
    /// The time without a message from the leader after which voters elect another one, in milliseconds.
    pub failover_after: u64,
    /// The minimum growth of the WAL, or of the shared log, after which a snapshot is saved, in bytes.
    pub snapshot_after: u64,
    /// The minimum time between the starts of two snapshots, in milliseconds. It limits the retries on a full disk.
    pub snapshot_every: u64,
    /// The limit of the WAL that is retained for absent members, in bytes. With `None`, it follows the dataset. The
    /// free disk space limits it in any case.
    pub wal_limit: Option<u64>,
    /// The lowest limit that follows from a small dataset.
    pub min_wal_limit: u64,
    /// Approximate size of the chunks in which a snapshot is saved to the shared log, in bytes. A peer that lacks more
    /// than this catches up from one source.
    pub chunk: usize,
    /// Newest format that the site reads and writes: [`FORMAT`], except when simulating an older release.
    pub format: u8,
}

impl Settings {
    /// Returns the settings of a site that creates cluster 1, and saves no snapshot merely because its WAL has grown.
    pub fn new(address: impl Into<String>) -> Self {
        Self {
            address: address.into(),
            peers: Vec::new(),
            cluster: Some(NonZeroU64::MIN),
            initial_modes: Vec::new(),
            modes: Vec::new(),
            elects: false,
            role: Role::Voter,
            failover_after: 1000,
            snapshot_after: u64::MAX,
            snapshot_every: 0,
            wal_limit: None,
            min_wal_limit: 256 << 20,
            chunk: 256 << 10,
            format: FORMAT,
        }
    }
}
