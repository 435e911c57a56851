//! Shrinks a failed official run in virtual time.

use std::path::Path;

use quipu_harness::check::Validity;
use quipu_harness::history::{Options, Plan};
use quipu_harness::report::abridged_story;
use quipu_harness::run::shrink::{Budget, ScriptedRun, shrink_program};
use quipu_harness::run::simulate;
use quipu_harness::text::counted;

use super::session::replay_command;
use crate::commands::report::{RunReport, create_run_dir};
use crate::commands::test::{CompletedTest, NodeUnderTest, Repeat};
use crate::exit::Exit;
use crate::interrupt;
use crate::terminal::{Paint, print_field, print_line, print_text};
use crate::test_flags::shell_command;

/// The number of operations up to which a run is worth reading.
const MAX_OPERATIONS: usize = 20;

/// Finds a short run that fails like `tested`, and saves it in `directory`. An error is only a warning, because the
/// verdict stands.
pub(super) fn shortest(
    subject: NodeUnderTest<'_>,
    tested: RunReport<'_>,
    directory: &Path,
) -> Option<(Options, CompletedTest)> {
    let saved = save(subject, shrink(subject, tested)?, directory);
    let saved = saved.map_err(|error| error.warn("cannot show a shorter run"));
    saved
        .ok()
        .filter(|(_, it)| it.checked.verdict == Validity::Invalid)
}

/// Prints all steps of the [`shortest`] run, if there is one.
pub(super) fn print_shortest(subject: NodeUnderTest<'_>, tested: RunReport<'_>, directory: &Path) {
    if let Some((options, shortest)) = shortest(subject, tested, directory) {
        let operations = counted(shortest.run.history.len(), "operation");
        let heading = format!("The same kind of failure in {operations}");
        print_line(format!("\n{}", Paint::of_stdout().bold(&heading)));
        print_story(shortest.report(&options));
    }
}

/// Prints the steps of a short run, and the command that shows it again.
pub(super) fn print_story(report: RunReport<'_>) {
    abridged_story(report.run, report.checked)
        .into_iter()
        .for_each(print_text);
    print_field("replay", replay_command(report.dir.path()));
}

/// Returns `None` unless the run is an official one that can be repeated, has a wrong history, and becomes short.
fn shrink(subject: NodeUnderTest<'_>, tested: RunReport<'_>) -> Option<ScriptedRun> {
    let saved = tested.saved?;
    let finding = tested.checked.workload();
    if saved.options.extra_run.is_some() || finding.validity != Validity::Invalid {
        return None;
    }
    let failing = ScriptedRun {
        options: Options {
            challenge: None,
            ..saved.options.clone()
        },
        script: tested.run.script(),
        world_seed: saved.world_seed,
        kind: finding.kinds.first()?,
    };

    let attempt = |options: &Options, plan: &Plan, seed| {
        let (run, checked) = if subject.program.bin.is_some() {
            subject
                .program
                .run_unsaved(options, plan, seed, Repeat::Once)
                .ok()?
        } else {
            let make = subject.node.constructor(options.workload);
            simulate(options, plan, seed, &make, false).ok()?
        };
        (!run.interrupted).then_some((run, checked))
    };
    let (shortest, _) = shrink_program(failing, &attempt, Budget::QUICK, &mut |_, _| {
        interrupt::break_if_requested()
    });
    (shortest.script.operations.len() <= MAX_OPERATIONS).then_some(shortest)
}

fn save(
    subject: NodeUnderTest<'_>,
    shortest: ScriptedRun,
    directory: &Path,
) -> Result<(Options, CompletedTest), Exit> {
    let ScriptedRun {
        options,
        script,
        world_seed,
        ..
    } = shortest;
    let saved = subject.to_saved_run(options.clone(), world_seed, Some(script))?;
    let dir = create_run_dir(Some(directory), &options, "")?;
    let path = directory.display().to_string();
    let command = shell_command(&["quipu".into(), "replay".into(), path]);

    let tested = subject.run_saved(
        saved,
        command,
        dir,
        Repeat::Once,
        interrupt::break_if_requested,
    )?;
    tested.report(&options).write()?;
    Ok((options, tested))
}
