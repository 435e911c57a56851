//! The page of a run: one HTML file with the verdict and its reasons.
//!
//! Text and tables are generated here, so the page is complete without scripts. Interactive pictures (timeline, plots,
//! messages of a long run) are drawn by the page's scripts from embedded JSON. For a run with few messages, the diagram
//! is generated here too, as a standalone picture ([`diagram_svg`]).
//!
//! The file is self-contained: it needs no network, no library and no second file. Its size is limited even for long
//! runs, because `embed` caps the embedded data. The page states how much of the run it shows.
//!
//! Pages do not compare several runs, and cannot be edited.

mod arrows;
mod columns;
mod data;
mod diagram;
mod embed;
mod from_run;
mod goals;
mod list;
mod plots;
mod proof;
mod rows;
mod sections;
mod text;
mod why;

#[cfg(test)]
mod real_run_tests;
#[cfg(test)]
mod sample;
#[cfg(test)]
mod tests;

pub use data::{
    FinalRead, Metric, PageCause, PageData, PageEvent, PageEventKind, PageFault, PageFinding,
    PageGoal, PageLog, PageMessage, PageMistake, PageOperation, PageOutcome, PageProof,
    PageReadCheck, Verdict,
};
pub use diagram::{MAX_SMALL_RUN_MESSAGES, diagram_svg};
pub use from_run::RunLabels;
#[cfg(not(target_family = "wasm"))]
pub(crate) use from_run::subject;
pub(crate) use from_run::{from_trace, loss_reason};
pub use list::{ListedRun, render_list};

use text::escape;

const TEMPLATE: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = concat!(
    "'use strict';\n(() => {\n",
    include_str!("format.js"),
    include_str!("time_view.js"),
    include_str!("timeline.js"),
    include_str!("plots.js"),
    include_str!("messages.js"),
    include_str!("start.js"),
    "})();\n"
);

/// Renders the whole page. The cost is linear in the run; the result stays below 2 MB.
pub fn render(data: &PageData) -> String {
    let embedded = embed::embed(data);
    // In a script element, only `<` can end the element or begin a comment. In JSON, `<` occurs only within strings.
    let json = serde_json::to_string(&embedded)
        .expect("maps have text keys only")
        .replace('<', "\\u003c");
    fill(TEMPLATE, |name| match name {
        "title" => escape(&format!("{}: {}", data.title, data.verdict.word())),
        "style" => STYLE.to_owned(),
        "script" => SCRIPT.to_owned(),
        "data" => json.clone(),
        "header" => sections::header(data),
        "why" => why::section(data),
        "goals" => goals::section(data),
        "proofs" => proof::section(data),
        "story" => sections::story(data),
        "figures" => sections::metrics(data),
        "checks" => sections::checks(data),
        "finals" => sections::finals(data),
        "mistakes" => sections::mistakes(data),
        "timeline" => sections::timeline(data, &embedded),
        "plots" => sections::plots(data),
        "functions" => sections::functions(data),
        "messages" => sections::messages(data, &embedded),
        "faults" => sections::faults(data),
        "files" => sections::files(data),
        _ => unreachable!("the template names only the parts above"),
    })
}

/// Replaces each `{{name}}` in the template by its part. Works in one pass, so that names within parts are not
/// replaced.
fn fill(template: &str, part: impl Fn(&str) -> String) -> String {
    let mut page = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("{{") {
        let (name, after) = after
            .split_once("}}")
            .expect("every `{{` of the template is closed");
        page.push_str(before);
        page.push_str(&part(name));
        rest = after;
    }
    page.push_str(rest);
    page
}
