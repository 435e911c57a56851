//! The first part of every grading: the search of short executions. Tasks and challenges share it.

use std::time::Duration;

use quipu_harness::history::{LatencyDistribution, NemesisKind};
use quipu_harness::model_check::{
    self, Breakdown, Counterexample, Coverage, Faults, Limits, SearchError, Spec, Watch,
};
use quipu_harness::world::stepped::Launcher;

use super::failure::Failure;
use super::requirements::{self, Requirement, SLOW_RECOVERY};
use super::rules::Rules;
use super::subject::Subject;

/// The result of a search.
#[derive(Clone, Debug)]
pub struct Searched {
    /// The executions that were searched.
    pub coverage: Coverage,
    /// The shortest wrong execution.
    pub found: Option<Found>,
    /// A wrong execution in which the store's answer outlasts the node's timeout. The node still passes.
    pub slow_store: Option<Found>,
}

/// A wrong execution.
#[derive(Clone, Debug)]
pub struct Found {
    /// Its record.
    pub counterexample: Counterexample,
    /// Its story.
    pub failure: Failure,
    /// True if a grader reports it only once the test runs have passed. That holds for a breach of the protocol, which
    /// a test run describes with advice on the node's output. In a task it also holds for an exit, and for a fault that
    /// comes later in the task than its test runs.
    pub is_deferred: bool,
}

impl Found {
    /// Explains [`Searched::slow_store`] in a sentence.
    pub fn slow_store_sentence(&self) -> String {
        format!(
            "The counter relies on timely answers: if an answer of seq-kv outlasts its timeout, {}. \
             The official test has no such delay.",
            self.counterexample.symptom()
        )
    }
}

impl Searched {
    /// Takes the wrong execution, unless it is deferred.
    pub fn take_urgent(&mut self) -> Option<Found> {
        self.found.take_if(|found| !found.is_deferred)
    }
}

/// Searches short executions of a node, and tells the story of the shortest wrong one. `label` names the node.
pub fn search(
    launcher: &dyn Launcher,
    label: &str,
    spec: &Spec,
    limits: Limits,
    watch: Watch<'_>,
) -> Result<Searched, SearchError> {
    let searched = model_check::search(launcher, spec, limits, watch)?;
    let tell = |counterexample: Counterexample| Found {
        failure: Failure::of_counterexample(label, &counterexample),
        is_deferred: counterexample.breakdown == Breakdown::Protocol,
        counterexample,
    };
    Ok(Searched {
        coverage: searched.coverage,
        found: searched.counterexample.map(tell),
        slow_store: searched.slow_store.map(tell),
    })
}

/// Searches short executions of a node in a task. Returns `None` if the task's workload cannot be searched.
pub fn search_task(
    subject: &Subject,
    rules: &Rules,
    watch: Watch<'_>,
) -> Result<Option<Searched>, SearchError> {
    let Some(spec) = rules.spec() else {
        return Ok(None);
    };
    let mut searched = search(
        &*subject.launcher(),
        &subject.label,
        &spec,
        Limits::QUICK,
        watch,
    )?;

    let options = &rules.options;
    let tests_lose_messages =
        options.loss > 0.0 || options.nemesis.contains(&NemesisKind::Partition);
    if let Some(found) = &mut searched.found {
        let has_later_fault = found.counterexample.loses_message() && !tests_lose_messages;
        found.is_deferred = found.counterexample.is_crash() || has_later_fault;
    }
    Ok(Some(searched))
}

impl Rules {
    /// The demands of the task on a search: the faults that its network and its requirements imply. `None` if its
    /// workload cannot be searched.
    fn spec(&self) -> Option<Spec> {
        let all = requirements::of_task(self);
        let requires = |requirement| all.contains(&requirement);
        let has_random_delays = self.options.latency_dist != LatencyDistribution::Constant;
        let faults = Faults {
            loss: requires(Requirement::LossRecovery),
            duplicates: requires(Requirement::Duplicates),
            reordering: requires(Requirement::Reordering) || has_random_delays,
            ..Faults::default()
        };

        let mut spec = Spec::new(&self.options, faults)?;
        spec.current_reads = requires(Requirement::CurrentReads);
        // The test runs judge the speed. A slow node must not look wrong here.
        spec.convergence_timeout = Duration::from_secs_f64(SLOW_RECOVERY);
        spec.quiet_time = spec.convergence_timeout;
        Some(spec)
    }
}
