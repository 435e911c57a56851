//! The lines of a process on stderr that explain why it failed.
//!
//! Most programs put the reason last. Others put it first and a long stack trace after it, so the first lines of the
//! last error report are kept too.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quipu_node::Time;

use super::noise::cleaned;

/// Maximum number of lines returned.
const MAX_SHOWN_LINES: usize = 20;

/// The number of shown lines that come from the start of the last error report, if the report does not fit.
const HEAD_LINES: usize = 8;

/// Maximum number of lines kept. A stack trace may have hundreds.
const MAX_KEPT_LINES: usize = 1000;

/// Maximum length of a line. The log has them in full.
const MAX_LINE_CHARS: usize = 300;

/// A pause after which a new report begins.
const PAUSE: Duration = Duration::from_millis(50);

/// Texts that mark the first line of an error report in Rust, Go, Java, JavaScript, Python, Ruby, C++ and others.
const REPORT_MARKERS: [&str; 11] = [
    "panic",
    "Traceback (most recent call last)",
    "Exception",
    "terminated with exception",
    "Error:",
    "error:",
    "fatal",
    "FATAL",
    "Unhandled",
    "terminate called",
    "Assertion",
];

/// The last lines that a process wrote on stderr.
#[derive(Debug, Default)]
pub(crate) struct Tail {
    state: Mutex<State>,
    closed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    lines: VecDeque<Line>,
    /// The number of lines since the last call of [`Tail::take_new`].
    new: usize,
    /// The number of lines since the last call of [`Tail::on_input`].
    since_input: usize,
    last_write: Option<Time>,
    closed: bool,
}

#[derive(Debug)]
struct Line {
    text: String,
    /// True if the process had paused before it.
    is_after_pause: bool,
}

impl Tail {
    /// Returns the most informative lines. Waits up to 300 ms for the end of the stream, which may come shortly
    /// after the end of the process.
    pub(crate) fn lines(&self) -> Vec<String> {
        let wait = Duration::from_millis(300);
        let state = self
            .closed
            .wait_timeout_while(self.lock(), wait, |state| !state.closed);
        let (state, _) = state.unwrap_or_else(PoisonError::into_inner);
        excerpt(&state.lines.iter().collect::<Vec<_>>())
    }

    /// Returns the most informative of the lines since the last call, without waiting.
    pub(crate) fn take_new(&self) -> Vec<String> {
        let mut state = self.lock();
        let new = std::mem::take(&mut state.new);
        let first = state.lines.len().saturating_sub(new);
        excerpt(&state.lines.range(first..).collect::<Vec<_>>())
    }

    /// Like [`Tail::lines`], but only those since the last input, if there are any.
    pub(crate) fn lines_since_input(&self) -> Vec<String> {
        let all = self.lines();
        let state = self.lock();
        let first = state.lines.len().saturating_sub(state.since_input);
        let recent = excerpt(&state.lines.range(first..).collect::<Vec<_>>());
        if recent.is_empty() { all } else { recent }
    }

    /// Notes that the process gets a message.
    pub(crate) fn on_input(&self) {
        self.lock().since_input = 0;
    }

    /// Appends a line that was written at `now`, unless it is [noise](super::noise). Drops the oldest line if the tail
    /// is full.
    pub(crate) fn push(&self, line: &str, now: Time) {
        let Some(line) = cleaned(line) else { return };
        let mut state = self.lock();
        if state.lines.len() == MAX_KEPT_LINES {
            state.lines.pop_front();
        }

        let is_after_pause = state
            .last_write
            .is_none_or(|last_write| now.since(last_write) >= PAUSE);
        state.last_write = Some(now);
        state.new += 1;
        state.since_input += 1;
        state.lines.push_back(Line {
            text: line.chars().take(MAX_LINE_CHARS).collect(),
            is_after_pause,
        });
    }

    /// Marks the end of the stream, and wakes a caller of [`Tail::lines`].
    pub(crate) fn close(&self) {
        self.lock().closed = true;
        self.closed.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Selects the lines to show: the start of the last error report, and the last lines.
fn excerpt(lines: &[&Line]) -> Vec<String> {
    let text = |line: &&Line| line.text.clone();
    let excess = lines.len().saturating_sub(MAX_SHOWN_LINES);
    if excess == 0 {
        return lines.iter().map(text).collect();
    }

    // The lines of a stack trace are indented.
    let is_report = |line: &&Line| {
        !line.text.starts_with(char::is_whitespace)
            && REPORT_MARKERS.iter().any(|mark| line.text.contains(mark))
    };
    let report_start = lines.iter().rposition(is_report);
    let report_start = report_start.map(|start| with_innermost_frame(lines, start));
    let report_start = report_start.or_else(|| lines.iter().rposition(|line| line.is_after_pause));

    let tail_start = lines.len() - (MAX_SHOWN_LINES - HEAD_LINES - 1);
    match report_start.filter(|start| start + HEAD_LINES < tail_start) {
        Some(report_start) => {
            let left_out = tail_start - report_start - HEAD_LINES;
            let first = lines[report_start..][..HEAD_LINES].iter().map(text);
            let gap = format!("... {left_out} more lines ...");
            first
                .chain([gap])
                .chain(lines[tail_start..].iter().map(text))
                .collect()
        }
        None => lines[excess..].iter().map(text).collect(),
    }
}

/// Moves the start of a report back to the file and the line, which Python names before the exception.
fn with_innermost_frame(lines: &[&Line], start: usize) -> usize {
    // The frame's source and a line of carets may stand between them.
    (start.saturating_sub(3)..start)
        .rfind(|index| lines[*index].text.starts_with("  File \""))
        .unwrap_or(start)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes `lines` to a tail and returns its excerpt. An empty line stands for a pause.
    fn shown(lines: impl IntoIterator<Item = String>) -> Vec<String> {
        let tail = Tail::default();
        let mut now = Time::ZERO;
        for line in lines {
            if line.is_empty() {
                now = now + PAUSE;
            } else {
                tail.push(&line, now);
            }
        }
        tail.close();
        tail.lines()
    }

    fn frames(count: usize) -> impl Iterator<Item = String> {
        (0..count).map(|number| format!("  {number}: frame"))
    }

    fn log(count: usize) -> impl Iterator<Item = String> {
        (0..count).map(|number| format!("served request {number}"))
    }

    #[test]
    fn each_line_is_taken_once_and_an_exception_keeps_its_file_among_other_lines() {
        let tail = Tail::default();
        tail.push("started", Time::ZERO);
        assert_eq!(tail.take_new(), ["started"]);
        assert!(tail.take_new().is_empty());

        let report = [
            "Traceback (most recent call last):",
            "  File \"a.py\", line 3, in add",
            "    sums[key]",
            "KeyError: 1",
        ];
        for line in log(50).chain(report.map(str::to_owned)).chain(log(50)) {
            tail.push(&line, Time::ZERO);
        }
        let lines = tail.take_new();
        assert_eq!(lines[..3], report[1..]);
        assert_eq!(lines.len(), MAX_SHOWN_LINES);
    }

    #[test]
    fn the_reason_is_shown_wherever_it_is() {
        let reason = |text: &str| std::iter::once(text.to_owned());
        let panic = "thread 'main' panicked at src/main.rs:3:5:";
        let lines = shown(
            log(500)
                .chain(reason(panic))
                .chain(reason("no such key"))
                .chain(frames(200)),
        );
        assert_eq!((&*lines[0], &*lines[1]), (panic, "no such key"));
        assert_eq!(
            (&*lines[8], lines.len()),
            ("... 183 more lines ...", MAX_SHOWN_LINES)
        );
        assert_eq!(lines[19], "  199: frame");

        // Without a known first line, a pause marks where the report begins.
        let lines = shown(
            log(30)
                .chain(reason(""))
                .chain(reason("out of coffee"))
                .chain(frames(40)),
        );
        assert_eq!(lines[0], "out of coffee");

        let lines = shown(
            log(30)
                .chain(reason("Traceback (most recent call last):"))
                .chain(frames(4)),
        );
        assert_eq!(
            (&*lines[0], &*lines[19]),
            ("served request 15", "  3: frame")
        );
        assert_eq!(shown(frames(20)).len(), 20);
    }
}
