//! Histories as Jepsen prints them: `history.txt`, and the lines of its log that show operations.
//!
//! Each line has process, type, function and value in EDN, and the error as it is printed. Tabs separate them, or spaces
//! if somebody has copied the text from a terminal.

use quipu_node::Value;

use super::edn;
use super::error::{ParseError, SyntaxError};
use super::values::ValueSink;

/// The parts of a line before the error.
const PARTS: [&str; 4] = ["process", "type", "f", "value"];

/// The logger names that precede an operation in Jepsen's log.
const LOG_MARKERS: [&str; 2] = ["] jepsen.util: ", "] jepsen.print: "];

/// True if this is the log of a run that ended early.
pub(super) fn is_unfinished(text: &str) -> bool {
    LOG_MARKERS.iter().any(|mark| text.contains(mark)) && !text.contains(COMPLETE)
}

/// The text with which Jepsen's log ends a run, before the analysis.
const COMPLETE: &str = "Run complete";

/// Passes the events to `sink`. Other lines of a log are left out. If the last event is invalid and not the only one,
/// it is skipped as truncated, and its line number is returned.
pub(super) fn read_all(text: &str, sink: ValueSink<'_>) -> Result<Option<usize>, ParseError> {
    let operation_offset = |line: &str| {
        LOG_MARKERS
            .iter()
            .find_map(|mark| Some(line.find(mark)? + mark.len()))
    };
    let is_log = text.lines().any(|line| operation_offset(line).is_some());
    let begin = |line: &str| {
        if is_log {
            operation_offset(line)
        } else {
            Some(0)
        }
    };
    let operations = (1..)
        .zip(text.lines())
        .filter_map(|(number, line)| Some((number, line[begin(line)?..].trim())));
    let mut operations = operations.filter(|(_, line)| !line.is_empty()).peekable();

    let mut count = 0;
    while let Some((number, line)) = operations.next() {
        match parse_event(line) {
            Some(event) => sink(number, event)?,
            None if count > 0 && operations.peek().is_none() => return Ok(Some(number)),
            None => return Err(ParseError::new(number, SyntaxError::NotAnEvent)),
        }
        count += 1;
    }
    Ok(None)
}

/// Parses one line into a map with the keys of [`PARTS`], and `error` if text follows them. `None` if it is no event.
fn parse_event(line: &str) -> Option<Value> {
    let line = edn::normalize_syntax(line);
    let mut rest = &*line;
    let mut event = Vec::new();
    for name in PARTS {
        let (value, after) = edn::next(rest).ok()??;
        event.push((name, value));
        rest = after;
    }

    let error = rest.trim();
    if !error.is_empty() {
        // An error that is a list stays one. Anything else becomes text.
        let list = edn::read_first(error).filter(|error| error.as_list().is_some());
        event.push((
            "error",
            list.unwrap_or_else(|| Value::text(error.trim_start_matches(':'))),
        ));
    }

    let is_event = event[1].1.as_text().is_some();
    is_event.then(|| Value::map(event))
}
