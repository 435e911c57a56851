//! The report of a challenge, as `--json` prints it.

use std::path::Path;

use quipu_harness::check::{Checked, FindingName, Goal, Validity};
use quipu_harness::history::{Challenge, Options, Run};
use quipu_harness::report::catalog::SEARCH;
use quipu_harness::report::results;
use quipu_harness::run::reliance::Reliance;
use quipu_lessons::grade::challenge::{Clock, Clocks, Grade, Outcome, Part, Tally};
use serde_json::{Value as Json, json};

use super::session::{SLOW_STORE, Session, replay_command};
use super::text::reliance_sentence;
use crate::commands::search::program::describe;
use crate::exit::Status;

pub(super) fn report(session: &Session<'_>, grade: &Grade<Session<'_>>) -> Json {
    let attempt = &grade.attempt;
    let search_directory = session.directory(attempt.seed).join(SEARCH);
    let time = match grade.clocks {
        Clocks::Only(Clock::Virtual) => "virtual",
        Clocks::Only(Clock::Real) => "real",
        Clocks::Both => "both",
    };

    let mut report = json!({
        "challenge": session.challenge.to_string(),
        "title": session.challenge.title(),
        "result": Status::from(grade.outcome()).name(),
        "maelstrom-valid?": attempt.maelstrom().map(Validity::to_json),
        "node": session.label(),
        "built-in?": !session.plan.is_program,
        "time": time,
        "seed": attempt.seed,
        "command": session.command(attempt.seed),
        "runs": runs(grade, &search_directory),
        "search": search(grade, &search_directory),
        "placed-faults": placed_faults(grade, &search_directory),
    });

    if session.challenge == Challenge::Counter {
        let classified = grade.reliance.as_ref().ok().and_then(Option::as_ref);
        report["seeded-runs"] = json!(attempt.seeded_runs);
        report["relies_on"] = json!(classified.and_then(|it| it.reliance).map(Reliance::name));
        report["relies_on_run"] = classified.map_or(Json::Null, |classified| {
            let directory = classified.shown_by.files.dir.path();
            remark(&reliance_sentence(classified), directory)
        });
        report["relies_on_timing"] = grade.slow_store().map_or(Json::Null, |found| {
            let directory = session.directory(attempt.seed).join(SLOW_STORE);
            remark(&found.slow_store_sentence(), &directory)
        });
    }
    if let Some(tally) = &grade.tally {
        report["seeds"] = seeds(tally);
    }
    report
}

/// A remark on what a counter relies on, with the run that shows it.
fn remark(sentence: &str, directory: &Path) -> Json {
    json!({
        "sentence": sentence,
        "directory": directory.display().to_string(),
        "command": replay_command(directory),
    })
}

/// The long runs, and then the short ones that have failed.
fn runs(grade: &Grade<Session<'_>>, search_directory: &Path) -> Json {
    let executed = grade.attempt.runs.iter().map(|it| {
        let index = match it.job.part {
            Part::Long(index) => Some(index),
            _ => None,
        };
        run(
            index,
            &it.job.options,
            &it.run,
            &it.checked,
            it.files.dir.path(),
        )
    });
    let found = grade.counterexample().map(|found| &found.counterexample);
    let found = found.map(|it| run(None, &it.options, &it.run, &it.checked, search_directory));
    executed.chain(found).collect()
}

fn run(
    index: Option<usize>,
    options: &Options,
    run: &Run,
    checked: &Checked,
    directory: &Path,
) -> Json {
    let mut result = json!({
        "index": index,
        "result": Status::from(Outcome::of(run, checked)).name(),
        "directory": directory.display().to_string(),
        "goals": checked.goals.iter().map(Goal::to_json).collect::<Json>(),
    });

    let all = results::to_json(options, "", run, checked);
    for name in [
        "valid?",
        "maelstrom-valid?",
        "options",
        "fault-counts",
        "failure-kinds",
    ] {
        result[name] = all[name].clone();
    }

    let mut findings = checked.findings.iter();
    if let Some(overload) = findings.find(|finding| finding.name == FindingName::Overload) {
        result[overload.name.as_str()] = overload.to_json();
    }
    result
}

fn search(grade: &Grade<Session<'_>>, directory: &Path) -> Option<Json> {
    let mut search = grade.searched.as_ref()?.coverage.to_json();
    search["counterexample"] = grade.counterexample().map_or(Json::Null, |found| {
        let mut report = describe(found);
        report["directory"] = json!(directory.display().to_string());
        report["command"] = json!(replay_command(directory));
        report
    });
    Some(search)
}

/// The faults of the short runs, or else those of the search that has replaced them.
fn placed_faults(grade: &Grade<Session<'_>>, search_directory: &Path) -> Option<Json> {
    let Some(placement) = &grade.attempt.placement else {
        let tried = grade.searched.as_ref()?.coverage.faults;
        let fault = grade
            .counterexample()
            .and_then(|it| it.counterexample.faults.last());
        let failure = fault
            .map(|fault| json!({ "fault": fault, "command": replay_command(search_directory) }));
        return Some(json!({ "tried": tried, "skipped": 0, "failure": failure }));
    };

    let mut runs = grade.attempt.runs.iter();
    let failed = runs.find(|it| it.job.part == Part::PlacedFault && !it.run.interrupted);
    let failure = failed.map(|failed| {
        json!({
            "fault": failed.run.describe_placed_fault(&failed.job.options),
            "command": replay_command(failed.files.dir.path()),
        })
    });
    Some(json!({ "tried": placement.tried, "skipped": placement.skipped, "failure": failure }))
}

fn seeds(tally: &Tally) -> Json {
    let failure = |&(seed, outcome): &(u64, Outcome)| json!({ "seed": seed, "result": Status::from(outcome).name() });
    json!({
        "count": tally.seeds,
        "passed": tally.passed,
        "maelstrom-passed": tally.maelstrom_passed,
        "unmet-goals": tally.unmet,
        "failures": tally.failures.iter().map(failure).collect::<Json>(),
    })
}
