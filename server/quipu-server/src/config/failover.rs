//! The settings for an elected home.

use quipu_site::Role;

/// A site's part in automatic failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failover {
    /// True if a cluster that this site bootstraps elects its home, as soon as it has enough voters.
    pub elects: bool,
    /// The role that the operator has chosen. With `None`, the site votes, unless it is a read replica or relies on the
    /// shared log for durability.
    pub role: Option<Role>,
    /// The election timeout in milliseconds: a voter begins an election after this long without a message from the
    /// leader, plus a random delay of up to half as long.
    pub after: u64,
}

impl Default for Failover {
    fn default() -> Self {
        Self {
            elects: true,
            role: None,
            after: 1000,
        }
    }
}
