//! Measurements of how long the processes of a run in real time had to wait for a CPU.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_node::Time;

/// The CPU time that a process got, and the time for which it was ready but did not run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CpuUse {
    /// The CPU time of all its threads.
    pub running: Duration,
    /// The run-queue delay of the thread that waited longest.
    pub waiting: Duration,
}

/// The measurements of one interval.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CpuSample {
    /// The beginning of the interval.
    pub from: Time,
    /// Its end.
    pub to: Time,
    /// The time for which the harness held up all messages: it woke up far too late, or waited for a CPU with a backlog.
    pub stalled: Duration,
    /// The run-queue delay of the harness's event loop. Zero if the system does not report it.
    pub harness_waiting: Duration,
    /// The use by each node. Zero if the system does not report it.
    pub nodes: BTreeMap<u16, CpuUse>,
}

impl CpuSample {
    /// Sums a measurement over the time from `from` to `to`. A sample that overlaps it counts in proportion.
    pub(crate) fn total(
        samples: &[Self],
        from: Time,
        to: Time,
        measure: impl Fn(&Self) -> Duration,
    ) -> Duration {
        let part = |sample: &Self| {
            let overlap = sample.to.min(to).since(sample.from.max(from));
            let length = sample.to.since(sample.from).max(Duration::from_nanos(1));
            measure(sample).mul_f64(overlap.div_duration_f64(length))
        };
        let later = &samples[samples.partition_point(|it| it.to <= from)..];
        later.iter().take_while(|it| it.from < to).map(part).sum()
    }

    /// The use by one node.
    pub(crate) fn node(&self, node: u16) -> CpuUse {
        self.nodes.get(&node).copied().unwrap_or_default()
    }

    /// The run-queue delay of the node that waited longest.
    pub(crate) fn longest_wait(&self) -> Duration {
        self.nodes
            .values()
            .map(|it| it.waiting)
            .max()
            .unwrap_or_default()
    }
}
