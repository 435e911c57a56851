//! The plan of a run, its result, and its progress reports.

use std::collections::BTreeSet;

use std::time::Duration;

use quipu_node::Time;
use quipu_sim::{Fault, NetworkStats, TraceEvent};
use serde::{Deserialize, Serialize};

use super::{Action, Bodies, Import, Mistake, Operation, RepeatedRun, StderrTail, StepStderr};

/// The operations and faults of a run: drawn from a seed, or scripted.
#[derive(Clone, Debug)]
pub enum Plan {
    /// Operations are drawn from the options' seed and given to random free workers.
    Random,
    /// Operations are drawn as with `Random`. Exactly these faults happen.
    Faults(Vec<TimedFault>),
    /// Exactly these operations and faults. All operations must belong to the workload.
    Script(Script),
    /// Only the requests of an earlier run, without faults or further reads.
    Repeated(RepeatedRun),
}

/// A scripted run: operations, faults and final reads.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Script {
    /// The operations in order of time.
    pub operations: Vec<ScriptedOperation>,
    /// The faults in order of time.
    pub faults: Vec<TimedFault>,
    /// The workers that do a final read, in this order.
    pub final_reads: Vec<u32>,
}

/// A fault and its time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TimedFault {
    /// Time since the load began.
    pub at: Duration,
    /// The fault.
    pub fault: Fault,
}

/// One operation of a script.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ScriptedOperation {
    /// Time since the load began. The operation starts later if the worker is still busy.
    pub at: Duration,
    /// The worker that runs it.
    pub worker: u32,
    /// The action.
    pub action: Action,
}

/// Everything recorded during a run.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Run {
    /// Every operation, in the order of invocation.
    pub history: Vec<Operation>,
    /// Every fault, with the time at which it happened.
    pub faults: Vec<(Time, Fault)>,
    /// The beginning of the load.
    pub began: Time,
    /// The end of the load and the beginning of recovery.
    pub healed: Time,
    /// The end of the run.
    pub ended: Time,
    /// Message counts.
    pub network: NetworkStats,
    /// The message trace, if it was recorded.
    pub trace: Vec<TraceEvent>,
    /// The bodies of messages, if the trace was recorded.
    pub bodies: Bodies,
    /// Protocol mistakes of nodes.
    pub mistakes: Vec<Mistake>,
    /// The last lines that nodes wrote on stderr.
    pub stderr_tails: Vec<StderrTail>,
    /// The stderr of each step that has any, in order. Only a counterexample of the model checker records it.
    pub step_stderr: Vec<StepStderr>,
    /// True if the run was stopped before its last read. Operations open at that time are indeterminate.
    pub interrupted: bool,
    /// True if the consistency models of its transactions are unknown, so that the default was assumed. A history from
    /// a file may not state them.
    pub assumes_models: bool,
    /// True if the history has no times, so that only the order of its events counts. Latencies are unknown then.
    pub lacks_times: bool,
    /// True if only the messages of clients were counted and traced, as in a test of Redis-compatible servers.
    pub lacks_server_messages: bool,
    /// The names of the options that a history from a file reveals. The others have their defaults, which may be wrong.
    /// `None` if all options are known.
    pub known_options: Option<Vec<String>>,
    /// The record of the conversion of a Jepsen history. Empty for other runs.
    pub import: Import,
}

impl Run {
    /// True if the value of this option, named as in a saved run, is known.
    pub fn knows_option(&self, name: &str) -> bool {
        self.known_options
            .as_ref()
            .is_none_or(|known| known.iter().any(|known| known == name))
    }

    /// The number of messages per operation, between nodes and between nodes and services. `None` if they were not
    /// counted, or if there was no operation.
    pub fn messages_per_operation(&self) -> Option<f64> {
        if !self.knows_server_messages() {
            return None;
        }
        per_operation(self.network.servers.msg_count, self.history.len())
    }

    /// True if the messages among nodes and services were counted.
    pub(crate) const fn knows_server_messages(&self) -> bool {
        !self.lacks_server_messages && self.network.all.send_count > 0
    }

    /// Returns a script that repeats this run. It leaves out the events that end faults after the load, which the
    /// runner adds itself.
    pub fn script(&self) -> Script {
        let operations =
            self.history
                .iter()
                .filter(|op| !op.is_final)
                .map(|op| ScriptedOperation {
                    at: op.invoked.since(self.began),
                    worker: op.worker,
                    action: op.action.clone(),
                });

        // A worker may do several final reads. List it once: the runner derives the further reads itself.
        let mut readers = BTreeSet::new();
        let finals = self
            .history
            .iter()
            .filter(|op| op.is_final && readers.insert(op.worker));
        let final_reads = finals.map(|op| op.worker).collect();

        let faults = self.faults.iter().filter(|(at, _)| *at < self.healed);
        Script {
            operations: operations.collect(),
            faults: faults
                .map(|(at, fault)| TimedFault {
                    at: at.since(self.began),
                    fault: fault.clone(),
                })
                .collect(),
            final_reads,
        }
    }
}

/// The state of a run in progress.
#[derive(Clone, Copy, Debug)]
pub struct Progress<'a> {
    /// Time since the load began.
    pub elapsed: Duration,
    /// The current phase.
    pub phase: Phase,
    /// Operations that succeeded.
    pub ok: u64,
    /// Operations that failed or are indeterminate.
    pub not_ok: u64,
    /// Operations in flight.
    pub in_flight: usize,
    /// Descriptions of the active faults.
    pub active_faults: &'a [String],
}

/// The phases of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Clients send requests, and faults happen.
    Load,
    /// The last operations end, and faults are healed.
    Recovery,
    /// Nothing happens, so that replicas can converge.
    Quiet,
    /// Workers do their final reads, possibly several each, and the probes of a thorough run.
    FinalReads,
}

/// The number of the first worker's client. As in Maelstrom, the clients before it send the init and set-up requests.
pub(crate) fn first_client(node_count: u16) -> u32 {
    2 * u32::from(node_count)
}

/// The number of messages per client operation. `None` without operations.
pub(crate) fn per_operation(messages: u64, operations: usize) -> Option<f64> {
    (operations > 0).then(|| messages as f64 / operations as f64)
}
