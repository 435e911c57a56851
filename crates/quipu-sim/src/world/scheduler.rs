//! Scheduled work of nodes: timers, finished syncs, expiring RPCs.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

use quipu_node::{Time, Timer};

/// All scheduled work, ordered by time and then by insertion.
#[derive(Debug, Default)]
pub(super) struct Scheduler {
    entries: BinaryHeap<Reverse<Entry>>,
    order: u64,
}

/// Work for one incarnation of a node. It is dropped if the node crashes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Job {
    pub(super) node: u16,
    pub(super) incarnation: u32,
    pub(super) task: Task,
}

/// The kinds of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Task {
    /// A timer of the node fires.
    Timer(Timer),
    /// The oldest unsynced record is durable.
    Synced,
    /// Look for expired RPCs.
    Expire,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Entry {
    at: Time,
    order: u64,
    job: Job,
}

impl Scheduler {
    pub(super) fn push(&mut self, at: Time, job: Job) {
        self.order += 1;
        self.entries.push(Reverse(Entry {
            at,
            order: self.order,
            job,
        }));
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        self.entries.peek().map(|entry| entry.0.at)
    }

    /// Removes and returns the earliest job, whether it is due or not.
    pub(super) fn pop(&mut self) -> Option<Job> {
        self.entries.pop().map(|entry| entry.0.job)
    }
}

impl Ord for Entry {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.at, self.order).cmp(&(other.at, other.order))
    }
}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
