//! Splits an EDN or JSON text into its values, which either follow one another or are the items of one list.

use quipu_maelstrom::from_json;
use quipu_node::Value;
use serde_json::Deserializer;
use serde_json::value::RawValue;

use super::error::{ParseError, SyntaxError};

/// A callback that receives each value of a text with the number of its line.
pub(super) type ValueSink<'a> = &'a mut dyn FnMut(usize, Value) -> Result<(), ParseError>;

/// The reason why a value cannot be read.
#[derive(Debug)]
pub(super) struct ValueError {
    /// Line and column from 1, counted from the beginning of the value.
    pub(super) position: Option<(usize, usize)>,
    pub(super) error: SyntaxError,
    /// True if the text ends within the value.
    pub(super) is_at_end: bool,
}

/// A parser for the first value of a text. It returns the value and the remaining text, or `None` at the end.
pub(super) type ParseNext = for<'t> fn(&'t str) -> Result<Option<(Value, &'t str)>, ValueError>;

/// Passes all values of a text to `sink`. If the last one is truncated and not the only one, it is skipped, and its
/// line is returned.
pub(super) fn read(
    text: &str,
    next: ParseNext,
    sink: ValueSink<'_>,
) -> Result<Option<usize>, ParseError> {
    let mut rest = text;
    let mut line = 1;
    let mut count = 0;
    let mut is_list = false;

    loop {
        let begin = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        line += newlines_before(rest, begin);
        if begin.starts_with(';') {
            rest = &begin[begin.find('\n').unwrap_or(begin.len())..];
            continue;
        }

        // The list around the events may lack its end.
        let is_bracket = begin.starts_with(if is_list { [']', ')'] } else { ['[', '('] });
        if is_bracket && (is_list || count == 0) {
            is_list = !is_list;
            rest = &begin[1..];
            continue;
        }

        match next(begin) {
            Ok(None) => return Ok(None),
            Ok(Some((value, after))) => {
                sink(line, value)?;
                count += 1;
                line += newlines_before(begin, after);
                rest = after;
            }
            Err(error) if error.is_at_end && !is_last_event(begin) => {
                return Err(ParseError::new(line, SyntaxError::UnterminatedEvent));
            }
            Err(error) if error.is_at_end && count > 0 => return Ok(Some(line)),
            Err(ValueError {
                position: None,
                error,
                ..
            }) => return Err(ParseError::new(line, error)),
            Err(ValueError {
                position: Some((within, column)),
                error,
                ..
            }) => {
                let before = if within == 1 {
                    column_of(text, begin)
                } else {
                    0
                };
                return Err(ParseError {
                    line: line + within - 1,
                    column: Some(before + column),
                    error,
                });
            }
        }
    }
}

/// Reads JSON as [`read`] does. If the first non-blank line is a whole object without indentation, each value must be
/// on one line of its own. Otherwise any layout is accepted.
pub(super) fn read_json(text: &str, sink: ValueSink<'_>) -> Result<Option<usize>, ParseError> {
    let mut lines = (1..)
        .zip(text.lines())
        .filter(|(_, line)| !line.trim().is_empty())
        .peekable();
    let is_by_line = lines
        .peek()
        .is_some_and(|(_, line)| line.starts_with('{') && from_json(line).is_ok());
    if !is_by_line {
        return read(text, next_json, sink);
    }

    while let Some((number, line)) = lines.next() {
        match from_json(line) {
            Ok(value) => sink(number, value)?,
            Err(error) if error.is_eof() && lines.peek().is_none() => return Ok(Some(number)),
            Err(error) => {
                return Err(ParseError {
                    line: number,
                    column: Some(error.column()),
                    error: error.into(),
                });
            }
        }
    }
    Ok(None)
}

fn next_json(text: &str) -> Result<Option<(Value, &str)>, ValueError> {
    let mut values = Deserializer::from_str(text).into_iter::<&RawValue>();
    let invalid = |error: serde_json::Error| ValueError {
        position: Some((error.line().max(1), error.column())),
        is_at_end: error.is_eof(),
        error: error.into(),
    };
    let Some(raw) = values.next() else {
        return Ok(None);
    };
    let value = raw.and_then(|raw| from_json(raw.get())).map_err(invalid)?;
    Ok(Some((value, &text[values.byte_offset()..])))
}

/// True if no later line begins like an event, with `{`, `#` or `[`. This tells a truncated last event from one in the
/// middle that lacks its end, and so hides all later ones.
fn is_last_event(event: &str) -> bool {
    event
        .lines()
        .skip(1)
        .all(|line| !line.trim_start().starts_with(['{', '#', '[']))
}

/// The number of line breaks in `text` before its suffix `rest`.
fn newlines_before(text: &str, rest: &str) -> usize {
    text[..text.len() - rest.len()].matches('\n').count()
}

/// The number of characters between the start of the line and `rest`, which is a suffix of `text`.
fn column_of(text: &str, rest: &str) -> usize {
    text[..text.len() - rest.len()]
        .chars()
        .rev()
        .take_while(|c| *c != '\n')
        .count()
}
