//! The load: the operations of the users.

use std::time::Duration;

use quipu_harness::history::TimedFault;

/// The workload of a run: the users, their operations, and the faults.
#[derive(Clone, Debug, PartialEq)]
pub struct Load {
    /// The number of users. Each stays at one node, unless `roaming`.
    pub clients: u32,
    /// The number of counters.
    pub keys: u64,
    /// The exponent of Zipf's law for the choice of counters.
    pub zipf: f64,
    /// The share of reads, from 0 to 1.
    pub reads: f64,
    /// The change that each add makes: 1 or, in an open loop, -1.
    pub change: i64,
    /// The pace of the users.
    pub pace: Pace,
    /// True if users go to a random node for each operation. Needs an open loop.
    pub roaming: bool,
    /// The initial value of counter 0, which is added in equal parts at all nodes that have users. Needs an open loop.
    pub stock: i64,
    /// The time after which users start no more operations.
    pub duration: Duration,
    /// The number of operations after which users stop.
    pub operations: usize,
    /// The faults, in order of time.
    pub faults: Vec<TimedFault>,
    /// The time without requests before the final reads. With zero, the run has no final reads.
    pub quiet: Duration,
}

/// The timing of the users' requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// Closed loop: each user sends the next request as soon as the last one is answered.
    Closed,
    /// Open loop: each user sends a request at this interval, without waiting for answers.
    Open(Duration),
}

impl Default for Load {
    /// 16 users in a closed loop. Each operation adds 1 to one of 64 counters, chosen evenly. No faults.
    fn default() -> Self {
        Self {
            clients: 16,
            keys: 64,
            zipf: 0.0,
            reads: 0.0,
            change: 1,
            pace: Pace::Closed,
            roaming: false,
            stock: 0,
            duration: Duration::from_mins(1),
            operations: 10_000,
            faults: Vec::new(),
            quiet: Duration::from_secs(5),
        }
    }
}
