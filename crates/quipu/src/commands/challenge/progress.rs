//! The last result of each challenge, kept in `store/challenges/NUMBER.json`, and the list that shows them.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use quipu_harness::check::Validity;
use quipu_harness::history::Challenge;
use quipu_harness::report::catalog;
use quipu_harness::text::printable;
use serde_json::{Value as Json, json};

use crate::exit::Status;
use crate::terminal::{Paint, eprint_line, print_line};
use crate::test_flags::program_name;

/// Saves the report of an attempt. A built-in node's report never replaces that of the user's program.
///
/// A failure is only a warning, because the attempt still has its verdict.
pub(super) fn save(challenge: Challenge, report: &Json) {
    if report["built-in?"] == true && load(challenge).is_some_and(|last| last["built-in?"] == false)
    {
        return;
    }

    let file = report_path(challenge);
    // Several attempts may end at once. Each replaces the whole file.
    let temporary = file.with_extension(format!("draft-{}", std::process::id()));
    let write = || -> io::Result<()> {
        fs::create_dir_all(reports_dir())?;
        fs::write(&temporary, format!("{report:#}\n"))?;
        fs::rename(&temporary, &file)
    };
    if let Err(error) = write() {
        eprint_line(format!(
            "warning: cannot write {}: {error}; the list will not show this result",
            file.display()
        ));
    }
}

/// The seed and the index of the first run that failed in the last attempt, if `node` made that attempt.
pub(super) fn failed_run(challenge: Challenge, node: &str) -> Option<(u64, usize)> {
    let last = load(challenge).filter(|last| last["node"] == node)?;
    let mut runs = last["runs"].as_array()?.iter();
    let failed = runs.find(|run| run["result"] == Status::Failed.name())?;
    Some((
        last["seed"].as_u64()?,
        failed["index"].as_u64()?.try_into().ok()?,
    ))
}

/// True if the last attempt has passed with the same command as the one in `report`.
pub(super) fn has_passed_before(challenge: Challenge, report: &Json) -> bool {
    load(challenge).is_some_and(|last| {
        last["command"] == report["command"] && last["result"] == Status::Passed.name()
    })
}

/// Prints all challenges with their last results.
pub(super) fn print_list(as_json: bool) {
    if as_json {
        let entry = |challenge: Challenge| {
            json!({
                "challenge": challenge.to_string(),
                "title": challenge.title(),
                "workload": challenge.runs(0)[0].workload.to_string(),
                "solution": challenge.solution().name(),
                "last": load(challenge),
            })
        };
        return print_line(format!(
            "{:#}",
            Challenge::all().map(entry).collect::<Json>()
        ));
    }

    let paint = Paint::of_stdout();
    print_line(paint.bold(&format!("{:<3} {:<30} {}", "", "challenge", "last result")));

    for challenge in Challenge::all() {
        let last =
            load(challenge).map_or_else(|| "not run".into(), |report| describe(&report, paint));

        print_line(format!(
            "{:<3} {:<30} {last}",
            challenge.to_string(),
            challenge.title()
        ));
    }
    print_line(format!(
        "\nStart a solution with `{} new NUMBER --lang go|rust|python|js`.",
        program_name()
    ));
    print_line(format!(
        "Test any program with `{} challenge NUMBER --bin PROGRAM`.",
        program_name()
    ));
    print_line("Without --bin, your project runs, or else Quipu's own solution.");
}

/// A result with its node and seed: `passed   my-counter, seed 7`.
fn describe(report: &Json, paint: Paint) -> String {
    let text = |name: &str| printable(report[name].as_str().unwrap_or("?"), 60);
    let result = text("result");
    let validity = if result == Status::Unknown.name() {
        Validity::Unknown
    } else {
        Validity::of(result == Status::Passed.name())
    };
    let origin = if report["built-in?"] == true {
        "built-in node "
    } else {
        ""
    };

    format!(
        "{} {origin}{}, seed {}",
        paint.coloured(validity, &format!("{result:<8}")),
        text("node"),
        report["seed"]
    )
}

/// Reads the report of the last attempt. Returns `None` if there is none, or after a warning if it is unreadable.
fn load(challenge: Challenge) -> Option<Json> {
    let file = report_path(challenge);
    let error = match fs::read(&file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return None,
        Err(error) => error.to_string(),
        Ok(bytes) => match serde_json::from_slice(&bytes) {
            Ok(report) => return Some(report),
            Err(error) => error.to_string(),
        },
    };
    eprint_line(format!(
        "warning: cannot read {}: {error}; run the challenge again to replace it",
        file.display()
    ));
    None
}

fn reports_dir() -> PathBuf {
    Path::new(catalog::NAME).join("challenges")
}

fn report_path(challenge: Challenge) -> PathBuf {
    reports_dir().join(format!("{challenge}.json"))
}
