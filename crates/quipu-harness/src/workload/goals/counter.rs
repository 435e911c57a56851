//! The goals of challenge 4: the counter is stateless, uses `seq-kv`, and does not return stale values.
//!
//! In an extra run, *rounds* follow the load. Each round sends adds and then reads every node.

use quipu_node::Service;
use quipu_sim::Fault;

use super::Meter;
use crate::check::{FindingName, Goal, GoalName, Validity};
use crate::history::Operation;
use crate::text::counted;

impl Meter<'_> {
    /// The goal that the nodes use `seq-kv`, and no other store. `None` if messages were not recorded, or if an extra
    /// run meets it, because the official run already reports it.
    pub(super) fn store_goal(&self) -> Option<Goal> {
        let seq_kv_requests = self.requests_to(Service::SeqKv);
        let mut measured = vec![format!("{} to seq-kv", counted(seq_kv_requests, "request"))];
        // `lin-tso` stores nothing.
        for other in [Service::LinKv, Service::LwwKv] {
            let count = self.requests_to(other);
            if count > 0 {
                measured.push(format!("{count} to {other}"));
            }
        }

        let validity = Validity::of(seq_kv_requests > 0 && measured.len() == 1);
        let goal = Goal::new(
            GoalName::SeqKvRequests,
            "seq-kv is the only store",
            measured.join(", "),
            Some(validity),
        );
        let goal = Goal {
            value: Some(seq_kv_requests as f64),
            ..goal
        };

        let is_reported = self.options.extra_run.is_none() || validity == Validity::Invalid;
        (is_reported && !self.run.trace.is_empty()).then_some(goal)
    }

    /// The number of wrong final reads, in words.
    pub(super) fn describe_wrong_finals(&self) -> String {
        match self.checked.workload() {
            finding if finding.final_reads == 0 => "no final read was answered".into(),
            finding => format!(
                "{} of {} wrong",
                finding.wrong_finals.len(),
                finding.final_reads
            ),
        }
    }

    /// The search's goal that nodes answer while nothing has failed, here before the first restart. `None` unless the
    /// run replaces the search.
    pub(super) fn answer_goal(&self) -> Option<Goal> {
        if !self.options.replaces_search {
            return None;
        }

        let first_fault = self
            .run
            .faults
            .first()
            .map_or(self.run.ended, |(at, _)| *at);
        let mut before = self
            .run
            .history
            .iter()
            .filter(|op| op.invoked < first_fault);
        let unanswered = before.find(|op| !op.answer.is_understood());
        let measured = unanswered.map_or_else(
            || "all answered before any restart".into(),
            |op| format!("n{} never answers `{}`", op.node, op.action),
        );
        Some(Goal::new(
            GoalName::Finding(FindingName::Availability),
            "nodes answer every request",
            measured,
            Some(Validity::of(unanswered.is_none())),
        ))
    }

    /// The goal of the run with restarts: no restart loses an add. If the rounds ended before the first restart, it is
    /// the ordinary goal of a counter.
    pub(super) fn restart_goal(&self) -> Goal {
        let restarts = self
            .run
            .faults
            .iter()
            .filter(|(_, fault)| matches!(fault, Fault::Restart(_)))
            .count();
        if restarts == 0 {
            return self.goal_from_final_reads(
                GoalName::Finding(FindingName::Workload),
                "reads show the sum of the adds",
                "before any restart",
            );
        }

        let when = format!("after {}", counted(restarts, "restart"));
        self.stateless_goal(&when)
    }

    /// The goal that the final reads are right despite restarts, which `when` describes.
    pub(super) fn stateless_goal(&self, when: &str) -> Goal {
        self.goal_from_final_reads(
            GoalName::Stateless,
            "nodes are stateless: a restart loses no add",
            when,
        )
    }

    /// The goals of the run with stale reads. Its rounds end at the first failure, so the final reads decide the last
    /// goal, and any earlier goal was met.
    pub(super) fn stale_read_goals(&self) -> Vec<Goal> {
        const OVERLAP: &str = "overlapping adds each count once";
        // The slow network ends after the load.
        let load_ends = self.run.faults.last().map_or(self.run.began, |(at, _)| *at);
        let later: Vec<_> = self
            .run
            .history
            .iter()
            .filter(|op| op.invoked >= load_ends)
            .collect();
        // Each round ends its adds with a read.
        let rounds = later
            .array_windows()
            .filter(|[one, next]| one.delta().is_some() && next.delta().is_none());

        let when = format!("with {} clients", self.options.concurrency);
        match rounds.count() {
            0 => vec![self.goal_from_final_reads(GoalName::OverlappingRequests, OVERLAP, &when)],
            // An old state has a lower sum, so a higher one is no stale read.
            _ if self.reads_too_much() => vec![self.goal_from_final_reads(
                GoalName::Finding(FindingName::Workload),
                "every add counts exactly once",
                &when,
            )],
            rounds => vec![
                Goal::new(
                    GoalName::OverlappingRequests,
                    OVERLAP,
                    format!("right {when}"),
                    Some(Validity::Valid),
                ),
                self.goal_from_final_reads(
                    GoalName::FreshReads,
                    &format!(
                        "no read is stale after {} quiet seconds",
                        self.options.quiet_time
                    ),
                    &format!("after {}", counted(rounds, "round")),
                ),
            ],
        }
    }

    /// True if a final read is higher than any acceptable sum.
    fn reads_too_much(&self) -> bool {
        let acceptable = self.checked.workload().acceptable.as_ref();
        let highest = acceptable.and_then(|it| it.intervals().last().map(|(_, high)| *high));
        let mut finals = self.run.history.iter().filter(|op| op.is_final);
        highest.is_some() && finals.any(|op| op.counter() > highest)
    }

    /// A goal that the final reads decide. `when` describes what came before them.
    fn goal_from_final_reads(&self, name: GoalName, demand: &str, when: &str) -> Goal {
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
