//! Measures how long scripted faults keep the unaffected nodes from making progress, for example during a failover.

use std::time::Duration;

use quipu_node::Time;
use quipu_sim::Fault;
use serde_json::{Value as Json, json};

use crate::history::{Options, Run};
use crate::text::counted;
use crate::workload::rules;

/// The longest time in which no healthy node makes progress, from the first fault to the end of the load.
#[derive(Debug, PartialEq)]
pub(super) struct Outage {
    /// The nodes that were never killed, paused or cut off from the majority.
    healthy: Vec<u16>,
    duration: Duration,
    /// False if the outage lasted until the end of the load.
    has_ended: bool,
    /// The number of operations at the healthy nodes that failed or became indeterminate after the first fault.
    /// Final operations do not count.
    errors: usize,
}

impl Outage {
    /// Measures the outage of a run. Returns `None` if it had no scripted fault, or no healthy node.
    pub(super) fn of(options: &Options, run: &Run) -> Option<Self> {
        if options.faults.is_empty() {
            return None;
        }
        let (begin, _) = *run.faults.first()?;

        let is_healthy = |node: &u16| {
            !run.faults
                .iter()
                .any(|(_, fault)| affects(fault, *node, options.node_count))
        };
        let healthy: Vec<u16> = (0..options.node_count).filter(is_healthy).collect();
        let load_operations = || {
            run.history
                .iter()
                .filter(|op| !op.is_final && healthy.contains(&op.node))
        };

        let end = run.healed.min(run.began + options.load_span());
        let progress = load_operations()
            .filter(|op| rules(options.workload).is_progress(op))
            .map(|op| op.completed);
        let mut moments: Vec<Time> = progress.filter(|at| begin < *at && *at < end).collect();
        moments.extend([begin, end]);
        moments.sort_unstable();
        let (duration, until) = moments
            .windows(2)
            .map(|gap| (gap[1].since(gap[0]), gap[1]))
            .max()?;

        let errors = load_operations()
            .filter(|op| !op.is_ok() && op.completed > begin)
            .count();
        (!healthy.is_empty()).then_some(Self {
            healthy,
            duration,
            has_ended: until < end,
            errors,
        })
    }

    /// Returns the entry `outage` of the results.
    pub(super) fn to_json(&self) -> Json {
        json!({
            "healthy-nodes": self.names(),
            "longest-ms": u64::try_from(self.duration.as_millis()).unwrap_or(u64::MAX),
            "recovered?": self.has_ended,
            "error-count": self.errors,
        })
    }

    /// Returns the line of the summary.
    pub(super) fn line(&self) -> String {
        let seconds = self.duration.as_secs_f64();
        let nodes = self.names().join(", ");
        let end = if self.has_ended {
            ""
        } else {
            ", until the end of the load"
        };
        let errors = counted(self.errors, "error");
        format!(
            "outage       {seconds:.2} s at the healthy nodes ({nodes}){end}; their clients got {errors}"
        )
    }

    fn names(&self) -> Vec<String> {
        self.healthy.iter().map(|node| format!("n{node}")).collect()
    }
}

/// True if a fault stops a node, or leaves it without links in both directions to a majority.
fn affects(fault: &Fault, node: u16, node_count: u16) -> bool {
    match fault {
        Fault::Kill(nodes) | Fault::Pause(nodes) => nodes.contains(&node),
        Fault::Partition(partition) => {
            let is_cut = |other| {
                partition
                    .cuts()
                    .any(|cut| cut == (node, other) || cut == (other, node))
            };
            2 * (0..node_count).filter(|other| !is_cut(*other)).count() <= usize::from(node_count)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use quipu_node::{Answer as Found, Reply, Value};

    use super::*;
    use crate::history::{Action, Answer, Operation, Outcome, ScriptedFault, Workload};

    /// Measures a queue whose n0 gets a one-way partition after 1 of 10 seconds. `replies` has the node, the time in
    /// milliseconds and the job of each reply.
    fn outage(replies: &[(u16, u64, Value)]) -> Outage {
        let mut options = Options {
            workload: Workload::Queue,
            node_count: 3,
            time_limit: 10,
            ..Options::default()
        };
        let script = ["1:block-inbound:n0".parse().unwrap()];
        options.faults = ScriptedFault::schedule(&script, &options).unwrap();
        let operation = |(node, at, job): &(u16, u64, Value)| Operation {
            worker: 0,
            process: 0,
            node: *node,
            action: Action::Reserve,
            is_final: false,
            invoked: Time::ZERO,
            completed: Time::from_millis(*at),
            answer: Answer::Given,
            outcome: Outcome::Ok(Reply::Kv(Found::Value(job.clone()))),
        };
        let run = Run {
            history: replies.iter().map(operation).collect(),
            faults: vec![(Time::from_millis(1000), options.faults[0].fault.clone())],
            healed: Time::from_millis(12_000),
            ..Run::default()
        };
        Outage::of(&options, &run).unwrap()
    }

    #[test]
    fn only_a_job_at_a_healthy_node_ends_an_outage() {
        let job = || Value::from(7_u64);
        let found = outage(&[
            (1, 1010, job()),
            (0, 3000, job()),
            (1, 4000, Value::Null),
            (2, 8000, job()),
        ]);
        let duration = Duration::from_millis(6990);
        assert_eq!(
            found,
            Outage {
                healthy: vec![1, 2],
                duration,
                has_ended: true,
                errors: 0
            }
        );
    }

    #[test]
    fn an_outage_can_last_until_the_end_of_the_load() {
        let found = outage(&[
            (1, 2000, Value::from(7_u64)),
            (1, 11_000, Value::from(8_u64)),
        ]);
        assert_eq!(
            (found.duration, found.has_ended),
            (Duration::from_secs(8), false)
        );
    }
}
