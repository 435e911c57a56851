//! Errors such as `WRONGTYPE` that occur while a batch from an outbox executes.
//!
//! An *outbox* is an HTTP client's queue of numbered commands. It
//! sends each batch as a transaction in which `QUIPU.FROM` advances the *position* of the client's *source* key.
//!
//! The site that runs the transaction stores the errors at its end, so they are as durable as the position. The last
//! command of the transaction has the number of the new position, and each earlier one a number less.

use std::fmt::Write;

use super::Store;
use crate::types::counter::source::OUTBOX_PREFIX;

/// The time from a source's last batch until it is forgotten, in seconds: 30 days.
pub const OUTBOX_LIFETIME: &[u8] = b"2592000";

/// Maximum length of a stored error, in characters. Errors can quote arguments.
const MAX_ERROR_CHARS: usize = 256;

/// The errors of a running batch.
pub struct BatchErrors {
    key: Vec<u8>,
    /// The number of the batch's last command.
    last: u64,
    /// A line for each error, which begins with the number of its command.
    lines: String,
}

impl BatchErrors {
    /// Returns the key that holds the errors of a source's latest batch that had any.
    pub fn key_of(source: &[u8]) -> Vec<u8> {
        [source, b":failed"].concat()
    }

    /// Begins to collect errors, given the call of `QUIPU.FROM` in a transaction. Returns `None` if its source is not
    /// an outbox, or if the errors cannot be stored because their key would be in another range.
    pub fn begin(store: &Store, call: &[&[u8]]) -> Option<Self> {
        let [_, source, last, ..] = call else {
            return None;
        };
        // Only a hash tag keeps the key of the errors in the source's range.
        let is_elsewhere = store.is_range() && !has_numeric_tag(source);
        if !source.starts_with(OUTBOX_PREFIX.as_bytes()) || is_elsewhere {
            return None;
        }

        let last = str::from_utf8(last).ok()?.parse().ok()?;
        Some(Self {
            key: Self::key_of(source),
            last,
            lines: String::new(),
        })
    }

    /// Records the first line of the error of a call, unless the call has no arguments or is on the key of a source.
    /// `following` is the number of later commands in the transaction.
    pub fn record(&mut self, call: &[&[u8]], following: usize, error: &str) {
        // The commands that maintain the source have no numbers.
        let is_numbered = call
            .get(1)
            .is_some_and(|key| !key.starts_with(OUTBOX_PREFIX.as_bytes()));
        let Some(number) = self.last.checked_sub(following as u64) else {
            return;
        };
        if !is_numbered {
            return;
        }

        let error: String = error
            .chars()
            .take_while(|it| !matches!(it, '\r' | '\n'))
            .take(MAX_ERROR_CHARS)
            .collect();
        // Writing to a string cannot fail.
        let _ = writeln!(self.lines, "{number} {error}");
    }

    /// Returns the call that stores the errors, if there are any.
    pub fn command(&self) -> Option<[&[u8]; 5]> {
        (!self.lines.is_empty()).then_some([
            b"SET",
            &self.key,
            self.lines.as_bytes(),
            b"EX",
            OUTBOX_LIFETIME,
        ])
    }

    /// Returns the error of the command with a number. `value` is the value of the [key with the
    /// errors](Self::key_of).
    pub fn find(value: &[u8], number: u64) -> Option<&str> {
        let prefix = format!("{number} ");
        str::from_utf8(value)
            .ok()?
            .lines()
            .find_map(|line| line.strip_prefix(&prefix))
    }
}

/// Returns true if a key has a hash tag that begins with a digit, as the sources of a sharded server do.
fn has_numeric_tag(key: &[u8]) -> bool {
    let tag = key.splitn(2, |byte| *byte == b'{').nth(1);
    matches!(tag, Some([b'0'..=b'9', rest @ ..]) if rest.contains(&b'}'))
}
