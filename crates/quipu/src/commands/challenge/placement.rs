//! Runs and reports a challenge's short runs with one placed fault each.

use std::fs;
use std::path::Path;

use quipu_harness::history::Options;
use quipu_harness::run::placement::{FaultSearch, Promise, Searched};
use quipu_harness::text::counted;
use serde_json::{Value as Json, json};

use super::attempt::{Attempt, Output};
use super::story;
use crate::commands::report::Style;
use crate::commands::test::CompletedTest;
use crate::exit::Exit;
use crate::terminal::{Paint, eprint_line, print_line};

/// The result of a search.
pub(super) struct Found {
    /// Its part of the attempt's JSON report.
    pub report: Json,
    /// The faults that were tried without a failure, as a clause.
    pub coverage: Option<String>,
    /// The run that failed or was interrupted.
    pub failure: Option<(Options, CompletedTest)>,
}

/// Searches in `directory`, which remains only if a run fails.
pub(super) fn run(
    attempt: &Attempt<'_>,
    search: &FaultSearch,
    directory: &Path,
    output: Output,
) -> Result<Found, Exit> {
    announce(attempt, search, output);
    let mut last = None;
    let searched = search.run(&mut |options| attempt.run_short(options, directory, &mut last))?;
    let mut report =
        json!({ "tried": searched.tried, "skipped": searched.skipped, "failure": null });

    let Some((options, tested)) = last.filter(|_| searched.failure.is_some()) else {
        // Leftover logs do not affect the verdict.
        let _ = fs::remove_dir_all(directory);
        if output == Output::Summary {
            print_line(format!("searched     {}", describe_success(&searched)));
        }
        return Ok(Found {
            report,
            coverage: Some(describe_success(&searched)),
            failure: None,
        });
    };

    let fault = tested.run.describe_placed_fault(&options);
    if output == Output::Failures {
        announce(attempt, search, Output::Summary);
    }
    let output = output.after_failure();
    if !tested.run.interrupted {
        report["failure"] = json!({ "fault": fault, "command": story::replay_command(&tested) });
        if output == Output::Summary {
            print_line(format!(
                "fails when   {}",
                fault
                    .as_deref()
                    .unwrap_or("requests have this timing, without any fault")
            ));
            story::print(&tested);
            print_line("");
        }
    }

    match output {
        Output::Summary => drop(tested.report(&options).write_and_print(Style::Goals)?),
        Output::Files | Output::Failures => drop(tested.report(&options).write()?),
        Output::Nothing => {}
    }
    Ok(Found {
        report,
        coverage: None,
        failure: Some((options, tested)),
    })
}

fn announce(attempt: &Attempt<'_>, search: &FaultSearch, output: Output) {
    let challenge = attempt.challenge;
    let heading = format!(
        "Challenge {challenge}: {}, in short runs with one fault each",
        challenge.title()
    );
    let describe = |promise: &Promise| match promise {
        Promise::Kills => "A node is killed after each of its messages in turn.",
        Promise::Drops => "Each message between nodes is lost in turn.",
        Promise::Delays => "Each message between nodes is delayed in turn.",
    };

    match output {
        Output::Summary => {
            let faults: Vec<_> = search.promises.iter().map(describe).collect();
            print_line(format!("\n{}", Paint::of_stdout().bold(&heading)));
            print_line(format!("{}\n", faults.join(" ")));
        }
        Output::Files => eprint_line(heading),
        Output::Failures | Output::Nothing => {}
    }
}

fn describe_success(searched: &Searched) -> String {
    let faults = counted(searched.tried + searched.skipped, "fault");
    match (searched.tried, searched.skipped) {
        (0, 0) => "nothing, because the nodes sent each other no message".into(),
        (_, 0) => format!("{faults}, and no run failed"),
        (tried, _) => {
            format!("{tried} of {faults}, and no run failed; another seed selects others")
        }
    }
}
