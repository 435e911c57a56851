//! The goals of challenge 4: the counter is stateless, uses `seq-kv`, and does not return stale values.

use quipu_node::Service;
use quipu_sim::{Endpoint, Fault};

use super::Meter;
use crate::check::{Goal, Validity};
use crate::history::Operation;
use crate::text::counted;

impl Meter<'_> {
    /// The nodes use `seq-kv`, and no other store. `None` if messages were not recorded.
    pub(super) fn store(&self) -> Option<Goal> {
        let requests = |service| {
            self.sent()
                .filter(|event| event.to == Endpoint::Service(service))
                .count()
        };
        let own = requests(Service::SeqKv);
        let mut measured = vec![format!("{} to seq-kv", counted(own, "request"))];
        // `lin-tso` stores nothing.
        for other in [Service::LinKv, Service::LwwKv] {
            let count = requests(other);
            if count > 0 {
                measured.push(format!("{count} to {other}"));
            }
        }

        let validity = Validity::of(own > 0 && measured.len() == 1);
        let goal = Goal::new(
            "seq-kv-requests",
            "seq-kv is the only store",
            measured.join(", "),
            Some(validity),
        );
        let goal = Goal {
            value: Some(own as f64),
            ..goal
        };

        let is_new = self.options.extra_run.is_none() || validity == Validity::Invalid;
        (is_new && !self.run.trace.is_empty()).then_some(goal)
    }

    /// The number of wrong final reads, in words.
    pub(super) fn wrong_finals(&self) -> String {
        match self.checked.workload() {
            finding if finding.final_reads == 0 => "no final read was answered".into(),
            finding => format!(
                "{} of {} wrong",
                finding.wrong_finals.len(),
                finding.final_reads
            ),
        }
    }

    pub(super) fn stateless(&self) -> Goal {
        let restarts = self
            .run
            .faults
            .iter()
            .filter(|(_, fault)| matches!(fault, Fault::Restart(_)))
            .count();
        if restarts == 0 {
            return self.by_final_reads(
                "workload",
                "reads show the sum of the adds",
                "before any restart",
            );
        }

        let when = format!("after {}", counted(restarts, "restart"));
        self.by_final_reads(
            "stateless",
            "nodes are stateless: a restart loses no add",
            &when,
        )
    }

    /// The goals of the run with stale reads. Its rounds end at the first failure, so the final reads decide the last
    /// goal, and any earlier goal was met.
    pub(super) fn fresh(&self) -> Vec<Goal> {
        const OVERLAP: (&str, &str) = ("overlapping-requests", "overlapping adds each count once");
        // The slow network ends after the load.
        let load_ends = self.run.faults.last().map_or(self.run.began, |(at, _)| *at);
        let later: Vec<_> = self
            .run
            .history
            .iter()
            .filter(|op| op.invoked >= load_ends)
            .collect();
        let rounds = later
            .array_windows()
            .filter(|[one, next]| one.delta().is_some() && next.delta().is_none());

        let when = format!("with {} clients", self.options.concurrency);
        match rounds.count() {
            0 => vec![self.by_final_reads(OVERLAP.0, OVERLAP.1, &when)],
            rounds => vec![
                Goal::new(
                    OVERLAP.0,
                    OVERLAP.1,
                    format!("right {when}"),
                    Some(Validity::Valid),
                ),
                self.by_final_reads(
                    "fresh-reads",
                    &format!(
                        "no read is stale after {} quiet seconds",
                        self.options.quiet_time
                    ),
                    &format!("after {}", counted(rounds, "round")),
                ),
            ],
        }
    }

    /// A goal that the final reads decide. `when` describes what came before them.
    fn by_final_reads(&self, name: &'static str, demand: &str, when: &str) -> Goal {
        let finding = self.checked.workload();
        let is_wrong = |op: &&Operation| op.is_final && finding.wrong_finals.contains(&op.process);
        let wrong = self
            .run
            .history
            .iter()
            .find(is_wrong)
            .and_then(|op| Some((op.node, op.counter()?)));

        let result = match (wrong.zip(finding.acceptable.as_ref()), finding.validity) {
            (Some(((node, sum), acceptable)), _) => {
                format!("n{node} read {sum} instead of {acceptable}")
            }
            (None, Validity::Valid) => "right".into(),
            (None, _) => "too few answers".into(),
        };
        Goal::new(
            name,
            demand,
            format!("{result} {when}"),
            Some(finding.validity),
        )
    }
}
