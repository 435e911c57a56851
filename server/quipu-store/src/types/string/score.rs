//! The content of a member of a sorted set: written scores, and increments on top of them.

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::packed::{self, decode};
use super::value::{ScalarWrite, Value};
use super::{PackedCounter, Scalar};
use crate::causal::Dot;
use crate::number::Number;

/// The `ZADD` option with which a score was written. Concurrent scores are applied in clock order, each by its rule,
/// as in one Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Rule {
    /// The score replaces earlier ones.
    Set,
    /// `NX`: an earlier score stays.
    New,
    /// `GT`: the higher score stays.
    Greater,
    /// `LT`: the lower score stays.
    Less,
    /// `GT ABS`: the score with the higher absolute value stays.
    GreaterAbsolute,
}

impl Rule {
    /// Returns the rule that a byte encodes.
    pub(crate) const fn of(byte: u8) -> Self {
        match byte {
            0 => Self::Set,
            1 => Self::New,
            2 => Self::Greater,
            3 => Self::Less,
            _ => Self::GreaterAbsolute,
        }
    }
}

/// A written score.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Written {
    pub(crate) rule: Rule,
    pub(crate) score: f64,
}

impl Written {
    /// Encodes the score as the value of a [`Scalar`]: the rule, and the big-endian score without trailing zero
    /// bytes. Most scores have few digits, and then few bytes.
    pub(crate) fn to_bytes(self) -> SmallVec<[u8; 16]> {
        let score = self.score.to_be_bytes();
        let length = score
            .iter()
            .rposition(|byte| *byte != 0)
            .map_or(0, |last| last + 1);
        let mut bytes = SmallVec::from_buf_and_len([self.rule as u8; 16], 1 + length);
        bytes[1..].copy_from_slice(&score[..length]);
        bytes
    }

    /// Decodes the result of [`Written::to_bytes`]. A NaN, which only corrupt bytes yield, is read as 0.
    fn from_bytes(bytes: &[u8]) -> Self {
        let (rule, digits) = bytes.split_first().unwrap_or((&0, &[]));
        let bits = (1..=8).zip(digits).fold(0, |bits, (at, byte)| {
            bits | u64::from(*byte) << (64 - 8 * at)
        });
        let score = f64::from_bits(bits);
        Self {
            rule: Rule::of(*rule),
            score: if score.is_nan() { 0.0 } else { score },
        }
    }
}

impl Scalar {
    /// Creates a scalar with one written score.
    pub(crate) fn of_score(dot: Dot, at: u64, written: Written) -> Self {
        let value = Value::Whole(written.to_bytes()[..].into());
        Self {
            write: Some(ScalarWrite { dot, at, value }),
            more: None,
        }
    }

    /// Returns the written score, with its dot and time, if there is one and nothing else.
    pub(crate) fn one_score(&self) -> Option<(Dot, u64, Written)> {
        if self.more.is_some() {
            return None;
        }

        let write = self.write.as_ref()?;
        Some((
            write.dot,
            write.at,
            Written::from_bytes(write.value.bytes()),
        ))
    }

    /// Returns the score that readers see: the result of the written scores, plus the sum of all increments.
    pub(crate) fn score(&self) -> Option<f64> {
        if !self.is_alive() {
            return None;
        }

        let mut writes: SmallVec<[_; 2]> = self
            .writes()
            .map(|write| (write.at, write.value.bytes()))
            .collect();
        writes.sort();
        let writes = writes
            .into_iter()
            .map(|(_, bytes)| Written::from_bytes(bytes));
        let written = writes.reduce(|earlier, Written { rule, score }| {
            let score = match rule {
                Rule::Set => score,
                Rule::Greater => score.max(earlier.score),
                Rule::Less => score.min(earlier.score),
                Rule::GreaterAbsolute if score.abs() > earlier.score.abs() => score,
                Rule::New | Rule::GreaterAbsolute => earlier.score,
            };
            Written { rule, score }
        });

        let increments = || {
            self.parts()
                .fold(Number::ZERO, |sum, (_, part)| sum.plus(&part))
                .to_float()
        };
        match written {
            Some(written) if self.has_sums() => Some(written.score + increments()),
            Some(written) => Some(written.score),
            None => Some(increments()),
        }
    }
}

impl PackedCounter {
    /// Does what [`Scalar::score`] does.
    pub(crate) fn score(&self) -> f64 {
        let increments = self.total().to_float();
        self.written().map_or(increments, |(_, _, bytes)| {
            Written::from_bytes(bytes).score + increments
        })
    }
}

/// Returns the score that is encoded in a [block](crate::collections::Block). The encodings 0 and 1 are a written
/// score alone, and higher ones have increments; see [`packed`].
#[inline]
pub(crate) fn score_in(encoding: u8, value: &[u8]) -> f64 {
    if encoding > 1 {
        let (written, increments) = decode(encoding, value);
        let written = written.map_or(0.0, |bytes| Written::from_bytes(bytes).score);
        return increments.map_or(written, |increments| written + increments.to_float());
    }
    Written::from_bytes(packed::written(encoding, value)).score
}
