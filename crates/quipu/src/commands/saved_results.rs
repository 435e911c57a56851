//! Prints the saved results of a run that `quipu replay` cannot repeat: one in real time, or a counterexample.

use std::fmt::Display;
use std::fs;
use std::path::Path;

use quipu_harness::cause::story;
use quipu_harness::check::Validity;
use quipu_harness::recorded::{OptionOverrides, Recorded};
use quipu_harness::report::messages::read_messages;
use quipu_harness::report::store::{RunDirectory, STORY_FILE};
use quipu_harness::run::saved;
use quipu_harness::text::{escaped, printable};
use serde_json::Value as Json;

use super::report::{Style, interrupted_message};
use crate::exit::{Exit, Status};
use crate::terminal::{Paint, print_line, print_text};
use crate::test_flags::program_name;

const RESULTS: &str = "results.json";

/// Maximum length of a line that may contain answers of nodes.
const LINE_CHARS: usize = 1000;

/// True if the directory holds the results of a run, but no `run.json` from which to repeat it.
pub(super) fn has_only_results(dir: &Path) -> bool {
    dir.join(RESULTS).is_file() && !dir.join(saved::FILE_NAME).exists()
}

/// True if the directory holds a counterexample of the search.
pub(super) fn is_counterexample(dir: &Path) -> bool {
    dir.join(STORY_FILE).is_file()
}

/// Prints the results, and copies the run to `out`. Returns the verdict, or [`Status::Crashed`] if a node exited by
/// itself during the run.
pub(super) fn show(dir: &Path, out: Option<&Path>, style: Style) -> Result<Status, Exit> {
    let path = dir.join(RESULTS);
    let text = fs::read_to_string(&path).map_err(|error| unreadable(&path, &error))?;
    let results: Json = serde_json::from_str(&text).map_err(|error| unreadable(&path, &error))?;
    if let Some(out) = out {
        RunDirectory::copy(dir, out).map_err(Exit::usage)?;
    }

    if matches!(style, Style::Story) {
        match steps(dir) {
            Ok(steps) => print_line(steps.join("\n") + "\n"),
            Err(error) => error.warn("--story has no effect"),
        }
    }
    if matches!(style, Style::Json) {
        print_line(text.trim_end());
    } else {
        print_title(&results);
        if is_counterexample(dir) {
            print_story(dir)?;
        } else {
            print_causes(&results);
        }
        print_summary(&results, out.unwrap_or(dir));
        print_verdict(&results);
    }

    Ok(if results["crashed?"] == true {
        Status::Crashed
    } else {
        validity(&results).into()
    })
}

fn unreadable(path: &Path, error: &dyn Display) -> Exit {
    Exit::usage(format!("cannot read {}: {error}", path.display()))
}

fn load_history(dir: &Path) -> Result<Recorded, Exit> {
    Recorded::load(dir, &OptionOverrides::default()).map_err(Exit::usage)
}

/// The numbered steps of the run: its faults and messages, or its operations if no messages were saved.
fn steps(dir: &Path) -> Result<Vec<String>, Exit> {
    let mut run = load_history(dir)?.run;
    let path = dir.join("messages.jsonl");
    if path.exists() {
        let text = fs::read_to_string(&path).map_err(|error| unreadable(&path, &error))?;
        run.trace = read_messages(&text).map_err(|error| unreadable(&path, &error))?;
    }

    let lines = story::lines(&story::of_saved_run(&run));
    Ok(lines
        .iter()
        .map(|line| printable(line, LINE_CHARS))
        .collect())
}

/// The saved verdict of a run or of one check.
fn validity(result: &Json) -> Validity {
    result["valid?"]
        .as_bool()
        .map_or(Validity::Unknown, Validity::of)
}

/// The reasons for a verdict other than valid.
fn reasons(results: &Json, dir: &Path) -> Vec<String> {
    // The story of a counterexample ends with its result.
    if validity(results) == Validity::Valid || is_counterexample(dir) {
        return Vec::new();
    }
    let list = |name: &str| results[name].as_array().into_iter().flatten();
    let mut reasons: Vec<_> = list("failure-kinds").map(text_of).collect();

    if results["reasons"].is_array() {
        reasons.extend(list("reasons").map(text_of));
    } else if let Ok(recorded) = load_history(dir) {
        // The saved results lack the sentences of the checks.
        let checked = recorded.check();
        if checked.verdict == validity(results) {
            reasons.extend(checked.reasons(recorded.options.strict));
        }
    }
    reasons
}

fn print_verdict(results: &Json) {
    print_line("");
    if results["crashed?"] == true {
        print_line("Crashed: a node exited before the end, so the run has no verdict.");
    } else if results["interrupted?"] == true {
        print_line(interrupted_message(validity(results)));
    } else {
        print_line(Paint::of_stdout().verdict(validity(results)));
    }
}

fn text_of(value: &Json) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

fn print_title(results: &Json) {
    let node = text_of(&results["node"]);
    let options = &results["options"];
    let title = format!(
        "Test of `{node}` with the {} workload, seed {}",
        text_of(&options["workload"]),
        options["seed"]
    );
    print_line(Paint::of_stdout().bold(&title));
}

fn print_story(dir: &Path) -> Result<(), Exit> {
    let path = dir.join(STORY_FILE);
    let story = fs::read_to_string(&path).map_err(|error| unreadable(&path, &error))?;
    print_line("The search has found this execution in virtual time.\n");
    print_text(escaped(story.trim_end()));
    Ok(())
}

fn causes(results: &Json) -> &[Json] {
    results["causes"].as_array().map_or(&[], Vec::as_slice)
}

fn print_causes(results: &Json) {
    print_line("A run in real time cannot be repeated exactly. These results were saved:");
    for cause in causes(results) {
        print_line("");
        for line in cause["story"].as_array().into_iter().flatten() {
            print_line(text_of(line));
        }
        let label = if cause["sure"] == true {
            "Cause"
        } else {
            "Possible cause"
        };
        print_line(format!("{label}: {}.", text_of(&cause["sentence"])));
    }
}

fn print_summary(results: &Json, dir: &Path) {
    print_line("");
    for reason in reasons(results, dir) {
        print_line(format!("reason       {}", printable(&reason, LINE_CHARS)));
    }
    match causes(results).first() {
        Some(cause) if cause["lesson"] == "" => {}
        Some(cause) => print_line(format!(
            "lesson       {} learn {}",
            program_name(),
            text_of(&cause["lesson"])
        )),
        None if is_counterexample(dir) => {}
        None if results["valid?"] == true => print_line("cause        none: the run is valid"),
        None => {
            print_line("cause        none was found; the page shows the messages and the checks");
        }
    }

    if let Some(counts) = results["fault-counts"].as_object() {
        let parts: Vec<_> = counts
            .iter()
            .map(|(kind, count)| format!("{kind}: {count}"))
            .collect();
        print_line(format!(
            "faults       {}",
            if parts.is_empty() {
                "none".into()
            } else {
                parts.join("; ")
            }
        ));
    }

    print_line(format!("page         {}/index.html", dir.display()));
    if let Some(command) = results["command"].as_str() {
        print_line(format!("again        {command}"));
    }
}
