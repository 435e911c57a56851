//! Repeats a run with a trace, and with each node's value around each delivery.
//!
//! A story's values come from *probes*: reads before and after each delivery, which bypass the network. They need
//! nothing from a node's library, so they work in every language. If they change the node's behaviour, the story has no
//! values. A merge is a certain cause only if no set of changes that the messages can have carried explains the new
//! value. A request is one only if no merge came before it, because a merge can damage state that no read shows.

use quipu_harness::check::Checked;
use quipu_harness::history::{Action, Options, Outcome, Plan, Run, Script, Workload};
use quipu_harness::run::{confirm, world_seed};
use quipu_harness::workload::value_text;
use quipu_maelstrom::ReplyShape;
use quipu_sim::Probes;
use serde::{Deserialize, Serialize};

use super::SubjectError;
use super::steps::{Steps, uses_store};
use super::story::{Arrow, arrows};
use super::subject::Subject;

/// Everything that determines a run, except its node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Replay {
    pub(super) options: Options,
    /// The operations and faults, unless they are drawn from the options' seed.
    pub(super) script: Option<Script>,
    pub(super) world_seed: u64,
}

/// A run with its trace and its steps.
pub(super) struct Traced {
    pub(super) run: Run,
    pub(super) checked: Checked,
    pub(super) steps: Steps,
}

impl Replay {
    /// The test run of the options' seed.
    pub(super) fn of_seed(options: &Options) -> Self {
        Self {
            options: options.clone(),
            script: None,
            world_seed: world_seed(options.seed),
        }
    }

    /// Runs any node under these requests and faults, and returns all messages.
    pub fn messages(&self, subject: &Subject) -> Result<Vec<Arrow>, SubjectError> {
        let Traced { run, steps, .. } = self.trace(subject)?;
        Ok(arrows(&run, &steps))
    }

    pub(super) fn plan(&self) -> Plan {
        self.script.clone().map_or(Plan::Random, Plan::Script)
    }

    /// Tests a fault that the first cause of this run suspects, by reruns without it.
    pub(super) fn confirm(&self, subject: &Subject, run: &Run, checked: &mut Checked) {
        let attempt = |options: &Options, plan: &Plan, seed| {
            let rerun = subject.run(options, plan, seed, false);
            rerun.inspect_err(|_| subject.forget_error()).ok()
        };
        confirm(
            &self.options,
            &self.plan(),
            self.world_seed,
            run,
            checked,
            &attempt,
        );
    }

    /// Runs a node, and then again with probes. The steps have no values if the node uses a store, or if the probes
    /// change its behaviour.
    pub(super) fn trace(&self, subject: &Subject) -> Result<Traced, SubjectError> {
        let plan = self.plan();
        let (run, checked) = subject.run(&self.options, &plan, self.world_seed, true)?;

        let shape = read_shape(self.options.workload)
            .filter(|_| !uses_store(&run) && Steps::can_analyze(&run));
        let rerun = shape.and_then(|shape| {
            let probed =
                subject.run_probed(&self.options, &plan, self.world_seed, true, Some(shape));
            probed.inspect_err(|_| subject.forget_error()).ok()
        });

        let (run, checked, probes) = rerun
            .filter(|(again, rechecked, _)| {
                rechecked.kinds == checked.kinds && are_alike(&run, again)
            })
            .unwrap_or_else(|| (run, checked, Probes::new()));
        let steps = Steps::of(&run, probes);
        Ok(Traced {
            run,
            checked,
            steps,
        })
    }
}

/// True if two runs have as many messages, and the same results of reads. Their traces may still differ, because a
/// probe advances the random order of Go's maps.
fn are_alike(one: &Run, other: &Run) -> bool {
    let results = |run: &Run| -> Vec<_> {
        let reads = run.history.iter().filter(|op| op.action == Action::Read);
        reads
            .map(|read| match &read.outcome {
                Outcome::Ok(reply) => Some(value_text(reply)),
                _ => None,
            })
            .collect()
    };
    one.network.all.send_count == other.network.all.send_count && results(one) == results(other)
}

/// The shape of the reply to a read, in the workloads in which a node shows one value.
const fn read_shape(workload: Workload) -> Option<ReplyShape> {
    match workload {
        Workload::GCounter | Workload::PnCounter | Workload::BoundedCounter => {
            Some(ReplyShape::ReadCounter)
        }
        Workload::GSet | Workload::OrSet => Some(ReplyShape::ReadElements),
        Workload::Broadcast => Some(ReplyShape::ReadMessages),
        Workload::MvRegister => Some(ReplyShape::ReadSiblings),
        Workload::Cart => Some(ReplyShape::ReadLines),
        Workload::Text => Some(ReplyShape::ReadText),
        _ => None,
    }
}
