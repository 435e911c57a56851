//! Settings of an engine's client.

use std::time::Duration;

/// The timeouts and limits of an engine's client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The longest time for a call, including connecting if necessary.
    pub deadline: Duration,
    /// The duration of a lease that its holder does not release. With etcd it is rounded up to seconds, and up to half
    /// of it may have passed at the start, because a client reuses one etcd lease for several locks.
    pub lease: Duration,
    /// The largest number of open connections. Further calls wait.
    pub connections: usize,
    /// The seed for pauses between attempts.
    pub seed: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            deadline: Duration::from_secs(2),
            lease: Duration::from_secs(5),
            connections: 8,
            seed: 1,
        }
    }
}

impl Settings {
    /// Changes the deadline.
    pub const fn with_deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline;
        self
    }
}
