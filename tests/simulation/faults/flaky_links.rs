//! Flaky links: the links of one machine are slow, and all break whenever it has received some amount of data.

use crate::cluster::Cluster;

/// The connection of a machine to all others. Only frames and snapshots count as data.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FlakyLinks {
    /// The bandwidth towards the machine.
    bytes_per_ms: usize,
    /// The data that arrives between two breaks, in bytes. The message that exceeds it is lost.
    budget: usize,
    /// The time after a break for which no link can begin.
    downtime: u64,

    received: usize,
    /// The time at which the data that was sent so far has passed.
    busy_until: u64,
    down_until: u64,
}

impl FlakyLinks {
    pub(crate) const fn new(bytes_per_ms: usize, budget: usize, downtime: u64) -> Self {
        Self {
            bytes_per_ms,
            budget,
            downtime,
            received: 0,
            busy_until: 0,
            down_until: 0,
        }
    }

    /// Queues data, and returns the time at which it has passed.
    pub(crate) fn enqueue(&mut self, size: usize, now: u64) -> u64 {
        self.busy_until = self.busy_until.max(now) + size.div_ceil(self.bytes_per_ms) as u64;
        self.busy_until
    }

    /// Returns true if data is queued for longer than until `time`.
    pub(crate) const fn is_busy(&self, time: u64) -> bool {
        self.busy_until > time
    }

    pub(crate) const fn is_down(&self, now: u64) -> bool {
        self.down_until > now
    }
}

impl Cluster {
    /// Makes the links of a machine flaky until the network heals. They carry a few chunks between two breaks.
    pub(crate) fn make_links_flaky(&mut self, at: usize, downtime: u64) {
        let budget = self.profile.chunk * self.rng.usize(20..60);
        let uptime = self.draw(&[50, 200, 500]);
        let links = FlakyLinks::new(budget.div_ceil(uptime), budget, downtime);
        self.trace(|| format!("s{at} has {links:?}"));
        self.network.flaky.insert(at, links);
    }

    /// Counts data that arrives at a machine. Returns true if its links break instead.
    pub(crate) fn breaks_flaky_links(&mut self, at: usize, size: usize) -> bool {
        let Some(links) = self.network.flaky.get_mut(&at) else {
            return false;
        };
        links.received += size;
        if links.received <= links.budget {
            return false;
        }

        links.received = 0;
        links.busy_until = 0;
        links.down_until = self.now + links.downtime;
        self.trace(|| format!("the links of s{at} break"));
        self.count_event("broken links");

        // The other ends notice only later.
        (0..self.machines.len()).for_each(|other| self.unlink(at, other));
        true
    }
}
