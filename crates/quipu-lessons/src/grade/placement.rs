//! Places each fault that a task promises at each message of a short run, and tells the story of the first failure.

use quipu_harness::history::{LatencyDistribution, Options};
use quipu_harness::report::abridged_story;
use quipu_harness::run::placement::{FaultSearch, Promise, Trial};
use quipu_sim::PlacedKind;

use super::requirements::{self, Requirement, SLOW_RECOVERY};
use super::rules::Rules;
use super::stage::Stage;

/// The limit on the starts of nodes, which keeps the search cheaper than the task's test runs.
const MAX_STARTS: usize = 100;

/// The reason why a node fails under a single fault, if it does: a sentence, and the run on further lines.
pub(super) fn unmet(stage: &Stage<'_>, rules: &Rules) -> Option<String> {
    let search = FaultSearch {
        options: Options {
            quiet_time: SLOW_RECOVERY,
            ..rules.options.clone()
        },
        promises: promises(stage, rules),
        node_count: 2,
        max_starts: MAX_STARTS,
        is_repeatable: true,
    };

    let searched = search.run(&mut |options| {
        stage
            .run(options)
            .map_err(|error| (options.placed_fault(), error))
    });
    match searched {
        Ok(searched) => searched.failure.as_ref().map(describe),
        Err((fault, error)) => {
            let circumstance = match fault.map(|fault| fault.kind) {
                Some(PlacedKind::Drop) => "when one message is lost",
                Some(PlacedKind::Duplicate) => "when one message arrives twice",
                Some(PlacedKind::Delay) => "when one message is late",
                Some(PlacedKind::Kill | PlacedKind::KillAll) => "after a restart",
                None => "in a short run without faults",
            };
            Some(format!("The code fails {circumstance}: {error}"))
        }
    }
}

/// The faults that a task's requirements and its network imply.
fn promises(stage: &Stage<'_>, rules: &Rules) -> Vec<Promise> {
    let all = requirements::of_task(stage, rules);
    let requires = |requirement| all.contains(&requirement);
    let reorders = rules.options.latency_dist != LatencyDistribution::Constant
        || requires(Requirement::Reordering);

    let promises = [
        (Promise::Drops, requires(Requirement::LossRecovery)),
        (Promise::Duplicates, requires(Requirement::Duplicates)),
        (Promise::Delays, reorders),
        (Promise::StoreDelays, reorders && stage.has_stores()),
    ];
    promises
        .into_iter()
        .filter_map(|(promise, applies)| applies.then_some(promise))
        .collect()
}

fn describe(trial: &Trial) -> String {
    let Trial {
        options,
        run,
        checked,
    } = trial;
    let heading = match run.describe_placed_fault(options) {
        Some(fault) => {
            format!("The node fails when {fault}. The same run passes without this fault.")
        }
        None => "The node fails in a short run without faults.".into(),
    };

    let lines = abridged_story(run, checked);
    format!("{heading}\n{}", lines.join("\n"))
}
