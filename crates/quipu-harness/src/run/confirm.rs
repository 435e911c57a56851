//! Tests a cause that suspects a fault, by repeating the run's operations without that fault.

use quipu_sim::{Fault, PlacedKind};

use super::shrink::Attempt;
use crate::check::{Checked, Support, Suspect, Validity};
use crate::history::{ExtraRun, Options, Plan, Run, Script, TimedFault};

/// The number of world seeds under which the rerun must pass. Without a fault, the timing changes too, so an unrelated
/// race can disappear by chance.
const RERUNS: u64 = 3;

/// Tests the first cause of a failed run, if it suspects a fault. `options`, `plan` and `world_seed` have produced `run`.
///
/// The cause becomes certain if the same operations fail with the fault, and pass without it. If they fail without it
/// too, the cause says so, and loses its lesson.
pub fn confirm(
    options: &Options,
    plan: &Plan,
    world_seed: u64,
    run: &Run,
    checked: &mut Checked,
    attempt: Attempt<'_>,
) {
    let Some(cause) = checked.causes.first_mut().filter(|_| !run.interrupted) else {
        return;
    };
    let Support::Suspected(suspect) = cause.support else {
        return;
    };

    let Some(repeated) = Comparison::of(suspect, options, plan, run) else {
        return;
    };

    let verdict = |options: &Options, plan: &Plan, offset| {
        let rerun = attempt(options, plan, world_seed.wrapping_add(offset));
        rerun.map_or(Validity::Unknown, |(_, checked)| checked.verdict)
    };
    let fails_with_fault = || {
        repeated
            .control
            .as_ref()
            .is_none_or(|plan| verdict(options, plan, 0) == checked.verdict)
    };
    let condition = match suspect {
        Suspect::Kills => "no node is killed",
        Suspect::PeerLoss => "the network loses nothing between nodes",
        Suspect::StoreLoss => "the network loses nothing between the nodes and the store",
    };

    let mut verdicts = (0..RERUNS).map(|offset| verdict(&repeated.options, &repeated.plan, offset));
    match verdicts.find(|verdict| *verdict != Validity::Valid) {
        None if fails_with_fault() => {
            cause.support = Support::Rerun;
            cause.sentence = format!("{}. The same run passes if {condition}", cause.sentence);
        }
        Some(Validity::Invalid) => {
            cause.support = Support::Seen;
            cause.lesson = "";
            cause.sentence = format!("{}. But the run also fails if {condition}", cause.sentence);
        }
        _ => {}
    }
}

/// A run without a suspected fault.
struct Comparison {
    options: Options,
    plan: Plan,
    /// The same script with the fault, unless that is the failed run itself.
    control: Option<Plan>,
}

impl Comparison {
    /// Returns `None` if the run has no such fault to remove.
    fn of(suspect: Suspect, options: &Options, plan: &Plan, run: &Run) -> Option<Self> {
        if let Some(ExtraRun::Short(mut short)) = options.extra_run {
            let is_suspect = match short.fault.take()?.kind {
                PlacedKind::Kill | PlacedKind::KillAll => suspect == Suspect::Kills,
                PlacedKind::Drop => suspect != Suspect::Kills,
                PlacedKind::Duplicate | PlacedKind::Delay => false,
            };
            return is_suspect.then(|| Self {
                options: Options {
                    extra_run: Some(ExtraRun::Short(short)),
                    ..options.clone()
                },
                plan: plan.clone(),
                control: None,
            });
        }

        let script = script_of(options, plan, run);
        let (calm_options, calm_script) = without(suspect, options, &script);
        if (&calm_options, &calm_script) == (options, &script) {
            return None;
        }
        let is_scripted = matches!(plan, Plan::Script(_));
        Some(Self {
            options: calm_options,
            plan: Plan::Script(calm_script),
            control: (!is_scripted).then_some(Plan::Script(script)),
        })
    }
}

/// The script that repeats a run, with the faults that a challenge's extra run injects after the load.
fn script_of(options: &Options, plan: &Plan, run: &Run) -> Script {
    if let Plan::Script(script) = plan {
        return script.clone();
    }

    let mut script = run.script();
    if options.extra_run.is_some() {
        let faults = run.faults.iter().map(|(at, fault)| TimedFault {
            at: at.since(run.began),
            fault: fault.clone(),
        });
        script.faults = faults.collect();
    }
    script
}

/// Removes one kind of fault. The events that end it stay, so that the run lasts as long as before.
fn without(suspect: Suspect, options: &Options, script: &Script) -> (Options, Script) {
    let mut options = options.clone();
    if suspect != Suspect::Kills {
        options.loss = 0.0;
    }

    let mut script = script.clone();
    script.faults.retain(|timed| match timed.fault {
        Fault::Kill(_) => suspect != Suspect::Kills,
        Fault::Partition(_) => suspect != Suspect::PeerLoss,
        Fault::StorePartition(_) => suspect != Suspect::StoreLoss,
        _ => true,
    });
    (options, script)
}
