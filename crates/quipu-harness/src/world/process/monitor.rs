//! Measures whether the machine keeps up with a run in real time.
//!
//! The event loop notices its own lateness on any system. Linux also reports each thread's run-queue delay.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quipu_node::Time;

use crate::history::{CpuSample, CpuUse};

/// The longest sleep of the event loop. If a turn takes twice as long, the loop has stalled.
pub(super) const TICK: Duration = Duration::from_millis(100);

/// The length of a sample. Each costs one small read per thread.
const SAMPLE_EVERY: Duration = Duration::from_millis(500);

/// Maximum number of threads that are measured for one node.
const MAX_THREADS: usize = 64;

/// The recorder of a run's samples.
#[derive(Debug, Default)]
pub(super) struct Monitor {
    samples: Vec<CpuSample>,
    /// The sample in progress, which ends at the last turn.
    current: CpuSample,
    /// True if the loop has found no output waiting at some turn of the current sample.
    was_idle: bool,
    /// The process id of each node.
    processes: BTreeMap<u16, u32>,
    /// The totals of each thread at the last sample, by its directory.
    totals: BTreeMap<PathBuf, CpuUse>,
}

/// The directory of the thread that runs the event loop.
const OWN_THREAD: &str = "/proc/thread-self";

impl Monitor {
    pub(super) fn new() -> Self {
        let own = read_totals(Path::new(OWN_THREAD)).unwrap_or_default();
        Self {
            totals: BTreeMap::from([(OWN_THREAD.into(), own)]),
            ..Self::default()
        }
    }

    /// Measures this process for the node from now on.
    pub(super) fn watch(&mut self, node: u16, process: u32) {
        self.processes.insert(node, process);
    }

    /// Records a turn of the event loop.
    pub(super) fn record_turn(&mut self, now: Time, is_idle: bool) {
        let late = now.since(self.current.to).saturating_sub(TICK);
        if late > TICK {
            self.current.stalled += late;
        }
        self.current.to = now;
        self.was_idle |= is_idle;

        if now.since(self.current.from) >= SAMPLE_EVERY {
            self.finish_sample(now);
        }
    }

    pub(super) fn samples(&self) -> &[CpuSample] {
        &self.samples
    }

    fn finish_sample(&mut self, now: Time) {
        let next = CpuSample {
            from: now,
            to: now,
            ..CpuSample::default()
        };
        let mut sample = std::mem::replace(&mut self.current, next);

        let before = std::mem::take(&mut self.totals);
        let mut measure = |threads: Vec<PathBuf>| {
            let mut used = CpuUse::default();
            for thread in threads {
                let old = before.get(&thread).copied().unwrap_or_default();
                let new = read_totals(&thread).unwrap_or(old);
                used.running += new.running.saturating_sub(old.running);
                used.waiting = used.waiting.max(new.waiting.saturating_sub(old.waiting));
                self.totals.insert(thread, new);
            }
            used
        };

        sample.harness_waiting = measure(vec![OWN_THREAD.into()]).waiting;
        for (node, process) in &self.processes {
            sample.nodes.insert(*node, measure(threads_of(*process)));
        }
        if !std::mem::take(&mut self.was_idle) {
            sample.stalled = sample.stalled.max(sample.harness_waiting);
        }
        self.samples.push(sample);
    }
}

/// The directories of the threads of a process and its descendants, since a node may be started by a script.
fn threads_of(process: u32) -> Vec<PathBuf> {
    let mut threads = Vec::new();
    let mut pending = vec![process.to_string()];
    while let Some(id) = pending.pop().filter(|_| threads.len() < MAX_THREADS) {
        let entries = fs::read_dir(format!("/proc/{id}/task"))
            .into_iter()
            .flatten()
            .flatten();
        threads.extend(
            entries
                .take(MAX_THREADS - threads.len())
                .map(|entry| entry.path()),
        );

        let children =
            fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap_or_default();
        pending.extend(children.split_whitespace().map(String::from));
    }
    threads
}

/// The use by a thread since its start.
fn read_totals(thread: &Path) -> Option<CpuUse> {
    let text = fs::read_to_string(thread.join("schedstat")).ok()?;
    let mut times = text
        .split(' ')
        .map_while(|nanos| nanos.parse().ok())
        .map(Duration::from_nanos);
    Some(CpuUse {
        running: times.next()?,
        waiting: times.next()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_turn_that_comes_far_too_late_is_a_stall() {
        let mut monitor = Monitor::new();
        for millis in [100, 250, 400, 500, 3600] {
            monitor.record_turn(Time::from_millis(millis), true);
        }
        let stalls: Vec<_> = monitor
            .samples()
            .iter()
            .map(|it| it.stalled.as_millis())
            .collect();
        assert_eq!(stalls, [0, 3000]);
    }
}
