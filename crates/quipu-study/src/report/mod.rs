//! The report: one HTML page, the same as Markdown, every series as CSV, every picture as SVG.
//!
//! The files do not depend on the time or the machine, so the same study gives the same files.

mod html;
mod laws;
mod markdown;
mod verdicts;

use crate::sweep::{Section, Study};

/// A file of the report: its path in the report's directory, and its content.
pub type File = (String, String);

const TITLE: &str = "CRDT, compare-and-swap, lock, leader or quorum?";

/// The heading between the conclusions and their evidence.
const MEASUREMENTS: &str = "The measurements";

/// The report of a study, as files.
pub fn files(study: &Study, quick: bool) -> Vec<File> {
    let report = Report::of(study, quick);
    let mut files = vec![
        ("index.html".to_owned(), html::page(&report)),
        ("README.md".to_owned(), markdown::page(&report, true)),
    ];
    for section in report.conclusions.iter().chain(&report.measurements) {
        for table in &section.tables {
            files.push((format!("csv/{}.csv", table.name), table.to_csv()));
        }
        for picture in &section.pictures {
            files.push((format!("svg/{}.svg", picture.name), picture.svg.clone()));
        }
    }
    files
}

/// The report as Markdown text that refers to no files.
pub fn text(study: &Study, quick: bool) -> String {
    markdown::page(&Report::of(study, quick), false)
}

/// The content of the report, in its order.
struct Report {
    /// The conclusions, beginning with the answer. Empty after an interruption, because they need all measurements.
    conclusions: Vec<Section>,
    /// Paragraphs on how the measurements were made.
    method: Vec<String>,
    measurements: Vec<Section>,
}

impl Report {
    fn of(study: &Study, quick: bool) -> Self {
        let mut conclusions = Vec::new();
        let mut measurements = study.sections.clone();
        if !study.interrupted {
            conclusions = vec![
                verdicts::answer(study),
                verdicts::decisions(study),
                verdicts::where_crdts_lose(study),
            ];
            measurements.push(laws::section(&study.checks));
        }
        Self {
            conclusions,
            method: method(study, quick),
            measurements,
        }
    }
}

fn method(study: &Study, quick: bool) -> Vec<String> {
    let scope = match (study.interrupted, quick) {
        (true, _) => {
            "The study was interrupted. The report contains only the completed sections, without conclusions."
        }
        (false, true) => "This is the quick subset.",
        (false, false) => "",
    };

    vec![
        format!(
            "All mechanisms run the same workload and are judged by the same checker. Users add to counters, read \
             them and take from them, at nodes that are a round trip apart. All results come from {} runs in virtual \
             time, so they are exact: `quipu compare --out DIR` creates the same files again. {scope}",
            study.runs
        )
        .trim_end()
        .to_owned(),
        "Computing takes no time in this simulation. The results show the time spent waiting for messages, disks and \
         other users. Real engines, with their CPUs and disks, are measured separately. Unless stated \
         otherwise, there are five nodes. The home, n0, is the store, the leader or the hub, and has no users of its \
         own."
            .to_owned(),
    ]
}
