//! The text and tables of a run's HTML report. Most functions return the HTML of one section, or an empty string if the
//! run has nothing to show there.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::Range;

use super::data::{PageData, Verdict};
use super::diagram::{diagram_svg, is_drawn};
use super::embed::{Embedded, MAX_FAULTS, MAX_LANES};
use super::plots::function_rows;
use super::text::{count, counted, escape, format_duration, shorten};
use crate::check::FindingName;
use crate::text::percentage;

/// Maximum number of rows in a table.
const MAX_ROWS: usize = 60;
/// Runs with fewer operations have no timeline and no plots, if their message diagram is drawn.
const SHORT_RUN: usize = 12;

fn icon(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "<path d='M6 12.5l4 4 8-9'/>",
        Verdict::Unknown => "<path d='M9 9.2a3 3 0 1 1 4.4 2.6c-1 .6-1.4 1.1-1.4 2.2M12 17.3v.2'/>",
        Verdict::Invalid => "<path d='M7.5 7.5l9 9m0-9l-9 9'/>",
    }
}

/// A small label with the icon and the colour of a verdict.
pub(super) fn chip(verdict: Verdict, word: &str) -> String {
    format!(
        "<span class='chip {}'><svg viewBox='0 0 24 24' aria-hidden='true'>{}</svg>{word}</span>",
        verdict.class(),
        icon(verdict)
    )
}

/// The title, the verdict, and the command that repeats the run.
pub(super) fn header(data: &PageData) -> String {
    let clock = if data.virtual_time {
        "virtual time"
    } else {
        "real time"
    };
    let [load, whole] =
        [data.healed, data.ended].map(|end| format_duration(end.saturating_sub(data.began)));
    let times = if data.lacks_times {
        String::new()
    } else {
        format!(
            "<div><dt>Load</dt><dd>{load}</dd></div><div><dt>Whole run</dt><dd>{whole} of {clock}</dd></div>"
        )
    };
    let seed = data
        .seed
        .map(|seed| format!("<div><dt>Seed</dt><dd>{seed}</dd></div>"))
        .unwrap_or_default();
    let hidden = if data.command.is_empty() {
        " hidden"
    } else {
        ""
    };

    format!(
        "<p class='kicker'>Quipu run report</p><h1>{}</h1>\
         <div class='verdict {}' role='status'><svg viewBox='0 0 24 24' aria-hidden='true'>{}</svg>\
         <div><p class='word'>{}</p><p>{}</p></div></div>\
         <dl class='meta'><div><dt>Node</dt><dd>{}</dd></div>{seed}\
         {times}</dl>\
         <div class='command'{hidden}><code id='command'>{}</code><button type='button' id='copy' hidden>Copy</button></div>",
        escape(&data.title),
        data.verdict.class(),
        icon(data.verdict),
        data.verdict.word(),
        escape(&reason(data)),
        escape(&data.node),
        escape(&data.command),
    )
}

/// The reason for the verdict, in one sentence.
fn reason(data: &PageData) -> String {
    let violations: u64 = data.reads.iter().map(|check| check.violations).sum();
    let failed = |verdict| {
        data.findings
            .iter()
            .filter(move |finding| finding.verdict == verdict)
    };
    match data.verdict {
        Verdict::Invalid => {
            let sentence = failed(Verdict::Invalid).find_map(|finding| finding.sentence.clone());
            sentence.unwrap_or_else(|| match failed(Verdict::Invalid).next() {
                Some(finding) => format!("The check “{}” failed.", finding.name),
                None => {
                    format!(
                        "Quipu’s additional checks of reads found {}.",
                        counted(violations, "violation")
                    )
                }
            })
        }
        Verdict::Unknown => failed(Verdict::Unknown)
            .find_map(|finding| finding.sentence.clone())
            .unwrap_or_else(|| "There is not enough data for a verdict.".into()),
        Verdict::Valid if violations > 0 => {
            format!(
                "Maelstrom’s checks pass. Quipu’s additional checks of reads found {}, which would fail the run with --strict.",
                counted(violations, "violation")
            )
        }
        Verdict::Valid if !data.goals.is_empty() => {
            "This run passed. It is one part of the challenge: the command below runs all parts, \
             and gives the verdict."
                .into()
        }
        Verdict::Valid => "Every check passed.".into(),
    }
}

/// The story and the diagram of a small run.
pub(super) fn story(data: &PageData) -> String {
    let picture = diagram_svg(data);
    if data.story.is_empty() && picture.is_none() {
        return String::new();
    }

    let mut section = String::from(
        "<section aria-labelledby='story-title'><h2 id='story-title'>What happened</h2>",
    );
    let class = if data.story.is_empty() || picture.is_none() {
        "story alone"
    } else {
        "story"
    };
    write!(section, "<div class='{class}'>").expect(TO_STRING);
    if !data.story.is_empty() {
        section.push_str(&story_list(data));
    }
    if let Some(picture) = picture {
        write!(
            section,
            "<figure><div class='scroll' tabindex='0' role='group' aria-label='Message diagram'>{picture}</div>\
             <figcaption>Time runs down, from the start of the load. Long spans without messages are shortened and marked; \
             a time with + counts from the last such span. \
             The numbers refer to the sentences. <span class='key'>■ ok</span> <span class='key info'>▨ no answer</span> \
             <span class='key bad'>✗ lost, refused or wrong</span> <span class='key info'>◇ old state</span></figcaption></figure>"
        )
        .expect(TO_STRING);
    }

    section.push_str("</div></section>");
    section
}

/// The sentences of the story. In a long one, those far before the marked step are folded.
fn story_list(data: &PageData) -> String {
    let length = data.story.len();
    let folded = data.marked.unwrap_or(0).saturating_sub(STEPS_BEFORE_MARK);
    if folded < STEPS_BEFORE_MARK {
        return format!("<ol>{}</ol>", story_items(data, 0..length));
    }
    format!(
        "<div><details><summary>{folded} earlier steps</summary><ol>{}</ol></details>\
         <ol style='counter-reset: step {folded}'>{}</ol></div>",
        story_items(data, 0..folded),
        story_items(data, folded..length)
    )
}

/// Some sentences of the story as list items, each with the stderr of its step.
fn story_items(data: &PageData, range: Range<usize>) -> String {
    let mut items = String::new();
    for (index, text) in range.clone().zip(&data.story[range]) {
        let text = escape(&shorten(text, MAX_ITEM_CHARS));
        if data.marked == Some(index) {
            write!(
                items,
                "<li class='marked'><b>This step goes wrong:</b> {text}"
            )
            .expect(TO_STRING);
        } else {
            write!(items, "<li>{text}").expect(TO_STRING);
        }
        if let Some(log) = data.story_stderr.get(&index) {
            let (node, lines) = (escape(&log.node), escape(&log.lines.join("\n")));
            write!(
                items,
                "<pre class='log'><b>stderr of {node}</b>\n{lines}</pre>"
            )
            .expect(TO_STRING);
        }
        items.push_str("</li>");
    }
    items
}

/// The number of steps before the marked one that a long story shows at first.
const STEPS_BEFORE_MARK: usize = 15;

/// The maximum length of a sentence in a list.
const MAX_ITEM_CHARS: usize = 400;

const TO_STRING: &str = "writing to a string cannot fail";

/// The key metrics.
pub(super) fn metrics(data: &PageData) -> String {
    let rows = function_rows(data);
    let mut tiles = String::new();
    let mut tile = |name: &str, value: &str, note: &str| {
        write!(
            tiles,
            "<div class='tile'><dt>{}</dt><dd>{}</dd><dd class='note'>{}</dd></div>",
            escape(name),
            escape(value),
            escape(note)
        )
        .expect(TO_STRING);
    };

    if let Some(all) = rows.get("") {
        let share = if all.ok == all.total() {
            "100 %".to_owned()
        } else {
            format!("{} %", percentage(all.ok, all.total()))
        };
        let failed = count(all.fail);
        let open = count(all.info);
        tile(
            "Operations",
            &count(all.total()),
            &format!("{failed} failed, {open} without an answer"),
        );
        tile("Availability", &share, "operations that succeeded");
        if let (Some(median), Some(high), Some(max)) =
            (all.latency(0.5), all.latency(0.99), all.latency(1.0))
        {
            tile(
                "Median latency",
                &format_duration(median),
                &format!(
                    "99 %: {}, maximum {}",
                    format_duration(high),
                    format_duration(max)
                ),
            );
        }
    }

    for metric in &data.metrics {
        tile(&metric.name, &metric.value, &metric.note);
    }
    format!("<section aria-label='Key metrics'><dl class='tiles'>{tiles}</dl></section>")
}

/// Maelstrom's checks and the additional ones.
pub(super) fn checks(data: &PageData) -> String {
    let mut rows = String::new();
    for finding in &data.findings {
        let found = finding
            .sentence
            .clone()
            .unwrap_or_else(|| shorten(&finding.details, 200));
        append_check_row(
            &mut rows,
            &finding.name,
            if [FindingName::Challenge, FindingName::NodeAvailability]
                .map(FindingName::as_str)
                .contains(&&*finding.name)
            {
                "Quipu"
            } else {
                "Maelstrom"
            },
            &chip(finding.verdict, finding.verdict.word()),
            &escape(&found),
        );
    }

    for check in &data.reads {
        let (verdict, word) = match check.violations {
            _ if !check.is_recorded => (Verdict::Unknown, "Not recorded"),
            _ if check.checked == 0 => (Verdict::Unknown, "Nothing to check"),
            0 => (Verdict::Valid, "Holds"),
            _ => (Verdict::Invalid, "Violated"),
        };
        let mut found = format!(
            "{} checked, {}",
            count(check.checked),
            counted(check.violations, "violation")
        );
        if !check.examples.is_empty() {
            write!(found, "<ul>{}</ul>", items(&check.examples)).expect(TO_STRING);
        }
        append_check_row(
            &mut rows,
            &check.name,
            "every read",
            &chip(verdict, word),
            &found,
        );
    }

    let counts = if data.strict {
        "With <code>--strict</code>, a violation in one of them fails the run"
    } else if data.goals.is_empty() {
        "A violation in one of them fails the run only with <code>--strict</code>"
    } else {
        "Only those listed under Goals can fail the run"
    };
    format!(
        "<section aria-labelledby='checks-title'><h2 id='checks-title'>Checks</h2>\
         <p class='lead'>Maelstrom’s verdict: {}. Quipu adds the checks marked “every read”. {counts}.</p>\
         <div class='scroll' tabindex='0'><table class='stacked'><thead><tr><th scope='col'>Check</th><th scope='col'>Source</th><th scope='col'>Verdict</th>\
         <th scope='col'>Found</th></tr></thead><tbody>{rows}</tbody></table></div></section>",
        chip(data.maelstrom, data.maelstrom.word())
    )
}

/// Texts as list items.
pub(super) fn items(texts: &[String]) -> String {
    let mut items = String::new();
    for text in texts {
        write!(items, "<li>{}</li>", escape(&shorten(text, MAX_ITEM_CHARS))).expect(TO_STRING);
    }
    items
}

fn append_check_row(rows: &mut String, name: &str, source: &str, verdict: &str, found: &str) {
    write!(
        rows,
        "<tr><th scope='row'>{}</th><td class='quiet'>{source}</td><td>{verdict}</td><td>{found}</td></tr>",
        escape(name)
    )
    .expect(TO_STRING);
}

/// The final values, with the acceptable ones.
pub(super) fn finals(data: &PageData) -> String {
    if data.finals.is_empty() {
        return String::new();
    }

    let mut groups: BTreeMap<(bool, &str), Vec<String>> = BTreeMap::new();
    for read in &data.finals {
        groups
            .entry((read.right, &read.value))
            .or_default()
            .push(format!("{} (worker {})", read.node, read.worker));
    }

    let mut rows = String::new();
    let total = groups.len();
    for ((right, value), readers) in groups.into_iter().take(MAX_ROWS) {
        let (verdict, word) = if right {
            (Verdict::Valid, "Correct")
        } else {
            (Verdict::Invalid, "Wrong")
        };
        write!(
            rows,
            "<tr><th scope='row' class='number'>{}</th><td>{}</td><td class='number'>{}</td><td>{}</td></tr>",
            escape(&shorten(value, 120)),
            chip(verdict, word),
            count(readers.len() as u64),
            escape(&shorten(&readers.join(", "), 300))
        )
        .expect(TO_STRING);
    }

    let acceptable = match data.acceptable.as_str() {
        "" => String::new(),
        values => {
            format!(
                "<p class='lead'>Acceptable: <strong>{}</strong></p>",
                escape(&shorten(values, 400))
            )
        }
    };
    format!(
        "<section aria-labelledby='finals-title'><h2 id='finals-title'>Final reads</h2>{acceptable}<div class='scroll' tabindex='0'><table class='narrow'>\
         <thead><tr><th scope='col' class='number'>Value read</th><th scope='col'>Verdict</th><th scope='col' class='number'>Reads</th><th scope='col'>Read by</th></tr></thead>\
         <tbody>{rows}</tbody></table></div>{}</section>",
        truncation_note(total, MAX_ROWS, "different value")
    )
}

/// A note that only the first `max` of `total` items are shown; empty if all are.
fn truncation_note(total: usize, max: usize, word: &str) -> String {
    if total <= max {
        return String::new();
    }
    format!(
        "<p class='quiet'>The first {max} of {}.</p>",
        counted(total as u64, word)
    )
}

/// The protocol mistakes of nodes.
pub(super) fn mistakes(data: &PageData) -> String {
    if data.mistakes.is_empty() {
        return String::new();
    }

    let mut listed = String::new();
    for mistake in data.mistakes.iter().take(MAX_ROWS) {
        let times = if mistake.count > 1 {
            format!(" ({} times)", count(mistake.count))
        } else {
            String::new()
        };
        write!(
            listed,
            "<li><strong>{}</strong> {}{times}<ul>{}</ul></li>",
            escape(&mistake.node),
            escape(&mistake.description),
            items(&mistake.examples)
        )
        .expect(TO_STRING);
    }
    format!(
        "<section aria-labelledby='mistakes-title'><h2 id='mistakes-title'>Mistakes of nodes</h2><ul class='mistakes'>{listed}</ul>{}</section>",
        truncation_note(data.mistakes.len(), MAX_ROWS, "mistake")
    )
}

/// True if the run has no operations, or so few that its message diagram replaces the timeline and the plots.
fn is_short(data: &PageData) -> bool {
    data.operations.is_empty() || (data.operations.len() < SHORT_RUN && is_drawn(data))
}

/// The HTML of a canvas with buttons for panning and zooming.
fn view(name: &str, label: &str, height: usize) -> String {
    format!(
        "<div class='view'><div class='tools' role='group' aria-label='Navigation'>\
         <span class='jumps' id='{name}-jumps'></span>\
         <button type='button' data-view='{name}' data-do='out' aria-label='Zoom out'>−</button>\
         <button type='button' data-view='{name}' data-do='in' aria-label='Zoom in'>+</button>\
         <button type='button' data-view='{name}' data-do='fit'>Show all</button></div>\
         <canvas id='{name}' tabindex='0' role='img' aria-label='{label}' style='height:{height}px'></canvas>\
         <p class='hint'>Drag to move; Ctrl + wheel or pinch to zoom. Keyboard: arrow keys select, + and − zoom, 0 shows all.</p></div>"
    )
}

const TIMELINE_LEGEND: &str = "<p class='legend'><span class='key'>■ ok</span> <span class='key info'>▨ no answer: may have happened</span> \
    <span class='key bad'>□ ✗ failed</span> <span class='key bad'>◆ wrong</span> <span class='key fault'>▒ fault</span></p>";

/// The timeline of operations.
pub(super) fn timeline(data: &PageData, embedded: &Embedded) -> String {
    if is_short(data) {
        return String::new();
    }

    let lanes = embedded.lanes.len();
    let height = 74 + lanes * (460 / lanes.max(1)).clamp(9, 24);
    let mut shown = format!(
        "{} of {}",
        counted(data.operations.len() as u64, "operation"),
        counted(embedded.lanes_total as u64, "worker")
    );
    if embedded.operations.len() < embedded.operations_total {
        shown = format!(
            "The first {} of {}, and all wrong and final ones up to a limit",
            count(embedded.operations.len() as u64),
            shown
        );
    }
    if embedded.lanes_total > MAX_LANES {
        write!(shown, "; the first {MAX_LANES} workers").expect(TO_STRING);
    }
    if data.lacks_times {
        shown.push_str(", in their order, because the history has no times");
    }

    format!(
        "<section aria-labelledby='timeline-title'><h2 id='timeline-title'>Operations</h2>\
         <p class='lead'>{shown}. One lane per worker. Tall bars are writes, low bars are reads.</p>{TIMELINE_LEGEND}{}</section>",
        view(
            "timeline",
            "Timeline of operations per worker, with faults shaded",
            height
        )
    )
}

/// The HTML containers in which the scripts draw the plots.
pub(super) fn plots(data: &PageData) -> String {
    if is_short(data) || data.lacks_times {
        return String::new();
    }
    let panels = function_rows(data)
        .len()
        .saturating_sub(1)
        .min(super::plots::MAX_FUNCTIONS);
    format!(
        "<section aria-labelledby='latency-title'><h2 id='latency-title'>Latency</h2>\
         <p class='lead'>Time from invocation to completion, on a logarithmic scale, by time of invocation. Larger marks stand for several operations.</p>\
         <p class='legend'><span class='key'>● ok</span> <span class='key info'>△ no answer</span> <span class='key bad'>✗ failed</span> <span class='key fault'>▒ fault</span></p>\
         <div id='latency' class='plots' data-panels='{panels}'></div></section>\
         <section aria-labelledby='rate-title'><h2 id='rate-title'>Rate</h2>\
         <p class='lead'>Operations completed per second, by outcome.</p>\
         <p class='legend'><span class='key'>■ ok</span> <span class='key info'>▨ no answer</span> <span class='key bad'>□ failed</span> <span class='key fault'>▒ fault</span></p>\
         <div id='rate' class='plots wide' data-panels='1'></div></section>"
    )
}

/// Counts and latencies by *function*, which is Jepsen's term for the kind of an operation, such as `read`.
pub(super) fn functions(data: &PageData) -> String {
    let mut rows = String::new();
    for (name, row) in function_rows(data)
        .into_iter()
        .filter(|(name, _)| !name.is_empty())
    {
        let quantile = |share| {
            row.latency(share)
                .map_or_else(|| "–".to_owned(), format_duration)
        };
        write!(
            rows,
            "<tr><th scope='row'>{}</th><td class='number'>{}</td><td class='number'>{}</td><td class='number'>{}</td>\
             <td class='number'>{}</td><td class='number'>{}</td><td class='number'>{}</td><td class='number'>{}</td></tr>",
            escape(&name), count(row.ok), count(row.fail), count(row.info),
            quantile(0.5), quantile(0.95), quantile(0.99), quantile(1.0)
        )
        .expect(TO_STRING);
    }
    format!(
        "<section aria-labelledby='functions-title'><h2 id='functions-title'>By function</h2><div class='scroll' tabindex='0'><table class='narrow'><thead><tr>\
         <th scope='col'>Function</th><th scope='col' class='number'>ok</th><th scope='col' class='number'>failed</th><th scope='col' class='number'>no answer</th>\
         <th scope='col' class='number'>median</th><th scope='col' class='number'>95 %</th><th scope='col' class='number'>99 %</th><th scope='col' class='number'>max</th>\
         </tr></thead><tbody>{rows}</tbody></table></div><p class='quiet'>Latencies of successful operations only.</p></section>"
    )
}

/// The HTML container in which the scripts draw the message diagram of a long run.
pub(super) fn messages(data: &PageData, embedded: &Embedded) -> String {
    if embedded.messages.is_empty() {
        return String::new();
    }
    let height = 60
        + embedded.participant_count() * (460 / embedded.participant_count().max(1)).clamp(18, 58);
    format!(
        "<section aria-labelledby='messages-title'><h2 id='messages-title'>Messages</h2>\
         <p class='lead'>{} of {} sent{}. Time runs to the right; each line is a client, a node or a service.</p>\
         <p class='legend'><span class='key plain'>→ message</span> <span class='key info'>⇢ old state</span> <span class='key bad'>✗ lost</span>{} <span class='key fault'>▒ fault</span></p>{}</section>",
        count(embedded.messages.len() as u64),
        counted(data.messages_total, "message"),
        if embedded.excerpts.len() > 1 {
            ": the first ones, and those around the cause and wrong reads"
        } else {
            ": the first ones"
        },
        if data.causes.is_empty() {
            ""
        } else {
            " <span class='key bad'>➜ decisive for the failure</span>"
        },
        view(
            "messages",
            "Message diagram between clients, nodes and services",
            height
        )
    )
}

/// The faults as a table.
pub(super) fn faults(data: &PageData) -> String {
    let remark = match &data.fault_remark {
        Some(remark) => format!("<p class='lead'>{}.</p>", escape(remark)),
        None => String::new(),
    };
    let heading = "<section aria-labelledby='faults-title'><h2 id='faults-title'>Faults</h2>";
    if data.faults.is_empty() {
        let section = format!("{heading}{remark}</section>");
        return if remark.is_empty() { remark } else { section };
    }

    let mut rows = String::new();
    for fault in data.faults.iter().take(MAX_FAULTS.min(MAX_ROWS)) {
        let at = |nanos: u64| format!("{:.2} s", nanos.saturating_sub(data.began) as f64 / 1e9);
        write!(
            rows,
            "<tr><th scope='row'>{}</th><td>{}</td><td class='number'>{}</td><td class='number'>{}</td><td class='number'>{}</td></tr>",
            escape(&fault.kind), escape(&shorten(&fault.text, 200)), at(fault.from), at(fault.to),
            format_duration(fault.to.saturating_sub(fault.from))
        )
        .expect(TO_STRING);
    }
    format!(
        "{heading}{remark}<div class='scroll' tabindex='0'><table><thead><tr><th scope='col'>Kind</th>\
         <th scope='col'>Description</th><th scope='col' class='number'>Start</th><th scope='col' class='number'>End</th><th scope='col' class='number'>Duration</th></tr></thead>\
         <tbody>{rows}</tbody></table></div>{}</section>",
        truncation_note(data.faults.len(), MAX_ROWS, "fault")
    )
}

/// The paths of the other result files.
pub(super) fn files(data: &PageData) -> String {
    if data.files.is_empty() {
        return String::new();
    }
    format!(
        "<section aria-labelledby='files-title'><h2 id='files-title'>Files</h2><ul class='files'>{}</ul></section>",
        items(&data.files)
    )
}
