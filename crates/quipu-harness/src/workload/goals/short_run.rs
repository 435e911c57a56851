//! The goals of a short run with a placed fault. Their measurements name the fault.

use super::Meter;
use crate::check::{Goal, GoalName, ReadCheckName, Validity};
use crate::history::{Operation, Workload};
use crate::workload::short_run::ADD_AFTER_RESTART;

impl Meter<'_> {
    /// The goals that the result is right, and that the nodes serve requests again after the fault.
    pub(super) fn short_run_goals(&self) -> Vec<Goal> {
        let when = match self.run.describe_placed_fault(self.options) {
            Some(fault) => format!("when {fault}"),
            None => "in a short run".into(),
        };

        let result = match self.options.placed_fault() {
            Some(fault) if fault.kind.is_kill() => self.stateless_goal(&when),
            _ => self.single_fault_goal(&when),
        };
        let mut goals = vec![result, self.recovery_goal(&when)];
        if self.options.workload == Workload::TxnRwRegister {
            goals.push(self.write_cycles());
        }
        goals
    }

    fn single_fault_goal(&self, when: &str) -> Goal {
        let mut checks = self.checked.reads.iter();
        let is_wrong = self.checked.workload().validity == Validity::Invalid
            || checks.any(|check| check.name == ReadCheckName::Replication && check.violations > 0);

        let result = if is_wrong { "wrong" } else { "right" };
        let (name, demand) = match self.options.placed_fault() {
            Some(_) => (GoalName::SingleFault, "no single fault changes the result"),
            None => (
                GoalName::Timing,
                "the timing of requests does not change the result",
            ),
        };
        Goal::new(
            name,
            demand,
            format!("{result} {when}"),
            Some(Validity::of(!is_wrong)),
        )
    }

    /// The goal that the final reads succeed, and the last attempt to add after a restart. With total availability,
    /// every operation must succeed.
    fn recovery_goal(&self, when: &str) -> Goal {
        let history = &self.run.history;
        let last_add = history.iter().rfind(|op| op.action == ADD_AFTER_RESTART);
        let must_succeed = |op: &&Operation| op.is_final || self.options.availability.is_some();
        let mut required = history.iter().filter(must_succeed).chain(last_add);
        let unserved = required.find(|op| !op.is_ok());

        let measured = match unserved {
            Some(op) => format!("n{} fails to serve `{}` {when}", op.node, op.action.name()),
            None => "served".into(),
        };
        Goal::new(
            GoalName::Recovery,
            "nodes serve requests after a fault",
            measured,
            Some(Validity::of(unserved.is_none())),
        )
    }
}
