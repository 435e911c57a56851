//! Histories as Jepsen prints them: `history.txt`, and the lines of its log that show operations.
//!
//! Each line has process, type, function and value in EDN, and the error as it is printed. Tabs separate them, or spaces
//! if somebody has copied the text from a terminal.

use quipu_node::Value;

use super::edn;
use super::error::{ParseError, SyntaxError};
use super::values::ValueSink;
use crate::history::NEMESIS;

/// The parts of a line before the error.
const PARTS: [&str; 4] = ["process", "type", "f", "value"];

/// The logger names that precede an operation in Jepsen's log.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// The texts between a logger's name and its message, in the log formats of Jepsen's versions.
const SEPARATORS: [&str; 4] = [": ", " - ", " ", "\t"];

/// True if this is the log of a run that ended early. Old logs, which do not name a thread, have no mark of their end.
pub(super) fn is_unfinished(text: &str) -> bool {
    is_log(text) && text.contains("jepsen worker") && !text.contains(COMPLETE)
}

/// The text with which Jepsen's log ends a run, before the analysis.
const COMPLETE: &str = "Run complete";

/// Passes the events to `sink`. Other lines of a log are left out. If the last event is invalid and not the only one,
/// it is skipped as truncated, and its line number is returned.
pub(super) fn read_all(text: &str, sink: ValueSink<'_>) -> Result<Option<usize>, ParseError> {
    let is_log = is_log(text);
    let operations = (1..).zip(text.lines()).filter_map(|(number, line)| {
        let line = if is_log {
            log_message(line).filter(|message| may_be_event(message))?
        } else {
            line
        };
        Some((number, line.trim()))
    });
    let mut operations = operations.filter(|(_, line)| !line.is_empty()).peekable();

    let mut count = 0;
    let mut follows_error = false;
    while let Some((number, line)) = operations.next() {
        // The text of an error may have several lines.
        if follows_error && !may_be_event(line) {
            continue;
        }
        match parse_event(line) {
            Some(event) => {
                follows_error = event.get("error").is_some();
                sink(number, event)?;
            }
            None if count > 0 && operations.peek().is_none() => return Ok(Some(number)),
            None => return Err(ParseError::new(number, SyntaxError::NotAnEvent)),
        }
        count += 1;
    }
    Ok(None)
}

fn is_log(text: &str) -> bool {
    text.lines().filter_map(log_message).any(has_event_type)
}

/// The message in a line of one of the [`LOGGERS`].
fn log_message(line: &str) -> Option<&str> {
    let rests = LOGGERS
        .iter()
        .filter_map(|logger| Some(line.split_once(logger)?.1));
    let rest = rests.max_by_key(|rest| rest.len())?;
    SEPARATORS
        .iter()
        .find_map(|separator| rest.strip_prefix(separator))
}

/// True if the second word is the type of an event.
fn has_event_type(line: &str) -> bool {
    matches!(
        line.split_whitespace().nth(1),
        Some(":invoke" | ":ok" | ":fail" | ":info")
    )
}

/// True for an event, even a damaged one, which must not be skipped silently.
fn may_be_event(line: &str) -> bool {
    let first = line.split_whitespace().next().unwrap_or_default();
    has_event_type(line) || first.parse::<u64>().is_ok()
}

/// Parses one line into a map with the keys of [`PARTS`], and `error` if text follows them. `None` if it is no event.
fn parse_event(line: &str) -> Option<Value> {
    let line = edn::normalize_syntax(line);
    let mut rest = &*line;
    let mut event: Vec<(&str, Value)> = Vec::new();
    for name in PARTS {
        let (value, after) = match edn::next(rest) {
            Ok(Some(parsed)) => parsed,
            // The nemesis may return any object, whose printed form need not be EDN.
            _ if name == "value" && event[0].1.as_text() == Some(NEMESIS) => {
                (Value::text(rest.trim()), "")
            }
            _ => return None,
        };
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

    let is_event = matches!(
        event[1].1.as_text(),
        Some("invoke" | "ok" | "fail" | "info")
    );
    is_event.then(|| Value::map(event))
}
