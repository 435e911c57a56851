//! The story of a failed run in about 20 lines: the messages that show its cause, its result, and that cause.

use quipu_node::Time;
use quipu_sim::{Endpoint, TraceEvent, TraceKind};

use super::summary::{self, MISTAKE_LABEL};
use crate::cause::culprit;
use crate::cause::story::{self, Sentence};
use crate::check::Checked;
use crate::history::{Mistake, MistakeKind, Options, Run};
use crate::text::printable;

/// The maximum number of steps.
const MAX_STEPS: usize = 12;

/// The maximum number of results, and of lines of a log.
const MAX_RESULTS: usize = 2;
const MAX_LOG_LINES: usize = 5;

/// The number of the last messages to a node among which the cause of its exit is looked for.
const MAX_UNREAD: usize = 20;

/// The maximum length of a step, and of any other line.
const STEP_CHARS: usize = 200;
const LINE_CHARS: usize = 500;

/// Returns the story of a failed run. It is empty if the run only misses a limit, such as that on its messages.
pub fn brief_story(options: &Options, run: &Run, checked: &Checked) -> Vec<String> {
    if let Some(lines) = first_exit(run) {
        return lines;
    }
    let results = story::failed_checks(options, run, checked);
    if results.is_empty() && run.mistakes.is_empty() && checked.causes.is_empty() {
        return Vec::new();
    }

    let mut lines = steps(options, run, checked);
    if !lines.is_empty() {
        lines.push(String::new());
    }
    let results = results.iter().take(MAX_RESULTS);
    lines.extend(results.map(|it| printable(it, LINE_CHARS)));
    lines.extend(
        run.mistakes
            .first()
            .map(|it| format!("{MISTAKE_LABEL}      {it}")),
    );
    lines.extend(
        checked
            .causes
            .first()
            .map(|it| printable(&it.statement(), LINE_CHARS)),
    );

    if let Some(log) = culprit::log(options, run, checked) {
        let last = &log.lines[log.lines.len().saturating_sub(MAX_LOG_LINES)..];
        lines.extend(
            last.iter()
                .map(|line| format!("  {} stderr | {line}", log.node)),
        );
    }
    lines
}

/// The first node that has exited, with the message that it got last and its stderr since then.
fn first_exit(run: &Run) -> Option<Vec<String>> {
    let exits = run
        .mistakes
        .iter()
        .filter(|it| it.kind == MistakeKind::Exited);
    let position = |exit: &Mistake| {
        let mut trace = run.trace.iter();
        trace.rposition(|it| it.kind == TraceKind::Crashed && it.from.to_string() == exit.node)
    };
    let exit = exits.min_by_key(|exit| position(exit))?;

    let stderr = exit.examples.concat();
    let before = &run.trace[..position(exit).unwrap_or(0)];
    let arrivals = before.iter().filter(|it| it.kind == TraceKind::Received);
    let arrivals = arrivals.filter(|it| it.to.to_string() == exit.node);
    let recent: Vec<_> = arrivals.rev().take(MAX_UNREAD).collect();
    let Some(last) = recent.first() else {
        return Some(vec![exit.to_string()]);
    };

    // Further messages may have arrived before the exit was noticed, so the last one is not always the fatal one.
    let is_named = |it: &&&TraceEvent| {
        let kind = it.label.split(' ').next().unwrap_or_default();
        stderr.contains(&format!("\"{kind}\"")) || stderr.contains(&format!("'{kind}'"))
    };
    let (shown, cause) = match recent.iter().find(is_named) {
        Some(it) => (
            it,
            format!("cannot handle `{}`, which its stderr names", it.label),
        ),
        None => (
            last,
            format!("exits, and the last message to it was `{}`", last.label),
        ),
    };

    let body = run.bodies.get(shown.id).unwrap_or(&shown.label);
    let is_reply = matches!(shown.from, Endpoint::Node(_)) && body.contains("in_reply_to");
    let hint = if is_reply {
        " A peer's reply needs a handler too."
    } else {
        ""
    };
    Some(vec![
        step_line(
            shown.at,
            &format!("{} sends {}: {body}", shown.from, shown.to),
            true,
        ),
        exit.to_string(),
        String::new(),
        printable(
            &format!("Cause: Exit: {} {cause}.{hint}", exit.node),
            LINE_CHARS,
        ),
    ])
}

/// The messages that show the first cause. Without them, it is all of a short run, or the wrong reply of a long one.
fn steps(options: &Options, run: &Run, checked: &Checked) -> Vec<String> {
    let cause = checked.causes.first();
    let mut sentences = cause.map(|it| it.story(run)).unwrap_or_default();
    if sentences.is_empty() && run.history.len() <= MAX_STEPS / 2 {
        sentences = story::narrate(run, checked);
        sentences.retain(|it| it.at >= run.history.first().map(|op| op.invoked));
        sentences.retain(|it| !it.text.ends_with("topology_ok"));
    }
    if sentences.is_empty() {
        return summary::wrong_operations(options, run, checked);
    }

    let decisive = cause.and_then(|it| it.message);
    let is_marked = |it: &Sentence| decisive.is_some_and(|id| it.messages.contains(&id));
    let marked = sentences.iter().position(is_marked);
    let lines = sentences
        .iter()
        .enumerate()
        .filter_map(|(index, it)| Some(step_line(it.at?, &it.text, Some(index) == marked)));
    around_mark(lines.collect(), marked)
}

/// Cuts a long story to its first step, those around the marked one, and its last two.
fn around_mark(mut lines: Vec<String>, marked: Option<usize>) -> Vec<String> {
    let Some(excess) = lines.len().checked_sub(MAX_STEPS).filter(|it| *it > 1) else {
        return lines;
    };

    // The steps before the mark go first, and then those after it.
    let before = marked
        .unwrap_or(lines.len())
        .saturating_sub(MAX_STEPS / 2)
        .min(excess);
    let end = lines.len() - 2;
    for gap in [end - (excess - before)..end, 1..1 + before] {
        if gap.len() > 1 {
            let note = format!("  ({} more steps)", gap.len());
            lines.splice(gap, [note]);
        }
    }
    lines
}

fn step_line(at: Time, text: &str, is_marked: bool) -> String {
    let mark = if is_marked { '>' } else { ' ' };
    let millis = 1000.0 * at.as_secs_f64();
    format!("{mark} {millis:>8.1} ms  {}", printable(text, STEP_CHARS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_story_keeps_its_beginning_its_mark_and_its_end() {
        for (length, marked) in (1..40).flat_map(|it| (0..it).map(move |marked| (it, marked))) {
            let steps: Vec<_> = (0..length).map(|it: usize| it.to_string()).collect();
            let cut = around_mark(steps.clone(), Some(marked));

            assert!(cut.len() <= MAX_STEPS + 2, "{cut:?}");
            for kept in [0, marked, length - 1] {
                assert!(cut.contains(&steps[kept]), "{marked}: {cut:?}");
            }
        }
    }
}
