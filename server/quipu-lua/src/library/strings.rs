//! The library `string`. The prelude wraps `gsub`, to support a table as the replacement.

use std::task::Poll;

use memchr::memchr;
use smallvec::smallvec;

use super::format::format;
use super::pattern::{Capture, Matcher};
use crate::job::{JobError, Values};
use crate::machine::Error;
use crate::native::{Call, Factory, MAX_RESULTS, Native};
use crate::number::formatting_steps;
use crate::table::Table;
use crate::text::PARSE_COST;
use crate::value::Value;

/// The special characters of patterns.
const SPECIAL: &[u8] = b"^$*+?.([%-";

/// Bytes that a search for a plain string skips without a pause.
const CHUNK: usize = 1 << 16;

/// The steps for a match, besides those for finding it.
const MATCH_STEPS: usize = 8;

pub(super) const FUNCTIONS: &[Native] = &[
    Native::new("byte", byte),
    Native::new("char", char),
    Native::new("dump", dump),
    Native::new("find", find),
    Native::new("format", format),
    Native::new("gmatch", gmatch),
    Native::new("len", len),
    Native::new("lower", lower),
    Native::new("match", match_text),
    Native::new("rep", rep),
    Native::new("reverse", reverse),
    Native::new("sub", sub),
    Native::new("upper", upper),
];

/// Converts a string index to a 1-based position. A negative index counts from the end, and becomes 0 if it lies before
/// the start.
const fn position(index: i64, length: usize) -> i64 {
    if index >= 0 {
        index
    } else {
        let index = index.saturating_add(length as i64 + 1);
        if index < 0 { 0 } else { index }
    }
}

fn byte(call: &mut Call<'_>) -> Result<(), Error> {
    let text = call.text(0)?;
    let length = text.bytes().len();
    let first = position(call.integer_or(1, 1)?, length);
    let last = position(call.integer_or(2, first)?, length).min(length as i64);
    let first = first.max(1);
    if last - first >= MAX_RESULTS as i64 {
        return Err(call.error("string slice too long"));
    }

    for at in first..=last {
        call.push_result(f64::from(text.bytes()[(at - 1) as usize]));
    }
    Ok(())
}

fn char(call: &mut Call<'_>) -> Result<(), Error> {
    let mut text = call.machine.shared.meter.buffer();
    for index in 0..call.len() {
        text.push(
            u8::try_from(call.integer(index)?)
                .map_err(|_| call.bad_argument(index, "invalid value"))?,
        );
    }
    call.push_text(text)
}

/// Always fails: functions cannot be dumped.
fn dump(call: &mut Call<'_>) -> Result<(), Error> {
    Err(call.error("unable to dump given function"))
}

fn len(call: &mut Call<'_>) -> Result<(), Error> {
    let length = call.text(0)?.bytes().len();
    call.push_result(length as f64);
    Ok(())
}

fn lower(call: &mut Call<'_>) -> Result<(), Error> {
    transform(call, <[u8]>::make_ascii_lowercase)
}

fn upper(call: &mut Call<'_>) -> Result<(), Error> {
    transform(call, <[u8]>::make_ascii_uppercase)
}

fn reverse(call: &mut Call<'_>) -> Result<(), Error> {
    transform(call, <[u8]>::reverse)
}

/// Pushes a changed copy of the first argument as the result.
fn transform(call: &mut Call<'_>, change: fn(&mut [u8])) -> Result<(), Error> {
    let mut text = call.machine.shared.meter.buffer();
    text.extend_from_slice(call.text(0)?.bytes());
    change(&mut text);
    call.push_text(text)
}

fn rep(call: &mut Call<'_>) -> Result<(), Error> {
    let text = call.text(0)?;
    let count = usize::try_from(call.integer(1)?).unwrap_or(0);
    call.check_memory(text.bytes().len().saturating_mul(count))?;
    call.push_text(
        text.bytes()
            .repeat(if text.bytes().is_empty() { 0 } else { count }),
    )
}

fn sub(call: &mut Call<'_>) -> Result<(), Error> {
    let text = call.text(0)?;
    let length = text.bytes().len();
    let first = position(call.integer(1)?, length).max(1);
    let last = position(call.integer_or(2, -1)?, length).min(length as i64);

    let part = if first > last {
        &[][..]
    } else {
        &text.bytes()[(first - 1) as usize..last as usize]
    };
    call.push_bytes(part)
}

fn find(call: &mut Call<'_>) -> Result<(), Error> {
    let text = call.text(0)?;
    let pattern = call.text(1)?;
    let factory = call.factory();
    call.spend(PARSE_COST * pattern.bytes().len());

    let is_plain =
        call.get(3).is_true() || !pattern.bytes().iter().any(|byte| SPECIAL.contains(byte));
    let first = (position(call.integer_or(2, 1)?, text.bytes().len()).max(1) - 1) as usize;
    let first = first.min(text.bytes().len());
    if !is_plain {
        return search_from(call, first, Output::Positions);
    }

    call.start_job(async move {
        let Some(at) = find_plain(&factory, text.bytes(), pattern.bytes(), first).await else {
            return Ok(smallvec![Value::Nil]);
        };
        Ok(smallvec![
            Value::from_index(at + 1),
            Value::from_index(at + pattern.bytes().len())
        ])
    })
}

/// Returns the offset of the first occurrence of `needle` at or after `at`.
async fn find_plain(factory: &Factory, text: &[u8], needle: &[u8], mut at: usize) -> Option<usize> {
    let Some(first) = needle.first() else {
        return Some(at);
    };
    let last = text.len().checked_sub(needle.len())?;

    while at <= last {
        let chunk = &text[at..=last.min(at + CHUNK)];
        let skipped = memchr(*first, chunk).unwrap_or(chunk.len());
        at += skipped;

        let common = needle
            .iter()
            .zip(&text[at..])
            .take_while(|(one, other)| one == other)
            .count();
        factory.work(1 + skipped / 64 + common / 8).await;
        if common == needle.len() {
            return Some(at);
        }
        at += 1;
    }
    None
}

fn match_text(call: &mut Call<'_>) -> Result<(), Error> {
    let text = call.text(0)?;
    let length = text.bytes().len();
    let first = position(call.integer_or(2, 1)?, length).max(1) - 1;
    search_from(call, (first as usize).min(length), Output::Captures)
}

/// The values that a search returns.
enum Output {
    /// The captures, or the match itself.
    Captures,
    /// Like `Captures`, for `gmatch`. The table's only element receives the offset at which the next search starts.
    Next(Table),
    /// The first and the last position of the match, and the captures.
    Positions,
}

/// Searches the first argument for the pattern in the second one, from the offset `first` on.
fn search_from(call: &mut Call<'_>, first: usize, output: Output) -> Result<(), Error> {
    let text = call.text(0)?;
    let pattern = call.text(1)?;
    let factory = call.factory();
    let allows_anchor = !matches!(output, Output::Next(_));
    factory.0.add_steps(MATCH_STEPS);

    // Nearly all searches end without a pause, and need no job. The others restart as a job.
    let mut matcher = Matcher::new(text.bytes(), pattern.bytes(), allows_anchor, &factory);
    if let Poll::Ready(found) = matcher
        .try_search(first)
        .map_err(|error| call.convert_job_error(error))?
    {
        return output
            .emit_results(&matcher, found, &mut |value| call.push_result(value))
            .map_err(|error| call.convert_job_error(error));
    }
    drop(matcher);

    call.start_job(async move {
        let mut matcher = Matcher::new(text.bytes(), pattern.bytes(), allows_anchor, &factory);
        let found = matcher.search(first).await?;
        let mut values = Values::new();
        output.emit_results(&matcher, found, &mut |value| values.push(value))?;
        Ok(values)
    })
}

impl Output {
    /// Calls `emit` with each result of a search. `found` is the start and end of the match.
    fn emit_results(
        &self,
        matcher: &Matcher<'_>,
        found: Option<(usize, usize)>,
        emit: &mut dyn FnMut(Value),
    ) -> Result<(), JobError> {
        let Some((begin, end)) = found else {
            emit(Value::Nil);
            return Ok(());
        };

        match self {
            Self::Captures => {}
            Self::Next(cursor) => {
                cursor.with_list(|list| list[0].set(Value::from_index(end.max(begin + 1))));
            }
            Self::Positions => {
                emit(Value::from_index(begin + 1));
                emit(Value::from_index(end));
                if !matcher.has_captures() {
                    return Ok(());
                }
            }
        }
        matcher.emit_captures(begin, end, emit)
    }
}

fn gmatch(call: &mut Call<'_>) -> Result<(), Error> {
    static NEXT_MATCH: Native = Native::new("gmatch", next_match);

    let text = call.text(0)?;
    let pattern = call.text(1)?;
    let cursor = call.factory().table(1, 0);
    cursor.push(Value::from(0.0));

    let bound = [
        Value::Native(&NEXT_MATCH),
        text.into(),
        pattern.into(),
        cursor.into(),
    ];
    call.push_result(call.machine.bind(bound.into()));
    Ok(())
}

/// Returns the captures of the next match. The third argument is a one-element list with the offset at which the
/// search continues.
fn next_match(call: &mut Call<'_>) -> Result<(), Error> {
    let cursor = call.table(2)?;
    // Taking the offset leaves `nil`, which ends the iteration unless the search finds another match.
    let Some(first) = cursor.with_list(|list| list[0].take().number()) else {
        return Ok(());
    };
    search_from(call, first as usize, Output::Next(cursor))
}

/// Implements `string.gsub` for a replacement that is a template string or a function.
pub(super) fn gsub(call: &mut Call<'_>) -> Result<(), Error> {
    let text = call.text(0)?;
    let pattern = call.text(1)?;
    let factory = call.factory();
    let replacement = match call.get(2) {
        function @ (Value::Function(_) | Value::Native(_)) => function.clone(),
        Value::Text(_) | Value::Number(_) => call.text(2)?.into(),
        _ => return Err(call.bad_argument(2, "string/function/table expected")),
    };
    let max_count = call.integer_or(3, text.bytes().len() as i64 + 1)?;

    call.start_job(async move {
        let text = text.bytes();
        let mut matcher = Matcher::new(text, pattern.bytes(), true, &factory);
        let mut result = factory.0.buffer();
        let mut at = 0;
        // The input up to this offset is already in the result.
        let mut copied = 0;
        let mut count = 0;

        while count < max_count {
            let Some((begin, end)) = matcher.search(at).await? else {
                break;
            };
            count += 1;
            factory.append(&mut result, &text[copied..begin])?;

            if let Value::Text(template) = &replacement {
                expand_template(
                    &factory,
                    template.bytes(),
                    &matcher,
                    (begin, end),
                    &mut result,
                )
                .await?;
            } else {
                let mut captures = Values::new();
                matcher.emit_captures(begin, end, &mut |value| captures.push(value))?;
                let value = factory
                    .call(
                        &replacement,
                        &mut captures,
                        result.capacity() + matcher.size(),
                    )
                    .await;
                factory.work(MATCH_STEPS + formatting_steps(&value)).await;
                match value.to_bytes() {
                    Some(bytes) => factory.append(&mut result, &bytes)?,
                    None if !value.is_true() => factory.append(&mut result, &text[begin..end])?,
                    None => {
                        return Err(JobError::Raised(format!(
                            "invalid replacement value (a {})",
                            value.type_name()
                        )));
                    }
                }
            }

            copied = end;
            at = if end > begin { end } else { end + 1 };
            if matcher.is_anchored {
                break;
            }
        }

        factory.append(&mut result, &text[copied..])?;
        Ok(smallvec![
            factory.text_from_buffer(result)?,
            Value::from(count as f64)
        ])
    })
}

/// Appends a replacement template, with `%0` to `%9` expanded.
async fn expand_template(
    factory: &Factory,
    mut replacement: &[u8],
    matcher: &Matcher<'_>,
    (begin, end): (usize, usize),
    result: &mut Vec<u8>,
) -> Result<(), JobError> {
    loop {
        let plain = replacement.iter().take_while(|byte| **byte != b'%').count();
        factory.append(result, &replacement[..plain])?;
        factory.work(MATCH_STEPS).await;
        match replacement[plain..] {
            [] => return Ok(()),
            [_] => return factory.append(result, &[0]),
            [_, b'0', ..] => factory.append(result, &matcher.text[begin..end])?,
            [_, digit @ b'1'..=b'9', ..] => {
                match matcher.capture(usize::from(digit - b'1'), begin, end)? {
                    Capture::Text(text) => factory.append(result, text)?,
                    Capture::Position(at) => factory.append(result, at.to_string().as_bytes())?,
                }
            }
            [_, other, ..] => result.push(other),
        }
        replacement = &replacement[plain + 2..];
    }
}
