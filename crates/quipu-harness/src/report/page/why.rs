//! The causes of a failure on a run's *page*, its HTML report: a sentence, the messages that show the cause, and their
//! diagram.

use std::fmt::Write;

use super::data::{PageCause, PageData, PageLog, PageOperation};
use super::diagram::diagram_svg;
use super::from_run::{faults, from_trace};
use super::sections::items;
use super::text::escape;
use crate::check::Cause;
use crate::check::Checked;
use crate::history::Run;

/// Converts the causes for the page. `operations` are those of the whole run.
pub(super) fn causes(run: &Run, checked: &Checked, operations: &[PageOperation]) -> Vec<PageCause> {
    checked
        .causes
        .iter()
        .map(|cause| page_cause(run, cause, operations))
        .collect()
}

/// Converts a cause, and draws a diagram of only the messages that show it.
fn page_cause(run: &Run, cause: &Cause, operations: &[PageOperation]) -> PageCause {
    let story = cause.story(run);
    let evidence_events = run
        .trace
        .iter()
        .filter(|event| cause.evidence.contains(&event.id));
    let (messages, events) = from_trace(evidence_events, &story);
    let began = messages.first().map_or(0, |message| message.sent);
    let times = messages
        .iter()
        .flat_map(|message| message.received.iter().chain([&message.sent]));
    let ended = times.max().copied().unwrap_or(began);

    let shown = PageCause {
        sentence: cause.sentence.clone(),
        sure: cause.is_sure(),
        lesson: cause.lesson.to_owned(),
        message: cause.message,
        story: story.iter().map(|sentence| sentence.text.clone()).collect(),
        picture: None,
    };

    // In real time, an operation begins shortly before its request is sent. The diagram matches them by time, so the
    // times are made equal.
    let to_page_operation = |(operation, request): &(usize, u64)| {
        let invoked = messages.iter().find(|message| message.id == *request)?.sent;
        Some(PageOperation {
            invoked,
            ..operations.get(*operation)?.clone()
        })
    };
    let overlapping = faults(run)
        .into_iter()
        .filter(|fault| fault.from <= ended && fault.to >= began);

    let data = PageData {
        title: "the cause".into(),
        began,
        ended,
        operations: cause
            .requests
            .iter()
            .filter_map(to_page_operation)
            .collect(),
        faults: overlapping.collect(),
        messages,
        events,
        causes: vec![shown.clone()],
        ..PageData::default()
    };
    PageCause {
        picture: diagram_svg(&data),
        ..shown
    }
}

/// The section about the causes and the log of the node at fault; empty if there is neither.
pub(super) fn section(data: &PageData) -> String {
    if data.causes.is_empty() && data.log.is_none() {
        return String::new();
    }

    let mut section =
        String::from("<section aria-labelledby='why-title'><h2 id='why-title'>Why it failed</h2>");
    for cause in &data.causes {
        let word = if cause.sure { "" } else { "Possible cause: " };
        append(
            &mut section,
            format_args!("<p class='why'>{word}{}.</p>", escape(&cause.sentence)),
        );
    }
    if let Some(first) = data.causes.first() {
        section.push_str(&lesson(first));
        // A single step explains little. The story that follows has it in its context.
        if data.marked.is_none() || first.story.len() > 1 {
            section.push_str(&evidence(first));
        }
    }
    section.extend(data.log.as_ref().map(log));
    section + "</section>"
}

fn lesson(cause: &PageCause) -> String {
    if cause.lesson.is_empty() {
        return String::new();
    }
    let lesson = escape(&cause.lesson);
    format!("<p class='lead'>Related lesson: <code>quipu learn {lesson}</code></p>")
}

/// The messages of a cause, as sentences and as a diagram.
fn evidence(first: &PageCause) -> String {
    let mut section = String::new();
    append(
        &mut section,
        format_args!("<div class='story'><ol>{}</ol>", items(&first.story)),
    );
    if let Some(picture) = &first.picture {
        append(
            &mut section,
            format_args!(
                "<figure><div class='scroll' tabindex='0' role='group' aria-label='The messages that show the cause'>{picture}\
                 </div><figcaption>Only the messages that show the cause. The decisive one is bold. \
                 Times count from the first message; those with + count from the last break.</figcaption></figure>"
            ),
        );
    }
    section + "</div>"
}

fn log(log: &PageLog) -> String {
    let node = escape(&log.node);
    if log.lines.is_empty() {
        return format!("<p class='lead'>{node} wrote nothing on stderr.</p>");
    }
    let lines = escape(&log.lines.join("\n"));
    format!(
        "<h3 class='log-title'>The last lines of {node}’s log</h3><pre class='log'>{lines}</pre>"
    )
}

fn append(section: &mut String, text: std::fmt::Arguments<'_>) {
    section
        .write_fmt(text)
        .expect("writing to a string cannot fail");
}
