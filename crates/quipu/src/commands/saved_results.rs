//! The saved results of a run in real time, which cannot be repeated exactly.

use std::fs;
use std::path::Path;

use quipu_harness::check::Validity;
use quipu_harness::run::saved;
use serde_json::Value as Json;

use super::report::CRASH;
use crate::exit::Exit;
use crate::terminal::{Paint, say};

const RESULTS: &str = "results.json";

/// True if the folder holds the results of a run, but no saved run that can be repeated.
pub(super) fn is_of_program(folder: &Path) -> bool {
    folder.join(RESULTS).is_file() && !folder.join(saved::FILE_NAME).exists()
}

/// Prints the results. Returns the exit code of the verdict.
pub(super) fn retell(folder: &Path, as_json: bool) -> Result<u8, Exit> {
    let path = folder.join(RESULTS);
    let unreadable =
        |problem: String| Exit::usage(format!("cannot read {}: {problem}", path.display()));
    let text = fs::read_to_string(&path).map_err(|error| unreadable(error.to_string()))?;
    let results: Json =
        serde_json::from_str(&text).map_err(|error| unreadable(error.to_string()))?;
    if as_json {
        say(text.trim_end());
    } else {
        tell(&results, folder);
    }
    Ok(match &results["valid?"] {
        _ if results["crashed?"] == true => CRASH,
        Json::Bool(valid) => Validity::of(*valid).exit_code(),
        _ => Validity::Unknown.exit_code(),
    })
}

fn tell(results: &Json, folder: &Path) {
    let word = |value: &Json| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    let (node, options) = (word(&results["node"]), &results["options"]);
    let title = format!(
        "Test of `{node}` with the {} workload, seed {}",
        word(&options["workload"]),
        options["seed"]
    );
    say(Paint::of_stdout().bold(&title));
    say("A run in real time cannot be repeated exactly. These results were saved:");
    let causes = results["causes"].as_array().map_or(&[][..], Vec::as_slice);
    for cause in causes {
        say("");
        cause["story"]
            .as_array()
            .into_iter()
            .flatten()
            .for_each(|line| say(word(line)));
        let label = if cause["sure"] == true {
            "Cause"
        } else {
            "Possible cause"
        };
        say(format!("{label}: {}.", word(&cause["sentence"])));
    }
    say("");
    match causes.first() {
        Some(cause) => say(format!(
            "lesson       quipu learn {}",
            word(&cause["lesson"])
        )),
        None if results["valid?"] == true => say("cause        none: the run is valid"),
        None => say("cause        none was found; the page shows the messages and the checks"),
    }
    if let Some(counts) = results["fault-counts"].as_object() {
        let parts: Vec<_> = counts
            .iter()
            .map(|(kind, count)| format!("{kind}: {count}"))
            .collect();
        say(format!(
            "faults       {}",
            if parts.is_empty() {
                "none".into()
            } else {
                parts.join("; ")
            }
        ));
    }
    say(format!("page         {}/index.html", folder.display()));
    if let Some(command) = results["command"].as_str() {
        say(format!("again        {command}"));
    }
}
