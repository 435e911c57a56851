//! Runs and reports the search of all short executions, with which challenge 4 begins.

use std::path::Path;

use quipu_harness::model_check::{Limits, Spec};
use quipu_lessons::grade::{Found, Searched};
use serde_json::{Value as Json, json};

use super::attempt::{Attempt, Output};
use super::story::replay_command;
use crate::commands::report::create_run_dir;
use crate::commands::search::program::search_with_progress;
use crate::commands::test::CompletedTest;
use crate::exit::Exit;
use crate::terminal::{Paint, eprint_line, print_line};

/// The subdirectory of a counterexample.
pub(super) const DIRECTORY: &str = "search";

/// Searches the executions of the attempt's node. Returns `None` if the challenge has no search, or if it was
/// interrupted.
pub(super) fn run(attempt: &Attempt<'_>, output: Output) -> Result<Option<Searched>, Exit> {
    let official = &attempt.runs[0];
    let Some(spec) = Spec::of_challenge(official) else {
        return Ok(None);
    };
    let Some(launcher) = attempt.subject.launcher(official)? else {
        return Ok(None);
    };

    match output {
        Output::Summary => print_heading(attempt),
        Output::Files => eprint_line(heading(attempt)),
        Output::Failures | Output::Nothing => {}
    }
    let searched = search_with_progress(&*launcher, &attempt.label(), &spec, Limits::QUICK)?;
    if let Some(searched) = searched
        .as_ref()
        .filter(|it| it.found.is_none() && output == Output::Summary)
    {
        coverage_lines(searched).into_iter().for_each(print_line);
        print_line("");
    }
    Ok(searched)
}

/// Says what a search without a failure has covered, in lines of a summary.
pub(super) fn coverage_lines(searched: &Searched) -> Vec<String> {
    let clauses = searched.coverage.clauses();
    let labels = std::iter::once("searched").chain(std::iter::repeat(""));
    labels
        .zip(clauses)
        .map(|(label, clause)| format!("{label:<12} {clause}"))
        .collect()
}

/// Prints the story of a counterexample, unless the output is for programs.
pub(super) fn print(attempt: &Attempt<'_>, found: &Found, output: Output) {
    if output == Output::Failures {
        print_heading(attempt);
    }
    if output.after_failure() == Output::Summary {
        found.failure.lines().into_iter().for_each(print_line);
        print_line("");
    }
}

/// Writes the files of a counterexample. Returns them with its part of the attempt's JSON report.
pub(super) fn save(
    attempt: &Attempt<'_>,
    found: &Found,
    directory: &Path,
) -> Result<(CompletedTest, Json), Exit> {
    let Found {
        counterexample,
        failure,
        ..
    } = found;
    let options = &counterexample.options;
    let mut labels = attempt.subject.labels(options, attempt.command.clone())?;
    labels.has_logs = false;

    let tested = CompletedTest {
        labels,
        run: counterexample.run.clone(),
        checked: counterexample.checked.clone(),
        saved: None,
        dir: create_run_dir(Some(directory), options, "")?,
    };
    tested.report(options).write()?;
    // This page leaves out the messages that explain nothing.
    tested
        .dir
        .write("index.html", &failure.page)
        .map_err(Exit::crash)?;

    let mut report = crate::commands::search::program::describe(found);
    report["directory"] = json!(directory.display().to_string());
    report["command"] = json!(replay_command(&tested));
    Ok((tested, report))
}

fn heading(attempt: &Attempt<'_>) -> String {
    let challenge = attempt.challenge;
    format!(
        "Challenge {challenge}: {}, in every short execution",
        challenge.title()
    )
}

fn print_heading(attempt: &Attempt<'_>) {
    print_line(format!("{}\n", Paint::of_stdout().bold(&heading(attempt))));
}
