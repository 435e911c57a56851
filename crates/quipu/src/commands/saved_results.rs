//! Prints the saved results of a run in real time, which `quipu replay` cannot repeat exactly.

use std::fmt::Display;
use std::fs;
use std::path::Path;

use quipu_harness::check::Validity;
use quipu_harness::run::saved;
use serde_json::Value as Json;

use super::report::CRASH;
use crate::exit::Exit;
use crate::terminal::{Paint, print_line};

const RESULTS: &str = "results.json";

/// True if the directory holds the results of a run, but no `run.json` from which to repeat it.
pub(super) fn is_real_time_run(dir: &Path) -> bool {
    dir.join(RESULTS).is_file() && !dir.join(saved::FILE_NAME).exists()
}

/// Prints the results. Returns the exit code of the verdict, or `CRASH` if a node exited by itself during the run.
pub(super) fn show(dir: &Path, as_json: bool) -> Result<u8, Exit> {
    let path = dir.join(RESULTS);
    let unreadable =
        |error: &dyn Display| Exit::usage(format!("cannot read {}: {error}", path.display()));
    let text = fs::read_to_string(&path).map_err(|error| unreadable(&error))?;
    let results: Json = serde_json::from_str(&text).map_err(|error| unreadable(&error))?;

    if as_json {
        print_line(text.trim_end());
    } else {
        print_summary(&results, dir);
    }
    Ok(match &results["valid?"] {
        _ if results["crashed?"] == true => CRASH,
        Json::Bool(valid) => Validity::of(*valid).exit_code(),
        _ => Validity::Unknown.exit_code(),
    })
}

fn print_summary(results: &Json, dir: &Path) {
    let text_of = |value: &Json| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };

    let node = text_of(&results["node"]);
    let options = &results["options"];
    let title = format!(
        "Test of `{node}` with the {} workload, seed {}",
        text_of(&options["workload"]),
        options["seed"]
    );
    print_line(Paint::of_stdout().bold(&title));
    print_line("A run in real time cannot be repeated exactly. These results were saved:");

    let causes = results["causes"].as_array().map_or(&[][..], Vec::as_slice);
    for cause in causes {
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
    print_line("");

    match causes.first() {
        Some(cause) if cause["lesson"] == "" => {}
        Some(cause) => print_line(format!(
            "lesson       quipu learn {}",
            text_of(&cause["lesson"])
        )),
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
