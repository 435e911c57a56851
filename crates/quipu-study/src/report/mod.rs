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
            "All mechanisms run the same workload under the same checker: users add to counters, read them and take \
             from them. The {} runs use virtual time, so `quipu compare --out DIR` reproduces them exactly. {scope}",
            study.runs
        )
        .trim_end()
        .to_owned(),
        "Nodes use no CPU time, so the results show only the waiting for messages, disks and other users. Real \
         engines are measured separately. Unless stated otherwise, there are five nodes with a round trip of 20 ms, \
         and operations time out after 4 s. The **home**, n0, is the store, the leader or the gossip hub; users are \
         at the other nodes. **Goodput** is the number of successful adds per second. **Skew** is the Zipf exponent \
         of the choice of counter."
            .to_owned(),
        "`crdt-full` and `crdt-delta` gossip a PN-Counter as full states or as deltas; `escrow` is a bounded \
         counter. `leader` adds atomically at the home, and `quorum` also waits for a majority. The others read the \
         value from the home, compute for 1 ms and write it back: `optimistic` by compare-and-swap (CAS), \
         `lock-fenced` and `lock-unfenced` under a lease, and `blind`, the control, without protection."
            .to_owned(),
    ]
}
